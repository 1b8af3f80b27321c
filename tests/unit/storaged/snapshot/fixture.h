/*
 * Test fixture: a memory engine with random content, its snapshot directory, and helpers that
 * install snapshots into a second engine.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_SNAPSHOT_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_SNAPSHOT_FIXTURE_H

#include "storaged/snapshot/files.h"
#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/engine_fixture.h"

#define SNAPSHOT_FIXTURE_KEYS 400

struct world {
    char dir[256];
    char memory[280];
    char copy[280];
    char snap[280];
    struct engine *engine;
    struct apply *apply;
    struct snapshot_files *files;
    struct fixture_random random;
};

/*
 * Creates an empty memory engine and a snapshot directory. Prints the random seed, labeled with the
 * test name `test`.
 */
static inline void world_init(struct world *world, const char *test)
{
    *world = (struct world){.random = fixture_random_init(test)};
    fixture_make_dir(world->dir);
    (void)snprintf(world->memory, sizeof(world->memory), "%s/memory", world->dir);
    (void)snprintf(world->copy, sizeof(world->copy), "%s/copy", world->dir);
    (void)snprintf(world->snap, sizeof(world->snap), "%s/snap", world->dir);
    cr_assert_eq(mkdir(world->memory, 0700), 0);
    MUST(memory_engine_create(world->memory, FIXTURE_LIMIT_BYTES, &world->engine, err));
    MUST(apply_create(world->engine, &world->apply, err));
    MUST(snapshot_files_open(world->snap, &world->files, err));
}

/* Closes the engine and removes the fixture's directory. */
static inline void world_fini(struct world *world)
{
    snapshot_files_close(world->files);
    apply_destroy(world->apply);
    engine_close(world->engine);
    fixture_remove_dir(world->dir);
}

/* Applies count random puts and deletes. */
static inline void write_some(struct world *world, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        uint64_t seed = fixture_next(&world->random) | 1;
        static uint8_t value[16384];
        static struct fixture_key key;
        struct ms_store_meta meta;
        struct ms_command command;

        engine_meta(world->engine, &meta);
        fixture_key_of(fixture_below(&world->random, SNAPSHOT_FIXTURE_KEYS), &key);
        command = (struct ms_command){
            .id = {.client_id = 1 + seed % 5, .seq = meta.applied + 1},
            .ack_seq = meta.applied / 2,
            .kind = seed % 5 == 0 ? MS_COMMAND_DELETE : MS_COMMAND_PUT,
            .key = key.data,
            .key_bytes = key.bytes,
            .value = value,
        };
        command.value_bytes = command.kind == MS_COMMAND_PUT ? model_value(seed, value) : 0;
        (void)fixture_apply(world->engine, world->apply, &command);
    }
}

/*
 * Compacts the history to `revision`. Then runs the given number of compaction steps, each of which
 * physically removes some of the compacted data.
 */
static inline void compact_to(struct world *world, uint64_t revision, size_t steps)
{
    bool more;

    (void)fixture_apply(world->engine, world->apply,
                        &(struct ms_command){.kind = MS_COMMAND_COMPACT, .revision = revision});
    for (size_t i = 0; i < steps; i++) {
        MUST(engine_compact_step(world->engine, 50, &more, err));
    }
}

/* Applies a configuration with a single voter. */
static inline void set_conf(struct world *world)
{
    struct ms_conf_state conf = {.member_count = 1};
    uint8_t data[MS_CONF_STATE_BYTES_MAX];
    struct ms_store_meta meta;
    struct apply_result result;
    struct apply_entry entry;
    size_t count;

    conf.members[0].id = 42;
    conf.members[0].flags = MS_CONF_VOTER;
    ms_conf_state_encode(&conf, data);
    engine_meta(world->engine, &meta);
    MUST(apply_conf(world->apply, meta.applied + 1, data, ms_conf_state_encoded_bytes(&conf), err));
    entry =
        (struct apply_entry){.index = meta.applied + 1, .term = 1, .type = MS_ENTRY_CONF_CHANGE_V2};
    MUST(apply_entries(world->apply, &entry, 1, &result, &count, err));
}

/* Writes a snapshot of the engine and adds it to the snapshot list. */
static inline struct snapshot_file take_snapshot(struct world *world)
{
    struct engine_snapshot *snapshot;
    struct snapshot_file file;

    MUST(engine_snapshot_begin(world->engine, &snapshot, err));
    MUST(snapshot_files_write(world->files, world->engine, snapshot, NULL, &file, err));
    engine_snapshot_end(world->engine, snapshot);
    MUST(snapshot_files_add(world->files, &file, err));
    return file;
}

/* Loads a snapshot into a new engine and returns the status. Sets *copy to NULL on failure. */
static inline int install(struct world *world, const struct snapshot_file *file,
                          struct engine **copy, struct ms_err *cause)
{
    static struct engine_snapshot_info info;
    int rc;

    fixture_remove_dir(world->copy);
    cr_assert_eq(mkdir(world->copy, 0700), 0);
    MUST(memory_engine_create(world->copy, FIXTURE_LIMIT_BYTES, copy, err));
    rc = snapshot_files_load(world->files, file, *copy, NULL, &info, cause);
    if (rc != MS_OK) {
        engine_close(*copy);
        *copy = NULL;
    }
    return rc;
}

/* Callback that adds a record's name and value to the hash in ctx. */
static inline int hash_record(void *ctx, const uint8_t *name, size_t name_bytes,
                              const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    uint64_t *hash = ctx;

    (void)err;
    for (size_t i = 0; i < name_bytes; i++) {
        *hash = *hash * 31 + name[i];
    }
    for (size_t i = 0; i < value_bytes; i++) {
        *hash = *hash * 31 + value[i];
    }
    return MS_OK;
}

/*
 * Asserts that two engines have the same metadata records and the same cluster configuration. Also
 * compares their hashes at a sample of revisions up to `revision`.
 */
static inline void expect_equal(struct engine *a, struct engine *b, uint64_t revision)
{
    static uint8_t conf_a[MS_CONF_STATE_BYTES_MAX];
    static uint8_t conf_b[MS_CONF_STATE_BYTES_MAX];
    struct ms_store_meta meta;
    uint64_t records_a = 0;
    uint64_t records_b = 0;
    size_t bytes_a;
    size_t bytes_b;

    engine_meta(b, &meta);
    for (uint64_t at = meta.compact_revision + 1; at <= revision; at += 13) {
        uint64_t left = 0;
        uint64_t right = 1;

        MUST(engine_hash(a, at, &left, err));
        MUST(engine_hash(b, at, &right, err));
        cr_assert_eq(left, right, "at revision %llu", (unsigned long long)at);
    }
    MUST(engine_conf(a, conf_a, &bytes_a, err));
    MUST(engine_conf(b, conf_b, &bytes_b, err));
    cr_assert_eq(bytes_a, bytes_b);
    cr_assert_eq(memcmp(conf_a, conf_b, bytes_a), 0);
    MUST(engine_records_with_prefix(a, NULL, 0, hash_record, &records_a, err));
    MUST(engine_records_with_prefix(b, NULL, 0, hash_record, &records_b, err));
    cr_assert_eq(records_a, records_b);
}

#endif
