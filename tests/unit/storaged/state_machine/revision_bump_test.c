/*
 * Tests the revision bump, which makes the store's revision jump ahead after a restore.
 */
#include "storaged/state_machine/revision_bump.h"

#include <ctype.h>
#include <sys/param.h>

#include "common/kv/revision_jump.h"
#include "storaged/snapshot/verify.h"
#include "storaged/state_machine/history_size.h"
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
                              const struct revision_bump_record *records, size_t count)
{
    static const struct engine_snapshot_info info = {
        .meta = {.applied = 1, .applied_term = 5, .revision = 100, .compact_revision = 10}};
    struct engine_sink sink;

    fixture_make_dir(machine->dir);
    MUST(kind->create(machine->dir, &machine->engine, err));
    MUST(engine_install_begin(machine->engine, &sink, err));
    for (size_t i = 0; i < count; i++) {
        MUST(sink.record(sink.ctx, records[i].name, records[i].name_bytes, records[i].value,
                         records[i].value_bytes, err));
    }
    MUST(engine_install_finish(machine->engine, &info, err));
    MUST(apply_create(machine->engine, &machine->apply, err));
}

static void machine_init(struct machine *machine, const struct engine_kind *kind)
{
    const struct revision_bump_record record =
        revision_bump_encode(&(struct revision_bump){.last_term = 5});

    machine_init_with(machine, kind, &record, 1);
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
        cr_assert_eq(meta.revision, term * MS_REVISION_CLOCK_PER_MS);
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
    cr_assert_lt(revision_bump_first_term(NOW_MS, 5) * MS_REVISION_CLOCK_PER_MS, UINT64_C(1) << 53);
}

Test(revision_bump, the_jump_passes_a_used_revision_whatever_the_clock_says)
{
    const uint64_t year_ms = UINT64_C(365) * 86400000;
    const uint64_t clocks_ms[] = {1000, NOW_MS - year_ms, NOW_MS, NOW_MS + year_ms};

    for (size_t i = 0; i < 32; i++) {
        const uint64_t highest = i < 16 ? 100 : MS_REVISION_LONG;
        const raft_term earlier = revision_bump_first_term(clocks_ms[i % 4], 5);
        const raft_term by_clock = revision_bump_first_term(clocks_ms[i / 4 % 4], 5);
        const uint64_t used = ms_revision_jump(earlier, highest) + 1000;
        const raft_term term = revision_bump_term_above(by_clock, highest, used);

        cr_assert_gt(ms_revision_jump(term, highest), used, "case %zu", i);
        cr_assert(term == by_clock || ms_revision_jump(by_clock, highest) <= used, "case %zu", i);
    }
    cr_assert_eq(revision_bump_term_above(5, 100, 0), 5);
    cr_assert_eq(revision_bump_term_above(5, 100, MS_REVISION_LONG), 5);
    cr_assert_eq(revision_bump_term_above(5, MS_REVISION_LONG, UINT64_MAX), 5);
}

/* Simulates a machine whose clock is not set. */
Test(revision_bump, a_wrong_clock_causes_a_fixed_bump)
{
    raft_term term = revision_bump_first_term(1000, 5) + 1;
    struct machine m;

    cr_assert_eq(term, 6);
    machine_init(&m, &memory_kind);
    cr_assert_eq(begin_term(&m, term).revision, 100 + MS_REVISION_JUMP_MARGIN);
    machine_fini(&m);
    machine_init(&m, &memory_kind);
    cr_assert_eq(begin_term(&m, UINT64_MAX).revision, 100 + MS_REVISION_JUMP_MARGIN);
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

Test(revision_bump, revisions_have_14_digits_for_decades)
{
    const uint64_t year_2069_ms = UINT64_C(3124224000000);
    const uint64_t first = ms_revision_jump(revision_bump_first_term(NOW_MS, 5), 100);

    cr_assert_lt(ms_revision_jump(revision_bump_first_term(year_2069_ms, 5), first),
                 MS_REVISION_LONG);
}

/* Each backup is restored twice, one second apart. */
Test(revision_bump, revisions_never_go_backwards)
{
    const raft_term term = revision_bump_first_term(NOW_MS, 5);
    const uint64_t backups[] = {100, (term + 60000) * MS_REVISION_CLOCK_PER_MS, MS_REVISION_LONG,
                                (term - 1000) * MS_REVISION_CLOCK_LONG_PER_MS};

    for (size_t i = 0; i < sizeof(backups) / sizeof(backups[0]); i++) {
        const uint64_t first = ms_revision_jump(term, backups[i]);

        cr_assert_gt(first, backups[i] + 1000000);
        cr_assert_geq(ms_revision_jump(term + 1000, backups[i]),
                      first + 1000 * MS_REVISION_CLOCK_PER_MS);
        cr_assert_eq(first < MS_REVISION_LONG, backups[i] < MS_REVISION_LONG);
    }
    cr_assert_eq(ms_revision_jump(term, backups[3]), term * MS_REVISION_CLOCK_LONG_PER_MS);
    cr_assert_gt(ms_revision_jump(term, UINT64_C(1) << 52), UINT64_C(1) << 52);
}

Test(revision_bump, a_backup_that_is_ahead_of_the_clock_is_recognized)
{
    const raft_term now = revision_bump_first_term(NOW_MS, 5);
    const struct {
        struct ms_store_meta backup;
        bool follows_clock;
    } cases[] = {
        {{.applied_term = 5, .revision = 100}, true},
        {{.applied_term = now - 1, .revision = (now - 1) * MS_REVISION_CLOCK_PER_MS}, true},
        {{.applied_term = now - 1, .revision = (now - 1) * MS_REVISION_CLOCK_LONG_PER_MS}, true},
        {{.applied_term = now, .revision = 100}, false},
        {{.applied_term = 5, .revision = now * MS_REVISION_CLOCK_PER_MS}, false},
        {{.applied_term = 5, .revision = now * MS_REVISION_CLOCK_LONG_PER_MS}, false},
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
    const uint64_t minimum = 2 * term * MS_REVISION_CLOCK_PER_MS;
    const struct revision_bump_record record =
        revision_bump_encode(&(struct revision_bump){.last_term = 5, .min_revision = minimum});
    struct machine m;

    machine_init_with(&m, engine_kinds[0], &record, 1);
    cr_assert_gt(begin_term(&m, term).revision, minimum);
    machine_fini(&m);
}

/* ---- unconfirmed entries ---- */

#define STEPS_MAX 16

/*
 * Applies one entry for each character of `script`, at most `batch` of them at a time, and restarts
 * the state machine in between. A lowercase letter puts that key, and an uppercase letter deletes
 * it. '#' compacts all history, and '|' is the first entry of a cluster that was restored later.
 */
static void run_script(struct machine *m, const char *script, size_t batch)
{
    static uint8_t data[STEPS_MAX][MS_COMMAND_HEADER_BYTES + 16];
    static struct apply_result results[STEPS_MAX];
    struct apply_entry entries[STEPS_MAX];
    const size_t count = strlen(script);
    raft_term term = 5;
    size_t result_count;

    for (size_t i = 0; i < count; i++) {
        const uint8_t key = (uint8_t)tolower(script[i]);
        const struct ms_command put = {
            .kind = MS_COMMAND_PUT, .key = &key, .key_bytes = 1, .value = &key, .value_bytes = 1};
        const struct ms_command deletion = {.kind = MS_COMMAND_DELETE, .key = &key, .key_bytes = 1};
        const struct ms_command compact = {.kind = MS_COMMAND_COMPACT, .revision = 100 + i};
        const struct ms_command *command = key == '#'           ? &compact
                                           : islower(script[i]) ? &put
                                                                : &deletion;

        term = key == '|' ? revision_bump_first_term(NOW_MS + 1000 * i, 0) : term;
        ms_command_encode(command, data[i]);
        entries[i] =
            (struct apply_entry){.index = 2 + i,
                                 .term = term,
                                 .type = MS_ENTRY_NORMAL,
                                 .data = data[i],
                                 .len_bytes = key == '|' ? 0 : ms_command_encoded_bytes(command)};
    }
    for (size_t i = 0; i < count; i += batch) {
        MUST(apply_entries(m->apply, entries + i, MIN(batch, count - i), results, &result_count,
                           err));
        apply_destroy(m->apply);
        MUST(apply_create(m->engine, &m->apply, err));
    }
}

/* Returns the revision to which the '|' at `position` of a script jumps. */
static uint64_t jump_at(size_t position)
{
    return revision_bump_first_term(NOW_MS + 1000 * position, 0) * MS_REVISION_CLOCK_PER_MS;
}

static void expect_key(struct machine *m, char key, uint64_t created, uint64_t modified,
                       uint64_t version)
{
    struct ms_kv kv;

    MUST(engine_get(m->engine, (const uint8_t *)&key, 1, 0, &kv, err));
    cr_assert_eq(kv.create_revision, created, "%c: created at %ju", key, kv.create_revision);
    cr_assert_eq(kv.mod_revision, modified, "%c: modified at %ju", key, kv.mod_revision);
    cr_assert_eq(kv.version, version);
    cr_assert(kv.value_bytes == 1 && kv.value[0] == key);
}

/* Removes the compacted history, and checks that the whole state is consistent. */
static void expect_consistent(struct machine *m, uint64_t keys)
{
    static struct engine_snapshot_info info;
    struct content_verifier *verifier;
    struct engine_snapshot *snapshot;
    struct engine_sink sink;

    for (bool more = true; more;) {
        MUST(engine_compact_step(m->engine, 100, &more, err));
    }
    MUST(content_verifier_create(NULL, &verifier, err));
    content_verifier_sink(verifier, &sink);
    MUST(engine_snapshot_begin(m->engine, &snapshot, err));
    engine_snapshot_info(m->engine, snapshot, &info);
    MUST(engine_snapshot_export(m->engine, snapshot, &sink, err));
    MUST(content_verifier_finish(verifier, &info, err));
    engine_snapshot_end(m->engine, snapshot);
    content_verifier_destroy(verifier);
    cr_assert_eq(info.meta.keys, keys);
}

Test(revision_bump, only_keys_of_unconfirmed_entries_get_new_revisions)
{
    /* The first three entries are confirmed. 'X' deletes a key that does not exist. */
    static const char *const scripts[] = {"abcedbeCX|", "abcedbeC#|"};
    const struct revision_bump_record record = revision_bump_encode(
        &(struct revision_bump){.last_term = 5, .confirmed_index = 4, .confirmed_revision = 100});
    const uint64_t first = jump_at(9) + 2;

    for (size_t i = 0; i < 4 * ENGINE_KINDS; i++) {
        struct machine m;

        machine_init_with(&m, engine_kinds[i / 4], &record, 1);
        run_script(&m, scripts[i % 2], i % 4 < 2 ? 1 : STEPS_MAX);
        expect_key(&m, 'a', 101, 101, 1);
        expect_key(&m, 'd', first + 1, first + 1, 1);
        expect_key(&m, 'b', 102, first + 2, 2);
        expect_key(&m, 'e', first, first + 3, 2);
        expect_consistent(&m, 4);
        machine_fini(&m);
    }
}

Test(revision_bump, the_bump_of_an_earlier_restore_is_repeated)
{
    const struct revision_bump earlier = {
        .last_term = 5, .confirmed_index = 2, .confirmed_revision = 100};

    for (size_t i = 0; i < 2 * ENGINE_KINDS; i++) {
        const bool is_first_confirmed = i % 2 == 0;
        const struct revision_bump later = {.last_term = revision_bump_first_term(NOW_MS + 2000, 0),
                                            .follows_another = true,
                                            .confirmed_index = is_first_confirmed ? 5 : 3,
                                            .confirmed_revision = 100};
        const struct revision_bump_record records[] = {revision_bump_encode(&earlier),
                                                       revision_bump_encode(&later)};
        const uint64_t b = (is_first_confirmed ? jump_at(2) : jump_at(5)) + 2;
        const uint64_t d = jump_at(5) + (is_first_confirmed ? 2 : 4);
        struct machine m;

        machine_init_with(&m, engine_kinds[i / 2], records, 2);
        run_script(&m, "ab|cd|", STEPS_MAX);
        expect_key(&m, 'a', 101, 101, 1);
        expect_key(&m, 'b', b, b, 1);
        expect_key(&m, 'c', b + 1, b + 1, 1);
        expect_key(&m, 'd', d, d, 1);
        expect_consistent(&m, 4);
        machine_fini(&m);
    }
}
