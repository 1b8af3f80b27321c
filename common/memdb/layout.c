/*
 * Encoding and lookup helpers for the memory engine's databases, used by both readers and the
 * writer.
 *
 * These functions run in the cursors' transaction and never write. They validate what they read,
 * because the data can come from another process.
 */
#include "common/memdb/layout.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/base/be.h"
#include "common/os/disk.h"

int ms_memdb_status(int mdb_code)
{
    if (ms_disk_is_shortage(mdb_code)) {
        return MS_ENOSPC;
    }
    switch (mdb_code) {
    case MDB_SUCCESS:
        return MS_OK;
    case MDB_NOTFOUND:
        return MS_ENOENT;
    case MDB_MAP_FULL:
    case MDB_TXN_FULL:
        return MS_ENOSPC;
    case MDB_READERS_FULL:
        return MS_EBUSY;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_PAGE_FULL:
    case MDB_CURSOR_FULL:
    case MDB_PANIC:
    case MDB_INVALID:
    case MDB_VERSION_MISMATCH:
    case MDB_INCOMPATIBLE:
    case MDB_BAD_VALSIZE:
    case MDB_BAD_DBI:
    case MDB_BAD_TXN:
        return MS_ECORRUPT;
    case MDB_MAP_RESIZED:
        return MS_EUNAVAILABLE;
    case ENOMEM:
        return MS_ENOMEM;
    case ENOENT:
        return MS_ENOENT;
    case EACCES:
    case EPERM:
        return MS_EPERM;
    default:
        return MS_EIO;
    }
}

/*
 * Gives LMDB's default order, so files remain compatible. The leading revision nearly always
 * decides, which saves a call of memcmp() at each step of a search.
 */
static int compare_revs(const MDB_val *a, const MDB_val *b)
{
    if (a->mv_size >= sizeof(uint64_t) && b->mv_size >= sizeof(uint64_t)) {
        const uint64_t first = ms_be_get_u64(a->mv_data);
        const uint64_t second = ms_be_get_u64(b->mv_data);

        if (first != second) {
            return first < second ? -1 : 1;
        }
    }
    return ms_bytes_compare(ms_bytes_of(a->mv_data, a->mv_size),
                            ms_bytes_of(b->mv_data, b->mv_size));
}

int ms_memdb_open_dbs(struct ms_memdb *db, MDB_txn *txn, bool create, struct ms_err *err)
{
    const struct {
        const char *name;
        unsigned flags;
        MDB_dbi *dbi;
    } table[] = {
        {NULL, 0, &db->main},
        {MS_MEMDB_NAME_INDEX, MDB_DUPSORT | MDB_DUPFIXED, &db->index},
        {MS_MEMDB_NAME_BRANCHES, MDB_DUPSORT | MDB_DUPFIXED, &db->branches},
        {MS_MEMDB_NAME_HISTORY, 0, &db->history},
        {MS_MEMDB_NAME_RECORDS, 0, &db->records},
    };

    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        unsigned flags = table[i].flags | (create && table[i].name != NULL ? MDB_CREATE : 0);
        int code = mdb_dbi_open(txn, table[i].name, flags, table[i].dbi);

        if (code != MDB_SUCCESS) {
            /* Databases can be missing if storaged died while it was creating the store. */
            return ms_err_set(err, ms_memdb_status(code), 0,
                              "memory engine: cannot open database %s: %s",
                              table[i].name == NULL ? "main" : table[i].name, mdb_strerror(code));
        }
    }
    /* These calls fail only for an invalid handle. */
    (void)mdb_set_compare(txn, db->history, compare_revs);
    (void)mdb_set_dupsort(txn, db->index, compare_revs);
    return MS_OK;
}

int ms_memdb_load_meta(const struct ms_memdb *db, MDB_txn *txn, struct ms_memdb_record_meta *out)
{
    MDB_val key = {sizeof(MS_MEMDB_META_KEY) - 1, (void *)(uintptr_t)MS_MEMDB_META_KEY};
    MDB_val value;
    struct ms_memdb_record_meta meta;
    int code = mdb_get(txn, db->main, &key, &value);

    if (code != MDB_SUCCESS) {
        return ms_memdb_status(code);
    }
    if (value.mv_size != sizeof(meta)) {
        return MS_ECORRUPT;
    }
    memcpy(&meta, value.mv_data, sizeof(meta));
    if (meta.layout != MS_MEMDB_LAYOUT || meta.compact_revision > meta.revision ||
        meta.compacted_to > meta.compact_revision) {
        return MS_ECORRUPT;
    }
    if (meta.complete != 1) {
        return MS_ENOENT;
    }
    *out = meta;
    return MS_OK;
}

static size_t part_offset(size_t depth)
{
    return depth == 0 ? 0 : MS_MEMDB_ROOT_CHUNK + (depth - 1) * MS_MEMDB_BRANCH_CHUNK;
}

bool ms_memdb_part(const uint8_t *key, size_t key_bytes, size_t depth, uint64_t branch,
                   uint8_t *scratch, MDB_val *part)
{
    size_t offset = part_offset(depth);
    size_t id_bytes = depth == 0 ? 0 : MS_MEMDB_BRANCH_ID;
    size_t chunk_max = depth == 0 ? MS_MEMDB_ROOT_CHUNK : MS_MEMDB_BRANCH_CHUNK;
    size_t rest = key_bytes - offset;
    size_t chunk = rest <= chunk_max ? rest : chunk_max;

    assert(key_bytes > offset);
    if (depth == 0 && rest <= chunk_max) {
        *part = (MDB_val){rest, (void *)(uintptr_t)key};
        return false;
    }
    if (depth > 0) {
        ms_be_put_u64(scratch, branch);
    }
    memcpy(scratch + id_bytes, key + offset, chunk);
    *part = (MDB_val){id_bytes + chunk, scratch};
    if (rest <= chunk_max) {
        return false;
    }
    scratch[part->mv_size++] = 0;
    return true;
}

/*
 * Decodes the branch id from the value of a marker entry. A long key is stored in parts: a marker
 * entry holds the first part, and points to a branch that holds the rest (see memdb/layout.h).
 */
static int decode_branch(const MDB_val *value, uint64_t *out)
{
    const uint8_t *data = value->mv_data;

    if (value->mv_size != MS_MEMDB_REV_BYTES || ms_be_get_u32(data + MS_MEMDB_BRANCH_ID) != 0) {
        return MS_ECORRUPT;
    }
    *out = ms_be_get_u64(data);
    return *out == 0 ? MS_ECORRUPT : MS_OK;
}

int ms_memdb_find_key(const struct ms_memdb_cursors *cursors, const uint8_t *key, size_t key_bytes,
                      MDB_cursor **at)
{
    uint64_t branch = 0;

    assert(key_bytes > 0 && key_bytes <= MS_KEY_BYTES_MAX);
    for (size_t depth = 0;; depth++) {
        uint8_t scratch[MS_MEMDB_LMDB_KEY_MAX];
        MDB_cursor *cursor = depth == 0 ? cursors->index : cursors->branches;
        MDB_val part;
        MDB_val value;
        bool continues = ms_memdb_part(key, key_bytes, depth, branch, scratch, &part);
        int code = mdb_cursor_get(cursor, &part, &value, MDB_SET);

        if (code != MDB_SUCCESS) {
            return ms_memdb_status(code);
        }
        if (!continues) {
            *at = cursor;
            return MS_OK;
        }
        if (decode_branch(&value, &branch) != MS_OK) {
            return MS_ECORRUPT;
        }
    }
}

void ms_memdb_encode_rev(const struct ms_memdb_rev *rev, uint8_t dst[MS_MEMDB_REV_BYTES])
{
    ms_be_put_u64(dst, rev->revision);
    ms_be_put_u32(dst + 8, rev->sub | (rev->tombstone ? MS_MEMDB_TOMBSTONE_BIT : 0));
}

int ms_memdb_decode_rev(const MDB_val *value, struct ms_memdb_rev *out)
{
    const uint8_t *data = value->mv_data;
    uint32_t sub;

    if (value->mv_size != MS_MEMDB_REV_BYTES) {
        return MS_ECORRUPT;
    }
    sub = ms_be_get_u32(data + 8);
    out->revision = ms_be_get_u64(data);
    out->sub = sub & ~MS_MEMDB_TOMBSTONE_BIT;
    out->tombstone = (sub & MS_MEMDB_TOMBSTONE_BIT) != 0;
    return MS_OK;
}

int ms_memdb_rev_at(MDB_cursor *at, uint64_t revision, struct ms_memdb_rev *out)
{
    uint8_t beyond[MS_MEMDB_REV_BYTES];
    MDB_val key;
    MDB_val value;
    int code = mdb_cursor_get(at, &key, &value, MDB_LAST_DUP);

    if (code != MDB_SUCCESS || ms_memdb_decode_rev(&value, out) != MS_OK) {
        /* the cursor is on a key, so at least one revision of that key must exist */
        return MS_ECORRUPT;
    }
    if (revision == 0 || out->revision <= revision) {
        return MS_OK;
    }
    /*
     * The key has changed since the requested revision. Find its first change after that revision,
     * and then step back to the change before it.
     */
    ms_memdb_encode_rev(&(struct ms_memdb_rev){.revision = revision + 1}, beyond);
    value = (MDB_val){sizeof(beyond), beyond};
    code = mdb_cursor_get(at, &key, NULL, MDB_GET_CURRENT);
    if (code == MDB_SUCCESS) {
        code = mdb_cursor_get(at, &key, &value, MDB_GET_BOTH_RANGE);
    }
    if (code != MDB_SUCCESS) {
        return MS_ECORRUPT;
    }
    code = mdb_cursor_get(at, &key, &value, MDB_PREV_DUP);
    if (code != MDB_SUCCESS) {
        return ms_memdb_status(code);
    }
    return ms_memdb_decode_rev(&value, out);
}

size_t ms_memdb_history_key(const struct ms_memdb_rev *rev, uint8_t dst[MS_MEMDB_REV_BYTES])
{
    ms_be_put_u64(dst, rev->revision);
    if (rev->sub == 0) {
        return 8;
    }
    ms_be_put_u32(dst + 8, rev->sub);
    return MS_MEMDB_REV_BYTES;
}

static int decode_history_key(const MDB_val *key, struct ms_memdb_rev *out)
{
    const uint8_t *data = key->mv_data;

    if (key->mv_size != 8 && key->mv_size != MS_MEMDB_REV_BYTES) {
        return MS_ECORRUPT;
    }
    out->revision = ms_be_get_u64(data);
    out->sub = key->mv_size == 8 ? 0 : ms_be_get_u32(data + 8);
    out->tombstone = false;
    return MS_OK;
}

int ms_memdb_decode_change(const MDB_val *key, const MDB_val *value, struct ms_memdb_rev *rev,
                           struct ms_kv *out)
{
    const uint8_t *data = value->mv_data;
    struct ms_memdb_change_header header;

    if (decode_history_key(key, rev) != MS_OK || value->mv_size < sizeof(header)) {
        return MS_ECORRUPT;
    }
    memcpy(&header, data, sizeof(header));
    if (header.key_bytes == 0 || header.key_bytes > MS_KEY_BYTES_MAX ||
        header.key_bytes > value->mv_size - sizeof(header) || header.tombstone > 1) {
        return MS_ECORRUPT;
    }
    rev->tombstone = header.tombstone == 1;
    *out = (struct ms_kv){
        .key = data + sizeof(header),
        .key_bytes = header.key_bytes,
        .value = data + sizeof(header) + header.key_bytes,
        .value_bytes = value->mv_size - sizeof(header) - header.key_bytes,
        .create_revision = header.create_revision,
        .mod_revision = rev->revision,
        .version = header.version,
        .lease = header.lease,
        .sub = rev->sub,
    };
    return MS_OK;
}

int ms_memdb_load_change(const struct ms_memdb_cursors *cursors, const struct ms_memdb_rev *rev,
                         const uint8_t *key, size_t key_bytes, struct ms_kv *out)
{
    uint8_t name[MS_MEMDB_REV_BYTES];
    struct ms_memdb_rev found;
    struct ms_kv kv;
    MDB_val at = {ms_memdb_history_key(rev, name), name};
    MDB_val value;
    int code = mdb_cursor_get(cursors->history, &at, &value, MDB_SET);

    if (code != MDB_SUCCESS || ms_memdb_decode_change(&at, &value, &found, &kv) != MS_OK ||
        found.tombstone != rev->tombstone || kv.key_bytes != key_bytes ||
        memcmp(kv.key, key, key_bytes) != 0) {
        return MS_ECORRUPT;
    }
    *out = kv;
    return MS_OK;
}

/* ---- iteration in key order --------------------------------------------------------------- */

void ms_memdb_walker_init(struct ms_memdb_walker *walker, const struct ms_memdb_cursors *cursors)
{
    walker->cursors = cursors;
    walker->at = cursors->index;
    walker->depth = 0;
    walker->key_bytes = 0;
}

/*
 * Returns true if an LMDB key belongs to the branch that the key iterator is in. A branch holds the
 * remainders of long keys that share a prefix (see memdb/layout.h).
 */
static bool in_branch(const struct ms_memdb_walker *walker, const MDB_val *part)
{
    return walker->depth == 0 || (part->mv_size > MS_MEMDB_BRANCH_ID &&
                                  ms_be_get_u64(part->mv_data) == walker->branch[walker->depth]);
}

/*
 * Moves the key iterator into the branch that a marker entry points to. `value` is the marker's
 * value, which holds the branch id (see memdb/layout.h).
 */
static int enter_branch(struct ms_memdb_walker *walker, const MDB_val *value)
{
    if (walker->depth == MS_MEMDB_DEPTH_MAX) {
        return MS_ECORRUPT;
    }
    walker->depth++;
    walker->at = walker->cursors->branches;
    return decode_branch(value, &walker->branch[walker->depth]);
}

/*
 * Positions the key iterator on an LMDB entry. A key that is too long for LMDB is split: a marker
 * entry holds the first part and points to a branch, which holds the remainders. If the entry is a
 * marker, the iterator moves on to the first key in that branch.
 */
static int set_position(struct ms_memdb_walker *walker, MDB_val part, MDB_val value)
{
    for (;;) {
        uint8_t id[MS_MEMDB_BRANCH_ID];
        size_t id_bytes = walker->depth == 0 ? 0 : MS_MEMDB_BRANCH_ID;
        size_t offset = part_offset(walker->depth);
        bool marker = part.mv_size == MS_MEMDB_LMDB_KEY_MAX;
        size_t chunk = part.mv_size - id_bytes - (marker ? 1 : 0);
        int code;

        memcpy(walker->key + offset, (const uint8_t *)part.mv_data + id_bytes, chunk);
        walker->key_bytes = offset + chunk;
        if (!marker) {
            return walker->key_bytes <= MS_KEY_BYTES_MAX ? MS_OK : MS_ECORRUPT;
        }
        if (enter_branch(walker, &value) != MS_OK) {
            return MS_ECORRUPT;
        }
        ms_be_put_u64(id, walker->branch[walker->depth]);
        part = (MDB_val){sizeof(id), id};
        code = mdb_cursor_get(walker->at, &part, &value, MDB_SET_RANGE);
        if (code != MDB_SUCCESS || !in_branch(walker, &part)) {
            /* a branch of long keys is never empty, because empty branches are deleted */
            return MS_ECORRUPT;
        }
    }
}

/*
 * Moves the iterator from the current branch back to the index entry that leads to that branch.
 *
 * A key that is too long for LMDB is stored in parts (see memdb/layout.h). Keys with the same first
 * part share one index entry. The remaining parts of those keys form a group, called a branch.
 */
static int leave_branch(struct ms_memdb_walker *walker)
{
    uint8_t scratch[MS_MEMDB_LMDB_KEY_MAX];
    MDB_val part;
    MDB_val value;

    walker->depth--;
    if (walker->depth == 0) {
        /*
         * The cursor on the index database needs no seek. It has not moved from the entry that
         * points to the branch that the iterator is leaving.
         */
        walker->at = walker->cursors->index;
        return MS_OK;
    }
    /*
     * Move the iterator back to the marker, the entry that points to the branch that it has just
     * left. The `+ 1` makes the key look longer than the current part, so that ms_memdb_part()
     * builds the LMDB key of a marker.
     */
    (void)ms_memdb_part(walker->key, part_offset(walker->depth + 1) + 1, walker->depth,
                        walker->branch[walker->depth], scratch, &part);
    return mdb_cursor_get(walker->at, &part, &value, MDB_SET) == MDB_SUCCESS ? MS_OK : MS_ECORRUPT;
}

int ms_memdb_walker_next(struct ms_memdb_walker *walker)
{
    for (;;) {
        MDB_val part;
        MDB_val value;
        int code = mdb_cursor_get(walker->at, &part, &value, MDB_NEXT_NODUP);

        if (code != MDB_SUCCESS && code != MDB_NOTFOUND) {
            return ms_memdb_status(code);
        }
        if (code == MDB_SUCCESS && in_branch(walker, &part)) {
            return set_position(walker, part, value);
        }
        if (walker->depth == 0) {
            return MS_ENOENT;
        }
        if (leave_branch(walker) != MS_OK) {
            return MS_ECORRUPT;
        }
    }
}

/*
 * Moves the iterator to the first entry at or after the LMDB key `part`, starting in the current
 * branch. See memdb/layout.h for how long keys are split into parts and branches.
 */
static int seek_part(struct ms_memdb_walker *walker, MDB_val *part)
{
    MDB_val value;
    int code = mdb_cursor_get(walker->at, part, &value, MDB_SET_RANGE);

    if (code != MDB_SUCCESS && code != MDB_NOTFOUND) {
        return ms_memdb_status(code);
    }
    if (code == MDB_SUCCESS && in_branch(walker, part)) {
        return set_position(walker, *part, value);
    }
    if (walker->depth == 0) {
        return MS_ENOENT;
    }
    /*
     * This branch (a group of long keys with a common prefix) has no more keys. Go back to the
     * marker entry that points to the branch, and continue after that entry.
     */
    return leave_branch(walker) == MS_OK ? ms_memdb_walker_next(walker) : MS_ECORRUPT;
}

int ms_memdb_walker_seek(struct ms_memdb_walker *walker, const uint8_t *key, size_t key_bytes,
                         bool after)
{
    static const uint8_t first[1] = {0};
    uint8_t scratch[MS_MEMDB_LMDB_KEY_MAX];
    MDB_val part;

    assert(key_bytes <= MS_KEY_BYTES_MAX);
    walker->depth = 0;
    walker->at = walker->cursors->index;
    if (key_bytes == 0) {
        /* Keys are never empty, so a single zero byte is the smallest possible key. */
        part = (MDB_val){sizeof(first), (void *)(uintptr_t)first};
        return seek_part(walker, &part);
    }
    /*
     * A long key is split across nested branches. Descend into each of the key's branches, stopping
     * at the first that does not exist.
     */
    while (ms_memdb_part(key, key_bytes, walker->depth, walker->branch[walker->depth], scratch,
                         &part)) {
        MDB_val probe = part;
        MDB_val value;
        int code = mdb_cursor_get(walker->at, &probe, &value, MDB_SET);

        if (code == MDB_NOTFOUND) {
            return seek_part(walker, &part);
        }
        if (code != MDB_SUCCESS) {
            return ms_memdb_status(code);
        }
        memcpy(walker->key, key, part_offset(walker->depth + 1));
        if (enter_branch(walker, &value) != MS_OK) {
            return MS_ECORRUPT;
        }
    }
    MS_TRY(seek_part(walker, &part));
    if (after && walker->key_bytes == key_bytes && memcmp(walker->key, key, key_bytes) == 0) {
        MS_TRY(ms_memdb_walker_next(walker));
    }
    return MS_OK;
}
