/*
 * Tests which files in a backup directory are found and deleted.
 */
#include "supervisor/backup/series.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "supervisor/datadir/directories.h"

static char dir[] = "/tmp/series_test.XXXXXX";
static struct ms_err err;
static struct backup_dir opened;

static void ignore_progress(void *ctx, const char *activity, uint64_t done, uint64_t total)
{
    (void)ctx, (void)activity, (void)done, (void)total;
}

static const struct backup_monitor monitor = {.progress = ignore_progress, .cancel_fd = -1};

static void set_up(void)
{
    cr_assert_not_null(mkdtemp(dir));
    cr_assert_eq(chdir(dir), 0);
    cr_assert_eq(backup_dir_open(&opened, dir, &monitor, &err), MS_OK);
}

static void tear_down(void)
{
    backup_dir_close(&opened);
    (void)directories_remove(dir, NULL);
}

TestSuite(series, .init = set_up, .fini = tear_down);

/* A later backup has an earlier time, as if the clock ran backwards. */
static struct backup_name name_of(uint64_t sequence)
{
    return (struct backup_name){.cluster_id = 7,
                                .source = "m1.ab",
                                .sequence = sequence,
                                .time_s = 1800000000 - sequence,
                                .index = 10 * sequence,
                                .revision = 50};
}

static const char *text_of(struct backup_name name)
{
    static char text[BACKUP_NAME_BYTES];

    backup_name_format(&name, text);
    return text;
}

static void create(const char *name)
{
    cr_assert_eq(close(creat(name, 0600)), 0);
}

static bool exists(const char *name)
{
    struct stat st;

    return lstat(name, &st) == 0;
}

Test(series, only_exact_names_are_parsed)
{
    static const char *const others[] = {
        "metastore-0000000000000007-cli-00000001-20270115T075959Z-i10-r50.backup.gz",
        "metastore-0000000000000007-cli-00000001-20270115T075959Z-i10-r50",
        "metastore-0000000000000007-cli-1-20270115T075959Z-i10-r50.backup",
        "metastore-0000000000000007-cli-00000000-20270115T075959Z-i10-r50.backup",
        "metastore-0000000000000007-cli-00000001-20270230T075959Z-i10-r50.backup",
        "metastore.backup",
    };
    struct backup_name name;

    cr_assert_str_eq(text_of(name_of(1)),
                     "metastore-0000000000000007-m1.ab-00000001-20270115T075959Z-i10-r50.backup");
    cr_assert(backup_name_parse(text_of(name_of(1)), &name));
    cr_assert_eq(name.time_s, name_of(1).time_s);
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        cr_assert_not(backup_name_parse(others[i], &name), "%s", others[i]);
    }
}

Test(series, pruning_follows_the_sequence_and_not_the_clock)
{
    const uint64_t keeps[] = {100, 7, 1};
    const struct backup_name newest = name_of(30);
    struct backup_name found;
    uint64_t number;

    for (uint64_t i = 1; i <= 30; i++) {
        create(text_of(name_of(i)));
    }
    cr_assert_eq(backup_series_find_newest(&opened, "m1.ab", &found, &err), MS_OK);
    cr_assert_eq(found.sequence, 30);
    for (size_t k = 0; k < sizeof(keeps) / sizeof(keeps[0]); k++) {
        cr_assert_eq(backup_series_prune(&opened, &newest, keeps[k], &number, &err), MS_OK);
        for (uint64_t i = 1; i <= 30; i++) {
            cr_assert_eq(exists(text_of(name_of(i))), i + keeps[k] > 30);
        }
    }
    cr_assert_eq(number, 6);
}

Test(series, pruning_spares_everything_that_the_new_backup_does_not_replace)
{
    struct backup_name spared[] = {name_of(1), name_of(2), name_of(3), name_of(9), name_of(10)};
    const struct backup_name newest = name_of(9);
    uint64_t deleted;

    spared[0].cluster_id++;
    spared[1].source[1] = '2';
    spared[2].revision++;
    for (size_t i = 0; i < sizeof(spared) / sizeof(spared[0]); i++) {
        create(text_of(spared[i]));
    }
    cr_assert_eq(symlink("/etc/passwd", text_of(name_of(4))), 0);
    create(text_of(name_of(5)));
    cr_assert_eq(backup_series_prune(&opened, &newest, 1, &deleted, &err), MS_OK);
    cr_assert_eq(deleted, 1);
    cr_assert_not(exists(text_of(name_of(5))));
}

/* Segment `number` has the 7 entries up to 7 * number. */
static const char *segment_path(uint64_t number)
{
    static char path[PATH_MAX];
    struct backup_name name = name_of(7 * number - 6);

    name.index = 7 * number;
    name.is_segment = true;
    return backup_dir_path(&opened, &name, path);
}

Test(series, pruning_keeps_exactly_the_segments_that_a_remaining_backup_needs)
{
    const struct backup_name newest = name_of(10);
    uint64_t deleted;

    cr_assert_eq(mkdir(BACKUP_ARCHIVE_DIR, 0700), 0);
    for (uint64_t i = 1; i <= 20; i++) {
        create(text_of(name_of((i + 1) / 2)));
        create(segment_path(i));
    }
    for (uint64_t oldest = 2; oldest <= 10; oldest++) {
        cr_assert_eq(backup_series_prune(&opened, &newest, 11 - oldest, &deleted, &err), MS_OK);
        for (uint64_t i = 1; i <= 20; i++) {
            cr_assert_eq(exists(segment_path(i)), 7 * i > name_of(oldest).index);
        }
    }
}

Test(series, only_abandoned_temporary_files_are_removed)
{
    static const char *const names[] = {
        ".metastore-cli-0000000000000001.part", ".metastore-m2.ab-0000000000000002.part",
        ".metastore-cli-0000000000000003.part", ".metastore-m2.ab-0000000000000004.part",
        ".metastore-cli-notes.part"};
    const struct timespec long_ago[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
    int fd;

    for (size_t i = 0; i < 5; i++) {
        create(names[i]);
    }
    cr_assert_eq(utimensat(AT_FDCWD, names[1], long_ago, 0), 0);
    fd = open(names[2], O_RDWR | O_CLOEXEC);
    cr_assert_eq(flock(fd, LOCK_EX), 0);
    backup_series_remove_partial(dir, "cli");
    for (size_t i = 0; i < 5; i++) {
        cr_assert_eq(exists(names[i]), i >= 2, "%s", names[i]);
    }
    (void)close(fd);
}
