/*
 * Tests for startup failures. Each must produce the right exit status and a message that identifies
 * the cause.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/system/fixture.h"

SYSTEM_SUITE(start);

/*
 * Starts the node with the extra arguments. Asserts that it exits with `status` and that its log
 * contains the text `named`.
 */
static void assert_rejected(int status, const char *named, const char *const *arguments)
{
    int got = node_run(&node, &(struct node_launch){.arguments = arguments});

    cr_assert_eq(got, status, "exit status %d instead of %d (%s)", got, status, named);
    cr_assert(node_log_has(&node, named), "the message does not name %s", named);
    cr_assert_eq(unlink(node.log_path), 0);
}

#define ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})

Test(start, usage_error_exits_2_and_names_the_option)
{
    assert_rejected(2, "--prot", ARGUMENTS("--prot", "1"));
    assert_rejected(2, "--port", ARGUMENTS("--port", "99999"));
    assert_rejected(2, "--port", ARGUMENTS("--port"));
    assert_rejected(2, "--id", ARGUMENTS("--id", "0"));
    assert_rejected(2, "--id", ARGUMENTS("--id", "2"));
    assert_rejected(2, "--storage", ARGUMENTS("--storage", "floppy"));
    assert_rejected(2, "--cluster", ARGUMENTS("--cluster", "127.0.0.1"));
    assert_rejected(2, "--tls-key", ARGUMENTS("--tls-cert", "x"));
    assert_rejected(2, "argument", ARGUMENTS("run"));
    cr_assert(!files_exist(node.data_dir), "a usage error must not create the data directory");
    node_finish(&node);
}

Test(start, invalid_config_file_is_rejected_with_line_number)
{
    char path[FILES_PATH_BYTES];

    files_path(path, sizeof(path), "%s/metastore.ini", node.dir);
    files_write(path, "id = 1\nprot = 9121\n", 19);
    assert_rejected(2, "metastore.ini:2", ARGUMENTS("--config", path));
    assert_rejected(1, "/nowhere.ini", ARGUMENTS("--config", "/nowhere.ini"));
    node_finish(&node);
}

Test(start, help_and_version_do_not_start_a_node)
{
    char out[8192];

    cr_assert_eq(node_command(ARGUMENTS(node_binary(), "--help"), out, sizeof(out)), 0);
    cr_assert_not_null(strstr(out, "--data-dir"));
    cr_assert_eq(node_command(ARGUMENTS(node_binary(), "--version"), out, sizeof(out)), 0);
    cr_assert_eq(strncmp(out, "metastore ", 10), 0);
    cr_assert_not_null(strstr(out, " (commit "));
    node_finish(&node);
}

Test(start, port_in_use_exits_1)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(node.port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char port[8];

    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    cr_assert_eq(listen(fd, 1), 0);
    (void)snprintf(port, sizeof(port), "%u", node.port);
    assert_rejected(1, port, ARGUMENTS("--log-level", "info"));
    (void)close(fd);
    node_finish(&node);
}

Test(start, non_local_listen_address_exits_1)
{
    assert_rejected(1, "192.0.2.1", ARGUMENTS("--listen", "192.0.2.1"));
    node_finish(&node);
}

Test(start, ipv6_is_served)
{
    struct http_client *six;
    char url[64];

    node_start(&node, "--listen", "::1", NULL);
    (void)snprintf(url, sizeof(url), "http://[::1]:%u", node.port);
    six = http_client_create(url);
    ASSERT_STATUS(http_put(six, "/k", "v", &response), 204);
    http_client_destroy(six);
    node_finish(&node);
}

Test(start, second_start_on_a_data_dir_exits_1_without_affecting_the_first)
{
    struct node second;
    const char *arguments[] = {"--data-dir", node.data_dir, NULL};
    int status;

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_init(&second);
    status = node_run(&second, &(struct node_launch){.arguments = arguments});
    cr_assert_eq(status, 1);
    cr_assert(node_log_has(&second, "locked"));
    cr_assert(node_log_has(&second, node.node_dir), "the message names the directory");
    node_finish(&second);
    node_fini(&second);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    assert_body("v");
    node_finish(&node);
}

Test(start, data_of_another_node_or_engine_exits_1)
{
    char moved[FILES_PATH_BYTES];

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_stop(&node);
    assert_rejected(1, "rocksdb", ARGUMENTS("--storage", "rocksdb"));
    assert_rejected(1, "rocksdb", ARGUMENTS("--raft-log", "rocksdb"));

    files_path(moved, sizeof(moved), "%s/2", node.data_dir);
    cr_assert_eq(rename(node.node_dir, moved), 0);
    assert_rejected(1, "id", ARGUMENTS("--id", "2", "--join"));
    cr_assert_eq(rename(moved, node.node_dir), 0);

    node_start(&node, NULL);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    assert_body("v");
    node_finish(&node);
}

Test(start, file_in_place_of_data_dir_exits_1)
{
    files_write(node.data_dir, "x", 1);
    assert_rejected(1, node.data_dir, ARGUMENTS("--log-level", "info"));
    node_finish(&node);
}

Test(start, file_in_place_of_log_dir_exits_1)
{
    char path[FILES_PATH_BYTES];

    cr_assert_eq(mkdir(node.data_dir, 0700), 0);
    cr_assert_eq(mkdir(node.node_dir, 0700), 0);
    files_path(path, sizeof(path), "%s/wal", node.node_dir);
    files_write(path, "x", 1);
    assert_rejected(1, path, ARGUMENTS("--log-level", "info"));
    node_finish(&node);
}

/*
 * The test needs a directory that cannot be written. root ignores file permissions, so as root the
 * test uses a directory under /proc.
 */
Test(start, read_only_data_dir_exits_1)
{
    const char *read_only = "/proc/metastore";
    char locked[FILES_PATH_BYTES];

    if (geteuid() != 0) {
        files_path(locked, sizeof(locked), "%s/locked", node.dir);
        cr_assert_eq(mkdir(locked, 0500), 0);
        read_only = locked;
    }
    assert_rejected(1, read_only, ARGUMENTS("--data-dir", read_only));
    node_finish(&node);
}

Test(start, invalid_memory_dir_exits_1)
{
    char path[FILES_PATH_BYTES];

    assert_rejected(1, "open memory directory /nowhere/at/all: No such file or directory",
                    ARGUMENTS("--memory-dir", "/nowhere/at/all"));
    files_path(path, sizeof(path), "%s/file", node.dir);
    files_write(path, "x", 1);
    assert_rejected(1, path, ARGUMENTS("--memory-dir", path));
    node_finish(&node);
}

Test(start, missing_key_file_exits_1)
{
    assert_rejected(1, "/nowhere.key: No such file or directory",
                    ARGUMENTS("--cluster-key-file", "/nowhere.key"));
    node_finish(&node);
}

Test(start, the_identity_file_is_checked)
{
    char path[FILES_PATH_BYTES];

    node_start(&node, NULL);
    node_stop(&node);
    files_path(path, sizeof(path), "%s/identity", node.node_dir);
    files_write(path, "rubbish\n", 8);
    files_path(path, sizeof(path), "%s/identity.copy", node.node_dir);
    files_write(path, "rubbish\n", 8);
    assert_rejected(1, "identity", ARGUMENTS("--log-level", "info"));
    node_finish(&node);
}

/* A blocking open of a FIFO would hang the startup without any error message. */
Test(start, fifo_in_place_of_a_file_exits_1)
{
    static const char *const names[] = {"wal/0000000000000001.wal", "identity"};

    node_start(&node, NULL);
    node_stop(&node);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        char path[FILES_PATH_BYTES];
        char aside[FILES_PATH_BYTES];

        files_path(path, sizeof(path), "%s/%s", node.node_dir, names[i]);
        files_path(aside, sizeof(aside), "%s/aside", node.dir);
        cr_assert_eq(rename(path, aside), 0);
        cr_assert_eq(mkfifo(path, 0600), 0);
        assert_rejected(1, names[i] + (i == 0 ? 4 : 0), ARGUMENTS("--log-level", "info"));
        cr_assert_eq(rename(aside, path), 0);
    }
    node_finish(&node);
}

Test(start, environment_and_file_configure_as_well)
{
    char path[FILES_PATH_BYTES];
    char variable[FILES_PATH_BYTES + 32];
    char text[1024];
    const char *environment[] = {variable, "METASTORE_LOG_FORMAT=json", NULL};
    char *log;

    files_path(path, sizeof(path), "%s/metastore.ini", node.dir);
    files_path(variable, sizeof(variable), "METASTORE_CONFIG=%s", path);
    (void)snprintf(text, sizeof(text), "[metastore]\nport = %u\ndata-dir = %s\nmemory-dir = %s\n",
                   node.port, node.data_dir, node.memory_dir);
    files_write(path, text, strlen(text));
    node_spawn(&node, &(struct node_launch){.bare = true, .environment = environment});
    node_wait_ready(&node);
    ASSERT_STATUS(http_put(client, "/k", "v", &response), 204);
    node_stop(&node);
    log = node_log(&node);
    for (char *rest, *line = strtok_r(log, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        json_t *json = json_loads(line, 0, NULL);

        cr_assert_not_null(json, "not JSON: %s", line);
        cr_assert(json_is_string(json_object_get(json, "msg")));
        json_decref(json);
    }
    free(log);
    node_finish(&node);
}

Test(start, recovery_is_logged)
{
    node_start(&node, NULL);
    node_stop(&node);
    cr_assert(node_log_has(&node, "msg=\"recovered Raft state\""));
    node_finish(&node);
}
