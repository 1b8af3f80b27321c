"""Tests that a member with writes that the leader lacks disturbs no other member, and names the remedy."""
import os
import shutil
import signal
import subprocess
import time

from fixture import CTL, ApiCase, suspend, until

LOST_WRITES = 50


class RolledBackMajority(ApiCase):
    def put_many(self, node, count):
        self.node = node
        for _ in range(count):
            self.send("PUT", "/key", "value")

    def roll_back_two_of_three(self, later_writes, loses_removal=False):
        *majority, newest = nodes = self.start_cluster(3, "--request-timeout=2s")
        until(lambda: all(self.local_status(node)["health"]["state"] == "healthy" for node in nodes))
        directories = [os.path.dirname(node.socket) for node in majority]
        for node, directory in zip(majority, directories, strict=True):
            suspend(storaged := self.worker(node, "storaged"))
            shutil.copytree(directory, directory + ".copy", symlinks=True, ignore=shutil.ignore_patterns("*.sock"))
            os.kill(storaged, signal.SIGCONT)
        self.put_many(newest, LOST_WRITES)
        if loses_removal:
            remove = (CTL, "-e", newest.url, "member", "remove", "1")
            until(lambda: subprocess.run(remove, env=self.env, capture_output=True, check=False).returncode == 0)
            self.put_many(newest, 1)
        for node in newest, *majority:
            self.kill(node)
        for directory in directories:
            shutil.rmtree(directory)
            os.rename(directory + ".copy", directory)
        majority = [self.restart(node) for node in majority]
        until(lambda: all(self.local_status(node)["health"]["state"] == "degraded" for node in majority))
        self.put_many(majority[0], later_writes)
        return majority, self.restart(newest)

    def check(self, later_writes):
        majority, newest = self.roll_back_two_of_three(later_writes)
        until(lambda: self.local_status(newest)["node"].get("outage") == "forked")
        self.node = newest
        self.assertIn(b"back it up, and replace it", self.send("GET", "/readyz", status=503))
        time.sleep(3)  # Nothing may happen, although a member that is behind for 2 s is lagging.
        for self.node in majority:
            self.send("GET", "/health")
            status = self.status()
            self.assertEqual([member["problems"] for member in status["members"][:2]], [[], []])
            self.assertEqual([member["lag"] for member in status["members"][:2]], [0, 0])
            self.assertIn("has writes that the leader lacks", status["health"]["summary"])

    def test_a_lost_removal_stops_no_member(self):
        majority, _ = self.roll_back_two_of_three(0, loses_removal=True)
        time.sleep(3)  # Nothing may happen, although the newest member rejects the first as removed.
        for node in majority:
            self.put_many(node, 1)

    def test_leader_has_the_shorter_log(self):
        self.check(0)

    def test_leader_has_the_longer_log(self):
        self.check(2 * LOST_WRITES)
