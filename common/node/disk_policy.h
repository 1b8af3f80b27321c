/*
 * Decides how much disk space must be free for each use of the disk. Callers supply the facts and
 * obey the result. The policy performs no I/O and reads no clock.
 *
 * RocksDB rejects all writes after one has failed, so the RocksDB log store and engine each keep a
 * reserve free. A filling disk stops optional work first, then commands that grow the store, then
 * appends to the log, and last the applying of committed entries.
 */
#ifndef METASTORE_COMMON_NODE_DISK_POLICY_H
#define METASTORE_COMMON_NODE_DISK_POLICY_H

#include <sys/param.h>

#include "common/os/disk.h"

/* A reserve holds two write buffers for each of the engine's two large column families. */
#define MS_DISK_RESERVE_BUFFERS  4
#define MS_DISK_RESERVE_BYTES    (UINT64_C(128) << 20) /* the minimum reserve on a large disk */
#define MS_DISK_OPEN_BYTES       (UINT64_C(1) << 20)   /* for the files that opening creates */
#define MS_DISK_REPLAY_BYTES     (UINT64_C(1) << 30)   /* more than any replay of the log needs */
#define MS_DISK_SLACK_BYTES      (UINT64_C(128) << 20) /* for other writes during a long task */
#define MS_DISK_MOVE_LOG_BYTES   (UINT64_C(64) << 20)  /* for the log, beside a moved state */
#define MS_DISK_BACKUP_LOG_BYTES (UINT64_C(512) << 20) /* for the log, beside backups */

/* A share of N is one Nth. */
#define MS_DISK_RESERVE_SHARE   8  /* of the disk: the largest reserve */
#define MS_DISK_MEASURE_SHARE   16 /* of the reserve: the most to apply without measuring again */
#define MS_DISK_STATE_SHARE     2  /* of the free space: a state, so that a copy fits too */
#define MS_DISK_FALLBACK_SHARE  3  /* of the free space: a state, beside its snapshots and log */
#define MS_DISK_TEMPORARY_SHARE 4  /* of the free space: a temporary file */

enum ms_disk_use {
    MS_DISK_WAL_EXTEND,         /* allocate `bytes` for a segment */
    MS_DISK_WAL_RESUME,         /* the same, after space was low */
    MS_DISK_GROW,               /* accept commands that grow the store */
    MS_DISK_LOG_ACCEPT,         /* accept the other commands into the RocksDB log store */
    MS_DISK_LOG_APPEND,         /* append entries that are already accepted */
    MS_DISK_LOG_RECLAIM,        /* compact the log's files, which flushes `bytes` */
    MS_DISK_ENGINE_WRITE,       /* write a batch or a compaction of `bytes`, or flush */
    MS_DISK_ENGINE_GUESS,       /* take an upper bound of `bytes` for the scratch space */
    MS_DISK_ENGINE_CONVERT,     /* separate large values in the background */
    MS_DISK_ENGINE_SORT,        /* keep a sorter's file, during a compaction of `bytes` */
    MS_DISK_ROCKS_OPEN,         /* open a database for writing */
    MS_DISK_ROCKS_REOPEN,       /* restart, after a full disk has prevented that */
    MS_DISK_ROCKS_REPLAY,       /* start without preparing for a full disk */
    MS_DISK_CHECKPOINT_SEND,    /* create a checkpoint for a follower */
    MS_DISK_CHECKPOINT_INSTALL, /* unpack a checkpoint of `bytes` */
    MS_DISK_CLIENT_SNAPSHOT,    /* write a snapshot of an on-disk engine for a client */
    MS_DISK_STATE_COPY,         /* keep a shutdown copy or a diverged state of `bytes` */
    MS_DISK_STATE_FALLBACK,     /* prefer the disk to a memory directory that allows `bytes` */
    MS_DISK_STATE_MOVE,         /* move there, with `bytes` for the state and its shutdown copy */
    MS_DISK_ARCHIVE_SEGMENT,    /* copy `bytes` of the log for the archive */
    MS_DISK_BACKUP_DOWNLOAD,    /* download a file of `bytes` to check it */
    MS_DISK_BACKUP_WRITE,       /* store a backup or a segment of `bytes` */
    MS_DISK_BACKUP_ON_NODE,     /* in addition to that, if it is on the node's own disk */
};

/* A caller may omit the facts that the rule for its use does not read. */
struct ms_disk_facts {
    uint64_t free_bytes;
    uint64_t total_bytes;
    uint64_t used_bytes;    /* size of the state, or of the backup that a segment follows */
    uint64_t reserve_bytes; /* see ms_disk_reserve_bytes() */
    uint64_t claimed_bytes; /* free, but needed for snapshots or as the engine's scratch space */
    uint64_t low_written_bytes; /* appended to the log since space became low */
    uint64_t segment_bytes;     /* size of a WAL segment */
};

/* Returns the free space that `use` needs. Inlining reduces a call to the one rule that applies. */
__attribute__((always_inline)) static inline uint64_t
ms_disk_needed_bytes(enum ms_disk_use use, uint64_t bytes, struct ms_disk_facts facts)
{
    const uint64_t grow_floor = facts.reserve_bytes + facts.claimed_bytes;
    const uint64_t accept_floor = facts.reserve_bytes / 4 * 3;
    const uint64_t append_floor = facts.reserve_bytes / 2;
    const uint64_t apply_floor = facts.reserve_bytes / 4;
    /* The first appends on a low disk may use claimed space, so that clients can delete keys. */
    const uint64_t delete_allowance = facts.reserve_bytes / 4;
    const uint64_t withheld = facts.low_written_bytes < delete_allowance ? 0 : facts.claimed_bytes;

    switch (use) {
    case MS_DISK_WAL_EXTEND:
        return facts.claimed_bytes + bytes;
    case MS_DISK_WAL_RESUME: /* The extra segment keeps space from being low again at once. */
        return facts.claimed_bytes + bytes + facts.segment_bytes;
    case MS_DISK_GROW:
        return grow_floor;
    case MS_DISK_LOG_ACCEPT:
        return accept_floor + withheld;
    case MS_DISK_LOG_APPEND:
        return append_floor + withheld;
    case MS_DISK_LOG_RECLAIM:
        return append_floor + bytes;
    case MS_DISK_ENGINE_WRITE:
        return apply_floor + bytes;
    case MS_DISK_ENGINE_GUESS: /* So far from a full disk, an overestimate does no harm. */
        return 2 * (facts.reserve_bytes + bytes);
    case MS_DISK_ENGINE_CONVERT:
        return grow_floor + MS_DISK_SLACK_BYTES;
    case MS_DISK_ENGINE_SORT: /* A repair writes two states: the diverged one and the leader's. */
        return facts.reserve_bytes + bytes + 2 * facts.used_bytes;
    case MS_DISK_ROCKS_OPEN:
        return MS_DISK_OPEN_BYTES;
    case MS_DISK_ROCKS_REOPEN:
        return append_floor;
    case MS_DISK_ROCKS_REPLAY:
        return MS_DISK_REPLAY_BYTES;
    case MS_DISK_CHECKPOINT_SEND:
        return grow_floor + facts.used_bytes + 1;
    case MS_DISK_CHECKPOINT_INSTALL:
        return bytes + MS_DISK_SLACK_BYTES;
    case MS_DISK_CLIENT_SNAPSHOT: /* It must not block writes, unless they are blocked already. */
        return facts.free_bytes < grow_floor ? MS_DISK_STATE_SHARE * facts.used_bytes
                                             : grow_floor + facts.used_bytes;
    case MS_DISK_STATE_COPY: /* The rest is for the log, or for the leader's snapshot. */
        return MS_DISK_STATE_SHARE * bytes;
    case MS_DISK_STATE_FALLBACK:
        return MS_DISK_FALLBACK_SHARE * (bytes + 1);
    case MS_DISK_STATE_MOVE:
        return bytes + MS_DISK_MOVE_LOG_BYTES;
    case MS_DISK_ARCHIVE_SEGMENT:
        return MS_DISK_TEMPORARY_SHARE * bytes;
    case MS_DISK_BACKUP_DOWNLOAD: /* A server states the size, so it could overflow. */
        return bytes < UINT64_MAX / MS_DISK_TEMPORARY_SHARE ? MS_DISK_TEMPORARY_SHARE * (bytes + 1)
                                                            : UINT64_MAX;
    case MS_DISK_BACKUP_WRITE: /* Only a new backup, maybe twice as large, frees old segments. */
        return bytes + 2 * facts.used_bytes;
    case MS_DISK_BACKUP_ON_NODE: /* Two snapshots, and a log of at most half of the disk. */
        return 2 * MAX(bytes, facts.used_bytes) +
               MIN(MS_DISK_BACKUP_LOG_BYTES, facts.total_bytes / 2);
    }
    return UINT64_MAX;
}

/* Returns true if enough space is free for `use`. */
__attribute__((always_inline)) static inline bool
ms_disk_allows(enum ms_disk_use use, uint64_t bytes, struct ms_disk_facts facts)
{
    return facts.free_bytes >= ms_disk_needed_bytes(use, bytes, facts);
}

/* Like ms_disk_allows(), for a rule that reads no other fact than the free space. */
static inline bool ms_disk_fits(enum ms_disk_use use, uint64_t bytes, uint64_t free_bytes)
{
    return ms_disk_allows(use, bytes, (struct ms_disk_facts){.free_bytes = free_bytes});
}

/* Returns how much the state of an on-disk engine may still grow. */
static inline uint64_t ms_disk_growth_bytes(struct ms_disk_facts facts)
{
    const uint64_t needed = ms_disk_needed_bytes(MS_DISK_GROW, 0, facts);

    return facts.free_bytes < needed ? 0 : (facts.free_bytes - needed) / MS_DISK_STATE_SHARE;
}

/* Returns the reserve of a RocksDB database. Pass 0 for a size that is not known. */
static inline uint64_t ms_disk_reserve_bytes(uint64_t write_buffer_bytes, uint64_t total_bytes)
{
    const uint64_t wanted =
        MAX(MS_DISK_RESERVE_BUFFERS * write_buffer_bytes, MS_DISK_RESERVE_BYTES);
    const uint64_t share = total_bytes / MS_DISK_RESERVE_SHARE;

    return share > 0 ? MIN(share, wanted) : wanted;
}

#endif
