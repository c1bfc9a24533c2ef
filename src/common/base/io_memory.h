/* Memory for bytes that are read from files and sockets or written to them.
 *
 * It begins at a page, as the pages of files do. The kernel copies with one instruction, and many
 * processors (AMD's Zen 3 and 4) run that at a fifth of its speed when the destination lies a few
 * bytes further into its page than the source does into its own: 16 bytes, as everything large that
 * malloc() gives out. */
#ifndef ALX_IO_MEMORY_H
#define ALX_IO_MEMORY_H

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

#define IO_MEMORY_ALIGN 4096u
#define IO_MEMORY_HUGE_BYTES (2u << 20)

/* NULL: no memory. Given back with free(). */
static inline void *io_memory_new(size_t bytes)
{
    if (bytes > SIZE_MAX - IO_MEMORY_ALIGN) {
        return NULL;
    }
    bytes = (bytes + IO_MEMORY_ALIGN - 1) / IO_MEMORY_ALIGN * IO_MEMORY_ALIGN;
    return aligned_alloc(IO_MEMORY_ALIGN, bytes == 0 ? IO_MEMORY_ALIGN : bytes);
}

/* The same for what is kept, and often read or written by O_DIRECT: in huge pages, where the kernel gives them. It
 * pins each page of such a call, and names each to the disk. @bytes: a multiple of IO_MEMORY_HUGE_BYTES. */
static inline void *io_memory_new_huge(size_t bytes)
{
    void *memory = aligned_alloc(IO_MEMORY_HUGE_BYTES, bytes);

    if (memory != NULL) {
        (void)madvise(memory, bytes, MADV_HUGEPAGE); /* without them it is only slower */
    }
    return memory;
}

#endif
