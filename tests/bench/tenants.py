"""The part `tenants`: many control planes on three members, while they are quiet, flooded and lose the leader."""
import contextlib
import json
import os
import resource
import subprocess
import tempfile
import time

import production
import tables
from comparison import make_server, needs_go
from generators import GO_CLIENT
from report import number, print_columns
from servers import cpu_ns_of

FLOODS = {"small": "small writes on 1,000 connections", "lists": "lists", "replays": "replays",
          "unread": "unread watches", "leases": "leases", "large": "writes of 1 MB"}
SEPARATE, SEPARATE_MEASURED = "an etcd each", 5
FAILOVER_S = 12


class Platform:
    """A running cluster with tenants. `cleanup` is the ExitStack that ends it."""

    def __init__(self, cleanup, directory, args, name, count):
        where = cleanup.enter_context(tempfile.TemporaryDirectory(dir=directory))
        certificates = production.Certificates(where)
        self.is_etcd = not args.contenders[name]
        self.cluster = make_server(where, name, args.contenders[name], clustered=True)
        cleanup.callback(self.cluster.clean)
        for node in self.cluster.nodes:
            certificates.require(node)
        self.cluster.start()
        self.leader = self.cluster.leader()  # etcd's gateway rejects the certificate once it has users
        self.program = os.path.join(args.build, "tests/bench", GO_CLIENT)
        self.options = [f"tls={where}", f"tenants={count}",
                        "port=" + ",".join(str(node.port) for node in self.cluster.nodes)]
        subprocess.run([self.program, "enable-auth", *self.options], check=True)
        if not self.is_etcd:
            self.leader.request("POST", "/v3/admin/tenant", b'{"action":"SET_DEFAULTS","creation":"AUTOMATIC"}').close()
        subprocess.run([self.program, "add-tenants", *self.options], check=True)
        self.tenants = cleanup.enter_context(self.generator("tenants"))

    @contextlib.contextmanager
    def generator(self, *arguments, launcher=()):
        """Yields a function that returns what a load generator has counted since the last call."""
        with subprocess.Popen([*launcher, self.program, *arguments, *self.options], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, bufsize=0) as process:
            def read():
                return json.loads(process.stdout.readline() or self.leader.fail(f"failed the workload {arguments[0]}"))

            def report():
                process.stdin.write(b"\n")
                return read()

            try:
                read()
                yield report
            finally:
                process.kill()

    def observe(self, seconds):
        self.tenants()
        time.sleep(seconds)
        return self.tenants()


def cost_of(platforms, seconds):
    """Returns the memory and the processor time of all members, and the first platform's requests."""
    pids = [pid for platform in platforms for pid in platform.cluster.pids()]
    time.sleep(seconds)
    before_ns = sum(map(cpu_ns_of, pids))
    quiet = platforms[0].observe(2 * seconds)
    return quiet | {"cpu_ms": (sum(map(cpu_ns_of, pids)) - before_ns) / 1e6 / (2 * seconds),
                    "memory_mb": sum(node.pss_mb() for platform in platforms for node in platform.cluster.nodes)}


def measure_shared(platform, seconds):
    """Yields the title and the value of each row."""
    quiet = cost_of([platform], seconds)
    yield from [("memory of all members, MiB", quiet["memory_mb"]), ("CPU time of all members, ms/s", quiet["cpu_ms"]),
                ("quiet: p99, ms", quiet["p99_ms"])]
    errors = quiet["errors"]
    for kind, title in FLOODS.items():
        # A real flood has processors of its own, and takes none from the other clients.
        with platform.generator("flood", f"kind={kind}", launcher=["nice", "-n19"]) as flood:
            others = platform.observe(seconds)
            yield f"flood of {title}: its requests/s", flood()["requests"] / seconds
        yield f"flood of {title}: p99 of the others, ms", others["p99_ms"]
        errors += others["errors"] + platform.observe(seconds / 2)["errors"]
    yield "errors of the others", errors
    if not platform.is_etcd:
        yield "early compactions", platform.leader.metric("metastore_history_forced_compactions_total")
    platform.leader.kill()
    yield "the leader dies: latest event, ms", platform.observe(FAILOVER_S)["event_delay_ms"]


@needs_go
def tenants(results, directory, args):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    names, seconds = list(args.contenders), 3 * args.seconds
    for name in names:
        with contextlib.ExitStack() as cleanup:
            for title, value in measure_shared(Platform(cleanup, directory, args, name, args.tenants), seconds):
                print(f"{name}: {title}: {number(value)}", flush=True)
                results.add(f"tenants: {title}", name, value)
    if tables.ETCD in names:
        with contextlib.ExitStack() as cleanup:
            cost = cost_of([Platform(cleanup, directory, args, tables.ETCD, 1) for _ in range(SEPARATE_MEASURED)],
                           seconds)
        for title, figure in ("memory of all members, MiB", "memory_mb"), ("CPU time of all members, ms/s", "cpu_ms"):
            results.add(f"tenants: {title}", SEPARATE, cost[figure] * args.tenants / SEPARATE_MEASURED)
        names.append(SEPARATE)
    print_columns([[f"{args.tenants} tenants", *names]] + [
        [metric.removeprefix("tenants: "), *(number(results.median(metric, name)) for name in names)]
        for metric in results.samples], left=(0,))


PARTS = {"tenants": tenants}
