/*
 * Reference model: a deliberately simple implementation of the state machine, using plain arrays.
 * The results of every engine are compared with this model.
 *
 * The model does not use the real state machine's engines, write batches, transaction execution
 * plans or metadata records. This file implements leases, compaction, alarms and deduplication.
 * reference_op.h implements keys and operations.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_REFERENCE_H
#define METASTORE_TESTS_UNIT_STORAGED_ENGINE_ROCKS_REFERENCE_H

#include "tests/unit/storaged/engine/rocks/reference_op.h"

/* ---- commands other than operations -------------------------------------------------------- */

/* Executes a PUT or DELETE of one key. */
static inline enum ms_result_code
reference_key_command(struct reference *reference, const struct ms_command *command, uint64_t seed)
{
    struct reference_key *key = reference_find(reference, command->key, command->key_bytes);
    const struct reference_version *current = reference_at(key, 0);
    bool holds = true;

    cr_assert_not_null(key);
    switch (command->condition) {
    case MS_CONDITION_NONE:
        break;
    case MS_CONDITION_MOD_REVISION:
        holds = current != NULL && current->revision == command->revision;
        break;
    case MS_CONDITION_ABSENT:
        holds = current == NULL;
        break;
    case MS_CONDITION_PRESENT:
        holds = current != NULL;
        break;
    }
    if (!holds) {
        return MS_RESULT_CONDITION_FAILED;
    }
    if (command->kind == MS_COMMAND_DELETE && current == NULL) {
        return MS_RESULT_NOT_FOUND;
    }
    reference_add(reference, key,
                  (struct reference_version){.value = command->kind == MS_COMMAND_PUT ? seed : 0});
    reference_finish(reference, true);
    return MS_RESULT_OK;
}

/* Compacts the history, removing versions that can no longer be read. */
static inline enum ms_result_code reference_compact(struct reference *reference, uint64_t revision)
{
    if (revision > reference->revision) {
        return MS_RESULT_FUTURE_REVISION;
    }
    if (revision <= reference->compact_revision) {
        return MS_RESULT_COMPACTED;
    }
    reference->compact_revision = revision;
    for (size_t n = 0; n < REFERENCE_KEYS; n++) {
        struct reference_key *key = &reference->keys[n];
        size_t old = 0;

        while (old + 1 < key->count && key->versions[old + 1].revision <= revision) {
            old++;
        }
        key->count -= old;
        if (old > 0) {
            memmove(key->versions, key->versions + old, key->count * sizeof(key->versions[0]));
        }
    }
    return MS_RESULT_OK;
}

/* Appends a lease's id and TTL to the expected response data of the current command. */
static inline void reference_lease_body(struct reference *reference,
                                        const struct reference_lease *lease)
{
    const struct ms_lease_result result = {.lease = lease->id, .ttl_s = lease->ttl_s};
    uint8_t encoded[MS_LEASE_RESULT_BYTES];

    ms_lease_result_encode(&result, encoded);
    REFERENCE_MUST(ms_result_bytes(&reference->body, encoded, sizeof(encoded)));
}

/* Removes a lease and deletes the keys attached to it. */
static inline enum ms_result_code reference_revoke(struct reference *reference,
                                                   struct reference_lease *lease)
{
    for (size_t n = 0; n < REFERENCE_KEYS; n++) {
        struct reference_key *key = &reference->keys[n];
        const struct reference_version *current = reference_at(key, 0);

        if (current != NULL && current->lease == lease->id) {
            reference_add(reference, key, (struct reference_version){.value = 0});
        }
    }
    lease->id = 0;
    reference_finish(reference, true);
    return MS_RESULT_OK;
}

/* Creates a lease. `index` is the log index of the command. */
static inline enum ms_result_code reference_grant(struct reference *reference,
                                                  const struct ms_lease_command *command,
                                                  raft_index index)
{
    if (command->ttl_s == 0 || command->ttl_s > MS_LEASE_TTL_MAX_S) {
        return MS_RESULT_LEASE_TTL;
    }
    if (reference_lease(reference, command->lease) != NULL) {
        return MS_RESULT_LEASE_EXISTS;
    }
    for (size_t i = 0;; i++) {
        struct reference_lease *lease = &reference->leases[i];

        cr_assert_lt(i, REFERENCE_LEASES);
        if (lease->id == 0) {
            *lease = (struct reference_lease){
                .id = command->lease, .ttl_s = command->ttl_s, .renewal_index = index};
            reference_lease_body(reference, lease);
            return MS_RESULT_OK;
        }
    }
}

/* Executes any lease command. */
static inline enum ms_result_code reference_lease_command(struct reference *reference,
                                                          const struct ms_command *command,
                                                          raft_index index)
{
    struct reference_lease *lease = reference_lease(reference, command->lease.lease);

    if (command->kind == MS_COMMAND_LEASE_GRANT) {
        return reference_grant(reference, &command->lease, index);
    }
    if (command->kind == MS_COMMAND_LEASE_CHECKPOINT) {
        for (size_t i = 0; i < ms_command_checkpoint_count(command); i++) {
            struct ms_lease_checkpoint checkpoint;

            ms_command_checkpoint(command, i, &checkpoint);
            lease = reference_lease(reference, checkpoint.lease);
            if (lease != NULL && lease->renewal_index == checkpoint.renewal_index &&
                checkpoint.remaining_s <= lease->ttl_s) {
                lease->remaining_s = checkpoint.remaining_s;
            }
        }
        return MS_RESULT_OK;
    }
    if (lease == NULL) {
        return MS_RESULT_LEASE_NOT_FOUND;
    }
    if (command->kind == MS_COMMAND_LEASE_RENEW) {
        lease->remaining_s = 0;
        lease->renewal_index = index;
        reference_lease_body(reference, lease);
        return MS_RESULT_OK;
    }
    if (command->kind == MS_COMMAND_LEASE_EXPIRE &&
        lease->renewal_index != command->lease.renewal_index) {
        return MS_RESULT_LEASE_RENEWED;
    }
    return reference_revoke(reference, lease);
}

/* ---- alarms -------------------------------------------------------------------------------- */

/* Appends an alarm to the expected response data of the current command. */
static inline void reference_alarm_body(struct reference *reference, const struct ms_alarm *alarm)
{
    uint8_t encoded[MS_ALARM_BYTES];

    ms_alarm_encode(alarm, encoded);
    REFERENCE_MUST(ms_result_bytes(&reference->body, encoded, sizeof(encoded)));
}

/* Executes a command that lists, activates or deactivates alarms. */
static inline void reference_alarm(struct reference *reference, const struct ms_command *command)
{
    const struct ms_alarm *wanted = &command->alarm;
    struct ms_alarm kept[MS_ALARMS_MAX];
    size_t kept_count = 0;

    for (size_t i = 0; i < reference->alarm_count; i++) {
        const struct ms_alarm *alarm = &reference->alarms[i];
        bool same = alarm->member == wanted->member && alarm->kind == wanted->kind;

        if (command->alarm_action == MS_ALARM_GET
                ? wanted->kind == MS_ALARM_ANY || wanted->kind == alarm->kind
                : same) {
            reference_alarm_body(reference, alarm);
        }
        if (command->alarm_action != MS_ALARM_DEACTIVATE || !same) {
            kept[kept_count++] = *alarm;
        }
    }
    if (command->alarm_action == MS_ALARM_ACTIVATE && reference->body.used == 0) {
        reference_alarm_body(reference, wanted);
        kept[kept_count++] = *wanted;
    }
    memcpy(reference->alarms, kept, kept_count * sizeof(kept[0]));
    reference->alarm_count = kept_count;
}

/* Returns true if `op` contains a put in any branch. */
static inline bool reference_has_put(const struct ms_op *op)
{
    bool found = op->kind == MS_OP_PUT;

    for (size_t i = 0; op->kind == MS_OP_TXN && i < op->txn.success.count; i++) {
        found = found || reference_has_put(&op->txn.success.ops[i]);
    }
    for (size_t i = 0; op->kind == MS_OP_TXN && i < op->txn.failure.count; i++) {
        found = found || reference_has_put(&op->txn.failure.ops[i]);
    }
    return found;
}

/* Returns the error with which the active alarms reject a command, or MS_RESULT_OK. */
static inline enum ms_result_code reference_check_alarms(const struct reference *reference,
                                                         const struct ms_command *command,
                                                         const struct ms_op *op)
{
    bool puts = command->kind == MS_COMMAND_PUT || command->kind == MS_COMMAND_LEASE_GRANT ||
                (op != NULL && ms_op_check(op) == MS_RESULT_OK && reference_has_put(op));
    bool changes = puts || command->kind == MS_COMMAND_OP || command->kind == MS_COMMAND_DELETE ||
                   command->kind == MS_COMMAND_LEASE_REVOKE ||
                   (command->kind == MS_COMMAND_COMPACT && command->id.client_id != 0);
    enum ms_result_code code = MS_RESULT_OK;

    for (size_t i = 0; i < reference->alarm_count; i++) {
        if (reference->alarms[i].kind == MS_ALARM_CORRUPT && changes) {
            return MS_RESULT_CORRUPT;
        }
        if (reference->alarms[i].kind == MS_ALARM_NO_SPACE && puts) {
            code = MS_RESULT_NO_SPACE;
        }
    }
    return code;
}

/* ---- deduplication ------------------------------------------------------------------------- */

/* A generated command. For MS_COMMAND_OP, `op` is the decoded body. */
struct reference_command {
    struct ms_command command;
    const struct ms_op *op;
    uint64_t seed; /* For MS_COMMAND_PUT, the seed from which the value is generated. */
};

/* Executes a command without deduplication. */
static inline enum ms_result_code reference_execute(struct reference *reference,
                                                    const struct reference_command *wanted,
                                                    raft_index index,
                                                    uint64_t (*seed_of)(const struct ms_op *op))
{
    const struct ms_command *command = &wanted->command;
    enum ms_result_code alarmed = reference_check_alarms(reference, command, wanted->op);

    if (alarmed != MS_RESULT_OK) {
        return alarmed;
    }
    switch (command->kind) {
    case MS_COMMAND_PUT:
    case MS_COMMAND_DELETE:
        return reference_key_command(reference, command, wanted->seed);
    case MS_COMMAND_COMPACT:
        return reference_compact(reference, command->revision);
    case MS_COMMAND_OP:
        return reference_op(reference, wanted->op, seed_of);
    case MS_COMMAND_ALARM:
        reference_alarm(reference, command);
        return MS_RESULT_OK;
    case MS_COMMAND_LEASE_GRANT:
    case MS_COMMAND_LEASE_REVOKE:
    case MS_COMMAND_LEASE_RENEW:
    case MS_COMMAND_LEASE_EXPIRE:
    case MS_COMMAND_LEASE_CHECKPOINT:
        return reference_lease_command(reference, command, index);
    default: /* The model has only keys, leases and alarms. */
        return MS_RESULT_OK;
    }
}

/* The expected result of a command. */
struct reference_result {
    bool has_result;
    bool duplicate;
    enum ms_result_code code;
    uint64_t revision;
    /* The expected response data, which is valid until the next command is applied. */
    const uint8_t *body;
    size_t body_bytes;
};

/*
 * Applies the command at log index `index`, with deduplication, and stores the expected result in
 * *out.
 */
static inline void reference_apply(struct reference *reference,
                                   const struct reference_command *wanted, raft_index index,
                                   uint64_t (*seed_of)(const struct ms_op *op),
                                   struct reference_result *out)
{
    const struct ms_command *command = &wanted->command;
    struct reference_client *client = &reference->clients[(command->id.client_id + 2) % 3];
    struct reference_saved_result *saved = &client->results[command->id.seq % REFERENCE_KEPT];
    uint64_t watermark = command->ack_seq < command->id.seq ? command->ack_seq : command->id.seq;

    *out =
        (struct reference_result){.has_result = command->id.client_id != 0, .code = MS_RESULT_OK};
    reference->body.used = 0;
    reference->body.limit = MS_RESULT_BODY_MAX;
    reference->oldest_revision = reference->revision;
    if (!out->has_result) {
        (void)reference_execute(reference, wanted, index, seed_of);
        return;
    }
    if (command->id.seq < client->watermark) {
        out->duplicate = true;
        out->code = MS_RESULT_ALREADY_ACKED;
        out->revision = reference->revision;
        return;
    }
    if (watermark > client->watermark) {
        client->watermark = watermark;
    }
    out->duplicate = saved->seq == command->id.seq;
    if (!out->duplicate) {
        saved->seq = command->id.seq;
        saved->code = reference_execute(reference, wanted, index, seed_of);
        saved->revision = reference->revision;
        saved->oldest_revision = reference->oldest_revision;
        saved->body_bytes = reference->body.used;
        saved->body = realloc(saved->body, saved->body_bytes + 1);
        cr_assert_not_null(saved->body);
        if (saved->body_bytes > 0) {
            memcpy(saved->body, reference->body.data, saved->body_bytes);
        }
    }
    out->code = saved->code;
    out->revision = saved->revision;
    out->body = saved->body;
    out->body_bytes = saved->body_bytes;
    if (out->duplicate && saved->body_bytes > SESSIONS_BODY_MAX &&
        saved->oldest_revision < reference->compact_revision) {
        out->code = MS_RESULT_BODY_LOST;
        out->body_bytes = 0;
    }
}

#endif
