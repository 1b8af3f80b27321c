#!/usr/bin/env python3
"""Counts the instructions, system calls and allocations of requests, and compares them with a record.

The counts cover all threads of the three workers of a single node, without TLS. They include the
periodic work of the event loops, but neither snapshots nor compactions.

To compare two builds, run the first with --write --record FILE, and the second with --record FILE.
An old build that has busy polling needs --option=--busy-poll=off.
"""
import argparse
import contextlib
import json
import os
import platform
import re
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True  # do not write __pycache__ into the source tree

from node import COUNTS, count, running
from workloads import KEYS, Client

TOLERANCE = 0.02
ENGINES = {"memory": [], "rocksdb": ["--rocksdb"]}
# A measurement lasts one heartbeat interval, so that it includes the same ticks wherever it begins.
WINDOW_MS = 100
WARM_UP_ROUNDS = 4
# The workload, the operations that arrive together in a round, and the number of rounds.
WORKLOADS = ((Client.put, 64, 20), (Client.put, 1, 100), (Client.range, 64, 20), (Client.range, 1, 100),
             (Client.kubernetes, 64, 20), (Client.kubernetes, 1, 100), (Client.event, 256, 20))
PACKAGES = ("libc6", "libh2o-evloop-dev", "liblmdb-dev", "libnghttp2-dev", "librocksdb-dev", "libsodium-dev",
            "libstdc++6", "libuv1-dev", "libxxhash-dev", "valgrind")


def environment(program):
    """Returns what the counts depend on, besides the source."""
    compilers = set(re.findall(rb"(?:GCC: |clang version )[ -~]+", Path(program).read_bytes()))
    found = {"architecture": platform.machine() + (" with AVX2" if "avx2" in Path("/proc/cpuinfo").read_text() else ""),
             "compiler": b", ".join(sorted(compilers)).decode()}
    with contextlib.suppress(FileNotFoundError):
        listing = subprocess.run(["dpkg-query", "-W", "-f=${Package}=${Version}\n", *PACKAGES],
                                 capture_output=True, text=True, check=False).stdout
        found.update(line.split("=") for line in listing.splitlines())
    return found


def save_profiles(directory, profiles, counters, operations):
    """Writes the files for callgrind_annotate, and each function's counts for one operation."""
    directory.mkdir(parents=True, exist_ok=True)
    for worker, profile in profiles.items():
        (directory / f"{worker}.callgrind").write_text(profile)
    for kind, counter in counters.items():
        (directory / f"{kind.replace(' ', '-')}.txt").write_text(
            "".join(f"{total / operations:10.2f} {function}\n" for function, total in counter.most_common() if total))


def measure(engine, args):
    """Yields the name of each workload, and its counts for one operation."""
    with running(args.program, args.preload, ENGINES[engine] + args.option) as node:
        for _ in range(30):  # the node starts and elects itself
            node.run(WINDOW_MS)
        client = Client(node)
        with contextlib.closing(client.put(64)) as steps:
            for _ in range(KEYS // 64):
                next(steps)
        node.take_profiles()
        for workload, together, rounds in WORKLOADS:
            with contextlib.closing(workload(client, together)) as steps:
                for length in (WARM_UP_ROUNDS, rounds):
                    for _ in range(length):
                        next(steps)
                        node.run(WINDOW_MS // length)
                    profiles = node.take_profiles()
            name, counters, operations = f"{engine}-{workload.__name__}-{together}", count(profiles), together * rounds
            if args.profiles:
                save_profiles(args.profiles / name, profiles, counters, operations)
            yield name, {kind: round(counter.total() / operations, 3) for kind, counter in counters.items()}


def change(value, recorded):
    return value / recorded - 1 if recorded else float("inf") if value else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="any build of metastore without sanitizers")
    parser.add_argument("--preload", type=os.path.abspath, default="build/tests/budget/preload.so")
    parser.add_argument("--record", type=Path, default=Path(__file__).with_name("record.json"))
    parser.add_argument("--write", action="store_true", help="replace the record")
    parser.add_argument("--engine", choices=ENGINES, help="measure only this engine")
    parser.add_argument("--profiles", type=Path, help="directory for the counts of each function")
    parser.add_argument("--option", action="append", default=[], help="an option for the node")
    args = parser.parse_args()
    for path in (args.program, args.preload, *([] if args.write else [args.record])):
        if not os.path.exists(path):
            parser.error(f"{path} does not exist")
    current = {"environment": environment(args.program), "counts": {}}
    record = json.loads(args.record.read_text()) if args.record.exists() else current

    changes = {}
    print(f"{'engine-workload-batch':22}" + "".join(f"{kind:>14}{'':9}" for kind in COUNTS).rstrip())
    for engine in [args.engine] if args.engine else ENGINES:
        for name, counts in measure(engine, args):
            current["counts"][name], line = counts, f"{name:22}"
            for kind, value in counts.items():
                changes[name, kind] = change(value, record["counts"].get(name, {}).get(kind))
                line += f"{value:14,.3f} {changes[name, kind]:+8.2%}"
            print(line, flush=True)

    for item in sorted({*record["environment"], *current["environment"]}):
        recorded, here = (each["environment"].get(item) or "unknown" for each in (record, current))
        if recorded != here:
            print(f"WARNING: {item} is {here} here, but {recorded} in the record.")
    if record["environment"] != current["environment"]:
        print("The differences above may therefore not come from the source. For a record of this machine, run\n"
              "`make budget-record PROGRAM=...` with a build of the commit that last changed the record.")
    if args.write:
        args.record.write_text(json.dumps(current, indent=2) + "\n")
        print(f"Wrote {args.record}. If a count has risen, give the reason in the commit message.")
    elif excess := [f"{name} ({kind})" for (name, kind), value in changes.items() if value > TOLERANCE]:
        sys.exit(f"FAILED: more than {TOLERANCE:.0%} above the record: {', '.join(excess)}.\n"
                 "To find the cost, compare the counts of each function in build/budget/ with those of an earlier\n"
                 "build, which `make budget PROGRAM=... ARGS=--profiles=DIR` writes to DIR.\n"
                 "Remove the cost, or run `make budget-record` and give the reason in the commit message.")
    elif min(changes.values()) < -TOLERANCE:
        print("Below the budget. Run `make budget-record`, so that later changes cannot use up the gain.")
    else:
        print("Within the budget.")


if __name__ == "__main__":
    main()
