#include "common/tls/names.h"

#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/config/config.h"

/* Returns true if `name`, which may be a wildcard, covers `host`. */
static bool covers(const char *name, const char *host)
{
    const char *domain = strchr(host, '.');

    return strcasecmp(name, host) == 0 || (name[0] == '*' && domain != NULL && domain != host &&
                                           strcasecmp(name + 1, domain) == 0);
}

/* Returns true if `name` is below `domain`, which starts with a dot. */
static bool is_below(const char *name, const char *domain)
{
    return strlen(name) > strlen(domain) &&
           strcasecmp(name + strlen(name) - strlen(domain), domain) == 0;
}

static bool has_dns_name(const X509 *certificate, bool (*matches)(const char *, const char *),
                         const char *wanted)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    bool is_found = false;

    for (int i = 0; !is_found && i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);

        if (name->type == GEN_DNS) {
            /* OpenSSL terminates every string that it decodes. An embedded NUL matches nothing. */
            const char *text = (const char *)ASN1_STRING_get0_data(name->d.dNSName);

            is_found = strlen(text) == (size_t)ASN1_STRING_length(name->d.dNSName) &&
                       matches(text, wanted);
        }
    }
    GENERAL_NAMES_free(names);
    return is_found;
}

bool ms_tls_is_valid_for(X509 *certificate, const char *host)
{
    char name[MS_CONFIG_ADDR_BYTES];
    /* Certificates contain neither the zone of an IPv6 address nor the final dot of a name. */
    size_t len_bytes = strcspn(host, "%");
    int result;

    if (len_bytes > 0 && host[len_bytes - 1] == '.') {
        len_bytes--;
    }
    if (certificate == NULL || len_bytes == 0 || len_bytes >= sizeof(name)) {
        return false;
    }
    memcpy(name, host, len_bytes);
    name[len_bytes] = '\0';
    result = X509_check_ip_asc(certificate, name, 0);
    /* The result -2 means that the name is not an IP address. */
    return result == -2 ? has_dns_name(certificate, covers, name) : result == 1;
}

bool ms_tls_names_a_host(const X509 *certificate)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    bool is_found = false;

    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const int type = sk_GENERAL_NAME_value(names, i)->type;

        is_found = is_found || type == GEN_DNS || type == GEN_IPADD;
    }
    GENERAL_NAMES_free(names);
    return is_found;
}

/* If there are several common names, the last one counts, as in etcd. */
static bool has_common_name(const X509 *certificate, const char *name)
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    bool is_equal = false;

    for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) {
        unsigned char *text = NULL;
        const int len_bytes =
            ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));

        is_equal = len_bytes > 0 && (size_t)len_bytes == strlen(name) &&
                   memcmp(text, name, (size_t)len_bytes) == 0;
        OPENSSL_free(text);
    }
    return is_equal;
}

static bool matches_entry(X509 *certificate, const char *entry)
{
    if (strncmp(entry, "CN=", 3) == 0) {
        return has_common_name(certificate, entry + 3);
    }
    if (strncmp(entry, "SAN=", 4) == 0) {
        return ms_tls_is_valid_for(certificate, entry + 4);
    }
    return has_common_name(certificate, entry) || ms_tls_is_valid_for(certificate, entry) ||
           (strncmp(entry, "*.", 2) == 0 && has_dns_name(certificate, is_below, entry + 1));
}

bool ms_tls_has_listed_name(X509 *certificate, const char *names)
{
    char list[MS_CONFIG_LIST_BYTES];
    char *rest = list;

    (void)snprintf(list, sizeof(list), "%s", names);
    while (certificate != NULL && rest != NULL) {
        const char *entry = strsep(&rest, ",");

        if (matches_entry(certificate, entry + strspn(entry, " "))) {
            return true;
        }
    }
    return false;
}

/* ---- name constraints ---- */

static bool is_in_domain(const char *host, const char *domain)
{
    const size_t prefix_bytes = strlen(host) - strlen(domain);

    return strcasecmp(host, domain) == 0 || domain[0] == '\0' ||
           (is_below(host, domain) && (domain[0] == '.' || host[prefix_bytes - 1] == '.'));
}

/* Returns true if a subtree of this type matches `name`. Without `matches`, any subtree does. */
static bool has_subtree(const STACK_OF(GENERAL_SUBTREE) * subtrees, int type,
                        bool (*matches)(const char *, const char *), const char *name)
{
    for (int i = 0; i < sk_GENERAL_SUBTREE_num(subtrees); i++) {
        const GENERAL_NAME *base = sk_GENERAL_SUBTREE_value(subtrees, i)->base;

        if (base->type == type &&
            (matches == NULL || matches(name, (const char *)ASN1_STRING_get0_data(base->d.ia5)))) {
            return true;
        }
    }
    return false;
}

/* OpenSSL misses a wildcard that covers an excluded host, and takes a URI's user for its host. */
static bool evades(const NAME_CONSTRAINTS *limits, const GENERAL_NAME *name)
{
    const char *text = name->type == GEN_DNS || name->type == GEN_URI
                           ? (const char *)ASN1_STRING_get0_data(name->d.ia5)
                           : "";
    const char *authority = name->type == GEN_URI ? strstr(text, "//") : NULL;

    if (authority != NULL && authority[2 + strcspn(authority + 2, "@/")] == '@') {
        return has_subtree(limits->permittedSubtrees, GEN_URI, NULL, NULL) ||
               has_subtree(limits->excludedSubtrees, GEN_URI, NULL, NULL);
    }
    return text[0] == '*' && has_subtree(limits->excludedSubtrees, GEN_DNS, covers, text);
}

bool ms_tls_permits_names(const X509 *ca, X509 *certificate, const char *host)
{
    int found;
    NAME_CONSTRAINTS *limits = X509_get_ext_d2i(ca, NID_name_constraints, &found, NULL);
    GENERAL_NAMES *names;
    bool ok;

    if (limits == NULL) {
        return found == -1;
    }
    names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    ok = NAME_CONSTRAINTS_check(certificate, limits) == X509_V_OK;
    for (int i = 0; ok && i < sk_GENERAL_NAME_num(names); i++) {
        ok = !evades(limits, sk_GENERAL_NAME_value(names, i));
    }
    if (ok && host != NULL) {
        ok = !has_subtree(limits->excludedSubtrees, GEN_DNS, is_in_domain, host) &&
             (has_subtree(limits->permittedSubtrees, GEN_DNS, is_in_domain, host) ||
              !has_subtree(limits->permittedSubtrees, GEN_DNS, NULL, NULL));
    }
    GENERAL_NAMES_free(names);
    NAME_CONSTRAINTS_free(limits);
    return ok;
}

const char *ms_tls_user_name(const X509 *certificate, size_t *len_bytes)
{
    const char *name = NULL;
    const X509_NAME *subject = X509_get_subject_name(certificate);

    /* If there are several common names, the last one counts, as in etcd. */
    for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) {
        const ASN1_STRING *value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
        /*
         * Ignore a name in UTF-16 or UTF-32, because its raw bytes could spell the name of
         * another user.
         */
        const bool is_wide = ASN1_STRING_type(value) == V_ASN1_BMPSTRING ||
                             ASN1_STRING_type(value) == V_ASN1_UNIVERSALSTRING;

        name = (const char *)ASN1_STRING_get0_data(value);
        *len_bytes = is_wide ? 0 : (size_t)ASN1_STRING_length(value);
    }
    return name;
}
