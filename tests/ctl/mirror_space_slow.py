"""A standby at its limits. `make test-slow` runs these tests, for root in a private mount namespace."""
import os
import pathlib
import shutil
import unittest

from fixture import until
from mirror_fixture import MirrorCase


class Space(MirrorCase):
    """Both clusters have the same options, and only a client of the source compacts."""

    def overwrite(self, rounds):
        for _ in range(rounds):
            revision = self.at_source("put", "/k", stdin=os.urandom(500_000).hex())
            self.wait_for(revision)
            self.post(self.source, "kv/compaction", revision=revision)

    def test_a_standby_keeps_up_within_its_memory(self):
        options = ("--history=0", "--memory-limit=32M")
        self.start_pair(*options, source=options)
        self.follow()
        self.overwrite(50)
        self.ctl("mirror", "promote")
        self.ctl("put", "/after", "v")

    def test_a_standby_over_its_quota_follows_the_deletes(self):
        self.start_pair("--quota-backend-bytes=500K")
        self.follow()
        self.overwrite(2)
        self.at_source("del", "/k")
        self.wait_for(self.at_source("put", "/small", "v"))
        self.ctl("mirror", "promote")
        self.ctl("put", "/after", "v")

    @unittest.skipUnless(os.environ.get("MS_TEST_MOUNTS"), "SKIP: mounting needs root")
    def test_a_standby_that_has_filled_its_disk_is_promoted(self):
        for engine in ("memory",) if os.environ.get("ROCKSDB") == "0" else ("memory", "rocksdb"):
            with self.subTest(engine=engine):
                disk = pathlib.Path(self.dir, engine)
                disk.mkdir()
                self.execute("mount", "-t", "tmpfs", "-o", "size=600M", "tmpfs", disk)
                self.addCleanup(self.execute, "umount", "-l", disk)
                self.start_pair(f"--data-dir={disk}", f"--storage={engine}", "--history=0")
                self.node.socket = f"{disk}/1/admin.sock"
                mirror = self.follow()
                self.overwrite(1)
                self.execute("fallocate", "-l", str(shutil.disk_usage(disk).free - (100 << 20)), disk / "filler")
                for number in range(110):
                    self.at_source("put", f"/{number}", stdin=os.urandom(1_000_000))
                self.expect(mirror, "trying again.*space")
                self.ctl("mirror", "promote")
                (disk / "filler").unlink()
                until(lambda: "alarms" not in self.call("maintenance/alarm"))
                self.ctl("put", "/after", "v")
