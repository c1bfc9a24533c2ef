/* FUSE node numbers. They are derived from file ids, so that a file handle (name_to_handle_at(2),
 * NFS) can be resolved after the kernel has forgotten the inode and the node is freed. A rewritten
 * file gets a new id but keeps its number; the last million such mappings are remembered. Thread:
 * any. */
#ifndef ALX_FUSE_INO_H
#define ALX_FUSE_INO_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"

struct node;
struct ino_table;

/* Return NULL if out of memory. */
struct ino_table *ino_table_new(void);
void ino_table_free(struct ino_table *ino_table);

/* Assign a permanent number to @node, which represents @file_id. The number is stored in the node's
 * first member, a uint64_t. Return false if out of memory. */
ALX_MUST_USE bool ino_table_assign(struct ino_table *ino_table, struct node *node, int64_t file_id);
/* Release the number of a freed node. @file_id: the file's current id, or 0 if it was deleted. */
void ino_table_release(struct ino_table *ino_table, uint64_t number, int64_t file_id);

/* Return the node with this number, or NULL. */
struct node *ino_table_node(struct ino_table *ino_table, uint64_t number);
/* Return the number that the file would get, or 0 if it has none of its own. */
uint64_t ino_table_number(struct ino_table *ino_table, int64_t file_id);
/* Return the file that last had a node with this number, or 0 if unknown. */
int64_t ino_table_file(struct ino_table *ino_table, uint64_t number);

#endif
