/*
 * Tests the detection of HTTP/1 requests with an ambiguous body length or Host.
 */
#include "apid/http/framing.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(text, is_http_1_1) framing_check((text), strlen(text), (is_http_1_1))

Test(framing, ordinary_requests_are_valid)
{
    cr_assert_eq(CHECK("GET /k HTTP/1.1\r\nHost: h\r\n\r\n", true), FRAMING_VALID);
    cr_assert_eq(CHECK("GET /k HTTP/1.1\nhost:\n\n", true), FRAMING_VALID);
    cr_assert_eq(CHECK("\r\nGET /k HTTP/1.1\r\nHOST: h\r\n\r\n", true), FRAMING_VALID);
    cr_assert_eq(CHECK("GET /k HTTP/1.0\r\n\r\n", false), FRAMING_VALID);
    cr_assert_eq(CHECK("PUT /k HTTP/1.0\nContent-Length:3 \ncontent-length: 3\n\n", false),
                 FRAMING_VALID);
    cr_assert_eq(CHECK("PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabc", true),
                 FRAMING_VALID);
    cr_assert_eq(
        CHECK("PUT /k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", true),
        FRAMING_VALID);
    cr_assert_eq(CHECK("PUT /k HTTP/1.1\r\nHost: h\r\nContent-Lengthy: 3\r\nContent-Length-: 3\r\n"
                       "Hostess: x\r\nContent-Length: 3\r\n\r\n",
                       true),
                 FRAMING_VALID);
}

Test(framing, body_is_not_scanned)
{
    cr_assert_eq(CHECK("PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 20\r\n\r\n"
                       "Host: h\r\nContent-Length: 4\r\n",
                       true),
                 FRAMING_VALID);
}

Test(framing, conflicting_length_headers_are_detected)
{
    static const char *const requests[] = {
        "PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\n",
        "PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\ncontent-length: 03\r\n\r\n",
        "PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n",
        "PUT /k HTTP/1.1\r\nTRANSFER-ENCODING: chunked\r\nHost: h\r\nContent-Length: 3\r\n\r\n",
        "PUT /k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: x\r\nTransfer-Encoding: chunked\r\n\r\n",
        "\nPUT /k HTTP/1.1\nHost: h\nContent-Length:3\nContent-Length:3\nContent-Length:\n\n",
    };

    for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++) {
        cr_assert_eq(CHECK(requests[i], true), FRAMING_LENGTH, "%s", requests[i]);
    }
    cr_assert_eq(CHECK("PUT /k HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", false),
                 FRAMING_LENGTH);
}

Test(framing, folded_header_is_detected)
{
    cr_assert_eq(CHECK("PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n 0\r\n\r\n", true),
                 FRAMING_FOLDED);
}

Test(framing, missing_or_duplicate_host_is_detected)
{
    cr_assert_eq(CHECK("GET /k HTTP/1.1\r\n\r\n", true), FRAMING_HOST);
    cr_assert_eq(CHECK("GET /k HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", true), FRAMING_HOST);
    cr_assert_eq(CHECK("GET /k HTTP/1.0\r\nHost: a\r\nhost: a\r\n\r\n", false), FRAMING_HOST);
    cr_assert_eq(CHECK("GET /k HTTP/1.1\r\n\r\nHost: in-the-body\r\n", true), FRAMING_HOST);
}

/*
 * libh2o passes only complete headers to the framing check, but the check must never read past its
 * input even if the headers are truncated.
 */
Test(framing, truncated_headers_are_not_overread)
{
    static const char request[] = "PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\n";

    for (size_t cut = 0; cut < sizeof(request); cut++) {
        char *copy = malloc(cut > 0 ? cut : 1);

        cr_assert_not_null(copy);
        memcpy(copy, request, cut);
        (void)framing_check(copy, cut, true);
        free(copy);
    }
}
