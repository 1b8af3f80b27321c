/*
 * Restores the state machine at startup from the existing state, snapshots and the log.
 *
 * The existing state is reused if it is valid and the log continues from it without a gap.
 * Otherwise, whatever the kind of corruption, a new state is built from the newest valid snapshot
 * that matches the log. The entries known to be committed are then replayed.
 *
 * Replay stops before a membership change if the log lacks the resulting configuration. Only raftd
 * can compute that configuration, so storaged does not apply the membership change until raftd asks
 * it to.
 *
 * If the log has lost entries, no state is rebuilt from it until it is replaced (log_recovery.h).
 * There are three signs of such a loss: a durable state is ahead of the log, a durable state
 * belongs to a different log, or the log ends before a snapshot.
 */
#ifndef METASTORE_STORAGED_STARTUP_REBUILD_H
#define METASTORE_STORAGED_STARTUP_REBUILD_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/state_dir.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"
#include "storaged/state_machine/apply.h"

/* The information and callbacks through which recovery reads the durable Raft log. */
struct rebuild_log {
    raft_index first_index;
    raft_index last_index;   /* last log index; equal to first_index - 1 if the log is empty */
    raft_index commit_index; /* highest index known to be committed; may exceed last_index */
    /* log index of the newest cluster configuration recorded in the log; 0 if there is none */
    raft_index conf_index;
    /*
     * index of the last snapshot or RocksDB flush, according to the Raft log; 0 if the log mentions
     * neither
     */
    raft_index snapshot_index;
    raft_term snapshot_term;

    /* Returns in *out the term of an entry in [first_index - 1, last_index]. */
    int (*term)(void *ctx, raft_index index, raft_term *out);
    /*
     * Reads entries in [low, high), up to max_bytes of data but at least one entry. *count is the
     * capacity of `entries` on input and the number read on output. The data stays valid until the
     * next call.
     */
    int (*read)(void *ctx, raft_index low, raft_index high, size_t max_bytes,
                struct apply_entry *entries, size_t *count, struct ms_err *err);
    /*
     * Copies the encoded configuration recorded for the entry at index to dst, which holds
     * MS_CONF_STATE_BYTES_MAX bytes. Returns MS_ENOENT if that entry did not change the
     * configuration. Never called for an index above conf_index.
     */
    int (*conf)(void *ctx, raft_index index, uint8_t *dst, size_t *len_bytes);
    void *ctx;
};

struct rebuild_options {
    struct state_dir *state_dir;
    struct snapshot_files *snapshots;
    const struct rebuild_log *log;
    /* An on-disk state with a lower applied index is replaced and kept, even if it fits the log. */
    raft_index min_applied;
    /* Called about once per second during replay. May be NULL. */
    void (*progress)(void *ctx, raft_index applied, raft_index target);
    /*
     * Optional callback that runs after each batch of replayed entries. If it returns true, replay
     * stops early with MS_OK. The state then lacks some committed entries, so it can serve only as
     * the starting point of the next recovery.
     */
    bool (*is_stopped)(void *ctx);
    void *ctx;
    /*
     * Optional callback that may move the directory of a corrupt on-disk state elsewhere. It runs
     * once a replacement exists. If the directory stays, it is deleted.
     */
    void (*keep)(const void *ctx, const char *path);
    const void *keep_ctx;
    /*
     * If not NULL, the existing state and the snapshots are ignored. The result is a placeholder:
     * an empty state that stands in for the one described here (see placeholder.h).
     */
    const struct engine_snapshot_info *placeholder;
    /*
     * The log store, if it may have no space for a new term, and otherwise NULL. If member `self`
     * is the only voter, its whole log is then replayed, because raftd could not commit the rest.
     */
    struct log_store *full_log;
    node_id self;
};

struct rebuild_result {
    /* the caller owns the `engine` and `apply` objects, and must destroy `apply` first */
    struct engine *engine;
    struct apply *apply;
    bool reused; /* true if the existing state was reused */
    /*
     * static string that explains why the existing state was not reused; NULL if the state was
     * reused
     */
    const char *invalid_reason;
    raft_index snapshot_index; /* index of the installed snapshot; 0 if none */
    uint64_t entries;          /* number of entries replayed from the log */
    /* The first corruption in the state or a snapshot. Its status is MS_OK if there is none. */
    struct ms_err corruption;
    /* True after a failure that only another member's state can repair. */
    bool is_lost;
    bool is_log_corrupt; /* True after a failure because the log is unreadable or too short. */
    bool is_state_ahead; /* True if that is because the existing state is ahead of the log. */
};

/*
 * Opens or rebuilds the state and replays the committed entries. A failure leaves all useful data
 * on disk unchanged, and *out then owns nothing.
 *
 * Sets out->is_lost and returns MS_ECORRUPT or MS_EIO if the log does not reach back to any intact
 * state or snapshot. err then names the corrupt file. Also returns MS_ECORRUPT if a durable state
 * or a snapshot does not match the log.
 */
int rebuild_open(const struct rebuild_options *options, struct rebuild_result *out,
                 struct ms_err *err);

#endif
