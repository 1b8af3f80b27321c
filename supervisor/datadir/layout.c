#include "supervisor/datadir/layout.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/node/files.h"
#include "common/node/identity_file.h"
#include "common/os/dir.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/directories.h"

bool layout_has_entry(const char *dir, const char *name)
{
    return directories_find_entry(dir, name, NULL) == MS_OK;
}

/*
 * Like directories_find_entry(), for any sign that a node or a restore has used `dir`. The identity
 * file alone is not enough. If it is lost, the node must not start empty next to its data.
 */
static int find_use(const char *dir, struct ms_err *err)
{
    static const char *const names[] = {MS_IDENTITY_FILE_NAME, "lock", "members",
                                        MS_NODE_DIR_ETCD_GUARD "/.", DATADIR_RESTORE_NAME};
    int rc = MS_ENOENT;

    for (size_t i = 0; rc != MS_OK && i < sizeof(names) / sizeof(names[0]); i++) {
        const int found = directories_find_entry(dir, names[i], err);

        rc = found == MS_ENOENT ? rc : found;
    }
    return rc;
}

static bool name_member_dir(const char *dir, char dst[static MS_CONFIG_PATH_BYTES])
{
    return snprintf(dst, MS_CONFIG_PATH_BYTES, "%s/" MS_NODE_ETCD_MEMBER, dir) <
           MS_CONFIG_PATH_BYTES;
}

const char *layout_node_dir(const char *dir, char buffer[static MS_CONFIG_PATH_BYTES])
{
    return find_use(dir, NULL) != MS_OK && name_member_dir(dir, buffer) &&
                   find_use(buffer, NULL) == MS_OK
               ? buffer
               : dir;
}

int layout_select(struct ms_config *config, bool is_for_etcd, struct ms_err *err)
{
    char member[MS_CONFIG_PATH_BYTES] = "";
    const bool fits = name_member_dir(config->top_dir, member);
    int rc = find_use(config->top_dir, err);

    if (rc != MS_ENOENT) {
        return rc;
    }
    if (!is_for_etcd && (!fits || (rc = find_use(member, err)) != MS_OK)) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    if (!fits) {
        return ms_err_set(err, MS_EUSAGE, 0, "the path of data dir %s is too long",
                          config->top_dir);
    }
    memcpy(config->node_dir, member, sizeof(config->node_dir));
    return MS_OK;
}

static int check_has_no_data(const char *dir, const char *subdirectory, struct ms_err *err)
{
    char path[PATH_MAX];
    int rc;

    (void)snprintf(path, sizeof(path), "%s%s%s", dir, subdirectory[0] != '\0' ? "/" : "",
                   subdirectory);
    MS_TRY(datadir_check_not_being_restored(path, err));
    rc = directories_find_entry(path, MS_IDENTITY_FILE_NAME, err);
    if (rc != MS_OK) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    return ms_err_set(
        err, MS_EEXIST, 0,
        "%s already holds a node's data; use it with --node-dir %s, or choose another "
        "data directory",
        path, strcmp(subdirectory, MS_NODE_ETCD_MEMBER) == 0 ? dir : path);
}

static int check_has_no_numbered_data(const char *path, struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, path);
    int rc = MS_OK;

    if (dir.error == ENOENT) {
        return MS_OK;
    }
    while (ms_dir_next(&dir)) {
        if (dir.name[strspn(dir.name, "0123456789")] == '\0') {
            MS_TRY_GOTO(out, check_has_no_data(path, dir.name, err));
        }
    }
out:
    return ms_dir_close(&dir, rc, path, err);
}

int layout_check_no_other_data(const struct ms_config *config, struct ms_err *err)
{
    char dir[MS_CONFIG_PATH_BYTES];
    char number[32];
    char *slash;

    if (layout_has_entry(config->node_dir, MS_IDENTITY_FILE_NAME) ||
        datadir_is_being_restored(config->node_dir)) {
        return MS_OK;
    }
    memcpy(dir, config->top_dir, sizeof(dir));
    slash = strrchr(dir, '/');
    (void)snprintf(number, sizeof(number), "/%" PRIu64, config->id);
    if (config->finds_id || slash == NULL || slash == dir || strcmp(slash, number) != 0) {
        return check_has_no_numbered_data(dir, err);
    }
    *slash = '\0';
    MS_TRY(check_has_no_data(dir, "", err));
    MS_TRY(check_has_no_data(dir, MS_NODE_ETCD_MEMBER, err));
    /* Without --id and --cluster, the node does not belong to the others. */
    return config->has_default_id && ms_config_cluster_size(config) == 1
               ? check_has_no_numbered_data(dir, err)
               : MS_OK;
}

bool layout_is_nested(const struct ms_config *config)
{
    return strcmp(config->node_dir, config->top_dir) != 0;
}
