"""Data directories and backups of other versions: older ones are opened, and newer ones are rejected."""
import ctypes
import os
import pathlib
import re
import struct
import unittest

from fixture import CTL, FAILED, NODE, Case, free_ports

DATA = pathlib.Path(__file__).resolve().parent.parent / "data" / "version1"
CURRENT_VERSION, LATER_VERSION = 5, 77
# The key, value, create revision and mod revision of each key in DATA, and whether it has a lease.
KEYS = [("/a", "2", 2, 6, False), ("/b", "3", 7, 7, True), ("/c", "4", 7, 7, False), ("/ttl", "t", 4, 4, True)]
ON_ROCKSDB = ("--storage=rocksdb", "--raft-log=rocksdb")
SOCKET = "data/1/admin.sock"


def later_snapshot():
    """Returns the first chunk of a snapshot that a later release has written. See storaged/snapshot/format.h."""
    header = struct.pack("<8sI60x", b"MSSNAP\r\n", LATER_VERSION + 1)
    checksum = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    checksum.argtypes, checksum.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_uint64
    return struct.pack("<IIQ", len(header), 0, checksum(header, len(header))) + header


class Upgrade(Case):
    def setUp(self):
        super().setUp()
        port, peer_port = free_ports(2)
        self.cluster = f"--cluster=http://127.0.0.1:{peer_port}"
        self.options = (f"--port={port}", self.cluster, "--data-dir=data", f"--memory-dir={self.dir}")
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{port}"

    def start(self, *options):
        """Starts a node, and checks that it has the keys of DATA and reaches the current version."""
        node = self.start_server(NODE, *self.options, *options)
        self.assertEqual([(key["key"], key["value"], key["create_revision"], key["mod_revision"], "lease" in key)
                          for key in self.json("export")], KEYS)
        self.wait_for_cluster_version(CURRENT_VERSION, SOCKET)
        return node

    def files(self):
        return {path: path.stat().st_mtime_ns for path in pathlib.Path(self.dir, "data").rglob("*")}

    def assert_rejected(self, *args):
        before = self.files()
        self.execute(*args, status=FAILED)
        self.assertIn(f"requires cluster version {LATER_VERSION}", self.stderr)
        self.assertEqual(self.files(), before)

    def mark_as_later(self, directory):
        """Checks that a node's directory requires the current version, and makes it require a later one."""
        for path in pathlib.Path(self.dir, directory).glob("identity*"):
            text, count = re.subn(rf"(?m)^format = {CURRENT_VERSION}$", f"format = {LATER_VERSION}", path.read_text())
            self.assertEqual(count, 1, text)
            path.write_text(text)

    def upgrade(self, archive, *options):
        os.mkdir(f"{self.dir}/data")
        self.execute("tar", "-C", "data", "--no-same-owner", "-xf", DATA / archive)
        self.assertEqual(self.start(*options).stop(), 0)
        node = self.start(*options)
        self.ctl("-S", SOCKET, "backup", "new.snap")
        self.assertEqual(node.stop(), 0)

        self.mark_as_later("data/1")
        pathlib.Path(self.dir, "later.snap").write_bytes(later_snapshot())
        self.assert_rejected(NODE, *self.options, *options)
        for source in "later.snap", "data/1":
            self.assert_rejected(CTL, "check", source)
            self.assert_rejected(CTL, "restore", "--data-dir=data/restored", source)
        self.ctl("restore", "--data-dir=data/restored", "new.snap")
        self.mark_as_later("data/restored/1")
        self.assert_rejected(NODE, *self.options, "--data-dir=data/restored")

    def test_memory_engine(self):
        self.upgrade("memory.tar.xz")

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "built without RocksDB")
    def test_rocksdb(self):
        self.upgrade("rocksdb.tar.xz", *ON_ROCKSDB)

    def test_backup(self):
        self.ctl("restore", "--data-dir=data", self.cluster, DATA / "backup.snap")
        self.start()
