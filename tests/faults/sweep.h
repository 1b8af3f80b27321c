/*
 * Runs a workload under power cuts, kills and failing calls, at every point of its script.
 */
#ifndef METASTORE_TESTS_FAULTS_SWEEP_H
#define METASTORE_TESTS_FAULTS_SWEEP_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/faults/journal.h"
#include "tests/faults/workload.h"

enum sweep_part {
    SWEEP_CUTS,     /* Power cuts. */
    SWEEP_KILLS,    /* Process kills, followed by power cuts in the next process. */
    SWEEP_FAILURES, /* Failing system calls and allocations. */
    SWEEP_PARTS,
};

struct sweep_options {
    /* True for each part of the test (power cuts, kills, failing calls) that should run. */
    bool parts[SWEEP_PARTS];
    enum call call; /* The kind of call to fail, or CALL_COUNT to fail all kinds. */
    uint64_t seed;
    /*
     * Effort budget for each part of the test, or 0 for unlimited. The budget is the number of
     * times that a workload whose `cost` is 1 may reopen its files.
     */
    uint64_t effort;
    /*
     * Number of processes (shards) among which the workload's runs with kills and failing calls are
     * divided.
     */
    uint64_t shards;
    /*
     * Number of this process among the processes that share the workload. Process 0 also simulates
     * the power cuts.
     */
    uint64_t shard;
    bool stop_at_first_failure; /* Stop a workload at its first failure. */
    const char *scratch;        /* An empty directory. The files of failed runs are kept in it. */
};

/* Statistics of one workload. */
struct tally {
    uint64_t calls;       /* File operations in one run of the script. */
    uint64_t points;      /* Operations at which the power was cut. */
    uint64_t cuts;        /* Directories reopened after a power cut. */
    uint64_t second_cuts; /* Power cuts made in a run that resumed after an earlier cut. */
    uint64_t kills;       /* Processes killed. */
    uint64_t failures;    /* Runs with a failing system call. */
    uint64_t allocations; /* Runs with a failing allocation. */
    /*
     * Estimated number of runs with an injected call failure, summed over all processes that share
     * the workload. The estimate assumes that no run is skipped.
     */
    uint64_t expected;
    uint64_t bad;
};

/*
 * Runs the selected parts of the test (power cuts, kills, failing calls) on a workload, and updates
 * *tally along the way. Returns false if a violation was found. Each violation is printed with the
 * seed that reproduces it.
 */
bool sweep(const struct workload *workload, const struct sweep_options *options,
           struct journal *journal, struct journal *second, struct tally *tally);

#endif
