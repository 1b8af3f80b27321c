/*
 * Authentication tokens, signed with Ed25519.
 *
 * A node generates a key pair when it starts. The secret key stays in the memory of the supervisor
 * and the apids, so tokens cannot be forged from a log, a snapshot or a backup. The public key is
 * added to the replicated auth state, so every member can verify the token, even after the node has
 * stopped.
 *
 * A token is the URL-safe base64 encoding, without padding, of the claims and their signature.
 */
#ifndef METASTORE_APID_AUTH_TOKEN_H
#define METASTORE_APID_AUTH_TOKEN_H

#include <sodium.h>

#include "common/base/bytes.h"

#define TOKEN_CLAIMS_BYTES 25
#define TOKEN_BYTES        (TOKEN_CLAIMS_BYTES + crypto_sign_BYTES)

/* Size of a buffer for the text of a token, including the terminating NUL. */
#define TOKEN_TEXT_BYTES \
    sodium_base64_ENCODED_LEN(TOKEN_BYTES, sodium_base64_VARIANT_URLSAFE_NO_PADDING)

struct token_claims {
    uint64_t cluster_id;
    uint32_t key_id;     /* ID of the public key's row in the auth state */
    uint32_t user;       /* ID of the user's row in the auth state */
    uint64_t expires_ms; /* Unix time of the first expiry; use extends it */
    uint64_t id; /* the start of the signature, which is as good as random; set by token_parse() */
};

struct token {
    struct token_claims claims; /* not trustworthy until token_is_signed_by() has returned true */
    uint8_t encoded[TOKEN_BYTES];
};

/* Writes the signed token for `claims` to `text`. */
void token_sign(const struct token_claims *claims,
                const uint8_t secret_key[crypto_sign_SECRETKEYBYTES], char text[TOKEN_TEXT_BYTES]);

/* Decodes a token without verifying it. Returns false if the text is not a token. */
bool token_parse(struct ms_bytes text, struct token *out);

/*
 * Returns true if the token's signature is valid. The check is slow: it costs about as much time as
 * serving several requests.
 */
bool token_is_signed_by(const struct token *token,
                        const uint8_t public_key[crypto_sign_PUBLICKEYBYTES]);

#endif
