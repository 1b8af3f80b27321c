"""Tests of member names, --initial-cluster, --node-dir and --force-new-cluster."""
import json
import os
import shutil
import socket
import unittest
import urllib.error
import urllib.request

from fixture import CTL, FAILED, TIMEOUT_S, USAGE, Case, free_ports, until

DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Members(Case):
    def setUp(self):
        super().setUp()
        ports = free_ports(8)
        self.port = dict(zip("abcd", ports[:4]))
        self.peer = {name: f"http://127.0.0.1:{port}" for name, port in zip("abcd", ports[4:])}

    def listing(self, names):
        return "--initial-cluster=" + ",".join(f"{name}={self.peer[name]}" for name in names)

    def command(self, name, *options):
        return self.node_command(f"--name={name}", f"--node-dir={name}", f"--port={self.port[name]}",
                                 "--request-timeout=30s", *options)

    def start(self, name, *options):
        return self.start_server(*self.command(name, *options))

    def fails(self, text, name, *options, status=FAILED):
        self.execute(*self.command(name, *options), status=status)
        self.assertIn(text, self.stderr)

    def join_fails(self, text, name, *options):
        """Tries again while the cluster is too slow to respond within the short timeout."""
        timeouts = iter(100 * 2**step for step in range(10))
        until(lambda: self.execute(*self.command(name, *options, f"--request-timeout={next(timeouts)}"), status=FAILED)
              or text in self.stderr)

    def call(self, name, path, **request):
        url = f"http://127.0.0.1:{self.port[name]}/v3/{path}"
        try:
            with DIRECT.open(url, json.dumps(request).encode(), TIMEOUT_S) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            return json.load(error)

    def on(self, name, *args):
        return self.raw(f"--endpoints=127.0.0.1:{self.port[name]}", *args)

    def members(self, name):
        return self.call(name, "cluster/member/list").get("members", [])

    def wait_for_names(self, name, expected):
        until(lambda: sorted(member.get("name", "") for member in self.members(name)) == sorted(expected))

    def header(self, name):
        self.on(name, "put", "probe", "x")
        # The member has applied the put. A serializable read succeeds even if it has lost its leader since then.
        response = self.call(name, "kv/range", key="AA==", serializable=True)
        return {field: int(value) for field, value in response["header"].items()}

    def add(self, name, via, **request):
        self.header(via)
        return self.call(via, "cluster/member/add", peerURLs=[self.peer[name]], **request)

    def test_bootstrap_in_any_order_and_restart_with_stale_options(self):
        second = self.peer["d"].replace("127.0.0.1", "localhost")
        extra = f",b={second}"
        os.makedirs(f"{self.dir}/a/lost+found")
        first = self.start("a", self.listing("abc") + extra, "--cluster-token=one")
        self.start("b", self.listing("cba") + extra, "--cluster-token=one",
                   f"--advertise-peer-urls={self.peer['d']},{self.peer['b']}", f"--listen-peer-urls={self.peer['b']}")
        self.wait_for_names("a", ["a", "b", ""])
        members = {member.get("name"): member for member in self.members("a")}
        self.assertNotIn("clientURLs", members[None])
        self.assertEqual(members["b"]["peerURLs"], [self.peer["b"], second])
        self.assertIn("(unstarted)", self.ctl("-S", "a", "member", "list"))
        before = self.header("a")

        self.start("c", self.listing("bca") + extra, "--cluster-token=one")
        self.wait_for_names("c", "abc")
        self.kill(first)
        self.start("a", "--initial-cluster=nonsense", "--join", "--cluster-token=two")
        after = self.header("a")
        self.assertEqual((after["cluster_id"], after["member_id"]), (before["cluster_id"], before["member_id"]))
        self.assertNotIn("restart", self.ctl("reload", ETCD_DATA_DIR="a"))

    def test_the_token_changes_the_cluster_id(self):
        ids = set()
        for token in "one", "two":
            node = self.start("a", self.listing("a"), f"--cluster-token={token}")
            ids.add(self.header("a")["cluster_id"])
            self.kill(node)
            shutil.rmtree(f"{self.dir}/a")
        self.assertEqual(len(ids), 2)

    def test_invalid_options_write_nothing(self):
        self.fails("no member named a", "a", self.listing("bc"), status=USAGE)
        self.fails("use the same URLs", "a", self.listing("ab"), f"--advertise-peer-urls={self.peer['b']}", status=USAGE)
        self.fails("must also list the existing members", "a", self.listing("a"), "--join", status=USAGE)
        self.fails("cannot be used with --id", "a", self.listing("a"), "--id=1", status=USAGE)
        self.assertEqual(os.listdir(self.dir), [])

    def test_a_joining_member_finds_its_id(self):
        with open(os.open(f"{self.dir}/key", os.O_CREAT | os.O_WRONLY, 0o600), "wb") as key:
            key.write(os.urandom(32))
        # Membership changes fail without a leader, and a cluster of two loses its leader if either member stalls.
        options = ("--cluster-key-file=key", "--election-timeout=1000")
        join = (self.listing("ab"), "--join", *options)
        self.join_fails("no other member in --initial-cluster responded", "b", *join)
        self.start("a", self.listing("a"), *options, "--max-learners=2")
        self.header("a")
        self.join_fails("no member of the cluster has the peer URL", "b", *join)
        self.ctl("-S", "a", "member", "add", "90", self.peer["c"], "--learner")
        added = self.add("b", "a", isLearner=True)["member"]["ID"]
        updated = self.call("a", "cluster/member/update", ID=added, peerURLs=[self.peer["b"]])["members"]
        self.assertEqual([member.get("isLearner") for member in updated if member["ID"] == added], [True])
        self.assertIn("too many learner", self.add("d", "a", isLearner=True)["message"])
        self.wait_for_names("a", ["a", "", ""])

        node = self.start("b", *join)
        self.assertEqual(str(self.local_status("b")["node"]["id"]), added)
        self.ctl("-S", "a", "member", "remove", "90")
        self.wait_for_names("a", "ab")
        self.kill(node)
        node = self.start("b", self.listing("b"), *options)
        until(lambda: "members" in self.call("a", "cluster/member/promote", ID=added))
        for unknown in (0, 92, 2**64 - 1):
            for path in ("cluster/member/promote", "cluster/member/remove"):
                self.assertEqual(self.call("a", path, ID=str(unknown))["error"], "etcdserver: member not found")
        self.assertEqual(self.header("b")["member_id"], int(added))
        self.join_fails("has already been bootstrapped", "b", *join, "--node-dir=empty", f"--port={self.port['d']}",
                        f"--listen-peer-urls={self.peer['d']}")
        self.ctl("-S", "a", "member", "remove", added)
        self.assertEqual(node.status(), 0)

    def test_errors_of_changes_that_would_lose_the_quorum(self):
        def error(path, **request):
            return self.call("a", "cluster/member/" + path, **request).get("message", "")

        def start(name):
            return self.start(name, self.listing("abc"), "--election-timeout=1000")

        start("a"), start("b")
        self.wait_for_names("a", ["a", "b", ""])
        changes = [("remove", {"ID": self.header("b")["member_id"]}), ("add", {"peerURLs": [self.peer["d"]]})]
        for path, request in changes:
            self.assertIn("not enough started members", error(path, **request))
        third = start("c")
        self.wait_for_names("a", "abc")
        self.kill(third)
        until(lambda: all(self.local_status(name)["health"]["members_unreachable"] == 1 for name in "ab"))
        for path, request in changes:
            self.assertEqual(error(path, **request), "etcdserver: unhealthy cluster")

    def test_restore_with_the_options_of_etcdutl(self):
        node = self.start("c", self.listing("c"))
        self.on("c", "put", "key", "value")
        self.ctl("-S", "c", "backup", "file")
        self.kill(node)
        os.makedirs(f"{self.dir}/a/lost+found")
        for name, order in ("a", "ab"), ("b", "ba"):
            self.ctl("restore", "file", f"--data-dir={name}", f"--name={name}", self.listing(order),
                     "--initial-cluster-token=new", f"--initial-advertise-peer-urls={self.peer[name]}")
            self.assertNotIn("not a metastore file", self.ctl("check", name))
            self.start(name, self.listing(name))
        self.assertEqual(self.on("b", "get", "key"), "value")
        self.wait_for_names("a", "ab")
        self.ctl("restore", "file", "--data-dir=a", "--name=a", status=FAILED)

        self.ctl("restore", "file", "--data-dir=d")
        self.fails("/d/1 already holds a node's data", "d", self.listing("d"))
        self.start("d", self.listing("d"), "--node-dir=d/1")
        self.assertEqual(self.on("d", "get", "key"), "value")

    def test_no_command_line_hides_the_data_of_another(self):
        own = "--cluster=" + self.peer["a"]
        numbered, named = ["--data-dir=d", own], ["--data-dir=d", "--name=a", self.listing("a")]
        node = self.start_server(*self.node_command(f"--port={self.port['a']}", *numbered))
        self.ctl("-S", "d", "backup", "file")
        self.kill(node)

        def is_rejected(*command):
            before = sorted(os.listdir(f"{self.dir}/d"))
            self.execute(*command, status=FAILED)
            self.assertIn("already holds a node's data; use it with --node-dir", self.stderr)
            self.assertEqual(sorted(os.listdir(f"{self.dir}/d")), before)

        for options in named, ["--node-dir=d", own]:
            is_rejected(*self.node_command(*options))
            is_rejected(CTL, "restore", "file", *options)
        # The data is in d, in d/member, and in d/2.
        for options in (["--node-dir=d"], named, ["--data-dir=d", "--id=2", f"{own},{self.peer['b']}"]):
            shutil.rmtree(f"{self.dir}/d")
            self.ctl("restore", "file", *options)
            is_rejected(*self.node_command(*numbered))
            is_rejected(CTL, "restore", "file", *numbered)

    def force_new_cluster(self, *options):
        force = (self.listing("ab"), "--force-new-cluster", *options)
        nodes = [self.start(name, self.listing("ab"), *options) for name in "ab"]
        self.on("b", "put", "key", "value")
        before = self.header("b")
        for node in nodes:
            self.kill(node)

        survivor = self.start("b", *force)
        self.start("a", *options)
        after = self.header("b")
        self.assertEqual(self.on("b", "get", "key"), "value")
        self.assertNotEqual(after["cluster_id"], before["cluster_id"])
        self.assertGreater(after["revision"], before["revision"] + 10**9)
        self.wait_for_names("b", "b")

        self.add("c", "b")
        self.start("c", self.listing("bc"), "--join", *options)
        self.wait_for_names("b", "bc")
        self.kill(survivor)
        self.start("b", *force)
        self.assertEqual(self.header("b")["cluster_id"], after["cluster_id"])
        self.assertEqual(self.on("c", "get", "key"), "value")

    def test_force_new_cluster(self):
        self.force_new_cluster("--wal-dir=logs")
        names = sorted(os.listdir(f"{self.dir}/logs"))
        self.assertEqual(len(names), 6)
        self.assertEqual(names[1::2], [f"{log}.owner" for log in names[::2]])

    def test_a_forced_cluster_does_not_reuse_the_state_in_memory(self):
        node = self.start("a", self.listing("a"))
        before = self.header("a")
        self.kill(node)
        self.start("a", "--force-new-cluster", "--log-file=log")
        self.assertNotEqual(self.header("a")["cluster_id"], before["cluster_id"])
        with open(f"{self.dir}/log", encoding="utf-8") as log:
            self.assertIn("engine=rebuilt", log.read())

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")
    def test_force_new_cluster_on_rocksdb(self):
        self.force_new_cluster("--storage=rocksdb", "--raft-log=rocksdb")

    def test_an_interrupted_force_is_completed_and_the_option_works_again(self):
        node = self.start("a", self.listing("a"), "--force-new-cluster")
        self.on("a", "put", "key", "value")
        first = self.header("a")["cluster_id"]
        self.assertEqual(node.stop(), 0)

        # The new snapshot has been moved into place, but the new log has not.
        self.ctl("restore", "a", "--node-dir=new", f"--initial-advertise-peer-urls={self.peer['a']}")
        shutil.rmtree(f"{self.dir}/a/snap")
        os.rename(f"{self.dir}/new/snap", f"{self.dir}/a/snap")
        os.rename(f"{self.dir}/new", f"{self.dir}/a/force-new-cluster.new")
        node = self.start("a")
        second = self.header("a")["cluster_id"]
        self.assertEqual(node.stop(), 0)
        self.start("a", "--force-new-cluster")
        self.assertEqual(len({first, second, self.header("a")["cluster_id"]}), 3)
        self.assertEqual(self.on("a", "get", "key"), "value")

    def test_only_the_options_can_name_a_unix_socket(self):
        self.peer["a"] = f"unix://{self.dir}/own"
        for _ in range(2):
            self.assertEqual(self.start("a", self.listing("a")).stop(), 0)
        os.remove(f"{self.dir}/a/members.copy")
        with open(f"{self.dir}/a/members", "r+", encoding="utf-8") as file:
            text = file.read().replace("/own", "/planted")
            file.seek(0)
            file.write(text)
        for options in ((), (f"--listen-peer-urls={self.peer['b']}",)):
            self.fails("names a Unix-domain socket that is not in the options", "a", *options)
        self.assertEqual(self.start("a", self.listing("a")).stop(), 0)
        self.start("a", f"--advertise-peer-urls={self.peer['a']}")
        self.assertFalse(os.path.exists(f"{self.dir}/planted"))

    def test_plaintext_peers_beyond_loopback(self):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            try:
                probe.connect(("192.0.2.1", 9))  # This selects a local address, and sends nothing.
            except OSError:
                self.skipTest("this machine has only loopback addresses")
            self.peer = {name: url.replace("127.0.0.1", probe.getsockname()[0]) for name, url in self.peer.items()}
        self.fails("not a loopback address", "a", self.listing("a"), status=USAGE)
        self.start("a", self.listing("a"), "--peer-allow-plaintext", "--log-file=log")
        added = self.add("b", "a")["member"]["ID"]
        self.start("b", self.listing("ab"), "--join", "--peer-allow-plaintext")
        self.assertEqual(self.header("b")["member_id"], int(added))
        with open(f"{self.dir}/log", encoding="utf-8") as log:
            self.assertIn("the peer port listens beyond loopback without TLS", log.read())

    def test_a_long_path_holds_the_admin_socket(self):
        path = "long" * 30
        self.start("a", self.listing("a"), f"--node-dir={path}")
        self.assertEqual(self.json("-S", path, "status")[0]["node"]["id"], 1)
