/*
 * Finds a running node that was started with etcd's command line. Such a node has no default data
 * directory or port that metastorectl could assume, so this module searches the machine's listening
 * sockets for an admin socket next to an entry named `member`.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_ETCD_NODE_H
#define METASTORE_SUPERVISOR_CTL_CLI_ETCD_NODE_H

#include <stddef.h>

/*
 * Writes the path of the node's admin socket to dst, and returns true. Nodes below the working
 * directory take precedence. If that leaves several nodes, names them on standard error and returns
 * false. Only the sockets of the caller, of root and of the user `etcd` are trusted.
 */
bool etcd_node_find(char *dst, size_t dst_bytes);

/*
 * Asks the node at the admin socket `path` for its client URLs, and writes them to dst as a
 * comma-separated list. Returns false, and leaves dst empty, if the node does not respond.
 */
bool etcd_node_client_urls(const char *path, char *dst, size_t dst_bytes);

#endif
