/*
 * Minimal string formatting for the core's log lines, without stdio.
 *
 * The only supported conversions are %s, %lu, %lx (both 64-bit) and %%. Output that does not fit is
 * truncated. The result is always NUL-terminated.
 */
#ifndef METASTORE_RAFTD_CORE_LOG_FORMAT_H
#define METASTORE_RAFTD_CORE_LOG_FORMAT_H

#include "raftd/core/raft.h"

static_assert(sizeof(unsigned long) == sizeof(uint64_t), "%lu must match uint64_t");

struct text {
    char *dst;
    size_t capacity; /* Size of dst, including the terminating NUL. Must be positive. */
    size_t len;
};

/* Starts an empty string in dst, which holds `capacity` bytes. */
void core_format_init(struct text *text, char *dst, size_t capacity);

/* Appends a string. */
void core_format_str(struct text *text, const char *str);

/* Appends a number in decimal. */
void core_format_dec(struct text *text, uint64_t number);

/* Appends a number in hexadecimal. */
void core_format_hex(struct text *text, uint64_t number);
/* Appends a configuration, such as "voters=(1 2)&&(1) learners=(3) autoleave". */
void core_format_conf(struct text *text, const struct raft_conf_state *conf);

/*
 * The callback that writes diagnostic log lines, and the minimum level of the lines that it
 * receives.
 */
struct logger {
    void (*write)(void *ctx, enum raft_log_level level, const char *line);
    void *ctx;
    enum raft_log_level level;
};

/*
 * Returns true if lines of this level are logged. Use this function to skip expensive formatting.
 */
bool core_logger_enabled(const struct logger *logger, enum raft_log_level level);

/* Formats a line and passes it to the log callback, if the level is enabled. */
void core_logger_write(const struct logger *logger, enum raft_log_level level, const char *format,
                       ...) __attribute__((format(printf, 3, 4)));

#endif
