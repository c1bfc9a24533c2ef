/* Levelled, structured log, one line per event: `event=load_failed block=.. code=.. action=retry`.
 * The layer that decides what happens next logs an error, once. ERROR needs an operator, WARN was
 * handled, INFO is a change of state; per-request events are counters. A line written on behalf of
 * a request ends with its id, `request=..` (trace.h). Thread: any. Each line is one write(2), so
 * lines never interleave. */
#ifndef ALX_BASE_LOG_H
#define ALX_BASE_LOG_H

#include <stdbool.h>

#include "common/base/status.h"

enum log_level { LOG_LEVEL_OFF, LOG_LEVEL_ERROR, LOG_LEVEL_WARN, LOG_LEVEL_INFO, LOG_LEVEL_DEBUG };

/* Lines go to @path (appended, opened again by log_reopen()), or to standard error when NULL. */
ALX_MUST_USE enum alx_code log_open(const char *path, enum log_level level, struct alx_error *err);
void log_reopen(void);

/* Changeable at run time. */
void log_set_level(enum log_level level);
enum log_level log_get_level(void);
bool log_level_parse(const char *text, enum log_level *out_level);
const char *log_level_name(enum log_level level);

void log_write(enum log_level level, const char *file, int line, const char *format, ...)
    ALX_PRINTF(4, 5);

/* Rate limit: return true at most once per @interval_ms. @last_ms is a zero-initialised static at
 * the call site. */
bool log_every(_Atomic long long *last_ms, long long interval_ms);

/* Rate limit for bursts: return true for the first LOG_RATE_LINES lines of each minute. The number
 * of suppressed lines is logged later. @rate is a zero-initialised static at the call site. */
#define LOG_RATE_LINES 30u
struct log_rate {
    _Atomic long long since_ms;
    _Atomic unsigned lines, left_out;
};
bool log_some(struct log_rate *rate);

/* Escape control characters and quotes in untrusted text, and truncate it. Returns one of four
 * rotating thread-local buffers. */
const char *log_text(const char *text);

#define LOG_AT(level, ...)                                                                         \
    do {                                                                                           \
        if ((level) <= log_get_level()) {                                                          \
            log_write((level), __FILE__, __LINE__, __VA_ARGS__);                                   \
        }                                                                                          \
    } while (0)
#define LOG_ERROR(...) LOG_AT(LOG_LEVEL_ERROR, __VA_ARGS__)
#define LOG_WARN(...) LOG_AT(LOG_LEVEL_WARN, __VA_ARGS__)
#define LOG_INFO(...) LOG_AT(LOG_LEVEL_INFO, __VA_ARGS__)
#define LOG_DEBUG(...) LOG_AT(LOG_LEVEL_DEBUG, __VA_ARGS__)

#endif
