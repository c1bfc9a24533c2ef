/* Machine-dependent defaults. In a container the cgroup's limits apply, not the host's: a cache
 * sized by host memory would be OOM-killed. Host names are not resolved, so that an unresponsive
 * DNS server cannot delay every command. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <inttypes.h>
#include <limits.h>
#include <net/if.h>
#include <pwd.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/random.h"
#include "common/conf/conf_internal.h"

#define HOME_FALLBACK "/opt/alluxio"

/* Read the first numbers of a cgroup file. Returns false if it is missing or contains "max". */
static bool read_limits(const char *path, long long *first, long long *second)
{
    char text[128];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t bytes;

    if (fd < 0) {
        return false;
    }
    bytes = read(fd, text, sizeof(text) - 1);
    (void)close(fd); /* read only */
    if (bytes <= 0) {
        return false;
    }
    text[bytes] = '\0';
    return sscanf(text, "%lld %lld", first, second) >= 1 && *first > 0;
}

static int64_t cores(void)
{
    cpu_set_t set;
    int64_t count = 1;
    long long quota = 0, period = 0;

    if (sched_getaffinity(0, sizeof(set), &set) == 0) {
        count = CPU_COUNT(&set);
    }
    if (read_limits("/sys/fs/cgroup/cpu.max", &quota, &period) && period > 0) {
        int64_t allowed = (quota + period - 1) / period;

        count = allowed < count ? allowed : count;
    }
    return count;
}

static int64_t memory_bytes(void)
{
    long pages = sysconf(_SC_PHYS_PAGES);
    int64_t bytes = pages > 0 ? (int64_t)pages * sysconf(_SC_PAGESIZE) : 1ll << 30;
    long long limit = 0, none = 0;

    if (read_limits("/sys/fs/cgroup/memory.max", &limit, &none) && limit < bytes) {
        bytes = limit;
    }
    return bytes;
}

int64_t machine_sum(const struct conf_sum *sum)
{
    int64_t base = sum->base == SUM_CORES ? cores() : memory_bytes();
    int64_t value = base * sum->times / sum->divisor;

    value = value < sum->lowest ? sum->lowest : value;
    return value > sum->highest ? sum->highest : value;
}

static void user_home(char *out, size_t out_bytes)
{
    const char *home = getenv("HOME");
    struct passwd entry, *found = NULL;
    char buffer[4096];

    if (home == NULL || home[0] != '/') {
        (void)getpwuid_r(geteuid(), &entry, buffer, sizeof(buffer), &found);
        home = found != NULL ? found->pw_dir : "/";
    }
    (void)snprintf(out, out_bytes, "%s", home);
}

static void user_name(char *out, size_t out_bytes)
{
    struct passwd entry, *found = NULL;
    char buffer[4096];

    (void)getpwuid_r(geteuid(), &entry, buffer, sizeof(buffer), &found);
    if (found != NULL) {
        (void)snprintf(out, out_bytes, "%s", found->pw_name);
    } else {
        /* A container may run under a uid without a name: use the number. */
        (void)snprintf(out, out_bytes, "%u", (unsigned)geteuid());
    }
}

static void host_name(char *out, size_t out_bytes)
{
    char name[HOST_NAME_MAX + 1];

    if (gethostname(name, sizeof(name)) != 0 || name[0] == '\0') {
        (void)snprintf(name, sizeof(name), "localhost");
    }
    name[sizeof(name) - 1] = '\0';
    (void)snprintf(out, out_bytes, "%s", name);
}

/* The first address of an interface that is up, IPv4 before IPv6. */
static void host_address(char *out, size_t out_bytes)
{
    struct ifaddrs *all = NULL;
    int best = 0; /* 2: IPv4, 1: IPv6 */

    (void)snprintf(out, out_bytes, "127.0.0.1");
    if (getifaddrs(&all) != 0) {
        return;
    }
    for (const struct ifaddrs *one = all; one != NULL && best < 2; one = one->ifa_next) {
        const struct sockaddr *address = one->ifa_addr;
        const void *number;

        if (address == NULL || (one->ifa_flags & IFF_UP) == 0 ||
            (one->ifa_flags & IFF_LOOPBACK) != 0) {
            continue;
        }
        if (address->sa_family == AF_INET) {
            number = &((const struct sockaddr_in *)(const void *)address)->sin_addr;
            best = 2;
        } else if (address->sa_family == AF_INET6 && best == 0 &&
                   !IN6_IS_ADDR_LINKLOCAL(
                       &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr)) {
            number = &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
            best = 1;
        } else {
            continue;
        }
        (void)inet_ntop(address->sa_family, number, out, (socklen_t)out_bytes);
    }
    freeifaddrs(all);
}

/* Return the parent of bin/ if it is a self-contained installation (an unpacked tarball). */
static void home_dir(char *out, size_t out_bytes)
{
    char exe[PATH_MAX], site[PATH_MAX + 64];
    ssize_t bytes = readlink("/proc/self/exe", exe, sizeof(exe) - 1);

    if (bytes > 0) {
        exe[bytes] = '\0';
        for (int i = 0; i < 2; i++) {
            char *slash = strrchr(exe, '/');

            if (slash != NULL) {
                *slash = '\0';
            }
        }
        (void)snprintf(site, sizeof(site), "%s/conf/alluxio-site.properties.template", exe);
        if (exe[0] == '/' && access(site, F_OK) == 0) {
            (void)snprintf(out, out_bytes, "%s", exe);
            return;
        }
    }
    (void)snprintf(out, out_bytes, "%s", HOME_FALLBACK);
}

static void app_id(char *out, size_t out_bytes)
{
    uint64_t number;

    random_fill(&number, sizeof(number));
    (void)snprintf(out, out_bytes, "app-%" PRIu64, number >> 1);
}

static void version(char *out, size_t out_bytes)
{
    (void)snprintf(out, out_bytes, "%s", ALLUXD_VERSION);
}

const char *machine_text(const char *name, char *out, size_t out_bytes)
{
    static const struct {
        const char *name;
        void (*write)(char *out, size_t out_bytes);
    } texts[] = {
        {"user.home", user_home},        {"user.name", user_name}, {"host.name", host_name},
        {"@host.address", host_address}, {"@home", home_dir},      {"@app_id", app_id},
        {"@version", version},
    };

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (strcmp(texts[i].name, name) == 0) {
            texts[i].write(out, out_bytes);
            return out;
        }
    }
    return NULL;
}
