/*
 * Test fixture for WALs with small segments. Each entry's contents are derived from its index, so
 * they can be verified.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_LOG_WAL_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_LOG_WAL_FIXTURE_H

#include "storaged/log/wal/format.h"
#include "storaged/log/wal/wal.h"
#include "tests/unit/storaged/store_fixture.h"

#define SEGMENT WAL_SEGMENT_BYTES_MIN

struct wal_fixture {
    char root[FIXTURE_PATH_BYTES];
    char dir[FIXTURE_PATH_BYTES + 8];
};

/* Creates a temporary directory for a WAL. */
static inline void wal_fixture_init(struct wal_fixture *f)
{
    fixture_make_dir(f->root);
    (void)snprintf(f->dir, sizeof(f->dir), "%s/wal", f->root);
}

/* Removes the temporary directory. */
static inline void wal_fixture_fini(struct wal_fixture *f)
{
    fixture_remove_dir(f->root);
}

/* Opens a WAL with small segments and returns the status of wal_open(). */
static inline int wal_fixture_open_with(const char *dir, bool verify_all, const struct disk_io *io,
                                        struct log_store **out, struct wal_report *report,
                                        struct ms_err *err)
{
    const struct wal_options options = {
        .directory = dir, .segment_bytes = SEGMENT, .verify_all = verify_all, .io = io};

    return wal_open(&options, out, report, err);
}

/* Opens a WAL with full verification and asserts success. */
static inline struct log_store *wal_fixture_open(const char *dir, struct wal_report *report)
{
    struct log_store *store = NULL;
    struct ms_err err = {.status = MS_OK};
    int rc = wal_fixture_open_with(dir, true, NULL, &store, report, &err);

    cr_assert_eq(rc, MS_OK, "%s", err.text);
    return store;
}

/* Returns the store's durable state. */
static inline struct log_state wal_fixture_state(struct log_store *store)
{
    struct log_state state;

    log_store_state(store, &state);
    return state;
}

/*
 * Adds an entry of `len` bytes to the log store's pending writes without syncing. The entry's
 * contents are derived from `index`.
 */
static inline void wal_fixture_put(struct log_store *store, raft_index index, size_t len)
{
    static char text[1 << 15];

    cr_assert(len < sizeof(text));
    memset(text, 'a' + (int)(index % 26), len);
    text[len] = '\0';
    cr_assert_eq(fixture_put(store, index, 1, text), MS_OK);
}

/* Entry callback that asserts an entry's index and contents. */
static inline bool wal_fixture_check_entry(void *ctx, const struct log_entry *entry)
{
    raft_index *next = ctx;

    cr_assert_eq(entry->index, *next);
    for (uint32_t i = 0; i < entry->data_bytes; i++) {
        cr_assert_eq(entry->data[i], 'a' + (int)(entry->index % 26));
    }
    (*next)++;
    return true;
}

/* Asserts that all entries in the log have the expected contents. */
static inline void wal_fixture_check(struct log_store *store)
{
    struct log_state state = wal_fixture_state(store);
    raft_index next = state.first_index;
    struct log_store_range range = {
        .low = state.first_index, .high = state.last_index + 1, .max_bytes = UINT64_MAX};
    struct ms_err err = {.status = MS_OK};

    cr_assert_eq(log_store_entries(store, &range, wal_fixture_check_entry, &next, &err), MS_OK,
                 "%s", err.text);
    cr_assert_eq(next, state.last_index + 1);
}

/* Writes a log of `count` entries, one per batch. Returns the last index. */
static inline raft_index wal_fixture_make_log(const char *dir, raft_index count, size_t len)
{
    struct log_store *store = wal_fixture_open(dir, NULL);

    for (raft_index i = 1; i <= count; i++) {
        wal_fixture_put(store, i, len);
        cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    }
    log_store_destroy(store);
    return count;
}

/* Opens a segment file and returns its descriptor, or -1. */
static inline int wal_fixture_open_file(const char *dir, uint64_t sequence, int flags)
{
    char path[FIXTURE_PATH_BYTES + 64];
    char name[WAL_NAME_BYTES];

    wal_segment_name(sequence, name);
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    return open(path, flags | O_CLOEXEC);
}

#endif
