"""One server as the rows of growth_rows.py see it: its clients, and its processor time."""
import base64
import contextlib
import http.client
import json
import os
import resource
import subprocess
import time

from grpc_calls import TIMEOUT_S, Client, message, parse
from servers import cpu_ns_of

TXN_KEYS, TXN_BYTES = 128, 700_000
IDLE_S, IDLE_CPU_MS, IDLE_WAIT_S = 0.1, 3, 10
EVENTS, CANCELED = 11, 4  # fields of a WatchResponse


def b64(text):
    return base64.b64encode(text.encode()).decode()


def end_of(prefix):
    return prefix[:-1] + chr(ord(prefix[-1]) + 1)


def span(prefix):
    """Returns the fields for all keys of a prefix, which are the same in a range, a delete and a watch."""
    return (1, prefix), (2, end_of(prefix))


def revision_of(response):
    return parse(parse(response)[1][0])[3][0]


def expect(count, wanted):
    if count != wanted:
        raise SystemExit(f"there were {count} results instead of {wanted}")


class Store(Client):
    """`n` is the size that grows. A row's setup may leave more attributes for its work."""

    def __init__(self, server, n, build):
        super().__init__(server.port)
        self.server, self.n, self.build, self.pids = server, n, build, server.pids()
        self.cleanup = contextlib.ExitStack()
        self.cleanup.enter_context(self.socket)
        self.link = self.connect()

    def cpu_ms(self):
        return sum(map(cpu_ns_of, self.pids)) / 1e6

    def cost(self, work):
        before = self.cpu_ms()
        work()
        return self.cpu_ms() - before

    def settle(self):
        """Waits until background work, such as a snapshot or physical compaction, has finished."""
        deadline = time.monotonic() + IDLE_WAIT_S
        while self.cost(lambda: time.sleep(IDLE_S)) > IDLE_CPU_MS and time.monotonic() < deadline:
            pass

    # ---- gRPC ----

    def put(self, key, value=""):
        return revision_of(self.call("KV/Put", (1, key), (2, value)))

    def fill(self, keys, value, *fields, per_txn=TXN_KEYS):
        """Writes the keys in order. `fields` are added to each put."""
        keys, rest = list(keys), message((2, value), *fields)
        step = max(1, min(per_txn, TXN_BYTES // (len(rest) + len(keys[0]) + 20)))
        self.many("KV/Txn", (message(*[(2, message((2, message((1, key)) + rest))) for key in keys[at:at + step]])
                             for at in range(0, len(keys), step)), 4)

    def read(self, prefix, wanted, *fields):
        expect(len(parse(self.call("KV/Range", *span(prefix), *fields))[2]), wanted)

    def count(self, prefix):
        return sum(parse(self.call("KV/Range", *span(prefix), (9, 1)))[4])

    def delete(self, prefix, wanted):
        response = self.call("KV/DeleteRange", *span(prefix))
        expect(sum(parse(response)[2]), wanted)
        return revision_of(response)

    def compact(self):
        self.call("KV/Compact", (1, self.put("/last")), (2, 1))

    def grant(self, count=1, ttl_s=86400):
        return [parse(lease)[2][0] for lease in self.many("Lease/LeaseGrant", [message((1, ttl_s))] * count, 100)]

    def watch(self, prefixes, *fields):
        """Opens a stream with a watch for each prefix. `fields` are added to each request."""
        stream = self.open("Watch/Watch")
        self.send(stream, [message((1, message(*span(prefix), *fields))) for prefix in prefixes])
        return stream

    def skip(self, stream, count):
        """Waits for a number of responses, and returns the stream."""
        for _ in range(count):
            self.receive(stream)
        return stream

    def await_events(self, stream, count):
        """Waits for a number of events, and ends the stream."""
        while count > 0:
            response = parse(self.receive(stream))
            if response[CANCELED]:
                raise SystemExit("a watch was canceled")
            count -= len(response[EVENTS])
        self.cancel(stream)

    # ---- HTTP ----

    def connect(self):
        link = http.client.HTTPConnection("127.0.0.1", self.server.port, timeout=TIMEOUT_S)
        self.cleanup.callback(link.close)
        return link

    def http(self, method, path, body=None):
        self.link.request(method, path, None if body is None else json.dumps(body))
        response = self.link.getresponse()
        text = response.read()
        if response.status != 200:
            raise SystemExit(f"the response to {path} was {response.status} {text[:200]}")
        return text

    def post(self, path, **request):
        return self.http("POST", "/v3/" + path, request)

    # ---- metastorectl ----

    def path(self, name):
        return os.path.join(self.server.dir, name)

    def run(self, *args, stdin=b"", check=True):
        return subprocess.run([os.path.join(self.build, "metastorectl"), *map(str, args)], input=stdin,
                              capture_output=True, check=check).stdout

    def ctl(self, *args, **options):
        return self.run("-e", f"127.0.0.1:{self.server.port}", "--timeout", TIMEOUT_S, *args, **options)

    def own_cost(self, *args, **options):
        """Returns the processor time of metastorectl itself, in milliseconds."""
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        self.run(*args, **options)
        return (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before) * 1000
