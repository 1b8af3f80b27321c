#include "supervisor/start/rehearsal.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/layout.h"
#include "supervisor/datadir/wal_dir.h"
#include "supervisor/etcd/data_files.h"
#include "supervisor/start/member_id.h"
#include "supervisor/start/privileges.h"

static int check_no_etcd_files(const struct ms_config *config, bool is_etcd, struct ms_err *err)
{
    char text[sizeof(err->text)] = "";
    FILE *out = fmemopen(text, sizeof(text) - 1, "w");
    bool has_files;

    if (out == nullptr) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    has_files = etcd_data_files_report(config, is_etcd, out);
    (void)fclose(out);
    return has_files ? ms_err_set(err, MS_EINVAL, 0, "%.*s", (int)strcspn(text, "\n"), text)
                     : MS_OK;
}

/* With --user, a start creates the directory as root, which this process no longer is. */
static int check_can_create(const struct ms_config *config, const char *dir, struct ms_err *err)
{
    char buffer[MS_CONFIG_PATH_BYTES];
    char *path = buffer;

    (void)snprintf(buffer, sizeof(buffer), "%s", dir);
    while (access(path, W_OK | X_OK) != 0) {
        if (errno == EACCES && config->user[0] != '\0') {
            return MS_OK;
        }
        if (errno != ENOENT) {
            return ms_err_set(err, MS_EIO, errno, "cannot create files in %s", dir);
        }
        path = dirname(path);
    }
    return MS_OK;
}

/* A start creates no directory for a file, except for the data directory and its parents. */
static int check_parent(const struct ms_config *config, const char *option, struct ms_bytes file,
                        struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    const char *dir;

    (void)snprintf(path, sizeof(path), "%.*s", (int)file.len_bytes, ms_bytes_chars(file));
    dir = dirname(path);
    if (dir[0] == '@' || strncmp(dir, config->node_dir, strlen(dir)) == 0 ||
        access(dir, F_OK) == 0 || errno == EACCES) {
        return MS_OK;
    }
    return ms_err_set(err, MS_EIO, errno, "option --%s: cannot use %s", option, dir);
}

static int check_surroundings(const struct ms_config *config, struct ms_err *err)
{
    if (config->storage == MS_STORAGE_MEMORY && access(config->memory_dir, F_OK) != 0) {
        return ms_err_set(err, MS_EIO, errno, "option --memory-dir: cannot use %s",
                          config->memory_dir);
    }
    for (struct ms_bytes rest = ms_bytes_of_text(config->log_file); rest.len_bytes > 0;) {
        MS_TRY(check_parent(config, "log-file", ms_bytes_split(&rest, ','), err));
    }
    MS_TRY(check_parent(config, "audit-log", ms_bytes_of_text(config->audit_log), err));
    MS_TRY(check_parent(config, "admin-socket", ms_bytes_of_text(config->admin_socket), err));
    return config->user[0] != '\0' ? privileges_check_user(config->user, err) : MS_OK;
}

int rehearsal_run(struct ms_config *config, bool is_etcd, bool needs_data, struct ms_err *err)
{
    int rc;

    MS_TRY(layout_select(config, is_etcd, err));
    MS_TRY(check_no_etcd_files(config, is_etcd, err));
    MS_TRY(layout_check_no_other_data(config, err));
    MS_TRY(check_can_create(config, config->node_dir, err));
    MS_TRY(config->wal_dir[0] != '\0' ? check_can_create(config, config->wal_dir, err) : MS_OK);
    MS_TRY(check_surroundings(config, err));
    MS_TRY(member_id_load(config, err));
    MS_TRY(wal_dir_check(config, err));
    rc = datadir_check(config, err);
    if (rc == MS_ENOENT && needs_data) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "data dir %s does not hold this member's data; stop the node and move "
                          "its data there, or run `metastorectl member replace`",
                          config->node_dir);
    }
    return rc == MS_ENOENT ? MS_OK : rc;
}
