#include "apid/http/response.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/base/json.h"

struct error_row {
    int status;
    const char *body;
    size_t body_bytes;
};

#define BODY_START                 "{\"error\":\""
#define ERROR_BODY(status_, text_) BODY_START text_ "\",\"code\":" #status_ "}\n"

static const struct error_row error_rows[] = {
#define ERROR_ROW(name, status_, text_)                       \
    [API_ERROR_##name] = {.status = (status_),                \
                          .body = ERROR_BODY(status_, text_), \
                          .body_bytes = sizeof(ERROR_BODY(status_, text_)) - 1},
    API_ERROR_LIST(ERROR_ROW)
#undef ERROR_ROW
};

struct response response_error(enum api_error error)
{
    const struct error_row *row = &error_rows[error];
    struct response response = {
        .status = row->status,
        .type = RESPONSE_JSON,
        .body = row->body,
        .body_bytes = row->body_bytes,
        .body_is_stable = true,
        .retry_after = row->status == 503,
    };

    if (error == API_ERROR_KEY_METHOD) {
        response.allow = "GET, HEAD, PUT, PATCH, DELETE";
    } else if (error == API_ERROR_ENDPOINT_METHOD) {
        response.allow = "GET, HEAD";
    }
    return response;
}

struct response response_error_with_text(int status, const void *text, size_t text_bytes, char *buf,
                                         size_t buf_bytes)
{
    const char *message = text_bytes > 0 ? text : response_reason_phrase(status);
    size_t message_bytes = text_bytes > 0 ? text_bytes : strlen(message);
    size_t at = strlen(BODY_START);

    assert(buf_bytes >= RESPONSE_ERROR_TEXT_BYTES(text_bytes));
    memcpy(buf, BODY_START, at);
    for (size_t i = 0; i < message_bytes; i++) {
        const char printable = ms_ascii_is_printable(message[i]) ? message[i] : '?';

        at += ms_json_escape(&printable, 1, MS_JSON_MINIMAL, buf + at);
    }
    at += (size_t)snprintf(buf + at, buf_bytes - at, "\",\"code\":%d}\n", status);
    return (struct response){.status = status,
                             .type = RESPONSE_JSON,
                             .body = buf,
                             .body_bytes = at,
                             .body_is_stable = true,
                             .retry_after = status == 503};
}

enum api_error response_error_of_status(int status)
{
    switch (status) {
    case 400:
        return API_ERROR_BAD_REQUEST;
    case 404:
        return API_ERROR_NOT_FOUND;
    case 408:
        return API_ERROR_SLOW;
    case 413:
        return API_ERROR_TOO_LARGE;
    case 417:
        return API_ERROR_EXPECTATION;
    case 431:
        return API_ERROR_HEADERS_TOO_LARGE;
    case 503:
        return API_ERROR_BUSY;
    default:
        return API_ERROR_INTERNAL;
    }
}

const char *response_reason_phrase(int status)
{
    switch (status) {
    case 200:
        return "OK";
    case 204:
        return "No Content";
    case 301:
        return "Moved Permanently";
    case 304:
        return "Not Modified";
    case 400:
        return "Bad Request";
    case 401:
        return "Unauthorized";
    case 403:
        return "Forbidden";
    case 404:
        return "Not Found";
    case 405:
        return "Method Not Allowed";
    case 408:
        return "Request Timeout";
    case 409:
        return "Conflict";
    case 410:
        return "Gone";
    case 412:
        return "Precondition Failed";
    case 413:
        return "Content Too Large";
    case 414:
        return "URI Too Long";
    case 417:
        return "Expectation Failed";
    case 421:
        return "Misdirected Request";
    case 431:
        return "Request Header Fields Too Large";
    case 500:
        return "Internal Server Error";
    case 501:
        return "Not Implemented";
    case 503:
        return "Service Unavailable";
    case 504:
        return "Gateway Timeout";
    case 507:
        return "Insufficient Storage";
    default:
        return "Unknown";
    }
}
