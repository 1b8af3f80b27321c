/*
 * Tests for parsing and executing admin commands, and for formatting their responses.
 */
#include <criterion/criterion.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "common/status/cluster_status.h"
#include "supervisor/admin/command.h"
#include "supervisor/admin/execute.h"

/* ---- lines ----------------------------------------------------------------------------------- */

static void feed(struct admin_input *input, const char *bytes, size_t len)
{
    size_t capacity;
    char *space = admin_input_space(input, &capacity);

    cr_assert_leq(len, capacity);
    memcpy(space, bytes, len);
    admin_input_added(input, len);
}

Test(admin_input, lines_are_split_for_any_chunk_size)
{
    static const char text[] = "status\nworkers --json\r\n\nhelp\n";
    static const char *const expected[] = {"status", "workers --json", "", "help"};

    for (size_t step = 1; step < sizeof(text); step++) {
        struct admin_input input = {0};
        size_t lines = 0;

        for (size_t at = 0; at < sizeof(text) - 1; at += step) {
            size_t left = sizeof(text) - 1 - at;
            size_t len;
            char *line;

            feed(&input, text + at, left < step ? left : step);
            while (admin_input_line(&input, &line, &len) == MS_OK) {
                cr_assert_lt(lines, 4);
                cr_assert_str_eq(line, expected[lines]);
                cr_assert_eq(len, strlen(expected[lines]));
                lines++;
            }
        }
        cr_assert_eq(lines, 4, "step %zu", step);
    }
}

Test(admin_input, oversized_line_is_rejected)
{
    struct admin_input input = {0};
    size_t capacity;
    size_t len;
    char *line;

    memset(admin_input_space(&input, &capacity), 'x', ADMIN_LINE_BYTES_MAX);
    cr_assert_eq(capacity, ADMIN_LINE_BYTES_MAX);
    admin_input_added(&input, ADMIN_LINE_BYTES_MAX);
    cr_assert_eq(admin_input_line(&input, &line, &len), MS_ERANGE);
    (void)admin_input_space(&input, &capacity);
    cr_assert_eq(capacity, 0);
}

Test(admin_input, the_longest_line_fits)
{
    struct admin_input input = {0};
    size_t capacity;
    size_t len;
    char *line;
    char *space = admin_input_space(&input, &capacity);

    memset(space, 'x', ADMIN_LINE_BYTES_MAX - 1);
    space[ADMIN_LINE_BYTES_MAX - 1] = '\n';
    admin_input_added(&input, ADMIN_LINE_BYTES_MAX);
    cr_assert_eq(admin_input_line(&input, &line, &len), MS_OK);
    cr_assert_eq(len, ADMIN_LINE_BYTES_MAX - 1);
    cr_assert_eq(admin_input_line(&input, &line, &len), MS_EAGAIN);
}

Test(admin_input, remaining_input_at_eof_is_a_line)
{
    struct admin_input input = {0};
    size_t len;
    char *line;

    cr_assert_eq(admin_input_rest(&input, &line, &len), MS_EAGAIN);
    feed(&input, "status", 6);
    cr_assert_eq(admin_input_line(&input, &line, &len), MS_EAGAIN);
    cr_assert_eq(admin_input_rest(&input, &line, &len), MS_OK);
    cr_assert_str_eq(line, "status");
    cr_assert_eq(admin_input_rest(&input, &line, &len), MS_EAGAIN);
}

/* ---- commands -------------------------------------------------------------------------------- */

static struct ms_node_status shown;
static char calls[256];

static int fake_status(void *ctx, struct v3_arena *arena, struct admin_status *out,
                       struct ms_err *err)
{
    (void)ctx;
    (void)err;
    *out = (struct admin_status){
        .worker_count = 2,
        .workers = {
            {.name = "raftd", .state = "running", .pid = 4242, .restarts = 0, .uptime_ms = 1200},
            {.name = "apid", .state = "waiting", .last_pid = 4240, .restarts = 3}}};
    return ms_cluster_status_build(&shown, arena, &out->cluster);
}

static int fake_restart(void *ctx, const char *worker, struct ms_err *err)
{
    (void)ctx;
    if (strcmp(worker, "raftd") != 0) {
        return ms_err_set(err, MS_ENOENT, 0, "unknown worker \"%.64s\"", worker);
    }
    (void)strcat(calls, "restart ");
    return MS_OK;
}

static void fake_set_log_level(void *ctx, enum ms_log_level level)
{
    (void)ctx;
    (void)strcat(calls, ms_log_level_name(level));
}

static void fake_stop(void *ctx)
{
    (void)ctx;
    (void)strcat(calls, "stop");
}

static const struct admin_actions actions = {
    .get_status = fake_status,
    .restart = fake_restart,
    .set_log_level = fake_set_log_level,
    .stop = fake_stop,
};

static char *last;

static void expect_form(void)
{
    cr_assert_not_null(last);
    cr_assert(strlen(last) >= 2 && strcmp(last + strlen(last) - 2, "\n\n") == 0,
              "no empty line at the end of \"%s\"", last);
    cr_assert_eq(strstr(last, "\n\n"), last + strlen(last) - 2, "an empty line inside");
}

static int execute(const char *text, struct admin_request *request)
{
    char line[ADMIN_LINE_BYTES_MAX + 1];

    free(last);
    last = NULL;
    (void)snprintf(line, sizeof(line), "%s", text);
    return admin_execute(line, strlen(line), &actions, NULL, &last, request);
}

static char *run(const char *text)
{
    struct admin_request request;

    cr_assert_eq(execute(text, &request), MS_OK, "%s", text);
    expect_form();
    return last;
}

static void expect_error(const char *text, const char *part)
{
    char *response = run(text);

    cr_assert_eq(strncmp(response, "error: ", 7), 0, "%s: %s", text, response);
    cr_assert_not_null(strstr(response, part), "%s: %s", text, response);
    cr_assert_eq(strchr(response, '\n'), response + strlen(response) - 2, "more than one line");
}

Test(admin_execute, invalid_commands_get_one_error_line)
{
    expect_error("", "no command");
    expect_error("   \t ", "no command");
    expect_error("--json", "no command");
    expect_error("frobnicate", "unknown command \"frobnicate\"");
    expect_error("STATUS", "unknown command");
    expect_error("status now", "usage: status");
    expect_error("restart", "usage: restart WORKER");
    expect_error("restart raftd storaged", "usage: restart WORKER");
    expect_error("restart nobody", "unknown worker \"nobody\"");
    expect_error("log-level loud", "use debug, info, warn or error");
    expect_error("reload now", "usage: reload");
    expect_error("status\x01", "printable");
    expect_error("st\xc3\xa4tus", "printable");
    expect_error("GET / HTTP/1.1", "unknown command \"GET\"");
    expect_error("a b c d e f g h i j k l m n o p q", "maximum 16 words");
    cr_assert_str_eq(calls, "", "invalid commands must have no effect");
}

Test(admin_execute, long_unknown_command_is_truncated)
{
    char line[ADMIN_LINE_BYTES_MAX];

    memset(line, 'x', sizeof(line));
    line[sizeof(line) - 1] = '\0';
    cr_assert_lt(strlen(run(line)), 200);
}

Test(admin_execute, commands_invoke_their_actions)
{
    cr_assert_str_eq(run("restart raftd"), "restarting\n\n");
    cr_assert_str_eq(run("--json log-level debug"), "{\"ok\":true}\n\n");
    cr_assert_str_eq(run(" stop "), "stopping\n\n");
    cr_assert_str_eq(calls, "restart debugstop");
}

Test(admin_execute, reset_root_rejects_a_password_without_repeating_it)
{
    expect_error("auth reset-root hunter2", "not a supported password hash");
    cr_assert_null(strstr(run("auth reset-root hunter2"), "hunter2"));
}

Test(admin_execute, help_lists_the_commands)
{
    static const char *const names[] = {"status",
                                        "workers",
                                        "restart WORKER",
                                        "log-level LEVEL",
                                        "reload",
                                        "member list",
                                        "member add [ID] URL [--learner]",
                                        "member promote MEMBER",
                                        "member update MEMBER URL",
                                        "member remove MEMBER",
                                        "leader",
                                        "leader transfer [MEMBER]",
                                        "member replace MEMBER [URL]",
                                        "events [--since TIME]",
                                        "snapshot",
                                        "backup --descriptor [--local]",
                                        "archive INDEX [--local]",
                                        "auth reset-root HASH",
                                        "auth ensure-root HASH",
                                        "stop",
                                        "help"};
    json_t *parsed;

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        cr_assert_not_null(strstr(run("help"), names[i]));
    }
    parsed = json_loads(run("help --json"), 0, NULL);
    cr_assert_eq(json_array_size(json_object_get(parsed, "commands")),
                 sizeof(names) / sizeof(names[0]));
    json_decref(parsed);
}

/* ---- members --------------------------------------------------------------------------------- */

Test(admin_member, arguments_are_parsed_into_requests)
{
    static const struct {
        const char *line;
        uint32_t operation;
        node_id id;
        const char *url;
    } rows[] = {
        {"member add 4 http://127.0.0.1:1", MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:1"},
        {"member add 4 http://127.0.0.1:1/", MS_MEMBER_ADD_VOTER, 4, "http://127.0.0.1:1"},
        {"member add 4 http://h:1 --learner", MS_MEMBER_ADD_LEARNER, 4, "http://h:1"},
        {"member add --learner 4 http://h:1", MS_MEMBER_ADD_LEARNER, 4, "http://h:1"},
        {"member add http://h:1 --learner", MS_MEMBER_ADD_LEARNER, 0, "http://h:1"},
        {"member remove 8e9e05c52164694d", MS_MEMBER_REMOVE, UINT64_C(0x8e9e05c52164694d), ""},
        {"member promote 9223372036854775807", MS_MEMBER_PROMOTE, INT64_MAX, ""},
        {"member remove 1", MS_MEMBER_REMOVE, 1, ""},
        {"member update 2 http://[::1]:7", MS_MEMBER_UPDATE_URL, 2, "http://[::1]:7"},
        {"leader transfer 3", MS_MEMBER_TRANSFER, 3, ""},
        {"leader transfer", MS_MEMBER_TRANSFER, 0, ""},
    };

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct admin_request request;

        cr_assert_eq(execute(rows[i].line, &request), MS_EAGAIN, "%s", rows[i].line);
        cr_assert_not(request.json);
        cr_assert_eq(request.member.header.operation, rows[i].operation, "%s", rows[i].line);
        cr_assert_eq(request.member.header.id, rows[i].id, "%s", rows[i].line);
        cr_assert_str_eq(request.member.peer_url, rows[i].url);
    }
    cr_assert_str_eq(calls, "", "parsing a request must not run any action");
}

Test(admin_member, invalid_arguments_are_rejected)
{
    expect_error("member", "usage: member list | member add [ID] URL [--learner] | member promote");
    expect_error("member join", "usage: member list");
    expect_error("member list 1", "usage: member list");
    expect_error("member add", "usage: ");
    expect_error("member add 4", "missing peer URL");
    expect_error("member add 4 --learner", "missing peer URL");
    expect_error("member add http://h:1 4", "invalid member id \"http://h:1\"");
    expect_error("member add 0 http://h:1", "invalid member id \"0\"");
    expect_error("member add 18446744073709551614 http://h:1", "invalid member id");
    expect_error("member add -1 http://h:1", "invalid member id");
    expect_error("member add 4 ftp://h:1", "invalid peer URL \"ftp://h:1\"");
    expect_error("member add 4 http://h:1 voter", "unexpected argument \"voter\"");
    expect_error("member promote --learner", "no member has the name or id \"--learner\"");
    expect_error("member remove", "usage: ");
    expect_error("member remove 1 2", "usage: ");
    expect_error("leader transfer one", "no member has the name or id \"one\"");
    expect_error("leader 1", "usage: leader | leader transfer [MEMBER]");
}

static const char *response_to(const char *line, enum ms_member_code code, const char *text)
{
    struct admin_request request;

    cr_assert_eq(execute(line, &request), MS_EAGAIN);
    last = admin_member_response(&request, code, UINT64_C(0xfedcba9876543210), text);
    expect_form();
    return last;
}

Test(admin_member, results_are_formatted)
{
    static const char add[] = "member add 4 http://h:1";

    cr_assert_str_eq(response_to(add, MS_MEMBER_OK, ""), "added\n\n");
    cr_assert_str_eq(response_to(add, MS_MEMBER_OK, "it is one already"), "it is one already\n\n");
    cr_assert_str_eq(response_to("--json member remove 4", MS_MEMBER_OK, "x"), "{\"ok\":true}\n\n");
    cr_assert_str_eq(response_to("member add http://h:1", MS_MEMBER_OK, ""),
                     "member 18364758544493064720 added\n\n");
    cr_assert_str_eq(response_to("--json member add http://h:1", MS_MEMBER_OK, ""),
                     "{\"ok\":true,\"id\":\"18364758544493064720\"}\n\n");
    cr_assert_str_eq(response_to("leader transfer", MS_MEMBER_OK, ""),
                     "leadership transferred\n\n");
    cr_assert_str_eq(response_to(add, MS_MEMBER_CONFLICT, "member 4 is http://h:2"),
                     "error: member 4 is http://h:2\n\n");
    cr_assert_str_eq(response_to(add, MS_MEMBER_NO_LEADER, ""),
                     "error: no leader; the request was not executed\n\n");
    cr_assert_str_eq(response_to(add, MS_MEMBER_UNKNOWN, ""), "error: the outcome is unknown\n\n");
    cr_assert_str_eq(response_to(add, (enum ms_member_code)99, ""),
                     "error: the outcome is unknown\n\n");
    cr_assert_str_eq(response_to(add, MS_MEMBER_INVALID, "two\n\nlines\x80"),
                     "error: two??lines?\n\n");
}

/* ---- snapshots and backups ------------------------------------------------------------------- */

Test(admin_backup_words, arguments_are_parsed_into_requests)
{
    struct admin_request request;

    memset(&request, 0xff, sizeof(request));
    cr_assert_eq(execute("snapshot", &request), MS_EAGAIN);
    cr_assert(request.kind == ADMIN_REQUEST_SNAPSHOT && !request.json);
    memset(&request, 0xff, sizeof(request));
    cr_assert_eq(execute("backup --descriptor --json", &request), MS_EAGAIN);
    cr_assert(request.kind == ADMIN_REQUEST_BACKUP && request.json && !request.local);
    memset(&request, 0xff, sizeof(request));
    cr_assert_eq(execute("backup --local --descriptor", &request), MS_EAGAIN);
    cr_assert(request.kind == ADMIN_REQUEST_BACKUP && request.local);
    cr_assert_str_eq(calls, "", "parsing a request must not run any action");
}

Test(admin_backup_words, invalid_arguments_are_rejected)
{
    expect_error("snapshot now", "usage: snapshot");
    expect_error("backup", "usage: backup --descriptor [--local]");
    expect_error("backup --local", "run \"metastorectl backup FILE\"");
    expect_error("backup /a", "run \"metastorectl backup FILE\"");
    expect_error("backup /a --descriptor", "run \"metastorectl backup FILE\"");
}

/* ---- reload ---------------------------------------------------------------------------------- */

Test(admin_reload, is_asynchronous_and_formats_its_result)
{
    struct admin_request request;

    cr_assert_eq(execute("--json reload", &request), MS_EAGAIN);
    cr_assert_eq(request.kind, ADMIN_REQUEST_RELOAD);
    cr_assert(request.json);
    last = admin_execute_reloaded(true, NULL, "port waits");
    cr_assert_str_eq(last, "{\"ok\":true}\n\n");
    free(last);
    last = admin_execute_reloaded(false, NULL, "");
    cr_assert_str_eq(last, "reloaded\n\n");
    free(last);
    last = admin_execute_reloaded(false, NULL, "port waits");
    cr_assert_str_eq(last, "reloaded; port waits\n\n");
    free(last);
    last = admin_execute_reloaded(true, "apid:\n\nno", "port waits");
    cr_assert_str_eq(last, "error: apid:??no; port waits\n\n");
    expect_form();
}

/* ---- status ---------------------------------------------------------------------------------- */

static void show_a_leader(void)
{
    shown = (struct ms_node_status){
        .id = 1,
        .storage = MS_STORAGE_MEMORY,
        .now = {.ns = 5000000000},
        .raft =
            {.self = 1,
             .leader = 1,
             .term = 2,
             .commit = 9,
             .role = MS_RAFT_LEADER,
             .health_expires_ns = 6000000000,
             .member_count = 1,
             .members = {{.id = 1, .role = MS_MEMBER_VOTER, .peer_url = "http://127.0.0.1:9021"}}},
        .first_index = 1,
        .last_index = 9,
        .applied = 9,
        .snapshot_index = 0,
        .revision = 7,
    };
    shown.raft.members[0].health =
        (struct ms_member_health){.heard_ns = 4900000000,
                                  .reachability = MS_REACHABLE,
                                  .has_report = 1,
                                  .report = {.applied = 9, .size_bytes = 1536, .version = "1.2.3"}};
}

#define NO_PLACEMENT \
    "\"zone\":null,\"leader_priority\":1,\"leader_backoff_seconds\":0,\"round_trips\":[],\"next_step\":null"
#define FIRST_MEMBER_HEALTH                                                                     \
    "\"is_leader\":true,\"reachability\":\"reachable\",\"last_heard_ms\":0,\"can_serve\":true," \
    "\"problems\":[],\"applied\":9,\"lag\":0,\"version\":\"1.2.3\",\"size_bytes\":1536," NO_PLACEMENT

Test(admin_status, json_has_exactly_the_documented_shape, .init = show_a_leader)
{
    cr_assert_str_eq(
        run("status --json"),
        "{\"health\":{\"state\":\"healthy\","
        "\"summary\":\"healthy: the cluster cannot tolerate a voter failure\",\"reasons\":[],"
        "\"voters\":1,\"voters_healthy\":1,\"members_unreachable\":0,\"failure_tolerance\":0,"
        "\"zones\":[],\"notes\":[],\"slow\":[]},"
        "\"node\":{\"id\":1,\"state\":\"leader\",\"leader\":1,\"term\":2,\"first_index\":1,"
        "\"last_index\":9,\"commit\":9,\"applied\":9,\"snapshot_index\":0,\"revision\":7,"
        "\"storage\":\"memory\",\"cluster_version\":0,\"max_cluster_version\":0,\"auth_enabled\":false,"
        "\"history\":{\"first_revision\":1,\"start_seconds\":null,\"size_bytes\":0,"
        "\"limit_bytes\":null,\"early_compaction_seconds\":null}},"
        "\"workers\":[{\"name\":\"raftd\",\"pid\":4242,"
        "\"state\":\"running\",\"restarts\":0,\"uptime_ms\":1200},{\"name\":\"apid\",\"pid\":4240,"
        "\"state\":\"waiting\",\"restarts\":3,\"uptime_ms\":0}],\"members\":[{\"id\":1,"
        "\"peer_url\":\"http://127.0.0.1:9021\",\"role\":\"voter\",\"name\":\"\"," FIRST_MEMBER_HEALTH
        "}],"
        "\"listeners\":{\"clients\":[],\"peers\":[],\"metrics\":[]}}\n\n");
    cr_assert_str_eq(run("--json workers"),
                     "[{\"name\":\"raftd\",\"pid\":4242,\"state\":\"running\",\"restarts\":0,"
                     "\"uptime_ms\":1200},{\"name\":\"apid\",\"pid\":4240,\"state\":\"waiting\","
                     "\"restarts\":3,\"uptime_ms\":0}]\n\n");
}

Test(admin_status, full_or_stalled_disk_is_reported, .init = show_a_leader)
{
    cr_assert_not_null(strstr(run("status"), "disk         ok\n"));
    shown.raft.log_full = 1;
    cr_assert_not_null(strstr(run("status --json"), "\"disk\":\"full\""));
    shown.raft.log_stalled = 1;
    cr_assert_not_null(strstr(run("status --json"), "\"disk\":\"stalled\""));
    cr_assert_not_null(strstr(run("status"), "disk         stalled\n"));
}

Test(admin_status, stalled_quorum_is_reported, .init = show_a_leader)
{
    shown.raft.quorum_stalled = 1;
    cr_assert_not_null(strstr(run("status --json"), "\"quorum\":\"stalled\""));
    cr_assert_not_null(strstr(run("status"), "quorum       stalled"));
}

Test(admin_status, text_is_aligned, .init = show_a_leader)
{
    cr_assert_str_eq(run("workers"), "WORKER            PID  STATE      RESTARTS    UPTIME\n"
                                     "raftd            4242  running           0      1.2s\n"
                                     "apid                -  waiting           3         -\n\n");
    cr_assert_not_null(strstr(run("status"), "state        leader\n"));
    cr_assert_not_null(strstr(run("status"), "log          1 to 9\n"));
    cr_assert_eq(strstr(run("status"), "cluster      healthy: "), last);
    cr_assert_not_null(strstr(run("status"), "1       voter  http://127.0.0.1:9021  (unstarted)"));
}

Test(admin_status, expired_information_is_not_shown, .init = show_a_leader)
{
    shown.now.ns = shown.raft.health_expires_ns;
    cr_assert_eq(strstr(run("status"), "cluster      unknown: raftd on this node"), last);
    cr_assert_not_null(strstr(last, "state        unknown\nleader       none\n"));
    cr_assert_not_null(strstr(last, "no      unknown  1.1s        -    -        -\n"), "%s", last);
}

Test(admin_status, member_list_and_leader_output, .init = show_a_leader)
{
    shown.raft.members[1] =
        (struct ms_status_member){.id = 3, .role = MS_MEMBER_LEARNER, .peer_url = "http://h:1"};
    shown.raft.member_count = 2;
    strcpy(shown.raft.members[0].name, "db1");
    shown.raft.members[1].health.reachability = MS_UNREACHABLE;
    shown.raft.members[1].health.heard_ns = 1000000000;
    cr_assert_str_eq(
        run("member list"),
        "MEMBER  ROLE     PEER URL               NAME         LEADER  HEALTH       LAST HEARD  LAG  VERSION  SIZE\n"
        "1       voter    http://127.0.0.1:9021  db1          yes     ok           0ms         0    1.2.3    1.5KiB\n"
        "3       learner  http://h:1             (unstarted)  no      unreachable  4.0s        -    -        -\n"
        "tolerance    0 more failures\n\n");
    cr_assert_str_eq(
        run("--json member list"),
        "[{\"id\":1,\"peer_url\":\"http://127.0.0.1:9021\",\"role\":\"voter\",\"name\":\"db1\"," FIRST_MEMBER_HEALTH
        ",\"cluster_failure_tolerance\":0},"
        "{\"id\":3,\"peer_url\":\"http://h:1\",\"role\":\"learner\",\"name\":\"\","
        "\"is_leader\":false,\"reachability\":\"unreachable\",\"last_heard_ms\":4000,"
        "\"can_serve\":null,\"problems\":[],\"applied\":null,\"lag\":null,\"version\":null,"
        "\"size_bytes\":null," NO_PLACEMENT ",\"cluster_failure_tolerance\":0}]\n\n");
    cr_assert_str_eq(run("leader"), "leader       1\nterm         2\n\n");
    cr_assert_str_eq(run("leader --json"), "{\"leader\":1,\"term\":2}\n\n");
    shown.raft.leader = 0;
    cr_assert_str_eq(run("leader"), "leader       none\nterm         2\n\n");
    cr_assert_str_eq(run("leader --json"), "{\"leader\":0,\"term\":2}\n\n");
}

Test(admin_status, raft_states_are_named)
{
    static const struct {
        uint32_t role;
        const char *json;
    } cases[] = {{MS_RAFT_NONE, "\"state\":\"starting\""},
                 {MS_RAFT_FOLLOWER, "\"state\":\"follower\""},
                 {MS_RAFT_PRE_CANDIDATE, "\"state\":\"pre-candidate\""},
                 {MS_RAFT_CANDIDATE, "\"state\":\"candidate\""},
                 {77, "\"state\":\"unknown\""}};

    show_a_leader();
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        shown.raft.role = cases[i].role;
        cr_assert_not_null(strstr(run("--json status"), cases[i].json));
    }
}

/*
 * raftd writes the status page. Garbage from a faulty raftd may produce wrong output but must not
 * crash the supervisor.
 */
Test(admin_status, tolerates_garbage_in_status_page)
{
    static const int fillings[] = {0xff, 'x', '\n', '"', 0x80};

    show_a_leader();
    for (size_t i = 0; i < sizeof(fillings) / sizeof(fillings[0]); i++) {
        json_t *parsed;

        memset(&shown.raft, fillings[i], sizeof(shown.raft));
        shown.raft.member_count = MS_STATUS_MEMBERS_MAX; /* as ms_status_page_read() ensures */
        (void)run("status");
        parsed = json_loads(run("--json status"), 0, NULL);
        cr_assert_eq(json_array_size(json_object_get(parsed, "members")), MS_STATUS_MEMBERS_MAX);
        json_decref(parsed);
    }
}
