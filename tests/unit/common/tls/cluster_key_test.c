/*
 * Tests for the accepted formats and permissions of the cluster key file.
 */
#include "common/tls/cluster_key.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/support/tls_bundle.h"

static char base[256];
static char path[300];

static void set_up(void)
{
    const char *tmp = getenv("TMPDIR");

    (void)snprintf(base, sizeof(base), "%s/cluster_key_test.XXXXXX", tmp != NULL ? tmp : "/tmp");
    cr_assert_not_null(mkdtemp(base));
    (void)snprintf(path, sizeof(path), "%s/key", base);
}

static void clean_up(void)
{
    (void)unlink(path);
    (void)rmdir(path);
    (void)rmdir(base);
}

static void write_file(const void *bytes, size_t len, mode_t mode)
{
    FILE *file = fopen(path, "w");

    cr_assert_not_null(file);
    cr_assert_eq(fwrite(bytes, 1, len, file), len);
    cr_assert_eq(fclose(file), 0);
    cr_assert_eq(chmod(path, mode), 0);
}

/* Reads the key file as the supervisor does. */
static int read_keys(struct ms_cluster_keys *out, struct ms_err *err)
{
    static struct ms_tls_settings settings;
    struct ms_tls_bundle bundle;
    int fd;
    int rc;

    memcpy(settings.paths[MS_TLS_CLUSTER_KEY], path, sizeof(path));
    rc = ms_tls_bundle_create(&settings, &fd, err);
    if (rc == MS_OK) {
        cr_assert_eq(ms_tls_bundle_map(fd, &bundle, err), MS_OK);
        rc = ms_tls_bundle_cluster_keys(&bundle, out, err);
        ms_tls_bundle_unmap(&bundle);
        (void)close(fd);
    }
    return rc;
}

static void expect_error(int status, const char *part)
{
    struct ms_cluster_keys keys = {.count = 99};
    struct ms_err err = {0};

    cr_assert_eq(read_keys(&keys, &err), status, "%s", err.text);
    cr_assert_not_null(strstr(err.text, part), "\"%s\" lacks \"%s\"", err.text, part);
    cr_assert_not_null(strstr(err.text, path), "%s", err.text);
    cr_assert(keys.count == 99 && keys.keys[0][0] == 0, "the keys were modified on error");
}

TestSuite(cluster_key, .init = set_up, .fini = clean_up);

Test(cluster_key, accepts_raw_bytes_or_hex)
{
    static const char hex[] = "000102030405060708090a0b0c0d0e0f101112131415161718191A1B1C1D1E1F";
    static const char *const ends[] = {"", "\n", "\r\n"};
    uint8_t expected[MS_CLUSTER_KEY_BYTES];
    struct ms_cluster_keys keys;
    struct ms_err err = {0};
    char text[80];

    for (size_t i = 0; i < sizeof(expected); i++) {
        expected[i] = (uint8_t)i;
    }
    write_file(expected, sizeof(expected), 0600);
    cr_assert_eq(read_keys(&keys, &err), MS_OK, "%s", err.text);
    cr_assert_arr_eq(keys.keys[0], expected, sizeof(expected));
    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        (void)snprintf(text, sizeof(text), "%s%s", hex, ends[i]);
        write_file(text, strlen(text), 0400);
        memset(&keys, 0, sizeof(keys));
        cr_assert_eq(read_keys(&keys, &err), MS_OK, "%s", err.text);
        cr_assert_arr_eq(keys.keys[0], expected, sizeof(expected));
        (void)unlink(path);
    }
}

Test(cluster_key, accepts_several_keys_up_to_a_limit)
{
    static const char two[] = TEST_KEY_B "\r\n" TEST_KEY_A;
    char many[(MS_CLUSTER_KEYS_MAX + 1) * sizeof(TEST_KEY_A)];
    const size_t line_bytes = strlen(TEST_KEY_A);
    struct ms_cluster_keys keys;

    write_file(two, strlen(two), 0600);
    cr_assert_eq(read_keys(&keys, NULL), MS_OK);
    cr_assert(keys.count == 2 && keys.keys[0][0] == 0x10 && keys.keys[1][0] == 0);
    write_file(two, strlen(two) - 2, 0600);
    expect_error(MS_EINVAL, "lines of 64 hex digits");
    for (size_t i = 0; i <= MS_CLUSTER_KEYS_MAX; i++) {
        memcpy(many + i * line_bytes, TEST_KEY_A, line_bytes);
    }
    write_file(many, MS_CLUSTER_KEYS_MAX * line_bytes, 0600);
    cr_assert_eq(read_keys(&keys, NULL), MS_OK);
    write_file(many, (MS_CLUSTER_KEYS_MAX + 1) * line_bytes, 0600);
    expect_error(MS_EINVAL, "up to 8 lines");
}

Test(cluster_key, keys_do_not_depend_on_how_the_file_was_saved)
{
    static const char saved[] = "\ufeff# new\r\n \t" TEST_KEY_B " \r\n  " TEST_KEY_A "# old\r";
    static const char typo[] = TEST_KEY_A "\nabc\n";
    static const char utf16[] = "\xff\xfe"
                                "5\0a\0";
    struct ms_cluster_keys keys;

    write_file(saved, strlen(saved), 0600);
    cr_assert_eq(read_keys(&keys, NULL), MS_OK);
    cr_assert(keys.count == 2 && keys.keys[0][0] == 0x10 && keys.keys[1][0] == 0);
    write_file(typo, strlen(typo), 0600);
    expect_error(MS_EINVAL, "line 3");
    write_file(utf16, sizeof(utf16) - 1, 0600);
    expect_error(MS_EINVAL, "UTF-16");
}

Test(cluster_key, derives_a_key_from_a_signed_token)
{
    char token[] = "eyJhbGciOiJFUzI1NiJ9.e30." TEST_KEY_A;
    const size_t len_bytes = strlen(token) - 1;
    struct ms_cluster_keys first;
    struct ms_cluster_keys second;

    write_file(token, len_bytes, 0600);
    cr_assert_eq(read_keys(&first, NULL), MS_OK);
    token[len_bytes - 1] = '_';
    write_file(token, len_bytes, 0600);
    cr_assert_eq(read_keys(&second, NULL), MS_OK);
    cr_assert(first.count == 1 && memcmp(first.keys, second.keys, MS_CLUSTER_KEY_BYTES) != 0);
    write_file(token, len_bytes - 1, 0600);
    expect_error(MS_EINVAL, "64 hex digits");
}

Test(cluster_key, other_contents_are_rejected)
{
    static const size_t lengths[] = {1, 31, 33, 63, 65, 67, 1000};
    char text[1000];

    memset(text, 'a', sizeof(text));
    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        write_file(text, lengths[i], 0600);
        expect_error(MS_EINVAL, "exactly 32 bytes or 64 hex digits");
    }
    write_file(text, 0, 0600);
    expect_error(MS_EINVAL, "is empty");
    text[7] = 'g';
    write_file(text, 64, 0600);
    expect_error(MS_EINVAL, "must contain exactly");
}

Test(cluster_key, file_accessible_to_others_is_rejected)
{
    static const mode_t modes[] = {0604, 0602, 0620, 0610, 0644, 0666};

    for (size_t i = 0; i < sizeof(modes) / sizeof(modes[0]); i++) {
        write_file("01234567890123456789012345678901", 32, modes[i]);
        expect_error(MS_EPERM, "chmod 600");
    }
}

/*
 * The key file can be group-readable, because secrets are commonly provided to a service with mode
 * 0640 and owner root:service.
 */
Test(cluster_key, group_may_read_root_owned_file)
{
    struct ms_cluster_keys keys;

    if (geteuid() != 0) {
        cr_skip("needs root");
    }
    write_file("01234567890123456789012345678901", 32, 0640);
    cr_assert_eq(read_keys(&keys, NULL), MS_OK);
}

Test(cluster_key, group_may_not_read_file_of_another_owner)
{
    write_file("01234567890123456789012345678901", 32, 0640);
    if (geteuid() == 0) {
        cr_assert_eq(chown(path, 12345, 12345), 0);
    }
    expect_error(MS_EPERM, "chmod 600");
}

Test(cluster_key, missing_or_non_regular_file_is_rejected)
{
    expect_error(MS_EINVAL, "open");
    cr_assert_eq(mkdir(path, 0700), 0);
    expect_error(MS_EINVAL, "regular");
    cr_assert_eq(rmdir(path), 0);
    cr_assert_eq(mkfifo(path, 0600), 0);
    expect_error(MS_EINVAL, "regular");
}
