/* The numbers by which the kernel knows nodes. They are made of the files' ids: so the mount finds a file
 * again that somebody has a handle of (name_to_handle_at(2), an NFS client) when the kernel has long
 * forgotten the inode, and the mount its node. A file that was written anew has another id and keeps its
 * number; the mount remembers that, for the last million of them. Thread: any. */
#ifndef ALX_FUSE_INO_H
#define ALX_FUSE_INO_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"

struct node;
struct numbers;

/* NULL when memory runs out. */
struct numbers *numbers_new(void);
void numbers_free(struct numbers *numbers);

/* Gives a number to @node, which is the file @file_id. A node begins with its number, a uint64_t, which stays as it
 * is. False when memory runs out. */
ALX_MUST_USE bool numbers_take(struct numbers *numbers, struct node *node, int64_t file_id);
/* The node goes. @file_id: what its file is by now; 0: it is gone, too. */
void numbers_give_back(struct numbers *numbers, uint64_t number, int64_t file_id);

/* The node with this number; NULL: there is none now. */
struct node *numbers_node(struct numbers *numbers, uint64_t number);
/* The number that the file would get. 0: none of its own. */
uint64_t numbers_number(struct numbers *numbers, int64_t file_id);
/* The file that had this number when it last had a node. 0: not known. */
int64_t numbers_file(struct numbers *numbers, uint64_t number);

#endif
