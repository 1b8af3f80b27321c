/*
 * Key changes and physical compaction in the memory engine.
 *
 * Key changes run in the LMDB write transaction of the batch of log entries that is being applied.
 * Each physical compaction step uses its own transaction.
 */
#include <assert.h>
#include <string.h>

#include "common/memdb/order.h"
#include "storaged/engine/memory/private.h"

/* ---- lookup -------------------------------------------------------------------------------- */

/*
 * Works like ms_memdb_find_key(), but also sets engine->at_end if the key sorts after all existing
 * keys. Such a key can be inserted in LMDB's append mode, which fills pages completely instead of
 * leaving them half empty.
 */
static int find_revs(struct memory_engine *engine, const uint8_t *key, size_t key_bytes,
                     MDB_cursor **at)
{
    MDB_val found = {key_bytes, (void *)(uintptr_t)key};
    MDB_val value;
    int code;

    engine->at_end = false;
    if (key_bytes > MS_MEMDB_ROOT_CHUNK) {
        return ms_memdb_find_key(&engine->cursors, key, key_bytes, at);
    }
    code = mdb_cursor_get(engine->cursors.index, &found, &value, MDB_SET_RANGE);
    if (code == MDB_NOTFOUND) {
        engine->at_end = true;
        return MS_ENOENT;
    }
    if (code != MDB_SUCCESS) {
        return ms_memdb_status(code);
    }
    *at = engine->cursors.index;
    return found.mv_size == key_bytes && memcmp(found.mv_data, key, key_bytes) == 0 ? MS_OK
                                                                                    : MS_ENOENT;
}

/* Loads the newest version of a key. Returns MS_ENOENT if there is none, or it is a tombstone. */
static int load_newest(struct memory_engine *engine, const uint8_t *key, size_t key_bytes,
                       struct ms_kv *out)
{
    struct ms_memdb_rev rev;
    MDB_cursor *at;

    MS_TRY(find_revs(engine, key, key_bytes, &at));
    MS_TRY(ms_memdb_rev_at(at, 0, &rev));
    return rev.tombstone ? MS_ENOENT
                         : ms_memdb_load_change(&engine->cursors, &rev, key, key_bytes, out);
}

int memory_find(struct engine *base, const uint8_t *key, size_t key_bytes, struct ms_kv *out,
                struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    assert(engine->txn != NULL);
    rc = load_newest(engine, key, key_bytes, out);
    if (rc != MS_OK && rc != MS_ENOENT) {
        (void)ms_err_set(err, rc, 0, "memory engine: cannot look up a key of %zu bytes", key_bytes);
    }
    return rc;
}

/* ---- changes ------------------------------------------------------------------------------- */

/*
 * Finds or creates the branch that `marker` points to, and stores the branch's number in *branch.
 *
 * A key that is too long for LMDB is split. `marker` is the index entry for the key's first bytes,
 * and the branch is the part of the key index that holds the rest. See common/memdb/layout.h.
 */
static int ensure_branch(struct memory_engine *engine, MDB_cursor *cursor, MDB_val *marker,
                         uint64_t *branch, struct ms_err *err)
{
    struct ms_memdb_rev rev;
    uint8_t raw[MS_MEMDB_REV_BYTES];
    MDB_val value;
    int code = mdb_cursor_get(cursor, marker, &value, MDB_SET);

    if (code == MDB_SUCCESS) {
        /*
         * Decode the number of the index branch that holds the next part of a long key. Branch
         * numbers use the same encoding as revisions.
         */
        if (ms_memdb_decode_rev(&value, &rev) != MS_OK) {
            return ms_err_set(err, MS_ECORRUPT, 0,
                              "memory engine: invalid branch number in the key index");
        }
        *branch = rev.revision;
        return MS_OK;
    }
    if (code != MDB_NOTFOUND) {
        return memory_fail(code, "cannot look up an index branch", err);
    }
    rev = (struct ms_memdb_rev){.revision = engine->meta.next_branch};
    ms_memdb_encode_rev(&rev, raw);
    value = (MDB_val){sizeof(raw), raw};
    code = mdb_cursor_put(cursor, marker, &value, 0);
    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot create the index entry for a long key", err);
    }
    *branch = engine->meta.next_branch++;
    return MS_OK;
}

int memory_put_rev(struct memory_engine *engine, const uint8_t *key, size_t key_bytes,
                   const struct ms_memdb_rev *rev, bool append, struct ms_err *err)
{
    uint64_t branch = 0;

    for (size_t depth = 0;; depth++) {
        uint8_t scratch[MS_MEMDB_LMDB_KEY_MAX];
        uint8_t raw[MS_MEMDB_REV_BYTES];
        MDB_cursor *cursor = depth == 0 ? engine->cursors.index : engine->cursors.branches;
        MDB_val part;
        MDB_val value = {sizeof(raw), raw};
        int code;

        if (ms_memdb_part(key, key_bytes, depth, branch, scratch, &part)) {
            MS_TRY(ensure_branch(engine, cursor, &part, &branch, err));
            continue;
        }
        ms_memdb_encode_rev(rev, raw);
        code = mdb_cursor_put(cursor, &part, &value, append && depth == 0 ? MDB_APPEND : 0);
        if (code == MDB_KEYEXIST && append) {
            code = mdb_cursor_put(cursor, &part, &value, 0);
        }
        return code == MDB_SUCCESS ? MS_OK
                                   : memory_fail(code, "cannot insert into the key index", err);
    }
}

int memory_put_history(struct memory_engine *engine, const struct engine_change *change,
                       struct ms_err *err)
{
    const struct ms_kv *kv = &change->kv;
    const struct ms_memdb_rev rev = {.revision = kv->mod_revision, .sub = change->sub};
    const struct ms_memdb_change_header header = {
        .create_revision = kv->create_revision,
        .version = kv->version,
        .lease = kv->lease,
        .key_bytes = (uint32_t)kv->key_bytes,
        .tombstone = change->tombstone,
    };
    uint8_t name[MS_MEMDB_REV_BYTES];
    MDB_val at = {ms_memdb_history_key(&rev, name), name};
    MDB_val value = {sizeof(header) + kv->key_bytes + kv->value_bytes, NULL};
    uint8_t *dst;
    int code = mdb_cursor_put(engine->cursors.history, &at, &value, MDB_APPEND | MDB_RESERVE);

    if (code == MDB_KEYEXIST) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "memory engine: revision %llu is not newer than the existing history",
                          (unsigned long long)kv->mod_revision);
    }
    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot append to the history", err);
    }
    ms_memdb_acquire(engine->env);
    dst = value.mv_data;
    memcpy(dst, &header, sizeof(header));
    memcpy(dst + sizeof(header), kv->key, kv->key_bytes);
    if (kv->value_bytes > 0) {
        memcpy(dst + sizeof(header) + kv->key_bytes, kv->value, kv->value_bytes);
    }
    return MS_OK;
}

int memory_change(struct engine *base, const struct engine_change *change, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    const struct ms_memdb_rev rev = {
        .revision = change->kv.mod_revision,
        .sub = change->sub,
        .tombstone = change->tombstone,
    };
    int rc;

    assert(engine->txn != NULL);
    assert(change->kv.key_bytes > 0 && change->kv.key_bytes <= MS_KEY_BYTES_MAX);
    assert(change->sub < ENGINE_SUB_MAX);
    assert(!change->tombstone || change->kv.value_bytes == 0);
    rc = memory_put_rev(engine, change->kv.key, change->kv.key_bytes, &rev, engine->at_end, err);
    engine->at_end = false;
    if (rc != MS_OK) {
        return rc;
    }
    return memory_put_history(engine, change, err);
}

/* ---- compaction ---------------------------------------------------------------------------- */

/*
 * Upper estimate of the space needed to remove one key version. LMDB copies a leaf page and its
 * parent pages, in both the key index and the history. Actual use is usually lower, because LMDB
 * reuses freed pages.
 */
#define COMPACT_BYTES_PER_REMOVAL 16384

/*
 * Limits on the number of removals in one step of physical compaction, regardless of the budget
 * that the caller requests.
 */
#define COMPACT_BUDGET_MAX 1024
#define COMPACT_BUDGET_MIN 2

struct vacuum {
    struct memory_engine *engine;
    uint64_t bound; /* The compact revision. */
    /*
     * If true, tombstones at exactly the compact revision are removed along with the older history.
     */
    bool all;
    /* Amount of work (visits and removals) that this step of physical compaction may still do. */
    size_t budget;
    struct ms_err *err;
};

/*
 * Removes the empty branches on the path to the given key, deepest first. Keys that are too long
 * for LMDB are split, and a branch is the part of the key index that holds their remaining bytes.
 * See common/memdb/layout.h.
 */
static int prune_branches(struct memory_engine *engine, const uint8_t *key, size_t key_bytes,
                          struct ms_err *err)
{
    uint64_t branch[MS_MEMDB_DEPTH_MAX + 1] = {0};
    uint8_t scratch[MS_MEMDB_LMDB_KEY_MAX];
    size_t depth = 0;
    MDB_val part;
    MDB_val value;
    int code;

    while (ms_memdb_part(key, key_bytes, depth, branch[depth], scratch, &part)) {
        struct ms_memdb_rev number;
        MDB_cursor *cursor = depth == 0 ? engine->cursors.index : engine->cursors.branches;

        code = mdb_cursor_get(cursor, &part, &value, MDB_SET);
        if (code != MDB_SUCCESS || ms_memdb_decode_rev(&value, &number) != MS_OK) {
            return ms_err_set(err, MS_ECORRUPT, 0,
                              "memory engine: the index branch of a key is missing");
        }
        branch[++depth] = number.revision;
    }
    for (; depth > 0; depth--) {
        struct ms_memdb_rev number = {.revision = branch[depth]};
        uint8_t id[MS_MEMDB_REV_BYTES];

        ms_memdb_encode_rev(&number, id);
        part = (MDB_val){MS_MEMDB_BRANCH_ID, id};
        code = mdb_cursor_get(engine->cursors.branches, &part, &value, MDB_SET_RANGE);
        if (code == MDB_SUCCESS && memcmp(part.mv_data, id, MS_MEMDB_BRANCH_ID) == 0) {
            return MS_OK;
        }
        if (code != MDB_SUCCESS && code != MDB_NOTFOUND) {
            return memory_fail(code, "cannot read an index branch", err);
        }
        (void)ms_memdb_part(key, key_bytes, depth - 1, branch[depth - 1], scratch, &part);
        code = mdb_del(engine->txn, depth == 1 ? engine->db->index : engine->db->branches, &part,
                       NULL);
        if (code != MDB_SUCCESS) {
            return memory_fail(code, "cannot remove a long key's branch from the key index", err);
        }
    }
    return MS_OK;
}

/*
 * Removes one change (one version of a key). Deletes the change's revision from the key index entry
 * at the cursor `at`, and deletes the change's history record.
 */
static int remove_change(struct vacuum *work, MDB_cursor *at, const struct ms_memdb_rev *rev)
{
    struct memory_engine *engine = work->engine;
    uint8_t lmdb_key[MS_MEMDB_LMDB_KEY_MAX];
    uint8_t raw[MS_MEMDB_REV_BYTES];
    MDB_val part;
    MDB_val value = {sizeof(raw), raw};
    int code = mdb_cursor_get(at, &part, NULL, MDB_GET_CURRENT);

    if (code != MDB_SUCCESS || part.mv_size > sizeof(lmdb_key)) {
        return ms_err_set(work->err, MS_ECORRUPT, 0, "memory engine: invalid key in the key index");
    }
    /* Copy the key out of the page, because the deletion rewrites the page. */
    memcpy(lmdb_key, part.mv_data, part.mv_size);
    part.mv_data = lmdb_key;
    ms_memdb_encode_rev(rev, raw);
    code =
        mdb_del(engine->txn, at == engine->cursors.index ? engine->db->index : engine->db->branches,
                &part, &value);
    if (code == MDB_SUCCESS) {
        value.mv_size = ms_memdb_history_key(rev, raw);
        code = mdb_del(engine->txn, engine->db->history, &value, NULL);
    }
    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot remove a compacted revision", work->err);
    }
    return MS_OK;
}

/*
 * Removes the compacted versions of one key: versions that were superseded at or below the compact
 * revision, and tombstones below that revision. Sets *done if the key has nothing more to remove.
 *
 * If work->all is set, a tombstone at the compact revision is removed too, but only once
 * history_revision has reached that revision. This order ensures that meta.compacted_to already
 * tells readers that the tombstone may be missing.
 */
static int vacuum_key(struct vacuum *work, const uint8_t *key, size_t key_bytes,
                      uint64_t history_revision, bool *done)
{
    for (;;) {
        struct ms_memdb_rev first;
        struct ms_memdb_rev second = {.revision = UINT64_MAX};
        MDB_cursor *at;
        MDB_val part;
        MDB_val value;
        bool only;
        int code;
        int rc = ms_memdb_find_key(&work->engine->cursors, key, key_bytes, &at);

        if (rc == MS_ENOENT) {
            *done = true; /* The key is gone, because even its last tombstone has been removed. */
            return MS_OK;
        }
        code = rc == MS_OK ? mdb_cursor_get(at, &part, &value, MDB_GET_CURRENT) : MDB_CORRUPTED;
        if (code != MDB_SUCCESS || ms_memdb_decode_rev(&value, &first) != MS_OK) {
            return ms_err_set(work->err, MS_ECORRUPT, 0,
                              "memory engine: the key index has an entry without a valid revision");
        }
        code = mdb_cursor_get(at, &part, &value, MDB_NEXT_DUP);
        only = code == MDB_NOTFOUND;
        if (!only && (code != MDB_SUCCESS || ms_memdb_decode_rev(&value, &second) != MS_OK)) {
            return ms_err_set(work->err, MS_ECORRUPT, 0,
                              "memory engine: invalid revision in the key index");
        }
        if (second.revision > work->bound &&
            (first.revision > work->bound || !first.tombstone ||
             (first.revision == work->bound && !(work->all && history_revision == work->bound)))) {
            *done = true;
            return MS_OK;
        }
        if (work->budget == 0) {
            *done = false;
            return MS_OK;
        }
        work->budget--;
        MS_TRY(remove_change(work, at, &first));
        if (only && key_bytes > MS_MEMDB_ROOT_CHUNK) {
            MS_TRY(prune_branches(work->engine, key, key_bytes, work->err));
        }
    }
}

/*
 * Advances compacted_to to revision - 1. Call this after physical compaction (the removal of
 * compacted history) has processed all changes below `revision`.
 *
 * If work->all is set and `revision` is the compact revision, the tombstones at `revision` are
 * about to be removed too. compacted_to then advances to `revision`, to warn readers that the
 * events of that revision may be incomplete.
 */
static void record_progress(struct vacuum *work, uint64_t revision)
{
    uint64_t done = work->all && revision == work->bound ? revision : revision - 1;

    if (revision > 0 && done > work->engine->meta.compacted_to) {
        work->engine->meta.compacted_to = done;
    }
}

/*
 * Scans the history up to the compact revision, and removes the compacted versions of each key that
 * changed. Resumes where the previous call stopped, and stops when work->budget is used up.
 *
 * Unchanged keys are not visited, because they have no versions to remove. The cost of the scan
 * therefore depends on the amount written, not on the size of the store.
 *
 * Tombstones at exactly the compact revision are left for the next compaction, unless the store is
 * full.
 */
static int vacuum_history(struct vacuum *work)
{
    struct ms_memdb_rev *next = &work->engine->vacuum_at;

    for (;;) {
        uint8_t key[MS_KEY_BYTES_MAX];
        uint8_t name[MS_MEMDB_REV_BYTES];
        struct ms_memdb_rev rev;
        struct ms_kv kv;
        bool done = false;
        MDB_val at = {ms_memdb_history_key(next, name), name};
        MDB_val value;
        int code = mdb_cursor_get(work->engine->cursors.history, &at, &value, MDB_SET_RANGE);

        if (code != MDB_SUCCESS && code != MDB_NOTFOUND) {
            return memory_fail(code, "cannot read the history", work->err);
        }
        if (code == MDB_SUCCESS && ms_memdb_decode_change(&at, &value, &rev, &kv) != MS_OK) {
            return ms_err_set(work->err, MS_ECORRUPT, 0, "memory engine: invalid history record");
        }
        if (code == MDB_NOTFOUND || rev.revision > work->bound) {
            record_progress(work, work->bound);
            work->engine->vacuum_done = true;
            return MS_OK;
        }
        record_progress(work, rev.revision);
        *next = rev;
        if (work->budget == 0) {
            return MS_OK;
        }
        work->budget--;
        /* Copy the key, because its page may be rewritten below. */
        memcpy(key, kv.key, kv.key_bytes);
        MS_TRY(vacuum_key(work, key, kv.key_bytes, rev.revision, &done));
        if (!done) {
            return MS_OK;
        }
        next->sub++;
    }
}

bool memory_is_vacuumed(const struct memory_engine *engine)
{
    uint64_t bound = engine->meta.compact_revision;

    return bound == 0 || (engine->vacuum_done && engine->vacuum_bound == bound &&
                          (engine->vacuum_all || !engine->space.full));
}

int memory_compact_step(struct engine *base, size_t budget, bool *more, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    struct vacuum work = {
        .engine = engine,
        .bound = engine->meta.compact_revision,
        /*
         * Removing one version costs 2: 1 to visit the change and 1 for the removal. Add 1, so that
         * even a caller's budget of 1 makes progress.
         */
        .budget = 1 + (budget < COMPACT_BUDGET_MAX ? budget : COMPACT_BUDGET_MAX),
        .err = err,
    };
    const uint64_t compacted_to = engine->meta.compacted_to;
    int rc;

    assert(engine->txn == NULL && budget > 0);
    *more = false;
    if (engine->snapshots > 0 || memory_is_vacuumed(engine)) {
        return MS_OK;
    }
    /*
     * The tombstones at exactly the compact revision are normally kept for watches. Remove them if
     * the store is full. Also remove them if an earlier step has started to do so, because a watch
     * cannot use an incomplete revision.
     */
    work.all = engine->space.full || engine->meta.compacted_to >= work.bound;
    if (engine->vacuum_bound != work.bound || engine->vacuum_all != work.all) {
        engine->vacuum_bound = work.bound;
        engine->vacuum_all = work.all;
        engine->vacuum_at = (struct ms_memdb_rev){.revision = engine->meta.compacted_to};
        engine->vacuum_done = false;
    }
    rc = memory_begin(engine, work.budget * COMPACT_BYTES_PER_REMOVAL, err);
    while (rc == MS_ENOSPC && work.budget > COMPACT_BUDGET_MIN) {
        work.budget /= 8; /* Space is nearly exhausted, so compact in smaller steps. */
        work.budget = work.budget < COMPACT_BUDGET_MIN ? COMPACT_BUDGET_MIN : work.budget;
        rc = memory_begin(engine, work.budget * COMPACT_BYTES_PER_REMOVAL, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    MS_TRY_GOTO(fail, vacuum_history(&work));
    MS_TRY_GOTO(fail, memory_commit(engine, err));
    *more = !engine->vacuum_done;
    /*
     * Measure the memory usage again if physical compaction has just finished freeing space in a
     * full or nearly full store. With the old measurement, a full store would keep rejecting
     * writes, and a nearly full store would compact more history than necessary.
     */
    if (engine->vacuum_done &&
        (engine->space.full || memory_space_is_tight(&engine->space, engine->space.used_bytes))) {
        return memory_space_measure(&engine->space, err);
    }
    return MS_OK;

fail:
    /* The abort undoes this step's removals, so the scan returns to its committed position. */
    memory_abort(engine);
    engine->meta.compacted_to = compacted_to;
    engine->vacuum_at = (struct ms_memdb_rev){.revision = compacted_to};
    engine->vacuum_done = false;
    return rc;
}
