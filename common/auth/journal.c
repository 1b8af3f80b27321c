/*
 * The journal: the latest changes of an auth state, with which a copy of it catches up.
 */
#include <string.h>

#include "common/auth/private.h"
#include "common/base/array.h"

/* The journal keeps between one and two times this much, which covers several batches. */
#define KEPT_BYTES ((size_t)256 << 10)

/* Begins each entry. A whole state begins with MS_AUTH_HEADER_ID instead. */
#define MARK UINT32_MAX
/* Size of an entry without its change. */
#define FRAME_BYTES (8 + MS_AUTH_HEADER_BYTES)

struct entry {
    struct ms_bytes header; /* the header record after the change */
    size_t change_bytes;
};

/* The part of an entry that precedes its change. */
static MS_WIRE_INLINE void wire_frame(struct ms_wire *wire, struct entry *entry)
{
    entry->header.len_bytes = MS_AUTH_HEADER_BYTES;
    ms_wire_constant(wire, MARK, 4);
    ms_wire_borrow(wire, &entry->header.data, &entry->header.len_bytes);
    MS_WIRE_U32(wire, &entry->change_bytes);
}

int ms_auth_journal_add(struct ms_auth *auth, const struct ms_auth_change *change,
                        const uint8_t header[static MS_AUTH_HEADER_BYTES])
{
    struct ms_auth_journal *journal = &auth->journal;
    struct entry entry = {.header.data = header,
                          .change_bytes = ms_auth_change_encoded_bytes(change)};
    const size_t entry_bytes = FRAME_BYTES + entry.change_bytes;
    struct ms_wire wire;

    /* This can cut an entry in two, but a reader starts only where an entry has once ended. */
    if (journal->len_bytes + entry_bytes > 2 * KEPT_BYTES && journal->len_bytes > KEPT_BYTES) {
        memmove(journal->data, journal->data + journal->len_bytes - KEPT_BYTES, KEPT_BYTES);
        journal->len_bytes = KEPT_BYTES;
    }
    MS_TRY(MS_ARRAY_RESERVE(&journal->data, &journal->capacity, journal->len_bytes + entry_bytes));
    wire = ms_wire_writer(journal->data + journal->len_bytes, FRAME_BYTES);
    wire_frame(&wire, &entry);
    ms_auth_change_encode(change, journal->data + journal->len_bytes + FRAME_BYTES);
    journal->len_bytes += entry_bytes;
    journal->end += entry_bytes;
    return MS_OK;
}

struct ms_bytes ms_auth_changes_since(const struct ms_auth *auth, uint64_t end)
{
    const struct ms_auth_journal *journal = &auth->journal;
    const uint64_t len_bytes = journal->end - end;

    return len_bytes > 0 && len_bytes <= journal->len_bytes
               ? ms_bytes_of(journal->data + journal->len_bytes - len_bytes, len_bytes)
               : (struct ms_bytes){0};
}

bool ms_auth_are_changes(const uint8_t *data, size_t len_bytes)
{
    struct ms_wire wire = ms_wire_reader(data, len_bytes);

    wire_frame(&wire, &(struct entry){});
    return !wire.has_failed;
}

int ms_auth_journal_next(struct ms_bytes *changes, struct ms_auth_change *change,
                         const uint8_t **header)
{
    const uint8_t *encoded = NULL;
    struct ms_wire wire = ms_wire_reader(changes->data, changes->len_bytes);
    struct entry entry = {};

    wire_frame(&wire, &entry);
    ms_wire_borrow(&wire, &encoded, &entry.change_bytes);
    if (wire.has_failed) {
        return MS_ECORRUPT;
    }
    *header = entry.header.data;
    *changes = ms_bytes_of(encoded + entry.change_bytes, ms_wire_left_bytes(&wire));
    return ms_auth_change_decode(encoded, entry.change_bytes, change);
}
