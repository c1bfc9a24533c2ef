/* Buffers for file and socket I/O.
 *
 * They are page-aligned, like the page cache. The kernel copies with a single instruction, which
 * many CPUs (AMD Zen 3 and 4) run at a fifth of its speed if the destination's page offset is a few
 * bytes above the source's. Large malloc() blocks have an offset of 16 bytes. */
#ifndef ALX_IO_MEMORY_H
#define ALX_IO_MEMORY_H

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

#define IO_MEMORY_ALIGN 4096u
#define IO_MEMORY_HUGE_BYTES (2u << 20)

/* Returns NULL if out of memory. Release with free(). */
static inline void *io_memory_new(size_t bytes)
{
    if (bytes > SIZE_MAX - IO_MEMORY_ALIGN) {
        return NULL;
    }
    bytes = (bytes + IO_MEMORY_ALIGN - 1) / IO_MEMORY_ALIGN * IO_MEMORY_ALIGN;
    return aligned_alloc(IO_MEMORY_ALIGN, bytes == 0 ? IO_MEMORY_ALIGN : bytes);
}

/* Allocate a long-lived buffer for O_DIRECT, in huge pages if available: the kernel pins each page
 * of such a call and passes it to the disk separately. @bytes must be a multiple of
 * IO_MEMORY_HUGE_BYTES. */
static inline void *io_memory_new_huge(size_t bytes)
{
    void *memory = aligned_alloc(IO_MEMORY_HUGE_BYTES, bytes);

    if (memory != NULL) {
        (void)madvise(memory, bytes, MADV_HUGEPAGE); /* best effort */
    }
    return memory;
}

#endif
