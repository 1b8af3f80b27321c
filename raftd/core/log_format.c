#include "raftd/core/log_format.h"

#include <assert.h>
#include <stdarg.h>

void core_format_init(struct text *text, char *dst, size_t capacity)
{
    assert(capacity > 0);
    text->dst = dst;
    text->capacity = capacity;
    text->len = 0;
    dst[0] = '\0';
}

static void put_char(struct text *text, char c)
{
    if (text->len + 1 < text->capacity) {
        text->dst[text->len++] = c;
        text->dst[text->len] = '\0';
    }
}

void core_format_str(struct text *text, const char *str)
{
    while (*str != '\0') {
        put_char(text, *str++);
    }
}

static void put_number(struct text *text, uint64_t number, unsigned base)
{
    char digits[20]; /* Large enough for UINT64_MAX in decimal. */
    size_t count = 0;

    do {
        digits[count++] = "0123456789abcdef"[number % base];
        number /= base;
    } while (number > 0);
    while (count > 0) {
        put_char(text, digits[--count]);
    }
}

void core_format_dec(struct text *text, uint64_t number)
{
    put_number(text, number, 10);
}

void core_format_hex(struct text *text, uint64_t number)
{
    put_number(text, number, 16);
}

/* Appends a list of ids in hexadecimal, such as "(1 2 a)", in the given order. */
static void put_ids(struct text *text, const struct raft_ids *ids)
{
    put_char(text, '(');
    for (size_t i = 0; i < ids->count; i++) {
        if (i > 0) {
            put_char(text, ' ');
        }
        core_format_hex(text, ids->ids[i]);
    }
    put_char(text, ')');
}

void core_format_conf(struct text *text, const struct raft_conf_state *conf)
{
    core_format_str(text, "voters=");
    put_ids(text, &conf->voters);
    if (conf->voters_outgoing.count > 0) {
        core_format_str(text, "&&");
        put_ids(text, &conf->voters_outgoing);
    }
    if (conf->learners.count > 0) {
        core_format_str(text, " learners=");
        put_ids(text, &conf->learners);
    }
    if (conf->learners_next.count > 0) {
        core_format_str(text, " learners_next=");
        put_ids(text, &conf->learners_next);
    }
    if (conf->auto_leave) {
        core_format_str(text, " autoleave");
    }
}

/*
 * Appends formatted text. The format attribute of core_logger_write() lets the compiler check the
 * arguments.
 */
static void text_vformat(struct text *text, const char *format, va_list args)
{
    for (; *format != '\0'; format++) {
        if (*format != '%') {
            put_char(text, *format);
            continue;
        }
        format++;
        if (*format == 's') {
            core_format_str(text, va_arg(args, const char *));
        } else if (*format == 'l' && format[1] == 'u') {
            format++;
            core_format_dec(text, va_arg(args, uint64_t));
        } else if (*format == 'l' && format[1] == 'x') {
            format++;
            core_format_hex(text, va_arg(args, uint64_t));
        } else {
            assert(*format == '%');
            put_char(text, '%');
        }
    }
}

bool core_logger_enabled(const struct logger *logger, enum raft_log_level level)
{
    return logger->write != NULL && level >= logger->level;
}

void core_logger_write(const struct logger *logger, enum raft_log_level level, const char *format,
                       ...)
{
    char line[RAFT_LOG_LINE_MAX];
    struct text text;
    va_list args;

    if (!core_logger_enabled(logger, level)) {
        return;
    }
    core_format_init(&text, line, sizeof(line));
    va_start(args, format);
    text_vformat(&text, format, args);
    va_end(args);
    logger->write(logger->ctx, level, line);
}

const char *raft_message_name(enum raft_message_type type)
{
    switch (type) {
#define MESSAGE_NAME(enumerator, number, name) \
    case enumerator:                           \
        return name;
        RAFT_MESSAGE_LIST(MESSAGE_NAME)
#undef MESSAGE_NAME
    }
    return "unknown";
}
