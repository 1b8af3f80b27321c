"""Tests that a replaced cluster stays replaced, and that no other restore harms a cluster."""
import os
import unittest

from fixture import FAILED, needs_etcd, until
from site_fixture import SiteCase


class Succession(SiteCase):
    def restore(self, sources, directory, urls, number=1):
        self.ctl("restore", *sources, *self.options(directory, number, urls))

    def start_restored(self, sources, url, directory="restored", key="key"):
        self.restore(sources, directory, [url])
        node = self.start(directory, 1, [url], key=key)
        until(lambda: self.writes(node), "a write")
        return node

    def await_superseded(self, *nodes):
        for node in nodes:
            until(lambda node=node: "another cluster has taken over" in self.summary(node), "the fence")
            self.assertIn("another cluster has taken over", self.attempt(node, "--timeout=2", "put", "/old", "x").stderr)
            self.assertNotEqual(self.attempt(node, "--timeout=1", "get", "/probe").returncode, 0)

    def bring_back(self, *nodes):
        """Restarts members of a replaced cluster, which must be superseded without an election."""
        terms = [self.local_status(node)["node"]["term"] for node in nodes if node.poll() is None]
        nodes = [self.restart(node) for node in nodes]
        self.await_superseded(*nodes)
        self.assertLessEqual(max(self.local_status(node)["node"]["term"] for node in nodes), max([self.term, *terms]))
        return nodes

    def lose_all(self, nodes):
        self.term = max(self.local_status(node)["node"]["term"] for node in nodes)
        for node in nodes:
            node.kill()
        for node in nodes:
            self.kill(node)

    def assert_does_not_start(self, directory, number, urls, *options):
        self.execute(*self.node_command(f"--port={self.ports.pop()}", *self.options(directory, number, urls),
                                        "--cluster-key-file=key", *options), status=FAILED)
        self.assertIn("member replace", self.stderr)

    def test_the_old_majority_stays_superseded_until_the_operator_undoes_it(self):
        *old, survivor = self.start_all(3)
        self.lose_all([*old, survivor])
        survivor = self.restart(survivor, "--force-new-cluster")
        old = self.bring_back(*old)
        self.assertTrue(self.writes(survivor))
        self.assertRegex(self.summary(survivor), "^degraded: nodes of cluster .* must be stopped")
        self.assertIn("old_cluster", self.causes(survivor))
        self.assertIn("superseded", self.causes(old[0]))
        self.ctl("-S", old[0].socket, "backup", "--local", "rescued")

        self.kill(survivor)
        os.remove(f"{self.dir}/n2/superseded")
        old = self.bring_back(*reversed(old))

        for node in old:
            self.kill(node)
            os.remove(f"{self.dir}/{os.path.dirname(node.socket)}/superseded")
        old = [self.restart(node) for node in old]
        until(lambda: self.writes(old[0]), "a write")

    def test_a_member_that_joined_the_successor_fences_too(self):
        nodes = self.start_all(5)
        self.lose_all(nodes)
        first = self.start_restored(["n4", "n5"], self.new_url())
        self.ctl("-S", first.socket, "member", "add", "2", self.urls[4])
        second = self.start("joined", 2, [first.args[-2].removeprefix("--cluster="), self.urls[4]], "--join")
        until(lambda: self.writes(second), "a write")
        self.bring_back(*nodes[:3])

    def test_a_restore_of_a_restore_fences_the_first_cluster(self):
        nodes = self.start_all(3)
        self.ctl("-e", nodes[0].url, "backup", "first")
        self.lose_all(nodes)
        middle = self.start_restored(["first"], self.new_url(), "middle")
        self.ctl("-e", middle.url, "backup", "second")
        self.start_restored(["second"], self.urls[2])
        self.bring_back(*nodes[:2])

    def test_the_latest_restore_wins_whichever_backup_it_had(self):
        nodes = self.start_all(3)
        self.ctl("-e", nodes[0].url, "backup", "first")
        self.lose_all(nodes)
        middle = self.start_restored(["first"], self.urls[2], "middle")
        self.ctl("-e", middle.url, "backup", "second")
        self.kill(middle)
        for number in 1, 2, 3:
            self.restore(["second"], f"stale{number}", self.urls[:3], number)
        stale = [self.start(f"stale{number}", number, self.urls[:3]) for number in (1, 2, 3)]
        until(lambda: all(map(self.writes, stale)), "a write")
        self.lose_all(stale)
        for number in 1, 2:
            self.restore(["first"], f"latest{number}", [*self.urls[:2], self.urls[3]], number)
        latest = [self.start(f"latest{number}", number, [*self.urls[:2], self.urls[3]]) for number in (1, 2)]
        until(lambda: all(map(self.writes, latest)), "a write")
        self.bring_back(stale[2])
        self.assertTrue(all(map(self.writes, latest)))

    def test_an_earlier_restore_at_a_members_url_fences_nobody(self):
        nodes = self.start_all(3)
        self.ctl("-e", nodes[0].url, "backup", "saved")
        self.lose_all(nodes)
        earlier = self.start_restored(["saved"], self.urls[2])
        self.kill(earlier)
        for number in 1, 2:
            self.restore(["saved"], f"latest{number}", self.urls[:3], number)
        latest = [self.start(f"latest{number}", number, self.urls[:3]) for number in (1, 2)]
        until(lambda: all(map(self.writes, latest)), "a write")
        earlier = self.restart(earlier)
        until(lambda: "old_cluster" in self.causes(earlier), "a connection")
        self.assertTrue(all(map(self.writes, latest)))

    def test_the_successor_of_a_moving_member_fences_at_its_new_url(self):
        *old, moving = nodes = self.start_all(3)
        self.wait_for_cluster_version(5, *nodes)
        self.ctl("-e", old[0].url, "member", "update", "3", self.urls[3])
        until(lambda: all(map(self.writes, nodes)), "a write")
        self.lose_all(nodes)
        moving = self.restart(moving, f"--cluster={','.join([*self.urls[:2], self.urls[3]])}", "--force-new-cluster")
        until(lambda: self.writes(moving), "a write")
        self.bring_back(*old)

    @needs_etcd
    def test_a_snapshot_of_etcdctl_knows_its_cluster(self):
        nodes = self.start_all(3)
        self.execute("etcdctl", f"--endpoints={nodes[0].url}", "snapshot", "save", "saved.db")
        self.kill(nodes[2])
        self.restore(["saved.db"], "restored", self.urls[2:3])
        self.assert_does_not_start("restored", 1, self.urls[2:3])
        self.lose_all(nodes[:2])
        self.assert_does_not_start("restored", 1, self.urls[2:3])
        os.remove(f"{self.dir}/restored/predecessor")
        self.start("restored", 1, self.urls[2:3])
        self.bring_back(*nodes[:2])

    def test_a_restore_does_not_repair_a_member(self):
        *working, broken = self.start_all(3)
        self.ctl("-e", broken.url, "backup", "saved")
        self.kill(broken)
        until(lambda: self.writes(working[0]), "a write")
        self.restore(["saved"], "one-of-three", self.urls[:3], 3)
        self.assert_does_not_start("one-of-three", 3, self.urls[:3])
        # A restore that has passed a test elsewhere is then put in the member's place.
        self.kill(self.start_restored(["saved"], self.new_url()))
        self.assert_does_not_start("restored", 1, self.urls[2:3])
        for _ in range(2):
            self.assert_does_not_start("n3", 3, self.urls[:3], "--force-new-cluster")
        self.assertTrue(all(map(self.writes, working)))
        # A service manager keeps starting it, also while the cluster has no leader.
        self.kill(working[0])
        self.kill(working[1])
        self.assert_does_not_start("restored", 1, self.urls[2:3])

    def test_a_restore_without_a_quorum_replaces_nothing(self):
        nodes = self.start_all(3)
        self.ctl("-e", nodes[0].url, "backup", "saved")
        self.lose_all(nodes)
        self.restore(["saved"], "restored", self.urls[:3], 3)
        self.start("restored", 3, self.urls[:3])
        old = [self.restart(node) for node in nodes[:2]]
        until(lambda: all(map(self.writes, old)), "a write")

    def test_a_drill_never_fences(self):
        *working, absent = self.start_all(3)
        self.ctl("-e", absent.url, "backup", "saved")
        self.kill(absent)
        self.write_key("other-key")
        self.start_restored(["saved"], self.urls[2], "other-credentials", "other-key")
        self.start_restored(["saved"], self.urls[3], "other-url")
        # The list of one member leads to the second drill, and so does a member that has yet to start.
        working[0] = self.restart(working[0], f"--cluster={','.join([*self.urls[:2], self.urls[3]])}")
        until(lambda: self.writes(working[0]), "a write")
        self.ctl("-e", working[0].url, "member", "add", "4", self.urls[3], "--learner")
        until(lambda: "old_cluster" in [event["cause"] for event in self.json("-S", "other-url", "events")[0]["events"]])
        working = [self.restart(node) for node in working]
        until(lambda: all(map(self.writes, working)), "a write")
        self.assertNotIn("superseded", self.causes(working[0]) + self.causes(working[1]))

    def test_a_member_that_missed_a_removal_is_overruled(self):
        *working, stale, removed = self.start_all(5)
        self.kill(stale)
        self.kill(removed)
        until(lambda: self.attempt(working[0], "member", "remove", "5").returncode == 0, "the removal")
        self.ctl("-e", working[0].url, "backup", "saved")
        self.start_restored(["saved"], self.urls[4])
        self.lose_all(working)
        stale, = self.bring_back(stale)
        working = [self.restart(node) for node in working]
        until(lambda: self.writes(stale), "a write")
        self.assertNotIn("superseded", [cause for node in working for cause in self.causes(node)])
        stale = self.restart(stale)
        until(lambda: self.writes(stale), "a write")


if __name__ == "__main__":
    unittest.main()
