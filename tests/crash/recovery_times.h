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

/* Returns the process name of a victim. */
const char *victim_name(enum victim victim);

/*
 * Starts a measurement. Call it just before the kill. If a measurement for this victim is already
 * pending, it continues.
 */
void recovery_times_killed(enum victim victim, uint64_t now_ns);

/*
 * Cancels all pending measurements. Call it before stopping a worker with SIGSTOP, which would
 * distort them.
 */
void recovery_times_cancel(void);

/*
 * Reports a successful write. Completes the pending measurements whose kill came before sent_ns,
 * because an earlier request may have finished before the kill.
 */
void recovery_times_responded(uint64_t sent_ns, uint64_t responded_ns);

/* Returns the median recovery time in milliseconds, or 0 if there are no samples. */
double recovery_times_median(enum victim victim);

/* Returns the longest recovery time in milliseconds, or 0 if there are no samples. */
double recovery_times_max(enum victim victim);

/* Returns the number of samples for a victim. */
size_t recovery_times_count(enum victim victim);

#endif
