/* /api/v1/worker/webui_blockinfo: lists the files with blocks cached here. Names are shown only if
 * every user may see them. */
#ifndef ALX_WORKER_WEB_FILES_H
#define ALX_WORKER_WEB_FILES_H

#include "common/net/web.h"
#include "worker/parts.h"

struct web_files;

ALX_MUST_USE enum alx_code web_files_new(struct worker *worker, struct web_files **out_files,
                                         struct alx_error *err);
void web_files_free(struct web_files *files); /* NULL is a no-op */

/* The HTTP handler; @context is the struct web_files. The offset and limit parameters count files.
 * Only the files of the first 100,000 blocks are listed: "ntotalFile" out of "cachedFiles". */
int web_files_serve(void *context, const struct web_request *request, struct web_response *answer);

#endif
