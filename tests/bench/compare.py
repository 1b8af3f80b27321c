#!/usr/bin/env python3
"""Compares the performance of two builds of metastore.

    compare.py BEFORE/metastore AFTER/metastore [--rounds N] [--seconds S] [-- options of the nodes]

The measurements are those of the benchmark's "throughput" part. A machine's speed can drift by more
than the difference between two builds. Each measurement therefore alternates between the builds,
and the result is the median of the ratios, with its 95% confidence interval.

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

from report import Results, machine, number
from servers import Metastore, running
from single import wrk

# The nodes are restarted periodically, because the layout of memory and files affects their speed.
ROUNDS_PER_START = 5


def steal_ms():
    """Returns the total time for which the hypervisor has withheld this machine's cores."""
    with open("/proc/stat", encoding="ascii") as stat:
        return int(stat.readline().split()[8]) * 1000 // os.sysconf("SC_CLK_TCK")


def measure(results, stolen, servers, seconds):
    for kind in ("put", "get"):
        for server in servers:
            before_ms = steal_ms()
            rate, _, p99 = wrk(server, kind, 64, seconds)
            stolen[server.name] += steal_ms() - before_ms
            results.add(f"{kind.upper()}/s, 64 connections", server.name, rate)
            results.add(f"{kind.upper()} p99 in us, 64 connections", server.name, p99)
        for server in servers:
            _, p50, _ = wrk(server, kind, 1, 1)
            results.add(f"{kind.upper()} p50 in us, 1 connection", server.name, p50)


def run_rounds(results, stolen, args, rounds):
    # The data goes into the build directory, because /tmp may be a tmpfs instead of a real disk.
    with tempfile.TemporaryDirectory(prefix="bench-data-", dir=os.path.dirname(args.after)) as where:
        servers = [Metastore(where, binary, args.options) for binary in (args.before, args.after)]
        servers[0].name, servers[1].name = "before", "after"
        with running(servers):
            for server in servers:
                wrk(server, "put", 64, 3)  # create the keys and warm up
            for count in rounds:
                print(f"\r  round {count + 1} of {args.rounds}", end="", file=sys.stderr, flush=True)
                measure(results, stolen, servers if count % 2 == 0 else servers[::-1], args.seconds)


def interval(values):
    """Returns the sign test's 95% confidence interval of the median, or None for too few values."""
    values, count = sorted(values), len(values)
    ranks = [rank for rank in range(count // 2)
             if sum(math.comb(count, i) for i in range(rank + 1)) / 2 ** count <= 0.025]
    return (values[ranks[-1]], values[-1 - ranks[-1]]) if ranks else None


def print_table(results):
    print(f"{'metric':30}{'before':>9}{'after':>9}{'ratio':>7}  95% interval")
    for metric, samples in results.samples.items():
        ratios = [after / before for before, after in zip(samples["before"], samples["after"])]
        bounds = interval(ratios)
        print(f"{metric:30}{number(results.median(metric, 'before')):>9}"
              f"{number(results.median(metric, 'after')):>9}{statistics.median(ratios):7.3f}  "
              + (f"{bounds[0]:.3f} to {bounds[1]:.3f}" if bounds else "-"))


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("before", type=os.path.abspath)
    parser.add_argument("after", type=os.path.abspath)
    parser.add_argument("options", nargs="*", help="options passed to both nodes")
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--seconds", type=int, default=1, help="duration of each 64-connection run")
    args = parser.parse_intermixed_args()
    if args.rounds < 1 or args.seconds < 1:
        parser.error("--rounds and --seconds must be positive")
    print(f"{machine()}; {args.rounds} rounds", flush=True)
    results, stolen = Results(), {"before": 0, "after": 0}
    for first in range(0, args.rounds, ROUNDS_PER_START):
        run_rounds(results, stolen, args, range(first, min(first + ROUNDS_PER_START, args.rounds)))
    print(file=sys.stderr)
    print_table(results)
    print(f"{'total steal time in ms':30}{stolen['before']:9,}{stolen['after']:9,}")


if __name__ == "__main__":
    main()
