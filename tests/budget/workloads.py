"""The requests of the budget. A gRPC library would not control which of them arrive together."""
import contextlib
import random
import socket
import struct

DATA, HEADERS, SETTINGS, WINDOW_UPDATE = 0, 1, 4, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
KEYS = 1024
VALUE_BYTES = 128
PREFIX, PREFIX_END = b"/bench/", b"/bench0"


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(fields):
    """Encodes a protobuf message, given as a dict from field numbers to integers, bytes or dicts."""
    encoded = b""
    for number, value in fields.items():
        if isinstance(value, int):
            encoded += varint(number << 3) + varint(value)
        else:
            value = encode(value) if isinstance(value, dict) else value
            encoded += varint(number << 3 | 2) + varint(len(value)) + value
    return encoded


def decode(message):
    """Returns the fields of a protobuf message, without decoding nested messages."""
    rest, fields = iter(message), {}

    def read_varint():
        byte = next(rest)
        return byte if byte < 128 else byte & 127 | read_varint() << 7

    for tag in rest:
        value = read_varint()
        fields[tag >> 3] = bytes(next(rest) for _ in range(value)) if tag & 7 == 2 else value
    return fields


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def require(condition, what):
    if not condition:
        raise RuntimeError(f"expected {what}")


class Connection:
    """An HTTP/2 connection for one gRPC method."""

    def __init__(self, node, method):
        self.node, self.next_stream = node, 1
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.connect(("127.0.0.1", node.port))
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 1 << 30))
                            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        node.run()
        self.socket.sendall(frame(SETTINGS, ACK, 0))
        headers = {":method": "POST", ":scheme": "http", ":path": f"/etcdserverpb.{method}",
                   ":authority": "127.0.0.1", "content-type": "application/grpc", "te": "trailers"}
        # The first call adds its headers to the HPACK table, and the others refer to them.
        self.literal = "".join(f"\x40{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items()).encode()
        self.indexed = bytes(0x80 | 62 + i for i in reversed(range(len(headers))))

    def start_call(self, requests, flags):
        """Returns the frames that open the next stream."""
        stream = self.next_stream
        self.next_stream += 2
        body = b"".join(struct.pack(">BI", 0, len(message)) + message for message in map(encode, requests))
        return (frame(HEADERS, END_HEADERS, stream, self.literal if stream == 1 else self.indexed)
                + frame(DATA, flags, stream, body))

    def receive(self):
        """Returns the data that has arrived for each stream, in the order of the streams."""
        data, bodies = bytearray(), {}
        with contextlib.suppress(BlockingIOError):
            while chunk := self.socket.recv(1 << 17, socket.MSG_DONTWAIT):
                data += chunk
        while data:
            word, _, stream = struct.unpack_from(">IBI", data)
            end = 9 + (word >> 8)
            if word & 255 == DATA:
                bodies[stream] = bodies.get(stream, b"") + data[9:end]
            del data[:end]
        return [bodies[stream] for stream in sorted(bodies)]

    def call(self, requests):
        """Sends unary calls in one packet, and returns their responses."""
        self.socket.sendall(b"".join(self.start_call([request], END_STREAM) for request in requests))
        self.node.run()
        bodies = self.receive()
        require(len(bodies) == len(requests), f"{len(requests)} responses, not {len(bodies)}")
        return [decode(body[5:]) for body in bodies]


class Client:
    """Each workload is a generator that runs one round of `count` operations for each step."""

    def __init__(self, node):
        self.node, self.random, self.position, self.revisions = node, random.Random(1), 0, {}

    @contextlib.contextmanager
    def connect(self, method):
        connection = Connection(self.node, method)
        with connection.socket:
            yield connection

    def next_keys(self, count):
        """Visits all keys in a scattered order."""
        self.position += count
        return [b"%s%09d" % (PREFIX, i * 7368787 % KEYS) for i in range(self.position - count, self.position)]

    def put_request(self, key):
        return {1: key, 2: self.random.randbytes(VALUE_BYTES)}

    def write(self, connection, count, make_request):
        keys = self.next_keys(count)
        responses = connection.call([make_request(key) for key in keys])
        self.revisions.update((key, decode(response[1])[3]) for key, response in zip(keys, responses))
        return responses

    @contextlib.contextmanager
    def watch(self, streams, watches_per_stream, prev_kv):
        """Watches all keys. Yields a function that counts the key-value pairs in the new events."""
        with self.connect("Watch/Watch") as connection:
            requests = [{1: {1: PREFIX, 2: PREFIX_END, 6: prev_kv}}] * watches_per_stream
            connection.socket.sendall(b"".join(connection.start_call(requests, 0) for _ in range(streams)))
            self.node.run()
            yield lambda: sum(body.count(PREFIX) for body in connection.receive())

    def put(self, count):
        with self.connect("KV/Put") as connection:
            while True:
                self.write(connection, count, self.put_request)
                yield

    def range(self, count):
        with self.connect("KV/Range") as connection:
            while True:
                responses = connection.call([{1: key} for key in self.next_keys(count)])
                require(all(2 in response for response in responses), "a key in each response")
                yield

    def kubernetes(self, count):
        """Updates keys as kube-apiserver does: if the mod revision is unchanged, and under one watch."""
        def update(key):
            return {1: {2: 2, 3: key, 6: self.revisions[key]}, 2: {2: self.put_request(key)}, 3: {1: {1: key}}}

        with self.watch(1, 1, True) as received, self.connect("KV/Txn") as connection:
            while True:
                require(all(response.get(2) for response in self.write(connection, count, update)), "true compares")
                require(received() == 2 * count, "an event for each update")
                yield

    def event(self, count):
        """Sends one Put to `count` watches."""
        with self.watch(count // 8, 8, False) as received, contextlib.closing(self.put(1)) as puts:
            for _ in puts:
                require(received() == count, "an event for each watch")
                yield
