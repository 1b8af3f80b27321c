"""A node that starts on a completely full disk serves reads, and accepts writes once space returns."""
import contextlib
import http.client
import itertools
import os
import pathlib
import signal
import subprocess
import tempfile
import unittest

from fixture import TIMEOUT_S, Case, free_ports, isolate, needs_etcd, until

ROCKSDB = ["rocksdb"] * (os.environ.get("ROCKSDB") != "0")
BACKENDS = [[f"--storage={engine}", f"--raft-log={log}"]
            for engine, log in itertools.product(["memory"] + ROCKSDB, ["wal"] + ROCKSDB)]

setUpModule = isolate


class Member:
    """A node on a small disk of its own."""

    def __init__(self, case, number, peers, backend, limits="size=160m"):
        self.case, (self.port,) = case, free_ports(1)
        self.disk = pathlib.Path(tempfile.mkdtemp(dir=case.dir))
        subprocess.run(["mount", "-t", "tmpfs", "-o", limits, "none", self.disk], check=True)
        case.addCleanup(subprocess.run, ["umount", "-l", self.disk], check=True)
        self.command = case.node_command(f"--id={number}", f"--port={self.port}", f"--data-dir={self.disk}", *backend,
                                         "--cluster=" + ",".join(f"http://127.0.0.1:{port}" for port in peers),
                                         "--restart-intensity=0")
        self.socket = f"{self.disk}/{number}/admin.sock"
        self.start()

    def start(self):
        self.process = self.case.start_server(*self.command)

    def stop(self, signal_number):
        self.process.send_signal(signal_number)
        self.process.status()
        self.case.kill(self.process)

    def fill(self, left_bytes=0):
        with open(self.disk / "ballast", "ab", 0) as ballast:
            with contextlib.suppress(OSError):
                while ballast.write(bytes(1 << 20)):
                    pass
            ballast.truncate(ballast.tell() - left_bytes)

    def free(self):
        (self.disk / "ballast").unlink()

    def send(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)) as connection:
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def put(self, key, value):
        until(lambda: self.send("PUT", key, value)[0] == 204, f"a write of {key}", 0.05)

    def get(self, path):
        """Returns the value from the first read that the node serves."""
        return until(lambda: (response := self.send("GET", path))[0] < 500 and response, f"a read of {path}", 0.05)[1]


class FullDisk(Case):
    def check_single_node(self, backend, signal_number, left_bytes):
        node = Member(self, 1, free_ports(1), backend)
        node.put("/flushed", "1")
        if signal_number == signal.SIGKILL:
            node.stop(signal.SIGTERM)
            node.start()
        node.put("/last", "2")
        node.fill()
        node.stop(signal_number)
        node.fill(left_bytes)
        node.start()
        self.assertEqual((node.get("/flushed"), node.get("/last")), ("1", "2"))
        # The free space is checked in the background. Until then, a write fits in the preallocated WAL segment.
        until(lambda: "out_of_space" in self.local_status(node.socket)["members"][0]["problems"], "the full disk")
        self.assertEqual(node.send("PUT", "/rejected", "x")[0], 507)
        os.kill(self.worker(node, "storaged"), signal.SIGKILL)
        self.assertEqual(node.get("/last"), "2")
        self.assertEqual(node.send("GET", "/livez")[0], 200)

        node.free()
        node.put("/again", "3")
        node.stop(signal.SIGKILL)
        node.start()
        self.assertEqual([node.get(key) for key in ("/flushed", "/last", "/again")], ["1", "2", "3"])
        self.assertEqual(node.send("GET", "/rejected")[0], 404)
        node.stop(signal.SIGKILL)

    def test_a_single_node(self):
        for backend, signal_number in itertools.product(BACKENDS, [signal.SIGTERM, signal.SIGKILL]):
            with self.subTest(backend=backend, signal=signal_number):
                self.check_single_node(backend, signal_number, 0)

    @unittest.skipUnless(ROCKSDB, "this build does not include RocksDB")
    def test_space_to_open_rocksdb_but_not_to_replay_the_log(self):
        self.check_single_node(BACKENDS[-1], signal.SIGKILL, 2 << 20)

    def test_a_disk_that_fills_before_the_directory_is_marked_as_used(self):
        node = Member(self, 1, free_ports(1), BACKENDS[-1])
        node.put("/key", "value")
        node.stop(signal.SIGTERM)
        identity = node.disk / "1/identity"
        identity.write_text(identity.read_text().replace("used = yes\n", ""))
        identity.with_suffix(".copy").unlink()
        node.fill()
        node.start()
        self.assertEqual(node.get("/key"), "value")

    def test_a_lack_of_inodes_is_named_and_keeps_the_history(self):
        for backend in BACKENDS:
            with self.subTest(backend):
                node = Member(self, 1, free_ports(1), backend, "size=2g,nr_inodes=150")
                node.put("/key", "old")
                node.put("/key", "new")
                names = (node.disk / f"other{number}" for number in itertools.count())
                for _ in range(500):
                    with contextlib.suppress(OSError):
                        while True:
                            next(names).touch()
                    if node.send("PUT", "/load", os.urandom(400_000).hex())[0] == 507:
                        break
                until(lambda node=node: b"no free inodes" in os.pread(node.process.log.fileno(), 1 << 20, 0))
                self.assertEqual(node.get("/key"), "new")
                for path in node.disk.glob("other*"):
                    path.unlink()
                node.put("/key", "newer")
                self.assertEqual(node.get("/key?revision=2"), "old")
                node.stop(signal.SIGKILL)

    @needs_etcd
    def test_a_grpc_client_reads_from_a_node_that_cannot_be_elected(self):
        node = Member(self, 1, free_ports(1), BACKENDS[-1])
        node.put("/key", "value")
        node.stop(signal.SIGTERM)
        node.fill()
        node.start()
        self.assertIn("value", self.execute("etcdctl", f"--endpoints=127.0.0.1:{node.port}", "--command-timeout=30s",
                                            "get", "/key"))

    def check_member(self, backend):
        peers = free_ports(3)
        first, second = (Member(self, number, peers, []) for number in (1, 2))
        full = Member(self, 3, peers, backend)
        full.get("/readyz")  # Until then, the member is still joining.
        full.put("/before", "1")
        self.assertEqual(full.get("/before"), "1")
        full.stop(signal.SIGTERM)
        full.fill()
        first.put("/meanwhile", "2")
        full.start()
        self.assertEqual(full.get("/before?consistency=serializable"), "1")
        second.put("/meanwhile", "3")
        status, value = full.send("GET", "/meanwhile")
        self.assertTrue(status >= 500 or value == "3", (status, value))
        full.free()
        self.assertEqual(full.get("/meanwhile"), "3")
        first.stop(signal.SIGKILL)
        full.put("/after", "4")
        for member in second, full:
            member.stop(signal.SIGKILL)

    def test_a_member_catches_up_and_votes_again(self):
        for backend in BACKENDS[1:]:
            with self.subTest(backend=backend):
                self.check_member(backend)
