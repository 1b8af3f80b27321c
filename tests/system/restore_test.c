/*
 * Tests the error handling, cleanup and reports of `metastorectl restore` and `metastorectl check`.
 */
#include <ctype.h>
#include <sys/stat.h>

#include "tests/system/backup_fixture.h"

SYSTEM_SUITE(restore);

/* ---- rejected input ---- */

/*
 * Asserts that restoring backup_path fails, prints a message that contains `part`, and creates no
 * directory.
 */
static void expect_rejection(const char *data_dir, const char *part)
{
    char *lower;

    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", data_dir), 1, "%s", out);
    for (lower = out; *lower != '\0'; lower++) {
        *lower = (char)tolower((unsigned char)*lower);
    }
    cr_assert_not_null(strstr(out, part), "\"%s\" lacks \"%s\"", out, part);
    cr_assert_not(files_exist(data_dir), "a failed restore created the data directory");
}

Test(restore, invalid_backup_file_is_rejected)
{
    uint64_t random = test_seed("backup");
    char data_dir[FILES_PATH_BYTES];
    size_t len_bytes;
    char *data;

    name_backup();
    files_path(data_dir, sizeof(data_dir), "%s/restored/deep", node.dir);
    node_start(&node, NULL);
    put_numbers(200);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    data = files_read(backup_path, &len_bytes);
    cr_assert_gt(len_bytes, 1000);
    for (int i = 0; i < 40; i++) {
        /* Corrupt each byte of the first chunk header, then random bytes. */
        size_t at = i < 16 ? (size_t)i : check_random_between(&random, 16, len_bytes - 1);
        char mask = (char)(1 << check_random_between(&random, 0, 7));

        data[at] ^= mask;
        files_write(backup_path, data, len_bytes);
        expect_rejection(data_dir, "at byte");
        cr_assert_eq(RUN(node_ctl(), "check", backup_path), 1, "byte %zu: %s", at, out);
        cr_assert_not_null(strstr(out, "CORRUPT"), "%s", out);
        data[at] ^= mask;
    }
    for (int i = 0; i < 12; i++) {
        size_t cut = i < 4 ? (size_t)i * 8 : check_random_between(&random, 17, len_bytes - 1);

        files_write(backup_path, data, cut);
        expect_rejection(data_dir, cut == 0 ? "unexpected end of file" : "at byte");
    }
    data = realloc(data, len_bytes + 1);
    data[len_bytes] = 'x';
    files_write(backup_path, data, len_bytes + 1);
    expect_rejection(data_dir, "at byte");
    free(data);
    files_write(backup_path, "PK\003\004 this is another program's file, long enough", 47);
    expect_rejection(data_dir, "at byte 0");
    cr_assert_eq(unlink(backup_path), 0);
    expect_rejection(data_dir, "no such file");
    cr_assert_eq(mkdir(backup_path, 0700), 0);
    expect_rejection(data_dir, "is not a node directory");
    cr_assert_eq(rmdir(backup_path), 0);
    cr_assert_eq(mkfifo(backup_path, 0600), 0);
    expect_rejection(data_dir, "is not a regular file");
    cr_assert_eq(RUN(node_ctl(), "check", backup_path), 1, "%s", out);
    node_finish(&node);
}

Test(restore, non_empty_directory_is_not_overwritten)
{
    char node_dir[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];

    name_backup();
    node_start(&node, NULL);
    put_numbers(3);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", node.data_dir), 1);
    cr_assert_not_null(strstr(out, "exists and is not empty"), "%s", out);
    put_numbers(3);
    files_path(path, sizeof(path), "%s/other", node.dir);
    files_path(node_dir, sizeof(node_dir), "%s/other/1", node.dir);
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert_eq(mkdir(node_dir, 0700), 0);
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", path), 0, "%s", out);
    cr_assert_eq(RUN(node_ctl(), "check", path), 0,
                 "restoring into an empty directory must work: %s", out);
    node_finish(&node);
}

/*
 * When `metastorectl restore` runs as root, it gives the restored files to the owner of the parent
 * directory.
 */
Test(restore, files_restored_by_root_belong_to_the_directory_owner)
{
    char data_dir[FILES_PATH_BYTES];
    char state[FILES_PATH_BYTES];

    if (geteuid() != 0) {
        cr_skip("needs root");
    }
    name_backup();
    node_start(&node, NULL);
    put_numbers(3);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    files_path(state, sizeof(state), "%s/state", node.dir);
    files_path(data_dir, sizeof(data_dir), "%s/state/new/data", node.dir);
    cr_assert_eq(mkdir(state, 0700), 0);
    cr_assert_eq(chown(state, 4711, 4712), 0);
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", data_dir), 0, "%s", out);
    cr_assert_eq(RUN("/usr/bin/find", state, "-not", "(", "-uid", "4711", "-gid", "4712", ")"), 0);
    cr_assert_str_eq(out, "", "files with the wrong owner: %s", out);
    cr_assert_eq(RUN(node_ctl(), "check", data_dir), 0, "%s", out);
    node_finish(&node);
}

/* ---- out of disk space ---- */

/*
 * Runs a shell command with a file size limit, given in 512-byte blocks, and asserts that it fails
 * on that limit.
 */
static void expect_no_space(const char *blocks, const char *command)
{
    char script[4 * FILES_PATH_BYTES];

    files_path(script, sizeof(script), "ulimit -f %s; exec %s", blocks, command);
    cr_assert_eq(RUN("/bin/sh", "-c", script), 1, "%s", out);
    cr_assert_not_null(strstr(out, "File too large"), "%s", out);
}

Test(restore, out_of_space_is_reported)
{
    char command[3 * FILES_PATH_BYTES];
    char target[FILES_PATH_BYTES];
    char data_dir[FILES_PATH_BYTES];
    char names[NAMES_MAX][256];
    static char value[200000];
    uint64_t random = 7;

    name_backup();
    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(value) - 1; i++) {
        value[i] = (char)check_random_between(&random, 'a', 'z');
    }
    ASSERT_STATUS(http_put(client, "/large", value, &response), 204);
    files_path(target, sizeof(target), "%s/target", node.dir);
    cr_assert_eq(mkdir(target, 0700), 0);
    files_path(backup_path, sizeof(backup_path), "%s/file", target);
    files_path(command, sizeof(command), "%s -S %s backup %s", node_ctl(), node.admin_path,
               backup_path);
    expect_no_space("100", command);
    cr_assert_not_null(strstr(out, backup_path), "%s", out);
    cr_assert_eq(files_list(target, "", names, NAMES_MAX), 0);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    /*
     * The first file size limit is too small for the snapshot, and the second limit is too small
     * for the log.
     */
    files_path(data_dir, sizeof(data_dir), "%s/restored", node.dir);
    files_path(command, sizeof(command), "%s restore %s --data-dir %s", node_ctl(), backup_path,
               data_dir);
    expect_no_space("100", command);
    expect_no_space("2000", command);
    cr_assert_eq(RUN(node_ctl(), "check", data_dir), 1, "%s", out);
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", data_dir), 0, "%s", out);
    node_finish(&node);
}

/* ---- check ----------------------------------------------------------------------------------- */

/* Runs `check --json` on path and returns true if it reports the data as valid. */
static bool check_reports_valid(const char *path)
{
    int status = RUN(node_ctl(), "--json", "check", path);
    json_t *json = json_loads(out, 0, NULL);
    bool valid;

    cr_assert_not_null(json, "%s", out);
    valid = json_is_true(json_object_get(json, "valid"));
    cr_assert_eq(status, valid ? 0 : 1);
    cr_assert_eq(json_array_size(json_object_get(json, "nodes")), 1);
    json_decref(json);
    return valid;
}

/* Stores the path of the node's only snapshot file in `path`. */
static void find_snapshot(char path[FILES_PATH_BYTES])
{
    char names[NAMES_MAX][256];
    char snap_dir[FILES_PATH_BYTES];

    files_path(snap_dir, sizeof(snap_dir), "%s/snap", node.node_dir);
    cr_assert_eq(files_list(snap_dir, ".snap", names, NAMES_MAX), 1);
    files_path(path, FILES_PATH_BYTES, "%s/%s", snap_dir, names[0]);
}

/*
 * A backup normally copies the node's latest snapshot if there are no newer writes. Here that
 * snapshot is corrupt. The node must detect the corruption and still produce a valid backup.
 */
Test(restore, backup_is_valid_even_if_the_local_snapshot_is_corrupt)
{
    char path[FILES_PATH_BYTES];
    size_t len_bytes;
    char *data;

    name_backup();
    node_start(&node, NULL);
    put_numbers(100);
    cr_assert_eq(RUN(node_ctl(), "-S", node.admin_path, "snapshot"), 0, "%s", out);
    find_snapshot(path);
    data = files_read(path, &len_bytes);
    data[len_bytes / 2] ^= 4;
    files_write(path, data, len_bytes);
    free(data);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    cr_assert(check_reports_valid(backup_path), "%s", out);
    node_finish(&node);
}

Test(restore, check_distinguishes_running_valid_and_corrupt)
{
    char path[FILES_PATH_BYTES];
    size_t len_bytes;
    char *data;

    node_start(&node, NULL);
    put_numbers(100);
    cr_assert_eq(RUN(node_ctl(), "-S", node.admin_path, "snapshot"), 0, "%s", out);
    put_numbers(10);
    cr_assert_eq(RUN(node_ctl(), "check", node.data_dir), 1);
    cr_assert_not_null(strstr(out, "in use by a running node"), "%s", out);
    node_kill_all(&node);
    cr_assert(check_reports_valid(node.data_dir), "%s", out);
    cr_assert(check_reports_valid(node.node_dir), "%s", out);

    find_snapshot(path);
    data = files_read(path, &len_bytes);
    data[len_bytes / 2] ^= 4;
    files_write(path, data, len_bytes);
    cr_assert_not(check_reports_valid(node.data_dir), "%s", out);
    cr_assert_not_null(strstr(out, strrchr(path, '/') + 1), "%s", out);
    cr_assert_not_null(strstr(out, "at byte"), "%s", out);
    data[len_bytes / 2] ^= 4;
    files_write(path, data, len_bytes);
    free(data);
    cr_assert(check_reports_valid(node.data_dir), "%s", out);

    /* Running `metastorectl check` must not have changed the data directory. */
    node_start(&node, NULL);
    node_finish(&node);
    cr_assert_eq(RUN(node_ctl(), "check", node.dir), 1);
    cr_assert_not_null(strstr(out, "is not a data dir"), "%s", out);
    cr_assert_eq(RUN(node_ctl(), "check", "/nonexistent"), 1);
}

/* File names can contain any bytes, but JSON must be valid UTF-8. */
Test(restore, non_utf8_names_are_sanitized_in_json)
{
    char data_dir[FILES_PATH_BYTES];
    char stray[FILES_PATH_BYTES];

    name_backup();
    files_path(data_dir, sizeof(data_dir), "%s/caf\xe9", node.dir);
    files_path(stray, sizeof(stray), "%s/1/na\xefve", data_dir);
    node_start(&node, NULL);
    put_numbers(3);
    cr_assert_eq(back_up(&node), 0, "%s", out);
    cr_assert_eq(RUN(node_ctl(), "--json", "restore", backup_path, "--data-dir", data_dir), 0, "%s",
                 out);
    cr_assert_not_null(strstr(out, "/caf?/1\""), "%s", out);
    files_write(stray, "", 0);
    cr_assert(check_reports_valid(data_dir), "%s", out);
    cr_assert_not_null(strstr(out, "/caf?/1\""), "%s", out);
    cr_assert_not_null(strstr(out, "\"na?ve\""), "%s", out);
    node_finish(&node);
}
