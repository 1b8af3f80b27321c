/*
 * Tests option precedence, validation and error messages.
 */
#include "common/config/config.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"

enum {
    ARGUMENTS_MAX = 16
};

static struct ms_config config;
static enum ms_config_action action;
static struct ms_err err;
static char *environment[ARGUMENTS_MAX];
static char file_path[128];

/* Loads the configuration from a NULL-terminated list of arguments. */
static int load(const char *first, ...)
{
    char *argv[ARGUMENTS_MAX] = {(char *)"metastore"};
    int argc = 1;
    va_list args;

    va_start(args, first);
    for (const char *arg = first; arg != NULL; arg = va_arg(args, const char *)) {
        cr_assert_lt(argc, ARGUMENTS_MAX);
        argv[argc++] = (char *)arg;
    }
    va_end(args);
    err.text[0] = '\0';
    return ms_config_load(argc, argv, environment, &config, &action, &err);
}

static void write_file(const char *text)
{
    const char *dir = getenv("TMPDIR");
    int fd;

    (void)snprintf(file_path, sizeof(file_path), "%s/metastore-config-XXXXXX",
                   dir != NULL ? dir : "/tmp");
    fd = mkstemp(file_path);
    cr_assert_geq(fd, 0);
    cr_assert_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    (void)close(fd);
}

static void remove_file(void)
{
    if (file_path[0] != '\0') {
        (void)unlink(file_path);
    }
}

TestSuite(config, .fini = remove_file);

static void assert_rejected(int rc, const char *needle)
{
    cr_assert_eq(rc, MS_EUSAGE, "%s", err.text);
    cr_assert_not_null(strstr(err.text, needle), "\"%s\" does not name %s", err.text, needle);
}

Test(config, options_that_restrict_access_are_validated)
{
    assert_rejected(load("--cors", "app.example", NULL), "--cors");
    assert_rejected(load("--cors", "https://app.example/", NULL), "--cors");
    assert_rejected(load("--cors", "https://*.example", NULL), "--cors");
    assert_rejected(load("--cors", ",", NULL), "--cors");
    assert_rejected(load("--allowed-hosts", "db1:9121", NULL), "--allowed-hosts");
    assert_rejected(load("--listen-metrics", "9122", NULL), "--listen-metrics");
    assert_rejected(load("--listen-metrics", "https://[::]:9122", NULL), "--tls-cert");
    assert_rejected(load("--tls-client-crl", "list", NULL), "--tls-client-ca");
    cr_assert_eq(load("--cors", "https://a.example,http://b.example:8080", NULL), MS_OK);
}

Test(config, backup_options_require_a_directory_and_have_defaults)
{
    assert_rejected(load("--backup-interval", "1h", NULL), "requires --backup-dir");
    assert_rejected(load("--backup-keep", "24", NULL), "requires --backup-dir");
    assert_rejected(load("--backup-key-file", "key", NULL), "requires --backup-dir");
    assert_rejected(load("--backup-dir", "b", "--backup-keep", "0", NULL), "--backup-keep");
    assert_rejected(load("--backup-dir", "b", "--backup-interval", "60", NULL), "needs a unit");
    cr_assert_eq(load("--backup-dir", "b", NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.backup_interval_ms, 3600 * 1000);
    cr_assert_eq(config.backup_keep, 24);
    cr_assert_eq(load("--backup-dir", "b", "--backup-interval", "2d", NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.backup_interval_ms, 48 * 3600 * 1000);
}

Test(config, defaults_match_the_manual)
{
    char cwd[1024];
    char want[1100];

    cr_assert_eq(load(NULL), MS_OK, "%s", err.text);
    cr_assert_eq(action, MS_CONFIG_RUN);
    cr_assert_eq(config.id, 1);
    cr_assert_str_eq(config.cluster, "http://127.0.0.1:9021");
    cr_assert_eq(config.port, 9121);
    cr_assert_str_eq(config.listen, "127.0.0.1");
    cr_assert_eq(config.join, 0);
    cr_assert_eq(config.storage, MS_STORAGE_MEMORY);
    cr_assert_eq(config.raft_log, MS_RAFT_LOG_WAL);
    cr_assert_str_eq(config.memory_dir, "/dev/shm");
    cr_assert_eq(config.memory_limit_bytes, 0);
    cr_assert_eq(config.history, 100000);
    cr_assert_eq(config.history_retention_ms, 15 * 60 * 1000);
    cr_assert_eq(config.history_max_bytes, 0);
    cr_assert_str_eq(config.data_dir, "./data");
    cr_assert_eq(config.snapshot_count, 10000);
    cr_assert_eq(config.snapshot_catch_up_entries, 5000);
    cr_assert_eq(config.heartbeat_interval_ms, 100);
    cr_assert_eq(config.election_timeout_ms, 1000);
    cr_assert_eq(config.request_timeout_ms, 5000);
    cr_assert_eq(config.max_request_bytes, 1572864);
    cr_assert_eq(config.read_mode, MS_READ_SAFE);
    cr_assert_eq(config.log_level, MS_LOG_INFO);
    cr_assert_eq(config.log_format, MS_LOG_TEXT);
    cr_assert_eq(config.api_workers, 0);
    cr_assert_eq(config.rocks_cache_bytes, 0);
    cr_assert_eq(config.rocks_write_buffer_bytes, 0);
    cr_assert_eq(config.rocks_compression, MS_ROCKSDB_LZ4);
    cr_assert_eq(config.rocks_bloom_bits, 10);
    cr_assert_eq(config.rocks_background_jobs, 2);
    cr_assert_eq(config.restart_intensity, 10);
    cr_assert_eq(config.restart_period_ms, 60000);
    cr_assert_eq(config.liveness_deadline_ms, 2000);
    cr_assert_eq(config.idle_timeout_ms, 300000);
    cr_assert_not_null(getcwd(cwd, sizeof(cwd)));
    (void)snprintf(want, sizeof(want), "%s/data/1", cwd);
    cr_assert_str_eq(config.node_dir, want);
    (void)snprintf(want, sizeof(want), "%s/data/1/admin.sock", cwd);
    cr_assert_str_eq(config.admin_socket, want);
}

Test(config, last_argument_wins_in_either_syntax)
{
    cr_assert_eq(load("--port", "80", "--port=81", "--log-level=warn", NULL), MS_OK);
    cr_assert_eq(config.port, 81);
    cr_assert_eq(config.log_level, MS_LOG_WARN);
}

Test(config, command_line_overrides_environment_overrides_file)
{
    write_file("port = 1\nlisten = file\n[metastore]\nhistory: 1 ; comment\n# comment\n");
    environment[0] = (char *)"METASTORE_PORT=2";
    environment[1] = (char *)"METASTORE_HISTORY=2";
    environment[2] = (char *)"METASTORE_MEMORY_DIR=";
    cr_assert_eq(load("--port", "3", "--config", file_path, NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.port, 3);
    cr_assert_eq(config.history, 2);
    cr_assert_str_eq(config.listen, "file");
    cr_assert_str_eq(config.memory_dir, "/dev/shm", "an empty variable must be ignored");
}

Test(config, the_environment_can_name_the_file)
{
    char variable[160];

    write_file("id = 2\njoin = yes\nsnapshot-count = 7\n");
    (void)snprintf(variable, sizeof(variable), "METASTORE_CONFIG=%s", file_path);
    environment[0] = variable;
    cr_assert_eq(load(NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.id, 2);
    cr_assert_eq(config.join, 1);
    cr_assert_eq(config.snapshot_count, 7);
    cr_assert_str_eq(config.config_file, file_path);
}

Test(config, flags_take_no_value_but_may_have_one_after_an_equals_sign)
{
    cr_assert_eq(load("--rocksdb", "--join", "--port", "5", NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.storage, MS_STORAGE_ROCKSDB);
    cr_assert_eq(config.join, 1);
    cr_assert_eq(load("--join", "--join=false", "--rocksdb=false", NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.join, 0);
    cr_assert_eq(config.storage, MS_STORAGE_MEMORY);
    environment[0] = (char *)"METASTORE_JOIN=perhaps";
    assert_rejected(load(NULL), "METASTORE_JOIN");
}

Test(config, rocksdb_can_be_tuned_within_limits)
{
    cr_assert_eq(load("--rocksdb-cache", "1048576", "--rocksdb-compression", "none", NULL), MS_OK);
    cr_assert_eq(config.rocks_cache_bytes, 1048576);
    cr_assert_eq(config.rocks_compression, MS_ROCKSDB_NO_COMPRESSION);
    cr_assert_eq(load("--rocksdb-compression=zstd", "--rocksdb-bloom-bits=0", NULL), MS_OK);
    cr_assert_eq(config.rocks_compression, MS_ROCKSDB_ZSTD);
    cr_assert_eq(config.rocks_bloom_bits, 0);
    cr_assert_eq(load("--rocksdb-cache", "1000", NULL), MS_EUSAGE);
    cr_assert_eq(load("--rocksdb-cache", "99999999999999999", NULL), MS_EUSAGE);
    cr_assert_not_null(strstr(err.text, "--rocksdb-cache"), "%s", err.text);
    cr_assert_eq(load("--rocksdb-background-jobs", "0", NULL), MS_EUSAGE);
    cr_assert_eq(load("--rocksdb-compression", "snappy", NULL), MS_EUSAGE);
    cr_assert_not_null(strstr(err.text, "none|lz4|zstd"), "%s", err.text);
}

Test(config, sizes_and_times_can_have_a_unit)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } sizes[] = {{"2GB", UINT64_C(2) << 30}, {"2gib", UINT64_C(2) << 30}, {"3M", 3 << 20},
                 {"2048k", 2 << 20},         {"1T", UINT64_C(1) << 40},   {"1048577B", 1048577}};
    static const struct {
        const char *text;
        uint64_t ms;
    } times[] = {{"70ms", 70}, {"5s", 5000}, {"2m", 120000}, {"1h", 3600000}};

    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        cr_assert_eq(load("--memory-limit", sizes[i].text, NULL), MS_OK, "%s", err.text);
        cr_assert_eq(config.memory_limit_bytes, sizes[i].bytes, "%s", sizes[i].text);
    }
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        cr_assert_eq(load("--request-timeout", times[i].text, NULL), MS_OK, "%s", err.text);
        cr_assert_eq(config.request_timeout_ms, times[i].ms, "%s", times[i].text);
    }
}

Test(config, help_and_version_skip_validation)
{
    cr_assert_eq(load("--help", NULL), MS_OK);
    cr_assert_eq(action, MS_CONFIG_SHOW_HELP);
    cr_assert_eq(load("--config", "/nowhere", "-h", NULL), MS_OK);
    cr_assert_eq(action, MS_CONFIG_SHOW_HELP);
    cr_assert_eq(load("--version", NULL), MS_OK);
    cr_assert_eq(action, MS_CONFIG_SHOW_VERSION);
}

Test(config, invalid_value_error_names_the_option)
{
    static const char *const cases[][2] = {
        {"--advertise", "db:9121"},
        {"--port", "0"},
        {"--port", "65536"},
        {"--port", "-1"},
        {"--port", "+1"},
        {"--port", "0x50"},
        {"--port", "99999999999999999999999"},
        {"--port", "18446744073709551617"},
        {"--port", ""},
        {"--id", "0"},
        {"--id", "18446744073709551614"},
        {"--api-workers", "17"},
        {"--leader-priority", "101"},
        {"--leader-priority", "-1"},
        {"--zone", "eu west"},
        {"--zone", ""},
        {"--max-request-bytes", "0"},
        {"--storage", "memor"},
        {"--storage", "memory|rocksdb"},
        {"--log-level", "loud"},
        {"--log-format", ""},
        {"--data-dir", ""},
        {"--data-dir", "a\nb"},
        {"--read-mode", "fast"},
        {"--memory-limit", "1000"},
        {"--memory-limit", "2Gi B"},
        {"--memory-limit", "GB"},
        {"--memory-limit", "2iB"},
        {"--memory-limit", "8388608T"},
        {"--memory-limit", "5s"},
        {"--request-timeout", "5M"},
        {"--request-timeout", "2h"},
        {"--history", "1K"},
        {"--liveness-deadline", "1"},
        {"--cluster", "127.0.0.1:9021"},
        {"--cluster", "http://127.0.0.1"},
        {"--cluster", "http://127.0.0.1:0"},
        {"--cluster", "http://127.0.0.1:65536"},
        {"--cluster", "http://127.0.0.1:123456"},
        {"--cluster", "http://:9021"},
        {"--cluster", "http://[::1:9021"},
        {"--cluster", "http://a:1/path"},
        {"--cluster", "http://a:1,"},
        {"--cluster", ",http://a:1"},
        {"--cluster", "http://[::1]:1, ,http://[::1]:2"},
        {"--cluster", "http://[::1]:1,http://[::1]:2,http://[::1]:1/"},
        {"--cluster", "http://127.0.0.1:1,http://a:1"},
        {"--cluster", "ftp://a:1"},
        {"--cluster", "http://127.0.0.1:1,https://127.0.0.1:1"},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        int rc = load(cases[i][0], cases[i][1], NULL);

        cr_assert_eq(rc, MS_EUSAGE, "%s \"%s\" was accepted", cases[i][0], cases[i][1]);
        assert_rejected(rc, cases[i][0]);
    }
}

Test(config, unknown_argument_error_names_the_argument)
{
    assert_rejected(load("--prot", "1", NULL), "--prot");
    assert_rejected(load("--port-", "1", NULL), "--port-");
    assert_rejected(load("--por", "1", NULL), "--por");
    assert_rejected(load("--", NULL), "--");
    assert_rejected(load("--=1", NULL), "--");
    assert_rejected(load("-p", "1", NULL), "-p");
    assert_rejected(load("data", NULL), "data");
    assert_rejected(load("", NULL), "argument");
    assert_rejected(load("--port", NULL), "--port");
}

Test(config, inconsistent_options_are_rejected)
{
    assert_rejected(load("--tls-cert", "c", NULL), "--tls-key");
    assert_rejected(load("--tls-key", "k", NULL), "--tls-cert");
    assert_rejected(load("--tls-client-ca", "k", NULL), "--tls-cert");
    assert_rejected(load("--election-timeout", "100", NULL), "--heartbeat-interval");
    assert_rejected(load("--max-cluster-version", "2", NULL), "at least 3");
    cr_assert_eq(load("--max-cluster-version", "3", NULL), MS_OK, "%s", err.text);
    assert_rejected(load("--id", "2", NULL), "--id");
    cr_assert_eq(load("--id", "2", "--join", NULL), MS_OK, "%s", err.text);
}

Test(config, environment_error_names_the_variable)
{
    environment[0] = (char *)"METASTORE_DATA_DIR=/x";
    environment[1] = (char *)"METASTORE_REQUEST_TIMEOUT=soon";
    assert_rejected(load(NULL), "METASTORE_REQUEST_TIMEOUT");
}

Test(config, unknown_variable_is_rejected_except_kubernetes_service_links)
{
    environment[0] = (char *)"METASTORE_PROT=";
    environment[1] = (char *)"METASTORE_SERVICE_HOST=10.0.0.7";
    environment[2] = (char *)"METASTORE_SERVICE_PORT_API=9121";
    environment[3] = (char *)"METASTORE_PORT=tcp://10.0.0.7:9121";
    environment[4] = (char *)"METASTORE_PORT_9121_TCP_ADDR=10.0.0.7";
    environment[5] = (char *)"METASTORE=/usr/bin/metastore";
    cr_assert_eq(load(NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.port, 9121);
    environment[0] = (char *)"METASTORE_PROT=1";
    assert_rejected(load(NULL), "METASTORE_PROT");
    environment[0] = (char *)"METASTORE_PORTS=1";
    assert_rejected(load(NULL), "METASTORE_PORTS");
}

Test(config, file_error_names_file_and_line)
{
    static const struct {
        const char *text;
        const char *line;
        const char *name;
    } cases[] = {
        {"id = 1\nport = many\n", ":2:", "port"},
        {"\n\nprot = 1\n", ":3:", "prot"},
        {"[server]\nport = 1\n", ":1:", "[server]"},
        {"port\n", ":1:", "name = value"},
        {"config = other.ini\n", ":1:", "config"},
        {"[metastore\nport = 1\n", ":1:", ""},
        {"port =\n", ":1:", "port"},
        {"data-dir = \"/srv\n", ":1:", "quote"},
        {"id = 1\n  2\n", ":2:", ""},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        int rc;

        write_file(cases[i].text);
        rc = load("--config", file_path, NULL);
        assert_rejected(rc, file_path);
        assert_rejected(rc, cases[i].line);
        assert_rejected(rc, cases[i].name);
        remove_file();
    }
}

Test(config, unreadable_file_is_not_a_usage_error)
{
    cr_assert_eq(load("--config", "/nowhere/metastore.ini", NULL), MS_ENOENT);
    cr_assert_not_null(strstr(err.text, "/nowhere/metastore.ini"));
    cr_assert_eq(load("--config", "/", NULL), MS_EIO);
    assert_rejected(load("--config", "/dev/zero", NULL), "/dev/zero");
}

/* A shell's process substitution, <(...), passes the file as a pipe. */
Test(config, a_pipe_is_read_to_its_end)
{
    static const char text[] = "port = 7\n";
    int ends[2];

    cr_assert_eq(pipe(ends), 0);
    cr_assert_eq(write(ends[1], text, strlen(text)), (ssize_t)strlen(text));
    (void)close(ends[1]);
    (void)snprintf(file_path, sizeof(file_path), "/dev/fd/%d", ends[0]);
    cr_assert_eq(load("--config", file_path, NULL), MS_OK, "%s", err.text);
    cr_assert_eq(config.port, 7);
    (void)close(ends[0]);
    file_path[0] = '\0';
}

Test(config, line_and_value_lengths_are_limited)
{
    static char text[20000];
    static char path[3000];

    memset(path, 'p', sizeof(path) - 1);
    assert_rejected(load("--data-dir", path, NULL), "--data-dir");
    path[MS_CONFIG_PATH_BYTES - 10] = '\0';
    assert_rejected(load("--data-dir", path, NULL), "--data-dir");

    (void)strcpy(text, "id = 1\ncluster = ");
    memset(text + strlen(text), 'x', 10000);
    write_file(text);
    assert_rejected(load("--config", file_path, NULL), ":2: cluster is longer than");
    remove_file();

    text[0] = '\0';
    for (int i = 0; i < 60; i++) {
        (void)sprintf(text + strlen(text), "%shttp://a-rather-long-name-of-a-host-%d:9021",
                      i == 0 ? "cluster-key-file = key\ncluster = " : ",", i);
    }
    write_file(text);
    cr_assert_eq(load("--config", file_path, NULL), MS_OK, "%s", err.text);
    cr_assert_eq(ms_config_cluster_size(&config), 60);
}

Test(config, too_many_members_are_rejected)
{
    char cluster[2000] = "http://h:1";

    for (int i = 2; i <= 65; i++) {
        (void)sprintf(cluster + strlen(cluster), ",http://h:%d", i);
    }
    assert_rejected(load("--cluster", cluster, NULL), "--cluster");
}

Test(config, cluster_urls_are_split_and_checked)
{
    struct ms_config_member member;
    char url[64];

    cr_assert_eq(load("--cluster", "http://a:1,http://[::1]:2/,http://c-d.e_f:65535",
                      "--cluster-key-file", "key", NULL),
                 MS_OK, "%s", err.text);
    cr_assert_eq(ms_config_cluster_size(&config), 3);
    cr_assert_eq(ms_config_member_at(&config, 0, &member), MS_OK);
    cr_assert_str_eq(member.peer_urls, "http://a:1");
    cr_assert_eq(ms_config_member_at(&config, 1, &member), MS_OK);
    cr_assert_eq(member.id, 2);
    cr_assert_str_eq(member.peer_urls, "http://[::1]:2");
    cr_assert_eq(ms_config_member_at(&config, 3, &member), MS_ENOENT);
    cr_assert_eq(ms_config_own_url(&config, url, 3), MS_EINVAL);
}

Test(config, non_loopback_peers_require_a_cluster_key)
{
    assert_rejected(load("--cluster", "http://127.0.0.1:1,http://10.0.0.1:1", NULL),
                    "--cluster-key-file");
    assert_rejected(load("--cluster", "http://10.0.0.1:1", NULL), "http://10.0.0.1:1");
    cr_assert_eq(load("--cluster", "http://localhost:1,http://[::1]:1", NULL), MS_OK);
    cr_assert_eq(load("--cluster", "http://10.0.0.1:1", "--peer-allow-plaintext", NULL), MS_OK);
    assert_rejected(load("--cluster=https://10.0.0.1:1", "--peer-allow-plaintext", NULL), "TLS");
    cr_assert_eq(load("--cluster", "http://10.0.0.1:1", "--cluster-key-file", "key", NULL), MS_OK);
}

Test(config, https_peer_urls_require_complete_credentials)
{
    assert_rejected(load("--cluster", "https://127.0.0.1:1", NULL), "means TLS");
    assert_rejected(load("--peer-tls-cert=c", "--peer-tls-key=k", NULL), "must be set together");
    assert_rejected(load("--peer-tls-ca=a", NULL), "must be set together");
    assert_rejected(load("--cluster-key-file=k", "--peer-tls-allowed-names=n", NULL),
                    "--peer-tls-allowed-names requires --peer-tls-cert");
    cr_assert_eq(load("--cluster=https://10.0.0.1:1", "--peer-tls-cert=c", "--peer-tls-key=k",
                      "--peer-tls-ca=a", NULL),
                 MS_OK);
}

Test(config, a_node_finds_its_own_url)
{
    static const char cluster[] = "http://[::1]:1,http://[::1]:2";
    char url[64];

    cr_assert_eq(load("--cluster", cluster, "--id", "2", NULL), MS_OK);
    cr_assert_eq(ms_config_own_url(&config, url, sizeof(url)), MS_OK);
    cr_assert_str_eq(url, "http://[::1]:2");
    cr_assert_eq(load("--cluster", cluster, "--id", "1", "--join", NULL), MS_OK);
    cr_assert_eq(ms_config_own_url(&config, url, sizeof(url)), MS_OK);
    cr_assert_str_eq(url, "http://[::1]:1");
    cr_assert_eq(load("--cluster", cluster, "--id", "4711", "--join", NULL), MS_OK);
    cr_assert_eq(ms_config_own_url(&config, url, sizeof(url)), MS_OK);
    cr_assert_str_eq(url, "http://[::1]:2");
}

Test(config, node_directory_is_absolute_and_normalized)
{
    cr_assert_eq(load("--data-dir", "/srv//meta/./store/", "--id", "3", "--join", NULL), MS_OK);
    cr_assert_str_eq(config.node_dir, "/srv/meta/store/3");
    cr_assert_str_eq(config.admin_socket, "/srv/meta/store/3/admin.sock");
    cr_assert_eq(load("--data-dir", "/", "--admin-socket", "/run/x.sock", NULL), MS_OK);
    cr_assert_str_eq(config.node_dir, "/1");
    cr_assert_str_eq(config.admin_socket, "/run/x.sock");
}

Test(config, error_leaves_config_unchanged)
{
    cr_assert_eq(load("--port", "77", NULL), MS_OK);
    (void)load("--port", "78", "--id", "0", NULL);
    cr_assert_eq(config.port, 77);
}

Test(config, reload_applies_reloadable_options_and_lists_the_others)
{
    char *argv[] = {(char *)"metastore", (char *)"--config", file_path};
    char ignored[MS_CONFIG_NAMES_BYTES] = "?";

    write_file("log-level = info\nport = 1\nhistory = 5\n");
    cr_assert_eq(load("--config", file_path, NULL), MS_OK);
    cr_assert_eq(ms_config_reload(3, argv, environment, &config, ignored, &err), MS_OK);
    cr_assert_str_eq(ignored, "");

    remove_file();
    {
        FILE *file = fopen(argv[2], "w");

        cr_assert_not_null(file);
        (void)fputs(
            "log-level = debug\nport = 2\nlisten = ::1\nhistory = 6\ntls-cert = c\ntls-key = k\n",
            file);
        (void)fclose(file);
    }
    cr_assert_eq(ms_config_reload(3, argv, environment, &config, ignored, &err), MS_OK, "%s",
                 err.text);
    cr_assert_str_eq(ignored, "port, listen, tls-cert, tls-key",
                     "all ignored options must be listed");
    cr_assert_eq(config.log_level, MS_LOG_DEBUG);
    cr_assert_eq(config.history, 6);
    cr_assert_eq(config.port, 1);
    cr_assert_str_eq(config.tls_cert, "", "TLS cannot be switched on by a reload");
}

/*
 * A reload must not open the FIFO again, because open() would block until a writer appears, which
 * may never happen.
 */
Test(config, reload_does_not_wait_for_a_fifo)
{
    char *argv[] = {(char *)"metastore", (char *)"--config", file_path};
    char ignored[MS_CONFIG_NAMES_BYTES] = "?";

    write_file("history = 5\n");
    cr_assert_eq(load("--config", file_path, NULL), MS_OK);
    cr_assert_eq(unlink(file_path), 0);
    cr_assert_eq(mkfifo(file_path, 0600), 0);
    cr_assert_eq(ms_config_reload(3, argv, environment, &config, ignored, &err), MS_EINVAL);
    cr_assert_not_null(strstr(err.text, file_path), "%s", err.text);
    cr_assert_eq(config.history, 5);
    remove_file();
}

Test(config, reload_accepts_new_certificates_and_rejects_invalid_options)
{
    char *argv[] = {(char *)"metastore", (char *)"--tls-cert=c", (char *)"--tls-key=k"};
    char *bad[] = {(char *)"metastore", (char *)"--port=x"};
    char ignored[MS_CONFIG_NAMES_BYTES] = "?";

    cr_assert_eq(load("--tls-cert=a", "--tls-key=b", NULL), MS_OK);
    cr_assert_eq(ms_config_reload(3, argv, environment, &config, ignored, &err), MS_OK);
    cr_assert_str_eq(ignored, "");
    cr_assert_str_eq(config.tls_cert, "c");
    cr_assert_str_eq(config.tls_key, "k");
    cr_assert_eq(ms_config_reload(2, bad, environment, &config, ignored, &err), MS_EUSAGE);
    cr_assert_str_eq(config.tls_cert, "c");
}
