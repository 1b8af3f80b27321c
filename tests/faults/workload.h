/*
 * A workload is a script of numbered steps that storaged or the supervisor performs on files,
 * together with a check of the files left after a fault.
 */
#ifndef METASTORE_TESTS_FAULTS_WORKLOAD_H
#define METASTORE_TESTS_FAULTS_WORKLOAD_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

#define WHY_BYTES 400

/* The directories of a workload. Both must exist. */
struct place {
    /*
     * Directory on the simulated disk. The fault injection layer records the file operations under
     * this directory.
     */
    char data[512];
    /* Directory on a memory file system. A simulated power cut empties this directory. */
    char memory[512];
    bool crashed; /* True if the previous process that used these directories crashed. */
};

struct workload {
    const char *name;
    bool no_direct_io; /* If true, the simulated file system does not support O_DIRECT. */
    /*
     * True if the workload's data directory (the `data` field of struct place) stands for a
     * directory in memory rather than on disk. Power cuts are not tested for such a workload.
     */
    bool in_memory;
    /* True if the code takes a partly written sector for corruption, as the failure model does. */
    bool has_atomic_sectors;
    unsigned cost;      /* Relative cost of reopening the workload's files once. */
    unsigned last_step; /* Number of the script's last step. */

    /*
     * Opens the existing files and runs the rest of the workload's script. Reports the start of
     * each step with layer_try() and its completion with layer_ack(). Must release all resources,
     * even on failure.
     */
    int (*run)(const struct place *place, struct ms_err *err);

    /*
     * Opens the existing files and sets *step to the script step that their contents correspond to.
     * If the files match no step, returns false and writes the reason to `why`, a buffer of
     * WHY_BYTES bytes.
     */
    bool (*check)(const struct place *place, uint64_t acked, uint64_t *step, char *why);
};

extern const struct workload *const workloads[];
extern const size_t workload_count;

/* Formats a failure reason into the buffer `why` and returns false. For use in check functions. */
bool check_failed(char *why, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
