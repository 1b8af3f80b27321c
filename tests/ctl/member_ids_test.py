"""Tests that member IDs are never reused, and that a removed member's data directory stays out."""
import json
import os
import shutil
import unittest

from fixture import FAILED, ApiCase, free_ports, until

ID_MAX = 2**64 - 3
ROCKSDB = ("--storage=rocksdb", "--raft-log=rocksdb")
needs_rocksdb = unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")


def exact_json(text):
    """Parses JSON, and fails on an integer that JavaScript or jq would round."""
    def parse_int(digits):
        assert 0 <= int(digits) < 2**53, f"{digits} in {text}"
        return int(digits)

    return json.loads(text, parse_int=parse_int)


class MemberIds(ApiCase):
    def setUp(self):
        super().setUp()
        ports = free_ports(8)
        self.ports, self.peers = ports[:4], [f"http://127.0.0.1:{port}" for port in ports[4:]]
        self.options = ()

    def command(self, slot, member, listed, *options):
        return self.node_command(f"--id={member}", f"--port={self.ports[slot]}", "--data-dir=data",
                                 "--cluster=" + ",".join(self.peers[at] for at in listed), *self.options, *options)

    def start(self, slot, member, listed, *options):
        node = self.start_server(*self.command(slot, member, listed, *options))
        node.url, node.socket = f"127.0.0.1:{self.ports[slot]}", f"data/{member}/admin.sock"
        return node

    def members(self):
        return {int(member["id"]): member for member in exact_json(self.admin("--json", "member", "list"))}

    def wait_until_healthy(self, voters):
        until(lambda: [self.status()["health"][name] for name in ("state", "voters")] == ["healthy", voters])

    def test_every_interface_assigns_a_new_random_id(self):
        self.node = self.start(0, 1, [0])
        self.wait_for_cluster_version(3, self.node.socket)
        url = self.peers[1]
        ways = (lambda: self.call("cluster/member/add", peerURLs=[url], isLearner=True)["member"]["ID"],
                lambda: self.admin("member", "add", url, "--learner").split()[1],
                lambda: exact_json(self.ctl("-e", self.node.url, "--json", "member", "add", url))["id"])
        ids = []
        for add in ways * 12:
            ids.append(int(add()))
            for old in ids[-2:-1]:
                self.admin("member", "remove", str(old), status=FAILED)
                self.call("cluster/member/remove", ID=str(old), status=404)
            self.assertEqual(set(self.members()), {1, ids[-1]})
            self.admin("member", "remove", ("%d", "%x", "0x%X")[len(ids) // 3 % 3] % ids[-1])
        self.assertEqual(len(set(ids)), len(ids))
        self.assertTrue(min(ids) > 2**24 and max(ids) >= 2**63, ids)

    def test_the_highest_id_works_everywhere(self):
        big, first = str(ID_MAX), self.start(0, 1, [0])
        self.node = first
        self.wait_for_cluster_version(3, first.socket)
        self.send("POST", f"/{ID_MAX + 1}", self.peers[1], status=400)
        self.send("POST", f"/{big}", self.peers[1])
        options = ("--log-file=log", "--log-format=json", "--audit-log=audit", "--election-timeout=2000")
        self.node = self.start(1, f"{ID_MAX:x}", [0, 1], "--join", *options)
        self.node.socket = f"data/{big}/admin.sock"
        self.wait_until_healthy(2)
        self.admin("member", "update", f"{ID_MAX:x}", self.peers[1])
        self.admin("member", "remove", "1")
        self.assertEqual(first.status(), 0)

        # No member's ID is its position in --cluster any more.
        third = self.admin("member", "add", self.peers[2]).split()[1]
        joined = self.start(2, third, [1, 2], "--join")
        self.wait_until_healthy(2)
        self.admin("leader", "transfer", big)
        status = exact_json(self.admin("--json", "status"))
        self.assertEqual((status["node"]["id"], status["node"]["leader"]), (big, big))
        self.assertEqual(exact_json(self.ctl("-e", joined.url, "--json", "leader"))["leader"], big)
        until(lambda: [trip["to"] for trip in self.members()[int(third)]["round_trips"]] == [big])
        self.assertRegex(self.admin("status"), rf"(?m)^{big} +voter .* node{big} +yes +ok ")
        self.assertEqual(self.call("maintenance/status")["header"]["member_id"], big)
        self.assertIn(f'metastore_member_connected{{member="{big}"}} 1', self.send("GET", "/metrics").decode())
        self.assertEqual({event["node"] for event in exact_json(self.admin("--json", "events"))["events"]}, {big})
        self.send("DELETE", f"/{third}")
        self.assertEqual(joined.status(), 0)

        self.send("PUT", "/key", "value")
        self.admin("backup", "file")
        self.assertEqual(self.node.stop(), 0)
        self.assertIn(f"node {big},", self.ctl("check", "data"))
        with open(f"{self.dir}/audit", encoding="utf-8") as audit, open(f"{self.dir}/log", encoding="utf-8") as log:
            records = [exact_json(line) for line in audit]
            self.assertIn(big, [exact_json(line).get("id") for line in log])
        self.assertEqual({record["node"] for record in records}, {big})
        self.assertEqual([int(record["member"]) for record in records if "member" in record],
                         [ID_MAX, 1, int(third), ID_MAX, int(third)])
        self.node = self.start(1, big, [0, 1], "--join")
        self.assertEqual(self.send("GET", "/key"), b"value")
        self.assertEqual(self.node.stop(), 0)
        self.node = self.start(1, big, [0, 1], "--join", "--force-new-cluster")
        self.assertEqual((self.send("GET", "/key"), list(self.members())), (b"value", [ID_MAX]))

    def assert_rejected(self, directory, *options):
        """Starts a copy of an old data directory as member 3, on the address of member 3."""
        shutil.rmtree(f"{self.dir}/copy", ignore_errors=True)
        shutil.copytree(f"{self.dir}/{directory}", f"{self.dir}/copy", ignore=shutil.ignore_patterns("*.sock"))
        self.execute(*self.command(2, 3, range(3), "--node-dir=copy", *options), status=FAILED)
        self.assertRegex(self.stderr, "is that of a removed member|was removed from the cluster")
        self.assertEqual(self.members()[3]["name"], "")

    def test_an_old_directory_cannot_take_the_place_of_its_replacement(self, *options):
        self.options = options
        nodes = [self.start(slot, slot + 1, range(3)) for slot in range(3)]
        self.node = nodes[0]
        self.wait_until_healthy(3)

        # This machine is an initial member, and does not learn of its removal.
        self.kill(nodes[2])
        os.rename(f"{self.dir}/data/3", f"{self.dir}/initial")
        self.admin("member", "remove", "3")
        self.send("POST", "/3", self.peers[2])
        self.assert_rejected("initial")

        # This one has joined, and applies its own removal.
        second = self.start(2, 3, range(3), "--join")
        self.wait_until_healthy(3)
        self.admin("member", "remove", "3")
        self.assertEqual(second.status(), 0)
        os.rename(f"{self.dir}/data/3", f"{self.dir}/joined")
        self.send("POST", "/3", self.peers[2])

        for slot in range(2):
            self.ctl("-S", nodes[slot].socket, "snapshot")
            self.kill(nodes[slot])
            nodes[slot] = self.node = self.start(slot, slot + 1, range(3))
            self.ctl("-e", self.node.url, "put", "key", "value")
        self.assert_rejected("initial", "--join")
        self.assert_rejected("joined", "--join")

        replacement = self.start(2, 3, range(3), "--join")
        self.wait_until_healthy(3)
        self.assertEqual(self.raw("-e", replacement.url, "get", "key"), "value")

    @needs_rocksdb
    def test_an_old_directory_is_rejected_with_rocksdb(self):
        self.test_an_old_directory_cannot_take_the_place_of_its_replacement(*ROCKSDB)
