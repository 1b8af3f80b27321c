/*
 * The memory engine's operations for opening, batches, reads and statistics.
 */
#include "storaged/engine/memory/engine.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/engine/memory/empty_file.h"
#include "storaged/engine/memory/private.h"

/*
 * NOSYNC: durability comes from the Raft log, not from LMDB. WRITEMAP: pages are written directly
 * in the map. NOTLS: read transactions are not tied to a thread.
 */
#define ENV_FLAGS (MDB_NOSYNC | MDB_WRITEMAP | MDB_NOTLS)

/*
 * New pages that one operation can use: one leaf page each in the index, history and records
 * databases, plus page splits.
 */
#define PAGES_PER_OPERATION 4

/*
 * Constants for estimating the space that a large batch needs (see large_batch_pages()).
 *
 * A batch is large if it has more than LARGE_OPERATIONS operations. Deleting a key counts as two
 * operations.
 *
 * OPERATION_BYTES is the overhead of one operation beyond its key and value: the revision, the
 * change header, the record and LMDB's own overhead.
 *
 * A key with more than REVS_IN_PAGE revisions is assumed to need pages of its own.
 */
#define LARGE_OPERATIONS 512
#define OPERATION_BYTES  96
#define REVS_IN_PAGE     100

/* ---- opening ------------------------------------------------------------------------------- */

/* Creates the LMDB databases and the initial meta record in one commit. */
static int create_store(MDB_env *env, struct ms_err *err)
{
    const struct ms_memdb_record_meta meta = {
        .layout = MS_MEMDB_LAYOUT,
        .complete = 1,
        .revision = 1,
        .next_branch = 1,
    };
    MDB_val key = {sizeof(MS_MEMDB_META_KEY) - 1, (void *)(uintptr_t)MS_MEMDB_META_KEY};
    MDB_val value = {sizeof(meta), (void *)(uintptr_t)&meta};
    struct ms_memdb handles = {.env = env};
    MDB_txn *txn = NULL;
    int code = mdb_txn_begin(env, NULL, 0, &txn);
    int rc;

    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot create the store", err);
    }
    rc = ms_memdb_open_dbs(&handles, txn, true, err);
    if (rc != MS_OK) {
        mdb_txn_abort(txn);
        return rc;
    }
    code = mdb_put(txn, handles.main, &key, &value, MDB_NOOVERWRITE);
    if (code != MDB_SUCCESS) {
        mdb_txn_abort(txn);
        return memory_fail(code, "cannot create the store", err);
    }
    code = mdb_txn_commit(txn);
    return code == MDB_SUCCESS ? MS_OK : memory_fail(code, "cannot create the store", err);
}

/*
 * Completes a commit that a killed writer left half done. LMDB writes a commit to the meta page
 * first, and then publishes it to readers in the lock file. It repeats the second step when the
 * next write transaction begins. Until then, a read would return the state before that commit.
 */
static int recover_last_commit(MDB_env *env, struct ms_err *err)
{
    MDB_txn *txn = NULL;
    const int code = mdb_txn_begin(env, NULL, 0, &txn);

    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot begin a write transaction", err);
    }
    mdb_txn_abort(txn);
    return MS_OK;
}

/*
 * Frees the reader slots of processes that have died. They keep old pages from being reused, and
 * there are only MS_MEMDB_READERS_MAX slots.
 */
static int clear_stale_readers(MDB_env *env, struct ms_err *err)
{
    const int code = mdb_reader_check(env, NULL);

    return code == MDB_SUCCESS ? MS_OK : memory_fail(code, "cannot check for stale readers", err);
}

static const struct engine_ops memory_ops;

/* Returns an LMDB error code. The caller closes *env even after a failure. */
static int create_env(const char *directory, uint64_t map_bytes, MDB_env **env)
{
    MS_TRY(mdb_env_create(env));
    MS_TRY(mdb_env_set_maxdbs(*env, MS_MEMDB_DBS));
    MS_TRY(mdb_env_set_maxreaders(*env, MS_MEMDB_READERS_MAX));
    MS_TRY(mdb_env_set_mapsize(*env, map_bytes));
    return mdb_env_open(*env, directory, ENV_FLAGS, 0600);
}

static int open_env(const char *directory, uint64_t limit_bytes, bool create, struct engine **out,
                    struct ms_err *err)
{
    struct memory_engine *engine = calloc(1, sizeof(*engine));
    uint64_t map_bytes = memory_space_map_bytes(limit_bytes);
    int code;
    int rc;

    if (engine == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "memory engine: out of memory");
    }
    engine->base.ops = &memory_ops;
    code = create_env(directory, map_bytes, &engine->env);
    if (code != MDB_SUCCESS) {
        rc = ms_err_set(err, ms_memdb_status(code), 0, "memory engine: cannot open %s: %s",
                        directory, mdb_strerror(code));
        goto fail;
    }
    MS_TRY_GOTO(fail, clear_stale_readers(engine->env, err));
    MS_TRY_GOTO(fail, memory_space_init(&engine->space, engine->env, limit_bytes, map_bytes, err));
    MS_TRY_GOTO(fail,
                create ? create_store(engine->env, err) : recover_last_commit(engine->env, err));
    MS_TRY_GOTO(fail, ms_memdb_attach(engine->env, &engine->db, err));
    MS_TRY_GOTO(fail, ms_memdb_read_create(engine->db, &engine->read, err));
    MS_TRY_GOTO(fail, memory_begin_read(engine, err));
    rc = ms_memdb_load_meta(engine->db, ms_memdb_read_txn(engine->read), &engine->meta);
    memory_end_read(engine);
    if (rc != MS_OK) {
        goto fail;
    }
    MS_TRY_GOTO(fail, memory_space_measure(&engine->space, err));
    *out = &engine->base;
    return MS_OK;

fail:
    memory_ops.close(&engine->base);
    return rc;
}

int memory_engine_create(const char *directory, uint64_t limit_bytes, struct engine **out,
                         struct ms_err *err)
{
    MS_TRY(memory_empty_file_create(directory, err));
    return open_env(directory, limit_bytes, true, out, err);
}

int memory_engine_open(const char *directory, uint64_t limit_bytes, struct engine **out,
                       struct ms_err *err)
{
    MS_TRY(ms_memdb_check_files(directory, err));
    return open_env(directory, limit_bytes, false, out, err);
}

void memory_engine_set_quota(struct engine *base, struct memory_quota *quota)
{
    memory_space_set_quota(&((struct memory_engine *)base)->space, quota);
}

void memory_engine_file(struct engine *base, int *fd, uint64_t *len_bytes)
{
    const struct memory_engine *engine = (const struct memory_engine *)base;
    MDB_envinfo info;
    MDB_stat stat;

    assert(engine->txn == NULL);
    (void)mdb_env_info(engine->env, &info); /* These three calls fail only on NULL arguments. */
    (void)mdb_env_stat(engine->env, &stat);
    (void)mdb_env_get_fd(engine->env, fd);
    *len_bytes = ((uint64_t)info.me_last_pgno + 1) * stat.ms_psize;
}

uint64_t memory_engine_wanted_bytes(const struct engine *base)
{
    return ((const struct memory_engine *)base)->space.wanted_bytes;
}

static void memory_close(struct engine *base)
{
    struct memory_engine *engine = (struct memory_engine *)base;

    assert(engine->snapshots == 0);
    memory_abort(engine);
    if (engine->read != NULL) {
        memory_end_read(engine);
        ms_memdb_read_destroy(engine->read);
    }
    memory_space_fini(&engine->space);
    ms_memdb_close(engine->db);
    if (engine->env != NULL) {
        mdb_env_close(engine->env);
    }
    free(engine->install);
    free(engine);
}

/* ---- batches ------------------------------------------------------------------------------- */

static void memory_meta(const struct engine *base, struct ms_store_meta *out)
{
    const struct memory_engine *engine = (const struct memory_engine *)base;

    *out = (struct ms_store_meta){
        .applied = engine->meta.applied,
        .applied_term = engine->meta.applied_term,
        .revision = engine->meta.revision,
        .compact_revision = engine->meta.compact_revision,
        .keys = engine->meta.keys,
    };
}

/*
 * Estimates how many LMDB pages a large batch of changes can need. The estimate is the sum of:
 *
 *   - one copy of each existing page that the batch could modify;
 *   - the subtrees of keys with many revisions, which mdb_stat() does not count;
 *   - twice the size of the new data, to allow for half-empty pages.
 */
static int large_batch_pages(struct memory_engine *engine,
                             const struct engine_batch_size *batch_size, uint64_t *out,
                             struct ms_err *err)
{
    const MDB_dbi dbis[] = {engine->db->index, engine->db->branches, engine->db->records};
    uint64_t new_bytes = batch_size->operations * OPERATION_BYTES + batch_size->bytes;
    uint64_t pages = 0;
    uint64_t busy_keys;
    MDB_stat stat;
    int code;

    MS_TRY(memory_begin_read(engine, err));
    code = mdb_stat(ms_memdb_read_txn(engine->read), engine->db->history, &stat);
    busy_keys = stat.ms_entries / REVS_IN_PAGE;
    busy_keys = busy_keys < batch_size->operations ? busy_keys : batch_size->operations;
    for (size_t i = 0; i < sizeof(dbis) / sizeof(dbis[0]) && code == MDB_SUCCESS; i++) {
        code = mdb_stat(ms_memdb_read_txn(engine->read), dbis[i], &stat);
        pages += stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
    }
    memory_end_read(engine);
    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot count pages", err);
    }
    *out = pages + busy_keys * PAGES_PER_OPERATION + 2 * new_bytes / MEMORY_PAGE_BYTES;
    return MS_OK;
}

static int memory_batch_begin(struct engine *base, const struct engine_batch_size *batch_size,
                              struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    uint64_t key_bytes = (uint64_t)batch_size->operations * MS_KEY_BYTES_MAX;
    uint64_t pages = (uint64_t)batch_size->operations * PAGES_PER_OPERATION;

    /*
     * Reserve extra pages for long keys, which are stored in several parts that may each need a
     * page. The total key size is unknown, so use an upper bound: the keys cannot be larger than
     * the whole batch.
     */
    if (key_bytes > batch_size->bytes) {
        key_bytes = batch_size->bytes;
    }
    pages += key_bytes / MS_MEMDB_BRANCH_CHUNK;
    if (batch_size->operations > LARGE_OPERATIONS) {
        uint64_t large = 0;

        MS_TRY(large_batch_pages(engine, batch_size, &large, err));
        pages = large < pages ? large : pages;
    }
    return memory_begin(engine, 2 * batch_size->bytes + pages * MEMORY_PAGE_BYTES, err);
}

static int memory_record_put(struct engine *base, const uint8_t *name, size_t name_bytes,
                             const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    MDB_val key = {name_bytes, (void *)(uintptr_t)name};
    MDB_val data = {value_bytes, (void *)(uintptr_t)value};
    int code;

    assert(engine->txn != NULL);
    assert(name_bytes > 0 && name_bytes <= ENGINE_RECORD_NAME_MAX);
    code = mdb_put(engine->txn, engine->db->records, &key, &data, 0);
    return code == MDB_SUCCESS ? MS_OK : memory_fail(code, "cannot write a metadata record", err);
}

static int memory_record_remove(struct engine *base, const uint8_t *name, size_t name_bytes,
                                struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    MDB_val key = {name_bytes, (void *)(uintptr_t)name};
    int code;

    assert(engine->txn != NULL);
    code = mdb_del(engine->txn, engine->db->records, &key, NULL);
    return code == MDB_SUCCESS || code == MDB_NOTFOUND
               ? MS_OK
               : memory_fail(code, "cannot remove a metadata record", err);
}

static int memory_set_conf(struct engine *base, const uint8_t *conf, size_t len_bytes,
                           struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;

    assert(engine->txn != NULL);
    assert(len_bytes <= MS_CONF_STATE_BYTES_MAX);
    return memory_put_main(engine, MEMORY_CONF_KEY, conf, len_bytes, err);
}

static int memory_batch_commit(struct engine *base, const struct ms_store_meta *meta,
                               struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;

    assert(engine->txn != NULL);
    memory_set_meta(engine, meta);
    return memory_commit(engine, err);
}

/* ---- reading ------------------------------------------------------------------------------- */

static int memory_conf(struct engine *base, uint8_t *dst, size_t *len_bytes, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    MS_TRY(memory_begin_read(engine, err));
    rc = memory_read_conf(engine->db, ms_memdb_read_txn(engine->read), dst, len_bytes, err);
    memory_end_read(engine);
    return rc;
}

static int memory_get(struct engine *base, const uint8_t *key, size_t key_bytes, uint64_t revision,
                      struct ms_kv *out, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    MS_TRY(memory_begin_read(engine, err));
    rc = ms_memdb_get(engine->read, key, key_bytes, revision, out);
    return rc == MS_OK ? MS_OK
                       : ms_err_set(err, rc, 0, "memory engine: cannot read a key at revision %llu",
                                    (unsigned long long)revision);
}

static int memory_range(struct engine *base, const struct ms_scan *range,
                        bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx,
                        struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    MS_TRY(memory_begin_read(engine, err));
    rc = ms_memdb_walk(engine->read, range, visit, ctx);
    memory_end_read(engine);
    return rc == MS_OK
               ? MS_OK
               : ms_err_set(err, rc, 0, "memory engine: cannot read a range at revision %llu",
                            (unsigned long long)range->revision);
}

static int memory_records(struct engine *base, const struct engine_record_range *range,
                          engine_record_visitor *visit, void *ctx, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    MS_TRY(memory_begin_read(engine, err));
    rc = memory_walk_records(engine->db, ms_memdb_read_txn(engine->read), range, visit, ctx, err);
    memory_end_read(engine);
    return rc;
}

static int memory_history(struct engine *base, const struct ms_history_pos *from,
                          bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                          struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    MS_TRY(memory_begin_read(engine, err));
    rc = ms_memdb_history(engine->read, from, visit, ctx);
    memory_end_read(engine);
    return rc == MS_OK
               ? MS_OK
               : ms_err_set(err, rc, 0, "memory engine: cannot read the history from revision %llu",
                            (unsigned long long)from->revision);
}

static int memory_changes(struct engine *base, const struct ms_change_query *query,
                          bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                          struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    MS_TRY(memory_begin_read(engine, err));
    rc = ms_memdb_changes(engine->read, query, visit, ctx);
    memory_end_read(engine);
    return rc == MS_OK
               ? MS_OK
               : ms_err_set(err, rc, 0, "memory engine: cannot list the changes from revision %llu",
                            (unsigned long long)query->from.revision);
}

static int memory_load(struct engine *base, struct ms_kv *kv, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    MS_TRY(memory_begin_read(engine, err));
    rc = ms_memdb_load(engine->read, kv);
    return rc == MS_OK
               ? MS_OK
               : ms_err_set(err, rc, 0, "memory engine: cannot read a change at revision %llu",
                            (unsigned long long)kv->mod_revision);
}

/* ---- housekeeping -------------------------------------------------------------------------- */

static void memory_stats(const struct engine *base, struct engine_stats *out)
{
    const struct memory_engine *engine = (const struct memory_engine *)base;

    *out = (struct engine_stats){
        .used_bytes = engine->space.used_bytes,
        .file_bytes = engine->space.reserved_bytes,
        .limit_bytes = engine->space.limit_bytes,
        .commits = engine->commits,
        .compacted_to =
            memory_is_vacuumed(engine) ? engine->meta.compact_revision : engine->meta.compacted_to,
        .memory_full = engine->space.full,
    };
}

static int memory_tick(struct engine *base, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;

    assert(engine->txn == NULL);
    if (!ms_memdb_is_in_place(engine->db)) {
        return ms_err_set(err, MS_ENOENT, 0,
                          "the memory engine's files were removed externally and will be rebuilt");
    }
    MS_TRY(clear_stale_readers(engine->env, err));
    return memory_space_measure(&engine->space, err);
}

static const struct engine_ops memory_ops = {
    .name = "memory",
    .close = memory_close,
    .meta = memory_meta,
    .conf = memory_conf,
    .begin = memory_batch_begin,
    .find = memory_find,
    .change = memory_change,
    .record_put = memory_record_put,
    .record_remove = memory_record_remove,
    .set_conf = memory_set_conf,
    .commit = memory_batch_commit,
    .get = memory_get,
    .range = memory_range,
    .records = memory_records,
    .history = memory_history,
    .changes = memory_changes,
    .load = memory_load,
    .compact_step = memory_compact_step,
    .stats = memory_stats,
    .tick = memory_tick,
    .snapshot_begin = memory_snapshot_begin,
    .snapshot_info = memory_snapshot_info,
    .snapshot_records = memory_snapshot_records,
    .snapshot_export = memory_snapshot_export,
    .snapshot_end = memory_snapshot_end,
    .install_begin = memory_install_begin,
    .install_finish = memory_install_finish,
};
