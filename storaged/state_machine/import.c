/*
 * Applies MS_COMMAND_IMPORT, which common/kv/import.h describes.
 */
#include "common/kv/import.h"

#include <sys/param.h>

#include "storaged/state_machine/admission.h"
#include "storaged/state_machine/private.h"
#include "storaged/state_machine/sessions.h"

static_assert(MS_IMPORT_NUMBER_MAX < SESSIONS_REVISION_MAX / 4,
              "the revision must be able to grow after an import");

static enum ms_result_code admit_keys(const struct apply *apply, struct ms_import import)
{
    /* The history that a mirror writes names leases that have ended. */
    const enum apply_lease_source source =
        ms_mirror_is_for_standby(import.mirror.action) ? APPLY_LEASE_KEPT : APPLY_LEASE_NAMED;
    enum ms_result_code code = MS_RESULT_OK;

    for (uint32_t i = 0; i < import.key_count && code == MS_RESULT_OK; i++) {
        const struct ms_kv kv = ms_import_next_key(&import);

        code = kv.version != 0 ? apply_admit_put(apply, &kv, NULL, source) : MS_RESULT_OK;
    }
    return code;
}

static enum ms_result_code check_leases(const struct lease_table *leases, struct ms_import import)
{
    size_t count = lease_table_count(leases);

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

/* Keeps the batch of a tenant to that tenant's prefix and leases. */
static enum ms_result_code check_tenant(const struct apply *apply, struct ms_import import)
{
    const struct ms_tenant *tenant =
        ms_tenants_by_id(&apply->auth, (uint32_t)(import.mirror.epoch % MS_TENANT_SLOTS));

    if (tenant == NULL || tenant->settings.state != MS_TENANT_IMPORTING ||
        tenant->settings.first_revision != import.mirror.position.revision) {
        return MS_RESULT_TENANT_NOT_FOUND;
    }
    for (uint32_t i = 0; i < import.key_count; i++) {
        const struct ms_kv kv = ms_import_next_key(&import);

        if (!ms_bytes_has_prefix(ms_bytes_of(kv.key, kv.key_bytes), tenant->prefix)) {
            return MS_RESULT_TENANT_WRITES_OUTSIDE;
        }
    }
    for (uint32_t i = 0; i < import.lease_count; i++) {
        const struct ms_import_lease wanted = ms_import_next_lease(&import);
        const struct lease *lease = lease_table_find(apply->lease_table, wanted.id);

        if (wanted.owner != tenant->settings.id ||
            (lease != NULL && lease->owner != wanted.owner)) {
            return MS_RESULT_LEASE_EXISTS;
        }
    }
    return MS_RESULT_OK;
}

int apply_import_estimate(struct apply_step *step, struct engine_batch_size *batch_size)
{
    const struct ms_command *command = step->command;
    struct ms_import import;

    step->outcome.code = ms_import_decode(command->body, command->body_bytes, &import);
    if (step->outcome.code != MS_RESULT_OK) {
        return MS_OK;
    }
    /*
     * Allow 3 extra operations per key: detaching the key from its old lease, ending that lease,
     * and attaching the key to a new lease. Attaching also needs extra bytes, because it stores a
     * second copy of the key.
     */
    *batch_size = (struct engine_batch_size){
        .operations = 4 * (size_t)import.key_count + import.lease_count + REVISION_TIMES_OPERATIONS,
        .bytes = MIN(command->body_bytes, (size_t)import.key_count * MS_KEY_BYTES_MAX),
        .touches_keys_once =
            !ms_mirror_is_for_standby(import.mirror.action) || import.mirror.part > 0};
    MS_TRY(apply_standby_estimate(step, &import, batch_size));
    if (step->outcome.code == MS_RESULT_OK && import.mirror.action == MS_MIRROR_TENANT) {
        step->outcome.code = check_tenant(step->apply, import);
    }
    if (step->outcome.code == MS_RESULT_OK) {
        step->outcome.code = admit_keys(step->apply, import);
    }
    if (step->outcome.code == MS_RESULT_OK) {
        step->outcome.code = check_leases(step->apply->lease_table, import);
    }
    return MS_OK;
}

int apply_import(struct apply_step *step)
{
    struct apply *apply = step->apply;
    const uint64_t old_revision = step->meta->revision;
    const uint64_t time_ms = apply->times.open.time_ms;
    struct ms_import import;

    /* cannot fail: apply_import_estimate() has validated the batch */
    (void)ms_import_decode(step->command->body, step->command->body_bytes, &import);
    MS_TRY(ms_mirror_is_for_standby(import.mirror.action) ? apply_standby_action(step, &import)
                                                          : apply_import_batch(step, &import));
    if (step->meta->revision == old_revision || time_ms == 0) {
        return MS_OK;
    }
    /* Another cluster wrote these revisions, at times that this log does not tell. */
    MS_TRY(revision_times_end(&apply->times, old_revision, apply->engine, step->err));
    return revision_times_begin(&apply->times, step->meta->revision, time_ms, apply->entry_term,
                                apply->engine, step->err);
}
