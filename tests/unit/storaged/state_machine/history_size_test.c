/*
 * Tests history size accounting and its persistence.
 */
#include "storaged/state_machine/history_size.h"

#include "tests/unit/storaged/engine_fixture.h"

#define CLIENT_ID 77

Test(history_size, buckets_add_up_and_are_dropped_by_revision)
{
    struct history_size history_size = {.count = 0};

    cr_assert_eq(history_size_compaction_target(&history_size, 0), 0);
    for (uint64_t revision = 1; revision <= 10; revision++) {
        history_size_add(&history_size, revision, HISTORY_SIZE_BUCKET_BYTES);
    }
    cr_assert_eq(history_size.bytes, 10 * HISTORY_SIZE_BUCKET_BYTES);
    cr_assert_eq(history_size_compaction_target(&history_size, 10 * HISTORY_SIZE_BUCKET_BYTES), 0);
    cr_assert_eq(history_size_compaction_target(&history_size, 4 * HISTORY_SIZE_BUCKET_BYTES), 6);
    cr_assert_eq(history_size_compaction_target(&history_size, 0), 10);
    history_size_drop(&history_size, 6);
    cr_assert_eq(history_size.bytes, 4 * HISTORY_SIZE_BUCKET_BYTES);
    cr_assert_eq(history_size_compaction_target(&history_size, 3 * HISTORY_SIZE_BUCKET_BYTES), 7);
}

/*
 * The history size is tracked in buckets. No matter how large the history grows, the buckets must
 * stay few, sorted and similar in size.
 */
Test(history_size, buckets_are_merged_when_the_array_is_full)
{
    const uint64_t changes = 100000;
    struct history_size history_size = {.count = 0};

    for (uint64_t revision = 1; revision <= changes; revision++) {
        history_size_add(&history_size, revision,
                         HISTORY_SIZE_BUCKET_BYTES / 2 + revision % 7 * 1000);
    }
    cr_assert_leq(history_size.count, HISTORY_SIZE_BUCKETS_MAX);
    for (size_t i = 0; i < history_size.count; i++) {
        cr_assert(i == 0 ||
                  history_size.buckets[i].revision > history_size.buckets[i - 1].revision);
        cr_assert_lt(history_size.buckets[i].bytes, history_size.bytes / 8);
    }
    cr_assert_eq(history_size.open.revision, changes);
    history_size_drop(&history_size,
                      history_size_compaction_target(&history_size, history_size.bytes / 2));
    cr_assert_gt(history_size.count, 0);
    history_size_drop(&history_size, changes);
    cr_assert_eq(history_size.bytes, 0);
}

static void command(struct engine *engine, struct apply *apply, enum ms_command_kind kind,
                    uint64_t revision)
{
    static uint8_t value[HISTORY_SIZE_BUCKET_BYTES];
    static uint64_t seq;
    const struct ms_command command = {.id = {.client_id = CLIENT_ID, .seq = ++seq},
                                       .ack_seq = 1,
                                       .kind = kind,
                                       .revision = revision,
                                       .key = (const uint8_t *)"key",
                                       .key_bytes = kind == MS_COMMAND_COMPACT ? 0 : 3,
                                       .value = value,
                                       .value_bytes = kind == MS_COMMAND_PUT ? sizeof(value) : 0};

    cr_assert_eq(fixture_apply(engine, apply, &command).code, MS_RESULT_OK);
}

/*
 * Only overwritten and deleted versions count toward the history size. Compaction subtracts the
 * versions that it removes.
 */
Test(history_size, tracks_changes_and_survives_a_restart)
{
    struct engine *engine = NULL;
    struct apply *apply = NULL;
    uint64_t bytes;
    char dir[256];

    fixture_make_dir(dir);
    MUST(memory_engine_create(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
    command(engine, apply, MS_COMMAND_PUT, 0);
    cr_assert_eq(apply_history_size(apply)->bytes, 0, "a new key must not add history");
    command(engine, apply, MS_COMMAND_PUT, 0);
    command(engine, apply, MS_COMMAND_DELETE, 0);
    bytes = apply_history_size(apply)->bytes;
    cr_assert_geq(bytes, 2 * HISTORY_SIZE_BUCKET_BYTES);

    apply_destroy(apply);
    engine_close(engine);
    MUST(memory_engine_open(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
    cr_assert_eq(apply_history_size(apply)->bytes, bytes);
    command(engine, apply, MS_COMMAND_COMPACT, 3);
    cr_assert_lt(apply_history_size(apply)->bytes, 2 * HISTORY_SIZE_BUCKET_BYTES);
    command(engine, apply, MS_COMMAND_COMPACT, 4);
    cr_assert_eq(apply_history_size(apply)->bytes, 0);

    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(dir);
}

/*
 * A snapshot can contain arbitrary metadata records. Unexpected records must not overflow the array
 * of history size buckets.
 */
Test(history_size, record_with_an_unknown_name_is_rejected)
{
    static const struct engine_snapshot_info info = {
        .meta = {.applied = 1, .applied_term = 1, .revision = 1}};
    static const uint8_t full[HISTORY_SIZE_BUCKETS_MAX * sizeof(struct history_size_bucket)];
    /*
     * The second array element is padding. It absorbs any write past the end of the first element
     * during loading.
     */
    struct history_size loaded[2];
    struct engine *engine = NULL;
    struct engine_sink sink;
    char dir[256];

    fixture_make_dir(dir);
    MUST(memory_engine_create(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(engine_install_begin(engine, &sink, err));
    for (const char *letter = "am"; *letter != '\0'; letter++) {
        const uint8_t name[] = {ENGINE_RECORD_HISTORY_SIZE, (uint8_t)*letter};

        MUST(sink.record(sink.ctx, name, sizeof(name), full, sizeof(full), err));
    }
    MUST(engine_install_finish(engine, &info, err));
    cr_assert_eq(history_size_load(&loaded[0], engine, NULL), MS_ECORRUPT);
    cr_assert_leq(loaded[0].count, HISTORY_SIZE_BUCKETS_MAX);
    engine_close(engine);
    fixture_remove_dir(dir);
}

Test(history_size, the_main_prefix_has_most_of_the_recent_bytes)
{
    static struct history_size size;
    char prefix[HISTORY_SIZE_PREFIX_BYTES];

    history_size_main_prefix(&size, prefix);
    cr_assert_str_eq(prefix, "");
    for (int i = 0; i < 100; i++) {
        for (int small = 0; small < 20; small++) {
            history_size_sample(&size, MS_BYTES_LITERAL("/busy/small"), 100);
        }
        history_size_sample(&size, MS_BYTES_LITERAL("/big/a/k"), 100000);
        history_size_sample(&size, MS_BYTES_LITERAL("/big/b/k"), 100000);
        history_size_sample(&size, MS_BYTES_LITERAL("/big/c/k"), 100000);
    }
    history_size_main_prefix(&size, prefix);
    cr_assert_str_eq(prefix, "/big/");
    history_size_sample(&size, MS_BYTES_LITERAL("/new/a/\033/k"), 3000000);
    history_size_main_prefix(&size, prefix);
    cr_assert_str_eq(prefix, "/new/a/");
}
