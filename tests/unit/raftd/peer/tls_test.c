/*
 * Tests TLS sessions that exchange their bytes in memory.
 */
#include "raftd/peer/tls.h"

#include <criterion/criterion.h>

#include "tests/support/pki.h"
#include "tests/support/tls_bundle.h"
#include "tests/unit/raftd/heap_fixture.h"

struct side {
    struct peer_tls *tls;
    struct peer_tls_session *session;
    struct peer_queue output;
    int status;
    size_t received_bytes;
};

static struct side dialing;
static struct side accepting;
static struct pki_identity ca;
static struct pki_identity db1;
static struct pki_identity db2;

static void set_up(void)
{
    ca = pki_issue(NULL, "ca", NULL);
    db1 = pki_issue(&ca, "first", "DNS:db1.example");
    db2 = pki_issue(&ca, "second", "DNS:db2.example,IP:10.0.0.2,IP:fe80::2");
    cr_assert_eq(peer_tls_create(&dialing.tls), MS_OK);
    cr_assert_eq(peer_tls_create(&accepting.tls), MS_OK);
    peer_queue_init(&dialing.output, &heap);
    peer_queue_init(&accepting.output, &heap);
}

static void end_session(struct side *side)
{
    peer_tls_session_destroy(side->session);
    peer_queue_fini(&side->output);
    side->session = NULL;
    side->status = MS_OK;
    side->received_bytes = 0;
}

static void tear_down(void)
{
    end_session(&dialing);
    end_session(&accepting);
    peer_tls_destroy(dialing.tls);
    peer_tls_destroy(accepting.tls);
}

TestSuite(peer_tls, .init = set_up, .fini = tear_down);

static struct test_credentials credentials(const struct pki_identity *identity, const char *keys)
{
    struct test_credentials out = {.files[MS_TLS_CLUSTER_KEY] = keys};

    if (identity != NULL) {
        out.files[MS_TLS_CERT] = identity->cert;
        out.files[MS_TLS_KEY] = identity->key;
        out.files[MS_TLS_CA] = ca.cert;
    }
    return out;
}

static void load(struct side *side, struct test_credentials contents)
{
    const int fd = test_bundle_create(&contents);
    struct ms_err err = {0};

    cr_assert_eq(peer_tls_load(side->tls, fd, &err), MS_OK, "%s", err.text);
    (void)close(fd);
}

/* Passes the output of one side to the other, in pieces that split records. */
static void deliver(struct side *from, struct side *to)
{
    do {
        uint8_t bytes[100];
        uint8_t plain[64];
        size_t len_bytes = 1;

        peer_tls_feed(to->session, bytes, peer_queue_take(&from->output, bytes, sizeof(bytes)));
        while (to->status == MS_OK && len_bytes > 0) {
            to->status = peer_tls_read(to->session, plain, sizeof(plain), &len_bytes);
            to->received_bytes += len_bytes;
        }
    } while (from->output.bytes > 0);
}

/* Performs a new handshake. Returns true if both sides accept it. */
static bool connects(const char *host)
{
    end_session(&dialing);
    end_session(&accepting);
    cr_assert_eq(peer_tls_session_create(dialing.tls, host, &dialing.output, &dialing.session),
                 MS_OK);
    cr_assert_eq(
        peer_tls_session_create(accepting.tls, NULL, &accepting.output, &accepting.session), MS_OK);
    deliver(&accepting, &dialing);
    while (dialing.output.bytes > 0) {
        deliver(&dialing, &accepting);
        deliver(&accepting, &dialing);
    }
    cr_assert_eq(dialing.status, accepting.status, "both sides must learn the result");
    return peer_tls_can_write(dialing.session) && peer_tls_can_write(accepting.session);
}

static void expect_error(const struct side *side, const char *part)
{
    const char *text = peer_tls_error(side->session);

    cr_assert_not_null(text, "expected \"%s\"", part);
    cr_assert_not_null(strstr(text, part), "\"%s\" lacks \"%s\"", text, part);
}

Test(peer_tls, first_key_is_offered_and_every_key_is_accepted)
{
    load(&dialing, credentials(NULL, TEST_KEY_B TEST_KEY_A));
    load(&accepting, credentials(NULL, TEST_KEY_A));
    cr_assert_not(connects("any"));
    expect_error(&dialing, "cluster key mismatch");
    expect_error(&accepting, "cluster key mismatch");
    load(&accepting, credentials(NULL, TEST_KEY_A TEST_KEY_B));
    cr_assert(connects("any"));
    cr_assert_not(peer_tls_has_certificate(accepting.session));

    load(&accepting, credentials(NULL, TEST_KEY_B));
    cr_assert(peer_tls_recheck(accepting.session));
    load(&dialing, credentials(NULL, TEST_KEY_A));
    cr_assert_not(peer_tls_recheck(dialing.session));
    expect_error(&dialing, "was removed");
}

Test(peer_tls, certificate_must_be_valid_for_the_dialed_host)
{
    const struct pki_identity by_name_only = pki_issue(&ca, "db2.example", "IP:10.0.0.9");

    load(&dialing, credentials(&db1, NULL));
    load(&accepting, credentials(&db2, NULL));
    cr_assert(connects("DB2.example."));
    cr_assert(connects("10.0.0.2"));
    cr_assert(connects("fe80::2%1"));
    cr_assert(peer_tls_is_valid_for(accepting.session, "db1.example"));
    cr_assert_not(peer_tls_is_valid_for(accepting.session, "db2.example"));
    cr_assert_not(connects("10.0.0.3"));
    cr_assert_not(connects("db1.example"));
    expect_error(&dialing, "not valid for db1.example");
    load(&accepting, credentials(&by_name_only, NULL));
    cr_assert_not(connects("db2.example"), "a common name is not a host name");
}

Test(peer_tls, certificate_of_another_ca_is_rejected_by_either_side)
{
    const struct pki_identity other_ca = pki_issue(NULL, "other", NULL);
    const struct pki_identity outsider = pki_issue(&other_ca, "second", "DNS:db2.example");

    load(&dialing, credentials(&outsider, NULL));
    load(&accepting, credentials(&db2, NULL));
    cr_assert_not(connects("db2.example"));
    expect_error(&accepting, "cannot verify the peer's certificate");
    expect_error(&dialing, "the peer rejected this node's credentials: unknown CA");
    load(&dialing, credentials(&db1, NULL));
    load(&accepting, credentials(&outsider, NULL));
    cr_assert_not(connects("db2.example"));
    expect_error(&dialing, "cannot verify the peer's certificate");
}

Test(peer_tls, allowed_names_restrict_both_sides)
{
    static const char *const matching[] = {"first", "x, db1.example", "*.example"};
    struct test_credentials picky = credentials(&db2, NULL);

    load(&dialing, credentials(&db1, NULL));
    for (size_t i = 0; i < sizeof(matching) / sizeof(matching[0]); i++) {
        picky.allowed_names = matching[i];
        load(&accepting, picky);
        cr_assert(connects("db2.example"), "%s", matching[i]);
    }
    picky.allowed_names = "firs,first2,,example,*.db1.example";
    load(&accepting, picky);
    cr_assert_not(peer_tls_recheck(accepting.session));
    cr_assert_not(connects("db2.example"));
    expect_error(&accepting, "/CN=first: the certificate has none of the allowed names");
    load(&dialing, picky);
    load(&accepting, credentials(&db1, NULL));
    cr_assert_not(connects("db1.example"));
    expect_error(&dialing, "none of the allowed names");
}

Test(peer_tls, certificate_without_a_host_stands_for_a_member_only_on_request)
{
    const struct pki_identity nameless = pki_issue(&ca, "dialer", "email:a@example");
    struct test_credentials separate = credentials(&db2, NULL);
    struct test_credentials listing = credentials(&db2, NULL);

    separate.files[MS_TLS_CLIENT_CERT] = nameless.cert;
    separate.files[MS_TLS_CLIENT_KEY] = nameless.key;
    listing.allowed_names = "dialer,first,second";
    load(&dialing, separate);
    load(&accepting, credentials(&db2, NULL));
    cr_assert(connects("db2.example"));
    cr_assert_not(peer_tls_is_valid_for(accepting.session, "db2.example"));
    load(&accepting, listing);
    cr_assert(peer_tls_is_valid_for(accepting.session, "db2.example"));
    load(&accepting, separate);
    cr_assert(peer_tls_is_valid_for(accepting.session, "db2.example"));

    load(&dialing, credentials(&db1, NULL));
    cr_assert(connects("db2.example"));
    cr_assert_not(peer_tls_is_valid_for(accepting.session, "db2.example"));
    load(&accepting, listing);
    cr_assert_not(peer_tls_is_valid_for(accepting.session, "db2.example"));
}

Test(peer_tls, revocation_ends_open_and_new_sessions)
{
    struct test_credentials with_list = credentials(&db2, NULL);
    char crl[PKI_PEM_BYTES];

    pki_revoke(&ca, &db1, crl);
    load(&dialing, credentials(&db1, NULL));
    load(&accepting, with_list);
    cr_assert(connects("db2.example"));
    with_list.files[MS_TLS_CRL] = crl;
    load(&accepting, with_list);
    cr_assert_not(peer_tls_recheck(accepting.session));
    cr_assert_not(connects("db2.example"));
    expect_error(&accepting, "certificate revoked");
}

/* These combinations occur while a cluster changes from a key to certificates, or back. */
Test(peer_tls, nodes_connect_if_they_share_a_kind_of_credentials)
{
    enum {
        KEY = 1,
        CERT = 2
    };

    for (unsigned a = KEY; a <= (KEY | CERT); a++) {
        for (unsigned b = KEY; b <= (KEY | CERT); b++) {
            load(&dialing, credentials((a & CERT) ? &db1 : NULL, (a & KEY) ? TEST_KEY_A : NULL));
            load(&accepting, credentials((b & CERT) ? &db2 : NULL, (b & KEY) ? TEST_KEY_A : NULL));
            cr_assert_eq(connects("db2.example"), (a & b) != 0, "%u dials %u", a, b);
            if ((a & b) == 0) {
                expect_error(&accepting, "cluster key");
                continue;
            }
            cr_assert_eq(peer_tls_has_certificate(dialing.session), (a & b & CERT) != 0);
            cr_assert_eq(peer_tls_has_certificate(accepting.session), (a & b & CERT) != 0);
            load(&accepting, credentials(NULL, TEST_KEY_B));
            cr_assert_not(peer_tls_recheck(accepting.session), "%u dials %u", a, b);
        }
    }
}

Test(peer_tls, sending_key_is_replaced_without_losing_data)
{
    size_t record_bytes = 0;
    unsigned updates = 0;

    load(&dialing, credentials(NULL, TEST_KEY_A));
    load(&accepting, credentials(NULL, TEST_KEY_A));
    cr_assert(connects("any"));
    for (unsigned i = 0; i < PEER_TLS_RECORDS_PER_KEY + 2; i++) {
        if (peer_tls_write(dialing.session, (const uint8_t *)"x", 1) != MS_OK) {
            break;
        }
        record_bytes = i == 0 ? dialing.output.bytes : record_bytes;
        updates += dialing.output.bytes > record_bytes ? 1 : 0;
        deliver(&dialing, &accepting);
    }
    cr_assert_eq(updates, 1);
    cr_assert_eq(accepting.received_bytes, PEER_TLS_RECORDS_PER_KEY + 2);
}
