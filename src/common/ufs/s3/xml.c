/* A single streaming pass with expat; no tree is built.
 *
 * Keys may contain bytes that are illegal in XML, and Ceph writes them unescaped into tokens and
 * prefixes. Expat would reject the whole reply, so such bytes are masked as MASK plus two hex
 * digits before parsing. */
#include "common/ufs/s3/xml.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <expat.h>

#include "common/base/array.h"
#include "common/base/chars.h"
#include "common/http/text.h"

/* Expat 2.9 deprecates XML_GetCurrentByteIndex(), but older versions lack its successor. */
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

#define DEPTH_MAX 16u
#define NAME_BYTES 64u
#define MASK "\xef\xb7\x90" /* U+FDD0, a noncharacter reserved for internal use */
#define MASK_BYTES (sizeof(MASK) - 1)

/* --- Masking illegal characters --- */

static bool is_forbidden(unsigned long code)
{
    return (code < ' ' && code != '\t' && code != '\n' && code != '\r') || code == 0xfffe ||
           code == 0xffff;
}

/* Return the length of a reference such as "&#x01;" or "&#1;" to an illegal control character, else
 * 0. */
static size_t measure_reference(const uint8_t *text, size_t bytes, unsigned *out_byte)
{
    char copy[12] = "", *end;
    unsigned long code;
    bool hex;

    if (bytes < 4 || text[1] != '#') {
        return 0;
    }
    memcpy(copy, text, bytes < sizeof(copy) - 1 ? bytes : sizeof(copy) - 1);
    hex = copy[2] == 'x';
    code = strtoul(copy + 2 + hex, &end, hex ? 16 : 10);
    if (*end != ';' || code == 0 || code >= ' ' || !is_forbidden(code)) {
        return 0;
    }
    *out_byte = (unsigned)code;
    return (size_t)(end + 1 - copy);
}

/* Write a masked copy of @xml to @out, which stays empty if nothing needs masking. A NUL remains a
 * parse error. Returns false if out of memory. */
static bool mask(const struct buf *xml, struct buf *out)
{
    const uint8_t *text = xml->data;
    size_t at = 0, copied = 0, bytes = xml->length_bytes;

    while (at < bytes) {
        unsigned byte = text[at];
        size_t plain = 1, masked = 0;

        if (byte >= 0x80) {
            uint32_t code;

            plain = utf8_get(text + at, bytes - at, &code);
            masked = plain == 0 || is_forbidden(code) || code == 0xfdd0;
        } else if (byte == '&') {
            masked = measure_reference(text + at, bytes - at, &byte);
        } else if (byte < ' ') {
            masked = byte != 0 && is_forbidden(byte);
        }
        if (masked == 0) {
            at += plain;
        } else if (buf_append(out, text + copied, at - copied) &&
                   buf_printf(out, MASK "%02x", byte)) {
            copied = at += masked;
        } else {
            return false;
        }
    }
    return copied == 0 || buf_append(out, text + copied, bytes - copied);
}

static void unmask(char *text)
{
    char *to = text;

    while (*text != '\0') {
        bool masked = strncmp(text, MASK, MASK_BYTES) == 0;
        int byte = masked ? chars_parse_hex(text + MASK_BYTES, 2) : -1;

        if (byte >= 0) {
            *to++ = (char)byte;
            text += MASK_BYTES + 2;
        } else {
            *to++ = *text++;
        }
    }
    *to = '\0';
}

/* --- Elements --- */

struct walk {
    s3_xml_fn element;
    void *context;
    XML_Parser parser;
    struct buf text;
    struct buf masked; /* masked copy of the reply, if needed */
    bool no_memory;
    unsigned depth;
    char names[DEPTH_MAX + 1][NAME_BYTES]; /* [0] is "" */
};

static void begin_element(void *context, const char *name, const char **attributes)
{
    struct walk *walk = context;
    const char *colon = strrchr(name, ':');

    (void)attributes;
    if (walk->depth == DEPTH_MAX) {
        (void)XML_StopParser(walk->parser, XML_FALSE);
        return;
    }
    walk->depth++;
    (void)snprintf(walk->names[walk->depth], NAME_BYTES, "%s", colon != NULL ? colon + 1 : name);
    buf_clear(&walk->text);
}

static void add_text(void *context, const char *text, int bytes)
{
    struct walk *walk = context;

    if (!buf_append(&walk->text, text, (size_t)bytes)) {
        walk->no_memory = true;
        (void)XML_StopParser(walk->parser, XML_FALSE);
    }
}

static void end_element(void *context, const char *name)
{
    struct walk *walk = context;
    char *text = (char *)(uintptr_t)buf_text(&walk->text);

    (void)name;
    if (text != NULL && walk->masked.length_bytes > 0) {
        unmask(text);
    }
    if (text == NULL || !walk->element(walk->context, walk->names[walk->depth - 1],
                                       walk->names[walk->depth], text)) {
        walk->no_memory = true;
        (void)XML_StopParser(walk->parser, XML_FALSE);
    }
    walk->depth--;
    buf_clear(&walk->text);
}

enum alx_code s3_xml_parse(const struct buf *xml, s3_xml_fn element, void *context,
                           struct alx_error *err)
{
    struct walk walk = {.element = element, .context = context};
    enum alx_code code = ALX_OK;

    walk.parser = mask(xml, &walk.masked) ? XML_ParserCreate(NULL) : NULL;
    xml = walk.masked.length_bytes > 0 ? &walk.masked : xml;
    if (walk.parser == NULL) {
        buf_deinit(&walk.masked);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "parsing a reply: out of memory");
    }
    XML_SetUserData(walk.parser, &walk);
    XML_SetElementHandler(walk.parser, begin_element, end_element);
    XML_SetCharacterDataHandler(walk.parser, add_text);
    if (XML_Parse(walk.parser, xml->data != NULL ? (const char *)xml->data : "",
                  (int)xml->length_bytes, XML_TRUE) != XML_STATUS_OK) {
        code = walk.no_memory
                   ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "parsing a reply: out of memory")
                   : alx_fail(err, ALX_UNAVAILABLE,
                              "the reply is not valid XML: %s at byte %ld of %zu",
                              XML_ErrorString(XML_GetErrorCode(walk.parser)),
                              (long)XML_GetCurrentByteIndex(walk.parser), xml->length_bytes);
    }
    XML_ParserFree(walk.parser);
    buf_deinit(&walk.text);
    buf_deinit(&walk.masked);
    return code;
}

struct wanted {
    const char *name;
    char *out;
    size_t out_bytes;
};

static bool copy_if_wanted(void *context, const char *parent, const char *name, char *text)
{
    struct wanted *wanted = context;

    (void)parent;
    if (wanted->out[0] == '\0' && strcmp(name, wanted->name) == 0 &&
        strlen(text) < wanted->out_bytes) {
        memcpy(wanted->out, text, strlen(text) + 1);
    }
    return true;
}

bool s3_xml_text(const struct buf *xml, const char *name, char *out, size_t out_bytes)
{
    struct wanted wanted = {name, out, out_bytes};
    struct alx_error ignored; /* use what was parsed before an error */

    out[0] = '\0';
    (void)!s3_xml_parse(xml, copy_if_wanted, &wanted, &ignored);
    return out[0] != '\0';
}

int64_t s3_parse_time(const char *text)
{
    struct tm tm = {0};

    if (sscanf(text, "%4d-%2d-%2dT%2d:%2d:%2d", &tm.tm_year, &tm.tm_mon, &tm.tm_mday, &tm.tm_hour,
               &tm.tm_min, &tm.tm_sec) != 6) {
        return 0;
    }
    tm.tm_year -= 1900;
    tm.tm_mon--;
    return timegm(&tm);
}

char *s3_plain_etag(char *etag)
{
    size_t bytes = strlen(etag);

    if (bytes >= 2 && etag[0] == '"' && etag[bytes - 1] == '"') {
        etag[bytes - 1] = '\0';
        return etag + 1;
    }
    return etag;
}

/* --- Listings --- */

struct reading {
    struct arena *arena;
    struct s3_entry *entries;
    size_t count, capacity;
    struct s3_entry now;
    const char *token, *marker;
    bool truncated, escaped, whole;
};

static bool add_entry(struct reading *reading, bool prefix)
{
    if (!ARRAY_RESERVE(reading->entries, reading->capacity, reading->count + 1)) {
        return false;
    }
    reading->now.prefix = prefix;
    if (reading->now.key != NULL) {
        reading->entries[reading->count++] = reading->now;
    }
    reading->now = (struct s3_entry){.etag = ""};
    return true;
}

static bool copy_text(const struct reading *reading, const char *text, const char **out)
{
    *out = arena_strdup(reading->arena, text);
    return *out != NULL;
}

static bool parse_object_field(struct reading *reading, const char *name, char *text)
{
    struct s3_entry *now = &reading->now;

    if (strcmp(name, "Key") == 0) {
        return copy_text(reading, text, &now->key);
    }
    if (strcmp(name, "ETag") == 0) {
        return copy_text(reading, s3_plain_etag(text), &now->etag);
    }
    if (strcmp(name, "Size") == 0) {
        now->length_bytes = strtoull(text, NULL, 10);
    } else if (strcmp(name, "LastModified") == 0) {
        now->mtime_s = s3_parse_time(text);
    }
    return true;
}

static bool parse_listing_element(void *context, const char *parent, const char *name, char *text)
{
    struct reading *reading = context;

    if (strcmp(parent, "Contents") == 0) {
        return parse_object_field(reading, name, text);
    }
    if (strcmp(parent, "CommonPrefixes") == 0) {
        return strcmp(name, "Prefix") != 0 || copy_text(reading, text, &reading->now.key);
    }
    if (strcmp(parent, "ListBucketResult") == 0) {
        if (strcmp(name, "Contents") == 0 || strcmp(name, "CommonPrefixes") == 0) {
            return add_entry(reading, name[1] == 'o' && name[2] == 'm');
        }
        if (strcmp(name, "IsTruncated") == 0) {
            reading->truncated = strcmp(text, "true") == 0;
        } else if (strcmp(name, "EncodingType") == 0) {
            reading->escaped = strcmp(text, "url") == 0;
        } else if (strcmp(name, "NextContinuationToken") == 0) {
            return copy_text(reading, text, &reading->token);
        } else if (strcmp(name, "NextMarker") == 0) {
            return copy_text(reading, text, &reading->marker);
        }
    }
    reading->whole |= parent[0] == '\0' && strcmp(name, "ListBucketResult") == 0;
    return true;
}

/* Keys are form-encoded: '+' is a space, and all servers send a literal '+' as %2B. */
bool s3_unescape_key(char *key)
{
    for (char *at = strchr(key, '+'); at != NULL; at = strchr(at, '+')) {
        *at = ' ';
    }
    return http_unescape(key);
}

static int by_key(const void *a, const void *b)
{
    return strcmp(((const struct s3_entry *)a)->key, ((const struct s3_entry *)b)->key);
}

static bool is_ordered(const struct reading *reading)
{
    size_t i = 1;

    while (i < reading->count && by_key(&reading->entries[i - 1], &reading->entries[i]) <= 0) {
        i++;
    }
    return i >= reading->count;
}

/* Unescape the keys, which are our copies in the arena. Drop keys with a NUL, which no program
 * could open. */
static void unescape_all(struct reading *reading)
{
    const char *last = "";
    size_t kept = 0;

    for (size_t i = 0; i < reading->count; i++) {
        if (s3_unescape_key((char *)(uintptr_t)reading->entries[i].key)) {
            last = strcmp(reading->entries[i].key, last) > 0 ? reading->entries[i].key : last;
            reading->entries[kept++] = reading->entries[i];
        }
    }
    reading->count = kept;
    /* Ceph does not escape the marker. Decoding "a%7A" to "az" would skip the keys in between. */
    if (reading->marker != NULL && strcmp(reading->marker, last) != 0) {
        (void)!s3_unescape_key((char *)(uintptr_t)reading->marker);
    }
}

enum alx_code s3_parse_page(const struct buf *xml, struct arena *arena, struct s3_page *out,
                            struct alx_error *err)
{
    struct reading reading = {.arena = arena, .now = {.etag = ""}};
    enum alx_code code = s3_xml_parse(xml, parse_listing_element, &reading, err);

    if (code == ALX_OK && !reading.whole) {
        code = alx_fail(err, ALX_UNAVAILABLE, "the reply is not a listing");
    }
    if (code != ALX_OK) {
        free(reading.entries);
        return code;
    }
    if (reading.escaped) {
        unescape_all(&reading);
    }
    *out = (struct s3_page){.count = reading.count, .ordered = is_ordered(&reading)};
    if (reading.count > 0) {
        if (!out->ordered) {
            qsort(reading.entries, reading.count, sizeof(*reading.entries), by_key);
        }
        out->entries = arena_alloc(arena, reading.count * sizeof(*reading.entries));
        if (out->entries == NULL) {
            free(reading.entries);
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading a listing: out of memory");
        }
        memcpy(out->entries, reading.entries, reading.count * sizeof(*reading.entries));
    }
    free(reading.entries);
    if (reading.truncated) {
        /* Version 1 has NextMarker only where there is a delimiter. */
        out->next = reading.token != NULL    ? reading.token
                    : reading.marker != NULL ? reading.marker
                    : out->count > 0         ? out->entries[out->count - 1].key
                                             : "";
    }
    return ALX_OK;
}
