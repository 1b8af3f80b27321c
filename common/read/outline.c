#include "common/read/outline.h"

#include "common/base/le.h"
#include "common/base/wire.h"

#define LENGTH_BYTES 4
#define TOTALS_BYTES 16

/* Returns the size of a protobuf field that holds a number. Protobuf omits the number 0. */
static uint64_t number_field_bytes(uint64_t number)
{
    return number == 0 ? 0 : 1 + (uint64_t)(70 - __builtin_clzll(number)) / 7;
}

/* Returns the size of a protobuf field that holds len_bytes of data. */
static uint64_t data_field_bytes(uint64_t len_bytes)
{
    return number_field_bytes(len_bytes) + len_bytes;
}

void ms_outline_count(struct ms_outline *outline, const struct ms_kv *kv)
{
    outline->keys++;
    outline->message_bytes +=
        data_field_bytes(data_field_bytes(kv->key_bytes) + number_field_bytes(kv->create_revision) +
                         number_field_bytes(kv->mod_revision) + number_field_bytes(kv->version) +
                         data_field_bytes(kv->value_bytes) + number_field_bytes(kv->lease));
}

int ms_outline_write_key(struct ms_result_writer *writer, const struct ms_kv *kv)
{
    uint8_t length[LENGTH_BYTES];
    const struct ms_kv entry = {
        .key = kv->key, .key_bytes = kv->key_bytes, .value = length, .value_bytes = sizeof(length)};

    ms_le_put_u32(length, (uint32_t)kv->value_bytes);
    return ms_result_kv(writer, &entry);
}

static void wire_totals(struct ms_wire *wire, struct ms_outline *outline)
{
    MS_WIRE_U64(wire, &outline->keys);
    MS_WIRE_U64(wire, &outline->message_bytes);
}

int ms_outline_write_totals(struct ms_result_writer *writer, const struct ms_outline *outline)
{
    uint8_t totals[TOTALS_BYTES];
    const struct ms_kv entry = {.key = totals, .value = totals, .value_bytes = sizeof(totals)};
    struct ms_wire wire = ms_wire_writer(totals, sizeof(totals));

    wire_totals(&wire, (struct ms_outline *)outline);
    return ms_result_kv(writer, &entry);
}

int ms_outline_decode(const struct ms_kv_list *list, struct ms_outline *out)
{
    struct ms_kv_list rest = *list;
    struct ms_wire wire;
    struct ms_kv kv;

    while (rest.count > 1 && ms_kv_list_next(&rest, &kv)) {
        if (kv.key_bytes == 0 || kv.value_bytes != LENGTH_BYTES) {
            return MS_ECORRUPT;
        }
    }
    out->order = (struct ms_kv_list){.at = list->at,
                                     .left_bytes = list->left_bytes - rest.left_bytes,
                                     .count = list->count - rest.count};
    if (!ms_kv_list_next(&rest, &kv) || kv.key_bytes != 0 || kv.value_bytes != TOTALS_BYTES) {
        return MS_ECORRUPT;
    }
    wire = ms_wire_reader(kv.value, kv.value_bytes);
    wire_totals(&wire, out);
    return out->order.count == 0 || out->order.count == out->keys ? MS_OK : MS_ECORRUPT;
}

size_t ms_outline_value_bytes(const struct ms_kv *kv)
{
    return ms_le_get_u32(kv->value);
}
