/*
 * Tests with hostile HTTP/2 clients. The attacking connection is allowed to fail. However, all
 * workers must keep running, memory must stay bounded, and other clients must be served.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/system/fixture.h"

/*
 * Limit on apid's peak memory. Without its protections, apid would use hundreds of megabytes in
 * these tests.
 */
#define MEMORY_MAX_KB (100 << 10)

/*
 * Additional memory that apid is allowed to use for responses that clients have not read. Streaming
 * responses are limited to half of this amount.
 */
#define RESPONSES_MAX_KB (256 << 10)

SYSTEM_SUITE(http2);

/* Frame types and flags (RFC 9113, section 6). */
enum {
    DATA = 0,
    HEADERS = 1,
    RST_STREAM = 3,
    SETTINGS = 4,
    PING = 6,
    GOAWAY = 7,
    WINDOW_UPDATE = 8,
    CONTINUATION = 9,
    END_STREAM = 1,
    END_HEADERS = 4
};

/*
 * HPACK-encoded request headers (RFC 7541, section 6): the method, the scheme "http" and the
 * authority "localhost". The caller must append the path.
 */
static const char get[] = "\x82\x86\x01\x09localhost\x04";
static const char put[] = "\x02\x03PUT\x86\x01\x09localhost\x04";
static const char post[] = "\x83\x86\x01\x09localhost\x04";
static const char window_closed[] = "\0\x04\0\0\0";

/* Encodes a frame into buf and returns its length. */
static size_t write_frame(char *buf, int type, int flags, uint32_t stream, const void *payload,
                          size_t len_bytes)
{
    const uint32_t id = htonl(stream);

    buf[0] = (char)(len_bytes >> 16);
    buf[1] = (char)(len_bytes >> 8);
    buf[2] = (char)len_bytes;
    buf[3] = (char)type;
    buf[4] = (char)flags;
    memcpy(buf + 5, &id, sizeof(id));
    memcpy(buf + 9, payload, len_bytes);
    return 9 + len_bytes;
}

/* Sends one frame. Returns false if the node has closed the connection. */
static bool send_frame(int fd, int type, int flags, uint32_t stream, const void *payload,
                       size_t len_bytes)
{
    static char frame[16384 + 9];

    return http_raw_send(fd, frame, write_frame(frame, type, flags, stream, payload, len_bytes));
}

static bool send_request(int fd, const char *method, size_t method_bytes, const char *path,
                         int flags, uint32_t stream)
{
    char header[256];

    memcpy(header, method, method_bytes);
    header[method_bytes] = (char)strlen(path);
    memcpy(header + method_bytes + 1, path, strlen(path));
    return send_frame(fd, HEADERS, END_HEADERS | flags, stream, header,
                      method_bytes + 1 + strlen(path));
}

/* Opens a connection and sends the preface with the given SETTINGS payload. */
static int connect_h2(const void *settings, size_t len_bytes)
{
    int fd = http_raw_connect(node.port);

    cr_assert(http_raw_send(fd, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24));
    cr_assert(send_frame(fd, SETTINGS, 0, 0, settings, len_bytes));
    return fd;
}

/*
 * Asserts that apid was not restarted, still serves other clients, and never used more than max_kb
 * of memory.
 */
static void assert_unharmed_within(long max_kb)
{
    const struct admin_worker apid = admin_worker(&node, "apid");
    char path[64];
    char line[256];
    long peak_kb = 0;
    FILE *file;

    ASSERT_STATUS(http_put(client, "/unharmed", "yes", &response), 204);
    ASSERT_STATUS(http_get(client, "/unharmed", &response), 200);
    cr_assert_eq(apid.restarts, 0, "apid was replaced");
    (void)snprintf(path, sizeof(path), "/proc/%d/status", (int)apid.pid);
    file = fopen(path, "re");
    cr_assert_not_null(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        (void)sscanf(line, "VmHWM: %ld", &peak_kb);
    }
    (void)fclose(file);
    if (node_is_sanitized()) {
        (void)printf("SKIP: peak memory is not checked under a sanitizer\n");
        (void)fflush(stdout);
        return;
    }
    cr_assert_leq(peak_kb, max_kb, "apid's peak memory was %ld kB", peak_kb);
}

static void assert_unharmed(void)
{
    assert_unharmed_within(MEMORY_MAX_KB);
}

/* Asserts that the node closes the connection with a GOAWAY that has the given error code. */
static void assert_goaway(int fd, uint8_t code)
{
    static char reply[1 << 20];
    bool closed;
    size_t len_bytes = http_raw_read(fd, reply, sizeof(reply), NODE_DEADLINE_MS, &closed);

    cr_assert(closed, "the connection is still open");
    /* GOAWAY is the last frame. Its payload is the last stream ID and the error code. */
    cr_assert_geq(len_bytes, 17);
    cr_assert_eq(reply[len_bytes - 17 + 3], GOAWAY);
    cr_assert_eq(reply[len_bytes - 1], code);
    (void)close(fd);
}

Test(http2, windows_that_close_and_open_again)
{
    static const char window_open[] = "\0\x04\0\0\xff\xff";
    int fd;

    node_start(&node, NULL);
    fd = connect_h2("", 0);
    /* Send many requests and never read their responses. */
    for (uint32_t id = 1; id < 2000; id += 2) {
        (void)send_request(fd, get, sizeof(get) - 1, "/metrics", END_STREAM, id);
    }
    (void)send_frame(fd, SETTINGS, 0, 0, window_closed, 6);
    (void)send_frame(fd, SETTINGS, 0, 0, window_open, 6);
    assert_unharmed();
    (void)close(fd);
    node_finish(&node);
}

/* With HPACK indexing, one byte on the wire expands to a whole header in memory. */
Test(http2, header_expansion_is_bounded)
{
    static char references[16384];
    int fd;

    node_start(&node, NULL);
    for (int i = 0; i < 20; i++) {
        fd = connect_h2("", 0);
        memset(references, 0xbe, sizeof(references));
        memcpy(references,
               "\x83\x86\x01\x09localhost\x04\x02/k\x40\x01"
               "a",
               20);
        references[20] = 0;
        (void)send_frame(fd, HEADERS, 0, 1, references, sizeof(references));
        memset(references, 0xbe, sizeof(references));
        while (send_frame(fd, CONTINUATION, 0, 1, references, sizeof(references))) {
        }
        (void)close(fd);
    }
    assert_unharmed();
    node_finish(&node);
}

/*
 * A client that keeps its flow-control window closed forces the node to buffer responses. Other
 * clients must still receive their responses, even large ones.
 */
Test(http2, unread_responses_are_bounded)
{
    static char value[1500000];
    int fds[6];

    node_start(&node, NULL);
    memset(value, 'v', sizeof(value) - 1);
    ASSERT_STATUS(http_put(client, "/big", value, &response), 204);
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        fds[i] = connect_h2(window_closed, 6);
        for (uint32_t id = 1; id < 200; id += 2) {
            (void)send_request(fds[i], get, sizeof(get) - 1, "/big", END_STREAM, id);
        }
    }
    for (int i = 0; i < 5; i++) {
        ASSERT_STATUS(http_get(client, "/big", &response), 200);
    }
    assert_unharmed();
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        (void)close(fds[i]);
    }
    node_finish(&node);
}

/* When many request bodies are unfinished, the node stops opening the flow-control windows. */
Test(http2, unfinished_bodies_are_bounded)
{
    static const char part[16384];
    int fd;

    node_start(&node, NULL);
    fd = connect_h2("", 0);
    for (uint32_t id = 1; id < 2000; id += 2) {
        (void)send_request(fd, put, sizeof(put) - 1, "/never", 0, id);
        (void)send_frame(fd, DATA, 0, id, part, sizeof(part));
    }
    assert_unharmed();
    (void)close(fd);
    node_finish(&node);
}

Test(http2, rapid_reset_is_harmless)
{
    int fd;
    uint32_t id = 1;

    node_start(&node, NULL);
    fd = connect_h2("", 0);
    while (id < 100000 && send_request(fd, put, sizeof(put) - 1, "/back", END_STREAM, id) &&
           send_frame(fd, RST_STREAM, 0, id, "\0\0\0\x08", 4)) {
        id += 2;
    }
    (void)close(fd);
    assert_unharmed();
    node_finish(&node);
}

/*
 * Floods the node with frames that are cheap for the client to send and that request no useful
 * work.
 */
Test(http2, flood_of_no_op_frames_gets_goaway)
{
    static const struct {
        int type;
        uint32_t stream;
        const char *payload;
        size_t len_bytes;
    } floods[] = {{PING, 0, "8 bytes.", 8},
                  {SETTINGS, 0, "", 0},
                  {DATA, 1, "", 0},
                  {WINDOW_UPDATE, 0, "\0\0\0\x01", 4}};
    static char frames[5000 * 32];

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(floods) / sizeof(floods[0]); i++) {
        int fd = connect_h2("", 0);
        size_t len_bytes = 0;

        (void)send_request(fd, put, sizeof(put) - 1, "/idle", 0, 1);
        for (int j = 0; j < 5000; j++) {
            len_bytes += write_frame(frames + len_bytes, floods[i].type, 0, floods[i].stream,
                                     floods[i].payload, floods[i].len_bytes);
        }
        (void)http_raw_send(fd, frames, len_bytes);
        assert_goaway(fd, 11); /* ENHANCE_YOUR_CALM */
    }
    assert_unharmed();
    node_finish(&node);
}

/*
 * Reads up to and including the next frame of the given type. Returns false if the connection ends
 * first.
 */
static bool await_frame(int fd, int type)
{
    static char payload[1 << 16];
    uint8_t header[9];

    while (recv(fd, header, sizeof(header), MSG_WAITALL) == sizeof(header)) {
        const size_t len_bytes = (size_t)header[1] << 8 | header[2];

        if (len_bytes > 0 && recv(fd, payload, len_bytes, MSG_WAITALL) <= 0) {
            break;
        }
        if (header[3] == type) {
            return true;
        }
    }
    return false;
}

/* Waits until the node has processed everything sent so far, or has closed the connection. */
static void await_ping_ack(int fd)
{
    (void)send_frame(fd, PING, 0, 0, "8 bytes.", 8);
    (void)await_frame(fd, PING);
}

static void close_all(const int *fds, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        (void)close(fds[i]);
    }
}

static void put_megabyte(void)
{
    static char value[1000001];

    memset(value, 'v', sizeof(value) - 1);
    ASSERT_STATUS(http_put(client, "/big", value, &response), 204);
}

/* grpc-go replies to each DATA frame in this way, and can reset the stream of each call. */
Test(http2, replies_to_data_and_resets_are_no_flood)
{
    static const char wide_open[] = "\0\x04\x40\0\0\0";
    int fd;

    node_start(&node, NULL);
    put_megabyte();
    fd = connect_h2(wide_open, 6);
    for (uint32_t id = 1; id < 100; id += 2) {
        cr_assert(send_request(fd, get, sizeof(get) - 1, "/big", END_STREAM, id));
        for (int i = 0; i < 1000000 / 16384 + 1; i++) {
            cr_assert(await_frame(fd, DATA), "the node closed the connection");
            cr_assert(send_frame(fd, PING, 0, 0, "8 bytes.", 8) &&
                      send_frame(fd, WINDOW_UPDATE, 0, 0, "\0\0\x40\0", 4) &&
                      send_frame(fd, WINDOW_UPDATE, 0, id, "\0\0\x40\0", 4));
        }
    }
    for (uint32_t id = 101; id < 30000; id += 2) {
        cr_assert(send_request(fd, put, sizeof(put) - 1, "/canceled", 0, id) &&
                  send_frame(fd, RST_STREAM, 0, id, "\0\0\0\x08", 4));
    }
    cr_assert(send_request(fd, get, sizeof(get) - 1, "/big", END_STREAM, 30001));
    cr_assert(await_frame(fd, HEADERS), "the node closed the connection");
    (void)close(fd);
    node_finish(&node);
}

/*
 * Many streams send their headers but no body. Each stream's headers are within the per-request
 * limit, but the total memory must be bounded too.
 */
Test(http2, header_expansion_on_all_streams_is_bounded)
{
    static const char start[] = "\x83\x86\x01\x09localhost\x04\x02/k\x40\x01z";
    char header[1800];
    int fds[4];

    memset(header, 0xbe, sizeof(header));
    memcpy(header, start, sizeof(start));
    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        fds[i] = connect_h2("", 0);
        for (uint32_t id = 1; id < 2000; id += 2) {
            (void)send_frame(fds[i], HEADERS, END_HEADERS, id, header, sizeof(header));
        }
        await_ping_ack(fds[i]);
    }
    assert_unharmed();
    close_all(fds, sizeof(fds) / sizeof(fds[0]));
    node_finish(&node);
}

/*
 * Opens a connection with a closed flow-control window and starts the maximum number of calls on
 * it.
 */
static int call_without_window(const char *path, const char *body)
{
    const int fd = connect_h2(window_closed, 6);

    for (uint32_t id = 1; id < 2000; id += 2) {
        (void)send_request(fd, post, sizeof(post) - 1, path, 0, id);
        (void)send_frame(fd, DATA, END_STREAM, id, body, strlen(body));
    }
    return fd;
}

/*
 * Memory must stay bounded if a client requests many ranges and reads no responses. The node learns
 * that the client is not reading only when the first response is ready. By then many other range
 * reads have started, because they run concurrently.
 */
Test(http2, unread_range_responses_are_bounded)
{
    int fd;

    node_start(&node, NULL);
    put_megabyte();
    fd = call_without_window("/v3/kv/range", "{\"key\":\"Lw==\",\"range_end\":\"MA==\"}");
    await_ping_ack(fd);
    do {
        ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    } while (strstr(response.body, "\nmetastore_http_requests_in_flight 0\n") == NULL);
    assert_unharmed_within(RESPONSES_MAX_KB + MEMORY_MAX_KB);
    (void)close(fd);
    node_finish(&node);
}

Test(http2, unread_watch_events_are_bounded)
{
    int fds[3];

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        fds[i] = call_without_window("/v3/watch", "{\"create_request\":{\"key\":\"L2JpZw==\"}}");
        for (int created = 0; created < 1000; created++) {
            cr_assert(await_frame(fds[i], HEADERS));
        }
    }
    /* Under a sanitizer, encoding the events can delay the next upload past its time limit. */
    for (int i = 0; i < (node_is_sanitized() ? 1 : 5); i++) {
        put_megabyte();
    }
    assert_unharmed_within(RESPONSES_MAX_KB / 2 + MEMORY_MAX_KB);
    close_all(fds, sizeof(fds) / sizeof(fds[0]));
    node_finish(&node);
}

/*
 * Many clients observe an election, and then the leader's key is deleted. Each observer reacts by
 * canceling its watch, while the delete event is still being delivered to the other observers.
 */
Test(http2, many_observers_lose_their_leader)
{
    int fds[30];

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/e/1", "leader", &response), 204);
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
        fds[i] = call_without_window("/v3/election/observe", "{\"name\":\"L2U=\"}");
        for (int responded = 0; responded < 1000; responded++) {
            cr_assert(await_frame(fds[i], HEADERS));
        }
    }
    ASSERT_STATUS(http_delete(client, "/e/1", &response), 204);
    assert_unharmed_within(5 * MEMORY_MAX_KB);
    close_all(fds, sizeof(fds) / sizeof(fds[0]));
    node_finish(&node);
}
