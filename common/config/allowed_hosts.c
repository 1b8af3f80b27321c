#include "common/config/allowed_hosts.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/config/listen_urls.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

bool ms_allowed_hosts_are_valid(const char *list)
{
    for (;;) {
        const size_t entry_bytes = strcspn(list, ",");
        const size_t wildcard_bytes = strncmp(list, "*.", 2) == 0 ? 2 : 0;
        const size_t name_bytes = strspn(list + wildcard_bytes, NAME_CHARACTERS);
        const bool is_any = entry_bytes == 1 && list[0] == '*';

        if (!is_any && (name_bytes == 0 || wildcard_bytes + name_bytes != entry_bytes)) {
            return false;
        }
        if (list[entry_bytes] == '\0') {
            return true;
        }
        list += entry_bytes + 1;
    }
}

static void append(char dst[static MS_ALLOWED_HOSTS_BYTES], const char *names)
{
    const size_t used_bytes = strlen(dst);

    if (names[0] != '\0') {
        (void)snprintf(dst + used_bytes, MS_ALLOWED_HOSTS_BYTES - used_bytes, ",%s", names);
    }
}

/* Appends the host of each URL in a comma-separated list. */
static void append_url_hosts(char dst[static MS_ALLOWED_HOSTS_BYTES], const char *urls)
{
    struct ms_peer_url url;

    while (ms_listen_urls_next(&urls, &url)) {
        if (url.path[0] == '\0') {
            append(dst, url.host);
        }
    }
}

void ms_allowed_hosts_of(const struct ms_config *config, char dst[static MS_ALLOWED_HOSTS_BYTES])
{
    char machine[HOST_NAME_MAX + 1];
    char peer_url[MS_PEER_URL_BYTES];

    (void)snprintf(dst, MS_ALLOWED_HOSTS_BYTES, "localhost");
    if (gethostname(machine, sizeof(machine)) == 0) {
        append(dst, machine);
    }
    if (ms_config_own_urls(config, peer_url) == MS_OK) {
        append_url_hosts(dst, peer_url);
    }
    append(dst, config->listen);
    append_url_hosts(dst, config->listen_client_urls);
    append_url_hosts(dst, config->advertise);
    append(dst, config->allowed_hosts);
}

static size_t without_trailing_dot(const char *name, size_t name_bytes)
{
    return name_bytes > 0 && name[name_bytes - 1] == '.' ? name_bytes - 1 : name_bytes;
}

static bool entry_matches(const char *entry, size_t entry_bytes, const char *host,
                          size_t host_bytes)
{
    entry_bytes = without_trailing_dot(entry, entry_bytes);
    if (entry[0] == '*') {
        const size_t suffix_bytes = entry_bytes - 1;

        return host_bytes >= suffix_bytes &&
               strncasecmp(entry + 1, host + host_bytes - suffix_bytes, suffix_bytes) == 0;
    }
    return host_bytes == entry_bytes && strncasecmp(entry, host, host_bytes) == 0;
}

bool ms_allowed_hosts_match(const char *list, const char *authority, size_t authority_bytes)
{
    bool is_numeric = true;
    size_t host_bytes = 0;

    /*
     * Always allow an IP address. A DNS rebinding attack needs a DNS lookup, and browsers never
     * look up an IP address. They treat a host as an IP address if it is in brackets or consists of
     * digits and dots (WHATWG URL 3.5, "Host parsing").
     */
    if (authority_bytes > 0 && authority[0] == '[') {
        return true;
    }
    for (; host_bytes < authority_bytes && authority[host_bytes] != ':'; host_bytes++) {
        const char c = authority[host_bytes];

        is_numeric = is_numeric && (c == '.' || (c >= '0' && c <= '9'));
    }
    if (is_numeric) {
        return true;
    }
    host_bytes = without_trailing_dot(authority, host_bytes);
    while (*list != '\0') {
        const size_t entry_bytes = strcspn(list, ",");

        if (entry_matches(list, entry_bytes, authority, host_bytes)) {
            return true;
        }
        list += entry_bytes + (list[entry_bytes] == ',');
    }
    return false;
}
