"""Tests of archiving to a directory, and of point-in-time restore."""
import shutil

from archive_fixture import LAG, ArchiveCase, Scenarios
from fixture import USAGE, until


class Directory(Scenarios, ArchiveCase):
    def has_event(self, text):
        return text in self.admin("events")

    def compact_log(self):
        for _ in range(3):
            for _ in range(50):
                revision = self.put("k")
            self.admin("snapshot")
        return revision

    def test_an_outage_leaves_no_gap(self):
        self.start("--snapshot-catchup-entries=1")
        self.archived(self.put("k"))
        away = self.backups.rename(self.path("away"))
        revision = self.compact_log()
        until(lambda: self.has_event("cannot archive the log") and self.metric(LAG) >= 3)
        self.assertRegex(self.admin("status"), r"archive +\d+s behind")
        self.node = self.restart(self.node)
        away.rename(self.backups)
        self.admin("reload")
        self.archived(revision)
        self.assertEqual((len(self.files()), len(self.windows())), (1, 1))
        until(lambda: self.metric(LAG) < 3)

    def test_a_full_backup_closes_a_gap(self):
        self.start("--snapshot-catchup-entries=1")
        before = self.archived(self.put("k"))
        self.node = self.restart(self.node, "--backup-archive-interval=0")
        self.compact_log()
        self.node = self.restart(self.node, "--backup-archive-interval=1s")
        after = self.archived(self.put("k"))
        self.assertTrue(self.has_event("the archive has a gap"))
        self.assertEqual([window["to_revision"] for window in self.windows()], [before, after])
        self.rejects("missing or corrupt", f"--to-revision={before + 1}")
        self.assertEqual(self.plan()["revision"], after)

    def test_one_member_makes_up_for_the_segments_of_another(self):
        nodes = self.start(size=3)
        revisions = [self.archived(self.put("k"), members=3) for _ in nodes]
        for node in nodes:
            self.kill(node)
        for name in self.segments():
            if any(name.endswith(f"-r{each}.log") and f"-m{number}." in name
                   for number, each in enumerate(revisions, 1)):
                self.remove(name)
        self.assertEqual(self.plan()["revision"], revisions[-1])

    def test_an_empty_cluster_with_the_same_id_does_not_hide_the_lost_one(self):
        self.start()
        self.archived(self.put("k"))
        lost, = self.windows()
        self.kill(self.node)
        shutil.rmtree(self.path(self.node.socket).parent)
        self.node = self.restart(self.node)
        until(lambda: len(self.windows()) == 2)
        self.rejects("several clusters")
        self.assertEqual(self.plan("--series", lost["series"])["keys"], 1)
        for options in (["--to-time=noon"], ["--to-time=1m", "--to-revision=1"], ["--keep-revision"]):
            self.ctl("restore", self.store, "--dry-run", *options, status=USAGE)
