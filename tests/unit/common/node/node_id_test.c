/*
 * Tests for parsing and choosing member ids.
 */
#include "common/node/node_id.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>

Test(node_id, decimal_and_hexadecimal_forms_are_parsed)
{
    static const struct {
        const char *text;
        node_id id; /* 0 if the text is invalid */
    } cases[] = {{"10", 10},
                 {"0x10", 16},
                 {"1a", 26},
                 {"18446744073709551613", MS_NODE_ID_MAX},
                 {"FFFFfffffffffffd", MS_NODE_ID_MAX},
                 {"18446744073709551614", 0},
                 {"18446744073709551616", 0},
                 {"fffffffffffffffe", 0},
                 {"1000000000000000a", 0},
                 {"", 0},
                 {"0", 0},
                 {"0x", 0},
                 {"0x0x1", 0},
                 {"-1", 0},
                 {" 1", 0},
                 {"1g", 0}};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        node_id id = 0;

        cr_assert_eq(ms_node_id_parse(cases[i].text, &id), cases[i].id != 0, "%s", cases[i].text);
        cr_assert_eq(id, cases[i].id, "%s", cases[i].text);
    }
}

/* About one random number in 2,000 has no letter in its hexadecimal form. */
Test(node_id, generated_ids_use_every_allowed_bit_and_parse_in_both_forms)
{
    node_id bits = 0;

    for (int i = 0; i < 20000; i++) {
        const node_id id = ms_node_id_generate();
        node_id parsed = 0;
        char hex[17];

        (void)snprintf(hex, sizeof(hex), "%" PRIx64, id);
        cr_assert(ms_node_id_parse(hex, &parsed) && parsed == id, "%s", hex);
        bits |= id;
    }
    cr_assert_eq(bits, UINT64_MAX);
}
