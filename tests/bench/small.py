"""The part `small`: three nodes with one core and 256 MiB each, under light load for a long time.

All clusters run at the same time, because the part reports no speed. It needs root for the cgroups.
"""
import contextlib
import os
import pathlib
import re
import sys
import time

from comparison import compact, created, fill
from generators import Run, measure
from report import print_columns
from servers import Etcd

MEMORY_BYTES = 256 << 20
DATA = {"keys": 2000, "value_bytes": 2000}
PUTS_PER_S, RENEWALS_PER_S, LEASES = 10, 10, 100
COMPACTION_INTERVAL_S = 300  # as kube-apiserver does
SAMPLE_INTERVAL_S = 10

CGROUPS = pathlib.Path("/sys/fs/cgroup")
# The directory, and the files with the limit, the swap setting and the number of OOM kills, in cgroup v2 and v1.
PARENT, LIMIT, SWAP, EVENTS = (CGROUPS, "memory.max", "memory.swap.max", "memory.events") \
    if (CGROUPS / "cgroup.controllers").exists() else \
    (CGROUPS / "memory", "memory.limit_in_bytes", "memory.swappiness", "memory.oom_control")


def confine(node, cleanup):
    """Gives a node that has not been started its own cgroup, and binds it to one core."""
    cores = sorted(os.sched_getaffinity(0))
    node.cgroup = PARENT / f"metastore-bench-{os.getpid()}-{node.port}"
    node.cgroup.mkdir()
    cleanup.callback(node.cgroup.rmdir)
    (node.cgroup / LIMIT).write_text(str(MEMORY_BYTES))
    if (node.cgroup / SWAP).exists():
        (node.cgroup / SWAP).write_text("0")
    node.launcher = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', f"{node.cgroup}/cgroup.procs",
                     "taskset", "-c", str(cores[node.node_id % len(cores)])]


def number_in(path, name):
    return int(re.search(rf"^{name}:? (\d+)", pathlib.Path(path).read_text(), re.M)[1])


def written_bytes(cluster):
    """Returns the average for one node. The file system's own journal is not included."""
    return sum(number_in(f"/proc/{pid}/io", "write_bytes") for pid in cluster.pids()) / len(cluster.nodes)


def observe(clusters, minutes):
    """Compacts the clusters regularly. Returns for each the most memory that one of its nodes has used."""
    peak_mb = dict.fromkeys(clusters, 0)
    for elapsed_s in range(SAMPLE_INTERVAL_S, 60 * minutes + 1, SAMPLE_INTERVAL_S):
        time.sleep(SAMPLE_INTERVAL_S)
        for cluster in clusters:
            peak_mb[cluster] = max(peak_mb[cluster], *(node.pss_mb() for node in cluster.nodes))
            if elapsed_s % COMPACTION_INTERVAL_S == 0:
                compact(cluster.nodes[0])
                print(f"{elapsed_s // 60} of {minutes} minutes: {cluster.name}: {peak_mb[cluster]:.0f} MiB", flush=True)
    return peak_mb


def small_machines(results, directory, args):
    if not os.access(PARENT, os.W_OK):
        print("SKIP: creating cgroups needs root")
        return
    with contextlib.ExitStack() as cgroups, created(directory, args, clustered=True) as clusters, \
            contextlib.ExitStack() as clients:
        for cluster in clusters:
            for node in cluster.nodes:
                confine(node, cgroups)
                if isinstance(node, Etcd):
                    node.options += ["--snapshot-count=10000"]  # as kubeadm does
            cluster.start()
            fill(cluster, args, **DATA)
            measure(cluster, args, "grant", leases=LEASES, first=1, ttl=600)
        began = time.monotonic()
        for cluster in clusters:
            cluster.first_pids, cluster.first_bytes = cluster.pids(), written_bytes(cluster)
            cluster.puts = clients.enter_context(Run(cluster, args, "paced", rate=PUTS_PER_S, **DATA))
            cluster.renewals = clients.enter_context(
                Run(cluster, args, "renew", rate=RENEWALS_PER_S, leases=LEASES, seconds=60 * args.minutes))
        lines = [["", "Puts", "renewals", "peak memory of a node, MiB", "written by a node, GB per day"]]
        for cluster, memory_mb in observe(clusters, args.minutes).items():
            cluster.puts.signal()
            counts = [str(run.wait()["operations"]) for run in (cluster.puts, cluster.renewals)]
            if cluster.pids() != cluster.first_pids or \
                    any(number_in(node.cgroup / EVENTS, "oom_kill") for node in cluster.nodes):
                sys.exit(f"a process of {cluster.name} was killed or restarted")
            daily_gb = (written_bytes(cluster) - cluster.first_bytes) / (time.monotonic() - began) * 86400 / 1e9
            results.add("small machines, memory in MiB", cluster.name, memory_mb)
            results.add("small machines, GB per day", cluster.name, daily_gb)
            lines.append([cluster.name, *counts, f"{memory_mb:.0f}", f"{daily_gb:.1f}"])
        print_columns(lines, left=(0,))


PARTS = {"small": small_machines}
