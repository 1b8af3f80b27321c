#include "storaged/disk/node_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/os/file.h"
#include "storaged/disk/io.h"

bool node_dirs_may_exist(const struct ms_config *config, const char *name)
{
    char path[MS_CONFIG_PATH_BYTES];

    return node_dirs_path(config, name, path, NULL) != MS_OK || access(path, F_OK) == 0 ||
           errno != ENOENT;
}

bool node_dirs_sync_summary(const char *node_dir)
{
    const int dir_fd = open(node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int fd =
        dir_fd < 0 ? -1 : ms_file_open(dir_fd, MS_NODE_FILE_SUMMARY, O_RDONLY | O_NOFOLLOW);
    const bool is_synced = fd >= 0 && fdatasync(fd) == 0 && fsync(dir_fd) == 0;

    if (!is_synced && errno != ENOENT && errno != EROFS) {
        struct ms_err err;

        (void)DISK_IO_ERROR(&err, "cannot sync %s/" MS_NODE_FILE_SUMMARY, node_dir);
        ms_log_err(MS_LOG_WARN, "cannot save the summary of the state", &err);
    }
    ms_file_close(fd);
    ms_file_close(dir_fd);
    return is_synced;
}

enum ms_disk_shortage node_dirs_shortage(const struct ms_config *config, int sys_errno)
{
    const char *log_dir =
        config->raft_log == MS_RAFT_LOG_ROCKSDB ? NODE_DIR_ROCKS_LOG : NODE_DIR_WAL;
    char path[MS_CONFIG_PATH_BYTES];

    /* With --wal-dir, the log is on another file system. */
    return node_dirs_path(config, log_dir, path, NULL) == MS_OK &&
                   ms_disk_shortage_of(sys_errno, path) == MS_DISK_INODES
               ? MS_DISK_INODES
               : ms_disk_shortage_of(sys_errno, config->node_dir);
}
