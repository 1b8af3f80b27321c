/*
 * Tests for restoring into a RocksDB log and for the offline check of RocksDB data.
 */
#include <errno.h>

#include "storaged/log/rocks/log.h"
#include "tests/unit/storaged/offline/fixture.h"

static struct site site;

static void set_up(void)
{
    site_init(&site, &rocks_kind);
    site.config.storage = MS_STORAGE_ROCKSDB;
    site.config.raft_log = MS_RAFT_LOG_ROCKSDB;
}

static void clean_up(void)
{
    site_fini(&site);
}

TestSuite(rocks_check, .init = set_up, .fini = clean_up);

static void log_path(char path[400])
{
    (void)snprintf(path, 400, "%s/" NODE_DIR_ROCKS_LOG, site.node_dir);
}

static struct log_store *open_log(void)
{
    struct log_store *store;
    char path[400];

    log_path(path);
    MUST(rocks_log_open(&(struct rocks_log_options){.directory = path,
                                                    .batch_bytes = ROCKS_LOG_BATCH_BYTES_MIN,
                                                    .background_jobs = ROCKS_LOG_JOBS},
                        &store, err));
    return store;
}

static void append(struct log_store *store, raft_index index)
{
    const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"entry", .key_bytes = 5};
    uint8_t data[128];
    const struct log_entry entry = {.term = 2,
                                    .index = index,
                                    .data = data,
                                    .data_bytes = (uint32_t)ms_command_encoded_bytes(&put)};

    ms_command_encode(&put, data);
    MUST(log_store_append(store, &entry, 1, NULL, err));
    MUST(log_store_sync(store, err));
}

/* Installs the restored snapshot into a RocksDB state directory, as a starting node would. */
static void make_state(const char *name)
{
    static struct engine_snapshot_info info;
    struct snapshot_files *files;
    struct snapshot_file file;
    struct engine *engine;
    char path[500];

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_SNAPSHOTS, site.node_dir);
    MUST(snapshot_files_open(path, &files, err));
    MUST(snapshot_files_get(files, 0, &file));
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_ROCKS_STATE, site.node_dir);
    cr_assert(mkdir(path, 0700) == 0 || errno == EEXIST);
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_ROCKS_STATE "/%s", site.node_dir, name);
    MUST(create_rocks(path, &engine, err));
    MUST(snapshot_files_load(files, &file, engine, NULL, &info, err));
    engine_close(engine);
    snapshot_files_close(files);
}

static void restore(void)
{
    uint64_t cluster_id;

    MUST(site_restore(&site, &cluster_id, err));
}

Test(rocks_check, restored_directory_is_valid_and_not_modified)
{
    static char before[65536];
    static char after[65536];
    struct log_store *store;
    struct log_state state;

    restore();
    store = open_log();
    log_store_state(store, &state);
    cr_assert_eq(state.first_index, site.meta.applied + 1);
    cr_assert_eq(state.snapshot_index, site.meta.applied);
    cr_assert_eq(state.hard_state.commit, site.meta.applied);
    for (raft_index i = 1; i <= 5; i++) {
        append(store, site.meta.applied + i);
    }
    log_store_destroy(store);
    make_state("epoch-12345");
    site_describe_tree(site.node_dir, before, sizeof(before));
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));
    site_describe_tree(site.node_dir, after, sizeof(after));
    cr_assert_str_eq(before, after);
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "log", "entries 502 to 506"), "%s",
                       site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "state", "index 501"), "%s",
                       site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_OK, "snapshot", "from rocksdb"));
}

/* A node can start from a RocksDB state directory without any snapshot. */
Test(rocks_check, a_state_on_disk_needs_no_snapshot)
{
    char path[500];

    restore();
    make_state("epoch-12345");
    site_snapshot_path(&site, path);
    cr_assert_eq(unlink(path), 0);
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_ROCKS_STATE, site.node_dir);
    fixture_remove_dir(path);
    cr_assert_not(site_check(&site, true), "%s", site_findings_text(&site));
}

static void flip_largest(const char *dir_path, const char *suffix)
{
    DIR *dir = opendir(dir_path);
    const struct dirent *entry;
    char largest[1024] = "";
    off_t size = 0;

    cr_assert_not_null(dir);
    while ((entry = readdir(dir)) != NULL) {
        size_t len = strlen(entry->d_name);
        struct stat found;
        char path[1024];

        (void)snprintf(path, sizeof(path), "%s/%s", dir_path, entry->d_name);
        if (len > strlen(suffix) && strcmp(entry->d_name + len - strlen(suffix), suffix) == 0 &&
            stat(path, &found) == 0 && found.st_size > size) {
            size = found.st_size;
            (void)strcpy(largest, path);
        }
    }
    (void)closedir(dir);
    cr_assert_gt(size, 0, "no %s in %s", suffix, dir_path);
    site_flip_bit(largest, size / 3);
}

Test(rocks_check, corruption_finding_names_the_database)
{
    char path[500];

    restore();
    make_state("epoch-12345");
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_ROCKS_STATE "/epoch-12345", site.node_dir);
    flip_largest(path, ".sst");
    cr_assert_not(site_check(&site, true), "%s", site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "state", path), "%s",
                       site_findings_text(&site));
}

/* Incomplete and obsolete state directories are reported but do not count as corruption. */
Test(rocks_check, incomplete_states_are_reported_as_harmless)
{
    struct rocks_engine_options options;
    struct engine_sink sink;
    struct engine *engine;
    char path[500];

    restore();
    make_state("epoch-12345");
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_ROCKS_STATE "/epoch-12346", site.node_dir);
    options = rocks_test_options(path);
    MUST(rocks_engine_create(&options, &engine, err));
    MUST(engine_install_begin(engine, &sink, err));
    engine_close(engine);
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_ROCKS_STATE "/gone-7", site.node_dir);
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));
    cr_assert_not_null(
        site_find(&site, MS_OFFLINE_NOTICE, "left-over", "incomplete state directory"), "%s",
        site_findings_text(&site));
    cr_assert_not_null(
        site_find(&site, MS_OFFLINE_NOTICE, "left-over", "will be removed at the next startup"),
        "%s", site_findings_text(&site));
}

Test(rocks_check, unreadable_log_is_reported_as_corrupt)
{
    char path[400];

    restore();
    log_path(path);
    (void)strcat(path, "/CURRENT");
    cr_assert_eq(truncate(path, 0), 0);
    cr_assert_not(site_check(&site, true), "%s", site_findings_text(&site));
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "log", NODE_DIR_ROCKS_LOG), "%s",
                       site_findings_text(&site));
}
