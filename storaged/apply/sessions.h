/*
 * sessions: what each client's operations were answered, for those it may ask for again (Raft
 * thesis 6.3). The clients are apids; each has one session, named by the origin of its operation
 * ids.
 *
 * Part of the replicated state: the same entries lead to the same sessions on every node, and they
 * are stored in the engine in the same commit as the effects (as side records, so snapshots carry
 * them). Answers stay until the client has acknowledged them; the bounds below keep one that never
 * does from growing the state without end.
 *
 * A side record holds SESSIONS_CHUNK consecutive answers of one session, so that an operation costs
 * a small record rewritten in place, however many answers are kept:
 *
 *   name   0   1  'a'
 *          1   8  origin, big-endian
 *          9   8  seq / SESSIONS_CHUNK, big-endian
 *   value  0   8  log index of the newest operation in it, little-endian like the rest
 *          8   8  the session's watermark then
 *         16   .  SESSIONS_CHUNK answers of 8 bytes; 0: none, else from the lowest bit on
 *                   5 bits  code + 1
 *                   3 bits  enum answer_flag
 *                  56 bits  revision
 *
 * What else was answered (common/kv/result.h) is kept in a record of its own, if it is not too
 * long:
 *
 *   name   0   1  'b'
 *          1   8  origin, big-endian, like the next
 *          9   8  seq
 *   value  the body of the result
 *
 * A longer one is not kept. The state machine finds it again in history, as long as that is not
 * compacted: it is what the operation found and did.
 */
#ifndef METASTORE_STORAGED_APPLY_SESSIONS_H
#define METASTORE_STORAGED_APPLY_SESSIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/ipc/catalog.h"
#include "common/kv/result.h"
#include "common/types.h"
#include "storaged/engine/engine.h"

#define SESSIONS_CHUNK 64

/* Chunks kept for one session at most: older answers are given up (the watermark is raised). */
#define SESSIONS_CHUNKS_MAX 1024

/* Sessions at most: the one that was silent for the longest part of the log is given up. */
#define SESSIONS_MAX 256

/* Bodies up to this length are kept, while those of a session together are not longer than
 * SESSIONS_BODIES_BYTES_MAX.
 */
#define SESSIONS_BODY_MAX         ((size_t)64 * 1024)
#define SESSIONS_BODIES_BYTES_MAX ((size_t)16 * 1024 * 1024)

#define SESSIONS_NAME_BYTES  17
#define SESSIONS_VALUE_BYTES (16 + 8 * SESSIONS_CHUNK)

/* Revisions must fit beside the code. */
#define SESSIONS_REVISION_MAX (UINT64_MAX >> 8)

struct sessions;

enum op_outcome_flag {
    OUTCOME_BODY_STORED = 1,  /* there is a body, and it is kept */
    OUTCOME_BODY_OMITTED = 2,  /* there was one, and it is not */
    OUTCOME_WROTE = 4, /* the operation made the revision */
};

struct op_outcome {
    uint64_t revision;
    enum ms_result_code code;
    unsigned flags;
};

/* An operation that was answered. */
struct sessions_entry {
    struct ms_op_id id;
    uint64_t ack_seq;     /* the origin has got every answer below it */
    raft_index log_index; /* of the entry */
    struct op_outcome outcome; /* as found for a repeated one; else without ANSWER_KEPT and _LONG */
    const uint8_t *body;  /* of a new one; borrowed */
    size_t body_bytes;
};

enum sessions_lookup {
    SESSIONS_NEW,       /* never seen: do it */
    SESSIONS_DUPLICATE,     /* done before: this is the answer */
    SESSIONS_FORGOTTEN, /* below the watermark: done and acknowledged, or given up */
};

/* An empty table. */
int sessions_create(struct sessions **out);
void sessions_destroy(struct sessions *sessions);

/* Fills an empty table from the engine's records. MS_ECORRUPT: they are not what flush writes. */
int sessions_load(struct sessions *sessions, struct engine *engine, struct ms_err *err);

/* Changes nothing. *out is set for SESSIONS_KNOWN only. */
enum sessions_lookup sessions_find(const struct sessions *sessions, struct ms_op_id id,
                                    struct op_outcome *out);

/*
 * The first answer of the origin for a seq of at least from_seq that is kept. False: there is none.
 */
bool sessions_next(const struct sessions *sessions, uint64_t client_id, uint64_t from_seq,
                   uint64_t *seq, struct op_outcome *out);

/*
 * Records what an operation was answered (or was answered before, for a repeated one), and what the
 * origin has got. Its id must be at or above the watermark (assert). Bodies come and go in the
 * engine's open batch at once. MS_ENOMEM: the table has not changed; or as the engine says.
 */
int sessions_record(struct sessions *sessions, struct engine *engine,
                    const struct sessions_entry *entry, struct ms_err *err);

/*
 * The body that is kept for an operation, as of the newest commit, appended to out. MS_ENOENT: it
 * is not in that; MS_EFULL, MS_ENOMEM, or as the engine says.
 */
int sessions_body(struct engine *engine, struct ms_op_id id, struct ms_result_writer *out,
                  struct ms_err *err);

/* Stores what has changed since the last flush, in the engine's open batch. */
int sessions_flush(struct sessions *sessions, struct engine *engine, struct ms_err *err);

/* Origins in the table, for tests and statistics. */
size_t sessions_count(const struct sessions *sessions);

#endif
