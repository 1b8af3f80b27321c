"""`metastorectl restore` with corrupt sources, with and without --salvage."""
import json
import pathlib
import shutil
import unittest
from unittest.mock import ANY

from fixture import FAILED, STORAGES, USAGE, Case

KEYS = 20


def files(directory, *patterns):
    return [path for pattern in patterns for path in directory.glob(pattern) if path.is_file()]


def flip_entry(directory, number):
    """Corrupts the log entry that wrote key `number`."""
    value = f"value-{number:03}".encode()
    path, = (path for path in files(directory, "wal/*.wal", "raft-rocksdb/*.log") if value in path.read_bytes())
    with open(path, "r+b") as file:
        file.seek(file.read().index(value))
        file.write(b"V")


def remove(directory, *patterns):
    for path in (path for pattern in patterns for path in directory.glob(pattern)):
        shutil.rmtree(path) if path.is_dir() else path.unlink()


def remove_log(directory):
    remove(directory, "wal", "raft-rocksdb")


def remove_log_and_identity(directory):
    remove(directory, "wal", "raft-rocksdb", "identity*", "log-mark")


def remove_states(directory):
    remove(directory, "snap/*", "state-rocksdb", "memory-checkpoint")


class Salvage(Case):
    def fill(self, numbers):
        for number in numbers:
            self.ctl("put", f"/{number:03}", f"value-{number:03}")
        return self.json("list")

    def start_with_log(self, size, *storage):
        nodes = self.start_cluster(size, *storage)
        for node in nodes:
            node.dir = pathlib.Path(node.socket).parent
        return nodes

    def copy(self, node):
        shutil.rmtree(f"{self.dir}/copy", ignore_errors=True)
        self.execute("cp", "-a", node.dir.parent, "copy")
        return pathlib.Path(self.dir, "copy", node.dir.name)

    def salvage(self, node, *sources):
        """Returns the command's output and the keys of the new cluster. Verifies that revisions are not reused."""
        shutil.rmtree(f"{self.dir}/new", ignore_errors=True)
        peer = next(option for option in node.args if option.startswith("--cluster=")).split(",")[0]
        options = ["--data-dir=new", peer, "--id=1", "--storage=memory", "--raft-log=wal"]
        before = {path: path.lstat().st_mtime_ns for source in sources for path in pathlib.Path(source).rglob("*")}

        self.ctl("restore", *sources, *options, status=FAILED)
        self.assertIn("--salvage", self.stderr)
        self.assertFalse(pathlib.Path(self.dir, "new").exists())
        output = self.ctl("restore", *sources, *options, "--salvage") + self.stderr
        self.assertEqual({path: path.lstat().st_mtime_ns for path in before}, before)

        restored = self.start_server(*node.args, *options)
        keys = self.json("-e", node.url, "list")
        self.assertGreater(int(self.raw("-e", node.url, "put", "/new", "v")), 10**13)
        self.kill(restored)
        return output, keys

    def test_the_state_of_a_stopped_node_survives_any_corruption_of_its_log(self):
        for storage in STORAGES:
            node, = self.start_with_log(1, *storage)
            keys = self.fill(range(KEYS))
            self.assertEqual(node.stop(), 0)
            for corrupt in lambda path: flip_entry(path, 10), remove_log, remove_log_and_identity:
                corrupt(source := self.copy(node))
                output, found = self.salvage(node, source)
                self.assertEqual(found, keys)
                self.assertNotRegex(output, "(?m)^missing:")
                if corrupt is remove_log_and_identity:
                    self.assertIn("possibly missing: any writes after entry", output)
                    self.execute(*node.args, "--data-dir=copy", status=FAILED)

    def test_the_log_is_used_up_to_the_corruption(self):
        for storage in STORAGES:
            node, = self.start_with_log(1, *storage)
            self.wait_for_cluster_version(2, node.socket)
            self.fill(range(10))
            intact = self.local_status(node)["node"]["last_index"]
            keys = self.fill(range(10, KEYS))
            last = self.local_status(node)["node"]["last_index"]
            self.kill(node)
            remove_states(node.dir)
            flip_entry(node.dir, 10)
            output, found = self.salvage(node, node.dir)
            self.assertEqual(found, keys[:10])
            report = json.loads(self.ctl("--json", "restore", node.dir, "--data-dir", f"{node.dir}.json", "--salvage"))
            self.assertIn(report["last_index"] - intact, (0, 1))  # A timestamp can precede the corrupt entry.
            self.assertIn(f"missing: the writes in entries {report['last_index'] + 1} to {last},", output)
            self.assertEqual(report["salvage"], {"last_lost_index": last, "is_end_unknown": False})

            self.execute(*node.args, "--force-new-cluster", status=FAILED)
            self.assertIn("restore --salvage", self.stderr)
            self.execute(*node.args, status=FAILED)
            self.assertEqual(self.salvage(node, node.dir), (ANY, found))

    def test_members_that_are_corrupt_in_different_places_complete_each_other(self):
        nodes = self.start_with_log(3)
        self.fill(range(KEYS))
        keys, _, _ = (self.json("-e", node.url, "list") for node in nodes)
        self.fill([KEYS])
        for node in nodes:
            self.json("-e", node.url, "list")
        for node in nodes:
            self.kill(node)
        for node, number in zip(nodes, [5, 10, 15]):
            flip_entry(node.dir, number)
        output, found = self.salvage(nodes[0], *(node.dir for node in nodes))
        self.assertEqual((found[:KEYS], len(found)), (keys, KEYS + 1))
        self.assertNotRegex(output, "(?m)^missing:")

    def rebuild_log(self, *storage):
        """Returns a killed node whose log was rebuilt without loss after half of its keys."""
        node, = self.start_with_log(1, *storage, "--raft-log=wal")
        self.fill(range(10))
        self.assertEqual(node.stop(), 0)
        with open(min(files(node.dir, "wal/*.wal")), "r+b") as segment:
            segment.write(b"?")
        running = self.start_server(*node.args)
        self.assertTrue(files(node.dir, "corrupt-log/*/*"))
        node.keys = self.fill(range(10, KEYS))
        self.kill(running)
        return node

    def test_the_old_files_of_a_rebuilt_log_replace_a_lost_state(self):
        for storage in STORAGES:
            node = self.rebuild_log(*storage)
            remove_states(node.dir)
            output, found = self.salvage(node, node.dir)
            self.assertEqual(found, node.keys)
            self.assertNotRegex(output, "(?m)^missing:")

    @unittest.skipIf(len(STORAGES) == 1, "this build has no rocksdb")
    def test_a_state_that_was_kept_with_a_corrupt_log_is_used_unless_it_was_in_quarantine(self):
        node = self.rebuild_log("--storage=rocksdb")
        remove(node.dir, "corrupt-log/*")
        state, = node.dir.glob("state-rocksdb/epoch-*")
        state = state.rename(node.dir / "corrupt-log/quarantined-state")
        output = self.ctl("restore", node.dir, "--data-dir=new", "--salvage", status=FAILED)
        self.assertIn("rename it to corrupt-log/state", output + self.stderr)

        state.rename(node.dir / "corrupt-log/state")
        self.assertEqual(self.salvage(node, node.dir)[1], node.keys)

    @unittest.skipIf(len(STORAGES) == 1, "this build has no rocksdb")
    def test_a_kept_state_that_cannot_be_read_is_reported_and_the_rest_is_salvaged(self):
        node = self.rebuild_log("--storage=rocksdb")
        state, = node.dir.glob("state-rocksdb/epoch-*")
        state.rename(node.dir / "corrupt-log/state")

        def lookup_fails(kept):
            shutil.rmtree(kept)
            kept.symlink_to(kept.name)

        def truncate(pattern):
            return lambda kept: [path.write_bytes(path.read_bytes()[:20]) for path in files(kept, pattern)]

        faults = {"lookup": lookup_fails, "no CURRENT": lambda kept: remove(kept, "CURRENT"),
                  "no tables": lambda kept: remove(kept, "*.sst"), "tables": truncate("*.sst"),
                  "manifest": truncate("MANIFEST-*")}
        for name, fault in faults.items():
            with self.subTest(name):
                copy = self.copy(node)
                fault(copy / "corrupt-log/state")
                output, found = self.salvage(node, copy)
                self.assertIn("corrupt-log/state", output)
                self.assertEqual(found, node.keys)

    def test_old_files_that_cannot_be_looked_up_are_reported_and_the_others_are_used(self):
        node = self.rebuild_log()
        remove_states(node.dir)
        copy = self.copy(node)
        kept, = copy.glob("corrupt-log/wal-*")
        shutil.rmtree(kept)
        kept.symlink_to(kept.name)
        for sources in (copy, node.dir), (node.dir, copy):
            output, found = self.salvage(node, *sources)
            self.assertIn(str(kept), output)
            # The last write is not known to be committed, and so gets a new revision.
            self.assertEqual((found[:-1], found[-1]["key"]), (node.keys[:-1], node.keys[-1]["key"]))

    def test_the_old_files_of_a_rebuilt_log_are_ignored_unless_they_lead_to_it(self):
        """Their last entries may have been overwritten since."""
        node = self.rebuild_log()
        remove_states(node.dir)
        remove_log(node.dir)
        self.ctl("restore", node.dir, "--data-dir=new", "--salvage", status=FAILED)
        self.assertIn("nothing can be salvaged", self.stderr)

    def test_a_backup_replaces_a_corrupt_snapshot(self):
        node, = self.start_with_log(1)
        self.fill(range(10))
        self.ctl("-S", node.socket, "backup", "file")
        self.kill(node)
        # The log of a restored node begins after its only snapshot.
        node.dir = pathlib.Path(self.dir, "first/1")
        self.ctl("restore", "file", "--data-dir=first", *(option for option in node.args if "--cluster=" in option))
        running = self.start_server(*node.args, "--data-dir=first")
        self.ctl("backup", "second", "-e", node.url)
        keys = self.fill(range(10, KEYS))
        self.kill(running)
        for snapshot in files(node.dir, "snap/*.snap"):
            snapshot.write_bytes(snapshot.read_bytes()[:-1])
        pathlib.Path(self.dir, "truncated").write_bytes(pathlib.Path(self.dir, "second").read_bytes()[:-1])

        self.ctl("restore", node.dir, "--data-dir=new", "--salvage", status=FAILED)
        self.assertIn("nothing can be salvaged", self.stderr)
        self.ctl("restore", node.dir, "file", "--data-dir=new", "--salvage", status=FAILED)
        self.assertIn("different clusters", self.stderr)
        output, found = self.salvage(node, f"{self.dir}/truncated", node.dir, f"{self.dir}/second")
        self.assertEqual(found, keys)
        self.assertIn("possibly missing", output)

    def test_logs_of_different_clusters_are_not_combined(self):
        nodes = [*self.start_with_log(1), *self.start_with_log(1)]
        for node in nodes:
            self.ctl("-e", node.url, "put", "/k", "value-000")
            self.kill(node)
            flip_entry(node.dir, 0)
        self.ctl("restore", *(node.dir for node in nodes), "--data-dir=new", "--salvage", status=FAILED)
        self.assertIn("different clusters", self.stderr)
        self.ctl("restore", nodes[0].dir, "--data-dir=new", "--salvage", "--keep-revision", status=USAGE)
