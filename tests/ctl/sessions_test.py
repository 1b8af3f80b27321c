"""Tests of leases and lock waiters in a cluster whose leader changes or whose members fall behind."""
import base64
import contextlib
import http.client
import itertools
import json
import os
import select
import signal
import time

from fixture import TIMEOUT_S, Case, suspend, until


class Sessions(Case):
    def begin(self, node, path, request=None, **headers):
        """Sends a request without reading the response. Without `request`, the method is GET."""
        connection = http.client.HTTPConnection(node.url, timeout=TIMEOUT_S)
        self.addCleanup(connection.close)
        connection.request("POST" if request is not None else "GET", path, request and json.dumps(request), headers)
        return connection

    def attempt(self, node, method, **request):
        connection = self.begin(node, "/v3/" + method, request or {"unused": 0})
        response = json.load(connection.getresponse())
        connection.close()
        return response

    def call(self, node, method, **request):
        """Makes a call, and repeats it while the cluster is unavailable."""
        responses = []
        until(lambda: responses.append(self.attempt(node, method, **request)) or responses[-1].get("code") != 14)
        self.assertNotIn("error", responses[-1])
        return responses[-1]

    def leader(self, nodes):
        until(lambda: "leader" in self.call(nodes[0], "maintenance/status"))
        return int(self.call(nodes[0], "maintenance/status").get("leader", 1)) - 1

    def suspend(self, node, name):
        pid = self.worker(node, name)
        suspend(pid)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        return pid

    def test_a_follower_reports_the_remaining_ttl_of_the_leader(self):
        nodes = self.start_cluster(3)
        leader = self.leader(nodes)
        lease = self.call(nodes[leader], "lease/grant", TTL=600)["ID"]
        until(lambda: int(self.call(nodes[leader], "lease/timetolive", ID=lease)["TTL"]) <= 597)
        follower = nodes[leader - 1]
        os.kill(self.worker(follower, "storaged"), signal.SIGKILL)  # This restarts the follower's own timer.
        before, reported, after = (self.call(node, "lease/timetolive", ID=lease)
                                   for node in (nodes[leader], follower, nodes[leader]))
        if before["header"]["raft_term"] == after["header"]["raft_term"]:
            self.assertTrue(int(before["TTL"]) >= int(reported["TTL"]) >= int(after["TTL"]), (before, reported, after))

    def test_an_abandoned_lease_expires_despite_constant_leader_changes(self):
        nodes = self.start_cluster(3)
        lease = self.call(nodes[0], "lease/grant", TTL=1)["ID"]

        def transfer_and_check():
            leader = self.leader(nodes)
            self.attempt(nodes[leader], "maintenance/transfer-leadership", targetID=(leader + 1) % 3 + 1)
            return self.call(nodes[0], "lease/timetolive", ID=lease).get("TTL") == "-1"

        until(transfer_and_check)

    def test_a_waiter_that_requires_a_leader_is_rejected_and_withdrawn(self):
        nodes = self.start_cluster(3, "--liveness-deadline=10m")
        name = base64.b64encode(b"name").decode()
        holder, waiter = (self.call(nodes[0], "lease/grant", TTL=600)["ID"] for _ in range(2))
        key = self.call(nodes[0], "lock/lock", name=name, lease=holder)["key"]
        waiting = self.begin(nodes[0], "/v3/lock/lock", {"name": name, "lease": waiter}, hasleader="true")
        has_ended = lambda: select.select([waiting.sock], [], [], 0)[0]
        until(lambda: has_ended() or self.ctl("list", "--count", "-oraw").strip() == "2")
        suspended = [self.suspend(node, "raftd") for node in nodes[1:]]
        self.assertEqual(json.load(waiting.getresponse())["code"], 14)
        until(lambda: self.local_status(nodes[0])["node"].get("outage") == "no_leader")
        for pid in suspended:
            os.kill(pid, signal.SIGCONT)
        self.call(nodes[1], "lock/unlock", key=key)
        until(lambda: self.ctl("list") == "")

    def test_a_waiter_keeps_its_place_while_there_is_no_leader(self):
        nodes = self.start_cluster(3, "--liveness-deadline=10m", "--request-timeout=30s")
        name = base64.b64encode(b"name").decode()
        holder, waiter = (self.call(nodes[0], "lease/grant", TTL=600)["ID"] for _ in range(2))
        key = self.call(nodes[0], "lock/lock", name=name, lease=holder)["key"]
        waiting = self.begin(nodes[0], "/v3/lock/lock", {"name": name, "lease": waiter})
        until(lambda: self.ctl("list", "--count", "-oraw").strip() == "2")
        suspended = [self.suspend(node, "raftd") for node in nodes[1:]]
        until(lambda: self.local_status(nodes[0])["node"].get("outage") == "no_leader")
        for pid in suspended:
            os.kill(pid, signal.SIGCONT)
        self.call(nodes[1], "lock/unlock", key=key)
        self.assertIn("key", json.load(waiting.getresponse()))

    def test_a_watch_ends_on_a_member_that_does_not_apply(self):
        nodes = self.start_cluster(3, "--liveness-deadline=10m", "--request-timeout=1s")
        leader = self.leader(nodes)
        follower = nodes[leader - 1]
        watch = self.begin(follower, "/v3/watch", {"create_request": {"key": "aw=="}}).getresponse()
        watch.readline()
        pid = self.suspend(follower, "storaged")
        self.call(nodes[leader], "kv/put", key="aw==")
        watch.read()
        until(lambda: b"lagging" in self.begin(follower, "/readyz").getresponse().read())
        os.kill(pid, signal.SIGCONT)
        until(lambda: self.begin(follower, "/readyz").getresponse().status == 200)

    def test_a_backlog_that_all_members_share_leaves_one_of_them_ready(self):
        nodes = self.start_cluster(3, "--liveness-deadline=10m", "--request-timeout=1s", "--api-workers=4")
        scan = {"compare": [{"key": "AA==", "range_end": "AA==", "target": "MOD", "result": "GREATER"}] * 4,
                "success": [{"request_put": {"key": "aw=="}}]}
        scans_s = []
        # Adds keys until several scans in a row are slow, which takes fewer on a slow machine.
        for batch in itertools.count():
            keys = (base64.b64encode(b"%06d" % (100 * batch + i)).decode() for i in range(100))
            self.call(nodes[0], "kv/txn", success=[{"request_put": {"key": key}} for key in keys])
            if batch % 20 == 0:
                began = time.monotonic()
                self.call(nodes[0], "kv/txn", **scan)
                scans_s.append(time.monotonic() - began)
                if batch > 40 and min(scans_s[-3:]) > 0.04:
                    break
        for i in range(int(6 / min(scans_s[-3:]))):
            self.begin(nodes[i % 3], "/v3/kv/txn", scan)

        def is_lagging(node):
            with contextlib.closing(self.begin(node, "/readyz")) as connection:
                return b"lagging" in connection.getresponse().read()

        def has_passed():
            self.assertFalse(all(map(is_lagging, nodes)))
            return "error" not in self.attempt(nodes[0], "kv/put", key="aw==")

        until(has_passed)
