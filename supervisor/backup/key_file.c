#include "supervisor/backup/key_file.h"

#include <string.h>

#include "common/os/file.h"
#include "supervisor/backup/cipher.h"

int backup_key_file_load(struct backup_key_file *file, const char path[static MS_CONFIG_PATH_BYTES],
                         bool *has_changed, struct ms_err *err)
{
    struct ms_cluster_keys keys = {0};
    int rc = MS_OK;

    if (ms_file_is_special(path)) {
        /* Reading a FIFO could block the event loop. */
        rc = ms_err_set(err, MS_EINVAL, 0, "backup key file %s is not a regular file", path);
    } else if (path[0] != '\0') {
        rc = backup_keys_load(path, true, &keys, err);
    }
    if (rc != MS_OK && file->keys.count > 0 && strcmp(path, file->path) == 0) {
        *has_changed = false;
        return rc;
    }
    *has_changed = rc != MS_OK || memcmp(&keys, &file->keys, sizeof(keys)) != 0;
    file->err = (struct ms_err){.status = MS_OK};
    if (rc != MS_OK) {
        file->err = *err;
    }
    file->keys = keys;
    explicit_bzero(&keys, sizeof(keys));
    memcpy(file->path, path, sizeof(file->path));
    return rc;
}
