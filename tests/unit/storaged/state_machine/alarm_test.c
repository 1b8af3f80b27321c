/*
 * Tests, with every engine, that alarms are persistent and reject the right commands.
 */
#include "common/kv/alarm.h"

#include "tests/support/engine_hash.h"
#include "tests/unit/storaged/op_fixture.h"

static struct apply_result apply_alarm(struct machine *m, enum ms_alarm_action action,
                                       struct ms_alarm alarm)
{
    const struct ms_command command = {.id = {CLIENT_ID, ++m->seq},
                                       .ack_seq = 1,
                                       .kind = MS_COMMAND_ALARM,
                                       .alarm_action = action,
                                       .alarm = alarm};
    struct apply_result result = fixture_apply(m->engine, m->apply, &command);

    cr_assert_eq(result.revision, revision_of(m));
    return result;
}

/*
 * Applies an alarm command and compares its result with the expected text, which has "member:kind "
 * for each alarm.
 */
static void expect_alarms(struct machine *m, enum ms_alarm_action action, struct ms_alarm alarm,
                          const char *wanted)
{
    struct apply_result result = apply_alarm(m, action, alarm);
    struct text text = {.bytes = 0};

    cr_assert_eq(result.code, MS_RESULT_OK);
    for (size_t at = 0; at < result.body_bytes; at += MS_ALARM_BYTES) {
        struct ms_alarm found = ms_alarm_decode(result.body + at);

        text_add(&text, "%d:%d ", (int)found.member, (int)found.kind);
    }
    cr_assert_str_eq(text.data, wanted);
}

static enum ms_result_code code_of(struct machine *m, struct ms_command command)
{
    command.id = (struct ms_op_id){CLIENT_ID, ++m->seq};
    command.ack_seq = 1;
    command.lease = (struct ms_lease_command){.lease = 7, .ttl_s = 60};
    return fixture_apply(m->engine, m->apply, &command).code;
}

#define CODE_OF(m, ...) code_of((m), (struct ms_command){__VA_ARGS__})

static void run_results(struct machine *m)
{
    const struct ms_alarm no_space = {.member = 0, .kind = MS_ALARM_NO_SPACE};
    const struct ms_alarm corrupt = {.member = 3, .kind = MS_ALARM_CORRUPT};

    expect_alarms(m, MS_ALARM_GET, (struct ms_alarm){0}, "");
    expect_alarms(m, MS_ALARM_ACTIVATE, (struct ms_alarm){.member = 3}, "");
    expect_alarms(m, MS_ALARM_ACTIVATE, no_space, "0:1 ");
    expect_alarms(m, MS_ALARM_ACTIVATE, no_space, "0:1 ");
    expect_alarms(m, MS_ALARM_ACTIVATE, corrupt, "3:2 ");
    expect_alarms(m, MS_ALARM_GET, (struct ms_alarm){0}, "0:1 3:2 ");
    expect_alarms(m, MS_ALARM_GET, (struct ms_alarm){.kind = MS_ALARM_CORRUPT}, "3:2 ");
    expect_alarms(m, MS_ALARM_DEACTIVATE, no_space, "0:1 ");
    expect_alarms(m, MS_ALARM_DEACTIVATE, no_space, "");
    cr_assert_eq(apply_alarm_kinds(m->apply), MS_ALARM_BIT(MS_ALARM_CORRUPT));
    for (uint64_t member = 0; member < MS_ALARMS_MAX - 1; member++) {
        (void)apply_alarm(m, MS_ALARM_ACTIVATE,
                          (struct ms_alarm){.member = member, .kind = MS_ALARM_NO_SPACE});
    }
    cr_assert_eq(apply_alarm(m, MS_ALARM_ACTIVATE, (struct ms_alarm){.member = 99, .kind = 1}).code,
                 MS_RESULT_TOO_MANY_ALARMS);
    cr_assert_eq(apply_alarm(m, MS_ALARM_GET, (struct ms_alarm){0}).body_bytes,
                 MS_ALARMS_MAX * MS_ALARM_BYTES);
}

Test(apply_alarm, results_match_etcd)
{
    for_each_engine(run_results);
}

static void run_no_space(struct machine *m)
{
    const struct ms_alarm no_space = {.member = 0, .kind = MS_ALARM_NO_SPACE};
    uint64_t hash;
    uint64_t again;

    EXPECT(m, "put 2", PUT("a", "1"));
    EXPECT(m, "put 3", PUT("b", "1"));
    MUST(engine_hash(m->engine, 0, &hash, err));
    expect_alarms(m, MS_ALARM_ACTIVATE, no_space, "0:1 ");
    MUST(engine_hash(m->engine, 0, &again, err));
    cr_assert_neq(hash, again, "an alarm must change the state hash");
    for (size_t i = 0; i < 2; i++) {
        EXPECT(m, "code 22", PUT("a", "2"));
        EXPECT_TXN(m, "code 22", RANGE("a", ""), PUT("a", "2"));
        /* A transaction that modifies a range of keys is rejected too. */
        EXPECT_TXN(m, "code 22", DELETE("a", "b"), PUT("x", "2"));
        EXPECT_TXN(m, "txn 3 yes {range 3 n=1 a=1@2/2/1}", RANGE("a", ""));
        cr_assert_eq(
            CODE_OF(m, .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"a", .key_bytes = 1),
            MS_RESULT_NO_SPACE);
        cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_LEASE_GRANT), MS_RESULT_NO_SPACE);
        machine_reopen(m); /* the alarm must survive a restart */
    }
    EXPECT(m, "delete 4 n=1", DELETE("a", ""));
    cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_COMPACT, .revision = 3), MS_RESULT_OK);
    expect_alarms(m, MS_ALARM_DEACTIVATE, no_space, "0:1 ");
    machine_reopen(m);
    EXPECT(m, "put 5", PUT("a", "3"));
    cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_LEASE_GRANT), MS_RESULT_OK);
}

Test(apply_alarm, no_space_rejects_only_commands_that_grow_the_store)
{
    for_each_engine(run_no_space);
}

static void run_corrupt(struct machine *m)
{
    const struct ms_command expire = {.kind = MS_COMMAND_LEASE_EXPIRE,
                                      .lease = {.lease = 7, .renewal_index = next_index(m)}};
    const struct ms_command compact = {.kind = MS_COMMAND_COMPACT, .revision = 2};

    cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_LEASE_GRANT), MS_RESULT_OK);
    EXPECT(m, "put 2", PUT_WITH("a", "1", 0, 7));
    expect_alarms(m, MS_ALARM_ACTIVATE, (struct ms_alarm){.kind = MS_ALARM_CORRUPT}, "0:2 ");
    EXPECT(m, "code 23", PUT("a", "2"));
    EXPECT(m, "code 23", DELETE("a", "z"));
    cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_DELETE, .key = (const uint8_t *)"a", .key_bytes = 1),
                 MS_RESULT_CORRUPT);
    cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_LEASE_GRANT), MS_RESULT_CORRUPT);
    cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_LEASE_REVOKE), MS_RESULT_CORRUPT);
    cr_assert_eq(CODE_OF(m, .kind = MS_COMMAND_COMPACT, .revision = 2), MS_RESULT_CORRUPT);
    (void)fixture_apply(m->engine, m->apply, &compact);
    (void)fixture_apply(m->engine, m->apply, &expire);
    cr_assert_eq(revision_of(m), 3, "leases must still expire");
}

Test(apply_alarm, corrupt_rejects_all_client_changes)
{
    for_each_engine(run_corrupt);
}
