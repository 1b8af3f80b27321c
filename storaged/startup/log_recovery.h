/*
 * Opens the Raft log at startup, and replaces it if it is corrupt.
 *
 * There is one way to deal with any corruption, in either log store. The files are kept aside
 * (corrupt_log.h), and a new log is built from the node's newest state and the readable records
 * after it (storaged/log/salvage.h). The log mark (storaged/log/mark.h) then tells whether entries
 * are missing. If so, the loss is recorded in the mark, and the leader sends the entries again
 * (raftd/core/repair.c). Each step can be repeated after a crash.
 */
#ifndef METASTORE_STORAGED_STARTUP_LOG_RECOVERY_H
#define METASTORE_STORAGED_STARTUP_LOG_RECOVERY_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "storaged/engine/engine.h"
#include "storaged/log/mark.h"
#include "storaged/log/salvage.h"
#include "storaged/log/store.h"

/* What reading a whole log has found. */
struct log_verification {
    struct ms_log_position end; /* The last intact entry. */
    bool has_invalid_tail;      /* True if the last write is invalid. */
    bool is_tail_torn;          /* True if that write has the shape of a tear. */
    char tail_file[64];         /* The file that holds that write. */
    uint64_t tail_offset;       /* Where it begins, if the log is a WAL. */
};

/*
 * Reads the whole log in the directory `path`, compares it with the mark, and modifies nothing. An
 * invalid last write is accepted if it was never acknowledged: it is torn, or the mark is exact and
 * does not cover it.
 *
 * Returns MS_ECORRUPT, MS_EINVAL or MS_EIO if the log is corrupt or ends before the mark. A log
 * that does not exist counts as empty. May also return MS_ENOMEM, or MS_EUNAVAILABLE without
 * RocksDB.
 */
int log_recovery_verify(const struct ms_config *config, const char *path,
                        const struct log_mark *mark, struct log_verification *out,
                        struct ms_err *err);

/*
 * Opens the log, or creates it. If `must_verify` is true, as it must be after a possible power
 * failure, first reads the whole log. An invalid last write that log_recovery_verify() accepts is
 * then kept aside, reported and truncated.
 *
 * If the log is corrupt, returns MS_OK, sets *out to NULL and describes the corruption in
 * *corruption. Call log_recovery_rebuild() next. Otherwise the caller owns *out. Returns the other
 * errors of the log stores.
 */
int log_recovery_open(const struct ms_config *config, bool must_verify, struct log_mark *mark,
                      struct log_store **out, struct ms_err *corruption, struct ms_err *err);

/*
 * Checks the log of a data directory that has been used. Returns MS_ECORRUPT if it is empty, unless
 * the mark records that loss and the term is still known. Starting with that log would lose
 * acknowledged writes and Raft votes.
 */
int log_recovery_check_used(const struct ms_config *config, struct log_store *store,
                            const struct log_mark *mark, struct ms_err *err);

/*
 * Returns true if the cluster has another voter. If the mark is lost, first sets its flag from the
 * summary of the state, so that an interrupted rebuild decides in the same way.
 */
bool log_recovery_has_peers(const struct ms_config *config, struct log_mark *mark);

/*
 * Computes what a corrupt log has lost, given its mark and the result of salvaging it. Returns
 * false if the member's term and vote may be lost too, in which case no repair is safe.
 */
bool log_recovery_assess(const struct log_mark *mark, const struct log_salvage_result *salvaged,
                         struct ms_log_loss *out);

/* Returns true if a log that is rebuilt from a state at `base` would lack no entries. */
bool log_recovery_is_lossless(const struct ms_config *config, const struct log_mark *mark,
                              struct ms_log_position base);

/*
 * Replaces a corrupt log with one that starts after `base`, a durable state of this node. If the
 * node has no state, `base` is zeroed. The log must not be open.
 *
 * If entries are lost that no other voter can send, leaves the log unchanged and returns the status
 * of `corruption`, with the remedy in err. Can also return MS_ENOSPC, MS_EIO or MS_ENOMEM.
 */
int log_recovery_rebuild(const struct ms_config *config, struct log_mark *mark,
                         const struct engine_snapshot_info *base, const struct ms_err *corruption,
                         struct ms_err *err);

#endif
