/*
 * The command `metastorectl mirror takeover`. The standby records each step before it matters:
 *
 *   1. Check that the takeover is ready, follow the source, and compare all keys.
 *   2. Store MS_STANDBY_FENCING, fence the source, and copy the rest.
 *   3. Store MS_STANDBY_DRAINED. From here on, a new run needs nothing from the source.
 *   4. Wait until the source serves no reads or renewals either.
 *   5. Promote the standby at the source's last revision.
 *
 * An abort clears MS_STANDBY_DRAINED before it lifts the fence. The promotion needs that flag, so
 * the standby's log decides which of the two happens.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "supervisor/ctl/cli/child.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/fence.h"
#include "supervisor/ctl/copy/follower.h"
#include "supervisor/ctl/copy/readiness.h"
#include "supervisor/ctl/copy/shutdown.h"

/* While etcd stops: the interval between probes, and the timeout for checking the fence. */
#define POLL_MS  50
#define CHECK_MS 250

/* After this time, someone may well have disarmed the fence and used the source again. */
#define DRAINED_MS_MAX 600000

/* Words in the standby's note, for fence.has_lost_request and for SHUTDOWN_FILTERED. */
#define NOTE_LOST     ",lost"
#define NOTE_FILTERED ",filtered"

struct takeover {
    struct follower follower;
    struct copy_sink *sink;
    struct copy_standby standby;
    struct fence fence;
    bool is_forced;
    bool is_abort;
    struct copy_findings findings;
    /* Only for an etcd. */
    struct copy_members members;
    struct shutdown shutdown;
    struct client direct; /* Bypasses --from, which the stop command may switch to the target. */
    struct child program;
};

/* Appends advice to an error. */
static int advise(int status, const char *advice, struct ms_err *err)
{
    const struct ms_err why = *err;

    return ms_err_set(err, status == MS_EPEER ? MS_EBUSY : status, 0, "%s; %s",
                      status == MS_EPEER ? "another command has replaced this takeover" : why.text,
                      advice);
}

/* ---- the standby's record ---- */

static bool has_word(const struct takeover *takeover, const char *word)
{
    return (takeover->sink->position.flags & MS_STANDBY_FENCING) != 0 &&
           strstr(takeover->sink->position.note, word) != NULL;
}

static void set_word(struct takeover *takeover, const char *word, bool is_set)
{
    char *note = takeover->sink->position.note;
    char *found = strstr(note, word);

    if (found == NULL && is_set) {
        (void)strncat(note, word, MS_STANDBY_NOTE_BYTES_MAX - strlen(note));
    } else if (found != NULL && !is_set) {
        memmove(found, found + strlen(word), strlen(found) - strlen(word) + 1);
    }
}

static int store_step(struct takeover *takeover, uint32_t flags, struct ms_err *err)
{
    struct ms_standby_position *position = &takeover->sink->position;

    position->flags =
        (position->flags & ~(uint32_t)(MS_STANDBY_FENCING | MS_STANDBY_DRAINED)) | flags;
    if (flags == 0) {
        position->note[0] = '\0';
    }
    return copy_sink_store(takeover->sink, err);
}

/* ---- aborting ---- */

/* MS_STANDBY_FENCING keeps all mirrors out, so it stays until the source's users are trusted. */
static int give_back(struct takeover *takeover, struct ms_err *err)
{
    int rc = fence_lift(&takeover->fence, err);

    if (takeover->fence.has_lost_request) {
        (void)fputs(
            "warning: a request to fence the source had no response, and may still arrive; if the source rejects writes later, run the command with --abort again\n",
            stderr);
    }
    if (rc == MS_OK && takeover->fence.is_etcd && !(takeover->is_abort && takeover->is_forced)) {
        takeover->follower.copier.source.is_etcd = true;
        rc = copy_users_list_undo(&takeover->follower.users, err);
        if (rc != MS_OK) {
            return advise(
                rc,
                "the fence is lifted; undo any changes and repeat the abort; add --force to keep them, or once you have reset a password",
                err);
        }
    }
    rc = rc == MS_OK ? store_step(takeover, 0, err) : rc;
    return rc == MS_OK ? fence_check_writable(&takeover->fence, err)
                       : advise(rc, "repeat the abort", err);
}

/* Gives the clients their source back while the standby is not drained, even if it is down. */
static int roll_back(struct takeover *takeover, int status, struct ms_err *err)
{
    struct ms_err why;

    (void)ctl_signals_read(takeover->sink->client->interrupt_fd);
    if (status == MS_EPEER &&
        copy_standby_read(takeover->sink->client, &takeover->standby, &why) == MS_OK &&
        takeover->standby.state.role == MS_STANDBY_PROMOTED) {
        return advise(status, "the target has been promoted, so stop the source", err);
    }
    if (give_back(takeover, &why) == MS_OK) {
        return advise(status, "the takeover was aborted", err);
    }
    (void)fprintf(stderr, "warning: the abort is unfinished: %s\n", why.text);
    return advise(status, "start any stopped members, and run the command with --abort", err);
}

/* Starts a new epoch without MS_STANDBY_DRAINED, so that no running takeover can promote. */
static int revoke_drained(struct takeover *takeover, struct ms_err *err)
{
    int rc = copy_standby_read(takeover->sink->client, &takeover->standby, err);

    rc = rc == MS_OK ? copy_standby_attach(takeover->sink, takeover->follower.attachment.mirror_id,
                                           &takeover->standby, err)
                     : rc;
    return rc == MS_OK ? store_step(takeover, MS_STANDBY_FENCING, err) : rc;
}

static int abort_takeover(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_standby *state = &takeover->standby.state;
    int rc = fence_read(&takeover->fence, err);

    if (rc != MS_OK) {
        return advise(
            rc,
            copy_users_is_locked_out(rc, err)
                ? "if the login was changed behind the fence, restore it with \"etcdctl user passwd\" or \"user grant-role\", for which a fenced etcd needs no login"
                : "an abort needs the source to be running at --from",
            err);
    }
    if (!takeover->fence.is_raised && (state->position.flags & MS_STANDBY_FENCING) == 0) {
        return fence_check_writable(&takeover->fence, err);
    }
    if (state->role != MS_STANDBY_ACTIVE || (state->position.flags & MS_STANDBY_DEMOTED) != 0) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the source is fenced, but the target has been demoted since, and may have accepted writes; if it has not, disarm etcd's alarm, or promote a metastore source");
    }
    /* Clusters with the default URLs have the same ID. */
    if (!takeover->fence.is_raised && (state->position.flags & MS_STANDBY_DRAINED) != 0 &&
        !takeover->is_forced) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the cluster at --from does not have this takeover's fence; check that it is the source, and add --force if its fence was lifted by hand");
    }
    rc = revoke_drained(takeover, err);
    return rc == MS_OK ? give_back(takeover, err) : advise(rc, "repeat the abort", err);
}

/* ---- fencing ---- */

/* Turns the result of a check and the findings so far into the decision whether to go on. */
static int judge(struct takeover *takeover, int status, struct ms_err *err)
{
    if (status == MS_EINTR) {
        return status;
    }
    if (status != MS_OK) {
        copy_report(&takeover->findings, COPY_BLOCKER, "%s", err->text);
    }
    return takeover->findings.severity > (takeover->is_forced ? COPY_FORCIBLE : COPY_WARNING)
               ? ms_err_set(err, status == MS_OK || status == MS_EINVAL ? MS_EBUSY : status, 0,
                            "the takeover is blocked for the reasons above")
               : MS_OK;
}

static int check_readiness(struct takeover *takeover, bool is_dry_run, struct ms_err *err)
{
    takeover->follower.state = "checking";
    return judge(takeover,
                 readiness_check(&takeover->follower, &takeover->fence, is_dry_run,
                                 &takeover->findings, err),
                 err);
}

/* Opens the witnesses as late as possible, because a firewall may forget idle connections. */
static int watch_members(struct takeover *takeover, char note[static MS_STANDBY_NOTE_BYTES_MAX + 1],
                         struct ms_err *err)
{
    struct client *source = takeover->fence.source;
    int rc = copy_members_find(&takeover->members, source, true, &takeover->findings, err);

    /* An unread connection would delay a graceful shutdown. */
    for (size_t i = 0; i < takeover->members.count; i++) {
        if (takeover->members.at[i].is_reached) {
            grpc_disconnect(takeover->members.at[i].client.channel);
        }
    }
    rc = rc == MS_OK ? shutdown_describe(&takeover->members, note, err) : rc;
    rc = rc == MS_OK ? shutdown_init(&takeover->shutdown, source, note, err) : rc;
    if (rc == MS_OK && takeover->shutdown.missing_count > 0) {
        copy_report(&takeover->findings, COPY_FORCIBLE,
                    "a member of the source has stopped responding");
    }
    return rc;
}

/* Does all the work that needs no fence, and repeats the checks that it can have outdated. */
static int prepare(struct takeover *takeover, struct ms_err *err)
{
    struct follower *follower = &takeover->follower;
    struct copy_findings *findings = &takeover->findings;
    char note[MS_STANDBY_NOTE_BYTES_MAX + 1] = "";
    int rc = follower_run(follower, true, err);

    rc = rc == MS_OK ? copy_verifier_check_state(&follower->copier, findings, err) : rc;
    rc = rc == MS_OK ? readiness_check_target(takeover->sink->client, 0, findings, err) : rc;
    rc = rc == MS_OK && takeover->fence.is_etcd ? watch_members(takeover, note, err) : rc;
    rc = rc == MS_OK ? follower_catch_up(follower, err) : rc;
    if (rc == MS_OK && follower->users.difference != NULL) {
        copy_report(findings, COPY_FORCIBLE, "%s", follower->users.difference);
    }
    memcpy(takeover->sink->position.note, note, sizeof(note));
    return judge(takeover, rc, err);
}

static int fence_and_drain(struct takeover *takeover, struct ms_err *err)
{
    struct follower *follower = &takeover->follower;
    struct fence *fence = &takeover->fence;
    int rc;

    follower_set_state(follower, "verified");
    set_word(takeover, NOTE_LOST, true); /* This process may not live to see the response. */
    rc = store_step(takeover, MS_STANDBY_FENCING, err);
    if (rc != MS_OK) {
        return advise(rc, "run the command again, or with --abort", err);
    }
    rc = fence_raise(fence, err);
    set_word(takeover, NOTE_LOST, fence->has_lost_request);
    if (rc == MS_OK) {
        follower_set_state(follower, "fenced");
        rc = follower_drain(follower, err);
    }
    rc = rc == MS_OK && fence->is_etcd
             ? copy_members_check_unchanged(&takeover->members, fence->source, err)
             : rc;
    if (rc == MS_OK && !takeover->is_forced) {
        rc = judge(takeover, copy_verifier_check_floor(&follower->copier, &takeover->findings, err),
                   err);
    }
    copier_fini(&follower->copier); /* Its watch would delay a graceful shutdown. */
    return rc == MS_OK ? MS_OK : roll_back(takeover, rc, err);
}

/* ---- stopping the source ---- */

/* Checks that the fence has held. If it has not, the standby is no longer drained. */
static int check_fence(struct takeover *takeover, struct ms_err *err)
{
    struct fence *fence = &takeover->fence;
    int rc = fence_read(fence, err);

    if (rc == MS_OK && !fence->is_raised) {
        rc = ms_err_set(err, MS_EBUSY, 0, "the source's fence has been lifted");
    } else if (rc == MS_OK && fence->is_etcd && fence->obstacle != NULL) {
        /* etcd enforces only its latest alarm, and NOSPACE lets deletions through. */
        rc = ms_err_set(err, MS_EBUSY, 0, "%s", fence->obstacle);
    } else if (fence->is_etcd && (rc == MS_OK || rc == MS_EPERM || rc == MS_EINVAL)) {
        /* A rejected login is a sign of changed users too. */
        rc = follower_check_unchanged(&takeover->follower, err);
    }
    if (rc == MS_EBUSY && takeover->program.pid != 0) {
        (void)kill(takeover->program.pid, SIGKILL);
    }
    if (rc == MS_EBUSY && store_step(takeover, MS_STANDBY_FENCING, &(struct ms_err){0}) != MS_OK) {
        takeover->sink->position.flags |= MS_STANDBY_DRAINED;
        return advise(rc, "do not stop the source", err);
    }
    return rc;
}

/* Probes the members. A run that lacks a witness must believe an earlier one that saw a filter. */
static int survey(struct takeover *takeover, struct ms_err *err)
{
    struct shutdown *shutdown = &takeover->shutdown;
    /* A process that exits closes its port a moment before its connections. */
    const bool was_filtered = shutdown->state == SHUTDOWN_FILTERED;
    const int rc = takeover->fence.is_etcd ? shutdown_survey(shutdown, err) : MS_OK;

    if (has_word(takeover, NOTE_FILTERED)) {
        if (shutdown->state == SHUTDOWN_STOPPED && shutdown->missing_count > 0) {
            shutdown->state = SHUTDOWN_FILTERED;
        }
    } else if (rc == MS_OK && was_filtered && shutdown->state == SHUTDOWN_FILTERED) {
        set_word(takeover, NOTE_FILTERED, true);
        return copy_sink_store(takeover->sink, err);
    }
    return rc;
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
                                          .key = "",
                                          .revision = takeover->sink->position.revision};

    if (options.argv == NULL && takeover->fence.is_etcd) {
        (void)fputs("stop all members of the source now\n", stderr);
    }
    return options.argv != NULL ? child_start(&takeover->program, &options, err) : MS_OK;
}

static int reap_program(struct takeover *takeover, struct ms_err *err)
{
    struct child *program = &takeover->program;
    int rc;

    if (program->pid == 0 || child_is_running(program)) {
        return MS_OK;
    }
    rc = child_reap(program, err);
    if (rc == MS_OK && program->status != 0) {
        (void)fprintf(stderr, "warning: %s exited with status %d\n",
                      takeover->follower.ctx->arguments->program[0], program->status);
    }
    return rc;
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
    const uint64_t patience_ms = takeover->fence.source->options.timeout_ms;
    const enum shutdown_state enough = takeover->is_forced ? SHUTDOWN_FILTERED : SHUTDOWN_STOPPED;
    struct ms_instant since = ms_clock_now();
    int rc = start_program(takeover, err);

    while (rc == MS_OK) {
        const enum shutdown_state state = takeover->shutdown.state;
        const pid_t pid = takeover->program.pid;

        rc = reap_program(takeover, err);
        rc = rc == MS_OK ? survey(takeover, err) : rc;
        if (rc != MS_OK || (takeover->program.pid == 0 && takeover->shutdown.state <= enough)) {
            break;
        }
        if (state != takeover->shutdown.state || pid != takeover->program.pid) {
            since = ms_clock_now();
        } else if (client_has_passed(ms_clock_add_ms(since, patience_ms))) {
            since = ms_clock_now();
            rc = explain_wait(takeover, err);
        }
        rc = rc == MS_OK ? guard_fence(takeover, err) : rc;
    }
    return rc;
}

/* Checks the fence of an etcd before its stop command runs. */
static int check_etcd(struct takeover *takeover, struct ms_err *err)
{
    struct shutdown *shutdown = &takeover->shutdown;
    struct client *source = takeover->fence.source;
    int rc = shutdown->source == NULL
                 ? shutdown_init(shutdown, source, takeover->sink->position.note, err)
                 : MS_OK;

    if (rc == MS_OK && shutdown->witness_count > shutdown->missing_count) {
        grpc_disconnect(source->channel);
        rc = client_init_like(&takeover->direct, source, shutdown->client_urls, err);
        takeover->fence.source = takeover->follower.copier.source.client = &takeover->direct;
    }
    rc = rc == MS_OK ? survey(takeover, err) : rc;
    if (rc == MS_OK && shutdown->has_quorum) {
        return check_fence(takeover, err);
    }
    return rc == MS_OK && !takeover->is_forced &&
                   ms_clock_wall_ms() > takeover->follower.synced_ms + DRAINED_MS_MAX
               ? ms_err_set(
                     err, MS_EBUSY, 0,
                     "the source is down, and was fenced long ago; start it, or add --force if nobody has disarmed its alarm since")
               : rc;
}

static int stop_and_promote(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_import promotion = {
        .mirror = {.action = MS_MIRROR_TAKE_OVER, .epoch = takeover->sink->epoch}};
    int rc;

    follower_set_state(&takeover->follower, "drained");
    takeover->fence.is_etcd = has_word(takeover, "://");
    if (takeover->fence.is_etcd) {
        rc = check_etcd(takeover, err);
    } else {
        rc = check_fence(takeover, err);
        rc = rc == MS_OK ? fence_supersede(&takeover->fence, err) : rc;
        rc = rc == MS_EUNAVAILABLE && takeover->is_forced ? MS_OK : rc;
    }
    rc = rc == MS_OK ? run_until_stopped(takeover, err) : rc;
    return rc == MS_OK
               ? copy_standby_call(takeover->sink->client, &promotion, &takeover->standby, err)
               : rc;
}

/* ---- the command ---- */

/* After a takeover, an endpoint of --from is down, superseded, or taken by the target. */
static int check_old_source(const struct takeover *takeover, struct ms_err *err)
{
    const struct ms_standby_position *position = &takeover->standby.state.position;
    const struct client *source = takeover->fence.source;

    for (size_t i = 0; i < source->endpoint_count; i++) {
        uint64_t id = 0;

        if (copy_attach_read_cluster_id(source, i, &id, err) == MS_EINTR) {
            return MS_EINTR;
        }
        if (id == 0 || id == takeover->standby.cluster_id) {
            continue;
        }
        if (id != position->source_id) {
            return ms_err_set(err, MS_EBUSY, 0,
                              "the target has taken over from cluster %" PRIx64
                              ", but --from is cluster %" PRIx64,
                              position->source_id, id);
        }
        if (position->note[0] != '\0') {
            return ms_err_set(
                err, MS_EBUSY, 0,
                "the target has taken over, but the source is running at %s, and can serve outdated reads and renew leases; stop it",
                source->endpoints[i]);
        }
    }
    return MS_OK;
}

static int take_over(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_standby *state = &takeover->standby.state;
    const bool was_drained = (state->position.flags & MS_STANDBY_DRAINED) != 0;
    int rc = MS_OK;

    if (was_drained) {
        rc = state->role == MS_STANDBY_PROMOTED ? check_old_source(takeover, err) : MS_OK;
        takeover->follower.synced_ms = state->synced_ms;
    } else {
        /* Starting over takes long, so the source must not stay fenced meanwhile. */
        if (state->role == MS_STANDBY_ACTIVE && (state->position.flags & MS_STANDBY_FENCING) != 0) {
            rc = abort_takeover(takeover, err);
        }
        rc = rc == MS_OK ? check_readiness(takeover, false, err) : rc;
        rc = rc == MS_OK ? prepare(takeover, err) : rc;
        rc = rc == MS_OK ? fence_and_drain(takeover, err) : rc;
    }
    if (rc != MS_OK) {
        return rc;
    }
    rc = was_drained ? MS_OK : store_step(takeover, MS_STANDBY_FENCING | MS_STANDBY_DRAINED, err);
    rc = rc == MS_OK && state->role != MS_STANDBY_PROMOTED ? stop_and_promote(takeover, err) : rc;
    if (rc != MS_OK && (takeover->sink->position.flags & MS_STANDBY_DRAINED) == 0) {
        return roll_back(takeover, rc, err);
    }
    if (rc != MS_OK) {
        return advise(
            rc, "run the command again to finish the takeover, or with --abort to undo it", err);
    }
    if (state->role != MS_STANDBY_PROMOTED) {
        return ms_err_set(err, MS_EBUSY, 0, "the target has been replaced; the source is fenced");
    }
    output_fields(&takeover->follower.ctx->output,
                  json_pack("{ss so}", "state", "promoted", "revision",
                            message_number(state->position.revision)));
    return MS_OK;
}

static int run(struct takeover *takeover, struct ms_err *err)
{
    const bool is_abort = takeover->is_abort;
    const int status = copy_standby_read(takeover->sink->client, &takeover->standby, err);
    int rc;

    if (status == MS_EUNAVAILABLE && is_abort) {
        return advise(
            status,
            "an abort needs the target, because only it knows whether it was promoted. Start it. If it is lost for good and has accepted no writes, run \"etcdctl alarm disarm\", or \"mirror promote --force\" on a metastore source",
            err);
    }
    if (status != MS_OK) {
        return is_abort ? status : judge(takeover, advise(status, "check the target", err), err);
    }
    takeover->sink->client->cluster_id = takeover->fence.standby_id = takeover->standby.cluster_id;
    takeover->sink->epoch = takeover->standby.state.epoch;
    takeover->sink->position = takeover->standby.state.position;
    takeover->fence.source->cluster_id = takeover->sink->position.source_id;
    takeover->fence.has_lost_request = has_word(takeover, NOTE_LOST);
    if (!is_abort && !arguments_has(takeover->follower.ctx->arguments, OPTION_DRY_RUN)) {
        return take_over(takeover, err);
    }
    if (is_abort && takeover->standby.state.role == MS_STANDBY_PROMOTED) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "it is too late to abort: the target has been promoted, and accepts writes; move its data back with \"etcdctl snapshot save\"");
    }
    rc = is_abort ? abort_takeover(takeover, err) : check_readiness(takeover, true, err);
    if (rc == MS_OK &&
        takeover->standby.state.position.mirror_id == takeover->follower.attachment.mirror_id) {
        (void)fputs("the standby no longer follows the source; start the mirror again\n", stderr);
    }
    if (rc == MS_OK) {
        follower_set_state(&takeover->follower, is_abort ? "aborted" : "ready");
    }
    return rc;
}

int ctl_mirror_takeover(struct command_context *ctx, struct ms_err *err)
{
    struct takeover takeover = {.sink = &takeover.follower.copier.sink,
                                .fence.source = &takeover.follower.source.client,
                                .fence.epoch = &takeover.follower.copier.sink.epoch,
                                .findings.prints = true,
                                .is_abort = arguments_has(ctx->arguments, OPTION_ABORT),
                                .is_forced = arguments_has(ctx->arguments, OPTION_FORCE)};
    int rc = follower_init(&takeover.follower, ctx, err);

    if (rc == MS_OK && ctx->arguments->program != NULL &&
        !child_can_run(ctx->arguments->program[0])) {
        rc = ms_err_set(err, MS_EUSAGE, 0, "the stop command %s is not an executable file",
                        ctx->arguments->program[0]);
    }
    takeover.follower.is_takeover = takeover.follower.users.may_disable = true;
    rc = rc == MS_OK ? run(&takeover, err) : rc;
    copy_members_fini(&takeover.members);
    shutdown_fini(&takeover.shutdown);
    client_fini(&takeover.direct);
    follower_fini(&takeover.follower);
    return rc;
}
