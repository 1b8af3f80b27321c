/*
 * Tests for creating, locking and identifying the data directory.
 */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <ftw.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/node/identity_file.h"
#include "common/node/version.h"
#include "supervisor/datadir/datadir.h"

static char base[256];
static struct ms_config config;

static int remove_one(const char *path, const struct stat *found, int type, struct FTW *walk)
{
    (void)found;
    (void)type;
    (void)walk;
    return remove(path);
}

static void set_up(void)
{
    const char *tmp = getenv("TMPDIR");

    (void)snprintf(base, sizeof(base), "%s/datadir_test.XXXXXX", tmp != NULL ? tmp : "/tmp");
    cr_assert_not_null(mkdtemp(base));
    memset(&config, 0, sizeof(config));
    config.id = 3;
    (void)snprintf(config.node_dir, sizeof(config.node_dir), "%s/a/b/3", base);
}

static void clean_up(void)
{
    (void)nftw(base, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

static const char *path_of(const char *name)
{
    static char path[MS_CONFIG_PATH_BYTES + 32];

    (void)snprintf(path, sizeof(path), "%s/%s", config.node_dir, name);
    return path;
}

static void write_file(const char *name, const char *text, size_t len_bytes)
{
    FILE *file = fopen(path_of(name), "w");

    cr_assert_not_null(file);
    cr_assert_eq(fwrite(text, 1, len_bytes, file), len_bytes);
    (void)fclose(file);
}

/* Returns the contents of a file, which stay valid until the next call. */
static const char *read_file(const char *name)
{
    static char text[MS_IDENTITY_FILE_BYTES_MAX];
    FILE *file = fopen(path_of(name), "r");

    cr_assert_not_null(file);
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    (void)fclose(file);
    return text;
}

/* Writes an identity file without a copy, as release 0.2.0 does. */
static void write_identity(const char *text)
{
    (void)unlink(path_of(MS_IDENTITY_COPY_NAME));
    write_file("identity", text, strlen(text));
}

static void make(void)
{
    struct datadir d;
    struct ms_err err = {0};

    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    datadir_close(&d);
}

static void expect_error(int status, const char *part)
{
    struct datadir d;
    struct ms_err err = {0};

    cr_assert_eq(datadir_open(&config, &d, &err), status, "%s", err.text);
    cr_assert_not_null(strstr(err.text, part), "\"%s\" lacks \"%s\"", err.text, part);
}

TestSuite(datadir, .init = set_up, .fini = clean_up);

Test(datadir, is_created_with_parents_and_mode_0700)
{
    struct stat found;

    make();
    cr_assert_eq(stat(config.node_dir, &found), 0);
    cr_assert_eq(found.st_mode & 0777, 0700);
    make(); /* Opening an existing directory also succeeds. */
}

/* A recreated data directory gets a new unique id, even if it has the same path as before. */
Test(datadir, data_id_is_stable_until_recreated)
{
    char path[MS_CONFIG_PATH_BYTES + 16];
    struct datadir d;
    struct ms_err err = {0};
    uint64_t first;

    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    first = d.data_id;
    cr_assert_neq(first, 0);
    datadir_close(&d);
    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    cr_assert_eq(d.data_id, first);
    datadir_close(&d);
    (void)snprintf(path, sizeof(path), "%s/identity", config.node_dir);
    cr_assert_eq(unlink(path), 0);
    cr_assert_eq(unlink(path_of(MS_IDENTITY_COPY_NAME)), 0);
    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    cr_assert_neq(d.data_id, first);
    datadir_close(&d);
}

Test(datadir, second_open_fails_and_names_holder_pid)
{
    struct datadir d;
    struct ms_err err = {0};
    char part[64];

    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    (void)snprintf(part, sizeof(part), "is locked by pid %d", (int)getpid());
    expect_error(MS_EBUSY, part);
    expect_error(MS_EBUSY, config.node_dir);
    datadir_close(&d);
    make();
}

Test(datadir, config_mismatch_reports_both_values)
{
    make();
    config.id = 4;
    expect_error(MS_EINVAL, "belongs to --id 3, not to --id 4");
    config.id = 3;
    config.storage = MS_STORAGE_ROCKSDB;
    expect_error(MS_EINVAL, "created with --storage memory, not rocksdb");
    config.storage = MS_STORAGE_MEMORY;
    config.raft_log = MS_RAFT_LOG_ROCKSDB;
    expect_error(MS_EINVAL, "created with --raft-log wal, not rocksdb");
    config.raft_log = MS_RAFT_LOG_WAL;
    make();
}

Test(datadir, malformed_identity_is_rejected)
{
    static const struct {
        const char *text;
        const char *part;
    } cases[] = {
        {"", "incomplete"},
        {"format = 1\n", "incomplete"},
        {"format = 1\nid = 3\nstorage = memory\n", "incomplete"},
        {"format = 1\nid = 3\nstorage = memory\nraft-log = wal\n", "incomplete"},
        {"format = 1\nid = three\n", "line 2"},
        {"format = 1\nid = -3\n", "line 2"},
        {"format = 1\nid = 99999999999999999999999\n", "line 2"},
        {"format = 1\nid = 3\ndata-id = 0000000000000000\n", "line 3"},
        {"format = 1\nid = 3\ndata-id = 5e0c1d3f92a7b84\n", "line 3"},
        {"format = 1\nid = 3\ndata-id = 5E0C1D3F92A7B846\n", "line 3"},
        {"format = 1\nid = 3\nstorage = aVeryLongNameOfAnEngine\n", "line 3"},
        {"format = 1\nid = 3\nstorage = \n", "line 3"},
        {"format = 1\ncolour = red\n", "line 2"},
        {"\x01\x02\x03", "line 1"},
    };

    make();
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        write_identity(cases[i].text);
        expect_error(MS_ECORRUPT, cases[i].part);
        expect_error(MS_ECORRUPT, "identity");
    }
}

/* Creates the directory as the releases up to 0.4.0 do, at cluster version 1. */
static void make_at_version_1(void)
{
    char text[MS_IDENTITY_FILE_BYTES_MAX];

    make();
    (void)snprintf(text, sizeof(text), "format = 1%s", strchr(read_file("identity"), '\n'));
    write_identity(text);
    make();
}

Test(datadir, a_new_directory_requires_the_minimum_cluster_version)
{
    make();
    cr_assert_eq(strncmp(read_file("identity"), "format = 3\n", strlen("format = 3\n")), 0);
}

static void make_used(uint32_t cluster_version)
{
    struct datadir d;

    make_at_version_1();
    cr_assert_eq(datadir_open(&config, &d, NULL), MS_OK);
    cr_assert_eq(datadir_write_used(&d, &config, NULL), MS_OK);
    cr_assert_eq(ms_identity_file_require_version(config.node_dir, cluster_version, NULL), MS_OK);
    datadir_close(&d);
}

Test(datadir, no_flipped_bit_or_truncation_changes_the_identity)
{
    static const char *const names[] = {MS_IDENTITY_FILE_NAME, MS_IDENTITY_COPY_NAME};
    struct datadir_info expected;

    make_used(MS_CLUSTER_VERSION_2);
    cr_assert_eq(datadir_peek(config.node_dir, &expected, NULL), MS_OK);
    for (size_t i = 0; i < 2; i++) {
        char intact[MS_IDENTITY_FILE_BYTES_MAX];
        const size_t len = (size_t)snprintf(intact, sizeof(intact), "%s", read_file(names[i]));

        /* Steps 0 to 7 of each byte flip a bit. Step 8 truncates the file there. */
        for (size_t step = 0; step < len * 9; step++) {
            char text[MS_IDENTITY_FILE_BYTES_MAX];
            struct datadir_info found;

            memcpy(text, intact, len);
            text[step / 9] = (char)(text[step / 9] ^ (1 << step % 9));
            write_file(names[i], text, step % 9 == 8 ? step / 9 : len);
            cr_assert_eq(datadir_peek(config.node_dir, &found, NULL), MS_OK, "step %zu", step);
            cr_assert(found.id == expected.id && found.data_id == expected.data_id &&
                          found.was_used && found.storage == expected.storage,
                      "step %zu", step);
            if (step % 9 == 0 && step / 9 < 16) { /* Syncing for every step would be slow. */
                make();
                cr_assert_str_eq(read_file(names[i]), intact, "step %zu", step);
            }
        }
        cr_assert_eq(unlink(path_of(names[i])), 0);
        make();
        cr_assert_str_eq(read_file(names[i]), intact);
    }
}

/* Release 0.2.0 changes the identity file without updating the copy. */
Test(datadir, changes_by_an_older_release_are_not_undone)
{
    char text[MS_IDENTITY_FILE_BYTES_MAX];
    struct datadir_info info;

    make_at_version_1();
    (void)snprintf(text, sizeof(text), "format = 2%sused = yes\n",
                   strchr(read_file("identity"), '\n'));
    for (int pass = 0; pass < 2; pass++) {
        write_file("identity", text, strlen(text));
        cr_assert_eq(datadir_peek(config.node_dir, &info, NULL), MS_OK);
        cr_assert_eq(info.corruption.status, MS_OK);
        make();
        cr_assert_str_eq(read_file("identity"), text);
        cr_assert_eq(strncmp(read_file(MS_IDENTITY_COPY_NAME), text, strlen(text)), 0);
        memcpy(strstr(text, "data-id = ") + strlen("data-id = "), "0123456789abcdef", 16);
    }
}

Test(datadir, later_version_is_not_mistaken_for_corruption)
{
    char text[MS_IDENTITY_FILE_BYTES_MAX];

    make_used(MS_CLUSTER_VERSION_2);
    (void)snprintf(text, sizeof(text), "format = 9%s", strchr(read_file("identity"), '\n'));
    write_file("identity", text, strlen(text));
    expect_error(MS_EVERSION, "requires cluster version 9");
}

Test(datadir, oversized_identity_is_rejected)
{
    char text[2048];

    make();
    memset(text, 'x', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    write_identity(text);
    expect_error(MS_ECORRUPT, "not an identity file");
}

Test(datadir, wrong_file_type_error_names_path)
{
    char path[MS_CONFIG_PATH_BYTES + 16];
    int fd;

    (void)snprintf(path, sizeof(path), "%s/a", base);
    fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0);
    (void)close(fd);
    expect_error(MS_EIO, path);

    cr_assert_eq(unlink(path), 0);
    make();
    (void)snprintf(path, sizeof(path), "%s/lock", config.node_dir);
    cr_assert_eq(unlink(path), 0);
    cr_assert_eq(mkdir(path, 0700), 0);
    expect_error(MS_EIO, config.node_dir);
}

/* The FIFO has no writer, so a blocking open() would hang. */
Test(datadir, fifo_as_identity_is_rejected, .timeout = 30)
{
    char path[MS_CONFIG_PATH_BYTES + 16];

    make();
    (void)snprintf(path, sizeof(path), "%s/identity", config.node_dir);
    cr_assert_eq(unlink(path), 0);
    cr_assert_eq(mkfifo(path, 0600), 0);
    expect_error(MS_EIO, path);
}

Test(datadir, regular_file_as_node_dir_is_rejected)
{
    int fd;

    (void)snprintf(config.node_dir, sizeof(config.node_dir), "%s/3", base);
    fd = open(config.node_dir, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0);
    (void)close(fd);
    expect_error(MS_EIO, config.node_dir);
}

/*
 * A crash between writing the temporary identity file and renaming it leaves that file behind. The
 * file must be ignored.
 */
Test(datadir, a_left_over_temporary_identity_is_ignored)
{
    char path[MS_CONFIG_PATH_BYTES + 16];
    FILE *file;

    make();
    (void)snprintf(path, sizeof(path), "%s/identity", config.node_dir);
    cr_assert_eq(unlink(path), 0);
    (void)snprintf(path, sizeof(path), "%s/identity.new", config.node_dir);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    (void)fputs("format = 1\nid = 9", file);
    (void)fclose(file);
    make();
    make();
}

/*
 * After a supervisor is killed, its workers hold the lock on the data directory until they have
 * exited.
 */
Test(datadir, workers_of_a_dead_supervisor_are_waited_for)
{
    struct datadir d;
    struct ms_err err = {0};
    siginfo_t info;
    pid_t supervisor = fork();

    if (supervisor == 0) {
        if (datadir_open(&config, &d, &err) != MS_OK) {
            _exit(1);
        }
        if (fork() == 0) { /* Simulates a worker that exits slowly. */
            (void)poll(NULL, 0, 100);
        }
        _exit(0);
    }
    /* Leave the supervisor as a zombie, so that its pid is still in use. */
    cr_assert_eq(waitid(P_PID, (id_t)supervisor, &info, WEXITED | WNOWAIT), 0);
    cr_assert_eq(info.si_status, 0);
    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    datadir_close(&d);
    cr_assert_eq(waitpid(supervisor, NULL, 0), supervisor);
}

/*
 * The identity file records that the data directory has been used. That record must persist, so
 * that a node that has lost its entire Raft log is not mistaken for a new node.
 */
Test(datadir, in_use_marker_persists)
{
    struct datadir d;
    struct ms_err err = {0};
    uint64_t data_id;

    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    cr_assert_not(d.was_used);
    data_id = d.data_id;
    datadir_close(&d);
    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    cr_assert_not(d.was_used, "opening alone must not mark the directory as used");
    cr_assert_eq(datadir_write_used(&d, &config, &err), MS_OK, "%s", err.text);
    datadir_close(&d);
    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    cr_assert(d.was_used);
    cr_assert_eq(d.data_id, data_id);
    datadir_close(&d);
}

/* ---- datadir_inspect ------------------------------------------------------------------------- */

Test(datadir, inspect_reads_identity_without_changes)
{
    struct datadir_info info;
    struct stat before;
    struct stat after;
    struct datadir d;
    struct ms_err err;
    uint64_t data_id;

    cr_assert_eq(datadir_inspect(config.node_dir, &info, &err), MS_ENOENT);
    cr_assert_neq(access(config.node_dir, F_OK), 0, "the directory must not be created");
    config.raft_log = MS_RAFT_LOG_ROCKSDB;
    cr_assert_eq(datadir_open(&config, &d, &err), MS_OK, "%s", err.text);
    data_id = d.data_id;
    cr_assert_eq(datadir_write_used(&d, &config, &err), MS_OK);
    cr_assert_eq(datadir_inspect(config.node_dir, &info, &err), MS_EBUSY);
    cr_assert_not_null(strstr(err.text, "in use by a running node, pid "), "%s", err.text);
    datadir_close(&d);
    cr_assert_eq(stat(config.node_dir, &before), 0);
    cr_assert_eq(datadir_inspect(config.node_dir, &info, &err), MS_OK, "%s", err.text);
    cr_assert_eq(stat(config.node_dir, &after), 0);
    cr_assert_eq(before.st_mtim.tv_nsec, after.st_mtim.tv_nsec);
    cr_assert_eq(info.id, 3);
    cr_assert_eq(info.data_id, data_id);
    cr_assert_eq(info.storage, MS_STORAGE_MEMORY);
    cr_assert_eq(info.raft_log, MS_RAFT_LOG_ROCKSDB);
    cr_assert(info.was_used);
    cr_assert_geq(info.lock_fd, 0);
    (void)close(info.lock_fd);
    make();
}

Test(datadir, inspect_reports_malformed_identity)
{
    struct datadir_info info;
    struct ms_err err;

    make();
    write_identity("format = 1\nid = 3\ndata-id = 0000000000000001\nstorage = paper\n"
                   "raft-log = wal\n");
    cr_assert_eq(datadir_inspect(config.node_dir, &info, &err), MS_ECORRUPT);
    cr_assert_not_null(strstr(err.text, "storage paper"), "%s", err.text);
    write_identity("format = 1\nid = three\n");
    cr_assert_eq(datadir_inspect(config.node_dir, &info, &err), MS_ECORRUPT);
    cr_assert_not_null(strstr(err.text, "line 2"), "%s", err.text);
}

Test(datadir, later_version_is_rejected_before_anything_is_written)
{
    char lock_path[MS_CONFIG_PATH_BYTES + 8];

    make();
    write_identity("format = 77\nunknown = line\n");
    (void)snprintf(lock_path, sizeof(lock_path), "%s/lock", config.node_dir);
    cr_assert_eq(unlink(lock_path), 0);
    expect_error(MS_EVERSION, "requires cluster version 77");
    cr_assert_neq(access(lock_path, F_OK), 0);
}

Test(datadir, marking_as_used_keeps_the_required_version)
{
    char path[MS_CONFIG_PATH_BYTES + 16];
    char line[32];
    struct datadir opened;
    struct ms_err err;
    FILE *file;

    make_at_version_1();
    cr_assert_eq(datadir_open(&config, &opened, &err), MS_OK);
    cr_assert_eq(ms_identity_file_require_version(config.node_dir, MS_CLUSTER_VERSION_2, &err),
                 MS_OK);
    cr_assert_eq(datadir_write_used(&opened, &config, &err), MS_OK);
    datadir_close(&opened);
    (void)snprintf(path, sizeof(path), "%s/identity", config.node_dir);
    file = fopen(path, "r");
    cr_assert_not_null(file);
    cr_assert_not_null(fgets(line, sizeof(line), file));
    cr_assert_str_eq(line, "format = 2\n");
    (void)fclose(file);
    make();
}
