#include "storaged/divergence/running_check.h"

#include <sys/param.h>

#include "storaged/state_machine/state_check.h"

struct running_result running_check_compare(const struct ms_check *members,
                                            const struct ms_running_hash *hashes, size_t self)
{
    const struct ms_running_hash *own = &hashes[self];
    struct running_result result = {.has_difference = false};

    for (size_t mark = 0; mark < MS_RUNNING_HASH_MARKS; mark++) {
        const raft_index index = ms_running_hash_index(own, mark);
        struct state_check tally = {.latest = *members};

        if (index == 0) {
            break;
        }
        for (size_t i = 0; i < members->count; i++) {
            struct ms_check_member *member = &tally.latest.members[i];

            if (hashes[i].round == own->round && ms_running_hash_index(&hashes[i], mark) == index) {
                member->hash = hashes[i].marks[mark];
                member->flags |= MS_CHECK_REPORTED | (hashes[i].is_copy != 0 ? MS_CHECK_COPY : 0);
                result.has_difference |= member->hash != own->marks[mark];
            }
        }
        state_check_evaluate(&tally);
        if (tally.decision.is_conclusive && tally.decision.hash == own->marks[mark]) {
            result.confirmed_index = MAX(result.confirmed_index, index);
        } else if (tally.decision.is_conclusive && tally.decision.agreeing > 1) {
            result.diverged_index = index;
        }
    }
    return result;
}
