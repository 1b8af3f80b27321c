"""Counts the round trips of gRPC requests, and checks that flow control still limits their memory."""
import struct

from fixture import ApiCase
from flood import field, frame, message
from gate_client import SETTINGS, WINDOW_UPDATE, Connection
from proxy import DATA, END_STREAM, FRAME_HEADER_BYTES, HEADERS, receive

MIB, FRAME_BYTES, INITIAL_WINDOW_SIZE, ACK = 1 << 20, 16384, 4, 1
GRPC = {"content-type": "application/grpc"}
PUT, WATCH = "/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch"


class Uploader(Connection):
    """Sends bodies in turns, as far as the windows allow."""

    def __init__(self, port):
        super().__init__(port)
        self.initial, self.credit, self.left, self.sent_bytes = 65535, {0: 0}, {}, 0
        self.acknowledges = False  # Connection has acknowledged the first SETTINGS in advance.
        self.await_acknowledgment()
        self.round_trip()
        self.acknowledges = True

    def begin(self, path, body):
        self.send("POST", path, body[:1], GRPC, ends=False)
        stream = max(self.responses)
        self.left[stream], self.credit[stream] = memoryview(body)[1:], -1
        self.credit[0] -= 1

    def await_acknowledgment(self):
        while True:
            head = receive(self.socket, FRAME_HEADER_BYTES)
            payload, stream = receive(self.socket, int.from_bytes(head[:3])), int.from_bytes(head[5:])
            if head[3] == SETTINGS and head[4] == ACK:
                return
            if head[3] == SETTINGS and (self.acknowledges or not self.responses):
                self.initial = dict(struct.iter_unpack(">HI", payload))[INITIAL_WINDOW_SIZE]
                self.socket.sendall(frame(SETTINGS, ACK, 0) * self.acknowledges)
            elif head[3] == WINDOW_UPDATE:
                self.credit[stream] += int.from_bytes(payload)
            elif head[3] == HEADERS:
                self.responses[stream].headers.update(self.inflate(payload))

    def round_trip(self, ends=True):
        """Sends all that it may, and then receives what the server has replied to that."""
        before = None
        while before != self.sent_bytes:
            before = self.sent_bytes
            for stream, left in self.left.items():
                size = min(len(left), FRAME_BYTES, self.initial + self.credit[stream], 65535 + self.credit[0])
                if size > 0:
                    self.socket.sendall(frame(DATA, END_STREAM * (ends and size == len(left)), stream, left[:size]))
                    self.left[stream], self.sent_bytes = left[size:], self.sent_bytes + size
                    self.credit[stream] -= size
                    self.credit[0] -= size
        # libnghttp2 sends an acknowledgment ahead of the window updates that it has queued.
        for _ in range(2):
            self.socket.sendall(frame(SETTINGS, 0, 0))
            self.await_acknowledgment()

    def finish(self):
        """Returns the number of round trips until all is sent."""
        for trips in range(1, 200):
            self.round_trip()
            if not any(self.left.values()):
                return trips
        raise AssertionError("the upload makes no progress")

    def statuses(self):
        self.wait(lambda: all("grpc-status" in response.headers for response in self.responses.values()))
        return [response.headers["grpc-status"] for response in self.responses.values()]


def put(size):
    return message(field(1, b"k") + field(2, bytes(size)))


class FlowControl(ApiCase):
    def start(self, *options):
        self.node, = self.start_cluster(1, *options)
        return self.uploader()

    def uploader(self):
        return self.enterContext(Uploader(int(self.node.url.split(":")[1])))

    def test_a_request_of_any_size_needs_no_further_round_trip(self):
        client = self.start()
        for size in 100000, 1500000, 1500000, 1500000, 1500000:
            client.begin(PUT, put(size))
            self.assertEqual(client.finish(), 1)
        self.assertEqual(client.statuses(), ["0"] * 5)

    def test_a_throttled_connection_stays_fast_and_recovers(self):
        client = self.start()
        full_window = client.initial
        for _ in range(60):
            client.begin(PUT, put(MIB))
        while client.initial == full_window:
            client.round_trip()
            self.assertLess(client.sent_bytes, 30 * MIB)
        self.assertLess(client.finish(), 40)
        self.assertEqual(client.statuses(), ["0"] * 60)

    def test_a_client_cannot_ignore_the_throttling(self):
        client = self.start()
        client.acknowledges = False
        for _ in range(60):
            client.begin(PUT, put(MIB))
        for _ in range(20):
            client.round_trip()
        self.assertLess(client.sent_bytes, 24 * MIB)
