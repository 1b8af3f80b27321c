#include "supervisor/ctl/client/message.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base64.h"
#include "common/decimal.h"
#include "common/v3/json.h"
#include "common/v3/proto.h"

/* The gRPC status codes that a server uses to reject a request. */
enum code {
    CODE_INVALID_ARGUMENT = 3,
    CODE_NOT_FOUND = 5,
    CODE_PERMISSION_DENIED = 7,
    CODE_RESOURCE_EXHAUSTED = 8,
    CODE_FAILED_PRECONDITION = 9,
    CODE_OUT_OF_RANGE = 11,
    CODE_UNIMPLEMENTED = 12,
    CODE_UNAVAILABLE = 14,
    CODE_DATA_LOSS = 15,
    CODE_UNAUTHENTICATED = 16,
};

/*
 * Maps server errors to status codes. The first matching row applies. For an error that matches no
 * row, the outcome of the request is unknown.
 */
static const struct {
    const char *server_text;
    enum code code;
    int status;
} rejections[] = {
    {"no leader", CODE_UNAVAILABLE, MS_EDROPPED},
    {"not supported for learner", CODE_UNAVAILABLE, MS_EDROPPED},
    {"too many requests", CODE_RESOURCE_EXHAUSTED, MS_EDROPPED},
    {"response is too large", CODE_RESOURCE_EXHAUSTED, MS_ERANGE},
    {"larger than max", CODE_RESOURCE_EXHAUSTED, MS_ERANGE},
    {"request is too large", CODE_INVALID_ARGUMENT, MS_ERANGE},
    {"compacted", CODE_OUT_OF_RANGE, MS_ECOMPACTED},
    {"lease not found", CODE_NOT_FOUND, MS_ENOENT},
    {"lease already exists", CODE_FAILED_PRECONDITION, MS_EEXIST},
    {"name not found", CODE_FAILED_PRECONDITION, MS_ENOENT},
    {"name already exists", CODE_FAILED_PRECONDITION, MS_EEXIST},
    {"mirror is fenced", CODE_FAILED_PRECONDITION, MS_EPEER},
    {"user name is empty", CODE_INVALID_ARGUMENT, MS_EPERM},
    {"revision of auth store", CODE_INVALID_ARGUMENT, MS_EPERM},
    {"", CODE_PERMISSION_DENIED, MS_EPERM},
    {"", CODE_UNAUTHENTICATED, MS_EPERM},
    {"", CODE_INVALID_ARGUMENT, MS_EINVAL},
    {"", CODE_NOT_FOUND, MS_EINVAL},
    {"", CODE_RESOURCE_EXHAUSTED, MS_EINVAL},
    {"", CODE_FAILED_PRECONDITION, MS_EINVAL},
    {"", CODE_OUT_OF_RANGE, MS_EINVAL},
    {"", CODE_UNIMPLEMENTED, MS_EVERSION},
    {"", CODE_DATA_LOSS, MS_EINVAL},
};

#define QUOTE_BYTES_MAX 240

/* Limit on the memory for the structs of one message. */
#define ARENA_BYTES_MAX ((size_t)1 << 30)

static void *reset(struct message *message, const struct v3_type *type)
{
    message_fini(message);
    v3_arena_init(&message->arena, ARENA_BYTES_MAX);
    message->type = type;
    message->fields = v3_arena_alloc(&message->arena, type->struct_bytes);
    return message->fields;
}

int message_decode(struct message *message, const struct v3_type *type, struct bytes encoded,
                   struct ms_err *err)
{
    struct v3_span text = bytes_to_span(encoded);
    struct ms_err why;
    int rc;

    if (reset(message, type) == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = v3_proto.decode(type, &text, &message->arena, message->fields, &why);
    return rc == MS_OK ? MS_OK
                       : ms_err_set(err, rc == MS_EFULL ? MS_ERANGE : MS_EUNAVAILABLE, 0,
                                    "invalid response: %s", why.text);
}

int message_from_json(struct message *message, const struct v3_type *type, const json_t *json,
                      struct ms_err *err)
{
    const size_t len_bytes = json_dumpb(json, NULL, 0, JSON_COMPACT);
    char *text = len_bytes > 0 && reset(message, type) != NULL
                     ? v3_arena_alloc(&message->arena, len_bytes)
                     : NULL;
    struct v3_span span = {(const uint8_t *)text, len_bytes};

    if (text == NULL || json_dumpb(json, text, len_bytes, JSON_COMPACT) != len_bytes) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    return v3_json.decode(type, &span, &message->arena, message->fields, err);
}

json_t *message_to_json(const struct message *message)
{
    const size_t max_bytes = v3_json.max_encoded_bytes(message->type, message->fields);
    char *text = malloc(max_bytes);
    json_t *json;

    if (text == NULL) {
        return NULL;
    }
    json =
        json_loadb(text, v3_json.encode(message->type, message->fields, (uint8_t *)text, max_bytes),
                   JSON_ALLOW_NUL, NULL);
    free(text);
    return json;
}

void message_fini(struct message *message)
{
    v3_arena_fini(&message->arena);
    message->fields = NULL;
}

uint64_t message_header_revision(const struct v3_response_header *header)
{
    return header != NULL ? (uint64_t)header->revision : 0;
}

json_t *message_bytes(struct bytes bytes)
{
    char *text = malloc(MS_BASE64_ENCODED_BYTES(bytes.len_bytes) + 1);
    json_t *string;

    if (text == NULL) {
        return NULL;
    }
    string = json_stringn_nocheck(
        text, ms_base64_encode((const uint8_t *)bytes.data, bytes.len_bytes, text));
    free(text);
    return string;
}

json_t *message_number(uint64_t number)
{
    return json_integer((json_int_t)number);
}

json_t *message_with(json_t *object, const char *name, json_t *value)
{
    if (json_object_set_new(object, name, value) != 0) {
        json_decref(object);
        return NULL;
    }
    return object;
}

json_t *message_key(struct bytes key)
{
    return message_with(json_object(), "key", message_bytes(key));
}

json_t *message_prefix(struct bytes prefix)
{
    const struct bytes unbounded = {"\0", 1};
    char *end = malloc(prefix.len_bytes + 1);
    size_t end_bytes = prefix.len_bytes;
    json_t *request;

    if (end == NULL) {
        return NULL;
    }
    /*
     * The range end is the prefix with its last byte incremented. If the prefix consists only of
     * 0xff bytes, the range has no upper bound.
     */
    memcpy(end, prefix.data, prefix.len_bytes);
    while (end_bytes > 0 && ++((uint8_t *)end)[end_bytes - 1] == 0) {
        end_bytes--;
    }
    request =
        message_with(message_key(prefix.len_bytes > 0 ? prefix : unbounded), "range_end",
                     message_bytes(end_bytes > 0 ? (struct bytes){end, end_bytes} : unbounded));
    free(end);
    return request;
}

json_t *message_put(struct bytes key, struct bytes value, uint64_t lease)
{
    return json_pack("{so so so}", "key", message_bytes(key), "value", message_bytes(value),
                     "lease", message_number(lease));
}

json_t *message_compare_revision(struct bytes key, uint64_t revision)
{
    return json_pack("{so ss so}", "key", message_bytes(key), "target", "MOD", "mod_revision",
                     message_number(revision));
}

int message_quote(struct bytes server_text, int status, struct ms_err *err)
{
    static const char sender[] = "etcdserver: ";
    char text[QUOTE_BYTES_MAX + 1] = "";

    for (size_t i = 0; i < MIN(server_text.len_bytes, QUOTE_BYTES_MAX); i++) {
        text[i] = isprint((unsigned char)server_text.data[i]) ? server_text.data[i] : ' ';
    }
    return ms_err_set(err, status, 0, "%s",
                      strncmp(text, sender, strlen(sender)) == 0 ? text + strlen(sender) : text);
}

void message_unescape(struct bytes text, char *dst, size_t capacity_bytes)
{
    size_t used = 0;

    for (size_t i = 0; i < text.len_bytes && used + 1 < capacity_bytes; i++) {
        if (text.data[i] == '%' && i + 2 < text.len_bytes &&
            isxdigit((unsigned char)text.data[i + 1]) &&
            isxdigit((unsigned char)text.data[i + 2])) {
            const char digits[] = {text.data[i + 1], text.data[i + 2], '\0'};

            dst[used++] = (char)strtoul(digits, NULL, 16);
            i += 2;
        } else {
            dst[used++] = text.data[i];
        }
    }
    dst[used] = '\0';
}

int message_status(uint64_t code, const char *server_text, struct ms_err *err)
{
    for (size_t i = 0; i < sizeof(rejections) / sizeof(rejections[0]); i++) {
        if (rejections[i].code == code && strstr(server_text, rejections[i].server_text) != NULL) {
            return message_quote(bytes_of(server_text), rejections[i].status, err);
        }
    }
    return message_quote(bytes_of(server_text), MS_EUNAVAILABLE, err);
}

int message_parse_cancel(struct bytes reason, struct ms_err *err)
{
    static const char separator[] = " desc = ";
    static const char *const access_errors[] = {"permission denied", "user name is empty",
                                                "invalid auth token", "revision of auth store"};
    char text[MS_ERR_TEXT_BYTES];
    const char *description;
    int status = MS_EINVAL;

    (void)snprintf(text, sizeof(text), "%.*s", (int)MIN(reason.len_bytes, sizeof(text)),
                   reason.data);
    description = strstr(text, separator);
    if (reason.len_bytes == 0) {
        return ms_err_set(err, status, 0, "the watch was canceled");
    }
    for (size_t i = 0; i < sizeof(access_errors) / sizeof(access_errors[0]); i++) {
        status = strstr(text, access_errors[i]) != NULL ? MS_EPERM : status;
    }
    return message_quote(bytes_of(description != NULL ? description + strlen(separator) : text),
                         status, err);
}

bool message_error_has(const struct ms_err *err, const char *text)
{
    return strstr(err->text, text) != NULL;
}

uint64_t message_get(const json_t *object, const char *name)
{
    const json_t *member = json_object_get(object, name);
    const char *text = json_string_value(member);
    uint64_t number;
    bool is_negative;

    if (text == NULL) {
        return (uint64_t)json_integer_value(member);
    }
    is_negative = text[0] == '-';
    if (!ms_decimal_parse(text + is_negative, strlen(text + is_negative), &number)) {
        return 0;
    }
    return is_negative ? -number : number;
}

bool message_is(const json_t *object, const char *name)
{
    const json_t *member = json_object_get(object, name);

    return json_is_true(member);
}

uint64_t message_revision(const json_t *response)
{
    return message_get(json_object_get(response, "header"), "revision");
}

const json_t *message_txn_result(const json_t *response, size_t position, const char *kind)
{
    return json_object_get(json_array_get(json_object_get(response, "responses"), position), kind);
}
