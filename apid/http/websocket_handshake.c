#include "apid/http/websocket_handshake.h"

#include <string.h>

#include <openssl/sha.h>

#include "apid/http/exchange.h"
#include "apid/http/headers.h"
#include "common/base/base64.h"

#define KEY_BYTES      16
#define KEY_TEXT_BYTES ((size_t)MS_BASE64_ENCODED_BYTES(KEY_BYTES))
#define KEY_SUFFIX     "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

/* A browser cannot set headers, so it offers the subprotocols "Bearer" and its token. */
#define BEARER "Bearer"

static void add(h2o_mem_pool_t *pool, h2o_headers_t *headers, const char *name,
                struct ms_bytes value)
{
    h2o_add_header_by_str(pool, headers, name, strlen(name), 0, NULL,
                          h2o_strdup(pool, ms_bytes_chars(value), value.len_bytes).base,
                          value.len_bytes);
}

/* Returns true if the first subprotocol is BEARER, and sets *token to what follows it. */
static bool offers_bearer(struct http_exchange *handshake, struct ms_bytes *token)
{
    struct ms_bytes protocols = http_header(handshake, "sec-websocket-protocol");

    if (protocols.data == NULL ||
        !ms_bytes_equal_text(framing_trim(ms_bytes_split(&protocols, ',')), BEARER)) {
        return false;
    }
    *token = framing_trim(protocols);
    return true;
}

bool websocket_handshake_accept(h2o_req_t *request, struct http_exchange *handshake)
{
    const struct ms_bytes key = http_header(handshake, "sec-websocket-key");
    struct ms_bytes token;
    uint8_t hashed[KEY_TEXT_BYTES + sizeof(KEY_SUFFIX)];
    uint8_t digest[SHA_DIGEST_LENGTH];
    char proof[MS_BASE64_ENCODED_BYTES(SHA_DIGEST_LENGTH)];
    size_t key_bytes;

    if (!ms_bytes_equal_text(handshake->method, "GET") || handshake->is_http_1_0 ||
        request->entity.len > 0 ||
        !ms_bytes_equal_text(http_header(handshake, "sec-websocket-version"), "13") ||
        key.len_bytes != KEY_TEXT_BYTES ||
        !ms_base64_decode(ms_bytes_chars(key), key.len_bytes, hashed, &key_bytes) ||
        key_bytes != KEY_BYTES) {
        return false;
    }
    memcpy(mempcpy(hashed, key.data, KEY_TEXT_BYTES), KEY_SUFFIX, sizeof(KEY_SUFFIX));
    if (SHA1(hashed, sizeof(hashed) - 1, digest) == NULL) {
        return false;
    }
    request->res.status = 101;
    request->res.reason = "Switching Protocols";
    add(&request->pool, &request->res.headers, "upgrade", MS_BYTES_LITERAL("websocket"));
    add(&request->pool, &request->res.headers, "sec-websocket-accept",
        ms_bytes_of(proof, ms_base64_encode(digest, sizeof(digest), proof)));
    if (offers_bearer(handshake, &token)) {
        add(&request->pool, &request->res.headers, "sec-websocket-protocol",
            MS_BYTES_LITERAL(BEARER));
    }
    return true;
}

/* Returns the value of the cookie "token", or no bytes. */
static struct ms_bytes token_in_cookies(struct ms_bytes cookies)
{
    while (cookies.len_bytes > 0) {
        struct ms_bytes cookie = framing_trim(ms_bytes_split(&cookies, ';'));

        if (ms_bytes_skip(&cookie, "token=")) {
            return ms_bytes_skip(&cookie, "\"") ? ms_bytes_split(&cookie, '"') : cookie;
        }
    }
    return (struct ms_bytes){0};
}

size_t websocket_handshake_copy_headers(struct http_exchange *handshake, bool is_foreign,
                                        h2o_mem_pool_t *pool, h2o_headers_t *out)
{
    const struct ms_bytes cookie = token_in_cookies(http_header(handshake, "cookie"));
    struct ms_bytes token;
    size_t size_bytes = 0;

    /* http_credentials() prefers the header "token", and then the first "authorization". */
    if (offers_bearer(handshake, &token) && token.len_bytes > 0) {
        add(pool, out, "token", token);
    }
    for (size_t i = 0; i < handshake->headers->size; i++) {
        const h2o_header_t *header = &handshake->headers->entries[i];

        if (!is_foreign || header->name != &H2O_TOKEN_AUTHORIZATION->buf) {
            add(pool, out, h2o_strdup(pool, header->name->base, header->name->len).base,
                http_text_of(header->value));
        }
    }
    if (!is_foreign && cookie.len_bytes > 0) {
        add(pool, out, "authorization", cookie);
    }
    for (size_t i = 0; i < out->size; i++) {
        size_bytes += out->entries[i].name->len + out->entries[i].value.len;
    }
    return size_bytes;
}
