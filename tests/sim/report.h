/*
 * Event trace and failure report of a simulation run.
 *
 * Events are stored in binary form and formatted only when they are printed.
 */
#ifndef METASTORE_TESTS_SIM_REPORT_H
#define METASTORE_TESTS_SIM_REPORT_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"

/* Starts the trace of a run. *now and *step are read each time an event is recorded. */
void report_begin(uint64_t seed, const uint64_t *now, const uint64_t *step);
/* Enables or disables printing of events and of the Raft core's log lines as they occur. */
void report_follow(bool follow);

/* Returns true if events are printed as they occur. */
bool report_follows(void);
/* Sets the program name for the replay command in failure reports. */
void report_set_command(const char *command);

/*
 * Records an event with up to four numbers. `names` holds space-separated labels for the numbers,
 * as in "from term". All strings must be constants.
 */
void report_event(node_id node, const char *what, const char *detail, const char *names,
                  const uint64_t values[4]);
#define REPORT(node, what, detail, names, ...) \
    report_event((node), (what), (detail), (names), (const uint64_t[4]){__VA_ARGS__})

/* Prints a log line from the Raft core, if tracing is enabled. */
void report_core_line(node_id node, const char *line);

/* Reports a violated invariant together with the recent events, and exits with status 1. */
[[noreturn]] void report_fail(const char *invariant, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/*
 * Installs signal handlers that report a crash or assertion failure in the Raft core in the same
 * way as a violated invariant.
 */
void report_catch_crashes(void);

/* Calls realloc(), and exits the program if it fails. */
void *report_realloc(void *memory, size_t len_bytes);

/* Calls calloc(), and exits the program if it fails. */
void *report_calloc(size_t count, size_t size_bytes);

#endif
