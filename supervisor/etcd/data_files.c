#include "supervisor/etcd/data_files.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "common/node/files.h"
#include "common/node/identity_file.h"
#include "common/os/dir.h"
#include "common/os/file.h"
#include "supervisor/datadir/layout.h"
#include "supervisor/datadir/wal_dir.h"

#define PATH_BYTES (MS_CONFIG_PATH_BYTES + 128)

/*
 * etcd takes this name for the last file of its log, because it ignores whatever follows the first
 * ".wal". It fails to read the file, which is a directory, and prints the name in its error.
 */
#define STALE_LOG_GUARD "ffffffffffffffff-0000000000000000.wal-is-stale-after-migration.wal"

/* Returns 0 if `name` exists in dir, and otherwise the errno value of the lookup. */
static int look_up(const char *dir, const char *name)
{
    char path[PATH_BYTES];
    struct stat st;

    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    return lstat(path, &st) == 0 ? 0 : errno;
}

static bool exists(const char *dir, const char *name)
{
    return look_up(dir, name) == 0;
}

/* Returns true if the directory `name` in dir has an entry that matches the shell pattern. */
static bool has_match(const char *dir, const char *name, const char *pattern)
{
    char path[PATH_BYTES];
    struct ms_dir entries;
    bool is_found = false;

    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    entries = ms_dir_open(AT_FDCWD, path);
    while (!is_found && ms_dir_next(&entries)) {
        is_found = fnmatch(pattern, entries.name, FNM_EXTMATCH) == 0;
    }
    return ms_dir_close(&entries, MS_OK, path, NULL) == MS_OK && is_found;
}

/*
 * Returns true if the directory `member` has a database of etcd. A file that was copied to that
 * path may have ended up inside the empty directory that metastore keeps there.
 */
static bool has_database(const char *member)
{
    return exists(member, MS_NODE_DIR_ETCD_GUARD) &&
           (!exists(member, MS_NODE_DIR_ETCD_GUARD "/.") ||
            has_match(member, MS_NODE_DIR_ETCD_GUARD, "*"));
}

/*
 * If `dir` contains any etcd data, returns the path at which etcd's database belongs, relative to
 * `dir`. No file needs to exist at that path. Returns NULL if `dir` contains no etcd data.
 */
static const char *find_database(const char *dir)
{
    char member[PATH_BYTES];
    char node_dir[MS_CONFIG_PATH_BYTES];
    struct stat st;

    /*
     * Assume that an unreadable directory `member` holds etcd's data. etcd makes that directory
     * private, so other users cannot look inside.
     */
    (void)snprintf(member, sizeof(member), "%s/member", dir);
    if (lstat(member, &st) == 0 && !S_ISREG(st.st_mode) &&
        faccessat(AT_FDCWD, member, R_OK | X_OK, AT_EACCESS) != 0) {
        return "member/snap/db";
    }
    if (has_database(dir)) {
        return "snap/db"; /* dir is etcd's directory "member" */
    }
    if (layout_node_dir(dir, node_dir) != dir) {
        return has_database(node_dir) || has_match(node_dir, "wal", WAL_DIR_ETCD_PATTERN)
                   ? "member/snap/db"
                   : NULL;
    }
    /*
     * Anything in `member` counts as etcd's data, except metastore's own log
     * (member/wal/metastore-*). etcd's log files can also be in `wal`, if etcd ran with --wal-dir.
     */
    return has_match(dir, "member", "!(wal|lost+found)") ||
                   has_match(dir, "member/wal", "!(metastore-*)") ||
                   has_match(dir, "wal", WAL_DIR_ETCD_PATTERN)
               ? "member/snap/db"
               : NULL;
}

bool etcd_data_files_exist(const char *dir)
{
    return find_database(dir) != NULL;
}

/* Prints a space and a word, which is quoted for the shell if necessary. */
__attribute__((format(printf, 2, 3))) static void print_word(FILE *out, const char *format, ...)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=,.:/@";
    char word[MS_CONFIG_CLUSTER_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(word, sizeof(word), format, arguments);
    va_end(arguments);
    if (word[strspn(word, plain)] == '\0') {
        (void)fprintf(out, " %s", word);
        return;
    }
    (void)fputs(" '", out);
    for (const char *c = word; *c != '\0'; c++) {
        (void)fprintf(out, *c == '\'' ? "'\\'%c" : "%c", *c);
    }
    (void)fputc('\'', out);
}

static void print_option(FILE *out, const char *name, const char *value)
{
    if (value[0] != '\0') {
        (void)fprintf(out, " --%s", name);
        print_word(out, "%s", value);
    }
}

static bool is_restorable(const char *dir, const char *database)
{
    return look_up(dir, database) != ENOENT && !has_match(dir, database, "*");
}

static void print_restore_command(const struct ms_config *config, const char *dir,
                                  const char *database, FILE *out)
{
    (void)fputs("    metastorectl restore", out);
    if (is_restorable(dir, database)) {
        print_word(out, "%s/%s", dir, database);
    } else {
        print_word(out, "SNAPSHOT");
    }
    /*
     * Pass --wal-dir on as --etcd-wal-dir, unless etcd's log files are in member/wal and not in
     * --wal-dir.
     */
    if (config->wal_dir[0] != '\0' && (has_match(config->wal_dir, ".", WAL_DIR_ETCD_PATTERN) ||
                                       !has_match(dir, "member/wal", WAL_DIR_ETCD_PATTERN))) {
        print_option(out, "etcd-wal-dir", config->wal_dir);
    }
    (void)fputs(!config->finds_id && strcmp(dir, config->top_dir) == 0 ? " --node-dir"
                                                                       : " --data-dir",
                out);
    print_word(out, "%s.metastore", dir);
    if (config->finds_id) {
        print_option(out, "name", config->name);
        print_option(out, "initial-advertise-peer-urls", config->advertise_peer_urls);
        print_option(out, "initial-cluster", config->initial_cluster);
    } else {
        (void)fprintf(out, " --id %" PRIu64, config->id);
        print_option(out, "cluster", config->cluster);
    }
    print_option(out, "token", config->cluster_token);
    print_option(out, "storage", config->storage == MS_STORAGE_ROCKSDB ? "rocksdb" : "memory");
    print_option(out, "raft-log", config->raft_log == MS_RAFT_LOG_ROCKSDB ? "rocksdb" : "");
}

static void print_remedy(const struct ms_config *config, const char *dir, const char *database,
                         FILE *out)
{
    struct ms_config listed = *config;
    struct ms_err err;

    if (ms_initial_cluster_discover(&listed, &err) != MS_OK) {
        (void)fprintf(out, "%s. Add --initial-cluster to the command below.\n", err.text);
    }
    (void)fprintf(out, "cannot start: %s holds data in etcd's format. Nothing was changed.\n", dir);
    if (exists(config->node_dir, MS_IDENTITY_FILE_NAME)) {
        (void)fprintf(out,
                      "%s also holds data of metastore. To use that data, move etcd's files out "
                      "of the directory.\n",
                      config->node_dir);
    }
    (void)fprintf(out, "To convert etcd's data, stop all members of the cluster and run%s:\n\n",
                  is_restorable(dir, database)
                      ? ""
                      : " the following, with a snapshot of etcd in place of "
                        "SNAPSHOT, because the database file is missing");
    print_restore_command(&listed, dir, database, out);
    (void)fputs(
        "\n\nIn a cluster, restore every member from the same data: copy the data directory and the WAL of the member that was stopped last to the other machines. Give every member the same list of all current members. If the list above is out of date, the restore prints the current one. Then put the new directory in place of the old "
        "one, and start again:\n\n    chown -R --reference",
        out);
    print_word(out, "%s", dir);
    print_word(out, "%s.metastore", dir);
    (void)fputs(" && mv -T", out);
    print_word(out, "%s", dir);
    print_word(out, "%s.before-metastore", dir);
    (void)fputs(" && mv -T", out);
    print_word(out, "%s.metastore", dir);
    print_word(out, "%s", dir);
    (void)fputs("\n\nSee the guide \"Migrating from etcd\".\n", out);
}

/* Returns true, and prints why, if `member` was copied into dir without all of the node's files. */
static bool report_partial_copy(const char *dir, FILE *out)
{
    char member[MS_CONFIG_PATH_BYTES + sizeof(MS_NODE_ETCD_MEMBER)];
    struct stat st;

    (void)snprintf(member, sizeof(member), "%s/" MS_NODE_ETCD_MEMBER, dir);
    if (exists(dir, "lock") || stat(member, &st) != 0) {
        return false;
    }
    if (S_ISREG(st.st_mode)) {
        (void)fprintf(out,
                      "cannot start: %s is only a marker file and holds no data. The data was in "
                      "the other files of the data directory that it came from. Copy that whole "
                      "directory, or delete %s to start with an empty store.\n",
                      member, member);
        return true;
    }
    if (exists(member, MS_NODE_DIR_ETCD_GUARD "/.") && !exists(member, MS_IDENTITY_FILE_NAME) &&
        !exists(member, "lock") && !exists(member, DATADIR_RESTORE_NAME)) {
        (void)fprintf(out,
                      "cannot start: %s holds only a part of a member's files. Copy the whole "
                      "directory, or delete it to start with an empty store.\n",
                      member);
        return true;
    }
    return false;
}

/* Returns true, and prints why, if `member` was deleted or replaced although the data is in dir. */
static bool report_changed_marker(const char *dir, bool is_etcd, FILE *out)
{
    char member[PATH_BYTES];

    (void)snprintf(member, sizeof(member), "%s/" MS_NODE_ETCD_MEMBER, dir);
    if (exists(dir, MS_NODE_ETCD_MEMBER "/" MS_IDENTITY_FILE_NAME)) {
        (void)fprintf(out,
                      "cannot start: both %s and %s hold a member's data. Move away the files of "
                      "the one that you do not want to use.\n",
                      dir, member);
        return true;
    }
    /* A node that has run with etcd's command line has all three files. */
    if (is_etcd && look_up(dir, MS_NODE_ETCD_MEMBER) == ENOENT && exists(dir, "members") &&
        exists(dir, MS_NODE_FILE_EVENTS)) {
        (void)fprintf(out,
                      "cannot start: %s is missing, but the member's data is still there, because "
                      "it is kept directly in %s. To discard the data, empty that directory. To "
                      "keep it, run: touch %s\n",
                      member, dir, member);
        return true;
    }
    return false;
}

bool etcd_data_files_report(const struct ms_config *config, bool is_etcd, FILE *out)
{
    char dir[MS_CONFIG_PATH_BYTES];
    char number[32];
    const char *database;
    char *slash;

    if (exists(config->top_dir, MS_IDENTITY_FILE_NAME)
            ? report_changed_marker(config->top_dir, is_etcd, out)
            : report_partial_copy(config->top_dir, out)) {
        return true;
    }
    memcpy(dir, config->top_dir, sizeof(dir));
    database = find_database(dir);
    slash = strrchr(dir, '/');
    (void)snprintf(number, sizeof(number), "/%" PRIu64, config->id);
    /* With --id, the node's directory is DATA_DIR/ID. Look for `member` in DATA_DIR too. */
    if (database == NULL && !config->finds_id && slash != NULL && strcmp(slash, number) == 0) {
        *slash = '\0';
        database = find_database(dir);
    }
    if (database != NULL) {
        print_remedy(config, dir, database, out);
    }
    return database != NULL;
}

/* ---- keeping etcd out ------------------------------------------------------------------------ */

/* Durably creates the directory `name` in `parent`, unless it exists. Sets errno on failure. */
static bool create_guard(int dir_fd, const char *parent, const char *name)
{
    /* In the node's directory, a link could have been made by storaged. */
    const int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC | (dir_fd == AT_FDCWD ? 0 : O_NOFOLLOW);
    const int fd = openat(dir_fd, parent, flags);
    const bool is_done =
        fd >= 0 && (mkdirat(fd, name, 0700) == 0 ? fsync(fd) == 0 : errno == EEXIST);

    ms_file_close(fd);
    return is_done;
}

static bool create_member_file(int dir_fd)
{
    static const char text[] =
        "This file holds no data. The data of metastore is in the other files of this directory, and\n"
        "etcd cannot read it. This file keeps etcd from starting here with an empty store. To return\n"
        "to etcd, see the guide \"Migrating from etcd\".\n";
    const int fd =
        openat(dir_fd, MS_NODE_ETCD_MEMBER, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const bool is_done =
        fd < 0 ? errno == EEXIST
               : ms_file_write_at(fd, text, sizeof(text) - 1, 0) && fsync(dir_fd) == 0;

    ms_file_close(fd);
    return is_done;
}

static bool block_data_dir(const struct ms_config *config, bool is_etcd, int dir_fd)
{
    if (layout_is_nested(config)) {
        return create_guard(dir_fd, ".", MS_NODE_DIR_SNAPSHOTS) &&
               create_guard(dir_fd, MS_NODE_DIR_SNAPSHOTS, MS_NODE_ETCD_DATABASE);
    }
    if (!is_etcd) {
        return true;
    }
    ms_log(MS_LOG_WARN,
           "the data is not in the subdirectory member, as it is with etcd; copy or delete only "
           "the whole data directory",
           MS_F_STR("data_dir", config->node_dir));
    /* With --wal-dir DATA_DIR/member/wal, etcd would replace that directory and the log in it. */
    return exists(config->node_dir, "member/wal")
               ? create_guard(dir_fd, "member/wal", "metastore-guard.wal")
               : create_member_file(dir_fd);
}

void etcd_data_files_block(const struct ms_config *config, bool is_etcd, int dir_fd)
{
    if (!block_data_dir(config, is_etcd, dir_fd)) {
        ms_log(MS_LOG_WARN, "cannot write the file that keeps etcd from using this data directory",
               MS_F_STR("error", strerror(errno)));
    }
    if (config->wal_dir[0] != '\0' && has_match(config->wal_dir, ".", WAL_DIR_ETCD_PATTERN) &&
        !create_guard(AT_FDCWD, config->wal_dir, STALE_LOG_GUARD)) {
        ms_log(MS_LOG_WARN, "cannot mark the old log of etcd as stale; never start etcd on it",
               MS_F_STR("wal_dir", config->wal_dir), MS_F_STR("error", strerror(errno)));
    }
}
