"""Runs a command, and interrupts it at its Nth system call that changes a file or sends to a socket.

The calls of all its processes are intercepted with a seccomp filter. A node is killed when its workers start, because
tests/faults covers them.
"""
import contextlib
import ctypes
import errno
import fcntl
import os
import select
import signal
import socket
import struct
import subprocess

from fixture import TIMEOUT_S

# The ways to interrupt. With FULL_DISK, every later call that needs space fails too.
FULL_DISK = "ENOSPC"
FAULTS = [signal.SIGKILL, signal.SIGTERM, FULL_DISK]

NEED_SPACE = ["mkdir", "mkdirat", "symlink", "symlinkat", "link", "linkat", "rename", "renameat", "renameat2"]
FREE_SPACE = ["unlink", "unlinkat", "rmdir"]
WRITE_TO_FD = ["write", "pwrite64", "writev", "pwritev", "fallocate", "ftruncate", "sendfile", "fsync", "fdatasync"]
SEND = ["sendto", "sendmsg"]
WORKERS = ["apid", "raftd", "storaged"]

# See seccomp_unotify(2).
ACT_ALLOW, ACT_NOTIFY, FLAG_CONTINUE = 0x7fff0000, 0x7fc00000, 1
IOCTL_RECEIVE, IOCTL_SEND = 0xc0502100, 0xc0182101
REQUEST, RESPONSE = struct.Struct("QIIiIQ6Q"), struct.Struct("QqiI")

seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
NAMES = {seccomp.seccomp_syscall_resolve_name(name.encode()): name
         for name in NEED_SPACE + FREE_SPACE + WRITE_TO_FD + SEND + ["openat"]}


def install_filter(channel):
    """Runs in the child, and sends the filter's descriptor through the socket `channel`."""
    rules = ctypes.c_void_p(seccomp.seccomp_init(ctypes.c_uint32(ACT_ALLOW)))
    for number, name in NAMES.items():
        # Passing the descriptor must not wait for the receiver, so exempt this socket: argument 0 is not equal.
        other_fd = struct.pack("IIQQ", 0, 1, channel.fileno(), 0)
        assert seccomp.seccomp_rule_add_array(rules, ctypes.c_uint32(ACT_NOTIFY), number, name == "sendmsg",
                                              other_fd) == 0 or number < 0
    assert seccomp.seccomp_load(rules) == 0
    socket.send_fds(channel, [b"."], [seccomp.seccomp_notify_fd(rules)])


class Run:
    """One run. `points` is the number of calls that were counted, and `call` names the interrupted one."""

    def __init__(self, case, args, fault=None, at=None, counts_sends=False):
        self.directory, self.fault, self.at, self.counts_sends = os.path.realpath(case.dir), fault, at, counts_sends
        self.points, self.call = 0, None
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self.process = subprocess.Popen(args, env=case.env, cwd=case.dir, stdout=subprocess.DEVNULL,
                                            stderr=subprocess.DEVNULL, preexec_fn=lambda: install_filter(theirs))
            listener = socket.recv_fds(ours, 1, 1)[1][0]
        exited = os.pidfd_open(self.process.pid)
        try:
            self.serve(listener, exited)
        finally:
            os.close(listener)
            os.close(exited)
            self.process.kill()
            self.status = self.process.wait()

    def serve(self, listener, exited):
        """Responds to calls until all processes have exited."""
        events = select.poll()
        events.register(listener, select.POLLIN)
        events.register(exited, select.POLLIN)
        while True:
            ready = dict(events.poll(TIMEOUT_S * 1000))
            assert ready, f"{self.process.args} hangs"
            if exited in ready:
                events.unregister(exited)
                self.process.wait()
            if ready.get(listener, 0) & select.POLLIN:
                # These errors mean that the caller has died.
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    request = bytearray(REQUEST.size)
                    fcntl.ioctl(listener, IOCTL_RECEIVE, request)
                    cookie, thread, _, number, _, _, *args = REQUEST.unpack(request)
                    error = self.decide(thread, NAMES[number], args)
                    fcntl.ioctl(listener, IOCTL_SEND, RESPONSE.pack(cookie, 0, -error, 0 if error else FLAG_CONTINUE))
            elif listener in ready:
                return

    def is_point(self, thread, name, args):
        if name in WRITE_TO_FD + SEND:
            path = os.path.realpath(f"/proc/{thread}/fd/{args[0] & 0xffffffff}")
            return "socket:" in path if self.counts_sends else path.startswith(self.directory)
        if name == "openat":
            return args[2] & os.O_CREAT or args[2] & os.O_TMPFILE == os.O_TMPFILE
        return True

    def decide(self, thread, name, args):
        """Returns the error number with which the call fails, or 0."""
        with open(f"/proc/{thread}/comm") as file:
            if file.read().strip() in WORKERS:
                self.process.kill()
                # If the worker exited by itself, LeakSanitizer would never finish without its system calls.
                os.kill(thread, signal.SIGKILL)
                return errno.EIO
        if not self.is_point(thread, name, args):
            return 0
        if self.points == self.at:
            self.call = name
            if self.fault != FULL_DISK:
                self.process.send_signal(self.fault)
        self.points += 1
        if self.call and self.fault == signal.SIGKILL:
            return errno.EIO
        return errno.ENOSPC if self.call and self.fault == FULL_DISK and name not in FREE_SPACE else 0
