/*
 * Takes a snapshot through the steps of its installation, as raftd would.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_NODE_INSTALL_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_NODE_INSTALL_FIXTURE_H

#include "common/node/conf_state.h"
#include "tests/unit/storaged/node/fixture.h"

#define CHUNK_BYTES 20000u
#define LEADER_TERM 3

/* A snapshot as raftd receives it from a peer. */
struct shipped_snapshot {
    raft_index index;
    raft_term term;
    size_t conf_bytes;
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
    uint64_t size_bytes;
    uint8_t *data;
};

/*
 * Attaches a two-voter configuration to the next entry, so that the snapshot includes a
 * configuration.
 */
static inline void set_conf(struct node_fixture *f)
{
    const struct ms_apply_conf message = {.index = f->index + 1};
    struct ms_conf_state conf = {.cluster_id = 5, .member_count = 2};
    void *body;
    void *payload;

    for (uint32_t i = 0; i < 2; i++) {
        conf.members[i].id = i + 1;
        conf.members[i].flags = MS_CONF_VOTER;
    }
    cr_assert_eq(ms_link_begin(&f->apply, MS_IPC_APPLY_CONF, ms_conf_state_encoded_bytes(&conf),
                               &body, &payload),
                 MS_OK);
    memcpy(body, &message, sizeof(message));
    ms_conf_state_encode(&conf, payload);
    ms_link_commit(&f->apply);
}

/* ---- the receiving side --------------------------------------------------------------------- */

/* Waits for the next SNAP_PROGRESS. */
static inline void expect_progress(struct node_fixture *f, uint64_t transfer,
                                   struct ms_snap_progress *out)
{
    fixture_expect(f, &f->apply, MS_IPC_SNAP_PROGRESS, out, sizeof(*out));
    cr_assert_eq(out->transfer, transfer);
}

/* Sends SNAP_RECEIVE, and waits for the offset at which to start. */
static inline void begin_transfer(struct node_fixture *f, uint64_t transfer,
                                  const struct shipped_snapshot *shipped_snapshot,
                                  struct ms_snap_progress *progress)
{
    const struct ms_snap_receive receive = {.transfer = transfer,
                                            .index = shipped_snapshot->index,
                                            .term = shipped_snapshot->term,
                                            .size_bytes = shipped_snapshot->size_bytes};

    fixture_send(&f->apply, MS_IPC_SNAP_RECEIVE, &receive);
    expect_progress(f, transfer, progress);
}

/* Sends one SNAP_WRITE. */
static inline void send_chunk(struct node_fixture *f, uint64_t transfer, const uint8_t *data,
                              size_t len_bytes, uint64_t offset)
{
    const struct ms_snap_write message = {.transfer = transfer, .offset = offset};
    void *body;
    void *payload;

    cr_assert_eq(ms_link_begin(&f->apply, MS_IPC_SNAP_WRITE, len_bytes, &body, &payload), MS_OK);
    memcpy(body, &message, sizeof(message));
    memcpy(payload, data, len_bytes);
    ms_link_commit(&f->apply);
    ms_link_flush(&f->apply);
}

/*
 * Sends the snapshot's remaining bytes up to offset `end`, and waits until storaged acknowledges
 * them.
 */
static inline void send_up_to(struct node_fixture *f, uint64_t transfer,
                              const struct shipped_snapshot *shipped_snapshot, uint64_t end,
                              struct ms_snap_progress *progress)
{
    uint64_t sent = progress->offset;

    while (progress->offset < end) {
        if (sent < end) {
            size_t len_bytes = end - sent < CHUNK_BYTES ? end - sent : CHUNK_BYTES;

            send_chunk(f, transfer, shipped_snapshot->data + sent, len_bytes, sent);
            sent += len_bytes;
        }
        expect_progress(f, transfer, progress);
        cr_assert_eq(progress->status, MS_OK);
        cr_assert_leq(progress->offset, sent);
    }
}

/* Sends a snapshot, and waits until it is complete. */
static inline void transfer_all(struct node_fixture *f, uint64_t transfer,
                                const struct shipped_snapshot *shipped_snapshot)
{
    struct ms_snap_progress progress;

    begin_transfer(f, transfer, shipped_snapshot, &progress);
    send_up_to(f, transfer, shipped_snapshot, shipped_snapshot->size_bytes, &progress);
    while (progress.complete == 0) {
        expect_progress(f, transfer, &progress);
        cr_assert_eq(progress.status, MS_OK);
    }
}

/* Sends LOG_SNAPSHOT. */
static inline void send_log_snapshot(struct node_fixture *f,
                                     const struct shipped_snapshot *shipped_snapshot)
{
    const struct ms_log_snapshot message = {
        .seq = ++f->seq,
        .index = shipped_snapshot->index,
        .term = shipped_snapshot->term,
        .hard_state = {.term = LEADER_TERM, .vote = 2, .commit = shipped_snapshot->index}};
    void *body;
    void *payload;

    cr_assert_eq(
        ms_link_begin(&f->log, MS_IPC_LOG_SNAPSHOT, shipped_snapshot->conf_bytes, &body, &payload),
        MS_OK);
    memcpy(body, &message, sizeof(message));
    memcpy(payload, shipped_snapshot->conf, shipped_snapshot->conf_bytes);
    ms_link_commit(&f->log);
    ms_link_flush(&f->log);
}

/* Sends LOG_SNAPSHOT, and waits until it is durable. */
static inline void reset_log_to_snapshot(struct node_fixture *f,
                                         const struct shipped_snapshot *shipped_snapshot)
{
    struct ms_log_durable durable;

    send_log_snapshot(f, shipped_snapshot);
    link_fixture_expect(&f->log, MS_IPC_LOG_DURABLE, &durable, sizeof(durable));
    cr_assert_eq(durable.seq, f->seq);
    cr_assert_eq(durable.last_index, shipped_snapshot->index);
    cr_assert_eq(durable.last_term, shipped_snapshot->term);
    f->index = shipped_snapshot->index;
}

/* Sends APPLY_SNAPSHOT. */
static inline void send_apply_snapshot(struct node_fixture *f,
                                       const struct shipped_snapshot *shipped_snapshot)
{
    const struct ms_apply_snapshot message = {.index = shipped_snapshot->index,
                                              .term = shipped_snapshot->term};

    fixture_send(&f->apply, MS_IPC_APPLY_SNAPSHOT, &message);
}

/* Waits for APPLY_DONE. */
static inline void expect_done(struct node_fixture *f, raft_index applied)
{
    struct ms_apply_done done;

    fixture_expect(f, &f->apply, MS_IPC_APPLY_DONE, &done, sizeof(done));
    cr_assert_eq(done.applied, applied);
}

/* Appends and applies one put as on a follower, without checking for a result. */
static inline void replicate_put(struct node_fixture *f, uint64_t number)
{
    fixture_append(f, number);
    fixture_send_apply(f, f->index, number);
    expect_done(f, f->index);
}

/* Connects a new raftd, and checks the log's bounds and the applied index. */
static inline void expect_states(struct node_fixture *f, raft_index first, raft_index last,
                                 raft_index applied)
{
    struct ms_log_state log;
    struct ms_apply_state apply;

    fixture_connect_raftd(f, &log, &apply);
    cr_assert_eq(log.first_index, first);
    cr_assert_eq(log.last_index, last);
    cr_assert_eq(apply.applied, applied);
}

#endif
