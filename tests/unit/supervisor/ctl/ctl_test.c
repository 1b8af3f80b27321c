/*
 * Tests how metastorectl handles its arguments and the node's responses. A thread simulates the
 * admin socket.
 */
#include <criterion/criterion.h>
#include <criterion/redirect.h>
#include <getopt.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "supervisor/ctl/ctl.h"

#define SOCKET_VARIABLE "METASTORE_ADMIN_SOCKET"

static struct {
    char dir[64];
    char path[96];
    int listener;
    pthread_t thread;
    const char *response;
    char line[4200];
} server;

static void *serve(void *unused)
{
    int fd = accept(server.listener, NULL, NULL);
    ssize_t len = read(fd, server.line, sizeof(server.line) - 1);

    server.line[len > 0 ? len : 0] = '\0';
    (void)!write(fd, server.response, strlen(server.response));
    (void)close(fd);
    return unused;
}

static void set_up(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    (void)snprintf(server.dir, sizeof(server.dir), "/tmp/ctl_test.XXXXXX");
    cr_assert_not_null(mkdtemp(server.dir));
    (void)snprintf(server.path, sizeof(server.path), "%s/sock", server.dir);
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", server.path);
    server.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(bind(server.listener, (struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(listen(server.listener, 1), 0);
    cr_redirect_stdout();
    cr_redirect_stderr();
}

static void clean_up(void)
{
    (void)close(server.listener);
    (void)unlink(server.path);
    (void)rmdir(server.dir);
}

static int run(char *const argv[])
{
    int argc = 0;

    while (argv[argc] != NULL) {
        argc++;
    }
    optind = 0; /* Reset getopt. */
    return ctl_main(argc, argv);
}

#define RUN(...) run((char *[]){(char[]){"metastorectl"}, __VA_ARGS__, NULL})

static void respond_with(const char *response)
{
    server.response = response;
    cr_assert_eq(pthread_create(&server.thread, NULL, serve, NULL), 0);
}

static void expect_line(const char *line)
{
    cr_assert_eq(pthread_join(server.thread, NULL), 0);
    cr_assert_str_eq(server.line, line);
}

TestSuite(ctl, .init = set_up, .fini = clean_up, .timeout = 60);

Test(ctl, prints_the_response_up_to_the_empty_line)
{
    respond_with("one\ntwo\n\nthree\n");
    cr_assert_eq(RUN((char[]){"-S"}, server.path, (char[]){"status"}), 0);
    expect_line("status\n");
    (void)fflush(stdout);
    cr_assert_stdout_eq_str("one\ntwo\n");
}

Test(ctl, error_goes_to_stderr_and_exits_with_1)
{
    respond_with("error: no such thing\n\n");
    cr_assert_eq(RUN((char[]){"--socket"}, server.path, (char[]){"restart"}, (char[]){"nobody"}),
                 1);
    expect_line("restart nobody\n");
    (void)fflush(stderr);
    cr_assert_stderr_eq_str("error: no such thing\n");
}

Test(ctl, learner_option_is_forwarded_to_node)
{
    respond_with("added as a learner\n\n");
    cr_assert_eq(RUN((char[]){"-S"}, server.path, (char[]){"member"}, (char[]){"add"},
                     (char[]){"--learner"}, (char[]){"4"}, (char[]){"http://h:1"}),
                 0);
    expect_line("member add 4 http://h:1 --learner\n");
}

Test(ctl, accepts_trailing_json_and_socket_from_environment)
{
    (void)setenv(SOCKET_VARIABLE, server.path, 1);
    respond_with("[]\n\n");
    cr_assert_eq(RUN((char[]){"workers"}, (char[]){"--json"}), 0);
    expect_line("--json workers\n");
}

Test(ctl, a_node_that_hangs_up_is_an_error)
{
    respond_with("half an ans");
    cr_assert_eq(RUN((char[]){"-S"}, server.path, (char[]){"status"}), 1);
    expect_line("status\n");
}

Test(ctl, unreachable_node_is_an_error)
{
    cr_assert_eq(RUN((char[]){"-S"}, (char[]){"/nonexistent/sock"}, (char[]){"status"}), 1);
}

Test(ctl, a_socket_path_that_is_too_long_is_an_error)
{
    char path[300];

    memset(path, 'x', sizeof(path) - 1);
    path[sizeof(path) - 1] = '\0';
    cr_assert_eq(RUN((char[]){"-S"}, path, (char[]){"status"}), 1);
}

/*
 * Checks the commands that are sent, and that a backup response without a descriptor is an error.
 */
Test(ctl, snapshot_prints_result_and_backup_requires_descriptor)
{
    char file[128];

    respond_with("index 9, term 2, revision 7, 55 bytes\n\n");
    cr_assert_eq(RUN((char[]){"snapshot"}, (char[]){"-S"}, server.path), 0);
    expect_line("snapshot\n");
    (void)fflush(stdout);
    cr_assert_stdout_eq_str("index 9, term 2, revision 7, 55 bytes\n");
    (void)snprintf(file, sizeof(file), "%s/file", server.dir);
    respond_with("{\"bytes\":55}\n\n");
    cr_assert_eq(RUN((char[]){"-S"}, server.path, (char[]){"backup"}, file, (char[]){"--local"}),
                 1);
    expect_line("--json backup --descriptor --local\n");
    respond_with("error: no log entry has been applied yet\n\n");
    cr_assert_eq(RUN((char[]){"-S"}, server.path, (char[]){"backup"}, file), 1);
    expect_line("--json backup --descriptor\n");
    respond_with("half an ans");
    cr_assert_eq(RUN((char[]){"-S"}, server.path, (char[]){"backup"}, file), 1);
    expect_line("--json backup --descriptor\n");
    cr_assert_neq(access(file, F_OK), 0);
}

Test(ctl, usage_error_exits_with_2)
{
    char word[5000];

    cr_assert_eq(RUN((char[]){"backup"}), 2);
    cr_assert_eq(RUN((char[]){"backup"}, (char[]){"a"}, (char[]){"b"}), 2);
    cr_assert_eq(RUN((char[]){"backup"}, (char[]){"a"}, (char[]){"--frob"}), 2);
    cr_assert_eq(RUN((char[]){"snapshot"}, (char[]){"a"}), 2);
    cr_assert_eq(RUN((char[]){"snapshot"}, (char[]){"--local"}), 2);
    cr_assert_eq(RUN((char[]){"check"}), 2);
    cr_assert_eq(RUN((char[]){"check"}, (char[]){"a"}, (char[]){"b"}), 2);
    cr_assert_eq(RUN((char[]){"restore"}, (char[]){"--data-dir"}, (char[]){"/nonexistent"}), 2);
    cr_assert_eq(RUN((char[]){"restore"}, (char[]){"a"}), 2);
    cr_assert_eq(RUN((char[]){"restore"}, (char[]){"a"}, (char[]){"--data-dir"},
                     (char[]){"/nonexistent"}, (char[]){"--id"}, (char[]){"2"}),
                 2, "--id is larger than the size of --cluster");
    memset(word, 'x', sizeof(word) - 1);
    word[sizeof(word) - 1] = '\0';
    cr_assert_eq(run((char *[]){(char[]){"metastorectl"}, NULL}), 2);
    cr_assert_eq(RUN((char[]){"--colour"}, (char[]){"status"}), 2);
    cr_assert_eq(RUN((char[]){"-S"}), 2);
    cr_assert_eq(RUN((char[]){"two words"}), 2);
    cr_assert_eq(RUN((char[]){"status\nstop"}), 2);
    cr_assert_eq(RUN((char[]){""}), 2);
    cr_assert_eq(RUN(word), 2);
}

Test(ctl, help_and_version_exit_with_0)
{
    cr_assert_eq(RUN((char[]){"--help"}), 0);
    cr_assert_eq(RUN((char[]){"--version"}), 0);
}
