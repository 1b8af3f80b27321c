"""Checks that tiers.ini names only what exists, and that no test file or suite is left out."""
import configparser
import fnmatch
import os
import re
import unittest
from pathlib import Path

import run

# The test files that are not jobs, and the target that runs them.
SUITES = {
    "tests/arm64/*_test.py": "test-arm64",
    "tests/backup/*_test.py": "test-backup",
    "tests/console/*_test.mjs": "test-console",
    "tests/crash/cluster_test.c": "crash",
    "tests/crash/crash_test.c": "crash",
    "tests/ctl/*_slow.py": "test-slow",
    "tests/fuzz/*_fuzz.c": "fuzz",
    "tests/monitoring/*_test.py": "test-monitoring",
    "tests/packaging/dist/*_test.py": "test-dist",
    "tests/zones/zones_test.c": "test-zones",
}


def source_of(job):
    if isinstance(job, run.Unittest):
        return os.path.join(job.command[-3], job.command[-1])
    if isinstance(job, run.Criterion):
        return job.command[0][job.command[0].rindex("/tests/") + 1:] + ".c"
    return job.command[0]


class Jobs(unittest.TestCase):
    def setUp(self):
        self.jobs = run.plan()

    def test_no_two_jobs_have_the_same_name(self):
        names = [job.name for job in self.jobs]
        self.assertCountEqual(names, set(names))

    def test_the_table_names_only_jobs_that_exist_and_each_once(self):
        names, deferred = [job.name for job in self.jobs], []
        for pattern in run.deferred_patterns():
            self.assertTrue(fnmatch.filter(names, pattern), f"no job matches {pattern}")
            deferred += fnmatch.filter(names, pattern)
        self.assertCountEqual(deferred, [job.name for job in run.jobs_of_tier(self.jobs, "test-all")])

    def test_a_new_test_file_is_in_the_first_tier(self):
        new = [run.Criterion("tests/unit/raftd/peer/new_test.c"), run.Criterion("tests/system/new_test.c"),
               run.ctl_job("tests/ctl/new_test.py", {})]
        self.assertEqual(run.jobs_of_tier(new, "test"), new)

    def test_every_job_can_run_alone(self):
        for job in self.jobs:
            self.assertIn(job, run.select_jobs(self.jobs, job.name))

    def test_every_test_file_is_a_job_or_part_of_a_suite(self):
        files = {path for kind in ("test", "slow", "fuzz") for path in run.sources(f"tests/**/*_{kind}.*")
                 if not path.endswith((".h", ".pyc"))}
        in_suites = {path for pattern in SUITES for path in run.sources(pattern)}
        self.assertEqual(files - in_suites - set(map(source_of, self.jobs)), set())


class Checks(unittest.TestCase):
    def setUp(self):
        self.table = configparser.ConfigParser(interpolation=configparser.ExtendedInterpolation())
        self.table.read(run.TABLE)
        self.release, self.nightly = dict(self.table["release-check"]), dict(self.table["nightly-check"])

    def targets(self, *commands):
        return {target for command in commands for target in re.findall(r"\bmake (?:\S+=\S+ )*([\w-]+)(?!\S)", command)}

    def test_every_check_is_in_exactly_one_tier(self):
        self.assertEqual(self.release.keys() & self.nightly.keys(), set())
        self.assertLessEqual(set(self.table["expected skips"]), self.release.keys() | self.nightly.keys())

    def test_every_suite_is_a_check(self):
        targets = set(re.search(r"^RUNNERS := (.*)", Path("Makefile").read_text(), re.MULTILINE)[1].split())
        covered_by_others = {"faults", "fuzz-run", "test-one", "unit-mutations"}
        not_tests = {"bench", "bench-scale", "budget-record", "nightly-check", "profile", "release-check",
                     "run", "simulate-coverage"}
        checked = self.targets(*self.release.values(), *self.nightly.values())
        self.assertEqual(checked, targets - covered_by_others - not_tests)
        self.assertLessEqual(set(SUITES.values()), checked)

    def test_what_a_release_samples_runs_nightly(self):
        sampled = self.targets(*(command for name, command in self.release.items() if name.endswith("-sample")))
        self.assertTrue(sampled)
        self.assertLessEqual(sampled, self.targets(*self.nightly.values()))
