/*
 * Tests the encoding and validation of a configuration change's context.
 */
#include "raftd/conf/member_context.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"

static struct member_context sample(void)
{
    return (struct member_context){.cluster_id = UINT64_C(0x1122334455667788),
                                   .request = {.client_id = 7, .seq = 9},
                                   .data_id = UINT64_C(0xfedcba9876543210),
                                   .auto_promote = true,
                                   .peer_url = "http://127.0.0.1:9022",
                                   .client_urls = "http://127.0.0.1:9122"};
}

Test(member_context, round_trips)
{
    const struct member_context context = sample();
    uint8_t bytes[MEMBER_CONTEXT_BYTES_MAX];
    size_t len = member_context_encode(&context, bytes);
    struct member_context decoded;

    cr_assert_eq(len, 40 + strlen(context.peer_url) + strlen(context.client_urls));
    cr_assert_eq(member_context_decode(bytes, len, &decoded), MS_OK);
    cr_assert_eq(memcmp(&decoded, &context, sizeof(decoded)), 0);
}

Test(member_context, longest_urls_fit)
{
    struct member_context context = sample();
    uint8_t bytes[MEMBER_CONTEXT_BYTES_MAX];
    struct member_context decoded;

    memset(context.peer_url, 'u', sizeof(context.peer_url) - 1);
    memset(context.client_urls, 'c', sizeof(context.client_urls) - 1);
    (void)member_context_encode(&context, bytes);
    cr_assert_eq(bytes[0], 1, "a context without a name has the format of cluster version 1");
    memset(context.name, 'n', sizeof(context.name) - 1);
    (void)member_context_encode(&context, bytes);
    cr_assert_eq(bytes[0], 2, "a context without a placement has the format of cluster version 2");
    context.placement = ms_placement_of("", 0);
    memset(context.placement.zone, 'z', sizeof(context.placement.zone) - 1);
    cr_assert_eq(member_context_encode(&context, bytes), sizeof(bytes));
    cr_assert_eq(member_context_decode(bytes, sizeof(bytes), &decoded), MS_OK);
    cr_assert_str_eq(decoded.peer_url, context.peer_url);
    cr_assert_str_eq(decoded.client_urls, context.client_urls);
    cr_assert_str_eq(decoded.name, context.name);
    cr_assert(ms_placement_equal(&decoded.placement, &context.placement));
    for (size_t cut = 1; cut < sizeof(bytes); cut++) {
        cr_assert_eq(member_context_decode(bytes, cut, &decoded), MS_ECORRUPT, "%zu bytes", cut);
    }
}

Test(member_context, empty_input_decodes_to_zeroed_context)
{
    struct member_context decoded = sample();

    cr_assert_eq(member_context_decode(NULL, 0, &decoded), MS_OK);
    cr_assert_eq(decoded.cluster_id, 0);
    cr_assert_eq(decoded.request.client_id, 0);
    cr_assert_eq(decoded.data_id, 0);
    cr_assert_str_empty(decoded.peer_url);
}

Test(member_context, truncated_or_extended_input_is_rejected)
{
    const struct member_context context = sample();
    uint8_t bytes[MEMBER_CONTEXT_BYTES_MAX + 1] = {0};
    size_t len = member_context_encode(&context, bytes);
    struct member_context decoded = {.data_id = 5};

    for (size_t cut = 1; cut < len; cut++) {
        cr_assert_eq(member_context_decode(bytes, cut, &decoded), MS_ECORRUPT, "%zu bytes", cut);
    }
    cr_assert_eq(member_context_decode(bytes, len + 1, &decoded), MS_ECORRUPT);
    cr_assert_eq(decoded.data_id, 5, "an error leaves *out alone");
}

Test(member_context, invalid_fields_are_rejected)
{
    const struct member_context context = sample();
    static const struct {
        size_t at;
        uint8_t value;
    } faults[] = {{0, 0}, {1, 2},  {4, 1},     {7, 1},     {2, 255},
                  {3, 1}, {40, 0}, {45, '\n'}, {45, 0x80}, {50, ' '}};

    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
        uint8_t bytes[MEMBER_CONTEXT_BYTES_MAX];
        size_t len = member_context_encode(&context, bytes);
        struct member_context decoded;

        bytes[faults[i].at] = faults[i].value;
        cr_assert_eq(member_context_decode(bytes, len, &decoded), MS_ECORRUPT, "fault %zu", i);
    }
}
