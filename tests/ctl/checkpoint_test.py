"""Tests of members that catch up from the files of a RocksDB checkpoint."""
import glob
import os
import signal
import unittest

from fixture import STORAGES, ApiCase, free_ports, until

SHORT_LOG = ("--snapshot-count=10", "--snapshot-catch-up-entries=0")


@unittest.skipIf(len(STORAGES) == 1, "built without RocksDB")
class CheckpointCase(ApiCase):
    """self.node is the only voter. Its log has been compacted, so a new member needs a snapshot."""

    def setUp(self):
        super().setUp()
        self.node, = self.start_cluster(1, "--storage=rocksdb", *SHORT_LOG)
        self.wait_for_cluster_version(3, self.node.socket)
        self.peers = [self.status()["members"][0]["peer_url"]]
        self.compact_log()

    def compact_log(self):
        applied = self.status()["node"]["applied"]

        def write():
            self.send("PUT", "/" + os.urandom(4).hex(), os.urandom(1000).hex())
            return self.status()["node"]["first_index"] > applied + 1

        until(write)
        os.kill(self.worker(self.node, "raftd"), signal.SIGKILL)  # forgets the entries in its cache
        self.send("PUT", "/last", "x")

    def add(self, storage):
        port, peer_port = free_ports(2)
        self.peers.append(f"http://127.0.0.1:{peer_port}")
        number = len(self.peers)
        self.admin("member", "add", str(number), self.peers[-1], "--learner")
        return self.start_node(port, number, f"--id={number}", "--join", f"--node-dir={number}", f"--storage={storage}",
                               "--cluster=" + ",".join(self.peers))

    def assert_caught_up(self, member):
        applied = self.status()["node"]["applied"]
        until(lambda: self.local_status(member)["node"]["applied"] >= applied)
        until(lambda: self.execute("curl", "-sS", "--noproxy", "*", member.url + "/readyz").strip() == "ok")
        self.assertEqual(self.ctl("-e", member.url, "export"), self.ctl("export"))

    def counts(self):
        return self.metric("metastore_checkpoints_total"), self.metric("metastore_snapshots_total")


class Checkpoints(CheckpointCase):
    def test_readers_do_not_delete_obsolete_files(self):
        options = max(glob.glob(f"{self.dir}/**/epoch-*/OPTIONS-*", recursive=True))
        self.assertIn("avoid_unnecessary_blocking_io=true", self.execute("cat", options))

    def test_each_engine_gets_what_it_can_install(self):
        rocks = self.add("rocksdb")
        self.assert_caught_up(rocks)
        self.assertEqual(self.counts(), (1, 0))
        self.assertEqual(glob.glob(f"{self.dir}/2/**/snap/*", recursive=True), [])
        self.assertEqual(glob.glob(f"{self.dir}/**/checkpoint*", recursive=True), [])
        self.assert_caught_up(self.add("memory"))
        self.assertEqual(self.counts(), (1, 1))

        self.ctl("-S", rocks.socket, "backup", "backup")
        self.ctl("check", "backup")
        self.kill(rocks)
        self.compact_log()
        self.assert_caught_up(self.restart(rocks))

    def test_a_corrupt_member_behind_the_log_downloads_one_checkpoint(self):
        member = self.add("rocksdb")
        self.assert_caught_up(member)
        member.stop()
        current, = glob.glob(f"{self.dir}/2/**/epoch-*/CURRENT", recursive=True)
        os.remove(current)
        self.compact_log()
        self.assert_caught_up(self.restart(member))
        self.assertEqual(self.counts(), (2, 0))

    def test_a_leader_that_cannot_create_a_checkpoint_sends_a_snapshot(self):
        database, = glob.glob(f"{self.dir}/**/epoch-*", recursive=True)
        with open(os.path.dirname(database) + "/checkpoint", "x"):
            pass  # This file is in the way of the checkpoint's directory.
        self.assert_caught_up(self.add("rocksdb"))
        self.assertEqual(self.counts(), (0, 1))
        self.assertIn(b"cannot send a checkpoint", os.pread(self.node.log.fileno(), 1 << 20, 0))

    def test_both_sides_are_killed_at_each_stage(self):
        member = self.add("rocksdb")
        self.assert_caught_up(member)
        stages = {"checkpoint written": "sender", "snapshot received": "receiver"}
        for message, side in stages.items():
            for kills_sender in False, True:
                self.kill(member)
                self.compact_log()
                start = os.fstat(self.node.log.fileno()).st_size
                member = self.restart(member)
                log, start = (self.node.log, start) if side == "sender" else (member.log, 0)
                until(lambda: message.encode() in os.pread(log.fileno(), 1 << 20, start) or
                      b"snapshot installed" in os.pread(member.log.fileno(), 1 << 20, 0), message)
                os.kill(self.worker(self.node if kills_sender else member, "storaged"), signal.SIGKILL)
                self.send("PUT", "/after", message)
                self.assert_caught_up(member)
        self.assertEqual(self.counts()[1], 0)
