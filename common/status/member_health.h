/*
 * What one member knows about the health of another member, or about its own. raftd collects this
 * information (raftd/reports/members.h) and publishes it on the status page.
 */
#ifndef METASTORE_COMMON_STATUS_MEMBER_HEALTH_H
#define METASTORE_COMMON_STATUS_MEMBER_HEALTH_H

#include <stdint.h>

#include "common/base/types.h"
#include "common/kv/running_hash.h"
#include "common/node/placement.h"
#include "common/status/slow_facts.h"

/*
 * The reasons why a member cannot serve. Each row is X(enumerator, bit, name, description). The
 * description completes a sentence that starts with "member N".
 *
 * The bits are part of the peer wire protocol. Never renumber or reuse them. A bit that this build
 * does not know, because a later release added it, is shown as OTHER. No member reports BLOCKED
 * about itself: it comes from the leader's blocked_set.
 */
#define MS_PROBLEM_LIST(X)                                                                  \
    X(QUARANTINED, 0, "quarantined", "is quarantined because its data has diverged")        \
    X(FORKED, 13, "forked", "has writes that the leader lacks; back it up, and replace it") \
    X(BLOCKED, 14, "blocked",                                                               \
      "gets the leader's heartbeats, but not its entries; check the MTU of the link")       \
    X(HUNG, 12, "hung", "has a worker that is not responding")                              \
    X(OUT_OF_SPACE, 1, "out_of_space", "is out of space")                                   \
    X(STALLED, 2, "stalled", "has a stalled disk")                                          \
    X(STORAGE_DOWN, 3, "storage_down", "is waiting for storaged to start")                  \
    X(API_DOWN, 4, "api_down", "is waiting for apid to start")                              \
    X(STOPPING, 5, "stopping", "is stopping")                                               \
    X(NO_LEADER, 6, "no_leader", "has no contact with the leader")                          \
    X(LAGGING, 7, "lagging", "is lagging behind the cluster")                               \
    X(CATCHING_UP, 8, "catching_up", "is catching up")                                      \
    X(LOG_CORRUPT, 9, "log_corrupt", "has a corrupt log, which a leader must repair")       \
    X(OTHER, 30, "other", "reports a problem that this release does not know")

enum ms_problem {
#define MS_PROBLEM_ENUM(enumerator, bit, name, description) MS_PROBLEM_##enumerator = 1 << (bit),
    MS_PROBLEM_LIST(MS_PROBLEM_ENUM)
#undef MS_PROBLEM_ENUM
};

/* The problems that keep a voter from contributing to a quorum for writes. */
#define MS_PROBLEMS_CANNOT_STORE \
    (MS_PROBLEM_OUT_OF_SPACE | MS_PROBLEM_STALLED | MS_PROBLEM_STORAGE_DOWN)

enum ms_reachability {
    MS_REACHABILITY_UNKNOWN, /* the member has not been observed for long enough */
    MS_REACHABLE,
    MS_UNREACHABLE,
    MS_REACHABLE_ONE_WAY, /* messages pass in only one direction */
    /* the member is reachable, but it sends no reports, or the leader cannot rely on it */
    MS_REACHABLE_UNCONFIRMED,
};

#define MS_RELEASE_VERSION_BYTES 32 /* buffer size for a release version, including the NUL */

/* Number of peers to which a member reports its round-trip time. */
#define MS_ROUND_TRIPS_MAX 16

struct ms_round_trip {
    node_id to;
    uint64_t time_us;
};

/* Why the leader makes no progress toward the declared membership (common/status/next_step.h). */
struct ms_member_wait {
    uint64_t reason; /* enum ms_wait, or a value from a later release */
    node_id member;  /* the member that the reason is about, or 0 */
};

/* What a member says about itself. */
struct ms_member_report {
    raft_index commit; /* the highest index that the member knows to be committed */
    raft_index applied;
    uint64_t size_bytes; /* size of the keys, their history and the leases */
    uint32_t problems;   /* bit set of enum ms_problem */
    uint32_t is_leader;
    char version[MS_RELEASE_VERSION_BYTES];
    /*
     * The member's zone and leader priority, from its own options. The membership may not have
     * these values yet.
     */
    struct ms_placement placement;
    /* 1 if the member could not win an election, for example because it reaches no quorum */
    uint32_t is_unelectable;
    uint32_t round_trip_count;
    struct ms_round_trip round_trips[MS_ROUND_TRIPS_MAX];
    /* a hash of the voters' ids in the member's membership */
    uint64_t voters_hash;
    /*
     * One bit for each of those voters, in the order of their ids. The leader sets the bits of the
     * voters that it confirms. Another member sets those of the voters that it is not cut off from.
     */
    uint64_t voter_set;
    uint64_t blocked_set;       /* likewise, the voters to which its link is blocked */
    uint64_t is_quorum_stalled; /* 1 if the member is the leader, and cannot commit */
    uint64_t wall_ms;           /* the member's Unix time when it sent the report */
    struct ms_running_hash running_hash;
    /* members with the same nonzero value can install each other's RocksDB checkpoints */
    uint64_t checkpoint_format;
    struct ms_slow_facts slow;
    struct ms_member_wait wait; /* all zero unless the member is the leader */
};

struct ms_member_health {
    /* time on CLOCK_BOOTTIME at which the member was last heard from; 0 if it has not been */
    uint64_t heard_ns;
    uint32_t reachability; /* enum ms_reachability */
    uint32_t has_report;   /* 1 if `report` and `lag` are current */
    uint64_t lag;          /* committed entries that the member had not applied when it reported */
    struct ms_member_report report;
};

#endif
