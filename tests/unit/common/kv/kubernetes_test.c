/*
 * Tests that different objects of Kubernetes are never described by the same text.
 */
#include "common/kv/kubernetes.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "tests/support/seed.h"

constexpr size_t OBJECT_COUNT = 20000;

struct buffer {
    uint8_t data[1024];
    size_t len_bytes;
};

static void add_varint(struct buffer *message, uint64_t number)
{
    for (; number >= 0x80; number >>= 7) {
        message->data[message->len_bytes++] = (uint8_t)(number | 0x80);
    }
    message->data[message->len_bytes++] = (uint8_t)number;
}

static void add_integer(struct buffer *message, uint64_t field, uint64_t number)
{
    add_varint(message, field << 3);
    add_varint(message, number);
}

static void add_bytes(struct buffer *message, uint64_t field, const void *data, size_t len_bytes)
{
    add_varint(message, field << 3 | 2);
    add_varint(message, len_bytes);
    cr_assert_lt(message->len_bytes + len_bytes, sizeof(message->data) - 32);
    memcpy(message->data + message->len_bytes, data, len_bytes);
    message->len_bytes += len_bytes;
}

static void add_message(struct buffer *message, uint64_t field, const struct buffer *inner)
{
    add_bytes(message, field, inner->data, inner->len_bytes);
}

/* Adds one of the strings that are most easily mistaken for each other, or for the syntax. */
static void add_string(struct buffer *message, uint64_t field, uint64_t *state)
{
    static const char *const pieces[] = {"",
                                         "1",
                                         "\"",
                                         "\"\"",
                                         " ",
                                         "\n",
                                         "|",
                                         "|-",
                                         "\x1b",
                                         ": ",
                                         "/",
                                         "\\x1b",
                                         "(1 bytes) ff",
                                         "\xff",
                                         "a",
                                         " (uid ",
                                         "\x08\x01",
                                         "\x08\x81\x80\x01",
                                         "\x13\x14",
                                         "\x1b\x1c",
                                         "\x13\x08\x01\x14",
                                         "\x0d\x01\x02\x03\x04",
                                         "\x0d\x04\x03\x02\x01"};
    constexpr size_t count = sizeof(pieces) / sizeof(pieces[0]);
    char text[64];
    char *end = stpcpy(text, pieces[test_random_below(state, count)]);

    end = stpcpy(end,
                 test_random_below(state, 2) == 0 ? pieces[test_random_below(state, count)] : "");
    add_bytes(message, field, text, (size_t)(end - text));
}

static void add_fields(struct buffer *message, unsigned depth, uint64_t *state)
{
    for (uint64_t left = test_random_below(state, 3); left > 0; left--) {
        const uint64_t field = 2 + test_random_below(state, 2);
        const uint64_t type = test_random_below(state, depth > 0 ? 3 : 2);
        struct buffer inner = {};

        if (type == 0) {
            add_integer(message, field, test_random_below(state, 2));
        } else if (type == 1) {
            add_string(message, field, state);
        } else {
            add_fields(&inner, depth - 1, state);
            add_message(message, field, &inner);
        }
    }
}

static void add_optional_integer(struct buffer *message, uint64_t field, uint64_t *state)
{
    const uint64_t choice = test_random_below(state, 3);

    if (choice < 2) {
        add_integer(message, field, choice);
    }
}

/* Varies one field of the metadata, and encodes it as Kubernetes does. */
static void add_metadata(struct buffer *metadata, uint64_t *state)
{
    struct buffer inner = {};

    switch (test_random_below(state, 6)) {
    case 0:
        add_optional_integer(metadata, 10, state);
        return;
    case 1:
        add_integer(&inner, 1, test_random_below(state, 3) << (20 * test_random_below(state, 3)));
        add_integer(&inner, 2, test_random_below(state, 2));
        add_message(metadata, 9, &inner);
        return;
    case 2:
        add_string(&inner, 1, state);
        add_string(&inner, 2, state);
        add_message(metadata, 11, &inner);
        return;
    case 3:
        for (uint64_t varied = test_random_below(state, 6), field = 1; field <= 5;
             field += 1 + (field == 1)) {
            if (field == varied || field + 2 == varied) {
                add_string(&inner, field, state);
            } else {
                add_bytes(&inner, field, "", 0);
            }
        }
        add_optional_integer(&inner, 6, state);
        add_optional_integer(&inner, 7, state);
        add_message(metadata, 13, &inner);
        return;
    case 4:
        add_string(metadata, 14, state);
        return;
    default:
        add_fields(&inner, 1, state);
        add_message(metadata, 17, &inner);
    }
}

struct sample {
    struct buffer value;
    char *text; /* Owned. */
};

static struct sample describe(const struct buffer *fields, size_t capacity_bytes)
{
    struct sample sample = {.value = {"k8s", sizeof("k8s")}, .text = calloc(capacity_bytes + 1, 1)};

    add_message(&sample.value, 2, fields);
    cr_assert_gt(ms_kubernetes_describe(ms_bytes_of(sample.value.data, sample.value.len_bytes),
                                        sample.text, capacity_bytes),
                 0);
    return sample;
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(((const struct sample *)a)->text, ((const struct sample *)b)->text);
}

Test(kubernetes, different_objects_read_differently)
{
    struct sample *samples = calloc(OBJECT_COUNT, sizeof(*samples));
    uint64_t state = test_seed("kubernetes");
    size_t distinct = 1;

    for (size_t i = 0; i < OBJECT_COUNT; i++) {
        struct buffer metadata = {};
        struct buffer fields = {};

        if (i % 2 == 0) {
            add_metadata(&metadata, &state);
        }
        add_message(&fields, 1, &metadata);
        if (i % 2 == 1) {
            add_fields(&fields, 2, &state);
        }
        samples[i] = describe(&fields, MS_KUBERNETES_TEXT_BYTES(fields.len_bytes));
    }
    qsort(samples, OBJECT_COUNT, sizeof(*samples), compare_texts);
    for (size_t i = 1; i < OBJECT_COUNT; i++) {
        const bool reads_alike = compare_texts(&samples[i - 1], &samples[i]) == 0;

        if (reads_alike &&
            memcmp(&samples[i - 1].value, &samples[i].value, sizeof(struct buffer)) != 0) {
            cr_assert_fail("two objects read:\n%s", samples[i].text);
        }
        distinct += !reads_alike;
        free(samples[i - 1].text);
    }
    cr_assert_gt(distinct, OBJECT_COUNT / 10);
    free(samples[OBJECT_COUNT - 1].text);
    free(samples);
}

Test(kubernetes, a_difference_beyond_the_capacity_shows)
{
    struct sample samples[2];

    for (size_t i = 0; i < 2; i++) {
        struct buffer fields = {};

        for (size_t count = 0; count < 100; count++) {
            add_integer(&fields, 2, count == 99 ? i : 0);
        }
        samples[i] = describe(&fields, 200);
    }
    cr_assert_str_neq(samples[0].text, samples[1].text);
    free(samples[0].text);
    free(samples[1].text);
}

Test(kubernetes, adjacent_empty_fields_share_a_line)
{
    struct buffer fields = {};
    struct sample sample;

    for (uint64_t field = 2; field <= 6; field++) {
        add_bytes(&fields, field, "80", field == 5 ? 2 : 0);
    }
    sample = describe(&fields, 1024);
    cr_assert_str_eq(strstr(sample.text, "metadata:"),
                     "metadata:\n2, 3, 4: \"\"\n5: \"80\"\n6: \"\"\n");
    free(sample.text);
}
