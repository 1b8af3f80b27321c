"""The main paths of --auto-membership. auto_membership_slow.py has the rest."""
from auto_fixture import AutoCase
from fixture import FAILED, NODE, USAGE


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
