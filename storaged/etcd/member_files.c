/*
 * Derives the paths of an etcd member's files, and searches its v2 snapshots for keys.
 */
#include "storaged/etcd/member_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/os/file.h"

#define DATABASE_SUFFIX "/snap/db"

/*
 * In a v2 snapshot, the JSON of every key contains this text. A value cannot match, because the
 * quotes in a value are escaped.
 */
#define V2_KEY_TEXT "\"Path\":\"/1/"

#define CHUNK_BYTES 65536

/* Joins two parts of a path. Returns false if the result is too long. */
static bool join(char out[PATH_MAX], const char *first, const char *second)
{
    const int len = snprintf(out, PATH_MAX, "%s%s", first, second);

    return len >= 0 && len < PATH_MAX;
}

static bool exists(const char *dir, const char *suffix)
{
    char path[PATH_MAX];
    struct stat st;

    return join(path, dir, suffix) && stat(path, &st) == 0;
}

/* If `database` has the path of a member's database, sets the paths of the member's directories. */
static bool find_member(const char *database, struct etcd_member_files *out)
{
    const size_t len_bytes = strlen(database);
    char member[PATH_MAX];

    if (len_bytes < strlen(DATABASE_SUFFIX) ||
        strcmp(database + len_bytes - strlen(DATABASE_SUFFIX), DATABASE_SUFFIX) != 0) {
        return false;
    }
    (void)snprintf(member, sizeof(member), "%.*s", (int)(len_bytes - strlen(DATABASE_SUFFIX)),
                   database);
    return join(out->snap_dir, member, "/snap") && join(out->wal_dir, member, "/wal");
}

/* Returns the path of the database relative to the directory `dir`, or NULL. */
static const char *find_database(const char *dir)
{
    /* metastore's data has a file named `identity`, or a directory in place of the database. */
    if (exists(dir, "/identity") || exists(dir, "/member/identity") ||
        exists(dir, DATABASE_SUFFIX "/.") || exists(dir, "/member" DATABASE_SUFFIX "/.")) {
        return NULL;
    }
    if (exists(dir, "/member/snap") || exists(dir, "/member/wal")) {
        return "/member" DATABASE_SUFFIX;
    }
    if (exists(dir, DATABASE_SUFFIX)) {
        return DATABASE_SUFFIX;
    }
    return exists(dir, "/db") && exists(dir, "/../snap/db") ? "/db" : NULL;
}

bool etcd_member_files_find(const char *path, struct etcd_member_files *out)
{
    char resolved[PATH_MAX];
    const char *suffix = "";
    struct stat st;

    memset(out, 0, sizeof(*out));
    out->is_dir = stat(path, &st) == 0 && S_ISDIR(st.st_mode);
    if (out->is_dir) {
        suffix = find_database(path);
    }
    if (suffix == NULL || !join(out->database, path, suffix)) {
        return false;
    }
    if (!find_member(out->database, out) && realpath(out->database, resolved) != NULL) {
        (void)find_member(resolved, out);
    }
    return true;
}

static int is_v2_snapshot(const struct dirent *entry)
{
    const char *extension = strrchr(entry->d_name, '.');

    return extension != NULL && strcmp(extension, ".snap") == 0;
}

static int search_file(const char *path, bool *has_keys, struct ms_err *err)
{
    const int fd = ms_file_open(AT_FDCWD, path, O_RDONLY);
    char chunk[CHUNK_BYTES];
    ssize_t got = fd < 0 ? -1 : CHUNK_BYTES;
    int rc = MS_OK;

    /* The chunks overlap, so that a match across a chunk boundary is also found. */
    for (off_t at = 0; got == CHUNK_BYTES && !*has_keys; at += CHUNK_BYTES - sizeof(V2_KEY_TEXT)) {
        got = ms_file_read_at(fd, chunk, sizeof(chunk), at);
        *has_keys = got > 0 && memmem(chunk, (size_t)got, V2_KEY_TEXT, strlen(V2_KEY_TEXT)) != NULL;
    }
    if (got < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read %s", path);
    }
    ms_file_close(fd);
    return rc;
}

int etcd_member_files_find_v2_keys(const char *snap_dir, bool *has_keys, struct ms_err *err)
{
    struct dirent **entries = NULL;
    const int count = scandir(snap_dir, &entries, is_v2_snapshot, alphasort);
    char path[PATH_MAX];
    int rc = MS_OK;

    if (count < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read directory %s", snap_dir);
    }
    if (count > 0) {
        (void)snprintf(path, sizeof(path), "%s/%s", snap_dir, entries[count - 1]->d_name);
        rc = search_file(path, has_keys, err);
    }
    for (int i = 0; i < count; i++) {
        free(entries[i]);
    }
    free(entries);
    return rc;
}
