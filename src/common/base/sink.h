/* Consumer of a byte stream; avoids an intermediate buffer. */
#ifndef ALX_BASE_SINK_H
#define ALX_BASE_SINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Embedded in the consumer's struct. */
struct sink {
    /* Consume @bytes at stream offset @at, which returns to 0 if the sender restarts. Returns false
     * to stop the stream. Must not block. */
    bool (*take)(struct sink *sink, uint64_t at, const void *data, size_t bytes);
};

#endif
