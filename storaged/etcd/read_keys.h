/*
 * Converts etcd's keys, history and leases to the items of a snapshot (storaged/snapshot/format.h).
 *
 * etcd stores its changes only in revision order. A snapshot also lists them by key, and lists the
 * keys of each lease. These two lists are built with sorters, so the values are never held in
 * memory. Apart from the sorters, memory use is one bit per change and 8 bytes per lease.
 */
#ifndef METASTORE_STORAGED_ETCD_READ_KEYS_H
#define METASTORE_STORAGED_ETCD_READ_KEYS_H

#include "storaged/engine/engine.h"
#include "storaged/etcd/bolt_reader.h"
#include "storaged/etcd/read_events.h"

/*
 * The highest revision, key version or log index that is accepted from etcd. The state machine
 * stores revisions in 56 bits, so this limit leaves them space to grow.
 */
#define ETCD_NUMBER_MAX (UINT64_C(1) << 55)

struct etcd_keys;

/* All pointers are borrowed until etcd_keys_destroy(). */
struct etcd_keys_options {
    const struct bolt_reader *bolt;
    const struct etcd_read_events *events;
    const char *scratch_dir; /* directory for the sorters' temporary files */
    size_t sort_bytes;       /* memory limit of each of the two sorters */
};

/*
 * Reads and sorts the changes. On entry, meta->applied and meta->compact_revision must be set. Sets
 * meta->revision and meta->keys. Raises meta->compact_revision if metastore cannot represent a part
 * of the history.
 *
 * Returns MS_EINVAL if the data exceeds a limit of metastore, or an error of bolt_reader_scan() or
 * sorter_add().
 */
int etcd_keys_create(const struct etcd_keys_options *options, struct ms_store_meta *meta,
                     struct etcd_keys **out, struct ms_err *err);

/* Frees the object and its temporary files. Accepts NULL. */
void etcd_keys_destroy(struct etcd_keys *keys);

/* Returns the number of leases. */
size_t etcd_keys_lease_count(const struct etcd_keys *keys);

/*
 * Writes to `sink`, in this order: the metadata records for the leases and the history size, the
 * keys, and the changes. A sink needs its metadata records sorted by name, so the caller must
 * already have written all records with lower names. Returns the errors of etcd_keys_create() or
 * the sink's error.
 */
int etcd_keys_export(struct etcd_keys *keys, const struct engine_sink *sink, struct ms_err *err);

#endif
