/*
 * Tests how much the watch hub sends in one event loop iteration.
 */
#include "apid/watch/private.h"
#include "tests/unit/apid/watch/fixture.h"

#define STREAMS     400
#define VALUE_BYTES ((size_t)100 << 10)

static unsigned received;

static void on_events(void *ctx, const struct watch_message *message)
{
    (void)ctx;
    received += (unsigned)message->count;
}

static size_t unsent(const void *ctx)
{
    (void)ctx;
    return 0;
}

static bool has_capacity(void *ctx, size_t more_bytes)
{
    (void)ctx;
    (void)more_bytes;
    return true;
}

/*
 * Each watch needs its own encoded copy of the event. Encoding all copies in one iteration would
 * take so long that apid could not respond to the supervisor.
 */
Test(watch_messages, a_large_event_for_many_watches_is_sent_in_several_iterations)
{
    static const struct watch_calls calls = {.on_events = on_events, .unsent = unsent};
    static const uint8_t value[VALUE_BYTES];
    static struct watch_stream streams[STREAMS];
    const struct watch_request request = {.range = {.key = (const uint8_t *)"k", .key_bytes = 1},
                                          .from = 2};
    struct watch_hub *hub;
    int64_t id;

    start_with_history();
    hub = fixture.apid.watches;
    hub->options.has_capacity = has_capacity;
    for (size_t i = 0; i < STREAMS; i++) {
        streams[i].calls = &calls;
        watch_stream_init(hub, &streams[i]);
    }
    while (!watch_is_ready(hub)) {
        run_iteration();
    }
    for (size_t i = 0; i < STREAMS; i++) {
        cr_assert_eq(watch_add(&streams[i], &request, &id), MS_OK);
    }
    fake_add(&fake, "k", value, sizeof(value), false);
    while (received == 0) {
        run_iteration();
    }
    cr_assert_lt(received, STREAMS / 4);
    while (received < STREAMS) {
        const unsigned before = received;

        cr_assert_eq(watch_next_due_ms(hub, ms_clock_now()), 0, "apid must not sleep");
        run_iteration();
        cr_assert(received > before && received - before < STREAMS / 4);
    }
    cr_assert_eq(received, STREAMS);
    for (size_t i = 0; i < STREAMS; i++) {
        watch_stream_fini(&streams[i]);
    }
}
