/*
 * The events that a history reader has read and not yet passed to all of its watches.
 *
 * They are sorted by key once, so that each watch costs only a search and the events that it gets.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "apid/watch/private.h"
#include "common/base/array.h"

#define MARK_BITS 64

struct replayed_key {
    struct ms_bytes key;
    size_t at; /* The event's index in `events`. */
};

static size_t bytes_of(const struct watch_event *event)
{
    return sizeof(*event) + event_bytes(&event->event);
}

int replayed_add(struct replayed *replayed, const struct ms_event *event)
{
    struct watch_event *copy;

    MS_TRY(MS_ARRAY_RESERVE(&replayed->events, &replayed->capacity, replayed->count + 1));
    copy = event_create(event);
    if (copy == NULL) {
        return MS_ENOMEM;
    }
    replayed->events[replayed->count++] = copy;
    replayed->bytes += bytes_of(copy);
    return MS_OK;
}

static int compare_keys(const void *left, const void *right)
{
    return ms_bytes_compare(((const struct replayed_key *)left)->key,
                            ((const struct replayed_key *)right)->key);
}

static void forget_offer(struct replayed *replayed)
{
    free(replayed->keys);
    free(replayed->marks);
    replayed->keys = NULL;
    replayed->marks = NULL;
    replayed->offered = 0;
}

int replayed_offer(struct replayed *replayed, uint64_t until)
{
    size_t count = 0;

    forget_offer(replayed);
    while (count < replayed->count && replayed->events[count]->event.kv.mod_revision < until) {
        count++;
    }
    if (count == 0) {
        return MS_OK;
    }
    replayed->keys = calloc(count, sizeof(*replayed->keys));
    replayed->marks = calloc(count / MARK_BITS + 1, sizeof(*replayed->marks));
    if (replayed->keys == NULL || replayed->marks == NULL) {
        return MS_ENOMEM;
    }
    for (size_t i = 0; i < count; i++) {
        const struct ms_kv *kv = &replayed->events[i]->event.kv;

        replayed->keys[i] = (struct replayed_key){ms_bytes_of(kv->key, kv->key_bytes), i};
    }
    qsort(replayed->keys, count, sizeof(*replayed->keys), compare_keys);
    replayed->offered = count;
    return MS_OK;
}

/* Returns the number of offered keys before `key`, and also those equal to it if or_equal is set.
 */
static size_t count_before(const struct replayed *replayed, struct ms_bytes key, bool or_equal)
{
    size_t low = 0;
    size_t high = replayed->offered;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (ms_bytes_compare(replayed->keys[middle].key, key) < (or_equal ? 1 : 0)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct replayed_slice replayed_find(const struct replayed *replayed, const struct watch *watch)
{
    const struct ms_key_span span = watch_span(watch);

    return (struct replayed_slice){.begin = count_before(replayed, span.first, false),
                                   .end = span.end.len_bytes > 0 || span.includes_end
                                              ? count_before(replayed, span.end, span.includes_end)
                                              : replayed->offered};
}

int replayed_select(struct replayed *replayed, struct replayed_slice slice,
                    const struct watch *watch, struct message *message)
{
    size_t first_word = SIZE_MAX;
    size_t last_word = 0;
    int rc = MS_OK;

    /* The marks restore the order of the revisions without sorting. */
    for (size_t i = slice.begin; i < slice.end; i++) {
        const size_t at = replayed->keys[i].at;

        replayed->marks[at / MARK_BITS] |= UINT64_C(1) << at % MARK_BITS;
        first_word = MIN(first_word, at / MARK_BITS);
        last_word = MAX(last_word, at / MARK_BITS);
    }
    for (size_t word = first_word; word <= last_word; word++) {
        for (uint64_t *bits = &replayed->marks[word]; *bits != 0; *bits &= *bits - 1) {
            struct watch_event *event =
                replayed->events[word * MARK_BITS + (size_t)__builtin_ctzll(*bits)];

            if (event->event.kv.mod_revision >= watch->from &&
                !watch_ignores(watch, &event->event) && message_add(message, event) != MS_OK) {
                rc = MS_ENOMEM;
            }
        }
    }
    return rc;
}

void replayed_drop_offered(struct replayed *replayed, struct watch_event *keep)
{
    size_t kept = 0;

    for (size_t i = 0; i < replayed->count; i++) {
        struct watch_event *event = replayed->events[i];

        if (i >= replayed->offered || event == keep) {
            replayed->events[kept++] = event;
        } else {
            replayed->bytes -= bytes_of(event);
            event_release(event);
        }
    }
    replayed->count = kept;
    forget_offer(replayed);
}

void replayed_fini(struct replayed *replayed)
{
    replayed->offered = replayed->count;
    replayed_drop_offered(replayed, NULL);
    free(replayed->events);
    *replayed = (struct replayed){0};
}
