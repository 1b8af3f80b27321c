#include "supervisor/ctl/client/query.h"

#include <string.h>

/* As the first key, this is the lowest possible key. As the range end, it means "no end". */
static const struct ms_bytes unbounded = {(const uint8_t *)"\0", 1};

struct query query_key(struct ms_bytes key)
{
    return (struct query){.request.key = key};
}

struct query query_prefix(struct ms_bytes prefix)
{
    return (struct query){.is_prefix = true, .prefix = prefix};
}

struct ms_bytes query_first_key(const struct query *query)
{
    if (!query->is_prefix || query->request.key.len_bytes > 0) {
        return query->request.key;
    }
    return query->prefix.len_bytes > 0 ? query->prefix : unbounded;
}

int query_resolve(struct query *query, struct v3_arena *arena, struct ms_err *err)
{
    size_t end_bytes = query->prefix.len_bytes;
    uint8_t *end;

    query->request.key = query_first_key(query);
    if (!query->is_prefix || query->request.range_end.len_bytes > 0) {
        return MS_OK;
    }
    end = v3_arena_alloc(arena, end_bytes + 1);
    if (end == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    /*
     * The range end is the prefix with its last byte incremented. If the prefix consists only of
     * 0xff bytes, the range has no upper bound.
     */
    memcpy(end, ms_bytes_chars(query->prefix), end_bytes);
    while (end_bytes > 0 && ++end[end_bytes - 1] == 0) {
        end_bytes--;
    }
    query->request.range_end = end_bytes > 0 ? (struct ms_bytes){end, end_bytes} : unbounded;
    return MS_OK;
}
