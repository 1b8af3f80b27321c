/*
 * deadlines: calls by the instant at which they give up, nearest first.
 *
 * A heap in an array. Each call knows its place, so one that is answered leaves without a search.
 */
#ifndef METASTORE_APID_STORE_DEADLINES_H
#define METASTORE_APID_STORE_DEADLINES_H

#include <stddef.h>

#include "common/clock.h"
#include "common/err.h"

/* One item; place is the item's own. */
struct deadline {
    struct ms_instant at;
    size_t *heap_index;
};

/* No item is nearer than its parent. */
struct deadlines {
    struct deadline *items; /* owned */
    size_t count;
    size_t limit;
};

/* MS_ENOMEM. */
int deadlines_init(struct deadlines *deadlines, size_t limit);
void deadlines_fini(struct deadlines *deadlines);

/* *place (borrowed until the item is removed) is kept up to date. MS_EFULL: the limit. */
int deadlines_add(struct deadlines *deadlines, struct ms_instant at, size_t *heap_index);
void deadlines_remove(struct deadlines *deadlines, size_t heap_index);

/* The nearest; NULL: there is none. */
const struct deadline *deadlines_first(const struct deadlines *deadlines);

#endif
