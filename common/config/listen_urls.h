/*
 * The URLs on which a node listens: --listen-client-urls, --listen-peer-urls and --listen-metrics.
 * Each option is a comma-separated list of URLs in the forms of peer_url.h.
 */
#ifndef METASTORE_COMMON_CONFIG_LISTEN_URLS_H
#define METASTORE_COMMON_CONFIG_LISTEN_URLS_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/config/peer_url.h"

/*
 * Parses the next URL of a comma-separated list into *out, and advances *list past it. Skips
 * malformed URLs. Returns false at the end of the list.
 */
bool ms_listen_urls_next(const char **list, struct ms_peer_url *out);

/* Appends a URL to the comma-separated list in dst, unless it is already listed or does not fit. */
void ms_listen_urls_append(char *dst, size_t dst_bytes, const char *url);

/* Returns true if the host of a URL is 0.0.0.0 or ::, which stand for all local addresses. */
bool ms_listen_url_is_wildcard(const struct ms_peer_url *url);

/* Writes a TCP URL to dst, with `host` in place of its own host. */
void ms_listen_url_with_host(const struct ms_peer_url *url, const char *host,
                             char dst[static MS_PEER_URL_BYTES]);

/* Writes --listen-client-urls to dst. If it is unset, builds a URL from --listen and --port. */
void ms_listen_urls_for_clients(const struct ms_config *config,
                                char dst[static MS_CONFIG_LIST_BYTES]);

/*
 * Returns true if a peer URL in the configuration names a Unix-domain socket. Only then may raftd
 * connect to such sockets.
 */
bool ms_listen_urls_have_unix_peer(const struct ms_config *config);

/*
 * Validates --listen-client-urls, --listen-peer-urls and --listen-metrics. Returns MS_EUSAGE if an
 * option is invalid, or has a TLS URL for which the node has no credentials.
 */
int ms_listen_urls_check(const struct ms_config *config, struct ms_err *err);

#endif
