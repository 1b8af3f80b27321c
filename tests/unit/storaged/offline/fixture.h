/*
 * Test fixture for restore and offline check: a populated engine, its backup, and a node directory
 * restored from that backup.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_OFFLINE_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_OFFLINE_FIXTURE_H

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "storaged/disk/node_dirs.h"
#include "storaged/log/wal/wal.h"
#include "storaged/offline/check.h"
#include "storaged/offline/restore.h"
#include "storaged/snapshot/files.h"
#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"

#define SITE_OPERATIONS 500
#define SITE_FINDINGS   64

struct site_finding {
    enum ms_offline_state state;
    char part[32];
    char name[300];
    char text[MS_ERR_TEXT_BYTES];
};

struct site {
    char dir[256];
    char backup[320]; /* Path of the backup file. */
    char node_dir[320];
    struct engine *engine; /* The engine that the backup was taken from. */
    struct apply *apply;
    struct ms_store_meta meta;
    uint64_t hash;
    uint64_t digest;
    struct ms_config config;
    struct ms_conf_state conf; /* Membership of the restored cluster. */
    size_t finding_count;
    struct site_finding findings[SITE_FINDINGS];
};

/* Builds the path of name in the fixture's temporary directory. */
static inline void site_path(const struct site *site, const char *name, char path[400])
{
    (void)snprintf(path, 400, "%s/%s", site->dir, name);
}

/*
 * Applies a cluster configuration and a mix of puts and deletes. The results of these operations
 * are also stored in the state.
 */
static inline void site_fill(struct site *site)
{
    static uint8_t encoded[MS_CONF_STATE_BYTES_MAX];
    struct ms_conf_state old = {.cluster_id = 0x01d, .member_count = 1};
    struct apply_entry entry = {.index = 1, .term = 1, .type = MS_ENTRY_CONF_CHANGE_V2};
    struct fixture_random random = {.state = 7};
    struct apply_result result;
    size_t count;

    old.members[0] = (struct ms_conf_member){.id = 9, .flags = MS_CONF_VOTER, .data_id = 99};
    ms_conf_state_encode(&old, encoded);
    MUST(apply_conf(site->apply, 1, encoded, ms_conf_state_encoded_bytes(&old), err));
    MUST(apply_entries(site->apply, &entry, 1, &result, &count, err));
    for (uint64_t i = 1; i <= SITE_OPERATIONS; i++) {
        static uint8_t value[16384];
        static struct fixture_key key;
        struct ms_command command = {
            .id = {.client_id = 5, .seq = i},
            .ack_seq = i > 10 ? i - 10 : 1,
            .kind = i % 7 == 0 ? MS_COMMAND_DELETE : MS_COMMAND_PUT,
            .value = value,
        };

        fixture_key_of(fixture_below(&random, 60), &key);
        command.key = key.data;
        command.key_bytes = key.bytes;
        command.value_bytes = command.kind == MS_COMMAND_PUT ? model_value(i, value) : 0;
        (void)fixture_apply(site->engine, site->apply, &command);
    }
    engine_meta(site->engine, &site->meta);
    MUST(engine_hash(site->engine, 0, &site->hash, err));
}

/* Writes a snapshot of the engine to site->backup. */
static inline void site_back_up(struct site *site)
{
    struct engine_snapshot *snapshot;
    struct snapshot_files *files;
    struct snapshot_file file;
    char name[SNAPSHOT_NAME_BYTES];
    char path[400];
    char from[500];

    site_path(site, "theirs", path);
    MUST(snapshot_files_open(path, &files, err));
    MUST(engine_snapshot_begin(site->engine, &snapshot, err));
    MUST(snapshot_files_write(files, site->engine, snapshot, NULL, &file, err));
    engine_snapshot_end(site->engine, snapshot);
    snapshot_files_name(&file, name);
    (void)snprintf(from, sizeof(from), "%s/%s", path, name);
    cr_assert_eq(rename(from, site->backup), 0);
    snapshot_files_close(files);
}

/* Callback that appends a finding of the offline check to site->findings. */
static inline void site_on_finding(void *ctx, enum ms_offline_state state, const char *part,
                                   const char *name, const char *text)
{
    struct site *site = ctx;
    struct site_finding *finding = &site->findings[site->finding_count++];

    cr_assert_leq(site->finding_count, SITE_FINDINGS);
    finding->state = state;
    (void)snprintf(finding->part, sizeof(finding->part), "%s", part);
    (void)snprintf(finding->name, sizeof(finding->name), "%s", name);
    (void)snprintf(finding->text, sizeof(finding->text), "%s", text);
}

/* Callback that checks a progress report for consistency. */
static inline void site_on_progress(void *ctx, const char *part, uint64_t done_bytes,
                                    uint64_t total_bytes)
{
    cr_assert_not_null(ctx);
    cr_assert_not_null(part);
    cr_assert(total_bytes == 0 || done_bytes <= total_bytes);
}

/* Verifies the backup file and stores its digest in site->digest. */
static inline int site_check_backup(struct site *site, struct ms_err *cause)
{
    static struct snapshot_summary summary;
    const struct check_events events = {site_on_finding, site_on_progress, site};
    int fd = open(site->backup, O_RDONLY | O_CLOEXEC);
    int rc;

    cr_assert_geq(fd, 0);
    rc = check_file(fd, site->backup, &events, &summary, cause);
    (void)close(fd);
    site->digest = summary.digest;
    return rc;
}

/* Creates a populated engine of the given kind, its backup, and a membership to restore to. */
static inline void site_init(struct site *site, const struct engine_kind *kind)
{
    char path[400];

    memset(site, 0, sizeof(*site));
    fixture_make_dir(site->dir);
    (void)snprintf(site->backup, sizeof(site->backup), "%s/backup", site->dir);
    (void)snprintf(site->node_dir, sizeof(site->node_dir), "%s/node", site->dir);
    site_path(site, "origin", path);
    cr_assert_eq(mkdir(path, 0700), 0);
    MUST(kind->create(path, &site->engine, err));
    MUST(apply_create(site->engine, &site->apply, err));
    site_fill(site);
    site_back_up(site);
    MUST(site_check_backup(site, err));
    (void)snprintf(site->config.node_dir, sizeof(site->config.node_dir), "%s", site->node_dir);
    site->config.max_request_bytes = 1 << 16;
    site->conf.member_count = 2;
    for (uint32_t i = 0; i < 2; i++) {
        site->conf.members[i].id = i + 1;
        site->conf.members[i].flags = MS_CONF_VOTER;
        (void)snprintf(site->conf.members[i].peer_url, MS_PEER_URL_BYTES, "http://h:%u", i + 1);
    }
}

/* Closes the engine and removes the fixture's directory. */
static inline void site_fini(struct site *site)
{
    apply_destroy(site->apply);
    engine_close(site->engine);
    fixture_remove_dir(site->dir);
}

/* Restores the backup into a new, empty node directory. */
static inline int site_restore(struct site *site, uint64_t *cluster_id, struct ms_err *cause)
{
    static struct snapshot_summary summary;
    struct restore_options options = {.name = site->backup,
                                      .digest = site->digest,
                                      .config = &site->config,
                                      .conf = &site->conf,
                                      .token = ""};
    int rc;

    fixture_remove_dir(site->node_dir);
    cr_assert_eq(mkdir(site->node_dir, 0700), 0);
    options.fd = open(site->backup, O_RDONLY | O_CLOEXEC);
    cr_assert_geq(options.fd, 0);
    rc = restore_run(&options, &summary, cluster_id, cause);
    (void)close(options.fd);
    return rc;
}

/* Runs the offline check on the node directory. Returns true if the check finds no corruption. */
static inline bool site_check(struct site *site, bool was_used)
{
    const struct check_options options = {
        .config = &site->config,
        .data_was_used = was_used,
        .events = {site_on_finding, site_on_progress, site},
    };
    bool valid = true;

    site->finding_count = 0;
    MUST(check_node(&options, err));
    for (size_t i = 0; i < site->finding_count; i++) {
        valid = valid && site->findings[i].state != MS_OFFLINE_CORRUPT;
    }
    return valid;
}

/*
 * Returns the problem or note from the offline check that has the given `state` and `part`, and
 * whose message contains `text`. Returns NULL if there is none.
 */
static inline const struct site_finding *
site_find(const struct site *site, enum ms_offline_state state, const char *part, const char *text)
{
    for (size_t i = 0; i < site->finding_count; i++) {
        const struct site_finding *finding = &site->findings[i];

        if (finding->state == state && strcmp(finding->part, part) == 0 &&
            strstr(finding->text, text) != NULL) {
            return finding;
        }
    }
    return NULL;
}

/* Formats all findings, one per line, for a failure message. */
static inline const char *site_findings_text(const struct site *site)
{
    static char report[32768];
    size_t used = 0;

    report[0] = '\0';
    for (size_t i = 0; i < site->finding_count && used < sizeof(report) - 1024; i++) {
        used += (size_t)snprintf(report + used, sizeof(report) - used, "%d %s %s: %s\n",
                                 (int)site->findings[i].state, site->findings[i].part,
                                 site->findings[i].name, site->findings[i].text);
    }
    return report;
}

/* Appends the name, size and timestamps of every file under path to report. */
static inline void site_describe_tree(const char *path, char *report, size_t report_bytes)
{
    DIR *dir = opendir(path);
    const struct dirent *entry;

    cr_assert_not_null(dir);
    while ((entry = readdir(dir)) != NULL) {
        size_t used = strlen(report);
        struct stat found;
        char inner[1024];

        if (strcmp(entry->d_name, "..") == 0) {
            continue;
        }
        (void)snprintf(inner, sizeof(inner), "%s/%s", path, entry->d_name);
        cr_assert_eq(lstat(inner, &found), 0);
        cr_assert_lt(used + 600, report_bytes);
        (void)snprintf(report + used, report_bytes - used, "%s %lld %lld.%09ld %lld.%09ld\n", inner,
                       (long long)found.st_size, (long long)found.st_mtim.tv_sec,
                       found.st_mtim.tv_nsec, (long long)found.st_ctim.tv_sec,
                       found.st_ctim.tv_nsec);
        if (S_ISDIR(found.st_mode) && strcmp(entry->d_name, ".") != 0) {
            site_describe_tree(inner, report, report_bytes);
        }
    }
    (void)closedir(dir);
}

/* Flips one bit of a file at the given offset. */
static inline void site_flip_bit(const char *path, off_t at)
{
    uint8_t byte;
    int fd = open(path, O_RDWR | O_CLOEXEC);

    cr_assert_geq(fd, 0, "%s", path);
    cr_assert_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 0x10;
    cr_assert_eq(pwrite(fd, &byte, 1, at), 1);
    (void)close(fd);
}

/* Builds the path of the restored snapshot. */
static inline void site_snapshot_path(const struct site *site, char path[500])
{
    const struct snapshot_file file = {.index = site->meta.applied,
                                       .term = site->meta.applied_term};
    char name[SNAPSHOT_NAME_BYTES];

    snapshot_files_name(&file, name);
    (void)snprintf(path, 500, "%s/" NODE_DIR_SNAPSHOTS "/%s", site->node_dir, name);
}

#endif
