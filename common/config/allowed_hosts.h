/*
 * The host names by which clients may address this node over plain HTTP.
 *
 * In a DNS rebinding attack, a web page makes its own host name resolve to the node's address. The
 * browser then treats the node as the page's own origin. Only the Host header reveals the attack,
 * because it carries the attacker's host name.
 */
#ifndef METASTORE_COMMON_CONFIG_ALLOWED_HOSTS_H
#define METASTORE_COMMON_CONFIG_ALLOWED_HOSTS_H

#include <stddef.h>

#include "common/config/config.h"

/* Size of a buffer that holds any result of ms_allowed_hosts_of(). */
#define MS_ALLOWED_HOSTS_BYTES (2 * MS_CONFIG_LIST_BYTES + MS_CLIENT_URLS_BYTES + 1024)

/*
 * Returns true if `list` is a valid value for --allowed-hosts: a comma-separated list of host names
 * without ports, patterns such as "*.example.com", or "*".
 */
bool ms_allowed_hosts_are_valid(const char *list);

/*
 * Writes the comma-separated list of allowed names to dst: "localhost", the machine's host name,
 * the hosts in --listen, --listen-client-urls, --advertise and the node's peer URL, and the
 * entries of --allowed-hosts.
 */
void ms_allowed_hosts_of(const struct ms_config *config, char dst[static MS_ALLOWED_HOSTS_BYTES]);

/*
 * Returns true if `authority`, the value of a Host header, is an IP address or matches an entry of
 * `list`. The port, letter case and a trailing dot are ignored. `authority` need not be
 * NUL-terminated.
 */
bool ms_allowed_hosts_match(const char *list, const char *authority, size_t authority_bytes);

#endif
