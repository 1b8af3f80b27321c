/*
 * Maintains the state of a standby cluster (common/kv/standby.h). A mirror copies another cluster's
 * data to the standby with MS_COMMAND_IMPORT commands. This file applies those commands.
 */
#include <string.h>
#include <sys/param.h>

#include "common/kv/revision_jump.h"
#include "storaged/state_machine/private.h"

static_assert(MS_STANDBY_BYTES_MAX <= SESSIONS_BODY_MAX, "the state must fit in a session body");

static const uint8_t record_name[] = {ENGINE_RECORD_STANDBY};

/* ---- storage ---- */

static int load(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                size_t value_bytes, struct ms_err *err)
{
    (void)name;
    return name_bytes == sizeof(record_name) && ms_standby_decode(value, value_bytes, ctx)
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0, "cannot decode the standby record");
}

int apply_standby_load(struct apply *apply, struct ms_err *err)
{
    return engine_records_with_prefix(apply->engine, record_name, sizeof(record_name), load,
                                      &apply->standby, err);
}

const struct ms_standby *apply_standby(const struct apply *apply)
{
    return &apply->standby;
}

static int store(struct apply_step *step)
{
    uint8_t encoded[MS_STANDBY_BYTES_MAX];

    return engine_record_put(step->apply->engine, record_name, sizeof(record_name), encoded,
                             ms_standby_encode(&step->apply->standby, encoded), step->err);
}

static int return_state(struct apply_step *step)
{
    struct ms_result_writer *bodies = &step->apply->bodies;
    uint8_t encoded[MS_STANDBY_BYTES_MAX];
    int rc;

    step->body_offset = bodies->used;
    step->body_bytes = ms_standby_encode(&step->apply->standby, encoded);
    bodies->limit = bodies->used + step->body_bytes;
    rc = ms_result_bytes(bodies, encoded, step->body_bytes);
    return rc == MS_OK ? MS_OK : ms_err_set(step->err, rc, 0, "out of memory building a result");
}

/* ---- checks ---- */

static bool may_attach(const struct apply_step *step, const struct ms_import_mirror *mirror)
{
    const struct ms_standby *standby = &step->apply->standby;

    if (standby->role == MS_STANDBY_NEVER) {
        return step->meta->revision == 1;
    }
    return standby->role == MS_STANDBY_ACTIVE &&
           standby->position.source_id == mirror->position.source_id &&
           (standby->position.flags & (MS_STANDBY_DIVERGED | MS_STANDBY_FENCING)) !=
               MS_STANDBY_DIVERGED;
}

static bool has_all_writes(const struct ms_standby_position *position)
{
    return (position->flags & (MS_STANDBY_DRAINED | MS_STANDBY_INCONSISTENT)) ==
               MS_STANDBY_DRAINED ||
           ms_standby_is_demoted_primary(position);
}

static bool reuses_a_revision(const struct apply_step *step, struct ms_import import)
{
    return import.key_count > 0 && ms_import_next_key(&import).mod_revision <= step->meta->revision;
}

static enum ms_result_code check_action(const struct apply_step *step,
                                        const struct ms_import_mirror *mirror)
{
    const struct ms_standby *standby = &step->apply->standby;
    const bool is_active = standby->role == MS_STANDBY_ACTIVE;
    const bool is_current = mirror->epoch == standby->epoch;

    switch (mirror->action) {
    case MS_MIRROR_NONE:
    case MS_MIRROR_TENANT:
        return is_active ? MS_RESULT_STANDBY : MS_RESULT_OK;
    case MS_MIRROR_READ:
        return MS_RESULT_OK;
    case MS_MIRROR_DEMOTE:
        return is_current || (mirror->position.flags & MS_STANDBY_FENCING) == 0 ? MS_RESULT_OK
                                                                                : MS_RESULT_FENCED;
    case MS_MIRROR_TAKE_OVER:
        return !is_active || (is_current && has_all_writes(&standby->position)) ? MS_RESULT_OK
                                                                                : MS_RESULT_FENCED;
    case MS_MIRROR_ATTACH:
        return is_current && may_attach(step, mirror) ? MS_RESULT_OK : MS_RESULT_FENCED;
    case MS_MIRROR_WRITE:
    case MS_MIRROR_STAGE:
    case MS_MIRROR_AUTH:
        return is_active && is_current &&
                       (mirror->part == 0 || mirror->part == standby->staged_parts)
                   ? MS_RESULT_OK
                   : MS_RESULT_FENCED;
    case MS_MIRROR_PROMOTE:
        if (is_active && (standby->position.flags & MS_STANDBY_SUPERSEDED) != 0) {
            return MS_RESULT_FENCED;
        }
        return is_active && (standby->position.flags & MS_STANDBY_INCONSISTENT) != 0
                   ? MS_RESULT_INCONSISTENT
                   : MS_RESULT_OK;
    case MS_MIRROR_FORCE_PROMOTE:
        break;
    }
    return MS_RESULT_OK;
}

int apply_standby_estimate(struct apply_step *step, const struct ms_import *import,
                           struct engine_batch_size *batch_size)
{
    const struct ms_import_mirror *mirror = &import->mirror;
    const struct ms_standby *standby = &step->apply->standby;
    const uint64_t staged_bytes = mirror->part > 0 ? standby->staged_bytes : 0;

    step->outcome.code = check_action(step, mirror);
    if (step->outcome.code != MS_RESULT_OK || !ms_mirror_is_for_standby(mirror->action)) {
        return MS_OK;
    }
    if (reuses_a_revision(step, *import)) {
        step->outcome.code = MS_RESULT_FENCED;
        return MS_OK;
    }
    if (mirror->action == MS_MIRROR_STAGE &&
        staged_bytes + apply_staged_bytes(step, import) > MS_STANDBY_STAGED_BYTES_MAX) {
        step->outcome.code = MS_RESULT_TOO_MANY_OPS;
        return MS_OK;
    }
    batch_size->operations += 1 + (size_t)standby->staged_parts;
    batch_size->bytes += MS_STANDBY_BYTES_MAX;
    if (mirror->action == MS_MIRROR_AUTH) {
        batch_size->operations +=
            1 + ms_auth_count_affected(&step->apply->auth, &mirror->auth_change);
        batch_size->bytes += MS_AUTH_HEADER_BYTES;
    }
    if (mirror->action == MS_MIRROR_WRITE && mirror->part > 0) {
        /*
         * Reserve two engine operations for each staged key. Keys with leases need more, so double
         * the estimate if the store has any lease.
         */
        const size_t factor = lease_table_count(step->apply->lease_table) > 0 ? 2 : 1;

        batch_size->operations += 2 * factor * standby->staged_keys;
        batch_size->bytes += factor * staged_bytes;
    }
    return mirror->part > 0 ? apply_staged_check_order(step, *import) : MS_OK;
}

/* ---- actions ---- */

static void become_standby(struct apply_step *step, const struct ms_import_mirror *mirror)
{
    struct ms_standby *standby = &step->apply->standby;

    if (standby->role == MS_STANDBY_NEVER) {
        standby->epoch = mirror->position.mirror_id & ~MS_STANDBY_EPOCH_COUNTER;
    }
    if (standby->role != MS_STANDBY_ACTIVE) {
        standby->role = MS_STANDBY_ACTIVE;
        standby->synced_ms = mirror->time_ms;
        standby->position = (struct ms_standby_position){.flags = 0};
        apply_events_on_standby(step);
    }
    standby->epoch++;
}

static void attach(struct apply_step *step, const struct ms_import_mirror *mirror)
{
    struct ms_standby_position *position = &step->apply->standby.position;

    become_standby(step, mirror);
    if (position->source_id == 0) {
        *position = (struct ms_standby_position){.source_id = mirror->position.source_id,
                                                 .flags = MS_STANDBY_INCONSISTENT};
    } else if ((position->flags & MS_STANDBY_DEMOTED) != 0) {
        /* The cluster that took over has continued this one's history, so no seed is needed. */
        position->revision =
            (position->flags & MS_STANDBY_SUPERSEDED) != 0 ? step->meta->revision : 0;
        position->flags &= MS_STANDBY_INCONSISTENT;
    }
    position->mirror_id = mirror->position.mirror_id;
}

static void demote(struct apply_step *step, const struct ms_import_mirror *mirror)
{
    struct ms_standby_position *position = &step->apply->standby.position;
    const bool was_standby =
        step->apply->standby.role == MS_STANDBY_ACTIVE && !ms_standby_is_demoted_primary(position);

    become_standby(step, mirror);
    /* A superseded cluster keeps the ID by which its takeover is finished or aborted. */
    *position = (struct ms_standby_position){
        .mirror_id = (position->flags & MS_STANDBY_SUPERSEDED) != 0 ? position->mirror_id
                                                                    : mirror->position.mirror_id,
        .source_id = mirror->position.source_id,
        .flags = MS_STANDBY_DEMOTED | (mirror->position.flags & MS_STANDBY_SUPERSEDED) |
                 (was_standby ? MS_STANDBY_WAS_STANDBY : 0) |
                 (position->flags & (MS_STANDBY_INCONSISTENT | MS_STANDBY_SUPERSEDED))};
}

static void promote(struct apply_step *step, const struct ms_import *import)
{
    struct ms_standby *standby = &step->apply->standby;
    const struct ms_standby_position *position = &standby->position;
    const uint64_t highest = MAX(MAX(step->meta->revision, import->floor),
                                 MAX(position->revision, position->source_revision));
    const uint64_t clock_ms = ms_revision_clock_ms(import->mirror.time_ms);

    if (import->mirror.action != MS_MIRROR_TAKE_OVER) {
        /* A source that is restored in this millisecond continues at the jump itself. */
        apply_import_raise(step, ms_revision_jump(clock_ms, highest) + 1);
        standby->position.flags &= ~(uint32_t)MS_STANDBY_DRAINED;
    }
    standby->role = MS_STANDBY_PROMOTED;
    standby->promoted_index = step->index;
    standby->epoch++;
    apply_events_on_standby(step);
}

static int write_batch(struct apply_step *step, const struct ms_import *import)
{
    struct ms_standby *standby = &step->apply->standby;

    /*
     * A batch with leases does not advance the standby's replication position, because the keys
     * that use those leases are still to come.
     */
    if (import->lease_count == 0) {
        standby->position = import->mirror.position;
        if (import->mirror.time_ms != 0) {
            standby->synced_ms = import->mirror.time_ms;
        }
    }
    return apply_import_batch(step, import);
}

static int change_user(struct apply_step *step, const struct ms_auth_change *change)
{
    const struct ms_auth_row *user =
        ms_auth_find(&step->apply->auth, MS_AUTH_ADD_USER, change->name);

    step->apply->standby.position.flags |= MS_STANDBY_COPYING_USERS;
    /*
     * Skip the change if the user already has this password, because every password change
     * invalidates the user's tokens.
     */
    if (change->action == MS_AUTH_CHANGE_PASSWORD && user != NULL &&
        ms_bytes_equal(user->value.argument, change->argument)) {
        return MS_OK;
    }
    return apply_auth_change(step, change);
}

static int run_action(struct apply_step *step, const struct ms_import *import)
{
    switch (import->mirror.action) {
    case MS_MIRROR_WRITE:
        return write_batch(step, import);
    case MS_MIRROR_STAGE:
        return apply_staged_add(step, import);
    case MS_MIRROR_AUTH:
        return change_user(step, &import->mirror.auth_change);
    case MS_MIRROR_ATTACH:
        attach(step, &import->mirror);
        break;
    case MS_MIRROR_DEMOTE:
        demote(step, &import->mirror);
        break;
    case MS_MIRROR_PROMOTE:
    case MS_MIRROR_FORCE_PROMOTE:
    case MS_MIRROR_TAKE_OVER:
        promote(step, import);
        break;
    case MS_MIRROR_NONE:
    case MS_MIRROR_TENANT:
    case MS_MIRROR_READ:
        break;
    }
    return return_state(step);
}

int apply_standby_action(struct apply_step *step, const struct ms_import *import)
{
    const enum ms_mirror_action action = import->mirror.action;

    if (action == MS_MIRROR_READ ||
        (ms_mirror_is_promotion(action) && step->apply->standby.role != MS_STANDBY_ACTIVE)) {
        return return_state(step);
    }
    /*
     * Discard any unfinished multi-part write, unless this action is its next part. Otherwise the
     * action could end a lease that is still needed by a key of the unfinished write.
     */
    if (import->mirror.part == 0) {
        MS_TRY(apply_staged_discard(step));
    }
    MS_TRY(run_action(step, import));
    return store(step);
}
