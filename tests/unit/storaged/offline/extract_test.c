/*
 * Tests for extracting a backup from the data directory of a node that had lost contact with its
 * cluster.
 */
#include "storaged/offline/extract.h"

#include <poll.h>

#include "common/node/version.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/offline/fixture.h"

#define ENTRIES          3
#define LONG_LOG_ENTRIES 100000

static struct log_store *open_log(const struct site *site)
{
    struct log_store *store;
    char path[400];
    const struct wal_options options = {
        .directory = path, .segment_bytes = wal_segment_bytes_for(site->config.max_request_bytes)};

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL, site->node_dir);
    MUST(wal_open(&options, &store, NULL, err));
    return store;
}

/* Syncs the log, and waits for the next segment if necessary. */
static void sync_log(struct log_store *store)
{
    struct pollfd event = {.fd = log_store_event_fd(store), .events = POLLIN};
    int rc;

    while ((rc = log_store_sync(store, NULL)) == MS_EAGAIN) {
        cr_assert_eq(poll(&event, 1, TEST_TIMEOUT_MS), 1, "timed out waiting for a segment");
        log_store_service(store);
    }
    cr_assert_eq(rc, MS_OK);
}

/*
 * Appends entries that are not known to be committed. The second entry is a configuration change,
 * and the others are puts. With is_new_term, they trigger the revision bump of the earlier restore.
 */
static void append_entries(const struct site *site, uint32_t count, bool is_new_term)
{
    struct log_store *store = open_log(site);
    struct log_state state;

    log_store_state(store, &state);
    state.hard_state.term++;
    MUST(log_store_append(store, NULL, 0, &state.hard_state, err));
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t key[] = {'n', 'e', 'w', (uint8_t)i};
        const struct ms_command put = {
            .kind = MS_COMMAND_PUT, .key = key, .key_bytes = sizeof(key)};
        uint8_t data[MS_COMMAND_HEADER_BYTES + 8];
        const struct log_entry entry = {.term =
                                            is_new_term ? state.hard_state.term : state.last_term,
                                        .index = state.last_index + 1 + i,
                                        .type = i == 1 ? MS_ENTRY_CONF_CHANGE_V2 : MS_ENTRY_NORMAL,
                                        .data = data,
                                        .data_bytes = (uint32_t)ms_command_encoded_bytes(&put)};
        int rc;

        ms_command_encode(&put, data);
        rc = log_store_append(store, &entry, 1, NULL, NULL);
        if (rc == MS_EAGAIN) {
            sync_log(store);
            rc = log_store_append(store, &entry, 1, NULL, NULL);
        }
        cr_assert_eq(rc, MS_OK);
    }
    sync_log(store);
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
    rc = extract_run(&options, fd, NULL, cause);
    (void)close(fd);
    return rc;
}

/* Returns the state of the log that results from restoring the node's directory. */
static struct log_state extract_and_restore(struct site *site)
{
    struct log_store *store;
    struct log_state state;
    uint64_t cluster_id;

    MUST(extract(site, err));
    MUST(site_check_backup(site, err));
    MUST(site_restore(site, &cluster_id, err));
    cr_assert(site_check(site, true), "%s", site_findings_text(site));
    store = open_log(site);
    log_store_state(store, &state);
    log_store_destroy(store);
    return state;
}

Test(extract, only_a_sole_voter_has_committed_entries_beyond_its_commit_index)
{
    static struct site site;

    for (uint32_t voters = 1; voters <= 2; voters++) {
        struct log_state state;
        uint64_t cluster_id;

        site_init(&site, &memory_kind);
        site.conf.member_count = voters;
        site.config.id = site.conf.members[0].id;
        MUST(site_restore(&site, &cluster_id, err));
        append_entries(&site, ENTRIES, true);
        state = extract_and_restore(&site);
        cr_assert_eq(state.snapshot_index, site.meta.applied);
        cr_assert_eq(state.last_index, site.meta.applied + ENTRIES);
        cr_assert_geq(state.hard_state.term, state.last_term);
        /* The second entry is a membership change, after which another voter may be needed. */
        cr_assert_eq(state.hard_state.commit, site.meta.applied + (voters == 1 ? 2 : 0));
        site_fini(&site);
    }
}

Test(extract, a_log_of_several_segments_is_restored)
{
    static struct site site;
    uint64_t cluster_id;

    site_init(&site, &memory_kind);
    MUST(site_restore(&site, &cluster_id, err));
    append_entries(&site, LONG_LOG_ENTRIES, false);
    cr_assert_eq(extract_and_restore(&site).last_index, site.meta.applied + LONG_LOG_ENTRIES);
    site_fini(&site);
}

/*
 * Sets up a test node (`site`) from a backup. Then appends one log entry that is not known to be
 * committed.
 */
static void restore_and_append(struct site *site, const uint8_t *data, size_t len_bytes)
{
    struct log_entry entry = {.data = data, .data_bytes = (uint32_t)len_bytes};
    struct log_store *store;
    struct log_state state;
    uint64_t cluster_id;

    site_init(site, &memory_kind);
    MUST(site_restore(site, &cluster_id, err));
    store = open_log(site);
    log_store_state(store, &state);
    entry.term = state.hard_state.term;
    entry.index = state.last_index + 1;
    MUST(log_store_append(store, &entry, 1, &state.hard_state, err));
    MUST(log_store_sync(store, err));
    log_store_destroy(store);
}

/*
 * Writes a backup as a running node does when it has no leader. Returns the backup's cluster
 * version.
 */
static uint32_t back_up_with_log(struct site *site)
{
    static uint8_t bytes[1 << 22];
    static struct snapshot_summary summary;
    const struct check_events events = {site_on_finding, site_on_progress, site};
    struct log_store *store = open_log(site);
    struct engine_snapshot *snapshot;
    struct snapshot_files *files;
    uint64_t size_bytes;
    char path[400];
    int from;
    int to = open(site->backup, O_RDWR | O_TRUNC | O_CLOEXEC);

    site_path(site, "theirs", path);
    MUST(snapshot_files_open(path, &files, err));
    MUST(engine_snapshot_begin(site->engine, &snapshot, err));
    MUST(snapshot_files_write_backup(files, site->engine, snapshot, store, NULL, &from, &size_bytes,
                                     err));
    engine_snapshot_end(site->engine, snapshot);
    snapshot_files_close(files);
    log_store_destroy(store);
    cr_assert_eq(read(from, bytes, sizeof(bytes)), (ssize_t)size_bytes);
    cr_assert_eq(pwrite(to, bytes, size_bytes, 0), (ssize_t)size_bytes);
    /* The header is read even if the rest of the file is rejected. */
    (void)check_file(to, site->backup, &events, &summary, NULL);
    (void)close(from);
    (void)close(to);
    return summary.info.cluster_version;
}

Test(extract, backup_is_labeled_with_a_version_that_its_log_suffix_sets)
{
    static struct snapshot_summary summary;
    static struct site site;
    const struct check_events events = {site_on_finding, site_on_progress, &site};
    const struct ms_command raise = {.kind = MS_COMMAND_CLUSTER_VERSION,
                                     .cluster_version = MS_CLUSTER_VERSION_2};
    uint8_t data[128];
    uint64_t cluster_id;
    int fd;

    ms_command_encode(&raise, data);
    restore_and_append(&site, data, ms_command_encoded_bytes(&raise));
    cr_assert_eq(back_up_with_log(&site), MS_CLUSTER_VERSION_2);
    MUST(extract(&site, err));
    fd = open(site.backup, O_RDONLY | O_CLOEXEC);
    MUST(check_file(fd, site.backup, &events, &summary, err));
    (void)close(fd);
    cr_assert_eq(summary.info.cluster_version, MS_CLUSTER_VERSION_2);
    site.digest = summary.digest;
    MUST(site_restore(&site, &cluster_id, err));
    site_fini(&site);
}

/* Asserts that every offline operation rejects the entry, with a message that contains `text`. */
static void assert_not_understood(const uint8_t *data, size_t len_bytes, const char *text)
{
    static struct site site;
    const struct check_options options = {.config = &site.config,
                                          .events = {site_on_finding, site_on_progress, &site}};
    uint64_t cluster_id;
    struct ms_err cause;

    restore_and_append(&site, data, len_bytes);
    cr_assert_eq(check_node(&options, &cause), MS_EVERSION);
    cr_assert_not_null(strstr(cause.text, text), "%s", cause.text);
    cr_assert_eq(extract(&site, &cause), MS_EVERSION);
    (void)back_up_with_log(&site);
    cr_assert_eq(site_check_backup(&site, &cause), MS_EVERSION);
    cr_assert_not_null(strstr(cause.text, text), "%s", cause.text);
    cr_assert_eq(site_restore(&site, &cluster_id, &cause), MS_EVERSION);
    cr_assert_eq(rmdir(site.node_dir), 0, "the restore must not write anything");
    site_fini(&site);
}

Test(extract, unknown_entry_fails_the_check_and_the_restore)
{
    const struct ms_command raise = {.kind = MS_COMMAND_CLUSTER_VERSION, .cluster_version = 77};
    uint8_t data[128];

    ms_command_encode(&raise, data);
    assert_not_understood(data, ms_command_encoded_bytes(&raise), "requires cluster version 77");
    memset(data, 0x7f, sizeof(data));
    assert_not_understood(data, sizeof(data), "does not know the command in log entry");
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
