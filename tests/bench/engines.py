"""Benchmarks of the storage engines: RocksDB against memory, large data sets, and snapshots."""
import json
import os
import re
import signal
import subprocess
import tempfile
import time

from servers import Metastore
from single import KEYS, put_until_acknowledged, wrk

MEMORY, ROCKSDB = "memory", "rocksdb"
BENCH_KEYS = 200000
RATE = 10000
TIMEOUT_S = 120


def make_server(directory, args, engine, *options):
    server = Metastore(directory, os.path.join(args.build, "metastore"),
                       ["--storage", engine, *options])
    server.data = engine
    return server


def load(server, args, keys, connections=128):
    out = subprocess.run([os.path.join(args.build, "tests/bench/load"), str(server.port),
                          str(keys), str(connections)],
                         capture_output=True, text=True, check=True).stdout
    return json.loads(out)["per_second"]


def column(engine):
    """Returns the table column of an engine. RocksDB is the subject, and memory is the baseline."""
    return "metastore" if engine == ROCKSDB else MEMORY


def microbenchmark(results, args):
    with tempfile.TemporaryDirectory(prefix="engine-", dir=args.build) as directory:
        for engine in (MEMORY, ROCKSDB):
            where = "/dev/shm" if engine == MEMORY else directory
            out = subprocess.run([os.path.join(args.build, "tests/bench/engine_bench"),
                                  str(BENCH_KEYS), engine, where],
                                 capture_output=True, text=True, check=True).stdout
            for label, metric in (("get, any key", "engine: get"),
                                  ("overwrite random keys, batches of 256", "engine: put"),
                                  ("range of 100 keys", "engine: range of 100")):
                us = float(re.search(rf"^{label} +([\d.]+) us", out, re.M).group(1))
                results.add(metric, column(engine), 1e6 / us)


def engines(results, directory, args):
    microbenchmark(results, args)
    servers = {engine: make_server(directory, args, engine) for engine in (MEMORY, ROCKSDB)}
    try:
        for server in servers.values():
            server.start()
            wrk(server, server.put, 64, max(1, args.seconds // 2))  # create the keys and warm up
        for _ in range(args.rounds):
            for engine, server in servers.items():
                rate, _, p99 = wrk(server, server.put, 64, args.seconds)
                results.add("RocksDB PUT/s, 64 connections", column(engine), rate)
                results.add("RocksDB PUT p99", column(engine), p99)
                rate, _, p99 = wrk(server, server.get, 64, args.seconds)
                results.add(f"RocksDB GET/s, {KEYS} hot keys", column(engine), rate)
                results.add("RocksDB GET p99", column(engine), p99)
    finally:
        for server in servers.values():
            server.clean()


def timed_start(server):
    started = time.monotonic()
    server.start()
    return (time.monotonic() - started) * 1000


def paced_get_p99_ms(server, args):
    out = subprocess.run([os.path.join(args.build, "tests/bench/paced"), str(server.port),
                          str(args.many), str(RATE), str(args.seconds), "64"],
                         capture_output=True, text=True, check=True).stdout
    return json.loads(out)["p99_us"] / 1000


def tenmillion(results, directory, args):
    server = make_server(directory, args, ROCKSDB)
    try:
        server.start()
        results.add("RocksDB load PUT/s, distinct keys", "metastore", load(server, args, args.many))
        results.add("RocksDB PSS after loading", "metastore", server.pss_mb())
        for _ in range(min(args.rounds, 3)):
            server.stop()
            results.add("RocksDB start after a clean shutdown", "metastore", timed_start(server))
            server.kill()
            results.add("RocksDB start after a power failure", "metastore", timed_start(server))
            results.add("RocksDB GET p99 at 10,000/s, any key", "metastore",
                        paced_get_p99_ms(server, args))
            results.add("RocksDB PSS", "metastore", server.pss_mb())
            os.kill(server.worker("storaged"), signal.SIGKILL)
            results.add("RocksDB recovery from kill -9 of storaged", "metastore",
                        put_until_acknowledged(server))
        results.add("RocksDB disk / raw bytes", "metastore",
                    server.metric("metastore_rocksdb_sst_bytes") / (args.many * (16 + 128)))
    finally:
        server.clean()


def snapshot(results, directory, args):
    """Measures PUT latency during a snapshot, which is triggered by lowering snapshot-count."""
    path = os.path.join(directory, "snapshot.ini")
    server = make_server(directory, args, MEMORY, "--config", path)

    def write(count):
        with open(path, "w", encoding="ascii") as f:
            f.write(f"snapshot-count = {count}\n")

    write(10 ** 12)
    try:
        server.start()
        load(server, args, args.keys)
        for _ in range(args.rounds):
            results.add("PUT p99 while a snapshot is written", "before",
                        wrk(server, server.put, 64, 1)[2])
        write(1)
        server.process.send_signal(signal.SIGHUP)
        deadline = time.monotonic() + TIMEOUT_S
        while server.metric("metastore_snapshots_total") == 0:
            if time.monotonic() > deadline:
                server.fail("did not write a snapshot")
            results.add("PUT p99 while a snapshot is written", "metastore",
                        wrk(server, server.put, 64, 1)[2])
    finally:
        server.clean()


# See report.rows_of() for the format.
GOALS = {
    "engine: get": ("/s", MEMORY, "", None),
    "engine: put": ("/s", MEMORY, "", None),
    "engine: range of 100": ("/s", MEMORY, "", None),
    "RocksDB PUT/s, 64 connections": ("/s", MEMORY, ">= 0.8 x memory",
                                      lambda m, e, y: m >= 0.8 * y),
    "RocksDB PUT p99": ("us", MEMORY, "", None),
    f"RocksDB GET/s, {KEYS} hot keys": ("/s", MEMORY, ">= 0.6 x memory",
                                        lambda m, e, y: m >= 0.6 * y),
    "RocksDB GET p99": ("us", MEMORY, "", None),
    "RocksDB load PUT/s, distinct keys": ("/s", None, "", None),
    "RocksDB PSS after loading": ("MB", None, "< 600 MB", lambda m, e, y: m < 600),
    "RocksDB start after a clean shutdown": ("ms", None, "< 2000 ms", lambda m, e, y: m < 2000),
    "RocksDB start after a power failure": ("ms", None, "< 2000 ms", lambda m, e, y: m < 2000),
    "RocksDB GET p99 at 10,000/s, any key": ("ms", None, "< 5 ms", lambda m, e, y: m < 5),
    "RocksDB PSS": ("MB", None, "< 600 MB", lambda m, e, y: m < 600),
    "RocksDB recovery from kill -9 of storaged": ("ms", None, "", None),
    "RocksDB disk / raw bytes": ("x", None, "", None),
    "PUT p99 while a snapshot is written": ("us", "before", "<= 2 x before",
                                            lambda m, e, y: m <= 2 * y),
}

PARTS = {"engines": engines, "tenmillion": tenmillion, "snapshot": snapshot}
