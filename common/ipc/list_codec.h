/*
 * Encodes and decodes the payloads of STORE_LIST and STORE_KEYS (common/ipc/catalog.h).
 *
 * Callers must decode a private copy of the payload, because the sender could modify the bytes in
 * the ring.
 */
#ifndef METASTORE_COMMON_IPC_LIST_CODEC_H
#define METASTORE_COMMON_IPC_LIST_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/catalog.h"
#include "common/kv/kv.h"

/* Returns the encoded size of kv as a STORE_KEYS entry, including padding. */
uint64_t ms_list_codec_entry_bytes(const struct ms_kv *kv);

/* Encodes kv as a STORE_KEYS entry. dst must hold ms_list_codec_entry_bytes(kv) bytes. */
void ms_list_codec_entry_put(uint8_t *dst, const struct ms_kv *kv);

/*
 * Decodes the entry at offset *at and advances *at past it. *out points into data. Returns
 * MS_EPROTO if the entry is truncated or invalid.
 */
int ms_list_codec_entry_next(const uint8_t *data, size_t data_bytes, size_t *at, struct ms_kv *out);

/*
 * Decodes the scan range of a STORE_LIST request. *out points into payload. Returns MS_EPROTO if
 * the key lengths are invalid or the limit is 0.
 */
int ms_list_codec_range(const struct ms_store_list *list, const uint8_t *payload,
                        size_t payload_bytes, struct ms_scan *out);

#endif
