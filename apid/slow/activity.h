/*
 * Counts the requests and watch events of the last minute, for `metastorectl top`.
 *
 * Each apid has tables for each period, in memory that all apids share. One counts exactly by
 * client. A reservoir for each measure counts by client and key. It takes an amount with the
 * probability amount / threshold, and then counts it as at least the threshold, so every sum is
 * unbiased (Duffield, Lund and Thorup, "Learn More, Sample Less", 2005). The threshold starts at 1,
 * which is exact. It doubles when the reservoir is full, or has taken much time.
 *
 * Another apid reads without any ordering. It skips a sample whose checksum shows that it was being
 * written, and can miss or repeat one that is being moved.
 */
#ifndef METASTORE_APID_SLOW_ACTIVITY_H
#define METASTORE_APID_SLOW_ACTIVITY_H

#include "apid/auth/auth.h"
#include "apid/http/exchange.h"
#include "apid/http/options.h"
#include "common/read/usage.h"

#define ACTIVITY_MEASURES 3 /* enum v3_usage_measure */

/* The low bits of a linear congruential generator are not random. */
#define ACTIVITY_WEAK_BITS 24

#define ACTIVITY_CLIENT_BYTES 64 /* Longer names are truncated. */

#define ACTIVITY_SAMPLES 256 /* in each reservoir */

struct activity_page;
struct certificate_table;

/* The owner sets `auth` and `store`, and zeroes the rest. */
struct activity {
    const struct auth *auth;
    struct store *store;
    struct activity_page *page; /* NULL until activity_open(); nothing is recorded until then. */
    unsigned instance;
    unsigned instances;
    uint64_t period;
    uint64_t random;
    uint64_t secret;
    uint64_t masks[ACTIVITY_MEASURES];     /* The current thresholds, minus 1. */
    uint32_t additions[ACTIVITY_MEASURES]; /* Since the threshold was set. */
    /* Hash tables of the samples' positions plus 1, with linear probing. */
    uint16_t indexes[ACTIVITY_MEASURES][2 * ACTIVITY_SAMPLES];
    uint64_t unlisted[ACTIVITY_MEASURES]; /* For the clients that their table has no space for. */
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

/* Returns an apid's table of client certificates, or NULL if the shared memory is not open. */
struct certificate_table *activity_certificates(const struct activity *activity, unsigned instance);

/* Starts a new period if it is due. Call it once per event loop iteration. */
void activity_pump(struct activity *activity, struct ms_instant now);

/* Returns the time since the first apid of this node has started. */
uint64_t activity_uptime_ms(const struct activity *activity, struct ms_instant now);

/* Returns the time that the samples cover. It is short if the node has just started. */
uint64_t activity_covered_ms(const struct activity *activity, struct ms_instant now);

/* Returns a random number of 40 bits. */
static inline uint64_t activity_draw(struct activity *activity)
{
    activity->random = activity->random * UINT64_C(6364136223846793005) + 1;
    return activity->random >> ACTIVITY_WEAK_BITS;
}

/* Fills the memo of a client's connection. Only activity_of() calls this function. */
void activity_identify(struct activity *activity, const struct http_exchange *client,
                       uint32_t user);

/* Returns the client's exact amounts by measure, to which the caller adds all of its activity. */
static inline uint64_t *activity_of(struct activity *activity, const struct http_exchange *client,
                                    uint32_t user)
{
    const struct http_client_memo *memo;

    if (activity->page == NULL) {
        return activity->unlisted;
    }
    memo = http_client_memo(client);
    if (memo->period != activity->period + 1 || memo->user != user) {
        activity_identify(activity, client, user);
    }
    return memo->amounts;
}

/*
 * Decides whether to sample a request or an event (`measure`) that has moved `bytes`. If so, the
 * caller must pass the same arguments to activity_record(). Call activity_of() first.
 */
static inline bool activity_wants(struct activity *activity, enum v3_usage_measure measure,
                                  uint64_t bytes)
{
    const uint64_t drawn = activity_draw(activity);

    return (drawn & activity->masks[measure]) == 0 ||
           (drawn & activity->masks[V3_MEASURE_BYTES]) < bytes;
}

/* Counts a request for its client, and returns the result of activity_wants(). */
static inline bool activity_count_request(struct activity *activity,
                                          const struct http_exchange *client, uint32_t user,
                                          uint64_t bytes)
{
    uint64_t *amounts = activity_of(activity, client, user);

    amounts[V3_MEASURE_REQUESTS]++;
    amounts[V3_MEASURE_BYTES] += bytes;
    return activity_wants(activity, V3_MEASURE_REQUESTS, bytes);
}

/* Writes "NAME@HOST", where NAME is the user or the certificate's name, or else only the host. */
void activity_name_client(const struct auth *auth, const struct activity_item *item,
                          char dst[static ACTIVITY_CLIENT_BYTES]);

/* Records in the event history who has asked for a membership change or a transfer. */
void activity_record_member_request(const struct activity *activity, uint32_t user,
                                    const struct store_member_change *change);

/* Records what activity_wants() has just chosen. */
void activity_record(struct activity *activity, enum v3_usage_measure measure, uint64_t bytes,
                     const struct activity_item *item);

/*
 * Adds the samples of all apids whose keys `user` may read, and says in *usage which figures are
 * estimates. Only root also gets the clients.
 */
void activity_collect(const struct activity *activity, uint32_t user, struct ms_usage *usage);

#endif
