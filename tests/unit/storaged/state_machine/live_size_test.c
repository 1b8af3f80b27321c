/*
 * Tests that the size of the current keys is exact, also if keys change while they are counted.
 */
#include "storaged/state_machine/live_size.h"

#include <criterion/criterion.h>

#include "common/node/version.h"
#include "storaged/state_machine/history_size.h"
#include "tests/unit/storaged/engine_fixture.h"

enum {
    VALUE_BYTES = LIVE_SIZE_STEP_BYTES / 4,
    KEY_BYTES = 1 + HISTORY_SIZE_VERSION_BYTES
};

static struct engine *engine;
static struct apply *apply;

static void run(struct ms_command command)
{
    static uint64_t seq;

    command.id = (struct ms_op_id){.client_id = 1, .seq = ++seq};
    command.ack_seq = 1;
    cr_assert_eq(fixture_apply(engine, apply, &command).code, MS_RESULT_OK);
}

static void change(enum ms_command_kind kind, char key, size_t value_bytes)
{
    static uint8_t value[VALUE_BYTES];

    run((struct ms_command){.kind = kind,
                            .key = (const uint8_t *)&key,
                            .key_bytes = 1,
                            .value = value,
                            .value_bytes = value_bytes});
}

static struct live_size *reload(void)
{
    apply_destroy(apply);
    MUST(apply_create(engine, &apply, err));
    return apply_live_size(apply);
}

static void finish_count(struct live_size *size)
{
    while (!size->is_complete) {
        MUST(live_size_count_step(size, engine, err));
    }
}

Test(live_size, is_counted_in_steps_and_stored_from_cluster_version_2)
{
    const uint64_t expected = 4 * VALUE_BYTES + 10 + 20 + 30 + 40 + 8 * KEY_BYTES;
    struct live_size *size;
    char dir[256];

    fixture_make_dir(dir);
    MUST(memory_engine_create(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    size = reload();
    for (char key = 'b'; key <= 'i'; key++) {
        change(MS_COMMAND_PUT, key, VALUE_BYTES);
    }
    MUST(live_size_count_step(size, engine, err));
    cr_assert(!size->is_complete && size->last[0] == 'e');
    change(MS_COMMAND_PUT, 'a', 10);
    change(MS_COMMAND_DELETE, 'b', 0);
    change(MS_COMMAND_PUT, 'e', 20);
    change(MS_COMMAND_PUT, 'f', 30);
    change(MS_COMMAND_DELETE, 'g', 0);
    finish_count(size);
    change(MS_COMMAND_PUT, 'z', 40);
    cr_assert_eq(size->bytes, expected);

    size = reload();
    cr_assert_not(size->is_complete, "cluster version 1 must not store the size");
    finish_count(size);
    run((struct ms_command){.kind = MS_COMMAND_CLUSTER_VERSION,
                            .cluster_version = MS_CLUSTER_VERSION_2});
    change(MS_COMMAND_PUT, 'z', 41);
    size = reload();
    cr_assert(size->is_complete);
    cr_assert_eq(size->bytes, expected + 1);

    apply_destroy(apply);
    engine_close(engine);
    fixture_remove_dir(dir);
}
