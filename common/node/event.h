/*
 * Events: the entries of a node's event history, which `metastorectl events` shows
 * (deploy/docs/events.md). They are unrelated to the key changes that a watch delivers.
 *
 * Any process of a node records an event with ms_event_record(). A worker sends the event to the
 * supervisor, which validates and stores it (supervisor/events/history.h).
 */
#ifndef METASTORE_COMMON_NODE_EVENT_H
#define METASTORE_COMMON_NODE_EVENT_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/node/roles.h"

#define MS_EVENT_CAUSE_BYTES   32
#define MS_EVENT_WORKER_BYTES  16
#define MS_EVENT_MESSAGE_BYTES 384

#define MS_EVENT_BY(role) (1u << MS_ROLE_##role)

/*
 * The kinds of events. Each row is X(enumerator, name, workers that may record it, weight, burst).
 *
 * When the event history is full, each kind gets a share of it in proportion to its `weight`. At
 * most `burst` similar events per minute are stored separately, and further ones are merged into
 * the newest. A `burst` of 0 means no limit.
 *
 * The position of a row is stored on disk, so add new rows at the end.
 */
/* clang-format off */
#define MS_EVENT_KINDS(X)                                                             \
    X(ELECTION,        "election",        MS_EVENT_BY(RAFTD),                        12, 10) \
    X(NODE,            "node",            0,                                          2, 0)  \
    X(WORKER,          "worker",          0,                                          2, 5)  \
    X(SLOW_FSYNC,      "slow_fsync",      MS_EVENT_BY(STORAGED),                      1, 3)  \
    X(WRITE_STALL,     "write_stall",     MS_EVENT_BY(RAFTD) | MS_EVENT_BY(STORAGED), 1, 3)  \
    X(MEMBERSHIP,      "membership",      MS_EVENT_BY(RAFTD) | MS_EVENT_BY(STORAGED), 2, 0)  \
    X(ALARM,           "alarm",           MS_EVENT_BY(STORAGED),                      1, 0)  \
    X(QUARANTINE,      "quarantine",      MS_EVENT_BY(STORAGED),                      1, 5)  \
    X(CLUSTER_VERSION, "cluster_version", MS_EVENT_BY(STORAGED),                      1, 0)  \
    X(BACKUP,          "backup",          MS_EVENT_BY(STORAGED),                      1, 5)  \
    X(STANDBY,         "standby",         MS_EVENT_BY(STORAGED),                      1, 0)  \
    X(SLOW,            "slow",            MS_EVENT_BY(RAFTD),                         1, 0)  \
    X(HISTORY,         "history",         MS_EVENT_BY(STORAGED),                      1, 0)  \
    X(REQUEST,         "request",         MS_EVENT_BY(APID),                          2, 10) \
    X(UNDO,            "undo",            MS_EVENT_BY(APID),                          1, 20)
/* clang-format on */

/* The kinds that name users and addresses, which only root may read through the API. */
#define MS_EVENT_KINDS_FOR_ROOT (1u << MS_EVENT_REQUEST | 1u << MS_EVENT_UNDO)

enum ms_event_kind {
#define MS_EVENT_ENUM(id, name, workers, weight, burst) MS_EVENT_##id,
    MS_EVENT_KINDS(MS_EVENT_ENUM)
#undef MS_EVENT_ENUM
    MS_EVENT_KIND_COUNT
};

enum ms_event_severity {
    MS_EVENT_INFO = 0,
    MS_EVENT_WARNING = 1,
    MS_EVENT_ERROR = 2,
};

/* An event. A number that does not apply is 0. All strings are printable ASCII. */
struct ms_node_event {
    uint32_t kind;     /* enum ms_event_kind */
    uint32_t severity; /* enum ms_event_severity */
    node_id member;    /* the member that the event is about */
    raft_term term;
    /*
     * The log entry that caused the event. An event with an index is stored only once, even if the
     * entry is applied again.
     */
    raft_index index;
    uint64_t duration_ms;
    char cause[MS_EVENT_CAUSE_BYTES];   /* machine-readable, such as "election_timeout" */
    char worker[MS_EVENT_WORKER_BYTES]; /* the worker that the event is about, or "" */
    char message[MS_EVENT_MESSAGE_BYTES];

    /* The supervisor sets the following fields. */
    uint64_t sequence; /* position in this node's history, starting at 1 */
    node_id node;      /* the member that recorded the event */
    uint64_t time_ms;  /* Unix time */
    /* `count` similar events were merged into this one, and the last happened at last_time_ms. */
    uint64_t last_time_ms;
    uint64_t count;
};

/* Receives each event that this process records. `event` is borrowed. */
typedef void ms_event_sink(void *ctx, const struct ms_node_event *event);

/* Sets the receiver of this process's events, or none if `sink` is NULL. Not thread-safe. */
void ms_event_set_sink(ms_event_sink *sink, void *ctx);

/*
 * Records a copy of `event` with the formatted message, which is truncated if necessary. Never
 * blocks, and does nothing if the process has no sink. A worker may call it from any thread, and
 * the supervisor only from its event loop.
 */
void ms_event_record(const struct ms_node_event *event, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Returns true if the kind and the severity are known, and all strings are terminated and valid. */
bool ms_event_is_valid(const struct ms_node_event *event);

/* Returns the name of a valid kind. */
const char *ms_event_kind_name(uint32_t kind);

/* Returns the name of a valid severity. */
const char *ms_event_severity_name(uint32_t severity);

/* Selects events. A zeroed filter selects all of them. */
struct ms_event_filter {
    uint64_t since_ms; /* Unix time, inclusive */
    uint64_t until_ms; /* Unix time, inclusive, or 0 for no limit */
    uint32_t kinds;    /* one bit per enum ms_event_kind, or 0 for all kinds */
    uint32_t hidden;   /* the same for the kinds that never match */
    uint64_t limit;    /* number of newest matches to keep, or 0 for all */
};

/* Adds the kind with the given name to the filter. Returns MS_EINVAL if there is no such kind. */
int ms_event_filter_add_kind(struct ms_event_filter *filter, const char *name, size_t name_bytes,
                             struct ms_err *err);

/* Returns true if a valid event has one of the filter's kinds and overlaps its time range. */
bool ms_event_filter_matches(const struct ms_event_filter *filter,
                             const struct ms_node_event *event);

#endif
