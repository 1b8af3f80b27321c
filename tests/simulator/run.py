#!/usr/bin/env python3
"""Runs seeds of the cluster simulation, replays them, and minimizes their failures. See README.md."""
import argparse
import collections
import concurrent.futures
import hashlib
import os
import random
import re
import shlex
import signal
import subprocess
import sys

EXIT_SKIPPED = 77
CPU_LIMIT_S = 600  # for each process, because a loop without a system call stops virtual time
ROUNDS_MAX = 50
CONTROL_KINDS = 6  # in each run of --control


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
    words += [f"--{name}={getattr(options, name)}" for name in ("kinds", "membership") if getattr(options, name)]
    return words + ["--failover"] * options.failover


class Run:
    """Runs one seed, and keeps a summary of its time line."""

    def __init__(self, options, seed, dropped):
        process = subprocess.run(command(options, seed, dropped), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT, text=True, errors="replace", check=False)
        text = process.stdout
        if process.returncode == EXIT_SKIPPED:
            raise Unsupported(text.strip().removeprefix("SKIP: "))
        self.options, self.seed, self.dropped = options, seed, dropped
        self.text = text
        notes = "\n".join(re.findall(r"^ *[\d.]+ +0 +\d+ +(.*)", text, re.MULTILINE))
        self.steps = dict(re.findall(r"^plan: (\d+) (.*)", notes, re.MULTILINE))
        self.counts = collections.Counter(
            "steps: " + kind for kind in re.findall(r"^step \d+ (\S+) ends", notes, re.MULTILINE))
        for count, name in re.findall(r"^count: (\d+) (.*)", notes, re.MULTILINE):
            self.counts[name] += int(count)
        end = re.search(r"^hash (\S+) simulated (\S+) cpu (\S+)", text, re.MULTILINE)
        self.hash, self.simulated_s, self.cpu_s = (end[1], float(end[2]), float(end[3])) if end else (None, 0, 0)
        self.output_hash = hashlib.sha256(text[:end.start() if end else None].encode()).hexdigest()[:16]
        self.failure = None
        if process.returncode != 0 or not end or "passed" not in notes.splitlines():
            reasons = re.findall(r"^(?:FAILED|FAIL: simulator: at \S+ s): (.*)", notes + "\n" + text, re.MULTILINE)
            self.failure = reasons[0] if reasons else f"exit status {process.returncode}: {text[-300:]}"

    def failed_check(self):
        """Returns the failure without the details that differ between runs."""
        return self.failure and re.sub(r"\d+", "N", self.failure.split(":")[0])

    def report(self):
        """Prints the failure, and saves the time line."""
        log = os.path.join(self.options.logs, f"{self.seed}.log")
        flags = {"rounds": self.options.rounds, "kinds": self.options.kinds, "old": self.options.old,
                 "membership": self.options.membership, "program": self.options.program, "drop": ",".join(self.dropped)}
        replay = shlex.join(["--replay"] + ["--failover"] * self.options.failover +
                            [f"--{name}={value}" for name, value in flags.items() if value])
        print(f"seed {self.seed} FAILED at {self.simulated_s:.1f} s: {self.failure}\n"
              f"    make simulate SEEDS={self.seed} ARGS={shlex.quote(replay)}  # or read {log}", flush=True)
        os.makedirs(self.options.logs, exist_ok=True)
        with open(log, "w", encoding="utf-8") as file:
            file.write(self.text)


def run_seed(options, seed):
    run = Run(options, seed, options.drop)
    if options.repeat and seed % options.repeat == 0:
        again = Run(options, seed, options.drop)
        run.counts["repeated seeds"] += 1
        if again.hash != run.hash:
            run.failure = f"the run does not repeat: its hashes are {run.hash} and {again.hash}"
    if not run.failure:
        run.text = None
    return run


def control(options):
    """Returns true if each kind outside --kinds and --control passes, in runs with a few of them."""
    excluded = f"{options.kinds},{options.control},upgrade".split(",")
    others = [kind for kind in options.known_kinds if kind not in excluded]
    random.Random(options.kinds).shuffle(others)
    for seed, first in enumerate(range(0, len(others), CONTROL_KINDS), options.seeds[0]):
        kinds = ",".join(others[first:first + CONTROL_KINDS])
        run = Run(argparse.Namespace(**vars(options) | {"kinds": kinds}), seed, [])
        if run.failure:
            print(f"the program also fails without {options.kinds}")
            run.report()
            return False
    return True


def explore(options):
    """Runs all seeds, and returns true if they pass."""
    counts = collections.Counter()
    done = failed = simulated_s = cpu_s = 0
    cores = sorted(os.sched_getaffinity(0))
    # A simulation stays on the core where it starts, so two of them must not start on the same one.
    pin = (lambda: os.sched_setaffinity(0, [cores.pop()])) if options.jobs == len(cores) else None
    pool = concurrent.futures.ThreadPoolExecutor(options.jobs, initializer=pin)
    try:
        for done, run in enumerate(pool.map(lambda seed: run_seed(options, seed), options.seeds), 1):
            counts.update(run.counts)
            simulated_s += run.simulated_s
            cpu_s += run.cpu_s
            if options.hashes:
                print(run.seed, run.hash, run.output_hash, file=options.hashes, flush=True)
            if run.failure:
                failed += 1
                run.report()
                if options.first:
                    pool.shutdown(cancel_futures=True)
                    if options.control is None or control(options):
                        print(f"invariant={run.failed_check().replace(' ', '-')} seed={run.seed}")
                    return False
            if sys.stdout.isatty() or done % 50 == 0:
                print(f"{done} of {len(options.seeds)} seeds, {failed} failed",
                      end="\r" if sys.stdout.isatty() else "\n", flush=True)
    except Unsupported as reason:
        if done == 0:
            raise
        sys.exit(f"the simulator has stopped working after {done} seeds: {reason}")
    except KeyboardInterrupt:
        print(f"interrupted after {done} seeds, {failed} failed")
        raise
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
        match = re.fullmatch(r"(\d+)(?:-(\d+))?", part)
        if not match or int(match[2] or part) < int(match[1]):
            raise argparse.ArgumentTypeError(f"{part!r} is neither a number nor an ascending range")
        seeds += range(int(match[1]), int(match[2] or part) + 1)
    return seeds


def validate(parser, options):
    for path in filter(None, (options.scenario, options.simulator, options.program, options.old)):
        if not os.path.isfile(path) or not os.access(path, os.X_OK):
            parser.error(f"{path} is not a program")
    if not 1 <= options.rounds <= ROUNDS_MAX or options.jobs < 1:
        parser.error(f"--rounds must be from 1 to {ROUNDS_MAX}, and --jobs at least 1")
    if (options.replay or options.minimize) and len(options.seeds) > 1:
        parser.error("only one seed can be replayed or minimized")
    if options.gdb and not re.fullmatch(r"[\d.]+:\d+:\S+", options.gdb):
        parser.error("--gdb needs a time, a host and a process, as in 12.5:1:raftd")
    if options.control is not None and not (options.kinds and options.first):
        parser.error("--control needs --kinds and --first")
    named = re.findall(r"[^,]+", f"{options.kinds or ''},{options.control or ''}")
    named += [word for word in options.drop if not word.isdigit()]
    if named:
        options.known_kinds = subprocess.check_output([options.scenario, "--list-kinds"], text=True).split()
    for word in named:
        if word not in options.known_kinds:
            parser.error(f"{word!r} is not one of the kinds of steps: {', '.join(options.known_kinds)}")


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenario", help="the scenario program, in the build directory")
    parser.add_argument("seeds", type=parse_seeds, help="numbers and ranges, such as 7,100-199")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of faults in each run (default 3)")
    parser.add_argument("--kinds", help="draw only these comma-separated kinds of steps; `?` lists them")
    parser.add_argument("--drop", type=lambda text: text.split(","), default=[],
                        help="leave out the steps with these comma-separated numbers or kinds")
    parser.add_argument("--membership", choices=["ids", "names", "flag", "file"],
                        help="use --id, --name, or --auto-membership with the list in a flag or in a file")
    parser.add_argument("--failover", action="store_true",
                        help="time each failure of a leader, instead of taking random steps")
    parser.add_argument("--old", metavar="PROGRAM", help="the previous release, from which some seeds upgrade")
    parser.add_argument("--program", help="the metastore to test, instead of that in the build directory")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="seeds to run at once")
    parser.add_argument("--repeat", type=int, default=20, metavar="N",
                        help="run the seeds that N divides twice, and compare their hashes (default 20; 0 for none)")
    parser.add_argument("--first", action="store_true", help="stop at the first failure")
    parser.add_argument("--control", nargs="?", const="", metavar="KINDS",
                        help="then check that the failure needs --kinds or one of these, by running all other kinds")
    parser.add_argument("--hashes", type=argparse.FileType("w"), metavar="FILE",
                        help="write each seed to FILE, with the hashes of its execution and of its time line")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--replay", action="store_true", help="print the time line of one seed")
    mode.add_argument("--minimize", action="store_true", help="drop the steps that a failure does not need")
    parser.add_argument("--trace", metavar="FILE", help="replay, and write every system call to FILE")
    parser.add_argument("--gdb", metavar="SECONDS:HOST:NAME", help="replay, and hand a process to gdb")
    options = parser.parse_args()
    options.replay = options.replay or options.trace or options.gdb
    build = os.path.dirname(options.scenario)
    options.simulator = os.path.join(build, "simulator")
    options.program = options.program or os.path.join(build, "metastore")
    options.logs = os.path.join(os.path.dirname(options.program), "failed-seeds")
    validate(parser, options)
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
    except KeyboardInterrupt:
        return 128 + signal.SIGINT


if __name__ == "__main__":
    sys.exit(main())
