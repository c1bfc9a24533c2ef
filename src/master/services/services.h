/* Method tables for rpc_server_add(), except the file services (fs_service.h). The service pointer
 * is the struct master. */
#ifndef ALX_MASTER_SERVICES_H
#define ALX_MASTER_SERVICES_H

#include "master/parts.h"

extern const struct rpc_method block_client_methods[]; /* BlockMasterClientService */
extern const struct rpc_method block_worker_methods[]; /* BlockMasterWorkerService */
extern const struct rpc_method meta_config_methods[];  /* MetaMasterConfigurationService */
extern const struct rpc_method meta_client_methods[];  /* MetaMasterClientService */
extern const struct rpc_method metrics_methods[];      /* MetricsMasterClientService */
extern const struct rpc_method journal_methods[];      /* JournalMasterClientService */
extern const struct rpc_method control_methods[];      /* MasterControl */
extern const struct rpc_method job_methods[];          /* JobService */
extern const struct rpc_method job_master_methods[];   /* JobMasterClientService */

#endif
