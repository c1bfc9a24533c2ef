/* The master's lifecycle: validate, format, start and stop. */
#ifndef ALX_MASTER_MASTER_H
#define ALX_MASTER_MASTER_H

#include "master/parts.h"

/* Validate @conf; the functions below do this first. NOT_FOUND: none of the listed masters is on
 * this host. Other codes: it is invalid for a master. */
ALX_MUST_USE enum alx_code master_check_conf(const struct conf *conf, struct alx_error *err);

/* Start all components and serve as the leader or a standby. The RPC port returns UNAVAILABLE while
 * the journal loads. Errors (FAILED_PRECONDITION, ALREADY_EXISTS, DATA_LOSS ...) carry a message
 * for the user. */
ALX_MUST_USE enum alx_code master_start(struct conf *conf, struct master **out_master,
                                        struct alx_error *err);
/* Finish the running calls, close the journal and free @master. NULL is a no-op. */
void master_stop(struct master *master);

/* Create an empty journal for the configured root mount. Also create the root UFS directory if it
 * is the default local one. */
ALX_MUST_USE enum alx_code master_format(const struct conf *conf, struct alx_error *err);

/* Find the end of the stopped master's journal. With @force, make it the journal of a single-master
 * cluster; see journal_rescue(). FAILED_PRECONDITION: the cluster has a leader. */
ALX_MUST_USE enum alx_code master_rescue(const struct conf *conf, bool force,
                                         struct journal_end *out_end, char *out_copy,
                                         struct alx_error *err);

#endif
