#include "supervisor/ctl/copy/source.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/os/file.h"
#include "supervisor/ctl/client/auth.h"
#include "supervisor/ctl/client/download.h"
#include "supervisor/ctl/client/lease.h"

/* TTL of the temporary lease that copy_source_check_distinct() grants. */
#define MARKER_TTL_S 600

int copy_source_login_init(struct copy_source_login *login, const struct arguments *arguments,
                           struct ms_err *err)
{
    const char *const *text = arguments->text;
    const int rc = credentials_load(&login->credentials, arguments, CREDENTIALS_OF_SOURCE, err);
    const struct client_options options = {
        .endpoints = text[OPTION_FROM],
        .tls = {.cacert = text[OPTION_FROM_CACERT],
                .cert = text[OPTION_FROM_CERT],
                .key = text[OPTION_FROM_KEY]},
        .user = login->credentials.is_set ? login->credentials.user : NULL,
        .password = login->credentials.password,
        .user_option = options_row(OPTION_FROM_USER)->flag,
        .timeout_ms = arguments->number[OPTION_TIMEOUT] * 1000,
    };

    return rc == MS_OK ? client_init(&login->client, &options, err) : rc;
}

int copy_source_probe(const struct copy_source *source, struct page *out, struct ms_err *err)
{
    const struct bytes first_key = {"\0", 1};
    struct query query = query_key(source->prefix.len_bytes > 0 ? source->prefix : first_key);

    *out = (struct page){.revision = 0};
    query.request.count_only = true;
    return scan_page(source->client, query, out, err);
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
    int rc = copy_source_probe(source, &source_page, err);

    if (rc == MS_OK) {
        const struct copy_source other = {target, source->prefix};

        rc = copy_source_probe(&other, &target_page, err);
    }
    if (rc != MS_OK || source_page.cluster_id != target_page.cluster_id) {
        return rc;
    }
    rc = client_lease_grant(&marker, target, err);
    if (rc == MS_OK) {
        rc = client_lease_get_ttl(source->client, marker.id, &ttl_s, err);
    }
    if (rc == MS_OK) {
        rc = client_lease_revoke(&marker, target, err);
    }
    return rc == MS_OK && ttl_s != 0
               ? ms_err_set(err, MS_EUSAGE, 0, "the source and the target are the same cluster")
               : rc;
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
    int rc = copy_source_probe(source, &now, err);

    if (rc == MS_OK) {
        rc = client_invoke(source->client, CLIENT_IDEMPOTENT, V3_CALL_LEASE_LEASES,
                           &(struct v3_lease_leases_request){}, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    response = source->client->response.fields;
    *ids = calloc(response->leases.count + 1, sizeof(**ids));
    if (*ids == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    for (*count = 0; *count < response->leases.count; ++*count) {
        (*ids)[*count] = (uint64_t)response->leases.items[*count].id;
    }
    return MS_OK;
}

static void on_ttl(void *ctx, size_t index, const void *fields)
{
    const struct v3_lease_time_to_live_response *response = fields;
    uint64_t *ttls_s = ctx;

    ttls_s[index] = (uint64_t)MAX(response->granted_ttl, 0);
}

int copy_source_read_ttls(const struct copy_source *source, const uint64_t *ids, size_t count,
                          uint64_t *ttls_s, struct ms_err *err)
{
    struct v3_lease_time_to_live_request requests[CLIENT_REQUESTS_MAX] = {{0}};

    for (size_t i = 0; i < count; i++) {
        requests[i].id = (int64_t)ids[i];
    }
    return client_invoke_all(source->client, V3_CALL_LEASE_TIME_TO_LIVE, requests, count, on_ttl,
                             ttls_s, err);
}

int copy_source_has_users(const struct copy_source *source, bool *has_any, struct ms_err *err)
{
    struct client_names users;
    struct client_names roles = {0};
    int rc = client_auth_list(source->client, true, &users, err);

    if (rc == MS_OK) {
        rc = client_auth_list(source->client, false, &roles, err);
    }
    *has_any = users.count > 0 || roles.count > 0;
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
    const struct v3_authenticate_request nobody = {.name = v3_text("metastorectl-mirror-probe")};
    int rc = copy_source_auth_revision(source, revision, err);

    /* Only a source with authentication denies a request. */
    *is_enabled = rc == MS_EPERM || *revision % 2 == 1;
    if (rc != MS_OK || *revision != 0) {
        return rc == MS_EPERM ? MS_OK : rc;
    }
    /* etcd 3.4 reveals the setting only in the error for a login. */
    rc = client_invoke(source->client, CLIENT_IDEMPOTENT, V3_CALL_AUTHENTICATE, &nobody, err);
    if (rc == MS_EINVAL && message_error_has(err, "authentication is not enabled")) {
        return MS_OK;
    }
    *is_enabled = true;
    return rc == MS_EINVAL && message_error_has(err, "authentication failed") ? MS_OK : rc;
}

struct saving {
    int fd;
    uint64_t done_bytes;
    copy_progress_fn *on_progress;
    void *ctx;
};

static int save_part(void *ctx, struct bytes part, uint64_t total_bytes, struct ms_err *err)
{
    struct saving *saving = ctx;

    if (!ms_file_write_at(saving->fd, part.data, part.len_bytes, (off_t)saving->done_bytes)) {
        return ms_err_set(err, MS_EIO, errno, "cannot write the temporary file (set TMPDIR)");
    }
    saving->done_bytes += part.len_bytes;
    return saving->on_progress(saving->ctx, saving->done_bytes, total_bytes, err);
}

int copy_source_save_snapshot(const struct copy_source *source, int fd,
                              copy_progress_fn *on_progress, void *ctx, struct ms_err *err)
{
    struct saving saving = {.fd = fd, .on_progress = on_progress, .ctx = ctx};
    const struct v3_snapshot_request request = {};

    return client_download(source->client, CLIENT_IDEMPOTENT, V3_CALL_SNAPSHOT, &request, save_part,
                           &saving, err);
}
