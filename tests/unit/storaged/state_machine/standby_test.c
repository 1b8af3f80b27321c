/*
 * Tests the mirror actions of MS_COMMAND_IMPORT with every engine.
 */
#include "common/kv/import.h"
#include "common/kv/revision_jump.h"
#include "common/node/version.h"
#include "tests/unit/storaged/op_fixture.h"

#define FLOOR     1000
#define SOURCE_ID 7
#define NOW_MS    UINT64_C(1800000000000)

/* Applies a batch that has the given key, or no key if `key` is NULL. */
static enum ms_result_code apply_mirror(struct machine *m, struct ms_import_mirror mirror,
                                        const char *key)
{
    const struct ms_import import = {.floor = FLOOR, .key_count = key != NULL, .mirror = mirror};
    struct ms_command command = {
        .id = {CLIENT_ID, ++m->seq}, .ack_seq = 1, .kind = MS_COMMAND_IMPORT};
    uint8_t body[256];
    uint8_t *end = ms_import_put_header(&import, body);

    if (key != NULL) {
        const struct ms_kv kv = {.key = (const uint8_t *)key,
                                 .key_bytes = strlen(key),
                                 .create_revision = 2,
                                 .mod_revision = mirror.position.revision,
                                 .version = 1};

        end = ms_import_put_key(&import, &kv, end);
    }
    command.body = body;
    command.body_bytes = (size_t)(end - body);
    return fixture_apply(m->engine, m->apply, &command).code;
}

static enum ms_result_code act(struct machine *m, enum ms_mirror_action action, uint64_t epoch,
                               uint32_t part, const char *key)
{
    const struct ms_import_mirror mirror = {
        .action = action,
        .epoch = epoch,
        .time_ms = NOW_MS,
        .part = part,
        .position = {.source_id = SOURCE_ID, .revision = revision_of(m) + 4}};

    return apply_mirror(m, mirror, key);
}

static void prepare(struct machine *m)
{
    const struct ms_command upgrade = {.kind = MS_COMMAND_CLUSTER_VERSION,
                                       .cluster_version = MS_CLUSTER_VERSION_3};

    cr_assert_eq(fixture_apply(m->engine, m->apply, &upgrade).code, MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_ATTACH, 0, 0, NULL), MS_RESULT_OK);
}

static uint64_t key_count(const struct machine *m)
{
    struct ms_store_meta meta;

    engine_meta(m->engine, &meta);
    return meta.keys;
}

static void run_fencing(struct machine *m)
{
    const struct ms_import_mirror other_source = {
        .action = MS_MIRROR_ATTACH, .epoch = 2, .position.source_id = SOURCE_ID + 1};

    prepare(m);
    cr_assert_eq(act(m, MS_MIRROR_PROMOTE, 0, 0, NULL), MS_RESULT_INCONSISTENT);
    cr_assert_eq(act(m, MS_MIRROR_NONE, 0, 0, "a"), MS_RESULT_STANDBY);
    cr_assert_eq(act(m, MS_MIRROR_ATTACH, 0, 0, NULL), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_ATTACH, 1, 0, NULL), MS_RESULT_OK);
    machine_reopen(m);
    cr_assert_eq(apply_mirror(m, other_source, NULL), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_WRITE, 1, 0, "a"), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_WRITE, 2, 0, "b"), MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_PROMOTE, 0, 0, NULL), MS_RESULT_OK);
    for (uint64_t epoch = 2; epoch <= 3; epoch++) {
        cr_assert_eq(act(m, MS_MIRROR_WRITE, epoch, 0, "c"), MS_RESULT_FENCED);
        cr_assert_eq(act(m, MS_MIRROR_ATTACH, epoch, 0, NULL), MS_RESULT_FENCED);
    }
    cr_assert_eq(key_count(m), 1);
}

Test(apply_standby, only_the_mirror_of_the_current_epoch_can_write)
{
    for_each_engine(run_fencing);
}

static void run_demotion(struct machine *m)
{
    const struct ms_import_mirror no_source = {.action = MS_MIRROR_DEMOTE};
    const struct ms_import_mirror other_source = {
        .action = MS_MIRROR_ATTACH, .epoch = 3, .position.source_id = SOURCE_ID + 1};

    prepare(m);
    cr_assert_eq(apply_mirror(m, no_source, NULL), MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_ATTACH, 2, 0, NULL), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_DEMOTE, 0, 0, NULL), MS_RESULT_OK);
    machine_reopen(m);
    cr_assert_eq(apply_mirror(m, other_source, NULL), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_ATTACH, 3, 0, NULL), MS_RESULT_OK);
    cr_assert_eq(apply_standby(m->apply)->position.flags, MS_STANDBY_INCONSISTENT);
}

Test(apply_standby, only_the_source_that_a_demotion_names_can_attach)
{
    for_each_engine(run_demotion);
}

static void run_staging(struct machine *m)
{
    prepare(m);
    cr_assert_eq(act(m, MS_MIRROR_STAGE, 1, 0, "abandoned"), MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_STAGE, 1, 0, "b"), MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_STAGE, 1, 1, "b"), MS_RESULT_INVALID);
    cr_assert_eq(act(m, MS_MIRROR_STAGE, 1, 2, "c"), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_STAGE, 1, 1, "c"), MS_RESULT_OK);
    machine_reopen(m);
    cr_assert(key_count(m) == 0 && apply_standby(m->apply)->position.revision == 0);
    cr_assert_eq(act(m, MS_MIRROR_WRITE, 1, 2, "d"), MS_RESULT_OK);
    cr_assert(key_count(m) == 3 && apply_standby(m->apply)->position.revision == 5);
    cr_assert_eq(revision_of(m), 5);

    cr_assert_eq(act(m, MS_MIRROR_STAGE, 1, 0, "e"), MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_PROMOTE, 0, 0, NULL), MS_RESULT_OK);
    cr_assert(key_count(m) == 3 && apply_standby(m->apply)->staged_parts == 0);
}

Test(apply_standby, staged_keys_appear_in_one_revision_or_never)
{
    for_each_engine(run_staging);
}

static void run_promotions(struct machine *m)
{
    const uint64_t by_clock = ms_revision_clock_ms(NOW_MS) * MS_REVISION_CLOCK_PER_MS;
    const struct ms_import_mirror ahead = {
        .action = MS_MIRROR_WRITE,
        .epoch = 4,
        .position = {.source_id = SOURCE_ID, .source_revision = 2 * by_clock}};
    struct ms_store_meta meta;

    prepare(m);
    cr_assert_eq(act(m, MS_MIRROR_FORCE_PROMOTE, 0, 0, NULL), MS_RESULT_OK);
    engine_meta(m->engine, &meta);
    cr_assert_eq(meta.revision, by_clock + 1);

    cr_assert_eq(act(m, MS_MIRROR_DEMOTE, 0, 0, NULL), MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_ATTACH, 3, 0, NULL), MS_RESULT_OK);
    cr_assert_eq(apply_mirror(m, ahead, NULL), MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_PROMOTE, 0, 0, NULL), MS_RESULT_OK);
    engine_meta(m->engine, &meta);
    cr_assert_gt(meta.revision, 2 * by_clock + MS_REVISION_JUMP_MARGIN);
}

Test(apply_standby, a_promotion_passes_the_clock_and_a_source_that_is_ahead_of_the_clock)
{
    for_each_engine(run_promotions);
}

static enum ms_result_code act_with_flags(struct machine *m, enum ms_mirror_action action,
                                          uint32_t flags, const char *key)
{
    const struct ms_import_mirror mirror = {
        .action = action,
        .epoch = apply_standby(m->apply)->epoch,
        .position = {.source_id = SOURCE_ID, .revision = 5, .flags = flags}};

    return apply_mirror(m, mirror, key);
}

static void run_takeover(struct machine *m)
{
    const uint32_t drained = MS_STANDBY_FENCING | MS_STANDBY_DRAINED;

    prepare(m);
    cr_assert_eq(act_with_flags(m, MS_MIRROR_WRITE, MS_STANDBY_FENCING, "a"), MS_RESULT_OK);
    cr_assert_eq(act_with_flags(m, MS_MIRROR_WRITE, 0, "same revision"), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_TAKE_OVER, 1, 0, NULL), MS_RESULT_FENCED);
    cr_assert_eq(act_with_flags(m, MS_MIRROR_WRITE, drained | MS_STANDBY_COPYING_USERS, NULL),
                 MS_RESULT_OK);
    cr_assert_eq(act(m, MS_MIRROR_TAKE_OVER, 1, 0, NULL), MS_RESULT_FENCED);
    cr_assert_eq(act_with_flags(m, MS_MIRROR_WRITE, drained, NULL), MS_RESULT_OK);
    machine_reopen(m);
    cr_assert_eq(act(m, MS_MIRROR_TAKE_OVER, 0, 0, NULL), MS_RESULT_FENCED);
    cr_assert_eq(act(m, MS_MIRROR_TAKE_OVER, 1, 0, NULL), MS_RESULT_OK);
    cr_assert(apply_standby(m->apply)->role == MS_STANDBY_PROMOTED && revision_of(m) == 5);

    cr_assert_eq(act_with_flags(m, MS_MIRROR_DEMOTE, MS_STANDBY_SUPERSEDED, NULL), MS_RESULT_OK);
    cr_assert_eq(act_with_flags(m, MS_MIRROR_DEMOTE, 0, NULL), MS_RESULT_OK);
    cr_assert_eq(apply_standby(m->apply)->position.flags,
                 MS_STANDBY_DEMOTED | MS_STANDBY_SUPERSEDED);
}

Test(apply_standby, only_a_drained_standby_takes_over_and_it_keeps_its_revision)
{
    for_each_engine(run_takeover);
}
