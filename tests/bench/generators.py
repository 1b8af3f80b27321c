"""Runs a gRPC load generator, and measures its processor time and that of the server."""
import contextlib
import json
import os
import subprocess
import time

from servers import cpu_ns_of

C_CLIENT, GO_CLIENT = "grpc_load", "go_load"

# A server is idle when it uses less than IDLE_CORES for IDLE_S. etcd commits every 0.1 s.
IDLE_S = 0.11
IDLE_CORES = 0.1
IDLE_DEADLINE_S = 10


def cpu_ns_when_idle(pids):
    """Waits until the processes have finished their background work. Returns their processor time."""
    deadline = time.monotonic() + IDLE_DEADLINE_S
    used_ns = sum(map(cpu_ns_of, pids))
    while True:
        time.sleep(IDLE_S)
        previous_ns, used_ns = used_ns, sum(map(cpu_ns_of, pids))
        if used_ns - previous_ns < IDLE_CORES * IDLE_S * 1e9 or time.monotonic() > deadline:
            return used_ns


class Run:
    """One run of a load generator against a server or a cluster. Use it in a `with` statement.

    grpc_load.c describes the workloads, and measurement.h the options. The measurement has started
    when the constructor returns. The load generator keeps its connections until the block ends.
    """

    def __init__(self, server, args, workload, client=C_CLIENT, **options):
        self.node, self.pids, self.workload = server.leader(), server.pids(), workload
        command = [os.path.join(args.build, "tests/bench", client), workload,
                   *(f"{name}={value}" for name, value in ({"port": self.node.port} | options).items())]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.reported = None
        self.read_line()
        self.client_ns, self.server_ns = cpu_ns_of(self.process.pid), sum(map(cpu_ns_of, self.pids))
        self.signal()

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        with self.process:
            if error:
                self.process.kill()

    def read_line(self):
        return self.process.stdout.readline() or self.node.fail(f"failed the workload {self.workload}")

    def signal(self):
        """Starts the workload. A second call ends a workload that has a rate."""
        with contextlib.suppress(BrokenPipeError):  # read_line() reports the failure
            self.process.stdin.write(b"\n")

    def wait(self):
        """Returns the load generator's own result, while the server may still be busy."""
        self.reported = self.reported or json.loads(self.read_line())
        return self.reported

    def result(self):
        """Waits for the result. Work that the server has deferred counts toward its processor time."""
        result = self.wait()
        client_ns = cpu_ns_of(self.process.pid) - self.client_ns
        server_ns = cpu_ns_when_idle(self.pids) - self.server_ns
        operations = result["operations"]
        return {**result, "per_second": operations / result["seconds"],
                "server_cpu_us": server_ns / 1000 / operations, "client_cpu_us": client_ns / 1000 / operations}


def measure(server, args, workload, **options):
    """Runs a workload to its end, and returns the result."""
    with Run(server, args, workload, **options) as run:
        return run.result()
