/* Packed: u8 1 | u64 count | for each: u64 id, address with its NUL, u8 role | zeros up to a
 * multiple of 8. Little-endian. */
#include "master/quorum/quorum_members.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/numbers.h"

#define FORMAT 1u
#define ROLE_STANDBY 0u
#define ROLE_VOTER 1u
#define HEAD_BYTES 9u

/* FNV-1a spreads short strings well. Masters whose ids collide are refused when they meet. */
uint64_t quorum_id_of(const char *address)
{
    uint64_t hash = 0xcbf29ce484222325u;

    for (const char *at = address; *at != '\0'; at++) {
        hash = (hash ^ (uint8_t)*at) * 0x100000001b3u;
    }
    return hash == 0 ? 1 : hash;
}

int quorum_members_find(const struct quorum_members *members, uint64_t id)
{
    for (size_t i = 0; i < members->count; i++) {
        if (members->all[i].id == id) {
            return (int)i;
        }
    }
    return -1;
}

int quorum_members_find_address(const struct quorum_members *members, const char *address)
{
    for (size_t i = 0; i < members->count; i++) {
        if (strcmp(members->all[i].address, address) == 0) {
            return (int)i;
        }
    }
    return -1;
}

static bool is_address(const char *text)
{
    const char *colon = strrchr(text, ':');
    char *end;
    unsigned long port;

    if (colon == NULL || colon == text || strpbrk(text, " \t\n") != NULL ||
        strlen(text) >= QUORUM_ADDRESS_BYTES) {
        return false;
    }
    port = strtoul(colon + 1, &end, 10);
    return colon[1] >= '0' && colon[1] <= '9' && *end == '\0' && port <= UINT16_MAX;
}

enum alx_code quorum_members_add(struct quorum_members *members, uint64_t id, const char *address,
                                 bool voter, struct alx_error *err)
{
    size_t at = 0;

    if (!is_address(address)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "\"%.300s\" is not host:port", address);
    }
    if (quorum_members_find_address(members, address) >= 0) {
        return alx_fail(err, ALX_ALREADY_EXISTS, "%s is already a member", address);
    }
    if (id == 0 || quorum_members_find(members, id) >= 0) {
        return alx_fail(err, ALX_ALREADY_EXISTS,
                        "%s has the id of another master: use another name", address);
    }
    if (members->count == QUORUM_MEMBERS_MAX) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "more than %u masters", QUORUM_MEMBERS_MAX);
    }
    while (at < members->count && strcmp(members->all[at].address, address) < 0) {
        at++;
    }
    memmove(&members->all[at + 1], &members->all[at],
            (members->count - at) * sizeof(members->all[0]));
    members->count++;
    members->all[at] = (struct quorum_member){.id = id, .voter = voter};
    (void)snprintf(members->all[at].address, QUORUM_ADDRESS_BYTES, "%s", address);
    return ALX_OK;
}

void quorum_members_remove(struct quorum_members *members, size_t at)
{
    ALX_ASSERT(at < members->count);
    members->count--;
    memmove(&members->all[at], &members->all[at + 1],
            (members->count - at) * sizeof(members->all[0]));
}

size_t quorum_members_voters(const struct quorum_members *members)
{
    size_t voters = 0;

    for (size_t i = 0; i < members->count; i++) {
        voters += members->all[i].voter;
    }
    return voters;
}

size_t quorum_members_pack(const struct quorum_members *members,
                           uint8_t out[QUORUM_MEMBERS_PACKED_MAX])
{
    size_t bytes = HEAD_BYTES;

    memset(out, 0, QUORUM_MEMBERS_PACKED_MAX);
    out[0] = FORMAT;
    le64_put(out + 1, members->count);
    for (size_t i = 0; i < members->count; i++) {
        const struct quorum_member *member = &members->all[i];
        size_t length = strlen(member->address) + 1;

        le64_put(out + bytes, member->id);
        memcpy(out + bytes + 8, member->address, length);
        out[bytes + 8 + length] = member->voter ? ROLE_VOTER : ROLE_STANDBY;
        bytes += 8 + length + 1;
    }
    return (bytes + 7) & ~(size_t)7;
}

enum alx_code quorum_members_unpack(const uint8_t *data, size_t bytes, struct quorum_members *out,
                                    struct alx_error *err)
{
    struct quorum_members members = {0};
    size_t at = HEAD_BYTES;
    uint64_t count = bytes < HEAD_BYTES ? 0 : le64_get(data + 1);

    if (count == 0 || data[0] != FORMAT || count > QUORUM_MEMBERS_MAX) {
        return alx_fail(err, ALX_DATA_LOSS, "a list of masters in the journal is damaged");
    }
    for (uint64_t i = 0; i < count; i++) {
        const uint8_t *address = data + at + 8;
        const uint8_t *end = at + 8 < bytes ? memchr(address, '\0', bytes - at - 8) : NULL;

        if (end == NULL || end + 1 == data + bytes ||
            quorum_members_add(&members, le64_get(data + at), (const char *)address,
                               end[1] == ROLE_VOTER, err) != ALX_OK) {
            return alx_fail(err, ALX_DATA_LOSS, "a list of masters in the journal is damaged");
        }
        at = (size_t)(end + 2 - data);
    }
    *out = members;
    return ALX_OK;
}
