/*
 * Tests the list of host names that protects against DNS rebinding.
 */
#include "common/config/allowed_hosts.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static bool matches(const char *list, const char *authority)
{
    return ms_allowed_hosts_match(list, authority, strlen(authority));
}

Test(allowed_hosts, ip_addresses_are_always_allowed)
{
    cr_assert(matches("", "10.0.0.1"));
    cr_assert(matches("", "10.0.0.1:9121"));
    cr_assert(matches("", "[::1]:9121"));
    cr_assert_not(matches("", "10.0.0.1.evil.example"));
    cr_assert_not(matches("", "10.0.0.1a:80"));
}

Test(allowed_hosts, names_must_match_completely)
{
    cr_assert(matches("localhost,db1.example", "db1.example"));
    cr_assert(matches("localhost,db1.example", "DB1.Example.:80"));
    cr_assert_not(matches("localhost,db1.example", "db1.example.evil.example"));
    cr_assert_not(matches("localhost,db1.example", "xdb1.example"));
    cr_assert_not(matches("localhost,db1.example", "db1"));
    cr_assert_not(matches("localhost,db1.example", "localhost,db1.example"));
}

Test(allowed_hosts, a_pattern_matches_only_subdomains)
{
    cr_assert(matches("*.svc.example", "a.b.svc.example:1"));
    cr_assert_not(matches("*.svc.example", "svc.example"));
    cr_assert_not(matches("*.svc.example", "evilsvc.example"));
    cr_assert(matches("localhost,*", "evil.example"));
}

Test(allowed_hosts, malformed_lists_are_invalid)
{
    static const char *const invalid[] = {"a,", ",a", "a:80", "http://a", "*a", "*.", "a.*", "a b"};

    cr_assert(ms_allowed_hosts_are_valid("a,*.b.example,*"));
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++) {
        cr_assert_not(ms_allowed_hosts_are_valid(invalid[i]), "%s", invalid[i]);
    }
}

Test(allowed_hosts, only_the_nodes_own_names_are_added)
{
    static struct ms_config config = {.id = 2,
                                      .cluster = "http://other.example:1,http://peer.example:1",
                                      .listen = "listen.example",
                                      .advertise = "http://a.example:1,https://b.example:1",
                                      .allowed_hosts = "extra.example"};
    static const char *const allowed[] = {"localhost", "peer.example", "listen.example",
                                          "a.example", "b.example",    "extra.example"};
    char list[MS_ALLOWED_HOSTS_BYTES];

    ms_allowed_hosts_of(&config, list);
    for (size_t i = 0; i < sizeof(allowed) / sizeof(allowed[0]); i++) {
        cr_assert(matches(list, allowed[i]), "%s is not in %s", allowed[i], list);
    }
    cr_assert_not(matches(list, "other.example"));
}
