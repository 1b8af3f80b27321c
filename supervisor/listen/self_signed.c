#include "supervisor/listen/self_signed.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/config/listen_urls.h"
#include "common/os/file.h"

#define DIR_NAME  "fixtures"
#define CERT_NAME "cert.pem"
#define KEY_NAME  "key.pem"

/* A running node does not renew its certificate, so by default it lasts ten years. */
#define VALID_DAYS 3650
/* The validity starts a day early, for clients whose clocks are behind. */
#define BACKDATE_DAYS 1
#define SERIAL_BITS   127

/* ---- the certificate ---- */

/* Adds a host name or an IP address to the subject alternative names, unless it is listed. */
static bool add_host(GENERAL_NAMES *names, const char *host)
{
    GENERAL_NAME *name = a2i_GENERAL_NAME(NULL, NULL, NULL, GEN_IPADD, host, 0);

    if (name == NULL) {
        ERR_clear_error();
        name = a2i_GENERAL_NAME(NULL, NULL, NULL, GEN_DNS, host, 0);
    }
    for (int i = 0; name != NULL && i < sk_GENERAL_NAME_num(names); i++) {
        if (GENERAL_NAME_cmp(sk_GENERAL_NAME_value(names, i), name) == 0) {
            GENERAL_NAME_free(name);
            return true;
        }
    }
    if (name == NULL || sk_GENERAL_NAME_push(names, name) <= 0) {
        GENERAL_NAME_free(name);
        return false;
    }
    return true;
}

static bool add_hosts(X509 *certificate, const char *urls)
{
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    struct ms_peer_url url;
    bool ok = names != NULL && add_host(names, "localhost") && add_host(names, "127.0.0.1") &&
              add_host(names, "::1");

    while (ok && ms_listen_urls_next(&urls, &url)) {
        url.host[strcspn(url.host, "%")] = '\0'; /* Strip an IPv6 suffix such as %eth0. */
        ok = add_host(names, url.host);
    }
    ok = ok && X509_add1_ext_i2d(certificate, NID_subject_alt_name, names, 0, 0) == 1;
    GENERAL_NAMES_free(names);
    return ok;
}

static bool add_extension(X509 *certificate, int nid, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, nid, value);
    const bool ok = extension != NULL && X509_add_ext(certificate, extension, -1) == 1;

    X509_EXTENSION_free(extension);
    return ok;
}

/*
 * Sets a random serial number, and includes it in the subject to make the subject unique. Each node
 * needs its own subject, because clients look up trusted certificates by subject. The subject has
 * no common name, because a common name would be taken as a user name.
 */
static bool set_identity(X509 *certificate)
{
    X509_NAME *subject = X509_get_subject_name(certificate);
    BIGNUM *serial = BN_new();
    char *digits = NULL;
    bool ok;

    if (serial != NULL && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1) {
        digits = BN_bn2hex(serial);
    }
    ok = digits != NULL && BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL &&
         X509_NAME_add_entry_by_txt(subject, "O", MBSTRING_ASC, (const uint8_t *)"metastore", -1,
                                    -1, 0) == 1 &&
         X509_NAME_add_entry_by_txt(subject, "OU", MBSTRING_ASC, (const uint8_t *)digits, -1, -1,
                                    0) == 1 &&
         X509_set_issuer_name(certificate, subject) == 1;
    OPENSSL_free(digits);
    BN_free(serial);
    return ok;
}

static bool fill_and_sign(X509 *certificate, EVP_PKEY *key, const char *urls, int days)
{
    return X509_set_version(certificate, X509_VERSION_3) == 1 && set_identity(certificate) &&
           X509_time_adj_ex(X509_getm_notBefore(certificate), -BACKDATE_DAYS, 0, NULL) != NULL &&
           X509_time_adj_ex(X509_getm_notAfter(certificate), days, 0, NULL) != NULL &&
           X509_set_pubkey(certificate, key) == 1 &&
           add_extension(certificate, NID_basic_constraints, "critical,CA:FALSE") &&
           add_extension(certificate, NID_ext_key_usage, "serverAuth,clientAuth") &&
           add_hosts(certificate, urls) && X509_sign(certificate, key, EVP_sha256()) > 0;
}

/* ---- the files ---- */

/*
 * Opens a subdirectory, which is created if it is missing, and closes parent_fd. Returns -1 with
 * errno set on failure. Does not follow a symbolic link, because a compromised storaged could
 * create one to redirect the supervisor to another directory.
 */
static int descend(int parent_fd, const char *name)
{
    int fd = -1;
    int saved;

    if (parent_fd < 0) {
        return -1;
    }
    if (mkdirat(parent_fd, name, 0700) == 0 || errno == EEXIST) {
        fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    }
    saved = errno;
    (void)close(parent_fd);
    errno = saved;
    return fd;
}

/* Returns true if a file is missing or the certificate has expired. */
static bool needs_new_files(int dir_fd)
{
    const int fd = ms_file_open(dir_fd, CERT_NAME, O_RDONLY | O_NOFOLLOW);
    X509 *certificate = NULL;
    bool has_expired;
    BIO *pem;

    if (fd < 0) {
        return errno == ENOENT;
    }
    /*
     * Do not replace a certificate that cannot be parsed. The error is reported when it is loaded.
     */
    pem = BIO_new_fd(fd, BIO_NOCLOSE);
    if (pem != NULL) {
        certificate = PEM_read_bio_X509(pem, NULL, NULL, (char[]){""});
    }
    has_expired = certificate != NULL && X509_cmp_current_time(X509_get0_notAfter(certificate)) < 0;
    X509_free(certificate);
    BIO_free(pem);
    (void)close(fd);
    ERR_clear_error();
    return has_expired || (faccessat(dir_fd, KEY_NAME, F_OK, AT_EACCESS) != 0 && errno == ENOENT);
}

/* Durably removes a file, if it exists. Returns false with errno set on failure. */
static bool remove_file(int dir_fd, const char *name)
{
    return unlinkat(dir_fd, name, 0) == 0 ? fsync(dir_fd) == 0 : errno == ENOENT;
}

/* Durably replaces a file with the contents of a memory BIO. Returns false with errno set. */
static bool replace_file(int dir_fd, const char *name, BIO *pem)
{
    char *data = NULL;
    const long len_bytes = BIO_get_mem_data(pem, &data);

    return ms_file_replace(dir_fd, name, data, (size_t)len_bytes);
}

/*
 * Creates both files. The old certificate is removed first and the new one is written last, so a
 * crash cannot leave a certificate beside the wrong key.
 */
static int create_files(int dir_fd, const struct self_signed_request *request, const char *path,
                        struct ms_err *err)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    BIO *key_pem = BIO_new(BIO_s_secmem());
    BIO *certificate_pem = BIO_new(BIO_s_mem());
    int rc = MS_OK;

    if (key == NULL || certificate == NULL || key_pem == NULL || certificate_pem == NULL ||
        !fill_and_sign(certificate, key, request->urls,
                       request->days != 0 ? (int)request->days : VALID_DAYS) ||
        PEM_write_bio_PrivateKey(key_pem, key, NULL, NULL, 0, NULL, NULL) != 1 ||
        PEM_write_bio_X509(certificate_pem, certificate) != 1) {
        const char *reason = ERR_reason_error_string(ERR_peek_error());

        rc = ms_err_set(err, MS_EIO, 0, "cannot create the self-signed certificate %s: %s", path,
                        reason != NULL ? reason : "out of memory");
        ERR_clear_error();
    } else if (!remove_file(dir_fd, CERT_NAME) || !replace_file(dir_fd, KEY_NAME, key_pem) ||
               !replace_file(dir_fd, CERT_NAME, certificate_pem)) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot write the self-signed certificate %s", path);
    } else {
        ms_log(MS_LOG_INFO, "created a self-signed certificate", MS_F_STR("file", path));
    }
    BIO_free(certificate_pem);
    BIO_free(key_pem);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return rc;
}

static bool format_path(const struct self_signed_request *request, const char *name,
                        char dst[static MS_CONFIG_PATH_BYTES])
{
    return snprintf(dst, MS_CONFIG_PATH_BYTES, "%s/" DIR_NAME "/%s/%s", request->node_dir,
                    request->kind, name) < MS_CONFIG_PATH_BYTES;
}

int self_signed_prepare(const struct self_signed_request *request, struct ms_tls_settings *settings,
                        struct ms_err *err)
{
    int rc = MS_OK;
    int dir_fd;

    if (!format_path(request, CERT_NAME, settings->paths[MS_TLS_CERT]) ||
        !format_path(request, KEY_NAME, settings->paths[MS_TLS_KEY])) {
        return ms_err_set(err, MS_EIO, ENAMETOOLONG,
                          "cannot create a self-signed certificate in %s", request->node_dir);
    }
    settings->data_dir_bytes = (uint32_t)strlen(request->node_dir);
    dir_fd = open(request->node_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    dir_fd = descend(descend(dir_fd, DIR_NAME), request->kind);
    if (dir_fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open the directory %s/" DIR_NAME "/%s",
                          request->node_dir, request->kind);
    }
    if (needs_new_files(dir_fd)) {
        rc = create_files(dir_fd, request, settings->paths[MS_TLS_CERT], err);
    }
    (void)close(dir_fd);
    return rc;
}
