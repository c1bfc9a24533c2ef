/* A compact status is a delta against a model: the status of a similar file (is_like()). Numbers
 * are stored as differences, and strings without the prefix and suffix that they share with another
 * string. put_status() and get_status() must visit the same fields in the same order. */
#include "client/status/compact_status.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "client/status/file_info.h"
#include "common/base/map.h"

#define MODELS 256u
#define BYTES_MAX 512u  /* a longer encoding would save little */
#define MODEL_USES 256u /* then a newer file becomes the model: neighbors differ least */
/* The alphabet of numeric strings, such as the end of a fingerprint. DIGITS_AT_ONCE of them are
 * packed into one number. */
#define DIGITS "0123456789abcdef.-"
#define DIGIT_COUNT (sizeof(DIGITS) - 1)
#define DIGITS_AT_ONCE 13u
#define NS_PER_MS 1000000

struct compact_status {
    struct alx_status *model; /* a reference */
    uint8_t bytes[];
};

struct status_models {
    pthread_mutex_t lock;
    struct alx_status *models[MODELS]; /* references, by kind_of() */
    unsigned uses[MODELS];
};

struct status_models *status_models_new(void)
{
    struct status_models *status_models = calloc(1, sizeof(*status_models));

    if (status_models != NULL) {
        (void)pthread_mutex_init(&status_models->lock,
                                 NULL); /* cannot fail with default attributes */
    }
    return status_models;
}

void status_models_free(struct status_models *status_models)
{
    if (status_models != NULL) {
        for (unsigned i = 0; i < MODELS; i++) {
            alx_status_free(status_models->models[i]);
        }
        (void)pthread_mutex_destroy(&status_models->lock);
        free(status_models);
    }
}

/* --- Models --- */

static bool same_text(const char *one, const char *other)
{
    return one == other || (one != NULL && other != NULL && strcmp(one, other) == 0);
}

static bool same_texts(const char *const *ones, const char *const *others, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!same_text(ones[i], others[i])) {
            return false;
        }
    }
    return true;
}

static bool same_location(const struct alx_location *a, const struct alx_location *b)
{
    return a->worker_id == b->worker_id && a->port == b->port && a->rpc_port == b->rpc_port &&
           a->web_port == b->web_port && same_text(a->host, b->host) &&
           same_text(a->container_host, b->container_host) &&
           same_text(a->domain_socket_path, b->domain_socket_path) && same_text(a->node, b->node) &&
           same_text(a->rack, b->rack) && same_text(a->tier, b->tier) &&
           same_text(a->medium, b->medium);
}

static size_t location_count(const struct alx_status *status)
{
    return status->block_count == 0 ? 0 : status->blocks[0].location_count;
}

static bool same_lists(const struct alx_status *a, const struct alx_status *b)
{
    bool same = a->block_count == b->block_count && location_count(a) == location_count(b) &&
                a->pinned_media_count == b->pinned_media_count && a->acl_count == b->acl_count &&
                a->default_acl_count == b->default_acl_count && a->xattr_count == b->xattr_count &&
                same_texts(a->pinned_media, b->pinned_media, a->pinned_media_count) &&
                same_texts(a->acl, b->acl, a->acl_count) &&
                same_texts(a->default_acl, b->default_acl, a->default_acl_count) &&
                same_texts(a->xattr_names, b->xattr_names, a->xattr_count);

    for (size_t i = 0; same && i < location_count(a); i++) {
        same = same_location(&a->blocks[0].locations[i], &b->blocks[0].locations[i]);
    }
    for (size_t i = 0; same && i < a->xattr_count; i++) {
        same = a->xattr_values[i].length_bytes == b->xattr_values[i].length_bytes &&
               memcmp(a->xattr_values[i].data, b->xattr_values[i].data,
                      a->xattr_values[i].length_bytes) == 0;
    }
    return same;
}

/* Return true if all fields that put_status() omits are equal. Both must pass
 * can_be_compact_status(). */
static bool is_like(const struct alx_status *a, const struct alx_status *b)
{
    static_assert(sizeof(void *) != 8 || sizeof(struct status_private) == 304,
                  "a new field belongs here, or into put_status()");
    return a->block_size_bytes == b->block_size_bytes && a->pinned == b->pinned &&
           a->cacheable == b->cacheable && a->persisted == b->persisted &&
           a->mount_point == b->mount_point &&
           status_private(a)->alone == status_private(b)->alone && a->ttl_ms == b->ttl_ms &&
           a->ttl_action == b->ttl_action && a->mode == b->mode && a->mount_id == b->mount_id &&
           a->in_alluxio_percentage == b->in_alluxio_percentage &&
           a->in_memory_percentage == b->in_memory_percentage &&
           a->replication_min == b->replication_min && a->replication_max == b->replication_max &&
           same_text(a->owner, b->owner) && same_text(a->group, b->group) &&
           same_text(a->persistence_state, b->persistence_state) && same_lists(a, b);
}

static bool can_be_compact_status(const struct alx_status *status)
{
    return status->completed && !status->folder && status->link == NULL &&
           (status->block_count == 0 ||
            (status->block_count == 1 && status->blocks[0].offset_bytes == 0));
}

/* Return a hash that is equal for similar files. */
static uint64_t kind_of(const struct alx_status *status)
{
    uint64_t kind = hash_bytes(status->owner, strlen(status->owner)) ^ (uint64_t)status->mount_id;

    kind = hash_u64(kind ^ hash_u64(hash_bytes(status->group, strlen(status->group))));
    kind = hash_u64(kind ^ status->mode ^ (uint64_t)status->in_memory_percentage << 16 ^
                    status->block_count << 24 ^ (uint64_t)status->persisted << 25 ^
                    (uint64_t)status->pinned << 26);
    for (size_t i = 0; i < location_count(status); i++) {
        kind = hash_u64(kind ^ (uint64_t)status->blocks[0].locations[i].worker_id);
    }
    return kind;
}

/* Return a reference to the model for @status. If there is none, @status becomes the model. */
static struct alx_status *ref_model(struct status_models *status_models,
                                    const struct alx_status *status)
{
    size_t kind = kind_of(status) % MODELS;
    struct alx_status **place = &status_models->models[kind], *model, *old = NULL;

    (void)pthread_mutex_lock(&status_models->lock);
    if (*place == NULL || ++status_models->uses[kind] % MODEL_USES == 0 ||
        !is_like(*place, status)) {
        old = *place;
        /* Prefer the base, or chains of models would grow without bound. */
        *place = alx_status_ref(status_base(status) != NULL && is_like(status_base(status), status)
                                    ? status_base(status)
                                    : status);
    }
    model = alx_status_ref(*place);
    (void)pthread_mutex_unlock(&status_models->lock);
    alx_status_free(old);
    return model;
}

/* --- Encoding --- */

struct encoder {
    uint8_t bytes[BYTES_MAX];
    size_t used_bytes; /* exceeds BYTES_MAX on overflow */
};

static void put_bytes(struct encoder *out, const void *data, size_t bytes)
{
    if (out->used_bytes + bytes <= BYTES_MAX) {
        memcpy(out->bytes + out->used_bytes, data, bytes);
    }
    out->used_bytes += bytes;
}

/* Write the difference from @base as a zigzag varint, like protobuf's sint64. */
static void put_number(struct encoder *out, uint64_t number, uint64_t base)
{
    uint64_t difference = number - base, rest = difference << 1 ^ -(difference >> 63);

    do {
        uint8_t byte = (uint8_t)((rest & 0x7f) | (rest > 0x7f ? 0x80 : 0));

        put_bytes(out, &byte, 1);
        rest >>= 7;
    } while (rest != 0);
}

static void put_digits(struct encoder *out, const char *digits, size_t count)
{
    for (size_t at = 0; at < count; at += DIGITS_AT_ONCE) {
        uint64_t number = 0;

        for (size_t i = count - at < DIGITS_AT_ONCE ? count - at : DIGITS_AT_ONCE; i-- > 0;) {
            char digit = digits[at + i];

            number = number * DIGIT_COUNT + (uint64_t)(digit >= 'a'   ? digit - 'a' + 10
                                                       : digit >= '0' ? digit - '0'
                                                       : digit == '.' ? 16
                                                                      : 17);
        }
        put_number(out, number, 0);
    }
}

/* The strings with which a string probably shares its prefix and its suffix. */
struct affixes {
    const char *beginning, *end;
};

static void put_text(struct encoder *out, const char *text, struct affixes like)
{
    size_t bytes = strlen(text), end_bytes = strlen(like.end), head = 0, tail = 0, middle;
    bool digits;

    while (head < bytes && text[head] == like.beginning[head]) {
        head++;
    }
    while (head + tail < bytes && tail < end_bytes &&
           text[bytes - 1 - tail] == like.end[end_bytes - 1 - tail]) {
        tail++;
    }
    middle = bytes - head - tail;
    digits = middle > 0 && strspn(text + head, DIGITS) >= middle;
    put_number(out, head, 0);
    put_number(out, digits ? -middle : middle, 0);
    put_number(out, tail, 0);
    if (digits) {
        put_digits(out, text + head, middle);
    } else {
        put_bytes(out, text + head, middle);
    }
}

/* Predict the first block id, assuming the same distance from the file id as in @model. */
static uint64_t likely_block_id(const struct alx_status *status, const struct alx_status *model)
{
    return (uint64_t)status->file_id + (uint64_t)model->blocks[0].block_id -
           (uint64_t)model->file_id;
}

static void put_status(struct encoder *out, const struct alx_status *s,
                       const struct alx_status *model)
{
    put_number(out,
               strlen(s->name) + strlen(s->path) + strlen(s->ufs_path) + strlen(s->ufs_fingerprint),
               0);
    put_number(out, (uint64_t)s->file_id, (uint64_t)model->file_id);
    put_number(out, (uint64_t)status_private(s)->origin_id, (uint64_t)s->file_id);
    put_number(out, (uint64_t)status_private(s)->grown_id, (uint64_t)s->file_id);
    put_number(out, (uint64_t)status_private(s)->displaced_id, 0);
    put_number(out, s->length_bytes, 0);
    put_number(out, (uint64_t)s->modification_time_ns, (uint64_t)model->modification_time_ns);
    put_number(out, (uint64_t)s->access_time_ns, (uint64_t)s->modification_time_ns);
    put_number(out, (uint64_t)s->change_time_ns, (uint64_t)s->modification_time_ns);
    put_number(out, (uint64_t)s->creation_time_ms, (uint64_t)(s->modification_time_ns / NS_PER_MS));
    if (s->block_count > 0) {
        put_number(out, (uint64_t)s->blocks[0].block_id, likely_block_id(s, model));
        put_number(out, s->blocks[0].length_bytes, s->length_bytes);
    }
    put_text(out, s->path, (struct affixes){model->path, model->path});
    put_text(out, s->name, (struct affixes){"", s->path});
    put_text(out, s->ufs_path, (struct affixes){model->ufs_path, s->path});
    put_text(out, s->ufs_fingerprint,
             (struct affixes){model->ufs_fingerprint, model->ufs_fingerprint});
}

struct compact_status *compact_status_new(struct status_models *status_models,
                                          const struct alx_status *status)
{
    struct alx_status *model =
        can_be_compact_status(status) ? ref_model(status_models, status) : NULL;
    struct encoder out;
    struct compact_status *compact_status;

    if (model == NULL) {
        return NULL;
    }
    out.used_bytes = 0;
    put_status(&out, status, model);
    compact_status =
        out.used_bytes > BYTES_MAX ? NULL : malloc(sizeof(*compact_status) + out.used_bytes);
    if (compact_status == NULL) {
        alx_status_free(model);
        return NULL;
    }
    compact_status->model = model;
    memcpy(compact_status->bytes, out.bytes, out.used_bytes);
    return compact_status;
}

void compact_status_free(struct compact_status *compact_status)
{
    if (compact_status != NULL) {
        alx_status_free(compact_status->model);
        free(compact_status);
    }
}

/* --- Decoding --- */

struct decoder {
    const uint8_t *at;
    char *texts; /* where the next string goes */
};

static uint64_t get_number(struct decoder *in, uint64_t base)
{
    uint64_t rest = 0;
    unsigned shift = 0;

    do {
        rest |= (uint64_t)(*in->at & 0x7f) << shift;
        shift += 7;
    } while (*in->at++ > 0x7f);
    return base + (rest >> 1 ^ -(rest & 1));
}

static char *get_digits(struct decoder *in, char *at, size_t count)
{
    uint64_t number = 0;

    for (size_t i = 0; i < count; i++, number /= DIGIT_COUNT) {
        number = i % DIGITS_AT_ONCE == 0 ? get_number(in, 0) : number;
        *at++ = DIGITS[number % DIGIT_COUNT];
    }
    return at;
}

static const char *get_text(struct decoder *in, struct affixes like)
{
    size_t head = get_number(in, 0), middle = get_number(in, 0), tail = get_number(in, 0);
    char *text = in->texts, *at = mempcpy(text, like.beginning, head);

    if ((ssize_t)middle < 0) {
        at = get_digits(in, at, -middle);
    } else {
        at = mempcpy(at, in->at, middle);
        in->at += middle;
    }
    in->texts = mempcpy(at, like.end + strlen(like.end) - tail, tail + 1);
    return text;
}

static void get_status(struct decoder *in, struct alx_status *s, struct alx_block *block,
                       const struct alx_status *model)
{
    s->file_id = (int64_t)get_number(in, (uint64_t)model->file_id);
    status_private(s)->origin_id = (int64_t)get_number(in, (uint64_t)s->file_id);
    status_private(s)->grown_id = (int64_t)get_number(in, (uint64_t)s->file_id);
    status_private(s)->displaced_id = (int64_t)get_number(in, 0);
    s->length_bytes = get_number(in, 0);
    s->modification_time_ns = (int64_t)get_number(in, (uint64_t)model->modification_time_ns);
    s->access_time_ns = (int64_t)get_number(in, (uint64_t)s->modification_time_ns);
    s->change_time_ns = (int64_t)get_number(in, (uint64_t)s->modification_time_ns);
    s->creation_time_ms = (int64_t)get_number(in, (uint64_t)(s->modification_time_ns / NS_PER_MS));
    if (s->block_count > 0) {
        *block = model->blocks[0];
        block->block_id = (int64_t)get_number(in, likely_block_id(s, model));
        block->length_bytes = get_number(in, s->length_bytes);
        s->blocks = block;
    }
    s->path = get_text(in, (struct affixes){model->path, model->path});
    s->name = get_text(in, (struct affixes){"", s->path});
    s->ufs_path = get_text(in, (struct affixes){model->ufs_path, s->path});
    s->ufs_fingerprint =
        get_text(in, (struct affixes){model->ufs_fingerprint, model->ufs_fingerprint});
}

struct alx_status *compact_status_expand(const struct compact_status *compact_status)
{
    struct decoder in = {.at = compact_status->bytes};
    size_t text_bytes = get_number(&in, 0) + 4; /* each with its NUL */
    void *own;
    struct alx_status *status =
        status_derive(compact_status->model, sizeof(struct alx_block) + text_bytes, &own);

    if (status != NULL) {
        in.texts = (char *)own + sizeof(struct alx_block);
        get_status(&in, status, own, compact_status->model);
    }
    return status;
}
