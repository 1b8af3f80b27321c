/*
 * Verifies a stream of backup data, by passing it through a pipe to an offline helper. The data
 * needs no temporary file, and the helper never sees an encryption key. SIGPIPE must be ignored.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_VERIFIER_H
#define METASTORE_SUPERVISOR_BACKUP_VERIFIER_H

#include <stdint.h>

#include "common/tls/cluster_key.h"
#include "supervisor/backup/monitor.h"
#include "supervisor/backup/series.h"
#include "supervisor/worker/offline.h"

/* The caller zeroes the struct, and then sets the first three fields, which are borrowed. */
struct verifier {
    const char *name; /* Name of the backup in error messages. */
    const struct backup_monitor *monitor;
    bool is_sandboxed;
    /* Describes the backup after a successful verification. */
    struct ms_offline_response info;
    bool has_old_key; /* True if a key other than the first has decrypted the file. */
    /* The remaining fields are private. */
    struct offline helper;
    int pipe_fd;
    uint64_t done_bytes;
    uint64_t total_bytes;
};

/* Starts the helper. Call verifier_stop() even after an error. */
int verifier_start(struct verifier *verifier, struct ms_err *err);

/* Passes the next bytes to the helper. Returns MS_ECORRUPT if the helper has rejected the data. */
int verifier_write(struct verifier *verifier, const uint8_t *data, size_t len_bytes,
                   struct ms_err *err);

/*
 * Ends the data and waits for the result. Returns MS_ECORRUPT unless the data is a complete backup.
 */
int verifier_finish(struct verifier *verifier, struct ms_err *err);

/* Stops the helper, if it was started. */
void verifier_stop(struct verifier *verifier);

/*
 * Starts the helper, verifies the regular file `fd`, and stops the helper. The file is decrypted if
 * there are any keys. Also returns the errors of backup_decode().
 */
int verifier_check_file(struct verifier *verifier, int fd, const struct ms_cluster_keys *keys,
                        struct ms_err *err);

/*
 * Like verifier_check_file(), for a file in a backup directory. An object is first downloaded to an
 * unnamed file in scratch_dir. Needs no verifier->name, and clears it.
 */
int verifier_check_stored(struct verifier *verifier, const struct backup_dir *dir,
                          const struct backup_name *file, const struct ms_cluster_keys *keys,
                          const char *scratch_dir, struct ms_err *err);

#endif
