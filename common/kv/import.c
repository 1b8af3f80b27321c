#include "common/kv/import.h"

#include <stdlib.h>

#include "common/kv/command.h"
#include "common/kv/op.h"
#include "common/kv/tenant.h"

static MS_WIRE_INLINE void wire_header(struct ms_wire *wire, struct ms_import *import)
{
    MS_WIRE_NUMBER(wire, &import->floor, ms_wire_le, 7);
    MS_WIRE_U8(wire, &import->mirror.action);
    MS_WIRE_U32(wire, &import->key_count);
    MS_WIRE_U32(wire, &import->lease_count);
}

static void wire_mirror(struct ms_wire *wire, struct ms_import_mirror *mirror)
{
    const bool has_change = mirror->action == MS_MIRROR_AUTH;
    size_t position_bytes = ms_standby_position_encode(&mirror->position, NULL);
    size_t change_bytes = has_change ? ms_auth_change_encoded_bytes(&mirror->auth_change) : 0;
    size_t start;

    if (mirror->action == MS_MIRROR_NONE) {
        return;
    }
    MS_WIRE_U64(wire, &mirror->epoch);
    MS_WIRE_U64(wire, &mirror->time_ms);
    MS_WIRE_U32(wire, &mirror->part);
    MS_WIRE_U16(wire, &position_bytes);
    MS_WIRE_U16(wire, &change_bytes);
    start = wire->used_bytes;
    ms_standby_position_wire(wire, &mirror->position);
    ms_wire_require(wire, wire->used_bytes == start + position_bytes);
    if (has_change) {
        ms_auth_change_wire(wire, &mirror->auth_change);
    }
    ms_wire_require(wire, wire->used_bytes == start + position_bytes + change_bytes);
}

static MS_WIRE_INLINE void wire_key(struct ms_wire *wire, struct ms_kv *kv, bool has_revision)
{
    MS_WIRE_U32(wire, &kv->key_bytes);
    MS_WIRE_U32(wire, &kv->value_bytes);
    MS_WIRE_U64(wire, &kv->create_revision);
    MS_WIRE_U64(wire, &kv->version);
    MS_WIRE_U64(wire, &kv->lease);
    if (has_revision) {
        MS_WIRE_U64(wire, &kv->mod_revision);
    }
    ms_wire_borrow(wire, &kv->key, &kv->key_bytes);
    ms_wire_borrow(wire, &kv->value, &kv->value_bytes);
}

static void wire_lease(struct ms_wire *wire, struct ms_import_lease *lease)
{
    MS_WIRE_U64(wire, &lease->id);
    MS_WIRE_U64(wire, &lease->ttl_s);
    MS_WIRE_U32(wire, &lease->hold_s);
    MS_WIRE_U16(wire, &lease->action);
    MS_WIRE_U16(wire, &lease->owner);
}

static bool has_revisions(const struct ms_import *import)
{
    return import->mirror.action != MS_MIRROR_NONE;
}

size_t ms_import_header_bytes(const struct ms_import *import)
{
    struct ms_wire wire = ms_wire_sizer();

    wire_header(&wire, (struct ms_import *)import);
    wire_mirror(&wire, (struct ms_import_mirror *)&import->mirror);
    return wire.used_bytes;
}

enum ms_mirror_action ms_import_mirror_action(const uint8_t *data, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct ms_import import = {0};

    wire_header(&wire, &import);
    return import.mirror.action;
}

static bool has_items(enum ms_mirror_action action)
{
    return !ms_mirror_is_for_standby(action) || action == MS_MIRROR_WRITE ||
           action == MS_MIRROR_STAGE;
}

bool ms_import_has_leases(const uint8_t *data, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct ms_import import = {0};

    wire_header(&wire, &import);
    return import.lease_count > 0;
}

bool ms_import_grows_store(const uint8_t *data, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);
    struct ms_import import = {0};

    wire_header(&wire, &import);
    /*
     * A mirror write without keys or leases does not grow the store: it only records how far the
     * standby has copied. A full standby must accept it to keep reporting its lag.
     */
    if (import.mirror.action == MS_MIRROR_WRITE && !wire.has_failed) {
        return import.key_count != 0 || import.lease_count != 0;
    }
    return has_items(import.mirror.action);
}

uint8_t *ms_import_put_header(const struct ms_import *import, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, ms_import_header_bytes(import));

    wire_header(&wire, (struct ms_import *)import);
    wire_mirror(&wire, (struct ms_import_mirror *)&import->mirror);
    return dst + wire.used_bytes;
}

uint8_t *ms_import_put_key(const struct ms_import *import, const struct ms_kv *kv, uint8_t *dst)
{
    struct ms_wire wire =
        ms_wire_writer(dst, MS_IMPORT_KEY_BYTES + kv->key_bytes + kv->value_bytes);

    wire_key(&wire, (struct ms_kv *)kv, has_revisions(import));
    return dst + wire.used_bytes;
}

uint8_t *ms_import_put_lease(const struct ms_import_lease *lease, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, MS_IMPORT_LEASE_BYTES);

    wire_lease(&wire, (struct ms_import_lease *)lease);
    return dst + wire.used_bytes;
}

/* Decodes a key whose bounds check_keys() has already checked. */
static struct ms_kv key_at(const uint8_t *at, bool has_revision)
{
    struct ms_wire wire = ms_wire_reader(at, SIZE_MAX);
    struct ms_kv kv = {0};

    wire_key(&wire, &kv, has_revision);
    return kv;
}

struct ms_kv ms_import_next_key(struct ms_import *import)
{
    const struct ms_kv kv = key_at(import->next, has_revisions(import));

    import->next = kv.value + kv.value_bytes;
    return kv;
}

struct ms_import_lease ms_import_next_lease(struct ms_import *import)
{
    struct ms_wire wire = ms_wire_reader(import->next, MS_IMPORT_LEASE_BYTES);
    struct ms_import_lease lease = {0};

    wire_lease(&wire, &lease);
    import->next += wire.used_bytes;
    return lease;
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
    const struct ms_kv a = key_at(*(const uint8_t *const *)left, true);
    const struct ms_kv b = key_at(*(const uint8_t *const *)right, true);
    const int order = (a.mod_revision > b.mod_revision) - (a.mod_revision < b.mod_revision);

    return order != 0 ? order : ms_key_compare(a.key, a.key_bytes, b.key, b.key_bytes);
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

static enum ms_result_code check_keys(const struct ms_import *batch, size_t len_bytes)
{
    const struct ms_import_mirror *mirror = &batch->mirror;
    /* Any other batch holds sorted keys of one revision. */
    const bool is_history = mirror->action == MS_MIRROR_WRITE && mirror->part == 0;
    struct ms_kv last = {.mod_revision = is_history ? 0 : mirror->position.revision};
    struct ms_wire wire = ms_wire_reader(batch->next, len_bytes);
    bool is_sorted = true;

    for (uint32_t i = 0; i < batch->key_count; i++) {
        enum ms_result_code code;
        struct ms_kv kv = {0};

        wire_key(&wire, &kv, has_revisions(batch));
        if (wire.has_failed) {
            return MS_RESULT_INVALID;
        }
        code = check_key(&kv, has_revisions(batch) ? kv.mod_revision + 1 : batch->floor);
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
    return ms_wire_is_complete(&wire) && (is_sorted || (is_history && !repeats_a_key(*batch)))
               ? MS_RESULT_OK
               : MS_RESULT_INVALID;
}

static enum ms_result_code check_leases(struct ms_import import, size_t len_bytes)
{
    uint64_t last_id = 0;

    if (import.key_count > 0 || len_bytes != (size_t)import.lease_count * MS_IMPORT_LEASE_BYTES) {
        return MS_RESULT_INVALID;
    }
    for (uint32_t i = 0; i < import.lease_count; i++) {
        const struct ms_import_lease lease = ms_import_next_lease(&import);

        if (lease.id <= last_id || lease.action > MS_IMPORT_REMOVE ||
            lease.owner > MS_TENANTS_MAX) {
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

static bool suits_action(const struct ms_import *import)
{
    const struct ms_import_mirror *mirror = &import->mirror;
    const bool needs_keys = mirror->action == MS_MIRROR_STAGE || mirror->part > 0;

    return mirror->action <= MS_MIRROR_ACTION_MAX && mirror->time_ms <= MS_IMPORT_TIME_MS_MAX &&
           mirror->position.revision <= MS_IMPORT_NUMBER_MAX &&
           (!needs_keys || import->key_count > 0) &&
           (has_items(mirror->action) || (import->key_count == 0 && import->lease_count == 0)) &&
           (mirror->action != MS_MIRROR_ATTACH || mirror->position.source_id != 0);
}

enum ms_result_code ms_import_decode(const uint8_t *data, size_t len_bytes, struct ms_import *out)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    *out = (struct ms_import){0};
    wire_header(&wire, out);
    wire_mirror(&wire, &out->mirror);
    if (wire.has_failed || out->floor > MS_IMPORT_NUMBER_MAX || !suits_action(out)) {
        return MS_RESULT_INVALID;
    }
    out->next = data + wire.used_bytes;
    if (out->key_count > MS_IMPORT_ITEMS_MAX || out->lease_count > MS_IMPORT_ITEMS_MAX) {
        return MS_RESULT_TOO_MANY_OPS;
    }
    return out->lease_count > 0 ? check_leases(*out, ms_wire_left_bytes(&wire))
                                : check_keys(out, ms_wire_left_bytes(&wire));
}
