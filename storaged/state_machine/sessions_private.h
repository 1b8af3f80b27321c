/*
 * Private declarations shared by the in-memory session table and its storage format.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_SESSIONS_PRIVATE_H
#define METASTORE_STORAGED_STATE_MACHINE_SESSIONS_PRIVATE_H

#include "storaged/state_machine/sessions.h"

/*
 * The outcomes of SESSIONS_CHUNK consecutive operations of one client. They are stored together as
 * one metadata record.
 */
struct session_chunk {
    uint64_t number; /* chunk number: an operation's sequence number divided by SESSIONS_CHUNK */
    raft_index last_index; /* log index of the chunk's newest operation */
    uint64_t watermark;    /* the session's watermark at that index */
    /*
     * true if the chunk has changed since the last flush, and is therefore listed in
     * sessions->changed
     */
    bool dirty;
    /* total size of the result bodies stored for this chunk's operations */
    size_t body_bytes;
    uint64_t slots[SESSIONS_CHUNK]; /* encoded outcomes */
};

/*
 * One client's session, which stores the outcomes of the client's operations in numbered groups
 * called chunks. `watermark` is the lowest sequence number whose outcome is kept.
 *
 * The chunks in use are numbered from watermark / SESSIONS_CHUNK to `newest`. That range always
 * fits in the `chunks` array.
 *
 * `watermark` and `last_index` are saved in every stored chunk, and are loaded from the chunk that
 * was written last. A session always has at least one stored chunk.
 */
struct session {
    uint64_t client_id;
    uint64_t watermark;
    raft_index last_index;
    uint64_t newest;   /* highest chunk number in use */
    size_t body_bytes; /* total size of the result bodies stored for this session */
    /*
     * the stored outcomes of the client's operations, in chunks of SESSIONS_CHUNK outcomes each;
     * chunk number N is at array index N % SESSIONS_CHUNKS_MAX
     */
    struct session_chunk *chunks[SESSIONS_CHUNKS_MAX];
};

struct session_chunk_name {
    uint64_t client_id;
    uint64_t number;
};

struct sessions {
    size_t count;
    struct session *list[SESSIONS_MAX]; /* sorted by client id */
    /*
     * names of the metadata records that the next sessions_flush() must write or delete; each
     * record holds one chunk of a session's operation outcomes
     */
    struct session_chunk_name *changed;
    size_t changed_count;
    size_t changed_capacity;
};

/* ---- session_list.c ---- */

/* Returns the client's session, or NULL if none exists. */
struct session *sessions_get(const struct sessions *sessions, uint64_t client_id);

/* Inserts the session of a client that has none yet. The table must not be full. */
void sessions_insert(struct sessions *sessions, struct session *session);

/*
 * Returns a pointer to the element of session->chunks for the chunk with the given number. A chunk
 * holds the outcomes of a group of consecutive operations.
 */
static inline struct session_chunk **session_chunk_ref(struct session *session, uint64_t number)
{
    return &session->chunks[number % SESSIONS_CHUNKS_MAX];
}

/* Returns the chunk with the given number, or NULL if none exists. */
static inline struct session_chunk *session_chunk(const struct session *session, uint64_t number)
{
    struct session_chunk *chunk = session->chunks[number % SESSIONS_CHUNKS_MAX];

    return chunk != NULL && chunk->number == number ? chunk : NULL;
}

/* ---- session_records.c ---- */

/* Encodes an outcome in the 8-byte format described in sessions.h. Never returns 0. */
uint64_t session_slot_encode(struct op_outcome outcome);

/* Decodes an outcome that session_slot_encode() encoded. The encoded value must not be 0. */
struct op_outcome session_slot_decode(uint64_t slot);

/*
 * Stores the body of an operation's result, so that a retry of the operation can return it. Adds
 * OUTCOME_BODY_STORED to *flags, or OUTCOME_BODY_OMITTED if the body exceeds the size limits and is
 * not stored. Leaves *flags unchanged if the body is empty.
 */
int session_body_store(struct session *session, struct session_chunk *chunk, struct engine *engine,
                       const struct sessions_entry *entry, unsigned *flags, struct ms_err *err);

/*
 * Deletes the stored result bodies of all operations in `chunk` (see sessions.h). Call it when the
 * chunk is dropped.
 */
int session_bodies_remove(struct session *session, struct session_chunk *chunk,
                          struct engine *engine, struct ms_err *err);

#endif
