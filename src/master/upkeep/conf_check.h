/* Find configuration differences between servers, for `fsadmin doctor`. A property's level (conf.h)
 * makes a difference an error, a warning or irrelevant. Host-derived defaults may differ unless the
 * property is set somewhere. Thread: any. */
#ifndef ALX_MASTER_CONF_CHECK_H
#define ALX_MASTER_CONF_CHECK_H

#include "alluxio/meta_master.pb-c.h"
#include "common/base/arena.h"
#include "common/conf/conf.h"

#define CONF_CHECK_NOT_SET "__Optional__" /* Alluxio's marker for an unset value in a report */

/* The relevant properties that one server reported. Workers with identical values share one. */
struct conf_reported;
/* Keep those of @properties that apply to @scope (CONF_SCOPE_*). Return NULL if out of memory. */
struct conf_reported *conf_reported_new(Alluxio__Grpc__ConfigProperty *const *properties,
                                        size_t count, unsigned scope);
void conf_reported_free(struct conf_reported *said); /* NULL is a no-op */

/* The configurations that workers reported at registration. */
struct conf_check;
struct conf_check *conf_check_new(void); /* NULL: out of memory */
void conf_check_free(struct conf_check *check);
/* Record a worker's configuration. If out of memory, the worker is not compared until it registers
 * again. */
void conf_check_note(struct conf_check *check, int64_t worker_id,
                     Alluxio__Grpc__ConfigProperty *const *properties, size_t count);

struct conf_server {
    const char *name;                 /* "host:port" */
    int64_t worker_id;                /* used if @said is NULL */
    const struct conf_reported *said; /* for a master */
};
/* Compare @servers, skipping workers that have not reported. Return a report allocated in @arena,
 * or NULL if out of memory. */
Alluxio__Grpc__Meta__ConfigCheckReport *conf_check_compare(struct conf_check *check,
                                                           const struct conf_server *servers,
                                                           size_t count, struct arena *arena);

#endif
