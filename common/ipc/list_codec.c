#include "common/ipc/list_codec.h"

#include <string.h>

#include "common/kv/command.h"
#include "common/kv/op.h"

/* Returns the encoded size of an entry, including padding. */
static uint64_t entry_bytes(uint64_t key_bytes, uint64_t value_bytes)
{
    return (sizeof(struct ms_store_key) + key_bytes + value_bytes + 7) & ~UINT64_C(7);
}

uint64_t ms_list_codec_entry_bytes(const struct ms_kv *kv)
{
    return entry_bytes(kv->key_bytes, kv->value_bytes);
}

void ms_list_codec_entry_put(uint8_t *dst, const struct ms_kv *kv)
{
    const struct ms_store_key header = {.create_revision = kv->create_revision,
                                        .mod_revision = kv->mod_revision,
                                        .version = kv->version,
                                        .lease = kv->lease,
                                        .key_bytes = (uint32_t)kv->key_bytes,
                                        .value_bytes = (uint32_t)kv->value_bytes};
    size_t used = sizeof(header);

    memcpy(dst, &header, sizeof(header));
    memcpy(dst + used, kv->key, kv->key_bytes);
    used += kv->key_bytes;
    if (kv->value_bytes > 0) {
        memcpy(dst + used, kv->value, kv->value_bytes);
        used += kv->value_bytes;
    }
    memset(dst + used, 0, ms_list_codec_entry_bytes(kv) - used);
}

int ms_list_codec_entry_next(const uint8_t *data, size_t data_bytes, size_t *at, struct ms_kv *out)
{
    struct ms_store_key header;
    const uint8_t *entry;
    uint64_t bytes;

    if (data_bytes - *at < sizeof(header)) {
        return MS_EPROTO;
    }
    entry = data + *at;
    memcpy(&header, entry, sizeof(header));
    bytes = entry_bytes(header.key_bytes, header.value_bytes);
    if (header.key_bytes == 0 || header.key_bytes > MS_KEY_BYTES_MAX || bytes > data_bytes - *at) {
        return MS_EPROTO;
    }
    *out = (struct ms_kv){
        .key = entry + sizeof(header),
        .key_bytes = header.key_bytes,
        .value = entry + sizeof(header) + header.key_bytes,
        .value_bytes = header.value_bytes,
        .create_revision = header.create_revision,
        .mod_revision = header.mod_revision,
        .version = header.version,
        .lease = header.lease,
    };
    *at += bytes;
    return MS_OK;
}

int ms_list_codec_range(const struct ms_store_list *list, const uint8_t *payload,
                        size_t payload_bytes, struct ms_scan *out)
{
    uint64_t from = list->from_bytes;
    uint64_t to = list->to_bytes;

    if (from > MS_KEY_BYTES_MAX || to > MS_RANGE_END_BYTES_MAX || from + to != payload_bytes ||
        list->limit == 0) {
        return MS_EPROTO;
    }
    *out = (struct ms_scan){
        .from = from > 0 ? payload : NULL,
        .from_bytes = from,
        .after = list->after != 0 && from > 0,
        .to = to > 0 ? payload + from : NULL,
        .to_bytes = to,
        .revision = list->revision,
    };
    return MS_OK;
}
