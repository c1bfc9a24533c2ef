#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "client/status/compact_status.h"
#include "client/status/file_info.h"

/* A master's complete reply for a file with one block on one worker. */
struct reply {
    Alluxio__Grpc__File__FileInfo info;
    Alluxio__Grpc__File__FileBlockInfo block, *blocks[2];
    Alluxio__Grpc__BlockInfo block_info;
    Alluxio__Grpc__BlockLocation location, *locations[1];
    Alluxio__Grpc__WorkerNetAddress address;
    Alluxio__Grpc__File__FileInfo__XattrEntry xattr, *xattrs[1];
    char path[1024], ufs_path[1100], fingerprint[128];
};

static uint64_t next_random(uint64_t *seed)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return *seed >> 33;
}

/* Each field has few values, so that many files differ in only one field. */
static char *one_of(uint64_t *seed, char *usual, char *unusual)
{
    return next_random(seed) % 16 == 0 ? unusual : usual;
}

static int64_t number(uint64_t *seed, int64_t usual)
{
    return next_random(seed) % 16 == 0 ? (int64_t)(next_random(seed) % 3) : usual;
}

static void make_reply(struct reply *reply, uint64_t *seed)
{
    Alluxio__Grpc__File__FileInfo *info = &reply->info;

    *reply = (struct reply){.info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT,
                            .block = ALLUXIO__GRPC__FILE__FILE_BLOCK_INFO__INIT,
                            .block_info = ALLUXIO__GRPC__BLOCK_INFO__INIT,
                            .location = ALLUXIO__GRPC__BLOCK_LOCATION__INIT,
                            .address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT,
                            .blocks = {&reply->block, &reply->block},
                            .locations = {&reply->location},
                            .xattrs = {&reply->xattr}};
    (void)snprintf(reply->path, sizeof(reply->path), "/%s/%0*d", one_of(seed, "train", "t"),
                   (int)(next_random(seed) % 12), (int)(next_random(seed) % 100));
    (void)snprintf(reply->ufs_path, sizeof(reply->ufs_path), "s3://bucket%s", reply->path);
    (void)snprintf(reply->fingerprint, sizeof(reply->fingerprint), "TYPE|FILE HASH|%.*s%x.%x-%d ",
                   (int)(next_random(seed) % 27), "00ffedcba9876543210-.--..0",
                   (unsigned)next_random(seed), (unsigned)next_random(seed),
                   (int)next_random(seed));
    info->path = reply->path;
    info->name = one_of(seed, strrchr(reply->path, '/') + 1, "other");
    info->ufspath = one_of(seed, reply->ufs_path, "");
    info->ufsfingerprint = one_of(seed, reply->fingerprint, "");
    info->fileid = (int64_t)(next_random(seed) << 30);
    info->has_originid = info->has_grownid = info->has_changetimems = info->has_ttl = true;
    info->originid = number(seed, info->fileid);
    info->grownid = number(seed, info->fileid);
    info->displacedid = number(seed, 0);
    info->length = (int64_t)next_random(seed);
    info->blocksizebytes = 1 + number(seed, 1 << 26);
    info->lastmodificationtimems = ((int64_t)next_random(seed) - (1 << 30)) * 4000;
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
    info->fileblockinfos = reply->blocks;
    info->n_fileblockinfos = number(seed, 1) != 0;
    info->xattr = reply->xattrs;
    info->n_xattr = number(seed, 1) != 0;
    reply->xattr.key = one_of(seed, "user.a", "user.b");
    reply->xattr.value = (ProtobufCBinaryData){2, (uint8_t *)one_of(seed, "v1", "v2")};
    reply->block.blockinfo = &reply->block_info;
    reply->block_info.blockid = number(seed, info->fileid - 5);
    reply->block_info.length = number(seed, info->length);
    reply->block_info.locations = reply->locations;
    reply->block_info.n_locations = number(seed, 1) != 0;
    reply->location.workerid = number(seed, 9);
    reply->location.tieralias = one_of(seed, "MEM", "SSD");
    reply->location.workeraddress = &reply->address;
    reply->address.host = one_of(seed, "here", "there");
}

static struct alx_status *status_of(const struct reply *reply)
{
    struct alx_status *status = NULL;
    struct alx_error err;

    assert_int_equal(file_info_to_status(&reply->info, &status, &err), ALX_OK);
    return status;
}

#define SAME_NUMBER(field) assert_int_equal(a->field, b->field)
#define SAME_TEXT(field) assert_string_equal(a->field, b->field)

static void check_same(const struct alx_status *a, const struct alx_status *b)
{
    SAME_NUMBER(file_id);
    assert_int_equal(status_private(a)->origin_id, status_private(b)->origin_id);
    assert_int_equal(status_private(a)->grown_id, status_private(b)->grown_id);
    assert_int_equal(status_private(a)->displaced_id, status_private(b)->displaced_id);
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

/* This also holds after its model was evicted, and when an expanded status is compacted again. */
static void a_compact_status_round_trips(void **state)
{
    static struct alx_status *statuses[FILES];
    static struct compact_status *kept[FILES];
    struct status_models *status_models = status_models_new();
    struct reply reply;
    uint64_t seed = 1;

    (void)state;
    for (unsigned i = 0; i < FILES; i++) {
        make_reply(&reply, &seed);
        statuses[i] = status_of(&reply);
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

static void some_statuses_cannot_be_compacted(void **state)
{
    struct status_models *status_models = status_models_new();
    struct alx_status *status;
    struct reply reply;

    (void)state;
    for (unsigned kind = 0; kind < 6; kind++) {
        struct compact_status *compact_status;
        uint64_t seed = 1;

        make_reply(&reply, &seed);
        reply.info.completed = kind != 1;
        reply.info.folder = kind == 2;
        reply.info.link = kind == 3 ? "elsewhere" : NULL;
        reply.info.n_fileblockinfos = kind == 4 ? 2 : 1;
        if (kind == 5) {
            memset(reply.path + strlen(reply.path), 'x', 900);
            reply.info.name = "long";
        }
        status = status_of(&reply);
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
        cmocka_unit_test(a_compact_status_round_trips),
        cmocka_unit_test(some_statuses_cannot_be_compacted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
