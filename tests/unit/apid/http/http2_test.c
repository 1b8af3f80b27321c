/*
 * Tests that a failure to set up HTTP/2 affects only one connection.
 */
#include <dlfcn.h>

#include <nghttp2/nghttp2.h>

#include "tests/unit/apid/api_fixture.h"

static bool is_out_of_memory;
static unsigned live_callbacks; /* Number of libnghttp2 callback tables that have not been freed. */

/* The following three functions override those of libnghttp2. */

int nghttp2_option_new(nghttp2_option **option_ptr)
{
    int (*real)(nghttp2_option **) = dlsym(RTLD_NEXT, "nghttp2_option_new");

    return is_out_of_memory ? NGHTTP2_ERR_NOMEM : real(option_ptr);
}

int nghttp2_session_callbacks_new(nghttp2_session_callbacks **callbacks_ptr)
{
    int (*real)(nghttp2_session_callbacks **) = dlsym(RTLD_NEXT, "nghttp2_session_callbacks_new");

    live_callbacks++;
    return real(callbacks_ptr);
}

void nghttp2_session_callbacks_del(nghttp2_session_callbacks *callbacks)
{
    void (*real)(nghttp2_session_callbacks *) = dlsym(RTLD_NEXT, "nghttp2_session_callbacks_del");

    live_callbacks -= callbacks != NULL;
    real(callbacks);
}

Test(http2, failed_setup_closes_the_connection_and_leaks_nothing)
{
    int fd;

    is_out_of_memory = true;
    fixture_start(1000);
    fd = fixture_connect(fixture.port);
    fixture_send(fd, NGHTTP2_CLIENT_MAGIC);
    cr_assert(fixture_is_closed(fd));
    cr_assert_eq(http_connections(fixture.apid.http), 0);
    cr_assert_eq(live_callbacks, 0);
    (void)close(fd);

    fd = fixture_connect(fixture.port);
    fixture_expect_start(fixture_request(fd, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"),
                         "HTTP/1.1 200");
    (void)close(fd);
}
