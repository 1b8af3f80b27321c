/*
 * The encoding of a state check, in which the members compare a hash of their state at one log
 * index. MS_COMMAND_STATE_CHECK uses this encoding for its body. The state machine also uses it to
 * store the latest check (storaged/state_machine/state_check.h).
 *
 * A command with round 0 begins a check among the listed members. It also raises an alarm for each
 * member that has the MS_CHECK_DIVERGED flag. A command with a nonzero round reports the hashes of
 * the listed members for that round.
 */
#ifndef METASTORE_COMMON_KV_STATE_CHECK_H
#define METASTORE_COMMON_KV_STATE_CHECK_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"

#define MS_CHECK_HEADER_BYTES 16
#define MS_CHECK_MEMBER_BYTES 24
#define MS_CHECK_BYTES_MAX (MS_CHECK_HEADER_BYTES + MS_STATUS_MEMBERS_MAX * MS_CHECK_MEMBER_BYTES)

/*
 * The hash that a member of release 0.3.0 or earlier reports if it cannot read its own state. It
 * never counts as matching another hash.
 */
#define MS_CHECK_UNREADABLE 0

enum ms_check_flag {
    MS_CHECK_VOTER = 1,
    MS_CHECK_REPORTED = 2, /* the member has reported its hash for this state check */
    /*
     * the member's state was copied from another member's snapshot, and no state check has
     * confirmed it since
     */
    MS_CHECK_COPY = 4,
    /*
     * the member failed its last conclusive state check, or it has stopped serving so that its
     * state can be repaired
     */
    MS_CHECK_DIVERGED = 8,
};

struct ms_check_member {
    node_id id;
    uint64_t hash;
    uint32_t flags; /* a set of enum ms_check_flag */
    /*
     * CPU time that the member needed for its last hash; slower hashing makes state checks less
     * frequent
     */
    uint32_t cpu_ms;
};

struct ms_check {
    raft_index round; /* the log index of the command that began the check */
    /*
     * true if the voters reported different hashes, and no majority established which hash is
     * correct; false in a command
     */
    bool disputed;
    size_t count;
    struct ms_check_member members[MS_STATUS_MEMBERS_MAX];
};

/*
 * Returns true if len_bytes is a valid length for an encoded state check. Any bytes of such a
 * length can be decoded, so the content needs no validation.
 */
bool ms_check_length_is_valid(size_t len_bytes);

/* Encodes a state check, which must list at least one member. Returns the encoded length. */
size_t ms_check_encode(const struct ms_check *check, uint8_t dst[MS_CHECK_BYTES_MAX]);

/* Decodes a state check. len_bytes must have passed ms_check_length_is_valid(). */
void ms_check_decode(const uint8_t *data, size_t len_bytes, struct ms_check *out);

/* Returns the index of a member in check->members, or check->count if the member is not listed. */
size_t ms_check_find(const struct ms_check *check, node_id id);

#endif
