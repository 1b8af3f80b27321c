/*
 * A workload is a script of numbered steps that storaged or the supervisor performs on files,
 * together with a check of the files left after a fault.
 */
#ifndef METASTORE_TESTS_FAULTS_WORKLOAD_H
#define METASTORE_TESTS_FAULTS_WORKLOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#define WHY_BYTES 400

/* The directories of a workload. Both must exist. */
struct place {
    char data[512];   /* Watched directory on the simulated disk. */
    char memory[512]; /* Directory in memory, which a power cut empties. */
    bool crashed;     /* The previous process in these directories crashed. */
};

struct workload {
    const char *name;
    bool no_direct_io;  /* Simulate a file system without O_DIRECT. */
    bool in_memory;     /* place.data is in memory, so power cuts are not tested. */
    unsigned cost;      /* Relative cost of reopening the workload's files once. */
    unsigned last_step; /* Number of the script's last step. */

    /*
     * Opens the existing files and continues the script to its end, reporting each step with
     * layer_try() and layer_ack(). Must release all resources, even on failure.
     */
    int (*run)(const struct place *place, struct ms_err *err);

    /*
     * Opens the existing files and sets *step to the step that they correspond to. If they match no
     * step, returns false and writes the reason to `why` (WHY_BYTES).
     */
    bool (*check)(const struct place *place, uint64_t acked, uint64_t *step, char *why);
};

extern const struct workload *const workloads[];
extern const size_t workload_count;

/* Formats a failure reason into the buffer `why` and returns false. For use in check functions. */
bool check_failed(char *why, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
