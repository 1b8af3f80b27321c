/*
 * Tests that the compiler clears all bytes that an initializer does not name. C23 promises this
 * only for an empty initializer, and GCC does more only on request. See ZERO_INIT in the Makefile.
 */
#include <criterion/criterion.h>
#include <stdint.h>
#include <string.h>

struct padded {
    uint8_t kind;
    uint64_t value;
};

union sized {
    uint8_t small;
    uint64_t large[4];
};

/* Fills the part of the stack that the caller's next function will use. */
[[gnu::noinline]] static void fill_stack(void)
{
    volatile uint8_t bytes[1024];

    for (size_t i = 0; i < sizeof(bytes); i++) {
        bytes[i] = 0xff;
    }
}

[[gnu::noinline]] static void copy_padded(uint8_t *out, uint8_t kind)
{
    const struct padded padded = {.kind = kind, .value = 0};

    memcpy(out, &padded, sizeof(padded));
}

[[gnu::noinline]] static void copy_sized(uint8_t *out, uint8_t small)
{
    const union sized sized = {.small = small};

    memcpy(out, &sized, sizeof(sized));
}

Test(initializer, clears_padding)
{
    static const uint8_t expected[sizeof(struct padded)] = {1};
    uint8_t bytes[sizeof(expected)];

    fill_stack();
    copy_padded(bytes, 1);
    cr_assert_arr_eq(bytes, expected, sizeof(expected));
}

Test(initializer, clears_the_rest_of_a_union)
{
    static const uint8_t expected[sizeof(union sized)] = {1};
    uint8_t bytes[sizeof(expected)];

    fill_stack();
    copy_sized(bytes, 1);
    cr_assert_arr_eq(bytes, expected, sizeof(expected));
}
