"""This build together with the previous release, for `make test-upgrade`."""
import os
import unittest

from fixture import NODE, ApiCase, free_ports, until
from mirror_fixture import MirrorCase

PREVIOUS = os.environ["MS_PREVIOUS_BINARY"]


class MixedCluster(ApiCase):
    def setUp(self):
        super().setUp()
        ports = free_ports(6)
        self.ports, self.peers = ports[:3], [f"http://127.0.0.1:{port}" for port in ports[3:]]
        self.nodes = []

    def start(self, program, size, *options):
        """Starts the next member, which lists the first `size` members."""
        number = len(self.nodes) + 1
        _, *arguments = self.node_command(
            f"--id={number}", f"--port={self.ports[number - 1]}", f"--cluster={','.join(self.peers[:size])}",
            f"--name=db{number}", f"--zone=zone{number}", "--data-dir=data", "--state-check-interval=1s", *options)
        node = self.start_server(program, *arguments)
        node.url, node.socket = f"127.0.0.1:{self.ports[number - 1]}", f"data/{number}/admin.sock"
        self.nodes.append(node)
        return node

    def check(self):
        """Writes through each member. All must then be at version 4, and pass a comparison of their states."""
        for node in self.nodes:
            self.ctl("-e", node.url, "put", node.url, "value")
        self.wait_for_cluster_version(4, *self.nodes)
        for member in self.nodes:
            self.node = member
            self.assertEqual({key["key"] for key in self.json("-e", self.node.url, "list")},
                             {node.url for node in self.nodes})
            goal = self.metric("metastore_state_checks_passed_total") + 2
            until(lambda goal=goal: self.metric("metastore_state_checks_passed_total") >= goal, "a state check")

    def bootstrap(self, leader, follower, last):
        self.start(leader, 3)
        self.start(follower, 3, "--election-timeout=5000")
        until(lambda: self.local_status(self.nodes[1])["node"]["leader"] == 1, "the first member to lead")
        self.wait_for_cluster_version(3, *self.nodes)
        self.start(last, 3)
        self.check()

    def test_bootstrap_under_a_previous_leader(self):
        self.bootstrap(PREVIOUS, NODE, PREVIOUS)

    def test_bootstrap_under_a_current_leader(self):
        self.bootstrap(NODE, PREVIOUS, NODE)

    def join(self, first, second, *options):
        self.node = self.start(first, 1, *options)
        self.admin("member", "add", "2", self.peers[1])
        self.start(second, 2, "--join")
        self.check()

    def test_the_previous_release_joins(self):
        self.join(NODE, PREVIOUS, "--max-cluster-version=4")

    def test_this_build_joins(self):
        self.join(PREVIOUS, NODE)

    def test_a_held_store_can_be_rolled_back_also_after_a_restore(self):
        self.node = self.start(PREVIOUS, 1)
        self.ctl("-e", self.node.url, "put", "/old", "1")
        for program, options in (NODE, []), (PREVIOUS, []), (NODE, ["--force-new-cluster"]), (PREVIOUS, []):
            self.assertEqual(self.node.stop(), 0)
            self.node.args = (program, *(word for word in self.node.args[1:] if word != "--force-new-cluster"))
            self.node = self.restart(self.node, "--max-cluster-version=4", *options)
            self.ctl("-e", self.node.url, "put", "/new", "2")
            self.wait_for_cluster_version(4, self.node)
            self.assertEqual(self.status()["node"]["cluster_version"], 4)
            self.assertEqual(self.raw("-e", self.node.url, "get", "/old"), "1")


class Standby(MirrorCase):
    def test_a_source_of_the_previous_release_is_followed(self):
        self.start_pair()
        self.kill(self.source)
        self.source.args = (PREVIOUS, *self.source.args[1:])
        self.source = self.restart(self.source, "--data-dir=previous")
        self.follow()
        self.wait_for(self.at_source("put", "/k", "v"))


if __name__ == "__main__":
    unittest.main()
