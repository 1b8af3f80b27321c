/*
 * Tests a real supervisor with fake workers: startup, crashes, restarts, shutdown and the admin
 * socket.
 */
#include <criterion/criterion.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/exit_codes.h"
#include "common/os/pidfd.h"
#include "supervisor/admin/admin.h"
#include "tests/support/seed.h"
#include "tests/unit/supervisor/fake_node.h"

static struct fake_node node;

static void set_up(void)
{
    fake_node_set_up(&node);
}

static void clean_up(void)
{
    fake_node_clean_up(&node);
}

static void start(const char *const *arguments, const char *const *environment)
{
    cr_assert(fake_node_start(&node, arguments, environment, false));
}

static void start_ready(const char *const *arguments, const char *const *environment)
{
    start(arguments, environment);
    fake_node_wait_ready(&node);
}

static void stop(void)
{
    fake_node_signal(&node, SIGTERM);
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_OK, "%s", fake_node_log(&node));
}

static void kill_worker(const char *worker, int signo)
{
    int64_t pid = fake_node_worker(&node, worker, "pid");

    cr_assert_gt(pid, 0, "%s has no process", worker);
    cr_assert_eq(kill((pid_t)pid, signo), 0);
}

#define ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})

TestSuite(supervisor, .init = set_up, .fini = clean_up, .timeout = 120);

Test(supervisor, stops_workers_in_order_and_exits_0)
{
    const char *api;
    const char *raft;
    const char *store;
    struct stat found;

    start_ready(NULL, NULL);
    cr_assert_eq(stat(node.admin_path, &found), 0);
    cr_assert_eq(found.st_mode & 0777, 0600);
    stop();
    fake_node_wait_notify(&node, "STOPPING=1");
    api = strstr(fake_node_log(&node), "msg=\"worker stopped\" worker=apid");
    raft = strstr(fake_node_log(&node), "msg=\"worker stopped\" worker=raftd");
    store = strstr(fake_node_log(&node), "msg=\"worker stopped\" worker=storaged");
    cr_assert(api != NULL && raft != NULL && store != NULL, "%s", fake_node_log(&node));
    cr_assert(api < raft && raft < store, "%s", fake_node_log(&node));
    cr_assert_neq(stat(node.admin_path, &found), 0, "the admin socket was not removed");
}

Test(supervisor, killed_worker_restarts_immediately_with_new_links)
{
    static const char *const workers[] = {"raftd", "storaged", "apid"};

    start_ready(NULL, NULL);
    for (size_t i = 0; i < 3; i++) {
        kill_worker(workers[i], i == 1 ? SIGALRM : SIGKILL);
        /*
         * A fake apid reports READY only after it has exchanged messages with both raftd and
         * storaged.
         */
        fake_node_wait_restarts(&node, workers[i], 1);
    }
    cr_assert(fake_node_log_has(&node, "peer=storaged end=2"), "%s", fake_node_log(&node));
    cr_assert_not(fake_node_log_has(&node, "worker will restart after a delay"), "%s",
                  fake_node_log(&node));
    stop();
}

Test(supervisor, external_kills_do_not_count_toward_restart_limit)
{
    static const char *const workers[] = {"raftd", "storaged", "apid"};
    uint64_t random = test_seed("kills_from_outside_are_never_too_many");
    bool killed[3] = {false};

    start_ready(ARGUMENTS("--restart-intensity", "1"), NULL);
    for (int i = 0; i < 60; i++) {
        size_t victim = test_random_below(&random, 3);

        int64_t pid = fake_node_worker(&node, workers[victim], "pid");

        /* The worker might have no process, because it is waiting to be restarted. */
        if (pid > 0) {
            (void)kill((pid_t)pid, SIGKILL);
            killed[victim] = true;
        }
    }
    for (size_t i = 0; i < 3; i++) {
        if (killed[i]) {
            fake_node_wait_restarts(&node, workers[i], 1);
        }
    }
    stop();
}

Test(supervisor, repeated_crashes_stop_node_with_status_3)
{
    struct ms_instant began = ms_clock_now();

    start(ARGUMENTS("--restart-intensity", "3"), ARGUMENTS("FAKE_RAFTD=exit:70"));
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_RESTART_LIMIT, "%s", fake_node_log(&node));
    cr_assert_geq(ms_clock_elapsed_ms(began, ms_clock_now()), 10 + 20 + 40,
                  "restarts were not delayed");
    cr_assert(fake_node_log_has(&node, "worker restart limit reached"), "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "cause=\"exit status 70\""), "%s", fake_node_log(&node));
}

Test(supervisor, crash_signals_count_toward_restart_limit)
{
    /*
     * The test uses SIGABRT to represent all crash signals, because sanitizers intercept the other
     * crash signals.
     */
    start_ready(ARGUMENTS("--restart-intensity", "2"), NULL);
    for (int64_t i = 1; i <= 2; i++) {
        kill_worker("storaged", SIGABRT);
        fake_node_wait_restarts(&node, "storaged", i);
    }
    kill_worker("storaged", SIGABRT);
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_RESTART_LIMIT, "%s", fake_node_log(&node));
    /* The other workers write this line, so it is certain to exist only once they have stopped. */
    cr_assert(fake_node_log_has(&node, "peer=storaged end=3"), "%s", fake_node_log(&node));
}

Test(supervisor, worker_that_cannot_run_stops_node_with_status_1)
{
    start(NULL, ARGUMENTS("FAKE_STORAGED=exit:1"));
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_CANNOT_RUN, "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "worker cannot run"), "%s", fake_node_log(&node));
    cr_assert_not(fake_node_log_has(&node, "worker will restart after a delay"), "%s",
                  fake_node_log(&node));
}

/*
 * Loading a large state can take arbitrarily long, so the service manager's timeout must be
 * extended.
 */
Test(supervisor, slow_startup_extends_service_timeout)
{
    char variable[128];
    char file[96];

    (void)snprintf(file, sizeof(file), "%s/done", node.base);
    (void)snprintf(variable, sizeof(variable), "FAKE_STORAGED=busy:%s", file);
    start(ARGUMENTS("--liveness-deadline", "100"), ARGUMENTS(variable));
    fake_node_wait_notify(&node, "EXTEND_TIMEOUT_USEC=");
    cr_assert_eq(mkdir(file, 0700), 0);
    fake_node_wait_notify(&node, "READY=1");
    stop();
}

/*
 * A worker that was suspended with SIGSTOP stops responding, so it is replaced. The worker is not
 * at fault, so the replacement does not count toward the restart limit.
 */
Test(supervisor, suspended_worker_is_replaced_without_counting_as_crash)
{
    start_ready(ARGUMENTS("--liveness-deadline", "300", "--restart-intensity", "0"), NULL);
    kill_worker("raftd", SIGSTOP);
    fake_node_wait_restarts(&node, "raftd", 1);
    cr_assert(fake_node_log_has(&node, "cause=\"suspended, then killed\""), "%s",
              fake_node_log(&node));
    stop();
}

/*
 * A worker that is suspended during startup must be replaced long before the startup deadline
 * expires. That deadline is very long, because it must allow for replaying a large log.
 */
Test(supervisor, worker_suspended_during_startup_is_replaced)
{
    start_ready(ARGUMENTS("--liveness-deadline", "300", "--restart-intensity", "0"),
                ARGUMENTS("FAKE_STORAGED=freeze"));
    cr_assert(fake_node_log_has(&node, "worker was suspended during startup"), "%s",
              fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "cause=\"suspended, then killed\""), "%s",
              fake_node_log(&node));
    stop();
}

Test(supervisor, unresponsive_worker_is_aborted_and_counts_as_crash)
{
    start(ARGUMENTS("--liveness-deadline", "300", "--restart-intensity", "1"),
          ARGUMENTS("FAKE_APID=mute"));
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_RESTART_LIMIT, "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "cause=\"unresponsive, signal 6\""), "%s",
              fake_node_log(&node));
}

Test(supervisor, overloaded_apid_is_not_replaced)
{
    char variable[128];
    char file[96];

    (void)snprintf(file, sizeof(file), "%s/done", node.base);
    (void)snprintf(variable, sizeof(variable), "FAKE_APID=overloaded:%s", file);
    start_ready(ARGUMENTS("--liveness-deadline", "500"), ARGUMENTS(variable));
    /* Each of these replacements shows that a whole deadline has passed. */
    kill_worker("raftd", SIGSTOP);
    fake_node_wait_restarts(&node, "raftd", 1);
    kill_worker("storaged", SIGSTOP);
    fake_node_wait_restarts(&node, "storaged", 1);
    cr_assert_not(fake_node_log_has(&node, "killing it\" worker=apid"), "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "killing it\" worker=raftd"), "%s", fake_node_log(&node));
    cr_assert_eq(mkdir(file, 0700), 0);
    stop();
}

Test(supervisor, worker_reported_by_sibling_is_replaced)
{
    start_ready(NULL, ARGUMENTS("FAKE_APID=accuse"));
    fake_node_wait_restarts(&node, "storaged", 1);
    cr_assert(fake_node_log_has(&node, "a message of 7 bytes"), "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "cause=\"protocol violation, signal 6\""), "%s",
              fake_node_log(&node));
    stop();
}

Test(supervisor, control_protocol_violation_counts_as_crash)
{
    start(ARGUMENTS("--restart-intensity", "1"), ARGUMENTS("FAKE_RAFTD=liar"));
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_RESTART_LIMIT, "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "unexpected READY"), "%s", fake_node_log(&node));
}

Test(supervisor, no_worker_outlives_the_supervisor)
{
    static const char *const workers[] = {"raftd", "storaged", "apid", "apid-1"};
    int pidfds[4];

    start_ready(ARGUMENTS("--api-workers", "2"), NULL);
    for (size_t i = 0; i < 4; i++) {
        pidfds[i] = ms_pidfd_open((pid_t)fake_node_worker(&node, workers[i], "pid"));
        cr_assert_geq(pidfds[i], 0);
    }
    fake_node_signal(&node, SIGKILL);
    cr_assert_eq(fake_node_wait_exit(&node), 128 + SIGKILL);
    for (size_t i = 0; i < 4; i++) {
        struct pollfd wait = {.fd = pidfds[i], .events = POLLIN};

        cr_assert_eq(poll(&wait, 1, FAKE_NODE_DEADLINE_MS), 1, "%s is still running", workers[i]);
        (void)close(pidfds[i]);
    }
    /*
     * The next supervisor finds the data directory unlocked and a stale admin socket left behind.
     */
    start_ready(NULL, NULL);
    cr_assert_eq(fake_node_worker(&node, "raftd", "restarts"), 0);
    stop();
}

Test(supervisor, second_stop_signal_skips_deadlines)
{
    struct ms_instant began;

    start_ready(NULL, ARGUMENTS("FAKE_STORAGED=stubborn"));
    fake_node_signal(&node, SIGTERM);
    fake_node_wait_notify(&node, "STOPPING=1");
    /*
     * Wait before the second signal, because the supervisor ignores a stop signal that arrives
     * within 500 ms of the first.
     */
    (void)usleep(600000);
    began = ms_clock_now();
    fake_node_signal(&node, SIGINT);
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_OK, "%s", fake_node_log(&node));
    cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), 5000, "waited for the deadline");
}

Test(supervisor, worker_that_does_not_drain_is_killed)
{
    start_ready(ARGUMENTS("--request-timeout", "100"), ARGUMENTS("FAKE_APID=stubborn"));
    stop();
    cr_assert(fake_node_log_has(&node, "worker did not stop in time"), "%s", fake_node_log(&node));
}

Test(supervisor, reloads_on_sighup)
{
    start_ready(NULL, NULL);
    fake_node_signal(&node, SIGHUP);
    fake_node_wait_notify(&node, "RELOADING=1\nMONOTONIC_USEC=");
    fake_node_wait_notify(&node, "READY=1");
    stop();
    cr_assert(fake_node_log_has(&node, "storaged msg=\"reloaded\""), "%s", fake_node_log(&node));
}

Test(supervisor, reload_reports_worker_that_rejected_it)
{
    char config[128];
    FILE *file;

    (void)snprintf(config, sizeof(config), "%s/config.ini", node.base);
    file = fopen(config, "w");
    cr_assert_not_null(file);
    (void)fclose(file);
    start_ready(ARGUMENTS("--config", config), ARGUMENTS("FAKE_APID=picky"));
    cr_assert_str_eq(fake_node_admin(&node, "reload"),
                     "error: apid keeps its previous configuration: not to my??taste");
    fake_node_wait_notify(&node, "RELOADING=1");
    fake_node_wait_notify(&node, "READY=1");
    file = fopen(config, "w");
    cr_assert_not_null(file);
    (void)fputs("id = 1\nrequest-timeout = 17s\nhistory = 4\nmax-request-bytes = 1000\n", file);
    (void)fclose(file);
    cr_assert_not_null(
        strstr(fake_node_admin(&node, "reload"),
               "taste; these options take effect only after a restart: request-timeout, "
               "max-request-bytes"),
        "%s", fake_node_admin(&node, "reload"));
    stop();
    cr_assert(fake_node_log_has(&node, "storaged msg=\"reloaded\" history=4"), "%s",
              fake_node_log(&node));
}

Test(supervisor, reload_reports_worker_that_died)
{
    start_ready(NULL, ARGUMENTS("FAKE_RAFTD=dies-of-reload"));
    cr_assert_str_eq(fake_node_admin(&node, "reload"), "error: raftd died before it responded");
    fake_node_wait_restarts(&node, "raftd", 1);
    stop();
}

/* The signal arrives before the configuration is loaded. */
Test(supervisor, early_signal_causes_graceful_shutdown)
{
    start(NULL, ARGUMENTS("FAKE_NODE=early-sigterm"));
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_OK, "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "reason=SIGTERM"), "%s", fake_node_log(&node));
}

/*
 * The supervisor must notice and kill a suspended worker during shutdown, although it sends no
 * pings then. It must not wait out the long timeout that lets workers flush their data.
 */
Test(supervisor, worker_suspended_during_shutdown_is_killed_early)
{
    struct ms_instant began;

    start_ready(ARGUMENTS("--liveness-deadline", "500"), ARGUMENTS("FAKE_STORAGED=freeze-on-stop"));
    began = ms_clock_now();
    stop();
    cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), 5000, "waited for the deadline");
    cr_assert(fake_node_log_has(&node, "worker was suspended during shutdown"), "%s",
              fake_node_log(&node));
}

Test(supervisor, sends_watchdog_keepalive_while_healthy)
{
    start_ready(NULL, ARGUMENTS("WATCHDOG_USEC=100000"));
    for (int i = 0; i < 3; i++) {
        fake_node_wait_notify(&node, "WATCHDOG=1");
    }
    stop();
}

Test(supervisor, second_start_fails_on_data_dir_lock)
{
    struct fake_node second;
    char part[64];

    start_ready(NULL, NULL);
    second = node; /* Use the same data directory. */
    cr_assert(fake_node_start(&second, NULL, NULL, false));
    cr_assert_eq(fake_node_wait_exit(&second), MS_EXIT_CANNOT_RUN);
    (void)snprintf(part, sizeof(part), "is locked by pid %d", (int)node.pid);
    cr_assert(fake_node_log_has(&node, part), "%s", fake_node_log(&node));
    stop();
}

#if !MS_ROCKSDB
Test(supervisor, engines_missing_from_build_are_rejected)
{
    start(ARGUMENTS("--storage", "rocksdb"), NULL);
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_CANNOT_RUN);
    start(ARGUMENTS("--raft-log", "rocksdb"), NULL);
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_CANNOT_RUN);
    cr_assert(fake_node_log_has(&node, "this build does not include RocksDB"), "%s",
              fake_node_log(&node));
}
#endif

/* ---- admin socket ---------------------------------------------------------------------------- */

Test(supervisor, admin_restarts_and_stops)
{
    start_ready(NULL, NULL);
    cr_assert_str_eq(fake_node_admin(&node, "restart raftd"), "restarting");
    fake_node_wait_restarts(&node, "raftd", 1);
    cr_assert_str_eq(fake_node_admin(&node, "restart nobody"),
                     "error: unknown worker \"nobody\"; run \"workers\" to list them");
    cr_assert_str_eq(fake_node_admin(&node, "log-level debug"), "set");
    cr_assert_str_eq(fake_node_admin(&node, "--json stop"), "{\"ok\":true}");
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_OK, "%s", fake_node_log(&node));
}

Test(supervisor, admin_survives_garbage_and_floods)
{
    static char flood[1 << 20];
    char response[256] = "";
    int fds[ADMIN_CLIENTS_MAX];
    ssize_t len;
    int fd;

    start_ready(NULL, NULL);
    fd = fake_node_admin_connect(&node);
    memset(flood, 'x', sizeof(flood));
    (void)send(fd, flood, sizeof(flood), MSG_NOSIGNAL | MSG_DONTWAIT);
    len = read(fd, response, sizeof(response) - 1);
    cr_assert_gt(len, 0);
    cr_assert_str_eq(response, "error: the line is too long\n\n");
    (void)close(fd);

    /* Send an endless stream of commands without reading the responses. */
    fd = fake_node_admin_connect(&node);
    for (size_t i = 0; i + 7 <= sizeof(flood); i += 7) {
        memcpy(flood + i, "status\n", 7);
    }
    while (send(fd, flood, sizeof(flood), MSG_NOSIGNAL | MSG_DONTWAIT) > 0) {
    }
    cr_assert_neq(strstr(fake_node_admin(&node, "workers"), "raftd"), NULL);
    (void)close(fd);

    for (size_t i = 0; i < ADMIN_CLIENTS_MAX; i++) {
        fds[i] = fake_node_admin_connect(&node);
    }
    /*
     * Connections are accepted in order, so a response on this connection proves that all earlier
     * connections have been accepted.
     */
    fd = fake_node_admin_connect(&node);
    memset(response, 0, sizeof(response));
    len = read(fd, response, sizeof(response) - 1);
    cr_assert_gt(len, 0);
    cr_assert_str_eq(response, "error: too many admin clients\n\n");
    (void)close(fd);
    for (size_t i = 0; i < ADMIN_CLIENTS_MAX; i++) {
        (void)close(fds[i]);
    }
    stop();
}

Test(supervisor, admin_executes_last_line_without_newline)
{
    char response[4096];
    int fd;

    start_ready(NULL, NULL);
    fd = fake_node_admin_connect(&node);
    cr_assert_eq(write(fd, "workers\nhelp", 12), 12);
    cr_assert_eq(shutdown(fd, SHUT_WR), 0);
    cr_assert_gt(recv(fd, response, sizeof(response) - 1, MSG_WAITALL), 0);
    (void)close(fd);
    stop();
}

/* ---- PID 1 ----------------------------------------------------------------------------------- */

Test(supervisor, as_pid_1_it_reaps_orphans)
{
    if (!fake_node_start(&node, ARGUMENTS("--log-level", "debug"), ARGUMENTS("FAKE_RAFTD=orphan"),
                         true)) {
        cr_skip("no permission for a PID namespace");
    }
    fake_node_wait_ready(&node);
    for (int64_t i = 1; i <= 3; i++) {
        cr_assert_str_eq(fake_node_admin(&node, "restart raftd"), "restarting");
        fake_node_wait_restarts(&node, "raftd", i);
    }
    stop();
    cr_assert(fake_node_log_has(&node, "reaped an orphaned process"), "%s", fake_node_log(&node));
}

int main(int argc, char *argv[])
{
    return fake_node_run_tests(argc, argv);
}

/* ---- membership ------------------------------------------------------------------------------ */

static void expect_response(const char *line, const char *expected)
{
    const char *response = fake_node_admin(&node, line);

    cr_assert_str_eq(response, expected, "%s", line);
}

Test(supervisor, membership_requests_go_to_raftd)
{
    start_ready(NULL, NULL);
    expect_response("member add 4 http://127.0.0.1:7", "added");
    cr_assert(fake_node_log_has(&node, "member request\" operation=1 id=4 url=http://127.0.0.1:7"),
              "%s", fake_node_log(&node));
    expect_response("member remove 404", "error: there is no?member 404");
    stop();
}

Test(supervisor, timed_out_request_does_not_block_other_clients)
{
    struct pollfd wait = {.events = POLLIN};
    char text[1024] = "";
    size_t used = 0;
    ssize_t len;
    int fd;

    start_ready(ARGUMENTS("--request-timeout", "3000"), NULL);
    fd = fake_node_admin_connect(&node);
    cr_assert_eq(send(fd, "member promote 408\nworkers\n", 27, 0), 27);
    expect_response("member promote 5", "promoted");
    wait.fd = fd;
    cr_assert_eq(poll(&wait, 1, 500), 0, "responded before the outcome was known");
    while (strstr(text, "\n\nWORKER ") == NULL) {
        /* The second command on this connection runs only after the first command has timed out. */
        len = recv(fd, text + used, sizeof(text) - 1 - used, 0);
        cr_assert_gt(len, 0, "received so far: %s", text);
        used += (size_t)len;
        text[used] = '\0';
    }
    cr_assert_not_null(strstr(text, "error: request timed out; the outcome is unknown\n\n"), "%s",
                       text);
    (void)close(fd);
    stop();
}

Test(supervisor, raftd_death_during_request_reports_unknown_outcome)
{
    start_ready(NULL, NULL);
    expect_response("member promote 410",
                    "error: raftd died before it responded; the outcome is unknown");
    fake_node_wait_restarts(&node, "raftd", 1);
    expect_response("member promote 5", "promoted");
    stop();
}

Test(supervisor, removed_node_stops_gracefully_with_status_0)
{
    start_ready(NULL, NULL);
    expect_response("member remove 499", "removed");
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_OK, "%s", fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "this node was removed from the cluster"), "%s",
              fake_node_log(&node));
    cr_assert(fake_node_log_has(&node, "worker stopped\" worker=storaged"), "%s",
              fake_node_log(&node));
}

Test(supervisor, only_raftd_receives_cluster_key)
{
    static const char key[] = "01234567890123456789012345678901";
    char path[128];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/key", node.base);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    (void)fputs(key, file);
    (void)fclose(file);
    cr_assert_eq(chmod(path, 0600), 0);
    start_ready(ARGUMENTS("--cluster-key-file", path), NULL);
    cr_assert(
        fake_node_log_has(&node, "raftd msg=\"has a key\" key=01234567890123456789012345678901"),
        "%s", fake_node_log(&node));
    cr_assert_not(fake_node_log_has(&node, "storaged msg=\"has a key\""), "%s",
                  fake_node_log(&node));
    cr_assert_not(fake_node_log_has(&node, "apid msg=\"has a key\""), "%s", fake_node_log(&node));
    stop();
}

Test(supervisor, world_readable_key_file_is_rejected)
{
    char path[128];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/key", node.base);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    (void)fclose(file);
    cr_assert_eq(chmod(path, 0644), 0);
    start(ARGUMENTS("--cluster-key-file", path), NULL);
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_CANNOT_RUN);
    cr_assert(fake_node_log_has(&node, path), "%s", fake_node_log(&node));
}
