/*
 * Watch hub: delivers key changes to clients, in order and without gaps.
 *
 * The hub reads each committed event once and passes it to the watches that match its key. Watches
 * on other keys add no cost. The hub remembers the next event to read, so watches survive a restart
 * of raftd or storaged.
 *
 * A watch falls behind if it starts at an old revision or if its client reads slowly. Such a watch
 * is called unsynced. It catches up by reading the history, without delaying other watches.
 *
 * A stream is one client connection and can have any number of watches. The API front end (REST or
 * etcd v3) allocates each struct watch_stream, and receives events through the callbacks in struct
 * watch_calls. All of those callbacks except on_ready run from watch_send().
 */
#ifndef METASTORE_APID_WATCH_WATCH_H
#define METASTORE_APID_WATCH_WATCH_H

#include <stddef.h>
#include <stdint.h>

#include "apid/store/store.h"
#include "common/base/clock.h"
#include "common/base/queue.h"
#include "common/read/events.h"

/* The kind of call, for the gate, of a stream that has ends_in_outage set. */
#define WATCH_GATE (GATE_STREAM | GATE_NEEDS_LEADER)

struct watch_hub;
struct watch_tenant;

/* ---- callbacks to the API front end ---- */

/* An encoded event, allocated with malloc(). */
struct watch_encoding {
    size_t len_bytes;
    uint8_t data[];
};

/*
 * A reference-counted event, shared by all watches that receive it. The front end may use the event
 * only during the callback that delivers it.
 */
struct watch_event {
    struct ms_event event;
    unsigned refs;
    /*
     * Cached protobuf encodings of the event, each NULL until it is needed. Element 0 omits the
     * previous value, and element 1 includes it. The etcd v3 front end sets them when several
     * watches receive the event. They are freed with the event.
     */
    struct watch_encoding *encodings[2];
    uint8_t data[];
};

/* A batch of events for one watch. */
struct watch_message {
    int64_t id; /* The watch id. */
    /* The store's revision when the events were read. No event has a higher revision. */
    uint64_t revision;
    struct watch_event *const *events;
    size_t count;
    bool has_prev; /* True if the watch requested previous values. */
    /*
     * True if this message ends in the middle of a revision. The next message continues that
     * revision.
     */
    bool is_fragment;
};

enum watch_end {
    WATCH_END_SHUTDOWN, /* The process is shutting down, or the client must resume the stream. */
    WATCH_END_FAILED,   /* The stream failed, usually for lack of memory. */
    WATCH_END_OUTAGE,   /* The gate rejects WATCH_GATE. */
};

struct watch_calls {
    /*
     * Called from watch_pump() once the current revision is known and watches can be added. See
     * watch_wait().
     */
    void (*on_ready)(void *ctx);
    void (*on_events)(void *ctx, const struct watch_message *message);
    /*
     * Reports that a watch was canceled because it needs revisions that were compacted.
     * compact_revision is the revision up to which history was compacted.
     */
    void (*on_compacted)(void *ctx, int64_t id, uint64_t compact_revision);
    /*
     * Reports that a watch was canceled because the stream's user may no longer read its keys.
     * `denial` is the result of store_authorize_range().
     */
    void (*on_denied)(void *ctx, int64_t id, const struct store_result *denial);
    /*
     * Reports that all events up to `revision` were delivered. `id` is WATCH_ALL for the whole
     * stream, or the id of a watch that has the WATCH_PROGRESS flag.
     */
    void (*on_progress)(void *ctx, int64_t id, uint64_t revision);
    /*
     * Tells the API front end to close the stream. The callback must call watch_stream_fini()
     * before it returns.
     */
    void (*on_end)(void *ctx, enum watch_end why);
    /*
     * Returns the number of bytes that the front end has buffered and not yet written to the
     * client.
     */
    size_t (*unsent)(const void *ctx);
};

#define WATCH_ALL (-1)

/* ---- streams --------------------------------------------------------------------------------- */

/* Selects the interval between progress notifications for watches with WATCH_PROGRESS. */
enum watch_interval_kind {
    WATCH_INTERVAL_CONFIGURED,
    /* A short, fixed interval that keeps proxies from closing an idle connection. */
    WATCH_INTERVAL_KEEPALIVE,
    WATCH_INTERVAL_COUNT,
};

/* A client's watch stream. The front end allocates it, and it must not move in memory. */
struct watch_stream {
    const struct watch_calls *calls;
    void *ctx;
    enum watch_interval_kind interval;
    /*
     * If true, the watch hub ends the stream when this member can no longer serve current data. The
     * etcd v3 API leaves this flag false, because that API has its own code to end streams in this
     * situation.
     */
    bool ends_in_outage;
    struct http_exchange *client; /* See store_current_user(). */
    uint32_t user; /* The user whose permissions apply to the watches of the stream. */
    const struct audit_origin *origin; /* If not NULL, denials are recorded in the audit log. */
    /* ---- private to the hub ---- */
    struct watch_hub *hub;
    struct watch_tenant *tenant; /* That of the user who added the first watch, or NULL. */
    struct ms_queue_node node;   /* Links the stream into hub->streams. */
    /* Next time at which the stream's watches may need a progress notification. */
    struct ms_instant progress_due;
    struct ms_queue watches; /* All watches of the stream. */
    /*
     * Unsynced watches (those still catching up on past events) that are paused until the client
     * reads the data already queued for it.
     */
    struct ms_queue parked;
    struct ms_queue_node waiting; /* Links the stream into hub->waiting; see watch_wait(). */
    struct ms_queue_node progress_request; /* Links the stream into hub->progress_requests. */
    size_t unsynced_count;                 /* Number of unsynced watches. */
    /* The stream's messages that are being built or are ready to send. */
    struct ms_queue messages;
    /*
     * True while a revision is being sent in fragments to the watch whose id is fragmented_id.
     * Meanwhile, messages for the stream's other watches wait in `deferred`. etcd's client would
     * discard them if they arrived between two fragments.
     */
    bool is_fragmented;
    int64_t fragmented_id;
    struct ms_queue deferred;
    size_t queued_bytes; /* Total size of the messages not yet passed to the front end. */
    struct ms_instant progressed_at; /* Last time at which the client was known to be reading. */
    /* Number of unsent bytes at the last check of whether the client is still reading. */
    size_t backlog_at_scan_bytes;
    int64_t next_id;
    /*
     * True if the stream had capacity when a watch last got a reader, and has had no replayed
     * events since. It may then exceed its limit once, so that new events cannot starve its
     * replays.
     */
    bool has_replay_turn;
    bool has_failed;
    bool must_resume; /* It is to end as at a shutdown. */
};

/* Registers a stream with the hub. The caller must first set its public fields. */
void watch_stream_init(struct watch_hub *hub, struct watch_stream *stream);

/* Unregisters a stream and cancels its watches without invoking any callback. */
void watch_stream_fini(struct watch_stream *stream);

/*
 * Reports that the stream's buffered output has been written, so its paused unsynced watches can
 * resume.
 */
void watch_stream_drained(struct watch_stream *stream);

/*
 * Requests a progress notification for the whole stream. on_progress is called with WATCH_ALL once
 * all of the stream's watches have caught up. No notification is sent if a watch starts in the
 * future, meaning later than the next revision to be dispatched.
 */
void watch_stream_request_progress(struct watch_stream *stream);

/* ---- watches --------------------------------------------------------------------------------- */

enum watch_flag {
    WATCH_PREV_KV = 1,
    WATCH_NO_PUTS = 2,
    WATCH_NO_DELETES = 4,
    WATCH_PROGRESS = 8,
    /* Allows the events of a large revision to be split across several messages. */
    WATCH_FRAGMENTS = 16,
    /* Allows the watch's first message to combine the events from several pages of history. */
    WATCH_BATCH = 32,
};

struct watch_request {
    struct ms_key_range range;
    uint64_t from; /* First revision to deliver. Must be at least 1. */
    int64_t id;    /* Requested watch id, or 0 to assign an unused id. */
    unsigned flags;
};

/*
 * Returns true if watches can be added, which is the case once the store's current revision has
 * been read.
 */
bool watch_is_ready(const struct watch_hub *hub);

/*
 * Requests a single on_ready callback once watches can be added (see watch_is_ready()). The
 * callback never runs before this function returns.
 */
void watch_wait(struct watch_stream *stream);

/*
 * Adds a watch to the stream and stores its id in *id. watch_is_ready() must be true. If the
 * stream's user may not read the keys, the watch receives no events, and the next watch_send()
 * calls on_denied. It calls on_compacted if the watch starts before the user's tenant moved here.
 *
 *   MS_EEXIST   The stream already has a watch with the requested id.
 *   MS_EINVAL   The key range is empty, or a key is too long.
 *   MS_EFULL    The memory limit for watches is reached, or allocation failed.
 */
int watch_add(struct watch_stream *stream, const struct watch_request *request, int64_t *id);

/*
 * Cancels a watch and discards its queued messages. Returns false if the stream has no watch with
 * this id.
 */
bool watch_cancel(struct watch_stream *stream, int64_t id);

/*
 * Returns the highest revision that this node has reported to any client. The value can increase at
 * any time, so two consecutive calls can return different values.
 */
uint64_t watch_revision(const struct watch_hub *hub);

/* Returns the oldest revision that can be read from history, as of the last read of new events. */
uint64_t watch_oldest_revision(const struct watch_hub *hub);

/* ---- hub life cycle and event loop ---- */

struct watch_options {
    struct store *store;
    struct ms_metrics *metrics;
    const struct ms_status_page *status_page;
    struct ms_apid_status *own_status; /* This process's part of the status page. */
    uint64_t progress_ms; /* Progress notification interval for WATCH_INTERVAL_CONFIGURED. */
    size_t
        bytes_max; /* Memory limit for all watches. A watch on a short key uses about 200 bytes. */
    /*
     * Size limit of one message to a watch that is catching up from history. If the events of one
     * revision exceed this limit, they are sent in fragments, even if the client did not request
     * fragments.
     */
    size_t catch_up_bytes_max;
    /*
     * Returns true if more_bytes of additional output fit within the global limit on unsent data.
     * If the output does not fit, the watches that would produce it stop receiving new events, and
     * later catch up from history.
     */
    bool (*has_capacity)(void *ctx, size_t more_bytes);
    /*
     * Required if there are tenants. Returns true if a tenant's share of that limit allows more.
     * own_bytes of its output are queued, and total_bytes of all.
     */
    bool (*has_share)(void *ctx, uint32_t tenant, size_t own_bytes, size_t total_bytes);
    /* Optional. Sees each batch of events before its stream does. */
    void (*on_sending)(void *ctx, const struct watch_stream *stream,
                       const struct watch_message *message);
    /*
     * Optional. Reports the history that replays have read or queued since the last call. `key` is
     * the start of a watch of `stream`, which is sampled in proportion to its share.
     */
    void (*on_replay)(void *ctx, const struct watch_stream *stream, struct ms_bytes key,
                      uint64_t mebibytes);
    void *ctx;
};

/*
 * Creates the watch hub, which distributes events to all watches. The objects that `options` points
 * to are borrowed. Returns MS_ENOMEM on failure.
 */
int watch_create(const struct watch_options *options, struct watch_hub **out, struct ms_err *err);

/* Frees the watch hub without notifying any remaining streams. Accepts NULL. */
void watch_destroy(struct watch_hub *hub);

/* Starts shutdown. watch_send() then ends all current and future streams. */
void watch_drain(struct watch_hub *hub);

/* Starts the next history reads. Call it once per event loop iteration, before store_pump(). */
void watch_pump(struct watch_hub *hub, struct ms_instant now);

/*
 * Delivers queued messages in order, up to a size limit. The remaining messages wait for the next
 * call. Call it once per event loop iteration, after store_pump().
 */
void watch_send(struct watch_hub *hub);

/* Returns the milliseconds until watch_pump() has work to do, or -1 if no work is scheduled. */
int watch_next_due_ms(const struct watch_hub *hub, struct ms_instant now);

#endif
