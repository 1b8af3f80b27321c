"""Tests that clients without credentials or roles cannot deny service. SECURITY.md states each limit.

FLOOD_CONNECTIONS and FLOOD_SECONDS set the size of test_all_attacks_at_once.
"""
import contextlib
import json
import os
import re
import socket
import ssl
import sys
import time

import flood
from fixture import STORAGES, TIMEOUT_S, ApiCase, b64, free_ports, until

MIB = 1 << 20
ROOT, NOBODY = "root:root-secret", "nobody:nobody-secret"
EVICTIONS = "metastore_http_untrusted_evictions_total"
COSTLY_BURST, COSTLY_PER_S = 200, 20
# A flood of a given size runs on an idle machine, where the default deadline must be enough.
LIVENESS = ["--liveness-deadline=2s"] * ("FLOOD_CONNECTIONS" in os.environ)


def memory_bound(connections):
    """The bound of SECURITY.md."""
    return 2 * 128 * MIB + min(connections, 4096) * 64 * 1024


class Untrusted(ApiCase):
    def start(self, *options, size=1):
        self.nodes = self.start_cluster(size, *LIVENESS, *options)
        self.node = self.nodes[0]
        self.wait_until_users_are_supported()
        self.call("auth/user/add", name="nobody", password="nobody-secret")
        self.call("auth/user/add", name="app", password="app-secret")
        self.call("auth/role/add", name="app")
        self.call("auth/role/grant", name="app", perm={"permType": "READWRITE", "key": b64("/app")})
        self.call("auth/user/grant", user="app", role="app")
        self.enable()
        self.token = self.log_in(NOBODY)
        self.apid = self.worker(self.node, "apid")

    def start_with_few_descriptors(self, *options):
        start_server = self.start_server
        self.start_server = lambda *args: start_server("prlimit", "--nofile=256", *args)
        self.start(*options)

    def log_in(self, user):
        name, password = user.split(":")
        status, body = self.request_once("POST", "/v3/auth/authenticate", json.dumps({"name": name, "password": password}))
        self.assertEqual(status, 200, body)
        return json.loads(body)["token"]

    def connect_from_another_address(self):
        connection = super().connect()
        connection.source_address = ("127.0.0.3", 0)
        return connection

    def peak_bytes(self):
        """Leaves out the mapped store and rings, which grow with the rounds that the healthy clients complete."""
        with open(f"/proc/{self.apid}/status") as file:
            kib = {name: int(value) for name, value in re.findall(r"(\w+):\s*(\d+) kB", file.read())}
        return (kib["VmHWM"] - kib["RssShmem"] - kib["RssFile"]) * 1024

    def request(self, connection, method, path, body=None, token=None):
        connection.request(method, path, body, {"Authorization": token} if token else {})
        response = connection.getresponse()
        return response.status, response.read()

    def request_once(self, *args):
        with contextlib.closing(self.connect()) as connection:
            return self.request(connection, *args)

    def post(self, connection, path, token, **fields):
        status, body = self.request(connection, "POST", "/v3/" + path, json.dumps(fields), token)
        return status, json.loads(body)

    def commit_index(self):
        return int(self.call("maintenance/status", ROOT)["raftIndex"])

    def survive(self, *attacks, connections=200, seconds=1, evicts=True, url=None):
        """Checks that old and new clients with a role, and probes, have no failed request during a flood."""
        value, token = bytes(100000), self.log_in(ROOT)
        idle, busy = self.connect(), self.connect()
        for connection in idle, busy:
            self.assertEqual(self.request(connection, "PUT", "/value", value, token)[0], 204)
        before_bytes, rounds, slowest_s = self.peak_bytes(), 0, 0
        attacker = self.spawn(sys.executable, "-B", flood.__file__, url or self.node.url, str(connections),
                              self.token, *attacks)
        self.assertEqual(attacker.line(), "ready")
        began = time.monotonic()
        while time.monotonic() < began + seconds or (evicts and self.metric(EVICTIONS) == 0):
            self.assertLess(time.monotonic(), began + seconds + TIMEOUT_S, "no connection was evicted")
            round_began = time.monotonic()
            self.assertEqual(self.request(busy, "PUT", "/value", value, token)[0], 204)
            self.assertEqual(self.request(busy, "GET", "/value", None, token), (200, value))
            slowest_s = max(slowest_s, time.monotonic() - round_began)
            self.assertEqual(self.request_once("PUT", "/app", value, self.log_in("app:app-secret"))[0], 204)
            self.assertEqual(self.request_once("GET", ["/health", "/livez", "/readyz"][rounds % 3])[0], 200)
            rounds += 1
        self.assertTrue(self.grpc_health_is_serving())
        self.assertEqual(self.worker(self.node, "apid"), self.apid)
        self.assertEqual(self.request(idle, "GET", "/value", None, token), (200, value))
        self.assertIsNone(attacker.poll())
        grown_bytes = self.peak_bytes() - before_bytes
        print(f"{attacks or 'all'}: {rounds} rounds, slowest write and read {slowest_s:.2f} s, "
              f"{self.metric(EVICTIONS)} evictions, apid grew by {grown_bytes // MIB} MiB", file=sys.stderr)
        attacker.kill()
        attacker.wait()
        if not os.environ.get("SAN"):  # a sanitizer keeps freed memory
            self.assertLess(grown_bytes, memory_bound(connections))

    def exchange(self, data, expected):
        """Sends HTTP/2 frames on a new connection, and returns whether the response contains `expected`."""
        with socket.create_connection(self.node.url.split(":"), TIMEOUT_S) as link:
            link.sendall(data)
            received = b""
            while expected not in received and (chunk := link.recv(65536)):
                received += chunk
        return expected in received

    def grpc_health_is_serving(self):
        request = flood.http2(1, "/grpc.health.v1.Health/Check", flood.message(b""), ends=True, window=65535)
        return self.exchange(request, flood.message(b"\x08\x01"))

    def test_connections(self):
        """The node has 128 descriptors for clients, which the flood exceeds on the API port and the metrics port."""
        metrics_url = f"127.0.0.1:{free_ports(1)[0]}"
        self.start_with_few_descriptors(f"--listen-metrics=http://{metrics_url}")
        # So few descriptors are reused within one grace period, which a login can exceed on a busy machine.
        self.connect = self.connect_from_another_address
        self.survive("silent", connections=300)
        self.survive("silent", "unread", connections=300, url=metrics_url)

    def test_a_slow_client_outlasts_a_flood_from_another_address(self):
        self.start_with_few_descriptors()
        token = self.log_in(ROOT)
        attacker = self.spawn(sys.executable, "-B", flood.__file__, self.node.url, "300", self.token, "silent")
        self.assertEqual(attacker.line(), "ready")
        slow = self.connect_from_another_address()
        self.assertEqual(self.request(slow, "GET", "/livez")[0], 200)
        evictions = self.metric(EVICTIONS)
        until(lambda: self.metric(EVICTIONS) > evictions + 3 * 128)  # Every descriptor has been reused.
        self.assertEqual(self.request(slow, "PUT", "/value", b"v", token)[0], 204)

    def test_tls_handshakes(self):
        port, = free_ports(1)
        start_server = self.start_server

        def listen_with_tls_too(*args):
            return start_server(*(re.sub("^--port=", f"--listen-client-urls=https://127.0.0.1:{port},http://127.0.0.1:", arg)
                                  for arg in args))

        self.start_server = listen_with_tls_too
        self.start("--auto-tls")
        self.survive("handshake", connections=1200, url=f"127.0.0.1:{port}")
        # libh2o closes a TLS socket later than a plain one, so evict connections that completed their handshakes too.
        context, evictions = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), self.metric(EVICTIONS)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(["h2"])
        attacks = flood.attacks(self.token)
        for name in ["streams", "unread", "logins", "health-watches"] * 25:
            link = self.enterContext(context.wrap_socket(socket.create_connection(("127.0.0.1", port), TIMEOUT_S)))
            with contextlib.suppress(OSError):  # The connection may have been evicted already.
                link.sendall(attacks[name][:60000])
        until(lambda: self.metric(EVICTIONS) > evictions + 30)
        self.assertEqual(self.worker(self.node, "apid"), self.apid)

    def test_streams(self):
        self.start()
        self.survive("streams", "health-watches", "barriers")

    def test_request_buffers(self):
        self.start()
        self.survive("headers", "body", connections=400)

    def test_uploads_with_a_token_do_not_count_toward_the_budget(self):
        self.start(f"--request-timeout={TIMEOUT_S}s")
        token, connections = self.log_in(ROOT), [self.connect() for _ in range(150)]
        for connection in connections:
            connection.putrequest("PUT", "/value")
            connection.putheader("Authorization", token)
            connection.putheader("Content-Length", MIB)
            connection.endheaders(bytes(MIB - 1))
        for connection in connections:
            connection.send(b"!")
        for connection in connections:
            self.assertEqual(connection.getresponse().status, 204)

    def test_decompression(self):
        self.start()
        self.survive("gzip-echo", "gzip-txn", evicts=False)
        # The flood has used up the limit on costly requests, which does not apply to a token with a role.
        put = flood.message(flood.field(1, b"/packed") + flood.field(2, bytes(MIB)), compressed=True)
        self.assertTrue(self.exchange(flood.http2(1, "/etcdserverpb.KV/Put", put, ends=True, window=65535,
                                                  token=self.log_in(ROOT)), b"grpc-status"))
        self.assertEqual(self.send("GET", "/packed", user=ROOT), bytes(MIB))

    def test_unread_responses(self):
        self.start()
        self.survive("unread", "unread-socket")

    def test_processor_time(self):
        self.start()
        self.survive("heads", "pipeline", "reflection", evicts=False)

    def test_waiting_logins(self):
        self.start()
        self.survive("logins", "basic", "basic-body", connections=600)

    def test_watches(self):
        self.start()
        self.survive("watches", evicts=False)
        self.assertEqual(self.metric("etcd_debugging_mvcc_watcher_total"), 0)

    def test_leases(self):
        self.start()
        connection = self.connect()
        owned = self.call("lease/grant", ROOT, TTL=3600)
        self.assertEqual(owned["TTL"], "3600")
        self.assertEqual(self.post(connection, "lease/revoke", self.token, ID=owned["ID"])[0], 403)
        status, lease = self.post(connection, "lease/grant", self.token, TTL=3600)
        self.assertEqual((status, lease["TTL"]), (200, "60"))
        before, began = self.commit_index(), time.monotonic()
        requests = [("lease/grant", {"TTL": 3600}), ("lease/keepalive", {"ID": lease["ID"]}), ("maintenance/alarm", {})]
        statuses = {self.post(connection, path, self.token, **fields)[0] for path, fields in requests * 200}
        self.assertEqual(statuses, {200, 429})
        self.assertLess(self.commit_index() - before, COSTLY_BURST + COSTLY_PER_S * (time.monotonic() - began + 1))
        self.call("lease/grant", "app:app-secret", TTL=3600)

    def test_denied_writes(self):
        key, empty = {"key": b64("k")}, {"key": b64("b"), "range_end": b64("a")}
        leader = {"leader": {"name": b64("e"), "key": b64("e/1"), "rev": 1, "lease": 1}}
        calls = [("kv/put", key), ("kv/put", key | {"lease": 1}), ("kv/deleterange", key), ("kv/range", key),
                 ("kv/txn", {"failure": [{"request_put": key}]}), ("kv/compaction", {"revision": 1}),
                 ("maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE"}), ("lock/unlock", key),
                 ("lock/lock", {"name": b64("l")}), ("lock/lock", {"name": b64("l"), "lease": 1}),
                 ("election/campaign", {"name": b64("e"), "lease": 1}), ("election/proclaim", leader),
                 ("election/resign", leader), ("auth/user/add", {"name": "u", "options": {"no_password": True}})]
        for storage in STORAGES:
            self.start(*storage)
            connection, app = self.connect(), self.log_in("app:app-secret")
            before = self.commit_index()
            for token, denied in (None, {400, 401}), (self.token, {403}), (app, {403}):
                for path, fields in calls:
                    self.assertIn(self.post(connection, path, token, **fields)[0], denied, path)
                for method, path in ("PUT", "/k"), ("PUT", "/k?ttl=60"), ("DELETE", "/k"):
                    self.assertIn(self.request(connection, method, path, None, token)[0], denied, path)
            self.assertEqual(self.post(connection, "kv/deleterange", self.token, **empty)[0], 403)
            self.assertEqual(self.commit_index(), before)

    def test_a_new_permission_counts_at_once_on_every_member(self):
        self.start(size=3)
        root, app, connections = self.log_in(ROOT), self.log_in("app:app-secret"), []
        for self.node in self.nodes:
            connections.append(self.connect())
        for number in range(60):
            key = b64(f"key{number}")
            self.assertEqual(self.post(connections[number % 3], "auth/role/grant", root, name="app",
                                       perm={"permType": "WRITE", "key": key})[0], 200)
            self.assertEqual(self.post(connections[number // 3 % 3], "kv/put", app, key=key)[0], 200)

    def test_audit_lines(self):
        path = f"{self.dir}/audit.log"
        self.start(f"--audit-log={path}")
        connection, began = self.connect(), time.monotonic()
        for token in [None, self.token] * 1500:
            self.request(connection, "PUT", "/denied", None, token)
        allowed = 1000 + 10 * (time.monotonic() - began + 1)
        self.send("PUT", "/forbidden", user="app:app-secret", status=403)

        def lines():
            with open(path) as file:
                return file.read()

        until(lambda: "forbidden" in lines())
        recorded = lines().count('"key":"/denied"')
        self.assertTrue(900 < recorded < allowed, recorded)
        until(lambda: self.metric("metastore_audit_dropped_lines_total") == 3000 - recorded)

    def test_all_attacks_at_once(self):
        self.start()
        self.survive(connections=int(os.environ.get("FLOOD_CONNECTIONS", 500)),
                     seconds=int(os.environ.get("FLOOD_SECONDS", 2)))

    def test_streamed_responses_are_limited_without_authentication(self):
        self.node, = self.start_cluster(1, *LIVENESS)
        self.apid = self.worker(self.node, "apid")
        self.token, self.log_in = "none", lambda user: "none"
        self.survive("gzip-echo", connections=2, seconds=3, evicts=False)
        self.assertEqual(self.metric(EVICTIONS), 0)
