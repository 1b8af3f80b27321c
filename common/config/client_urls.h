/*
 * A node's advertised client URLs: a comma-separated list of URLs like https://HOST:PORT, which
 * members publish to clients.
 */
#ifndef METASTORE_COMMON_CONFIG_CLIENT_URLS_H
#define METASTORE_COMMON_CONFIG_CLIENT_URLS_H

#include "common/base/types.h"
#include "common/config/config.h"

/* Returns true if urls is a comma-separated list of one or more valid URLs. */
bool ms_client_urls_are_valid(const char *urls);

/*
 * Writes this node's client URLs to dst. Uses --advertise if it is set, and otherwise the listen
 * URLs, as many as fit. A wildcard listen address is replaced by the host of the node's peer URL.
 * Loopback URLs and Unix-domain sockets are used only if the node has no other listen URL.
 */
void ms_client_urls_of(const struct ms_config *config, char dst[static MS_CLIENT_URLS_BYTES]);

#endif
