/*
 * watch: tells clients what happens to their keys, in order and without gaps.
 *
 * What was committed is read once, a page after the other, and goes to every watch whose keys it
 * concerns: a write costs no more because of watches on other keys. A stream is a client's
 * connection to any number of watches. One that reads slowly, or asks for the past, falls behind:
 * its watches get theirs out of history, page by page, and hold up nobody.
 *
 * Neighbours may die: the place in history is known here, and reading goes on from there.
 *
 * No dialect is known here. A dialect owns the struct of its stream and hears of its watches
 * through struct watch_calls, which but for on_ready are called out of watch_send only.
 */
#ifndef METASTORE_APID_WATCH_WATCH_H
#define METASTORE_APID_WATCH_WATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/store/store.h"
#include "common/clock.h"
#include "common/kv/events.h"
#include "common/queue.h"

struct watch_hub;

/* ---- what a dialect hears -------------------------------------------------------------------- */

/* Part of a message: borrowed while that is being said. Several watches share one. */
struct watch_event {
    struct ms_event event;
    unsigned refs;
    uint8_t data[];
};

/* What happened to the keys of a watch. */
struct watch_message {
    int64_t id;        /* of the watch */
    uint64_t revision; /* of the store, when it was read; not below that of any event */
    const struct watch_event *const *events;
    size_t count;
    bool has_prev;    /* the watch wants to know what was there before */
    bool is_fragment; /* more follows of the last event's revision */
};

enum watch_end {
    WATCH_END_SHUTDOWN, /* this process does */
    WATCH_END_FAILED, /* no memory for it */
};

struct watch_calls {
    /* See watch_wait; out of watch_pump. */
    void (*on_ready)(void *ctx);
    void (*on_events)(void *ctx, const struct watch_message *message);
    /* The watch is over: what comes next for it was compacted, up to that revision. */
    void (*on_compacted)(void *ctx, int64_t id, uint64_t compact_revision);
    /* Everything up to the revision has been said. id: WATCH_ALL, or one with WATCH_PROGRESS. */
    void (*on_progress)(void *ctx, int64_t id, uint64_t revision);
    /* The dialect ends the stream, and calls watch_stream_fini before it returns. */
    void (*on_end)(void *ctx, enum watch_end why);
    /* Bytes that were sent and have not left yet. */
    size_t (*unsent)(const void *ctx);
};

#define WATCH_ALL (-1)

/* ---- streams --------------------------------------------------------------------------------- */

/* How often a watch with WATCH_PROGRESS hears of it when nothing happens. */
enum watch_interval_kind {
    WATCH_INTERVAL_CONFIGURED,
    WATCH_INTERVAL_KEEPALIVE, /* so that no proxy takes the connection for dead */
    WATCH_INTERVAL_COUNT,
};

/* Lies in the dialect's memory, and must not move. */
struct watch_stream {
    const struct watch_calls *calls;
    void *ctx;
    enum watch_interval_kind interval;
    /* ---- the hub's ---- */
    struct watch_hub *hub;
    struct ms_queue_node node;    /* by when its watches are looked at for progress */
    struct ms_instant progress_due;    /* that */
    struct ms_queue watches;      /* all of them */
    struct ms_queue parked;       /* those behind, until the client has read what there is */
    struct ms_queue_node waiting; /* see watch_wait */
    struct ms_queue_node progress_request;  /* wants to hear of progress, once none is behind */
    size_t unsynced_count;                /* watches that are */
    struct ms_queue messages;     /* that are open or ready */
    size_t queued_bytes;          /* of messages that were not said yet */
    int64_t next_id;
    bool has_failed;
};

/* The fields above the line are the caller's to set. */
void watch_stream_init(struct watch_hub *hub, struct watch_stream *stream);

/* Ends the watches without a word. */
void watch_stream_fini(struct watch_stream *stream);

/* All that was sent has left: who fell behind may go on. */
void watch_stream_drained(struct watch_stream *stream);

/*
 * on_progress for WATCH_ALL follows, when every watch of the stream has been told everything; but
 * not if one of them then begins beyond the next revision.
 */
void watch_stream_request_progress(struct watch_stream *stream);

/* ---- watches --------------------------------------------------------------------------------- */

enum watch_flag {
    WATCH_PREV_KV = 1,
    WATCH_NO_PUTS = 2,
    WATCH_NO_DELETES = 4,
    WATCH_PROGRESS = 8,
    WATCH_FRAGMENTS = 16, /* long revisions may come in parts */
    WATCH_BATCH = 32,     /* its first message has much of the past, rather than one page */
};

struct watch_request {
    struct ms_key_range range;
    uint64_t from; /* the first revision wanted, at least 1 */
    int64_t id;    /* 0: the next that is free */
    unsigned flags;
};

/* Whether a watch can begin. Until then nobody knows what the next revision is. */
bool watch_is_ready(const struct watch_hub *hub);

/* on_ready follows once, as soon as the hub is, and never before this has returned. */
void watch_wait(struct watch_stream *stream);

/*
 * Begins a watch; *id is its name in the stream. The hub must be ready.
 *
 *   MS_EEXIST   the stream has a watch of that name
 *   MS_EINVAL   no key lies in the range
 *   MS_EFULL    there are too many, or not enough memory
 */
int watch_add(struct watch_stream *stream, const struct watch_request *request, int64_t *id);

/* Ends it; nothing is said of it any more. False: there is none of that name. */
bool watch_cancel(struct watch_stream *stream, int64_t id);

/* The newest revision that anybody was told of here. It may grow between any two calls. */
uint64_t watch_revision(const struct watch_hub *hub);

/* The first revision from which on history can be read, as far as is known here. */
uint64_t watch_oldest_revision(const struct watch_hub *hub);

/* ---- the process around it ------------------------------------------------------------------- */

struct watch_options {
    struct store *store;
    struct ms_metrics *metrics;
    uint64_t progress_ms; /* for WATCH_AS_CONFIGURED */
    /* Whether all streams together may have so much more unsent. If not, they fall behind. */
    bool (*has_capacity)(void *ctx, size_t more_bytes);
    void *ctx;
};

/* MS_ENOMEM. What options points to is borrowed. */
int watch_create(const struct watch_options *options, struct watch_hub **out, struct ms_err *err);

/* Streams are forgotten. */
void watch_destroy(struct watch_hub *hub);

/* Ends all streams, and those that begin from now on at once. */
void watch_drain(struct watch_hub *hub);

/* Once per turn of the loop, before store_pump: asks for what comes next. */
void watch_pump(struct watch_hub *hub, struct ms_instant now);

/* Once per turn, behind store_pump: says what there is to say. */
void watch_send(struct watch_hub *hub);

/* Milliseconds until watch_pump has something to do; -1: not before something else happens. */
int watch_next_due_ms(const struct watch_hub *hub, struct ms_instant now);

#endif
