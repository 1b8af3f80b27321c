/*
 * watch, inside. Each file calls only those below it.
 *
 *   hub.c       what is new: read once, given to all whose keys it concerns; a turn of the loop
 *   streams.c   streams from beginning to end; progress
 *   behind.c    watches that get the past, page by page
 *   messages.c  what is yet to be said, in order
 *   watches.c   their memory, and the tables that find them
 *
 * A watch is live or behind. Live: everything from `from` on that is read anew is for it, and the
 * hub's place in history is at or before that. Behind: it is in the hands of behind.c, and what is
 * new passes it by.
 */
#ifndef METASTORE_APID_WATCH_PRIVATE_H
#define METASTORE_APID_WATCH_PRIVATE_H

#include "apid/watch/slab.h"
#include "apid/watch/interval_tree.h"
#include "apid/watch/hash_table.h"
#include "apid/watch/watch.h"
#include "common/ipc/metrics.h"

/* A stream with so much unsent is behind. It can take more by itself, when a revision is long. */
#define STREAM_BYTES_MAX ((size_t)512 << 10)

/* So much it may have whatever the others hold: they do not hold up a client that reads. */
#define STREAM_BYTES_GUARANTEED ((size_t)8 << 10)

/* A live watch with a longer message falls behind: one watch at a time may have such a one. */
#define MESSAGE_BYTES_MAX ((size_t)1 << 20)

/* Watches that read history at a time. */
#define READERS 8

/* All watches together; a million short ones take a tenth of it. */
#define WATCHES_BYTES_MAX ((size_t)2 << 30)

/* Of a watch, with its keys. */
#define WATCH_BYTES(key_bytes, end_bytes) (offsetof(struct watch, data) + (key_bytes) + (end_bytes))

enum message_kind {
    MESSAGE_EVENTS,
    MESSAGE_COMPACTED,
    MESSAGE_PROGRESS,
};

/* Something to be said to a stream. */
struct message {
    struct ms_queue_node node; /* in open or ready */
    struct ms_queue_node stream_node;  /* and then in stream->messages */
    struct watch *watch;       /* while it is open */
    struct watch_stream *stream;
    enum message_kind kind;
    int64_t id;
    unsigned flags;    /* of the watch */
    uint64_t revision; /* of the store; or up to which it was compacted */
    bool is_fragment;       /* the last event's revision goes on in the next message */
    size_t bytes;      /* of events */
    size_t count;
    size_t capacity;
    struct watch_event **events; /* each held */
    struct watch_event *inline_event;     /* where they lie while there is room for only one, as in most */
};

struct watch_interval {
    struct interval_tree_node node;
    struct watch *watch;
};

/* There may be millions: every byte counts. */
struct watch {
    struct hash_table_node by_id;
    union {
        struct hash_table_node by_key;     /* of a single key */
        struct watch_interval *range; /* owned */
    };
    struct ms_queue_node node; /* in stream->watches */
    struct watch_stream *stream;
    union {
        struct message *open;  /* live: events of the revision that is being read; or NULL */
        struct unsynced *unsynced; /* else */
    };
    uint64_t from; /* the first revision that it has not been told */
    int64_t id;
    uint16_t key_bytes;
    uint16_t end_bytes;
    uint8_t flags; /* enum watch_flag */
    bool is_unsynced;
    bool had_events; /* something since progress was looked at */
    uint8_t data[];
};

/* A watch that is behind. */
struct unsynced {
    struct ms_queue_node node; /* in hub->behind or stream->parked; in none while it is read for */
    struct watch *watch;
    struct reader *reader; /* that reads for it; or NULL */
};

/* Reads history for one watch at a time. */
struct reader {
    struct watch_hub *hub;
    struct unsynced *unsynced; /* NULL: it rests */
    struct store_history history;
    struct store_read_request read_request;
    bool is_reading;
    struct message *message; /* what it has found, or NULL */
    size_t complete_count;            /* events of revisions that are there as a whole ... */
    uint64_t last_revision;           /* ... and the revision that may not be */
    bool sent_fragment;      /* of that revision */
};

struct watch_hub {
    struct watch_options options;

    struct hash_table by_key;
    struct hash_table by_id;
    struct interval_tree ranges;
    struct slab slab; /* of watches */
    uint64_t seed;

    /* What is new. */
    struct store_history history;
    struct store_read_request read_request;
    bool is_reading;
    bool is_ready;               /* next is known */
    struct ms_history_pos next;        /* all before it was given out */
    uint64_t oldest;             /* revision that history still has */
    struct ms_instant commit_at; /* of the newest events that are ready; 0: there are none */
    raft_index applied;          /* by the store that was read last; 0: read at once */
    uint64_t open_revision;      /* of the messages in open */
    struct ms_queue open;        /* messages of a revision that may not be there as a whole */
    struct ms_queue ready;       /* messages that can be said, in their order */

    struct reader readers[READERS];
    struct ms_queue unsynced;     /* those whose turn comes */
    struct ms_instant retry_at; /* after the store was busy */

    struct ms_queue streams[WATCH_INTERVAL_COUNT]; /* by look_at */
    struct ms_queue progress_requests;               /* streams that want to hear of progress */
    struct ms_queue waiting;              /* streams whose on_ready is due */
    bool is_draining;

    struct watch_stream *sending; /* to which a message is being said; NULL if it is gone */
    size_t stream_count;
    size_t watch_count;
    size_t prev_count; /* watches that want to know what was there before */
    size_t unsynced_count;
    size_t bytes;        /* of all watches */
    size_t queued_bytes; /* of all streams */
    size_t failed_count; /* streams with has_failed */
};

static inline struct ms_key_range watch_range(const struct watch *watch)
{
    return (struct ms_key_range){.key = watch->data,
                                 .key_bytes = watch->key_bytes,
                                 .end = watch->data + watch->key_bytes,
                                 .end_bytes = watch->end_bytes};
}

/* ---- hub.c ----------------------------------------------------------------------------------- */

/* Whether all up to its first unknown revision was given out already: then it is behind. */
static inline bool hub_has_passed(const struct watch_hub *hub, uint64_t from)
{
    return from < hub->next.revision || (from == hub->next.revision && hub->next.sub > 0);
}

/* Whether more may be said, beside what all streams together have yet to send. */
static inline bool hub_has_capacity(const struct watch_hub *hub)
{
    return hub->options.has_capacity(hub->options.ctx, hub->queued_bytes);
}

/* ---- streams.c ------------------------------------------------------------------------------- */

void streams_init(struct watch_hub *hub);

/* Says what is due without events: progress, and the end of streams. */
void streams_pump(struct watch_hub *hub, struct ms_instant now);
void streams_end(struct watch_hub *hub);
bool streams_next_due(const struct watch_hub *hub, struct ms_instant *out);

/* ---- behind.c -------------------------------------------------------------------------------- */

void unsynced_init(struct watch_hub *hub);

/* A live watch, or a new one, gets everything from the revision on out of history. */
void unsynced_add(struct watch *watch, uint64_t from);

/* It is live again, or gone. */
void unsynced_remove(struct watch *watch);

/* Goes on for those whose turn it is. */
void unsynced_pump(struct watch_hub *hub, struct ms_instant now);

/* Whether there is something that behind_pump can do. */
bool unsynced_has_work(const struct watch_hub *hub);

/* ---- messages.c ------------------------------------------------------------------------------ */

/* Its keys and values. */
size_t event_bytes(const struct ms_event *event);

/* A copy, held once by the caller; NULL: no memory. */
struct watch_event *event_create(const struct ms_event *event);
void event_release(struct watch_event *event);

/* A message to the watch's stream, in no queue; NULL: no memory. */
struct message *message_create(const struct watch *watch, enum message_kind kind,
                               uint64_t revision);
void message_destroy(struct message *message);

/* Holds the event. MS_ENOMEM. */
int message_add(struct message *message, struct watch_event *event);

/* Lets go of all events but the first ones. */
void message_truncate(struct message *message, size_t count);

/* It will be said, behind those that are ready already. */
void message_ready(struct message *message);

/* Says the first that is ready. False: none is. */
bool messages_send_next(struct watch_hub *hub);

/* Forgets what was to be said to a stream; id: about that watch, or WATCH_ALL. */
void messages_discard(struct watch_stream *stream, int64_t id);

/* There is no memory to keep the stream's promises: it ends with the next watch_send. */
void stream_fail(struct watch_stream *stream);

/* What the stream has yet to say, or to send. */
size_t stream_bytes(const struct watch_stream *stream);
bool stream_has_capacity(const struct watch_stream *stream);

/* ---- watches.c ------------------------------------------------------------------------------- */

void watches_init(struct watch_hub *hub);

/* A watch of the stream, in all tables, with the id it asks for or a free one. NULL: no room. */
struct watch *watches_create(struct watch_stream *stream, const struct watch_request *request);

/* It must not be behind, nor have an open message. */
void watches_destroy(struct watch *watch);

/* NULL: the stream has no such watch. */
struct watch *watches_find(const struct watch_stream *stream, int64_t id);

/* What hub->by_key files the watches of this key under. */
uint64_t watches_hash_key(const struct watch_hub *hub, const uint8_t *key, size_t key_bytes);

/* Whether a watch does not want such an event. */
bool watch_ignores(const struct watch *watch, const struct ms_event *event);

#endif
