"""Tests the JSON calls over WebSockets: framing, limits, credentials and origins."""
import base64
import contextlib
import http.client
import json
import os
import random
import socket
import ssl
import struct

import pki
from fixture import TIMEOUT_S, ApiCase, b64, until

CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10
KEY, PROOF = "dGhlIHNhbXBsZSBub25jZQ==", "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="  # RFC 6455 1.3
ROOT = "root:root-secret"


def frame(opcode, payload=b"", final=True, masked=True, length=None):
    length = len(payload) if length is None else length
    size = (bytes([length]) if length < 126 else struct.pack(">BH", 126, length) if length < 65536
            else struct.pack(">BQ", 127, length))
    mask = os.urandom(4) * masked
    if masked:
        pad = (mask * (len(payload) // 4 + 1))[:len(payload)]
        payload = (int.from_bytes(payload) ^ int.from_bytes(pad)).to_bytes(len(payload))
    return bytes([final << 7 | opcode, masked << 7 | size[0]]) + size[1:] + mask + payload


def watch_of(key):
    return json.dumps({"create_request": {"key": b64(key)}}).encode()


class WebSocket(contextlib.AbstractContextManager):
    def __init__(self, link, path, headers, early):
        self.socket, self.input = link, link.makefile("rb")
        headers = {"Host": "localhost", "Upgrade": "WebSocket", "Connection": "keep-alive, Upgrade",
                   "Sec-WebSocket-Key": KEY, "Sec-WebSocket-Version": "13"} | headers
        lines = [f"GET {path} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
        link.sendall("\r\n".join(lines).encode() + early)
        self.status = int(self.input.readline().split()[1])
        self.headers = http.client.parse_headers(self.input)

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def send(self, **fields):
        self.socket.sendall(frame(TEXT, json.dumps(fields).encode()))

    def next(self):
        """Returns the opcode and the payload of the next message."""
        opcodes, payload, first = [], b"", 0
        while not first & 0x80:
            first, length = self.input.read(2)
            if length >= 126:
                length = int.from_bytes(self.input.read({126: 2, 127: 8}[length]))
            opcodes.append(first & 0x7f)
            payload += self.input.read(length)
        assert all(opcode == CONTINUATION for opcode in opcodes[1:])
        return opcodes[0], payload

    def receive(self):
        opcode, payload = self.next()
        assert opcode == TEXT and b"\n" not in payload, (opcode, payload[:200])
        return json.loads(payload)

    def close_code(self):
        opcode, payload = self.next()
        assert opcode == CLOSE and self.input.read() == b"", (opcode, payload[:200])
        return int.from_bytes(payload[:2])


class WebSocketCase(ApiCase):
    context = None

    def start(self, *options):
        self.node, = self.start_cluster(1, *options)

    def dial(self, path="/v3/watch", status=101, early=b"", **headers):
        link = socket.create_connection(("127.0.0.1", int(self.node.url.split(":")[1])), TIMEOUT_S)
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        link = self.context.wrap_socket(link, server_hostname="127.0.0.1") if self.context else link
        ws = self.enterContext(WebSocket(link, path, {k.replace("_", "-"): v for k, v in headers.items()}, early))
        self.assertEqual(ws.status, status)
        return ws

    def may_watch(self, **headers):
        return "canceled" not in self.dial(early=frame(TEXT, watch_of("/k")), **headers).receive()["result"]


class Calls(WebSocketCase):
    def test_a_watch_takes_requests_while_it_is_open(self):
        self.start()
        ws = self.dial("/v3/watch?method=POST")
        self.assertEqual((ws.headers["Sec-WebSocket-Accept"], ws.headers.get_all("Connection")), (PROOF, ["upgrade"]))
        for number, size in enumerate([1, 200, 100000]):  # each form of a frame's length
            ws.send(create_request={"key": b64(f"/{number}k")})
            self.assertTrue(ws.receive()["result"]["created"])
            self.send("PUT", f"/{number}k", "v" * size)
            self.assertEqual(ws.receive()["result"]["events"][0]["kv"]["value"], b64("v" * size))
        ws.send(cancel_request={"watch_id": 1})
        self.assertTrue(ws.receive()["result"]["canceled"])
        until(lambda: self.metric("etcd_debugging_mvcc_watcher_total") == 2)
        ws.socket.sendall(frame(CLOSE, struct.pack(">H", 1000)))
        self.assertEqual(ws.close_code(), 1000)
        until(lambda: self.metric("etcd_debugging_mvcc_watcher_total") == 0)

        ws = self.dial(early=frame(TEXT, watch_of("/k")))
        self.assertTrue(ws.receive()["result"]["created"])
        self.assertEqual(self.node.stop(), 0)
        self.assertEqual(ws.receive()["error"]["grpc_code"], 14)
        self.assertEqual(ws.close_code(), 1000)

    def test_renewals_are_served_in_order_however_they_are_framed(self):
        self.start()
        print("seed", seed := int(os.environ.get("MS_SEED", random.getrandbits(32))))
        rng = random.Random(seed)
        leases = [self.call("lease/grant", TTL=600)["ID"] for _ in range(5)]
        renewed, pings, data = rng.choices(leases, k=2000), 0, b""
        for lease in renewed:
            text = json.dumps({"ID": lease, "padding": "\u00e9" * rng.randrange(90)}, ensure_ascii=False).encode()
            cut, has_ping = rng.randrange(len(text) + 1), rng.random() < 0.1
            data += (frame(rng.choice([TEXT, BINARY]), text[:cut], final=False) + frame(PING, b"hello") * has_ping
                     + frame(CONTINUATION, text[cut:]) + frame(TEXT) * (rng.random() < 0.1))
            pings += has_ping
        ws = self.dial("/v3/lease/keepalive")
        while data:
            cut = rng.randrange(1, 5000)
            ws.socket.sendall(data[:cut])
            data = data[cut:]
        messages = [ws.next() for _ in range(len(renewed) + pings)]
        self.assertEqual([json.loads(text)["result"]["ID"] for opcode, text in messages if opcode == TEXT], renewed)
        self.assertEqual(messages.count((PONG, b"hello")), pings)

    def test_other_calls_take_one_request(self):
        self.start()
        value = b64("v" * 1400000)
        for number in range(7):
            ws = self.dial("/v3/kv/put")
            ws.send(key=b64(f"k{number}"), value=value)
            self.assertEqual(ws.receive()["header"]["revision"], str(number + 2))
            self.assertEqual(ws.close_code(), 1000)
        ws = self.dial("/v3beta/kv/range")
        ws.send(key=b64("k"), range_end=b64("l"))  # The response is sent in pages.
        self.assertEqual([kv["value"] == value for kv in ws.receive()["kvs"]], [True] * 7)
        self.assertEqual(ws.close_code(), 1000)
        ws = self.dial("/v3/election/observe")
        ws.send(name=b64("e"))
        self.call("election/campaign", name=b64("e"), value=b64("first"))
        self.assertEqual(ws.receive()["result"]["kv"]["value"], b64("first"))

    def test_invalid_input_ends_only_its_connection(self):
        self.start("--max-request-bytes=65536")
        for data, code in [(frame(TEXT, b"{}", masked=False), 1002), (frame(3), 1002), (frame(CONTINUATION), 1002),
                           (frame(TEXT, b"\xff"), 1007), (frame(TEXT, b" ", length=1 << 40), 1009),
                           (frame(TEXT, b" " * 90000, final=False) + frame(CONTINUATION, b" " * 90000), 1009)]:
            self.assertEqual(self.dial(early=data).close_code(), code, data[:20])
        ws = self.dial(early=frame(TEXT, b"nonsense"))
        self.assertEqual((ws.receive()["error"]["grpc_code"], ws.close_code()), (3, 1000))
        self.dial(status=400, Sec_WebSocket_Version="8")
        self.dial(status=400, Sec_WebSocket_Key=base64.b64encode(bytes(17)).decode())
        self.dial("/v3/nothing", status=404)
        self.dial("/version", status=200)
        self.dial(status=405, Upgrade="h2c")
        self.assertTrue(self.may_watch())

    def test_a_client_that_does_not_read_is_not_read_either(self):
        self.start()
        for data in frame(PING, bytes(125)), frame(TEXT, b'{"ID":1}'):
            ws = self.dial("/v3/lease/keepalive")
            ws.socket.settimeout(1)
            with self.assertRaises(TimeoutError):
                for _ in range(200):
                    ws.socket.sendall(data * ((1 << 20) // len(data)))
        self.assertTrue(self.may_watch())


class Access(WebSocketCase):
    def test_origins_hosts_and_tokens(self):
        self.start("--cors=https://app.example")
        self.dial(status=403, Origin="https://other.example")
        self.dial(status=421, Host="other.example")
        self.assertTrue(self.may_watch(Origin="https://app.example"))
        self.enable()
        token = self.call("auth/authenticate", name="root", password="root-secret")["token"]
        self.assertEqual(self.dial(Sec_WebSocket_Protocol=f"Bearer, {token}").headers["Sec-WebSocket-Protocol"], "Bearer")
        self.assertFalse(self.may_watch())
        self.assertFalse(self.may_watch(Sec_WebSocket_Protocol="Bearer, wrong"))
        by_browser = [{"Cookie": f"a=b; token={token}"}, {"Authorization": "Basic " + b64(ROOT)}]
        by_page = [{"Sec_WebSocket_Protocol": f"Bearer,{token}", "Cookie": "token=wrong"}]
        for headers in by_browser + by_page:
            self.assertTrue(self.may_watch(**headers), headers)
            self.assertTrue(self.may_watch(Origin="https://app.example", **headers), headers)

        self.node = self.restart(self.node, "--cors=*")
        for headers in by_browser + by_page:
            self.assertEqual(self.may_watch(Origin="https://other.example", **headers), headers in by_page)

    def test_a_certificate_identifies_no_page_of_another_origin(self):
        authority = pki.authority()
        identity = pki.Certificate(authority, name="root")
        for name, text in ("ca", authority.pem), ("root", identity.pem + identity.key_pem()):
            with open(os.open(f"{self.dir}/{name}", os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
                file.write(text)
        self.start()
        self.enable()
        self.node = self.restart(self.node, "--cors=*", f"--tls-cert={self.dir}/root", f"--tls-key={self.dir}/root",
                                 f"--tls-client-ca={self.dir}/ca")
        self.context = ssl.create_default_context(cafile=f"{self.dir}/ca")
        self.context.load_cert_chain(f"{self.dir}/root")
        self.assertTrue(self.may_watch())
        self.assertTrue(self.may_watch(Origin="https://localhost"))
        self.assertFalse(self.may_watch(Origin="https://other.example"))

        # Without authentication, the certificate alone would give the page everything.
        ws = self.dial("/v3/auth/disable", early=frame(TEXT, b"{}"))
        self.assertIn("header", ws.receive())
        self.dial(status=403, Origin="https://other.example")
        self.assertTrue(self.may_watch())
        self.assertTrue(self.may_watch(Origin="https://localhost"))
