#include "apid/rest/query.h"

#include <string.h>

#include "apid/rest/probe.h"
#include "common/base/decimal.h"
#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/kv/command.h"

int query_unescape(struct ms_bytes source, bool plus_is_space, uint8_t **scratch,
                   struct ms_bytes *out)
{
    uint8_t *dst = *scratch;
    size_t len_bytes = 0;

    if (memchr(source.data, '%', source.len_bytes) == NULL &&
        (!plus_is_space || memchr(source.data, '+', source.len_bytes) == NULL)) {
        *out = source;
        return MS_OK;
    }
    for (size_t i = 0; i < source.len_bytes; i++) {
        uint8_t byte = source.data[i];

        if (byte == '%') {
            if (source.len_bytes - i < 3 ||
                !ms_hex_decode((const char *)&source.data[i + 1], &byte, 1)) {
                return MS_EINVAL;
            }
            i += 2;
        } else if (byte == '+' && plus_is_space) {
            byte = ' ';
        }
        dst[len_bytes++] = byte;
    }
    *out = ms_bytes_of(dst, len_bytes);
    *scratch = dst + len_bytes;
    return MS_OK;
}

/*
 * Parses a parameter that has two allowed values. Sets *out to true if `value` equals the `yes`
 * argument, and to false if it equals the `no` argument. Returns false for any other value.
 */
static bool parse_choice(const struct ms_bytes *value, const char *yes, const char *no, bool *out)
{
    *out = ms_bytes_equal_text(*value, yes);
    return *out || ms_bytes_equal_text(*value, no);
}

static bool parse_number(const struct ms_bytes *value, uint64_t *out)
{
    return ms_decimal_parse(ms_bytes_chars(*value), value->len_bytes, out) && *out > 0;
}

/* Records the name of an alarm or a check. The valid names depend on the endpoint. */
static void parse_exclude(const struct ms_bytes *value, struct status_query *out)
{
    const uint32_t alarm = ms_bytes_equal_text(*value, "NOSPACE") ? MS_ALARM_BIT(MS_ALARM_NO_SPACE)
                           : ms_bytes_equal_text(*value, "CORRUPT") ? MS_ALARM_BIT(MS_ALARM_CORRUPT)
                                                                    : 0;

    out->has_exclude = true;
    out->excluded_alarms |= alarm;
#define ROW(enumerator, name) \
    out->excluded_checks |= ms_bytes_equal_text(*value, name) ? PROBE_BIT(PROBE_##enumerator) : 0;
    PROBE_CHECK_LIST(ROW)
#undef ROW
}

static bool parse_value(enum query_parameter parameter, const struct ms_bytes *value,
                        struct query *out)
{
    switch (parameter) {
    case QUERY_CONSISTENCY:
        return parse_choice(value, "serializable", "linearizable", &out->serializable);
    case QUERY_PREFIX:
        return parse_choice(value, "true", "false", &out->prefix);
    case QUERY_WATCH:
        return parse_choice(value, "true", "false", &out->watch);
    case QUERY_FROM:
        return parse_number(value, &out->from);
    case QUERY_LIMIT:
        return parse_number(value, &out->limit);
    case QUERY_REVISION:
        return parse_number(value, &out->revision);
    case QUERY_TTL:
        return parse_number(value, &out->ttl_s) && out->ttl_s <= MS_LEASE_TTL_MAX_S;
    case QUERY_LEASE:
        return parse_number(value, &out->lease);
    case QUERY_AFTER:
        out->after = *value;
        return true;
    }
    return false;
}

static int set_parameter(const struct ms_bytes *name, const struct ms_bytes *value,
                         struct query *out, enum api_error *error)
{
    static const struct {
        const char *name;
        enum query_parameter parameter;
        enum api_error error; /* Error to report for an invalid value. */
    } rows[] = {
        {"consistency", QUERY_CONSISTENCY, API_ERROR_BAD_CONSISTENCY},
        {"prefix", QUERY_PREFIX, API_ERROR_BAD_PREFIX},
        {"limit", QUERY_LIMIT, API_ERROR_BAD_LIMIT},
        {"after", QUERY_AFTER, API_ERROR_BAD_PERCENT},
        {"revision", QUERY_REVISION, API_ERROR_BAD_REVISION},
        {"ttl", QUERY_TTL, API_ERROR_BAD_TTL},
        {"lease", QUERY_LEASE, API_ERROR_BAD_LEASE},
        {"watch", QUERY_WATCH, API_ERROR_BAD_WATCH},
        {"from", QUERY_FROM, API_ERROR_BAD_FROM},
    };

    *error = API_ERROR_BAD_PARAMETER;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (!ms_bytes_equal_text(*name, rows[i].name)) {
            continue;
        }
        if ((out->given & rows[i].parameter) != 0) {
            *error = API_ERROR_PARAMETER_TWICE;
            return MS_EINVAL;
        }
        out->given |= rows[i].parameter;
        *error = rows[i].error;
        return parse_value(rows[i].parameter, value, out) ? MS_OK : MS_EINVAL;
    }
    return MS_EINVAL;
}

/* Splits and decodes one name=value pair. Returns false if it has a malformed escape. */
static bool split_part(struct ms_bytes part, uint8_t **scratch, struct ms_bytes *name,
                       struct ms_bytes *value)
{
    const struct ms_bytes escaped_name = ms_bytes_split(&part, '=');

    return query_unescape(escaped_name, true, scratch, name) == MS_OK &&
           query_unescape(part, true, scratch, value) == MS_OK;
}

int query_parse(struct ms_bytes text, uint8_t **scratch, struct query *out, enum api_error *error)
{
    while (text.len_bytes > 0) {
        const struct ms_bytes part = ms_bytes_split(&text, '&');
        struct ms_bytes name;
        struct ms_bytes value;

        if (!split_part(part, scratch, &name, &value)) {
            *error = API_ERROR_BAD_PERCENT;
            return MS_EINVAL;
        }
        if (part.len_bytes > 0 && set_parameter(&name, &value, out, error) != MS_OK) {
            return MS_EINVAL;
        }
    }
    return MS_OK;
}

struct status_query query_parse_status(struct ms_bytes text, uint8_t *scratch)
{
    struct status_query query = {0};

    while (text.len_bytes > 0) {
        struct ms_bytes name;
        struct ms_bytes value;

        if (!split_part(ms_bytes_split(&text, '&'), &scratch, &name, &value)) {
            continue;
        }
        if (ms_bytes_equal_text(name, "exclude")) {
            parse_exclude(&value, &query);
        }
        query.is_verbose |= ms_bytes_equal_text(name, "verbose");
        query.serializable |=
            ms_bytes_equal_text(name, "serializable") && ms_bytes_equal_text(value, "true");
    }
    return query;
}
