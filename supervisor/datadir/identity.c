/*
 * Parses and formats the identity file, and reconciles it with its copy.
 */
#include "supervisor/datadir/identity.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/decimal.h"
#include "common/base/log.h"
#include "common/node/identity_file.h"
#include "common/node/version.h"
#include "common/os/file.h"
#include "common/os/file_copy.h"
#include "supervisor/datadir/text_file.h"

#define DATA_ID_DIGITS 16

/* Reads the whole identity file as a string. Returns MS_ENOENT if the file does not exist. */
static int read_identity(int dir_fd, const char *node_dir,
                         char text[static MS_IDENTITY_FILE_BYTES_MAX], struct ms_err *err)
{
    ssize_t len;
    int fd;

    fd = ms_file_open(dir_fd, MS_IDENTITY_FILE_NAME, O_RDONLY | O_NOFOLLOW);
    if (fd < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno, "cannot open %s/%s",
                          node_dir, MS_IDENTITY_FILE_NAME);
    }
    len = ms_file_read_at(fd, text, MS_IDENTITY_FILE_BYTES_MAX, 0);
    if (len < 0) {
        int saved = errno;

        (void)close(fd);
        return ms_err_set(err, MS_EIO, saved, "cannot read %s/%s", node_dir, MS_IDENTITY_FILE_NAME);
    }
    (void)close(fd);
    if (len == MS_IDENTITY_FILE_BYTES_MAX || memchr(text, '\0', (size_t)len) != NULL) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s/%s is not an identity file", node_dir,
                          MS_IDENTITY_FILE_NAME);
    }
    text[len] = '\0';
    return MS_OK;
}

static bool parse_data_id(const char *text, uint64_t *out)
{
    if (strlen(text) != DATA_ID_DIGITS || strspn(text, "0123456789abcdef") != DATA_ID_DIGITS) {
        return false;
    }
    *out = strtoull(text, NULL, 16);
    return *out != 0;
}

static bool parse_word(const char *text, char *out, size_t out_bytes)
{
    size_t len = strlen(text);

    if (len == 0 || len >= out_bytes) {
        return false;
    }
    memcpy(out, text, len + 1);
    return true;
}

/* Parses one "name = value" line into *out. Returns false if the line is invalid. */
static bool parse_line(char *line, struct identity *out)
{
    char *separator = strstr(line, " = ");
    const char *value;

    if (separator == NULL) {
        return false;
    }
    *separator = '\0';
    value = separator + strlen(" = ");
    if (strcmp(line, "format") == 0) {
        return ms_decimal_parse(value, strlen(value), &out->format);
    }
    if (strcmp(line, "id") == 0) {
        out->has_id = true;
        return ms_decimal_parse(value, strlen(value), &out->id);
    }
    if (strcmp(line, "data-id") == 0) {
        return parse_data_id(value, &out->data_id);
    }
    if (strcmp(line, "storage") == 0) {
        return parse_word(value, out->storage, sizeof(out->storage));
    }
    if (strcmp(line, "raft-log") == 0) {
        return parse_word(value, out->raft_log, sizeof(out->raft_log));
    }
    if (strcmp(line, "used") == 0) {
        out->used = strcmp(value, "yes") == 0;
        return out->used;
    }
    return false;
}

static int parse_identity(char *text, const char *node_dir, struct identity *out,
                          struct ms_err *err)
{
    unsigned number = 0;
    char *rest = text;
    char *line;

    memset(out, 0, sizeof(*out));
    while ((line = strsep(&rest, "\n")) != NULL) {
        number++;
        if (line[0] != '\0' && !parse_line(line, out)) {
            return ms_err_set(err, MS_ECORRUPT, 0, "%s/%s line %u is invalid", node_dir,
                              MS_IDENTITY_FILE_NAME, number);
        }
        /*
         * Check the format number before reporting invalid lines. A newer release may have added
         * lines that this build cannot parse.
         */
        if (out->format > ms_version_cluster_max()) {
            return ms_version_check_cluster(out->format, node_dir, err);
        }
    }
    if (out->format == 0 || !out->has_id || out->data_id == 0 || out->storage[0] == '\0' ||
        out->raft_log[0] == '\0') {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s/%s is incomplete", node_dir,
                          MS_IDENTITY_FILE_NAME);
    }
    return MS_OK;
}

static void format_identity(const struct identity *identity,
                            char text[static MS_IDENTITY_FILE_BYTES_MAX])
{
    (void)snprintf(text, MS_IDENTITY_FILE_BYTES_MAX,
                   "format = %" PRIu64 "\nid = %" PRIu64 "\ndata-id = %0*" PRIx64
                   "\nstorage = %s\nraft-log = %s\n%s",
                   identity->format, identity->id, DATA_ID_DIGITS, identity->data_id,
                   identity->storage, identity->raft_log, identity->used ? "used = yes\n" : "");
}

static bool is_same(const struct identity *a, const struct identity *b)
{
    return a->format == b->format && a->id == b->id && a->data_id == b->data_id &&
           a->used == b->used && strcmp(a->storage, b->storage) == 0 &&
           strcmp(a->raft_log, b->raft_log) == 0;
}

/*
 * Returns true if two data ids were generated separately. They then differ in about 15 digits,
 * whereas corruption that leaves the file well-formed changes only a few.
 */
static bool are_unrelated(uint64_t a, uint64_t b)
{
    unsigned differing = 0;

    for (uint64_t rest = a ^ b; rest != 0; rest >>= 4) {
        differing += (rest & 0xf) != 0;
    }
    return differing > DATA_ID_DIGITS / 4;
}

/*
 * Returns true if the original's format is the copy's with one more bit set. Every release that can
 * raise the format in that way raises the copy's first.
 */
static bool is_flipped(uint64_t original, uint64_t copy)
{
    return original > copy && __builtin_popcountll(original ^ copy) == 1;
}

/* Merges a well-formed original into *copy. Returns false if the original is corrupt. */
static bool merge(const struct identity *original, struct identity *copy)
{
    if (are_unrelated(original->data_id, copy->data_id)) {
        *copy = *original;
        return true;
    }
    if (original->data_id != copy->data_id || is_flipped(original->format, copy->format) ||
        (original->id != copy->id && copy->id != 0 && (original->id != 0 || original->used)) ||
        strcmp(original->storage, copy->storage) != 0 ||
        strcmp(original->raft_log, copy->raft_log) != 0) {
        return false;
    }
    copy->format = original->format > copy->format ? original->format : copy->format;
    copy->id = copy->id != 0 ? copy->id : original->id;
    copy->used = copy->used || original->used;
    return true;
}

static int load_original(int dir_fd, const char *node_dir, struct identity *out, struct ms_err *err)
{
    char text[MS_IDENTITY_FILE_BYTES_MAX];

    MS_TRY(read_identity(dir_fd, node_dir, text, err));
    return parse_identity(text, node_dir, out, err);
}

static int load_copy(int dir_fd, const char *node_dir, struct identity *out, struct ms_err *err)
{
    char text[MS_IDENTITY_FILE_BYTES_MAX];

    MS_TRY(ms_file_copy_read(dir_fd, MS_IDENTITY_COPY_NAME, 0, text, sizeof(text)));
    return parse_identity(text, node_dir, out, err);
}

int identity_load(int dir_fd, const char *node_dir, struct identity_files *out, struct ms_err *err)
{
    struct identity original = {0};
    struct identity copy;
    struct ms_err cause = {.status = MS_OK};
    const int copy_rc = load_copy(dir_fd, node_dir, &copy, err);
    int rc;

    if (copy_rc == MS_EVERSION) {
        return copy_rc;
    }
    rc = load_original(dir_fd, node_dir, &original, &cause);
    *out = (struct identity_files){.identity = copy_rc == MS_OK ? copy : original,
                                   .is_copy_corrupt = copy_rc == MS_ECORRUPT};
    /* A later format, or a file that cannot be opened for lack of permission, is not corruption. */
    if (copy_rc != MS_OK || (rc == MS_EVERSION && !is_flipped(original.format, copy.format)) ||
        (rc == MS_EIO && cause.sys_errno != EIO)) {
        if (rc == MS_ECORRUPT) {
            return ms_err_set(err, rc, 0,
                              "%s, and it has no valid copy; replace this member, or recover its "
                              "data with `metastorectl restore --salvage`",
                              cause.text);
        }
        if (rc != MS_OK && err != NULL) {
            *err = cause;
        }
        return rc;
    }
    if (rc == MS_OK && merge(&original, &out->identity)) {
        out->are_current = is_same(&original, &copy);
    } else if (rc == MS_OK || rc == MS_EVERSION) {
        (void)ms_err_set(&out->corruption, MS_ECORRUPT, 0,
                         "%s/%s differs from its checksummed copy", node_dir,
                         MS_IDENTITY_FILE_NAME);
    } else {
        out->corruption = cause;
    }
    return MS_OK;
}

int identity_store(const char *node_dir, const struct identity *identity, struct ms_err *err)
{
    char text[MS_IDENTITY_FILE_BYTES_MAX];

    format_identity(identity, text);
    MS_TRY(text_file_write(node_dir, MS_IDENTITY_FILE_NAME, text, err));
    return text_file_write_copy(node_dir, MS_IDENTITY_FILE_NAME, text, 0, err);
}

int identity_repair(const char *node_dir, const struct identity_files *files, struct ms_err *err)
{
    struct ms_err cause;

    if (files->corruption.status != MS_OK) {
        text_file_keep_corrupt(node_dir, MS_IDENTITY_FILE_NAME, &files->corruption);
        return identity_store(node_dir, &files->identity, err);
    }
    if (!files->are_current && identity_store(node_dir, &files->identity, &cause) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot update the copy of the identity file", &cause);
    }
    return MS_OK;
}
