/*
 * Reads and writes the identity file (datadir.h) and its checksummed copy (common/os/file_copy.h).
 *
 * The copy can be out of date, because it is written second and release 0.2.0 does not write it at
 * all. The two files are therefore merged. An identity only ever gains a member id, a higher format
 * and the "used" line, unless it is replaced by one with a new data id. Any other difference from a
 * valid copy counts as corruption.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_IDENTITY_H
#define METASTORE_SUPERVISOR_DATADIR_IDENTITY_H

#include <stdint.h>

#include "common/base/err.h"

struct identity {
    uint64_t format;
    uint64_t id;
    uint64_t data_id;
    char storage[16];
    char raft_log[16];
    bool has_id;
    bool used;
};

/* What identity_load() found in the two files. */
struct identity_files {
    struct identity identity;
    bool are_current; /* True if both files hold exactly `identity`. */
    struct ms_err
        corruption; /* What is wrong with the original. Its status is MS_OK if nothing is. */
    bool is_copy_corrupt;
};

/*
 * Reads the identity of the directory dir_fd, whose path is node_dir. Modifies nothing. Returns
 * MS_EVERSION if the directory requires a later release. If there is no valid copy, also returns
 * MS_ENOENT, MS_ECORRUPT or MS_EIO for a missing, invalid or unreadable file.
 */
int identity_load(int dir_fd, const char *node_dir, struct identity_files *out, struct ms_err *err);

/* Durably writes the file and its copy. Returns MS_EIO on failure. */
int identity_store(const char *node_dir, const struct identity *identity, struct ms_err *err);

/*
 * Rewrites the two files unless they are current. Returns MS_EIO if a corrupt original cannot be
 * restored. Other failures are only logged, so that a node can start on a full disk.
 */
int identity_repair(const char *node_dir, const struct identity_files *files, struct ms_err *err);

#endif
