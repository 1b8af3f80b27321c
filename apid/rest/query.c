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
static void parse_exclude(const struct ms_bytes *value, struct query *out)
{
    const uint32_t alarm = ms_bytes_equal_text(*value, "NOSPACE") ? MS_ALARM_BIT(MS_ALARM_NO_SPACE)
                           : ms_bytes_equal_text(*value, "CORRUPT") ? MS_ALARM_BIT(MS_ALARM_CORRUPT)
                                                                    : 0;

    out->excluded |= alarm;
    out->excludes_non_alarm |= alarm == 0;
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
    case QUERY_SERIALIZABLE:
        return parse_choice(value, "true", "false", &out->serializable);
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
    case QUERY_EXCLUDE:
        parse_exclude(value, out);
        return true;
    case QUERY_VERBOSE:
        return true; /* As in etcd, the value is ignored. */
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
        {"exclude", QUERY_EXCLUDE, API_ERROR_BAD_EXCLUDE},
        {"serializable", QUERY_SERIALIZABLE, API_ERROR_BAD_SERIALIZABLE},
        {"verbose", QUERY_VERBOSE, API_ERROR_BAD_PARAMETER},
        {"watch", QUERY_WATCH, API_ERROR_BAD_WATCH},
        {"from", QUERY_FROM, API_ERROR_BAD_FROM},
    };

    *error = API_ERROR_BAD_PARAMETER;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (!ms_bytes_equal_text(*name, rows[i].name)) {
            continue;
        }
        if ((out->given & rows[i].parameter & ~(unsigned)QUERY_EXCLUDE) != 0) {
            *error = API_ERROR_PARAMETER_TWICE;
            return MS_EINVAL;
        }
        out->given |= rows[i].parameter;
        *error = rows[i].error;
        return parse_value(rows[i].parameter, value, out) ? MS_OK : MS_EINVAL;
    }
    return MS_EINVAL;
}

/* Parses one name=value pair. */
static int parse_part(struct ms_bytes part, uint8_t **scratch, struct query *out,
                      enum api_error *error)
{
    struct ms_bytes name = ms_bytes_split(&part, '=');
    struct ms_bytes value = part;

    if (query_unescape(name, true, scratch, &name) != MS_OK ||
        query_unescape(value, true, scratch, &value) != MS_OK) {
        *error = API_ERROR_BAD_PERCENT;
        return MS_EINVAL;
    }
    return set_parameter(&name, &value, out, error);
}

int query_parse(struct ms_bytes text, uint8_t **scratch, struct query *out, enum api_error *error)
{
    while (text.len_bytes > 0) {
        const struct ms_bytes part = ms_bytes_split(&text, '&');

        if (part.len_bytes > 0 && parse_part(part, scratch, out, error) != MS_OK) {
            return MS_EINVAL;
        }
    }
    return MS_OK;
}
