"""Measures how the cost of each operation in growth_rows.py grows with ten times the data.

The cost is the processor time of all of the server's processes, so other load on the machine has
little effect. The last row, failover, is measured in wall time.

    make bench PARTS=growth BENCH_FLAGS="--rows 'resume-*,failover' --scale 0.1"
"""
import contextlib
import fnmatch
import functools
import statistics
import subprocess
import tempfile
import time

from comparison import make_server
from growth_rows import ROWS, START_REVISION
from growth_store import Store
from grpc_calls import TIMEOUT_S
from tables import ETCD

ETCD_SHARE = 0.5  # the goal for the cost at the larger size, as a share of etcd's
FAILOVER = "failover"
FAILOVER_WATCHES, FAILOVER_PREFIXES, FAILOVER_CHANGES, FAILOVER_S = 10_000, 100, 100_000, 5
NAMES = [*(row.name for row in ROWS), FAILOVER]


def select(patterns):
    """Returns the names that match comma-separated globs. Raises ValueError if one matches nothing."""
    matches = {pattern: fnmatch.filter(NAMES, pattern) for pattern in patterns.split(",")}
    if unknown := [pattern for pattern, names in matches.items() if not names]:
        raise ValueError(f"there is no row {unknown[0]!r}; choose from {','.join(NAMES)}")
    return {name for names in matches.values() for name in names}


def groups_of(rows):
    """Returns lists of consecutive rows that can share a store."""
    groups = []
    for row in rows:
        last = groups[-1][-1] if groups else None
        if last and not last.once and (last.setup, last.size) == (row.setup, row.size):
            groups[-1].append(row)
        else:
            groups.append([row])
    return groups


@contextlib.contextmanager
def started(directory, args, name, clustered=False):
    contender = args.contenders[name]
    if contender:
        contender = (contender[0], [*contender[1], "--request-timeout", f"{TIMEOUT_S}s"])
    with tempfile.TemporaryDirectory(dir=directory) as where:
        server = make_server(where, name, contender, clustered)
        try:
            server.start()
            yield server
        finally:
            server.clean()


def cost_of(row, store, rounds):
    """Returns the median processor time of the row's work, in milliseconds."""
    costs = []
    store.settle()
    for _ in range(1 if row.once else rounds):
        before = store.cpu_ms()
        own = row.work(store)
        costs.append(own if isinstance(own, float) else store.cpu_ms() - before)
    return statistics.median(costs)


def measure(directory, args, name, rows, size):
    """Returns the cost of each row on a new server."""
    with started(directory, args, name) as server:
        store, costs, row = Store(server, size, args.build), {}, rows[0]
        with store.cleanup:
            try:
                row.setup(store)
                for row in rows:
                    costs[row.name] = cost_of(row, store, args.rounds)
            except subprocess.CalledProcessError as error:
                server.fail(f"failed in {row.name} at {size}: {error.stderr.decode().strip()}")
            except (OSError, SystemExit) as error:
                server.fail(f"failed in {row.name} at {size}: {error}")
        return costs


def print_row(row, size, costs, engines):
    """Prints the costs at both sizes, and returns the goals that they miss."""
    theirs, cells, missed = costs.get((ETCD, row.name)), [], []
    for engine in engines:
        small, large = costs[engine, row.name]
        share = large / theirs[1] if theirs else None
        missed += [f"{engine} growth"] * (large > small * row.goal) + [f"{engine} share"] * ((share or 0) > ETCD_SHARE)
        cells.append(f"{small:9.1f}{large:9.1f}{large / small:7.1f}" + (f"{share:7.2f}" if theirs else f"{'-':>7}"))
    cells.append(f"{theirs[0]:9.1f}{theirs[1]:9.1f}" if theirs else f"{'-':>9}{'-':>9}")
    result = "MISSED" if missed else "met"
    print(f"{row.name:22}{size:8,}{''.join(cells)}{row.goal:6g}  {result:8}{row.title}", flush=True)
    return missed


def failover_seconds(directory, args, name):
    """Kills the leader, and returns the time until watches that resume on another member are current."""
    prefixes = [f"/watched/{i}/" for i in range(FAILOVER_PREFIXES)]
    watches = prefixes * max(1, round(FAILOVER_WATCHES * args.scale) // FAILOVER_PREFIXES)
    with started(directory, args, name, clustered=True) as cluster:
        leader = cluster.leader()
        store = Store(next(node for node in cluster.nodes if node is not leader), 0, args.build)
        with store.cleanup:
            revision = store.put("/first")
            store.fill((f"/other/{i:07}" for i in range(max(1, round(FAILOVER_CHANGES * args.scale)))), "v" * 256,
                       per_txn=50)
            store.fill((prefix + "config" for prefix in prefixes), "new")
            store.settle()
            began = time.monotonic()
            leader.kill()
            store.await_events(store.watch(watches, (START_REVISION, revision)), len(watches))
            return time.monotonic() - began


def growth(results, directory, args):
    engines, missed = [name for name in args.contenders if name != ETCD], {}
    run = functools.partial(measure, directory, args)
    print("Processor time in ms at the size N and at 10 N. The goals: growth is at most the limit, "
          f"and the share of etcd's time at most {ETCD_SHARE}.\n"
          + f"{'':30}" + "".join(f"{engine:>32}" for engine in engines) + f"{ETCD:>18}\n"
          + f"{'row':22}{'N':>8}" + f"{'N':>9}{'10 N':>9}{'growth':>7}{'share':>7}" * len(engines)
          + f"{'N':>9}{'10 N':>9}{'limit':>6}", flush=True)
    for group in groups_of([row for row in ROWS if row.name in args.rows]):
        size, costs = max(1, round(group[0].size * args.scale)), {}
        for name in args.contenders:
            if rows := [row for row in group if row.etcd or name != ETCD]:
                for keys in size, 10 * size:
                    for row_name, cost in run(name, rows, keys).items():
                        costs.setdefault((name, row_name), []).append(cost)
                        results.add(f"growth: {row_name}, {keys}", name, cost / 1000)
        missed |= {row.name: print_row(row, size, costs, engines) for row in group}
    if FAILOVER in args.rows:
        seconds = {name: failover_seconds(directory, args, name) for name in args.contenders}
        for name, value in seconds.items():
            results.add(f"growth: {FAILOVER}", name, value)
        missed[FAILOVER] = [engine for engine in engines if seconds[engine] > FAILOVER_S]
        print(f"\n{FAILOVER}: {FAILOVER_WATCHES * args.scale:,.0f} watches on {FAILOVER_PREFIXES} prefixes, behind "
              f"{FAILOVER_CHANGES * args.scale:,.0f} changes of other keys, are current after the leader's death in "
              + ", ".join(f"{value:.2f} s ({name})" for name, value in seconds.items())
              + f"; the goal is {FAILOVER_S} s")
    print(f"\n{sum(not goals for goals in missed.values())} of {len(missed)} rows meet their goals")
    for name, goals in missed.items():
        if goals:
            print(f"MISSED {name}: {', '.join(goals)}")


PARTS = {"growth": growth}
