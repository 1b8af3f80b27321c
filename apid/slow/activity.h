/*
 * Samples the requests and watch events of the last minute, for `metastorectl top`.
 *
 * Each apid fills one reservoir for each measure and period, in memory that all apids share. A
 * reservoir keeps an amount with the probability amount / threshold, and then counts it as at least
 * the threshold, so every sum of samples is unbiased (Duffield, Lund and Thorup, "Learn More,
 * Sample Less", 2005). The threshold starts at 1, which is exact, and doubles when the reservoir is
 * full.
 *
 * Another apid reads without any ordering. It skips a sample whose checksum shows that it was being
 * written, and can miss or repeat one that is being moved.
 */
#ifndef METASTORE_APID_SLOW_ACTIVITY_H
#define METASTORE_APID_SLOW_ACTIVITY_H

#include "apid/auth/auth.h"
#include "common/read/usage.h"

#define ACTIVITY_MEASURES 3 /* enum v3_usage_measure */

/* The low bits of a linear congruential generator are not random. */
#define ACTIVITY_WEAK_BITS 24

#define ACTIVITY_CLIENT_BYTES 64 /* Longer names are truncated. */

struct activity_page;
struct http_returns;

/* The owner sets `auth` and `store`, and zeroes the rest. */
struct activity {
    const struct auth *auth;
    struct store *store;
    struct activity_page *page; /* NULL until activity_open(); nothing is recorded until then. */
    unsigned instance;
    unsigned instances;
    uint64_t period;
    uint64_t random;
    uint64_t masks[ACTIVITY_MEASURES]; /* The current thresholds, minus 1. */
};

/* A request or a watch event. All pointers are borrowed. */
struct activity_item {
    const struct http_exchange *client;
    uint32_t user;
    struct ms_bytes key; /* Empty if there is none. */
};

/* Maps the borrowed descriptor MS_STORED_ACTIVITY. Returns the errors of ms_shm_map(). */
int activity_open(struct activity *activity, int fd, unsigned instance, unsigned instances,
                  struct ms_err *err);

/* Returns the table of diverted clients, which is in the same shared memory. That must be open. */
struct http_returns *activity_returns(const struct activity *activity);

/* Starts a new period if it is due. Call it once per event loop iteration. */
void activity_pump(struct activity *activity, struct ms_instant now);

/* Returns the time that the samples cover. It is short if the node has just started. */
uint64_t activity_covered_ms(const struct activity *activity, struct ms_instant now);

/* Returns a random number of 40 bits. */
static inline uint64_t activity_draw(struct activity *activity)
{
    activity->random = activity->random * UINT64_C(6364136223846793005) + 1;
    return activity->random >> ACTIVITY_WEAK_BITS;
}

/*
 * Decides whether to sample a request or an event (`measure`) that has moved `bytes`. If so, the
 * caller must pass the same arguments to activity_record().
 */
static inline bool activity_wants(struct activity *activity, enum v3_usage_measure measure,
                                  uint64_t bytes)
{
    const uint64_t drawn = activity_draw(activity);

    return (drawn & activity->masks[measure]) == 0 ||
           (drawn & activity->masks[V3_MEASURE_BYTES]) < bytes;
}

/* Writes "NAME@HOST", where NAME is the user or the certificate's name, or else only the host. */
void activity_name_client(const struct auth *auth, const struct activity_item *item,
                          char dst[static ACTIVITY_CLIENT_BYTES]);

/* Records what activity_wants() has just chosen. */
void activity_record(struct activity *activity, enum v3_usage_measure measure, uint64_t bytes,
                     const struct activity_item *item);

/* Adds the samples of all apids whose keys `user` may read. Only root also gets the clients. */
void activity_collect(const struct activity *activity, uint32_t user, struct ms_usage *usage);

#endif
