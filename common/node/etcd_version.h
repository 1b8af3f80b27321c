/*
 * The release of etcd that metastore presents itself as, in its API and in `etcd --version`.
 */
#ifndef METASTORE_COMMON_NODE_ETCD_VERSION_H
#define METASTORE_COMMON_NODE_ETCD_VERSION_H

#define MS_ETCD_VERSION "3.6.0"

#endif
