/*
 * Tests the RocksDB wrapper in storaged/librocksdb/db.h.
 */
#include <fcntl.h>
#include <glob.h>
#include <sched.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/os/file.h"
#include "storaged/librocksdb/db.h"
#include "tests/unit/storaged/engine_fixture.h"

enum {
    MARKER,
    DATA,
    CF_COUNT
};

static const struct rocks_cf cfs[CF_COUNT] = {
    {.name = "marker"},
    {.name = "data", .filtered = true, .suffix_bytes = 1},
};

static int open_db(const char *dir, enum rocks_durability durability, struct rocks **out,
                   struct ms_err *err)
{
    const struct rocks_options options = {
        .directory = dir,
        .cfs = cfs,
        .cf_count = CF_COUNT,
        .durability = durability,
        .tuning = {.cache_bytes = 1 << 20, .write_buffer_bytes = 1 << 20, .background_jobs = 1}};

    return rocks_open(&options, out, err);
}

static void put(struct rocks *db, size_t cf, const char *key, const char *value)
{
    const struct ms_bytes slices[] = {ms_bytes_of_text(value), MS_BYTES_LITERAL("!")};
    struct rocks_batch *batch;

    MUST(rocks_batch_create(db, &batch, err));
    cr_assert_eq(rocks_batch_bytes(batch), 0);
    rocks_batch_put(batch, cf, (const uint8_t *)key, strlen(key), slices, 2);
    cr_assert_gt(rocks_batch_bytes(batch), strlen(key) + strlen(value));
    MUST(rocks_write(db, batch, err));
    rocks_batch_destroy(batch);
}

static bool has(struct rocks *db, const struct rocks_view *view, size_t cf, const char *key,
                const char *value)
{
    const struct rocks_key name = {cf, (const uint8_t *)key, strlen(key)};
    struct rocks_value found = {0};
    int rc = rocks_get(db, view, &name, &found, NULL);
    bool same =
        rc == MS_OK && found.bytes == strlen(value) && memcmp(found.data, value, found.bytes) == 0;

    cr_assert(rc == MS_OK || rc == MS_ENOENT);
    rocks_value_release(db, &found);
    return same;
}

static bool has_durably(struct rocks *db, size_t cf, const char *key)
{
    const struct rocks_key name = {cf, (const uint8_t *)key, strlen(key)};
    struct rocks_value found = {0};
    int rc = rocks_get_durable(db, &name, &found, NULL);

    rocks_value_release(db, &found);
    return rc == MS_OK;
}

Test(rocks, batches_views_and_flushes)
{
    struct rocks *db;
    struct rocks_view *view;
    char dir[256];

    fixture_make_dir(dir);
    MUST(open_db(dir, ROCKS_ATOMIC_FLUSHES, &db, err));
    put(db, DATA, "a1", "one");
    view = rocks_view_take(db);
    put(db, DATA, "a1", "two");
    put(db, MARKER, "m", "1");
    cr_assert(has(db, NULL, DATA, "a1", "two!"));
    cr_assert(has(db, view, DATA, "a1", "one!"));
    cr_assert_not(has(db, view, MARKER, "m", "1!"));
    rocks_view_release(db, view);
    cr_assert_not(has_durably(db, DATA, "a1"));
    rocks_flush(db, MARKER);
    cr_assert(has_durably(db, MARKER, "m"));
    cr_assert(has_durably(db, DATA, "a1"), "a flush must cover all column families");
    rocks_flush(db, MARKER); /* A flush with no new data to write is harmless. */
    rocks_close(db);
    MUST(open_db(dir, ROCKS_ATOMIC_FLUSHES, &db, err));
    cr_assert(has(db, NULL, DATA, "a1", "two!"));
    rocks_close(db);
    fixture_remove_dir(dir);
}

/* Counts the threads of RocksDB's pools, and checks that they yield to this thread. */
static size_t count_pool_threads(void)
{
    const int own_nice = getpriority(PRIO_PROCESS, 0);
    glob_t paths;
    size_t count = 0;

    cr_assert_eq(glob("/proc/self/task/*/comm", 0, NULL, &paths), 0);
    for (size_t i = 0; i < paths.gl_pathc; i++) {
        const int fd = ms_file_open(AT_FDCWD, paths.gl_pathv[i], O_RDONLY);
        const id_t thread = (id_t)atol(paths.gl_pathv[i] + strlen("/proc/self/task/"));
        char name[sizeof("rocksdb")] = "";

        if (ms_file_read(fd, name, sizeof(name) - 1) > 0 && strcmp(name, "rocksdb") == 0) {
            const int nice_value = getpriority(PRIO_PROCESS, thread);

            /* The thread that has started the pools may have ended just now. */
            if (nice_value != -1) {
                cr_assert_geq(nice_value, MIN(own_nice + 1, NZERO - 1));
                count++;
            }
        }
        ms_file_close(fd);
    }
    globfree(&paths);
    return count;
}

Test(rocks, background_threads_have_a_low_priority_and_serve_the_most_demanding_database)
{
    static const unsigned jobs[] = {2, 8, 1};
    unsigned most_jobs = 0;
    struct rocks *db;
    char dir[256];

    fixture_make_dir(dir);
    for (size_t i = 0; i < sizeof(jobs) / sizeof(jobs[0]); i++) {
        const struct rocks_options options = {
            .directory = dir,
            .cfs = cfs,
            .cf_count = CF_COUNT,
            .tuning = {.write_buffer_bytes = 1 << 20, .background_jobs = jobs[i]}};

        MUST(rocks_open(&options, &db, err));
        most_jobs = MAX(most_jobs, jobs[i]);
        cr_assert_geq(count_pool_threads(), most_jobs);
        rocks_close(db);
    }
    fixture_remove_dir(dir);
}

Test(rocks, slices_are_joined_at_every_size)
{
    char value[4100] = "";
    struct rocks *db;
    char dir[256];

    fixture_make_dir(dir);
    MUST(open_db(dir, ROCKS_ATOMIC_FLUSHES, &db, err));
    for (size_t i = 0; i + 1 < sizeof(value); i++) {
        put(db, DATA, "a1", value);
        value[i] = '!';
        cr_assert(has(db, NULL, DATA, "a1", value), "%zu bytes", i + 1);
        value[i] = (char)('a' + i % 26);
    }
    rocks_close(db);
    fixture_remove_dir(dir);
}

Test(rocks, prefix_iterators_stay_within_the_prefix)
{
    const struct rocks_iter_options all = {.cf = DATA};
    const struct rocks_iter_options within = {.cf = DATA, .same_prefix = true};
    struct rocks_iter *iter;
    struct rocks *db;
    size_t bytes;
    char dir[256];

    fixture_make_dir(dir);
    MUST(open_db(dir, ROCKS_SYNCED_WRITES, &db, err));
    put(db, DATA, "a1", "x");
    put(db, DATA, "a3", "y");
    put(db, DATA, "b2", "z");
    iter = rocks_iter_create(db, &within);
    cr_assert(rocks_iter_seek(iter, (const uint8_t *)"a2", 2));
    cr_assert_eq(memcmp(rocks_iter_key(iter, &bytes), "a3", 2), 0);
    cr_assert_not(rocks_iter_next(iter));
    cr_assert_eq(rocks_iter_status(iter, NULL), MS_OK);
    cr_assert_not(rocks_iter_seek(iter, (const uint8_t *)"c0", 2));
    rocks_iter_destroy(iter);
    iter = rocks_iter_create(db, &all);
    cr_assert(rocks_iter_seek(iter, (const uint8_t *)"a4", 2));
    cr_assert_eq(memcmp(rocks_iter_key(iter, &bytes), "b2", 2), 0);
    cr_assert_eq(memcmp(rocks_iter_value(iter, &bytes), "z!", 2), 0);
    cr_assert_eq(bytes, 2);
    cr_assert(rocks_iter_previous(iter));
    cr_assert_eq(memcmp(rocks_iter_key(iter, &bytes), "a3", 2), 0);
    cr_assert(rocks_iter_seek_before(iter, (const uint8_t *)"a2", 2));
    cr_assert_eq(memcmp(rocks_iter_key(iter, &bytes), "a1", 2), 0);
    cr_assert_not(rocks_iter_previous(iter));
    cr_assert_not(rocks_iter_valid(iter));
    rocks_iter_destroy(iter);
    rocks_close(db);
    fixture_remove_dir(dir);
}

Test(rocks, removals_and_clearing)
{
    struct rocks_batch *batch;
    struct rocks *db;
    char dir[256];

    fixture_make_dir(dir);
    MUST(open_db(dir, ROCKS_SYNCED_WRITES, &db, err));
    put(db, DATA, "a1", "x");
    put(db, DATA, "b1", "x");
    put(db, DATA, "b2", "x");
    put(db, DATA, "c1", "x");
    MUST(rocks_batch_create(db, &batch, err));
    rocks_batch_remove(batch, DATA, (const uint8_t *)"c1", 2);
    rocks_batch_clear(batch);
    rocks_batch_remove(batch, DATA, (const uint8_t *)"a1", 2);
    rocks_batch_remove_range(batch, DATA, (const uint8_t *)"b0", 2, (const uint8_t *)"b2", 2);
    MUST(rocks_write(db, batch, err));
    rocks_batch_destroy(batch);
    cr_assert_not(has(db, NULL, DATA, "a1", "x!"));
    cr_assert_not(has(db, NULL, DATA, "b1", "x!"));
    cr_assert(has(db, NULL, DATA, "b2", "x!"));
    cr_assert(has(db, NULL, DATA, "c1", "x!"));
    rocks_close(db);
    fixture_remove_dir(dir);
}

static void flip_first_byte(const char *path)
{
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    uint8_t byte;

    cr_assert_eq(pread(fd, &byte, 1, 0), 1);
    byte ^= 1;
    cr_assert(pwrite(fd, &byte, 1, 0) == 1 && close(fd) == 0);
}

Test(rocks, a_scan_reports_corruption_at_the_start_of_any_file)
{
    static const char *const keys[] = {"a1", "b1", "c1"};
    struct rocks *db;
    char pattern[300];
    char dir[256];
    glob_t files;

    fixture_make_dir(dir);
    MUST(open_db(dir, ROCKS_SYNCED_WRITES, &db, err));
    for (size_t i = 0; i < 3; i++) {
        put(db, DATA, keys[i], "x");
        cr_assert(rocks_manual_compaction_start(db, NULL, NULL, NULL));
        while (rocks_manual_compaction_running(db)) {
            (void)sched_yield();
        }
    }
    (void)snprintf(pattern, sizeof(pattern), "%s/*.sst", dir);
    cr_assert(glob(pattern, 0, NULL, &files) == 0 && files.gl_pathc == 3);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        struct rocks_iter *iter =
            rocks_iter_create(db, &(struct rocks_iter_options){.cf = DATA, .bulk = true});

        flip_first_byte(files.gl_pathv[i]);
        for (bool valid = rocks_iter_seek(iter, (const uint8_t *)"a0", 2); valid;) {
            valid = rocks_iter_next(iter);
        }
        cr_assert_eq(rocks_iter_status(iter, NULL), MS_ECORRUPT, "file %zu", i);
        rocks_iter_destroy(iter);
        flip_first_byte(files.gl_pathv[i]);
    }
    globfree(&files);
    rocks_close(db);
    fixture_remove_dir(dir);
}

Test(rocks, different_column_families_are_rejected)
{
    static const struct rocks_cf others[] = {{.name = "marker"}};
    const struct rocks_options fewer = {
        .cfs = others,
        .cf_count = 1,
        .tuning = {.cache_bytes = 1 << 20, .write_buffer_bytes = 1 << 20, .background_jobs = 1}};
    struct rocks_options options = fewer;
    struct ms_err cause = {0};
    struct rocks *db;
    char dir[256];

    fixture_make_dir(dir);
    options.directory = dir;
    options.must_exist = true;
    cr_assert_eq(rocks_open(&options, &db, &cause), MS_ENOENT, "%s", cause.text);
    MUST(open_db(dir, ROCKS_SYNCED_WRITES, &db, err));
    cr_assert_str_eq(rocks_directory(db), dir);
    rocks_close(db);
    cr_assert_eq(rocks_open(&options, &db, &cause), MS_EINVAL, "%s", cause.text);
    cr_assert_not_null(strstr(cause.text, dir));
    fixture_remove_dir(dir);
}
