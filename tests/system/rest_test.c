/*
 * Tests for the documented REST API of a single node.
 */
#include "tests/system/fixture.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

SYSTEM_SUITE(rest);

Test(rest, a_value_is_stored_read_and_deleted)
{
    uint64_t revision;

    node_start(&node, NULL);
    ASSERT_STATUS(http_get(client, "/config/db/host", &response), 404);
    assert_error_body(404);
    ASSERT_STATUS(http_put(client, "/config/db/host", "db1.example", &response), 204);
    revision = http_revision(&response);
    cr_assert_eq(response.body_bytes, 0);
    ASSERT_STATUS(http_get(client, "/config/db/host", &response), 200);
    assert_body("db1.example");
    cr_assert_eq(http_revision(&response), revision);
    cr_assert_str_eq(http_header(&response, "content-type"), "application/octet-stream");
    ASSERT_STATUS(http_delete(client, "/config/db/host", &response), 204);
    ASSERT_STATUS(http_get(client, "/config/db/host", &response), 404);
    ASSERT_STATUS(http_delete(client, "/config/db/host", &response), 404);
    assert_error_body(404);
    node_finish(&node);
}

Test(rest, revisions_count_the_stores_changes)
{
    uint64_t first;

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/a", "1", &response), 204);
    first = http_revision(&response);
    cr_assert_eq(first, 2, "a new store must start at revision 1");
    ASSERT_STATUS(http_put(client, "/b", "1", &response), 204);
    cr_assert_eq(http_revision(&response), first + 1);
    ASSERT_STATUS(http_put(client, "/a", "1", &response), 204);
    cr_assert_eq(http_revision(&response), first + 2,
                 "writing the same value must increase the revision");
    ASSERT_STATUS(http_delete(client, "/nothing", &response), 404);
    ASSERT_STATUS(http_delete(client, "/b", &response), 204);
    ASSERT_STATUS(http_put(client, "/c", "1", &response), 204);
    cr_assert_eq(http_revision(&response), first + 4,
                 "only the successful DELETE may increase the revision");
    node_finish(&node);
}

Test(rest, values_are_any_bytes)
{
    enum {
        BIG = 1000000
    };
    static uint8_t big[BIG];
    struct http_request put = {.method = "PUT", .path = "/bytes", .body = big};

    for (size_t i = 0; i < BIG; i++) {
        big[i] = (uint8_t)(i * 7 + (i >> 8));
    }
    node_start(&node, NULL);
    for (size_t len_bytes = 0; len_bytes <= BIG; len_bytes = len_bytes * 10 + 1) {
        put.body_bytes = len_bytes;
        ASSERT_STATUS(http_send(client, &put, &response), 204);
        ASSERT_STATUS(http_get(client, "/bytes", &response), 200);
        cr_assert_eq(response.body_bytes, len_bytes);
        cr_assert_eq(memcmp(response.body, big, len_bytes), 0);
    }
    put.body_bytes = BIG;
    ASSERT_STATUS(http_send(client, &put, &response), 204);
    ASSERT_STATUS(http_get(client, "/bytes", &response), 200);
    cr_assert_eq(response.body_bytes, BIG);
    cr_assert_eq(memcmp(response.body, big, BIG), 0);
    node_finish(&node);
}

/* The key is the percent-decoded path. It can contain any byte and is not normalized. */
Test(rest, keys_are_any_bytes)
{
    static const char *const paths[] = {
        "/a//b",  "/a/b",   "/a/./b", "/a/../b", "/%00",    "/%ff%fe", "/%2f",
        "//",     "/a%20b", "/a+b",   "/%3f",    "/%c3%a4", "/~user",  "/a;b=c",
        "/a:b@c", "/%25",   "/123",   "/v3",     "/uix",
    };

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        char value[32];

        (void)snprintf(value, sizeof(value), "value %zu", i);
        ASSERT_STATUS(http_put(client, paths[i], value, &response), 204);
    }
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        char value[32];

        /*
         * The paths "/%2f" and "//" name the same key. "//" is written later, so both paths return
         * its value.
         */
        (void)snprintf(value, sizeof(value), "value %zu", strcmp(paths[i], "/%2f") == 0 ? 7 : i);
        ASSERT_STATUS(http_get(client, paths[i], &response), 200);
        cr_assert_str_eq(response.body, value, "%s", paths[i]);
    }
    node_finish(&node);
}

Test(rest, keys_up_to_8_kib_are_accepted)
{
    static char path[3 * 8192 + 16];
    static const size_t sizes[] = {511, 512, 513, 1022, 4096, 8191, 8192};

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        char value[32];

        memset(path, 'k', sizes[i]);
        path[0] = '/';
        path[sizes[i]] = '\0';
        (void)snprintf(value, sizeof(value), "%zu", sizes[i]);
        ASSERT_STATUS(http_put(client, path, value, &response), 204);
    }
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        char value[32];

        memset(path, 'k', sizes[i]);
        path[0] = '/';
        path[sizes[i]] = '\0';
        (void)snprintf(value, sizeof(value), "%zu", sizes[i]);
        ASSERT_STATUS(http_get(client, path, &response), 200);
        assert_body(value);
    }
    memset(path, 'k', 8193);
    path[0] = '/';
    path[8193] = '\0';
    ASSERT_STATUS(http_put(client, path, "x", &response), 414);
    assert_error_body(414);
    ASSERT_STATUS(http_get(client, path, &response), 414);
    ASSERT_STATUS(http_delete(client, path, &response), 414);
    node_finish(&node);
}

/* The key length limit applies after percent-decoding. */
Test(rest, a_percent_encoded_key_may_be_8_kib_as_well)
{
    static char path[3 * 8192 + 16] = "/";

    for (size_t i = 0; i < 8191; i++) {
        memcpy(path + 1 + 3 * i, "%fe", 4);
    }
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, path, "x", &response), 204);
    ASSERT_STATUS(http_get(client, path, &response), 200);
    assert_body("x");
    node_finish(&node);
}

Test(rest, if_match_requires_the_current_revision)
{
    char condition[64];

    node_start(&node, NULL);
    ASSERT_STATUS(send_with("PUT", "/k", "0", "If-Match: \"2\""), 412);
    assert_error_body(412);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    (void)snprintf(condition, sizeof(condition), "If-Match: \"%llu\"",
                   (unsigned long long)http_revision(&response));
    ASSERT_STATUS(send_with("PUT", "/k", "2", condition), 204);
    ASSERT_STATUS(send_with("PUT", "/k", "3", condition), 412);
    ASSERT_STATUS(send_with("DELETE", "/k", NULL, condition), 412);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    assert_body("2");
    (void)snprintf(condition, sizeof(condition), "If-Match: \"%llu\"",
                   (unsigned long long)http_revision(&response));
    ASSERT_STATUS(send_with("DELETE", "/k", NULL, condition), 204);
    ASSERT_STATUS(send_with("DELETE", "/k", NULL, condition), 412);
    node_finish(&node);
}

Test(rest, if_none_match_creates_once)
{
    node_start(&node, NULL);
    ASSERT_STATUS(send_with("PUT", "/lock", "mine", "If-None-Match: *"), 204);
    ASSERT_STATUS(send_with("PUT", "/lock", "yours", "If-None-Match: *"), 412);
    assert_error_body(412);
    ASSERT_STATUS(http_get(client, "/lock", &response), 200);
    assert_body("mine");
    ASSERT_STATUS(http_delete(client, "/lock", &response), 204);
    ASSERT_STATUS(send_with("PUT", "/lock", "yours", "If-None-Match: *"), 204);
    node_finish(&node);
}

Test(rest, if_match_star_needs_any_value)
{
    node_start(&node, NULL);
    ASSERT_STATUS(send_with("PUT", "/k", "1", "If-Match: *"), 412);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    ASSERT_STATUS(send_with("PUT", "/k", "2", "If-Match: *"), 204);
    node_finish(&node);
}

Test(rest, malformed_conditions_are_rejected)
{
    static const char *const headers[] = {
        "If-Match: 2",    "If-Match: \"two\"", "If-Match: \"2",
        "If-Match: \"\"", "If-Match: \"-1\"",  "If-Match: \"99999999999999999999\"",
    };

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        int status = send_with("PUT", "/k", "1", headers[i]);

        /*
         * Accept either 400 or 412. The server can reject the header as malformed (400), or treat
         * it as an ETag that does not match (412).
         */
        cr_assert(status == 400 || status == 412, "%s: %d", headers[i], status);
        assert_error_body(status);
    }
    ASSERT_STATUS(http_get(client, "/k", &response), 404);
    node_finish(&node);
}

Test(rest, conditional_get_returns_not_modified)
{
    char condition[64];

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    (void)snprintf(condition, sizeof(condition), "If-None-Match: \"%llu\"",
                   (unsigned long long)http_revision(&response));
    ASSERT_STATUS(send_with("GET", "/k", NULL, condition), 304);
    cr_assert_eq(response.body_bytes, 0);
    ASSERT_STATUS(http_put(client, "/k", "2", &response), 204);
    ASSERT_STATUS(send_with("GET", "/k", NULL, condition), 200);
    assert_body("2");
    node_finish(&node);
}

Test(rest, head_is_get_without_the_body)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "12345", &response), 204);
    ASSERT_STATUS(send_with("HEAD", "/k", NULL, NULL), 200);
    cr_assert_eq(response.body_bytes, 0);
    cr_assert_str_eq(http_header(&response, "content-length"), "5");
    cr_assert_gt(http_revision(&response), 0);
    ASSERT_STATUS(send_with("HEAD", "/absent", NULL, NULL), 404);
    node_finish(&node);
}

Test(rest, consistency_can_be_chosen)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    ASSERT_STATUS(http_get(client, "/k?consistency=serializable", &response), 200);
    assert_body("1");
    ASSERT_STATUS(http_get(client, "/k?consistency=linearizable", &response), 200);
    ASSERT_STATUS(http_get(client, "/k?consistency=whatever", &response), 400);
    assert_error_body(400);
    node_finish(&node);
}

/* ---- listing ------------------------------------------------------------------------------- */

static json_t *list(const char *path)
{
    json_error_t error;
    json_t *json;

    ASSERT_STATUS(http_get(client, path, &response), 200);
    json = json_loads(response.body, 0, &error);
    cr_assert(json_is_array(json), "%s: not a list: %s", path, response.body);
    return json;
}

static void assert_listed(json_t *json, size_t position, const char *key, const char *base64)
{
    json_t *row = json_array_get(json, position);
    const char *name = json_string_value(json_object_get(row, "key"));
    const char *value = json_string_value(json_object_get(row, "value"));

    cr_assert_not_null(name, "row %zu of %s", position, response.body);
    cr_assert_str_eq(name, key);
    cr_assert_str_eq(value, base64);
    cr_assert_gt(json_integer_value(json_object_get(row, "mod_revision")), 1);
    cr_assert_gt(json_integer_value(json_object_get(row, "create_revision")), 1);
    cr_assert_gt(json_integer_value(json_object_get(row, "version")), 0);
}

Test(rest, a_prefix_is_listed_in_byte_order)
{
    json_t *json;

    node_start(&node, NULL);
    json = list("/p/?prefix=true");
    cr_assert_eq(json_array_size(json), 0);
    json_decref(json);
    ASSERT_STATUS(http_put(client, "/p/b", "B", &response), 204);
    ASSERT_STATUS(http_put(client, "/p/a", "", &response), 204);
    ASSERT_STATUS(http_put(client, "/p/a/x", "AX", &response), 204);
    ASSERT_STATUS(http_put(client, "/q", "Q", &response), 204);
    ASSERT_STATUS(http_put(client, "/p/a", "A", &response), 204);

    json = list("/p/?prefix=true");
    cr_assert_eq(json_array_size(json), 3);
    assert_listed(json, 0, "/p/a", "QQ==");
    assert_listed(json, 1, "/p/a/x", "QVg=");
    assert_listed(json, 2, "/p/b", "Qg==");
    cr_assert_eq(json_integer_value(json_object_get(json_array_get(json, 0), "version")), 2);
    cr_assert_null(http_header(&response, "x-metastore-more"));
    json_decref(json);

    json = list("/?prefix=true");
    cr_assert_eq(json_array_size(json), 4);
    json_decref(json);
    node_finish(&node);
}

Test(rest, listings_are_paginated)
{
    json_t *json;
    size_t seen = 0;
    char path[128] = "/n/?prefix=true&limit=10";

    node_start(&node, NULL);
    for (int i = 0; i < 35; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/n/%03d", i);
        ASSERT_STATUS(http_put(client, key, "v", &response), 204);
    }
    for (;;) {
        size_t count;

        json = list(path);
        count = json_array_size(json);
        for (size_t i = 0; i < count; i++) {
            char key[32];

            (void)snprintf(key, sizeof(key), "/n/%03zu", seen++);
            assert_listed(json, i, key, "dg==");
        }
        if (http_header(&response, "x-metastore-more") == NULL) {
            json_decref(json);
            break;
        }
        cr_assert_eq(count, 10);
        (void)snprintf(path, sizeof(path), "/n/?prefix=true&limit=10&after=%s",
                       json_string_value(json_object_get(json_array_get(json, 9), "key")));
        json_decref(json);
    }
    cr_assert_eq(seen, 35);
    node_finish(&node);
}

Test(rest, keys_that_are_not_text_are_listed_in_base64)
{
    json_t *json;
    json_t *row;

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/b/%ff", "v", &response), 204);
    ASSERT_STATUS(http_put(client, "/b/%22%5c%0a%00", "v", &response), 204);
    ASSERT_STATUS(http_get(client, "/b/?prefix=true", &response), 200);
    json = json_loads(response.body, JSON_ALLOW_NUL, NULL);
    cr_assert_eq(json_array_size(json), 2, "%s", response.body);
    row = json_array_get(json, 1);
    cr_assert_str_eq(json_string_value(json_object_get(row, "key_base64")), "L2Iv/w==");
    cr_assert_null(json_object_get(row, "key"));
    row = json_array_get(json, 0);
    cr_assert_eq(json_string_length(json_object_get(row, "key")), 7);
    cr_assert_eq(memcmp(json_string_value(json_object_get(row, "key")), "/b/\"\\\n\0", 7), 0);
    json_decref(json);
    node_finish(&node);
}

Test(rest, wrong_list_parameters_are_rejected)
{
    static const char *const queries[] = {
        "limit=0",  "limit=-1",    "limit=x",   "limit=",       "limit=99999999999999999999",
        "limit=1x", "limit=10001", "after=%zz", "prefix=maybe",
    };

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(queries) / sizeof(queries[0]); i++) {
        char path[128];

        (void)snprintf(path, sizeof(path), "/n/?prefix=true&%s", queries[i]);
        /*
         * The server may accept two of the queries instead of rejecting them. It can lower
         * limit=10001 to its maximum limit. It can also accept prefix=maybe, which repeats the
         * "prefix" parameter.
         */
        if (http_get(client, path, &response) != 200) {
            cr_assert_eq(response.status, 400, "%s: %d", queries[i], response.status);
            assert_error_body(400);
        } else {
            cr_assert(i >= 6 && i != 7, "%s was accepted", queries[i]);
        }
    }
    node_finish(&node);
}

/* ---- multi-key operations and history ---- */

Test(rest, all_keys_with_a_prefix_are_deleted_at_once)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/d/a", "1", &response), 204);
    ASSERT_STATUS(http_put(client, "/d/b/c", "1", &response), 204);
    ASSERT_STATUS(http_put(client, "/e", "1", &response), 204);
    ASSERT_STATUS(http_delete(client, "/d/?prefix=tru", &response), 400);
    ASSERT_STATUS(http_delete(client, "/d/?prefix=true", &response), 200);
    assert_body("{\"deleted\":2}\n");
    ASSERT_STATUS(http_delete(client, "/d/?prefix=true", &response), 200);
    assert_body("{\"deleted\":0}\n");
    ASSERT_STATUS(http_get(client, "/d/a", &response), 404);
    ASSERT_STATUS(http_get(client, "/e", &response), 200);
    node_finish(&node);
}

Test(rest, patch_is_atomic)
{
    static const char condition[] = "If-Match: \"3\"";
    json_t *json;

    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/p/old", "1", &response), 204);
    ASSERT_STATUS(send_with("PATCH", "/p/", "{\"a\":\"A\",\"b/c\":\"\",\"old\":null}", NULL), 200);
    assert_body("{\"revision\":3}\n");
    json = list("/p/?prefix=true");
    cr_assert_eq(json_array_size(json), 2);
    assert_listed(json, 0, "/p/a", "QQ==");
    assert_listed(json, 1, "/p/b/c", "");
    cr_assert_eq(json_integer_value(json_object_get(json_array_get(json, 1), "mod_revision")), 3);
    json_decref(json);

    ASSERT_STATUS(http_put(client, "/elsewhere", "1", &response), 204);
    ASSERT_STATUS(send_with("PATCH", "/p/", "{\"a\":\"B\"}", condition), 200);
    ASSERT_STATUS(send_with("PATCH", "/p/", "{\"a\":\"C\",\"d\":\"D\"}", condition), 412);
    ASSERT_STATUS(send_with("PATCH", "/p/", "{\"a\":\"C\"}", "If-None-Match: *"), 412);
    ASSERT_STATUS(send_with("PATCH", "/new/", "{\"a\":\"C\"}", "If-Match: *"), 412);
    ASSERT_STATUS(send_with("PATCH", "/new/", "{\"a\":\"C\"}", "If-None-Match: *"), 200);
    ASSERT_STATUS(send_with("PATCH", "/p/", "{\"a\":\"C\",\"a\":\"D\"}", NULL), 400);
    ASSERT_STATUS(http_get(client, "/p/a", &response), 200);
    assert_body("B");
    ASSERT_STATUS(http_get(client, "/p/d", &response), 404);
    node_finish(&node);
}

Test(rest, old_revisions_are_readable_until_compacted)
{
    json_t *json;

    node_start(&node, "--history", "10", "--history-retention", "0", NULL);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    ASSERT_STATUS(http_put(client, "/k", "2", &response), 204);
    ASSERT_STATUS(http_delete(client, "/k", &response), 204);
    ASSERT_STATUS(http_get(client, "/k?revision=2", &response), 200);
    assert_body("1");
    cr_assert_eq(http_revision(&response), 2);
    ASSERT_STATUS(http_get(client, "/k?revision=4", &response), 404);
    ASSERT_STATUS(http_get(client, "/k?revision=5", &response), 400);
    ASSERT_STATUS(http_get(client, "/?prefix=true&revision=5", &response), 400);
    json = list("/?prefix=true&revision=3");
    assert_listed(json, 0, "/k", "Mg==");
    json_decref(json);
    while (http_get(client, "/k?revision=2", &response) != 410) {
        ASSERT_STATUS(http_put(client, "/more", "1", &response), 204);
    }
    ASSERT_STATUS(http_get(client, "/?prefix=true&revision=2", &response), 410);
    node_finish(&node);
}

Test(rest, key_with_ttl_expires_unless_overwritten)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/gone?ttl=1", "1", &response), 204);
    cr_assert_eq(http_revision(&response), 2);
    ASSERT_STATUS(http_put(client, "/kept?ttl=1", "1", &response), 204);
    ASSERT_STATUS(send_with("PUT", "/kept?ttl=1", "2", "If-None-Match: *"), 412);
    ASSERT_STATUS(send_with("PUT", "/kept?ttl=1", "2", "If-Match: \"2\""), 412);
    ASSERT_STATUS(send_with("PUT", "/kept?ttl=1", "2", "If-Match: \"3\""), 204);
    ASSERT_STATUS(http_put(client, "/kept", "3", &response), 204);
    ASSERT_STATUS(http_put(client, "/kept?lease=7", "4", &response), 404);
    ASSERT_STATUS(http_put(client, "/kept?ttl=0", "4", &response), 400);
    ASSERT_STATUS(http_put(client, "/kept?ttl=1&lease=7", "4", &response), 400);
    while (http_get(client, "/gone", &response) != 404) {
        ASSERT_STATUS(response.status, 200);
        (void)usleep(50000); /* Poll. If the wait never ends, the suite's timeout fails the test. */
    }
    ASSERT_STATUS(http_get(client, "/kept", &response), 200);
    assert_body("3");
    node_finish(&node);
}

/*
 * DELETE /2 could mean either the key "/2" or member 2, so the request is rejected while that key
 * exists.
 */
Test(rest, delete_of_numeric_path_conflicts_while_the_key_exists)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/2", "1", &response), 204);
    ASSERT_STATUS(http_delete(client, "/2", &response), 409);
    assert_error_body(409);
    ASSERT_STATUS(send_with("PATCH", "/", "{\"2\":null}", NULL), 200);
    ASSERT_STATUS(http_delete(client, "/2", &response), 404);
    cr_assert_not_null(strstr(response.body, "member"), "%s", response.body);
    node_finish(&node);
}

/* ---- other routes and errors ---- */

Test(rest, status_endpoints_respond)
{
    node_start(&node, NULL);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    ASSERT_STATUS(http_get(client, "/health", &response), 200);
    assert_body("{\"health\":\"true\"}");
    ASSERT_STATUS(http_get(client, "/livez", &response), 200);
    ASSERT_STATUS(http_get(client, "/readyz", &response), 200);
    ASSERT_STATUS(http_get(client, "/livez?verbose", &response), 200);
    assert_body("[+]serializable_read ok\nok\n");
    ASSERT_STATUS(http_get(client, "/readyz?verbose&exclude=data_corruption", &response), 200);
    assert_body(
        "[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\n[+]writable ok\nok\n");
    ASSERT_STATUS(http_get(client, "/version", &response), 200);
    cr_assert_not_null(strstr(response.body, "\"metastore\""));
    ASSERT_STATUS(http_get(client, "/metrics", &response), 200);
    cr_assert_eq(strncmp(http_header(&response, "content-type"), "text/plain", 10), 0);
    cr_assert_not_null(strstr(response.body, "\netcd_server_is_leader 1\n"));
    cr_assert_not_null(
        strstr(response.body, "\nmetastore_http_requests_total{route=\"put\",code=\"204\"} 1\n"));
    cr_assert_not_null(strstr(
        response.body, "\nmetastore_http_request_duration_seconds_count{route=\"put\"} 1\n"));
    cr_assert_not_null(
        strstr(response.body, "\nmetastore_worker_restarts_total{worker=\"raftd\"} 0\n"));
    node_finish(&node);
}

Test(rest, reserved_paths_are_not_keys)
{
    static const char *const reserved[] = {"/health", "/livez", "/readyz", "/metrics", "/version"};

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(reserved) / sizeof(reserved[0]); i++) {
        ASSERT_STATUS(http_put(client, reserved[i], "x", &response), 405);
        assert_error_body(405);
        cr_assert_not_null(strstr(http_header(&response, "allow"), "GET"));
        ASSERT_STATUS(http_delete(client, reserved[i], &response), 405);
    }
    ASSERT_STATUS(http_put(client, "/v3/kv/put", "x", &response), 405);
    ASSERT_STATUS(http_put(client, "/ui/x", "x", &response), 404);
    assert_error_body(404);
    ASSERT_STATUS(http_get(client, "/ui/x", &response), 404);
    node_finish(&node);
}

Test(rest, other_methods_are_rejected_with_allow)
{
    static const char *const methods[] = {"TRACE", "FOO"};

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        const char *allow;

        ASSERT_STATUS(send_with(methods[i], "/k", NULL, NULL), 405);
        assert_error_body(405);
        allow = http_header(&response, "allow");
        cr_assert_not_null(allow);
        cr_assert(strstr(allow, "GET") != NULL && strstr(allow, "PUT") != NULL &&
                      strstr(allow, "DELETE") != NULL,
                  "%s", allow);
    }
    ASSERT_STATUS(send_with("POST", "/k", "x", NULL), 405);
    node_finish(&node);
}

Test(rest, malformed_paths_are_rejected)
{
    static const char *const paths[] = {"/%", "/%1", "/%zz", "/a%2", "/%%20"};

    node_start(&node, NULL);
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        ASSERT_STATUS(http_put(client, paths[i], "x", &response), 400);
        assert_error_body(400);
        ASSERT_STATUS(http_get(client, paths[i], &response), 400);
    }
    ASSERT_STATUS(http_put(client, "/", "x", &response), 400);
    node_finish(&node);
}

Test(rest, a_larger_request_than_allowed_gets_413)
{
    static char body[20001];
    struct http_request put = {.method = "PUT", .path = "/k", .body = body};

    memset(body, 'v', sizeof(body));
    node_start(&node, "--max-request-bytes", "20000", NULL);
    put.body_bytes = 20000;
    ASSERT_STATUS(http_send(client, &put, &response), 204);
    put.body_bytes = 20001;
    ASSERT_STATUS(http_send(client, &put, &response), 413);
    assert_error_body(413);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    cr_assert_eq(response.body_bytes, 20000);
    node_finish(&node);
}

/* With raftd stopped, a write times out, and the response reports that its outcome is unknown. */
Test(rest, timeout_returns_504_with_unknown_outcome)
{
    pid_t raftd;

    node_start(&node, "--request-timeout", "2000", "--liveness-deadline", "30000", NULL);
    ASSERT_STATUS(http_put(client, "/k", "1", &response), 204);
    raftd = admin_kill_worker(&node, "raftd", SIGSTOP);
    ASSERT_STATUS(http_put(client, "/k", "2", &response), 504);
    assert_error_body(504);
    cr_assert_not_null(strstr(response.body, "unknown"), "%s", response.body);
    cr_assert_eq(kill(raftd, SIGCONT), 0);
    ASSERT_STATUS(http_put(client, "/k", "3", &response), 204);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    assert_body("3");
    node_finish(&node);
}

Test(rest, several_api_processes_share_the_port)
{
    struct admin_worker workers[ADMIN_WORKERS_MAX];
    size_t apids = 0;

    node_start(&node, "--api-workers", "3", NULL);
    for (int i = 0; i < 30; i++) {
        struct http_client *other = http_client_create(node.url);
        char key[32];

        (void)snprintf(key, sizeof(key), "/k%d", i);
        ASSERT_STATUS(http_put(other, key, key, &response), 204);
        http_client_destroy(other);
        ASSERT_STATUS(http_get(client, key, &response), 200);
        assert_body(key);
    }
    for (size_t i = admin_workers(&node, workers, ADMIN_WORKERS_MAX); i > 0; i--) {
        apids += strncmp(workers[i - 1].name, "apid", 4) == 0;
    }
    cr_assert_eq(apids, 3);
    node_finish(&node);
}
