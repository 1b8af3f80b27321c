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
    bool parts[SWEEP_PARTS]; /* Parts to run. */
    enum call call;          /* The kind of call to fail, or CALL_COUNT to fail all kinds. */
    uint64_t seed;
    /*
     * Effort budget per part, measured in how often a workload of cost 1 may reopen its files. 0
     * means unlimited.
     */
    uint64_t effort;
    uint64_t shards; /* Number of processes that share the workload's kills and failures. */
    uint64_t shard;  /* This process's shard. Shard 0 also runs the power cuts. */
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
     * Estimated number of runs with a failing call across all shards, assuming that no run is
     * skipped.
     */
    uint64_t expected;
    uint64_t bad;
};

/*
 * Runs the selected parts on a workload and updates *tally as it goes. Returns false if a violation
 * was found. Each violation is printed with the seed that reproduces it.
 */
bool sweep(const struct workload *workload, const struct sweep_options *options,
           struct journal *journal, struct journal *second, struct tally *tally);

#endif
