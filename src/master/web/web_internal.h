/* What the files of this folder share. Handlers have the struct master_web as their context, and run on
 * threads of their connections. */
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
    /* As whom the pages ask for files: the masters, which may be others, and the workers. */
    struct rpc_client *rpc;
    struct master_link *masters;
    int64_t browse_ms; /* for all that one page of files needs */
    /* What the stores said last: however many look at the page, each store is asked once. */
    pthread_mutex_t stores_lock;
    struct web_store *stores;
    size_t store_count;
};

/* Alluxio's strings for the role. */
const char *web_role(const struct journal_status *status);
/* *out_journal NULL: @out is all zero. */
struct journal *web_journal(const struct master_web *web, struct journal_status *out);

/* web_cluster.c */
int web_info(void *context, const struct web_request *request, struct web_answer *answer);
int web_init(void *context, const struct web_request *request, struct web_answer *answer);
int web_overview(void *context, const struct web_request *request, struct web_answer *answer);
int web_masters(void *context, const struct web_request *request, struct web_answer *answer);
int web_workers(void *context, const struct web_request *request, struct web_answer *answer);
int web_mount_table(void *context, const struct web_request *request, struct web_answer *answer);
int web_shown_metrics(void *context, const struct web_request *request, struct web_answer *answer);
int web_value(void *context, const struct web_request *request, struct web_answer *answer);
/* The workers as messages in @arena. */
#define WEB_ARENA_BYTES (64u << 20) /* some thousand workers */
size_t web_list_workers(const struct master *master, bool lost, struct arena *arena,
                        Alluxio__Grpc__Block__WorkerInfo ***out);

/* web_problems.c: what an operator should see first, the worst of each kind first:
 * [{"level":"error"|"warning"|"note","page":"workers",...,"text":"..."}, ...] */
json_t *web_problems(const struct master_web *web);
/* Those of workers and of space, of which only @master->conf and blocks are needed. */
json_t *web_worker_problems(const struct master *master);
/* A live worker of which nothing was heard for so long is silent: it has missed three heartbeats. */
int64_t web_silent_s(const struct conf *conf);
unsigned web_silent_workers(const struct master *master);

/* web_conf_check.c: the fields "configCheck...", of this master and its workers. None where memory runs out. */
void web_add_conf_check(json_t *overview, struct master *master);

/* web_browse.c */
int web_browse(void *context, const struct web_request *request, struct web_answer *answer);
/* web_data.c */
int web_data(void *context, const struct web_request *request, struct web_answer *answer);
/* web_jobs.c */
int web_jobs(void *context, const struct web_request *request, struct web_answer *answer);

#endif
