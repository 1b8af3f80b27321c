/*
 * Tests the chunked decoder with valid and invalid input, split into parts of every size.
 */
#include "apid/http/chunked_decoder.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

/*
 * Decodes `text` in parts of `step` bytes, and returns the length of the decoded data in `buffer`.
 * Stores the decoder's last return value in *rest.
 */
static size_t decode(char *buffer, const char *text, size_t step, ssize_t *rest)
{
    struct phr_chunked_decoder decoder = {0};
    const size_t text_bytes = strlen(text);
    size_t data_bytes = 0;

    *rest = CHUNKED_DECODER_INCOMPLETE;
    for (size_t at = 0; at < text_bytes && *rest == CHUNKED_DECODER_INCOMPLETE; at += step) {
        size_t len_bytes = text_bytes - at < step ? text_bytes - at : step;

        memcpy(buffer + data_bytes, text + at, len_bytes);
        *rest = phr_decode_chunked(&decoder, buffer + data_bytes, &len_bytes);
        data_bytes += *rest == CHUNKED_DECODER_INVALID ? 0 : len_bytes;
    }
    return data_bytes;
}

static void check_data(const char *text, const char *data, const char *following)
{
    for (size_t step = 1; step <= strlen(text); step++) {
        char buffer[512] = "";
        ssize_t rest;
        size_t data_bytes = decode(buffer, text, step, &rest);

        cr_assert_geq(rest, 0, "%s by %zu: %zd", text, step, rest);
        cr_assert_eq(data_bytes, strlen(data), "%s by %zu", text, step);
        cr_assert_eq(memcmp(buffer, data, data_bytes), 0);
        cr_assert_eq(memcmp(buffer + data_bytes, following, (size_t)rest), 0, "%s by %zu", text,
                     step);
        if (step == strlen(text)) {
            cr_assert_eq((size_t)rest, strlen(following));
        }
    }
}

Test(chunked_decoder, decodes_data_and_preserves_following_bytes)
{
    check_data("0\r\n\r\n", "", "");
    check_data("5\r\nhello\r\n0\r\n\r\n", "hello", "");
    check_data("A\r\n0123456789\r\n1\r\n!\r\n000\r\n\r\nGET / HTTP/1.1\r\n", "0123456789!",
               "GET / HTTP/1.1\r\n");
    check_data("2;name=\"value\"\r\n\r\n\r\n1 ;x\r\nb\r\n0 \r\nTrailer: x\r\nMore: y\r\n\r\nnext",
               "\r\nb", "next");
}

Test(chunked_decoder, ambiguous_input_is_rejected)
{
    static const char *const texts[] = {
        "0x5\r\nhello\r\n0\r\n\r\n",
        "5x\r\nhello\r\n0\r\n\r\n",
        "5 5\r\nhello\r\n0\r\n\r\n",
        " 5\r\nhello\r\n0\r\n\r\n",
        "+5\r\nhello\r\n0\r\n\r\n",
        "-1\r\nhello\r\n0\r\n\r\n",
        "\r\nhello\r\n0\r\n\r\n",
        ";x\r\n\r\n",
        "5\nhello\r\n0\r\n\r\n",
        "5;x\nhello\r\n0\r\n\r\n",
        "5\rhello\r\n0\r\n\r\n",
        "5\r\nhello0\r\n\r\n",
        "5\r\nhello\n0\r\n\r\n",
        "4\r\nhello\r\n0\r\n\r\n",
        "0\r\n\n",
        "0\r\nx\n\r\n",
        "000000001\r\nx\r\n0\r\n\r\n",
        "fffffffffffffffff\r\n",
    };

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        for (size_t step = 1; step <= strlen(texts[i]); step++) {
            char buffer[512];
            ssize_t rest;

            (void)decode(buffer, texts[i], step, &rest);
            cr_assert_eq(rest, CHUNKED_DECODER_INVALID, "%s by %zu: %zd", texts[i], step, rest);
        }
    }
}

Test(chunked_decoder, overlong_lines_are_rejected)
{
    static char buffer[20000];
    char text[20000];
    ssize_t rest;

    (void)snprintf(text, sizeof(text), "1;%0*d", 200, 0);
    (void)decode(buffer, text, sizeof(text), &rest);
    cr_assert_eq(rest, CHUNKED_DECODER_INVALID);
    (void)snprintf(text, sizeof(text), "0\r\n%0*d", 8000, 0);
    (void)decode(buffer, text, sizeof(text), &rest);
    cr_assert_eq(rest, CHUNKED_DECODER_INCOMPLETE);
    (void)snprintf(text, sizeof(text), "0\r\n%0*d", 9000, 0);
    (void)decode(buffer, text, sizeof(text), &rest);
    cr_assert_eq(rest, CHUNKED_DECODER_INVALID);
}
