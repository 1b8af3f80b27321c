#include "supervisor/ctl/client/message.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/base64.h"
#include "common/v3/proto.h"

#define QUOTE_BYTES_MAX 240

/* Limit on the memory for the structs of one message. */
#define ARENA_BYTES_MAX ((size_t)1 << 30)

void *message_reset(struct message *message, const struct v3_type *type)
{
    message_fini(message);
    v3_arena_init(&message->arena, ARENA_BYTES_MAX);
    message->type = type;
    message->fields = v3_arena_alloc(&message->arena, type->struct_bytes);
    return message->fields;
}

int message_decode(struct message *message, const struct v3_type *type, struct ms_bytes encoded,
                   struct ms_err *err)
{
    struct ms_err why;
    int rc;

    if (message_reset(message, type) == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    rc = v3_proto.decode(type, &encoded, &message->arena, message->fields, &why);
    return rc == MS_OK ? MS_OK
                       : ms_err_set(err, rc == MS_EFULL ? MS_ERANGE : MS_EUNAVAILABLE, 0,
                                    "invalid response: %s", why.text);
}

int message_copy(struct message *copy, const struct message *message, struct ms_err *err)
{
    const struct v3_type *type = message->type;
    const size_t max_bytes = v3_proto.max_encoded_bytes(type, message->fields);
    uint8_t *data =
        message_reset(copy, type) != NULL ? v3_arena_alloc(&copy->arena, max_bytes + 1) : NULL;
    struct ms_bytes encoded = {.data = data};

    if (data == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    encoded.len_bytes = v3_proto.encode(type, message->fields, data, max_bytes);
    return v3_proto.decode(type, &encoded, &copy->arena, copy->fields, err);
}

void message_fini(struct message *message)
{
    v3_arena_fini(&message->arena);
    message->fields = NULL;
}

const struct v3_response_header *message_header(const struct message *message)
{
    const struct v3_field *first = v3_field_by_number(message->type, 1);

    return first != NULL && first->type == &v3_response_header_type
               ? *(const struct v3_response_header *const *)message->fields
               : NULL;
}

uint64_t message_header_revision(const struct v3_response_header *header)
{
    return header != NULL ? (uint64_t)header->revision : 0;
}

const struct v3_range_response *message_txn_range(const struct v3_txn_response *response,
                                                  size_t position)
{
    static const struct v3_range_response none;
    const struct v3_response_op *result =
        position < response->responses.count ? &response->responses.items[position] : NULL;

    return result != NULL && result->which == V3_RESPONSE_RANGE ? result->response_range : &none;
}

struct v3_compare message_compare_revision(struct ms_bytes key, uint64_t revision)
{
    return (struct v3_compare){.key = key,
                               .target = V3_COMPARE_MOD,
                               .which = V3_OPERAND_MOD,
                               .mod_revision = (int64_t)revision};
}

json_t *message_bytes(struct ms_bytes bytes)
{
    char *text = malloc(MS_BASE64_ENCODED_BYTES(bytes.len_bytes) + 1);
    json_t *string;

    if (text == NULL) {
        return NULL;
    }
    string = json_stringn_nocheck(text, ms_base64_encode(bytes.data, bytes.len_bytes, text));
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

int message_quote(struct ms_bytes server_text, int status, struct ms_err *err)
{
    static const char sender[] = "etcdserver: ";
    char text[QUOTE_BYTES_MAX + 1] = "";

    (void)ms_ascii_copy(text, sizeof(text), server_text, ' ');
    return ms_err_set(err, status, 0, "%s",
                      strncmp(text, sender, strlen(sender)) == 0 ? text + strlen(sender) : text);
}

void message_unescape(struct ms_bytes text, char *dst, size_t capacity_bytes)
{
    size_t used = 0;

    for (size_t i = 0; i < text.len_bytes && used + 1 < capacity_bytes; i++) {
        if (text.data[i] == '%' && i + 2 < text.len_bytes && isxdigit(text.data[i + 1]) &&
            isxdigit(text.data[i + 2])) {
            const char digits[] = {(char)text.data[i + 1], (char)text.data[i + 2], '\0'};

            dst[used++] = (char)strtoul(digits, NULL, 16);
            i += 2;
        } else {
            dst[used++] = (char)text.data[i];
        }
    }
    dst[used] = '\0';
}

int message_status(uint64_t code, const char *server_text, struct ms_err *err)
{
    const enum v3_error error = v3_error_find(code, server_text);

    (void)message_quote(ms_bytes_of_text(server_text), v3_error_status(code, error), err);
    err->reason = (int)error;
    return err->status;
}

int message_parse_cancel(struct ms_bytes reason, struct ms_err *err)
{
    static const char separator[] = " desc = ";
    char text[MS_ERR_TEXT_BYTES];
    const char *description;

    if (reason.len_bytes == 0) {
        return ms_err_set(err, MS_EINVAL, 0, "the watch was canceled");
    }
    (void)snprintf(text, sizeof(text), "%.*s", (int)MIN(reason.len_bytes, sizeof(text)),
                   ms_bytes_chars(reason));
    description = strstr(text, separator);
    /* The reason has no code. This one tells an invalid token from a login that has ended. */
    (void)message_status(V3_UNAUTHENTICATED,
                         description != NULL ? description + strlen(separator) : text, err);
    err->status =
        v3_error_status(v3_error_code(err->reason), err->reason) == MS_EPERM ? MS_EPERM : MS_EINVAL;
    return err->status;
}
