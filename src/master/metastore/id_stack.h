/* Stack of the directories that a tree walk has yet to visit. It is on the heap, because deep paths
 * would overflow the thread's stack with recursion. */
#ifndef ALX_MASTER_ID_STACK_H
#define ALX_MASTER_ID_STACK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct id_stack {  /* zero: empty */
    uint64_t *ids; /* owned */
    size_t count, capacity;
    bool failed; /* a push ran out of memory */
};

void id_stack_push(struct id_stack *stack, uint64_t id);
/* Pop an id. Returns false if the stack is empty or a push failed. */
bool id_stack_pop(struct id_stack *stack, uint64_t *out_id);
/* Free the stack and return the walk's @code, or RESOURCE_EXHAUSTED if a push failed. */
ALX_MUST_USE enum alx_code id_stack_close(struct id_stack *stack, enum alx_code code,
                                          struct alx_error *err);

#endif
