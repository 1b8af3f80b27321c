/*
 * Repairs a member whose state has diverged from the majority. The repair ends with a restart that
 * rebuilds the state from the leader's snapshot. This module covers the steps before that restart;
 * divergence/quarantine.h lists all steps.
 *
 * During the repair, the member is in quarantine and serves no clients. It still takes part in
 * Raft, because its log is intact and a quorum may need its vote. It also keeps applying entries,
 * so that raftd can keep accepting new ones.
 *
 * The member writes no snapshots and does not compact its log, because the rebuild needs the log
 * entries that follow the leader's snapshot.
 */
#ifndef METASTORE_STORAGED_DIVERGENCE_REPAIR_H
#define METASTORE_STORAGED_DIVERGENCE_REPAIR_H

#include "common/node/outage.h"
#include "storaged/divergence/checker.h"
#include "storaged/snapshot/incoming.h"
#include "storaged/snapshot/received_files.h"

/* All pointers are borrowed. */
struct repair_options {
    const struct ms_config *config; /* may change at run time */
    struct applier *applier;
    struct checker *checker;
    struct quarantine *quarantine;
    struct log_store *store; /* used only for reading */
    struct snapshot_files *files;
    struct received_state *received_state;
    struct received_files *received;
    struct snapshot_incoming *in;
    bool has_lost_entries; /* true if the log has lost entries that a leader must send again */
};

/* What a member must not do while its state may be wrong. */
struct repair_restrictions {
    /*
     * Why clients and backups are not served: MS_OUTAGE_CORRUPT in quarantine, or
     * MS_OUTAGE_LOG_CORRUPT until lost log entries are applied again. Otherwise MS_OUTAGE_NONE.
     */
    enum ms_outage outage;
    bool withholds_auth;      /* the users and roles may be outdated or missing */
    bool withholds_snapshots; /* no snapshot may be sent to another member */
};

struct repair;

/*
 * Creates the thread that saves a copy of a diverged state. If an earlier storaged process has put
 * this member in quarantine, continues that repair. Returns MS_ENOMEM or MS_EIO on failure.
 */
int repair_create(const struct repair_options *options, struct repair **out, struct ms_err *err);

/* Stops the thread and frees the object. Accepts NULL. */
void repair_destroy(struct repair *repair);

/* Returns a borrowed descriptor that becomes readable when repair_collect() has work to do. */
int repair_fd(const struct repair *repair);

/* Puts this member in quarantine, because its state differs from that of the majority. */
void repair_begin(struct repair *repair);

/*
 * Puts this member in quarantine, because its on-disk state has the corruption that *err describes.
 * Returns true if storaged will repair the state after restarting, and false if it cannot.
 */
bool repair_begin_unreadable(struct repair *repair, const struct ms_err *err);

/*
 * Call this function when a snapshot has arrived, before raftd is told. Records that the state
 * becomes a copy. If it is unknown which member's state is correct, first saves the current state
 * for the operator, and withholds the snapshot from raftd meanwhile.
 */
void repair_on_snapshot_received(struct repair *repair);

/* Returns the current restrictions, which the caller must enforce. */
struct repair_restrictions repair_restrictions(const struct repair *repair);

/*
 * Runs the next step of a repair, if there is one, and reports changes to raftd. Returns
 * MS_ECORRUPT once the process must exit, so that the next storaged rebuilds the state.
 */
int repair_run(struct repair *repair, struct ms_instant now, struct ms_err *err);

/* Lets the member serve again once it has applied the entries that a leader has sent again. */
void repair_on_log_repaired(struct repair *repair);

/* Returns true while the background thread is saving a copy of the state. */
bool repair_uses_engine(const struct repair *repair);

/* Collects the result of saving a copy of the state. */
void repair_collect(struct repair *repair);

#endif
