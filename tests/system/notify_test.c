/*
 * Tests for systemd integration: notifications, the watchdog and socket activation. The tests take
 * the place of systemd.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/system/fixture.h"
#include "tests/system/wait.h"

SYSTEM_SUITE(notify);

Test(notify, ready_and_stopping_are_notified)
{
    char text[1024];

    node_spawn(&node, &(struct node_launch){0});
    cr_assert(node_wait_notify(&node, "READY=1", NODE_DEADLINE_MS, NULL, 0));
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    cr_assert_eq(kill(node.pid, SIGTERM), 0);
    cr_assert(node_wait_notify(&node, "STOPPING=1", NODE_DEADLINE_MS, text, sizeof(text)));
    cr_assert(node_wait_notify(&node, "EXTEND_TIMEOUT_USEC=", NODE_DEADLINE_MS, NULL, 0));
    cr_assert_eq(node_wait_exit(&node, NODE_DEADLINE_MS), 0);
    node_finish(&node);
}

/* Fills the socket's queue. Each message has a new sender, so that no send buffer fills first. */
static void fill_notify_socket(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    ssize_t sent;

    files_path(address.sun_path, sizeof(address.sun_path), "%s", node.ready_path);
    do {
        const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);

        sent = sendto(fd, "X=1", 3, 0, (struct sockaddr *)&address, sizeof(address));
        cr_assert(sent > 0 || errno == EAGAIN);
        (void)close(fd);
    } while (sent > 0);
}

Test(notify, ready_waits_for_space_in_the_socket)
{
    static const char *const events[] = {"msg=\"serving\"", "configuration reloaded"};

    for (size_t i = 0; i < 2; i++) {
        fill_notify_socket();
        if (i == 0) {
            node_spawn(&node, &(struct node_launch){0});
        } else {
            cr_assert_eq(kill(node.pid, SIGHUP), 0);
        }
        WAIT_FOR(files_exist(node.log_path) && node_log_has(&node, events[i]));
        /* The supervisor responds only after its first attempt to report readiness. */
        (void)admin_worker(&node, "raftd");
        node_wait_ready(&node);
    }
    node_finish(&node);
}

Test(notify, status_line_is_sent)
{
    char text[1024];
    const char *status;

    node_spawn(&node, &(struct node_launch){0});
    cr_assert(node_wait_notify(&node, "STATUS=", NODE_DEADLINE_MS, text, sizeof(text)));
    status = strstr(text, "STATUS=");
    cr_assert_not_null(status);
    cr_assert_gt(strcspn(status + 7, "\n"), 5, "%s", text);
    node_finish(&node);
}

Test(notify, reloading_carries_the_time_and_ends_in_ready)
{
    char text[1024];

    node_start(&node, NULL);
    cr_assert_eq(kill(node.pid, SIGHUP), 0);
    cr_assert(node_wait_notify(&node, "RELOADING=1", NODE_DEADLINE_MS, text, sizeof(text)));
    cr_assert_not_null(strstr(text, "MONOTONIC_USEC="), "%s", text);
    node_wait_ready(&node);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_finish(&node);
}

Test(notify, a_reload_takes_effect)
{
    char path[FILES_PATH_BYTES];
    const char *arguments[] = {"--config", path, NULL};

    files_path(path, sizeof(path), "%s/metastore.ini", node.dir);
    files_write(path, "log-level = error\n", 18);
    node_spawn(&node, &(struct node_launch){.arguments = arguments});
    node_wait_ready(&node);
    cr_assert_eq(files_size(node.log_path), 0);
    files_write(path, "log-level = debug\n", 18);
    cr_assert_eq(kill(node.pid, SIGHUP), 0);
    cr_assert(node_wait_notify(&node, "RELOADING=1", NODE_DEADLINE_MS, NULL, 0));
    node_wait_ready(&node);
    (void)admin_wait_replaced(&node, "raftd", admin_kill_worker(&node, "raftd", SIGKILL));
    cr_assert_gt(files_size(node.log_path), 0);

    /* An invalid configuration file is logged and otherwise ignored. */
    files_write(path, "log-level = loud\n", 17);
    cr_assert_eq(kill(node.pid, SIGHUP), 0);
    cr_assert(node_wait_notify(&node, "RELOADING=1", NODE_DEADLINE_MS, NULL, 0));
    node_wait_ready(&node);
    cr_assert(node_log_has(&node, "metastore.ini:1"));
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_finish(&node);
}

Test(notify, watchdog_is_notified_only_while_all_workers_respond)
{
    const char *environment[] = {"WATCHDOG_USEC=200000", NULL};
    struct ms_instant began;
    char text[1024];
    pid_t pid;

    node_spawn(&node, &(struct node_launch){
                          .environment = environment,
                          .arguments = (const char *const[]){"--liveness-deadline", "1500", NULL}});
    node_wait_ready(&node);
    began = ms_clock_now();
    for (int i = 0; i < 5; i++) {
        cr_assert(node_wait_notify(&node, "WATCHDOG=1", NODE_DEADLINE_MS, NULL, 0), "after %d", i);
    }
    cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), 10000);

    /*
     * Watchdog notifications pause while a worker is unresponsive, and resume after it is replaced.
     * Suspend the worker with ptrace. The supervisor kills it at the liveness deadline, but cannot
     * reap it before the tracer has, so the worker stays unresponsive until the waitpid().
     */
    pid = admin_worker(&node, "raftd").pid;
    if (ptrace(PTRACE_SEIZE, pid, NULL, NULL) != 0) {
        cr_skip("needs ptrace");
    }
    cr_assert_eq(ptrace(PTRACE_INTERRUPT, pid, NULL, NULL), 0);
    cr_assert(node_wait_gone(pid, NODE_DEADLINE_MS));
    while (recv(node.ready_fd, text, sizeof(text), MSG_DONTWAIT) >= 0) {
        /* Discard the notifications from before the deadline. */
    }
    cr_assert_not(node_wait_notify(&node, "WATCHDOG=1", 250, NULL, 0),
                  "the watchdog was notified while a worker hung");
    cr_assert_eq(waitpid(pid, NULL, __WALL), pid);
    cr_assert(node_wait_notify(&node, "WATCHDOG=1", NODE_DEADLINE_MS, NULL, 0));
    node_finish(&node);
}

Test(notify, activated_socket_serves_the_api)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(address);
    struct node_launch launch = {.socket_activation = true};
    struct http_client *passed;
    char url[64];
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(listen(fd, 128), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    launch.listen_fd = fd;
    node_spawn(&node, &launch);
    node_wait_ready(&node);
    (void)snprintf(url, sizeof(url), "http://127.0.0.1:%u", ntohs(address.sin_port));
    passed = http_client_create(url);
    ASSERT_STATUS(http_put(passed, "/k", "v", &response), 204);

    /*
     * Like every listening socket, the socket passed by socket activation survives a restart of
     * apid.
     */
    (void)admin_wait_replaced(&node, "apid", admin_kill_worker(&node, "apid", SIGKILL));
    http_client_destroy(passed);
    passed = http_client_create(url);
    ASSERT_STATUS(http_get(passed, "/k", &response), 200);
    http_client_destroy(passed);
    (void)close(fd);
    node_finish(&node);
}

/* Copies a unit file to the node's directory and substitutes @BINDIR@, as an installation does. */
static void install_unit(const char *name, char *path, size_t path_bytes)
{
    static const char placeholder[] = "@BINDIR@";
    char source[FILES_PATH_BYTES];
    char *bin_dir;
    char *text;
    char *rest;
    FILE *file;

    files_path(source, sizeof(source), "deploy/%s", name);
    files_path(path, path_bytes, "%s/%s", node.dir, name);
    bin_dir = realpath(node_binary(), NULL); /* Unit files require absolute paths. */
    cr_assert_not_null(bin_dir);
    *strrchr(bin_dir, '/') = '\0';
    text = files_read(source, NULL);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    rest = text;
    for (char *at; (at = strstr(rest, placeholder)) != NULL; rest = at + strlen(placeholder)) {
        *at = '\0';
        (void)fprintf(file, "%s%s", rest, bin_dir);
    }
    (void)fputs(rest, file);
    cr_assert_eq(fclose(file), 0);
    free(text);
    free(bin_dir);
}

Test(notify, unit_files_pass_systemd_analyze)
{
    const char *const probe[] = {"systemd-analyze", "--version", NULL};
    char service[FILES_PATH_BYTES];
    char socket_unit[FILES_PATH_BYTES];
    char out[4096];
    const char *const verify[] = {"systemd-analyze", "verify",    "--man=no",
                                  service,           socket_unit, NULL};
    const char *const rate[] = {"systemd-analyze", "security", "--offline=true",
                                "--threshold=15",  service,    NULL};

    if (node_command(probe, out, sizeof(out)) != 0 || !files_exist("deploy")) {
        cr_skip("needs systemd-analyze, and the source tree as working directory");
    }
    install_unit("metastore.service", service, sizeof(service));
    install_unit("metastore.socket", socket_unit, sizeof(socket_unit));
    cr_assert_eq(node_command(verify, out, sizeof(out)), 0, "%s", out);
    cr_assert_str_eq(out, "", "%s", out);
    cr_assert_eq(node_command(rate, out, sizeof(out)), 0, "the exposure exceeds 1.5: %s", out);
    node_finish(&node);
}

/*
 * A connection made before the node starts waits in the listen backlog, and is served after
 * startup.
 */
Test(notify, a_client_that_came_before_the_start_is_served)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(address);
    struct node_launch launch = {.socket_activation = true};
    static const char request[] =
        "GET /early HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    char reply[1024];
    bool closed;
    int early;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(listen(fd, 128), 0);
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    early = http_raw_connect(ntohs(address.sin_port));
    cr_assert(http_raw_send(early, request, sizeof(request) - 1));
    launch.listen_fd = fd;
    node_spawn(&node, &launch);
    (void)http_raw_read(early, reply, sizeof(reply), NODE_DEADLINE_MS, &closed);
    cr_assert_eq(strncmp(reply, "HTTP/1.1 404", 12), 0, "%s", reply);
    (void)close(early);
    (void)close(fd);
    node_wait_ready(&node);
    node_finish(&node);
}
