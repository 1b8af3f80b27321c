/*
 * Tests the session table. A session stores one client's operation results, so that duplicate
 * operations can be detected. Most tests use a fake engine that stores only metadata records.
 */
#include "storaged/state_machine/sessions.h"
#include "tests/unit/storaged/engine_fixture.h"

/* ---- fake engine ---- */

struct record {
    size_t name_bytes;
    size_t value_bytes;
    uint8_t name[ENGINE_RECORD_NAME_MAX];
    uint8_t value[SESSIONS_VALUE_BYTES];
};

struct fake {
    struct engine base;
    size_t count;
    size_t capacity;
    struct record *records;
};

static struct record *fake_engine_find(struct fake *fake, const uint8_t *name, size_t name_bytes)
{
    for (size_t i = 0; i < fake->count; i++) {
        if (fake->records[i].name_bytes == name_bytes &&
            memcmp(fake->records[i].name, name, name_bytes) == 0) {
            return &fake->records[i];
        }
    }
    return NULL;
}

static int fake_engine_put(struct engine *base, const uint8_t *name, size_t name_bytes,
                           const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    struct fake *fake = (struct fake *)base;
    struct record *record = fake_engine_find(fake, name, name_bytes);

    (void)err;
    cr_assert_leq(value_bytes, sizeof(record->value));
    if (record == NULL) {
        if (fake->count == fake->capacity) {
            fake->capacity = fake->capacity == 0 ? 64 : 2 * fake->capacity;
            fake->records = realloc(fake->records, fake->capacity * sizeof(*fake->records));
            cr_assert_not_null(fake->records);
        }
        record = &fake->records[fake->count++];
        record->name_bytes = name_bytes;
        memcpy(record->name, name, name_bytes);
    }
    record->value_bytes = value_bytes;
    memcpy(record->value, value, value_bytes);
    return MS_OK;
}

static int fake_engine_remove(struct engine *base, const uint8_t *name, size_t name_bytes,
                              struct ms_err *err)
{
    struct fake *fake = (struct fake *)base;
    struct record *record = fake_engine_find(fake, name, name_bytes);

    (void)err;
    if (record != NULL) {
        *record = fake->records[--fake->count];
    }
    return MS_OK;
}

static int fake_engine_records(struct engine *base, const struct engine_record_range *range,
                               int (*visit)(void *ctx, const uint8_t *name, size_t name_bytes,
                                            const uint8_t *value, size_t value_bytes,
                                            struct ms_err *err),
                               void *ctx, struct ms_err *err)
{
    struct fake *fake = (struct fake *)base;
    int rc = MS_OK;

    for (size_t i = 0; i < fake->count && rc == MS_OK; i++) {
        struct record *record = &fake->records[i];

        if (record->name_bytes < range->prefix_bytes ||
            memcmp(record->name, range->from, range->prefix_bytes) != 0) {
            continue;
        }
        rc = visit(ctx, record->name, record->name_bytes, record->value, record->value_bytes, err);
    }
    return rc;
}

static const struct engine_ops fake_engine_ops = {
    .name = "fake",
    .record_put = fake_engine_put,
    .record_remove = fake_engine_remove,
    .records = fake_engine_records,
};

static void fake_engine_init(struct fake *fake)
{
    *fake = (struct fake){.base.ops = &fake_engine_ops};
}

static void fake_engine_fini(struct fake *fake)
{
    free(fake->records);
}

/*
 * Writes the session table to the fake engine's records, and replaces the table with a new one that
 * is loaded from those records.
 */
static void reload(struct sessions **sessions, struct fake *fake)
{
    MUST(sessions_flush(*sessions, &fake->base, err));
    sessions_destroy(*sessions);
    cr_assert_eq(sessions_create(sessions), MS_OK);
    MUST(sessions_load(*sessions, &fake->base, err));
}

/*
 * Generates the encoded response data for the operation with sequence number `seq`, and returns its
 * length. Only every fifth operation has response data.
 */
static size_t body_of(uint64_t seq, uint8_t dst[512])
{
    size_t bytes = seq % 5 == 0 ? 1 + seq % 400 : 0;

    memset(dst, (int)(seq & 0xff), bytes);
    return bytes;
}

/*
 * Records an operation in the session table. A new operation gets a generated outcome. A duplicate
 * keeps the outcome that is already stored.
 */
static void record_entry(struct sessions *sessions, struct fake *fake, struct sessions_entry entry,
                         bool with_body)
{
    uint8_t body[512];
    uint64_t seq = entry.id.seq;

    if (sessions_find(sessions, entry.id, &entry.outcome) == SESSIONS_NEW) {
        entry.outcome = (struct op_outcome){.revision = 1000 + seq, .code = seq % 3};
        entry.body = body;
        entry.body_bytes = with_body ? body_of(seq, body) : 0;
    }
    MUST(sessions_record(sessions, fake == NULL ? NULL : &fake->base, &entry, err));
}

/*
 * Records an operation whose result has no response data. No engine is needed, because nothing is
 * written until the session table is flushed.
 */
static void record(struct sessions *sessions, uint64_t client_id, uint64_t seq, uint64_t ack_seq,
                   raft_index index)
{
    record_entry(
        sessions, NULL,
        (struct sessions_entry){.id = {client_id, seq}, .ack_seq = ack_seq, .log_index = index},
        false);
}

static void expect(const struct sessions *sessions, uint64_t client_id, uint64_t seq,
                   enum sessions_lookup lookup)
{
    struct op_outcome outcome = {0};

    cr_assert_eq(sessions_find(sessions, (struct ms_op_id){client_id, seq}, &outcome), lookup,
                 "client %llu seq %llu", (unsigned long long)client_id, (unsigned long long)seq);
    if (lookup == SESSIONS_DUPLICATE) {
        cr_assert_eq(outcome.revision, 1000 + seq);
        cr_assert_eq(outcome.code, seq % 3);
    }
}

/* ---- tests ---- */

Test(sessions, outcomes_are_kept_until_acknowledged)
{
    struct sessions *sessions = NULL;
    struct fake fake;

    fake_engine_init(&fake);
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    expect(sessions, 5, 1, SESSIONS_NEW);
    for (uint64_t seq = 1; seq <= 200; seq++) {
        record(sessions, 5, seq, 1, seq);
    }
    for (int round = 0; round < 2; round++) {
        expect(sessions, 5, 1, SESSIONS_DUPLICATE);
        expect(sessions, 5, 200, SESSIONS_DUPLICATE);
        expect(sessions, 5, 201, SESSIONS_NEW);
        expect(sessions, 6, 1, SESSIONS_NEW);
        reload(&sessions, &fake);
    }
    /*
     * Each metadata record holds SESSIONS_CHUNK outcomes, so the 200 stored outcomes need 4
     * records.
     */
    cr_assert_eq(fake.count, 4);
    record(sessions, 5, 201, 150, 201);
    for (int round = 0; round < 2; round++) {
        expect(sessions, 5, 149, SESSIONS_FORGOTTEN);
        expect(sessions, 5, 150, SESSIONS_DUPLICATE);
        reload(&sessions, &fake);
    }
    cr_assert_eq(fake.count, 2);
    sessions_destroy(sessions);
    fake_engine_fini(&fake);
}

/*
 * Each operation carries an acknowledgment, which is a sequence number. The client no longer needs
 * the results of operations below that number. The acknowledgment is capped at the operation's own
 * sequence number, so that the operation's own result is kept.
 */
Test(sessions, an_operation_cannot_acknowledge_itself)
{
    struct sessions *sessions = NULL;

    cr_assert_eq(sessions_create(&sessions), MS_OK);
    record(sessions, 5, 10, UINT64_MAX, 1);
    expect(sessions, 5, 10, SESSIONS_DUPLICATE);
    expect(sessions, 5, 9, SESSIONS_FORGOTTEN);
    sessions_destroy(sessions);
}

/*
 * The number of results stored for a client stays bounded, even if the client never acknowledges
 * results or jumps to the highest sequence number.
 */
Test(sessions, outcomes_per_client_are_limited)
{
    const uint64_t span = (uint64_t)SESSIONS_CHUNK * SESSIONS_CHUNKS_MAX;
    struct sessions *sessions = NULL;
    struct fake fake;

    fake_engine_init(&fake);
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    for (uint64_t seq = 1; seq <= 3 * span; seq += SESSIONS_CHUNK / 2) {
        record(sessions, 5, seq, 0, seq);
    }
    MUST(sessions_flush(sessions, &fake.base, err));
    cr_assert_eq(fake.count, SESSIONS_CHUNKS_MAX);
    expect(sessions, 5, 1, SESSIONS_FORGOTTEN);
    reload(&sessions, &fake);
    expect(sessions, 5, 1, SESSIONS_FORGOTTEN);
    record(sessions, 5, UINT64_MAX, 0, 4 * span);
    expect(sessions, 5, UINT64_MAX, SESSIONS_DUPLICATE);
    expect(sessions, 5, 3 * span - SESSIONS_CHUNK, SESSIONS_FORGOTTEN);
    reload(&sessions, &fake);
    cr_assert_eq(fake.count, 1);
    expect(sessions, 5, UINT64_MAX, SESSIONS_DUPLICATE);
    /* A new client starts with a huge sequence number. */
    record(sessions, 6, UINT64_MAX - 1, 0, 4 * span + 1);
    expect(sessions, 6, UINT64_MAX - 1, SESSIONS_DUPLICATE);
    sessions_destroy(sessions);
    fake_engine_fini(&fake);
}

/*
 * When the session table is full, the results of the least recently active client are evicted.
 * Reloading the table does not change which client that is.
 */
Test(sessions, the_number_of_clients_is_limited)
{
    struct sessions *sessions = NULL;
    struct fake fake;
    raft_index index = 0;

    fake_engine_init(&fake);
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    for (uint64_t client_id = 1; client_id <= SESSIONS_MAX; client_id++) {
        record(sessions, client_id, 1, 1, ++index);
    }
    record(sessions, 1, 2, 1, ++index); /* client 2 is now the least recently used */
    reload(&sessions, &fake);
    record(sessions, 100000, 1, 1, ++index);
    cr_assert_eq(sessions_count(sessions), SESSIONS_MAX);
    expect(sessions, 2, 1, SESSIONS_NEW);
    expect(sessions, 1, 1, SESSIONS_DUPLICATE);
    expect(sessions, 3, 1, SESSIONS_DUPLICATE);
    expect(sessions, 100000, 1, SESSIONS_DUPLICATE);
    reload(&sessions, &fake);
    cr_assert_eq(sessions_count(sessions), SESSIONS_MAX);
    cr_assert_eq(fake.count, SESSIONS_MAX);
    expect(sessions, 2, 1, SESSIONS_NEW);
    sessions_destroy(sessions);
    fake_engine_fini(&fake);
}

/*
 * A session table that is often reloaded from its records must behave exactly like a table that
 * stays in memory.
 */
Test(sessions, reloading_preserves_the_table)
{
    struct fixture_random random = fixture_random_init("reloading_preserves_the_table");
    struct sessions *in_memory = NULL;
    struct sessions *reloaded = NULL;
    struct fake fake;
    struct fake other;

    fake_engine_init(&fake);
    fake_engine_init(&other);
    cr_assert_eq(sessions_create(&in_memory), MS_OK);
    cr_assert_eq(sessions_create(&reloaded), MS_OK);
    for (raft_index index = 1; index <= 4000; index++) {
        uint64_t client_id = 1 + fixture_below(&random, SESSIONS_MAX + 20);
        uint64_t seq = 1 + fixture_below(&random, 1 + index / 8);
        uint64_t ack = fixture_below(&random, seq + 2);
        struct op_outcome a = {0};
        struct op_outcome b = {0};
        struct ms_op_id id = {client_id, seq};
        enum sessions_lookup lookup = sessions_find(in_memory, id, &a);

        cr_assert_eq(sessions_find(reloaded, id, &b), lookup);
        cr_assert_eq(a.revision, b.revision);
        cr_assert_eq(a.code, b.code);
        cr_assert_eq(a.flags, b.flags);
        if (lookup != SESSIONS_FORGOTTEN) {
            const struct sessions_entry entry = {.id = id, .ack_seq = ack, .log_index = index};

            record_entry(in_memory, &other, entry, true);
            record_entry(reloaded, &fake, entry, true);
        }
        if (fixture_below(&random, 40) == 0) {
            reload(&reloaded, &fake);
        }
    }
    MUST(sessions_flush(in_memory, &other.base, err));
    MUST(sessions_flush(reloaded, &fake.base, err));
    cr_assert_eq(fake.count, other.count);
    for (size_t i = 0; i < fake.count; i++) {
        const struct record *mine = &fake.records[i];
        const struct record *same = fake_engine_find(&other, mine->name, mine->name_bytes);

        cr_assert_not_null(same);
        cr_assert_eq(memcmp(mine->value, same->value, mine->value_bytes), 0);
    }
    sessions_destroy(in_memory);
    sessions_destroy(reloaded);
    fake_engine_fini(&fake);
    fake_engine_fini(&other);
}

static void expect_load(struct fake *fake, int status)
{
    struct sessions *sessions = NULL;

    cr_assert_eq(sessions_create(&sessions), MS_OK);
    cr_assert_eq(sessions_load(sessions, &fake->base, NULL), status);
    sessions_destroy(sessions);
}

/* Invalid session records are rejected, and records with other tags are ignored. */
Test(sessions, corrupt_records_are_rejected)
{
    struct sessions *sessions = NULL;
    struct fake fake;

    fake_engine_init(&fake);
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    record(sessions, 5, 70, 1, 9);
    MUST(sessions_flush(sessions, &fake.base, err));
    MUST(fake_engine_put(&fake.base, (const uint8_t *)"x", 1, (const uint8_t *)"y", 1, err));
    expect_load(&fake, MS_OK);
    fake.records[0].value[16 + 8 * 6] = 0xff; /* invalid result code */
    expect_load(&fake, MS_ECORRUPT);
    fake.records[0].value[16 + 8 * 6] = 1;
    fake.records[0].value_bytes--;
    expect_load(&fake, MS_ECORRUPT);
    fake.records[0].value_bytes++;
    /*
     * Corrupt the record so that the acknowledged sequence number is far beyond the stored
     * outcomes.
     */
    fake.records[0].value[10] = 1;
    expect_load(&fake, MS_ECORRUPT);
    fake.records[0].value[10] = 0;
    fake.records[0].name_bytes--;
    expect_load(&fake, MS_ECORRUPT);
    sessions_destroy(sessions);
    fake_engine_fini(&fake);
}

static void expect_body(struct sessions *sessions, struct fake *fake, uint64_t client_id,
                        uint64_t seq)
{
    struct ms_result_writer out = {.limit = SESSIONS_BODY_MAX};
    const struct ms_op_id id = {client_id, seq};
    struct op_outcome outcome;
    uint8_t body[512];
    size_t bytes = body_of(seq, body);

    cr_assert_eq(sessions_find(sessions, id, &outcome), SESSIONS_DUPLICATE);
    cr_assert_eq(outcome.flags, OUTCOME_BODY_STORED);
    MUST(sessions_body(&fake->base, id, &out, err));
    cr_assert_eq(out.used, bytes);
    cr_assert_eq(memcmp(out.data, body, bytes), 0);
    ms_result_writer_fini(&out);
}

static size_t count_bodies(const struct fake *fake)
{
    size_t count = 0;

    for (size_t i = 0; i < fake->count; i++) {
        count += fake->records[i].name[0] == ENGINE_RECORD_BODY;
    }
    return count;
}

Test(sessions, bodies_are_kept_as_long_as_their_outcomes)
{
    struct sessions *sessions = NULL;
    struct fake fake;
    struct sessions_entry entry = {.id = {1, 0}, .ack_seq = 1};

    fake_engine_init(&fake);
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    for (entry.id.seq = 5; entry.id.seq <= 3 * SESSIONS_CHUNK; entry.id.seq += 5) {
        entry.log_index++;
        record_entry(sessions, &fake, entry, true);
    }
    reload(&sessions, &fake);
    expect_body(sessions, &fake, 1, 5);
    expect_body(sessions, &fake, 1, 190);
    /* Recording a duplicate operation keeps the response data that was stored for the original. */
    entry.id.seq = 190;
    entry.log_index++;
    record_entry(sessions, &fake, entry, true);
    expect_body(sessions, &fake, 1, 190);
    cr_assert_eq(count_bodies(&fake), 38);
    /*
     * The client acknowledges the results of 2 * SESSIONS_CHUNK operations, which fill two stored
     * records (chunks).
     */
    entry.id.seq = 3 * SESSIONS_CHUNK + 1;
    entry.ack_seq = 2 * SESSIONS_CHUNK;
    entry.log_index++;
    record_entry(sessions, &fake, entry, true);
    cr_assert_eq(count_bodies(&fake), 38 - 127 / 5);
    expect_body(sessions, &fake, 1, 190);
    reload(&sessions, &fake);
    expect_body(sessions, &fake, 1, 190);
    sessions_destroy(sessions);
    fake_engine_fini(&fake);
}

/* The stored response data is limited in size, both per result and in total per client. */
Test(sessions, long_bodies_are_not_kept)
{
    static uint8_t body[SESSIONS_BODY_MAX + 1];
    struct sessions *sessions = NULL;
    struct op_outcome outcome;
    struct engine *engine = NULL;
    char dir[256];
    struct sessions_entry entry = {.id = {1, 1}, .log_index = 1, .body = body};
    const struct engine_batch_size batch_size = {.operations = 1000,
                                                 .bytes = 2 * SESSIONS_BODIES_BYTES_MAX};
    const struct ms_store_meta meta = {.revision = 1, .applied = 1};

    fixture_make_dir(dir);
    MUST(memory_engine_create(dir, FIXTURE_LIMIT_BYTES, &engine, err));
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    MUST(engine_begin(engine, &batch_size, err));
    entry.body_bytes = SESSIONS_BODY_MAX + 1;
    MUST(sessions_record(sessions, engine, &entry, err));
    cr_assert_eq(sessions_find(sessions, entry.id, &outcome), SESSIONS_DUPLICATE);
    cr_assert_eq(outcome.flags, OUTCOME_BODY_OMITTED);
    entry.body_bytes = SESSIONS_BODY_MAX;
    for (size_t i = 0; i < SESSIONS_BODIES_BYTES_MAX / SESSIONS_BODY_MAX; i++) {
        entry.id.seq++;
        MUST(sessions_record(sessions, engine, &entry, err));
        cr_assert_eq(sessions_find(sessions, entry.id, &outcome), SESSIONS_DUPLICATE);
        cr_assert_eq(outcome.flags, OUTCOME_BODY_STORED);
    }
    entry.body_bytes = 1;
    entry.id.seq++;
    MUST(sessions_record(sessions, engine, &entry, err));
    cr_assert_eq(sessions_find(sessions, entry.id, &outcome), SESSIONS_DUPLICATE);
    cr_assert_eq(outcome.flags, OUTCOME_BODY_OMITTED);
    entry.id.client_id++;
    MUST(sessions_record(sessions, engine, &entry, err));
    cr_assert_eq(sessions_find(sessions, entry.id, &outcome), SESSIONS_DUPLICATE);
    cr_assert_eq(outcome.flags, OUTCOME_BODY_STORED);
    MUST(sessions_flush(sessions, engine, err));
    MUST(engine_commit(engine, &meta, err));
    /* Reloading the table restores the total size of the session's stored response data. */
    sessions_destroy(sessions);
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    MUST(sessions_load(sessions, engine, err));
    MUST(engine_begin(engine, &batch_size, err));
    entry.id = (struct ms_op_id){1, 1000};
    MUST(sessions_record(sessions, engine, &entry, err));
    cr_assert_eq(sessions_find(sessions, entry.id, &outcome), SESSIONS_DUPLICATE);
    cr_assert_eq(outcome.flags, OUTCOME_BODY_OMITTED);
    MUST(engine_commit(engine, &meta, err));
    sessions_destroy(sessions);
    engine_close(engine);
    fixture_remove_dir(dir);
}

Test(sessions, body_without_its_outcome_is_corrupt)
{
    struct sessions *sessions = NULL;
    struct fake fake;
    uint8_t name[SESSIONS_NAME_BYTES] = {ENGINE_RECORD_BODY};

    fake_engine_init(&fake);
    MUST(fake_engine_put(&fake.base, name, sizeof(name), name, 1, err));
    cr_assert_eq(sessions_create(&sessions), MS_OK);
    cr_assert_eq(sessions_load(sessions, &fake.base, NULL), MS_ECORRUPT);
    sessions_destroy(sessions);
    fake_engine_fini(&fake);
}
