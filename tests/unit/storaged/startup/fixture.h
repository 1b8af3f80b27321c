/*
 * Test fixture for storaged's startup recovery. Provides an in-memory Raft log, a state directory,
 * and helpers that run the recovery and close the recovered state.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_STARTUP_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_STARTUP_FIXTURE_H

#include "storaged/engine/memory/state_dir.h"
#include "storaged/startup/rebuild.h"
#include "tests/unit/storaged/engine_fixture.h"

#define ENTRIES_MAX 500

/*
 * In the fake log, every CONF_EVERY-th entry is a configuration change. All other entries are puts.
 */
#define CONF_EVERY 50

struct fake_log {
    struct rebuild_log log;
    struct apply_entry entries[ENTRIES_MAX + 1]; /* indexed by log index */
};

struct site {
    char root[256];
    char memory[280];
    char node[280];
    char snap[280];
    struct state_dir *state_dir;
    struct snapshot_files *files;
    struct fake_log *log;
    struct rebuild_result result;
    /*
     * Function that opens the state directory, or NULL to use the memory engine's state directory.
     */
    int (*open_state_dir)(const struct site *site, struct state_dir **out, struct ms_err *err);
};

/* Implements rebuild_log.term for the fake log. */
static inline int log_term(void *ctx, raft_index index, raft_term *out)
{
    const struct fake_log *fake = ctx;

    cr_assert_geq(index, fake->log.first_index);
    cr_assert_leq(index, fake->log.last_index);
    *out = fake->entries[index].term;
    return MS_OK;
}

/* Implements rebuild_log.read for the fake log. */
static inline int log_read(void *ctx, raft_index low, raft_index high, size_t max_bytes,
                           struct apply_entry *entries, size_t *count, struct ms_err *err)
{
    const struct fake_log *fake = ctx;
    /* Return at most 7 entries, because a log is allowed to return fewer entries than requested. */
    size_t limit = *count < 7 ? *count : 7;

    (void)max_bytes;
    (void)err;
    cr_assert_geq(low, fake->log.first_index);
    cr_assert_leq(high, fake->log.last_index + 1);
    for (*count = 0; *count < limit && low + *count < high; ++*count) {
        entries[*count] = fake->entries[low + *count];
    }
    return MS_OK;
}

/*
 * Implements rebuild_log.conf. In the fake log, every second configuration change leaves the
 * configuration unchanged, and this function returns MS_ENOENT for it.
 */
static inline int log_conf(void *ctx, raft_index index, uint8_t *dst, size_t *len_bytes)
{
    struct ms_conf_state conf = {.member_count = 1};

    (void)ctx;
    if (index % (2 * CONF_EVERY) != 0) {
        /* simulate a membership change that had no effect, so no configuration was recorded */
        return MS_ENOENT;
    }
    conf.members[0].id = index;
    conf.members[0].flags = MS_CONF_VOTER;
    ms_conf_state_encode(&conf, dst);
    *len_bytes = ms_conf_state_encoded_bytes(&conf);
    return MS_OK;
}

/*
 * Allocates a fake log with ENTRIES_MAX entries. The log appears empty until log_extend() is
 * called.
 */
static inline struct fake_log *log_make(void)
{
    struct fake_log *fake = calloc(1, sizeof(*fake));

    cr_assert_not_null(fake);
    for (raft_index index = 1; index <= ENTRIES_MAX; index++) {
        char key[32];
        const struct ms_command command = {
            .id = {.client_id = 3, .seq = index},
            .ack_seq = index > 10 ? index - 10 : 1,
            .kind = MS_COMMAND_PUT,
            .key = (const uint8_t *)key,
            .key_bytes =
                (size_t)snprintf(key, sizeof(key), "k%llu", (unsigned long long)index % 70),
            .value = (const uint8_t *)key,
            .value_bytes = 2,
        };

        fake->entries[index] = fixture_entry(index, &command);
        fake->entries[index].term = 1 + index / 100;
        if (index % CONF_EVERY == 0) {
            fake->entries[index].type = MS_ENTRY_CONF_CHANGE_V2;
        }
    }
    fake->log = (struct rebuild_log){
        .first_index = 1, .term = log_term, .read = log_read, .conf = log_conf, .ctx = fake};
    return fake;
}

/* Sets the fake log's last index and commit index. */
static inline void log_extend(struct site *site, raft_index last, raft_index commit)
{
    site->log->log.last_index = last;
    site->log->log.commit_index = commit;
    /* Pretend that the log has recorded every configuration change up to its last entry. */
    site->log->log.conf_index = last;
}

/* Creates the temporary directories and the fake log. */
static inline void site_init(struct site *site)
{
    *site = (struct site){.state_dir = NULL};
    fixture_make_dir(site->root);
    (void)snprintf(site->memory, sizeof(site->memory), "%s/memory", site->root);
    (void)snprintf(site->node, sizeof(site->node), "%s/node", site->root);
    (void)snprintf(site->snap, sizeof(site->snap), "%s/snap", site->root);
    cr_assert_eq(mkdir(site->memory, 0700), 0);
    cr_assert_eq(mkdir(site->node, 0700), 0);
    site->log = log_make();
}

/* Closes the state and leaves its files in place, as a killed process would. */
static inline void stop(struct site *site)
{
    apply_destroy(site->result.apply);
    engine_close(site->result.engine);
    snapshot_files_close(site->files);
    state_dir_close(site->state_dir, false);
    site->result = (struct rebuild_result){0};
    site->files = NULL;
    site->state_dir = NULL;
}

/* Closes everything, frees the fake log and removes the directories. */
static inline void site_fini(struct site *site)
{
    stop(site);
    for (raft_index index = 1; index <= ENTRIES_MAX; index++) {
        fixture_free_entry(&site->log->entries[index]);
    }
    free(site->log);
    fixture_remove_dir(site->root);
}

/* Opens the memory engine's state directory. */
static inline int open_memory_state_dir(const struct site *site, enum ms_worker_end previous_end,
                                        struct state_dir **out, struct ms_err *err)
{
    const struct memory_state_dir_options options = {
        .memory_dir = site->memory,
        .node_dir = site->node,
        .limit_bytes = FIXTURE_LIMIT_BYTES,
        .previous_end = previous_end,
    };

    return memory_state_dir_open(&options, out, err);
}

/* Runs recovery into site->result and returns its status. */
static inline int try_start(struct site *site, enum ms_worker_end previous_end,
                            struct ms_err *cause)
{
    struct rebuild_options rebuild;

    if (site->open_state_dir != NULL) {
        MUST(site->open_state_dir(site, &site->state_dir, err));
    } else {
        MUST(open_memory_state_dir(site, previous_end, &site->state_dir, err));
    }
    MUST(snapshot_files_open(site->snap, &site->files, err));
    rebuild = (struct rebuild_options){
        .state_dir = site->state_dir, .snapshots = site->files, .log = &site->log->log};
    return rebuild_open(&rebuild, &site->result, cause);
}

/* Runs recovery and asserts that it succeeds. */
static inline void start(struct site *site, enum ms_worker_end previous_end)
{
    MUST(try_start(site, previous_end, err));
}

/* Returns the applied index of the recovered state. */
static inline raft_index applied_of(struct site *site)
{
    struct ms_store_meta meta;

    engine_meta(site->result.engine, &meta);
    return meta.applied;
}

/* Writes a snapshot of the recovered state and adds it to the snapshot directory. */
static inline struct snapshot_file take_snapshot(struct site *site)
{
    struct engine_snapshot *snapshot;
    struct snapshot_file file;

    MUST(engine_snapshot_begin(site->result.engine, &snapshot, err));
    MUST(snapshot_files_write(site->files, site->result.engine, snapshot, NULL, &file, err));
    engine_snapshot_end(site->result.engine, snapshot);
    MUST(snapshot_files_add(site->files, &file, err));
    return file;
}

/* Asserts that the state equals the result of applying the log up to `applied`. */
static inline void expect_state(struct site *site, raft_index applied)
{
    static uint8_t conf[MS_CONF_STATE_BYTES_MAX];
    struct ms_conf_state decoded;
    struct ms_store_meta meta;
    size_t bytes = 0;

    engine_meta(site->result.engine, &meta);
    cr_assert_eq(meta.applied, applied);
    cr_assert_eq(meta.applied_term, applied == 0 ? 0 : site->log->entries[applied].term);
    cr_assert_eq(meta.revision, 1 + applied - applied / CONF_EVERY);
    MUST(engine_conf(site->result.engine, conf, &bytes, err));
    if (applied < 2 * CONF_EVERY) {
        cr_assert_eq(bytes, 0);
        return;
    }
    cr_assert_eq(ms_conf_state_decode(conf, bytes, &decoded), MS_OK);
    cr_assert_eq(decoded.members[0].id, applied / (2 * CONF_EVERY) * (2 * CONF_EVERY));
}

#endif
