/*
 * Tests how apid treats tokens and open watches when its copy of the users and roles changes.
 */
#include "apid/auth/token.h"
#include "tests/unit/apid/watch/fixture.h"
#include "tests/unit/common/auth/fixture.h"

#define CLUSTER_ID 42

static uint8_t secret_key[crypto_sign_SECRETKEYBYTES];

static void send_auth_state(void)
{
    uint8_t *encoded;
    size_t len_bytes;

    cr_assert_eq(ms_auth_encode(&auth, &encoded, &len_bytes), MS_OK);
    cr_assert(access_on_state(fixture.apid.store, encoded, len_bytes));
    free(encoded);
}

/* Makes the node the only voter, or a follower that has no leader. */
static void set_leader(bool is_leader)
{
    static struct ms_raft_status status;

    status.self = 1;
    status.cluster_id = CLUSTER_ID;
    status.leader = is_leader;
    status.sole_voter = is_leader;
    ms_status_page_write(fixture.status_page, &status, true);
}

static void set_up(void)
{
    uint8_t public_key[crypto_sign_PUBLICKEYBYTES];

    start_with_history();
    set_leader(true);
    fixture_init();
    cr_assert_eq(crypto_sign_keypair(public_key, secret_key), 0);
    cr_assert_eq(apply_change(&(struct ms_auth_change){.action = MS_AUTH_ADD_TOKEN_KEY,
                                                       .name = {public_key, sizeof(public_key)}}),
                 MS_RESULT_OK);
    fixture_run_once();
}

TestSuite(auth, .init = set_up, .fini = fixture_fini, .timeout = 120);

/* Starts a request that needs root but not the store, with a token that `key` has signed. */
static int begin_request(const uint8_t key[crypto_sign_SECRETKEYBYTES])
{
    const struct token_claims claims = {
        .cluster_id = CLUSTER_ID,
        .key_id = (uint32_t)ms_auth_all(&auth, MS_AUTH_ADD_TOKEN_KEY).items[0]->node.id,
        .user = id_of("root"),
        .expires_ms = UINT64_MAX};
    const int fd = fixture_connect(fixture.port);
    char token[TOKEN_TEXT_BYTES];

    token_sign(&claims, key, token);
    fixture_send(fd, "POST /v3/maintenance/defragment HTTP/1.1\r\nHost: x\r\ntoken: ");
    fixture_send(fd, token);
    fixture_send(fd, "\r\nContent-Length: 2\r\n\r\n{}");
    return fd;
}

/* Acts as storaged for the read with which apid updates its auth state, until apid responds. */
static void expect_response(int fd, const char *start)
{
    struct ms_ipc_message message;
    char byte;

    while (recv(fd, &byte, 1, MSG_PEEK) != 1) {
        fixture_run_once();
        if (ms_link_receive(&fixture.storaged, &message) == MS_OK) {
            struct ms_store_value value = {.status = MS_ENOENT};
            struct ms_store_get get;

            cr_assert_eq(message.type, MS_IPC_STORE_GET);
            memcpy(&get, message.body, sizeof(get));
            ms_link_release(&fixture.storaged);
            value.request = get.request;
            fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_VALUE, &value, sizeof(value), NULL, 0);
        }
    }
    fixture_expect_start(fixture_receive(fd, false), start);
    (void)close(fd);
}

Test(auth, token_must_be_signed_by_the_key_that_it_names)
{
    uint8_t other_public_key[crypto_sign_PUBLICKEYBYTES];
    uint8_t other_key[crypto_sign_SECRETKEYBYTES];

    send_auth_state();
    cr_assert_eq(crypto_sign_keypair(other_public_key, other_key), 0);
    expect_response(begin_request(secret_key), "HTTP/1.1 200");
    expect_response(begin_request(other_key), "HTTP/1.1 401");
}

Test(auth, unknown_token_waits_for_the_end_of_an_election)
{
    int fd;

    set_leader(false);
    fd = begin_request(secret_key);
    (void)fixture_message(&fixture.raftd, MS_IPC_READ_INDEX);
    (void)close(fd);
}

static void on_ready(void *ctx)
{
    (void)ctx;
}

static void on_denied(void *ctx, int64_t id, const struct store_result *denial)
{
    (void)id;
    *(uint32_t *)ctx = denial->code;
}

static size_t unsent(const void *ctx)
{
    (void)ctx;
    return 0;
}

Test(auth, watch_is_authorized_again_when_the_roles_change)
{
    static const struct watch_calls calls = {
        .on_ready = on_ready, .on_denied = on_denied, .unsent = unsent};
    const struct watch_request request = {.range = {.key = (const uint8_t *)"k", .key_bytes = 1},
                                          .from = 2};
    uint32_t code = MS_RESULT_OK;
    struct watch_stream stream = {.calls = &calls, .ctx = &code, .user = id_of("alice")};
    int64_t id;

    cr_assert_eq(change(MS_AUTH_GRANT_ROLE, "alice", "root"), MS_RESULT_OK);
    send_auth_state();
    run_iteration();
    watch_stream_init(fixture.apid.watches, &stream);
    watch_wait(&stream);
    while (!watch_is_ready(fixture.apid.watches)) {
        run_iteration();
    }
    cr_assert_eq(watch_add(&stream, &request, &id), MS_OK);
    run_iteration();
    cr_assert_eq(code, MS_RESULT_OK);
    cr_assert_eq(change(MS_AUTH_REVOKE_ROLE, "alice", "root"), MS_RESULT_OK);
    send_auth_state();
    run_iteration();
    cr_assert_eq(code, MS_RESULT_PERMISSION_DENIED);

    /* A watch that is added after the change is checked too. */
    code = MS_RESULT_OK;
    cr_assert_eq(watch_add(&stream, &request, &id), MS_OK);
    run_iteration();
    cr_assert_eq(code, MS_RESULT_PERMISSION_DENIED);
    watch_stream_fini(&stream);
}
