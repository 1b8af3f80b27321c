/*
 * System calls for process descriptors. glibc has wrappers only since version 2.36, and metastore
 * also runs on 2.34.
 */
#ifndef METASTORE_COMMON_OS_PIDFD_H
#define METASTORE_COMMON_OS_PIDFD_H

#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

/* pidfd_open(2). Returns a descriptor, which the caller owns, or -1 with errno set. */
static inline int ms_pidfd_open(pid_t pid)
{
    return (int)syscall(SYS_pidfd_open, pid, 0);
}

/* pidfd_send_signal(2). Returns 0, or -1 with errno set. */
static inline int ms_pidfd_send_signal(int pidfd, int signo)
{
    return (int)syscall(SYS_pidfd_send_signal, pidfd, signo, NULL, 0);
}

#endif
