"""Data directories and backups of other versions: older ones are opened, and newer ones are rejected."""
import os
import pathlib
import signal
import unittest

from fixture import FAILED, NODE, Case, free_ports

DATA = pathlib.Path(__file__).resolve().parent.parent / "data" / "version1"
# The same program, limited to cluster version 1.
OLD_NODE = NODE + "-v1"
# The key, value, create revision and mod revision of each key in DATA, and whether it has a lease.
KEYS = [("/a", "2", 2, 6, False), ("/b", "3", 7, 7, True), ("/c", "4", 7, 7, False), ("/ttl", "t", 4, 4, True)]
ON_ROCKSDB = ("--storage=rocksdb", "--raft-log=rocksdb")
SOCKET = "data/1/admin.sock"


class Upgrade(Case):
    def setUp(self):
        super().setUp()
        port, peer_port = free_ports(2)
        self.cluster = f"--cluster=http://127.0.0.1:{peer_port}"
        self.options = (f"--port={port}", self.cluster, "--data-dir=data", f"--memory-dir={self.dir}")
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{port}"

    def start(self, program, *options):
        """Starts a node, and checks that it has the keys of DATA."""
        node = self.start_server(program, *self.options, *options)
        self.assertEqual([(key["key"], key["value"], key["create_revision"], key["mod_revision"], "lease" in key)
                          for key in self.json("export")], KEYS)
        return node

    def version(self):
        return self.local_status(SOCKET)["node"]["cluster_version"]

    def files(self):
        return {path: path.stat().st_mtime_ns for path in pathlib.Path(self.dir, "data").rglob("*")}

    def assert_old_build_rejects(self, *args):
        before = self.files()
        self.execute(*args, status=FAILED)
        self.assertIn("requires cluster version", self.stderr)
        self.assertEqual(self.files(), before)

    def upgrade(self, archive, *options):
        os.mkdir(f"{self.dir}/data")
        self.execute("tar", "-C", "data", "--no-same-owner", "-xf", DATA / archive)
        settings = pathlib.Path(self.dir, "metastore.ini")
        settings.write_text("max-cluster-version = 1\n")
        for program in NODE, OLD_NODE:
            node = self.start(program, f"--config={settings}", *options)
            self.assertEqual(self.version(), 1)
            self.assertEqual(node.stop(), 0)

        node = self.start(NODE, f"--config={settings}", *options)
        settings.write_text("")
        node.send_signal(signal.SIGHUP)
        self.wait_for_cluster_version(2, SOCKET)
        self.ctl("-S", SOCKET, "backup", "new.snap")
        self.assertEqual(node.stop(), 0)

        old_ctl = f"{self.dir}/metastorectl"
        os.symlink(OLD_NODE, old_ctl)
        self.assert_old_build_rejects(OLD_NODE, *self.options, *options)
        for source in "new.snap", "data/1":
            self.assert_old_build_rejects(old_ctl, "check", source)
            self.assert_old_build_rejects(old_ctl, "restore", "--data-dir=data/restored", source)
        self.ctl("restore", "--data-dir=data/restored", "new.snap")
        self.assert_old_build_rejects(OLD_NODE, *self.options, "--data-dir=data/restored")

    def test_memory_engine(self):
        self.upgrade("memory.tar.xz")

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "built without RocksDB")
    def test_rocksdb(self):
        self.upgrade("rocksdb.tar.xz", *ON_ROCKSDB)

    def test_backup(self):
        self.ctl("restore", "--data-dir=data", self.cluster, DATA / "backup.snap")
        self.start(NODE)
        self.wait_for_cluster_version(2, SOCKET)
