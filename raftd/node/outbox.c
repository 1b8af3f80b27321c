#include "raftd/node/outbox.h"

#include "common/base/clock.h"

/*
 * Handles a message that could not be sent. Proposals and ReadIndex requests are scheduled for a
 * retry here, because the core does not resend them.
 */
static void message_lost(struct raftd_outbox *outbox, const struct raft_message *message)
{
    if (message->type == RAFT_MSG_PROP) {
        raftd_requests_schedule_lost(outbox->requests);
    } else if (message->type == RAFT_MSG_READ_INDEX) {
        read_queue_retry(&outbox->requests->reads);
    } else {
        /*
         * Reporting the peer as unreachable is only a hint to the core, so a failure of this call
         * is ignored.
         */
        (void)raft_report_unreachable(outbox->env->raft, message->to);
    }
}

static void send_now(struct raftd_outbox *outbox, struct raft_message *message)
{
    const struct peers_network *network = &outbox->env->options.network;

    if (network->send(network->peers, message) != MS_OK) {
        commit_coalescer_forget_ack(&outbox->coalescer);
        message_lost(outbox, message);
    }
    raft_message_release(&outbox->env->options.alloc, message);
}

/*
 * Tells a follower immediately that a membership change is committed, skipping the usual short
 * delay for commit index updates. The update must go out before the leader applies the change,
 * because applying it can close the connection to the affected member.
 */
static void expedite_conf_commit(struct raftd_outbox *outbox, const struct raft_message *message)
{
    struct raft_basic_status basic;

    if (message->type != RAFT_MSG_APP || message->entries.count > 0) {
        return;
    }
    raft_basic_status(outbox->env->raft, &basic);
    if (message->commit <= basic.commit &&
        entry_store_has_conf_change(outbox->store, basic.applied, message->commit)) {
        commit_coalescer_expedite(&outbox->coalescer, message->to, message->commit);
    }
}

void raftd_outbox_send(struct raftd_outbox *outbox, struct raft_message *message)
{
    struct raft_message before;

    if (message->type == RAFT_MSG_SNAP) {
        raftd_snapshots_send(outbox->snapshots, message);
        raft_message_release(&outbox->env->options.alloc, message);
        return;
    }
    /*
     * A heartbeat response can carry this node's promise not to vote for another node. Make that
     * promise only if the heartbeat is from the current term. If the heartbeat is from an earlier
     * term, this node might already have voted for another node.
     */
    if (raftd_carries_guarantee(outbox->env, message) && message->term == outbox->env->basic.term) {
        message->lease_guarantee_ms = outbox->lease->guarantee_ms;
        /*
         * This response promises the leader that this node will not vote for another node for
         * lease_guarantee_ms. Tell the election module to enforce that. The Raft core cannot,
         * because any message with a later term makes it accept vote requests again.
         */
        election_give_guarantee(outbox->election,
                                ms_clock_add_ms(outbox->env->now, message->lease_guarantee_ms));
    }
    if (commit_coalescer_drops_ack(&outbox->coalescer, message, outbox->env->basic.commit)) {
        raft_message_release(&outbox->env->options.alloc, message);
        return;
    }
    expedite_conf_commit(outbox, message);
    if (commit_coalescer_hold(&outbox->coalescer, message, outbox->env->now, &before)) {
        return;
    }
    if (before.to != RAFT_NONE) {
        send_now(outbox, &before);
    }
    send_now(outbox, message);
}

void raftd_outbox_send_commit_updates(struct raftd_outbox *outbox)
{
    const bool all = outbox->env->basic.state != RAFT_STATE_LEADER ||
                     outbox->transfer->reason != LEADER_TRANSFER_NONE;
    struct raft_message update;

    while (commit_coalescer_next(&outbox->coalescer, outbox->env->now, all, &update)) {
        send_now(outbox, &update);
    }
}
