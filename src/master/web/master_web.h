/* The master's web port: the pages of common/web, and Alluxio's REST endpoints under
 * /api/v1/master/. Requests are anonymous, so it is read-only and shows only files that every user
 * may see. */
#ifndef ALX_MASTER_MASTER_WEB_H
#define ALX_MASTER_MASTER_WEB_H

#include "master/parts.h"

/* Start the web server and the cluster metrics. Sets master->web and master->web_port. The journal
 * need not exist yet. ALREADY_EXISTS: the port is in use. */
ALX_MUST_USE enum alx_code master_web_start(struct master *master, struct alx_error *err);
/* Announce that master->journal exists. Until then the pages report that the master is starting. */
void master_web_loading(struct master *master);
/* Stop the web server before the components that it shows are freed. A no-op if it was not
 * started. */
void master_web_stop(struct master *master);

#endif
