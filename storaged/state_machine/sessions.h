/*
 * Client sessions: store the outcomes of operations so that retries can be deduplicated (Raft
 * thesis 6.3). Each apid is a client and has one session, identified by the client id in its
 * operation ids.
 *
 * Sessions are part of the replicated state. They are written as metadata records in the same
 * engine commit as the operations, so snapshots include them. An outcome is kept until the client
 * acknowledges it. The limits below bound the state of a client that never acknowledges.
 *
 * A session's watermark is the lowest sequence number whose outcome is kept. One record, called a
 * chunk, holds SESSIONS_CHUNK consecutive outcomes of a session. Each operation therefore rewrites
 * only one small record, however many outcomes are kept. An outcome has 8 bytes, which are 0 if it
 * is unused. From the lowest bit:
 *
 *    5 bits  code + 1
 *    3 bits  enum op_outcome_flag; the value 3 instead adds 31 to the code
 *   56 bits  revision
 *
 * A result body (common/kv/result.h) is stored in a separate record unless it is too large.
 *
 * If a client retries an operation whose body was too large, the state machine recomputes the body
 * from history. That works until the operation's revision is compacted.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_SESSIONS_H
#define METASTORE_STORAGED_STATE_MACHINE_SESSIONS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/ipc/catalog.h"
#include "common/kv/result.h"
#include "storaged/engine/engine.h"

#define SESSIONS_CHUNK 64

/*
 * Maximum number of chunks per client session. A chunk is a record that holds the outcomes of
 * SESSIONS_CHUNK consecutive operations. If a session needs more chunks, the outcomes with the
 * lowest sequence numbers are dropped.
 */
#define SESSIONS_CHUNKS_MAX 1024

/*
 * Maximum number of sessions. Beyond this, the least recently used session (by log index) is
 * evicted.
 */
#define SESSIONS_MAX 256

/*
 * Size limits on stored results. An operation's encoded result is stored only if it is at most
 * SESSIONS_BODY_MAX bytes, and if the total size of its client session's stored results would not
 * exceed SESSIONS_BODIES_BYTES_MAX.
 */
#define SESSIONS_BODY_MAX         ((size_t)64 * 1024)
#define SESSIONS_BODIES_BYTES_MAX ((size_t)16 * 1024 * 1024)

#define SESSIONS_NAME_BYTES  17
#define SESSIONS_VALUE_BYTES (16 + 8 * SESSIONS_CHUNK)

/*
 * Highest revision that can be stored. An outcome is encoded in 64 bits, of which the result code
 * and the flags use 8.
 */
#define SESSIONS_REVISION_MAX (UINT64_MAX >> 8)

struct sessions;

enum op_outcome_flag {
    OUTCOME_BODY_STORED = 1,  /* the operation's encoded result is stored in a separate record */
    OUTCOME_BODY_OMITTED = 2, /* the operation's encoded result was too large to store */
    /*
     * the operation wrote to the store, and the outcome's `revision` is the revision of that write
     */
    OUTCOME_WROTE = 4,
};

struct op_outcome {
    uint64_t revision;
    enum ms_result_code code;
    unsigned flags;
};

/* A completed operation to record in its session. */
struct sessions_entry {
    struct ms_op_id id;
    uint64_t ack_seq;     /* the client has received all results below this sequence number */
    raft_index log_index; /* index of the operation's log entry */
    /*
     * The operation's outcome. For a retry, this is the outcome stored by the first execution. For
     * a new operation, the outcome lacks the OUTCOME_BODY_* flags, which say whether the encoded
     * result was stored.
     */
    struct op_outcome outcome;
    const uint8_t *body; /* encoded result of a new operation; borrowed */
    size_t body_bytes;
};

enum sessions_lookup {
    SESSIONS_NEW,       /* the operation has not been seen before and must be executed */
    SESSIONS_DUPLICATE, /* already executed: return the stored outcome */
    /*
     * the operation's outcome is no longer stored, because the client acknowledged it or it was
     * dropped
     */
    SESSIONS_FORGOTTEN,
};

/* Creates an empty session table. Returns MS_ENOMEM if allocation fails. */
int sessions_create(struct sessions **out);

/* Frees the session table. Accepts NULL. */
void sessions_destroy(struct sessions *sessions);

/*
 * Loads the engine's session records into an empty table. Returns MS_ECORRUPT if a record is
 * invalid.
 */
int sessions_load(struct sessions *sessions, struct engine *engine, struct ms_err *err);

/* Looks up an operation id without modifying the table. Sets *out only for SESSIONS_DUPLICATE. */
enum sessions_lookup sessions_find(const struct sessions *sessions, struct ms_op_id id,
                                   struct op_outcome *out);

/*
 * Finds the client's first stored outcome with a sequence number of at least from_seq. Returns
 * false if none exists.
 */
bool sessions_next(const struct sessions *sessions, uint64_t client_id, uint64_t from_seq,
                   uint64_t *seq, struct op_outcome *out);

/*
 * Records an operation's outcome in its client's session, along with the client's acknowledgment of
 * earlier results. The stored result bodies are updated at once, in the open engine batch.
 *
 * The operation's sequence number must not be below the session's watermark (the lowest sequence
 * number whose outcome is kept). Returns MS_ENOMEM, with the table unchanged, or an engine error.
 */
int sessions_record(struct sessions *sessions, struct engine *engine,
                    const struct sessions_entry *entry, struct ms_err *err);

/*
 * Appends an operation's stored result body to out. Returns MS_ENOENT if the last engine commit
 * does not contain the body. Can also return MS_EFULL, MS_ENOMEM or an engine error.
 */
int sessions_body(struct engine *engine, struct ms_op_id id, struct ms_result_writer *out,
                  struct ms_err *err);

/*
 * Writes all session records that have changed since the last call. The records go into the
 * engine's open batch.
 */
int sessions_flush(struct sessions *sessions, struct engine *engine, struct ms_err *err);

/* Returns the number of sessions, for tests and statistics. */
size_t sessions_count(const struct sessions *sessions);

#endif
