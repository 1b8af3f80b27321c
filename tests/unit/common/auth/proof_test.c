/*
 * Tests the proof that a member belongs to a cluster.
 */
#include "common/auth/proof.h"

#include <criterion/criterion.h>
#include <string.h>

static const uint8_t challenge[MS_PROOF_CHALLENGE_BYTES] = {1};

/* Signs as member 7 of a cluster in which root has this hash. */
static bool sign(const char *hash, struct ms_proof *out)
{
    const struct ms_auth_change root = {MS_AUTH_ADD_USER, .name = MS_AUTH_ROOT,
                                        .argument = ms_bytes_of_text(hash)};
    enum ms_result_code code;
    struct ms_auth auth;
    bool is_signed;

    ms_auth_init(&auth);
    cr_assert_not(ms_proof_sign(&auth, 7, challenge, out));
    cr_assert_eq(ms_auth_apply(&auth, &root, 1, &ms_auth_no_records, &code), MS_OK);
    is_signed = ms_proof_sign(&auth, 7, challenge, out);
    ms_auth_fini(&auth);
    return is_signed;
}

Test(proof, holds_only_for_its_member_challenge_and_cluster)
{
    struct ms_proof proof;
    struct ms_proof foreign;

    cr_assert(sign("one", &proof));
    cr_assert(ms_proof_verify(&proof, 7, challenge));
    cr_assert_not(ms_proof_verify(&proof, 8, challenge));
    cr_assert_not(ms_proof_verify(&proof, 7, (uint8_t[MS_PROOF_CHALLENGE_BYTES]){2}));
    cr_assert(sign("two", &foreign));
    memcpy(foreign.key, proof.key, sizeof(proof.key));
    cr_assert_not(ms_proof_verify(&foreign, 7, challenge));
}

Test(proof, needs_a_password_of_root)
{
    cr_assert_not(sign("", &(struct ms_proof){0}));
}
