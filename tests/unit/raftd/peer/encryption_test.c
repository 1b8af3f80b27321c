/*
 * Tests that encrypted records decrypt only if they are unmodified and in order.
 */
#include "raftd/peer/encryption.h"

#include <criterion/criterion.h>
#include <string.h>

#include "tests/seed.h"

struct pair {
    struct peer_encryption a;
    struct peer_encryption b;
};

static void begin(struct pair *pair)
{
    struct peer_encryption_keys keys;
    struct peer_encryption_keys swapped;
    uint8_t header_a[PEER_ENCRYPTION_HEADER_BYTES];
    uint8_t header_b[PEER_ENCRYPTION_HEADER_BYTES];

    cr_assert_geq(sodium_init(), 0);
    memset(keys.tx, 1, sizeof(keys.tx));
    memset(keys.rx, 2, sizeof(keys.rx));
    memcpy(swapped.tx, keys.rx, sizeof(keys.rx));
    memcpy(swapped.rx, keys.tx, sizeof(keys.tx));
    peer_encryption_init(&pair->a, &keys, header_a);
    peer_encryption_init(&pair->b, &swapped, header_b);
    cr_assert_eq(peer_encryption_read_header(&pair->a, header_b), MS_OK);
    cr_assert_eq(peer_encryption_read_header(&pair->b, header_a), MS_OK);
}

Test(peer_encryption, records_of_any_size_round_trip)
{
    uint64_t random = test_seed("peer_seal");
    static uint8_t plain[PEER_ENCRYPTION_PLAIN_MAX];
    static uint8_t record[PEER_ENCRYPTION_RECORD_MAX];
    static uint8_t decrypted[PEER_ENCRYPTION_PLAIN_MAX];
    struct pair pair;

    begin(&pair);
    for (unsigned i = 0; i < 200; i++) {
        size_t len = i == 0 ? sizeof(plain) : test_random_below(&random, sizeof(plain)) + 1;
        struct peer_encryption *from = i % 2 == 0 ? &pair.a : &pair.b;
        struct peer_encryption *to = i % 2 == 0 ? &pair.b : &pair.a;
        size_t record_bytes;
        size_t parsed_bytes;
        size_t decrypted_bytes;

        memset(plain, (int)i, len);
        record_bytes = peer_encryption_encrypt(from, plain, len, record);
        cr_assert_eq(record_bytes,
                     len + PEER_ENCRYPTION_PREFIX_BYTES + PEER_ENCRYPTION_OVERHEAD_BYTES);
        cr_assert_eq(peer_encryption_record_bytes(record, &parsed_bytes), MS_OK);
        cr_assert_eq(parsed_bytes, record_bytes);
        cr_assert_eq(peer_encryption_decrypt(to, record, record_bytes, decrypted, &decrypted_bytes),
                     MS_OK);
        cr_assert_eq(decrypted_bytes, len);
        cr_assert_eq(memcmp(decrypted, plain, len), 0);
    }
}

Test(peer_encryption, repeated_or_missing_record_fails_to_decrypt)
{
    uint8_t first[100];
    uint8_t second[100];
    uint8_t decrypted[PEER_ENCRYPTION_PLAIN_MAX];
    size_t first_bytes;
    size_t second_bytes;
    size_t len;
    struct pair pair;

    begin(&pair);
    first_bytes = peer_encryption_encrypt(&pair.a, (const uint8_t *)"one", 3, first);
    second_bytes = peer_encryption_encrypt(&pair.a, (const uint8_t *)"two", 3, second);
    cr_assert_eq(peer_encryption_decrypt(&pair.b, second, second_bytes, decrypted, &len),
                 MS_EPROTO);

    begin(&pair);
    first_bytes = peer_encryption_encrypt(&pair.a, (const uint8_t *)"one", 3, first);
    cr_assert_eq(peer_encryption_decrypt(&pair.b, first, first_bytes, decrypted, &len), MS_OK);
    cr_assert_eq(peer_encryption_decrypt(&pair.b, first, first_bytes, decrypted, &len), MS_EPROTO);

    begin(&pair);
    first_bytes = peer_encryption_encrypt(&pair.a, (const uint8_t *)"one", 3, first);
    cr_assert_eq(peer_encryption_decrypt(&pair.a, first, first_bytes, decrypted, &len), MS_EPROTO,
                 "a record reflected to its sender must not decrypt");
}

Test(peer_encryption, modified_record_fails_to_decrypt)
{
    uint8_t record[60];
    uint8_t decrypted[PEER_ENCRYPTION_PLAIN_MAX];

    for (size_t at = PEER_ENCRYPTION_PREFIX_BYTES; at < 30; at++) {
        struct pair pair;
        size_t record_bytes;
        size_t len = 7;

        begin(&pair);
        record_bytes = peer_encryption_encrypt(&pair.a, (const uint8_t *)"0123456789", 10, record);
        record[at] ^= 0x40;
        cr_assert_eq(peer_encryption_decrypt(&pair.b, record, record_bytes, decrypted, &len),
                     MS_EPROTO);
        cr_assert_eq(len, 7, "*len_bytes must be unchanged after an error");
    }
}

Test(peer_encryption, invalid_lengths_are_rejected)
{
    static const uint8_t empty[] = {PEER_ENCRYPTION_OVERHEAD_BYTES, 0, 0, 0};
    static const uint8_t smallest[] = {PEER_ENCRYPTION_OVERHEAD_BYTES + 1, 0, 0, 0};
    static const uint8_t too_large[] = {PEER_ENCRYPTION_OVERHEAD_BYTES + 1, 0, 1, 0};
    static const uint8_t largest[] = {PEER_ENCRYPTION_OVERHEAD_BYTES, 0, 1, 0};
    size_t record_bytes;

    cr_assert_eq(peer_encryption_record_bytes(empty, &record_bytes), MS_EPROTO);
    cr_assert_eq(peer_encryption_record_bytes(too_large, &record_bytes), MS_EPROTO);
    cr_assert_eq(peer_encryption_record_bytes(smallest, &record_bytes), MS_OK);
    cr_assert_eq(peer_encryption_record_bytes(largest, &record_bytes), MS_OK);
    cr_assert_eq(record_bytes, PEER_ENCRYPTION_RECORD_MAX);
}
