/*
 * The events that the supervisor itself observes: the node's start and stop, and worker exits.
 */
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "common/status/member_names.h"
#include "supervisor/node/private.h"

#define CAUSE_STOPPED "stopped"

/*
 * `metastorectl events DIR` takes the node's name from the start of the `node` events, so they must
 * not shorten it.
 */
#define OWN_LABEL(s) MS_MEMBER_IN((s)->config.id, MS_EVENT_MESSAGE_BYTES)

void node_events_started(const struct supervisor *s)
{
    const struct ms_node_event *last =
        event_history_newest(event_recorder_history(s->events), MS_EVENT_NODE);
    struct ms_node_event event = {
        .kind = MS_EVENT_NODE, .member = s->config.id, .cause = "started"};
    const char *previous = "";

    if (last != NULL && strcmp(last->cause, CAUSE_STOPPED) == 0) {
        previous = last->severity == MS_EVENT_INFO ? "; the previous stop was clean"
                                                   : "; the previous run ended with an error";
    } else if (last != NULL) {
        event.severity = MS_EVENT_WARNING;
        (void)snprintf(event.cause, sizeof(event.cause), "started_after_crash");
        previous = "; the previous stop was not clean: the node was killed, or its machine failed";
    }
    ms_event_record(&event, "member %s started with version %s%s", OWN_LABEL(s), MS_VERSION,
                    previous);
}

void node_events_stopping(const struct supervisor *s, const char *reason)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_NODE,
        .severity = s->exit_status == MS_EXIT_OK ? MS_EVENT_INFO : MS_EVENT_ERROR,
        .member = s->config.id,
        .cause = "stopping",
    };

    ms_event_record(&event, "member %s is stopping: %s", OWN_LABEL(s), reason);
}

void node_events_stopped(const struct supervisor *s)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_NODE,
        .severity = s->exit_status == MS_EXIT_OK ? MS_EVENT_INFO : MS_EVENT_ERROR,
        .member = s->config.id,
        .cause = CAUSE_STOPPED,
    };

    ms_event_record(&event, "member %s stopped with exit status %d", OWN_LABEL(s),
                    (int)s->exit_status);
}

/*
 * Explains why a worker exited when the supervisor had not asked it to stop. Returns a short name
 * for the cause, such as "hung". Sets *what to a description, such as "hung and was killed".
 */
static const char *explain_exit(const struct death_inputs *inputs, const struct death *death,
                                const char **what)
{
    switch (inputs->kill_reason) {
    case KILL_NONE:
        break;
    case KILL_ADMIN:
        *what = "was restarted at an operator's request";
        return "restarted";
    case KILL_FROZEN:
        *what = "hung because it was suspended, and was killed";
        return "hung";
    case KILL_HUNG:
        *what = "hung and was killed";
        return "hung";
    case KILL_PROTOCOL:
        *what = "sent an invalid message and was killed";
        return "protocol_violation";
    case KILL_UNCONNECTED:
        *what = "could not be set up and was killed";
        return "setup_failed";
    case KILL_STOP_DEADLINE:
        *what = "did not stop in time and was killed";
        return "stop_timeout";
    }
    if (WIFEXITED(inputs->wait_status)) {
        *what = "exited unexpectedly";
        return "exited";
    }
    *what = death->class == DEATH_CRASH ? "crashed" : "was killed by another process or the kernel";
    return death->class == DEATH_CRASH ? "crashed" : "killed";
}

static const char *explain_status(int status)
{
    switch (status) {
    case MS_EXIT_CANNOT_RUN:
    case MS_EXIT_OUTDATED:
        return " (it cannot run; see the log)";
    case MS_EXIT_MEMORY:
        return " (the memory engine must be rebuilt)";
    case MS_EXIT_NO_SPACE:
        return " (out of disk space)";
    case MS_EXIT_DISK:
        return " (a disk write or fsync failed)";
    case MS_EXIT_SANDBOX:
        return " (a file that its sandbox must allow was replaced)";
    default:
        return "";
    }
}

void node_events_worker_exited(const struct worker *worker, const struct death_inputs *inputs,
                               const struct death *death)
{
    struct ms_node_event event = {.kind = MS_EVENT_WORKER, .severity = MS_EVENT_ERROR};
    const int status = inputs->wait_status;
    const char *what;
    char how[96];

    if (death->class == DEATH_REQUESTED) {
        return;
    }
    if (death->class == DEATH_EXTERNAL) {
        event.severity = inputs->kill_reason == KILL_ADMIN ? MS_EVENT_INFO : MS_EVENT_WARNING;
    }
    (void)snprintf(event.cause, sizeof(event.cause), "%s", explain_exit(inputs, death, &what));
    (void)snprintf(event.worker, sizeof(event.worker), "%s", worker->name);
    if (WIFEXITED(status)) {
        (void)snprintf(how, sizeof(how), "exit status %d%s", WEXITSTATUS(status),
                       explain_status(WEXITSTATUS(status)));
    } else {
        const char *name = sigabbrev_np(WTERMSIG(status));

        (void)snprintf(how, sizeof(how), "signal %d (SIG%s)", WTERMSIG(status),
                       name != NULL ? name : "RT");
    }
    ms_event_record(&event, "worker %s (pid %d) %s: %s", worker->name, (int)worker->pid, what, how);
}
