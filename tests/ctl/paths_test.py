"""Tests of --wal-dir and --log-file."""
import fcntl
import glob
import os
import pathlib
import re
import shutil
import unittest

from fixture import CTL, FAILED, USAGE, Case, free_ports, until


class Paths(Case):
    def setUp(self):
        super().setUp()
        port, peer = free_ports(2)
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{port}"
        self.command = self.node_command(f"--port={port}", f"--cluster=http://127.0.0.1:{peer}")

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

    def test_a_restart_waits_until_the_killed_node_releases_the_log(self):
        self.append("--wal-dir=logs")
        lock = os.open(*self.logs_in("logs"), os.O_RDONLY)
        self.addCleanup(os.close, lock)
        fcntl.flock(lock, fcntl.LOCK_EX)  # like a supervisor that has released only its data directory so far

        node = self.spawn(*self.command)
        self.addCleanup(self.kill, node)
        waiter = re.compile(rf"-> FLOCK .* WRITE {node.pid} ")
        until(lambda: node.poll() is not None or waiter.search(pathlib.Path("/proc/locks").read_text()))
        self.assertIsNone(node.poll())
        fcntl.flock(lock, fcntl.LOCK_UN)
        self.assertEqual(self.ctl("get", "key").strip(), "x")

    def test_the_target_of_the_operators_link_is_never_deleted(self):
        self.append()
        os.rename(f"{self.dir}/data/1/wal", f"{self.dir}/disk")
        os.symlink(f"{self.dir}/disk", f"{self.dir}/data/1/wal")
        before = self.files_in("disk")
        self.assertEqual(self.append("--wal-dir=logs"), "xx")
        self.assertEqual(self.files_in("disk"), before)

    def test_a_planted_link_is_not_installed_as_a_forced_cluster(self):
        self.append()
        os.mkdir(f"{self.dir}/target")
        built = f"{self.dir}/data/1/force-new-cluster.new"
        for name in ("snap", "wal", "raft-rocksdb"):
            os.mkdir(built)
            os.symlink(f"{self.dir}/target", f"{built}/{name}")
            self.execute(*self.command, status=FAILED)
            self.assertIn(f"{name}, which must be a directory and not a link", self.stderr)
            shutil.rmtree(built)
        self.assertEqual(self.append(), "xx")
        self.assertEqual(os.listdir(f"{self.dir}/target"), [])

    def test_moving_the_log_does_not_follow_a_planted_link(self):
        self.append()
        os.symlink(f"{self.dir}/data/1/identity", f"{self.dir}/data/1/wal/loot")
        self.execute(*self.command, "--wal-dir=logs", status=FAILED)
        self.assertIn("cannot copy the Raft log", self.stderr)
        self.assertEqual(glob.glob(f"{self.dir}/logs/*/loot"), [])

    def test_auto_tls_does_not_follow_planted_links(self):
        command = (*self.command, "--auto-tls")
        self.assertEqual(self.start_server(*command).stop(), 0)
        for name in ("fixtures/client/key.pem", "fixtures/client/cert.pem", "fixtures/client"):
            path = f"{self.dir}/data/1/{name}"
            os.rename(path, f"{self.dir}/secret")
            os.symlink(f"{self.dir}/secret", path)
            self.execute(*command, status=FAILED)
            self.assertRegex(self.stderr, f"cannot open .*{name}")
            os.remove(path)
            os.rename(f"{self.dir}/secret", path)

    def test_planted_files_do_not_delete_the_log_of_a_neighbor(self):
        self.append("--data-dir=neighbor", "--wal-dir=logs")
        log, = self.logs_in("logs")
        before = self.files_in(os.path.relpath(log, self.dir))
        self.append("--wal-dir=logs")
        old = f"{self.dir}/data/1/log.old"
        os.symlink(log, old)
        self.is_rejected(*self.command, "--wal-dir=logs")
        os.remove(old)
        os.symlink(f"{self.dir}/neighbor/1", old)
        self.append("--wal-dir=logs")
        shutil.copy(f"{self.dir}/neighbor/1/identity", f"{self.dir}/data/1/identity")
        self.is_rejected(*self.command, "--wal-dir=logs")
        self.assertEqual(self.files_in(os.path.relpath(log, self.dir)), before)

    def test_an_empty_data_directory_is_rejected_if_wal_dir_has_its_log(self):
        self.append("--wal-dir=logs")
        log, = self.logs_in("logs")
        os.rename(f"{self.dir}/data", f"{self.dir}/unmounted")
        os.mkdir(f"{self.dir}/etcd")
        with open(f"{self.dir}/etcd/{0:016}-{0:016}.wal", "wb"):
            pass
        for wal_dir, text in (("logs", f"delete {log}"), ("etcd", "holds a log of etcd")):
            self.execute(*self.command, f"--wal-dir={wal_dir}", status=FAILED)
            self.assertIn(text, self.stderr)
            self.assertEqual(os.listdir(f"{self.dir}/data/1"), [])
        shutil.rmtree(log)
        self.assertEqual(self.append("--wal-dir=logs"), "x")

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
