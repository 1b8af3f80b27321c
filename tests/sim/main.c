/*
 * Command-line driver of the simulation. Runs seeds until one violates an invariant.
 *
 *   sim [--seeds N] [--shard I/N] [--seconds T] [--steps N] [--seed S [--trace]]
 *
 * The first line of output shows the base seed, which MS_SEED can set. The regression seeds run
 * first. --seed runs only the given seed. The program also fails if the linearizability checker
 * leaves more than UNDECIDED_PERCENT_MAX percent of the histories undecided.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/sim.h"

#define SEEDS_DEFAULT         2000
#define UNDECIDED_PERCENT_MAX 1

/*
 * Seeds that expose rare bugs. They always run first. Any change in how the simulation draws random
 * numbers makes these seeds produce different runs. After such a change, run `make mutations` to
 * check that the bugs are still detected.
 */
static const uint64_t regressions[] = {
    /* A node became the leader before its vote was durable, and was elected twice in one term. */
    1,
    140, /* A delayed append removed entries that had already been acknowledged. */
    /*
     * Bug: a leader served reads without first using heartbeats to confirm that it was still the
     * leader.
     */
    23,
    15,  /* A node voted for a candidate whose last log entry had an older term than its own. */
    98,  /* A follower voted for another node while the leader's lease was still valid. */
    790, /* A response from a removed member was credited to a new member with the same ID. */
    /* These expose faults in the repair of a corrupt log, such as a vote that ignores lost entries.
     */
    19,
    79,
    109,
    229,
    324,
    689,
    709,
    1399,
    112, /* A node installed an outdated snapshot. */
    /*
     * A node overwrote log entries, and treated the new entries as durable when only the old ones
     * had been written.
     */
    1676,
    /* A read was wrongly confirmed by the response to a heartbeat that preceded the read. */
    4143,
    /*
     * This seed found a bug: a leader that was no longer a voter kept serving reads after another
     * node had become the leader.
     */
    1000156,
    /* Two different configurations had the same digest, so a leader kept sending an old snapshot.
     */
    178946790131492,
    /* A change to two voters commits while the leader's disk is stalled. */
    164230230535043,
    /* A leader with a slow clock waits for the longest backoff before it transfers leadership. */
    250380384988696,
    /* The faults end during a joint configuration, in which priorities do not move leadership. */
    64338300528191,
    /* A late pre-vote rejection raises a follower's term while its leader holds a lease. */
    207240086804163,
};

struct arguments {
    uint64_t seeds;
    uint64_t shard;
    uint64_t shards;
    uint64_t seconds; /* Time limit, or 0 for none. */
    uint64_t steps;   /* Number of steps per run, or 0 to derive the number from the seed. */
    uint64_t seed;
    bool one;
    bool trace;
};

static int usage(const char *name)
{
    (void)fprintf(stderr,
                  "usage: %s [--seeds N] [--shard I/N] [--seconds T] [--steps N] "
                  "[--seed S [--trace]]\n",
                  name);
    return 2;
}

static bool parse_number(const char *text, uint64_t *out)
{
    char *end = NULL;

    errno = 0;
    *out = strtoull(text, &end, 0);
    return errno == 0 && end != text && *end == '\0' && text[0] != '-';
}

/* Parses a shard such as "2/4", which means the second of four shards. */
static bool parse_shard(const char *text, struct arguments *out)
{
    char *end = NULL;

    errno = 0;
    out->shard = strtoull(text, &end, 10);
    return errno == 0 && *end == '/' && parse_number(end + 1, &out->shards) && out->shard >= 1 &&
           out->shard <= out->shards;
}

static bool parse(int argc, char **argv, struct arguments *out)
{
    static const struct option options[] = {
        {"seeds", required_argument, NULL, 'n'},
        {"seed", required_argument, NULL, 's'},
        {"seconds", required_argument, NULL, 't'},
        {"steps", required_argument, NULL, 'e'},
        {"shard", required_argument, NULL, 'h'},
        {"trace", no_argument, NULL, 'v'},
        {NULL, 0, NULL, 0},
    };
    bool good = true;
    int option;

    while (good && (option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (option) {
        case 'n':
            good = parse_number(optarg, &out->seeds);
            break;
        case 's':
            good = parse_number(optarg, &out->seed);
            out->one = true;
            break;
        case 't':
            good = parse_number(optarg, &out->seconds);
            out->seeds = UINT64_MAX;
            break;
        case 'e':
            good = parse_number(optarg, &out->steps);
            break;
        case 'h':
            good = parse_shard(optarg, out);
            break;
        case 'v':
            out->trace = true;
            break;
        default:
            good = false;
            break;
        }
    }
    return good && optind == argc;
}

static void show_progress(uint64_t done, bool end)
{
    if (isatty(STDOUT_FILENO) && (done % 50 == 0 || end)) {
        (void)printf("\r%" PRIu64 " seeds%s", done, end ? "\r" : "");
        (void)fflush(stdout);
    }
}

static void show_totals(const struct sim_totals *totals)
{
    (void)printf(
        "%" PRIu64 " events: %" PRIu64 " entries committed, %" PRIu64 " leaders, %" PRIu64 " "
        "membership changes, %" PRIu64 " snapshots received, %" PRIu64 " processes "
        "killed, %" PRIu64 " allocation failures, %" PRIu64 " client operations, %" PRIu64 " "
        "ReadIndex reads, %" PRIu64 " lease reads\n",
        totals->events, totals->entries, totals->leaders, totals->changes, totals->snapshots,
        totals->crashes, totals->alloc_failures, totals->operations, totals->index_reads,
        totals->lease_reads);
    (void)printf("%" PRIu64 " transfers to a higher priority, %" PRIu64
                 " failures of preferred nodes observed\n",
                 totals->priority_transfers, totals->priority_failures);
    (void)printf("%" PRIu64 " corrupt logs, %" PRIu64 " repairs, %" PRIu64
                 " runs without a leader because of too much corruption\n",
                 totals->corrupt_logs, totals->repaired_logs, totals->unrepairable);
    (void)printf("%" PRIu64 " of %" PRIu64 " histories undecided (%.2f%%)\n", totals->undecided,
                 totals->histories, 100.0 * (double)totals->undecided / (double)totals->histories);
}

static uint64_t run_many(const struct arguments *arguments, uint64_t first,
                         struct sim_totals *totals)
{
    time_t began = time(NULL);
    uint64_t done = 0;

    for (size_t i = 0; i < sizeof(regressions) / sizeof(regressions[0]); i++) {
        sim_run(regressions[i], arguments->steps, totals);
    }
    for (uint64_t i = arguments->shard - 1; i < arguments->seeds; i += arguments->shards) {
        if (arguments->seconds > 0 && (uint64_t)(time(NULL) - began) >= arguments->seconds) {
            break;
        }
        sim_run(first + i, arguments->steps, totals);
        done++;
        show_progress(done, false);
    }
    show_progress(done, true);
    return done;
}

int main(int argc, char **argv)
{
    struct arguments arguments = {.seeds = SEEDS_DEFAULT, .shard = 1, .shards = 1};
    struct sim_totals totals = {0};
    uint64_t done = 1;

    if (!parse(argc, argv, &arguments)) {
        return usage(argv[0]);
    }
    report_set_command(argv[0]);
    report_follow(arguments.trace);
    report_catch_crashes();
    if (arguments.one) {
        (void)printf("sim: MS_SEED=%" PRIu64 "\n", arguments.seed);
        sim_run(arguments.seed, arguments.steps, &totals);
    } else {
        done = run_many(&arguments, test_seed("sim"), &totals);
    }
    show_totals(&totals);
    /*
     * If the checker reached its search limit on a history, that history could contain an
     * undetected violation.
     */
    if (totals.undecided * 100 > totals.histories * UNDECIDED_PERCENT_MAX) {
        (void)printf("FAIL: more than %d%% of the histories are undecided\n",
                     UNDECIDED_PERCENT_MAX);
        return 1;
    }
    (void)printf("%" PRIu64 " seeds, no invariant broken\n", done);
    return 0;
}
