/*
 * view: this process's look at the memory engine. Opens it, reads from it, lets go of it.
 *
 * What a reading finds goes to its caller while the transaction is open, so a value is copied once,
 * by the dialect, out of the engine's own page. No pointer into the map survives a call.
 */
#ifndef METASTORE_APID_STORE_VIEW_H
#define METASTORE_APID_STORE_VIEW_H

#include <stdbool.h>
#include <stdint.h>

#include "apid/store/store.h"
#include "common/err.h"
#include "common/kv/read_scheduler.h"
#include "common/kv/memdb.h"
#include "common/kv/result.h"
#include "common/types.h"

struct view {
    struct ms_memdb *db; /* NULL: closed */
    struct ms_memdb_read *read;
    uint64_t epoch;                 /* of the open file */
    struct ms_result_writer result; /* of the reading at hand, when it is more than one key */
    struct ms_read_scheduler scheduler;
    bool in_transaction; /* done runs inside the transaction: nothing else may begin */
};

/*
 * Opens the engine's file below directory, unless it is the one that is open (same epoch). Errors
 * as of ms_memdb_open; the view is then closed.
 */
int view_open(struct view *view, const char *directory, uint64_t epoch, struct ms_err *err);

/* Safe on a zeroed or closed view. */
void view_close(struct view *view);
bool view_is_open(const struct view *view);

/* Whether the next storaged can find the file that is open here, and go on with it. */
bool view_is_in_heap_index(const struct view *view);

/* Where the store stands. MS_EUNAVAILABLE: closed; MS_EBUSY, MS_ECORRUPT as of ms_memdb. */
int view_meta(struct view *view, struct ms_store_meta *out);

/*
 * Carries out the reading. done is called exactly once when MS_OK, and not at all otherwise:
 * MS_EUNAVAILABLE, MS_EBUSY, MS_ENOMEM; MS_ECORRUPT: the file must not be used any more.
 * MS_EAGAIN: it is one for long_reads. *read_bytes grows by what was looked at, before done is
 * called.
 */
int view_read(struct view *view, const struct store_read_request *req, size_t *read_bytes);

/* One step of a reading in long_reads: as ms_long_reads_step, and errors as above. */
int view_step(struct view *view, struct ms_long_read *read);

#endif
