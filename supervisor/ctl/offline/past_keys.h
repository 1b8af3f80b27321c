/*
 * Reads the keys of a past state out of anything that `restore` accepts, for --from-backup.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_PAST_KEYS_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_PAST_KEYS_H

#include "supervisor/ctl/cli/arguments.h"

struct past_keys {
    int fd; /* An unnamed file for change_file_next(), in key order. The caller must close it. */
    uint64_t revision;
    uint64_t cluster_id; /* 0 if it is unknown. */
};

/*
 * Extracts at least the keys with `prefix`, from the state that --from-backup and the options of
 * restore_point_load() select. Returns MS_EUSAGE, or MS_EIO for any other failure.
 */
int past_keys_extract(const struct arguments *arguments, struct ms_bytes prefix,
                      struct past_keys *out, struct ms_err *err);

#endif
