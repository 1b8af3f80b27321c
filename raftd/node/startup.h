/*
 * Startup: builds a running core from storaged's LOG_STATE and APPLY_STATE. node.h describes the
 * phases.
 *
 * raftd has no persistent state of its own. The log and the state machine, as reported by storaged,
 * are authoritative.
 */
#ifndef METASTORE_RAFTD_NODE_STARTUP_H
#define METASTORE_RAFTD_NODE_STARTUP_H

#include "raftd/leader/election_events.h"
#include "raftd/node/publisher.h"

enum raftd_node_phase {
    NODE_WAITING,
    NODE_BOOTSTRAP,
    NODE_LOADING,
    NODE_RUNNING,
};

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct raftd_startup {
    struct raftd_env *env;
    struct raftd_storage *storage;
    struct raftd_members *members;
    struct raftd_publisher *publisher;
    struct admission *admission;
    struct election *election;
    struct election_events *election_events;

    enum raftd_node_phase phase;
    bool is_member_in_log;     /* True if this node's id is a member after the loaded entries. */
    raft_index addition_index; /* The last loaded entry that adds this node's id, or 0. */
};

/*
 * Moves the node out of the NODE_WAITING phase once storaged has reported the state of the log and
 * the state machine. Errors are recorded in env->failure.
 */
void raftd_startup_begin(struct raftd_startup *startup);

/* Creates the core. Called in NODE_BOOTSTRAP, once the bootstrap entries are durable. */
void raftd_startup_bootstrapped(struct raftd_startup *startup);

/*
 * Stores the log entries that have arrived from storaged so far, and requests more. Used during the
 * NODE_LOADING startup phase. Returns MS_EPROTO if storaged's responses are inconsistent.
 */
int raftd_startup_load(struct raftd_startup *startup);

/*
 * Called when an IPC link to storaged closes. Moves the node from the NODE_LOADING startup phase
 * back to NODE_WAITING, in which it waits for storaged.
 */
void raftd_startup_stop_loading(struct raftd_startup *startup);

#endif
