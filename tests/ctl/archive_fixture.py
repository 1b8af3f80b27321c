"""Scenarios of archiving and point-in-time restore. archive_test.py runs them with a directory, and
tests/backup with S3."""
import os
import random
import shutil
import signal
import tempfile
import time

from backup_fixture import LAST_SUCCESS, BackupCase
from fixture import FAILED, STORAGES, b64, free_ports, until

SEED = int(os.environ.get("SEED", 1))
LAG = "metastore_backup_archive_lag_seconds"


def iso(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def next_second():
    """Waits for the start of the next second, and returns it."""
    second = int(time.time()) + 1
    until(lambda: time.time() >= second + 0.02)  # The server's clock is coarse.
    return second


class ArchiveCase(BackupCase):
    """self.store is the --backup-dir. Other kinds of store override the next four methods."""

    def setUp(self):
        super().setUp()
        self.store, self.random = str(self.backups), random.Random(SEED)

    def stored(self):
        return sorted(str(path.relative_to(self.store)) for path in self.backups.rglob("metastore-*"))

    def load(self, name):
        return (self.backups / name).read_bytes()

    def save(self, name, data):
        (self.backups / name).write_bytes(data)

    def remove(self, name):
        (self.backups / name).unlink()

    def segments(self):
        return [name for name in self.stored() if name.endswith(".log")]

    def start(self, *options, size=1, **named):
        nodes = self.start_cluster(size, f"--backup-dir={self.store}", "--backup-archive-interval=1s", *options, **named)
        for self.node in nodes:
            self.wait_for_cluster_version(3, self.node)
            until(lambda: self.metric(LAST_SUCCESS), "the first backup")
        return nodes

    def put(self, key, value="v", **fields):
        return int(self.call("kv/put", key=b64(key), value=b64(value), **fields)["header"]["revision"])

    def windows(self, *options):
        return self.json("backup", "list", self.store, *options)[0]["restorable"]

    def archived(self, revision, members=1):
        until(lambda: sum(window["from_revision"] <= revision <= window["to_revision"]
                          for window in self.windows()) >= members, f"revision {revision} in the archive", 0.1)
        return revision

    def plan(self, *options):
        return self.json("restore", self.store, "--dry-run", *options)[0]

    def rejects(self, text, *options):
        self.ctl("restore", self.store, "--data-dir=rejected", *options, status=FAILED)
        self.assertRegex(self.stderr, text)
        self.assertFalse(self.path("rejected").exists())

    def restore(self, *options, storage=()):
        """Replaces self.node with one that is restored from the store."""
        directory, (port, peer) = tempfile.mkdtemp(dir=self.dir), free_ports(2)
        place = (f"--data-dir={directory}", f"--cluster=http://127.0.0.1:{peer}", *storage)
        self.kill(self.node)
        self.ctl("restore", self.store, *place, *options)
        self.node = self.start_node(port, f"{directory}/1", *place)
        self.env["METASTORE_ENDPOINTS"] = self.node.url

    def state(self):
        """Returns the revision, and the keys with their revisions, the leases and the users."""
        keys = self.call("kv/range", key=b64("\0"), range_end=b64("\0"))
        leases = sorted(lease["ID"] for lease in self.call("lease/leases").get("leases", []))
        return int(keys["header"]["revision"]), (keys.get("kvs"), leases, self.call("auth/user/list").get("users"))

    def change_something(self, leases):
        first, last = sorted(f"key{self.random.randrange(20)}" for _ in range(2))
        put = {"key": b64(first), "value": b64(self.random.randbytes(20)), "lease": self.random.choice([0, *leases])}
        path, fields = self.random.choice([
            *[("kv/put", put)] * 3,
            ("kv/deleterange", {"key": b64(first), "range_end": b64(first + "5")}),
            ("kv/txn", {"compare": [{"key": b64(last), "target": "VERSION", "version": 0}],
                        "success": [{"request_put": put}], "failure": [{"request_delete_range": {"key": b64(last)}}]}),
            ("lease/revoke", {"ID": put["lease"]}) if put["lease"] else ("lease/grant", {"TTL": 3600}),
            ("auth/user/add", {"name": self.random.randbytes(8).hex(), "options": {"no_password": True}})])
        self.call(path, **fields)


class Scenarios:
    RESTORES = 3

    def test_restores_to_random_revisions_equal_the_recorded_states(self):
        for storage, other in zip(STORAGES, reversed(STORAGES)):
            self.start(*storage, "--snapshot-count=20", "--backup-interval=3s", "--backup-keep=1000")
            model, leases = {}, []
            for worker in ("storaged", "raftd", None):
                for _ in range(40):
                    self.change_something(leases)
                    revision, state = self.state()
                    model.setdefault(revision, state)
                    leases = state[1]
                self.call("kv/compaction", revision=revision)
                if worker:
                    os.kill(self.worker(self.node, worker), signal.SIGKILL)
                else:
                    self.node = self.restart(self.node)
                self.archived(revision)
            for wanted in self.random.sample(sorted(model)[1:], self.RESTORES):
                self.restore(f"--to-revision={wanted}", storage=self.random.choice([storage, other]))
                self.assertEqual(self.state()[1], model[wanted], f"SEED={SEED}, revision {wanted}")
                self.assertGreater(self.put("new"), revision, "a revision was reused")
            for name in self.stored():
                self.remove(name)

    def test_a_time_selects_the_writes_before_it(self):
        key = self.create_key("key")
        self.start(key)
        expected, revision = {}, self.put("first")
        for writes in (3, 0, 1):
            expected[next_second()] = revision
            for _ in range(writes):
                revision = self.put("k", "a secret")
        self.archived(revision)
        for second, wanted in expected.items():
            self.assertEqual(self.plan(key, "--to-time", iso(second))["revision"], wanted)
        self.assertEqual(self.plan(key)["revision"], revision)
        self.assertRegex(self.ctl("check", self.store, key), f"segment .* ok .* revision {revision}")
        self.assertFalse(any(b"MSSNAP" in self.load(name) for name in self.stored()))
        self.rejects("no earlier backup", key, "--to-time=1h")
        self.rejects("after the end of the archive", key, "--to-time", iso(time.time() + 60))
        self.rejects("after the end of the archive", key, f"--to-revision={revision + 1}")
        self.rejects("is encrypted")
        self.rejects("wrong backup key", self.create_key("wrong"))

    def test_a_running_cluster_is_reverted_from_the_archive(self):
        key = self.create_key("key")
        self.start(key)
        self.put("/app/kept", "old")
        target = self.put("/app/deleted", "old")
        self.put("/app/kept", "new")
        self.put("/app/added", "new")
        self.ctl("del", "/app/deleted")
        self.call("kv/compaction", revision=self.archived(self.put("/other", "new")))
        self.env["TMPDIR"] = tempfile.mkdtemp(dir=self.dir)
        revert = "revert", "/app/", f"--to-revision={target}", f"--from-backup={self.store}"
        self.ctl(*revert, "--dry-run", status=FAILED)
        self.assertIn("is encrypted", self.stderr)
        self.ctl(*revert, key, "--confirm", self.raw(*revert, key, "--dry-run"))
        self.assertNotIn("warning", self.stderr)
        self.assertEqual({each["key"]: each["value"] for each in self.json("list")},
                         {"/app/deleted": "old", "/app/kept": "old", "/other": "new"})
        self.assertEqual(os.listdir(self.env["TMPDIR"]), [])

    def test_a_restore_never_stops_short_at_a_bad_segment(self):
        self.start()
        revisions = [self.archived(self.put("k", str(number))) for number in range(3)]
        self.kill(self.node)
        names = [next(name for name in self.segments() if name.endswith(f"-r{each}.log")) for each in revisions]
        for victim in (1, 2):
            name, data = names[victim], self.load(names[victim])
            flipped = [data[:at] + bytes([data[at] ^ 1]) + data[at + 1:] for at in (0, len(data) // 2, len(data) - 1)]
            for bad in (b"", data[:-1], self.load(names[0]), *flipped):
                self.save(name, bad)
                self.rejects(f"missing or corrupt; --to-revision {revisions[victim - 1]} ")
                self.assertEqual(self.windows()[0]["to_revision"], revisions[victim - 1])
            self.remove(name)
            self.rejects("missing or corrupt|after the end", f"--to-revision={revisions[-1]}")
            self.assertEqual(self.plan(f"--to-revision={revisions[0]}")["revision"], revisions[0])
            self.assertEqual(self.windows()[0]["to_revision"], revisions[victim - 1])
            for duplicate in (name, name.replace("-m1.", "-m2.")):
                self.save(duplicate, data)
            self.assertEqual(self.plan()["revision"], revisions[-1])

    def test_an_older_copy_of_the_data_begins_a_new_series(self):
        self.start()
        data = self.path(self.node.socket).parent
        self.kill(self.node)
        self.execute("cp", "-a", data, "older")
        self.node = self.restart(self.node)
        self.archived([self.put("k", "0") for _ in range(10)][-1])
        # The first copy's log is shorter than the archive. The second has overtaken it.
        for branch, writes in ((1, 1), (2, 20)):
            self.kill(self.node)
            shutil.rmtree(data)
            self.execute("cp", "-a", "older", data)
            self.node = self.restart(self.node, f"--backup-dir={self.dir}/not-mounted")
            for _ in range(writes):
                self.put("k", str(branch))
            self.kill(self.node)
            self.node = self.restart(self.node, f"--backup-dir={self.store}")
            until(lambda: len(self.windows()) == branch + 1, "a new series", 0.1)
        self.assertIn("older copy", self.admin("events"))
        self.rejects("several clusters")
        for branch, window in enumerate(self.windows()):
            self.restore("--series", window["series"])
            self.assertEqual(self.raw("get", "k"), str(branch))

    def test_status_says_since_when_every_time_is_restorable(self):
        def since():
            return self.metric("metastore_backup_restorable_since_timestamp_seconds")

        self.start()
        known = until(since)
        for spoil in (self.remove, lambda name: self.save(name, self.load(name)[:-1])):
            next_second()
            lost = self.archived(self.put("k"))
            self.archived(self.put("k"))
            spoil(next(name for name in self.segments() if name.endswith(f"-r{lost}.log")))
            until(lambda: since() > known, "a later time")
            known = since()
            self.assertEqual(self.status()["node"]["backup"]["restorable_since_seconds"], known)
            self.assertIn(f"every time is restorable since {iso(known)}", self.admin("status"))
            next_second()
            self.archived(self.put("k"))
            self.assertEqual(self.plan("--to-time", iso(known))["revision"], lost + 1)
            self.rejects("missing or corrupt", f"--to-revision={lost}")

    def test_encryption_can_be_turned_on_and_off(self):
        key = self.create_key("key")
        plain, = self.start()
        for options in ([key], []):
            self.kill(self.node)
            self.node = self.restart(plain, *options)
            self.assertEqual(self.archived(self.put("k")), self.plan(*options)["revision"])

    def test_two_clusters_share_a_prefix(self):
        self.start()
        self.archived(self.put("owner", "first"))
        self.kill(self.node)
        theirs, (window,) = set(self.stored()), self.windows()
        self.start("--backup-interval=1s", "--backup-keep=1")
        early = until(lambda: self.put("owner", "second") and set(self.segments()) - theirs, pause_s=0.1)
        until(lambda: self.put("owner", "second") and not early & set(self.stored()), "pruning", 0.1)
        self.assertLessEqual(theirs, set(self.stored()))
        self.rejects("several clusters .* --series")
        self.restore("--series", window["series"])
        self.assertEqual(self.raw("get", "owner"), "first")
