/*
 * Receives messages from raftd and storaged, and handles their restarts.
 *
 * When one of these workers exits, the messages that it already sent are handled first. All pending
 * requests are then resent on the IPC link to the restarted worker.
 */
#include <string.h>

#include "apid/store/private.h"
#include "common/base/log.h"
#include "common/sandbox/paths.h"

/*
 * Maximum messages handled per link in one event loop iteration, so that client I/O is not starved.
 */
#define RECEIVE_BATCH 512

/* ---- messages -------------------------------------------------------------------------------- */

static void on_store_opened(struct store *store, const struct ms_store_opened *opened,
                            const char *directory)
{
    bool is_new = !view_is_open(&store->view) || store->view.epoch != opened->epoch;
    struct ms_err err;

    if (is_new && view_is_open(&store->view)) {
        reads_close_view(store);
    }
    if (view_open(&store->view, directory, opened->epoch, &err) != MS_OK) {
        ms_sandbox_exit_if_outdated();
        ms_log_err(MS_LOG_ERROR, "cannot open the memory engine", &err);
        barrier_on_store_closed(&store->barrier);
        return;
    }
    if (is_new) {
        ms_log(MS_LOG_DEBUG, "store opened", MS_F_U64("epoch", opened->epoch),
               MS_F_U64("read_floor", opened->read_floor));
    }
    store->barrier.stale_floor = opened->stale_floor;
    barrier_on_store_opened(&store->barrier, opened->read_floor, is_new);
}

/*
 * Handles storaged's STORE_OPENED message when the engine is RocksDB. Makes reads wait until
 * opened->read_floor is applied, because a restarted storaged can have a lower applied index than
 * before.
 */
static void on_remote_store_opened(struct store *store, const struct ms_store_opened *opened)
{
    ms_log(MS_LOG_DEBUG, "store opened", MS_F_U64("epoch", opened->epoch),
           MS_F_U64("read_floor", opened->read_floor));
    store->barrier.stale_floor = opened->stale_floor;
    barrier_on_store_opened(&store->barrier, opened->read_floor, true);
}

/*
 * Called when apid has no memory for a result from storaged. The result is dropped, but the IPC
 * link stays open. If the result was for a read, the read fails at once. If it was for a proposal,
 * the proposal waits until the result is sent again or the deadline passes.
 */
static void on_out_of_memory(struct store *store, const struct ms_ipc_message *message)
{
    const void *body = message->body;

    if (message->type == MS_IPC_AUTH_STATE) {
        access_out_of_memory();
    }
    ms_log(MS_LOG_WARN, "out of memory while receiving a result from storaged",
           MS_F_STR("type", ms_ipc_name(message->type)), MS_F_U64("bytes", message->payload_bytes));
    if (message->type == MS_IPC_STORE_VALUE) {
        remote_fail_busy(store, ((const struct ms_store_value *)body)->request);
    } else if (message->type == MS_IPC_STORE_RESULT) {
        remote_fail_busy(store, ((const struct ms_store_result *)body)->request);
    }
}

/*
 * Sets *out to a private copy of the message's payload, because storaged could modify the shared
 * ring while the payload is being decoded. If memory runs out, handles the error and returns false.
 */
static bool get_private_payload(struct store *store, const struct ms_ipc_message *message,
                                const uint8_t **out)
{
    *out = message->payload;
    if (message->payload_bytes == 0 || store->storaged.link.reassembled != NULL) {
        return true;
    }
    /*
     * Reuse the buffer. It stays bounded, because it holds the payload of only one message from the
     * IPC ring.
     */
    store->payload_copy.used = 0;
    if (ms_result_bytes(&store->payload_copy, message->payload, message->payload_bytes) != MS_OK) {
        on_out_of_memory(store, message);
        return false;
    }
    *out = store->payload_copy.data;
    return true;
}

static void set_halt(struct store *store, enum ms_outage halt)
{
    const bool was_halted = store->halt != MS_OUTAGE_NONE;

    store->halt = halt;
    (void)store_update_gate(store);
    if (!was_halted && halt != MS_OUTAGE_NONE) {
        /* The data is wrong or was rolled back, so pending calls could get wrong results. */
        call_fail_all(store);
    } else if (was_halted && halt == MS_OUTAGE_NONE) {
        /* apid may have ignored the results of proposals during the halt. */
        proposals_send_again(store);
    }
}

/* Handles one message. Returns false on a protocol violation. */
static bool handle(struct store *store, const struct ms_ipc_message *message)
{
    union {
        struct ms_propose_rejected rejected;
        struct ms_read_ready ready;
        struct ms_lease_time lease_time;
        struct ms_store_opened opened;
        struct ms_apply_result result;
        struct ms_wait_done done;
        struct ms_store_space space;
        struct ms_member_response member;
        struct ms_store_value value;
        struct ms_store_result read;
        struct ms_backup_chunk backup;
    } body;
    char directory[MS_CONFIG_PATH_BYTES];
    const uint8_t *result_body;

    memcpy(&body, message->body, sizeof(body));
    switch (message->type) {
    case MS_IPC_PROPOSE_REJECTED:
        proposals_on_rejected(store, &body.rejected);
        return true;
    case MS_IPC_PROPOSALS_LOST:
        proposals_send_again(store);
        return true;
    case MS_IPC_MEMBER_RESPONSE:
        members_on_response(store, &body.member, message->payload, message->payload_bytes);
        return true;
    case MS_IPC_LEASE_TIME:
        lease_times_on_response(store, &body.lease_time);
        return true;
    case MS_IPC_READ_READY:
        store->now = ms_clock_now();
        barrier_on_ready(&store->barrier, body.ready.request, body.ready.index, body.ready.reason);
        return true;
    case MS_IPC_STORE_OPENED:
        store->now = ms_clock_now();
        if ((message->payload_bytes == 0) != (store->options.storage != MS_STORAGE_MEMORY) ||
            message->payload_bytes >= sizeof(directory)) {
            return false;
        }
        /*
         * The users and roles are now known even if no AUTH_STATE arrived, because storaged omits
         * that message if there are none. During a halt, STORE_SPACE says whether they are known.
         */
        store->has_auth = store->has_auth || store->halt == MS_OUTAGE_NONE;
        if (message->payload_bytes == 0) {
            on_remote_store_opened(store, &body.opened);
            return true;
        }
        memcpy(directory, message->payload, message->payload_bytes);
        directory[message->payload_bytes] = '\0';
        on_store_opened(store, &body.opened, directory);
        return true;
    case MS_IPC_APPLY_RESULT:
        store_record_revision(store, body.result.revision);
        return !get_private_payload(store, message, &result_body) ||
               proposals_on_applied(store, &body.result, result_body, message->payload_bytes);
    case MS_IPC_AUTH_STATE:
        return get_private_payload(store, message, &result_body) &&
               access_on_state(store, result_body, message->payload_bytes);
    case MS_IPC_WAIT_DONE:
        store->now = ms_clock_now();
        barrier_on_wait_done(&store->barrier, body.done.request, body.done.applied);
        return true;
    case MS_IPC_STORE_SPACE:
        store->is_full = body.space.memory_full != 0;
        store->leases_full = body.space.leases_full != 0;
        store->alarms = body.space.alarms;
        if (body.space.halt >= MS_OUTAGE_COUNT) {
            return false;
        }
        store->has_auth = store->has_auth || body.space.withholds_auth == 0;
        set_halt(store, (enum ms_outage)body.space.halt);
        return true;
    case MS_IPC_STORE_VALUE:
        store_record_revision(store, body.value.store_revision);
        return remote_on_value(store, &body.value, message->payload, message->payload_bytes);
    case MS_IPC_STORE_RESULT:
        return !get_private_payload(store, message, &result_body) ||
               remote_on_result(store, &body.read, result_body, message->payload_bytes);
    case MS_IPC_BACKUP_CHUNK:
        return backups_on_chunk(store, &body.backup, message->payload, message->payload_bytes);
    default: /* unreachable: ms_link_receive() accepts only types addressed to apid */
        return false;
    }
}

/* Receives and handles at most `max` messages from raftd or storaged. */
static void receive(struct worker_link *sibling, unsigned max)
{
    struct ms_ipc_message message;
    bool valid = true;
    int rc = MS_OK;

    for (unsigned i = 0; i < max && valid; i++) {
        rc = ms_link_receive(&sibling->link, &message);
        if (rc == MS_OK) {
            sibling->has_received = true;
            valid = handle(sibling->store, &message);
        } else if (rc == MS_ENOMEM) {
            on_out_of_memory(sibling->store, &message);
        } else {
            break;
        }
        if (!ms_link_is_open(&sibling->link)) {
            return; /* the IPC link was closed while the message was being handled */
        }
        ms_link_release(&sibling->link);
    }
    if (!valid) {
        worker_link_fail(sibling, ms_ipc_name(message.type));
    } else if (rc == MS_EPROTO || rc == MS_ECORRUPT) {
        worker_link_fail(sibling, ms_status_text(rc));
    }
}

static void on_doorbell(void *ctx)
{
    struct worker_link *sibling = ctx;

    ms_link_clear_doorbell(&sibling->link);
    receive(sibling, RECEIVE_BATCH);
}

/* ---- control channel events ------------------------------------------------------------------ */

static void replace_link(struct worker_link *sibling, struct ms_link *link)
{
    const struct store_loop *loop = &sibling->store->options.loop;
    struct ms_err err;

    receive(sibling, UINT32_MAX);
    worker_link_close(sibling);
    sibling->link = *link;
    sibling->doorbell = loop->watch(loop->loop, link->doorbell_fd, on_doorbell, sibling, &err);
    if (sibling->doorbell == NULL) {
        ms_log_err(MS_LOG_ERROR, "cannot add an IPC link to the event loop", &err);
        worker_link_fail(sibling, "cannot add the IPC link to the event loop");
    }
}

void store_take_link(struct store *store, struct ms_link *link)
{
    switch (link->info.kind) {
    case MS_LINK_API_RAFT:
        replace_link(&store->raftd, link);
        barrier_on_raft_replaced(&store->barrier);
        members_on_raft_lost(store);
        break;
    case MS_LINK_API_STORE:
        replace_link(&store->storaged, link);
        remote_on_store_lost(store);
        backups_on_store_lost(store);
        barrier_on_store_replaced(&store->barrier);
        break;
    default:
        ms_link_fini(link);
        return;
    }
    /*
     * Results may have been lost when the old IPC link closed. Resending the proposals makes the
     * state machine send their results again.
     */
    proposals_send_again(store);
}

void store_on_peer_down(struct store *store, const struct ms_control_peer_down *down)
{
    if (down->role == MS_ROLE_RAFTD) {
        receive(&store->raftd, UINT32_MAX);
        worker_link_close(&store->raftd);
        members_on_raft_lost(store);
    } else if (down->role == MS_ROLE_STORAGED) {
        receive(&store->storaged, UINT32_MAX);
        worker_link_close(&store->storaged);
        remote_on_store_lost(store);
        backups_on_store_lost(store);
        if (store->options.storage == MS_STORAGE_MEMORY &&
            (down->end == MS_END_CRASHED || !view_file_is_current(&store->view))) {
            /*
             * Either storaged crashed and might have corrupted the memory engine's file, or the
             * file was removed. The restarted storaged will rebuild the file, so stop reading it.
             */
            reads_close_view(store);
        }
    }
}

/* ---- event loop ------------------------------------------------------------------------------ */

bool store_prepare_sleep(struct store *store)
{
    /* Always call ms_link_prepare_sleep() on both links, even if the first call returns false. */
    bool raftd_is_quiet = ms_link_prepare_sleep(&store->raftd.link);
    bool storaged_is_quiet = ms_link_prepare_sleep(&store->storaged.link);

    return raftd_is_quiet && storaged_is_quiet;
}

void store_receive(struct store *store)
{
    receive(&store->raftd, RECEIVE_BATCH);
    receive(&store->storaged, RECEIVE_BATCH);
}
