/*
 * Tests the addresses that members advertise, and how members pass those addresses on to each
 * other.
 */
#include "raftd/reports/address_book.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

Test(address_book, moved_member_is_found_through_gossip)
{
    struct cluster *cluster = cluster_create(3);
    struct ms_config *config = &cluster->worlds[3]->config;
    const struct peers_member *contact = &cluster->worlds[1]->network.members[1];

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cluster->blocked[1][3] = cluster->blocked[3][1] = true;
    cluster_kill_raftd(cluster, 3);
    (void)snprintf(config->cluster, sizeof(config->cluster),
                   "http://127.0.0.1:9021,http://127.0.0.1:9022,http://127.0.0.1:9033");
    cluster_restart_raftd(cluster, 3);
    cluster_tick(cluster, 12);
    cr_assert_eq(contact->id, 3);
    cr_assert_str_eq(contact->url, "http://127.0.0.1:9023");
    cr_assert_str_eq(contact->fallback_url, "http://127.0.0.1:9033");
    cluster_destroy(cluster);
}

Test(address_book, only_well_formed_addresses_are_recorded)
{
    static const uint8_t message[] = "\7\0\0\0\0\0\0\0http://peer:1\0http://client:2";
    static const struct admission admission = {.self = 1};
    static struct address_book book = {.admission = &admission};

    cr_assert_eq(address_book_handle_address(&book, 2, message, 8, true), MS_EPROTO);
    cr_assert_eq(address_book_handle_address(&book, 2, message, sizeof(message) - 1, false), MS_OK);
    cr_assert_str_eq(address_book_client_urls(&book, 2), "");
    cr_assert_eq(address_book_handle_address(&book, 2, message, sizeof(message) - 1, true), MS_OK);
    cr_assert_str_eq(address_book_client_urls(&book, 2), "http://client:2");
    cr_assert_str_eq(address_book_client_urls(&book, 3), "");
}

Test(address_book, unconfirmed_url_counts_only_from_a_new_member_or_a_newer_membership)
{
    static const uint8_t message[] = "\7\0\0\0\0\0\0\0http://peer:1";
    static struct admission admission = {.self = 1,
                                         .conf = {.member_count = 1, .members = {{.id = 2}}}};
    static struct address_book book = {.admission = &admission};

    for (uint64_t data_id = 0; data_id <= 1; data_id++) {
        admission.conf.members[0].data_id = data_id;
        for (admission.conf_index = 6; admission.conf_index <= 8; admission.conf_index++) {
            cr_assert_eq(address_book_handle_address(&book, 2, message, sizeof(message), false),
                         data_id == 0 || admission.conf_index < 7 ? MS_OK : MS_EDROPPED);
        }
    }
}
