"""A node whose workers run under callgrind, one thread at a time and in virtual time. See preload.c."""
import collections
import contextlib
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "bench"))
from servers import cpu_ns_of, free_port

WORKERS = ("apid", "raftd", "storaged")
START_MS = 1_800_000_000_000
NEVER = 2**63 - 1
DUMP = 0
MESSAGE = struct.Struct("q")
TIMEOUT_S = 1800
ALLOCATORS = {"malloc", "calloc", "realloc", "posix_memalign", "aligned_alloc", "memalign"}
COUNTS = ("instructions", "system calls", "allocations")
# RocksDB's memtables draw the heights of their nodes at random. One more write anywhere shifts all later
# draws, and with them the length of a search, by several percent of a request's instructions.
SKIP_LIST = "rocksdb::InlineSkipList<"


@contextlib.contextmanager
def running(program, preload, options):
    """Yields a Node. Its paths and its environment are fixed, because their lengths shift its memory."""
    with tempfile.TemporaryDirectory(prefix="ms-budget-", dir="/dev/shm") as name:
        directory, port = Path(name), free_port()
        for link in ("metastore", *WORKERS):
            (directory / link).symlink_to(program)
        (directory / "preload.so").symlink_to(preload)
        (directory / "worker.sh").symlink_to(Path(__file__).resolve().with_name("worker.sh"))
        (directory / "memory").mkdir(0o700)
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener, open(directory / "log", "wb") as log:
            listener.bind(f"{name}/turns")
            listener.listen()
            process = subprocess.Popen(
                ["./metastore", "--port", str(port), "--cluster", f"http://127.0.0.1:{free_port()}",
                 "--data-dir", f"{name}/data", "--memory-dir", f"{name}/memory", "--sandbox", "off",
                 "--memory-limit", "256M", "--api-workers", "1", *options],
                env={"PATH": f"{name}:/usr/local/bin:/usr/bin:/bin", "LD_PRELOAD": "./preload.so"},
                cwd=name, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
            try:
                yield Node(directory, port, process, listener)
            except Exception:
                print("The node's log ends with:\n" + (directory / "log").read_text()[-4000:], file=sys.stderr)
                raise
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()


def read_proc(path):
    with open(f"/proc/{path}", "rb", buffering=0) as file:
        return file.read(1024)


class Node:
    """Gives the threads their turns, and reads the profiles."""

    def __init__(self, directory, port, process, listener):
        self.directory, self.port, self.process, self.listener = directory, port, process, listener
        self.now_ms = START_MS
        self.deadline = time.monotonic() + TIMEOUT_S
        self.threads = {}  # from name to connection
        self.due_ms = {}  # from connection to the time of its next turn
        self.await_sleep()

    def is_asleep(self):
        """Compares the CPU times too, because a thread may wake one that has been checked already."""
        supervisor = self.process.pid

        def cpu_times():
            children = read_proc(f"{supervisor}/task/{supervisor}/children").split()
            return {pid: cpu_ns_of(pid) for pid in (*map(int, children), supervisor)}

        before = cpu_times()
        try:
            return all(b") S " in read_proc(f"{pid}/task/{thread}/stat")
                       for pid in before for thread in os.listdir(f"/proc/{pid}/task")) and before == cpu_times()
        except (FileNotFoundError, ProcessLookupError):  # a thread has just ended
            return False

    def await_sleep(self):
        """Collects requests for turns until every thread sleeps, wherever that is."""
        pause_s = 0.0002
        while True:
            if time.monotonic() > self.deadline or self.process.poll() is not None:
                raise RuntimeError("the node has exited, or never becomes idle")
            is_asleep = self.is_asleep()
            while ready := select.select([self.listener, *self.due_ms], [], [], 0)[0]:
                self.receive(ready[0])
            if is_asleep:
                return
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, 0.02)

    def receive(self, connection):
        if connection is self.listener:
            connection = self.listener.accept()[0]
            self.threads[connection.recv(64).decode()] = connection
            self.due_ms[connection] = NEVER
        elif message := connection.recv(MESSAGE.size):
            self.due_ms[connection], = MESSAGE.unpack(message)
        else:
            raise RuntimeError("a process of the node has exited")

    def run(self, elapsed_ms=0):
        """Advances the time, and runs the threads in the order of their names until none has work."""
        self.now_ms += elapsed_ms
        self.await_sleep()
        while min(self.due_ms.values()) <= self.now_ms:
            for _, connection in sorted(self.threads.items()):
                if self.due_ms[connection] <= self.now_ms:
                    self.due_ms[connection] = NEVER
                    connection.send(MESSAGE.pack(self.now_ms))
                    select.select([connection], [], [], 0.02)  # only saves calls of is_asleep()
                    self.await_sleep()

    def take_profiles(self):
        """Returns each worker's callgrind profile since the last call. The first call starts the counting."""
        for worker in WORKERS:
            self.threads[f"{worker} 000"].send(MESSAGE.pack(DUMP))
        self.await_sleep()
        profiles = {}
        for worker in WORKERS:
            path, = self.directory.glob(f"{worker}.profile.*")
            profiles[worker] = path.read_text()
            path.unlink()
        return profiles


def count(profiles):
    """Returns a Counter of functions for each of COUNTS. An allocation belongs to the caller."""
    instructions, calls, allocations = counters = [collections.Counter() for _ in COUNTS]
    for worker, profile in profiles.items():
        lines = iter(profile.splitlines())
        function = callee = ""
        for line in lines:
            if line.startswith("fn="):
                function = line[3:]
            elif line.startswith("cfn="):
                callee = line[4:]
            elif line.startswith("calls="):
                inclusive = next(lines).split()
                if SKIP_LIST in callee and SKIP_LIST not in function:
                    instructions[f"{worker} (searches in skip lists, not counted)"] -= int(inclusive[1])
                if callee in ALLOCATORS and function not in ALLOCATORS:
                    allocations[f"{worker} {function}"] += int(line[6:].split()[0])
            elif line and line[0] in "0123456789+-*" and "uncounted_" not in function:
                for counter, cost in zip((instructions, calls), line.split()[1:]):
                    counter[f"{worker} {function}"] += int(cost)
    return dict(zip(COUNTS, counters))
