/*
 * The command `metastorectl mirror takeover`. The standby records each step before it matters:
 *
 *   1. Follow the source, and compare all keys.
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

#include "common/base/clock.h"
#include "supervisor/ctl/cli/child.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/fence.h"
#include "supervisor/ctl/copy/follower.h"
#include "supervisor/ctl/copy/peers.h"
#include "supervisor/ctl/copy/preflight.h"

/* While etcd stops: the interval between probes, and the timeout for checking the fence. */
#define POLL_MS  50
#define CHECK_MS 250

/* After this time, someone may well have disarmed the fence and used the source again. */
#define DRAINED_MS_MAX 600000

#define SHOWN_KEY_BYTES 80

struct takeover {
    struct follower follower;
    struct copy_sink *sink;
    struct copy_standby standby;
    struct fence fence;
    bool is_forced;
    unsigned blockers;
    bool has_seen_peer; /* A peer port of the drained source has accepted a connection. */
};

/* Appends advice to an error. */
static int advise(int status, const char *advice, struct ms_err *err)
{
    const struct ms_err why = *err;

    return ms_err_set(err, status == MS_EPEER ? MS_EBUSY : status, 0, "%s; %s",
                      status == MS_EPEER ? "another command has replaced this takeover" : why.text,
                      advice);
}

/* ---- the preflight check ---- */

static void report(void *ctx, bool is_blocker, const char *text)
{
    struct takeover *takeover = ctx;

    takeover->blockers += is_blocker;
    (void)fputs(is_blocker ? "blocker: " : "warning: ", stderr);
    for (; *text != '\0'; text++) {
        (void)fputc(*text >= ' ' && *text <= '~' ? *text : '?', stderr);
    }
    (void)fputc('\n', stderr);
}

static int check_peers(struct takeover *takeover, struct ms_err *err)
{
    char urls[MS_STANDBY_NOTE_BYTES_MAX + 1];
    struct peer_survey peers;
    int rc = peers_list(takeover->fence.source, urls, err);

    rc = rc == MS_OK ? peers_survey(takeover->fence.source, urls, &peers, err) : rc;
    for (enum peer_state state = PEER_STOPPED; rc == MS_OK && state < PEER_STATE_COUNT; state++) {
        if (peers.counts[state] > 0) {
            (void)ms_err_set(
                err, MS_EBUSY, 0,
                "cannot connect to the member at %s, so it is not possible to tell when it stops; start or remove the member, or run this command on one of the source's machines",
                peers.examples[state]);
            report(takeover, true, err->text);
        }
    }
    return rc;
}

static int check_key_lengths(struct takeover *takeover, struct ms_err *err)
{
    struct query query = query_prefix(bytes_of(""));
    const struct record *record = NULL;
    struct scan scan;
    int rc;

    query.request.keys_only = true;
    scan_init(&scan, takeover->fence.source, query);
    while ((rc = scan_next(&scan, &record, err)) == MS_OK && record != NULL) {
        scan.revision = 0; /* The source may compact meanwhile. */
        if (record->key.len_bytes > MS_KEY_BYTES_MAX) {
            (void)ms_err_set(err, MS_EBUSY, 0,
                             "the key that starts with %.*s is longer than %d bytes",
                             SHOWN_KEY_BYTES, record->key.data, MS_KEY_BYTES_MAX);
            report(takeover, true, err->text);
        }
    }
    scan_fini(&scan);
    return rc;
}

/* A standby ignores its quota, which applies again after the promotion. */
static int check_quota(const struct takeover *takeover, struct ms_err *err)
{
    const struct copy_source target = {.client = takeover->sink->client};
    const struct v3_status_response *status = NULL;
    const int rc = copy_source_status(&target, &status, err);

    return rc == MS_OK && status->db_size_quota > 0 && status->db_size >= status->db_size_quota
               ? ms_err_set(err, MS_EBUSY, 0,
                            "the target would reject writes, because its %" PRId64
                            " bytes exceed its quota; raise its --quota-backend-bytes",
                            status->db_size)
               : rc;
}

/* The mirror never changes the password with which it logs in to the target. */
static void check_password(struct takeover *takeover)
{
    const struct client_options *source = &takeover->fence.source->options;
    const struct client_options *target = &takeover->sink->client->options;

    if (target->user == NULL) {
        return;
    }
    if (source->user == NULL || strcmp(source->user, target->user) != 0) {
        report(takeover, false, "changes of the password of --user are not copied");
    } else if (strcmp(source->password, target->password) != 0) {
        report(
            takeover, true,
            "the target would keep its own password for --user; log in to it as another user with the root role");
    }
}

/* Fails if an abort has cleared MS_STANDBY_DRAINED, but left the source unable to serve reads. */
static int check_no_abort(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_standby *state = &takeover->standby.state;
    int rc;

    if (state->role != MS_STANDBY_ACTIVE ||
        (state->position.flags & (MS_STANDBY_FENCING | MS_STANDBY_DRAINED)) != MS_STANDBY_FENCING) {
        return MS_OK;
    }
    rc = fence_read(&takeover->fence, err);
    return rc == MS_OK && fence_is_superseded(&takeover->fence)
               ? ms_err_set(err, MS_EBUSY, 0,
                            "an abort is unfinished; run the command with --abort first")
               : rc;
}

static int preflight(struct takeover *takeover, struct ms_err *err)
{
    struct fence *fence = &takeover->fence;
    int rc = check_no_abort(takeover, err);

    rc = rc == MS_OK ? copy_attach_check(&takeover->follower.attachment, &takeover->standby, err)
                     : rc;
    rc = rc == MS_OK ? fence_read(fence, err) : rc;
    if (rc == MS_OK && fence->obstacle != NULL) {
        report(takeover, true, fence->obstacle);
    }
    if (rc == MS_OK && fence->is_etcd) {
        copy_preflight_inspect(fence->source, report, takeover);
        rc = check_peers(takeover, err);
    }
    /* A real run finds such keys when it copies them. */
    if (rc == MS_OK && arguments_has(takeover->follower.ctx->arguments, OPTION_DRY_RUN)) {
        rc = check_key_lengths(takeover, err);
    }
    if (rc == MS_OK) {
        check_password(takeover);
        rc = check_quota(takeover, err);
    }
    return rc == MS_OK && takeover->blockers > 0 &&
                   (!takeover->is_forced || fence->obstacle != NULL)
               ? ms_err_set(err, MS_EBUSY, 0, "the takeover is blocked for the reasons above")
               : rc;
}

/* ---- fencing and aborting ---- */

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

/* Gives the clients their source back after a failure in step 2, even if the standby is down. */
static int roll_back(struct takeover *takeover, int status, struct ms_err *err)
{
    struct ms_err ignored;
    int rc;

    (void)ctl_signals_read(takeover->sink->client->interrupt_fd);
    if (status == MS_EPEER &&
        copy_standby_read(takeover->sink->client, &takeover->standby, &ignored) == MS_OK &&
        takeover->standby.state.role == MS_STANDBY_PROMOTED) {
        return advise(status, "the target has been promoted, so stop the source", err);
    }
    rc = fence_lift(&takeover->fence, &ignored);
    rc = rc == MS_OK ? store_step(takeover, 0, &ignored) : rc;
    return advise(
        status, rc == MS_OK ? "the takeover was aborted" : "run the command again, or with --abort",
        err);
}

static int fence_and_drain(struct takeover *takeover, struct ms_err *err)
{
    struct follower *follower = &takeover->follower;
    struct fence *fence = &takeover->fence;
    int rc = follower_run(follower, true, err);

    rc = rc == MS_OK ? check_quota(takeover, err) : rc;
    if (rc != MS_OK) {
        return fence->is_raised
                   ? advise(rc, "the source is still fenced; --abort lifts the fence", err)
                   : rc;
    }
    follower_set_state(follower, "verified");
    rc = store_step(takeover, MS_STANDBY_FENCING, err);
    if (rc != MS_OK) {
        return advise(rc, "run the command again, or with --abort", err);
    }
    rc = fence_raise(fence, err);
    if (rc == MS_OK) {
        follower_set_state(follower, "fenced");
        rc = follower_drain(follower, err);
    }
    rc = rc == MS_OK && fence->is_etcd
             ? peers_list(fence->source, takeover->sink->position.note, err)
             : rc;
    return rc == MS_OK ? MS_OK : roll_back(takeover, rc, err);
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

/* Fails if something other than this standby's takeover keeps the source from accepting writes. */
static int check_writable(const struct fence *fence, struct ms_err *err)
{
    if (fence->obstacle == NULL && fence->state.state.role != MS_STANDBY_ACTIVE) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EBUSY, 0, "the target is not taking over, but %s",
                      fence->obstacle != NULL
                          ? fence->obstacle
                          : "the source is demoted; \"mirror promote\" makes it writable");
}

static int abort_takeover(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_standby *state = &takeover->standby.state;
    int rc = fence_read(&takeover->fence, err);

    if (rc != MS_OK) {
        return advise(rc, "an abort needs the source to be running", err);
    }
    if (!takeover->fence.is_raised && (state->position.flags & MS_STANDBY_FENCING) == 0) {
        return check_writable(&takeover->fence, err);
    }
    if (state->role != MS_STANDBY_ACTIVE || (state->position.flags & MS_STANDBY_DEMOTED) != 0) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the source is fenced, but the target has been demoted since, and may have accepted writes; if it has not, disarm etcd's alarm, or promote a metastore source");
    }
    rc = revoke_drained(takeover, err);
    rc = rc == MS_OK ? fence_lift(&takeover->fence, err) : rc;
    rc = rc == MS_OK ? store_step(takeover, 0, err) : rc;
    return rc == MS_OK ? check_writable(&takeover->fence, err)
                       : advise(rc, "repeat the abort", err);
}

/* ---- stopping the source ---- */

/* Checks that nobody has lifted the fence. If someone has, the next run starts from step 1. */
static int check_fence(struct takeover *takeover, struct ms_err *err)
{
    struct fence *fence = &takeover->fence;
    struct ms_err ignored;
    int rc = fence_read(fence, err);

    if (rc == MS_OK && !fence->is_raised) {
        rc = ms_err_set(err, MS_EBUSY, 0, "the source's fence has been lifted");
    } else if (rc == MS_OK && fence->is_etcd && fence->obstacle != NULL) {
        /* etcd enforces only its latest alarm, and NOSPACE lets deletions through. */
        rc = ms_err_set(err, MS_EBUSY, 0, "%s", fence->obstacle);
    }
    rc = rc == MS_OK && fence->is_etcd ? follower_check_unchanged(&takeover->follower, err) : rc;
    if (rc == MS_EBUSY && store_step(takeover, MS_STANDBY_FENCING, &ignored) != MS_OK) {
        return advise(rc, "do not stop the source", err);
    }
    return rc;
}

static bool has_quorum(const struct peer_survey *peers)
{
    return peers->counts[PEER_RUNNING] >
           peers->counts[PEER_STOPPED] + peers->counts[PEER_UNREACHABLE];
}

/*
 * Probes the members. A peer port that was never seen open proves little, because a URL such as
 * etcd's default, localhost:2380, can name the wrong machine. The source must then fail a read too.
 */
static int survey(struct takeover *takeover, struct peer_survey *peers, struct ms_err *err)
{
    const struct client *source = takeover->fence.source;
    struct page now;
    int rc = peers_survey(source, takeover->sink->position.note, peers, err);

    takeover->has_seen_peer |= peers->counts[PEER_RUNNING] > 0;
    if (rc != MS_OK || takeover->has_seen_peer) {
        return rc;
    }
    rc = copy_source_probe(&takeover->follower.copier.source, &now, err);
    if (rc == MS_OK || rc == MS_EPERM) {
        *peers = (struct peer_survey){.counts[PEER_RUNNING] = 1};
        (void)snprintf(peers->examples[PEER_RUNNING], sizeof(peers->examples[0]), "%.*s",
                       (int)sizeof(peers->examples[0]) - 1, source->endpoints[source->current]);
    }
    return rc == MS_EINTR ? rc : MS_OK;
}

/* Checks the fence, and pauses. The members are stopping, so only a change is an error. */
static int guard_fence(struct takeover *takeover, const struct peer_survey *peers,
                       struct ms_err *err)
{
    struct client *source = takeover->fence.source;
    int rc;

    source->not_after = ms_clock_add_ms(ms_clock_now(), CHECK_MS);
    rc = has_quorum(peers) ? check_fence(takeover, err) : MS_OK;
    source->not_after = CLIENT_NEVER;
    return rc != MS_EBUSY ? client_pause(source, ms_clock_add_ms(ms_clock_now(), POLL_MS), err)
                          : rc;
}

/* Runs the stop command. After an error, it is killed when this process exits. */
static int run_program(struct takeover *takeover, struct ms_err *err)
{
    const struct child_options options = {.argv = takeover->follower.ctx->arguments->program,
                                          .event = "drained",
                                          .key = "",
                                          .revision = takeover->sink->position.revision};
    struct child child = {0};
    int rc;

    if (options.argv == NULL) {
        if (takeover->fence.is_etcd) {
            (void)fputs("stop all members of the source now\n", stderr);
        }
        return MS_OK;
    }
    rc = child_start(&child, &options, err);
    while (rc == MS_OK && takeover->fence.is_etcd && child_is_running(&child)) {
        struct peer_survey peers;

        rc = survey(takeover, &peers, err);
        rc = rc == MS_OK ? guard_fence(takeover, &peers, err) : rc;
    }
    rc = rc == MS_OK ? child_reap(&child, err) : rc;
    if (rc == MS_OK && child.status != 0) {
        (void)fprintf(stderr, "warning: %s exited with status %d\n", options.argv[0], child.status);
    }
    return rc;
}

static int wait_until_stopped(struct takeover *takeover, struct ms_err *err)
{
    const struct client *source = takeover->fence.source;
    struct ms_instant complain_at = ms_clock_add_ms(ms_clock_now(), source->options.timeout_ms);
    struct peer_survey peers;
    int rc;

    while ((rc = survey(takeover, &peers, err)) == MS_OK &&
           (peers.counts[PEER_RUNNING] > 0 ||
            (peers.counts[PEER_UNREACHABLE] > 0 && !takeover->is_forced))) {
        if (client_has_passed(complain_at) && peers.counts[PEER_RUNNING] == 0) {
            return ms_err_set(
                err, MS_EUNAVAILABLE, 0,
                "cannot tell whether the member at %s has stopped; make sure that it has, and add --force",
                peers.examples[PEER_UNREACHABLE]);
        }
        if (client_has_passed(complain_at)) {
            (void)fprintf(stderr, "waiting for the member at %s to stop\n",
                          peers.examples[PEER_RUNNING]);
            complain_at = ms_clock_add_ms(ms_clock_now(), source->options.timeout_ms);
        }
        rc = guard_fence(takeover, &peers, err);
        if (rc != MS_OK) {
            break;
        }
    }
    return rc;
}

static int stop_etcd(struct takeover *takeover, struct ms_err *err)
{
    struct peer_survey peers;
    int rc = survey(takeover, &peers, err);

    if (rc == MS_OK && has_quorum(&peers)) {
        rc = check_fence(takeover, err);
    } else if (rc == MS_OK && !takeover->is_forced &&
               ms_clock_wall_ms() > takeover->follower.synced_ms + DRAINED_MS_MAX) {
        rc = ms_err_set(
            err, MS_EBUSY, 0,
            "the source is down, and was fenced long ago; start it, or add --force if nobody has disarmed its alarm since");
    }
    /* Even if etcd is down, an earlier stop command may have been killed before its last step. */
    rc = rc == MS_OK ? run_program(takeover, err) : rc;
    return rc == MS_OK ? wait_until_stopped(takeover, err) : rc;
}

static int stop_and_promote(struct takeover *takeover, struct ms_err *err)
{
    const struct ms_import promotion = {
        .mirror = {.action = MS_MIRROR_TAKE_OVER, .epoch = takeover->sink->epoch}};
    int rc;

    follower_set_state(&takeover->follower, "drained");
    takeover->fence.is_etcd = takeover->sink->position.note[0] != '\0';
    if (takeover->fence.is_etcd) {
        rc = stop_etcd(takeover, err);
    } else {
        rc = check_fence(takeover, err);
        rc = rc == MS_OK ? fence_supersede(&takeover->fence, err) : rc;
        rc = rc == MS_OK || (rc == MS_EUNAVAILABLE && takeover->is_forced)
                 ? run_program(takeover, err)
                 : rc;
    }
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
    int rc = MS_OK;

    if ((state->position.flags & MS_STANDBY_DRAINED) != 0) {
        rc = state->role == MS_STANDBY_PROMOTED ? check_old_source(takeover, err) : MS_OK;
        if (rc != MS_OK) {
            return rc;
        }
        takeover->sink->position = state->position;
        takeover->follower.synced_ms = state->synced_ms;
    } else {
        rc = preflight(takeover, err);
        rc = rc == MS_OK ? fence_and_drain(takeover, err) : rc;
        if (rc != MS_OK) {
            return rc;
        }
        rc = store_step(takeover, MS_STANDBY_FENCING | MS_STANDBY_DRAINED, err);
    }
    rc = rc == MS_OK && state->role != MS_STANDBY_PROMOTED ? stop_and_promote(takeover, err) : rc;
    if (rc != MS_OK) {
        return advise(
            rc, "run the command again to finish the takeover, or with --abort to undo it", err);
    }
    if (state->role != MS_STANDBY_PROMOTED) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the target has been replaced, and the source is still fenced");
    }
    output_fields(&takeover->follower.ctx->output,
                  json_pack("{ss so}", "state", "promoted", "revision",
                            message_number(state->position.revision)));
    return MS_OK;
}

static int run(struct takeover *takeover, struct ms_err *err)
{
    const struct arguments *arguments = takeover->follower.ctx->arguments;
    const bool is_abort = arguments_has(arguments, OPTION_ABORT);
    int rc = copy_standby_read(takeover->sink->client, &takeover->standby, err);

    takeover->sink->epoch = takeover->standby.state.epoch;
    takeover->fence.standby_id = takeover->standby.cluster_id;
    takeover->fence.source->cluster_id = takeover->standby.state.position.source_id;
    if (rc != MS_OK || (!is_abort && !arguments_has(arguments, OPTION_DRY_RUN))) {
        return rc == MS_OK ? take_over(takeover, err) : rc;
    }
    if (is_abort && takeover->standby.state.role == MS_STANDBY_PROMOTED) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "it is too late to abort: the target has been promoted, and accepts writes; move its data back with \"etcdctl snapshot save\"");
    }
    rc = is_abort ? abort_takeover(takeover, err) : preflight(takeover, err);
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
                                .is_forced = arguments_has(ctx->arguments, OPTION_FORCE)};
    int rc = follower_init(&takeover.follower, ctx, err);

    if (rc == MS_OK && ctx->arguments->program != NULL &&
        !child_can_run(ctx->arguments->program[0])) {
        rc = ms_err_set(err, MS_EUSAGE, 0, "the stop command %s is not an executable file",
                        ctx->arguments->program[0]);
    }
    takeover.follower.attachment.is_takeover = true;
    rc = rc == MS_OK ? run(&takeover, err) : rc;
    follower_fini(&takeover.follower);
    return rc;
}
