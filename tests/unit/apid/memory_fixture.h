/*
 * Creates a memory engine database with a few keys by writing its LMDB layout directly.
 */
#ifndef METASTORE_TESTS_UNIT_APID_MEMORY_FIXTURE_H
#define METASTORE_TESTS_UNIT_APID_MEMORY_FIXTURE_H

#include <criterion/criterion.h>
#include <ftw.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/memdb/layout.h"
#include "tests/unit/apid/api_fixture.h"

#define MEMORY_APPLIED 9

struct memory {
    char directory[256];
    MDB_env *env;
    struct ms_memdb db;
    uint64_t revision;
};

/* The fixture supports one database at a time. */
static struct memory memory;

/* Returns an MDB_val that borrows `data`. */
static inline MDB_val val(const void *data, size_t len_bytes)
{
    return (MDB_val){.mv_data = (void *)(uintptr_t)data, .mv_size = len_bytes};
}

/* Writes the engine's metadata record with the current revision. */
static inline void put_meta(MDB_txn *txn, uint32_t complete)
{
    const struct ms_memdb_record_meta meta = {.layout = MS_MEMDB_LAYOUT,
                                              .complete = complete,
                                              .applied = MEMORY_APPLIED,
                                              .applied_term = 1,
                                              .revision = memory.revision,
                                              .compact_revision = 1,
                                              .next_branch = 1};
    MDB_val key = val(MS_MEMDB_META_KEY, strlen(MS_MEMDB_META_KEY));
    MDB_val value = val(&meta, sizeof(meta));

    cr_assert_eq(mdb_put(txn, memory.db.main, &key, &value, 0), 0);
}

/* Creates an empty database in a temporary directory. */
static inline void memory_create(void)
{
    const char *tmp = getenv("TMPDIR");
    struct ms_err err;
    MDB_txn *txn;

    (void)snprintf(memory.directory, sizeof(memory.directory), "%s/apid-view-XXXXXX",
                   tmp != NULL ? tmp : "/tmp");
    cr_assert_not_null(mkdtemp(memory.directory));
    cr_assert_eq(mdb_env_create(&memory.env), 0);
    cr_assert_eq(mdb_env_set_maxdbs(memory.env, MS_MEMDB_DBS), 0);
    cr_assert_eq(mdb_env_set_mapsize(memory.env, 16 << 20), 0);
    cr_assert_eq(mdb_env_open(memory.env, memory.directory, MDB_NOSYNC, 0600), 0);
    cr_assert_eq(mdb_txn_begin(memory.env, NULL, 0, &txn), 0);
    cr_assert_eq(ms_memdb_open_dbs(&memory.db, txn, true, &err), MS_OK, "%s", err.text);
    memory.revision = 1;
    put_meta(txn, 1);
    cr_assert_eq(mdb_txn_commit(txn), 0);
}

/* Stores a short key and its value, and returns the new revision. */
static inline uint64_t memory_put(const char *key, const void *data, size_t len_bytes)
{
    struct ms_memdb_rev rev = {.revision = ++memory.revision};
    struct ms_memdb_change_header header = {
        .create_revision = rev.revision, .version = 1, .key_bytes = (uint32_t)strlen(key)};
    uint8_t encoded[MS_MEMDB_REV_BYTES];
    uint8_t history_key[MS_MEMDB_REV_BYTES];
    uint8_t change[1024];
    MDB_val at;
    MDB_val value;
    MDB_txn *txn;

    memcpy(change, &header, sizeof(header));
    memcpy(change + sizeof(header), key, strlen(key));
    memcpy(change + sizeof(header) + strlen(key), data, len_bytes);
    cr_assert_eq(mdb_txn_begin(memory.env, NULL, 0, &txn), 0);
    at = val(history_key, ms_memdb_history_key(&rev, history_key));
    value = val(change, sizeof(header) + strlen(key) + len_bytes);
    cr_assert_eq(mdb_put(txn, memory.db.history, &at, &value, 0), 0);
    ms_memdb_encode_rev(&rev, encoded);
    at = val(key, strlen(key));
    value = val(encoded, sizeof(encoded));
    cr_assert_eq(mdb_put(txn, memory.db.index, &at, &value, 0), 0);
    put_meta(txn, 1);
    cr_assert_eq(mdb_txn_commit(txn), 0);
    return rev.revision;
}

/* nftw() callback that deletes one file or directory. */
static inline int remove_one(const char *path, const struct stat *info, int type, struct FTW *ftw)
{
    (void)info;
    (void)type;
    (void)ftw;
    return remove(path);
}

/* Deletes the database's directory. */
static inline void memory_remove(void)
{
    (void)nftw(memory.directory, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

/*
 * Closes the LMDB environment that the fixture writes to. LMDB allows a process to open a database
 * only once, so call this function before apid opens the database.
 */
static inline void memory_close_writer(void)
{
    mdb_env_close(memory.env);
    memory.env = NULL;
}

/* Sends STORE_OPENED, with which storaged reports that the store is readable. */
static inline void fixture_open_store(uint64_t epoch, raft_index floor)
{
    const struct ms_store_opened opened = {.epoch = epoch, .read_floor = floor};

    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_OPENED, &opened, sizeof(opened),
                     memory.directory, strlen(memory.directory));
    fixture_run_once();
}

#endif
