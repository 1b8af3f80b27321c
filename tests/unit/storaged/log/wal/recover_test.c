/*
 * Tests WAL recovery with torn writes, flipped bits, missing files and unexpected files.
 */
#include <sys/stat.h>
#include <xxhash.h>

#include "storaged/log/wal/index.h"
#include "tests/unit/storaged/log/wal/fixture.h"

static void flip_bit(const char *dir, uint64_t sequence, uint64_t offset)
{
    int fd = wal_fixture_open_file(dir, sequence, O_RDWR);
    uint8_t byte;

    cr_assert(pread(fd, &byte, 1, (off_t)offset) == 1);
    byte ^= 0x10;
    cr_assert(pwrite(fd, &byte, 1, (off_t)offset) == 1);
    (void)close(fd);
}

/* Finds the newest segment that has batches, and the offset of its last batch. */
static void find_last_batch(const char *dir, uint64_t *sequence, uint64_t *offset)
{
    static uint8_t data[SEGMENT];

    *sequence = 0;
    for (uint64_t s = 1; s < 100; s++) {
        int fd = wal_fixture_open_file(dir, s, O_RDONLY);
        struct wal_header header;
        uint64_t number;
        size_t len;

        if (fd < 0) {
            continue;
        }
        cr_assert(pread(fd, data, sizeof(data), 0) == (ssize_t)sizeof(data));
        (void)close(fd);
        cr_assert_eq(wal_header_decode(data, &header, NULL), MS_OK);
        for (uint64_t at = WAL_BLOCK_BYTES; at < SEGMENT;) {
            if (!wal_batch_peek(data + at, &header, &number, &len) ||
                !wal_batch_valid(data + at, len, &header)) {
                break;
            }
            *sequence = s;
            *offset = at;
            at += wal_round_to_blocks(len);
        }
    }
    cr_assert_neq(*sequence, 0);
}

/* Hashes the names and contents of all files, to detect modifications. */
static uint64_t fingerprint(const char *path)
{
    DIR *dir = opendir(path);
    const struct dirent *file;
    uint64_t sum = 0;

    cr_assert_not_null(dir);
    while ((file = readdir(dir)) != NULL) {
        static uint8_t data[2 * SEGMENT];
        int fd;
        ssize_t n;

        if (file->d_name[0] == '.') {
            continue;
        }
        fd = openat(dirfd(dir), file->d_name, O_RDONLY | O_CLOEXEC);
        n = read(fd, data, sizeof(data));
        cr_assert(n >= 0);
        (void)close(fd);
        sum += XXH3_64bits(data, (size_t)n) ^ XXH3_64bits(file->d_name, strlen(file->d_name));
    }
    (void)closedir(dir);
    return sum;
}

/*
 * Asserts that opening fails with `status`, that the message contains expected_text, and that no
 * file is modified.
 */
static void expect_rejected(const char *dir, int status, const char *expected_text)
{
    for (int verify_all = 1; verify_all >= 0; verify_all--) {
        struct log_store *store = NULL;
        struct ms_err err = {.status = MS_OK};
        uint64_t before = fingerprint(dir);
        int rc = wal_fixture_open_with(dir, verify_all != 0, NULL, &store, NULL, &err);

        if (rc == MS_OK && verify_all == 0) {
            /*
             * Without full verification, opening the WAL is allowed to miss the corruption and
             * succeed.
             */
            log_store_destroy(store);
            return;
        }
        cr_assert_eq(rc, status, "got %d (%s)", rc, err.text);
        cr_assert_not_null(strstr(err.text, expected_text),
                           "message \"%s\" does not contain \"%s\"", err.text, expected_text);
        cr_assert_eq(fingerprint(dir), before, "the failed open modified the directory");
    }
}

/* ---- torn writes --------------------------------------------------------------------------- */

enum tear {
    TEAR_TRUNCATED,
    TEAR_ZEROED
};

static void tear_at(struct wal_fixture *f, uint64_t tear_offset, enum tear how)
{
    char copy[FIXTURE_PATH_BYTES + 16];
    struct wal_report report;
    struct log_store *store;
    uint64_t sequence;
    uint64_t offset;
    uint64_t len;
    int fd;

    (void)snprintf(copy, sizeof(copy), "%s/torn", f->root);
    fixture_copy_dir(f->dir, copy);
    find_last_batch(copy, &sequence, &offset);
    fd = wal_fixture_open_file(copy, sequence, O_RDWR);
    if (how == TEAR_TRUNCATED) {
        cr_assert(ftruncate(fd, (off_t)(offset + tear_offset)) == 0);
    } else {
        static uint8_t zeros[2 * WAL_BLOCK_BYTES];

        len = 2 * WAL_BLOCK_BYTES - tear_offset;
        cr_assert(pwrite(fd, zeros, len, (off_t)(offset + tear_offset)) == (ssize_t)len);
    }
    (void)close(fd);

    store = wal_fixture_open(copy, &report);
    cr_assert_eq(wal_fixture_state(store).last_index, 19, "only the torn entry may be lost");
    if (tear_offset >= WAL_BATCH_HEADER_BYTES || how == TEAR_TRUNCATED) {
        cr_assert(report.tail_truncated);
        cr_assert_eq(report.tail_offset, offset);
    }
    wal_fixture_check(store);
    wal_fixture_put(store, 20, 100);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    log_store_destroy(store);
    store = wal_fixture_open(copy, &report);
    cr_assert_not(report.tail_truncated);
    cr_assert_eq(wal_fixture_state(store).last_index, 20);
    wal_fixture_check(store);
    log_store_destroy(store);
    fixture_remove_dir(copy);
}

/*
 * Simulates a torn write of the last batch at each offset in [from, to), and checks that recovery
 * truncates that batch.
 */
static void tear_range(uint64_t from, uint64_t to, uint64_t step)
{
    struct wal_fixture f;

    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, 20, 5000);
    for (uint64_t tear_offset = from; tear_offset < to; tear_offset += step) {
        tear_at(&f, tear_offset, TEAR_TRUNCATED);
        tear_at(&f, tear_offset, TEAR_ZEROED);
    }
    wal_fixture_fini(&f);
}

Test(wal_recover, a_write_torn_in_its_header_is_truncated)
{
    tear_range(0, 72, 1);
}

Test(wal_recover, a_write_torn_in_its_data_is_truncated)
{
    tear_range(72, 5040, 97);
}

Test(wal_recover, a_write_torn_at_the_end_of_its_data_is_truncated)
{
    tear_range(5040, WAL_BATCH_HEADER_BYTES + wal_record_bytes(WAL_ENTRY_BYTES + 5000), 1);
}

Test(wal_recover, a_file_truncated_after_the_last_batch_is_extended)
{
    struct wal_fixture f;
    struct wal_report report;
    struct log_store *store;
    uint64_t sequence;
    uint64_t offset;
    int fd;

    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, 20, 100);
    find_last_batch(f.dir, &sequence, &offset);
    fd = wal_fixture_open_file(f.dir, sequence, O_RDWR);
    /* Truncate the file within the padding after the last batch, so that the batch stays intact. */
    cr_assert(ftruncate(fd, (off_t)(offset + 300)) == 0);
    (void)close(fd);
    store = wal_fixture_open(f.dir, &report);
    cr_assert_eq(wal_fixture_state(store).last_index, 20);
    for (raft_index i = 21; i < 60; i++) {
        wal_fixture_put(store, i, 100);
        cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    }
    log_store_destroy(store);
    store = wal_fixture_open(f.dir, &report);
    cr_assert_eq(wal_fixture_state(store).last_index, 59);
    wal_fixture_check(store);
    log_store_destroy(store);
    wal_fixture_fini(&f);
}

/* ---- corruption ---------------------------------------------------------------------------- */

/* Each case flips one bit and lists the expected status and message. */
Test(wal_recover, flipped_bits_are_reported_with_file_and_offset)
{
    static const struct {
        uint64_t sequence;
        uint64_t offset;
        int status;
        const char *expected_text;
    } cases[] = {
        {1, 0, MS_EINVAL, "0000000000000001.wal, offset 0"},              /* magic */
        {1, 8, MS_EINVAL, "0000000000000001.wal, offset 0"},              /* version */
        {1, 24, MS_ECORRUPT, "0000000000000001.wal, offset 0"},           /* salt */
        {2, 40, MS_ECORRUPT, "0000000000000002.wal, offset 0"},           /* header checksum */
        {1, 4096 + 50, MS_ECORRUPT, "0000000000000001.wal, offset 4096"}, /* summary record */
        {2, 4096 + 50, MS_ECORRUPT, "0000000000000002.wal, offset 4096"},
        {1, 8192, MS_ECORRUPT, "0000000000000001.wal, offset 8192"},      /* first batch */
        {1, 8192 + 12, MS_ECORRUPT, "0000000000000001.wal, offset 8192"}, /* batch length */
        {1, 8192 + 24, MS_ECORRUPT, "0000000000000001.wal, offset 8192"}, /* batch number */
        {1, 12288 + 600, MS_ECORRUPT, "0000000000000001.wal, offset 12288"},
        {2, 16384 + 70, MS_ECORRUPT, "0000000000000002.wal, offset 16384"},
        /* middle of the newest segment */
        {3, 8192 + 40, MS_ECORRUPT, "0000000000000003.wal, offset 8192"},
        {4, 0, MS_EINVAL, "0000000000000004.wal, offset 0"}, /* preallocated segment */
    };
    struct wal_fixture f;

    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, 22, 1000);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        flip_bit(f.dir, cases[i].sequence, cases[i].offset);
        expect_rejected(f.dir, cases[i].status, cases[i].expected_text);
        flip_bit(f.dir, cases[i].sequence, cases[i].offset);
    }
    log_store_destroy(wal_fixture_open(f.dir, NULL));
    wal_fixture_fini(&f);
}

Test(wal_recover, a_random_bit_never_changes_what_is_read)
{
    struct wal_fixture f;
    char copy[FIXTURE_PATH_BYTES + 16];

    fixture_seed("wal");
    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, 22, 1000);
    (void)snprintf(copy, sizeof(copy), "%s/flipped", f.root);
    for (int i = 0; i < 150; i++) {
        struct log_store *store = NULL;
        struct ms_err err = {.status = MS_OK};
        uint64_t sequence = 1 + fixture_random(3);
        int rc;

        fixture_copy_dir(f.dir, copy);
        flip_bit(copy, sequence, fixture_random(SEGMENT));
        rc = wal_fixture_open_with(copy, true, NULL, &store, NULL, &err);
        if (rc == MS_OK) {
            /*
             * Recovery succeeded, so the flipped bit was in padding, in unused space or in the last
             * batch. A corrupt last batch is treated as a torn write.
             */
            cr_assert_geq(wal_fixture_state(store).last_index, 21);
            wal_fixture_check(store);
            log_store_destroy(store);
        } else {
            cr_assert_not_null(strstr(err.text, ".wal"), "%s", err.text);
        }
        fixture_remove_dir(copy);
    }
    wal_fixture_fini(&f);
}

Test(wal_recover, a_missing_segment_is_reported_by_name)
{
    struct wal_fixture f;
    char path[FIXTURE_PATH_BYTES + 64];

    for (uint64_t sequence = 1; sequence <= 3; sequence++) {
        char name[WAL_NAME_BYTES];

        wal_fixture_init(&f);
        (void)wal_fixture_make_log(f.dir, 22, 1000);
        wal_segment_name(sequence, name);
        (void)snprintf(path, sizeof(path), "%s/%s", f.dir, name);
        cr_assert(unlink(path) == 0);
        expect_rejected(f.dir, MS_ECORRUPT, name);
        wal_fixture_fini(&f);
    }
}

/* The FIFO has no writer, so a plain open() would block forever. */
Test(wal_recover, a_fifo_in_place_of_a_segment_is_reported_by_name, .timeout = 30)
{
    struct log_store *store = NULL;
    struct ms_err err = {.status = MS_OK};
    struct wal_fixture f;
    char path[FIXTURE_PATH_BYTES + 64];
    char name[WAL_NAME_BYTES];

    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, 22, 1000);
    wal_segment_name(2, name);
    (void)snprintf(path, sizeof(path), "%s/%s", f.dir, name);
    cr_assert_eq(unlink(path), 0);
    cr_assert_eq(mkfifo(path, 0600), 0);
    cr_assert_eq(wal_fixture_open_with(f.dir, true, NULL, &store, NULL, &err), MS_EIO);
    cr_assert_not_null(strstr(err.text, name), "%s", err.text);
    wal_fixture_fini(&f);
}

Test(wal_recover, a_truncated_older_segment_is_corruption)
{
    struct wal_fixture f;

    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, 22, 1000);
    for (int i = 0; i < 2; i++) {
        int fd = wal_fixture_open_file(f.dir, 1, O_RDWR);

        cr_assert(ftruncate(fd, i == 0 ? SEGMENT - 1 : 100) == 0);
        (void)close(fd);
        expect_rejected(f.dir, MS_ECORRUPT, "0000000000000001.wal");
    }
    wal_fixture_fini(&f);
}

Test(wal_recover, an_unexpected_file_is_reported_by_name)
{
    struct wal_fixture f;
    char path[FIXTURE_PATH_BYTES + 64];
    int fd;

    wal_fixture_init(&f);
    (void)wal_fixture_make_log(f.dir, 3, 10);
    (void)snprintf(path, sizeof(path), "%s/notes.txt", f.dir);
    fd = open(path, O_WRONLY | O_CREAT, 0600);
    cr_assert(fd >= 0);
    (void)close(fd);
    expect_rejected(f.dir, MS_EINVAL, "notes.txt");
    cr_assert(unlink(path) == 0);

    /* A file with a segment's name but invalid contents is also rejected. */
    (void)snprintf(path, sizeof(path), "%s/0000000000000004.wal", f.dir);
    fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    cr_assert(write(fd, "short", 5) == 5);
    (void)close(fd);
    expect_rejected(f.dir, MS_ECORRUPT, "0000000000000004.wal");
    wal_fixture_fini(&f);
}

Test(wal_recover, a_commit_index_beyond_the_log_is_corruption)
{
    struct wal_fixture f;
    struct ms_hard_state hard_state = {.term = 1, .vote = 1, .commit = 9};
    struct log_store *store;

    wal_fixture_init(&f);
    store = wal_fixture_open(f.dir, NULL);
    wal_fixture_put(store, 1, 10);
    cr_assert_eq(log_store_append(store, NULL, 0, &hard_state, NULL), MS_OK);
    cr_assert_eq(fixture_sync(store, NULL), MS_OK);
    log_store_destroy(store);
    expect_rejected(f.dir, MS_ECORRUPT, "up to 9 were committed");
    wal_fixture_fini(&f);
}

/*
 * A reset of the log to index UINT64_MAX is rejected. No entry could follow that index, and
 * first_index would wrap around to 0.
 */
Test(wal_recover, a_reset_to_the_maximum_index_is_rejected)
{
    struct wal_record reset = {.type = WAL_RECORD_RESET,
                               .position = {.index = UINT64_MAX, .term = 1}};
    struct log_state state;
    struct log_state before;

    wal_state_init(&state);
    before = state;
    cr_assert_eq(wal_state_apply(&state, &reset, NULL), MS_ECORRUPT);
    cr_assert_eq(memcmp(&state, &before, sizeof(state)), 0);
    reset.position.index--;
    cr_assert_eq(wal_state_apply(&state, &reset, NULL), MS_OK);
    cr_assert_eq(state.first_index, UINT64_MAX);
}
