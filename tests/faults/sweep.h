/*
 * Runs a workload under power cuts, kills and failing calls, at every point of its script.
 */
#ifndef METASTORE_TESTS_FAULTS_SWEEP_H
#define METASTORE_TESTS_FAULTS_SWEEP_H

#include <stdint.h>

#include "tests/faults/journal.h"
#include "tests/faults/workload.h"

enum sweep_part {
    SWEEP_CUTS,     /* Power cuts. */
    SWEEP_KILLS,    /* Kills the process, resumes the run, and then cuts the power. */
    SWEEP_FAILURES, /* Make system calls and allocations fail. */
    SWEEP_PARTS,
};

struct sweep_options {
    /* True for each part of the test (power cuts, kills, failing calls) that should run. */
    bool parts[SWEEP_PARTS];
    enum call call; /* The kind of call to fail, or CALL_COUNT to fail all kinds. */
    uint64_t seed;
    /*
     * Limits the work in each part of the test (enum sweep_part). Each part reopens a workload's
     * files at most effort / workload->cost times. 0 means no limit.
     */
    uint64_t effort;
    /*
     * Number of processes that share the workload's test cases. Only the cases that simulate a kill
     * or a failing call are divided among them.
     */
    uint64_t shards;
    /*
     * Number of this process among the processes that share the workload. Process 0 also simulates
     * the power cuts.
     */
    uint64_t shard;
    bool stop_at_first_failure; /* If true, the testing of a workload stops at its first failure. */
    const char *scratch;        /* An empty directory. The files of failed runs are kept in it. */
};

/* Statistics of one workload. */
struct tally {
    uint64_t calls;  /* Number of file operations in one run of the workload's script. */
    uint64_t points; /* Number of file operations at which a power cut was simulated. */
    uint64_t cuts;   /* Number of directories that were reopened after a power cut. */
    /* Number of power cuts in runs that had resumed after an earlier power cut. */
    uint64_t second_cuts;
    uint64_t kills;       /* Number of processes killed. */
    uint64_t failures;    /* Number of runs with a failing system call. */
    uint64_t allocations; /* Number of runs with a failing allocation. */
    /*
     * Estimated number of runs needed to make every call fail once. The number covers all test
     * processes that share the workload.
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
