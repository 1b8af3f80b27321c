/*
 * The simulation's replicated state machine: a small map with metastore's semantics.
 *
 * Like storaged, it has one global revision, conditional writes, and deduplication by operation id.
 * A repeated command takes effect once and returns the same result each time.
 */
#ifndef METASTORE_TESTS_SIM_MACHINE_H
#define METASTORE_TESTS_SIM_MACHINE_H

#include "raftd/core/raft.h"
#include "tests/sim/linearizability.h"

#define MACHINE_KEYS_MAX     6
#define MACHINE_SESSIONS_MAX 10

/* The payload of a normal entry. */
struct machine_command {
    /* ID of the client that sent the command. The ID must be less than MACHINE_SESSIONS_MAX. */
    uint64_t client_id;
    uint64_t seq; /* Sequence number, starting at 1. */
    uint64_t ack; /* The client no longer needs results for sequence numbers below this value. */
    uint64_t key;
    uint64_t value;
    uint64_t expected;
    uint32_t kind;      /* An enum lin_kind. */
    uint32_t condition; /* An enum lin_condition. */
};

struct machine_result {
    /* Sequence number of the command that produced this result, or 0 if there is no result. */
    uint64_t seq;
    uint64_t revision;
    enum lin_outcome outcome;
};

struct machine_cell {
    uint64_t value;
    uint64_t revision; /* The key's last revision, or 0 if the key does not exist. */
};

/* The whole state. It contains no pointers, so a snapshot is a plain copy. */
struct machine {
    raft_index applied;
    raft_term applied_term;
    uint64_t revision;
    struct machine_cell cells[MACHINE_KEYS_MAX];
    struct {
        uint64_t ack;
        /*
         * The result of the client's last command. One result is enough, because a client has only
         * one operation in progress at a time.
         */
        struct machine_result result;
    } sessions[MACHINE_SESSIONS_MAX];
    struct raft_conf_state conf; /* Configuration as of the applied index. */
};

/*
 * Applies the next normal entry, and returns its command and result. For an empty entry,
 * command->seq is 0. If the command is a duplicate and the client has already acknowledged its
 * result, result->seq is 0.
 */
void machine_apply(struct machine *machine, const struct raft_entry *entry,
                   struct machine_command *command, struct machine_result *result);
/* Returns a nonzero hash of the state. Equal states have equal hashes. */
uint64_t machine_hash(const struct machine *machine);

/* Creates a snapshot at the applied index, with a copy of the state as its data. */
struct raft_snapshot *machine_to_snapshot(const struct machine *machine,
                                          const struct raft_conf_state *conf);
/* Returns the state stored in a snapshot. The snapshot owns the state. */
const struct machine *machine_of_snapshot(const struct raft_snapshot *snapshot);

#endif
