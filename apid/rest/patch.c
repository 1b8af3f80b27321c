#include "apid/rest/patch.h"

#include <stdbool.h>
#include <string.h>

#include "common/hex.h"
#include "common/utf8.h"

/*
 * Number of operations in each nested transaction, if a patch is too large for a single
 * transaction.
 */
#define GROUP_OPS 112

#define GROUPS_OF(count) (((count) + GROUP_OPS - 1) / GROUP_OPS)

_Static_assert(GROUPS_OF(PATCH_NAMES_MAX) + GROUP_OPS <= MS_TXN_OPS_MAX,
               "a grouped patch must fit into a transaction branch");
_Static_assert(GROUPS_OF(PATCH_NAMES_MAX) + PATCH_NAMES_MAX <= MS_TXN_TREE_MAX,
               "a grouped patch must fit into a transaction tree");

struct reader {
    const char *at;
    const char *end;
    uint8_t *dst; /* Destination of the next decoded string. */
    enum api_error error;
};

static bool reject(struct reader *reader, enum api_error error)
{
    reader->error = error;
    return false;
}

/* Returns the number of names in the body, assuming that it is a flat JSON object. */
static size_t count_names(const struct api_request *request)
{
    const char *text = (const char *)request->value;
    bool in_string = false;
    size_t count = 0;

    for (size_t i = 0; i < request->value_bytes; i++) {
        if (text[i] == '"') {
            in_string = !in_string;
        } else if (text[i] == '\\') {
            i++;
        } else {
            count += text[i] == ':' && !in_string;
        }
    }
    return count;
}

size_t patch_buffer_bytes(const struct api_request *request)
{
    size_t count = count_names(request);

    if (count > PATCH_NAMES_MAX) {
        return 0;
    }
    return (count + GROUPS_OF(count)) * sizeof(struct ms_op) + count * request->key_bytes +
           request->value_bytes;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

static void skip_blanks(struct reader *reader)
{
    while (reader->at < reader->end && memchr(" \t\r\n", *reader->at, 4) != NULL) {
        reader->at++;
    }
}

/* Skips whitespace, then consumes `byte` if it is next. Returns true if it was consumed. */
static bool accept_char(struct reader *reader, char byte)
{
    skip_blanks(reader);
    if (reader->at == reader->end || *reader->at != byte) {
        return false;
    }
    reader->at++;
    return true;
}

static bool accept_literal(struct reader *reader, const char *word)
{
    size_t len_bytes = strlen(word);

    if ((size_t)(reader->end - reader->at) < len_bytes ||
        memcmp(reader->at, word, len_bytes) != 0) {
        return false;
    }
    reader->at += len_bytes;
    return true;
}

static bool parse_code_unit(struct reader *reader, uint32_t *out)
{
    uint8_t bytes[2];

    if (reader->end - reader->at < 4 || !ms_hex_decode(reader->at, bytes, 2)) {
        return false;
    }
    reader->at += 4;
    *out = (uint32_t)bytes[0] << 8 | bytes[1];
    return true;
}

/* Decodes the text after \u, which is one UTF-16 code unit or a surrogate pair (RFC 8259 7). */
static bool parse_code_point(struct reader *reader)
{
    uint32_t point;
    uint32_t low;

    if (!parse_code_unit(reader, &point) || (point >= 0xdc00 && point < 0xe000)) {
        return false;
    }
    if (point >= 0xd800 && point < 0xdc00) {
        if (!accept_literal(reader, "\\u") || !parse_code_unit(reader, &low) || low < 0xdc00 ||
            low >= 0xe000) {
            return false;
        }
        point = 0x10000 + ((point - 0xd800) << 10) + (low - 0xdc00);
    }
    reader->dst += ms_utf8_encode(point, reader->dst);
    return true;
}

static bool parse_escaped(struct reader *reader)
{
    static const char names[] = "\"\\/bfnrt";
    static const char bytes[] = "\"\\/\b\f\n\r\t";
    const char *found;

    if (reader->at == reader->end) {
        return false;
    }
    if (*reader->at == 'u') {
        reader->at++;
        return parse_code_point(reader);
    }
    found = memchr(names, *reader->at++, sizeof(names) - 1);
    if (found == NULL) {
        return false;
    }
    *reader->dst++ = (uint8_t)bytes[found - names];
    return true;
}

/*
 * Decodes a string, whose opening quote has been consumed, to reader->dst. Consumes the closing
 * quote.
 */
static bool parse_string(struct reader *reader)
{
    while (reader->at < reader->end) {
        const uint8_t *at = (const uint8_t *)reader->at;
        size_t length = *at < 0x80 ? 1 : ms_utf8_sequence(at, (size_t)(reader->end - reader->at));

        if (length == 0 || *at < 0x20) {
            return false;
        }
        reader->at += length;
        if (*at == '"') {
            return true;
        }
        if (*at == '\\') {
            if (!parse_escaped(reader)) {
                return false;
            }
            continue;
        }
        for (size_t i = 0; i < length; i++) {
            *reader->dst++ = at[i];
        }
    }
    return false;
}

/* ---- operations ------------------------------------------------------------------------------ */

/* Validates a key that consists of the request's prefix followed by a name from the patch. */
static bool check_key(const struct api_request *request, const struct ms_key_range *key,
                      struct reader *reader)
{
    const uint8_t *name = key->key + request->key_bytes;

    if (key->key_bytes > MS_KEY_BYTES_MAX) {
        return reject(reader, API_ERROR_KEY_TOO_LONG);
    }
    if (key->key_bytes == request->key_bytes || !request_is_key_path(key->key, key->key_bytes)) {
        return reject(reader, API_ERROR_PATCH_NAME);
    }
    /*
     * Require a slash between prefix and name: "/config" and "host" should not form "/confighost".
     */
    return name[-1] == '/' || name[0] == '/' || reject(reader, API_ERROR_PATCH_SLASH);
}

/* Parses one name and its value into a put or delete operation. */
static bool parse_member(const struct api_request *request, struct reader *reader, struct ms_op *op)
{
    struct ms_key_range key = {.key = reader->dst};
    const uint8_t *value;

    memcpy(reader->dst, request->key, request->key_bytes);
    reader->dst += request->key_bytes;
    if (!accept_char(reader, '"') || !parse_string(reader) || !accept_char(reader, ':')) {
        return false;
    }
    key.key_bytes = (size_t)(reader->dst - key.key);
    if (!check_key(request, &key, reader)) {
        return false;
    }
    if (!accept_char(reader, '"')) {
        *op = (struct ms_op){.kind = MS_OP_DELETE_RANGE, .range = key};
        return accept_literal(reader, "null");
    }
    value = reader->dst;
    if (!parse_string(reader)) {
        return false;
    }
    *op = (struct ms_op){.kind = MS_OP_PUT,
                         .range = key,
                         .put = {.value = value, .value_bytes = (size_t)(reader->dst - value)}};
    return true;
}

static bool parse_object(const struct api_request *request, struct reader *reader,
                         struct ms_op *ops, size_t count)
{
    if (!accept_char(reader, '{')) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if ((i > 0 && !accept_char(reader, ',')) || !parse_member(request, reader, &ops[i])) {
            return false;
        }
    }
    if (!accept_char(reader, '}')) {
        return false;
    }
    skip_blanks(reader);
    return reader->at == reader->end;
}

/*
 * Returns the operations as a list. If there are too many for one transaction, groups them into
 * nested transactions, which are stored in the array after the operations.
 */
static struct ms_op_list group(struct ms_op *ops, size_t count)
{
    struct ms_op *groups = ops + count;

    if (count <= MS_TXN_OPS_MAX) {
        return (struct ms_op_list){.ops = ops, .count = count};
    }
    for (size_t i = 0; i < GROUPS_OF(count); i++) {
        size_t left = count - i * GROUP_OPS;

        groups[i] =
            (struct ms_op){.kind = MS_OP_TXN,
                           .txn.success = {.ops = ops + i * GROUP_OPS,
                                           .count = left < GROUP_OPS ? left : (size_t)GROUP_OPS}};
    }
    return (struct ms_op_list){.ops = groups, .count = GROUPS_OF(count)};
}

int patch_parse(const struct api_request *request, void *buf, struct ms_op_list *out,
                enum api_error *error)
{
    const size_t count = count_names(request);
    struct ms_op *ops = buf;
    const char *text = (const char *)request->value;
    struct reader reader = {.at = text,
                            .end = text + request->value_bytes,
                            .dst = (uint8_t *)(ops + count + GROUPS_OF(count)),
                            .error = API_ERROR_BAD_PATCH};

    if (count > PATCH_NAMES_MAX) {
        *error = API_ERROR_PATCH_LENGTH;
        return MS_EINVAL;
    }
    if (!parse_object(request, &reader, ops, count)) {
        *error = reader.error;
        return MS_EINVAL;
    }
    *out = group(ops, count);
    return MS_OK;
}
