/*
 * ctl_source: what a restore can begin with, and which of several knows most.
 *
 * A source is a backup, or the data dir of a node that is stopped: of that a backup is made first,
 * in a file without a name. Of several the one counts whose log ends last, as in an election (Raft
 * 5.4.1): what was committed is most likely in it.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_SOURCE_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_RESTORE_SOURCE_H

#include <stdbool.h>

#include "common/err.h"
#include "common/ipc/offline.h"

struct source {
    const char *name; /* borrowed */
    int fd;           /* owned; reads a sound backup */
    bool is_dir;
    struct ms_offline_response info;
};

/* How orders about a source are carried out. */
struct restore_source_env {
    /* Carries out *order, with a descriptor; *done is the last news. */
    int (*run)(void *ctx, const struct ms_offline_request *request, int fd,
               struct ms_offline_response *done, struct ms_err *err);
    void *ctx;
    const char *scratch_dir; /* has room for a backup */
};

/*
 * Opens the one of count sources (at least 1) that knows most; of several it says on standard error
 * where each ends, and leaves out the damaged ones. MS_EINVAL: they are of different clusters, or
 * one is no source; MS_EBUSY: a node runs on it; others are those of the work.
 */
int restore_source_open_best(const struct restore_source_env *env, char *const names[], int count,
                     struct source *out, struct ms_err *err);

#endif
