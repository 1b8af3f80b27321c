/*
 * Tests the revision bump, which makes the store's revision jump ahead after a restore.
 */
#include "storaged/apply/revision_bump.h"

#include "storaged/apply/history_size.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"

#define NOW_MS UINT64_C(1800000000000)

struct machine {
    char dir[256];
    struct engine *engine;
    struct apply *apply;
};

/*
 * Creates the state as it is right after a restore. Entry 1 of term 5 is applied, and a metadata
 * record marks the state as restored.
 */
static void machine_init_with(struct machine *machine, const struct engine_kind *kind,
                              size_t record_bytes, uint64_t min_revision)
{
    static const struct engine_snapshot_info info = {
        .meta = {.applied = 1, .applied_term = 5, .revision = 100, .compact_revision = 10}};
    static const uint8_t name[] = {ENGINE_RECORD_RESTORED};
    uint8_t value[REVISION_BUMP_RECORD_BYTES];
    struct engine_sink sink;

    fixture_make_dir(machine->dir);
    MUST(kind->create(machine->dir, &machine->engine, err));
    MUST(engine_install_begin(machine->engine, &sink, err));
    revision_bump_encode_record(5, min_revision, value);
    MUST(sink.record(sink.ctx, name, sizeof(name), value, record_bytes, err));
    MUST(engine_install_finish(machine->engine, &info, err));
    MUST(apply_create(machine->engine, &machine->apply, err));
}

static void machine_init(struct machine *machine, const struct engine_kind *kind)
{
    machine_init_with(machine, kind, REVISION_BUMP_RECORD_BYTES, 0);
}

static void machine_fini(struct machine *machine)
{
    apply_destroy(machine->apply);
    engine_close(machine->engine);
    fixture_remove_dir(machine->dir);
}

/* Applies the empty entry with which a leader starts its term. */
static struct ms_store_meta begin_term(struct machine *machine, raft_term term)
{
    struct ms_store_meta meta;
    struct apply_entry entry;
    size_t count;

    engine_meta(machine->engine, &meta);
    entry = (struct apply_entry){
        .index = meta.applied + 1, .term = term, .type = MS_ENTRY_NORMAL, .data = NULL};
    MUST(apply_entries(machine->apply, &entry, 1, NULL, &count, err));
    engine_meta(machine->engine, &meta);
    return meta;
}

Test(revision_bump, the_first_entry_after_a_restore_bumps_the_revision)
{
    for (size_t kind = 0; kind < ENGINE_KINDS; kind++) {
        raft_term term = revision_bump_first_term(NOW_MS, 5) + 1;
        struct machine m;
        struct ms_store_meta meta;
        struct ms_kv kv;

        machine_init(&m, engine_kinds[kind]);
        meta = begin_term(&m, 5);
        cr_assert_eq(meta.revision, 100,
                     "an entry from the backup's term must not bump the revision");
        meta = begin_term(&m, term);
        cr_assert_eq(meta.revision, term * REVISION_BUMP_PER_TERM);
        cr_assert_eq(engine_get(m.engine, (const uint8_t *)"k", 1, meta.revision - 1, &kv, NULL),
                     MS_ECOMPACTED,
                     "revisions that the old cluster may have used must be compacted");
        cr_assert_eq(engine_get(m.engine, (const uint8_t *)"k", 1, 101, &kv, NULL), MS_ECOMPACTED);
        /* The revision jumps ahead only once, even across a restart. */
        cr_assert_eq(begin_term(&m, term + 1).revision, meta.revision);
        apply_destroy(m.apply);
        MUST(apply_create(m.engine, &m.apply, err));
        cr_assert_eq(begin_term(&m, term + 9).revision, meta.revision);
        machine_fini(&m);
    }
}

/* A later restore starts above any revision that an earlier restored cluster could have reached. */
Test(revision_bump, later_restores_begin_with_later_revisions)
{
    raft_term first = revision_bump_first_term(NOW_MS, 5);

    cr_assert_gt(first, 5);
    cr_assert_eq(revision_bump_first_term(NOW_MS + 10, 5), first + 10);
    /*
     * After a second restore, the cluster must start at a much higher term than it did after the
     * first restore. This holds even if the clock was set back between the two.
     */
    cr_assert_gt(revision_bump_first_term(NOW_MS, first + 50), first + 50 + 1000000);
    cr_assert_lt(revision_bump_first_term(NOW_MS, 5) * REVISION_BUMP_PER_TERM, UINT64_C(1) << 53);
}

/* Simulates a machine whose clock is not set. */
Test(revision_bump, a_wrong_clock_causes_a_fixed_bump)
{
    raft_term term = revision_bump_first_term(1000, 5) + 1;
    struct machine m;

    cr_assert_eq(term, 6);
    machine_init(&m, &memory_kind);
    cr_assert_eq(begin_term(&m, term).revision, 100 + REVISION_BUMP_FALLBACK);
    machine_fini(&m);
    machine_init(&m, &memory_kind);
    cr_assert_eq(begin_term(&m, UINT64_MAX).revision, 100 + REVISION_BUMP_FALLBACK);
    machine_fini(&m);
}

/*
 * A restore makes the revision jump ahead, which compacts all history. The reported history size
 * must then be 0.
 */
Test(revision_bump, the_bump_resets_the_history_size)
{
    const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};
    struct machine m;

    machine_init(&m, &memory_kind);
    (void)fixture_apply(m.engine, m.apply, &put);
    (void)fixture_apply(m.engine, m.apply, &put);
    cr_assert_gt(apply_history_size(m.apply)->bytes, 0);
    (void)begin_term(&m, revision_bump_first_term(NOW_MS, 5) + 1);
    cr_assert_eq(apply_history_size(m.apply)->bytes, 0);
    apply_destroy(m.apply);
    MUST(apply_create(m.engine, &m.apply, err));
    cr_assert_eq(apply_history_size(m.apply)->bytes, 0, "the reset must be stored");
    machine_fini(&m);
}

Test(revision_bump, a_restore_by_an_old_build_replays_unchanged)
{
    for (size_t kind = 0; kind < ENGINE_KINDS; kind++) {
        struct machine m;

        machine_init_with(&m, engine_kinds[kind], REVISION_BUMP_OLD_RECORD_BYTES, 0);
        cr_assert_eq(begin_term(&m, UINT64_C(220000000000)).revision, UINT64_C(450560000000000));
        machine_fini(&m);
    }
}

Test(revision_bump, revisions_have_14_digits_for_decades)
{
    const uint64_t year_2069_ms = UINT64_C(3124224000000);
    const uint64_t first = revision_bump_next_revision(revision_bump_first_term(NOW_MS, 5), 100);

    cr_assert_lt(revision_bump_next_revision(revision_bump_first_term(year_2069_ms, 5), first),
                 REVISION_BUMP_SHORT_END);
}

/* Each backup is restored twice, one second apart. */
Test(revision_bump, revisions_never_go_backwards)
{
    const raft_term term = revision_bump_first_term(NOW_MS, 5);
    const uint64_t backups[] = {100, (term + 60000) * REVISION_BUMP_PER_TERM,
                                REVISION_BUMP_SHORT_END,
                                (term - 1000) * REVISION_BUMP_LONG_PER_TERM};

    for (size_t i = 0; i < sizeof(backups) / sizeof(backups[0]); i++) {
        const uint64_t first = revision_bump_next_revision(term, backups[i]);

        cr_assert_gt(first, backups[i] + 1000000);
        cr_assert_geq(revision_bump_next_revision(term + 1000, backups[i]),
                      first + 1000 * REVISION_BUMP_PER_TERM);
        cr_assert_eq(first < REVISION_BUMP_SHORT_END, backups[i] < REVISION_BUMP_SHORT_END);
    }
    cr_assert_eq(revision_bump_next_revision(term, backups[3]), term * REVISION_BUMP_LONG_PER_TERM);
    cr_assert_gt(revision_bump_next_revision(term, UINT64_C(1) << 52), UINT64_C(1) << 52);
}

Test(revision_bump, a_backup_that_is_ahead_of_the_clock_is_recognized)
{
    const raft_term now = revision_bump_first_term(NOW_MS, 5);
    const struct {
        struct ms_store_meta backup;
        bool follows_clock;
    } cases[] = {
        {{.applied_term = 5, .revision = 100}, true},
        {{.applied_term = now - 1, .revision = (now - 1) * REVISION_BUMP_PER_TERM}, true},
        {{.applied_term = now - 1, .revision = (now - 1) * REVISION_BUMP_LONG_PER_TERM}, true},
        {{.applied_term = now, .revision = 100}, false},
        {{.applied_term = 5, .revision = now * REVISION_BUMP_PER_TERM}, false},
        {{.applied_term = 5, .revision = now * REVISION_BUMP_LONG_PER_TERM}, false},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert_eq(revision_bump_follows_clock(NOW_MS, &cases[i].backup), cases[i].follows_clock,
                     "case %zu", i);
    }
    cr_assert(!revision_bump_follows_clock(1000, &cases[0].backup));
}

Test(revision_bump, the_bump_exceeds_the_minimum_revision)
{
    const raft_term term = revision_bump_first_term(NOW_MS, 5) + 1;
    const uint64_t minimum = 2 * term * REVISION_BUMP_PER_TERM;
    struct machine m;

    machine_init_with(&m, engine_kinds[0], REVISION_BUMP_RECORD_BYTES, minimum);
    cr_assert_gt(begin_term(&m, term).revision, minimum);
    machine_fini(&m);
}
