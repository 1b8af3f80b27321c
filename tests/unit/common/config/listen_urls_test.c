/*
 * Tests the forms and the validation of listen URLs, and what other settings derive from them.
 */
#include "common/config/listen_urls.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "common/config/allowed_hosts.h"
#include "common/config/client_urls.h"

static struct ms_config config = {
    .id = 1, .port = 9121, .listen = "127.0.0.1", .cluster = "http://10.0.0.1:9021"};

#define SET(field, text) (void)snprintf(config.field, sizeof(config.field), "%s", text)

Test(listen_urls, a_unix_url_names_a_file)
{
    static const char *const cases[][3] = {
        {"unix://localhost:1234", "localhost:1234", "localhost"},
        {"unixs://127.0.0.1:0", "127.0.0.1:0", "127.0.0.1"},
        {"unix:///run/etcd.sock", "/run/etcd.sock", "localhost"},
        {"unix:/run/etcd.sock", "/run/etcd.sock", "localhost"},
        {"unix://dir/etcd.sock", "dir/etcd.sock", "localhost"},
    };
    struct ms_peer_url url;

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert_eq(ms_peer_url_parse(cases[i][0], strlen(cases[i][0]), &url), MS_OK);
        cr_assert_str_eq(url.path, cases[i][1]);
        cr_assert_str_eq(url.host, cases[i][2]);
        cr_assert(ms_peer_url_is_loopback(&url));
    }
    cr_assert(ms_peer_url_is_same("unix:///a", "unixs:/a"));
    cr_assert_not(ms_peer_url_is_same("unix://localhost:1", "http://localhost:1"));
}

Test(listen_urls, invalid_lists_are_rejected)
{
    static const char *const lists[] = {"unix://",     "unix:///",    "unix://a b",   "http://a:1,",
                                        ",http://a:1", "http://a",    "http://a:1/b", "tcp://a:1",
                                        "http://:1",   "https://a:1", "unixs://a",    "unix://a?b"};
    char path[200];
    struct ms_err err;

    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        SET(listen_client_urls, lists[i]);
        cr_assert_eq(ms_listen_urls_check(&config, &err), MS_EUSAGE, "%s", lists[i]);
        cr_assert_not_null(strstr(err.text, "--listen-client-urls"), "%s", err.text);
    }
    (void)snprintf(path, sizeof(path), "unix://%0*d", MS_SOCKET_PATH_BYTES, 0);
    SET(listen_client_urls, path);
    cr_assert_eq(ms_listen_urls_check(&config, &err), MS_EUSAGE);
    SET(listen_client_urls, "http://a:0,unix://b");
    cr_assert_eq(ms_listen_urls_check(&config, &err), MS_OK);
    SET(listen_peer_urls, "https://a:1");
    cr_assert_eq(ms_listen_urls_check(&config, &err), MS_EUSAGE);
    config.peer_auto_tls = 1;
    cr_assert_eq(ms_listen_urls_check(&config, &err), MS_OK);
    config.port = 2379;
    cr_assert_eq(ms_listen_urls_check(&config, &err), MS_EUSAGE);
}

Test(listen_urls, reachable_urls_are_advertised_and_allowed)
{
    char hosts[MS_ALLOWED_HOSTS_BYTES];
    char urls[MS_CLIENT_URLS_BYTES];

    SET(listen_client_urls, "http://127.0.0.1:1,unix://a,http://localhost:0");
    ms_client_urls_of(&config, urls);
    cr_assert_str_eq(urls, "http://127.0.0.1:1,unix://a");
    SET(listen_client_urls, "unix://a,https://0.0.0.0:2,https://[::]:2,http://db.example:3");
    ms_client_urls_of(&config, urls);
    cr_assert_str_eq(urls, "https://10.0.0.1:2,http://db.example:3");
    ms_allowed_hosts_of(&config, hosts);
    cr_assert(ms_allowed_hosts_match(hosts, "db.example:3", strlen("db.example:3")));
}

Test(listen_urls, only_peer_urls_let_raftd_use_unix_sockets)
{
    SET(listen_client_urls, "unix://a");
    cr_assert_not(ms_listen_urls_have_unix_peer(&config));
    SET(cluster, "http://127.0.0.1:1,unix://b");
    cr_assert(ms_listen_urls_have_unix_peer(&config));
}
