/* Formats values as Alluxio's command line and web UI do. Each function returns @out. */
#ifndef ALX_BASE_FORMAT_H
#define ALX_BASE_FORMAT_H

#include <stdbool.h>
#include <stdint.h>

/* "1024B", "64.00MB". Switches to the next unit above 5 x 1024. */
const char *format_size(int64_t bytes, char out[32]);
/* Local time, by a pattern of java.text.SimpleDateFormat such as "MM-dd-yyyy HH:mm:ss:SSS". */
const char *format_date(const char *pattern, int64_t wall_ms, char out[64]);
/* "drwxr-xr-x" */
const char *format_mode(uint32_t mode, bool folder, char out[12]);
/* "0 day(s), 1 hour(s), 2 minute(s), and 3 second(s)" */
const char *format_duration(int64_t ms, char out[96]);

#endif
