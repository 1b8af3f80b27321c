"""Tests of moving a tenant to another cluster, and of a standby that copies tenants."""
import json
import os

from fixture import STORAGES, b64, until
from mirror_fixture import MirrorCase
from tenant_fixture import FAST_PASSWORDS, ROOT, TenantCase, below, login

BLUE, GREEN = login("blue"), login("green")


class Move(TenantCase, MirrorCase):
    def fill_source(self, *options):
        self.start(*options)
        self.add("blue", "--keys", "5000")
        self.lease, self.idle_lease = self.grant(BLUE), self.grant(BLUE)
        self.put(BLUE, "/blue/z", "first")
        self.put(BLUE, "/blue/z", "x" * 1_500_000, lease=self.lease)
        for batch in range(35):
            self.call("kv/txn", BLUE, success=[{"request_put": {"key": b64(f"/blue/{batch}/{n}")}} for n in range(128)])

    def content_of_blue(self):
        return [{name: value for name, value in kv.items() if name != "mod_revision"}
                for kv in self.call("kv/range", BLUE, **below("/blue/"))["kvs"]]

    def test_no_client_misses_a_change_or_sees_a_revision_go_back(self):
        for storage in STORAGES:
            self.fill_source(*storage)
            content, size = self.content_of_blue(), self.tenants()["blue"]["size_bytes"]
            stream = self.watch(BLUE, **below("/blue/"))
            seen = int(self.call("kv/range", BLUE, key=b64("/blue/z"))["header"]["revision"])
            export = self.root("tenant", "export", "blue", "--suspend")
            self.assertIn("suspended", json.loads(stream.readline())["error"]["message"])
            self.assertIn("suspended", self.put(BLUE, "/blue/late", status=503)["message"])
            source = self.node

            self.start(*storage)
            self.add("green")
            kept = self.put(GREEN, "/green/key", "old")["header"]["revision"]
            other = self.watch(GREEN, **below("/green/"))
            self.assertEqual(self.root("tenant", "import", stdin=export), "imported 4481, leases 2\n")
            self.assertEqual(self.content_of_blue(), content)
            self.assertEqual(self.tenants()["blue"]["size_bytes"], size)
            self.assertEqual(sorted(row["ID"] for row in self.call("lease/leases", BLUE)["leases"]),
                             sorted([self.lease, self.idle_lease]))
            self.assertLessEqual(int(self.call("lease/timetolive", BLUE, ID=self.lease)["TTL"]), 600)
            canceled = json.loads(self.watch(BLUE, **below("/blue/"), start_revision=seen + 1).readline())["result"]
            self.assertGreater(int(canceled["compact_revision"]), seen + 1)
            self.assertIn("compacted", self.call("kv/range", BLUE, 400, **below("/blue/"), revision=seen)["message"])
            self.assertGreater(int(self.put(GREEN, "/green/key", "new")["header"]["revision"]), seen)
            self.assertEqual(json.loads(other.readline())["result"]["events"][0]["kv"]["version"], "2")
            self.assertEqual(self.call("kv/range", GREEN, key=b64("/green/key"), revision=kept)["count"], "1")
            self.assertIn("came to this cluster",
                          self.rejection("tenant", "restore", "blue", "--to-revision", str(seen), status=7))

            self.node = source
            self.root("tenant", "resume", "blue")
            self.put(BLUE, "/blue/late")

    def test_an_import_that_cannot_succeed_changes_nothing(self):
        self.fill_source()
        export = self.root("tenant", "export", "blue")
        self.put(BLUE, "/blue/still-active")
        self.start()
        lines = export.splitlines(keepends=True)
        before = self.call("auth/status", ROOT)
        for text, reason in [("", "empty"), ("".join(lines[:-1]), "lines instead of"), (export[:-9], "incomplete"),
                             ("".join(lines[1:]), "not the start"), (export.replace('"/blue/1/1"', '"/red"'), "outside"),
                             (export.replace('"blue"', '"red"', 1), "name differs")]:
            self.assertIn(reason, self.rejection("tenant", "import", stdin=text))
        self.assertEqual(self.call("auth/status", ROOT), before)
        self.put(ROOT, "/blue/taken")
        self.assertIn("has keys", self.rejection("tenant", "import", stdin=export))
        self.root("del", "/blue/taken")
        self.call("lease/grant", ROOT, ID=self.lease, TTL=600)
        self.assertIn(f"lease {int(self.lease):x} exists", self.rejection("tenant", "import", stdin=export))
        self.call("lease/revoke", ROOT, ID=self.lease)
        self.assertEqual(self.call("auth/status", ROOT)["authRevision"], before["authRevision"])
        self.call("auth/user/add", ROOT, name="blue", password="another")
        self.assertIn("user blue exists", self.rejection("tenant", "import", stdin=export))

        self.call("admin/tenant", ROOT, action="ADD_TENANT", name="blue", prefix=b64("/blue/"), state="IMPORTING",
                  source_revision=5)
        self.put(ROOT, "/blue/from-an-interrupted-import")
        self.assertIn("incomplete", self.rejection("tenant", "resume", "blue", status=4))
        with open(os.path.join(self.dir, "export"), "w", encoding="utf-8-sig", newline="\r\n") as file:
            file.write(export)
        self.root("tenant", "import", "export")
        self.assertEqual(self.tenants()["blue"]["keys"], 4481)

    def test_a_standby_follows_tenants_and_an_import(self):
        self.fill_source()
        export = self.root("tenant", "export", "blue", "--suspend")
        self.source, = self.start()
        self.root("tenant", "defaults", "--auto", "--quota", "1M")
        self.add("gone")
        self.add("green", "--leases", "1")
        lease = self.grant(GREEN)
        standby, = self.start_cluster(1, *FAST_PASSWORDS)
        self.wait_for_cluster_version(4, standby.socket)
        mirror = self.start_mirror("-e", standby.url, "--from-user", ROOT)
        self.expect(mirror, "following")

        def summary(node):
            self.node = node
            return {name: [row[field] for field in ("state", "size_bytes", "quota_bytes", "keys", "leases")]
                    for name, row in self.tenants().items()}

        self.node = self.source
        self.root("tenant", "remove", "gone")
        self.root("tenant", "import", stdin=export)
        self.root("tenant", "set", "green", "--quota", "2M")
        wanted = summary(self.source)
        until(lambda: summary(standby) == wanted, "the standby's tenants", 0.1)
        mirror.terminate()
        self.assertNotIn(b"snapshot", mirror.stdout.read())
        self.root("mirror", "promote")
        self.assertEqual(self.root("tenant", "defaults"), "auto on, quota 1.0MiB, keys 200000, leases 10000\n")
        self.call("lease/revoke", BLUE, 404, ID=lease)
        self.grant(GREEN, 429)
