#include "apid/v3/services/ticket.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "apid/v3/services/ticket_table.h"
#include "apid/v3/services/wait_queue.h"

/* Maximum size of the lease ID suffix of a key: a sign, the hex digits and a NUL. */
#define LEASE_TEXT_BYTES (TICKET_LEASE_DIGITS_MAX + 2)

/* Interval between attempts to delete a key that an ended Lock or Campaign call left behind. */
#define RETRY_MS 100

struct ticket {
    struct v3 *v3;
    /* The Lock or Campaign call that owns this ticket, or NULL once that call has ended. */
    struct rpc *rpc;
    /* An owned copy of the call's origin, or NULL without --audit-log. */
    struct audit_origin *origin;
    struct ticket_options options;
    struct ms_key_range key;
    /* The state of the ticket's key after the last ticket_write(). */
    struct ticket_position position;
    bool must_withdraw;
    /*
     * Where the key is recorded in the table of pending Lock and Campaign keys (ticket_table.h), or
     * TICKET_NO_SLOT.
     */
    uint32_t slot;
    bool is_pending; /* True while `proposal` is pending in the store. */
    /*
     * Node in the v3->abandoned_tickets queue. This struct joins that queue when its Lock or
     * Campaign call ends.
     */
    struct ms_queue_node abandoned;
    struct store_proposal proposal;
    struct ms_op txn;
    struct ms_compare compares[2];
    struct ms_op ops[3];
    /*
     * Storage for the lock or election key, the range end of the wait queue, and the key's value.
     */
    uint8_t data[];
};

/* Allocates a zeroed ticket. `origin` is copied, and may be NULL. Returns NULL on failure. */
static struct ticket *allocate(size_t data_bytes, const struct audit_origin *origin)
{
    struct ticket *ticket = calloc(1, sizeof(*ticket) + data_bytes);

    if (ticket != NULL && origin != NULL) {
        ticket->origin = malloc(sizeof(*origin));
        if (ticket->origin == NULL) {
            free(ticket);
            return NULL;
        }
        *ticket->origin = *origin;
    }
    return ticket;
}

struct ticket *ticket_create(struct rpc *rpc, const struct ticket_options *options)
{
    const struct ms_key_range *queue = &options->queue;
    const bool is_negative = (int64_t)options->lease < 0;
    struct ticket *ticket;
    uint8_t *at;

    ticket =
        allocate(queue->key_bytes + LEASE_TEXT_BYTES + queue->end_bytes + options->value.len_bytes,
                 rpc->origin);
    if (ticket == NULL) {
        return NULL;
    }
    ticket->v3 = rpc->v3;
    ticket->rpc = rpc;
    ticket->options = *options;
    /*
     * The ticket's key is the queue's prefix followed by the lease id, so queue.key and ticket->key
     * can both point to the start of ticket->data.
     */
    ticket->options.queue.key = memcpy(ticket->data, queue->key, queue->key_bytes);
    at = ticket->data + queue->key_bytes;
    at += snprintf((char *)at, LEASE_TEXT_BYTES, "%s%" PRIx64, is_negative ? "-" : "",
                   is_negative ? -options->lease : options->lease);
    ticket->key =
        (struct ms_key_range){.key = ticket->data, .key_bytes = (size_t)(at - ticket->data)};
    ticket->options.queue.end = memcpy(at, queue->end, queue->end_bytes);
    if (options->value.len_bytes > 0) {
        ticket->options.value.data =
            memcpy(at + queue->end_bytes, options->value.data, options->value.len_bytes);
    }
    return ticket;
}

struct ms_key_range ticket_key(const struct ticket *ticket)
{
    return ticket->key;
}

/*
 * Sets whether the ticket's key must be deleted if the Lock or Campaign call ends without getting
 * the lock. Also updates the ticket table, which lists the keys that must be deleted in that case.
 */
static void set_must_withdraw(struct ticket *ticket, bool must_withdraw)
{
    struct ticket_table *table = ticket->v3->ticket_table;
    const struct ticket_record record = {.key = ticket->key.key,
                                         .key_bytes = ticket->key.key_bytes,
                                         .create_revision = ticket->position.create_revision,
                                         .mod_revision = ticket->position.mod_revision,
                                         .version = ticket->position.version};

    if (ticket->slot != TICKET_NO_SLOT) {
        ticket_table_remove(table, ticket->slot);
    }
    ticket->must_withdraw = must_withdraw;
    ticket->slot =
        must_withdraw && table != NULL ? ticket_table_add(table, &record) : TICKET_NO_SLOT;
}

static void destroy(struct ticket *ticket)
{
    ms_queue_remove(&ticket->abandoned);
    ticket->v3->abandoned_count--;
    free(ticket->origin);
    free(ticket);
}

/*
 * Proposes `command`, whose operation, if it has one, is ticket->txn. The ticket may be freed
 * before this function returns.
 */
static void propose(struct ticket *ticket, const struct ms_command *command, store_done *done,
                    void (*on_overdue)(void *ctx))
{
    ticket->is_pending = true;
    ticket->proposal = (struct store_proposal){
        .call = {.done = done,
                 .ctx = ticket,
                 .origin = ticket->origin,
                 .waits_for_leader = ticket->rpc != NULL && ticket->rpc->waits_for_leader,
                 .deadline = ms_clock_add_ms(ms_clock_now(), ticket->v3->timeout_ms)},
        .command = *command,
        .op = command->kind == MS_COMMAND_OP ? &ticket->txn : NULL,
        .on_overdue = on_overdue};
    store_propose(ticket->v3->store, &ticket->proposal);
}

/* ---- withdrawing the key ---- */

static void on_withdrawn(void *ctx, const struct store_result *result)
{
    struct ticket *ticket = ctx;

    ticket->is_pending = false;
    if (result->status == STORE_OK && result->code == MS_RESULT_OK) {
        set_must_withdraw(ticket, false);
        destroy(ticket);
    }
}

/*
 * With authentication enabled, the system user cleans up, because the client may have lost its
 * permission for the key. Otherwise no user is named: the cluster may still be at version 1, whose
 * commands cannot carry one.
 */
static uint32_t cleanup_user(const struct ticket *ticket)
{
    return store_requires_credentials(ticket->v3->store) ? MS_USER_SYSTEM : MS_USER_ANONYMOUS;
}

static void on_revoked(void *ctx, const struct store_result *result)
{
    struct store_result outcome = *result;

    if (outcome.code == MS_RESULT_LEASE_NOT_FOUND) {
        outcome.code = MS_RESULT_OK; /* The lease has expired, or an earlier attempt succeeded. */
    }
    on_withdrawn(ctx, &outcome);
}

/*
 * Proposes to delete the key that a Lock or Campaign call wrote. `ticket` is the record that tracks
 * this key. If no deletion is needed, frees the ticket instead. The call must have ended, and the
 * ticket must have no pending proposal.
 */
static void withdraw(struct ticket *ticket)
{
    if (ticket->options.owns_lease) {
        /* No client knows this lease. Revoking it also deletes the key. */
        propose(ticket,
                &(struct ms_command){.kind = MS_COMMAND_LEASE_REVOKE,
                                     .user = cleanup_user(ticket),
                                     .lease.lease = ticket->options.lease},
                on_revoked, NULL);
        return;
    }
    if (!ticket->must_withdraw) {
        destroy(ticket);
        return;
    }
    ticket->compares[0] = (struct ms_compare){
        .target = MS_COMPARE_MOD, .range = ticket->key, .number = ticket->position.mod_revision};
    ticket->ops[0] = (struct ms_op){.kind = MS_OP_DELETE_RANGE, .range = ticket->key};
    ticket->txn = (struct ms_op){
        .kind = MS_OP_TXN,
        .txn = {.compares = ticket->compares, .compare_count = 1, .success = {ticket->ops, 1}}};
    propose(ticket, &(struct ms_command){.kind = MS_COMMAND_OP, .user = cleanup_user(ticket)},
            on_withdrawn, NULL);
}

static void abandon(struct ticket *ticket)
{
    ticket->rpc = NULL;
    ms_queue_append(&ticket->v3->abandoned_tickets, &ticket->abandoned);
    ticket->v3->abandoned_count++;
}

void ticket_release(struct ticket *ticket)
{
    abandon(ticket);
    if (!ticket->is_pending) {
        withdraw(ticket);
    }
}

/*
 * Schedules the deletion of a Lock or Campaign key that the previous apid process left behind. To
 * do so, creates a ticket (ticket.h) that belongs to no RPC. tickets_pump() deletes the keys of
 * such tickets.
 */
static int inherit(void *ctx, uint32_t slot, const struct ticket_record *record)
{
    const struct audit_origin origin = {
        .audit = ((struct v3 *)ctx)->audit, .api = "internal", .method = "Lock"};
    struct ticket *ticket = allocate(record->key_bytes, origin.audit != NULL ? &origin : NULL);

    if (ticket == NULL) {
        return MS_ENOMEM;
    }
    memcpy(ticket->data, record->key, record->key_bytes);
    ticket->v3 = ctx;
    ticket->key = (struct ms_key_range){.key = ticket->data, .key_bytes = record->key_bytes};
    ticket->position = (struct ticket_position){.create_revision = record->create_revision,
                                                .mod_revision = record->mod_revision,
                                                .version = record->version};
    ticket->must_withdraw = true;
    ticket->slot = slot;
    abandon(ticket);
    return MS_OK;
}

int tickets_open_table(struct v3 *v3, int fd, struct ms_err *err)
{
    return ticket_table_open(fd, inherit, v3, &v3->ticket_table, err);
}

/*
 * Calls `visit` for every abandoned ticket. A ticket manages the key of one Lock or Campaign call
 * (ticket.h), and is abandoned once that call has ended. The callback is allowed to free the
 * ticket.
 */
static void for_each_abandoned(struct v3 *v3, void (*visit)(struct ticket *ticket))
{
    struct ms_queue_node *node = ms_queue_first(&v3->abandoned_tickets);

    while (node != NULL) {
        struct ticket *ticket = MS_CONTAINER_OF(node, struct ticket, abandoned);

        node = ms_queue_next(&v3->abandoned_tickets, node);
        visit(ticket);
    }
}

static void retry(struct ticket *ticket)
{
    if (!ticket->is_pending) {
        withdraw(ticket);
    }
}

void tickets_pump(struct v3 *v3, struct ms_instant now)
{
    if (v3->abandoned_count > 0 && now.ns >= v3->withdraw_at.ns) {
        v3->withdraw_at = ms_clock_add_ms(now, RETRY_MS);
        for_each_abandoned(v3, retry);
    }
}

static void discard(struct ticket *ticket)
{
    if (ticket->is_pending) {
        store_cancel(&ticket->proposal.call);
    }
    destroy(ticket);
}

void tickets_fini(struct v3 *v3)
{
    for_each_abandoned(v3, discard);
    ticket_table_close(v3->ticket_table);
    v3->ticket_table = NULL;
}

/* ---- writing the key ---- */

static uint64_t *granted_revision(const struct ticket *ticket)
{
    return &ticket->v3
                ->granted[XXH3_64bits(ticket->key.key, ticket->key.key_bytes) % V3_GRANTED_SLOTS];
}

void ticket_grant(struct ticket *ticket)
{
    ticket->options.owns_lease = false;
    set_must_withdraw(ticket, false);
    *granted_revision(ticket) = ticket->position.mod_revision;
}

/*
 * Decodes the result of the transaction that ticket_write() proposed, which gives the key's
 * position in the wait queue. Returns false if the result is malformed.
 */
static bool read_position(const struct ms_op_result *txn, struct ticket_position *out)
{
    struct ms_result_list results = txn->list;
    struct ms_op_result result;
    /*
     * found[0] is the key that this Lock or Campaign call wrote. found[1] is the first key of the
     * wait queue.
     */
    struct ms_kv found[2];
    size_t count = 0;

    while (count < 2 && ms_result_list_next(&results, &result)) {
        count += ms_kv_list_next(&result.kvs, &found[count]);
    }
    if (count == 2) {
        *out = (struct ticket_position){.create_revision = found[0].create_revision,
                                        .mod_revision = found[0].mod_revision,
                                        .version = found[0].version,
                                        .revision = txn->revision,
                                        .is_first =
                                            found[0].create_revision == found[1].create_revision};
    }
    return count == 2;
}

/*
 * Returns true if this Lock or Campaign call overwrote the key of an earlier, abandoned call. The
 * earlier call can no longer delete the key, because its deletion succeeds only if the key is
 * unchanged. This call therefore becomes responsible for deleting the key.
 */
static bool replaces_abandoned_write(const struct ticket *ticket)
{
    MS_QUEUE_FOR_EACH(other, &ticket->v3->abandoned_tickets, struct ticket, abandoned) {
        /*
         * Compare create revisions instead of keys. Each Lock or Campaign write creates at most one
         * key, so equal create revisions mean the same key.
         */
        if (other->must_withdraw &&
            other->position.create_revision == ticket->position.create_revision &&
            other->position.version + 1 == ticket->position.version) {
            return true;
        }
    }
    return false;
}

static void on_written(void *ctx, const struct store_result *result)
{
    struct ticket *ticket = ctx;
    struct rpc *rpc = ticket->rpc;
    struct ticket_position position = {0};
    enum v3_error error = result->status != STORE_OK ? v3_error_of_store(result->status)
                                                     : v3_error_of_result(result->code);

    ticket->is_pending = false;
    if (error == V3_ERROR_NONE && !read_position(result->op, &position)) {
        error = V3_ERROR_FAILED;
    }
    if (error == V3_ERROR_NONE) {
        const bool has_written = (result->op->flags & MS_OP_RESULT_SUCCEEDED) == 0;
        const bool has_created = position.create_revision == position.mod_revision;

        ticket->position = position;
        /*
         * Decide whether this call must delete the key that it wrote if it ends without the lock.
         * The key must stay only if the client might hold the lock through an earlier call: the key
         * already existed, it is first in the queue, and the earlier call did not abandon it.
         */
        set_must_withdraw(ticket, has_written && (!position.is_first || has_created ||
                                                  replaces_abandoned_write(ticket)));
    }
    if (rpc == NULL) {
        withdraw(ticket);
        return;
    }
    rpc->awaits_store = false;
    /* From now on, a call that fails withdraws its key, so the client may repeat it. */
    rpc->may_have_written = false;
    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
    } else {
        ticket->options.on_written(rpc, &position);
    }
}

static void on_write_overdue(void *ctx)
{
    const struct ticket *ticket = ctx;

    if (ticket->rpc != NULL) {
        rpc_reject(ticket->rpc, V3_ERROR_TIMED_OUT);
    }
}

void ticket_write(struct ticket *ticket)
{
    const struct ticket_options *options = &ticket->options;
    enum ms_result_code code;

    /*
     * A repeated call by the lock holder must create no new revision, as in etcd. The transaction
     * therefore skips the put if the key already has the requested value and has not changed since
     * this process granted the lock.
     */
    ticket->compares[0] = (struct ms_compare){
        .target = MS_COMPARE_MOD, .range = ticket->key, .number = *granted_revision(ticket)};
    ticket->compares[1] = (struct ms_compare){.target = MS_COMPARE_VALUE,
                                              .range = ticket->key,
                                              .value = options->value.data,
                                              .value_bytes = options->value.len_bytes};
    ticket->ops[0] = (struct ms_op){.kind = MS_OP_PUT,
                                    .range = ticket->key,
                                    .put = {.value = options->value.data,
                                            .value_bytes = options->value.len_bytes,
                                            .lease = options->lease}};
    ticket->ops[1] =
        (struct ms_op){.kind = MS_OP_RANGE, .flags = MS_OP_KEYS_ONLY, .range = ticket->key};
    ticket->ops[2] = wait_queue_first_op(&options->queue);
    ticket->ops[2].flags = MS_OP_KEYS_ONLY;
    ticket->txn = (struct ms_op){.kind = MS_OP_TXN,
                                 .txn = {.compares = ticket->compares,
                                         .compare_count = 2,
                                         .success = {&ticket->ops[1], 2},
                                         .failure = {ticket->ops, 3}}};
    if (options->value.len_bytes > ticket->v3->request_max / 2) {
        /* A log entry cannot hold this value twice. No key has this revision, so the put runs. */
        ticket->compares[0].number = UINT64_MAX;
        ticket->txn.txn.compare_count = 1;
    }
    code = ms_op_check(&ticket->txn);
    if (code != MS_RESULT_OK) {
        rpc_reject(ticket->rpc, v3_error_of_result(code));
        return;
    }
    ticket->rpc->awaits_store = true;
    ticket->rpc->may_have_written = true;
    propose(ticket, &(struct ms_command){.kind = MS_COMMAND_OP, .user = ticket->rpc->user},
            on_written, on_write_overdue);
}
