/*
 * Tests the watch hub, which distributes events to all of an apid's watches. The events that each
 * watch receives are compared with the full history of a fake store.
 */
#include <sys/param.h>

#include "apid/watch/private.h"
#include "tests/support/seed.h"
#include "tests/unit/apid/watch/fixture.h"

#define WATCHES 60
#define STREAMS 6
#define KEYS    20
/* After this many idle event loop iterations, the test expects no more messages. */
#define QUIET 50

/* ---- clients --------------------------------------------------------------------------------- */

struct client {
    struct watch_stream stream;
    size_t unsent;
    bool is_open;
    uint64_t progress;
    enum watch_end end;
    bool has_ended;
    /* The watch that has received only some fragments of a revision so far, or NULL. */
    const struct tracked *fragmented;
};

struct tracked {
    struct client *client; /* The client that owns the watch, or NULL if this slot has no watch. */
    int64_t id;
    struct ms_key_range range;
    char key[12];
    char end[12];
    uint64_t from;
    unsigned flags;
    bool allows_fragments;
    unsigned fragments; /* Number of non-final fragments received. */
    /*
     * Array index, in the fake store's history, of the next change to compare with this watch's
     * events.
     */
    size_t at;
    /* The compact revision that was reported when the watch was canceled, or 0. */
    uint64_t compacted;
};

static struct client clients[STREAMS];
static struct tracked watches[WATCHES];
static unsigned message_count; /* Number of messages received. */
static bool is_harsh;          /* True if a random test also compacts and makes huge revisions. */

static struct tracked *find_tracked(const struct client *client, int64_t id)
{
    for (size_t i = 0; i < WATCHES; i++) {
        if (watches[i].client == client && watches[i].id == id) {
            return &watches[i];
        }
    }
    cr_assert_fail("no watch %jd", (intmax_t)id);
    return NULL;
}

static bool is_for(const struct tracked *tracked, const struct ms_change *change)
{
    return change->kv.mod_revision >= tracked->from &&
           ms_key_range_has(&tracked->range, change->kv.key, change->kv.key_bytes) &&
           (tracked->flags & (change->tombstone ? WATCH_NO_DELETES : WATCH_NO_PUTS)) == 0;
}

/* Returns the next change that the watch must receive, or NULL. */
static const struct ms_change *next_of(struct tracked *tracked)
{
    while (tracked->at < fake.count && !is_for(tracked, &fake.changes[tracked->at])) {
        tracked->at++;
    }
    return tracked->at < fake.count ? &fake.changes[tracked->at] : NULL;
}

static void on_events(void *ctx, const struct watch_message *message)
{
    struct client *client = ctx;
    struct tracked *tracked = find_tracked(client, message->id);

    message_count++;
    cr_assert(client->fragmented == NULL || client->fragmented == tracked);
    client->fragmented = message->is_fragment ? tracked : NULL;
    cr_assert_gt(message->count, 0);
    cr_assert(!message->is_fragment || tracked->allows_fragments);
    tracked->fragments += message->is_fragment;
    for (size_t i = 0; i < message->count; i++) {
        const struct ms_event *event = &message->events[i]->event;
        const struct ms_change *wanted = next_of(tracked);

        cr_assert_not_null(wanted, "%s: received an unexpected event", tracked->key);
        cr_assert_eq(event->kv.mod_revision, wanted->kv.mod_revision, "%s..%s: %ju instead of %ju",
                     tracked->key, tracked->end, (uintmax_t)event->kv.mod_revision,
                     (uintmax_t)wanted->kv.mod_revision);
        cr_assert_eq(event->deleted, wanted->tombstone);
        cr_assert_eq(ms_key_compare(event->kv.key, event->kv.key_bytes, wanted->kv.key,
                                    wanted->kv.key_bytes),
                     0);
        if (message->has_prev && (wanted->tombstone || wanted->kv.version > 1)) {
            cr_assert(event->has_prev, "%ju", (uintmax_t)event->kv.mod_revision);
            cr_assert_lt(event->prev.mod_revision, event->kv.mod_revision);
        }
        cr_assert_leq(event->kv.mod_revision, message->revision);
        tracked->at++;
    }
    if (message->is_fragment) {
        cr_assert_not_null(next_of(tracked), "no event is left for the final fragment");
    } else if (next_of(tracked) != NULL) {
        /*
         * The events of one revision must not be split across messages, so the next change must
         * have a later revision.
         */
        const uint64_t last = message->events[message->count - 1]->event.kv.mod_revision;

        cr_assert_gt(next_of(tracked)->kv.mod_revision, last);
    }
}

static void forget(struct tracked *tracked)
{
    if (tracked->client->fragmented == tracked) {
        tracked->client->fragmented = NULL;
    }
    tracked->client = NULL;
}

static void on_compacted(void *ctx, int64_t id, uint64_t compact_revision)
{
    struct tracked *tracked = find_tracked(ctx, id);

    message_count++;
    /*
     * Compaction has removed the values that preceded the compact revision. A watch that starts at
     * that revision and requests previous values is therefore told to restart one revision later.
     */
    cr_assert(is_harsh ||
              compact_revision == fake.compact_revision + (tracked->from == fake.compact_revision &&
                                                           (tracked->flags & WATCH_PREV_KV) != 0));
    cr_assert(tracked->from < compact_revision && compact_revision <= fake.compact_revision + 1);
    forget(tracked);
    tracked->compacted = compact_revision;
}

static void on_progress(void *ctx, int64_t id, uint64_t revision)
{
    struct client *client = ctx;

    message_count++;
    cr_assert_eq(id, WATCH_ALL);
    client->progress = revision;
    for (size_t i = 0; i < WATCHES; i++) {
        if (watches[i].client == client) {
            const struct ms_change *next = next_of(&watches[i]);

            cr_assert(next == NULL || next->kv.mod_revision > revision);
        }
    }
}

static void on_end(void *ctx, enum watch_end why)
{
    struct client *client = ctx;

    client->end = why;
    client->has_ended = true;
    client->is_open = false;
    watch_stream_fini(&client->stream);
}

static size_t unsent(const void *ctx)
{
    return ((const struct client *)ctx)->unsent;
}

static const struct watch_calls calls = {.on_events = on_events,
                                         .on_compacted = on_compacted,
                                         .on_progress = on_progress,
                                         .on_end = on_end,
                                         .unsent = unsent};

static void connect_client(struct client *client)
{
    *client = (struct client){.is_open = true, .stream = {.calls = &calls, .ctx = client}};
    watch_stream_init(fixture.apid.watches, &client->stream);
}

static void disconnect(struct client *client)
{
    watch_stream_fini(&client->stream);
    client->is_open = false;
    for (size_t i = 0; i < WATCHES; i++) {
        if (watches[i].client == client) {
            watches[i].client = NULL;
        }
    }
}

static void watch(struct tracked *tracked, struct client *client, const char *key, const char *end,
                  uint64_t from, unsigned flags)
{
    struct watch_request request = {.flags = flags};

    *tracked = (struct tracked){.client = client, .flags = flags};
    (void)snprintf(tracked->key, sizeof(tracked->key), "%s", key);
    (void)snprintf(tracked->end, sizeof(tracked->end), "%s", end);
    tracked->range = (struct ms_key_range){.key = (const uint8_t *)tracked->key,
                                           .key_bytes = strlen(key),
                                           .end = (const uint8_t *)tracked->end,
                                           .end_bytes = strlen(end)};
    tracked->from = from != 0 ? from : watch_revision(fixture.apid.watches) + 1;
    request.range = tracked->range;
    request.from = tracked->from;
    cr_assert_eq(watch_add(&client->stream, &request, &tracked->id), MS_OK);
}

/* Runs the event loop until no more messages arrive. */
static void settle(void)
{
    for (unsigned quiet = 0; quiet < QUIET; quiet++) {
        const unsigned before = message_count;

        run_iteration();
        quiet = message_count != before ? 0 : quiet;
    }
}

static uint64_t replayed_mib;

static void on_replay(void *ctx, const struct watch_stream *stream, struct ms_bytes key,
                      uint64_t mebibytes)
{
    (void)ctx;
    cr_assert(stream->unsynced_count > 0 && key.len_bytes > 0);
    replayed_mib += mebibytes;
}

static void begin(void)
{
    start_with_history();
    fixture.apid.watches->options.on_replay = on_replay;
    connect_client(&clients[0]);
    while (!watch_is_ready(fixture.apid.watches)) {
        run_iteration();
    }
}

/* ---- tests ----------------------------------------------------------------------------------- */

Test(hub, watch_receives_past_and_new_events)
{
    begin();
    fake_put(&fake, "a", "1");
    fake_put(&fake, "b", "2");
    settle();
    watch(&watches[0], &clients[0], "a", "", 0, 0);
    watch(&watches[1], &clients[0], "a", "c", 2, WATCH_PREV_KV);
    settle();
    cr_assert_null(next_of(&watches[0]));
    fake_put(&fake, "a", "3");
    fake_delete(&fake, "b");
    fake_put(&fake, "c", "4");
    settle();
    for (int i = 0; i < 2; i++) {
        cr_assert_null(next_of(&watches[i]), "%d", i);
    }
    cr_assert(watch_cancel(&clients[0].stream, watches[0].id));
    cr_assert(!watch_cancel(&clients[0].stream, watches[0].id));
    watches[0].client = NULL;
    fake_put(&fake, "a", "5");
    settle();
    cr_assert_null(next_of(&watches[1]));
    disconnect(&clients[0]);
}

Test(hub, watch_add_validates_id_and_range)
{
    const struct ms_key_range key = {.key = (const uint8_t *)"a", .key_bytes = 1};
    const struct ms_key_range empty = {
        .key = (const uint8_t *)"b", .key_bytes = 1, .end = (const uint8_t *)"a", .end_bytes = 1};
    int64_t id;

    begin();
    cr_assert_eq(watch_add(&clients[0].stream,
                           &(struct watch_request){.range = key, .from = 1, .id = 1}, &id),
                 MS_OK);
    cr_assert_eq(watch_add(&clients[0].stream,
                           &(struct watch_request){.range = key, .from = 1, .id = 1}, &id),
                 MS_EEXIST);
    cr_assert_eq(
        watch_add(&clients[0].stream, &(struct watch_request){.range = empty, .from = 1}, &id),
        MS_EINVAL);
    cr_assert_eq(
        watch_add(&clients[0].stream, &(struct watch_request){.range = key, .from = 1}, &id),
        MS_OK);
    cr_assert_eq(id, 0);
    cr_assert_eq(
        watch_add(&clients[0].stream, &(struct watch_request){.range = key, .from = 1}, &id),
        MS_OK);
    cr_assert_eq(id, 2, "an id that is in use must be skipped");
    disconnect(&clients[0]);
}

Test(hub, compacted_history_ends_a_watch)
{
    begin();
    for (int i = 0; i < 10; i++) {
        fake_put(&fake, "a", "1");
    }
    fake.compact_revision = 8;
    settle();
    watch(&watches[0], &clients[0], "a", "", 7, 0);
    watch(&watches[1], &clients[0], "a", "", 8, 0);
    settle();
    cr_assert_eq(watches[0].compacted, 8);
    cr_assert_eq(watches[1].compacted, 0);
    cr_assert_null(next_of(&watches[1]));
    disconnect(&clients[0]);
}

Test(hub, an_event_is_never_sent_without_its_previous_value)
{
    begin();
    fake_put(&fake, "a", "1");
    settle();
    watch(&watches[0], &clients[0], "a", "", 0, WATCH_PREV_KV);
    watch(&watches[1], &clients[0], "a", "", 0, 0);
    watch(&watches[2], &clients[0], "b", "", 0, WATCH_PREV_KV);
    settle();
    fake_put(&fake, "a", "2");
    fake.compact_revision = fake.revision;
    settle();
    watch(&watches[3], &clients[0], "a", "", fake.revision, WATCH_PREV_KV);
    settle();
    cr_assert_eq(watches[0].compacted, fake.revision + 1);
    cr_assert_eq(watches[3].compacted, fake.revision + 1);
    cr_assert_null(next_of(&watches[1]));
    cr_assert_eq(watches[1].compacted + watches[2].compacted, 0, "these watches lost nothing");
    disconnect(&clients[0]);
}

Test(hub, watches_that_come_and_go_do_not_hold_up_the_others)
{
    begin();
    watch(&watches[0], &clients[0], "a", "", 0, 0);
    settle();
    fake_put(&fake, "a", "1");
    for (int i = 0; i < QUIET; i++) {
        watch(&watches[1], &clients[0], "b", "", 0, WATCH_PREV_KV);
        cr_assert(watch_cancel(&clients[0].stream, watches[1].id));
        run_iteration();
    }
    cr_assert_null(next_of(&watches[0]));
    disconnect(&clients[0]);
}

static uint64_t published_hold(void)
{
    fixture.apid.watches->hold_scan_at.ns = 0;
    settle();
    return ms_status_page_local_hold(fixture.status_page);
}

Test(hub, a_watch_holds_history_while_its_client_reads)
{
    begin();
    for (int i = 0; i < 10; i++) {
        fake_put(&fake, "a", "1");
    }
    cr_assert_eq(published_hold(), UINT64_MAX);
    clients[0].unsent = STREAM_BYTES_MAX + 1;
    watch(&watches[0], &clients[0], "a", "", 5, 0);
    cr_assert_eq(published_hold(), 4);
    hold_update(fixture.apid.watches, ms_clock_add_ms(ms_clock_now(), HOLD_STALL_MS));
    store_pump(fixture.apid.store, ms_clock_now());
    cr_assert_eq(ms_status_page_local_hold(fixture.status_page), fake.revision,
                 "a client that does not read holds nothing");
    clients[0].unsent--;
    cr_assert_eq(published_hold(), 4);
    clients[0].unsent = 0;
    watch_stream_drained(&clients[0].stream);
    cr_assert_eq(published_hold(), fake.revision);
    disconnect(&clients[0]);
    cr_assert_eq(published_hold(), UINT64_MAX);
}

Test(hub, progress_is_sent_once_the_stream_is_synced)
{
    begin();
    fake_put(&fake, "a", "1");
    fake_put(&fake, "a", "2");
    settle();
    watch(&watches[0], &clients[0], "a", "", 2, 0);
    watch_stream_request_progress(&clients[0].stream);
    settle();
    cr_assert_eq(clients[0].progress, 3);
    disconnect(&clients[0]);
}

/*
 * A watch reads the history in pages. If a page ends exactly at the last event of a revision, that
 * revision's events must be sent at once. If they waited for the next page, a progress notification
 * could overtake them.
 */
Test(hub, revision_at_a_page_boundary_is_sent_immediately)
{
    static const uint8_t large[MS_EVENTS_PAGE_BYTES];

    begin();
    fake_add(&fake, "a", large, sizeof(large), false);
    fake_add(&fake, "b", large, sizeof(large), false);
    settle();
    watch(&watches[0], &clients[0], "a", "", 0, WATCH_PREV_KV);
    fake_put(&fake, "a", "4");
    fake_put(&fake, "b", "5");
    while (fixture.apid.watches->next.revision <= 4) {
        run_iteration();
    }
    cr_assert_eq(fixture.apid.watches->next.revision, 5, "the page did not end after revision 4");
    cr_assert_null(next_of(&watches[0]));
    disconnect(&clients[0]);
}

Test(hub, progress_never_precedes_the_start_of_a_watch)
{
    begin();
    watch(&watches[0], &clients[0], "a", "", 3, WATCH_PROGRESS);
    watch_stream_request_progress(&clients[0].stream);
    clients[0].stream.progress_due = ms_clock_now();
    settle();
    cr_assert_eq(message_count, 0);
    fake_put(&fake, "b", "2");
    settle();
    watch_stream_request_progress(&clients[0].stream);
    settle();
    cr_assert_eq(clients[0].progress, 2);
    disconnect(&clients[0]);
}

static size_t held_bytes(void)
{
    size_t bytes = 0;

    for (size_t i = 0; i < READERS; i++) {
        bytes += fixture.apid.watches->readers[i].replayed.bytes;
    }
    return bytes;
}

/*
 * One revision has many large changes to key "a", followed by many changes to key "b". Two watches
 * on "a" receive that revision in fragments. The last change to "a" pushes a fragment over the size
 * limit. Meanwhile, a third watch keeps receiving new events for key "c".
 */
Test(hub, large_revision_is_sent_in_bounded_uninterrupted_fragments)
{
    static const uint8_t large[1 << 20];

    begin();
    fixture.apid.watches->options.catch_up_bytes_max = 4 * sizeof(large);
    for (uint32_t sub = 0; sub < 64 + 2 * MS_EVENTS_SCAN_MAX; sub++) {
        fake.revision = 1;
        fake_add(&fake, sub < 64 ? "a" : "b", large, sub < 64 ? sizeof(large) : 0, false);
        fake.changes[sub].kv.sub = sub;
    }
    while (fixture.apid.watches->next.revision <= 2) {
        run_iteration();
    }
    for (int i = 0; i < 3; i++) {
        watch(&watches[i], &clients[0], i < 2 ? "a" : "c", "", i < 2 ? 2 : 0, 0);
        watches[i].allows_fragments = true;
    }
    while (watches[0].fragments + watches[1].fragments == 0 || clients[0].fragmented != NULL) {
        fake_put(&fake, "c", "1");
        run_iteration();
        cr_assert_lt(held_bytes(), 7 * sizeof(large));
    }
    settle();
    for (int i = 0; i < 3; i++) {
        cr_assert_null(next_of(&watches[i]));
        cr_assert(i == 2 || watches[i].fragments > 0);
    }
    disconnect(&clients[0]);
}

#define LONG_HISTORY 200

/* Writes many pages of history to the keys "a" and "b". */
static void write_long_history(void)
{
    static const uint8_t value[MS_EVENTS_PAGE_BYTES / 8];

    for (int i = 0; i < LONG_HISTORY; i++) {
        fake_add(&fake, i % 2 == 0 ? "a" : "b", value, sizeof(value), false);
    }
}

static void begin_with_long_history(void)
{
    begin();
    connect_client(&clients[1]);
    write_long_history();
    while (fixture.apid.watches->next.revision <= fake.revision) {
        run_iteration();
    }
    fake.values = 0;
}

Test(hub, watches_that_resume_together_load_each_change_once)
{
    begin_with_long_history();
    for (unsigned i = 0; i < 4; i++) {
        watch(&watches[i], &clients[i % 2], "a", i < 2 ? "" : "c", 2 + 20 * i, 0);
    }
    settle();
    for (int i = 0; i < 4; i++) {
        cr_assert_null(next_of(&watches[i]));
    }
    cr_assert_eq(fake.values, LONG_HISTORY);
    cr_assert_gt(replayed_mib, 0);
    disconnect(&clients[0]);
    disconnect(&clients[1]);
}

Test(hub, watches_that_resume_one_after_another_share_most_pages)
{
    begin_with_long_history();
    for (int i = 0; i < 4; i++) {
        watch(&watches[i], &clients[i % 2], i == 0 ? "a" : "0", i == 0 ? "" : "c", 2, 0);
        run_iteration();
        /* Merging must not depend on the speed of this test. */
        for (int n = 1; n < READERS; n++) {
            fixture.apid.watches->readers[n].merge_until.ns = UINT64_MAX;
        }
    }
    settle();
    for (int i = 0; i < 4; i++) {
        cr_assert_null(next_of(&watches[i]));
    }
    cr_assert_lt(fake.values, 2 * LONG_HISTORY);
    disconnect(&clients[0]);
    disconnect(&clients[1]);
}

Test(hub, only_watches_that_are_far_behind_wait_for_others)
{
    const struct ms_instant now = ms_clock_now();
    struct watch_hub *hub;

    begin_with_long_history();
    hub = fixture.apid.watches;
    for (int i = 0; i < 4; i++) {
        watch(&watches[i], &clients[0], "a", "", i < 3 ? 2 : fake.revision, 0);
        unsynced_pump(hub, now);
    }
    cr_assert_eq(hub->readers[0].watch_count, 1);
    cr_assert_eq(hub->readers[1].watch_count, 1);
    cr_assert_eq(hub->readers[2].watch_count, 0);
    unsynced_pump(hub, unsynced_next_due(hub));
    cr_assert_eq(hub->readers[2].watch_count, 2);
    disconnect(&clients[0]);
    disconnect(&clients[1]);
}

Test(hub, a_nearly_current_watch_does_not_wait_for_replays)
{
    begin_with_long_history();
    write_long_history();
    settle();
    for (int i = 0; i < READERS + 2; i++) {
        watch(&watches[i], &clients[0], "a", "c", 2, 0);
        run_iteration();
        for (int n = 0; n < READERS; n++) {
            fixture.apid.watches->readers[n].merge_until.ns = 0; /* Keeps all readers busy. */
        }
    }
    watch(&watches[WATCHES - 1], &clients[1], "b", "", fake.revision, 0);
    for (int i = 0; i < 4; i++) {
        run_iteration();
    }
    cr_assert_null(next_of(&watches[WATCHES - 1]));
    cr_assert_not_null(next_of(&watches[0]));
    disconnect(&clients[0]);
    disconnect(&clients[1]);
}

Test(hub, a_client_that_stops_reading_is_left_behind)
{
    begin_with_long_history();
    watch(&watches[0], &clients[0], "a", "", 2, 0);
    watch(&watches[1], &clients[1], "a", "", 2, 0);
    run_iteration();
    clients[0].unsent = STREAM_BYTES_MAX;
    settle();
    cr_assert_leq(watch_next_due_ms(fixture.apid.watches, ms_clock_now()), READER_WAIT_MS + 1);
    unsynced_pump(fixture.apid.watches, ms_clock_add_ms(ms_clock_now(), READER_WAIT_MS));
    settle();
    cr_assert_not_null(next_of(&watches[0]));
    cr_assert_null(next_of(&watches[1]));
    clients[0].unsent = 0;
    watch_stream_drained(&clients[0].stream);
    settle();
    cr_assert_null(next_of(&watches[0]));
    disconnect(&clients[0]);
    disconnect(&clients[1]);
}

Test(hub, a_backlog_of_unwatched_keys_is_not_loaded)
{
    begin();
    watch(&watches[0], &clients[0], "c", "", 0, WATCH_PREV_KV);
    settle();
    write_long_history();
    fake_put(&fake, "c", "1");
    settle();
    cr_assert_null(next_of(&watches[0]));
    cr_assert_lt(fake.values, LONG_HISTORY / 10);
    disconnect(&clients[0]);
}

Test(hub, a_watch_that_starts_during_a_backlog_misses_nothing)
{
    struct watch_hub *hub;

    begin();
    hub = fixture.apid.watches;
    write_long_history();
    while (hub->history.request.keys == NULL) {
        run_iteration();
    }
    watch(&watches[0], &clients[0], "a", "", fake.revision - 10, 0);
    settle();
    cr_assert_null(next_of(&watches[0]));
    disconnect(&clients[0]);
}

Test(hub, drain_ends_all_streams)
{
    begin();
    watch(&watches[0], &clients[0], "a", "", 0, 0);
    watch_drain(fixture.apid.watches);
    run_iteration();
    cr_assert(clients[0].has_ended);
    cr_assert_eq(clients[0].end, WATCH_END_SHUTDOWN);
    connect_client(&clients[1]);
    run_iteration();
    cr_assert(clients[1].has_ended);
}

/*
 * Injects a random disturbance: a client connects, disconnects or stops reading, or storaged
 * restarts.
 */
static void disturb(uint64_t *state)
{
    struct client *client = &clients[test_random_below(state, STREAMS)];

    switch (test_random_below(state, 40)) {
    case 0:
        if (client->is_open) {
            disconnect(client);
        }
        break;
    case 1:
    case 2:
        client->unsent = STREAM_BYTES_MAX;
        break;
    case 3:
        pending_count = 0;
        fixture_link_storaged();
        fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_OPENED,
                         &(struct ms_store_opened){.epoch = *state}, sizeof(struct ms_store_opened),
                         NULL, 0);
        break;
    case 4:
        unsynced_pump(fixture.apid.watches, ms_clock_add_ms(ms_clock_now(), READER_WAIT_MS));
        break;
    default:
        break;
    }
    if (!client->is_open) {
        connect_client(client);
    } else if (client->unsent != 0 && test_random_below(state, 8) == 0) {
        client->unsent = 0;
        watch_stream_drained(&client->stream);
    }
}

static bool exists(const char *key)
{
    for (size_t i = fake.count; i > 0; i--) {
        const struct ms_change *change = &fake.changes[i - 1];

        if (strcmp((const char *)change->kv.key, key) == 0) {
            return !change->tombstone;
        }
    }
    return false;
}

static void change_key(uint64_t *state, unsigned number, bool is_large)
{
    /* The key names are static, because the fake store does not copy keys. */
    static char names[KEYS][12];
    static const uint8_t large[MS_EVENTS_PAGE_BYTES / 2];
    char *key = names[number];

    (void)snprintf(key, sizeof(names[0]), "%02u", number);
    if (test_random_below(state, 4) == 0 && exists(key)) {
        fake_delete(&fake, key);
    } else if (is_large || test_random_below(state, 200) == 0) {
        fake_add(&fake, key, large, sizeof(large), false);
    } else {
        fake_put(&fake, key, "value");
    }
}

/* Adds one revision that changes one or more keys. */
static void change_something(uint64_t *state)
{
    const bool is_huge = is_harsh && test_random_below(state, 30) == 0;
    const unsigned count = is_huge ? KEYS : 1 + (unsigned)test_random_below(state, 3);
    const unsigned first = (unsigned)test_random_below(state, KEYS);

    change_key(state, first, is_huge);
    for (unsigned i = 1; i < count; i++) {
        struct ms_kv *kv;

        change_key(state, (first + i) % KEYS, is_huge);
        kv = &fake.changes[fake.count - 1].kv;
        kv->create_revision -= kv->create_revision == kv->mod_revision;
        kv->mod_revision--;
        kv->sub = i;
        fake.revision--;
    }
}

static void begin_watch(uint64_t *state)
{
    struct tracked *tracked = &watches[test_random_below(state, WATCHES)];
    struct client *client = &clients[test_random_below(state, STREAMS)];
    const unsigned first = (unsigned)test_random_below(state, KEYS);
    const unsigned flags = (unsigned)test_random_below(state, 8) |
                           (test_random_below(state, 4) == 0 ? WATCH_BATCH : 0u);
    uint64_t from = 0;
    char key[12];
    char end[12] = "";

    if (!client->is_open) {
        return;
    }
    if (tracked->client != NULL) {
        if (!watch_cancel(&tracked->client->stream, tracked->id)) {
            cr_assert(is_harsh); /* It is compacted, and the message about that is still queued. */
            return;
        }
        forget(tracked);
    }
    (void)snprintf(key, sizeof(key), "%02u", first);
    if (test_random_below(state, 2) == 0) {
        (void)snprintf(end, sizeof(end), "%02u", first + 1 + (unsigned)test_random_below(state, 9));
    }
    if (test_random_below(state, 3) != 0) {
        from = MAX(fake.compact_revision, 1) +
               test_random_below(state, fake.revision - fake.compact_revision + 5);
    }
    watch(tracked, client, key, end, from, flags);
    tracked->allows_fragments = is_harsh;
}

static void run_randomly(int steps)
{
    uint64_t state = test_seed("hub");

    for (int step = 0; step < steps; step++) {
        if (is_harsh && test_random_below(&state, 100) == 0) {
            fake.compact_revision +=
                test_random_below(&state, fake.revision - fake.compact_revision + 1);
        }
        switch (test_random_below(&state, 4)) {
        case 0:
            change_something(&state);
            break;
        case 1:
            begin_watch(&state);
            break;
        case 2:
            disturb(&state);
            break;
        default:
            run_iteration();
            break;
        }
    }
    for (size_t i = 0; i < STREAMS; i++) {
        if (clients[i].is_open) {
            clients[i].unsent = 0;
            watch_stream_drained(&clients[i].stream);
        }
    }
    settle();
    for (size_t i = 0; i < WATCHES; i++) {
        if (watches[i].client != NULL) {
            cr_assert_null(next_of(&watches[i]), "watch %zu missed events", i);
        }
    }
    for (size_t i = 0; i < STREAMS; i++) {
        if (clients[i].is_open) {
            disconnect(&clients[i]);
        }
    }
    cr_assert_eq(fixture.apid.watches->watch_count, 0);
    cr_assert_eq(fixture.apid.watches->bytes, 0);
    cr_assert_eq(fixture.apid.watches->unsynced_count, 0);
}

Test(hub, every_watch_receives_exactly_its_history)
{
    begin();
    run_randomly(6000);
}

Test(hub, compactions_and_huge_revisions_cause_no_gap_or_repetition)
{
    begin();
    is_harsh = true;
    fixture.apid.watches->options.catch_up_bytes_max = MESSAGE_BYTES_MAX;
    run_randomly(2000);
}
