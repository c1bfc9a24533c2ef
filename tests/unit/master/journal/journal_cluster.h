/* Fixture: the journals of several masters in one process, connected over loopback. */
#ifndef ALX_TEST_JOURNAL_CLUSTER_H
#define ALX_TEST_JOURNAL_CLUSTER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/metrics/metrics.h"
#include "master/journal/journal.h"
#include "master/metastore/metastore_rocks.h"

#define MASTERS_MAX 3u
#define SOON_MS 60000u
#define LOADING_MS 4500u /* longer than a standalone master waits for a silent peer */

struct member {
    char folder[64];
    char address[32];
    int port_fd;  /* reserves the port while the member is stopped */
    bool on_disk; /* use the on-disk metastore */
    uint64_t metastore_free_min;
    struct journal_options options;
    struct namespace *ns;
    struct journal *journal; /* NULL while stopped */
};

struct cluster {
    struct conf *conf;
    size_t count;
    const char *addresses[MASTERS_MAX];
    struct member members[MASTERS_MAX];
    uint64_t next_key;
};

static inline void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)code), err->message);
    }
}

/* Reserve a port with *out_fd. A server that sets SO_REUSEADDR, as ours do, can listen on it as
 * long as *out_fd does not. */
static inline uint16_t free_port(int *out_fd)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t bytes = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &bytes), 0);
    *out_fd = fd;
    return ntohs(address.sin_port);
}

static inline void cluster_init(struct cluster *cluster, size_t count)
{
    const char *overrides[] = {"alluxio.master.bind.host=127.0.0.1"};
    struct conf_args args = {.overrides = overrides, .override_count = 1};
    struct alx_error err;

    *cluster = (struct cluster){.count = count};
    must(conf_load(&args, &cluster->conf, &err), &err);
    for (size_t i = 0; i < count; i++) {
        struct member *member = &cluster->members[i];

        (void)snprintf(member->folder, sizeof(member->folder), "/tmp/masters-XXXXXX");
        assert_non_null(mkdtemp(member->folder));
        (void)snprintf(member->address, sizeof(member->address), "127.0.0.1:%u",
                       free_port(&member->port_fd));
        cluster->addresses[i] = member->address;
        journal_options_init(&member->options);
        member->options.folder = member->folder;
        member->options.address = member->address;
        member->options.members = cluster->addresses;
        member->options.member_count = count;
        member->options.client_address = member->address;
        member->options.conf = cluster->conf;
        member->options.free_bytes_min = 1;
        member->options.election_min_ms = 400; /* tests spend half their time on elections */
        member->options.election_max_ms = 800;
    }
}

#define WAIT_FOR(condition)                                                                        \
    do {                                                                                           \
        uint64_t end = clock_mono_ms(clock_real()) + SOON_MS;                                      \
                                                                                                   \
        while (!(condition)) {                                                                     \
            if (clock_mono_ms(clock_real()) >= end) {                                              \
                fail_msg("not within %u ms: %s", SOON_MS, #condition);                             \
            }                                                                                      \
            (void)usleep(2000);                                                                    \
        }                                                                                          \
    } while (0)

static inline void format(struct member *member)
{
    struct alx_error err;
    enum alx_code code;

    /* see open_journal() */
    WAIT_FOR((code = journal_format(&member->options, &err)) != ALX_ALREADY_EXISTS);
    must(code, &err);
}

static inline void open_namespace(struct member *member)
{
    struct metastore_rocks_options rocks;
    struct namespace_options options = {.rocks = member->on_disk ? &rocks : NULL};
    char folder[96];
    struct alx_error err;

    metastore_rocks_options_init(&rocks);
    (void)snprintf(folder, sizeof(folder), "%s/metastore", member->folder);
    rocks.folder = folder;
    rocks.free_bytes_min = member->metastore_free_min;
    must(namespace_new(&options, &member->ns, &err), &err);
}

static inline void open_journal(struct member *member)
{
    struct alx_error err;
    enum alx_code code;

    /* A checkpoint process forked by another member may still hold this member's lock. */
    WAIT_FOR((code = journal_open(&member->options, member->ns, &member->journal, &err)) !=
             ALX_ALREADY_EXISTS);
    must(code, &err);
}

static inline void start(struct member *member)
{
    open_namespace(member);
    open_journal(member);
}

static inline void stop(struct member *member)
{
    journal_close(member->journal);
    member->journal = NULL;
    namespace_free(member->ns);
    member->ns = NULL;
}

static inline void cluster_start(struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->count; i++) {
        format(&cluster->members[i]);
        start(&cluster->members[i]);
    }
}

static inline void cluster_end(struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->count; i++) {
        char command[128];

        stop(&cluster->members[i]);
        (void)close(cluster->members[i].port_fd);
        (void)snprintf(command, sizeof(command), "rm -rf %s", cluster->members[i].folder);
        assert_int_equal(system(command), 0);
    }
    conf_free(cluster->conf);
}

static inline struct member *leader_of(struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->count; i++) {
        struct member *member = &cluster->members[i];

        if (member->journal != NULL && journal_phase(member->journal) == JOURNAL_LEADER) {
            return member;
        }
    }
    return NULL;
}

static inline struct member *wait_for_leader(struct cluster *cluster)
{
    struct member *leader;

    WAIT_FOR((leader = leader_of(cluster)) != NULL);
    return leader; /* may be stale at once */
}

static inline enum alx_code try_set_key(struct member *member, uint64_t number,
                                        struct alx_error *err)
{
    Alluxd__Journal__KeyValue pair = ALLUXD__JOURNAL__KEY_VALUE__INIT, *pairs[] = {&pair};
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    struct namespace_result result;
    char key[32], value[] = "value", space[] = "test";

    (void)snprintf(key, sizeof(key), "%020" PRIu64, number);
    pair.space = space;
    pair.key = key;
    pair.value = value;
    set.n_keys = 1;
    set.keys = pairs;
    command.has_wall_ms = true;
    command.wall_ms = 1;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
    command.set_keys = &set;
    return journal_change(member->journal, &command, &result, err);
}

/* Set @count keys on the current leader, retrying as a client would. */
static inline void set_keys(struct cluster *cluster, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        struct alx_error err;
        enum alx_code code;

        do {
            code = try_set_key(wait_for_leader(cluster), cluster->next_key, &err);
        } while (code == ALX_UNAVAILABLE);
        must(code, &err);
        cluster->next_key++;
    }
}

static inline uint64_t hash_of(struct member *member)
{
    uint64_t hash;

    namespace_rdlock(member->ns);
    hash = namespace_hash(member->ns);
    namespace_rdunlock(member->ns);
    return hash;
}

static inline bool has_all_keys(struct cluster *cluster, struct member *member)
{
    bool all = true;

    namespace_rdlock(member->ns);
    for (uint64_t i = 0; i < cluster->next_key && all; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "%020" PRIu64, i);
        all = namespace_key(member->ns, "test", key) != NULL;
    }
    namespace_rdunlock(member->ns);
    return all;
}

static inline void must_agree(struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->count; i++) {
        WAIT_FOR(has_all_keys(cluster, &cluster->members[i]));
        WAIT_FOR(hash_of(&cluster->members[i]) == hash_of(&cluster->members[0]));
    }
}

static inline struct journal_status status_of(struct member *member)
{
    struct journal_status status;

    journal_status(member->journal, &status);
    return status;
}

/* ---------------------------------------------------------------- tests */

/* Return true if there is exactly one leader and all members name it. A leader that stalled briefly
 * may have lost its leadership. */
static inline bool agree_on_one_leader(struct cluster *cluster)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    const struct member *leader = leader_of(cluster);
    size_t leaders = 0;
    bool agree = leader != NULL &&
                 journal_members(leader->journal, members, JOURNAL_MEMBERS_MAX) == cluster->count;

    for (size_t i = 0; i < cluster->count && agree; i++) {
        struct journal_status status = status_of(&cluster->members[i]);

        leaders += journal_lead_term(cluster->members[i].journal) != 0;
        agree = strcmp(status.leader_address, leader->address) == 0 &&
                strcmp(status.leader_client_address, leader->address) == 0 && members[i].voter &&
                members[i].reachable && members[i].leader == members[i].self;
    }
    return agree && leaders == 1;
}

typedef enum alx_code (*change_fn)(struct journal *journal, const char *address,
                                   struct alx_error *err);

/* Run @change on the current leader, with retries. A deposed leader may already have made the
 * change, so @made counts as success after a retry. */
static inline enum alx_code change_members(struct cluster *cluster, change_fn change,
                                           const char *address, enum alx_code made)
{
    struct alx_error err;
    enum alx_code code;
    bool again = false;

    while ((code = change(wait_for_leader(cluster)->journal, address, &err)) == ALX_UNAVAILABLE) {
        again = true;
    }
    return again && code == made ? ALX_OK : code;
}

static inline enum alx_code take_out(struct journal *journal, const char *address,
                                     struct alx_error *err)
{
    return journal_remove_member(journal, address, false, err);
}

static inline enum alx_code take_in(struct journal *journal, const char *address,
                                    struct alx_error *err)
{
    return journal_add_member(journal, address, false, err);
}

static inline enum alx_code take_in_unseen(struct journal *journal, const char *address,
                                           struct alx_error *err)
{
    return journal_add_member(journal, address, true, err);
}

#endif
