#include "supervisor/ctl/offline/password_link.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/node/files.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/etcd/data_files.h"

int password_link_create(const char *node_dir, const char *password_file, struct ms_err *err)
{
    char link[PATH_MAX];
    char new_link[PATH_MAX];
    char parent[PATH_MAX];

    if (snprintf(link, sizeof(link), "%s/" MS_NODE_PASSWORD_LINK, node_dir) >= PATH_MAX ||
        snprintf(new_link, sizeof(new_link), "%s/" MS_NODE_PASSWORD_LINK_NEW, node_dir) >=
            PATH_MAX ||
        snprintf(parent, sizeof(parent), "%s/..", node_dir) >= PATH_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "--node-dir is too long");
    }
    /* The conversion replaces the directory, and the link would stay in the old one. */
    if (etcd_data_files_exist(node_dir)) {
        return ms_err_set(err, MS_EEXIST, 0,
                          "%s holds data in etcd's format; convert it first, as the guide "
                          "\"Migrating from etcd\" describes",
                          node_dir);
    }
    if (mkdir(node_dir, S_IRWXU) != 0 && errno != EEXIST) {
        return ms_err_set(err, MS_EIO, errno, "cannot create %s; its parent must exist", node_dir);
    }
    if ((unlink(new_link) != 0 && errno != ENOENT) || symlink(password_file, new_link) != 0 ||
        rename(new_link, link) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create %s", link);
    }
    MS_TRY(datadir_sync(node_dir, err));
    return datadir_sync(parent, err);
}
