/*
 * Fills a node's state, corrupts it, and follows the quarantine.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_NODE_STATE_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_NODE_STATE_FIXTURE_H

#include "common/node/conf_state.h"
#include "common/node/version.h"
#include "storaged/engine/version_record.h"
#include "storaged/node/private.h"
#include "tests/unit/storaged/node/fixture.h"

enum {
    KEYS = 9
};

enum flaw {
    FLAW_KEY_COUNT,
    FLAW_LEASE,
    FLAW_SESSION,
    FLAW_KINDS,
};

static struct node_fixture f;

/* Begins a batch on the node's engine, and gets the state's metadata. */
static inline void begin_change(struct ms_store_meta *meta)
{
    const struct engine_batch_size size = {.operations = 2};

    engine_meta(f.node->parts.engine, meta);
    cr_assert_eq(engine_begin(f.node->parts.engine, &size, NULL), MS_OK);
}

/* Makes the state that of a cluster with version 2 and one or two voters. */
static inline void set_membership(uint32_t voters)
{
    struct ms_conf_state conf = {
        .member_count = voters,
        .members = {{.id = 1, .flags = MS_CONF_VOTER}, {.id = 2, .flags = MS_CONF_VOTER}}};
    static uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    struct ms_store_meta meta;

    ms_conf_state_encode(&conf, encoded);
    begin_change(&meta);
    cr_assert_eq(
        engine_set_conf(f.node->parts.engine, encoded, ms_conf_state_encoded_bytes(&conf), NULL),
        MS_OK);
    cr_assert_eq(version_record_store(f.node->parts.engine, MS_CLUSTER_VERSION_2, NULL), MS_OK);
    cr_assert_eq(engine_commit(f.node->parts.engine, &meta, NULL), MS_OK);
}

/* Starts a member of such a cluster, and applies KEYS puts. */
static inline void start(uint32_t voters)
{
    struct ms_apply_state apply;
    struct ms_log_state log;

    fixture_init(&f);
    fixture_connect_raftd(&f, &log, &apply);
    for (uint64_t i = 1; i <= KEYS; i++) {
        fixture_append(&f, i);
        fixture_send_apply(&f, f.index, i);
        fixture_run_until_idle(&f);
    }
    /*
     * The commit index is saved as part of a log write. Append one more entry to save a commit
     * index that covers the previous entries.
     */
    fixture_append(&f, KEYS + 1);
    set_membership(voters);
    fixture_restart(&f, MS_END_KILLED);
}

/* Changes the state so that it fails its verification. */
static inline void corrupt_state(enum flaw flaw)
{
    const uint8_t name[] = {flaw == FLAW_LEASE ? ENGINE_RECORD_LEASE : ENGINE_RECORD_SESSION};
    struct ms_store_meta meta;

    begin_change(&meta);
    if (flaw == FLAW_KEY_COUNT) {
        meta.keys++;
    } else {
        cr_assert_eq(engine_record_put(f.node->parts.engine, name, 1, name, 1, NULL), MS_OK);
    }
    cr_assert_eq(engine_commit(f.node->parts.engine, &meta, NULL), MS_OK);
}

/* Returns the number of keys in the state. */
static inline uint64_t key_count(void)
{
    return applier_meta(f.node->applier)->keys;
}

/* Waits until the node has work. */
static inline void wait_for_event(void)
{
    struct pollfd ready = {.fd = store_node_fd(f.node), .events = POLLIN};

    cr_assert_eq(poll(&ready, 1, 60000), 1);
}

/* Runs the node until its log no longer has the first entry. */
static inline void wait_for_log_compaction(void)
{
    struct log_state log;

    for (log_store_state(f.node->parts.store, &log); log.first_index == 1;
         log_store_state(f.node->parts.store, &log)) {
        wait_for_event();
        fixture_run_until_idle(&f);
    }
}

/* Requests a backup, and returns the node's status once the request has ended. */
static inline int back_up(bool with_log)
{
    const struct ms_control_take_snapshot request = {.request = 1, .with_log = with_log};
    const unsigned finished = f.taken + f.failed;
    struct ms_err err;
    int rc;

    store_node_take_snapshot(f.node, &request);
    for (;;) {
        rc = store_node_run(f.node, ms_clock_now(), &err);
        if (rc != MS_EAGAIN && (rc != MS_OK || f.taken + f.failed > finished)) {
            return rc;
        }
        if (rc == MS_OK) {
            wait_for_event();
        }
    }
}

/* Like start(), but the log no longer reaches back to the first entry. */
static inline void start_with_snapshot(uint32_t voters)
{
    const struct log_thread_snapshot_done done = {
        .snapshot_index = 1, .snapshot_term = 1, .compact_index = 1};

    start(voters);
    if (FIXTURE_ON_DISK) {
        log_thread_snapshot_done(f.node->log, &done);
    } else {
        cr_assert_eq(back_up(false), MS_OK);
    }
    wait_for_log_compaction();
}

/* Flips a bit in a file. */
static inline void toggle_byte(int fd, off_t offset)
{
    uint8_t byte;

    cr_assert_eq(pread(fd, &byte, 1, offset), 1);
    byte ^= 1;
    cr_assert_eq(pwrite(fd, &byte, 1, offset), 1);
}

/* Lets the node read its files again, and restarts it if it asks for that. */
static inline bool leaves_quarantine(struct ms_instant now)
{
    struct pollfd done = {.fd = f.node->state_reread.thread.done_fd, .events = POLLIN};
    struct ms_err err;
    int rc = store_node_tick(f.node, now, &err);

    if (f.node->state_reread.thread.busy) {
        cr_assert_eq(poll(&done, 1, 60000), 1);
        rc = store_node_tick(f.node, now, &err);
    }
    cr_assert_eq(f.node->api.halt, MS_OUTAGE_CORRUPT);
    if (rc != MS_OK && rc != MS_EAGAIN) {
        fixture_restart(&f, MS_END_CRASHED);
    }
    return !f.node->parts.quarantine.is_active;
}

#endif
