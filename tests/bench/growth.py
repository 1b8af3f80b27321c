"""Measures how the cost of each operation grows with the number of keys that it touches.

The cost is the processor time of all of the node's processes, so other load on the machine has
little effect. The growth exponent is 1 for a linear operation and 2 for a quadratic one. It is
computed from the two largest sizes, because fixed costs distort the smallest.
"""
import base64
import ctypes
import http.client
import json
import math
import os
import shutil
import time
import urllib.parse

from servers import Metastore

ENGINES = ("memory", "rocksdb")
EXPONENT_MAX = 1.3  # n log n, plus the effect of processor caches
REVOKE_FACTOR_MAX = 2
TIMEOUT_S = 600
PAGE_KEYS = 500
TXN_KEYS = 128
SCATTER = 7368787  # a prime, so that the keys are written in a scattered order
LIBC = ctypes.CDLL(None)

DELETE, REVOKE = "delete by prefix", "revoke a lease"


def b64(data):
    return base64.b64encode(data).decode()


def key_of(number):
    return b"/growth/%08d" % number


ALL = {"key": b64(b"/growth/"), "range_end": b64(b"/growth0")}


def processor_seconds(pids):
    total = 0
    for pid in pids:
        clock = ctypes.c_int()
        if LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
            raise RuntimeError(f"process {pid} died during the benchmark")
        total += time.clock_gettime(clock.value)
    return total


class Store:
    """A client of one node, with one method for each measured operation on `keys` keys."""

    def __init__(self, server, keys):
        self.server = server
        self.keys = keys
        self.link = http.client.HTTPConnection("127.0.0.1", server.port, timeout=TIMEOUT_S)
        self.lease = self.call("lease/grant", {"TTL": 86400})["ID"]

    def send(self, method, path, body=None):
        self.link.request(method, path, body)
        response = self.link.getresponse()
        text = response.read()
        if response.status != 200:
            self.server.fail(f"responded to {path} with {response.status} {text[:200]}")
        return text

    def post(self, path, request):
        return self.send("POST", "/v3/" + path, json.dumps(request))

    def call(self, path, request):
        return json.loads(self.post(path, request))

    def expect(self, count, wanted=None):
        wanted = self.keys if wanted is None else wanted
        if count != wanted:
            self.server.fail(f"returned {count} results instead of {wanted}")

    def put(self):
        for first in range(0, self.keys, TXN_KEYS):
            self.post("kv/txn", {"success": [
                {"request_put": {"key": b64(key_of(i * SCATTER % self.keys)),
                                 "value": b64(b"%016d" % i), "lease": self.lease}}
                for i in range(first, min(first + TXN_KEYS, self.keys))]})

    def read(self, wanted=None, **options):
        self.expect(self.post("kv/range", {**ALL, **options}).count(b'"key"'), wanted)

    def list_in_pages(self):
        request = {**ALL, "limit": PAGE_KEYS}
        for left in range(self.keys, 0, -PAGE_KEYS):
            page = self.call("kv/range", request)
            self.expect(int(page["count"]), left)
            request.update(key=b64(base64.b64decode(page["kvs"][-1]["key"]) + b"\0"),
                           revision=page["header"]["revision"])

    def list_over_rest(self):
        after = ""
        for left in range(self.keys, 0, -PAGE_KEYS):
            page = json.loads(self.send("GET", f"/growth/?prefix=true&limit={PAGE_KEYS}{after}"))
            self.expect(len(page), min(left, PAGE_KEYS))
            after = "&after=" + urllib.parse.quote(page[-1]["key"])

    def lease_keys(self):
        self.expect(len(self.call("lease/timetolive", {"ID": self.lease, "keys": True})["keys"]))

    def watch(self, revision):
        link = http.client.HTTPConnection("127.0.0.1", self.server.port, timeout=TIMEOUT_S)
        link.request("POST", "/v3/watch", json.dumps({"create_request": {**ALL, "start_revision": revision}}))
        events = 0
        for line in link.getresponse():
            events += line.count(b'"kv"')
            if events >= self.keys or b'"canceled"' in line:
                break
        link.close()
        self.expect(events)

    def revision(self):
        return int(self.call("kv/range", {"key": ALL["key"]})["header"]["revision"])

    def idle(self):
        """Waits until background work, such as a snapshot or physical compaction, has finished."""
        pids = self.server.pids()
        used = -1
        while processor_seconds(pids) - used > 0.005:
            used = processor_seconds(pids)
            time.sleep(0.3)

    def compact(self):
        self.post("kv/put", {"key": b64(b"/other")})
        self.post("kv/compaction", {"revision": self.revision()})
        self.idle()

    def operations(self):
        """Yields the name and the function of each operation. Each needs the state that the last left."""
        yield "put", self.put
        yield "range", self.read
        yield "count", lambda: self.read(0, count_only=True)
        yield "range, descending", lambda: self.read(sort_order="DESCEND")
        yield "range, sorted by value", lambda: self.read(sort_order="ASCEND", sort_target="VALUE")
        yield "range, sorted, limit 10", lambda: self.read(10, limit=10, sort_order="DESCEND", sort_target="MOD")
        yield "list in pages", self.list_in_pages
        yield "list in pages, REST", self.list_over_rest
        yield "keys of a lease", self.lease_keys
        yield "hash", lambda: self.post("maintenance/hash", {})
        yield "watch catch-up", lambda: self.watch(1)
        yield DELETE, lambda: self.expect(int(self.call("kv/deleterange", ALL)["deleted"]))
        yield "watch one large revision", lambda: self.watch(self.revision())
        yield "compaction", self.compact

    def revoke(self):
        """Yields the revocation, which runs in a new store so that it is comparable with the delete."""
        self.put()
        yield REVOKE, lambda: self.post("lease/revoke", {"ID": self.lease})
        self.read(0)


def measure(directory, args, engine, keys, operations):
    """Runs operations in a new store. Returns the processor seconds of each one by name."""
    server = Metastore(directory, os.path.join(args.build, "metastore"),
                       ["--storage", engine, "--request-timeout", f"{TIMEOUT_S}s"])
    server.data = "growth"
    seconds = {}
    try:
        server.start()
        store, pids = Store(server, keys), server.pids()
        for name, operation in operations(store):
            store.idle()
            before = processor_seconds(pids)
            operation()
            seconds[name] = processor_seconds(pids) - before
    finally:
        server.clean()
        shutil.rmtree(server.data_dir())
    return seconds


def goal_text(is_met):
    return "met" if is_met else "MISSED"


def growth(results, directory, args):
    sizes = [max(10, args.keys // 100), max(20, args.keys // 10), max(40, args.keys)]
    for engine in ENGINES:
        runs = [{**measure(directory, args, engine, keys, Store.operations),
                 **measure(directory, args, engine, keys, Store.revoke)} for keys in sizes]
        print(f"{engine + ', processor ms':26}" + "".join(f"{keys:>11,}" for keys in sizes)
              + f"   exponent <= {EXPONENT_MAX}")
        for name in runs[0]:
            exponent = math.log(runs[-1][name] / runs[-2][name], sizes[-1] / sizes[-2])
            print(f"{name:26}" + "".join(f"{run[name] * 1000:11,.1f}" for run in runs)
                  + f"{exponent:11.2f} {goal_text(exponent <= EXPONENT_MAX)}")
            for keys, run in zip(sizes, runs):
                results.add(f"growth: {name}, {keys} keys", engine, run[name])
        factors = [run[REVOKE] / run[DELETE] for run in runs]
        print(f"{f'revoke / delete <= {REVOKE_FACTOR_MAX}':26}" + "".join(f"{factor:11.2f}" for factor in factors)
              + f"{'':11} {goal_text(max(factors) <= REVOKE_FACTOR_MAX)}", flush=True)


PARTS = {"growth": growth}
