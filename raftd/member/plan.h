/*
 * Plans every change that the leader makes by itself, one step at a time. Nothing here performs I/O
 * or reads a clock, and no step is remembered, so any leader continues where another left off.
 *
 * A member is replaced by its successor: a learner whose id identifies the old member
 * (common/node/node_id.h). The old member stays until the successor has its role and works, even if
 * it is down, because the successor may never start. Only a successor that needs its peer URL
 * displaces it at once.
 */
#ifndef METASTORE_RAFTD_MEMBER_PLAN_H
#define METASTORE_RAFTD_MEMBER_PLAN_H

#include <stddef.h>
#include <stdint.h>

#include "common/status/next_step.h"

/* Bit N stands for the member at position N of the membership. */
typedef uint64_t member_set;

/* Returns the set with only the member at `position`. */
static inline member_set member_at(size_t position)
{
    return UINT64_C(1) << position;
}

/* Returns the position of the first member in a set that is not empty. */
static inline size_t member_position(member_set set)
{
    return (size_t)__builtin_ctzll(set);
}

/* What the leader knows about the members. */
struct member_facts {
    size_t count;
    member_set self;
    member_set voters;
    member_set joining;    /* Learners that are promoted automatically. */
    member_set started;    /* Their data ID is recorded. */
    member_set moving;     /* They have not responded at their new peer URL yet. */
    member_set displaced;  /* A successor has their peer URL. */
    member_set present;    /* In contact with the leader, and not released. */
    member_set working;    /* Present, and able to store and apply entries. */
    member_set recovering; /* Present, and expected to work once they have caught up. */
    member_set caught_up;  /* Learners that have passed a catch-up round (Raft thesis 4.2.1). */
    member_set steady;     /* They have been absent, or working, for a while. */
    member_set settled;    /* Able to store and apply entries, without a break, for some seconds. */
    member_set returned;   /* They were settled, then failed, and have not settled again. */
    member_set proven;     /* They have stored the entry that was proposed to test them just now. */
    member_set gone;       /* Absent for so long that nothing waits for them. */
    member_set stopping;   /* They want to stop (raftd/node/departures.h). */
    member_set released;   /* Those among them that may do so. */
    member_set outdated;   /* Their cut_off is a guess, until they know the current voters. */
    member_set successor[MS_STATUS_MEMBERS_MAX];
    member_set cut_off[MS_STATUS_MEMBERS_MAX]; /* The voters that a member may not reach. */
    uint64_t rank[MS_STATUS_MEMBERS_MAX];      /* A higher rank makes a better leader. */
    bool is_established; /* True if the leader has had the time to hear from every member. */
    bool is_busy;        /* True during a membership change or a leadership transfer. */
};

/* What a node that is not a member asks for. */
enum member_join {
    MEMBER_JOIN_NONE,
    MEMBER_JOIN,         /* To become a learner. */
    MEMBER_JOIN_CLAIM,   /* The same, but only in place of a member. */
    MEMBER_JOIN_RESERVE, /* A reserved member, which lets it discard its old data. */
};

/* What the membership should be. Without a list, every member is listed. */
struct member_declaration {
    member_set listed; /* A member and its successor are listed together. */
    member_set first;  /* The members for the ends of the list. Either may be empty. */
    member_set last;
    size_t size;    /* The number of listed nodes. */
    size_t missing; /* Those among them that have no member. */
    /*
     * True for --resize-cluster. A list file may be outdated, or may declare a size that never
     * takes effect, so it removes only members that are stopping or down.
     */
    bool is_request;
    enum member_join join;
    member_set joins_as; /* The member that has the peer URL of that node, if any. */
    member_set namesake; /* Otherwise the members with the name that a list file gives the node. */
    uint64_t max_learners;
};

enum member_step_kind {
    MEMBER_STEP_WAIT,
    MEMBER_STEP_RESERVE, /* Add a learner without a data ID, for the joining or a missing node. */
    MEMBER_STEP_ADD,     /* Add the joining node as a learner. */
    MEMBER_STEP_REPLACE, /* Reserve a successor of `member` for the joining node. */
    MEMBER_STEP_BIND,    /* Give `member` the data ID of the joining node. */
    MEMBER_STEP_PROMOTE,
    MEMBER_STEP_REMOVE,
    MEMBER_STEP_TRANSFER, /* Make `member` the leader. */
    MEMBER_STEP_RELEASE,  /* Let `member` stop. */
    MEMBER_STEP_TEST,     /* Propose an entry, to find out who can store it. */
};

struct member_step {
    enum member_step_kind kind;
    member_set member;   /* At most one. */
    enum ms_wait reason; /* For MEMBER_STEP_WAIT. MS_WAIT_NONE if nothing is left to do. */
};

/* Returns the next step toward the declared membership, or the most urgent reason to wait. */
struct member_step member_plan(const struct member_facts *facts,
                               const struct member_declaration *declared);

/* Returns the members of `usable` that could lead `voters` if nobody else took part. */
member_set member_plan_leaders(const struct member_facts *facts, member_set voters,
                               member_set usable);

/*
 * Returns true if the quorum survives a change after which `voters` vote and `leaving` have
 * stopped. A cluster that is stalled already may lose a member that does not work, which can be its
 * remedy.
 */
bool member_plan_keeps_quorum(const struct member_facts *facts, member_set voters,
                              member_set leaving);

enum member_proof {
    MEMBER_PROOF_GIVEN,
    MEMBER_PROOF_UNTESTED,  /* The quorum relies on a voter that is not proven. */
    MEMBER_PROOF_UNSETTLED, /* It relies on one that is not even settled. */
};

/*
 * Returns whether a change that passes member_plan_keeps_quorum() relies only on voters that have
 * shown that they work. Their reports are no proof: a member in a crash loop is healthy between two
 * crashes, and one whose disk has just failed has not noticed yet.
 */
enum member_proof member_plan_proof(const struct member_facts *facts, member_set voters,
                                    member_set leaving);

/* Returns why a learner is not fit to vote, or MS_WAIT_NONE. */
enum ms_wait member_plan_check_learner(const struct member_facts *facts, member_set learner);

/* Returns the member of `candidates` with the highest rank, or 0 if there is none. */
member_set member_plan_best(const struct member_facts *facts, member_set candidates);

#endif
