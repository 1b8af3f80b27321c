/*
 * Finds the entries that are committed because the directories of a quorum have them.
 *
 * None of these members needs to know that. The one that acknowledged a write may be gone, or a
 * power failure may have lost its commit hint (storaged/log/commit_hint.h).
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_QUORUM_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_QUORUM_H

#include <stddef.h>

#include "common/base/types.h"
#include "common/node/conf_state.h"

/* A zeroed struct has no logs. */
struct restore_quorum {
    uint64_t size; /* The largest quorum that any of the members knows. */
    size_t count;
    node_id members[MS_STATUS_MEMBERS_MAX];
    struct ms_log_position ends[MS_STATUS_MEMBERS_MAX];
};

/*
 * Notes where the log of a member ends. `size` is the number of voters that commit an entry, as far
 * as that member knows, or 0 if its log does not count. Each member counts once.
 */
void restore_quorum_add(struct restore_quorum *quorum, node_id member, uint64_t size,
                        struct ms_log_position end);

/* Returns the last entry that is in a quorum of logs that all end in its term, or zeros. */
struct ms_log_position restore_quorum_committed(const struct restore_quorum *quorum);

#endif
