/*
 * Interprets --initial-cluster, a list of NAME=URL pairs. A name that appears several times has
 * several peer URLs.
 *
 * The members of a new cluster are numbered in the order of their peer URLs. All members therefore
 * compute the same ids, even if they list the pairs in different orders.
 */
#ifndef METASTORE_COMMON_CONFIG_INITIAL_CLUSTER_H
#define METASTORE_COMMON_CONFIG_INITIAL_CLUSTER_H

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/config/config.h"

/* The peer URL that etcd and etcdutl use by default. */
#define MS_ETCD_PEER_URL "http://localhost:2380"

/*
 * Returns true if --initial-cluster is the path of a file. The file's first list declares the nodes
 * that the cluster must keep. An optional second list names other nodes that might be members.
 */
bool ms_initial_cluster_is_file(const struct ms_config *config);

/*
 * Sets config->members to the members in --initial-cluster, and config->id to the id of the member
 * named --name. Without --initial-cluster, this node is the only member. With --join, the computed
 * ids are not the cluster's real ids, and members that have not started may have empty names.
 *
 * With --resize-cluster, this node is not looked up in the list. With both --auto-membership and
 * --advertise-peer-urls, this node may be missing from the list, and a file may list its name with
 * other URLs, which means the same. If the node is not looked up or is
 * missing, config->id is unchanged.
 *
 * A file is read on every call. Its declared nodes are numbered first, and set config->declared
 * and config->declared_pairs.
 *
 * Returns MS_EUSAGE if the list is unreadable or malformed, lacks this node, or disagrees with
 * --advertise-peer-urls. May block to resolve host names.
 */
int ms_initial_cluster_resolve(struct ms_config *config, struct ms_err *err);

/*
 * With --discovery-srv, sets config->initial_cluster from etcd's DNS SRV records, unless it is set
 * already. This node is the member whose address is that of --advertise-peer-urls. Blocks. Returns
 * MS_ENOENT if this node has no record, MS_EUNAVAILABLE if DNS fails, or MS_EINVAL for bad records.
 */
int ms_initial_cluster_discover(struct ms_config *config, struct ms_err *err);

/*
 * Returns true if a URL of one list leads to the same address and port as a URL of the other. May
 * block to resolve host names.
 */
bool ms_initial_cluster_same_address(const char *a, const char *b);

/* Returns the name that --initial-cluster lists for one of `peer_urls`, or an empty string. */
struct ms_bytes ms_initial_cluster_name(const struct ms_config *config, const char *peer_urls);

/*
 * Copies the peer URLs that --initial-cluster lists for `name` to dst. Returns false if it lists
 * none. Of a file, only the declared nodes count, as they were last read.
 */
bool ms_initial_cluster_urls(const struct ms_config *config, const char *name,
                             char dst[static MS_PEER_URL_BYTES]);

/* Like ms_initial_cluster_urls(), for the node at `position`, starting at 0. */
bool ms_initial_cluster_urls_at(const struct ms_config *config, size_t position,
                                char dst[static MS_PEER_URL_BYTES]);

/* Returns the number of nodes that ms_initial_cluster_urls() knows. */
size_t ms_initial_cluster_size(const struct ms_config *config);

#endif
