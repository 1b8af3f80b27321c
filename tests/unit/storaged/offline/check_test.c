/*
 * Tests for the offline check of valid, corrupt and incomplete node directories. The check must not
 * modify them.
 */
#include "tests/unit/storaged/offline/fixture.h"

#define MORE_ENTRIES 20

static struct site site;

static struct log_store *open_log(void)
{
    struct log_store *store;
    char path[400];

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL, site.node_dir);
    MUST(wal_open(&(struct wal_options){.directory = path,
                                        .segment_bytes = WAL_SEGMENT_BYTES_MIN,
                                        .verify_all = true},
                  &store, NULL, err));
    return store;
}

/* Appends entries after the snapshot, one per batch, as a running node would. */
static void extend_log(void)
{
    static uint8_t data[300];
    const uint8_t zeros[sizeof(data)] = {0};
    struct ms_command put = {.kind = MS_COMMAND_PUT, .key = zeros, .key_bytes = 1, .value = zeros};
    struct log_store *store = open_log();

    put.value_bytes = sizeof(data) - ms_command_encoded_bytes(&put);
    ms_command_encode(&put, data);
    for (raft_index i = 1; i <= MORE_ENTRIES; i++) {
        const struct log_entry entry = {
            .term = 2, .index = site.meta.applied + i, .data = data, .data_bytes = sizeof(data)};
        const struct ms_hard_state hard = {.term = 2, .commit = site.meta.applied + i - 1};

        MUST(log_store_append(store, &entry, 1, &hard, err));
        MUST(log_store_sync(store, err));
    }
    log_store_destroy(store);
}

static void set_up(void)
{
    uint64_t cluster_id;

    site_init(&site, &memory_kind);
    MUST(site_restore(&site, &cluster_id, err));
    extend_log();
}

static void clean_up(void)
{
    site_fini(&site);
}

/* Builds the path of the WAL segment that holds the entries. */
static void segment_path(char path[500])
{
    (void)snprintf(path, 500, "%s/" NODE_DIR_WAL "/0000000000000001.wal", site.node_dir);
}

/* Returns the offset of block n in the segment. A batch with one entry occupies one block. */
static off_t block(off_t n)
{
    return n * (off_t)WAL_BLOCK_BYTES;
}

TestSuite(check, .init = set_up, .fini = clean_up);

Test(check, valid_directory_passes_and_is_not_modified)
{
    static char before[65536];
    static char after[65536];

    site_describe_tree(site.node_dir, before, sizeof(before));
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));
    site_describe_tree(site.node_dir, after, sizeof(after));
    cr_assert_str_eq(before, after);
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "log", "entries 502 to 521, 6000 bytes"),
                       "%s", site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "snapshot", "from memory"));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "overall", "the state at index 501"));
    cr_assert_eq(site.finding_count, 3, "%s", site_findings_text(&site));
}

Test(check, log_corruption_is_reported_with_file_and_offset)
{
    char path[500];

    segment_path(path);
    site_flip_bit(path, block(6) + 60);
    cr_assert_not(site_check(&site, true));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "log", "0000000000000001.wal"), "%s",
                       site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "log", "offset 24576"), "%s",
                       site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "snapshot", "index 501"),
                       "the check must continue after finding corruption");
}

/* The log alone cannot tell a torn last write from a corrupt one. */
Test(check, invalid_last_write_is_reported_and_not_repaired)
{
    char path[500];
    struct stat before;
    struct stat after;
    off_t last = 0;
    uint8_t magic[4];
    int fd;

    segment_path(path);
    fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert_geq(fd, 0);
    while (pread(fd, magic, 4, block(last + 2) + 8) == 4 && memcmp(magic, "MSWB", 4) == 0) {
        last++;
    }
    cr_assert_gt(last, MORE_ENTRIES);
    (void)close(fd);
    site_flip_bit(path, block(last + 1) + 100);
    cr_assert_not(site_check(&site, true), "%s", site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "log", "may have been acknowledged"),
                       "%s", site_findings_text(&site));

    /* Only the second sector of one more write has reached the disk. */
    site_flip_bit(path, block(last + 1) + 100);
    site_flip_bit(path, block(last + 2) + DISK_SECTOR_BYTES);
    cr_assert_eq(stat(path, &before), 0);
    cr_assert_not(site_check(&site, true), "%s", site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "log", "looks torn"), "%s",
                       site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "log", "entries 502 to 521"), "%s",
                       site_findings_text(&site));
    cr_assert_eq(stat(path, &after), 0);
    cr_assert_eq(before.st_mtim.tv_nsec, after.st_mtim.tv_nsec);
}

Test(check, missing_segment_or_foreign_file_is_reported)
{
    char path[500];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL "/notes.txt", site.node_dir);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    (void)fclose(file);
    cr_assert_not(site_check(&site, true));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "log", "notes.txt"), "%s",
                       site_findings_text(&site));
    cr_assert_eq(unlink(path), 0);
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));
    segment_path(path);
    cr_assert_eq(unlink(path), 0);
    cr_assert_not(site_check(&site, true), "%s", site_findings_text(&site));
}

Test(check, snapshot_corruption_is_reported_with_file_and_offset)
{
    char path[500];

    site_snapshot_path(&site, path);
    site_flip_bit(path, 2000);
    cr_assert_not(site_check(&site, true));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "snapshot", "at byte "), "%s",
                       site_findings_text(&site));
    cr_assert_not_null(strstr(site_find(&site, MS_OFFLINE_CORRUPT, "snapshot", "at byte ")->name,
                              "snap/00000000000000000501-"));
    cr_assert_not_null(
        site_find(&site, MS_OFFLINE_CORRUPT, "overall", "the log begins at index 502"), "%s",
        site_findings_text(&site));
}

Test(check, missing_snapshot_is_reported)
{
    char path[500];

    site_snapshot_path(&site, path);
    cr_assert_eq(unlink(path), 0);
    cr_assert_not(site_check(&site, true));
    cr_assert_not_null(
        site_find(&site, MS_OFFLINE_CORRUPT, "overall", "no valid snapshot or state"), "%s",
        site_findings_text(&site));
}

/* A snapshot whose file name does not match its header cannot be used for recovery. */
Test(check, misnamed_snapshot_is_reported)
{
    const struct snapshot_file wrong = {.index = 501, .term = 9};
    char name[SNAPSHOT_NAME_BYTES];
    char from[500];
    char to[500];

    site_snapshot_path(&site, from);
    snapshot_files_name(&wrong, name);
    (void)snprintf(to, sizeof(to), "%s/" NODE_DIR_SNAPSHOTS "/%s", site.node_dir, name);
    cr_assert_eq(rename(from, to), 0);
    cr_assert_not(site_check(&site, true));
    cr_assert_not_null(
        site_find(&site, MS_OFFLINE_CORRUPT, "snapshot", "header has index 501 and term 1"), "%s",
        site_findings_text(&site));
}

Test(check, log_that_ends_before_a_snapshot_is_corrupt)
{
    const struct snapshot_file later = {.index = 9000, .term = 2};
    char name[SNAPSHOT_NAME_BYTES];
    char path[500];

    snapshot_files_name(&later, name);
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_SNAPSHOTS "/%s", site.node_dir, name);
    (void)close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    cr_assert_not(site_check(&site, true));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "overall", "index 9000, but the log"),
                       "%s", site_findings_text(&site));
}

Test(check, missing_log_is_corruption_only_if_the_directory_was_used)
{
    char path[500];

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL, site.node_dir);
    fixture_remove_dir(path);
    cr_assert_not(site_check(&site, true));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "log", "no log found"), "%s",
                       site_findings_text(&site));
    fixture_remove_dir(site.node_dir);
    cr_assert_eq(mkdir(site.node_dir, 0700), 0);
    cr_assert(site_check(&site, false), "%s", site_findings_text(&site));
    cr_assert_not(site_check(&site, true));
}

Test(check, leftover_files_are_reported_as_harmless)
{
    static const char *const names[] = {
        "identity.new",
        "stray",
        NODE_DIR_MEMORY,
        NODE_DIR_ROCKS_STATE,
        NODE_DIR_SNAPSHOTS "/00000000000000000600-00000000000000000001.snap.tmp",
        NODE_DIR_SNAPSHOTS "/00000000000000000600-00000000000000000001-00000000000000000050.part"};
    char path[600];

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        FILE *file;

        (void)snprintf(path, sizeof(path), "%s/%s", site.node_dir, names[i]);
        file = fopen(path, "w");
        cr_assert_not_null(file);
        (void)fclose(file);
    }
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));
    cr_assert_eq(site.finding_count, 3 + sizeof(names) / sizeof(names[0]), "%s",
                 site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_NOTICE, "left-over", "unfinished snapshot"));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_NOTICE, "left-over", "from another member"));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_NOTICE, "left-over", "interrupted startup"));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_NOTICE, "left-over", "memory engine"));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_NOTICE, "left-over", "a different --raft-log"));
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", site.node_dir, names[i]);
        cr_assert_eq(access(path, F_OK), 0, "%s must not be removed", names[i]);
    }
}

/* A received snapshot that is not yet recorded in the log is verified like any other snapshot. */
Test(check, received_snapshot_is_verified)
{
    char from[500];
    char to[500];

    site_snapshot_path(&site, from);
    (void)snprintf(to, sizeof(to), "%s/" NODE_DIR_SNAPSHOTS "/%020d-%020d.received", site.node_dir,
                   501, 1);
    cr_assert_eq(rename(from, to), 0);
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));
    site_flip_bit(to, 700);
    cr_assert_not(site_check(&site, true), "%s", site_findings_text(&site));
}

Test(check, corrupt_or_truncated_backup_is_detected)
{
    struct ms_err cause;

    site_flip_bit(site.backup, 1234);
    cr_assert_eq(site_check_backup(&site, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, site.backup));
    site_flip_bit(site.backup, 1234);
    cr_assert_eq(site_check_backup(&site, &cause), MS_OK);
    cr_assert_eq(truncate(site.backup, 3000), 0);
    cr_assert_eq(site_check_backup(&site, &cause), MS_ECORRUPT);
}
