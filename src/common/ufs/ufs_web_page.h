/* Parser for the directory index pages of web servers such as Apache, nginx, lighttpd and
 * Python. */
#ifndef ALX_UFS_UFS_WEB_PAGE_H
#define ALX_UFS_UFS_WEB_PAGE_H

#include <stdbool.h>
#include <stddef.h>

/* How to recognise an index page. */
struct web_page_marks {
    const char *const *titles; /* accepted title prefixes */
    size_t title_count;
    const char *const *parents; /* link texts that mean the parent directory */
    size_t parent_count;
};

/* Called with each entry's unescaped name. Return false to stop. */
typedef bool (*web_page_fn)(void *context, const char *name, bool is_directory);

/* Parse @html, modifying it. @path is the directory's unescaped path on the server, with a trailing
 * slash; links that point elsewhere are ignored. A name may be reported more than once. Returns
 * false if the page is not an index. */
bool web_page_read(char *html, const char *path, const struct web_page_marks *marks,
                   web_page_fn visit, void *context);

#endif
