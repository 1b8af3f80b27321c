"""Tests that no member reports more fault tolerance than there is, and that a hung worker ends watches."""
import contextlib
import http.client
import json
import os
import signal
import socket
import threading
import time
import unittest

from fixture import ApiCase, b64, free_ports, suspend, until


class Relay:
    """Forwards a peer port. After close(), new connections fail and existing ones keep working."""

    def __init__(self, port, target):
        self.listener, self.target = socket.create_server(("127.0.0.1", port)), target
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with self.listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.connect, args=self.listener.accept()[:1], daemon=True).start()

    def connect(self, near):
        with near, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as far:
            back = threading.Thread(target=self.pump, args=(far, near), daemon=True)
            back.start()
            self.pump(near, far)
            back.join()

    @staticmethod
    def pump(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def close(self):
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)


class Health(ApiCase):
    def tolerance(self, node):
        return self.local_status(node)["health"]["failure_tolerance"]

    def start_relayed(self, number, *options):
        port, listen = self.ports[number - 1], self.ports[number + 5]
        return self.start_node(port, f"data/{number}", f"--id={number}", "--cluster=" + ",".join(self.peers),
                               f"--listen-peer-urls=http://127.0.0.1:{listen}", f"--zone=z{number}",
                               f"--leader-priority={50 if number == 1 else 1}", "--data-dir=data", *options)

    def replace_member_3_without_a_route_to(self, number, *options):
        """Returns members 1, which leads, and 2, and a new member 3 that cannot dial member `number`."""
        self.ports = free_ports(9)
        self.peers = [f"http://127.0.0.1:{port}" for port in self.ports[3:6]]
        relays = [Relay(port, target) for port, target in zip(self.ports[3:6], self.ports[6:])]
        for relay in relays:
            self.addCleanup(relay.close)
        nodes = [self.start_relayed(number) for number in (1, 2, 3)]
        until(lambda: all(view["node"]["leader"] == 1 and view["health"]["failure_tolerance"] == 1
                          and len(view["health"]["zones"]) == 3 for view in map(self.local_status, nodes)))
        relays[number - 1].close()
        self.kill(nodes[2])
        os.rename(f"{self.dir}/data/3", f"{self.dir}/old")
        self.ctl("-S", nodes[0].socket, "member", "remove", "3")
        self.ctl("-S", nodes[0].socket, "member", "add", "3", self.peers[2])
        return *nodes[:2], self.start_relayed(3, "--join", *options)

    def assert_no_tolerance(self, *nodes):
        for self.node in nodes:
            health = self.local_status(self.node)["health"]
            self.assertNotEqual(health["state"], "healthy")
            self.assertEqual((health["failure_tolerance"], self.metric("metastore_cluster_failure_tolerance")), (0, 0))
            self.assertLess(sum(zone["survives_loss"] for zone in health["zones"]), 2, health)

    def test_a_voter_that_cannot_reach_the_leader_does_not_count(self):
        nodes = self.replace_member_3_without_a_route_to(1)
        until(lambda: self.local_status(nodes[1])["members"][2]["reachability"] == "unconfirmed")
        self.assert_no_tolerance(*nodes)
        until(lambda: self.local_status(nodes[2])["node"].get("outage") == "no_leader")
        self.send("GET", "/health", status=503)

    def test_followers_that_cannot_reach_each_other_cannot_outlast_the_leader(self):
        nodes = self.replace_member_3_without_a_route_to(2)
        until(lambda: all(member["can_serve"] for member in self.local_status(nodes[0])["members"]) and
              self.local_status(nodes[1])["members"][2]["reachability"] == "one_way")
        self.assert_no_tolerance(*nodes)

    def test_priority_does_not_move_leadership_to_a_member_that_reaches_fewer(self):
        self.node, _, third = self.replace_member_3_without_a_route_to(2, "--leader-priority=100")
        until(lambda: self.local_status(self.node)["members"][2]["can_serve"])
        transfers = self.metric("metastore_leader_priority_transfers_total")
        time.sleep(4)  # Nothing may happen, although the stability period of 2.5 s passes.
        self.assertEqual(self.metric("metastore_leader_priority_transfers_total"), transfers)
        self.addCleanup(Relay(self.ports[4], self.ports[7]).close)
        until(lambda: self.local_status(third)["node"]["leader"] == 3)

    def open_watches(self):
        rest = self.open("GET", "/key?watch=true")
        v3 = self.open("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("/key")}}))
        self.assertTrue(json.loads(v3.readline())["result"]["created"])
        return rest, v3

    def assert_ended(self, rest, v3):
        self.assertIn(b"event: error", rest.read())
        self.assertIn(b"a worker of this member is not responding", v3.read())
        self.send("GET", "/health", status=503)
        self.send("GET", "/readyz", status=503)

    def is_ready(self, node):
        return self.execute("curl", "-sS", "--noproxy", "*", node.url + "/readyz") == "ok\n"

    def test_a_hung_worker_ends_watches_and_lowers_the_tolerance_of_an_idle_cluster(self, *options):
        nodes = self.start_cluster(3, "--liveness-deadline=10m", "--request-timeout=10m", *options)
        for name in "raftd", "storaged", "apid":
            until(lambda: all(self.tolerance(node) == 1 and self.is_ready(node) for node in nodes))
            self.node = next(node for node in nodes if self.local_status(node)["node"]["state"] != "leader")
            watches, pid = self.open_watches(), self.worker(self.node, name)
            suspend(pid)
            try:
                if name != "apid":
                    self.assert_ended(*watches)
                    self.assertEqual(self.metric(f'metastore_worker_hung{{worker="{name}"}}'), 1)
                until(lambda: all(self.tolerance(node) == 0 for node in nodes))
            finally:
                os.kill(pid, signal.SIGCONT)
        until(lambda: all(self.tolerance(node) == 1 for node in nodes))

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")
    def test_a_hung_worker_with_rocksdb(self):
        self.test_a_hung_worker_ends_watches_and_lowers_the_tolerance_of_an_idle_cluster("--storage=rocksdb")

    def test_a_hung_apid_is_killed_with_its_watches(self):
        self.node, = self.start_cluster(1, "--liveness-deadline=3s")
        watches = self.open_watches()
        suspend(self.worker(self.node, "apid"))
        for watch in watches:
            with self.assertRaises((ConnectionError, http.client.IncompleteRead)):
                watch.read()

    @unittest.skipIf(os.environ.get("SAN"), "a worker under a sanitizer misses the short liveness deadline")
    def test_replacements_that_hang_too_end_watches(self):
        """No single process hangs for long enough, because the supervisor kills it first."""
        self.node, = self.start_cluster(1, "--liveness-deadline=1s", "--restart-intensity=1000")
        for name in "raftd", "storaged":
            until(lambda: self.is_ready(self.node))
            watches, is_done = self.open_watches(), threading.Event()
            thread = threading.Thread(target=self.keep_suspending, args=(name, is_done))
            thread.start()
            try:
                self.assertIn(b"a worker of this member is not responding", watches[1].read())
            finally:
                is_done.set()
                thread.join()
        until(lambda: self.is_ready(self.node))

    def keep_suspending(self, name, is_done):
        while not is_done.wait(0.002):
            with open(f"/proc/{self.node.pid}/task/{self.node.pid}/children") as children:
                for pid in children.read().split():
                    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"/proc/{pid}/comm") as comm:
                        if comm.read().strip() == name:
                            os.kill(int(pid), signal.SIGSTOP)
