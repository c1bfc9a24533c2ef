/* Directories that the master has delegated to this client (posix.proto, Delegation). This module
 * knows their names, and creates files in them without calling the master. It publishes a file to
 * the master on close, or after some tens of milliseconds, while no other client can have taken the
 * name. So a client crash loses only files that were not closed.
 *
 * Lookups of an unpublished file are served from here. A call that needs the file on the master
 * publishes it first. All paths are normalized. Thread: any. */
#ifndef ALX_CLIENT_DELEGATION_H
#define ALX_CLIENT_DELEGATION_H

#include "alluxd/posix.pb-c.h"
#include "client/private_api.h"

struct delegations;
struct delegated;        /* a directory that is, was or may be delegated */
struct delegated_create; /* a locally created file */

ALX_MUST_USE enum alx_code delegations_new(struct alx_fs *fs, struct delegations **out_delegations,
                                           struct alx_error *err);
/* All files must be closed. NULL is a no-op. */
void delegations_free(struct delegations *delegations);

/* --- Tracking names --- */

enum delegation_lookup {
    DELEGATION_ASK,    /* unknown: ask the master */
    DELEGATION_ABSENT, /* the name does not exist */
    DELEGATION_MADE,   /* created locally and unpublished; the caller frees *out_status */
};
/* Look up @path in the delegations. @out_status may be NULL. */
enum delegation_lookup delegations_lookup(struct delegations *delegations, const char *path,
                                          struct alx_status **out_status);

/* Call before a request to the master that adds the name @path. NULL: out of memory. */
struct delegated *delegations_begin_add(struct delegations *delegations, const char *path);
/* Call after that request. @file: it created a file, which counts towards requesting a
 * delegation. */
void delegations_end_add(struct delegations *delegations, struct delegated *directory, bool file);
/* State kept around a request to the master that removes a name. */
struct delegation_removal {
    struct delegated *directory; /* NULL: not tracked */
    uint64_t adds;
};
void delegations_begin_remove(struct delegations *delegations, const char *path,
                              struct delegation_removal *out);
void delegations_end_remove(struct delegations *delegations, struct delegation_removal *removal,
                            const char *path, bool removed);
/* Forget the directories at and below @path, which was replaced or deleted. */
void delegations_forget(struct delegations *delegations, const char *path);
/* End the delegation of @path, and with @below those under it. Call it after a change of owner,
 * mode or ACL, which new files inherit. Also call it when another client moved the directory: it
 * may come back with names that this client added under another path. */
void delegations_invalidate(struct delegations *delegations, const char *path, bool below);

/* --- Requesting delegations --- */

/* A delegation request. It is sent with a change in the directory, or with its creation. */
struct delegation_request {
    Alluxd__Posix__DelegationRequest wire;
    struct delegated *directory; /* NULL: nothing is requested */
    uint64_t sent_ns;
};
/* Prepare a delegation request and return its wire message, or NULL if a delegation is not
 * worthwhile. */
Alluxd__Posix__DelegationRequest *delegations_request(struct delegations *delegations,
                                                      const char *directory_path, bool made_by_this,
                                                      struct delegation_request *out);
/* Apply the reply. Call it once after each delegations_request(), with both messages NULL if the
 * call failed. @relative is the status of the directory or of a file in it. */
void delegations_apply_reply(struct delegations *delegations, struct delegation_request *wish,
                             const Alluxd__Posix__Delegation *delegation,
                             const Alluxd__Posix__Containers *containers,
                             const struct alx_status *relative);

/* --- Locally created files --- */

/* Create a file locally. NULL: not possible, create it on the master. The caller frees
 * *out_status. */
struct delegated_create *delegations_create_file(struct delegations *delegations, const char *path,
                                                 const struct alx_create_options *options,
                                                 Alluxio__Grpc__File__WritePType type,
                                                 struct alx_status **out_status);
/* Publish the file to the master, and complete it if @commit is not NULL. *out_before is true if it
 * was already published; @commit is not sent then. */
ALX_MUST_USE enum alx_code delegated_create_publish(struct delegated_create *file,
                                                    const Alluxd__Posix__CommitFilePRequest *commit,
                                                    bool *out_before, struct alx_error *err);
/* Discard the file. Returns true if the master never learned of it, so no cleanup is needed. */
bool delegated_create_drop(struct delegated_create *file);
/* Drop the creator's reference, after the file was published or dropped. NULL is a no-op. */
void delegated_create_release(struct delegated_create *file);

/* Set the mode of an unpublished file. Returns false if @path is no such file, or if @attributes
 * changes more than the mode; call the master then. */
bool delegations_set_attributes(struct delegations *delegations, const char *path,
                                const struct alx_attributes *attributes);
/* Publish the file at @path, and with @below all files under it. Call it before any request to the
 * master about them. */
ALX_MUST_USE enum alx_code delegations_publish(struct delegations *delegations, const char *path,
                                               bool below, struct alx_error *err);

#endif
