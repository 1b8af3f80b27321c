#include "supervisor/ctl/copy/source.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/os/file.h"
#include "supervisor/ctl/client/auth.h"
#include "supervisor/ctl/client/download.h"
#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/copy/etcd_http.h"
#include "supervisor/worker/offline.h"

/* TTL of the temporary lease that copy_source_check_distinct() grants. */
#define MARKER_TTL_S 600

#define SIZE_CHECK_MS            100
#define ETCD_DEFAULT_QUOTA_BYTES (UINT64_C(2) << 30)

int copy_source_login_init(struct copy_source_login *login, const struct arguments *arguments,
                           struct ms_err *err)
{
    const char *const *text = arguments->text;
    struct client_options options = {
        .endpoints = text[OPTION_FROM],
        .tls = {.cacert = text[OPTION_FROM_CACERT],
                .cert = text[OPTION_FROM_CERT],
                .key = text[OPTION_FROM_KEY]},
        .password = login->credentials.password,
        .user_option = options_row(OPTION_FROM_USER)->flag,
        .timeout_ms = arguments->number[OPTION_TIMEOUT] * 1000,
    };

    MS_TRY(credentials_load(&login->credentials, arguments, CREDENTIALS_OF_SOURCE, err));
    options.user = login->credentials.is_set ? login->credentials.user : NULL;
    options.other_password = credentials_other_password(&login->credentials);
    return client_init(&login->client, &options, err);
}

int copy_source_probe(const struct copy_source *source, struct page *out, struct ms_err *err)
{
    const struct ms_bytes first_key = MS_BYTES_LITERAL("\0");
    struct query query = query_key(first_key);

    *out = (struct page){.revision = 0};
    query.request.count_only = true;
    return scan_page(source->client, query, out, err);
}

int copy_source_status(const struct copy_source *source, const struct v3_status_response **out,
                       struct ms_err *err)
{
    MS_TRY(client_invoke(source->client, CLIENT_LOCAL, V3_CALL_STATUS,
                         &(struct v3_status_request){}, err));
    *out = source->client->response.fields;
    return (*out)->header == NULL ? ms_err_set(err, MS_EPROTO, 0, "a status has no header") : MS_OK;
}

/*
 * Checks that the source and the target are different clusters. Copying a cluster into itself would
 * never end, because each copied change would be copied again.
 *
 * Equal cluster ids prove nothing, because two clusters with the same peer URLs can have the same
 * id. If the ids are equal, this function grants a lease in the target and checks that the lease
 * does not appear in the source.
 */
int copy_source_check_distinct(const struct copy_source *source, struct client *target,
                               struct ms_err *err)
{
    struct client_lease marker = {.ttl_s = MARKER_TTL_S};
    uint64_t ttl_s = 0;
    struct page source_page;
    struct page target_page = {0};

    MS_TRY(copy_source_probe(source, &source_page, err));
    MS_TRY(copy_source_probe(&(struct copy_source){.client = target}, &target_page, err));
    if (source_page.cluster_id != target_page.cluster_id) {
        return MS_OK;
    }
    MS_TRY(client_lease_grant(&marker, target, err));
    MS_TRY(client_lease_get_ttl(source->client, marker.id, &ttl_s, err));
    MS_TRY(client_lease_revoke(&marker, target, err));
    if (ttl_s != 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "the source and the target are the same cluster");
    }
    return MS_OK;
}

int copy_source_list_leases(const struct copy_source *source, uint64_t **ids, size_t *count,
                            struct ms_err *err)
{
    const struct v3_lease_leases_response *response;
    struct page now;

    /*
     * An etcd member lists leases from its local state, which may be stale. The probe is a
     * linearizable read, so it makes the member catch up first.
     */
    MS_TRY(copy_source_probe(source, &now, err));
    MS_TRY(client_invoke(source->client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_LEASES,
                         &(struct v3_lease_leases_request){}, err));
    response = source->client->response.fields;
    *ids = calloc(response->leases.count + 1, sizeof(**ids));
    if (*ids == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    for (*count = 0; *count < response->leases.count; ++*count) {
        (*ids)[*count] = (uint64_t)response->leases.items[*count].id;
    }
    qsort(*ids, *count, sizeof(**ids), ms_array_compare_u64);
    return MS_OK;
}

static void on_ttl(void *ctx, size_t index, const void *fields)
{
    const struct v3_lease_time_to_live_response *response = fields;
    struct copy_lease *leases = ctx;

    leases[index] = (struct copy_lease){(uint64_t)MAX(response->granted_ttl, 0), response->tenant};
}

int copy_source_read_ttls(const struct copy_source *source, const uint64_t *ids, size_t count,
                          struct copy_lease *out, struct ms_err *err)
{
    struct v3_lease_time_to_live_request requests[CLIENT_REQUESTS_MAX] = {{0}};

    for (size_t i = 0; i < count; i++) {
        requests[i].id = (int64_t)ids[i];
    }
    return client_invoke_all(source->client, V3_CALL_LEASE_TIME_TO_LIVE, requests, count, on_ttl,
                             out, err);
}

int copy_source_count_names(const struct copy_source *source, size_t *count, struct ms_err *err)
{
    struct client_names users;
    struct client_names roles = {0};
    int rc;

    MS_TRY_GOTO(out, client_auth_list(source->client, true, &users, err));
    rc = client_auth_list(source->client, false, &roles, err);
out:
    *count = users.count + roles.count;
    client_names_fini(&roles);
    client_names_fini(&users);
    return rc;
}

int copy_source_auth_revision(const struct copy_source *source, uint64_t *revision,
                              struct ms_err *err)
{
    struct v3_auth_status_response status;
    const int rc = client_auth_status(source->client, &status, err);

    /*
     * *revision must change when authentication is turned on, but etcd's auth revision does not.
     * Therefore store the "enabled" flag in the lowest bit.
     */
    *revision = 2 * status.auth_revision + status.enabled;
    return rc == MS_EVERSION ? MS_OK : rc;
}

int copy_source_auth_state(const struct copy_source *source, uint64_t *revision, bool *is_enabled,
                           struct ms_err *err)
{
    const struct v3_authenticate_request nobody = {
        .name = ms_bytes_of_text("metastorectl-mirror-probe")};
    int rc = copy_source_auth_revision(source, revision, err);

    /* Only a source with authentication denies a request. */
    *is_enabled = rc == MS_EPERM || *revision % 2 == 1;
    if (rc != MS_OK || *revision != 0) {
        return rc == MS_EPERM ? MS_OK : rc;
    }
    /* etcd 3.4 reveals the setting only in the error for a login. */
    rc = client_invoke(source->client, CLIENT_IDEMPOTENT, V3_CALL_AUTHENTICATE, &nobody, err);
    if (rc == MS_EINVAL && err->reason == V3_ERROR_NO_AUTH) {
        return MS_OK;
    }
    *is_enabled = true;
    return rc == MS_EINVAL && err->reason == V3_ERROR_WRONG_PASSWORD ? MS_OK : rc;
}

uint64_t copy_source_cost_ms(const struct copy_source *source, uint64_t len_bytes)
{
    return source->bytes_per_s != 0 ? len_bytes * 1000 / source->bytes_per_s : 0;
}

/* ---- snapshots ---- */

struct download {
    const struct copy_source *source;
    struct copy_activity *activity;
    struct copy_extract *out;
    struct ms_instant began;
    int fd;
    struct client member; /* Does not fail over from the member that sends the snapshot. */
    /* That member's database, if it is an etcd. */
    uint64_t first_size_bytes;
    uint64_t size_bytes_max;
    bool has_grown;
    struct ms_instant check_at;
};

static int open_temporary_file(int *fd, struct ms_err *err)
{
    const char *directory = ms_file_temporary_dir();

    *fd = ms_file_open_temporary(directory);
    return *fd >= 0 ? MS_OK
                    : ms_err_set(err, MS_EIO, errno, "cannot create a file in %s (set TMPDIR)",
                                 directory);
}

static void tick(const struct download *download)
{
    const struct connection_ticker *ticker = &download->source->client->ticker;

    ticker->tick(ticker->ctx);
}

/* Allows three quarters of the quota, or an eighth of what is left of it. */
static uint64_t size_limit_of(const struct download *download, uint64_t quota_bytes)
{
    const uint64_t size_bytes = download->first_size_bytes;

    if (quota_bytes == 0) {
        quota_bytes = etcd_http_metric(&download->member, download->member.member_id,
                                       "etcd_server_quota_backend_bytes");
    }
    /* A database beyond the default quota has a higher one, or none. */
    if (quota_bytes == 0) {
        quota_bytes =
            size_bytes < ETCD_DEFAULT_QUOTA_BYTES ? ETCD_DEFAULT_QUOTA_BYTES : size_bytes / 2 * 3;
    }
    return MAX(quota_bytes / 4 * 3, size_bytes + (quota_bytes - MIN(quota_bytes, size_bytes)) / 8);
}

/* While etcd sends a snapshot, it cannot reuse the pages that writes free, so it grows. */
static int check_size(struct download *download, struct ms_err *err)
{
    const struct v3_status_response *status = NULL;
    int rc;

    if (!download->source->is_etcd || !client_has_passed(download->check_at)) {
        return MS_OK;
    }
    rc = copy_source_status(&(struct copy_source){.client = &download->member}, &status, err);
    download->check_at = ms_clock_add_ms(ms_clock_now(), SIZE_CHECK_MS);
    if (rc != MS_OK) {
        /* A gRPC proxy sends each request to another member. */
        return rc == MS_EPROTO && download->member.member_id != 0 ? MS_OK : rc;
    }
    if (download->member.member_id == 0) {
        download->member.member_id = status->header->member_id;
        download->first_size_bytes = (uint64_t)status->db_size;
        download->size_bytes_max = size_limit_of(download, (uint64_t)status->db_size_quota);
    }
    download->has_grown |= (uint64_t)status->db_size > download->first_size_bytes;
    return (uint64_t)status->db_size > download->size_bytes_max
               ? ms_err_set(
                     err, MS_EBUSY, 0,
                     "etcd has grown to %" PRId64
                     " bytes during the download, and could reach its quota; compact and defragment it, raise its quota, or run this command closer to it",
                     status->db_size)
               : MS_OK;
}

static int save_part(void *ctx, struct ms_bytes part, uint64_t total_bytes, struct ms_err *err)
{
    struct download *download = ctx;
    struct copy_activity *activity = download->activity;

    if (!ms_file_write_at(download->fd, part.data, part.len_bytes, (off_t)activity->done)) {
        return ms_err_set(err, MS_EIO, errno, "cannot write the temporary file (set TMPDIR)");
    }
    activity->done += part.len_bytes;
    activity->total = total_bytes;
    tick(download);
    MS_TRY(check_size(download, err));
    if (download->has_grown) {
        return MS_OK;
    }
    return client_pause(
        download->source->client,
        ms_clock_add_ms(download->began, copy_source_cost_ms(download->source, activity->done)),
        err);
}

/* Downloads from the member whose size is checked. */
static int save_snapshot(struct download *download, struct ms_err *err)
{
    struct client *client = download->source->client;
    unsigned attempts = 0;
    struct page now;
    int rc;

    /* A download neither fails over nor logs in. */
    MS_TRY(copy_source_probe(download->source, &now, err));
    MS_TRY(client_init_like(&download->member, client, client->endpoints[client->current], err));
    MS_TRY(check_size(download, err));
    do {
        rc = client_download(&download->member, CLIENT_IDEMPOTENT, V3_CALL_SNAPSHOT,
                             &(struct v3_snapshot_request){}, save_part, download, err);
    } while (rc == MS_EPROTO && download->activity->done == 0 &&
             ++attempts < ETCD_BALANCED_ATTEMPTS_MAX);
    return rc;
}

static void on_helper_progress(void *ctx, const struct ms_offline_response *event)
{
    const struct download *download = ctx;

    *download->activity =
        (struct copy_activity){"converting", event->done_bytes, event->total_bytes};
    tick(download);
}

static void on_helper_finding(void *ctx, const struct ms_offline_response *event)
{
    const struct download *download = ctx;

    if (event->state != MS_OFFLINE_OK) {
        download->out->has_warned = true;
        (void)fprintf(stderr, "warning: %s\n", event->text);
    }
}

static int run_helper(struct download *download, struct ms_offline_request *request,
                      struct ms_err *err)
{
    const struct offline_events events = {on_helper_progress, on_helper_finding, download,
                                          download->source->client->interrupt_fd};
    const int fd = download->out->fd;
    struct ms_offline_response done = {0};
    struct offline helper;
    const char *rest;
    int rc;

    MS_TRY(offline_start_with_input(download->fd, request, &helper, err));
    (void)snprintf(request->scratch_dir, sizeof(request->scratch_dir), "%s",
                   ms_file_temporary_dir());
    rc = offline_run(&helper, request, fd, &events, &done, err);
    offline_stop(&helper);
    /* The name of the temporary file means nothing to the user. */
    if (rc != MS_OK && (rest = strstr(err->text, request->file)) != NULL) {
        rest += strlen(request->file);
        rest += strspn(rest, ": ");
        memmove(err->text, rest, strlen(rest) + 1);
    }
    download->out->revision = done.revision;
    download->out->compact_revision = done.compact_revision;
    MS_TRY(rc);
    if (lseek(fd, 0, SEEK_SET) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read the temporary file");
    }
    return MS_OK;
}

static int download_and_extract(struct download *download, struct ms_offline_request *request,
                                struct ms_err *err)
{
    int rc;

    MS_TRY(open_temporary_file(&download->fd, err));
    download->out->fd = download->fd;
    rc = save_snapshot(download, err);
    client_fini(&download->member);
    MS_TRY(rc);
    if (request->work == MS_OFFLINE_EXTRACT_SEED) {
        MS_TRY(open_temporary_file(&download->out->fd, err));
    }
    return run_helper(download, request, err);
}

int copy_source_extract(const struct copy_source *source, enum ms_offline_work work,
                        uint64_t revision, struct copy_activity *activity, struct copy_extract *out,
                        struct ms_err *err)
{
    struct ms_offline_request request = {.work = work, .target.revision = revision};
    struct download download = {source, activity, out, ms_clock_now(), .fd = -1};
    int rc;

    *out = (struct copy_extract){.fd = -1};
    *activity = (struct copy_activity){.what = "downloading"};
    rc = download_and_extract(&download, &request, err);
    if (out->fd != download.fd) {
        ms_file_close(download.fd);
    }
    activity->what = NULL;
    /* MS_ECORRUPT would mean that the standby differs from the source. */
    rc = rc == MS_ECORRUPT ? MS_EIO : rc;
    return rc == MS_OK
               ? MS_OK
               : ms_err_reword(err, rc, "cannot read a snapshot of the source: %s", err->text);
}
