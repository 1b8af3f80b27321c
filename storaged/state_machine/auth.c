/*
 * Stores the auth state (common/auth/state.h) in the engine, and authorizes every command before it
 * is executed. Commands are authorized when they are applied, not when they are proposed. As a
 * result, revoking a permission takes effect at the same log index on all members.
 */
#include "common/auth/decide.h"
#include "common/base/wire.h"
#include "storaged/state_machine/private.h"

static_assert(ENGINE_RECORD_AUTH == MS_AUTH_RECORD_TAG, "apid looks up the header record by name");

/* ---- storage ---- */

static int load_failed(int rc, struct ms_err *err)
{
    return ms_err_set(err, rc, 0, "cannot load the users and roles: %s", ms_status_text(rc));
}

static int load_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    struct ms_wire wire = ms_wire_reader(name, name_bytes);
    uint32_t id;
    int rc;

    ms_auth_wire_record_name(&wire, &id);
    rc =
        ms_wire_is_complete(&wire) ? ms_auth_load_record(ctx, id, value, value_bytes) : MS_ECORRUPT;
    return rc == MS_OK ? MS_OK : load_failed(rc, err);
}

int apply_auth_load(struct apply *apply, struct ms_err *err)
{
    static const uint8_t tag = ENGINE_RECORD_AUTH;
    int rc;

    ms_auth_init(&apply->auth);
    MS_TRY(engine_records_with_prefix(apply->engine, &tag, 1, load_record, &apply->auth, err));
    rc = ms_auth_load_finish(&apply->auth);
    return rc == MS_OK ? MS_OK : load_failed(rc, err);
}

const struct ms_auth *apply_auth(const struct apply *apply)
{
    return &apply->auth;
}

static int put_record(void *ctx, uint32_t id, const uint8_t *value, size_t value_bytes)
{
    const struct apply_step *step = ctx;
    uint8_t name[MS_AUTH_RECORD_NAME_BYTES];
    struct ms_wire wire = ms_wire_writer(name, sizeof(name));

    ms_auth_wire_record_name(&wire, &id);
    return engine_record_put(step->apply->engine, name, sizeof(name), value, value_bytes,
                             step->err);
}

static int remove_record(void *ctx, uint32_t id)
{
    const struct apply_step *step = ctx;
    uint8_t name[MS_AUTH_RECORD_NAME_BYTES];
    struct ms_wire wire = ms_wire_writer(name, sizeof(name));

    ms_auth_wire_record_name(&wire, &id);
    return engine_record_remove(step->apply->engine, name, sizeof(name), step->err);
}

/* ---- changes ---- */

int apply_auth_store(struct apply_step *step, const struct ms_auth_change *change)
{
    const struct ms_auth_records records = {
        .put = put_record, .remove = remove_record, .ctx = step};
    enum ms_result_code code;
    const int rc = ms_auth_apply(&step->apply->auth, change, step->index, &records, &code);

    step->outcome.code = code;
    return rc == MS_ENOMEM ? ms_err_set(step->err, rc, 0, "out of memory changing a user or role")
                           : rc;
}

/* ---- authorization ---- */

struct lease_check {
    struct apply_step *step;
    bool is_committed; /* true if the engine has no uncommitted changes */
    const struct ms_auth_caller *caller;
    int status;
};

static bool check_leased_key(void *ctx, const struct ms_kv *kv)
{
    const struct ms_op put = {.kind = MS_OP_PUT,
                              .range = {.key = kv->key, .key_bytes = kv->key_bytes}};
    const struct ms_auth_request request = {.need = MS_NEED_OP, .op = &put};
    struct lease_check *check = ctx;
    struct apply *apply = check->step->apply;
    struct ms_auth_decision decision;

    apply->keys_visited++;
    check->status = ms_auth_decide(&apply->auth, check->step->command->user, &request, &decision);
    if (check->status == MS_OK && decision.code != MS_RESULT_OK) {
        check->status = MS_EPERM;
    }
    return check->status == MS_OK;
}

/*
 * Checks that the user may write all keys of a lease. A positive result is cached in the lease.
 * Without the cache, attaching n keys to one lease would take O(n^2) time.
 */
static int check_lease(void *ctx, uint64_t id)
{
    static const struct ms_history_pos first;
    struct lease_check *check = ctx;
    struct apply *apply = check->step->apply;
    const struct lease *lease = lease_table_find(apply->lease_table, id);
    const struct lease_writer writer = {.user = check->step->command->user,
                                        .auth_revision = (uint32_t)apply->auth.revoked_revision};

    if (lease == NULL || !ms_auth_sees_lease(*check->caller, lease->owner) ||
        (lease->writer.user == writer.user &&
         lease->writer.auth_revision == writer.auth_revision)) {
        return MS_OK;
    }
    if (!check->is_committed) {
        return MS_EAGAIN;
    }
    MS_TRY(lease_table_keys(apply->engine, id, &first, check_leased_key, check, check->step->err));
    MS_TRY(check->status);
    lease_table_set_writer(apply->lease_table, id, writer);
    return MS_OK;
}

bool apply_may_renew(struct apply *apply, uint32_t user, uint64_t lease)
{
    const struct ms_command command = {
        .kind = MS_COMMAND_LEASE_RENEW, .user = user, .lease.lease = lease};
    struct apply_step step = {.apply = apply, .command = &command};
    struct ms_auth_decision decision;
    /* The check uses only the cache. */
    struct lease_check check = {.step = &step, .is_committed = false, .caller = &decision.caller};
    const struct ms_auth_request request = {
        .need = MS_NEED_COMMAND, .command = &command, .check_lease = check_lease, .ctx = &check};

    return ms_auth_decide(&apply->auth, user, &request, &decision) == MS_OK &&
           decision.code == MS_RESULT_OK;
}

struct ms_auth_caller apply_caller_of(struct apply *apply, uint32_t user)
{
    return ms_auth_caller_of(&apply->auth, user);
}

void apply_auth_on_attach(const struct apply_step *step, uint64_t id)
{
    struct lease_table *leases = step->apply->lease_table;
    const struct lease *lease = step->apply->auth.is_enabled ? lease_table_find(leases, id) : NULL;

    if (lease != NULL && lease->writer.user != step->command->user) {
        lease_table_set_writer(leases, id, (struct lease_writer){.user = MS_USER_ANONYMOUS});
    }
}

/* Makes the key to which access was denied, if there is one, the body of the result. */
static int return_denied_key(struct apply_step *step, struct ms_bytes key)
{
    struct ms_result_writer *bodies = &step->apply->bodies;

    if (key.len_bytes == 0) {
        return MS_OK;
    }
    step->body_offset = bodies->used;
    step->body_bytes = key.len_bytes;
    bodies->limit = bodies->used + key.len_bytes;
    return ms_result_bytes(bodies, key.data, key.len_bytes);
}

int apply_authorize(struct apply_step *step, bool is_committed)
{
    const struct ms_command *command = step->command;
    struct apply *apply = step->apply;
    struct ms_auth_decision decision;
    struct lease_check check = {
        .step = step, .is_committed = is_committed, .caller = &decision.caller};
    struct ms_auth_request request = {.need = MS_NEED_COMMAND,
                                      .command = command,
                                      .op = apply->tree.ops,
                                      .check_lease = check_lease,
                                      .ctx = &check};
    /* Only the node itself proposes commands without a client ID, for example to expire a lease. */
    const uint32_t user = command->id.client_id == 0 ? MS_USER_SYSTEM : command->user;
    int rc;

    if (command->kind == MS_COMMAND_OP) {
        step->outcome.code = apply_op_decode(apply, command);
        if (step->outcome.code != MS_RESULT_OK) {
            return MS_OK;
        }
    }
    MS_TRY_GOTO(out, ms_auth_decide(&apply->auth, user, &request, &decision));
    apply->caller = decision.caller;
    rc = return_denied_key(step, decision.key);
out:
    step->outcome.code = decision.code;
    return rc == MS_ENOMEM ? ms_err_set(step->err, rc, 0, "out of memory authorizing a command")
                           : rc;
}
