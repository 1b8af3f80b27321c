"""An HTTP/2 client that has many gRPC, JSON and REST requests open at once, and a relay for peer traffic."""
import contextlib
import ctypes
import socket
import struct
import threading

from fixture import TIMEOUT_S
from flood import frame, varint
from proxy import DATA, END_HEADERS, END_STREAM, FRAME_HEADER_BYTES, HEADERS, receive

RESET, SETTINGS, WINDOW_UPDATE = 3, 4, 8
NGHTTP2 = ctypes.CDLL("libnghttp2.so.14")
INFLATE_FINAL, INFLATE_EMIT = 1, 2
OWN_FAILOVER = 0xf6d5  # See common/v3/extensions.h.


class Header(ctypes.Structure):
    _fields_ = [("name", ctypes.c_char_p), ("value", ctypes.c_char_p), ("name_bytes", ctypes.c_size_t),
                ("value_bytes", ctypes.c_size_t), ("flags", ctypes.c_uint8)]


class Response:
    """Keeps only the start of a large body."""

    def __init__(self):
        self.headers, self.body, self.has_ended = {}, b"", False

    def __repr__(self):
        return f"{self.headers.get(':status')} {self.headers.get('grpc-message', '')} {self.body[:160]}"


class Connection(contextlib.AbstractContextManager):
    def __init__(self, port, token=""):
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.token, self.responses, self.inflater = token, {}, ctypes.c_void_p()
        NGHTTP2.nghttp2_hd_inflate_new(ctypes.byref(self.inflater))
        settings = struct.pack(">HIHI", 4, 1 << 30, OWN_FAILOVER, 1)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, settings)
                            + frame(SETTINGS, 1, 0) + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))

    def __exit__(self, *_):
        self.socket.close()
        NGHTTP2.nghttp2_hd_inflate_del(self.inflater)

    def send(self, method, path, body=b"", headers=None, ends=True):
        """Sends a request, and returns a Response that wait() fills in."""
        def text(value):
            return (bytes([len(value)]) if len(value) < 127 else b"\x7f" + varint(len(value) - 127)) + value.encode()

        stream = 2 * len(self.responses) + 1
        fields = {":method": method, ":scheme": "http", ":path": path, ":authority": "localhost"} | (headers or {})
        fields |= {"authorization": self.token} if self.token else {}
        block = b"".join(b"\0" + text(name) + text(value) for name, value in fields.items())
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, ends, stream, body))
        return self.responses.setdefault(stream, Response())

    def inflate(self, block):
        header, flags = Header(), ctypes.c_int()
        while not flags.value & INFLATE_FINAL:
            used = NGHTTP2.nghttp2_hd_inflate_hd2(self.inflater, ctypes.byref(header), ctypes.byref(flags), block,
                                                  ctypes.c_size_t(len(block)), 1)
            assert used >= 0
            if flags.value & INFLATE_EMIT:
                yield header.name.decode(), header.value.decode()
            block = block[used:]
        NGHTTP2.nghttp2_hd_inflate_end_headers(self.inflater)

    def wait(self, condition):
        """Receives frames until the condition is true."""
        while not condition():
            head = receive(self.socket, FRAME_HEADER_BYTES)
            payload = receive(self.socket, int.from_bytes(head[:3], "big"))
            if response := self.responses.get(int.from_bytes(head[5:], "big")):
                if head[3] == HEADERS:
                    response.headers.update(self.inflate(payload))
                response.body += payload if head[3] == DATA and len(response.body) < 4096 else b""
                response.has_ended |= head[3] == RESET or bool(head[4] & END_STREAM)

    def call(self, *request):
        response = self.send(*request)
        self.wait(lambda: response.has_ended)
        return response


class Relay(contextlib.AbstractContextManager):
    """Forwards connections to a peer port. It can hold back all data, or only large entries and snapshots."""
    BULK_BYTES = 8192

    def __init__(self, port, target):
        self.listener, self.target = socket.create_server(("127.0.0.1", port)), target
        self.changed = threading.Condition()
        self.allow()
        threading.Thread(target=self.accept, daemon=True).start()

    def __exit__(self, *_):
        self.allow()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def allow(self, bulk_bytes=1 << 60, small=True):
        with self.changed:
            self.bulk_bytes, self.small = bulk_bytes, small
            self.changed.notify_all()

    def cut(self):
        self.allow(0, small=False)

    def accept(self):
        with contextlib.suppress(OSError):  # The listener was closed.
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, near):
        with near, contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", self.target)) as far:
            back = threading.Thread(target=self.copy, args=(far, near), daemon=True)
            back.start()
            self.copy(near, far)
            back.join()

    def copy(self, source, target):
        with contextlib.suppress(OSError):  # A node was killed.
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                is_bulk = len(data) >= self.BULK_BYTES
                with self.changed:
                    self.changed.wait_for(lambda: self.bulk_bytes > 0 if is_bulk else self.small)
                    self.bulk_bytes -= is_bulk * len(data)
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
