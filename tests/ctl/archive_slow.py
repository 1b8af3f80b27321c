"""Tests of lost files, of archiving at a stop, and of the files of former members, for `make test-slow`."""
import os
import re
import shutil

from archive_fixture import LAG, ArchiveCase, iso, next_second
from backup_fixture import FAILURES, LAST_SUCCESS
from fixture import free_ports, until


class Losses(ArchiveCase):
    def test_every_loss_is_repaired_with_one_backup(self):
        faults = [lambda path, other: path.unlink(),
                  lambda path, other: os.truncate(path, 9),
                  lambda path, other: path.write_bytes(path.read_bytes()[::-1]),
                  lambda path, other: shutil.copy(other, path)]
        cases = []
        for victim, fault in [(0, None), *enumerate(faults[:1] * 3), *enumerate(faults[1:])]:
            directory = self.path(f"case{len(cases)}")
            directory.mkdir()
            self.store = str(directory)
            cases.append((*self.start(), directory, victim, fault))
        for _ in range(2):
            revisions = [self.put("k") for self.node, *_ in cases]
            for revision, (_, directory, *_) in zip(revisions, cases):
                until(lambda: list(directory.glob(f"archive/*-r{revision}.log")))
        for _, directory, victim, fault in cases[1:]:
            files = [*directory.glob("*.backup"), *sorted(directory.glob("archive/*.log"))[-2:]]
            fault(files[victim], files[victim - 1])
        for self.node, directory, _, fault in reversed(cases):
            self.store = str(directory)
            if fault:
                until(lambda: list(directory.glob(f"*-r{revision}.backup")), f"a backup in {directory}")
            until(lambda: self.metric(LAG) < 3)
            self.assertEqual((self.plan()["revision"], self.metric(FAILURES)), (revision, bool(fault)))

    def test_the_lag_of_an_idle_member_shows_an_outage_and_survives_a_restart(self):
        self.start()
        self.archived(self.put("k"))
        away = self.backups.rename(self.path("away"))
        until(lambda: "cannot check" in self.admin("events") and self.metric(LAG) >= 3)
        self.node = self.restart(self.node)
        self.assertGreaterEqual(self.metric(LAG), 3)
        revision = self.put("k")
        away.rename(self.backups)
        self.assertEqual(self.node.stop(), 0)
        self.assertEqual((self.plan()["revision"], len(self.files())), (revision, 1))

    def test_a_backup_under_a_retired_key_is_replaced(self):
        self.start(self.create_key("old"))
        both, new = self.create_key("both"), self.create_key("new")
        self.path("both").write_text(self.path("new").read_text() + self.path("old").read_text())
        self.node = self.restart(self.node, both)
        revision = self.archived(self.put("k"))
        self.assertEqual(len(self.files()), 1)
        shutil.copy(self.path("new"), self.path("both"))
        self.admin("reload")
        until(lambda: len(self.files()) == 2)
        self.assertEqual(self.plan(new)["revision"], revision)


class Clocks(ArchiveCase):
    def test_a_segment_that_is_dated_before_its_writes_rules_out_a_time(self):
        self.start()
        second, revision = next_second(), self.archived(self.put("k"))
        self.archived(self.put("k"))
        self.kill(self.node)
        name = next(name for name in self.segments() if f"-r{revision}." in name)
        (self.backups / name).rename(self.backups / re.sub(r"-\d{8}T", "-20200101T", name))
        self.rejects("clock of m1.* went back", "--to-time", iso(second))


class Stop(ArchiveCase):
    def test_the_last_writes_are_archived(self):
        for size, is_at_once in ((1, True), (3, True), (3, False)):
            nodes = self.start("--backup-archive-interval=1h", size=size)
            revision = self.put("k")
            for node in nodes:
                node.terminate() if is_at_once or node is self.node else self.kill(node)
            self.assertEqual([node.status() for node in nodes][-1], 0)
            self.assertEqual(self.plan()["revision"], revision)
            for name in self.stored():
                self.remove(name)

    def test_a_segment_that_waits_for_a_leader_does_not_displace_the_last_one(self):
        other, _ = self.start("--request-timeout=60s", size=2)
        self.archived(self.put("k"), members=2)
        revision = self.put("k")
        self.kill(other)
        until(lambda: self.metric(LAG) >= 2)
        self.assertEqual(self.node.stop(), 0)
        self.assertEqual(self.plan()["revision"], revision)


class Retention(ArchiveCase):
    def copy_series(self, names, source, year="2001"):
        copies = {re.sub(r"-m\d\.\w+(-\d+-)\d{4}", rf"-{source}\g<1>{year}", name): name for name in names}
        for copy, name in copies.items():
            self.save(copy, self.load(name))
        return set(copies)

    def prune(self):
        """Makes self.node complete a backup whose window is full and begins now."""
        self.node = self.restart(self.node, "--backup-interval=1s", "--backup-keep=1")
        seen = {0}
        until(lambda: seen.add(self.metric(LAST_SUCCESS)) or len(seen) > 3)

    def test_only_expired_series_of_former_members_are_deleted(self):
        down, *_ = self.start(size=3)
        self.archived(self.put("k"), members=3)
        self.kill(down)
        names = {name for name in self.stored() if "-m1." in name}
        expired = self.copy_series(names, "m1.00000001") | self.copy_series(names, "m9.00000001", "2201")
        kept = names | self.copy_series(names, "cli")
        self.prune()
        self.assertEqual(set(self.stored()) & (kept | expired), kept)
        self.ctl("-e", self.node.url, "member", "remove", "1")
        until(lambda: not names & set(self.stored()))

    def test_a_cluster_is_one_history_after_all_members_were_replaced(self):
        self.start()
        cluster, = (each for each in self.node.args if each.startswith("--cluster="))
        early = self.archived(self.put("k"))
        for number in (2, 3):
            port, peer = free_ports(2)
            cluster += f",http://127.0.0.1:{peer}"
            self.admin("member", "add", str(number), f"http://127.0.0.1:{peer}", "--learner")
            old, self.node = self.node, self.start_node(
                port, number, f"--id={number}", "--join", f"--node-dir={number}", cluster,
                f"--backup-dir={self.store}", "--backup-archive-interval=1s")
            until(lambda: self.metric(LAST_SUCCESS))
            self.ctl("-S", old.socket, "member", "promote", str(number))
            self.archived(self.put("k"), members=2)
            self.ctl("-S", old.socket, "member", "remove", str(number - 1))
            old.status()
            until(lambda: self.local_status(self.node)["node"]["leader"] == number)
        self.assertEqual(self.archived(self.put("k")), self.plan()["revision"])
        self.assertEqual(self.plan(f"--to-revision={early}")["revision"], early)
        self.prune()
        until(lambda: all("-m3." in name for name in self.stored()), "the deletion of both old series")

    def test_two_restores_of_one_backup_are_two_histories(self):
        nodes = self.start(size=2)
        self.put("k")
        self.admin("backup", "saved")
        for writes in (1, 30):
            for node in nodes:
                self.kill(node)
                shutil.rmtree(self.path(node.socket).parent)
                self.ctl("restore", "saved", *(each for each in node.args if re.match("--(id|cluster|data-dir)=", each)))
            theirs = set(self.stored())
            _, self.node = nodes = [self.restart(node) for node in nodes]
            for _ in range(writes):
                self.ctl("put", "k", "v")
            self.prune()
            nodes[1] = self.node
            self.assertLessEqual(theirs, set(self.stored()))
        self.kill(nodes[0])
        self.kill(self.node)
        self.rejects("several clusters .* a full name", "--series", min(set(self.files()) - theirs).split("-")[1])
