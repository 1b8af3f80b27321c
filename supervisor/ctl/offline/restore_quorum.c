#include "supervisor/ctl/offline/restore_quorum.h"

#include <sys/param.h>

void restore_quorum_add(struct restore_quorum *quorum, node_id member, uint64_t size,
                        struct ms_log_position end)
{
    size_t at = 0;

    while (at < quorum->count && quorum->members[at] != member) {
        at++;
    }
    if (size != 0 && at < MS_STATUS_MEMBERS_MAX) {
        quorum->members[at] = member;
        quorum->ends[at] = end;
        quorum->count = MAX(quorum->count, at + 1);
        /* A sole voter knows its commit index, and may just have added a second voter. */
        quorum->size = MAX(quorum->size, size == 1 ? 2 : size);
    }
}

struct ms_log_position restore_quorum_committed(const struct restore_quorum *quorum)
{
    struct ms_log_position committed = {0};

    for (size_t i = 0; i < quorum->count; i++) {
        const struct ms_log_position entry = quorum->ends[i];
        uint64_t holders = 0;

        for (size_t j = 0; j < quorum->count; j++) {
            holders += quorum->ends[j].term == entry.term && quorum->ends[j].index >= entry.index;
        }
        if (holders >= quorum->size && entry.index > committed.index) {
            committed = entry;
        }
    }
    return committed;
}
