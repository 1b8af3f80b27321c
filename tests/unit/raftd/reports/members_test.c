/*
 * Tests for the health reports between members, and for their encoding. This node is member 1, and
 * observes member 2.
 */
#include <criterion/criterion.h>
#include <criterion/redirect.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "raftd/reports/codec.h"
#include "raftd/reports/members.h"
#include "tests/unit/raftd/fake_network.h"

#define TICK_MS    100
#define SILENCE_MS 2000

static const struct peers_activity both = {.is_incoming_active = true, .is_outgoing_active = true};
static const struct peers_activity silent;
static const struct ms_member_report sample = {
    .commit = 90, .applied = 80, .size_bytes = 7, .is_leader = 1, .version = "1.2.3"};

static struct fake_network network;
static struct peers_network calls;
static struct member_reports reports;
static struct ms_member_report own;
static struct ms_raft_status status = {.member_count = 2, .members = {{.id = 1}, {.id = 2}}};
static struct ms_instant now = {.ns = 1};

static void start(void)
{
    static const struct ms_config config = {
        .id = 1, .heartbeat_interval_ms = TICK_MS, .election_timeout_ms = 1000};
    static const struct ms_conf_state conf = {.member_count = 2, .members = {{.id = 1}, {.id = 2}}};

    calls = network_calls(&network);
    network.connected[2] = true;
    member_reports_init(&reports, &config, &calls);
    member_reports_set_members(&reports, &conf, now);
}

TestSuite(member_reports, .init = start);

static void run_for(uint64_t duration_ms, struct peers_activity activity)
{
    network.activity[2] = activity;
    for (uint64_t ms = 0; ms < duration_ms; ms += TICK_MS) {
        now = ms_clock_add_ms(now, TICK_MS);
        member_reports_tick(&reports, now);
        member_reports_set_own(&reports, &own, now);
    }
}

static void receive(const struct ms_member_report *report)
{
    uint8_t bytes[REPORT_CODEC_BYTES_MAX];
    const size_t len_bytes = report_codec_encode(report, bytes);

    cr_assert_eq(member_reports_handle(&reports, 2, bytes, len_bytes, now), MS_OK);
}

static const struct ms_member_health *peer(void)
{
    member_reports_publish(&reports, &status, now);
    return &status.members[1].health;
}

/* Receives reports from a clock that is offset_ms ahead, or without a time if offset_ms is 0. */
static void receive_clock(int64_t offset_ms, uint64_t duration_ms)
{
    for (uint64_t ms = 0; ms < duration_ms; ms += TICK_MS) {
        const struct ms_member_report report = {
            .wall_ms = offset_ms != 0 ? ms_clock_wall_ms() + (uint64_t)offset_ms : 0};

        run_for(TICK_MS, both);
        receive(&report);
    }
}

Test(member_reports, only_lasting_clock_skew_causes_a_warning, .init = cr_redirect_stderr)
{
    char log[2048] = "";
    const char *ahead;

    ms_log_init("raftd", MS_LOG_TEXT, MS_LOG_WARN);
    receive_clock(0, 3 * SILENCE_MS);
    receive_clock(900, 3 * SILENCE_MS);
    receive_clock(-60000, SILENCE_MS / 2); /* Delayed reports. */
    receive_clock(900, SILENCE_MS);
    receive_clock(60000, 10 * SILENCE_MS);
    (void)fclose(stderr);
    cr_assert_gt(fread(log, 1, sizeof(log) - 1, cr_get_redirected_stderr()), 0);
    ahead = strstr(log, "its_clock=ahead\n");
    cr_assert(ahead != NULL && strchr(log, '\n') > ahead && strchr(log, '\n')[1] == '\0', "%s",
              log);
}

Test(member_reports, new_raftd_knows_nothing_until_the_silence_is_long_enough)
{
    run_for(SILENCE_MS - TICK_MS, silent);
    cr_assert_eq(peer()->reachability, MS_REACHABILITY_UNKNOWN);
    run_for(TICK_MS, silent);
    cr_assert_eq(peer()->reachability, MS_UNREACHABLE);
    cr_assert_eq(peer()->heard_ns, 0);
}

Test(member_reports, member_without_a_report_is_unconfirmed)
{
    run_for(TICK_MS, both);
    cr_assert_eq(peer()->reachability, MS_REACHABLE_UNCONFIRMED);
    cr_assert_not(peer()->has_report);
}

Test(member_reports, report_expires_while_the_member_stays_reachable)
{
    run_for(TICK_MS, both);
    receive(&sample);
    cr_assert(peer()->has_report);
    cr_assert_arr_eq(&peer()->report, &sample, sizeof(sample));
    run_for(SILENCE_MS, both);
    cr_assert_eq(peer()->reachability, MS_REACHABLE_UNCONFIRMED);
    cr_assert_not(peer()->has_report);
}

Test(member_reports, frozen_member_becomes_unreachable)
{
    struct ms_instant heard;

    run_for(SILENCE_MS, both);
    receive(&sample);
    heard = now;
    run_for(SILENCE_MS, silent);
    cr_assert_eq(peer()->reachability, MS_UNREACHABLE);
    cr_assert_eq(peer()->heard_ns, heard.ns);
    cr_assert_not(peer()->has_report);
}

Test(member_reports, lost_connection_takes_effect_at_once)
{
    run_for(TICK_MS, both);
    receive(&sample);
    network.connected[2] = false;
    member_reports_lost(&reports, 2);
    cr_assert_eq(peer()->reachability, MS_UNREACHABLE);
    cr_assert_not(peer()->has_report);
}

Test(member_reports, one_way_partition_is_detected_in_each_direction)
{
    run_for(TICK_MS, both);
    run_for(SILENCE_MS, (struct peers_activity){.is_incoming_active = true});
    cr_assert_eq(peer()->reachability, MS_REACHABLE_ONE_WAY);
    cr_assert(member_reports_is_cut_off(&reports, 2, now));
    run_for(TICK_MS, both);
    cr_assert_not(member_reports_is_cut_off(&reports, 2, now));
    run_for(SILENCE_MS, (struct peers_activity){.is_outgoing_active = true});
    cr_assert_eq(peer()->reachability, MS_REACHABLE_ONE_WAY);
}

Test(member_reports, data_that_arrived_during_a_suspension_is_not_current)
{
    run_for(TICK_MS, both);
    (void)peer();
    now = ms_clock_add_ms(now, 60000);
    cr_assert_lt(status.health_expires_ns, now.ns);
    run_for(TICK_MS, both);
    receive(&sample);
    run_for(SILENCE_MS / 2, silent);
    cr_assert_eq(peer()->reachability, MS_REACHABILITY_UNKNOWN);
    cr_assert_not(peer()->has_report);
    cr_assert_gt(status.health_expires_ns, now.ns);
}

Test(member_reports, lag_is_measured_when_the_report_arrives)
{
    reports.leader = 2;
    own = (struct ms_member_report){.commit = 100, .applied = 100};
    run_for(TICK_MS, both);
    receive(&sample);
    own.commit = own.applied = 5000;
    run_for(TICK_MS, both);
    cr_assert_eq(peer()->lag, 20);
    /* This node learns from the leader's report that it lags itself. */
    receive(&(struct ms_member_report){.commit = 6000, .applied = 6000, .is_leader = 1});
    cr_assert_eq(peer()->lag, 0);
    cr_assert_eq(status.members[0].health.lag, 1000);
}

Test(member_reports, only_a_new_problem_is_sent_before_the_interval_ends)
{
    struct fake_control *sent = &network.reports[2];
    struct ms_member_report report;

    run_for(TICK_MS, both);
    cr_assert_gt(sent->len_bytes, 0);
    sent->len_bytes = 0;
    own.applied++;
    member_reports_set_own(&reports, &own, now);
    cr_assert_eq(sent->len_bytes, 0);
    own.problems = MS_PROBLEM_STALLED;
    member_reports_set_own(&reports, &own, now);
    cr_assert_eq(report_codec_decode(sent->data, sent->len_bytes, &report), MS_OK);
    cr_assert_eq(report.problems, MS_PROBLEM_STALLED);
}

Test(report_codec, fields_and_problems_of_a_later_release_are_tolerated)
{
    static const uint8_t bytes[] = {200, 3, 'a', 'b', 'c', 4, 8, 2, 0, 0, 0, 0, 1, 0, 0, 6, 1, '9'};
    struct ms_member_report report;

    cr_assert_eq(report_codec_decode(bytes, sizeof(bytes), &report), MS_OK);
    cr_assert_eq(report.problems, MS_PROBLEM_OUT_OF_SPACE | MS_PROBLEM_OTHER);
    cr_assert_str_eq(report.version, "9");
}

Test(report_codec, placement_round_trips_and_slowness_are_preserved)
{
    struct ms_member_report report = {.placement = ms_placement_of("east", 0),
                                      .is_unelectable = 1,
                                      .round_trip_count = MS_ROUND_TRIPS_MAX};
    struct ms_member_report decoded;
    uint8_t bytes[REPORT_CODEC_BYTES_MAX];

    for (uint64_t i = 0; i < MS_ROUND_TRIPS_MAX; i++) {
        report.round_trips[i] = (struct ms_round_trip){.to = UINT64_MAX - i, .time_us = i + 1};
    }
    memset(&report.slow.signals, 7, sizeof(report.slow.signals));
    memset(report.slow.source.client, 'c', MS_SLOW_NAME_BYTES - 1);
    memset(report.slow.source.prefix, 'p', MS_SLOW_NAME_BYTES - 1);
    cr_assert_eq(report_codec_decode(bytes, report_codec_encode(&report, bytes), &decoded), MS_OK);
    cr_assert_arr_eq(&decoded, &report, sizeof(report));
}

Test(report_codec, each_field_is_preserved_without_the_others)
{
    for (unsigned int tag = 0; tag <= UINT8_MAX; tag++) {
        for (size_t len_bytes = 0; len_bytes <= UINT8_MAX; len_bytes++) {
            uint8_t field[2 + UINT8_MAX] = {(uint8_t)tag, (uint8_t)len_bytes};
            uint8_t bytes[REPORT_CODEC_BYTES_MAX];
            struct ms_member_report report;
            struct ms_member_report decoded;

            memset(field + 2, 'a', len_bytes);
            if (report_codec_decode(field, 2 + len_bytes, &report) != MS_OK) {
                continue;
            }
            cr_assert_eq(report_codec_decode(bytes, report_codec_encode(&report, bytes), &decoded),
                         MS_OK);
            cr_assert_arr_eq(&decoded, &report, sizeof(report), "tag %u", tag);
        }
    }
}

Test(report_codec, malformed_reports_are_rejected)
{
    static const struct {
        uint8_t bytes[4];
        size_t len_bytes;
    } cases[] = {{{1}, 1},
                 {{200, 3, 0, 0}, 4},
                 {{1, 2, 0, 0}, 4},
                 {{6, 1, '\n'}, 3},
                 {{7, 2, 101, 0}, 4},
                 {{7, 2, 1, 1}, 4},
                 {{9, 2, 0, 0}, 4},
                 {{15, 2, 0, 0}, 4},
                 {{16, 1, '\n'}, 3},
                 {{17, 2, 0, 'a'}, 4}};
    struct ms_member_report report;

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert_eq(report_codec_decode(cases[i].bytes, cases[i].len_bytes, &report), MS_EPROTO,
                     "case %zu", i);
    }
}

/* ---- confirmation by the leader ---- */

static void start_voters(void)
{
    static const struct ms_conf_state conf = {
        .member_count = 2,
        .members = {{.id = 1, .flags = MS_CONF_VOTER}, {.id = 2, .flags = MS_CONF_VOTER}}};

    member_reports_set_members(&reports, &conf, now);
    run_for(TICK_MS, both);
}

/* Runs the leader while member 2 keeps reporting that it is healthy, and returns its decision. */
static uint32_t lead_for(uint64_t duration_ms)
{
    own.is_leader = 1;
    for (uint64_t ms = 0; ms < duration_ms; ms += TICK_MS) {
        receive(&(struct ms_member_report){0});
        run_for(TICK_MS, both);
    }
    return peer()->reachability;
}

Test(member_reports, leader_confirms_only_a_voter_that_stores_its_entries)
{
    start_voters();
    own.commit = 10;
    cr_assert_eq(lead_for(TICK_MS), MS_REACHABLE_UNCONFIRMED);
    member_reports_acknowledged(&reports, 2, 10, now);
    cr_assert_eq(lead_for(2 * SILENCE_MS), MS_REACHABLE);
    own.commit = 11;
    cr_assert_eq(lead_for(SILENCE_MS / 2), MS_REACHABLE);
    cr_assert_eq(lead_for(SILENCE_MS), MS_REACHABLE_UNCONFIRMED);
    member_reports_acknowledged(&reports, 2, 11, now);
    cr_assert_eq(lead_for(TICK_MS), MS_REACHABLE);

    own.is_leader = 0;
    run_for(TICK_MS, both);
    cr_assert_eq(lead_for(TICK_MS), MS_REACHABLE_UNCONFIRMED, "the last term proves nothing");
}

Test(member_reports, only_a_current_report_of_a_voter_says_what_others_have_applied)
{
    run_for(TICK_MS, both);
    receive(&sample);
    cr_assert(peer()->has_report && status.others_applied == 0, "member 2 is a learner");
    start_voters();
    reports.leader = 2;
    receive(&sample);
    cr_assert(peer()->has_report && status.others_applied == sample.applied);
    run_for(SILENCE_MS + TICK_MS, both);
    cr_assert(!peer()->has_report && status.others_applied == 0);
}

Test(member_reports, claim_beyond_the_leaders_commit_index_makes_nobody_lag)
{
    const struct ms_member_report ahead = {.commit = 900, .applied = 900};

    own = (struct ms_member_report){.commit = 50, .applied = 50, .is_leader = 1};
    reports.leader = 1;
    run_for(TICK_MS, both);
    receive(&ahead);
    cr_assert(peer()->has_report && status.members[0].health.lag == 0, "member 2 is a learner");
    start_voters();
    receive(&ahead);
    cr_assert(peer()->has_report && status.members[0].health.lag == 0);
    cr_assert_eq(status.others_applied, own.commit);
    receive(&(struct ms_member_report){.applied = 40, .problems = MS_PROBLEM_FORKED});
    cr_assert(peer()->has_report && status.others_applied == 0);
}

/* Receives a leader's report, and returns what this node then publishes about itself. */
static uint32_t follow(uint64_t voters_hash, uint64_t voter_set)
{
    receive(&(struct ms_member_report){
        .is_leader = 1, .voters_hash = voters_hash, .voter_set = voter_set});
    (void)peer();
    return status.members[0].health.reachability;
}

Test(member_reports, follower_counts_only_the_voters_that_the_leader_confirms)
{
    start_voters();
    cr_assert(follow(reports.voters_hash, 3) == MS_REACHABLE && !status.lacks_confirmation);
    cr_assert_eq(follow(reports.voters_hash, 2), MS_REACHABLE_UNCONFIRMED);
    (void)follow(~reports.voters_hash, 3);
    cr_assert(status.lacks_confirmation, "the leader has other voters");
    (void)follow(reports.voters_hash, 3);
    run_for(SILENCE_MS, both);
    (void)peer();
    cr_assert(status.lacks_confirmation, "the report has expired");
}

Test(member_reports, only_a_majority_of_the_voters_overrules_the_own_clock)
{
    struct ms_conf_state conf = {.member_count = 3,
                                 .members = {{.id = 1, .flags = MS_CONF_VOTER},
                                             {.id = 2, .flags = MS_CONF_VOTER},
                                             {.id = 3, .flags = MS_CONF_VOTER}}};
    const uint64_t own_ms = ms_clock_wall_ms();

    member_reports_set_members(&reports, &conf, now);
    receive_clock(60000, 2 * SILENCE_MS);
    cr_assert_eq(member_reports_wall_ms(&reports, own_ms, now), own_ms);
    reports.members[1] = reports.members[0];
    reports.members[1].id = 3;
    cr_assert_geq(member_reports_wall_ms(&reports, own_ms, now), own_ms + 60000);
    conf.members[2].flags = 0;
    member_reports_set_members(&reports, &conf, now);
    cr_assert_eq(member_reports_wall_ms(&reports, own_ms, now), own_ms);
}
