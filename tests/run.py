#!/usr/bin/env python3
"""Runs tests and closes with one summary.

    run.py [--reports DIR] [--only NAME] [--needs DIR] JOB...    each JOB: --step NAME COMMAND | BINARY

A step is any command; a BINARY is Criterion's, perhaps with NAME=VALUE settings before it and
arguments behind it, all in one word. What stands before --alone runs side by side, in this order, on
all cores; what stands behind it one after the other, with the machine to itself.

Shows what is running and how far it is, a line for whatever has ended, a failing one's whole output,
and at the end the slowest, and once more what failed and why. Exits non-zero if anything failed,
crashed, hung, or left a sanitizer report in the --reports DIR.

Tests of whole nodes wait for events, but not for ever, and a machine may stand still for longer than
they wait. So one that failed runs once more in the end, and only the second time counts; the summary
names it all the same. Nothing else gets a second chance: there a seed may have found what the next misses.

--only runs what has that name (peer/frame, frame_test, raftd/peer, simulation; rest/put_* are tests of
rest). With --needs DIR it prints what to make for that, DIR being the build's, and runs nothing.
"""
import difflib
import fnmatch
import os
import re
import select
import signal
import subprocess
import sys
import tempfile
import time

LIMIT_S = int(os.environ.get("MS_TEST_TIMEOUT_S", "400"))
AGAIN_MAX = 4  # if more have failed, it was not the machine
SIGN_OF_LIFE_S = 30  # without a terminal a line says at least this often what is running
COUNTS = ("Tested", "Passing", "Failing", "Crashing")


class Job:
    def __init__(self, name, command, step, alone):
        self.name, self.command, self.step, self.alone = name, command, step, alone
        self.pattern = None  # which of its tests, if not all
        self.seconds = 0
        self.counts = dict.fromkeys(COUNTS, 0)
        self.failure = None  # why, in some lines
        self.first_failure = None  # of one that passed the second time

    def words(self):
        if self.step:
            return ["bash", "-c", self.command]
        return ["env"] + self.command.split() + (["--filter", f"*/{self.pattern}"] if self.pattern else [])

    def tests(self):
        """The names of a binary's tests."""
        listing = subprocess.run(["env"] + self.command.split() + ["--list"], stdout=subprocess.PIPE, check=True)
        return re.findall(r"── (\w+)", listing.stdout.decode())

    def start(self):
        self.output = tempfile.TemporaryFile()
        self.began = time.monotonic()
        # `timeout` leads a process group of its own, and ends all of it.
        self.process = subprocess.Popen(
            ["timeout", "-k", "10", str(LIMIT_S)] + self.words() + ([] if self.step else ["--color=never"]),
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=subprocess.STDOUT)
        self.ended = os.pidfd_open(self.process.pid)

    def finish(self):
        """Waits for the end, judges it, and returns what was printed."""
        status = self.process.wait()
        os.close(self.ended)
        self.seconds = time.monotonic() - self.began
        self.output.seek(0)
        text = self.output.read().decode(errors="replace")
        self.output.close()
        self.judge(status, text)
        return text

    def judge(self, status, text):
        why = f"no end after {LIMIT_S} s" if status in (124, 137) else f"exit status {status}"
        if self.step:
            if status != 0:
                telling = re.findall(r".*(?:NOT NOTICED|FAIL|invariant=|rror).*", text)
                self.failure = "\n".join([why] + telling[-5:])
            return
        summary = re.findall(r"Synthesis:.*", text)
        if summary:
            self.counts.update((name, int(n)) for name, n in re.findall(r"(\w+): *(\d+)", summary[-1]))
        if status == 0 and self.counts["Tested"] > 0:
            return
        telling = re.findall(r"^\[(?:----|FAIL|CRASH)\].*", text, re.MULTILINE)
        self.failure = "\n".join([why] + telling[:10])
        # A binary that died before its summary counts as one crash.
        self.counts["Tested"] = max(self.counts["Tested"], 1)
        if self.counts["Failing"] + self.counts["Crashing"] == 0:
            self.counts["Crashing"] = 1


class Display:
    """Lines that stay, and on a terminal one below them that changes."""

    def __init__(self, total):
        self.live = sys.stdout.isatty()
        self.total, self.done = total, 0
        self.began = self.spoke = time.monotonic()

    def say(self, text):
        print(("\r\x1b[K" if self.live else "") + text, flush=True)
        self.spoke = time.monotonic()

    def running(self, jobs):
        now = time.monotonic()
        names = ", ".join(f"{job.name} {now - job.began:.0f}s" for job in jobs)
        line = f"  [{self.done}/{self.total}] {clock(now - self.began)} running {names}"
        if self.live:
            print("\r\x1b[K" + line[:os.get_terminal_size().columns - 1], end="", flush=True)
        elif now - self.spoke >= SIGN_OF_LIFE_S:
            self.say(line)

    def ended(self, job, text):
        self.done += 1
        lines = text.splitlines() or [""]
        if job.failure:
            what = job.failure.splitlines()[0]
        else:
            what = lines[-1][:80] if job.step else f"{job.counts['Tested']} tests"
        self.say(f"  {'FAIL' if job.failure else 'ok  '}  {job.name:<40} {job.seconds:4.0f}s   {what}")
        if job.failure:
            self.say(text.rstrip())
        elif job.step and re.match("crash|cluster|faults", job.name):
            # What these measured is worth reading even when all is well.
            self.say("\n".join("        " + line for line in lines))


def clock(seconds):
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def run(jobs, width, display):
    """Runs the jobs in their order, up to width of them at a time."""
    waiting, running = list(jobs), []
    try:
        while waiting or running:
            while waiting and len(running) < width:
                job = waiting.pop(0)
                job.start()
                running.append(job)
            display.running(running)
            ended, _, _ = select.select([job.ended for job in running], [], [], 1)
            for job in [job for job in running if job.ended in ended]:
                running.remove(job)
                display.ended(job, job.finish())
    finally:
        for job in running:
            job.process.terminate()
        for job in running:
            job.process.wait()


def run_again(jobs, display):
    """Gives tests of whole nodes that failed their second chance."""
    again = [job for job in jobs if job.failure and job.name.startswith("system/")]
    if not again or len(again) > AGAIN_MAX:
        return
    display.say("once more: " + ", ".join(job.name for job in again))
    display.total += len(again)
    for job in again:
        job.first_failure, job.failure = job.failure, None
    run(again, 1, display)


def sanitizer_reports(folder):
    """Prints the beginning of each, and returns how many there are."""
    paths = [os.path.join(folder, name) for name in sorted(os.listdir(folder))] if folder else []
    paths = [path for path in paths if os.path.getsize(path) > 0]
    for path in paths:
        with open(path, errors="replace") as file:
            print(f"sanitizer report {path}:\n" + "".join(file.readlines()[:60]).rstrip())
    return len(paths)


def summarise(jobs, display, folder):
    """Says what is worth knowing in the end, and returns whether all is well."""
    slowest = sorted(jobs, key=lambda job: -job.seconds)[:5]
    display.say(f"{clock(time.monotonic() - display.began)} minutes; the slowest: "
                + ", ".join(f"{job.name} {job.seconds:.0f}s" for job in slowest))
    reports = sanitizer_reports(folder)
    failed = [job for job in jobs if job.failure]
    for job in [job for job in jobs if job.first_failure and not job.failure]:
        print(f"failed at first, and passed alone: {job.name}: {job.first_failure}")
    for job in failed:
        print(f"failed: {job.name}: {job.failure}")
    steps = sum(job.step for job in failed)
    if steps or reports:
        print(f"steps failed: {steps}, sanitizer reports: {reports}")
    totals = [f"{name}: {sum(job.counts[name] for job in jobs)}" for name in COUNTS]
    print("[====] Synthesis: " + " | ".join(totals))
    return not failed and not reports


# ---- names -----------------------------------------------------------------------------------


def name_of(binary):
    """raftd/peer/frame for build/tests/unit/raftd/peer/frame_test; system/rest@rocksdb if settings say so."""
    settings = re.findall(r"(?:^| )\w+=(\S+)", binary)
    program = next(word for word in binary.split() if "=" not in word)
    name = re.sub(r"^.*\btests/(unit/)?|_test$", "", program)
    return "@".join([name] + sorted(set(settings)))


def find(jobs, wanted):
    """Those of that name or in that folder, else the one some of whose tests are meant."""
    name = re.sub(r"^(.*/)?tests/(unit/)?|(_test)?(\.c)?$", "", wanted)
    called = [job for job in jobs if ("/" + job.name).endswith("/" + name)]
    found = called or [job for job in jobs if f"/{name}/" in "/" + job.name]
    if found or "/" not in wanted:
        return found
    program, pattern = wanted.rsplit("/", 1)
    found = [job for job in jobs if ("/" + job.name).endswith("/" + program) and not job.step]
    for job in found:
        job.pattern = pattern
    return found


def explain(jobs, wanted):
    names = [job.name for job in jobs]
    if wanted:
        near = difflib.get_close_matches(wanted, names + [name.split("/")[-1] for name in names])
        print(f"no test is called {wanted}" + (f"; close: {', '.join(near)}" if near else ""), file=sys.stderr)
    folders = {}
    for name in names:
        folder, _, last = name.rpartition("/")
        folders.setdefault(folder, []).append(last)
    for folder, names in sorted(folders.items()):
        print(f"  {folder + '/' if folder else '':<20} {' '.join(sorted(names))}", file=sys.stderr)


def parse(words):
    options = {"--reports": None, "--only": None, "--needs": None}
    jobs, alone = [], False
    words = iter(words)
    for word in words:
        if word == "--alone":
            alone = True
        elif word in options:
            options[word] = next(words)
        elif word == "--step":
            jobs.append(Job(next(words), next(words), True, alone))
        else:
            jobs.append(Job(name_of(word), word, False, alone))
    return options, jobs


def main():
    options, jobs = parse(sys.argv[1:])
    if options["--only"] is not None:
        found = find(jobs, options["--only"])
        if not found:
            explain(jobs, options["--only"])
            return 2
        jobs = found
    if options["--needs"]:
        targets = [word for job in jobs for word in job.command.split() if word.startswith(options["--needs"] + "/")]
        if not all("/tests/unit/" in job.command for job in jobs):
            targets.insert(0, "all")
        print(" ".join(dict.fromkeys(targets)))
        return 0
    for job in [job for job in jobs if job.pattern]:
        names = job.tests()
        if not fnmatch.filter(names, job.pattern):
            print(f"{job.name} has no test {job.pattern}, but\n  " + "\n  ".join(names), file=sys.stderr)
            return 2
    # Make's job tokens are not for tests, and their descriptors end here.
    os.environ["MAKEFLAGS"] = re.sub(r" -j\d*| --jobserver-\S+", "", os.environ.get("MAKEFLAGS", ""))
    if options["--only"] and len(jobs) == 1:
        os.execvp(jobs[0].words()[0], jobs[0].words())
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("run.py: terminated"))
    display = Display(len(jobs))
    run([job for job in jobs if not job.alone], len(os.sched_getaffinity(0)) + 1, display)  # one waits
    run([job for job in jobs if job.alone], 1, display)
    run_again(jobs, display)
    return 0 if summarise(jobs, display, options["--reports"]) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("run.py: interrupted")
