#include "supervisor/datadir/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/os/file.h"
#include "common/os/file_copy.h"

int text_file_write(const char *dir, const char *name, const char *text, struct ms_err *err)
{
    const int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int rc = dir_fd >= 0 && ms_file_replace(dir_fd, name, text, strlen(text))
                       ? MS_OK
                       : ms_err_set(err, MS_EIO, errno, "cannot write %s/%s", dir, name);

    ms_file_close(dir_fd);
    return rc;
}

int text_file_write_copy(const char *dir, const char *name, char *text, uint64_t seed,
                         struct ms_err *err)
{
    char copy_name[NAME_MAX + 1];

    (void)snprintf(copy_name, sizeof(copy_name), "%s" MS_FILE_COPY_SUFFIX, name);
    ms_file_copy_seal(text, seed);
    return text_file_write(dir, copy_name, text, err);
}

void text_file_keep_corrupt(const char *dir, const char *name, const struct ms_err *corruption)
{
    char path[PATH_MAX];
    char kept[PATH_MAX];

    ms_log_err(MS_LOG_WARN, "restoring a corrupt file from its copy", corruption);
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    (void)snprintf(kept, sizeof(kept), "%s/%s" MS_FILE_COPY_CORRUPT_SUFFIX, dir, name);
    if (rename(path, kept) != 0 && errno != ENOENT) {
        ms_log(MS_LOG_WARN, "cannot keep the corrupt file", MS_F_STR("file", path),
               MS_F_STR("error", strerror(errno)));
    }
}
