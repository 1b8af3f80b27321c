/*
 * Manages the memory engine's single LMDB write transaction and its read transaction.
 */
#include <assert.h>
#include <string.h>

#include "common/memdb/order.h"
#include "storaged/engine/memory/private.h"

int memory_fail(int code, const char *what, struct ms_err *err)
{
    return ms_err_set(err, ms_memdb_status(code), 0, "memory engine: %s: %s", what,
                      mdb_strerror(code));
}

void memory_end_read(struct memory_engine *engine)
{
    if (engine->has_read_view) {
        ms_memdb_read_end(engine->read);
        engine->has_read_view = false;
    }
}

int memory_begin_read(struct memory_engine *engine, struct ms_err *err)
{
    int rc;

    memory_end_read(engine);
    rc = ms_memdb_read_begin(engine->read);
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0, "memory engine: cannot begin a read transaction");
    }
    engine->has_read_view = true;
    return MS_OK;
}

void memory_abort(struct memory_engine *engine)
{
    if (engine->txn != NULL) {
        mdb_txn_abort(engine->txn); /* Aborting the transaction also closes its cursors. */
        engine->txn = NULL;
    }
    engine->cursors = (struct ms_memdb_cursors){0};
}

/* Begins the write transaction and opens its cursors. Returns an LMDB error code. */
static int open_txn(struct memory_engine *engine)
{
    const int code = mdb_txn_begin(engine->env, NULL, 0, &engine->txn);

    ms_memdb_fence(engine->env);
    if (code != MDB_SUCCESS) {
        return code;
    }
    MS_TRY(mdb_cursor_open(engine->txn, engine->db->index, &engine->cursors.index));
    MS_TRY(mdb_cursor_open(engine->txn, engine->db->branches, &engine->cursors.branches));
    return mdb_cursor_open(engine->txn, engine->db->history, &engine->cursors.history);
}

int memory_begin(struct memory_engine *engine, uint64_t need_bytes, struct ms_err *err)
{
    int code;

    assert(engine->txn == NULL);
    memory_end_read(engine);
    MS_TRY(memory_space_ensure(&engine->space, need_bytes, err));
    code = open_txn(engine);
    if (code != MDB_SUCCESS) {
        memory_abort(engine);
        return memory_fail(code, "cannot begin a write transaction", err);
    }
    engine->at_end = false;
    return MS_OK;
}

int memory_put_main(struct memory_engine *engine, const char *name, const void *data,
                    size_t len_bytes, struct ms_err *err)
{
    MDB_val key = {strlen(name), (void *)(uintptr_t)name};
    MDB_val value = {len_bytes, (void *)(uintptr_t)data};
    int code = mdb_put(engine->txn, engine->db->main, &key, &value, 0);

    return code == MDB_SUCCESS ? MS_OK : memory_fail(code, name, err);
}

void memory_set_meta(struct memory_engine *engine, const struct ms_store_meta *meta)
{
    engine->meta.applied = meta->applied;
    engine->meta.applied_term = meta->applied_term;
    engine->meta.revision = meta->revision;
    engine->meta.compact_revision = meta->compact_revision;
    engine->meta.keys = meta->keys;
}

int memory_commit(struct memory_engine *engine, struct ms_err *err)
{
    MDB_txn *txn = engine->txn;
    int code;

    MS_TRY(memory_put_main(engine, MS_MEMDB_META_KEY, &engine->meta, sizeof(engine->meta), err));
    memory_end_read(engine);
    /* mdb_txn_commit() frees the transaction and its cursors even if it fails. */
    engine->txn = NULL;
    engine->cursors = (struct ms_memdb_cursors){0};
    ms_memdb_release(engine->env);
    code = mdb_txn_commit(txn);
    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot commit the write transaction", err);
    }
    engine->commits++;
    memory_space_committed(&engine->space);
    return MS_OK;
}
