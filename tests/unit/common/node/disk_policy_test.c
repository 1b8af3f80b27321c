/*
 * Tests the exact amount of free space at which each use of the disk becomes allowed.
 */
#include "common/node/disk_policy.h"

#include <criterion/criterion.h>

#define MIB(n) ((uint64_t)(n) << 20)

/* No two facts are equal, so that a rule cannot read the wrong one unnoticed. */
#define FACTS .reserve_bytes = 4000, .claimed_bytes = 300, .used_bytes = 20, .segment_bytes = 64

Test(disk_policy, each_use_is_allowed_from_its_threshold)
{
    static const struct {
        enum ms_disk_use use;
        uint64_t bytes;
        struct ms_disk_facts facts;
        uint64_t threshold;
    } cases[] = {
        {MS_DISK_WAL_EXTEND, 0, {FACTS}, 300},
        {MS_DISK_WAL_EXTEND, 64, {FACTS}, 364},
        {MS_DISK_WAL_RESUME, 0, {FACTS}, 364},
        {MS_DISK_WAL_RESUME, 64, {FACTS}, 428},
        {MS_DISK_GROW, 0, {FACTS}, 4300},
        {MS_DISK_LOG_ACCEPT, 0, {FACTS, .low_written_bytes = 999}, 3000},
        {MS_DISK_LOG_ACCEPT, 0, {FACTS, .low_written_bytes = 1000}, 3300},
        {MS_DISK_LOG_APPEND, 0, {FACTS, .low_written_bytes = 999}, 2000},
        {MS_DISK_LOG_APPEND, 0, {FACTS, .low_written_bytes = 1000}, 2300},
        {MS_DISK_LOG_RECLAIM, 7, {FACTS, .low_written_bytes = 1000}, 2007},
        {MS_DISK_ENGINE_WRITE, 7, {FACTS}, 1007},
        {MS_DISK_ENGINE_GUESS, 7, {FACTS}, 8014},
        {MS_DISK_ENGINE_CONVERT, 0, {FACTS}, MIB(128) + 4300},
        {MS_DISK_ENGINE_SORT, 7, {FACTS}, 4047},
        {MS_DISK_ROCKS_OPEN, 0, {FACTS}, MIB(1)},
        {MS_DISK_ROCKS_REOPEN, 0, {FACTS}, 2000},
        {MS_DISK_ROCKS_REPLAY, 0, {FACTS}, MIB(1024)},
        {MS_DISK_CHECKPOINT_SEND, 0, {FACTS}, 4321},
        {MS_DISK_CHECKPOINT_INSTALL, 7, {FACTS}, MIB(128) + 7},
        {MS_DISK_CLIENT_SNAPSHOT, 0, {FACTS}, 4320},
        {MS_DISK_CLIENT_SNAPSHOT, 0, {FACTS}, 40}, /* Writes are blocked already. */
        {MS_DISK_STATE_COPY, 7, {FACTS}, 14},
        {MS_DISK_STATE_FALLBACK, 7, {FACTS}, 24},
        {MS_DISK_STATE_MOVE, 7, {FACTS}, MIB(64) + 7},
        {MS_DISK_ARCHIVE_SEGMENT, 7, {FACTS}, 28},
        {MS_DISK_BACKUP_DOWNLOAD, 7, {FACTS}, 32},
        {MS_DISK_BACKUP_DOWNLOAD, UINT64_MAX / 4, {FACTS}, UINT64_MAX},
        {MS_DISK_BACKUP_WRITE, 7, {FACTS}, 47},
        {MS_DISK_BACKUP_ON_NODE, 7, {FACTS, .total_bytes = MIB(100)}, MIB(50) + 40},
        {MS_DISK_BACKUP_ON_NODE, 30, {FACTS, .total_bytes = MIB(2000)}, MIB(512) + 60},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ms_disk_facts facts = cases[i].facts;

        facts.free_bytes = cases[i].threshold;
        cr_expect(ms_disk_allows(cases[i].use, cases[i].bytes, facts), "case %zu", i);
        facts.free_bytes--;
        cr_expect_not(ms_disk_allows(cases[i].use, cases[i].bytes, facts), "case %zu", i);
    }
}

Test(disk_policy, a_state_may_grow_by_half_of_the_spare_space)
{
    cr_expect_eq(ms_disk_growth_bytes((struct ms_disk_facts){FACTS, .free_bytes = 4299}), 0);
    cr_expect_eq(ms_disk_growth_bytes((struct ms_disk_facts){FACTS, .free_bytes = 4400}), 50);
}

Test(disk_policy, the_reserve_follows_the_write_buffers_and_the_disk)
{
    cr_expect_eq(ms_disk_reserve_bytes(0, 0), MIB(128));
    cr_expect_eq(ms_disk_reserve_bytes(MIB(16), MIB(10000)), MIB(128));
    cr_expect_eq(ms_disk_reserve_bytes(MIB(64), MIB(10000)), MIB(256));
    cr_expect_eq(ms_disk_reserve_bytes(MIB(64), MIB(80)), MIB(10));
}
