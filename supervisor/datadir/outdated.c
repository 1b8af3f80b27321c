#include "supervisor/datadir/outdated.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include "common/decimal.h"
#include "common/file.h"
#include "supervisor/datadir/text_file.h"

#define TEXT_BYTES 32

int outdated_write(const char *node_dir, uint64_t data_id, struct ms_err *err)
{
    char text[TEXT_BYTES];

    (void)snprintf(text, sizeof(text), "%" PRIu64 "\n", data_id);
    return text_file_write(node_dir, OUTDATED_FILE_NAME, text, err);
}

int outdated_check(const char *node_dir, uint64_t data_id, struct ms_err *err)
{
    char path[PATH_MAX];
    char text[TEXT_BYTES];
    ssize_t len_bytes;
    uint64_t marked;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/" OUTDATED_FILE_NAME, node_dir);
    fd = ms_file_open(AT_FDCWD, path, O_RDONLY);
    if (fd < 0 && errno == ENOENT) {
        return MS_OK;
    }
    len_bytes = fd >= 0 ? ms_file_read(fd, text, sizeof(text)) : -1;
    ms_file_close(fd);
    if (len_bytes > 1 && ms_decimal_parse(text, (size_t)len_bytes - 1, &marked) &&
        marked != data_id) {
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "%s records that this directory is an older copy, or has lost synced writes; "
                      "remove the member, add it again, and start it with an empty data directory",
                      path);
}
