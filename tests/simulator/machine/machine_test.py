#!/usr/bin/env python3
"""Tests the simulator with the programs in probes/. Usage: machine_test.py SIMULATOR PROBES [unittest options]"""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest

SIMULATOR, PROBES = sys.argv[1:3]
EXIT_FAILED, EXIT_UNSUPPORTED = 70, 77
NOBODY = 65534

FAILURES = {
    "fails_unknown_call": "system call 100 .* is not simulated",
    "fails_unknown_ioctl": "ioctl .* is not simulated",
    "fails_unknown_file": "uptime is not simulated",
    "fails_empty_environment": "could use real random numbers",
    "fails_invalid_command": "invalid command",
    "fails_crash": "on host 1 died of signal 6",
    "fails_deadlock": "deadlock",
    "fails_spin": "spins without a system call",
}


def simulate(*arguments, seed=1, command=(SIMULATOR,), **options):
    """Returns the exit status, and the output without the processor time at its end."""
    result = subprocess.run([*command, "--seed", str(seed), "--log", *arguments], text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)
    return result.returncode, result.stdout.rsplit(" cpu ", 1)[0]


class MachineTest(unittest.TestCase):
    def skipTest(self, reason):
        print("SKIP:", reason)
        super().skipTest(reason)

    def test_each_probe_passes_and_repeats(self):
        names = set(subprocess.check_output([PROBES], text=True).split())
        self.assertGreater(names, set(FAILURES))
        for name in sorted(names - set(FAILURES)):
            with self.subTest(name):
                status, output = simulate(PROBES, name)
                self.assertEqual(status, 0, output)
                self.assertEqual(simulate(PROBES, name), (0, output))

    def test_failures(self):
        for name, message in FAILURES.items():
            with self.subTest(name):
                status, output = simulate("--watchdog", "0.2", PROBES, name)
                self.assertRegex(output, message + r"(.*\n)+hash \w+ simulated [\d.]+$")
                self.assertEqual(status, EXIT_FAILED)

    def test_seeds_differ(self):
        first, second = (simulate(PROBES, "randomness", seed=seed)[1].split() for seed in (1, 2))
        self.assertNotEqual(first[-3], second[-3])

    def test_log_trace_and_exit_status(self):
        script = "sleep 5 & wait; printf a; echo b >&2; echo hidden >file; show -1 log; exit 3"
        with tempfile.NamedTemporaryFile("r") as trace:
            status, output = simulate("--install", "show=" + shutil.which("head"), "--trace", trace.name,
                                      "sh", "-c", script)
            self.assertRegex(output, r"^(5\.\d{6} 0 2 ab\n)5\.\d{6} 0 4 \1hash ")
            self.assertEqual(status, 3)
            self.assertIn(" 0 3 clock_nanosleep ", trace.read())

    def test_another_user_and_directory_give_the_same_run(self):
        user = {"user": NOBODY, "group": NOBODY, "extra_groups": []} if os.geteuid() == 0 else {}
        with tempfile.TemporaryDirectory() as directory:
            os.chmod(directory, 0o755)
            simulator, probes, _ = (shutil.copy(path, directory) for path in (SIMULATOR, PROBES, SIMULATOR + "-shim.so"))
            for name in ("pause_and_kill", "one_way_cut", "full_disk", "links_and_lengths"):
                result = simulate(probes, name, command=[simulator], cwd=directory, **user)
                if result[0] == EXIT_UNSUPPORTED:
                    self.skipTest("an unprivileged user cannot run the simulator")
                self.assertEqual(result, simulate(PROBES, name))

    def test_without_namespaces(self):
        command = ["unshare", "--user"]  # An unmapped user can create no further namespaces.
        if subprocess.run(command + ["true"], capture_output=True).returncode != 0:
            self.skipTest("cannot create a user namespace")
        status, output = simulate("true", command=command + [SIMULATOR])
        self.assertRegex(output, "^SKIP: .* create namespaces")
        self.assertEqual(status, EXIT_UNSUPPORTED)

    def test_gdb(self):
        if not shutil.which("gdb"):
            self.skipTest("gdb is not installed")
        _, output = simulate("--install", "probes=" + PROBES, "--gdb", "5:1:probes", "probes", "clock_step",
                             input="backtrace\n")
        self.assertRegex(output, r"(?s) sleep_until_next_minute .* simulated 5\.000$")


if __name__ == "__main__":
    first_status, reason = simulate("true")
    if first_status == EXIT_UNSUPPORTED:
        print(reason, end="")
        sys.exit(EXIT_UNSUPPORTED)
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
