#include "storaged/divergence/checker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/kv/command.h"
#include "common/os/work_thread.h"
#include "common/status/member_names.h"
#include "storaged/divergence/running_check.h"
#include "storaged/engine/state_hash.h"
#include "storaged/state_machine/state_check.h"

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

/* Interval at which the running hash is published and compared. */
#define COMPARE_MS 200

/*
 * If running hashes have differed for this many election timeouts, and no member has found itself
 * diverged, there is no clear majority. The leader then begins a state check, after a pause of only
 * DISPUTE_PAUSE_FACTOR times the last hashing time, which lets a check in progress finish.
 */
#define DISPUTE_TIMEOUTS     4
#define DISPUTE_PAUSE_FACTOR 4

/* A job that hashes this member's state for one state check. */
struct check_job {
    struct engine *engine;
    /*
     * the engine snapshot to hash; stays open until the job's result is collected or the job is
     * canceled
     */
    struct engine_snapshot *snapshot;
    raft_index round;
    /*
     * true if the state came from another member's snapshot, and no comparison of the members'
     * state hashes has confirmed it yet
     */
    bool is_copy;
    /* true once this member has acted on the outcome of comparing the members' state hashes */
    bool is_handled;
    int status;
    uint64_t hash;
    uint64_t cpu_ms;
    struct ms_err err;
};

struct checker {
    struct checker_options options;
    struct ms_work_thread thread;
    /* the current hash job; the background thread owns it while the job runs */
    struct check_job job;
    /* the job to start once a canceled job has ended; next.snapshot is NULL if no job is waiting */
    struct check_job next;
    /*
     * the last job that finished hashing this member's state; done.round is 0 if no job has
     * finished
     */
    struct check_job done;
    /* true if this member should propose a state check itself instead of waiting for the leader */
    bool is_wanted;
    struct ms_instant began_at; /* time at which the last state check began */
    /*
     * earliest time at which this member may again propose a state check (a comparison of the
     * members' state hashes)
     */
    struct ms_instant begin_at;
    /* earliest time at which to propose this member's hash report again */
    struct ms_instant report_at;
    /*
     * true if the last result seen was a dispute: the members' state hashes differed, and no hash
     * had a majority
     */
    bool is_disputed;
    raft_index logged_round; /* the last state check whose conflicting hashes were logged */
    bool has_alarms;
    unsigned failed_reads;        /* the number of checks in a row that could not read the state */
    struct ms_instant compare_at; /* time of the next comparison of the running hashes */
    /* time at which a running hash first differed since the last check began, or 0 */
    struct ms_instant differs_since;
    raft_index confirmed_index;   /* the last index at which a majority had this running hash */
    struct ms_raft_status status; /* scratch space, which is too large for the stack */
};

static const struct state_check *latest_check(const struct checker *checker)
{
    return apply_state_check(applier_state_machine(checker->options.applier));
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
    struct checker *checker = ctx;
    struct check_job *job = &checker->job;
    const uint64_t began_ms = thread_cpu_ms();

    job->status =
        state_hash(job->engine, job->snapshot, &checker->thread.cancel, &job->hash, &job->err);
    job->cpu_ms = thread_cpu_ms() - began_ms;
}

static void start_next_job(struct checker *checker)
{
    if (!checker->thread.busy && checker->next.snapshot != NULL) {
        checker->job = checker->next;
        checker->next.snapshot = NULL;
        ms_work_thread_start(&checker->thread);
    }
}

bool checker_is_hashing(const struct checker *checker)
{
    return checker->thread.busy;
}

bool checker_cancel(struct checker *checker)
{
    if (checker->next.snapshot != NULL) {
        engine_snapshot_end(checker->next.engine, checker->next.snapshot);
        checker->next.snapshot = NULL;
    }
    atomic_store(&checker->thread.cancel, true);
    return !checker->thread.busy;
}

/*
 * Starts hashing the state for a state check, which compares the hashes of all members. A log entry
 * begins each check. This function is called after that entry has been applied and committed to the
 * engine, and before any later entry is applied.
 */
static void on_check_began(void *ctx)
{
    struct checker *checker = ctx;
    struct engine *engine = applier_engine(checker->options.applier);
    struct ms_err err = {.status = MS_OK};

    (void)checker_cancel(checker);
    checker->is_wanted = false;
    checker->begin_at = (struct ms_instant){0};
    checker->began_at = ms_clock_now();
    checker->differs_since = (struct ms_instant){0};
    if (checker->options.quarantine->is_active) {
        return;
    }
    checker->next = (struct check_job){.engine = engine,
                                       .round = latest_check(checker)->latest.round,
                                       .is_copy = checker->options.quarantine->is_copy};
    if (engine_snapshot_begin(engine, &checker->next.snapshot, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "skipping a state check", &err);
    }
    start_next_job(checker);
}

bool checker_collect(struct checker *checker, struct ms_err *cause)
{
    struct check_job *job = &checker->job;
    bool is_confirmed = false;

    if (!ms_work_thread_collect(&checker->thread)) {
        return false;
    }
    engine_snapshot_end(job->engine, job->snapshot);
    if (job->status == MS_OK) {
        checker->done = *job;
        checker->report_at = (struct ms_instant){0};
        checker->failed_reads = 0;
    } else if (engine_is_corruption(job->status, &job->err)) {
        /* Report nothing. It would count as a disagreement, which can stop all writes. */
        ms_log_err(MS_LOG_ERROR, "cannot read the state during a state check", &job->err);
        *cause = job->err;
        is_confirmed = ++checker->failed_reads > 1;
        checker->is_wanted |= !is_confirmed;
        checker->begin_at =
            ms_clock_add_ms(ms_clock_now(), checker->options.config->election_timeout_ms);
    } else if (job->status != MS_EAGAIN) {
        ms_log_err(MS_LOG_WARN, "skipping a state check", &job->err);
    }
    start_next_job(checker);
    return is_confirmed;
}

/* ---- proposals ---- */

/*
 * Proposes a state check command to Raft. Proposals can be lost, so this function returns the time
 * at which the caller should propose the command again.
 */
static struct ms_instant propose(struct checker *checker, const struct ms_check *body,
                                 struct ms_instant now)
{
    const struct ms_internal_proposal proposal = {.from_any_member = 1};
    uint8_t encoded[MS_COMMAND_HEADER_BYTES + MS_CHECK_BYTES_MAX];
    const struct ms_command command = {
        .kind = MS_COMMAND_STATE_CHECK,
        .body_bytes = ms_check_encode(body, encoded + MS_COMMAND_HEADER_BYTES)};

    ms_command_encode_header(&command, encoded);
    (void)applier_send(checker->options.applier, MS_IPC_INTERNAL_PROPOSAL, &proposal, encoded,
                       ms_command_encoded_bytes(&command));
    return ms_clock_add_ms(now, checker->options.config->election_timeout_ms);
}

static bool has_hash_of_round(const struct checker *checker)
{
    return checker->done.round != 0 && checker->done.round == latest_check(checker)->latest.round;
}

static bool owes_report(const struct checker *checker)
{
    const struct ms_check *latest = &latest_check(checker)->latest;
    const size_t at = ms_check_find(latest, checker->options.config->id);

    return has_hash_of_round(checker) && at < latest->count &&
           (latest->members[at].flags & MS_CHECK_REPORTED) == 0;
}

static void propose_report(struct checker *checker, struct ms_instant now)
{
    const struct check_job *done = &checker->done;
    const struct ms_check report = {.round = done->round,
                                    .count = 1,
                                    .members = {{.id = checker->options.config->id,
                                                 .hash = done->hash,
                                                 .cpu_ms = (uint32_t)MIN(done->cpu_ms, UINT32_MAX),
                                                 .flags = done->is_copy ? MS_CHECK_COPY : 0}}};

    checker->report_at = propose(checker, &report, now);
}

static uint64_t slowest_hash_ms(const struct ms_check *latest)
{
    uint64_t slowest_ms = 0;

    for (size_t i = 0; i < latest->count; i++) {
        slowest_ms = MAX(slowest_ms, latest->members[i].cpu_ms);
    }
    return slowest_ms;
}

static bool is_periodic_check_due(const struct checker *checker, struct ms_instant now)
{
    const struct ms_config *config = checker->options.config;
    const struct state_check *latest = latest_check(checker);
    const uint64_t elapsed_ms = ms_clock_elapsed_ms(checker->began_at, now);
    const uint64_t hash_ms = slowest_hash_ms(&latest->latest);
    const bool is_urgent = checker->differs_since.ns != 0 && !checker->has_alarms &&
                           ms_clock_elapsed_ms(checker->differs_since, now) >=
                               DISPUTE_TIMEOUTS * config->election_timeout_ms;
    const uint64_t pause_ms = is_urgent
                                  ? DISPUTE_PAUSE_FACTOR * hash_ms
                                  : MAX(config->state_check_interval_ms, PAUSE_FACTOR * hash_ms);

    return elapsed_ms >= pause_ms && !checker->thread.busy &&
           (latest->decision.is_complete || latest->latest.round == 0 ||
            elapsed_ms >= REPORT_TIMEOUTS * config->election_timeout_ms);
}

/*
 * Stores the members of the applied cluster configuration in *out. Returns false if that
 * configuration is missing or unreadable.
 */
static bool list_members(const struct checker *checker, struct ms_check *out)
{
    uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    struct ms_conf_state conf;
    size_t len_bytes = 0;

    if (engine_conf(applier_engine(checker->options.applier), encoded, &len_bytes, NULL) != MS_OK ||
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

static bool has_own_alarm(const struct checker *checker)
{
    return state_check_has_alarm(latest_check(checker), checker->options.config->id);
}

void checker_request(struct checker *checker)
{
    checker->is_wanted = true;
}

bool checker_owes_alarm(const struct checker *checker)
{
    struct ms_check members;

    return checker->options.quarantine->is_active && !has_own_alarm(checker) &&
           list_members(checker, &members) &&
           ms_check_find(&members, checker->options.config->id) < members.count;
}

/*
 * Proposes a state check (a comparison of the members' state hashes) if one is due and this member
 * has caught up with the log. Only the leader proposes periodic checks. Any member can propose an
 * extra check when its own state needs checking.
 *
 * A check interval of 0 disables checks. Even then, a member proposes a check if it needs one to
 * finish its repair.
 */
static void begin_if_due(struct checker *checker, struct ms_instant now)
{
    const struct state_check *latest = latest_check(checker);
    const bool is_quarantined = checker->options.quarantine->is_active;
    const bool is_wanted = checker->is_wanted || checker_owes_alarm(checker);
    struct ms_raft_status status;
    struct ms_check begin;

    if ((checker->options.config->state_check_interval_ms == 0 &&
         !(is_wanted && (is_quarantined || has_own_alarm(checker)))) ||
        !(is_wanted || is_periodic_check_due(checker, now)) ||
        ms_status_page_read(checker->options.page, false, &status) != MS_OK || status.leader == 0 ||
        applier_meta(checker->options.applier)->applied < status.catch_up_index ||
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
    if (list_members(checker, &begin) && (begin.count > 1 || is_quarantined ||
                                          checker->has_alarms || latest->decision.has_conflict)) {
        const size_t self = ms_check_find(&begin, checker->options.config->id);

        /*
         * If this member already knows that its state has diverged (it is quarantined), it reports
         * no hash. Instead, it sets MS_CHECK_DIVERGED, which raises its CORRUPT alarm.
         */
        if (is_quarantined && self < begin.count) {
            begin.members[self].flags |= MS_CHECK_DIVERGED;
        }
        checker->begin_at = propose(checker, &begin, now);
    } else {
        checker->is_wanted = false;
        checker->began_at = now;
    }
}

/* ---- the decision ---- */

static void log_dispute(const struct ms_check *latest)
{
    char hashes[MS_STATUS_MEMBERS_MAX * (MS_MEMBER_LABEL_BYTES + 20)] = "";
    size_t used = 0;

    for (size_t i = 0; i < latest->count; i++) {
        if ((latest->members[i].flags & MS_CHECK_REPORTED) != 0) {
            used += (size_t)snprintf(hashes + used, sizeof(hashes) - used, "%s%s:%016" PRIx64,
                                     used > 0 ? "," : "", MS_MEMBER(latest->members[i].id),
                                     latest->members[i].hash);
        }
    }
    ms_log(MS_LOG_ERROR,
           "the members have different states and there is no clear majority; nothing is repaired "
           "and writes are rejected; start any stopped members, remove the members whose data "
           "is wrong, or restore a backup",
           MS_F_U64("index", latest->round), MS_F_STR("hashes", hashes));
}

static void set_copy(struct checker *checker, bool is_copy)
{
    struct ms_err err = {.status = MS_OK};

    if (checker->options.quarantine->is_copy == is_copy) {
        return;
    }
    checker->options.quarantine->is_copy = is_copy;
    if (quarantine_set_copy(checker->options.config, is_copy, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN,
                   "cannot update the marker file that records whether this member's "
                   "state was copied from another member",
                   &err);
    }
}

void checker_mark_copy(struct checker *checker)
{
    set_copy(checker, true);
}

static void log_divergence(raft_index index, const char *evidence)
{
    ms_log(MS_LOG_ERROR,
           "this member's state differs from the majority's; the member stops serving "
           "clients, and its state will be rebuilt from the leader's snapshot",
           MS_F_U64("index", index), MS_F_STR("found_by", evidence));
}

/* Acts on the result of the latest state check. Returns true if this member has diverged. */
static bool evaluate_check(struct checker *checker)
{
    const struct state_decision *decision = &latest_check(checker)->decision;

    if (!has_hash_of_round(checker) || !decision->is_conclusive || checker->done.is_handled) {
        return false;
    }
    if (checker->done.hash == decision->hash) {
        if (has_own_alarm(checker) && owes_report(checker)) {
            /*
             * This member's hash is correct, but the member must still report it to clear its
             * alarm. Keep is_copy set until then. That flag shows that this member's state was
             * copied from another member, so that its hash does not count as independent evidence.
             */
            return false;
        }
        checker->done.is_handled = true;
        if (checker->done.is_copy) {
            set_copy(checker, false);
        }
        ms_log(MS_LOG_DEBUG, "state check passed", MS_F_U64("index", checker->done.round),
               MS_F_U64("cpu_ms", checker->done.cpu_ms));
        if (checker->options.metrics != NULL) {
            ms_metrics_add(checker->options.metrics, MS_METRIC_STATE_CHECKS, 1);
        }
    } else if (decision->agreeing > 1) {
        /*
         * Start a repair, because at least two members agree on a hash that differs from this
         * member's hash. One differing hash alone would not show which state is wrong. For example,
         * a learner that disagrees with the only voter gets a CORRUPT alarm but is not repaired.
         */
        checker->done.is_handled = true;
        log_divergence(checker->done.round, "state check");
        return true;
    }
    return false;
}

/* Compares `own` with the members' reports. Returns true if this member has diverged. */
static bool compare_running_hashes(struct checker *checker, const struct ms_running_hash *own,
                                   struct ms_instant now)
{
    const struct ms_raft_status *status = &checker->status;
    struct ms_running_hash hashes[MS_STATUS_MEMBERS_MAX] = {0};
    struct running_result result;
    struct ms_check members;
    size_t self;

    if (!list_members(checker, &members) ||
        ms_status_page_read(checker->options.page, true, &checker->status) != MS_OK) {
        return false;
    }
    self = ms_check_find(&members, checker->options.config->id);
    if (self == members.count) {
        return false;
    }
    for (size_t i = 0; i < status->member_count; i++) {
        const size_t at = ms_check_find(&members, status->members[i].id);

        if (at < members.count) {
            hashes[at] = status->members[i].health.report.running_hash;
        }
    }
    hashes[self] = *own;
    result = running_check_compare(&members, hashes, self);
    if (result.has_difference && checker->differs_since.ns == 0) {
        checker->differs_since = now;
    }
    if (result.confirmed_index > checker->confirmed_index && checker->options.metrics != NULL) {
        checker->confirmed_index = result.confirmed_index;
        ms_metrics_set(checker->options.metrics, MS_METRIC_STATE_CONFIRMED_INDEX,
                       result.confirmed_index);
    }
    if (result.diverged_index != 0) {
        log_divergence(result.diverged_index, "running hash");
    }
    return result.diverged_index != 0;
}

/* Publishes the running hash and compares it. Returns true if this member has diverged. */
static bool evaluate_running_hash(struct checker *checker, struct ms_instant now)
{
    const struct quarantine *quarantine = checker->options.quarantine;
    const struct state_check *check = latest_check(checker);
    struct ms_running_hash own = {.round = 0};

    if (now.ns < checker->compare_at.ns) {
        return false;
    }
    checker->compare_at = ms_clock_add_ms(now, COMPARE_MS);
    if (!quarantine->is_active) {
        own = *apply_running_hash(applier_state_machine(checker->options.applier));
        own.is_copy = quarantine->is_copy;
    }
    ms_status_page_set_running_hash(checker->options.page, &own);
    /* While the states are known to differ without a majority, equal writes prove nothing. */
    return own.round != 0 && !check->latest.disputed && !check->decision.has_conflict &&
           compare_running_hashes(checker, &own, now);
}

bool checker_evaluate(struct checker *checker, struct ms_instant now)
{
    return evaluate_running_hash(checker, now) ||
           (!checker->options.quarantine->is_active && evaluate_check(checker));
}

/*
 * Updates the metrics for the CORRUPT alarms of the latest state check. Logs a message when the
 * members disagree without a majority, and when the alarms are cleared.
 */
static void publish_alarms(struct checker *checker)
{
    const struct ms_check *latest = &latest_check(checker)->latest;
    const bool has_conflict = latest_check(checker)->decision.has_conflict;
    size_t diverged = 0;

    for (size_t i = 0; i < latest->count; i++) {
        diverged += (latest->members[i].flags & MS_CHECK_DIVERGED) != 0;
    }
    /* A dispute can begin with a new check, whose hashes arrive later. */
    if (latest->disputed &&
        (!checker->is_disputed || (has_conflict && checker->logged_round != latest->round))) {
        log_dispute(latest);
        checker->logged_round = has_conflict ? latest->round : 0;
    } else if (!latest->disputed && diverged == 0 && checker->has_alarms) {
        ms_log_plain(MS_LOG_INFO,
                     "the CORRUPT alarms are cleared: no member is considered diverged anymore");
    }
    checker->is_disputed = latest->disputed;
    checker->has_alarms = latest->disputed || diverged > 0;
    if (checker->options.metrics != NULL) {
        ms_metrics_set(checker->options.metrics, MS_METRIC_STATE_DIVERGED, diverged);
        ms_metrics_set(checker->options.metrics, MS_METRIC_STATE_DISPUTED, latest->disputed);
    }
}

void checker_run(struct checker *checker, struct ms_instant now)
{
    publish_alarms(checker);
    if (owes_report(checker)) {
        if (now.ns >= checker->report_at.ns) {
            propose_report(checker, now);
        }
    } else if (now.ns >= checker->begin_at.ns) {
        begin_if_due(checker, now);
    }
}

/* ---- lifecycle ---- */

void checker_attach(struct checker *checker)
{
    apply_observe_checks(applier_state_machine(checker->options.applier), on_check_began, checker);
    checker->done.round = 0;
    checker->is_wanted = true;
}

int checker_create(const struct checker_options *options, struct checker **out, struct ms_err *err)
{
    struct checker *checker = calloc(1, sizeof(*checker));
    int rc;

    if (checker == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory creating the state checker");
    }
    checker->options = *options;
    checker->began_at = ms_clock_now();
    rc = ms_work_thread_init(&checker->thread, run_job, checker, err);
    if (rc != MS_OK) {
        free(checker);
        return rc;
    }
    checker_attach(checker);
    *out = checker;
    return MS_OK;
}

void checker_destroy(struct checker *checker)
{
    if (checker == NULL) {
        return;
    }
    (void)checker_cancel(checker);
    ms_work_thread_fini(&checker->thread);
    if (checker->thread.busy) {
        engine_snapshot_end(checker->job.engine, checker->job.snapshot);
    }
    apply_observe_checks(applier_state_machine(checker->options.applier), NULL, NULL);
    free(checker);
}

int checker_fd(const struct checker *checker)
{
    return checker->thread.done_fd;
}
