/*
 * Applies MS_COMMAND_IMPORT, which common/kv/import.h describes.
 */
#include "common/kv/import.h"

#include <sys/param.h>

#include "storaged/apply/private.h"
#include "storaged/apply/sessions.h"

_Static_assert(MS_IMPORT_NUMBER_MAX < SESSIONS_REVISION_MAX / 4,
               "the revision must be able to grow after an import");

static enum ms_result_code check_leases(const struct lease_table *leases, struct ms_import import)
{
    size_t count = lease_table_count(leases);

    for (uint32_t i = 0; i < import.key_count; i++) {
        const uint64_t id = ms_import_next_key(&import).lease;
        const struct lease *lease = id != 0 ? lease_table_find(leases, id) : NULL;

        /*
         * An imported key may not use another key's private lease. That lease ends with its own
         * key, which could happen before the imported key is attached.
         */
        if (id != 0 && (lease == NULL || lease->is_key_owned)) {
            return MS_RESULT_LEASE_NOT_FOUND;
        }
    }
    for (uint32_t i = 0; i < import.lease_count; i++) {
        const struct ms_import_lease lease = ms_import_next_lease(&import);
        const bool exists = lease_table_find(leases, lease.id) != NULL;

        if (lease.action == MS_IMPORT_RENEW && !exists) {
            return MS_RESULT_LEASE_NOT_FOUND;
        }
        count += lease.action == MS_IMPORT_GRANT && !exists;
    }
    return count > LEASES_MAX ? MS_RESULT_TOO_MANY_LEASES : MS_RESULT_OK;
}

/*
 * Returns true if this mirror write may have to delete keys and create them again. Each mirrored
 * key must end up with the same version as in the source. A put cannot lower a key's version, so a
 * key whose local version is too high is deleted first.
 */
static bool recreates_keys(const struct ms_import_mirror *mirror)
{
    return mirror->action == MS_MIRROR_WRITE && mirror->part == 0 &&
           (mirror->position.flags & MS_STANDBY_COPYING_KEYS) != 0;
}

int apply_import_estimate(struct apply_step *step, struct engine_batch_size *batch_size)
{
    const struct ms_command *command = step->command;
    struct ms_import import;
    size_t changes;
    int rc;

    step->outcome.code = ms_import_decode(command->body, command->body_bytes, &import);
    if (step->outcome.code != MS_RESULT_OK) {
        return MS_OK;
    }
    changes = recreates_keys(&import.mirror) ? 2 : 1;
    /*
     * Allow 3 extra operations per key: detaching the key from its old lease, ending that lease,
     * and attaching the key to a new lease. Attaching also needs extra bytes, because it stores a
     * second copy of the key.
     */
    *batch_size = (struct engine_batch_size){
        .operations = (3 + changes) * import.key_count + import.lease_count,
        .bytes = changes * MIN(command->body_bytes, (size_t)import.key_count * MS_KEY_BYTES_MAX),
        .touches_keys_once = changes == 1};
    rc = apply_standby_estimate(step, &import, batch_size);
    if (rc == MS_OK && step->outcome.code == MS_RESULT_OK) {
        step->outcome.code = check_leases(step->apply->lease_table, import);
    }
    return rc;
}

static int import_key(struct apply_step *step, const struct ms_kv *kv, uint32_t *sub)
{
    struct engine_change change = {.kv = *kv, .sub = *sub, .tombstone = kv->version == 0};
    struct ms_kv old;
    const int rc =
        engine_find_without_value(step->apply->engine, kv->key, kv->key_bytes, &old, step->err);

    if (rc != MS_OK && (rc != MS_ENOENT || change.tombstone)) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    if (rc == MS_OK && !change.tombstone) {
        /*
         * The key already exists, so its version must increase. Keeping an imported version of 1
         * would be wrong, because the engines take version 1 to mean a new key.
         */
        change.kv.version = MAX(kv->version, old.version + 1);
    }
    change.kv.mod_revision = step->meta->revision + 1;
    (*sub)++;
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
                                .renewal_index = step->index};
    bool has_keys = false;
    int rc;

    if (lease_table_find(leases, wanted->id) == NULL) {
        return wanted->action == MS_IMPORT_REMOVE
                   ? MS_OK
                   : lease_table_grant(leases, engine, &lease, step->err);
    }
    if (wanted->action != MS_IMPORT_REMOVE) {
        return lease_table_replace(leases, engine, &lease, step->err);
    }
    rc = lease_table_keys(engine, wanted->id, &first, note_key, &has_keys, step->err);
    return rc == MS_OK && !has_keys ? lease_table_revoke(leases, engine, wanted->id, step->err)
                                    : rc;
}

int apply_import_keys(struct apply_step *step, struct ms_import import, uint32_t *sub)
{
    int rc = MS_OK;

    for (uint32_t i = 0; rc == MS_OK && i < import.key_count; i++) {
        const struct ms_kv kv = ms_import_next_key(&import);

        rc = import_key(step, &kv, sub);
    }
    return rc;
}

static void end_revision(struct apply_step *step, uint32_t change_count)
{
    if (change_count > 0) {
        step->meta->revision++;
        step->outcome.flags |= OUTCOME_WROTE;
    }
}

static int delete_higher_versions(struct apply_step *step, struct ms_import import)
{
    uint32_t sub = 0;
    int rc = MS_OK;

    for (uint32_t i = 0; rc == MS_OK && i < import.key_count; i++) {
        const struct ms_kv kv = ms_import_next_key(&import);
        const struct ms_kv deletion = {.key = kv.key, .key_bytes = kv.key_bytes};
        struct ms_kv old;

        rc = engine_find(step->apply->engine, kv.key, kv.key_bytes, &old, step->err);
        if (rc == MS_ENOENT) {
            rc = MS_OK;
        } else if (rc == MS_OK && kv.version != 0 && kv.version <= old.version) {
            rc = import_key(step, &deletion, &sub);
        }
    }
    end_revision(step, sub);
    return rc;
}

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
    int rc = MS_OK;

    apply_import_raise(step, import->floor);
    for (uint32_t i = 0; rc == MS_OK && i < leases.lease_count; i++) {
        const struct ms_import_lease lease = ms_import_next_lease(&leases);

        rc = import_lease(step, &lease);
    }
    if (rc == MS_OK) {
        rc = recreates_keys(&import->mirror) ? delete_higher_versions(step, *import)
                                             : apply_standby_write_staged(step, &sub);
    }
    if (rc == MS_OK) {
        rc = apply_import_keys(step, *import, &sub);
    }
    end_revision(step, sub);
    return rc;
}

int apply_import(struct apply_step *step)
{
    struct ms_import import;

    /* cannot fail: apply_import_estimate() has validated the batch */
    (void)ms_import_decode(step->command->body, step->command->body_bytes, &import);
    return import.mirror.action == MS_MIRROR_NONE ? apply_import_batch(step, &import)
                                                  : apply_standby_action(step, &import);
}
