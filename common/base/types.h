/*
 * Scalar types and limits shared by all components and wire formats.
 */
#ifndef METASTORE_COMMON_BASE_TYPES_H
#define METASTORE_COMMON_BASE_TYPES_H

#include <stddef.h>
#include <stdint.h>

/* Returns the struct of the given type that embeds node as `member` (container_of). */
#define MS_CONTAINER_OF(node, type, member) \
    ((type *)(void *)((char *)(node) - offsetof(type, member)))

typedef uint64_t node_id;    /* starts at 1; 0 means no node */
typedef uint64_t raft_term;  /* 0 before the first election */
typedef uint64_t raft_index; /* starts at 1; 0 means before the first entry */

/* Identifies a log entry. Both fields are 0 for the position before the first entry. */
struct ms_log_position {
    raft_term term;
    raft_index index;
};

/* Returns true if a log that ends at `a` is less up to date than one at `b` (Raft 5.4.1). */
static inline bool ms_log_position_before(struct ms_log_position a, struct ms_log_position b)
{
    return a.term < b.term || (a.term == b.term && a.index < b.index);
}

/* Returns the more up-to-date of two positions. */
static inline struct ms_log_position ms_log_position_max(struct ms_log_position a,
                                                         struct ms_log_position b)
{
    return ms_log_position_before(a, b) ? b : a;
}

/*
 * The entries that a member's corrupt log has lost, although the member may have acknowledged them.
 * All fields are 0 if there are none, or once a leader has repaired the log.
 */
struct ms_log_loss {
    struct ms_log_position end; /* The log is known to have reached this position. */
    /* If not 0, the log may have had any number of further entries, up to this term. */
    raft_term uncertain_term;
};

/* Returns true if the log is waiting for its repair. */
static inline bool ms_log_loss_is_pending(const struct ms_log_loss *loss)
{
    return loss->end.index != 0 || loss->uncertain_term != 0;
}

/*
 * Maximum number of cluster members, and buffer sizes (including the NUL) for a member's peer URL
 * and for its list of client URLs.
 */
#define MS_STATUS_MEMBERS_MAX 64
#define MS_PEER_URL_BYTES     256
#define MS_CLIENT_URLS_BYTES  256

#define MS_MEMBER_NAME_BYTES 128 /* buffer size for a member's name, including the NUL */

/*
 * A point in time on CLOCK_BOOTTIME. It is a struct so that the compiler rejects mixing instants
 * with durations.
 */
struct ms_instant {
    uint64_t ns;
};

/*
 * Unique id of a client operation, used for deduplication (Raft thesis 6.3). A retry has the same
 * id as the original.
 *
 * Each time apid starts, it gets a random client_id and counts seq from 1. An all-zero id marks an
 * idempotent operation that needs no result.
 */
struct ms_op_id {
    uint64_t client_id;
    uint64_t seq;
};

#endif
