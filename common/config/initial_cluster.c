#include "common/config/initial_cluster.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct entry {
    const char *name; /* Points into --initial-cluster, and is not NUL-terminated. */
    size_t name_bytes;
    char peer_urls[MS_PEER_URL_BYTES];
};

struct entries {
    size_t count;
    struct entry at[MS_STATUS_MEMBERS_MAX];
};

/* ---- comparing addresses ---- */

static bool share_address(const struct addrinfo *left, const struct addrinfo *right)
{
    for (; left != NULL; left = left->ai_next) {
        for (const struct addrinfo *at = right; at != NULL; at = at->ai_next) {
            if (at->ai_addrlen == left->ai_addrlen &&
                memcmp(at->ai_addr, left->ai_addr, at->ai_addrlen) == 0) {
                return true;
            }
        }
    }
    return false;
}

static bool resolve_alike(const char *first_host, const char *second_host)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *first = NULL;
    struct addrinfo *second = NULL;
    bool alike = false;

    if (getaddrinfo(first_host, NULL, &hints, &first) != 0) {
        return false;
    }
    if (getaddrinfo(second_host, NULL, &hints, &second) == 0) {
        alike = share_address(first, second);
        freeaddrinfo(second);
    }
    freeaddrinfo(first);
    return alike;
}

bool ms_initial_cluster_same_address(const char *a, const char *b)
{
    struct ms_peer_url left;
    struct ms_peer_url right;

    if (ms_peer_urls_overlap(a, b)) {
        return true;
    }
    while (ms_peer_urls_next(&a, &left)) {
        for (const char *rest = b; ms_peer_urls_next(&rest, &right);) {
            if (left.port == right.port && resolve_alike(left.host, right.host)) {
                return true;
            }
        }
    }
    return false;
}

/* Returns true if every URL in `urls` resolves to the same address as some URL in `others`. */
static bool is_covered(const char *urls, const char *others)
{
    struct ms_peer_url url;

    while (ms_peer_urls_next(&urls, &url)) {
        if (!ms_initial_cluster_same_address(url.text, others)) {
            return false;
        }
    }
    return true;
}

/* ---- parsing ---- */

static struct entry *find_entry(struct entries *entries, const char *name, size_t name_bytes)
{
    for (size_t i = 0; name_bytes > 0 && i < entries->count; i++) {
        if (entries->at[i].name_bytes == name_bytes &&
            memcmp(entries->at[i].name, name, name_bytes) == 0) {
            return &entries->at[i];
        }
    }
    return NULL;
}

static int add_url(struct entries *entries, const char *name, size_t name_bytes, const char *url,
                   struct ms_err *err)
{
    struct entry *entry = find_entry(entries, name, name_bytes);
    char joined[2 * MS_PEER_URL_BYTES];

    for (size_t i = 0; i < entries->count; i++) {
        if (ms_peer_urls_overlap(entries->at[i].peer_urls, url)) {
            return ms_err_set(err, MS_EUSAGE, 0, "option --initial-cluster lists %s twice", url);
        }
    }
    if (entry == NULL && entries->count == MS_STATUS_MEMBERS_MAX) {
        return ms_err_set(err, MS_EUSAGE, 0, "option --initial-cluster lists more than %d members",
                          MS_STATUS_MEMBERS_MAX);
    }
    if (entry == NULL) {
        entry = &entries->at[entries->count++];
        *entry = (struct entry){.name = name, .name_bytes = name_bytes};
    }
    (void)snprintf(joined, sizeof(joined), "%s%s%s", entry->peer_urls,
                   entry->peer_urls[0] != '\0' ? "," : "", url);
    if (ms_peer_urls_normalize(joined, entry->peer_urls) != MS_OK) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --initial-cluster: the URLs of %.*s are together longer than %d "
                          "bytes",
                          (int)name_bytes, name, MS_PEER_URL_BYTES - 1);
    }
    return MS_OK;
}

static int parse(const struct ms_config *config, struct entries *out, struct ms_err *err)
{
    const char *text = config->initial_cluster;
    int rc = MS_OK;

    /* Like etcd, skip empty pairs. Scripts that build the list often leave a trailing comma. */
    while (rc == MS_OK && *(text += strspn(text, ",")) != '\0') {
        const size_t pair_bytes = strcspn(text, ",");
        const size_t name_bytes = strcspn(text, "=,");
        struct ms_peer_url url;

        if (name_bytes == pair_bytes || (name_bytes == 0 && !config->join) ||
            ms_peer_url_parse(text + name_bytes + 1, pair_bytes - name_bytes - 1, &url) != MS_OK) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "option --initial-cluster: \"%.*s\" must have the form "
                              "NAME=http://HOST:PORT or NAME=https://HOST:PORT",
                              (int)(pair_bytes < 128 ? pair_bytes : 128), text);
        }
        rc = add_url(out, text, name_bytes, url.text, err);
        text += pair_bytes;
    }
    return rc;
}

/* Makes this node the only member. */
static int list_self(const struct ms_config *config, struct entries *out, struct ms_err *err)
{
    const char *name = ms_config_name(config);
    const char *urls = config->advertise_peer_urls;
    struct ms_peer_url url;
    int rc = MS_OK;

    urls = urls[0] != '\0' ? urls : MS_CONFIG_PEER_URL;
    while (rc == MS_OK && ms_peer_urls_next(&urls, &url)) {
        rc = add_url(out, name, strlen(name), url.text, err);
    }
    return rc;
}

static int by_urls(const void *a, const void *b)
{
    return strcmp(((const struct entry *)a)->peer_urls, ((const struct entry *)b)->peer_urls);
}

static int check_own_entry(const struct ms_config *config, const struct entry *own,
                           struct ms_err *err)
{
    const char *advertised = config->advertise_peer_urls;
    char normalized[MS_PEER_URL_BYTES];

    if (config->resize_cluster ||
        (config->auto_membership && own == NULL && advertised[0] != '\0')) {
        return MS_OK;
    }
    if (own == NULL) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --initial-cluster has no member named %s; set --name to one "
                          "of its names, or add %s=URL to it",
                          ms_config_name(config), ms_config_name(config));
    }
    if (advertised[0] == '\0') {
        return MS_OK;
    }
    /*
     * With --auto-membership, require identical URLs, because that mode identifies a node by its
     * URL and addresses can change. Otherwise the URLs need only resolve to the same addresses.
     */
    if (config->auto_membership
            ? ms_peer_urls_normalize(advertised, normalized) != MS_OK ||
                  strcmp(normalized, own->peer_urls) != 0
            : !is_covered(advertised, own->peer_urls) || !is_covered(own->peer_urls, advertised)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "option --initial-cluster lists %s for member %s, but its advertised "
                          "peer URLs are %s; use the same URLs in both options",
                          own->peer_urls, ms_config_name(config), advertised);
    }
    return MS_OK;
}

int ms_initial_cluster_resolve(struct ms_config *config, struct ms_err *err)
{
    const char *name = ms_config_name(config);
    struct entries entries = {.count = 0};
    const struct entry *own;
    int rc = config->initial_cluster[0] != '\0' ? parse(config, &entries, err)
                                                : list_self(config, &entries, err);

    if (rc != MS_OK) {
        return rc;
    }
    qsort(entries.at, entries.count, sizeof(entries.at[0]), by_urls);
    own = config->resize_cluster ? NULL : find_entry(&entries, name, strlen(name));
    rc = check_own_entry(config, own, err);
    memset(config->members, 0, sizeof(config->members));
    for (size_t i = 0; rc == MS_OK && i < entries.count; i++) {
        struct ms_config_member member = {.id = i + 1};
        struct ms_err why;

        memcpy(member.peer_urls, entries.at[i].peer_urls, sizeof(member.peer_urls));
        if (ms_peer_urls_check_security(member.peer_urls, ms_config_peer_security(config), &why) !=
            MS_OK) {
            rc = ms_err_set(err, MS_EUSAGE, 0, "peer URL %s", why.text);
        } else if (ms_config_add_member(config, &member) != MS_OK) {
            rc = ms_err_set(err, MS_EUSAGE, 0, "option --initial-cluster is too long");
        } else if (&entries.at[i] == own) {
            config->id = member.id;
        }
    }
    return rc;
}
