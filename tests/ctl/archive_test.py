"""Tests of archiving to a directory, and of point-in-time restore."""
import pathlib
import re
import shutil
import time

from archive_fixture import LAG, ArchiveCase, Scenarios, iso, next_second
from fixture import FAILED, USAGE, until

GUIDE = pathlib.Path(__file__).parents[2] / "deploy/docs/restore-prefix.md"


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
        self.start("--snapshot-catch-up-entries=1")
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

    def crash_with_a_backup_ahead(self):
        """Adds exactly one backup, and returns the revisions that only it has."""
        archive, away = self.backups / "archive", self.path("away")
        self.kill(self.node)
        before = self.files()
        archive.mkdir(exist_ok=True)
        archive.rename(away)
        self.node = self.restart(self.node, "--backup-archive-interval=0", "--backup-interval=1s", "--backup-keep=1000")
        revisions = [self.put("k", str(number)) for number in range(3)]
        until(lambda: any(name.endswith(f"-r{revisions[-1]}.backup") for name in self.files()), "a backup", 0.1)
        self.kill(self.node)
        for name in sorted(set(self.files()) - set(before))[:-1]:
            self.remove(name)
        away.rename(archive)
        return revisions

    def resume(self, *options):
        self.node = self.restart(self.node, "--backup-archive-interval=1s", "--backup-interval=1h", *options)

    def test_the_archive_catches_up_with_a_backup_that_overtook_it(self):
        for has_segments in (False, True):
            self.start(*[] if has_segments else ["--backup-archive-interval=0"])
            if has_segments:
                self.archived(self.put("k"))
            revisions = self.crash_with_a_backup_ahead()
            self.resume()
            self.archived(self.put("k"))
            self.assertEqual((len(self.windows()), self.has_event("gap"), self.has_event("new series")), (1, False, False))
            self.assertEqual([self.plan(f"--to-revision={each}")["revision"] for each in revisions], revisions)
            self.kill(self.node)
            for name in self.stored():
                self.remove(name)

    def test_the_archive_resumes_at_the_backup_if_the_log_does_not_reach_further_back(self):
        self.start("--snapshot-catch-up-entries=1", "--backup-archive-interval=0")
        self.compact_log()
        self.crash_with_a_backup_ahead()
        self.resume("--backup-archive-interval=0")
        revision, backups = self.put("k"), self.files()
        self.resume()
        self.archived(self.put("k"))
        self.assertEqual((self.plan(f"--to-revision={revision}")["revision"], self.files()), (revision, backups))
        until(lambda: self.has_event("the archive has a gap"))

    def test_the_archive_reports_a_gap_that_it_cannot_close(self):
        def truncate_segments():
            for name in self.segments():
                self.save(name, self.load(name)[:-1])

        def add_a_backup_of_the_same_entry():
            newest = max(self.files())
            fields = newest.split("-")
            fields[3] = f"{int(fields[3]) + 1:0{len(fields[3])}}"
            self.save("-".join(fields), self.load(newest))

        for obstacle, cause in ((truncate_segments, "snapshot"), (self.crash_with_a_backup_ahead, "several backups"),
                                (add_a_backup_of_the_same_entry, "several backups")):
            self.start()
            self.archived(self.put("k"))
            revisions = self.crash_with_a_backup_ahead()
            backed_up = (obstacle() or revisions)[-1]
            self.resume()
            revision = self.archived(self.put("k", "after the crash"))
            until(lambda: self.has_event(f"the archive has a gap: {cause}"), "the event")
            window, expected = self.windows()[-1], self.state()[1]
            self.assertEqual((window["from_revision"], window["to_revision"]), (backed_up, revision))
            self.restore(f"--to-revision={revision}")
            self.assertEqual(self.state()[1], expected)
            self.kill(self.node)
            for name in self.stored():
                self.remove(name)

    def test_an_older_copy_that_matches_only_the_archive_begins_a_new_series(self):
        # The first copy's log is shorter than the backup. The second has overtaken it.
        for writes in (0, 20):
            self.start()
            data = self.path(self.node.socket).parent
            self.archived(self.put("k"))
            self.kill(self.node)
            self.execute("cp", "-a", data, "older")
            self.crash_with_a_backup_ahead()
            before = self.segments()
            shutil.rmtree(data)
            shutil.move(self.path("older"), data)
            self.resume(f"--backup-dir={self.dir}/not-mounted")
            for _ in range(writes):
                self.put("k", "another history")
            self.resume(f"--backup-dir={self.store}")
            until(lambda: self.has_event("older copy") and len({window["series"] for window in self.windows()}) == 2,
                  "a new series", 0.1)
            self.kill(self.node)
            self.assertEqual([name for name in self.segments() if not re.search(r"-m1\.\w+\.1-", name)], before)
            for name in self.stored():
                self.remove(name)

    def test_a_full_backup_closes_a_gap(self):
        self.start("--snapshot-catch-up-entries=1")
        before = self.archived(self.put("k"))
        self.node = self.restart(self.node, "--backup-archive-interval=0")
        self.compact_log()
        self.node = self.restart(self.node, "--backup-archive-interval=1s")
        after = self.archived(self.put("k"))
        self.assertTrue(self.has_event("the archive has a gap"))
        self.assertEqual([window["to_revision"] for window in self.windows()], [before, after])
        self.rejects("missing or corrupt", f"--to-revision={before + 1}")
        self.assertEqual(self.plan()["revision"], after)

    def test_a_stop_archives_the_last_writes_and_their_times_can_be_restored(self):
        nodes = self.start("--backup-archive-interval=1h", size=2)
        before, second, last = self.put("k"), next_second(), self.put("k")
        self.kill(nodes[0])
        self.assertEqual(self.node.stop(), 0)
        self.assertEqual(self.plan()["revision"], last)
        # The last segment has the time of the file before it, which can be of any age.
        for name in self.stored():
            (self.backups / name).rename(self.backups / re.sub(r"-\d{8}T", "-20200101T", name))
        self.rejects("after the end of the archive", "--to-time", iso(time.time() + 1))
        self.assertEqual(self.plan("--to-time", iso(second))["revision"], before)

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

    def test_origins_tell_a_replaced_member_from_a_cluster_with_the_same_id(self):
        self.start()
        self.archived(self.put("k"))
        self.kill(self.node)
        for name in self.stored():
            for source in ("-m2.00000001", "-m2.00000002"):
                self.save(re.sub(r"-m1\.\w+", source, name), self.load(name))
            self.remove(name)
        self.assertEqual(self.plan()["keys"], 1)
        shutil.rmtree(self.path(self.node.socket).parent)
        self.node = self.restart(self.node)
        self.wait_for_cluster_version(3, self.node)
        self.archived(self.put("a") and self.put("b"))
        self.rejects("several clusters")

    def test_a_time_is_ambiguous_while_another_cluster_is_idle(self):
        busy, = self.start()
        next_second()
        self.start()
        second = next_second()
        self.archived(self.json("-e", busy.url, "put", "k", "v")[0]["revision"])
        self.rejects("several clusters", "--to-time", iso(second))

    def test_a_revision_excludes_the_later_users_in_a_backup(self):
        self.start("--backup-interval=1s", "--backup-keep=1000")
        revision, expected = self.put("k"), self.state()[1]
        self.call("auth/user/add", name="later", options={"no_password": True})
        count = len(self.files())
        until(lambda: len(self.files()) >= count + 2 and any(f"-r{revision}." in name for name in self.segments()))
        self.restore(f"--to-revision={revision}")
        self.assertEqual(self.state()[1], expected)
        for name in self.segments():
            self.remove(name)
        for name in self.files()[1:-1]:
            self.remove(name)
        self.rejects("not in the archive; .*backup has the same keys", f"--to-revision={revision}")
        self.assertEqual([each["to_revision"] for each in self.windows() if each["from_revision"] <= each["to_revision"]], [1])

    def test_check_finds_what_a_restore_would_miss(self):
        self.start()
        for _ in range(2):
            self.archived(self.put("k"))
        self.kill(self.node)
        for name in (self.files()[0], self.segments()[0]):
            (self.backups / name).rename(self.path("away"))
            self.assertIn("before this segment are missing", self.ctl("check", self.store, status=FAILED))
            self.path("away").rename(self.backups / name)
        self.ctl("check", self.store)

    def test_backups_with_the_names_of_the_first_release_are_restored_and_pruned(self):
        self.start("--backup-archive-interval=0", "--backup-interval=1s")
        revision = self.archived(self.put("k"))
        self.kill(self.node)
        for name in self.files():
            (self.backups / name).rename(self.backups / re.sub(r"-i\d+", "", name))
        old = self.files()
        self.assertEqual(self.plan()["base"], str(self.backups / old[-1]))
        for name in old:
            if name.endswith(f"-r{revision}.backup"):
                self.save(name, b"corrupt")
        self.rejects("missing or corrupt")
        self.node = self.restart(self.node, "--backup-archive-interval=1s", "--backup-interval=1h", "--backup-keep=1")
        until(lambda: not set(old) & set(self.files()))
        self.archived(self.put("k"))

    def test_the_guide_brings_back_a_deleted_prefix(self):
        self.start(self.create_key("backup.key"))
        self.put("/app/a", "old")
        second = next_second()
        self.put("/app/a", "new")
        self.ctl("del", "--prefix", "/app/")
        self.call("kv/compaction", revision=self.archived(self.put("/other", "later")))
        line = re.search("^metastorectl (.* --from-backup .*)", GUIDE.read_text(encoding="utf-8"), re.M)[1]
        words = line.replace("s3://bucket/prod", self.store).split()
        summary = self.json(*[iso(second) if word == "10:04Z" else word for word in words], "--dry-run")[-1]
        self.ctl(*[word for word in words if word not in ("--to-time", "10:04Z")],
                 f"--to-revision={summary['to_revision']}", f"--confirm={summary['confirm']}")
        self.assertEqual([self.raw("get", key) for key in ("/app/a", "/other")], ["old", "later"])
