#include "common/base/format.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/times.h"

const char *format_size(int64_t bytes, char out[32])
{
    static const char *const units[] = {"B", "KB", "MB", "GB", "TB", "PB"};
    double value = (double)bytes;
    size_t unit = 0;

    while (value > 5 * 1024 && unit + 1 < sizeof(units) / sizeof(units[0])) {
        value /= 1024;
        unit++;
    }
    (void)snprintf(out, 32, unit == 0 ? "%.0f%s" : "%.2f%s", value, units[unit]);
    return out;
}

/* Format one date or time field of a java.text.SimpleDateFormat pattern. */
static size_t format_field(char letter, size_t width, const struct tm *tm, int ms, char *out,
                           size_t capacity)
{
    int value;

    switch (letter) {
    case 'y':
        value = width == 2 ? (tm->tm_year + 1900) % 100 : tm->tm_year + 1900;
        break;
    case 'M':
        value = tm->tm_mon + 1;
        break;
    case 'd':
        value = tm->tm_mday;
        break;
    case 'H':
        value = tm->tm_hour;
        break;
    case 'm':
        value = tm->tm_min;
        break;
    case 's':
        value = tm->tm_sec;
        break;
    case 'S':
        value = ms;
        break;
    default:
        return 0;
    }
    int used = snprintf(out, capacity, "%0*d", (int)width, value);

    return used < 0 ? 0 : (size_t)used < capacity ? (size_t)used : capacity - 1;
}

const char *format_date(const char *pattern, int64_t wall_ms, char out[64])
{
    struct timespec time = times_to_timespec(times_from_ms(wall_ms, 0));
    int ms = (int)(time.tv_nsec / TIMES_MS_NS);
    struct tm tm;
    size_t used = 0;

    (void)localtime_r(&time.tv_sec, &tm);
    while (*pattern != '\0' && used < 48) {
        size_t width = strspn(pattern, (char[]){*pattern, '\0'});
        size_t field = format_field(*pattern, width, &tm, ms, out + used, 16);

        if (field == 0) {
            out[used++] = *pattern;
            width = 1;
        }
        used += field;
        pattern += width;
    }
    out[used] = '\0';
    return out;
}

const char *format_mode(uint32_t mode, bool folder, char out[12])
{
    static const char letters[] = "rwxrwxrwx";

    out[0] = folder ? 'd' : '-';
    for (int i = 0; i < 9; i++) {
        out[1 + i] = '-';
        if ((mode >> (8 - i) & 1) != 0) {
            out[1 + i] = letters[i];
        }
    }
    out[10] = '\0';
    return out;
}

const char *format_duration(int64_t ms, char out[96])
{
    long long seconds = ms < 0 ? 0 : ms / 1000;

    (void)snprintf(out, 96, "%lld day(s), %lld hour(s), %lld minute(s), and %lld second(s)",
                   seconds / 86400, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    return out;
}
