"""Members that follow the file in --initial-cluster. As in Kubernetes, a stopping node never gets a new file."""
import os
import signal
import time

from auto_fixture import DeclaredCase
from fixture import FAILED


class Shrinking(DeclaredCase):
    def test_the_remaining_node_restarts_at_the_same_time(self):
        ids = self.create(3)
        self.stop(2)
        self.terminate(1, 0)
        self.reap(0)
        self.start(1)
        self.reap(1)
        self.assertEqual(self.settle(1), ids[:1])
        self.assert_nothing_lost()

    def test_an_invalid_list_is_ignored(self):
        ids = self.create(3)
        os.truncate(f"{self.dir}/db-0.list", 0)
        self.wait_for_log(0, "ignoring the list of members")
        self.stop(2)
        self.start(3)
        self.assertEqual(self.settle(3), ids)

    def test_a_removed_node_waits_for_a_valid_list(self):
        ids = self.create(3)
        os.truncate(f"{self.dir}/db-2.list", 0)
        self.wait_for_log(2, "ignoring the list of members")
        self.ctl("-S", "db-0/admin.sock", "member", "remove", ids[2])
        self.eventually(lambda: self.log(2).count("ignoring the list of members") > 1)
        self.declare(3, 2)
        self.assertNotIn(self.settle(3)[2], ids)

    def test_resize_cluster_must_agree_with_the_list(self):
        self.create(2)
        self.resize(1, status=FAILED, timeout="2s")
        self.assertIn("change that file first", self.stderr)
        self.declare(1, 0, 1)
        self.resize(1)
        self.wait_for_log(1, "waiting to become a member")
        self.settle(1)


class EmptyFirstNode(DeclaredCase):
    def test_it_takes_the_data_over_from_the_stopping_nodes(self):
        ids = self.create(3)
        self.wipe(0)
        self.wait_for_writes()
        self.terminate(1, 2)
        self.start(1)
        self.reap(1, 2)
        self.assertNotIn(self.settle(1)[0], ids)
        self.assert_nothing_lost()

    def test_it_remembers_the_cluster_when_the_list_changes(self):
        self.create(3)
        self.crash(2)
        self.wipe(0)
        self.start(3, 0)
        self.assert_waits(0, "the cluster has no leader")
        self.crash(1)
        self.declare(1, 0)
        self.eventually(lambda: "a cluster has existed" in self.log(0).partition("restarting the lookup helper")[2])
        self.start(3)
        self.settle(3)
        self.assert_nothing_lost()


class Stopping(DeclaredCase):
    def hold_second_node(self):
        self.create(3)
        self.crash(2)
        self.wait_for_writes()
        self.terminate(1)
        self.wait_for_writes()
        self.assertIsNone(self.nodes[1].poll())

    def worker_of(self, number, name):
        self.nodes[number].socket = f"db-{number}/admin.sock"
        return self.worker(self.nodes[number], name)

    def assert_holds(self, number):
        """Checks that writes succeed and the node runs for several election timeouts."""
        end = time.monotonic() + 2
        while time.monotonic() < end:
            self.eventually(lambda: self.request(0, "PUT", "/held", "x")[0] == 204)
        self.assertIsNone(self.nodes[number].poll())

    def test_crashes_of_raftd_do_not_end_the_wait(self):
        self.hold_second_node()
        for crashes in range(1, 8):  # The last restart is delayed for longer than the supervisor's tick.
            os.kill(self.worker_of(1, "raftd"), signal.SIGSEGV)
            self.eventually(lambda: self.log(1).count('"worker ready" worker=raftd') > crashes)
        self.assert_holds(1)

    def test_leadership_does_not_return_to_a_preferred_member_that_is_stopping(self):
        self.start(3, 1, options=["--leader-priority=100"])
        self.create(3)
        self.wait_for_log(1, "became leader")
        self.crash(2)
        self.wait_for_writes()
        self.terminate(1)
        self.eventually(lambda: "stopping" in self.ctl("-S", "db-0/admin.sock", "member", "list"))
        for _ in range(3):
            self.assert_holds(1)
        self.assertEqual(self.log(1).count("became leader"), 1)

    def test_a_second_signal_ends_the_wait(self):
        self.hold_second_node()
        self.stop(1)

    def test_all_nodes_stop_and_return(self):
        self.options = ["--heartbeat-interval=25", "--election-timeout=250"]
        ids = self.create(3)
        self.terminate(0, 1, 2)
        self.reap(0, 1, 2)
        self.start(3)
        self.assertEqual(self.settle(3), ids)
        self.assert_nothing_lost()
