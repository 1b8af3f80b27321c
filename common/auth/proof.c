#include "common/auth/proof.h"

#include <sodium.h>

static_assert(MS_PROOF_KEY_BYTES == crypto_sign_PUBLICKEYBYTES &&
                  MS_PROOF_SIGNATURE_BYTES == crypto_sign_BYTES,
              "a proof uses Ed25519");

/* Writes the message that is signed. Hashing into a buffer of a valid size cannot fail. */
static void make_statement(node_id member, const uint8_t challenge[static MS_PROOF_CHALLENGE_BYTES],
                           uint8_t dst[static crypto_generichash_BYTES])
{
    uint8_t id[sizeof(member)];
    struct ms_wire wire = ms_wire_writer(id, sizeof(id));

    MS_WIRE_U64(&wire, &member);
    (void)crypto_generichash(dst, crypto_generichash_BYTES, id, sizeof(id), challenge,
                             MS_PROOF_CHALLENGE_BYTES);
}

bool ms_proof_sign(const struct ms_auth *auth, node_id member,
                   const uint8_t challenge[static MS_PROOF_CHALLENGE_BYTES], struct ms_proof *out)
{
    const struct ms_auth_row *root = ms_auth_find(auth, MS_AUTH_ADD_USER, MS_AUTH_ROOT);
    uint8_t statement[crypto_generichash_BYTES];
    uint8_t secret_key[crypto_sign_SECRETKEYBYTES];
    uint8_t seed[crypto_sign_SEEDBYTES];

    if (root == NULL || root->value.argument.len_bytes == 0) {
        return false;
    }
    make_statement(member, challenge, statement);
    /* These calls cannot fail. */
    (void)crypto_generichash(seed, sizeof(seed), root->value.argument.data,
                             root->value.argument.len_bytes, NULL, 0);
    (void)crypto_sign_seed_keypair(out->key, secret_key, seed);
    (void)crypto_sign_detached(out->signature, NULL, statement, sizeof(statement), secret_key);
    return true;
}

bool ms_proof_verify(const struct ms_proof *proof, node_id member,
                     const uint8_t challenge[static MS_PROOF_CHALLENGE_BYTES])
{
    uint8_t statement[crypto_generichash_BYTES];

    make_statement(member, challenge, statement);
    return crypto_sign_verify_detached(proof->signature, statement, sizeof(statement),
                                       proof->key) == 0;
}
