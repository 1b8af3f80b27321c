"""Tests of the cluster's health, and of `status`, `member` and `leader` through the client API."""
import json
import os
import re
import signal
import unittest

from fixture import DEAD_URL, FAILED, USAGE, ApiCase, free_ports, suspend, until
from proxy import grpc_error, proxy

ROOT, ALICE = "--user=root:root-secret", "--user=alice:alice-secret"
CHANGE = "/metastorepb.Admin/ChangeMember"
GAUGES = ("voters", "voters_healthy", "members_unreachable", "failure_tolerance")


class Cluster(ApiCase):
    def view(self, node, *options):
        return self.json("-e", node.url, "status", *options)[0]

    def wait_for(self, node, state, *options):
        """Returns the node's status once the cluster is in the given state."""
        return until(lambda: (view := self.view(node, *options))["health"]["state"] == state and view)

    def gauges(self, node):
        self.node = node
        return [self.metric("metastore_cluster_" + name) for name in GAUGES]

    def member_ids(self, *options):
        return [member["id"] for member in self.json("member", "list", *options)[0]]

    def test_failures_are_shown_on_every_member(self):
        nodes = self.start_cluster(3, "--liveness-deadline=1h", "--api-workers=2")
        for node in nodes:
            members = self.wait_for(node, "healthy")["members"]
            until(lambda: self.gauges(node) == [3, 3, 0, 1])
        self.assertEqual([member["is_leader"] for member in members].count(True), 1)
        until(lambda: all(member["can_serve"] and member["size_bytes"] and member["lag"] == 0 and
                          member["version"] in self.ctl("--version") for member in self.view(node)["members"]))

        # A suspended raftd keeps its connections open, and leaves its last view on the status page.
        raftd = self.worker(nodes[2], "raftd")
        suspend(raftd)
        try:
            for node in nodes[:2]:
                until(lambda: self.gauges(node) == [3, 2, 1, 0])
                frozen = self.wait_for(node, "degraded")["members"][2]
                self.assertEqual((frozen["reachability"], frozen["lag"], frozen["version"]), ("unreachable", None, None))
                self.assertGreaterEqual(frozen["last_heard_ms"], 500)
            self.assertRegex(self.ctl("-S", nodes[0].socket, "status"), r"^cluster +\w+: .*member 3 is unreachable")
            self.assertEqual({member["reachability"] for member in self.wait_for(nodes[2], "unknown")["members"]},
                             {"unknown"})
            self.assertEqual(self.gauges(nodes[2]), [3, 0, 0, 0])
            self.assertNotEqual(self.json("-e", f"{nodes[2].url},{nodes[0].url}", "status")[0]["node"]["id"], 3)
        finally:
            os.kill(raftd, signal.SIGKILL)
        self.wait_for(nodes[0], "healthy")

        # Nobody has logged in on this member, so it cannot issue a token without a quorum.
        self.node = nodes[0]
        self.enable()
        self.kill(nodes[1])
        self.kill(nodes[2])
        until(lambda: self.gauges(nodes[0]) == [3, 1, 2, 0])
        self.assertIn("unavailable: no quorum", self.ctl("status", ROOT))
        self.assertEqual(self.member_ids(ROOT), [1, 2, 3])

    def test_commands_behave_as_on_the_admin_socket(self):
        timeout = "--election-timeout=2000"  # A leadership transfer fails if it takes longer.
        self.node = self.start_cluster(2, timeout)[0]
        self.wait_for(self.node, "healthy")
        remote = ("-e", f"{DEAD_URL},{self.node.url}")
        for line in ("member", "member remove x", "member remove 7", "member promote 7", "leader transfer 7",
                     "member add 1 http://127.0.0.1:7", "status now"):
            self.admin(*line.split(), status=FAILED)
            expected = self.stderr
            self.assertEqual(self.ctl(*remote, *line.split(), status=FAILED), "")
            self.assertEqual(self.stderr, expected)
        for target in ("1", "2", "1"):
            self.ctl(*remote, "leader", "transfer", target)
            until(lambda: self.json(*remote, "leader")[0]["leader"] == int(target))
        self.assertEqual(self.ctl(*remote, "leader"), self.admin("leader"))

        port, peer_port = free_ports(2)
        url = f"http://127.0.0.1:{peer_port}"
        self.assertEqual(self.ctl(*remote, "member", "add", "9", "http://127.0.0.1:7", "--learner"),
                         "added as a learner\n")
        self.assertEqual(self.json(*remote, "member", "update", "9", url), [{"ok": True}])
        until(lambda: self.view(self.node)["health"]["reasons"] == ["member 9 is unreachable"])
        peers = [f"node{m['id']}={m['peer_url']}" for m in self.view(self.node)["members"]]
        learner = self.start_node(port, "nine", "--name=node9", "--node-dir=nine", "--join",
                                  "--initial-cluster=" + ",".join(peers), timeout)
        self.assertEqual(self.wait_for(learner, "healthy")["members"][2]["role"], "learner")
        self.assertEqual(self.ctl("-e", learner.url, "member", "promote", "9"), "promoted\n")
        self.assertEqual(self.ctl(*remote, "member", "remove", "9"), "removed\n")
        self.ctl("-e", DEAD_URL, "status", status=FAILED)

    def test_change_with_an_unknown_outcome_is_not_repeated(self):
        self.node, = self.start_cluster(1)
        self.ctl("list")  # Until the node has a leader, the client may skip the proxy.
        add = ("member", "add", "2", "http://127.0.0.1:7", "--learner")
        with proxy(self.node, False, None, CHANGE) as url:
            self.ctl("-e", f"{url},{self.node.url}", *add, status=FAILED)
        self.assertIn("the outcome is unknown", self.stderr)
        self.assertEqual(self.member_ids(), [1])
        with proxy(self.node, False, grpc_error(12, "unknown service or method"), CHANGE) as url:
            self.ctl("-e", f"{url},{self.node.url}", *add)
        self.assertEqual(self.member_ids(), [1, 2])

    def test_options_take_precedence_over_variables(self):
        self.node, = self.start_cluster(1)

        def is_local(*options, **env):
            return bool(self.json("status", *options, **env)[0]["workers"])

        self.assertFalse(is_local())
        self.assertTrue(is_local("-S", self.node.socket))
        self.assertTrue(is_local(METASTORE_ADMIN_SOCKET=self.node.socket))
        self.assertFalse(is_local("-e", self.node.url, METASTORE_ADMIN_SOCKET=self.node.socket))
        self.admin("status", "-e", self.node.url, status=USAGE)
        self.ctl("stop", "-e", self.node.url, status=USAGE)

    def test_changes_need_root_and_are_audited(self):
        for name in ("node", "root"):
            self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}",
                         "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", f"{name}.key", "-out", f"{name}.pem")
        self.execute("sh", "-c", "cat node.pem root.pem >clients.pem")
        self.node, = self.start_cluster(1, "--tls-cert=node.pem", "--tls-key=node.key", "--tls-client-ca=clients.pem",
                                        "--audit-log=audit.log")
        self.env.update(METASTORE_CACERT="node.pem", METASTORE_CERT="node.pem", METASTORE_KEY="node.key")
        self.wait_until_users_are_supported()
        for line in ("user add root:root-secret", "user add alice:alice-secret", "auth enable"):
            self.ctl(*line.split())
        add = ("member", "add", "2", "http://127.0.0.1:7", "--learner")
        self.ctl("status", status=FAILED)
        self.ctl("status", "--user=alice:wrong", status=FAILED)
        self.ctl(*add, ALICE, status=FAILED)
        self.assertIn("permission denied", self.stderr)
        self.assertEqual(self.member_ids(ALICE), [1])
        self.ctl(*add, ROOT)
        self.ctl("member", "remove", "2", "--cert=root.pem", "--key=root.key")

        def changes():
            with open(f"{self.dir}/audit.log", encoding="utf-8") as file:
                records = [json.loads(line) for line in file if line.endswith("\n")]
            return [(r["operation"], r["user"], r["outcome"]) for r in records
                    if re.match("ChangeMember|Member(Add|Remove)", r["operation"])]

        until(lambda: len(changes()) >= 3)
        self.assertEqual(changes(), [("ChangeMember", "alice", "denied"), ("MemberAddLearner", "root", "ok"),
                                     ("MemberRemove", "root", "ok")])

    def test_alarm_and_invalid_requests_in_json(self):
        self.node, = self.start_cluster(1)
        self.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=1)
        until(lambda: "the NOSPACE alarm" in self.call("admin/status")["health"]["summary"])
        self.call("admin/member", status=400)
        self.call("admin/member", status=400, operation="ADD_LEARNER", ID=2, peer_url="x" * 1000)
        self.call("admin/member", status=404, operation="PROMOTE", ID=2)


if __name__ == "__main__":
    unittest.main()
