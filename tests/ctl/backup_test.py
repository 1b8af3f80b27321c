"""Tests of remote, encrypted and scheduled backups. backup_slow.py has the slow ones."""
import os
import time

from backup_fixture import FAILURES, LAST_SUCCESS, BackupCase
from fixture import CTL, DEAD_URL, FAILED, NODE, UNAVAILABLE, USAGE, free_ports, until


class Command(BackupCase):
    def test_all_ways_to_take_a_backup_give_the_same_file(self):
        self.node, = self.start_cluster(1, "--password-hash=bcrypt", "--bcrypt-cost=4")
        self.fill(20)
        self.ctl("put", "leased", "v", "--ttl=600")
        self.enable()
        self.ctl("backup", "denied", status=FAILED)
        remote = ("--user=root:root-secret", "-e", f"{DEAD_URL},{self.node.url}")
        to_stdout = ("sh", "-c", 'exec "$@" >"$0"')
        self.ctl("backup", "remote", *remote)  # The first login changes the state, so it comes first.
        self.admin("backup", "local")
        self.execute(*to_stdout, "local-pipe", CTL, "-S", self.node.socket, "backup", "-")
        self.execute(*to_stdout, "remote-pipe", CTL, "backup", "-", *remote)
        self.assertRegex(self.stderr, r"^-: index \d+")
        for name in ("remote", "local-pipe", "remote-pipe"):
            self.assertTrue(self.path(name).read_bytes() == self.path("local").read_bytes(), name)
        self.ctl("backup", "stale", "--local", *remote)
        self.assertIn("lacks the log entries that the member has not applied", self.stderr)
        self.assertIn("21 keys", self.ctl("check", "stale"))
        self.assertFalse(self.path("denied").exists())

        self.assertIn("cannot write a backup to a terminal", self.on_terminal("backup", "-"))
        self.execute(*to_stdout, "/dev/full", CTL, "backup", "-", *remote, status=FAILED)
        self.ctl("backup", "file", "-e", DEAD_URL, status=UNAVAILABLE)
        for arguments in (["file", "--backup-dir=."], ["file", "--backup-keep=1"], ["--backup-dir=.", "--local"]):
            self.ctl("backup", *arguments, status=USAGE)

    def test_encrypted_backups_in_a_directory(self):
        self.node, = self.start_cluster(1)
        self.fill(2)
        key, wrong = self.create_key("key"), self.create_key("wrong")
        (self.backups / "other.backup").touch()
        taken = [self.json("backup", "--backup-dir=backups", "--backup-keep=2", key)[0]["file"] for _ in range(3)]
        self.assertEqual(self.files(), [*map(os.path.basename, taken[1:]), "other.backup"])
        file = taken[-1]
        self.assertEqual(self.path(file).stat().st_mode & 0o777, 0o600)
        self.assertNotIn(b"MSSNAP", self.path(file).read_bytes())
        self.path("cut").write_bytes(self.path(file).read_bytes()[:-1])
        for command in (["check"], ["restore", "--data-dir=restored"]):
            for arguments, text in (([file], "is encrypted"), ([file, wrong], "wrong backup key"),
                                    (["cut", key], "corrupt or truncated"),
                                    ([os.path.dirname(self.node.socket), key], "is not a regular file")):
                self.assertIn(text, self.ctl(*command, *arguments, status=FAILED) + self.stderr)
                self.assertFalse(self.path("restored").exists())
            self.assertIn("2 keys", self.ctl(*command, file, key))
        self.ctl("backup", "inherited", METASTORE_BACKUP_KEY_FILE="key")
        self.assertIn("2 keys", self.ctl("check", "inherited", key))
        self.path("key").chmod(0o644)
        self.ctl("backup", "file", key, status=FAILED)
        self.assertIn("chmod 600", self.stderr)
        port, peer_port = free_ports(2)
        self.execute(NODE, "--backup-dir=backups", key, f"--port={port}", f"--cluster=http://127.0.0.1:{peer_port}",
                     status=FAILED)
        self.assertIn("chmod 600", self.stderr)


class Schedule(BackupCase):
    def configure(self, *lines):
        self.path("node.ini").write_text("\n".join([f"backup-dir = {self.backups}", *lines]) + "\n")

    def test_the_schedule_survives_a_restart_and_follows_a_reload(self):
        self.configure()
        self.node, = self.start_cluster(1, "--config=node.ini")
        until(lambda: self.metric(LAST_SUCCESS))
        (first,), taken_at = self.files(), self.metric(LAST_SUCCESS)
        self.assertAlmostEqual(taken_at, time.time(), delta=60)
        self.assertEqual(self.metric("metastore_backup_interval_seconds"), 3600)
        self.node = self.restart(self.node)
        until(lambda: self.metric(LAST_SUCCESS) == taken_at)
        self.assertEqual(self.metric("metastore_backup_last_size_bytes"), (self.backups / first).stat().st_size)
        self.assertEqual(self.json("status")[0]["node"]["backup"]["last_success_seconds"], taken_at)
        self.ctl("put", "k", "v")
        self.assertEqual((self.files(), self.metric(FAILURES)), ([first], 0))

        self.configure("backup-interval = 1s", "backup-keep = 1", "backup-key-file = key")
        self.admin("reload", status=FAILED)
        self.wait_for_failure("cannot read backup key file")
        self.assertEqual(self.files(), [first], "a backup was written without the key")
        key = self.create_key("key")
        self.admin("reload")
        until(lambda: first not in self.files())
        self.assertEqual(self.node.stop(), 0)
        self.assertIn("1 keys", self.ctl("check", self.backups / self.files()[-1], key))

    def test_a_manual_backup_uses_the_key_of_the_node(self):
        key, other = self.create_key("clé"), self.create_key("other")
        self.configure("backup-key-file = clé")
        self.node, = self.start_cluster(1, "--config=node.ini")
        self.path("elsewhere").mkdir()
        script = 'cd elsewhere; "$0" backup file -S "$1"; "$0" backup local --local -S "$1"; "$0" backup - -S "$1" >piped'
        self.execute("sh", "-ec", script, CTL, self.path(self.node.socket))
        in_dir = self.json("backup", "--backup-dir=backups", "-S", self.node.socket)[0]["file"]
        for name in "elsewhere/file", "elsewhere/local", "elsewhere/piped", in_dir:
            self.ctl("check", name, key)
        self.admin("backup", "own", other)
        self.ctl("check", "own", other)
        for destination in ["download"], ["download", "--local"], ["-"], ["--backup-dir=elsewhere"]:
            self.assertEqual(self.ctl("backup", *destination, "-e", f"{self.node.url},{DEAD_URL}", status=FAILED), "")
            self.assertIn("this member encrypts its backups", self.stderr)
        self.assertEqual(sorted(os.listdir(self.path("elsewhere"))), ["file", "local", "piped"])
        self.ctl("backup", "download", key, "-e", self.node.url)
        self.ctl("check", "download", key)
        self.path("clé").unlink()
        self.assertEqual(self.admin("backup", "-", status=FAILED), "")
        self.assertIn("the node encrypts its backups", self.stderr)

    def test_a_new_key_starts_a_full_backup(self):
        self.create_key("keys")
        self.configure("backup-key-file = keys")
        self.node, = self.start_cluster(1, "--config=node.ini")
        until(lambda: self.metric(LAST_SUCCESS))
        for count, archive_interval in (2, "10s"), (3, "0"):
            key = self.create_key("new")
            self.path("keys").write_text(self.path("new").read_text() + self.path("keys").read_text())
            self.configure("backup-key-file = keys", f"backup-archive-interval = {archive_interval}")
            if count == 2:
                self.admin("reload")
            else:
                self.node = self.restart(self.node)
            until(lambda: len(self.files()) == count, "a full backup")
            self.ctl("check", self.backups / self.files()[-1], key)
            self.assertEqual(self.metric(FAILURES), 0)

    def test_a_missing_directory_is_reported_and_retried(self):
        self.backups.rmdir()
        self.node, = self.start_cluster(1, f"--backup-dir={self.backups}")
        self.wait_for_failure("does not exist")
        self.assertEqual(self.metric(LAST_SUCCESS), 0)
        self.assertRegex(self.admin("status"), "backup +none, every .*; failures")
        self.backups.mkdir()
        self.admin("reload")
        until(lambda: self.metric(LAST_SUCCESS))
