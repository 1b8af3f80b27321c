"""Helpers for the tests of backups."""
import os
import pathlib
import random

from fixture import ApiCase, until

LAST_SUCCESS = "metastore_backup_last_success_timestamp_seconds"
FAILURES = "metastore_backup_failures_total"


class BackupCase(ApiCase):
    def setUp(self):
        super().setUp()
        del self.env["METASTORE_ENDPOINTS"]
        self.backups = self.path("backups")
        self.backups.mkdir()

    def path(self, name):
        return pathlib.Path(self.dir, name)

    def files(self):
        return sorted(set(os.listdir(self.backups)) - {"archive"})

    def create_key(self, name):
        self.path(name).touch(0o600)
        self.path(name).write_text(os.urandom(32).hex() + "\n")
        return f"--backup-key-file={self.path(name)}"

    def fill(self, count):
        """Writes `count` values of 75 kB that cannot be compressed."""
        for number in range(count):
            self.send("PUT", f"/{number}", random.randbytes(75_000))

    def wait_for_new_backup(self):
        known = set(self.files())
        until(lambda: {name for name in self.files() if name.endswith(".backup")} - known)

    def wait_for_failure(self, text):
        until(lambda: any(text in event["message"]
                          for event in self.call("admin/events", kinds=["backup"]).get("events", [])))
        until(lambda: self.metric(FAILURES) > 0)
