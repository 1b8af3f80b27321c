"""The random operator in the life of an S3 bucket. It restores whatever is claimed to be restorable.

Usage: operator_bucket.py SECONDS
"""
import collections
import math
import os
import pathlib
import random
import re
import shutil
import sys
import time
import unittest.mock

from archive_fixture import LAG
from fixture import until
from operator_fixture import Cluster, Machine
from operator_model import require
from operator_run import Operator, main
from operator_s3 import Bucket, ranges

ARCHIVE_INTERVAL_S, KEEP = 2, 2
ALERT_S = 3 * ARCHIVE_INTERVAL_S  # as in deploy/monitoring/alerts.yaml
CHECK_INTERVALS = 5  # See "When files are lost" in deploy/docs/backup.md.
SLACK_S = 15  # for a busy machine
RECOVERY_S = 180
POLL_S = 0.5


class BucketOperator(Operator):
    steps = ["replace", "replace", "add", "kill", "heal", "stop", "stop", "rotate_key", "retire_keys", "drill",
             "restore_each_machine", "restore_each_machine", "expire", "empty_bucket", "delete_files",
             "archive_files", "spoil_files", "spoil_old_members", "outage", "outlive_retention"]
    load_slowdown = 10

    def setUp(self):
        super().setUp()
        self.bucket = Bucket()
        self.addCleanup(self.bucket.doCleanups)
        self.bucket.setUp()
        self.env, self.backup_dir = self.bucket.env | {"AWS_ENDPOINT_URL": self.bucket.url}, self.bucket.store
        self.key_file, self.keys = pathlib.Path(self.dir, "backup.key"), [os.urandom(32).hex()]
        self.key_file.touch(0o600)
        self.key_file.write_text(self.keys[0])
        self.source = (self.backup_dir, f"--backup-key-file={self.key_file}")
        self.clusters, self.checked, self.rotated_at = {}, set(), None
        self.noticed_by = 0  # Until then, the lag may overlook the last loss.
        self.targets = random.Random(self.seed)  # not self.random, because the timing decides how often it is used
        self.probe = Machine(self, "probe", "id")
        self.probe.id, self.probe.backup_options, self.probe.environment = 1, {}, {}
        self.probe.storage, self.probe.raft_log = "memory", "wal"  # These start fastest.
        self.probe.configure([self.probe])
        self.machines.append(self.probe)

    def report(self):
        print("--- the bucket", *sorted(f"{file.name} {fault or ''}" for file, fault in self.bucket.current().items()),
              sep="\n")
        super().report()

    def new_machine(self, *args):
        machine = super().new_machine(*args)
        # With the long interval, no scheduled backup hides that a node has overlooked a loss.
        machine.backup_options.update(INTERVAL=self.random.choice(["15s", "2m"]), KEEP=KEEP, KEY_FILE=self.key_file,
                                      ARCHIVE_INTERVAL=f"{ARCHIVE_INTERVAL_S}s")
        self.note(f"{machine} takes a backup every {machine.backup_options['INTERVAL']}")
        return machine

    def form(self, members, contents):
        cluster = super().form(members, contents)
        self.clusters[f"{cluster.id:016x}"] = cluster
        return cluster

    def series_of(self, member):
        """Returns the latest series with a member's ID, or the start of its name if there is none yet."""
        prefix = f"{self.cluster.id:016x}-m{member.id}."
        return max(((file.index, file.series) for file in self.bucket.uploaded if file.series.startswith(prefix)),
                   default=(0, prefix))[1]

    def last_revision(self, before=math.inf):
        """Returns the revision of the last write that the cluster acknowledged before a time."""
        return max((self.cluster.contents.revisions[write]
                    for write, time_s in self.cluster.acknowledged_at.copy().items() if time_s < before), default=0)

    # ---- claims ----

    def run_frozen(self, *args):
        with unittest.mock.patch.dict(self.env, AWS_ENDPOINT_URL=self.bucket.frozen_url):
            return self.run_ctl(*args)

    def restore_and_compare(self, series, *target):
        """Restores from the frozen bucket, and reads all keys. Returns the revision, or -1 if the restore fails."""
        probe = self.probe
        result = self.run_frozen("restore", *self.source, f"--series={series}", *target, *probe.listing)
        if result is None:
            return -1
        revision = result["revision"]
        contents = self.clusters[series[:16]].contents.copy(revision, at_most=revision)
        probe.start()
        _, keys = Cluster([probe], contents).wait_for("a read of the restored data", probe.read)
        last = contents.check(keys, contents.acknowledged())
        require(last <= revision, "a restore went past its revision", f"{last} instead of {revision}")
        process = probe.process
        probe.kill()
        for file in process.stdin, process.stdout, probe.logs.pop():
            file.close()
        shutil.rmtree(probe.dir)
        probe.lose_memory()
        return revision

    def require_restorable(self, series, revision, claim):
        restored = self.restore_and_compare(series)
        require(restored >= revision, f"a false claim of {claim}",
                f"{series} restores revision {restored} instead of {revision}: {self.stderr}")
        self.count(f"(claims of {claim})")

    def read_lag(self, member):
        """Returns a member's lag, and the revision that it thereby claims to be restorable."""
        now = time.time()
        metrics = self.cluster.wait_for(f"the metrics of {member}", lambda: member.send("GET", "/metrics")())
        lag_s = int(re.search(rf"^{LAG} (\d+)$", metrics.decode(), re.M)[1])
        return lag_s, self.last_revision(before=now - lag_s - 1)  # The lag is rounded down.

    def check_lag(self, member, wanted):
        """Waits until a member's lag covers a revision, and restores what it claims."""
        deadline = time.monotonic() + RECOVERY_S
        while True:
            must_know = time.monotonic() > self.noticed_by
            lag_s, revision = self.read_lag(member)
            with self.bucket.frozen() as files:
                series = self.series_of(member)
                end = max([revision] + [file.revision for file in files if file.series == series])
                if revision >= wanted and (must_know or any(last == end for _, last in ranges(files, series))):
                    self.note(f"{member} reports a lag of {lag_s} s")
                    return self.require_restorable(series, revision, "the lag")
            require(time.monotonic() < deadline, "the lag did not recover", f"{lag_s} s on {member}")
            time.sleep(POLL_S)

    def check_window(self, window):
        """Restores the end of a range in `backup list`, and either its start or a write in it."""
        series, first, last = window["series"], window["from_revision"], window["to_revision"]
        inside = [each for each in self.clusters[series[:16]].contents.revisions.values() if first < each < last]
        for wanted in {last, self.targets.choice(inside) if inside and self.targets.random() < 0.7 else first}:
            restored = self.restore_and_compare(series, f"--to-revision={wanted}")
            require(restored == wanted, "a false claim of backup list",
                    f"{window} restores revision {restored} instead of {wanted}: {self.stderr}")
            self.count("(claims of backup list)")

    def check_list(self):
        with self.bucket.frozen() as files:
            listing = self.run_frozen("backup", "list", *self.source)
            require(listing and all(each["verified"] for each in listing["restorable"]), "backup list failed", self.stderr)
            for series in sorted({file.series for file in files} | {each["series"] for each in listing["restorable"]}):
                windows = [window for window in listing["restorable"] if window["series"] == series]
                for first, last in ranges(files, series):
                    require(any(each["from_revision"] <= first and last <= each["to_revision"] for each in windows),
                            "backup list omits a range", f"{first} to {last} of {series} in {windows}")
                state = (str(windows), frozenset(item for item in files.items() if item[0].series == series))
                if state not in self.checked:
                    self.checked.add(state)
                    for window in windows:
                        self.check_window(window)

    def audit(self):
        """Cannot pass without a true claim of each running member's lag, and a range for it in `backup list`."""
        super().audit()
        revision = self.last_revision()
        if self.chance(0.5):
            self.load.stop()  # An idle member must notice a loss too.
        for member in self.cluster.running():
            self.check_lag(member, revision)
        self.noticed_by = 0
        self.load.stop()
        with self.bucket.frozen():
            self.require_restorable(f"{self.cluster.id:016x}", revision, "the whole cluster")
        self.check_list()
        self.serve(self.cluster)

    # ---- objects ----

    def spoil(self, files, fault):
        self.note(f"{fault}: {' '.join(file.name for file in files)}")
        self.bucket.spoil(files, fault)
        self.totals[f"(files: {fault})"] += len(files)
        intervals = CHECK_INTERVALS
        if fault in ("denied", "corrupt"):
            intervals += max(collections.Counter(file.series for file in self.bucket.current()).values()) / 2
        self.noticed_by = time.monotonic() + intervals * ARCHIVE_INTERVAL_S + SLACK_S
        self.load.stop()
        self.check_list()  # before the nodes have made up for the loss
        self.serve(self.cluster)

    def oldest_files(self):
        files = list(self.bucket.current())
        return files[:math.ceil(len(files) * self.random.uniform(0.5, 1))]

    def needed_files(self):
        """Returns, for some members, the newest backup or one of the segments after it."""
        chosen = []
        for series in map(self.series_of, self.some(self.cluster.running())):
            files = [file for file in self.bucket.current() if file.series == series]
            base = [file for file in files if file.is_backup][-1]
            later = [file for file in files if file.index > base.index]
            chosen.append(self.pick(later if self.chance(0.5) and later else [base]))
        return chosen

    def step_expire(self):
        self.spoil(self.oldest_files(), "deleted")

    def step_empty_bucket(self):
        self.spoil(self.bucket.current(), "deleted")

    def step_delete_files(self):
        self.spoil(self.needed_files(), "deleted")

    def step_archive_files(self):
        self.spoil(self.oldest_files() if self.chance(0.5) else self.needed_files(), "archived")

    def step_spoil_files(self):
        self.spoil(self.needed_files(), self.random.choice(["denied", "corrupt"]))

    def step_spoil_old_members(self):
        fault = self.random.choice(["archived", "denied", "corrupt"])
        self.step_replace()
        self.audit()
        current = set(map(self.series_of, self.cluster.members))
        self.spoil([file for file in self.bucket.current() if file.series not in current], fault)

    def step_outage(self):
        """Rejects all requests until the lag shows that. A restart must not reset it."""
        member = self.random.choice(self.cluster.running())
        self.bucket.is_down = True
        until(lambda: self.read_lag(member)[0] > ALERT_S, "the lag to rise", POLL_S)
        self.take_down(member)
        self.start(member)
        self.cluster.verify(member)
        _, revision = self.read_lag(member)
        with self.bucket.frozen():
            self.require_restorable(self.series_of(member), revision, "the lag in an outage")
        self.bucket.is_down = False

    def step_outlive_retention(self):
        """With a short interval, the cluster soon has only its members' last backups, and the segments after them."""
        def set_interval(interval):
            for member in self.cluster.members:
                member.backup_options["INTERVAL"] = interval
                self.take_down(member)
                self.start(member)

        def excess():
            stored = self.bucket.current()
            files = [file for file in stored if self.clusters[file.series[:16]] is self.cluster]
            # A former member's series stays if it cannot be read, because it may belong to another history.
            kept = collections.defaultdict(list, {file.series: [0] for file in files if stored[file]})
            for series in map(self.series_of, self.cluster.members):
                kept[series] = sorted(file.index for file in files if file.is_backup and file.series == series)[-KEEP:]
            return {file.name for file in files if file.index < min(kept[file.series], default=math.inf)}

        self.step_replace()
        foreign = {file for file in self.bucket.current() if self.clusters[file.series[:16]] is not self.cluster}
        set_interval("5s")
        deadline = time.monotonic() + RECOVERY_S
        while names := excess():
            require(time.monotonic() < deadline, "retention leaves files behind", sorted(names))
            time.sleep(POLL_S)
        missing = foreign - self.bucket.current().keys()
        require(not missing, "retention deleted files of another cluster", missing)
        set_interval("2m")

    # ---- keys ----

    def use_keys(self, keys):
        self.keys = keys
        self.key_file.write_text("\n".join(keys))
        for member in self.cluster.running():
            require(self.run_ctl("-S", member.dir, "reload") is not None, "a reload failed", self.stderr)

    def step_rotate_key(self):
        self.use_keys([os.urandom(32).hex(), *self.keys])
        self.rotated_at = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())

    def step_retire_keys(self):
        """Removes the old keys, even if backups still need them."""
        if len(self.keys) == 1:
            self.step_rotate_key()
            self.audit()
        self.use_keys(self.keys[:1])
        self.spoil([file for file in self.bucket.current() if file.time <= self.rotated_at], "retired key")

    # ---- nodes and clusters ----

    def step_stop(self):
        """Stops members right after a write, which each of them must archive."""
        members = self.some(self.cluster.running())
        self.cluster.commit()
        for member in members:
            self.cluster.verify(member)
        self.load.stop()
        for member in members:
            self.note(f"stop {member}")
            member.stop()
        with self.bucket.frozen():
            for member in members:
                self.require_restorable(self.series_of(member), member.served, "a clean stop")
        self.start(*members)
        self.serve(self.cluster)

    def restore_cluster(self, size):
        """Follows "Restoring a backup" in deploy/docs/disaster-recovery.md on one machine after the other."""
        members, options, revisions = self.new_members(size), [f"--token={next(self.numbers)}"], set()
        for member in members:
            if len(Cluster(members, None).running()) > size / 2:
                until(lambda: any(file.series[:16] not in self.clusters for file in self.bucket.current()),
                      "a backup of the new cluster", POLL_S)
                self.count("(restore after the others have taken backups)")
            command = ("restore", *self.source, *member.listing, f"--storage={member.storage}",
                       f"--raft-log={member.raft_log}")
            result = self.run_ctl(*command, *options)
            if result is None and not revisions and len(self.clusters) > 1 and "--series" in self.stderr:
                options.append(f"--series={self.cluster.id:016x}")
                result = self.run_ctl(*command, *options)
            require(result, "a restore failed", self.stderr)
            revisions.add(result["revision"])
            if self.chance(0.85):
                self.start(member)
        require(len(revisions) == 1, "the machines restored different revisions", revisions)
        revision, = revisions
        return self.form(members, self.cluster.contents.copy(revision, at_most=revision)), revision

    def step_restore_each_machine(self):
        claimed = max(self.read_lag(member)[1] for member in self.cluster.running())
        self.end_cluster()
        cluster, revision = self.restore_cluster(3)
        require(revision >= claimed, "a false claim of the lag", f"revision {revision} instead of {claimed}")
        self.serve(cluster)

    def step_drill(self):
        """Restores a second cluster that writes to the same prefix. A restore must not choose between the two."""
        drill, _ = self.restore_cluster(1)
        drill.commit()
        self.cluster.commit()
        for cluster in drill, self.cluster:
            revision = max(cluster.contents.revisions.copy().values())
            until(lambda: any(self.clusters[file.series[:16]] is cluster and file.revision >= revision
                              for file in self.bucket.current()), "the writes of both clusters", POLL_S)
        self.crash(drill.members)
        require(self.run_ctl("restore", *self.source, "--dry-run") is None and "--series" in self.stderr,
                "a restore chose between two histories", self.stderr)


if __name__ == "__main__":
    sys.exit(main(float(sys.argv[1]), BucketOperator) if len(sys.argv) == 2 else __doc__)
