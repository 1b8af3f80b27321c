/*
 * Checks the TLS files for changes by calling stat() every POLL_MS. inotify is not used, because it
 * misses changes on network file systems. It also misses the changes that Kubernetes makes by
 * replacing a symbolic link.
 *
 * Changed files are loaded only after they have stayed the same for a whole polling interval. This
 * normally avoids loading a partly written file, or a new certificate without its new key.
 */
#include "supervisor/listen/certificates.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/config/client_urls.h"
#include "common/config/listen_urls.h"
#include "common/os/file.h"
#include "supervisor/listen/self_signed.h"
#include "supervisor/worker/control.h"

#define URLS_BYTES (3 * MS_CONFIG_LIST_BYTES)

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

/* Parses and tests a bundle, and describes it in *out. */
static int inspect(int bundle_fd, struct certificates_load *out, struct ms_err *err)
{
    struct ms_cluster_keys keys = {0};
    struct ms_tls_bundle bundle;
    SSL_CTX *accepting = NULL;
    SSL_CTX *dialing = NULL;
    int rc;

    MS_TRY(ms_tls_bundle_map(bundle_fd, &bundle, err));
    rc = ms_tls_bundle_cluster_keys(&bundle, &keys, err);
    out->cluster_key_count = keys.count;
    explicit_bzero(&keys, sizeof(keys));
    if (rc != MS_OK) {
        goto out;
    }
    MS_TRY_GOTO(out, ms_tls_context_create(bundle_fd, MS_TLS_VERIFY_PEER, &accepting, err));
    if (bundle.settings->is_for_peers != 0) {
        MS_TRY_GOTO(out, ms_tls_context_create_dialing(bundle_fd, accepting, &dialing, err));
    }
    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        out->validity[file] = ms_tls_context_validity(accepting, (enum ms_tls_file)file);
    }
    if (bundle.files[MS_TLS_CLIENT_CERT].len_bytes > 0) {
        out->validity[MS_TLS_CLIENT_CERT] = ms_tls_context_validity(dialing, MS_TLS_CERT);
    }
    out->requires_certificate =
        (SSL_CTX_get_verify_mode(accepting) & SSL_VERIFY_FAIL_IF_NO_PEER_CERT) != 0;
    trial_handshake_run(bundle.settings, accepting, dialing, &out->trial);
out:
    SSL_CTX_free(accepting);
    SSL_CTX_free(dialing);
    ms_tls_bundle_unmap(&bundle);
    return rc;
}

/*
 * Fails if the `next` files are worse than those in current_fd. If the new files fail any test, the
 * current ones are tested again, because they may have expired since they were loaded.
 */
static int reject_if_worse(int current_fd, const struct trial *next, struct ms_err *err)
{
    struct certificates_load current = {0};
    const struct ms_err *regression = trial_handshake_regression(&current.trial, next);

    if (regression != NULL) {
        MS_TRY(inspect(current_fd, &current, err));
        regression = trial_handshake_regression(&current.trial, next);
    }
    if (regression == NULL) {
        return MS_OK;
    }
    *err = *regression;
    return regression->status;
}

static int check_bundle(int current_fd, struct certificates_load *out)
{
    MS_TRY(inspect(out->bundle_fd, out, &out->err));
    return current_fd >= 0 ? reject_if_worse(current_fd, &out->trial, &out->err) : MS_OK;
}

/*
 * Reads, parses and tests the TLS files that `settings` names. current_fd is the bundle in use, or
 * -1. May run on any thread.
 */
static void load_files(const struct ms_tls_settings *settings, int current_fd,
                       struct certificates_load *out)
{
    *out = (struct certificates_load){0};
    out->rc = ms_tls_bundle_create(settings, &out->bundle_fd, &out->err);
    if (out->rc != MS_OK) {
        return;
    }
    out->rc = check_bundle(current_fd, out);
    if (out->rc != MS_OK) {
        (void)close(out->bundle_fd);
    }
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

/* Returns the earliest time at which loading the same files would give another result, or 0. */
static int64_t next_change_s(const struct certificates_load *load)
{
    int64_t next_s = 0;

    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        const int64_t changes_s = load->validity[file].changes_s;

        next_s = next_s == 0 || (changes_s != 0 && changes_s < next_s) ? changes_s : next_s;
    }
    return next_s;
}

/*
 * If the loaded TLS files are usable, puts them into service. Otherwise leaves an error in *load
 * and schedules a retry.
 */
static void finish_load(struct certificates *certificates, struct certificates_load *load,
                        uint64_t fingerprint)
{
    certificates->reload_at_s = next_change_s(load);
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
        if (file == MS_TLS_CERT || file == MS_TLS_CA || file == MS_TLS_CRL ||
            (file == MS_TLS_CLIENT_CERT && certificates->role == MS_ROLE_RAFTD)) {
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
    for (int check = 0; check < TRIAL_CHECK_COUNT; check++) {
        /*
         * Clients often use a name that the node does not advertise, such as a load balancer's, and
         * trust a root that the node does not have.
         */
        if (load->trial.results[check].status != MS_OK && check != TRIAL_ISSUER &&
            (check != TRIAL_HOST || certificates->role == MS_ROLE_RAFTD)) {
            ms_log_err(MS_LOG_WARN, "connections may fail with these TLS files",
                       &load->trial.results[check]);
        }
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
        load_files(&poll->settings, poll->current_fd, &poll->load);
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
    ms_file_close(poll->current_fd);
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
        (certificates->retry_at.ns != 0 && ms_clock_now().ns >= certificates->retry_at.ns) ||
        (certificates->reload_at_s != 0 &&
         (int64_t)(ms_clock_wall_ms() / 1000) >= certificates->reload_at_s);
    poll->current_fd = poll->may_load ? fcntl(certificates->bundle_fd, F_DUPFD_CLOEXEC, 0) : -1;
    poll->may_load =
        poll->current_fd >= 0; /* Without a free descriptor, the next check tries again. */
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
    const struct self_signed_request request = {.node_dir = config->top_dir,
                                                .kind = "client",
                                                .urls = urls,
                                                .days = config->restrictions.self_signed_days};
    char listening[MS_CONFIG_LIST_BYTES];

    memcpy(out->paths[MS_TLS_CERT], config->tls_cert, sizeof(config->tls_cert));
    memcpy(out->paths[MS_TLS_KEY], config->tls_key, sizeof(config->tls_key));
    memcpy(out->paths[MS_TLS_CA], config->tls_client_ca, sizeof(config->tls_client_ca));
    memcpy(out->paths[MS_TLS_CRL], config->tls_client_crl, sizeof(config->tls_client_crl));
    memcpy(out->cipher_suites, config->tls_cipher_suites, sizeof(config->tls_cipher_suites));
    memcpy(out->allowed_names, config->tls_client_allowed_names,
           sizeof(config->tls_client_allowed_names));
    ms_client_urls_of(config, out->own_urls);
    out->min_version = config->tls_min_version;
    out->no_tls_1_3 = config->restrictions.no_tls_1_3;
    out->allows_no_certificate = config->tls_client_auth == MS_TLS_CLIENT_AUTH_OPTIONAL;
    if (!api_is_self_signed(config)) {
        if (config->auto_tls != 0) {
            ms_log_plain(MS_LOG_WARN, "ignoring --auto-tls, because --tls-cert is set");
        }
        return MS_OK;
    }
    ms_listen_urls_for_clients(config, listening);
    (void)snprintf(urls, sizeof(urls), "%s,%s,%s", out->own_urls, listening,
                   config->listen_metrics);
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
    const struct self_signed_request request = {.node_dir = config->top_dir,
                                                .kind = "peer",
                                                .urls = urls,
                                                .days = config->restrictions.self_signed_days};

    memcpy(out->paths[MS_TLS_CERT], config->peer_tls_cert, sizeof(config->peer_tls_cert));
    memcpy(out->paths[MS_TLS_KEY], config->peer_tls_key, sizeof(config->peer_tls_key));
    memcpy(out->paths[MS_TLS_CLIENT_CERT], config->peer_tls_client_cert,
           sizeof(config->peer_tls_client_cert));
    memcpy(out->paths[MS_TLS_CLIENT_KEY], config->peer_tls_client_key,
           sizeof(config->peer_tls_client_key));
    memcpy(out->paths[MS_TLS_CA], config->peer_tls_ca, sizeof(config->peer_tls_ca));
    memcpy(out->paths[MS_TLS_CRL], config->peer_tls_crl, sizeof(config->peer_tls_crl));
    memcpy(out->paths[MS_TLS_CLUSTER_KEY], config->cluster_key_file,
           sizeof(config->cluster_key_file));
    memcpy(out->allowed_names, config->peer_tls_allowed_names,
           sizeof(config->peer_tls_allowed_names));
    /* A node that does not know its URLs yet only skips the test of its certificate's host. */
    (void)ms_config_own_urls(config, out->own_urls);
    out->is_for_peers = 1;
    out->skips_host_check = config->peer_tls_skip_host_check;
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
    (void)snprintf(urls, sizeof(urls), "%s,%s", out->own_urls, config->listen_peer_urls);
    return self_signed_prepare(&request, out, err);
}

void certificates_init_peer(struct certificates *certificates, uv_loop_t *loop,
                            struct worker_table *workers, struct ms_metrics *metrics)
{
    static const enum ms_metric expiry_metrics[MS_TLS_FILE_COUNT] = {
        [MS_TLS_CERT] = MS_METRIC_TLS_EXPIRY_PEER_CERT,
        [MS_TLS_CLIENT_CERT] = MS_METRIC_TLS_EXPIRY_PEER_CLIENT_CERT,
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
    load_files(&certificates->settings, certificates->bundle_fd, &load);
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

static bool is_self_signed(const struct certificates *certificates, const struct ms_config *config)
{
    return certificates->role == MS_ROLE_APID ? api_is_self_signed(config)
                                              : peer_is_self_signed(config);
}

int certificates_check(const struct certificates *certificates, const struct ms_config *config,
                       struct ms_err *err)
{
    struct ms_tls_settings settings = {0};
    struct certificates_load load;

    if (certificates->bundle_fd >= 0 || is_self_signed(certificates, config)) {
        return MS_OK;
    }
    MS_TRY(certificates->read_settings(config, &settings, err));
    if (settings.paths[MS_TLS_CERT][0] == '\0' && settings.paths[MS_TLS_CLUSTER_KEY][0] == '\0') {
        return MS_OK;
    }
    load_files(&settings, -1, &load);
    if (load.rc == MS_OK) {
        (void)close(load.bundle_fd);
    }
    *err = load.err;
    /* With --user, a start reads the files as root, which this process no longer is. */
    return load.err.sys_errno == EACCES && config->user[0] != '\0' ? MS_OK : load.rc;
}

int certificates_start(struct certificates *certificates, const struct ms_config *config,
                       const struct privileges_user *user, struct ms_err *err)
{
    int rc;

    if (is_self_signed(certificates, config)) {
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
