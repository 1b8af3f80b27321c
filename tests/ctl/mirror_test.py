"""The main path of a standby. `make test-slow` runs the slow tests in mirror*_slow.py."""
from fixture import COMPACTED, CONDITION, FAILED, USAGE, b64, until
from mirror_fixture import MirrorCase


class Mirror(MirrorCase):
    def test_a_standby_follows_resumes_rejects_writes_and_is_promoted(self):
        self.start_pair()
        lease = self.at_source("lease", "grant", "600")
        self.at_source("put", "/leased", "v", "--lease", lease)
        self.at_source("put", "/gone", "v")
        mirror = self.follow()
        self.assertIn("state copying", mirror.startup)
        self.wait_for(self.at_source("put", "/k", "1"))
        self.assert_mirrored()

        for line in ("put /k 2", "del /k", "del / --prefix", "lease grant 5", f"lease revoke {lease}", "lock l",
                     f"lease keep-alive {lease} --once", "user add u:p", "role add r",
                     f"import --from {self.source.url} --replace --once"):
            self.ctl(*line.split(), status=FAILED)
            self.assertIn("read-only standby", self.stderr, line)
        for method, path, body in (("PUT", "/k", "2"), ("DELETE", "/k", None), ("PUT", "/k?ttl=5", "2"),
                                   ("PATCH", "/", '{"k":"2"}')):
            self.assertIn(b"read-only standby", self.send(method, path, body, status=409))
        self.assertIn("read-only standby", self.call("kv/put", status=400, key=b64("/k"))["message"])
        self.assertIn("1", self.ctl("txn", stdin="if version /k > 0\nthen get /k\n"))

        mirror.kill()
        mirror.status()
        self.at_source("del", "/gone")
        last = int(self.at_source("put", "/k", "2"))
        mirror = self.follow()
        self.assertNotIn("state copying", mirror.startup)
        self.wait_for(last)
        self.assert_mirrored()
        source_id = int(self.post(self.source, "kv/range", key=b64("/k"))["header"]["cluster_id"])
        self.assertRegex(self.ctl("status"), f"standby +of cluster {source_id:x} at its revision {last}; lag 0 rev")
        self.assertEqual(self.metric("metastore_standby_source_revision"), last)

        promoted, = self.json("mirror", "promote")
        self.assertEqual(promoted["source_revision"], last)
        self.assertEqual(self.json("mirror", "promote"), [promoted])
        self.expect(mirror, "fenced: the standby has been promoted")
        self.assertEqual(mirror.status(), CONDITION)
        self.once(status=CONDITION)
        self.assertIn("has been promoted", self.stderr)
        self.assertIsNone(self.standby())
        self.ctl("watch", "/", f"--since={last + 1}", status=COMPACTED)
        self.assertGreater(int(self.raw("put", "/k", "3")), int(self.at_source("put", "/never-copied", "")))
        self.assertEqual([event["cause"] for event in self.json("events", "--kind=standby")[0]["events"]], ["demoted", "promoted"])

    def test_a_cluster_that_is_not_a_standby_is_left_alone(self):
        self.node, = self.start_cluster(1)
        self.ctl("mirror", status=USAGE)
        self.ctl("mirror", "promote", "--from", self.node.url, status=USAGE)
        self.assertIn("--from cannot be used with mirror promote", self.stderr)
        self.once(source=self.node.url, status=USAGE)
        self.assertIn("same cluster", self.stderr)
        self.ctl("mirror", "promote", status=FAILED)
        self.assertIn("not a standby", self.stderr)
        self.ctl("mirror", "demote")
        self.once(source=self.node.url, status=USAGE)
        self.assertIn("same cluster", self.stderr)
        self.ctl("mirror", "promote")
        self.ctl("put", "k", "v")

    def test_a_standby_stays_within_its_quota_and_clears_an_alarm(self):
        options = ("--history=0", "--quota-backend-bytes=2M")
        self.start_pair(*options, source=options)
        self.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=1)
        self.follow()
        for _ in range(20):
            revision = self.at_source("put", "/k", stdin="v" * 200_000)
            self.wait_for(revision)
            self.post(self.source, "kv/compaction", revision=revision)
        until(lambda: int(self.call("maintenance/status")["dbSize"]) < 1_500_000)
        self.assertNotIn("alarms", self.call("maintenance/alarm"))
        self.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=1)
        self.ctl("mirror", "promote")
        self.ctl("put", "/after", "v")

    def test_keys_do_not_overtake_auth_enable(self):
        self.start_pair()
        self.wait_for_cluster_version(2, self.source.socket)
        self.at_source("user", "add", "root:r")
        mirror = self.follow("--from-user=root:r")
        self.at_source("auth", "enable")
        self.at_source("--user=root:r", "put", "/secret", "v")
        self.assertEqual(mirror.status(), USAGE)
        self.assertEqual((self.raw("list"), self.standby()["inconsistent"]), ("", False))
