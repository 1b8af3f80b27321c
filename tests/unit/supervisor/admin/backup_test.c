/*
 * Tests `snapshot` and `backup` through the admin socket of a real supervisor with fake workers.
 */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "tests/unit/supervisor/fake_node.h"
#include "tests/unit/supervisor/fake_worker.h"

static struct fake_node node;

static void set_up(void)
{
    fake_node_set_up(&node);
}

static void clean_up(void)
{
    fake_node_clean_up(&node);
}

static void start_ready(const char *variable)
{
    const char *const environment[] = {variable, NULL};
    const char *const arguments[] = {"--request-timeout", "1000", NULL};

    cr_assert(fake_node_start(&node, arguments, environment, false));
    fake_node_wait_ready(&node);
}

static void stop(void)
{
    fake_node_signal(&node, SIGTERM);
    cr_assert_eq(fake_node_wait_exit(&node), MS_EXIT_OK, "%s", fake_node_log(&node));
}

static void expect_response(const char *line, const char *expected)
{
    const char *response = fake_node_admin(&node, line);

    cr_assert_str_eq(response, expected, "%s: %s", line, response);
}

TestSuite(admin_backup, .init = set_up, .fini = clean_up, .timeout = 120);

Test(admin_backup, snapshot_uses_local_state)
{
    start_ready(NULL);
    expect_response("snapshot", "index 1, term 3, revision 7, 29 bytes");
    expect_response("--json snapshot", "{\"index\":1,\"term\":3,\"revision\":7,\"bytes\":29}");
    stop();
}

Test(admin_backup, local_backup_needs_no_leader)
{
    start_ready("FAKE_RAFTD=leaderless");
    expect_response(
        "backup --descriptor",
        "error: cannot get the commit index: no leader is available; to back up this node's data, run \"metastorectl backup FILE --local\"");
    expect_response("backup --descriptor --local", "index 1, term 3, revision 7, 29 bytes");
    stop();
}

Test(admin_backup, unresponsive_raftd_times_out)
{
    start_ready("FAKE_RAFTD=silent");
    expect_response(
        "backup --descriptor",
        "error: cannot get the commit index: no leader is available; to back up this node's data, run \"metastorectl backup FILE --local\"");
    stop();
}

Test(admin_backup, raftd_death_is_reported)
{
    start_ready("FAKE_RAFTD=dies-of-reading");
    expect_response("backup --descriptor",
                    "error: raftd died during the request; nothing was written, try again");
    fake_node_wait_restarts(&node, "raftd", 1);
    stop();
}

Test(admin_backup, storaged_death_is_reported)
{
    start_ready("FAKE_STORAGED=dies-of-snapshots");
    expect_response("backup --descriptor",
                    "error: storaged died during the request; nothing was written, try again");
    fake_node_wait_restarts(&node, "storaged", 1);
    expect_response("snapshot",
                    "error: storaged died during the request; nothing was written, try again");
    fake_node_wait_restarts(&node, "storaged", 2);
    stop();
}

Test(admin_backup, storaged_error_is_reported)
{
    start_ready("FAKE_STORAGED=full");
    expect_response("snapshot", "error: no space?for it");
    expect_response("backup --descriptor", "error: no space?for it");
    stop();
}

/*
 * The backup's file descriptor arrives with the first byte of the response, and the admin
 * connection remains usable.
 */
Test(admin_backup, metastorectl_gets_a_descriptor)
{
    union {
        struct cmsghdr align;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control;
    char text[4096];
    struct iovec space = {.iov_base = text, .iov_len = sizeof(text) - 1};
    struct msghdr message = {.msg_iov = &space,
                             .msg_iovlen = 1,
                             .msg_control = control.bytes,
                             .msg_controllen = sizeof(control.bytes)};
    static const char line[] = "--json backup --descriptor\n";
    const struct cmsghdr *part;
    char content[64] = "";
    ssize_t used;
    int snapshot;
    int fd;

    start_ready(NULL);
    fd = fake_node_admin_connect(&node);
    cr_assert_eq(send(fd, line, sizeof(line) - 1, 0), (ssize_t)sizeof(line) - 1);
    used = recvmsg(fd, &message, MSG_CMSG_CLOEXEC);
    cr_assert_gt(used, 0);
    part = CMSG_FIRSTHDR(&message);
    cr_assert(part != NULL && part->cmsg_type == SCM_RIGHTS &&
              part->cmsg_len == CMSG_LEN(sizeof(int)));
    memcpy(&snapshot, CMSG_DATA(part), sizeof(int));
    cr_assert_eq(pread(snapshot, content, sizeof(content), 0), (ssize_t)sizeof(FAKE_SNAPSHOT) - 1);
    cr_assert_str_eq(content, FAKE_SNAPSHOT);
    (void)close(snapshot);
    for (text[used] = '\0'; strstr(text, "\n\n") == NULL; text[used] = '\0') {
        ssize_t len = recv(fd, text + used, sizeof(text) - 1 - (size_t)used, 0);

        cr_assert_gt(len, 0);
        used += len;
    }
    cr_assert_str_eq(text, "{\"index\":42,\"term\":3,\"revision\":7,\"bytes\":29}\n\n");
    cr_assert(fake_node_log_has(&node, "take snapshot\" min_index=41"), "%s", fake_node_log(&node));
    cr_assert_eq(send(fd, "workers\n", 8, 0), 8);
    cr_assert_gt(recv(fd, text, sizeof(text), 0), 0);
    cr_assert_eq(strncmp(text, "WORKER ", 7), 0);
    (void)close(fd);
    stop();
}

int main(int argc, char *argv[])
{
    return fake_node_run_tests(argc, argv);
}
