/*
 * The in-memory table of client sessions, which store operation outcomes so that retries can be
 * recognized.
 *
 * The table must be deterministic. Its behavior depends only on the sequence of recorded
 * operations, never on time, available memory or addresses.
 */
#include <assert.h>
#include <stdlib.h>

#include "common/base/array.h"
#include "storaged/state_machine/sessions_private.h"

/* ---- changes to be flushed ----------------------------------------------------------------- */

/*
 * Ensures that the list of records to write in the next flush has space for `more` elements, so
 * that add_change() cannot fail.
 */
static int reserve_changes(struct sessions *sessions, size_t more)
{
    return MS_ARRAY_RESERVE(&sessions->changed, &sessions->changed_capacity,
                            sessions->changed_count + more);
}

static void add_change(struct sessions *sessions, uint64_t client_id, uint64_t number)
{
    assert(sessions->changed_count < sessions->changed_capacity);
    sessions->changed[sessions->changed_count++] = (struct session_chunk_name){client_id, number};
}

/* ---- chunks -------------------------------------------------------------------------------- */

static int drop_chunk(struct sessions *sessions, struct session *session, uint64_t number,
                      struct engine *engine, struct ms_err *err)
{
    struct session_chunk *chunk = session_chunk(session, number);
    int rc = MS_OK;

    if (chunk != NULL) {
        rc = session_bodies_remove(session, chunk, engine, err);
        if (!chunk->dirty) {
            add_change(sessions, session->client_id, number);
        }
        free(chunk);
        *session_chunk_ref(session, number) = NULL;
    }
    return rc;
}

/*
 * Raises the session's watermark, which is the lowest sequence number whose outcome is kept.
 * Deletes the chunks (groups of outcomes) that lie entirely below the new watermark.
 */
static int raise_watermark(struct sessions *sessions, struct session *session, uint64_t watermark,
                           struct engine *engine, struct ms_err *err)
{
    uint64_t end = watermark / SESSIONS_CHUNK;
    uint64_t number = session->watermark / SESSIONS_CHUNK;

    if (end > session->newest) {
        end = session->newest + 1;
    }
    for (; number < end; number++) {
        MS_TRY(drop_chunk(sessions, session, number, engine, err));
    }
    session->watermark = watermark;
    return MS_OK;
}

/* ---- sessions ------------------------------------------------------------------------------ */

static void free_session(struct session *session)
{
    for (size_t i = 0; i < SESSIONS_CHUNKS_MAX; i++) {
        free(session->chunks[i]);
    }
    free(session);
}

static int remove_session(struct sessions *sessions, size_t position, struct engine *engine,
                          struct ms_err *err)
{
    struct session *session = sessions->list[position];
    int rc = MS_OK;

    for (size_t i = 0; i < SESSIONS_CHUNKS_MAX; i++) {
        if (session->chunks[i] != NULL) {
            MS_TRY_GOTO(out,
                        drop_chunk(sessions, session, session->chunks[i]->number, engine, err));
        }
    }
out:
    free_session(session);
    sessions->count--;
    for (size_t i = position; i < sessions->count; i++) {
        sessions->list[i] = sessions->list[i + 1];
    }
    return rc;
}

/*
 * Evicts the least recently used session. The time of last use is a log index, so two sessions
 * never tie.
 */
static int evict_session(struct sessions *sessions, struct engine *engine, struct ms_err *err)
{
    size_t oldest = 0;

    for (size_t i = 1; i < sessions->count; i++) {
        if (sessions->list[i]->last_index < sessions->list[oldest]->last_index) {
            oldest = i;
        }
    }
    return remove_session(sessions, oldest, engine, err);
}

/* ---- public functions ---- */

int sessions_create(struct sessions **out)
{
    struct sessions *sessions = calloc(1, sizeof(*sessions));

    if (sessions == NULL) {
        return MS_ENOMEM;
    }
    *out = sessions;
    return MS_OK;
}

void sessions_destroy(struct sessions *sessions)
{
    if (sessions == NULL) {
        return;
    }
    for (size_t i = 0; i < sessions->count; i++) {
        free_session(sessions->list[i]);
    }
    free(sessions->changed);
    free(sessions);
}

enum sessions_lookup sessions_find(const struct sessions *sessions, struct ms_op_id id,
                                   struct op_outcome *out)
{
    const struct session *session = sessions_get(sessions, id.client_id);
    const struct session_chunk *chunk;
    uint64_t slot;

    if (session == NULL) {
        return SESSIONS_NEW;
    }
    if (id.seq < session->watermark) {
        return SESSIONS_FORGOTTEN;
    }
    chunk = session_chunk(session, id.seq / SESSIONS_CHUNK);
    slot = chunk == NULL ? 0 : chunk->slots[id.seq % SESSIONS_CHUNK];
    if (slot == 0) {
        return SESSIONS_NEW;
    }
    *out = session_slot_decode(slot);
    return SESSIONS_DUPLICATE;
}

bool sessions_next(const struct sessions *sessions, uint64_t client_id, uint64_t from_seq,
                   uint64_t *seq, struct op_outcome *out)
{
    const struct session *session = sessions_get(sessions, client_id);
    uint64_t at = from_seq;

    if (session == NULL) {
        return false;
    }
    if (at < session->watermark) {
        at = session->watermark;
    }
    while (at / SESSIONS_CHUNK <= session->newest) {
        const struct session_chunk *chunk = session_chunk(session, at / SESSIONS_CHUNK);

        if (chunk == NULL) {
            at = (at / SESSIONS_CHUNK + 1) * SESSIONS_CHUNK;
        } else if (chunk->slots[at % SESSIONS_CHUNK] == 0) {
            at++;
        } else {
            *seq = at;
            *out = session_slot_decode(chunk->slots[at % SESSIONS_CHUNK]);
            return true;
        }
    }
    return false;
}

/*
 * Finds or allocates the session and the chunk that will hold an operation's outcome. A chunk is a
 * group of consecutive outcomes. All allocations happen here, before the session table is modified.
 */
static int find_or_allocate(struct sessions *sessions, const struct sessions_entry *entry,
                            struct session **session, struct session_chunk **chunk,
                            struct ms_err *err)
{
    uint64_t number = entry->id.seq / SESSIONS_CHUNK;
    struct session *client_session = sessions_get(sessions, entry->id.client_id);
    struct session_chunk *found =
        client_session == NULL ? NULL : session_chunk(client_session, number);

    /*
     * Reserve space in the list of changed records for the worst case, in which two things happen
     * at once. Another client's session is evicted, and this client's session drops all of its
     * stored operation outcomes.
     */
    if (reserve_changes(sessions, 2 * SESSIONS_CHUNKS_MAX + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "sessions: out of memory");
    }
    if (found == NULL) {
        found = calloc(1, sizeof(*found));
        if (found == NULL) {
            return ms_err_set(err, MS_ENOMEM, 0, "sessions: out of memory");
        }
        found->number = number;
    }
    if (client_session == NULL) {
        client_session = calloc(1, sizeof(*client_session));
        if (client_session == NULL) {
            free(found);
            return ms_err_set(err, MS_ENOMEM, 0, "sessions: out of memory");
        }
        client_session->client_id = entry->id.client_id;
    }
    *session = client_session;
    *chunk = found;
    return MS_OK;
}

/* Evicts a session if the table is full. Takes `session` even if that fails. */
static int take_session(struct sessions *sessions, struct session *session, struct engine *engine,
                        struct ms_err *err)
{
    const int rc = sessions->count == SESSIONS_MAX ? evict_session(sessions, engine, err) : MS_OK;

    sessions_insert(sessions, session);
    return rc;
}

int sessions_record(struct sessions *sessions, struct engine *engine,
                    const struct sessions_entry *entry, struct ms_err *err)
{
    uint64_t number = entry->id.seq / SESSIONS_CHUNK;
    uint64_t watermark = entry->ack_seq < entry->id.seq ? entry->ack_seq : entry->id.seq;
    struct op_outcome outcome = entry->outcome;
    struct session *session = NULL;
    struct session_chunk *chunk = NULL;
    int rc;

    MS_TRY(find_or_allocate(sessions, entry, &session, &chunk, err));
    assert(entry->id.seq >= session->watermark);
    if (sessions_get(sessions, session->client_id) == NULL) {
        MS_TRY_GOTO(out, take_session(sessions, session, engine, err));
    }
    if (number >= SESSIONS_CHUNKS_MAX &&
        watermark < (number - SESSIONS_CHUNKS_MAX + 1) * SESSIONS_CHUNK) {
        watermark = (number - SESSIONS_CHUNKS_MAX + 1) * SESSIONS_CHUNK;
    }
    if (watermark > session->watermark) {
        MS_TRY_GOTO(out, raise_watermark(sessions, session, watermark, engine, err));
    }
    if (number > session->newest) {
        session->newest = number;
    }
    session->last_index = entry->log_index;
    chunk->last_index = entry->log_index;
    chunk->watermark = session->watermark;
    MS_TRY_GOTO(out, session_body_store(session, chunk, engine, entry, &outcome.flags, err));
    chunk->slots[entry->id.seq % SESSIONS_CHUNK] = session_slot_encode(outcome);
    if (!chunk->dirty) {
        chunk->dirty = true;
        add_change(sessions, session->client_id, number);
    }
out:
    *session_chunk_ref(session, number) = chunk; /* The session owns it even after an error. */
    return rc;
}

size_t sessions_count(const struct sessions *sessions)
{
    return sessions->count;
}
