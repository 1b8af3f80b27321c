#!/usr/bin/env python3
"""Benchmarks metastore against etcd, a bare libh2o handler and the raw disk.

    bench.py --build DIR [--parts LIST] [--rounds N] [--seconds S]

By default, the parts of the comparison with etcd run, which deploy/docs/benchmarks.md describes.
tests/README.md lists the other parts. The variable ETCD names the etcd to compare with. The default
is the one that `make bench` downloads.

The results of a part are printed and written to DIR/bench.json as soon as the part ends. They
replace only the previous results of that part. DIR/bench.svg is a chart of the whole file.
"""
import argparse
import datetime
import json
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile
import time

import cluster
import comparison
import floods
import growth
import security
import single
import small
import streams
import tables
import tenants
import threads
from report import Results, machine, print_columns, print_table, rows_of, write_chart
from servers import ETCD, BareH2o, Etcd, Metastore, etcd_version

ONE_NODE = {**streams.PARTS, **single.PARTS}
OTHER_PARTS = {**comparison.PARTS, **growth.PARTS, **security.PARTS, **cluster.PARTS, **small.PARTS, **floods.PARTS,
               **tenants.PARTS}
GOALS = single.with_cpu({**single.GOALS, **streams.GOALS, **security.GOALS, **cluster.GOALS})


def run_part(name, results, args):
    # The data goes into the build directory, because /tmp may be a tmpfs instead of a real disk.
    with tempfile.TemporaryDirectory(prefix="bench-data-", dir=args.build) as directory:
        if name in OTHER_PARTS:
            OTHER_PARTS[name](results, directory, args)
            return
        servers = [Metastore(directory, args.program),
                   Etcd(directory) if ETCD else None,
                   BareH2o(directory, os.path.join(args.build, "tests/bench/bare_h2o"))]
        try:
            ONE_NODE[name](results, servers, args)
        finally:
            for server in filter(None, servers):
                server.clean()


def contenders(binary):
    """Returns the servers of the comparison. See comparison.py for the format."""
    found = {tables.MEMORY: (binary, [])}
    if os.environ.get("ROCKSDB") != "0":
        found[tables.ROCKSDB] = (binary, ["--storage", "rocksdb"])
    else:
        print("SKIP: this build has no RocksDB engine")
    if ETCD:
        found[tables.ETCD] = None
    else:
        print("SKIP: there is no etcd to compare with; run make bench, or set ETCD")
    return found


def conditions(args):
    """Returns what a reader of the results must know about this run."""
    version = subprocess.check_output([args.program, "--version"], text=True)
    probe = subprocess.check_output([os.path.join(args.build, "tests/bench/disk_probe"), args.build, "300"])
    return {"machine": machine(), "sync_us": json.loads(probe)["p50_us"], "metastore_version": version.strip(),
            "etcd_version": etcd_version(), "date": datetime.date.today().isoformat(),
            "command": shlex.join(sys.argv), "rounds": args.rounds, "seconds": args.seconds, "keys": args.keys,
            "sample_pages": args.sample_pages}


def save(args, name, part):
    """Replaces a part in bench.json, or removes it if `part` is None. Redraws the chart."""
    path = pathlib.Path(args.build, "bench.json")
    parts = json.loads(path.read_text(encoding="utf-8")).get("parts", {}) if path.exists() else {}
    parts = {key: value for key, value in {**parts, name: part}.items() if value}
    path.with_suffix(".tmp").write_text(json.dumps({"parts": parts}, indent=1), encoding="utf-8")
    path.with_suffix(".tmp").replace(path)

    results, charted = Results(), {}
    for saved in parts.values():
        results.samples.update(saved["samples"])
    for row in tables.rows_of(parts.values()):
        if row.factor(tables.MEMORY):
            charted[row.metric] = (tables.FIGURES[row.figure][1], tables.ROCKSDB, "", None)
    versions = ", ".join(sorted({saved["etcd_version"] or "absent" for saved in parts.values()}))
    write_chart(rows_of(results, {**charted, **GOALS}), path.with_suffix(".svg"), f"{machine()}; etcd {versions}")


def parse_arguments():
    names = list(OTHER_PARTS) + list(ONE_NODE)
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--build", required=True, type=os.path.abspath)
    parser.add_argument("--program", type=os.path.abspath, help="the metastore to measure (default: in --build)")
    parser.add_argument("--parts", default=",".join(comparison.PARTS),
                        help="all, or a comma-separated subset of " + ",".join(names))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=2, help="duration of each measurement")
    parser.add_argument("--keys", type=int, default=single.MILLION,
                        help="number of keys for the parts list, million and catchup; "
                             "the part maintenance uses a tenth of it")
    parser.add_argument("--sample-pages", type=int, default=1, metavar="N",
                        help="estimate etcd's time for the list from one page in N")
    parser.add_argument("--watches", type=int, default=single.MILLION,
                        help="number of idle watches for the part watch")
    parser.add_argument("--minutes", type=int, default=60, help="duration of the part small")
    parser.add_argument("--tenants", type=int, default=100, help="number of tenants for the part tenants")
    parser.add_argument("--rows", default="*", help="comma-separated globs that select rows of the part growth")
    parser.add_argument("--scale", type=float, default=1, help="factor for the sizes of the part growth")
    args = parser.parse_args()
    args.program = args.program or os.path.join(args.build, "metastore")
    try:
        args.rows = growth.select(args.rows)
    except ValueError as error:
        parser.error(str(error))
    if not args.scale > 0:
        parser.error("--scale must be positive")
    args.parts = names if args.parts == "all" else args.parts.split(",")
    if unknown := [part for part in args.parts if part not in names]:
        parser.error(f"there is no part {unknown[0]!r}; choose from {','.join(names)}")
    if min(args.rounds, args.seconds, args.keys, args.watches, args.minutes, args.tenants) < 1:
        parser.error("--rounds, --seconds, --keys, --watches, --minutes and --tenants must be positive")
    if not 1 <= args.sample_pages <= max(1, args.keys // 5000):
        parser.error("--sample-pages must be positive, and must leave at least 10 pages of 500 keys")
    if os.environ.get("ETCD") and not ETCD:
        parser.error(f"ETCD is {os.environ['ETCD']}, which is not an executable file")
    return args


def main():
    args = parse_arguments()
    args.contenders = contenders(args.program)
    run = conditions(args)
    print(f"{run['metastore_version']}; etcd {run['etcd_version'] or 'absent'}\n"
          f"{run['machine']}; a synced write takes {run['sync_us']} µs\n"
          f"Medians of {args.rounds} rounds of {args.seconds} s", flush=True)
    failed = []
    for name in args.parts:
        print(f"\nmeasuring {name}", flush=True)
        results, began = Results(), time.monotonic()
        try:
            run_part(name, results, args)
        except (SystemExit, OSError, subprocess.CalledProcessError) as error:
            print(f"bench: the part {name} failed: {error}", file=sys.stderr)
            failed.append(name)
            save(args, name, None)
            continue
        part = {**run, "samples": results.samples}
        save(args, name, part)
        if rows := tables.rows_of([part]):
            print_columns(tables.cells_of(rows, run["etcd_version"]), left=(0, 1, 7))
        if lines := threads.cells_of(results, tables.ENGINE_TITLES):
            print_columns(lines, left=(0,))
        if rows := rows_of(results, GOALS):
            print_table(rows)
        print(f"{name} took {time.monotonic() - began:.0f} s")
    if failed:
        sys.exit(f"bench: these parts failed and have no results: {','.join(failed)}")


if __name__ == "__main__":
    main()
