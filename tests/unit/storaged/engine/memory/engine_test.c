/*
 * Tests the memory engine with SIGKILL, memory limits and concurrent readers.
 */
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "common/memdb/memdb.h"
#include "storaged/engine/memory/empty_file.h"
#include "storaged/engine/memory/private.h"
#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/store_of_engine.h"

/* Applies entries until the process is killed, and writes a byte to begun_fd after the first. */
static void write_until_killed(const char *dir, int begun_fd)
{
    struct engine *engine;
    struct apply *apply;
    bool more;

    MUST(memory_engine_open(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
    apply_numbered(engine, apply);
    cr_assert_eq(write(begun_fd, "b", 1), 1);
    for (;;) {
        apply_numbered(engine, apply);
        MUST(engine_compact_step(engine, 20, &more, err));
    }
}

/*
 * After SIGKILL at any moment, the store must not contain part of an LMDB transaction. Its state
 * must equal that of a reference store that applied the same entries without interruption.
 */
Test(memory, killed_writer_leaves_whole_commits)
{
    struct store killed = {0};
    struct store reference = {0};
    int begun[2];

    cr_assert_eq(pipe(begun), 0);
    store_init(&killed, &memory_kind, "killed_writer_leaves_whole_commits");
    store_close(&killed);
    store_init(&reference, &memory_kind, "killed_writer_leaves_whole_commits, undisturbed");
    for (size_t round = 0; round < 25; round++) {
        pid_t child = fork();
        struct ms_store_meta meta;
        struct ms_store_meta now;
        uint64_t left = 0;
        uint64_t right = 1;
        char byte;
        int status;

        cr_assert_geq(child, 0);
        if (child == 0) {
            write_until_killed(killed.dir, begun[1]);
            _exit(1);
        }
        cr_assert_eq(read(begun[0], &byte, 1), 1);
        /* Kill the writer at a random point in its work. */
        (void)usleep((useconds_t)fixture_below(&killed.random, 20000));
        cr_assert_eq(kill(child, SIGKILL), 0);
        cr_assert_eq(waitpid(child, &status, 0), child);
        cr_assert(WIFSIGNALED(status));
        MUST(memory_engine_open(killed.dir, FIXTURE_LIMIT_BYTES, &killed.engine, err));
        MUST(apply_create(killed.engine, &killed.apply, err));
        engine_meta(killed.engine, &meta);
        engine_meta(reference.engine, &now);
        cr_assert_gt(meta.applied, now.applied, "a commit of this round is lost");
        for (; now.applied < meta.applied; engine_meta(reference.engine, &now)) {
            apply_numbered(reference.engine, reference.apply);
        }
        cr_assert_eq(memcmp(&now, &meta, sizeof(now)), 0);
        for (uint64_t back = 0; back < 100 && back < now.revision; back += 25) {
            MUST(engine_hash(killed.engine, now.revision - back, &left, err));
            MUST(engine_hash(reference.engine, now.revision - back, &right, err));
            cr_assert_eq(left, right);
        }
        (void)history_length(killed.engine);
        store_close(&killed);
    }
    (void)close(begun[0]);
    (void)close(begun[1]);
    store_fini(&reference);
    store_fini(&killed);
}

/*
 * Exits like a writer that is killed at the end of a commit: it holds the write lock, and the lock
 * file still names the previous transaction. The position of that field depends on LMDB's version.
 */
static void die_before_publishing(MDB_env *env, const char *dir)
{
    char path[PATH_MAX];
    uint64_t header[8];
    MDB_envinfo info;
    MDB_txn *txn;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/lock.mdb", dir);
    fd = open(path, O_RDWR | O_CLOEXEC);
    if (mdb_env_info(env, &info) != MDB_SUCCESS ||
        mdb_txn_begin(env, NULL, 0, &txn) != MDB_SUCCESS ||
        pread(fd, header, sizeof(header), 0) != sizeof(header)) {
        _exit(1);
    }
    for (size_t i = 0; i < sizeof(header) / sizeof(header[0]); i++) {
        if (header[i] == info.me_last_txnid) {
            header[i]--;
            _exit(pwrite(fd, header, sizeof(header), 0) == sizeof(header) ? 0 : 1);
        }
    }
    _exit(1);
}

/* Runs in a process of its own, like a restarted storaged. Exits with the applied index. */
static void exit_with_applied_index(const char *dir)
{
    struct ms_store_meta meta = {0};
    struct engine *engine;

    if (memory_engine_open(dir, FIXTURE_LIMIT_BYTES, &engine, NULL) == MS_OK) {
        engine_meta(engine, &meta);
    }
    _exit((int)meta.applied);
}

static int exit_status_of(pid_t child)
{
    int status;

    cr_assert_gt(child, 0);
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

/* The test keeps the store open, as apid does, so LMDB does not reset the lock file. */
Test(memory, open_sees_a_commit_that_a_killed_writer_did_not_publish)
{
    struct store store = {0};
    struct ms_store_meta meta;
    pid_t child;

    store_init(&store, &memory_kind, "open_sees_a_commit_that_a_killed_writer_did_not_publish");
    for (int i = 0; i < 20; i++) {
        apply_numbered(store.engine, store.apply);
    }
    engine_meta(store.engine, &meta);
    child = fork();
    if (child == 0) {
        die_before_publishing(((struct memory_engine *)store.engine)->env, store.dir);
    }
    cr_assert_eq(exit_status_of(child), 0);
    child = fork();
    if (child == 0) {
        exit_with_applied_index(store.dir);
    }
    cr_assert_eq(exit_status_of(child), (int)meta.applied);
    store_fini(&store);
}

/* The test keeps the store open, as apid does, so LMDB does not reset its table of readers. */
Test(memory, writers_that_die_before_their_first_tick_do_not_use_up_the_reader_slots)
{
    struct store store = {0};
    struct ms_store_meta meta;

    store_init(&store, &memory_kind, "writers_that_die_before_their_first_tick");
    apply_numbered(store.engine, store.apply);
    engine_meta(store.engine, &meta);
    for (size_t i = 0; i < MS_MEMDB_READERS_MAX; i++) {
        const pid_t child = fork();

        if (child == 0) {
            exit_with_applied_index(store.dir);
        }
        cr_assert_eq(exit_status_of(child), (int)meta.applied, "start %zu failed", i);
    }
    store_fini(&store);
}

/* A reader in another process, such as apid, never sees part of an LMDB transaction. */
Test(memory, readers_in_other_processes_see_whole_commits)
{
    struct store store = {0};
    pid_t child;
    int status;

    store_init(&store, &memory_kind, "readers_in_other_processes_see_whole_commits");
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        struct ms_memdb_read *read = NULL;
        struct ms_memdb *db = NULL;
        struct ms_store_meta meta = {0};

        MUST(ms_memdb_open(store.dir, &db, err));
        MUST(ms_memdb_read_create(db, &read, err));
        /*
         * Each LMDB transaction writes both keys, so a reader must always see them at consecutive
         * revisions.
         */
        while (meta.revision < 2001) {
            struct ms_kv a;
            struct ms_kv b;

            MUST(ms_memdb_read_begin(read));
            MUST(ms_memdb_read_meta(read, &meta));
            if (meta.revision > 1) {
                MUST(ms_memdb_get(read, (const uint8_t *)"a", 1, 0, &a));
                MUST(ms_memdb_get(read, (const uint8_t *)"b", 1, 0, &b));
                cr_assert_eq(a.mod_revision + 1, b.mod_revision);
                cr_assert_eq(b.mod_revision, meta.revision);
                cr_assert_eq(a.version, b.version);
            }
            ms_memdb_read_end(read);
        }
        ms_memdb_read_destroy(read);
        ms_memdb_close(db);
        _exit(0);
    }
    for (raft_index index = 1; index <= 2000; index += 2) {
        struct apply_entry entries[2];
        struct apply_result results[2];
        size_t count;

        for (size_t i = 0; i < 2; i++) {
            const struct ms_command command = {
                .kind = MS_COMMAND_PUT,
                .key = (const uint8_t *)(i == 0 ? "a" : "b"),
                .key_bytes = 1,
                .value = (const uint8_t *)"v",
                .value_bytes = 1,
            };

            entries[i] = fixture_entry(index + i, &command);
        }
        MUST(apply_entries(store.apply, entries, 2, results, &count, err));
        fixture_free_entry(&entries[0]);
        fixture_free_entry(&entries[1]);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    store_fini(&store);
}

/*
 * A process that dies during an LMDB read transaction keeps the pages of that transaction from
 * being reused. The engine releases those pages at its next tick.
 */
Test(memory, dead_readers_are_cleared)
{
    struct store store = {0};
    struct engine_stats before;
    struct engine_stats after;
    pid_t child;
    int pipe_fds[2];
    char byte;
    int status;

    store_init(&store, &memory_kind, "dead_readers_are_cleared");
    apply_random_batch(&store, 64);
    cr_assert_eq(pipe(pipe_fds), 0);
    child = fork();
    cr_assert_geq(child, 0);
    if (child == 0) {
        struct ms_memdb_read *read = NULL;
        struct ms_memdb *db = NULL;

        MUST(ms_memdb_open(store.dir, &db, err));
        MUST(ms_memdb_read_create(db, &read, err));
        MUST(ms_memdb_read_begin(read));
        cr_assert_eq(write(pipe_fds[1], "r", 1), 1);
        (void)pause();
        _exit(1);
    }
    cr_assert_eq(read(pipe_fds[0], &byte, 1), 1);
    cr_assert_eq(kill(child, SIGKILL), 0);
    cr_assert_eq(waitpid(child, &status, 0), child);
    MUST(engine_tick(store.engine, err));
    for (size_t i = 0; i < 20; i++) {
        apply_random_batch(&store, 1);
    }
    MUST(engine_tick(store.engine, err));
    engine_stats(store.engine, &before);
    for (size_t i = 0; i < 200; i++) {
        const struct ms_command command = {
            .kind = MS_COMMAND_DELETE, .key = (const uint8_t *)"absent", .key_bytes = 6};

        (void)fixture_apply(store.engine, store.apply, &command);
    }
    MUST(engine_tick(store.engine, err));
    engine_stats(store.engine, &after);
    cr_assert_leq(after.used_bytes, before.used_bytes + 16 * 4096, "freed pages were not reused");
    (void)close(pipe_fds[0]);
    (void)close(pipe_fds[1]);
    store_fini(&store);
}

static void put_numbered(struct engine *engine, struct apply *apply, uint64_t n, size_t bytes)
{
    static const uint8_t value[65536];
    char key[32];
    const struct ms_command command = {
        .kind = MS_COMMAND_PUT,
        .key = (const uint8_t *)key,
        .key_bytes = (size_t)snprintf(key, sizeof(key), "key-%llu", (unsigned long long)n),
        .value = value,
        .value_bytes = bytes,
    };

    (void)fixture_apply(engine, apply, &command);
}

static void delete_numbered(struct engine *engine, struct apply *apply, uint64_t n)
{
    char key[32];
    const struct ms_command command = {
        .kind = MS_COMMAND_DELETE,
        .key = (const uint8_t *)key,
        .key_bytes = (size_t)snprintf(key, sizeof(key), "key-%llu", (unsigned long long)n),
    };

    (void)fixture_apply(engine, apply, &command);
}

/*
 * Above the memory limit, the store reports that it is full but keeps working. Deletes and
 * compaction free space again.
 */
Test(memory, limit_is_reported_and_recovered_from)
{
    struct engine_stats stats = {0};
    struct ms_store_meta meta;
    struct engine *engine;
    struct apply *apply;
    char dir[256];
    uint64_t n = 0;

    fixture_make_dir(dir);
    MUST(memory_engine_create(dir, UINT64_C(4) << 20, &engine, err));
    MUST(apply_create(engine, &apply, err));
    for (; !stats.memory_full; n++) {
        cr_assert_lt(n, 10000);
        put_numbered(engine, apply, n, 1000);
        engine_stats(engine, &stats);
    }
    cr_assert_gt(stats.used_bytes, UINT64_C(4) << 20);
    cr_assert_lt(stats.used_bytes, UINT64_C(5) << 20);
    /* Writes that were already accepted must still succeed. */
    for (uint64_t i = 0; i < 1000; i++) {
        put_numbered(engine, apply, n + i, 1000);
    }
    for (uint64_t i = 0; i < n; i++) {
        delete_numbered(engine, apply, i);
    }
    engine_meta(engine, &meta);
    (void)fixture_apply(
        engine, apply, &(struct ms_command){.kind = MS_COMMAND_COMPACT, .revision = meta.revision});
    for (bool more = true; more;) {
        MUST(engine_compact_step(engine, 200, &more, err));
    }
    MUST(engine_tick(engine, err));
    engine_stats(engine, &stats);
    cr_assert(!stats.memory_full, "%llu bytes are used", (unsigned long long)stats.used_bytes);
    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(dir);
}

/*
 * LMDB's file never shrinks. If the file cannot grow either, the pages freed by deletes must be
 * enough for many further writes.
 */
Test(memory, free_pages_are_reused_when_the_file_cannot_grow)
{
    pid_t child = fork();
    int status;

    cr_assert_geq(child, 0);
    if (child == 0) {
        const struct rlimit file = {UINT64_C(24) << 20, UINT64_C(24) << 20};
        struct engine_stats stats = {0};
        struct ms_store_meta meta;
        struct engine *engine;
        struct apply *apply;
        char dir[256];
        uint64_t n = 0;

        fixture_make_dir(dir);
        cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
        cr_assert_eq(setrlimit(RLIMIT_FSIZE, &file), 0);
        MUST(memory_engine_create(dir, UINT64_C(1) << 30, &engine, err));
        MUST(apply_create(engine, &apply, err));
        for (; stats.used_bytes < UINT64_C(20) << 20; n++) {
            put_numbered(engine, apply, n, 1000);
            engine_stats(engine, &stats);
        }
        for (uint64_t i = 0; i < n; i++) {
            delete_numbered(engine, apply, i);
        }
        engine_meta(engine, &meta);
        (void)fixture_apply(
            engine, apply,
            &(struct ms_command){.kind = MS_COMMAND_COMPACT, .revision = meta.revision});
        for (bool more = true; more;) {
            MUST(engine_compact_step(engine, 200, &more, err));
        }
        MUST(engine_tick(engine, err));
        engine_stats(engine, &stats);
        for (uint64_t i = 0; i < 1000 && !stats.memory_full; i++) {
            put_numbered(engine, apply, i, 1000);
            engine_stats(engine, &stats);
        }
        apply_destroy(apply);
        engine_close(engine);
        fixture_remove_dir(dir);
        _exit(stats.memory_full ? 1 : 0);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0, "status %x", status);
}

/*
 * When the file system fills up, the engine first sets memory_full and then returns MS_ENOSPC. It
 * must never crash with SIGBUS.
 */
Test(memory, a_full_file_system_returns_enospc)
{
    pid_t child = fork();
    int status;

    cr_assert_geq(child, 0);
    if (child == 0) {
        const struct rlimit file = {UINT64_C(24) << 20, UINT64_C(24) << 20};
        struct engine_stats stats = {0};
        struct ms_store_meta meta;
        struct engine *engine;
        struct apply *apply;
        struct ms_err cause = {0};
        char dir[256];
        uint64_t n = 0;
        int rc = MS_OK;

        fixture_make_dir(dir);
        cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
        cr_assert_eq(setrlimit(RLIMIT_FSIZE, &file), 0);
        MUST(memory_engine_create(dir, UINT64_C(1) << 30, &engine, err));
        MUST(apply_create(engine, &apply, err));
        for (; rc == MS_OK; n++) {
            static const uint8_t value[65536];
            struct ms_command command = {
                .kind = MS_COMMAND_PUT,
                .key = (const uint8_t *)&n,
                .key_bytes = sizeof(n),
                .value = value,
                .value_bytes = 20000,
            };
            struct apply_entry entry = fixture_entry(n + 1, &command);
            struct apply_result result;
            size_t count;

            cr_assert_lt(n, 10000);
            rc = apply_entries(apply, &entry, 1, &result, &count, &cause);
            engine_stats(engine, &stats);
            fixture_free_entry(&entry);
        }
        cr_assert_eq(rc, MS_ENOSPC, "%s", cause.text);
        cr_assert(stats.memory_full);
        engine_meta(engine, &meta);
        cr_assert_eq(meta.applied, n - 1);
        cr_assert_eq(meta.keys, n - 1);
        apply_destroy(apply);
        engine_close(engine);
        fixture_remove_dir(dir);
        _exit(0);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0, "status %x", status);
}

/* A missing or incomplete store yields MS_ENOENT, and a corrupt store yields MS_ECORRUPT. */
Test(memory, incomplete_and_corrupt_stores_are_rejected)
{
    struct engine *engine = NULL;
    struct engine_sink sink;
    char dir[256];
    char path[300];
    int fd;

    fixture_make_dir(dir);
    cr_assert_eq(memory_engine_open(dir, FIXTURE_LIMIT_BYTES, &engine, NULL), MS_ENOENT);
    MUST(memory_engine_create(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(engine_install_begin(engine, &sink, err));
    engine_close(engine);
    cr_assert_eq(memory_engine_open(dir, FIXTURE_LIMIT_BYTES, &engine, NULL), MS_ENOENT);
    (void)snprintf(path, sizeof(path), "%s/data.mdb", dir);
    fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert_geq(fd, 0);
    for (off_t page = 0; page < 2; page++) {
        cr_assert_eq(pwrite(fd, "\xff\xff\xff\xff\xff\xff\xff\xff", 8, page * 4096 + 16), 8);
    }
    (void)close(fd);
    cr_assert_eq(memory_engine_open(dir, FIXTURE_LIMIT_BYTES, &engine, NULL), MS_ECORRUPT);
    fixture_remove_dir(dir);
}

/*
 * A call to engine_compact_step() that fails with MS_ENOSPC must have no effect, because the caller
 * can recover from that error and repeat the call.
 */
Test(memory, aborted_compaction_step_is_repeated)
{
    enum {
        PUTS = 200
    };
    const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};
    const struct ms_command compact = {.kind = MS_COMMAND_COMPACT, .revision = PUTS + 1};
    struct apply_entry entries[PUTS + 1];
    struct apply_result results[PUTS + 1];
    struct engine_stats stats;
    struct engine *engine;
    struct apply *apply;
    MDB_envinfo map;
    MDB_env *env;
    size_t count;
    char dir[256];
    bool more;

    fixture_make_dir(dir);
    MUST(memory_engine_create(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
    for (size_t i = 0; i <= PUTS; i++) {
        entries[i] = fixture_entry(i + 1, i < PUTS ? &put : &compact);
    }
    MUST(apply_entries(apply, entries, PUTS + 1, results, &count, err));

    /*
     * Shrink LMDB's memory map to the pages in use, so that engine_compact_step() runs out of space
     * after it has begun its work.
     */
    env = ((struct memory_engine *)engine)->env;
    cr_assert_eq(mdb_env_info(env, &map), MDB_SUCCESS);
    cr_assert_eq(mdb_env_set_mapsize(env, 1), MDB_SUCCESS);
    cr_assert_eq(engine_compact_step(engine, 1000, &more, NULL), MS_ENOSPC);
    engine_stats(engine, &stats);
    cr_assert_eq(stats.compacted_to, 0);

    cr_assert_eq(mdb_env_set_mapsize(env, map.me_mapsize), MDB_SUCCESS);
    do {
        MUST(engine_compact_step(engine, 1000, &more, err));
    } while (more);
    cr_assert_eq(history_length(engine), 1);
    for (size_t i = 0; i <= PUTS; i++) {
        fixture_free_entry(&entries[i]);
    }
    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(dir);
}

/* MS_ENOSPC would make the caller retry, although the state machine has already changed. */
Test(memory, running_out_of_space_within_a_batch_is_not_retried)
{
    const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};
    struct apply_entry entry = fixture_entry(1, &put);
    size_t spare_pages = 0;
    int rc;

    /* Fails the allocation of each page in turn, including those of the commit. */
    do {
        struct store store = {0};
        struct apply_result result;
        MDB_envinfo map;
        MDB_env *env;
        size_t count;

        store_init(&store, &memory_kind, "running_out_of_space_within_a_batch");
        env = ((struct memory_engine *)store.engine)->env;
        cr_assert_eq(mdb_env_info(env, &map), MDB_SUCCESS);
        spare_pages++;
        cr_assert_eq(mdb_env_set_mapsize(env, (map.me_last_pgno + spare_pages) * MEMORY_PAGE_BYTES),
                     MDB_SUCCESS);
        rc = apply_entries(store.apply, &entry, 1, &result, &count, NULL);
        store_fini(&store);
    } while (rc == MS_EIO && spare_pages < 100);
    cr_assert_eq(rc, MS_OK);
    cr_assert_gt(spare_pages, 1);
    fixture_free_entry(&entry);
}
