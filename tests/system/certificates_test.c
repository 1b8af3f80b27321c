/*
 * Tests the life cycle of certificates: replacement without a signal, intermediate CAs, revocation,
 * protocol settings, expiry, and the reporting of failed handshakes.
 */
#include <stdio.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "tests/support/free_port.h"
#include "tests/system/fixture.h"

SYSTEM_SUITE(certificates);

#define SERVER_FILES "--tls-cert", "server.crt", "--tls-key", "server.key"

/* Runs a shell command in the test's directory, and returns its exit status. */
static int shell(const char *command)
{
    char out[8192];

    return node_command((const char *const[]){"sh", "-ec", command, NULL}, out, sizeof(out));
}

/* Writes NAME.crt and NAME.key for 127.0.0.1. A NULL issuer makes a self-signed certificate. */
static void issue(const char *name, const char *issuer, bool is_ca)
{
    char signer[128] = "";
    char command[512];

    if (issuer != NULL) {
        (void)snprintf(signer, sizeof(signer), "-CA %s.crt -CAkey %s.key", issuer, issuer);
    }
    (void)snprintf(command, sizeof(command),
                   "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 2 "
                   "-subj /CN=%s -addext subjectAltName=IP:127.0.0.1 -keyout %s.key -out %s.crt "
                   "-addext basicConstraints=critical,CA:%s %s",
                   name, name, name, is_ca ? "TRUE" : "FALSE", signer);
    cr_assert_eq(shell(command), 0, "%s", command);
}

/* Enters the test's directory, and creates the CA "ca" with a server and two client certificates.
 */
static void prepare(void)
{
    cr_assert_eq(chdir(node.dir), 0);
    issue("ca", NULL, true);
    issue("server", "ca", false);
    issue("alice", "ca", false);
    issue("bob", "ca", false);
    cr_assert_eq(shell("touch index; printf '[ca]\\ndefault_ca=x\\n[x]\\ndatabase=index\\n"
                       "default_md=sha256\\ndefault_crl_days=1\\n"
                       "rand_serial=yes\\n[any_name]\\ncommonName=supplied\\n' >ca.conf"),
                 0);
}

#define CA_COMMAND "openssl ca -config ca.conf -cert ca.crt -keyfile ca.key "

/* Creates a client that trusts `ca_file`, and presents NAME.crt unless `name` is NULL. */
static struct http_client *connect_as(const char *name, const char *ca_file, uint16_t port)
{
    struct http_client *tls;
    char url[64];
    char cert[64];
    char key[64];

    (void)snprintf(url, sizeof(url), "https://127.0.0.1:%u", port);
    (void)snprintf(cert, sizeof(cert), "%s.crt", name != NULL ? name : "");
    (void)snprintf(key, sizeof(key), "%s.key", name != NULL ? name : "");
    tls = http_client_create(url);
    http_client_set_tls(tls, ca_file, name != NULL ? cert : NULL, name != NULL ? key : NULL);
    return tls;
}

/* Sends a GET on a new connection. Returns the status, or 0 if the connection failed. */
static int get_as(const char *name, const char *ca_file, const char *path)
{
    struct http_client *tls = connect_as(name, ca_file, node.port);
    const int status = http_get(tls, path, &response);

    http_client_destroy(tls);
    return status;
}

static size_t count_in_log(const char *text)
{
    char *log = node_log(&node);
    size_t count = 0;

    for (const char *at = log; (at = strstr(at, text)) != NULL; at++) {
        count++;
    }
    free(log);
    return count;
}

static void wait_for_log(const char *text, size_t count)
{
    const struct ms_instant start = ms_clock_now();

    while (count_in_log(text) < count) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), NODE_DEADLINE_MS,
                     "the log lacks \"%s\"", text);
        (void)usleep(10000);
    }
}

static uint64_t metric(const char *series)
{
    const char *line;

    ASSERT_STATUS(get_as("alice", "ca.crt", "/metrics"), 200);
    line = strstr(response.body, series);
    cr_assert_not_null(line, "no metric %s", series);
    return strtoull(line + strlen(series), NULL, 10);
}

/* Waits until new connections get a certificate that `ca_file` has signed. */
static void wait_until_served(const char *ca_file)
{
    const struct ms_instant start = ms_clock_now();

    while (get_as(NULL, ca_file, "/livez") != 200) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), NODE_DEADLINE_MS,
                     "the new certificate is not served");
        (void)usleep(50000);
    }
}

Test(certificates, a_new_certificate_is_served_only_once_its_key_has_arrived)
{
    prepare();
    issue("renewed", NULL, false);
    node_start(&node, SERVER_FILES, NULL);
    cr_assert_eq(shell("cp renewed.crt server.crt"), 0);
    wait_for_log("TLS key server.key does not match certificate server.crt", 1);
    cr_assert_eq(metric("\nmetastore_tls_reload_failures_total "), 1);
    cr_assert_eq(shell("cp renewed.key server.key"), 0);
    wait_until_served("renewed.crt");
    node_finish(&node);
}

/* Kubernetes updates a mounted Secret by replacing the symbolic link "..data". */
Test(certificates, a_replaced_symbolic_link_is_followed)
{
    prepare();
    issue("renewed", NULL, false);
    cr_assert_eq(shell("mkdir old new; mv server.* old; cp renewed.crt new/server.crt;"
                       "cp renewed.key new/server.key; ln -s old ..data;"
                       "ln -s ..data/server.crt ..data/server.key ."),
                 0);
    node_start(&node, SERVER_FILES, NULL);
    ASSERT_STATUS(get_as(NULL, "ca.crt", "/livez"), 200);
    cr_assert_eq(shell("ln -s new next; mv -T next ..data; rm -r old"), 0);
    wait_until_served("renewed.crt");
    node_finish(&node);
}

Test(certificates, an_intermediate_ca_is_a_trust_anchor)
{
    prepare();
    issue("intermediate", "ca", true);
    issue("carol", "intermediate", false);
    node_start(&node, SERVER_FILES, "--tls-client-ca", "intermediate.crt", NULL);
    ASSERT_STATUS(get_as("carol", "ca.crt", "/livez"), 200);
    ASSERT_STATUS(get_as("alice", "ca.crt", "/livez"), 0);
    node_finish(&node);
}

Test(certificates, revocation_rejects_new_connections_and_closes_open_ones)
{
    struct http_client *alice;
    struct http_client *bob;

    prepare();
    cr_assert_eq(shell(CA_COMMAND "-gencrl -out revoked"), 0);
    node_start(&node, SERVER_FILES, "--tls-client-ca", "ca.crt", "--tls-client-crl", "revoked",
               NULL);
    alice = connect_as("alice", "ca.crt", node.port);
    bob = connect_as("bob", "ca.crt", node.port);
    http_client_set_http2(bob);
    ASSERT_STATUS(http_put(alice, "/k", "v", &response), 204);
    ASSERT_STATUS(http_get(bob, "/k", &response), 200);

    /* The second certificate revocation list is in DER format, which etcd uses. */
    cr_assert_eq(shell(CA_COMMAND "-revoke bob.crt;" CA_COMMAND "-gencrl |"
                                  "openssl crl -outform DER -out next; mv next revoked"),
                 0);
    wait_for_log("closing a TLS connection", 1);
    /* The first request may still go to the closed connection. The second opens a new one. */
    ASSERT_STATUS(http_get(bob, "/k", &response), 0);
    ASSERT_STATUS(http_get(bob, "/k", &response), 0);
    wait_for_log("TLS handshake failed", 1);
    cr_assert_geq(count_in_log("reason=\"certificate revoked\""), 2);
    ASSERT_STATUS(http_get(alice, "/k", &response), 200);
    cr_assert_eq(count_in_log("closing a TLS connection"), 1);
    http_client_destroy(alice);
    http_client_destroy(bob);
    node_finish(&node);
}

Test(certificates, removing_a_ca_closes_only_the_connections_that_depend_on_it)
{
    struct http_client *alice;
    struct http_client *carol;

    prepare();
    issue("old", NULL, true);
    issue("carol", "old", false);
    cr_assert_eq(shell("cat ca.crt old.crt >trusted"), 0);
    node_start(&node, SERVER_FILES, "--tls-client-ca", "trusted", NULL);
    alice = connect_as("alice", "ca.crt", node.port);
    carol = connect_as("carol", "ca.crt", node.port);
    ASSERT_STATUS(http_get(alice, "/livez", &response), 200);
    ASSERT_STATUS(http_get(carol, "/livez", &response), 200);
    cr_assert_eq(shell("cp ca.crt trusted"), 0);
    wait_for_log("reason=\"no certificate from a trusted CA;", 1);
    ASSERT_STATUS(http_get(carol, "/livez", &response), 0);
    ASSERT_STATUS(http_get(alice, "/livez", &response), 200);
    cr_assert_eq(count_in_log("closing a TLS connection"), 1);
    http_client_destroy(alice);
    http_client_destroy(carol);
    node_finish(&node);
}

Test(certificates, an_expired_certificate_does_not_replace_a_valid_one)
{
    prepare();
    node_start(&node, SERVER_FILES, NULL);
    cr_assert_eq(shell("openssl req -new -key server.key -subj /CN=server -out request;" CA_COMMAND
                       "-batch -notext -outdir . -policy any_name -in request -out next "
                       "-startdate 20200101000000Z -enddate 20200102000000Z;"
                       "mv next server.crt"),
                 0);
    wait_for_log("server.crt fails a test handshake: the certificate or its CA has expired", 1);
    ASSERT_STATUS(get_as(NULL, "ca.crt", "/livez"), 200);
    node_finish(&node);
}

Test(certificates, a_revoked_intermediate_rejects_the_certificates_that_it_issued)
{
    prepare();
    issue("intermediate", "ca", true);
    issue("carol", "intermediate", false);
    cr_assert_eq(shell("cat intermediate.crt >>carol.crt;" CA_COMMAND
                       "-revoke intermediate.crt;" CA_COMMAND "-gencrl -out revoked"),
                 0);
    node_start(&node, SERVER_FILES, "--tls-client-ca", "ca.crt", "--tls-client-crl", "revoked",
               NULL);
    ASSERT_STATUS(get_as("carol", "ca.crt", "/livez"), 0);
    wait_for_log("reason=\"certificate revoked\"", 1);
    ASSERT_STATUS(get_as("alice", "ca.crt", "/livez"), 200);
    node_finish(&node);
}

Test(certificates, an_outdated_revocation_list_causes_a_warning_but_no_outage)
{
    prepare();
    cr_assert_eq(shell(CA_COMMAND "-revoke bob.crt;" CA_COMMAND
                                  "-gencrl -crl_lastupdate 20200101000000Z "
                                  "-crl_nextupdate 20200102000000Z -out revoked"),
                 0);
    node_start(&node, SERVER_FILES, "--tls-client-ca", "ca.crt", "--tls-client-crl", "revoked",
               NULL);
    wait_for_log("TLS revocation list has expired", 1);
    cr_assert(node_log_has(&node, "not_after=2020-01-02T00:00:00Z"));
    cr_assert_eq(metric("_expiry_timestamp_seconds{option=\"tls-client-crl\"} "), 1577923200);
    ASSERT_STATUS(get_as("bob", "ca.crt", "/livez"), 0);
    node_finish(&node);
}

Test(certificates, expiry_is_a_metric)
{
    const uint64_t two_days_s = 2 * 24 * 3600;
    const uint64_t earliest_s = ms_clock_wall_ms() / 1000 - 1 + two_days_s;
    uint64_t expiry_s;

    prepare();
    node_start(&node, SERVER_FILES, NULL);
    expiry_s = metric("_expiry_timestamp_seconds{option=\"tls-cert\"} ");
    cr_assert_geq(expiry_s, earliest_s);
    cr_assert_leq(expiry_s, ms_clock_wall_ms() / 1000 + two_days_s);
    cr_assert_not(node_log_has(&node, "expires soon"), "a new short-lived certificate is normal");
    node_finish(&node);
}

Test(certificates, failed_handshakes_are_counted_and_logged_at_a_limited_rate)
{
    enum {
        ATTEMPTS = 30
    };

    prepare();
    issue("untrusted", NULL, false);
    node_start(&node, SERVER_FILES, "--tls-client-ca", "ca.crt", NULL);
    /* Connect and close, like a TCP health check. This must not count as a failed handshake. */
    (void)close(http_raw_connect(node.port));
    ASSERT_STATUS(get_as("untrusted", "ca.crt", "/livez"), 0);
    wait_for_log("reason=\"no certificate from a trusted CA;", 1);
    ASSERT_STATUS(get_as(NULL, "ca.crt", "/livez"), 0);
    wait_for_log("reason=\"peer did not return a certificate\"", 1);
    for (int i = 2; i < ATTEMPTS; i++) {
        ASSERT_STATUS(http_get(client, "/livez", &response), 0);
    }
    wait_for_log("reason=\"http request\"", 1);
    cr_assert_eq(metric("\nmetastore_tls_rejected_connections_total "), ATTEMPTS);
    cr_assert(node_log_has(&node, "address=127.0.0.1:"));
    cr_assert_lt(count_in_log("TLS handshake failed"), ATTEMPTS);
    node_finish(&node);
}

/* Returns true if curl can connect with the given TLS options. */
static bool connects_with(const char *options)
{
    char command[256];

    (void)snprintf(command, sizeof(command),
                   "curl -sf --cacert ca.crt %s https://127.0.0.1:%u/livez", options, node.port);
    return shell(command) == 0;
}

Test(certificates, the_version_and_the_cipher_suites_can_be_restricted)
{
    char out[256];

    prepare();
    cr_assert_eq(shell("echo 'tls-cipher-suites = TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,"
                       "TLS_AES_128_GCM_SHA256' >node.ini"),
                 0);
    node_start(&node, SERVER_FILES, "--config", "node.ini", NULL);
    cr_assert(connects_with("--tls-max 1.2 --ciphers ECDHE-ECDSA-AES128-GCM-SHA256"));
    cr_assert_not(connects_with("--tls-max 1.2 --ciphers ECDHE-ECDSA-AES256-GCM-SHA384"));
    cr_assert(connects_with("--tlsv1.3 --tls13-ciphers TLS_AES_128_GCM_SHA256"));
    cr_assert_not(connects_with("--tlsv1.3 --tls13-ciphers TLS_AES_256_GCM_SHA384"));

    cr_assert_eq(shell("echo 'tls-min-version = TLS1.3' >node.ini"), 0);
    admin_command(&node, "reload", out, sizeof(out));
    cr_assert_not(connects_with("--tls-max 1.2"));
    cr_assert(connects_with("--tlsv1.3 --tls13-ciphers TLS_AES_256_GCM_SHA384"));
    node_finish(&node);
}

Test(certificates, an_https_metrics_listener_needs_no_client_certificate)
{
    const uint16_t port = free_port();
    struct http_client *prober;
    char url[64];

    prepare();
    (void)snprintf(url, sizeof(url), "https://127.0.0.1:%u", port);
    node_start(&node, SERVER_FILES, "--tls-client-ca", "ca.crt", "--listen-metrics", url, NULL);
    ASSERT_STATUS(get_as(NULL, "ca.crt", "/livez"), 0);
    prober = connect_as(NULL, "ca.crt", port);
    http_client_set_http2(prober);
    ASSERT_STATUS(http_get(prober, "/livez", &response), 200);
    ASSERT_STATUS(http_put(prober, "/k", "v", &response), 404);
    ASSERT_STATUS(get_as("alice", "ca.crt", "/k"), 404);
    http_client_destroy(prober);
    node_finish(&node);
}
