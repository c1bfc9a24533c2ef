#include "master/ufs/fingerprint.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/times.h"

/* Append "tag:text ". Spaces, colons and an empty text are written as '_'. */
static size_t put_tag(char *out, size_t at, const char *tag, const char *text)
{
    at += (size_t)snprintf(out + at, FINGERPRINT_BYTES - at, "%s:", tag);
    for (const char *from = text[0] == '\0' ? "_" : text;
         *from != '\0' && at < FINGERPRINT_BYTES - 2; from++) {
        out[at++] = *from == ' ' || *from == ':' ? '_' : *from;
    }
    out[at++] = ' ';
    out[at] = '\0';
    return at;
}

void fingerprint_make(const struct ufs_status *status, const char *ufs_type,
                      char out[FINGERPRINT_BYTES])
{
    char mode[16];
    static const char *const types[] = {
        [UFS_FILE] = "FILE", [UFS_DIRECTORY] = "DIRECTORY", [UFS_LINK] = "LINK"};
    size_t at = put_tag(out, 0, "TYPE", types[status->type]);

    (void)snprintf(mode, sizeof(mode), "%u", status->mode);
    at = put_tag(out, at, "UFS", ufs_type);
    at = put_tag(out, at, "OWNER", status->owner);
    at = put_tag(out, at, "GROUP", status->group);
    at = put_tag(out, at, "MODE", mode);
    if (status->type != UFS_DIRECTORY) {
        (void)put_tag(out, at, "CONTENT_HASH", status->content_hash);
    }
}

struct value {
    const char *text;
    size_t bytes;
};

static struct value get_tag(const char *fingerprint, const char *tag)
{
    size_t bytes = strlen(tag);

    for (const char *at = fingerprint; at != NULL && *at != '\0';) {
        if (strncmp(at, tag, bytes) == 0 && at[bytes] == ':') {
            const char *text = at + bytes + 1;

            return (struct value){.text = text, .bytes = strcspn(text, " ")};
        }
        at = strchr(at, ' ');
        at = at == NULL ? NULL : at + 1;
    }
    return (struct value){.text = "", .bytes = 0};
}

static bool same_tag(const char *old, const char *now, const char *tag)
{
    struct value a = get_tag(old, tag), b = get_tag(now, tag);

    return a.bytes == b.bytes && memcmp(a.text, b.text, a.bytes) == 0;
}

/* Compare two local content hashes (size-mtime-ctime-inode), ignoring the ctime. chmod and chown
 * update the ctime without changing the content. */
static bool same_but_ctime(const char *old, const char *now)
{
    struct value a = get_tag(old, "CONTENT_HASH"), b = get_tag(now, "CONTENT_HASH");

    for (unsigned part = 0; part < 4; part++) {
        size_t a_bytes = strcspn(a.text, "- "), b_bytes = strcspn(b.text, "- ");

        if (part != 2 && (a_bytes != b_bytes || memcmp(a.text, b.text, a_bytes) != 0)) {
            return false;
        }
        if (part < 3 && (a.text[a_bytes] != '-' || b.text[b_bytes] != '-')) {
            return false;
        }
        a.text += a_bytes + (part < 3);
        b.text += b_bytes + (part < 3);
    }
    return true;
}

/* Runs for each file of a listing, so it avoids the slow get_tag(). */
int64_t fingerprint_change_ns(const char *fingerprint, int64_t otherwise_ns)
{
    bool local = strncmp(fingerprint, "TYPE:FILE UFS:local ", 20) == 0 ||
                 strncmp(fingerprint, "TYPE:LINK UFS:local ", 20) == 0;
    const char *at = local ? strstr(fingerprint, " CONTENT_HASH:") : NULL;
    struct timespec change = {0};
    char *end;

    for (unsigned part = 0; part < 2 && at != NULL; part++) {
        at = strchr(at + 1, '-');
    }
    if (at == NULL) {
        return otherwise_ns;
    }
    change.tv_sec = (time_t)strtoull(at + 1, &end, 16);
    if (*end != '.') {
        return otherwise_ns;
    }
    change.tv_nsec = (long)strtoul(end + 1, NULL, 16);
    return times_from_timespec(&change);
}

bool fingerprint_same_content(const char *old, const char *now)
{
    struct value type = get_tag(old, "TYPE");

    if (type.bytes != 4 /* FILE, LINK */ || !same_tag(old, now, "TYPE") ||
        !same_tag(old, now, "UFS") || get_tag(old, "CONTENT_HASH").bytes < 2) { /* unknown is "_" */
        return false;
    }
    return same_tag(old, now, "CONTENT_HASH") ||
           (strncmp(get_tag(now, "UFS").text, "local ", 6) == 0 && same_but_ctime(old, now));
}

/* The local driver's hash ends with the inode's number. */
bool fingerprint_same_file(const char *old, const char *now)
{
    struct value a = get_tag(old, "CONTENT_HASH"), b = get_tag(now, "CONTENT_HASH");
    size_t bytes = 0;

    while (bytes < a.bytes && a.text[a.bytes - bytes - 1] != '-') {
        bytes++;
    }
    return same_tag(old, now, "TYPE") && same_tag(old, now, "UFS") &&
           strncmp(get_tag(now, "UFS").text, "local ", 6) == 0 && bytes < a.bytes &&
           bytes < b.bytes &&
           memcmp(a.text + a.bytes - bytes - 1, b.text + b.bytes - bytes - 1, bytes + 1) == 0;
}

enum fingerprint_change fingerprint_compare(const char *old, const char *now)
{
    bool metadata, content;

    if (old[0] == '\0' || now[0] == '\0') {
        return FINGERPRINT_CONTENT;
    }
    metadata =
        same_tag(old, now, "OWNER") && same_tag(old, now, "GROUP") && same_tag(old, now, "MODE");
    content = same_tag(old, now, "TYPE") && same_tag(old, now, "UFS") &&
              same_tag(old, now, "CONTENT_HASH");
    if (!content && !metadata && same_tag(old, now, "TYPE") && same_tag(old, now, "UFS") &&
        strncmp(get_tag(now, "UFS").text, "local ", 6) == 0) {
        content = same_but_ctime(old, now);
    }
    return !content ? FINGERPRINT_CONTENT : metadata ? FINGERPRINT_SAME : FINGERPRINT_METADATA;
}

bool fingerprint_holds(struct ufs *ufs, const char *path, const char *ufs_type, const char *old)
{
    char now[FINGERPRINT_BYTES];
    struct ufs_status status;
    struct alx_error err;

    if (old[0] == '\0' || ufs_stat(ufs, path, &status, &err) != ALX_OK) {
        return true;
    }
    fingerprint_make(&status, ufs_type, now);
    return fingerprint_compare(old, now) != FINGERPRINT_CONTENT;
}
