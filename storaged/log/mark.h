/*
 * The log mark: a second record, outside the Raft log, of what the log must contain.
 *
 * From the log alone, a corrupt last record can look like a torn write, and a lost one looks like
 * no write at all ("Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018,
 * section 3.3.3). The mark tells them apart. It is updated after each sync of the log and before
 * the acknowledgment, so a log that ends before the mark has lost entries. It also keeps the term,
 * the vote and the identity of the cluster safe while the log is corrupt.
 *
 * A new term or vote is synced. A new end of the log is not, so a write still costs one sync. After
 * a power failure the mark may therefore be behind the log, but it is never ahead.
 *
 * The file has two slots of DISK_BLOCK_BYTES. Writes go to the slot that was not synced last, so a
 * torn write leaves the other one intact. wire_record() in mark.c describes a slot.
 *
 * While entries are lost, a second file holds a copy of one slot.
 *
 * Only one thread at a time may use a struct log_mark.
 */
#ifndef METASTORE_STORAGED_LOG_MARK_H
#define METASTORE_STORAGED_LOG_MARK_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "storaged/log/store.h"

#define LOG_MARK_BOOT_ID_FILE "/proc/sys/kernel/random/boot_id"
#define LOG_MARK_RECORD_BYTES 112

/* These values are stored on disk. */
enum log_mark_flag {
    LOG_MARK_HAS_PEERS = 1,  /* The cluster has another voter, which can repair this log. */
    LOG_MARK_CLOSED = 2,     /* The mark was synced after the last write to the log. */
    LOG_MARK_CORRUPT = 4,    /* A read of the log has failed. The next start rebuilds the log. */
    LOG_MARK_REBUILDING = 8, /* The corrupt log is kept aside, and its replacement is unfinished. */
};

struct log_mark_record {
    uint64_t writes;
    uint64_t data_id;
    raft_term term;
    node_id vote;
    struct ms_log_position end; /* The log is at least this up to date. */
    struct ms_log_loss loss;    /* What the log lacks until a leader has repaired it. */
    uint64_t generation;        /* Increases when files of the log are set aside or put back. */
    /* The high half is the cluster tag. It is zero if release 0.3.0 wrote the mark. */
    uint64_t flags;
    uint64_t boot; /* Hash of the boot id. */
};

struct log_mark {
    struct log_mark_record record; /* Changes take effect with the next write. */
    bool is_known;                 /* False if there was no valid mark for this data directory. */
    bool exists;                   /* True if the file exists, even if it is not valid. */
    bool is_intact;                /* True if both slots were valid. */
    /* True if no write to the mark can have been lost, so nothing after `end` was acknowledged. */
    bool is_exact;

    const char *node_dir; /* Borrowed. */
    int fd;               /* -1 until log_mark_sync() has opened the file for writing. */
    unsigned slot;
    bool is_started;
    uint64_t synced_flags;
};

/* Decodes a slot of LOG_MARK_RECORD_BYTES. Returns false if it is not a valid record. */
bool log_mark_decode(const uint8_t *bytes, struct log_mark_record *out);

/*
 * Reads the mark in node_dir, and modifies nothing. A mark that is missing, corrupt, or left by a
 * data directory with another id is not an error. data_id 0 accepts any id. Returns MS_ENOMEM, or
 * MS_EIO for a failure that is not corruption or that hides a recorded loss. On success, call
 * log_mark_close().
 */
int log_mark_load(const char *node_dir, uint64_t data_id, struct log_mark *out, struct ms_err *err);

/*
 * Durably writes mark->record, and replaces a corrupt file. Returns MS_ENOSPC if the disk is full
 * or read-only, or MS_EIO.
 */
int log_mark_sync(struct log_mark *mark, struct ms_err *err);

/*
 * Durably starts to follow a log that recovery has accepted. If the disk is read-only, or too full
 * for the first mark, logs a warning, and all later writes do nothing. Returns MS_ENOSPC or MS_EIO
 * on failure.
 */
int log_mark_start(struct log_mark *mark, const struct log_state *log, struct ms_err *err);

/*
 * Prepares for a write after which the log may end at `position`. Raft can replace entries with
 * others of a lower term, and the mark must not be ahead of that log. Returns MS_EIO on failure.
 */
int log_mark_prepare(struct log_mark *mark, struct ms_log_position position, struct ms_err *err);

/*
 * Records the state of the log after a sync. Returns MS_EIO on failure, or if the file has been
 * deleted or replaced.
 */
int log_mark_advance(struct log_mark *mark, const struct log_state *log, struct ms_err *err);

/* Records the state of the log, and durably clears the loss. Fails like log_mark_sync(). */
int log_mark_end_repair(struct log_mark *mark, const struct log_state *log, struct ms_err *err);

/*
 * Updates the cluster tag and LOG_MARK_HAS_PEERS from an encoded configuration. An empty or invalid
 * one changes nothing, and the old ones that a repair replays do not clear the flag.
 */
void log_mark_set_conf(struct log_mark *mark, node_id self, const uint8_t *conf, size_t conf_bytes);

/* Returns ms_conf_state_cluster_tag() of the log's cluster, or 0 if the mark does not have it. */
uint32_t log_mark_cluster_tag(const struct log_mark *mark);

/* Sets or clears a flag in mark->record. */
void log_mark_set_flag(struct log_mark *mark, enum log_mark_flag flag, bool is_set);

/* Makes the mark durable if its flags have changed. Returns MS_EIO on failure. */
int log_mark_sync_flags(struct log_mark *mark, struct ms_err *err);

/*
 * Closes the file. If the mark was started, syncs it first, and the log must not be written again.
 * Accepts a zeroed struct.
 */
void log_mark_close(struct log_mark *mark);

#endif
