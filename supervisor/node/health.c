/*
 * Worker health checks: pings the workers and replaces those that stop responding.
 */
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "supervisor/node/notify.h"
#include "supervisor/node/private.h"
#include "supervisor/worker/process.h"

/* A health check runs this many times per liveness deadline, and at least every INTERVAL_MS_MAX. */
#define CHECKS_PER_DEADLINE 4u
#define INTERVAL_MS_MAX     500u

/* A worker counts as hung after both of these times, even if it is not killed yet. */
#define HUNG_ELECTION_TIMEOUTS 3u
#define HUNG_MS_MIN            2000u

uint64_t health_interval_ms(const struct supervisor *s)
{
    return MIN(s->config.liveness_deadline_ms / CHECKS_PER_DEADLINE, INTERVAL_MS_MAX);
}

/* Tells raftd and apid whether a worker of this role hangs. */
static void publish_hung(const struct supervisor *s, const struct worker_role *role)
{
    const uint64_t limit_ms =
        MAX(HUNG_ELECTION_TIMEOUTS * s->config.election_timeout_ms, HUNG_MS_MIN);
    bool is_hung = false;

    for (size_t i = 0; i < s->workers.count; i++) {
        const struct worker *worker = &s->workers.workers[i];

        is_hung |= worker->role == role && worker->hung_ms > limit_ms;
    }
    ms_status_set(&s->status_page->supervisor.is_hung[role->role], is_hung);
}

/*
 * Records that a check has found the worker hanging. Intervals are counted instead of reading the
 * clock, so that a pause of the whole machine does not count.
 */
static void add_hung_interval(const struct supervisor *s, struct worker *worker)
{
    worker->hung_ms += health_interval_ms(s);
    publish_hung(s, worker->role);
}

void health_on_pong(const struct supervisor *s, struct worker *worker, uint64_t seq)
{
    liveness_on_pong(&worker->liveness, seq);
    worker->hung_ms = 0;
    publish_hung(s, worker->role);
}

bool health_is_pinged(const struct worker *worker)
{
    return worker->state == WORKER_RUNNING || worker->state == WORKER_DRAINING;
}

/*
 * Kills a starting or stopping worker that has been suspended (as by SIGSTOP) for longer than the
 * liveness deadline. Workers are not pinged while they start or stop, so this function reads the
 * process state from /proc. Without this check, the supervisor would wait for the much longer
 * startup or shutdown deadline.
 */
static void check_frozen(struct supervisor *s, struct worker *worker, struct ms_instant now)
{
    uint64_t frozen_ms;

    if (!process_is_frozen(worker->pid)) {
        worker->frozen_since = (struct ms_instant){0};
        return;
    }
    if (worker->frozen_since.ns == 0) {
        worker->frozen_since = now;
    }
    add_hung_interval(s, worker);
    frozen_ms = ms_clock_elapsed_ms(worker->frozen_since, now);
    if (frozen_ms >= s->config.liveness_deadline_ms) {
        ms_log(MS_LOG_ERROR,
               worker->state == WORKER_STARTING
                   ? "worker was suspended during startup; killing it"
                   : "worker was suspended during shutdown; killing it",
               MS_F_STR("worker", worker->name), MS_F_I64("pid", worker->pid),
               MS_F_U64("stopped_ms", frozen_ms));
        worker_replace(worker, KILL_HUNG);
    }
}

/*
 * Extends a worker's startup deadline as long as the worker keeps using CPU time, because replaying
 * a large log can take arbitrarily long. While the node starts, the service manager's timeout is
 * extended too.
 */
static void check_start(struct supervisor *s, struct worker *worker)
{
    uint64_t cpu_ticks = process_cpu_ticks(worker->pid);
    struct ms_err err = {0};

    if (cpu_ticks != worker->cpu_ticks) {
        worker->cpu_ticks = cpu_ticks;
        worker_set_deadline(worker, START_DEADLINE_MS);
        if (s->state == NODE_STARTING) {
            service_status_log_failure(notify_extend(START_DEADLINE_MS, &err), &err);
        }
    }
}

/*
 * Extends the ping deadline while storaged or apid is busy rather than hung. A restart would not
 * help. A new storaged would apply the same slow command again, such as a delete of millions of
 * keys. A new apid would get the same flood of requests, after all clients have had to reconnect.
 *
 * A worker counts as busy if its main thread is runnable. It also counts as busy while RocksDB
 * flushes or compacts, because the main thread might be waiting for RocksDB. The worker's own
 * background threads do not count, because they can keep working while the main thread hangs.
 */
static void extend_if_busy(struct worker *worker, struct ms_instant now)
{
    if (worker->role->role != MS_ROLE_RAFTD && !liveness_ping_due(&worker->liveness) &&
        process_is_busy(worker->pid)) {
        liveness_extend(&worker->liveness, now);
    }
}

/* Returns the CPU time of this process (RUSAGE_SELF) or its reaped children (RUSAGE_CHILDREN). */
static uint64_t cpu_time_ns(int who)
{
    struct rusage usage = {0};

    (void)getrusage(who, &usage); /* fails only for invalid arguments */
    return (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000000 +
           (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) * 1000;
}

void health_measure(struct supervisor *s)
{
    uint64_t bytes = process_resident_bytes(getpid(), true);
    uint64_t fds = process_open_fds(getpid());
    uint64_t cpu_ns = cpu_time_ns(RUSAGE_SELF) + cpu_time_ns(RUSAGE_CHILDREN);
    const uint64_t tick_ns = 1000000000 / (uint64_t)sysconf(_SC_CLK_TCK);
    struct rlimit limit;

    for (size_t i = 0; i < s->workers.count; i++) {
        const struct worker *worker = &s->workers.workers[i];

        if (worker->pid > 0) {
            const uint64_t count = process_open_fds(worker->pid);

            cpu_ns += process_cpu_ticks(worker->pid) * tick_ns;
            /* All API workers map the same data, which must not seem to grow with their number. */
            bytes += process_resident_bytes(worker->pid, worker->instance == 0);
            fds += count;
            if (count == 0 && worker->role->role == MS_ROLE_APID) {
                fds += ms_status_get(&s->status_page->apids[worker->instance].connections);
            }
        }
    }
    ms_metrics_set(s->metrics, MS_METRIC_RESIDENT_BYTES, bytes);
    ms_status_set(&s->status_page->supervisor.resident_bytes, bytes);
    /* A counter must not decrease, even if a worker's entry in /proc could not be read. */
    s->cpu_ns = MAX(s->cpu_ns, cpu_ns);
    ms_metrics_set(s->metrics, MS_METRIC_CPU_TIME, s->cpu_ns);
    ms_metrics_set(s->metrics, MS_METRIC_OPEN_FDS, fds);
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        ms_metrics_set(s->metrics, MS_METRIC_MAX_FDS, limit.rlim_cur);
    }
}

void health_check(struct supervisor *s)
{
    struct ms_instant now = ms_clock_now();
    uint64_t deadline_ms = s->config.liveness_deadline_ms;
    bool was_suspended = ms_clock_elapsed_ms(s->last_tick, now) >= deadline_ms / 2;

    s->last_tick = now;
    health_measure(s);
    for (size_t i = 0; i < s->workers.count; i++) {
        struct worker *worker = &s->workers.workers[i];
        struct ms_control_ping ping;
        uint64_t unresponsive_ms;

        if (worker->terminating) {
            continue;
        }
        if (worker->state == WORKER_STARTING || worker->state == WORKER_STOPPING) {
            check_frozen(s, worker, now);
            if (worker->state == WORKER_STARTING) {
                check_start(s, worker);
            }
            continue;
        }
        if (!health_is_pinged(worker)) {
            continue;
        }
        if (was_suspended) {
            liveness_restart(&worker->liveness, now);
        }
        extend_if_busy(worker, now);
        unresponsive_ms = liveness_unresponsive_ms(&worker->liveness, now);
        if (unresponsive_ms > 0) {
            add_hung_interval(s, worker);
        }
        if (unresponsive_ms >= deadline_ms) {
            ms_log(MS_LOG_ERROR, "worker is not responding; killing it",
                   MS_F_STR("worker", worker->name), MS_F_I64("pid", worker->pid),
                   MS_F_U64("unresponsive_ms", unresponsive_ms));
            worker_replace(worker, KILL_HUNG);
        } else if (liveness_ping_due(&worker->liveness)) {
            ping.seq = liveness_sent(&worker->liveness, now);
            worker_send(worker, MS_CONTROL_PING, &ping, NULL);
        }
    }
}

bool health_is_good(const struct supervisor *s)
{
    struct ms_instant now = ms_clock_now();

    for (size_t i = 0; i < s->workers.count; i++) {
        const struct worker *worker = &s->workers.workers[i];

        if (health_is_pinged(worker) &&
            liveness_unresponsive_ms(&worker->liveness, now) >= s->config.liveness_deadline_ms) {
            return false;
        }
    }
    return true;
}
