"""The main path of a standby. `make test-slow` runs the slow tests in mirror*_slow.py."""
import contextlib
import http.client
import itertools
import json
import math
import os
import re
import signal
import time
import types

from fixture import COMPACTED, CONDITION, CTL, FAILED, STORAGES, USAGE, as_export, b64, needs_etcd, until
from mirror_fixture import MirrorCase
from proxy import grpc_error, proxy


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
                     f"lease keep-alive {lease} --once", "user add u:p", "role add r"):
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

    def test_a_source_that_lacks_the_revision_of_the_standby_has_diverged(self):
        self.start_pair()
        self.wait_for_cluster_version(3, self.node.socket)
        error = grpc_error(11, "etcdserver: mvcc: required revision is a future revision")
        with proxy(self.source, False, error, "/etcdserverpb.Lease/LeaseLeases") as url:
            self.once(source=url, status=CONDITION)
        self.assertTrue(self.standby()["diverged"])

    def test_a_mirror_with_a_password_needs_no_privileges(self):
        self.start_pair()
        self.at_source("put", "/key", "v")
        unprivileged = ("setpriv", "--bounding-set=-sys_ptrace") if os.geteuid() == 0 else ()
        self.execute(*unprivileged, CTL, "mirror", "--once", "--from", self.source.url, "--from-user=root:r")
        self.assertEqual(self.raw("get", "/key"), "v")

    def test_keys_do_not_overtake_auth_enable(self):
        self.start_pair()
        self.wait_for_cluster_version(2, self.source.socket)
        self.at_source("user", "add", "root:r")
        self.follow("--from-user=root:r")
        self.at_source("auth", "enable")
        self.at_source("--user=root:r", "put", "/secret", "v")
        until(lambda: self.standby()["source_revision"] == 2)
        self.ctl("get", "/secret", status=FAILED)
        self.assertEqual(self.raw("--user=root:r", "get", "/secret"), "v")


@needs_etcd
class History(MirrorCase):
    def events(self, node, first, last_key):
        watch, events = self.spawn(CTL, "--json", "-e", node.url, "watch", "/", f"--since={first}"), []
        while not events or events[-1]["key"] != last_key:
            events.append(json.loads(watch.line()))
        watch.kill()
        return events

    def write_history(self):
        lease = self.at_source("lease", "grant", "600")
        self.change_source("put /a 1", "put /a 2", f"put /leased v --lease={lease}", "del /a", "put /a 3")
        self.at_source("txn", stdin="then put /z 1\nthen del /a\nthen put /b 2")
        self.at_source("lease", "revoke", lease)

    def assert_intact(self):
        """Checks that the standby's data survives a backup and a restart."""
        self.ctl("backup", f"{self.node.pid}.backup")
        self.ctl("check", f"{self.node.pid}.backup")
        self.assertEqual(self.node.stop(), 0)
        self.ctl("check", os.path.dirname(self.node.socket))
        self.node = self.restart(self.node)

    def test_each_change_of_a_backlog_arrives_once(self):
        self.start_beside_etcd(source=["--unsafe-no-fsync"])
        self.once()
        etcd = self.enterContext(contextlib.closing(http.client.HTTPConnection(self.source.url)))

        def send(*request):
            etcd.request(*request)
            return etcd.getresponse().read().decode()

        def count_watches():
            return int(re.search(r'started_total{grpc_method="Watch".* (\d+)', send("GET", "/metrics"))[1])

        def assert_history(node):
            self.assertEqual(self.raw("-e", node.url, "watch", "/", "--since=2", f"--limit={len(keys)}").split(), keys)

        def reads_ahead():
            before = count_watches()
            assert_history(self.source)
            return count_watches() > before + 1

        # A watch of "/" misses one revision of etcd's third batch, which therefore ends later.
        keys = ["other" if number == 2500 else f"/{number}" for number in range(3200)]
        for key in keys:
            send("POST", "/v3/kv/put", json.dumps({"key": b64(key), "value": b64(key)}))
        keys.remove("other")
        self.assertIn("verified_revision 3201", self.once())
        assert_history(self.node)
        until(reads_ahead, "a watch that is faster than etcd")

    def test_a_deletion_in_the_compact_revision_is_not_lost(self):
        def count_sent_events():
            metrics = self.execute("curl", "-fsS", "--noproxy", "*", f"{self.source.url}/metrics")
            return int(re.search(r"^etcd_debugging_mvcc_events_total (\d+)", metrics, re.M)[1])

        def on_watch():
            nonlocal sent
            # The mirror's first watch compares its last revision, and the second one follows.
            if next(watches) == 2:
                self.post(self.source, "kv/compaction", revision=3, physical=True)
                sent = count_sent_events()

        def on_read():
            nonlocal compacts_again
            if compacts_again and count_sent_events() > sent:
                compacts_again = False
                self.compact_source()

        for compacts_again in (False, True):
            self.start_beside_etcd()
            self.at_source("put", "/gone", "v")
            self.once()
            watch = self.spawn(CTL, "watch", "/", "-oraw", "--since=2", "--limit=3")
            self.assertEqual(watch.line(), "v")
            self.at_source("txn", stdin="then del /gone\nthen put /new new")
            watches, sent = itertools.count(1), math.inf
            with (proxy(self.source, True, None, "/etcdserverpb.Watch/Watch", None, on_watch) as inner,
                  proxy(types.SimpleNamespace(url=inner), True, None, "/etcdserverpb.KV/Range", None, on_read) as url):
                self.once(source=url)
            self.assertEqual((sent < math.inf, compacts_again), (True, False))
            # The standby never shows half of the transaction.
            self.assertIn((watch.status(), watch.stdout.read()), [(COMPACTED, b""), (0, b"\nnew\n")])
            self.assert_mirrored()

    def test_a_standby_has_the_history_and_the_compactions_of_its_source(self):
        for storage in STORAGES:
            self.start_beside_etcd(*storage)
            self.write_history()
            self.post(self.source, "kv/compaction", revision=3)
            self.follow()
            self.write_history()
            last = int(self.at_source("put", "/end", ""))
            self.wait_for(last)
            self.assertEqual(self.events(self.node, 3, "/end"), self.events(self.source, 3, "/end"))
            for revision in range(3, last + 1):
                self.assertEqual(*(self.keys(node.url, f"--revision={revision}") for node in (self.node, self.source)))
            self.ctl("list", "--revision=2", status=COMPACTED)
            self.post(self.source, "kv/compaction", revision=11)
            until(lambda: self.metric("etcd_debugging_mvcc_compact_revision") == 11)
            self.assertGreater(self.standby()["verified_revision"], 0)
            self.assertGreater(self.standby()["source_size_bytes"], 0)
            until(lambda: self.standby()["size_bytes"] > 0 and self.standby()["resident_bytes"] > 0)

    def test_a_standby_behind_the_compaction_is_seeded_again(self):
        for start, storage in zip((self.start_beside_etcd, self.start_pair), STORAGES * 2):
            start(*storage)
            keys = ("/deleted", "/changed", "/recreated", "/recreated", "/same", "/next", "/last")
            last = int(self.change_source(*(f"put {key} 1" for key in keys)))
            self.once()
            watch = self.spawn(CTL, "watch", "/", "-oraw", f"--since={last}")
            self.assertEqual(watch.line(), "1")
            self.change_source("put /next 2", "del /deleted", "put /changed 2", "del /recreated", "put /recreated 1",
                               "del /last")
            self.post(self.source, "kv/compaction", revision=last + 6, physical=True)
            self.once()
            self.assertIn("catching up from a snapshot", self.stderr)
            self.assertEqual((watch.status(), watch.stdout.read()), (COMPACTED, b""))
            self.assert_intact()
            self.assert_mirrored()

    def test_a_value_that_is_too_large_ends_the_mirror_whatever_its_key(self):
        self.start_pair("--max-request-bytes=64K")
        mirror = self.follow()
        self.at_source("put", "/namespaces/corrupt", stdin="x" * 200000)
        self.assertEqual(mirror.status(), FAILED)

    def test_an_unfinished_seed_deletes_no_key_that_the_source_has(self):
        self.start_pair("--max-request-bytes=1100000")
        self.at_source("put", "/k", "old")
        self.once()
        for number in range(8):
            self.at_source("put", f"/filler{number}", stdin="x" * 1000000)
        self.post(self.source, "kv/compaction", revision=self.at_source("put", "/k", stdin="x" * 1200000))
        self.once(status=FAILED)
        self.assertEqual((self.standby()["inconsistent"], self.count_copied("/k", "/l")), (True, 1))
        self.assertIn("stopped with an error", self.standby()["difference"])
        self.post(self.source, "kv/compaction", revision=self.at_source("put", "/k", "new"))
        self.once()
        self.assert_mirrored()

    def test_a_last_revision_that_changes_a_key_twice_is_no_difference(self):
        self.start_beside_etcd()
        self.at_source("put", "/k", "old")
        self.post(self.source, "kv/txn", success=[{"request_delete_range": {"key": b64("/"), "range_end": b64("\0")}},
                                                  {"request_put": {"key": b64("/k"), "value": b64("new")}}])
        for _ in range(2):
            self.once()
            self.assert_mirrored()

    def test_a_lease_that_is_granted_again_gets_its_new_ttl(self):
        def ttl_of(lease):
            return int(self.post(self.node, "lease/timetolive", ID=lease).get("grantedTTL", 0))

        self.start_pair()
        for lease in 1, 2:
            self.post(self.source, "lease/grant", ID=lease, TTL=600)
        mirror = self.follow()
        mirror.send_signal(signal.SIGSTOP)
        for lease in 1, 2:
            self.post(self.source, "lease/revoke", ID=lease)
            self.post(self.source, "lease/grant", ID=lease, TTL=900)
        revision = self.at_source("put", "/k", "v", "--lease=1")
        mirror.send_signal(signal.SIGCONT)
        self.wait_for(revision)
        self.assertEqual(ttl_of(1), 900)
        until(lambda: ttl_of(2) == 900)

    def test_the_rate_limit_slows_down_a_snapshot(self):
        self.start_pair()
        self.wait_for_cluster_version(3, self.node.socket)
        for _ in range(4):
            self.at_source("put", "/k", stdin="x" * (1 << 20))
        began = time.monotonic()
        self.once("--max-rate=1")
        self.assertGreater(time.monotonic() - began, 4)
        self.assert_mirrored()

    def test_the_verification_finds_a_value_that_differs(self):
        for key in "/000", "/064", "/199":  # The second page starts at /064.
            self.start_pair()
            for node in self.source, self.node:
                pairs = {f"/{number:03}": "v" for number in range(200)} | {key: node.url}
                self.ctl("-e", node.url, "import", stdin=as_export(pairs.items()))
            self.wait_for_cluster_version(3, self.node.socket)
            self.ctl("mirror", "demote", "--from", self.source.url)
            self.once(status=CONDITION)
            self.assertIn(f"the key {key} differs", self.stderr)
            self.assertTrue(self.standby()["diverged"])
            self.ctl("mirror", "takeover", "--from", self.source.url, "--force", status=CONDITION)
            self.at_source("put", "/k", "v")
