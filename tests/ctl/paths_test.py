"""Tests of --wal-dir and --log-file."""
import glob
import os
import shutil
import unittest

from fixture import CTL, FAILED, LIVENESS_DEADLINE, NODE, USAGE, Case, free_ports


class Paths(Case):
    def setUp(self):
        super().setUp()
        port, peer = free_ports(2)
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{port}"
        self.command = (NODE, f"--port={port}", f"--cluster=http://127.0.0.1:{peer}", f"--memory-dir={self.dir}",
                        f"--liveness-deadline={LIVENESS_DEADLINE}")

    def logs_in(self, directory):
        return glob.glob(f"{self.dir}/{directory}/metastore-*[0-9a-f]")

    def append(self, *options):
        """Starts the node, appends a character to a key, and kills the node. Returns the new value."""
        node = self.start_server(*self.command, *options)
        value = "".join(key["value"] for key in self.content()) + "x"
        self.ctl("put", "key", value)
        self.kill(node)
        return value

    def test_the_log_moves_with_wal_dir(self):
        link = f"{self.dir}/data/1/wal"
        self.append("--wal-dir=data/1/wal/")
        self.assertFalse(os.path.islink(link))
        self.assertEqual(self.append("--wal-dir=first"), "xx")
        self.assertEqual([os.readlink(link)], self.logs_in("first"))
        self.assertEqual(self.append("--wal-dir=second/below"), "xxx")
        self.assertEqual(self.logs_in("first"), [])
        self.assertEqual(self.append(), "xxxx")
        self.assertNotIn("not a metastore file", self.ctl("check", "data/1"))

        # A move that was interrupted just before the new link was created.
        log, = self.logs_in("second/below")
        shutil.copytree(log, f"{self.dir}/first/{os.path.basename(log)}")
        os.rename(link, f"{self.dir}/data/1/log.old")
        self.assertEqual(self.append("--wal-dir=first"), "xxxxx")
        self.assertEqual(self.logs_in("second/below"), [])

        os.rename(f"{self.dir}/first", f"{self.dir}/renamed")
        self.execute(*self.command, "--wal-dir=first", status=FAILED)
        self.assertIn("the Raft log is in neither", self.stderr)
        self.assertEqual(self.append("--wal-dir=renamed"), "xxxxxx")

    def files_in(self, directory):
        """Returns the inode number and the modification time of everything below a directory."""
        paths = glob.glob(f"{self.dir}/{directory}/**", recursive=True)
        return {path: (os.stat(path).st_ino, os.stat(path).st_mtime_ns) for path in paths}

    def is_rejected(self, *command):
        self.execute(*command, status=FAILED)
        self.assertIn("belongs to another data dir", self.stderr)

    def test_a_copy_cannot_use_the_log_of_the_original(self):
        self.append("--wal-dir=logs")
        self.execute("cp", "-a", "data", "copy")
        self.execute("cp", "-aL", "data", "full")
        before = self.files_in("logs")
        for options in ((), ("--wal-dir=logs",), ("--wal-dir=other",), ("--wal-dir=logs", "--force-new-cluster")):
            self.is_rejected(*self.command, "--data-dir=copy", *options)
        self.is_rejected(CTL, "check", "copy/1")
        self.is_rejected(CTL, "restore", "copy/1", "--data-dir=restored")
        self.is_rejected(*self.command, "--data-dir=full", "--wal-dir=logs")
        os.rename(f"{self.dir}/copy/1/wal", f"{self.dir}/copy/1/log.old")
        self.is_rejected(*self.command, "--data-dir=copy", "--wal-dir=logs")
        self.assertEqual(self.append("--data-dir=full", "--wal-dir=other"), "xx")
        self.ctl("restore", "data/1", "--data-dir=restored")
        self.assertEqual(self.append("--data-dir=restored", "--wal-dir=other"), "xx")
        self.assertEqual(self.files_in("logs"), before)

        self.start_server(*self.command)
        self.is_rejected(*self.command, "--data-dir=copy", "--wal-dir=logs")
        self.assertEqual(self.ctl("get", "key").strip(), "x")

    def test_a_data_directory_can_move(self):
        self.append("--wal-dir=logs")
        os.rename(f"{self.dir}/data", f"{self.dir}/renamed")
        self.assertEqual(self.append("--data-dir=renamed"), "xx")

        # A move to another machine copies both directories.
        for name, new_name in (("renamed", "data"), ("logs", "moved")):
            self.execute("cp", "-a", name, new_name)
            shutil.rmtree(f"{self.dir}/{name}")
        self.is_rejected(*self.command, "--wal-dir=moved")
        log, = self.logs_in("moved")
        self.assertIn(f"delete {log}.owner", self.stderr)
        os.remove(f"{log}.owner")
        node = self.start_server(*self.command, "--wal-dir=moved")
        self.assertEqual(self.ctl("get", "key").strip(), "xx")

        # The log of a running node is protected even without its owner file.
        os.makedirs(f"{self.dir}/copy/1")
        self.execute("cp", "-a", "data/1/identity", "data/1/wal", "copy/1")
        os.remove(f"{log}.owner")
        self.execute(*self.command, "--data-dir=copy", status=FAILED)
        self.assertIn("in use by another node", self.stderr)
        self.assertEqual(node.stop(), 0)

    def test_the_target_of_the_operators_link_is_never_deleted(self):
        self.append()
        os.rename(f"{self.dir}/data/1/wal", f"{self.dir}/disk")
        os.symlink(f"{self.dir}/disk", f"{self.dir}/data/1/wal")
        before = self.files_in("disk")
        self.assertEqual(self.append("--wal-dir=logs"), "xx")
        self.assertEqual(self.files_in("disk"), before)

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")
    def test_wal_dir_holds_a_rocksdb_log(self):
        self.append("--raft-log=rocksdb", "--wal-dir=first")
        self.assertEqual(self.append("--raft-log=rocksdb", "--wal-dir=second"), "xx")
        self.assertIn("CURRENT", os.listdir(self.logs_in("second")[0]))

    def test_all_processes_log_to_both_destinations(self):
        with open(f"{self.dir}/node.log", "w", encoding="ascii") as file:
            file.write("earlier\n")
        node = self.start_server(*self.command, "--log-file=stdout,node.log")
        self.assertEqual(node.stop(), 0)
        printed = node.stdout.read().decode().splitlines()
        with open(f"{self.dir}/node.log", encoding="utf-8") as file:
            self.assertCountEqual(file.read().splitlines(), ["earlier", *printed])
        self.assertLessEqual({"metastore", "raftd", "storaged"}, {line.split()[2] for line in printed})

    def test_invalid_log_files(self):
        self.execute(*self.command, "--log-file=missing/node.log", status=FAILED)
        self.assertIn("--log-file: cannot open missing/node.log", self.stderr)
        self.execute(*self.command, "--log-file=a,b,c", status=USAGE)
        self.assertEqual(os.listdir(self.dir), [])
