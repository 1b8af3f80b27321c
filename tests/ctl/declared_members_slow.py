"""Members that follow the file in --initial-cluster. As in Kubernetes, a stopping node never gets a new file."""
import os
import signal
import time

from auto_fixture import DeclaredCase
from fixture import suspend


class Shrinking(DeclaredCase):
    def shrink(self, size, target, dead=()):
        ids = self.create(size)
        surplus = [number for number in range(target, size) if number not in dead]
        self.ctl("-S", "db-0/admin.sock", "leader", "transfer", ids[surplus[-1]])
        self.crash(*dead)
        self.wait_for_writes()
        self.terminate(*surplus)
        self.wait_for_writes()
        self.declare(target, *range(target))
        self.reap(*surplus)
        self.start(target)
        self.assertEqual(self.settle(target), ids[:target])
        self.start(size)
        self.settle(size)
        self.assert_nothing_lost()

    def test_five_to_one(self):
        self.shrink(5, 1)

    def test_five_to_one_with_two_dead(self):
        self.shrink(5, 1, dead=[1, 4])

    def test_five_to_three_while_a_remaining_node_is_dead(self):
        self.shrink(5, 3, dead=[0])

    def test_three_to_one_with_one_dead(self):
        self.shrink(3, 1, dead=[2])

    def test_two_to_one(self):
        self.shrink(2, 1)

    def test_the_remaining_node_restarts_at_the_same_time(self):
        ids = self.create(3)
        self.stop(2)
        self.terminate(1, 0)
        self.reap(0)
        self.start(1)
        self.reap(1)
        self.assertEqual(self.settle(1), ids[:1])
        self.assert_nothing_lost()

    def outlast_the_grace_period(self, size):
        """One of two remaining nodes stays down until the last surplus node has been killed."""
        ids = self.create(size)
        self.stop(1)
        self.terminate(*range(2, size))
        self.declare(2, 0)
        self.eventually(lambda: len(self.members()) == 3)
        self.wait_for_writes()
        self.assertEqual(len(self.members()), 3)
        self.crash(*range(2, size))
        self.start(2)
        self.assertEqual(self.settle(2), ids[:2])
        self.assert_nothing_lost()

    def test_four_to_two_while_a_remaining_node_is_down(self):
        self.outlast_the_grace_period(4)

    def test_five_to_two_while_a_remaining_node_is_down_and_nothing_checks_the_quorum(self):
        self.options = ["--strict-reconfig-check=false"]
        self.outlast_the_grace_period(5)

    def test_a_list_alone_removes_nobody(self):
        ids = self.create(3)
        self.declare(1, 0, 1, 2)
        for number in 2, 1, 0:
            self.wait_for_writes()
            self.stop(number)
            self.start(1, number)
            self.assertEqual(self.settle(3), ids)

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

    def test_a_listed_learner_that_is_down_does_not_block_it(self):
        self.create(5)
        self.wipe(1)
        self.start(5, 1)
        self.wait_for_log(1, "joined the cluster as a learner")
        self.crash(1)
        self.terminate(3, 4)
        self.declare(3, 0, 2)
        self.reap(3, 4)
        self.assert_nothing_lost()

    def test_resize_cluster_overrides_the_list(self):
        self.create(2)
        self.resize(1)
        self.assert_waits(1, "--resize-cluster has just changed the members")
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

    def test_it_bootstraps_if_there_never_was_a_cluster(self):
        self.start(3, 0)
        self.assert_waits(0, "does not respond")
        self.declare(1, 0)
        self.settle(1)


class Stopping(DeclaredCase):
    def hold_second_node(self):
        ids = self.create(3)
        self.crash(2)
        self.wait_for_writes()
        self.terminate(1)
        self.wait_for_writes()
        self.assertIsNone(self.nodes[1].poll())
        return ids

    def test_a_needed_member_waits_for_the_missing_one(self):
        ids = self.hold_second_node()
        self.start(3)
        self.reap(1)
        self.start(3)
        self.assertEqual(self.settle(3), ids)
        self.assert_nothing_lost()

    def worker_of(self, number, name):
        self.nodes[number].socket = f"db-{number}/admin.sock"
        return self.worker(self.nodes[number], name)

    def test_a_member_waits_while_another_cannot_store(self):
        self.create(3)
        for pid in (stalled := (self.worker_of(2, "storaged"), self.nodes[2].pid)):
            suspend(pid)
        self.eventually(lambda: "stalled" in self.ctl("-S", "db-0/admin.sock", "member", "list"))
        self.terminate(1)
        self.assert_holds(1)
        for pid in stalled:
            os.kill(pid, signal.SIGCONT)
        self.reap(1)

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

    def test_a_leader_that_is_stopping_hands_over_to_the_preferred_voter(self):
        self.start(4, 0, options=["--leader-priority=100"])
        self.start(4, 1, 2, options=["--leader-priority=0"])
        ids = self.create(4)
        # The leader lists its followers in the order of their ids. Prefer the one that comes first.
        preferred, other = sorted((1, 2), key=lambda number: int(ids[number]))
        self.stop(preferred)
        self.start(4, preferred, options=["--leader-priority=50"])
        self.eventually(lambda: b"\nmetastore_leader_priority 50\n" in self.request(preferred, "GET", "/metrics")[1])
        self.settle(4)
        self.crash(3)
        self.wait_for_writes()
        elections = self.log(other).count("became leader")
        self.terminate(0)
        self.wait_for_log(preferred, "became leader")
        self.assertEqual(self.log(other).count("became leader"), elections)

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
