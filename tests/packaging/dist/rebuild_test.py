"""Builds the release again under different conditions, and compares the results."""
import os
import shutil
import tempfile
import unittest
from pathlib import Path

from container import DIST, run

SOURCE = Path(__file__).resolve().parents[3]
NOBODY = 65534


class RebuildTest(unittest.TestCase):
    def test_second_build_is_identical(self):
        # The directory, user, umask, time, time zone and locale differ, and no compiler cache is used.
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        copy = directory / "another source tree"
        shutil.copytree(SOURCE, copy, symlinks=True, copy_function=shutil.copy, ignore=lambda parent, names: [
            name for name in names if Path(parent) == SOURCE and name.startswith(("build", "data", ".git"))])
        run("chmod", "-R", "go=", copy)
        (directory / "link").symlink_to(copy)
        user = {}
        if os.geteuid() == 0:
            run("chown", "-R", f"{NOBODY}:{NOBODY}", directory)
            user = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
        # MAKEFLAGS passes on the variables of make's command line, such as ROCKSDB=0.
        variables = os.environ.get("MAKEFLAGS", "").partition("-- ")[2]
        environment = {"TZ": "XYZ-14", "LC_ALL": "C", "PWD": f"{directory}/link", "CCACHE_DISABLE": "1",
                       "MAKEFLAGS": f"-- {variables}"}
        environment |= {name: os.environ[name] for name in os.environ.keys() &
                        {"PATH", "CC", "COMMIT", "SOURCE_DATE_EPOCH", "ROCKSDB", "http_proxy"}}
        run("make", "dist", cwd=copy, env=environment, umask=0o077, **user)
        second, = copy.glob("build*/dist/SHA256SUMS")
        self.assertEqual(second.read_text(), (DIST / "SHA256SUMS").read_text())
