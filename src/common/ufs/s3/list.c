/* Single-directory and recursive listings. Both consume keys in sorted order. With a delimiter, S3
 * collapses deeper keys into one entry. Without one it returns all keys of the tree, a thousand per
 * reply, and this file derives the directories by the same rules. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/ufs/s3/s3_internal.h"

#define WARNED_MAX 10000u

/* A name that may occur again: "a" is followed by "a-b" and then by "a/". A name stays on the stack
 * while it is a prefix of the current key, so the name length bounds the depth. */
struct name {
    struct name *below;
    bool reported;
    struct ufs_status status;
    char text[];
};

struct names {
    struct s3 *s3;
    size_t prefix_bytes;
    ufs_visit_fn visit;
    void *context;
    struct name *top;
    bool any, stopped, no_memory;
    unsigned skipped;
    char first[LIMIT_NAME_BYTES + 1]; /* first skipped name */
};

static void skip_name(struct names *names, const char *text)
{
    if (names->skipped++ == 0) {
        (void)snprintf(names->first, sizeof(names->first), "%.*s", (int)LIMIT_NAME_BYTES, text);
    }
}

static void report_name(struct names *names, struct name *name)
{
    if (!name->reported && !names->stopped) {
        names->stopped = !names->visit(names->context, name->text, &name->status);
    }
    name->reported = true;
}

/* Pop and report the names that are not a prefix of @text, or all if @text is NULL. */
static void pop_names(struct names *names, const char *text)
{
    while (names->top != NULL &&
           (text == NULL || strncmp(text, names->top->text, strlen(names->top->text)) != 0)) {
        struct name *top = names->top;

        report_name(names, top);
        names->top = top->below;
        free(top);
    }
}

/* Resolve a duplicate name. An empty object with a directory's name is another tool's marker. A
 * non-empty one hides the directory, as in ufs_stat(). */
static void merge_duplicate(struct names *names, struct name *known,
                            const struct ufs_status *status)
{
    if (known->status.type == status->type) {
        return; /* a prefix repeated on two pages */
    }
    if (known->status.type == UFS_FILE && known->reported) {
        skip_name(names, known->text);
    } else if (known->status.type == UFS_FILE) {
        known->status = *status;
        report_name(names, known);
    }
}

/* Return the stack position for a name of length @bytes. */
static struct name **find_name(struct names *names, size_t bytes)
{
    struct name **at = &names->top;

    while (*at != NULL && strlen((*at)->text) > bytes) {
        at = &(*at)->below;
    }
    return at;
}

/* Push the first @bytes of @text, which is all of it except for a marker's suffix. */
static bool push_name(struct names *names, const char *text, size_t bytes,
                      const struct ufs_status *status)
{
    struct name *name, **at;

    pop_names(names, text);
    at = find_name(names, bytes);
    if (*at != NULL && strlen((*at)->text) == bytes) {
        merge_duplicate(names, *at, status);
        return true;
    }
    name = malloc(sizeof(*name) + bytes + 1);
    if (name == NULL) {
        return false;
    }
    *name = (struct name){.below = *at, .status = *status};
    memcpy(name->text, text, bytes);
    name->text[bytes] = '\0';
    *at = name;
    if (status->type == UFS_DIRECTORY || status->length_bytes > 0) {
        report_name(names, name);
    }
    return true;
}

static bool is_name(const char *text, size_t bytes)
{
    return bytes <= LIMIT_NAME_BYTES &&
           (bytes > 2 || strspn(text, ".") < bytes); /* not "", "." or ".." */
}

/* If @text is a marker with @suffix, return the length of its directory's name, else 0. */
static size_t marked_bytes(const char *text, const struct ufs_status *status, const char *suffix)
{
    size_t bytes = strlen(text);

    return suffix != NULL && status->type == UFS_FILE && status->length_bytes == 0 &&
                   bytes > strlen(suffix) && strcmp(text + bytes - strlen(suffix), suffix) == 0
               ? bytes - strlen(suffix)
               : 0;
}

/* Hide a "_$folder$" marker left by older Hadoop drivers. If that hides an empty directory, count
 * it for a warning. */
static bool hide_hadoop_marker(struct names *names, const char *text,
                               const struct ufs_status *status)
{
    size_t bytes = marked_bytes(text, status, "_$folder$");
    const struct name *known;

    if (bytes == 0) {
        return false;
    }
    pop_names(names, text);
    known = *find_name(names, bytes); /* "a/" comes before "a_" */
    if (known == NULL || strlen(known->text) != bytes) {
        skip_name(names, text);
    }
    return true;
}

/* Add the first component of the key below the listed directory. Returns true if it is a visible
 * subdirectory. */
static bool add_key(struct names *names, const struct s3_entry *entry)
{
    const char *rest = entry->key + names->prefix_bytes;
    size_t bytes = strcspn(rest, "/"), marked;
    bool directory = rest[bytes] == '/';
    struct ufs_status status;
    char text[S3_KEY_BYTES_MAX + 2];

    if (rest[0] == '\0') {
        return false; /* the directory's own marker */
    }
    memcpy(text, rest, bytes);
    text[bytes] = '\0';
    if (directory) {
        s3_directory_status(names->s3, &status);
    } else {
        s3_entry_status(names->s3, entry, &status);
    }
    marked = marked_bytes(text, &status, names->s3->suffix);
    if (marked > 0) {
        bytes = marked;
        s3_directory_status(names->s3, &status);
    }
    if (!is_name(text, bytes)) {
        skip_name(names, entry->key);
        return false;
    }
    if (ufs_is_temporary(text) || hide_hadoop_marker(names, text, &status)) {
        return false;
    }
    names->no_memory = !push_name(names, text, bytes, &status);
    return directory && !names->no_memory && names->top->status.type == UFS_DIRECTORY;
}

/* Return true if this warning has not been logged yet. At most WARNED_MAX are logged. */
static bool is_new_warning(const struct names *names, const char *path)
{
    struct s3 *s3 = names->s3;
    uint64_t hash = hash_u64(hash_bytes(path, strlen(path)) + names->skipped) ^
                    hash_bytes(names->first, strlen(names->first));
    bool is_new;

    (void)pthread_mutex_lock(&s3->lock);
    is_new = s3->warned.count < WARNED_MAX && map_get(&s3->warned, hash) == NULL &&
             map_put(&s3->warned, hash, s3);
    (void)pthread_mutex_unlock(&s3->lock);
    return is_new;
}

static void warn_skipped(const struct names *names, const char *path)
{
    if (names->skipped > 0 && is_new_warning(names, path)) {
        LOG_WARN(
            "event=objects_skipped directory=\"%s%s\" count=%u first=\"%s\" "
            "reason=\"invalid path, name taken by a file, or marker with a suffix other than %s\"",
            log_text(names->s3->base.uri), log_text(path), names->skipped, log_text(names->first),
            names->s3->place.dialect->suffix);
    }
}

static bool add_names(void *context, const struct s3_entry *entries, size_t count)
{
    struct names *names = context;

    for (size_t i = 0; i < count && !names->stopped && !names->no_memory; i++) {
        names->any = true;
        if (strlen(entries[i].key) > S3_KEY_BYTES_MAX) {
            skip_name(names, entries[i].key);
        } else {
            (void)add_key(names, &entries[i]);
        }
    }
    return !names->stopped && !names->no_memory;
}

enum alx_code s3_list(struct ufs *ufs, const char *path, ufs_visit_fn visit, void *context,
                      struct alx_error *err)
{
    struct s3 *s3 = container_of(ufs, struct s3, base);
    struct names names = {.s3 = s3, .visit = visit, .context = context};
    struct s3_key key;
    enum alx_code code = s3_key_of(s3, path, true, &key, err);

    if (code != ALX_OK) {
        return code;
    }
    names.prefix_bytes = strlen(key.text);
    code = s3_list_keys(s3, &(struct s3_listing){.prefix = key.text, .flat = true}, add_names,
                        &names, err);
    names.stopped |= code != ALX_OK || names.no_memory;
    pop_names(&names, NULL);
    if (code == ALX_OK && names.no_memory) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing %.300s: out of memory", path);
    }
    if (code == ALX_OK) {
        warn_skipped(&names, path);
    }
    return code != ALX_OK || names.any || strcmp(path, "/") == 0
               ? code
               : s3_find_directory(s3, key.text, err);
}

/* --- Recursive listings --- */

/* A directory whose keys are being received. */
struct level {
    struct level *above;
    struct names names;
};

struct trees {
    struct s3 *s3;
    const struct ufs_trees *wanted;
    const char **names; /* the wanted directories, in key order */
    size_t next;        /* index of the first one not yet fully listed */
    size_t base_bytes;  /* length of their common key prefix */
    struct level *top;
    struct s3_key at;   /* starts with the key prefix of every open level */
    struct s3_key skip; /* prefix of hidden keys, or "" */
    bool stopped, no_memory, paused;
};

/* Compare directory names in the order of the keys below them. */
static int by_directory_key(const void *a, const void *b)
{
    const char *x = *(const char *const *)a, *y = *(const char *const *)b;

    while (*x != '\0' && *x == *y) {
        x++;
        y++;
    }
    return (*x == '\0' ? '/' : (unsigned char)*x) - (*y == '\0' ? '/' : (unsigned char)*y);
}

/* Compare directory @name with key suffix @rest. Returns 0 if the key is inside the directory. */
static int compare_key(const char *name, const char *rest)
{
    size_t bytes = strlen(name);
    int order = strncmp(name, rest, bytes);

    return order != 0 ? order : '/' - (unsigned char)rest[bytes];
}

static bool enter(struct trees *trees, const char *key, size_t prefix_bytes, const char *name)
{
    struct level *level = malloc(sizeof(*level));

    if (level == NULL) {
        trees->no_memory = true;
        return false;
    }
    *level = (struct level){.above = trees->top,
                            .names = {.s3 = trees->s3,
                                      .prefix_bytes = prefix_bytes,
                                      .visit = trees->wanted->visit,
                                      .context = trees->wanted->context}};
    memcpy(trees->at.text, key, prefix_bytes);
    trees->top = level;
    trees->stopped |= !trees->wanted->enter(trees->wanted->context, name);
    return !trees->stopped;
}

/* Leave the current directory. @whole: all its keys were received. */
static void leave(struct trees *trees, bool whole)
{
    struct level *level = trees->top;
    char path[S3_KEY_BYTES_MAX + 2];

    level->names.stopped |= !whole;
    pop_names(&level->names, NULL);
    trees->stopped |= level->names.stopped;
    if (!trees->stopped) {
        (void)snprintf(path, sizeof(path), "/%.*s",
                       (int)(level->names.prefix_bytes - strlen(trees->s3->place.prefix) - 1),
                       trees->at.text + strlen(trees->s3->place.prefix));
        warn_skipped(&level->names, path);
        trees->wanted->leave(trees->wanted->context);
    }
    trees->top = level->above;
    free(level);
}

/* Advance to the wanted directory that could hold @key. Returns true if it does. */
static bool find_wanted(struct trees *trees, const char *key)
{
    const char *rest = key + trees->base_bytes;
    int order = 1;

    while (trees->next < trees->wanted->count &&
           (order = compare_key(trees->names[trees->next], rest)) < 0) {
        trees->next++;
    }
    return trees->next < trees->wanted->count && order == 0;
}

static void add_deep_key(struct trees *trees, const struct s3_entry *entry)
{
    const char *key = entry->key;

    while (trees->top != NULL && !trees->stopped &&
           strncmp(key, trees->at.text, trees->top->names.prefix_bytes) != 0) {
        leave(trees, true);
    }
    if (trees->stopped || (trees->skip.text[0] != '\0' &&
                           strncmp(key, trees->skip.text, strlen(trees->skip.text)) == 0)) {
        return;
    }
    if (trees->top == NULL) {
        if (!find_wanted(trees, key) ||
            !enter(trees, key, trees->base_bytes + strlen(trees->names[trees->next]) + 1,
                   trees->names[trees->next])) {
            return;
        }
    }
    for (;;) {
        struct names *names = &trees->top->names;
        size_t bytes = names->prefix_bytes + strcspn(key + names->prefix_bytes, "/");
        bool below = add_key(names, entry);

        trees->stopped |= names->stopped;
        trees->no_memory |= names->no_memory;
        if (trees->stopped || trees->no_memory || key[bytes] != '/') {
            return;
        }
        if (!below) {
            memcpy(trees->skip.text, key, bytes + 1);
            trees->skip.text[bytes + 1] = '\0';
            return;
        }
        if (!enter(trees, key, bytes + 1, names->top->text)) {
            return;
        }
    }
}

/* Truncate an overlong @key to its deepest directory that fits. */
static void truncate_key(const char *key, struct s3_key *out)
{
    size_t bytes = S3_KEY_BYTES_MAX;

    while (bytes > 0 && key[bytes - 1] != '/') {
        bytes--;
    }
    memcpy(out->text, key, bytes);
    out->text[bytes] = '\0';
}

static bool add_deep_keys(void *context, const struct s3_entry *entries, size_t count)
{
    struct trees *trees = context;

    for (size_t i = 0; i < count && !trees->stopped && !trees->no_memory; i++) {
        struct s3_entry entry = entries[i];
        struct s3_key directory;

        if (strlen(entry.key) > S3_KEY_BYTES_MAX) { /* only its ancestors are representable */
            truncate_key(entry.key, &directory);
            entry.key = directory.text;
        }
        add_deep_key(trees, &entry);
        if (entry.key == directory.text && trees->top != NULL) {
            skip_name(&trees->top->names, entries[i].key);
        }
        if (trees->top == NULL) { /* advance by the full key, not the truncated one */
            (void)find_wanted(trees, entries[i].key);
        }
    }
    /* Any number of other keys may lie between two wanted directories, so restart at the next. */
    trees->paused = count > 0 && trees->top == NULL;
    return !trees->stopped && !trees->no_memory && !trees->paused;
}

/* List keys, starting at the next wanted directory. */
static enum alx_code list_deep(struct trees *trees, const char *base, struct alx_error *err)
{
    const char *name = trees->names[trees->next];
    struct s3_listing listing = {.prefix = base, .ordered = true};
    struct s3_key key;

    if (snprintf(key.text, sizeof(key.text), "%s%s/", base, name) > (int)S3_KEY_BYTES_MAX) {
        trees->next++; /* too long to hold any key */
        trees->paused = true;
        return ALX_OK;
    }
    trees->paused = false;
    if (trees->wanted->count == 1) {
        listing.prefix = key.text;
    } else {
        listing.after = key.text;
    }
    return s3_list_keys(trees->s3, &listing, add_deep_keys, trees, err);
}

enum alx_code s3_list_trees(struct ufs *ufs, const struct ufs_trees *wanted, struct alx_error *err)
{
    struct s3 *s3 = container_of(ufs, struct s3, base);
    struct trees trees = {.s3 = s3, .wanted = wanted, .paused = true};
    struct s3_key base;
    enum alx_code code = s3_key_of(s3, wanted->path, true, &base, err);

    if (code == ALX_OK) {
        trees.names = malloc(wanted->count * sizeof(*trees.names));
        trees.no_memory = trees.names == NULL;
        trees.base_bytes = strlen(base.text);
    }
    if (trees.names != NULL) {
        memcpy(trees.names, wanted->names, wanted->count * sizeof(*trees.names));
        qsort(trees.names, wanted->count, sizeof(*trees.names), by_directory_key);
    }
    while (code == ALX_OK && trees.paused && !trees.no_memory && !trees.stopped &&
           trees.next < wanted->count) {
        code = list_deep(&trees, base.text, err);
    }
    while (trees.top != NULL) {
        leave(&trees, code == ALX_OK && !trees.no_memory);
    }
    free(trees.names);
    if (code == ALX_OK && trees.no_memory) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing below %.300s: out of memory",
                        wanted->path);
    }
    return code;
}
