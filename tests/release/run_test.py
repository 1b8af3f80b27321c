#!/usr/bin/env python3
"""Tests the runner of the release checks in a scratch repository."""
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
COMMIT = "git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q --allow-empty -m test"


class Runner(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shell(f"git init -q && mkdir build && cp '{ROOT}/.gitignore' . && git add . && {COMMIT}")

    def shell(self, command):
        subprocess.run(command, shell=True, check=True, cwd=self.directory)

    def define(self, **checks):
        lines = [f"{name} = {command.replace('$', '$$')}" for name, command in checks.items()]
        (self.directory / "build/tiers.ini").write_text(
            "\n".join(["[release-check]", *lines, "[nightly-check]", 'sweep = test -z "$$MS_SEED"',
                       "[expected skips]", "expected = sanitiz"]))

    def check(self, *names, status, runs):
        """Returns the output, in which single spaces separate the columns."""
        process = subprocess.run([HERE / "run.py", "--table=build/tiers.ini", *names], cwd=self.directory, text=True,
                                 env=os.environ | {"T": "x", "MS_SEED": "1"},
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual((process.returncode, re.findall(r"^\[.*?\] (\w+):", process.stdout, re.MULTILINE)),
                         (status, runs.split()), process.stdout)
        self.assertNotIn("Traceback", process.stdout)
        return re.sub(" +", " ", process.stdout)

    def test_resumes_after_an_interruption(self):
        for name, status in ("INT", 1), ("TERM", 1), ("KILL", -9):
            self.shell(COMMIT)
            self.define(a="true", b=f"kill -{name} $PPID", c="true")
            self.check(status=status, runs="a b")
            self.define(a="true", b="true", c="true")
            self.assertIn("3 of 3 checks have passed", self.check(status=0, runs="b c"))

    def test_a_failure_is_neither_retried_nor_forgotten(self):
        self.define(a="test -e build/lucky", b="true")
        self.assertIn("a FAILED", self.check(status=1, runs="a b"))
        self.shell("touch build/lucky")
        self.check(status=1, runs="")
        self.assertRegex(self.check("a", status=0, runs="a"), r"a passed \S+ failed in \S+/a.1.log")

    def test_a_skip_is_not_a_pass(self):
        for line in "SKIP: {}", "skipped 2: {} (job)", "test_x ... skipped '{}'":
            self.shell(COMMIT)
            command = f'echo "{line.format("no Sanitizer")}"'
            self.define(expected=command, other=command)
            self.assertRegex(self.check(status=1, runs="expected other"),
                             r"expected passed \S+\nother incomplete \S+ skipped: no Sanitizer\n")

    def test_a_result_belongs_to_one_commit(self):
        for command in COMMIT, "touch stray":
            self.define(a=command)
            self.assertIn("a not run", self.check(status=1, runs="a"))
        self.assertIn("?? stray", self.check(status=1, runs=""))

    def test_compiled_python_is_not_a_change(self):
        self.define(a="mkdir -p lint/__pycache__ && touch lint/__pycache__/module.pyc")
        self.check(status=0, runs="a")

    def test_a_check_inherits_no_selection(self):
        self.define(a='test -z "$T"')
        self.check(status=0, runs="a")

    def test_the_commit_seeds_only_the_release_checks(self):
        self.define(a="echo $MS_SEED >>build/seeds")
        self.check(status=0, runs="a")
        self.check("a", status=0, runs="a")
        self.shell(COMMIT)
        self.check(status=0, runs="a")
        first, again, other = map(int, (self.directory / "build/seeds").read_text().split())
        self.assertEqual(first, again)
        self.assertNotEqual(first, other)
        self.check("--tier=nightly-check", status=0, runs="sweep")

    def test_rejects_a_second_run_and_an_unknown_name(self):
        self.define(a=f"'{HERE}/run.py' --table=build/tiers.ini b 2>&1 | grep 'another run'", b="true")
        self.check("a", status=0, runs="a")
        self.assertIn("unknown check c", self.check("b", "c", status=2, runs=""))


if __name__ == "__main__":
    unittest.main()
