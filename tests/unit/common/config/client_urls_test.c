/*
 * Tests the validation of --advertise and the default client URL.
 */
#include "common/config/client_urls.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

Test(client_urls, validates_url_lists)
{
    static const struct {
        const char *text;
        bool valid;
    } cases[] = {
        {"http://10.0.0.1:9121", true},
        {"https://db.example.com:443", true},
        {"http://[::1]:9121,https://db-1:9121", true},
        {"http://localhost:0", true},
        {"", false},
        {"db:9121", false},
        {"http://db", false},
        {"https", false},
        {"httpss://db:1", false},
        {"http://db:9121,", false},
        {"http://db:9121, http://db:9122", false},
        {"http://db:9121/path", false},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert_eq(ms_client_urls_are_valid(cases[i].text), cases[i].valid, "%s", cases[i].text);
    }
}

static void expect(const struct ms_config *config, const char *wanted)
{
    char urls[MS_CLIENT_URLS_BYTES];

    ms_client_urls_of(config, urls);
    cr_assert_str_eq(urls, wanted);
}

Test(client_urls, default_to_the_listen_address)
{
    struct ms_config config = {.id = 2,
                               .port = 9121,
                               .cluster = "http://10.0.0.1:9021,http://10.0.0.2:9021",
                               .listen = "127.0.0.1"};

    expect(&config, "http://127.0.0.1:9121");
    (void)snprintf(config.listen, sizeof(config.listen), "::1");
    expect(&config, "http://[::1]:9121");
    (void)snprintf(config.listen, sizeof(config.listen), "0.0.0.0");
    (void)snprintf(config.tls_cert, sizeof(config.tls_cert), "node.crt");
    expect(&config, "https://10.0.0.2:9121");
    (void)snprintf(config.advertise, sizeof(config.advertise), "https://db-2:443,https://db:443");
    expect(&config, "https://db-2:443,https://db:443");
}
