#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/list.h"

struct item {
    int number;
    struct list_node link;
};

static void expect(const struct list_node *head, const int *numbers, size_t count)
{
    size_t at = 0;

    list_for_each (node, (struct list_node *)(uintptr_t)head) {
        assert_true(at < count);
        assert_int_equal(container_of(node, struct item, link)->number, numbers[at]);
        assert_ptr_equal(node->next->prev, node);
        at++;
    }
    assert_int_equal(at, count);
}

static void fill(struct list_node *head, struct item *items, int count)
{
    list_init(head);
    for (int i = 0; i < count; i++) {
        items[i].number = i;
        list_push_back(head, &items[i].link);
    }
}

static void nodes_keep_insertion_order(void **state)
{
    struct list_node head;
    struct item items[4];

    (void)state;
    fill(&head, items, 3);
    items[3].number = 9;
    list_push_front(&head, &items[3].link);
    expect(&head, (const int[]){9, 0, 1, 2}, 4);
}

static void removal_is_idempotent(void **state)
{
    struct list_node head;
    struct item items[3];

    (void)state;
    fill(&head, items, 3);
    list_remove(&items[1].link);
    list_remove(&items[1].link);
    expect(&head, (const int[]){0, 2}, 2);
    assert_true(list_empty(&items[1].link));
}

static void popping_empties_the_list_from_the_front(void **state)
{
    struct list_node head;
    struct item items[2];

    (void)state;
    fill(&head, items, 2);
    assert_ptr_equal(list_pop_front(&head), &items[0].link);
    assert_ptr_equal(list_pop_front(&head), &items[1].link);
    assert_null(list_pop_front(&head));
    assert_true(list_empty(&head));
}

static void splice_moves_all_nodes(void **state)
{
    struct list_node to, from, empty;
    struct item a[2], b[2];

    (void)state;
    fill(&to, a, 2);
    fill(&from, b, 2);
    list_init(&empty);
    list_splice_back(&to, &empty);
    list_splice_back(&to, &from);
    expect(&to, (const int[]){0, 1, 0, 1}, 4);
    assert_true(list_empty(&from));
    list_splice_back(&empty, &to);
    expect(&empty, (const int[]){0, 1, 0, 1}, 4);
}

static void safe_iteration_may_remove_the_current_node(void **state)
{
    struct list_node head;
    struct item items[5];

    (void)state;
    fill(&head, items, 5);
    list_for_each_safe (node, &head) {
        if (container_of(node, struct item, link)->number % 2 == 0) {
            list_remove(node);
        }
    }
    expect(&head, (const int[]){1, 3}, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nodes_keep_insertion_order),
        cmocka_unit_test(removal_is_idempotent),
        cmocka_unit_test(popping_empties_the_list_from_the_front),
        cmocka_unit_test(splice_moves_all_nodes),
        cmocka_unit_test(safe_iteration_may_remove_the_current_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
