/*
 * Loads the TLS files, passes them to the workers, and watches the files for changes.
 *
 * The supervisor checks each new set of files before a worker receives it (see
 * common/tls/bundle.h). If the new files are unusable, or fail a test that the previous ones pass
 * (supervisor/listen/trial_handshake.h), the previous ones stay in service.
 */
#ifndef METASTORE_SUPERVISOR_LISTEN_CERTIFICATES_H
#define METASTORE_SUPERVISOR_LISTEN_CERTIFICATES_H

#include <stdint.h>
#include <uv.h>

#include "common/base/err.h"
#include "common/base/tsan_annotations.h"
#include "common/status/metrics.h"
#include "common/tls/context.h"
#include "supervisor/listen/trial_handshake.h"
#include "supervisor/start/privileges.h"
#include "supervisor/worker/table.h"

/* The result of reading and parsing the TLS files. */
struct certificates_load {
    int rc;
    struct ms_err err; /* Set if rc is not MS_OK. */
    int bundle_fd;     /* Set if rc is MS_OK. */
    struct ms_tls_validity validity[MS_TLS_FILE_COUNT];
    bool requires_certificate;
    size_t cluster_key_count;
    struct trial trial;
};

/*
 * One periodic check for changed files. It runs in libuv's thread pool, because the files may be on
 * a slow file system. The event loop does not touch this struct while the check runs.
 */
struct certificates_poll {
    uv_work_t work;
    struct ms_tsan_sync handoff;
    struct ms_tls_settings settings;
    /*
     * Copy of certificates.generation from the start of the check. It is used to detect that the
     * TLS settings were reconfigured while the check was running.
     */
    uint64_t generation;
    uint64_t fingerprint; /* Fingerprint of the files at the most recent check. */
    /*
     * True if the TLS files need reloading. They are reloaded only once two consecutive checks find
     * the same fingerprint.
     */
    bool may_load;
    int current_fd;  /* The check's own descriptor of the TLS files in use, or -1. */
    bool has_loaded; /* True if loading the files was attempted. The result is in `load`. */
    struct certificates_load load;
};

/* The TLS files of one kind of connection. */
struct certificates {
    enum ms_role role; /* Role of the workers that use these TLS files. */
    /* For each TLS file that can expire, the gauge that reports its expiry time. */
    const enum ms_metric *expiry_metrics;
    /*
     * Copies the options for this kind of connection from the configuration. Creates a self-signed
     * certificate if the options ask for one.
     */
    int (*read_settings)(const struct ms_config *config, struct ms_tls_settings *out,
                         struct ms_err *err);
    struct worker_table *workers;
    struct ms_metrics *metrics;

    struct ms_tls_settings settings;
    uint64_t generation; /* Counts the calls of certificates_configure(). */
    /* Descriptor of the TLS files in use (see common/tls/bundle.h), or -1 if TLS is disabled. */
    int bundle_fd;
    struct ms_tls_validity validity[MS_TLS_FILE_COUNT];
    bool requires_certificate;                    /* See certificates_authenticate(). */
    struct ms_instant warn_at[MS_TLS_FILE_COUNT]; /* Earliest time of the next expiry warning. */

    uint64_t tried_fingerprint; /* Fingerprint of the files at the last attempt to load them. */
    struct ms_instant retry_at; /* Time at which to retry a failed load of the TLS files, or 0. */
    /* Unix time at which the files are loaded again because their validity changes, or 0. */
    int64_t reload_at_s;
    uv_timer_t timer;
    bool is_polling;
    struct certificates_poll poll;
};

/*
 * Initializes the certificates of the client API, with TLS disabled. All arguments must outlive
 * `certificates`.
 */
void certificates_init_api(struct certificates *certificates, uv_loop_t *loop,
                           struct worker_table *workers, struct ms_metrics *metrics);

/* Like certificates_init_api(), but for the certificates and cluster keys of peer connections. */
void certificates_init_peer(struct certificates *certificates, uv_loop_t *loop,
                            struct worker_table *workers, struct ms_metrics *metrics);

/*
 * Loads the TLS files that `config` names, sends them to the running workers, and watches the files
 * for changes from now on. Does nothing if `config` disables TLS. If the new files are unusable,
 * returns an error. The previous files then stay in use until the new files become usable.
 */
int certificates_configure(struct certificates *certificates, const struct ms_config *config,
                           struct ms_err *err);

/* If `config` turns TLS on, returns the error with which a start would reject its files. */
int certificates_check(const struct certificates *certificates, const struct ms_config *config,
                       struct ms_err *err);

/*
 * Calls certificates_configure() at startup, before the supervisor switches to `user`. The files of
 * a self-signed certificate are stored in the data directory, which belongs to `user`, so they are
 * accessed with that user's permissions.
 */
int certificates_start(struct certificates *certificates, const struct ms_config *config,
                       const struct privileges_user *user, struct ms_err *err);

/*
 * Returns true if the TLS files currently in use require the other side of a connection to present
 * a certificate.
 */
bool certificates_authenticate(const struct certificates *certificates);

/*
 * Sends the TLS files that are currently in use to a worker that is starting, if the worker's role
 * needs them. Returns the errors of ms_control_send().
 */
int certificates_send(const struct certificates *certificates, const struct worker *worker,
                      struct ms_err *err);

#endif
