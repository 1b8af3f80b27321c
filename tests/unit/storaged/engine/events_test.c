/*
 * Compares the reader of events with a model, for random filters, pages and compactions on each
 * engine, and counts what it lists and loads.
 */
#include "common/read/events.h"
#include "storaged/engine/memory/private.h"
#include "storaged/engine/source.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"

#define KEYS       1200
#define RANGES_MAX 40

struct change {
    struct model_change is;
    uint32_t sub;
    size_t prev; /* 1 + the index of the key's previous change, or 0 */
};

static struct {
    char dir[256];
    struct engine *engine;
    struct fixture_random random;
    struct fixture_key keys[KEYS];
    size_t newest[KEYS]; /* like change.prev */
    struct change changes[60000];
    size_t count;
    struct ms_store_meta meta;
} world;

static size_t below(size_t bound)
{
    return fixture_below(&world.random, bound);
}

static void begin(const struct engine_kind *kind)
{
    memset(&world, 0, sizeof(world));
    world.random = fixture_random_init(kind->name);
    for (size_t i = 0; i < KEYS; i++) {
        /* Every fourth key of the fixture is very long, so take only a few of those. */
        fixture_key_of(i < 160 ? i : 4 * i, &world.keys[i]);
    }
    fixture_make_dir(world.dir);
    MUST(kind->create(world.dir, &world.engine, err));
    fixture_store_version_3(world.engine);
    engine_meta(world.engine, &world.meta);
}

static void end(void)
{
    engine_close(world.engine);
    fixture_remove_dir(world.dir);
}

static const struct change *live_before(const struct change *change)
{
    const struct change *prev = change->prev != 0 ? &world.changes[change->prev - 1] : NULL;

    return prev != NULL && prev->is.value != 0 ? prev : NULL;
}

static void change_key(size_t key, uint32_t sub)
{
    static uint8_t value[16384];
    struct change *change = &world.changes[world.count++];
    const struct change *old;

    cr_assert_lt(world.count, sizeof(world.changes) / sizeof(world.changes[0]));
    *change = (struct change){
        .is = {.key = key, .revision = world.meta.revision}, .sub = sub, .prev = world.newest[key]};
    world.newest[key] = world.count;
    old = live_before(change);
    if (old == NULL || below(4) != 0) {
        change->is.value = fixture_next(&world.random) | 1;
        change->is.create_revision = old != NULL ? old->is.create_revision : world.meta.revision;
        change->is.version = old != NULL ? old->is.version + 1 : 1;
    }
    world.meta.keys = world.meta.keys + (change->is.value != 0) - (old != NULL);
    MUST(engine_change(
        world.engine,
        &(struct engine_change){.kv = {.key = world.keys[key].data,
                                       .key_bytes = world.keys[key].bytes,
                                       .value = value,
                                       .value_bytes = model_value(change->is.value, value),
                                       .create_revision = change->is.create_revision,
                                       .mod_revision = change->is.revision,
                                       .version = change->is.version},
                                .sub = sub,
                                .tombstone = change->is.value == 0},
        err));
}

/* Commits revisions that each change up to width_max of the keys in [first, first + count). */
static void write_revisions(size_t revisions, size_t width_max, size_t first, size_t count)
{
    for (size_t i = 0; i < revisions; i++) {
        const size_t width = 1 + below(width_max < count ? width_max : count);
        const size_t start = below(count);
        const struct engine_batch_size size = {.operations = width, .bytes = width * 32768};

        MUST(engine_begin(world.engine, &size, err));
        world.meta.revision++;
        for (size_t n = 0; n < width; n++) {
            change_key(first + (start + n) % count, (uint32_t)(2 * n + i % 2));
        }
        world.meta.applied++;
        MUST(engine_commit(world.engine, &world.meta, err));
    }
}

static void compact(uint64_t revision, size_t steps)
{
    bool more = true;

    world.meta.compact_revision = revision;
    MUST(engine_begin(world.engine, &(struct engine_batch_size){.operations = 1}, err));
    MUST(engine_commit(world.engine, &world.meta, err));
    for (size_t i = 0; i < steps && more; i++) {
        MUST(engine_compact_step(world.engine, 200, &more, err));
    }
}

/* ---- reading ---- */

struct replay {
    struct engine_source source; /* first, because the reader's callbacks get its address */
    const struct ms_key_filter *keys;
    struct ms_history_pos from;
    size_t at;
    size_t end;
    size_t loads;
    size_t puts;
    size_t scanned;
};

static unsigned wants_of(const struct replay *replay, const struct change *change)
{
    const struct fixture_key *key = &world.keys[change->is.key];

    return ms_key_filter_wants(replay->keys, ms_bytes_of(key->data, key->bytes));
}

static const struct change *next_wanted(struct replay *replay)
{
    for (; replay->at < replay->end; replay->at++) {
        const struct change *change = &world.changes[replay->at];

        if (change->is.revision >= replay->from.revision &&
            (wants_of(replay, change) & (change->is.value != 0 ? MS_WANT_PUTS : MS_WANT_DELETES))) {
            return change;
        }
    }
    return NULL;
}

static bool is_version(const struct ms_kv *kv, const struct change *change)
{
    static uint8_t value[16384];
    const struct fixture_key *key = &world.keys[change->is.key];
    const size_t value_bytes = model_value(change->is.value, value);

    return ms_key_compare(kv->key, kv->key_bytes, key->data, key->bytes) == 0 &&
           ms_key_compare(kv->value, kv->value_bytes, value, value_bytes) == 0 &&
           kv->mod_revision == change->is.revision && kv->version == change->is.version &&
           kv->create_revision == change->is.create_revision;
}

/* Criterion's assertions are slow, so only a failure reaches one. */
static int on_event(void *ctx, const struct ms_event *event)
{
    struct replay *replay = ctx;
    const struct change *change = next_wanted(replay);
    const struct change *prev = NULL;

    if (change != NULL && (wants_of(replay, change) & MS_WANT_PREV_KV) != 0 &&
        change->is.revision > world.meta.compact_revision) {
        prev = live_before(change);
    }
    if (change == NULL || !is_version(&event->kv, change) || event->kv.sub != change->sub ||
        event->deleted != (change->is.value == 0) || event->has_prev != (prev != NULL) ||
        (prev != NULL && !is_version(&event->prev, prev))) {
        cr_assert_fail("event %ju.%u is not change %zu", (uintmax_t)event->kv.mod_revision,
                       event->kv.sub, replay->at);
    }
    replay->at++;
    replay->puts += !event->deleted;
    return MS_OK;
}

static int count_load(void *ctx, struct ms_kv *kv)
{
    struct replay *replay = ctx;

    replay->loads++;
    return engine_load(replay->source.engine, kv, NULL);
}

/* Reads the first `count` changes from `engine`, and returns the number of rows that it listed. */
static size_t check_replay(struct engine *engine, size_t count, const struct ms_key_filter *keys,
                           uint64_t from)
{
    struct replay replay = {
        .source = {.engine = engine}, .keys = keys, .from = {.revision = from}, .end = count};
    /* apid reads the memory engine without the engine interface. */
    const bool is_mapped = strcmp(engine->ops->name, "memory") == 0 && below(2) == 0;
    struct ms_kv_reader reader = engine_source(&replay.source);
    struct ms_events_page page = {.next = replay.from, .more = true};

    reader.load = count_load;
    if (is_mapped) {
        MUST(memory_begin_read((struct memory_engine *)engine, err));
        reader = ms_kv_reader_from_memdb(((struct memory_engine *)engine)->read);
    }
    while (page.more) {
        const struct ms_events_request request = {.keys = keys, .from = page.next};
        const int rc = ms_events_read(&reader, &request, on_event, &replay, &page);
        const struct change *next = next_wanted(&replay);

        cr_assert_eq(rc, from < world.meta.compact_revision ? MS_ECOMPACTED : MS_OK);
        if (rc != MS_OK) {
            cr_assert_eq(page.compact_revision, world.meta.compact_revision);
            break;
        }
        cr_assert(!page.more || ms_history_precedes(request.from, page.next));
        cr_assert(next == NULL ||
                  (page.more &&
                   !ms_history_precedes((struct ms_history_pos){next->is.revision, next->sub},
                                        page.next)));
        cr_assert_lt(page.scanned, 3 * MS_EVENTS_SCAN_MAX);
        replay.scanned += page.scanned;
    }
    if (is_mapped) {
        memory_end_read((struct memory_engine *)engine);
    }
    cr_assert(is_mapped || replay.loads == replay.puts,
              "only a value that is returned may be loaded");
    return replay.scanned;
}

/* ---- filters ---- */

static struct ms_key_range random_range(uint8_t end[static MS_KEY_BYTES_MAX])
{
    const struct fixture_key *key = &world.keys[below(below(2) == 0 ? 8 : KEYS)];
    struct ms_key_range range = {.key = key->data, .key_bytes = key->bytes, .end = end};

    if (below(2) == 0) {
        range.key_bytes -= below(below(8) == 0 ? key->bytes + 1 : 3);
        range.end_bytes = ms_key_prefix_end(key->data, range.key_bytes, end);
    }
    return range;
}

/* Builds a random filter, and checks it against the ranges that it was built from. */
static void random_filter(struct ms_key_filter *filter)
{
    static uint8_t ends[RANGES_MAX][MS_KEY_BYTES_MAX];
    const size_t count = below(below(3) == 0 ? RANGES_MAX : 4);
    struct ms_key_range ranges[RANGES_MAX];
    struct ms_key_span spans[RANGES_MAX];
    unsigned wants[RANGES_MAX];
    size_t bytes = 0;

    for (size_t i = 0; i < count; i++) {
        ranges[i] = random_range(ends[i]);
        wants[i] = 1 + (unsigned)below(7);
        spans[i] = ms_key_span_of(&ranges[i], wants[i]);
        bytes += 8 + 2 * ranges[i].key_bytes;
    }
    cr_assert_eq(ms_key_filter_build(filter, spans, count), MS_OK);
    cr_assert_leq(filter->encoded_bytes, MS_KEY_FILTER_BYTES_MAX);
    for (size_t n = 0; n < KEYS; n++) {
        const struct fixture_key *key = &world.keys[n];
        const unsigned got = ms_key_filter_wants(filter, ms_bytes_of(key->data, key->bytes));
        unsigned wanted = 0;

        for (size_t i = 0; i < count; i++) {
            wanted |= ms_key_range_has(&ranges[i], key->data, key->bytes) ? wants[i] : 0;
        }
        if ((wanted & ~got) != 0 || (wanted == 0 && got != 0 && bytes <= MS_KEY_FILTER_BYTES_MAX)) {
            cr_assert_fail("key %zu: the filter wants %u instead of %u", n, got, wanted);
        }
    }
}

/* ---- tests ---- */

static void read_randomly(struct engine *engine, size_t count)
{
    const uint64_t oldest = world.meta.compact_revision;
    struct ms_key_filter filter = {0};

    for (int i = 0; i < 6; i++) {
        random_filter(&filter);
        (void)check_replay(engine, count, &filter,
                           below(3) == 0 ? oldest - (oldest > 0 && below(4) == 0)
                                         : oldest + below(world.meta.revision - oldest + 3));
    }
    ms_key_filter_fini(&filter);
}

Test(engine_events, pages_have_exactly_the_wanted_changes)
{
    for (size_t kind = 0; kind < ENGINE_KINDS; kind++) {
        begin(engine_kinds[kind]);
        for (int round = 0; round < 16; round++) {
            const size_t count = world.count;
            struct engine *view =
                engine_needs_ipc_reads(world.engine) ? engine_view_open(world.engine) : NULL;

            write_revisions(below(6), 400, 160, KEYS - 160);
            write_revisions(below(60), 3, 0, 8);
            write_revisions(below(20), 10, 0, KEYS);
            if (view != NULL) {
                read_randomly(view, count);
                engine_close(view);
            }
            if (below(4) == 0) {
                const uint64_t oldest = world.meta.compact_revision;

                compact(oldest + 1 + below((world.meta.revision - oldest) / 2 + 1), below(40));
            }
            read_randomly(world.engine, world.count);
        }
        end();
    }
}

Test(engine_events, a_key_costs_the_same_beside_many_other_changes)
{
    for (size_t kind = 0; kind < ENGINE_KINDS; kind++) {
        struct ms_key_filter filter = {0};
        struct ms_key_span span;
        size_t scanned[2];

        begin(engine_kinds[kind]);
        span = ms_key_span_of(
            &(struct ms_key_range){.key = world.keys[0].data, .key_bytes = world.keys[0].bytes},
            MS_WANT_CHANGES | MS_WANT_PREV_KV);
        cr_assert_eq(ms_key_filter_build(&filter, &span, 1), MS_OK);
        for (int i = 0; i < 100; i++) {
            write_revisions(1, 1, 0, 1);
            write_revisions(1, 40, 160, KEYS - 160);
        }
        for (int i = 0; i < 2; i++) {
            scanned[i] = check_replay(world.engine, world.count, &filter, 1);
            write_revisions(i == 0 ? 50 : 0, 400, 160, KEYS - 160);
        }
        cr_assert_eq(scanned[1], scanned[0]);
        cr_assert_lt(scanned[0], 1000);
        ms_key_filter_fini(&filter);
        end();
    }
}
