/*
 * raftd_play: a storaged without its process, and a raftd that says what it is told to.
 *
 * For runs in which anything may fail: every call returns what the node ended with.
 */
#ifndef METASTORE_TESTS_FAULTS_FAKE_RAFTD_H
#define METASTORE_TESTS_FAULTS_FAKE_RAFTD_H

#include <stddef.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/err.h"
#include "common/ipc/control.h"
#include "common/ipc/link.h"
#include "common/ipc/metrics.h"
#include "common/ipc/status_page.h"
#include "storaged/node.h"
#include "tests/faults/store_script.h"

struct fake_raftd {
    struct ms_status_page *page;
    struct ms_metrics_page *metrics;
    struct store_node *node;
    struct ms_link log;
    struct ms_link apply;
    uint64_t seq; /* of the last message that the log thread answers */
    struct ms_log_state log_state;
    struct ms_apply_state apply_state;
};

/* Starts a node and connects to it. To be ended also when it fails. config is borrowed. */
int fake_raftd_begin(struct fake_raftd *raftd, const struct ms_config *config,
                     enum ms_worker_end previous_end, struct ms_err *err);
void fake_raftd_end(struct fake_raftd *raftd);

/* Has an entry made durable, with the hard state that says what is committed. */
int fake_raftd_append(struct fake_raftd *raftd, const struct apply_entry *entry, raft_index commit,
                      struct ms_err *err);

/* Has it applied. */
int fake_raftd_apply(struct fake_raftd *raftd, const struct apply_entry *entry, struct ms_err *err);

/* Sends a snapshot until it is complete there; has the log begin behind it; has it installed. */
int fake_raftd_send_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                    struct ms_err *err);
int fake_raftd_record_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                      struct ms_err *err);
int fake_raftd_install_snapshot(struct fake_raftd *raftd, const struct store_transfer *transfer,
                       struct ms_err *err);

#endif
