#include "apid/auth/token.h"

#include "common/base/le.h"

#define TOKEN_FORMAT 1

void token_sign(const struct token_claims *claims,
                const uint8_t secret_key[crypto_sign_SECRETKEYBYTES], char text[TOKEN_TEXT_BYTES])
{
    uint8_t encoded[TOKEN_BYTES] = {TOKEN_FORMAT};

    ms_le_put_u64(encoded + 1, claims->cluster_id);
    ms_le_put_u32(encoded + 9, claims->key_id);
    ms_le_put_u32(encoded + 13, claims->user);
    ms_le_put_u64(encoded + 17, claims->expires_ms);
    /* Signing cannot fail. */
    (void)crypto_sign_detached(encoded + TOKEN_CLAIMS_BYTES, NULL, encoded, TOKEN_CLAIMS_BYTES,
                               secret_key);
    (void)sodium_bin2base64(text, TOKEN_TEXT_BYTES, encoded, sizeof(encoded),
                            sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

bool token_parse(struct ms_bytes text, struct token *out)
{
    size_t len_bytes;

    if (text.len_bytes != TOKEN_TEXT_BYTES - 1 ||
        sodium_base642bin(out->encoded, sizeof(out->encoded), ms_bytes_chars(text), text.len_bytes,
                          NULL, &len_bytes, NULL, sodium_base64_VARIANT_URLSAFE_NO_PADDING) != 0 ||
        len_bytes != TOKEN_BYTES || out->encoded[0] != TOKEN_FORMAT) {
        return false;
    }
    out->claims = (struct token_claims){.cluster_id = ms_le_get_u64(out->encoded + 1),
                                        .key_id = ms_le_get_u32(out->encoded + 9),
                                        .user = ms_le_get_u32(out->encoded + 13),
                                        .expires_ms = ms_le_get_u64(out->encoded + 17),
                                        .id = ms_le_get_u64(out->encoded + TOKEN_CLAIMS_BYTES)};
    return true;
}

bool token_is_signed_by(const struct token *token,
                        const uint8_t public_key[crypto_sign_PUBLICKEYBYTES])
{
    return crypto_sign_verify_detached(token->encoded + TOKEN_CLAIMS_BYTES, token->encoded,
                                       TOKEN_CLAIMS_BYTES, public_key) == 0;
}
