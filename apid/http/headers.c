/*
 * Reads the request headers that apid uses, and builds response headers without calling printf.
 */
#include "apid/http/headers.h"

#include <string.h>

#include "common/base/decimal.h"

/* Maximum length of an ETag: the digits of a 64-bit revision plus two quotes. */
#define ETAG_BYTES_MAX 22

/*
 * Parses a grpc-timeout value, which is up to 8 digits followed by a unit letter. Returns the
 * timeout in milliseconds (rounded up, and at least 1), or 0 if the value is malformed.
 */
static uint64_t timeout_ms_of(h2o_iovec_t text)
{
    static const struct {
        char unit;
        uint32_t multiplier;
        uint32_t divisor;
    } units[] = {{'H', 3600000, 1}, {'M', 60000, 1}, {'S', 1000, 1},
                 {'m', 1, 1},       {'u', 1, 1000},  {'n', 1, 1000000}};
    uint64_t value;

    if (text.len < 2 || text.len > 9 || !ms_decimal_parse(text.base, text.len - 1, &value)) {
        return 0;
    }
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (units[i].unit == text.base[text.len - 1]) {
            value = (value * units[i].multiplier + units[i].divisor - 1) / units[i].divisor;
            return value > 0 ? value : 1;
        }
    }
    return 0;
}

void http_read_headers(const h2o_headers_t *headers, struct request_input *input)
{
    for (size_t i = 0; i < headers->size; i++) {
        const h2o_header_t *header = &headers->entries[i];

        if (header->name == &H2O_TOKEN_IF_MATCH->buf) {
            input->if_match_repeated = input->if_match.data != NULL;
            input->if_match = http_text_of(header->value);
        } else if (header->name == &H2O_TOKEN_IF_NONE_MATCH->buf) {
            input->if_none_match_repeated = input->if_none_match.data != NULL;
            input->if_none_match = http_text_of(header->value);
        } else if (header->name == &H2O_TOKEN_CONTENT_RANGE->buf) {
            input->has_content_range = true;
        } else if (header->name == &H2O_TOKEN_CONTENT_ENCODING->buf) {
            input->is_encoded |=
                !h2o_lcstris(header->value.base, header->value.len, H2O_STRLIT("identity"));
        } else if (header->name == &H2O_TOKEN_CONTENT_TYPE->buf) {
            input->content_type = http_text_of(header->value);
        } else if (h2o_memis(header->name->base, header->name->len, H2O_STRLIT("grpc-timeout"))) {
            input->timeout_ms = timeout_ms_of(header->value);
        }
    }
}

static h2o_iovec_t content_type_of(enum response_type type)
{
    switch (type) {
    case RESPONSE_OCTETS:
        return h2o_iovec_init(H2O_STRLIT("application/octet-stream"));
    case RESPONSE_JSON:
        return h2o_iovec_init(H2O_STRLIT("application/json"));
    case RESPONSE_TEXT:
        return h2o_iovec_init(H2O_STRLIT("text/plain; charset=utf-8"));
    case RESPONSE_PROMETHEUS:
        return h2o_iovec_init(H2O_STRLIT("text/plain; version=0.0.4; charset=utf-8"));
    case RESPONSE_GRPC:
        return h2o_iovec_init(H2O_STRLIT("application/grpc"));
    case RESPONSE_EVENTS:
        return h2o_iovec_init(H2O_STRLIT("text/event-stream"));
    case RESPONSE_HTML:
        return h2o_iovec_init(H2O_STRLIT("text/html; charset=utf-8"));
    case RESPONSE_CSS:
        return h2o_iovec_init(H2O_STRLIT("text/css; charset=utf-8"));
    case RESPONSE_SCRIPT:
        return h2o_iovec_init(H2O_STRLIT("text/javascript; charset=utf-8"));
    case RESPONSE_SVG:
        return h2o_iovec_init(H2O_STRLIT("image/svg+xml"));
    case RESPONSE_EMPTY:
        break;
    }
    return h2o_iovec_init(NULL, 0);
}

char *http_write_decimal(char *end, uint64_t number)
{
    do {
        *--end = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return end;
}

static h2o_iovec_t etag_of(h2o_mem_pool_t *pool, uint64_t revision)
{
    char *text = h2o_mem_alloc_pool(pool, ETAG_BYTES_MAX);
    char *end = text + ETAG_BYTES_MAX;
    char *at;

    *(end - 1) = '"';
    at = http_write_decimal(end - 1, revision);
    *--at = '"';
    return h2o_iovec_init(at, (size_t)(end - at));
}

void http_add_headers(h2o_mem_pool_t *pool, h2o_headers_t *headers, const struct response *response)
{
    h2o_iovec_t text = content_type_of(response->type);

    if (text.len > 0) {
        h2o_add_header(pool, headers, H2O_TOKEN_CONTENT_TYPE, NULL, text.base, text.len);
    }
    if (response->revision != 0 || response->etag != NULL) {
        text = response->etag != NULL ? h2o_iovec_init(response->etag, strlen(response->etag))
                                      : etag_of(pool, response->revision);
        h2o_add_header(pool, headers, H2O_TOKEN_ETAG, NULL, text.base, text.len);
    }
    if (response->allow != NULL) {
        h2o_add_header(pool, headers, H2O_TOKEN_ALLOW, NULL, response->allow,
                       strlen(response->allow));
    }
    if (response->challenge != NULL) {
        h2o_add_header(pool, headers, H2O_TOKEN_WWW_AUTHENTICATE, NULL, response->challenge,
                       strlen(response->challenge));
    }
    if (response->location != NULL) {
        h2o_add_header(pool, headers, H2O_TOKEN_LOCATION, NULL, response->location,
                       strlen(response->location));
    }
    if (response->retry_after) {
        h2o_add_header(pool, headers, H2O_TOKEN_RETRY_AFTER, NULL, H2O_STRLIT("1"));
    }
    if (response->security_policy != NULL) {
        h2o_add_header_by_str(pool, headers, H2O_STRLIT("content-security-policy"), 0, NULL,
                              response->security_policy, strlen(response->security_policy));
    }
    /* Without "nosniff", a page of another origin could load a stored value as a script. */
    if (response->security_policy != NULL || response->type == RESPONSE_OCTETS) {
        h2o_add_header_by_str(pool, headers, H2O_STRLIT("x-content-type-options"), 0, NULL,
                              H2O_STRLIT("nosniff"));
    }
    if (response->is_immutable) {
        h2o_add_header(pool, headers, H2O_TOKEN_CACHE_CONTROL, NULL,
                       H2O_STRLIT("max-age=31536000, immutable"));
    } else if (response->status != 204 && response->type != RESPONSE_GRPC) {
        /*
         * Without a Cache-Control header, caches may choose their own expiration time (RFC 9111
         * 4.2.2).
         */
        h2o_add_header(pool, headers, H2O_TOKEN_CACHE_CONTROL, NULL, H2O_STRLIT("no-cache"));
    }
    if (response->is_truncated) {
        h2o_add_header_by_str(pool, headers, H2O_STRLIT("x-metastore-more"), 0, NULL,
                              H2O_STRLIT("true"));
    }
}

void http_add_stream_headers(h2o_mem_pool_t *pool, h2o_headers_t *headers)
{
    h2o_add_header_by_str(pool, headers, H2O_STRLIT("x-accel-buffering"), 0, NULL,
                          H2O_STRLIT("no"));
}
