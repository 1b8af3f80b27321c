/*
 * The program that runs inside the simulator. From a seed, it draws a cluster, its faults and its
 * clients, runs them, and checks the outcome. See tests/simulator/README.md.
 */
#include <getopt.h>
#include <signal.h>

#include "tests/simulator/scenario/checks.h"
#include "tests/simulator/scenario/failover.h"
#include "tests/simulator/scenario/faults.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/membership.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/plan.h"
#include "tests/simulator/scenario/quorum.h"
#include "tests/simulator/scenario/task.h"
#include "tests/simulator/scenario/workload.h"

enum {
    CALM_MS = 2000
};

[[noreturn]] static void fail(const char *text)
{
    task_note("FAILED: %s", text);
    _exit(1);
}

static void run(const struct plan_options *options, const char *membership, uint64_t random)
{
    uint64_t calm_ms;

    config_draw(membership, test_random(&random));
    plan_draw(options, test_random(&random));

    monitor_allow(HOST_BIT(MONITOR_CLUSTER), SYMPTOM_ELECTION);
    machine_start_cluster();
    workload_start(test_random(&random));
    monitor_forbid(HOST_BIT(MONITOR_CLUSTER), SYMPTOM_ELECTION);

    quorum_start();
    plan_run();
    workload_check_liveness(machine_hosts(ROLE_VOTER));
    calm_ms = task_now_ms() + MONITOR_GRACE_MS + CALM_MS;
    workload_finish();
    checks_at_rest();
    /* The end of the run shows whether the cluster is stable when no fault explains anything. */
    while (task_now_ms() < calm_ms) {
        task_sleep_ms(TASK_POLL_MS);
    }
    if (plan_has("drain")) {
        membership_stop_all();
    }
}

int main(int argc, char **argv)
{
    static const struct option known[] = {
        {"seed", required_argument, NULL, 's'},       {"rounds", required_argument, NULL, 'r'},
        {"kinds", required_argument, NULL, 'k'},      {"drop", required_argument, NULL, 'd'},
        {"membership", required_argument, NULL, 'm'}, {"failover", no_argument, NULL, 'f'},
        {"list-kinds", no_argument, NULL, 'l'},       {NULL, 0, NULL, 0}};
    struct plan_options options = {.rounds = 3, .dropped = ""};
    const char *membership = NULL;
    uint64_t seed = 0;
    bool tests_failover = false;
    int option;

    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)setenv("TMPDIR", SIM_ROOT, 1);
    check_set_handler(fail);
    while ((option = getopt_long(argc, argv, "", known, NULL)) != -1) {
        switch (option) {
        case 's':
            seed = strtoull(optarg, NULL, 10);
            break;
        case 'r':
            options.rounds = (unsigned)strtoul(optarg, NULL, 10);
            break;
        case 'k':
            options.kinds = optarg;
            break;
        case 'd':
            options.dropped = optarg;
            break;
        case 'm':
            membership = optarg;
            break;
        case 'f':
            tests_failover = true;
            break;
        case 'l':
            for (const struct step_kind *kind = fault_kinds; kind->name != NULL; kind++) {
                (void)puts(kind->name);
            }
            return 0;
        default:
            fail("usage: scenario --seed N [--rounds N] [--kinds LIST] [--drop LIST] "
                 "[--membership NAME] [--failover]");
        }
    }
    check_that(options.rounds <= PLAN_ROUNDS_MAX, "--rounds is at most %d", PLAN_ROUNDS_MAX);
    /* Elsewhere, the scenario would send real signals and leave files behind. */
    check_that(access(CONFIG_PROGRAM, X_OK) == 0, "run this program with `make simulate`");
    monitor_start();
    if (tests_failover) {
        failover_run(options.rounds, seed % 2 == 0);
    } else {
        run(&options, membership, seed);
    }
    monitor_finish();
    task_note("passed");
    return 0;
}
