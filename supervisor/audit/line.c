#include "supervisor/audit/line.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/base64.h"
#include "common/base/json.h"
#include "common/base/utf8.h"

/*
 * Upper bound on the size of one field in JSON. This includes the field's name and, for a truncated
 * value, the extra field that holds the original length.
 */
#define FIELD_BYTES_MAX (MS_JSON_ESCAPED_BYTES(MS_AUDIT_KEY_BYTES_MAX) + 128)

/* Truncation can leave at most this many bytes of an incomplete UTF-8 character. */
#define PARTIAL_CHARACTER_BYTES_MAX 3

static const struct {
    const char *name;
    size_t limit_bytes;
} fields[] = {
#define FIELD(name, json, limit) {(json), (limit)},
    MS_AUDIT_FIELDS(FIELD)
#undef FIELD
};

/* Writes the separator and the name of a field. Returns the new end of the text. */
static char *put_name(char *at, enum ms_audit_field field, const char *suffix)
{
    return stpcpy(stpcpy(stpcpy(stpcpy(at, ",\""), fields[field].name), suffix), "\":");
}

static char *put_number(char *at, uint64_t number)
{
    return at + snprintf(at, sizeof("18446744073709551615"), "%" PRIu64, number);
}

/* Writes a member id, as a string if a JSON parser might round it. */
static char *put_member(char *at, node_id id)
{
    const char *quote = id > MS_JSON_EXACT_MAX ? "\"" : "";

    return stpcpy(put_number(stpcpy(at, quote), id), quote);
}

/* Returns the length of the longest prefix that is valid UTF-8. */
static size_t valid_prefix_bytes(const uint8_t *text, size_t len_bytes)
{
    size_t at = 0;

    while (at < len_bytes) {
        const size_t character_bytes =
            text[at] < 0x80 ? 1 : ms_utf8_sequence(text + at, len_bytes - at);

        if (character_bytes == 0) {
            break;
        }
        at += character_bytes;
    }
    return at;
}

/*
 * Writes a text field as a JSON string. Uses base64 if the text is not UTF-8, or if the escaped
 * text would be too long.
 */
static char *put_text(char *start, const struct ms_audit_record *record, enum ms_audit_field field)
{
    const struct ms_audit_value *value = &record->values[field];
    const size_t len_bytes = ms_audit_text_bytes(record, field);
    const size_t valid_bytes = valid_prefix_bytes(value->text, len_bytes);
    const bool is_truncated = len_bytes < value->number;
    char *at = stpcpy(put_name(start, field, ""), "\"");
    const size_t escaped_bytes = ms_json_escape(value->text, valid_bytes, MS_JSON_TERMINAL, at);

    if (len_bytes - valid_bytes <= (is_truncated ? PARTIAL_CHARACTER_BYTES_MAX : 0) &&
        escaped_bytes <= MS_BASE64_ENCODED_BYTES(fields[field].limit_bytes)) {
        at += escaped_bytes;
    } else {
        at = stpcpy(put_name(start, field, "_base64"), "\"");
        at += ms_base64_encode(value->text, len_bytes, at);
    }
    *at++ = '"';
    return is_truncated ? put_number(put_name(at, field, "_bytes"), value->number) : at;
}

size_t audit_line_format(const struct audit_line_header *header,
                         const struct ms_audit_record *record,
                         char dst[static AUDIT_LINE_BYTES_MAX])
{
    const time_t wall_s = (time_t)(header->wall_ms / 1000);
    char line[AUDIT_LINE_BYTES_MAX + FIELD_BYTES_MAX];
    char *at = line;
    struct tm utc;

    (void)gmtime_r(&wall_s, &utc);
    at += strftime(at, AUDIT_LINE_BYTES_MAX, "{\"time\":\"%Y-%m-%dT%H:%M:%S", &utc);
    at += snprintf(at, AUDIT_LINE_BYTES_MAX,
                   ".%03uZ\",\"seq\":%" PRIu64 ",\"node\":", (unsigned)(header->wall_ms % 1000),
                   header->seq);
    at = put_member(at, header->node);
    at += snprintf(at, AUDIT_LINE_BYTES_MAX, ",\"source\":\"%s\"", header->source);
    for (enum ms_audit_field field = 0; field < MS_AUDIT_FIELD_COUNT; field++) {
        if (!record->values[field].is_set) {
            continue;
        }
        if (fields[field].limit_bytes > 0) {
            at = put_text(at, record, field);
        } else if (field == MS_AUDIT_MEMBER) {
            at = put_member(put_name(at, field, ""), record->values[field].number);
        } else {
            at = put_number(put_name(at, field, ""), record->values[field].number);
        }
        if ((size_t)(at - line) + strlen("}\n") > AUDIT_LINE_BYTES_MAX) {
            return 0;
        }
    }
    at = stpcpy(at, "}\n");
    memcpy(dst, line, (size_t)(at - line));
    return (size_t)(at - line);
}
