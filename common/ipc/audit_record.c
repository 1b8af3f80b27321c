#include "common/ipc/audit_record.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/le.h"
#include "common/base/wire.h"

#define LENGTH_BYTES       2
#define FIELD_HEADER_BYTES 9

static const size_t limits[] = {
#define LIMIT(name, json, limit) (limit),
    MS_AUDIT_FIELDS(LIMIT)
#undef LIMIT
};

#define ADD_SIZE(name, json, limit) +FIELD_HEADER_BYTES + (limit)
static_assert(LENGTH_BYTES MS_AUDIT_FIELDS(ADD_SIZE) <= MS_AUDIT_RECORD_BYTES_MAX,
              "a record with all fields must fit");

void ms_audit_set_number(struct ms_audit_record *record, enum ms_audit_field field, uint64_t number)
{
    record->values[field] = (struct ms_audit_value){.is_set = true, .number = number};
}

void ms_audit_set_bytes(struct ms_audit_record *record, enum ms_audit_field field, const void *data,
                        size_t len_bytes)
{
    record->values[field] =
        (struct ms_audit_value){.is_set = len_bytes > 0, .number = len_bytes, .text = data};
}

void ms_audit_set_text(struct ms_audit_record *record, enum ms_audit_field field, const char *text)
{
    ms_audit_set_bytes(record, field, text, text != NULL ? strlen(text) : 0);
}

void ms_audit_set_outcome(struct ms_audit_record *record, const char *outcome, const char *error)
{
    ms_audit_set_text(record, MS_AUDIT_OUTCOME, outcome);
    ms_audit_set_text(record, MS_AUDIT_ERROR, error);
}

void ms_audit_set_member_change(struct ms_audit_record *record, enum ms_member_operation operation,
                                node_id id)
{
    static const char *const names[] = {
        [MS_MEMBER_ADD_VOTER] = "MemberAdd",     [MS_MEMBER_ADD_LEARNER] = "MemberAddLearner",
        [MS_MEMBER_PROMOTE] = "MemberPromote",   [MS_MEMBER_REMOVE] = "MemberRemove",
        [MS_MEMBER_UPDATE_URL] = "MemberUpdate", [MS_MEMBER_TRANSFER] = "MoveLeader",
        [MS_MEMBER_REPLACE] = "MemberReplace",   [MS_MEMBER_REPLACE_IF_NEEDED] = "MemberReplace"};

    ms_audit_set_text(record, MS_AUDIT_OPERATION, names[operation]);
    if (id != 0) {
        ms_audit_set_number(record, MS_AUDIT_MEMBER, id);
    }
}

size_t ms_audit_text_bytes(const struct ms_audit_record *record, enum ms_audit_field field)
{
    const uint64_t len_bytes = record->values[field].number;

    return len_bytes < limits[field] ? len_bytes : limits[field];
}

static MS_WIRE_INLINE void wire_field(struct ms_wire *wire, struct ms_audit_record *record,
                                      enum ms_audit_field field)
{
    size_t text_bytes;

    ms_wire_constant(wire, field, 1);
    MS_WIRE_U64(wire, &record->values[field].number);
    text_bytes = ms_audit_text_bytes(record, field);
    ms_wire_borrow(wire, &record->values[field].text, &text_bytes);
}

size_t ms_audit_encode(const struct ms_audit_record *record,
                       uint8_t dst[static MS_AUDIT_RECORD_BYTES_MAX])
{
    struct ms_wire wire =
        ms_wire_writer(dst + LENGTH_BYTES, MS_AUDIT_RECORD_BYTES_MAX - LENGTH_BYTES);

    for (enum ms_audit_field field = 0; field < MS_AUDIT_FIELD_COUNT; field++) {
        if (record->values[field].is_set) {
            wire_field(&wire, (struct ms_audit_record *)record, field);
        }
    }
    ms_le_put_u16(dst, (uint16_t)wire.used_bytes);
    return LENGTH_BYTES + wire.used_bytes;
}

int ms_audit_decode(const uint8_t *data, size_t len_bytes, struct ms_audit_record *out,
                    size_t *used_bytes)
{
    struct ms_wire wire;
    size_t end;

    if (len_bytes < LENGTH_BYTES) {
        return MS_EAGAIN;
    }
    end = LENGTH_BYTES + (size_t)ms_le_get_u16(data);
    if (end > MS_AUDIT_RECORD_BYTES_MAX) {
        return MS_ECORRUPT;
    }
    if (end > len_bytes) {
        return MS_EAGAIN;
    }
    *out = (struct ms_audit_record){0};
    wire = ms_wire_reader(data + LENGTH_BYTES, end - LENGTH_BYTES);
    for (enum ms_audit_field field = 0; field < MS_AUDIT_FIELD_COUNT; field++) {
        if (ms_wire_left_bytes(&wire) > 0 && wire.input[wire.used_bytes] == field) {
            out->values[field].is_set = true;
            wire_field(&wire, out, field);
        }
    }
    if (!ms_wire_is_complete(&wire)) {
        return MS_ECORRUPT;
    }
    *used_bytes = end;
    return MS_OK;
}
