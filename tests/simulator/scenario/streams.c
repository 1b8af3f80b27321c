#include "tests/simulator/scenario/streams.h"

#include <sys/param.h>

#include "tests/simulator/scenario/async.h"
#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/model.h"
#include "tests/simulator/scenario/task.h"

enum {
    WATCHES_MAX = 64, /* Of a stream. */
    FLOOD_WATCHES = 12,
    ALL_WATCHES = -1 /* The ID in the response to a progress request. */
};

struct watch {
    int64_t id;
    struct model_range range;
    int64_t start_revision; /* 0 for the present. */
    int64_t through;        /* The watch must have delivered all events up to this revision. */
    unsigned hidden;        /* The changes that its filter removes. */
    bool wants_prev;
    bool wants_progress;
    bool is_created;
    bool is_canceling;
};

static struct stream {
    struct async_call *call;
    struct watch watches[WATCHES_MAX];
    size_t count;
} streams[HOSTS];

static int64_t last_id;
static unsigned event_count;
static unsigned progress_count;

static struct watch *end_of(int host)
{
    return streams[host].watches + streams[host].count;
}

static void forget(int host, struct watch *watch)
{
    *watch = streams[host].watches[--streams[host].count];
}

/* ---- responses ---- */

#define CHECK_WATCH(condition, problem, host, watch, revision)                                \
    check_that(condition,                                                                     \
               problem ": watch %" PRId64 " of host %d: revision %" PRId64 " after %" PRId64, \
               (watch)->id, host, revision, (watch)->through)

/* Records that the watch has no further events up to a revision, apart from keys in `seen`. */
static void advance(struct watch *watch, int64_t revision, unsigned seen,
                    struct model_witness witness)
{
    for (unsigned key = watch->range.first; key < watch->range.end; key++) {
        model_see_changes(key, watch->through + 1, revision - (seen >> key & 1),
                          MODEL_UNCHANGED | watch->hidden, witness);
    }
    watch->through = MAX(watch->through, revision);
}

/* Returns the key of the event. */
static unsigned on_event(const struct watch *watch, const struct v3_event *event,
                         struct model_witness witness)
{
    const unsigned key = model_find(event->kv->key, watch->range, witness);
    const unsigned change = event->type == V3_EVENT_PUT ? MODEL_PUT : MODEL_DELETE;
    const int64_t revision = event->kv->mod_revision;

    CHECK_WATCH((change & watch->hidden) == 0 && (watch->wants_prev || event->prev_kv == NULL),
                "a watch delivers more than it was asked for", witness.host, watch, revision);
    model_see_changes(key, revision, revision, change, witness);
    model_see_state(key, revision, change == MODEL_PUT ? event->kv : NULL, witness);
    if (watch->wants_prev) {
        model_see_state(key, revision - 1, event->prev_kv,
                        (struct model_witness){"an event's previous value", witness.host});
    }
    event_count++;
    return key;
}

static void on_events(int host, struct watch *watch, const struct v3_watch_response *response)
{
    const struct model_witness witness = {"a watch", host};
    const struct v3_event *event = response->events.items;
    const struct v3_event *end = event + response->events.count;

    while (event < end) {
        const int64_t revision = event->kv->mod_revision;
        unsigned seen = 0;

        CHECK_WATCH(revision > watch->through, "a watch goes back", host, watch, revision);
        CHECK_WATCH(revision <= response->header->revision, "an event is ahead of its header", host,
                    watch, revision);
        for (; event < end && event->kv->mod_revision == revision; event++) {
            const unsigned bit = 1u << on_event(watch, event, witness);

            CHECK_WATCH((seen & bit) == 0, "a watch repeats an event", host, watch, revision);
            seen |= bit;
        }
        advance(watch, revision, seen, witness);
    }
}

static void on_progress(int host, struct watch *watch, int64_t revision)
{
    /* A client would resume from there, and get events again. */
    CHECK_WATCH(revision >= watch->through, "progress goes back", host, watch, revision);
    advance(watch, revision, 0, (struct model_witness){"a progress notification", host});
    progress_count++;
}

static void on_canceled(int host, struct watch *watch, const struct v3_watch_response *response)
{
    CHECK_WATCH(watch->is_canceling || response->compact_revision > watch->through + 1,
                "a watch is canceled without need", host, watch, response->compact_revision);
    forget(host, watch);
}

static struct watch *find(int host, int64_t id)
{
    for (struct watch *watch = streams[host].watches; watch < end_of(host); watch++) {
        if (watch->id == id) {
            return watch;
        }
    }
    check_fail("a response names no open watch: watch %" PRId64 " of host %d", id, host);
}

/* The response has no ID, but a stream handles its requests in order. */
static void on_not_created(int host)
{
    int64_t oldest = last_id;

    for (struct watch *watch = streams[host].watches; watch < end_of(host); watch++) {
        oldest = watch->is_created ? oldest : MIN(oldest, watch->id);
    }
    forget(host, find(host, oldest));
}

static void on_watch_response(int host, struct watch *watch,
                              const struct v3_watch_response *response)
{
    const int64_t revision = response->header->revision;

    CHECK_WATCH(response->created != watch->is_created, "a watch is not created first and once",
                host, watch, revision);
    if (response->created) {
        watch->is_created = true;
        watch->through = watch->start_revision != 0 ? watch->start_revision - 1 : revision;
    } else if (response->canceled) {
        on_canceled(host, watch, response);
    } else if (response->events.count > 0) {
        on_events(host, watch, response);
    } else {
        CHECK_WATCH(watch->wants_progress, "a watch delivers more than it was asked for", host,
                    watch, revision);
        on_progress(host, watch, revision);
    }
}

static void on_response(int host, const void *message, const void *)
{
    const struct v3_watch_response *response = message;

    if (response == NULL) {
        streams[host] = (struct stream){0};
    } else if (response->watch_id != ALL_WATCHES) {
        on_watch_response(host, find(host, response->watch_id), response);
    } else if (response->canceled) {
        on_not_created(host);
    } else {
        for (struct watch *watch = streams[host].watches; watch < end_of(host); watch++) {
            if (watch->is_created) {
                on_progress(host, watch, response->header->revision);
            }
        }
    }
}

/* ---- requests ---- */

static int64_t draw_start_revision(uint64_t *random)
{
    const int64_t newest = model_revision();
    const unsigned age_max = ONE_OF_NUMBERS(random, 0, 3, 3, 10, 10, config.history);

    if (age_max > 0) {
        return newest - (int64_t)test_random_below(random, MIN(age_max, (uint64_t)newest));
    }
    /* After the last write, a watch of the future would keep progress from its stream. */
    return task_clients_stop || task_one_in(random, 2)
               ? 0
               : newest + (int64_t)check_random_between(random, 1, 3);
}

static struct watch draw_watch(uint64_t *random)
{
    struct watch watch = {.id = ++last_id};

    watch.range = model_draw_range(task_one_in(random, 6) ? MODEL_KEYS : MODEL_SMALL_KEYS, random);
    watch.start_revision = draw_start_revision(random);
    watch.hidden = ONE_OF_NUMBERS(random, 0, 0, 0, 0, MODEL_PUT, MODEL_DELETE);
    watch.wants_prev = task_one_in(random, 3);
    watch.wants_progress = task_one_in(random, 3);
    return watch;
}

static void create(int host, struct watch watch)
{
    int32_t filter = watch.hidden == MODEL_PUT ? V3_FILTER_NOPUT : V3_FILTER_NODELETE;
    struct v3_watch_create_request creation = {.key = model_key(watch.range.first),
                                               .range_end = model_range_end(watch.range),
                                               .start_revision = watch.start_revision,
                                               .progress_notify = watch.wants_progress,
                                               .filters = {&filter, watch.hidden != 0},
                                               .prev_kv = watch.wants_prev,
                                               .watch_id = watch.id};
    const struct v3_watch_request request = {.which = V3_WATCH_CREATE, .create_request = &creation};
    struct stream *stream = &streams[host];

    if (stream->count == WATCHES_MAX) {
        return;
    }
    if (stream->call != NULL) {
        async_send(stream->call, &request);
    } else {
        stream->call = async_watch(host, &request, on_response);
    }
    if (stream->call != NULL) {
        stream->watches[stream->count++] = watch;
    }
}

static void request_progress(int host)
{
    if (streams[host].call != NULL) {
        async_send(
            streams[host].call,
            &(struct v3_watch_request){.which = V3_WATCH_PROGRESS,
                                       .progress_request = &(struct v3_watch_progress_request){}});
    }
}

static void cancel(int host, struct watch *watch)
{
    if (!watch->is_canceling) {
        watch->is_canceling = true;
        async_send(streams[host].call,
                   &(struct v3_watch_request){.which = V3_WATCH_CANCEL,
                                              .cancel_request =
                                                  &(struct v3_watch_cancel_request){watch->id}});
    }
}

void streams_add(int host, unsigned count, uint64_t *random)
{
    for (unsigned i = 0; i < count; i++) {
        create(host, draw_watch(random));
    }
    if (task_one_in(random, 2)) {
        request_progress(host);
    }
}

void streams_flood(int host, int64_t revision, uint64_t *random)
{
    for (unsigned i = 0; i < FLOOD_WATCHES; i++) {
        struct watch watch = draw_watch(random);

        watch.range = (struct model_range){0, MODEL_KEYS};
        watch.start_revision = revision;
        create(host, watch);
    }
    request_progress(host);
}

void streams_act(int host, uint64_t *random)
{
    switch (test_random_below(random, 4)) {
    case 0:
        if (streams[host].count > 0) {
            cancel(host, &streams[host].watches[test_random_below(random, streams[host].count)]);
        }
        break;
    case 1:
        request_progress(host);
        break;
    default:
        streams_add(host, 1, random);
    }
}

void streams_request_progress(void)
{
    for (int host = 1; host < HOSTS; host++) {
        request_progress(host);
    }
}

void streams_thin_out(uint64_t *random)
{
    for (int host = 1; host < HOSTS; host++) {
        for (struct watch *watch = streams[host].watches; watch < end_of(host); watch++) {
            /* Frequent notifications would cost more than the rest of the run. */
            if (watch->wants_progress || !task_one_in(random, 3)) {
                cancel(host, watch);
            }
        }
    }
}

bool streams_have_reached(int64_t revision)
{
    for (int host = 1; host < HOSTS; host++) {
        for (struct watch *watch = streams[host].watches; watch < end_of(host); watch++) {
            if (watch->through < revision) {
                return false;
            }
        }
    }
    return true;
}

void streams_finish(void)
{
    task_note("count: %" PRId64 " watches in bursts", last_id);
    task_note("count: %u events in bursts", event_count);
    task_note("count: %u progress notifications", progress_count);
}
