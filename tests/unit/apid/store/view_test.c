/*
 * Tests direct reads from the memory engine.
 */
#include "apid/store/view.h"

#include <sys/wait.h>
#include <unistd.h>

#include "common/kv/op.h"
#include "tests/unit/apid/memory_fixture.h"

/* A copy of the result of the last read. */
static struct {
    struct ms_op_result op;
    struct ms_kv kv; /* the first returned key; its value is copied to `text` */
    char text[4096];
    char letters[64]; /* the last character of each returned key */
    uint32_t code;
    unsigned count;
} got;

static void on_done(void *ctx, const struct store_result *result)
{
    (void)ctx;
    cr_assert_eq(result->status, STORE_OK);
    got.count++;
    got.code = result->code;
    if (result->op == NULL) {
        return;
    }
    got.op = *result->op;
    memset(got.letters, 0, sizeof(got.letters));
    while (ms_kv_list_next(&got.op.kvs, &got.kv)) {
        got.letters[strlen(got.letters)] = (char)got.kv.key[got.kv.key_bytes - 1];
    }
    got.op = *result->op;
    if (ms_kv_list_next(&got.op.kvs, &got.kv)) {
        cr_assert_lt(got.kv.value_bytes, sizeof(got.text));
        memcpy(got.text, got.kv.value, got.kv.value_bytes);
        got.text[got.kv.value_bytes] = '\0';
    }
}

static void read_op(struct view *view, const struct ms_op *op)
{
    const struct store_read_request req = {.call.done = on_done, .op = op, .wants_revision = true};
    size_t read_bytes = 0;

    got.count = 0;
    cr_assert_eq(view_read(view, &req, &read_bytes), MS_OK);
    cr_assert_eq(got.count, 1);
    cr_assert(read_bytes > 0 || got.code != MS_RESULT_OK);
}

static struct ms_op range_of(const char *key, const char *end)
{
    return (struct ms_op){.kind = MS_OP_RANGE,
                          .range = {.key = (const uint8_t *)key,
                                    .key_bytes = strlen(key),
                                    .end = (const uint8_t *)end,
                                    .end_bytes = strlen(end)}};
}

static void open_view(struct view *view)
{
    struct ms_err err;

    *view = (struct view){0};
    cr_assert_eq(view_open(view, memory.directory, 1, &err), MS_OK, "%s", err.text);
}

Test(view, closed_view_is_unavailable)
{
    const struct ms_op op = range_of("/a", "");
    const struct store_read_request req = {.call.done = on_done, .op = &op};
    struct view view = {0};
    size_t read_bytes = 0;
    struct ms_store_meta meta;

    cr_assert_eq(view_read(&view, &req, &read_bytes), MS_EUNAVAILABLE);
    cr_assert_eq(view_meta(&view, &meta), MS_EUNAVAILABLE);
    cr_assert_eq(got.count, 0);
    view_close(&view);
}

Test(view, missing_store_leaves_the_view_closed)
{
    struct view view = {0};
    struct ms_err err;

    cr_assert_neq(view_open(&view, "/nonexistent/metastore", 1, &err), MS_OK);
    cr_assert_not(view_is_open(&view));
}

Test(view, a_key_comes_with_value_and_revisions)
{
    struct ms_op op = range_of("/a", "");
    struct view view;
    struct ms_store_meta meta;
    uint64_t revision;

    memory_create();
    revision = memory_put("/a", "va\0lue", 6);
    (void)memory_put("/b", "", 0);
    memory_close_writer();
    open_view(&view);
    cr_assert_eq(view_meta(&view, &meta), MS_OK);
    cr_assert_eq(meta.applied, MEMORY_APPLIED);
    read_op(&view, &op);
    cr_assert_eq(got.code, MS_RESULT_OK);
    cr_assert_eq(got.op.keys, 1);
    cr_assert_eq(got.op.revision, revision + 1, "expected the store revision");
    cr_assert_eq(got.kv.mod_revision, revision);
    cr_assert_eq(got.kv.value_bytes, 6);
    cr_assert_arr_eq(got.text, "va\0lue", 6);
    op.get.revision = revision + 2;
    read_op(&view, &op);
    cr_assert_eq(got.code, MS_RESULT_FUTURE_REVISION);
    op = range_of("/c", "");
    read_op(&view, &op);
    cr_assert_eq(got.code, MS_RESULT_OK);
    cr_assert_eq(got.op.keys, 0);
    view_close(&view);
    memory_remove();
}

/* Writes a key from another process, because LMDB cannot open a file twice in one process. */
static void put_from_child(const char *key, const char *value)
{
    const pid_t pid = fork();
    int status = -1;

    if (pid == 0) {
        MDB_txn *txn;

        if (mdb_env_create(&memory.env) != 0 || mdb_env_set_maxdbs(memory.env, MS_MEMDB_DBS) != 0 ||
            mdb_env_open(memory.env, memory.directory, MDB_NOSYNC, 0600) != 0 ||
            mdb_txn_begin(memory.env, NULL, 0, &txn) != 0 ||
            ms_memdb_open_dbs(&memory.db, txn, false, NULL) != MS_OK || mdb_txn_commit(txn) != 0) {
            _exit(1);
        }
        (void)memory_put(key, value, strlen(value));
        _exit(0);
    }
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert_eq(status, 0);
    memory.revision++;
}

Test(view, a_shared_transaction_hides_no_commit)
{
    const struct ms_op op = range_of("/a", "");
    struct ms_store_meta meta;
    struct view view;

    memory_create();
    (void)memory_put("/a", "1", 1);
    memory_close_writer();
    open_view(&view);
    read_op(&view, &op);
    read_op(&view, &op);
    cr_assert_str_eq(got.text, "1");
    cr_assert(view.has_idle_transaction);

    put_from_child("/a", "2");
    read_op(&view, &op);
    cr_assert_str_eq(got.text, "2");
    cr_assert_eq(got.op.revision, memory.revision);

    put_from_child("/b", "3");
    cr_assert_eq(view_meta(&view, &meta), MS_OK);
    cr_assert_eq(meta.revision, memory.revision);

    read_op(&view, &op);
    view_release(&view);
    cr_assert_not(view.has_idle_transaction);
    read_op(&view, &op);
    cr_assert_str_eq(got.text, "2");
    view_close(&view);
    memory_remove();
}

Test(view, range_honors_order_limit_and_flags)
{
    struct ms_op op = range_of("/a", "/c");
    struct view view;
    struct ms_kv kv;

    memory_create();
    (void)memory_put("/a", "1", 1);
    (void)memory_put("/b", "2", 1);
    (void)memory_put("/c", "3", 1);
    memory_close_writer();
    open_view(&view);
    op.get.order = MS_ORDER_DESCEND;
    op.get.limit = 1;
    read_op(&view, &op);
    cr_assert_eq(got.op.keys, 2);
    cr_assert_eq(got.op.flags, MS_OP_RESULT_MORE);
    cr_assert_str_eq(got.text, "2");
    cr_assert_not(ms_kv_list_next(&got.op.kvs, &kv));
    op.flags = MS_OP_COUNT_ONLY;
    read_op(&view, &op);
    cr_assert_eq(got.op.keys, 2);
    cr_assert_eq(got.op.kvs.count, 0);
    op = range_of("/a", "/c");
    op.get.revision = 9;
    read_op(&view, &op);
    cr_assert_eq(got.code, MS_RESULT_FUTURE_REVISION);
    view_close(&view);
    memory_remove();
}

Test(view, range_can_be_read_in_pages)
{
    struct ms_op op = range_of("/a", "/z");
    struct view view;
    uint64_t revision = 0;

    memory_create();
    for (char key[] = "/a"; key[1] <= 'd'; key[1]++) {
        revision = memory_put(key, "v", 1);
    }
    memory_close_writer();
    open_view(&view);
    op.get.page_bytes = 6;
    read_op(&view, &op);
    cr_assert_str_eq(got.letters, "ab");
    cr_assert_eq(got.op.flags, MS_OP_RESULT_MORE);
    cr_assert_eq(got.op.revision, revision);
    op = range_of("/c", "/z");
    op.get.page_bytes = 6;
    read_op(&view, &op);
    cr_assert_str_eq(got.letters, "cd");
    cr_assert_eq(got.op.flags, 0);
    cr_assert_eq(got.op.keys, 2);
    view_close(&view);
    memory_remove();
}

Test(view, reopens_only_when_the_epoch_changes)
{
    const struct ms_op op = range_of("/a", "");
    struct ms_memdb *before;
    char first[256];
    struct view view;
    struct ms_err err;

    memory_create();
    (void)memory_put("/a", "first", 5);
    memory_close_writer();
    open_view(&view);
    before = view.db;
    cr_assert_eq(view_open(&view, memory.directory, 1, &err), MS_OK);
    cr_assert(view.db == before);

    memcpy(first, memory.directory, sizeof(first));
    memory_create();
    (void)memory_put("/a", "second", 6);
    memory_close_writer();
    cr_assert_eq(view_open(&view, memory.directory, 2, &err), MS_OK);
    read_op(&view, &op);
    cr_assert_str_eq(got.text, "second");
    view_close(&view);
    memory_remove();
    memcpy(memory.directory, first, sizeof(first));
    memory_remove();
}

/* Creates a store with one key for each of the letters, and opens it with the given epoch. */
static void open_store_of(struct view *view, const char *letters, uint64_t epoch)
{
    struct ms_err err;

    memory_create();
    for (; *letters != '\0'; letters++) {
        (void)memory_put((const char[]){'/', *letters, '\0'}, "v", 1);
    }
    memory_close_writer();
    cr_assert_eq(view_open(view, memory.directory, epoch, &err), MS_OK, "%s", err.text);
    memory_remove();
}

/*
 * A store is replaced by one that has different keys at the same revision, so cached key counts
 * must not be reused. This can happen when a diverged store is replaced by its repaired copy.
 */
Test(view, counts_of_a_replaced_store_are_forgotten)
{
    struct ms_op op = range_of("/a", "/m");
    struct view view = {0};

    open_store_of(&view, "abcdefgh", 1);
    op.get.limit = 1;
    read_op(&view, &op);
    cr_assert_eq(got.op.keys, 8);
    cr_assert_gt(view.scheduler.counts.used, 0, "the count of the next page must be cached");
    open_store_of(&view, "abcdewxy", 2);
    op = range_of("/b", "/m");
    op.get.limit = 1;
    read_op(&view, &op);
    cr_assert_eq(got.op.keys, 4);
    view_close(&view);
}
