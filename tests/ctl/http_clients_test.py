"""Tests requests as proxies, probes and other clients of etcd send them."""
import http.client
import json
import os
import socket

from fixture import TIMEOUT_S, ApiCase, b64, until

BODY = '{"key":"YQ=="}'
RANGE = "POST /v3/kv/range HTTP/1.1\r\nHost: localhost\r\n"
SIZED = f"Content-Length: {len(BODY)}\r\n\r\n{BODY}"
OVERRIDE = "\u202e"


class HttpClients(ApiCase):
    def setUp(self):
        super().setUp()
        self.node, = self.start_cluster(1)

    def exchange(self, request):
        """Returns the status, and whether the connection stays open."""
        with socket.create_connection(("127.0.0.1", int(self.node.url.split(":")[1])), TIMEOUT_S) as link:
            link.sendall(request.encode())
            with http.client.HTTPResponse(link) as response:
                response.begin()
                return response.status, not response.will_close

    def test_requests_of_rfc_9112(self):
        served, last, ambiguous = (200, True), (200, False), (400, False)
        for request, expected in [
            (RANGE + f"Content-Length:\t{len(BODY)} \t\r\nExpect: 100-continue \r\n\r\n{BODY}", served),
            (RANGE + f"Transfer-Encoding: chunked \r\n\r\n{len(BODY):x}\r\n{BODY}\r\n0\r\n\r\n", served),
            (RANGE + f"Content-Length: {len(BODY)} \r\n" + SIZED, served),
            (RANGE.replace("localhost", "localhost ") + SIZED, served),
            ("POST HTTP://localhost:1/v3/kv/range?a HTTP/1.1\r\nHost: other.example\r\n" + SIZED, served),
            ("GET https://localhost?prefix=true HTTP/1.1\r\nHost: localhost\r\n\r\n", served),
            ("GET http://other.example/version HTTP/1.1\r\nHost: localhost\r\n\r\n", (421, True)),
            ("GET ftp://localhost/version HTTP/1.1\r\nHost: localhost\r\n\r\n", (400, True)),
            (RANGE + "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n" + SIZED, served),
            (RANGE + "Connection: TE\r\nTE: trailers\r\n" + SIZED, served),
            (RANGE + "Connection: keep-alive, Close\r\n" + SIZED, last),
            (RANGE + "Connection: close\r\nConnection: keep-alive\r\n" + SIZED, last),
            (RANGE.replace("1.1", "1.0") + "Connection: TE\r\n" + SIZED, last),
            (RANGE + "Content-Length: 1 4\r\n\r\n" + BODY, ambiguous),
            (RANGE + "Content-Length: 0\r\n" + SIZED, ambiguous),
            (RANGE + "Transfer-Encoding: chunked \r\nContent-Length: 5\r\n\r\n0\r\n\r\n", ambiguous),
            ("OPTIONS / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n" + SIZED, ambiguous),
        ]:
            self.assertEqual(self.exchange(request), expected, request)

    def test_probes(self):
        until(lambda: self.exchange("GET /readyz HTTP/1.0\r\n\r\n")[0] == 200)
        for line in ["OPTIONS /health", "OPTIONS /", "OPTIONS *", "GET /health?from=lb&limit=x&%zz&exclude=a",
                     "GET /health?serializable=1&serializable=1", "GET /version?t=1", "GET /metrics?format=text",
                     "GET /readyz?serializable=true", "GET /livez?_=1"]:
            self.assertEqual(self.exchange(f"{line} HTTP/1.0\r\n\r\n")[0], 200, line)
        self.assertEqual(self.exchange("OPTIONS / HTTP/1.0\r\nOrigin: https://other.example\r\n\r\n")[0], 403)

    def test_responses_name_the_leader(self):
        leader = self.call("maintenance/status")["leader"]
        self.assertEqual(self.call("kv/put", key=b64("k"))["header"]["leader_id"], leader)
        with self.open("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("k")}})) as watch:
            self.assertEqual(json.loads(watch.readline())["result"]["header"]["leader_id"], leader)

    def test_a_lock_keeps_its_own_lease_only_if_it_is_granted(self):
        def leases():
            return [lease["ID"] for lease in self.call("lease/leases").get("leases", [])]

        for path in "lock/lock", "election/campaign":
            self.call(path, status=400, name=b64("n" * 8190))
        self.assertEqual(leases(), [])
        self.call("lock/lock", name=b64("lock"))
        held = leases()
        self.assertEqual(len(held), 1)
        own = self.call("lease/grant", TTL=600)["ID"]
        for lease in 0, own:
            self.send("POST", "/v3/lock/lock", json.dumps({"name": b64("lock"), "lease": lease}), status=504,
                      **{"Grpc-Timeout": "1S"})
        until(lambda: self.call("kv/range", key=b64("lock/"), range_end=b64("lock0"))["count"] == "1")
        self.assertCountEqual(leases(), [*held, own])

    def test_text_cannot_change_its_direction(self):
        key = f"/a{OVERRIDE}b\u00e9"
        self.ctl("put", key, key)
        self.node = self.restart(self.node, f"--name=n{OVERRIDE}")
        for command in (["get", key], ["get", "--prefix", "/"], ["--json", "get", key], ["get", key + "x"], ["du"],
                        ["status"], ["member", "list"], ["events"], ["--json", "status"]):
            self.assertNotIn(OVERRIDE, self.on_terminal(*command), command)
        self.assertIn("\\xe2\\x80\\xaeb\u00e9", self.on_terminal("get", key))
        self.assertEqual(self.json("get", key)[0]["value"], key)
        self.assertNotIn(OVERRIDE.encode(), os.pread(self.node.log.fileno(), 1 << 24, 0))
