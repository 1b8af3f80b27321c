/*
 * Tests the validation of HTTP/2 request headers.
 */
#include "apid/http/h2_header_check.h"

#include <criterion/criterion.h>
#include <nghttp2/nghttp2.h>
#include <string.h>

#define GET  ":method=GET|:scheme=http|:path=/k|:authority=h"
#define POST ":method=POST|:scheme=http|:path=/k|:authority=h"

/*
 * Validates headers that are written as name=value|name=value, and returns the validator's
 * resulting state.
 */
static struct h2_header_check *add(const char *text)
{
    static struct h2_header_check check;

    check = (struct h2_header_check){0};
    while (text[0] != '\0') {
        const size_t name_bytes = strcspn(text, "=");
        const char *value = text + name_bytes + 1;
        const size_t value_bytes = strcspn(value, "|");

        h2_header_check_add(&check, (const uint8_t *)text, name_bytes, (const uint8_t *)value,
                            value_bytes);
        text = value + value_bytes + (value[value_bytes] == '|');
    }
    return &check;
}

Test(h2_header_check, ordinary_requests_are_valid)
{
    static const char *const requests[] = {
        GET,
        GET "|accept=*/*|te=trailers|cookie=a|cookie=b|x=",
        ":path=/|:scheme=https|:method=GET|host=h",
        ":method=OPTIONS|:scheme=http|:path=*|:authority=h",
        ":method=CONNECT|:authority=h:80",
    };

    for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++) {
        cr_assert(h2_header_check_finish(add(requests[i])), "%s", requests[i]);
    }
}

/*
 * Any text is accepted as :authority, because etcd clients send a URL there, or a name that their
 * resolver built from several endpoints.
 */
Test(h2_header_check, an_authority_may_be_any_text)
{
    cr_assert(h2_header_check_finish(
        add(":method=POST|:scheme=http|:path=/k|:authority=http://127.0.0.1:1")));
    cr_assert(h2_header_check_finish(
        add(":method=POST|:scheme=http|:path=/k|:authority=#initially=[h:1;h:2]")));
    cr_assert_not(
        h2_header_check_finish(add(":method=POST|:scheme=http|:path=/k|:authority=h\r\nx: y")));
}

Test(h2_header_check, invalid_headers_are_malformed)
{
    static const char *const requests[] = {
        "",
        ":scheme=http|:path=/k|:authority=h",
        ":method=GET|:path=/k|:authority=h",
        ":method=GET|:scheme=http|:authority=h",
        ":method=GET|:scheme=http|:path=/k",
        ":method=GET|:scheme=http|:path=|:authority=h",
        ":method=GET|:scheme=http|:path=k|:authority=h",
        ":method=GET|:scheme=http|:path=/k /l|:authority=h",
        ":method=GET|:scheme=http|:path=*|:authority=h",
        ":method=G T|:scheme=http|:path=/k|:authority=h",
        ":method=CONNECT|:scheme=http|:path=/k|:authority=h",
        ":method=CONNECT",
        GET "|:path=/l",
        GET "|:protocol=websocket",
        GET "|:status=200",
        ":method=GET|:scheme=http|:path=/k|x=y|:authority=h",
        GET "|X=y",
        GET "|x y=z",
        GET "|=z",
        GET "|x=y\nz",
        GET "|host=a|host=b",
        GET "|te=gzip",
        GET "|connection=close",
        GET "|keep-alive=5",
        GET "|proxy-connection=close",
        GET "|transfer-encoding=chunked",
        GET "|upgrade=h2c",
        POST "|content-length=3|content-length=3",
        POST "|content-length=",
        POST "|content-length=+3",
        POST "|content-length=3, 3",
        POST "|content-length=18446744073709551619",
    };

    for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++) {
        cr_assert_not(h2_header_check_finish(add(requests[i])), "%s", requests[i]);
    }
}

Test(h2_header_check, content_length_is_parsed)
{
    const struct h2_header_check *check = add(POST "|content-length=1048577");

    cr_assert(check->has_length);
    cr_assert_eq(check->length_bytes, 1048577);
    cr_assert_not(add(POST)->has_length);
}

Test(h2_header_check, trailers_may_not_contain_pseudo_headers)
{
    struct h2_header_check *check = add(POST);

    cr_assert(h2_header_check_finish(check));
    h2_header_check_add(check, (const uint8_t *)"x-sum", 5, (const uint8_t *)"1", 1);
    cr_assert_not(check->is_malformed);
    h2_header_check_add(check, (const uint8_t *)":path", 5, (const uint8_t *)"/", 1);
    cr_assert(check->is_malformed);
}

Test(h2_header_check, every_byte_of_a_long_value_is_checked_as_by_nghttp2)
{
    uint8_t value[19];

    for (size_t at = 0; at < sizeof(value); at++) {
        for (unsigned byte = 0; byte <= UINT8_MAX; byte++) {
            struct h2_header_check check = {0};

            memset(value, at % 2 == 0 ? ' ' : '~', sizeof(value));
            value[at] = (uint8_t)byte;
            h2_header_check_add(&check, (const uint8_t *)"token", 5, value, sizeof(value));
            cr_assert_eq(check.is_malformed, nghttp2_check_header_value(value, sizeof(value)) == 0);
        }
    }
}
