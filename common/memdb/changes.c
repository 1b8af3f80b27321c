/*
 * Lists changes of the memory engine, from its history or its index by key, and loads them.
 */
#include "common/kv/op.h"
#include "common/memdb/layout.h"
#include "common/memdb/memdb.h"

struct listing {
    const struct ms_change_query *query;
    bool (*visit)(void *ctx, const struct ms_change *change);
    void *ctx;
};

/* Returns MS_EAGAIN if the visitor ends the listing. */
static int visit_rev(const struct listing *listing, const struct ms_memdb_walker *walker,
                     const struct ms_memdb_rev *rev)
{
    const struct ms_change change = {.kv = {.key = walker->key,
                                            .key_bytes = walker->key_bytes,
                                            .mod_revision = rev->revision,
                                            .sub = rev->sub},
                                     .tombstone = rev->tombstone};

    return listing->visit(listing->ctx, &change) ? MS_OK : MS_EAGAIN;
}

/* Visits the changes of the walker's key, oldest first. */
static int list_key(const struct listing *listing, const struct ms_memdb_walker *walker)
{
    const struct ms_change_query *query = listing->query;
    uint8_t from[MS_MEMDB_REV_BYTES];
    MDB_val value = {sizeof(from), from};
    struct ms_memdb_rev rev;
    MDB_val key;
    int code;

    MS_TRY(ms_memdb_rev_at(walker->at, 0, &rev));
    if (rev.revision < query->from.revision) {
        return visit_rev(listing, walker, &rev);
    }
    ms_memdb_encode_rev(&(struct ms_memdb_rev){.revision = query->from.revision}, from);
    MS_TRY(ms_memdb_status(mdb_cursor_get(walker->at, &key, NULL, MDB_GET_CURRENT)));
    for (code = mdb_cursor_get(walker->at, &key, &value, MDB_GET_BOTH_RANGE); code == MDB_SUCCESS;
         code = mdb_cursor_get(walker->at, &key, &value, MDB_NEXT_DUP)) {
        MS_TRY(ms_memdb_decode_rev(&value, &rev));
        MS_TRY(visit_rev(listing, walker, &rev));
        if (rev.revision > query->before.revision) {
            return MS_OK;
        }
    }
    return code == MDB_NOTFOUND ? MS_OK : ms_memdb_status(code);
}

static int list_keys(struct ms_memdb_read *read, const struct listing *listing)
{
    const struct ms_memdb_cursors *cursors = ms_memdb_read_cursors(read);
    const struct ms_scan *keys = listing->query->keys;
    struct ms_memdb_walker walker;

    if (cursors == NULL) {
        return MS_ECORRUPT;
    }
    ms_memdb_walker_init(&walker, cursors);
    for (int rc = ms_memdb_walker_seek(&walker, keys->from, keys->from_bytes, false);;
         rc = ms_memdb_walker_next(&walker)) {
        if (rc != MS_OK) {
            return rc == MS_ENOENT ? MS_OK : rc;
        }
        if (keys->to != NULL &&
            ms_key_compare(walker.key, walker.key_bytes, keys->to, keys->to_bytes) >= 0) {
            return MS_OK;
        }
        rc = list_key(listing, &walker);
        if (rc != MS_OK) {
            return rc == MS_EAGAIN ? MS_OK : rc;
        }
    }
}

static bool on_change(void *ctx, const struct ms_change *change)
{
    const struct listing *listing = ctx;

    return ms_history_precedes(ms_history_pos_of(&change->kv), listing->query->before) &&
           listing->visit(listing->ctx, change);
}

int ms_memdb_changes(struct ms_memdb_read *read, const struct ms_change_query *query,
                     bool (*visit)(void *ctx, const struct ms_change *change), void *ctx)
{
    struct listing listing = {.query = query, .visit = visit, .ctx = ctx};

    return query->keys != NULL ? list_keys(read, &listing)
                               : ms_memdb_history(read, &query->from, on_change, &listing);
}

int ms_memdb_load(struct ms_memdb_read *read, struct ms_kv *kv)
{
    const struct ms_memdb_cursors *cursors = ms_memdb_read_cursors(read);
    const struct ms_memdb_rev rev = {.revision = kv->mod_revision, .sub = kv->sub};
    const uint8_t *key = kv->key;

    MS_TRY(cursors != NULL ? ms_memdb_load_change(cursors, &rev, key, kv->key_bytes, kv)
                           : MS_ECORRUPT);
    kv->key = key;
    return MS_OK;
}
