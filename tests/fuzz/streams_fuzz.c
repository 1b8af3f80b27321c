/*
 * Fuzzes watch and lease keep-alive streams while keys change. All stream state must be freed when
 * the client disconnects.
 *
 * The first input byte selects the gRPC method. The remaining input is a sequence of steps. Each
 * step has one byte for the action, one byte for the data length, and then the data.
 */
#include <netinet/tcp.h>

#include "apid/watch/private.h"
#include "tests/unit/apid/watch/fixture.h"

#define STEPS_MAX 64

enum step {
    SEND_MESSAGE,
    SEND_BYTES,
    SEND_LAST,
    PUT,
    COMPACT,
    READ,
    STEP_KINDS
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Prints a failed assertion of the fixture. Criterion can report one only to its test runner. */
void criterion_send_assert(struct criterion_assert_stats *stats)
{
    (void)fprintf(stderr, "ERROR: %s:%u: %s (errno %d)\n", stats->file, stats->line, stats->message,
                  errno);
    abort();
}

/*
 * Sends a frame on stream 1 (RFC 9113 4.1). Errors are ignored, because the server may have closed
 * the connection.
 */
static void send_frame(int fd, uint8_t type, uint8_t flags, const void *payload, size_t len_bytes)
{
    uint8_t frame[9 + UINT8_MAX] = {0, 0, (uint8_t)len_bytes, type, flags, 0, 0, 0, 1};

    memcpy(frame + 9, payload, len_bytes);
    (void)send(fd, frame, 9 + len_bytes, MSG_NOSIGNAL);
}

static int begin_call(const char *path)
{
    static const char greeting[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0";
    const struct linger no_time_wait = {.l_onoff = 1};
    const int fd = fixture_connect(fixture.port);
    const int on = 1;
    char header[128];
    const int header_bytes =
        snprintf(header, sizeof(header), "\x83\x86\x01\x01x\x04%c%s\x0f\x10\x10%s",
                 (int)strlen(path), path, "application/grpc");

    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &no_time_wait, sizeof(no_time_wait));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)send(fd, greeting, sizeof(greeting), MSG_NOSIGNAL);
    send_frame(fd, 1, 4, header, (size_t)header_bytes);
    while (http_open_exchanges(fixture.apid.http) == 0) {
        run_iteration();
    }
    return fd;
}

static void take_step(int fd, enum step step, const uint8_t *data, size_t len_bytes)
{
    static const char *const keys[] = {"a", "b", "ba", "c"};
    char responses[4096];

    if (step == SEND_MESSAGE) {
        send_frame(fd, 0, 0, (const uint8_t[]){0, 0, 0, 0, (uint8_t)len_bytes}, 5);
    }
    if (step <= SEND_LAST) {
        send_frame(fd, 0, step == SEND_LAST, data, len_bytes);
    } else if (step == PUT) {
        fake_put(&fake, keys[len_bytes % 4], "value");
    } else if (step == COMPACT) {
        fake.compact_revision = fake.revision;
    } else {
        (void)recv(fd, responses, sizeof(responses), 0);
    }
}

/* Runs one event loop iteration and completes every proposal with "lease not found". */
static void run_and_apply(void)
{
    struct ms_ipc_message message;
    struct ms_propose propose;

    run_iteration();
    while (ms_link_receive(&fixture.raftd, &message) == MS_OK) {
        memcpy(&propose, message.body, sizeof(propose));
        ms_link_release(&fixture.raftd);
        fixture_apply(propose.id, MS_RESULT_LEASE_NOT_FOUND, 1);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct watch_hub *hub;
    size_t at = 1;
    int fd;

    if (size == 0) {
        return 0;
    }
    if (fixture.port == 0) {
        start_with_history();
    }
    fake.count = 0;
    fake.revision = 1;
    fake.compact_revision = 0;
    fixture.apid.store->known_revision = 0;
    fd = begin_call(data[0] % 4 != 0 ? "/etcdserverpb.Watch/Watch"
                                     : "/etcdserverpb.Lease/LeaseKeepAlive");
    for (int i = 0; i < STEPS_MAX && at + 2 <= size && at + 2 + data[at + 1] <= size; i++) {
        take_step(fd, data[at] % STEP_KINDS, data + at + 2, data[at + 1]);
        at += 2u + data[at + 1];
        run_and_apply();
        run_and_apply();
    }
    (void)close(fd);
    do {
        run_and_apply();
    } while (http_connections(fixture.apid.http) > 0);
    pending_count = 0;
    hub = fixture.apid.watches;
    if (hub->stream_count != 0 || hub->bytes != 0 || hub->unsynced_count != 0 ||
        hub->queued_bytes != 0 || fixture.apid.v3.renewals != 0 ||
        fixture.apid.store->deadlines.count != 0) {
        abort();
    }
    return 0;
}
