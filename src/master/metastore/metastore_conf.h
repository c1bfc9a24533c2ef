/* The alluxio.master.metastore* properties. */
#ifndef ALX_MASTER_METASTORE_CONF_H
#define ALX_MASTER_METASTORE_CONF_H

#include <limits.h>

#include "common/conf/conf.h"
#include "master/metastore/metastore_rocks.h"

struct metastore_conf {
    bool on_disk;
    struct metastore_rocks_options rocks; /* points into @folder: do not copy separately */
    char folder[PATH_MAX];
};

/* Read the properties. INVALID_ARGUMENT: they are inconsistent. */
ALX_MUST_USE enum alx_code metastore_conf_read(const struct conf *conf, struct metastore_conf *out,
                                               struct alx_error *err);

#endif
