/*
 * The backup helper, a short-lived process that writes one backup or archive segment.
 *
 * Only the helper accesses the backup directory, so a file system that hangs cannot block the node.
 * It gets the snapshot from the admin socket, as metastorectl does.
 *
 * The supervisor sends one request on the SOCK_SEQPACKET socket MS_FD_CONTROL. The helper sends a
 * report about once a second while it makes progress, and a last one before it exits. The helper
 * cleans up and exits early if the supervisor shuts down its end of the socket.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_HELPER_H
#define METASTORE_SUPERVISOR_BACKUP_HELPER_H

#include <stdint.h>

#include "common/config/config.h"
#include "common/tls/cluster_key.h"
#include "supervisor/backup/job.h"

enum backup_helper_work {
    BACKUP_HELPER_FIND, /* Reports the newest backup, and how far the archive continues it. */
    BACKUP_HELPER_BACKUP,
    BACKUP_HELPER_ARCHIVE,
    BACKUP_HELPER_CHECK, /* Checks that `newest` and its segments up to `after` can be restored. */
};

/* A backup and the segments that continue it, as far as they have been read and found intact. */
struct backup_chain {
    struct backup_position end;
    uint64_t size_bytes;
    double read_ticks; /* The cost of reading it all, in archive intervals. */
    bool has_old_key;  /* True if a file that was read needs a key other than the first. */
};

struct backup_helper_request {
    uint32_t work;                /* enum backup_helper_work */
    struct backup_position after; /* The end of the archive, or zeros if that is not known. */
    struct backup_position ahead; /* See struct backup_options. */
    struct backup_name newest;    /* The newest backup, or zeros. */
    struct backup_chain verified; /* The files that a check need not read again. */
    uint64_t bad_sequence; /* The last backup that is unusable or precedes such a file, or 0. */
    /* If not 0, no leader confirms that the segment is current, and its name gets this time. */
    uint64_t local_time_s;
    uint32_t data_id;
    uint32_t branch; /* For BACKUP_HELPER_FIND, the lowest branch that may be continued. */
    struct ms_cluster_keys keys;
    struct ms_config config;
};

struct backup_helper_report {
    uint32_t is_last;    /* 1 in the final report. Earlier reports set no fields. */
    uint32_t has_backup; /* 1 if the next fields describe a backup, even if `err` is set. */
    struct backup_name file;
    struct backup_position end;   /* Of the new file, or of the archive that was found. */
    struct backup_position ahead; /* Of the backup that was found, if the archive ends before it. */
    uint32_t branch;              /* Only for BACKUP_HELPER_FIND. */
    uint32_t has_diverged;
    uint32_t has_leftover;
    uint64_t deleted;
    struct backup_chain verified;
    uint64_t list_ticks;   /* The cost of listing the series, in archive intervals. */
    uint64_t restorable_s; /* For a check, the time from which all can be restored, or 0. */
    uint64_t end_time_s;   /* The time of the last usable file that was found, or 0. */
    char path[MS_CONFIG_PATH_BYTES + BACKUP_NAME_BYTES]; /* Not for BACKUP_HELPER_FIND. */
    struct ms_err err;
    /* Why the files that were found cannot be restored. With `has_backup`, why they have a gap. */
    struct ms_err end_err;
};

/* Entry point of the helper. Returns its exit status. */
int backup_helper_main(void);

#endif
