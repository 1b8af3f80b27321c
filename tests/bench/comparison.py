"""The comparison with etcd. Every server receives the same gRPC requests.

deploy/docs/benchmarks.md describes the workloads. A part takes its servers from args.contenders,
which maps a name to the program and the options of a metastore node, or to None for etcd.
"""
import contextlib
import copy
import dataclasses
import json
import os
import tempfile
import time

import production
import threads
from generators import GO_CLIENT, Run, cpu_ns_when_idle, measure
from servers import Cluster, Etcd, EtcdNode, Metastore, MetastoreNode, cpu_ns_of, written_bytes_of

KEYS = 10000
LEASES = 10000
LIST_VALUE_BYTES = 500
SLOW_LIST_S = 10  # A list that takes longer is not repeated.
SNAPSHOT_ENTRIES = 10000  # The default of metastore, of etcd 3.6 and of kubeadm.
MAINTENANCE_DEADLINE_S = 120
PRODUCTION_DATA = {"keys": 2000, "value_bytes": 2000}
PRODUCTION_RATE = 1000
LIGHT_RATES = (100, PRODUCTION_RATE)
STORM_CLIENTS = 5000


@dataclasses.dataclass
class Workload:
    """The figures to report for a workload, and the goal for each.

    A goal is the factor by which metastore should be better than etcd. It is a number, a pair of
    numbers for the memory engine and RocksDB, or None. tables.py describes the figures.
    """
    title: str
    figures: dict
    # If the median request waits for a sync, the delay that is added to each sync. It gives the floor.
    sync_ms: int | None = None


def busy(title, throughput=None, cpu=None):
    return Workload(title, {"per_second": throughput, "server_cpu_us": cpu, "client_cpu_us": None})


def alone(title, latency=None, sync_ms=None):
    return Workload(title, {"p50_us": latency, "p99_us": None, "server_cpu_us": None, "client_cpu_us": None}, sync_ms)


def listing(title, time_taken=None):
    return Workload(title, {"seconds": time_taken, "first_us": None, "server_cpu_us": None, "client_cpu_us": None})


def paced(title, latency=3):
    return Workload(title, {"p999_us": latency, "p50_us": None, "offered": None, "server_cpu_us": None,
                            "client_cpu_us": None})


def steady(title, sync_ms, **goals):
    return Workload(title, dict.fromkeys(["server_cpu_us", "p50_us", "p99_us", "written_kb", "memory_mb"]) | goals,
                    sync_ms)


def light(title, sync_ms, rate):
    goals = {"p50_us": 2} if rate == PRODUCTION_RATE else {"memory_mb": 1.5}
    return steady(f"{title}, {rate:,} requests/s", sync_ms, server_cpu_us=2, **goals)


LIGHT_WORKLOADS = {
    **{f"light-{rate}": light("Production, 2 ms syncs", 2, rate) for rate in LIGHT_RATES},
    **{f"plain-{rate}": light("Three nodes, no TLS, fast disk", 0, rate) for rate in LIGHT_RATES},
    "quiet": Workload("Three idle nodes, each second", {"server_cpu_us": 5}),
    "lone3": alone("Put, one client, three nodes", 1.5, sync_ms=0),
    "put1": alone("Put, one client", 1.5, sync_ms=0),
    "event": alone("Put, until its event arrives from a follower", 2, sync_ms=0),
    "progress": alone("Progress request to a follower", 2),
}

# In a title, {keys} is the value of --keys, and {sampled} is a note about --sample-pages.
OTHER_WORKLOADS = {
    "range1": alone("Range of one key, one client"),
    "serializable1": alone("Serializable Range of one key, one client"),
    "uncached": busy("Serializable Range of one key in {keys:,}, 64 in flight"),
    "list-large-pages": listing("List of {keys:,} keys, pages of 10,000"),
    "fill": busy("Writing {keys:,} keys in transactions", cpu=2),
    "large-put": busy("Put of 1 MB, 4 in flight", cpu=2),
    "large-range": busy("Range of 1 MB, 4 in flight", cpu=2),
    "renew": busy("Lease renewals, 1,024 in flight, three nodes"),
    "renew1": Workload("Lease renewals, one client, three nodes",
                       dict.fromkeys(["per_second", "server_cpu_us", "client_cpu_us"])),
    "empty": Workload("Empty node", dict.fromkeys(["start_ms", "memory_mb"])),
    "loaded": Workload("Node with {keys:,} keys", dict.fromkeys(["start_ms", "memory_mb", "disk_mb"])),
}

WORKLOADS = {
    **LIGHT_WORKLOADS,
    "production2": busy("Production, 2 ms syncs, 256 in flight", 5),
    "production10": busy("Production, 10 ms syncs, 256 in flight"),
    "production10-steady": steady(f"Production, 10 ms syncs, {PRODUCTION_RATE:,} requests/s", 10),
    "storm": Workload(f"Production, {STORM_CLIENTS:,} clients connect and watch",
                      dict.fromkeys(["seconds", "server_cpu_us", "client_cpu_us", "memory_mb"])),
    "storm-others": Workload(f"Production, other requests while {STORM_CLIENTS:,} clients connect",
                             {"p50_us": None, "p99_us": 5}, sync_ms=2),
    "put": busy("Put, 64 in flight", 4, 4.6),
    "put3": busy("Put, 64 in flight, three nodes", 4, 5),
    "kubernetes": busy("Kubernetes' write, 64 in flight", 3, 4),
    "range": busy("Range of one key, 640 in flight", (6, 4), (10, 7.5)),
    "list": listing("List of {keys:,} keys, pages of 500{sampled}", 20),
    "watchers": busy("Events for 1,000 watchers of one key", 5),
    "maintenance": paced("Put during maintenance, half of each server's maximum"),
    "maintenance-equal": paced("Put during maintenance, the same load for all"),
    "go-put": busy("Go client: Put, 64 in flight"),
    "go-kubernetes": busy("Go client: Kubernetes' write, 64 in flight"),
    "go-range": busy("Go client: Range of one key, 64 in flight"),
    "go-put1": alone("Go client: Put, one client"),
    **OTHER_WORKLOADS,
}


def record(results, name, server, result):
    for figure in WORKLOADS[name].figures.keys() & result.keys():
        results.add(f"{name}: {figure}", server.name, result[figure])


def make_server(directory, name, contender, clustered):
    if contender is None:
        server = Cluster(name, lambda i, ports: EtcdNode(directory, i, ports)) if clustered else Etcd(directory)
    elif clustered:
        server = Cluster(name, lambda i, ports: MetastoreNode(directory, contender[0], i, ports, contender[1]))
    else:
        server = Metastore(directory, *contender)
    server.name = name
    return server


@contextlib.contextmanager
def created(directory, args, clustered=False):
    """Yields a server for each contender. On exit, kills the servers and deletes their data."""
    with tempfile.TemporaryDirectory(dir=directory) as where, contextlib.ExitStack() as cleanup:
        servers = []
        for name, contender in args.contenders.items():
            servers.append(make_server(where, name, contender, clustered))
            cleanup.callback(servers[-1].clean)
        yield servers


@contextlib.contextmanager
def started(directory, args, clustered=False):
    with created(directory, args, clustered) as servers:
        for server in servers:
            server.start()
        yield servers


def interleaved(servers, rounds):
    """Yields each server once per round. The server that goes first changes in every round."""
    for number in range(rounds):
        first = number % len(servers)
        yield from servers[first:] + servers[:first]


def fill(server, args, keys, value_bytes):
    return measure(server, args, "fill", keys=keys, value_bytes=value_bytes, calls=8)


def closed_loops(runs, keys=KEYS, value_bytes=128, clustered=False, brief=False):
    """Returns a part. `runs` maps names in WORKLOADS to the arguments of the load generator."""

    def part(results, directory, args):
        seconds = (args.seconds + 1) // 2 if brief else args.seconds
        with started(directory, args, clustered) as servers:
            for server in servers:
                fill(server, args, keys, value_bytes)
                if any(options["workload"] == "renew" for options in runs.values()):
                    measure(server, args, "grant", leases=LEASES, first=1, ttl=3600, calls=256)
            for name, options in runs.items():
                for server in interleaved(servers, args.rounds):
                    record(results, name, server,
                           measure(server, args, keys=keys, value_bytes=value_bytes, seconds=seconds, **options))

    return part


def load(workload, connections=1, calls=1, **options):
    return {"workload": workload, "connections": connections, "calls": calls, **options}


def needs_go(part):
    def checked(results, directory, args):
        if os.path.exists(os.path.join(args.build, "tests/bench", GO_CLIENT)):
            part(results, directory, args)
        else:
            print("SKIP: the Go load generator has not been built; run make bench PARTS=go")

    return checked


@needs_go
def go_client(results, directory, args):
    """Like kube-apiserver, the Go client sends all calls on one connection."""
    closed_loops({"go-put": load("put", 1, 64, client=GO_CLIENT),
                  "go-range": load("range", 1, 64, client=GO_CLIENT),
                  "go-put1": load("put", client=GO_CLIENT)}, brief=True)(results, directory, args)
    closed_loops({"go-kubernetes": load("kubernetes", 1, 64, client=GO_CLIENT)},
                 value_bytes=2000, brief=True)(results, directory, args)


# ---- production ------------------------------------------------------------------------------


@contextlib.contextmanager
def in_production(directory, args, sync_ms):
    """Yields running clusters that hold PRODUCTION_DATA. The attribute `client` has the load generator's options.

    If sync_ms is 0, the clusters have neither slow syncs nor TLS.
    """
    certificates = production.Certificates(directory)
    with created(directory, args, clustered=True) as clusters:
        for cluster in clusters:
            cluster.client = {"client": GO_CLIENT, **PRODUCTION_DATA,
                              "port": ",".join(str(node.port) for node in cluster.nodes)}
            if sync_ms:
                cluster.client |= production.configure(cluster, certificates, args.build, sync_ms)
            cluster.start()
            measure(cluster, args, "fill", **cluster.client)
        yield clusters


def memory_of_a_node(cluster):
    return {"memory_mb": sum(node.pss_mb() for node in cluster.nodes) / len(cluster.nodes)}


def steady_mix(cluster, args, rate):
    os.sync()
    before = written_bytes_of(args.build)
    with Run(cluster, args, "mix", rate=rate, **cluster.client) as run:
        time.sleep(2 * args.seconds)
        run.signal()
        result = run.result() | memory_of_a_node(cluster)
    os.sync()
    if written := written_bytes_of(args.build) - before:
        result["written_kb"] = written / 1000 / result["operations"] / len(cluster.nodes)
    return result


def light_load(name, sync_ms):
    @needs_go
    def part(results, directory, args):
        with in_production(directory, args, sync_ms) as clusters:
            for rate in LIGHT_RATES:
                for cluster in interleaved(clusters, args.rounds):
                    record(results, f"{name}-{rate}", cluster, steady_mix(cluster, args, rate))

    return part


@needs_go
def follower(results, directory, args):
    """Measures what a consistent read from Kubernetes' watch cache waits for."""
    with started(directory, args, clustered=True) as clusters:
        for cluster in clusters:
            fill(cluster, args, 1, 128)
        for name in ("event", "progress"):
            for cluster in interleaved(clusters, args.rounds):
                leader = cluster.leader()
                other = next(node for node in cluster.nodes if node is not leader)
                record(results, name, cluster, measure(cluster, args, name, client=GO_CLIENT, keys=1,
                                                       port=f"{leader.port},{other.port}",
                                                       seconds=(args.seconds + 1) // 2))


def quiet(results, directory, args):
    with started(directory, args, clustered=True) as clusters:
        for cluster in interleaved(clusters, args.rounds):
            pids = cluster.pids()
            before_ns, began = cpu_ns_when_idle(pids), time.monotonic()
            time.sleep(args.seconds)
            used_us = (sum(map(cpu_ns_of, pids)) - before_ns) / 1000
            record(results, "quiet", cluster, {"server_cpu_us": used_us / (time.monotonic() - began)})


@needs_go
def production_mix(results, directory, args):
    for sync_ms in (2, 10):
        with in_production(directory, args, sync_ms) as clusters:
            # The steady load comes first, so that all servers hold the same history when their memory is measured.
            if (name := f"production{sync_ms}-steady") in WORKLOADS:
                for cluster in interleaved(clusters, args.rounds):
                    record(results, name, cluster, steady_mix(cluster, args, PRODUCTION_RATE))
            for cluster in interleaved(clusters, args.rounds):
                record(results, f"production{sync_ms}", cluster,
                       measure(cluster, args, "mix", calls=256, seconds=args.seconds, **cluster.client))


@needs_go
def storm(results, directory, args):
    with in_production(directory, args, 2) as clusters:
        for cluster in interleaved(clusters, args.rounds):
            with Run(cluster, args, "mix", rate=PRODUCTION_RATE // 5, **cluster.client) as others, \
                    Run(cluster, args, "storm", connections=STORM_CLIENTS, **cluster.client) as clients:
                clients.wait()
                others.signal()
                record(results, "storm-others", cluster, others.wait())
                record(results, "storm", cluster, clients.result() | memory_of_a_node(cluster))
            cpu_ns_when_idle(cluster.pids())


@needs_go
def thread_times(results, directory, args):
    """All clients use the leader, so that its threads see every request."""
    def record_threads(cluster, **options):
        leader = cluster.leader()
        before = threads.cpu_ns_by_thread(leader)
        operations = measure(cluster, args, seconds=args.seconds, **options | {"port": leader.port})["operations"]
        for thread, used_ns in (threads.cpu_ns_by_thread(leader) - before).items():
            results.add(f"threads-{options['workload']}: {thread}", cluster.name, used_ns / 1000 / operations)

    args = copy.copy(args)
    args.contenders = {name: contender for name, contender in args.contenders.items() if contender}
    with started(directory, args, clustered=True) as clusters:
        for cluster in clusters:
            fill(cluster, args, KEYS, 128)
        for cluster in interleaved(clusters, args.rounds):
            record_threads(cluster, **load("range", 64, 640))
            record_threads(cluster, **load("put", 8, 256))
    with in_production(directory, args, 2) as clusters:
        for cluster in interleaved(clusters, args.rounds):
            record_threads(cluster, **load("mix", 1, 256), **cluster.client)


# ---- size and start time ---------------------------------------------------------------------


def timed_start(server):
    """Starts the server, and returns the time until it has acknowledged a write."""
    began = time.monotonic()
    server.start()
    return {"start_ms": (time.monotonic() - began) * 1000}


def disk_mb(server):
    return sum(os.stat(os.path.join(path, name)).st_blocks * 512
               for path, _, names in os.walk(server.data_dir()) for name in names) / 2 ** 20


def empty(results, directory, args):
    for _ in range(args.rounds):
        with created(directory, args) as servers:
            for server in servers:
                record(results, "empty", server, timed_start(server))
                cpu_ns_when_idle(server.pids())
                record(results, "empty", server, {"memory_mb": server.pss_mb()})


def list_keys(server, args, data, page, sample):
    """Reads one page in `sample`, and scales the time to the whole list."""
    fill(server, args, 1, LIST_VALUE_BYTES)  # a new revision, for which nothing is cached
    result = measure(server, args, "list", page=page, skip=(sample - 1) * page, **data)
    return {**result, "seconds": data["keys"] / result["per_second"]}


def many_keys(results, directory, args):
    """Loads the keys once, and runs all workloads that need them."""
    data = {"keys": args.keys, "value_bytes": LIST_VALUE_BYTES}
    with started(directory, args) as servers:
        for server in servers:
            record(results, "fill", server, fill(server, args, **data))
        for name, page in (("list-large-pages", 10000), ("list", 500)):
            for server in interleaved(servers, args.rounds):
                if (results.median(f"{name}: seconds", server.name) or 0) < SLOW_LIST_S:
                    sample = args.sample_pages if name == "list" and isinstance(server, Etcd) else 1
                    record(results, name, server, list_keys(server, args, data, page, sample))
        for server in interleaved(servers, args.rounds):
            record(results, "uncached", server, measure(server, args, **load("range", 8, 64), serializable=1,
                                                        seconds=(args.seconds + 1) // 2, **data))
        for server in servers:
            record(results, "loaded", server, {"memory_mb": server.pss_mb(), "disk_mb": disk_mb(server)})
            server.kill()
            if isinstance(server, Metastore):
                server.lose_memory()
            record(results, "loaded", server, timed_start(server))
            server.kill()


# ---- latency during maintenance --------------------------------------------------------------


def snapshot_marker(server):
    """Returns a number that changes whenever the server completes a Raft snapshot."""
    return server.metric("etcd_debugging_snap_save_total_duration_seconds_count" if isinstance(server, Etcd)
                         else "metastore_snapshot_index")


def compact(server):
    """Discards all history. etcd responds when it has deleted the revisions."""
    with server.request("POST", "/v3/maintenance/status", b"{}") as response:
        request = {"revision": json.load(response)["header"]["revision"], "physical": True}
    server.request("POST", "/v3/kv/compaction", json.dumps(request).encode()).close()


def put_during_maintenance(server, args, data, rate):
    """Sends Puts at a fixed rate until a compaction, a backup and a snapshot have completed."""
    for _ in range(2):  # the second revision of every key makes the first one obsolete
        fill(server, args, **data)
    marker = snapshot_marker(server)
    with Run(server, args, "paced", rate=rate, connections=8, **data) as run:
        began = time.monotonic()
        compact(server)
        with Run(server, args, "backup", **data) as backup:
            backup.wait()
        time.sleep(max(0, began + args.seconds - time.monotonic()))
        while snapshot_marker(server) == marker:
            if time.monotonic() > began + MAINTENANCE_DEADLINE_S or run.process.poll() is not None:
                server.fail("did not complete a snapshot under load")
            time.sleep(0.2)  # metrics can only be polled
        run.signal()
        return {**run.result(), "offered": rate}


@contextlib.contextmanager
def maintenance_server(directory, args, name):
    """Yields a running server without data, so that no measurement inherits the history of another."""
    with tempfile.TemporaryDirectory(dir=directory) as where:
        server = make_server(where, name, args.contenders[name], False)
        if isinstance(server, Etcd):
            server.options += ["--snapshot-count", str(SNAPSHOT_ENTRIES)]
        try:
            server.start()
            yield server
        finally:
            server.clean()


def maintenance(results, directory, args):
    data = {"keys": max(args.keys // 10, 1), "value_bytes": LIST_VALUE_BYTES}
    half = {}
    for name in args.contenders:
        with maintenance_server(directory, args, name) as server:
            fill(server, args, **data)
            maximum = measure(server, args, **load("put", 8, 64), seconds=args.seconds, **data)["per_second"]
            half[name] = max(round(maximum / 2), 1)
    for name in interleaved(list(half), args.rounds):
        with maintenance_server(directory, args, name) as server:
            result = put_during_maintenance(server, args, data, half[name])
            record(results, "maintenance", server, result)
        if half[name] > min(half.values()):
            with maintenance_server(directory, args, name) as server:
                result = put_during_maintenance(server, args, data, min(half.values()))
        record(results, "maintenance-equal", server, result)


PARTS = {
    "light": light_load("light", 2),
    "plain": light_load("plain", 0),
    "quiet": quiet,
    "follower": follower,
    "lone3": closed_loops({"lone3": load("put")}, clustered=True),
    "put1": closed_loops({"put1": load("put")}),
    "production": production_mix,
    "storm": storm,
    "threads": thread_times,
    "put": closed_loops({"put": load("put", 8, 64)}),
    "put3": closed_loops({"put3": load("put", 8, 64)}, clustered=True),
    "kubernetes": closed_loops({"kubernetes": load("kubernetes", 8, 64)}, value_bytes=2000),
    "range": closed_loops({"range": load("range", 64, 640)}),
    "watchers": closed_loops({"watchers": load("fanout", 11, watches=1000)}),
    "maintenance": maintenance,
    "list": many_keys,
    "go": go_client,
    "range1": closed_loops({"range1": load("range"), "serializable1": load("range", serializable=1)}, brief=True),
    "large": closed_loops({"large-range": load("range", 4, 4), "large-put": load("put", 4, 4)},
                          keys=100, value_bytes=1000000, brief=True),
    "renew": closed_loops({"renew": load("renew", calls=1024, leases=LEASES), "renew1": load("renew", leases=LEASES)},
                          clustered=True, brief=True),
    "empty": empty,
}
