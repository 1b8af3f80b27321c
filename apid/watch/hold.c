/*
 * Computes the oldest revision that the watches need, so that automatic compaction keeps it. A
 * watch whose next event is at revision N needs revision N - 1, because that revision holds the
 * previous values of the changed keys.
 */
#include "apid/watch/private.h"

/* Interval for recomputing the oldest revision that unsynced (lagging) watches need. */
#define SCAN_MS 250

void hold_on_unsynced(struct watch *watch)
{
    struct watch_stream *stream = watch->stream;
    struct watch_hub *hub = stream->hub;

    if (stream->unsynced_count == 1) {
        stream->progressed_at = ms_clock_now();
    }
    if (watch->from >= hub->oldest && watch->from - 1 < hub->unsynced_hold) {
        hub->unsynced_hold = watch->from - 1;
    }
}

/*
 * Returns true if the client seems to be still reading the stream. That is the case if the amount
 * of unsent data has changed or has been zero within the last HOLD_STALL_MS.
 */
static bool is_making_progress(struct watch_stream *stream, struct ms_instant now)
{
    const size_t backlog_bytes = stream_bytes(stream);

    if (backlog_bytes == 0 || backlog_bytes != stream->backlog_at_scan_bytes) {
        stream->progressed_at = now;
    }
    stream->backlog_at_scan_bytes = backlog_bytes;
    return ms_clock_elapsed_ms(stream->progressed_at, now) < HOLD_STALL_MS;
}

static void scan_stream(struct watch_hub *hub, struct watch_stream *stream)
{
    MS_QUEUE_FOR_EACH(watch, &stream->watches, struct watch, node) {
        if (watch->is_unsynced && watch->from >= hub->oldest &&
            watch->from - 1 < hub->unsynced_hold) {
            hub->unsynced_hold = watch->from - 1;
        }
    }
}

static void scan(struct watch_hub *hub, struct ms_instant now)
{
    hub->hold_scan_at = ms_clock_add_ms(now, SCAN_MS);
    hub->unsynced_hold = UINT64_MAX;
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        MS_QUEUE_FOR_EACH(stream, &hub->streams[i], struct watch_stream, node) {
            if (stream->unsynced_count > 0 && is_making_progress(stream, now)) {
                scan_stream(hub, stream);
            }
        }
    }
}

void hold_update(struct watch_hub *hub, struct ms_instant now)
{
    uint64_t hold = hub->is_ready && hub->watch_count > 0 ? hub->next.revision - 1 : UINT64_MAX;

    ms_status_set_hold(&hub->options.own_status->dispatched, hold);
    if (hub->unsynced_count == 0) {
        hub->unsynced_hold = UINT64_MAX;
    } else if (now.ns >= hub->hold_scan_at.ns) {
        scan(hub, now);
    }
    store_hold_for_watches(hub->options.store,
                           hub->unsynced_hold < hold ? hub->unsynced_hold : hold);
}
