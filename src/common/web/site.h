/* What the web servers of masters and workers share: the pages, and the handlers that need only
 * process-local state. The pages get all their data from /api/v1/ on the same port. */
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

/* The user as which the pages access files. No real user has this name, so it is in no group. */
#define WEB_USER "(web)"

/* Start a server on @port with only the common routes. Alluxio's logLevel command also contacts job
 * masters and job workers, whose role these daemons fill. It binds the host in @host_key if that is
 * set, else @default_host. Return NULL if alluxd.job.master.enabled=false or the port is in use. */
struct web_server *web_site_start_for_jobs(const struct conf *conf, const char *host_key,
                                           const char *default_host, uint16_t port);

/* Routes for /, its assets, and the URLs of Alluxio's pages. They return 404 if
 * alluxio.web.ui.enabled=false. */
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
int web_site_page(void *context, const struct web_request *request, struct web_response *answer);

/* {"configuration":[{"left":name,"middle":value,"right":source}, ...],"whitelist":[...]}, without
 * secrets. */
int web_site_config(void *context, const struct web_request *request, struct web_response *answer);
/* Serve the retained log as one file, ROLE.log. ?path=ROLE.log&offset=N returns up to 64 KB from
 * that offset; with end= the offset counts from the end. Access is checked with web_admit(). */
int web_site_logs(void *context, const struct web_request *request, struct web_response *answer);

/* Return true if pages may show file contents and the log (alluxio.web.file.info.enabled). */
bool web_site_shows_files(const struct conf *conf);

/* {name: value} of all properties, without secrets, and of all metrics. */
json_t *web_configuration(const struct conf *conf);
json_t *web_metrics(void);
/* {"Name":{"count":n}} of the counters and timers whose name begins with @prefix, without it. */
json_t *web_counters(const char *prefix);
/* {"total":n,"used":n} */
json_t *web_used_of(int64_t total_bytes, int64_t used_bytes);
/* Describe a tier or directory as Alluxio does, with numeric values beside the formatted ones. */
json_t *web_storage(const char *alias, int64_t capacity_bytes, int64_t used_bytes);

#endif
