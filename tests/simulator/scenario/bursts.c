#include "tests/simulator/scenario/bursts.h"

#include <sys/param.h>

#include "common/ipc/lease_info.h"
#include "storaged/state_machine/lessor.h"
#include "tests/simulator/scenario/async.h"
#include "tests/simulator/scenario/keys.h"
#include "tests/simulator/scenario/long_leases.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/model.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/streams.h"
#include "tests/simulator/scenario/task.h"

enum {
    MS_US = 1000,
    POLL_MS = 100,
    PAUSE_MAX_MS = 12000, /* Between two bursts. */
    TICKS = 12,
    HOLD_MAX_MS = 30,
    AIMED_GAP_MAX_US = 5000,
    FLOODS_MAX = 2,
    SETTLE_MS = 300, /* For the responses after the last request. */

    /*
     * A new leader checkpoints all leases about this long after the monitor has reported it. One
     * renewal after the other keeps some in the log around that time.
     */
    CHECKPOINT_MS = LESSOR_CHECKPOINT_MIN_S * 1000 + MS_LEASE_EXPIRY_DELAY_MS(1000) - POLL_MS,
    RENEWAL_GAP_MS = 16,
    RENEWAL_ROUNDS_MAX = 5
};

/* No delay is long enough to explain a symptom. */
struct jitter {
    unsigned percent;
    unsigned max_ms;
    int only_host; /* 0 for all members. */
};

static struct {
    int host;
    bool is_aimed; /* A fault is about to hit that host. */
    unsigned ticks_left;
    unsigned gap_max_us;
    enum monitor_worker slow_worker; /* Of that host. MONITOR_WORKERS stands for none. */
    int64_t flood_revision;          /* Large values follow this revision, unless it is 0. */
} burst;

static uint64_t random_state;
static pthread_t thread;
static int aimed_host;
static struct jitter calm_jitter; /* Between the bursts. */
static unsigned flood_count;
static unsigned renewed_count; /* In the present round. */
static unsigned renewal_rounds;

static void set_jitter(struct jitter jitter)
{
    for (int host = 1; host <= HOST_LAST_MEMBER; host++) {
        const bool is_hit = jitter.only_host == 0 || jitter.only_host == host;

        sim_control(SIM_JITTER, host, is_hit ? jitter.percent : 0, (int64_t)jitter.max_ms * MS_US);
    }
}

static void settle(void)
{
    set_jitter(calm_jitter);
    streams_thin_out(&random_state);
    model_check();
}

/* ---- bursts ---- */

static int draw_host(void)
{
    return task_one_in(&random_state, 2) ? async_any_host(0) : burst.host;
}

static void tick(void)
{
    if (burst.slow_worker != MONITOR_WORKERS && task_one_in(&random_state, 3)) {
        sim_control(SIM_HOLD_PROCESS, burst.host, monitor_worker(burst.host, burst.slow_worker),
                    (int64_t)test_random_below(&random_state, HOLD_MAX_MS * MS_US));
    }
    if (!task_one_in(&random_state, 4)) {
        keys_write(burst.is_aimed ? draw_host() : async_any_host(0), burst.host);
    }
    if (task_one_in(&random_state, 3)) {
        keys_read(draw_host());
    }
    if (task_one_in(&random_state, 6)) {
        long_leases_act(&random_state);
    }
    if (burst.flood_revision != 0 && burst.ticks_left == TICKS / 2) {
        streams_flood(burst.host, burst.flood_revision, &random_state);
    } else if (task_one_in(&random_state, 2 * TICKS)) {
        streams_add(draw_host(), ONE_OF_NUMBERS(&random_state, 10, 30), &random_state);
    } else {
        streams_act(draw_host(), &random_state);
    }
    if (--burst.ticks_left > 0) {
        async_after(test_random_below(&random_state, burst.gap_max_us), tick);
    } else {
        async_after(SETTLE_MS / 2 * MS_US, streams_request_progress);
        async_after(SETTLE_MS * MS_US, settle);
    }
}

static void begin_burst(int host)
{
    struct jitter jitter;

    async_connect();
    jitter.percent = ONE_OF_NUMBERS(&random_state, 0, 5, 15, 15, 30);
    jitter.max_ms = ONE_OF_NUMBERS(&random_state, 3, 10, 30, 30);
    burst.host = host != 0 ? host : async_any_host(0);
    /* A member that falls behind differs more from the others than one among slow members. */
    jitter.only_host = task_one_in(&random_state, 3) ? 0 : burst.host;
    burst.ticks_left = TICKS;
    burst.is_aimed = false;
    burst.flood_revision = 0;
    burst.slow_worker = burst.host == 0 ? MONITOR_WORKERS
                                        : ONE_OF_NUMBERS(&random_state, MONITOR_APID, MONITOR_RAFTD,
                                                         MONITOR_STORAGED, MONITOR_STORAGED,
                                                         MONITOR_WORKERS, MONITOR_WORKERS);
    burst.gap_max_us = ONE_OF_NUMBERS(&random_state, 300, 5000, 20000, 40000);
    task_note("request: a burst at host %d holds back %u%% for up to %u ms", burst.host,
              jitter.percent, jitter.max_ms);
    set_jitter(jitter);
    long_leases_grant();
    streams_add(burst.host, 3, &random_state);
    if (flood_count < FLOODS_MAX && task_one_in(&random_state, 4)) {
        flood_count++;
        burst.flood_revision = model_revision();
        keys_write_large(async_any_host(0));
        keys_write_large(async_any_host(0));
    }
    async_after(0, tick);
}

static void begin_at_random(void);

static void schedule_burst(void)
{
    async_after(test_random_below(&random_state, PAUSE_MAX_MS * MS_US), begin_at_random);
}

static void begin_at_random(void)
{
    begin_burst(0);
    schedule_burst();
}

/* It takes the place of the next random burst, so that the faults do not make a run slow. */
static void begin_aimed(void)
{
    begin_burst(aimed_host);
    /* The fault must meet writes that the host has proposed, and will have to resend. */
    burst.gap_max_us = MIN(burst.gap_max_us, AIMED_GAP_MAX_US);
    burst.is_aimed = true;
    schedule_burst();
}

void bursts_await_middle(int host, uint64_t *random)
{
    aimed_host = host;
    async_wake();
    (void)usleep((useconds_t)test_random_below(random, ONE_OF_NUMBERS(random, 5, 30) * MS_US));
}

/* ---- leases after an election ---- */

static void renew_next(void)
{
    long_leases_renew(renewed_count++);
    if (renewed_count < LONG_LEASES) {
        async_after(RENEWAL_GAP_MS * MS_US, renew_next);
    } else {
        async_after(SETTLE_MS * MS_US, long_leases_check);
        async_after(SETTLE_MS * MS_US, settle);
    }
}

static void begin_renewals(void)
{
    async_connect();
    task_note("request: a burst of renewals");
    set_jitter((struct jitter){.percent = 25, .max_ms = 30});
    renewal_rounds++;
    renewed_count = 0;
    renew_next();
}

/* ---- the client ---- */

static void finish(void)
{
    const uint64_t end_ms = task_now_ms() + CONFIG_RECOVERY_MS;
    int64_t revision;

    /* The old connections may still be backing off from a fault, or lead to a removed member. */
    async_disconnect();
    begin_at_random();
    long_leases_check();
    async_run(2 * SETTLE_MS);
    revision = model_revision();
    while (!streams_have_reached(revision)) {
        check_that(task_now_ms() < end_ms, "a watch does not catch up: revision %" PRId64,
                   revision);
        streams_request_progress();
        async_run(POLL_MS);
    }
    async_disconnect();
    set_jitter((struct jitter){0});
    model_check();
}

static void *run(void *ctx)
{
    unsigned elections = monitor_elections();

    schedule_burst();
    while (!task_clients_stop) {
        async_run(POLL_MS);
        if (elections != monitor_elections() && monitor_elections() > 1 &&
            renewal_rounds < RENEWAL_ROUNDS_MAX) {
            async_after((CHECKPOINT_MS - LONG_LEASES * RENEWAL_GAP_MS / 2) * MS_US, begin_renewals);
        }
        elections = monitor_elections();
    }
    finish();
    return ctx;
}

void bursts_start(uint64_t random)
{
    async_init(begin_aimed, test_random(&random));
    keys_init(test_random(&random));
    calm_jitter = (struct jitter){.percent = ONE_OF_NUMBERS(&random, 0, 0, 2), .max_ms = 20};
    random_state = random;
    begin_burst(0);
    while (burst.ticks_left > 0 || async_is_busy()) {
        async_run(POLL_MS);
    }
    check_that(async_unserved_count() == 0, "a healthy cluster does not serve a burst");
    thread = task_start(run, NULL);
}

void bursts_finish(void)
{
    (void)pthread_join(thread, NULL);
    keys_finish();
    streams_finish();
    long_leases_finish();
}
