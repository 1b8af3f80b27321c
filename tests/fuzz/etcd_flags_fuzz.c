/*
 * Fuzzes etcd's command line. Any input must produce either a configuration or an error message.
 *
 * Lines before the first empty line become arguments, or environment variables if they start with
 * ETCD_. The remaining input, if there is any, is the YAML file.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/log.h"
#include "supervisor/etcd/command.h"

enum {
    LINES_MAX = 48
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct etcd_command command;
    char *argv[LINES_MAX + 3] = {(char *)"etcd"};
    char *environment[LINES_MAX + 1] = {NULL};
    int argc = 1;
    size_t variables = 0;
    enum ms_config_action action;
    struct ms_config config;
    struct ms_err err = {0};
    char fixed[MS_CONFIG_NAMES_BYTES];
    char file_flag[64];
    const int fd = memfd_create("config", MFD_CLOEXEC);
    char *text = calloc(1, size + 1);
    char *rest = text;

    if (fd < 0 || text == NULL) {
        abort();
    }
    ms_log_set_level(MS_LOG_ERROR);
    memcpy(text, data, size);
    for (int i = 0; i < LINES_MAX && rest != NULL; i++) {
        char *line = strsep(&rest, "\n");

        if (*line == '\0') {
            break;
        }
        /* The input must not choose a file to read, because that file could be a terminal. */
        if (strcasestr(line, "config") != NULL) {
            continue;
        }
        *(strncmp(line, "ETCD_", 5) == 0 ? &environment[variables++] : &argv[argc++]) = line;
    }
    if (rest != NULL && rest < text + size) {
        if (write(fd, rest, (size_t)(text + size - rest)) != text + size - rest) {
            abort();
        }
        (void)snprintf(file_flag, sizeof(file_flag), "--config-file=/proc/self/fd/%d", fd);
        argv[argc++] = file_flag;
    }

    if (etcd_command_load(&command, argc, argv, environment, &config, &action, &err) != MS_OK) {
        if (err.text[0] == '\0') {
            abort(); /* every failure must have an error message */
        }
    } else if (action == MS_CONFIG_RUN &&
               (etcd_command_reload(argc, argv, environment, &config, fixed, &err) != MS_OK ||
                fixed[0] != '\0')) {
        abort(); /* reloading unchanged sources must succeed and change nothing */
    }
    free(text);
    (void)close(fd);
    return 0;
}
