/*
 * Formats each log line in a stack buffer and writes it with one system call.
 *
 * An overlong line is truncated and ends in truncated=true. The cut never splits a character or an
 * escape sequence, so the line can still be parsed.
 *
 * Logging must not stop the node, even if nobody reads the output, as with a paused terminal or a
 * hung log collector. A line is therefore dropped if writing it would block. The number of dropped
 * lines is logged later.
 */
#include "common/base/log.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/json.h"
#include "common/base/utf8.h"

/*
 * Maximum length of a log line. It must not exceed PIPE_BUF, so that writes to a pipe are atomic
 * and lines do not interleave.
 */
#define LINE_BYTES 4096

/*
 * Space reserved for the end of a truncated line: a closing quote, the field truncated=true, a
 * closing brace and the newline.
 */
#define LINE_END_BYTES 32

struct line {
    char bytes[LINE_BYTES];
    size_t used_bytes;
    bool truncated;
    enum ms_log_format format;
};

/* Process-wide logger state. ms_log_init() sets it before any thread is started. */
static struct {
    const char *process;
    enum ms_log_format format;
    bool copies_to_stdout;
    _Atomic int level;
    _Atomic uint64_t lost; /* number of dropped log lines that have not been reported yet */
} log_state = {.process = "metastore", .format = MS_LOG_TEXT, .level = MS_LOG_INFO};

void ms_log_init(const char *process, enum ms_log_format format, enum ms_log_level level)
{
    log_state.process = process;
    log_state.format = format;
    ms_log_set_level(level);
    /*
     * Load the time zone files now, before the process is sandboxed. Otherwise the first conversion
     * of a timestamp might try to read them.
     */
    tzset();
}

void ms_log_copy_to_stdout(void)
{
    log_state.copies_to_stdout = true;
}

void ms_log_set_level(enum ms_log_level level)
{
    atomic_store_explicit(&log_state.level, (int)level, memory_order_relaxed);
}

enum ms_log_level ms_log_get_level(void)
{
    return (enum ms_log_level)atomic_load_explicit(&log_state.level, memory_order_relaxed);
}

const char *ms_log_level_name(enum ms_log_level level)
{
    switch (level) {
    case MS_LOG_DEBUG:
        return "debug";
    case MS_LOG_INFO:
        return "info";
    case MS_LOG_WARN:
        return "warn";
    case MS_LOG_ERROR:
        return "error";
    }
    return "unknown";
}

int ms_log_level_parse(const char *text, enum ms_log_level *out)
{
    for (int level = MS_LOG_DEBUG; level <= MS_LOG_ERROR; level++) {
        if (strcmp(text, ms_log_level_name((enum ms_log_level)level)) == 0) {
            *out = (enum ms_log_level)level;
            return MS_OK;
        }
    }
    return MS_EINVAL;
}

/*
 * Appends bytes to the line. If they do not fit, marks the line as truncated, and all later appends
 * are ignored.
 */
static void put(struct line *line, const char *bytes, size_t len_bytes)
{
    if (line->truncated || line->used_bytes + len_bytes + LINE_END_BYTES > sizeof(line->bytes)) {
        line->truncated = true;
        return;
    }
    memcpy(line->bytes + line->used_bytes, bytes, len_bytes);
    line->used_bytes += len_bytes;
}

static void put_text(struct line *line, const char *text)
{
    put(line, text, strlen(text));
}

/* Appends closing text to the line, using the reserved LINE_END_BYTES if necessary. */
static void put_end(struct line *line, const char *text)
{
    size_t len_bytes = strlen(text);

    assert(len_bytes <= sizeof(line->bytes) - line->used_bytes);
    memcpy(line->bytes + line->used_bytes, text, len_bytes);
    line->used_bytes += len_bytes;
}

/*
 * Returns true if a logfmt value must be quoted, because it is empty or contains a separator or a
 * character that needs escaping.
 */
static bool needs_quotes(const char *text)
{
    const size_t len_bytes = strlen(text);

    return len_bytes == 0 || strpbrk(text, " =") != NULL ||
           ms_json_escape(text, len_bytes, MS_JSON_TERMINAL, NULL) != len_bytes;
}

/* Appends text one character at a time, so that truncation never splits a character or an escape.
 */
static void put_escaped(struct line *line, const char *text)
{
    const char *end = text + strlen(text);

    while (text < end && !line->truncated) {
        const size_t valid_bytes = ms_utf8_sequence((const uint8_t *)text, (size_t)(end - text));
        const size_t len_bytes = valid_bytes > 0 ? valid_bytes : 1;
        char escape[MS_JSON_ESCAPED_BYTES(1)];

        if (valid_bytes == 0 && line->format != MS_LOG_JSON) {
            /* In logfmt, write an invalid byte as a hexadecimal escape. JSON has no such escape. */
            (void)snprintf(escape, sizeof(escape), "\\x%02x", (unsigned)(uint8_t)*text);
            put_text(line, escape);
        } else {
            const size_t escape_bytes = ms_json_escape(text, len_bytes, MS_JSON_TERMINAL, escape);

            put(line, escape, escape_bytes);
        }
        text += len_bytes;
    }
}

static void put_quoted(struct line *line, const char *text)
{
    put_text(line, "\"");
    if (line->truncated) {
        return;
    }
    put_escaped(line, text);
    put_end(line, "\"");
}

static void put_name(struct line *line, const char *name)
{
    if (line->format == MS_LOG_JSON) {
        put_text(line, line->used_bytes == 0 ? "{\"" : ",\"");
        put_text(line, name);
        put_text(line, "\":");
    } else {
        put_text(line, " ");
        put_text(line, name);
        put_text(line, "=");
    }
}

static void put_string(struct line *line, const char *value)
{
    if (value == NULL) {
        put_text(line, "null");
    } else if (line->format == MS_LOG_JSON || needs_quotes(value)) {
        put_quoted(line, value);
    } else {
        /*
         * The value needs no escaping. Use put_escaped() anyway, because it never truncates in the
         * middle of a character.
         */
        put_escaped(line, value);
    }
}

static void put_field(struct line *line, const struct ms_log_field *field)
{
    size_t before_bytes = line->used_bytes;
    size_t value_bytes;
    char number[24];

    put_name(line, field->name);
    value_bytes = line->used_bytes;
    switch (field->type) {
    case MS_LOG_FIELD_U64:
        (void)snprintf(number, sizeof(number), "%" PRIu64, field->value.u64);
        if (field->value.u64 > MS_JSON_EXACT_MAX) {
            put_string(line, number);
        } else {
            put_text(line, number);
        }
        break;
    case MS_LOG_FIELD_I64:
        (void)snprintf(number, sizeof(number), "%" PRId64, field->value.i64);
        put_text(line, number);
        break;
    case MS_LOG_FIELD_STR:
        put_string(line, field->value.str);
        break;
    }
    if (line->truncated && line->used_bytes == value_bytes) {
        line->used_bytes = before_bytes; /* drop the field name if no part of its value fits */
    }
}

static void put_line_prefix(struct line *line, enum ms_log_level level, const char *msg)
{
    uint64_t now_ms = ms_clock_wall_ms();
    time_t now_s = (time_t)(now_ms / 1000);
    size_t len_bytes;
    struct tm utc;
    char ts[40];

    (void)gmtime_r(&now_s, &utc);
    len_bytes = strftime(ts, sizeof(ts), "%Y-%m-%dT%H:%M:%S", &utc);
    (void)snprintf(ts + len_bytes, sizeof(ts) - len_bytes, ".%03uZ", (unsigned)(now_ms % 1000));
    if (line->format == MS_LOG_JSON) {
        put_name(line, "ts");
        put_string(line, ts);
        put_name(line, "level");
        put_string(line, ms_log_level_name(level));
        put_name(line, "process");
        put_string(line, log_state.process);
    } else {
        put_text(line, ts);
        put_text(line, " ");
        put_text(line, ms_log_level_name(level));
        put_text(line, " ");
        put_text(line, log_state.process);
    }
    /*
     * Always quote the message, even a single word, so that one search pattern matches every
     * message.
     */
    put_name(line, "msg");
    put_quoted(line, msg);
}

static void put_line_suffix(struct line *line)
{
    bool json = line->format == MS_LOG_JSON;

    if (line->truncated) {
        put_end(line, json ? ",\"truncated\":true" : " truncated=true");
    }
    put_end(line, json ? "}\n" : "\n");
}

/*
 * Returns true if the descriptor can accept a write without blocking. The write can still block
 * briefly if another process fills the pipe after this check.
 *
 * Setting O_NONBLOCK is not an option, because the flag would affect every process that shares
 * standard error, including the user's shell.
 */
static bool is_writable(int fd)
{
    struct pollfd out = {.fd = fd, .events = POLLOUT};

    /* if poll() fails, report the descriptor as writable and let the write fail instead */
    return poll(&out, 1, 0) != 0;
}

/* Writes a line to fd. Returns false, without writing, if the write would block. */
static bool send_line(int fd, const struct line *line)
{
    if (!is_writable(fd)) {
        return false;
    }
    while (write(fd, line->bytes, line->used_bytes) < 0 && errno == EINTR) {
    }
    return true;
}

/* Formats and writes one line. Returns false if standard error could not take the line. */
static bool write_line(enum ms_log_level level, const char *msg, const struct ms_log_field *fields,
                       size_t field_count)
{
    struct line line;

    line.used_bytes = 0;
    line.truncated = false;
    line.format = log_state.format;
    put_line_prefix(&line, level, msg);
    for (size_t i = 0; i < field_count; i++) {
        /* An optional field that is absent has no name. */
        if (fields[i].name != NULL) {
            put_field(&line, &fields[i]);
        }
    }
    put_line_suffix(&line);
    if (!send_line(STDERR_FILENO, &line)) {
        return false;
    }
    if (log_state.copies_to_stdout) {
        (void)send_line(STDOUT_FILENO, &line);
    }
    return true;
}

static void log_lost_lines(void)
{
    uint64_t lost = atomic_exchange(&log_state.lost, 0);

    if (lost > 0 && !write_line(MS_LOG_WARN, "log lines lost",
                                (const struct ms_log_field[]){MS_F_U64("lines", lost)}, 1)) {
        (void)atomic_fetch_add(&log_state.lost, lost);
    }
}

void ms_log_write(enum ms_log_level level, const char *msg, const struct ms_log_field *fields,
                  size_t field_count)
{
    int saved_errno = errno;

    assert(field_count == 0 || fields != NULL);

    if (level < ms_log_get_level()) {
        return;
    }
    if (atomic_load_explicit(&log_state.lost, memory_order_relaxed) > 0) {
        log_lost_lines();
    }
    if (!write_line(level, msg, fields, field_count)) {
        (void)atomic_fetch_add(&log_state.lost, 1);
    }
    /*
     * restore errno, because a caller might log between a failed system call and its check of errno
     */
    errno = saved_errno;
}

void ms_log_err(enum ms_log_level level, const char *msg, const struct ms_err *err)
{
    const char *text = err->text[0] != '\0' ? err->text : ms_status_text(err->status);

    ms_log(level, msg, MS_F_STR("error", text));
}
