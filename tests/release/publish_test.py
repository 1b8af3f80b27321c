#!/usr/bin/env python3
"""Tests deploy/dist/publish.sh in a scratch repository, with the real gpg and a stand-in for GitHub's client."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from run_test import COMMIT, ROOT

GH = """#!/bin/sh
case $2 in
view) cat build/is-draft ;;
create) echo true >build/is-draft && echo "$@" >>build/calls ;;
*) echo "$@" >>build/calls ;;
esac
"""


class Publish(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = os.environ | {"GNUPGHOME": f"{self.directory}/build/gpg", "PATH": "build:" + os.environ["PATH"]}
        (self.directory / "CHANGELOG.md").write_text("## 1.1.0 - today\nNew.\n## 1.0.0 - yesterday\nOld.\n")
        self.shell(f"git init -q && echo /build >.gitignore && git add . && {COMMIT} && git tag v1.1.0 && git tag v1.2.0")
        self.shell("mkdir -p -m 700 build/dist build/gpg && echo sums >build/dist/SHA256SUMS")
        (self.directory / "build/gh").write_text(GH)
        (self.directory / "build/gh").chmod(0o755)
        self.addCleanup(self.shell, "gpgconf --kill all")
        self.shell("gpg --batch --passphrase= --quick-generate-key test@example.com ed25519")
        self.environment["SIGNING_KEY"] = self.shell("gpg --quiet --armor --export-secret-keys")

    def shell(self, command, status=0):
        process = subprocess.run(command, shell=True, cwd=self.directory, env=self.environment, text=True,
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(process.returncode, status, process.stdout)
        return process.stdout

    def publish(self, version, status):
        return self.shell(f"'{ROOT}/deploy/dist/publish.sh' {version} build/dist", status)

    def test_signs_and_can_be_repeated(self):
        self.publish("1.1.0", 0)
        self.publish("1.1.0", 0)
        self.shell("gpg --verify build/dist/SHA256SUMS.asc build/dist/SHA256SUMS")
        create, *uploads = self.shell("cat build/calls").splitlines()
        self.assertRegex(create, r"^release create v1.1.0 --draft .* --notes New\.$")
        self.assertEqual(uploads, 2 * ["release upload v1.1.0 --clobber build/dist/SHA256SUMS build/dist/SHA256SUMS.asc"])

    def test_a_mistake_uploads_nothing(self):
        self.assertIn("does not have the tag", self.publish("1.0.0", 1))
        self.assertIn("no section", self.publish("1.2.0", 1))
        self.shell("echo false >build/is-draft")
        self.assertIn("already published", self.publish("1.1.0", 1))
        self.shell("touch stray")
        self.assertIn("files differ", self.publish("1.1.0", 1))
        self.assertFalse((self.directory / "build/calls").exists())


if __name__ == "__main__":
    unittest.main()
