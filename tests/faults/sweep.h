/*
 * sweep: drives a workload through every way in which its files can fail it.
 */
#ifndef METASTORE_TESTS_FAULTS_SWEEP_H
#define METASTORE_TESTS_FAULTS_SWEEP_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/faults/journal.h"
#include "tests/faults/workload.h"

enum sweep_part {
    SWEEP_CUTS,     /* power cuts */
    SWEEP_KILLS,    /* processes killed, power cut in the next one */
    SWEEP_FAILURES, /* failing calls and allocations */
    SWEEP_PARTS,
};

struct sweep_options {
    bool parts[SWEEP_PARTS]; /* what is to be done */
    enum call call;          /* of the failures, only those of this one; CALL_COUNT: all */
    uint64_t seed;
    uint64_t effort;       /* reopenings of cost 1 that each part may take; 0: all there are */
    uint64_t shards;       /* so many sweeps share the kills and failures of the workload */
    uint64_t shard;        /* which of them this is; the first one also does the power cuts */
    bool stop_at_first_failure; /* of each workload */
    const char *scratch;   /* an empty directory; what failed stays in it */
};

/* What was done with a workload. */
struct tally {
    uint64_t calls;       /* operations on files in one run of the script */
    uint64_t points;      /* of them after or in which power was cut */
    uint64_t cuts;        /* directories that power cuts left, reopened */
    uint64_t second_cuts;       /* of them, in the run after another cut */
    uint64_t kills;       /* processes killed, then power cut in the next one */
    uint64_t failures;    /* runs with a failing system call */
    uint64_t allocations; /* runs with a failing allocation */
    uint64_t expected;    /* failures and allocations of all shards, if none is left out */
    uint64_t bad;
};

/*
 * tally is kept up to date meanwhile. False: something was found; it has been printed, with how to
 * see it again.
 */
bool sweep(const struct workload *workload, const struct sweep_options *options,
           struct journal *journal, struct journal *second, struct tally *tally);

#endif
