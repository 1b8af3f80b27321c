#include "storaged/state_machine/revision_times.h"

#include <sys/param.h>

#include "common/base/wire.h"

#define NAME_BYTES  9
#define VALUE_BYTES 24
#define OPEN_END    UINT64_MAX /* the last revision of the open span */

/* ---- records ---- */

struct span_record {
    uint8_t name[NAME_BYTES];
    uint8_t value[VALUE_BYTES];
};

static void wire_span(struct ms_wire *name, struct ms_wire *value, struct ms_time_span *span)
{
    ms_wire_constant(name, ENGINE_RECORD_TIME_SPAN, 1);
    MS_WIRE_BE64(name, &span->last_revision);
    MS_WIRE_U64(value, &span->first_revision);
    MS_WIRE_U64(value, &span->time_ms);
    MS_WIRE_U64(value, &span->term);
}

static struct span_record encode(struct ms_time_span span)
{
    struct span_record record = {0};
    struct ms_wire name = ms_wire_writer(record.name, NAME_BYTES);
    struct ms_wire value = ms_wire_writer(record.value, VALUE_BYTES);

    wire_span(&name, &value, &span);
    return record;
}

int revision_times_decode(struct ms_time_span *span, const uint8_t *name, size_t name_bytes,
                          const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    struct ms_wire name_wire = ms_wire_reader(name, name_bytes);
    struct ms_wire value_wire = ms_wire_reader(value, value_bytes);

    wire_span(&name_wire, &value_wire, span);
    return ms_wire_is_complete(&name_wire) && ms_wire_is_complete(&value_wire)
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0, "cannot decode a record of revision times");
}

static int put_span(struct engine *engine, struct ms_time_span span, struct ms_err *err)
{
    const struct span_record record = encode(span);

    return engine_record_put(engine, record.name, NAME_BYTES, record.value, VALUE_BYTES, err);
}

static int remove_span(struct engine *engine, struct ms_time_span span, struct ms_err *err)
{
    const struct span_record record = encode(span);

    return engine_record_remove(engine, record.name, NAME_BYTES, err);
}

struct span_page {
    struct ms_time_span *spans;
    size_t limit;
    size_t count;
};

static int add_to_page(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    struct span_page *page = ctx;

    return page->count < page->limit ? revision_times_decode(&page->spans[page->count++], name,
                                                             name_bytes, value, value_bytes, err)
                                     : MS_EFULL;
}

/* Fills the page with the committed spans that end at or after `revision`. */
static int read_page(struct engine *engine, uint64_t revision, struct span_page *page,
                     struct ms_err *err)
{
    const struct span_record first = encode((struct ms_time_span){.last_revision = revision});
    const struct engine_record_range range = {
        .from = first.name, .from_bytes = NAME_BYTES, .prefix_bytes = 1};
    const int rc = engine_records(engine, &range, add_to_page, page, err);

    return rc == MS_EFULL ? MS_OK : rc;
}

/* ---- spans ---- */

static bool is_open(const struct ms_time_span *span, const struct timeline *timeline,
                    const struct ms_store_meta *meta)
{
    return span->last_revision == OPEN_END && span->time_ms == timeline->time_ms &&
           span->term == meta->applied_term;
}

int revision_times_load(struct revision_times *times, const struct timeline *timeline,
                        struct engine *engine, struct ms_err *err)
{
    struct ms_time_span last = {0};
    struct span_page page = {.spans = &last, .limit = 1};
    struct ms_store_meta meta;

    engine_meta(engine, &meta);
    MS_TRY(read_page(engine, OPEN_END, &page, err));
    if (is_open(&last, timeline, &meta)) {
        times->open = last;
    }
    return MS_OK;
}

int revision_times_end(struct revision_times *times, uint64_t revision, struct engine *engine,
                       struct ms_err *err)
{
    struct ms_time_span span = times->open;

    if (span.last_revision != OPEN_END) {
        return MS_OK;
    }
    times->open = (struct ms_time_span){0};
    MS_TRY(remove_span(engine, span, err));
    span.last_revision = revision;
    return span.first_revision <= revision ? put_span(engine, span, err) : MS_OK;
}

int revision_times_begin(struct revision_times *times, uint64_t revision, uint64_t time_ms,
                         raft_term term, struct engine *engine, struct ms_err *err)
{
    times->open = (struct ms_time_span){.first_revision = revision + 1,
                                        .last_revision = OPEN_END,
                                        .time_ms = time_ms,
                                        .term = term};
    return put_span(engine, times->open, err);
}

int revision_times_forget(uint64_t revision, struct engine *engine, struct ms_err *err)
{
    return remove_span(engine, (struct ms_time_span){.last_revision = revision}, err);
}

int revision_times_prune(struct revision_times *times, uint64_t compact_revision,
                         struct engine *engine, struct ms_err *err)
{
    struct ms_time_span spans[REVISION_TIMES_PRUNE_MAX] = {0};
    struct span_page page = {.spans = spans, .limit = REVISION_TIMES_PRUNE_MAX};

    if (times->pruned_to < compact_revision) {
        MS_TRY(read_page(engine, times->pruned_to, &page, err));
    }
    for (size_t i = 0; i < page.count && spans[i].last_revision < compact_revision; i++) {
        MS_TRY(remove_span(engine, spans[i], err));
        times->pruned_to = spans[i].last_revision + 1;
    }
    return MS_OK;
}

int revision_times_read(struct engine *engine, const struct ms_time_query *query,
                        struct ms_time_span *out, size_t *count, struct ms_err *err)
{
    struct span_page page = {.spans = out, .limit = query->limit};
    struct timeline timeline = {0};
    struct ms_store_meta meta;

    engine_meta(engine, &meta);
    MS_TRY(timeline_load(&timeline, engine, err));
    MS_TRY(read_page(engine, MAX(query->revision, meta.compact_revision), &page, err));
    for (*count = 0; *count < page.count; (*count)++) {
        struct ms_time_span *span = &out[*count];

        span->first_revision = MAX(span->first_revision, meta.compact_revision);
        if (is_open(span, &timeline, &meta) &&
            meta.revision >= MAX(span->first_revision, query->revision)) {
            span->last_revision = meta.revision;
        } else if (span->last_revision == OPEN_END) {
            break;
        }
    }
    return MS_OK;
}
