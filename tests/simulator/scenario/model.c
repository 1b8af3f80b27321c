#include "tests/simulator/scenario/model.h"

#include <string.h>
#include <sys/param.h>

#include <xxhash.h>

#include "common/read/events.h"
#include "tests/simulator/scenario/task.h"

enum {
    REVISIONS_MAX = 1 << 17,
    WRITES_MAX = 1 << 17,
    LARGE_BYTES = MS_EVENTS_PAGE_BYTES / 4 + 1, /* Two writes of such values exceed a page. */
    CLAIMS_MAX = 1 << 15
};

/* The last name only ends ranges. "0" is the first character after "/". */
static const char *const names[MODEL_KEYS + 1] = {"/~a", "/~b", "/~c", "/~d", "/~e",
                                                  "/~f", "0a",  "0b",  "0c"};

/* All zero if the key does not exist. */
struct state {
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
    int64_t lease;
    uint64_t value_hash;
};

/* One key at one revision. */
static struct cell {
    unsigned excluded; /* The changes that the revision has not made. */
    struct model_witness change_witness;
    struct state state;
    struct model_witness state_witness; /* `what` is NULL while the state is unknown. */
} cells[REVISIONS_MAX][MODEL_KEYS];

static struct claim {
    int64_t lease;
    int64_t revision;
    unsigned keys;
    struct model_witness witness;
} claims[CLAIMS_MAX];
static size_t claim_count;

static struct write {
    int64_t revision; /* 0 until a response has shown its value. */
    bool is_rejected;
} writes[WRITES_MAX];
static uint64_t write_count;
static int64_t newest_revision = 1;

/* ---- keys and values ---- */

struct ms_bytes model_key(unsigned key)
{
    return ms_bytes_of_text(names[key]);
}

unsigned model_find(struct ms_bytes name, struct model_range range, struct model_witness witness)
{
    unsigned key = range.first;

    while (!ms_bytes_equal_text(name, names[key])) {
        check_that(++key < range.end, "a key is outside the range: %.*s in %s of host %d",
                   (int)name.len_bytes, ms_bytes_chars(name), witness.what, witness.host);
    }
    return key;
}

struct model_range model_draw_range(unsigned end, uint64_t *random)
{
    const unsigned first = (unsigned)test_random_below(random, end);

    switch (test_random_below(random, 3)) {
    case 0:
        return (struct model_range){first, first + 1};
    case 1:
        return (struct model_range){first, (unsigned)check_random_between(random, first + 1, end)};
    default:
        return (struct model_range){0, end};
    }
}

struct ms_bytes model_range_end(struct model_range range)
{
    return range.end == range.first + 1 ? (struct ms_bytes){0} : model_key(range.end);
}

uint64_t model_new_write(void)
{
    check_that(write_count < WRITES_MAX, "the model is full");
    return write_count++;
}

struct ms_bytes model_value(uint64_t write, unsigned key)
{
    static uint8_t value[LARGE_BYTES];

    memcpy(value, &write, sizeof(write));
    return ms_bytes_of(value, key < MODEL_SMALL_KEYS ? sizeof(write) : LARGE_BYTES);
}

/* ---- records ---- */

int64_t model_revision(void)
{
    return newest_revision;
}

void model_see_revision(int64_t revision)
{
    check_that(revision >= 0 && revision < REVISIONS_MAX, "the model has no revision %" PRId64,
               revision);
    newest_revision = MAX(newest_revision, revision);
}

[[noreturn]] static void fail(const char *subject, unsigned key, int64_t revision,
                              struct model_witness one, struct model_witness other)
{
    check_fail("two responses disagree about %s: %s at revision %" PRId64
               ": %s of host %d, and %s of host %d",
               subject, names[key], revision, one.what, one.host, other.what, other.host);
}

void model_see_changes(unsigned key, int64_t first, int64_t last, unsigned changes,
                       struct model_witness witness)
{
    const unsigned all = MODEL_UNCHANGED | MODEL_PUT | MODEL_DELETE;

    model_see_revision(last);
    for (int64_t revision = MAX(first, 0); revision <= last; revision++) {
        struct cell *cell = &cells[revision][key];
        const unsigned excluded = cell->excluded | (all & ~changes);

        if (excluded == all) {
            fail("a change", key, revision, cell->change_witness, witness);
        }
        if (excluded != cell->excluded) {
            cell->excluded = excluded;
            cell->change_witness = witness;
        }
    }
}

static void set_state(unsigned key, int64_t revision, struct state state,
                      struct model_witness witness)
{
    struct cell *cell = &cells[revision][key];

    if (cell->state_witness.what == NULL) {
        cell->state = state;
        cell->state_witness = witness;
    } else if (memcmp(&cell->state, &state, sizeof(state)) != 0) {
        fail("a value", key, revision, cell->state_witness, witness);
    }
}

static void see_value(const struct v3_key_value *kv, struct model_witness witness)
{
    uint64_t number = UINT64_MAX;

    if (kv->value.len_bytes >= sizeof(number)) {
        memcpy(&number, kv->value.data, sizeof(number));
    }
    check_that(number < write_count, "nobody has written a value: %s of host %d", witness.what,
               witness.host);
    check_that(writes[number].revision == 0 || writes[number].revision == kv->mod_revision,
               "a write was applied twice: at revisions %" PRId64 " and %" PRId64,
               writes[number].revision, kv->mod_revision);
    writes[number].revision = kv->mod_revision;
}

void model_see_state(unsigned key, int64_t revision, const struct v3_key_value *kv,
                     struct model_witness witness)
{
    struct state state = {0};

    model_see_revision(revision);
    if (kv != NULL) {
        check_that(kv->mod_revision > 0 && kv->mod_revision <= revision,
                   "a value is from the future: %s at revision %" PRId64 ": %s of host %d",
                   names[key], revision, witness.what, witness.host);
        state = (struct state){kv->create_revision, kv->mod_revision, kv->version, kv->lease,
                               XXH3_64bits(kv->value.data, kv->value.len_bytes)};
        see_value(kv, witness);
        model_see_changes(key, kv->mod_revision, kv->mod_revision, MODEL_PUT, witness);
        model_see_changes(key, kv->mod_revision + 1, revision, MODEL_UNCHANGED, witness);
        set_state(key, kv->mod_revision, state, witness);
    }
    set_state(key, revision, state, witness);
}

void model_see_rejection(uint64_t write)
{
    writes[write].is_rejected = true;
}

void model_see_lease(int64_t lease, int64_t revision, unsigned keys, struct model_witness witness)
{
    check_that(claim_count < CLAIMS_MAX, "the model is full");
    model_see_revision(revision);
    claims[claim_count++] = (struct claim){lease, revision, keys, witness};
}

void model_check(void)
{
    for (const struct write *write = writes; write < writes + write_count; write++) {
        check_that(!write->is_rejected || write->revision == 0,
                   "a rejected write was applied: at revision %" PRId64, write->revision);
    }
    for (unsigned key = 0; key < MODEL_KEYS; key++) {
        for (int64_t revision = 1; revision <= newest_revision; revision++) {
            const struct cell *before = &cells[revision - 1][key];

            if (before->state_witness.what != NULL &&
                cells[revision][key].excluded == (MODEL_PUT | MODEL_DELETE)) {
                set_state(key, revision, before->state, before->state_witness);
            }
        }
        for (const struct claim *claim = claims; claim < claims + claim_count; claim++) {
            const struct cell *cell = &cells[claim->revision][key];

            if (cell->state_witness.what != NULL &&
                (cell->state.lease == claim->lease) != ((claim->keys >> key & 1) != 0)) {
                fail("a lease", key, claim->revision, cell->state_witness, claim->witness);
            }
        }
    }
}
