/*
 * Tests for the supervision of workers that die or hang, and for the death or shutdown of the
 * supervisor.
 */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/system/fixture.h"
#include "tests/system/wait.h"

SYSTEM_SUITE(supervise);

/* Tests specific to the memory engine. The `supervise` suite, in contrast, also runs on RocksDB. */
SYSTEM_SUITE(supervise_by_default);

/* Replaces the client, whose connection may have closed when apid died. */
static void reconnect(void)
{
    http_client_destroy(client);
    client = http_client_create(node.url);
}

static void assert_stored(const char *path, const char *value)
{
    ASSERT_STATUS(http_get(client, path, &response), 200);
    assert_body(value);
}

Test(supervise, killed_worker_fails_no_request)
{
    static const char *const names[] = {"raftd", "storaged"};

    node_start(&node, NULL);
    for (int round = 0; round < 10; round++) {
        for (size_t i = 0; i < 2; i++) {
            char value[32];
            pid_t old_pid = admin_kill_worker(&node, names[i], SIGKILL);

            (void)snprintf(value, sizeof(value), "%s %d", names[i], round);
            ASSERT_STATUS(http_put(client, "/k", value, &response), 204);
            assert_stored("/k", value);
            (void)admin_wait_replaced(&node, names[i], old_pid);
        }
    }
    cr_assert_eq(admin_worker(&node, "raftd").restarts, 10);
    cr_assert_eq(admin_worker(&node, "storaged").restarts, 10);
    cr_assert_eq(admin_worker(&node, "apid").restarts, 0);
    ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    cr_assert_not_null(
        strstr(response.body, "\nmetastore_worker_restarts_total{worker=\"storaged\"} 10\n"));
    node_finish(&node);
}

/* A worker that is killed by another process does not count toward the restart limit. */
Test(supervise, kills_from_outside_are_not_counted)
{
    node_start(&node, "--restart-intensity", "2", NULL);
    for (int round = 0; round < 20; round++) {
        pid_t old_pid = admin_kill_worker(&node, "apid", round % 2 == 0 ? SIGKILL : SIGALRM);

        (void)admin_wait_replaced(&node, "apid", old_pid);
        reconnect();
        ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    }
    node_finish(&node);
}

Test(supervise, node_survives_killing_all_workers_at_once)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    for (int round = 0; round < 5; round++) {
        struct admin_worker workers[ADMIN_WORKERS_MAX];
        size_t count = admin_workers(&node, workers, ADMIN_WORKERS_MAX);

        for (size_t i = 0; i < count; i++) {
            (void)kill(workers[i].pid, SIGKILL);
        }
        for (size_t i = 0; i < count; i++) {
            (void)admin_wait_replaced(&node, workers[i].name, workers[i].pid);
        }
        reconnect();
        assert_stored("/k", "v");
        ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    }
    node_finish(&node);
}

/* If a worker crashes repeatedly, the supervisor stops the node with exit status 3. */
Test(supervise, crash_loop_stops_the_node_with_status_3)
{
    int status = -1;

    node_start(&node, "--restart-intensity", "3", NULL);
    for (int round = 0; round < 4; round++) {
        pid_t old_pid = admin_kill_worker(&node, "raftd", SIGABRT);

        if (round == 3) {
            break;
        }
        (void)admin_wait_replaced(&node, "raftd", old_pid);
    }
    status = node_wait_exit(&node, NODE_DEADLINE_MS);
    cr_assert_eq(status, 3);
    cr_assert(node_log_has(&node, "raftd"));

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_finish(&node);
}

/*
 * The status must never show pid 0 for a worker. A script that passed that pid to kill() would kill
 * its own process group.
 */
Test(supervise, a_worker_that_waits_for_its_restart_is_not_shown_with_pid_0)
{
    bool has_waited = false;

    node_start(&node, NULL);
    for (int round = 0; round < 8 && !has_waited; round++) {
        /* The restart backoff grows with each crash. */
        pid_t old_pid = admin_kill_worker(&node, "raftd", SIGABRT);
        struct admin_worker worker;

        do {
            worker = admin_worker(&node, "raftd");
            cr_assert_gt(worker.pid, 0, "%s", worker.state);
            has_waited = has_waited || strcmp(worker.state, "running") != 0;
        } while (worker.pid == old_pid || strcmp(worker.state, "running") != 0);
    }
    cr_assert(has_waited);
    node_finish(&node);
}

/* After storaged crashes, its state in memory might be corrupt, so the state is rebuilt. */
Test(supervise_by_default, after_a_crash_of_storaged_the_memory_is_rebuilt)
{
    node_start(&node, NULL);
    for (int i = 0; i < 100; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/k%d", i);
        ASSERT_STATUS(http_put(client, key, key, &response), 204);
    }
    (void)admin_kill_worker(&node, "storaged", SIGABRT);
    ASSERT_STATUS(http_put(client, "/after", "v", &response), 204);
    cr_assert(node_log_has(&node, "rebuilt"));
    for (int i = 0; i < 100; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/k%d", i);
        assert_stored(key, key);
    }
    node_finish(&node);
}

Test(supervise_by_default, reads_go_on_while_storaged_is_stopped_or_dead)
{
    node_start(&node, "--liveness-deadline", "3000", NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    for (int round = 0; round < 3; round++) {
        const struct ms_instant began = ms_clock_now();
        pid_t pid = admin_kill_worker(&node, "storaged", SIGSTOP);
        int reads = 0;

        /*
         * Every read must succeed without a long delay while storaged is suspended or being
         * replaced.
         */
        while (!node_wait_gone(pid, 0)) {
            const struct ms_instant sent_at = ms_clock_now();

            assert_stored("/k", "v");
            cr_assert_lt(ms_clock_elapsed_ms(sent_at, ms_clock_now()), 2500);
            cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), NODE_DEADLINE_MS);
            reads++;
        }
        cr_assert_gt(reads, 10);
        ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    }
    node_finish(&node);
}

Test(supervise, a_stopped_worker_is_replaced_after_the_liveness_deadline)
{
    static const char *const names[] = {"raftd", "storaged", "apid"};

    node_start(&node, "--liveness-deadline", "1500", NULL);
    for (size_t i = 0; i < 3; i++) {
        pid_t old_pid = admin_kill_worker(&node, names[i], SIGSTOP);

        cr_assert(node_wait_gone(old_pid, NODE_DEADLINE_MS), "%s", names[i]);
        (void)admin_wait_replaced(&node, names[i], old_pid);
        reconnect();
        ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    }
    node_finish(&node);
}

/* The link to a suspended raftd stays open, and the status page still names a leader. */
Test(supervise, a_node_whose_raftd_hangs_is_not_ready)
{
    pid_t pid;

    node_start(&node, "--liveness-deadline", "600000", NULL);
    WAIT_FOR(http_get(client, "/readyz", &response) == 200);
    pid = admin_kill_worker(&node, "raftd", SIGSTOP);
    WAIT_FOR(http_get(client, "/readyz", &response) == 503);
    assert_body("no leader\n");
    ASSERT_STATUS(http_get(client, "/health", &response), 503);
    cr_assert_eq(kill(pid, SIGCONT), 0);
    WAIT_FOR(http_get(client, "/readyz", &response) == 200);
    node_finish(&node);
}

Test(supervise, no_worker_outlives_a_killed_supervisor)
{
    struct admin_worker workers[ADMIN_WORKERS_MAX];
    struct ms_instant killed;
    size_t count;

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    count = admin_workers(&node, workers, ADMIN_WORKERS_MAX);
    killed = ms_clock_now();
    cr_assert_eq(kill(node.pid, SIGKILL), 0);
    for (size_t i = 0; i < count; i++) {
        cr_assert(node_wait_gone(workers[i].pid, NODE_DEADLINE_MS), "%s is still running",
                  workers[i].name);
    }
    cr_assert_lt(ms_clock_elapsed_ms(killed, ms_clock_now()), 10000);
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 128 + SIGKILL);

    node_start(&node, NULL);
    reconnect();
    assert_stored("/k", "v");
    ASSERT_STATUS(http_put(client, "/k", "w", &response), 204);
    node_finish(&node);
}

/*
 * A suspended worker cannot notice that its control socket has closed, but it must still die with
 * the supervisor.
 */
Test(supervise, not_even_a_stopped_worker_outlives_the_supervisor)
{
    pid_t pid;

    node_start(&node, NULL);
    pid = admin_kill_worker(&node, "storaged", SIGSTOP);
    cr_assert_eq(kill(node.pid, SIGKILL), 0);
    cr_assert(node_wait_gone(pid, NODE_DEADLINE_MS));
    (void)node_wait_exit(&node, NODE_DEADLINE_MS);
    node_start(&node, NULL);
    node_finish(&node);
}

Test(supervise, the_processes_have_their_names)
{
    static const char *const names[] = {"raftd", "storaged", "apid"};

    node_start(&node, NULL);
    for (size_t i = 0; i < 4; i++) {
        char path[64];
        char name[32] = "";
        FILE *file;

        (void)snprintf(path, sizeof(path), "/proc/%d/comm",
                       i == 3 ? node.pid : admin_worker(&node, names[i]).pid);
        file = fopen(path, "r");
        cr_assert_not_null(file);
        cr_assert_not_null(fgets(name, sizeof(name), file));
        (void)fclose(file);
        name[strcspn(name, "\n")] = '\0';
        cr_assert_str_eq(name, i == 3 ? "metastore" : names[i]);
    }
    node_finish(&node);
}

static const char livez_request[] = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";

/* Sends a request. Returns true if a response arrives and does not have "Connection: close". */
static bool is_kept_alive(int fd)
{
    char reply[1024] = "";

    return http_raw_send(fd, livez_request, sizeof(livez_request) - 1) &&
           read(fd, reply, sizeof(reply) - 1) > 0 &&
           strcasestr(reply, "\r\nconnection: close\r\n") == NULL;
}

/*
 * Stops the node while clients are active. Returns false if the clients or apid were so slow that
 * the node might have considered the clients idle. Such a run is inconclusive.
 */
static bool stop_among_busy_clients(void)
{
    const int probe = http_raw_connect(node.port);
    struct pollfd polls[8];
    const size_t count = sizeof(polls) / sizeof(polls[0]);
    struct ms_instant began;
    char reply[1024];
    bool is_sent = true;
    bool in_time;
    bool closed;

    for (size_t i = 0; i < count; i++) {
        polls[i] = (struct pollfd){.fd = http_raw_connect(node.port), .events = POLLIN};
        cr_assert(is_kept_alive(polls[i].fd));
    }
    cr_assert(is_kept_alive(probe));
    began = ms_clock_now();
    cr_assert_eq(kill(node.pid, SIGTERM), 0);
    cr_assert(node_wait_notify(&node, "STOPPING=1", NODE_DEADLINE_MS, NULL, 0));
    while (is_kept_alive(probe)) {
        /* The supervisor sends STOPPING=1 before it tells apid, so wait until apid knows. */
    }
    (void)close(probe);
    (void)poll(polls, count, 20); /* Simulates client work between two requests. */
    for (size_t i = 0; i < count; i++) {
        is_sent = http_raw_send(polls[i].fd, livez_request, sizeof(livez_request) - 1) && is_sent;
    }
    in_time = ms_clock_elapsed_ms(began, ms_clock_now()) < 100;
    cr_assert(is_sent || !in_time, "a connection was closed at once");
    for (size_t i = 0; i < count; i++) {
        cr_assert_eq(poll(&polls[i], 1, NODE_DEADLINE_MS), 1);
        in_time = ms_clock_elapsed_ms(began, ms_clock_now()) < 100;
        (void)http_raw_read(polls[i].fd, reply, sizeof(reply), NODE_DEADLINE_MS, &closed);
        (void)close(polls[i].fd);
        if (in_time) {
            cr_assert_eq(strncmp(reply, "HTTP/1.1 200 ", 13), 0, "connection %zu: \"%s\"", i,
                         reply);
            cr_assert_not_null(strcasestr(reply, "\r\nconnection: close\r\n"), "%s", reply);
            cr_assert(closed);
        }
    }
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 0);
    return in_time;
}

/*
 * During shutdown, the node must warn a recently active client with "Connection: close" in its next
 * response. Closing the connection without warning would often break a request that is already in
 * flight.
 */
Test(supervise, shutdown_sends_connection_close_to_active_clients)
{
    bool is_conclusive = false;

    for (int tries = 0; tries < 20 && !is_conclusive; tries++) {
        node_start(&node, NULL);
        is_conclusive = stop_among_busy_clients();
    }
    cr_assert(is_conclusive, "no timely \"Connection: close\", or this machine is too busy");
    node_finish(&node);
}

/*
 * Shutdown waits for accepted requests unless a second signal arrives. Even after a second signal,
 * the exit status is 0.
 */
Test(supervise, second_signal_forces_shutdown)
{
    node_start(&node, "--liveness-deadline", "30000", NULL);
    (void)admin_kill_worker(&node, "storaged", SIGSTOP);
    cr_assert_eq(kill(node.pid, SIGTERM), 0);
    cr_assert(node_wait_notify(&node, "STOPPING=1", NODE_DEADLINE_MS, NULL, 0));
    /*
     * Wait before the second signal, because the supervisor ignores a stop signal that arrives
     * within 500 ms of the first.
     */
    (void)poll(NULL, 0, 600);
    cr_assert_eq(kill(node.pid, SIGTERM), 0);
    cr_assert_eq(node_wait_exit(&node, 5000), 0);
    node_finish(&node);
}

/* Users often press Ctrl-C repeatedly, so a signal can arrive at any point during shutdown. */
Test(supervise, repeated_signals_do_not_change_the_exit_status)
{
    for (int round = 0; round < 10; round++) {
        struct pollfd end;

        node_start(&node, NULL);
        end = (struct pollfd){.fd = node.pid_fd, .events = POLLIN};
        /*
         * In a sanitizer build, wait 1 ms between signals. Signal handling is so slow there that
         * the node would otherwise make no progress.
         */
        while (poll(&end, 1, node_is_sanitized() ? 1 : 0) == 0) {
            cr_assert_eq(kill(node.pid, SIGTERM), 0);
        }
        cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 0, "round %d", round);
    }
    node_finish(&node);
}

Test(supervise, sigint_is_a_graceful_stop)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    cr_assert_eq(kill(-node.pid, SIGINT), 0,
                 "cannot signal the whole process group, as a terminal would");
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 0);
    node_start(&node, NULL);
    reconnect();
    assert_stored("/k", "v");
    node_finish(&node);
}

/*
 * SIGTERM can also reach the workers directly. A container's init program signals the whole process
 * group, and systemd signals every process of the service.
 */
Test(supervise, sigterm_to_every_process_is_a_graceful_stop)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    cr_assert_eq(kill(-node.pid, SIGTERM), 0);
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 0);
    cr_assert_not(node_log_has(&node, "signal 15"));
    cr_assert_not(node_log_has(&node, "worker died"));
    node_finish(&node);
}
