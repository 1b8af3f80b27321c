"""Checks that the test runner cannot hide a failure or count a skipped test as passed."""
import contextlib
import io
import os
import subprocess
import tempfile
import unittest

import run

CRITERION_SAMPLE = """
#include <criterion/criterion.h>
#include <stdlib.h>
Test(good, passes) { cr_assert(true); }
Test(good, is_skipped) { cr_skip("needs root"); }
Test(bad, is_disabled, .disabled = true) { cr_assert(false); }
Test(bad, fails) { cr_assert(false); }
Test(bad, crashes) { abort(); }
"""

UNITTEST_SAMPLE = """
import unittest
class Sample(unittest.TestCase):
    def test_passes(self): pass
    def test_fails(self): self.fail()
    @unittest.expectedFailure
    def test_is_known_to_fail(self): self.fail()
    @unittest.skip("needs root")
    def test_is_skipped(self): pass
"""


class Runner(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.reports = self.enterContext(tempfile.TemporaryDirectory())

    def write(self, path, text):
        with open(path, "w") as file:
            file.write(text)
        return path

    def check(self, job, succeeds, *expected):
        """Runs the job, and checks the result and that the output contains the expected texts."""
        with contextlib.redirect_stdout(io.StringIO()) as output:
            display = run.Display(1)
            run.run([job], 1, 1, display)
            self.assertEqual(run.summarize([job], display, self.reports), succeeds, output.getvalue())
        for text in expected:
            self.assertIn(text, output.getvalue())

    def test_a_failure_is_not_retried(self):
        fails_once = f"test -e {self.dir}/ran || {{ touch {self.dir}/ran; exit 1; }}"
        self.check(run.Step("system/flaky", "sh", "-c", fails_once), False, "Passing: 0 | Failing: 1")

    def test_a_skipped_step_does_not_pass(self):
        self.check(run.Step("step", "sh", "-c", "echo SKIP: needs root; exit 77"), True,
                   "skipped 1: needs root (step)", "Passing: 0")
        self.check(run.Step("step", "false").skip_if(True, "not here"), True, "skipped 1: not here", "Passing: 0")

    def test_a_skip_without_a_reason_fails(self):
        self.check(run.Step("step", "sh", "-c", "exit 77"), False)

    def test_a_sanitizer_report_fails_the_run(self):
        self.write(f"{self.reports}/asan.1", "heap-use-after-free\n")
        self.check(run.Step("step", "true"), False, "heap-use-after-free")

    def test_a_killed_leak_check_is_not_a_report(self):
        killed = ("==2==Unable to get registers from thread 1.\n"
                  "==2==Running thread 3 was not suspended. False leaks are possible.\n")
        for text in "", killed:
            self.write(f"{self.reports}/asan.1", text)
            self.check(run.Step("step", "true"), True)
        leak = "==1==ERROR: LeakSanitizer: detected memory leaks\n"
        for text in killed + leak, leak + killed, 100 * killed + leak:
            self.write(f"{self.reports}/asan.1", text)
            self.check(run.Step("step", "true"), False, "detected memory leaks")

    def test_unittest_results_are_counted(self):
        job = run.Unittest("sample", self.write(f"{self.dir}/sample_test.py", UNITTEST_SAMPLE))
        self.check(job, False, "skipped 1: needs root", "Passing: 1 | Failing: 1")

    def test_criterion_results_are_counted(self):
        source = self.write(f"{self.dir}/sample_test.c", CRITERION_SAMPLE)
        subprocess.run([*os.environ.get("CC", "cc").split(), source, "-lcriterion", "-o", source[:-2]], check=True)
        self.check(run.Criterion("sample_test.c", self.dir), False,
                   "skipped 1: needs root", "Passing: 1 | Failing: 2 | Crashing: 1 | Skipped: 2")
        self.check(run.Criterion("sample_test.c", self.dir, suite="good"), True,
                   "Passing: 1 | Failing: 0 | Crashing: 0 | Skipped: 1")
        self.check(run.Criterion("sample_test.c", self.dir, suite="misspelled"), False)
