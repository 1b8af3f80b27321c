#include "supervisor/datadir/outdated.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "supervisor/datadir/text_file.h"

#define TEXT_BYTES (32 + MS_FILE_COPY_LINE_BYTES)

static void format_id(uint64_t data_id, char text[static TEXT_BYTES])
{
    (void)snprintf(text, TEXT_BYTES, "%" PRIu64 "\n", data_id);
}

int outdated_write(const char *node_dir, uint64_t data_id, struct ms_err *err)
{
    char text[TEXT_BYTES];

    format_id(data_id, text);
    /* This appends the checksum line to the text, so that both files have it. */
    MS_TRY(text_file_write_copy(node_dir, OUTDATED_FILE_NAME, text, 0, err));
    return text_file_write(node_dir, OUTDATED_FILE_NAME, text, err);
}

static int check_file(const char *node_dir, const char *name, uint64_t data_id, struct ms_err *err)
{
    char path[PATH_MAX];
    char expected[TEXT_BYTES];
    char text[TEXT_BYTES];
    int rc;

    (void)snprintf(path, sizeof(path), "%s/%s", node_dir, name);
    format_id(data_id, expected);
    rc = ms_file_copy_read(AT_FDCWD, path, 0, text, sizeof(text));
    if (rc == MS_ENOENT || (rc == MS_OK && strcmp(text, expected) != 0)) {
        return MS_OK;
    }
    if (rc != MS_OK && access(path, F_OK) != 0) {
        return errno == ENOENT ? MS_OK : ms_err_set(err, MS_EIO, errno, "cannot access %s", path);
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "%s records that this directory is an older copy, or has lost synced writes; "
                      "run \"metastorectl member replace\" on another member",
                      path);
}

int outdated_check(const char *node_dir, uint64_t data_id, struct ms_err *err)
{
    MS_TRY(check_file(node_dir, OUTDATED_FILE_NAME, data_id, err));
    return check_file(node_dir, OUTDATED_COPY_NAME, data_id, err);
}
