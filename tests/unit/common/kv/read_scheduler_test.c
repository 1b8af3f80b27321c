/*
 * Tests the scheduling order of long reads, and their restart after a history compaction.
 */
#include "common/kv/read_scheduler.h"

#include "tests/unit/common/kv/fake_kv_reader.h"

static struct fake_kv_reader fake;
static struct ms_read_scheduler scheduler;
static struct ms_long_read reads[3];

Test(read_scheduler, oldest_read_gets_every_second_step)
{
    static const size_t expected[] = {0, 0, 0, 1, 0, 2};
    const struct ms_op op = {.kind = MS_OP_RANGE};

    for (size_t i = 0; i < 3; i++) {
        ms_read_scheduler_add(&scheduler, &reads[i], &op);
    }
    for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++) {
        cr_assert_eq(ms_read_scheduler_next(&scheduler), &reads[expected[i]]);
    }
}

Test(read_scheduler, read_restarts_when_its_revision_is_compacted)
{
    static uint8_t value[1 << 20];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    const struct ms_op op = {.kind = MS_OP_RANGE, .range = fake_open_range("a")};
    struct ms_op_result result;

    fake_add(&fake, "a", value, sizeof(value), false);
    fake_add(&fake, "b", value, sizeof(value), false);
    ms_read_scheduler_add(&scheduler, reads, &op);
    cr_assert_eq(ms_read_scheduler_step(&scheduler, reads, &kv_reader), MS_EAGAIN);
    fake_delete(&fake, "a");
    fake.compact_revision = fake.revision;
    while (ms_read_scheduler_step(&scheduler, reads, &kv_reader) == MS_EAGAIN) {
    }
    cr_assert_eq(ms_op_result_decode(reads->result.data, reads->result.used, &result), MS_OK);
    cr_assert_eq(result.revision, fake.revision);
    cr_assert_eq(result.kvs.count, 1);
    ms_read_scheduler_remove(&scheduler, reads);
    cr_assert_eq(scheduler.held_bytes, 0);
}
