#include "supervisor/ctl/copy/attach.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "supervisor/ctl/client/auth.h"
#include "supervisor/ctl/copy/standby.h"

#define DEMOTE_ADVICE "run \"metastorectl mirror demote --from URLS\" on it first"

/* Maximum number of changes that compare_last_changes() compares between source and standby. */
#define CHANGES_COMPARED_MAX 16

/*
 * How long compare_last_changes() waits for the watch events of a revision. A limit is needed
 * because some revisions have no events.
 */
#define CHANGES_WAIT_MS 2000

static int reject_diverged(const char *detail, struct ms_err *err)
{
    return ms_err_set(
        err, MS_EBUSY, 0,
        "the standby differs from the source: %s. One of them was restored, or had writes of its own. Promote the standby to keep its data, or replace it with an empty cluster",
        detail);
}

/* ---- attaching ---- */

static int check_still_attached(const struct copy_attachment *attachment,
                                const struct ms_standby *standby, struct ms_err *err)
{
    const char *reason = NULL;

    if (standby->role == MS_STANDBY_PROMOTED) {
        reason = "the standby has been promoted";
    } else if (standby->role == MS_STANDBY_NEVER ||
               (standby->position.flags & MS_STANDBY_DEMOTED) != 0) {
        reason = "the target has been demoted or replaced";
    } else if (standby->position.mirror_id != attachment->mirror_id) {
        reason = "another mirror or a takeover has replaced it";
    }
    return reason != NULL ? ms_err_set(err, MS_EEXIST, 0, "this mirror is fenced: %s", reason)
                          : MS_OK;
}

/*
 * Fails if the target has a user (or a role, if is_user is false) of its own. If authentication is
 * enabled, root and the user of this command do not count. The mirror needs them, and keeps them.
 */
static int check_no_names(struct client *target, bool is_user, bool has_auth, struct ms_err *err)
{
    const char *login = is_user ? target->options.user : NULL;
    struct client_names names;
    int rc;

    MS_TRY_GOTO(out, client_auth_list(target, is_user, &names, err));
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.at[i];
        const bool is_needed =
            has_auth && (strcmp(name, "root") == 0 || (login != NULL && strcmp(name, login) == 0));

        if (!is_needed) {
            rc = ms_err_set(err, MS_EBUSY, 0,
                            "the target already has the %s \"%s\"; to overwrite its users and "
                            "roles, " DEMOTE_ADVICE,
                            is_user ? "user" : "role", name);
            goto out;
        }
    }
out:
    client_names_fini(&names);
    return rc;
}

static int check_no_users_or_roles(struct client *target, struct ms_err *err)
{
    struct v3_auth_status_response status;

    MS_TRY(client_auth_status(target, &status, err));
    MS_TRY(check_no_names(target, true, status.enabled, err));
    return check_no_names(target, false, status.enabled, err);
}

/* Fails if the target has keys, users, roles or leases that the first copy would delete. */
static int check_empty(struct copier *copier, uint64_t revision, struct ms_err *err)
{
    const struct copy_source target = {.client = copier->sink.client};
    uint64_t *lease_ids = NULL;
    size_t lease_count = 0;

    if (revision > 1) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the target is not empty: it is at revision %" PRIu64
            "; use a new cluster. If it holds an earlier state of the source, " DEMOTE_ADVICE,
            revision);
    }
    MS_TRY(check_no_users_or_roles(target.client, err));
    MS_TRY(copy_source_list_leases(&target, &lease_ids, &lease_count, err));
    free(lease_ids);
    if (lease_count > 0) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the target already has %zu leases; to overwrite them, " DEMOTE_ADVICE,
                          lease_count);
    }
    return MS_OK;
}

static int check_target(const struct copy_attachment *attachment, const struct copy_standby *target,
                        uint64_t source_id, struct ms_err *err)
{
    struct copier *copier = attachment->copier;
    const struct ms_standby *standby = &target->state;
    const struct ms_standby_position *position = &standby->position;

    if (standby->role == MS_STANDBY_PROMOTED) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the target has been promoted, so its copy is finished; if the source has since taken over from it, " DEMOTE_ADVICE);
    }
    if (standby->role == MS_STANDBY_ACTIVE && position->source_id == 0) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the target was demoted without a source; to overwrite its data with "
                          "this source's, " DEMOTE_ADVICE);
    }
    if (standby->role == MS_STANDBY_ACTIVE && position->source_id != source_id) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "the target is a standby of cluster %" PRIx64 ", but the source is "
            "cluster %" PRIx64 ". Either --from is wrong, or the source was "
            "restored from a backup. To overwrite the target with this source, " DEMOTE_ADVICE,
            position->source_id, source_id);
    }
    if ((position->flags & MS_STANDBY_DIVERGED) != 0) {
        return reject_diverged("an earlier mirror found that", err);
    }
    if (standby->role == MS_STANDBY_ACTIVE) {
        return MS_OK;
    }
    MS_TRY(copy_source_check_distinct(&copier->source, copier->sink.client, err));
    return check_empty(copier, target->revision, err);
}

/*
 * Fails if the source cluster is the target cluster itself, or is a standby. A standby is unsafe as
 * a source, because it could have incomplete data or be copying from the target. A demoted primary
 * is allowed, because a switchover copies its last changes.
 */
static int check_source(struct copy_source *from, const struct copy_standby *target,
                        uint64_t source_id, struct ms_err *err)
{
    /*
     * Compare the cluster ids to see whether the source may be the target.
     * copy_source_check_distinct() cannot be used, because it grants a lease, which a standby
     * rejects.
     */
    const bool may_be_target =
        source_id == target->cluster_id && target->state.role == MS_STANDBY_ACTIVE;
    struct copy_standby source = {.revision = 0};
    const int rc = copy_standby_read(from->client, &source, err);

    from->is_etcd = rc == MS_EVERSION;
    /*
     * Skip the check if the source cannot report its standby state. etcd never can (MS_EVERSION).
     * metastore cannot if the user lacks the root role or the disk is full. Those two errors are
     * ignored only if the source is known not to be the target.
     */
    if (rc == MS_EVERSION || ((rc == MS_EPERM || rc == MS_EINVAL) && !may_be_target)) {
        return MS_OK;
    }
    if (rc != MS_OK || source.state.role != MS_STANDBY_ACTIVE) {
        return rc;
    }
    if (may_be_target && source.state.position.mirror_id == target->state.position.mirror_id) {
        return ms_err_set(err, MS_EUSAGE, 0, "the source and the target are the same cluster");
    }
    if (!ms_standby_is_demoted_primary(&source.state.position)) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the source is itself a standby; promote it first, or mirror its source");
    }
    return MS_OK;
}

/* Updates *cluster from one endpoint. Returns MS_EPROTO if that belongs to another cluster. */
static int read_endpoint(const struct client *all, size_t endpoint, struct identity *cluster,
                         struct ms_err *err)
{
    const struct v3_status_response *status = NULL;
    struct client client;
    int rc;

    MS_TRY_GOTO(out, client_init_like(&client, all, all->endpoints[endpoint], err));
    client.options.timeout_ms /= all->endpoint_count;
    client.cluster_id = cluster->cluster_id;
    client.known = *cluster;
    MS_TRY_GOTO(out, copy_source_status(&(struct copy_source){.client = &client}, &status, err));
    *cluster = client.known;
out:
    client_fini(&client);
    return rc;
}

int copy_attach_read_cluster_id(const struct client *all, size_t endpoint, uint64_t *cluster_id,
                                struct ms_err *err)
{
    struct identity cluster = {0};

    MS_TRY(read_endpoint(all, endpoint, &cluster, err));
    *cluster_id = cluster.cluster_id;
    return MS_OK;
}

int copy_attach_check_endpoints(const struct client *client, struct ms_err *err)
{
    struct identity first = {0};

    for (size_t i = 0; client->endpoint_count > 1 && i < client->endpoint_count; i++) {
        const int rc = read_endpoint(client, i, &first, err);

        if (rc == MS_EPROTO) {
            const struct ms_err why = *err;

            return ms_err_set(err, MS_EUSAGE, 0, "%s; list the members of only one cluster",
                              why.text);
        }
        if (rc != MS_OK && rc != MS_EUNAVAILABLE) {
            return rc;
        }
    }
    return MS_OK;
}

static int read_identity(const struct copy_source *source, struct ms_err *err)
{
    struct client *client = source->client;
    struct page now;
    size_t name_count;
    int rc;

    client->cluster_id = 0;
    client->known = (struct identity){0};
    rc = copy_source_probe(source, &now, err);
    client->cluster_id = now.cluster_id;
    MS_TRY(rc);
    return copy_source_count_names(source, &name_count, err);
}

/* Reads the source's cluster ID, to which the client then keeps, and checks the user's role. */
static int identify(const struct copy_source *source, struct ms_err *err)
{
    const struct client *client = source->client;
    const int rc = read_identity(source, err);

    return rc == MS_EPERM && err->reason == V3_ERROR_PERMISSION_DENIED
               ? ms_err_reword(err, rc,
                               "permission denied: the user of the source %s needs the root role",
                               client->endpoints[client->current])
               : rc;
}

int copy_attach_identify_source(struct copier *copier, uint64_t *source_id, struct ms_err *err)
{
    struct copy_standby target = {.revision = 0};
    int rc;

    MS_TRY(copy_standby_read(copier->sink.client, &target, err));
    MS_TRY(identify(&copier->source, err));
    *source_id = copier->source.client->cluster_id;
    if (*source_id != target.cluster_id) {
        return MS_OK;
    }
    if (target.state.role != MS_STANDBY_ACTIVE) {
        return copy_source_check_distinct(&copier->source, copier->sink.client, err);
    }
    rc = check_source(&copier->source, &target, *source_id, err);
    /* MS_EBUSY means that the source is itself a standby, which is normal during a switchover. */
    return rc == MS_EBUSY ? MS_OK : rc;
}

int copy_attach_check(struct copy_attachment *attachment, struct copy_standby *target,
                      struct ms_err *err)
{
    struct copier *copier = attachment->copier;
    struct client *source = copier->source.client;

    /* A target that has been replaced is recognized below, by its standby state. */
    copier->sink.client->known = (struct identity){0};
    /*
     * This mirror must stop if the standby was promoted or taken over by another mirror. Check the
     * standby before contacting the source, so that the mirror stops even if the source is down.
     */
    MS_TRY(copy_standby_read(copier->sink.client, target, err));
    if (attachment->was_attached) {
        MS_TRY(check_still_attached(attachment, &target->state, err));
    } else {
        MS_TRY(copy_attach_check_endpoints(copier->sink.client, err));
        MS_TRY(copy_attach_check_endpoints(source, err));
    }
    if (target->state.role == MS_STANDBY_ACTIVE &&
        (target->state.position.flags & MS_STANDBY_FENCING) != 0) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "a takeover is in progress; finish it with \"metastorectl mirror takeover\", or undo it with --abort");
    }
    if (target->state.role != MS_STANDBY_PROMOTED) {
        MS_TRY(identify(&copier->source, err));
        MS_TRY(check_source(&copier->source, target, source->cluster_id, err));
    }
    return check_target(attachment, target, source->cluster_id, err);
}

int copy_attach(struct copy_attachment *attachment, struct ms_err *err)
{
    struct copier *copier = attachment->copier;
    struct copy_standby target = {.revision = 0};

    MS_TRY(copy_attach_check(attachment, &target, err));
    target.state.position.source_id = copier->source.client->cluster_id;
    MS_TRY(copy_standby_attach(&copier->sink, attachment->mirror_id, &target, err));
    attachment->was_attached = true;
    attachment->synced_ms = target.state.synced_ms;
    attachment->revision = target.revision;
    return MS_OK;
}

/* ---- the source's history ---- */

int copy_attach_explain_difference(struct ms_err *err)
{
    const struct ms_err difference = *err;

    return reject_diverged(difference.text, err);
}

int copy_attach_diverge(struct copy_attachment *attachment, struct ms_err *err)
{
    struct copy_sink *sink = &attachment->copier->sink;
    const struct ms_err difference = *err;

    sink->position.flags |= MS_STANDBY_DIVERGED;
    MS_TRY(copy_sink_store(sink, err));
    return reject_diverged(difference.text, err);
}

static int compare_change(struct client *target, const struct record *change, struct ms_err *err)
{
    struct page page = {.total = 0};
    const int rc = scan_page(target, query_key(change->key), &page, err);
    const bool is_same = page.records.count == 0
                             ? change->is_deletion
                             : page.records.at[0].mod_revision == change->mod_revision &&
                                   ms_bytes_equal(page.records.at[0].value, change->value);

    records_fini(&page.records);
    MS_TRY(rc);
    return is_same ? MS_OK : copy_sink_differs(change->key, change->mod_revision, err);
}

/* One transaction of etcd can both delete and write a key. */
static bool is_changed_again(const struct records *changes, size_t index)
{
    const struct record *change = &changes->at[index];

    for (size_t i = index + 1;
         i < changes->count && changes->at[i].mod_revision == change->mod_revision; i++) {
        if (ms_bytes_equal(changes->at[i].key, change->key)) {
            return true;
        }
    }
    return false;
}

/*
 * Reads the changes of the last copied revision from the source again, and compares them with the
 * standby's data.
 */
static int compare_last_changes(struct copier *copier, struct ms_err *err)
{
    const uint64_t revision = copier->sink.position.revision;
    struct client_watcher watcher;
    const struct records *changes = &watcher.changes;
    int rc;

    client_watcher_init(&watcher, copier->source.client, query_prefix(ms_bytes_of_text("")),
                        revision);
    MS_TRY_GOTO(
        out, client_watcher_next(&watcher, ms_clock_add_ms(ms_clock_now(), CHANGES_WAIT_MS), err));
    for (size_t i = 0;
         i < MIN(changes->count, CHANGES_COMPARED_MAX) && changes->at[i].mod_revision == revision;
         i++) {
        if (!is_changed_again(changes, i)) {
            MS_TRY_GOTO(out, compare_change(copier->sink.client, &changes->at[i], err));
        }
    }
out:
    client_watcher_fini(&watcher);
    return rc == MS_EAGAIN ? MS_OK : rc;
}

int copy_attach_check_history(struct copy_attachment *attachment, struct ms_err *err)
{
    struct copier *copier = attachment->copier;
    const struct ms_standby_position *position = &copier->sink.position;

    MS_TRY(copier_read_revision(copier, attachment->revision, err));
    /* Every store is empty at revision 1. A seed makes its own comparison. */
    if (position->revision != attachment->revision ||
        (position->flags & MS_STANDBY_COPYING_KEYS) != 0) {
        return MS_OK;
    }
    MS_TRY(copier_compare_counts(copier, err));
    return position->revision > 1 ? compare_last_changes(copier, err) : MS_OK;
}

int copy_attach_check_log(struct copy_attachment *attachment, struct ms_err *err)
{
    struct copier *copier = attachment->copier;
    const struct v3_status_response *status = NULL;
    struct page now = {0};

    MS_TRY(copier_read_revision(copier, attachment->revision, err));
    /* Only the member that has served a linearizable read is known to have caught up. */
    MS_TRY(copy_source_probe(&copier->source, &now, err));
    MS_TRY(copy_source_status(&copier->source, &status, err));
    if (status->raft_applied_index >= copier->sink.position.source_index) {
        return MS_OK;
    }
    return status->header->member_id == now.member_id
               ? ms_err_set(err, MS_ECORRUPT, 0, "the source's Raft index has gone backward")
               : ms_err_set(err, MS_EUNAVAILABLE, 0, "a member of the source is lagging");
}
