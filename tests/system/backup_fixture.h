/*
 * Helpers for tests that back up a node to a file with metastorectl.
 */
#ifndef METASTORE_TESTS_SYSTEM_BACKUP_FIXTURE_H
#define METASTORE_TESTS_SYSTEM_BACKUP_FIXTURE_H

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/support/seed.h"
#include "tests/system/fixture.h"

enum {
    OUT_BYTES = 65536,
    KILL_ROUNDS = 12,
    NAMES_MAX = 64
};

static char out[OUT_BYTES];
static char backup_path[FILES_PATH_BYTES];

#define RUN(...) node_command((const char *const[]){__VA_ARGS__, NULL}, out, sizeof(out))

/* Backs up a node to backup_path with metastorectl, and returns the exit status. */
static inline int back_up(const struct node *from)
{
    return RUN(node_ctl(), "-S", from->admin_path, "backup", backup_path);
}

/* Sets backup_path to a file in the node's temporary directory. */
static inline void name_backup(void)
{
    files_path(backup_path, sizeof(backup_path), "%s/backup", node.dir);
}

/* Writes count keys named /number/N, each with its own name as the value. */
static inline void put_numbers(int count)
{
    for (int i = 0; i < count; i++) {
        char path[64];

        (void)snprintf(path, sizeof(path), "/number/%d", i);
        ASSERT_STATUS(http_put(client, path, path, &response), 204);
    }
}

/* Starts a program with its output discarded, and returns its pid. */
static inline pid_t spawn(const char *const argv[])
{
    pid_t pid = fork();

    cr_assert_geq(pid, 0);
    if (pid == 0) {
        int null_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);

        (void)dup2(null_fd, STDOUT_FILENO);
        (void)dup2(null_fd, STDERR_FILENO);
        (void)execv(argv[0], (char *const *)(uintptr_t)argv);
        _exit(127);
    }
    return pid;
}

/* Waits for a child. Returns its exit status, or 128 plus the signal number. */
static inline int wait_for(pid_t pid)
{
    int status = 0;

    cr_assert_eq(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

#endif
