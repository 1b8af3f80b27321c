/*
 * The supervisor's own privileges: implements --user, and protects the keys in its memory.
 *
 * With --user, the supervisor opens its ports and reads its keys as root. It then becomes the user
 * for good, before it starts a worker. It never opens a file in the data directory as root.
 *
 * Without --user, root becomes the owner of another user's data directory in the same way, but
 * keeps its access to all files, such as keys that only root may read.
 */
#ifndef METASTORE_SUPERVISOR_START_PRIVILEGES_H
#define METASTORE_SUPERVISOR_START_PRIVILEGES_H

#include <sys/types.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "supervisor/datadir/datadir.h"

struct privileges_user {
    bool must_switch;       /* False if the process keeps the user that it was started as. */
    bool keeps_file_access; /* True if the user is the directory's owner, and not from --user. */
    uid_t uid;
    gid_t gid;
    int parent_death_signal; /* The PR_SET_PDEATHSIG setting that the process started with. */
};

/* Returns MS_EINVAL if the user or the group in a value of --user is unknown. */
int privileges_check_user(const char *option, struct ms_err *err);

/*
 * Looks up --user into *user, and calls datadir_open() as that user. Missing directories are
 * created for the user, but existing ones keep their owner. Returns MS_EINVAL if the user or group
 * is unknown, MS_EPERM if the process may not become the user or the user cannot use the
 * directory, or an error of datadir_open(). Sets config->overrides_permissions.
 */
int privileges_open_datadir(struct ms_config *config, struct privileges_user *user,
                            struct datadir *out, struct ms_err *err);

/*
 * Makes the calling thread open and create files as `user`, until privileges_use_files_as_self().
 * The thread can still bind privileged ports.
 */
void privileges_use_files_as(const struct privileges_user *user);

/* Ends the effect of privileges_use_files_as(). */
void privileges_use_files_as_self(void);

/*
 * Permanently becomes `user`. Unless --sandbox is off, also hides the supervisor's memory from
 * other processes and from core dumps. Logs a warning if the workers will not be fully confined.
 */
int privileges_drop(const struct ms_config *config, const struct privileges_user *user,
                    struct ms_err *err);

/*
 * Raises the open file limit to the hard limit. apid inherits the raised limit and needs one
 * descriptor per client.
 */
void privileges_raise_descriptor_limit(void);

#endif
