/*
 * Probes of the disk of host 1.
 */
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "tests/simulator/machine/probes/probe.h"

enum {
    SECTOR_BYTES = 512,
    FILE_BYTES = 8192,
    CUTS = 50
};
enum {
    LOST = 1,
    KEPT = 2,
    TORN = 4
};

static char data[FILE_BYTES] __attribute__((aligned(FILE_BYTES)));
static int fd;

static void sync_path(const char *path)
{
    const int path_fd = open(path, O_RDONLY);

    CHECK(fsync(path_fd) == 0 && close(path_fd) == 0);
}

static ssize_t fill(int file_fd, char letter)
{
    return pwrite(file_fd, memset(data, letter, FILE_BYTES), FILE_BYTES, 0);
}

/* Moves to host 1, and opens a durable file "a" that is filled with 'o', for old. */
static void prepare(void)
{
    enter(1);
    CHECK(chdir(SIM_ROOT "/disk1") == 0);
    fd = open("a", O_RDWR | O_CREAT | O_TRUNC, 0640);
    CHECK(fill(fd, 'o') == FILE_BYTES && fsync(fd) == 0);
    sync_path(".");
}

/* Returns what has become of filling "a" with 'n', for new. */
static int outcome(void)
{
    int seen = 0;

    CHECK(read(open("a", O_RDONLY), data, FILE_BYTES) == FILE_BYTES);
    for (const char *at = data; at < data + FILE_BYTES; at += SECTOR_BYTES) {
        CHECK(memcmp(at, at + 1, SECTOR_BYTES - 1) == 0);
        seen |= *at == 'n' ? KEPT : LOST;
    }
    return seen == (LOST | KEPT) ? TORN : seen;
}

/* Returns all outcomes of cutting the power 50 ms after starting `change`. */
static int outcomes(void (*change)(void))
{
    int seen = 0;

    for (int i = 0; i < CUTS; i++) {
        prepare();
        start(1, change);
        CHECK(usleep(50000) == 0);
        reboot_host(1);
        seen |= outcome();
    }
    return seen;
}

static void write_plain(void)
{
    CHECK(fill(fd, 'n') == FILE_BYTES);
}

static void write_and_sync(void)
{
    CHECK(fill(fd, 'n') == FILE_BYTES && fdatasync(fd) == 0);
}

static void write_direct(void)
{
    const int direct_fd = open("a", O_WRONLY | O_DSYNC);

    /* tmpfs has had O_DIRECT since Linux 6.6. */
    CHECK(fcntl(direct_fd, F_SETFL, O_DIRECT) == 0 || errno == EINVAL);
    CHECK(fill(direct_fd, 'n') == FILE_BYTES);
}

static void *fill_mapping(void)
{
    return memset(mmap(NULL, FILE_BYTES, PROT_WRITE, MAP_SHARED, fd, 0), 'n', FILE_BYTES);
}

static void write_mapped(void)
{
    fill_mapping();
}

static void write_mapped_and_sync(void)
{
    CHECK(msync(fill_mapping(), FILE_BYTES, MS_SYNC) == 0);
}

static void replace(void)
{
    const int new_fd = open("b", O_WRONLY | O_CREAT, 0600);

    CHECK(fill(new_fd, 'n') == FILE_BYTES && fsync(new_fd) == 0 && rename("b", "a") == 0);
}

static void copy_and_sync(void)
{
    const int source = open(".", O_RDWR | O_TMPFILE, 0600);

    CHECK(fill(source, 'n') > 0 && sendfile(fd, source, NULL, FILE_BYTES) > 0 && fsync(fd) == 0);
}

PROBE(unsynced_writes)
{
    CHECK(outcomes(write_plain) == (LOST | KEPT | TORN));
    CHECK(outcomes(write_mapped) == (LOST | KEPT | TORN));
    CHECK(outcomes(replace) == (LOST | KEPT));
}

PROBE(synced_writes)
{
    CHECK(outcomes(write_and_sync) == KEPT && outcomes(write_direct) == KEPT);
    CHECK(outcomes(write_mapped_and_sync) == KEPT && outcomes(copy_and_sync) == KEPT);
}

PROBE(slow_disk)
{
    sim_control(SIM_DISK_DELAY, 1, 10000000, 0);
    CHECK((outcomes(write_and_sync) & outcomes(write_direct) & TORN) != 0);
}

PROBE(moves)
{
    int seen = 0;

    CHECK(mkdir("disk1/dir", 0700) == 0);
    for (int i = 0; i < CUTS; i++) {
        const bool is_synced = i % 4 == 0;
        bool has_moved;

        prepare();
        sync_path("dir");
        CHECK(rename("a", "dir/a") == 0);
        if (is_synced) {
            sync_path(i % 8 == 0 ? "." : "dir");
        }
        reboot_host(1);
        has_moved = unlink("dir/a") == 0;
        CHECK(has_moved != (access("a", F_OK) == 0) && (has_moved || !is_synced));
        seen |= is_synced ? 0 : has_moved ? KEPT : LOST;
    }
    CHECK(seen == (LOST | KEPT));
}

PROBE(links_and_lengths)
{
    const off_t huge_bytes = (off_t)1 << 40;
    struct stat st;

    prepare();
    CHECK(ftruncate(fd, huge_bytes) == 0 && fallocate(fd, 0, huge_bytes, 1) == 0 && fsync(fd) == 0);
    CHECK(link("a", "hard") == 0 && symlink("hard", "soft") == 0);
    sync_path(".");
    for (int i = 0; i < 2; i++) {
        reboot_host(1);
        CHECK(stat("soft", &st) == 0 && st.st_nlink == 2 && st.st_mode == (S_IFREG | 0640));
        CHECK(st.st_size == huge_bytes + 1);
    }
}

PROBE(write_back_with_unnamed_file)
{
    prepare();
    CHECK(dup2(open(".", O_RDWR | O_TMPFILE, 0600), 99) == 99 && unlink("a") == 0);
    CHECK(fill(99, 'n') == FILE_BYTES && syncfs(99) == 0);
    CHECK(linkat(AT_FDCWD, "/proc/self/fd/99", AT_FDCWD, "a", AT_SYMLINK_FOLLOW) == 0);
    sync_path(".");
    reboot_host(1);
    CHECK(outcome() == KEPT);
}

PROBE(corruption_while_off)
{
    prepare();
    enter(0);
    sim_control(SIM_POWER_OFF, 1, 0, 0);
    CHECK(fill(open("a", O_WRONLY), 'n') == FILE_BYTES);
    sim_control(SIM_POWER_ON, 1, 0, 0);
    reboot_host(1);
    CHECK(outcome() == KEPT);
}

PROBE(full_disk)
{
    struct statvfs fs;

    prepare();
    sim_control(SIM_DISK_FULL, 1, 1, FILE_BYTES);
    CHECK(statvfs(".", &fs) == 0 && fs.f_bavail * fs.f_frsize == FILE_BYTES);
    CHECK(fallocate(fd, 0, FILE_BYTES, FILE_BYTES) == 0 && pwrite(fd, "a", 1, FILE_BYTES) == 1);
    CHECK_ERROR(pwrite(fd, "a", 1, 100000), ENOSPC);
    enter(0);
    CHECK(pwrite(fd, "a", 1, 100000) == 1);
    enter(1);
    CHECK_ERROR(fallocate(fd, 0, 200000, 1), ENOSPC);
    sim_control(SIM_DISK_FULL, 1, 0, 0);
    CHECK(fallocate(fd, 0, 200000, 1) == 0);
}

PROBE(failing_disk)
{
    prepare();
    write_plain();
    sim_control(SIM_DISK_READ_ERRORS, 1, 100, 0);
    sim_control(SIM_DISK_WRITE_ERRORS, 1, 100, 0);
    CHECK_ERROR(pread(fd, data, 1, 0), EIO);
    CHECK_ERROR(fill(fd, 'x'), EIO);
    CHECK_ERROR(fsync(fd), EIO);
    /* A second sync succeeds, but the data is only in the cache. */
    enter(0);
    CHECK(fsync(fd) == 0 && outcome() == KEPT);
    CHECK(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) == 0 && outcome() == LOST);
}
