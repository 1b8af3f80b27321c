"""Benchmarks of the etcd KV service over gRPC and JSON. Every server receives identical requests."""
import base64
import json
import os
import re
import statistics
import subprocess
import sys

from servers import running
from single import wrk

KEY = b"/bench/000000001"
VALUE = b"v" * 128

# Protobuf encoding: field 1 is the key and field 2 is the value. Both are length-prefixed.
BODIES = {"Range": b"\x0a\x10" + KEY, "Put": b"\x0a\x10" + KEY + b"\x12\x80\x01" + VALUE}


def version(server):
    """Returns the version of KEY, which is the number of times it was written."""
    body = json.dumps({"key": base64.b64encode(KEY).decode()}).encode()
    with server.request("POST", "/v3/kv/range", body) as response:
        return int(json.load(response).get("kvs", [{}])[0].get("version", 0))


def h2load(server, call, connections, streams, seconds):
    """Returns calls per second and the sorted latencies in us (empty with several connections)."""
    path = os.path.join(server.dir, "grpc-" + call)
    with open(path, "wb") as body:
        body.write(b"\0" + len(BODIES[call]).to_bytes(4, "big") + BODIES[call])
    log = path + ".log"
    open(log, "w", encoding="ascii").close()  # truncate the file, because h2load appends
    before = version(server)
    out = subprocess.run(
        ["h2load", "-t1", f"-c{connections}", f"-m{streams}", f"-D{seconds}", "-d", path,
         *([f"--log-file={log}"] if connections == 1 else []),  # logging costs one write per call
         "-H", "content-type: application/grpc", "-H", "te: trailers",
         f"http://127.0.0.1:{server.port}/etcdserverpb.KV/{call}"],
        capture_output=True, text=True, check=True).stdout
    rate = re.search(r"^finished in .*, ([0-9.]+) req/s", out, re.M)
    done = re.search(r"(\d+) done, (\d+) succeeded", out)
    data_bytes = re.search(r"\((\d+)\) data$", out, re.M)
    if not rate or not done or not data_bytes or done.group(1) != done.group(2):
        sys.exit(f"bench: {server.name}: some {call} calls failed: {out}")
    # h2load ignores the trailers that carry gRPC errors. Failed calls are detected by their missing
    # response data or missing writes instead.
    calls = int(done.group(1))
    if call == "Range" and int(data_bytes.group(1)) < calls * len(VALUE) or \
            call == "Put" and version(server) - before < calls:
        sys.exit(f"bench: {server.name}: some of the {calls} {call} calls returned a gRPC error")
    with open(log, encoding="ascii") as lines:
        return float(rate.group(1)), sorted(int(line.split()[2]) for line in lines)


def measure(results, server, seconds):
    name = server.name
    results.add("gRPC Put/s, 8 x 8 calls", name, h2load(server, "Put", 8, 8, seconds)[0])
    if name == "metastore":
        results.add("gRPC Put/s, 8 x 8 calls", "REST", wrk(server, "put", 64, seconds)[0])
    results.add("gRPC Range/s, 64 x 10 calls", name, h2load(server, "Range", 64, 10, seconds)[0])
    for call in BODIES:
        _, times_us = h2load(server, call, 1, 1, max(1, seconds // 2))
        results.add(f"gRPC {call} p50, 1 client", name, statistics.median(times_us))
    results.add("JSON put/s, 64 connections", name, wrk(server, "etcd-put", 64, seconds)[0])
    results.add("JSON range/s, 64 connections", name, wrk(server, "etcd-get", 64, seconds)[0])


def grpc(results, servers, args):
    with running(servers[:2]) as both:
        for server in both:
            h2load(server, "Put", 8, 8, 1)  # create the key and warm up
        for _ in range(args.rounds):
            for server in both:
                measure(results, server, args.seconds)


def times_etcd(factor):
    return ("/s", None, f">= {factor} x etcd", lambda m, e, y: e is None or m >= factor * e)


HALF_OF_ETCD = ("us", None, "<= 0.5 x etcd", lambda m, e, y: e is None or m <= e / 2)

# See report.rows_of() for the format.
GOALS = {
    "gRPC Put/s, 8 x 8 calls": ("/s", "REST", ">= 4 x etcd, >= REST", lambda m, e, y: m >= max(y, 4 * (e or 0))),
    "gRPC Range/s, 64 x 10 calls": ("/s", None, ">= 8 x etcd, >= 150000",
                                    lambda m, e, y: m >= max(150000, 8 * (e or 0))),
    "gRPC Put p50, 1 client": HALF_OF_ETCD,
    "gRPC Range p50, 1 client": HALF_OF_ETCD,
    "JSON put/s, 64 connections": times_etcd(4),
    "JSON range/s, 64 connections": times_etcd(8),
}

PARTS = {"grpc": grpc}
