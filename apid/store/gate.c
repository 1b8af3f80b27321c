#include "apid/store/gate.h"

#define DATA (GATE_LOCAL | GATE_QUORUM | GATE_STREAM)

/* A read replica that has restarted while it is cut off still does its job: it serves local reads.
 */
#define LONE_REPLICA \
    (GATE_BIT(GATE_STARTED) | GATE_BIT(GATE_NEW_LEARNER) | GATE_BIT(GATE_NO_LEADER))

/* A condition that can affect all members at once diverts nobody, except during a start. */
static const struct {
    uint32_t rejects;
    uint32_t delays;
    bool diverts;
} rules[GATE_CONDITION_COUNT] = {
    [GATE_USERS_LOST] = {.rejects = DATA | GATE_ALARM | GATE_DIAGNOSIS | GATE_HEALTH},
    [GATE_REPAIRING] = {.rejects = DATA | GATE_ALARM | GATE_HEALTH, .diverts = true},
    /* The member still applies entries, and the operator must be able to list its alarm. */
    [GATE_QUARANTINED] = {.rejects = DATA | GATE_HEALTH, .diverts = true},
    [GATE_REMOVED] = {.rejects = DATA | GATE_ALARM | GATE_HEALTH, .diverts = true},
    [GATE_SUPERSEDED] = {.rejects = GATE_STREAM | GATE_RENEWAL | GATE_KEYS | GATE_HEALTH},
    [GATE_REPLACED] = {.rejects = GATE_QUORUM},
    [GATE_SEEDING] = {.rejects = GATE_STREAM | GATE_RENEWAL | GATE_WHOLE},
    [GATE_STALLED] = {.rejects = GATE_STREAM | GATE_HEALTH},
    /* Clients take "no space" for the cluster's result. An etcd member would have stopped. */
    [GATE_LEFT_BEHIND] = {.diverts = true},
    [GATE_LAGGING] = {.rejects = GATE_STREAM},
    [GATE_NO_LEADER] = {.rejects = GATE_NEEDS_LEADER},
    [GATE_NEW_LEARNER] = {.delays = GATE_QUORUM | GATE_STREAM | GATE_ALARM},
    /* Authentication is disabled in an empty store, so not even a diagnosis can be authorized. */
    [GATE_JOINING] = {.delays = DATA | GATE_ALARM | GATE_DIAGNOSIS | GATE_HEALTH},
    [GATE_CATCHING_UP] = {.delays = GATE_LOCAL},
    /* A backup is still served, because it may be the only way to save this member's data. */
    [GATE_OLD_USERS] = {.delays = GATE_KEYS},
    /* A watch would report what the member has missed as new, under outdated permissions. */
    [GATE_STARTED] = {.delays = GATE_STREAM, .diverts = true},
};

bool gate_diverts(uint32_t state)
{
    for (enum gate_condition condition = 0; state >= GATE_BIT(condition); condition++) {
        if ((state & GATE_BIT(condition)) != 0 && rules[condition].diverts) {
            return state != LONE_REPLICA;
        }
    }
    return false;
}

struct gate_decision gate_decide(uint32_t state, uint32_t call)
{
    struct gate_decision decision = {GATE_OPEN, GATE_OPEN};

    for (enum gate_condition condition = 0; condition < GATE_CONDITION_COUNT; condition++) {
        const uint32_t affected = (state & GATE_BIT(condition)) != 0 ? call : 0;

        if ((rules[condition].rejects & affected) != 0) {
            return (struct gate_decision){.rejects = condition};
        }
        if ((rules[condition].delays & affected) != 0 && decision.delays == GATE_OPEN) {
            decision.delays = condition;
        }
    }
    return decision;
}
