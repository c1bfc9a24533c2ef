#include "master/metastore/id_stack.h"

#include <stdlib.h>

#include "common/base/array.h"

void id_stack_push(struct id_stack *stack, uint64_t id)
{
    if (!ARRAY_RESERVE(stack->ids, stack->capacity, stack->count + 1)) {
        stack->failed = true;
        return;
    }
    stack->ids[stack->count++] = id;
}

bool id_stack_pop(struct id_stack *stack, uint64_t *out_id)
{
    if (stack->failed || stack->count == 0) {
        return false;
    }
    *out_id = stack->ids[--stack->count];
    return true;
}

enum alx_code id_stack_close(struct id_stack *stack, enum alx_code code, struct alx_error *err)
{
    bool failed = stack->failed;

    free(stack->ids);
    *stack = (struct id_stack){0};
    return code == ALX_OK && failed ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory") : code;
}
