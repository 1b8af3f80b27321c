/*
 * workload: something that storaged or the supervisor does with files, as a script of numbered
 * steps, and the rule by which what is left is judged.
 */
#ifndef METASTORE_TESTS_FAULTS_WORKLOAD_H
#define METASTORE_TESTS_FAULTS_WORKLOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#define WHY_BYTES 400

/* Where it works. Both exist. */
struct place {
    char data[512];   /* on the disk: watched, and what a power cut leaves */
    char memory[512]; /* in memory: a power cut takes all of it */
    bool crashed;      /* the process that was here before ended by its own fault */
};

struct workload {
    const char *name;
    bool no_direct_io; /* the file system has no O_DIRECT */
    bool in_memory;     /* place.data is no disk: processes die, calls fail, power is no matter */
    unsigned cost;      /* of one reopening, in some unit */
    unsigned last_step;      /* the number of the last step */

    /*
     * Opens what is there and goes on with the script to its end, telling of each step
     * (layer_try, layer_ack). Gives everything back, also when it fails.
     */
    int (*run)(const struct place *place, struct ms_err *err);

    /*
     * Opens what is there and finds out up to which step it is as the script says. False: it is as
     * no step says, and why (WHY_BYTES) tells.
     */
    bool (*check)(const struct place *place, uint64_t acked, uint64_t *step, char *why);
};

extern const struct workload *const workloads[];
extern const size_t workload_count;

/* For check: fills why as printf does; false. */
bool check_failed(char *why, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
