#include "supervisor/ctl/client/identity.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/kv/revision_jump.h"

/* How far the clock of the machine that restores a cluster may be ahead of this one's. */
#define SKEW_MS 60000

int identity_parse(const struct v3_identify_response *response, struct identity *out,
                   struct ms_err *err)
{
    if (response->header == NULL || response->members.count > MS_STATUS_MEMBERS_MAX) {
        return ms_err_set(err, MS_EPROTO, 0, "the server sent an invalid identity");
    }
    *out = (struct identity){.cluster_id = response->header->cluster_id,
                             .member_id = response->header->member_id,
                             .term = response->header->raft_term,
                             .source_id = response->source_cluster_id,
                             .has_proof = response->key.len_bytes == MS_PROOF_KEY_BYTES &&
                                          response->signature.len_bytes == MS_PROOF_SIGNATURE_BYTES,
                             .member_count = response->members.count};
    for (size_t i = 0; i < out->member_count; i++) {
        out->members[i] = response->members.items[i];
    }
    if (out->has_proof) {
        memcpy(out->proof.key, response->key.data, MS_PROOF_KEY_BYTES);
        memcpy(out->proof.signature, response->signature.data, MS_PROOF_SIGNATURE_BYTES);
    }
    return MS_OK;
}

uint64_t identity_tag_of(const struct identity *identity, node_id member)
{
    for (size_t i = 0; i < identity->member_count; i++) {
        if (identity->members[i].id == member) {
            return identity->members[i].tag;
        }
    }
    return 0;
}

/* A new member may reuse the id of a removed one, so one equal tag outweighs any that differ. */
static bool has_other_members(const struct identity *known, const struct identity *found)
{
    bool differs = false;

    for (size_t i = 0; i < found->member_count; i++) {
        const uint64_t tag = identity_tag_of(known, found->members[i].id);

        if (tag != 0 && found->members[i].tag == tag) {
            return false;
        }
        differs |= tag != 0 && found->members[i].tag != 0;
    }
    return differs;
}

/* A restore sets the term to the reading of the revision clock. */
static bool was_restored_since(const struct identity *found, uint64_t wall_ms)
{
    return wall_ms != 0 && found->term >= MS_REVISION_CLOCK_MS_MIN &&
           found->term >= ms_revision_clock_ms(wall_ms) &&
           found->term <= ms_revision_clock_ms(ms_clock_wall_ms() + SKEW_MS);
}

int identity_check(const struct identity *known, const struct identity *found, const char *url,
                   struct ms_err *err)
{
    if (known->cluster_id == 0 || found->cluster_id == 0 || found->source_id == known->cluster_id ||
        known->source_id == found->cluster_id ||
        was_restored_since(found, known->follows_restore_ms)) {
        return MS_OK;
    }
    if (found->cluster_id != known->cluster_id) {
        return ms_err_set(err, MS_EPROTO, 0,
                          "%s belongs to cluster %" PRIx64 " instead of %" PRIx64, url,
                          found->cluster_id, known->cluster_id);
    }
    if (has_other_members(known, found)) {
        return ms_err_set(err, MS_EPROTO, 0,
                          "%s belongs to another cluster that also has the ID %" PRIx64, url,
                          found->cluster_id);
    }
    return MS_OK;
}
