/*
 * Checks the TLS files for changes by calling stat() every POLL_MS. inotify is not used, because it
 * misses changes on network file systems. It also misses the changes that Kubernetes makes by
 * replacing a symbolic link.
 *
 * Changed files are loaded only after they have stayed the same for a whole polling interval. This
 * normally avoids loading a partly written file, or a new certificate without its new key.
 */
#include "supervisor/certificates.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/client_urls.h"
#include "common/config/listen_urls.h"
#include "common/file.h"
#include "common/log.h"
#include "supervisor/self_signed.h"
#include "supervisor/worker/control.h"

#define URLS_BYTES (MS_CONFIG_LIST_BYTES + MS_CONFIG_LIST_BYTES + MS_CLIENT_URLS_BYTES)

#define POLL_MS  1000
#define RETRY_MS 60000 /* Unusable files are loaded again after this time, even if unchanged. */

/*
 * Expiry warnings start 30 days before a certificate expires, or when a fifth of its validity
 * period is left, whichever comes later. Renewal tools typically renew when a third is left, so a
 * warning means that renewal is overdue.
 */
#define WARN_SHARE       5
#define WARN_AHEAD_MAX_S (INT64_C(30) * 24 * 3600)
#define WARN_INTERVAL_MS (UINT64_C(3600) * 1000)

static const struct ms_control_empty empty;

/* Checks the bundle's cluster key file, and counts the keys in it. */
static int count_cluster_keys(int bundle_fd, size_t *count, struct ms_err *err)
{
    struct ms_cluster_keys keys = {0};
    struct ms_tls_bundle bundle;
    int rc = ms_tls_bundle_map(bundle_fd, &bundle, err);

    if (rc == MS_OK) {
        rc = ms_tls_bundle_cluster_keys(&bundle, &keys, err);
        *count = keys.count;
        explicit_bzero(&keys, sizeof(keys));
        ms_tls_bundle_unmap(&bundle);
    }
    return rc;
}

/* Reads and parses the TLS files that `settings` names. May run on any thread. */
static void load_files(const struct ms_tls_settings *settings, struct certificates_load *out)
{
    SSL_CTX *context = NULL;

    out->rc = ms_tls_bundle_create(settings, &out->bundle_fd, &out->err);
    if (out->rc != MS_OK) {
        return;
    }
    out->rc = count_cluster_keys(out->bundle_fd, &out->cluster_key_count, &out->err);
    if (out->rc == MS_OK) {
        out->rc = ms_tls_context_create(out->bundle_fd, MS_TLS_VERIFY_PEER, &context, &out->err);
    }
    if (out->rc != MS_OK) {
        (void)close(out->bundle_fd);
        return;
    }
    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        out->validity[file] = ms_tls_context_validity(context, (enum ms_tls_file)file);
    }
    out->requires_certificate =
        (SSL_CTX_get_verify_mode(context) & SSL_VERIFY_FAIL_IF_NO_PEER_CERT) != 0;
    SSL_CTX_free(context);
}

static void warn_about_expiry(struct certificates *certificates)
{
    const int64_t now_s = (int64_t)(ms_clock_wall_ms() / 1000);
    const struct ms_instant now = ms_clock_now();

    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        const struct ms_tls_validity validity = certificates->validity[file];
        const int64_t left_s = validity.until_s - now_s;
        const time_t until = (time_t)validity.until_s;
        char message[64];
        char date[32];
        struct tm tm;

        if (validity.until_s == 0 || now.ns < certificates->warn_at[file].ns ||
            left_s > WARN_AHEAD_MAX_S ||
            left_s > (validity.until_s - validity.from_s) / WARN_SHARE) {
            continue;
        }
        certificates->warn_at[file] = ms_clock_add_ms(now, WARN_INTERVAL_MS);
        (void)strftime(date, sizeof(date), "%FT%TZ", gmtime_r(&until, &tm));
        (void)snprintf(message, sizeof(message), "%s %s; replace it",
                       ms_tls_file_name((enum ms_tls_file)file),
                       left_s < 0 ? "has expired" : "expires soon");
        ms_log(MS_LOG_WARN, message, MS_F_STR("file", certificates->settings.paths[file]),
               MS_F_STR("not_after", date));
    }
}

/* Fails the load if the new certificate has expired and the current one has not. */
static void reject_expired(const struct certificates *certificates, struct certificates_load *load)
{
    const int64_t now_s = (int64_t)(ms_clock_wall_ms() / 1000);

    if (load->rc == MS_OK && load->validity[MS_TLS_CERT].until_s != 0 &&
        load->validity[MS_TLS_CERT].until_s < now_s &&
        certificates->validity[MS_TLS_CERT].until_s >= now_s) {
        (void)close(load->bundle_fd);
        load->rc = ms_err_set(&load->err, MS_EINVAL, 0, "TLS certificate %s has expired",
                              certificates->settings.paths[MS_TLS_CERT]);
    }
}

/*
 * If the loaded TLS files are usable, puts them into service. Otherwise leaves an error in *load
 * and schedules a retry.
 */
static void finish_load(struct certificates *certificates, struct certificates_load *load,
                        uint64_t fingerprint)
{
    reject_expired(certificates, load);
    certificates->tried_fingerprint = fingerprint;
    if (load->rc != MS_OK) {
        certificates->retry_at = ms_clock_add_ms(ms_clock_now(), RETRY_MS);
        return;
    }
    certificates->retry_at = (struct ms_instant){0};
    ms_file_close(certificates->bundle_fd);
    certificates->bundle_fd = load->bundle_fd;
    certificates->requires_certificate = load->requires_certificate;
    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        const int64_t until_s = load->validity[file].until_s;

        certificates->validity[file] = load->validity[file];
        certificates->warn_at[file] = (struct ms_instant){0};
        if (file != MS_TLS_KEY && file != MS_TLS_CLUSTER_KEY) {
            ms_metrics_set(certificates->metrics, certificates->expiry_metrics[file],
                           until_s > 0 ? (uint64_t)until_s : 0);
        }
    }
    for (size_t i = 0; i < certificates->workers->count; i++) {
        struct worker *worker = &certificates->workers->workers[i];

        if (worker->role->role == certificates->role && worker_is_alive(worker)) {
            worker_send(worker, MS_CONTROL_TLS_BUNDLE, &empty, &certificates->bundle_fd);
        }
    }
    if (certificates->role == MS_ROLE_RAFTD) {
        ms_log(MS_LOG_INFO, "loaded the peer credentials",
               MS_F_STR("certificate", certificates->settings.paths[MS_TLS_CERT]),
               MS_F_U64("cluster_keys", load->cluster_key_count));
    } else {
        ms_log(MS_LOG_INFO, "loaded the TLS files",
               MS_F_STR("certificate", certificates->settings.paths[MS_TLS_CERT]));
    }
    warn_about_expiry(certificates);
}

/* ---- polling ---- */

static void run_poll(uv_work_t *work)
{
    struct certificates_poll *poll = MS_CONTAINER_OF(work, struct certificates_poll, work);
    uint64_t previous;

    ms_tsan_acquire(&poll->handoff);
    previous = poll->fingerprint;
    poll->fingerprint = ms_tls_files_fingerprint(&poll->settings);
    poll->has_loaded = poll->may_load && poll->fingerprint == previous;
    if (poll->has_loaded) {
        load_files(&poll->settings, &poll->load);
        /*
         * Free OpenSSL's thread-local state now. OpenSSL would free it at thread exit, but pool
         * threads never exit.
         */
        OPENSSL_thread_stop();
    }
    ms_tsan_release(&poll->handoff);
}

static void on_poll_done(uv_work_t *work, int status)
{
    struct certificates *certificates = MS_CONTAINER_OF(work, struct certificates, poll.work);
    struct certificates_poll *poll = &certificates->poll;

    (void)status; /* `status` is unused, because this libuv work request is never canceled. */
    ms_tsan_acquire(&poll->handoff);
    certificates->is_polling = false;
    if (!poll->has_loaded) {
        return;
    }
    if (poll->generation != certificates->generation) {
        /*
         * Discard this check's result, because a configuration reload has loaded the files since
         * the check started.
         */
        ms_file_close(poll->load.rc == MS_OK ? poll->load.bundle_fd : -1);
        return;
    }
    finish_load(certificates, &poll->load, poll->fingerprint);
    if (poll->load.rc != MS_OK) {
        ms_metrics_add(certificates->metrics, MS_METRIC_TLS_RELOAD_FAILURES, 1);
        ms_log_err(MS_LOG_ERROR, "cannot use the changed TLS files; keeping the previous ones",
                   &poll->load.err);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct certificates *certificates = MS_CONTAINER_OF(timer, struct certificates, timer);
    struct certificates_poll *poll = &certificates->poll;

    warn_about_expiry(certificates);
    if (certificates->is_polling) {
        return;
    }
    poll->settings = certificates->settings;
    poll->generation = certificates->generation;
    poll->may_load =
        poll->fingerprint != certificates->tried_fingerprint ||
        (certificates->retry_at.ns != 0 && ms_clock_now().ns >= certificates->retry_at.ns);
    certificates->is_polling = true;
    ms_tsan_release(&poll->handoff);
    /* uv_queue_work() fails only if its callback is NULL. */
    (void)uv_queue_work(timer->loop, &poll->work, run_poll, on_poll_done);
}

/* ---- interface ---- */

static bool api_is_self_signed(const struct ms_config *config)
{
    return config->auto_tls != 0 && config->tls_cert[0] == '\0';
}

static bool peer_is_self_signed(const struct ms_config *config)
{
    return config->peer_auto_tls != 0 && config->peer_tls_cert[0] == '\0' &&
           config->cluster_key_file[0] == '\0';
}

static int read_api_settings(const struct ms_config *config, struct ms_tls_settings *out,
                             struct ms_err *err)
{
    char urls[URLS_BYTES];
    const struct self_signed_request request = {
        .node_dir = config->top_dir, .kind = "client", .urls = urls};
    char advertised[MS_CLIENT_URLS_BYTES];
    char listening[MS_CONFIG_LIST_BYTES];

    memcpy(out->paths[MS_TLS_CERT], config->tls_cert, sizeof(config->tls_cert));
    memcpy(out->paths[MS_TLS_KEY], config->tls_key, sizeof(config->tls_key));
    memcpy(out->paths[MS_TLS_CA], config->tls_client_ca, sizeof(config->tls_client_ca));
    memcpy(out->paths[MS_TLS_CRL], config->tls_client_crl, sizeof(config->tls_client_crl));
    memcpy(out->cipher_suites, config->tls_cipher_suites, sizeof(config->tls_cipher_suites));
    out->min_version = config->tls_min_version;
    out->allows_no_certificate = config->tls_client_auth == MS_TLS_CLIENT_AUTH_OPTIONAL;
    if (!api_is_self_signed(config)) {
        if (config->auto_tls != 0) {
            ms_log_plain(MS_LOG_WARN, "ignoring --auto-tls, because --tls-cert is set");
        }
        return MS_OK;
    }
    ms_client_urls_of(config, advertised);
    ms_listen_urls_for_clients(config, listening);
    (void)snprintf(urls, sizeof(urls), "%s,%s,%s", advertised, listening, config->listen_metrics);
    return self_signed_prepare(&request, out, err);
}

void certificates_init_api(struct certificates *certificates, uv_loop_t *loop,
                           struct worker_table *workers, struct ms_metrics *metrics)
{
    static const enum ms_metric expiry_metrics[MS_TLS_FILE_COUNT] = {
        [MS_TLS_CERT] = MS_METRIC_TLS_EXPIRY_CERT,
        [MS_TLS_CA] = MS_METRIC_TLS_EXPIRY_CLIENT_CA,
        [MS_TLS_CRL] = MS_METRIC_TLS_EXPIRY_CLIENT_CRL,
    };

    *certificates = (struct certificates){.role = MS_ROLE_APID,
                                          .expiry_metrics = expiry_metrics,
                                          .read_settings = read_api_settings,
                                          .workers = workers,
                                          .metrics = metrics,
                                          .bundle_fd = -1};
    (void)uv_timer_init(loop, &certificates->timer); /* Cannot fail. */
}

static int read_peer_settings(const struct ms_config *config, struct ms_tls_settings *out,
                              struct ms_err *err)
{
    char urls[URLS_BYTES];
    const struct self_signed_request request = {
        .node_dir = config->top_dir, .kind = "peer", .urls = urls};
    char own_url[MS_PEER_URL_BYTES] = "";

    memcpy(out->paths[MS_TLS_CERT], config->peer_tls_cert, sizeof(config->peer_tls_cert));
    memcpy(out->paths[MS_TLS_KEY], config->peer_tls_key, sizeof(config->peer_tls_key));
    memcpy(out->paths[MS_TLS_CA], config->peer_tls_ca, sizeof(config->peer_tls_ca));
    memcpy(out->paths[MS_TLS_CRL], config->peer_tls_crl, sizeof(config->peer_tls_crl));
    memcpy(out->paths[MS_TLS_CLUSTER_KEY], config->cluster_key_file,
           sizeof(config->cluster_key_file));
    memcpy(out->allowed_names, config->peer_tls_allowed_names,
           sizeof(config->peer_tls_allowed_names));
    out->min_version = MS_TLS_1_3;
    out->allows_any_certificate = peer_is_self_signed(config);
    if (!peer_is_self_signed(config)) {
        if (config->peer_auto_tls != 0) {
            ms_log_plain(MS_LOG_WARN, "ignoring --peer-auto-tls, because a cluster key or a peer "
                                      "certificate is set");
        }
        return MS_OK;
    }
    ms_log_plain(MS_LOG_WARN,
                 "--peer-auto-tls encrypts peer connections but does not authenticate peers, so "
                 "anyone who can reach the peer port can read and change all data; use "
                 "--cluster-key-file or --peer-tls-cert instead");
    /*
     * Ignore a failure to get this node's URL. The URL only adds a host name to the certificate,
     * and peers do not check those names.
     */
    (void)ms_config_own_url(config, own_url, sizeof(own_url));
    (void)snprintf(urls, sizeof(urls), "%s,%s", own_url, config->listen_peer_urls);
    return self_signed_prepare(&request, out, err);
}

void certificates_init_peer(struct certificates *certificates, uv_loop_t *loop,
                            struct worker_table *workers, struct ms_metrics *metrics)
{
    static const enum ms_metric expiry_metrics[MS_TLS_FILE_COUNT] = {
        [MS_TLS_CERT] = MS_METRIC_TLS_EXPIRY_PEER_CERT,
        [MS_TLS_CA] = MS_METRIC_TLS_EXPIRY_PEER_CA,
        [MS_TLS_CRL] = MS_METRIC_TLS_EXPIRY_PEER_CRL,
    };

    *certificates = (struct certificates){.role = MS_ROLE_RAFTD,
                                          .expiry_metrics = expiry_metrics,
                                          .read_settings = read_peer_settings,
                                          .workers = workers,
                                          .metrics = metrics,
                                          .bundle_fd = -1};
    (void)uv_timer_init(loop, &certificates->timer); /* Cannot fail. */
}

int certificates_configure(struct certificates *certificates, const struct ms_config *config,
                           struct ms_err *err)
{
    struct ms_tls_settings settings = {0};
    struct certificates_load load;
    uint64_t fingerprint;
    const int rc = certificates->read_settings(config, &settings, err);

    if (rc != MS_OK) {
        ms_metrics_add(certificates->metrics, MS_METRIC_TLS_RELOAD_FAILURES, 1);
        return rc;
    }
    certificates->settings = settings;
    if (certificates->settings.paths[MS_TLS_CERT][0] == '\0' &&
        certificates->settings.paths[MS_TLS_CLUSTER_KEY][0] == '\0') {
        return MS_OK;
    }
    certificates->generation++;
    /*
     * Take the fingerprint before loading the files. If they change during the load, the next check
     * then sees a different fingerprint and loads them again.
     */
    fingerprint = ms_tls_files_fingerprint(&certificates->settings);
    load_files(&certificates->settings, &load);
    finish_load(certificates, &load, fingerprint);
    if (!certificates->is_polling) {
        certificates->poll.fingerprint = fingerprint;
    }
    (void)uv_timer_start(&certificates->timer, on_timer, POLL_MS, POLL_MS); /* Cannot fail. */
    if (load.rc != MS_OK) {
        ms_metrics_add(certificates->metrics, MS_METRIC_TLS_RELOAD_FAILURES, 1);
        *err = load.err;
    }
    return load.rc;
}

int certificates_start(struct certificates *certificates, const struct ms_config *config,
                       const struct privileges_user *user, struct ms_err *err)
{
    int rc;

    if (certificates->role == MS_ROLE_APID ? api_is_self_signed(config)
                                           : peer_is_self_signed(config)) {
        privileges_use_files_as(user);
    }
    rc = certificates_configure(certificates, config, err);
    privileges_use_files_as_self();
    return rc;
}

bool certificates_authenticate(const struct certificates *certificates)
{
    return certificates->requires_certificate;
}

int certificates_send(const struct certificates *certificates, const struct worker *worker,
                      struct ms_err *err)
{
    if (worker->role->role != certificates->role || certificates->bundle_fd < 0) {
        return MS_OK;
    }
    return ms_control_send(worker->control_fd, MS_CONTROL_TLS_BUNDLE, &empty,
                           &certificates->bundle_fd, err);
}
