/*
 * Tests which connections get a receive buffer that the kernel may enlarge.
 */
#include "apid/http/receive_buffer.h"

#include <criterion/criterion.h>
#include <linux/socket.h>
#include <sys/socket.h>

#define PLACES 3
#define COUNT  (PLACES + 1)

static bool may_grow(const struct http_connection *connection)
{
    int locks;

    if (getsockopt(h2o_socket_get_fd(connection->socket), SOL_SOCKET, SO_BUF_LOCK, &locks,
                   &(socklen_t){sizeof(locks)}) != 0) {
        cr_skip("needs Linux 5.14");
    }
    return (locks & SOCK_RCVBUF_LOCK) == 0;
}

Test(receive_buffer, only_a_few_connections_that_send_much_may_grow)
{
    static struct http_server server = {.options = {.body_max = 1 << 20, .bodies_max = 10 << 20}};
    static struct http_connection connections[COUNT];
    struct http_connection *last = &connections[PLACES];
    const struct ms_instant start = ms_clock_now();
    const struct ms_instant later = ms_clock_add_ms(start, 5000);

    server.loop = h2o_evloop_create();
    ms_queue_init(&server.growing);
    for (size_t i = 0; i < COUNT; i++) {
        connections[i].server = &server;
        connections[i].socket = h2o_evloop_socket_create(
            server.loop, socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), 0);
        receive_buffer_limit(&connections[i]);
        receive_buffer_adapt(&connections[i], RECEIVE_BUFFER_BULK_BYTES - 1, start);
        cr_assert_not(may_grow(&connections[i]));
        receive_buffer_adapt(&connections[i], RECEIVE_BUFFER_BULK_BYTES, start);
        cr_assert_eq(may_grow(&connections[i]), i < PLACES);
    }

    /* The connection that has been quiet for the longest time loses its place. */
    receive_buffer_adapt(&connections[0], RECEIVE_BUFFER_BULK_BYTES, later);
    receive_buffer_adapt(last, RECEIVE_BUFFER_BULK_BYTES, later);
    for (size_t i = 0; i < COUNT; i++) {
        cr_assert_eq(may_grow(&connections[i]), i != 1);
    }
    for (size_t i = 0; i < COUNT; i++) {
        receive_buffer_release(&connections[i]);
    }
    cr_assert_eq(server.growing_count, 0);
}
