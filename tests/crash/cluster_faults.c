/*
 * Generates a fault schedule from a seed and applies it to real processes.
 */
#include "tests/crash/cluster_faults.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "tests/crash/cluster_members.h"
#include "tests/support/check.h"
#include "tests/support/seed.h"

enum {
    INJECT_MIN_MS = 100,
    INJECT_MAX_MS = 900,
    /*
     * Minimum and maximum duration of a fault that lasts until the test ends it, such as a network
     * partition.
     */
    DURATION_MIN_MS = 200,
    DURATION_MAX_MS = 3000,
    MEMBERS_MIN_MS = 2500, /* Interval between membership changes. */
    MEMBERS_MAX_MS = 5000,
    TRANSFER_MIN_MS = 1000, /* Interval between leadership transfers. */
    TRANSFER_MAX_MS = 4000,
    GENERATION_MS = 1000, /* The clients switch to a new set of keys at this interval. */
    LEAVE_DEADLINE_MS = 20000
};

/* Name and relative frequency of each fault. */
static const struct {
    const char *name;
    unsigned weight;
    bool needs_network;
} kinds[FAULT_KINDS] = {
    [FAULT_NONE] = {"none", 0, false},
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

static void sleep_until(struct ms_instant at)
{
    const struct timespec when = {.tv_sec = (time_t)(at.ns / 1000000000),
                                  .tv_nsec = (long)(at.ns % 1000000000)};

    while (clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &when, NULL) == EINTR) {
    }
}

static struct ms_instant in_some_ms(struct faults *faults, uint64_t low, uint64_t high)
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

static size_t count_members(const struct faults *faults)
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
    size_t tolerable = (count_members(faults) - 1) / 2;
    size_t faulty = count_faulty(faults);

    return tolerable > faulty ? tolerable - faulty : 0;
}

/* ---- faults ---------------------------------------------------------------------------------- */

/* Returns a random member without a fault, or node_count if there is none. */
static size_t pick_healthy(struct faults *faults)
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
    faults->nodes[position].ends = in_some_ms(faults, DURATION_MIN_MS, DURATION_MAX_MS);
}

static void end_fault(struct faults *faults, size_t position)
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

static void inject_fault(struct faults *faults)
{
    enum fault_kind kind = pick_kind(faults);
    size_t position = pick_healthy(faults);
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
        other = pick_healthy(faults);
        if (other < faults->cluster->node_count) {
            begin(faults, other, kind);
        }
        return;
    }
    if (recovers_automatically(kind) || count_tolerable(faults) > 0) {
        begin(faults, position, kind);
    }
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
    faults_heal(faults);
}

void faults_heal(struct faults *faults)
{
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (faults->nodes[i].fault != FAULT_NONE) {
            end_fault(faults, i);
        }
    }
}

/* ---- members --------------------------------------------------------------------------------- */

static void add_member(struct faults *faults, size_t position, bool done)
{
    if (!done) {
        faults_heal(faults);
        cluster_members_add(faults->clients, position);
    }
    cluster_spawn(faults->cluster, position);
    faults->nodes[position].member = true;
    atomic_store(&faults->clients->is_serving[position], true);
    faults->added++;
}

/*
 * Removes a member from the cluster and waits for its node to exit. All active faults are ended
 * first, so that the member can learn of its removal.
 */
static void remove_member(struct faults *faults, size_t position, bool done)
{
    struct node *node = &faults->cluster->nodes[position].node;
    int status;

    atomic_store(&faults->clients->is_serving[position], false);
    faults_heal(faults);
    if (!done) {
        cluster_members_remove(faults->clients, position);
    }
    if (!node_wait_gone(node->pid, LEAVE_DEADLINE_MS)) {
        /* A node that has not received the log yet cannot know that it was ever a member. */
        check_that(node_log_has(node, "a peer does not know this node; add it as a member first"),
                   "removed node %zu did not exit", position + 1);
        (void)kill(node->pid, SIGTERM);
    }
    status = node_wait_exit(node, LEAVE_DEADLINE_MS);
    check_that(status == 0, "removed node %zu exited with status %d", position + 1, status);
    faults->nodes[position].member = false;
    faults->nodes[position].leaving = true;
    faults->removed++;
}

/* Returns a node that has never been a member, or node_count if none is left. */
static size_t pick_spare(const struct faults *faults)
{
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (!faults->nodes[i].member && !faults->nodes[i].leaving) {
            return i;
        }
    }
    return faults->cluster->node_count;
}

/*
 * Makes at most one attempt at a membership change while faults are still active. The request goes
 * to a healthy member. About half of the calls, chosen at random, make no attempt. Returns true
 * only if the change is known to have succeeded. An attempt can be rejected to protect the quorum,
 * or can have an unknown outcome.
 */
static bool try_change_during_faults(struct faults *faults, size_t position, bool add)
{
    size_t at = pick_healthy(faults);
    bool done;

    if (at == position || at == faults->cluster->node_count ||
        test_random_below(&faults->random, 2) == 0) {
        return false;
    }
    done = cluster_members_try(faults->clients, at, position, add);
    faults->changed_during_faults += done;
    return done;
}

/*
 * Adds or removes a member. If the first attempt fails, all active faults are ended before the
 * retry.
 */
static void change_members(struct faults *faults)
{
    size_t spare = pick_spare(faults);

    if (count_members(faults) > faults->cluster->initial_members) {
        size_t position = pick_healthy(faults);

        if (position < faults->cluster->node_count) {
            remove_member(faults, position, try_change_during_faults(faults, position, false));
        }
    } else if (spare < faults->cluster->node_count) {
        add_member(faults, spare, try_change_during_faults(faults, spare, true));
    }
}

/* ---- leadership ------------------------------------------------------------------------------ */

/*
 * Sends a leadership transfer request to a random member without waiting for the result. The
 * connection stays open until the next request.
 */
static void transfer_leadership(struct faults *faults)
{
    const size_t at = pick_healthy(faults);
    const size_t to = pick_healthy(faults);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char line[64];

    faults_fini(faults);
    if (at == faults->cluster->node_count) {
        return;
    }
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%.*s",
                   (int)sizeof(address.sun_path) - 1, faults->cluster->nodes[at].node.admin_path);
    (void)snprintf(line, sizeof(line), "leader transfer %" PRIu64 "\n",
                   faults->cluster->nodes[to].id);
    faults->transfer_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    check_that(faults->transfer_fd >= 0, "socket: %s", strerror(errno));
    /* Ignore a failure to connect, which means that the node is not listening yet. */
    if (connect(faults->transfer_fd, (const struct sockaddr *)&address, sizeof(address)) == 0 &&
        send(faults->transfer_fd, line, strlen(line), MSG_NOSIGNAL) == (ssize_t)strlen(line)) {
        faults->transfers++;
    }
}

void faults_fini(struct faults *faults)
{
    if (faults->transfer_fd >= 0) {
        (void)close(faults->transfer_fd);
        faults->transfer_fd = -1;
    }
}

/* ---- the schedule ---------------------------------------------------------------------------- */

static struct ms_instant earlier(struct ms_instant a, struct ms_instant b)
{
    return a.ns < b.ns ? a : b;
}

static bool is_due(struct ms_instant at)
{
    return at.ns <= ms_clock_now().ns;
}

static struct ms_instant next_end(const struct faults *faults)
{
    struct ms_instant next = {.ns = UINT64_MAX};

    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (faults->nodes[i].fault != FAULT_NONE) {
            next = earlier(next, faults->nodes[i].ends);
        }
    }
    return next;
}

static void end_due_faults(struct faults *faults)
{
    for (size_t i = 0; i < faults->cluster->node_count; i++) {
        if (faults->nodes[i].fault != FAULT_NONE && is_due(faults->nodes[i].ends)) {
            end_fault(faults, i);
        }
    }
}

void faults_run(struct faults *faults, uint64_t duration_ms)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), duration_ms);
    struct ms_instant blackout_at = in_some_ms(faults, duration_ms / 2, duration_ms * 3 / 4);
    struct ms_instant inject_at = in_some_ms(faults, INJECT_MIN_MS, INJECT_MAX_MS);
    struct ms_instant members_at = in_some_ms(faults, MEMBERS_MIN_MS, MEMBERS_MAX_MS);
    struct ms_instant transfer_at = in_some_ms(faults, TRANSFER_MIN_MS, TRANSFER_MAX_MS);
    struct ms_instant generation_at = ms_clock_add_ms(ms_clock_now(), GENERATION_MS);

    while (!is_due(end)) {
        struct ms_instant next = earlier(blackout_at, next_end(faults));

        next = earlier(next, earlier(transfer_at, earlier(inject_at, members_at)));
        sleep_until(earlier(end, earlier(generation_at, next)));
        cluster_drain_notifications(faults->cluster);
        end_due_faults(faults);
        if (is_due(generation_at)) {
            atomic_fetch_add(&faults->clients->generation, 1);
            generation_at = ms_clock_add_ms(ms_clock_now(), GENERATION_MS);
        }
        if (is_due(blackout_at)) {
            black_out(faults);
            blackout_at.ns = UINT64_MAX;
        }
        if (is_due(inject_at)) {
            inject_fault(faults);
            inject_at = in_some_ms(faults, INJECT_MIN_MS, INJECT_MAX_MS);
        }
        if (is_due(transfer_at)) {
            transfer_leadership(faults);
            transfer_at = in_some_ms(faults, TRANSFER_MIN_MS, TRANSFER_MAX_MS);
        }
        if (is_due(members_at)) {
            change_members(faults);
            members_at = in_some_ms(faults, MEMBERS_MIN_MS, MEMBERS_MAX_MS);
        }
    }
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
                 "(%" PRIu64 " during faults); leadership transfers %" PRIu64 "\n",
                 faults->blackouts, faults->added, faults->removed, faults->changed_during_faults,
                 faults->transfers);
}
