"""Benchmarks of three nodes on one machine: throughput, latency, failover and catch-up."""
import base64
import http.client
import json
import os
import signal
import shutil
import subprocess
import sys
import threading
import time
import urllib.error

from grpc_calls import h2load, times_etcd
from servers import Etcd, Metastore, free_port
from single import KEYS, wrk

NODES = 3
FAILOVERS = 10
CATCH_UP_CONNECTIONS = 16
CATCH_UP_DEADLINE_S = 300
TIMEOUT_S = 30


class MetastoreNode(Metastore):
    """One member of a metastore cluster. All members share the list peer_ports."""

    def __init__(self, directory, binary, node_id, peer_ports):
        super().__init__(directory, binary)
        self.node_id, self.peer_ports = node_id, peer_ports
        self.extra = []

    def command(self):
        urls = ",".join(f"http://127.0.0.1:{port}" for port in self.peer_ports)
        return super().command() + ["--id", str(self.node_id), "--cluster", urls] + self.extra

    def log_path(self):
        return os.path.join(self.dir, f"{self.name}-{self.node_id}.log")

    def status(self):
        ctl = os.path.join(os.path.dirname(self.binary), "metastorectl")
        socket_path = os.path.join(self.data_dir(), str(self.node_id), "admin.sock")
        out = subprocess.run([ctl, "-S", socket_path, "--json", "status"], capture_output=True,
                             text=True, check=True).stdout
        return json.loads(out)["node"]

    def is_leader(self):
        return self.status()["state"] == "leader"


class EtcdNode(Etcd):
    def __init__(self, directory, node_id, peer_ports):
        super().__init__(directory)
        self.node_id, self.peer_ports = node_id, peer_ports

    def data_dir(self):
        return super().data_dir() + f"-{self.node_id}"

    def log_path(self):
        return os.path.join(self.dir, f"{self.name}-{self.node_id}.log")

    def command(self):
        client = f"http://127.0.0.1:{self.port}"
        peer = f"http://127.0.0.1:{self.peer_ports[self.node_id - 1]}"
        members = ",".join(f"n{i + 1}=http://127.0.0.1:{port}"
                           for i, port in enumerate(self.peer_ports))
        return ["etcd", "--name", f"n{self.node_id}", "--data-dir", self.data_dir(),
                "--log-level", "error", "--enable-v2=false",
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", members]

    def is_leader(self):
        with self.request("POST", "/v3/maintenance/status", b"{}") as response:
            status = json.load(response)
        return status["leader"] == status["header"]["member_id"]


class Cluster:
    """A cluster of metastore or etcd nodes that are started and stopped together."""

    def __init__(self, name, make_node):
        peer_ports = [free_port() for _ in range(NODES)]
        self.name = name
        self.nodes = [make_node(i + 1, peer_ports) for i in range(NODES)]
        self.peer_ports = peer_ports

    def start(self, data):
        for node in self.nodes:
            node.data = data
            node.launch()
        for node in self.nodes:
            node.wait_served()

    def leader(self):
        """Returns the leader. Polls, because that works for both metastore and etcd."""
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            for node in self.nodes:
                try:
                    if node.process is not None and node.is_leader():
                        return node
                except (OSError, subprocess.CalledProcessError, urllib.error.URLError):
                    pass
            time.sleep(0.01)
        sys.exit(f"bench: no leader among the nodes of {self.name}")

    def clean(self):
        for node in self.nodes:
            node.clean()


def clusters(directory, args):
    binary = os.path.join(args.build, "metastore")
    all_clusters = [Cluster("metastore", lambda i, ports: MetastoreNode(directory, binary, i, ports))]
    if shutil.which("etcd"):
        all_clusters.append(Cluster("etcd", lambda i, ports: EtcdNode(directory, i, ports)))
    return all_clusters


def throughput(results, directory, args):
    all_clusters = clusters(directory, args)
    try:
        for cluster in all_clusters:
            cluster.start("cluster")
            leader = cluster.leader()
            wrk(leader, leader.put, 64, max(1, args.seconds // 2))  # create the keys and warm up
        for _ in range(args.rounds):
            for cluster in all_clusters:
                measure(results, cluster, args.seconds)
    finally:
        for cluster in all_clusters:
            cluster.clean()


def measure(results, cluster, seconds):
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    rate, _, p99 = wrk(leader, leader.put, 64, seconds)
    results.add("3 nodes: PUT/s at the leader", cluster.name, rate)
    results.add("3 nodes: PUT p99 at the leader", cluster.name, p99)
    _, p50, _ = wrk(leader, leader.put, 1, max(1, seconds // 2))
    results.add("3 nodes: PUT p50, 1 connection", cluster.name, p50)
    rate, _, _ = wrk(leader, leader.get, 64, seconds)
    results.add("3 nodes: GET/s at the leader", cluster.name, rate)
    rate, _, _ = wrk(follower, follower.put, 64, seconds)
    results.add("3 nodes: PUT/s through a follower", cluster.name, rate)
    results.add("3 nodes: gRPC Put/s, 8 x 8 calls", cluster.name, h2load(leader, "Put", 8, 8, seconds)[0])


# ---- failover -------------------------------------------------------------------------------


def put_once(node, timeout_s):
    """Returns true if the PUT was acknowledged."""
    connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=timeout_s)
    try:
        if isinstance(node, Etcd):
            body = json.dumps({"key": base64.b64encode(b"failover").decode(),
                               "value": base64.b64encode(b"x").decode()})
            connection.request("POST", "/v3/kv/put", body)
        else:
            connection.request("PUT", "/bench/failover", b"x")
        return connection.getresponse().status in (200, 204)
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()


def ms_until_acknowledged(nodes, started):
    """Retries a PUT on all nodes in parallel. Returns the time from `started` to the first success."""
    done = threading.Event()
    times = []

    def retry_put(node):
        while not done.is_set() and time.monotonic() - started < TIMEOUT_S:
            if put_once(node, 1.0):
                times.append((time.monotonic() - started) * 1000)
                done.set()
                return
            time.sleep(0.002)

    threads = [threading.Thread(target=retry_put, args=(node,)) for node in nodes]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if not times:
        sys.exit(f"bench: no PUT acknowledged within {TIMEOUT_S} s")
    return min(times)


def failover(results, directory, args):
    all_clusters = clusters(directory, args)
    try:
        for cluster in all_clusters:
            cluster.start("failover")
        for _ in range(FAILOVERS):
            for cluster in all_clusters:
                leader = cluster.leader()
                others = [node for node in cluster.nodes if node is not leader]
                started = time.monotonic()
                leader.send_sigkill()
                results.add("recovery from kill -9 of the leader", cluster.name,
                            ms_until_acknowledged(others, started))
                leader.kill()
                leader.start()
        for _ in range(FAILOVERS):
            kill_workers_of_leader(results, all_clusters[0])
    finally:
        for cluster in all_clusters:
            cluster.clean()


def kill_workers_of_leader(results, cluster):
    leader = cluster.leader()
    started = time.monotonic()
    os.kill(leader.worker("raftd"), signal.SIGKILL)
    results.add("recovery from kill -9 of its raftd", cluster.name,
                ms_until_acknowledged(cluster.nodes, started))
    leader = cluster.leader()
    term = leader.status()["term"]
    started = time.monotonic()
    os.kill(leader.worker("storaged"), signal.SIGKILL)
    results.add("recovery from kill -9 of its storaged", cluster.name,
                ms_until_acknowledged([leader], started))
    results.add("elections caused by that kill", cluster.name, cluster.leader().status()["term"] - term)


# ---- a new node -----------------------------------------------------------------------------


def catch_up(results, directory, args):
    cluster = clusters(directory, args)[0]
    try:
        cluster.start("catchup")
        leader = cluster.leader()
        subprocess.run([os.path.join(args.build, "tests/bench/load"), str(leader.port),
                        str(args.keys), "128"], capture_output=True, check=True)
        _, _, p99 = wrk(leader, leader.put, CATCH_UP_CONNECTIONS, 2 * args.seconds)
        results.add("PUT p99 while a node catches up", "before", p99)
        add_node(results, directory, cluster, leader)
    finally:
        cluster.clean()


def add_node(results, directory, cluster, leader):
    new_id = NODES + 1
    cluster.peer_ports.append(free_port())
    node = MetastoreNode(directory, leader.binary, new_id, cluster.peer_ports)
    node.data = "catchup"
    node.extra = ["--join"]
    cluster.nodes.append(node)
    with leader.request("POST", f"/{new_id}",
                        f"http://127.0.0.1:{cluster.peer_ports[-1]}".encode()) as response:
        if response.status != 204:
            sys.exit(f"bench: adding a member returned status {response.status}")
    started = time.monotonic()
    node.launch()
    worst = 0
    while True:
        _, _, p99 = wrk(leader, leader.put, CATCH_UP_CONNECTIONS, 1)
        worst = max(worst, p99)
        results.add("PUT p99 while a node catches up", cluster.name, p99)
        if has_caught_up(node, leader):
            break
        if time.monotonic() - started > CATCH_UP_DEADLINE_S:
            sys.exit("bench: the new node did not catch up in time")
    results.add("catch-up time of a new node", cluster.name, time.monotonic() - started)
    results.add("PUT p99, worst second of catch-up", cluster.name, worst)


def has_caught_up(node, leader):
    try:
        target = leader.status()["commit"]
        return node.status()["applied"] + KEYS > target
    except (OSError, subprocess.CalledProcessError):
        return False


def at_most(limit):
    return lambda m, e, y: m <= limit


# See report.rows_of() for the format.
GOALS = {
    "3 nodes: PUT/s at the leader": ("/s", None, ">= 4 x etcd",
                                     lambda m, e, y: e is None or m >= 4 * e),
    "3 nodes: PUT p99 at the leader": ("us", None, "", None),
    "3 nodes: PUT p50, 1 connection": ("us", None, "<= 0.5 x etcd",
                                       lambda m, e, y: e is None or m <= e / 2),
    "3 nodes: GET/s at the leader": ("/s", None, ">= 6 x etcd",
                                     lambda m, e, y: e is None or m >= 6 * e),
    "3 nodes: PUT/s through a follower": ("/s", None, ">= 3 x etcd",
                                          lambda m, e, y: e is None or m >= 3 * e),
    "3 nodes: gRPC Put/s, 8 x 8 calls": times_etcd(4),
    "recovery from kill -9 of the leader": ("ms", None, "<= etcd",
                                         lambda m, e, y: e is None or m <= e),
    "recovery from kill -9 of its raftd": ("ms", None, "< 300 ms", at_most(300)),
    "recovery from kill -9 of its storaged": ("ms", None, "", None),
    "elections caused by that kill": ("", None, "0", at_most(0)),
    "PUT p99 while a node catches up": ("us", "before", "<= 3 x before",
                                        lambda m, e, y: m <= 3 * y),
    "PUT p99, worst second of catch-up": ("us", None, "", None),
    "catch-up time of a new node": ("s", None, "", None),
}

PARTS = {"cluster": throughput, "failover": failover, "catchup": catch_up}
