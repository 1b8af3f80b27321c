/*
 * History retention: decides when history is compacted automatically, and up to which revision.
 *
 * A revision is normally compacted only if three conditions hold: it is older than
 * --history-retention, it is not among the last --history revisions, and no reader on any member
 * still needs it. A reader keeps only as much as fits in the quota.
 *
 * History is compacted earlier only if it exceeds its limit, and then only down to that limit. The
 * limit is what the scarcest kind of space can hold:
 *
 *   - the engine, less a reserve for the writes that are in flight while a compaction takes effect
 *   - the quota, less such a reserve, unless --history-max-bytes is set
 *   - the disk, as the engine's disk policy computes it
 *   - --history-max-bytes. Its default is no real shortage, so it never overtakes a reader.
 *
 * A delete only moves bytes from the live data to the history, and adds tombstones. These bytes
 * need no reserve, and do not count toward the default of --history-max-bytes.
 *
 * With tenants, only a compaction within --history-retention or past a reader counts as early,
 * because any tenant can use up a number of revisions. Deleted data then does not count toward any
 * --history-max-bytes.
 *
 * A standby must keep all the history that its source has, so it compacts by itself only to make
 * space, even with `--history 0`. Its limits are somewhat higher than those of its source.
 *
 * This module performs no I/O and reads no clock. The ages of revisions are not stored on disk, so
 * after a restart all history counts as just written.
 */
#ifndef METASTORE_STORAGED_SPACE_RETENTION_H
#define METASTORE_STORAGED_SPACE_RETENTION_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/config/config.h"
#include "storaged/state_machine/history_size.h"

/*
 * Minimum retention period. Each member needs this much time to report which old revisions its
 * readers still need, before the leader compacts those revisions.
 */
#define RETENTION_MIN_MS 500
/*
 * Capacity of the ring buffer of revision samples. Samples are spaced so that one retention period
 * fills at most half of the buffer.
 */
#define RETENTION_SAMPLES 512
/* The default of --history-max-bytes. */
#define RETENTION_DEFAULT_BYTES (UINT64_C(2) << 30)
/*
 * The reserve is an eighth of a space, or this much if that is more. It never takes more than half
 * of what the live and the deleted data leave.
 */
#define RETENTION_RESERVE_BYTES (UINT64_C(32) << 20)
/*
 * A lack of space never compacts a history of up to this size. That would free too little, and
 * would remove the history on every member. A leader that rejects puts settles for less.
 */
#define RETENTION_FLOOR_BYTES      HISTORY_SIZE_BUCKET_BYTES
#define RETENTION_FULL_FLOOR_BYTES (UINT64_C(32) << 10)
/*
 * Limit on the history while a follower is out of disk space. Less history makes snapshots smaller,
 * so one is more likely to fit there. The follower itself cannot apply entries.
 */
#define RETENTION_FOLLOWER_FULL_BYTES (UINT64_C(16) << 20)

/* The store had reached `revision` at the time `at`. */
struct retention_sample {
    struct ms_instant at;
    uint64_t revision;
    uint64_t peak_live_bytes; /* the largest size of the live data until the next sample */
    uint64_t tombstone_bytes; /* as in retention_input */
};

/*
 * Samples of the store's revision over time, in a ring buffer with the oldest sample first. A
 * zeroed struct has no samples.
 */
struct retention {
    struct retention_sample samples[RETENTION_SAMPLES];
    size_t first;
    size_t count;
};

/* The inputs of retention_decide(). The pointers are borrowed. */
struct retention_input {
    const struct ms_config *config;
    const struct history_size *size;
    struct ms_instant now;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t hold; /* oldest revision that a reader needs, or UINT64_MAX if there is none */
    uint64_t live_bytes;
    uint64_t peak_live_bytes; /* the largest live_bytes since the previous decision */
    uint64_t tombstone_bytes; /* total size of the tombstones written so far */
    uint64_t engine_bytes;    /* the engine's size, without history that is already compacted */
    uint64_t engine_limit_bytes;
    uint64_t disk_bytes; /* amount of history that fits on the disk */
    bool is_full;        /* true if the engine or the Raft log is out of space */
    bool has_full_follower;
    bool is_leader;
    bool is_standby;
    bool has_tenants;
    uint64_t skipped_revisions; /* unused revisions, which do not count toward --history */
};

/* What limits the history. */
enum retention_space {
    RETENTION_OPTION, /* --history-max-bytes */
    RETENTION_ENGINE,
    RETENTION_DISK,
    RETENTION_QUOTA,
    RETENTION_FOLLOWER,
};

struct retention_decision {
    uint64_t revision;          /* revision to compact to; 0 if no compaction is due */
    uint64_t limit_bytes;       /* the limit on the history, or UINT64_MAX for none */
    enum retention_space space; /* the source of that limit */
    bool is_forced; /* true if the limit forces the removal of history that has not expired */
    uint64_t aged_revision; /* the newest revision that is older than the retention period */
};

/* Returns the retention period. */
uint64_t retention_period_ms(const struct retention_input *input);

/*
 * Returns how many more bytes of key versions can be put before a held revision is compacted, or
 * UINT64_MAX if that never happens. older_bytes is the history before that revision. The result
 * assumes the worst case, in which every put also turns as many bytes into history.
 */
uint64_t retention_spare_bytes(const struct retention_input *input, uint64_t older_bytes);

/*
 * Records the store's current revision together with the current time. Returns the history
 * compaction that is due, if any. Call this after each batch of applied entries and on each tick.
 */
struct retention_decision retention_decide(struct retention *retention,
                                           const struct retention_input *input);

#endif
