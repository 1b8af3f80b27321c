/*
 * Test fixture: one node and one HTTP client for each test.
 *
 * A test ends with node_finish(&node). If it fails before that, the node's log is printed.
 */
#ifndef METASTORE_TESTS_SYSTEM_FIXTURE_H
#define METASTORE_TESTS_SYSTEM_FIXTURE_H

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/support/admin.h"
#include "tests/support/check.h"
#include "tests/support/files.h"
#include "tests/support/http.h"
#include "tests/support/node.h"

static struct node node;
static struct http_client *client;
static struct http_response response;

/* Reports a failure in support code as a Criterion failure. */
static inline void fixture_fail(const char *text)
{
    cr_assert_fail("%s", text);
}

/* Prepares the node and the HTTP client before each test. Does not start the node. */
static inline void fixture_init(void)
{
    check_set_handler(fixture_fail);
    node_init(&node);
    client = http_client_create(node.url);
}

/* Frees the client and removes the node after each test. */
static inline void fixture_fini(void)
{
    http_response_fini(&response);
    http_client_destroy(client);
    client = NULL;
    node_fini(&node);
}

#define SYSTEM_SUITE(name) \
    TestSuite(name, .init = fixture_init, .fini = fixture_fini, .timeout = 120)

/*
 * Asserts that `expression` returns the HTTP status `wanted`. On failure, prints the last response.
 */
#define ASSERT_STATUS(expression, wanted)                                                          \
    do {                                                                                           \
        int status_ = (expression);                                                                \
        cr_assert_eq(status_, (wanted), "%s: status %d instead of %d: %s%s", #expression, status_, \
                     (wanted), response.body != NULL ? response.body : "", response.error);        \
    } while (0)

/* Asserts that the last response has the documented error body: JSON with "error" and "code". */
static inline void assert_error_body(int code)
{
    json_error_t error;
    json_t *json = json_loads(response.body != NULL ? response.body : "", 0, &error);
    const char *type = http_header(&response, "content-type");

    cr_assert_not_null(json, "not JSON: \"%s\"", response.body);
    cr_assert(json_is_string(json_object_get(json, "error")), "no error text: %s", response.body);
    cr_assert_eq(json_integer_value(json_object_get(json, "code")), code, "code: %s",
                 response.body);
    cr_assert_not_null(type);
    cr_assert_eq(strncmp(type, "application/json", 16), 0, "type %s", type);
    json_decref(json);
}

/* Sends a request with one extra header and returns the status. */
static inline int send_with(const char *method, const char *path, const char *body,
                            const char *header)
{
    const struct http_request request = {
        .method = method,
        .path = path,
        .body = body,
        .body_bytes = body != NULL ? strlen(body) : 0,
        .headers = {header},
    };

    return http_send(client, &request, &response);
}

/* Sends a POST on a new connection and returns its descriptor without reading the response. */
static inline int begin_call(const char *path, const char *body)
{
    const int fd = http_raw_connect(node.port);

    cr_assert_gt(
        dprintf(
            fd,
            "POST %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n",
            path, strlen(body)),
        0);
    cr_assert(http_raw_send(fd, body, strlen(body)));
    return fd;
}

/* Asserts that the body of the last response equals text. */
static inline void assert_body(const char *text)
{
    cr_assert_eq(response.body_bytes, strlen(text), "body is \"%s\"", response.body);
    cr_assert_eq(memcmp(response.body, text, strlen(text)), 0, "body is \"%s\"", response.body);
}

#endif
