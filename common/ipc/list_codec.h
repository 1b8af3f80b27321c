/*
 * store_page: the tails of STORE_LIST and STORE_KEYS (catalogue.h), for both ends.
 *
 * The decoder works on a private copy of the bytes: the far side could change those in the ring.
 */
#ifndef METASTORE_COMMON_IPC_LIST_CODEC_H
#define METASTORE_COMMON_IPC_LIST_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/catalog.h"
#include "common/kv/kv.h"

/* Bytes of one entry in the tail of STORE_KEYS. */
uint64_t ms_list_codec_entry_bytes(const struct ms_kv *kv);

/* Writes an entry, ms_store_entry_bytes long. */
void ms_list_codec_entry_put(uint8_t *dst, const struct ms_kv *kv);

/*
 * Takes the entry at *at, which grows by its length; *out points into data. MS_EPROTO: there is no
 * whole entry, or an impossible one.
 */
int ms_list_codec_entry_next(const uint8_t *data, size_t data_bytes, size_t *at, struct ms_kv *out);

/*
 * The range that a STORE_LIST means; *out points into tail. MS_EPROTO: lengths that contradict each
 * other or are those of no key, or no limit.
 */
int ms_list_codec_range(const struct ms_store_list *list, const uint8_t *payload, size_t payload_bytes,
                        struct ms_scan *out);

#endif
