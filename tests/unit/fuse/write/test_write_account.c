/* The thread that visits the open writers periodically. The handles here have no files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/base/clock.h"
#include "fuse/write/write_internal.h"

#define HANDLES 2000u
#define DEADLINE_MS 60000u

static bool has_handles(struct writers *writers)
{
    bool any;

    (void)pthread_mutex_lock(&writers->lock);
    any = !list_empty(&writers->handles);
    (void)pthread_mutex_unlock(&writers->lock);
    return any;
}

/* A scan that searches the list again for each handle loses its place when one is retired. It then
 * retires one handle per tick, which takes 400 s here. */
static void one_pass_visits_every_handle(void **state)
{
    struct node_table *nodes = node_table_new("/", 0);
    uint64_t end_ms = clock_mono_ms(clock_real()) + DEADLINE_MS;
    struct writers *writers = NULL;
    struct alx_error err;

    (void)state;
    assert_int_equal(writers_new(NULL, nodes, NULL, NULL, &writers, &err), ALX_OK);
    (void)pthread_mutex_lock(&writers->lock);
    for (unsigned i = 0; i < HANDLES; i++) {
        struct writer_handle *handle = calloc(1, sizeof(*handle));

        handle->writers = writers;
        handle->node = node_of(nodes, FUSE_ROOT_ID);
        node_hold(nodes, handle->node);
        handle->staging_fd = handle->backing_fd = -1;
        handle->references = 1;
        handle->kept = true; /* kept for readers that are gone, so the pass retires it */
        (void)pthread_mutex_init(&handle->lock, NULL);
        list_push_back(&writers->handles, &handle->link);
    }
    (void)pthread_cond_signal(&writers->account);
    (void)pthread_mutex_unlock(&writers->lock);
    while (has_handles(writers)) {
        assert_true(clock_mono_ms(clock_real()) < end_ms);
        (void)usleep(1000);
    }
    writers_free(writers);
    node_table_free(nodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_pass_visits_every_handle),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
