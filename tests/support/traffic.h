/*
 * Background clients that send requests to one node continuously and record their timing.
 *
 * A writer puts a new key with each request, so that every acknowledged write can be verified
 * later. A reader requests the key whose write was acknowledged most recently. That key must exist,
 * so a 404 response means a stale read. Each client has its own thread and sends one request at a
 * time.
 */
#ifndef METASTORE_TESTS_SUPPORT_TRAFFIC_H
#define METASTORE_TESTS_SUPPORT_TRAFFIC_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"

enum {
    TRAFFIC_REQUESTS_MAX = 100000, /* A client stops after this many requests. */
    TRAFFIC_NAME_BYTES = 16
};

struct traffic_request {
    struct ms_instant sent;
    struct ms_instant responded;
    int status; /* HTTP status, or 0 if there was no response. */
};

/*
 * A background client that either writes or reads keys. While the client is running, access it only
 * through the functions below.
 */
struct traffic {
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct http_client *client;
    struct traffic *writer; /* For a reader, the writer whose keys it reads. NULL for a writer. */
    char name[TRAFFIC_NAME_BYTES];
    bool stopping;
    size_t count; /* Number of completed requests. */
    /*
     * Number of the newest acknowledged write, counted from 1, or 0 if no write has been
     * acknowledged.
     */
    size_t acked;
    size_t stale; /* Number of stale reads. */
    struct traffic_request *requests;
};

/* Starts a writer that puts keys under /traffic/NAME/ on the node at url. */
void traffic_start_writer(struct traffic *traffic, const char *url, const char *name);
/*
 * Starts a reader that requests the keys that `writer` has successfully written. The writer must
 * outlive the reader.
 */
void traffic_start_reader(struct traffic *traffic, const char *url, struct traffic *writer);

/*
 * Stops the client after its current request. The client's request records remain available until
 * traffic_fini().
 */
void traffic_stop(struct traffic *traffic);

/* Frees a stopped client and its records. */
void traffic_fini(struct traffic *traffic);

/*
 * Waits until a request sent at or after the time `since` succeeds (status 200 or 204). Returns the
 * milliseconds from `since` to that response, or -1 on timeout.
 */
int traffic_wait_success(struct traffic *traffic, struct ms_instant since, unsigned timeout_ms);

/* Counts the successful requests that were sent at or after `from` and completed before `to`. */
size_t traffic_count_succeeded(struct traffic *traffic, struct ms_instant from,
                               struct ms_instant to);
/* Counts the failed requests that were sent at or after `from` and completed before `to`. */
size_t traffic_count_failed(struct traffic *traffic, struct ms_instant from, struct ms_instant to);
/* Returns the number of stale reads that a reader has seen. */
size_t traffic_count_stale(struct traffic *traffic);

/*
 * Counts a stopped writer's acknowledged writes that are missing from `state`. Pass the string that
 * cluster_state_read() returns for /traffic/.
 */
size_t traffic_count_lost(const struct traffic *traffic, const char *state);

#endif
