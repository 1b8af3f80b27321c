"""Tests of learners as read replicas. tests/zones/ tests them behind a slow link."""
import json
import re

from fixture import ApiCase, b64, free_ports, needs_etcd, until


class Replicas(ApiCase):
    """self.node, which receives the HTTP requests, is a learner."""

    def setUp(self):
        super().setUp()
        self.voter, = self.start_cluster(1)
        self.peers = [member["peer_url"] for member in self.local_status(self.voter)["members"]]
        self.ctl("put", "/old", "before")

    def add_replica(self, election_timeout_ms=2000):
        """The default timeout is long, because a replica rejects requests once it considers the leader lost."""
        port, peer_port = free_ports(2)
        self.peers.append(f"http://127.0.0.1:{peer_port}")
        number = len(self.peers)
        self.ctl("-S", self.voter.socket, "member", "add", str(number), self.peers[-1], "--learner")
        replica = self.start_node(port, number, f"--id={number}", "--join", f"--node-dir={number}",
                                  "--cluster=" + ",".join(self.peers), f"--election-timeout={election_timeout_ms}")
        until(lambda: self.probe(replica, "/readyz") == "ok")
        return replica

    def probe(self, node, path):
        return self.execute("curl", "-sS", "--noproxy", "*", node.url + path).strip()

    def test_rest_and_json(self):
        self.node, other = self.add_replica(), self.add_replica()
        events = self.open("GET", "/key?watch=true")
        watch = self.open("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("/key")}}))
        self.assertTrue(json.loads(watch.readline())["result"]["created"])
        self.ctl("-e", other.url, "put", "/key", "one")
        self.assertEqual(self.send("GET", "/key"), b"one")
        self.assertEqual(json.loads(watch.readline())["result"]["events"][0]["kv"]["value"], b64("one"))
        until(lambda: b64("one").encode() in events.readline())

        lease = self.call("lease/grant", TTL=60)["ID"]
        self.call("kv/put", key=b64("/key"), value=b64("two"), lease=lease)
        self.assertEqual(self.send("GET", "/key?consistency=serializable"), b"two")
        self.assertEqual(self.call("lease/keepalive", ID=lease)["result"]["TTL"], "60")
        self.assertEqual(self.call("lease/timetolive", ID=lease, keys=True)["keys"], [b64("/key")])
        lock = self.call("lock/lock", name=b64("lock"), lease=lease)["key"]
        self.call("lock/unlock", key=lock)
        self.call("lease/revoke", ID=lease)
        self.send("PUT", "/rest", "three")
        self.assertEqual(self.raw("list", "/").split(), ["/old", "/rest"])

        # etcd's clients and kubeadm recognize a learner by these responses.
        self.assertTrue(self.call("maintenance/status")["isLearner"])
        self.assertEqual([member.get("isLearner") for member in self.call("cluster/member/list")["members"]],
                         [None, True, True])
        self.send("GET", "/readyz/non_learner", status=503)

        self.enable()
        self.call("kv/range", key=b64("/old"), serializable=True, status=400)
        self.assertEqual(self.send("GET", "/old", user="root:root-secret"), b"before")

    @needs_etcd
    def test_grpc(self):
        self.node = self.add_replica()
        etcdctl = ("etcdctl", "--endpoints", self.node.url)
        watch = self.spawn(*etcdctl, "watch", "/key", "--rev=1")
        lease = re.search(r"lease (\w+)", self.execute(*etcdctl, "lease", "grant", "60"))[1]
        self.execute(*etcdctl, "put", "/key", "value", "--lease", lease)
        self.assertEqual([watch.line() for _ in range(3)], ["PUT", "/key", "value"])
        for consistency in "ls":
            self.assertEqual(self.execute(*etcdctl, "get", "/key", "--consistency", consistency), "/key\nvalue\n")
        self.assertIn("TTL(60)", self.execute(*etcdctl, "lease", "keep-alive", "--once", lease))
        self.assertEqual(self.execute(*etcdctl, "lock", "name", "echo", "held"), "held\n")

    def test_a_replica_that_has_not_joined_serves_no_local_read(self):
        port, peer_port = free_ports(2)
        peer = f"http://127.0.0.1:{peer_port}"
        self.node = self.start_node(port, 2, "--id=2", "--join", "--node-dir=2", f"--cluster={self.peers[0]},{peer}")
        self.send("GET", "/old?consistency=serializable", status=503)
        self.call("kv/range", key=b64("/old"), serializable=True, status=503)
        self.send("GET", "/readyz/serializable_read", status=503)
        self.ctl("-S", self.voter.socket, "member", "add", "2", peer, "--learner")
        until(lambda: self.probe(self.node, "/readyz/serializable_read") == "ok")
        self.assertEqual(self.send("GET", "/old?consistency=serializable"), b"before")

    def test_a_member_without_its_data_serves_no_local_read(self):
        old = self.start_cluster(2)[1]
        self.ctl("put", "/key", "value")
        self.node = self.restart(old, "--data-dir=empty", "--cluster-token=other")
        self.send("GET", "/key?consistency=serializable", status=503)

    def test_without_the_voters(self):
        self.node = self.add_replica(election_timeout_ms=500)
        # apid notices that the replica has caught up only while there is a leader. A v3 call makes it check.
        until(lambda: "members" in self.execute("curl", "-sS", "--noproxy", "*", "-d", "{}",
                                                f"{self.node.url}/v3/cluster/member/list"))
        events = self.open("GET", "/key?watch=true")
        self.kill(self.voter)
        self.assertIn(b"event: error", events.read())
        until(lambda: self.metric("metastore_staleness_seconds") > 0)
        self.assertEqual(self.send("GET", "/old?consistency=serializable"), b"before")
        self.assertEqual(self.raw("-e", self.node.url, "get", "/old", "--local"), "before")
        self.assertEqual(self.probe(self.node, "/readyz"), "no leader")
        self.assertEqual(self.probe(self.node, "/readyz/serializable_read"), "ok")
        self.send("GET", "/old", status=503)
        self.assertIn("no leader", self.send("POST", "/v3/kv/put", '{"key":"aw=="}', status=503, hasleader="true").decode())

        # After a restart, the replica cannot catch up, and responds as a learner of etcd does.
        self.assertEqual(self.node.stop(), 0)
        url, self.node = self.node.url, self.spawn(*self.node.args)
        self.addCleanup(self.kill, self.node)
        self.node.url = url
        until(lambda: self.execute("sh", "-c", f"curl -s --noproxy '*' {url}/readyz/non_learner; true")
              .startswith("[-]non_learner"))
        self.assertEqual(self.call("kv/range", key=b64("/old"), serializable=True)["kvs"][0]["value"], b64("before"))
        self.assertIn("not supported for learner", self.call("kv/put", key=b64("/key"), status=503)["message"])
