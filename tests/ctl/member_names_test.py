"""Tests that messages show the names of members, and that commands accept them."""
import os
import re
import unittest

from auto_fixture import AutoCase
from fixture import FAILED, ApiCase, until


class MemberNames(AutoCase):
    def test_names_in_messages_and_commands(self):
        self.start(3)
        ids = self.settle(3)
        routes = ("-S", "db-0"), ("-e", f"127.0.0.1:{self.port[0]}")
        self.wipe(2)
        self.eventually(lambda: "member db-2 is unreachable" in self.ctl(*routes[0], "status"))
        self.start(3)
        ids += self.settle(3)
        random_ids = "|".join(set(ids) - {"1"})
        for route in routes:
            events = self.ctl(*route, "events")
            self.assertRegex(events, rf"Z  db-0 .* member db-2 \(id {ids[2]}\) was removed")
            # An id may appear only next to a name.
            text = events + self.ctl(*route, "status") + self.log(0)
            self.assertEqual(re.findall(rf".+(?<!\(id )(?:{random_ids})(?! \w+_name=).*", text), [])
            self.ctl(*route, "member", "remove", "db-3", status=FAILED)
            self.assertIn('no member has the name or id "db-3"', self.stderr)
        self.stop(0)
        rows = self.ctl("events", "db-0", "db-1", "db-2").splitlines()[1:]
        self.assertEqual({row.split()[1] for row in rows}, {"db-0", "db-1", "db-2"})

    def test_a_member_that_has_not_started_has_its_listed_name(self):
        self.start(1)
        self.settle(1)
        self.request(0, "PUT", "/key", "value")  # An empty cluster would wait for the second node.
        self.stop(0)
        self.start(2, 0)
        self.settle(1)
        for route in ("-S", "db-0"), ("-e", f"127.0.0.1:{self.port[0]}"):
            self.ctl(*route, "member", "add", self.peer[1], "--learner")
            self.eventually(lambda: "db-1 (unstarted)" in self.ctl(*route, "member", "list"))
            self.assertNotIn("name", self.members()[self.peer[1]])  # etcd's clients take a name to mean "started".
            self.ctl(*route, "member", "remove", "db-1")
            self.settle(1)


class LongName(ApiCase):
    def test_the_events_of_a_data_directory_have_the_whole_name(self):
        name = "production-eu-west-1-payments-and-billing-metastore-2"
        node, = self.start_cluster(1, f"--name={name}")
        directory = os.path.dirname(node.socket)
        until(lambda: os.path.exists(f"{directory}/events") and "started" in self.ctl("events", directory))
        self.kill(node)
        self.assertEqual({row.split()[1] for row in self.ctl("events", directory).splitlines()[1:]}, {name})


if __name__ == "__main__":
    unittest.main()
