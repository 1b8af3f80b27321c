#include "tests/simulator/scenario/plan.h"

#include <string.h>
#include <sys/param.h>

#include "tests/simulator/scenario/bursts.h"
#include "tests/simulator/scenario/checks.h"
#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/faults.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rest.h"
#include "tests/simulator/scenario/task.h"
#include "tests/simulator/scenario/workload.h"
#include "tests/support/files.h"

enum {
    ROUND_MS = 12000,
    ROUND_STEPS_MAX = 10,
    AIM_MS = 4000,
    WRITE_US = 4000,    /* About the time from connecting until a write is applied. */
    COMMAND_US = 12000, /* The same from the start of metastorectl. */
    KINDS_MAX = 64,
    TRIAL_STEPS = 3,
    TRIAL_PROBE_MS = 700, /* For quorum.c to see that the quorum works, or a drain to begin. */
    TRIAL_MS = 4000,      /* For the cluster to carry out its decision. */
    PROCEDURE_LIMIT_MS = 60000, /* For one procedure to finish, once all faults have ended. */
};

static struct step steps[PLAN_ROUNDS_MAX * (ROUND_STEPS_MAX + TRIAL_STEPS)];
static struct step *steps_end = steps;
static unsigned rounds;
static unsigned trial_round; /* The present round until its trial has begun, or else 0. */
static unsigned finished_steps;
static bool are_rounds_over; /* A procedure that begins now would meet no fault. */
static pthread_mutex_t exclusive_lock = PTHREAD_MUTEX_INITIALIZER;

static bool has_trait(const struct step *step, enum step_trait trait)
{
    return (step->kind->traits & trait) != 0;
}

static bool fits_membership(const struct step_kind *kind)
{
    return (kind->traits & (config.is_automatic ? STEP_ONLY_MANUAL : STEP_ONLY_AUTOMATIC)) == 0 &&
           (config.membership == CONFIG_BY_FILE || (kind->traits & STEP_ONLY_LIST_FILE) == 0);
}

static bool is_drain(const struct step_kind *kind)
{
    return config.membership == CONFIG_BY_FILE && strcmp(kind->name, "stop") == 0;
}

/* Returns true for a step that can cost the quorum through no fault of the cluster. */
static bool is_fault(const struct step *step)
{
    return !has_trait(step, STEP_PROCEDURE) && step->kind->symptoms != 0 && !is_drain(step->kind);
}

/* ---- drawing ---- */

static bool is_listed(const char *list, const char *word)
{
    const size_t len = strlen(word);

    for (const char *at = strstr(list, word); at != NULL; at = strstr(at + 1, word)) {
        if ((at == list || at[-1] == ',') && (at[len] == ',' || at[len] == '\0')) {
            return true;
        }
    }
    return false;
}

/* A run with few kinds repeats their combinations, and no other fault hides their effects. */
static size_t draw_kinds(const char *wanted, uint64_t *random, const struct step_kind **out)
{
    const unsigned rarity = ONE_OF_NUMBERS(random, 6, 12, 20);
    /* Without outages, few symptoms have an explanation. */
    const bool is_gentle = task_one_in(random, 8);
    size_t count = 0;

    do {
        for (const struct step_kind *kind = fault_kinds; kind->name != NULL; kind++) {
            bool is_drawn = test_random_below(random, is_gentle ? 5 : rarity) < kind->weight &&
                            !(is_gentle && (kind->symptoms & SYMPTOM_LOST_LEASE) != 0);

            if (strcmp(kind->name, "upgrade") == 0) {
                is_drawn = config.starts_old;
            } else if (config.nodes == 1 && is_listed("add,member-replace", kind->name)) {
                is_drawn = task_one_in(random, 2); /* Most other kinds need several members. */
            } else if (config.membership == CONFIG_BY_FILE && !is_gentle &&
                       (kind->traits & STEP_CHANGES_MEMBERS) != 0) {
                is_drawn |= test_random_below(random, 12) < kind->weight;
            }
            if (wanted != NULL ? is_listed(wanted, kind->name)
                               : is_drawn && fits_membership(kind)) {
                out[count++] = kind;
            }
        }
        check_that(count > 0 || wanted == NULL, "no such kind of step: %s", wanted);
    } while (count == 0);
    return count;
}

static void draw_times(struct step *step, uint64_t previous_ms, uint64_t *random)
{
    const uint64_t longest_ms = ONE_OF_NUMBERS(random, 300, 3000, 8000, 8000);

    /* Many steps begin while the cluster is still reacting to the previous one. */
    step->at_ms = (previous_ms + test_random_below(random, ONE_OF_NUMBERS(random, 50, 1500,
                                                                          ROUND_MS, ROUND_MS))) %
                  ROUND_MS;
    step->duration_ms = has_trait(step, STEP_LASTS) && task_one_in(random, 4)
                            ? STEP_FOR_GOOD_MS
                            : check_random_between(random, 1, longest_ms);
}

static void add_step(const struct plan_options *options, const struct step *step)
{
    char number[16];

    files_path(number, sizeof(number), "%u", step->number);
    if (is_listed(options->dropped, number) || is_listed(options->dropped, step->kind->name)) {
        return;
    }
    *steps_end++ = *step;
    if (step->is_in_trial) {
        task_note("plan: %u %s in the trial of round %u", step->number, step->kind->name,
                  step->round);
    } else {
        task_note("plan: %u %s in round %u at %" PRIu64 " ms for up to %" PRIu64 " ms",
                  step->number, step->kind->name, step->round, step->at_ms, step->duration_ms);
    }
}

/* Draws up to two steady faults, and a drain. They need not be among the run's kinds. */
static void draw_trial(const struct plan_options *options, unsigned round, uint64_t *random)
{
    static const unsigned percents[TRIAL_STEPS] = {85, 50, 50};

    for (unsigned i = 0; i < TRIAL_STEPS; i++) {
        struct step step = {.number = 1000 * round + i, .round = round, .is_in_trial = true};
        unsigned total = 0;

        step.duration_ms = ONE_OF_NUMBERS(random, 1, 1, 3000);
        step.random = test_random(random);
        for (const struct step_kind *kind = fault_kinds; kind->name != NULL; kind++) {
            /* These leave a member connected to the leader, so they are the easiest to miss. */
            const unsigned weight =
                is_listed("full-disk,small-machine,cut-link", kind->name) ? 4 : 1;

            if ((kind->traits & STEP_STEADY) != 0 && is_drain(kind) == (i == TRIAL_STEPS - 1) &&
                (options->kinds == NULL || is_listed(options->kinds, kind->name)) &&
                test_random_below(random, total += weight) < weight) {
                step.kind = kind;
            }
        }
        if (step.kind != NULL && test_random_below(random, 100) < percents[i]) {
            add_step(options, &step);
        }
    }
}

void plan_draw(const struct plan_options *options, uint64_t random)
{
    const struct step_kind *kinds[KINDS_MAX];
    const size_t kind_count = draw_kinds(options->kinds, &random, kinds);
    const unsigned round_steps = ONE_OF_NUMBERS(&random, 6, 8, ROUND_STEPS_MAX);
    uint64_t previous_ms = test_random_below(&random, ROUND_MS);

    rounds = options->rounds;
    for (unsigned i = 0; i < rounds * round_steps; i++) {
        struct step step = {
            .number = i + 1, .round = i / round_steps + 1, .random = test_random(&random)};

        /* Each kind that was asked for occurs. */
        step.kind = kinds[options->kinds != NULL && i < kind_count
                              ? i
                              : test_random_below(&random, kind_count)];
        draw_times(&step, previous_ms, &random);
        previous_ms = step.at_ms;
        add_step(options, &step);
    }
    for (unsigned round = 1; round <= rounds; round++) {
        if (!task_one_in(&random, 3)) {
            draw_trial(options, round, &random);
        }
    }
}

/* ---- running ---- */

static void note_hosts(const char *what, unsigned hosts)
{
    char list[2 * HOSTS + 1] = "";

    FOR_EACH_HOST(host, hosts) {
        files_path(list + strlen(list), sizeof(list) - strlen(list), " %d", host);
    }
    task_note("%s on hosts%s", what, list);
}

static uint64_t aim_limit_ms(const struct step *step)
{
    return MIN(AIM_MS, ROUND_MS - step->at_ms);
}

/*
 * Snapshots, installations and recoveries take milliseconds, so a fault at a random time would miss
 * them. Waits until a member is in the middle of one, and returns its host, or 0.
 */
static int await_disk_work(struct step *step)
{
    const int64_t limit_us = (int64_t)aim_limit_ms(step) * 1000;
    const int host =
        sim_control(SIM_AWAIT_DIRECTORY_SYNC, 0, machine_hosts(ROLES_MEMBER), limit_us);

    (void)usleep((useconds_t)test_random_below(&step->random,
                                               ONE_OF_NUMBERS(&step->random, 100, 5000, 40000)));
    return host;
}

/* Chooses the exact moment of a fault. Returns the host that it should hit, or 0 for any. */
static int aim(struct step *step)
{
    int host;

    switch (test_random_below(&step->random, 5)) {
    case 0:
        if (step_await_change(aim_limit_ms(step))) {
            (void)usleep((useconds_t)test_random_below(&step->random, COMMAND_US));
        }
        return 0;
    case 1:
        host = machine_any(machine_hosts(ROLE_VOTER), &step->random);
        rest_send_write(host);
        (void)usleep((useconds_t)test_random_below(&step->random, WRITE_US));
        return task_one_in(&step->random, 2) ? host : 0;
    case 2:
        host = ONE_OF_NUMBERS(&step->random, monitor_leader(),
                              machine_any(machine_hosts(ROLE_VOTER), &step->random));
        bursts_await_middle(host, &step->random);
        return host;
    default:
        return await_disk_work(step);
    }
}

/* The same, but it also waits for the end of a trial that has begun meanwhile. */
static int aim_on_schedule(struct step *step)
{
    const int host = aim(step);

    step_sleep_ms(0);
    return host;
}

static void choose_hosts(struct step *step)
{
    static int previous;
    const int busy = has_trait(step, STEP_AIMS) ? aim_on_schedule(step) : 0;
    const unsigned members = machine_hosts(ROLES_MEMBER);
    const unsigned some = (unsigned)test_random(&step->random);
    const unsigned others =
        config.is_one_rack ? members : ONE_OF_NUMBERS(&step->random, 0, 0, some, members);
    const unsigned preferred =
        members & (busy != 0 ? HOST_BIT(busy)
                             : ONE_OF_NUMBERS(&step->random, HOST_BIT(monitor_leader()),
                                              HOST_BIT(previous), 0, 0));

    step->host = previous = machine_any(preferred != 0 ? preferred : members, &step->random);
    step->hosts = HOST_BIT(step->host) | (has_trait(step, STEP_SPREADS) ? others & members : 0);
}

/* Returns false if the step does not apply. */
static bool perform(struct step *step)
{
    const unsigned hosts = has_trait(step, STEP_ROAMS) ? HOST_BIT(MONITOR_CLUSTER) : step->hosts;
    char what[64];
    bool has_applied;

    files_path(what, sizeof(what), "step %u %s begins", step->number, step->kind->name);
    note_hosts(what, step->hosts);
    monitor_allow(hosts, step->kind->symptoms);
    step->has_begun = true;
    if (is_fault(step)) {
        step_note_fault(true);
    }
    has_applied = fits_membership(step->kind) &&
                  (step->is_in_trial || !has_trait(step, STEP_ONLY_SPARE)) && step->kind->run(step);
    if (is_fault(step)) {
        step_note_fault(false);
    }
    monitor_forbid(hosts, step->kind->symptoms);
    return has_applied;
}

static void *run_step(void *ctx)
{
    struct step *step = ctx;
    const char *outcome = "is skipped: it has waited for another procedure until the end";

    if (!step->is_in_trial) {
        step_sleep_ms(step->at_ms);
    }
    if (has_trait(step, STEP_EXCLUSIVE)) {
        (void)pthread_mutex_lock(&exclusive_lock);
        step_sleep_ms(0);
        step_await_thaw();
    }
    if (!are_rounds_over) {
        if (!step->is_in_trial) {
            choose_hosts(step);
        }
        outcome = perform(step) ? "ends" : "does not apply";
    }
    task_note("step %u %s %s", step->number, step->kind->name, outcome);
    if (has_trait(step, STEP_EXCLUSIVE)) {
        (void)pthread_mutex_unlock(&exclusive_lock);
    }
    step->is_active = false;
    finished_steps++;
    return NULL;
}

static void start_step(struct step *step)
{
    step->is_active = true;
    (void)pthread_detach(task_start(run_step, step));
}

struct plan_state plan_state(void)
{
    struct plan_state state = {.is_steady = true};

    for (const struct step *step = steps; step < steps_end; step++) {
        if (!step->is_active || !step->has_begun) {
            continue;
        }
        state.changes_members |= has_trait(step, STEP_CHANGES_MEMBERS) || is_drain(step->kind);
        state.is_steady &= !is_fault(step) || has_trait(step, STEP_STEADY);
        state.broken |= is_fault(step) && step->peers == 0 ? step->hosts : 0;
        state.hidden |= step->cuts_clients ? step->hosts : 0;
        FOR_EACH_HOST(peer, step->peers) {
            state.cut[peer] |= step->hosts;
            state.cut[step->host] |= step->peers;
        }
    }
    return state;
}

/* ---- trials ---- */

static bool is_in_open_trial(const struct step *step)
{
    return step->is_in_trial && step->round == trial_round;
}

/* Starts the faults or the drain of a trial. The faults leave a majority of the voters intact. */
static void start_trial_steps(const struct step *procedure, bool starts_drain)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const int count = __builtin_popcount(voters | disk_files_unrepaired());
    unsigned broken = disk_files_unrepaired() & ~voters;

    for (struct step *step = steps; step < steps_end; step++) {
        const bool has_spare = procedure->spare != 0 && !starts_drain;

        if (!is_in_open_trial(step) || is_drain(step->kind) != starts_drain) {
            continue;
        }
        if (has_trait(step, STEP_ONLY_SPARE)) {
            step->host = procedure->spare;
        } else if (starts_drain || strcmp(step->kind->name, "cut-link") == 0) {
            step->host = has_spare && task_one_in(&step->random, 2)
                             ? procedure->spare
                             : machine_any(voters, &step->random);
        } else if (2 * (__builtin_popcount(broken) + 1) < count &&
                   !(has_spare && task_one_in(&step->random, 2))) {
            step->host = machine_any(voters & ~broken, &step->random);
            broken |= HOST_BIT(step->host);
        } else {
            step->host = procedure->spare;
        }
        if (step->host != 0) {
            step->hosts = HOST_BIT(step->host);
            start_step(step);
            task_sleep_ms(starts_drain ? TRIAL_PROBE_MS : 0);
        }
    }
}

static void *end_trial(void *ctx)
{
    task_sleep_ms(TRIAL_MS);
    step_stop_clock(false);
    return ctx;
}

bool plan_begin_trial(const struct step *procedure)
{
    bool has_trial = false;

    for (const struct step *step = steps; step < steps_end; step++) {
        has_trial |= is_in_open_trial(step);
    }
    if (!has_trial) {
        return false;
    }
    step_stop_clock(true);
    for (struct step *step = steps; step < steps_end; step++) {
        step->must_end |= step->has_begun && !has_trait(step, STEP_PROCEDURE);
    }
    task_note("a trial begins for step %u", procedure->number);
    start_trial_steps(procedure, false);
    task_sleep_ms(TASK_POLL_MS + STEP_NOTICE_MS + TRIAL_PROBE_MS);
    start_trial_steps(procedure, true);
    trial_round = 0;
    (void)pthread_detach(task_start(end_trial, NULL));
    return true;
}

/* ---- rounds ---- */

static int tolerated_voters(void)
{
    return (__builtin_popcount(machine_hosts(ROLE_VOTER)) - 1) / 2;
}

/* Returns the hosts that are corrupt or being taken away, unless the quorum may still need them. */
static unsigned spare_hosts(void)
{
    const unsigned hosts = disk_files_unrepaired();

    return __builtin_popcount(hosts & machine_hosts(ROLE_VOTER)) <= tolerated_voters() ? hosts : 0;
}

/*
 * Returns hosts with lasting faults that the cluster must tolerate, whether or not a membership
 * change in progress has taken effect.
 */
static unsigned choose_minority(void)
{
    unsigned minority = disk_files_unrepaired();

    for (const struct step *step = steps; step < steps_end; step++) {
        if (step->is_active && has_trait(step, STEP_LASTS) &&
            __builtin_popcount(minority | step->hosts) <= tolerated_voters()) {
            minority |= step->hosts;
        }
    }
    return spare_hosts() == disk_files_unrepaired() ? minority : 0;
}

/* Ends all faults, except that the lasting ones within the minority are extended. */
static void end_faults(unsigned minority)
{
    for (struct step *step = steps; step < steps_end; step++) {
        if (step->is_active && !has_trait(step, STEP_PROCEDURE)) {
            step->must_end =
                !has_trait(step, STEP_LASTS) || !step->has_begun || (step->hosts & ~minority) != 0;
            step->duration_ms = STEP_FOR_GOOD_MS;
        }
    }
    for (const struct step *step = steps; step < steps_end; step++) {
        TASK_AWAIT(!step->must_end || !step->is_active, CONFIG_RECOVERY_MS,
                   "a fault does not end: step %u", step->number);
    }
}

void plan_begin_calm(void)
{
    step_stop_clock(true);
    for (struct step *step = steps; step < steps_end; step++) {
        step->must_end |= step->has_begun && !has_trait(step, STEP_PROCEDURE);
    }
    for (const struct step *step = steps; step < steps_end; step++) {
        TASK_AWAIT(!step->must_end || !step->is_active || !step->has_begun, CONFIG_RECOVERY_MS,
                   "a fault does not end: step %u", step->number);
    }
}

void plan_end_calm(void)
{
    step_stop_clock(false);
}

/* As in etcd, a member that cannot reach the leader does not serve, although the others do. */
static unsigned without_cut_links(unsigned hosts)
{
    for (const struct step *step = steps; step < steps_end; step++) {
        if (step->is_active) {
            hosts &= ~step->peers;
        }
    }
    return hosts;
}

static void check_majority(void)
{
    const unsigned minority = choose_minority();
    unsigned majority = machine_hosts(ROLE_VOTER) & ~minority & ~disk_files_unrepaired();

    end_faults(minority);
    if (majority == 0) {
        return; /* The operator is taking every voter away. */
    }
    if (without_cut_links(majority) == 0) {
        end_faults(spare_hosts());
    } else {
        majority = without_cut_links(majority);
    }
    note_hosts("checking liveness", majority);
    workload_check_liveness(majority);
    if (minority != 0) {
        checks_lease_expires(majority);
        workload_check_liveness(majority);
        task_note("count: 1 liveness checks with a broken minority");
    }
}

static void run_round(unsigned round)
{
    task_note("round %u begins", round);
    trial_round = round;
    for (struct step *step = steps; step < steps_end; step++) {
        if (step->round == round && !step->is_in_trial) {
            start_step(step);
        }
    }
    step_sleep_ms(ROUND_MS);
    trial_round = 0;
    step_freeze(true);
    step_sleep_ms(TASK_POLL_MS); /* A step that has just begun takes effect first. */
    check_majority();
    end_faults(0);
    are_rounds_over = round == rounds;
    step_freeze(false);
}

bool plan_has(const char *kind)
{
    for (const struct step *step = steps; step < steps_end; step++) {
        if (!step->is_in_trial && strcmp(step->kind->name, kind) == 0) {
            return true;
        }
    }
    return false;
}

/* Some corruption shows only at the next start. */
static void end_with_power_cut(void)
{
    const unsigned voters = machine_hosts(ROLE_VOTER);
    const unsigned symptoms = SYMPTOM_ELECTION | SYMPTOM_LOST_LEASE | SYMPTOM_UNHEALTHY;

    workload_check_liveness(voters);
    note_hosts("a last power cut begins", voters);
    monitor_allow(voters, symptoms);
    machine_restart(voters, HOLD_OFF);
    monitor_forbid(voters, symptoms);
}

/* Returns a procedure that has begun, and that others may wait for, or else `step`. */
static const struct step *blocker_of(const struct step *step)
{
    for (const struct step *other = steps; other < steps_end; other++) {
        if (other->is_active && other->has_begun && has_trait(other, STEP_EXCLUSIVE)) {
            return other;
        }
    }
    return step;
}

void plan_run(void)
{
    for (unsigned round = 1; round <= rounds; round++) {
        run_round(round);
    }
    for (const struct step *step = steps; step < steps_end; step++) {
        while (step->is_active) {
            const unsigned before = finished_steps;

            TASK_AWAIT(finished_steps > before, PROCEDURE_LIMIT_MS, "%s: step %u %s",
                       blocker_of(step)->awaited ?: "a procedure does not finish",
                       blocker_of(step)->number, blocker_of(step)->kind->name);
        }
    }
    if (plan_has("power")) {
        end_with_power_cut();
    }
}
