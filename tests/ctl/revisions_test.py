"""Revisions across recoveries, imports, promotions and restores."""
import os
import pathlib
import shutil
import tempfile

from fixture import free_ports, suspend, until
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
        self.kill(self.node)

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
        self.kill(self.source)
        self.source = self.restart(self.source, "--force-new-cluster")
        at_source = int(self.at_source("put", "/k", "w"))
        self.ctl("backup", "early")
        self.wait_for_cluster_version(2, self.node.socket)
        self.ctl("import", "--from", self.source.url, "--once")
        imported = self.put("/0")
        self.assertGreater(imported, at_source)

        # The import leaves a margin above the source, which the clock covers in one second.
        until(lambda: revision_by_clock() > imported)
        self.restore(source="early")
        self.assertGreater(self.put("/1"), imported)

    def test_writes_from_the_log_get_revisions_above_the_minimum(self):
        minimum = revision_by_clock() + 10**12
        self.node, = self.start_cluster(1)
        self.put("/k")
        self.restore(f"--min-revision={minimum}")
        recovered = self.json("get", "/k")[0]["mod_revision"]
        self.assertGreater(recovered, minimum)
        self.assertGreater(self.put("/k"), recovered)

    def test_writes_from_the_log_keep_their_revisions_on_request(self):
        self.node, = self.start_cluster(1)
        first, second = self.put("/k", "first"), self.put("/k", "second")
        self.restore("--keep-revision")
        self.assertEqual(self.json("get", "/k")[0]["mod_revision"], second)
        self.assertEqual(self.raw("get", "/k", f"--revision={first}"), "first")
        self.assertEqual(self.put("/k"), second + 1)

    def restore_members(self, source, directory, count):
        """Restores all members of a new cluster. Returns their options and the revisions of their data."""
        peers = "--cluster=" + ",".join(f"http://127.0.0.1:{port}" for port in free_ports(count))
        options = [[f"--id={number}", f"--data-dir={self.dir}/{directory}", peers] for number in range(1, count + 1)]
        return options, [self.json("restore", source, *each)[0]["revision"] for each in options]

    def back_up_an_uncommitted_write(self, path):
        """Takes a local backup of a restored cluster that cannot commit. Returns the cluster's revision."""
        self.node, = self.start_cluster(1)
        self.wait_until_users_are_supported()
        self.ctl("backup", "first")
        self.kill(self.node)
        options, _ = self.restore_members("first", "pair", 2)
        nodes = self.start_cluster(2, "--liveness-deadline=10m", "--election-timeout=1000", each=options)
        revision = self.put("/committed")
        sockets = [f"{self.dir}/pair/{number}/admin.sock" for number in (1, 2)]
        leader = self.json("-S", sockets[0], "status")[0]["node"]["leader"] - 1
        self.node = nodes[leader]
        workers = self.json("-S", sockets[1 - leader], "status")[0]["workers"]
        suspend(next(worker["pid"] for worker in workers if worker["name"] == "storaged"))
        self.connect().request("PUT", "/uncommitted", "v")

        def backup_has_the_write():
            pathlib.Path(path).unlink(missing_ok=True)
            self.ctl("-S", sockets[leader], "backup", path, "--local")
            restored, = self.json("restore", path, "--keep-revision", "--data-dir", tempfile.mkdtemp(dir=self.dir))
            return restored["revision"] > revision
        until(backup_has_the_write)
        return revision

    def test_writes_from_a_local_backup_get_revisions_above_those_of_the_old_cluster(self):
        at_backup = self.back_up_an_uncommitted_write(f"{self.dir}/local")
        reachable = revision_by_clock()
        until(lambda: revision_by_clock() - reachable > reachable - at_backup)

        reachable = revision_by_clock()
        _, (recovered,) = self.restore_members("local", "one", 1)
        self.assertGreater(recovered, reachable - REVISIONS_PER_S // 1000)
        self.assertEqual(self.stderr, "")

        _, revisions = self.restore_members("local", "two", 2)
        self.assertEqual(revisions[0], revisions[1])
        self.assertIn(f"revisions up to {revisions[0]}, which the old cluster may also have used", self.stderr)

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
