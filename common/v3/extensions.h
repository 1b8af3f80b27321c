/*
 * What metastorectl tells a member beyond etcd's protocol. etcd ignores both.
 */
#ifndef METASTORE_COMMON_V3_EXTENSIONS_H
#define METASTORE_COMMON_V3_EXTENSIONS_H

/*
 * An HTTP/2 setting. The client chooses among its endpoints by their errors, so a member that
 * cannot serve responds with the reason instead of diverting the client.
 */
#define V3_SETTING_OWN_FAILOVER 0xf6d5

/*
 * Request metadata, with the value "true". The client knows that a standby can be incomplete, and
 * may list and count its keys and leases.
 */
#define V3_METADATA_PARTIAL "metastore-partial"

#endif
