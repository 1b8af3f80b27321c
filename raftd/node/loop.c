/*
 * The main loop and the ticks of the node.
 *
 * Each iteration of raftd_node_run receives messages from storaged and the apids, passes requests
 * to the Raft core, sends the core's output and wakes sleeping receivers. Peer messages are passed
 * to raft_step() as they arrive, before the iteration starts. An iteration handles everything that
 * is waiting, so the number of system calls per message falls as the load rises.
 */
#include "common/base/clock.h"
#include "raftd/node/private.h"

/* Maximum number of iterations before raftd_node_run returns to the event loop. */
#define ITERATIONS_MAX 16u

/* ---- work ---- */

/*
 * Rejects pending proposals and reads while there is no leader. Once there has been no leader for
 * an election timeout, all of them are rejected. Until then, only those past their deadline are.
 *
 * A sole voter always lets requests wait until their deadline, because it will become leader as
 * soon as its disk write completes.
 */
static void reject_if_leaderless(struct raftd_node *node)
{
    uint64_t leaderless_ms;

    if (node->env.basic.lead != 0) {
        return;
    }
    leaderless_ms = ms_clock_elapsed_ms(node->election.leaderless_since, node->env.now);
    raftd_requests_reject(&node->requests,
                          !node->env.basic.sole_voter &&
                              leaderless_ms > node->env.config.election_timeout_ms,
                          MS_REJECTED_NO_LEADER);
}

/*
 * Rejects all pending requests because this node has been removed from the cluster.
 *
 * Forwarding the requests to the leader would be unsafe. The leader stops replicating to this node,
 * so a command could take effect without this node learning the result. Commands that were already
 * forwarded can still complete, but only until this node applies its own removal.
 */
static void reject_as_removed(struct raftd_node *node)
{
    raftd_requests_reject(&node->requests, true,
                          raftd_members_has_applied_removal(&node->members)
                              ? MS_REJECTED_REMOVED
                              : MS_REJECTED_NO_LEADER);
}

/* Runs one iteration of the main loop. Returns true if there might be more work. */
static bool run_iteration(struct raftd_node *node)
{
    bool more = raftd_links_receive(&node->links);

    raftd_startup_begin(&node->startup);
    if (raftd_has_core(&node->env)) {
        disk_pressure_update(&node->disk, node->env.raft, node->env.basic.lead,
                             &node->admission.conf);
    }
    raftd_requests_resume_deferred(&node->requests);
    raftd_links_receive_work(&node->links);
    if (raftd_is_running(&node->env)) {
        if (node->members.removed_at.ns != 0) {
            reject_as_removed(node);
        } else {
            raftd_requests_submit(&node->requests);
            reject_if_leaderless(node);
        }
        member_service_run(node->changes.service, node->env.now);
    }
    if (raftd_is_running(&node->env)) {
        ready_handler_run(&node->ready);
        raftd_requests_raise_version(&node->requests);
        raftd_publisher_publish(&node->publisher);
        raftd_publisher_report_ready(&node->publisher);
    }
    /* Send to storaged first, because a disk write takes longer than sending to the peers. */
    raftd_links_send(&node->links);
    raftd_outbox_send_commit_updates(&node->outbox);
    node->env.options.network.flush(node->env.options.network.peers);
    /*
     * Check for work again, because the sends above can create new work. For example, a storage
     * operation that needs no response from storaged completes as soon as it is sent.
     */
    return more || raftd_links_has_pending_work(&node->links) ||
           (raftd_has_core(&node->env) && raft_has_ready(node->env.raft));
}

void raftd_node_clear_fd(struct raftd_node *node)
{
    raftd_links_clear_doorbells(&node->links);
}

int raftd_node_run(struct raftd_node *node, struct ms_instant now, struct ms_err *err)
{
    bool more = true;

    node->env.now = now;
    node->has_events = false;
    for (uint32_t i = 0; i < ITERATIONS_MAX && more && node->env.failure.status == MS_OK; i++) {
        more = run_iteration(node) || !raftd_links_prepare_sleep(&node->links);
    }
    if (node->env.failure.status != MS_OK) {
        return raftd_failure_status(&node->env, err);
    }
    return more ? MS_EAGAIN : MS_OK;
}

int raftd_node_wait_ms(const struct raftd_node *node, struct ms_instant now)
{
    const int commit_ms = commit_coalescer_wait_ms(&node->outbox.coalescer, now);
    const int snapshots_ms = snapshot_exchange_wait_ms(node->snapshots.exchange, now);

    return ms_clock_min_wait_ms(ms_clock_min_wait_ms(commit_ms, snapshots_ms),
                                batcher_wait_ms(&node->requests.batcher, now));
}

/* ---- ticks ---- */

static void publish_progress(struct raftd_node *node)
{
    struct ms_member_metrics members[RAFT_MEMBERS_MAX];
    struct raft_status status;

    raft_status(node->env.raft, &status);
    for (size_t i = 0; i < status.progress_count; i++) {
        const struct raft_progress_status *member = &status.progress[i];
        const raft_index commit = status.basic.commit;

        members[i] = (struct ms_member_metrics){
            .id = member->id,
            .lag_entries = commit > member->match ? commit - member->match : 0,
            .is_connected = member->id == status.basic.id ||
                            peers_network_is_connected(&node->env.options.network, member->id),
        };
    }
    ms_metrics_set_members(node->env.options.metrics, members, status.progress_count);
}

static int tick_core(struct raftd_node *node)
{
    MS_TRY(raft_tick(node->env.raft));
    return node->env.config.read_mode == MS_READ_LEASE
               ? read_lease_renew(&node->lease, node->env.raft, &node->env.basic, node->env.now)
               : MS_OK;
}

/*
 * Runs the periodic checks and calls raft_tick(). While the disk is stalled, raft_tick() is
 * skipped, so that the node neither campaigns nor renews its leader lease.
 */
static void handle_tick(struct raftd_node *node)
{
    bool stalled;
    int rc = MS_OK;

    raft_basic_status(node->env.raft, &node->env.basic);
    election_events_update(&node->election_events, node->env.now);
    raftd_flow_observe_transfers(&node->flow);
    health_tick(&node->health, node->env.raft,
                log_client_pending_ms(&node->storage.log, node->env.now),
                node->storage.log.have_state);
    /* Keep ticking the core despite a stalled disk if no other node could take over as leader. */
    stalled = node->health.log_stalled && !node->env.basic.sole_voter &&
              !leader_transfer_is_harmful(&node->transfer, false);
    history_holds_tick(&node->history_holds, &node->admission.conf,
                       stalled || health_is_forked(&node->health) ||
                           disk_pressure_local_level(&node->disk) == MS_LOG_SPACE_FULL,
                       node->env.now);
    timeline_gossip_tick(&node->timeline_gossip, &node->admission.conf, node->env.now);
    token_gossip_tick(&node->token_gossip, &node->admission.conf, node->env.now);
    election_allow_retry(&node->election);
    if (stalled) {
        read_lease_revoke(&node->lease);
    } else if (!admission_elections_disabled(&node->admission, node->env.now)) {
        rc = tick_core(node);
    }
    if (raftd_check(&node->env, rc, "raft core failed to handle a tick") != MS_OK) {
        return;
    }
    node->transfer.cannot_apply =
        ms_status_get(&node->env.options.page->storaged.cannot_apply) != 0;
    node->transfer.cannot_read_snapshots = snapshot_exchange_cannot_read(
        node->snapshots.exchange, node->env.config.election_timeout_ms);
    leader_transfer_tick(&node->transfer, node->env.raft, stalled, node->env.now);
    raftd_members_check_removal(&node->members);
    publish_progress(node);
    entry_store_evict(&node->storage.store, member_reports_all_applied(&node->reports));
    raftd_publisher_sample_health(&node->publisher);
    raftd_changes_tick(&node->changes);
    leader_priorities_tick(&node->priorities, node->env.raft, node->env.now);
    read_queue_retry_after(&node->requests.reads, node->env.now,
                           node->env.config.election_timeout_ms);
    if (node->env.basic.lead != 0) {
        /*
         * Request a read index for raftd's own use, to learn the cluster's commit index. The call
         * is repeated on each tick, because a rejected request is not retried automatically.
         */
        read_queue_add_local(&node->requests.reads);
    }
    raftd_requests_tick(&node->requests);
    raftd_repair_request(&node->repair);
    snapshot_exchange_tick(node->snapshots.exchange, node->env.now);
    /*
     * Tell storaged whether a follower is out of disk space. If so,
     * storaged keeps less MVCC history, so that snapshots become small enough to fit on that
     * follower's disk.
     */
    ms_status_set(&node->env.options.page->raftd.has_full_follower,
                  node->env.basic.state == RAFT_STATE_LEADER &&
                      (disk_pressure_has_full_peer(&node->disk) ||
                       snapshot_exchange_receiver_is_full(node->snapshots.exchange)));
}

int raftd_node_tick(struct raftd_node *node, struct ms_instant now, struct ms_err *err)
{
    node->env.now = now;
    if (node->env.failure.status == MS_OK) {
        raftd_members_check_status(&node->members);
        departures_tick(&node->departures);
    }
    if (raftd_is_running(&node->env)) {
        /*
         * Read storaged's acknowledgments first. Otherwise writes that have already finished could
         * make the disk look stalled.
         */
        (void)raftd_links_receive(&node->links);
        handle_tick(node);
        raftd_members_check_url(&node->members);
        raftd_members_update_contacts(&node->members);
        succession_tick(&node->succession);
        address_book_send_gossip(&node->addresses, now);
    }
    return raftd_failure_status(&node->env, err);
}
