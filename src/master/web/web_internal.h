/* Internals of the master's web port. A handler's context is the struct master_web, and it runs on
 * its connection's thread. */
#ifndef ALX_MASTER_WEB_INTERNAL_H
#define ALX_MASTER_WEB_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/rpc/client/master_link.h"
#include "common/web/site.h"
#include "master/parts.h"
#include "master/web/master_web.h"

struct master_web {
    struct master *master;
    struct journal *_Atomic journal; /* NULL: not opened yet */
    struct web_server *server;
    struct web_server *job_server; /* NULL: none */
    struct web_site site;
    /* The anonymous client through which the pages query the masters and workers. */
    struct rpc_client *rpc;
    struct master_link *masters;
    int64_t browse_ms; /* deadline for one browse page */
    /* The last UFS probe results, shared by all viewers so that each UFS is probed once. */
    pthread_mutex_t stores_lock;
    struct web_store *stores;
    size_t store_count;
};

/* Return Alluxio's name for the role. */
const char *web_role(const struct journal_status *status);
/* Return the journal and its status. Before it is opened, return NULL with an empty status. */
struct journal *web_journal(const struct master_web *web, struct journal_status *out);

/* web_cluster.c */
int web_info(void *context, const struct web_request *request, struct web_response *answer);
int web_init(void *context, const struct web_request *request, struct web_response *answer);
int web_overview(void *context, const struct web_request *request, struct web_response *answer);
int web_masters(void *context, const struct web_request *request, struct web_response *answer);
int web_workers(void *context, const struct web_request *request, struct web_response *answer);
int web_clients(void *context, const struct web_request *request, struct web_response *answer);
int web_mount_table(void *context, const struct web_request *request, struct web_response *answer);
int web_shown_metrics(void *context, const struct web_request *request,
                      struct web_response *answer);
int web_value(void *context, const struct web_request *request, struct web_response *answer);
/* List the workers as messages in @arena. */
#define WEB_ARENA_BYTES (64u << 20) /* a few thousand workers */
size_t web_list_workers(const struct master *master, bool lost, struct arena *arena,
                        Alluxio__Grpc__Block__WorkerInfo ***out);

/* web_problems.c: the problems that an operator should see first, most severe first within each
 * group: [{"level":"error"|"warning"|"note","page":"workers",...,"text":"..."}, ...] */
json_t *web_problems(const struct master_web *web);
/* Return only the worker and space problems. Uses only the conf and blocks of @master. */
json_t *web_worker_problems(const struct master *master);
/* Return the seconds (three heartbeats) after which a live worker counts as silent. */
int64_t web_silent_s(const struct conf *conf);
unsigned web_silent_workers(const struct master *master);

/* web_conf_check.c: add the "configCheck..." fields for this master and its workers. They are
 * omitted if out of memory. */
void web_add_conf_check(json_t *overview, struct master *master);

/* web_browse.c */
int web_browse(void *context, const struct web_request *request, struct web_response *answer);
/* web_data.c */
int web_data(void *context, const struct web_request *request, struct web_response *answer);
/* web_jobs.c */
int web_jobs(void *context, const struct web_request *request, struct web_response *answer);

#endif
