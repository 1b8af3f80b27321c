/*
 * Tests gRPC framing, status codes and streams end to end, from an HTTP/2 client to the store and
 * back.
 */
#include "apid/v3/rpc/reply.h"
#include "common/base/be.h"
#include "tests/unit/apid/http/http2_fixture.h"
#include "tests/unit/apid/v3/codec/gzip_fixture.h"

static struct http2_client client;

static void start(const char *body, size_t body_bytes)
{
    fixture.storage = MS_STORAGE_ROCKSDB;
    fixture_start(FIXTURE_TIMEOUT_MS);
    http2_client_start(&client, NULL, 0);
    client.content_type = "application/grpc";
    client.timeout = "5M";
    client.run_server = fixture_run_once;
    client.body = body;
    client.body_bytes = body_bytes;
}

#define START(literal) start((literal), sizeof(literal) - 1)

/* Starts a gRPC call. Each test runs in its own process and makes one call. */
static void call(const char *path)
{
    cr_assert_gt(http2_request(&client, "POST", path, true), 0);
}

/*
 * Like http2_expect(), but for bytes that may include NUL. Unlike that function, does not clear the
 * client's log.
 */
static void expect_bytes(const void *bytes, size_t len_bytes)
{
    const struct ms_instant begun = ms_clock_now();

    while (memmem(client.log, client.log_bytes, bytes, len_bytes) == NULL) {
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        http2_run_once(&client);
    }
}

#define EXPECT(literal) expect_bytes((literal), sizeof(literal) - 1)

/* Receives the next proposed command. *out is valid until the following command arrives. */
static struct ms_op_id expect_command(struct ms_command *out)
{
    const struct ms_instant begun = ms_clock_now();
    struct ms_ipc_message message;
    struct ms_propose propose;

    while (ms_link_receive(&fixture.raftd, &message) == MS_EAGAIN) {
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS, "%s",
                     client.log);
        http2_run_once(&client);
    }
    cr_assert_eq(message.type, MS_IPC_PROPOSE);
    memcpy(&propose, message.body, sizeof(propose));
    cr_assert_eq(ms_command_decode(message.payload, message.payload_bytes, out), MS_OK);
    ms_link_release(&fixture.raftd);
    return propose.id;
}

/* Starts a stream of renewals. None is ever delayed for so long that it is proposed instead. */
static void call_keep_alive(void)
{
    const struct ms_store_opened opened = {.epoch = 1};

    fixture.apid.store->options.election_timeout_ms = 100 * (uint64_t)FIXTURE_TIMEOUT_MS;
    fixture_send_ipc(&fixture.storaged, MS_IPC_STORE_OPENED, &opened, sizeof(opened), NULL, 0);
    call("/etcdserverpb.Lease/LeaseKeepAlive");
}

/* Grants read indexes as raftd, until storaged is asked to renew `lease`. Returns the request id.
 */
static uint64_t expect_renewal(uint64_t lease)
{
    const struct ms_instant begun = ms_clock_now();
    struct ms_ipc_message message;
    struct ms_store_read read;

    for (;;) {
        struct ms_read_ready ready = {0};

        if (ms_link_receive(&fixture.storaged, &message) == MS_OK) {
            if (message.type == MS_IPC_STORE_READ) {
                break;
            }
            ms_link_release(&fixture.storaged);
        }
        cr_assert_lt(ms_clock_elapsed_ms(begun, ms_clock_now()), FIXTURE_TIMEOUT_MS, "%s",
                     client.log);
        if (ms_link_receive(&fixture.raftd, &message) == MS_OK) {
            cr_assert_eq(message.type, MS_IPC_READ_INDEX);
            memcpy(&ready.request, message.body, sizeof(ready.request));
            ms_link_release(&fixture.raftd);
            fixture_send_ipc(&fixture.raftd, MS_IPC_READ_READY, &ready, sizeof(ready), NULL, 0);
        }
        http2_run_once(&client);
    }
    memcpy(&read, message.body, sizeof(read));
    ms_link_release(&fixture.storaged);
    cr_assert_eq(read.leases.kind, MS_LEASE_READ_RENEW);
    cr_assert_eq(read.leases.lease, lease);
    return read.request;
}

static void respond_no_lease(uint64_t request)
{
    const struct ms_lease_info info = {.status = MS_ENOENT, .revision = 7};

    fixture_send_result(request, MS_RESULT_OK, &info, sizeof(info));
}

Test(grpc, unary_response_is_one_message_and_trailers)
{
    START("\0\0\0\0\0");
    fixture_status(1, 1);
    call("/grpc.health.v1.Health/Check");
    EXPECT("[:status=200 ]");
    EXPECT("(\0\0\0\0\2\x08\1)"); /* Field 1 (status) is 1 (SERVING). */
    EXPECT("[grpc-status=0 ]end");
}

Test(grpc, error_is_a_trailers_only_response)
{
    START("\0\0\0\0\0");
    call("/etcdserverpb.KV/Put");
    http2_expect(&client,
                 "[:status=200 grpc-status=3 grpc-message=etcdserver: key is not provided ]end");
}

Test(grpc, unknown_method_is_unimplemented)
{
    START("\0\0\0\0\0");
    call("/etcdserverpb.KV/Nothing");
    http2_expect(&client,
                 "[:status=200 grpc-status=12 grpc-message=unknown service or method ]end");
}

Test(grpc, hasleader_fails_without_a_leader)
{
    START("\0\0\0\0\3\n\1a");
    fixture_status(0, 1);
    client.header = "hasleader";
    client.header_value = "true";
    call("/etcdserverpb.KV/Put");
    http2_expect(&client, "[:status=200 grpc-status=14 grpc-message=etcdserver: no leader ]end");
}

Test(grpc, call_without_hasleader_waits_for_a_leader)
{
    struct ms_command command;

    START("\0\0\0\0\6\n\1a\x12\1b");
    fixture_status(0, 1);
    call("/etcdserverpb.KV/Put");
    fixture_apply(expect_command(&command), MS_RESULT_OK, 7);
    /* The response header has member ID 1 and revision 7. */
    EXPECT("(\0\0\0\0\6\n\4\x10\1\x18\7)");
}

Test(grpc, waiting_write_keeps_its_operation_id)
{
    struct ms_command command;
    struct ms_op_id id;

    START("\0\0\0\0\6\n\1a\x12\1b");
    fixture_status(1, 1);
    call("/etcdserverpb.KV/Put");
    id = expect_command(&command);
    for (int i = 0; i < 2; i++) {
        fixture_reject(id, MS_REJECTED_NO_LEADER);
        cr_assert_eq(expect_command(&command).seq, id.seq);
    }
    fixture_apply(id, MS_RESULT_OK, 7);
    EXPECT("[grpc-status=0 ]end");
}

Test(grpc, write_does_not_wait_if_half_of_the_memory_for_calls_is_used)
{
    struct ms_command command;

    START("\0\0\0\0\6\n\1a\x12\1b");
    fixture_status(0, 1);
    fixture.apid.store->calls_bytes = fixture.apid.store->options.calls_bytes_max / 2 + 1;
    call("/etcdserverpb.KV/Put");
    fixture_reject(expect_command(&command), MS_REJECTED_NO_LEADER);
    http2_expect(&client, "[:status=200 grpc-status=14 grpc-message=etcdserver: no leader ]end");
}

/*
 * A put that only sets a value is proposed as MS_COMMAND_PUT, which has a smaller encoding than a
 * general operation.
 */
Test(grpc, plain_put_uses_the_put_command)
{
    struct ms_command command;

    START("\0\0\0\0\6\n\1a\x12\1b");
    fixture_status(1, 1);
    call("/etcdserverpb.KV/Put");
    (void)expect_command(&command);
    cr_assert_eq(command.kind, MS_COMMAND_PUT);
    cr_assert_eq(command.value_bytes, 1);
    cr_assert_eq(command.value[0], 'b');
}

Test(grpc, a_put_with_a_lease_is_an_operation)
{
    struct ms_command command;

    START("\0\0\0\0\5\n\1a\x18\5");
    fixture_status(1, 1);
    call("/etcdserverpb.KV/Put");
    (void)expect_command(&command);
    cr_assert_eq(command.kind, MS_COMMAND_OP);
}

/* ---- compressed messages --------------------------------------------------------------------- */

static char frames[65536];
static size_t frames_bytes;

/* Appends a compressed gRPC message that holds `count` copies of `text`. */
static void add_compressed(const char *text, size_t text_bytes, size_t count)
{
    char *frame = frames + frames_bytes;
    const size_t compressed_bytes =
        gzip_repeated(text, text_bytes, count, frame + REPLY_FRAME_BYTES,
                      sizeof(frames) - frames_bytes - REPLY_FRAME_BYTES);

    frame[0] = 1;
    ms_be_put_u32((uint8_t *)frame + 1, (uint32_t)compressed_bytes);
    frames_bytes += REPLY_FRAME_BYTES + compressed_bytes;
}

static void start_compressed(const char *encoding)
{
    start(frames, frames_bytes);
    client.header = "grpc-encoding";
    client.header_value = encoding;
}

Test(grpc, messages_may_be_compressed)
{
    struct ms_command command;

    add_compressed("\n\1a\x12\1b", 6, 1);
    start_compressed("gzip");
    fixture_status(1, 1);
    call("/etcdserverpb.KV/Put");
    fixture_apply(expect_command(&command), MS_RESULT_OK, 7);
    EXPECT("[grpc-status=0 ]end");
}

/* One stream renews leases 5, 6 and 7. Only the second request is uncompressed. */
Test(grpc, compressed_and_plain_requests_follow_each_other)
{
    add_compressed("\x08\5", 2, 1);
    memcpy(frames + frames_bytes, "\0\0\0\0\2\x08\6", 7);
    frames_bytes += 7;
    add_compressed("\x08\7", 2, 1);
    start_compressed("gzip");
    call_keep_alive();
    for (uint64_t lease = 5; lease <= 7; lease++) {
        respond_no_lease(expect_renewal(lease));
    }
    EXPECT("[grpc-status=0 ]end");
}

Test(grpc, decompressed_size_is_limited)
{
    add_compressed("0123456789", 10, 1000000);
    start_compressed("gzip");
    call("/etcdserverpb.KV/Put");
    http2_expect(&client, "grpc-status=8 grpc-message=grpc: received message larger than max ]end");
}

Test(grpc, decompression_over_budget_waits_for_the_next_iteration)
{
    add_compressed("\x08\5", 2, 1);
    start_compressed("gzip");
    /*
     * Act as if other calls had already decompressed as much data as one event loop iteration
     * allows.
     */
    fixture.apid.v3.decompressed_in_iteration = SIZE_MAX;
    call_keep_alive();
    respond_no_lease(expect_renewal(5));
    EXPECT("[grpc-status=0 ]end");
    cr_assert_eq(fixture.apid.v3.decompressed_in_iteration, 0);
    cr_assert_eq(fixture.apid.v3.decompressed_bytes, 0);
}

Test(grpc, unknown_encoding_error_lists_supported_encodings)
{
    add_compressed("\n\1a", 3, 1);
    start_compressed("snappy");
    call("/etcdserverpb.KV/Put");
    http2_expect(&client, "grpc-status=12 grpc-message=grpc: Decompressor is not installed for "
                          "this grpc-encoding grpc-accept-encoding=identity,gzip ]end");
}

Test(grpc, compressed_message_requires_grpc_encoding)
{
    add_compressed("\n\1a", 3, 1);
    start_compressed("identity");
    call("/etcdserverpb.KV/Put");
    http2_expect(&client, "grpc-status=13 ");
}

/* ---- malformed requests and streams ---- */

Test(grpc, a_request_that_ends_early_is_an_error)
{
    START("\0\0\0\0\7\n\1a");
    call("/etcdserverpb.KV/Range");
    http2_expect(&client, "grpc-status=13 ");
}

Test(grpc, huge_length_prefix_is_rejected_immediately)
{
    START("\0\xff\xff\xff\xff\n\1a");
    call("/etcdserverpb.Lease/LeaseKeepAlive");
    http2_expect(&client, "grpc-status=8 ");
}

/* The stream's second request arrives in two parts while the first is still in progress. */
Test(grpc, stream_responses_are_in_request_order)
{
    uint64_t first;

    START("\0\0\0\0\2\x08\5\0\0\0\0\2");
    client.body_ends = false;
    call_keep_alive();
    first = expect_renewal(5);
    client.body = "\x08\6";
    client.body_bytes = 2;
    client.body_ends = true;
    (void)nghttp2_session_resume_data(client.session, 1);
    respond_no_lease(first);
    EXPECT("\x10\5)"); /* Field 2 is the lease ID. */
    respond_no_lease(expect_renewal(6));
    EXPECT("\x10\6)");
    EXPECT("[grpc-status=0 ]end");
}

Test(grpc, renewals_are_pipelined_and_responses_stay_in_order)
{
    uint64_t first;

    START("\0\0\0\0\2\x08\5\0\0\0\0\2\x08\6");
    call_keep_alive();
    first = expect_renewal(5);
    respond_no_lease(expect_renewal(6));
    fixture_wait_for(1);
    respond_no_lease(first);
    EXPECT("\x10\6)[grpc-status=0 ]end");
    EXPECT("\x10\5\0");
    cr_assert_eq(fixture.apid.v3.renewals, 0);
}

/*
 * The client sends far more data than the server may buffer for one stream. Flow control slows the
 * client down, and no request is rejected.
 */
Test(grpc, fast_client_is_slowed_by_flow_control)
{
    enum {
        COUNT = 20000,
        BYTES = 64
    };
    static char body[COUNT * BYTES];

    for (size_t i = 0; i < COUNT; i++) {
        /*
         * Each message is a keep-alive request for lease 5, padded with a protobuf field that the
         * server does not know.
         */
        memcpy(body + i * BYTES, "\0\0\0\0\x3b\x08\5\x7a\x37", 9);
    }
    start(body, sizeof(body));
    call_keep_alive();
    for (int i = 0; i < 200; i++) {
        http2_run_once(&client);
    }
    /* The window is the largest body plus 512 KiB, and some requests are already in progress. */
    cr_assert_gt(client.body_bytes, sizeof(body) - FIXTURE_BODY_MAX - 600000);
    for (size_t i = 0; i < COUNT; i++) {
        client.log_bytes = 0;
        respond_no_lease(expect_renewal(5));
    }
    EXPECT("[grpc-status=0 ]end");
}

Test(grpc, partial_stream_message_times_out)
{
    fixture.arrival_timeout_ms = 50;
    START("\0\0\0\0\2\x08");
    client.body_ends = false;
    call("/etcdserverpb.Lease/LeaseKeepAlive");
    EXPECT("reset");
}

Test(grpc, a_stream_ends_at_its_deadline)
{
    START("\0\0\0\0\0");
    client.timeout = "50m";
    call("/grpc.health.v1.Health/Watch");
    EXPECT("grpc-status=4 ");
}

Test(grpc, unread_stream_ends_with_an_error)
{
    nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0};

    fixture.stall_timeout_ms = 50;
    START("\0\0\0\0\0");
    cr_assert_eq(nghttp2_submit_settings(client.session, 0, &window, 1), 0);
    call("/grpc.health.v1.Health/Watch");
    EXPECT("[:status=200 ]");
    while (http_open_exchanges(fixture.apid.http) > 0) {
        http2_run_once(&client);
    }
    window.value = 1000;
    cr_assert_eq(nghttp2_submit_settings(client.session, 0, &window, 1), 0);
    EXPECT("grpc-status=14 grpc-message=etcdserver: the client stopped reading the stream");
}

Test(grpc, stream_reset_ends_the_call)
{
    struct ms_command command;

    START("\0\0\0\0\2\x08\5");
    client.body_ends = false;
    call("/etcdserverpb.Lease/LeaseKeepAlive");
    (void)expect_command(&command);
    cr_assert_eq(nghttp2_submit_rst_stream(client.session, 0, 1, NGHTTP2_CANCEL), 0);
    while (http_open_exchanges(fixture.apid.http) > 0) {
        http2_run_once(&client);
    }
}

/* ---- long-lived streams ---- */

/* Updates the status page to show that there has been no leader for since_ms milliseconds. */
static void lose_leader(uint64_t since_ms)
{
    static struct ms_raft_status status;

    status.leaderless_since_ns = ms_clock_now().ns - since_ms * MS_CLOCK_NS_PER_MS;
    ms_status_page_write(fixture.status_page, &status, true);
}

Test(grpc, health_watch_reports_changes)
{
    static const struct ms_raft_status removed = {.self = 1, .removed = 1};

    START("\0\0\0\0\0");
    fixture_status(1, 1);
    call("/grpc.health.v1.Health/Watch");
    EXPECT("(\0\0\0\0\2\x08\1)"); /* SERVING */
    ms_status_page_write(fixture.status_page, &removed, true);
    EXPECT("(\0\0\0\0\2\x08\2)"); /* NOT_SERVING */
    lose_leader(60000);
    /* Each change of the serving status is reported exactly once. */
    EXPECT("(\0\0\0\0\2\x08\2)(\0\0\0\0\2\x08\1)");
    fixture.apid.v3.is_draining = true;
    EXPECT("[grpc-status=14 grpc-message=etcdserver: server stopped ]end");
}

Test(grpc, an_unknown_service_may_be_watched)
{
    START("\0\0\0\0\3\n\1a");
    fixture_status(1, 1);
    call("/grpc.health.v1.Health/Watch");
    EXPECT("(\0\0\0\0\2\x08\3)");
}

Test(grpc, health_check_of_unknown_service_fails)
{
    START("\0\0\0\0\3\n\1a");
    fixture_status(1, 1);
    call("/grpc.health.v1.Health/Check");
    http2_expect(&client, "[:status=200 grpc-status=5 grpc-message=unknown service ]end");
}

Test(grpc, hasleader_stream_fails_before_its_first_request)
{
    START("");
    lose_leader(2100);
    client.body_ends = false;
    client.header = "hasleader";
    client.header_value = "true";
    call("/etcdserverpb.Watch/Watch");
    EXPECT("grpc-message=etcdserver: no leader");
}

Test(grpc, hasleader_watch_may_start_during_an_election)
{
    START("\0\0\0\0\5\n\3\n\1a");
    lose_leader(0);
    client.body_ends = false;
    client.header = "hasleader";
    client.header_value = "true";
    call("/etcdserverpb.Watch/Watch");
    while (ms_queue_is_empty(&fixture.apid.v3.streams)) {
        http2_run_once(&client);
    }
    lose_leader(60000);
    EXPECT("grpc-message=etcdserver: no leader");
}

/* etcd's client logs in with the metadata of the watch that it resumes. */
Test(grpc, hasleader_login_waits_for_an_election)
{
    START("\0\0\0\0\6\n\1a\x12\1b");
    lose_leader(0);
    client.header = "hasleader";
    client.header_value = "true";
    call("/etcdserverpb.Auth/Authenticate");
    while (http_open_exchanges(fixture.apid.http) == 0) {
        cr_assert_null(memmem(client.log, client.log_bytes, "grpc-status", strlen("grpc-status")));
        http2_run_once(&client);
    }
}

Test(grpc, hasleader_stream_ends_after_prolonged_leader_loss)
{
    START("\0\0\0\0\2\x08\5");
    fixture_status(1, 1);
    client.header = "hasleader";
    client.header_value = "true";
    client.body_ends = false;
    call_keep_alive();
    (void)expect_renewal(5);
    fixture.apid.store->options.election_timeout_ms = 1000;
    lose_leader(60000);
    http2_expect(&client, "[:status=200 grpc-status=14 grpc-message=etcdserver: no leader ]end");
    /* Only the proposal that stands in for the canceled renewal is left. */
    cr_assert_eq(fixture.apid.store->fallback_count, 1);
    cr_assert_eq(fixture.apid.store->deadlines.count, 1);
}

/*
 * Updates the status page to show that the member has no disk space for the entries that the
 * cluster has committed.
 */
static void fill_disk(void)
{
    static const struct ms_raft_status status = {.self = 1, .leader = 2, .lags_without_space = 1};

    ms_status_page_write(fixture.status_page, &status, true);
}

static void await_outage(enum ms_outage outage)
{
    const struct ms_instant start = ms_clock_now();

    while (store_outage(fixture.apid.store) != outage) {
        cr_assert_lt(ms_clock_elapsed_ms(start, ms_clock_now()), FIXTURE_TIMEOUT_MS);
        http2_run_once(&client);
    }
    cr_assert_eq(ms_status_page_outage(fixture.status_page), outage);
}

#define DISK_FULL_END \
    "[:status=200 grpc-status=14 grpc-message=etcdserver: this member is lagging because its disk is full ]end"

Test(grpc, a_watch_survives_a_partition_but_not_a_full_disk)
{
    START("\0\0\0\0\5\n\3\n\1a");
    fixture_status(1, 1);
    client.body_ends = false;
    call("/etcdserverpb.Watch/Watch");
    while (ms_queue_is_empty(&fixture.apid.v3.streams)) {
        http2_run_once(&client);
    }
    lose_leader(60000);
    await_outage(MS_OUTAGE_NO_LEADER);
    cr_assert_not(ms_queue_is_empty(&fixture.apid.v3.streams));
    fill_disk();
    http2_expect(&client, DISK_FULL_END);
}

Test(grpc, a_new_watch_is_rejected_on_a_lagging_member)
{
    START("\0\0\0\0\5\n\3\n\1a");
    fill_disk();
    await_outage(MS_OUTAGE_NO_SPACE);
    call("/etcdserverpb.Watch/Watch");
    http2_expect(&client, DISK_FULL_END);
}

Test(grpc, an_election_cannot_be_observed_on_a_lagging_member)
{
    START("\0\0\0\0\3\n\1a");
    fill_disk();
    await_outage(MS_OUTAGE_NO_SPACE);
    call("/v3electionpb.Election/Observe");
    http2_expect(&client, DISK_FULL_END);
}

Test(grpc, health_watch_reports_an_outage)
{
    START("\0\0\0\0\0");
    fixture_status(1, 1);
    call("/grpc.health.v1.Health/Watch");
    EXPECT("(\0\0\0\0\2\x08\1)"); /* SERVING */
    fill_disk();
    EXPECT("(\0\0\0\0\2\x08\2)"); /* NOT_SERVING */
}

Test(grpc, canceling_a_nonexistent_downgrade_succeeds)
{
    START("\0\0\0\0\2\x08\2"); /* A Downgrade request with the action CANCEL. */
    fixture_status(1, 1);
    call("/etcdserverpb.Maintenance/Downgrade");
    EXPECT("3.6.0)[grpc-status=0 ]end");
}

/* ---- reflection ------------------------------------------------------------------------------ */

Test(grpc, reflection_lists_services_and_reports_unknown_symbols)
{
    /* Request the list of services, then an unknown symbol. */
    START("\0\0\0\0\2\x3a\0\0\0\0\0\3\x22\1x");
    call("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo");
    EXPECT("\n\x0f"
           "etcdserverpb.KV");
    EXPECT("\x08\5\x12\x18"
           "file or symbol not found)");
    EXPECT("[grpc-status=0 ]end");
}

/* ---- snapshots ------------------------------------------------------------------------------- */

static void expect_read(struct ms_backup_read *read, uint64_t offset)
{
    const struct ms_ipc_message message = fixture_message(&fixture.storaged, MS_IPC_BACKUP_READ);

    memcpy(read, message.body, sizeof(*read));
    ms_link_release(&fixture.storaged);
    cr_assert_eq(read->offset, offset);
}

/* Responds to a BACKUP_READ with one chunk of a six-byte backup. */
static void send_chunk(const struct ms_backup_read *read, const char *chunk)
{
    const struct ms_backup_chunk header = {
        .request = read->request, .offset = read->offset, .size_bytes = 6};

    fixture_send_ipc(&fixture.storaged, MS_IPC_BACKUP_CHUNK, &header, sizeof(header), chunk,
                     strlen(chunk));
}

static void start_snapshot(void)
{
    START("\0\0\0\0\0");
    fixture_status(1, 1);
    call("/etcdserverpb.Maintenance/Snapshot");
    http2_run_once(&client);
}

Test(grpc, snapshot_is_streamed_with_its_sha256)
{
    struct ms_backup_read read;

    start_snapshot();
    expect_read(&read, 0);
    send_chunk(&read, "abcd");
    /* The response reports that two bytes of the backup remain to be sent. */
    EXPECT("\x10\2\x1a\4abcd\"\0053.6.0)");
    expect_read(&read, 4);
    send_chunk(&read, "ef");
    EXPECT("\x1a\2ef\"\0053.6.0)");
    EXPECT("\x1a\x20\xbe\xf5\x7e\xc7\xf5\x3a\x6d\x40\xbe\xb6\x40\xa7\x80\xa6\x39\xc8\x3b"
           "\xc2\x9a\xc8\xa9\x81\x6f\x1f\xc6\xc5\xc6\xdc\xd9\x3c\x47\x21"); /* SHA-256 */
    EXPECT("[grpc-status=0 ]end");
    (void)fixture_message(&fixture.storaged, MS_IPC_BACKUP_END);
}

Test(grpc, a_snapshot_that_storaged_cannot_finish_ends_with_an_error)
{
    struct ms_backup_read read;

    start_snapshot();
    expect_read(&read, 0);
    /*
     * storaged dies before sending the first chunk, so apid sends the request again to the next
     * storaged process.
     */
    fixture_link_storaged();
    expect_read(&read, 0);
    send_chunk(&read, "abcd");
    expect_read(&read, 4);
    fixture_link_storaged();
    EXPECT("[grpc-status=14 grpc-message=etcdserver: server stopped ]end");
}

Test(grpc, client_disconnect_ends_the_backup)
{
    struct ms_backup_read read;

    start_snapshot();
    expect_read(&read, 0);
    http2_client_end(&client);
    (void)fixture_message(&fixture.storaged, MS_IPC_BACKUP_END);
    cr_assert_eq(fixture.apid.store->backups_count, 0);
}
