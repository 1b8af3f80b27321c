/*
 * A thread can have only one tracer, so the simulator stops the process and detaches from it.
 */
#include "tests/simulator/machine/debugger.h"

#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>

#include "tests/simulator/machine/process.h"

static struct process *find_process(int host, const char *name)
{
    FOR_EACH_THREAD(thread) {
        if (thread->is_first && thread->process->host == host &&
            (strcmp(thread_name(thread), name) == 0 ||
             strcmp(PATH("%d", thread->tid), name) == 0)) {
            return thread->process;
        }
    }
    fail("host %d has no process %s for gdb; give a name or a pid from the log", host, name);
}

int debugger_run(int host, const char *name)
{
    const struct process *process = find_process(host, name);
    pid_t gdb;
    int status;

    FOR_EACH_THREAD(thread) {
        if (thread->process == process) {
            thread_end_call(thread, thread->is_in_call ? CALL_REPEAT : CALL_PASS);
            REQUIRE(tgkill(process->pid, thread->tid, SIGSTOP) == 0);
            REQUIRE(ptrace(PTRACE_DETACH, thread->tid, NULL, NULL) == 0);
        }
    }
    REQUIRE(prctl(PR_SET_TSC, PR_TSC_ENABLE) == 0 && fflush(NULL) == 0);
    shared->is_debugged = true;
    gdb = fork();
    if (gdb == 0) {
        execlp("gdb", "gdb", "--quiet", "--pid", PATH("%d", process->pid), NULL);
        fail("cannot execute gdb: %s", strerror(errno));
    }
    REQUIRE(gdb > 0 && waitpid(gdb, &status, 0) == gdb);
    return status;
}
