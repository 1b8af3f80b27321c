/*
 * The command `metastorectl mirror`. Keeps a standby equal to a live source until the command is
 * stopped.
 *
 * All state that the command needs is stored in the standby. After any failure, the command
 * attaches again and continues from the standby's position, exactly as a new process would.
 */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "common/os/file.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/attach.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/standby.h"
#include "supervisor/ctl/copy/users.h"

/* The interval at which the mirror reads the source's revision and reports its lag. */
#define HEARTBEAT_MS 500

/*
 * To measure the lag, the mirror remembers when the source was at each revision. This is the
 * maximum number of such samples.
 */
#define SAMPLES_MAX 256

/* The pause before a retry starts at BACKOFF_MS_MIN and doubles up to BACKOFF_MS_MAX. */
#define BACKOFF_MS_MIN 100
#define BACKOFF_MS_MAX 5000

/* With --once, the command gives up after this many attempts. */
#define ONCE_ATTEMPTS_MAX 5

/*
 * Users and roles are copied when the source's auth revision changes, which is checked before newer
 * keys are written, and every USERS_CHECK_MS. If the source reports no auth revision, they are
 * copied when it enables authentication, and every USERS_COPY_MS.
 *
 * Copying them holds up the mirroring of keys. The next periodic copy therefore waits at least
 * USERS_PAUSE_FACTOR times as long as the last one took.
 */
#define USERS_CHECK_MS     1000
#define USERS_COPY_MS      60000
#define USERS_PAUSE_FACTOR 4

/*
 * A sample for measuring the lag: at the time `at`, the source's revision was at most `revision`.
 */
struct sample {
    uint64_t revision;
    struct ms_instant at;
};

struct mirror {
    struct command_context *ctx; /* Its client is connected to the standby. */
    struct copy_source_login source;
    struct copier copier;
    struct copy_users users;
    struct copy_attachment attachment;
    bool is_once;
    bool needs_copy; /* True if the changes after the standby's position are not available. */
    uint64_t backoff_ms;
    struct ms_instant heartbeat_at;
    struct ms_instant check_users_at;
    struct ms_instant copy_users_at;
    /* The standby has all changes of users that the source made before it reached this revision. */
    uint64_t users_revision;
    bool standby_has_auth; /* True once the standby is known to require authentication. */
    struct sample samples[SAMPLES_MAX]; /* Oldest first. */
    size_t sample_count;

    /* What the command prints. */
    const char *state;
    struct ms_standby_position stored; /* The last position that the standby is known to have. */
    /*
     * Time up to which the standby has all of the source's changes, by this machine's wall clock.
     */
    uint64_t synced_ms;
    struct ms_instant print_at;
};

static struct ms_instant after_ms(uint64_t delay_ms)
{
    return ms_clock_add_ms(ms_clock_now(), delay_ms);
}

/* ---- output ---- */

static void print_state(struct mirror *mirror)
{
    const struct copier_activity *activity = &mirror->copier.activity;
    const uint64_t now_ms = ms_clock_wall_ms();
    json_t *fields = json_pack("{ss}", "state", mirror->state);

    if (mirror->attachment.was_attached) {
        fields = message_with(fields, "revision", message_number(mirror->stored.revision));
        fields = message_with(fields, "lag_revisions",
                              message_number(ms_standby_lag_revisions(&mirror->stored)));
        fields = message_with(fields, "lag_seconds",
                              message_number((now_ms - MIN(now_ms, mirror->synced_ms)) / 1000));
    }
    if (mirror->copier.copied_end.len_bytes > 0 && activity->total > 0) {
        fields =
            message_with(fields, "keys_left", message_number(activity->total - activity->done));
    }
    output_fields(&mirror->ctx->output, fields);
    /*
     * Keep mirroring even if the output cannot be written. The command reports that failure when it
     * ends.
     */
    (void)output_flush(&mirror->ctx->output, NULL);
    mirror->print_at = after_ms(mirror->ctx->arguments->number[OPTION_INTERVAL] * 1000);
}

/*
 * Prints the status if that is due. The source and target clients call this while they wait, so the
 * lag is also printed during an outage.
 */
static void print_if_due(void *ctx)
{
    struct mirror *mirror = ctx;

    if (client_has_passed(mirror->print_at)) {
        print_state(mirror);
    }
}

static void set_state(struct mirror *mirror, const char *state)
{
    const bool is_new = strcmp(state, mirror->state) != 0;

    mirror->state = state;
    if (is_new || client_has_passed(mirror->print_at)) {
        print_state(mirror);
    }
}

static void warn(void *ctx, const char *text)
{
    (void)ctx;
    (void)fprintf(stderr, "warning: %s\n", text);
}

static int on_users_progress(void *ctx, uint64_t done, uint64_t total, struct ms_err *err)
{
    (void)done;
    (void)total;
    (void)err;
    print_if_due(ctx);
    return MS_OK;
}

/* ---- lag ---- */

static void add_sample(struct mirror *mirror, struct sample sample)
{
    const bool replaces_last =
        mirror->sample_count == SAMPLES_MAX ||
        (mirror->sample_count > 0 &&
         mirror->samples[mirror->sample_count - 1].revision == sample.revision);

    mirror->sample_count -= replaces_last;
    mirror->samples[mirror->sample_count++] = sample;
}

/*
 * Returns the standby's lag. A sample records the source's revision at some time. The lag is the
 * age of the newest sample that the standby has caught up with, or COPY_SINK_LAG_UNKNOWN if there
 * is none. That sample and all older ones are removed.
 */
static uint64_t take_lag_ms(struct mirror *mirror)
{
    size_t reached = 0;
    uint64_t lag_ms = COPY_SINK_LAG_UNKNOWN;

    for (; reached < mirror->sample_count &&
           mirror->samples[reached].revision <= mirror->copier.revision;
         reached++) {
        lag_ms = ms_clock_elapsed_ms(mirror->samples[reached].at, ms_clock_now());
    }
    mirror->sample_count -= reached;
    memmove(mirror->samples, mirror->samples + reached,
            mirror->sample_count * sizeof(mirror->samples[0]));
    return lag_ms;
}

/*
 * Records in the standby how far the mirror has got and how far it lags behind the source. All
 * received changes must already have been written.
 */
static int heartbeat(struct mirror *mirror, struct ms_err *err)
{
    struct copier *copier = &mirror->copier;
    struct ms_standby_position *position = &copier->sink.position;
    const bool is_complete = (position->flags & MS_STANDBY_COPYING_KEYS) == 0;
    const struct ms_instant began = ms_clock_now();
    struct page now;
    uint64_t lag_ms;
    int rc = copy_source_probe(&copier->source, &now, err);

    if (rc != MS_OK) {
        return rc;
    }
    position->revision = copier->revision;
    if (now.revision < copier->revision) {
        return copy_attach_diverge(&mirror->attachment, err);
    }
    position->source_revision = now.revision;
    copy_sink_stay_above(&copier->sink, now.revision);
    add_sample(mirror, (struct sample){now.revision, began});
    lag_ms = take_lag_ms(mirror);
    lag_ms = is_complete ? lag_ms : COPY_SINK_LAG_UNKNOWN;
    rc = copy_sink_report(&copier->sink, lag_ms, err);
    if (rc != MS_OK) {
        return rc;
    }
    if (lag_ms != COPY_SINK_LAG_UNKNOWN) {
        mirror->synced_ms = ms_clock_wall_ms() - lag_ms;
    }
    mirror->stored = *position;
    mirror->heartbeat_at = after_ms(HEARTBEAT_MS);
    set_state(mirror, is_complete ? "following" : "copying");
    return MS_OK;
}

static int on_page(void *ctx, struct ms_err *err)
{
    struct mirror *mirror = ctx;

    /*
     * The full copy has begun. Clear needs_copy, so that a retry resumes this copy instead of
     * starting a new one.
     */
    mirror->needs_copy = false;
    return client_has_passed(mirror->heartbeat_at) ? heartbeat(mirror, err) : MS_OK;
}

/* ---- users and roles ---- */

static int check_credentials(const struct mirror *mirror, struct ms_err *err)
{
    const struct client_options *target = &mirror->ctx->client.options;

    return target->user != NULL || target->tls.cert != NULL
               ? MS_OK
               : ms_err_set(err, MS_EUSAGE, 0,
                            "the source requires authentication, so the standby will too; use "
                            "--user to name a user of the source who has the root role");
}

static int copy_users(struct mirror *mirror, struct ms_err *err)
{
    int rc = copy_users_sync(&mirror->users, err);

    if (rc == MS_OK && mirror->users.source_has_auth) {
        rc = check_credentials(mirror, err);
    }
    return rc == MS_OK ? copy_users_enable(&mirror->users, err) : rc;
}

/* Updates mirror->standby_has_auth. Nothing disables authentication in a standby. */
static int read_standby_auth(struct mirror *mirror, struct ms_err *err)
{
    const struct copy_source standby = {.client = &mirror->ctx->client};
    uint64_t revision;

    return mirror->standby_has_auth
               ? MS_OK
               : copy_source_auth_state(&standby, &revision, &mirror->standby_has_auth, err);
}

/* Fails unless the standby requires authentication. Call this after copying the users. */
static int check_protected(struct mirror *mirror, struct ms_err *err)
{
    const int rc = read_standby_auth(mirror, err);

    if (rc != MS_OK || mirror->standby_has_auth) {
        return rc;
    }
    return mirror->users.is_denied
               ? ms_err_set(err, MS_EPERM, 0,
                            "the standby would serve the source's keys without authentication; "
                            "give the --from-user the root role, so that the users can be copied")
               : ms_err_set(err, MS_EPEER, 0, "authentication was switched during the copy");
}

/*
 * Identifies the result of copying the users and roles at the source's auth revision `revision`.
 * The result also depends on --user, because a copy spares the users that the mirror's own access
 * may depend on. A mirror with another login must therefore repeat the copy.
 */
static uint64_t auth_fingerprint(const struct mirror *mirror, uint64_t revision)
{
    const char *login = mirror->ctx->client.options.user;

    return revision != 0 && login != NULL ? XXH64(login, strlen(login), revision) : revision;
}

static bool are_users_current(const struct mirror *mirror, uint64_t auth_revision)
{
    const struct ms_standby_position *position = &mirror->copier.sink.position;

    return (position->flags & MS_STANDBY_COPYING_USERS) == 0 &&
           (auth_revision != 0 && !mirror->users.is_denied
                ? auth_fingerprint(mirror, auth_revision) == position->auth_fingerprint
                : !client_has_passed(mirror->copy_users_at));
}

/* Copies the users and roles, which the source has at least at its auth revision `revision`. */
static int update_users(struct mirror *mirror, uint64_t revision, struct ms_err *err)
{
    struct copy_sink *sink = &mirror->copier.sink;
    const struct ms_instant began = ms_clock_now();
    const int rc = copy_users(mirror, err);
    const uint64_t pause_ms = USERS_PAUSE_FACTOR * ms_clock_elapsed_ms(began, ms_clock_now());

    if (rc != MS_OK) {
        return rc;
    }
    mirror->check_users_at = after_ms(MAX(pause_ms, USERS_CHECK_MS));
    mirror->copy_users_at = after_ms(MAX(pause_ms, USERS_COPY_MS));
    sink->position.auth_fingerprint =
        mirror->users.is_denied ? 0 : auth_fingerprint(mirror, revision);
    sink->position.flags &= ~(uint32_t)MS_STANDBY_COPYING_USERS;
    /* The position counts the pending keys, so it may be stored only together with them. */
    return sink->pending.count == 0 ? copy_sink_raise(sink, err) : MS_OK;
}

/*
 * Copies the users and roles if they have changed since the standby last received them. Fails if
 * the source requires authentication and the standby cannot be made to.
 */
static int sync_users(struct mirror *mirror, struct ms_err *err)
{
    const struct copy_source *source = &mirror->copier.source;
    uint64_t revision = 0;
    bool has_auth = false;
    struct page before;
    int rc = copy_source_probe(source, &before, err);

    mirror->check_users_at = after_ms(USERS_CHECK_MS);
    rc = rc == MS_OK ? copy_source_auth_state(source, &revision, &has_auth, err) : rc;
    if (rc == MS_OK && has_auth) {
        rc = check_credentials(mirror, err);
        rc = rc == MS_OK ? read_standby_auth(mirror, err) : rc;
    }
    if (rc == MS_OK &&
        (!are_users_current(mirror, revision) || (has_auth && !mirror->standby_has_auth))) {
        rc = update_users(mirror, revision, err);
    }
    if (rc == MS_OK && has_auth) {
        rc = check_protected(mirror, err);
    }
    mirror->users_revision = rc == MS_OK ? before.revision : 0;
    return rc;
}

/* Keeps keys from overtaking an earlier change of the users, such as `auth enable`. */
static int before_write(void *ctx, uint64_t revision, struct ms_err *err)
{
    struct mirror *mirror = ctx;

    return revision > mirror->users_revision ? sync_users(mirror, err) : MS_OK;
}

/* ---- one attempt ---- */

/*
 * Attaches to the standby and copies the users and leases. Copies the keys too if the standby
 * cannot catch up just by replaying the source's changes.
 */
static int start(struct mirror *mirror, struct ms_err *err)
{
    struct copier *copier = &mirror->copier;
    const struct ms_standby_position *position = &copier->sink.position;
    int rc;

    copier_fini(copier);
    mirror->sample_count = 0;
    mirror->standby_has_auth = false;
    copier->sink.keeps_complete = false;
    rc = copy_attach(&mirror->attachment, err);
    /* A standby raises no such alarm, but can have one from before it became a standby. */
    rc = rc == MS_OK ? copy_standby_disarm(&mirror->ctx->client, err) : rc;
    if (rc != MS_OK) {
        return rc;
    }
    mirror->stored = *position;
    mirror->synced_ms = mirror->attachment.synced_ms;
    rc = copy_attach_check_history(&mirror->attachment, err);
    if (rc == MS_ECOMPACTED || rc == MS_ERANGE) {
        if (!mirror->needs_copy) {
            (void)fprintf(stderr, "warning: comparing all keys again: %s\n", err->text);
        }
        mirror->needs_copy = true;
        rc = MS_OK;
    }
    /*
     * Copy the users before the keys. Otherwise the standby could serve the keys before
     * authentication is enabled on it.
     */
    if (rc == MS_OK) {
        rc = sync_users(mirror, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    if (!mirror->needs_copy && (position->flags & MS_STANDBY_COPYING_KEYS) == 0) {
        return copier_resume(copier, err);
    }
    copier->sink.keeps_complete = (position->flags & MS_STANDBY_COPYING_KEYS) == 0;
    copier->sink.complete = *position;
    set_state(mirror, "copying");
    return mirror->needs_copy || position->next_key_bytes == 0 ? copier_copy(copier, err)
                                                               : copier_resume(copier, err);
}

static int follow(struct mirror *mirror, struct ms_err *err)
{
    int rc = heartbeat(mirror, err);

    while (rc == MS_OK && !ctl_signals_pending(mirror->ctx->client.interrupt_fd)) {
        rc = copier_follow(&mirror->copier, err);
        if (rc != MS_OK || !client_has_passed(mirror->heartbeat_at)) {
            continue;
        }
        /* The heartbeat comes first, because it detects a source that has lost its data. */
        rc = heartbeat(mirror, err);
        if (rc == MS_OK && client_has_passed(mirror->check_users_at)) {
            rc = sync_users(mirror, err);
        }
        mirror->backoff_ms = rc == MS_OK ? BACKOFF_MS_MIN : mirror->backoff_ms;
    }
    return rc;
}

static int attempt(struct mirror *mirror, struct ms_err *err)
{
    int rc = start(mirror, err);

    if (rc != MS_OK || !mirror->is_once) {
        return rc == MS_OK ? follow(mirror, err) : rc;
    }
    rc = copier_catch_up(&mirror->copier, err);
    return rc == MS_OK ? heartbeat(mirror, err) : rc;
}

/* ---- retries ---- */

/*
 * Returns true if a cluster has rejected the mirror's token. Frequent changes to the users can
 * invalidate several tokens in a row, so a later attempt may succeed.
 */
static bool is_token_error(int status, const struct ms_err *err)
{
    return status == MS_EPERM &&
           (message_error_has(err, "auth token") || message_error_has(err, "auth store"));
}

/* Returns true if an error is likely to pass soon. With --once, only such errors are retried. */
static bool is_transient(int status, const struct ms_err *err)
{
    return copier_can_recover(status) || status == MS_EPEER || is_token_error(status, err);
}

/* Returns true if only an operator can remove the cause of an error. */
static bool is_permanent(int status, const struct ms_err *err)
{
    if (status == MS_EINVAL) {
        /*
         * Retry after "space" and "corrupt" errors, because the cluster can recover from them. Test
         * for a failed login first, because its message includes a host name, which could contain
         * either word.
         */
        return message_error_has(err, "authentication failed") ||
               (!message_error_has(err, "space") && !message_error_has(err, "corrupt"));
    }
    if (status == MS_EPERM) {
        return !is_token_error(status, err);
    }
    return status == MS_EUSAGE || status == MS_EBUSY || status == MS_EEXIST;
}

static int run(struct mirror *mirror, struct ms_err *err)
{
    struct client *target = &mirror->ctx->client;
    /*
     * Retry after MS_EVERSION until this time, because a new cluster needs a moment to raise its
     * cluster version.
     */
    const struct ms_instant version_due = after_ms(target->options.timeout_ms);

    for (unsigned attempts = 1;; attempts++) {
        int rc = attempt(mirror, err);

        if (mirror->is_once && rc != MS_EVERSION &&
            (attempts >= ONCE_ATTEMPTS_MAX || !is_transient(rc, err))) {
            return rc;
        }
        if (!mirror->is_once && ctl_signals_pending(target->interrupt_fd)) {
            return MS_OK;
        }
        if (is_permanent(rc, err) || (rc == MS_EVERSION && client_has_passed(version_due))) {
            return rc;
        }
        if (rc == MS_ECOMPACTED || rc == MS_ERANGE) {
            mirror->needs_copy = true;
            (void)fprintf(stderr, "warning: comparing all keys again: %s\n", err->text);
        } else if (rc != MS_EPEER) {
            (void)fprintf(stderr, "warning: trying again: %s\n", err->text);
            set_state(mirror, "retrying");
        }
        rc = client_pause(target, after_ms(mirror->backoff_ms), err);
        if (rc != MS_OK) {
            return rc == MS_EINTR && !mirror->is_once ? MS_OK : rc;
        }
        mirror->backoff_ms = MIN(2 * mirror->backoff_ms, BACKOFF_MS_MAX);
    }
}

int ctl_mirror(struct command_context *ctx, struct ms_err *err)
{
    struct mirror mirror = {
        .ctx = ctx,
        .users = {.source = &mirror.copier.source,
                  .sink = &mirror.copier.sink,
                  .may_replace = true,
                  .on_download = on_users_progress,
                  .on_write = on_users_progress,
                  .warn = warn,
                  .ctx = &mirror},
        .attachment.copier = &mirror.copier,
        .is_once = arguments_has(ctx->arguments, OPTION_ONCE),
        .backoff_ms = BACKOFF_MS_MIN,
        .state = "connecting",
        .print_at = after_ms(ctx->arguments->number[OPTION_INTERVAL] * 1000),
    };
    const struct copy_source source = {&mirror.source.client, bytes_of("")};
    const struct connection_ticker ticker = {print_if_due, &mirror};
    int signal_fd = -1;
    int rc;

    if (!arguments_has(ctx->arguments, OPTION_FROM)) {
        return ms_err_set(err, MS_EUSAGE, 0, "mirror requires --from, promote or demote");
    }
    copier_init(&mirror.copier, &source, &ctx->client);
    mirror.copier.sink.is_mirror = true;
    mirror.copier.on_page = on_page;
    mirror.copier.before_write = before_write;
    mirror.copier.ctx = &mirror;
    rc = copy_source_login_init(&mirror.source, ctx->arguments, err);
    if (rc == MS_OK) {
        rc = copy_standby_new_id(&mirror.attachment.mirror_id, err);
    }
    if (rc == MS_OK) {
        rc = ctl_signals_open(&signal_fd, err);
    }
    if (rc == MS_OK) {
        ctx->client.interrupt_fd = mirror.source.client.interrupt_fd = signal_fd;
        ctx->client.ticker = mirror.source.client.ticker = ticker;
        rc = run(&mirror, err);
        ctx->client.interrupt_fd = -1;
        ctx->client.ticker = (struct connection_ticker){.tick = NULL};
    }
    if (rc == MS_OK) {
        set_state(&mirror, mirror.is_once ? "synchronized" : "stopped");
    }
    ms_file_close(signal_fd);
    copy_users_fini(&mirror.users);
    copier_fini(&mirror.copier);
    client_fini(&mirror.source.client);
    /*
     * MS_EEXIST means that the standby was promoted, demoted or taken over by another mirror, so
     * restarting this mirror would not help. Return MS_EBUSY, whose exit status tells a service
     * manager not to restart it.
     */
    return rc == MS_EEXIST ? MS_EBUSY : rc;
}
