#!/usr/bin/env python3
"""Builds and runs one tier of the test suite, and prints one summary.

plan() lists the jobs, and tiers.ini divides them between `make test` and `make test-all`.
A job is either a Criterion binary or a step, which is any other command.
Each job runs exactly once: a failure is never retried. Jobs run in parallel, and more of them while
they leave the cores idle. With MS_LONG=1, tests run at their full size and check their time limits,
so the jobs run one at a time.

A step or a Criterion test reports a check that it left out by printing a line "SKIP: reason". A step
exits with status 77 if it ran nothing at all. The summary counts skips by reason, never as passed.

The exit status is non-zero if a job failed, crashed, timed out or left a sanitizer report.

Run this program through `make test`, `make test-all` or `make test-one`. The Makefile exports the
build variant (BUILD, SAN and ROCKSDB) and the paths that the tests need.
"""
import argparse
import collections
import configparser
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

IS_LONG = bool(os.environ.get("MS_LONG"))
JOBS_PER_CORE_MAX = 4
IDLE_INTERVAL_S = 0.25  # over which the runner measures whether the cores have time for another job
PROGRESS_INTERVAL_S = 30  # when the output is not a terminal
EXIT_SKIPPED = 77  # the Automake convention
MAKE = ["make", "--no-print-directory"]
TABLE = "tests/tiers.ini"
TIERS = ("test", "test-all")

BUILD = os.environ.get("BUILD", "build")
SANITIZERS = os.environ.get("SAN", "")
TIMEOUT_S = int(os.environ.get("MS_TEST_TIMEOUT_S", 3600 if IS_LONG or SANITIZERS else 600))
WITH_ROCKSDB = os.environ.get("ROCKSDB", "1") == "1"
REPORTS = f"{BUILD}/reports"
# LeakSanitizer writes these lines if a test kills a process during the leak check at its exit.
KILLED_LEAK_CHECK = re.compile(r"==\d+==(Unable to get registers from thread|Running thread \d+ was not suspended)")


# ---- jobs ------------------------------------------------------------------------------------


class Job:
    """One command. Subclasses derive the test counts from its output."""

    def __init__(self, name, command, needs=("all",), env=None):
        self.name, self.command, self.env = name, command, env or {}
        self.needs = needs  # the make targets that it needs, besides the files of the build in its command
        self.skip_reason = None  # set if the job must not be started
        self.seconds = self.cpu_seconds = 0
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
        # `timeout` signals its whole process group. With a session for each job, the kernel's autogroup
        # scheduling gives a job with many busy processes no more processor time than any other.
        self.process = subprocess.Popen(
            ["timeout", "-k", "10", str(TIMEOUT_S)] + self.arguments(), env=os.environ | self.env,
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=subprocess.STDOUT, start_new_session=True)
        self.pidfd = os.pidfd_open(self.process.pid)

    def finish(self):
        """Waits for the command, records its result, and returns its output."""
        _, wait_status, usage = os.wait4(self.process.pid, 0)
        status = self.process.returncode = os.waitstatus_to_exitcode(wait_status)
        self.cpu_seconds = usage.ru_utime + usage.ru_stime  # without the workers of killed nodes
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
        # Only Debian's interpreter finds the modules that install-deps.sh installs.
        super().__init__(name, ["/usr/bin/python3", "-B", "-m", "unittest", "discover", "-v", "-s", directory, "-p", file],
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

# These system tests apply to both storage engines, and run again on RocksDB with each log store.
ROCKSDB_SUITES = ("rest", "recovery", "supervise", "disk_full", "auth", "auth_cluster")
# The libraries in tests/ctl/ that its tests load into a node.
PRELOADS = {"corruption": ["unreadable"], "page_size": ["large_pages"], "clock": ["wrong_clock"]}
# These jobs keep their files on a real disk. They need direct I/O, flushes that take time, or files
# that do not count toward a memory limit.
DISK_JOBS = ("storaged/*", "system/recovery", "crash", "cluster", "*ctl/memory")
# Certificates and leases expire in real time, so this job must not wait for the processor behind others.
EXCLUSIVE_JOBS = ("lifetimes",)
# These jobs start first, so that the run does not end with one of them on an otherwise idle machine.
LONGEST_JOBS = ("etcd-replay", "*ctl/gate", "*ctl/corruption", "*ctl/frozen", "*/unreadable_log*", "operator", "check",
                "faults")


def sources(pattern):
    return sorted(glob.glob(pattern, recursive=True))


def is_among(job, patterns):
    return any(fnmatch.fnmatch(job.name, pattern) for pattern in patterns)


def setting(name, default):
    return os.environ.get(name) or default


def memory_directory():
    """Returns a directory for temporary files that is not on a disk, or None if there is no such directory.

    Disk writes would take a third of the processor time, and one job's writes would stall all other jobs.
    """
    if IS_LONG or "TMPDIR" in os.environ or not os.access("/dev/shm", os.W_OK):
        return None
    memory = os.statvfs("/dev/shm")
    return "/dev/shm" if memory.f_bavail * memory.f_frsize >= 4 << 30 and not memory.f_flag & os.ST_NOEXEC else None


def unit_jobs():
    sample = {} if IS_LONG else {"MS_OPERATIONS": setting("MS_OPERATIONS", "40000")}  # of the differential test
    paths = sources("tests/unit/**/*_test.c") + sources("tests/sim/*_test.c")
    return [Criterion(path, needs=(), env=sample) for path in paths]


def rocksdb_system_jobs():
    return [Criterion(f"tests/system/{suite}_test.c", suffix=suffix, suite=suite,
                      env={"MS_TEST_STORAGE": "rocksdb", "MS_TEST_RAFT_LOG": log})
            for suffix, log in (("@rocksdb+wal", "wal"), ("@rocksdb", "rocksdb")) for suite in ROCKSDB_SUITES]


def ctl_job(path: str, env: dict[str, str]) -> Job:
    name = os.path.basename(path).removesuffix("_test.py")
    preloads = [f"{BUILD}/tests/ctl/{library}.so" for library in PRELOADS.get(name, [])]
    return Unittest(f"system/metastorectl/{name}", path, needs=("all", "etcd", *preloads), env=env)


def compatibility_jobs():
    compare = ("tests/conformance/compare_with_etcd.sh", BUILD)
    upstream_scripts = setting("RAFT_TESTDATA", "")
    return [
        Step("etcd-replay", "tests/conformance/etcd_replay.sh", BUILD),
        Step("etcdctl", *compare, "tests/conformance/etcdctl.sh", needs=("all", "etcd")),
        Step("python-clients", *compare, "tests/conformance/python_clients.py", needs=("all", "etcd")),
        Step("examples", "tests/examples/run.sh", BUILD),
        Step("conformance", f"{BUILD}/raft-conformance", "tests/data/raft", needs=()),
        Step("conformance@upstream", f"{BUILD}/raft-conformance", upstream_scripts).skip_if(
            not upstream_scripts, "RAFT_TESTDATA does not name a directory with the test scripts of etcd-io/raft"),
    ]


def crash_jobs(build):
    seconds = setting("CRASH_SECONDS", 10)
    crash = (f"{build}/crash-test", "--no-time-limit", "--seconds")  # `make crash` checks the recovery times
    cluster = (f"{build}/cluster-test", "--nodes", 3, "--seconds")
    mixed = ["--mixed"] if WITH_ROCKSDB else []
    jobs = [Step("crash", *crash, seconds),
            Step("crash@rocksdb", *crash, seconds, "--storage", "rocksdb", "--raft-log", "rocksdb"),
            Step("cluster", *cluster, seconds, *mixed, env={"MS_TEST_API_WORKERS": "2"})]
    for job in jobs:
        job.verbose = True
        job.skip_if(SANITIZERS and job.name != "crash", "runs only without sanitizers")
    return jobs


def lifetimes_job():
    """The Go client takes part only if it is installed, because its packages need 1 GB."""
    has_go = os.path.exists("/usr/bin/go") and os.path.isdir("/usr/share/gocode/src/go.etcd.io/etcd")
    job = Step("lifetimes", "tests/lifetimes/run.py", 0, f"{BUILD}/patroni",
               *[f"{BUILD}/tests/lifetimes/go_client"] * has_go, needs=("all", "etcd"),
               env={"MS_SEED": setting("MS_SEED", "1")})
    return job.skip_if(SANITIZERS, "runs only without sanitizers")


def plan():
    """Returns all jobs of this build variant. They start in this order, with the short ones last."""
    # Criterion cannot start under ThreadSanitizer. In that variant the server and the stress tests
    # are instrumented, and the test drivers come from the default build.
    tsan = "thread" in SANITIZERS
    drivers = "build" if tsan else BUILD

    others = compatibility_jobs() + rocksdb_system_jobs()
    units = [Step("simulation", "tests/sim/run.sh", f"{BUILD}/sim", "--seeds", setting("SIM_SEEDS", 300), needs=()),
             Step("faults", f"{BUILD}/faults", "--effort", 20, verbose=True),
             Step("simulator-machine", "tests/simulator/machine/machine_test.py", f"{BUILD}/simulator",
                  f"{BUILD}/simulator-probes", needs=()),
             *unit_jobs()]
    for job in others + units:
        job.skip_if(tsan, "does not run under ThreadSanitizer")

    mutations = [os.path.basename(path).removesuffix(".mutation") for path in sources("tests/unit/mutations/*")]
    mutations = [name for name in mutations[::10] if WITH_ROCKSDB or "rocks" not in name]
    simulate = ("tests/simulator/run.py", f"{BUILD}/scenario", "--rounds=1", "--jobs=1")
    tooling = [
        Step("docs", "tests/docs/docs.py", "check", f"{BUILD}/tests/docs/tables", needs=()),
        Step("simulate", *simulate, "1-3", "--repeat=3"),
        Step("failover", *simulate, "1-2", "--failover"),
        Step("setup", "tests/packaging/setup.sh", BUILD),
        Step("build-errors", "tests/packaging/build-errors.sh"),
        Step("check", *MAKE, "check"),
        Step("mutations", *MAKE, "unit-mutations", "M=" + " ".join(mutations), env={"MS_SEED": "1"}),
    ]
    for job in tooling:
        job.skip_if(SANITIZERS, "runs only without sanitizers")

    # These jobs run a fixed sample of what `make faults` and `make test-operator` explore at random.
    sample = {"MS_SEED": setting("MS_SEED", "1")}
    scripts = [ctl_job(path, sample) for path in sources("tests/ctl/*_test.py")]
    scripts.insert(0, Step("operator", "python3", "-B", "tests/ctl/operator_run.py", 0, env=sample))
    scripts += [Unittest(path.removeprefix("tests/").removesuffix("_test.py"), path)
                for directory in ("tests", "tests/lint", "tests/release") for path in sources(f"{directory}/*_test.py")]
    stress = [Step(os.path.basename(path)[:-2], f"{BUILD}/{path[:-2]}") for path in sources("tests/stress/*.c")]
    system = [Criterion(path, drivers) for path in sources("tests/system/*_test.c")]
    jobs = others + scripts + crash_jobs(drivers) + system + tooling + stress + units + [lifetimes_job()]
    jobs.sort(key=lambda job: not is_among(job, LONGEST_JOBS))
    temporary = memory_directory()
    for job in jobs:
        if temporary and not is_among(job, DISK_JOBS):
            job.env = job.env | {"TMPDIR": temporary}
        # Without RocksDB, system/rocksdb checks that the node rejects the options for RocksDB.
        needs_rocksdb = "rocks" in job.name and job.name != "system/rocksdb"
        job.skip_if(needs_rocksdb and not WITH_ROCKSDB, "this build does not include RocksDB")
    return jobs


# ---- selecting and building ------------------------------------------------------------------


def deferred_patterns() -> list[str]:
    """Returns the patterns for the names of the jobs that `make test` leaves to `make test-all`."""
    table = configparser.ConfigParser()
    with open(TABLE) as file:
        table.read_file(file)
    return [os.path.normpath(f"{directory}/{name}")
            for directory, names in table["test-all"].items() for name in names.split()]


def jobs_of_tier(jobs: list[Job], tier: str) -> list[Job]:
    """Returns the jobs that one of TIERS adds to the tier before it."""
    deferred = deferred_patterns()
    return [job for job in jobs if is_among(job, deferred) == (tier == "test-all")]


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
    targets = [target for job in jobs for target in job.needs]
    if "thread" in SANITIZERS:
        targets.append("tests")
    else:
        targets += [argument for job in jobs for argument in job.command if argument.startswith(BUILD + "/")]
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
        self.print(f"  {label:<4}  {job.name:<40} {job.seconds:4.0f}s {job.cpu_seconds:5.1f}s cpu   {detail}")


class IdleMeter:
    """Tells whether the cores of this process have time to spare."""

    def __init__(self):
        self.measured, self.idle_s = time.monotonic(), self.read_idle_s()

    @staticmethod
    def read_idle_s():
        cores = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        with open("/proc/stat") as file:
            ticks = sum(int(fields[4]) for fields in map(str.split, file) if fields[0] in cores)
        return ticks / os.sysconf("SC_CLK_TCK")

    def has_idled(self):
        """Returns true, at most once per interval, if the idle time amounts to a fifth of a core."""
        elapsed_s, before_s = time.monotonic() - self.measured, self.idle_s
        if elapsed_s < IDLE_INTERVAL_S:
            return False
        self.measured, self.idle_s = time.monotonic(), self.read_idle_s()
        return self.idle_s - before_s > elapsed_s / 5


def run(jobs, least, most, display):
    """Starts the jobs in order. `least` of them run at a time, and up to `most` while the cores are idle.

    A fixed number would either waste the time in which tests wait, or starve the nodes of a busy machine.
    """
    meter = IdleMeter()
    for job in jobs:
        if job.skip_reason:
            job.skips = [job.skip_reason]
            display.finished(job, "")
    waiting, running = [job for job in jobs if not job.skip_reason], []
    try:
        while waiting or running:
            wanted = max(least, min(most, len(running) + meter.has_idled()))
            while waiting and len(running) < wanted:
                job = waiting.pop(0)
                job.start()
                running.append(job)
            display.progress(running)
            exited, _, _ = select.select([job.pidfd for job in running], [], [], IDLE_INTERVAL_S)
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
    count = 0
    for path in sorted(glob.glob(f"{directory}/*")):
        with open(path, errors="replace") as file:
            lines = [line for line in file if not KILLED_LEAK_CHECK.match(line)]
        if lines:
            print(f"sanitizer report {path}:\n" + "".join(lines[:60]).rstrip())
            count += 1
    return count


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
    choice = parser.add_mutually_exclusive_group(required=True)
    choice.add_argument("--tier", choices=TIERS, help="run the jobs that this tier adds to the one before it")
    choice.add_argument("--only", metavar="NAMES",
                        help="run only these jobs (peer/frame), directories (raftd/peer) or some tests ('rest/put_*')")
    options = parser.parse_args()

    jobs = plan()
    if options.tier:
        jobs = jobs_of_tier(jobs, options.tier)
    else:
        selections = {name: select_jobs(jobs, name) for name in options.only.split() or [""]}
        for name, selection in selections.items():
            if not selection:
                print_job_names(jobs, name)
                return 2
        jobs = [job for job in jobs if any(job in selection for selection in selections.values())]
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
    cores = len(os.sched_getaffinity(0))
    least, most = (1, 1) if IS_LONG else (cores + 1, cores * JOBS_PER_CORE_MAX)
    run([job for job in jobs if not is_among(job, EXCLUSIVE_JOBS)], least, most, display)
    run([job for job in jobs if is_among(job, EXCLUSIVE_JOBS)], 1, 1, display)
    return 0 if summarize(jobs, display, REPORTS) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("run.py: interrupted")
