/*
 * Replaces storaged's IPC links to raftd when raftd restarts.
 *
 * raftd has two links to storaged: the log link for writing the Raft log, and the apply link for
 * applying committed entries. The two links are replaced together, after all messages on the old
 * links have been processed. Only then can storaged send the new raftd an up-to-date LOG_STATE and
 * APPLY_STATE.
 */
#ifndef METASTORE_STORAGED_NODE_RAFTD_LINKS_H
#define METASTORE_STORAGED_NODE_RAFTD_LINKS_H

#include <stdint.h>

#include "storaged/log/thread.h"
#include "storaged/raft_link/applier.h"

struct raftd_links {
    struct applier *applier; /* borrowed; owns the active apply link */
    struct log_thread *log;  /* borrowed; owns the active log link */
    /* the links of a restarted raftd until they are activated; otherwise closed links */
    struct ms_link next_log;
    struct ms_link next_apply;
    /* true while the log thread is still processing the messages of a raftd that exited */
    bool log_draining;
    uint64_t log_drop_seq; /* the log thread reports this number when it has processed them all */
};

/* Initializes the object without any links. */
void raftd_links_init(struct raftd_links *links, struct applier *applier, struct log_thread *log);

/* Closes the links that were never activated. Does nothing for a zeroed struct. */
void raftd_links_fini(struct raftd_links *links);

/*
 * Takes ownership of a new log link or apply link, which waits for raftd_links_activate(). If the
 * active links belong to another raftd process, drains them.
 */
void raftd_links_take(struct raftd_links *links, const struct ms_link *link);

/* Lets the remaining messages on both active links be processed, after which the links close. */
void raftd_links_drain(struct raftd_links *links);

/* Drains only the log link. Call it after the applier has closed its link for a protocol error. */
void raftd_links_drop_log(struct raftd_links *links);

/* Passes on the `dropped` field of the log thread's events. */
void raftd_links_on_log_dropped(struct raftd_links *links, uint64_t seq);

/* Returns true if no link is active, and all messages of the previous raftd have been processed. */
bool raftd_links_are_closed(const struct raftd_links *links);

/* Returns true if the old links are closed, and both links of one new raftd are waiting. */
bool raftd_links_can_activate(const struct raftd_links *links);

/*
 * Hands the waiting links to the log thread and the applier. Requires raftd_links_can_activate().
 * After an error the process must exit.
 */
int raftd_links_activate(struct raftd_links *links, struct ms_err *err);

#endif
