/* Only the title and the links are parsed. The rest of the page differs between servers. */
#include "common/ufs/ufs_web_page.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/chars.h"
#include "common/http/text.h"

/* --- HTML text --- */

/* Decode an entity such as "&amp;" or "&#39;" and set *out_bytes to its length. Returns 0 if it is
 * not one that file names need. */
static unsigned long parse_entity(const char *text, size_t *out_bytes)
{
    static const struct {
        const char *text;
        unsigned long code;
    } named[] = {{"&amp;", '&'}, {"&lt;", '<'}, {"&gt;", '>'}, {"&quot;", '"'}, {"&apos;", '\''}};
    unsigned long code;
    char *end;

    for (size_t i = 0; i < sizeof(named) / sizeof(named[0]); i++) {
        if (strncmp(text, named[i].text, strlen(named[i].text)) == 0) {
            *out_bytes = strlen(named[i].text);
            return named[i].code;
        }
    }
    if (text[1] != '#' || !isxdigit((unsigned char)text[2 + (text[2] == 'x')])) {
        return 0;
    }
    code = text[2] == 'x' ? strtoul(text + 3, &end, 16) : strtoul(text + 2, &end, 10);
    *out_bytes = (size_t)(end + 1 - text);
    return *end == ';' && code < 0x110000 ? code : 0;
}

/* Decode entities and trim whitespace, in place. */
static char *decode(char *text)
{
    char *begin = text + strspn(text, " \t\r\n"), *from = begin, *to = begin;

    while (*from != '\0') {
        size_t bytes = 0;
        unsigned long code = *from == '&' ? parse_entity(from, &bytes) : 0;

        if (code != 0) {
            to += utf8_put(to, (uint32_t)code); /* never longer than the entity */
            from += bytes;
        } else {
            *to++ = *from++;
        }
    }
    begin[chars_trim_end(begin, (size_t)(to - begin), " \t\r\n")] = '\0';
    return begin;
}

/* Terminate @text at the next tag. Returns the position after the "<", or the end. */
static char *end_text(char *text)
{
    char *end = text + strcspn(text, "<");

    if (*end == '\0') {
        return end;
    }
    *end = '\0';
    return end + 1;
}

static bool is_listing(char *html, const struct web_page_marks *marks, char **out_rest)
{
    char *title = strcasestr(html, "<title");

    title = title != NULL ? strchr(title, '>') : NULL;
    if (title == NULL) {
        return false;
    }
    *out_rest = end_text(++title);
    title = decode(title);
    for (size_t i = 0; i < marks->title_count; i++) {
        if (strncasecmp(title, marks->titles[i], strlen(marks->titles[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* --- Links --- */

/* Parse and terminate an attribute value, advancing *text past it. */
static char *parse_value(char **text)
{
    char quote = **text, *value = *text, *end;

    if (quote == '"' || quote == '\'') {
        value++;
        end = value + strcspn(value, quote == '"' ? "\"" : "'");
    } else {
        end = value + strcspn(value, " \t\r\n>");
    }
    *text = end;
    if (*end != '\0' && *end != '>') {
        *(*text)++ = '\0';
    } else if (*end == '>') { /* keep the '>' that ends the tag */
        memmove(value - 1, value, (size_t)(end - value));
        end[-1] = '\0';
        value--;
    }
    return value;
}

/* Parse a tag from after "<a" to after ">". Returns its href, or NULL. */
static char *parse_href(char **text)
{
    char *href = NULL, *at = *text;

    while (*at != '\0' && *at != '>') {
        size_t name_bytes;
        bool is_href;

        at += strspn(at, " \t\r\n/");
        name_bytes = strcspn(at, "= \t\r\n>");
        is_href = name_bytes == 4 && strncasecmp(at, "href", 4) == 0;
        at += name_bytes;
        if (*at == '=') {
            char *value;

            at++;
            value = parse_value(&at);
            href = is_href ? value : href;
        }
    }
    *text = *at == '>' ? at + 1 : at;
    return href;
}

/* Return @href relative to directory @path, or NULL if it points elsewhere. */
static char *relative_href(char *href, const char *path)
{
    char *host = strstr(href, "://");

    if (host != NULL && host < href + strcspn(href, "/?#")) {
        href = host + 3 + strcspn(host + 3, "/");
    } else if (strncmp(href, "//", 2) == 0) {
        href += 2 + strcspn(href + 2, "/");
    }
    if (strchr(href, '?') != NULL) {
        return NULL; /* a link that re-sorts the page */
    }
    href[strcspn(href, "#")] = '\0';
    if (!http_unescape(href)) {
        return NULL;
    }
    if (href[0] == '/') {
        return strncmp(href, path, strlen(path)) == 0 ? href + strlen(path) : NULL;
    }
    return strncmp(href, "./", 2) == 0 ? href + 2 : href;
}

static bool is_parent(const char *text, const struct web_page_marks *marks)
{
    for (size_t i = 0; i < marks->parent_count; i++) {
        if (strcmp(text, marks->parents[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool visit_link(char *href, const char *path, web_page_fn visit, void *context)
{
    char *name = relative_href(href, path);
    size_t length = name != NULL ? strcspn(name, "/") : 0;
    bool is_directory = length > 0 && name[length] == '/';

    if (length == 0 || (is_directory && name[length + 1] != '\0')) {
        return true;
    }
    name[length] = '\0';
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || visit(context, name, is_directory);
}

bool web_page_read(char *html, const char *path, const struct web_page_marks *marks,
                   web_page_fn visit, void *context)
{
    char *rest;

    if (!is_listing(html, marks, &rest)) {
        return false;
    }
    while (*rest != '\0') {
        char *tag = rest, *text, *href;

        if (strncasecmp(tag, "a", 1) != 0 || !isspace((unsigned char)tag[1])) {
            rest = end_text(tag); /* skip other tags and their text */
            continue;
        }
        text = tag + 1;
        href = parse_href(&text);
        rest = end_text(text);
        if (href != NULL && !is_parent(decode(text), marks) &&
            !visit_link(decode(href), path, visit, context)) {
            break;
        }
    }
    return true;
}
