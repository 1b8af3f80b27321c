"""Benchmarks of three nodes on one machine: REST throughput, latency, failover and catch-up."""
import base64
import http.client
import json
import os
import signal
import subprocess
import sys
import threading
import time

from servers import ETCD, NODES, Cluster, Etcd, EtcdNode, MetastoreNode, free_port
from single import KEYS, busy_wrk, create_keys, wrk

FAILOVERS = 10
CATCH_UP_CONNECTIONS = 16
CATCH_UP_DEADLINE_S = 300
TIMEOUT_S = 30


def clusters(directory, args):
    binary = args.program
    all_clusters = [Cluster("metastore", lambda i, ports: MetastoreNode(directory, binary, i, ports))]
    if ETCD:
        all_clusters.append(Cluster("etcd", lambda i, ports: EtcdNode(directory, i, ports)))
    return all_clusters


def throughput(results, directory, args):
    all_clusters = clusters(directory, args)
    try:
        for cluster in all_clusters:
            cluster.start("cluster")
            create_keys(cluster, args)
        for _ in range(args.rounds):
            for cluster in all_clusters:
                measure(results, cluster, args.seconds)
    finally:
        for cluster in all_clusters:
            cluster.clean()


def measure(results, cluster, seconds):
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    p99 = busy_wrk(results, "3 nodes: PUT/s at the leader", cluster, leader, leader.put, seconds)
    results.add("3 nodes: PUT p99 at the leader", cluster.name, p99)
    _, p50, _ = wrk(leader, leader.put, 1, max(1, seconds // 2))
    results.add("3 nodes: PUT p50, 1 connection", cluster.name, p50)
    busy_wrk(results, "3 nodes: GET/s at the leader", cluster, leader, leader.get, seconds)
    busy_wrk(results, "3 nodes: PUT/s through a follower", cluster, follower, follower.put, seconds)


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
    node = MetastoreNode(directory, leader.binary, new_id, cluster.peer_ports, ["--join"])
    node.data = "catchup"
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
