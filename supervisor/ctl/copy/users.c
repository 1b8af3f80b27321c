#include "supervisor/ctl/copy/users.h"

#include <stdio.h>
#include <sys/param.h>
#include <xxhash.h>

#include "common/auth/password.h"
#include "common/base/clock.h"
#include "supervisor/ctl/copy/etcd_http.h"

/* Polling etcd 3.4 holds up the keys, so the pause is at least a multiple of the last poll. */
#define POLL_MS           60000
#define POLL_PAUSE_FACTOR 4

/* Set in ms_standby_position.auth_fingerprint if the copy has left a difference. */
#define INEXACT UINT64_C(1)

/* ---- revisions ---- */

/* As from copy_source_auth_revision(). */
struct revisions {
    uint64_t source;
    uint64_t target;
    bool source_has_auth;
};

static uint64_t fingerprint_of(const struct revisions *revisions)
{
    return revisions->source != 0
               ? XXH64(&revisions->source, sizeof(revisions->source), revisions->target) & ~INEXACT
               : 0;
}

static int read_target_revision(const struct copy_users *users, uint64_t *out, struct ms_err *err)
{
    return copy_source_auth_revision(&(struct copy_source){.client = users->sink->client}, out,
                                     err);
}

/* etcd 3.4 shows its auth revision only in its metrics. */
static int poll_revision(const struct copy_source *source, struct revisions *out,
                         struct ms_err *err)
{
    uint64_t revision = 1; /* That of a new etcd, which has no users or roles either. */
    size_t count = 0;

    /* This also makes the member catch up. */
    MS_TRY(copy_source_count_names(source, &count, err));
    if (count > 0) {
        const struct v3_response_header *header = message_header(&source->client->response);

        revision = header != NULL ? etcd_http_metric(source->client, header->member_id,
                                                     "etcd_debugging_auth_revision")
                                  : 0;
    }
    out->source = revision != 0 ? 2 * revision + out->source_has_auth : 0;
    return MS_OK;
}

/* With `polls`, also tries the slower way that etcd 3.4 needs. */
static int read_revisions(const struct copy_users *users, bool polls, struct revisions *out,
                          struct ms_err *err)
{
    const struct client_options *login = &users->sink->client->options;

    MS_TRY(copy_source_auth_state(users->source, &out->source, &out->source_has_auth, err));
    if (out->source == 0 && polls) {
        MS_TRY(poll_revision(users->source, out, err));
    }
    if (out->source_has_auth && login->user == NULL && login->tls.cert == NULL) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "the source requires authentication, so the standby will too; use "
                          "--user to name a user of the source who has the root role");
    }
    return read_target_revision(users, &out->target, err);
}

static int read_wanted(struct copy_users *users, uint64_t revision, struct ms_err *err)
{
    const int rc = revision == 0 || revision != users->wanted_revision
                       ? copy_auth_download(users->source, users->activity, &users->wanted,
                                            &users->is_wanted_exact, err)
                       : MS_OK;

    users->wanted_revision = rc == MS_OK ? revision : 0;
    return rc;
}

/* ---- writing the standby ---- */

struct pass {
    struct copy_users *users;
    bool is_trial;
    bool is_protected; /* The standby requires authentication throughout the pass. */
    char login[MS_AUTH_NAME_BYTES_MAX + 1]; /* This command's user in the standby. */
    const char *difference;
};

/* `user` must be from a row, whose hash is a C string. */
static bool accepts_password(const struct pass *pass, const struct ms_auth_change *user)
{
    const struct client_options *login = &pass->users->sink->client->options;

    return login->user == NULL ||
           ms_password_verify((const char *)user->argument.data, ms_bytes_of_text(login->password),
                              MS_BCRYPT_COST_MIN) == MS_OK;
}

/* Returns the reason why a standby with authentication must not get a change, or NULL. */
static const char *find_reason_to_skip(const struct pass *pass, const struct ms_auth_change *change)
{
    const bool is_login = ms_bytes_equal_text(change->name, pass->login);
    const bool is_root = ms_bytes_equal(change->name, MS_AUTH_ROOT);
    const bool demotes =
        change->action == MS_AUTH_DELETE_USER ||
        (change->action == MS_AUTH_REVOKE_ROLE && ms_bytes_equal(change->argument, MS_AUTH_ROOT));

    if (change->action == MS_AUTH_DISABLE || (is_root && demotes)) {
        return "authentication is disabled in the source, but stays enabled in the standby, whose clients will need a login";
    }
    if (is_root && change->action == MS_AUTH_DELETE_ROLE) {
        return "only the standby has a role named root; add that role in the source";
    }
    if (is_login && demotes) {
        return "the user who logs in to the standby keeps the root role there, but does not have it in the source; log in as another user";
    }
    if (is_login && change->action == MS_AUTH_CHANGE_PASSWORD && !accepts_password(pass, change)) {
        return "the user who logs in to the standby keeps its password there, but has another one in the source; log in as another user";
    }
    return NULL;
}

static int write_change(void *ctx, const struct ms_auth_change *change, struct ms_err *err)
{
    struct pass *pass = ctx;
    const char *reason = pass->is_protected ? find_reason_to_skip(pass, change) : NULL;

    if (reason == NULL) {
        return pass->is_trial ? MS_OK : copy_sink_write_auth(pass->users->sink, change, err);
    }
    if (!pass->is_trial) {
        (void)fputs("warning: not copied: ", stderr);
        copy_auth_print(change);
    }
    pass->difference = pass->difference != NULL ? pass->difference : reason;
    return MS_OK;
}

/* Fails if enabling authentication would lock this command out of the standby. */
static int check_login(const struct pass *pass, struct ms_err *err)
{
    const struct ms_auth *wanted = &pass->users->wanted;
    const struct ms_auth_row *user =
        ms_auth_find(wanted, MS_AUTH_ADD_USER, ms_bytes_of_text(pass->login));

    return user != NULL && ms_auth_has_role(wanted, user->value.name, MS_AUTH_ROOT) &&
                   accepts_password(pass, &user->value)
               ? MS_OK
               : ms_err_set(
                     err, MS_EPERM, 0,
                     "the standby will get the source's users, but its login is not that of a user who has the root role in the source; check --user or --cert");
}

static int run_pass(struct pass *pass, struct ms_err *err)
{
    const struct copy_users *users = pass->users;
    struct client *target = users->sink->client;
    struct ms_auth found = {0};
    int rc;

    MS_TRY_GOTO(out, copy_auth_list(target, &found, err));
    if (target->options.user != NULL) {
        (void)snprintf(pass->login, sizeof(pass->login), "%s", target->options.user);
    } else {
        connection_common_name(grpc_connection(target->channel), pass->login, sizeof(pass->login));
    }
    pass->is_protected = found.is_enabled;
    if (!users->is_wanted_exact) {
        pass->difference =
            "a password, role or permission of the source cannot be converted; the mirror's log or --dry-run names it";
    }
    if (users->wanted.is_enabled && !found.is_enabled) {
        MS_TRY_GOTO(out, check_login(pass, err));
    }
    rc = copy_auth_diff(&found, &users->wanted, write_change, pass, err);
out:
    ms_auth_fini(&found);
    return rc;
}

/* Covers the fence of another standby, and one of this standby that has arrived late. */
static int check_not_fenced(const struct copy_source *source, struct ms_err *err)
{
    const struct v3_alarm_request get = {.action = V3_ALARM_GET, .alarm = V3_ALARM_CORRUPT};
    const struct v3_alarm_response *list;

    MS_TRY(client_invoke(source->client, CLIENT_IDEMPOTENT, V3_CALL_ALARM, &get, err));
    list = source->client->response.fields;
    if (list->alarms.count > 0) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "etcd has a CORRUPT alarm, under which any client can change its users and roles; disarm it, and check them before you start the mirror again");
    }
    return MS_OK;
}

static int copy(struct copy_users *users, struct revisions *now, struct ms_err *err)
{
    struct ms_standby_position *position = &users->sink->position;
    struct pass pass = {.users = users};

    MS_TRY(read_wanted(users, now->source, err));
    if (users->source->is_etcd &&
        (now->target % 2 == 1 ||
         ms_auth_find(&users->wanted, MS_AUTH_ADD_USER, MS_AUTH_ROOT) != NULL)) {
        MS_TRY(check_not_fenced(users->source, err));
    }
    MS_TRY(run_pass(&pass, err));
    MS_TRY(read_target_revision(users, &now->target, err));
    users->difference = pass.difference;
    position->auth_fingerprint = fingerprint_of(now) | (pass.difference != NULL ? INEXACT : 0);
    position->flags &= ~(uint32_t)MS_STANDBY_COPYING_USERS;
    return copy_sink_store(users->sink, err);
}

static bool is_current(const struct copy_users *users, const struct revisions *now, bool has_polled)
{
    const struct ms_standby_position *position = &users->sink->position;

    if ((position->flags & MS_STANDBY_COPYING_USERS) != 0 ||
        (now->source_has_auth && now->target % 2 == 0)) {
        return false;
    }
    /* A new process does not know the difference, and so repeats an inexact copy. */
    return now->source != 0 ? position->auth_fingerprint ==
                                  (fingerprint_of(now) | (users->difference != NULL ? INEXACT : 0))
                            : !has_polled;
}

int copy_users_sync(struct copy_users *users, struct ms_err *err)
{
    const struct ms_instant began = ms_clock_now();
    const bool polls = client_has_passed(users->poll_at);
    struct revisions now = {0};

    MS_TRY(read_revisions(users, polls, &now, err));
    if (!is_current(users, &now, polls)) {
        MS_TRY(copy(users, &now, err));
    }
    if (polls) {
        users->poll_at = ms_clock_add_ms(
            ms_clock_now(),
            MAX(POLL_MS, POLL_PAUSE_FACTOR * ms_clock_elapsed_ms(began, ms_clock_now())));
    }
    if (now.source_has_auth && now.target % 2 == 0) {
        return ms_err_set(err, MS_EPEER, 0, "authentication was switched during the copy");
    }
    return MS_OK;
}

/* ---- takeovers ---- */

int copy_users_try(struct copy_users *users, struct copy_findings *findings, struct ms_err *err)
{
    struct pass pass = {.users = users, .is_trial = true};
    struct revisions now = {0};

    MS_TRY(read_revisions(users, true, &now, err));
    if (!is_current(users, &now, true)) {
        MS_TRY(read_wanted(users, now.source, err));
        MS_TRY(run_pass(&pass, err));
    }
    if (pass.difference != NULL) {
        copy_report(findings, COPY_FORCIBLE, "%s", pass.difference);
    }
    if (now.source == 0) {
        copy_report(
            findings, COPY_FORCIBLE,
            "cannot read the auth revision in etcd's /metrics, so a change of users behind the fence would be lost unnoticed");
    }
    if (now.source_has_auth && users->source->is_etcd) {
        copy_report(
            findings, COPY_WARNING,
            "while it is fenced, etcd 3.4 or 3.5 lets any client change users and roles, and so read all keys; such a change stops the takeover, and is not copied");
    }
    return MS_OK;
}

bool copy_users_is_locked_out(int status, const struct ms_err *err)
{
    return status == MS_EUSAGE || (status != MS_OK && (err->reason == V3_ERROR_PERMISSION_DENIED ||
                                                       err->reason == V3_ERROR_WRONG_PASSWORD ||
                                                       err->reason == V3_ERROR_NO_CREDENTIALS));
}

int copy_users_check_unchanged(const struct copy_users *users, struct ms_err *err)
{
    const uint64_t copied = users->sink->position.auth_fingerprint & ~INEXACT;
    struct revisions now = {0};
    const int rc = read_revisions(users, true, &now, err);

    if (rc == MS_OK && copied != 0 && now.source == 0) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "cannot read the source's auth revision");
    }
    if (copy_users_is_locked_out(rc, err) ||
        (rc == MS_OK && copied != 0 && fingerprint_of(&now) != copied)) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the source's users or roles have changed behind the fence");
    }
    return rc;
}

static int print_undo(void *ctx, const struct ms_auth_change *change, struct ms_err *err)
{
    bool *has_printed = ctx;

    (void)err;
    if (!*has_printed) {
        (void)fputs(
            "warning: any client may have changed etcd's users behind the fence; to undo the changes, run:\n",
            stderr);
    }
    *has_printed = true;
    (void)fputs("  etcdctl ", stderr);
    copy_auth_print(change);
    return MS_OK;
}

int copy_users_list_undo(struct copy_users *users, struct ms_err *err)
{
    const struct copy_source standby = {.client = users->sink->client};
    struct ms_auth copied = {0};
    struct revisions now = {0};
    bool has_printed = false;
    bool is_exact;
    int rc;

    MS_TRY(read_target_revision(users, &now.target, err));
    if (now.target % 2 == 0) {
        return MS_OK;
    }
    MS_TRY(read_revisions(users, true, &now, err));
    if (now.source != 0 &&
        fingerprint_of(&now) == (users->sink->position.auth_fingerprint & ~INEXACT)) {
        return MS_OK;
    }
    MS_TRY(read_wanted(users, now.source, err));
    MS_TRY_GOTO(out, copy_auth_download(&standby, users->activity, &copied, &is_exact, err));
    rc = copy_auth_diff(&users->wanted, &copied, print_undo, &has_printed, err);
out:
    ms_auth_fini(&copied);
    return has_printed
               ? ms_err_set(err, MS_EBUSY, 0,
                            "the source's users or roles differ from those before the fence")
               : rc;
}

void copy_users_fini(struct copy_users *users)
{
    ms_auth_fini(&users->wanted);
}
