/*
 * Intercepts file system calls, forwards each call to the kernel, and records the call in the
 * journal. fsync is only recorded, not performed, because durability is simulated and the directory
 * is in memory.
 */
/*
 * With _FORTIFY_SOURCE, libc's headers would define wrappers for the functions that this file
 * replaces.
 */
#undef _FORTIFY_SOURCE

#include "tests/faults/layer.h"

#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "tests/faults/layer_private.h"

#define FDS_MAX 1024

#define TEXT_LOG   "LOG"
#define MAPPED_END ".mdb"

struct open_file {
    bool watched;
    bool durable; /* True if the file was opened with O_DSYNC or O_SYNC. */
    /*
     * True for RocksDB's info log. Writes to that file are never made to fail, because RocksDB
     * asserts that they succeed.
     */
    bool is_text;
    /*
     * True for an LMDB file in memory. Short reads, short writes and interruptions are never
     * injected for such a file, because LMDB does not handle them.
     */
    bool is_mapped;
    uint32_t file;
};

struct journal *layer_journal;
static struct image *image;
pthread_mutex_t layer_lock = PTHREAD_MUTEX_INITIALIZER;
static struct open_file open_files[FDS_MAX];
/*
 * True while this thread holds layer_lock and the fault injection code is itself calling file
 * functions. Such calls go straight to libc. They are neither recorded nor made to fail.
 */
static thread_local bool inside;

void layer_start(struct journal *to, struct image *initial)
{
    memset(open_files, 0, sizeof(open_files));
    image = initial;
    layer_journal = to;
}

void layer_stop(void)
{
    (void)pthread_mutex_lock(&layer_lock);
    layer_journal = NULL;
    (void)pthread_mutex_unlock(&layer_lock);
}

/* ---- faults -------------------------------------------------------------------------------- */

/*
 * Counts a file system call, and returns true if the fault should be injected into that call. The
 * fault is a short read or write if fault->error is 0, and an error otherwise. The caller must hold
 * layer_lock.
 */
static bool fault_fires(enum call call, const struct open_file *file)
{
    const struct fault *fault = &layer_journal->fault;
    bool is_partial = fault->error == 0 || fault->error == EINTR;
    uint64_t number;

    if (file != NULL &&
        ((file->is_text && call == CALL_WRITE) || (file->is_mapped && is_partial))) {
        return false;
    }
    number = ++layer_journal->calls[call];
    if (!fault->armed || fault->kill || fault->call != call ||
        (fault->persistent ? number < fault->nth : number != fault->nth)) {
        return false;
    }
    layer_journal->fired++;
    return true;
}

/*
 * Like fault_fires(), but for calls other than reads and writes, where the only possible fault is
 * an error. Sets errno if the call should fail.
 */
bool layer_should_fail(enum call call)
{
    if (!fault_fires(call, NULL) || layer_journal->fault.error == 0) {
        return false;
    }
    errno = layer_journal->fault.error;
    return true;
}

/*
 * Exits the process if the injected fault is a simulated SIGKILL that is due at the next file
 * operation. Called before each file operation, with layer_lock held.
 */
static void exit_if_kill_due(void)
{
    const struct fault *fault = &layer_journal->fault;

    if (fault->armed && fault->kill && layer_journal->op_count + 1 >= fault->nth) {
        layer_journal->fired++;
        _exit(LAYER_KILLED);
    }
}

struct op *layer_record(enum op_kind kind, const void *data, size_t len_bytes)
{
    exit_if_kill_due();
    return journal_add(layer_journal, kind, data, len_bytes);
}

static void record_step(enum op_kind kind, uint64_t step)
{
    (void)pthread_mutex_lock(&layer_lock);
    /*
     * A resumed workload repeats steps that the previous process already reported, so record only
     * new steps.
     */
    if (layer_journal != NULL &&
        step > *(kind == OP_TRY ? &layer_journal->tried : &layer_journal->acked)) {
        layer_record(kind, NULL, 0)->offset = step;
        *(kind == OP_TRY ? &layer_journal->tried : &layer_journal->acked) = step;
    }
    (void)pthread_mutex_unlock(&layer_lock);
}

void layer_try(uint64_t step)
{
    record_step(OP_TRY, step);
}

void layer_ack(uint64_t step)
{
    record_step(OP_ACK, step);
}

bool layer_has_failed(void)
{
    const struct fault *fault = &layer_journal->fault;
    bool has_failed;

    (void)pthread_mutex_lock(&layer_lock);
    has_failed =
        fault->armed && fault->error != 0 && fault->error != EINTR && layer_journal->fired > 0;
    (void)pthread_mutex_unlock(&layer_lock);
    return has_failed;
}

bool layer_should_fail_alloc(void)
{
    bool should_fail = false;

    if (layer_journal == NULL || inside) {
        return false;
    }
    (void)pthread_mutex_lock(&layer_lock);
    should_fail = layer_journal != NULL && layer_should_fail(CALL_ALLOC);
    (void)pthread_mutex_unlock(&layer_lock);
    return should_fail;
}

/* ---- watched files ---- */

static bool is_below_root(const char *path)
{
    size_t len = strlen(layer_journal->root);

    return strncmp(path, layer_journal->root, len) == 0 && (path[len] == '/' || path[len] == '\0');
}

static struct open_file *watched_fd(int fd)
{
    return layer_journal != NULL && fd >= 0 && fd < FDS_MAX && open_files[fd].watched
               ? &open_files[fd]
               : NULL;
}

bool layer_locate(int dir_fd, const char *path, struct layer_location *out)
{
    const char *slash = strrchr(path, '/');
    char parent[JOURNAL_PATH_BYTES];
    struct stat st;

    if (path[0] == '/' ? !is_below_root(path) : watched_fd(dir_fd) == NULL) {
        return false;
    }
    if (strcmp(path, layer_journal->root) == 0) {
        *out = (struct layer_location){.dir = 0, .name = "."};
        return true;
    }
    out->name = slash == NULL ? path : slash + 1;
    if (slash == NULL) {
        out->dir = open_files[dir_fd].file;
        return true;
    }
    if ((size_t)(slash - path) >= sizeof(parent)) {
        return false;
    }
    memcpy(parent, path, (size_t)(slash - path));
    parent[slash - path] = '\0';
    return fstatat(dir_fd, parent, &st, 0) == 0 &&
           journal_find(layer_journal, st.st_dev, st.st_ino, &out->dir);
}

void layer_set_names(struct op *op, const struct layer_location *place, const char *other)
{
    op->dir = place->dir;
    (void)strncpy(op->name, place->name, sizeof(op->name) - 1);
    if (other != NULL) {
        (void)strncpy(op->other, other, sizeof(op->other) - 1);
    }
}

/* ---- opening and closing --------------------------------------------------------------------- */

static bool ends_with(const char *name, const char *end)
{
    size_t len = strlen(name);

    return len >= strlen(end) && strcmp(name + len - strlen(end), end) == 0;
}

/* Starts tracking a newly opened descriptor, and records the file's creation or truncation. */
static void record_open(int fd, int flags, bool existed, off_t old_bytes,
                        const struct layer_location *place)
{
    struct stat st;
    struct open_file file = {.watched = true, .durable = (flags & O_DSYNC) != 0};

    if (fstat(fd, &st) != 0 || fd >= FDS_MAX || !(S_ISREG(st.st_mode) || S_ISDIR(st.st_mode))) {
        return;
    }
    if (!existed && (flags & O_CREAT) != 0) {
        struct op *op = layer_record(OP_CREATE, NULL, 0);

        file.file = journal_register_file(layer_journal, st.st_dev, st.st_ino, false);
        op->file = file.file;
        layer_set_names(op, place, NULL);
    } else if (!journal_find(layer_journal, st.st_dev, st.st_ino, &file.file)) {
        /*
         * This descriptor refers to the parent directory of journal->root. Operations on that
         * parent are not recorded.
         */
        return;
    }
    if (existed && (flags & O_TRUNC) != 0 && old_bytes > 0) {
        struct op *op = layer_record(OP_RESIZE, NULL, 0);

        op->file = file.file;
        op->offset = 0;
    }
    file.is_mapped = ends_with(place->name, MAPPED_END);
    file.is_text = strncmp(place->name, TEXT_LOG, strlen(TEXT_LOG)) == 0;
    open_files[fd] = file;
}

static int do_open(int dir_fd, const char *path, int flags, mode_t mode)
{
    struct layer_location place;
    struct stat st = {.st_size = 0};
    bool existed;
    int fd = -1;

    if (layer_journal == NULL || inside) {
        return (int)syscall(SYS_openat, dir_fd, path, flags, mode);
    }
    (void)pthread_mutex_lock(&layer_lock);
    if (!layer_locate(dir_fd, path, &place)) {
        (void)pthread_mutex_unlock(&layer_lock);
        return (int)syscall(SYS_openat, dir_fd, path, flags, mode);
    }
    existed = fstatat(dir_fd, path, &st, 0) == 0;
    if ((flags & O_DIRECT) != 0 && layer_journal->fault.no_direct_io) {
        errno = EINVAL;
    } else if (!layer_should_fail(CALL_OPEN)) {
        if ((flags & (existed ? O_TRUNC : O_CREAT)) != 0) {
            /*
             * If a simulated SIGKILL is due, exit now, before open() creates or truncates the file.
             * The usual check for a due kill runs when an operation is recorded. That is too late
             * for open(), which is recorded only after it has changed the file.
             */
            exit_if_kill_due();
        }
        fd = (int)syscall(SYS_openat, dir_fd, path, flags & ~O_DIRECT, mode);
    }
    if (fd >= 0) {
        record_open(fd, flags, existed, st.st_size, &place);
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return fd;
}

/*
 * Extracts the mode argument of an open() call. That argument is present only with O_CREAT or
 * O_TMPFILE.
 */
#define MODE_OF(flags, last)                          \
    __extension__({                                   \
        mode_t mode_ = 0;                             \
        if (((flags) & (O_CREAT | O_TMPFILE)) != 0) { \
            va_list args_;                            \
            va_start(args_, last);                    \
            mode_ = va_arg(args_, mode_t);            \
            va_end(args_);                            \
        }                                             \
        mode_;                                        \
    })

int open(const char *path, int flags, ...)
{
    return do_open(AT_FDCWD, path, flags, MODE_OF(flags, flags));
}

int open64(const char *path, int flags, ...)
{
    return do_open(AT_FDCWD, path, flags, MODE_OF(flags, flags));
}

int openat(int dir_fd, const char *path, int flags, ...)
{
    return do_open(dir_fd, path, flags, MODE_OF(flags, flags));
}

int openat64(int dir_fd, const char *path, int flags, ...)
{
    return do_open(dir_fd, path, flags, MODE_OF(flags, flags));
}

/*
 * Code built with _FORTIFY_SOURCE calls these variants of open() when the flags are not a constant.
 */
int __open_2(const char *path, int flags);
int __openat_2(int dir_fd, const char *path, int flags);

int __open_2(const char *path, int flags)
{
    return do_open(AT_FDCWD, path, flags, 0);
}

int __openat_2(int dir_fd, const char *path, int flags)
{
    return do_open(dir_fd, path, flags, 0);
}

static void forget_fd(int fd)
{
    if (layer_journal != NULL && !inside && fd >= 0 && fd < FDS_MAX) {
        (void)pthread_mutex_lock(&layer_lock);
        open_files[fd].watched = false;
        (void)pthread_mutex_unlock(&layer_lock);
    }
}

int close(int fd)
{
    forget_fd(fd);
    return (int)syscall(SYS_close, fd);
}

/*
 * closedir() and fclose() must be intercepted too, because they close a descriptor without calling
 * this file's replacement for close().
 */
int closedir(DIR *dir)
{
    int (*next)(DIR *) = (int (*)(DIR *))dlsym(RTLD_NEXT, "closedir");

    forget_fd(dirfd(dir));
    return next(dir);
}

int fclose(FILE *file)
{
    int (*next)(FILE *) = (int (*)(FILE *))dlsym(RTLD_NEXT, "fclose");

    forget_fd(fileno(file));
    return next(file);
}

/* ---- reading --------------------------------------------------------------------------------- */

size_t layer_allowed_read_bytes(int fd, size_t len_bytes)
{
    size_t allowed = len_bytes;

    if (len_bytes == 0 || watched_fd(fd) == NULL) {
        return len_bytes;
    }
    (void)pthread_mutex_lock(&layer_lock);
    if (watched_fd(fd) != NULL && fault_fires(CALL_READ, &open_files[fd])) {
        errno = layer_journal->fault.error;
        allowed = errno != 0 ? 0 : (len_bytes + 1) / 2;
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return allowed;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* Performs and records a write. An offset of -1 means the current file position. */
static ssize_t do_write(int fd, const void *data, size_t len_bytes, off_t offset)
{
    struct open_file *file;
    struct op *op = NULL;
    size_t allowed = len_bytes;
    ssize_t done = -1;
    off_t at = offset;
    int failed = 0;

    if (watched_fd(fd) == NULL) {
        return offset < 0 ? syscall(SYS_write, fd, data, len_bytes)
                          : syscall(SYS_pwrite64, fd, data, len_bytes, offset);
    }
    (void)pthread_mutex_lock(&layer_lock);
    file = watched_fd(fd);
    if (offset < 0) {
        at = lseek(fd, 0, SEEK_CUR);
    }
    if (file != NULL && len_bytes > 0 && fault_fires(CALL_WRITE, file)) {
        failed = layer_journal->fault.error;
        allowed = len_bytes == 1 ? 1 : len_bytes / 2;
    }
    if (file != NULL && allowed > 0) {
        /*
         * Record the write even if it fails. A failed write does not change the real file, but a
         * simulated power cut can leave part of its data on disk.
         */
        op = layer_record(OP_WRITE, data, failed != 0 ? len_bytes : allowed);
        op->file = file->file;
        op->offset = (uint64_t)at;
        op->durable = failed == 0 && file->durable;
        op->failed = failed != 0;
    }
    if (failed == 0) {
        done = offset < 0 ? syscall(SYS_write, fd, data, allowed)
                          : syscall(SYS_pwrite64, fd, data, allowed, offset);
        if (op != NULL && done != (ssize_t)allowed) {
            op->len_bytes = done > 0 ? (size_t)done : 0;
        }
    }
    (void)pthread_mutex_unlock(&layer_lock);
    errno = failed != 0 ? failed : errno;
    return done;
}

ssize_t write(int fd, const void *data, size_t len_bytes)
{
    return do_write(fd, data, len_bytes, -1);
}

ssize_t pwrite(int fd, const void *data, size_t len_bytes, off_t offset)
{
    return do_write(fd, data, len_bytes, offset);
}

ssize_t pwrite64(int fd, const void *data, size_t len_bytes, off64_t offset)
{
    return do_write(fd, data, len_bytes, offset);
}

/*
 * Replaces writev(). For a file whose operations are recorded, each buffer becomes a separate
 * write. As with a real writev(), some of the buffers might survive a power cut while others are
 * lost.
 */
ssize_t writev(int fd, const struct iovec *chunks, int count)
{
    ssize_t total = 0;

    if (watched_fd(fd) == NULL) {
        return syscall(SYS_writev, fd, chunks, count);
    }
    for (int i = 0; i < count; i++) {
        ssize_t done = do_write(fd, chunks[i].iov_base, chunks[i].iov_len, -1);

        if (done < 0) {
            return total > 0 ? total : -1;
        }
        total += done;
        if ((size_t)done < chunks[i].iov_len) {
            break;
        }
    }
    return total;
}

static int do_resize(int fd, off_t size_bytes)
{
    int result = -1;

    if (watched_fd(fd) == NULL) {
        return (int)syscall(SYS_ftruncate, fd, size_bytes);
    }
    (void)pthread_mutex_lock(&layer_lock);
    if (!layer_should_fail(CALL_RESIZE)) {
        struct op *op = layer_record(OP_RESIZE, NULL, 0);

        op->file = open_files[fd].file;
        op->offset = (uint64_t)size_bytes;
        result = (int)syscall(SYS_ftruncate, fd, size_bytes);
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return result;
}

int ftruncate(int fd, off_t size_bytes)
{
    return do_resize(fd, size_bytes);
}

int ftruncate64(int fd, off64_t size_bytes)
{
    return do_resize(fd, size_bytes);
}

/*
 * Allocates only the last byte of the requested range and leaves the rest as a hole, which is
 * faster and reads the same. The test does not need real blocks, because it simulates a full disk
 * by injecting errors.
 */
static int reserve(int fd, int mode, off_t offset, off_t len_bytes)
{
    if (len_bytes > 0 && (mode & ~FALLOC_FL_KEEP_SIZE) == 0) {
        offset += len_bytes - 1;
        len_bytes = 1;
    }
    return (int)syscall(SYS_fallocate, fd, mode, offset, len_bytes);
}

int fallocate(int fd, int mode, off_t offset, off_t len_bytes)
{
    int result = -1;

    if (watched_fd(fd) == NULL) {
        return reserve(fd, mode, offset, len_bytes);
    }
    (void)pthread_mutex_lock(&layer_lock);
    if (!layer_should_fail(CALL_RESERVE)) {
        if ((mode & FALLOC_FL_KEEP_SIZE) == 0) {
            struct op *op = layer_record(OP_RESERVE, NULL, 0);

            op->file = open_files[fd].file;
            op->offset = (uint64_t)(offset + len_bytes);
        }
        result = reserve(fd, mode, offset, len_bytes);
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return result;
}

/* ---- syncing --------------------------------------------------------------------------------- */

/*
 * Simulates waiting until a file's cached data is written to disk. If is_sync is set, also records
 * that the file is durable. An injected failure behaves like a real one on Linux: only one call
 * reports the error, and later calls do not write the data that was lost.
 */
static int wait_for_writeback(int fd, bool is_sync)
{
    int result = 0;

    (void)pthread_mutex_lock(&layer_lock);
    if (watched_fd(fd) != NULL) {
        uint32_t file = open_files[fd].file;

        if (layer_should_fail(layer_journal->files[file].is_dir ? CALL_SYNC_DIR : CALL_SYNC)) {
            int error = errno;

            layer_record(OP_SYNC_FAILED, NULL, 0)->file = file;
            layer_journal->files[file].failed = true;
            errno = error;
            result = -1;
        } else if (is_sync) {
            layer_record(OP_SYNC, NULL, 0)->file = file;
        }
    }
    (void)pthread_mutex_unlock(&layer_lock);
    return result;
}

static int do_sync(int fd, long number)
{
    return watched_fd(fd) == NULL ? (int)syscall(number, fd) : wait_for_writeback(fd, true);
}

int fsync(int fd)
{
    return do_sync(fd, SYS_fsync);
}

int fdatasync(int fd)
{
    return do_sync(fd, SYS_fdatasync);
}

/*
 * Replaces sync_file_range(). That call makes nothing durable, but it can keep a later fsync from
 * seeing an error. The reason is that Linux reports a writeback error only once, to the first call
 * that waits for writeback.
 */
int sync_file_range(int fd, off64_t offset, off64_t len_bytes, unsigned flags)
{
    if (watched_fd(fd) == NULL) {
        return (int)syscall(SYS_sync_file_range, fd, offset, len_bytes, flags);
    }
    return (flags & ~(unsigned)SYNC_FILE_RANGE_WRITE) != 0 ? wait_for_writeback(fd, false) : 0;
}

/*
 * Simulates dropping a file's cached pages. Later reads return what is on disk, so they no longer
 * see writes that were lost in a failed fsync. All pages of the file are dropped, regardless of
 * len_bytes.
 */
int posix_fadvise(int fd, off_t offset, off_t len_bytes, int advice)
{
    if (advice == POSIX_FADV_DONTNEED && offset == 0 && watched_fd(fd) != NULL) {
        (void)pthread_mutex_lock(&layer_lock);
        if (layer_journal->files[open_files[fd].file].failed) {
            char path[64];

            (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
            layer_record(OP_REREAD, NULL, 0)->file = open_files[fd].file;
            inside = true;
            image_reread(image, open_files[fd].file, path);
            inside = false;
            layer_journal->files[open_files[fd].file].failed = false;
        }
        (void)pthread_mutex_unlock(&layer_lock);
    }
    return (int)syscall(SYS_fadvise64, fd, offset, len_bytes, advice);
}
