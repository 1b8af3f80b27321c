/*
 * Runs the planner from every state of up to five members. Each step must be safe, the steps must
 * end, and once the faults are over, they must end with the declared membership.
 */
#include "raftd/member/plan.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MEMBERS_MAX 5
#define STEPS_MAX   40

struct world {
    struct member_facts facts;
    struct member_declaration declared;
    member_set all;
};

/* Criterion's assertions are too slow for millions of states. */
#define CHECK(condition)                                                                   \
    do {                                                                                   \
        if (!(condition)) {                                                                \
            cr_assert_fail("%s, from \"%s\" with twist %zu%s", #condition, origin.members, \
                           origin.twist, origin.is_request ? " on request" : "");          \
        }                                                                                  \
    } while (false)

static struct {
    char members[64];
    size_t twist;
    bool is_request;
} origin;

/*
 * Adds a member from a word. Its first letter is the role: a voter, a learner that is promoted
 * automatically, such a learner that has not started (placeholder), or a read replica. That letter
 * is a capital if the member is listed. The second is the condition: working, newly working,
 * recovering, unfit, down, or released (x). A "!" follows if the member is stopping.
 */
static member_set add(struct world *w, const char *word)
{
    struct member_facts *f = &w->facts;
    const member_set member = member_at(f->count++);
    const char role = (char)(word[0] | ' ');

    w->all |= member;
    f->voters |= role == 'v' ? member : 0;
    f->joining |= role == 'l' || role == 'p' ? member : 0;
    f->started |= role != 'p' ? member : 0;
    f->present |= strchr("wnru", word[1]) != NULL ? member : 0;
    f->working |= strchr("wn", word[1]) != NULL ? member : 0;
    f->settled |= word[1] == 'w' ? member : 0;
    f->recovering |= word[1] == 'r' ? member : 0;
    f->caught_up |= word[1] == 'w' && role != 'v' ? member : 0;
    f->steady |= member;
    f->gone |= word[1] == 'd' && role == 'l' ? member : 0;
    f->stopping |= word[2] == '!' ? member : 0;
    f->released |= word[1] == 'x' ? member : 0;
    if (word[0] != role) {
        w->declared.listed |= member;
        w->declared.first = w->declared.size++ == 0 ? member : w->declared.first;
        w->declared.last = member;
    }
    return member;
}

/* Builds a world from words that are separated by spaces. The first member leads. */
static struct world world_of(const char *words)
{
    struct world w = {.facts = {.self = 1, .is_established = true}, .declared.max_learners = 1};

    for (const char *word = words; *word != '\0'; word += strspn(word, " ")) {
        (void)add(&w, word);
        word += strcspn(word, " ");
    }
    return w;
}

static void make_successor(struct world *w, size_t old, member_set successor, bool has_same_url)
{
    const member_set pair = member_at(old) | successor;

    w->facts.successor[old] = successor;
    w->facts.displaced |= has_same_url ? member_at(old) : 0;
    w->declared.listed |= (w->declared.listed & pair) != 0 ? pair : 0;
}

/* Returns a voter that reaches a majority of `usable` voters, or 0. Shares no code with the plan.
 */
static member_set find_leader(const struct member_facts *f, member_set usable)
{
    for (size_t i = 0; i < f->count; i++) {
        int balance = 0;

        for (size_t j = 0; (f->voters & usable & member_at(i)) != 0 && j < f->count; j++) {
            const bool votes =
                (usable >> j & 1) && !(f->cut_off[i] >> j & 1) && !(f->cut_off[j] >> i & 1);

            balance += (f->voters >> j & 1) == 0 ? 0 : votes ? 1 : -1;
        }
        if (balance > 0) {
            return member_at(i);
        }
    }
    return 0;
}

static void make_absent(struct member_facts *f, member_set member)
{
    f->present &= ~member;
    f->working &= ~member;
    f->recovering &= ~member;
}

static void remove_member(struct world *w, member_set member)
{
    struct member_facts *f = &w->facts;
    const member_set successor = f->successor[member_position(member)];

    if ((member & f->displaced) == 0 &&
        (successor & f->working & ((member & f->voters) != 0 ? f->voters : w->all)) == 0) {
        CHECK((member & w->declared.listed) == 0);
        CHECK((member & (f->voters | f->joining)) != 0);
        CHECK(w->declared.is_request || (member & f->present & ~f->stopping) == 0);
    }
    make_absent(f, member);
    w->all &= ~member;
    f->voters &= ~member;
    f->joining &= ~member;
    f->displaced &= ~member;
    f->stopping &= ~member;
    f->successor[member_position(member)] = 0;
    for (size_t i = 0; i < f->count; i++) {
        f->successor[i] &= ~member;
    }
    w->declared.joins_as = w->declared.joins_as == member ? successor : w->declared.joins_as;
}

static void start(struct world *w, member_set members)
{
    struct member_facts *f = &w->facts;

    f->started |= members;
    f->present |= members;
    f->working |= members;
    f->settled |= members;
    f->caught_up |= members & ~f->voters;
    f->recovering &= ~members;
    f->gone &= ~members;
    f->stopping &= ~members;
    f->released &= ~members;
}

static void apply(struct world *w, struct member_step step)
{
    struct member_facts *f = &w->facts;
    struct member_declaration *declared = &w->declared;

    switch (step.kind) {
    case MEMBER_STEP_WAIT:
        break;
    case MEMBER_STEP_RESERVE:
        if (declared->is_request) {
            CHECK(declared->missing-- > 0);
            declared->listed |= add(w, "pd");
        } else {
            declared->joins_as = add(w, "pd");
        }
        break;
    case MEMBER_STEP_ADD:
    case MEMBER_STEP_BIND:
        CHECK(step.member == declared->joins_as && (step.member & (f->started | f->voters)) == 0);
        CHECK((f->joining & f->started & ~f->gone) == 0);
        start(w, step.member != 0 ? step.member : add(w, "Lw"));
        declared->join = MEMBER_JOIN_NONE;
        break;
    case MEMBER_STEP_REPLACE:
        CHECK(step.member == declared->joins_as && (step.member & f->present) == 0);
        CHECK(f->successor[member_position(step.member)] == 0);
        make_successor(w, member_position(step.member), add(w, "pd"), true);
        break;
    case MEMBER_STEP_PROMOTE:
        CHECK((step.member & f->joining & f->working & f->caught_up & ~f->stopping) != 0);
        f->voters |= step.member;
        f->joining &= ~step.member;
        break;
    case MEMBER_STEP_REMOVE:
        remove_member(w, step.member);
        break;
    case MEMBER_STEP_TRANSFER:
        CHECK((step.member & f->voters & f->working & ~f->stopping) != 0);
        f->self = step.member;
        break;
    case MEMBER_STEP_RELEASE:
        CHECK((step.member & f->stopping & ~f->released) != 0);
        f->released |= step.member;
        make_absent(f, step.member);
        break;
    case MEMBER_STEP_TEST:
        f->proven = f->working;
        break;
    }
}

/* Takes steps until the planner waits, and returns that wait. */
static struct member_step run(struct world *w)
{
    struct member_facts *f = &w->facts;

    for (size_t steps = 0;; steps++) {
        const struct member_step step = member_plan(f, &w->declared);
        const bool takes_voter =
            (step.kind == MEMBER_STEP_REMOVE || step.kind == MEMBER_STEP_RELEASE) &&
            (step.member & f->voters & f->working) != 0;
        bool could_write;

        if (step.kind == MEMBER_STEP_WAIT) {
            CHECK(step.reason != MS_WAIT_NONE || (f->stopping & ~f->released) == 0);
            return step;
        }
        CHECK(steps < STEPS_MAX && (step.member & ~w->all) == 0);
        could_write = find_leader(f, f->working) != 0;
        apply(w, step);
        if (step.kind == MEMBER_STEP_RELEASE && step.member == f->voters) {
            continue; /* A single node must be able to stop. */
        }
        CHECK(find_leader(f, f->present) != 0);
        CHECK(!could_write || find_leader(f, f->working) != 0);
        CHECK(!could_write || !takes_voter ||
              find_leader(f, f->working & f->settled & f->proven) != 0);
        f->proven = step.kind == MEMBER_STEP_TEST ? f->proven : 0;
        f->self = (f->self & f->present) != 0 ? f->self : find_leader(f, f->present);
    }
}

/* Ends all faults. The listed nodes run, and the others stop unless a request removes them. */
static void heal(struct world *w)
{
    struct member_facts *f = &w->facts;

    memset(f->cut_off, 0, f->count * sizeof(f->cut_off[0]));
    for (; w->declared.missing > 0; w->declared.missing--) {
        w->declared.listed |= add(w, "lw");
    }
    start(w, w->all & (w->declared.listed | f->present));
    f->gone |= w->all & ~f->present;
    f->stopping |= w->declared.is_request ? 0 : f->present & ~w->declared.listed;
    w->declared.join = MEMBER_JOIN_NONE;
}

static void check(struct world w)
{
    const struct member_facts *f = &w.facts;
    member_set expected;

    if (run(&w).reason == MS_WAIT_NO_QUORUM) {
        return;
    }
    heal(&w);
    expected = (f->voters | f->joining) & w.declared.listed;
    for (size_t i = 0; i < f->count; i++) {
        expected &= f->successor[i] != 0 ? ~member_at(i) : UINT64_MAX;
    }
    if (expected != 0) {
        CHECK(run(&w).reason == MS_WAIT_NONE);
        CHECK(f->voters == expected && f->joining == 0);
    }
}

/* Returns the number of twists: what a world has beyond its members. */
static size_t twist_count(size_t count)
{
    return 2 + 3 * (count + 1) + 3 * count * count;
}

/* Adds a missing node, a joining node, a cut link or a replacement. False if that is impossible. */
static bool add_twist(struct world *w, size_t twist)
{
    struct member_facts *f = &w->facts;
    size_t a;
    size_t b;

    if (twist < 2) {
        w->declared.missing = twist;
        w->declared.size += twist;
        return true;
    }
    twist -= 2;
    a = twist / 3;
    if (a <= f->count) {
        w->declared.join = MEMBER_JOIN + twist % 3;
        w->declared.joins_as = member_at(a) & w->all;
        return !w->declared.is_request;
    }
    b = (a - f->count - 1) % f->count;
    a = (a - f->count - 1) / f->count;
    if (twist % 3 == 0) {
        f->cut_off[a] = member_at(b);
        return a != b && a != 0 && b != 0;
    }
    make_successor(w, a, member_at(b), twist % 3 == 1);
    /* A successor is added with the role that its predecessor has, or is about to get. */
    return a != b && ((f->voters | f->joining) >> a & 1) == ((f->voters | f->joining) >> b & 1);
}

/* The first LEADER_KINDS of these can lead. */
static const char *const kinds[] = {"Vw",  "Vr",  "Vu", "Vw!", "Vr!", "Vu!", "vw", "vr", "vu",
                                    "vw!", "vu!", "Vd", "vd",  "Vx!", "vx!", "Lw", "Lr", "Lu",
                                    "Ld",  "Lw!", "lw", "lw!", "ld",  "Pd",  "rw", "Vn"};
#define LEADER_KINDS 11

/*
 * Checks a world, and all that extend it by members of kind `from` or later. Their order is of no
 * interest. Without MS_LONG, the larger worlds take turns at the twists.
 */
static void enumerate(size_t count, size_t from)
{
    static size_t turn;
    const size_t used_bytes = strlen(origin.members);
    const size_t twists = twist_count(count);
    const bool is_complete = count < 4 || getenv("MS_LONG") != NULL;
    const struct world plain = world_of(origin.members);

    for (size_t i = 0; i < (is_complete ? 2 * twists : 2); i++) {
        struct world w = plain;

        origin.twist = is_complete ? i / 2 : i * (turn / 2 % twists);
        origin.is_request = w.declared.is_request = (is_complete ? i : turn) % 2 != 0;
        if (add_twist(&w, origin.twist)) {
            check(w);
        }
    }
    turn++;
    for (size_t kind = from; count < MEMBERS_MAX && kind < sizeof(kinds) / sizeof(kinds[0]);
         kind++) {
        (void)snprintf(origin.members + used_bytes, sizeof(origin.members) - used_bytes, " %s",
                       kinds[kind]);
        enumerate(count + 1, kind);
    }
}

Test(member_plan, every_step_is_safe_and_the_steps_converge)
{
    for (size_t kind = 0; kind < LEADER_KINDS; kind++) {
        (void)snprintf(origin.members, sizeof(origin.members), "%s", kinds[kind]);
        enumerate(1, 0);
    }
}

/* ---- what the properties leave open ---- */

static void expect(struct world w, member_set voters, member_set released, enum ms_wait reason)
{
    const enum ms_wait found = run(&w).reason;

    cr_assert(w.facts.voters == voters && w.facts.released == released && found == reason,
              "voters %jx, released %jx, reason %d", (uintmax_t)w.facts.voters,
              (uintmax_t)w.facts.released, found);
}

Test(member_plan, stopping_member_learns_what_is_worth_waiting_for)
{
    expect(world_of("Vw!"), 0x1, 0x1, MS_WAIT_NO_QUORUM);
    expect(world_of("Vw Vw! Vw"), 0x7, 0x2, MS_WAIT_NONE);
    expect(world_of("Vw! Vd Vw"), 0x7, 0, MS_WAIT_STOP_QUORUM);
    expect(world_of("Vw Vw! Vu"), 0x7, 0, MS_WAIT_STOP_QUORUM);
    expect(world_of("Vw Vw! Vd"), 0x7, 0, MS_WAIT_STOP_LIST);
    expect(world_of("Vw Vw! Vr"), 0x7, 0, MS_WAIT_STOP_CATCH_UP);
    expect(world_of("Vw! Vw"), 0x3, 0, MS_WAIT_STOP_NOW);
    expect(world_of("Vw Vw!"), 0x3, 0, MS_WAIT_STOP_LIST);
    expect(world_of("Vw! Vw! Vd"), 0x7, 0, MS_WAIT_STOP_NOW);
    expect(world_of("Vw! Vw! Vw!"), 0x7, 0x1, MS_WAIT_STOP_LIST);
}

Test(member_plan, stopping_leader_passes_leadership_to_the_best_voter_that_stays)
{
    struct world w = world_of("Vw! Vw Vw Vd");

    w.facts.rank[0] = w.facts.rank[3] = 2;
    w.facts.rank[2] = 1;
    cr_assert_eq(run(&w).reason, MS_WAIT_STOP_LIST);
    cr_assert_eq(w.facts.self, 0x4);
}

Test(member_plan, two_voters_of_three_nodes_are_no_cluster_of_two)
{
    struct world w = world_of("Vw! Vw");

    w.declared.size = 3;
    w.declared.last = 0;
    expect(w, 0x3, 0, MS_WAIT_STOP_LIST);
    expect(world_of("Vw! Vw pd"), 0x3, 0, MS_WAIT_STOP_QUORUM);
}

Test(member_plan, outdated_file_removes_a_voter_only_to_save_the_quorum)
{
    struct world w = world_of("Vw Vw vw!");

    expect(world_of("Vw vw vw!"), 0x7, 0x4, MS_WAIT_RUNNING);
    expect(world_of("Vw vw! vw!"), 0x1, 0, MS_WAIT_NONE);
    expect(world_of("Vw Vd vw! vw!"), 0xb, 0, MS_WAIT_STOP_LIST);
    expect(world_of("Vw Ld vw!"), 0x1, 0, MS_WAIT_ABSENT);
    w.declared.missing = 1;
    expect(w, 0x7, 0x4, MS_WAIT_MISSING);
}

Test(member_plan, request_changes_nothing_unless_it_can_complete)
{
    struct world w = world_of("Vw Vd vw vw");

    w.declared.is_request = true;
    expect(w, 0xf, 0, MS_WAIT_TOO_FEW);
    w.declared.listed = 0;
    expect(w, 0xf, 0, MS_WAIT_NO_VOTER);
}

Test(member_plan, successor_takes_over_only_after_it_has_worked_for_a_while)
{
    struct world w = world_of("Vw lw");

    make_successor(&w, 0, 0x2, false);
    expect(w, 0x2, 0, MS_WAIT_NONE);
    w.facts.steady = 0x1;
    expect(w, 0x1, 0, MS_WAIT_CATCHING_UP);
    w.facts.working = 0x1;
    expect(w, 0x1, 0, MS_WAIT_UNFIT);
}

Test(member_plan, only_an_empty_node_moves_the_member_with_its_name)
{
    struct world w = world_of("Vw Vw Vw");

    w.declared.namesake = 0x4;
    w.declared.join = MEMBER_JOIN_RESERVE;
    cr_assert_eq(member_plan(&w.facts, &w.declared).reason, MS_WAIT_NAME_IN_USE);
    w.declared.join = MEMBER_JOIN;
    cr_assert_eq(member_plan(&w.facts, &w.declared).kind, MEMBER_STEP_REPLACE);
    make_successor(&w, 2, add(&w, "pd"), false);
    cr_assert_eq(member_plan(&w.facts, &w.declared).reason, MS_WAIT_REPLACED);
}

Test(member_plan, new_leader_releases_and_removes_nobody_on_its_own)
{
    struct world w = world_of("Vw Vw vw!");

    w.facts.is_established = false;
    cr_assert_eq(member_plan(&w.facts, &w.declared).kind, MEMBER_STEP_WAIT);
}
