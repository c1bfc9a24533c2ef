/* Counters of the file system services, looked up once. Thread: fs_metrics_init() before serving.
 */
#ifndef ALX_MASTER_FS_METRICS_H
#define ALX_MASTER_FS_METRICS_H

#include <stdint.h>

/* X(name, name of the metric, help) */
#define FS_METRIC_MAP(X)                                                                           \
    X(FILE_OPERATIONS, "Master.FileOperations", "Calls that read or change files for a user")      \
    X(COMPLETE_FILE_OPS, "Master.CompleteFileOps", "completeFile calls")                           \
    X(CREATE_DIRECTORY_OPS, "Master.CreateDirectoryOps", "createDirectory calls")                  \
    X(CREATE_FILE_OPS, "Master.CreateFileOps", "createFile calls")                                 \
    X(FREE_FILE_OPS, "Master.FreeFileOps", "free calls")                                           \
    X(NEW_BLOCK_OPS, "Master.GetNewBlockOps", "New block calls")                                   \
    X(FILE_INFO_OPS, "Master.GetFileInfoOps", "getStatus calls")                                   \
    X(MOUNT_OPS, "Master.MountOps", "mount calls")                                                 \
    X(DELETE_OPS, "Master.DeletePathOps", "delete calls")                                          \
    X(RENAME_OPS, "Master.RenamePathOps", "rename calls")                                          \
    X(SET_ACL_OPS, "Master.SetAclOps", "setAcl calls")                                             \
    X(SET_ATTRIBUTE_OPS, "Master.SetAttributeOps", "setAttribute calls")                           \
    X(UNMOUNT_OPS, "Master.UnmountOps", "unmount calls")                                           \
    X(DIRECTORIES_CREATED, "Master.DirectoriesCreated", "Directories made")                        \
    X(FILES_CREATED, "Master.FilesCreated", "Files made")                                          \
    X(FILES_COMPLETED, "Master.FilesCompleted", "Files completed")                                 \
    X(FILES_FREED, "Master.FilesFreed", "Files freed")                                             \
    X(FILE_INFOS_GOT, "Master.FileInfosGot", "getStatus calls answered")                           \
    X(NEW_BLOCKS_GOT, "Master.NewBlocksGot", "New blocks handed out")                              \
    X(PATHS_DELETED, "Master.PathsDeleted", "Paths deleted")                                       \
    X(PATHS_RENAMED, "Master.PathsRenamed", "Paths renamed")                                       \
    X(PATHS_MOUNTED, "Master.PathsMounted", "Mounts")                                              \
    X(PATHS_UNMOUNTED, "Master.PathsUnmounted", "Unmounts")

enum fs_metric {
    FS_NO_METRIC,
#define FS_METRIC_ENUM(name, text, help) FS_##name,
    FS_METRIC_MAP(FS_METRIC_ENUM)
#undef FS_METRIC_ENUM
        FS_METRICS,
};

void fs_metrics_init(void);
void fs_count(enum fs_metric metric, int64_t delta);
/* Master.TotalRpcs */
void fs_record_rpc(uint64_t ns);

#endif
