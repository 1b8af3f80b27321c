/*
 * Tests that --initial-cluster gives all members the same ids, and that invalid lists are rejected.
 */
#include "common/config/initial_cluster.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static struct ms_config config = {.finds_id = 1, .peer_allow_plaintext = 1, .name = "x"};
static struct ms_err err;

static int resolve(const char *list)
{
    (void)snprintf(config.initial_cluster, sizeof(config.initial_cluster), "%s", list);
    return ms_initial_cluster_resolve(&config, &err);
}

static void assert_rejected(const char *list, const char *needle)
{
    cr_assert_eq(resolve(list), MS_EUSAGE, "%s", list);
    cr_assert_not_null(strstr(err.text, needle), "%s", err.text);
}

Test(initial_cluster, the_order_of_the_pairs_does_not_matter)
{
    static const char *const lists[] = {"x=http://b:1,y=http://a:1,x=http://c:1",
                                        "x=http://c:1/,x=http://b:1,,y=http://a:1,"};

    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        cr_assert_eq(resolve(lists[i]), MS_OK, "%s", err.text);
        cr_assert_str_eq(config.members, "1=http://a:1 2=http://b:1,http://c:1");
        cr_assert_eq(config.id, 2);
    }
}

Test(initial_cluster, invalid_lists_are_rejected)
{
    assert_rejected("http://a:1", "must have the form");
    assert_rejected("x=a:1", "must have the form");
    assert_rejected("x=http://a:1,y=http://a:1", "twice");
    assert_rejected("y=http://a:1", "no member named x");
    assert_rejected(",", "no member named");
    assert_rejected("x=https://a:1", "means TLS");
}

Test(initial_cluster, only_a_joining_node_may_list_members_without_names)
{
    assert_rejected("x=http://a:1,=http://b:1,=http://c:1", "must have the form");
    config.join = 1;
    cr_assert_eq(resolve("x=http://a:1,=http://b:1,=http://c:1"), MS_OK);
    cr_assert_eq(ms_config_cluster_size(&config), 3);
}

Test(initial_cluster, advertised_urls_must_lead_to_the_listed_addresses)
{
    strcpy(config.advertise_peer_urls, "http://localhost:1");
    cr_assert_eq(resolve("x=http://127.0.0.1:1"), MS_OK, "%s", err.text);
    assert_rejected("x=http://127.0.0.1:2", "use the same URLs");
    assert_rejected("x=http://127.0.0.1:1,x=http://127.0.0.1:2", "use the same URLs");
}
