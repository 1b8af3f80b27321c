#!/usr/bin/env python3
"""Builds and runs the test suite, and prints one summary.

plan() lists the jobs. A job is either a Criterion binary or a step, which is any other command.
Jobs that use one core and do not measure time run in parallel. Exclusive jobs run afterwards, one
at a time. Every job runs exactly once: a failure is never retried.

A step or a Criterion test reports a check that it left out by printing a line "SKIP: reason". A step
exits with status 77 if it ran nothing at all. The summary counts skips by reason, never as passed.

The exit status is non-zero if a job failed, crashed, timed out or left a sanitizer report.

Run this program through `make test`, `make test-quick` or `make test-one`. The Makefile exports the
build variant (BUILD, SAN and ROCKSDB) and the paths that the tests need.
"""
import argparse
import collections
import difflib
import fnmatch
import glob
import os
import re
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time

TIMEOUT_S = int(os.environ.get("MS_TEST_TIMEOUT_S", "400"))
PROGRESS_INTERVAL_S = 30  # when the output is not a terminal
EXIT_SKIPPED = 77  # the Automake convention
MAKE = ["make", "--no-print-directory"]

BUILD = os.environ.get("BUILD", "build")
SANITIZERS = os.environ.get("SAN", "")
WITH_ROCKSDB = os.environ.get("ROCKSDB", "1") == "1"
REPORTS = f"{BUILD}/reports"


# ---- jobs ------------------------------------------------------------------------------------


class Job:
    """One command. Subclasses derive the test counts from its output."""

    def __init__(self, name, command, exclusive=False, quick=False, env=None):
        self.name, self.command, self.env = name, command, env or {}
        self.exclusive, self.quick = exclusive, quick
        self.skip_reason = None  # set if the job must not be started
        self.seconds = 0
        self.passed = self.failed = self.crashed = 0
        self.skips = []  # one reason for each skipped test
        self.failure = None  # the cause on the first line, then details

    def skip_if(self, condition, reason):
        if condition:
            self.skip_reason = reason
        return self

    def arguments(self):
        return self.command

    def start(self):
        self.output = tempfile.TemporaryFile()
        self.started = time.monotonic()
        # `timeout` creates a process group, and signals all of it.
        self.process = subprocess.Popen(
            ["timeout", "-k", "10", str(TIMEOUT_S)] + self.arguments(), env=os.environ | self.env,
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=subprocess.STDOUT)
        self.pidfd = os.pidfd_open(self.process.pid)

    def finish(self):
        """Waits for the command, records its result, and returns its output."""
        status = self.process.wait()
        os.close(self.pidfd)
        self.seconds = time.monotonic() - self.started
        with self.output:
            self.output.seek(0)
            text = self.output.read().decode(errors="replace")
        self.count(status, text)
        # A job must account for at least one test, and its exit status must agree with its counts.
        skipped_all = status == EXIT_SKIPPED and self.skips
        if not self.failed and (status != 0 and not skipped_all or not (self.passed or self.skips)):
            self.failed = 1
        if self.failed:
            cause = f"timed out after {TIMEOUT_S} s" if status == 124 else f"exit status {status}"
            self.failure = "\n".join([cause] + self.failure_lines(text))
        return text

    def failure_lines(self, text):
        return re.findall(r".*(?:NOT DETECTED|FAIL|ERROR|invariant=|rror).*", text)[-5:]

    def result(self, text):
        """Returns a few words for the job's line in the output."""
        return f"{self.passed} tests"


class Step(Job):
    """A command that counts as one test. With verbose=True its output is shown even if it passes."""

    def __init__(self, name, *command, verbose=False, **options):
        super().__init__(name, [str(argument) for argument in command], **options)
        self.verbose = verbose

    def count(self, status, text):
        self.skips = re.findall(r"^SKIP: (.*)", text, re.MULTILINE)
        self.passed = int(status == 0)

    def result(self, text):
        lines = [line for line in text.splitlines() if not line.startswith("SKIP: ")] or [""]
        return "".join("\n        " + line for line in lines) if self.verbose else lines[-1][:80]


class Unittest(Job):
    """A file of Python unittest cases."""

    def __init__(self, name, path, **options):
        directory, file = os.path.split(path)
        super().__init__(name, ["python3", "-B", "-m", "unittest", "discover", "-v", "-s", directory, "-p", file],
                         **options)

    def count(self, status, text):
        self.skips = re.findall(r"\.\.\. skipped ['\"](.*)['\"]$", text, re.MULTILINE)
        self.skips += re.findall(r"\.\.\. (expected failure)$", text, re.MULTILINE)
        self.failed = len(set(re.findall(r"^(?:FAIL|ERROR): (\w+ \(\S+\))", text, re.MULTILINE)))
        total = re.findall(r"^Ran (\d+) tests?", text, re.MULTILINE)
        self.passed = max(0, int(total[-1]) - len(self.skips) - self.failed) if total else 0


class Criterion(Job):
    """The Criterion binary that is built from a source file. `pattern` selects some of its tests."""

    def __init__(self, source, build=BUILD, suffix="", suite="*", **options):
        name = re.sub(r"^tests/(unit/)?|_test\.c$", "", source) + suffix
        super().__init__(name, [f"{build}/{source.removesuffix('.c')}"], **options)
        self.suite, self.pattern = suite, "*"

    def arguments(self):
        return self.command + ["--verbose", "--filter", f"{self.suite}/{self.pattern}"]

    def test_names(self):
        return re.findall(r"── (\w+)", subprocess.check_output(self.command + ["--list"], text=True))

    def count(self, status, text):
        # Criterion also prints SKIP for the tests that --filter excludes.
        skips = re.findall(r"^\[SKIP\] (\w+)::(\w+): (.*)", text, re.MULTILINE)
        self.skips = [reason for suite, name, reason in skips
                      if fnmatch.fnmatchcase(f"{suite}/{name}", f"{self.suite}/{self.pattern}")]
        self.skips += re.findall(r"^SKIP: (.*)", text, re.MULTILINE)
        self.passed = len(re.findall(r"^\[PASS\] ", text, re.MULTILINE))
        self.failed = len(set(re.findall(r"^\[FAIL\] (\S+):", text, re.MULTILINE)))
        self.crashed = len(re.findall(r"^\[FAIL\] .*CRASH!", text, re.MULTILINE))

    def failure_lines(self, text):
        return re.findall(r"^\[(?:----|FAIL)\].*", text, re.MULTILINE)[:10]


# ---- the test plan ---------------------------------------------------------------------------

# These system tests assert on elapsed time, so they need the machine to themselves.
TIMED_SUITES = ("failover", "stall", "partition")
# These system tests apply to both storage engines, and run a second time on RocksDB.
ROCKSDB_SUITES = ("rest", "recovery", "supervise", "disk_full", "auth", "auth_cluster")
# These unit tests iterate over many cases. They start first, and `make test-quick` omits them.
SLOW_UNIT_TESTS = ("/differential", "/log/store_crash", "/wal/recover")


def sources(pattern):
    return sorted(glob.glob(pattern, recursive=True))


def setting(name, default):
    return os.environ.get(name) or default


def unit_jobs():
    jobs = [Criterion(path) for path in sources("tests/unit/**/*_test.c") + sources("tests/sim/*_test.c")]
    for job in jobs:
        job.quick = not job.name.endswith(SLOW_UNIT_TESTS)
    return jobs


def system_jobs(build):
    jobs = [Criterion(path, build) for path in sources("tests/system/*_test.c")]
    for job in jobs:
        job.exclusive = os.path.basename(job.name) in TIMED_SUITES
    return jobs


def rocksdb_system_jobs():
    env = {"MS_TEST_STORAGE": "rocksdb", "MS_TEST_RAFT_LOG": "rocksdb"}
    return [Criterion(f"tests/system/{suite}_test.c", suffix="@rocksdb", suite=suite, env=env)
            for suite in ROCKSDB_SUITES]


def compatibility_jobs():
    compare = ("tests/conformance/compare_with_etcd.sh", BUILD)
    upstream_scripts = setting("RAFT_TESTDATA", "")
    return [
        Step("etcd-replay", "tests/conformance/etcd_replay.sh", BUILD),
        Step("etcdctl", *compare, "tests/conformance/etcdctl.sh"),
        Step("python-clients", *compare, "tests/conformance/python_clients.py"),
        Step("examples", "tests/examples/run.sh", BUILD),
        Step("conformance", f"{BUILD}/raft-conformance", "tests/data/raft", quick=True),
        Step("conformance@upstream", f"{BUILD}/raft-conformance", upstream_scripts).skip_if(
            not upstream_scripts, "RAFT_TESTDATA does not name a directory with the test scripts of etcd-io/raft"),
    ]


def crash_jobs(build):
    seconds, rocksdb_seconds = setting("CRASH_SECONDS", 20), setting("CRASH_ROCKS_SECONDS", 10)
    crash = (f"{build}/crash-test", "--no-time-limit", "--seconds")  # `make crash` checks the recovery times
    cluster = (f"{build}/cluster-test", "--nodes", 3, "--seconds")
    jobs = [Step("crash", *crash, seconds), Step("cluster", *cluster, seconds),
            Step("crash@rocksdb", *crash, rocksdb_seconds, "--storage", "rocksdb", "--raft-log", "rocksdb"),
            Step("cluster@mixed", *cluster, rocksdb_seconds, "--mixed")]
    jobs.append(Step("upgrade", f"{build}/cluster-test", "--upgrade-from", f"{build}/metastore-v1",
                     *(["--mixed"] if WITH_ROCKSDB else [])))
    for job in jobs:
        job.exclusive = job.verbose = True
        job.skip_if(SANITIZERS and job.name != "crash", "runs only without sanitizers")
    return jobs


def lifetimes_job():
    """The Go client takes part only if it is installed, because its packages need 1 GB."""
    has_go = os.path.exists("/usr/bin/go") and os.path.isdir("/usr/share/gocode/src/go.etcd.io/etcd")
    job = Step("lifetimes", "tests/lifetimes/run.py", 30, f"{BUILD}/patroni",
               *[f"{BUILD}/tests/lifetimes/go_client"] * has_go, exclusive=True,
               env={"MS_SEED": setting("MS_SEED", "1")})
    return job.skip_if(SANITIZERS, "runs only without sanitizers")


def plan(quick):
    """Returns all jobs of this build variant. Jobs of one kind start in this order."""
    # Criterion cannot start under ThreadSanitizer. In that variant the server and the stress tests
    # are instrumented, and the test drivers come from the default build.
    tsan = "thread" in SANITIZERS
    drivers = "build" if tsan else BUILD
    seeds = setting("SIM_SEEDS", 200 if quick else 300 if SANITIZERS else 2000)

    units = unit_jobs()
    slow_units, fast_units = [job for job in units if not job.quick], [job for job in units if job.quick]
    first = slow_units + compatibility_jobs() + rocksdb_system_jobs()
    last = fast_units + [
        Step("simulation", "tests/sim/run.sh", f"{BUILD}/sim", "--seeds", seeds, exclusive=True, quick=True),
        Step("faults", f"{BUILD}/faults", "--effort", 20 if SANITIZERS else 150, exclusive=True, verbose=True),
    ]
    for job in first + last:
        job.skip_if(tsan, "does not run under ThreadSanitizer")

    tooling = [
        Step("docs", "tests/docs/docs.py", "check", f"{BUILD}/tests/docs/tables", quick=True),
        Step("setup", "tests/setup.sh", BUILD),
        Step("build-errors", "tests/build-errors.sh"),
        Step("check", *MAKE, "check", exclusive=True),
        Step("mutations", *MAKE, "unit-mutations", exclusive=True),
    ]
    for job in tooling:
        job.skip_if(SANITIZERS, "runs only without sanitizers")

    # These jobs run a fixed sample of what `make faults` and `make test-operator` explore at random.
    sample = {"MS_SEED": setting("MS_SEED", "1")}
    scripts = [Unittest("system/metastorectl/" + os.path.basename(path).removesuffix("_test.py"), path, env=sample)
               for path in sources("tests/ctl/*_test.py")]
    scripts.insert(0, Step("operator", "python3", "-B", "tests/ctl/operator_run.py", 0, env=sample))
    scripts += [Unittest("runner", "tests/run_test.py"), Unittest("check_text", "tests/check_text_test.py")]
    stress = [Step(os.path.basename(path)[:-2], f"{BUILD}/{path[:-2]}", exclusive=True)
              for path in sources("tests/stress/*.c")]
    jobs = first + system_jobs(drivers) + scripts + last + tooling + stress + crash_jobs(drivers) + [lifetimes_job()]
    for job in jobs:
        # Without RocksDB, system/rocksdb checks that the node rejects the options for RocksDB.
        needs_rocksdb = ("rocks" in job.name and job.name != "system/rocksdb") or job.name == "cluster@mixed"
        job.skip_if(needs_rocksdb and not WITH_ROCKSDB, "this build does not include RocksDB")
    return [job for job in jobs if job.quick or not quick]


# ---- selecting and building ------------------------------------------------------------------


def select_jobs(jobs, wanted):
    """Returns the jobs with that name or in that directory, or the job of a "binary/pattern"."""
    name = re.sub(r"^(.*/)?tests/(unit/)?|(_test)?(\.c)?$", "", wanted)
    found = [job for job in jobs if ("/" + job.name).endswith("/" + name)]
    found = found or [job for job in jobs if f"/{name}/" in "/" + job.name]
    if found or "/" not in wanted:
        return found
    binary, pattern = wanted.rsplit("/", 1)
    found = [job for job in jobs if ("/" + job.name).endswith("/" + binary) and isinstance(job, Criterion)]
    for job in found:
        job.pattern = pattern
    return found


def print_job_names(jobs, wanted):
    names = [job.name for job in jobs]
    if wanted:
        similar = difflib.get_close_matches(wanted, names + [name.split("/")[-1] for name in names])
        hint = f"; similar names: {', '.join(similar)}" if similar else ""
        print(f"no test is named {wanted}{hint}", file=sys.stderr)
    directories = collections.defaultdict(list)
    for name in names:
        directory, separator, last = name.rpartition("/")
        directories[directory + separator].append(last)
    for directory, members in sorted(directories.items()):
        print(f"  {directory:<20} {' '.join(sorted(members))}", file=sys.stderr)


def build(jobs):
    """Builds the programs that the jobs run. Returns false if the build fails."""
    targets = [argument for job in jobs for argument in job.command if argument.startswith(BUILD + "/")]
    if "thread" in SANITIZERS:
        targets = ["tests"]
    elif not all(job.quick for job in jobs):
        targets.insert(0, "all")
    if any(isinstance(job, Unittest) or job.name in ("etcdctl", "python-clients", "lifetimes") for job in jobs):
        targets.append("etcd")
    if any(job.name.endswith("/corruption") for job in jobs):
        targets.append(f"{BUILD}/tests/ctl/unreadable.so")
    if any(job.name.endswith("/upgrade") for job in jobs):
        targets.append(f"{BUILD}/metastore-v1")
    quiet = [] if os.environ.get("V") else ["--silent"]
    command = MAKE + quiet + ["--output-sync=target", f"-j{len(os.sched_getaffinity(0))}"]
    return subprocess.run(command + list(dict.fromkeys(targets)), check=False).returncode == 0


# ---- running ---------------------------------------------------------------------------------


class Display:
    """Prints a line for each finished job, and a progress line that a terminal updates in place."""

    def __init__(self, total):
        self.is_terminal = sys.stdout.isatty()
        self.total, self.done = total, 0
        self.started = self.printed = time.monotonic()

    def elapsed(self):
        return "%d:%02d" % divmod(time.monotonic() - self.started, 60)

    def print(self, text):
        print(("\r\x1b[K" if self.is_terminal else "") + text, flush=True)
        self.printed = time.monotonic()

    def progress(self, jobs):
        now = time.monotonic()
        names = ", ".join(f"{job.name} {now - job.started:.0f}s" for job in jobs)
        line = f"  [{self.done}/{self.total}] {self.elapsed()} running {names}"
        if self.is_terminal:
            print("\r\x1b[K" + line[:os.get_terminal_size().columns - 1], end="", flush=True)
        elif now - self.printed >= PROGRESS_INTERVAL_S:
            self.print(line)

    def finished(self, job, text):
        self.done += 1
        if job.failure:
            label, detail = "FAIL", job.failure.splitlines()[0] + "\n" + text.rstrip()
        elif job.passed:
            label, detail = "ok", (f"({len(job.skips)} skipped) " if job.skips else "") + job.result(text)
        else:
            label, detail = "skip", job.skips[0]
        self.print(f"  {label:<4}  {job.name:<40} {job.seconds:4.0f}s   {detail}")


def run(jobs, parallelism, display):
    """Starts the jobs in order, and runs at most `parallelism` of them at a time."""
    for job in jobs:
        if job.skip_reason:
            job.skips = [job.skip_reason]
            display.finished(job, "")
    waiting, running = [job for job in jobs if not job.skip_reason], []
    try:
        while waiting or running:
            while waiting and len(running) < parallelism:
                job = waiting.pop(0)
                job.start()
                running.append(job)
            display.progress(running)
            exited, _, _ = select.select([job.pidfd for job in running], [], [], 1)
            for job in [job for job in running if job.pidfd in exited]:
                running.remove(job)
                display.finished(job, job.finish())
    finally:
        for job in running:
            job.process.terminate()
        for job in running:
            job.process.wait()


def print_sanitizer_reports(directory):
    """Prints the beginning of each report, and returns their number."""
    paths = [path for path in sorted(glob.glob(f"{directory}/*")) if os.path.getsize(path) > 0]
    for path in paths:
        with open(path, errors="replace") as file:
            print(f"sanitizer report {path}:\n" + "".join(file.readlines()[:60]).rstrip())
    return len(paths)


def summarize(jobs, display, reports_directory):
    """Prints the summary, and returns true if the run succeeded."""
    slowest = sorted(jobs, key=lambda job: -job.seconds)[:5]
    display.print(f"finished in {display.elapsed()}; slowest: "
                  + ", ".join(f"{job.name} {job.seconds:.0f}s" for job in slowest))
    skips = collections.defaultdict(list)
    for job in jobs:
        for reason in job.skips:
            skips[reason].append(job.name)
    for reason, names in skips.items():
        unique = list(dict.fromkeys(names))
        more = f" and {len(unique) - 6} more" if len(unique) > 6 else ""
        print(f"skipped {len(names)}: {reason} ({', '.join(unique[:6])}{more})")
    reports = print_sanitizer_reports(reports_directory)
    if reports:
        print(f"failed: {reports} sanitizer reports")
    for job in jobs:
        if job.failure:
            print(f"failed: {job.name}: {job.failure}")
    passed, failed = sum(job.passed for job in jobs), sum(job.failed for job in jobs)
    print(f"[====] Synthesis: Tested: {passed + failed} | Passing: {passed} | Failing: {failed}"
          f" | Crashing: {sum(job.crashed for job in jobs)} | Skipped: {sum(map(len, skips.values()))}")
    return not failed and not reports


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="run only the jobs that take little time")
    parser.add_argument("--only", metavar="NAME",
                        help="run one job (peer/frame), a directory (raftd/peer) or some tests ('rest/put_*')")
    options = parser.parse_args()

    jobs = plan(options.quick)
    if options.only is not None:
        all_jobs, jobs = jobs, select_jobs(jobs, options.only)
        if not jobs:
            print_job_names(all_jobs, options.only)
            return 2
    # The descriptors of make's job server are not inherited by this program's children.
    os.environ["MAKEFLAGS"] = re.sub(r" ?-j\d*| --jobserver-\S+", "", os.environ.get("MAKEFLAGS", ""))
    runnable = [job for job in jobs if not job.skip_reason]
    if runnable and not build(runnable):
        return 2
    for job in runnable:
        if isinstance(job, Criterion) and job.pattern != "*" and not fnmatch.filter(job.test_names(), job.pattern):
            print(f"{job.name} has no test {job.pattern}. Its tests are:", *job.test_names(),
                  sep="\n  ", file=sys.stderr)
            return 2

    shutil.rmtree(REPORTS, ignore_errors=True)
    os.makedirs(REPORTS)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("run.py: terminated"))
    display = Display(len(jobs))
    if len(jobs) == 1 and runnable:
        jobs[0].result = lambda text: "\n" + text.rstrip()
    # One job more than there are cores, because most tests spend time waiting.
    run([job for job in jobs if not job.exclusive], len(os.sched_getaffinity(0)) + 1, display)
    run([job for job in jobs if job.exclusive], 1, display)
    return 0 if summarize(jobs, display, REPORTS) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("run.py: interrupted")
