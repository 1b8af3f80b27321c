/*
 * Ticket table: the keys created by pending Lock and Campaign calls. If such a call ends without
 * acquiring the lock, apid must delete its key.
 *
 * The table is in shared memory that survives a crash of apid. A crash ends all calls, so the next
 * apid deletes every key that it finds in the table (ticket.h).
 *
 * A crash can also leave a record half written or corrupt. Each record therefore has a checksum,
 * and invalid records are ignored. The key of an ignored record is still deleted when its lease
 * ends.
 */
#ifndef METASTORE_APID_V3_SERVICES_TICKET_TABLE_H
#define METASTORE_APID_V3_SERVICES_TICKET_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* Maximum number of records in the table. */
#define TICKET_TABLE_SLOTS 16384

/* The slot number that means "no slot". Valid slots are numbered from 1. */
#define TICKET_NO_SLOT 0

struct ticket_table;

/*
 * A lock key, with its create revision, mod revision and version. These values are from right after
 * a Lock or Campaign call wrote the key.
 */
struct ticket_record {
    const uint8_t *key;
    size_t key_bytes;
    uint64_t create_revision;
    uint64_t mod_revision;
    uint64_t version;
};

/*
 * Callback that is called for each record that a previous apid process left in the table. The
 * record's key is valid only during the call. Returns MS_OK or MS_ENOMEM.
 */
typedef int ticket_table_visit(void *ctx, uint32_t slot, const struct ticket_record *record);

/* Creates the shared memory of an empty table. The caller owns *out_fd. */
int ticket_table_create_memory(int *out_fd, struct ms_err *err);

/*
 * Maps the table in the shared memory `fd`, and calls `visit` for each valid record. The visited
 * records stay in the table. The caller still owns `fd`. Returns MS_ENOMEM or an error of
 * ms_shm_map() on failure.
 */
int ticket_table_open(int fd, ticket_table_visit *visit, void *ctx, struct ticket_table **out,
                      struct ms_err *err);

/* Unmaps the table, and leaves its records for the next apid. Accepts NULL. */
void ticket_table_close(struct ticket_table *table);

/*
 * Copies a record into the table and returns its slot. Returns TICKET_NO_SLOT if the table is full.
 * The key must not be longer than MS_KEY_BYTES_MAX.
 */
uint32_t ticket_table_add(struct ticket_table *table, const struct ticket_record *record);

/*
 * Removes the record in a slot. Once this function has returned, the record stays removed even if
 * apid restarts.
 */
void ticket_table_remove(struct ticket_table *table, uint32_t slot);

#endif
