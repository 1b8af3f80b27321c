/*
 * Tests reading historical events for a key range, including ordering and paging.
 */
#include "common/read/events.h"

#include <stdio.h>

#include "tests/unit/common/read/fake_kv_reader.h"

static struct fake_kv_reader fake;

struct seen {
    char text[4096];
    size_t bytes;
    size_t count;
};

/* Records "+key" for a put or "-key" for a delete, followed by "(value)" for a previous value. */
static int on_event(void *ctx, const struct ms_event *event)
{
    struct seen *seen = ctx;
    int written;

    seen->count++;
    if (seen->bytes > sizeof(seen->text) - 64) {
        return MS_OK;
    }
    written =
        snprintf(seen->text + seen->bytes, sizeof(seen->text) - seen->bytes, "%c%.*s",
                 event->deleted ? '-' : '+', (int)event->kv.key_bytes, (const char *)event->kv.key);
    seen->bytes += (size_t)written;
    if (event->has_prev) {
        written = snprintf(seen->text + seen->bytes, sizeof(seen->text) - seen->bytes, "(%.*s)",
                           (int)event->prev.value_bytes, (const char *)event->prev.value);
        seen->bytes += (size_t)written;
    }
    return MS_OK;
}

static struct ms_events_page expect(const struct ms_events_request *request, const char *text)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_events_page page = {.more = true};
    struct seen seen = {.count = 0};

    cr_assert_eq(ms_events_read(&kv_reader, request, on_event, &seen, &page), MS_OK);
    cr_assert_str_eq(seen.text, text);
    cr_assert(!page.more);
    return page;
}

/* Returns a filter for one range, which is valid until the next call. */
static const struct ms_key_filter *keys_of(struct ms_key_range range, unsigned also_wants)
{
    static struct ms_key_filter filter;
    struct ms_key_span span = ms_key_span_of(&range, MS_WANT_CHANGES | also_wants);

    cr_assert_eq(ms_key_filter_build(&filter, &span, 1), MS_OK);
    return &filter;
}

static void fill(void)
{
    fake = (struct fake_kv_reader){.revision = 1};
    fake_put(&fake, "w", "1");
    fake_put(&fake, "w", "2");
    fake_put(&fake, "x", "3");
    fake_delete(&fake, "w");
    fake_put(&fake, "w", "4");
}

Test(events, events_are_returned_in_order)
{
    struct ms_events_request request = {.keys = keys_of(fake_range("w", ""), 0),
                                        .from = {.revision = 2}};

    fill();
    cr_assert_eq(expect(&request, "+w+w-w+w").next.revision, 7);
    request.from.revision = 4;
    (void)expect(&request, "-w+w");
    request.from.revision = 7; /* a future revision */
    cr_assert_eq(expect(&request, "").next.revision, 7);
    request.from.revision = 9;
    cr_assert_eq(expect(&request, "").next.revision, 9);
    request.keys = keys_of(fake_open_range("w"), 0);
    request.from.revision = 3;
    (void)expect(&request, "+w+x-w+w");
}

Test(events, prev_kv_is_included_unless_compacted)
{
    struct ms_events_request request = {.keys = keys_of(fake_range("w", "z"), MS_WANT_PREV_KV),
                                        .from = {.revision = 2}};

    fill();
    (void)expect(&request, "+w+w(1)+x-w(2)+w");
    fake.compact_revision = 3;
    request.from.revision = 3;
    cr_assert_eq(expect(&request, "+w+x-w(2)+w").compact_revision, 3);
}

Test(events, compacted_revision_is_rejected)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    const struct ms_events_request request = {.keys = keys_of(fake_range("w", ""), 0),
                                              .from = {.revision = 3}};
    struct ms_events_page page = {.more = true};
    struct seen seen = {.count = 0};

    fill();
    fake.compact_revision = 4;
    cr_assert_eq(ms_events_read(&kv_reader, &request, on_event, &seen, &page), MS_ECOMPACTED);
    cr_assert_eq(page.compact_revision, 4);
    cr_assert_eq(seen.count, 0);
}

/*
 * A page of events ends at either the size limit or the scan limit. Consecutive pages together
 * return every event.
 */
Test(events, pages_are_bounded)
{
    static uint8_t value[MS_EVENTS_PAGE_BYTES / 10];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_events_request request = {.keys = keys_of(fake_range("w", ""), 0),
                                        .from = {.revision = 2}};
    struct ms_events_page page = {.more = true};
    struct seen seen = {.count = 0};
    size_t pages = 0;

    fake = (struct fake_kv_reader){.revision = 1};
    for (size_t i = 0; i < 50; i++) {
        fake_add(&fake, "w", value, sizeof(value), false);
    }
    for (size_t i = 0; i < MS_EVENTS_SCAN_MAX + 10; i++) {
        fake_put(&fake, "other", "");
    }
    fake_put(&fake, "w", "last");
    while (page.more) {
        size_t before = seen.count;

        cr_assert_eq(ms_events_read(&kv_reader, &request, on_event, &seen, &page), MS_OK);
        cr_assert_leq(seen.count - before, 10);
        request.from = page.next;
        pages++;
    }
    cr_assert_eq(seen.count, 51);
    cr_assert_geq(pages, 6);
    cr_assert_eq(page.next.revision, fake.revision + 1);
}

/* An event that exceeds the page size is returned in a page of its own. */
Test(events, oversized_event_gets_its_own_page)
{
    static uint8_t value[2 * MS_EVENTS_PAGE_BYTES];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_events_request request = {.keys = keys_of(fake_range("w", ""), 0),
                                        .from = {.revision = 2}};
    struct ms_events_page page;
    struct seen seen = {.count = 0};

    fake = (struct fake_kv_reader){.revision = 1};
    fake_add(&fake, "w", value, sizeof(value), false);
    fake_add(&fake, "w", value, sizeof(value), false);
    cr_assert_eq(ms_events_read(&kv_reader, &request, on_event, &seen, &page), MS_OK);
    cr_assert_eq(seen.count, 1);
    cr_assert(page.more);
    request.from = page.next;
    cr_assert_eq(ms_events_read(&kv_reader, &request, on_event, &seen, &page), MS_OK);
    cr_assert_eq(seen.count, 2);
    cr_assert(!page.more);
}

static bool wants_nothing(void *ctx, const uint8_t *key, size_t key_bytes)
{
    (void)ctx;
    (void)key;
    (void)key_bytes;
    return false;
}

Test(events, a_scan_of_unwanted_changes_ends_at_its_limit)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    const struct ms_events_request request = {.filter = wants_nothing, .from = {.revision = 2}};
    struct ms_events_page page;

    fake = (struct fake_kv_reader){.revision = 1};
    for (size_t i = 0; i <= MS_EVENTS_SCAN_MAX; i++) {
        fake_put(&fake, "other", "value");
    }
    cr_assert_eq(ms_events_read(&kv_reader, &request, on_event, NULL, &page), MS_OK);
    cr_assert(page.more);
    cr_assert_eq(page.next.revision, fake.revision);
    cr_assert_eq(fake.values, 0);
}

Test(events, a_large_filter_keeps_the_gaps_between_distant_keys)
{
    static char names[5000][16];
    static struct ms_key_span spans[5000];
    struct ms_key_filter filter = {0};

    for (size_t i = 0; i < 5000; i++) {
        struct ms_key_range range;

        (void)snprintf(names[i], sizeof(names[i]), "/%s/%zu", i % 2 == 0 ? "app" : "zone", i);
        range = fake_range(names[i], "");
        spans[i] = ms_key_span_of(&range, MS_WANT_PUTS);
    }
    cr_assert_eq(ms_key_filter_build(&filter, spans, 5000), MS_OK);
    cr_assert_leq(filter.encoded_bytes, MS_KEY_FILTER_BYTES_MAX);
    for (size_t i = 0; i < 5000; i++) {
        cr_assert_eq(ms_key_filter_wants(&filter, ms_bytes_of_text(names[i])), MS_WANT_PUTS);
    }
    cr_assert_eq(ms_key_filter_wants(&filter, ms_bytes_of_text("/other/1")), 0);
    ms_key_filter_fini(&filter);
}
