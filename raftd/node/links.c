#include "raftd/node/links.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>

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

static struct ms_link *link_of(struct raftd_links *links, uint32_t doorbell)
{
    switch (doorbell) {
    case DOORBELL_LOG:
        return &links->storage->log.link;
    case DOORBELL_APPLY:
        return &links->storage->apply.link;
    default: /* A link to an apid. `doorbell` is DOORBELL_API plus the apid's instance number. */
        assert(doorbell < DOORBELL_COUNT);
        return &links->requests->api.slots[doorbell - DOORBELL_API].link;
    }
}

static void close_link(struct raftd_links *links, uint32_t doorbell)
{
    struct ms_link *link = link_of(links, doorbell);

    if (!ms_link_is_open(link)) {
        return;
    }
    ms_link_unwatch(link, links->epoll_fd);
    switch (doorbell) {
    case DOORBELL_LOG:
        log_client_close(&links->storage->log);
        raftd_startup_stop_loading(links->startup);
        break;
    case DOORBELL_APPLY:
        raftd_storage_close_apply(links->storage);
        snapshot_exchange_link_down(links->snapshots);
        raftd_repair_forget_state_status(links->repair);
        raftd_startup_stop_loading(links->startup);
        break;
    default: /* A link to an apid. `doorbell` is DOORBELL_API plus the apid's instance number. */
        api_client_close(&links->requests->api.slots[doorbell - DOORBELL_API]);
        break;
    }
}

/*
 * Handles an error on an IPC link. After a protocol violation, closes the link and reports the
 * other worker to the supervisor. Any other error is fatal to the node.
 */
static void link_failed(struct raftd_links *links, uint32_t doorbell, int rc)
{
    const struct ms_link_info info = link_of(links, doorbell)->info;
    char text[128];

    switch (rc) {
    case MS_EPROTO:
    case MS_ECORRUPT:
        (void)snprintf(text, sizeof(text), "%s on link %u: %s",
                       ms_role_name((enum ms_role)info.peer_role), info.kind, ms_status_text(rc));
        close_link(links, doorbell);
        links->env->options.report_peer(links->env->options.ctx, &info, text);
        break;
    case MS_EUNAVAILABLE:
        (void)raftd_fail(links->env, rc, "storaged has replaced the corrupt Raft log; restarting");
        break;
    default:
        (void)raftd_fail(links->env, rc, "IPC link of kind %u failed: %s", info.kind,
                         ms_status_text(rc));
        break;
    }
}

/* ---- receiving ---- */

/*
 * Handles LOG_ENTRIES, which carries entries requested for a lagging follower or for loading at
 * startup.
 */
static int handle_entries(struct raftd_links *links, const struct ms_ipc_message *message)
{
    struct log_reader_result response;
    int rc;

    MS_TRY(log_reader_handle(&links->storage->reader, message, &response));
    if (!raftd_has_core(links->env)) {
        /*
         * During startup, raftd requests only entries that have not been applied. Such entries
         * cannot have been compacted, so storaged violates the protocol if it reports them as
         * compacted.
         */
        return response.compacted_index != 0 ? MS_EPROTO : raftd_startup_load(links->startup);
    }
    if (response.compacted_index != 0) {
        entry_store_compacted(&links->storage->store, response.compacted_index + 1);
    }
    rc = raft_entries_available(links->env->raft);
    /*
     * Ignore MS_EFULL, which means that the core's queues are full. The core tries again to send
     * the entries when the lagging follower next responds.
     */
    return rc == MS_EFULL ? MS_OK : rc;
}

static int handle_applied(struct raftd_links *links, const struct ms_ipc_message *message)
{
    const int rc = apply_client_handle(&links->storage->apply, message, links->env->basic.commit);

    cluster_version_applied(links->version, links->storage->apply.cluster_version);
    /* The state of a rebuilt log can arrive before the LOG_STATE that explains why it went back. */
    if (rc == MS_EPROTO && message->type == MS_IPC_APPLY_STATE && !links->storage->log.have_state) {
        return MS_EUNAVAILABLE;
    }
    return rc;
}

static int handle_apply(struct raftd_links *links, const struct ms_ipc_message *message)
{
    switch (message->type) {
    case MS_IPC_LOG_ENTRIES:
        return handle_entries(links, message);
    case MS_IPC_LOG_COMPACTED:
        return raftd_storage_handle_compacted(links->storage, message);
    case MS_IPC_LOG_TERMS:
        return raftd_storage_handle_terms(links->storage, message);
    case MS_IPC_INTERNAL_PROPOSAL:
        return raftd_requests_handle_internal(links->requests, message);
    case MS_IPC_LEASE_MEASURED:
        lease_relay_handle_ipc(links->relay, message);
        return MS_OK;
    case MS_IPC_STATE_STATUS:
        return raftd_repair_handle_state_status(links->repair, message);
    case MS_IPC_SNAP_OPENED:
    case MS_IPC_SNAP_DATA:
    case MS_IPC_SNAP_PROGRESS:
        return raftd_has_core(links->env) ? snapshot_exchange_handle(links->snapshots, message)
                                          : MS_EPROTO;
    default: /* apply_client.c handles all other message types that are allowed on this IPC link. */
        return handle_applied(links, message);
    }
}

/*
 * Returns true if the node should read proposals and read requests from the apids. The node
 * normally stops reading while too many entries are waiting to be written or applied. When disk
 * space is low, it keeps reading anyway, so that it can reject proposals promptly and serve reads.
 * A follower keeps reading too, because the leader's lease timers do not wait for it.
 */
static bool accepts_requests(const struct raftd_links *links)
{
    return raftd_is_running(links->env) && !links->requests->draining &&
           (!raftd_storage_is_backlogged(links->storage) || links->storage->log.space_level ||
            links->env->basic.state == RAFT_STATE_FOLLOWER);
}

static bool may_read(const struct raftd_links *links, const struct api_client *client)
{
    return ms_link_is_open(&client->link) && api_client_may_read(client) &&
           accepts_requests(links) && !proposals_is_full(&links->requests->proposals) &&
           !read_queue_is_full(&links->requests->reads);
}

static int handle_api(struct raftd_links *links, struct api_client_ref from,
                      const struct ms_ipc_message *message)
{
    if (message->type == MS_IPC_PROPOSE) {
        return raftd_requests_handle_propose(links->requests, from, message);
    }
    if (message->type == MS_IPC_READ_INDEX) {
        struct ms_read_index request;

        memcpy(&request, message->body, sizeof(request));
        read_queue_add(&links->requests->reads, from, &request);
        ms_metrics_add(links->env->options.metrics, MS_METRIC_RAFT_READ_INDEX, 1);
        return MS_OK;
    }
    if (message->type == MS_IPC_LEASE_ASK) {
        lease_relay_handle_ipc(links->relay, message);
        return MS_OK;
    }
    if (message->type == MS_IPC_MEMBER_REQUEST) {
        const struct member_requester requester = {.instance = from.instance,
                                                   .generation = from.generation};
        struct ms_member_request request;

        memcpy(&request, message->body, sizeof(request));
        member_service_submit(
            links->service, &requester,
            links->requests->api.slots[from.instance].link.info.peer_incarnation_id, &request,
            (const char *)message->payload, message->payload_bytes, links->env->now);
        return MS_OK;
    }
    return MS_EPROTO;
}

/*
 * Handles up to RECEIVE_BURST messages from a link to storaged. Returns true if more messages might
 * be waiting.
 */
static bool receive_storage(struct raftd_links *links, uint32_t doorbell)
{
    struct ms_link *link = link_of(links, doorbell);
    struct ms_ipc_message message;

    for (uint32_t i = 0; i < RECEIVE_BURST && ms_link_is_open(link); i++) {
        int rc = ms_link_receive(link, &message);

        if (rc == MS_EAGAIN) {
            return false;
        }
        if (rc != MS_OK) {
            link_failed(links, doorbell, rc);
            return false;
        }
        rc = doorbell == DOORBELL_LOG ? log_client_handle(&links->storage->log, &message)
                                      : handle_apply(links, &message);
        ms_link_release(link);
        if (rc != MS_OK) {
            link_failed(links, doorbell, rc);
            return false;
        }
    }
    return ms_link_is_open(link);
}

/*
 * Handles up to RECEIVE_BURST messages from an apid. Stops early if the node cannot accept more
 * requests.
 */
static void receive_api(struct raftd_links *links, uint32_t instance)
{
    struct api_client *client = &links->requests->api.slots[instance];
    struct api_client_ref from = {.instance = instance, .generation = client->link.info.generation};
    struct ms_ipc_message message;

    client->drained = false;
    for (uint32_t i = 0; i < RECEIVE_BURST && may_read(links, client); i++) {
        int rc = ms_link_receive(&client->link, &message);

        if (rc == MS_EAGAIN) {
            client->drained = true;
            return;
        }
        if (rc != MS_OK) {
            link_failed(links, DOORBELL_API + instance, rc);
            return;
        }
        rc = handle_api(links, from, &message);
        ms_link_release(&client->link);
        if (rc != MS_OK) {
            link_failed(links, DOORBELL_API + instance, rc);
            return;
        }
    }
}

bool raftd_links_receive(struct raftd_links *links)
{
    bool more = receive_storage(links, DOORBELL_LOG);

    return receive_storage(links, DOORBELL_APPLY) || more;
}

void raftd_links_receive_work(struct raftd_links *links)
{
    for (uint32_t i = 0; i < links->slots_used; i++) {
        receive_api(links, (links->next_slot + i) % links->slots_used);
    }
    links->next_slot = links->next_slot + 1 < links->slots_used ? links->next_slot + 1 : 0;
}

bool raftd_links_has_pending_work(const struct raftd_links *links)
{
    for (uint32_t i = 0; i < links->slots_used; i++) {
        const struct api_client *client = &links->requests->api.slots[i];

        if (!client->drained && may_read(links, client)) {
            return true;
        }
    }
    return false;
}

/* ---- sending ---- */

static void flush(struct raftd_links *links)
{
    for (uint32_t i = 0; i < DOORBELL_API + links->slots_used; i++) {
        struct ms_link *link = link_of(links, i);

        if (ms_link_is_open(link)) {
            ms_link_flush(link);
        }
    }
}

/* Sends all pending messages on the apply link, the IPC link to storaged's main thread. */
static int send_on_apply_link(struct raftd_links *links)
{
    /* Until LOG_STATE arrives, the entries may belong to a log that storaged has replaced. */
    if (links->storage->log.have_state) {
        MS_TRY(apply_client_pump(&links->storage->apply));
    }
    MS_TRY(raftd_startup_load(links->startup));
    MS_TRY(raftd_storage_request_terms(links->storage));
    if (links->storage->apply.have_state) {
        MS_TRY(log_reader_pump(&links->storage->reader, &links->storage->apply.link));
    }
    return raftd_has_core(links->env) ? snapshot_exchange_pump(links->snapshots, links->env->now)
                                      : MS_OK;
}

static int pump_apply(struct raftd_links *links)
{
    const int rc = send_on_apply_link(links);

    /* While storaged is down, pending messages stay queued. */
    return rc == MS_EPEER ? MS_OK : rc;
}

static void check_sent(struct raftd_links *links, uint32_t doorbell, int rc)
{
    if (rc != MS_OK) {
        link_failed(links, doorbell, rc);
    }
}

void raftd_links_send(struct raftd_links *links)
{
    check_sent(links, DOORBELL_LOG, log_client_pump(&links->storage->log));
    check_sent(links, DOORBELL_APPLY, pump_apply(links));
    /*
     * pump_apply() might have queued a new cluster configuration. Send that configuration to
     * storaged's log thread now instead of at the next wakeup.
     */
    check_sent(links, DOORBELL_LOG, log_client_pump(&links->storage->log));
    for (uint32_t i = 0; i < links->slots_used; i++) {
        check_sent(links, DOORBELL_API + i, api_client_pump(&links->requests->api.slots[i]));
    }
    ms_metrics_set(links->env->options.metrics, MS_METRIC_RING_LOG,
                   ms_link_backlog_bytes(&links->storage->log.link));
    ms_metrics_set(links->env->options.metrics, MS_METRIC_RING_APPLY,
                   ms_link_backlog_bytes(&links->storage->apply.link));
    flush(links);
}

/* ---- sleeping ---- */

void raftd_links_clear_doorbells(struct raftd_links *links)
{
    struct epoll_event events[DOORBELL_COUNT];

    /*
     * Consume the edge-triggered events without examining them. Each main loop iteration checks all
     * IPC links anyway.
     */
    /* If epoll_wait fails with EINTR, the descriptor stays readable. */
    (void)epoll_wait(links->epoll_fd, events, DOORBELL_COUNT, 0);
}

bool raftd_links_prepare_sleep(struct raftd_links *links)
{
    bool quiet = true;

    for (uint32_t i = 0; i < DOORBELL_API + links->slots_used; i++) {
        struct ms_link *link = link_of(links, i);
        bool is_polled = i < DOORBELL_API || links->requests->api.slots[i - DOORBELL_API].drained;

        if (ms_link_is_open(link) && is_polled && !ms_link_prepare_sleep(link)) {
            quiet = false;
        }
    }
    return quiet;
}

/* ---- attaching and closing links ---- */

/* Handles the messages that storaged or an apid sent before it exited. */
static void drain_link(struct raftd_links *links, uint32_t doorbell)
{
    if (doorbell < DOORBELL_API) {
        while (receive_storage(links, doorbell)) {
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
    receive_api(links, doorbell - DOORBELL_API);
    if (raftd_is_running(links->env)) {
        raftd_requests_submit(links->requests);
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

int raftd_links_attach(struct raftd_links *links, const struct ms_link *link, struct ms_err *err)
{
    struct ms_link new_link = *link;
    uint32_t doorbell = 0;
    int rc = doorbell_for(&new_link.info, &doorbell);

    if (rc != MS_OK) {
        rc = ms_err_set(err, rc, 0, "unexpected IPC link of kind %u, instance %u",
                        new_link.info.kind, new_link.info.peer_instance);
        goto fail;
    }
    if (ms_link_is_open(link_of(links, doorbell))) {
        drain_link(links, doorbell);
        close_link(links, doorbell);
    }
    MS_TRY_GOTO(fail, ms_link_watch(&new_link, links->epoll_fd, err));
    switch (doorbell) {
    case DOORBELL_LOG:
        log_client_attach_link(&links->storage->log, &new_link);
        break;
    case DOORBELL_APPLY:
        apply_client_attach_link(&links->storage->apply, &new_link);
        break;
    default: /* A link to an apid. `doorbell` is DOORBELL_API plus the apid's instance number. */
        rc =
            api_client_attach_link(&links->requests->api.slots[doorbell - DOORBELL_API], &new_link);
        if (rc != MS_OK) {
            ms_link_unwatch(&new_link, links->epoll_fd);
            rc = ms_err_set(err, rc, 0, "cannot attach the IPC link to apid %u",
                            new_link.info.peer_instance);
            goto fail;
        }
        if (links->slots_used <= new_link.info.peer_instance) {
            links->slots_used = new_link.info.peer_instance + 1;
        }
        break;
    }
    raftd_storage_update_entry_limit(links->storage);
    return raftd_failure_status(links->env, err);

fail:
    ms_link_fini(&new_link);
    return rc;
}

void raftd_links_peer_down(struct raftd_links *links, enum ms_role role, uint32_t instance)
{
    for (uint32_t i = 0; i < DOORBELL_API + links->slots_used; i++) {
        struct ms_link *link = link_of(links, i);

        if (ms_link_is_open(link) && link->info.peer_role == (uint32_t)role &&
            link->info.peer_instance == instance) {
            drain_link(links, i);
            close_link(links, i);
        }
    }
}
