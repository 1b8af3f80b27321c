#!/usr/bin/env python3
"""Compares the performance of two builds of metastore.

    compare.py BEFORE/metastore AFTER/metastore [--parts LIST] [--rounds N] [--seconds S] [-- options of the nodes]

The parts are those of the comparison with etcd (see comparison.py), and "rest" for the REST API.
The load generators are taken from the directory of the second build, or from --build.

A machine's speed can drift by more than the difference between two builds. Each measurement
therefore alternates between the builds, and the result is the median of the ratios, with its 95%
confidence interval. The interval needs at least 6 rounds.

A virtual machine is paused when it exceeds its CPU quota. The busier build is paused more often,
and the pauses dominate its p99 latency. The last line of output shows this steal time. Run under
`taskset -c 0` to keep both builds below the quota.
"""
import argparse
import math
import os
import statistics
import sys
import tempfile

sys.dont_write_bytecode = True  # do not write __pycache__ into the source tree

import comparison
from report import Results, machine, number, print_columns
from single import create_keys, wrk

# The nodes are restarted periodically, because the layout of memory and files affects their speed.
ROUNDS_PER_START = 6


def steal_ms():
    """Returns the total time for which the hypervisor has withheld this machine's cores."""
    with open("/proc/stat", encoding="ascii") as stat:
        return int(stat.readline().split()[8]) * 1000 // os.sysconf("SC_CLK_TCK")


def rest(results, directory, args):
    with comparison.started(directory, args) as servers:
        for server in servers:
            create_keys(server, args)
        for server in comparison.interleaved(servers, args.rounds):
            for kind in ("put", "get"):
                rate, _, p99 = wrk(server, kind, 64, args.seconds)
                results.add(f"{kind.upper()}/s, 64 connections", server.name, rate)
                results.add(f"{kind.upper()} p99 in us, 64 connections", server.name, p99)
                results.add(f"{kind.upper()} p50 in us, 1 connection", server.name, wrk(server, kind, 1, 1)[1])


PARTS = {**comparison.PARTS, "rest": rest}


def interval(values):
    """Returns the sign test's 95% confidence interval of the median, or None for too few values."""
    values, count = sorted(values), len(values)
    ranks = [rank for rank in range(count // 2)
             if sum(math.comb(count, i) for i in range(rank + 1)) / 2 ** count <= 0.025]
    return (values[ranks[-1]], values[-1 - ranks[-1]]) if ranks else None


def print_table(results):
    lines = [["metric", "before", "after", "ratio", "95% interval"]]
    for metric, samples in results.samples.items():
        ratios = [after / before for before, after in zip(samples["before"], samples["after"])]
        bounds = interval(ratios)
        lines.append([metric, number(results.median(metric, "before")), number(results.median(metric, "after")),
                      f"{statistics.median(ratios):.3f}", f"{bounds[0]:.3f} to {bounds[1]:.3f}" if bounds else "-"])
    print_columns(lines, left=(0,))


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("before", type=os.path.abspath)
    parser.add_argument("after", type=os.path.abspath)
    parser.add_argument("options", nargs="*", help="options passed to both nodes")
    parser.add_argument("--parts", default="put,put1", help="comma-separated subset of " + ",".join(PARTS))
    parser.add_argument("--build", type=os.path.abspath, help="build directory that has the load generators")
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--seconds", type=int, default=1, help="duration of each measurement")
    parser.add_argument("--keys", type=int, default=100000, help="number of keys for the part list")
    args = parser.parse_intermixed_args()
    if not set(args.parts.split(",")) <= set(PARTS) or min(args.rounds, args.seconds, args.keys) < 1:
        parser.error("unknown part, or a number that is not positive")
    args.build = args.build or os.path.dirname(args.after)
    args.sample_pages = 1
    args.contenders = {"before": (args.before, args.options), "after": (args.after, args.options)}
    print(f"{machine()}; {args.rounds} rounds", flush=True)
    results, rounds, first_steal_ms = Results(), args.rounds, steal_ms()
    for name in args.parts.split(","):
        for first in range(0, rounds, ROUNDS_PER_START):
            print(f"  {name}: round {first + 1} of {rounds}", file=sys.stderr, flush=True)
            args.rounds = min(ROUNDS_PER_START, rounds - first)
            # The data goes into the build directory, because /tmp may be a tmpfs instead of a real disk.
            with tempfile.TemporaryDirectory(prefix="bench-data-", dir=args.build) as directory:
                PARTS[name](results, directory, args)
    print_table(results)
    print(f"total steal time: {steal_ms() - first_steal_ms:,} ms")


if __name__ == "__main__":
    main()
