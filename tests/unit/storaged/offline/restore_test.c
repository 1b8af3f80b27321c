/*
 * Tests that a backup of any engine restores to a node directory that any engine can start from.
 */
#include <signal.h>
#include <sys/resource.h>

#include "common/kv/revision_jump.h"
#include "common/node/cluster_id.h"
#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/offline/fixture.h"

/*
 * Loads the restored snapshot into a new engine of the given kind. close_copy() removes its
 * directory.
 */
static struct engine *open_copy(const struct site *site, const struct engine_kind *kind,
                                struct engine_snapshot_info *info)
{
    struct snapshot_files *files;
    struct snapshot_file file;
    struct engine *engine;
    char path[400];

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_SNAPSHOTS, site->node_dir);
    MUST(snapshot_files_open(path, &files, err));
    MUST(snapshot_files_get(files, 0, &file));
    site_path(site, "copy", path);
    cr_assert_eq(mkdir(path, 0700), 0);
    MUST(kind->create(path, &engine, err));
    MUST(snapshot_files_load(files, &file, engine, NULL, info, err));
    snapshot_files_close(files);
    return engine;
}

static void close_copy(const struct site *site, struct engine *engine)
{
    char path[400];

    engine_close(engine);
    site_path(site, "copy", path);
    fixture_remove_dir(path);
}

/* Asserts that the restored state, loaded into an engine, equals the original. */
static void expect_state(struct site *site, const struct engine_kind *kind, uint64_t cluster_id)
{
    static struct engine_snapshot_info info;
    struct engine *engine = open_copy(site, kind, &info);
    struct ms_conf_state conf;
    struct ms_store_meta meta;
    uint64_t before = 1;
    uint64_t hash = 0;

    engine_meta(engine, &meta);
    cr_assert_eq(memcmp(&meta, &site->meta, sizeof(meta)), 0,
                 "the store metadata must be unchanged");
    MUST(engine_hash(engine, 0, &hash, err));
    cr_assert_eq(hash, site->hash);
    MUST(engine_hash(engine, meta.revision / 2, &hash, err));
    MUST(engine_hash(site->engine, meta.revision / 2, &before, err));
    cr_assert_eq(hash, before, "history must be restored");
    cr_assert_eq(ms_conf_state_decode(info.conf, info.conf_bytes, &conf), MS_OK);
    cr_assert_eq(conf.cluster_id, cluster_id);
    cr_assert_eq(conf.member_count, 2);
    cr_assert_eq(conf.members[1].id, 2);
    cr_assert_eq(conf.members[1].data_id, 0,
                 "the data ID must stay unset until the member's first handshake");
    cr_assert_str_eq(conf.members[1].peer_url, "http://h:2");
    close_copy(site, engine);
}

/* Returns the term of the restored cluster's first leader. */
static raft_term first_term(const struct site *site)
{
    struct log_store *store;
    struct log_state state;
    char path[400];

    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL, site->node_dir);
    MUST(wal_open(&(struct wal_options){.directory = path,
                                        .segment_bytes = WAL_SEGMENT_BYTES_MIN,
                                        .verify_all = true},
                  &store, NULL, err));
    log_store_state(store, &state);
    log_store_destroy(store);
    return state.hard_state.term + 1;
}

/* Applies a leader's initial empty entry and returns the resulting revision. */
static uint64_t begin_term(struct engine *engine, struct apply *apply, raft_term term)
{
    struct ms_store_meta meta;
    struct apply_entry entry = {.term = term, .type = MS_ENTRY_NORMAL};
    size_t count;

    engine_meta(engine, &meta);
    entry.index = meta.applied + 1;
    MUST(apply_entries(apply, &entry, 1, NULL, &count, err));
    engine_meta(engine, &meta);
    return meta.revision;
}

/*
 * Asserts that retrying an operation from before the backup returns its original result after the
 * restore.
 */
static void expect_results(struct site *site, const struct engine_kind *kind)
{
    const struct ms_command again = {.id = {.client_id = 5, .seq = SITE_OPERATIONS},
                                     .kind = MS_COMMAND_PUT,
                                     .key = (const uint8_t *)"x",
                                     .key_bytes = 1};
    static struct engine_snapshot_info info;
    struct apply_result first = fixture_apply(site->engine, site->apply, &again);
    struct engine *engine = open_copy(site, kind, &info);
    struct apply_result second;
    struct apply *apply;

    MUST(apply_create(engine, &apply, err));
    second = fixture_apply(engine, apply, &again);
    cr_assert_eq(second.code, first.code);
    cr_assert_eq(second.revision, first.revision);
    cr_assert_leq(second.revision, site->meta.revision, "the result must be the original one");
    apply_destroy(apply);
    close_copy(site, engine);
}

Test(restore, backup_of_any_engine_restores_into_any_engine)
{
    for (size_t from = 0; from < ENGINE_KINDS; from++) {
        for (size_t to = 0; to < ENGINE_KINDS; to++) {
            static struct site site;
            uint64_t cluster_id = 0;

            site_init(&site, engine_kinds[from]);
            MUST(site_restore(&site, &cluster_id, err));
            expect_state(&site, engine_kinds[to], cluster_id);
            expect_results(&site, engine_kinds[to]);
            site_fini(&site);
        }
    }
}

/*
 * The first entry after a restore makes the revision jump to an unused value. A later restore makes
 * the revision jump further.
 */
Test(restore, revisions_continue_in_an_unused_range)
{
    static struct site site;
    static struct engine_snapshot_info info;
    uint64_t revisions[2];

    site_init(&site, &memory_kind);
    for (size_t i = 0; i < 2; i++) {
        struct engine *engine;
        struct apply *apply;
        uint64_t cluster_id;

        MUST(site_restore(&site, &cluster_id, err));
        engine = open_copy(&site, &memory_kind, &info);
        MUST(apply_create(engine, &apply, err));
        revisions[i] = begin_term(engine, apply, first_term(&site));
        apply_destroy(apply);
        close_copy(&site, engine);
    }
    cr_assert_gt(revisions[0], site.meta.revision + MS_REVISION_JUMP_MARGIN);
    cr_assert_gt(revisions[1], revisions[0] + MS_REVISION_CLOCK_PER_MS);
    site_fini(&site);
}

Test(restore, log_begins_after_the_snapshot)
{
    static uint8_t data[MS_CONF_STATE_BYTES_MAX];
    static struct site site;
    struct ms_conf_state conf;
    struct log_store *store;
    struct log_state state;
    char path[400];
    uint64_t cluster_id = 0;
    size_t conf_bytes = 0;
    raft_index conf_index = 0;

    site_init(&site, &memory_kind);
    MUST(site_restore(&site, &cluster_id, err));
    (void)snprintf(path, sizeof(path), "%s/" NODE_DIR_WAL, site.node_dir);
    MUST(wal_open(&(struct wal_options){.directory = path,
                                        .segment_bytes = WAL_SEGMENT_BYTES_MIN,
                                        .verify_all = true},
                  &store, NULL, err));
    log_store_state(store, &state);
    cr_assert_eq(state.first_index, site.meta.applied + 1);
    cr_assert_eq(state.last_index, site.meta.applied);
    cr_assert_eq(state.snapshot_index, site.meta.applied);
    cr_assert_eq(state.snapshot_term, site.meta.applied_term);
    cr_assert_gt(state.hard_state.term, site.meta.applied_term,
                 "the term must be derived from the time of the restore");
    cr_assert_eq(state.hard_state.vote, 0);
    cr_assert_eq(state.hard_state.commit, site.meta.applied);
    MUST(
        log_store_conf(store, state.last_index, data, sizeof(data), &conf_bytes, &conf_index, err));
    cr_assert_eq(conf_index, site.meta.applied);
    cr_assert_eq(ms_conf_state_decode(data, conf_bytes, &conf), MS_OK);
    cr_assert_eq(conf.cluster_id, cluster_id);
    log_store_destroy(store);
    site_fini(&site);
}

/*
 * The same backup, members and token give the same cluster ID. Changing any of them gives a
 * different ID.
 */
Test(restore, cluster_id_depends_on_backup_members_and_token)
{
    static struct site site;
    uint64_t first = 0;
    uint64_t second = 0;

    site_init(&site, &memory_kind);
    MUST(site_restore(&site, &first, err));
    MUST(site_restore(&site, &second, err));
    cr_assert_eq(first, second);
    cr_assert_neq(first, UINT64_C(0x01d), "the cluster ID must differ from the original");
    first = restore_cluster_id(&site.conf, site.digest, "");
    cr_assert_eq(ms_cluster_id_after(UINT64_C(0x01d), first), second);
    cr_assert_neq(restore_cluster_id(&site.conf, site.digest + 1, ""), first);
    cr_assert_neq(restore_cluster_id(&site.conf, site.digest, "again"), first);
    site.conf.cluster_id = 77;
    cr_assert_eq(restore_cluster_id(&site.conf, site.digest, ""), first);
    (void)strcpy(site.conf.members[0].peer_url, "http://other:1");
    cr_assert_neq(restore_cluster_id(&site.conf, site.digest, ""), first);

    MUST(site_restore(&site, &first, err));
    cr_assert_eq(first, 77);

    site.conf.cluster_id = 0;
    site.conf.member_count = 1;
    MUST(site_restore(&site, &first, err));
    MUST(site_restore(&site, &second, err));
    cr_assert_neq(first, second, "a single member must get a new ID from every restore");
    site_fini(&site);
}

Test(restore, backup_modified_after_verification_is_rejected)
{
    static struct site site;
    struct ms_err cause;
    uint64_t cluster_id;

    site_init(&site, &memory_kind);
    site.digest++;
    cr_assert_eq(site_restore(&site, &cluster_id, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "changed while it was being read"), "%s", cause.text);
    site.digest--;
    site_flip_bit(site.backup, 3000);
    cr_assert_eq(site_restore(&site, &cluster_id, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "at byte"), "%s", cause.text);
    site_fini(&site);
}

Test(restore, full_disk_is_reported)
{
    static struct site site;
    struct rlimit limit;
    struct ms_err cause;
    uint64_t cluster_id;

    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    site_init(&site, &memory_kind);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = 1000;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    cr_assert_eq(site_restore(&site, &cluster_id, &cause), MS_ENOSPC, "the snapshot: %s",
                 cause.text);
    limit.rlim_cur = 100000;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    cr_assert_eq(site_restore(&site, &cluster_id, &cause), MS_ENOSPC, "the log: %s", cause.text);
    limit.rlim_cur = limit.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    MUST(site_restore(&site, &cluster_id, err));
    site_fini(&site);
}
