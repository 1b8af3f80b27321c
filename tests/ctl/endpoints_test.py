"""Tests of connecting to nodes: TLS, dead or hung nodes, loss of the leader, and lost responses."""
import contextlib

from fixture import CONDITION, CTL, DEAD_URL, UNAVAILABLE, UNKNOWN, Case, free_ports, until
from gate_client import Relay
from proxy import grpc_error, proxy


class RebootingRelay(Relay):
    """After `boots` is incremented, the old connections stay open but deliver nothing."""
    boots = 0

    def copy(self, source, target):
        boots = self.boots
        with contextlib.suppress(OSError):  # The node or the client has ended.
            while data := source.recv(1 << 16):
                if boots == self.boots:
                    target.sendall(data)


class Endpoints(Case):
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

    def test_watch_reconnects_to_a_node_that_lost_its_connections_silently(self):
        node, = self.start_cluster(1)
        self.ctl("put", "k", "1")
        port, = free_ports(1)
        with RebootingRelay(port, int(node.url.rpartition(":")[2])) as relay:
            watch = self.spawn(CTL, "watch", "k", "--since=1", "-oraw", "-e", f"{DEAD_URL},127.0.0.1:{port}")
            self.assertEqual(watch.line(), "1")
            relay.boots += 1
            self.ctl("put", "k", "2")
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
