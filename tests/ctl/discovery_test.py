"""Tests of --discovery-srv and of slow lookups, with the system's resolver and a DNS server in a private network."""
import contextlib
import os
import pathlib
import signal
import socket
import socketserver
import struct
import subprocess
import threading
import time
import unittest

from fixture import FAILED, LIVENESS_DEADLINE, NODE, USAGE, Case, isolate, until
from gate_client import Relay
from pki import Certificate, authority, joined

A, SRV = 1, 33
NO_SUCH_NAME, SERVER_FAILURE = 3, 2

setUpModule = isolate


def target(host, port=2380):
    return struct.pack("!3H", 0, 0, port) + b"".join(bytes([len(part)]) + part.encode() for part in host.split(".")) + b"\0"


class Dns(socketserver.BaseRequestHandler):
    def handle(self):
        query, sender = self.request
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        name, (kind,) = ".".join(labels), struct.unpack_from("!H", query, at + 1)
        zone = self.server.zone
        time.sleep(self.server.delay_s)
        records = zone.get((name, kind), [])
        records[:] = records[1:] + records[:1]  # real servers rotate the records too
        code = 0 if any(name == known for known, _ in zone) else self.server.unknown
        sender.sendto(query[:2] + struct.pack("!5H", 0x8580 | code, 1, len(records), 0, 0) + query[12:at + 5] +
                      b"".join(struct.pack("!3HIH", 0xc00c, kind, 1, 0, len(data)) + data for data in records),
                      self.client_address)


class DnsCase(Case):
    def setUp(self):
        super().setUp()
        self.env.update(METASTORE_MEMORY_DIR=self.dir, METASTORE_LIVENESS_DEADLINE=LIVENESS_DEADLINE)
        for name, text in ("resolv.conf", "nameserver 127.0.0.53\n"), ("nsswitch.conf", "hosts: files dns\n"):
            pathlib.Path(self.dir, name).write_text(text)
            subprocess.run(["mount", "--bind", f"{self.dir}/{name}", f"/etc/{name}"], check=True)
            self.addCleanup(subprocess.run, ["umount", f"/etc/{name}"], check=True)
        self.dns = socketserver.ThreadingUDPServer(("127.0.0.53", 53), Dns)
        self.dns.unknown, self.dns.delay_s = NO_SUCH_NAME, 0
        self.dns.zone = {(f"n{n}.example.test", A): [socket.inet_aton(f"127.0.0.{n}")] for n in range(1, 5)}
        threading.Thread(target=self.dns.serve_forever, args=(0.05,)).start()
        self.addCleanup(self.stop_dns)

    def stop_dns(self):
        self.dns.shutdown()
        time.sleep(self.dns.delay_s)  # Pending responses still need the socket.
        self.dns.server_close()

    def publish(self, service, *numbers):
        self.dns.zone[f"_{service}._tcp.example.test", SRV] = [target(f"N{n}.example.test") for n in numbers]

    def etcd(self, number, *flags, scheme="http", host=None):
        url = f"http://127.0.0.{number}:2379"
        return [NODE, "etcd", f"--name=n{number}", "--discovery-srv=example.test", f"--listen-client-urls={url}",
                f"--advertise-client-urls={url}", f"--listen-peer-urls={scheme}://127.0.0.{number}:2380",
                f"--initial-advertise-peer-urls={scheme}://{host or f'n{number}.example.test'}:2380",
                "--heartbeat-interval=20", "--election-timeout=500", *flags]

    def wait_for_write(self, number):
        until(lambda: self.spawn(NODE, "metastorectl", f"-e127.0.0.{number}:2379", "put", "/k", "v").status() == 0)


class SlowNameServer(DnsCase):
    """A lookup takes longer than a handshake, a request and an attempt of metastorectl may."""

    def setUp(self):
        super().setUp()
        self.dns.delay_s = 2.5

    def node(self, number, size, *options):
        pairs = ",".join(f"n{n}=http://n{n}.example.test:2380" for n in range(1, size + 1))
        return self.spawn(NODE, f"--name=n{number}", f"--node-dir=n{number}", f"--initial-cluster={pairs}",
                          f"--listen-peer-urls=http://127.0.0.{number}:2380", f"--listen=127.0.0.{number}",
                          "--port=2379", "--heartbeat-interval=20", "--election-timeout=500", "--request-timeout=2s",
                          "--peer-allow-plaintext", *options)

    def test_members_connect_and_a_node_joins(self):
        self.node(1, 2)
        self.node(2, 2)
        self.wait_for_write(1)
        self.ctl("-e127.0.0.1:2379", "member", "add", "http://n3.example.test:2380", "--learner")
        self.node(3, 3, "--join")
        self.wait_for_write(3)
        endpoints = ",".join(f"n{n}.example.test:2379" for n in range(1, 4))
        self.assertEqual(self.raw(f"-e{endpoints}", "--timeout=7", "get", "/k"), "v")

    def test_automatic_membership_bootstraps(self):
        for number in 1, 2, 3:
            self.node(number, 3, "--auto-membership")
        self.wait_for_write(3)


class ResettingRelay(Relay):
    def __init__(self, port, target):
        self.connections = []
        super().__init__(port, target)

    def serve(self, near):
        self.connections.append(near)
        super().serve(near)

    def reset(self):
        for each in list(self.connections):
            with contextlib.suppress(OSError):  # It has ended already.
                each.shutdown(socket.SHUT_RDWR)


class FailedLookups(DnsCase):
    """With another source after `dns` in nsswitch.conf, an outage looks like a name that does not exist."""

    def test_members_and_metastorectl_keep_the_last_addresses(self):
        relays = [self.enterContext(ResettingRelay(2380 + n, 2390 + n)) for n in (1, 2)]
        pairs = ",".join(f"n{n}=http://n1.example.test:{2380 + n}" for n in (1, 2))
        for n in 1, 2:
            self.start_server(*self.node_command(
                f"--name=n{n}", f"--node-dir=n{n}", f"--initial-cluster={pairs}", f"--listen=127.0.0.{n}", "--port=2379",
                f"--listen-peer-urls=http://127.0.0.1:{2390 + n}", "--peer-allow-plaintext"))
        self.wait_for_write(1)
        watch = self.spawn(NODE, "metastorectl", "-en1.example.test:2379", "watch", "/round", "--since=1", "-oraw")
        # The first attempt after the change can use the addresses before its lookup has failed.
        for text in "before", "first", "second", "third":
            self.ctl("-e127.0.0.2:2379", "put", "/round", text)
            until(lambda text=text: text in watch.line())
            self.dns.zone = {}
            os.kill(self.worker("n1", "apid"), signal.SIGKILL)
            for relay in relays:
                relay.reset()
            self.wait_for_write(1)


class Discovery(DnsCase):
    def test_a_cluster_bootstraps_and_grows(self):
        self.publish("etcd-server", 1, 2, 3)
        self.dns.zone["_etcd-server-ssl._tcp.example.test", SRV] = [bytes(7)]  # the target ".": no such service
        self.start_server(*self.etcd(1))
        self.start_server(*self.etcd(2, host="127.0.0.2"))
        self.start_server(NODE, "--name=n3", "--node-dir=n3", "--discovery-srv=example.test", "--listen=127.0.0.3",
                          "--port=2379", "--advertise-peer-urls=http://n3.example.test:2380", "--peer-allow-plaintext",
                          "--cluster-token=etcd-cluster", "--heartbeat-interval=20", "--election-timeout=500")
        for number in 1, 2, 3:
            self.wait_for_write(number)
        self.publish("etcd-server", 1, 2, 3, 4)
        until(lambda: "error" not in self.execute(
            "curl", "-sS", "--noproxy", "*", "http://127.0.0.1:2379/v3/cluster/member/add",
            "-d", '{"peerURLs": ["http://n4.example.test:2380"], "isLearner": true}'), pause_s=0.2)
        self.start_server(*self.etcd(4, "--initial-cluster-state=existing"))
        self.wait_for_write(4)

    def test_tls_and_a_service_name(self):
        self.dns.unknown = SERVER_FAILURE
        self.publish("etcd-server-ssl-blue", 1, 2)
        self.publish("etcd-server-ssl", 3, 4)
        for number in 1, 2:
            self.start_server(*self.etcd(number, "--discovery-srv-name=blue", "--peer-auto-tls", scheme="https"))
        self.wait_for_write(1)

    def test_with_the_system_cas_a_peer_needs_the_domain(self):
        def start(number, *hosts):
            certificate = Certificate(ca, hosts=[f"n{number}.example.test", *hosts])
            pathlib.Path(self.dir, f"{number}.pem").write_text(joined(certificate, certificate.key_pem()))
            return self.start_server(*self.etcd(number, f"--peer-cert-file={number}.pem",
                                                f"--peer-key-file={number}.pem", scheme="https"))

        ca = authority()
        self.env.pop("SSL_CERT_FILE", None)
        for directory in filter(os.path.isdir, ["/etc/ssl", "/etc/pki"]):
            subprocess.run(["mount", "-t", "tmpfs", "none", directory], check=True)
            self.addCleanup(subprocess.run, ["umount", "--lazy", directory], check=True)
        pathlib.Path("/etc/ssl/ca-bundle.pem").write_text(ca.pem)
        self.publish("etcd-server-ssl", 1, 2, 3)
        first = start(1, "example.test")
        start(2)
        until(lambda: b"none of the allowed names" in os.pread(first.log.fileno(), 1 << 20, 0))
        start(3, "example.test")
        self.wait_for_write(1)

    def test_a_member_with_data_restarts_without_dns(self):
        self.publish("etcd-server", 1)
        node = self.start_server(*self.etcd(1))
        self.wait_for_write(1)
        self.ctl("-S", "n1.etcd/admin.sock", "reload")
        self.assertNotIn("restart", self.stderr)
        node.stop()
        self.stop_dns()
        self.start_server(*self.etcd(1))
        self.assertEqual(self.raw("-e127.0.0.1:2379", "get", "/k"), "v")

    def test_the_printed_restore_command_lists_all_members(self):
        self.publish("etcd-server", 1, 2)
        pathlib.Path(self.dir, "n1.etcd/member/snap").mkdir(parents=True)
        pathlib.Path(self.dir, "n1.etcd/member/snap/db").write_text("data")
        self.execute(*self.etcd(1), status=FAILED)
        self.assertRegex(self.stderr, "metastorectl restore .*--initial-cluster .*n2.example.test")

    def test_a_failed_discovery_bootstraps_nothing(self):
        service = "_etcd-server._tcp.example.test"
        for records, unknown, message in [
                (None, NO_SUCH_NAME, f"no SRV records for {service}"),
                (None, SERVER_FAILURE, f"query for {service} failed"),
                ([target("n2.example.test")], NO_SUCH_NAME, "this node's peer URL http://n1.example.test:2380"),
                ([target("n1.example.test"), b"\0\0"], NO_SUCH_NAME, "malformed"),
                ([target("n1.example.test"), bytes(6) + b"\xc0\xff"], NO_SUCH_NAME, "malformed"),
                ([target("n1.example.test"), target("a,n1=b")], NO_SUCH_NAME, "malformed")]:
            with self.subTest(records=records, unknown=unknown):
                self.dns.unknown = unknown
                if records:
                    self.dns.zone[service, SRV] = records
                self.execute(*self.etcd(1), status=FAILED)
                self.assertIn(message, self.stderr)
                self.assertFalse(pathlib.Path(self.dir, "n1.etcd").exists())
        self.execute(NODE, "--discovery-srv=example.test", status=USAGE)
        self.assertIn("requires --advertise-peer-urls", self.stderr)
