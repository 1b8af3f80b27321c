#!/usr/bin/env python3
"""Runs an instrumented metastore through the common workloads, which writes its profile.

    train.py BUILD PROGRAM

The sizes differ from those of the benchmark, so that the profile is not fitted to it.
"""
import os
import sys
import tempfile
import time
import types

import production
from comparison import compact, created, fill, load
from generators import Run, measure

DATA = {"keys": 3000, "value_bytes": 1500}
SATURATED = [load("put", 4, 48), load("range", 16, 96), load("range", 2, 16, serializable=1), load("txn", 2, 4),
             load("kubernetes", 4, 48), load("fanout", 5, watches=200), load("renew", calls=64, leases=500)]
LONE = [load("put"), load("range"), load("kubernetes", 1, 3)]


def train(server, args):
    """Sends each workload to the leader, and the light ones to a follower too."""
    fill(server, args, **DATA)
    measure(server, args, "grant", leases=500, first=1, ttl=3600, calls=16)
    for options in SATURATED:
        measure(server, args, seconds=1, **DATA, **options)
    measure(server, args, "list", page=300, **DATA)
    for node in getattr(server, "nodes", [server])[:2]:
        for options in LONE:
            measure(server, args, seconds=1, port=node.port, **DATA, **options)
    with Run(server, args, "paced", rate=1500, connections=4, **DATA) as run:
        compact(server.leader())
        measure(server, args, "backup", **DATA)
        time.sleep(1)
        run.signal()
        run.wait()
    fill(server, args, 30000, 90)


def train_rest(server):
    for number in range(500):
        for method, body in (("PUT", b"v" * number), ("GET", None)):
            with server.leader().request(method, f"/training/{number % 50}", body) as response:
                response.read()


def main(build, program):
    """A worker writes its profile when it exits, and outside its sandbox."""
    options = ["--sandbox", "off"]
    contenders = {"memory": (os.path.abspath(program), options)}
    if os.environ.get("ROCKSDB") != "0":
        contenders["rocksdb"] = (os.path.abspath(program), [*options, "--storage", "rocksdb"])
    args = types.SimpleNamespace(build=os.path.abspath(build), contenders=contenders)
    with tempfile.TemporaryDirectory(prefix="training-", dir=build) as directory:
        for clustered, has_tls in ((False, False), (True, False), (True, True)):
            with created(directory, args, clustered) as servers:
                for server in servers:
                    print(f"training: {server.name}, {3 if clustered else 1} nodes{', TLS' * has_tls}", flush=True)
                    if has_tls:
                        certificates = production.Certificates(directory)
                        for node in server.nodes:
                            certificates.require(node)
                    server.start()
                    if not has_tls:  # The load generator has no TLS.
                        train(server, args)
                    train_rest(server)
                    server.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
