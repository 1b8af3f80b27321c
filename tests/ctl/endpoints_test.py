"""Tests of connecting to nodes: TLS, dead or hung nodes, loss of the leader, and lost responses."""
import contextlib
import fcntl
import socket
import termios
import time

from fixture import CONDITION, CTL, DEAD_URL, UNAVAILABLE, UNKNOWN, Case, NodeCase, free_ports, until
from gate_client import Relay
from proxy import grpc_error, proxy

TCP_REPAIR = 19  # A socket in this mode is closed without a segment to its peer.


class RebootingRelay(Relay):
    """After `boots` is incremented, the old connections stay open but deliver nothing."""
    boots = 0

    def __init__(self, port, target):
        self.clients = []
        super().__init__(port, target)

    def serve(self, near):
        self.clients.append(near)
        super().serve(near)

    def copy(self, source, target):
        boots = self.boots
        with contextlib.suppress(OSError):  # The node or the client has ended.
            while data := source.recv(1 << 16):
                if boots == self.boots:
                    target.sendall(data)


class DistantRelay(Relay):
    def copy(self, source, target):
        with contextlib.suppress(OSError):  # The node or the client has ended.
            while data := source.recv(1 << 16):
                time.sleep(0.3)
                target.sendall(data)


class SingleUseRelay(Relay):
    """Later connections never get ready, as if their lookup or handshake took very long."""

    def accept(self):
        self.serve(self.listener.accept()[0])


class Endpoints(Case):
    def test_a_call_may_outlast_the_share_of_an_endpoint_that_responds(self):
        node, = self.start_cluster(1)
        self.ctl("put", "k", "v")
        port, = free_ports(1)
        self.enterContext(DistantRelay(port, int(node.url.rpartition(":")[2])))
        self.assertEqual(self.raw("get", "k", "--timeout=16", "-e", ",".join([f"127.0.0.1:{port}"] * 16)), "v")

    def test_a_lock_is_held_without_the_delay_of_a_second_connection(self):
        node, = self.start_cluster(1)
        self.ctl("put", "k", "v")
        port, = free_ports(1)
        self.enterContext(SingleUseRelay(port, int(node.url.rpartition(":")[2])))
        self.ctl("lock", "/lock", "--ttl=4", "-e", f"127.0.0.1:{port}", "--", "sleep", "4")

    def test_write_is_retried_only_after_a_definite_rejection(self):
        node, = self.start_cluster(1)
        self.ctl("list")  # Until the node has a leader, the client may skip the proxy.
        for version, (forward, response, status) in enumerate([
            (True, None, UNKNOWN),
            (True, grpc_error(14, "etcdserver: request timed out"), UNKNOWN),
            (True, {":status": "502"}, UNKNOWN),
            (False, grpc_error(14, "etcdserver:%20no leader"), 0),
        ], 1):
            with proxy(node, forward, response) as url:
                self.ctl("put", "k", "v", "-e", f"{DEAD_URL},{url},{node.url}", status=status)
            self.assertEqual(self.json("get", "k")[0]["version"], version)

    def test_lock_is_acquired_despite_a_lost_response(self):
        with proxy(self.start_cluster(1)[0], True, None) as url:
            self.assertEqual(self.raw("lock", "name", "-e", url, "--", "printenv", "METASTORECTL_REVISION"), "2")

    def test_watch_and_lock_fail_over_and_a_minority_serves_only_local_reads(self):
        nodes = self.start_cluster(3)
        self.ctl("put", "k", "1")
        watch = self.spawn(CTL, "watch", "k", "--since=1", "-oraw")
        holder = self.spawn(CTL, "lock", "name")
        holder.line()
        self.assertEqual(watch.line(), "1")
        self.kill(nodes[0])
        self.ctl("put", "k", "2", "-e", nodes[2].url)
        self.assertEqual(watch.line(), "2")
        self.ctl("lock", "name", "--wait=0", status=CONDITION)
        self.assertEqual(holder.stop(), 0)
        self.assertEqual(self.raw("list"), "k")

        self.kill(nodes[1])
        until(lambda: not self.local_status(nodes[2])["node"]["leader"])
        self.ctl("put", "k", "3", "--timeout=1", status=UNAVAILABLE)
        self.assertIn("no leader", self.stderr)
        self.assertEqual(self.raw("get", "k", "--local"), "2")

    def test_hung_node_is_skipped(self):
        nodes = self.start_cluster(3)
        self.ctl("put", "k", "1", "-e", nodes[0].url)
        watch = self.spawn(CTL, "watch", "k", "--since=1", "-oraw", "--timeout=2")
        self.assertEqual(watch.line(), "1")
        self.freeze(nodes[0])
        self.assertEqual(self.raw("put", "k", "2"), "3")
        self.assertEqual(watch.line(), "2")

    def test_server_and_client_certificates_are_verified(self):
        for name in ("node", "user"):
            self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}",
                         "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", f"{name}.key", "-out", f"{name}.pem")
        node, = self.start_cluster(1, f"--tls-cert={self.dir}/node.pem", f"--tls-key={self.dir}/node.key",
                                   f"--tls-client-ca={self.dir}/user.pem")
        self.ctl("get", "k", status=UNAVAILABLE)
        self.assertIn("--cacert", self.stderr)
        self.ctl("put", "k", "v", "--cacert=node.pem", status=UNAVAILABLE)
        self.ctl("put", "k", "v", "--cacert=node.pem", "--cert=user.pem", "--key=user.key")
        self.env.update(METASTORE_CACERT="node.pem", METASTORE_CERT="user.pem", METASTORE_KEY="user.key")
        self.assertEqual(self.raw("history", "k"), "v")
        for invalid in ("--cacert=user.pem", "--endpoints=https://" + node.url.replace("127.0.0.1", "localhost")):
            self.ctl("get", "k", invalid, status=UNAVAILABLE)
            self.assertIn("certificate", self.stderr)


class LostConnections(NodeCase):
    def start_watch(self, *other_endpoints):
        """Watches the key k through a relay, until its first value has arrived."""
        self.ctl("put", "k", "1")
        port, = free_ports(1)
        self.relay = self.enterContext(RebootingRelay(port, int(self.node.url.rpartition(":")[2])))
        endpoints = ",".join([*other_endpoints, f"127.0.0.1:{port}"])
        self.watch = self.spawn(CTL, "watch", "k", "--since=1", "-oraw", "-e", endpoints)
        self.assertEqual(self.watch.line(), "1")
        *_, self.for_requests, self.for_watch = self.relay.clients

    def assert_watch_delivers(self):
        self.ctl("put", "k", "2")
        self.assertEqual(self.watch.line(), "2")

    def test_watch_reconnects_to_a_node_that_lost_its_connections_silently(self):
        self.start_watch(DEAD_URL)
        self.relay.boots += 1
        self.assert_watch_delivers()

    def test_watch_notices_a_restarted_machine_although_no_request_fails(self):
        self.start_watch()
        # A delayed acknowledgment would reveal the restart.
        until(lambda: fcntl.ioctl(self.for_watch, termios.TIOCOUTQ, bytes(4)) == bytes(4), "an idle connection")
        try:
            self.for_watch.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
        except PermissionError:
            self.skipTest("closing a connection silently needs CAP_NET_ADMIN")
        self.relay.boots += 1
        self.for_watch.shutdown(socket.SHUT_RD)  # Otherwise the relay's thread keeps the socket open.
        self.for_watch.close()
        self.for_requests.shutdown(socket.SHUT_RDWR)
        start = time.monotonic()
        self.assert_watch_delivers()
        self.assertLess(time.monotonic() - start, 45, "the watch waited for the default keepalive of 60 s")

    def test_quiet_watch_survives_compaction_and_a_new_connection_for_requests(self):
        self.start_watch()  # With a second endpoint, one slow response would cause a failover.
        self.ctl("put", "other", "1")
        self.compact(int(self.raw("put", "other", "2")))
        connections = len(self.relay.clients)
        self.for_requests.shutdown(socket.SHUT_RDWR)
        until(lambda: len(self.relay.clients) > connections, "the next check of the node")
        self.assert_watch_delivers()
