/*
 * Status page: the state that each process publishes in shared memory for the others to act on.
 *
 * The page has one part for each role (common/status/role_page.h), which only that role can write.
 * A part keeps its last values after its worker exits. A reader must not trust a value more than it
 * trusts the writer, and apid is trusted least.
 *
 * The Raft status is read as a whole, under a sequence lock. raftd writes each new commit index
 * here before it tells any other process. Even after raftd exits, the page therefore holds the
 * latest commit index that raftd has announced. Every other field is a separate struct
 * ms_status_value.
 */
#ifndef METASTORE_COMMON_STATUS_STATUS_PAGE_H
#define METASTORE_COMMON_STATUS_STATUS_PAGE_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/config/config.h"
#include "common/kv/tenant.h"
#include "common/node/outage.h"
#include "common/status/member_health.h"
#include "common/status/role_page.h"

#define MS_STATUS_DIFFERENCE_BYTES 640

enum ms_raft_role {
    MS_RAFT_NONE = 0, /* raftd has not finished recovery */
    MS_RAFT_FOLLOWER = 1,
    MS_RAFT_PRE_CANDIDATE = 2,
    MS_RAFT_CANDIDATE = 3,
    MS_RAFT_LEADER = 4,
};

enum ms_member_role {
    MS_MEMBER_VOTER = 1,
    MS_MEMBER_LEARNER = 2,
};

/* What a new member is waiting for. */
enum ms_member_stage {
    MS_STAGE_JOINED = 0,  /* nothing */
    MS_STAGE_UNSTARTED,   /* the first connection from its node */
    MS_STAGE_CATCHING_UP, /* its automatic promotion */
    MS_STAGE_REPLACING,   /* the removal of the member that it replaces */
};

struct ms_status_member {
    node_id id;
    uint32_t role; /* enum ms_member_role */
    /*
     * seconds that this member must still stay healthy before leadership is transferred back to it,
     * after it failed repeatedly as the leader; otherwise 0
     */
    uint32_t leader_backoff_s;
    uint32_t stage;     /* enum ms_member_stage */
    uint32_t tag;       /* the low half of the member's data ID, or 0 until that is recorded */
    uint64_t is_moving; /* 1 until the member has responded at a new peer_url */
    char peer_url[MS_PEER_URL_BYTES]; /* comma-separated */
    /* comma-separated; empty until the member reports its client URLs */
    char client_urls[MS_CLIENT_URLS_BYTES];
    char name[MS_MEMBER_NAME_BYTES]; /* see ms_status_member_name() */
    struct ms_placement placement;   /* as recorded in the membership */
    struct ms_member_health health;
};

struct ms_raft_status {
    uint64_t cluster_id; /* 0 if this node has not joined a cluster yet */
    node_id self;
    node_id leader; /* 0 if no leader is known */
    raft_term term;
    raft_index commit;
    /*
     * The last entry that raftd has released for applying. It is committed, and durable in the
     * local log. raftd publishes this index before it sends the entry to storaged. A restarted
     * raftd begins at storaged's applied index, which can be lower.
     */
    raft_index applying;
    raft_index first_index;
    raft_index last_index;
    /*
     * The index up to which this node must apply the Raft log to count as caught up. It is a commit
     * index that the cluster reached under the current leader, or UINT64_MAX if none is known yet.
     *
     * The `commit` field cannot serve this purpose. On a follower, that field covers only the
     * entries received so far, and can be far behind the cluster's commit index.
     */
    raft_index catch_up_index;
    /*
     * The highest index that the latest leader is known to have committed. It can exceed this
     * node's last_index.
     */
    raft_index cluster_commit;
    /* The highest index that another voter reports as applied, and the leader as committed. */
    raft_index others_applied;
    uint64_t lease_end_ns; /* end of the leader lease on CLOCK_BOOTTIME; 0 if none */
    /* time on CLOCK_BOOTTIME since which no leader has been known; 0 while a leader is known */
    uint64_t leaderless_since_ns;
    /*
     * time on CLOCK_BOOTTIME at which the members' health data expires, unless raftd refreshes it
     */
    uint64_t health_expires_ns;
    /* the ID of a cluster that this one has replaced, while its nodes keep connecting; or 0 */
    uint64_t old_cluster_id;
    uint32_t cluster_version; /* the cluster version that this node has applied */
    /* the highest cluster version that this build and its options allow */
    uint32_t max_cluster_version;
    uint32_t role; /* enum ms_raft_role */
    /*
     * 1 if this node is the only voter and can serve reads without ReadIndex. Such reads must see
     * every acknowledged write, so the flag is set only after both of these conditions hold:
     *
     *   - The commit index covers the writes from before this node's restart.
     *   - This node has applied the writes that former members acknowledged.
     *
     * If log_full is set, the node may serve such reads before it has become the leader.
     */
    uint32_t sole_voter;
    uint32_t log_full;
    /* 1 if a write to the Raft log has been pending for an election timeout */
    uint32_t log_stalled;
    uint32_t removed; /* 1 if this node was removed from the cluster and is shutting down */
    uint32_t is_learner;
    /* 1 if there is a leader, but too few members are persisting its entries to form a quorum */
    uint32_t quorum_stalled;
    /* 1 if this node cannot store the entries up to cluster_commit because its disk is full */
    uint32_t lags_without_space;
    /* 1 if the Raft log has lost entries, or may have and there is no leader to ask */
    uint32_t log_corrupt;
    uint32_t is_forked; /* 1 if this node has committed entries that the leader lacks */
    /* 1 once this node has applied all that was committed before it first reached the cluster */
    uint32_t has_joined;
    /* 1 if no leader has said which of this node's voters it confirms */
    uint32_t lacks_confirmation;
    /* 1 if this node hears from `leader`, but has not reached it for an election timeout */
    uint32_t is_cut_off;
    uint32_t member_count;
    struct ms_status_member members[MS_STATUS_MEMBERS_MAX];
};

/*
 * Writes the member's name to dst. If the member has no valid name, writes "node" followed by its
 * id. If it has not published client URLs either, it has not started yet, so writes "" as etcd
 * does.
 */
void ms_status_member_name(const struct ms_status_member *member,
                           char dst[static MS_MEMBER_NAME_BYTES]);

/*
 * One number or flag on the page. It is 0 until it is first set.
 *
 * ms_status_set() is a release store, and ms_status_get() is an acquire load. A reader that sees a
 * value therefore also sees everything that the writing thread did before it set that value. Two
 * values are not read atomically together.
 */
struct ms_status_value {
    _Atomic uint64_t word;
};

/* Publishes a value in the caller's own part of the page. Any thread may call this. */
static inline void ms_status_set(struct ms_status_value *field, uint64_t value)
{
    atomic_store_explicit(&field->word, value, memory_order_release);
}

/* Publishes a text in the caller's own part of the page, cut off to fit `dst` with its NUL. */
static inline void ms_status_set_text(_Atomic char *dst, size_t dst_bytes, struct ms_bytes text)
{
    for (size_t i = 0; i < dst_bytes && i <= text.len_bytes; i++) {
        const bool is_end = i == text.len_bytes || i + 1 == dst_bytes;

        atomic_store_explicit(&dst[i], is_end ? '\0' : (char)text.data[i], memory_order_relaxed);
    }
}

/* Returns the value that was last published. */
static inline uint64_t ms_status_get(const struct ms_status_value *field)
{
    return atomic_load_explicit(&field->word, memory_order_acquire);
}

/*
 * A history hold: the oldest revision that automatic compaction must keep, or UINT64_MAX for none.
 * The bits are stored inverted, so that zeroed memory means none.
 */
struct ms_status_hold {
    struct ms_status_value inverted;
};

/* Like ms_status_set(), for a history hold. */
static inline void ms_status_set_hold(struct ms_status_hold *hold, uint64_t revision)
{
    ms_status_set(&hold->inverted, ~revision);
}

/* Like ms_status_get(), for a history hold. */
static inline uint64_t ms_status_get_hold(const struct ms_status_hold *hold)
{
    return ~ms_status_get(&hold->inverted);
}

struct ms_supervisor_status {
    uint64_t magic;
    struct ms_status_value is_hung[MS_ROLE_COUNT]; /* 1 if a worker of the role does not respond */
    struct ms_status_value backup_interval_s;      /* 0 if backups are not scheduled */
    struct ms_status_value backup_time_s;          /* Unix time of the newest scheduled backup */
    struct ms_status_value backup_size_bytes;
    struct ms_status_value backup_failures;
    struct ms_status_value resident_bytes;     /* of all processes of the node */
    struct ms_status_value archive_interval_s; /* 0 if the log is not archived */
    struct ms_status_value archived_at_ns;     /* read it with ms_status_page_archive_lag_s() */
    struct ms_status_value restorable_time_s;  /* Unix time from which all is restorable, or 0 */
    struct ms_status_hold archive_hold;        /* not a revision, but the last archived log index */
    struct ms_status_value wants_to_stop;      /* 1 once the node waits for raftd's may_stop */
    struct ms_status_value awaits_auth;        /* 1 while clients on other machines must wait */
    struct ms_status_value requires_auth;      /* 1 if the node was told to wait for a password */
    struct ms_status_value superseded_at;      /* the stored copy of raftd's value */
};

struct ms_raftd_status {
    /* Only status_page.c accesses these three fields, which hold the struct ms_raft_status. */
    _Atomic uint64_t sequence; /* words[sequence & 1] is the published copy */
    _Atomic uint64_t commit;   /* the Raft commit index; never decreases */
    alignas(64) _Atomic uint64_t words[2][sizeof(struct ms_raft_status) / sizeof(uint64_t)];

    struct ms_status_hold peer_hold; /* the oldest revision that the other members need */
    /* 1 if data to or from the leader has recently been waiting for the network */
    struct ms_status_value is_leader_link_saturated;
    /* 1 if this node is the leader, and a follower is out of disk space */
    struct ms_status_value has_full_follower;
    /* the current term once its leader has been known, and otherwise 0 */
    struct ms_status_value term_with_leader;
    /* the first read index that a leader has confirmed since the node started, or 0 */
    struct ms_status_value first_read_index;
    struct ms_status_value sees_other_cluster; /* see raftd/join/other_cluster.h */
    /* the part of a request's duration that the distance between the zones explains */
    struct ms_status_value travel_ms;
    struct ms_status_value may_stop; /* see raftd/node/departures.h */
    /* the member at whose URL this cluster's successor runs, or 0; see raftd/node/succession.h */
    struct ms_status_value superseded_at;
};

/* Number of entries in ms_history_status.spare. */
#define MS_STATUS_SPARES_MAX 66

/* How much history there is, and how much more fits (storaged/space/retention.h). */
struct ms_history_status {
    struct ms_status_value bytes;
    struct ms_status_value limit_bytes;  /* UINT64_MAX if automatic compaction is off */
    struct ms_status_value start_time_s; /* Unix time of the oldest dated revision, or 0 */
    struct ms_status_value early_time_s; /* Unix time of this member's last early compaction */
    /* Most writes before it had this prefix. Untrusted text, like standby_difference. */
    _Atomic char early_prefix[MS_SLOW_NAME_BYTES];
    /* The tenant whose writes are delayed most, or "". Untrusted text too. */
    _Atomic char delayed_tenant[MS_SLOW_NAME_BYTES];
    /* `bytes` more can be put before `revision` or a later one is compacted early. */
    struct {
        struct ms_status_value revision;
        struct ms_status_value bytes;
    } spare[MS_STATUS_SPARES_MAX];
    struct ms_status_value spare_count;
};

/* What a tenant uses in the whole cluster. It is set before the engine's commit. */
struct ms_tenant_status {
    struct ms_status_value bytes;
    struct ms_status_value keys;
    struct ms_status_value leases;
    struct ms_status_value history_bytes; /* all that it has produced */
    struct ms_status_value is_paced;      /* 1 while its puts must wait (storaged/space/pacer.h) */
    struct ms_status_value has_rivals;    /* 1 if another tenant has put a key lately */
};

/* What a tenant causes in one apid. */
struct ms_tenant_load {
    struct ms_status_value name_hash; /* tells the tenant from an earlier one with the same ID */
    struct ms_status_value watches;
    struct ms_status_value connections;
    struct ms_status_value requests;
    struct ms_status_value request_ns;
    struct ms_status_value delayed_ns;
    struct ms_status_value rejected;
};

struct ms_storaged_status {
    /* The errno if the last storaged exited because a write to the log lacked space, or 0. */
    struct ms_status_value log_write_errno;

    /* Set after the engine's commit, and after the other fields of this group. */
    struct ms_status_value applied;
    struct ms_status_value revision;
    struct ms_status_value compact_revision;
    struct ms_status_value is_auth_enabled;
    struct ms_status_value ensured_cluster_id; /* see struct ms_ensured */
    struct ms_status_value ensured_digest;
    struct ms_status_value is_full;           /* 1 if the storage engine has no space for writes */
    struct ms_status_value cannot_apply;      /* 1 if it has none even for committed entries */
    struct ms_status_value alarms;            /* the MS_ALARM_BIT() of each kind of active alarm */
    struct ms_status_value is_promoted;       /* 1 if the standby role is MS_STANDBY_PROMOTED */
    struct ms_status_value copied_cluster_id; /* the source of a standby, even a promoted one */
    struct ms_status_value is_standby;
    struct ms_status_value is_standby_inconsistent;
    struct ms_status_value has_standby_diverged;
    struct ms_status_value standby_source_id;
    struct ms_status_value standby_revision;
    struct ms_status_value standby_lag_revisions;
    struct ms_status_value standby_lag_s;
    struct ms_status_value standby_verified_revision;
    struct ms_status_value standby_source_bytes;
    struct ms_status_value is_standby_taking_over;
    struct ms_status_value has_standby_difference;
    /* Untrusted text, only for display: a reader can see parts of two versions, or no NUL. */
    _Atomic char standby_difference[MS_STATUS_DIFFERENCE_BYTES];

    /*
     * While the cluster has the flag MS_STANDBY_SUPERSEDED, an applied index at which it had the
     * flag; otherwise 0. Set before the engine's commit, so a process that has seen the entry
     * applied also finds this field set.
     */
    struct ms_status_value superseded_index;
    struct ms_status_value seeding_index; /* the same for MS_STANDBY_COPYING_KEYS */

    /* The database size that the quota limits. It is not updated while the log is replayed. */
    struct ms_status_value size_bytes;
    /* the quota, or without one the database size at which the engine would be full */
    struct ms_status_value quota_bytes;
    /* time on the monotonic clock at which the latest commit to the engine started */
    struct ms_status_value commit_started_ns;
    /* A struct ms_running_hash and its checksum. Only status_page.c accesses this field. */
    struct ms_status_value running_hash[MS_RUNNING_HASH_WORDS + 1];

    struct ms_history_status history;
    struct ms_tenant_status tenants[MS_TENANT_SLOTS];

    /* The log thread writes this group, so it has its own cache line. */
    alignas(64) struct ms_status_value log_first_index;
    struct ms_status_value log_last_index;
    struct ms_status_value snapshot_index;
};

/* Aligned so that two apid processes never write to the same cache line. */
struct ms_apid_status {
    alignas(64) struct ms_status_hold hold; /* the oldest revision that the clients need */
    struct ms_status_hold dispatched;       /* the revision that the synced watches have reached */
    struct ms_status_value outage;          /* read it with ms_status_page_outage() */
    struct ms_status_value connections;
    struct ms_status_value watches;
    /* A struct ms_slow_totals and its checksum. Only status_page.c accesses this field. */
    struct ms_status_value slow_totals[sizeof(struct ms_slow_totals) / sizeof(uint64_t) + 1];
    struct ms_status_value has_tenants; /* 1 once `tenants` has been used */
    struct ms_tenant_load tenants[MS_TENANT_SLOTS];
};

struct ms_status_page {
    alignas(MS_ROLE_PART_BYTES) struct ms_supervisor_status supervisor;
    alignas(MS_ROLE_PART_BYTES) struct ms_raftd_status raftd;
    alignas(MS_ROLE_PART_BYTES) struct ms_storaged_status storaged;
    alignas(MS_ROLE_PART_BYTES) struct ms_apid_status apids[MS_API_WORKERS_MAX];
};

/* Returns the member at whose URL this cluster's successor runs, or 0 if it has none. */
static inline node_id ms_status_page_superseded_at(const struct ms_status_page *page)
{
    const node_id stored = ms_status_get(&page->supervisor.superseded_at);

    return stored != 0 ? stored : ms_status_get(&page->raftd.superseded_at);
}

/* Creates and maps an empty status page. See ms_role_page_create(). */
int ms_status_page_create(enum ms_role writer, int *out_fds, struct ms_status_page **out,
                          struct ms_err *err);

/* Maps the status page. See ms_role_page_map(). */
int ms_status_page_map(enum ms_role writer, const int fds[static MS_ROLE_COUNT],
                       struct ms_status_page **out, struct ms_err *err);

/* Unmaps the status page. page may be NULL. */
void ms_status_page_unmap(struct ms_status_page *page);

/*
 * Returns the reason why this member cannot serve current data, as last published by the first
 * apid. Returns MS_OUTAGE_NONE if there is none, or if apid has published an invalid value.
 */
enum ms_outage ms_status_page_outage(const struct ms_status_page *page);

/* Returns how long ago the archive last held every write, or 0 if the log is not archived. */
uint64_t ms_status_page_archive_lag_s(const struct ms_status_page *page);

/* Returns the oldest revision that an apid on this node still needs, or UINT64_MAX for none. */
uint64_t ms_status_page_local_hold(const struct ms_status_page *page);

/* Publishes this member's running hash. Only storaged's main thread calls this. */
void ms_status_page_set_running_hash(struct ms_status_page *page,
                                     const struct ms_running_hash *hash);

/* Copies the running hash to *out. Leaves *out unchanged while storaged is writing it. */
void ms_status_page_get_running_hash(const struct ms_status_page *page,
                                     struct ms_running_hash *out);

/* Publishes the totals of an apid's slow requests. Only that apid calls this. */
void ms_status_page_set_slow_totals(struct ms_apid_status *apid,
                                    const struct ms_slow_totals *totals);

/* Copies the totals to *out, with valid strings. Leaves *out unchanged while apid is writing them.
 */
void ms_status_page_get_slow_totals(const struct ms_apid_status *apid, struct ms_slow_totals *out);

/*
 * Publishes a new Raft status. Only raftd calls this. The member list is copied only if
 * members_changed is set, which keeps commit updates cheap. A writer must set it in its first write
 * that has members, because the previous writer may have died during a write.
 */
void ms_status_page_write(struct ms_status_page *page, const struct ms_raft_status *status,
                          bool members_changed);

/* Marks the members' health as out of date, and changes nothing else. Only raftd calls this. */
void ms_status_page_expire_health(struct ms_status_page *page);

/*
 * Copies the last completely written status to *out, including the member list if with_members is
 * set. Never waits for raftd. Returns MS_EAGAIN and leaves *out unchanged only if raftd completes
 * another write during each of many tries, as a faulty raftd might.
 *
 * Whatever the page contains, member_count is within its limit and all strings are terminated.
 */
int ms_status_page_read(const struct ms_status_page *page, bool with_members,
                        struct ms_raft_status *out);

/* A reader's copy of the status, without the member list. Zero it before its first use. */
struct ms_status_cache {
    uint64_t sequence; /* the page's sequence number before the copy was made */
    struct ms_raft_status status;
};

/*
 * Returns the current status without the member list, or NULL if ms_status_page_read() fails. The
 * result points into `cache`, which is refreshed only if the page has changed. Use this function in
 * code that runs for every request.
 */
const struct ms_raft_status *ms_status_page_current(const struct ms_status_page *page,
                                                    struct ms_status_cache *cache);

/*
 * Returns the commit index with a single atomic load. The value never decreases, even across raftd
 * restarts.
 */
raft_index ms_status_page_commit(const struct ms_status_page *page);

#endif
