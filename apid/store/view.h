/*
 * apid's direct, read-only view of the memory engine.
 *
 * To avoid a copy, a read passes its result to the callback while the read transaction is still
 * open. The result points into the engine's memory-mapped file, and is valid only until the read
 * function returns.
 */
#ifndef METASTORE_APID_STORE_VIEW_H
#define METASTORE_APID_STORE_VIEW_H

#include <stdint.h>

#include "apid/store/store.h"
#include "common/base/err.h"
#include "common/base/types.h"
#include "common/kv/result.h"
#include "common/memdb/memdb.h"
#include "common/read/read_scheduler.h"

/*
 * Status that a read returns if apid's copy of the users and roles is older than the copy in the
 * storage engine.
 */
#define VIEW_AUTH_IS_NEWER MS_EINTR

struct view {
    struct ms_memdb *db; /* NULL while the view is closed */
    struct ms_memdb_read *read;
    /*
     * number that identifies the open engine file; whenever storaged replaces the file, it sends a
     * new number in STORE_OPENED
     */
    uint64_t epoch;
    /* log index of the latest version of the users and roles that apid has received */
    raft_index auth_index;
    /*
     * the last engine commit whose users and roles were found to be no newer than auth_index, or 0;
     * avoids repeating that check
     */
    uint64_t auth_checked_commit;
    struct ms_result_writer result; /* result buffer for reads other than single-key lookups */
    struct ms_read_scheduler scheduler;
    /*
     * true while a read transaction is open; completion callbacks must then not start another
     * transaction
     */
    bool in_transaction;
    /* true if the last read has left its transaction open for the next one; see view_release() */
    bool has_idle_transaction;
};

/*
 * Opens the memory engine in `directory`, unless the file with the same epoch is already open.
 * Returns the errors of ms_memdb_open(), and leaves the view closed on error.
 */
int view_open(struct view *view, const char *directory, uint64_t epoch, struct ms_err *err);

/* Closes the view. It is safe to call this on a zeroed or already closed view. */
void view_close(struct view *view);

/*
 * Ends the transaction that single-key lookups leave open. Beginning a transaction costs as much as
 * a lookup, so lookups share one until storaged commits a change. An open transaction keeps
 * storaged from reusing pages, so call this function in every event loop iteration.
 */
void view_release(struct view *view);

/* Returns true if the view is open. */
bool view_is_open(const struct view *view);

/*
 * Returns true if the view's open file is still the memory engine's current file, that is, it has
 * not been removed or replaced. A restarted storaged will then reuse the file.
 */
bool view_file_is_current(const struct view *view);

/*
 * Reads the store metadata. Returns MS_EUNAVAILABLE if the view is closed, MS_EBUSY if LMDB's
 * reader table is full, or MS_ECORRUPT.
 */
int view_meta(struct view *view, struct ms_store_meta *out);

/*
 * Returns VIEW_AUTH_IS_NEWER if the engine has a newer auth state than view->auth_index. Otherwise
 * returns MS_OK or an error of view_meta().
 */
int view_check_auth(struct view *view);

/*
 * Performs a read and adds the number of bytes scanned to *read_bytes. If this function returns
 * MS_OK, the done callback runs exactly once. Otherwise the callback does not run.
 *
 * Returns MS_EAGAIN if the read is too large and must be queued in the read scheduler. Returns
 * VIEW_AUTH_IS_NEWER if the engine has newer users and roles than apid, so that the read must wait
 * for an AUTH_STATE message. Other errors are MS_EUNAVAILABLE, MS_EBUSY, MS_ENOMEM and MS_ECORRUPT.
 * After MS_ECORRUPT, the memory engine's file must not be used again.
 */
int view_read(struct view *view, const struct store_read_request *req, size_t *read_bytes);

/*
 * Runs one step of a long (multi-step) read in a new read transaction. Returns the result of
 * ms_read_scheduler_step(), or the same errors as view_meta().
 */
int view_step(struct view *view, struct ms_long_read *read);

#endif
