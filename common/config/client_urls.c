#include "common/config/client_urls.h"

#include <string.h>

#include "common/config/listen_urls.h"

bool ms_client_urls_are_valid(const char *urls)
{
    for (;;) {
        const size_t url_bytes = strcspn(urls, ",");
        struct ms_peer_url parsed;

        if (ms_peer_url_parse_listen(urls, url_bytes, &parsed) != MS_OK) {
            return false;
        }
        if (urls[url_bytes] == '\0') {
            return true;
        }
        urls += url_bytes + 1;
    }
}

/* Appends the client listen URLs to dst. Omits those on loopback unless with_loopback is set. */
static void append_listen_urls(const struct ms_config *config, bool with_loopback,
                               char dst[static MS_CLIENT_URLS_BYTES])
{
    char list[MS_CONFIG_LIST_BYTES];
    char text[MS_PEER_URL_BYTES];
    struct ms_peer_url peer;
    struct ms_peer_url url;
    const bool has_peer_host = ms_config_own_url(config, text, sizeof(text)) == MS_OK &&
                               ms_peer_url_parse(text, strlen(text), &peer) == MS_OK;

    ms_listen_urls_for_clients(config, list);
    for (const char *rest = list; ms_listen_urls_next(&rest, &url);) {
        memcpy(text, url.text, sizeof(text));
        if (ms_listen_url_is_wildcard(&url) && has_peer_host) {
            ms_listen_url_with_host(&url, peer.host, text);
        }
        /*
         * Parse the URL again as a peer URL, which rejects port 0. No client can connect to that
         * port.
         */
        if (ms_peer_url_parse(text, strlen(text), &url) == MS_OK &&
            (with_loopback || !ms_peer_url_is_loopback(&url))) {
            ms_listen_urls_append(dst, MS_CLIENT_URLS_BYTES, text);
        }
    }
}

void ms_client_urls_of(const struct ms_config *config, char dst[static MS_CLIENT_URLS_BYTES])
{
    memcpy(dst, config->advertise, sizeof(config->advertise));
    if (dst[0] == '\0') {
        append_listen_urls(config, false, dst);
    }
    if (dst[0] == '\0') {
        append_listen_urls(config, true, dst);
    }
}
