/*
 * The node's IPC links to storaged and the apids: receiving, sending and waking the other process.
 * Each link has a wakeup descriptor, called a doorbell.
 *
 * If another worker process violates the protocol, its link is closed and the worker is reported to
 * the supervisor. Invalid input from another worker never terminates raftd.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>

#include "common/base/clock.h"
#include "common/ipc/entries.h"
#include "raftd/node/lease_relay.h"
#include "raftd/node/private.h"

/* Maximum number of messages read from one link before the other links are served. */
#define RECEIVE_BURST 1024u

/* Numbers that identify the node's IPC links and their doorbells (wakeup descriptors). */
enum doorbell {
    DOORBELL_LOG = 0,
    DOORBELL_APPLY = 1,
    /*
     * The id of an apid's doorbell (wakeup descriptor) is this value plus the apid's instance
     * number.
     */
    DOORBELL_API = 2,
};
#define DOORBELL_COUNT (DOORBELL_API + MS_API_WORKERS_MAX)

/* ---- links ---- */

static struct ms_link *link_of(struct raftd_node *node, uint32_t doorbell)
{
    switch (doorbell) {
    case DOORBELL_LOG:
        return &node->log.link;
    case DOORBELL_APPLY:
        return &node->apply.link;
    default: /* A link to an apid. `doorbell` is DOORBELL_API plus the apid's instance number. */
        assert(doorbell < DOORBELL_COUNT);
        return &node->api.slots[doorbell - DOORBELL_API].link;
    }
}

static void close_link(struct raftd_node *node, uint32_t doorbell)
{
    struct ms_link *link = link_of(node, doorbell);

    if (!ms_link_is_open(link)) {
        return;
    }
    ms_link_unwatch(link, node->epoll_fd);
    switch (doorbell) {
    case DOORBELL_LOG:
        log_client_close(&node->log);
        raftd_node_stop_loading(node);
        break;
    case DOORBELL_APPLY:
        apply_client_close(&node->apply);
        log_reader_link_lost(&node->reader);
        snapshot_exchange_link_down(node->snapshots);
        raftd_node_forget_state_status(node);
        node->terms_requested = false;
        raftd_node_stop_loading(node);
        break;
    default: /* A link to an apid. `doorbell` is DOORBELL_API plus the apid's instance number. */
        api_client_close(&node->api.slots[doorbell - DOORBELL_API]);
        break;
    }
}

/*
 * Handles an error on an IPC link. After a protocol violation, closes the link and reports the
 * other worker to the supervisor. Any other error is fatal to the node.
 */
static void link_failed(struct raftd_node *node, uint32_t doorbell, int rc)
{
    const struct ms_link_info info = link_of(node, doorbell)->info;
    char text[128];

    switch (rc) {
    case MS_EPROTO:
    case MS_ECORRUPT:
        (void)snprintf(text, sizeof(text), "%s on link %u: %s",
                       ms_role_name((enum ms_role)info.peer_role), info.kind, ms_status_text(rc));
        close_link(node, doorbell);
        node->options.report_peer(node->options.ctx, &info, text);
        break;
    case MS_EUNAVAILABLE:
        (void)raftd_node_fail(node, rc, "storaged has replaced the corrupt Raft log; restarting");
        break;
    default:
        (void)raftd_node_fail(node, rc, "IPC link of kind %u failed: %s", info.kind,
                              ms_status_text(rc));
        break;
    }
}

static void set_entry_bytes_max(struct raftd_node *node)
{
    size_t log_max = ms_link_is_open(&node->log.link)
                         ? ms_link_payload_max(&node->log.link, MS_IPC_LOG_APPEND)
                         : 0;
    size_t apply_max = ms_link_is_open(&node->apply.link)
                           ? ms_link_payload_max(&node->apply.link, MS_IPC_APPLY_ENTRIES)
                           : 0;
    size_t payload_max = log_max < apply_max ? log_max : apply_max;

    /*
     * While storaged is down, payload_max is 0. Leave entry_bytes_max unchanged then, because its
     * value is still valid after storaged restarts.
     */
    if (payload_max > ms_entry_bytes(0)) {
        node->entry_bytes_max = (payload_max - ms_entry_bytes(0)) & ~(size_t)7;
    }
}

/* ---- receiving ---- */

/*
 * Handles LOG_ENTRIES, which carries entries requested for a lagging follower or for loading at
 * startup.
 */
static int handle_entries(struct raftd_node *node, const struct ms_ipc_message *message)
{
    struct log_reader_result response;
    int rc = log_reader_handle(&node->reader, message, &response);

    if (rc != MS_OK) {
        return rc;
    }
    if (node->phase != NODE_RUNNING) {
        /*
         * During startup, raftd requests only entries that have not been applied. Such entries
         * cannot have been compacted, so storaged violates the protocol if it reports them as
         * compacted.
         */
        return response.compacted_index != 0 ? MS_EPROTO : raftd_node_load(node);
    }
    if (response.compacted_index != 0) {
        entry_store_compacted(&node->store, response.compacted_index + 1);
    }
    rc = raft_entries_available(node->raft);
    /*
     * Ignore MS_EFULL, which means that the core's queues are full. The core tries again to send
     * the entries when the lagging follower next responds.
     */
    return rc == MS_EFULL ? MS_OK : rc;
}

static int handle_compacted(struct raftd_node *node, const struct ms_ipc_message *message)
{
    struct ms_log_compacted body;

    memcpy(&body, message->body, sizeof(body));
    if (body.first_index < node->log_first_index) {
        /*
         * This LOG_COMPACTED message is out of date, because a snapshot installation has moved the
         * start of the log since then. Ignore the message.
         */
        return MS_OK;
    }
    node->log_first_index = body.first_index;
    if (node->phase == NODE_RUNNING) {
        entry_store_compacted(&node->store, body.first_index);
    }
    return MS_OK;
}

static int handle_terms(struct raftd_node *node, const struct ms_ipc_message *message)
{
    struct ms_log_term_run runs[TERM_RUNS_MAX];
    struct ms_log_terms body;
    size_t skipped = 0;
    size_t count;
    int rc;

    memcpy(&body, message->body, sizeof(body));
    count = body.count;
    if (!node->terms_requested || message->payload_bytes != count * sizeof(runs[0])) {
        return MS_EPROTO;
    }
    if (count > TERM_RUNS_MAX) {
        /* The response lists more Raft terms than raftd can store, so skip the oldest ones. */
        skipped = count - TERM_RUNS_MAX;
        count = TERM_RUNS_MAX;
    }
    memcpy(runs, message->payload + skipped * sizeof(runs[0]), count * sizeof(runs[0]));
    rc = entry_store_learn_terms(&node->store, runs, count, body.last_index);
    node->terms_known = rc == MS_OK;
    return rc;
}

static int handle_applied(struct raftd_node *node, const struct ms_ipc_message *message)
{
    const int rc = apply_client_handle(&node->apply, message, node->basic.commit);

    cluster_version_applied(&node->version, node->apply.cluster_version);
    return rc;
}

static int handle_apply(struct raftd_node *node, const struct ms_ipc_message *message)
{
    switch (message->type) {
    case MS_IPC_LOG_ENTRIES:
        return handle_entries(node, message);
    case MS_IPC_LOG_COMPACTED:
        return handle_compacted(node, message);
    case MS_IPC_LOG_TERMS:
        return handle_terms(node, message);
    case MS_IPC_INTERNAL_PROPOSAL:
        return raftd_node_handle_internal_proposal(node, message);
    case MS_IPC_LEASE_MEASURED:
        lease_relay_handle_ipc(node, message);
        return MS_OK;
    case MS_IPC_STATE_STATUS:
        return raftd_node_handle_state_status(node, message);
    case MS_IPC_SNAP_OPENED:
    case MS_IPC_SNAP_DATA:
    case MS_IPC_SNAP_PROGRESS:
        return node->phase == NODE_RUNNING ? snapshot_exchange_handle(node->snapshots, message)
                                           : MS_EPROTO;
    default: /* apply_client.c handles all other message types that are allowed on this IPC link. */
        return handle_applied(node, message);
    }
}

/*
 * Returns true if the node should read proposals and read requests from the apids. The node
 * normally stops reading while too many entries are waiting to be written or applied. When disk
 * space is low, it keeps reading anyway, so that it can reject proposals promptly and serve reads.
 */
static bool accepts_requests(const struct raftd_node *node)
{
    const bool has_space = entry_store_unapplied_bytes(&node->store) < NODE_UNAPPLIED_BYTES_MAX &&
                           node->log.backlog < LOG_CLIENT_BACKLOG_MAX;

    return raftd_node_is_running(node) && !node->draining && (has_space || node->log.space_level);
}

static bool may_read(const struct raftd_node *node, const struct api_client *client)
{
    return ms_link_is_open(&client->link) && api_client_may_read(client) &&
           accepts_requests(node) && !proposals_is_full(&node->proposals) &&
           !read_queue_is_full(&node->reads);
}

static int handle_api(struct raftd_node *node, struct api_client_ref from,
                      const struct ms_ipc_message *message)
{
    if (message->type == MS_IPC_PROPOSE) {
        return raftd_node_handle_propose(node, from, message);
    }
    if (message->type == MS_IPC_READ_INDEX) {
        struct ms_read_index request;

        memcpy(&request, message->body, sizeof(request));
        read_queue_add(&node->reads, from, &request);
        ms_metrics_add(node->options.metrics, MS_METRIC_RAFT_READ_INDEX, 1);
        return MS_OK;
    }
    if (message->type == MS_IPC_LEASE_ASK) {
        lease_relay_handle_ipc(node, message);
        return MS_OK;
    }
    if (message->type == MS_IPC_MEMBER_REQUEST) {
        const struct member_requester requester = {.instance = from.instance,
                                                   .generation = from.generation};
        struct ms_member_request request;

        memcpy(&request, message->body, sizeof(request));
        member_service_submit(
            node->members, &requester, node->api.slots[from.instance].link.info.peer_incarnation_id,
            &request, (const char *)message->payload, message->payload_bytes, node->now);
        return MS_OK;
    }
    return MS_EPROTO;
}

/*
 * Handles up to RECEIVE_BURST messages from a link to storaged. Returns true if more messages might
 * be waiting.
 */
static bool receive_storage(struct raftd_node *node, uint32_t doorbell)
{
    struct ms_link *link = link_of(node, doorbell);
    struct ms_ipc_message message;

    for (uint32_t i = 0; i < RECEIVE_BURST && ms_link_is_open(link); i++) {
        int rc = ms_link_receive(link, &message);

        if (rc == MS_EAGAIN) {
            return false;
        }
        if (rc == MS_OK) {
            rc = doorbell == DOORBELL_LOG ? log_client_handle(&node->log, &message)
                                          : handle_apply(node, &message);
            ms_link_release(link);
        }
        if (rc != MS_OK) {
            link_failed(node, doorbell, rc);
            return false;
        }
    }
    return ms_link_is_open(link);
}

/*
 * Handles up to RECEIVE_BURST messages from an apid. Stops early if the node cannot accept more
 * requests.
 */
static void receive_api(struct raftd_node *node, uint32_t instance)
{
    struct api_client *client = &node->api.slots[instance];
    struct api_client_ref from = {.instance = instance, .generation = client->link.info.generation};
    struct ms_ipc_message message;

    client->drained = false;
    for (uint32_t i = 0; i < RECEIVE_BURST && may_read(node, client); i++) {
        int rc = ms_link_receive(&client->link, &message);

        if (rc == MS_EAGAIN) {
            client->drained = true;
            return;
        }
        if (rc == MS_OK) {
            rc = handle_api(node, from, &message);
            ms_link_release(&client->link);
        }
        if (rc != MS_OK) {
            link_failed(node, DOORBELL_API + instance, rc);
            return;
        }
    }
}

bool raftd_node_receive(struct raftd_node *node)
{
    bool more = receive_storage(node, DOORBELL_LOG);

    return receive_storage(node, DOORBELL_APPLY) || more;
}

void raftd_node_receive_work(struct raftd_node *node)
{
    for (uint32_t i = 0; i < node->slots_used; i++) {
        receive_api(node, (node->next_slot + i) % node->slots_used);
    }
    node->next_slot = node->next_slot + 1 < node->slots_used ? node->next_slot + 1 : 0;
}

bool raftd_node_has_pending_work(const struct raftd_node *node)
{
    for (uint32_t i = 0; i < node->slots_used; i++) {
        const struct api_client *client = &node->api.slots[i];

        if (!client->drained && may_read(node, client)) {
            return true;
        }
    }
    return false;
}

/* ---- sending ---- */

static void flush(struct raftd_node *node)
{
    for (uint32_t i = 0; i < DOORBELL_API + node->slots_used; i++) {
        struct ms_link *link = link_of(node, i);

        if (ms_link_is_open(link)) {
            ms_link_flush(link);
        }
    }
}

/*
 * Asks storaged for the index at which each term starts in its Raft log. The request is sent only
 * once, and not until the cluster has at least two members, counting learners.
 */
static int request_terms(struct raftd_node *node)
{
    const struct ms_log_terms_read body = {.request = 1};
    int rc;

    if (node->phase != NODE_RUNNING || node->terms_known || node->terms_requested ||
        !node->apply.have_state || node->membership.conf.member_count <= 1) {
        return MS_OK;
    }
    rc = ms_link_send(&node->apply.link, MS_IPC_LOG_TERMS_READ, &body);
    node->terms_requested = rc == MS_OK;
    return rc == MS_EAGAIN ? MS_OK : rc;
}

/* Sends all pending messages on the apply link, the IPC link to storaged's main thread. */
static int pump_apply(struct raftd_node *node)
{
    int rc = apply_client_pump(&node->apply);

    if (rc == MS_OK) {
        rc = raftd_node_load(node);
    }
    if (rc == MS_OK) {
        rc = request_terms(node);
    }
    if (rc == MS_OK && node->apply.have_state) {
        rc = log_reader_pump(&node->reader, &node->apply.link);
    }
    if (rc == MS_OK && node->phase == NODE_RUNNING) {
        rc = snapshot_exchange_pump(node->snapshots, node->now);
    }
    /*
     * MS_EPEER means that storaged is down. That is not an error here, and pending messages stay
     * queued.
     */
    return rc == MS_EPEER ? MS_OK : rc;
}

static void check_sent(struct raftd_node *node, uint32_t doorbell, int rc)
{
    if (rc != MS_OK) {
        link_failed(node, doorbell, rc);
    }
}

void raftd_node_send(struct raftd_node *node)
{
    check_sent(node, DOORBELL_LOG, log_client_pump(&node->log));
    check_sent(node, DOORBELL_APPLY, pump_apply(node));
    /*
     * pump_apply() might have queued a new cluster configuration. Send that configuration to
     * storaged's log thread now instead of at the next wakeup.
     */
    check_sent(node, DOORBELL_LOG, log_client_pump(&node->log));
    for (uint32_t i = 0; i < node->slots_used; i++) {
        check_sent(node, DOORBELL_API + i, api_client_pump(&node->api.slots[i]));
    }
    ms_metrics_set(node->options.metrics, MS_METRIC_RING_LOG,
                   ms_link_backlog_bytes(&node->log.link));
    ms_metrics_set(node->options.metrics, MS_METRIC_RING_APPLY,
                   ms_link_backlog_bytes(&node->apply.link));
    flush(node);
}

/* ---- sleeping ---- */

void raftd_node_clear_doorbells(struct raftd_node *node)
{
    struct epoll_event events[DOORBELL_COUNT];

    /*
     * Consume the edge-triggered events without examining them. Each main loop iteration checks all
     * IPC links anyway.
     */
    /* If epoll_wait fails with EINTR, the caller calls raftd_node_run() again. */
    (void)epoll_wait(node->epoll_fd, events, DOORBELL_COUNT, 0);
}

bool raftd_node_prepare_sleep(struct raftd_node *node)
{
    bool quiet = true;

    for (uint32_t i = 0; i < DOORBELL_API + node->slots_used; i++) {
        struct ms_link *link = link_of(node, i);
        bool is_polled = i < DOORBELL_API || node->api.slots[i - DOORBELL_API].drained;

        if (ms_link_is_open(link) && is_polled && !ms_link_prepare_sleep(link)) {
            quiet = false;
        }
    }
    return quiet;
}

/* ---- attaching and closing links ---- */

/* Handles the messages that storaged or an apid sent before it exited. */
static void drain_link(struct raftd_node *node, uint32_t doorbell)
{
    if (doorbell < DOORBELL_API) {
        while (receive_storage(node, doorbell)) {
            /*
             * Repeat until the ring is empty. Its writer has exited, so no new messages can arrive.
             */
        }
        return;
    }
    /*
     * Read the apid's remaining requests. Any request that cannot be accepted now is dropped. This
     * is safe, because the apid's clients were disconnected when the apid exited.
     */
    receive_api(node, doorbell - DOORBELL_API);
    if (raftd_node_is_running(node)) {
        raftd_node_submit(node);
    }
}

static int doorbell_for(const struct ms_link_info *info, uint32_t *doorbell)
{
    if (info->kind == MS_LINK_RAFT_LOG) {
        *doorbell = DOORBELL_LOG;
    } else if (info->kind == MS_LINK_RAFT_APPLY) {
        *doorbell = DOORBELL_APPLY;
    } else if (info->kind == MS_LINK_API_RAFT && info->peer_instance < MS_API_WORKERS_MAX) {
        *doorbell = DOORBELL_API + info->peer_instance;
    } else {
        return MS_EPROTO;
    }
    return MS_OK;
}

int raftd_node_attach_link(struct raftd_node *node, const struct ms_link *link,
                           struct ms_instant now, struct ms_err *err)
{
    struct ms_link new_link = *link;
    uint32_t doorbell = 0;
    int rc = doorbell_for(&new_link.info, &doorbell);

    node->now = now;
    if (rc != MS_OK) {
        rc = ms_err_set(err, rc, 0, "unexpected IPC link of kind %u, instance %u",
                        new_link.info.kind, new_link.info.peer_instance);
        goto out;
    }
    if (ms_link_is_open(link_of(node, doorbell))) {
        drain_link(node, doorbell);
        close_link(node, doorbell);
    }
    rc = ms_link_watch(&new_link, node->epoll_fd, err);
    if (rc != MS_OK) {
        goto out;
    }
    switch (doorbell) {
    case DOORBELL_LOG:
        log_client_attach_link(&node->log, &new_link);
        break;
    case DOORBELL_APPLY:
        apply_client_attach_link(&node->apply, &new_link);
        break;
    default: /* A link to an apid. `doorbell` is DOORBELL_API plus the apid's instance number. */
        rc = api_client_attach_link(&node->api.slots[doorbell - DOORBELL_API], &new_link);
        if (rc != MS_OK) {
            ms_link_unwatch(&new_link, node->epoll_fd);
            rc = ms_err_set(err, rc, 0, "cannot attach the IPC link to apid %u",
                            new_link.info.peer_instance);
            goto out;
        }
        if (node->slots_used <= new_link.info.peer_instance) {
            node->slots_used = new_link.info.peer_instance + 1;
        }
        break;
    }
    set_entry_bytes_max(node);
    return raftd_node_failure_status(node, err);

out:
    ms_link_fini(&new_link);
    return rc;
}

int raftd_node_peer_down(struct raftd_node *node, enum ms_role role, uint32_t instance,
                         struct ms_instant now, struct ms_err *err)
{
    node->now = now;
    for (uint32_t i = 0; i < DOORBELL_API + node->slots_used; i++) {
        struct ms_link *link = link_of(node, i);

        if (ms_link_is_open(link) && link->info.peer_role == (uint32_t)role &&
            link->info.peer_instance == instance) {
            drain_link(node, i);
            close_link(node, i);
        }
    }
    return raftd_node_failure_status(node, err);
}

void raftd_node_submit(struct raftd_node *node)
{
    size_t count = node->proposals.count;
    int rc = proposals_submit(&node->proposals, node->raft);

    if (rc == MS_OK) {
        ms_metrics_add(node->options.metrics, MS_METRIC_RAFT_PROPOSALS, count);
        node->proposals_at_risk = node->proposals_at_risk || count > 0;
    } else if (rc == MS_ENOMEM) {
        count = proposals_reject(&node->proposals, node->now, true, MS_REJECTED_BUSY, &node->api);
        ms_metrics_add(node->options.metrics, MS_METRIC_RAFT_PROPOSALS_REJECTED, count);
    } else if (rc != MS_EAGAIN) {
        (void)raftd_node_fail(node, rc, "failed to propose entries: %s", ms_status_text(rc));
    }
    rc = read_queue_submit(&node->reads, node->raft, node->now);
    if (rc != MS_OK) {
        (void)raftd_node_fail(node, rc, "failed to request a read index: %s", ms_status_text(rc));
    }
}
