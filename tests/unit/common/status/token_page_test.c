/*
 * Tests the token page: extending, evicting, and copying between pages.
 */
#include "common/status/token_page.h"

#include <criterion/criterion.h>
#include <string.h>
#include <xxhash.h>

#include "common/base/le.h"

#define NOW_MS (UINT64_C(14000000000) * MS_TOKEN_RESOLUTION_MS)

static struct ms_token_page page;
static struct ms_token_page copy;

static uint64_t id_of(uint64_t number)
{
    return XXH3_64bits(&number, sizeof(number));
}

static uint64_t after(uint64_t steps)
{
    return NOW_MS + steps * MS_TOKEN_RESOLUTION_MS;
}

/* Copies the page in small parts, and returns the number of records. */
static size_t copy_at(uint64_t now_ms)
{
    uint8_t records[3 * MS_TOKEN_RECORD_BYTES + 1];
    size_t total_bytes = 0;

    for (size_t cursor = 0; cursor < MS_TOKEN_SLOTS;) {
        const size_t len_bytes =
            ms_token_page_export(&page, now_ms, &cursor, records, sizeof(records));

        cr_assert(ms_token_page_merge(&copy, records, len_bytes));
        total_bytes += len_bytes;
    }
    return total_bytes / MS_TOKEN_RECORD_BYTES;
}

Test(token_page, expiry_only_rises_and_is_rounded_up)
{
    cr_assert_eq(ms_token_page_expiry_ms(&page, id_of(1)), 0);
    ms_token_page_extend(&page, id_of(1), NOW_MS + 1);
    ms_token_page_extend(&page, id_of(1), NOW_MS);
    cr_assert_eq(ms_token_page_expiry_ms(&page, id_of(1)), after(1));
    cr_assert_eq(ms_token_page_expiry_ms(&page, id_of(1) + 1), 0, "another bucket");
    cr_assert_eq(ms_token_page_expiry_ms(&page, id_of(1) ^ (UINT64_C(1) << 36)), 0, "another tag");
}

Test(token_page, fifty_thousand_tokens_fit_and_only_valid_ones_are_copied)
{
    const uint64_t count = 50000;
    uint64_t changes;

    for (uint64_t i = 0; i < count; i++) {
        ms_token_page_extend(&page, id_of(i), after(i + 1));
    }
    cr_assert_eq(copy_at(after(100)), count - 100);
    for (uint64_t i = 0; i < count; i++) {
        cr_assert_eq(ms_token_page_expiry_ms(&page, id_of(i)), after(i + 1));
        cr_assert_eq(ms_token_page_expiry_ms(&copy, id_of(i)), i < 100 ? 0 : after(i + 1));
    }
    changes = copy.changes;
    (void)copy_at(after(100));
    cr_assert_eq(copy.changes, changes, "a repeated merge changes nothing");
}

Test(token_page, a_token_in_use_outlasts_any_number_of_abandoned_ones)
{
    for (uint64_t i = 1; i < 4 * MS_TOKEN_SLOTS; i++) {
        if (i % 1000 == 1) {
            ms_token_page_extend(&page, id_of(0), after(i));
        }
        ms_token_page_extend(&page, id_of(i), after(i));
        cr_assert(i % 1000 != 0 || ms_token_page_expiry_ms(&page, id_of(0)) != 0);
    }
}

Test(token_page, malformed_records_change_nothing)
{
    uint8_t records[2 * MS_TOKEN_RECORD_BYTES];

    memset(records, 1, sizeof(records));
    cr_assert_not(ms_token_page_merge(&page, records, sizeof(records) - 1));
    ms_le_put_u16(records + MS_TOKEN_RECORD_BYTES, MS_TOKEN_BUCKETS);
    cr_assert_not(ms_token_page_merge(&page, records, sizeof(records)));
    cr_assert_eq(page.changes, 0);
}

Test(token_page, an_export_reads_only_the_used_buckets)
{
    const uint64_t buckets[] = {1, 63, 64, 1000, MS_TOKEN_BUCKETS - 1};
    const size_t count = sizeof(buckets) / sizeof(buckets[0]);

    for (size_t i = 0; i < count; i++) {
        ms_token_page_extend(&page, buckets[i], after(1));
    }
    page.slots[0] = UINT64_MAX;
    cr_assert_eq(copy_at(NOW_MS), count);
}
