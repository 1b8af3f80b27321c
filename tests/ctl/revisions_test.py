"""Revisions across recoveries, imports, promotions and restores."""
import os
import pathlib
import shutil
import signal
import tempfile

from fixture import STORAGES, Process, b64, free_ports, suspend, until
from mirror_fixture import REVISIONS_PER_S, MirrorCase, revision_by_clock


class Revisions(MirrorCase):
    def put(self, key, value="v"):
        return int(self.raw("put", key, value))

    def restore(self, *options, source=None, start=()):
        """Replaces self.node with a node that is restored from a file, or else from its data directory."""
        self.kill(self.node)
        peers = next(option for option in self.node.args if option.startswith("--cluster="))
        self.ctl("restore", source or os.path.dirname(self.node.socket), "--data-dir=restored", peers, *options)
        self.node = self.restart(self.node, "--data-dir=restored", "--force-new-cluster=false", *start)

    def test_a_recovery_after_a_promotion_stays_below_a_later_restore(self):
        self.start_pair()
        for key in ("/c", "/a", "/b", "/c"):
            self.at_source("put", key, "v")
        self.ctl("backup", "early")
        self.once()
        self.ctl("mirror", "promote")
        promoted = self.put("/0")
        self.node = self.restart(self.node, "--force-new-cluster")
        recovered = self.put("/1")
        self.assertGreater(recovered, promoted)
        created = {key["key"]: key["create_revision"] for key in self.json("list")}
        self.assertEqual(sorted(created, key=created.get), ["/c", "/a", "/b", "/0", "/1"])
        self.assertEqual(len(set(created.values())), len(created))

        self.restore(source="early")
        self.assertGreater(self.put("/2"), recovered)

    def test_an_import_from_a_recovered_cluster_stays_below_a_later_restore(self):
        self.start_pair()
        self.at_source("put", "/k", "v")
        self.source = self.restart(self.source, "--force-new-cluster")
        at_source = int(self.at_source("put", "/k", "w"))
        self.ctl("backup", "early")
        self.wait_for_cluster_version(2, self.node.socket)
        self.ctl("import", "--from", self.source.url, "--once")
        imported = self.put("/0")
        self.assertGreater(imported, at_source)

        self.restore(source="early")
        self.assertGreater(self.put("/1"), imported)

    def test_a_mirror_that_resumes_does_not_jump_again(self):
        self.start_pair()
        self.at_source("put", "/a", "v")
        self.once()
        first = self.json("get", "/a")[0]["mod_revision"]
        self.at_source("put", "/b", "v")
        self.once()
        self.assertEqual(self.json("get", "/b")[0]["mod_revision"], first + 1)
        self.assertEqual(self.raw("get", "/a", f"--revision={first}"), "v")

    def test_a_minimum_revision_applies_only_to_new_writes(self):
        minimum = revision_by_clock() + 10**12
        self.node, = self.start_cluster(1)
        committed = self.put("/k")
        self.restore(f"--min-revision={minimum}")
        self.assertEqual(self.json("get", "/k")[0]["mod_revision"], committed)
        self.assertGreater(self.put("/k"), minimum)

    def test_a_restore_passes_the_revisions_in_the_backup_directory_whatever_the_clock_says(self):
        self.node, = self.start_cluster(1)
        self.put("/k", "early")
        os.mkdir(f"{self.dir}/backups")
        early, = self.json("backup", "--backup-dir=backups")
        # Compared with this restore, the clock of the next one is behind.
        self.restore(f"--min-revision={revision_by_clock(86400)}", source=early["file"])
        later = self.put("/k", "later")
        self.ctl("backup", "--backup-dir=backups")
        self.kill(self.node)
        shutil.rmtree(f"{self.dir}/restored")
        self.restore("--series=" + os.path.basename(early["file"]).split("-")[1], source="backups")
        self.assertEqual(self.raw("get", "/k"), "early")
        self.assertGreater(self.put("/k"), later)

    def test_a_single_node_keeps_all_revisions_through_a_series_of_recoveries(self):
        for storage in STORAGES:
            self.node, = self.start_cluster(1, *storage)
            for step, stop in enumerate([self.kill, Process.stop, self.kill]):
                self.put(f"/{step}")
                last = self.put("/shared")
                before = self.json("list")
                stop(self.node)
                self.kill(self.node)
                pathlib.Path(self.node.socket).with_name("force-new-cluster").unlink(missing_ok=True)
                self.node = self.restart(self.node, "--force-new-cluster")
                self.assertEqual(self.json("list"), before)
                self.assertGreater(self.status()["node"]["revision"], last)
            self.restore(*storage)
            self.assertEqual(self.json("list"), before)
            self.kill(self.node)
            shutil.rmtree(f"{self.dir}/restored")

    def test_a_survivor_of_three_keeps_all_revisions(self):
        for storage, is_killed in zip(STORAGES * 2, [True, False, False, True]):
            self.node, *others = self.start_cluster(3, *storage)
            self.wait_for_cluster_version(2, self.node.socket)
            self.put("/a")
            self.put("/b")
            before = self.json("-e", self.node.url, "list")
            if not is_killed:
                self.node.stop()
            for node in self.node, *others:
                self.kill(node)
            self.node = self.restart(self.node, "--force-new-cluster")
            self.assertEqual(self.json("-e", self.node.url, "list"), before)

    def kill_a_busy_cluster(self, *options):
        """Returns the directories, that of self.node first, and the last revision that self.node has acknowledged."""
        nodes = self.start_cluster(3, "--liveness-deadline=10m", *options)
        self.wait_for_cluster_version(2, *(node.socket for node in nodes))
        self.node = nodes[0]
        workers = [self.worker(node, "storaged") for node in nodes]
        for _ in range(100):
            revision = self.call("kv/put", key=b64("/lock"))["header"]["revision"]
        for pid in workers:
            os.kill(pid, signal.SIGSTOP)
        for node in nodes:
            self.kill(node)
        return [os.path.dirname(node.socket) for node in nodes], int(revision)

    def restored_revision(self, *sources):
        (port, peer), directory = free_ports(2), tempfile.mkdtemp(dir=self.dir)
        options = (f"--data-dir={directory}", f"--cluster=http://127.0.0.1:{peer}")
        self.ctl("restore", *sources, *options)
        node = self.start_node(port, f"{directory}/1", *options)
        key, = self.json("-e", node.url, "get", "/lock")
        self.kill(node)
        return key["mod_revision"]

    def test_the_last_write_of_a_busy_cluster_keeps_its_revision(self):
        for storage in STORAGES:
            directories, revision = self.kill_a_busy_cluster(*storage)
            self.assertEqual(self.restored_revision(directories[0]), revision)
            # A power failure can lose the hints.
            for directory in directories:
                pathlib.Path(directory, "commit-hint").rename(f"{directory}.hint")
            self.assertEqual(self.restored_revision(*directories), revision)

            os.rename(f"{directories[0]}.hint", f"{directories[0]}/commit-hint")
            self.node = self.restart(self.node)
            backup = f"{directories[0]}.backup"
            self.ctl("backup", backup, "--local", "-e", self.node.url)
            self.kill(self.node)
            self.assertEqual(self.restored_revision(backup), revision)

    def test_writes_from_the_log_keep_their_revisions_on_request(self):
        self.node, = self.start_cluster(1)
        first, second = self.put("/k", "first"), self.put("/k", "second")
        self.restore("--keep-revision")
        self.assertEqual(self.json("get", "/k")[0]["mod_revision"], second)
        self.assertEqual(self.raw("get", "/k", f"--revision={first}"), "first")
        self.assertEqual(self.put("/k"), second + 1)

    def restore_members(self, source, directory, count):
        """Restores and starts all members of a new cluster."""
        peers = "--cluster=" + ",".join(f"http://127.0.0.1:{port}" for port in free_ports(count))
        options = [[f"--id={number}", f"--data-dir={self.dir}/{directory}", peers] for number in range(1, count + 1)]
        for each in options:
            self.ctl("restore", source, *each)
            self.assertEqual(self.stderr, "")
        return self.start_cluster(count, "--liveness-deadline=10m", "--election-timeout=1000", each=options)

    def back_up_an_uncommitted_write(self, path):
        """Takes a local backup of a restored cluster that cannot commit. Returns its last committed revision."""
        self.node, = self.start_cluster(1)
        self.wait_until_users_are_supported()
        self.ctl("backup", "first")
        self.kill(self.node)
        nodes = self.restore_members("first", "pair", 2)
        revision = self.put("/committed")
        sockets = [f"{self.dir}/pair/{number}/admin.sock" for number in (1, 2)]
        leader = self.local_status(sockets[0])["node"]["leader"] - 1
        self.node = nodes[leader]
        suspend(self.worker(sockets[1 - leader], "storaged"))
        self.connect().request("PUT", "/uncommitted?ttl=600", os.urandom(10000))

        def backup_has_the_write():
            pathlib.Path(path).unlink(missing_ok=True)
            self.ctl("-S", sockets[leader], "backup", path, "--local")
            return os.path.getsize(path) > 10000
        until(backup_has_the_write)
        return revision

    def test_only_the_uncommitted_writes_of_a_local_backup_get_new_revisions(self):
        committed = self.back_up_an_uncommitted_write(f"{self.dir}/local")
        for count in 1, 2:
            reachable = revision_by_clock()
            nodes = self.restore_members("local", f"new-{count}", count)
            first, *others = (self.json("-e", node.url, "list") for node in nodes)
            self.assertEqual(others, [first] * (count - 1))
            self.assertEqual(first[0]["mod_revision"], committed)
            self.assertGreater(first[1]["create_revision"], reachable - REVISIONS_PER_S // 1000)
            self.assertEqual((first[1]["mod_revision"], first[1]["version"]), (first[1]["create_revision"], 1))
            self.ctl("lease", "revoke", str(first[1]["lease"]))
            self.assertEqual(self.json("list"), first[:1])

    def test_the_promotion_of_a_restored_standby_does_not_pass_the_clock(self):
        self.start_pair()
        self.at_source("put", "/k", "v")
        self.once()
        synced = revision_by_clock()
        until(lambda: revision_by_clock() > synced + REVISIONS_PER_S // 2)
        self.ctl("backup", "file")
        for is_demoted in False, True:
            self.restore(source="file")
            if is_demoted:
                self.ctl("mirror", "demote", "--from", self.source.url)
            self.ctl("mirror", "promote")
            self.assertLess(self.put("/k"), revision_by_clock())
            self.kill(self.node)
            shutil.rmtree(f"{self.dir}/restored")

    def test_the_minimum_survives_a_second_restore_before_the_first_start(self):
        minimum = revision_by_clock() + 10**12
        self.node, = self.start_cluster(1)
        self.put("/k")
        self.ctl("backup", "file")
        self.restore(f"--min-revision={minimum}", source="file", start=["--force-new-cluster"])
        self.assertGreater(self.put("/k"), minimum)

    def test_a_restore_into_a_mount_point(self):
        self.node, = self.start_cluster(1)
        self.put("/k")
        os.makedirs(f"{self.dir}/restored/1/lost+found")
        self.restore()
        self.assertEqual(self.raw("get", "/k"), "v")
