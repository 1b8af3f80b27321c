/*
 * Tests for extracting a backup from the data directory of a node that had lost contact with its
 * cluster.
 */
#include "storaged/offline/extract.h"

#include "common/clock.h"
#include "tests/unit/storaged/offline/fixture.h"

#define ENTRIES 3

static struct log_store *open_log(const struct site *site)
{
    struct log_store *store;
    char path[400];

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL, site->node_dir);
    MUST(wal_open(&(struct wal_options){.directory = path, .segment_bytes = WAL_SEGMENT_BYTES_MIN},
                  &store, NULL, err));
    return store;
}

/*
 * Appends entries that are not known to be committed. The second entry is a configuration change,
 * and the others are puts.
 */
static void append_entries(const struct site *site)
{
    struct log_store *store = open_log(site);
    struct log_entry entries[ENTRIES];
    uint8_t data[ENTRIES][MS_COMMAND_HEADER_BYTES + 8];
    struct log_state state;

    log_store_state(store, &state);
    state.hard_state.term++;
    for (uint32_t i = 0; i < ENTRIES; i++) {
        const uint8_t key[] = {'n', 'e', 'w', (uint8_t)i};
        const struct ms_command put = {
            .kind = MS_COMMAND_PUT, .key = key, .key_bytes = sizeof(key)};

        ms_command_encode(&put, data[i]);
        entries[i] = (struct log_entry){.term = state.hard_state.term,
                                        .index = state.last_index + 1 + i,
                                        .type = i == 1 ? MS_ENTRY_CONF_CHANGE_V2 : MS_ENTRY_NORMAL,
                                        .data = data[i],
                                        .data_bytes = (uint32_t)ms_command_encoded_bytes(&put)};
    }
    MUST(log_store_append(store, entries, ENTRIES, &state.hard_state, err));
    MUST(log_store_sync(store, err));
    log_store_destroy(store);
}

static int extract(struct site *site, struct ms_err *cause)
{
    const struct check_options options = {.config = &site->config,
                                          .events = {site_on_finding, site_on_progress, site}};
    int fd = open(site->backup, O_RDWR | O_TRUNC | O_CLOEXEC);
    int rc;

    cr_assert_geq(fd, 0);
    site->finding_count = 0;
    rc = extract_run(&options, fd, cause);
    (void)close(fd);
    return rc;
}

Test(extract, restore_applies_the_extracted_log_suffix)
{
    static struct engine_snapshot_info info;
    static struct site site;
    struct snapshot_files *files;
    struct snapshot_file file;
    struct log_store *store;
    struct log_state state;
    uint64_t cluster_id;
    char path[400];

    site_init(&site, &memory_kind);
    MUST(site_restore(&site, &cluster_id, err));
    append_entries(&site);
    MUST(extract(&site, err));
    MUST(site_check_backup(&site, err));
    MUST(site_restore(&site, &cluster_id, err));
    cr_assert(site_check(&site, true), "%s", site_findings_text(&site));

    store = open_log(&site);
    log_store_state(store, &state);
    cr_assert_eq(state.snapshot_index, state.last_index);
    cr_assert_eq(state.last_index, site.meta.applied + ENTRIES);
    cr_assert_eq(state.hard_state.commit, state.last_index);
    cr_assert_geq(state.hard_state.term, state.last_term);
    log_store_destroy(store);

    /*
     * The revision must jump ahead after the restore, because the old cluster may have used the
     * same revisions for different entries.
     */
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_SNAPSHOTS, site.node_dir);
    MUST(snapshot_files_open(path, &files, err));
    MUST(snapshot_files_get(files, 0, &file));
    MUST(snapshot_files_info(files, &file, &info, err));
    cr_assert_gt(info.meta.revision, site.meta.revision + 1000000);
    cr_assert_eq(info.meta.keys, site.meta.keys + ENTRIES - 1,
                 "every entry except the second must add a key");
    snapshot_files_close(files);
    site_fini(&site);
}

Test(extract, fails_without_a_valid_log_or_state)
{
    static struct site site;
    uint64_t cluster_id;
    struct ms_err cause;
    char path[500];

    site_init(&site, &memory_kind);
    MUST(site_restore(&site, &cluster_id, err));
    site_snapshot_path(&site, path);
    site_flip_bit(path, 100);
    cr_assert_eq(extract(&site, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "no valid snapshot or state"), "%s", cause.text);
    cr_assert_not_null(site_find(&site, MS_OFFLINE_CORRUPT, "snapshot", ""));
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL, site.node_dir);
    fixture_remove_dir(path);
    cr_assert_eq(extract(&site, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "no readable log"), "%s", cause.text);
    site_fini(&site);
}
