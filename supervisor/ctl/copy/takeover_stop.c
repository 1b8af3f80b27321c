#include "supervisor/ctl/copy/takeover_stop.h"

#include <signal.h>
#include <stdio.h>

#include "common/base/clock.h"

/* While etcd stops: the interval between probes, and the timeout for checking the fence. */
#define POLL_MS  50
#define CHECK_MS 250

/* After this time, someone may well have disarmed the fence and used the source again. */
#define DRAINED_MS_MAX 600000

/* Returns MS_EBUSY if the fence has not held. */
static int inspect_fence(struct takeover *takeover, struct ms_err *err)
{
    struct fence *fence = &takeover->fence;
    const int rc = fence_read(fence, err);

    if (fence->is_etcd && (rc == MS_EPERM || rc == MS_EINVAL)) {
        /* A rejected login is a sign of changed users too. */
        return follower_check_unchanged(&takeover->follower, err);
    }
    MS_TRY(rc);
    if (!fence->is_raised) {
        return ms_err_set(err, MS_EBUSY, 0, "the source's fence has been lifted");
    }
    if (fence->is_etcd && fence->obstacle != NULL) {
        /* etcd enforces only its latest alarm, and NOSPACE lets deletions through. */
        return ms_err_set(err, MS_EBUSY, 0, "%s", fence->obstacle);
    }
    return fence->is_etcd ? follower_check_unchanged(&takeover->follower, err) : MS_OK;
}

/* Checks that the fence has held. If it has not, the standby is no longer drained. */
static int check_fence(struct takeover *takeover, struct ms_err *err)
{
    const int rc = inspect_fence(takeover, err);

    if (rc == MS_EBUSY && takeover->has_program_run) {
        job_signal(&takeover->program, SIGKILL);
        (void)fputs(
            "warning: the stop command was killed, but what it has begun elsewhere may still stop the source\n",
            stderr);
    }
    if (rc == MS_EBUSY &&
        takeover_store_step(takeover, MS_STANDBY_FENCING, &(struct ms_err){0}) != MS_OK) {
        takeover->sink->position.flags |= MS_STANDBY_DRAINED;
        return takeover_advise(rc, "do not stop the source", err);
    }
    return rc;
}

/*
 * A resumed run can lack witnesses. Closed ports then count only together with a successful stop
 * command, and only if no earlier run has seen a filter.
 */
static bool lacks_evidence(const struct takeover *takeover)
{
    return takeover->shutdown.missing_count > 0 &&
           (!takeover->has_program_run || takeover->program.status != 0 ||
            takeover_has_word(takeover, TAKEOVER_FILTERED));
}

/* Probes the members, and records a filter. */
static int survey(struct takeover *takeover, struct ms_err *err)
{
    struct shutdown *shutdown = &takeover->shutdown;
    /* A process that exits closes its port a moment before its connections. */
    const bool was_filtered = shutdown->state == SHUTDOWN_FILTERED;

    if (takeover->fence.is_etcd) {
        MS_TRY(shutdown_survey(shutdown, err));
    }
    if (shutdown->state == SHUTDOWN_STOPPED && lacks_evidence(takeover)) {
        shutdown->state = SHUTDOWN_FILTERED;
    } else if (was_filtered && shutdown->state == SHUTDOWN_FILTERED &&
               !takeover_has_word(takeover, TAKEOVER_FILTERED)) {
        takeover_set_word(takeover, TAKEOVER_FILTERED, true);
        return copy_sink_store(takeover->sink, err);
    }
    return MS_OK;
}

/* Checks the fence, and pauses. The members are stopping, so only a change is an error. */
static int guard_fence(struct takeover *takeover, struct ms_err *err)
{
    struct client *source = takeover->fence.source;
    int rc;

    source->not_after = ms_clock_add_ms(ms_clock_now(), CHECK_MS);
    rc = takeover->shutdown.has_quorum ? check_fence(takeover, err) : MS_OK;
    source->not_after = CLIENT_NEVER;
    return rc != MS_EBUSY ? client_pause(source, ms_clock_add_ms(ms_clock_now(), POLL_MS), err)
                          : rc;
}

/* Starts the stop command. After an error, it is killed when this process exits. */
static int start_program(struct takeover *takeover, struct ms_err *err)
{
    const struct child_options options = {.argv = takeover->follower.ctx->arguments->program,
                                          .event = "drained",
                                          .key = MS_BYTES_LITERAL(""),
                                          .revision = takeover->sink->position.revision};

    if (options.argv == NULL && takeover->fence.is_etcd) {
        (void)fputs("stop all members of the source now\n", stderr);
    }
    takeover->has_program_run = options.argv != NULL;
    return options.argv != NULL ? job_start(&takeover->program, &options, err) : MS_OK;
}

static void reap_program(struct takeover *takeover)
{
    struct job *program = &takeover->program;

    if (program->pid != 0 && job_is_gone(program) && program->status != 0) {
        (void)fprintf(stderr, "warning: %s exited with status %d\n",
                      takeover->follower.ctx->arguments->program[0], program->status);
    }
}

/* Says what the takeover has been waiting for. Fails if only the operator can end the wait. */
static int explain_wait(const struct takeover *takeover, struct ms_err *err)
{
    const struct shutdown *shutdown = &takeover->shutdown;

    if (takeover->program.pid != 0) {
        (void)fprintf(
            stderr,
            "waiting for the stop command %s (pid %d) to exit; neither cluster accepts writes\n",
            takeover->follower.ctx->arguments->program[0], (int)takeover->program.pid);
    } else if (shutdown->state == SHUTDOWN_RUNNING) {
        (void)fprintf(stderr, "waiting for the member at %s to stop\n", shutdown->example);
    } else {
        return ms_err_set(
            err, MS_EUNAVAILABLE, 0,
            "cannot tell whether the member at %s has stopped, because %s; make sure that it has, and add --force",
            shutdown->example,
            shutdown->state == SHUTDOWN_SILENT ? "it does not respond"
                                               : "a firewall may be rejecting the connections");
    }
    return MS_OK;
}

/* Even if etcd is down, an earlier stop command may have been killed before its last step. */
static int run_until_stopped(struct takeover *takeover, struct ms_err *err)
{
    const uint64_t timeout_ms = takeover->fence.source->options.timeout_ms;
    const enum shutdown_state enough = takeover->is_forced ? SHUTDOWN_FILTERED : SHUTDOWN_STOPPED;
    struct ms_instant since = ms_clock_now();

    MS_TRY(start_program(takeover, err));
    for (;;) {
        const enum shutdown_state state = takeover->shutdown.state;
        const pid_t pid = takeover->program.pid;

        reap_program(takeover);
        MS_TRY(survey(takeover, err));
        if (takeover->program.pid == 0 && takeover->shutdown.state <= enough) {
            return MS_OK;
        }
        if (state != takeover->shutdown.state || pid != takeover->program.pid) {
            since = ms_clock_now();
        } else if (client_has_passed(ms_clock_add_ms(since, timeout_ms))) {
            since = ms_clock_now();
            MS_TRY(explain_wait(takeover, err));
        }
        MS_TRY(guard_fence(takeover, err));
    }
}

/* Checks the fence of an etcd before its stop command runs. */
static int check_etcd(struct takeover *takeover, struct ms_err *err)
{
    struct shutdown *shutdown = &takeover->shutdown;
    struct client *source = takeover->fence.source;

    if (shutdown->source == NULL) {
        MS_TRY(shutdown_init(shutdown, source, takeover->sink->position.note, err));
    }
    if (shutdown->witness_count > shutdown->missing_count) {
        grpc_disconnect(source->channel);
        MS_TRY(client_init_like(&takeover->direct, source, shutdown->client_urls, err));
        takeover->fence.source = takeover->follower.copier.source.client = &takeover->direct;
    }
    MS_TRY(survey(takeover, err));
    if (shutdown->has_quorum) {
        return check_fence(takeover, err);
    }
    if (!takeover->is_forced &&
        ms_clock_wall_ms() > takeover->follower.synced_ms + DRAINED_MS_MAX) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the source is down, and was fenced long ago; start it, or add --force if nobody has disarmed its alarm since");
    }
    return MS_OK;
}

static int supersede(struct takeover *takeover, struct ms_err *err)
{
    MS_TRY(check_fence(takeover, err));
    return fence_supersede(&takeover->fence, err);
}

int takeover_stop_and_promote(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_import promotion = {
        .mirror = {.action = MS_MIRROR_TAKE_OVER, .epoch = takeover->sink->epoch}};

    follower_set_state(&takeover->follower, "drained");
    takeover->fence.is_etcd = takeover_has_word(takeover, "://");
    if (takeover->fence.is_etcd) {
        MS_TRY(check_etcd(takeover, err));
    } else {
        const int rc = supersede(takeover, err);

        if (rc != MS_OK && !(rc == MS_EUNAVAILABLE && takeover->is_forced)) {
            return rc;
        }
    }
    MS_TRY(run_until_stopped(takeover, err));
    return copy_standby_call(takeover->sink->client, &promotion, &takeover->standby, err);
}
