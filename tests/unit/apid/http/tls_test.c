/*
 * Tests the loading of TLS files, protocol negotiation and certificate reloads.
 */
#include <ftw.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <sys/stat.h>

#include "common/tls/context.h"
#include "tests/support/pki.h"
#include "tests/support/tls_bundle.h"
#include "tests/unit/apid/api_fixture.h"

static char directory[256];

static void directory_create(void)
{
    const char *tmp = getenv("TMPDIR");

    (void)snprintf(directory, sizeof(directory), "%s/apid-tls-XXXXXX", tmp != NULL ? tmp : "/tmp");
    cr_assert_not_null(mkdtemp(directory));
}

static int remove_one(const char *path, const struct stat *info, int type, struct FTW *ftw)
{
    (void)info;
    (void)type;
    (void)ftw;
    return remove(path);
}

static void directory_remove(void)
{
    (void)nftw(directory, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

/* Returns the path of a file in the test directory. The last eight returned strings stay valid. */
static const char *path_of(const char *name, const char *suffix)
{
    static char paths[8][512];
    static unsigned next;
    char *path = paths[next++ % 8];

    (void)snprintf(path, sizeof(paths[0]), "%s/%s%s", directory, name, suffix);
    return path;
}

static void set_path(struct ms_tls_settings *files, enum ms_tls_file file, const char *path)
{
    (void)snprintf(files->paths[file], sizeof(files->paths[file]), "%s", path);
}

static struct ms_tls_settings files_of(const char *name)
{
    struct ms_tls_settings files = {0};

    set_path(&files, MS_TLS_CERT, path_of(name, ".crt"));
    set_path(&files, MS_TLS_KEY, path_of(name, ".key"));
    return files;
}

static int bundle_of(const struct ms_tls_settings *files)
{
    struct ms_err err;
    int fd;

    cr_assert_eq(ms_tls_bundle_create(files, &fd, &err), MS_OK, "%s", err.text);
    return fd;
}

/* Writes a self-signed certificate for `name` to NAME.crt and its key to NAME.key. */
static void make_certificate(const char *name)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();
    X509_NAME *subject = X509_get_subject_name(cert);
    FILE *file;

    cr_assert_not_null(key);
    X509_set_version(cert, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(cert), 1);
    X509_gmtime_adj(X509_getm_notBefore(cert), -60);
    X509_gmtime_adj(X509_getm_notAfter(cert), 3600);
    X509_set_pubkey(cert, key);
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const unsigned char *)name, -1, -1, 0);
    X509_set_issuer_name(cert, subject);
    cr_assert_gt(X509_sign(cert, key, EVP_sha256()), 0);
    file = fopen(path_of(name, ".crt"), "w");
    cr_assert_eq(PEM_write_X509(file, cert), 1);
    (void)fclose(file);
    file = fopen(path_of(name, ".key"), "w");
    cr_assert_eq(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL), 1);
    (void)fclose(file);
    X509_free(cert);
    EVP_PKEY_free(key);
}

struct client {
    SSL_CTX *context;
    SSL *ssl;
    int fd;
};

static void client_create(struct client *client)
{
    client->context = SSL_CTX_new(TLS_client_method());
    client->ssl = SSL_new(client->context);
    client->fd = fixture_connect(fixture.port);
    SSL_set_fd(client->ssl, client->fd);
}

static void client_destroy(struct client *client)
{
    SSL_free(client->ssl);
    SSL_CTX_free(client->context);
    (void)close(client->fd);
}

/* Runs the event loop until the handshake ends. Returns true if it succeeded. */
static bool handshake(struct client *client)
{
    struct ms_instant start = ms_clock_now();

    while (ms_clock_elapsed_ms(start, ms_clock_now()) < FIXTURE_TIMEOUT_MS) {
        int rc = SSL_connect(client->ssl);

        if (rc == 1) {
            return true;
        }
        if (SSL_get_error(client->ssl, rc) != SSL_ERROR_WANT_READ) {
            ERR_clear_error();
            return false;
        }
        fixture_run_once();
    }
    return false;
}

/* Sends GET /livez and returns the response, or "" if the server closes the connection. */
static const char *get_livez(struct client *client)
{
    static const char request[] = "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n";
    static char text[4096];
    struct ms_instant start = ms_clock_now();
    size_t len_bytes = 0;

    text[0] = '\0';
    cr_assert_gt(SSL_write(client->ssl, request, sizeof(request) - 1), 0);
    while (!fixture_is_complete(text, len_bytes, false)) {
        int got = SSL_read(client->ssl, text + len_bytes, (int)(sizeof(text) - 1 - len_bytes));

        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        if (got > 0) {
            len_bytes += (size_t)got;
            text[len_bytes] = '\0';
        } else if (SSL_get_error(client->ssl, got) == SSL_ERROR_WANT_READ) {
            fixture_run_once();
        } else {
            ERR_clear_error();
            return "";
        }
    }
    return text;
}

/* Returns the common name in the server's certificate. */
static const char *server_name(struct client *client)
{
    static char name[64];
    X509 *cert = SSL_get1_peer_certificate(client->ssl);

    cr_assert_not_null(cert);
    X509_NAME_get_text_by_NID(X509_get_subject_name(cert), NID_commonName, name, sizeof(name));
    X509_free(cert);
    return name;
}

static void expect_unusable(const struct ms_tls_settings *files, const char *part)
{
    SSL_CTX *context = NULL;
    struct ms_err err;
    int bundle_fd = -1;
    int rc = ms_tls_bundle_create(files, &bundle_fd, &err);

    if (rc == MS_OK) {
        rc = ms_tls_context_create(bundle_fd, MS_TLS_VERIFY_PEER, &context, &err);
        (void)close(bundle_fd);
    }
    cr_assert_eq(rc, MS_EINVAL);
    cr_assert_null(context);
    cr_assert_not_null(strstr(err.text, part), "%s", err.text);
}

Test(tls, errors_name_the_unusable_file)
{
    struct ms_tls_settings files;

    directory_create();
    make_certificate("a");
    make_certificate("b");
    files = files_of("a");
    set_path(&files, MS_TLS_CERT, path_of("none", ".crt"));
    expect_unusable(&files, "none.crt: No such file or directory");
    set_path(&files, MS_TLS_CERT, path_of("a", ".key")); /* A PEM file that holds no certificate. */
    expect_unusable(&files, "a.key: no start line");
    files = files_of("a");
    set_path(&files, MS_TLS_KEY, path_of("none", ".key"));
    expect_unusable(&files, "none.key: No such file or directory");
    files = files_of("a");
    set_path(&files, MS_TLS_KEY, path_of("b", ".key"));
    expect_unusable(&files, "b.key does not match certificate");
    files = files_of("a");
    set_path(&files, MS_TLS_CA, path_of("none", ".ca"));
    expect_unusable(&files, "none.ca: No such file or directory");
    (void)fclose(fopen(path_of("empty", ".ca"), "w"));
    /* An empty CA file must not disable client authentication. */
    set_path(&files, MS_TLS_CA, path_of("empty", ".ca"));
    expect_unusable(&files, "empty.ca is empty");
    directory_remove();
}

Test(tls, invalid_revocation_lists_and_cipher_suites_are_rejected)
{
    struct ms_tls_settings files;

    directory_create();
    make_certificate("a");
    files = files_of("a");
    set_path(&files, MS_TLS_CA, path_of("a", ".crt"));
    set_path(&files, MS_TLS_CRL, path_of("a", ".crt"));
    expect_unusable(&files, "cannot load TLS revocation list");
    files = files_of("a");
    (void)strcpy(files.cipher_suites, "TLS_AES_128_GCM_SHA256,NULL-SHA");
    expect_unusable(&files, "unknown or insecure TLS cipher suite \"NULL-SHA\"");
    (void)strcpy(files.cipher_suites, "ECDHE-ECDSA-AES128-GCM-SHA256");
    files.min_version = MS_TLS_1_3;
    expect_unusable(&files, "the minimum version is TLS 1.3");
    directory_remove();
}

Test(tls, a_bundle_cannot_be_modified)
{
    struct ms_tls_settings files;
    int fd;

    directory_create();
    make_certificate("a");
    files = files_of("a");
    fd = bundle_of(&files);
    cr_assert_eq(pwrite(fd, "x", 1, 0), -1);
    cr_assert_eq(ftruncate(fd, 0), -1);
    directory_remove();
}

/* A TLS file that is a FIFO is rejected, because reading it could block forever. */
Test(tls, non_regular_files_are_rejected, .timeout = 30)
{
    struct ms_tls_settings files;

    directory_create();
    make_certificate("a");
    cr_assert_eq(mkfifo(path_of("fifo", ".pem"), 0600), 0);
    files = files_of("a");
    set_path(&files, MS_TLS_CERT, path_of("fifo", ".pem"));
    expect_unusable(&files, "fifo.pem is not a regular file");
    files = files_of("a");
    set_path(&files, MS_TLS_KEY, path_of("fifo", ".pem"));
    expect_unusable(&files, "fifo.pem is not a regular file");
    files = files_of("a");
    set_path(&files, MS_TLS_CA, path_of("fifo", ".pem"));
    expect_unusable(&files, "fifo.pem is not a regular file");
    directory_remove();
}

/* OpenSSL must not prompt for a passphrase, even if there is a terminal. */
Test(tls, an_encrypted_key_is_rejected)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    struct ms_tls_settings files;
    FILE *file;

    directory_create();
    make_certificate("a");
    files = files_of("a");
    set_path(&files, MS_TLS_KEY, path_of("locked", ".key"));
    file = fopen(files.paths[MS_TLS_KEY], "w");
    cr_assert_eq(PEM_write_PKCS8PrivateKey(file, key, EVP_aes_128_cbc(), "phrase", 6, NULL, NULL),
                 1);
    (void)fclose(file);
    EVP_PKEY_free(key);
    expect_unusable(&files, "locked.key is encrypted");
    directory_remove();
}

Test(tls, http_over_tls_with_alpn)
{
    static const unsigned char protocols[] = "\x02h2\x08http/1.1";
    const unsigned char *selected;
    unsigned selected_bytes;
    struct ms_tls_settings files;
    struct client client;

    directory_create();
    make_certificate("a");
    files = files_of("a");
    fixture_start_tls(1000, bundle_of(&files));
    client_create(&client);
    cr_assert(handshake(&client));
    cr_assert_eq(strncmp(get_livez(&client), "HTTP/1.1 200", 12), 0);
    client_destroy(&client);

    client_create(&client);
    cr_assert_eq(SSL_set_alpn_protos(client.ssl, protocols, sizeof(protocols) - 1), 0);
    cr_assert(handshake(&client));
    SSL_get0_alpn_selected(client.ssl, &selected, &selected_bytes);
    cr_assert_eq(selected_bytes, 2);
    cr_assert_arr_eq(selected, "h2", 2);
    client_destroy(&client);
    directory_remove();
}

Test(tls, old_versions_are_rejected)
{
    struct ms_tls_settings files;
    struct client client;

    directory_create();
    make_certificate("a");
    files = files_of("a");
    fixture_start_tls(1000, bundle_of(&files));
    client_create(&client);
    SSL_set_security_level(client.ssl, 0);
    SSL_set_min_proto_version(client.ssl, TLS1_VERSION);
    SSL_set_max_proto_version(client.ssl, TLS1_1_VERSION);
    cr_assert_not(handshake(&client));
    client_destroy(&client);
    client_create(&client);
    SSL_set_max_proto_version(client.ssl, TLS1_2_VERSION);
    cr_assert(handshake(&client));
    cr_assert_eq(strncmp(get_livez(&client), "HTTP/1.1 200", 12), 0);
    client_destroy(&client);
    directory_remove();
}

Test(tls, certificate_changes_for_new_connections_only)
{
    struct ms_tls_settings files;
    struct client early;
    struct client old;
    struct client new;
    struct ms_err err;

    directory_create();
    make_certificate("a");
    make_certificate("b");
    files = files_of("a");
    fixture_start_tls(1000, bundle_of(&files));
    /*
     * This connection is accepted before the certificate reload, but starts its handshake
     * afterward.
     */
    client_create(&early);
    fixture_run_once();
    client_create(&old);
    cr_assert(handshake(&old));
    files = files_of("b");
    cr_assert_eq(http_use_tls(fixture.apid.http, bundle_of(&files), &err), MS_OK);
    client_create(&new);
    cr_assert(handshake(&new));
    cr_assert_str_eq(server_name(&new), "b");
    cr_assert_eq(strncmp(get_livez(&old), "HTTP/1.1 200", 12), 0,
                 "an existing connection must survive the reload");
    cr_assert(handshake(&early));
    cr_assert_str_eq(server_name(&early), "a");
    client_destroy(&new);

    set_path(&files, MS_TLS_KEY, path_of("a", ".key"));
    cr_assert_eq(http_use_tls(fixture.apid.http, bundle_of(&files), &err), MS_EINVAL);
    client_create(&new);
    cr_assert(handshake(&new));
    cr_assert_str_eq(server_name(&new), "b", "a failed reload must keep the previous certificate");
    client_destroy(&new);
    client_destroy(&old);
    client_destroy(&early);
    directory_remove();
}

Test(tls, client_certificates_are_required)
{
    struct ms_tls_settings files;
    struct client client;

    directory_create();
    make_certificate("server");
    make_certificate("friend");
    make_certificate("untrusted");
    files = files_of("server");
    set_path(&files, MS_TLS_CA, path_of("friend", ".crt"));
    fixture_start_tls(1000, bundle_of(&files));

    client_create(&client);
    cr_assert_eq(SSL_use_certificate_file(client.ssl, path_of("friend", ".crt"), SSL_FILETYPE_PEM),
                 1);
    cr_assert_eq(SSL_use_PrivateKey_file(client.ssl, path_of("friend", ".key"), SSL_FILETYPE_PEM),
                 1);
    cr_assert(handshake(&client));
    cr_assert_eq(strncmp(get_livez(&client), "HTTP/1.1 200", 12), 0);
    client_destroy(&client);

    client_create(&client);
    /*
     * In TLS 1.3, the client finishes its handshake before the server has verified the client
     * certificate.
     */
    cr_assert(!handshake(&client) || get_livez(&client)[0] == '\0');
    client_destroy(&client);

    client_create(&client);
    cr_assert_eq(
        SSL_use_certificate_file(client.ssl, path_of("untrusted", ".crt"), SSL_FILETYPE_PEM), 1);
    cr_assert_eq(
        SSL_use_PrivateKey_file(client.ssl, path_of("untrusted", ".key"), SSL_FILETYPE_PEM), 1);
    cr_assert(!handshake(&client) || get_livez(&client)[0] == '\0');
    client_destroy(&client);
    directory_remove();
}

/*
 * The server writes the pending request's response to a TLS connection that has already failed.
 * Other clients must not be affected.
 */
Test(tls, invalid_record_after_a_pending_request_affects_no_other_client)
{
    static const char request[] = "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n";
    struct ms_command command;
    struct ms_tls_settings files;
    struct client client;
    struct ms_op_id id;

    directory_create();
    make_certificate("a");
    files = files_of("a");
    fixture_start_tls(FIXTURE_TIMEOUT_MS, bundle_of(&files));
    client_create(&client);
    cr_assert(handshake(&client));
    cr_assert_gt(SSL_write(client.ssl, request, sizeof(request) - 1), 0);
    id = fixture_expect_proposal("/a", &command);
    fixture_send(client.fd, "this is no record of TLS");
    fixture_run_once();
    fixture_apply(id, MS_RESULT_OK, 2);
    fixture_wait_for(0);
    client_destroy(&client);
    client_create(&client);
    cr_assert(handshake(&client));
    fixture_expect_start(get_livez(&client), "HTTP/1.1 200");
    client_destroy(&client);
    directory_remove();
}

Test(tls, request_before_close_notify_is_served_and_the_connection_closes)
{
    static const char request[] = "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n";
    struct ms_instant start;
    struct ms_tls_settings files;
    struct client client;
    char text[64] = "";

    directory_create();
    make_certificate("a");
    files = files_of("a");
    fixture_start_tls(100, bundle_of(&files));
    client_create(&client);
    cr_assert(handshake(&client));
    cr_assert_gt(SSL_write(client.ssl, request, sizeof(request) - 1), 0);
    cr_assert_eq(SSL_shutdown(client.ssl), 0);
    for (start = ms_clock_now(); http_connections(fixture.apid.http) > 0; fixture_run_once()) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
    }
    cr_assert_gt(SSL_read(client.ssl, text, sizeof(text) - 1), 0);
    fixture_expect_start(text, "HTTP/1.1 504");
    client_destroy(&client);
    directory_remove();
}

/* Returns the number of certificates that a server sends whose CA file holds its issuer. */
static int count_sent_certificates(const struct pki_identity *issuer)
{
    const struct pki_identity own = pki_issue(issuer, "server", "IP:127.0.0.1");
    const struct test_credentials credentials = {
        .files = {[MS_TLS_CERT] = own.cert, [MS_TLS_KEY] = own.key, [MS_TLS_CA] = issuer->cert}};
    struct client client;
    int count;

    fixture_start_tls(FIXTURE_TIMEOUT_MS, test_bundle_create(&credentials));
    client_create(&client);
    cr_assert(handshake(&client));
    count = sk_X509_num(SSL_get_peer_cert_chain(client.ssl));
    client_destroy(&client);
    return count;
}

Test(tls, a_root_in_the_ca_file_is_not_sent)
{
    const struct pki_identity root = pki_issue(NULL, "root", NULL);

    cr_assert_eq(count_sent_certificates(&root), 1);
}

Test(tls, an_intermediate_in_the_ca_file_is_sent)
{
    const struct pki_identity root = pki_issue(NULL, "root", NULL);
    const struct pki_identity intermediate = pki_issue(&root, "intermediate", "DNS:ca");

    cr_assert_eq(count_sent_certificates(&intermediate), 2);
}
