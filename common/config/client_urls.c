#include "common/config/client_urls.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/config/peer_url.h"

bool ms_client_urls_are_valid(const char *urls)
{
    for (;;) {
        const size_t url_bytes = strcspn(urls, ",");
        struct ms_peer_url parsed;

        if (ms_peer_url_parse(urls, url_bytes, &parsed) != MS_OK) {
            return false;
        }
        if (urls[url_bytes] == '\0') {
            return true;
        }
        urls += url_bytes + 1;
    }
}

void ms_client_urls_of(const struct ms_config *config, char dst[static MS_CLIENT_URLS_BYTES])
{
    const bool listens_everywhere =
        strcmp(config->listen, "0.0.0.0") == 0 || strcmp(config->listen, "::") == 0;
    const char *host = config->listen;
    struct ms_peer_url peer;
    char url[MS_PEER_URL_BYTES];
    int written;

    if (config->advertise[0] != '\0') {
        memcpy(dst, config->advertise, sizeof(config->advertise));
        return;
    }
    if (listens_everywhere && ms_config_own_url(config, url, sizeof(url)) == MS_OK &&
        ms_peer_url_parse(url, strlen(url), &peer) == MS_OK) {
        host = peer.host;
    }
    written = snprintf(dst, MS_CLIENT_URLS_BYTES,
                       strchr(host, ':') != NULL ? "%s://[%s]:%" PRIu64 : "%s://%s:%" PRIu64,
                       config->tls_cert[0] != '\0' ? "https" : "http", host, config->port);
    if (written < 0 || written >= MS_CLIENT_URLS_BYTES) {
        dst[0] = '\0'; /* advertise no URL rather than a truncated URL */
    }
}
