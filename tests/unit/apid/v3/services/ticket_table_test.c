/*
 * Tests which records a restarted apid finds in the ticket table, which lists the keys of
 * unfinished Lock and Campaign calls.
 */
#include "apid/v3/services/ticket_table.h"

#include <criterion/criterion.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/kv/command.h"

static uint8_t key[MS_KEY_BYTES_MAX];
static struct ticket_table *table;
static int fd;
static size_t found_count;
static uint64_t found_sum; /* Sum of the key lengths of the records found. */

static int on_record(void *ctx, uint32_t slot, const struct ticket_record *record)
{
    (void)ctx;
    cr_assert_neq(slot, TICKET_NO_SLOT);
    cr_assert_eq(record->mod_revision, record->key_bytes);
    cr_assert_eq(memcmp(record->key, key, record->key_bytes), 0);
    found_count++;
    found_sum += record->key_bytes;
    return MS_OK;
}

static void reopen(void)
{
    ticket_table_close(table);
    found_count = 0;
    found_sum = 0;
    cr_assert_eq(ticket_table_open(fd, on_record, NULL, &table, NULL), MS_OK);
}

static uint32_t add(size_t key_bytes)
{
    return ticket_table_add(
        table,
        &(struct ticket_record){.key = key, .key_bytes = key_bytes, .mod_revision = key_bytes});
}

static void set_up(void)
{
    memset(key, 'k', sizeof(key));
    cr_assert_eq(ticket_table_create_memory(&fd, NULL), MS_OK);
    reopen();
}

static void tear_down(void)
{
    ticket_table_close(table);
    (void)close(fd);
}

TestSuite(ticket_table, .init = set_up, .fini = tear_down);

Test(ticket_table, records_of_any_key_length_stay_until_they_are_removed)
{
    (void)add(3);
    ticket_table_remove(table, add(50));
    (void)add(MS_KEY_BYTES_MAX);
    ticket_table_remove(table, add(1000));
    for (int i = 0; i < 2; i++) {
        reopen();
        cr_assert_eq(found_count, 2);
        cr_assert_eq(found_sum, 3 + MS_KEY_BYTES_MAX);
    }
}

Test(ticket_table, a_full_table_accepts_a_record_once_a_slot_is_free)
{
    for (size_t i = 0; i < TICKET_TABLE_SLOTS; i++) {
        cr_assert(add(3) != TICKET_NO_SLOT);
    }
    cr_assert_eq(add(3), TICKET_NO_SLOT);
    ticket_table_remove(table, 7);
    reopen();
    cr_assert_eq(add(3), 7);
    cr_assert_eq(add(3), TICKET_NO_SLOT);
}

Test(ticket_table, a_corrupt_record_is_ignored)
{
    const size_t page_bytes = 4096;
    uint8_t *page = mmap(NULL, page_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    uint8_t *stored;

    cr_assert_neq(page, MAP_FAILED);
    (void)add(20);
    (void)add(3);
    stored = memmem(page, page_bytes, key, 20);
    cr_assert_not_null(stored);
    stored[19] ^= 1;
    reopen();
    cr_assert_eq(found_sum, 3);
    memset(page, 0xff, page_bytes);
    reopen();
    cr_assert_eq(found_count, 0);
    (void)munmap(page, page_bytes);
}
