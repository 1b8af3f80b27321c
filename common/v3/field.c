#include "common/v3/field.h"

void v3_number_set(const struct v3_field *field, void *value, uint64_t number)
{
    switch (field->kind) {
    case V3_BOOL:
        *(bool *)value = number != 0;
        break;
    case V3_ENUM:
    case V3_UINT32:
        *(uint32_t *)value = (uint32_t)number;
        break;
    default:
        *(uint64_t *)value = number;
    }
}

void *v3_field_set(const struct v3_field *field, void *message)
{
    uint8_t *value = (uint8_t *)message + field->offset;

    if (field->is_case) {
        uint32_t *which = (uint32_t *)((uint8_t *)message + field->which_offset);

        /*
         * If the oneof switches to a case that is a nested message, clear the pointer to that
         * message. The cases share one union, so the pointer might still hold bytes of the previous
         * case.
         */
        if (*which != field->number && field->kind == V3_SUB) {
            *(void **)value = NULL;
        }
        *which = field->number;
    }
    return value;
}

void *v3_value_add(struct v3_arena *arena, const struct v3_field *field, void *value)
{
    void **sub = value;

    if (field->is_list) {
        return v3_list_add(arena, value, field->item_bytes);
    }
    if (field->kind != V3_SUB) {
        return value;
    }
    if (*sub == NULL) {
        *sub = v3_arena_alloc(arena, field->type->struct_bytes);
    }
    return *sub;
}
