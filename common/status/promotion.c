#include "common/status/promotion.h"

bool ms_promotion_is_pending(const struct ms_status_page *page)
{
    struct ms_raft_status raft;

    if (ms_status_page_read(page, true, &raft) != MS_OK) {
        return true;
    }
    for (uint32_t i = 0; i < raft.member_count; i++) {
        const struct ms_status_member *member = &raft.members[i];

        if (member->id == raft.self && member->role == MS_MEMBER_LEARNER) {
            return member->stage == MS_STAGE_CATCHING_UP ||
                   (member->stage != MS_STAGE_JOINED && member->tag == 0);
        }
    }
    return false;
}
