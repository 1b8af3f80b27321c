/*
 * Applies faults to real processes, and ends them.
 */
#include "tests/crash/cluster_faults.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/support/check.h"
#include "tests/support/seed.h"

enum {
    /*
     * Minimum and maximum duration of a fault that lasts until the test ends it, such as a network
     * partition.
     */
    DURATION_MIN_MS = 200,
    DURATION_MAX_MS = 3000,
};

/* Name and relative frequency of each fault. */
static const struct {
    const char *name;
    unsigned weight;
    bool needs_network;
} kinds[FAULT_KINDS] = {
    [FAULT_NONE] = {"no fault", 0, false},
    [FAULT_KILL_RAFTD] = {"raftd killed", 4, false},
    [FAULT_KILL_STORAGED] = {"storaged killed", 4, false},
    [FAULT_KILL_APID] = {"apid killed", 2, false},
    [FAULT_KILL_NODE] = {"node killed", 4, false},
    [FAULT_CUT_POWER] = {"power cut", 3, false},
    [FAULT_STOP_NODE] = {"node stopped", 3, false},
    [FAULT_STOP_RAFTD] = {"raftd stopped", 2, false},
    [FAULT_STOP_STORAGED] = {"storaged stopped", 2, false},
    [FAULT_STOP_APID] = {"apid stopped", 1, false},
    [FAULT_CUT_LINK] = {"link cut", 5, true},
    [FAULT_PARTITION_PAIR] = {"pair partitioned", 3, true},
    [FAULT_DROP_INBOUND] = {"inbound traffic dropped", 3, true},
    [FAULT_DROP_OUTBOUND] = {"outbound traffic dropped", 3, true},
};

static bool recovers_automatically(enum fault_kind kind)
{
    return kind == FAULT_KILL_RAFTD || kind == FAULT_KILL_STORAGED || kind == FAULT_KILL_APID;
}

struct ms_instant faults_in_some_ms(struct faults *faults, uint64_t low, uint64_t high)
{
    return ms_clock_add_ms(ms_clock_now(), check_random_between(&faults->random, low, high));
}

void faults_init(struct faults *faults, struct cluster *cluster, struct cluster_clients *clients,
                 uint64_t seed)
{
    *faults =
        (struct faults){.cluster = cluster, .clients = clients, .random = seed, .transfer_fd = -1};
    for (size_t i = 0; i < cluster->initial_members; i++) {
        faults->nodes[i].member = true;
    }
}

size_t faults_count_members(const struct faults *faults)
{
    size_t count = 0;

    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        count += faults->nodes[i].member;
    }
    return count;
}

static size_t count_faulty(const struct faults *faults)
{
    size_t count = 0;

    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        count += faults->nodes[i].member && faults->nodes[i].fault != FAULT_NONE;
    }
    return count;
}

/* Returns how many more members can be disabled without losing the quorum. */
static size_t count_tolerable(const struct faults *faults)
{
    size_t tolerable = (faults_count_members(faults) - 1) / 2;
    size_t faulty = count_faulty(faults);

    return tolerable > faulty ? tolerable - faulty : 0;
}

/* ---- faults ---------------------------------------------------------------------------------- */

size_t faults_pick_healthy(struct faults *faults)
{
    size_t nodes = faults->cluster->node_count;
    size_t first = (size_t)test_random_below(&faults->random, nodes);

    for (size_t i = 0; i < nodes; i++) {
        size_t position = (first + i) % nodes;

        if (faults->nodes[position].member && faults->nodes[position].fault == FAULT_NONE) {
            return position;
        }
    }
    return nodes;
}

static enum fault_kind pick_kind(struct faults *faults)
{
    uint64_t total = 0;
    uint64_t dice;

    for (int kind = 0; kind < FAULT_KINDS; kind++) {
        bool possible = !kinds[kind].needs_network || cluster_can_cut(faults->cluster);

        total += possible ? kinds[kind].weight : 0;
    }
    dice = test_random_below(&faults->random, total);
    for (int kind = 0; kind < FAULT_KINDS; kind++) {
        bool possible = !kinds[kind].needs_network || cluster_can_cut(faults->cluster);
        uint64_t weight = possible ? kinds[kind].weight : 0;

        if (dice < weight) {
            return (enum fault_kind)kind;
        }
        dice -= weight;
    }
    return FAULT_NONE;
}

/*
 * Drops or restores all peer traffic in one direction: to the node if `inward` is true, and
 * otherwise from the node.
 */
static void cut_direction(struct cluster *cluster, size_t position, bool inward, bool cut)
{
    for (size_t other = 0; other < cluster->node_count; other++) {
        if (other != position) {
            cluster_network_cut_one_way(&cluster->network, inward ? other : position,
                                        inward ? position : other, cut);
        }
    }
}

static void begin(struct faults *faults, size_t position, enum fault_kind kind)
{
    struct cluster *cluster = faults->cluster;

    faults->counts[kind]++;
    switch (kind) {
    case FAULT_KILL_RAFTD:
        (void)cluster_signal_worker(cluster, position, "raftd", SIGKILL);
        return;
    case FAULT_KILL_STORAGED:
        (void)cluster_signal_worker(cluster, position, "storaged", SIGKILL);
        return;
    case FAULT_KILL_APID:
        (void)cluster_signal_worker(cluster, position, node_api_worker(faults->counts[kind]),
                                    SIGKILL);
        return;
    case FAULT_KILL_NODE:
    case FAULT_CUT_POWER:
        atomic_store(&faults->clients->is_serving[position], false);
        cluster_kill(cluster, position, kind == FAULT_CUT_POWER);
        break;
    case FAULT_STOP_NODE:
        cluster_signal_all(cluster, position, SIGSTOP);
        break;
    case FAULT_STOP_RAFTD:
        (void)cluster_signal_worker(cluster, position, "raftd", SIGSTOP);
        break;
    case FAULT_STOP_STORAGED:
        (void)cluster_signal_worker(cluster, position, "storaged", SIGSTOP);
        break;
    case FAULT_STOP_APID:
        (void)cluster_signal_worker(cluster, position, node_api_worker(faults->counts[kind]),
                                    SIGSTOP);
        break;
    case FAULT_CUT_LINK:
        cluster_cut(cluster, position, true);
        break;
    case FAULT_PARTITION_PAIR:
        cluster_isolate(cluster, position, true);
        break;
    case FAULT_DROP_INBOUND:
    case FAULT_DROP_OUTBOUND:
        cut_direction(cluster, position, kind == FAULT_DROP_INBOUND, true);
        break;
    case FAULT_NONE:
    case FAULT_KINDS:
        return;
    }
    faults->nodes[position].fault = kind;
    faults->nodes[position].ends = faults_in_some_ms(faults, DURATION_MIN_MS, DURATION_MAX_MS);
}

void faults_end(struct faults *faults, size_t position)
{
    struct cluster *cluster = faults->cluster;

    switch (faults->nodes[position].fault) {
    case FAULT_KILL_NODE:
    case FAULT_CUT_POWER:
        cluster_spawn(cluster, position);
        atomic_store(&faults->clients->is_serving[position], true);
        break;
    case FAULT_STOP_NODE:
        cluster_signal_all(cluster, position, SIGCONT);
        break;
    case FAULT_STOP_RAFTD:
        /*
         * If the supervisor has already replaced the suspended raftd, SIGCONT is harmless to the
         * new process.
         */
        (void)cluster_signal_worker(cluster, position, "raftd", SIGCONT);
        break;
    case FAULT_STOP_STORAGED:
        (void)cluster_signal_worker(cluster, position, "storaged", SIGCONT);
        break;
    case FAULT_STOP_APID:
        for (unsigned i = 0; i < node_api_workers(); i++) {
            (void)cluster_signal_worker(cluster, position, node_api_worker(i), SIGCONT);
        }
        break;
    case FAULT_CUT_LINK:
        cluster_cut(cluster, position, false);
        break;
    case FAULT_PARTITION_PAIR:
        cluster_isolate(cluster, position, false);
        break;
    case FAULT_DROP_INBOUND:
    case FAULT_DROP_OUTBOUND:
        cut_direction(cluster, position, faults->nodes[position].fault == FAULT_DROP_INBOUND,
                      false);
        break;
    case FAULT_NONE:
    case FAULT_KILL_RAFTD:
    case FAULT_KILL_STORAGED:
    case FAULT_KILL_APID:
    case FAULT_KINDS:
        break;
    }
    faults->nodes[position].fault = FAULT_NONE;
}

void faults_inject(struct faults *faults)
{
    enum fault_kind kind = pick_kind(faults);
    size_t position = faults_pick_healthy(faults);
    size_t other;

    if (position == faults->cluster->node_count) {
        return;
    }
    if (kind == FAULT_PARTITION_PAIR) {
        /*
         * This fault cuts the connection between two nodes. Both can still reach all other nodes.
         */
        if (count_tolerable(faults) == 0 || count_faulty(faults) > 0) {
            return;
        }
        begin(faults, position, kind);
        other = faults_pick_healthy(faults);
        if (other < faults->cluster->node_count) {
            begin(faults, other, kind);
        }
        return;
    }
    if (recovers_automatically(kind) || count_tolerable(faults) > 0) {
        begin(faults, position, kind);
    }
}

void faults_heal(struct faults *faults)
{
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (faults->nodes[i].fault != FAULT_NONE) {
            faults_end(faults, i);
        }
    }
}

/* ---- liveness -------------------------------------------------------------------------------- */

/*
 * Chooses a largest minority. During a membership change, the others must be a majority of both the
 * old and the new members. They cannot rely on a node that is being removed, because it may exit.
 */
static void pick_minority(struct faults *faults, bool in_minority[static CLUSTER_NODES_MAX])
{
    const size_t nodes = faults->cluster->node_count;
    size_t members = faults_count_members(faults);
    size_t picked = 0;

    for (size_t i = 0; i < nodes; i++) {
        in_minority[i] = faults->nodes[i].pending == PENDING_REMOVAL;
        picked += in_minority[i];
        members -= faults->nodes[i].pending == PENDING_ADDITION;
    }
    while (picked < (members - 1) / 2) {
        const size_t i = (size_t)test_random_below(&faults->random, nodes);

        if (faults->nodes[i].member && !in_minority[i]) {
            in_minority[i] = true;
            picked++;
        }
    }
}

/* Returns true if a node with this fault is dead, suspended or cut off until the fault ends. */
static bool disables_node(enum fault_kind kind)
{
    return kind == FAULT_KILL_NODE || kind == FAULT_CUT_POWER || kind == FAULT_STOP_NODE ||
           kind == FAULT_CUT_LINK || kind == FAULT_DROP_INBOUND || kind == FAULT_DROP_OUTBOUND;
}

static void disable(struct faults *faults, size_t position)
{
    enum fault_kind kind;

    do {
        kind = pick_kind(faults);
    } while (!disables_node(kind));
    begin(faults, position, kind);
}

/* Cuts the power to all members at once, as in a data center outage. */
static void black_out(struct faults *faults)
{
    faults_heal(faults);
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (faults->nodes[i].member) {
            /*
             * Suspend all nodes with SIGSTOP first, so that they stop working almost
             * simultaneously. The power can only be cut for one node at a time.
             */
            cluster_signal_all(faults->cluster, i, SIGSTOP);
        }
    }
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (faults->nodes[i].member) {
            begin(faults, i, FAULT_CUT_POWER);
            faults->counts[FAULT_CUT_POWER]--;
        }
    }
    faults->blackouts++;
}

static void describe(const struct faults *faults, bool is_blackout,
                     char dst[static LIVENESS_SITUATION_BYTES])
{
    static const char *const changes[] = {[PENDING_NONE] = "",
                                          [PENDING_ADDITION] = ", being added",
                                          [PENDING_REMOVAL] = ", being removed"};

    (void)snprintf(dst, LIVENESS_SITUATION_BYTES, "%zu members%s", faults_count_members(faults),
                   is_blackout ? " after a full power cut" : "");
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        const struct node_state *node = &faults->nodes[i];
        const size_t used = strlen(dst);

        if (node->fault != FAULT_NONE || node->pending != PENDING_NONE) {
            (void)snprintf(dst + used, LIVENESS_SITUATION_BYTES - used, "; node %zu: %s%s", i + 1,
                           kinds[node->fault].name, changes[node->pending]);
        }
    }
}

void faults_check_liveness(struct faults *faults, bool is_blackout)
{
    bool in_minority[CLUSTER_NODES_MAX] = {false};
    bool must_serve[CLUSTER_NODES_MAX] = {false};
    char situation[LIVENESS_SITUATION_BYTES];

    pick_minority(faults, in_minority);
    if (is_blackout) {
        black_out(faults);
    }
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (!in_minority[i] || !disables_node(faults->nodes[i].fault)) {
            faults_end(faults, i);
        }
    }
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        const struct node_state *node = &faults->nodes[i];

        if (in_minority[i] && node->fault == FAULT_NONE) {
            disable(faults, i);
        }
        must_serve[i] = node->member && node->pending == PENDING_NONE && !in_minority[i];
    }
    describe(faults, is_blackout, situation);
    liveness_check(&faults->liveness, faults->cluster, must_serve, situation);
}

void faults_print(const struct faults *faults)
{
    (void)printf("faults:");
    for (int kind = 0; kind < FAULT_KINDS; kind++) {
        if (faults->counts[kind] > 0) {
            (void)printf(" %s %" PRIu64 ",", kinds[kind].name, faults->counts[kind]);
        }
    }
    (void)printf(" full power cuts %" PRIu64 "; members added %" PRIu64 ", removed %" PRIu64 " "
                 "(%" PRIu64 " during faults, %" PRIu64
                 " interrupted); leadership transfers %" PRIu64 "\n",
                 faults->blackouts, faults->added, faults->removed, faults->changed_during_faults,
                 faults->changes_interrupted, faults->transfers);
    liveness_print(&faults->liveness);
}
