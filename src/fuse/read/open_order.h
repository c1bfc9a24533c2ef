/* Which threads open files in the order of their names. Pure: no lock, no clock. */
#ifndef ALX_FUSE_OPEN_ORDER_H
#define ALX_FUSE_OPEN_ORDER_H

#include <stdint.h>
#include <sys/types.h>

#include "common/base/path.h"

#define OPEN_ORDER_READERS_MAX 32u

/* All zero at the beginning. */
struct open_order {
    uint64_t opens; /* told of so far */
    struct open_order_reader {
        pid_t id;
        unsigned run;
        uint64_t seen;                /* opens then */
        char path[PATH_BUFFER_BYTES]; /* of its last file */
    } readers[OPEN_ORDER_READERS_MAX];
};

/* The thread @reader opens @path. How many files were opened in order, with this one: a directory's
 * files come where its name stands among its neighbours'. */
unsigned open_order_note(struct open_order *order, pid_t reader, const char *path);

#endif
