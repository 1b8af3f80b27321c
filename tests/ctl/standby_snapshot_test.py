"""Backups and etcd snapshots of a standby never restore as a writable or falsely complete store."""
import json
import tempfile

from fixture import CONDITION, FAILED, free_ports, needs_etcd, until
from mirror_fixture import MirrorCase


@needs_etcd
class StandbySnapshot(MirrorCase):
    def save(self, path):
        self.execute("etcdctl", "--endpoints", self.node.url, "snapshot", "save", path)

    def restore(self, source):
        """Replaces self.node with a node that is restored from `source`."""
        (port, peer), directory = free_ports(2), tempfile.mkdtemp(dir=self.dir)
        options = (f"--data-dir={directory}", f"--cluster=http://127.0.0.1:{peer}")
        self.kill(self.node)
        self.ctl("restore", source, *options)
        self.node = self.start_node(port, f"{directory}/1", *options)
        self.env["METASTORE_ENDPOINTS"] = self.node.url
        until(lambda: self.local_status(self.node)["node"]["leader"])

    def start_standby(self, *options):
        self.start_pair(*options)
        self.at_source("put", "/k", "v")
        self.once()

    def test_a_snapshot_restores_as_a_standby_until_it_is_promoted(self):
        self.start_standby()
        self.save("standby.db")
        self.restore("standby.db")
        self.assertEqual(self.raw("get", "/k"), "v")
        self.assertIn("read-only standby", self.ctl("put", "/k", "w", status=FAILED) + self.stderr)
        self.ctl("mirror", "promote")
        self.save("promoted.db")
        self.restore("promoted.db")
        self.ctl("put", "/k", "w")

    def test_an_etcd_that_ran_on_the_snapshot_is_no_standby(self):
        self.start_standby()
        self.save("standby.db")
        self.execute("etcdctl", "snapshot", "restore", "standby.db", "--data-dir=etcd")
        self.start_etcd(f"--data-dir={self.dir}/etcd")
        self.ctl("-e", self.etcd.url, "put", "/k", "from etcd")
        self.execute("etcdctl", "--endpoints", self.etcd.url, "snapshot", "save", "etcd.db")
        self.restore("etcd.db")
        self.ctl("put", "/k", "w")

    def test_an_incomplete_copy_stays_incomplete(self):
        self.start_standby("--max-request-bytes=1100000")
        for number in range(8):
            self.at_source("put", f"/filler{number}", stdin="x" * 1000000)
        self.post(self.source, "kv/compaction", revision=self.at_source("put", "/k", stdin="x" * 1200000))
        self.once(status=FAILED)
        self.assertTrue(self.standby()["inconsistent"])
        # etcdctl would repeat the call until the copy is complete.
        self.assertIn("complete copy", json.dumps(self.call("maintenance/snapshot", status=503)))
        self.ctl("backup", "standby.backup")
        self.restore("standby.backup")
        self.assertIn(b"complete copy", self.send("GET", "/k", status=503))
        self.ctl("mirror", "promote", status=CONDITION)
