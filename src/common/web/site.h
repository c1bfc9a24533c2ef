/* What the web ports of masters and workers have in common: the pages, and the answers that need no more
 * than the process itself. The pages get all that they show from /api/v1/ of the same port. */
#ifndef ALX_WEB_SITE_H
#define ALX_WEB_SITE_H

#include "common/conf/conf.h"
#include "common/net/web.h"
#include "common/web/json.h"
#include "common/web/series.h"

/* The context of the handlers below; borrowed until the server has stopped. */
struct web_site {
    const struct conf *conf;
    const char *role; /* "master", "worker" */
    struct web_series *series;
};

/* As whom the pages ask for files. No user of any machine has this name, so it is in no group. */
#define WEB_USER "(web)"

/* Alluxio's logLevel goes to job masters and job workers, too, whose work these daemons do: a server on @port
 * with only the routes that all have. NULL: alluxd.job.master.enabled=false, or another program has the port.
 * It binds the host under @host_key if that is set, else @default_host. */
struct web_server *web_site_start_for_jobs(const struct conf *conf, const char *host_key,
                                           const char *default_host, uint16_t port);

/* GET /, the files that it needs, and the addresses of Alluxio's pages. 404 with alluxio.web.ui.enabled=false. */
#define WEB_SITE_PAGES(site)                                                                       \
    {"/", web_site_page, (site)}, {"/index.html", web_site_page, (site)},                          \
        {"/app.js", web_site_page, (site)}, {"/overview", web_site_page, (site)},                  \
        {"/browse", web_site_page, (site)}, {"/data", web_site_page, (site)},                      \
        {"/workers", web_site_page, (site)}, {"/mounttable", web_site_page, (site)},               \
        {"/masters", web_site_page, (site)}, {"/metrics", web_site_page, (site)},                  \
        {"/config", web_site_page, (site)}, {"/logs", web_site_page, (site)},                      \
        {"/blockInfo", web_site_page, (site)}, {"/style.css", web_site_page, (site)},              \
    {                                                                                              \
        "/icon.svg", web_site_page, (site)                                                         \
    }
int web_site_page(void *context, const struct web_request *request, struct web_answer *answer);

/* {"configuration":[{"left":name,"middle":value,"right":source}, ...],"whitelist":[...]}, without
 * secrets. */
int web_site_config(void *context, const struct web_request *request, struct web_answer *answer);
/* The log as one file, ROLE.log: what of it is kept. ?path=ROLE.log&offset=N: from there on, 64 KB at
 * most; with end= it counts from the end. For those whom web_admit() admits. */
int web_site_logs(void *context, const struct web_request *request, struct web_answer *answer);

/* Do pages show what is in files and in the log? (alluxio.web.file.info.enabled) */
bool web_site_shows_files(const struct conf *conf);

/* {name: value} of all properties, without secrets, and of all metrics. */
json_t *web_configuration(const struct conf *conf);
json_t *web_metrics(void);
/* {"Name":{"count":n}} of the counters and timers whose name begins with @prefix, without it. */
json_t *web_counters(const char *prefix);
/* {"total":n,"used":n} */
json_t *web_used_of(int64_t total_bytes, int64_t used_bytes);
/* A tier or a directory as Alluxio describes it, with figures beside its texts. */
json_t *web_storage(const char *alias, int64_t capacity_bytes, int64_t used_bytes);

#endif
