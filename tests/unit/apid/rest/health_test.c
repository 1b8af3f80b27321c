/*
 * Tests the responses of /health, /livez and /readyz for each node state.
 */
#include "apid/rest/health.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/kv/alarm.h"

static struct health_state healthy_state(void)
{
    return (struct health_state){
        .has_leader = true, .store_open = true, .applied = 10, .down_limit_ms = 1000};
}

static void expect(struct response response, int status, const char *body)
{
    cr_assert_eq(response.status, status, "%.*s", (int)response.body_bytes,
                 (const char *)response.body);
    cr_assert_eq(response.body_bytes, strlen(body));
    cr_assert_arr_eq(response.body, body, strlen(body));
}

Test(health, health_matches_etcd)
{
    struct health_state state = healthy_state();

    expect(health_response(&state, 0), 200, "{\"health\":\"true\"}");
    state.has_leader = false;
    expect(health_response(&state, 0), 503, "{\"health\":\"false\"}");
    state = healthy_state();
    state.log_full = true;
    expect(health_response(&state, 0), 503, "{\"health\":\"false\"}");
    state = healthy_state();
    state.memory_full = true;
    expect(health_response(&state, 0), 503, "{\"health\":\"false\"}");
}

Test(health, alarms_count_unless_they_are_excluded)
{
    const uint32_t no_space = MS_ALARM_BIT(MS_ALARM_NO_SPACE);
    struct health_state state = healthy_state();

    state.alarms = no_space;
    expect(health_response(&state, 0), 503, "{\"health\":\"false\"}");
    expect(health_response(&state, no_space), 200, "{\"health\":\"true\"}");
    state.alarms |= MS_ALARM_BIT(MS_ALARM_CORRUPT);
    expect(health_response(&state, no_space), 503, "{\"health\":\"false\"}");
    state.alarms = 0;
    state.memory_full = true;
    expect(health_response(&state, no_space), 200, "{\"health\":\"true\"}");
    state.has_leader = false;
    expect(health_response(&state, no_space), 503, "{\"health\":\"false\"}");
}

Test(health, node_without_a_leader_is_live)
{
    struct health_state state = {.down_limit_ms = 1000};

    expect(livez_response(&state), 200, "ok\n");
}

Test(health, livez_fails_only_after_the_downtime_limit)
{
    struct health_state state = healthy_state();

    state.raftd_down_ms = 1000;
    expect(livez_response(&state), 200, "ok\n");
    state.raftd_down_ms = 1001;
    expect(livez_response(&state), 503, "raftd is not running\n");
    state = healthy_state();
    state.storaged_down_ms = 1001;
    expect(livez_response(&state), 503, "storaged is not running\n");
}

Test(health, readyz_requires_commit_ability_and_catch_up)
{
    struct health_state state = healthy_state();

    expect(readyz_response(&state), 200, "ok\n");
    state.catch_up_index = state.applied;
    expect(readyz_response(&state), 200, "ok\n");
    state.awaits_auth = true;
    expect(readyz_response(&state), 503, "waiting for authentication to be enabled\n");
    state.catch_up_index++; /* This node has not yet reached the leader's commit index. */
    expect(readyz_response(&state), 503, "catching up\n");
    state.quorum_stalled = true;
    expect(readyz_response(&state), 503, "quorum is stalled: writes are not being committed\n");
    cr_assert_eq(health_response(&state, 0).status, 503);
    state.memory_full = true;
    expect(readyz_response(&state), 503, "the memory limit has been reached\n");
    state.log_full = true;
    expect(readyz_response(&state), 503, "the disk is full\n");
    state.log_stalled = true;
    expect(readyz_response(&state), 503, "disk writes are stalled\n");
    state.store_open = false;
    expect(readyz_response(&state), 503, "the store is not open\n");
    state.has_leader = false;
    expect(readyz_response(&state), 503, "no leader\n");
    state.draining = true;
    expect(readyz_response(&state), 503, "stopping\n");
    cr_assert(readyz_response(&state).retry_after);
}

Test(health, named_checks_are_reported_in_etcds_format)
{
    struct health_probe probe = {.checks = PROBE_READYZ_CHECKS};
    struct health_state state = healthy_state();
    char text[HEALTH_REPORT_BYTES];

    expect(health_probe_response(&state, &probe, text), 200, "ok\n");
    state.has_leader = false;
    state.is_learner = true;
    state.alarms = MS_ALARM_BIT(MS_ALARM_CORRUPT);
    expect(health_probe_response(&state, &probe, text), 503,
           "[-]data_corruption failed: alarm activated: CORRUPT\n"
           "[+]serializable_read ok\n"
           "[-]linearizable_read failed: no leader\n"
           "[-]non_learner failed: not supported for learner\n"
           "[+]writable ok\n\n");
    probe = (struct health_probe){.is_verbose = true, .checks = PROBE_BIT(PROBE_SERIALIZABLE_READ)};
    expect(health_probe_response(&state, &probe, text), 200, "[+]serializable_read ok\nok\n");
    state.store_open = false;
    expect(health_probe_response(&state, &probe, text), 503,
           "[-]serializable_read failed: the store is not open\n\n");
    probe.is_liveness = true;
    cr_assert_eq(health_probe_response(&state, &probe, text).status, 200);
    state.storaged_down_ms = 1001;
    cr_assert_eq(health_probe_response(&state, &probe, text).status, 503);
    probe.checks = 0;
    expect(health_probe_response(&state, &probe, text), 200, "ok\n");
}

Test(health, full_node_is_ready_if_nospace_is_excluded_and_its_data_is_current)
{
    struct health_probe probe = {.checks = PROBE_READYZ_CHECKS};
    struct health_state state = healthy_state();
    char text[HEALTH_REPORT_BYTES];

    state.memory_full = true;
    state.log_full = true;
    cr_assert_eq(health_probe_response(&state, &probe, text).status, 503);
    probe.excludes_no_space = true;
    expect(health_probe_response(&state, &probe, text), 200, "ok\n");
    state.outage = MS_OUTAGE_NO_SPACE;
    cr_assert_eq(health_probe_response(&state, &probe, text).status, 503);
    state.outage = healthy_state().outage;
    state.catch_up_index = state.applied + 1;
    cr_assert_eq(health_probe_response(&state, &probe, text).status, 503);
}
