"""Interruptions and rare paths of `member replace`. `make test-slow` runs these tests."""
import itertools
import signal

from auto_fixture import AutoCase
from fixture import CTL
from interrupter import Run
from replace_fixture import AS_ETCD, ReplaceCase


class Replace(ReplaceCase):
    def test_a_kill_at_each_send(self):
        self.begin(3)
        victim = self.nodes[2]
        for target in ["-S", self.node.socket], ["-e", self.node.url]:
            for at in itertools.count():
                self.lose(victim)
                before = self.ids()
                lost = next(str(m["id"]) for m in self.members() if m["name"] == "db3")
                self.assertTrue(Run(self, [CTL, "member", "replace", lost, *target], signal.SIGKILL, at, True).call)
                added = set(self.ids()) - set(before)
                victim = self.finish(self.replace(lost, *target))
                self.assertLessEqual(added, set(self.ids()))
                if added:
                    break  # From here on, the command only reads.

    def test_the_leader_through_itself_with_authentication(self):
        self.begin(2)
        self.enable()
        self.call("auth/user/add", "root:root-secret", name="guest", password="guest-secret")
        self.assert_rejected("permission denied", "replace", "2", "--user=guest:guest-secret")
        self.env["METASTORE_CLIENT_USER"] = "root:root-secret"
        self.ctl("leader", "transfer", "2")
        command = self.replace("2", "-e", f"{self.nodes[1].url},{self.node.url}", style=AS_ETCD)
        self.assertEqual(self.nodes[1].status(), 0)
        self.finish(command)

    def test_a_move_survives_a_restart_of_all_members(self):
        self.begin(2)
        command = self.replace("db2", self.new_url())
        self.admin("snapshot")
        self.kill(self.nodes[1])
        self.node, old = map(self.restart, self.nodes)
        self.finish(command)
        self.assertEqual(old.status(), 0)

    def test_a_read_replica_stays_a_learner_and_keeps_its_default_name(self):
        self.begin(1)
        url = self.new_url()
        self.ctl("member", "add", "2", url, "--learner")
        old = self.start_node(self.new_url().rpartition(":")[2], "replica", "--id=2", "--join", "--node-dir=replica",
                              f"--cluster={self.members()[0]['peer_url']},{url}")
        self.expected.append(("node2", "", 1, "learner"))
        self.settle()
        self.finish(self.replace("node2", self.new_url()))
        self.assertEqual(old.status(), 0)


class Automatic(AutoCase):
    def test_a_running_node_replaces_its_own_data(self):
        self.start(3)
        before = self.settle(3)
        self.start_writer()
        self.ctl("-S", "db-1", "member", "replace", before[0])
        after = self.settle(3)
        self.assertNotIn(after[0], before)
        self.assertEqual(after[1:], before[1:])
        self.assert_nothing_lost()
