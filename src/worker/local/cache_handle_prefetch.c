/* Batch requests made ahead of a reader. CACHE_HANDLE_PREFETCH runs a load (load.h), which stops at
 * the first error that is not specific to one file. CACHE_HANDLE_OPEN_MANY opens handles for files
 * that are already cached. */
#include <stdlib.h>

#include "worker/local/cache_handle_internal.h"
#include "worker/tasks/load.h"

static struct file_facts facts_of(const struct cache_handle_connection *connection,
                                  const struct cache_handle_prefetch_file *file)
{
    return (struct file_facts){.file_id = file->file_id,
                               .length_bytes = file->length_bytes,
                               .block_size_bytes = file->block_size_bytes,
                               .ufs_path = file->ufs_path[0] != '\0' ? file->ufs_path : NULL,
                               .mount_id = connection->request.mount_id};
}

/* --- PREFETCH --- */

struct prefetch_load {
    struct load load;
    struct cache_handle_connection *connection;
    atomic_bool failed;
    struct alx_error error; /* written by the thread that set @failed */
    struct load_piece pieces[CACHE_HANDLE_PREFETCH_MAX];
};

static bool is_over(struct load *load)
{
    const struct prefetch_load *prefetch = container_of(load, struct prefetch_load, load);

    return atomic_load(&prefetch->failed) || atomic_load(&prefetch->connection->server->stopping);
}

/* Return true if the error concerns only one file. A later read reports it. */
static bool is_per_file_error(enum alx_code code)
{
    return code == ALX_NOT_FOUND || code == ALX_ABORTED || code == ALX_PERMISSION_DENIED ||
           code == ALX_FAILED_PRECONDITION || code == ALX_OUT_OF_RANGE;
}

static void note_piece(struct load *load, size_t index, const struct alx_error *error)
{
    struct prefetch_load *prefetch = container_of(load, struct prefetch_load, load);

    (void)index;
    if (error != NULL && !is_per_file_error(error->code) &&
        !atomic_exchange(&prefetch->failed, true)) {
        prefetch->error = *error;
    }
}

static void reply_prefetch(struct load *load, const struct alx_error *error)
{
    struct prefetch_load *prefetch = container_of(load, struct prefetch_load, load);

    if (error == NULL && atomic_load(&prefetch->failed)) {
        error = &prefetch->error;
    }
    if (error == NULL) {
        cache_handle_send_reply(prefetch->connection, &(struct cache_handle_reply){0}, NULL, NULL);
    }
    cache_handle_finish_job(prefetch->connection, error);
    free(prefetch);
}

/* Parse the request's file list. Return false if it is malformed. */
static bool parse_files(struct prefetch_load *prefetch)
{
    char *text = prefetch->connection->path;
    struct cache_handle_prefetch_file file;

    while (*text != '\0') {
        if (prefetch->load.count == CACHE_HANDLE_PREFETCH_MAX ||
            !cache_handle_get_file(&text, &file)) {
            return false;
        }
        prefetch->pieces[prefetch->load.count++] = (struct load_piece){
            .facts = facts_of(prefetch->connection, &file),
            .content_hash = file.content_hash,
            .length_bytes = file.length_bytes,
        };
    }
    return true;
}

void cache_handle_serve_prefetch(struct cache_handle_connection *connection)
{
    struct prefetch_load *prefetch = calloc(1, sizeof(*prefetch));

    if (prefetch == NULL) {
        cache_handle_reply_fail(connection, ALX_RESOURCE_EXHAUSTED, "PREFETCH: out of memory");
        return;
    }
    prefetch->connection = connection;
    prefetch->load = (struct load){.worker = connection->server->worker,
                                   .mount_id = connection->request.mount_id,
                                   .pieces = prefetch->pieces,
                                   .prefetch = true,
                                   .is_over = is_over,
                                   .ended = note_piece,
                                   .done = reply_prefetch};
    if (!parse_files(prefetch)) {
        free(prefetch);
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT, "PREFETCH: malformed file list");
        return;
    }
    cache_handle_job_begin(connection);
    load_start(&prefetch->load);
}

/* --- OPEN_MANY --- */

struct many {
    struct cache_handle_connection *connection;
    struct pool_job job;
    atomic_size_t checking; /* files being verified, plus one for the job */
    size_t count;
    struct one_of_many {
        struct many *many;
        struct file_facts facts;
        struct fetch check; /* .file is a use, or NULL if not fully cached */
    } files[CACHE_HANDLE_MANY_MAX];
};

static void open_and_reply(struct many *many)
{
    struct cache_handle_connection *connection = many->connection;
    char text[2 * CACHE_HANDLE_ID_DIGITS * CACHE_HANDLE_MANY_MAX + 1] = "";
    struct cache_file *opened[CACHE_HANDLE_MANY_MAX];
    int fds[CACHE_HANDLE_MANY_MAX] = {0};
    uint32_t count = 0;

    for (size_t i = 0; i < many->count; i++) {
        struct cache_file *file = many->files[i].check.file;
        struct cache_handle_reply one = {0};
        struct cache_handle *handle = NULL;
        struct alx_error ignored; /* a later open reports it */

        if (file != NULL && cache_file_fd(file, &fds[count], &ignored) == ALX_OK) {
            handle =
                cache_handle_take_complete(connection, &many->files[i].facts, &one, &fds[count]);
        }
        if (handle != NULL) {
            opened[count++] = handle->file;
        }
        store_put(file);
        cache_handle_put_id(text + 2 * i * CACHE_HANDLE_ID_DIGITS, one.cache_handle_id);
        cache_handle_put_id(text + (2 * i + 1) * CACHE_HANDLE_ID_DIGITS, one.flags);
    }
    cache_handle_send_reply(connection, &(struct cache_handle_reply){.fd_count = count}, text, fds);
    while (count > 0) {
        store_put(opened[--count]);
    }
    cache_handle_finish_job(connection, NULL);
    free(many);
}

static void end_check(struct many *many)
{
    if (atomic_fetch_sub(&many->checking, 1) == 1) {
        open_and_reply(many);
    }
}

static void on_checked(struct fetch *check, const struct alx_error *error)
{
    (void)error; /* an incomplete file just gets no handle */
    end_check(container_of(check, struct one_of_many, check)->many);
}

/* Verify files from before a restart, then reply. Runs in the disk pool. */
static void check_many(struct pool_job *job)
{
    struct many *many = container_of(job, struct many, job);
    struct worker *worker = many->connection->server->worker;

    atomic_store(&many->checking, 1);
    for (size_t i = 0; i < many->count; i++) {
        struct one_of_many *one = &many->files[i];
        struct cache_file *file = store_get(worker->store, one->facts.file_id);
        struct cache_facts cached = file == NULL ? (struct cache_facts){0} : cache_file_facts(file);

        if (!cached.whole || !store_matches(file, &one->facts) ||
            (!cached.complete && cached.length_bytes > CACHE_HANDLE_VERIFY_IN_OPEN_BYTES)) {
            store_put(file);
            continue;
        }
        one->many = many;
        one->check = (struct fetch){.fetcher = worker->fetcher,
                                    .file = file,
                                    .count = cached.page_count,
                                    .done = on_checked};
        if (!cached.complete) {
            atomic_fetch_add(&many->checking, 1);
            fetch_start(&one->check);
        }
    }
    end_check(many);
}

static enum alx_code parse_many(struct many *many, struct alx_error *err)
{
    struct cache_handle_prefetch_file file;

    for (char *text = many->connection->path; *text != '\0';) {
        if (many->count == CACHE_HANDLE_MANY_MAX || !cache_handle_get_file(&text, &file)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "OPEN_MANY: malformed file list");
        }
        many->files[many->count++].facts = facts_of(many->connection, &file);
    }
    return ALX_OK;
}

void cache_handle_serve_open_many(struct cache_handle_connection *connection)
{
    struct many *many = calloc(1, sizeof(*many));
    struct alx_error err = {0};

    if (many == NULL) {
        cache_handle_reply_fail(connection, ALX_RESOURCE_EXHAUSTED, "OPEN_MANY: out of memory");
        return;
    }
    many->connection = connection;
    many->job.run = check_many;
    cache_handle_job_begin(connection);
    if (parse_many(many, &err) != ALX_OK ||
        pool_submit(connection->server->worker->disk_pool, &many->job, &err) != ALX_OK) {
        free(many);
        cache_handle_finish_job(connection, &err);
    }
}
