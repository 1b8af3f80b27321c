/*
 * Converts the value of one option from and to text.
 */
#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/base/value.h"
#include "common/config/options.h"
#include "common/node/node_id.h"

/*
 * Sets err to an MS_EUSAGE error that names the option and its source, followed by the formatted
 * reason.
 */
__attribute__((format(printf, 4, 5))) static int reject_value(const struct ms_option *option,
                                                              const struct ms_option_source *source,
                                                              struct ms_err *err,
                                                              const char *format, ...)
{
    char reason[MS_ERR_TEXT_BYTES];
    char variable[MS_OPTION_NAME_BYTES];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(reason, sizeof(reason), format, args);
    va_end(args);
    switch (source->kind) {
    case MS_OPTION_SOURCE_FILE:
        return ms_err_set(err, MS_EUSAGE, 0, "%s:%u: %s %s", source->file, source->line,
                          option->name, reason);
    case MS_OPTION_SOURCE_ENVIRONMENT:
        ms_option_variable(option, variable);
        return ms_err_set(err, MS_EUSAGE, 0, "environment variable %s %s", variable, reason);
    case MS_OPTION_SOURCE_ARGUMENT:
    case MS_OPTION_SOURCE_DEFAULT:
        break;
    }
    return ms_err_set(err, MS_EUSAGE, 0, "option --%s %s", option->name, reason);
}

static bool parse_number(const struct ms_option *option, const char *text, uint64_t *out)
{
    if (option->offset == offsetof(struct ms_config, id)) {
        return ms_node_id_parse(text, out);
    }
    if (option->kind == MS_OPTION_TIME && ms_value_parse_duration(text, out)) {
        /* Round up, because 0 often has a special meaning. */
        *out = *out / MS_CLOCK_NS_PER_MS + (*out % MS_CLOCK_NS_PER_MS > 0);
        return true;
    }
    return option->kind == MS_OPTION_SIZE ? ms_value_parse_size(text, out)
                                          : ms_value_parse_number(text, out);
}

static int set_number(void *field, const struct ms_option *option,
                      const struct ms_option_source *source, const char *text, struct ms_err *err)
{
    static const char *const unit_hints[] = {
        [MS_OPTION_NUMBER] = "",
        [MS_OPTION_SIZE] = " bytes (units are allowed, as in 512M or 2GiB)",
        [MS_OPTION_TIME] = " ms (units are allowed, as in 500ms, 5s or 1h30m)",
    };
    uint64_t number;

    if (option->round_ms != 0 && ms_value_parse_number(text, &number) &&
        number % option->round_ms != 0) {
        return reject_value(option, source, err,
                            "needs a unit, because %.20s is ambiguous; write %.20sms, %.20ss, "
                            "%.20sm or %.20sh",
                            text, text, text, text, text);
    }
    if (!parse_number(option, text, &number) || number < option->min || number > option->max) {
        return reject_value(option, source, err,
                            "must be a number from %" PRIu64 " to %" PRIu64 "%s, not \"%.64s\"",
                            option->min, option->max, unit_hints[option->kind], text);
    }
    memcpy(field, &number, sizeof(number));
    return MS_OK;
}

static int set_choice(void *field, const struct ms_option *option,
                      const struct ms_option_source *source, const char *text, struct ms_err *err)
{
    const bool is_flag = option->kind == MS_OPTION_FLAG;
    uint64_t position = 0;
    bool is_true = false;

    if (is_flag ? !ms_value_parse_bool(text, &is_true)
                : !ms_value_parse_choice(text, option->metavar, &position)) {
        return reject_value(option, source, err, "must be one of %s, not \"%.64s\"",
                            is_flag ? "true|false" : option->metavar, text);
    }
    if (is_true || (option->traits & MS_OPTION_SHORTHAND) == 0) {
        const uint32_t stored = is_flag ? is_true : (uint32_t)position;

        memcpy(field, &stored, sizeof(stored));
    }
    return MS_OK;
}

/* A shell removes comments, but systemd and Docker pass on those in an environment file. */
static const char *comment_markers(const struct ms_option_source *source)
{
    return source->kind == MS_OPTION_SOURCE_ARGUMENT ? "" : "#";
}

/*
 * Copies the value to the zeroed dst, without comments, white space and quotes. Returns false if
 * it does not fit.
 */
static bool clean_value(const struct ms_option *option, const struct ms_option_source *source,
                        const char *value, char *dst, size_t dst_bytes)
{
    const char *markers = comment_markers(source);
    struct ms_bytes text = ms_bytes_of_text(value);

    if (option->kind != MS_OPTION_LIST) {
        text = ms_text_unquote(ms_text_strip_comment(text, markers));
        return (size_t)snprintf(dst, dst_bytes, "%.*s", (int)text.len_bytes, text.data) < dst_bytes;
    }
    for (struct ms_bytes line; ms_text_take_line(&text, &line);) {
        line = ms_text_unquote(ms_text_strip_comment(line, markers));
        if (!ms_text_append_items(line, dst, dst_bytes)) {
            return false;
        }
    }
    return true;
}

/* A node creates a missing directory, so a misread path would give it an empty store. */
static int check_path(const struct ms_option *option, const struct ms_option_source *source,
                      const char *value, const char *path, struct ms_err *err)
{
    const bool exists_verbatim = access(value, F_OK) == 0;

    if (exists_verbatim && strcmp(value, path) != 0) {
        return reject_value(
            option, source, err,
            "could mean \"%.128s\" or the existing \"%.128s\"; put the one that you "
            "mean in quotes",
            path, value);
    }
    /* ETCD_DATA_DIR arrives as an argument, and as in etcd it has no comments. */
    if (!exists_verbatim && source->kind == MS_OPTION_SOURCE_ARGUMENT &&
        ms_text_strip_comment(ms_bytes_of_text(value), "#").len_bytes < strlen(value)) {
        return reject_value(
            option, source, err,
            "seems to end with a comment: %.128s; remove the comment, or create that path", value);
    }
    if (!exists_verbatim && (path[0] == '~' || path[0] == '$')) {
        return reject_value(
            option, source, err,
            "starts with %c, which only a shell expands: %.128s; write the full path", path[0],
            path);
    }
    return MS_OK;
}

static size_t count_commas(struct ms_bytes text, const char *markers)
{
    size_t count = 0;

    for (struct ms_bytes line; ms_text_take_line(&text, &line);) {
        line = ms_text_strip_comment(line, markers);
        for (size_t i = 0; i < line.len_bytes; i++) {
            count += line.data[i] == ',';
        }
    }
    return count;
}

static int check_text(const struct ms_option *option, const struct ms_option_source *source,
                      const char *value, const char *text, struct ms_err *err)
{
    static const char *const quotes[] = {"\"", "'", "\u201c", "\u2018", "\u201e"};

    for (size_t i = 0; i < sizeof(quotes) / sizeof(quotes[0]); i++) {
        if (ms_bytes_starts_with(ms_bytes_of_text(text), quotes[i])) {
            return reject_value(option, source, err, "has an unmatched or typographic quote: %.64s",
                                text);
        }
    }
    for (const char *c = text; *c != '\0'; c++) {
        if (iscntrl((unsigned char)*c)) {
            return reject_value(option, source, err, "contains control characters");
        }
    }
    /* The position of an item is a member's id, so skipping one would renumber the members. */
    if (option->offset == offsetof(struct ms_config, cluster) &&
        count_commas(ms_bytes_of_text(value), comment_markers(source)) >
            count_commas(ms_bytes_of_text(text), "")) {
        return reject_value(option, source, err, "has a comma without a URL on each side");
    }
    return option->kind == MS_OPTION_PATH ? check_path(option, source, value, text, err) : MS_OK;
}

static bool holds_text(const struct ms_option *option)
{
    return option->kind == MS_OPTION_TEXT || option->kind == MS_OPTION_PATH ||
           option->kind == MS_OPTION_LIST;
}

int ms_option_set(struct ms_config *config, const struct ms_option *option,
                  const struct ms_option_source *source, const char *value, struct ms_err *err)
{
    void *field = (uint8_t *)config + option->offset;
    /* The whole buffer is zeroed, because configurations are compared with memcmp(). */
    char text[MS_CONFIG_CLUSTER_BYTES] = "";
    const size_t limit_bytes = holds_text(option) ? option->size_bytes : sizeof(text);

    assert(limit_bytes <= sizeof(text));
    if (!clean_value(option, source, value, text, limit_bytes)) {
        return reject_value(option, source, err, "is longer than %zu bytes", limit_bytes - 1);
    }
    if (text[0] == '\0') {
        return reject_value(option, source, err, "requires a value");
    }
    if (option->kind == MS_OPTION_CHOICE || option->kind == MS_OPTION_FLAG) {
        return set_choice(field, option, source, text, err);
    }
    if (!holds_text(option)) {
        return set_number(field, option, source, text, err);
    }
    MS_TRY(check_text(option, source, value, text, err));
    memcpy(field, text, limit_bytes);
    return MS_OK;
}

int ms_option_format(const struct ms_config *config, const struct ms_option *option, char *dst,
                     size_t dst_bytes)
{
    const void *field = (const uint8_t *)config + option->offset;
    const char *choice = option->kind == MS_OPTION_FLAG ? "false|true" : option->metavar;

    if (holds_text(option)) {
        return snprintf(dst, dst_bytes, "%s", (const char *)field);
    }
    if (option->kind != MS_OPTION_CHOICE && option->kind != MS_OPTION_FLAG) {
        return snprintf(dst, dst_bytes, "%" PRIu64, *(const uint64_t *)field);
    }
    for (uint32_t i = 0; i < *(const uint32_t *)field; i++) {
        choice += strcspn(choice, "|") + 1;
    }
    return snprintf(dst, dst_bytes, "%.*s", (int)strcspn(choice, "|"), choice);
}
