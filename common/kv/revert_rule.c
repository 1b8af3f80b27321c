#include "common/kv/revert_rule.h"

static bool is_as_wanted(const struct v3_revert_facts *facts)
{
    if (!facts->existed || !facts->exists) {
        return facts->existed == facts->exists;
    }
    return facts->has_old_value &&
           (facts->lease == facts->old_lease || (facts->has_lost_lease && facts->lease == 0));
}

enum v3_revert_decision ms_revert_decide(const struct v3_revert_facts *facts)
{
    if (is_as_wanted(facts)) {
        return V3_DECISION_NOTHING;
    }
    if (facts->kind == V3_REVERT_DELETIONS) {
        if (!facts->existed) {
            return V3_DECISION_NOTHING;
        }
        if (facts->exists && !facts->is_being_deleted) {
            return facts->is_recreated ? V3_DECISION_SKIP_RECREATED : V3_DECISION_NOTHING;
        }
    }
    /* Without its lease, the key would never expire. */
    if (facts->has_lost_lease && !facts->drops_lost_leases) {
        return V3_DECISION_SKIP_LOST_LEASE;
    }
    if (facts->kind == V3_REVERT_ONE_REVISION && facts->has_newer_change) {
        return V3_DECISION_CONFLICT;
    }
    if (!facts->existed) {
        return V3_DECISION_DELETE;
    }
    return facts->exists ? V3_DECISION_UPDATE : V3_DECISION_CREATE;
}
