#include "supervisor/ctl/copy/follower.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/os/file.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/members.h"
#include "supervisor/ctl/copy/seed.h"
#include "supervisor/ctl/copy/standby.h"

/* The interval at which the mirror reads the source's revision and reports its lag. */
#define HEARTBEAT_MS 500

/* The pause before a retry starts at BACKOFF_MS_MIN and doubles up to BACKOFF_MS_MAX. */
#define BACKOFF_MS_MIN 100
#define BACKOFF_MS_MAX 5000

/* With --once, the command gives up after this many attempts. */
#define ONCE_ATTEMPTS_MAX 5

/*
 * Users and roles are checked before newer keys are written, and every USERS_CHECK_MS. Copying them
 * holds up the keys, so the pause is at least USERS_PAUSE_FACTOR times as long as the last check.
 */
#define USERS_CHECK_MS     1000
#define USERS_PAUSE_FACTOR 4

static struct ms_instant after_ms(uint64_t delay_ms)
{
    return ms_clock_add_ms(ms_clock_now(), delay_ms);
}

/* ---- output ---- */

static void print_state(struct follower *follower)
{
    const struct copy_activity *activity = &follower->activity;
    const uint64_t now_ms = ms_clock_wall_ms();
    json_t *fields = json_pack("{ss}", "state", follower->state);

    if (follower->attachment.was_attached) {
        fields = message_with(fields, "revision", message_number(follower->stored.revision));
        fields = message_with(fields, "lag_revisions",
                              message_number(ms_standby_lag_revisions(&follower->stored)));
        fields = message_with(fields, "lag_seconds",
                              message_number((now_ms - MIN(now_ms, follower->synced_ms)) / 1000));
    }
    if (follower->stored.verified_revision != 0) {
        fields = message_with(fields, "verified_revision",
                              message_number(follower->stored.verified_revision));
    }
    if (activity->what != NULL && activity->total > 0) {
        fields = message_with(fields, "step", json_string(activity->what));
        fields = message_with(fields, "percent",
                              message_number(MIN(100, 100 * activity->done / activity->total)));
    }
    output_fields(&follower->ctx->output, fields);
    /*
     * Keep mirroring even if the output cannot be written. The command reports that failure when it
     * ends.
     */
    (void)output_flush(&follower->ctx->output, NULL);
    follower->print_at = after_ms(follower->ctx->arguments->number[OPTION_INTERVAL] * 1000);
}

/*
 * Prints the status if that is due. The source and target clients call this while they wait, so the
 * lag is also printed during an outage.
 */
static void print_if_due(void *ctx)
{
    struct follower *follower = ctx;

    if (client_has_passed(follower->print_at)) {
        print_state(follower);
    }
}

void follower_set_state(struct follower *follower, const char *state)
{
    const bool is_new = strcmp(state, follower->state) != 0;

    follower->state = state;
    if (is_new || client_has_passed(follower->print_at)) {
        print_state(follower);
    }
}

/* ---- lag ---- */

static void add_sample(struct follower *follower, struct follower_sample sample)
{
    const bool replaces_last =
        follower->sample_count == FOLLOWER_SAMPLES_MAX ||
        (follower->sample_count > 0 &&
         follower->samples[follower->sample_count - 1].revision == sample.revision);

    follower->sample_count -= replaces_last;
    follower->samples[follower->sample_count++] = sample;
}

/*
 * Returns the standby's lag. A sample records the source's revision at some time. The lag is the
 * age of the newest sample that the standby has caught up with, or COPY_SINK_LAG_UNKNOWN if there
 * is none. That sample and all older ones are removed.
 */
static uint64_t take_lag_ms(struct follower *follower)
{
    size_t reached = 0;
    uint64_t lag_ms = COPY_SINK_LAG_UNKNOWN;

    for (; reached < follower->sample_count &&
           follower->samples[reached].revision <= follower->copier.sink.position.revision;
         reached++) {
        lag_ms = ms_clock_elapsed_ms(follower->samples[reached].at, ms_clock_now());
    }
    follower->sample_count -= reached;
    memmove(follower->samples, follower->samples + reached,
            follower->sample_count * sizeof(follower->samples[0]));
    return lag_ms;
}

/* Puts the present difference into the position, from where `status` shows it. */
static void update_note(struct follower *follower)
{
    struct ms_standby_position *position = &follower->copier.sink.position;
    const char *difference =
        follower->users.difference != NULL && follower->findings.severity != COPY_BLOCKER
            ? follower->users.difference
            : follower->findings.worst;

    if (!follower->has_compared || (position->flags & MS_STANDBY_FENCING) != 0) {
        return;
    }
    if (difference[0] != '\0' && strcmp(difference, position->note) != 0) {
        (void)fprintf(stderr, "warning: %s\n", difference);
    }
    (void)snprintf(position->note, sizeof(position->note), "%s", difference);
}

/*
 * Records in the standby how far the mirror has got and how far it lags behind the source. All
 * received changes must already have been written.
 */
static int heartbeat(struct follower *follower, struct ms_err *err)
{
    struct copier *copier = &follower->copier;
    struct ms_standby_position *position = &copier->sink.position;
    const struct ms_instant began = ms_clock_now();
    uint64_t lag_ms;

    MS_TRY(copier_read_revision(copier, position->revision, err));
    add_sample(follower, (struct follower_sample){position->source_revision, began});
    lag_ms = take_lag_ms(follower);
    update_note(follower);
    MS_TRY(copy_sink_report(&copier->sink, lag_ms, err));
    if (lag_ms != COPY_SINK_LAG_UNKNOWN) {
        follower->synced_ms = ms_clock_wall_ms() - lag_ms;
    }
    follower->stored = *position;
    follower->heartbeat_at = after_ms(HEARTBEAT_MS);
    return MS_OK;
}

/* ---- users and roles ---- */

static int sync_records(struct follower *follower, struct ms_err *err)
{
#define MIRRORED_BEFORE_KEYS(call) MS_TRY(call);
#define MIRRORED_PERIODICALLY(call)
#define NOT_MIRRORED
#define RECORD(name, tag, hashed, restored, exported, mirrored, loaded) mirrored
#include "common/kv/records.def"
    return MS_OK;
}

static int sync_users(struct follower *follower, struct ms_err *err)
{
    const struct ms_instant began = ms_clock_now();
    struct page before;
    int rc;

    MS_TRY_GOTO(out, copy_source_probe(&follower->copier.source, &before, err));
    rc = sync_records(follower, err);
out:
    follower->check_users_at = after_ms(
        MAX(USERS_CHECK_MS, USERS_PAUSE_FACTOR * ms_clock_elapsed_ms(began, ms_clock_now())));
    follower->users_revision = rc == MS_OK ? before.revision : 0;
    return rc;
}

/* Keeps keys from overtaking an earlier change of the users, such as `auth enable`. */
static int before_write(void *ctx, uint64_t revision, struct ms_err *err)
{
    struct follower *follower = ctx;

    return revision > follower->users_revision ? sync_users(follower, err) : MS_OK;
}

/* ---- one attempt ---- */

static int seed(struct follower *follower, struct ms_err *err)
{
    struct copier *copier = &follower->copier;

    follower_set_state(follower, "copying");
    MS_TRY(copy_seed(copier, follower->attachment.revision, &follower->activity, err));
    /* A key in the snapshot can have a lease that has ended since. Catching up deletes that key. */
    MS_TRY(copier_start(copier, err));
    MS_TRY(copier_catch_up(copier, err));
    follower->needs_seed = false;
    copier->sink.position.flags &= ~(uint32_t)MS_STANDBY_COPYING_KEYS;
    return MS_OK;
}

/* Attaches to the standby, copies the users and leases, and seeds the standby if necessary. */
static int start(struct follower *follower, struct ms_err *err)
{
    struct copier *copier = &follower->copier;
    const struct ms_standby_position *position = &copier->sink.position;

    copier_fini(copier);
    copy_verifier_fini(&follower->verifier);
    follower->sample_count = 0;
    MS_TRY(copy_attach(&follower->attachment, err));
    /* A standby raises no such alarm, but can have one from before it became a standby. */
    MS_TRY(copy_standby_disarm(&follower->ctx->client, err));
    follower->stored = *position;
    follower->synced_ms = follower->attachment.synced_ms;
    MS_TRY(follower->needs_seed ? copy_attach_check_log(&follower->attachment, err)
                                : copy_attach_check_history(&follower->attachment, err));
    /*
     * Copy the users before the keys. Otherwise the standby could serve the keys before
     * authentication is enabled on it.
     */
    MS_TRY(sync_users(follower, err));
    return follower->needs_seed || position->revision != follower->attachment.revision ||
                   (position->flags & MS_STANDBY_COPYING_KEYS) != 0
               ? seed(follower, err)
               : copier_start(copier, err);
}

/* Compares everything but the keys. A metastore source compares its members by itself. */
static int compare_state(struct follower *follower, struct ms_err *err)
{
    struct copier *copier = &follower->copier;
    struct copy_findings findings = {0};
    struct copy_members members = {0};
    int rc;

    MS_TRY_GOTO(out, copy_verifier_check_state(copier, &findings, err));
    if (copier->source.is_etcd) {
        MS_TRY_GOTO(out, copy_members_find(&members, copier->source.client, false, &findings, err));
        MS_TRY_GOTO(out,
                    copy_members_compare(&members, false, 0, &follower->activity, &findings, err));
    }
    follower->findings = findings;
    follower->has_compared = true;
out:
    copy_members_fini(&members);
    return rc;
}

/* Does whatever is due, and waits briefly for changes. The comparison starts at verify_revision. */
static int step(struct follower *follower, bool is_once, uint64_t verify_revision,
                struct ms_err *err)
{
    struct copy_verifier *verifier = &follower->verifier;
    struct copier *copier = &follower->copier;
    const bool may_verify = copier->sink.position.revision >= verify_revision;

    if (may_verify && client_has_passed(verifier->due_at)) {
        if (verifier->standby.client == NULL && !follower->is_takeover) {
            MS_TRY(compare_state(follower, err));
        }
        MS_TRY(copy_verifier_step(verifier, copier, is_once, &follower->activity, err));
    }
    MS_TRY(copier_follow(copier, may_verify ? verifier->due_at : CLIENT_NEVER, err));
    if (!client_has_passed(follower->heartbeat_at)) {
        return MS_OK;
    }
    /* The heartbeat comes first, because it detects a source that has lost its data. */
    MS_TRY(heartbeat(follower, err));
    if (client_has_passed(follower->check_users_at)) {
        MS_TRY(sync_users(follower, err));
    }
    follower->backoff_ms = BACKOFF_MS_MIN;
    return MS_OK;
}

int follower_catch_up(struct follower *follower, struct ms_err *err)
{
    follower->users.poll_at = ms_clock_now();
    MS_TRY(sync_users(follower, err));
    MS_TRY(copier_catch_up(&follower->copier, err));
    return heartbeat(follower, err);
}

static int follow(struct follower *follower, bool is_once, struct ms_err *err)
{
    uint64_t backlog_end;

    MS_TRY(start(follower, err));
    backlog_end = follower->copier.sink.position.source_revision;
    MS_TRY(heartbeat(follower, err));
    while (!is_once || follower->verifier.passes == 0) {
        follower_set_state(follower, "following");
        if (ctl_signals_pending(follower->ctx->client.interrupt_fd)) {
            return ms_err_set(err, MS_EINTR, 0, "interrupted");
        }
        MS_TRY(step(follower, is_once, backlog_end, err));
    }
    return follower_catch_up(follower, err);
}

static int attempt(struct follower *follower, bool is_once, struct ms_err *err)
{
    int rc = follow(follower, is_once, err);

    /* A read at the standby's revision can meet a restored source before a heartbeat does. */
    if (rc == MS_EINVAL && err->reason == V3_ERROR_FUTURE_REVISION) {
        rc = ms_err_set(err, MS_ECORRUPT, 0, "it is at a later revision than the source");
    }
    return rc == MS_ECORRUPT ? copy_attach_diverge(&follower->attachment, err) : rc;
}

int follower_drain(struct follower *follower, struct ms_err *err)
{
    follower->users_revision = UINT64_MAX;
    follower->copier.leases.is_last_round = true;
    MS_TRY(copier_catch_up(&follower->copier, err));
    MS_TRY(follower_check_unchanged(follower, err));
    return heartbeat(follower, err);
}

int follower_check_unchanged(struct follower *follower, struct ms_err *err)
{
    struct page now = {0};

    MS_TRY(copy_users_check_unchanged(&follower->users, err));
    MS_TRY(copy_source_probe(&follower->copier.source, &now, err));
    if (now.revision != follower->copier.sink.position.revision) {
        return ms_err_set(err, MS_EBUSY, 0, "the source's keys have changed behind the fence");
    }
    return MS_OK;
}

/* ---- retries ---- */

/*
 * Returns true if a cluster has rejected the mirror's token. Frequent changes to the users can
 * invalidate several tokens in a row, so a later attempt may succeed.
 */
static bool is_token_error(int status, const struct ms_err *err)
{
    return status == MS_EPERM && v3_error_remedy(err->reason) == V3_REMEDY_LOG_IN;
}

/* Returns true if an error is likely to pass soon. With --once, only such errors are retried. */
static bool is_transient(int status, const struct ms_err *err)
{
    return status == MS_ETIMEDOUT || status == MS_ECOMPACTED || status == MS_ERANGE ||
           status == MS_EPEER || is_token_error(status, err);
}

/* Returns true if only an operator can remove the cause of an error. */
static bool is_permanent(int status, const struct ms_err *err)
{
    if (status == MS_EINVAL) {
        return v3_error_remedy(err->reason) != V3_REMEDY_WAIT;
    }
    if (status == MS_EPERM) {
        return !is_token_error(status, err);
    }
    return status == MS_EUSAGE || status == MS_EBUSY || status == MS_EEXIST;
}

static int run(struct follower *follower, bool is_once, struct ms_err *err)
{
    struct client *target = &follower->ctx->client;
    /*
     * Retry after MS_EVERSION until this time, because a new cluster needs a moment to raise its
     * cluster version.
     */
    const struct ms_instant version_due = after_ms(target->options.timeout_ms);

    for (unsigned attempts = 1;; attempts++) {
        int rc = attempt(follower, is_once, err);

        if (is_once && rc != MS_EVERSION &&
            (attempts >= ONCE_ATTEMPTS_MAX || !is_transient(rc, err))) {
            return rc;
        }
        if (!is_once && ctl_signals_pending(target->interrupt_fd)) {
            return MS_OK;
        }
        if (is_permanent(rc, err) || (rc == MS_EVERSION && client_has_passed(version_due))) {
            return rc;
        }
        if (rc == MS_ECOMPACTED || rc == MS_ERANGE) {
            follower->needs_seed = true;
            (void)fprintf(stderr, "warning: catching up from a snapshot: %s\n", err->text);
        } else if (rc != MS_EPEER) {
            (void)fprintf(stderr, "warning: trying again: %s\n", err->text);
            follower_set_state(follower, "retrying");
        }
        rc = client_pause(target, after_ms(follower->backoff_ms), err);
        if (rc != MS_OK) {
            return rc == MS_EINTR && !is_once ? MS_OK : rc;
        }
        follower->backoff_ms = MIN(2 * follower->backoff_ms, BACKOFF_MS_MAX);
    }
}

int follower_run(struct follower *follower, bool is_once, struct ms_err *err)
{
    const int rc = run(follower, is_once, err);
    struct copy_sink *sink = &follower->copier.sink;
    struct ms_err ignored;

    /* Every user may read the note, but the error can quote a key. */
    if (follower->attachment.was_attached && rc != MS_EEXIST && is_permanent(rc, err)) {
        (void)snprintf(
            sink->position.note, sizeof(sink->position.note),
            "the mirror has stopped with an error; its log or --dry-run names the cause");
        (void)copy_sink_store(sink, &ignored);
    }
    /* The exit status of MS_EBUSY tells a service manager not to restart a fenced mirror. */
    return rc == MS_EEXIST ? MS_EBUSY : rc;
}

int follower_init(struct follower *follower, struct command_context *ctx, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    struct client *client = &follower->source.client;
    const struct copy_source source = {client,
                                       .bytes_per_s = arguments->number[OPTION_MAX_RATE] << 20};

    *follower = (struct follower){
        .ctx = ctx,
        .users = {&follower->copier.source, &follower->copier.sink,
                  .activity = &follower->activity},
        .attachment.copier = &follower->copier,
        .backoff_ms = BACKOFF_MS_MIN,
        .state = "connecting",
        .print_at = after_ms(arguments->number[OPTION_INTERVAL] * 1000),
    };
    copier_init(&follower->copier, &source, &ctx->client);
    follower->copier.before_write = before_write;
    follower->copier.ctx = follower;
    if (!arguments_has(arguments, OPTION_FROM)) {
        return ms_err_set(err, MS_EUSAGE, 0, "mirror requires --from");
    }
    MS_TRY(copy_source_login_init(&follower->source, arguments, err));
    MS_TRY(copy_standby_new_id(&follower->attachment.mirror_id, err));
    MS_TRY(ctl_signals_open(&ctx->client.interrupt_fd, err));
    client->interrupt_fd = ctx->client.interrupt_fd;
    client->ticker = ctx->client.ticker = (struct connection_ticker){print_if_due, follower};
    /* The target gets the source's users. It is sent this password only once it demands a login. */
    if (ctx->client.options.user == NULL && ctx->client.options.tls.cert == NULL &&
        client->options.user != NULL) {
        ctx->client.options.user = client->options.user;
        ctx->client.options.password = client->options.password;
        ctx->client.options.other_password = client->options.other_password;
    }
    return MS_OK;
}

void follower_fini(struct follower *follower)
{
    struct client *target = &follower->ctx->client;

    ms_file_close(target->interrupt_fd);
    target->interrupt_fd = -1;
    target->ticker = (struct connection_ticker){.tick = NULL};
    copy_verifier_fini(&follower->verifier);
    copy_users_fini(&follower->users);
    copier_fini(&follower->copier);
    client_fini(&follower->source.client);
}
