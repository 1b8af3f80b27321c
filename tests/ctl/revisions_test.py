"""Revisions across recoveries, imports, promotions and restores."""
import os

from fixture import until
from mirror_fixture import MirrorCase, revision_by_clock


class Revisions(MirrorCase):
    def put(self, key, value="v"):
        return int(self.raw("put", key, value))

    def restore(self, *options, source=None):
        """Replaces self.node with a node that is restored from a file, or else from its data directory."""
        self.kill(self.node)
        peers = next(option for option in self.node.args if option.startswith("--cluster="))
        self.ctl("restore", source or os.path.dirname(self.node.socket), "--data-dir=restored", peers, *options)
        self.node = self.restart(self.node, "--data-dir=restored", "--force-new-cluster=false")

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
