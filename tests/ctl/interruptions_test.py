"""Interrupts each procedure with a signal or a full disk, and then repeats it.

By default, a few points are chosen at random (MS_SEED). With MS_LONG=1, every point is tried.
"""
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tarfile

from fixture import CTL, FAILED, STORAGES, Case, as_export, free_ports
from interrupter import FAULTS, Run

SEED = int(os.environ.get("MS_SEED") or random.randrange(2**32))
SAMPLE = 2
KEYS = [(f"/key/{number:04}", "v" * 1000) for number in range(300)]
ETCD_FILES = pathlib.Path(__file__).resolve().parent.parent / "data" / "etcd-files" / "3.5.tar.xz"


class Interruptions(Case):
    login = []

    def setUp(self):
        super().setUp()
        self.random = random.Random(SEED)
        self.port, peer_port = free_ports(2)
        self.peers = f"--cluster=http://127.0.0.1:{peer_port}"
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{self.port}"

    def node_args(self, directory, *options):
        return self.node_command(f"--data-dir={directory}", f"--port={self.port}", self.peers, *options)

    def served(self, args):
        """Starts a node, and returns its keys and its cluster id."""
        node = self.start_server(*args)
        result = self.json(*self.login, "list"), None if self.login else self.cluster_id()
        self.assertEqual(node.stop(), 0)
        self.kill(node)
        for file in node.stdin, node.stdout, node.log:  # a full sweep would run out of descriptors
            file.close()
        return result

    def cluster_id(self):
        return self.execute("curl", "-fsS", "--noproxy", "*", f"127.0.0.1:{self.port}/v3/kv/range", "-d",
                            '{"key": "AA=="}').split('"cluster_id":')[1].split(",")[0]

    def create_source(self, *options):
        """Leaves the directory source/1, with keys in both its snapshot and its log, and the file `backup`."""
        node = self.start_server(*self.node_args("source", *options))
        self.ctl("import", "--unchecked", stdin=as_export(KEYS))
        self.ctl("-S", "source/1/admin.sock", "snapshot")
        self.ctl("put", "/in-the-log", "v")
        self.ctl("backup", "backup", "-e", f"127.0.0.1:{self.port}")
        result = self.json("list"), self.cluster_id()
        self.kill(node)
        return result

    def remove(self, *names):
        for path in (pathlib.Path(self.dir, name) for name in names):
            shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)

    def sweep(self, args, reset, verify, faults=FAULTS, **options):
        """Calls reset(), runs the command with an interruption, and calls verify(run), for each point."""
        reset()
        count = Run(self, args, **options).points
        self.assertGreater(count, 2)
        for fault in faults:
            for at in range(count) if os.environ.get("MS_LONG") else self.random.sample(range(count), SAMPLE):
                reset()
                run = Run(self, args, fault, at, **options)
                try:
                    verify(run)
                except Exception:
                    print(f"MS_SEED={SEED}: {fault!r} at call {at} of {count}, {run.call}", file=sys.stderr)
                    raise

    def sweep_restore(self, sources, options=(), keys=None, existing=None):
        restore = (CTL, "restore", *sources, "--data-dir=new", self.peers, *options)
        node = self.node_args("new", *options)
        target = pathlib.Path(self.dir, "new")

        def reset():
            self.remove("new", "logs")
            if existing:
                (target / existing).mkdir(parents=True)

        def verify(run):
            if (target / "1/unfinished-restore").exists():
                self.assertNotEqual(run.status, 0)
                self.execute(*node, status=FAILED)
                self.assertIn("has not finished; run the restore again", self.stderr)
                self.ctl("restore", "new/1", "--data-dir=other", status=FAILED)
                self.execute(*restore)
            elif not any(path.is_file() for path in target.rglob("*")):
                self.assertLessEqual(run.at, 8, "the restore had begun, but left no sign of it")
                self.assertNotEqual(run.status, 0)
                self.execute(*restore)
            self.assertNotIn("left-over", self.ctl("check", "new"))
            self.assertEqual(self.served(node)[0], keys)
            self.assertLessEqual(len({path.parent for path in pathlib.Path(self.dir).glob("logs/*/*")}), 1)

        if keys is None:
            self.execute(*restore)
            keys = self.served(node)[0]
            self.assertTrue(keys)
        self.sweep(restore, reset, verify)

    def test_restore_of_a_backup(self):
        keys, _ = self.create_source()
        self.sweep_restore(["backup"], keys=keys)

    def test_restore_of_an_encrypted_backup_into_a_mount_point(self):
        pathlib.Path(self.dir, "key").touch(0o600)
        pathlib.Path(self.dir, "key").write_text("ab" * 32)
        keys, _ = self.create_source()
        node = self.start_server(*self.node_args("source"))
        self.ctl("-S", "source/1/admin.sock", "backup", "secret", "--backup-key-file=key")
        self.kill(node)
        self.sweep_restore(["secret", "--backup-key-file=key"], keys=keys, existing="1/lost+found")

    def test_restore_of_a_directory_with_a_separate_log(self):
        for storage in STORAGES:
            self.remove("source", "backup")
            keys, _ = self.create_source(*storage)
            self.sweep_restore(["source/1", "backup"], [*storage, "--wal-dir=logs"], keys)

    def test_conversion_of_etcd_data(self):
        with tarfile.open(ETCD_FILES) as archive:
            archive.extractall(f"{self.dir}/etcd", filter(tarfile.TarInfo.isfile, archive))
        self.login = ["--user=root:root-password"]
        self.sweep_restore(["etcd/stopped"])

    def sweep_force_new_cluster(self, *options):
        keys, old_id = self.create_source(*options)
        node = self.node_args("source", "--sandbox=off", *options)
        for name in "source", "logs":
            os.makedirs(f"{self.dir}/{name}", exist_ok=True)
            self.execute("cp", "-a", name, name + ".saved")

        def reset():
            self.remove("source", "logs")
            for name in "source", "logs":
                self.execute("cp", "-a", name + ".saved", name)
            for owner in pathlib.Path(self.dir).glob("logs/*.owner"):
                owner.unlink()

        def verify(run):
            if run.at % 2:
                self.assertEqual(self.served(node)[0], keys)
            found, new_id = self.served((*node, "--force-new-cluster"))
            self.assertEqual(found, keys)
            self.assertNotEqual(new_id, old_id)
            self.assertNotIn("left-over", self.ctl("check", "source"))

        self.sweep((*node, "--force-new-cluster"), reset, verify)

    def test_force_new_cluster(self):
        self.sweep_force_new_cluster()

    def test_force_new_cluster_with_a_separate_log(self):
        self.sweep_force_new_cluster(*STORAGES[-1], "--wal-dir=logs")

    def test_backup(self):
        self.create_source()
        self.start_server(*self.node_args("source"))
        for place in ["-S", "source/1/admin.sock"], ["-e", f"127.0.0.1:{self.port}"]:
            backup = (CTL, *place, "backup", "out/file")

            def reset():
                self.remove("out")
                os.mkdir(f"{self.dir}/out")

            def verify(run):
                if not os.listdir(f"{self.dir}/out"):
                    self.assertNotEqual(run.status, 0)
                    self.execute(*backup)
                self.assertEqual(os.listdir(f"{self.dir}/out"), ["file"])
                self.assertIn(f"{len(KEYS) + 1} keys", self.ctl("check", "out/file"))

            self.sweep(backup, reset, verify)

    def test_import(self):
        source, = self.start_cluster(1)
        self.ctl("import", "--unchecked", stdin=as_export(KEYS))
        pathlib.Path(self.dir, "export").write_text(self.ctl("export"))
        expected = self.content()
        targets = []

        def reset():
            for target in targets:
                self.kill(target)
                for file in target.stdin, target.stdout, target.log:
                    file.close()
                self.remove(pathlib.Path(target.socket).parents[1].name)
            targets[:] = self.start_cluster(1)
            self.wait_for_cluster_version(3, targets[0].socket)

        for command in (CTL, "import", "export"), (CTL, "import", "--from", source.url, "--once"):
            def verify(_):
                again = subprocess.run(command, env=self.env, cwd=self.dir, capture_output=True, text=True)
                self.assertTrue(again.returncode == 0 or "has been promoted" in again.stderr, again.stderr)
                self.assertEqual(self.content(), expected)
                self.ctl("put", "/after", "v")

            self.sweep(command, reset, verify, [signal.SIGKILL], counts_sends=True)
