#!/usr/bin/env python3
"""Two builds of metastore side by side: has a change cost speed?

    compare.py BEFORE/metastore AFTER/metastore [--rounds N] [--seconds S] [-- options of the nodes]

The figures are those of the benchmark's part "throughput". A machine's speed drifts by more than the
few percent in question, so each figure is taken from both builds within seconds, in turns, and
what counts is the median of these ratios, with its 95% confidence interval.

A virtual machine with a CPU quota is paused when it has used that up. The busier build is paused
more, and its p99 then is the pause. The last line shows it; `taskset -c 0` keeps both below the quota.
"""
import argparse
import math
import os
import statistics
import sys
import tempfile

sys.dont_write_bytecode = True  # the source tree stays as it is

from report import Results, machine, number
from servers import Metastore, running
from single import wrk

ROUNDS_PER_START = 5  # where its memory and files happen to lie makes a node faster or slower


def steal_ms():
    """For how long the host has kept this machine's cores waiting."""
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
    # Beside the build: the disk that is measured is one of the machine's, not a tmpfs.
    with tempfile.TemporaryDirectory(prefix="bench-data-", dir=os.path.dirname(args.after)) as where:
        servers = [Metastore(where, binary, args.options) for binary in (args.before, args.after)]
        servers[0].name, servers[1].name = "before", "after"
        with running(servers):
            for server in servers:
                wrk(server, "put", 64, 3)  # all keys exist, all is warm
            for count in rounds:
                print(f"\r  round {count + 1} of {args.rounds}", end="", file=sys.stderr, flush=True)
                measure(results, stolen, servers if count % 2 == 0 else servers[::-1], args.seconds)


def interval(values):
    """Of their median, from the binomial distribution of the sign test; None: they are too few."""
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
    parser.add_argument("options", nargs="*", help="of both nodes")
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--seconds", type=int, default=1, help="per figure of 64 connections")
    args = parser.parse_intermixed_args()
    if args.rounds < 1 or args.seconds < 1:
        parser.error("impossible number of rounds or seconds")
    print(f"{machine()}; {args.rounds} rounds", flush=True)
    results, stolen = Results(), {"before": 0, "after": 0}
    for first in range(0, args.rounds, ROUNDS_PER_START):
        run_rounds(results, stolen, args, range(first, min(first + ROUNDS_PER_START, args.rounds)))
    print(file=sys.stderr)
    print_table(results)
    print(f"{'ms stolen by the host, in all':30}{stolen['before']:9,}{stolen['after']:9,}")


if __name__ == "__main__":
    main()
