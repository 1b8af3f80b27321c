"""Runs one scenario in each of the surroundings, on both engines and on etcd, and prints the table.

metastore must pass every step. etcd is the control: a row in which it passes no step proves nothing, and fails.
Each cell runs in a process with its own mounts and network, as root.
"""
import argparse
import concurrent.futures
import contextlib
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

from rows import ROWS
from scenario import STEPS, Cluster

STORES = "memory", "rocksdb", "etcd"

# The cells mostly wait for timeouts and for the network.
PARALLEL_CELLS = 4


def run_cell(row, store, directory, program):
    """Prints the error of each step that fails, as a JSON object."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    failures = {}
    with contextlib.ExitStack() as stack:
        cluster = Cluster(stack, store, pathlib.Path(directory), program)
        ROWS[row](cluster)
        for step in STEPS:
            try:
                step(cluster)
            except (AssertionError, subprocess.TimeoutExpired) as error:
                failures[step.__name__] = str(error)
                if step is STEPS[0]:
                    break
    print(json.dumps(failures))


def start_cell(row, store, options):
    directory = tempfile.mkdtemp(prefix="surroundings-")
    began = time.monotonic()
    # The namespace of process ids ends whatever a failed cell leaves running.
    done = subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
                           sys.executable, "-B", __file__, options.program, "--cell", row, store, directory],
                          stdout=subprocess.PIPE, text=True, check=False)
    failures = json.loads(done.stdout) if done.returncode == 0 else {"setup": "see the error above"}
    print(f"{row}, {store}: {time.monotonic() - began:.0f} s",
          *(f"\n    {step}: {error.strip()[-400:]}" for step, error in failures.items()), flush=True)
    if failures and store != "etcd":
        for log in pathlib.Path(directory).glob("*.log"):
            kept = pathlib.Path(options.program).with_name("failed-surroundings") / row.replace(" ", "-") / store
            kept.mkdir(parents=True, exist_ok=True)
            print(f"    log: {shutil.copy(log, kept)}")
    shutil.rmtree(directory)
    return list(failures)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--rows", default="", help="parts of the names of the rows to run, separated by commas")
    parser.add_argument("--stores", default=",".join(STORES))
    parser.add_argument("--cell", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.cell:
        return run_cell(*options.cell, options.program)
    rows = [row for row in ROWS if any(part in row for part in options.rows.split(","))]
    stores = options.stores.split(",")
    if not rows:
        parser.error(f"no row matches; the rows are: {', '.join(ROWS)}")
    with concurrent.futures.ThreadPoolExecutor(PARALLEL_CELLS) as pool:
        cells = {(row, store): pool.submit(start_cell, row, store, options) for row in reversed(rows) for store in stores}
    print(f"\n| Surroundings | {' | '.join(stores)} |\n|---|{'---|' * len(stores)}")
    for row in rows:
        texts = (", ".join(f"FAILS {step}" for step in cells[row, store].result()) or "ok" for store in stores)
        print(f"| {row} | {' | '.join(texts)} |")
    return any(cell.result() if store != "etcd" else {"setup", STEPS[0].__name__} & set(cell.result())
               for (_, store), cell in cells.items())


if __name__ == "__main__":
    sys.exit(main())
