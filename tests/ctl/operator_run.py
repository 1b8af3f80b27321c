#!/usr/bin/env python3
"""A random operator, who runs every procedure on real nodes under checked load. See tests/README.md.

Usage: operator_run.py SECONDS

Runs one seed after another until SECONDS have passed, or only the seed MS_SEED. The first takes all its steps.
"""
import collections
import itertools
import math
import os
import random
import sys
import time
import unittest

from operator_archive import ArchiveSteps
from operator_liveness import Liveness
from operator_members import MemberSteps

# A run takes these steps in random order.
STEPS = ["add", "add", "replace", "replace", "boot_old_machine", "boot_old_machine", "repeat_old_commands",
         "repeat_old_commands", "kill", "kill", "heal", "test_tolerance", "backup", "backup", "restore_backup", "move",
         "restore_survivors", "force_new_cluster", "force_new_cluster", "mirror", "fail_over", "switch_over",
         "restore_newest", "restore_to_revision", "restore_to_time", "measure", "miss_replacement"]
LOG_TAIL_LINES = 25


class Operator(MemberSteps, ArchiveSteps):
    steps = STEPS

    def __init__(self, seed, totals, liveness, deadline):
        super().__init__("operate")
        self.seed, self.totals, self.random = seed, totals, random.Random(seed)
        self.liveness, self.step, self.deadline = liveness, "bootstrap", deadline

    def operate(self):
        try:
            self.serve(self.bootstrap(self.random.choice([1, 3, 3])))
            self.audit()
            for number, step in enumerate(self.random.sample(self.steps, len(self.steps)), 1):
                self.journal.append(f"{number}. {step}, with the voters {self.cluster.voters()} and the running "
                                    f"nodes {self.cluster.running()}")
                self.random.seed(f"{self.seed}/{number}")
                self.step = step
                getattr(self, "step_" + step)()
                self.audit()
                self.count(step)
                if time.monotonic() >= self.deadline:
                    break
            self.totals["(acknowledged writes)"] += len(self.history.writes)
        except BaseException:
            self.report()
            raise

    def report(self):
        recent = "\n".join(self.journal[-40:]).replace(",", " ").replace("]", " ").replace("[", " ").split()
        for machine in self.machines:
            if machine.process or machine.name in recent:
                print(f"--- the log of {machine}", *machine.log().splitlines()[-LOG_TAIL_LINES:], sep="\n")
        print("--- the steps", *self.journal, sep="\n")
        print(f"FAILED: repeat these steps with MS_SEED={self.seed}", flush=True)


def main(seconds, operator=Operator):
    given = os.environ.get("MS_SEED")
    deadline, totals, liveness = time.monotonic() + seconds, collections.Counter(), Liveness()
    for runs in itertools.count(1):
        seed = int(given, 0) if given else random.getrandbits(32)
        print(f"operator: MS_SEED={seed}", flush=True)
        result = unittest.TestResult()
        operator(seed, totals, liveness, deadline if runs > 1 else math.inf).run(result)
        for _, traceback in result.errors + result.failures:
            print(traceback)
        if not result.wasSuccessful():
            return 1
        if given or time.monotonic() >= deadline:
            break
    for kind in sorted(totals, key=lambda kind: (kind not in operator.steps, kind)):
        print(f"{totals[kind]:8} {kind}")
    print(liveness)
    print(f"operator: {runs} seeds and {sum(totals[step] for step in set(operator.steps))} steps passed")
    return 0


if __name__ == "__main__":
    sys.exit(main(float(sys.argv[1])) if len(sys.argv) == 2 else __doc__)
