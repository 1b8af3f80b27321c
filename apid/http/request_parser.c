#include "apid/http/request_parser.h"

#include <string.h>

#include "apid/http/framing.h"

/* libh2o's parser of header lines, whose header is not installed. */
int phr_parse_headers(const char *input, size_t len_bytes, struct phr_header *headers,
                      size_t *header_count, size_t seen_bytes);

/* The unread part of the request line. After a failure, `status` is not 0 and nothing is read. */
struct line {
    const char *at;
    const char *end;
    int status;
};

/* Consumes the next byte if it is from `first` to `last`. */
static bool accept(struct line *line, char first, char last)
{
    if (line->status == 0 && line->at == line->end) {
        line->status = REQUEST_PARSER_INCOMPLETE;
    }
    if (line->status != 0 || *line->at < first || *line->at > last) {
        return false;
    }
    line->at++;
    return true;
}

static void expect(struct line *line, char first, char last)
{
    if (!accept(line, first, last) && line->status == 0) {
        line->status = REQUEST_PARSER_INVALID;
    }
}

static void expect_line_end(struct line *line)
{
    (void)accept(line, '\r', '\r');
    expect(line, '\n', '\n');
}

/* Consumes the bytes up to a space, and that space. Returns their number. */
static size_t read_word(struct line *line, const char **word)
{
    const char *at = line->at;
    size_t len_bytes;

    while (at < line->end && (unsigned char)*at > ' ' && *at != '\x7f') {
        at++;
    }
    *word = line->at;
    len_bytes = (size_t)(at - line->at);
    line->at = at;
    expect(line, ' ', ' ');
    if (len_bytes == 0 && line->status == 0) {
        line->status = REQUEST_PARSER_INVALID;
    }
    return len_bytes;
}

/* Returns true if the input after seen_bytes completes an empty line. */
static bool may_have_ended(const char *input, size_t len_bytes, size_t seen_bytes)
{
    const size_t from = seen_bytes > 2 ? seen_bytes - 2 : 0;

    return memmem(input + from, len_bytes - from, "\n\r\n", 3) != NULL ||
           memmem(input + from, len_bytes - from, "\n\n", 2) != NULL;
}

int phr_parse_request(const char *input, size_t len_bytes, const char **method,
                      size_t *method_bytes, const char **target, size_t *target_bytes,
                      int *minor_version, struct phr_header *headers, size_t *header_count,
                      size_t seen_bytes)
{
    struct line line = {.at = input, .end = input + len_bytes};
    const char *version;
    int header_bytes;

    /* libh2o uses these outputs for the error response to an incomplete request. */
    *method = *target = NULL;
    *method_bytes = *target_bytes = 0;
    /* A request that arrives byte by byte must not be parsed once for each. */
    if (seen_bytes > 0 && !may_have_ended(input, len_bytes, seen_bytes)) {
        return REQUEST_PARSER_INCOMPLETE;
    }
    if (len_bytes > 0 && (*input == '\r' || *input == '\n')) {
        expect_line_end(&line); /* RFC 9112 2.2 */
    }
    *method_bytes = read_word(&line, method);
    *target_bytes = read_word(&line, target);
    for (const char *letter = "HTTP/1."; *letter != '\0'; letter++) {
        expect(&line, *letter, *letter);
    }
    version = line.at;
    expect(&line, '0', '9');
    expect_line_end(&line);
    if (line.status != 0) {
        return line.status;
    }
    *minor_version = *version - '0';
    header_bytes =
        phr_parse_headers(line.at, (size_t)(line.end - line.at), headers, header_count, 0);
    if (header_bytes < 0) {
        return header_bytes;
    }
    for (size_t i = 0; i < *header_count; i++) {
        headers[i].value_bytes =
            framing_trim(ms_bytes_of(headers[i].value, headers[i].value_bytes)).len_bytes;
    }
    return (int)(line.at - input) + header_bytes;
}
