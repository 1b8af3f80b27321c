"""The steps of the random operator that restore from the --backup-dir, and that measure a cluster's usage.

All machines of a run share one --backup-dir.
"""
from archive_fixture import iso, next_second
from operator_model import keys_of, require
from operator_recovery import Backup, RecoverySteps


def size_of(writes):
    """Returns the number of keys and of live bytes that writes have below /write/."""
    return len(writes), sum(len(f"{keys_of(write)[0]}{write}") for write in writes)


def size_in(report):
    return report["total"]["keys"], report["total"]["live_bytes"]


class ArchiveSteps(RecoverySteps):
    def succeed(self, *args):
        result = self.run_ctl(*args)
        require(result is not None, "a command failed", f"{args}: {self.stderr}")
        return result

    def windows(self):
        """Returns the ranges of the current cluster that `backup list` calls restorable."""
        return [window for window in self.succeed("backup", "list", self.backup_dir)["restorable"]
                if window["series"].startswith(f"{self.cluster.id:016x}-")]

    def archive_a_write(self):
        """Writes, and waits until every running member has archived that. Returns the revision."""
        cluster, witness = self.cluster, self.cluster.running()[0]
        cluster.commit()
        cluster.verify(witness)
        revision = witness.served

        def is_archived():
            series = " ".join(window["series"] for window in self.windows() if window["to_revision"] >= revision)
            return all(f"-m{member.id}." in series for member in cluster.running())
        cluster.wait_for(f"revision {revision} in the archives of {cluster.running()}", is_archived)
        return revision

    def choose_series(self, first, last):
        """Returns a value of --series that covers two revisions.

        A range can begin one revision after its backup, which still serves a time or the newest state.
        """
        windows = self.windows()
        covering = [window["series"] for window in windows
                    if window["from_revision"] <= first and last <= window["to_revision"]]
        require(covering, "the archive has a gap", f"between {first} and {last} in {windows}")
        series, names = self.pick(covering), {window["series"] for window in windows}
        # Two data directories with one member ID look like two clusters, so the operator has to name one.
        if self.chance(0.7) and len({name.partition(".")[0] for name in names}) == len(names):
            series = series.partition("-")[0]
        self.count("(restore of one series)" if series in names else "(restore of all series)")
        return series

    def restore_archive(self, series, *target):
        """Replaces the cluster, which has ended. Returns the revision and the writes that were restored."""
        options = (f"--series={series}", *target)
        revision = self.succeed("restore", self.backup_dir, "--dry-run", *options)["revision"]
        measured = size_in(self.succeed("du", "/write/", f"--file={self.backup_dir}", *options))
        contents = self.cluster.contents.copy(revision, at_most=revision)
        self.restore(Backup([self.backup_dir], contents), *options)
        writes = self.cluster.contents.acknowledged(revision)
        require(measured == size_of(writes), "du is wrong", f"{measured} instead of {size_of(writes)}")
        return revision, writes

    def step_restore_newest(self):
        self.archive_a_write()
        self.pause(1)
        self.end_cluster()
        newest = max(window["to_revision"] for window in self.windows())
        revision, _ = self.restore_archive(self.choose_series(newest + 1, newest))
        require(revision == newest, "a restore missed its target", f"{revision} instead of {newest}")

    def step_restore_to_revision(self):
        """Goes back to any write of this cluster that `backup list` offers."""
        self.archive_a_write()
        self.archive_a_write()  # The first may precede the first backup.
        self.end_cluster()
        contents, windows = self.cluster.contents, self.windows()
        own = sorted(map(contents.revisions.get, contents.acknowledged() - contents.acknowledged(contents.floor)))
        wanted = self.pick([each for each in own
                            if any(window["from_revision"] <= each <= window["to_revision"] for window in windows)])
        revision, _ = self.restore_archive(self.choose_series(wanted, wanted), f"--to-revision={wanted}")
        require(revision == wanted, "a restore missed its target", f"{revision} instead of {wanted}")

    def step_restore_to_time(self):
        cluster = self.cluster
        self.step_heal()  # The log has times from cluster version 3, which all members must have announced.
        for member in cluster.members:
            cluster.wait_for("cluster version 3", lambda: self.status(member)["node"]["cluster_version"] >= 3)
        self.archive_a_write()
        cluster.commit()
        first = max(map(cluster.contents.revisions.get, cluster.contents.acknowledged()))
        second = next_second()
        first_late = next(self.history.numbers)
        last = self.archive_a_write()
        self.end_cluster()
        _, writes = self.restore_archive(self.choose_series(first + 1, last), f"--to-time={iso(second)}")
        early = {write for write, time_s in cluster.acknowledged_at.items() if time_s < second}
        cluster.contents.require_none(early - writes, "a restore lacks writes before its time")
        cluster.contents.require_none({write for write in writes if write > first_late},
                                      "a restore has writes after its time")

    def step_measure(self):
        """Runs `du` and `top` while the clients write."""
        cluster = self.cluster
        via = self.random.choice(cluster.running(cluster.voters()))
        cluster.verify(via)
        before = cluster.contents.acknowledged(via.served)
        measured = size_in(self.insist(cluster, "-e", via.url, "du", "/write/"))
        cluster.verify(via)
        writes = sorted(cluster.contents.acknowledged(), key=cluster.contents.revisions.get)
        expected = size_of(writes[:max(measured[0], len(before))])
        require(measured == expected, "du is wrong", f"{measured} instead of {expected}")

        # A transaction counts for its first key. Requests are sampled, so one write is not enough.
        for _ in range(20):
            cluster.commit()
        report = self.succeed("-e", cluster.endpoints(), "top")
        prefixes, clients = ({row["name"] for row in report[part]} for part in ("prefixes", "clients"))
        # The watch of a mirror also gets the events of /slot/.
        require(prefixes - {"/slot/"} == {"/write/"} and clients == {"127.0.0.1"}, "top is wrong", report)
