/*
 * Tests the discovery of the cgroup's memory limit, with copies of the kernel's files.
 */
#include "common/os/cgroup.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <criterion/criterion.h>

static char dir[] = "/tmp/metastore-cgroup-XXXXXX";

static void write_file(const char *name, const char *text)
{
    char path[512];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    file = fopen(path, "we");
    cr_assert_not_null(file, "%s", path);
    cr_assert_geq(fputs(text, file), 0);
    cr_assert_eq(fclose(file), 0);
}

/*
 * Creates the fake cgroups "a" and "a/b" under `dir`. The fake mount table says that the cgroup
 * directory `root` is mounted on `dir`.
 */
static void start(const char *groups, const char *root, const char *type_and_options)
{
    char text[512];

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(text, sizeof(text), "%s/a", dir);
    cr_assert_eq(mkdir(text, 0700), 0);
    (void)snprintf(text, sizeof(text), "%s/a/b", dir);
    cr_assert_eq(mkdir(text, 0700), 0);
    (void)snprintf(text, sizeof(text),
                   "junk\n1 0 8:1 / / rw - ext4 /dev/a rw\n2 1 0:3 %s %s rw shared:4 - %s\n", root,
                   dir, type_and_options);
    write_file("mountinfo", text);
    write_file("cgroup", groups);
}

static int remove_entry(const char *path, const struct stat *info, int type, struct FTW *walk)
{
    (void)info;
    (void)type;
    (void)walk;
    return remove(path);
}

static void finish(void)
{
    (void)nftw(dir, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

TestSuite(cgroup, .fini = finish);

Test(cgroup, v2_uses_the_lowest_limit_of_all_ancestors)
{
    start("0::/a/b\n", "/", "cgroup2 cgroup2 rw");
    write_file("a/b/memory.max", "max\n");
    cr_assert_eq(ms_cgroup_memory_limit_bytes(dir), 0);
    write_file("a/memory.max", "3000\n");
    cr_assert_eq(ms_cgroup_memory_limit_bytes(dir), 3000);
    write_file("a/b/memory.high", "2000\n");
    cr_assert_eq(ms_cgroup_memory_limit_bytes(dir), 2000);
}

Test(cgroup, v2_in_a_cgroup_namespace)
{
    start("0::/\n", "/", "cgroup2 cgroup2 rw");
    write_file("memory.max", "3000\n");
    write_file("a/memory.max", "1000\n");
    cr_assert_eq(ms_cgroup_memory_limit_bytes(dir), 3000);
}

Test(cgroup, v1_with_only_a_subtree_mounted)
{
    start("5:cpu:/a/b\n4:blkio,memory:/docker/1/a\n0::/\n", "/docker/1",
          "cgroup cgroup rw,blkio,memory");
    write_file("a/b/memory.limit_in_bytes", "1000\n");
    write_file("a/memory.limit_in_bytes", "9223372036854771712\n");
    cr_assert_eq(ms_cgroup_memory_limit_bytes(dir), 0);
    write_file("a/memory.limit_in_bytes", "3000\n");
    cr_assert_eq(ms_cgroup_memory_limit_bytes(dir), 3000);
    write_file("a/memory.stat", "cache 5\nhierarchical_memory_limit 2000\n");
    cr_assert_eq(ms_cgroup_memory_limit_bytes(dir), 2000);
}

Test(cgroup, v2_finds_the_cpu_quota_of_an_ancestor)
{
    start("0::/a/b\n", "/", "cgroup2 cgroup2 rw");
    write_file("a/b/cpu.max", "max 100000\n");
    write_file("a/b/memory.max", "3000\n");
    cr_assert_eq(ms_cgroup_cpu_limit_cores(dir), 0);
    write_file("a/cpu.max", "50000 100000\n");
    cr_assert_eq(ms_cgroup_cpu_limit_cores(dir), 1);
    write_file("a/cpu.max", "125000 10000\n");
    cr_assert_eq(ms_cgroup_cpu_limit_cores(dir), 13);
    write_file("a/b/cpu.max", "800000 100000\n");
    cr_assert_eq(ms_cgroup_cpu_limit_cores(dir), 8);
}

Test(cgroup, v1_finds_the_cpu_quota)
{
    start("5:cpuset:/\n4:cpu,cpuacct:/a\n", "/", "cgroup cgroup rw,cpu,cpuacct");
    write_file("a/cpu.cfs_quota_us", "-1\n");
    cr_assert_eq(ms_cgroup_cpu_limit_cores(dir), 0);
    write_file("a/cpu.cfs_quota_us", "200000\n");
    write_file("a/cpu.cfs_period_us", "50000\n");
    cr_assert_eq(ms_cgroup_cpu_limit_cores(dir), 4);
}
