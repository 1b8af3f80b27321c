/*
 * C structs for the messages of the etcd v3 API, generated from messages.def. For example,
 * FIELD(..., BYTES, range_end) becomes the member `struct ms_bytes range_end`.
 *
 *   INT64 UINT64 UINT32 BOOL   int64_t uint64_t uint32_t bool
 *   BYTES STRING               struct ms_bytes; strings are UTF-8
 *   ENUM(e)                    int32_t, because a client may send any number; compare it
 *                              with enum v3_e and reject values that are out of range
 *   SUB(m)                     struct v3_m *, or NULL if absent
 *   ..._LIST, LIST(m)          { items, count }, as in request->compare.items[0].key
 *   ONE_OF                     `which` is the selected case (such as V3_REQUEST_PUT), or 0
 *
 * A zeroed struct is the empty message. A message owns no memory: its pointers refer to a request
 * or an arena.
 */
#ifndef METASTORE_COMMON_V3_MESSAGES_H
#define METASTORE_COMMON_V3_MESSAGES_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/base/bytes.h"

/* clang-format off */
#define ENUMERATION(c_name, name) enum v3_##c_name {
#define VALUE(prefix, name)       V3_##prefix##_##name,
#define END_ENUMERATION(c_name)   };
#include "common/v3/messages.def"

enum v3_which {
#define CASE(c_name, number, tag, type, member) V3_##tag = (number),
#include "common/v3/messages.def"
};

#define LIST_OF(type)   struct { type *items; size_t count; }
#define INT64           int64_t
#define UINT64          uint64_t
#define UINT32          uint32_t
#define BOOL            bool
#define BYTES           struct ms_bytes
#define STRING          struct ms_bytes
#define ENUM(c_name)    int32_t
#define SUB(c_name)     struct v3_##c_name *
#define BYTES_LIST      LIST_OF(struct ms_bytes)
#define STRING_LIST     LIST_OF(struct ms_bytes)
#define ENUM_LIST(e)    LIST_OF(int32_t)
#define LIST(c_name)    LIST_OF(struct v3_##c_name)

#define MESSAGE(c_name, name)            struct v3_##c_name {
#define FIELD(c_name, number, type, member, ...)  type member;
#define ONE_OF(name)                     uint32_t which; union {
#define CASE(c_name, number, tag, type, member)   type member;
#define END_ONE_OF                       };
#define END_MESSAGE(c_name)              };
#include "common/v3/messages.def"
/* clang-format on */

#undef LIST_OF
#undef INT64
#undef UINT64
#undef UINT32
#undef BOOL
#undef BYTES
#undef STRING
#undef ENUM
#undef SUB
#undef BYTES_LIST
#undef STRING_LIST
#undef ENUM_LIST
#undef LIST

#endif
