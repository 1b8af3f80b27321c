/*
 * past_test: what is known of the history's size, and that it outlives a restart.
 */
#include "storaged/apply/past.h"

#include "tests/unit/storaged/engine_fixture.h"

#define CLIENT_ID 77

Test(past, marks_add_up_and_are_dropped_by_revision)
{
    struct past past = {.count = 0};

    cr_assert_eq(past_revision_for(&past, 0), 0);
    for (uint64_t revision = 1; revision <= 10; revision++) {
        past_add(&past, revision, PAST_MARK_BYTES);
    }
    cr_assert_eq(past.bytes, 10 * PAST_MARK_BYTES);
    cr_assert_eq(past_revision_for(&past, 10 * PAST_MARK_BYTES), 0);
    cr_assert_eq(past_revision_for(&past, 4 * PAST_MARK_BYTES), 6);
    cr_assert_eq(past_revision_for(&past, 0), 10);
    past_drop(&past, 6);
    cr_assert_eq(past.bytes, 4 * PAST_MARK_BYTES);
    cr_assert_eq(past_revision_for(&past, 3 * PAST_MARK_BYTES), 7);
}

/* However much there is, the marks stay few, ascend, and none of them is most of it. */
Test(past, many_marks_become_coarser)
{
    const uint64_t changes = 100000;
    struct past past = {.count = 0};

    for (uint64_t revision = 1; revision <= changes; revision++) {
        past_add(&past, revision, PAST_MARK_BYTES / 2 + revision % 7 * 1000);
    }
    cr_assert_leq(past.count, PAST_MARKS_MAX);
    for (size_t i = 0; i < past.count; i++) {
        cr_assert(i == 0 || past.buckets[i].revision > past.buckets[i - 1].revision);
        cr_assert_lt(past.buckets[i].bytes, past.bytes / 8);
    }
    cr_assert_eq(past.open.revision, changes);
    past_drop(&past, past_revision_for(&past, past.bytes / 2));
    cr_assert_gt(past.count, 0);
    past_drop(&past, changes);
    cr_assert_eq(past.bytes, 0);
}

static void command(struct engine *engine, struct apply *apply, enum ms_command_kind kind,
                    uint64_t revision)
{
    static uint8_t value[PAST_MARK_BYTES];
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

/* Only what is replaced or deleted counts, and compaction takes it away; all of it is kept. */
Test(past, follows_what_the_state_machine_does)
{
    struct engine *engine = NULL;
    struct apply *apply = NULL;
    uint64_t bytes;
    char dir[256];

    fixture_make_dir(dir);
    MUST(memory_engine_create(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
    command(engine, apply, MS_COMMAND_PUT, 0);
    cr_assert_eq(apply_past(apply)->bytes, 0, "all that there is is alive");
    command(engine, apply, MS_COMMAND_PUT, 0);
    command(engine, apply, MS_COMMAND_DELETE, 0);
    bytes = apply_past(apply)->bytes;
    cr_assert_geq(bytes, 2 * PAST_MARK_BYTES);

    apply_destroy(apply);
    engine_close(engine);
    MUST(memory_engine_open(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    MUST(apply_create(engine, &apply, err));
    cr_assert_eq(apply_past(apply)->bytes, bytes);
    command(engine, apply, MS_COMMAND_COMPACT, 3);
    cr_assert_lt(apply_past(apply)->bytes, 2 * PAST_MARK_BYTES);
    command(engine, apply, MS_COMMAND_COMPACT, 4);
    cr_assert_eq(apply_past(apply)->bytes, 0);

    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(dir);
}
