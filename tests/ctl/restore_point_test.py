"""Tests that a restore from a --backup-dir needs only the files that it uses, and never guesses."""
import http.server
import itertools
import re
import shutil
import tempfile
import threading
import time
import urllib.parse

from archive_fixture import ArchiveCase, iso, next_second
from fixture import FAILED, USAGE, free_ports, until


class ColdBucket(http.server.BaseHTTPRequestHandler):
    """Serves server.files. Those in server.cold are in cold storage."""

    def log_message(self, *_):
        pass

    def do_GET(self):
        files, cold = self.server.files, self.server.cold
        name, _, query = self.path.removeprefix("/bucket/").partition("?")
        status, body = 403, b"<Error><Code>InvalidObjectState</Code></Error>"
        if query:
            items = "".join(f"<Contents><Key>{key}</Key><Size>{len(data)}</Size><StorageClass>"
                            f"{'GLACIER' if key in cold else 'STANDARD'}</StorageClass></Contents>"
                            for key, data in files.items() if key.startswith(urllib.parse.parse_qs(query)["prefix"][0]))
            status, body = 200, f"<ListBucketResult><IsTruncated>false</IsTruncated>{items}</ListBucketResult>".encode()
        elif name not in cold:
            status, body = 200, files[name]
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)


class RestorePoint(ArchiveCase):
    def setUp(self):
        super().setUp()
        self.cluster = "--cluster=" + ",".join(f"http://127.0.0.1:{port}" for port in free_ports(3))

    def restore_member(self, number, *options):
        return self.json("restore", self.store, f"--data-dir={tempfile.mkdtemp(dir=self.dir)}", f"--id={number}",
                         self.cluster, *options)[0]

    def start_member(self, number, *options):
        directory = self.restore_member(number, "--token=t")["dir"]
        return self.start_node(free_ports(1)[0], directory, f"--node-dir={directory}", f"--id={number}", self.cluster,
                               *options)

    def test_machines_join_the_running_members_but_not_after_a_second_disaster(self):
        self.start()
        early = self.put("k", "early")
        self.archived(self.put("k", "old"))
        self.kill(self.node)
        old, = {window["series"][:16] for window in self.windows()}
        nodes = [self.start_member(1, f"--backup-dir={self.store}", "--backup-archive-interval=1s"), self.start_member(2)]
        revision = self.archived(self.json("-e", nodes[0].url, "put", "k", "new")[0]["revision"])
        new, = {window["series"][:16] for window in self.windows()} - {old}
        self.rejects("several clusters", self.cluster, "--id=1", "--token=t")
        self.rejects("several clusters", self.cluster, "--id=3", "--token=typo")
        self.rejects("a different state", self.cluster, "--id=3", "--token=t", f"--to-revision={early}")
        self.assertEqual(self.restore_member(3, "--token=t", "--series", new)["revision"], revision)
        nodes.append(self.start_member(3))
        self.assertEqual(self.raw("-e", nodes[2].url, "get", "k"), "new")
        for node in nodes:
            self.kill(node)
        for number, token in itertools.product((1, 2, 3), ("t", "u")):
            self.rejects("several clusters", self.cluster, f"--id={number}", f"--token={token}")
            self.assertEqual(set(re.findall(r"^series (\w+)", self.stderr, re.M)), {old, new})
        self.rejects("a new --token", self.cluster, "--id=1", "--token=t", "--series", old)
        self.assertNotEqual(self.restore_member(1, "--token=u", "--series", old)["cluster_id"], new)

    def test_the_cluster_id_depends_on_the_state_and_not_on_the_base(self):
        self.start("--backup-interval=1s", "--backup-keep=1000")
        for _ in range(2):
            self.call("kv/compaction", revision=self.put("k"))
            self.wait_for_new_backup()
        revision = self.put("k")
        until(lambda: any(f"-r{revision}." in name for name in self.segments()))
        self.kill(self.node)
        ids = set()
        self.assertNotEqual(*(self.restore_member(1, f"--to-revision={each}")["cluster_id"] for each in (revision - 1, revision)))
        for name in reversed(self.files()):
            ids.add(self.restore_member(1, f"--to-revision={revision}")["cluster_id"])
            self.save(name, b"corrupt")
        self.assertEqual(len(ids), 1)

    def test_cold_storage_blocks_only_what_needs_it(self):
        self.start()
        early, revision = (self.archived(self.put("k")) for _ in range(2))
        self.kill(self.node)
        bucket = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), ColdBucket))
        bucket.files = {name.replace("-m1.", member): self.load(name) for name in self.stored() for member in ("-m1.", "-m2.")}
        threading.Thread(target=bucket.serve_forever, args=[0.05]).start()
        self.addCleanup(bucket.shutdown)
        self.store = "s3://bucket"
        self.env = {name: value for name, value in self.env.items() if not name.startswith("AWS_")}
        self.env.update(HOME=self.dir, no_proxy="*", AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="secret",
                        AWS_ENDPOINT_URL=f"http://127.0.0.1:{bucket.server_port}")
        for member in ("-m1.", "-m2."):
            bucket.cold = {name for name in bucket.files if member in name}
            self.assertEqual((self.plan()["revision"], len(self.windows())), (revision, 1))
        bucket.cold = {name for name in bucket.files if f"-r{revision}." in name}
        self.rejects(f"error: .*InvalidObjectState.*--to-revision {early} ")
        self.assertEqual([window["to_revision"] for window in self.windows()], [early, early])
        self.env["TMPDIR"] = f"{self.dir}/missing"
        self.assertEqual([(each["to_revision"], each["verified"]) for each in self.windows()], [(early, False)] * 2)

    def test_a_retired_key_blocks_only_what_needs_it(self):
        old_key, new_key = self.create_key("old"), self.create_key("new")
        self.start(old_key)
        early = self.archived(self.put("k"))
        self.kill(self.node)
        for name in self.stored():
            (self.backups / name).rename(self.backups / re.sub(r"-m1\.\w+", "-m1.00000001", name))
        self.node = self.restart(self.node, new_key)
        until(lambda: len(self.windows()) == 2)
        revision = self.archived(self.put("k"))
        self.assertEqual(self.plan(new_key)["revision"], revision)
        self.assertEqual(self.plan(old_key, f"--to-revision={early}")["revision"], early)
        self.rejects("error: .* wrong backup key", old_key)
        self.rejects("error: .* pass its key with --backup-key-file")

    def test_a_retired_key_does_not_hide_a_lost_cluster_with_the_same_id(self):
        self.start(self.create_key("old"))
        self.archived(self.put("k"))
        self.kill(self.node)
        shutil.rmtree(self.path(self.node.socket).parent)
        lost, key = set(self.files()), self.create_key("new")
        next_second()
        self.node = self.restart(self.node, key, "--backup-interval=1s", "--backup-keep=1")
        self.wait_for_cluster_version(3, self.node)
        revision = [self.put("k") for _ in range(10)][-1]
        until(lambda: {f"-r{revision}." in name for name in set(self.files()) - lost} == {True})
        self.rejects("several clusters", key)

    def test_a_drill_does_not_stand_in_for_an_idle_cluster(self):
        self.start()
        revision = self.archived(self.put("k"))
        before = next_second()
        self.archived(self.put("k"))
        next_second()
        self.restore()
        self.node = self.restart(self.node, f"--backup-dir={self.store}", "--backup-archive-interval=1s")
        until(lambda: len(self.windows()) == 2)
        during = next_second()
        self.archived(self.put("k"))
        self.rejects("several clusters", "--to-time", iso(during))
        self.assertEqual(self.plan("--to-time", iso(before))["revision"], revision)

    def test_a_time_has_one_meaning_or_is_rejected(self):
        def resolve(text, *options, zone="UTC0", status=FAILED):
            self.ctl("restore", self.store, "--dry-run", "--to-time", text, *options, TZ=zone, status=status)
            self.assertNotIn("omit", self.stderr)
            return self.stderr

        self.save("metastore-0000000000000007-cli-00000001-20200101T000000Z-i5-r5.backup", b"x")
        now = int(time.time())
        # Whatever the time is, midnight has just passed at one of these offsets.
        for hours in range(-12, 15):
            past, future = (f"{iso(now + (hours + shift) * 3600)[11:-1]}{hours:+03}:00" for shift in (-2, 1))
            self.assertIn(f"target time: {iso(now - 7200)}", resolve(past, zone="JST-9"))
            self.assertIn("add the date", resolve(future, status=USAGE))
        for text in (iso(now - 60)[11:-1], iso(now - 60)[:-1]):
            self.assertIn(f"target time: {iso(now - 60)}", resolve(text))
            self.assertIn("local time or UTC", resolve(text, zone="EST5", status=USAGE))
        for text in ("2025-07-01", "2025-03-30T01:30", "2025-10-26T01:30"):
            self.assertIn("local time or UTC", resolve(text, zone="GMT0BST,M3.5.0/1,M10.5.0", status=USAGE))
        self.assertIn("target time: ", resolve("15m", zone="EST5"))
        self.assertRegex(resolve("15m", self.cluster, "--id=1", status=USAGE), r"pass --to-time \S+Z on all")

    def test_the_list_claims_what_a_restore_reaches(self):
        key = self.create_key("key")
        self.start(key)
        revisions = [self.archived(self.put("k")) for _ in range(2)]
        self.kill(self.node)
        for name in self.stored():
            data = self.load(name)
            for bad in b"", data[:-1], data[:-1] + bytes([data[-1] ^ 1]):
                self.save(name, bad)
                ends = [window["to_revision"] for window in self.windows(key)]
                self.assertIn(name, self.stderr)
                self.assertEqual(len(ends), name.endswith(".log"))
                for revision in revisions:
                    self.ctl("restore", self.store, key, "--dry-run", f"--to-revision={revision}",
                             status=0 if ends and revision <= ends[0] else FAILED)
            self.save(name, data)
        self.assertEqual([(each["to_revision"], each["verified"]) for each in self.windows(key) + self.windows()],
                         [(revisions[-1], True), (revisions[-1], False)])
        self.assertIn("(not verified)", self.ctl("backup", "list", self.store))
        self.assertIn("pass --backup-key-file", self.stderr)
        self.assertEqual(self.windows(self.create_key("wrong")), [])

    def test_the_list_does_not_trust_names(self):
        self.start()
        revisions = [self.archived(self.put("k")) for _ in range(3)]
        self.kill(self.node)
        (backup,), (gap, last) = self.files(), self.segments()[-2:]
        data = self.load(last)
        self.remove(last)
        for name in (re.sub(r"-r\d+", "-r99", last), re.sub(r"-\d{8}-", re.search(r"-\d{8}-", gap)[0], last)):
            self.save(name, data)
            self.assertEqual([window["to_revision"] for window in self.windows()], [revisions[1]])
            self.remove(name)
        self.save(backup.replace("-00000001-", "-00000002-"), b"x")
        self.assertEqual([each["unusable"] for each in self.json("backup", "list", self.store)[0]["backups"]],
                         [False, True])
        self.save(re.sub(r"-r\d+", "-r0", backup.replace("-00000001-", "-00000003-")), b"x")
        self.assertIn("No time or revision", self.ctl("backup", "list", self.store))
        self.rejects("lower revision")
