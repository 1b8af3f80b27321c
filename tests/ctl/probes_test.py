"""Tests that a member tells probes and the service manager no more than is true."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import signal
import socket

from auto_fixture import DeclaredCase
from fixture import LIVENESS_DEADLINE, NODE, TIMEOUT_S, Case, free_ports, suspend, until

WITH_QUORUM = ("/health", "/health?serializable=false", "/readyz", "/readyz?exclude=NOSPACE", "/readyz?verbose",
               "/readyz/linearizable_read", "/readyz/writable")
LOCAL = ("/health?serializable=true", "/livez", "/livez?verbose", "/readyz?exclude=linearizable_read",
         "/readyz?verbose&exclude=linearizable_read", "/readyz/serializable_read")
CHART = "/readyz?exclude=NOSPACE&exclude=data_corruption"


def request(url, path, body=None):
    """Returns the status and the text of the response. The status is 0 if nothing listens."""
    with contextlib.closing(http.client.HTTPConnection(url, timeout=TIMEOUT_S)) as connection:
        try:
            connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body))
        except ConnectionRefusedError:
            return 0, ""
        response = connection.getresponse()
        return response.status, response.read().decode()


def statuses(url, paths):
    """Sends all probes at once."""
    with concurrent.futures.ThreadPoolExecutor(len(paths)) as pool:
        return dict(zip(paths, pool.map(lambda path: request(url, path)[0], paths), strict=True))


class Probes(Case):
    def test_no_probe_passes_once_the_quorum_is_lost(self):
        nodes = self.start_cluster(3, "--request-timeout=2s")
        for node in nodes:
            until(lambda: all(set(statuses(each.url, WITH_QUORUM).values()) == {200} for each in nodes))
            others = [self.worker(other, "raftd") for other in nodes if other is not node]
            for pid in others:
                suspend(pid)
            self.assertEqual(statuses(node.url, WITH_QUORUM + LOCAL),
                             dict.fromkeys(WITH_QUORUM, 503) | dict.fromkeys(LOCAL, 200))
            for pid in others:
                os.kill(pid, signal.SIGCONT)

    def test_a_standby_is_ready_but_not_writable(self):
        (source,), (standby,) = self.start_cluster(1), self.start_cluster(1)
        self.ctl("-e", source.url, "put", "/k", "v")
        self.ctl("mirror", "--once", "--from", source.url)
        for path in "/readyz/writable", "/readyz?verbose":
            self.assertEqual(request(source.url, path)[0], 200)
            status, text = request(standby.url, path)
            self.assertEqual(status, 503)
            self.assertIn("[-]writable failed: this cluster is a standby\n", text)
        in_service = ("/health", "/readyz", "/readyz?verbose&exclude=writable", CHART)
        self.assertEqual(statuses(standby.url, in_service), dict.fromkeys(in_service, 200))
        self.ctl("mirror", "promote")
        until(lambda: request(standby.url, "/readyz/writable")[0] == 200)


class NewMember(Case):
    def start(self, number, *options):
        url = "http://" + self.urls[number]
        node = self.spawn(NODE, "etcd", f"--name=n{number}", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                          f"--listen-peer-urls={self.peers[number]}", f"--initial-advertise-peer-urls={self.peers[number]}",
                          "--initial-cluster=" + ",".join(f"n{n}={self.peers[n]}" for n in range(number + 1)), *options,
                          METASTORE_MEMORY_DIR=self.dir, METASTORE_LIVENESS_DEADLINE=LIVENESS_DEADLINE)
        self.addCleanup(self.kill, node)
        return node

    def add(self, is_learner):
        """Starts a cluster of one, and returns a second member that has just been started."""
        ports = free_ports(4)
        self.urls = [f"127.0.0.1:{port}" for port in ports[:2]]
        self.peers = [f"http://127.0.0.1:{port}" for port in ports[2:]]
        self.start(0)
        until(lambda: self.is_ready(0))
        status, text = request(self.urls[0], "/v3/cluster/member/add", {"peerURLs": self.peers[1:], "isLearner": is_learner})
        self.assertEqual(status, 200, text)
        return self.start(1, "--initial-cluster-state=existing")

    def is_ready(self, number):
        with contextlib.suppress(ConnectionResetError):  # A node that waits to join closes its connections.
            return request(self.urls[number], "/readyz")[0] == 200

    def has_announced(self, node):
        return b"ready to serve client requests" in os.pread(node.log.fileno(), 1 << 20, 0)

    def test_a_second_voter_is_ready_only_once_it_votes(self):
        node = self.add(is_learner=False)
        until(lambda: self.has_announced(node) or self.is_ready(1))
        self.assertEqual(request(self.urls[1], "/readyz/non_learner")[0], 200)
        until(lambda: self.has_announced(node) and self.is_ready(1))

    def test_a_learner_is_ready_without_a_promotion(self):
        node = self.add(is_learner=True)
        until(lambda: self.has_announced(node) and self.is_ready(1))
        self.assertEqual(request(self.urls[1], "/health")[0], 200)
        self.assertEqual(request(self.urls[1], "/readyz/non_learner")[0], 503)


class GuardedStop(DeclaredCase):
    def test_a_member_that_the_quorum_needs_keeps_extending_the_timeout(self):
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(f"{self.dir}/notify")
        self.start(3, 0, 2)
        self.env["NOTIFY_SOCKET"] = manager.getsockname()
        self.start(3, 1)
        self.settle(3)
        self.crash(2)
        self.eventually(lambda: "degraded" in str(self.local_status("db-0")))
        manager.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while manager.recv(4096):
                pass
        manager.settimeout(TIMEOUT_S)
        self.terminate(1)
        extensions_us = []
        while len(extensions_us) < 4:
            message = manager.recv(4096)
            self.assertNotEqual(message, b"STOPPING=1")
            extensions_us += map(int, re.findall(rb"EXTEND_TIMEOUT_USEC=(\d+)", message))
        self.assertGreater(min(extensions_us), 20e6)
