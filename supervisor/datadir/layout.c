#include "supervisor/datadir/layout.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/node/files.h"
#include "common/node/identity_file.h"
#include "common/node/version.h"
#include "supervisor/datadir/datadir.h"

bool layout_has_entry(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct stat st;
    const int len = snprintf(path, sizeof(path), "%s/%s", dir, name);

    return len > 0 && (size_t)len < sizeof(path) && lstat(path, &st) == 0;
}

/*
 * Returns true if a node or a restore has used `dir` for a node's files. The identity file alone is
 * not enough of a sign. If it is lost, the node must not start empty next to its data.
 */
static bool is_used(const char *dir)
{
    static const char *const names[] = {MS_IDENTITY_FILE_NAME, "lock", "members",
                                        MS_NODE_DIR_ETCD_GUARD "/.", DATADIR_RESTORE_NAME};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (layout_has_entry(dir, names[i])) {
            return true;
        }
    }
    return false;
}

static bool name_member_dir(const char *dir, char dst[static MS_CONFIG_PATH_BYTES])
{
    return snprintf(dst, MS_CONFIG_PATH_BYTES, "%s/" MS_NODE_ETCD_MEMBER, dir) <
           MS_CONFIG_PATH_BYTES;
}

const char *layout_node_dir(const char *dir, char buffer[static MS_CONFIG_PATH_BYTES])
{
    return !is_used(dir) && name_member_dir(dir, buffer) && is_used(buffer) ? buffer : dir;
}

int layout_select(struct ms_config *config, bool is_for_etcd, struct ms_err *err)
{
    char member[MS_CONFIG_PATH_BYTES] = "";
    const bool fits = name_member_dir(config->top_dir, member);
    /* A node that is held at an earlier version must write what the earlier release can read. */
    const bool may_nest = is_for_etcd && (config->max_cluster_version == 0 ||
                                          config->max_cluster_version >= MS_CLUSTER_VERSION_3);

    if (is_used(config->top_dir) || !(may_nest || (fits && is_used(member)))) {
        return MS_OK;
    }
    if (!fits) {
        return ms_err_set(err, MS_EUSAGE, 0, "the path of data dir %s is too long",
                          config->top_dir);
    }
    memcpy(config->node_dir, member, sizeof(config->node_dir));
    return MS_OK;
}

bool layout_is_nested(const struct ms_config *config)
{
    return strcmp(config->node_dir, config->top_dir) != 0;
}
