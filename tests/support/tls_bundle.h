/*
 * Creates TLS bundles (common/tls/bundle.h) from strings, without files on disk.
 */
#ifndef METASTORE_TESTS_SUPPORT_TLS_BUNDLE_H
#define METASTORE_TESTS_SUPPORT_TLS_BUNDLE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/file.h"
#include "common/tls/bundle.h"

/* Two different lines for a cluster key file. */
#define TEST_KEY_A "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n"
#define TEST_KEY_B "100102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n"

/* The contents of a bundle. NULL means that a file or setting is not configured. */
struct test_credentials {
    const char *files[MS_TLS_FILE_COUNT];
    const char *allowed_names;
};

/* Returns the descriptor of a new bundle, which the caller closes. Aborts on failure. */
static inline int test_bundle_create(const struct test_credentials *credentials)
{
    struct ms_tls_settings settings = {.min_version = MS_TLS_1_3};
    int fds[MS_TLS_FILE_COUNT];
    int bundle_fd;

    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        const char *text = credentials->files[file];

        fds[file] = -1;
        if (text == NULL) {
            continue;
        }
        fds[file] = memfd_create("test", MFD_CLOEXEC);
        if (fchmod(fds[file], 0600) != 0 || !ms_file_write_at(fds[file], text, strlen(text), 0)) {
            abort();
        }
        (void)snprintf(settings.paths[file], sizeof(settings.paths[file]), "/proc/self/fd/%d",
                       fds[file]);
    }
    if (credentials->allowed_names != NULL) {
        (void)snprintf(settings.allowed_names, sizeof(settings.allowed_names), "%s",
                       credentials->allowed_names);
    }
    if (ms_tls_bundle_create(&settings, &bundle_fd, NULL) != MS_OK) {
        abort();
    }
    for (int file = 0; file < MS_TLS_FILE_COUNT; file++) {
        ms_file_close(fds[file]);
    }
    return bundle_fd;
}

#endif
