#include "supervisor/etcd/data_files.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/dir.h"
#include "common/file.h"
#include "common/identity_file.h"
#include "common/log.h"
#include "common/node_files.h"
#include "supervisor/datadir/wal_dir.h"

#define PATH_BYTES (MS_CONFIG_PATH_BYTES + 64)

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
 * If `dir` contains any etcd data, returns the path at which etcd's database belongs, relative to
 * `dir`. No file needs to exist at that path. Returns NULL if `dir` contains no etcd data.
 */
static const char *find_database(const char *dir)
{
    char member[PATH_BYTES];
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
    if (exists(dir, "snap/db")) {
        return "snap/db"; /* dir is etcd's directory "member" */
    }
    /*
     * Anything in `member` counts as etcd's data, except metastore's own log
     * (member/wal/metastore-*). etcd's log files can also be in `wal`, if etcd ran with --wal-dir.
     */
    return has_match(dir, "member", "!(wal)") || has_match(dir, "member/wal", "!(metastore-*)") ||
                   has_match(dir, "wal", WAL_DIR_ETCD_PATTERN)
               ? "member/snap/db"
               : NULL;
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

static void print_restore_command(const struct ms_config *config, const char *dir,
                                  const char *database, FILE *out)
{
    (void)fputs("    metastorectl restore", out);
    if (look_up(dir, database) != ENOENT) {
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
    (void)fputs(strcmp(dir, config->node_dir) == 0 ? " --node-dir" : " --data-dir", out);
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
    (void)fprintf(out, "cannot start: %s holds data in etcd's format. Nothing was changed.\n", dir);
    if (exists(config->node_dir, MS_IDENTITY_FILE_NAME)) {
        (void)fprintf(out,
                      "%s also holds data of metastore. To use that data, move etcd's files out "
                      "of the directory.\n",
                      config->node_dir);
    }
    (void)fprintf(out, "To convert etcd's data, stop all members of the cluster and run%s:\n\n",
                  look_up(dir, database) != ENOENT
                      ? ""
                      : " the following, with a snapshot of etcd in place of "
                        "SNAPSHOT, because the database file is missing");
    print_restore_command(config, dir, database, out);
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

bool etcd_data_files_report(const struct ms_config *config, FILE *out)
{
    char dir[MS_CONFIG_PATH_BYTES];
    char number[32];
    const char *database = find_database(config->node_dir);
    char *slash;

    memcpy(dir, config->node_dir, sizeof(dir));
    slash = strrchr(dir, '/');
    (void)snprintf(number, sizeof(number), "/%" PRIu64, config->id);
    /* With --id, the node's directory is DATA_DIR/ID. Look for etcd's files in DATA_DIR too. */
    if (database == NULL && !config->finds_id && slash != NULL && strcmp(slash, number) == 0) {
        *slash = '\0';
        database = find_database(dir);
    }
    if (database != NULL) {
        print_remedy(config, dir, database, out);
    }
    return database != NULL;
}

void etcd_data_files_block(int dir_fd)
{
    static const char text[] =
        "This directory holds data of metastore, which etcd cannot read. This file keeps etcd from\n"
        "starting here with an empty store. To return to etcd, see the guide \"Migrating from etcd\".\n";
    const int fd =
        openat(dir_fd, MS_NODE_FILE_ETCD_GUARD, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    if (fd < 0 ? errno != EEXIST
               : !ms_file_write_at(fd, text, sizeof(text) - 1, 0) || fsync(dir_fd) != 0) {
        ms_log(MS_LOG_WARN, "cannot write the file that keeps etcd from using this data directory",
               MS_F_STR("file", MS_NODE_FILE_ETCD_GUARD), MS_F_STR("error", strerror(errno)));
    }
    ms_file_close(fd);
}
