/*
 * Tests for endpoint parsing. Tests that need a running node are in tests/ctl.
 */
#include "supervisor/ctl/client/client.h"

#include <criterion/criterion.h>

Test(client, only_a_bare_host_gets_the_default_port)
{
    const struct client_options options = {.endpoints = "a,b:1,[::1],[::1]:2,https://c"};
    struct client client;

    cr_assert_eq(client_init(&client, &options, NULL), MS_OK);
    cr_assert_str_eq(client.endpoints[0], "http://a:9121");
    cr_assert_str_eq(client.endpoints[1], "http://b:1");
    cr_assert_str_eq(client.endpoints[2], "http://[::1]:9121");
    cr_assert_str_eq(client.endpoints[3], "http://[::1]:2");
    cr_assert_str_eq(client.endpoints[4], "https://c");
    client_fini(&client);
}
