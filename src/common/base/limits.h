/* Limits on external input, with unit and reason. Input over a limit is rejected and counted, and
 * the process continues. */
#ifndef ALX_BASE_LIMITS_H
#define ALX_BASE_LIMITS_H

#define LIMIT_NAME_BYTES 255u  /* NAME_MAX */
#define LIMIT_PATH_BYTES 4095u /* PATH_MAX less its NUL */
#define LIMIT_PATH_DEPTH 2048u /* a path of 4,095 bytes has no more components */

#define LIMIT_APPEND_BYTES (4u << 20)      /* a master's append to a UFS file */
#define LIMIT_MESSAGE_BYTES (100u << 20)   /* one gRPC message; the Java client's own limit */
#define LIMIT_HEADER_LIST_BYTES 8192u      /* HTTP/2 header list, as grpc-java */
#define LIMIT_STATUS_MESSAGE_BYTES 2048u   /* grpc-message before percent-encoding (x3 < 8192) */
#define LIMIT_CALLS_PER_CONNECTION 100000u /* Java keeps a stream per client object */
#define LIMIT_CONNECTIONS 20000u           /* per server */

#define LIMIT_BLOCK_BYTES (1ull << 40)   /* one block */
#define LIMIT_BLOCKS_PER_FILE (1u << 24) /* block sequence numbers, less the file id's */
#define LIMIT_FILE_BYTES (1ull << 50)
#define LIMIT_CACHED_FILE_BYTES ((1ull << 44) - 4096) /* written to a worker's disk: as on ext4 */
#define LIMIT_XATTR_BYTES 65536u /* value of one extended attribute: XATTR_SIZE_MAX */

#define LIMIT_MOUNT_OPTIONS 10000u      /* per mount */
#define LIMIT_MOUNT_OPTION_BYTES 65536u /* each of name and value; fits a certificate */

#define LIMIT_PASSWORD_BYTES 255u /* of the web ports */

#define LIMIT_JOURNAL_ENTRY_BYTES (16u << 20) /* one entry of the Raft log */

#endif
