/*
 * Tests the permissions of the memory engine's state directories.
 */
#include "common/memdb/dirs.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

Test(memdb_dirs, group_access_is_revoked_only_in_the_data_directory)
{
    char parent[] = "/tmp/metastore-memdb-dirs-XXXXXX";
    struct ms_memdb_dirs dirs;

    cr_assert_not_null(mkdtemp(parent));
    ms_memdb_dirs_init(&dirs, parent, parent);
    for (int i = 0; i < MS_MEMDB_DIR_COUNT; i++) {
        int fd = -1;

        cr_assert_eq(mkdir(dirs.state[i], 0700), 0);
        cr_assert_eq(chmod(dirs.state[i], 02770), 0);
        ms_memdb_dirs_create(&dirs, i);
        cr_assert_eq(ms_memdb_dirs_open_private(AT_FDCWD, dirs.state[i], &fd, NULL),
                     i == MS_MEMDB_PRIMARY ? MS_EPERM : MS_OK);
        cr_assert(fd < 0 || close(fd) == 0);
    }
    ms_memdb_dirs_remove(&dirs);
    cr_assert_eq(rmdir(dirs.state[MS_MEMDB_PRIMARY]), 0);
    cr_assert_eq(rmdir(parent), 0);
}
