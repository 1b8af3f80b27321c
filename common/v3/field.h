/*
 * Reads and writes message fields through their descriptors. The protobuf and JSON codecs are both
 * built on these functions.
 */
#ifndef METASTORE_COMMON_V3_FIELD_H
#define METASTORE_COMMON_V3_FIELD_H

#include <stddef.h>
#include <stdint.h>

#include "common/v3/arena.h"
#include "common/v3/schema.h"

/*
 * Forces a function to be inlined, so that the compiler can evaluate constant field descriptors at
 * build time.
 */
#ifdef __OPTIMIZE__
#define V3_INLINE static inline __attribute__((always_inline))
#else
#define V3_INLINE static inline
#endif

/* ---- reading a message ---------------------------------------------------------------------- */

/*
 * Returns the value of an integer, bool or enum field. Signed values are sign-extended to 64 bits.
 */
V3_INLINE uint64_t v3_number_get(const struct v3_field *field, const void *value)
{
    switch (field->kind) {
    case V3_BOOL:
        return *(const bool *)value;
    case V3_ENUM:
        return (uint64_t)(int64_t)*(const int32_t *)value;
    case V3_UINT32:
        return *(const uint32_t *)value;
    default:
        return *(const uint64_t *)value;
    }
}

/*
 * Returns a pointer to the field's value, or NULL if the field should be omitted from the encoding.
 * A zero or empty value is omitted, unless the field is the selected case of a oneof.
 */
V3_INLINE const void *v3_field_get(const struct v3_field *field, const void *message)
{
    const uint8_t *base = message;
    const void *value = base + field->offset;
    bool is_set;

    if (field->is_case && *(const uint32_t *)(base + field->which_offset) != field->number) {
        return NULL;
    }
    if (field->is_list) {
        is_set = ((const struct v3_list *)value)->count > 0;
    } else if (field->kind == V3_SUB) {
        is_set = *(void *const *)value != NULL;
    } else if (field->is_case) {
        is_set = true;
    } else if (v3_is_number(field)) {
        is_set = v3_number_get(field, value) != 0;
    } else {
        is_set = ((const struct ms_bytes *)value)->len_bytes > 0;
    }
    return is_set ? value : NULL;
}

/*
 * Returns the nested message that is stored in a field of kind V3_SUB. A repeated field stores its
 * messages inline, whereas a singular field stores a pointer.
 */
V3_INLINE const void *v3_sub_get(const struct v3_field *field, const void *value)
{
    return field->is_list ? value : *(void *const *)value;
}

/* ---- writing a message ---- */

/* Stores `number` in `value`, truncated to the field's type as in other protobuf libraries. */
void v3_number_set(const struct v3_field *field, void *value, uint64_t number);

/*
 * Returns a pointer to the field's storage in `message`. If the field belongs to a oneof, also
 * makes the field the selected case.
 */
void *v3_field_set(const struct v3_field *field, void *message);

/*
 * Returns the address at which to store the next decoded value of a field, or NULL if the arena is
 * full. `value` is the pointer that v3_field_set() returned.
 *
 * For a repeated field, the result is a newly appended item. For a message field, it is the nested
 * message, which is created if needed. For any other field, it is `value` itself.
 */
void *v3_value_add(struct v3_arena *arena, const struct v3_field *field, void *value);

#endif
