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
#include <stdio.h>
#include <string.h>

#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/readiness.h"
#include "supervisor/ctl/copy/takeover_stop.h"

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
    if (rc != MS_OK) {
        goto fail;
    }
    if (takeover->fence.is_etcd && !(takeover->is_abort && takeover->is_forced)) {
        takeover->follower.copier.source.is_etcd = true;
        rc = copy_users_list_undo(&takeover->follower.users, err);
        if (rc != MS_OK) {
            return takeover_advise(
                rc,
                "the fence is lifted; undo any changes and repeat the abort; add --force to keep them, or once you have reset a password",
                err);
        }
    }
    MS_TRY_GOTO(fail, takeover_store_step(takeover, 0, err));
    return fence_check_writable(&takeover->fence, err);
fail:
    return takeover_advise(rc, "repeat the abort", err);
}

/* Gives the clients their source back while the standby is not drained, even if it is down. */
static int roll_back(struct takeover *takeover, int status, struct ms_err *err)
{
    struct ms_err why;

    (void)ctl_signals_read(takeover->sink->client->interrupt_fd);
    if (status == MS_EPEER &&
        copy_standby_read(takeover->sink->client, &takeover->standby, &why) == MS_OK &&
        takeover->standby.state.role == MS_STANDBY_PROMOTED) {
        return takeover_advise(status, "the target has been promoted, so stop the source", err);
    }
    if (give_back(takeover, &why) == MS_OK) {
        return takeover_advise(status, "the takeover was aborted", err);
    }
    (void)fprintf(stderr, "warning: the abort is unfinished: %s\n", why.text);
    return takeover_advise(status, "start any stopped members, and run the command with --abort",
                           err);
}

/* Starts a new epoch without MS_STANDBY_DRAINED, so that no running takeover can promote. */
static int revoke_drained(struct takeover *takeover, struct ms_err *err)
{
    MS_TRY(copy_standby_read(takeover->sink->client, &takeover->standby, err));
    MS_TRY(copy_standby_attach(takeover->sink, takeover->follower.attachment.mirror_id,
                               &takeover->standby, err));
    return takeover_store_step(takeover, MS_STANDBY_FENCING, err);
}

static int abort_takeover(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_standby *state = &takeover->standby.state;
    int rc = fence_read(&takeover->fence, err);

    if (rc != MS_OK) {
        return takeover_advise(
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
    if (rc != MS_OK) {
        return takeover_advise(rc, "repeat the abort", err);
    }
    return give_back(takeover, err);
}

/* ---- fencing ---- */

/* Turns the result of a check and the findings so far into the decision whether to go on. */
static int decide(struct takeover *takeover, int status, struct ms_err *err)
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
    return decide(takeover,
                  readiness_check(&takeover->follower, &takeover->fence, is_dry_run,
                                  &takeover->findings, err),
                  err);
}

/* Opens the witnesses as late as possible, because a firewall may forget idle connections. */
static int watch_members(struct takeover *takeover, char note[static MS_STANDBY_NOTE_BYTES_MAX + 1],
                         struct ms_err *err)
{
    struct client *source = takeover->fence.source;
    const int rc = copy_members_find(&takeover->members, source, true, &takeover->findings, err);

    /* An unread connection would delay a graceful shutdown. */
    for (size_t i = 0; i < takeover->members.count; i++) {
        if (takeover->members.at[i].is_reached) {
            grpc_disconnect(takeover->members.at[i].client.channel);
        }
    }
    MS_TRY(rc);
    MS_TRY(shutdown_describe(&takeover->members, note, err));
    MS_TRY(shutdown_init(&takeover->shutdown, source, note, err));
    if (takeover->shutdown.missing_count > 0) {
        copy_report(&takeover->findings, COPY_FORCIBLE,
                    "a member of the source has stopped responding");
    }
    return MS_OK;
}

/* Does all the work that needs no fence, and repeats the checks that it can have outdated. */
static int prepare(struct takeover *takeover, struct ms_err *err)
{
    struct follower *follower = &takeover->follower;
    struct copy_findings *findings = &takeover->findings;
    char note[MS_STANDBY_NOTE_BYTES_MAX + 1] = "";

    MS_TRY(follower_run(follower, true, err));
    MS_TRY(copy_verifier_check_state(&follower->copier, findings, err));
    MS_TRY(readiness_check_target(takeover->sink->client, 0, findings, err));
    if (takeover->fence.is_etcd) {
        MS_TRY(watch_members(takeover, note, err));
    }
    MS_TRY(follower_catch_up(follower, err));
    if (follower->users.difference != NULL) {
        copy_report(findings, COPY_FORCIBLE, "%s", follower->users.difference);
    }
    memcpy(takeover->sink->position.note, note, sizeof(note));
    return MS_OK;
}

static int drain_behind_fence(struct takeover *takeover, struct ms_err *err)
{
    struct follower *follower = &takeover->follower;
    struct fence *fence = &takeover->fence;
    const int rc = fence_raise(fence, err);

    takeover_set_word(takeover, TAKEOVER_LOST, fence->has_lost_request);
    MS_TRY(rc);
    follower_set_state(follower, "fenced");
    MS_TRY(follower_drain(follower, err));
    if (fence->is_etcd) {
        MS_TRY(copy_members_check_unchanged(&takeover->members, fence->source, err));
    }
    if (takeover->is_forced) {
        return MS_OK;
    }
    return decide(takeover, copy_verifier_check_floor(&follower->copier, &takeover->findings, err),
                  err);
}

static int fence_and_drain(struct takeover *takeover, struct ms_err *err)
{
    struct follower *follower = &takeover->follower;
    int rc;

    follower_set_state(follower, "verified");
    /* This process may not live to see the response. */
    takeover_set_word(takeover, TAKEOVER_LOST, true);
    rc = takeover_store_step(takeover, MS_STANDBY_FENCING, err);
    if (rc != MS_OK) {
        return takeover_advise(rc, "run the command again, or with --abort", err);
    }
    rc = drain_behind_fence(takeover, err);
    copier_fini(&follower->copier); /* Its watch would delay a graceful shutdown. */
    return rc == MS_OK ? MS_OK : roll_back(takeover, rc, err);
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

static int finish(struct takeover *takeover, bool was_drained, struct ms_err *err)
{
    if (!was_drained) {
        MS_TRY(takeover_store_step(takeover, MS_STANDBY_FENCING | MS_STANDBY_DRAINED, err));
    }
    if (takeover->standby.state.role == MS_STANDBY_PROMOTED) {
        return MS_OK;
    }
    return takeover_stop_and_promote(takeover, err);
}

static int take_over(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_standby *state = &takeover->standby.state;
    const bool was_drained = (state->position.flags & MS_STANDBY_DRAINED) != 0;
    int rc;

    if (was_drained) {
        if (state->role == MS_STANDBY_PROMOTED) {
            MS_TRY(check_old_source(takeover, err));
        }
        takeover->follower.synced_ms = state->synced_ms;
    } else {
        /* Starting over takes long, so the source must not stay fenced meanwhile. */
        if (state->role == MS_STANDBY_ACTIVE && (state->position.flags & MS_STANDBY_FENCING) != 0) {
            MS_TRY(abort_takeover(takeover, err));
        }
        MS_TRY(check_readiness(takeover, false, err));
        MS_TRY(decide(takeover, prepare(takeover, err), err));
        MS_TRY(fence_and_drain(takeover, err));
    }
    rc = finish(takeover, was_drained, err);
    if (rc != MS_OK && (takeover->sink->position.flags & MS_STANDBY_DRAINED) == 0) {
        return roll_back(takeover, rc, err);
    }
    if (rc != MS_OK) {
        return takeover_advise(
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

    if (status == MS_EUNAVAILABLE && is_abort) {
        return takeover_advise(
            status,
            "an abort needs the target, because only it knows whether it was promoted. Start it. If it is lost for good and has accepted no writes, run \"etcdctl alarm disarm\", or \"mirror promote --force\" on a metastore source",
            err);
    }
    if (status != MS_OK) {
        return is_abort ? status
                        : decide(takeover, takeover_advise(status, "check the target", err), err);
    }
    takeover->sink->client->cluster_id = takeover->fence.standby_id = takeover->standby.cluster_id;
    takeover->sink->epoch = takeover->standby.state.epoch;
    takeover->sink->position = takeover->standby.state.position;
    takeover->fence.source->cluster_id = takeover->sink->position.source_id;
    takeover->fence.has_lost_request = takeover_has_word(takeover, TAKEOVER_LOST);
    if (!is_abort && !arguments_has(takeover->follower.ctx->arguments, OPTION_DRY_RUN)) {
        return take_over(takeover, err);
    }
    if (is_abort && takeover->standby.state.role == MS_STANDBY_PROMOTED) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "it is too late to abort: the target has been promoted, and accepts writes; move its data back with \"etcdctl snapshot save\"");
    }
    MS_TRY(is_abort ? abort_takeover(takeover, err) : check_readiness(takeover, true, err));
    if (takeover->standby.state.position.mirror_id == takeover->follower.attachment.mirror_id) {
        (void)fputs("the standby no longer follows the source; start the mirror again\n", stderr);
    }
    follower_set_state(&takeover->follower, is_abort ? "aborted" : "ready");
    return MS_OK;
}

int ctl_mirror_takeover(struct command_context *ctx, struct ms_err *err)
{
    struct takeover takeover = {.sink = &takeover.follower.copier.sink,
                                .fence.source = &takeover.follower.source.client,
                                .fence.epoch = &takeover.follower.copier.sink.epoch,
                                .findings.prints = true,
                                .is_abort = arguments_has(ctx->arguments, OPTION_ABORT),
                                .is_forced = arguments_has(ctx->arguments, OPTION_FORCE)};
    int rc;

    MS_TRY_GOTO(out, follower_init(&takeover.follower, ctx, err));
    if (ctx->arguments->program != NULL && !child_can_run(ctx->arguments->program[0])) {
        rc = ms_err_set(err, MS_EUSAGE, 0, "the stop command %s is not an executable file",
                        ctx->arguments->program[0]);
        goto out;
    }
    takeover.follower.is_takeover = true;
    rc = run(&takeover, err);
out:
    copy_members_fini(&takeover.members);
    shutdown_fini(&takeover.shutdown);
    client_fini(&takeover.direct);
    follower_fini(&takeover.follower);
    return rc;
}
