/*
 * Keeps reads and writes from blocking in the kernel, and applies the faults of disks and sockets.
 */
#include "tests/simulator/machine/io.h"

#include <linux/fs.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/uio.h>

#include "tests/simulator/machine/disk.h"
#include "tests/simulator/machine/files.h"
#include "tests/simulator/machine/process.h"
#include "tests/simulator/machine/system.h"
#include "tests/simulator/machine/tcp.h"
#include "tests/simulator/machine/waits.h"

enum {
    SECTOR_BYTES = 512
};

/* The data of a write, in one piece. */
struct output {
    char *data;
    size_t bytes;
    bool is_aligned; /* As O_DIRECT demands. */
    bool has_control_data;
};

static int message_flags(const struct syscall *call)
{
    if (call->number == SYS_recvfrom || call->number == SYS_sendto) {
        return (int)call->args[3];
    }
    return call->number == SYS_recvmsg || call->number == SYS_sendmsg ? (int)call->args[2] : 0;
}

static bool is_blocking(struct thread *thread)
{
    return (message_flags(&thread->call) & MSG_DONTWAIT) == 0 &&
           (fcntl(thread_call_fd(thread), F_GETFL) & O_NONBLOCK) == 0;
}

long io_read(struct thread *thread)
{
    const struct syscall *call = &thread->call;
    const int fd = thread_call_fd(thread);
    struct tcp_socket *socket;
    struct disk_file file;
    long result;

    if (!disk_find_fd(fd, &file)) {
        return -EBADF;
    }
    if (S_ISREG(file.stat.st_mode)) {
        return disk_fails_read(&file, thread) ? -EIO : CALL_PASS;
    }
    if (files_is_random(&file.stat)) {
        if (call->number != SYS_read) {
            thread_reject(thread, "reading random bytes with system call", call->number);
        }
        return system_fill_random(thread, call->args[1], call->args[2]);
    }
    if ((message_flags(call) & MSG_WAITALL) != 0) {
        thread_reject(thread, "message flag", MSG_WAITALL);
    }
    if (is_blocking(thread) && (result = waits_until_ready(thread, POLLIN)) != 0) {
        return result;
    }
    socket = tcp_find(fd);
    if (socket == NULL || socket->error == 0) {
        return CALL_PASS;
    }
    result = thread_perform(thread);
    return result > 0 ? result : -tcp_take_error(socket);
}

/* Copies the data of a write from the thread. The next call overwrites it. */
static struct output gather(const struct thread *thread)
{
    static struct iovec parts[IOV_MAX];
    static char *buffer;
    static size_t capacity;
    const struct syscall *call = &thread->call;
    struct msghdr message = {.msg_iov = (void *)call->args[1], .msg_iovlen = call->args[2]};
    struct output output = {.is_aligned = true};

    if (call->number == SYS_sendmsg) {
        thread_read(thread, call->args[1], &message, sizeof(message));
    }
    if (call->number == SYS_sendmsg || call->number == SYS_writev || call->number == SYS_pwritev) {
        REQUIRE(message.msg_iovlen <= IOV_MAX);
        thread_read(thread, (long)message.msg_iov, parts, message.msg_iovlen * sizeof(parts[0]));
    } else {
        parts[0] = (struct iovec){(void *)call->args[1], call->args[2]};
        message.msg_iovlen = 1;
    }
    for (const struct iovec *part = parts; part < parts + message.msg_iovlen; part++) {
        if (output.bytes + part->iov_len >= capacity) {
            capacity = 2 * (output.bytes + part->iov_len);
            buffer = reallocate(buffer, capacity);
        }
        thread_read(thread, (long)part->iov_base, buffer + output.bytes, part->iov_len);
        output.bytes += part->iov_len;
        output.is_aligned &= ((uintptr_t)part->iov_base | part->iov_len) % SECTOR_BYTES == 0;
    }
    output.data = buffer;
    output.has_control_data = message.msg_controllen > 0;
    shared_hash(shared, output.data, output.bytes);
    return output;
}

/* Writes to a disk's cache on behalf of the thread. */
static long write_to_cache(struct thread *thread, const struct disk_file *file, int flags)
{
    struct syscall *call = &thread->call;
    const bool has_offset = call->number == SYS_pwrite64 || call->number == SYS_pwritev;
    struct disk *exempt = thread->process->host == 0 ? file->disk : NULL;
    const struct output output = gather(thread);
    off_t offset = has_offset ? call->args[3] : lseek(call->fd, 0, SEEK_CUR);
    long result;

    offset = (flags & O_APPEND) != 0 ? file->stat.st_size : offset;
    if ((flags & O_DIRECT) != 0 && (!output.is_aligned || offset % SECTOR_BYTES != 0)) {
        return -EINVAL;
    }
    if (disk_fails_write(file, thread)) {
        return -EIO;
    }
    disk_suspend_limit(exempt, true);
    result = has_offset ? pwrite(call->fd, output.data, output.bytes, offset)
                        : write(call->fd, output.data, output.bytes);
    result = result < 0 ? -errno : result;
    disk_suspend_limit(exempt, false);
    if (result > 0) {
        files_touch(thread, &file->stat);
        call->write_id = disk_record_write(file, offset, output.data, result);
    }
    return result;
}

/* A synchronous write takes effect first and waits afterwards, so that a power cut can tear it. */
static long write_to_disk(struct thread *thread, const struct disk_file *file)
{
    struct syscall *call = &thread->call;

    if (!call->has_waited) {
        const int flags = fcntl(call->fd, F_GETFL);
        const long result = write_to_cache(thread, file, flags);

        if (result <= 0 || (flags & O_DSYNC) == 0) {
            return result;
        }
        call->done_bytes = result;
    }
    if (!disk_await_sync(file->disk, thread)) {
        return CALL_WAIT;
    }
    disk_record_durable(file, call->write_id);
    return call->done_bytes;
}

static bool is_stream(int fd, const struct stat *st)
{
    int type = 0;

    REQUIRE(!S_ISSOCK(st->st_mode) ||
            getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &(socklen_t){sizeof(type)}) == 0);
    return S_ISFIFO(st->st_mode) || type == SOCK_STREAM;
}

/* A writable stream may have space for only PIPE_BUF bytes, so the simulator writes in pieces. */
static long write_blocking(struct thread *thread, const struct stat *st,
                           const struct output *output)
{
    struct syscall *call = &thread->call;
    const bool is_whole =
        output->bytes <= PIPE_BUF || output->has_control_data || !is_stream(call->fd, st);

    do {
        long result = waits_until_ready(thread, POLLOUT);

        if (result != 0) {
            return result == CALL_WAIT || call->done_bytes == 0 ? result : (long)call->done_bytes;
        }
        if (is_whole) {
            return CALL_PASS;
        }
        result = write(call->fd, output->data + call->done_bytes,
                       MIN(output->bytes - call->done_bytes, PIPE_BUF));
        if (result < 0) {
            return call->done_bytes == 0 ? CALL_PASS : (long)call->done_bytes;
        }
        call->done_bytes += result;
    } while (call->done_bytes < output->bytes);
    return call->done_bytes;
}

long io_write(struct thread *thread)
{
    const int fd = thread_call_fd(thread);
    struct tcp_socket *socket;
    struct disk_file file;
    struct output output;

    if (!disk_find_fd(fd, &file)) {
        return -EBADF;
    }
    if ((thread->call.number == SYS_sendto || thread->call.number == SYS_sendmsg) &&
        !S_ISSOCK(file.stat.st_mode)) {
        return -ENOTSOCK;
    }
    if (file.disk != NULL) {
        return write_to_disk(thread, &file);
    }
    output = gather(thread);
    if (files_is_console(&file.stat)) {
        process_print(thread->process, output.data, output.bytes);
        return output.bytes;
    }
    if (S_ISREG(file.stat.st_mode)) {
        files_touch(thread, &file.stat);
        return CALL_PASS;
    }
    socket = tcp_find(fd);
    if (socket != NULL && socket->error != 0 && thread->call.done_bytes == 0) {
        return -tcp_take_error(socket);
    }
    return is_blocking(thread) ? write_blocking(thread, &file.stat, &output) : CALL_PASS;
}

static long copy_between(struct thread *thread, int from_fd, int to_fd, long offset_address)
{
    off_t offset = lseek(to_fd, 0, SEEK_CUR);
    struct disk_file from;
    struct disk_file to;
    struct disk *exempt;
    long result;

    if (!disk_find_fd(from_fd, &from) || !disk_find_fd(to_fd, &to)) {
        return -EBADF;
    }
    if (!S_ISREG(from.stat.st_mode) || !S_ISREG(to.stat.st_mode) || files_is_console(&to.stat)) {
        return -EINVAL;
    }
    if (disk_fails_read(&from, thread) || disk_fails_write(&to, thread)) {
        return -EIO;
    }
    if (offset_address != 0) {
        thread_read(thread, offset_address, &offset, sizeof(offset));
    }
    exempt = thread->process->host == 0 ? to.disk : NULL;
    disk_suspend_limit(exempt, true);
    result = thread_perform(thread);
    disk_suspend_limit(exempt, false);
    if (result > 0) {
        files_touch(thread, &to.stat);
        disk_record_range(&to, offset, offset + result);
    }
    return result;
}

long io_copy(struct thread *thread)
{
    const long *args = thread->call.args;
    const bool is_sendfile = thread->call.number == SYS_sendfile;
    const int first = thread_call_fd(thread);
    const int second = process_copy_fd(thread->process, args[is_sendfile ? 1 : 2]);
    const long result = is_sendfile ? copy_between(thread, second, first, 0)
                                    : copy_between(thread, first, second, args[3]);

    REQUIRE(second < 0 || close(second) == 0);
    return result;
}

long io_control(struct thread *thread)
{
    const unsigned request = (unsigned)thread->call.args[1];
    const struct tcp_socket *socket;

    switch (request) {
    case SIOCOUTQ:
        socket = tcp_find(thread_call_fd(thread));
        if (socket == NULL) {
            return CALL_PASS;
        }
        thread_write(thread, thread->call.args[2], &(int){tcp_unacknowledged_bytes(socket)},
                     sizeof(int));
        return 0;
    case FIONREAD:
    case FIONBIO:
    case FIOCLEX:
    case FIONCLEX:
        return CALL_PASS;
    case TCGETS:
    case TIOCGPGRP:
    case TIOCGWINSZ:
    case FS_IOC_GETVERSION:
    case FICLONE:
        return -ENOTTY;
    default:
        thread_reject(thread, "ioctl", request);
    }
}
