#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "client/status/compact_status.h"
#include "client/status/file_info.h"

/* All that a master says of a file with one block on one worker. */
struct said {
    Alluxio__Grpc__File__FileInfo info;
    Alluxio__Grpc__File__FileBlockInfo block, *blocks[2];
    Alluxio__Grpc__BlockInfo block_info;
    Alluxio__Grpc__BlockLocation location, *locations[1];
    Alluxio__Grpc__WorkerNetAddress address;
    Alluxio__Grpc__File__FileInfo__XattrEntry xattr, *xattrs[1];
    char path[1024], ufs_path[1100], fingerprint[128];
};

static uint64_t next(uint64_t *seed)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return *seed >> 33;
}

/* Few values of each field: so files are alike in all but one. */
static char *one_of(uint64_t *seed, char *usual, char *opt_attrs)
{
    return next(seed) % 16 == 0 ? opt_attrs : usual;
}

static int64_t number(uint64_t *seed, int64_t usual)
{
    return next(seed) % 16 == 0 ? (int64_t)(next(seed) % 3) : usual;
}

static void say(struct said *said, uint64_t *seed)
{
    Alluxio__Grpc__File__FileInfo *info = &said->info;

    *said = (struct said){.info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT,
                          .block = ALLUXIO__GRPC__FILE__FILE_BLOCK_INFO__INIT,
                          .block_info = ALLUXIO__GRPC__BLOCK_INFO__INIT,
                          .location = ALLUXIO__GRPC__BLOCK_LOCATION__INIT,
                          .address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT,
                          .blocks = {&said->block, &said->block},
                          .locations = {&said->location},
                          .xattrs = {&said->xattr}};
    (void)snprintf(said->path, sizeof(said->path), "/%s/%0*d", one_of(seed, "train", "t"),
                   (int)(next(seed) % 12), (int)(next(seed) % 100));
    (void)snprintf(said->ufs_path, sizeof(said->ufs_path), "s3://bucket%s", said->path);
    (void)snprintf(said->fingerprint, sizeof(said->fingerprint), "TYPE|FILE HASH|%.*s%x.%x-%d ",
                   (int)(next(seed) % 27), "00ffedcba9876543210-.--..0", (unsigned)next(seed),
                   (unsigned)next(seed), (int)next(seed));
    info->path = said->path;
    info->name = one_of(seed, strrchr(said->path, '/') + 1, "other");
    info->ufspath = one_of(seed, said->ufs_path, "");
    info->ufsfingerprint = one_of(seed, said->fingerprint, "");
    info->fileid = (int64_t)(next(seed) << 30);
    info->has_originid = info->has_grownid = info->has_changetimems = info->has_ttl = true;
    info->originid = number(seed, info->fileid);
    info->grownid = number(seed, info->fileid);
    info->displacedid = number(seed, 0);
    info->length = (int64_t)next(seed);
    info->blocksizebytes = 1 + number(seed, 1 << 26);
    info->lastmodificationtimems = ((int64_t)next(seed) - (1 << 30)) * 4000;
    info->lastaccesstimems = number(seed, info->lastmodificationtimems);
    info->changetimems = number(seed, info->lastmodificationtimems);
    info->creationtimems = number(seed, info->lastmodificationtimems);
    info->completed = true;
    info->pinned = number(seed, 0) != 0;
    info->persisted = number(seed, 1) != 0;
    info->ttl = number(seed, -1);
    info->mode = (int32_t)number(seed, 0644);
    info->mountid = number(seed, 7);
    info->inalluxiopercentage = (int32_t)number(seed, 100);
    info->replicationmin = (int32_t)number(seed, 0);
    info->owner = one_of(seed, "alice", "bob");
    info->group = one_of(seed, "staff", "wheel");
    info->fileblockinfos = said->blocks;
    info->n_fileblockinfos = number(seed, 1) != 0;
    info->xattr = said->xattrs;
    info->n_xattr = number(seed, 1) != 0;
    said->xattr.key = one_of(seed, "user.a", "user.b");
    said->xattr.value = (ProtobufCBinaryData){2, (uint8_t *)one_of(seed, "v1", "v2")};
    said->block.blockinfo = &said->block_info;
    said->block_info.blockid = number(seed, info->fileid - 5);
    said->block_info.length = number(seed, info->length);
    said->block_info.locations = said->locations;
    said->block_info.n_locations = number(seed, 1) != 0;
    said->location.workerid = number(seed, 9);
    said->location.tieralias = one_of(seed, "MEM", "SSD");
    said->location.workeraddress = &said->address;
    said->address.host = one_of(seed, "here", "there");
}

static struct alx_status *status_of(const struct said *said)
{
    struct alx_status *status = NULL;
    struct alx_error err;

    assert_int_equal(file_info_to_status(&said->info, &status, &err), ALX_OK);
    return status;
}

#define SAME_NUMBER(field) assert_int_equal(a->field, b->field)
#define SAME_TEXT(field) assert_string_equal(a->field, b->field)

static void check_same(const struct alx_status *a, const struct alx_status *b)
{
    SAME_NUMBER(file_id);
    SAME_NUMBER(origin_id);
    SAME_NUMBER(grown_id);
    SAME_NUMBER(displaced_id);
    SAME_NUMBER(length_bytes);
    SAME_NUMBER(block_size_bytes);
    SAME_NUMBER(creation_time_ms);
    SAME_NUMBER(modification_time_ns);
    SAME_NUMBER(access_time_ns);
    SAME_NUMBER(change_time_ns);
    SAME_NUMBER(pinned);
    SAME_NUMBER(persisted);
    SAME_NUMBER(ttl_ms);
    SAME_NUMBER(mode);
    SAME_NUMBER(mount_id);
    SAME_NUMBER(in_alluxio_percentage);
    SAME_NUMBER(replication_min);
    SAME_NUMBER(block_count);
    SAME_NUMBER(xattr_count);
    SAME_TEXT(name);
    SAME_TEXT(path);
    SAME_TEXT(ufs_path);
    SAME_TEXT(ufs_fingerprint);
    SAME_TEXT(owner);
    SAME_TEXT(group);
    SAME_TEXT(acl[0]);
    if (a->xattr_count > 0) {
        SAME_TEXT(xattr_names[0]);
        assert_memory_equal(a->xattr_values[0].data, b->xattr_values[0].data, 2);
    }
    if (a->block_count > 0) {
        SAME_NUMBER(blocks[0].block_id);
        SAME_NUMBER(blocks[0].length_bytes);
        SAME_NUMBER(blocks[0].location_count);
    }
    if (a->block_count > 0 && a->blocks[0].location_count > 0) {
        SAME_NUMBER(blocks[0].locations[0].worker_id);
        SAME_TEXT(blocks[0].locations[0].host);
        SAME_TEXT(blocks[0].locations[0].tier);
    }
}

#define FILES 5000u

/* Also when its model was displaced by others, and when it is made of what came from a brief. */
static void a_compact_status_gives_back_what_it_was_made_of(void **state)
{
    static struct alx_status *statuses[FILES];
    static struct compact_status *kept[FILES];
    struct status_models *status_models = status_models_new();
    struct said said;
    uint64_t seed = 1;

    (void)state;
    for (unsigned i = 0; i < FILES; i++) {
        say(&said, &seed);
        statuses[i] = status_of(&said);
        kept[i] = compact_status_new(status_models, statuses[i]);
        assert_non_null(kept[i]);
    }
    for (unsigned i = 0; i < FILES; i++) {
        struct alx_status *status = compact_status_expand(kept[i]);

        compact_status_free(kept[i]);
        kept[i] = compact_status_new(status_models, status);
        alx_status_free(status);
    }
    status_models_free(status_models);
    for (unsigned i = 0; i < FILES; i++) {
        struct alx_status *status = compact_status_expand(kept[i]);

        compact_status_free(kept[i]);
        check_same(status, statuses[i]);
        assert_null(status_base(status_base(status)));
        alx_status_free(status);
        alx_status_free(statuses[i]);
    }
}

static void some_statuses_have_no_compact_status(void **state)
{
    struct status_models *status_models = status_models_new();
    struct alx_status *status;
    struct said said;

    (void)state;
    for (unsigned kind = 0; kind < 6; kind++) {
        struct compact_status *compact_status;
        uint64_t seed = 1;

        say(&said, &seed);
        said.info.completed = kind != 1;
        said.info.folder = kind == 2;
        said.info.link = kind == 3 ? "elsewhere" : NULL;
        said.info.n_fileblockinfos = kind == 4 ? 2 : 1;
        if (kind == 5) {
            memset(said.path + strlen(said.path), 'x', 900);
            said.info.name = "long";
        }
        status = status_of(&said);
        compact_status = compact_status_new(status_models, status);
        assert_int_equal(compact_status != NULL, kind == 0);
        compact_status_free(compact_status);
        alx_status_free(status);
    }
    status_models_free(status_models);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_compact_status_gives_back_what_it_was_made_of),
        cmocka_unit_test(some_statuses_have_no_compact_status),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
