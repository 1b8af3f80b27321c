"""Tests backups under faults, for `make test-slow`. The tests that mount a file system need the
private mount namespace that the Makefile provides to root."""
import os
import shutil
import signal
import subprocess
import unittest

from backup_fixture import FAILURES, LAST_SUCCESS, BackupCase
from fixture import CTL, FAILED, NODE, UNAVAILABLE, as_export, free_ports, until

needs_mounts = unittest.skipUnless(os.environ.get("MS_TEST_MOUNTS"), "SKIP: mounting needs root")
needs_bindfs = unittest.skipUnless(shutil.which("bindfs"), "SKIP: bindfs is not installed")


class Faults(BackupCase):
    def start(self, *options, size=1):
        nodes = self.start_cluster(size, f"--backup-dir={self.backups}", "--backup-interval=1s", "--backup-keep=2",
                                   *options)
        self.node = nodes[0]
        return nodes

    def mount(self, size):
        self.execute("mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", self.backups)
        self.addCleanup(self.execute, "umount", "-l", self.backups)

    def assert_all_valid(self):
        self.assertEqual(self.node.stop(), 0)
        self.assertTrue(self.files())
        for name in self.files():
            self.ctl("check", self.backups / name)

    @needs_mounts
    def test_a_full_or_read_only_directory_keeps_its_backups(self):
        self.mount("1M")
        self.start()
        until(lambda: len(self.files()) == 2)
        self.fill(20)
        self.wait_for_failure("No space left on device")
        kept = self.files()
        self.ctl("backup", "--backup-dir=backups", "--backup-keep=1", status=FAILED)
        until(lambda: subprocess.run(["mount", "-o", "remount,ro,size=20M", self.backups]).returncode == 0)
        self.wait_for_failure("Read-only file system")
        self.ctl("put", "k", "v")
        self.assertEqual(self.files(), kept)
        self.execute("mount", "-o", "remount,rw", self.backups)
        self.wait_for_new_backup()
        self.assert_all_valid()

    @needs_mounts
    def test_backups_do_not_fill_the_data_disk(self):
        self.mount("200M")
        self.start("--backup-keep=1000", f"--data-dir={self.backups}/data")
        self.fill(100)
        self.wait_for_failure("shares its disk with the node's data")
        self.fill(100)

    @needs_mounts
    @needs_bindfs
    def test_a_hanging_directory_does_not_block_the_node(self):
        # Like NFS, bindfs has no unnamed temporary files.
        self.path("remote").mkdir()
        server = self.spawn("bindfs", "-f", "--no-allow-other", "remote", self.backups)
        until(self.backups.is_mount)
        self.addCleanup(self.execute, "umount", "-l", self.backups)
        self.addCleanup(server.send_signal, signal.SIGCONT)
        self.start()
        self.fill(100)

        def hang_with_partial_file():
            server.send_signal(signal.SIGSTOP)
            if any(name.endswith(".part") for name in os.listdir(self.path("remote"))):
                return True
            server.send_signal(signal.SIGCONT)

        until(hang_with_partial_file)
        self.wait_for_failure("made no progress")
        self.ctl("put", "k", "v")
        self.admin("reload")
        self.assertEqual(self.node.stop(), 0)
        server.send_signal(signal.SIGCONT)
        self.node = self.restart(self.node)
        self.wait_for_new_backup()
        self.assert_all_valid()

    def test_members_share_a_directory_and_take_no_backup_without_a_quorum(self):
        _, *others = self.start("--request-timeout=500", size=3)
        until(lambda: len({name.split("-")[2] for name in self.files() if int(name.split("-")[3]) > 3}) == 3)
        self.assertEqual(self.metric(FAILURES), 0)
        for node in others:
            self.assertEqual(node.stop(), 0)
        self.wait_for_failure("no leader")
        taken_at, failures = self.metric(LAST_SUCCESS), self.metric(FAILURES)
        self.ctl("backup", "file", "--timeout=1", status=UNAVAILABLE)
        self.ctl("backup", "file", "--local")
        until(lambda: self.metric(FAILURES) > failures)
        self.assertEqual(self.metric(LAST_SUCCESS), taken_at)
        self.assertEqual(len({name.split("-")[2] for name in self.files()}), 3)
        self.assert_all_valid()

    def test_a_failure_midway_leaves_an_output_that_is_rejected(self):
        self.node, = self.start_cluster(1)
        self.fill(800)
        backup = self.spawn(CTL, "backup", "-")
        output = backup.stdout.read(1)
        self.kill(self.node)
        self.path("cut").write_bytes(output + backup.stdout.readall())
        self.assertEqual(backup.status(), UNAVAILABLE)
        self.ctl("check", "cut", status=FAILED)
        self.ctl("restore", "cut", "--data-dir=restored", status=FAILED)

    def test_a_large_import_from_a_pipe_is_checked_in_a_temporary_file(self):
        self.node, = self.start_cluster(1)
        export = as_export((str(number), "v" * 2**20) for number in range(17))
        self.ctl("import", stdin=export, status=FAILED, TMPDIR="missing")
        self.assertIn("set TMPDIR", self.stderr)
        self.ctl("import", stdin=export[:-9], status=FAILED, TMPDIR=self.dir)
        self.assertEqual(self.raw("list", "--count"), "0")
        self.assertEqual(self.ctl("import", stdin=export, TMPDIR=self.dir), "imported 17\n")

    def test_a_download_uses_tls_and_restores_users_leases_and_history(self):
        self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=node", "-addext",
                     "subjectAltName=IP:127.0.0.1", "-keyout", "node.key", "-out", "node.pem")
        self.node, = self.start_cluster(1, "--tls-cert=node.pem", "--tls-key=node.key")
        self.env.update(METASTORE_ENDPOINTS=f"https://{self.node.url}", METASTORE_CACERT="node.pem")
        self.wait_until_users_are_supported()
        self.ctl("put", "k", "old")
        self.ctl("put", "k", "new", "--ttl=600")
        for command in ("user add root:secret", "user add alice:secret", "auth enable"):
            self.ctl(*command.split())
        key = self.create_key("key")
        self.ctl("backup", "file", key, "--user=alice:secret", status=FAILED)
        self.assertIn("permission denied", self.stderr)
        self.env["METASTORE_CLIENT_USER"] = "root:secret"
        self.ctl("backup", "file", key)
        state = lambda: [self.ctl(*command.split()).split("remaining")[0]
                         for command in ("history k", "user list", "lease list")]
        expected = state()
        port, peer = free_ports(2)
        options = ("--data-dir=restored", f"--cluster=http://127.0.0.1:{peer}")
        self.ctl("restore", "file", key, "--keep-revision", *options)
        self.start_server(NODE, f"--port={port}", f"--memory-dir={self.dir}", *options)
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{port}"
        del self.env["METASTORE_CACERT"]
        self.assertEqual(state(), expected)

    @unittest.skipUnless(os.geteuid() == 0, "SKIP: --user needs root")
    def test_root_reads_the_key_and_the_user_writes_the_backups(self):
        os.chmod(self.dir, 0o777)
        shutil.chown(self.backups, "nobody")
        key, (port, peer) = self.create_key("key"), free_ports(2)
        node = self.spawn(NODE, "--user=nobody", f"--port={port}", f"--cluster=http://127.0.0.1:{peer}",
                          f"--memory-dir={self.dir}", "--backup-dir=backups", key)
        until(self.files)
        self.assertEqual(node.stop(), 0)
        self.assertEqual((self.backups / self.files()[0]).owner(), "nobody")
        self.ctl("check", self.backups / self.files()[0], key)
