"""One node over gRPC: calls to etcd's KV service, the same bytes for every server."""
import base64
import json
import os
import re
import statistics
import subprocess
import sys

KEY = b"/bench/000000001"
VALUE = b"v" * 128

# Protobuf: field 1 is the key, field 2 the value, each behind its length.
BODIES = {"Range": b"\x0a\x10" + KEY, "Put": b"\x0a\x10" + KEY + b"\x12\x80\x01" + VALUE}


def version(server):
    """How often the key was written."""
    body = json.dumps({"key": base64.b64encode(KEY).decode()}).encode()
    with server.request("POST", "/v3/kv/range", body) as answer:
        return int(json.load(answer).get("kvs", [{}])[0].get("version", 0))


def h2load(server, call, connections, streams, seconds):
    """Calls a second, and the times that the calls took in us, sorted."""
    path = os.path.join(server.dir, "grpc-" + call)
    with open(path, "wb") as body:
        body.write(b"\0" + len(BODIES[call]).to_bytes(4, "big") + BODIES[call])
    log = path + ".log"
    open(log, "w", encoding="ascii").close()  # h2load adds to it
    before = version(server)
    out = subprocess.run(
        ["h2load", "-t1", f"-c{connections}", f"-m{streams}", f"-D{seconds}", "-d", path,
         f"--log-file={log}", "-H", "content-type: application/grpc", "-H", "te: trailers",
         f"http://127.0.0.1:{server.port}/etcdserverpb.KV/{call}"],
        capture_output=True, text=True, check=True).stdout
    rate = re.search(r"^finished in .*, ([0-9.]+) req/s", out, re.M)
    done = re.search(r"(\d+) done, (\d+) succeeded", out)
    answered = re.search(r"\((\d+)\) data$", out, re.M)
    if not rate or not done or not answered or done.group(1) != done.group(2):
        sys.exit(f"bench: {server.name}: not all calls of {call} succeeded: {out}")
    # Errors of gRPC are in trailers, which h2load does not look at; but they have no data.
    calls = int(done.group(1))
    if call == "Range" and int(answered.group(1)) < calls * len(VALUE) or \
            call == "Put" and version(server) - before < calls:
        sys.exit(f"bench: {server.name}: not all of {calls} calls of {call} were carried out")
    with open(log, encoding="ascii") as lines:
        return float(rate.group(1)), sorted(int(line.split()[2]) for line in lines)


def grpc(results, servers, args):
    running = [server for server in servers[:2] if server is not None]
    for server in running:
        server.start()
    try:
        for server in running:
            h2load(server, "Put", 64, 1, 1)  # the key exists, all is warm
        for _ in range(args.rounds):
            for server in running:
                for call in BODIES:
                    rate, times_us = h2load(server, call, 64, 1, args.seconds)
                    results.add(f"gRPC {call}/s, 64 connections", server.name, rate)
                    results.add(f"gRPC {call} p99, 64 connections", server.name,
                                statistics.quantiles(times_us, n=100)[98])
                    rate, _ = h2load(server, call, 4, 100, args.seconds)
                    results.add(f"gRPC {call}/s, 4 with 100 calls", server.name, rate)
    finally:
        for server in running:
            server.stop()


# As report.rows_of reads them.
GOALS = {f"gRPC {call}{what}": (unit, None, "", None) for call in ("Put", "Range")
         for what, unit in (("/s, 64 connections", "/s"), (" p99, 64 connections", "us"),
                            ("/s, 4 with 100 calls", "/s"))}

PARTS = {"grpc": grpc}
