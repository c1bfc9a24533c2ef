// libs: alx_rpc
/* Fuzz the parser of serialised Java objects. Any input must yield a job or an error. */
#include "common/base/assert.h"
#include "common/rpc/server/java_job.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_texts(const struct java_texts *texts)
{
    for (size_t i = 0; i < texts->count; i++) {
        ALX_ASSERT(texts->texts[i] != NULL);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *arena = arena_new(1u << 20);
    struct alx_error err = {0};
    struct java_job job;
    enum alx_code code = java_job_read((struct rpc_bytes){data, size}, arena, &job, &err);

    if (code == ALX_OK) {
        ALX_ASSERT(job.path != NULL);
        ALX_ASSERT((job.target != NULL) == (job.kind == JAVA_JOB_COPY));
        ALX_ASSERT((job.replication > 0) == (job.kind == JAVA_JOB_LOAD));
        check_texts(&job.hosts);
        check_texts(&job.excluded_hosts);
        check_texts(&job.localities);
        check_texts(&job.excluded_localities);
    } else {
        ALX_ASSERT(code == ALX_INVALID_ARGUMENT || code == ALX_UNIMPLEMENTED ||
                   code == ALX_RESOURCE_EXHAUSTED);
        ALX_ASSERT(err.message[0] != '\0');
    }
    arena_free(arena);
    return 0;
}
