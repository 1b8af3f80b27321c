"""Tests a checkpoint on a small disk, for `make test-slow`, which provides a private mount namespace."""
import os
import unittest

from checkpoint_test import CheckpointCase


class SmallDisk(CheckpointCase):
    @unittest.skipUnless(os.environ.get("MS_TEST_MOUNTS"), "SKIP: mounting needs root")
    def test_a_member_without_space_for_the_files_gets_a_regular_snapshot(self):
        os.mkdir(f"{self.dir}/2")
        self.execute("mount", "-t", "tmpfs", "-o", "size=120M,mode=700", "tmpfs", "2")
        self.addCleanup(self.execute, "umount", "-l", "2")
        self.assert_caught_up(self.add("rocksdb"))
        self.assertEqual(self.counts(), (1, 1))
