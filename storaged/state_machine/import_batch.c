/*
 * Writes the keys and leases of an import batch, for an import and for a standby alike.
 *
 * Keys that must become visible together but do not fit in one log entry are split into parts,
 * which are staged: each part's command body is stored as a metadata record. The record's name is
 * ENGINE_RECORD_STAGED followed by the big-endian part number. The last part writes all keys in one
 * revision.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/wire.h"
#include "common/kv/import.h"
#include "storaged/state_machine/private.h"

#define PART_NAME_BYTES 5

/* ---- keys and leases ---- */

/* Writes one change. *next_sub is the first free sub-revision of the store's present revision. */
static int import_key(struct apply_step *step, const struct ms_kv *kv, uint32_t *next_sub)
{
    const bool has_revision = kv->mod_revision != 0;
    struct engine_change change = {.kv = *kv, .tombstone = kv->version == 0};
    struct ms_kv old;
    const int rc =
        engine_find_without_value(step->apply->engine, kv->key, kv->key_bytes, &old, step->err);

    /* A seed has the deletions at the compact revision, but not the keys that they delete. */
    if (rc != MS_OK && (rc != MS_ENOENT || (change.tombstone && !has_revision))) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    /* The engines take version 1 to mean a new key, so the version of an existing key must rise. */
    if (rc == MS_OK && !change.tombstone) {
        change.kv.version = MAX(kv->version, old.version + 1);
    }
    if (!has_revision) {
        change.kv.mod_revision = step->meta->revision + (*next_sub == 0);
    }
    change.sub = change.kv.mod_revision == step->meta->revision ? *next_sub : 0;
    *next_sub = change.sub + 1;
    step->meta->revision = change.kv.mod_revision;
    step->outcome.flags |= OUTCOME_WROTE;
    return apply_change(step, &change, rc == MS_OK ? &old : NULL);
}

static bool note_key(void *ctx, const struct ms_kv *kv)
{
    (void)kv;
    *(bool *)ctx = true;
    return false;
}

static int import_lease(struct apply_step *step, const struct ms_import_lease *wanted)
{
    static const struct ms_history_pos first;
    struct lease_table *leases = step->apply->lease_table;
    struct engine *engine = step->apply->engine;
    const struct lease lease = {.node = {.id = wanted->id},
                                .ttl_s = wanted->ttl_s,
                                .remaining_s = wanted->hold_s > wanted->ttl_s ? wanted->hold_s : 0,
                                .renewal_index = step->index,
                                .owner = (uint16_t)wanted->owner};
    bool has_keys = false;

    if (lease_table_find(leases, wanted->id) == NULL) {
        return wanted->action == MS_IMPORT_REMOVE
                   ? MS_OK
                   : lease_table_grant(leases, engine, &lease, step->err);
    }
    if (wanted->action != MS_IMPORT_REMOVE) {
        return lease_table_replace(leases, engine, &lease, step->err);
    }
    MS_TRY(lease_table_keys(engine, wanted->id, &first, note_key, &has_keys, step->err));
    return has_keys ? MS_OK : lease_table_revoke(leases, engine, wanted->id, step->err);
}

static int import_keys(struct apply_step *step, struct ms_import import, uint32_t *sub)
{
    for (uint32_t i = 0; i < import.key_count; i++) {
        struct ms_kv kv = ms_import_next_key(&import);

        kv.mod_revision = import.mirror.action == MS_MIRROR_TENANT ? 0 : kv.mod_revision;
        MS_TRY(import_key(step, &kv, sub));
    }
    return MS_OK;
}

/* ---- staged keys ---- */

/* A part of an import, loaded from its ENGINE_RECORD_STAGED record. The caller frees `body`. */
struct part {
    uint8_t *body;
    struct ms_import import;
};

static void name_part(uint32_t number, uint8_t name[PART_NAME_BYTES])
{
    struct ms_wire wire = ms_wire_writer(name, PART_NAME_BYTES);

    ms_wire_constant(&wire, ENGINE_RECORD_STAGED, 1);
    MS_WIRE_BE32(&wire, &number);
}

static int copy_part(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    struct part *part = ctx;

    (void)name;
    if (name_bytes != PART_NAME_BYTES || value_bytes == 0) {
        return ms_err_set(err, MS_ECORRUPT, 0, "a record of staged keys is invalid");
    }
    part->body = malloc(value_bytes);
    if (part->body == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory reading staged keys");
    }
    memcpy(part->body, value, value_bytes);
    return ms_import_decode(part->body, value_bytes, &part->import) == MS_RESULT_OK
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0, "cannot decode a record of staged keys");
}

static int read_part(const struct apply_step *step, uint32_t number, struct part *part)
{
    uint8_t name[PART_NAME_BYTES];

    name_part(number, name);
    *part = (struct part){.body = NULL};
    MS_TRY(engine_records_with_prefix(step->apply->engine, name, sizeof(name), copy_part, part,
                                      step->err));
    return part->import.key_count == 0
               ? ms_err_set(step->err, MS_ECORRUPT, 0, "a record of staged keys is missing")
               : MS_OK;
}

int apply_staged_check_order(struct apply_step *step, struct ms_import import)
{
    const struct ms_kv first = ms_import_next_key(&import);
    struct ms_kv last = {.key = NULL};
    struct part previous;
    int rc;

    MS_TRY_GOTO(out, read_part(step, import.mirror.part - 1, &previous));
    for (uint32_t i = 0; i < previous.import.key_count; i++) {
        last = ms_import_next_key(&previous.import);
    }
    if (last.mod_revision != first.mod_revision ||
        ms_key_compare(last.key, last.key_bytes, first.key, first.key_bytes) >= 0) {
        step->outcome.code = MS_RESULT_INVALID;
    }
out:
    free(previous.body);
    return rc;
}

uint64_t apply_staged_bytes(const struct apply_step *step, const struct ms_import *import)
{
    return (uint64_t)(step->command->body + step->command->body_bytes - import->next);
}

int apply_staged_add(struct apply_step *step, const struct ms_import *import)
{
    struct ms_standby *standby = &step->apply->standby;
    uint8_t name[PART_NAME_BYTES];

    name_part(standby->staged_parts++, name);
    standby->staged_keys += import->key_count;
    standby->staged_bytes += apply_staged_bytes(step, import);
    return engine_record_put(step->apply->engine, name, sizeof(name), step->command->body,
                             step->command->body_bytes, step->err);
}

int apply_staged_discard(struct apply_step *step)
{
    struct ms_standby *standby = &step->apply->standby;
    uint8_t name[PART_NAME_BYTES];

    for (uint32_t number = 0; number < standby->staged_parts; number++) {
        name_part(number, name);
        MS_TRY(engine_record_remove(step->apply->engine, name, sizeof(name), step->err));
    }
    standby->staged_parts = 0;
    standby->staged_keys = 0;
    standby->staged_bytes = 0;
    return MS_OK;
}

/* Writes the keys of one staged part. */
static int import_part(struct apply_step *step, uint32_t number, uint32_t *sub)
{
    struct part part;
    int rc;

    MS_TRY_GOTO(out, read_part(step, number, &part));
    rc = import_keys(step, part.import, sub);
out:
    free(part.body);
    return rc;
}

/* ---- the batch ---- */

void apply_import_raise(struct apply_step *step, uint64_t floor)
{
    struct ms_store_meta *meta = step->meta;

    if (meta->compact_revision < floor) {
        meta->revision = MAX(meta->revision, floor);
        meta->compact_revision = floor;
        history_size_drop(&step->apply->history_size, floor);
    }
}

int apply_import_batch(struct apply_step *step, const struct ms_import *import)
{
    struct ms_import leases = *import;
    uint32_t sub = 0;

    if (import->mirror.action == MS_MIRROR_NONE) {
        apply_import_raise(step, import->floor);
    }
    for (uint32_t i = 0; i < leases.lease_count; i++) {
        const struct ms_import_lease lease = ms_import_next_lease(&leases);

        MS_TRY(import_lease(step, &lease));
    }
    for (uint32_t number = 0; number < step->apply->standby.staged_parts; number++) {
        MS_TRY(import_part(step, number, &sub));
    }
    MS_TRY(apply_staged_discard(step));
    MS_TRY(import_keys(step, *import, &sub));
    if (import->mirror.action == MS_MIRROR_WRITE && import->lease_count == 0) {
        step->meta->revision = MAX(step->meta->revision, import->mirror.position.revision);
        apply_import_raise(step, MIN(import->floor, step->meta->revision));
    }
    return MS_OK;
}
