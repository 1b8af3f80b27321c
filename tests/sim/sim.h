/*
 * Deterministic simulation of a cluster of real Raft cores with simulated disks, clocks and
 * network.
 *
 * Virtual time jumps from event to event. All random choices derive from the seed, so a seed
 * replays exactly. Each node has a raftd (the Raft core and its in-memory state), a storaged (log
 * writer and state machine) and a disk. The two processes can crash independently, and the disk
 * survives both. The first violated invariant ends the program with a report; see report.h.
 */
#ifndef METASTORE_TESTS_SIM_SIM_H
#define METASTORE_TESTS_SIM_SIM_H

#include <stddef.h>
#include <stdint.h>

#include "raftd/core/raft.h"
#include "raftd/leader/policy.h"
#include "tests/sim/disk.h"
#include "tests/sim/journal.h"
#include "tests/sim/linearizability.h"
#include "tests/sim/machine.h"
#include "tests/sim/report.h"
#include "tests/sim/schedule.h"
#include "tests/support/seed.h"

#define SIM_NODES_MAX 12 /* Maximum number of node ids in one run. Ids start at 1. */
/* Highest term supported. A single node that keeps crashing reaches a term of about 2,000. */
#define SIM_TERMS_MAX   8192
#define SIM_INDEXES_MAX 8192 /* Highest log index supported. */

#define SIM_MS UINT64_C(1000) /* One millisecond. Virtual time is in microseconds. */

/* Parameters derived from the seed: the node configuration and the fault rates. */
struct sim_profile {
    size_t nodes;
    size_t clients;
    size_t keys;
    uint64_t steps; /* Number of events to process before fault injection stops. */
    uint32_t election_ticks;
    uint64_t tick_us;
    uint64_t max_message_bytes;
    uint64_t max_inflight_bytes;
    uint64_t max_uncommitted_bytes;
    uint64_t max_committed_bytes;
    uint64_t max_unstable_bytes;
    uint32_t max_inflight_messages;
    /*
     * If true, a removed leader remains the leader until it has transferred leadership; see
     * node_tick.c.
     */
    bool leads_on_when_removed;
    /* If true, leaders serve reads from a leader lease that a quorum has confirmed. */
    bool lease;
    /*
     * If true, the run uses the Raft core's own lease-based reads (RAFT_READ_LEASE). Faults that
     * would make those reads unsafe are disabled.
     */
    bool core_lease;
    bool changes_members;
    bool corrupts_logs;     /* If true, power failures can corrupt the log; see corruption.c. */
    bool has_priorities;    /* If true, the nodes have leader priorities; see priorities.c. */
    bool in_order;          /* If true, network links deliver messages in order, like TCP. */
    uint32_t skew_permille; /* Maximum clock drift. */
    uint32_t loss_permille; /* Message loss rate. */
    uint32_t duplicate_permille; /* Message duplication rate. */
    uint64_t delay_us;           /* Typical message delay. */
    uint64_t delay_tail_us;      /* Maximum extra delay, applied to a few messages. */
    uint64_t disk_us;            /* Typical duration of a disk write. */
    uint64_t fault_gap_us;
    uint64_t member_gap_us;
    uint64_t think_us; /* Maximum pause between a client's operations. */
    uint32_t fault_weights[16];
    uint64_t snapshot_entries; /* Number of applied entries between snapshots. */
    /* Failure rate of memory allocations in the Raft cores; see memory.c. */
    uint32_t alloc_failure_permille;
};

/* A committed configuration change that has not reached the state machine yet. */
struct pending_conf {
    raft_index index;
    struct raft_conf_state conf;
    bool durable;
};

#define SIM_PENDING_CONFS_MAX 64

/* A MsgStorageApply in progress. */
struct apply_item {
    STAILQ_ENTRY(apply_item) next;
    struct raft_message message; /* Owned. */
    size_t done;                 /* Number of entries already processed. */
};

STAILQ_HEAD(apply_queue, apply_item);

struct sim;

struct sim_node {
    struct sim *sim;
    node_id id;
    bool exists;
    double rate; /* Clock speed relative to true time. */
    /*
     * Number of earlier machines that had this node id. A member that is removed and added again
     * sometimes gets a new machine with an empty disk.
     */
    uint64_t machines_before;
    /*
     * The node no longer knows how it voted in this term and earlier ones. Those votes were on the
     * disk of the previous machine with this node id.
     */
    raft_term forgotten_term;
    /*
     * Log index of the membership change that added this node. If the node was replaced under the
     * same id, this is the change that added the replacement.
     */
    raft_index member_since;

    /* State of raftd, which is lost when raftd crashes. */
    struct raft *raft; /* NULL while raftd is down. */
    uint64_t raft_generation;
    /* Number of failed allocations during the last call into the Raft core. */
    size_t alloc_failures;
    /* The Raft core's status as saved by memory_before(), before the last call into the core. */
    struct raft_status before;
    struct raft_hard_state initial_hard;
    /*
     * The log entries that the Raft core has asked to store, whether they are durable yet or not.
     */
    struct entry_log store;
    struct journal journal; /* Log writes that storaged has not acknowledged yet. */
    struct apply_queue applying;
    struct pending_conf confs[SIM_PENDING_CONFS_MAX];
    size_t conf_count;
    /* Log index up to which configuration changes have been passed to the Raft core. */
    raft_index conf_seen;
    /* Log entries up to this index must be loaded from disk before the Raft core can use them. */
    raft_index cold_index;
    bool fetching;
    bool work_scheduled;
    bool apply_scheduled;
    /* True while entries cannot be applied until a disk write completes. */
    bool apply_blocked;
    /* Index of the last snapshot that the Raft core accepted from a leader. */
    raft_index snapshot_seen;
    struct raft_basic_status basic; /* The Raft core's status after the last call into the core. */
    /* Commit index up to which this node's log has been compared with the logs of other nodes. */
    raft_index checked_commit;
    raft_term led_term; /* Last term in which this node was the leader. */
    uint64_t read_client_id;
    uint64_t read_seq;
    /* If leader leases are enabled, a restarted node ignores vote requests until this time. */
    uint64_t ignore_votes_until;
    /* The node's last heartbeat response promised not to vote for another node before this time. */
    uint64_t guarantee_until;
    /* Sequence number of the ReadIndex request that renews the leader lease, or 0. */
    uint64_t renew_seq;
    uint64_t renew_asked_at;
    raft_term renew_term;
    uint64_t lease_until;
    /*
     * The term in which this node started a leadership transfer. The node uses no leader lease for
     * the rest of that term.
     */
    raft_term no_lease_term;
    /*
     * Time on the node's clock at which the current leadership transfer began, or 0 if there is
     * none.
     */
    uint64_t transfer_since;
    struct leader_policy policy;

    /* Both raftd and storaged are paused until this time. */
    uint64_t paused_until;

    /*
     * The following fields describe the simulated storaged. Its state machine survives a storaged
     * crash, but not a power failure.
     */
    bool storage_up;
    uint64_t storage_generation;
    /* Log records that storaged has received and that are not yet durable. */
    struct record_list records;
    /*
     * Number of log records in the batch that is being written to disk, or 0 if the disk is idle.
     */
    size_t batch;
    uint64_t batches; /* Number of disk write batches started so far. */
    uint64_t disk_slow_until;
    uint64_t disk_stalled_until; /* No disk write completes before this time. */
    uint64_t batch_since;        /* Start time of the disk write that is in progress. */
    struct machine machine;
    bool snapshot_scheduled;

    /* Commit index in the status page, which survives a raftd crash but not a power failure. */
    raft_index page_commit;
    bool page_leader;

    struct disk disk;
    /* The highest term and index that corruption has removed from the disk. */
    struct ms_log_position erased;
};

/* An entry that some node has committed. */
struct committed_entry {
    raft_term term;
    raft_term committed_in; /* Term of the leader that committed the entry. */
    uint64_t digest;
    /* Hash of the state machine after this entry, or 0 until a node applies it. */
    uint64_t state_hash;
    uint64_t conf_digest;
};

/* Counters summed over all runs. They show whether the runs exercised enough behavior. */
struct sim_totals {
    uint64_t events;
    uint64_t entries;    /* Entries committed. */
    uint64_t leaders;    /* Leaders elected. */
    uint64_t operations; /* Client operations checked for linearizability. */
    uint64_t histories;  /* Histories checked for linearizability, one per run. */
    /* Histories for which the linearizability check gave up because it reached its search limit. */
    uint64_t undecided;
    uint64_t index_reads;    /* Reads served with ReadIndex. */
    uint64_t lease_reads;    /* Reads served from the leader lease. */
    uint64_t snapshots;      /* Snapshots received from a leader. */
    uint64_t changes;        /* Membership changes applied, counted per node. */
    uint64_t crashes;        /* Crashes of raftd or storaged. */
    uint64_t alloc_failures; /* Allocation failures injected into the Raft cores. */
    uint64_t corrupt_logs;   /* Logs that lost entries, or may have. */
    uint64_t repaired_logs;
    uint64_t
        unrepairable; /* Runs that ended without a leader, because too many logs were corrupt. */
    uint64_t priority_transfers; /* Leadership transfers to a higher priority. */
    uint64_t priority_failures;  /* Failures of preferred nodes, counted per observer. */
};

/* A table of all log entries that any node has created; see invariants.c. */
struct entry_oracle;
struct cluster_clients; /* The simulated clients; see clients.c. */

struct sim {
    uint64_t seed;
    uint64_t random;
    uint64_t memory_random;     /* Separate random state for allocation failures. */
    uint64_t priority_random;   /* Separate random state for leader priorities. */
    uint64_t corruption_random; /* Separate random state for corruption of logs. */
    uint32_t priorities[SIM_NODES_MAX];
    uint64_t now;
    uint64_t step;
    bool healing; /* True once fault injection has stopped. */
    struct sim_profile profile;
    struct schedule schedule;
    struct sim_node nodes[SIM_NODES_MAX];

    uint64_t loss_permille;
    /* Indexed by sender and recipient. True if that link is down. */
    bool partitioned[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    /* Latest arrival time per link, used for in-order delivery. */
    uint64_t last_at[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    node_id leaders[SIM_TERMS_MAX];                  /* The leader of each term. */
    node_id votes[SIM_NODES_MAX + 1][SIM_TERMS_MAX]; /* Each node's vote in each term. */
    struct committed_entry committed[SIM_INDEXES_MAX];
    raft_index commit; /* Highest index that any node has committed. */
    struct entry_oracle *oracle;
    struct cluster_clients *clients;
    struct sim_totals *totals;
    size_t member_changes;
    raft_index change_seen; /* Index of the last membership change that any node has applied. */
    uint64_t probe_seq;
};

/* ---- sim.c: one run ---- */

/*
 * Runs one seed and adds its counters to *totals. If steps_max is 0, the seed determines the number
 * of steps. Exits the program if an invariant is violated.
 */
void sim_run(uint64_t seed, uint64_t steps_max, struct sim_totals *totals);

/* Returns a random number in [0, n), where n > 0. */
uint64_t sim_below(struct sim *sim, uint64_t n);

/* Returns true with a probability of permille / 1000. */
bool sim_chance(struct sim *sim, uint32_t permille);
/* Returns a random number in [low, high]. */
uint64_t sim_between(struct sim *sim, uint64_t low, uint64_t high);

/* Returns the node with this id, or NULL if the id is out of range. */
struct sim_node *sim_node(struct sim *sim, node_id id);
/* Returns a random existing node, which may be down. */
struct sim_node *sim_any_node(struct sim *sim);

/* Schedules an event delay_us after the current virtual time. */
void sim_schedule(struct sim *sim, uint64_t delay_us, enum event_kind kind, node_id node,
                  uint64_t generation, void *payload);

/* ---- profile.c ---- */

/* Derives the run's configuration and fault rates (struct sim_profile) from the seed. */
void profile_draw(struct sim *sim);

/* ---- memory.c: allocation failures ---- */

/* Derives the allocation failure rate from the seed. Call it after profile_draw(). */
void memory_draw(struct sim *sim);
/* Returns the allocator for a node's Raft core. */
struct raft_alloc memory_of(struct sim_node *node);

/* Saves the Raft core's status before a call into the core that may fail to allocate memory. */
void memory_before(struct sim_node *node);

/* If rc is MS_ENOMEM, checks that the failed call left the Raft core unchanged. Returns rc. */
int memory_after(struct sim_node *node, const char *what, int rc);
#define MEMORY_TRY(node, call) (memory_before(node), memory_after((node), #call, (call)))

/*
 * Returns true if a call into the Raft core must be retried because it returned MS_ENOMEM. Fails
 * the run after too many retries.
 */
bool memory_should_retry(const struct sim_node *node, int rc, size_t *tries);
#define MEMORY_RETRY(node, rc, call)                          \
    do {                                                      \
        size_t tries_ = 0;                                    \
                                                              \
        do {                                                  \
            (rc) = MEMORY_TRY((node), call);                  \
        } while (memory_should_retry((node), (rc), &tries_)); \
    } while (0)

/* ---- node.c: node life cycle ---- */

/*
 * Creates a node. If `voters` is greater than 0, the node is an initial member and starts with the
 * bootstrap entries in its log. Otherwise it starts with an empty log.
 */
void node_create(struct sim *sim, node_id id, size_t voters);

/* Frees all state of a node. */
void node_destroy(struct sim_node *node);
/*
 * Replaces a node with a new machine that has the same id and an empty disk. `index` is the log
 * index of the membership change that added the new machine.
 */
void node_replace(struct sim *sim, struct sim_node *node, raft_index index);
/*
 * Updates whether the node is allowed to campaign. A node can campaign only after it has applied
 * the membership change that added it. If an earlier machine had the same node id, the change that
 * added that machine does not count.
 */
void node_update_candidacy(struct sim_node *node);
/*
 * Starts a node's raftd, which takes its initial state from storaged's log and state machine. Does
 * nothing while storaged is down.
 */
void node_start(struct sim *sim, struct sim_node *node);

/* Crashes a node's raftd. storaged still writes the log records that it has already received. */
void node_kill_raftd(struct sim *sim, struct sim_node *node);

/*
 * Crashes a node's storaged. A random prefix of the log records that were being written becomes
 * durable.
 */
void node_kill_storage(struct sim *sim, struct sim_node *node);

/* Restarts a node's storaged, if it is down. */
void node_start_storage(struct sim *sim, struct sim_node *node);
/*
 * Simulates a power failure, which kills both processes and discards the in-memory state machine.
 */
void node_cut_power(struct sim *sim, struct sim_node *node);
/* Returns the node's local time, including clock drift. */
uint64_t node_clock(const struct sim *sim, const struct sim_node *node);

/* ---- node_tick.c: timers ---- */

/* Ticks the node's Raft core, continues any leadership transfer, and renews the leader lease. */
void node_tick(struct sim *sim, struct sim_node *node);

/* ---- priorities.c: leader priorities ---- */

/* Derives from the seed whether the run has leader priorities, and their initial values. */
void priorities_draw(struct sim *sim);

/* Runs the node's leader policy for one tick, and starts the transfer that it asks for. */
void priorities_tick(struct sim *sim, struct sim_node *node);

/* Returns true if the leader is established and no voter has a higher priority. */
bool priorities_is_preferred(const struct sim *sim, const struct sim_node *leader);

/* ---- corruption.c: corrupt logs ---- */

/* Derives from the seed whether the run corrupts logs. Call it after profile_draw(). */
void corruption_draw(struct sim *sim);

/* Sometimes corrupts the log of a node that has just lost power. */
void corruption_inject(struct sim *sim, struct sim_node *node);

/* Records on the node's disk that its log is repaired, once that is the case. */
void corruption_record_repair(struct sim *sim, struct sim_node *node);

/* Returns true if so many logs have lost entries that the cluster may stay unavailable. */
bool corruption_exceeds_minority(const struct sim *sim);

/* ---- node_work.c: raftd's event loop ---- */

/* Delivers a message from the network to the node's Raft core. */
void node_receive(struct sim *sim, struct sim_node *node, const struct raft_message *message);
/*
 * Processes the pending work of the node's Raft core, either now or after a short random delay that
 * simulates batching.
 */
void node_touch(struct sim *sim, struct sim_node *node);

/* Processes all pending work of the node's Raft core. */
void node_work(struct sim *sim, struct sim_node *node);
/*
 * Refreshes node->basic and checks invariants. Call this function after every call into the Raft
 * core.
 */
void node_refresh_status(struct sim *sim, struct sim_node *node);
/*
 * Sends pending log writes to storaged. If the disk is idle, starts writing a batch of log records.
 */
void node_write_more(struct sim *sim, struct sim_node *node);
/* Completes the disk write that is in progress, which makes its log records durable. */
void node_written(struct sim *sim, struct sim_node *node);
/* Delivers the responses that are attached to a completed MsgStorageAppend or MsgStorageApply. */
void node_deliver(struct sim *sim, struct sim_node *node, const struct raft_message *message);
/* Storage callbacks for the Raft core. Set their ctx argument to the simulated node. */
extern const struct raft_storage node_storage;

/* ---- node_apply.c: applying entries ---- */

/* Schedules an EVENT_APPLY if entries are ready to be applied. */
void node_apply_more(struct sim *sim, struct sim_node *node);

/* Handles EVENT_APPLY by applying a few committed entries. */
void node_apply(struct sim *sim, struct sim_node *node);
/* Applies some of the entries that a crashed raftd had already sent to storaged. */
void node_apply_leftovers(struct sim *sim, struct sim_node *node);
/* Records that the configuration produced by the entry at `index` is durable. */
void node_conf_durable(struct sim_node *node, raft_index index);
/* Schedules a snapshot, unless one is already scheduled. */
void node_want_snapshot(struct sim *sim, struct sim_node *node);

/* Takes a snapshot and compacts the log. */
void node_take_snapshot(struct sim *sim, struct sim_node *node);

/* ---- network.c ---- */

/* Sends a copy of a message. The caller keeps the original. */
void network_send(struct sim *sim, struct sim_node *from, const struct raft_message *message);

/* Handles EVENT_PACKET by delivering and freeing the packet. */
void network_deliver(struct sim *sim, const struct event *event);

/* Frees a packet without delivering it. */
void network_drop(struct raft_message *packet);
/* Creates a random network partition. */
void network_partition(struct sim *sim);

/* Removes all network partitions. */
void network_heal(struct sim *sim);

/* ---- clients.c ---- */

/* Creates the clients and schedules their first operations. */
void clients_create(struct sim *sim);

/* Frees the clients and their history. */
void clients_destroy(struct sim *sim);

/* Handles EVENT_CLIENT by starting, retrying or abandoning an operation. */
void clients_wake(struct sim *sim, const struct event *event);
/* Completes the client operations that were waiting for the entry that the node just applied. */
void clients_applied(struct sim *sim, struct sim_node *node, const struct machine_command *command,
                     const struct machine_result *result);

/* Handles a ReadIndex result from the Raft core, for a client read or a leader lease renewal. */
void clients_reads_ready(struct sim *sim, struct sim_node *node,
                         const struct raft_read_state *state);
/* Starts a ReadIndex request that renews the leader lease, if a renewal is due. */
void clients_renew_lease(struct sim *sim, struct sim_node *node);
/* Checks that the recorded history is linearizable, and fails the run if it is not. */
void clients_check_history(struct sim *sim);

/* ---- members.c ---- */

/* Requests a random membership or leadership change. */
void members_change(struct sim *sim);
/* Proposes adding a removed member again. */
void members_return(struct sim *sim, node_id id);
/*
 * Called when the first node applies the membership change at `index`. If the change removed a
 * member, this function sometimes schedules that member to be added again. If the change added a
 * member, it sometimes gives that member a new machine.
 */
void members_changed(struct sim *sim, const struct sim_node *node, raft_index index,
                     const struct raft_conf_state *before, const struct raft_conf_state *after);
/* Proposes leaving a joint configuration that would not end automatically. */
void members_leave_joint(struct sim *sim);

/* ---- faults.c ---- */

/* Injects one random fault. */
void faults_inject(struct sim *sim);
/* Stops all faults and restarts all crashed processes. */
void faults_heal(struct sim *sim);

/* ---- invariants.c ---- */

/* Allocates the state of the invariant checks. */
void check_create(struct sim *sim);

/* Frees the state of the invariant checks. */
void check_destroy(struct sim *sim);
/* Checks log matching (Raft 5.3) for entries that the node has just appended. */
void check_entries(struct sim *sim, const struct sim_node *node, const struct raft_slice *entries);
/* Checks the node's term, vote, commit index and leadership against its previous status. */
void check_basic(struct sim *sim, struct sim_node *node, const struct raft_basic_status *before);
/*
 * Checks the node's committed entries against those of other nodes. Call this function only when
 * the node's Raft core has no pending work.
 */
void check_log(struct sim *sim, struct sim_node *node);
/*
 * Checks that the leader does not keep a member in RAFT_PROGRESS_SNAPSHOT when that member can
 * catch up from the log.
 */
void check_streaming(const struct sim_node *node, node_id member);
/*
 * Checks that a node sends a vote or an acknowledgment only after that vote or the acknowledged
 * entries are durable.
 */
void check_response_durable(struct sim *sim, const struct sim_node *node,
                            const struct raft_message *message);
/* Checks a state machine that was rebuilt from disk against the other nodes. */
void check_rebuilt(struct sim *sim, const struct sim_node *node);
/* Checks a snapshot that the node's Raft core has accepted from a leader. */
void check_snapshot(struct sim *sim, const struct sim_node *node,
                    const struct raft_snapshot *snapshot);

/* Checks that an applied entry is durable and yields the same state as on other nodes. */
void check_applied(struct sim *sim, const struct sim_node *node, const struct raft_entry *entry);
/*
 * Checks that a read served at log index `index` is not stale. `floor` is the commit index that the
 * cluster had when the read began.
 */
void check_read(const struct sim_node *node, raft_index index, raft_index floor, bool lease);
/* Returns true if the node's log has a membership change in the range (applied, index]. */
bool check_change_between(const struct sim_node *node, raft_index applied, raft_index index);

/* Returns a 64-bit hash of the bytes. */
uint64_t check_digest(const void *bytes, size_t len_bytes);

/* Returns a hash of a configuration that does not depend on the order of ids. */
uint64_t check_conf_digest(const struct raft_conf_state *conf);

#endif
