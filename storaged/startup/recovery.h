/*
 * Startup recovery: opens the log, the snapshots and the engine, and makes them consistent.
 */
#ifndef METASTORE_STORAGED_STARTUP_RECOVERY_H
#define METASTORE_STORAGED_STARTUP_RECOVERY_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/ipc/control.h"
#include "storaged/divergence/quarantine.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/state_dir.h"
#include "storaged/log/mark.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"
#include "storaged/snapshot/received_files.h"
#include "storaged/snapshot/received_state.h"
#include "storaged/state_machine/apply.h"

struct recovery_options {
    const struct ms_config *config;
    /*
     * How the previous storaged process ended. MS_END_NONE means that there was no previous
     * process. In that case, the whole Raft log is verified.
     */
    enum ms_worker_end previous_end;
    /* true if this node has applied log entries before; an empty Raft log is then an error */
    bool data_was_used;
    uint64_t data_id; /* id of the data directory */
    uint64_t run_id;  /* id of this run of the supervisor */
    /*
     * The last entry that raftd has released for applying, or 0 if unknown. This index can be newer
     * than the commit index stored in the Raft log. See ms_raft_status.applying.
     */
    raft_index applying;
    /* optional callback that stops the log replay by returning true; see struct rebuild_options */
    bool (*is_stopped)(void *ctx);
    void *ctx;
};

/* The storage components that recovery_open() returns. The caller owns these components. */
struct recovered {
    struct log_store *store;
    struct log_mark mark;
    struct state_dir *state_dir;
    struct snapshot_files *files;
    struct received_files *received;
    struct received_state *received_state; /* NULL unless the state is in RocksDB */
    struct engine *engine;
    struct apply *apply;
    struct quarantine quarantine;
    raft_index min_applied; /* recovery does not open an older state, even if it fits the log */
    /* true if the state is too large for the in-memory file system or the cgroup's memory limit */
    bool exceeds_memory;
    /*
     * true if the node has just started without reading the snapshot that it would need after a
     * power failure; corruption of that file must be found while the state can still replace it
     */
    bool has_unread_snapshot;
};

/*
 * Opens and recovers all storage, and logs what it found. Returns MS_ECORRUPT or MS_EINVAL if the
 * data is unusable, with the file and offset in err. Returns MS_EUNAVAILABLE if a required library
 * is missing. Retrying does not help after these errors, or after MS_ENOSPC or MS_EPERM. `err` must
 * not be NULL.
 */
int recovery_open(const struct recovery_options *options, struct recovered *out,
                  struct ms_err *err);

/*
 * Writes a shutdown copy to speed up the next start, unless writing it would take longer than
 * budget_ms. Call this function during a graceful shutdown. A failure is logged and is harmless.
 */
void recovery_write_shutdown_copy(const struct recovered *recovered, uint64_t budget_ms);

/*
 * Closes all storage components. `stopped` is true for a graceful shutdown. If `stopped` is false,
 * the memory engine's file is kept for the next storaged process.
 */
void recovery_close(struct recovered *recovered, bool stopped);

#endif
