"""The main paths of `member replace`. replace_slow.py has the rest, and the rules have unit tests."""
import os
import re
import signal

from fixture import suspend, until
from replace_fixture import WITH_NAME, ReplaceCase


class Replace(ReplaceCase):
    def test_a_lost_member_with_two_operators_and_an_interruption(self):
        self.begin(3)
        self.assert_rejected("no member has the name", "replace", "db4")
        self.assert_rejected("invalid peer URL", "replace", "db3", "db4")
        self.assert_rejected("already has the URL", "replace", "db3", self.members()[0]["peer_url"])
        self.lose(self.nodes[2])
        self.assert_rejected("would break the quorum", "replace", "2")

        interrupted = self.replace("db3")
        advice = [interrupted.line() for _ in range(3)]
        # A leader whose file had only some of the nodes would remove the others.
        self.assertIn("list its URL on all nodes", advice[-1])
        interrupted.kill()
        self.assert_rejected("the replacement is already", "replace", "db3", self.new_url())
        self.assertEqual(self.spawn(*self.nodes[2].args).status(), 0, "the old machine must not come back")
        self.assertIn("member db3 is not counted", self.ctl("top", "-e", self.node.url))
        new = self.finish(self.replace("db3", "-S", self.node.socket), self.replace("3"))
        events = self.ctl("events", "-S", new.socket)
        self.assertRegex(events, "member db3 .*started")
        self.assertNotRegex(events, r"member \d")

        self.assert_rejected("db3 is running", "replace", "db3")
        self.assert_rejected("used in a replacement", "add", "3", self.new_url())
        self.assertEqual(str(self.json("member", "replace", "3")[0]["id"]), self.ids()[2])

    def test_the_only_member_moves_without_the_command(self):
        self.begin(1)
        self.assert_rejected("give a new peer URL", "replace", "1")
        canceled = self.replace("db1", self.new_url())
        canceled.kill()
        successor = self.ids()[1]
        self.ctl("member", "remove", successor)
        until(lambda: self.ids() == ["1"])
        self.assert_rejected("used in a replacement", "add", successor, self.new_url())

        url = self.new_url()
        self.replace("db1", url).kill()
        command = self.replace("db1", url, style=WITH_NAME)
        command.kill()
        self.node = self.start_as_told(command)
        self.assertEqual(self.nodes[0].status(), 0)
        self.settle()
        self.assertNotIn(self.ids()[0], canceled.advice)
        self.assertEqual(self.raw("-e", self.node.url, "get", "/key"), "kept")

    def test_a_repetition_spares_a_replacement_that_is_down(self):
        self.begin(3)
        self.lose(self.nodes[2])
        url = self.new_url()
        command = self.replace("db3", url, style=WITH_NAME)
        self.assertRegex(command.advice[-1], "^db1=.*,db2=.*,db3=")
        self.lose(self.finish(command))
        self.assert_rejected("may be the replacement already", "replace", "db3")
        self.assert_rejected("may be the replacement already", "replace", "db3", url)
        advised = re.search(r"its id (\d+)", self.stderr)[1]
        self.finish(self.replace(advised, url))

    def test_a_removed_member_that_had_joined_does_not_start_again(self):
        """The node is killed in the moment between applying its removal and stopping by itself."""
        self.begin(2)
        self.ctl("member", "add", "3", self.new_url(), "--learner")
        urls = ",".join(member["peer_url"] for member in self.members())
        added = self.start_node(self.new_url().rpartition(":")[2], "added", "--id=3", "--join", "--node-dir=added",
                                f"--cluster={urls}")
        self.ctl("member", "promote", "3")
        until(lambda: os.path.exists(f"{self.dir}/added/joined"))
        suspend(added.pid)
        self.ctl("member", "remove", "3")
        until(lambda: b"removed from the cluster" in os.pread(added.log.fileno(), 1 << 20, 0))
        self.kill(added)
        again = self.spawn(*added.args)
        self.assertEqual(again.status(), 1)
        self.assertIn("was removed from the cluster", self.errors(again))

    def test_a_voter_stays_while_another_cannot_store(self):
        self.begin(3)
        self.ctl("leader", "transfer", "db1")
        for pid in self.nodes[2].pid, self.worker(self.nodes[2], "storaged"):
            suspend(pid)
            self.addCleanup(os.kill, pid, signal.SIGCONT)
        self.ctl("put", "/key", "pending")
        until(lambda: "stalled" in self.members()[2]["problems"])
        self.assert_rejected("only 1 of 2 voters would work", "remove", "db2")
        self.assert_rejected("only 1 of 2 voters would work", "replace", "2")
