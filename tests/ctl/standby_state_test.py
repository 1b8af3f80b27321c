"""Tests of how a node acts on the flags of its standby state, which they set with raw Migration calls."""
import http.client
import json
import os
import struct
import time

from fixture import STORAGES, TIMEOUT_S, b64, until
from flood import field, frame
from gate_client import Connection
from mirror_fixture import MirrorCase

# See common/kv/import.h and common/kv/standby.h.
READ, ATTACH, WRITE, DEMOTE = 1, 2, 3, 6
DIVERGED, SUPERSEDED, FENCING = 4, 32, 64
GOAWAY = 7
TEXT = "another cluster has taken over"


class StandbyState(MirrorCase):
    token = ""

    def grpc(self, method, message):
        """Returns the headers and trailers of the response."""
        return self.execute("curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "-D-", "-o/dev/null",
                            "-Hcontent-type: application/grpc", "--data-binary", "@-", f"{self.node.url}/{method}",
                            f"-Htoken:{self.token}", stdin=struct.pack(">BI", 0, len(message)) + message)

    def migrate(self, method, action, flags, source_id=0, epoch=0, verified=0, size=0, note=b""):
        position = struct.pack("<5Q2I3Q", 1, source_id, verified, verified, 0, flags, len(note), verified, size, 0) + note
        mirror = bytes([8, action, 16, epoch]) + field(4, position)
        self.assertIn("grpc-status: 0", self.grpc(f"metastorepb.Migration/{method}", field(4, mirror)))

    def assert_superseded(self):
        key = {"key": b64("/k")}
        for path in ("/k", "/?prefix=true", "/k?consistency=serializable"):
            self.assertIn(TEXT.encode(), self.send("GET", path, status=503))
        for path, fields in (("kv/range", key), ("kv/txn", {"success": [{"request_range": key}]}),
                             ("election/leader", {"name": b64("e")})):
            self.assertIn(TEXT, self.call(path, status=503, **fields)["message"])
        self.assertIn("grpc-status: 14", self.grpc("etcdserverpb.KV/RangeStream", b"\n\x02/k"))
        self.assertIn(TEXT.encode(), self.send("GET", "/readyz", status=503))
        for path, status in (("/health", 503), ("/readyz/serializable_read", 503), ("/livez?verbose", 200)):
            self.send("GET", path, status=status)

    def test_no_member_of_a_superseded_cluster_serves_reads(self):
        for options in (storage + [f"--read-mode={mode}"] for storage in STORAGES for mode in ("safe", "lease")):
            nodes = self.start_cluster(3, "--api-workers=2", *options)
            self.wait_for_cluster_version(3, *(node.socket for node in nodes))
            self.ctl("put", "/k", "v")
            self.node = nodes[0]
            watch = self.open("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("/k")}}))
            self.migrate("Demote", DEMOTE, SUPERSEDED)
            for self.node in reversed(nodes):
                self.assert_superseded()
            self.assertIn(TEXT.encode(), watch.read())
            self.ctl("mirror", "promote", "--force")
            for self.node in nodes:
                self.assertEqual(self.send("GET", "/k"), b"v")
            for node in nodes:
                self.kill(node)

    def open_connections(self):
        """Returns two HTTP/1 connections and an HTTP/2 connection, each of which has served a request."""
        port = int(self.node.url.rpartition(":")[2])
        http1 = [http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S) for _ in range(2)]
        for connection in http1:
            self.addCleanup(connection.close)
            self.is_told_to_close(connection)
        http2 = self.enterContext(Connection(port))
        http2.call("GET", "/version")
        return *http1, http2

    def is_told_to_close(self, connection):
        try:
            connection.request("GET", "/livez")
            response = connection.getresponse()
        except ConnectionError:  # On a starved machine, the connection can count as idle.
            return True
        self.assertEqual(response.read(), b"ok\n")
        return response.will_close

    def assert_sent_away(self, began, busy, idle, http2):
        until(lambda: self.is_told_to_close(busy))
        self.assertGreaterEqual(time.monotonic() - began, 1, "clients would reconnect in a hot loop")
        self.assertFalse(idle.sock and idle.sock.recv(1))
        with http2.socket.makefile("rb") as rest:
            self.assertIn(frame(GOAWAY, 0, 0, struct.pack(">II", len(http2.responses) * 2 - 1, 0)), rest.read())

    def test_only_a_superseded_cluster_closes_its_connections(self):
        self.node, = self.start_cluster(1, "--api-workers=2")
        self.wait_for_cluster_version(3, self.node.socket)
        self.ctl("put", "/k", "v")
        self.migrate("Demote", DEMOTE, 0)
        began, connections = time.monotonic(), self.open_connections()
        until(lambda: self.assertFalse(self.is_told_to_close(connections[0])) or time.monotonic() > began + 1.5)
        self.migrate("Demote", DEMOTE, SUPERSEDED)
        self.assert_sent_away(began, *connections)
        self.node.stop()
        self.node = self.restart(self.node)
        self.assert_superseded()
        self.assert_sent_away(time.monotonic(), *self.open_connections())

    def test_a_superseded_cluster_can_be_managed_and_mirrored_to(self):
        self.start_pair()
        self.wait_for_cluster_version(3, self.node.socket)
        self.ctl("put", "/k", "v")
        self.change_source("put /k v", "put /k new")
        self.migrate("Demote", DEMOTE, SUPERSEDED)
        self.ctl("mirror", "demote", "--from", self.source.url)
        self.node.stop()
        self.node = self.restart(self.node)
        self.ctl("backup", "file")
        self.assert_superseded()
        until(lambda: f"unavailable: {TEXT}" in self.ctl("status"))
        self.once()
        self.assertEqual(self.raw("get", "/k"), "new")

    def test_a_member_learns_from_a_snapshot_that_it_is_superseded(self):
        for storage in STORAGES:
            # The first read on the lagging member waits until the snapshot is installed.
            nodes = self.start_cluster(3, "--snapshot-count=10", "--snapshot-catch-up-entries=0",
                                       "--request-timeout=1m", *storage)
            self.wait_for_cluster_version(3, *(node.socket for node in nodes))
            self.ctl("put", "/k", "v")
            nodes[2].stop()
            self.node = nodes[0]
            self.migrate("Demote", DEMOTE, SUPERSEDED)
            index = self.metric("etcd_server_proposals_committed_total")
            for self.node in nodes[:2]:
                until(lambda: self.migrate("Mirror", READ, 0) or self.metric("metastore_log_first_index") > index)
            for node in nodes[:2]:  # raftd may still have the entries in memory.
                node.stop()
                self.restart(node)
            self.ctl("member", "list")
            self.node = self.restart(nodes[2])
            self.assertIn(TEXT, self.call("kv/range", status=503, key=b64("/k"))["message"])
            self.assert_superseded()
            self.assertIn(b"snapshot installed", os.pread(self.node.log.fileno(), 1 << 20, 0))

    def test_a_superseded_cluster_accepts_logins_and_renews_no_lease(self):
        for storage in STORAGES:
            self.token = ""
            self.check_logins_and_leases(storage)

    def check_logins_and_leases(self, storage):
        self.node, = self.start_cluster(1, *storage)
        self.wait_for_cluster_version(3, self.node.socket)
        self.call("lease/grant", ID=1, TTL=600)
        self.enable()
        self.call("auth/user/add", "root:root-secret", name="probe", password="secret")
        self.token = self.call("auth/authenticate", name="root", password="root-secret")["token"]
        self.migrate("Demote", DEMOTE, SUPERSEDED)
        self.assertIn(TEXT, self.ctl("--user=root:root-secret", "status"))
        self.call("auth/authenticate", status=400, name="root", password="wrong")
        # `etcdctl endpoint health` takes "permission denied" for a sign of health.
        self.assertIn(TEXT, self.call("kv/range", "probe:secret", 503, key=b64("health"))["message"])
        self.assertIn(TEXT, str(self.call("lease/keepalive", "root:root-secret", 503, ID=1)))
        self.ctl("--user=root:root-secret", "mirror", "promote", "--force")

    def test_a_difference_is_shown(self):
        self.node, = self.start_cluster(1)
        self.wait_for_cluster_version(3, self.node.socket)
        self.migrate("Mirror", ATTACH, 0, source_id=1)
        for flags, note, shown in ((0, b"x" * 1024, "x" * 640), (FENCING, b"members", ""),
                                   (0, b"a\x1b\n\xff%s", "a???%s"), (0, b"", "")):
            self.migrate("Mirror", WRITE, flags, source_id=1, epoch=1, note=note)
            until(lambda: self.metric("metastore_standby_difference") == bool(shown))
            self.assertEqual(self.standby()["difference"], shown)
            for text in self.ctl("status"), self.admin("status"):
                self.assertEqual(f"difference   {shown}\n" in text, bool(shown))

    def test_the_progress_of_a_takeover_is_shown(self):
        self.node, = self.start_cluster(1)
        self.wait_for_cluster_version(3, self.node.socket)
        self.migrate("Mirror", ATTACH, 0, source_id=1)
        self.migrate("Mirror", WRITE, FENCING | DIVERGED, source_id=1, epoch=1, verified=7, size=2048)
        for name, value in (("verified_revision", 7), ("source_size_bytes", 2048), ("takeover", True)):
            self.assertEqual((self.metric(f"metastore_standby_{name}"), self.standby()[name]), (value, value))
        self.assertRegex(self.ctl("status"), "verified at revision 7; source size 2.*found a difference; a takeover is")
