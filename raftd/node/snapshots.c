#include "raftd/node/snapshots.h"

#include "common/node/version.h"
#include "raftd/conf/snapshot_conf.h"

/*
 * Rate limit for all outgoing snapshots combined. The limit reserves disk and network bandwidth on
 * the leader for its clients.
 */
#define SNAPSHOT_BYTES_PER_SECOND (UINT64_C(256) << 20)

static int send_to_storaged(void *ctx, enum ms_ipc_type type, const void *body, size_t body_bytes,
                            const void *payload, size_t payload_bytes)
{
    struct raftd_snapshots *snapshots = ctx;

    /*
     * body_bytes is not needed, because the IPC link derives the body size from the message type.
     */
    (void)body_bytes;
    if (!ms_link_is_open(&snapshots->apply->link) || !snapshots->apply->have_state) {
        return MS_EAGAIN;
    }
    return ms_link_send_payload(&snapshots->apply->link, type, body, payload, payload_bytes);
}

static void report_snapshot(void *ctx, node_id peer, bool failed)
{
    struct raftd_snapshots *snapshots = ctx;

    /*
     * Ignore a failure to report the snapshot result to the core. The peer's next response updates
     * its replication progress anyway.
     */
    (void)raft_report_snapshot(snapshots->env->raft, peer, failed);
}

static int step_snapshot(void *ctx, const struct raft_message *message)
{
    struct raftd_snapshots *snapshots = ctx;
    struct membership membership;
    int rc;

    /*
     * Validate the membership in the snapshot first, because the core cannot undo a snapshot that
     * it has accepted.
     */
    if (snapshot_conf_decode(message->snapshot, &membership) != MS_OK) {
        return MS_EINVAL;
    }
    rc = raft_step(snapshots->env->raft, message);
    if (rc == MS_ECORRUPT) {
        return raftd_check_step(snapshots->env, message, rc);
    }
    return rc;
}

static void core_basic_status(void *ctx, struct raft_basic_status *out)
{
    const struct raftd_snapshots *snapshots = ctx;

    raft_basic_status(snapshots->env->raft, out);
}

static bool has_caught_up(void *ctx, node_id peer, raft_index index)
{
    const struct raftd_snapshots *snapshots = ctx;
    const struct raft_progress_status *progress;
    struct raft_status status;

    raft_status(snapshots->env->raft, &status);
    progress = membership_progress(&status, peer);
    /*
     * Reaching `index` is not enough, because many more entries can be committed while a large
     * snapshot is transferred. The peer has caught up only once those entries have been sent to it
     * too.
     */
    return progress == NULL || (progress->state == RAFT_PROGRESS_REPLICATE &&
                                progress->match >= index && progress->next > status.basic.commit);
}

int raftd_snapshots_create_exchange(struct raftd_snapshots *snapshots)
{
    const struct snapshot_exchange_options options = {.alloc = &snapshots->env->options.alloc,
                                                      .network = &snapshots->env->options.network,
                                                      .bytes_per_second = SNAPSHOT_BYTES_PER_SECOND,
                                                      .calls = {.send = send_to_storaged,
                                                                .report = report_snapshot,
                                                                .step = step_snapshot,
                                                                .basic_status = core_basic_status,
                                                                .has_caught_up = has_caught_up,
                                                                .ctx = snapshots}};

    return snapshot_exchange_create(&options, &snapshots->exchange);
}

int raftd_snapshots_newest(struct raftd_snapshots *snapshots, node_id to, raft_index first,
                           struct raft_snapshot **out)
{
    const uint64_t own_format = snapshots->reports->own.checkpoint_format;
    uint64_t format = 0;

    if (first <= snapshots->floor) {
        first = snapshots->floor + 1;
    }
    /* A member that is short of space may have enough for a regular snapshot, which is smaller. */
    if (own_format != 0 && !snapshot_exchange_receiver_is_full(snapshots->exchange) &&
        member_reports_checkpoint_format(snapshots->reports, to, snapshots->env->now, &format) !=
            MS_OK) {
        return MS_EAGAIN;
    }
    return snapshot_exchange_newest(snapshots->exchange, first, format != 0 && format == own_format,
                                    out);
}

void raftd_snapshots_send(struct raftd_snapshots *snapshots, const struct raft_message *message)
{
    struct membership snapshot_membership;

    if (snapshot_conf_decode(message->snapshot, &snapshot_membership) != MS_OK ||
        membership_find(&snapshot_membership.conf, message->to) == NULL) {
        /*
         * The snapshot was taken before this member was added, so the member would reject it. Raise
         * the lowest allowed snapshot index, so that the next attempt uses a newer snapshot.
         */
        snapshots->floor = snapshots->membership->index;
        (void)raft_report_snapshot(snapshots->env->raft, message->to, true);
        return;
    }
    snapshot_exchange_send(snapshots->exchange, message, snapshots->env->now);
}
