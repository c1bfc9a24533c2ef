/* What the files behind write_file.h share.
 *
 * The handle's lock is held over calls that wait (one writer's operations are in order anyway);
 * node_lock() only over its fields. Order: handle->lock, writers->lock or
 * node_lock(). */
#ifndef ALX_FUSE_WRITE_INTERNAL_H
#define ALX_FUSE_WRITE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/list.h"
#include "fuse/write/write_file.h"

struct writers {
    struct alx_fs *fs;
    struct node_table *nodes;
    struct open_files *opens;
    struct passthrough *passthrough;
    pthread_mutex_t lock;
    pthread_cond_t done; /* a handle left, or the end */
    struct list_node handles;
    bool stopping;
    pthread_t accountant;
    pthread_cond_t account; /* it sleeps until there is a handle */
    bool accountant_sleeps;
    /* write_closers.c: the process that closed last, and how often in a row it had the file open
     * once only. */
    _Atomic uint64_t single_closer;
};

/* Of what is being written beside the file, to replace it at the end. */
enum writer_place {
    PLACE_KEPT,  /* nobody else has changed the file */
    PLACE_NEWER, /* another client has given it a newer content */
    PLACE_LOST,  /* it was removed, or another file has its name */
};

struct writer_handle {
    struct writers *writers;
    struct list_node link;       /* in writers->handles */
    _Atomic unsigned references; /* the maker's (later the list's), each open, each user */
    pthread_mutex_t lock;
    struct node *node;       /* held; NULL before writer_attach() */
    bool unnamed;            /* by then its name was gone */
    struct alx_file *file;   /* NULL: nothing changed yet, or completed */
    struct alx_file *reader; /* of the namespace's file, while @file is NULL; NULL: none yet */
    _Atomic bool writing;    /* file is not NULL: for who does not hold the lock */
    /* The file as it was opened; NULL: created here. Or the one for which complete_anew() makes another. */
    struct alx_status *old;
    char *path;
    char *temp_path; /* where the new content grows, to replace @path at the end; NULL: at @path */
    _Atomic int32_t backing_id; /* the accountant looks at it without the lock */
    /* What the kernel writes to; -1: nothing, it writes through us. Under writers->lock. */
    int backing_fd;
    int staging_fd; /* of what was completed last, -1: none */
    struct stat completed_as;
    uint64_t completed_sum; /* of a mappable one; 0: not known */
    bool completed;         /* at least once */
    bool owed;    /* completing failed while others went on writing: the next close(2) does it */
    bool anew;    /* what a worker has lost is being made again */
    bool closing; /* one of the opens that may write is being closed, and will not write any more */
    bool claimed; /* @file holds the claim on the file that it replaces: see alx_fs_claim() */
    bool opened_claimed;        /* @old may be claimed: see writer_check_opened_version() */
    bool syncing;               /* what is completed now is to be on the disk afterwards */
    int64_t completed_id;       /* of the newest file that was */
    _Atomic int64_t content_id; /* of the file whose content it has, or writes */
    int64_t named_id;           /* of the one that is at @path unless that is completed */
    bool unfinished; /* the file to be replaced has no content yet: another client is writing it */
    bool mappable;   /* a descriptor in passthrough could be mapped for writing */
    _Atomic bool mapped; /* no open writes any more, but a mapping: see write_mapping.c; as above */
    _Atomic bool kept;   /* as node->left: changed under node_lock() */
    bool retired;
    _Atomic enum { PAGES_UNKNOWN, PAGES_LEAVE, PAGES_KNOWN } pages; /* writer_knows_pages() */
    int64_t first_id;  /* of the first file that was written through this handle */
    int64_t origin_id; /* the file; whatever content it has got since */
    /* All that was written to @file so far was appended (O_APPEND), behind so many bytes. */
    bool appends;
    uint64_t appended_at_bytes;
    _Atomic bool merged; /* writer_is_merged() */
    /* @file has only what was appended here, and waits for another client's content to be joined with. It never takes
     * the place of one, and outlives the last open. */
    _Atomic bool apart;
    uint64_t joined_ns; /* when that was tried last */
    /* writer_note_displaced(): the first bytes are what was written here, and what others appended follows. */
    bool leads;
    uint64_t own_bytes;
    enum writer_place place; /* as the master said at @looked_ns */
    uint64_t looked_ns;
    /* node->changed_ns when @file was begun, if @place held until then; else 0. */
    uint64_t begun_ns;
    bool moved; /* by another client: @path is not that of @node */
    uint64_t opened_ns;
    pid_t opener; /* the first */
    bool shared;  /* others opened it for writing, too */
    bool empties; /* created, by who would as well have emptied a file that was there */
    /* As in struct alx_create_options. Who opens it for writing alone mostly writes in order: where no worker runs
     * on this host, that is sent at once. If he does not, see writer_complete_sent(). */
    bool anywhere;
    /* To be set at the end, ALX_TIME_LEAVE: not; the first unless it was written to since @set_ns. */
    int64_t modification_ns, access_ns, set_ns;
    struct alx_error error; /* sticky */
    unsigned opens, writes; /* under node_lock(); of the opens, those that may write */
    /* When the lock was taken or given back last, for who does not wait for it; -1: as @old says. */
    _Atomic int64_t length_bytes;
    _Atomic int64_t written_ns;  /* the private file's time then */
    _Atomic int64_t modified_ns; /* and what that means for the file; ALX_TIME_LEAVE: nothing */
};

/* --- handle->lock, which others may hold for as long as a worker takes --- */

/* CANCELLED (EINTR): interrupted. */
ALX_MUST_USE enum alx_code writer_lock(struct writer_handle *handle, struct alx_error *err);
bool writer_try_lock(struct writer_handle *handle);
void writer_unlock(struct writer_handle *handle);

/* The handle of a node, with a reference; or NULL. */
struct writer_handle *writer_of_node(struct writers *writers, struct node *node);
/* The last reference frees. */
void writer_unref(struct writer_handle *handle);
/* Out of the list, and its reference with it, when nobody has it open and no mapping is followed. */
void writer_retire_unused(struct writer_handle *handle);

/* --- write_content.c: from the first change to the completed file; under handle->lock --- */

/* Return true if this mount has removed the file's name. */
bool writer_is_unlinked(const struct writer_handle *handle);
/* Open the file as the namespace has it, as handle->reader, while nothing is being written. */
ALX_MUST_USE enum alx_code writer_open_reader(struct writer_handle *handle, struct alx_error *err);
void writer_close_reader(struct writer_handle *handle);
/* Call it before the file loses its name: its content can still be read, and written to,
 * afterwards. */
void writer_hold_content(struct writer_handle *handle);
/* Write to @file from now on. The node takes its id. */
void writer_take_file(struct writer_handle *handle, struct alx_file *file);
/* Begin a new content with the first @keep_bytes of the old one. @anywhere: it is to be written below its
 * end, too. Then there has to be room for it in the cache. */
ALX_MUST_USE enum alx_code writer_begin(struct writer_handle *handle, uint64_t keep_bytes,
                                        bool anywhere, struct alx_error *err);
/* Each further call fails like this one, and close(2) tells it. */
void writer_note_error(struct writer_handle *handle, const struct alx_error *err);
/* See that there is a file to write to, with the first @keep_bytes of the present content. */
ALX_MUST_USE enum alx_code writer_ensure_file(struct writer_handle *handle, uint64_t keep_bytes,
                                              bool anywhere, struct alx_error *err);
/* Throw away what is being written, if anything is. */
void writer_throw_away(struct writer_handle *handle);
/* Before what is being written is thrown away: keep it to read from. */
void writer_keep_written(struct writer_handle *handle);
/* When the file was modified, by what the private one says: whole ms, as the library tells it at the
 * end, or what a user has set since the last write. */
int64_t writer_modified_ns(const struct writer_handle *handle, const struct stat *staging);
/* Has the private file another content than what was completed last? */
bool writer_staging_differs(const struct writer_handle *handle);
/* Did the kernel write to the private file since it was completed? Or could it not be completed? */
bool writer_changed_behind(const struct writer_handle *handle);
/* Take the private file as it is now for the content. */
ALX_MUST_USE enum alx_code writer_complete_again(struct writer_handle *handle,
                                                 struct alx_error *err);
/* What was sent to workers elsewhere, handle->file, can neither be read nor changed while it is written. So it is
 * completed as it is, and the next change begins a new content, which can. UNIMPLEMENTED: it has lost its name. Call it
 * between session_must_finish() and session_may_give_up(): who does not wait for the end would lose the file. */
ALX_MUST_USE enum alx_code writer_complete_sent(struct writer_handle *handle,
                                                struct alx_error *err);
/* The file that is to be replaced, unless somebody else changes it. 0: none. */
int64_t writer_existing_id(const struct writer_handle *handle);
/* The file as the namespace has it, wherever that is by now. NOT_FOUND: nowhere. */
ALX_MUST_USE enum alx_code writer_find(struct writer_handle *handle, struct alx_status **out_status,
                                       struct alx_error *err);
/* Another client has moved the file there. False: out of memory. */
ALX_MUST_USE bool writer_take_path(struct writer_handle *handle, const char *path);
/* Does the kernel, or a mapping, go on writing to the private file that was completed first? */
bool writer_is_written_behind(const struct writer_handle *handle);
/* Join what lies apart with the newest content: before that is changed anywhere. */
ALX_MUST_USE enum alx_code writer_complete_apart(struct writer_handle *handle,
                                                 struct alx_error *err);
/* Complete what was written, if anything was, before the handle goes or a close(2) returns. */
ALX_MUST_USE enum alx_code writer_settle(struct writer_handle *handle, struct alx_error *err);

/* --- write_others.c; under handle->lock --- */

/* Check the version that was opened before it is read or changed. If another mount had claimed it
 * by then, it lacks synced changes. Reads are refused, too: a database would copy the outdated pages
 * to its rollback journal, and the next recovery would undo the other mount's commits with them.
 *
 * ABORTED (EBUSY)   the other mount still has the file open
 * ABORTED (ESTALE)  it has committed a newer version: open the file again */
ALX_MUST_USE enum alx_code writer_check_opened_version(struct writer_handle *handle,
                                                       struct alx_error *err);
/* Before the first write of a new content, when that appends. Behind the newest content, if another client
 * has completed one: then its length is *length_bytes. */
void writer_begin_append(struct writer_handle *handle, uint64_t *length_bytes);
/* The same before the file is cut to nothing: what others have written since it was opened goes, too. */
void writer_begin_emptying(struct writer_handle *handle, uint64_t *length_bytes);
/* The file was made at its own name, and is gone: another client has appended to it meanwhile. So what he
 * made of it is to be joined with @file, by writer_append_again(). */
void writer_note_displaced(struct writer_handle *handle, const struct alx_file *file);
/* Who writes anywhere in an unfinished file, or has appended apart from it, needs to know what is there: wait for its
 * writer. Then the length is *length_bytes. UNAVAILABLE (EBUSY): it takes long. */
ALX_MUST_USE enum alx_code writer_await_content(struct writer_handle *handle,
                                                uint64_t *length_bytes, struct alx_error *err);
/* Is there a newer content to append to, and the old one so long that it should not be copied in vain? */
bool writer_is_behind(struct writer_handle *handle);
/* After so many tries others are told to wait: he will come to an end with the next one, or with one after that. */
void writer_take_turn(const struct writer_handle *handle, unsigned tries);
/* writer_begin() has failed, since another client has changed the file just now. */
bool writer_may_restart(const struct writer_handle *handle, const struct alx_error *err);
/* As writer_begin(), to append. What is newer, or comes meanwhile, is taken as it is. If another client goes on
 * writing it for long, the new content is handle->apart. */
ALX_MUST_USE enum alx_code writer_begin_on_newest(struct writer_handle *handle,
                                                  struct alx_error *err);
/* What was appended to an older content, handle->file, is joined with the newest one, which handle->file then
 * is to replace. NOT_FOUND: the file was removed, or another one has its name. On an error it is thrown away, unless it
 * is handle->apart by then: UNAVAILABLE (EBUSY), for example. */
ALX_MUST_USE enum alx_code writer_append_again(struct writer_handle *handle, struct alx_error *err);
/* Call it now and then while something lies apart: it is joined as soon as that can be. */
void writer_join_apart(struct writer_handle *handle);

/* --- write_mapping.c --- */

/* Under handle->lock, when its last open has ended. True: a mapping still writes to the private file.
 * The handle then stays in the list until writer_look_at_mapping(). */
bool writer_follow_mapping(struct writer_handle *handle);
/* Under handle->lock. True: the mapping has ended, and the file has what was written through it.
 * @last: there will be no other look, so take what is there. */
bool writer_look_at_mapping(struct writer_handle *handle, bool last);

/* --- write_closers.c --- */

/* Under handle->lock. Shall a close(2) by @pid complete what is being written? */
bool writer_completes(const struct writer_handle *handle, pid_t pid);

/* --- write_account.c --- */

/* A thread: room on the worker for what the kernel writes. @arg: the writers. */
void *writers_account(void *arg);

#endif
