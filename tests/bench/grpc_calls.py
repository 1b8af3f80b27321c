"""A small gRPC client without generated code. It pipelines, and so handles many messages quickly."""
import collections
import select
import socket
import struct

TIMEOUT_S = 60
DATA, HEADERS, RESET, SETTINGS, PING, GO_AWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
INITIAL_WINDOW_SIZE = 4
FRAME_BYTES, DEFAULT_WINDOW, LARGE_WINDOW = 16384, 65535, 1 << 30


def varint(number):
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes(out) + bytes([number])


def message(*fields):
    """Encodes pairs of a field number and an integer, text or bytes."""
    out = []
    for number, value in fields:
        if isinstance(value, int):
            out += [varint(number << 3), varint(value)]
        else:
            data = value.encode() if isinstance(value, str) else value
            out += [varint(number << 3 | 2), varint(len(data)), data]
    return b"".join(out)


def parse(data):
    """Maps each field number to the list of its values, which are integers or bytes."""
    out, at = collections.defaultdict(list), 0

    def number():
        nonlocal at
        value = shift = 0
        while data[at] > 127:
            value |= (data[at] & 127) << shift
            at, shift = at + 1, shift + 7
        at += 1
        return value | data[at - 1] << shift

    while at < len(data):
        tag, value = number(), number()
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        out[tag >> 3].append(value)
    return out


class Call:
    def __init__(self, stream, method):
        self.stream, self.method = stream, method
        self.responses, self.partial, self.has_ended = collections.deque(), bytearray(), False
        self.credit = 0  # the stream's send window, less its initial size

    def add(self, data):
        self.partial += data
        while len(self.partial) >= 5 and len(self.partial) >= (end := 5 + int.from_bytes(self.partial[1:5])):
            self.responses.append(bytes(self.partial[5:end]))
            del self.partial[:end]


class Client:
    """One connection. A call that fails, or a connection that ends, raises ConnectionError."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setblocking(False)
        self.calls, self.next_stream = {}, 1
        self.window = self.initial_window = DEFAULT_WINDOW
        self.output, self.input = bytearray(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), bytearray()
        self.queue(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, LARGE_WINDOW))
        self.queue(WINDOW_UPDATE, 0, 0, struct.pack(">I", LARGE_WINDOW))

    def queue(self, kind, flags, stream, payload):
        self.output += len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload

    def handle(self, kind, flags, stream, payload):
        call = self.calls.get(stream)
        if kind == SETTINGS and not flags & ACK:
            self.initial_window = dict(struct.iter_unpack(">HI", payload)).get(INITIAL_WINDOW_SIZE, self.initial_window)
            self.queue(SETTINGS, ACK, 0, b"")
        elif kind == PING and not flags & ACK:
            self.queue(PING, ACK, 0, payload)
        elif kind == GO_AWAY:
            raise ConnectionError(f"the server ended the connection: {payload[4:]}")
        elif kind == WINDOW_UPDATE and stream == 0:
            self.window += int.from_bytes(payload)
        elif kind == WINDOW_UPDATE and call:
            call.credit += int.from_bytes(payload)
        elif kind == DATA and call:
            call.add(payload)
        if call and (kind == RESET or (kind in (DATA, HEADERS) and flags & END_STREAM)):
            self.calls.pop(stream).has_ended = True

    def pump(self):
        """Sends and receives once. No connection receives LARGE_WINDOW, so its window is never refilled."""
        readable, writable, _ = select.select([self.socket], [self.socket] if self.output else [], [], TIMEOUT_S)
        if writable:
            del self.output[:self.socket.send(self.output)]
        if readable and (data := self.socket.recv(1 << 20)):
            self.input += data
        elif readable or not writable:
            raise ConnectionError("the server closed the connection, or did not respond")
        while len(self.input) >= 9 and len(self.input) >= (end := 9 + int.from_bytes(self.input[:3])):
            self.handle(*struct.unpack_from(">BBI", self.input, 3), bytes(self.input[9:end]))
            del self.input[:end]

    def open(self, method):
        """Begins a call of a method such as "KV/Put", or "v3lockpb.Lock/Lock" in another package."""
        call = self.calls[self.next_stream] = Call(self.next_stream, method)
        self.next_stream += 2
        headers = {":method": "POST", ":scheme": "http", ":authority": "localhost",
                   ":path": f"/{method}" if "." in method else f"/etcdserverpb.{method}",
                   "content-type": "application/grpc", "te": "trailers"}
        self.queue(HEADERS, END_HEADERS, call.stream,
                   "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items()).encode())
        return call

    def send(self, call, requests, flags=0):
        data = memoryview(b"".join(struct.pack(">BI", 0, len(request)) + request for request in requests))
        while data and not call.has_ended:
            if (size := min(len(data), FRAME_BYTES, self.window, self.initial_window + call.credit)) <= 0:
                self.pump()
                continue
            self.queue(DATA, flags if size == len(data) else 0, call.stream, data[:size])
            self.window, call.credit, data = self.window - size, call.credit - size, data[size:]

    def start(self, method, request):
        """Begins a call that has one request."""
        self.send(call := self.open(method), [request], END_STREAM)
        return call

    def receive(self, call):
        """Waits for the call's next response."""
        while not call.responses:
            if call.has_ended:
                raise ConnectionError(f"{call.method} failed")
            self.pump()
        return call.responses.popleft()

    def cancel(self, call):
        if self.calls.pop(call.stream, None):
            self.queue(RESET, 0, call.stream, struct.pack(">I", 8))
        while self.output:
            self.pump()

    def call(self, method, *fields):
        return self.receive(self.start(method, message(*fields)))

    def many(self, method, requests, in_flight):
        """Makes a call for each request, and returns the responses."""
        pending, responses = collections.deque(), []
        for request in requests:
            pending.append(self.start(method, request))
            if len(pending) >= in_flight:
                responses.append(self.receive(pending.popleft()))
        return responses + [self.receive(call) for call in pending]
