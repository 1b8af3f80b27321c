/*
 * Tests the format of REST error responses.
 */
#include "apid/http/response.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/ipc/member_request.h"

Test(response, errors_have_constant_json)
{
    struct response response = response_error(API_ERROR_KEY_TOO_LONG);
    const char *body = "{\"error\":\"the key is longer than 8192 bytes\",\"code\":414}\n";

    cr_assert_eq(response.status, 414);
    cr_assert_eq(response.body_bytes, strlen(body));
    cr_assert_arr_eq(response.body, body, strlen(body));
    cr_assert_str_eq(response_error(API_ERROR_KEY_METHOD).allow, "GET, HEAD, PUT, PATCH, DELETE");
    cr_assert_str_eq(response_error(API_ERROR_ENDPOINT_METHOD).allow, "GET, HEAD");
    cr_assert(response_error(API_ERROR_NO_LEADER).retry_after);
    cr_assert_not(response_error(API_ERROR_WRITE_TIMEOUT).retry_after);
}

static void expect_error_body(int status, const char *text, const char *body)
{
    char buf[256];
    struct response response =
        response_error_with_text(status, text, strlen(text), buf, sizeof(buf));

    cr_assert_eq(response.status, status);
    cr_assert_eq(response.retry_after, status == 503);
    cr_assert_eq(response.body_bytes, strlen(body), "%.*s", (int)response.body_bytes, buf);
    cr_assert_arr_eq(response.body, body, strlen(body));
}

/* The error text can come from another node, so it can contain any bytes. */
Test(response, arbitrary_error_text_is_escaped_as_json)
{
    char worst[40];
    char buf[RESPONSE_ERROR_TEXT_BYTES(sizeof(worst))];

    expect_error_body(404, "there is no member 7",
                      "{\"error\":\"there is no member 7\",\"code\":404}\n");
    expect_error_body(503, "", "{\"error\":\"Service Unavailable\",\"code\":503}\n");
    expect_error_body(409, "a\"b\\c\n\x7f\xc3", "{\"error\":\"a\\\"b\\\\c???\",\"code\":409}\n");
    memset(worst, '"', sizeof(worst));
    cr_assert_leq(response_error_with_text(409, worst, sizeof(worst), buf, sizeof(buf)).body_bytes,
                  sizeof(buf));
}

Test(response, every_error_has_a_reason_phrase)
{
#define CHECK_REASON(name, status, text_) \
    cr_assert_str_neq(response_reason_phrase(status), "Unknown", "%d has no phrase", status);
    API_ERROR_LIST(CHECK_REASON)
#undef CHECK_REASON
#define CHECK_CODE(name, number, status) \
    cr_assert_str_neq(response_reason_phrase(status), "Unknown", "%d has no phrase", status);
    MS_MEMBER_CODE_LIST(CHECK_CODE)
#undef CHECK_CODE
}

Test(response, libh2o_errors_keep_their_status)
{
    static const int statuses[] = {400, 404, 413, 417, 431, 503};

    for (size_t i = 0; i < sizeof(statuses) / sizeof(statuses[0]); i++) {
        cr_assert_eq(response_error(response_error_of_status(statuses[i])).status, statuses[i]);
    }
    cr_assert_eq(response_error_of_status(502), API_ERROR_INTERNAL);
}
