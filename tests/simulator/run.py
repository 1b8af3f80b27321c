#!/usr/bin/env python3
"""Runs seeds of the cluster simulation, replays them, and minimizes their failures. See README.md."""
import argparse
import collections
import concurrent.futures
import os
import re
import shlex
import subprocess
import sys

EXIT_SKIPPED = 77
CPU_LIMIT_S = 600  # for each process, because a loop without a system call stops virtual time


class Unsupported(Exception):
    """This machine cannot run the simulator."""


def command(options, seed, dropped):
    programs = {"metastore": options.program, "metastorectl": options.program, "metastore-old": options.old,
                "scenario": options.scenario}
    words = ["prlimit", f"--cpu={CPU_LIMIT_S}", options.simulator, "--seed", str(seed), "--log"]
    for name, path in programs.items():
        if path:
            words += ["--install", f"{name}={os.path.abspath(path)}"]
    for name in ("trace", "gdb"):
        if getattr(options, name):
            words += ["--" + name, getattr(options, name)]
    words += ["--", "/dev/shm/bin/scenario", f"--seed={seed}", f"--rounds={options.rounds}",
              "--drop=" + ",".join(dropped)]
    return words + ([f"--kinds={options.kinds}"] if options.kinds else []) + ["--failover"] * options.failover


class Run:
    """Runs one seed, and keeps a summary of its time line."""

    def __init__(self, options, seed, dropped):
        process = subprocess.run(command(options, seed, dropped), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT, text=True, errors="replace", check=False)
        text = process.stdout
        if process.returncode == EXIT_SKIPPED:
            raise Unsupported(text.strip().removeprefix("SKIP: "))
        self.options, self.seed, self.dropped = options, seed, dropped
        notes = "\n".join(re.findall(r"^ *[\d.]+ +0 +\d+ +(.*)", text, re.MULTILINE))
        self.steps = dict(re.findall(r"^plan: (\d+) (.*)", notes, re.MULTILINE))
        self.counts = collections.Counter(
            "steps: " + kind for kind in re.findall(r"^step \d+ (\S+) ends", notes, re.MULTILINE))
        for count, name in re.findall(r"^count: (\d+) (.*)", notes, re.MULTILINE):
            self.counts[name] += int(count)
        end = re.search(r"^hash (\S+) simulated (\S+) cpu (\S+)", text, re.MULTILINE)
        self.hash, self.simulated_s, self.cpu_s = (end[1], float(end[2]), float(end[3])) if end else (None, 0, 0)
        self.failure = None
        if process.returncode != 0 or not end or "passed" not in notes.splitlines():
            reasons = re.findall(r"^(?:FAILED|FAIL: simulator: at \S+ s): (.*)", notes + "\n" + text, re.MULTILINE)
            self.failure = reasons[0] if reasons else f"exit status {process.returncode}: {text[-300:]}"
            os.makedirs(options.logs, exist_ok=True)
            with open(self.log_path(), "w", encoding="utf-8") as file:
                file.write(text)

    def log_path(self):
        return os.path.join(self.options.logs, f"{self.seed}.log")

    def failed_check(self):
        """Returns the failure without the details that differ between runs."""
        return self.failure and re.sub(r"\d+", "N", self.failure.split(":")[0])

    def report(self):
        flags = {"rounds": self.options.rounds, "kinds": self.options.kinds, "old": self.options.old,
                 "drop": ",".join(self.dropped)}
        replay = shlex.join(["--replay"] + ["--failover"] * self.options.failover +
                            [f"--{name}={value}" for name, value in flags.items() if value])
        print(f"seed {self.seed} FAILED at {self.simulated_s:.1f} s: {self.failure}\n"
              f"    make simulate SEEDS={self.seed} ARGS={shlex.quote(replay)}", flush=True)


def run_seed(options, seed):
    run = Run(options, seed, options.drop)
    if options.repeat and seed % options.repeat == 0:
        again = Run(options, seed, options.drop)
        run.counts["repeated seeds"] += 1
        if again.hash != run.hash:
            run.failure = f"the run does not repeat: its hashes are {run.hash} and {again.hash}"
    return run


def explore(options):
    """Runs all seeds, and returns true if they pass."""
    counts = collections.Counter()
    failed = simulated_s = cpu_s = 0
    cores = sorted(os.sched_getaffinity(0))
    # A simulation stays on the core where it starts, so two of them must not start on the same one.
    pin = (lambda: os.sched_setaffinity(0, [cores.pop()])) if options.jobs == len(cores) else None
    pool = concurrent.futures.ThreadPoolExecutor(options.jobs, initializer=pin)
    try:
        for done, run in enumerate(pool.map(lambda seed: run_seed(options, seed), options.seeds), 1):
            counts.update(run.counts)
            simulated_s += run.simulated_s
            cpu_s += run.cpu_s
            if run.failure:
                failed += 1
                run.report()
                if options.first:
                    print(f"invariant={run.failed_check().replace(' ', '-')} seed={run.seed}")
                    return False
            if sys.stdout.isatty() or done % 50 == 0:
                print(f"{done} of {len(options.seeds)} seeds, {failed} failed",
                      end="\r" if sys.stdout.isatty() else "\n", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    for name, count in sorted(counts.items()):
        print(f"{count:10} {name:30}")
    print(f"{len(options.seeds)} seeds, {failed} failed; {simulated_s:.0f} s simulated in {cpu_s:.0f} s of CPU time")
    return not failed


def minimize(options, seed):
    """Drops ever smaller groups of steps while the same check fails. Returns true if the seed passes."""
    best = Run(options, seed, options.drop)
    if not best.failure:
        print(f"seed {seed} passes")
        return True
    size = len(best.steps)
    while size > 0:
        size = (size + 1) // 2
        numbers = list(reversed(best.steps))
        for first in range(0, len(numbers), size):
            run = Run(options, seed, best.dropped + numbers[first:first + size])
            if run.failed_check() == best.failed_check():
                best = run
                print(f"it still fails with {len(best.steps)} steps", flush=True)
        if size == 1:
            break
    for number, step in best.steps.items():
        print(f"step {number}: {step}")
    best.report()
    return False


def parse_seeds(text):
    seeds = []
    for part in text.split(","):
        first, _, last = part.partition("-")
        seeds += range(int(first), int(last or first) + 1)
    if not seeds:
        raise ValueError(text)
    return seeds


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenario", help="the scenario program, in the build directory")
    parser.add_argument("seeds", type=parse_seeds, help="numbers and ranges, such as 7,100-199")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of faults in each run (default 3)")
    parser.add_argument("--kinds", help="draw only these comma-separated kinds of steps")
    parser.add_argument("--drop", type=lambda text: text.split(","), default=[],
                        help="leave out the steps with these comma-separated numbers or kinds")
    parser.add_argument("--failover", action="store_true",
                        help="time each failure of a leader, instead of taking random steps")
    parser.add_argument("--old", metavar="PROGRAM", help="the previous release, from which some seeds upgrade")
    parser.add_argument("--program", help="the metastore to test, instead of that in the build directory")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="seeds to run at once")
    parser.add_argument("--repeat", type=int, default=20, metavar="N",
                        help="run the seeds that N divides twice, and compare their hashes (default 20; 0 for none)")
    parser.add_argument("--first", action="store_true", help="stop at the first failure")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--replay", action="store_true", help="print the time line of one seed")
    mode.add_argument("--minimize", action="store_true", help="drop the steps that a failure does not need")
    parser.add_argument("--trace", metavar="FILE", help="replay, and write every system call to FILE")
    parser.add_argument("--gdb", metavar="SECONDS:HOST:NAME", help="replay, and hand a process to gdb")
    options = parser.parse_args()
    options.replay = options.replay or options.trace or options.gdb
    if (options.replay or options.minimize) and len(options.seeds) > 1:
        parser.error("only one seed can be replayed or minimized")
    build = os.path.dirname(options.scenario)
    options.simulator = os.path.join(build, "simulator")
    options.program = options.program or os.path.join(build, "metastore")
    options.logs = os.path.join(os.path.dirname(options.program), "failed-seeds")
    return options


def main():
    options = parse_options()
    try:
        if options.replay:
            words = command(options, options.seeds[0], options.drop)
            os.execvp(words[0], words)
        return 0 if (minimize(options, options.seeds[0]) if options.minimize else explore(options)) else 1
    except Unsupported as reason:
        print(f"SKIP: {reason}")
        return EXIT_SKIPPED


if __name__ == "__main__":
    sys.exit(main())
