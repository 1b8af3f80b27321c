"""The main paths of --auto-membership. auto_membership_slow.py and declared_members_slow.py have the rest."""
from auto_fixture import AutoCase, DeclaredCase
from fixture import CTL, FAILED, NODE, USAGE, suspend


class AutoMembership(AutoCase):
    def test_bootstrap_replace_shrink_and_grow(self):
        self.start(3, 0, 1)
        self.assert_waits(0, f"{self.peer[2]} does not respond")
        self.start(3)
        first = self.settle(3)
        self.start_writer()

        self.wipe(0)
        self.start(3)
        second = self.settle(3)
        self.assertNotIn(second[0], first)
        self.assertEqual(second[1:], first[1:])

        self.resize(1)
        self.assertEqual(self.settle(1), second[:1])
        self.assert_waits(1, "member was removed")
        self.stop(1, 2)
        self.resize(2)
        self.start(2)
        self.assertNotIn(self.settle(2)[1], first + second)
        self.assert_nothing_lost()

    def test_invalid_options(self):
        for option in "--auto-membership", "--resize-cluster":
            self.execute(NODE, option, status=USAGE)
            self.assertIn(f"{option} requires --initial-cluster", self.stderr)
        self.execute(NODE, "--auto-membership", "--name=db-1", self.listing(1), status=USAGE)
        self.assertIn("has no member named db-1", self.stderr)
        self.resize(1, status=FAILED, timeout="100")
        self.assertIn("no member in --initial-cluster responded", self.stderr)


class SuccessorWithPriority0(AutoCase):
    """It must lead until it has removed the old leader, instead of handing leadership back."""

    def setUp(self):
        super().setUp()
        self.options = ["--election-timeout=1500"]  # A busy machine must not cause an election.
        self.start(2, 0)
        self.start(2, 1, options=["--leader-priority=0"])
        self.ids = self.settle(2)
        self.eventually(lambda: b"\nmetastore_leader_priority 0\n" in self.request(1, "GET", "/metrics")[1])
        self.elections = self.log(1).count("became leader")

    def assert_elected_once(self):
        self.assertEqual(self.settle([1]), self.ids[1:])
        self.assertEqual(self.log(1).count("became leader"), self.elections + 1)

    def test_resize(self):
        self.resize([1])
        self.assert_elected_once()

    def test_member_remove(self):
        self.ctl("-S", "db-0/admin.sock", "member", "remove", self.ids[0])
        self.assert_elected_once()


class DeclaredMembers(DeclaredCase):
    def test_nodes_stop_before_the_shorter_list_arrives_and_return_before_the_longer_one(self):
        old = self.create(3)
        self.terminate(1, 2)
        self.eventually(lambda: 0 in (self.nodes[1].poll(), self.nodes[2].poll()))
        self.wait_for_writes()
        self.declare(1, 0)
        self.reap(1, 2)
        self.assertEqual(self.settle(1), old[:1])
        self.start(3)
        self.assertEqual(set(self.settle(3)) & set(old), {old[0]})
        self.assert_nothing_lost()

    def test_the_only_member_moves_as_the_guide_says(self):
        old = self.create(1)
        for number in 0, 1:
            with open(f"{self.dir}/db-{number}.list", "w") as file:
                file.write(f"db-0={self.peer[1]}\nold={self.peer[0]}\n")
        command = self.spawn(CTL, "-S", "db-0/admin.sock", "member", "replace", "db-0", self.peer[1])
        self.eventually(lambda: "until the leader reaches it" in self.ctl("-S", "db-0/admin.sock", "status"))
        AutoCase.start(self, 1, 1, options=["--name=db-0", f"--initial-cluster={self.dir}/db-1.list"])
        self.wait_for_log(0, "was replaced by the one at")
        self.eventually(lambda: list(self.members(1)) == [self.peer[1]])
        self.assertNotIn(self.members(1)[self.peer[1]]["ID"], old)
        self.assertEqual(command.status(), 0)
        self.assert_nothing_lost()

    def test_nodes_stop_one_by_one_and_say_why_they_wait(self):
        self.options = ["--heartbeat-interval=25", "--election-timeout=250"]
        ids = self.create(3)
        self.stop(0)
        self.wait_for_writes()
        self.terminate(1)
        self.wait_for_log(1, "a second SIGTERM stops it now")
        self.eventually(lambda: "member db-1 waits to stop" in self.ctl("-S", "db-2/admin.sock", "status"))
        self.reap(1)
        self.stop(2)
        self.start(3)
        self.assertEqual(self.settle(3), ids)
        self.assert_nothing_lost()

    def test_a_needed_member_outwaits_a_leader_that_is_slow_to_stop(self):
        self.options = ["--request-timeout=4s"]
        ids = self.create(3)
        leader = ids.index(self.call(0, "maintenance/status")["leader"])
        needed = 1 if leader == 2 else 2
        suspend(self.worker(f"db-{leader}", "apid"))
        self.terminate(leader)
        self.wait_for_log(leader, "reason=SIGTERM")
        self.terminate(needed)
        self.reap(leader)
        self.assertNotIn("stopping anyway", self.log(needed))
        self.start(3)
        self.reap(needed)
        self.assert_nothing_lost()

    def test_a_prepared_node_that_joins_again_serves_only_with_authentication(self):
        """It cannot tell its old cluster from a new or restored one, which can have the same id."""
        with open(f"{self.dir}/password", "w") as file:
            file.write("secret")
        self.ctl("auth", "ensure", "--user=root", f"--password-file={self.dir}/password", "--node-dir=db-1")
        probes = f"http://127.0.0.1:{self.port[2]}"
        self.start(2, 1, options=["--listen=0.0.0.0", f"--listen-metrics={probes}"])
        self.start(2)
        self.enable_authentication()
        ids = self.settle(2)
        self.ctl("-S", "db-0/admin.sock", "member", "remove", ids[1])
        self.assertNotIn(self.settle(2)[1], ids)

        ids = self.settle(2)
        self.assertTrue(self.call(0, "auth/disable"))
        self.headers = {}
        self.ctl("-S", "db-0/admin.sock", "member", "remove", ids[1])
        self.eventually(lambda: self.request(2, "GET", "/readyz") == (503, b"waiting for authentication to be enabled\n"))
        self.assertTrue(self.call(0, "auth/enable"))
        self.assertEqual(self.request(1, "PUT", "/early", "x")[0], 401)
        self.eventually(lambda: self.request(2, "GET", "/readyz")[0] == 200)

    def test_invalid_files(self):
        own = f"db-0={self.peer[0]}"
        for text, message in ((None, "cannot read"), ("," * 5000, "cannot read"), ("", "first line"),
                              (f"\n{own}\n", "first line"), (f"{own}\n\nx\n", "two lines"), (own, "incomplete"),
                              (f"{own}\n{own}\n", "twice"), ("db-0\n", "must have the form")):
            if text is not None:
                with open(f"{self.dir}/list", "w") as file:
                    file.write(text)
            self.execute(NODE, "--auto-membership", "--name=db-0", f"--initial-cluster={self.dir}/list", status=USAGE)
            self.assertIn(message, self.stderr)
