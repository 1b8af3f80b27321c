/*
 * Tests that configuration files and member lists mean what they show, however they were typed.
 */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/config/initial_cluster.h"
#include "common/config/options.h"
#include "tests/support/seed.h"

#define ROUNDS 300

#define COUNT(array)      (sizeof(array) / sizeof((array)[0]))
#define PICK(seed, array) ((array)[test_random_below(seed, COUNT(array))])

static const char *const line_ends[] = {"\n", "\r\n", "\r"};
static const char *const spaces[] = {"", " ", "\t", "  ", "\u00a0"};
static const char *const comments[] = {"", "", " # it's fast, too", "\t#"};

static struct ms_config config;
static struct ms_err err;
static char *environment[2];

/* Returns the path of a file with `text`. Each call replaces the previous file. */
static char *save(const char *text)
{
    static char path[32];
    static int fd = -1;

    fd = fd >= 0 ? fd : memfd_create("saved", MFD_CLOEXEC);
    cr_assert(ftruncate(fd, 0) == 0 && pwrite(fd, text, strlen(text), 0) == (ssize_t)strlen(text));
    (void)snprintf(path, sizeof(path), "/dev/fd/%d", fd);
    return path;
}

static int load(const char *text)
{
    char *argv[] = {(char *)"metastore", (char *)"--config", save(text)};
    enum ms_config_action action;

    return ms_config_load(COUNT(argv), argv, environment, &config, &action, &err);
}

static void assert_rejected(int rc, const char *needle)
{
    cr_assert_eq(rc, MS_EUSAGE, "accepted instead of: %s", needle);
    cr_assert_not_null(strstr(err.text, needle), "%s", err.text);
}

/* Appends the items with random spacing, wrapping and comments, and ends the line. */
static char *type_list(uint64_t *seed, char *end, const char *const items[], const char *line_end)
{
    for (; *items != NULL; items++) {
        const uint64_t style = items[1] != NULL ? test_random_below(seed, 3) : 3;

        end += sprintf(end, "%s%s%s", PICK(seed, spaces), *items, style <= 1 ? "," : "");
        if (style >= 1) {
            end += sprintf(end, "%s%s%s%s", PICK(seed, spaces), PICK(seed, comments), line_end,
                           style == 2 ? "," : "");
        }
    }
    return end;
}

Test(file, every_way_to_type_a_file_gives_the_same_configuration)
{
    static const char *const rows[][4] = {
        {"data-dir", "/srv/my store", "\"/srv/my store\"", "'/srv/my store'"},
        {"strict-reconfig-check", "false", "False", "NO"},
        {"quota-backend-bytes", "8589934592", "8Gi", "\"8 GB\""},
        {"history-retention", "5400000", "1h30m", "1.5 hours"},
        {"log-level", "warn", "WARN", "'warn'"},
        {"cluster-token", "a#b;c", "\"a#b;c\"", "a#b;c"}};
    uint64_t seed = test_seed("configuration");

    for (int round = 0; round < ROUNDS; round++) {
        const char *line_end = PICK(&seed, line_ends);
        char text[2048];
        char *end = stpcpy(text, round % 2 == 0 ? "\ufeff" : "");

        for (size_t i = 0; i < COUNT(rows); i++) {
            end += sprintf(end, "%s%s%s=%s", PICK(&seed, spaces), rows[i][0], PICK(&seed, spaces),
                           PICK(&seed, spaces));
            end += sprintf(end, "%s%s%s%s", rows[i][1 + test_random_below(&seed, 3)],
                           PICK(&seed, spaces), i == 1 ? " ; no" : PICK(&seed, comments), line_end);
        }
        end = type_list(&seed, stpcpy(end, "allowed-hosts ="),
                        (const char *[]){"a", "b", "c", NULL}, line_end);
        (void)stpcpy(end, "port = 7");
        cr_assert_eq(load(text), MS_OK, "%s\n%s", err.text, text);
        cr_assert_str_eq(config.data_dir, "/srv/my store", "%s", text);
        cr_assert_str_eq(config.allowed_hosts, "a,b,c", "%s", text);
        cr_assert_str_eq(config.cluster_token, "a#b;c", "%s", text);
        cr_assert(config.strict_reconfig_check == 0 && config.quota_bytes == UINT64_C(8) << 30 &&
                      config.history_retention_ms == 5400000 && config.log_level == MS_LOG_WARN &&
                      config.port == 7,
                  "%s", text);
    }
}

Test(file, a_list_continues_on_indented_lines_but_does_not_swallow_options)
{
    cr_assert_eq(load("allowed-hosts =\n  a\n  # b\n\n  c,\n  port = 7\nport = 8\n"), MS_OK);
    cr_assert_str_eq(config.allowed_hosts, "a,c");
    cr_assert_eq(config.port, 8);
    assert_rejected(load("allowed-hosts = a\nprot = 7\n"), ":2: unknown option prot");
    assert_rejected(load("log-file = stderr\n  datadir = /a\n"), ":2: unknown option datadir");
    assert_rejected(load("tls-client-allowed-names = a,\nprot=7\n"), ":2: unknown option prot");
    assert_rejected(load("log-file = stderr,\n[other]\n"), ":2: unknown section");
    cr_assert_eq(load("log-file = stderr,\n  /var/log/zone=a/log\n"), MS_OK, "%s", err.text);
    cr_assert_eq(load("allowed-hosts = a,\n  b # c=d\n"), MS_OK, "%s", err.text);
    assert_rejected(load("tls-client-allowed-names = a,\n b, CN=c,\n CN=d,\n SAN=::1\nprot: 7"),
                    ":5: unknown");
    assert_rejected(load("data-dir = /a,\n  b\n"), ":2: syntax error");
    assert_rejected(load("cluster = http://[::1]:1, # and\nport = 7\n"), ":1: cluster has a comma");
}

Test(file, a_variable_is_read_like_a_line_of_the_file)
{
    environment[0] = (char *)"METASTORE_DATA_DIR=\"/srv/x\"  # fast disk\r";
    cr_assert_eq(load(""), MS_OK, "%s", err.text);
    cr_assert_str_eq(config.data_dir, "/srv/x");
}

Test(file, a_number_that_could_be_seconds_or_hours_needs_a_unit)
{
    static const char *const names[] = {"backup-interval",        "history-retention",
                                        "auth-token-ttl",         "state-check-interval",
                                        "grpc-keepalive-timeout", "backup-archive-interval",
                                        "idle-timeout",           "restart-period"};
    static const unsigned numbers[] = {1, 24, 60, 300, 3600, 86400, 604800};
    char text[128];

    for (size_t i = 0; i < COUNT(names) * COUNT(numbers); i++) {
        (void)snprintf(text, sizeof(text), "%s = %u", names[i % COUNT(names)],
                       numbers[i / COUNT(names)]);
        assert_rejected(load(text), "needs a unit");
    }
    assert_rejected(load("request-timeout = 30"), ":1: request-timeout needs a unit");
    cr_assert_eq(
        load("auth-token-ttl = 3600000\nwatch-progress-notify-interval = 600000\n"
             "state-check-interval = 300000\nrestart-period = 60000\nhistory-retention = 0\n"
             "request-timeout = 5000\nheartbeat-interval = 25\nelection-timeout = 250\n"),
        MS_OK, "%s", err.text);
    cr_assert(config.auth_token_ttl_ms == 3600000 && config.restart_period_ms == 60000 &&
              config.request_timeout_ms == 5000 && config.heartbeat_interval_ms == 25);
}

Test(file, an_existing_directory_is_never_exchanged_for_another)
{
    static const char *const names[] = {"store  # fast disk", "store\u00a0"};
    char dir[] = "/tmp/metastore-file-XXXXXX";
    char text[128];

    cr_assert(mkdtemp(dir) != NULL && chdir(dir) == 0);
    for (size_t i = 0; i < COUNT(names); i++) {
        cr_assert_eq(mkdir(names[i], 0700), 0);
        (void)snprintf(text, sizeof(text), "data-dir = %s ; since May\n", names[i]);
        assert_rejected(load(text), "or the existing");
        (void)snprintf(text, sizeof(text), "data-dir = \"%s\"\n", names[i]);
        cr_assert_eq(load(text), MS_OK, "%s", err.text);
        cr_assert_str_eq(config.data_dir, names[i]);
        cr_assert_eq(rmdir(names[i]), 0);
    }
    assert_rejected(load("data-dir = ~"), ":1: data-dir starts with ~");
    assert_rejected(load("wal-dir = $HOME/wal"), "only a shell expands");
    assert_rejected(load("data-dir = \u201c/srv\u201d"), "typographic quote");
    cr_assert_eq(mkdir("~", 0700), 0);
    cr_assert_eq(load("data-dir = ~"), MS_OK, "%s", err.text);
    cr_assert(rmdir("~") == 0 && rmdir(dir) == 0);
}

static int resolve(const char *text)
{
    config = (struct ms_config){
        .auto_membership = 1, .finds_id = 1, .peer_allow_plaintext = 1, .name = "a"};
    (void)stpcpy(config.initial_cluster, save(text));
    return ms_initial_cluster_resolve(&config, &err);
}

Test(file, every_way_to_type_a_member_list_declares_the_same_members)
{
    static const char *const declared[] = {"a=http://a:1", "b = http://b:1", "c=http://c:1", NULL};
    static const char *const others[] = {"d=http://d:1", "e=http://e:1", NULL};
    uint64_t seed = test_seed("members");

    for (int round = 0; round < ROUNDS; round++) {
        const char *line_end = PICK(&seed, line_ends);
        const bool has_others = round % 3 == 0;
        char text[1024];
        char *end = stpcpy(text, round % 2 == 0 ? "\ufeff# members\n\n" : "");

        end = type_list(&seed, end, declared, line_end);
        (void)stpcpy(has_others ? type_list(&seed, end, others, line_end) : end, line_end);
        cr_assert_eq(resolve(text), MS_OK, "%s\n%s", err.text, text);
        cr_assert_str_eq(config.declared, "http://a:1 http://b:1 http://c:1", "%s", text);
        cr_assert_eq(ms_config_cluster_size(&config), has_others ? 5 : 3);
    }
    assert_rejected(resolve("a=http://a:1\nb=http://b:1\nc=http://c:1\n"), "with a comma");
    assert_rejected(resolve("\na=http://a:1\n"), "first line");
}
