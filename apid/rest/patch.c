#include "apid/rest/patch.h"

#include <string.h>

#include "common/base/json.h"

/*
 * A patch that is too large for one transaction is split into nested transactions of this many
 * operations each.
 */
#define GROUP_OPS 112

#define GROUPS_OF(count) (((count) + GROUP_OPS - 1) / GROUP_OPS)

static_assert(GROUPS_OF(PATCH_NAMES_MAX) + GROUP_OPS <= MS_TXN_OPS_DEFAULT,
              "a grouped patch must fit into a transaction branch");
static_assert(GROUPS_OF(PATCH_NAMES_MAX) + PATCH_NAMES_MAX <= MS_TXN_TREE_DEFAULT,
              "a grouped patch must fit into a transaction tree");

struct reader {
    struct ms_json_scanner in;
    uint8_t *dst; /* Destination of the next decoded string. */
    enum api_error error;
};

static bool reject(struct reader *reader, enum api_error error)
{
    reader->error = error;
    return false;
}

/*
 * Returns the number of field names in the request body, assuming that the body is a flat JSON
 * object.
 */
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

/* Consumes a string and decodes it to reader->dst. */
static bool parse_string(struct reader *reader)
{
    struct ms_json_string string;
    size_t len_bytes;

    if (ms_json_scan_string(&reader->in, &string) != NULL ||
        !ms_json_unescape(&string, reader->dst, &len_bytes)) {
        return false;
    }
    reader->dst += len_bytes;
    return true;
}

static bool accept_null(struct ms_json_scanner *in)
{
    if (in->end - in->at < 4 || memcmp(in->at, "null", 4) != 0) {
        return false;
    }
    in->at += 4;
    return true;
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
    if (!parse_string(reader) || !ms_json_accept(&reader->in, ':')) {
        return false;
    }
    key.key_bytes = (size_t)(reader->dst - key.key);
    if (!check_key(request, &key, reader)) {
        return false;
    }
    if (ms_json_peek(&reader->in) != '"') {
        *op = (struct ms_op){.kind = MS_OP_DELETE_RANGE, .range = key};
        return accept_null(&reader->in);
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
    if (!ms_json_accept(&reader->in, '{')) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if ((i > 0 && !ms_json_accept(&reader->in, ',')) ||
            !parse_member(request, reader, &ops[i])) {
            return false;
        }
    }
    if (!ms_json_accept(&reader->in, '}')) {
        return false;
    }
    (void)ms_json_peek(&reader->in); /* Skip trailing whitespace. */
    return reader->in.at == reader->in.end;
}

/*
 * Returns the first `count` operations in `ops` as a list. If there are too many for one
 * transaction, groups them into nested transactions. The nested transactions are stored starting at
 * ops[count].
 */
static struct ms_op_list group(struct ms_op *ops, size_t count)
{
    struct ms_op *groups = ops + count;

    if (count <= MS_TXN_OPS_DEFAULT) {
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
    struct reader reader = {
        .in = {.at = request->value, .end = request->value + request->value_bytes},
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
