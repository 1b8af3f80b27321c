/*
 * Single-key puts and deletes, optionally conditional. These are the most frequent commands.
 */
#include <sys/param.h>

#include "storaged/engine/state_hash.h"
#include "storaged/state_machine/admission.h"
#include "storaged/state_machine/private.h"

/* Returns true if the command's condition holds. current is NULL if the key does not exist. */
static bool condition_holds(const struct ms_command *command, const struct ms_kv *current)
{
    switch (command->condition) {
    case MS_CONDITION_NONE:
        return true;
    case MS_CONDITION_MOD_REVISION:
        return current != NULL && current->mod_revision == command->revision;
    case MS_CONDITION_ABSENT:
        return current == NULL;
    case MS_CONDITION_PRESENT:
        return current != NULL;
    }
    return false;
}

int apply_change(struct apply_step *step, const struct engine_change *change,
                 const struct ms_kv *old)
{
    struct engine *engine = step->apply->engine;
    const uint64_t stored_bytes =
        change->kv.key_bytes + change->kv.value_bytes + HISTORY_SIZE_VERSION_BYTES;
    struct engine_change replacing = *change;
    struct ms_kv before = {0};
    uint64_t history_bytes =
        change->tombstone ? change->kv.key_bytes + HISTORY_SIZE_VERSION_BYTES : 0;

    if (old != NULL) {
        history_bytes += change->kv.key_bytes + old->value_bytes + HISTORY_SIZE_VERSION_BYTES;
        /*
         * Copy only the numeric fields, because engine_change() may invalidate the pointers in
         * `old`.
         */
        before.lease = old->lease;
        before.mod_revision = old->mod_revision;
        before.sub = old->sub;
    }
    live_size_change(&step->apply->live_size, change, old);
    if (step->apply->auth.tenant_count > 0) {
        tenant_usage_change(&step->apply->tenant_usage, &step->apply->auth, change, old,
                            history_bytes);
    }
    step->apply->running_sum += state_hash_change(change);
    replacing.old = old;
    MS_TRY(engine_change(engine, &replacing, step->err));
    if (before.lease != 0) {
        MS_TRY(lease_table_detach(engine, &before, step->err));
        if (before.lease != change->kv.lease) {
            MS_TRY(apply_release_key_lease(step, before.lease));
        }
    }
    if (change->kv.lease != 0) {
        struct ms_kv kv = change->kv;

        kv.sub = change->sub;
        MS_TRY(lease_table_attach(engine, &kv, step->err));
        apply_auth_on_attach(step, kv.lease);
    }
    step->meta->keys += (old == NULL ? 1 : 0) - (change->tombstone ? 1 : 0);
    step->apply->history_size.stored_bytes += stored_bytes;
    history_size_sample(&step->apply->history_size,
                        ms_bytes_of(change->kv.key, change->kv.key_bytes),
                        MAX(stored_bytes, history_bytes));
    if (history_bytes > 0) {
        history_size_add(&step->apply->history_size, change->kv.mod_revision, history_bytes);
    }
    return MS_OK;
}

static int do_put(struct apply_step *step, const struct ms_kv *current)
{
    const struct ms_command *command = step->command;
    uint64_t revision = step->meta->revision + 1;
    const struct engine_change change = {
        .kv =
            {
                .key = command->key,
                .key_bytes = command->key_bytes,
                .value = command->value,
                .value_bytes = command->value_bytes,
                .create_revision = current == NULL ? revision : current->create_revision,
                .mod_revision = revision,
                .version = current == NULL ? 1 : current->version + 1,
            },
    };
    struct apply_growth growth = {0};

    apply_grow(&growth, &change.kv, current);
    step->outcome.code = apply_admit_put(step->apply, &change.kv, current, APPLY_LEASE_NAMED);
    if (step->outcome.code == MS_RESULT_OK) {
        step->outcome.code = apply_admit_growth(step->apply, &growth);
    }
    if (step->outcome.code == MS_RESULT_OK) {
        MS_TRY(apply_change(step, &change, current));
        step->meta->revision = revision;
    }
    return MS_OK;
}

static int do_delete(struct apply_step *step, const struct ms_kv *current)
{
    const struct engine_change change = {
        .kv =
            {
                .key = step->command->key,
                .key_bytes = step->command->key_bytes,
                .mod_revision = step->meta->revision + 1,
            },
        .tombstone = true,
    };

    MS_TRY(apply_change(step, &change, current));
    step->meta->revision++;
    return MS_OK;
}

int apply_key_command(struct apply_step *step)
{
    const struct ms_command *command = step->command;
    struct ms_kv kv;
    const struct ms_kv *current = &kv;
    int rc = engine_find_without_value(step->apply->engine, command->key, command->key_bytes, &kv,
                                       step->err);

    if (rc == MS_ENOENT) {
        current = NULL;
    } else if (rc != MS_OK) {
        return rc;
    }
    if (!condition_holds(command, current)) {
        step->outcome.code = MS_RESULT_CONDITION_FAILED;
        return MS_OK;
    }
    if (command->kind == MS_COMMAND_DELETE && current == NULL) {
        step->outcome.code = MS_RESULT_NOT_FOUND;
        return MS_OK;
    }
    step->outcome.code = MS_RESULT_OK;
    return command->kind == MS_COMMAND_PUT ? do_put(step, current) : do_delete(step, current);
}
