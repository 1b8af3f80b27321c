/*
 * Builds, encodes and searches key filters.
 */
#include "common/read/key_filter.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/wire.h"

struct ms_key_span ms_key_span_of(const struct ms_key_range *range, unsigned wants)
{
    struct ms_key_span span = {.first = ms_bytes_of(range->key, range->key_bytes),
                               .includes_end = ms_key_range_is_single(range),
                               .wants = (uint8_t)wants};

    if (span.includes_end) {
        span.end = span.first;
    } else if (!ms_key_range_is_open(range)) {
        span.end = ms_bytes_of(range->end, range->end_bytes);
    }
    return span;
}

static bool is_unbounded(const struct ms_key_span *span)
{
    return span->end.len_bytes == 0 && !span->includes_end;
}

static bool ends_after(const struct ms_key_span *span, struct ms_bytes key)
{
    return is_unbounded(span) || ms_bytes_compare(key, span->end) < (span->includes_end ? 1 : 0);
}

/* An inclusive end is written with a zero byte after it, which makes it exclusive. */
static void wire_span(struct ms_wire *wire, struct ms_key_span *span)
{
    size_t end_bytes = span->end.len_bytes + span->includes_end;

    MS_WIRE_U8(wire, &span->wants);
    MS_WIRE_U16(wire, &span->first.len_bytes);
    MS_WIRE_U16(wire, &end_bytes);
    span->end.len_bytes = end_bytes - span->includes_end;
    ms_wire_require(wire, span->first.len_bytes <= MS_KEY_BYTES_MAX &&
                              end_bytes <= MS_RANGE_END_BYTES_MAX);
    ms_wire_borrow(wire, &span->first.data, &span->first.len_bytes);
    ms_wire_borrow(wire, &span->end.data, &span->end.len_bytes);
    ms_wire_padding(wire, span->includes_end);
}

static size_t write_spans(struct ms_wire wire, struct ms_key_span *spans, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        wire_span(&wire, &spans[i]);
    }
    return wire.used_bytes;
}

static int read_spans(struct ms_key_filter *filter)
{
    struct ms_wire wire = ms_wire_reader(filter->encoded, filter->encoded_bytes);
    size_t capacity = 0;

    while (ms_wire_left_bytes(&wire) > 0) {
        struct ms_key_span span = {.first = MS_BYTES_LITERAL(""), .end = MS_BYTES_LITERAL("")};

        wire_span(&wire, &span);
        MS_TRY(MS_ARRAY_RESERVE(&filter->spans, &capacity, filter->count + 1));
        filter->spans[filter->count++] = span;
    }
    return ms_wire_is_complete(&wire) ? MS_OK : MS_EPROTO;
}

static int allocate(struct ms_key_filter *filter, size_t encoded_bytes)
{
    ms_key_filter_fini(filter);
    filter->encoded = malloc(encoded_bytes + 1);
    filter->encoded_bytes = encoded_bytes;
    return filter->encoded != NULL ? MS_OK : MS_ENOMEM;
}

static int compare_starts(const void *left, const void *right)
{
    return ms_bytes_compare(((const struct ms_key_span *)left)->first,
                            ((const struct ms_key_span *)right)->first);
}

static bool share_prefix(struct ms_bytes a, struct ms_bytes b, size_t len_bytes)
{
    return len_bytes == 0 || (a.len_bytes >= len_bytes && b.len_bytes >= len_bytes &&
                              memcmp(a.data, b.data, len_bytes) == 0);
}

/* Joins the sorted spans that overlap or share their first prefix_bytes. Returns the new count. */
static size_t join(struct ms_key_span *spans, size_t count, size_t prefix_bytes)
{
    size_t kept = 1;

    for (size_t i = 1; i < count; i++) {
        const struct ms_key_span next = spans[i];
        struct ms_key_span *last = &spans[kept - 1];

        if (!ends_after(last, next.first) && !share_prefix(last->first, next.first, prefix_bytes)) {
            spans[kept++] = next;
            continue;
        }
        last->wants |= next.wants;
        if (!is_unbounded(last) && ends_after(&next, last->end)) {
            last->end = next.end;
            last->includes_end = next.includes_end;
        }
    }
    return kept;
}

int ms_key_filter_build(struct ms_key_filter *filter, struct ms_key_span *spans, size_t count)
{
    size_t prefix_bytes = MS_KEY_BYTES_MAX + 1;
    size_t encoded_bytes = 0;

    if (count > 0) {
        qsort(spans, count, sizeof(*spans), compare_starts);
        /* With a prefix of 0 bytes, one span is left, and that always fits. */
        do {
            count = join(spans, count, prefix_bytes);
            encoded_bytes = write_spans(ms_wire_sizer(), spans, count);
            prefix_bytes = prefix_bytes * 3 / 4;
        } while (encoded_bytes > MS_KEY_FILTER_BYTES_MAX);
    }
    MS_TRY(allocate(filter, encoded_bytes));
    (void)write_spans(ms_wire_writer(filter->encoded, encoded_bytes), spans, count);
    return read_spans(filter);
}

int ms_key_filter_decode(struct ms_key_filter *filter, struct ms_bytes encoded)
{
    if (encoded.len_bytes > MS_KEY_FILTER_BYTES_MAX) {
        return MS_EPROTO;
    }
    MS_TRY(allocate(filter, encoded.len_bytes));
    if (encoded.len_bytes > 0) {
        memcpy(filter->encoded, encoded.data, encoded.len_bytes);
    }
    return read_spans(filter);
}

void ms_key_filter_fini(struct ms_key_filter *filter)
{
    free(filter->spans);
    free(filter->encoded);
    *filter = (struct ms_key_filter){0};
}

unsigned ms_key_filter_wants(const struct ms_key_filter *filter, struct ms_bytes key)
{
    size_t low = 0;
    size_t high = filter->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (ms_bytes_compare(filter->spans[middle].first, key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low > 0 && ends_after(&filter->spans[low - 1], key) ? filter->spans[low - 1].wants : 0;
}
