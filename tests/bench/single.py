"""Benchmarks of one node over HTTP: throughput, latency, size and recovery time."""
import json
import os
import re
import signal
import socket
import subprocess
import sys
import time

from generators import cpu_ns_when_idle, measure
from servers import running

HERE = os.path.dirname(os.path.abspath(__file__))
KEYS = 10000
MILLION = 1000000
RAW_BYTES_PER_KEY = 16 + 128


def wrk(server, kind, connections, seconds, authorization=None):
    command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--timeout", "10s",
               *(["-H", "Authorization: " + authorization] if authorization else []),
               "-s", os.path.join(HERE, "requests.lua"), f"http://127.0.0.1:{server.port}",
               "--", kind, str(KEYS)]
    out = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    line = re.search(r"^RESULT (.*)$", out, re.M)
    if line is None:
        sys.exit(f"bench: wrk printed no result: {out}")
    values = {k: int(v) for k, v in (pair.split("=") for pair in line.group(1).split())}
    if values["errors"] > 0:
        sys.exit(f"bench: {server.name}: {values['errors']} of {values['requests']} {kind} failed")
    return values["requests"] / (values["duration_us"] / 1e6), values["p50_us"], values["p99_us"]


def create_keys(server, args):
    """Writes the keys that wrk() uses, which are numbered from 1."""
    measure(server, args, "fill", keys=KEYS + 1)


def busy_wrk(results, metric, server, node, kind, seconds):
    """Records the throughput of 64 connections to a node of the server, and the server's CPU time.

    Returns the p99 latency.
    """
    pids = server.pids()
    before_ns = cpu_ns_when_idle(pids)
    rate, _, p99 = wrk(node, kind, 64, seconds)
    results.add(metric, server.name, rate)
    results.add(metric + ": CPU", server.name, (cpu_ns_when_idle(pids) - before_ns) / 1000 / (rate * seconds))
    return p99


def with_cpu(goals):
    """Adds a row for the CPU time per request after each throughput row of busy_wrk()."""
    rows = {}
    for metric, goal in goals.items():
        rows[metric] = goal
        if goal[0] == "/s":
            rows[metric + ": CPU"] = ("us", None, "", None)
    return rows


def throughput(results, servers, args):
    metastore, etcd, _ = servers
    with running(servers) as active:
        for server in (metastore, etcd):
            if server is not None:
                create_keys(server, args)
        for _ in range(args.rounds):
            for server in active:
                measure_server(results, server, args.seconds)
            probe = subprocess.run([os.path.join(args.build, "tests/bench/disk_probe"),
                                    metastore.dir, "500"],
                                   capture_output=True, text=True, check=True).stdout
            results.add("PUT p50, 1 connection", "disk", json.loads(probe)["p50_us"])


def measure_server(results, server, seconds):
    if hasattr(server, "put"):
        busy_wrk(results, "JSON put/s, 64 connections", server, server, "etcd-put", seconds)
        busy_wrk(results, "JSON range/s, 64 connections", server, server, "etcd-get", seconds)
        p99 = busy_wrk(results, "PUT/s, 64 connections", server, server, server.put, seconds)
        results.add("PUT p99, 64 connections", server.name, p99)
        _, p50, _ = wrk(server, server.put, 1, max(1, seconds // 2))
        results.add("PUT p50, 1 connection", server.name, p50)
    p99 = busy_wrk(results, "GET/s, 64 connections", server, server, server.get, seconds)
    results.add("GET p99, 64 connections", server.name, p99)
    _, p50, _ = wrk(server, server.get, 1, max(1, seconds // 2))
    results.add("GET p50, 1 connection", server.name, p50)


def put_until_acknowledged(server):
    """Sends one PUT on a new connection, and returns the time until the response in ms."""
    started = time.monotonic()
    with socket.create_connection(("127.0.0.1", server.port), timeout=30) as s:
        s.sendall(b"PUT /bench/again HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\n\r\nx")
        response = s.recv(4096)
    if not response.startswith(b"HTTP/1.1 204"):
        sys.exit(f"bench: unexpected response to PUT: {response[:60]!r}")
    return (time.monotonic() - started) * 1000


def million(results, servers, args):
    metastore = servers[0]
    metastore.start()
    out = subprocess.run([os.path.join(args.build, "tests/bench/load"), str(metastore.port),
                          str(args.keys), "128"], capture_output=True, text=True, check=True).stdout
    results.add("load PUT/s, distinct keys", "metastore", json.loads(out)["per_second"])
    raw = args.keys * RAW_BYTES_PER_KEY
    results.add("memory engine / raw bytes", "metastore",
                metastore.metric("metastore_store_bytes") / raw)
    for _ in range(args.rounds):
        pid = metastore.worker("storaged")
        os.kill(pid, signal.SIGKILL)
        results.add("recovery from kill -9 of storaged", "metastore", put_until_acknowledged(metastore))
    results.add("PSS after loading", "metastore", metastore.pss_mb())
    metastore.stop()
    measure_starts(results, metastore, args)


def measure_starts(results, metastore, args):
    for _ in range(min(args.rounds, 3)):
        started = time.monotonic()
        metastore.start()
        results.add("start after a clean shutdown", "metastore", (time.monotonic() - started) * 1000)
        metastore.kill()
        metastore.lose_memory()
        started = time.monotonic()
        metastore.start()
        results.add("start after a power failure", "metastore", (time.monotonic() - started) * 1000)
        metastore.stop()


# See report.rows_of() for the format.
GOALS = {
    "PUT/s, 64 connections": ("/s", None, ">= 4 x etcd, >= 30000",
                              lambda m, e, y: m >= 30000 and (e is None or m >= 4 * e)),
    "PUT p99, 64 connections": ("us", None, "", None),
    "PUT p50, 1 connection": ("us", "disk", "<= 2.5 x disk", lambda m, e, y: m <= 2.5 * y),
    "GET/s, 64 connections": ("/s", "bare h2o", ">= 10 x etcd, >= 0.7 x bare",
                              lambda m, e, y: (e is None or m >= 10 * e)
                              and (y is None or m >= 0.7 * y)),
    "GET p99, 64 connections": ("us", "bare h2o", "", None),
    "GET p50, 1 connection": ("us", "bare h2o", "", None),
    "JSON put/s, 64 connections": ("/s", None, ">= 4 x etcd", lambda m, e, y: e is None or m >= 4 * e),
    "JSON range/s, 64 connections": ("/s", None, ">= 8 x etcd", lambda m, e, y: e is None or m >= 8 * e),
    "load PUT/s, distinct keys": ("/s", None, "", None),
    "memory engine / raw bytes": ("x", None, "<= 2.2", lambda m, e, y: m <= 2.2),
    "PSS after loading": ("MB", None, "", None),
    "recovery from kill -9 of storaged": ("ms", None, "< 100 ms", lambda m, e, y: m < 100),
    "start after a clean shutdown": ("ms", None, "< 1000 ms", lambda m, e, y: m < 1000),
    "start after a power failure": ("ms", None, "< 3000 ms", lambda m, e, y: m < 3000),
}

PARTS = {"throughput": throughput, "million": million}
