#include "supervisor/datadir/members_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/base/decimal.h"
#include "common/base/log.h"
#include "common/os/file.h"
#include "common/os/file_copy.h"
#include "supervisor/datadir/datadir.h"
#include "supervisor/datadir/text_file.h"

#define FILE_NAME  "members"
#define TEXT_BYTES (MS_CONFIG_CLUSTER_BYTES + MS_CONFIG_ADDR_BYTES + 128 + MS_FILE_COPY_LINE_BYTES)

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

/* The contents of the file and of its copy. */
struct contents {
    char text[TEXT_BYTES]; /* From the copy if that is valid, and otherwise from the original. */
    int copy_status;
    struct ms_err corruption; /* Set if the original differs from a valid copy. */
};

/*
 * Returns the seed of the copy's checksum, which is the data id. Release 0.2.0 does not update the
 * copy, but it changes the file only together with the data id, which invalidates the copy.
 */
static uint64_t seed_of(const char *node_dir)
{
    struct datadir_info info;

    return datadir_peek(node_dir, &info, NULL) == MS_OK ? info.data_id : 0;
}

static int load(const char *node_dir, struct contents *out, struct ms_err *err)
{
    char original[TEXT_BYTES] = "";
    char path[PATH_MAX];
    struct ms_err cause = {.status = MS_OK};
    int fd;

    (void)snprintf(path, sizeof(path), "%s/" FILE_NAME MS_FILE_COPY_SUFFIX, node_dir);
    out->copy_status = ms_file_copy_read(AT_FDCWD, path, seed_of(node_dir), out->text, TEXT_BYTES);
    out->corruption.status = MS_OK;
    (void)snprintf(path, sizeof(path), "%s/" FILE_NAME, node_dir);
    fd = ms_file_open(AT_FDCWD, path, O_RDONLY | O_NOFOLLOW);
    if (fd < 0 || ms_file_read_at(fd, original, TEXT_BYTES - MS_FILE_COPY_LINE_BYTES - 1, 0) < 0) {
        (void)ms_err_set(&cause, errno == ENOENT ? MS_ENOENT : MS_EIO, errno, "cannot read %s",
                         path);
    }
    ms_file_close(fd);
    if (out->copy_status != MS_OK) {
        memcpy(out->text, original, sizeof(original));
        if (cause.status != MS_OK && err != NULL) {
            *err = cause;
        }
        return cause.status;
    }
    if (cause.status != MS_OK) {
        out->corruption = cause;
    } else if (strcmp(original, out->text) != 0) {
        (void)ms_err_set(&out->corruption, MS_ECORRUPT, 0, "%s differs from its checksummed copy",
                         path);
    }
    return MS_OK;
}

/* Parses contents->text without changing it. */
static int decode(const struct contents *contents, const char *node_dir, struct ms_config *config,
                  struct ms_err *err)
{
    char text[TEXT_BYTES];

    memcpy(text, contents->text, sizeof(text));
    return parse(text, config)
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0,
                            "%s/" FILE_NAME " is invalid; if this node has joined its cluster, "
                            "delete the file",
                            node_dir);
}

int members_file_read(struct ms_config *config, struct ms_err *err)
{
    struct contents contents;

    MS_TRY(load(config->node_dir, &contents, err));
    return decode(&contents, config->node_dir, config, err);
}

/* Loads and validates the file. A missing file yields MS_ENOENT. */
static int load_valid(const char *node_dir, struct contents *out, struct ms_err *err)
{
    struct ms_config config = {.finds_id = 1};

    MS_TRY(load(node_dir, out, err));
    return decode(out, node_dir, &config, err);
}

int members_file_check(const char *node_dir, struct ms_err *err)
{
    struct contents contents;

    MS_TRY(load_valid(node_dir, &contents, err));
    if (contents.corruption.status != MS_OK) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s; the next startup restores it from the copy",
                          contents.corruption.text);
    }
    return MS_OK;
}

void members_file_repair(const char *node_dir)
{
    struct contents contents;
    struct ms_err err;
    int rc = MS_OK;

    if (load_valid(node_dir, &contents, NULL) != MS_OK) {
        return; /* members_file_read() reports the error if the node needs the file. */
    }
    if (contents.copy_status != MS_OK) {
        rc = text_file_write_copy(node_dir, FILE_NAME, contents.text, seed_of(node_dir), &err);
    } else if (contents.corruption.status != MS_OK) {
        text_file_keep_corrupt(node_dir, FILE_NAME, &contents.corruption);
        rc = text_file_write(node_dir, FILE_NAME, contents.text, &err);
    }
    if (rc != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot make the members file and its copy agree", &err);
    }
}

int members_file_write(const struct ms_config *config, struct ms_err *err)
{
    char path[PATH_MAX];
    char text[TEXT_BYTES];

    /* After a crash, a copy of the old contents would undo this write. */
    (void)snprintf(path, sizeof(path), "%s/" FILE_NAME MS_FILE_COPY_SUFFIX, config->node_dir);
    if (remove(path) != 0 && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot remove %s", path);
    }
    (void)snprintf(text, sizeof(text),
                   "members = %s\njoin = %" PRIu32 "\njoin-index = %" PRIu64 "\ntoken = %s\n",
                   config->members, config->join, config->join_index, config->cluster_token);
    MS_TRY(text_file_write(config->node_dir, FILE_NAME, text, err));
    return text_file_write_copy(config->node_dir, FILE_NAME, text, seed_of(config->node_dir), err);
}
