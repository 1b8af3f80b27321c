/*
 * Stores the client sessions, which hold the outcomes of recent operations, in the engine's
 * metadata records.
 */
#include <assert.h>
#include <stdlib.h>

#include "common/base/wire.h"
#include "storaged/state_machine/sessions_private.h"

#define CODE_BITS 5
#define CODE_MASK ((1u << CODE_BITS) - 1)

/*
 * An outcome has CODE_BITS bits for its result code, which is enough only for codes below
 * LOW_CODES. Any other code is stored as (code - LOW_CODES), and is marked with the flags
 * HIGH_CODE_FLAGS. No other outcome has that combination of flags.
 */
#define LOW_CODES       CODE_MASK
#define HIGH_CODE_FLAGS (OUTCOME_BODY_STORED | OUTCOME_BODY_OMITTED)
static_assert(MS_RESULT_CODE_MAX < 2 * LOW_CODES, "every result code must fit in CODE_BITS");

/* ---- outcome encoding ---- */

uint64_t session_slot_encode(struct op_outcome outcome)
{
    const bool is_high = outcome.code >= LOW_CODES;
    const uint64_t flags = is_high ? HIGH_CODE_FLAGS : outcome.flags;

    assert(outcome.revision <= SESSIONS_REVISION_MAX && (!is_high || outcome.flags == 0));
    return outcome.revision << 8 | flags << CODE_BITS | (outcome.code % LOW_CODES + 1);
}

struct op_outcome session_slot_decode(uint64_t slot)
{
    const unsigned flags = (unsigned)(slot & 0xff) >> CODE_BITS;
    const bool is_high = (flags & HIGH_CODE_FLAGS) == HIGH_CODE_FLAGS;

    return (struct op_outcome){
        .revision = slot >> 8,
        .code = (enum ms_result_code)((slot & CODE_MASK) - 1 + (is_high ? LOW_CODES : 0)),
        .flags = is_high ? 0 : flags};
}

static bool slot_is_valid(uint64_t slot)
{
    const uint32_t code = session_slot_decode(slot).code;

    return slot == 0 || ((slot & CODE_MASK) != 0 && code <= MS_RESULT_CODE_MAX);
}

static bool has_body(uint64_t slot)
{
    return slot != 0 && (session_slot_decode(slot).flags & OUTCOME_BODY_STORED) != 0;
}

/* ---- record names ---- */

/* The number is that of a chunk or, for a result body, the operation's sequence number. */
static MS_WIRE_INLINE void wire_name(struct ms_wire *wire, uint8_t tag,
                                     struct session_chunk_name *name)
{
    MS_WIRE_U8(wire, &tag);
    MS_WIRE_BE64(wire, &name->client_id);
    MS_WIRE_BE64(wire, &name->number);
}

static void encode_name(enum engine_record_tag tag, uint64_t client_id, uint64_t number,
                        uint8_t dst[SESSIONS_NAME_BYTES])
{
    struct ms_wire wire = ms_wire_writer(dst, SESSIONS_NAME_BYTES);

    wire_name(&wire, (uint8_t)tag, &(struct session_chunk_name){client_id, number});
}

static struct session_chunk_name decode_name(const uint8_t name[SESSIONS_NAME_BYTES])
{
    struct ms_wire wire = ms_wire_reader(name, SESSIONS_NAME_BYTES);
    struct session_chunk_name decoded;

    wire_name(&wire, 0, &decoded);
    return decoded;
}

/* ---- bodies -------------------------------------------------------------------------------- */

int session_bodies_remove(struct session *session, struct session_chunk *chunk,
                          struct engine *engine, struct ms_err *err)
{
    for (size_t i = 0; i < SESSIONS_CHUNK && chunk->body_bytes > 0; i++) {
        uint8_t name[SESSIONS_NAME_BYTES];

        if (has_body(chunk->slots[i])) {
            encode_name(ENGINE_RECORD_BODY, session->client_id, chunk->number * SESSIONS_CHUNK + i,
                        name);
            MS_TRY(engine_record_remove(engine, name, sizeof(name), err));
        }
    }
    session->body_bytes -= chunk->body_bytes;
    chunk->body_bytes = 0;
    return MS_OK;
}

struct body_copy {
    struct ms_result_writer *out;
    bool found;
};

static int copy_body(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    struct body_copy *copy = ctx;

    (void)name;
    if (name_bytes != SESSIONS_NAME_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "client session record for a stored response has an invalid name");
    }
    copy->found = true;
    return ms_result_bytes(copy->out, value, value_bytes);
}

int sessions_body(struct engine *engine, struct ms_op_id id, struct ms_result_writer *out,
                  struct ms_err *err)
{
    struct body_copy copy = {.out = out};
    uint8_t name[SESSIONS_NAME_BYTES];

    encode_name(ENGINE_RECORD_BODY, id.client_id, id.seq, name);
    MS_TRY(engine_records_with_prefix(engine, name, sizeof(name), copy_body, &copy, err));
    return copy.found ? MS_OK : MS_ENOENT;
}

int session_body_store(struct session *session, struct session_chunk *chunk, struct engine *engine,
                       const struct sessions_entry *entry, unsigned *flags, struct ms_err *err)
{
    uint8_t name[SESSIONS_NAME_BYTES];

    if (entry->body_bytes == 0) {
        return MS_OK;
    }
    if (entry->body_bytes > SESSIONS_BODY_MAX ||
        session->body_bytes + entry->body_bytes > SESSIONS_BODIES_BYTES_MAX) {
        *flags |= OUTCOME_BODY_OMITTED;
        return MS_OK;
    }
    *flags |= OUTCOME_BODY_STORED;
    session->body_bytes += entry->body_bytes;
    chunk->body_bytes += entry->body_bytes;
    encode_name(ENGINE_RECORD_BODY, entry->id.client_id, entry->id.seq, name);
    return engine_record_put(engine, name, sizeof(name), entry->body, entry->body_bytes, err);
}

/* ---- chunks -------------------------------------------------------------------------------- */

static MS_WIRE_INLINE void wire_chunk(struct ms_wire *wire, struct session_chunk *chunk)
{
    MS_WIRE_U64(wire, &chunk->last_index);
    MS_WIRE_U64(wire, &chunk->watermark);
    for (size_t i = 0; i < SESSIONS_CHUNK; i++) {
        MS_WIRE_U64(wire, &chunk->slots[i]);
    }
}

int sessions_flush(struct sessions *sessions, struct engine *engine, struct ms_err *err)
{
    for (size_t i = 0; i < sessions->changed_count; i++) {
        struct session_chunk_name changed = sessions->changed[i];
        struct session *session = sessions_get(sessions, changed.client_id);
        struct session_chunk *chunk =
            session == NULL ? NULL : session_chunk(session, changed.number);
        uint8_t name[SESSIONS_NAME_BYTES];
        uint8_t value[SESSIONS_VALUE_BYTES];

        encode_name(ENGINE_RECORD_SESSION, changed.client_id, changed.number, name);
        if (chunk != NULL) {
            struct ms_wire wire = ms_wire_writer(value, sizeof(value));

            wire_chunk(&wire, chunk);
            chunk->dirty = false;
            MS_TRY(engine_record_put(engine, name, sizeof(name), value, sizeof(value), err));
        } else {
            MS_TRY(engine_record_remove(engine, name, sizeof(name), err));
        }
    }
    sessions->changed_count = 0;
    return MS_OK;
}

static int corrupt(struct ms_err *err, uint64_t client_id, const char *what)
{
    return ms_err_set(err, MS_ECORRUPT, 0, "corrupt session of client %016llx: %s",
                      (unsigned long long)client_id, what);
}

static int load_chunk(struct sessions *sessions, struct session_chunk_name name,
                      const uint8_t *value, struct ms_err *err)
{
    struct session *session = sessions_get(sessions, name.client_id);
    struct session_chunk *chunk = calloc(1, sizeof(*chunk));
    struct ms_wire wire = ms_wire_reader(value, SESSIONS_VALUE_BYTES);

    if (chunk == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "sessions: out of memory");
    }
    chunk->number = name.number;
    wire_chunk(&wire, chunk);
    for (size_t i = 0; i < SESSIONS_CHUNK; i++) {
        if (!slot_is_valid(chunk->slots[i])) {
            free(chunk);
            return corrupt(err, name.client_id, "unknown result code");
        }
    }
    if (session == NULL) {
        session = sessions->count == SESSIONS_MAX ? NULL : calloc(1, sizeof(*session));
        if (session == NULL) {
            free(chunk);
            return sessions->count == SESSIONS_MAX
                       ? corrupt(err, name.client_id, "too many sessions")
                       : ms_err_set(err, MS_ENOMEM, 0, "sessions: out of memory");
        }
        session->client_id = name.client_id;
        sessions_insert(sessions, session);
    }
    if (*session_chunk_ref(session, name.number) != NULL) {
        free(chunk);
        return corrupt(err, name.client_id, "chunk numbers are too far apart");
    }
    *session_chunk_ref(session, name.number) = chunk;
    if (chunk->number > session->newest) {
        session->newest = chunk->number;
    }
    if (chunk->last_index > session->last_index) {
        session->last_index = chunk->last_index;
    }
    if (chunk->watermark > session->watermark) {
        session->watermark = chunk->watermark;
    }
    return MS_OK;
}

static int load_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    struct sessions *sessions = ctx;

    if (name_bytes != SESSIONS_NAME_BYTES || value_bytes != SESSIONS_VALUE_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0, "a session record has an invalid length");
    }
    return load_chunk(sessions, decode_name(name), value, err);
}

/*
 * Adds the size of a stored operation result to two totals: that of its session, and that of its
 * chunk (the group of consecutive outcomes that it belongs to). The chunks must already be loaded.
 */
static int load_body(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    const struct sessions *sessions = ctx;
    struct session_chunk *chunk = NULL;
    struct session *session;
    /*
     * The decoded record name. In a record that holds one operation's result, at.number is the
     * operation's sequence number and not a chunk number.
     */
    struct session_chunk_name at;

    (void)value;
    if (name_bytes != SESSIONS_NAME_BYTES || value_bytes == 0 || value_bytes > SESSIONS_BODY_MAX) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "a response stored in a client session has an invalid length");
    }
    at = decode_name(name);
    session = sessions_get(sessions, at.client_id);
    if (session != NULL) {
        chunk = session_chunk(session, at.number / SESSIONS_CHUNK);
    }
    if (chunk == NULL || !has_body(chunk->slots[at.number % SESSIONS_CHUNK])) {
        return corrupt(err, at.client_id, "a result body has no matching outcome");
    }
    chunk->body_bytes += value_bytes;
    session->body_bytes += value_bytes;
    return MS_OK;
}

int sessions_load(struct sessions *sessions, struct engine *engine, struct ms_err *err)
{
    static const uint8_t tags[] = {ENGINE_RECORD_SESSION, ENGINE_RECORD_BODY};

    assert(sessions->count == 0);
    MS_TRY(engine_records_with_prefix(engine, &tags[0], 1, load_record, sessions, err));
    MS_TRY(engine_records_with_prefix(engine, &tags[1], 1, load_body, sessions, err));
    for (size_t i = 0; i < sessions->count; i++) {
        const struct session *session = sessions->list[i];
        uint64_t first = session->watermark / SESSIONS_CHUNK;

        for (size_t k = 0; k < SESSIONS_CHUNKS_MAX; k++) {
            const struct session_chunk *chunk = session->chunks[k];

            if (chunk != NULL &&
                (chunk->number < first || chunk->number - first >= SESSIONS_CHUNKS_MAX)) {
                return corrupt(err, session->client_id, "a chunk is outside the retained range");
            }
        }
    }
    return MS_OK;
}
