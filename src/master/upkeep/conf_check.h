/* Servers whose configuration differs from the others', for `fsadmin doctor`. Each property has a level in the
 * table (conf.h): differences are errors, warnings, or none. What a machine works out by itself, and nobody has
 * set anywhere, may differ. Thread: any. */
#ifndef ALX_MASTER_CONF_CHECK_H
#define ALX_MASTER_CONF_CHECK_H

#include "alluxio/meta_master.pb-c.h"
#include "common/base/arena.h"
#include "common/conf/conf.h"

#define CONF_CHECK_NOT_SET "__Optional__" /* in a report, for no value: as Alluxio writes it */

/* What one server said that matters. Workers mostly say the same, and share one. */
struct conf_said;
/* Of @properties those for servers of @scope (CONF_SCOPE_*). NULL: out of memory. */
struct conf_said *conf_said_new(Alluxio__Grpc__ConfigProperty *const *properties, size_t count,
                                unsigned scope);
void conf_said_free(struct conf_said *said); /* NULL is a no-op */

/* What workers said when they registered. */
struct conf_check;
struct conf_check *conf_check_new(void); /* NULL: out of memory */
void conf_check_free(struct conf_check *check);
/* Without memory the worker is left out of the comparison until it registers again. */
void conf_check_note(struct conf_check *check, int64_t worker_id,
                     Alluxio__Grpc__ConfigProperty *const *properties, size_t count);

struct conf_server {
    const char *name;             /* "host:port" */
    int64_t worker_id;            /* where @said is NULL */
    const struct conf_said *said; /* of a master */
};
/* Compares them; workers that have said nothing are left out. The report lies in @arena. NULL: out of memory. */
Alluxio__Grpc__Meta__ConfigCheckReport *conf_check_compare(struct conf_check *check,
                                                           const struct conf_server *servers,
                                                           size_t count, struct arena *arena);

#endif
