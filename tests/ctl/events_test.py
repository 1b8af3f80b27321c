"""Tests of the event history and of the log of slow requests.

The events of full or frozen disks and of diverged members are checked in tests/system/, by the
tests that cause those faults.
"""
import contextlib
import json
import os
import signal
import time
import unittest

from fixture import CTL, DEAD_URL, FAILED, UNAVAILABLE, USAGE, ApiCase, b64, free_ports, suspend, until


class EventsCase(ApiCase):
    def events(self, node, *args):
        return self.json("-S", node.socket, "events", *args)[0]["events"]

    def find(self, node, **wanted):
        return [event for event in self.events(node) if wanted.items() <= event.items()]

    def wait_for(self, node, **wanted):
        try:
            until(lambda: self.find(node, **wanted))
        except AssertionError:
            self.fail(f"no event with {wanted} in {self.ctl('-S', node.socket, 'events')}")
        return self.find(node, **wanted)[-1]

    def wait_until_saved(self, node, *args):
        """Returns the node's events once a background thread has written them to its directory."""
        events, directory = self.events(node, *args), os.path.dirname(node.socket)
        until(lambda: os.path.exists(f"{directory}/events") and
              self.json("events", directory, *args)[0]["events"][:len(events)] == events)
        return events

    def kill_worker(self, node, name, number=signal.SIGKILL):
        pid = self.worker(node, name)
        os.kill(pid, number)
        until(lambda: not os.path.exists(f"/proc/{pid}"))

    @contextlib.contextmanager
    def suspended(self, node, name):
        pid = self.worker(node, name)
        suspend(pid)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)


class Elections(EventsCase):
    def start(self, *options):
        self.nodes = self.start_cluster(3, "--liveness-deadline=10m", "--election-timeout=1000", *options)
        self.ctl("put", "/a", "1")

    def leader(self):
        """Returns the leader's id, the leader and the followers, once all members agree on the leader and the term."""
        leaders = set()

        def agree():
            leaders.clear()
            states = [self.local_status(node)["node"] for node in self.nodes]
            leaders.update(state["leader"] for state in states)
            return len(leaders) == 1 and 0 not in leaders and len({state["term"] for state in states}) == 1
        until(agree)
        number = leaders.pop()
        return number, self.nodes[number - 1], self.nodes[:number - 1] + self.nodes[number:]

    def expect(self, nodes, cause, previous):
        events = [self.wait_for(node, kind="election", cause=cause) for node in nodes]
        for event in events:
            self.assertIn(f"the previous leader, member {previous},", event["message"])
        return events

    def test_every_member_knows_the_cause(self):
        # The election must end before the followers close their connections to a silent leader, which is another cause.
        self.start("--election-timeout=400")
        old, leader, followers = self.leader()
        self.ctl("-S", leader.socket, "leader", "transfer")
        new, _, _ = self.leader()
        self.assertEqual([event["member"] for event in self.expect(self.nodes, "transfer_operator", old)], [new] * 3)

        old, leader, followers = self.leader()
        self.kill_worker(leader, "raftd")
        self.expect([leader], "raftd_restart", old)

        old, leader, followers = self.leader()
        for each in followers:  # The next leader reports the cause over its connection to the restarted raftd.
            self.ctl("get", "/a", "--endpoints", each.url)
        with self.suspended(leader, "raftd"):
            for event in self.expect(followers, "election_timeout", old):
                self.assertGreaterEqual(event["duration_ms"], 200)
                self.assertIn(f"silent for {event['duration_ms']} ms", event["message"])
        self.expect([leader], "election_timeout", old)

        old, leader, followers = self.leader()
        with self.suspended(leader, "storaged"):
            self.spawn("curl", "--noproxy", "*", "-XPUT", f"{leader.url}/b")
            self.expect(self.nodes, "transfer_disk_stalled", old)

        old, leader, followers = self.leader()
        leader.stop()
        self.expect(followers, "transfer_shutdown", old)
        self.nodes[old - 1] = self.restart(leader)

        old, leader, followers = self.leader()
        self.kill(leader)
        self.expect(followers, "leader_down", old)
        self.expect([self.restart(leader)], "leader_down", old)

    def test_history_is_merged_and_readable_without_a_quorum(self):
        self.start()
        self.node = self.nodes[0]
        self.enable()
        merged = self.json("events", "--user=root:root-secret")[0]
        self.assertEqual(({event["node"] for event in merged["events"]}, merged["unreachable"]), ({1, 2, 3}, []))
        times = [event["time_ms"] for event in merged["events"]]
        self.assertEqual(times, sorted(times))
        newest = self.json("events", "--user=root:root-secret", "--kind=node", "--limit=2")[0]
        self.assertEqual((newest["events"], newest["more"]),
                         ([event for event in merged["events"] if event["kind"] == "node"][1:], True))

        old, leader, followers = self.leader()
        self.kill(followers[0])
        self.kill(followers[1])
        self.expect([leader], "no_quorum", old)
        alone = self.json("events", "--user=root:root-secret", f"--endpoints={leader.url},{followers[0].url},{leader.url}")[0]
        self.assertIn(f"warning: cannot get the events of http://{followers[0].url}", self.stderr)
        self.assertEqual([row["endpoint"] for row in alone["unreachable"]], [f"http://{followers[0].url}"])
        # On a busy machine, events about delays can be added at any time.
        remote, local = ([event for event in events if event["kind"] not in ("slow", "slow_fsync")]
                         for events in (alone["events"], self.events(leader)))
        self.assertEqual(remote, local)

        self.node = leader
        self.call("admin/events", status=400)
        self.ctl("events", f"--endpoints={leader.url}", status=FAILED)
        self.assertIn("requires authentication", self.stderr)
        self.ctl("events", f"--endpoints={DEAD_URL},{followers[0].url}", status=UNAVAILABLE)

    def test_membership_changes_are_recorded_once(self):
        self.start()
        old, leader, followers = self.leader()
        port, = free_ports(1)
        self.ctl("-S", leader.socket, "member", "add", "4", "http://127.0.0.1:1", "--learner")
        self.ctl("-S", leader.socket, "member", "update", "4", f"http://127.0.0.1:{port}")
        self.ctl("-S", leader.socket, "member", "remove", "4")
        self.wait_for(followers[0], cause="removed")
        self.wait_until_saved(followers[0], "--kind=membership")
        follower = self.restart(followers[0])
        self.ctl("put", "/a", "2", f"--endpoints={follower.url}")
        self.assertEqual([(event["cause"], event["member"]) for event in self.events(follower, "--kind=membership")],
                         [("added", 4), ("updated", 4), ("removed", 4)])

        self.nodes[self.nodes.index(followers[0])] = follower
        old, leader, followers = self.leader()
        until(lambda: self.local_status(leader)["health"]["state"] == "healthy")
        self.ctl("-S", leader.socket, "member", "remove", str(old))
        self.expect(followers, "transfer_removal", old)


class OneNode(EventsCase):
    def setUp(self):
        super().setUp()
        self.node, = self.start_cluster(1)
        self.node_dir = os.path.dirname(self.node.socket)

    def test_worker_exits(self):
        self.kill_worker(self.node, "apid", signal.SIGSEGV)
        self.assertIn("signal 11 (SIGSEGV)", self.wait_for(self.node, cause="crashed", worker="apid")["message"])
        self.admin("restart", "storaged")
        self.wait_for(self.node, cause="restarted", worker="storaged", severity="info")
        for _ in range(8):
            self.kill_worker(self.node, "raftd")
        self.assertEqual([event["count"] for event in self.find(self.node, cause="killed")], [1, 1, 1, 1, 4])
        self.assertRegex(self.admin("events"), r"raftd .* signal 9 \(SIGKILL\) \(4 similar events until 2")

    def test_a_hung_worker(self):
        self.node = self.restart(self.node, "--liveness-deadline=2s")
        suspend(self.worker(self.node, "apid"))
        self.wait_for(self.node, cause="hung", worker="apid")

    def test_history_survives_restarts_and_corruption(self):
        self.wait_until_users_are_supported()
        for action in "ACTIVATE", "DEACTIVATE":
            self.call("maintenance/alarm", action=action, memberID=1, alarm="NOSPACE")
        self.wait_for(self.node, cause="nospace_cleared")
        # The events of a slow disk are left out, because later ones are merged into them.
        kinds = "--kind=node,election,cluster_version,alarm"
        before = self.wait_until_saved(self.node, kinds)
        self.node = self.restart(self.node)
        self.kill_worker(self.node, "storaged", signal.SIGSEGV)
        self.ctl("put", "/a", "1")
        self.assertEqual(self.events(self.node, kinds)[:len(before)], before)
        self.assertEqual([event["cause"] for event in self.events(self.node, "--kind=alarm,cluster_version,node")],
                         ["started", "raised", "nospace_raised", "nospace_cleared", "started_after_crash"])

        self.node.stop()
        self.admin("events", status=FAILED)
        self.assertIn("metastorectl events DIR", self.stderr)
        self.assertIn("is stopping: SIGTERM", self.ctl("events", os.path.dirname(self.node_dir)))
        self.assertNotIn("events", self.ctl("check", self.node_dir).replace(self.node_dir, ""))
        with open(f"{self.node_dir}/events", "r+b") as file:
            file.write(b"torn")
        self.node = self.restart(self.node)
        self.assertEqual(self.events(self.node, kinds)[:len(before) - 1], before[1:])
        self.assertIn("the previous stop was clean", self.events(self.node, "--kind=node")[-1]["message"])

        self.node.stop()
        os.remove(f"{self.node_dir}/events")
        os.mkfifo(f"{self.node_dir}/events")
        self.node = self.restart(self.node)
        self.ctl("put", "/a", "2")
        self.assertEqual([event["cause"] for event in self.events(self.node, "--kind=node,alarm")], ["started"])

    def test_membership_requests_name_the_client_for_root_only(self):
        self.enable()
        self.call("auth/user/add", "root:root-secret", name="app", password="secret")
        first, second = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        for number, source in ("4", f"--socket={self.node.socket}"), ("5", "--user=root:root-secret"):
            self.ctl(source, "member", "add", number, first, "--learner")
            self.ctl(source, "member", "update", number, second)
            self.ctl(source, "member", "remove", number)
        local, remote = f"client uid {os.getuid()} on the admin socket", "client root@127.0.0.1"
        self.assertEqual([event["message"] for event in self.events(self.node, "--kind=request")], [
            f"{local} asked to add member 4 as a learner; the new peer URL is {first}",
            f"{local} asked to move member 4; the new peer URL is {second}",
            f"{local} asked to remove member 4",
            f"{remote} asked to add member 5 as a learner; the new peer URL is {first}",
            f"{remote} asked to move member 5; the new peer URL is {second}",
            f"{remote} asked to remove member 5"])
        self.call("admin/events", "app:secret", status=403, kinds=["request"])
        self.assertNotIn("request", [event["kind"] for event in self.call("admin/events", "app:secret")["events"]])

    def test_filters(self):
        self.wait_for(self.node, kind="cluster_version")
        first, = self.events(self.node, "--kind=node")
        for source in ["-S", self.node.socket], []:
            self.assertEqual(self.json(*source, "events", "--since=1h", "--kind=node", "--until",
                                       first["time"].replace("T", " "))[0]["events"], [first])
            self.assertEqual(self.json(*source, "events", "--until=1h")[0]["events"], [])
            for bad in "--kind=nope", "--since=yesterday", "--limit=0":
                self.ctl(*source, "events", bad, status=USAGE)
        self.ctl("events", "-S", self.node.socket, self.node_dir, status=USAGE)
        self.ctl("events", self.dir, status=FAILED)
        response = self.call("admin/events", kinds=["node", "election"], limit=1)
        self.assertEqual(([event["cause"] for event in response["events"]], response["more"]), (["bootstrap"], True))
        self.call("admin/events", status=400, kinds=["nope"])


class SlowRequests(EventsCase):
    def start(self, size, *options, is_default_level=False):
        self.config = f"{self.dir}/node.ini"
        self.set_threshold(100)
        nodes = self.start_cluster(size, f"--config={self.config}", "--liveness-deadline=10m", "--log-format=json",
                                   *([] if is_default_level else ["--log-level=debug"]), *options,
                                   each=[[f"--log-file={self.dir}/{number}.log"] for number in range(size)])
        self.node = nodes[0]
        self.ctl("list", f"--endpoints={self.node.url}")  # Unlike a write, a read is retried after a timeout.
        return nodes

    def set_threshold(self, milliseconds):
        with open(self.config, "w") as file:
            file.write(f"slow-request-threshold = {milliseconds}\n")

    def lines(self, key=None):
        with open(f"{self.dir}/0.log") as log:
            lines = [json.loads(line) for line in log if '"slow request"' in line and line.endswith("\n")]
        return [line for line in lines if key in (None, line.get("key"))]

    def line(self, key):
        until(lambda: self.lines(key))
        line, = self.lines(key)
        stages = [value for name, value in line.items() if name.endswith("_ms") and name != "total_ms"]
        self.assertLessEqual(line["total_ms"] - sum(stages), len(stages))
        self.assertRegex(line["client"], r"^127\.0\.0\.1:\d+$")
        return line

    def begin(self, *request):
        connection = self.connect()
        connection.request(*request)
        return connection

    def outlast_threshold(self, pending):
        """Waits until the requests have arrived, and then until the threshold has passed."""
        until(lambda: self.metric("metastore_http_requests_in_flight") >= pending)
        time.sleep(0.15)

    def test_writes_through_every_api(self):
        self.start(1)
        self.ctl("put", "/ready", "1")
        watch = self.begin("GET", "/watched?watch")
        with self.suspended(self.node, "storaged"):
            rest = self.begin("PUT", "/%00%0A" + "k" * 200, "secret-value")
            gateway = self.begin("POST", "/v3/kv/put", json.dumps({"key": b64("/json"), "value": b64("secret-value")}))
            grpc, gone = (self.spawn(CTL, "put", key, "secret-value") for key in ("/grpc", "/gone"))
            self.outlast_threshold(4)
            gone.kill()
            self.assertEqual(self.line("/gone")["outcome"], "canceled")
        self.assertEqual((rest.getresponse().status, gateway.getresponse().status, grpc.status()), (204, 200, 0))
        watch.close()
        for api, key in ("rest", "/%00%0A" + "k" * 125 + "..."), ("json", "/json"), ("grpc", "/grpc"):
            line = self.line(key)
            self.assertEqual((line["api"], line["outcome"], line["slowest"]), (api, "ok", "replication"))
            self.assertLessEqual({"apid_ms", "replication_ms", "apply_ms", "response_ms"}, line.keys())
        self.assertEqual(self.lines("/watched"), [])
        self.assertNotIn("secret-value", str(self.lines()))

    def test_the_default_level_names_no_key(self):
        self.start(1, is_default_level=True)
        with self.suspended(self.node, "storaged"):
            pending = self.begin("POST", "/v3/kv/deleterange",
                                 json.dumps({"key": b64("/hidden"), "range_end": b64("/hidden0")}))
            self.outlast_threshold(1)
        self.assertEqual(pending.getresponse().status, 200)
        until(lambda: "DeleteRange" in str(self.lines()))
        with open(f"{self.dir}/0.log") as log:
            self.assertNotIn("hidden", log.read())

    def test_timeouts_rate_limit_and_reload(self):
        self.start(1, "--request-timeout=300")
        with self.suspended(self.node, "raftd"):
            count = self.metric("metastore_slow_requests_total")
            for connection in [self.begin("PUT", "/flood", "v") for _ in range(60)]:
                self.assertGreaterEqual(connection.getresponse().status, 500)
            self.assertEqual(self.metric("metastore_slow_requests_total"), count + 60)
            self.assertEqual({line["outcome"] for line in self.lines("/flood")}, {"timeout"})
            self.assertLess(len(self.lines("/flood")), 30)
        self.set_threshold(0)
        self.admin("reload")
        count = self.metric("metastore_slow_requests_total")
        with self.suspended(self.node, "raftd"):
            self.assertGreaterEqual(self.begin("PUT", "/quiet", "v").getresponse().status, 500)
        self.assertEqual(self.metric("metastore_slow_requests_total"), count)

    def check_stages_of_reads(self, storage):
        nodes = self.start(3, "--election-timeout=2000", f"--storage={storage}")
        until(lambda: self.status()["health"]["state"] == "healthy")
        if self.status()["node"]["leader"] == 1:
            self.admin("leader", "transfer")
        self.ctl("put", "/ready", "2", f"--endpoints={self.node.url}")
        with self.suspended(self.node, "raftd"):
            read = self.begin("GET", "/index")
            self.outlast_threshold(1)
        self.assertEqual(read.getresponse().status, 404)
        self.assertEqual(self.line("/index")["slowest"], "read_index")
        with self.suspended(self.node, "storaged"):
            self.ctl("put", "/behind", "1", f"--endpoints={nodes[1].url}")
            read = self.begin("GET", "/behind")
            self.outlast_threshold(1)
        self.assertEqual(read.getresponse().status, 200)
        line = self.line("/behind")
        self.assertEqual((line["operation"], line["slowest"]), ("Range", "apply_wait"))
        self.assertLessEqual({"read_index_ms", "execution_ms"}, line.keys())

    def test_stages_of_reads(self):
        self.check_stages_of_reads("memory")

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")
    def test_stages_of_reads_with_rocksdb(self):
        self.check_stages_of_reads("rocksdb")
