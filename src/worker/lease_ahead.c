/* LEASE_AHEAD: a load (load.h) for a reader of this host. It ends at the first trouble that is not of one file alone. */
#include <stdlib.h>

#include "worker/lease_internal.h"
#include "worker/load.h"

struct ahead_load {
    struct load load;
    struct lease_connection *connection;
    atomic_bool failed;
    struct alx_error error; /* of who has set @failed */
    struct load_piece pieces[LEASE_AHEAD_MAX];
};

static bool is_over(struct load *load)
{
    const struct ahead_load *ahead = container_of(load, struct ahead_load, load);

    return atomic_load(&ahead->failed) || atomic_load(&ahead->connection->server->stopping);
}

/* Its reader will hear of that. */
static bool is_of_file(enum alx_code code)
{
    return code == ALX_NOT_FOUND || code == ALX_ABORTED || code == ALX_PERMISSION_DENIED ||
           code == ALX_FAILED_PRECONDITION || code == ALX_OUT_OF_RANGE;
}

static void note_piece(struct load *load, size_t index, const struct alx_error *error)
{
    struct ahead_load *ahead = container_of(load, struct ahead_load, load);

    (void)index;
    if (error != NULL && !is_of_file(error->code) && !atomic_exchange(&ahead->failed, true)) {
        ahead->error = *error;
    }
}

static void answer(struct load *load, const struct alx_error *error)
{
    struct ahead_load *ahead = container_of(load, struct ahead_load, load);

    if (error == NULL && atomic_load(&ahead->failed)) {
        error = &ahead->error;
    }
    if (error == NULL) {
        lease_answer(ahead->connection, &(struct lease_reply){0}, NULL, NULL);
    }
    lease_finish_job(ahead->connection, error);
    free(ahead);
}

/* False: the request has no list of files. */
static bool take_files(struct ahead_load *ahead)
{
    char *text = ahead->connection->path;
    struct lease_ahead_file file;

    while (*text != '\0') {
        if (ahead->load.count == LEASE_AHEAD_MAX || !lease_get_file(&text, &file)) {
            return false;
        }
        ahead->pieces[ahead->load.count++] = (struct load_piece){
            .facts = {.file_id = file.file_id,
                      .length_bytes = file.length_bytes,
                      .block_size_bytes = file.block_size_bytes,
                      .ufs_path = file.ufs_path},
            .content_hash = file.content_hash,
            .length_bytes = file.length_bytes,
        };
    }
    return true;
}

void lease_handle_ahead(struct lease_connection *connection)
{
    struct ahead_load *ahead = calloc(1, sizeof(*ahead));

    if (ahead == NULL) {
        lease_answer_fail(connection, ALX_RESOURCE_EXHAUSTED, "AHEAD: out of memory");
        return;
    }
    ahead->connection = connection;
    ahead->load = (struct load){.worker = connection->server->worker,
                                .mount_id = connection->request.mount_id,
                                .pieces = ahead->pieces,
                                .ahead = true,
                                .is_over = is_over,
                                .ended = note_piece,
                                .done = answer};
    if (!take_files(ahead)) {
        free(ahead);
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT, "AHEAD: what follows are no files");
        return;
    }
    lease_job_begin(connection);
    load_start(&ahead->load);
}
