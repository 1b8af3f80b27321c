/*
 * Replaces a text file through the temporary file NAME.new.
 */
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
#include "supervisor/datadir/datadir.h"

static int replace(const char *dir, const char *name, const char *suffix, const char *text,
                   struct ms_err *err)
{
    char path[PATH_MAX];
    char temporary[PATH_MAX];
    int rc = MS_OK;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/%s%s", dir, name, suffix);
    (void)snprintf(temporary, sizeof(temporary), "%s/%s.new", dir, name);
    fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0 || !ms_file_write_at(fd, text, strlen(text), 0) || fsync(fd) != 0 ||
        rename(temporary, path) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot write %s", path);
    }
    ms_file_close(fd);
    return rc == MS_OK ? datadir_sync(dir, err) : rc;
}

int text_file_write(const char *dir, const char *name, const char *text, struct ms_err *err)
{
    return replace(dir, name, "", text, err);
}

int text_file_write_copy(const char *dir, const char *name, char *text, uint64_t seed,
                         struct ms_err *err)
{
    ms_file_copy_seal(text, seed);
    return replace(dir, name, MS_FILE_COPY_SUFFIX, text, err);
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
