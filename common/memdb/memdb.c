/*
 * Read-only access to the memory engine: key lookups, range scans and history, at any revision.
 *
 * Data read from the file is validated before use wherever the check is cheap.
 */
#include "common/memdb/memdb.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/kv/op.h"
#include "common/memdb/layout.h"
#include "common/memdb/order.h"

struct ms_memdb_read {
    struct ms_memdb *db;
    MDB_txn *txn;
    MDB_txn *probe; /* see confirm_snapshot() */
    struct ms_memdb_cursors cursors;
    bool begun;
    /*
     * true once the cursor on the `branches` database is bound to this transaction;
     * mdb_cursor_renew() binds it on first use
     */
    bool branches_current;
    bool meta_known;
    struct ms_memdb_record_meta meta;
};

/* Calls stat() on directory/name. Returns 0 or an errno value. */
static int stat_file(const char *directory, const char *name, struct stat *out)
{
    char path[4096 + 128];
    int length = snprintf(path, sizeof(path), "%s/%s", directory, name);

    if (length < 0 || (size_t)length >= sizeof(path)) {
        return ENAMETOOLONG;
    }
    return stat(path, out) == 0 ? 0 : errno;
}

int ms_memdb_check_files(const char *directory, struct ms_err *err)
{
    static const char *const names[] = {MS_MEMDB_DATA_FILE, MS_MEMDB_LOCK_FILE};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        struct stat st;
        int failed = stat_file(directory, names[i], &st);

        if (failed != 0) {
            return ms_err_set(err, failed == ENOENT ? MS_ENOENT : MS_EIO, failed,
                              "memory engine: cannot open %s/%s", directory, names[i]);
        }
    }
    return MS_OK;
}

bool ms_memdb_is_in_place(const struct ms_memdb *db)
{
    const char *directory = NULL;
    mdb_filehandle_t fd = -1;
    struct stat opened;
    struct stat data;
    struct stat lock;

    /* the two mdb_env_get functions fail only on NULL arguments */
    (void)mdb_env_get_path(db->env, &directory);
    (void)mdb_env_get_fd(db->env, &fd);
    return fstat(fd, &opened) == 0 && stat_file(directory, MS_MEMDB_DATA_FILE, &data) == 0 &&
           stat_file(directory, MS_MEMDB_LOCK_FILE, &lock) == 0 && data.st_dev == opened.st_dev &&
           data.st_ino == opened.st_ino && lock.st_dev == db->lock_device &&
           lock.st_ino == db->lock_inode;
}

/*
 * Renews a read transaction that has just begun, until no commit has overtaken it. memdb/order.h
 * gives the reason. Returns an LMDB code.
 *
 * `probe` is a second transaction, which is reset before and after the call. Only a transaction
 * reveals the newest published commit: mdb_env_info() also reports one that a killed writer has
 * left unpublished.
 */
static int confirm_snapshot(MDB_txn *txn, MDB_txn *probe)
{
    int code;

    do {
        bool is_newest;

        ms_memdb_fence(mdb_txn_env(txn));
        code = mdb_txn_renew(probe);
        if (code != MDB_SUCCESS) {
            break;
        }
        is_newest = mdb_txn_id(probe) == mdb_txn_id(txn);
        mdb_txn_reset(probe);
        if (is_newest) {
            break;
        }
        mdb_txn_reset(txn);
        code = mdb_txn_renew(txn);
    } while (code == MDB_SUCCESS);
    return code;
}

/*
 * Begins a read transaction, and creates its probe. Returns an LMDB code. The caller owns both even
 * after an error.
 */
static int begin_txn(MDB_env *env, MDB_txn **txn, MDB_txn **probe)
{
    int code = mdb_txn_begin(env, NULL, MDB_RDONLY, probe);

    if (code == MDB_SUCCESS) {
        mdb_txn_reset(*probe);
        code = mdb_txn_begin(env, NULL, MDB_RDONLY, txn);
    }
    return code == MDB_SUCCESS ? confirm_snapshot(*txn, *probe) : code;
}

int ms_memdb_attach(MDB_env *env, struct ms_memdb **out, struct ms_err *err)
{
    struct ms_memdb *db = calloc(1, sizeof(*db));
    struct ms_memdb_record_meta meta;
    MDB_txn *txn = NULL;
    MDB_txn *probe = NULL;
    const char *directory = NULL;
    struct stat lock;
    int code;
    int rc;

    if (db == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "memory engine: out of memory");
    }
    db->env = env;
    db->borrowed = true;
    (void)mdb_env_get_path(env, &directory); /* mdb_env_get_path() fails only on NULL arguments */
    code = stat_file(directory, MS_MEMDB_LOCK_FILE, &lock);
    if (code != 0) {
        rc = ms_err_set(err, code == ENOENT ? MS_ENOENT : MS_EIO, code,
                        "memory engine: cannot stat %s/" MS_MEMDB_LOCK_FILE, directory);
        goto out;
    }
    db->lock_device = lock.st_dev;
    db->lock_inode = lock.st_ino;
    code = begin_txn(env, &txn, &probe);
    if (code != MDB_SUCCESS) {
        rc = ms_err_set(err, ms_memdb_status(code), 0,
                        "memory engine: cannot begin a read transaction: %s", mdb_strerror(code));
        goto out;
    }
    MS_TRY_GOTO(out, ms_memdb_open_dbs(db, txn, false, err));
    rc = ms_memdb_load_meta(db, txn, &meta);
    if (rc != MS_OK) {
        (void)ms_err_set(err, rc, 0, "memory engine: %s",
                         rc == MS_ENOENT ? "the database is incomplete"
                                         : "the database has an unsupported layout");
        goto out;
    }
    ms_memdb_release(env);
    /*
     * Commit the transaction even though it is read-only. Aborting it would close the database
     * handles that it opened.
     */
    code = mdb_txn_commit(txn);
    txn = NULL;
    if (code != MDB_SUCCESS) {
        rc = ms_err_set(err, ms_memdb_status(code), 0,
                        "memory engine: cannot open database handles: %s", mdb_strerror(code));
        goto out;
    }
    *out = db;
    db = NULL;

out:
    if (txn != NULL) {
        mdb_txn_abort(txn);
    }
    if (probe != NULL) {
        mdb_txn_abort(probe);
    }
    free(db);
    return rc;
}

int ms_memdb_open(const char *directory, struct ms_memdb **out, struct ms_err *err)
{
    struct ms_memdb *db = NULL;
    MDB_env *env = NULL;
    int rc;
    int code;

    MS_TRY(ms_memdb_check_files(directory, err));
    code = mdb_env_create(&env);
    if (code == MDB_SUCCESS) {
        code = mdb_env_set_maxdbs(env, MS_MEMDB_DBS);
    }
    if (code == MDB_SUCCESS) {
        code = mdb_env_set_maxreaders(env, MS_MEMDB_READERS_MAX);
    }
    if (code == MDB_SUCCESS) {
        code = mdb_env_open(env, directory, MDB_RDONLY | MDB_NOTLS, 0600);
    }
    if (code != MDB_SUCCESS) {
        rc = ms_err_set(err, ms_memdb_status(code), 0, "memory engine: cannot open %s: %s",
                        directory, mdb_strerror(code));
        goto out;
    }
    MS_TRY_GOTO(out, ms_memdb_attach(env, &db, err));
    db->borrowed = false;
    *out = db;
    env = NULL;

out:
    if (env != NULL) {
        mdb_env_close(env);
    }
    return rc;
}

void ms_memdb_close(struct ms_memdb *db)
{
    if (db == NULL) {
        return;
    }
    if (!db->borrowed) {
        mdb_env_close(db->env);
    }
    free(db);
}

int ms_memdb_read_create(struct ms_memdb *db, struct ms_memdb_read **out, struct ms_err *err)
{
    struct ms_memdb_read *read = calloc(1, sizeof(*read));
    int code;

    if (read == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "memory engine: out of memory");
    }
    read->db = db;
    code = begin_txn(db->env, &read->txn, &read->probe);
    if (code == MDB_SUCCESS) {
        code = mdb_cursor_open(read->txn, db->index, &read->cursors.index);
    }
    if (code == MDB_SUCCESS) {
        code = mdb_cursor_open(read->txn, db->branches, &read->cursors.branches);
    }
    if (code == MDB_SUCCESS) {
        code = mdb_cursor_open(read->txn, db->history, &read->cursors.history);
    }
    if (code != MDB_SUCCESS) {
        ms_memdb_read_destroy(read);
        return ms_err_set(err, ms_memdb_status(code), 0,
                          "memory engine: cannot create a read transaction: %s",
                          mdb_strerror(code));
    }
    ms_memdb_release(db->env);
    mdb_txn_reset(read->txn);
    *out = read;
    return MS_OK;
}

void ms_memdb_read_destroy(struct ms_memdb_read *read)
{
    if (read == NULL) {
        return;
    }
    if (read->cursors.index != NULL) {
        mdb_cursor_close(read->cursors.index);
    }
    if (read->cursors.branches != NULL) {
        mdb_cursor_close(read->cursors.branches);
    }
    if (read->cursors.history != NULL) {
        mdb_cursor_close(read->cursors.history);
    }
    if (read->txn != NULL) {
        ms_memdb_release(read->db->env);
        mdb_txn_abort(read->txn);
    }
    if (read->probe != NULL) {
        mdb_txn_abort(read->probe);
    }
    free(read);
}

int ms_memdb_read_begin(struct ms_memdb_read *read)
{
    int code;

    assert(!read->begun);
    code = mdb_txn_renew(read->txn);
    if (code != MDB_SUCCESS) {
        return ms_memdb_status(code);
    }
    code = confirm_snapshot(read->txn, read->probe);
    if (code == MDB_SUCCESS) {
        code = mdb_cursor_renew(read->txn, read->cursors.index);
    }
    if (code == MDB_SUCCESS) {
        code = mdb_cursor_renew(read->txn, read->cursors.history);
    }
    if (code != MDB_SUCCESS) {
        mdb_txn_reset(read->txn);
        return ms_memdb_status(code);
    }
    read->begun = true;
    read->branches_current = false;
    read->meta_known = false;
    return MS_OK;
}

void ms_memdb_read_end(struct ms_memdb_read *read)
{
    assert(read->begun);
    ms_memdb_release(read->db->env);
    mdb_txn_reset(read->txn);
    read->begun = false;
}

static int ensure_branches_cursor(struct ms_memdb_read *read)
{
    int code;

    if (read->branches_current) {
        return MS_OK;
    }
    code = mdb_cursor_renew(read->txn, read->cursors.branches);
    read->branches_current = code == MDB_SUCCESS;
    return ms_memdb_status(code);
}

static int ensure_meta(struct ms_memdb_read *read)
{
    int rc;

    if (read->meta_known) {
        return MS_OK;
    }
    rc = ms_memdb_load_meta(read->db, read->txn, &read->meta);
    if (rc != MS_OK) {
        /*
         * the meta record existed when the store was opened, so failing to load it now means
         * corruption
         */
        return MS_ECORRUPT;
    }
    read->meta_known = true;
    return MS_OK;
}

MDB_txn *ms_memdb_read_txn(struct ms_memdb_read *read)
{
    assert(read->begun);
    return read->txn;
}

const struct ms_memdb_cursors *ms_memdb_read_cursors(struct ms_memdb_read *read)
{
    assert(read->begun);
    return ensure_branches_cursor(read) == MS_OK ? &read->cursors : NULL;
}

uint64_t ms_memdb_read_commit_id(const struct ms_memdb_read *read)
{
    assert(read->begun);
    return mdb_txn_id(read->txn);
}

bool ms_memdb_read_is_current(const struct ms_memdb_read *read)
{
    MDB_envinfo info;

    /*
     * storaged announces a commit with a release store, on a ring or on the status page. This
     * comparison therefore cannot miss a commit that the caller has learned of.
     */
    return mdb_env_info(read->db->env, &info) == MDB_SUCCESS &&
           info.me_last_txnid == ms_memdb_read_commit_id(read);
}

int ms_memdb_read_record(struct ms_memdb_read *read, const uint8_t *name, size_t name_bytes,
                         const uint8_t **value, size_t *value_bytes)
{
    MDB_val key = {.mv_size = name_bytes, .mv_data = (void *)name};
    MDB_val data;
    int code;

    assert(read->begun);
    code = mdb_get(read->txn, read->db->records, &key, &data);
    if (code != MDB_SUCCESS) {
        return code == MDB_NOTFOUND ? MS_ENOENT : MS_ECORRUPT;
    }
    *value = data.mv_data;
    *value_bytes = data.mv_size;
    return MS_OK;
}

int ms_memdb_read_meta(struct ms_memdb_read *read, struct ms_store_meta *out)
{
    assert(read->begun);
    MS_TRY(ensure_meta(read));
    *out = (struct ms_store_meta){
        .applied = read->meta.applied,
        .applied_term = read->meta.applied_term,
        .revision = read->meta.revision,
        .compact_revision = read->meta.compact_revision,
        .keys = read->meta.keys,
    };
    return MS_OK;
}

/* Returns MS_OK if revision is readable, MS_EINVAL if it is in the future, or MS_ECOMPACTED. */
static int check_revision(struct ms_memdb_read *read, uint64_t revision)
{
    if (revision == 0) {
        return MS_OK;
    }
    MS_TRY(ensure_meta(read));
    if (revision > read->meta.revision) {
        return MS_EINVAL;
    }
    return revision < read->meta.compact_revision ? MS_ECOMPACTED : MS_OK;
}

int ms_memdb_get(struct ms_memdb_read *read, const uint8_t *key, size_t key_bytes,
                 uint64_t revision, struct ms_kv *out)
{
    struct ms_memdb_rev rev;
    MDB_cursor *at;

    assert(read->begun);
    if (key_bytes == 0 || key_bytes > MS_KEY_BYTES_MAX) {
        return MS_EINVAL;
    }
    MS_TRY(check_revision(read, revision));
    if (key_bytes > MS_MEMDB_ROOT_CHUNK) {
        MS_TRY(ensure_branches_cursor(read));
    }
    MS_TRY(ms_memdb_find_key(&read->cursors, key, key_bytes, &at));
    MS_TRY(ms_memdb_rev_at(at, revision, &rev));
    if (rev.tombstone) {
        return MS_ENOENT;
    }
    return ms_memdb_load_change(&read->cursors, &rev, key, key_bytes, out);
}

/*
 * Returns true if key is past the end of the scan range. key must not be before the start of the
 * range.
 */
static bool is_past_end(const struct ms_scan *range, const uint8_t *key, size_t key_bytes)
{
    if (range->to != NULL && ms_key_compare(key, key_bytes, range->to, range->to_bytes) >= 0) {
        return true;
    }
    return range->prefix != NULL && (key_bytes < range->prefix_bytes ||
                                     memcmp(key, range->prefix, range->prefix_bytes) != 0);
}

static int range_start(struct ms_memdb_walker *walker, const struct ms_scan *range)
{
    bool from_prefix = range->prefix != NULL &&
                       (range->from == NULL || ms_key_compare(range->prefix, range->prefix_bytes,
                                                              range->from, range->from_bytes) > 0);

    if (from_prefix) {
        return ms_memdb_walker_seek(walker, range->prefix, range->prefix_bytes, false);
    }
    return ms_memdb_walker_seek(walker, range->from, range->from == NULL ? 0 : range->from_bytes,
                                range->after);
}

/* Returns MS_ENOENT if the iterator's key does not exist at the revision of the scan. */
static int load_current_key(const struct ms_memdb_walker *walker, const struct ms_scan *range,
                            struct ms_kv *out)
{
    struct ms_memdb_rev rev;

    MS_TRY(ms_memdb_rev_at(walker->at, range->revision, &rev));
    if (rev.tombstone) {
        return MS_ENOENT;
    }
    if (!range->keys_only) {
        return ms_memdb_load_change(walker->cursors, &rev, walker->key, walker->key_bytes, out);
    }
    *out = (struct ms_kv){.key = walker->key,
                          .key_bytes = walker->key_bytes,
                          .mod_revision = rev.revision,
                          .sub = rev.sub};
    return MS_OK;
}

int ms_memdb_walk(struct ms_memdb_read *read, const struct ms_scan *range,
                  bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx)
{
    struct ms_memdb_walker walker;

    assert(read->begun);
    if ((range->from != NULL && range->from_bytes > MS_KEY_BYTES_MAX) ||
        (range->prefix != NULL && range->prefix_bytes > MS_KEY_BYTES_MAX)) {
        return MS_EINVAL;
    }
    MS_TRY(check_revision(read, range->revision));
    MS_TRY(ensure_branches_cursor(read));
    ms_memdb_walker_init(&walker, &read->cursors);
    for (int rc = range_start(&walker, range);; rc = ms_memdb_walker_next(&walker)) {
        struct ms_kv kv;

        if (rc != MS_OK) {
            return rc == MS_ENOENT ? MS_OK : rc;
        }
        if (is_past_end(range, walker.key, walker.key_bytes)) {
            return MS_OK;
        }
        rc = load_current_key(&walker, range, &kv);
        if (rc == MS_ENOENT) {
            if (!range->include_deleted) {
                continue;
            }
            kv = (struct ms_kv){.key = walker.key, .key_bytes = walker.key_bytes};
        } else if (rc != MS_OK) {
            return rc;
        }
        if (!visit(ctx, &kv)) {
            return MS_OK;
        }
    }
}

int ms_memdb_history(struct ms_memdb_read *read, const struct ms_history_pos *from,
                     bool (*visit)(void *ctx, const struct ms_change *change), void *ctx)
{
    struct ms_memdb_rev rev = {.revision = from->revision, .sub = from->sub};
    uint8_t name[MS_MEMDB_REV_BYTES];
    struct ms_change change;
    MDB_val key = {ms_memdb_history_key(&rev, name), name};
    MDB_val value;
    int code;

    assert(read->begun);
    MS_TRY(ensure_meta(read));
    if (from->revision < read->meta.compact_revision ||
        (read->meta.compacted_to > 0 && from->revision <= read->meta.compacted_to)) {
        return MS_ECOMPACTED;
    }
    for (code = mdb_cursor_get(read->cursors.history, &key, &value, MDB_SET_RANGE);
         code == MDB_SUCCESS;
         code = mdb_cursor_get(read->cursors.history, &key, &value, MDB_NEXT)) {
        if (ms_memdb_decode_change(&key, &value, &rev, &change.kv) != MS_OK) {
            return MS_ECORRUPT;
        }
        change.tombstone = rev.tombstone;
        if (!visit(ctx, &change)) {
            return MS_OK;
        }
    }
    return code == MDB_NOTFOUND ? MS_OK : ms_memdb_status(code);
}
