/*
 * Internal interface of the watch hub, which distributes events to all watches in this process.
 * Each file calls only the files listed below it.
 *
 *   hub.c       reads new events once and dispatches them to the matching watches
 *   streams.c   stream life cycle and progress notifications
 *   unsynced.c  replays history to groups of unsynced watches, one page at a time
 *   groups.c    the queues of unsynced watches, and which of them share a history reader
 *   replayed.c  the events that a history reader holds
 *   hold.c      the oldest revision that the watches need
 *   messages.c  ordered queue of outgoing messages
 *   watches.c   allocation of watches, and their lookup tables
 *
 * As in etcd, a watch is either synced or unsynced. A synced watch receives each matching new event
 * from revision `from` onward, directly from the hub. An unsynced watch is skipped by the hub and
 * reads from history until it catches up.
 */
#ifndef METASTORE_APID_WATCH_PRIVATE_H
#define METASTORE_APID_WATCH_PRIVATE_H

#include "apid/watch/interval_tree.h"
#include "apid/watch/slab.h"
#include "apid/watch/watch.h"
#include "common/base/hash_table.h"
#include "common/status/metrics.h"

/*
 * When a stream has this many unsent bytes, its watches stop receiving new events and later catch
 * up from history. The limit is checked only between revisions, so one large revision can exceed
 * it.
 */
#define STREAM_BYTES_MAX ((size_t)512 << 10)

/*
 * Every stream is allowed this many unsent bytes, even when the limit for all streams together is
 * reached. Slow clients therefore cannot block a client that keeps reading.
 */
#define STREAM_BYTES_GUARANTEED ((size_t)8 << 10)

/*
 * If the events of one revision exceed this size, they are not dispatched directly to a watch. The
 * watch reads them from history instead. If its client accepts fragments, the events are sent in
 * fragments of about this size.
 */
#define MESSAGE_BYTES_MAX ((size_t)1 << 20)

/* Maximum number of sent messages whose memory is kept for reuse. */
#define SPARE_MESSAGES_MAX 4096

/* Number of groups of unsynced watches that can read history concurrently. */
#define READERS 8

/*
 * A tenant is *heavy* if it has had this much replayed since its watches were last all synced, or
 * if it has no capacity for more output. Its watches then share no reader with those of others, and
 * use only the last HEAVY_READERS readers, of which it may have half.
 */
#define TENANT_REPLAY_BYTES ((size_t)16 << 20)
#define HEAVY_READERS       4

/* Limit on a tenant's messages in hub->ready, behind which those of the others wait. */
#define TENANT_QUEUED_BYTES ((size_t)4 << 20)

/* A reader that is waiting for clients drops their watches once in this time. */
#define READER_WAIT_MS 250

/*
 * If a client reads nothing from its stream for this long, the stream's watches no longer delay
 * history compaction.
 */
#define HOLD_STALL_MS 120000

/* Allocation size of a watch, including its key and range end. */
#define WATCH_BYTES(key_bytes, end_bytes) (offsetof(struct watch, data) + (key_bytes) + (end_bytes))

enum message_kind {
    MESSAGE_EVENTS,
    MESSAGE_COMPACTED,
    MESSAGE_PROGRESS,
};

/* A message queued for a stream. */
struct message {
    struct ms_queue_node node;        /* Node in hub->open, hub->ready or stream->deferred. */
    struct ms_queue_node stream_node; /* Links the message into stream->messages. */
    /*
     * The watch that will receive this message. Valid only while the message is in hub->open, the
     * queue of messages that are still being built.
     */
    struct watch *watch;
    struct watch_stream *stream;
    enum message_kind kind;
    int64_t id;
    unsigned flags; /* The watch's flags. */
    /* The store's current revision. For MESSAGE_COMPACTED, the compaction revision instead. */
    uint64_t revision;
    /*
     * True if this message ends in the middle of a revision. The next message continues that
     * revision.
     */
    bool is_fragment;
    size_t bytes; /* Total size of the events. */
    size_t count;
    size_t capacity;
    /* The message's events. The message holds a reference to each event. */
    struct watch_event **events;
    /* Inline storage for `events` in the common case of a single event. */
    struct watch_event *inline_event;
};

struct watch_interval {
    struct interval_tree_node node;
    struct watch *watch;
};

/* A watch on a key or range. Keep this struct small, because there may be millions. */
struct watch {
    struct ms_hash_node by_id;
    union {
        struct ms_hash_node by_key; /* Hash table node, used if the watch is on a single key. */
        /* Owned interval tree entry, used if the watch is on a key range. */
        struct watch_interval *range;
    };
    struct ms_queue_node node; /* Links the watch into stream->watches. */
    struct watch_stream *stream;
    union {
        /* For a synced watch, the message being built for the current revision, or NULL. */
        struct message *open;
        /*
         * For a watch that is still catching up (an unsynced watch), its progress in reading the
         * history.
         */
        struct unsynced *unsynced;
    };
    uint64_t from; /* First revision that the watch still needs. */
    int64_t id;
    uint16_t key_bytes;
    uint16_t end_bytes;
    uint8_t flags; /* Bits from enum watch_flag. */
    bool is_unsynced;
    /*
     * True if events were delivered since the last check of whether this watch needs a progress
     * notification.
     */
    bool had_events;
    uint8_t data[];
};

/* State of an unsynced watch, which replays events from history until it catches up. */
struct unsynced {
    /*
     * Links the watch into stream->parked while it waits for its client to read. Otherwise, a watch
     * without a reader is in hub->unsynced_near or unsynced_far. One with a reader is in its
     * to_serve, or in no queue once it has had the current page.
     */
    struct ms_queue_node node;
    struct ms_queue_node reader_node; /* Links the watch into reader->watches. */
    struct watch *watch;
    struct reader *reader; /* The reader that is reading history for this watch, or NULL. */
    bool must_be_alone;    /* True if the watch must not share its next reader. */
};

/* The events that a reader holds, in order. A zeroed struct is empty. */
struct replayed {
    struct watch_event **events;
    size_t count;
    size_t capacity;
    size_t bytes;
    size_t offered;            /* Number of events at the start that watches can select from. */
    struct replayed_key *keys; /* The offered events, sorted by key. */
    uint64_t *marks;           /* One bit for each offered event. All are 0 between calls. */
};

/* A part of replayed.keys. */
struct replayed_slice {
    size_t begin;
    size_t end;
};

/* The watches of one tenant. */
struct watch_tenant {
    uint32_t id;
    size_t watch_count;
    size_t bytes;
    size_t queued_bytes;
    size_t unsynced_count;
    size_t replayed_bytes;
    size_t reader_count;       /* Of the readers that serve only this tenant. */
    struct ms_queue waiting;   /* The watches that wait for such a reader. */
    struct ms_queue_node node; /* In hub->heavy_tenants, while `waiting` may have watches. */
};

/* Reads history for a group of unsynced watches. It is idle if it has none. */
struct reader {
    struct watch_hub *hub;
    struct watch_tenant *tenant; /* The heavy tenant whose watches it serves, or NULL. */
    struct ms_queue watches;
    size_t watch_count;
    /* The watches that have not had the current page are in to_serve, or parked. */
    size_t unserved_count;
    struct ms_queue to_serve;
    struct ms_instant merge_until; /* Until then, the reader may merge with others. */
    struct ms_instant wait_until;  /* From then on, the reader drops the parked watches. */
    struct ms_key_filter keys;
    bool has_filter; /* False if the watches have changed since `keys` was built. */
    struct store_history history;
    struct store_read_request read_request;
    bool is_reading;
    bool is_batch;              /* True until watches with WATCH_BATCH get their first events. */
    struct ms_events_page page; /* The last page that was read. */
    struct replayed replayed;
    /* True if the only watch has been sent some, but not all, events of a revision. */
    bool sent_fragment;
};

struct watch_hub {
    struct watch_options options;

    struct ms_hash_table by_key;
    struct ms_hash_table by_id;
    struct interval_tree ranges;
    struct slab slab; /* Allocator for struct watch. */

    /* State for reading new events. */
    struct store_history history;
    struct store_read_request read_request;
    bool is_reading;
    /*
     * True if the read was canceled to add previous values. It keeps them even if that watch ends,
     * or watches that come and go could cancel every read.
     */
    bool repeats_for_prev;
    /* True once the `next` field has been initialized. Until then, new events cannot be read. */
    bool is_ready;
    struct ms_history_pos next; /* History position of the next event to dispatch. */
    /*
     * Number of pages in a row that did not reach the end of the history, since the synced watches
     * last changed. See choose_filter() in hub.c.
     */
    size_t backlog_pages;
    struct ms_key_filter keys;
    bool has_filter; /* True if `keys` is up to date. */
    uint64_t oldest; /* Oldest revision that has not been compacted. */
    /*
     * Time at which storaged wrote the newest queued event to the storage engine, or 0 if no events
     * are queued. Used to measure the delay of watch events.
     */
    struct ms_instant commit_at;
    /*
     * The store's applied index at the last read of new events. The next read waits until an entry
     * after this index is applied. 0 means that the next read does not wait.
     */
    raft_index applied;
    /* Revision whose events are being collected in the unfinished messages of the `open` queue. */
    uint64_t open_revision;
    /* Messages that are still being built, because more events of their revision may follow. */
    struct ms_queue open;
    struct ms_queue ready; /* Messages that are ready to send, in order. */
    struct message *spare_messages[SPARE_MESSAGES_MAX];
    size_t spare_count;

    struct reader readers[READERS];
    /*
     * The history reader that adds to more than MESSAGE_BYTES_MAX of events, or NULL. Only one
     * reader at a time is allowed to do so.
     */
    struct reader *large_reader;
    /* The watches that are waiting for a history reader: nearly current ones, and the others. */
    struct ms_queue unsynced_near;
    struct ms_queue unsynced_far;
    struct ms_queue heavy_tenants;
    struct ms_instant gather_until; /* No reader takes from unsynced_far before this time. */
    uint64_t replayed_bytes;
    struct ms_instant retry_at; /* Earliest time to read again after a failed read. */
    /*
     * Lower bound on the revisions that the lagging (unsynced) watches still need, or UINT64_MAX if
     * they need none.
     */
    uint64_t unsynced_hold;
    struct ms_instant hold_scan_at; /* Next time at which unsynced_hold is recomputed. */

    /*
     * All streams, in one queue per progress notification interval. Each queue is ordered by
     * progress_due.
     */
    struct ms_queue streams[WATCH_INTERVAL_COUNT];
    /* Streams whose client is waiting for a progress notification that it requested. */
    struct ms_queue progress_requests;
    struct ms_queue waiting; /* Streams waiting for their on_ready callback. */
    /*
     * The revoked_revision of the users and roles at the last check of all watches' permissions.
     * The check is repeated when that revision changes or must_authorize is set.
     */
    uint64_t revoked_revision;
    bool must_authorize;
    raft_index bound_index; /* Of the auth state against which the streams' tenants were checked. */
    bool is_auth_disabled;  /* As of the last call of streams_authorize(). */
    bool is_draining;
    /*
     * True if this member was unable to serve current data at the time of the last streams_end()
     * call.
     */
    bool is_in_outage;

    /* The stream to which a message is being sent. Set to NULL if a callback closes that stream. */
    struct watch_stream *sending;
    size_t stream_count;
    size_t watch_count;
    size_t prev_count; /* Number of watches with WATCH_PREV_KV. */
    size_t unsynced_count;
    size_t bytes;        /* Memory used by all watches. */
    size_t queued_bytes; /* Bytes queued for all streams. */
    /* Number of streams that have been marked as failed (has_failed is true). */
    size_t failed_count;
    struct watch_tenant tenants[MS_TENANT_SLOTS];
};

/* Returns the key range of a watch. The result points into the watch. */
static inline struct ms_key_range watch_range(const struct watch *watch)
{
    return (struct ms_key_range){.key = watch->data,
                                 .key_bytes = watch->key_bytes,
                                 .end = watch->data + watch->key_bytes,
                                 .end_bytes = watch->end_bytes};
}

/* Returns the changes that a watch wants. The result points into the watch. */
static inline struct ms_key_span watch_span(const struct watch *watch)
{
    const struct ms_key_range range = watch_range(watch);

    return ms_key_span_of(&range,
                          ((watch->flags & WATCH_NO_PUTS) == 0 ? MS_WANT_PUTS : 0u) |
                              ((watch->flags & WATCH_NO_DELETES) == 0 ? MS_WANT_DELETES : 0u) |
                              ((watch->flags & WATCH_PREV_KV) != 0 ? MS_WANT_PREV_KV : 0u));
}

/* ---- hub.c ----------------------------------------------------------------------------------- */

/*
 * Returns true if dispatching has already reached revision `from`. A watch that starts at that
 * revision must then read from history.
 */
static inline bool hub_has_passed(const struct watch_hub *hub, uint64_t from)
{
    return from < hub->next.revision || (from == hub->next.revision && hub->next.sub > 0);
}

/* Returns true if the global limit on unsent data allows more messages to be queued. */
static inline bool hub_has_capacity(const struct watch_hub *hub)
{
    return hub->options.has_capacity(hub->options.ctx, hub->queued_bytes);
}

/* Returns true if a tenant, which may be NULL, may have more messages queued. */
static inline bool hub_has_share(const struct watch_hub *hub, const struct watch_tenant *tenant)
{
    return tenant == NULL || (tenant->queued_bytes < TENANT_QUEUED_BYTES &&
                              hub->options.has_share(hub->options.ctx, tenant->id,
                                                     tenant->queued_bytes, hub->queued_bytes));
}

/* Returns true if the stream belongs to a heavy tenant; see TENANT_REPLAY_BYTES. */
static inline bool stream_is_heavy(const struct watch_stream *stream)
{
    return stream->tenant != NULL && (stream->tenant->replayed_bytes > TENANT_REPLAY_BYTES ||
                                      !hub_has_share(stream->hub, stream->tenant));
}

/* Cancels the pending read of new events. The next event loop iteration starts a new one. */
static inline void hub_cancel_read(struct watch_hub *hub)
{
    if (hub->is_reading) {
        store_cancel(&hub->read_request.call);
        hub->is_reading = false;
    }
}

/* Must be called when there is a new synced watch, whose keys the hub's filter may lack. */
static inline void hub_drop_filter(struct watch_hub *hub)
{
    hub->backlog_pages = 0;
    hub->has_filter = false;
    if (hub->history.request.keys != NULL) {
        hub_cancel_read(hub);
    }
}

/* ---- streams.c ------------------------------------------------------------------------------- */

/* Initializes the hub's stream queues. */
void streams_init(struct watch_hub *hub);

/* Queues the progress notifications that are due. */
void streams_pump(struct watch_hub *hub, struct ms_instant now);

/* Cancels the watches whose users have lost the permission to read their keys. */
void streams_authorize(struct watch_hub *hub);

/* Ends the streams that have failed. During a graceful shutdown, ends all streams. */
void streams_end(struct watch_hub *hub);

/*
 * Sets *out to the next time at which a stream may need a progress notification. Returns false if
 * there are no streams.
 */
bool streams_next_due(const struct watch_hub *hub, struct ms_instant *out);

/* ---- unsynced.c ---- */

/* Passes events to the unsynced watches, and starts their next history reads. */
void unsynced_pump(struct watch_hub *hub, struct ms_instant now);

/* Returns the next time at which unsynced_pump() has work to do, or UINT64_MAX nanoseconds. */
struct ms_instant unsynced_next_due(const struct watch_hub *hub);

/* ---- groups.c ---- */

/* Initializes the queue of unsynced watches and the history readers. */
void unsynced_init(struct watch_hub *hub);

/*
 * Marks a watch as unsynced, so that it replays history starting at revision `from`. If memory runs
 * out, marks the watch's stream as failed.
 */
void unsynced_add(struct watch *watch, uint64_t from);

/* Removes a watch from the unsynced set, because it has caught up or is being destroyed. */
void unsynced_remove(struct watch *watch);

/* Returns when the reader may take waiting watches, or UINT64_MAX nanoseconds if it cannot. */
struct ms_instant groups_form_at(const struct reader *reader);

/*
 * Gives the reader the next waiting watch and those that can share its pages, but pauses any whose
 * stream is full. groups_form_at() must have come.
 */
void groups_form(struct reader *reader, struct ms_instant now);

/* Lets a reader that is about to read take over the watches of similar, recently begun replays. */
void groups_merge(struct reader *reader, struct ms_instant now);

/* Takes a watch out of its queue and away from its reader. A reader without watches becomes idle.
 */
void groups_detach(struct unsynced *unsynced);

/* Detaches a watch, and lets it wait for another reader. */
void groups_requeue(struct unsynced *unsynced);

/* Calls `visit` for each of a reader's watches. It may detach that watch. */
void groups_for_each(struct reader *reader, void (*visit)(struct unsynced *unsynced));

/* ---- replayed.c ---- */

/* Appends a copy of an event. Returns MS_OK or MS_ENOMEM. */
int replayed_add(struct replayed *replayed, const struct ms_event *event);

/* Offers the events before revision `until` for selection. Returns MS_OK or MS_ENOMEM. */
int replayed_offer(struct replayed *replayed, uint64_t until);

/* Returns the offered events of the watch's keys. */
struct replayed_slice replayed_find(const struct replayed *replayed, const struct watch *watch);

/* Adds the events of `slice` that the watch needs to `message`. Returns MS_OK or MS_ENOMEM. */
int replayed_select(struct replayed *replayed, struct replayed_slice slice,
                    const struct watch *watch, struct message *message);

/* Releases the offered events, except for `keep`, which may be NULL. */
void replayed_drop_offered(struct replayed *replayed, struct watch_event *keep);

/* Releases all events and frees the memory, which leaves the struct empty. */
void replayed_fini(struct replayed *replayed);

/* ---- hold.c ---- */

/*
 * Called when a watch falls behind (becomes unsynced). Keeps automatic compaction from removing the
 * revisions that the watch still needs.
 */
void hold_on_unsynced(struct watch *watch);

/*
 * Reports the oldest revision that any watch still needs, so that automatic history compaction does
 * not remove that revision.
 */
void hold_update(struct watch_hub *hub, struct ms_instant now);

/* ---- messages.c ------------------------------------------------------------------------------ */

/* Returns the total size of an event's keys and values. */
size_t event_bytes(const struct ms_event *event);

/* Returns a copy of the event with one reference, or NULL if out of memory. */
struct watch_event *event_create(const struct ms_event *event);

/* Drops one reference to the event, and frees the event if no references remain. Accepts NULL. */
void event_release(struct watch_event *event);

/* Creates an empty, unqueued message for the watch's stream. Returns NULL if out of memory. */
struct message *message_create(const struct watch *watch, enum message_kind kind,
                               uint64_t revision);

/* Removes a message from its queues, releases its events and frees it. */
void message_destroy(struct message *message);

/* Frees the memory that is kept for future messages. */
void messages_free_spare(struct watch_hub *hub);

/*
 * Appends an event to the message and takes a reference to the event. Returns MS_ENOMEM on failure.
 */
int message_add(struct message *message, struct watch_event *event);

/* Releases all but the first `count` events of the message. */
void message_truncate(struct message *message, size_t count);

/* Appends the message to the queue of messages that are ready to send. */
void message_ready(struct message *message);

/*
 * Sends the first ready message, and adds the size of its events to *sent_bytes. Returns false if
 * no message is ready.
 */
bool messages_send_next(struct watch_hub *hub, size_t *sent_bytes);

/* Discards a stream's queued messages for watch `id`, or for all watches if id is WATCH_ALL. */
void messages_discard(struct watch_stream *stream, int64_t id);

/*
 * Marks a stream as failed because some of its events cannot be delivered, usually for lack of
 * memory. The next watch_send() ends the stream.
 */
void stream_fail(struct watch_stream *stream);

/*
 * Returns the stream's backlog in bytes: its queued messages, plus the output that the API front
 * end has not written yet.
 */
size_t stream_bytes(const struct watch_stream *stream);

/* Returns true if the stream's backlog is below STREAM_BYTES_MAX. */
bool stream_has_capacity(const struct watch_stream *stream);

/* ---- watches.c ------------------------------------------------------------------------------- */

/* Initializes the watch allocator and the lookup tables. */
void watches_init(struct watch_hub *hub);

/*
 * Creates a watch and adds it to the lookup tables. Uses the requested id, or an unused id if
 * request->id is 0. Returns NULL if allocation fails or the memory limit for watches
 * (options.bytes_max) is reached.
 */
struct watch *watches_create(struct watch_stream *stream, const struct watch_request *request);

/*
 * Removes a watch from the lookup tables and frees it. The watch must be synced and must have no
 * message under construction.
 */
void watches_destroy(struct watch *watch);

/* Returns the stream's watch with this id, or NULL. */
struct watch *watches_find(const struct watch_stream *stream, int64_t id);

/* Returns true if the watch's filters exclude the event. */
bool watch_ignores(const struct watch *watch, const struct ms_event *event);

/* Returns true if the watch wants the event's previous value, but the event does not have it. */
bool watch_lacks_prev(const struct watch *watch, const struct ms_event *event);

#endif
