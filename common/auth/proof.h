/*
 * Lets a member prove that it belongs to a cluster, before a client gives it a password.
 *
 * The members derive one Ed25519 key from root's password hash, whose random salt makes it a secret
 * that they all share. A client gets the public key from a member that it trusts. A proof signs the
 * client's challenge and the member's ID, so it can be neither replayed nor fetched from another
 * member.
 */
#ifndef METASTORE_COMMON_AUTH_PROOF_H
#define METASTORE_COMMON_AUTH_PROOF_H

#include "common/auth/state.h"

#define MS_PROOF_CHALLENGE_BYTES 32
#define MS_PROOF_KEY_BYTES       32
#define MS_PROOF_SIGNATURE_BYTES 64

struct ms_proof {
    uint8_t key[MS_PROOF_KEY_BYTES];
    uint8_t signature[MS_PROOF_SIGNATURE_BYTES];
};

/* Fills in *out. Returns false if there is no secret, because root has no password. */
bool ms_proof_sign(const struct ms_auth *auth, node_id member,
                   const uint8_t challenge[static MS_PROOF_CHALLENGE_BYTES], struct ms_proof *out);

/* Returns true if proof->signature was made by `member`, with the secret of proof->key. */
bool ms_proof_verify(const struct ms_proof *proof, node_id member,
                     const uint8_t challenge[static MS_PROOF_CHALLENGE_BYTES]);

#endif
