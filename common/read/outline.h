/*
 * Outlines of read results. An outline describes a result that is too large to hold in memory.
 *
 * An outline has the format of the result that it describes (common/kv/result.h), with the same
 * transaction branches, flags and counts. Only the key-value list of each range is different:
 *
 *   - A range in ascending key order lists no keys. A range in any other order lists its keys in
 *     that order, with each value replaced by its length (4 bytes).
 *   - The last entry has an empty key. Its value is the number of keys in the result (8 bytes),
 *     followed by their size in etcd's protobuf encoding (8 bytes).
 *
 * With the outline, apid can announce the length of a gRPC response, and then read and send the
 * keys one page at a time. Outlines are never stored or sent to another node.
 */
#ifndef METASTORE_COMMON_READ_OUTLINE_H
#define METASTORE_COMMON_READ_OUTLINE_H

#include "common/kv/result.h"

/* The outline of one range read. */
struct ms_outline {
    uint64_t keys;          /* number of keys that the read returns */
    uint64_t message_bytes; /* size of the `kvs` field of the RangeResponse, in protobuf */
    /*
     * the result's keys in the requested sort order, as set by decoding; empty if the read is in
     * ascending key order
     */
    struct ms_kv_list order;
};

/* Adds a key to the totals of an outline. Does not read the key's value. */
void ms_outline_count(struct ms_outline *outline, const struct ms_kv *kv);

/*
 * Appends the next key of a sorted range to the writer. Does not read the key's value. Returns
 * MS_EFULL or MS_ENOMEM on failure.
 */
int ms_outline_write_key(struct ms_result_writer *writer, const struct ms_kv *kv);

/* Appends the totals of a range to the writer. Returns MS_EFULL or MS_ENOMEM on failure. */
int ms_outline_write_totals(struct ms_result_writer *writer, const struct ms_outline *outline);

/*
 * Decodes the outline of one range from its validated key-value list. *out points into the list.
 * Returns MS_ECORRUPT if the list is not an outline.
 */
int ms_outline_decode(const struct ms_kv_list *list, struct ms_outline *out);

/*
 * Returns the length of a key's stored value. `kv` must come from the `order` list of an outline,
 * which holds lengths instead of values.
 */
size_t ms_outline_value_bytes(const struct ms_kv *kv);

#endif
