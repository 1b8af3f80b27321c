/*
 * The system calls that each worker may make, enforced by a seccomp filter.
 *
 * Any other call fails with ENOSYS, as it would on a kernel that lacks the call. Libraries handle
 * that error by using an older call, so a library upgrade does not stop a worker. The kernel also
 * reports the blocked call on a descriptor, the listener, which the supervisor reads. A SIGSYS
 * handler could not report blocked calls reliably, because glibc starts threads with all signals
 * blocked.
 */
#ifndef METASTORE_COMMON_SANDBOX_SYSCALLS_H
#define METASTORE_COMMON_SANDBOX_SYSCALLS_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/node/roles.h"

/*
 * The number reported for a system call of another architecture, or for any call whose number is at
 * least this value.
 */
#define MS_SYSCALL_OTHER      1023
#define MS_SYSCALL_NAME_BYTES 48

/*
 * Installs the filter of `role` in the calling thread, which must have set no_new_privs. Returns
 * MS_EIO on failure. raftd may connect to Unix-domain sockets only if has_unix_peers is true.
 *
 * *out_listener receives a seccomp notification descriptor, which the caller owns. A blocked system
 * call waits until ms_syscalls_reject_next() rejects it or the descriptor is closed.
 *
 * *out_listener is -1 if the kernel cannot provide the descriptor, for example because the
 * container runtime already uses seccomp notifications. Blocked calls then fail at once.
 */
int ms_syscalls_restrict(enum ms_role role, bool has_unix_peers, int *out_listener,
                         struct ms_err *err);

/*
 * Rejects the next system call that is waiting on the seccomp listener. Sets *out_number to its
 * system call number, or to MS_SYSCALL_OTHER if the number is too large or for another
 * architecture. Never blocks. Returns MS_EAGAIN if no call is waiting, MS_EPEER if the worker has
 * exited, and MS_EIO if the listener cannot be read.
 */
int ms_syscalls_reject_next(int listener, uint32_t *out_number, struct ms_err *err);

/* Writes the name of a system call to dst, or its number if libseccomp does not know the name. */
void ms_syscalls_name(uint32_t number, char dst[static MS_SYSCALL_NAME_BYTES]);

#endif
