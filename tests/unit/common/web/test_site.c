#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/log.h"
#include "common/base/log_kept.h"
#include "common/metrics/metrics.h"
#include "common/web/site.h"

static struct conf *conf;
static struct web_site site;
static struct web_server *server;

static void set(const char *key, const char *value)
{
    struct alx_error err;

    assert_int_equal(conf_set(conf, key, value, CONF_SOURCE_RUNTIME, &err), ALX_OK);
}

static int set_up(void **state)
{
    const struct web_route routes[] = {WEB_SITE_PAGES(&site),
                                       {"/api/config", web_site_config, &site},
                                       {"/api/logs", web_site_logs, &site},
                                       {NULL, NULL, NULL}};
    struct alx_error err;

    (void)state;
    if (log_open("/dev/null", LOG_LEVEL_INFO, &err) != ALX_OK || log_keep(100000, &err) != ALX_OK ||
        conf_derive(NULL, &conf, &err) != ALX_OK) {
        return -1;
    }
    site = (struct web_site){.conf = conf, .role = "master"};
    return web_server_start("127.0.0.1", 0, routes, &server, &err) == ALX_OK ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    web_server_stop(server);
    conf_free(conf);
    return 0;
}

/* Return the whole response, including headers. The caller frees it. */
static char *get(const char *target)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(web_server_port(server)),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct buf out = {0};
    char bytes[4096];
    ssize_t count;

    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_true(dprintf(fd, "GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", target) > 0);
    while ((count = recv(fd, bytes, sizeof(bytes), 0)) > 0) {
        assert_true(buf_append(&out, bytes, (size_t)count));
    }
    (void)close(fd);
    assert_non_null(buf_text(&out));
    return (char *)out.data;
}

/* Assert that the response has @status and contains @text but not @absent (which may be NULL). */
static void expect(const char *target, int status, const char *text, const char *absent)
{
    char line[32], *answer = get(target);

    (void)snprintf(line, sizeof(line), "HTTP/1.1 %d ", status);
    if (strncmp(answer, line, strlen(line)) != 0 || strstr(answer, text) == NULL ||
        (absent != NULL && strstr(answer, absent) != NULL)) {
        fail_msg("%s: %.3000s", target, answer);
    }
    free(answer);
}

static void pages_load_no_external_resources(void **state)
{
    static const char *const files[] = {"/", "/index.html", "/app.js", "/style.css", "/icon.svg"};

    (void)state;
    expect("/", 200, "Content-Type: text/html", "http://");
    expect("/app.js", 200, "Content-Type: text/javascript", NULL);
    expect("/style.css", 200, "Content-Type: text/css", "url(");
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        expect(files[i], 200, "Content-Security-Policy: default-src 'self'", "https://");
    }
}

/* File names may contain markup, so the page must insert them only as text nodes. */
static void pages_do_not_interpret_text_as_markup(void **state)
{
    static const char *const unsafe_apis[] = {"innerHTML",      "outerHTML", "insertAdjacentHTML",
                                              "document.write", "eval(",     "srcdoc"};

    (void)state;
    for (size_t i = 0; i < sizeof(unsafe_apis) / sizeof(unsafe_apis[0]); i++) {
        expect("/app.js", 200, "createElement", unsafe_apis[i]);
    }
}

static void settings_are_shown_and_secrets_are_not(void **state)
{
    (void)state;
    set("s3a.secretKey", "never-shown");
    expect("/api/config", 200, "\"left\":\"alluxio.master.rpc.port\",\"middle\":\"19998\"",
           "never-shown");
    expect("/api/config", 200, "\"left\":\"s3a.secretKey\",\"middle\":\"******\"", NULL);
}

static void log_is_served_in_ranges(void **state)
{
    (void)state;
    LOG_INFO("event=one text=\"a\xff\"");
    LOG_INFO("event=two");
    expect("/api/logs", 200, "\"name\":\"master.log\"", "event=one");
    expect("/api/logs?path=master.log", 200, "event=one text=\\\"a\xef\xbf\xbd\\\"", NULL);
    expect("/api/logs?path=/master.log&offset=10&end=1", 200, "\"fileData\":\"event=two\\n\"",
           NULL);
    expect("/api/logs?path=master.log&offset=100000", 200, "\"fileData\":\"\"", NULL);
    expect("/api/logs?path=../master.log", 404, "no such log", NULL);
    expect("/api/logs?path=/etc/passwd", 404, "no such log", NULL);
    expect("/api/logs?path=master.log&offset=-5", 400, "offset must be", NULL);
}

static void disabled_pages_name_their_property(void **state)
{
    (void)state;
    set(CONF_ALLUXIO_WEB_UI_ENABLED, "false");
    expect("/", 404, "alluxio.web.ui.enabled=false", NULL);
    expect("/app.js", 404, "alluxio.web.ui.enabled=false", NULL);
    expect("/api/config", 200, "\"configuration\"", NULL);
    set(CONF_ALLUXIO_WEB_FILE_INFO_ENABLED, "false");
    expect("/api/logs?path=master.log", 403, "alluxio.web.file.info.enabled=false", "event=");
}

static void counters_are_found_by_prefix(void **state)
{
    json_t *found;

    (void)state;
    metric_add(metric_counter("Site.Reads", "x"), 3);
    metric_set(metric_gauge("Site.Level", "x"), 5);
    found = web_counters("Site.");
    assert_int_equal(json_object_size(found), 1);
    assert_int_equal(json_integer_value(json_object_get(json_object_get(found, "Reads"), "count")),
                     3);
    json_decref(found);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pages_load_no_external_resources),
        cmocka_unit_test(pages_do_not_interpret_text_as_markup),
        cmocka_unit_test(settings_are_shown_and_secrets_are_not),
        cmocka_unit_test(log_is_served_in_ranges),
        cmocka_unit_test(disabled_pages_name_their_property),
        cmocka_unit_test(counters_are_found_by_prefix),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
