/*
 * The replicated state of a standby: a cluster that rejects the writes of clients, and receives a
 * continuous copy of another cluster from `metastorectl mirror`. The actions of MS_COMMAND_IMPORT
 * (common/kv/import.h) change this state.
 *
 * The state is stored on disk and returned to the mirror.
 */
#ifndef METASTORE_COMMON_KV_STANDBY_H
#define METASTORE_COMMON_KV_STANDBY_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"
#include "common/base/wire.h"

#define MS_STANDBY_NOTE_BYTES_MAX     1024
#define MS_STANDBY_POSITION_BYTES_MAX (72 + MS_STANDBY_NOTE_BYTES_MAX)
#define MS_STANDBY_BYTES_MAX          (48 + MS_STANDBY_POSITION_BYTES_MAX)

/* Maximum size of the encoded keys that are staged for one atomic write. */
#define MS_STANDBY_STAGED_BYTES_MAX (UINT64_C(256) << 20)

#define MS_STANDBY_EPOCH_COUNTER UINT64_C(0xffffffff)

/* The numbers of the following two enums are stored on disk. */
enum ms_standby_role {
    MS_STANDBY_NEVER = 0, /* the cluster has never been a standby */
    MS_STANDBY_ACTIVE = 1,
    MS_STANDBY_PROMOTED = 2,
};

enum ms_standby_flag {
    MS_STANDBY_COPYING_KEYS = 1,  /* a seed is incomplete, so keys or leases can be missing */
    MS_STANDBY_COPYING_USERS = 2, /* the copy of the users and roles is incomplete */
    /* the standby's data differs from the source's at the same revision */
    MS_STANDBY_DIVERGED = 4,
    MS_STANDBY_DEMOTED = 8, /* no mirror has attached since the cluster was demoted */
    /* set only with MS_STANDBY_DEMOTED: the data is a mirror's copy that was never promoted */
    MS_STANDBY_WAS_STANDBY = 16,
    /*
     * set only with MS_STANDBY_DEMOTED: another cluster has taken over, so this one must not serve
     * linearizable reads of keys either, until it is promoted or a mirror attaches
     */
    MS_STANDBY_SUPERSEDED = 32,
    MS_STANDBY_FENCING = 64, /* a takeover has begun, so the source may be fenced */
    /* set only with MS_STANDBY_FENCING: the standby has all data of the fenced source */
    MS_STANDBY_DRAINED = 128,
};
#define MS_STANDBY_INCONSISTENT (MS_STANDBY_COPYING_KEYS | MS_STANDBY_COPYING_USERS)
#define MS_STANDBY_FLAGS        (2 * MS_STANDBY_DRAINED - 1)

/*
 * The mirror's progress in copying the source cluster. The position is written atomically with the
 * copied keys.
 */
struct ms_standby_position {
    uint64_t mirror_id;       /* a random number that identifies the mirror process */
    uint64_t source_id;       /* the source's cluster ID, or 0 if the standby has no source */
    uint64_t revision;        /* the last copied revision, or 0 before the first seed */
    uint64_t source_revision; /* the highest revision of the source that the mirror has seen */
    /* identifies the last copy of the source's users and roles, or 0; computed by the mirror */
    uint64_t auth_fingerprint;
    /* every key has been compared with the source at this revision or a later one; 0 if never */
    uint64_t verified_revision;
    uint64_t source_bytes;   /* the size of the source's database, or 0 if it is unknown */
    raft_index source_index; /* the highest applied index that the source has reported */
    uint32_t flags;          /* a set of enum ms_standby_flag */
    /*
     * With MS_STANDBY_FENCING, what the takeover must remember about the source. Otherwise a
     * sentence on the first difference that the last comparison found, or empty.
     */
    char note[MS_STANDBY_NOTE_BYTES_MAX + 1];
};

/* A zeroed struct is the state of a cluster that has never been a standby. */
struct ms_standby {
    enum ms_standby_role role;
    /*
     * Increases whenever a mirror process attaches, and on each promotion or demotion. Writes that
     * carry an older epoch are rejected, which fences off the previous mirror. The bits outside
     * MS_STANDBY_EPOCH_COUNTER are random, and tell apart standbys that have the same cluster ID.
     */
    uint64_t epoch;
    /*
     * Unix time up to which the standby has all of the source cluster's changes. Before the first
     * copy is complete, this field holds the time at which the cluster became a standby.
     */
    uint64_t synced_ms;
    raft_index promoted_index; /* the log entry of the last promotion, or 0 */
    uint32_t staged_parts;
    uint64_t staged_keys;
    uint64_t staged_bytes;
    struct ms_standby_position position;
};

/* Returns the number of revisions by which the standby is known to lag behind its source. */
static inline uint64_t ms_standby_lag_revisions(const struct ms_standby_position *position)
{
    return position->source_revision > position->revision
               ? position->source_revision - position->revision
               : 0;
}

/*
 * Returns true if a cluster in the role MS_STANDBY_ACTIVE still has the data that it had when it
 * last accepted writes. Returns false if a mirror has attached since then.
 */
static inline bool ms_standby_is_demoted_primary(const struct ms_standby_position *position)
{
    return (position->flags & (MS_STANDBY_DEMOTED | MS_STANDBY_WAS_STANDBY)) == MS_STANDBY_DEMOTED;
}

/* The format of a position. */
void ms_standby_position_wire(struct ms_wire *wire, struct ms_standby_position *position);

/*
 * Encodes a position into dst, unless that is NULL. Returns the encoded length, which is at most
 * MS_STANDBY_POSITION_BYTES_MAX.
 */
size_t ms_standby_position_encode(const struct ms_standby_position *position, uint8_t *dst);

/* Decodes a position that fills the input exactly. Returns false if the input is invalid. */
bool ms_standby_position_decode(const uint8_t *data, size_t len_bytes,
                                struct ms_standby_position *out);

/* Encodes a state into dst. Returns the encoded length, which is at most MS_STANDBY_BYTES_MAX. */
size_t ms_standby_encode(const struct ms_standby *standby, uint8_t *dst);

/* Decodes a state that fills the input exactly. Returns false if the input is invalid. */
bool ms_standby_decode(const uint8_t *data, size_t len_bytes, struct ms_standby *out);

#endif
