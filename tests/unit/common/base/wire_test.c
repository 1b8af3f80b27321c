/*
 * Tests the cursor with one format that has every kind of field.
 */
#include "common/base/wire.h"

#include <criterion/criterion.h>
#include <stdlib.h>

struct sample {
    uint64_t little;
    uint32_t big;
    bool flag;
    char name[4];
    struct ms_bytes value;
};

/* It is read-only, so a writer that stores to a field crashes. */
static const struct sample original = {.little = 0x0807060504030201,
                                       .big = 0x0a0b0c0d,
                                       .flag = true,
                                       .name = "abc",
                                       .value = {(const uint8_t *)"xy", 2}};

static const uint8_t encoded[] = {'M', 'S', 7,  0, 1, 2, 3,   4,   5,   6, 7, 8,   10,
                                  11,  12,  13, 1, 0, 3, 'a', 'b', 'c', 2, 0, 'x', 'y'};

enum {
    PADDING_AT = 17
};

static void wire_sample(struct ms_wire *wire, struct sample *sample)
{
    ms_wire_magic(wire, "MS", 2);
    ms_wire_constant(wire, 7, 2);
    MS_WIRE_U64(wire, &sample->little);
    MS_WIRE_BE32(wire, &sample->big);
    ms_wire_bool(wire, &sample->flag, 1);
    ms_wire_padding(wire, 1);
    ms_wire_text(wire, sample->name, sizeof(sample->name),
                 ms_wire_text_length(wire, sample->name, sizeof(sample->name), 1));
    MS_WIRE_U16(wire, &sample->value.len_bytes);
    ms_wire_borrow(wire, &sample->value.data, &sample->value.len_bytes);
}

static bool decode(const uint8_t *data, size_t len_bytes, struct sample *out)
{
    struct ms_wire reader = ms_wire_reader(data, len_bytes);

    memset(out, 0xff, sizeof(*out));
    wire_sample(&reader, out);
    return ms_wire_is_complete(&reader);
}

static void assert_encoding(const struct sample *sample, const uint8_t *expected)
{
    uint8_t buffer[sizeof(encoded)];
    struct ms_wire writer = ms_wire_writer(memset(buffer, 0xff, sizeof(buffer)), sizeof(buffer));
    struct ms_wire sizer = ms_wire_sizer();

    wire_sample(&writer, (struct sample *)sample);
    wire_sample(&sizer, (struct sample *)sample);
    cr_assert_eq(writer.used_bytes, sizeof(encoded));
    cr_assert_eq(sizer.used_bytes, sizeof(encoded));
    cr_assert_arr_eq(buffer, expected, sizeof(encoded));
}

Test(wire, one_description_encodes_and_decodes)
{
    struct sample decoded;

    assert_encoding(&original, encoded);
    cr_assert(decode(encoded, sizeof(encoded), &decoded));
    assert_encoding(&decoded, encoded);
}

Test(wire, every_truncation_fails_and_borrows_nothing)
{
    for (size_t len_bytes = 1; len_bytes < sizeof(encoded); len_bytes++) {
        uint8_t *input = malloc(len_bytes); /* Lets the address sanitizer see an overrun. */
        struct sample decoded;

        cr_assert_not_null(input);
        cr_assert_not(decode(memcpy(input, encoded, len_bytes), len_bytes, &decoded));
        cr_assert(decoded.value.data == NULL && decoded.value.len_bytes == 0);
        cr_assert_not_null(memchr(decoded.name, '\0', sizeof(decoded.name)));
        free(input);
    }
}

Test(wire, every_changed_byte_is_rejected_or_decoded_faithfully)
{
    for (size_t at = 0; at < sizeof(encoded); at++) {
        for (unsigned byte = 0; byte <= UINT8_MAX; byte++) {
            uint8_t input[sizeof(encoded)];
            struct sample decoded;

            memcpy(input, encoded, sizeof(input));
            input[at] = (uint8_t)byte;
            if (decode(input, sizeof(input), &decoded)) {
                assert_encoding(&decoded, at == PADDING_AT ? encoded : input);
            } else {
                cr_assert_neq(at, PADDING_AT);
            }
        }
    }
}

Test(wire, a_huge_length_does_not_wrap_around)
{
    struct ms_wire reader = ms_wire_reader(encoded, sizeof(encoded));

    cr_assert(ms_wire_skip(&reader, 1));
    cr_assert_not(ms_wire_skip(&reader, SIZE_MAX));
    cr_assert_eq(ms_wire_left_bytes(&reader), 0);
    cr_assert_eq(ms_wire_le(&reader, 0, 1), 0);
}
