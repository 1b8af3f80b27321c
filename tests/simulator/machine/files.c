/*
 * The kernel performs these calls. The handlers report the changes to the disk's journal, and hide
 * what the results would tell about the real machine.
 */
#include "tests/simulator/machine/files.h"

#include <fnmatch.h>
#include <libgen.h>
#include <search.h>
#include <sys/mman.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>

#include "tests/simulator/machine/commands.h"
#include "tests/simulator/machine/disk.h"
#include "tests/simulator/machine/system.h"

#define SUBSTITUTE_FILE PRIVATE_DIR "/substitute"

enum {
    RED_ZONE_BYTES = 128,
    NO_DIR = -1
};

/* What the processes see of an inode. Inode 0 stands for the device itself. */
struct identity {
    dev_t device;
    ino_t inode;
    uint64_t number; /* In the order of first use. */
    int64_t modified_ns;
    bool is_simulated; /* Of a device: nothing outside the simulation uses it. */
};

static struct stat console;
static struct stat proc;
static struct stat sys;

static int compare_identities(const void *left, const void *right)
{
    const struct identity *a = left;
    const struct identity *b = right;

    if (a->device != b->device) {
        return a->device < b->device ? -1 : 1;
    }
    return (a->inode > b->inode) - (a->inode < b->inode);
}

static struct identity *identity_of(dev_t device, ino_t inode)
{
    static void *tree;
    static uint64_t count;
    struct identity key = {.device = device, .inode = inode, .modified_ns = START_DATE_NS};
    struct identity **node = tsearch(&key, &tree, compare_identities);

    REQUIRE(node != NULL);
    if (*node == &key) {
        key.number = ++count;
        *node = memcpy(reallocate(NULL, sizeof(key)), &key, sizeof(key));
    }
    return *node;
}

void files_init(void)
{
    struct stat st;

    REQUIRE(stat(CONSOLE_FILE, &console) == 0 && stat("/proc", &proc) == 0);
    REQUIRE(stat("/sys/kernel", &sys) == 0 || errno == ENOENT);
    identity_of(console.st_dev, 0)->is_simulated = true;
    for (int host = 0; host < SIM_HOSTS; host++) {
        REQUIRE(stat(PATH(SIM_ROOT "/disk%d", host), &st) == 0);
        identity_of(st.st_dev, 0)->is_simulated = true;
        REQUIRE(stat(PATH(SIM_ROOT "/memory%d", host), &st) == 0);
        identity_of(st.st_dev, 0)->is_simulated = true;
    }
}

bool files_is_console(const struct stat *st)
{
    return st->st_dev == console.st_dev && st->st_ino == console.st_ino;
}

bool files_is_random(const struct stat *st)
{
    return S_ISCHR(st->st_mode) && (st->st_rdev == makedev(1, 8) || st->st_rdev == makedev(1, 9));
}

void files_touch(const struct thread *thread, const struct stat *st)
{
    identity_of(st->st_dev, st->st_ino)->modified_ns =
        host_time_ns(thread->process->host, CLOCK_REALTIME);
}

/*
 * Converts the path in argument path_at, which is relative to the descriptor in argument dir_at or
 * to the working directory, into a path that means the same to the simulator. Returns dst.
 */
static char *read_path(const struct thread *thread, int dir_at, int path_at, char dst[PATH_BYTES])
{
    const int dir_fd = dir_at == NO_DIR ? AT_FDCWD : (int)thread->call.args[dir_at];
    const pid_t pid = thread->process->pid;
    char path[PATH_BYTES];

    REQUIRE(thread_read_string(thread, thread->call.args[path_at], path));
    if (starts_with(path, "/proc/self/")) {
        return format_path(dst, "/proc/%d/%s", pid, path + strlen("/proc/self/"));
    }
    if (path[0] == '/') {
        return format_path(dst, "%s", path);
    }
    return dir_fd == AT_FDCWD ? format_path(dst, "/proc/%d/cwd/%s", pid, path)
                              : format_path(dst, "/proc/%d/fd/%d/%s", pid, dir_fd, path);
}

/* Describes the file that the first argument names. Returns false if there is none. */
static bool find_operand(struct thread *thread, bool is_path, struct disk_file *out)
{
    char path[PATH_BYTES];

    return is_path ? disk_find_path(read_path(thread, NO_DIR, 0, path), 0, out)
                   : disk_find_fd(thread_call_fd(thread), out);
}

/* ---- opening ---- */

static bool matches_any(const char *path, const char *const *patterns)
{
    while (*patterns != NULL && fnmatch(*patterns, path, 0) != 0) {
        patterns++;
    }
    return *patterns != NULL;
}

/* Makes the thread open a new file with the given content instead. */
static long open_substitute(struct thread *thread, const char *text)
{
    const int fd = open(SUBSTITUTE_FILE, O_WRONLY | O_CREAT | O_EXCL, 0644);
    struct syscall call = thread->call;
    long result;

    REQUIRE(fd >= 0 && dprintf(fd, "%s", text) >= 0 && close(fd) == 0);
    call.args[1] = (long)(thread->regs.rsp - RED_ZONE_BYTES - sizeof(SUBSTITUTE_FILE));
    thread_write(thread, call.args[1], SUBSTITUTE_FILE, sizeof(SUBSTITUTE_FILE));
    result = thread_perform_as(thread, &call);
    REQUIRE(unlink(SUBSTITUTE_FILE) == 0);
    return result;
}

static bool is_repeatable(const struct stat *st)
{
    if (S_ISCHR(st->st_mode)) {
        /* The other two are /dev/null and /dev/zero. */
        return files_is_random(st) || st->st_rdev == makedev(1, 3) || st->st_rdev == makedev(1, 5);
    }
    return !S_ISBLK(st->st_mode) && st->st_dev != proc.st_dev && st->st_dev != sys.st_dev;
}

long files_open(struct thread *thread)
{
    static const char *const hidden[] = {"/proc", "/proc/*", "/sys", "/sys/*", NULL};
    static const char *const links[] = {"/proc/*/cwd/*", "/proc/*/fd/*", "/proc/*/exe", NULL};
    static const char *const harmless[] = {"/proc/*/comm", "/proc/*/cmdline", "/proc/*/children",
                                           NULL};
    static const char *const plain[] = {"/lib/*", "/usr/*", SIM_ROOT "/*", NULL};
    const int flags = (int)thread->call.args[2];
    struct disk_file file;
    char path[PATH_BYTES];
    char text[PATH_BYTES];
    long result;
    int fd;

    if (matches_any(read_path(thread, 0, 1, path), hidden) && !matches_any(path, links)) {
        if (matches_any(path, harmless)) {
            return CALL_PASS;
        }
        return system_file_text(thread, path, text) ? open_substitute(thread, text) : -ENOENT;
    }
    if ((flags & (O_CREAT | O_TRUNC)) == 0 && matches_any(path, plain)) {
        return CALL_PASS;
    }
    result = thread_perform(thread);
    if (result < 0) {
        return result;
    }
    fd = process_copy_fd(thread->process, result);
    REQUIRE(disk_find_fd(fd, &file));
    if (!is_repeatable(&file.stat)) {
        fail("%s is not simulated; it was opened by %s", path, thread_name(thread));
    }
    if ((flags & (O_CREAT | O_TRUNC)) != 0 && file.stat.st_size == 0) {
        files_touch(thread, &file.stat);
        disk_record_open(&file, flags);
    }
    REQUIRE(close(fd) == 0);
    return result;
}

/* ---- attributes ---- */

/* Performs a call of the stat() family. For a descriptor, that needs no second stop. */
static long perform_stat(struct thread *thread, long address, struct stat *out)
{
    const struct syscall *call = &thread->call;
    char initial = '/';
    long result;

    if (call->number == SYS_newfstatat && (call->args[3] & AT_EMPTY_PATH) != 0) {
        thread_read(thread, call->args[1], &initial, 1);
    }
    if ((call->number == SYS_fstat || initial == '\0') && fstat(thread_call_fd(thread), out) == 0) {
        return 0;
    }
    result = thread_perform(thread);
    thread_read(thread, address, out, result == 0 ? sizeof(*out) : 0);
    return result;
}

long files_stat(struct thread *thread)
{
    const long address = thread->call.args[thread->call.number == SYS_newfstatat ? 2 : 1];
    const struct identity *device;
    const struct identity *inode;
    struct stat st;
    const long result = perform_stat(thread, address, &st);

    if (result != 0) {
        return result;
    }
    device = identity_of(st.st_dev, 0);
    /* A file of /proc gets a new inode whenever the kernel has evicted the old one. */
    inode = identity_of(st.st_dev, st.st_dev == proc.st_dev ? 0 : st.st_ino);
    if (!device->is_simulated) {
        st.st_uid = st.st_gid = 0;
        st.st_nlink = 1;
        st.st_size = S_ISDIR(st.st_mode) ? 0 : st.st_size;
        st.st_blocks = howmany(st.st_size, S_BLKSIZE);
    }
    st.st_dev = device->number;
    st.st_ino = inode->number;
    st.st_atim = st.st_mtim = st.st_ctim = timespec_of(inode->modified_ns);
    thread_write(thread, address, &st, sizeof(st));
    return 0;
}

long files_statfs(struct thread *thread)
{
    const bool is_path = thread->call.number == SYS_statfs;
    struct statfs fs = {.f_bsize = PAGE_BYTES, .f_frsize = PAGE_BYTES, .f_namelen = NAME_MAX};
    struct disk_file file;

    if (!find_operand(thread, is_path, &file)) {
        return CALL_PASS;
    }
    fs.f_blocks = fs.f_bfree = fs.f_bavail = DISK_BYTES / PAGE_BYTES;
    if (identity_of(file.stat.st_dev, 0)->is_simulated) {
        REQUIRE((is_path ? statfs(file.path, &fs) : fstatfs(thread_call_fd(thread), &fs)) == 0);
        fs.f_fsid = (fsid_t){0};
    }
    if (file.disk != NULL) {
        fs.f_blocks = DISK_BYTES / PAGE_BYTES; /* A full disk is really a smaller one. */
    }
    thread_write(thread, thread->call.args[1], &fs, sizeof(fs));
    return 0;
}

/* ---- names ---- */

/* Reads the path that the call creates. Returns dst. */
static char *read_new_path(const struct thread *thread, char dst[PATH_BYTES])
{
    switch (thread->call.number) {
    case SYS_mkdir:
        return read_path(thread, NO_DIR, 0, dst);
    case SYS_mkdirat:
        return read_path(thread, 0, 1, dst);
    case SYS_link:
    case SYS_symlink:
    case SYS_rename:
        return read_path(thread, NO_DIR, 1, dst);
    case SYS_symlinkat:
        return read_path(thread, 1, 2, dst);
    default:
        return read_path(thread, 2, 3, dst);
    }
}

/* Finds the entry that the call removes. Returns false if its directory does not exist. */
static bool find_old_entry(const struct thread *thread, struct disk_file *dir,
                           char name[PATH_BYTES])
{
    const long call = thread->call.number;
    const bool has_dir = call == SYS_unlinkat || call == SYS_renameat || call == SYS_renameat2;
    char path[PATH_BYTES];

    read_path(thread, has_dir ? 0 : NO_DIR, has_dir ? 1 : 0, path);
    format_path(name, "%s", basename(PATH("%s", path)));
    return disk_find_path(dirname(path), 0, dir);
}

long files_add_name(struct thread *thread)
{
    const long result = thread_perform(thread);
    char path[PATH_BYTES];

    if (result == 0) {
        disk_record_name(read_new_path(thread, path));
    }
    return result;
}

long files_remove(struct thread *thread)
{
    struct disk_file dir;
    char name[PATH_BYTES];
    const bool has_dir = find_old_entry(thread, &dir, name);
    const long result = thread_perform(thread);

    if (result == 0) {
        REQUIRE(has_dir);
        disk_record_removal(&dir, name);
    }
    return result;
}

long files_rename(struct thread *thread)
{
    struct disk_file dir;
    char name[PATH_BYTES];
    char path[PATH_BYTES];
    const bool has_dir = find_old_entry(thread, &dir, name);
    const long result = thread_perform(thread);

    if (thread->call.number == SYS_renameat2 &&
        ((int)thread->call.args[4] & ~RENAME_NOREPLACE) != 0) {
        thread_reject(thread, "rename flag", thread->call.args[4]);
    }
    if (result == 0) {
        REQUIRE(has_dir);
        disk_record_rename(&dir, name, read_new_path(thread, path));
    }
    return result;
}

/* ---- content ---- */

long files_resize(struct thread *thread)
{
    const long *args = thread->call.args;
    const bool is_exact = thread->call.number != SYS_fallocate;
    const int mode = is_exact ? 0 : (int)args[1];
    struct disk_file file;
    struct disk *exempt;
    long result;

    if (!find_operand(thread, thread->call.number == SYS_truncate, &file) || file.disk == NULL) {
        return CALL_PASS;
    }
    if ((mode & ~FALLOC_FL_KEEP_SIZE) != 0) {
        return -EOPNOTSUPP;
    }
    exempt = thread->process->host == 0 ? file.disk : NULL;
    disk_suspend_limit(exempt, true);
    result = thread_perform(thread);
    disk_suspend_limit(exempt, false);
    if (result == 0 && mode == 0) {
        files_touch(thread, &file.stat);
        disk_record_length(&file, is_exact ? args[1] : args[2] + args[3], is_exact);
    }
    return result;
}

static long sync_file(struct thread *thread, const struct disk_file *file)
{
    bool has_failed;

    if (file->disk == NULL) {
        return CALL_PASS;
    }
    if (S_ISDIR(file->stat.st_mode) && !thread->call.has_waited) {
        commands_report_directory_sync(thread->process->host);
    }
    if (!disk_await_sync(file->disk, thread)) {
        return CALL_WAIT;
    }
    has_failed = disk_fails_write(file, thread);
    disk_record_sync(file, has_failed);
    if (thread->call.number == SYS_syncfs && !has_failed) {
        disk_write_back(file->disk);
    }
    return has_failed ? -EIO : 0;
}

long files_sync(struct thread *thread)
{
    struct disk_file file;

    if (!find_operand(thread, false, &file) ||
        (fcntl(thread_call_fd(thread), F_GETFL) & O_PATH) != 0) {
        return -EBADF;
    }
    return sync_file(thread, &file);
}

long files_advise(struct thread *thread)
{
    const long *args = thread->call.args;
    struct disk_file file;

    if ((int)args[3] == POSIX_FADV_DONTNEED && args[1] == 0 && find_operand(thread, false, &file)) {
        disk_drop_cache(&file);
    }
    return CALL_PASS;
}

long files_map(struct thread *thread)
{
    const long *args = thread->call.args;
    const bool is_shared = (args[3] & (MAP_SHARED | MAP_ANONYMOUS)) == MAP_SHARED;
    const int fd = is_shared ? process_copy_fd(thread->process, args[4]) : -1;
    struct disk_file file;

    if (disk_find_fd(fd, &file)) {
        /* The protection does not matter, because mprotect() can change it. */
        if ((fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDWR) {
            disk_record_mapping(&file);
        }
        REQUIRE(close(fd) == 0);
    }
    return CALL_PASS;
}

long files_sync_mapping(struct thread *thread)
{
    const unsigned long address = thread->call.args[0];
    FILE *maps = fopen(PATH("/proc/%d/maps", thread->tid), "r");
    char line[PATH_MAX];
    struct disk_file file;
    bool is_found = false;

    REQUIRE(maps != NULL);
    /* Each line has the form "START-END ... PATH". */
    while (!is_found && fgets(line, sizeof(line), maps) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        is_found = strtoul(line, NULL, 16) <= address && address < field_of(line, "-", 16) &&
                   disk_find_path(strchrnul(line, '/'), 0, &file);
    }
    REQUIRE(fclose(maps) == 0);
    return is_found && (thread->call.args[2] & MS_SYNC) != 0 ? sync_file(thread, &file) : CALL_PASS;
}
