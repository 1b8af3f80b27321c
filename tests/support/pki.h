/*
 * Issues certificates and revocation lists for tests, in memory. All functions abort on failure.
 */
#ifndef METASTORE_TESTS_SUPPORT_PKI_H
#define METASTORE_TESTS_SUPPORT_PKI_H

#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

#define PKI_PEM_BYTES 2048

/* A certificate and its private key, in PEM format. */
struct pki_identity {
    char cert[PKI_PEM_BYTES];
    char key[PKI_PEM_BYTES];
};

/* Aborts the test unless an OpenSSL call has succeeded. */
static inline void pki_require(bool ok)
{
    if (!ok) {
        abort();
    }
}

/* Moves the text in a memory BIO to dst, which holds PKI_PEM_BYTES bytes. */
static inline void pki_take_text(BIO *bio, char *dst)
{
    const int len_bytes = BIO_read(bio, dst, PKI_PEM_BYTES - 1);

    pki_require(len_bytes > 0);
    dst[len_bytes] = '\0';
}

/* Parses an identity. The caller frees *cert and *key. */
static inline void pki_parse(const struct pki_identity *identity, X509 **cert, EVP_PKEY **key)
{
    BIO *bio = BIO_new(BIO_s_mem());

    pki_require(BIO_puts(bio, identity->cert) > 0 && BIO_puts(bio, identity->key) > 0);
    *cert = PEM_read_bio_X509(bio, NULL, NULL, NULL);
    *key = PEM_read_bio_PrivateKey(bio, NULL, NULL, NULL);
    pki_require(*cert != NULL && *key != NULL);
    BIO_free(bio);
}

/*
 * Issues a certificate that is valid for two days. `hosts` lists its alternative names, as in
 * "IP:127.0.0.1,DNS:db1". If `ca` is NULL, creates a CA instead and ignores `hosts`.
 */
static inline struct pki_identity pki_issue(const struct pki_identity *ca, const char *name,
                                            const char *hosts)
{
    static long serial;
    struct pki_identity out;
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    X509 *cert = X509_new();
    X509_EXTENSION *extension =
        X509V3_EXT_conf_nid(NULL, NULL, ca != NULL ? NID_subject_alt_name : NID_basic_constraints,
                            ca != NULL ? hosts : "critical,CA:TRUE");
    BIO *bio = BIO_new(BIO_s_mem());
    EVP_PKEY *ca_key = NULL;
    X509 *ca_cert = NULL;

    if (ca != NULL) {
        pki_parse(ca, &ca_cert, &ca_key);
    }
    serial++;
    pki_require(X509_set_version(cert, X509_VERSION_3) &&
                ASN1_INTEGER_set(X509_get_serialNumber(cert), serial) &&
                X509_gmtime_adj(X509_getm_notBefore(cert), -60) &&
                X509_gmtime_adj(X509_getm_notAfter(cert), 2 * 86400L) &&
                X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "CN", MBSTRING_ASC,
                                           (const unsigned char *)name, -1, -1, 0) &&
                X509_set_issuer_name(cert, X509_get_subject_name(ca != NULL ? ca_cert : cert)) &&
                X509_set_pubkey(cert, key) && X509_add_ext(cert, extension, -1) &&
                X509_sign(cert, ca != NULL ? ca_key : key, EVP_sha256()) &&
                PEM_write_bio_X509(bio, cert));
    pki_take_text(bio, out.cert);
    pki_require(PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL));
    pki_take_text(bio, out.key);
    BIO_free(bio);
    X509_EXTENSION_free(extension);
    X509_free(ca_cert);
    X509_free(cert);
    EVP_PKEY_free(ca_key);
    EVP_PKEY_free(key);
    return out;
}

/* Writes a list that revokes one certificate to dst, which holds PKI_PEM_BYTES bytes. */
static inline void pki_revoke(const struct pki_identity *ca, const struct pki_identity *revoked,
                              char *dst)
{
    X509_CRL *crl = X509_CRL_new();
    X509_REVOKED *entry = X509_REVOKED_new();
    BIO *bio = BIO_new(BIO_s_mem());
    EVP_PKEY *ca_key;
    EVP_PKEY *key;
    X509 *ca_cert;
    X509 *cert;

    pki_parse(ca, &ca_cert, &ca_key);
    pki_parse(revoked, &cert, &key);
    pki_require(X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(cert)) &&
                X509_REVOKED_set_revocationDate(entry, X509_getm_notBefore(cert)) &&
                X509_CRL_add0_revoked(crl, entry) &&
                X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca_cert)) &&
                X509_CRL_set1_lastUpdate(crl, X509_get0_notBefore(cert)) &&
                X509_CRL_sign(crl, ca_key, EVP_sha256()) && PEM_write_bio_X509_CRL(bio, crl));
    pki_take_text(bio, dst);
    BIO_free(bio);
    X509_CRL_free(crl);
    X509_free(ca_cert);
    X509_free(cert);
    EVP_PKEY_free(ca_key);
    EVP_PKEY_free(key);
}

#endif
