/* Tests for libcephfs calls that may hang. */
#include "common/ufs/cephfs/cephfs_call.h"

#include "ufs_fixture.h"

#include <semaphore.h>

struct slow_call {
    struct cephfs_call call;
    sem_t go;
};

static sem_t freed;

static void run_slowly(struct cephfs_call *call)
{
    (void)sem_wait(&container_of(call, struct slow_call, call)->go);
}

static void free_call(struct cephfs_call *call)
{
    free(container_of(call, struct slow_call, call));
    (void)sem_post(&freed);
}

static struct slow_call *new_call(unsigned ready)
{
    struct slow_call *slow = malloc(sizeof(*slow));

    assert_non_null(slow);
    slow->call = (struct cephfs_call){.run = run_slowly, .free = free_call};
    assert_int_equal(sem_init(&slow->go, 0, ready), 0);
    return slow;
}

static void caller_owns_a_completed_call(void **state)
{
    struct slow_call *slow = new_call(1);

    (void)state;
    assert_true(cephfs_call_run(&slow->call, 60000));
    assert_int_not_equal(sem_trywait(&freed), 0);
    free(slow);
}

/* A hung call must not block other calls. */
static void hung_call_is_abandoned(void **state)
{
    struct slow_call *slow = new_call(0), *unwatched = new_call(0);

    (void)state;
    assert_false(cephfs_call_run(&slow->call, 10));
    assert_false(cephfs_call_run(&unwatched->call, 0));
    caller_owns_a_completed_call(state);
    assert_int_equal(sem_post(&slow->go), 0);
    assert_int_equal(sem_wait(&freed), 0);
    assert_int_equal(sem_post(&unwatched->go), 0);
    assert_int_equal(sem_wait(&freed), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(caller_owns_a_completed_call),
        cmocka_unit_test(hung_call_is_abandoned),
    };

    assert_int_equal(sem_init(&freed, 0, 0), 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
