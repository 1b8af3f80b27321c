/*
 * Read access to the memory engine.
 *
 * The memory engine is an LMDB environment on tmpfs, with the layout described in memdb/layout.h.
 * Only storaged writes it (storaged/engine/memory/). Every apid reads it directly.
 *
 * A read transaction is a consistent view of the data as of one LMDB commit. It never blocks the
 * writer, but it prevents LMDB from reusing pages. Keep a read transaction open for one request
 * only, and never while waiting.
 */
#ifndef METASTORE_COMMON_MEMDB_MEMDB_H
#define METASTORE_COMMON_MEMDB_MEMDB_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/kv/history.h"

struct ms_memdb;      /* an open LMDB environment */
struct ms_memdb_read; /* a reusable read transaction and its cursors */

/*
 * Opens the environment in directory read-only. Returns MS_ENOENT if it does not exist, or
 * MS_ECORRUPT if its layout is not supported. LMDB does not allow a process to open the same
 * environment twice.
 */
int ms_memdb_open(const char *directory, struct ms_memdb **out, struct ms_err *err);

/* Frees db, and closes the environment if ms_memdb_open() opened it. db may be NULL. */
void ms_memdb_close(struct ms_memdb *db);

/*
 * Returns true if the LMDB files that `db` has open still exist in its directory. If the files were
 * removed or replaced, another process that opens the directory would get a different database.
 */
bool ms_memdb_is_in_place(const struct ms_memdb *db);

/* Creates a reusable read transaction object. It is not bound to a thread. */
int ms_memdb_read_create(struct ms_memdb *db, struct ms_memdb_read **out, struct ms_err *err);

/* Frees a read transaction object. read may be NULL. */
void ms_memdb_read_destroy(struct ms_memdb_read *read);

/*
 * Starts a read transaction that sees the latest LMDB commit. Returns MS_EBUSY if LMDB's reader
 * table is full.
 */
int ms_memdb_read_begin(struct ms_memdb_read *read);

/*
 * Ends the read transaction and releases its pages. The object can be reused with
 * ms_memdb_read_begin().
 */
void ms_memdb_read_end(struct ms_memdb_read *read);

/*
 * Returns the store metadata as of the read transaction, or MS_ECORRUPT if it is missing or
 * invalid.
 */
int ms_memdb_read_meta(struct ms_memdb_read *read, struct ms_store_meta *out);

/* Returns a nonzero number that identifies the commit that the read transaction sees. */
uint64_t ms_memdb_read_commit_id(const struct ms_memdb_read *read);

/* Returns true if nothing has been committed since the read began. The read must be active. */
bool ms_memdb_read_is_current(const struct ms_memdb_read *read);

/*
 * Looks up a metadata record. *value is valid until the read transaction ends. Returns MS_ENOENT or
 * MS_ECORRUPT on failure.
 */
int ms_memdb_read_record(struct ms_memdb_read *read, const uint8_t *name, size_t name_bytes,
                         const uint8_t **value, size_t *value_bytes);

/*
 * Looks up the version of key at revision, or the latest version if revision is 0.
 *
 *   MS_ENOENT      the key did not exist at that revision
 *   MS_ECOMPACTED  the revision has been compacted
 *   MS_EINVAL      the revision is in the future, or the key length is invalid
 *   MS_ECORRUPT    the database is corrupt and must not be used further
 */
int ms_memdb_get(struct ms_memdb_read *read, const uint8_t *key, size_t key_bytes,
                 uint64_t revision, struct ms_kv *out);

/*
 * Calls visit for each key in the range that exists at range->revision, in byte order, until visit
 * returns false. Errors are as for ms_memdb_get().
 */
int ms_memdb_walk(struct ms_memdb_read *read, const struct ms_scan *range,
                  bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx);

/*
 * Calls `visit` for each change at or after `from`, in ascending order, until `visit` returns
 * false.
 *
 * Returns MS_ECOMPACTED if from->revision is below the compact revision. Reading from exactly the
 * compact revision is allowed, unless that revision's tombstones were dropped to free space.
 */
int ms_memdb_history(struct ms_memdb_read *read, const struct ms_history_pos *from,
                     bool (*visit)(void *ctx, const struct ms_change *change), void *ctx);

/*
 * Calls `visit` for the changes that `query` selects, until `visit` returns false. Without
 * query->keys, the changes are complete.
 */
int ms_memdb_changes(struct ms_memdb_read *read, const struct ms_change_query *query,
                     bool (*visit)(void *ctx, const struct ms_change *change), void *ctx);

/*
 * Completes *kv, which has the key and the position of a put that ms_memdb_changes() has listed.
 * Returns MS_ECORRUPT if there is no such put.
 */
int ms_memdb_load(struct ms_memdb_read *read, struct ms_kv *kv);

#endif
