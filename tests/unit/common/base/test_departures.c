#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/departures.h"
#include "common/base/ids.h"

static void departures_are_visible_in_other_mappings(void **state)
{
    struct departures *owner, *other;
    struct alx_error err;
    uint32_t first, second;

    (void)state;
    assert_int_equal(departures_new(&owner, &err), ALX_OK);
    assert_int_equal(departures_map(departures_fd(owner), &other, &err), ALX_OK);
    first = departures_count(other, id_file(1));
    second = departures_count(other, id_file(2));
    departures_note(owner, id_file(1));
    assert_int_not_equal(departures_count(other, id_file(1)), first);
    assert_int_equal(departures_count(other, id_file(2)), second);
    assert_int_equal(mmap(NULL, 4096, PROT_WRITE, MAP_SHARED, departures_fd(owner), 0),
                     MAP_FAILED); /* the descriptor is read-only */
    departures_free(owner);
    departures_free(other);
}

static void other_descriptors_are_refused(void **state)
{
    struct departures *other;
    struct alx_error err;
    int fd = open("/dev/null", O_RDONLY | O_CLOEXEC);

    (void)state;
    assert_int_not_equal(departures_map(fd, &other, &err), ALX_OK);
    assert_int_equal(close(fd), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(departures_are_visible_in_other_mappings),
        cmocka_unit_test(other_descriptors_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
