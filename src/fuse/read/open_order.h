/* Detects threads that open files in name order. Uses no lock and no clock. */
#ifndef ALX_FUSE_OPEN_ORDER_H
#define ALX_FUSE_OPEN_ORDER_H

#include <stdint.h>
#include <sys/types.h>

#include "common/base/path.h"

#define OPEN_ORDER_READERS_MAX 32u

/* Initialize to zero. */
struct open_order {
    uint64_t opens; /* recorded so far */
    struct open_order_reader {
        pid_t id;
        unsigned run;
        uint64_t seen;                /* value of @opens at its last open */
        char path[PATH_BUFFER_BYTES]; /* of its last file */
    } readers[OPEN_ORDER_READERS_MAX];
};

/* Record that thread @reader opens @path. Return the length of its run of opens in order, including
 * this one. The order is depth-first by name. */
unsigned open_order_note(struct open_order *order, pid_t reader, const char *path);

#endif
