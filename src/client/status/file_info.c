/* A status is one allocation. The same code runs twice, first to count the bytes and then to fill
 * them, so the two cannot disagree. Strings are copied unchecked. Values that a reader depends on
 * (lengths, ids, block sizes) are validated. */
#include "client/status/file_info.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/base/path.h"
#include "common/base/status.h"
#include "common/base/times.h"

Alluxio__Grpc__TtlAction ttl_action_to_wire(enum alx_ttl_action action)
{
    return action == ALX_TTL_DELETE           ? ALLUXIO__GRPC__TTL_ACTION__DELETE
           : action == ALX_TTL_DELETE_ALLUXIO ? ALLUXIO__GRPC__TTL_ACTION__DELETE_ALLUXIO
                                              : ALLUXIO__GRPC__TTL_ACTION__FREE;
}

static enum alx_ttl_action ttl_action_from_wire(Alluxio__Grpc__TtlAction action)
{
    return action == ALLUXIO__GRPC__TTL_ACTION__DELETE           ? ALX_TTL_DELETE
           : action == ALLUXIO__GRPC__TTL_ACTION__DELETE_ALLUXIO ? ALX_TTL_DELETE_ALLUXIO
                                                                 : ALX_TTL_FREE;
}

struct packer {
    char *base; /* NULL while counting */
    size_t used_bytes;
};

static void *pack(struct packer *packer, size_t bytes)
{
    void *result = packer->base == NULL ? NULL : packer->base + packer->used_bytes;

    packer->used_bytes += (bytes + 7) & ~(size_t)7;
    return result;
}

static const char *pack_text(struct packer *packer, const char *text)
{
    size_t bytes;
    char *result;

    if (text == NULL) {
        text = "";
    }
    bytes = strlen(text) + 1;
    result = pack(packer, bytes);
    if (result != NULL) {
        memcpy(result, text, bytes);
    }
    return result;
}

static const char *tier_value(const Alluxio__Grpc__WorkerNetAddress *address, const char *tier)
{
    for (size_t i = 0; address->tieredidentity != NULL && i < address->tieredidentity->n_tiers;
         i++) {
        const Alluxio__Grpc__LocalityTier *at = address->tieredidentity->tiers[i];

        if (at->tiername != NULL && strcmp(at->tiername, tier) == 0) {
            return at->value;
        }
    }
    return NULL;
}

struct alx_location location_from_wire(int64_t worker_id,
                                       const Alluxio__Grpc__WorkerNetAddress *address)
{
    if (address == NULL) {
        return (struct alx_location){.worker_id = worker_id};
    }
    return (struct alx_location){
        .worker_id = worker_id,
        .host = address->host,
        .port = (uint16_t)address->dataport,
        .rpc_port = (uint16_t)address->rpcport,
        .web_port = (uint16_t)address->webport,
        .container_host = address->containerhost,
        .domain_socket_path = address->domainsocketpath,
        .node = tier_value(address, "node"),
        .rack = tier_value(address, "rack"),
    };
}

static void pack_location(struct packer *packer, struct alx_location *out,
                          const Alluxio__Grpc__BlockLocation *location)
{
    struct alx_location at = location_from_wire(location->workerid, location->workeraddress);

    at.host = pack_text(packer, at.host);
    at.container_host = pack_text(packer, at.container_host);
    at.domain_socket_path = pack_text(packer, at.domain_socket_path);
    at.node = at.node == NULL ? NULL : pack_text(packer, at.node);
    at.rack = at.rack == NULL ? NULL : pack_text(packer, at.rack);
    at.tier = pack_text(packer, location->tieralias);
    at.medium = pack_text(packer, location->mediumtype);
    if (out != NULL) {
        *out = at;
    }
}

static void pack_blocks(struct packer *packer, struct alx_status *status,
                        const Alluxio__Grpc__File__FileInfo *info)
{
    struct alx_block *blocks = pack(packer, info->n_fileblockinfos * sizeof(*blocks));

    for (size_t i = 0; i < info->n_fileblockinfos; i++) {
        const Alluxio__Grpc__BlockInfo *block = info->fileblockinfos[i]->blockinfo;
        size_t count = block == NULL ? 0 : block->n_locations;
        struct alx_location *locations = pack(packer, count * sizeof(*locations));

        for (size_t j = 0; j < count; j++) {
            pack_location(packer, locations == NULL ? NULL : &locations[j], block->locations[j]);
        }
        if (blocks != NULL) {
            blocks[i] = (struct alx_block){
                .block_id = block == NULL ? 0 : block->blockid,
                .offset_bytes = (uint64_t)info->fileblockinfos[i]->offset,
                .length_bytes = block == NULL ? 0 : (uint64_t)block->length,
                .locations = locations,
                .location_count = count,
            };
        }
    }
    status->blocks = blocks;
    status->block_count = info->n_fileblockinfos;
}

#define BASE_ENTRIES 3u /* owner, owning group, others */

static const char *pack_acl_entry(struct packer *packer,
                                  const Alluxio__Grpc__File__PAclEntry *entry, bool is_default)
{
    static const char *const names[] = {"user", "user", "group", "group", "mask", "other"};
    unsigned type = (unsigned)entry->type < 6 ? (unsigned)entry->type : 5u;
    bool named = type == ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedUser ||
                 type == ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedGroup;
    char text[LIMIT_NAME_BYTES + 64];
    char bits[4] = "---";

    for (size_t i = 0; i < entry->n_actions; i++) {
        unsigned action = (unsigned)entry->actions[i];

        if (action < 3) {
            bits[action] = "rwx"[action];
        }
    }
    /* An overlong subject is truncated. It is only displayed, never used as a key. */
    (void)snprintf(text, sizeof(text), "%s%s:%.*s:%s", is_default ? "default:" : "", names[type],
                   (int)LIMIT_NAME_BYTES, named && entry->subject != NULL ? entry->subject : "",
                   bits);
    return pack_text(packer, text);
}

/* Format "user::rw-", "group::r--" or "other::r--" from @mode. */
static const char *pack_base_entry(struct packer *packer, unsigned class, uint32_t mode,
                                   bool is_default)
{
    static const char texts[][BASE_ENTRIES][24] = {
        {"user::---", "group::---", "other::---"},
        {"default:user::---", "default:group::---", "default:other::---"}};
    uint32_t bits = mode >> (6 - 3 * class) & 7;
    char text[24];
    char *end;

    /* Avoid snprintf(): this runs for every entry of a listing. */
    memcpy(text, texts[is_default][class], sizeof(text));
    end = text + strlen(text);
    for (unsigned i = 0; i < 3; i++) {
        if ((bits & (4u >> i)) != 0) {
            end[(int)i - 3] = "rwx"[i];
        }
    }
    return pack_text(packer, text);
}

/* Pack an ACL. The wire format has only the extended entries; the base entries come from @mode. */
static const char *const *pack_acl(struct packer *packer, const Alluxio__Grpc__File__PAcl *acl,
                                   uint32_t mode, bool is_default, size_t *out_count)
{
    size_t count = BASE_ENTRIES + (acl == NULL ? 0 : acl->n_entries);
    const char **list = pack(packer, count * sizeof(*list));

    for (size_t i = 0; i < count; i++) {
        const char *text = i < BASE_ENTRIES
                               ? pack_base_entry(packer, (unsigned)i, mode, is_default)
                               : pack_acl_entry(packer, acl->entries[i - BASE_ENTRIES], is_default);

        if (list != NULL) {
            list[i] = text;
        }
    }
    *out_count = count;
    return list;
}

static void pack_xattr(struct packer *packer, struct alx_status *status,
                       const Alluxio__Grpc__File__FileInfo *info)
{
    const char **names = pack(packer, info->n_xattr * sizeof(*names));
    struct alx_bytes *values = pack(packer, info->n_xattr * sizeof(*values));

    for (size_t i = 0; i < info->n_xattr; i++) {
        const char *name = pack_text(packer, info->xattr[i]->key);
        size_t bytes = info->xattr[i]->value.len;
        void *data = pack(packer, bytes);

        if (names != NULL) {
            names[i] = name;
            if (bytes > 0) {
                memcpy(data, info->xattr[i]->value.data, bytes);
            }
            values[i] = (struct alx_bytes){data, bytes};
        }
    }
    status->xattr_names = names;
    status->xattr_values = values;
    status->xattr_count = info->n_xattr;
}

static void pack_media(struct packer *packer, struct alx_status *status,
                       const Alluxio__Grpc__File__FileInfo *info)
{
    const char **media = pack(packer, info->n_mediumtype * sizeof(*media));

    for (size_t i = 0; i < info->n_mediumtype; i++) {
        const char *text = pack_text(packer, info->mediumtype[i]);

        if (media != NULL) {
            media[i] = text;
        }
    }
    status->pinned_media = media;
    status->pinned_media_count = info->n_mediumtype;
}

static void pack_status(struct packer *packer, struct alx_status *status,
                        const Alluxio__Grpc__File__FileInfo *info)
{
    *status = (struct alx_status){
        .size = sizeof(*status),
        .file_id = info->fileid,
        .name = pack_text(packer, info->name),
        .path = pack_text(packer, info->path),
        .ufs_path = pack_text(packer, info->ufspath),
        .link = info->link == NULL ? NULL : pack_text(packer, info->link),
        .length_bytes = (uint64_t)info->length,
        .block_size_bytes = (uint64_t)info->blocksizebytes,
        .creation_time_ms = info->creationtimems,
        .modification_time_ns =
            times_from_ms(info->lastmodificationtimems, info->lastmodificationtimerestns),
        .access_time_ns = times_from_ms(info->lastaccesstimems, info->lastaccesstimerestns),
        .completed = info->completed,
        .folder = info->folder,
        .pinned = info->pinned,
        .cacheable = info->cacheable,
        .persisted = info->persisted,
        .mount_point = info->mountpoint,
        .ttl_ms = info->has_ttl ? info->ttl : -1,
        .ttl_action = ttl_action_from_wire(info->ttlaction),
        .owner = pack_text(packer, info->owner),
        .group = pack_text(packer, info->group),
        .mode = (uint32_t)info->mode & 07777u,
        .persistence_state = pack_text(packer, info->persistencestate),
        .mount_id = info->mountid,
        .in_alluxio_percentage = info->inalluxiopercentage,
        .in_memory_percentage = info->inmemorypercentage,
        .replication_min = info->replicationmin,
        .replication_max = info->has_replicationmax ? info->replicationmax : -1,
        .ufs_fingerprint = pack_text(packer, info->ufsfingerprint),
    };
    status->change_time_ns = info->has_changetimems
                                 ? times_from_ms(info->changetimems, info->changetimerestns)
                                 : status->modification_time_ns;
    pack_blocks(packer, status, info);
    pack_media(packer, status, info);
    status->acl = pack_acl(packer, info->acl, status->mode, false, &status->acl_count);
    if (info->defaultacl != NULL && !info->defaultacl->isdefaultempty) {
        status->default_acl = pack_acl(packer, info->defaultacl, (uint32_t)info->defaultacl->mode,
                                       true, &status->default_acl_count);
    }
    pack_xattr(packer, status, info);
}

static enum alx_code check_info(const Alluxio__Grpc__File__FileInfo *info, struct alx_error *err)
{
    if (info->length < 0 || (uint64_t)info->length > LIMIT_FILE_BYTES) {
        return alx_fail(err, ALX_INTERNAL, "the master's FileInfo has length %lld",
                        (long long)info->length);
    }
    if (info->blocksizebytes < 0 || (uint64_t)info->blocksizebytes > LIMIT_BLOCK_BYTES) {
        return alx_fail(err, ALX_INTERNAL, "the master's FileInfo has block size %lld",
                        (long long)info->blocksizebytes);
    }
    if (!info->folder && info->length > 0 && info->blocksizebytes == 0) {
        return alx_fail(err, ALX_INTERNAL, "the master's FileInfo has no block size");
    }
    if (info->fileid < 0) {
        return alx_fail(err, ALX_INTERNAL, "the master's FileInfo has file id %lld",
                        (long long)info->fileid);
    }
    if (info->name != NULL && strchr(info->name, '/') != NULL && strcmp(info->name, "/") != 0) {
        return alx_fail(err, ALX_INTERNAL, "the master's FileInfo has a name with '/'");
    }
    return ALX_OK;
}

enum alx_code file_info_to_status(const Alluxio__Grpc__File__FileInfo *info,
                                  struct alx_status **out_status, struct alx_error *err)
{
    struct packer packer = {0};
    struct alx_status counted;
    struct status_private *packed;
    enum alx_code code = check_info(info, err);

    if (code != ALX_OK) {
        return code;
    }
    pack_status(&packer, &counted, info);
    packed = malloc(sizeof(*packed) + packer.used_bytes);
    if (packed == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "status of a file: out of memory");
    }
    atomic_init(&packed->references, 1);
    packed->alone = info->alone;
    packed->base = NULL;
    packed->origin_id = info->has_originid ? info->originid : info->fileid;
    packed->grown_id = info->has_grownid ? info->grownid : info->fileid;
    packed->displaced_id = info->displacedid;
    packer = (struct packer){.base = (char *)(packed + 1)};
    pack_status(&packer, &packed->status, info);
    *out_status = &packed->status;
    return ALX_OK;
}

enum alx_code file_info_of_local_file(const struct local_file_attrs *facts,
                                      struct alx_status **out_status, struct alx_error *err)
{
    Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;

    info.fileid = facts->file_id;
    info.name = (char *)(uintptr_t)path_name(facts->path);
    info.path = (char *)(uintptr_t)facts->path;
    info.ufspath = (char *)(uintptr_t)facts->ufs_path;
    info.blocksizebytes = (int64_t)facts->block_size_bytes;
    info.creationtimems = info.lastmodificationtimems = info.lastaccesstimems = facts->now_ms;
    info.cacheable = true;
    info.has_ttl = true;
    info.ttl = facts->ttl_ms;
    info.ttlaction = ttl_action_to_wire(facts->ttl_action);
    info.owner = (char *)(uintptr_t)facts->owner;
    info.group = (char *)(uintptr_t)facts->group;
    info.mode = (int32_t)facts->mode;
    info.persistencestate = (char *)(uintptr_t) "NOT_PERSISTED";
    info.mountid = facts->mount_id;
    info.inalluxiopercentage = info.inmemorypercentage = 100;
    info.has_replicationmax = true;
    info.replicationmax = -1;
    return file_info_to_status(&info, out_status, err);
}

struct alx_status *alx_status_ref(const struct alx_status *status)
{
    struct status_private *packed = status_private(status);

    atomic_fetch_add_explicit(&packed->references, 1, memory_order_relaxed);
    return &packed->status;
}

void alx_status_free(struct alx_status *status)
{
    if (status != NULL) {
        struct status_private *packed = status_private(status);

        if (atomic_fetch_sub_explicit(&packed->references, 1, memory_order_acq_rel) == 1) {
            alx_status_free(packed->base);
            free(packed);
        }
    }
}

struct alx_status *status_derive(const struct alx_status *base, size_t own_bytes, void **out_own)
{
    struct status_private *packed = malloc(sizeof(*packed) + own_bytes);

    if (packed == NULL) {
        return NULL;
    }
    atomic_init(&packed->references, 1);
    packed->alone = status_private(base)->alone;
    packed->base = alx_status_ref(base);
    packed->origin_id = status_private(base)->origin_id;
    packed->grown_id = status_private(base)->grown_id;
    packed->displaced_id = status_private(base)->displaced_id;
    packed->status = *base;
    *out_own = packed + 1;
    return &packed->status;
}

const struct alx_status *status_base(const struct alx_status *status)
{
    return status_private(status)->base;
}

uint32_t alx_attributes_mask(const struct alx_attributes *attributes)
{
    if (attributes == NULL) {
        return 0;
    }
    return attributes->mask | (attributes->mode != 0 ? ALX_SET_MODE : 0u) |
           (attributes->modification_time_ns != 0 ? ALX_SET_MODIFICATION_TIME : 0u) |
           (attributes->access_time_ns != 0 ? ALX_SET_ACCESS_TIME : 0u) |
           (attributes->pinned ? ALX_SET_PINNED : 0u) |
           (attributes->ttl_ms != 0 ? ALX_SET_TTL : 0u) |
           (attributes->replication_min != 0 ? ALX_SET_REPLICATION_MIN : 0u) |
           (attributes->replication_max != 0 ? ALX_SET_REPLICATION_MAX : 0u);
}

struct alx_status *alx_status_with(const struct alx_status *status,
                                   const struct alx_attributes *attributes)
{
    const char *owner =
        attributes != NULL && attributes->owner != NULL ? attributes->owner : status->owner;
    const char *group =
        attributes != NULL && attributes->group != NULL ? attributes->group : status->group;
    uint32_t mask = alx_attributes_mask(attributes);
    void *own;
    struct alx_status *changed = status_derive(status, strlen(owner) + strlen(group) + 2, &own);

    if (changed == NULL) {
        return NULL;
    }
    changed->owner = own;
    own = stpcpy(own, owner) + 1;
    changed->group = strcpy(own, group);
    if ((mask & ALX_SET_MODE) != 0) {
        changed->mode = attributes->mode;
    }
    if ((mask & ALX_SET_MODIFICATION_TIME) != 0) {
        changed->modification_time_ns = attributes->modification_time_ns;
    }
    if ((mask & ALX_SET_ACCESS_TIME) != 0) {
        changed->access_time_ns = attributes->access_time_ns;
    }
    changed->change_time_ns = times_from_ms(clock_wall_ms(clock_real()), 0);
    return changed;
}
