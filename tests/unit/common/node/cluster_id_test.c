/*
 * Tests that the ID of a restored cluster identifies its relatives, and no other cluster.
 */
#include "common/node/cluster_id.h"

#include <criterion/criterion.h>

#include "tests/support/seed.h"

Test(cluster_id, all_restores_of_one_cluster_are_related)
{
    uint64_t random = test_seed("cluster_id");

    for (int round = 0; round < 1000; round++) {
        const uint64_t first = test_random(&random);
        uint64_t parent = first;

        for (int restores = 1; restores <= 32; restores++) {
            const uint64_t child = ms_cluster_id_after(parent, test_random(&random));
            const uint64_t sibling = ms_cluster_id_after(parent, test_random(&random));

            if (!ms_cluster_id_is_related(child, first) ||
                !ms_cluster_id_is_related(child, sibling) ||
                ms_cluster_id_is_related(child, child) ||
                ms_cluster_id_is_related(child, parent ^ UINT64_C(1) << MS_CLUSTER_ID_OWN_BITS)) {
                cr_assert_fail("after %d restores of %#jx", restores, (uintmax_t)first);
            }
            parent = child;
        }
    }
}

Test(cluster_id, the_layout_is_fixed)
{
    cr_assert_eq(ms_cluster_id_after(0x1234ff0000000001, 0xaaaaaabbbbbbbbbb), 0x1234ffbbbbbbbbbb);
    cr_assert_eq(ms_cluster_id_after(0, 0xaaaaaabbbbbbbbbb), 0xaaaaaabbbbbbbbbb);
    cr_assert_not(ms_cluster_id_is_related(1, 0));
}
