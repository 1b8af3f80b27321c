/*
 * Describes the outcomes of store calls in the audit log. All API front ends share this code.
 *
 * Only keys, names and numbers are recorded. Values and password hashes never are.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "apid/store/private.h"
#include "common/kv/auth_change.h"
#include "common/kv/import.h"

#define LEASE_TEXT_BYTES 17

/* A record, with storage for the text of its lease ID. */
struct line {
    struct ms_audit_record record;
    char lease[LEASE_TEXT_BYTES];
};

/* ---- outcomes ---- */

static const char *error_of(uint32_t code)
{
    static const char *const texts[] = {
#define RESULT(name, number, outcome, grpc, rest, audit) audit,
#include "common/kv/results.def"
    };

    return texts[code <= MS_RESULT_CODE_MAX ? code : MS_RESULT_INVALID];
}

static bool is_denial(const struct store_result *result)
{
    return result != NULL && result->status == STORE_OK &&
           ms_result_outcome(result->code) == MS_OUTCOME_DENIED;
}

static bool is_success(const struct store_result *result)
{
    return result != NULL && result->status == STORE_OK && result->code == MS_RESULT_OK;
}

bool store_is_outcome_unknown(const struct store_result *result)
{
    return result->status >= STORE_TIMEOUT ||
           (result->status == STORE_OK && ms_result_outcome(result->code) == MS_OUTCOME_UNKNOWN);
}

/* `result` is NULL if the call was canceled. */
static void set_outcome(struct ms_audit_record *record, const struct store_result *result)
{
    static const char *const outcomes[] = {[MS_OUTCOME_OK] = MS_AUDIT_OK,
                                           [MS_OUTCOME_FAILED] = MS_AUDIT_FAILED,
                                           [MS_OUTCOME_DENIED] = MS_AUDIT_DENIED,
                                           [MS_OUTCOME_UNKNOWN] = MS_AUDIT_UNKNOWN};

    if (result == NULL) {
        ms_audit_set_outcome(record, MS_AUDIT_UNKNOWN, "canceled");
    } else if (result->status >= STORE_TIMEOUT) {
        ms_audit_set_outcome(record, MS_AUDIT_UNKNOWN,
                             result->status == STORE_TIMEOUT ? "timed out" : "result lost");
    } else if (result->status != STORE_OK) {
        ms_audit_set_outcome(record, MS_AUDIT_FAILED, "unavailable");
    } else {
        ms_audit_set_outcome(record, outcomes[ms_result_outcome(result->code)],
                             error_of(result->code));
    }
}

/* Returns true if the call was rejected before it could enter the Raft log. */
static bool was_not_proposed(const struct store_result *result)
{
    return result != NULL && result->status != STORE_OK && !store_is_outcome_unknown(result);
}

/* ---- operations ---- */

static void set_range(struct ms_audit_record *record, const struct ms_key_range *range)
{
    ms_audit_set_bytes(record, MS_AUDIT_KEY, range->key, range->key_bytes);
    ms_audit_set_bytes(record, MS_AUDIT_RANGE_END, range->end, range->end_bytes);
}

static void set_lease(struct line *line, uint64_t lease)
{
    if (lease != 0) {
        (void)snprintf(line->lease, sizeof(line->lease), "%016" PRIx64, lease);
        ms_audit_set_text(&line->record, MS_AUDIT_LEASE, line->lease);
    }
}

static bool starts_at(const struct ms_key_range *range, struct ms_bytes key)
{
    return key.len_bytes == 0 ||
           ms_key_compare(range->key, range->key_bytes, key.data, key.len_bytes) == 0;
}

/*
 * Returns the first range in an operation tree that starts at `key`, or NULL. If `key` is empty,
 * any range matches. A transaction's operations are searched before its compares.
 */
static const struct ms_key_range *find_range(const struct ms_op *op, struct ms_bytes key)
{
    const struct ms_key_range *found = NULL;

    if (op->kind != MS_OP_TXN) {
        return starts_at(&op->range, key) ? &op->range : NULL;
    }
    for (size_t i = 0; found == NULL && i < op->txn.success.count; i++) {
        found = find_range(&op->txn.success.ops[i], key);
    }
    for (size_t i = 0; found == NULL && i < op->txn.failure.count; i++) {
        found = find_range(&op->txn.failure.ops[i], key);
    }
    for (size_t i = 0; found == NULL && i < op->txn.compare_count; i++) {
        found = starts_at(&op->txn.compares[i].range, key) ? &op->txn.compares[i].range : NULL;
    }
    return found;
}

void store_audit_request(const struct audit_origin *origin, const struct ms_op *op,
                         const struct store_result *result)
{
    struct ms_audit_record record = {0};
    struct ms_bytes denied_key = {0};
    const struct ms_key_range *range;

    if (is_denial(result)) {
        denied_key = (struct ms_bytes){result->body, result->body_bytes};
    }
    range = op != NULL ? find_range(op, denied_key) : NULL;
    if (range != NULL) {
        set_range(&record, range);
    }
    set_outcome(&record, result);
    audit_write(origin, &record);
}

void store_audit_denial(const struct audit_origin *origin, const struct ms_op *op,
                        const struct store_result *result)
{
    if (origin != NULL && is_denial(result)) {
        store_audit_request(origin, op, result);
    }
}

struct writes {
    const struct audit_origin *origin;
    const struct store_result *result;
    size_t count; /* number of records written so far */
};

static void record_op(struct writes *writes, const struct ms_op *op,
                      const struct ms_op_result *executed);

static void record_branch(struct writes *writes, const struct ms_op_list *branch,
                          const struct ms_op_result *txn)
{
    struct ms_result_list results = {0};
    struct ms_op_result executed;

    if (txn != NULL) {
        results = txn->list;
    }
    for (size_t i = 0; i < branch->count; i++) {
        const bool has_result = txn != NULL && ms_result_list_next(&results, &executed);

        record_op(writes, &branch->ops[i], has_result ? &executed : NULL);
    }
}

/*
 * Writes an audit record for each write in `op` that was executed. `executed` is the result of
 * `op`. If it is NULL, the writes of both branches of each transaction are recorded.
 */
static void record_op(struct writes *writes, const struct ms_op *op,
                      const struct ms_op_result *executed)
{
    struct line line = {0};

    if (op->kind == MS_OP_TXN) {
        if (executed == NULL || (executed->flags & MS_OP_RESULT_SUCCEEDED) != 0) {
            record_branch(writes, &op->txn.success, executed);
        }
        if (executed == NULL || (executed->flags & MS_OP_RESULT_SUCCEEDED) == 0) {
            record_branch(writes, &op->txn.failure, executed);
        }
        return;
    }
    if (op->kind == MS_OP_RANGE) {
        return;
    }
    ms_audit_set_text(&line.record, MS_AUDIT_OPERATION,
                      op->kind == MS_OP_PUT ? "Put" : "DeleteRange");
    set_range(&line.record, &op->range);
    set_outcome(&line.record, writes->result);
    if (op->kind == MS_OP_PUT && (op->flags & MS_OP_OWN_LEASE) != 0) {
        ms_audit_set_number(&line.record, MS_AUDIT_TTL, op->put.lease);
    } else if (op->kind == MS_OP_PUT) {
        set_lease(&line, op->put.lease);
    } else if (executed != NULL) {
        ms_audit_set_number(&line.record, MS_AUDIT_DELETED, executed->keys);
    }
    if (executed != NULL) {
        ms_audit_set_number(&line.record, MS_AUDIT_REVISION, writes->result->op->revision);
    }
    audit_write(writes->origin, &line.record);
    writes->count++;
}

static void record_tree(const struct audit_origin *origin, const struct ms_op *op,
                        const struct store_result *result)
{
    struct writes writes = {.origin = origin, .result = result};

    if (result == NULL || store_is_outcome_unknown(result)) {
        record_op(&writes, op, NULL);
    } else if (!is_success(result)) {
        store_audit_request(origin, op, result);
    } else {
        record_op(&writes, op, result->op);
        if (writes.count == 0 && (result->op->flags & MS_OP_RESULT_SUCCEEDED) == 0) {
            store_audit_request(origin, op,
                                &(struct store_result){.code = MS_RESULT_CONDITION_FAILED});
        }
    }
}

/* ---- other commands ---- */

static void describe_auth_change(struct ms_audit_record *record, const struct ms_command *command)
{
    static const char *const access_names[] = {
        [MS_AUTH_READ] = "read", [MS_AUTH_WRITE] = "write", [MS_AUTH_READ_WRITE] = "readwrite"};
    struct ms_auth_change change;
    struct ms_key_range range;

    if (ms_auth_change_decode(command->body, command->body_bytes, &change) != MS_OK) {
        return;
    }
    switch (change.action) {
    case MS_AUTH_GRANT_ROLE:
    case MS_AUTH_REVOKE_ROLE:
        ms_audit_set_bytes(record, MS_AUDIT_ROLE, change.argument.data, change.argument.len_bytes);
        [[fallthrough]];
    case MS_AUTH_ADD_USER:
    case MS_AUTH_DELETE_USER:
    case MS_AUTH_CHANGE_PASSWORD:
        ms_audit_set_bytes(record, MS_AUDIT_TARGET_USER, change.name.data, change.name.len_bytes);
        break;
    case MS_AUTH_GRANT_PERMISSION:
    case MS_AUTH_REVOKE_PERMISSION:
        range = ms_auth_change_range(&change);
        set_range(record, &range);
        ms_audit_set_text(record, MS_AUDIT_DETAIL, access_names[change.access]);
        [[fallthrough]];
    case MS_AUTH_ADD_ROLE:
    case MS_AUTH_DELETE_ROLE:
        ms_audit_set_bytes(record, MS_AUDIT_ROLE, change.name.data, change.name.len_bytes);
        break;
    case MS_AUTH_ENABLE:
    case MS_AUTH_DISABLE:
    case MS_AUTH_ADD_TOKEN_KEY:
    case MS_AUTH_SET_TENANT:
    case MS_AUTH_REMOVE_TENANT:
    case MS_AUTH_SET_TENANT_DEFAULTS:
    case MS_AUTH_RESET_TENANT_DEFAULTS:
        break;
    }
}

static void describe_tenant(struct ms_audit_record *record, const struct ms_command *command)
{
    static const char *const operations[] = {[MS_TENANT_ADD] = "TenantAdd",
                                             [MS_TENANT_SET] = "TenantSet",
                                             [MS_TENANT_SET_DEFAULTS] = "TenantDefaults"};
    static const char *const states[] = {[MS_TENANT_ACTIVE] = "active",
                                         [MS_TENANT_SUSPENDED] = "suspended",
                                         [MS_TENANT_IMPORTING] = "importing"};
    struct ms_tenant_request request;

    if (!ms_tenant_request_decode(ms_bytes_of(command->body, command->body_bytes), &request)) {
        return;
    }
    ms_audit_set_text(record, MS_AUDIT_OPERATION, operations[request.action]);
    ms_audit_set_text(record, MS_AUDIT_DETAIL, states[request.state]);
    ms_audit_set_bytes(record, MS_AUDIT_ROLE, request.name.data, request.name.len_bytes);
    ms_audit_set_bytes(record, MS_AUDIT_KEY, request.prefix.data, request.prefix.len_bytes);
    ms_audit_set_bytes(record, MS_AUDIT_TARGET_USER, request.user.data, request.user.len_bytes);
}

static void describe_alarm(struct ms_audit_record *record, const struct ms_command *command)
{
    static const char *const kinds[] = {[MS_ALARM_NO_SPACE] = "NOSPACE",
                                        [MS_ALARM_CORRUPT] = "CORRUPT"};
    static const char *const operations[] = {[MS_ALARM_ACTIVATE] = "AlarmActivate",
                                             [MS_ALARM_DEACTIVATE] = "AlarmDeactivate"};

    ms_audit_set_text(record, MS_AUDIT_OPERATION, operations[command->alarm_action]);
    ms_audit_set_number(record, MS_AUDIT_MEMBER, command->alarm.member);
    ms_audit_set_text(record, MS_AUDIT_DETAIL, kinds[command->alarm.kind]);
}

static void describe_grant(struct line *line, const struct ms_command *command,
                           const struct store_result *result)
{
    struct ms_lease_result lease = {.lease = command->lease.lease, .ttl_s = command->lease.ttl_s};

    if (is_success(result)) {
        /*
         * If the result is malformed, record the lease ID that was requested. The API front end
         * reports the error.
         */
        (void)ms_lease_result_decode(result->body, result->body_bytes, &lease);
    }
    ms_audit_set_text(&line->record, MS_AUDIT_OPERATION, "LeaseGrant");
    ms_audit_set_number(&line->record, MS_AUDIT_TTL, lease.ttl_s);
    set_lease(line, lease.lease);
}

/*
 * Returns true if a command from `metastorectl mirror` only reads or updates the mirror's position,
 * and writes no keys or leases. A mirror sends such commands continually.
 */
static bool is_mirror_report(const struct ms_command *command)
{
    const enum ms_mirror_action action =
        ms_import_mirror_action(command->body, command->body_bytes);

    return action == MS_MIRROR_READ || (action == MS_MIRROR_WRITE &&
                                        !ms_import_grows_store(command->body, command->body_bytes));
}

static void describe_revision(struct line *line, const struct store_result *result)
{
    if (is_success(result)) {
        ms_audit_set_number(&line->record, MS_AUDIT_REVISION, result->revision);
    }
}

static void describe_key(struct line *line, const struct ms_command *command,
                         const struct store_result *result)
{
    ms_audit_set_bytes(&line->record, MS_AUDIT_KEY, command->key, command->key_bytes);
    describe_revision(line, result);
    if (is_success(result) && command->kind == MS_COMMAND_DELETE) {
        ms_audit_set_number(&line->record, MS_AUDIT_DELETED, 1);
    }
}

/* Adds a command's details to its record. Returns false if the command is not to be recorded. */
static bool describe_command(struct line *line, const struct ms_command *command,
                             const struct store_result *result)
{
    switch (command->kind) {
#define NO_DETAILS (void)0
#define AUDIT(describe) \
    describe;           \
    return true
#define AUDIT_UNLESS(is_routine, describe)    \
    if ((is_routine) && !is_denial(result)) { \
        return false;                         \
    }                                         \
    AUDIT(describe)
#define COMMAND(name, number, encoding, version, permission, rejected, raftd, apid, audit, ...) \
    case number:                                                                                \
        audit;
#include "common/kv/commands.def"
    }
    return true;
}

void audit_records_proposal(const struct store_call *call, const struct store_result *result)
{
    const struct store_proposal *proposal = (const struct store_proposal *)call;
    struct line line = {0};

    if (was_not_proposed(result) || !describe_command(&line, &proposal->command, result)) {
        return;
    }
    if (proposal->command.kind == MS_COMMAND_OP) {
        record_tree(call->origin, proposal->op, result);
        return;
    }
    set_outcome(&line.record, result);
    audit_write(call->origin, &line.record);
}

void audit_records_member_change(const struct store_call *call, const struct store_result *result)
{
    const struct store_member_change *change = (const struct store_member_change *)call;
    struct ms_audit_record record = {0};

    ms_audit_set_member_change(&record, change->operation, change->id);
    ms_audit_set_bytes(&record, MS_AUDIT_DETAIL, change->peer_url, change->peer_url_bytes);
    if (result == NULL || result->status != STORE_OK || result->code == MS_MEMBER_OK) {
        set_outcome(&record, result);
    } else {
        ms_audit_set_text(&record, MS_AUDIT_OUTCOME,
                          result->code == MS_MEMBER_UNKNOWN ? MS_AUDIT_UNKNOWN : MS_AUDIT_FAILED);
        ms_audit_set_bytes(&record, MS_AUDIT_ERROR, result->body, result->body_bytes);
    }
    audit_write(call->origin, &record);
}

void audit_records_backup(const struct store_call *call, const struct store_result *result)
{
    /*
     * Write the audit record at the first chunk rather than at the end of the download. The client
     * has received data from then on, even if it disconnects.
     */
    if (is_denial(result) ||
        (is_success(result) && ((const struct store_backup *)call)->offset == result->body_bytes)) {
        store_audit_request(call->origin, NULL, result);
    }
}
