#include "common/config/initial_cluster.h"

#include <arpa/nameser.h>
#include <ctype.h>
#include <fcntl.h>
#include <netdb.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/os/file.h"
#include "common/os/text_file.h"

struct entry {
    const char *name; /* Points into the list, and is not NUL-terminated. */
    size_t name_bytes;
    char peer_urls[MS_PEER_URL_BYTES];
};

struct entries {
    size_t count;
    size_t declared_count; /* The entries from the first list of a file, or 0. */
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

static int parse(const struct ms_config *config, struct ms_bytes list, struct entries *out,
                 struct ms_err *err)
{
    /* Like etcd, skip empty pairs. Scripts that build the list often leave a trailing comma. */
    for (struct ms_bytes pair; ms_text_take_item(&list, &pair);) {
        struct ms_bytes rest = pair;
        const struct ms_bytes name = ms_text_trim(ms_bytes_split(&rest, '='));
        struct ms_peer_url url;

        rest = ms_text_trim(rest);
        if ((name.len_bytes == 0 && !config->join) ||
            ms_peer_url_parse(ms_bytes_chars(rest), rest.len_bytes, &url) != MS_OK) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "option --initial-cluster: \"%.*s\" must have the form "
                              "NAME=http://HOST:PORT or NAME=https://HOST:PORT",
                              (int)(pair.len_bytes < 128 ? pair.len_bytes : 128), pair.data);
        }
        MS_TRY(add_url(out, ms_bytes_chars(name), name.len_bytes, url.text, err));
    }
    return MS_OK;
}

struct ms_bytes ms_initial_cluster_name(const struct ms_config *config, const char *peer_urls)
{
    struct entries entries = {.count = 0};
    struct ms_err ignored;

    /* The list is validated only at the first start, so use the pairs that precede an error. */
    (void)parse(config, ms_bytes_of_text(config->initial_cluster), &entries, &ignored);
    for (size_t i = 0; i < entries.count; i++) {
        if (ms_peer_urls_overlap(entries.at[i].peer_urls, peer_urls)) {
            return (struct ms_bytes){(const uint8_t *)entries.at[i].name, entries.at[i].name_bytes};
        }
    }
    return ms_bytes_of_text("");
}

/* Like ms_initial_cluster_name(), this uses the pairs that precede an error. */
static void parse_current(const struct ms_config *config, struct entries *out)
{
    const char *pairs =
        ms_initial_cluster_is_file(config) ? config->declared_pairs : config->initial_cluster;
    struct ms_err ignored;

    (void)parse(config, ms_bytes_of_text(pairs), out, &ignored);
}

bool ms_initial_cluster_urls(const struct ms_config *config, const char *name,
                             char dst[static MS_PEER_URL_BYTES])
{
    struct entries entries = {.count = 0};
    const struct entry *entry;

    parse_current(config, &entries);
    entry = find_entry(&entries, name, strlen(name));
    if (entry != NULL) {
        memcpy(dst, entry->peer_urls, sizeof(entry->peer_urls));
    }
    return entry != NULL;
}

bool ms_initial_cluster_urls_at(const struct ms_config *config, size_t position,
                                char dst[static MS_PEER_URL_BYTES])
{
    struct entries entries = {.count = 0};

    parse_current(config, &entries);
    if (position < entries.count) {
        memcpy(dst, entries.at[position].peer_urls, MS_PEER_URL_BYTES);
    }
    return position < entries.count;
}

size_t ms_initial_cluster_size(const struct ms_config *config)
{
    struct entries entries = {.count = 0};

    parse_current(config, &entries);
    return entries.count;
}

bool ms_initial_cluster_is_file(const struct ms_config *config)
{
    return config->auto_membership && config->initial_cluster[0] == '/' &&
           strstr(config->initial_cluster, "://") == NULL;
}

/* Parses the one or two lists in a file. A list ends with its line, unless a comma continues it. */
static int parse_lists(const struct ms_config *config, struct ms_bytes text, struct entries *out,
                       struct ms_err *err)
{
    struct ms_bytes previous = MS_BYTES_LITERAL(",");
    /* If a script left the first list empty, the second must not take its place. */
    size_t lists = ms_bytes_starts_with(text, "\n") || ms_bytes_starts_with(text, "\r") ? 2 : 1;
    bool follows_gap = false;

    for (struct ms_bytes line; ms_text_take_line(&text, &line);) {
        follows_gap = follows_gap || line.len_bytes == 0;
        line = ms_text_unquote(ms_text_strip_comment(line, "#"));
        if (line.len_bytes == 0) {
            continue;
        }
        /* An empty line counts as a list, so that a second group of members is not misread. */
        lists += ms_text_is_wrapped(previous, line) ? 0 : 1 + follows_gap;
        if (lists > 2) {
            break;
        }
        follows_gap = false;
        MS_TRY(parse(config, line, out, err));
        out->declared_count = lists == 1 ? out->count : out->declared_count;
        previous = line;
    }
    if (out->declared_count == 0 || lists > 2) {
        return ms_err_set(
            err, MS_EUSAGE, 0,
            "option --initial-cluster: %.256s must list the members on its first line, and have at most two lines; to wrap a list, end each line with a comma",
            config->initial_cluster);
    }
    return MS_OK;
}

/* Reads the file into `text`, to which the entries then point. */
static int parse_file(const struct ms_config *config, char text[static MS_CONFIG_CLUSTER_BYTES],
                      struct entries *out, struct ms_err *err)
{
    const char *path = config->initial_cluster;
    struct ms_bytes content;
    struct ms_err why;

    if (ms_text_file_take(ms_file_open(AT_FDCWD, path, O_RDONLY), path, text,
                          MS_CONFIG_CLUSTER_BYTES, &content, &why) != MS_OK) {
        return ms_err_set(err, MS_EUSAGE, 0, "option --initial-cluster: %s", why.text);
    }
    /* A part of a list is often a valid list, which would remove members or allow a bootstrap. */
    if (content.len_bytes > 0 && strchr("\r\n", content.data[content.len_bytes - 1]) == NULL) {
        return ms_err_set(
            err, MS_EUSAGE, 0,
            "option --initial-cluster: %.256s may be incomplete; end it with a newline", path);
    }
    return parse_lists(config, content, out, err);
}

/* Makes this node the only member. */
static int list_self(const struct ms_config *config, struct entries *out, struct ms_err *err)
{
    const char *name = ms_config_name(config);
    const char *urls = config->advertise_peer_urls;
    struct ms_peer_url url;

    urls = urls[0] != '\0' ? urls : MS_CONFIG_PEER_URL;
    while (ms_peer_urls_next(&urls, &url)) {
        MS_TRY(add_url(out, name, strlen(name), url.text, err));
    }
    return MS_OK;
}

/* ---- DNS SRV discovery ---- */

#define SRV_PORT_OFFSET   4 /* The data of a record: priority, weight, port, target. */
#define SRV_TARGET_OFFSET 6

/* Converts an SRV record to a peer URL. Returns false if the record is malformed. */
static bool read_record(const ns_msg *message, const ns_rr *record, bool is_tls,
                        struct ms_peer_url *out)
{
    char host[NS_MAXDNAME];
    char url[NS_MAXDNAME + sizeof("https://:65535")];

    if (ns_rr_rdlen(*record) <= SRV_TARGET_OFFSET ||
        dn_expand(ns_msg_base(*message), ns_msg_end(*message),
                  ns_rr_rdata(*record) + SRV_TARGET_OFFSET, host, sizeof(host)) < 0) {
        return false;
    }
    /* All members must derive the same URLs, but DNS servers do not preserve case. */
    for (char *c = host; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    (void)snprintf(url, sizeof(url), "%s://%s:%u", is_tls ? "https" : "http", host,
                   ns_get16(ns_rr_rdata(*record) + SRV_PORT_OFFSET));
    return ms_peer_url_parse(url, strlen(url), out) == MS_OK;
}

/* The target "." means that the domain does not offer the service (RFC 2782). */
static bool lists_member(const ns_rr *record)
{
    return ns_rr_type(*record) == ns_t_srv && (ns_rr_rdlen(*record) != SRV_TARGET_OFFSET + 1 ||
                                               ns_rr_rdata(*record)[SRV_TARGET_OFFSET] != 0);
}

/* Appends a member to a list in the syntax of --initial-cluster, unless it is listed already. */
static bool append_member(const struct ms_config *config, const char *url,
                          char list[static MS_CONFIG_CLUSTER_BYTES])
{
    const size_t used_bytes = strlen(list);
    const size_t space_bytes = MS_CONFIG_CLUSTER_BYTES - used_bytes;
    char text[MS_PEER_URL_BYTES + 1];

    (void)snprintf(text, sizeof(text), "%s,", strstr(url, "://"));
    if (strstr(list, text) != NULL) {
        return true;
    }
    /* DNS has no member names. The other members only need names that differ. */
    (void)snprintf(text, sizeof(text), "#%zu", used_bytes);
    return (size_t)snprintf(list + used_bytes, space_bytes, "%s=%s,",
                            ms_initial_cluster_same_address(url, config->advertise_peer_urls)
                                ? ms_config_name(config)
                                : text,
                            url) < space_bytes;
}

/* Appends the members of the service with or without TLS. Returns MS_ENOENT if it has none. */
static int query_service(const struct ms_config *config, bool is_tls,
                         char list[static MS_CONFIG_CLUSTER_BYTES], struct ms_err *err)
{
    char name[NS_MAXDNAME];
    unsigned char response[NS_MAXMSG];
    ns_msg message;
    int len_bytes;
    bool is_valid;

    (void)snprintf(name, sizeof(name), "_etcd-server%s%s%s._tcp.%s", is_tls ? "-ssl" : "",
                   config->discovery_srv_name[0] != '\0' ? "-" : "", config->discovery_srv_name,
                   config->discovery_srv);
    len_bytes = res_search(name, ns_c_in, ns_t_srv, response, sizeof(response));
    if (len_bytes < 0) {
        return h_errno == HOST_NOT_FOUND || h_errno == NO_DATA
                   ? ms_err_set(err, MS_ENOENT, 0,
                                "option --discovery-srv: DNS has no SRV records for %.256s", name)
                   : ms_err_set(
                         err, MS_EUNAVAILABLE, 0,
                         "option --discovery-srv: the DNS query for %.256s failed; check the servers in /etc/resolv.conf",
                         name);
    }
    is_valid = len_bytes <= NS_MAXMSG && ns_initparse(response, len_bytes, &message) == 0;
    for (int i = 0; is_valid && i < ns_msg_count(message, ns_s_an); i++) {
        struct ms_peer_url url;
        ns_rr record;

        is_valid = ns_parserr(&message, ns_s_an, i, &record) == 0 &&
                   (!lists_member(&record) || (read_record(&message, &record, is_tls, &url) &&
                                               append_member(config, url.text, list)));
    }
    return is_valid
               ? MS_OK
               : ms_err_set(
                     err, MS_EINVAL, 0,
                     "option --discovery-srv: the SRV records for %.256s are malformed or too many",
                     name);
}

int ms_initial_cluster_discover(struct ms_config *config, struct ms_err *err)
{
    const bool is_tls = ms_url_is_https(config->advertise_peer_urls);
    char list[MS_CONFIG_CLUSTER_BYTES] = "";
    struct entries entries = {.count = 0};
    struct ms_err other;
    int rc;

    if (config->discovery_srv[0] == '\0' || config->initial_cluster[0] != '\0') {
        return MS_OK;
    }
    MS_TRY(query_service(config, is_tls, list, err));
    /* Some servers fail a query for a name that they do not know, so do not depend on this one. */
    rc = query_service(config, !is_tls, list, &other);
    if (rc == MS_EINVAL) {
        return ms_err_set(err, rc, 0, "%s", other.text);
    }
    if (rc == MS_EUNAVAILABLE) {
        ms_log_err(MS_LOG_WARN, "assuming that all members use the same URL scheme", &other);
    }
    memcpy(config->initial_cluster, list, sizeof(list));
    MS_TRY(parse(config, ms_bytes_of_text(config->initial_cluster), &entries, err));
    if (find_entry(&entries, ms_config_name(config), strlen(ms_config_name(config))) == NULL) {
        return ms_err_set(
            err, MS_ENOENT, 0,
            "option --discovery-srv: no SRV record in %s leads to this node's peer URL %s; add one, or correct --advertise-peer-urls",
            config->discovery_srv, config->advertise_peer_urls);
    }
    ms_log(MS_LOG_INFO, "found the members in DNS", MS_F_STR("members", list));
    return MS_OK;
}

/* ---- numbering ---- */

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

/* Both fields are large enough, because neither is longer than the file. */
static void set_declared(struct ms_config *config, const struct entries *entries)
{
    size_t urls_bytes = 0;
    size_t pairs_bytes = 0;

    memset(config->declared, 0, sizeof(config->declared));
    memset(config->declared_pairs, 0, sizeof(config->declared_pairs));
    for (size_t i = 0; i < entries->declared_count; i++) {
        const struct entry *entry = &entries->at[i];
        struct ms_peer_url url;

        urls_bytes +=
            (size_t)snprintf(config->declared + urls_bytes, sizeof(config->declared) - urls_bytes,
                             "%s%s", i > 0 ? " " : "", entry->peer_urls);
        for (const char *rest = entry->peer_urls; ms_peer_urls_next(&rest, &url);) {
            pairs_bytes += (size_t)snprintf(config->declared_pairs + pairs_bytes,
                                            sizeof(config->declared_pairs) - pairs_bytes,
                                            "%s%.*s=%s", pairs_bytes > 0 ? "," : "",
                                            (int)entry->name_bytes, entry->name, url.text);
        }
    }
}

int ms_initial_cluster_resolve(struct ms_config *config, struct ms_err *err)
{
    const char *name = ms_config_name(config);
    struct entries entries = {.count = 0};
    char text[MS_CONFIG_CLUSTER_BYTES];
    const struct entry *own;

    if (ms_initial_cluster_is_file(config)) {
        MS_TRY(parse_file(config, text, &entries, err));
    } else {
        MS_TRY(config->initial_cluster[0] != '\0'
                   ? parse(config, ms_bytes_of_text(config->initial_cluster), &entries, err)
                   : list_self(config, &entries, err));
    }
    qsort(entries.at, entries.declared_count > 0 ? entries.declared_count : entries.count,
          sizeof(entries.at[0]), by_urls);
    own = config->resize_cluster ? NULL : find_entry(&entries, name, strlen(name));
    if (own != NULL && ms_initial_cluster_is_file(config) &&
        config->advertise_peer_urls[0] != '\0' &&
        !ms_peer_urls_overlap(own->peer_urls, config->advertise_peer_urls)) {
        own = NULL; /* The name has passed to the node that replaces this one. */
    }
    memset(config->members, 0, sizeof(config->members));
    MS_TRY(check_own_entry(config, own, err));
    for (size_t i = 0; i < entries.count; i++) {
        struct ms_config_member member = {.id = i + 1};
        struct ms_err why;

        memcpy(member.peer_urls, entries.at[i].peer_urls, sizeof(member.peer_urls));
        if (ms_peer_urls_check_security(member.peer_urls, ms_config_peer_security(config), &why) !=
            MS_OK) {
            return ms_err_set(err, MS_EUSAGE, 0, "peer URL %s", why.text);
        }
        if (ms_config_add_member(config, &member) != MS_OK) {
            return ms_err_set(err, MS_EUSAGE, 0, "option --initial-cluster is too long");
        }
        if (&entries.at[i] == own) {
            config->id = member.id;
        }
    }
    set_declared(config, &entries);
    return MS_OK;
}
