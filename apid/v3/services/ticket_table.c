#include "apid/v3/services/ticket_table.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>

#include <xxhash.h>

#include "common/kv/command.h"
#include "common/os/shm.h"

/*
 * A key up to this size is stored directly in its table slot. Longer keys go into a separate array,
 * so that slots stay small and many fit in one page of memory.
 */
#define SHORT_KEY_BYTES 216

struct slot_fields {
    uint64_t key_bytes;
    uint64_t create_revision;
    uint64_t mod_revision;
    uint64_t version;
};

struct slot {
    _Atomic uint64_t checksum; /* Checksum of `fields` and the key, or 0 if the slot is free. */
    struct slot_fields fields;
    uint8_t short_key[SHORT_KEY_BYTES];
};

/*
 * The shared memory. Only the pages that have been accessed use physical memory.
 *
 * Memory ordering: the next apid reads this memory only after its predecessor has exited. A slot's
 * checksum is stored last, so a kill leaves no valid but incomplete slot.
 */
struct region {
    uint32_t used; /* Highest slot number that has ever held a record. */
    struct slot slots[TICKET_TABLE_SLOTS];
    uint8_t long_keys[TICKET_TABLE_SLOTS][MS_KEY_BYTES_MAX];
};

struct ticket_table {
    struct region *region;
    size_t size_bytes; /* See region_bytes(). */
    uint32_t used;     /* Private copy of region->used. */
    uint32_t free_count;
    /* Stack of the slots that once held a record and are now free. */
    uint32_t free_slots[TICKET_TABLE_SLOTS];
};

/* The file size limit also applies to shared memory. The later slots then take no long keys. */
static size_t region_bytes(void)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};

    (void)getrlimit(RLIMIT_FSIZE, &limit);
    return MIN(sizeof(struct region), MAX(limit.rlim_cur, offsetof(struct region, long_keys)));
}

static bool has_space(const struct ticket_table *table, uint32_t slot, uint64_t key_bytes)
{
    return key_bytes <= SHORT_KEY_BYTES ||
           (key_bytes <= MS_KEY_BYTES_MAX &&
            offsetof(struct region, long_keys) + (size_t)slot * MS_KEY_BYTES_MAX <=
                table->size_bytes);
}

static uint8_t *key_of(struct region *region, uint32_t slot)
{
    struct slot *at = &region->slots[slot - 1];

    return at->fields.key_bytes <= SHORT_KEY_BYTES ? at->short_key : region->long_keys[slot - 1];
}

/* Returns the checksum of a slot's contents, which is never 0. */
static uint64_t checksum_of(struct region *region, uint32_t slot)
{
    const struct slot_fields *fields = &region->slots[slot - 1].fields;
    const uint64_t seed = XXH3_64bits(fields, sizeof(*fields));

    return XXH3_64bits_withSeed(key_of(region, slot), fields->key_bytes, seed) | 1;
}

/* Sets *out to the record in a slot. Returns false if the slot is free or corrupt. */
static bool read_slot(const struct ticket_table *table, uint32_t slot, struct ticket_record *out)
{
    struct region *region = table->region;
    const struct slot *at = &region->slots[slot - 1];

    if (!has_space(table, slot, at->fields.key_bytes) ||
        at->checksum != checksum_of(region, slot)) {
        return false;
    }
    *out = (struct ticket_record){.key = key_of(region, slot),
                                  .key_bytes = at->fields.key_bytes,
                                  .create_revision = at->fields.create_revision,
                                  .mod_revision = at->fields.mod_revision,
                                  .version = at->fields.version};
    return true;
}

int ticket_table_create_memory(int *out_fd, struct ms_err *err)
{
    return ms_shm_create("metastore-tickets", region_bytes(), "", 0, out_fd, err);
}

int ticket_table_open(int fd, ticket_table_visit *visit, void *ctx, struct ticket_table **out,
                      struct ms_err *err)
{
    struct ticket_table *table = calloc(1, sizeof(*table));
    void *region;
    int rc;

    if (table == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the table of lock waiters");
    }
    table->size_bytes = region_bytes();
    rc = ms_shm_map(fd, table->size_bytes, true, &region, err);
    if (rc != MS_OK) {
        free(table);
        return rc;
    }
    table->region = region;
    table->used =
        table->region->used < TICKET_TABLE_SLOTS ? table->region->used : TICKET_TABLE_SLOTS;
    for (uint32_t slot = table->used; slot > 0; slot--) {
        struct ticket_record record;

        if (!read_slot(table, slot, &record)) {
            ticket_table_remove(table, slot);
        } else if (visit(ctx, slot, &record) != MS_OK) {
            ticket_table_close(table);
            return ms_err_set(
                err, MS_ENOMEM, 0,
                "cannot allocate memory to reload the list of lock waiters after an apid restart");
        }
    }
    *out = table;
    return MS_OK;
}

void ticket_table_close(struct ticket_table *table)
{
    if (table != NULL) {
        (void)munmap(table->region, table->size_bytes);
        free(table);
    }
}

uint32_t ticket_table_add(struct ticket_table *table, const struct ticket_record *record)
{
    struct region *region = table->region;
    uint32_t slot;

    assert(record->key_bytes <= MS_KEY_BYTES_MAX);
    if (table->free_count > 0) {
        slot = table->free_slots[--table->free_count];
    } else if (table->used < TICKET_TABLE_SLOTS) {
        slot = ++table->used;
        region->used = slot;
    } else {
        return TICKET_NO_SLOT;
    }
    if (!has_space(table, slot, record->key_bytes)) {
        table->free_slots[table->free_count++] = slot;
        return TICKET_NO_SLOT;
    }
    region->slots[slot - 1].fields =
        (struct slot_fields){.key_bytes = record->key_bytes,
                             .create_revision = record->create_revision,
                             .mod_revision = record->mod_revision,
                             .version = record->version};
    memcpy(key_of(region, slot), record->key, record->key_bytes);
    atomic_store(&region->slots[slot - 1].checksum, checksum_of(region, slot));
    return slot;
}

void ticket_table_remove(struct ticket_table *table, uint32_t slot)
{
    assert(slot != TICKET_NO_SLOT && slot <= table->used);
    atomic_store(&table->region->slots[slot - 1].checksum, 0);
    table->free_slots[table->free_count++] = slot;
}
