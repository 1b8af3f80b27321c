/*
 * What every part of the simulator uses: the time, the hosts, the random numbers and the log.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_WORLD_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_WORLD_H

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "tests/simulator/machine/shared.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Evaluates a condition that only a bug or a lack of resources can make false. */
#define REQUIRE(condition) \
    ((condition) ? (void)0 : fail("%s:%d: %s: %s", __FILE__, __LINE__, #condition, strerror(errno)))

/* Formats a path into a buffer that lasts until the end of the enclosing block. */
#define PATH(...) format_path((char[PATH_BYTES]){0}, __VA_ARGS__)

#define START_DATE_NS (1893456000 * SEC)     /* 2030-01-01 */
#define CONSOLE_FILE  PRIVATE_DIR "/console" /* The original standard output and error. */

enum {
    PATH_BYTES = 1024,
    CLOCK_TRUE = INT_MAX
};

struct host {
    bool is_off;
    bool is_paused;
    uint64_t boot_id;
    int64_t jitter_percent;
    int64_t jitter_max_ns;
    struct host_clock clock;
};

struct deadline {
    clockid_t clock;  /* A clock of the host, or CLOCK_TRUE. */
    int64_t value_ns; /* On that clock, or NEVER. */
    int64_t due_ns;   /* The same moment in true time. */
};

#define NO_DEADLINE ((struct deadline){CLOCK_TRUE, NEVER, NEVER})

extern struct shared *shared;
extern struct host hosts[SIM_HOSTS];

/* Creates the shared memory and the log, and boots the hosts. */
void world_init(uint64_t seed, bool prints_log);

/* Prints the reason, and exits with SIM_EXIT_FAILED. */
[[noreturn]] void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Reports that `action` failed with errno, and exits with SIM_EXIT_UNSUPPORTED. */
[[noreturn]] void fail_unsupported(const char *action);

/* Like realloc(), but fails the run if there is no memory. */
void *reallocate(void *memory, size_t bytes);

/* Implements PATH(). Returns dst. */
char *format_path(char dst[PATH_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Reads the start of a file as a string. Returns false if it cannot be read. */
bool read_text(const char *path, char *dst, size_t capacity);

/* Returns the number after `label` in the text of a /proc file, or 0 if there is no such label. */
uint64_t field_of(const char *text, const char *label, int base);

/* Returns true if the text starts with the prefix. */
bool starts_with(const char *text, const char *prefix);

/* Appends a line to the log. */
void log_line(int host, pid_t pid, const char *text, size_t bytes);

/* Returns a number from low to high, inclusive. */
int64_t random_between(int64_t low, int64_t high);

/* Returns true with the given probability. */
bool random_chance(int64_t percent);

/* Fills a buffer with random bytes. */
void random_fill(void *dst, size_t bytes);

/* Gives the host a new boot ID and uptime. Its wall clock runs on. */
void host_boot(int host);

/* Returns true if the host is neither off nor paused. */
bool host_is_running(int host);

/* Draws how long SIM_JITTER holds back a turn or a packet of the host. Usually, that is 0. */
int64_t host_draw_jitter_ns(int host);

/* Reads a clock of the host, or CLOCK_TRUE. */
int64_t host_time_ns(int host, clockid_t clock);

/* Returns the moment at which the clock shows value_ns, unless it is changed before then. */
struct deadline deadline_at(int host, clockid_t clock, int64_t value_ns);

/* Returns the moment at which span_ns, which can be NEVER, has passed for the host. */
struct deadline deadline_after(int host, int64_t span_ns);

/* Returns how long the host has until the deadline, or 0 if it has passed or there is none. */
int64_t deadline_left_ns(int host, const struct deadline *deadline);

/* Converts a timespec to nanoseconds. Centuries become NEVER. */
int64_t timespec_ns(struct timespec time);

/* Converts a timeval in the same way. */
int64_t timeval_ns(struct timeval time);

/* Converts nanoseconds to a timeval. */
struct timeval timeval_of(int64_t ns);

#endif
