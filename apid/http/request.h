/*
 * A raw HTTP request, as the HTTP layer passes it to an API front end.
 */
#ifndef METASTORE_APID_HTTP_REQUEST_H
#define METASTORE_APID_HTTP_REQUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "apid/http/framing.h"

/* An unparsed part of a request. `data` is NULL if the part is absent. */
struct request_text {
    const char *data;
    size_t len_bytes;
};

/* Returns true if `text` starts with `prefix`, which must not be empty. */
static inline bool request_text_starts_with(struct request_text text, const char *prefix)
{
    return text.len_bytes >= strlen(prefix) && memcmp(text.data, prefix, strlen(prefix)) == 0;
}

/* If *text starts with `prefix`, which must not be empty, removes the prefix and returns true. */
static inline bool request_text_skip(struct request_text *text, const char *prefix)
{
    if (!request_text_starts_with(*text, prefix)) {
        return false;
    }
    text->data += strlen(prefix);
    text->len_bytes -= strlen(prefix);
    return true;
}

/* Returns true if `text` equals `word`, which must not be empty. */
static inline bool request_text_equals(struct request_text text, const char *word)
{
    return text.len_bytes == strlen(word) && memcmp(text.data, word, strlen(word)) == 0;
}

/*
 * Returns the part of *text before the first `separator`, and advances *text past that separator.
 * If there is no separator, returns all of *text and sets *text to empty.
 */
static inline struct request_text request_text_split(struct request_text *text, char separator)
{
    const char *at = memchr(text->data, separator, text->len_bytes);
    const struct request_text part = {
        .data = text->data, .len_bytes = at != NULL ? (size_t)(at - text->data) : text->len_bytes};
    const size_t used_bytes = part.len_bytes + (at != NULL);

    text->data += used_bytes;
    text->len_bytes -= used_bytes;
    return part;
}

/* Returns true if `path`, which has no query string, is /ui or lies under /ui/. */
static inline bool request_is_console_path(struct request_text path)
{
    return request_text_skip(&path, "/ui") && (path.len_bytes == 0 || path.data[0] == '/');
}

/*
 * The address of a client. Only the first 64 bits of an IPv6 address are kept, because one host can
 * own all addresses that share those bits. On a Unix-domain socket, each local user counts as one
 * address.
 */
struct http_address {
    uint8_t bytes[16];
};

struct request_input {
    struct request_text method;
    struct request_text target; /* Path and query string, not percent-decoded. */
    struct request_text if_match;
    struct request_text if_none_match;
    /* The request has more than one If-Match header; if_match holds only the last. */
    bool if_match_repeated;
    bool if_none_match_repeated;
    struct request_text content_type;
    uint64_t timeout_ms; /* Client timeout from the grpc-timeout header, or 0 if there is none. */
    bool has_content_range;
    bool is_encoded; /* The request has a Content-Encoding other than "identity". */
    enum framing_defect framing;
    struct request_text body;
    bool is_too_large; /* The body exceeded the size limit and was discarded. */
    bool is_partial;   /* The body has not arrived yet and will be streamed; see http_stream(). */
};

#endif
