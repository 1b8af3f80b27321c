/*
 * Runs a storaged node inside the test process and drives it over its IPC links, as raftd would.
 *
 * Any operation can fail under fault injection, so every function returns the node's error instead
 * of asserting.
 */
#ifndef METASTORE_TESTS_FAULTS_FAKE_RAFTD_H
#define METASTORE_TESTS_FAULTS_FAKE_RAFTD_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/ipc/control.h"
#include "common/ipc/link.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "storaged/node/node.h"
#include "tests/faults/store_script.h"

struct fake_raftd {
    struct ms_status_page *page;
    struct ms_metrics_page *metrics;
    struct store_node *node;
    bool is_state_on_disk;
    struct ms_link log;
    struct ms_link apply;
    uint64_t seq; /* Sequence number of the last message sent to the log thread. */
    struct ms_log_state log_state;
    struct ms_apply_state apply_state;
};

/*
 * Creates the storaged node and connects to its IPC links. `config` is borrowed. Call
 * fake_raftd_end() even if this function fails.
 */
int fake_raftd_begin(struct fake_raftd *raftd, const struct ms_config *config,
                     enum ms_worker_end previous_end, struct ms_err *err);

/* Destroys the node and releases its links and shared pages. */
void fake_raftd_end(struct fake_raftd *raftd);

/*
 * Appends an entry, together with a hard state that has the given commit index, and waits until
 * both are durable.
 */
int fake_raftd_append(struct fake_raftd *raftd, const struct apply_entry *entry, raft_index commit,
                      struct ms_err *err);

/* Sends an entry to the state machine and waits until it is applied. */
int fake_raftd_apply(struct fake_raftd *raftd, const struct apply_entry *entry, struct ms_err *err);

/* Sends a snapshot and waits until the node has received all of it. */
int fake_raftd_send_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                             struct ms_err *err);

/*
 * Resets the Raft log so that it starts after a received snapshot, and waits until that change is
 * durable.
 */
int fake_raftd_record_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                               struct ms_err *err);

/* Installs a received snapshot in the state machine, and waits until it is applied. */
int fake_raftd_install_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                                struct ms_err *err);

#endif
