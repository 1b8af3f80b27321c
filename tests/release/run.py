#!/usr/bin/env python3
"""Runs the checks of one tier on the current commit, and prints one table.

`make release-check` and `make nightly-check` run this program. The release checks get an MS_SEED that is derived from
the commit, so each commit tests other samples, and the same ones in every run.

Results and logs are kept for each commit. A later run continues with the checks that have no result.
It repeats a check only if that check is named, and the table then still counts the earlier failures.
The exit status is 0 if all selected checks have passed.
"""
import argparse
import configparser
import contextlib
import fcntl
import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

TIERS = RELEASE, NIGHTLY = "release-check", "nightly-check"
PASSED, FAILED, INCOMPLETE, NOT_RUN = "passed", "FAILED", "incomplete", "not run"
PROGRESS_INTERVAL_S = 60
FAILURE_LINES = 40
# How a script, tests/run.py and unittest report a skipped test.
SKIP_FORMATS = (r"^\s*SKIP: (.*)", r"^skipped \d+: (.*) \(.*\)$", r"\.\.\. skipped ['\"](.*)['\"]$")
# The variables that a check inherits, as a regular expression. Others, such as T, SAN or MS_SEED, would
# change what it tests.
INHERITED = (r"PATH|HOME|USER|LANG|TMPDIR|(?i:\w+_proxy|npm_\w+)|\w+_CA_\w+|(CCACHE|CONDA|DEBIAN|GIT|MAMBA|SSL)\w+|"
             r"KUBE_BIN|MINIO|RCLONE|SEAWEEDFS|RAFT_TESTDATA")


def git(*arguments):
    return subprocess.run(["git", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def current_commit():
    """Returns the commit that is checked out. Exits if the files differ from it."""
    changes = git("status", "--porcelain")
    if changes:
        sys.exit(f"release-check: results belong to a commit, so commit or remove these changes first:\n{changes}")
    return git("rev-parse", "--short=12", "HEAD")


def duration(seconds):
    return f"{seconds // 60:.0f}:{int(seconds) % 60:02}"


class Check:
    """A shell command, with the results of its attempts on one commit."""

    def __init__(self, name, tier, config, directory, variables):
        self.name, self.variables = name, variables
        self.command = config[tier][name]
        self.expected_skips = config["expected skips"].get(name)
        self.record = directory / f"{name}.json"
        self.attempts = json.loads(self.record.read_text()) if self.record.exists() else []

    def result(self):
        return self.attempts[-1]["result"] if self.attempts else NOT_RUN

    def unexpected_skips(self, output):
        reasons = {reason for pattern in SKIP_FORMATS for reason in re.findall(pattern, output, re.MULTILINE)}
        return sorted(reason for reason in reasons
                      if not (self.expected_skips and re.search(self.expected_skips, reason, re.IGNORECASE)))

    def wait(self, process, log, start):
        """Returns the exit status. Until then, prints the log's last line from time to time."""
        while True:
            try:
                return process.wait(PROGRESS_INTERVAL_S)
            except subprocess.TimeoutExpired:
                last_line = log.read_text(errors="replace").rstrip().rpartition("\n")[2]
                print(f"    {duration(time.monotonic() - start)}  {last_line[:100]}")

    def run(self):
        """Runs the command, and returns the attempt without recording it."""
        log = self.record.with_suffix(f".{len(self.attempts) + 1}.log")
        environment = {name: value for name, value in os.environ.items() if re.fullmatch(INHERITED, name)}
        environment |= self.variables
        start = time.monotonic()
        with log.open("w") as file, subprocess.Popen(self.command, shell=True, env=environment, process_group=0,
                                                     stdin=subprocess.DEVNULL, stdout=file, stderr=file) as process:
            try:
                status = self.wait(process, log, start)
            except KeyboardInterrupt:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGINT)
                process.wait()
                raise
        output = log.read_text(errors="replace")
        skips = self.unexpected_skips(output)
        if status != 0:
            print(*output.splitlines()[-FAILURE_LINES:], sep="\n")
        return {"result": FAILED if status != 0 else INCOMPLETE if skips else PASSED,
                "seconds": time.monotonic() - start, "skips": skips, "log": str(log)}

    def save(self, attempt):
        self.attempts.append(attempt)
        partial = self.record.with_suffix(".new")
        partial.write_text(json.dumps(self.attempts))
        partial.replace(self.record)

    def row(self):
        if not self.attempts:
            return self.name, NOT_RUN, "", ""
        last = self.attempts[-1]
        notes = [f"failed in {attempt['log']}" for attempt in self.attempts if attempt["result"] == FAILED]
        notes += [f"skipped: {reason}" for reason in last["skips"]]
        return self.name, last["result"], duration(last["seconds"]), "; ".join(notes)


def run_checks(checks, commit):
    for number, check in enumerate(checks, 1):
        print(f"[{number}/{len(checks)}] {check.name}: {check.command}")
        attempt = check.run()
        if current_commit() != commit:
            sys.exit(f"release-check: the commit changed while {check.name} ran, so its result is discarded")
        check.save(attempt)


def print_table(checks, commit):
    width = max(len(check.name) for check in checks)
    print()
    for name, result, took, notes in [("CHECK", "RESULT", "TIME", "NOTES"), *(check.row() for check in checks)]:
        print(f"{name:{width}}  {result:10}  {took:>6}  {notes}".rstrip())
    seconds = sum(check.attempts[-1]["seconds"] for check in checks if check.attempts)
    print(f"{sum(check.result() == PASSED for check in checks)} of {len(checks)} checks have passed on {commit}, "
          f"in {seconds / 60:.0f} minutes")


def lock(directory):
    """Keeps other runs out of the build directory until this process ends."""
    try:
        fcntl.flock(os.open(directory, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"release-check: another run is using {directory}; wait for it to end")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="CHECK", help="run only these, even if they have a result")
    parser.add_argument("--table", type=Path, default=Path(__file__).parent.with_name("tiers.ini"))
    parser.add_argument("--tier", choices=TIERS, default=RELEASE)
    parser.add_argument("--list", nargs="+", choices=TIERS, help="print the checks of these tiers as a JSON array")
    options = parser.parse_args()
    config = configparser.ConfigParser(interpolation=configparser.ExtendedInterpolation())
    config.read_string(options.table.read_text())
    if options.list:
        print(json.dumps([{"tier": tier, "name": name} for tier in options.list for name in config[tier]]))
        return 0
    names = list(config[options.tier])
    for name in options.names:
        if name not in names:
            parser.error(f"unknown check {name}; choose from {' '.join(names)}")

    commit = current_commit()
    directory = Path("build/release", commit)
    directory.mkdir(parents=True, exist_ok=True)
    lock(directory.parent)
    variables = {"MS_SEED": str(int(commit[:7], 16))} if options.tier == RELEASE else {}
    checks = [Check(name, options.tier, config, directory, variables) for name in names]
    named = [check for check in checks if check.name in options.names]
    sys.stdout.reconfigure(line_buffering=True)
    for number in signal.SIGHUP, signal.SIGTERM:
        if signal.getsignal(number) != signal.SIG_IGN:  # nohup ignores SIGHUP.
            signal.signal(number, signal.default_int_handler)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        run_checks(named or [check for check in checks if not check.attempts], commit)
    except KeyboardInterrupt:
        print("interrupted; run the same command again to continue")
        return 1
    finally:
        print_table(checks, commit)
    return 0 if all(check.result() == PASSED for check in named or checks) else 1


if __name__ == "__main__":
    sys.exit(main())
