#include "supervisor/ctl/client/connection.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "common/base/clock.h"
#include "common/config/peer_url.h"
#include "common/os/file.h"
#include "common/tls/context.h"
#include "common/tls/names.h"
#include "common/tls/verify.h"
#include "supervisor/ctl/client/resolver.h"

#define KEEPALIVE_S_DEFAULT 60

/* The time for which an attempt prefers a new lookup to the last known addresses. */
#define REFRESH_MS 200u

/* Returns the time at which a wait that begins now ends. */
static struct ms_instant end_of(const struct connection_wait *wait)
{
    const struct ms_instant silent = ms_clock_add_ms(ms_clock_now(), wait->silence_ms);

    return wait->silence_ms != 0 && silent.ns < wait->until.ns ? silent : wait->until;
}

static int wait_for(struct pollfd wanted, const struct connection_wait *wait, struct ms_err *err)
{
    struct pollfd fds[] = {wanted, {.fd = wait->interrupt_fd, .events = POLLIN}};
    const struct ms_instant until = end_of(wait);

    for (;;) {
        const struct ms_instant now = ms_clock_now();
        /*
         * Poll once more after the deadline. The response may have arrived in time even though this
         * process was delayed and did not notice it.
         */
        const bool is_late = now.ns >= until.ns;
        const uint64_t left_ms = is_late ? 0 : ms_clock_elapsed_ms(now, until) + 1;
        const int ready = poll(fds, 2, (int)MIN(left_ms, CONNECTION_TICK_MS));

        if (wait->ticker.tick != NULL) {
            wait->ticker.tick(wait->ticker.ctx);
        }
        if (ready > 0) {
            return fds[1].revents != 0 ? ms_err_set(err, MS_EINTR, 0, "interrupted") : MS_OK;
        }
        if (ready < 0 && errno != EINTR) {
            return ms_err_set(err, MS_EIO, errno, "poll failed");
        }
        if (is_late) {
            return ms_err_set(err, MS_EAGAIN, 0, "timed out waiting for a response");
        }
    }
}

int connection_poll(const struct connection *connection, bool also_writable,
                    const struct connection_wait *wait, struct ms_err *err)
{
    const struct pollfd wanted = {.fd = connection->fd,
                                  .events = also_writable ? POLLIN | POLLOUT : POLLIN};

    return wait_for(wanted, wait, err);
}

/* ---- host names ---- */

static void parse_url(const char *url, struct resolver_name *out)
{
    const char *host = strchr(url, '/') + 2;
    const bool has_brackets = host[0] == '[';
    const size_t host_bytes = strcspn(host + has_brackets, has_brackets ? "]" : ":");
    const char *colon = strchr(host + host_bytes + has_brackets, ':');
    const char *default_port = ms_url_is_https(url) ? "443" : "80";

    (void)snprintf(out->host, sizeof(out->host), "%.*s", (int)host_bytes, host + has_brackets);
    (void)snprintf(out->port, sizeof(out->port), "%s", colon != NULL ? colon + 1 : default_port);
}

/* Waits only briefly for a new result if there is an earlier one. */
static int resolve(const struct resolver_name *name, const struct connection_wait *wait,
                   struct resolver_result *out, struct ms_err *err)
{
    struct connection_wait limit = *wait;
    int done_fd;
    int rc;

    MS_TRY(resolver_begin(name, out, &done_fd, err));
    if (done_fd < 0) {
        return MS_OK;
    }
    if (out->count > 0) {
        limit.silence_ms = REFRESH_MS;
    }
    rc = wait_for((struct pollfd){.fd = done_fd, .events = POLLIN}, &limit, err);
    ms_file_close(done_fd);
    if (rc == MS_EAGAIN) {
        return out->count > 0 ? MS_OK
                              : ms_err_set(err, rc, 0, "cannot resolve %s: timed out", name->host);
    }
    MS_TRY(rc);
    return resolver_end(name, out, err);
}

/* ---- sockets ---- */

static bool set_option(int fd, int level, int name, int value)
{
    return setsockopt(fd, level, name, &value, sizeof(value)) == 0;
}

static bool set_tcp_options(const struct connection *connection)
{
    const int fd = connection->fd;
    const int keepalive_s =
        connection->keepalive_s != 0 ? connection->keepalive_s : KEEPALIVE_S_DEFAULT;

    return set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1) &&
           set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1) &&
           set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, keepalive_s) &&
           set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, keepalive_s);
}

static int connect_to(struct connection *connection, const struct sockaddr *to, socklen_t to_bytes,
                      const struct connection_wait *wait, struct ms_err *err)
{
    const int fd = socket(to->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int error = 0;
    socklen_t error_bytes = sizeof(error);

    connection->fd = fd;
    if (fd < 0 || (to->sa_family != AF_UNIX && !set_tcp_options(connection)) ||
        (connect(fd, to, to_bytes) != 0 && errno != EINPROGRESS)) {
        return ms_err_set(err, MS_EUNAVAILABLE, errno, "cannot connect");
    }
    MS_TRY(wait_for((struct pollfd){.fd = fd, .events = POLLOUT}, wait, err));
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &error_bytes) != 0) {
        error = errno;
    }
    return error != 0 ? ms_err_set(err, MS_EUNAVAILABLE, error, "cannot connect") : MS_OK;
}

/* Tries the addresses in order. Each attempt except the last may use half of the remaining time. */
static int connect_to_any(struct connection *connection, const struct resolver_result *to,
                          const struct connection_wait *wait, struct ms_err *err)
{
    int rc = MS_EUNAVAILABLE;

    for (size_t i = 0; i < to->count && (rc == MS_EUNAVAILABLE || rc == MS_EAGAIN); i++) {
        struct connection_wait share = *wait;

        if (i + 1 < to->count) {
            share.until = end_of(wait);
            share.until.ns -= ms_clock_elapsed_ns(ms_clock_now(), share.until) / 2;
        }
        connection_close(connection);
        rc = connect_to(connection, &to->at[i].any,
                        to->at[i].any.sa_family == AF_INET ? sizeof(to->at[i].v4)
                                                           : sizeof(to->at[i].v6),
                        &share, err);
    }
    return rc;
}

/* Connects to a unix:// or unixs:// URL. Sets out->host to the name that a certificate must have.
 */
static int connect_to_file(struct connection *connection, const char *url,
                           struct resolver_name *out, const struct connection_wait *wait,
                           struct ms_err *err)
{
    struct sockaddr_un file = {.sun_family = AF_UNIX};
    struct ms_peer_url parsed;

    if (ms_peer_url_parse(url, strlen(url), &parsed) != MS_OK) {
        return ms_err_set(err, MS_EUSAGE, 0, "invalid endpoint \"%s\"", url);
    }
    memcpy(file.sun_path, parsed.path, sizeof(file.sun_path));
    (void)snprintf(out->host, sizeof(out->host), "%s", parsed.host);
    return connect_to(connection, (const struct sockaddr *)&file, sizeof(file), wait, err);
}

static int connect_to_host(struct connection *connection, const char *url,
                           struct resolver_name *out, const struct connection_wait *wait,
                           struct ms_err *err)
{
    struct resolver_result addresses;

    parse_url(url, out);
    MS_TRY(resolve(out, wait, &addresses, err));
    return connect_to_any(connection, &addresses, wait, err);
}

/* ---- TLS ---- */

static const char *tls_reason(void)
{
    const char *reason = ms_tls_take_error();

    return reason != NULL ? reason : "the server closed the connection";
}

/*
 * OpenSSL's write callback. It replaces OpenSSL's own socket writer, which raises SIGPIPE if the
 * connection is broken.
 */
static int write_encrypted(BIO *bio, const char *data, int len_bytes)
{
    const struct connection *connection = BIO_get_data(bio);
    const ssize_t sent = send(connection->fd, data, (size_t)len_bytes, MSG_NOSIGNAL);

    BIO_clear_retry_flags(bio);
    if (sent < 0 && (errno == EAGAIN || errno == EINTR)) {
        BIO_set_retry_write(bio);
    }
    return (int)sent;
}

static long control_writer(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static bool use_key(SSL_CTX *context, const char *path)
{
    BIO *pem;
    EVP_PKEY *key;
    bool ok;

    if (SSL_CTX_use_PrivateKey_file(context, path, SSL_FILETYPE_PEM) == 1) {
        return true;
    }
    pem = BIO_new_file(path, "r");
    key = ms_tls_read_any_key(pem);
    ok = key != NULL && SSL_CTX_use_PrivateKey(context, key) == 1;
    EVP_PKEY_free(key);
    BIO_free(pem);
    return ok;
}

static int load_files(SSL_CTX *context, const struct connection_tls *tls, struct ms_err *err)
{
    const char *key = tls->key != NULL ? tls->key : tls->cert;

    if ((tls->cacert != NULL ? SSL_CTX_load_verify_file(context, tls->cacert)
                             : SSL_CTX_set_default_verify_paths(context)) != 1) {
        return ms_err_set(err, MS_EUSAGE, 0, "cannot load the CA certificates of %s: %s",
                          tls->cacert != NULL ? tls->cacert : "the system", tls_reason());
    }
    if (tls->cert != NULL && SSL_CTX_use_certificate_chain_file(context, tls->cert) != 1) {
        return ms_err_set(err, MS_EUSAGE, 0, "cannot load the certificate in %s: %s", tls->cert,
                          tls_reason());
    }
    if (tls->cert != NULL && !use_key(context, key)) {
        return ms_err_set(err, MS_EUSAGE, 0, "cannot load the private key in %s: %s", key,
                          tls_reason());
    }
    return MS_OK;
}

static bool is_address(const char *host)
{
    struct in_addr unused;

    return strchr(host, ':') != NULL || inet_pton(AF_INET, host, &unused) == 1;
}

/* Verifies the server's certificate. Its common name counts if it has no other host name. */
static int verify_server(X509_STORE_CTX *check, void *host)
{
    X509 *certificate = X509_STORE_CTX_get0_cert(check);
    const STACK_OF(X509) * chain;

    if (ms_tls_verify(check, NULL) != 1) {
        return 0;
    }
    if (ms_tls_is_valid_for(certificate, host)) {
        return 1;
    }
    if (is_address(host) ||
        X509_check_host(certificate, host, 0, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL) != 1) {
        X509_STORE_CTX_set_error(check, X509_V_ERR_HOSTNAME_MISMATCH);
        return 0;
    }
    chain = X509_STORE_CTX_get0_chain(check);
    for (int i = 1; i < sk_X509_num(chain); i++) {
        if (!ms_tls_permits_names(sk_X509_value(chain, i), certificate, host)) {
            X509_STORE_CTX_set_error(check, X509_V_ERR_PERMITTED_VIOLATION);
            return 0;
        }
    }
    return 1;
}

/* Reads the TLS files. They are read for each connection, so that they can be replaced. */
static int create_context(struct connection *connection, const char *host, struct ms_err *err)
{
    static const uint8_t protocols[] = {2, 'h', '2'};
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    BIO_METHOD *writer = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "socket writer");

    connection->context = context;
    connection->writer = writer;
    if (context == NULL || writer == NULL || BIO_meth_set_write(writer, write_encrypted) != 1 ||
        BIO_meth_set_ctrl(writer, control_writer) != 1 ||
        SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) != 1 ||
        SSL_CTX_set_alpn_protos(context, protocols, sizeof(protocols)) != 0) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot initialize TLS");
    }
    ms_tls_allow_weak_chain(context);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    /* `host` need not outlive the handshake, because renegotiation is disabled. */
    SSL_CTX_set_cert_verify_callback(context, verify_server, (char *)host);
    (void)SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
    (void)SSL_CTX_set_mode(context,
                           SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    return load_files(context, &connection->tls, err);
}

static bool create_session(struct connection *connection, const char *host)
{
    BIO *writer;

    connection->ssl = SSL_new(connection->context);
    if (connection->ssl == NULL || SSL_set_rfd(connection->ssl, connection->fd) != 1) {
        return false;
    }
    writer = BIO_new(connection->writer);
    if (writer == NULL) {
        return false;
    }
    BIO_set_data(writer, connection);
    SSL_set0_wbio(connection->ssl, writer);
    return is_address(host) || SSL_set_tlsext_host_name(connection->ssl, (char *)host) == 1;
}

/* Returns the status of an OpenSSL call that returned `result`. */
static int tls_status(const struct connection *connection, int result, struct ms_err *err)
{
    const int error = SSL_get_error(connection->ssl, result);
    const long verification = SSL_get_verify_result(connection->ssl);

    if (error == SSL_ERROR_NONE) {
        return MS_OK;
    }
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) {
        return MS_EAGAIN;
    }
    if (verification != X509_V_OK) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "cannot verify the server's certificate: %s",
                          ms_tls_verify_error(verification));
    }
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "TLS: %s", tls_reason());
}

static int start_tls(struct connection *connection, const char *host,
                     const struct connection_wait *wait, struct ms_err *err)
{
    int rc;

    ERR_clear_error();
    MS_TRY(create_context(connection, host, err));
    if (!create_session(connection, host)) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot initialize TLS");
    }
    for (;;) {
        ERR_clear_error();
        rc = tls_status(connection, SSL_connect(connection->ssl), err);
        if (rc != MS_EAGAIN) {
            return rc;
        }
        MS_TRY(connection_poll(connection, SSL_want_write(connection->ssl), wait, err));
    }
}

/* ---- the connection ---- */

int connection_open(struct connection *connection, const char *url,
                    const struct connection_wait *wait, struct ms_err *err)
{
    struct resolver_name address = {.host = ""};
    int rc;

    MS_TRY_GOTO(fail, ms_url_is_unix(url) ? connect_to_file(connection, url, &address, wait, err)
                                          : connect_to_host(connection, url, &address, wait, err));
    if (ms_url_is_https(url)) {
        MS_TRY_GOTO(fail, start_tls(connection, address.host, wait, err));
    }
    return MS_OK;
fail:
    connection_close(connection);
    return rc;
}

void connection_close(struct connection *connection)
{
    SSL_free(connection->ssl);
    SSL_CTX_free(connection->context);
    BIO_meth_free(connection->writer);
    ms_file_close(connection->fd);
    *connection = (struct connection){
        .tls = connection->tls, .keepalive_s = connection->keepalive_s, .fd = -1};
}

static int socket_status(ssize_t result, size_t *len_bytes, struct ms_err *err)
{
    if (result > 0) {
        *len_bytes = (size_t)result;
        return MS_OK;
    }
    if (result == 0) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "the server closed the connection");
    }
    return errno == EAGAIN || errno == EINTR
               ? MS_EAGAIN
               : ms_err_set(err, MS_EUNAVAILABLE, errno, "the connection broke");
}

int connection_read(struct connection *connection, void *dst, size_t *len_bytes, struct ms_err *err)
{
    if (connection->ssl == NULL) {
        return socket_status(recv(connection->fd, dst, *len_bytes, 0), len_bytes, err);
    }
    ERR_clear_error();
    return tls_status(connection, SSL_read_ex(connection->ssl, dst, *len_bytes, len_bytes), err);
}

int connection_write(struct connection *connection, struct ms_bytes data, size_t *written_bytes,
                     struct ms_err *err)
{
    if (connection->ssl == NULL) {
        return socket_status(send(connection->fd, data.data, data.len_bytes, MSG_NOSIGNAL),
                             written_bytes, err);
    }
    ERR_clear_error();
    return tls_status(connection,
                      SSL_write_ex(connection->ssl, data.data, data.len_bytes, written_bytes), err);
}

bool connection_is_local(const struct connection *connection)
{
    char hosts[2][NI_MAXHOST] = {"", ""}; /* They stay equal for a Unix-domain socket. */

    for (size_t i = 0; i < 2; i++) {
        struct sockaddr_storage storage;
        struct sockaddr *address = (struct sockaddr *)&storage;
        socklen_t len_bytes = sizeof(storage);

        if ((i == 0 ? getsockname : getpeername)(connection->fd, address, &len_bytes) == 0) {
            (void)getnameinfo(address, len_bytes, hosts[i], NI_MAXHOST, NULL, 0, NI_NUMERICHOST);
        }
    }
    return strcmp(hosts[0], hosts[1]) == 0 || strncmp(hosts[1], "127.", strlen("127.")) == 0;
}

void connection_common_name(const struct connection *connection, char *dst, size_t capacity_bytes)
{
    const X509 *certificate = connection->ssl != NULL ? SSL_get_certificate(connection->ssl) : NULL;
    size_t len_bytes = 0;
    const char *name = certificate != NULL ? ms_tls_user_name(certificate, &len_bytes) : NULL;

    (void)snprintf(dst, capacity_bytes, "%.*s", (int)len_bytes, name != NULL ? name : "");
}
