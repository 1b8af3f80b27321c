"""Tests that a wrong clock never makes a time select the wrong revision."""
import json
import os
import signal
import subprocess
import time
import unittest

from archive_fixture import ArchiveCase, iso, next_second
from fixture import CTL, FAILED, NODE, TIMEOUT_S, suspend, until

LIBRARY = os.path.join(os.path.dirname(NODE), "tests/ctl/wrong_clock.so")
DAY = 86400


@unittest.skipIf(os.environ.get("SAN"), "runs only without sanitizers")
class Clock(ArchiveCase):
    def setUp(self):
        super().setUp()
        self.expected = {}  # The revision just before each real time.

    def set_clock(self, offset_s):
        os.symlink(str(offset_s), self.path("new-offset"))
        self.path("new-offset").replace(self.path("offset"))

    def wrong_clock(self):
        return {"LD_PRELOAD": LIBRARY, "WRONG_CLOCK": str(self.path("offset"))}

    def boot(self, node, offset_s, *options):
        """Restarts a node with a clock that set_clock() controls."""
        self.set_clock(offset_s)
        env, self.env = self.env, self.env | self.wrong_clock()
        node = self.restart(node, "--sandbox=off", *options)
        self.env = env
        return node

    def write(self):
        """Writes in a new second, and returns that second once the write is archived."""
        second, revision = next_second(), self.put("k", str(time.time()))
        self.expected[second] = revision - 1
        until(lambda: any(f"-r{revision}." in name for name in self.segments()), "a segment", 0.1)
        return second

    def resolve(self, second, *command):
        """Returns true if a command selects the right revision, and false if it names the clock instead."""
        done = subprocess.run([CTL, "--json", *command, "--dry-run", "--to-time", iso(second)], env=self.env,
                              capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        if done.returncode != 0:
            self.assertIn("clock", done.stderr)
            return False
        result = json.loads(done.stdout.splitlines()[-1])
        self.assertEqual(result.get("to_revision", result["revision"]), self.expected[second], command)
        return True

    def check(self, *resolved):
        """Checks all times. Each of `resolved` must be restorable, and the list must say so."""
        windows = self.windows()
        for second in self.expected:
            self.resolve(second, "revert", "k")
            is_restored = self.resolve(second, "restore", self.store)
            self.assertEqual(is_restored, any(each["from_seconds"] <= second <= each["to_seconds"] for each in windows),
                             (second, windows))
            self.assertTrue(is_restored or second not in resolved, second)

    def test_one_boot_with_a_clock_that_is_behind(self):
        self.start()
        self.write()
        self.write()
        self.node = self.boot(self.node, -2 * DAY)
        self.write()
        until(lambda: len(self.files()) == 2)
        self.set_clock(0)
        self.write()
        later = self.write()
        self.write()
        self.check(later)
        self.assertTrue(self.resolve(later, "revert", "k"))
        # The archive has no gap, and the newest state is the last in the log.
        self.assertEqual([self.plan(f"--to-revision={each}")["revision"] for each in self.expected.values()],
                         list(self.expected.values()))
        self.assertEqual(self.plan()["revision"], max(self.expected.values()) + 1)

    def test_one_boot_with_a_clock_that_is_ahead(self):
        self.start()
        early = self.write()
        self.write()
        self.node = self.boot(self.node, 2 * DAY)
        self.write()
        self.node = self.boot(self.node, 0)
        self.write()
        self.write()
        self.check(early)
        self.assertEqual(self.plan()["revision"], max(self.expected.values()) + 1)

    def test_a_clock_that_was_behind_from_the_start(self):
        self.node, = self.start_cluster(1)
        self.wait_for_cluster_version(3, self.node)
        self.node = self.boot(self.node, -600, f"--backup-dir={self.store}", "--backup-archive-interval=1s")
        until(self.files)
        wrong = self.write()
        self.write()
        self.ctl("revert", "k", "--dry-run", "--to-time=1m", status=FAILED)
        self.assertIn("behind this machine's", self.stderr)
        count = len(self.segments())
        self.set_clock(0)
        until(lambda: len(self.segments()) > count, "the entry that records the step")
        self.assertFalse(self.resolve(wrong, "revert", "k"))
        self.write()
        later = self.write()
        self.write()
        self.check(later)

    def test_a_leader_with_a_wrong_clock_logs_the_time_of_the_majority(self):
        *_, leader = self.start(size=3)
        leader = self.boot(leader, -600)
        self.node, right = leader, self.env["METASTORE_ENDPOINTS"].partition(",")[0]
        until(lambda: os.pread(leader.log.fileno(), 1 << 20, 0).count(b"clock skew") >= 2)
        self.admin("leader", "transfer", "3")
        for second in [self.write() for _ in range(3)]:
            self.assertTrue(self.resolve(second, "-e", right, "revert", "k"))
            self.resolve(second, "-e", leader.url, "revert", "k")
            self.resolve(second, "restore", self.store)

    def test_a_paused_leader_has_no_wrong_clock(self):
        self.start()
        revision = self.expected[self.write()] + 1
        raftd = self.worker(self.node, "raftd")
        suspend(raftd)
        for _ in range(5):
            self.expected[next_second()] = revision
        os.kill(raftd, signal.SIGCONT)
        self.write()
        self.write()
        seconds = sorted(self.expected)[:-1]
        self.check(*seconds)
        self.assertTrue(all(self.resolve(second, "revert", "k") for second in seconds))

    def test_a_client_with_a_wrong_clock(self):
        self.start()
        self.write()
        next_second()
        for offset_s in (600, -600):
            self.set_clock(offset_s)
            self.ctl("revert", "k", "--dry-run", "--to-time", "5m" if offset_s > 0 else "0s", status=FAILED,
                     **self.wrong_clock())
            self.assertIn("set the clocks", self.stderr)
        self.ctl("restore", self.store, "--dry-run", "--to-time=1s", status=FAILED, **self.wrong_clock())
        self.assertIn("dated in the future", self.stderr)
        window, = self.json("backup", "list", self.store, **self.wrong_clock())[0]["restorable"]
        self.assertGreater(window["from_seconds"], window["to_seconds"])
        # Both clocks agree that nothing had been written an hour ago.
        self.assertEqual(self.json("revert", "k", "--dry-run", "--to-time=1h", **self.wrong_clock())[-1]["to_revision"], 1)
