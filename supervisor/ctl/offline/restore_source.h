/*
 * Opens the sources of a restore and selects the most up-to-date one.
 *
 * A source is a backup file or the data directory of a stopped node. A data directory is first
 * converted to a backup in an unnamed temporary file. A snapshot, database or data directory of
 * etcd is converted in the same way, and a backup is downloaded or decrypted to such a file.
 *
 * Sources are compared by the term and index of their last log entry, as in an election (Raft
 * paper, section 5.4.1). The selected source is the most likely to contain all committed entries.
 *
 * A salvage first combines what is readable in all data directories into one source.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_SOURCE_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_SOURCE_H

#include "common/base/err.h"
#include "common/ipc/offline.h"
#include "common/tls/cluster_key.h"
#include "supervisor/backup/s3.h"
#include "supervisor/ctl/cli/arguments.h"
#include "supervisor/ctl/cli/progress.h"
#include "supervisor/worker/offline.h"

struct source {
    const char *name; /* Borrowed. */
    int fd;           /* Descriptor of a verified backup, owned by this struct. */
    bool is_dir;      /* True for the data directory of a metastore node. */
    bool is_etcd;
    node_id member;  /* The member whose directory this is, or 0. */
    uint64_t quorum; /* See restore_quorum_add(). */
    struct ms_offline_response info;
};

/* What is needed to read sources. */
struct restore_source_env {
    const struct arguments *arguments; /* Borrowed. */
    const char *scratch_dir;           /* Borrowed. It needs space for a temporary backup. */
    bool salvages;                     /* True to use what is readable in corrupt sources. */
    /* Decryption keys. If there are any, unencrypted backups are rejected. */
    struct ms_cluster_keys keys;
    struct progress progress;
    struct backup_monitor monitor; /* Shows progress, and cancels the work at a signal. */
    struct offline offline;
    struct s3 *s3; /* NULL until it is needed. */
};

/* Loads the keys and starts the offline helper. Call restore_source_fini() even after an error. */
int restore_source_init(struct restore_source_env *env, const struct arguments *arguments,
                        const char *scratch_dir, struct ms_err *err);

/* Stops the helper, and wipes the keys. */
void restore_source_fini(struct restore_source_env *env);

/* Runs a request like offline_run(), and prints its progress and warnings. */
int restore_source_run(struct restore_source_env *env, const struct ms_offline_request *request,
                       int fd, struct ms_offline_response *done, struct ms_err *err);

/* Creates an unnamed file in the scratch directory. Returns MS_EIO on failure. */
int restore_source_scratch(const struct restore_source_env *env, int *out_fd, struct ms_err *err);

/*
 * Opens a file, or downloads an S3 object to an unnamed file. The caller must close *fd, even after
 * an error. Returns MS_EINVAL if there is no such file, or the errors of s3_download().
 */
int restore_source_fetch(struct restore_source_env *env, const char *name, int *fd,
                         struct ms_err *err);

/* Replaces *fd with its plaintext, if necessary. Returns the errors of backup_decode(). */
int restore_source_decrypt(struct restore_source_env *env, const char *name, int *fd,
                           struct ms_err *err);

/*
 * Verifies the backup or segment in `fd`, and describes it in *info. It needs no temporary file.
 * Returns MS_ECORRUPT, or the errors of backup_decode().
 */
int restore_source_check(struct restore_source_env *env, const char *name, int fd,
                         struct ms_offline_response *info, struct ms_err *err);

/* Sets request->file to a path under which the helper can open the caller's descriptor. */
void restore_source_name_descriptor(struct ms_offline_request *request, int fd);

/* Verifies the backup in source->fd, and fills in source->info. Overwrites request->work. */
int restore_source_verify(struct restore_source_env *env, struct ms_offline_request *request,
                          struct source *source, struct ms_err *err);

/*
 * Opens the most up-to-date of the given sources. `count` must be at least 1. If there are several
 * sources, prints each source's last index to standard error. After a salvage,
 * out->info.salvage describes all sources.
 *
 * Returns MS_ECORRUPT if a source is corrupt or, for a salvage, if nothing is usable. Returns
 * MS_EINVAL if the sources belong to different clusters or if a name is not a valid source, and
 * MS_EBUSY if a node is running on a source directory. Other errors come from the offline helper.
 */
int restore_source_open_best(struct restore_source_env *env, char *const names[], int count,
                             struct source *out, struct ms_err *err);

#endif
