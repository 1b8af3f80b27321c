/*
 * LMDB layout of the memory engine, shared by memdb.c and storaged/engine/memory/.
 *
 * One environment holds five databases. A "rev" is the revision and sub-revision of one change.
 * Integers in keys and revs are big-endian, so that LMDB sorts them numerically. All other integers
 * are in host byte order, because the file never leaves the machine.
 *
 *   (main)    "meta" -> struct ms_memdb_record_meta, plus LMDB's entries for named databases
 *   index     key -> one rev per change, stored as sorted fixed-size duplicates, so that
 *             a lookup at any revision takes logarithmic time
 *   branches  like index, for the remainder of keys that are too long for LMDB (see below)
 *   history   revision [sub] -> change record, appended in order
 *   records   name -> metadata record
 *
 *   rev, 12 bytes:       0  8  revision
 *                        8  4  sub; the top bit marks a tombstone
 *   history key:         0  8  revision
 *                        8  4  sub, left out when 0
 *   change:              0  8  create revision (0 for a tombstone)
 *                        8  8  version (0 for a tombstone)
 *                       16  8  lease
 *                       24  4  key length
 *                       28  4  1 for a tombstone, else 0
 *                       32  .  key, value
 *
 * LMDB limits keys to 511 bytes, but store keys can be up to MS_KEY_BYTES_MAX. A key longer than
 * MS_MEMDB_ROOT_CHUNK is therefore split. Its first MS_MEMDB_ROOT_CHUNK bytes plus a zero byte go
 * into the index database, as an entry called a marker. Only markers are 511 bytes long. A marker's
 * value is not a rev but the id of a branch, which holds the remainders of all keys that start with
 * those bytes.
 *
 * A key in the branches database is the big-endian branch id followed by up to
 * MS_MEMDB_BRANCH_CHUNK further key bytes. It can itself be a marker for a deeper branch. Splitting
 * preserves the key order: the zero byte makes a marker sort directly after the unsplit key with
 * the same bytes. An empty branch is deleted.
 */
#ifndef METASTORE_COMMON_MEMDB_LAYOUT_H
#define METASTORE_COMMON_MEMDB_LAYOUT_H

#include <stddef.h>
#include <stdint.h>

#include <lmdb.h>

#include "common/base/err.h"
#include "common/kv/command.h"
#include "common/kv/kv.h"

#define MS_MEMDB_LAYOUT      1
#define MS_MEMDB_DBS         4 /* number of named databases */
#define MS_MEMDB_READERS_MAX 128
#define MS_MEMDB_DATA_FILE   "data.mdb" /* file names chosen by LMDB */
#define MS_MEMDB_LOCK_FILE   "lock.mdb"

#define MS_MEMDB_NAME_INDEX    "index"
#define MS_MEMDB_NAME_BRANCHES "branches"
#define MS_MEMDB_NAME_HISTORY  "history"
#define MS_MEMDB_NAME_RECORDS  "records"
#define MS_MEMDB_META_KEY      "meta"

#define MS_MEMDB_LMDB_KEY_MAX 511
#define MS_MEMDB_BRANCH_ID    8
#define MS_MEMDB_ROOT_CHUNK   (MS_MEMDB_LMDB_KEY_MAX - 1)
#define MS_MEMDB_BRANCH_CHUNK (MS_MEMDB_LMDB_KEY_MAX - 1 - MS_MEMDB_BRANCH_ID)
/*
 * Maximum number of nested branches for one key. A key that is too long for LMDB is split: the
 * index database holds the first part, and each branch holds a further part.
 */
#define MS_MEMDB_DEPTH_MAX \
    ((MS_KEY_BYTES_MAX - MS_MEMDB_ROOT_CHUNK + MS_MEMDB_BRANCH_CHUNK - 1) / MS_MEMDB_BRANCH_CHUNK)

#define MS_MEMDB_REV_BYTES     12
#define MS_MEMDB_TOMBSTONE_BIT UINT32_C(0x80000000)

struct ms_memdb_record_meta {
    uint32_t layout; /* MS_MEMDB_LAYOUT */
    /* nonzero if the store is complete and usable; 0 while a snapshot is being installed */
    uint32_t complete;
    uint64_t applied;
    uint64_t applied_term;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t keys;
    /* the data of compacted revisions has been physically removed up to this revision */
    uint64_t compacted_to;
    uint64_t next_branch;
};

struct ms_memdb_change_header {
    uint64_t create_revision;
    uint64_t version;
    uint64_t lease;
    uint32_t key_bytes;
    uint32_t tombstone;
};

struct ms_memdb_rev {
    uint64_t revision;
    uint32_t sub;
    bool tombstone;
};

struct ms_memdb {
    MDB_env *env;
    /* true if the LMDB environment `env` belongs to the caller of ms_memdb_attach() */
    bool borrowed;
    dev_t lock_device; /* device of LMDB's lock file, which holds the shared reader table */
    ino_t lock_inode;  /* inode of the lock file, used to detect that it was replaced */
    MDB_dbi main;
    MDB_dbi index;
    MDB_dbi branches;
    MDB_dbi history;
    MDB_dbi records;
};

/* The cursors needed for key lookups, in either a read or a write transaction. */
struct ms_memdb_cursors {
    MDB_cursor *index;
    MDB_cursor *branches;
    MDB_cursor *history;
};

/*
 * An iterator over keys in byte order. Between calls, the cursor `at` is positioned on the oldest
 * revision of `key`.
 */
struct ms_memdb_walker {
    const struct ms_memdb_cursors *cursors;
    MDB_cursor *at; /* cursors->index or cursors->branches */
    /*
     * Current nesting level of the iterator. A long key is split into parts. Its first part is
     * stored at level 0, its second part at level 1, and so on.
     */
    size_t depth;
    /*
     * A long key is split into parts. branch[n] is the id of the branch (group of key parts) that
     * holds part n of the current key. Part 0 is in no branch, so branch[0] is unused.
     */
    uint64_t branch[MS_MEMDB_DEPTH_MAX + 1];
    size_t key_bytes;
    uint8_t key[MS_KEY_BYTES_MAX + MS_MEMDB_LMDB_KEY_MAX];
};

/* Converts an LMDB return code to an enum ms_status. */
int ms_memdb_status(int mdb_code);

/*
 * Opens all database handles in txn. Only a writer is allowed to pass create = true. The handles
 * remain valid after txn commits.
 */
int ms_memdb_open_dbs(struct ms_memdb *db, MDB_txn *txn, bool create, struct ms_err *err);

/*
 * Reads the meta record. Returns MS_ENOENT if the record is missing, or if the installation of a
 * snapshot into the store has not finished. Returns MS_ECORRUPT if the record is invalid or has
 * another layout version.
 */
int ms_memdb_load_meta(const struct ms_memdb *db, MDB_txn *txn, struct ms_memdb_record_meta *out);

/*
 * Builds the LMDB key for one part of `key`. Long keys are split into parts, and `depth` selects
 * the part. *part points into `key` or into `scratch`, which must hold MS_MEMDB_LMDB_KEY_MAX bytes.
 * Returns true if the key has a further part.
 */
bool ms_memdb_part(const uint8_t *key, size_t key_bytes, size_t depth, uint64_t branch,
                   uint8_t *scratch, MDB_val *part);

/*
 * Looks up `key` and sets *at to a cursor positioned on the key's oldest revision. Returns
 * MS_ENOENT if the key has no revisions, or MS_ECORRUPT.
 */
int ms_memdb_find_key(const struct ms_memdb_cursors *cursors, const uint8_t *key, size_t key_bytes,
                      MDB_cursor **at);

/*
 * For the key under the cursor, finds the newest change at or below `revision` (0 means the
 * latest). Returns MS_ENOENT if there is none.
 */
int ms_memdb_rev_at(MDB_cursor *at, uint64_t revision, struct ms_memdb_rev *out);

/*
 * Encodes a rev (revision, sub-revision and tombstone bit) as a value for the `index` or `branches`
 * database.
 */
void ms_memdb_encode_rev(const struct ms_memdb_rev *rev, uint8_t dst[MS_MEMDB_REV_BYTES]);

/*
 * Decodes a rev (revision, sub-revision and tombstone bit) from a value in the `index` or
 * `branches` database. Returns MS_ECORRUPT if the value has the wrong size.
 */
int ms_memdb_decode_rev(const MDB_val *value, struct ms_memdb_rev *out);

/*
 * Writes the key of a change in the `history` database to dst, and returns the key's length. The
 * key holds the revision and sub-revision from `rev`, without the tombstone bit. A sub-revision of
 * 0 is omitted.
 */
size_t ms_memdb_history_key(const struct ms_memdb_rev *rev, uint8_t dst[MS_MEMDB_REV_BYTES]);

/*
 * Decodes a history record into *rev and *out. The pointers in *out point into the record. Returns
 * MS_ECORRUPT if the record is malformed.
 */
int ms_memdb_decode_change(const MDB_val *key, const MDB_val *value, struct ms_memdb_rev *rev,
                           struct ms_kv *out);

/*
 * Loads the history record of the change that `rev` identifies. Returns MS_ECORRUPT if the record
 * is missing or belongs to another key.
 */
int ms_memdb_load_change(const struct ms_memdb_cursors *cursors, const struct ms_memdb_rev *rev,
                         const uint8_t *key, size_t key_bytes, struct ms_kv *out);

/* Initializes a key iterator. Position it with ms_memdb_walker_seek() before use. */
void ms_memdb_walker_init(struct ms_memdb_walker *walker, const struct ms_memdb_cursors *cursors);

/*
 * Moves the iterator to the first key that is >= `key`, or > `key` if `after` is true. If `key` is
 * empty, moves to the first key of the store. Returns MS_ENOENT if there is no such key.
 */
int ms_memdb_walker_seek(struct ms_memdb_walker *walker, const uint8_t *key, size_t key_bytes,
                         bool after);

/* Advances to the next key. Returns MS_ENOENT at the end. */
int ms_memdb_walker_next(struct ms_memdb_walker *walker);

struct ms_memdb_read; /* opaque; defined in memdb.c */

/*
 * Checks that LMDB's data file and lock file both exist in `directory`. Returns MS_ENOENT or MS_EIO
 * otherwise.
 *
 * Call this function before opening the environment, because LMDB would silently recreate a missing
 * lock file. Readers register in the lock file. A writer that still uses the old file would not see
 * the new readers, and could overwrite the pages that they are reading.
 */
int ms_memdb_check_files(const char *directory, struct ms_err *err);

/*
 * Creates a read handle on an environment that the caller has already opened. The caller keeps
 * ownership of env.
 */
int ms_memdb_attach(MDB_env *env, struct ms_memdb **out, struct ms_err *err);

/* Returns the LMDB transaction of `read`, which must have been started. */
MDB_txn *ms_memdb_read_txn(struct ms_memdb_read *read);

/* Returns the cursors of an active read, or NULL if a cursor cannot be renewed. */
const struct ms_memdb_cursors *ms_memdb_read_cursors(struct ms_memdb_read *read);

#endif
