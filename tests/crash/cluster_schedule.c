/*
 * Generates a schedule of faults, membership changes and liveness checks from a seed.
 */
#include "tests/crash/cluster_schedule.h"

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
    CHECK_MIN_MS = 2000, /* Interval between liveness checks. */
    CHECK_MAX_MS = 5000,
    BLACKOUT_ONE_IN = 4,   /* The share of the checks that follow a power failure of all nodes. */
    INTERRUPT_MAX_MS = 30, /* Time from the request for a membership change to its interruption. */
    MEMBERS_MIN_MS = 2500, /* Interval between membership changes. */
    MEMBERS_MAX_MS = 5000,
    TRANSFER_MIN_MS = 1000, /* Interval between leadership transfers. */
    TRANSFER_MAX_MS = 4000,
    GENERATION_MS = 1000, /* The clients switch to a new set of keys at this interval. */
    LEAVE_DEADLINE_MS = 20000
};

static void sleep_until(struct ms_instant at)
{
    const struct timespec when = {.tv_sec = (time_t)(at.ns / 1000000000),
                                  .tv_nsec = (long)(at.ns % 1000000000)};

    while (clock_nanosleep(CLOCK_BOOTTIME, TIMER_ABSTIME, &when, NULL) == EINTR) {
    }
}

static bool one_in(struct faults *faults, uint64_t count)
{
    return test_random_below(&faults->random, count) == 0;
}

/* ---- members --------------------------------------------------------------------------------- */

static void start_new_member(struct faults *faults, size_t position)
{
    cluster_spawn(faults->cluster, position);
    faults->nodes[position].member = true;
    faults->added++;
}

/*
 * Waits for a write after a removal. Only a later entry tells a quorum durably that the removal is
 * committed. Until then, an election may need a majority of the old members.
 */
static void finish_removal(struct faults *faults, size_t position)
{
    bool must_serve[CLUSTER_NODES_MAX] = {false};

    faults->nodes[position].member = false;
    faults->nodes[position].leaving = true;
    faults->removed++;
    must_serve[faults_pick_healthy(faults)] = true;
    liveness_check(&faults->liveness, faults->cluster, must_serve, "after a removal");
}

static void add_member(struct faults *faults, size_t position, bool done)
{
    if (!done) {
        faults_heal(faults);
        cluster_members_add(faults->clients, position);
    }
    start_new_member(faults, position);
    atomic_store(&faults->clients->is_serving[position], true);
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
    finish_removal(faults, position);
}

/* Requests a membership change, checks liveness while it is in progress, and ends all faults. */
static void interrupt_change(struct faults *faults, size_t position, bool add)
{
    const size_t at = faults_pick_healthy(faults);
    struct connection connection;

    if (add) {
        start_new_member(faults, position);
    }
    cluster_members_begin(faults->clients, at, position, add, &connection);
    sleep_until(faults_in_some_ms(faults, 0, INTERRUPT_MAX_MS));
    faults->nodes[position].pending = add ? PENDING_ADDITION : PENDING_REMOVAL;
    faults_check_liveness(faults, one_in(faults, BLACKOUT_ONE_IN));
    faults->nodes[position].pending = PENDING_NONE;
    faults->changes_interrupted++;
    connection_fini(&connection);
    faults_heal(faults);
}

static void add_with_interruption(struct faults *faults, size_t position)
{
    interrupt_change(faults, position, true);
    cluster_members_add(faults->clients, position);
    atomic_store(&faults->clients->is_serving[position], true);
}

static void remove_with_interruption(struct faults *faults, size_t position)
{
    interrupt_change(faults, position, false);
    atomic_store(&faults->clients->is_serving[position], false);
    cluster_members_remove(faults->clients, position);
    cluster_kill(faults->cluster, position, false);
    finish_removal(faults, position);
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
    size_t at = faults_pick_healthy(faults);
    bool done;

    if (at == position || at == faults->cluster->node_count || one_in(faults, 2)) {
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
    const size_t members = faults_count_members(faults);
    const bool add = members == faults->cluster->initial_members;
    const size_t position = add ? pick_spare(faults) : faults_pick_healthy(faults);

    if (position == faults->cluster->node_count) {
        return;
    }
    /* Fewer than three members have no minority. */
    if (members >= 3 && one_in(faults, 2)) {
        (add ? add_with_interruption : remove_with_interruption)(faults, position);
    } else {
        (add ? add_member : remove_member)(faults, position,
                                           try_change_during_faults(faults, position, add));
    }
}

/* ---- leadership ------------------------------------------------------------------------------ */

static void close_transfer(struct faults *faults)
{
    if (faults->transfer_fd >= 0) {
        (void)close(faults->transfer_fd);
        faults->transfer_fd = -1;
    }
}

/*
 * Sends a leadership transfer request to a random member without waiting for the result. The
 * connection stays open until the next request.
 */
static void transfer_leadership(struct faults *faults)
{
    const size_t at = faults_pick_healthy(faults);
    const size_t to = faults_pick_healthy(faults);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char line[64];

    close_transfer(faults);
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
            faults_end(faults, i);
        }
    }
}

void schedule_run(struct faults *faults, uint64_t duration_ms)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), duration_ms);
    struct ms_instant blackout_at = faults_in_some_ms(faults, duration_ms / 2, duration_ms * 3 / 4);
    struct ms_instant inject_at = faults_in_some_ms(faults, INJECT_MIN_MS, INJECT_MAX_MS);
    struct ms_instant members_at = faults_in_some_ms(faults, MEMBERS_MIN_MS, MEMBERS_MAX_MS);
    struct ms_instant transfer_at = faults_in_some_ms(faults, TRANSFER_MIN_MS, TRANSFER_MAX_MS);
    struct ms_instant check_at = faults_in_some_ms(faults, CHECK_MIN_MS, CHECK_MAX_MS);
    struct ms_instant generation_at = ms_clock_add_ms(ms_clock_now(), GENERATION_MS);

    while (!is_due(end) || faults->blackouts == 0) {
        struct ms_instant next = earlier(earlier(blackout_at, check_at), next_end(faults));

        next = earlier(next, earlier(transfer_at, earlier(inject_at, members_at)));
        sleep_until(earlier(end, earlier(generation_at, next)));
        cluster_drain_notifications(faults->cluster);
        end_due_faults(faults);
        if (is_due(generation_at)) {
            atomic_fetch_add(&faults->clients->generation, 1);
            generation_at = ms_clock_add_ms(ms_clock_now(), GENERATION_MS);
        }
        if (is_due(blackout_at)) {
            faults_check_liveness(faults, true);
            blackout_at.ns = UINT64_MAX;
        }
        if (is_due(inject_at)) {
            faults_inject(faults);
            inject_at = faults_in_some_ms(faults, INJECT_MIN_MS, INJECT_MAX_MS);
        }
        if (is_due(transfer_at)) {
            transfer_leadership(faults);
            transfer_at = faults_in_some_ms(faults, TRANSFER_MIN_MS, TRANSFER_MAX_MS);
        }
        if (is_due(members_at)) {
            change_members(faults);
            members_at = faults_in_some_ms(faults, MEMBERS_MIN_MS, MEMBERS_MAX_MS);
        }
        if (is_due(check_at)) {
            faults_inject(faults);
            faults_check_liveness(faults, one_in(faults, BLACKOUT_ONE_IN));
            check_at = faults_in_some_ms(faults, CHECK_MIN_MS, CHECK_MAX_MS);
        }
    }
    close_transfer(faults);
}
