#include "common/kv/import.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/le.h"
#include "common/kv/command.h"
#include "common/kv/op.h"

#define OFFSET_ACTION 7
#define FLOOR_MASK    ((UINT64_C(1) << 8 * OFFSET_ACTION) - 1)

static size_t auth_change_bytes(const struct ms_import_mirror *mirror)
{
    return mirror->action == MS_MIRROR_AUTH ? ms_auth_change_encoded_bytes(&mirror->auth_change)
                                            : 0;
}

size_t ms_import_header_bytes(const struct ms_import *import)
{
    const struct ms_import_mirror *mirror = &import->mirror;
    uint8_t position[MS_STANDBY_POSITION_BYTES_MAX];

    if (mirror->action == MS_MIRROR_NONE) {
        return MS_IMPORT_HEADER_BYTES;
    }
    return MS_IMPORT_HEADER_BYTES + MS_IMPORT_MIRROR_BYTES +
           ms_standby_position_encode(&mirror->position, position) + auth_change_bytes(mirror);
}

enum ms_mirror_action ms_import_mirror_action(const uint8_t *data, size_t len_bytes)
{
    return len_bytes > OFFSET_ACTION ? (enum ms_mirror_action)data[OFFSET_ACTION] : MS_MIRROR_NONE;
}

static bool has_items(enum ms_mirror_action action)
{
    return action == MS_MIRROR_NONE || action == MS_MIRROR_WRITE || action == MS_MIRROR_STAGE;
}

bool ms_import_grows_store(const uint8_t *data, size_t len_bytes)
{
    const enum ms_mirror_action action = ms_import_mirror_action(data, len_bytes);

    /*
     * A mirror write without keys or leases does not grow the store: it only records how far the
     * standby has copied. A full standby must accept it to keep reporting its lag.
     */
    if (action == MS_MIRROR_WRITE && len_bytes >= MS_IMPORT_HEADER_BYTES) {
        return ms_le_get_u32(data + 8) != 0 || ms_le_get_u32(data + 12) != 0;
    }
    return has_items(action);
}

static uint8_t *put_mirror(const struct ms_import_mirror *mirror, uint8_t *dst)
{
    uint8_t *position = dst + MS_IMPORT_MIRROR_BYTES;
    const size_t position_bytes = ms_standby_position_encode(&mirror->position, position);

    ms_le_put_u64(dst, mirror->epoch);
    ms_le_put_u64(dst + 8, mirror->time_ms);
    ms_le_put_u32(dst + 16, mirror->part);
    ms_le_put_u16(dst + 20, (uint16_t)position_bytes);
    ms_le_put_u16(dst + 22, (uint16_t)auth_change_bytes(mirror));
    if (mirror->action == MS_MIRROR_AUTH) {
        ms_auth_change_encode(&mirror->auth_change, position + position_bytes);
    }
    return position + position_bytes + auth_change_bytes(mirror);
}

uint8_t *ms_import_put_header(const struct ms_import *import, uint8_t *dst)
{
    ms_le_put_u64(dst, import->floor);
    dst[OFFSET_ACTION] = (uint8_t)import->mirror.action;
    ms_le_put_u32(dst + 8, import->key_count);
    ms_le_put_u32(dst + 12, import->lease_count);
    dst += MS_IMPORT_HEADER_BYTES;
    return import->mirror.action != MS_MIRROR_NONE ? put_mirror(&import->mirror, dst) : dst;
}

static bool has_revisions(const struct ms_import *import)
{
    return import->mirror.action != MS_MIRROR_NONE;
}

static size_t key_header_bytes(const struct ms_import *import)
{
    return MS_IMPORT_KEY_BYTES - (has_revisions(import) ? 0 : sizeof(uint64_t));
}

uint8_t *ms_import_put_key(const struct ms_import *import, const struct ms_kv *kv, uint8_t *dst)
{
    ms_le_put_u32(dst, (uint32_t)kv->key_bytes);
    ms_le_put_u32(dst + 4, (uint32_t)kv->value_bytes);
    ms_le_put_u64(dst + 8, kv->create_revision);
    ms_le_put_u64(dst + 16, kv->version);
    ms_le_put_u64(dst + 24, kv->lease);
    if (has_revisions(import)) {
        ms_le_put_u64(dst + 32, kv->mod_revision);
    }
    dst += key_header_bytes(import);
    if (kv->key_bytes > 0) {
        dst = mempcpy(dst, kv->key, kv->key_bytes);
    }
    return kv->value_bytes > 0 ? mempcpy(dst, kv->value, kv->value_bytes) : dst;
}

uint8_t *ms_import_put_lease(const struct ms_import_lease *lease, uint8_t *dst)
{
    ms_le_put_u64(dst, lease->id);
    ms_le_put_u64(dst + 8, lease->ttl_s);
    ms_le_put_u32(dst + 16, lease->hold_s);
    ms_le_put_u32(dst + 20, lease->action);
    return dst + MS_IMPORT_LEASE_BYTES;
}

struct ms_kv ms_import_next_key(struct ms_import *import)
{
    const uint8_t *at = import->next;
    struct ms_kv kv = {.key = at + key_header_bytes(import),
                       .mod_revision = has_revisions(import) ? ms_le_get_u64(at + 32) : 0,
                       .key_bytes = ms_le_get_u32(at),
                       .value_bytes = ms_le_get_u32(at + 4),
                       .create_revision = ms_le_get_u64(at + 8),
                       .version = ms_le_get_u64(at + 16),
                       .lease = ms_le_get_u64(at + 24)};

    kv.value = kv.key + kv.key_bytes;
    import->next = kv.value + kv.value_bytes;
    return kv;
}

struct ms_import_lease ms_import_next_lease(struct ms_import *import)
{
    const uint8_t *at = import->next;

    import->next += MS_IMPORT_LEASE_BYTES;
    return (struct ms_import_lease){.id = ms_le_get_u64(at),
                                    .ttl_s = ms_le_get_u64(at + 8),
                                    .hold_s = ms_le_get_u32(at + 16),
                                    .action = ms_le_get_u32(at + 20)};
}

static enum ms_result_code check_key(const struct ms_kv *kv, uint64_t floor)
{
    const bool is_deletion =
        kv->version == 0 && kv->create_revision == 0 && kv->lease == 0 && kv->value_bytes == 0;
    const bool is_put = kv->version > 0 && kv->version <= MS_IMPORT_NUMBER_MAX &&
                        kv->create_revision > 0 && kv->create_revision < floor;

    if (kv->key_bytes == 0) {
        return MS_RESULT_EMPTY_KEY;
    }
    if (kv->key_bytes > MS_KEY_BYTES_MAX) {
        return MS_RESULT_KEY_TOO_LONG;
    }
    return is_deletion || is_put ? MS_RESULT_OK : MS_RESULT_INVALID;
}

/* Compares two pointers to the encoded keys of a batch with revisions. */
static int by_revision_and_key(const void *left, const void *right)
{
    const uint8_t *a = *(const uint8_t *const *)left;
    const uint8_t *b = *(const uint8_t *const *)right;
    const int order = memcmp(a + 32, b + 32, sizeof(uint64_t));

    return order != 0 ? order
                      : ms_key_compare(a + MS_IMPORT_KEY_BYTES, ms_le_get_u32(a),
                                       b + MS_IMPORT_KEY_BYTES, ms_le_get_u32(b));
}

/* Returns true if a revision changes one key twice, which no engine can store. */
static bool repeats_a_key(struct ms_import import)
{
    const uint8_t *keys[MS_IMPORT_ITEMS_MAX];

    for (uint32_t i = 0; i < import.key_count; i++) {
        keys[i] = import.next;
        (void)ms_import_next_key(&import);
    }
    qsort((void *)keys, import.key_count, sizeof(keys[0]), by_revision_and_key);
    for (uint32_t i = 1; i < import.key_count; i++) {
        if (by_revision_and_key((const void *)&keys[i - 1], (const void *)&keys[i]) == 0) {
            return true;
        }
    }
    return false;
}

static enum ms_result_code check_keys(const struct ms_import *batch, const uint8_t *end)
{
    const struct ms_import_mirror *mirror = &batch->mirror;
    /* Any other batch holds sorted keys of one revision. */
    const bool is_history = mirror->action == MS_MIRROR_WRITE && mirror->part == 0;
    struct ms_kv last = {.mod_revision = is_history ? 0 : mirror->position.revision};
    struct ms_import import = *batch;
    bool is_sorted = true;

    for (uint32_t i = 0; i < import.key_count; i++) {
        const size_t left_bytes = (size_t)(end - import.next);
        enum ms_result_code code;
        struct ms_kv kv;

        if (left_bytes < key_header_bytes(batch) ||
            left_bytes - key_header_bytes(batch) <
                (uint64_t)ms_le_get_u32(import.next) + ms_le_get_u32(import.next + 4)) {
            return MS_RESULT_INVALID;
        }
        kv = ms_import_next_key(&import);
        code = check_key(&kv, has_revisions(batch) ? kv.mod_revision + 1 : import.floor);
        if (code != MS_RESULT_OK) {
            return code;
        }
        if (kv.mod_revision < last.mod_revision || kv.mod_revision > mirror->position.revision) {
            return MS_RESULT_INVALID;
        }
        is_sorted &= i == 0 || kv.mod_revision > last.mod_revision ||
                     ms_key_compare(last.key, last.key_bytes, kv.key, kv.key_bytes) < 0;
        last = kv;
    }
    return import.next == end && (is_sorted || (is_history && !repeats_a_key(*batch)))
               ? MS_RESULT_OK
               : MS_RESULT_INVALID;
}

static enum ms_result_code check_leases(struct ms_import import, const uint8_t *end)
{
    uint64_t last_id = 0;

    if (import.key_count > 0 ||
        (size_t)(end - import.next) != (size_t)import.lease_count * MS_IMPORT_LEASE_BYTES) {
        return MS_RESULT_INVALID;
    }
    for (uint32_t i = 0; i < import.lease_count; i++) {
        const struct ms_import_lease lease = ms_import_next_lease(&import);

        if (lease.id <= last_id || lease.action > MS_IMPORT_REMOVE) {
            return MS_RESULT_INVALID;
        }
        if (lease.action != MS_IMPORT_REMOVE &&
            (lease.ttl_s == 0 || lease.ttl_s > MS_LEASE_TTL_MAX_S)) {
            return MS_RESULT_LEASE_TTL;
        }
        last_id = lease.id;
    }
    return MS_RESULT_OK;
}

/* Decodes the mirror section at import->next, and moves import->next past it. */
static bool decode_mirror(struct ms_import *import, const uint8_t *end)
{
    struct ms_import_mirror *mirror = &import->mirror;
    const uint8_t *at = import->next;
    size_t position_bytes;
    size_t change_bytes;

    if (mirror->action > MS_MIRROR_ACTION_MAX || end - at < MS_IMPORT_MIRROR_BYTES) {
        return false;
    }
    mirror->epoch = ms_le_get_u64(at);
    mirror->time_ms = ms_le_get_u64(at + 8);
    mirror->part = ms_le_get_u32(at + 16);
    position_bytes = ms_le_get_u16(at + 20);
    change_bytes = ms_le_get_u16(at + 22);
    at += MS_IMPORT_MIRROR_BYTES;
    if ((size_t)(end - at) < position_bytes + change_bytes ||
        !ms_standby_position_decode(at, position_bytes, &mirror->position)) {
        return false;
    }
    at += position_bytes;
    import->next = at + change_bytes;
    return mirror->action == MS_MIRROR_AUTH
               ? ms_auth_change_decode(at, change_bytes, &mirror->auth_change) == MS_OK
               : change_bytes == 0;
}

static bool suits_action(const struct ms_import *import)
{
    const struct ms_import_mirror *mirror = &import->mirror;
    const bool needs_keys = mirror->action == MS_MIRROR_STAGE || mirror->part > 0;

    return mirror->time_ms <= MS_IMPORT_TIME_MS_MAX &&
           mirror->position.revision <= MS_IMPORT_NUMBER_MAX &&
           (!needs_keys || import->key_count > 0) &&
           (has_items(mirror->action) || (import->key_count == 0 && import->lease_count == 0)) &&
           (mirror->action != MS_MIRROR_ATTACH || mirror->position.source_id != 0);
}

enum ms_result_code ms_import_decode(const uint8_t *data, size_t len_bytes, struct ms_import *out)
{
    if (len_bytes < MS_IMPORT_HEADER_BYTES ||
        (ms_le_get_u64(data) & FLOOR_MASK) > MS_IMPORT_NUMBER_MAX) {
        return MS_RESULT_INVALID;
    }
    *out = (struct ms_import){.floor = ms_le_get_u64(data) & FLOOR_MASK,
                              .key_count = ms_le_get_u32(data + 8),
                              .lease_count = ms_le_get_u32(data + 12),
                              .next = data + MS_IMPORT_HEADER_BYTES,
                              .mirror.action = ms_import_mirror_action(data, len_bytes)};
    if (out->mirror.action != MS_MIRROR_NONE &&
        (!decode_mirror(out, data + len_bytes) || !suits_action(out))) {
        return MS_RESULT_INVALID;
    }
    if (out->key_count > MS_IMPORT_ITEMS_MAX || out->lease_count > MS_IMPORT_ITEMS_MAX) {
        return MS_RESULT_TOO_MANY_OPS;
    }
    return out->lease_count > 0 ? check_leases(*out, data + len_bytes)
                                : check_keys(out, data + len_bytes);
}
