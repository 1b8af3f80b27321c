#include "supervisor/datadir/members_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/decimal.h"
#include "common/file.h"
#include "supervisor/datadir/datadir.h"

#define FILE_NAME  "members"
#define TEXT_BYTES (MS_CONFIG_CLUSTER_BYTES + MS_CONFIG_ADDR_BYTES + 128)

/* Consumes the next line, which must start with `prefix`, and copies the rest of it to dst. */
static bool take_line(char **text, const char *prefix, char *dst, size_t dst_bytes)
{
    const char *line = strsep(text, "\n");

    if (*text == NULL || strncmp(line, prefix, strlen(prefix)) != 0 ||
        strlen(line) - strlen(prefix) >= dst_bytes) {
        return false;
    }
    line += strlen(prefix);
    memset(dst, 0, dst_bytes);
    memcpy(dst, line, strlen(line) + 1);
    return true;
}

static bool take_number(char **text, const char *prefix, uint64_t *out)
{
    char digits[24];

    return take_line(text, prefix, digits, sizeof(digits)) &&
           ms_decimal_parse(digits, strlen(digits), out);
}

static bool parse(char *text, struct ms_config *config)
{
    struct ms_config_member member;
    uint64_t join = 0;
    bool is_valid =
        take_line(&text, "members = ", config->members, sizeof(config->members)) &&
        take_number(&text, "join = ", &join) &&
        take_number(&text, "join-index = ", &config->join_index) &&
        take_line(&text, "token = ", config->cluster_token, sizeof(config->cluster_token));

    config->join = join != 0;
    for (uint64_t i = 0; is_valid && i < ms_config_cluster_size(config); i++) {
        is_valid = ms_config_member_at(config, i, &member) == MS_OK;
    }
    return is_valid;
}

int members_file_read(struct ms_config *config, struct ms_err *err)
{
    char path[PATH_MAX];
    char text[TEXT_BYTES] = "";
    int rc = MS_OK;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/" FILE_NAME, config->node_dir);
    fd = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    if (fd < 0 || ms_file_read_at(fd, text, sizeof(text) - 1, 0) < 0) {
        rc = ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno, "cannot read %s", path);
    } else if (!parse(text, config)) {
        rc =
            ms_err_set(err, MS_ECORRUPT, 0,
                       "%s is invalid; if this node has joined its cluster, delete the file", path);
    }
    ms_file_close(fd);
    return rc;
}

int members_file_write(const struct ms_config *config, struct ms_err *err)
{
    char path[PATH_MAX];
    char temporary[PATH_MAX];
    char text[TEXT_BYTES];
    const int len =
        snprintf(text, sizeof(text),
                 "members = %s\njoin = %" PRIu32 "\njoin-index = %" PRIu64 "\ntoken = %s\n",
                 config->members, config->join, config->join_index, config->cluster_token);
    int rc = MS_OK;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/" FILE_NAME, config->node_dir);
    (void)snprintf(temporary, sizeof(temporary), "%s/" FILE_NAME ".new", config->node_dir);
    fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0 || !ms_file_write_at(fd, text, (size_t)len, 0) || fsync(fd) != 0 ||
        rename(temporary, path) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot write %s", path);
    }
    ms_file_close(fd);
    return rc == MS_OK ? datadir_sync(config->node_dir, err) : rc;
}
