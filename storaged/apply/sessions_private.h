/*
 * sessions_private: what sessions (the table in memory) and session_records (its form in the
 * engine) share.
 */
#ifndef METASTORE_STORAGED_APPLY_SESSIONS_PRIVATE_H
#define METASTORE_STORAGED_APPLY_SESSIONS_PRIVATE_H

#include "storaged/apply/sessions.h"

/* SESSIONS_CHUNK consecutive answers: one record of the engine. */
struct session_chunk {
    uint64_t number; /* seq / SESSIONS_CHUNK */
    raft_index last_index;
    uint64_t watermark;
    bool dirty;                     /* is in the list of changes */
    size_t body_bytes;              /* of those kept for it */
    uint64_t slots[SESSIONS_CHUNK]; /* as they are stored */
};

/*
 * All chunks have numbers in [watermark / SESSIONS_CHUNK, that + SESSIONS_CHUNKS_MAX), so each has
 * a place of its own. The chunk that was written last is always there, and it says the current
 * watermark and last_index: that is how loading finds them.
 */
struct session {
    uint64_t client_id;
    uint64_t watermark;
    raft_index last_index;
    uint64_t newest;                                   /* highest chunk number there is */
    size_t body_bytes;                                 /* of all chunks */
    struct session_chunk *chunks[SESSIONS_CHUNKS_MAX]; /* by number modulo the size */
};

struct session_chunk_name {
    uint64_t client_id;
    uint64_t number;
};

struct sessions {
    size_t count;
    struct session *list[SESSIONS_MAX]; /* by origin, ascending */
    struct session_chunk_name *changed; /* to be written, or removed if they no longer exist */
    size_t changed_count;
    size_t changed_capacity;
};

/* ---- session_list ---- */

/* NULL: the origin has none. */
struct session *sessions_get(const struct sessions *sessions, uint64_t client_id);

/* Takes in the session of an origin that has none; there must be room for it. */
void sessions_insert(struct sessions *sessions, struct session *session);

/* Where a chunk of that number is, or belongs. */
static inline struct session_chunk **session_chunk_ref(struct session *session, uint64_t number)
{
    return &session->chunks[number % SESSIONS_CHUNKS_MAX];
}

/* NULL: there is none of that number. */
static inline struct session_chunk *session_chunk(const struct session *session, uint64_t number)
{
    struct session_chunk *chunk = session->chunks[number % SESSIONS_CHUNKS_MAX];

    return chunk != NULL && chunk->number == number ? chunk : NULL;
}

/* ---- session_records ---- */

uint64_t session_slot_encode(struct op_outcome outcome);
struct op_outcome session_slot_decode(uint64_t slot);

/* Keeps the body of a new answer, if it may be kept; *flags says what became of it. */
int session_body_store(struct session *session, struct session_chunk *chunk, struct engine *engine,
                      const struct sessions_entry *entry, unsigned *flags, struct ms_err *err);

/* Removes the bodies of a chunk that is dropped. */
int session_bodies_remove(struct session *session, struct session_chunk *chunk,
                          struct engine *engine, struct ms_err *err);

#endif
