#include "apid/auth/token.h"

#include "common/base/wire.h"

#define TOKEN_FORMAT 1

static void wire_claims(struct ms_wire *wire, struct token_claims *claims)
{
    ms_wire_constant(wire, TOKEN_FORMAT, 1);
    MS_WIRE_U64(wire, &claims->cluster_id);
    MS_WIRE_U32(wire, &claims->key_id);
    MS_WIRE_U32(wire, &claims->user);
    MS_WIRE_U64(wire, &claims->expires_ms);
}

void token_sign(const struct token_claims *claims,
                const uint8_t secret_key[crypto_sign_SECRETKEYBYTES], char text[TOKEN_TEXT_BYTES])
{
    uint8_t encoded[TOKEN_BYTES];
    struct ms_wire wire = ms_wire_writer(encoded, TOKEN_CLAIMS_BYTES);

    wire_claims(&wire, (struct token_claims *)claims);
    /* Signing cannot fail. */
    (void)crypto_sign_detached(encoded + TOKEN_CLAIMS_BYTES, NULL, encoded, TOKEN_CLAIMS_BYTES,
                               secret_key);
    (void)sodium_bin2base64(text, TOKEN_TEXT_BYTES, encoded, sizeof(encoded),
                            sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

bool token_parse(struct ms_bytes text, struct token *out)
{
    struct ms_wire wire;
    size_t len_bytes;

    if (text.len_bytes != TOKEN_TEXT_BYTES - 1 ||
        sodium_base642bin(out->encoded, sizeof(out->encoded), ms_bytes_chars(text), text.len_bytes,
                          NULL, &len_bytes, NULL, sodium_base64_VARIANT_URLSAFE_NO_PADDING) != 0 ||
        len_bytes != TOKEN_BYTES) {
        return false;
    }
    wire = ms_wire_reader(out->encoded, len_bytes);
    wire_claims(&wire, &out->claims);
    MS_WIRE_U64(&wire, &out->claims.id);
    return !wire.has_failed;
}

bool token_is_signed_by(const struct token *token,
                        const uint8_t public_key[crypto_sign_PUBLICKEYBYTES])
{
    return crypto_sign_verify_detached(token->encoded + TOKEN_CLAIMS_BYTES, token->encoded,
                                       TOKEN_CLAIMS_BYTES, public_key) == 0;
}
