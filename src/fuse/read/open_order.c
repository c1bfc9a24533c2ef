#include "fuse/read/open_order.h"

#include <string.h>

/* Compare by components: "/" sorts before every other byte. */
static int compare_paths(const char *a, const char *b)
{
    while (*a != '\0' && *a == *b) {
        a++;
        b++;
    }
    if (*a == *b || *a == '\0' || *b == '\0') {
        return (*a != '\0') - (*b != '\0');
    }
    if (*a == '/' || *b == '/') {
        return *a == '/' ? -1 : 1;
    }
    return (unsigned char)*a < (unsigned char)*b ? -1 : 1;
}

/* A new thread continues the run of the most recent one, as in `for f in *; do cat $f; done`. */
static struct open_order_reader *find_reader(struct open_order *order, pid_t id)
{
    struct open_order_reader *oldest = &order->readers[0], *newest = &order->readers[0];

    for (unsigned i = 0; i < OPEN_ORDER_READERS_MAX; i++) {
        struct open_order_reader *reader = &order->readers[i];

        if (reader->id == id) {
            return reader;
        }
        oldest = reader->seen < oldest->seen ? reader : oldest;
        newest = reader->seen > newest->seen ? reader : newest;
    }
    if (oldest != newest) {
        *oldest = *newest;
    }
    oldest->id = id;
    return oldest;
}

unsigned open_order_note(struct open_order *order, pid_t reader, const char *path)
{
    struct open_order_reader *found = find_reader(order, reader);

    found->run = compare_paths(found->path, path) < 0 ? found->run + 1 : 1;
    found->seen = ++order->opens;
    memcpy(found->path, path, strlen(path) + 1);
    return found->run;
}
