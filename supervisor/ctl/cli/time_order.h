/*
 * Finds the times that have no single place in the log, because a clock jumped.
 *
 * The caller adds a clock's readings in the order of the log. A reading that is lower than an
 * earlier one proves that one of them is wrong, but not which. A time therefore has a place only if
 * all readings before that place are lower, none after it is, and the two next to it agree with the
 * rest.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_TIME_ORDER_H
#define METASTORE_SUPERVISOR_CTL_CLI_TIME_ORDER_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* Clocks that differ by this much count as synchronized. */
#define TIME_ORDER_SKEW_S 2

/* What a clock showed, as a Unix time, while the store had these revisions. */
struct time_reading {
    uint64_t time_s;
    uint64_t first_revision;
    uint64_t last_revision;
    uint64_t lowest_s; /* Private: the lowest of this and all later readings. */
};

/* Zero this struct, and free `readings` at the end. */
struct time_order {
    struct time_reading *readings;
    size_t count;
    size_t capacity;
};

/* The Unix times after after_s, up to and including until_s. */
struct time_range {
    uint64_t after_s;
    uint64_t until_s;
};

/* Receives a range. An error ends the search. */
typedef int time_range_fn(void *ctx, struct time_range range, struct ms_err *err);

/* Appends a reading. Returns MS_ENOMEM. */
int time_order_add(struct time_order *order, uint64_t time_s, uint64_t first_revision,
                   uint64_t last_revision, struct ms_err *err);

/* Passes the ranges of times without a place to `visit`, in ascending order. Returns its error. */
int time_order_find_ambiguous(struct time_order *order, time_range_fn *visit, void *ctx,
                              struct ms_err *err);

/* Returns true if the last reading is clearly later than the Unix time now_s. */
bool time_order_ends_after(const struct time_order *order, uint64_t now_s);

/* Returns MS_ERANGE if time_s has no place. The message calls the clock that of `owner`. */
int time_order_check(struct time_order *order, uint64_t time_s, const char *owner,
                     struct ms_err *err);

#endif
