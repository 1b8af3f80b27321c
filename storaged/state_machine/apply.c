/*
 * The state machine object: loads its state from the engine, and commits changes to the engine.
 * batch.c groups log entries into engine batches, and command.c applies each command.
 *
 * Revisions are counted as in etcd: the store starts at revision 1, and each operation that changes
 * the store increments the revision.
 */
#include "storaged/state_machine/apply.h"

#include <stdlib.h>

#include "common/node/version.h"
#include "common/status/status_page.h"
#include "storaged/state_machine/private.h"

static int load_state(struct apply *apply, struct ms_err *err)
{
#define LOADED(call) MS_TRY(call);
#define NOT_LOADED
#define RECORD(name, tag, hashed, restored, exported, mirrored, loaded) loaded
#include "common/kv/records.def"
    return MS_OK;
}

int apply_create(struct engine *engine, struct apply **out, struct ms_err *err)
{
    struct apply *apply = calloc(1, sizeof(*apply));
    int rc;

    if (apply == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "state machine: out of memory");
    }
    apply->engine = engine;
    apply->keys = malloc(APPLY_KEYS_BYTES);
    if (apply->keys == NULL || sessions_create(&apply->sessions) != MS_OK ||
        lease_table_create(&apply->lease_table) != MS_OK) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "state machine: out of memory");
        goto fail;
    }
    MS_TRY_GOTO(fail, load_state(apply, err));
    *out = apply;
    return MS_OK;

fail:
    apply_destroy(apply);
    return rc;
}

void apply_destroy(struct apply *apply)
{
    if (apply == NULL) {
        return;
    }
    apply_conf_drop(apply, UINT64_MAX);
    ms_result_writer_fini(&apply->bodies);
    ms_result_writer_fini(&apply->stored_body);
    ms_result_writer_fini(&apply->plan.kept_values);
    ms_auth_fini(&apply->auth);
    lease_table_destroy(apply->lease_table);
    sessions_destroy(apply->sessions);
    free(apply->keys);
    free(apply);
}

static void publish_flag(struct ms_status_value *out, bool is_set, raft_index applied)
{
    /* A restarted storaged can be behind the engine file that apid still reads. */
    if (applied > ms_status_get(out)) {
        ms_status_set(out, is_set ? applied : 0);
    }
}

void apply_publish(struct apply *apply, struct ms_storaged_status *out, raft_index applied)
{
    const uint32_t flags =
        apply->standby.role == MS_STANDBY_ACTIVE ? apply->standby.position.flags : 0;

    apply->status = out;
    publish_flag(&out->superseded_index, (flags & MS_STANDBY_SUPERSEDED) != 0, applied);
    publish_flag(&out->seeding_index, (flags & MS_STANDBY_COPYING_KEYS) != 0, applied);
    for (size_t i = 0; i < apply->auth.tenant_count; i++) {
        const uint32_t id = ms_tenants_at(&apply->auth, i)->settings.id;
        const struct tenant_counters *counters = &apply->tenant_usage.by_id[id];

        ms_status_set(&out->tenants[id].bytes, counters->bytes);
        ms_status_set(&out->tenants[id].keys, counters->keys);
        ms_status_set(&out->tenants[id].leases, lease_table_count_owned(apply->lease_table, id));
        ms_status_set(&out->tenants[id].history_bytes, counters->history_bytes);
    }
}

int apply_commit(struct apply *apply, const struct ms_store_meta *meta, struct ms_err *err)
{
    int rc;

    MS_TRY_GOTO(out, sessions_flush(apply->sessions, apply->engine, err));
    MS_TRY_GOTO(out, history_size_store(&apply->history_size, apply->engine, err));
    /*
     * Store the live size only from cluster version 2 on. At version 1, release 0.4.0 might take
     * this state over, and change keys without updating the stored size.
     */
    if (apply->cluster_version >= MS_CLUSTER_VERSION_2) {
        MS_TRY_GOTO(out, live_size_store(&apply->live_size, apply->engine, err));
    }
    MS_TRY_GOTO(out, tenant_usage_store(&apply->tenant_usage, apply->engine, err));
    MS_TRY_GOTO(out, apply_revision_bump_store(apply, meta, err));
    MS_TRY_GOTO(out, apply_conf_store(apply, meta->applied, err));
    if (apply->status != NULL) {
        apply_publish(apply, apply->status, meta->applied);
    }
    MS_TRY_GOTO(out, engine_commit(apply->engine, meta, err));
    apply->is_batch_open = false;
    apply_conf_drop(apply, meta->applied);
    if (apply->check_began && apply->on_check != NULL) {
        apply->on_check(apply->on_check_ctx);
    }
out:
    apply->check_began = false;
    return rc;
}

void apply_counters(const struct apply *apply, struct apply_counters *out)
{
    *out = apply->counters;
}

struct lease_table *apply_leases(struct apply *apply)
{
    return apply->lease_table;
}

const struct history_size *apply_history_size(const struct apply *apply)
{
    return &apply->history_size;
}

const struct tenant_usage *apply_tenant_usage(const struct apply *apply)
{
    return &apply->tenant_usage;
}

struct live_size *apply_live_size(struct apply *apply)
{
    return &apply->live_size;
}

int apply_next_result(struct apply *apply, uint64_t client_id, uint64_t from_seq,
                      struct apply_result *out, struct ms_err *err)
{
    struct apply_result result = {.duplicate = true};
    struct op_outcome outcome = {0};
    uint64_t seq;
    int rc;

    do {
        if (!sessions_next(apply->sessions, client_id, from_seq, &seq, &outcome)) {
            return MS_ENOENT;
        }
        from_seq = seq + 1;
    } while ((outcome.flags & OUTCOME_BODY_OMITTED) != 0);
    result.id = (struct ms_op_id){.client_id = client_id, .seq = seq};
    result.revision = outcome.revision;
    result.code = outcome.code;
    if ((outcome.flags & OUTCOME_BODY_STORED) != 0) {
        apply->stored_body.used = 0;
        apply->stored_body.limit = SESSIONS_BODY_MAX;
        rc = sessions_body(apply->engine, result.id, &apply->stored_body, err);
        if (rc == MS_ENOENT) {
            return ms_err_set(err, MS_ECORRUPT, 0, "the body of a stored result is missing");
        }
        MS_TRY(rc);
        result.body = apply->stored_body.data;
        result.body_bytes = apply->stored_body.used;
    }
    *out = result;
    return MS_OK;
}

const struct timeline *apply_timeline(const struct apply *apply)
{
    return &apply->timeline;
}
