#include "tests/simulator/scenario/process.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/wait.h>

#include "tests/simulator/control.h"
#include "tests/simulator/scenario/task.h"

enum {
    EXIT_USAGE = 2,
    EXIT_NOT_RUN = 127
};

pid_t process_start(int host, const char *format, ...)
{
    char command[PROCESS_COMMAND_BYTES];
    char *words[PROCESS_COMMAND_BYTES / 2 + 1];
    char *rest = command;
    size_t count = 0;
    va_list arguments;
    int executed[2];
    pid_t pid;

    va_start(arguments, format);
    (void)vsnprintf(command, sizeof(command), format, arguments);
    va_end(arguments);
    task_note("host %d runs %s", host, command);
    while ((words[count] = strtok_r(rest, " ", &rest)) != NULL) {
        count++;
    }
    check_that(count > 0 && pipe2(executed, O_CLOEXEC) == 0, "cannot run \"%s\"", command);
    pid = fork();
    check_that(pid >= 0, "fork: %s", strerror(errno));
    if (pid == 0) {
        sim_control(SIM_ENTER_HOST, host, 0, 0);
        if (words[count - 1][0] == '>') {
            (void)dup2(open(words[count - 1] + 1, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600),
                       STDOUT_FILENO);
            words[count - 1] = NULL;
        }
        (void)execv(words[0], words);
        _exit(EXIT_NOT_RUN);
    }
    (void)close(executed[1]);
    check_that(read(executed[0], command, 1) == 0, "cannot wait for exec: %s", strerror(errno));
    (void)close(executed[0]);
    return pid;
}

int process_wait(pid_t pid)
{
    int status;

    check_that(waitpid(pid, &status, 0) == pid, "waitpid: %s", strerror(errno));
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

bool process_ctl(const char *format, ...)
{
    char command[PROCESS_COMMAND_BYTES];
    va_list arguments;
    int status;

    va_start(arguments, format);
    (void)vsnprintf(command, sizeof(command), format, arguments);
    va_end(arguments);
    status = process_wait(process_start(0, SIM_BIN_DIR "/metastorectl %s", command));
    check_that(status != EXIT_USAGE && status < EXIT_NOT_RUN,
               "metastorectl ended with status %d: %s", status, command);
    return status == 0;
}
