/*
 * Tests that reads are authorized with an auth state that is at least as new as their data.
 */
#include "common/auth/state.h"
#include "tests/unit/apid/memory_fixture.h"

static struct ms_auth auth;
static const struct ms_op get_secret = {
    .kind = MS_OP_RANGE, .range = {.key = (const uint8_t *)"secret", .key_bytes = 6}};
static struct store_read_request request;
static bool is_done;
static uint32_t code;

/* Writes only the header record to the memory engine, because apid reads no other record. */
static int put_record(void *ctx, uint32_t id, const uint8_t *data, size_t len_bytes)
{
    static const uint8_t header_name[MS_AUTH_RECORD_NAME_BYTES] = {MS_AUTH_RECORD_TAG};
    MDB_val name = val(header_name, sizeof(header_name));
    MDB_val value = val(data, len_bytes);
    MDB_txn *txn;

    (void)ctx;
    if (id == MS_AUTH_HEADER_ID && memory.env != NULL) {
        cr_assert_eq(mdb_txn_begin(memory.env, NULL, 0, &txn), 0);
        cr_assert_eq(mdb_put(txn, memory.db.records, &name, &value, 0), 0);
        cr_assert_eq(mdb_txn_commit(txn), 0);
    }
    return MS_OK;
}

static int remove_record(void *ctx, uint32_t id)
{
    (void)ctx, (void)id;
    return MS_OK;
}

static void change(enum ms_auth_action action, const char *name, const char *argument)
{
    const struct ms_auth_records records = {.put = put_record, .remove = remove_record};
    const struct ms_auth_change wanted = {
        .action = action,
        .name = {(const uint8_t *)name, strlen(name)},
        .argument = {(const uint8_t *)argument, strlen(argument)}};
    enum ms_result_code outcome;

    cr_assert_eq(ms_auth_apply(&auth, &wanted, auth.index + 1, &records, &outcome), MS_OK);
    cr_assert_eq(outcome, MS_RESULT_OK);
}

static void enable_authentication(void)
{
    ms_auth_init(&auth);
    change(MS_AUTH_ADD_USER, "root", "");
    change(MS_AUTH_GRANT_ROLE, "root", "root");
    change(MS_AUTH_ENABLE, "", "");
}

static void send_auth_state(void)
{
    const struct ms_auth_state state = {.index = auth.index};
    uint8_t *encoded;
    size_t len_bytes;

    cr_assert_eq(ms_auth_encode(&auth, &encoded, &len_bytes), MS_OK);
    fixture_send_ipc(&fixture.storaged, MS_IPC_AUTH_STATE, &state, sizeof(state), encoded,
                     len_bytes);
    free(encoded);
    fixture_run_once();
}

static void on_read(void *ctx, const struct store_result *result)
{
    (void)ctx;
    cr_assert_eq(result->status, STORE_OK);
    cr_assert(result->code == MS_RESULT_OK || result->op == NULL);
    is_done = true;
    code = result->code;
}

static void read_anonymously(void)
{
    is_done = false;
    request = (struct store_read_request){.call = {.done = on_read, .deadline = {.ns = UINT64_MAX}},
                                          .op = &get_secret,
                                          .serializable = true};
    store_read(fixture.apid.store, &request);
    fixture_run_once();
}

static void open_remote_store(void)
{
    fixture.storage = MS_STORAGE_ROCKSDB;
    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_OPENED, &(struct ms_store_opened){0},
                     sizeof(struct ms_store_opened), NULL, 0);
    fixture_run_once();
}

/* Receives STORE_GET and returns its request ID. The message must ask for a key of key_bytes. */
static uint64_t receive_get(size_t key_bytes)
{
    const struct ms_ipc_message message = fixture_message(&fixture.storaged, MS_IPC_STORE_GET);
    struct ms_store_get get;

    cr_assert_eq(message.payload_bytes, key_bytes);
    memcpy(&get, message.body, sizeof(get));
    ms_link_release(&fixture.storaged);
    return get.request;
}

static void send_value(uint64_t id)
{
    const struct ms_store_value value = {.request = id, .mod_revision = 2, .status = MS_OK};

    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_VALUE, &value, sizeof(value), "v", 1);
    fixture_run_once();
}

Test(access, direct_read_waits_for_the_auth_state_of_the_engine, .fini = memory_remove)
{
    memory_create();
    enable_authentication();
    (void)memory_put("secret", "v", 1);
    memory_close_writer();
    fixture_start(FIXTURE_TIMEOUT_MS);
    fixture_open_store(1, 0);
    read_anonymously();
    cr_assert_not(is_done);
    send_auth_state();
    cr_assert(is_done);
    cr_assert_eq(code, MS_RESULT_NO_CREDENTIALS);
}

Test(access, remote_read_is_authorized_when_its_result_arrives)
{
    uint64_t id;

    open_remote_store();
    read_anonymously();
    id = receive_get(get_secret.range.key_bytes);
    enable_authentication();
    send_auth_state();
    send_value(id);
    cr_assert(is_done);
    cr_assert_eq(code, MS_RESULT_NO_CREDENTIALS);
}

Test(access, remote_read_is_not_denied_by_an_outdated_auth_state)
{
    uint64_t id;

    open_remote_store();
    enable_authentication();
    send_auth_state();
    read_anonymously();
    id = receive_get(1);
    change(MS_AUTH_DISABLE, "", "");
    send_auth_state();
    send_value(id);
    cr_assert_not(is_done);
    send_value(receive_get(get_secret.range.key_bytes));
    cr_assert(is_done);
    cr_assert_eq(code, MS_RESULT_OK);
}

Test(access, a_backup_is_authorized_when_its_data_arrives)
{
    struct store_backup backup = {.call = {.done = on_read, .deadline = {.ns = UINT64_MAX}}};
    struct ms_backup_chunk chunk = {.size_bytes = 1};
    struct ms_ipc_message message;
    struct ms_backup_read read;

    open_remote_store();
    store_read_backup(fixture.apid.store, &backup);
    message = fixture_message(&fixture.storaged, MS_IPC_BACKUP_READ);
    memcpy(&read, message.body, sizeof(read));
    chunk.request = read.request;
    enable_authentication();
    send_auth_state();
    fixture_send_ipc(&fixture.storaged, MS_IPC_BACKUP_CHUNK, &chunk, sizeof(chunk), "x", 1);
    fixture_run_once();
    cr_assert(is_done);
    cr_assert_eq(code, MS_RESULT_NO_CREDENTIALS);
    store_end_backup(fixture.apid.store, &backup);
}

Test(access, an_older_auth_state_is_ignored)
{
    open_remote_store();
    enable_authentication();
    send_auth_state();
    ms_auth_fini(&auth);
    ms_auth_init(&auth);
    change(MS_AUTH_ADD_USER, "root", "");
    send_auth_state();
    cr_assert(store_requires_credentials(fixture.apid.store));
}
