/*
 * Tests the times of revisions against a model, for every sequence of a few events.
 */
#include "storaged/state_machine/revision_times.h"

#include "storaged/state_machine/private.h"
#include "tests/unit/storaged/op_fixture.h"

enum event {
    WRITE,
    TIMESTAMP,
    CLOCK_SET,
    OLD_RELEASE_TIMESTAMP,
    NEW_TERM,
    OLD_RELEASE_NEW_TERM,
    COMPACTION,
    RESTART,
    EVENTS,
};

struct time_model {
    struct machine *m;
    struct ms_store_meta meta;
    raft_term term;
    uint64_t now_ms; /* the time of the next write, or 0 if it is unknown */
    uint64_t time_ms[4 * EVENTS * EVENTS * EVENTS];
};

static void restart(struct machine *m)
{
    apply_destroy(m->apply);
    MUST(apply_create(m->engine, &m->apply, err));
}

/* Applies a command, or an empty entry if it is NULL, in the model's term. */
static void apply_in_term(struct time_model *model, const struct ms_command *command)
{
    struct apply_entry entry = {.index = ++model->meta.applied, .type = MS_ENTRY_NORMAL};
    struct apply_result result;
    size_t count;

    if (command != NULL) {
        entry = fixture_entry(entry.index, command);
    }
    entry.term = model->term;
    MUST(apply_entries(model->m->apply, &entry, 1, &result, &count, err));
    fixture_free_entry(&entry);
}

/* Forgets the times of the last revisions, as far as they are time_ms, and that of the next. */
static void forget_last(struct time_model *model, uint64_t time_ms)
{
    for (uint64_t at = model->meta.revision; at > 0 && model->time_ms[at] == time_ms; at--) {
        model->time_ms[at] = 0;
    }
    model->now_ms = 0;
}

/* Release 0.3.0 updates only the timeline and the term, so the end of the open span is lost. */
static void apply_as_old_release(struct time_model *model)
{
    struct machine *m = model->m;

    model->meta.applied++;
    model->meta.applied_term = model->term;
    MUST(engine_begin(m->engine, &(struct engine_batch_size){.operations = 1, .bytes = 64}, err));
    MUST(timeline_store(&m->apply->timeline, m->engine, err));
    MUST(engine_commit(m->engine, &model->meta, err));
    restart(m);
    forget_last(model, model->now_ms);
}

static void play(struct time_model *model, enum event event)
{
    static const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};
    /* This clock jumps in both directions. */
    const struct ms_command timestamp = {.kind = MS_COMMAND_TIMESTAMP,
                                         .time_ms = 1000 * (2 + (model->meta.applied ^ 5))};
    const struct ms_command compaction = {.kind = MS_COMMAND_COMPACT,
                                          .revision = model->meta.revision};
    struct machine *m = model->m;

    switch (event) {
    case WRITE:
        apply_in_term(model, &put);
        model->time_ms[model->meta.revision + 1] = model->now_ms;
        break;
    case TIMESTAMP:
        apply_in_term(model, &timestamp);
        apply_in_term(model, NULL); /* A membership change logs one within a term. */
        model->now_ms = timestamp.time_ms;
        break;
    case CLOCK_SET:
        apply_in_term(model, &(struct ms_command){.kind = MS_COMMAND_TIMESTAMP,
                                                  .time_ms = MS_TIME_CLOCK_SET_MS});
        forget_last(model, model->time_ms[model->meta.revision]);
        break;
    case OLD_RELEASE_TIMESTAMP:
        timeline_advance(&m->apply->timeline, model->meta.applied + 1, timestamp.time_ms);
        apply_as_old_release(model);
        break;
    case OLD_RELEASE_NEW_TERM:
        model->term++;
        apply_as_old_release(model);
        break;
    case NEW_TERM:
        model->term++;
        apply_in_term(model, NULL);
        model->now_ms = 0;
        break;
    case COMPACTION:
        apply_in_term(model, &compaction);
        memset(model->time_ms, 0, compaction.revision * sizeof(model->time_ms[0]));
        break;
    case RESTART:
    case EVENTS:
        restart(m);
        break;
    }
    engine_meta(m->engine, &model->meta);
}

static void check(const struct time_model *model)
{
    const uint64_t compacted = model->meta.compact_revision;

    for (uint64_t at = compacted - (compacted > 0); at <= model->meta.revision + 1; at++) {
        const struct ms_time_query query = {.revision = at, .limit = 1};
        struct ms_time_span span = {0};
        size_t count;

        MUST(revision_times_read(model->m->engine, &query, &span, &count, err));
        cr_assert_eq(count == 1 && span.first_revision <= at ? span.time_ms : 0,
                     model->time_ms[at]);
    }
}

static int count_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                        size_t value_bytes, struct ms_err *err)
{
    (void)name_bytes;
    (void)value;
    (void)value_bytes;
    (void)err;
    *(size_t *)ctx += name[0] == ENGINE_RECORD_TIME_SPAN;
    return MS_OK;
}

static void play_all(struct machine *m)
{
    struct time_model model = {.m = m, .term = 1};
    size_t records = 0;

    fixture_store_version_3(m->engine);
    play(&model, RESTART);
    for (int n = 0; n < EVENTS * EVENTS * EVENTS; n++) {
        const enum event events[] = {TIMESTAMP,           WRITE, n % EVENTS, n / EVENTS % EVENTS,
                                     n / EVENTS / EVENTS, WRITE};

        for (size_t i = 0; i < sizeof(events) / sizeof(events[0]); i++) {
            play(&model, events[i]);
            check(&model);
        }
    }
    play(&model, COMPACTION);
    play(&model, TIMESTAMP);
    MUST(engine_records(m->engine, &(struct engine_record_range){0}, count_record, &records, err));
    cr_assert_eq(records, 2, "only the open span and that of the compact revision remain");
}

Test(revision_times, a_time_is_right_or_unknown_and_ends_with_its_history)
{
    for_each_engine(play_all);
}
