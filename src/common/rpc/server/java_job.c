/* One row for each class, and one function for each kind of job: classes of one kind have the same
 * fields. */
#include "common/rpc/server/java_job.h"

#include <string.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/java_object.h"

/* Enough for any job, which has a path or two and lists of hosts. */
#define BODY_BYTES_MAX (1u << 20)

static enum alx_code fail_missing(const struct java_value *object, const char *name,
                                  struct alx_error *err)
{
    return alx_fail(err, ALX_INVALID_ARGUMENT, "%s without %s", object->class_name, name);
}

static enum alx_code parse_string(const struct java_value *object, const char *name,
                                  const char **out, struct alx_error *err)
{
    const struct java_value *value = java_object_field(object, name, JAVA_STRING);

    if (value == NULL) {
        return fail_missing(object, name, err);
    }
    *out = value->text;
    return ALX_OK;
}

static bool parse_flag(const struct java_value *object, const char *name)
{
    const struct java_value *value = java_object_field(object, name, JAVA_NUMBER);

    return value != NULL && value->number != 0;
}

static bool has_object(const struct java_value *collection)
{
    for (size_t i = 0; i < collection->fields_count; i++) {
        const struct java_value *value = collection->fields[i].value;

        if (value != NULL && value->kind != JAVA_NUMBER) {
            return true;
        }
    }
    return false;
}

/* Parse a set of strings. Most collections write their elements as custom data. Some keep them in a
 * field (Collections.singleton) or wrap another collection (unmodifiableSet); those only look empty
 * and are rejected. */
static enum alx_code parse_string_set(const struct java_value *object, const char *name,
                                      struct arena *arena, struct java_texts *out,
                                      struct alx_error *err)
{
    const struct java_value *set = java_object_field(object, name, JAVA_OBJECT);

    if (set == NULL) {
        return fail_missing(object, name, err);
    }
    if (set->items_count == 0) {
        return !has_object(set) ? ALX_OK
                                : alx_fail(err, ALX_INVALID_ARGUMENT,
                                           "%s: %s is a %s, which is not read here: use a HashSet",
                                           object->class_name, name, set->class_name);
    }
    out->texts = arena_alloc(arena, set->items_count * sizeof(*out->texts));
    if (out->texts == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s is too large", object->class_name);
    }
    for (; out->count < set->items_count; out->count++) {
        const struct java_value *item = set->items[out->count];

        if (item == NULL || item->kind != JAVA_STRING) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: %s has an element that is not a string",
                            object->class_name, name);
        }
        out->texts[out->count] = (char *)(uintptr_t)item->text;
    }
    return ALX_OK;
}

/* --- Jobs of the job master --- */

static enum alx_code parse_load(const struct java_value *object, struct arena *arena,
                                struct java_job *job, struct alx_error *err)
{
    const struct java_value *replication = java_object_field(object, "mReplication", JAVA_NUMBER);
    enum alx_code code = parse_string(object, "mFilePath", &job->path, err);

    if (code == ALX_OK &&
        (replication == NULL || replication->number < 1 || replication->number > INT32_MAX)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "a load with no number of copies above 0");
    }
    job->replication = code == ALX_OK ? (uint32_t)replication->number : 0;
    code = code == ALX_OK ? parse_string_set(object, "mWorkerSet", arena, &job->hosts, err) : code;
    code = code == ALX_OK
               ? parse_string_set(object, "mExcludedWorkerSet", arena, &job->excluded_hosts, err)
               : code;
    code = code == ALX_OK ? parse_string_set(object, "mLocalityIds", arena, &job->localities, err)
                          : code;
    return code == ALX_OK ? parse_string_set(object, "mExcludedLocalityIds", arena,
                                             &job->excluded_localities, err)
                          : code;
}

static enum alx_code parse_copy(const struct java_value *object, struct arena *arena,
                                struct java_job *job, struct alx_error *err)
{
    const struct java_value *write_type = java_object_field(object, "mWriteType", JAVA_ENUM);
    enum alx_code code = parse_string(object, "mSource", &job->path, err);

    (void)arena;
    job->overwrite = parse_flag(object, "mOverwrite");
    job->write_type = write_type == NULL ? NULL : write_type->text;
    return code == ALX_OK ? parse_string(object, "mDestination", &job->target, err) : code;
}

/* --- Jobs of the file system master --- */

/* Parse the options: a protobuf message, serialised as one byte array. */
static enum alx_code parse_options(const struct java_value *object, struct arena *arena,
                                   const ProtobufCMessageDescriptor *type, const void **out,
                                   struct alx_error *err)
{
    const struct java_value *options = java_object_field(object, "mOptions", JAVA_OBJECT);
    const struct java_value *bytes =
        options == NULL ? NULL : java_object_field(options, "asBytes", JAVA_BYTES);

    if (bytes == NULL) {
        return fail_missing(object, "mOptions", err);
    }
    *out = protobuf_c_message_unpack(type, arena_protobuf(arena), bytes->bytes_count, bytes->bytes);
    return *out != NULL ? ALX_OK
                        : alx_fail(err, ALX_INVALID_ARGUMENT, "%s: malformed", type->short_name);
}

static enum alx_code parse_bandwidth(int64_t bandwidth, struct java_job *job, struct alx_error *err)
{
    if (bandwidth < 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "a bandwidth below 0");
    }
    job->bandwidth_bytes = (uint64_t)bandwidth;
    return ALX_OK;
}

static enum alx_code parse_load_request(const struct java_value *object, struct arena *arena,
                                        struct java_job *job, struct alx_error *err)
{
    const Alluxio__Grpc__File__LoadJobPOptions *options;
    enum alx_code code = parse_string(object, "mPath", &job->path, err);

    code = code == ALX_OK
               ? parse_options(object, arena, &alluxio__grpc__file__load_job_poptions__descriptor,
                               (const void **)&options, err)
               : code;
    if (code != ALX_OK) {
        return code;
    }
    job->replication = 1;
    job->verify = options->verify;
    job->partial_listing = options->partiallisting;
    return parse_bandwidth(options->bandwidth, job, err);
}

static enum alx_code parse_copy_request(const struct java_value *object, struct arena *arena,
                                        struct java_job *job, struct alx_error *err)
{
    const Alluxio__Grpc__File__CopyJobPOptions *options;
    enum alx_code code = parse_string(object, "mSrc", &job->path, err);

    code = code == ALX_OK ? parse_string(object, "mDst", &job->target, err) : code;
    code = code == ALX_OK
               ? parse_options(object, arena, &alluxio__grpc__file__copy_job_poptions__descriptor,
                               (const void **)&options, err)
               : code;
    if (code != ALX_OK) {
        return code;
    }
    job->overwrite = options->overwrite;
    job->verify = options->verify;
    job->partial_listing = options->partiallisting;
    return parse_bandwidth(options->bandwidth, job, err);
}

static const struct {
    const char *class_name;
    enum java_job_kind kind;
    enum alx_code (*parse)(const struct java_value *object, struct arena *arena,
                           struct java_job *job, struct alx_error *err);
} classes[] = {
    {"alluxio.job.LoadJobRequest", JAVA_JOB_LOAD, parse_load_request},
    {"alluxio.job.CopyJobRequest", JAVA_JOB_COPY, parse_copy_request},
    {"alluxio.job.cmd.load.LoadCliConfig", JAVA_JOB_LOAD, parse_load},
    {"alluxio.job.cmd.migrate.MigrateCliConfig", JAVA_JOB_COPY, parse_copy},
    {"alluxio.job.plan.load.LoadConfig", JAVA_JOB_LOAD, parse_load},
    {"alluxio.job.plan.migrate.MigrateConfig", JAVA_JOB_COPY, parse_copy},
};

enum alx_code java_job_read(struct rpc_bytes body, struct arena *arena, struct java_job *out_job,
                            struct alx_error *err)
{
    const struct java_value *object;
    enum alx_code code;

    if (body.length_bytes > BODY_BYTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "a job of %zu bytes", body.length_bytes);
    }
    code = java_object_read(body.data, body.length_bytes, arena, &object, err);
    for (size_t i = 0; code == ALX_OK && i < sizeof(classes) / sizeof(classes[0]); i++) {
        if (strcmp(object->class_name, classes[i].class_name) == 0) {
            struct java_job job = {.kind = classes[i].kind};

            code = classes[i].parse(object, arena, &job, err);
            if (code == ALX_OK) {
                *out_job = job;
            }
            return code;
        }
    }
    return code == ALX_OK
               ? alx_fail(err, ALX_UNIMPLEMENTED,
                          "jobs of the kind %s need Alluxio's own job master", object->class_name)
               : code;
}
