/*
 * Tests the parser of HTTP/1 request lines and headers.
 */
#include "apid/http/request_parser.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/base/bytes.h"

static struct {
    const char *method;
    const char *target;
    size_t method_bytes;
    size_t target_bytes;
    int minor_version;
    struct phr_header headers[4];
    size_t header_count;
} parsed;

static int parse(const char *text, size_t len_bytes, size_t seen_bytes)
{
    parsed.header_count = sizeof(parsed.headers) / sizeof(parsed.headers[0]);
    return phr_parse_request(text, len_bytes, &parsed.method, &parsed.method_bytes, &parsed.target,
                             &parsed.target_bytes, &parsed.minor_version, parsed.headers,
                             &parsed.header_count, seen_bytes);
}

Test(request_parser, values_lose_their_blanks)
{
    static const char text[] = "\r\nPUT /\xd0\xba HTTP/1.1\r\nA: \t b c \t\r\nD: \r\n\r\nbody";

    cr_assert_eq(parse(text, strlen(text), 0), (int)(strlen(text) - strlen("body")));
    cr_assert(ms_bytes_equal_text(ms_bytes_of(parsed.method, parsed.method_bytes), "PUT"));
    cr_assert(ms_bytes_equal_text(ms_bytes_of(parsed.target, parsed.target_bytes), "/\xd0\xba"));
    cr_assert(parsed.minor_version == 1 && parsed.header_count == 2);
    cr_assert(ms_bytes_equal_text(
        ms_bytes_of(parsed.headers[0].value, parsed.headers[0].value_bytes), "b c"));
    cr_assert_eq(parsed.headers[1].value_bytes, 0);
}

Test(request_parser, a_request_may_be_cut_anywhere)
{
    static const char *const texts[] = {"GET / HTTP/1.0\r\n\r\n", "\nGET / HTTP/1.0\n\n",
                                        "\r\nGET / HTTP/1.1\r\nA: b\n\r\n"};

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        const size_t len_bytes = strlen(texts[i]);

        for (size_t cut = 0; cut < len_bytes; cut++) {
            cr_assert_eq(parse(texts[i], cut, 0), REQUEST_PARSER_INCOMPLETE, "%zu, %zu", i, cut);
            cr_assert_eq(parse(texts[i], len_bytes, cut), (int)len_bytes, "%zu, %zu", i, cut);
        }
    }
}

Test(request_parser, an_invalid_request_line_is_rejected_at_once)
{
    static const char *const texts[] = {
        " GET",         "GET  ",          "GET\t/",          "GET /\r\n",
        "GET /a b",     "GET / HTTP/2.0", "GET / HTTP/1.11", "GET / HTTP/1.1\r ",
        "GET / http/1", "\r\n\r\nGET",    "\rGET",           "\x16\x03\x01",
        "GET /\x7f"};

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        cr_assert_eq(parse(texts[i], strlen(texts[i]), 0), REQUEST_PARSER_INVALID, "%zu", i);
    }
}
