/*
 * Tests TLS between the nodes of a real cluster: rotation under load, joining, and rejections.
 */
#include <sys/stat.h>

#include "tests/support/pki.h"
#include "tests/support/tls_bundle.h"
#include "tests/support/traffic.h"
#include "tests/system/members_fixture.h"

MEMBERS_SUITE(peer_tls);

static struct traffic writers[3];
static struct ms_instant load_started;

/* Atomically replaces a file in the directory of node i. */
static void install(unsigned i, const char *name, const char *text)
{
    char next[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];

    files_path(next, sizeof(next), "%s/next", peers[i].node.dir);
    files_path(path, sizeof(path), "%s/%s", peers[i].node.dir, name);
    files_write(next, text, strlen(text));
    cr_assert_eq(chmod(next, 0600), 0);
    cr_assert_eq(rename(next, path), 0);
}

/* Gives node i a new certificate for 127.0.0.`host`. */
static void install_certificate(unsigned i, const struct pki_identity *ca, unsigned host)
{
    struct pki_identity identity;
    char names[32];

    (void)snprintf(names, sizeof(names), "IP:127.0.0.%u", host);
    identity = pki_issue(ca, "member", names);
    install(i, "peer.crt", identity.cert);
    install(i, "peer.key", identity.key);
}

/* Gives each node i the peer URL https://127.0.0.i:PORT, so that every member has its own host. */
static void use_https_urls(void)
{
    for (unsigned i = 1; i <= PEERS; i++) {
        (void)snprintf(peers[i].url, sizeof(peers[i].url), "https://127.0.0.%u:%u", i, free_port());
    }
}

/* Starts node i with the cluster key or the certificate in its directory. Node 4 joins. */
static void spawn_with(unsigned i, bool has_certificate)
{
    static const char *const options[][2] = {{"--cluster-key-file", "cluster.key"},
                                             {"--peer-tls-cert", "peer.crt"},
                                             {"--peer-tls-key", "peer.key"},
                                             {"--peer-tls-ca", "ca.crt"}};
    const char *arguments[16] = {"--id",
                                 peers[i].id,
                                 "--cluster",
                                 peer_urls(1, 2, 3, i == 4 ? 4 : 0, 0),
                                 "--snapshot-count=50",
                                 "--snapshot-catch-up-entries=5",
                                 i == 4 ? "--join=true" : "--join=false"};
    const struct node_launch launch = {.arguments = arguments};
    char paths[4][FILES_PATH_BYTES];
    size_t count = 7;

    for (size_t o = 0; o < 4; o++) {
        if (has_certificate == (o > 0)) {
            files_path(paths[o], sizeof(paths[o]), "%s/%s", peers[i].node.dir, options[o][1]);
            arguments[count++] = options[o][0];
            arguments[count++] = paths[o];
        }
    }
    node_spawn(&peers[i].node, &launch);
}

static void wait_all_serve(void)
{
    const struct ms_instant since = ms_clock_now();

    for (size_t i = 0; i < 3; i++) {
        cr_assert_geq(traffic_wait_success(&writers[i], since, WAIT_TIMEOUT_MS), 0);
    }
}

static void start_under_load(bool has_certificate)
{
    for (unsigned i = 1; i <= 3; i++) {
        spawn_with(i, has_certificate);
    }
    for (unsigned i = 1; i <= 3; i++) {
        node_wait_ready(&peers[i].node);
        traffic_start_writer(&writers[i - 1], peers[i].node.url, peers[i].id);
    }
    wait_all_serve();
    load_started = ms_clock_now();
}

static void stop_load_without_failures(void)
{
    wait_all_serve();
    for (size_t i = 0; i < 3; i++) {
        traffic_stop(&writers[i]);
        cr_assert_eq(traffic_count_failed(&writers[i], load_started, ms_clock_now()), 0);
        traffic_fini(&writers[i]);
    }
}

static void reload(unsigned i)
{
    ASSERT_CTL(ctl(i, "reload"), 0);
    wait_all_serve();
}

Test(peer_tls, cluster_key_is_rotated_under_load)
{
    static const char *const steps[] = {TEST_KEY_A TEST_KEY_B, TEST_KEY_B TEST_KEY_A};

    use_https_urls();
    for (unsigned i = 1; i <= 3; i++) {
        install(i, "cluster.key", TEST_KEY_A);
    }
    start_under_load(false);
    install(1, "cluster.key", "not a key");
    cr_assert_neq(ctl(1, "reload"), 0);
    cr_assert_not_null(strstr(ctl_output, "previous peer credentials stay"), "%s", ctl_output);
    for (size_t step = 0; step < 2; step++) {
        for (unsigned i = 1; i <= 3; i++) {
            install(i, "cluster.key", steps[step]);
            reload(i);
        }
    }
    /* The nodes must notice the last step without a reload. */
    for (unsigned i = 1; i <= 3; i++) {
        install(i, "cluster.key", TEST_KEY_B);
    }
    while (!node_log_has(&peers[1].node, "cluster key was removed") &&
           !node_log_has(&peers[2].node, "cluster key was removed")) {
        cr_assert_lt(ms_clock_elapsed_ms(load_started, ms_clock_now()), 2 * WAIT_TIMEOUT_MS);
        pause_briefly();
    }
    for (unsigned i = 1; i <= 3; i++) {
        reload(i); /* Make sure that every node has dropped the old key. */
    }
    stop_load_without_failures();
    finish(1, 2, 3, 0);
}

Test(peer_tls, ca_is_rotated_under_load_and_only_the_right_host_joins)
{
    const struct pki_identity old_ca = pki_issue(NULL, "old", NULL);
    const struct pki_identity new_ca = pki_issue(NULL, "new", NULL);
    char both[2 * PKI_PEM_BYTES];

    (void)snprintf(both, sizeof(both), "%s%s", old_ca.cert, new_ca.cert);
    use_https_urls();
    for (unsigned i = 1; i <= 3; i++) {
        install(i, "ca.crt", old_ca.cert);
        install_certificate(i, &old_ca, i);
    }
    start_under_load(true);
    for (unsigned step = 0; step < 3; step++) {
        for (unsigned i = 1; i <= 3; i++) {
            if (step == 1) {
                install_certificate(i, &new_ca, i);
            } else {
                install(i, "ca.crt", step == 0 ? both : new_ca.cert);
            }
            reload(i);
        }
    }
    wait_log(1, "no certificate from a trusted CA");
    while (status_number_at(leader_at(1), "first_index") <= 1) {
        wait_all_serve(); /* Write until a new member needs a snapshot. */
    }
    stop_load_without_failures();
    ASSERT_STATUS(http_get(peers[1].client, "/metrics", &response), 200);
    cr_assert_not_null(strstr(response.body, "{option=\"peer-tls-cert\"} "));
    cr_assert_null(strstr(response.body, "{option=\"peer-tls-cert\"} 0"));

    put(1, "/k", "v");
    ASSERT_CTL(ctl(1, "member add 4 %s --learner", peers[4].url), 0);
    install(4, "ca.crt", new_ca.cert);
    install_certificate(4, &new_ca, 3);
    spawn_with(4, true);
    wait_log(4, "is not valid for the host in https:");
    wait_log(4, "not valid for 127.0.0.4, the host of member 4");
    cr_assert_eq(status_number_at(4, "applied"), 0);
    install_certificate(4, &new_ca, 4);
    ASSERT_CTL(ctl(4, "reload"), 0);
    expect_value(4, "/k", "v", true);
    finish(1, 2, 3, 4, 0);
}

Test(peer_tls, mismatched_nodes_log_the_reason)
{
    install(1, "cluster.key", TEST_KEY_A);
    install(2, "cluster.key", TEST_KEY_B);
    spawn_with(1, false);
    spawn_with(2, false);
    spawn(3, peer_urls(1, 2, 3, 0), false);
    wait_log(1, "\"TLS handshake with peer failed\" address=127.0.0.1:");
    wait_log(1, "cluster key mismatch: the peer's first key");
    wait_log(2, "cluster key mismatch: the peer rejected");
    wait_log(1, "only one of the two nodes uses TLS");
    wait_log(3, "only one of the two nodes uses TLS");
    for (unsigned i = 1; i <= 3; i++) {
        cr_assert_not(node_log_has(&peers[i].node, "connected to member"));
    }
    finish(1, 2, 3, 0);
}
