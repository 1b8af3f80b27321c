#!/usr/bin/env python3
"""Benchmarks metastore against etcd, a bare libh2o handler and the raw disk.

    bench.py --build DIR [--parts LIST] [--rounds N] [--seconds S]

Parts:
    one node          throughput, grpc, watch, leases, memory, million, start, auth
    storage engines   engines, tenmillion, snapshot, growth
    three nodes       cluster, failover, catchup

The rounds of all servers are interleaved, so that a change in the machine's speed affects them
equally. The table shows medians and their spread. The results are also written to DIR/bench.json
and DIR/bench.svg. Requires wrk and h2load. etcd is measured if it is on the PATH.
"""
import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile

import cluster
import engines
import growth
import grpc_calls
import security
import single
import streams
from report import Results, machine, print_table, rows_of, write_chart
from servers import BareH2o, Etcd, Metastore

ONE_NODE = {**grpc_calls.PARTS, **streams.PARTS, **single.PARTS}
OTHER_PARTS = {**engines.PARTS, **growth.PARTS, **security.PARTS, **cluster.PARTS}
GOALS = {**single.GOALS, **grpc_calls.GOALS, **streams.GOALS, **engines.GOALS, **security.GOALS,
         **cluster.GOALS}


def run_single(results, selected, directory, args):
    bare_path = os.path.join(args.build, "tests/bench/bare_h2o")
    servers = [Metastore(directory, os.path.join(args.build, "metastore")),
               Etcd(directory) if shutil.which("etcd") else None,
               BareH2o(directory, bare_path) if os.path.exists(bare_path) else None]
    try:
        for name, part in ONE_NODE.items():
            if name in selected:
                for server in filter(None, servers):
                    server.data = "million" if name == "start" else name
                print(f"  measuring {name}", flush=True)
                part(results, servers, args)
    finally:
        for server in filter(None, servers):
            server.clean()


def etcd_version():
    """Returns the version of the etcd on the PATH, or None if there is none."""
    return subprocess.check_output(["etcd", "--version"], text=True).split()[2] if shutil.which("etcd") else None


def main():
    names = list(ONE_NODE) + list(OTHER_PARTS)
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--build", required=True)
    parser.add_argument("--parts", default=",".join(names), help="comma-separated subset of " + ",".join(names))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=5, help="duration of each measurement")
    parser.add_argument("--keys", type=int, default=single.MILLION,
                        help="number of keys for the parts million, snapshot, growth and catchup")
    parser.add_argument("--many", type=int, default=10 * single.MILLION,
                        help="number of keys for the part tenmillion")
    parser.add_argument("--watches", type=int, default=single.MILLION,
                        help="number of idle watches for the part watch")
    args = parser.parse_args()
    args.build = os.path.abspath(args.build)
    selected = args.parts.split(",")
    if not set(selected) <= set(names) or args.rounds < 1 or args.seconds < 1 or args.keys < 1 \
            or args.many < 1 or args.watches < 1:
        parser.error("unknown part, or a number that is not positive")

    subtitle = f"{machine()}; medians of {args.rounds} rounds, {args.seconds} s each"
    print(subtitle)
    print("wrk -t1 -c64 and -c1, 16 B keys, 128 B values; etcd through its JSON gateway"
          if shutil.which("etcd") else "etcd is not installed: the etcd columns will be empty", flush=True)
    results = Results()
    # The data goes into the build directory, because /tmp may be a tmpfs instead of a real disk.
    directory = tempfile.mkdtemp(prefix="bench-data-", dir=args.build)
    try:
        run_single(results, selected, directory, args)
        for name, part in OTHER_PARTS.items():
            if name in selected:
                print(f"  measuring {name}", flush=True)
                part(results, directory, args)
    finally:
        shutil.rmtree(directory, ignore_errors=True)

    rows = rows_of(results, GOALS)
    if rows:
        print_table(rows)
    with open(os.path.join(args.build, "bench.json"), "w", encoding="utf-8") as f:
        json.dump({"machine": machine(), "etcd_version": etcd_version(), "command": sys.argv, "rounds": args.rounds,
                   "seconds": args.seconds, "rows": rows, "samples": results.samples}, f, indent=1)
    write_chart(rows, os.path.join(args.build, "bench.svg"), subtitle)


if __name__ == "__main__":
    main()
