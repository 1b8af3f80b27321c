/*
 * Measures the time from killing a worker to the next successful write.
 */
#ifndef METASTORE_TESTS_CRASH_RECOVERY_TIMES_H
#define METASTORE_TESTS_CRASH_RECOVERY_TIMES_H

#include <stddef.h>
#include <stdint.h>

enum victim {
    VICTIM_RAFTD,
    VICTIM_STORAGED,
    VICTIM_APID,
    VICTIM_COUNT,
};

/* Returns the process name of a victim, which is a worker that the test kills. */
const char *victim_name(enum victim victim);

/*
 * Starts a measurement. Call this function just before killing the worker. If a measurement for
 * that worker is already pending, the pending measurement continues.
 */
void recovery_times_killed(enum victim victim, uint64_t now_ns);

/*
 * Cancels all pending measurements. Call this function before stopping a worker with SIGSTOP,
 * because the pause would distort the measurements.
 */
void recovery_times_cancel(void);

/*
 * Reports a successful write, which completes the pending measurements of workers killed before
 * sent_ns. Later kills are not affected, because the request may have finished before the kill.
 */
void recovery_times_responded(uint64_t sent_ns, uint64_t responded_ns);

/* Returns the median recovery time in milliseconds, or 0 if there are no samples. */
double recovery_times_median(enum victim victim);

/* Returns the longest recovery time in milliseconds, or 0 if there are no samples. */
double recovery_times_max(enum victim victim);

/* Returns the number of recovery time samples for the given worker. */
size_t recovery_times_count(enum victim victim);

#endif
