/* Read access to one version of a file, for a writer whose new version starts with it. */
#ifndef ALX_CLIENT_VERSION_READER_H
#define ALX_CLIENT_VERSION_READER_H

#include "client/private_api.h"

struct version_reader {
    const struct alx_status *status; /* borrowed */
    int fd;                          /* of the complete cache file on this host, or -1; borrowed */
    /* Behaves like alx_file_pread(). */
    enum alx_code (*pread)(struct version_reader *reader, void *data, size_t length_bytes,
                           uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err);
};

#endif
