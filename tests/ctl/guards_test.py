"""Tests that membership changes rely only on voters that work, and that a change of address is safe."""
import os
import signal
import unittest

from fixture import suspend, until
from site_fixture import SiteCase


class Removals(SiteCase):
    def remove(self, via, node):
        return self.attempt(via, "member", "remove", str(self.id_of(node)))

    def settle(self, leader):
        """Adds a voter that never starts, which waits for the others to settle, and removes it again."""
        self.ctl("-e", leader.url, "member", "add", "9", self.urls[4])
        self.ctl("-e", leader.url, "member", "remove", "9")

    def test_a_voter_that_has_just_come_back_does_not_count(self):
        leader, healthy, flapping = self.leader_first(self.start_all(3, "--election-timeout=1250"))
        self.settle(leader)
        flapping = self.restart(flapping)
        until(lambda: self.writes(flapping), "a write")
        self.assertNotEqual(self.remove(leader, healthy).returncode, 0)
        until(lambda: self.remove(leader, healthy).returncode == 0, "the removal")
        self.assertEqual(healthy.status(), 0)

    def test_a_voter_that_has_just_stopped_storing_does_not_count(self):
        leader, healthy, stalled = self.leader_first(self.start_all(3))
        self.settle(leader)
        storaged = self.worker(stalled, "storaged")
        suspend(storaged)
        self.addCleanup(os.kill, storaged, signal.SIGCONT)
        self.assertNotEqual(self.remove(leader, healthy).returncode, 0)
        self.assertTrue(self.writes(healthy))
        self.assertEqual(self.remove(leader, stalled).returncode, 0)


class Moves(SiteCase):
    def start_all(self, size, *options):
        nodes = super().start_all(size, *options)
        self.wait_for_cluster_version(4 if options else 5, *nodes)
        return nodes

    def update(self, via, number, url):
        self.ctl("-e", via.url, "member", "update", str(number), url)

    def test_the_old_url_works_until_the_new_one_has_responded(self):
        first, second = self.start_all(2)
        term = self.local_status(first)["node"]["term"]
        for typo in self.urls[3:]:
            self.update(first, 2, typo)
            self.assertTrue(self.writes(second))
        self.assertEqual(self.local_status(first)["node"]["term"], term)
        until(lambda: "member 2 has not responded at its new peer URL" in self.summary(first), "the status")
        first = self.restart(first, f"--cluster={self.urls[0]}")
        until(lambda: self.writes(first), "a write")
        self.assertNotIn("moved", self.causes(first))

    def test_a_new_name_for_the_same_address_needs_no_restart(self):
        nodes = self.start_all(3)
        for count, node in enumerate(self.leader_first(nodes)[:2], 1):
            self.update(node, self.id_of(node), self.urls[self.id_of(node) - 1].replace("127.0.0.1", "localhost"))
            until(lambda count=count, node=node: self.causes(node).count("moved") == count, "the end of the move")
        until(lambda: all(map(self.writes, nodes)), "a write")

    def test_no_former_url_works_afterward(self):
        one, two, three = self.start_all(3)
        self.kill(three)
        self.copy_dir("n3", "left-behind")
        until(lambda: self.writes(one), "a write")
        for count, url in enumerate(self.urls[3:], 1):
            self.update(one, 3, url)
            three = self.restart(three, f"--cluster={','.join([*self.urls[:2], url])}")
            until(lambda count=count: self.causes(two).count("moved") == count, "the end of the move")
        self.kill(two)
        until(lambda: self.writes(one, "/acknowledged"), "a write")
        self.kill(one)
        self.kill(three)
        two = self.restart(two)
        self.start("left-behind", 3, self.urls[:3])
        for _ in range(2):
            self.assertFalse(self.writes(two))
        self.restart(one)
        until(lambda: self.attempt(two, "get", "/acknowledged").returncode == 0, "the acknowledged write")

    def test_below_cluster_version_5_an_update_must_keep_the_quorum(self):
        first, second = self.start_all(2, "--max-cluster-version=4")
        self.assertNotEqual(self.attempt(first, "member", "update", "2", self.urls[2]).returncode, 0)
        moved = f"--cluster={self.urls[0]},{self.urls[2]}"
        first, second = self.restart(first, moved), self.restart(second, moved)
        until(lambda: self.writes(first), "a write")
        self.update(first, 2, self.urls[2])
        until(lambda: self.writes(second), "a write")


if __name__ == "__main__":
    unittest.main()
