/*
 * Tests the translation of etcd's flags, variables and YAML file to a node's configuration.
 */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/config/options.h"
#include "supervisor/etcd/command.h"
#include "supervisor/etcd/go_syntax.h"

#define WORDS_MAX 32
#define YAML_FD   100
#define YAML_PATH "/proc/self/fd/100"

static struct etcd_command command;
static struct ms_config config;
static struct ms_err err;

/* Loads a command line. Its words are separated by spaces, and those with a capital are variables.
 */
static int load(const char *line)
{
    static char words[4096];
    char *argv[WORDS_MAX] = {words};
    char *environment[WORDS_MAX] = {NULL};
    enum ms_config_action action;
    size_t variables = 0;
    int argc = 1;

    (void)snprintf(words, sizeof(words), "%s", line);
    for (char *word = strtok(words, " "); word != NULL; word = strtok(NULL, " ")) {
        *(*word >= 'A' && *word <= 'Z' ? &environment[variables++] : &argv[argc++]) = word;
    }
    return etcd_command_load(&command, argc, argv, environment, &config, &action, &err);
}

static void must_load(const char *line)
{
    cr_assert_eq(load(line), MS_OK, "%s: %s", line, err.text);
}

static void expect_error(const char *line, const char *expected)
{
    cr_expect_eq(load(line), MS_EUSAGE, "%s", line);
    cr_expect_not_null(strstr(err.text, expected), "%s: %s", line, err.text);
}

static void write_yaml(const char *text)
{
    const int fd = memfd_create("yaml", 0);

    cr_assert_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    cr_assert_eq(dup2(fd, YAML_FD), YAML_FD);
    cr_assert_eq(close(fd), 0);
}

static void expect_yaml_error(const char *text, const char *expected)
{
    write_yaml(text);
    expect_error("--config-file " YAML_PATH, expected);
}

Test(etcd_command, a_comment_in_a_variable_does_not_name_a_new_directory)
{
    char *const argv[] = {(char *)"etcd"};
    char *const environment[] = {(char *)"ETCD_DATA_DIR=/srv/x  # fast disk", NULL};
    enum ms_config_action action;

    cr_assert_eq(etcd_command_load(&command, 1, argv, environment, &config, &action, &err),
                 MS_EUSAGE);
    cr_assert_not_null(strstr(err.text, "ETCD_DATA_DIR seems to end with a comment"), "%s",
                       err.text);
    must_load("ETCD_DATA_DIR=/srv/x#fast");
}

Test(etcd_command, go_syntax)
{
    static const char *const bad_integers[] = {"",   "-",  "0x", "_1",  "1_",
                                               "08", "1K", " 1", "1.0", "9223372036854775808"};
    static const char *const bad_durations[] = {"", "5", "s", ".s", "1d", "1h5", "1 s", "2562048h"};
    int64_t value;

    cr_expect(go_parse_integer("0", &value) && value == 0);
    cr_expect(go_parse_integer("-0x1F", &value) && value == -31);
    cr_expect(go_parse_integer("010", &value) && value == 8);
    cr_expect(go_parse_integer("+1_000", &value) && value == 1000);
    cr_expect(go_parse_duration("0", &value) && value == 0);
    cr_expect(go_parse_duration("1h0.5m.25s3us", &value) && value == 3630250003000);
    cr_expect(go_parse_duration("-1.ms", &value) && value == -1000000);
    for (size_t i = 0; i < sizeof(bad_integers) / sizeof(bad_integers[0]); i++) {
        cr_expect_not(go_parse_integer(bad_integers[i], &value), "%s", bad_integers[i]);
    }
    for (size_t i = 0; i < sizeof(bad_durations) / sizeof(bad_durations[0]); i++) {
        cr_expect_not(go_parse_duration(bad_durations[i], &value), "%s", bad_durations[i]);
    }
}

Test(etcd_command, the_table_is_consistent)
{
    const struct etcd_flag *flag;

    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        cr_expect_eq(etcd_flag_find(flag->name, strlen(flag->name)), flag, "%s", flag->name);
        cr_assert_not_null(etcd_flag_resolve(flag), "%s", flag->name);
        cr_expect_eq(etcd_flag_resolve(flag)->type, flag->type, "%s", flag->name);
        cr_expect(flag->treatment == ETCD_ALIAS || flag->target[0] == '\0' ||
                      ms_option_find(flag->target, strlen(flag->target)) != NULL,
                  "%s", flag->name);
    }
}

Test(etcd_command, the_defaults_are_those_of_etcd)
{
    must_load("");
    cr_expect_str_eq(strrchr(config.node_dir, '/'), "/default.etcd");
    cr_expect_str_eq(config.listen_client_urls, "http://localhost:2379");
    cr_expect_str_eq(config.initial_cluster, "default=http://localhost:2380");
    cr_expect_eq(config.quota_bytes, UINT64_C(2) << 30);
    cr_expect_eq(config.history, INT64_MAX);
    cr_expect_eq(config.password_hash, MS_PASSWORD_BCRYPT);
    cr_expect_eq(config.tls_client_login, 0);
    cr_expect_str_empty(command.translation.ignored.text);
}

Test(etcd_command, precedence)
{
    must_load("ETCD_NAME=variable -name flag ETCD_MAX_TXN_OPS=7 METASTORE_MAX_TXN_OPS=8 "
              "METASTORE_BCRYPT_COST=5 METASTORE_API_WORKERS=2 ETCD_DATA_DIR= ETCD_VERSION=3.5 "
              "ETCD_TYPO=1 --max-learners=2 --experimental-max-learners=3");
    cr_expect_str_eq(strrchr(config.node_dir, '/'), "/flag.etcd");
    cr_expect_eq(config.max_txn_ops, 7);
    cr_expect_eq(config.bcrypt_cost, 5);
    cr_expect_eq(config.api_workers, 2);
    cr_expect_eq(config.max_learners, 3);
    cr_expect_str_eq(command.settings.unknown.text, "ETCD_VERSION, ETCD_TYPO");
}

Test(etcd_command, values_are_converted)
{
    must_load(
        "--auto-compaction-retention=2 --auth-token-ttl=60 --quota-backend-bytes=-1 "
        "--experimental-watch-progress-notify-interval=1m0.5s --snapshot-count=0 "
        "--initial-cluster-state=existing --log-outputs=default,stderr,a.log --log-level=FATAL "
        "--cipher-suites=A_POLY1305,B_POLY1305_SHA256,C_POLY1305 "
        "--listen-client-http-urls=http://localhost:1");
    cr_expect(config.history == 1 && config.history_retention_ms == 7200000);
    cr_expect_eq(config.auth_token_ttl_ms, 60000);
    cr_expect_eq(config.quota_bytes, 0);
    cr_expect_eq(config.watch_progress_ms, 60500);
    cr_expect_eq(config.snapshot_count, 10000);
    cr_expect_eq(config.join, 1);
    cr_expect_str_eq(config.log_file, "stderr,a.log");
    cr_expect_str_eq(config.tls_cipher_suites,
                     "A_POLY1305_SHA256,B_POLY1305_SHA256,C_POLY1305_SHA256");
    cr_expect_str_eq(config.listen_client_urls, "http://localhost:2379,http://localhost:1");
    must_load("--auto-compaction-retention=90s");
    cr_expect_eq(config.history_retention_ms, 90000);
    must_load("--auto-compaction-mode=revision --auto-compaction-retention=1000");
    cr_expect_eq(config.history, 1000);
}

Test(etcd_command, a_restriction_is_honored_or_is_an_error)
{
    static const struct {
        const char *line;
        struct ms_restrictions expected;
    } cases[] = {
        {"", {0}},
        {"--auth-token=simple --tls-max-version=TLS1.3 --enable-grpc-gateway --cipher-suites=",
         {0}},
        {"ETCD_AUTH_TOKEN=", {0}},
        {"--auth-token=", {.no_passwords = 1}},
        {"--auth-token=jwt,priv-key=k,ttl=", {.token_lifetime_ms = 300000}},
        {"ETCD_AUTH_TOKEN=jwt,ttl=1m,priv-key=k,pub-key=p", {.token_lifetime_ms = 60000}},
        {"--auth-token=jwt,pub-key=p,ttl=0s", {.token_lifetime_ms = 1, .no_passwords = 1}},
        {"--tls-max-version=TLS1.2", {.no_tls_1_3 = 1}},
        {"--self-signed-cert-validity=2", {.self_signed_days = 730}},
        {"--config-file " YAML_PATH, {.grpc_only = 1}},
    };

    write_yaml("Enable-gRPC-Gateway: off\nauth-token:\n");
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ms_restrictions expected = cases[i].expected;

        expected.verifies_monitoring = 1;
        must_load(cases[i].line);
        cr_expect_arr_eq(&config.restrictions, &expected, sizeof(expected), "%s", cases[i].line);
    }
    expect_error("--auth-token=other", "must be simple");
    expect_error("--auth-token=jwt,ttl", "must be simple");
    expect_error("--auth-token=jwt,ttl=5", "must be simple");
    expect_error("--tls-max-version=TLS1.1", "must be TLS1.2");
    expect_error("--tls-max-version=TLS1.2 --tls-min-version=TLS1.3", "at least");
    expect_error("--cipher-suites=TLS_RSA_WITH_RC4_128_SHA", "needs a suite");
    expect_yaml_error("ClientTLSInfo: {CRLFile: a}", "not supported");
}

Test(etcd_command, unused_values_are_listed)
{
    must_load(
        "--max-wals=5 ETCD_UNSAFE_NO_FSYNC=1 --enable-pprof=false --enable-v2=false --proxy=off "
        "--feature-gates=InitialCorruptCheck=true,SetMemberLocalAddr=true --peer-auto-tls "
        "--max-request-bytes=1073741824");
    cr_expect_str_eq(command.translation.ignored.text,
                     "ETCD_UNSAFE_NO_FSYNC, --max-wals, --peer-auto-tls, "
                     "--feature-gates SetMemberLocalAddr");
    cr_expect_str_eq(command.translation.limited.text, "--max-request-bytes=67108864");
}

Test(etcd_command, errors_name_what_the_user_wrote)
{
#define HTTPS "--listen-client-urls=https://[::1]:1 --advertise-client-urls=https://a:1 "
    expect_error("--nonsense", "not defined: --nonsense");
    expect_error("--storage=rocksdb", "METASTORE_STORAGE");
    expect_error("--name", "needs an argument: --name");
    expect_error("--pre-vote false", "after an equals sign");
    expect_error("grpc-proxy start", "etcd grpc-proxy");
    expect_error("ETCD_GRPC_KEEPALIVE_TIMEOUT=5", "ETCD_GRPC_KEEPALIVE_TIMEOUT must be a duration");
    expect_error("ETCD_HEARTBEAT_INTERVAL=201", "5 times ETCD_HEARTBEAT_INTERVAL");
    expect_error("ETCD_DISCOVERY=https://example.com/1", "ETCD_DISCOVERY is not supported");
    expect_error("ETCD_DISCOVERY_SRV=example.com --initial-cluster=default=http://a:1",
                 "ETCD_DISCOVERY_SRV cannot be used with --initial-cluster");
    expect_error("--feature-gates=Typo=true", "feature gate Typo");
    expect_error("--initial-cluster-state=old", "new or existing");
    expect_error("--auto-compaction-mode=revision --auto-compaction-retention=1h", "revisions");
    expect_error("--listen-client-urls=http://[::1]:1", "--advertise-client-urls is required");
    expect_error(HTTPS "ETCD_CERT_FILE=c", "option ETCD_CERT_FILE requires --key-file");
    expect_error(HTTPS "--cert-file=c --key-file=k --client-cert-auth", "--trusted-ca-file");
    expect_error("METASTORE_MEMORY_LIMIT=1", "option METASTORE_MEMORY_LIMIT must be");
}

Test(etcd_command, yaml_file)
{
    write_yaml("name: 'a'\n"
               "wal-dir:\n"
               "quota-backend-bytes: 8e+09\n"
               "listen-client-urls: https://127.0.0.1:1 , https://127.0.0.2:1\n"
               "initial-advertise-peer-urls: https://a:2\n"
               "auto-compaction-retention: 1\n"
               "grpc-keepalive-timeout: 3000000000\n"
               "proxy: off\n"
               "log-outputs: [stdout]\n"
               "typo: {a: 1}\n"
               "client-transport-security: &tls\n"
               "  cert-file: c\n"
               "  key-file: k\n"
               "  client-cert-auth: yes\n"
               "  trusted-ca-file: ca\n"
               "peer-transport-security:\n"
               "  <<: *tls\n"
               "  key-file: peer-key\n"
               "  allowed-cn:\n"
               "    - x\n"
               "    - y\n");
    must_load("ETCD_MAX_TXN_OPS=invalid ETCD_CONFIG_FILE=" YAML_PATH " --data-dir=ignored");
    cr_expect_str_eq(strrchr(config.node_dir, '/'), "/a.etcd");
    cr_expect_eq(config.quota_bytes, 8000000000);
    cr_expect_str_eq(config.listen_client_urls, "https://127.0.0.1:1,https://127.0.0.2:1");
    cr_expect_eq(config.history_retention_ms, 3600000);
    cr_expect_eq(config.keepalive_timeout_ms, 3000);
    cr_expect_str_eq(config.log_file, "stdout");
    cr_expect(strcmp(config.tls_key, "k") == 0 && config.tls_client_login == 1);
    cr_expect(strcmp(config.peer_tls_cert, "c") == 0 &&
              strcmp(config.peer_tls_key, "peer-key") == 0);
    cr_expect_str_eq(config.peer_tls_allowed_names, "CN=x,CN=y");
    cr_expect_str_eq(command.settings.unknown.text, "typo (" YAML_PATH ":10)");
    cr_expect_str_eq(command.settings.overridden.text, "ETCD_MAX_TXN_OPS, --data-dir");
}

Test(etcd_command, errors_in_the_yaml_file_name_the_line)
{
    expect_yaml_error("name: a\n\tdata-dir: b\n", YAML_PATH ":2: invalid YAML");
    expect_yaml_error("name: a\n\nb: \xff\n", YAML_PATH ":3: invalid YAML");
    expect_yaml_error("name: *missing\n", YAML_PATH ":1: invalid YAML");
    expect_yaml_error("name=a\n", YAML_PATH ":1: expected lines");
    expect_yaml_error("a: [[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]]\n", "nested too deeply");
    expect_yaml_error("&a {<<: *a}\n", "must not be nested");
    expect_yaml_error("name: [a]\n", "name (" YAML_PATH ":1) must be a single value");
    expect_yaml_error("\nsnapshot-count: many\n", "snapshot-count (" YAML_PATH ":2) must be");
    expect_yaml_error("\ntls-min-version: SSL\n", "tls-min-version (" YAML_PATH ":2) must be");
    expect_yaml_error("listen-client-urls: https://127.0.0.1:1\n"
                      "client-transport-security:\n  allowed-cn: [a]\n  allowed-hostname: [b]\n",
                      "client-transport-security.allowed-cn (" YAML_PATH ":3) and");
    expect_yaml_error("peer-transport-security:\n  allowed-cn: ['Smith, John']\n", "with a comma");
    cr_expect_eq(load("--config-file=/nonexistent"), MS_EIO);
}
