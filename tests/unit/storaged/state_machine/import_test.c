/*
 * Tests MS_COMMAND_IMPORT with every engine.
 */
#include "common/kv/import.h"

#include "common/read/count_cache.h"
#include "storaged/engine/source.h"
#include "tests/unit/storaged/op_fixture.h"

#define FLOOR 1000

#define KV(name, created, wanted_version, wanted_lease) \
    {.key = (const uint8_t *)(name),                    \
     .key_bytes = sizeof(name) - 1,                     \
     .create_revision = (created),                      \
     .version = (wanted_version),                       \
     .lease = (wanted_lease)}

static enum ms_result_code apply_body(struct machine *m, const uint8_t *body, const uint8_t *end)
{
    const struct ms_command command = {.id = {CLIENT_ID, ++m->seq},
                                       .ack_seq = 1,
                                       .kind = MS_COMMAND_IMPORT,
                                       .body = body,
                                       .body_bytes = (size_t)(end - body)};

    return fixture_apply(m->engine, m->apply, &command).code;
}

static enum ms_result_code import_keys(struct machine *m, const struct ms_kv *kvs, uint32_t count)
{
    const struct ms_import import = {FLOOR, .key_count = count};
    uint8_t body[256];
    uint8_t *at = ms_import_put_header(&import, body);

    for (uint32_t i = 0; i < count; i++) {
        at = ms_import_put_key(&import, &kvs[i], at);
    }
    return apply_body(m, body, at);
}

#define IMPORT(m, ...)                                    \
    import_keys((m), (const struct ms_kv[]){__VA_ARGS__}, \
                sizeof((const struct ms_kv[]){__VA_ARGS__}) / sizeof(struct ms_kv))

static enum ms_result_code import_lease(struct machine *m, enum ms_import_action action,
                                        uint32_t hold_s)
{
    const struct ms_import_lease lease = {.id = 7, .ttl_s = 5, .hold_s = hold_s, .action = action};
    uint8_t body[256];
    uint8_t *at = ms_import_put_header(&(struct ms_import){FLOOR, .lease_count = 1}, body);

    return apply_body(m, body, ms_import_put_lease(&lease, at));
}

static void prepare(struct machine *m)
{
    const struct ms_command upgrade = {.kind = MS_COMMAND_CLUSTER_VERSION, .cluster_version = 2};

    cr_assert_eq(fixture_apply(m->engine, m->apply, &upgrade).code, MS_RESULT_OK);
}

static void expect_key(struct machine *m, const char *key, uint64_t created, uint64_t version)
{
    struct engine_source source = {.engine = m->engine};
    const struct ms_kv_reader reader = engine_source(&source);
    struct ms_kv kv;

    cr_assert_eq(reader.get(reader.ctx, (const uint8_t *)key, strlen(key), 0, &kv), MS_OK);
    cr_assert_eq(kv.create_revision, created);
    cr_assert_eq(kv.version, version);
    cr_assert_gt(kv.mod_revision, FLOOR);
}

static void run_keys(struct machine *m)
{
    const struct ms_key_range range = KEYS("a", "z");
    const struct ms_range_count earlier = {.revision = FLOOR + 1, .keys = 2};
    struct engine_source source = {.engine = m->engine};
    const struct ms_kv_reader reader = engine_source(&source);
    struct ms_store_meta meta;
    uint64_t keys;

    prepare(m);
    cr_assert_eq(IMPORT(m, KV("a", 9, 3, 0), KV("b", 4, 1, 0), KV("c", 0, 0, 0)), MS_RESULT_OK);
    cr_assert_eq(
        IMPORT(m, KV("a", 0, 0, 0), KV("b", 20, 1, 0), KV("c", 21, 2, 0), KV("d", 22, 1, 0)),
        MS_RESULT_OK);
    cr_assert_eq(IMPORT(m, KV("absent", 0, 0, 0)), MS_RESULT_OK);
    engine_meta(m->engine, &meta);
    cr_assert(meta.revision == FLOOR + 2 && meta.compact_revision == FLOOR && meta.keys == 3);
    expect_key(m, "b", 20, 2);
    expect_key(m, "c", 21, 2);
    cr_assert_eq(ms_range_count_at(&reader, &range, &earlier, FLOOR + 2, &keys), MS_OK);
    cr_assert_eq(keys, 3);

    cr_assert_eq(IMPORT(m, KV("b", 1, 1, 0), KV("a", 1, 1, 0)), MS_RESULT_INVALID);
    cr_assert_eq(IMPORT(m, KV("a", 1, 1, 0), KV("a", 1, 2, 0)), MS_RESULT_INVALID);
    cr_assert_eq(IMPORT(m, KV("a", FLOOR, 1, 0)), MS_RESULT_INVALID);
    cr_assert_eq(IMPORT(m, KV("a", 1, 1, 0), KV("b", 1, 1, 7)), MS_RESULT_LEASE_NOT_FOUND);
    cr_assert_eq(revision_of(m), FLOOR + 2);
}

Test(apply_import, keys_keep_their_create_revisions_above_a_compacted_floor)
{
    for_each_engine(run_keys);
}

static void run_leases(struct machine *m)
{
    const struct lease *lease;

    prepare(m);
    cr_assert_eq(import_lease(m, MS_IMPORT_RENEW, 60), MS_RESULT_LEASE_NOT_FOUND);
    cr_assert_eq(import_lease(m, MS_IMPORT_GRANT, 60), MS_RESULT_OK);
    cr_assert_eq(IMPORT(m, KV("a", 9, 3, 7)), MS_RESULT_OK);
    cr_assert_eq(import_lease(m, MS_IMPORT_REMOVE, 0), MS_RESULT_OK);
    machine_reopen(m);
    lease = lease_table_find(apply_leases(m->apply), 7);
    cr_assert(lease != NULL && lease->ttl_s == 5 && lease->remaining_s == 60);
    cr_assert_eq(import_lease(m, MS_IMPORT_RENEW, 0), MS_RESULT_OK);
    cr_assert_eq(lease->remaining_s, 0);
    cr_assert_eq(IMPORT(m, KV("a", 0, 0, 0)), MS_RESULT_OK);
    cr_assert_eq(import_lease(m, MS_IMPORT_REMOVE, 0), MS_RESULT_OK);
    cr_assert_null(lease_table_find(apply_leases(m->apply), 7));
}

Test(apply_import, a_lease_is_held_beyond_its_ttl_and_removed_only_without_keys)
{
    for_each_engine(run_leases);
}

static enum ms_result_code import_floor(struct machine *m, uint64_t floor)
{
    uint8_t body[MS_IMPORT_HEADER_BYTES];

    return apply_body(m, body, ms_import_put_header(&(struct ms_import){.floor = floor}, body));
}

static void run_highest_floor(struct machine *m)
{
    prepare(m);
    cr_assert_eq(import_floor(m, (UINT64_C(1) << 56) - 1), MS_RESULT_INVALID);
    cr_assert_eq(import_floor(m, MS_IMPORT_NUMBER_MAX + 1), MS_RESULT_INVALID);
    cr_assert_eq(import_floor(m, MS_IMPORT_NUMBER_MAX), MS_RESULT_OK);
    cr_assert_eq(IMPORT(m, KV("a", 9, 3, 0)), MS_RESULT_OK);
    machine_reopen(m);
    cr_assert_gt(revision_of(m), MS_IMPORT_NUMBER_MAX);
}

Test(apply_import, a_floor_is_limited_so_that_writes_can_continue)
{
    for_each_engine(run_highest_floor);
}
