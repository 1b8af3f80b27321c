/*
 * Reads the files of a member that is in quarantine because it could not read them, until they
 * verify. Members that share a storage system fail together, and then no leader can repair them.
 */
#ifndef METASTORE_STORAGED_NODE_STATE_REREAD_H
#define METASTORE_STORAGED_NODE_STATE_REREAD_H

#include "common/os/work_thread.h"
#include "common/status/status_page.h"
#include "storaged/startup/recovery.h"

struct state_reread {
    const struct recovered *parts; /* borrowed; NULL if there is nothing to read again */
    bool has_relapsed;             /* true if the state failed again right after a quarantine */
    struct ms_instant due_at;
    struct ms_instant try_at;     /* the earliest time for may_try */
    struct ms_work_thread thread; /* owns the fields below while it is busy */
    struct ms_config config;
    struct snapshot_file snapshot;
    raft_index min_index; /* the startup would not use an older state */
    bool may_try;         /* true if a doubtful state is worth a restart */
    bool is_readable;
    uint64_t duration_ms;
};

/*
 * Initializes a zeroed struct, with a thread if the member is in such a quarantine.
 * Returns MS_ENOMEM or MS_EIO on failure.
 */
int state_reread_init(struct state_reread *reread, const struct recovery_options *options,
                      const struct recovered *parts, struct ms_err *err);

/* Cancels any reading. Accepts a zeroed struct. */
void state_reread_fini(struct state_reread *reread);

/* Call this on every tick. Returns an error once storaged must restart to use the files. */
int state_reread_tick(struct state_reread *reread, const struct ms_status_page *page,
                      struct ms_instant now, struct ms_err *err);

#endif
