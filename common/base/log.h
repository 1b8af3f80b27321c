/*
 * Structured logging to standard error. Each event is one line, in text or JSON format, with the
 * same fields in both.
 *
 *   2026-11-21T02:20:00.123Z info raftd msg="became leader" term=2 commit=6
 *
 * Each line is written with a single write(2), so lines from different processes never interleave.
 * Stored values are never logged. Stored keys are logged only at debug level.
 */
#ifndef METASTORE_COMMON_BASE_LOG_H
#define METASTORE_COMMON_BASE_LOG_H

#include <stdint.h>

#include "common/base/err.h"

enum ms_log_level {
    MS_LOG_DEBUG = 0,
    MS_LOG_INFO = 1,
    MS_LOG_WARN = 2,
    MS_LOG_ERROR = 3,
};

enum ms_log_format {
    MS_LOG_TEXT = 0,
    MS_LOG_JSON = 1,
};

enum ms_log_field_type {
    MS_LOG_FIELD_U64,
    MS_LOG_FIELD_I64,
    MS_LOG_FIELD_STR,
};

struct ms_log_field {
    const char *name;
    enum ms_log_field_type type;
    union {
        uint64_t u64;
        int64_t i64;
        const char *str; /* string value of the field, or NULL; escaped when the line is written */
    } value;
};

#define MS_F_U64(name_, v) \
    ((struct ms_log_field){.name = (name_), .type = MS_LOG_FIELD_U64, .value.u64 = (uint64_t)(v)})
#define MS_F_I64(name_, v) \
    ((struct ms_log_field){.name = (name_), .type = MS_LOG_FIELD_I64, .value.i64 = (int64_t)(v)})
#define MS_F_STR(name_, v) \
    ((struct ms_log_field){.name = (name_), .type = MS_LOG_FIELD_STR, .value.str = (v)})

/*
 * Initializes logging. Call it once, at process start. `process` is the name shown in each line,
 * such as "raftd", and must stay valid for the life of the process.
 */
void ms_log_init(const char *process, enum ms_log_format format, enum ms_log_level level);

/* Makes the process write each line to standard output too. Call it before starting threads. */
void ms_log_copy_to_stdout(void);

/* Sets the minimum level that is logged. Thread-safe. */
void ms_log_set_level(enum ms_log_level level);

/* Returns the minimum level that is logged. Thread-safe. */
enum ms_log_level ms_log_get_level(void);

/* Parses "debug", "info", "warn" or "error". Returns MS_EINVAL for any other text. */
int ms_log_level_parse(const char *text, enum ms_log_level *out);

/* Returns the name of a log level as a static string. */
const char *ms_log_level_name(enum ms_log_level level);

/*
 * Writes one log line, unless level is below the configured minimum. msg should be a constant
 * string. Thread-safe.
 *
 * If writing to standard error would block, the line is dropped. The number of dropped lines is
 * logged once writing is possible again.
 */
void ms_log_write(enum ms_log_level level, const char *msg, const struct ms_log_field *fields,
                  size_t field_count);

/*
 * Logs a message with one or more fields, for example ms_log(MS_LOG_INFO, "became leader",
 * MS_F_U64("term", term)).
 */
#define ms_log(level, msg, ...)                                              \
    ms_log_write((level), (msg), (const struct ms_log_field[]){__VA_ARGS__}, \
                 sizeof((const struct ms_log_field[]){__VA_ARGS__}) / sizeof(struct ms_log_field))

/* Logs a message without fields. */
#define ms_log_plain(level, msg) ms_log_write((level), (msg), NULL, 0)

/* Logs msg with the text of err in an "error" field. */
void ms_log_err(enum ms_log_level level, const char *msg, const struct ms_err *err);

#endif
