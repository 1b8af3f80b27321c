/*
 * State checks detect members whose key-value states differ. This file begins a check, hashes the
 * local state, reports the hash and acts on the result.
 *
 * A check begins with a log entry. When a member applies that entry, it opens an engine snapshot
 * and hashes the snapshot on a background thread. Later entries are applied in the meantime. Each
 * member reports its hash in another log entry, and apply/state_check.h compares the hashes.
 *
 * A member acts on the result of a check only if the current storaged process computed a hash for
 * that check. Otherwise an old result could start a repair when the log is replayed or a backup is
 * restored.
 */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/kv/command.h"
#include "common/node/version.h"
#include "storaged/apply/state_check.h"
#include "storaged/engine/state_hash.h"
#include "storaged/node_private.h"

/*
 * Limits the CPU time spent on state checks, in which the members compare hashes of their states.
 * The interval between two checks is at least PAUSE_FACTOR times the CPU time that the slowest
 * member needed to compute its hash.
 */
#define PAUSE_FACTOR 50

/*
 * If a member has not reported its hash, the leader waits at least this many election timeouts
 * before it begins the next periodic state check.
 */
#define REPORT_TIMEOUTS 10

static const struct state_check *latest_check(const struct store_node *node)
{
    return apply_state_check(node->parts.apply);
}

/* ---- hashing ---- */

static uint64_t thread_cpu_ms(void)
{
    struct timespec time = {0};

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time); /* cannot fail for this clock */
    return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_nsec / MS_CLOCK_NS_PER_MS;
}

static void run_job(void *ctx)
{
    struct node_check *check = ctx;
    struct check_job *job = &check->job;
    const uint64_t began_ms = thread_cpu_ms();

    job->status =
        state_hash(job->engine, job->snapshot, &check->thread.cancel, &job->hash, &job->err);
    job->cpu_ms = thread_cpu_ms() - began_ms;
}

static void start_next_job(struct node_check *check)
{
    if (!check->thread.busy && check->next.snapshot != NULL) {
        check->job = check->next;
        check->next.snapshot = NULL;
        ms_work_thread_start(&check->thread);
    }
}

bool node_check_cancel(struct store_node *node)
{
    struct node_check *check = &node->check;

    if (check->next.snapshot != NULL) {
        engine_snapshot_end(check->next.engine, check->next.snapshot);
        check->next.snapshot = NULL;
    }
    atomic_store(&check->thread.cancel, true);
    return !check->thread.busy;
}

/*
 * Starts hashing the state for a state check, which compares the hashes of all members. A log entry
 * begins each check. This function is called after that entry has been applied and committed to the
 * engine, and before any later entry is applied.
 */
static void on_check_began(void *ctx)
{
    struct store_node *node = ctx;
    struct node_check *check = &node->check;
    struct ms_err err = {.status = MS_OK};

    (void)node_check_cancel(node);
    check->is_wanted = false;
    check->begin_at = (struct ms_instant){0};
    check->began_at = ms_clock_now();
    if (node->parts.quarantine.is_active) {
        return;
    }
    check->next = (struct check_job){.engine = node->parts.engine,
                                     .round = latest_check(node)->latest.round,
                                     .is_copy = node->parts.quarantine.is_copy};
    if (engine_snapshot_begin(node->parts.engine, &check->next.snapshot, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "skipping a state check", &err);
    }
    start_next_job(check);
}

void node_check_collect(struct store_node *node)
{
    struct node_check *check = &node->check;
    struct check_job *job = &check->job;
    bool is_corrupt;

    if (!ms_work_thread_collect(&check->thread)) {
        return;
    }
    engine_snapshot_end(job->engine, job->snapshot);
    is_corrupt = engine_is_corruption(job->status, &job->err);
    if (is_corrupt) {
        ms_log_err(MS_LOG_ERROR, "cannot read the state during a state check", &job->err);
        job->hash = MS_CHECK_UNREADABLE;
    }
    if (job->status == MS_OK || is_corrupt) {
        check->done = *job;
        check->report_at = (struct ms_instant){0};
    } else if (job->status != MS_EAGAIN) {
        ms_log_err(MS_LOG_WARN, "skipping a state check", &job->err);
    }
    start_next_job(check);
}

/*
 * Returns true if hashing the state now would delay writes. Hashing keeps an engine snapshot open,
 * which pauses physical compaction. Writes are delayed if they are waiting for that compaction to
 * free space.
 */
static bool delays_writes(const struct store_node *node, struct ms_instant now)
{
    struct engine_stats stats;

    engine_stats(node->parts.engine, &stats);
    return stats.compacted_to + 1 < applier_meta(node->applier)->compact_revision &&
           (stats.memory_full || node->write_stall.log_full ||
            checkpointer_needs_write_stall(node->checkpointer, now));
}

/* ---- proposals ---- */

/*
 * Proposes a state check command to Raft. Proposals can be lost, so this function returns the time
 * at which the caller should propose the command again.
 */
static struct ms_instant propose(struct store_node *node, const struct ms_check *body,
                                 struct ms_instant now)
{
    const struct ms_internal_proposal proposal = {.from_any_member = 1};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES + MS_CHECK_BYTES_MAX];
    const struct ms_command command = {
        .kind = MS_COMMAND_STATE_CHECK,
        .body_bytes = ms_check_encode(body, encoded + MS_COMMAND_HEADER_BYTES)};

    ms_command_encode_header(&command, encoded);
    (void)applier_send(node->applier, MS_IPC_INTERNAL_PROPOSAL, &proposal, encoded,
                       ms_command_encoded_bytes(&command));
    return ms_clock_add_ms(now, node->options.config->election_timeout_ms);
}

static bool has_hash_of_round(const struct store_node *node)
{
    return node->check.done.round != 0 &&
           node->check.done.round == latest_check(node)->latest.round;
}

static bool owes_report(const struct store_node *node)
{
    const struct ms_check *latest = &latest_check(node)->latest;
    const size_t at = ms_check_find(latest, node->options.config->id);

    return has_hash_of_round(node) && at < latest->count &&
           (latest->members[at].flags & MS_CHECK_REPORTED) == 0;
}

static void propose_report(struct store_node *node, struct ms_instant now)
{
    const struct check_job *done = &node->check.done;
    const struct ms_check report = {.round = done->round,
                                    .count = 1,
                                    .members = {{.id = node->options.config->id,
                                                 .hash = done->hash,
                                                 .cpu_ms = (uint32_t)MIN(done->cpu_ms, UINT32_MAX),
                                                 .flags = done->is_copy ? MS_CHECK_COPY : 0}}};

    node->check.report_at = propose(node, &report, now);
}

static uint64_t slowest_hash_ms(const struct ms_check *latest)
{
    uint64_t slowest_ms = 0;

    for (size_t i = 0; i < latest->count; i++) {
        slowest_ms = MAX(slowest_ms, latest->members[i].cpu_ms);
    }
    return slowest_ms;
}

static bool is_periodic_check_due(const struct store_node *node, struct ms_instant now)
{
    const struct ms_config *config = node->options.config;
    const struct state_check *latest = latest_check(node);
    const uint64_t elapsed_ms = ms_clock_elapsed_ms(node->check.began_at, now);

    return elapsed_ms >= config->state_check_interval_ms && !node->check.thread.busy &&
           elapsed_ms >= PAUSE_FACTOR * slowest_hash_ms(&latest->latest) &&
           (latest->decision.is_complete || latest->latest.round == 0 ||
            elapsed_ms >= REPORT_TIMEOUTS * config->election_timeout_ms);
}

/*
 * Stores the members of the applied cluster configuration in *out. Returns false if that
 * configuration is missing or unreadable.
 */
static bool list_members(const struct store_node *node, struct ms_check *out)
{
    uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    struct ms_conf_state conf;
    size_t len_bytes = 0;

    if (engine_conf(node->parts.engine, encoded, &len_bytes, NULL) != MS_OK ||
        ms_conf_state_decode(encoded, len_bytes, &conf) != MS_OK) {
        return false;
    }
    for (out->count = 0; out->count < conf.member_count; out->count++) {
        const struct ms_conf_member *member = &conf.members[out->count];
        const bool votes = (member->flags & (MS_CONF_VOTER | MS_CONF_VOTER_OUTGOING)) != 0;

        out->members[out->count] =
            (struct ms_check_member){.id = member->id, .flags = votes ? MS_CHECK_VOTER : 0};
    }
    return out->count > 0;
}

static bool has_own_alarm(const struct store_node *node)
{
    return state_check_has_alarm(latest_check(node), node->options.config->id);
}

bool node_check_owes_alarm(const struct store_node *node)
{
    struct ms_check members;

    return node->parts.quarantine.is_active && !has_own_alarm(node) &&
           apply_cluster_version(node->parts.apply) >= MS_CLUSTER_VERSION_2 &&
           list_members(node, &members) &&
           ms_check_find(&members, node->options.config->id) < members.count;
}

/*
 * Proposes a state check (a comparison of the members' state hashes) if one is due and this member
 * has caught up with the log. Only the leader proposes periodic checks. Any member can propose an
 * extra check when its own state needs checking.
 *
 * A check interval of 0 disables checks. Even then, a member proposes a check if it needs one to
 * finish its repair.
 */
static void begin_if_due(struct store_node *node, struct ms_instant now)
{
    const struct state_check *latest = latest_check(node);
    const bool is_quarantined = node->parts.quarantine.is_active;
    const bool is_wanted = node->check.is_wanted || node_check_owes_alarm(node);
    struct ms_raft_status status;
    struct ms_check begin;

    if ((node->options.config->state_check_interval_ms == 0 &&
         !(is_wanted && (is_quarantined || has_own_alarm(node)))) ||
        apply_cluster_version(node->parts.apply) < MS_CLUSTER_VERSION_2 ||
        !(is_wanted || is_periodic_check_due(node, now)) ||
        ms_status_page_read(node->options.page, false, &status) != MS_OK || status.leader == 0 ||
        applier_meta(node->applier)->applied < status.catch_up_index ||
        !(is_wanted || status.role == MS_RAFT_LEADER)) {
        return;
    }
    begin.round = 0;
    begin.disputed = false;
    /*
     * A single-member cluster normally skips the check, because there is no other member to compare
     * hashes with. It runs the check only if a quarantine, an alarm or a conflict remains from an
     * earlier check.
     */
    if (list_members(node, &begin) && (begin.count > 1 || is_quarantined ||
                                       node->check.has_alarms || latest->decision.has_conflict)) {
        const size_t self = ms_check_find(&begin, node->options.config->id);

        /*
         * If this member already knows that its state has diverged (it is quarantined), it reports
         * no hash. Instead, it sets MS_CHECK_DIVERGED, which raises its CORRUPT alarm.
         */
        if (is_quarantined && self < begin.count) {
            begin.members[self].flags |= MS_CHECK_DIVERGED;
        }
        node->check.begin_at = propose(node, &begin, now);
    } else {
        node->check.is_wanted = false;
        node->check.began_at = now;
    }
}

/* ---- the decision ---- */

static void log_dispute(const struct ms_check *latest)
{
    char hashes[MS_STATUS_MEMBERS_MAX * 40] = "";
    size_t used = 0;

    for (size_t i = 0; i < latest->count; i++) {
        if ((latest->members[i].flags & MS_CHECK_REPORTED) != 0) {
            used += (size_t)snprintf(hashes + used, sizeof(hashes) - used,
                                     "%s%" PRIu64 ":%016" PRIx64, used > 0 ? "," : "",
                                     latest->members[i].id, latest->members[i].hash);
        }
    }
    ms_log(MS_LOG_ERROR,
           "the members have different states and there is no clear majority; nothing is repaired "
           "and writes are rejected; start any stopped members, remove the members whose data "
           "is wrong, or restore a backup",
           MS_F_U64("index", latest->round), MS_F_STR("hashes", hashes));
}

static void set_copy(struct store_node *node, bool is_copy)
{
    struct ms_err err = {.status = MS_OK};

    if (node->parts.quarantine.is_copy == is_copy) {
        return;
    }
    node->parts.quarantine.is_copy = is_copy;
    if (quarantine_set_copy(node->options.config, is_copy, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN,
                   "cannot update the marker file that records whether this member's "
                   "state was copied from another member",
                   &err);
    }
}

void node_check_receiving(struct store_node *node)
{
    set_copy(node, true);
}

static void act_on_decision(struct store_node *node)
{
    const struct state_decision *decision = &latest_check(node)->decision;
    struct node_check *check = &node->check;

    if (!has_hash_of_round(node) || !decision->is_conclusive || check->done.is_handled) {
        return;
    }
    if (check->done.hash == decision->hash) {
        if (has_own_alarm(node) && owes_report(node)) {
            /*
             * This member's hash is correct, but the member must still report it to clear its
             * alarm. Keep is_copy set until then. That flag shows that this member's state was
             * copied from another member, so that its hash does not count as independent evidence.
             */
            return;
        }
        check->done.is_handled = true;
        if (check->done.is_copy) {
            set_copy(node, false);
        }
        ms_log(MS_LOG_DEBUG, "state check passed", MS_F_U64("index", check->done.round),
               MS_F_U64("cpu_ms", check->done.cpu_ms));
        if (node->options.metrics != NULL) {
            ms_metrics_add(node->options.metrics, MS_METRIC_STATE_CHECKS, 1);
        }
    } else if (decision->agreeing > 1) {
        /*
         * Start a repair, because at least two members agree on a hash that differs from this
         * member's hash. One differing hash alone would not show which state is wrong. For example,
         * a learner that disagrees with the only voter gets a CORRUPT alarm but is not repaired.
         */
        check->done.is_handled = true;
        ms_log(MS_LOG_ERROR,
               "this member's state differs from the majority's; the member stops serving "
               "clients, and its state will be rebuilt from the leader's snapshot",
               MS_F_U64("index", check->done.round), MS_F_U64("hash", check->done.hash),
               MS_F_U64("majority_hash", decision->hash));
        node_repair_begin(node);
    }
}

/*
 * Updates the metrics for the CORRUPT alarms of the latest state check. Logs a message when the
 * members disagree without a majority, and when the alarms are cleared.
 */
static void publish_alarms(struct store_node *node)
{
    const struct ms_check *latest = &latest_check(node)->latest;
    struct node_check *check = &node->check;
    size_t diverged = 0;

    for (size_t i = 0; i < latest->count; i++) {
        diverged += (latest->members[i].flags & MS_CHECK_DIVERGED) != 0;
    }
    if (latest->disputed && !check->is_disputed) {
        log_dispute(latest);
    } else if (!latest->disputed && diverged == 0 && check->has_alarms) {
        ms_log_plain(MS_LOG_INFO,
                     "the CORRUPT alarms are cleared: no member is considered diverged anymore");
    }
    check->is_disputed = latest->disputed;
    check->has_alarms = latest->disputed || diverged > 0;
    if (node->options.metrics != NULL) {
        ms_metrics_set(node->options.metrics, MS_METRIC_STATE_DIVERGED, diverged);
        ms_metrics_set(node->options.metrics, MS_METRIC_STATE_DISPUTED, latest->disputed);
    }
}

/* ---- lifecycle ---- */

void node_check_attach(struct store_node *node)
{
    apply_observe_checks(node->parts.apply, on_check_began, node);
    node->check.done.round = 0;
    node->check.is_wanted = true;
}

int node_check_init(struct store_node *node, struct ms_err *err)
{
    node->check.began_at = ms_clock_now();
    node_check_attach(node);
    return ms_work_thread_init(&node->check.thread, run_job, &node->check, err);
}

void node_check_fini(struct store_node *node)
{
    struct node_check *check = &node->check;

    (void)node_check_cancel(node);
    ms_work_thread_fini(&check->thread);
    if (check->thread.busy) {
        engine_snapshot_end(check->job.engine, check->job.snapshot);
    }
    if (node->parts.apply != NULL) {
        apply_observe_checks(node->parts.apply, NULL, NULL);
    }
}

void node_check_run(struct store_node *node, struct ms_instant now)
{
    struct node_check *check = &node->check;

    if (check->thread.busy && delays_writes(node, now)) {
        (void)node_check_cancel(node);
    }
    act_on_decision(node);
    publish_alarms(node);
    if (owes_report(node)) {
        if (now.ns >= check->report_at.ns) {
            propose_report(node, now);
        }
    } else if (now.ns >= check->begin_at.ns) {
        begin_if_due(node, now);
    }
}
