"""Tests of which requests wait for a leader, and of how the wait ends."""
import json
import os
import select
import signal

from fixture import STORAGES, UNAVAILABLE, ApiCase, b64, suspend, until

TIMED_OUT, NO_LEADER = "etcdserver: request timed out", "etcdserver: no leader"
PUT = {"key": b64("/key"), "value": b64("new")}
LOCK_READS = 1  # While there are lock calls, a read of the next events is pending too.
RENEWAL_FALLBACKS = 1  # From cluster version 3 on, a delayed renewal is also proposed as a command.


class NoLeader(ApiCase):
    """self.node, which receives the requests, loses its leader because the other two members are suspended."""

    def start(self, request_timeout="50s", *options):
        self.node, *self.others = self.start_cluster(3, "--liveness-deadline=10m",
                                                     f"--request-timeout={request_timeout}", *options)
        self.ctl("put", "/key", "old")

    def lose_leader(self):
        self.suspended = [self.worker(node, "raftd") for node in self.others]
        for pid in self.suspended:
            suspend(pid)
        self.addCleanup(self.resume)
        until(lambda: self.status()["node"].get("outage") == "no_leader")

    def resume(self):
        while self.suspended:
            os.kill(self.suspended.pop(), signal.SIGCONT)

    def begin(self, path, request, **headers):
        connection = self.connect()
        connection.request("POST", "/v3/" + path, json.dumps(request), headers)
        return connection

    def begin_grpc(self, method, message, *headers):
        """Returns a process that prints the response's headers and trailers."""
        process = self.spawn("curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@-", "-D-",
                             "-o/dev/null", "-Hcontent-type: application/grpc", *(f"-H{each}" for each in headers),
                             f"{self.node.url}/etcdserverpb.{method}")
        process.stdin.write(len(message).to_bytes(5, "big") + message)
        process.stdin.close()
        return process

    def wait_for_pending(self, count):
        until(lambda: self.metric("metastore_http_requests_in_flight") == count, f"{count} pending requests")

    def assert_waiting(self, connections, count):
        self.wait_for_pending(count)
        # raftd handles requests in order, so it has seen the earlier ones when it rejects these.
        for method in "PUT", "GET":
            self.send(method, "/key", status=503)
        self.assertEqual(select.select([each.sock for each in connections], [], [], 0)[0], [])
        self.wait_for_pending(count)

    def result(self, connection):
        response = connection.getresponse()
        body = json.load(response)
        self.assertEqual(response.status, 200, body)
        return body

    def test_calls_complete_once_when_a_leader_appears(self):
        for storage in STORAGES:
            self.start("50s", *storage)
            for lease in 1, 2, 3:
                self.call("lease/grant", ID=lease, TTL=600)
            self.wait_for_cluster_version(3, self.node.socket)
            self.lose_leader()
            calls = {
                "kv/put": PUT,
                "kv/range": {"key": b64("/key")},
                "kv/txn": {"success": [{"request_put": {"key": b64("/txn")}}]},
                "kv/deleterange": {"key": b64("/absent")},
                "lease/grant": {"ID": 4, "TTL": 600},
                "lease/revoke": {"ID": 2},
                "lease/keepalive": {"ID": 1},
                "lease/timetolive": {"ID": 1},
                "lease/leases": {},
                "lock/lock": {"name": b64("lock"), "lease": 1},
                "election/campaign": {"name": b64("election"), "lease": 3},
                "maintenance/alarm": {},
                "auth/status": {},
                "auth/role/list": {},
                "cluster/member/list": {"linearizable": True},
                "cluster/member/add": {"peerURLs": ["http://127.0.0.1:1"], "isLearner": True},
            }
            waiting = {path: self.begin(path, request) for path, request in calls.items()}
            streams = [self.begin_grpc(method, b"\n\x05/grpc", "grpc-timeout: 1M")
                       for method in ("KV/Put", "KV/Range", "KV/RangeStream")]
            self.assert_waiting(waiting.values(), len(waiting) + len(streams) + LOCK_READS + RENEWAL_FALLBACKS)
            self.resume()
            results = {path: self.result(connection) for path, connection in waiting.items()}
            self.assertEqual(results["lease/keepalive"]["result"]["TTL"], "600")
            for process in streams:
                self.assertIn(b"grpc-status: 0", process.stdout.read())
            versions = [self.call("kv/range", key=b64(key))["kvs"][0]["version"] for key in ("/key", "/txn", "/grpc")]
            self.assertEqual(versions, ["2", "1", "1"])

    def test_the_wait_ends_with_the_errors_of_etcd_and_without_effect(self):
        self.start("1s")
        self.lose_leader()
        errors = [("kv/put", PUT, TIMED_OUT), ("kv/range", PUT, TIMED_OUT),
                  ("lock/lock", {"name": b64("lock"), "lease": 1}, TIMED_OUT),
                  ("cluster/member/remove", {"ID": 2}, TIMED_OUT),
                  ("lease/keepalive", {"ID": 1}, NO_LEADER), ("lease/timetolive", {"ID": 1}, NO_LEADER)]
        for connection, error in [(self.begin(path, request), error) for path, request, error in errors]:
            response = connection.getresponse()
            self.assertEqual(response.status, 503)
            self.assertIn(error, response.read().decode())
        for timeout, status in ("300m", 4), ("1M", 14):
            self.assertIn(b"grpc-status: %d\r" % status,
                          self.begin_grpc("KV/Put", b"\n\x04/key", f"grpc-timeout: {timeout}").stdout.read())
        self.wait_for_pending(0)
        self.resume()
        self.ctl("-e", self.node.url, "put", "/later", "x")
        self.assertEqual((self.raw("get", "/key"), len(self.status()["members"])), ("old", 3))

    def test_other_clients_do_not_wait(self):
        self.start("10m")
        self.lose_leader()
        for header, value in ("hasleader", "true"), ("Grpc-Metadata-Hasleader", "true"), ("hasleader", "if-needed"):
            for path in "kv/put", "kv/range", "lease/keepalive", "cluster/member/remove":
                self.assertIn(NO_LEADER, self.begin(path, PUT, **{header: value}).getresponse().read().decode())
        self.result(self.begin("kv/range", PUT | {"serializable": True}, hasleader="if-needed"))
        self.ctl("-e", self.node.url, "--timeout=1", "put", "/key", "new", status=UNAVAILABLE)
        self.assertIn("no leader", self.stderr)

    def test_a_write_is_dropped_when_its_client_leaves(self):
        self.start()
        self.lose_leader()
        connection = self.begin("kv/put", PUT)
        self.assert_waiting([connection], 1)
        connection.close()
        self.wait_for_pending(0)
        self.resume()
        self.call("kv/put", key=b64("/later"))
        self.assertEqual(self.raw("get", "/key"), "old")

    def test_a_shutdown_ends_the_wait(self):
        self.start("10m")
        self.lose_leader()
        waiting = [self.begin(path, PUT | {"name": b64("lock"), "lease": 1})
                   for path in ("kv/put", "kv/range", "lock/lock")]
        self.assert_waiting(waiting, len(waiting) + LOCK_READS)
        self.node.terminate()
        self.assertEqual([json.load(connection.getresponse())["message"] for connection in waiting],
                         [NO_LEADER, NO_LEADER, "etcdserver: server stopped"])
        self.assertEqual(self.node.status(), 0)

    def test_a_login_waits(self):
        self.start()
        self.enable()
        self.lose_leader()
        login = self.begin("auth/authenticate", {"name": "root", "password": "root-secret"})
        until(lambda: select.select([login.sock], [], [], 0)[0] or self.metric("metastore_http_requests_in_flight"))
        self.resume()
        self.result(self.begin("kv/put", PUT, Authorization=self.result(login)["token"]))
