/* Tests which errors count as a lack of space. tests/surroundings causes them on real file systems.
 */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include <criterion/criterion.h>

#include "common/os/disk.h"

Test(disk, names_each_shortage)
{
    cr_assert_eq(ms_disk_shortage_of(EDQUOT, "/"), MS_DISK_QUOTA);
    cr_assert_eq(ms_disk_shortage_of(EFBIG, "/"), MS_DISK_FILE_SIZE);
    cr_assert_eq(ms_disk_shortage_of(ENOSPC, "/missing"), MS_DISK_BLOCKS);
    cr_assert_eq(ms_disk_shortage_of(EIO, "/"), MS_DISK_NO_SHORTAGE);
    cr_assert_not(ms_disk_is_shortage(0));
    cr_assert_not(ms_disk_is_shortage(EROFS));
}

Test(disk, finds_a_shortage_in_a_message)
{
    cr_assert_eq(ms_disk_find_shortage("IO error: While appending: 7.sst: Disk quota exceeded"),
                 EDQUOT);
    cr_assert_eq(ms_disk_find_shortage("IO error: While appending: 7.sst: File too large"), EFBIG);
    cr_assert_eq(ms_disk_find_shortage("IO error: No space left on device: 7.sst"), ENOSPC);
    cr_assert_eq(ms_disk_find_shortage("IO error: 7.sst: Input/output error"), 0);
}

Test(disk, a_file_system_without_a_size_is_not_full)
{
    const struct ms_disk disk = ms_disk_measure(-1, "/proc");

    cr_assert(disk.is_known && disk.total_bytes == 0 && !disk.has_few_inodes);
    cr_assert_eq(disk.free_bytes, MS_DISK_UNREPORTED_BYTES);
}

Test(disk, a_trial_finds_a_limit_and_leaves_nothing)
{
    const struct rlimit limit = {1 << 20, 1 << 20};
    char directory[] = "/tmp/metastore-disk-XXXXXX";

    cr_assert_not_null(mkdtemp(directory));
    cr_assert_eq(ms_disk_try(directory, UINT64_C(1) << 60), ENOSPC);
    cr_assert(signal(SIGXFSZ, SIG_IGN) != SIG_ERR && setrlimit(RLIMIT_FSIZE, &limit) == 0);
    cr_assert_eq(ms_disk_try(directory, 1 << 20), 0);
    cr_assert_eq(ms_disk_try(directory, 24 << 20), EFBIG);
    cr_assert_eq(rmdir(directory), 0);
    cr_assert_eq(ms_disk_try(directory, 1 << 20), 0, "a missing directory is no shortage");
}
