/*
 * The interface between sandbox_test.c and escape_probe.c, which the test loads into the workers.
 */
#ifndef METASTORE_TESTS_SYSTEM_ESCAPE_PROBE_H
#define METASTORE_TESTS_SYSTEM_ESCAPE_PROBE_H

#include <signal.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/support/files.h"

/* This environment variable names a file that contains a struct probe_targets. */
#define PROBE_TARGETS_VARIABLE "MS_PROBE_TARGETS"

/* On this signal, the probe makes its attempts and logs "probe WORKER succeeded: NAME... .". */
#define PROBE_SIGNAL SIGUSR2

struct probe_targets {
    pid_t sibling;
    uint16_t port;
    char wal[FILES_PATH_BYTES];
    char key[FILES_PATH_BYTES];
    char engine[FILES_PATH_BYTES];
    char admin_socket[FILES_PATH_BYTES];
    char new_file[FILES_PATH_BYTES]; /* A path outside the data directory that does not exist. */
};

#endif
