/* Directories that the master has lent to this client (posix.proto, Delegation). This module knows
 * which names they hold, and makes files in them without asking. It tells the master of a file when
 * that is closed, or after some tens of milliseconds, while nobody else can have taken its name. So
 * only files that were not closed are lost with this client.
 *
 * Whatever this library says of such a file comes from here. A call that needs the file at the
 * master tells the master first. All paths are normal ones. Thread: any. */
#ifndef ALX_CLIENT_DELEGATION_H
#define ALX_CLIENT_DELEGATION_H

#include "alluxd/alluxd.h"
#include "alluxd/posix.pb-c.h"

struct delegations;
struct delegated;        /* a directory that is, was or may be lent */
struct delegated_create; /* a file that was made here */

ALX_MUST_USE enum alx_code delegations_new(struct alx_fs *fs, struct delegations **out_delegations,
                                           struct alx_error *err);
/* All files are closed. NULL is a no-op. */
void delegations_free(struct delegations *delegations);

/* --- Knowing --- */

enum delegation_knows {
    DELEGATION_ASK,    /* nothing: ask the master */
    DELEGATION_ABSENT, /* there is no such name */
    DELEGATION_MADE,   /* made here, and not told yet: *out_status, the caller's to free */
};
/* @out_status may be NULL. */
enum delegation_knows delegations_look(struct delegations *delegations, const char *path,
                                       struct alx_status **out_status);

/* A name is about to be added to its directory by a call to the master. NULL: no memory. */
struct delegated *delegations_begin_add(struct delegations *delegations, const char *path);
/* @file: it was one, so the directory may soon be worth having. */
void delegations_end_add(struct delegations *delegations, struct delegated *directory, bool file);
/* The name at @path is about to be removed by a call to the master. */
struct delegation_removal {
    struct delegated *directory; /* NULL: nothing is known of it */
    uint64_t adds;
};
void delegations_begin_remove(struct delegations *delegations, const char *path,
                              struct delegation_removal *out);
void delegations_end_remove(struct delegations *delegations, struct delegation_removal *removal,
                            const char *path, bool removed);
/* What lay at @path, and all below, is another thing now, or gone. */
void delegations_forget(struct delegations *delegations, const char *path);
/* The owner, mode or ACL of the directory at @path were changed, and with @below of all under it. The
 * master has to say anew what its next files take after. Or others have moved it: it may come back with names that this
 * client has added by another path. */
void delegations_end_loan(struct delegations *delegations, const char *path, bool below);

/* --- Having --- */

/* Asked for with a change in the directory, or with the call that makes it. */
struct delegation_wish {
    Alluxd__Posix__DelegationRequest wire;
    struct delegated *directory; /* NULL: nothing is asked for */
    uint64_t sent_ns;
};
/* Returns the request's field: NULL when the directory is not worth it. */
Alluxd__Posix__DelegationRequest *delegations_wish(struct delegations *delegations,
                                                   const char *directory_path, bool made_by_this,
                                                   struct delegation_wish *out);
/* Call it once after each wish, with both messages NULL when the call failed. @relative: the status
 * of the directory or of a file in it. */
void delegations_take(struct delegations *delegations, struct delegation_wish *wish,
                      const Alluxd__Posix__Delegation *delegation,
                      const Alluxd__Posix__Containers *containers,
                      const struct alx_status *relative);

/* --- Files made here --- */

/* NULL: this cannot be done here, create it at the master. *out_status is the caller's to free. */
struct delegated_create *delegations_make(struct delegations *delegations, const char *path,
                                          const struct alx_create_options *options,
                                          Alluxio__Grpc__File__WritePType type,
                                          struct alx_status **out_status);
/* Tell the master; with @commit (may be NULL) that the file is complete, too. *out_before: it knew
 * already, and was told nothing now. */
ALX_MUST_USE enum alx_code delegated_create_tell(struct delegated_create *file,
                                                 const Alluxd__Posix__CommitFilePRequest *commit,
                                                 bool *out_before, struct alx_error *err);
/* Throw the file away. True: the master never heard of it, so nothing is left of it. */
bool delegated_create_drop(struct delegated_create *file);
/* The maker's reference, after it was told or dropped. NULL is a no-op. */
void delegated_create_release(struct delegated_create *file);

/* Set the mode of a file that is not told yet. False: @path is none, or it is about more than the
 * mode, so ask the master. */
bool delegations_set_attributes(struct delegations *delegations, const char *path,
                                const struct alx_attributes *attributes);
/* Tell the master of what was made at @path, and with @below of all under it. Call it before the
 * master is asked for anything about them. */
ALX_MUST_USE enum alx_code delegations_settle(struct delegations *delegations, const char *path,
                                              bool below, struct alx_error *err);

#endif
