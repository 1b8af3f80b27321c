/*
 * Tests recovery of the memory engine from combinations of existing state, snapshots and log.
 */
#include <fcntl.h>

#include "tests/unit/storaged/startup/fixture.h"

static void flip_byte(const struct site *site, const struct snapshot_file *file, off_t at)
{
    char name[SNAPSHOT_NAME_BYTES];
    char path[400];
    uint8_t byte;
    int fd;

    snapshot_files_name(file, name);
    (void)snprintf(path, sizeof(path), "%s/%s", site->snap, name);
    fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert_geq(fd, 0);
    cr_assert_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 0x40;
    cr_assert_eq(pwrite(fd, &byte, 1, at), 1);
    (void)close(fd);
}

/* ---- tests ---- */

Test(rebuild, starts_from_nothing_and_applies_what_is_committed)
{
    struct site site;

    site_init(&site);
    start(&site, MS_END_NONE);
    cr_assert(!site.result.reused);
    expect_state(&site, 0);
    stop(&site);
    log_extend(&site, 320, 300); /* the last 20 entries are not committed */
    start(&site, MS_END_CRASHED);
    expect_state(&site, 300);
    cr_assert_eq(site.result.entries, 300);
    stop(&site);
    log_extend(&site, 320, 400); /* 80 committed entries are not in the local log */
    start(&site, MS_END_CRASHED);
    expect_state(&site, 320);
    site_fini(&site);
}

Test(rebuild, reuses_the_state_of_a_killed_process)
{
    struct site site;

    site_init(&site);
    log_extend(&site, 200, 200);
    start(&site, MS_END_NONE);
    stop(&site);
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    cr_assert_null(site.result.invalid_reason);
    cr_assert_eq(site.result.entries, 0);
    expect_state(&site, 200);
    stop(&site);
    log_extend(&site, 250, 240);
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    cr_assert_eq(site.result.entries, 40);
    expect_state(&site, 240);
    site_fini(&site);
}

/*
 * A membership change and the configuration that it produces are written to disk separately. The
 * change can already be marked as committed while its configuration is still missing. The log
 * replay must stop at such a change.
 */
Test(rebuild, replay_stops_at_an_unrecorded_configuration)
{
    struct site site;

    site_init(&site);
    log_extend(&site, 320, 320);
    site.log->log.conf_index = 250;
    start(&site, MS_END_NONE);
    expect_state(&site, 299);
    cr_assert_eq(site.result.entries, 299);
    stop(&site);
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    expect_state(&site, 299);
    stop(&site);
    site.log->log.conf_index = 300;
    start(&site, MS_END_KILLED);
    cr_assert(site.result.reused);
    expect_state(&site, 320);
    stop(&site);
    site.log->log.conf_index = 0;
    start(&site, MS_END_CRASHED);
    expect_state(&site, CONF_EVERY - 1);
    site_fini(&site);
}

/*
 * An in-memory state is not reused if it was built from a different Raft log. This happens, for
 * example, if the data directory was replaced.
 */
Test(rebuild, a_state_that_does_not_match_the_log_is_rebuilt)
{
    struct site site;

    site_init(&site);
    log_extend(&site, 200, 200);
    start(&site, MS_END_NONE);
    stop(&site);
    log_extend(&site, 150, 150);
    start(&site, MS_END_KILLED);
    cr_assert(!site.result.reused);
    cr_assert_not_null(strstr(site.result.invalid_reason, "ahead of the log"));
    expect_state(&site, 150);
    stop(&site);
    site.log->entries[150].term = 9;
    log_extend(&site, 160, 160);
    start(&site, MS_END_KILLED);
    cr_assert(!site.result.reused);
    cr_assert_not_null(strstr(site.result.invalid_reason, "does not match the log"));
    cr_assert_eq(applied_of(&site), 160);
    site_fini(&site);
}

Test(rebuild, continues_from_the_newest_snapshot)
{
    struct site site;

    site_init(&site);
    log_extend(&site, 220, 220);
    start(&site, MS_END_NONE);
    (void)take_snapshot(&site);
    stop(&site);
    site.log->log.first_index = 201; /* simulates log compaction */
    site.log->log.snapshot_index = 220;
    site.log->log.snapshot_term = 3;
    log_extend(&site, 300, 290);
    start(&site, MS_END_CRASHED);
    cr_assert_eq(site.result.snapshot_index, 220);
    cr_assert_eq(site.result.entries, 70);
    cr_assert_eq(site.result.corruption.status, MS_OK);
    expect_state(&site, 290);
    site_fini(&site);
}

/*
 * If the log ends before the snapshot's index, it has lost acknowledged entries, so startup must
 * fail.
 */
Test(rebuild, a_log_that_ends_before_a_snapshot_is_rejected)
{
    struct ms_err cause = {0};
    struct site site;

    site_init(&site);
    log_extend(&site, 220, 220);
    start(&site, MS_END_NONE);
    (void)take_snapshot(&site);
    stop(&site);
    log_extend(&site, 150, 150);
    cr_assert_eq(try_start(&site, MS_END_CRASHED, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "snapshot at entry 220, but the log ends at entry 150"),
                       "%s", cause.text);
    stop(&site);
    log_extend(&site, 220, 220);
    start(&site, MS_END_CRASHED);
    expect_state(&site, 220);
    site_fini(&site);
}

/*
 * A corrupt snapshot is skipped only if the log still has all entries needed to recover from an
 * older state. Otherwise startup fails.
 */
Test(rebuild, a_corrupt_snapshot_is_skipped_or_fails_startup)
{
    struct snapshot_file first;
    struct snapshot_file second;
    struct ms_err cause = {0};
    struct site site;

    site_init(&site);
    log_extend(&site, 120, 120);
    start(&site, MS_END_NONE);
    first = take_snapshot(&site);
    stop(&site);
    log_extend(&site, 220, 220);
    start(&site, MS_END_KILLED);
    second = take_snapshot(&site);
    stop(&site);
    log_extend(&site, 300, 300);
    flip_byte(&site, &second, 1000);

    site.log->log.first_index = 122; /* leaves a gap of one entry after the first snapshot */
    cr_assert_eq(try_start(&site, MS_END_CRASHED, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "00000000000000000220"), "%s", cause.text);
    cr_assert_not_null(strstr(cause.text, "at byte"), "%s", cause.text);
    cr_assert(site.result.is_lost);
    stop(&site);

    site.log->log.first_index = 100;
    start(&site, MS_END_CRASHED);
    cr_assert_eq(site.result.snapshot_index, 120);
    cr_assert_eq(site.result.corruption.status, MS_ECORRUPT);
    cr_assert_eq(snapshot_files_get(site.files, 1, &second), MS_ENOENT, "it is set aside");
    expect_state(&site, 300);
    stop(&site);

    flip_byte(&site, &first, 1000);
    site.log->log.first_index = 100;
    cr_assert_eq(try_start(&site, MS_END_CRASHED, &cause), MS_ECORRUPT);
    stop(&site);

    site.log->log.first_index = 1; /* a complete log needs no snapshot */
    start(&site, MS_END_CRASHED);
    cr_assert_eq(site.result.snapshot_index, 0);
    expect_state(&site, 300);
    site_fini(&site);
}

Test(rebuild, a_compacted_log_needs_a_snapshot)
{
    struct ms_err cause = {0};
    struct site site;

    site_init(&site);
    site.log->log.first_index = 50;
    log_extend(&site, 60, 60);
    cr_assert_eq(try_start(&site, MS_END_NONE, &cause), MS_ECORRUPT);
    cr_assert_not_null(strstr(cause.text, "no snapshot"), "%s", cause.text);
    site_fini(&site);
}
