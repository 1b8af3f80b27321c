/*
 * Opens the sources of a restore and selects the most up-to-date one.
 *
 * A source is a backup file or the data directory of a stopped node. A data directory is first
 * converted to a backup in an unnamed temporary file. A snapshot, database or data directory of
 * etcd is converted in the same way, and an encrypted backup is decrypted to such a file.
 *
 * Sources are compared by the term and index of their last log entry, as in an election (Raft
 * paper, section 5.4.1). The selected source is the most likely to contain all committed entries.
 *
 * A salvage first combines what is readable in all data directories into one source.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_SOURCE_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_SOURCE_H

#include <stdbool.h>

#include "common/base/err.h"
#include "common/ipc/offline.h"
#include "common/tls/cluster_key.h"

struct source {
    const char *name; /* Borrowed. */
    int fd;           /* Descriptor of a verified backup, owned by this struct. */
    bool is_dir;      /* True for the data directory of a metastore node. */
    bool is_etcd;
    bool is_decrypted;
    struct ms_offline_response info;
};

/* The callbacks and settings that restore_source_open_best() uses. */
struct restore_source_env {
    /*
     * Runs a request in the offline helper process, and passes fd along with the request. *done
     * receives the helper's final message.
     */
    int (*run)(void *ctx, const struct ms_offline_request *request, int fd,
               struct ms_offline_response *done, struct ms_err *err);
    void *ctx;
    const char *scratch_dir;  /* Directory with enough free space for a temporary backup. */
    const char *etcd_wal_dir; /* The WAL directory of an etcd member, or NULL for member/wal. */
    bool salvages;            /* True to use what is readable in corrupt sources. */
    bool skips_hash_check;    /* True to ignore the SHA-256 at the end of a snapshot of etcd. */
    /* Decryption keys. If given, unencrypted backups are rejected. */
    const struct ms_cluster_keys *keys;
    int signal_fd; /* Decryption is abandoned when this descriptor becomes readable. */
};

/*
 * Opens the most up-to-date of the given sources. `count` must be at least 1. If there are several
 * sources, prints each source's last index to standard error. After a salvage,
 * out->info.salvage describes all sources.
 *
 * Returns MS_ECORRUPT if a source is corrupt or, for a salvage, if nothing is usable. Returns
 * MS_EINVAL if the sources belong to different clusters or if a name is not a valid source, and
 * MS_EBUSY if a node is running on a source directory. Other errors come from the offline helper.
 */
int restore_source_open_best(const struct restore_source_env *env, char *const names[], int count,
                             struct source *out, struct ms_err *err);

#endif
