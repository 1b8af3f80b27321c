"""`metastorectl restore` and `check` with the files of real etcd servers (tests/data/etcd-files)."""
import base64
import hashlib
import json
import os
import pathlib
import shutil
import struct
import tarfile
import urllib.error
import urllib.request

from fixture import FAILED, NODE, TIMEOUT_S, USAGE, Case, free_ports, needs_etcd

DATA = pathlib.Path(__file__).resolve().parent.parent / "data" / "etcd-files"
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
EVERYTHING = {"key": "AA==", "range_end": "AA=="}
DATABASE = "stopped/member/snap/db"
PAGE_BYTES = 4096


def encode(text):
    return base64.b64encode(text.encode()).decode()


def comparable(response):
    """Removes the fields that differ between servers."""
    kept = {name: value for name, value in response.items() if name not in ("header", "TTL")}
    return kept | {"keys": sorted(response.get("keys", []))}


class Database(bytearray):
    """A bbolt file that a test corrupts. See storaged/etcd/bolt_format.h."""

    def number(self, at):
        return struct.unpack_from("<Q", self, at)[0]

    def items(self, leaf):
        """Maps each key of the leaf page at an offset to the offset of its value."""
        found = {}
        for at in range(leaf + 16, leaf + 16 + 16 * struct.unpack_from("<H", self, leaf + 10)[0], 16):
            position, key_bytes = struct.unpack_from("<II", self, at + 4)
            found[bytes(self[at + position:at + position + key_bytes])] = at + position + key_bytes
        return found

    def bucket(self, name):
        """Returns the offset of a bucket's root page."""
        meta = max(0, PAGE_BYTES, key=lambda at: self.number(at + 64))
        header = self.items(self.number(meta + 32) * PAGE_BYTES)[name]
        return self.number(header) * PAGE_BYTES or header + 16

    def patched(self, at, layout, *values):
        copy = Database(self)
        struct.pack_into(layout, copy, at, *values)
        return copy


class EtcdFiles(Case):
    def unpack(self, version):
        self.source = pathlib.Path(self.dir, version)
        with tarfile.open(DATA / f"{version}.tar.xz") as archive:
            for member in filter(tarfile.TarInfo.isfile, archive):
                (self.source / member.name).parent.mkdir(parents=True, exist_ok=True)
                (self.source / member.name).write_bytes(archive.extractfile(member).read())
        self.recorded = json.loads((self.source / "responses.json").read_text())
        self.revision = int(self.recorded["calls"][0][2]["header"]["revision"])

    def files(self):
        return {path: path.stat().st_mtime_ns for path in self.source.rglob("*")}

    def restore(self, *args):
        """Restores into the directory `data`, and returns the command's report."""
        shutil.rmtree(f"{self.dir}/data", ignore_errors=True)
        return self.json("restore", "--data-dir=data", *args)[0]

    def serve(self, source, *restore_options, storage="memory"):
        port, peer_port = free_ports(2)
        options = (f"--cluster=http://127.0.0.1:{peer_port}", f"--storage={storage}")
        before = self.files()
        self.restore(self.source / source, *options, *restore_options)
        self.assertEqual(self.files(), before)
        self.start_node(port, "data/1", "--data-dir=data", *options, "--history=0")
        self.url, self.token = f"http://127.0.0.1:{port}", None

    def post(self, path, body):
        headers = {"Authorization": self.token} if self.token else {}
        return OPENER.open(urllib.request.Request(f"{self.url}/v3/{path}", json.dumps(body).encode(), headers),
                           timeout=TIMEOUT_S)

    def call(self, path, **body):
        with self.post(path, body) as response:
            return json.load(response)

    def assert_call_fails(self, text, path, **body):
        with self.assertRaises(urllib.error.HTTPError) as caught:
            self.call(path, **body)
        with caught.exception as response:
            self.assertIn(text, response.read().decode())

    def log_in(self, name):
        self.token = self.call("auth/authenticate", name=name, password=f"{name}-password")["token"]

    def assert_rejected(self, source, *texts, options=()):
        self.ctl("restore", "--data-dir=new/data", source, *options, status=FAILED)
        self.assertFalse(list(pathlib.Path(self.dir).glob("new")) + list(pathlib.Path(self.dir).glob(".*")))
        restore_output = self.stderr
        check_output = self.ctl("check", source, *options, status=FAILED) + self.stderr
        for text in texts:
            self.assertIn(text, restore_output)
            self.assertIn(text, check_output)

    def assert_continues_like_etcd(self):
        compact_revision = self.recorded["compact_revision"]
        self.assert_call_fails("user name is empty", "kv/range", **EVERYTHING)
        self.assert_call_fails("etcdserver", "auth/authenticate", name="certificate", password="")
        self.log_in("alice")
        self.assertEqual(self.call("kv/range", key=encode("/many/002"))["count"], "1")
        self.assert_call_fails("permission denied", "kv/put", key=encode("/many/002"))
        self.log_in("root")
        for path, request, response in self.recorded["calls"]:
            self.assertEqual(comparable(self.call(path, **request)), comparable(response), request)
        self.assert_call_fails("compacted", "kv/range", revision=compact_revision - 1, **EVERYTHING)
        with self.post("watch", {"create_request": {"key": encode("/gone"), "start_revision": compact_revision}}) as watch:
            watch.readline()
            self.assertEqual(json.loads(watch.readline())["result"]["events"][0]["kv"]["value"], encode("2"))

        self.assertEqual(int(self.call("lease/revoke", ID=7)["header"]["revision"]), self.revision + 1)
        self.call("kv/compaction", revision=self.revision + 1, physical=True)
        self.assertEqual(self.call("kv/range", **EVERYTHING)["kvs"],
                         [kv for kv in self.recorded["calls"][0][2]["kvs"] if kv.get("lease") != "7"])

    def test_the_flags_of_etcdutl(self):
        self.unpack("3.5")
        snapshot, bump = self.source / "snapshot.db", 10**15
        snapshot.write_bytes(snapshot.read_bytes()[:-32] + bytes(32))
        self.ctl("restore", snapshot, "--data-dir=data", "--skip-hash-check=false", status=FAILED)
        self.assertIn("SHA-256 checksum mismatch", self.stderr)
        for alone in "--mark-compacted", f"--bump-revision={bump}":
            self.ctl("restore", snapshot, "--data-dir=data", alone, status=USAGE)

        port, peer_port = free_ports(2)
        peer, self.url, self.token = f"http://127.0.0.1:{peer_port}", f"http://127.0.0.1:{port}", None
        member = ["--name=m", f"--initial-cluster=m={peer}", f"--initial-advertise-peer-urls={peer}", "--wal-dir=logs"]
        report = self.ctl("restore", snapshot, *member, "--initial-cluster-token=t", "--skip-hash-check=true",
                          "--bump-revision", str(bump), "--mark-compacted", "--initial-memory-map-size=0", "-w", "json")
        self.assertEqual(json.loads(report)["dir"], f"{os.path.realpath(self.dir)}/m.etcd/member")
        self.assertTrue(list(pathlib.Path(self.dir).glob("logs/*/*.wal")))

        os.symlink(NODE, f"{self.dir}/etcd")
        self.env["METASTORE_MEMORY_DIR"] = self.dir
        self.start_server(f"{self.dir}/etcd", *member, f"--listen-peer-urls={peer}", f"--listen-client-urls={self.url}",
                          f"--advertise-client-urls={self.url}")
        self.log_in("root")
        response = self.call("kv/range", **EVERYTHING)
        self.assertEqual(response["kvs"], self.recorded["calls"][0][2]["kvs"])
        self.assertGreaterEqual(int(response["header"]["revision"]), self.revision + bump)
        self.assert_call_fails("compacted", "kv/range", revision=self.revision, **EVERYTHING)

    def test_snapshot_of_3_4_continues_at_its_revision(self):
        self.unpack("3.4")
        self.serve("snapshot.db", "--keep-revision")
        self.assert_continues_like_etcd()

    def test_data_directory_of_3_5_continues_at_its_revision(self):
        self.unpack("3.5")
        self.serve("stopped", "--keep-revision", storage="memory" if os.environ.get("ROCKSDB") == "0" else "rocksdb")
        self.assert_continues_like_etcd()

    def test_revision_is_raised_by_default(self):
        self.unpack("3.5")
        self.serve("snapshot.db")
        self.log_in("root")
        response = self.call("kv/range", **EVERYTHING)
        self.assertEqual(response["kvs"], self.recorded["calls"][0][2]["kvs"])
        self.assertGreater(int(response["header"]["revision"]), self.revision + 10**9)
        self.assert_call_fails("compacted", "kv/range", revision=self.revision, **EVERYTHING)

    def test_native_backup_can_keep_its_revision(self):
        self.source = pathlib.Path(self.dir, "backups")
        self.source.mkdir()
        node, = self.start_cluster(1)
        for value in "old", "new":
            self.ctl("put", "/a", value)
        self.ctl("-S", node.socket, "backup", self.source / "backup")
        self.serve("backup", "--keep-revision")
        response = self.call("kv/range", key=encode("/a"), revision=2)
        self.assertEqual((response["header"]["revision"], response["kvs"][0]["value"]), ("3", encode("old")))

    def test_all_forms_of_a_source_give_the_same_cluster(self):
        pair = "--cluster=http://127.0.0.1:1,http://127.0.0.1:2"  # A single member gets a random cluster ID.
        for version in "3.4", "3.5":
            self.unpack(version)
            reports = []
            for source in "stopped", "stopped/member", DATABASE:
                self.restore(self.source / source)
                self.assertEqual(self.stderr, "")
                reports.append(self.restore(self.source / source, pair) | {"source": None})
            self.assertEqual(reports, reports[:1] * 3)
            self.assertEqual(reports[0]["revision"], self.revision)
            self.assertIn("4 leases, 3 users, 2 roles, authentication enabled\nvalid",
                          self.ctl("check", self.source / "snapshot.db"))
        self.assertNotEqual(self.restore(self.source / "stopped", pair, "--keep-revision")["cluster_id"],
                            reports[0]["cluster_id"])
        self.assertEqual(self.restore(self.source / "earlier.db", self.source / "stopped")["revision"], self.revision)
        self.ctl("restore", "--data-dir=new", "--keep-revision", "--min-revision=5", self.source / "stopped", status=USAGE)

    def test_database_behind_its_wal_is_rejected(self):
        for version in "3.4", "3.5":
            self.unpack(version)
            shutil.copy(self.source / "earlier.db", self.source / DATABASE)
            for source in "crashed", "crashed/member/snap/db", "stopped":
                self.assert_rejected(self.source / source, "may lack acknowledged writes", "start etcd again")
        wal, = (self.source / "unusual/member/wal").iterdir()
        wal.write_bytes(wal.read_bytes().replace(b"/b", b"/c"))
        self.assert_rejected(self.source / "unusual", f"{wal.name} is corrupt at byte")
        shutil.rmtree(self.source / "crashed/member/wal")
        for source in "crashed", "crashed/member/snap/db":
            self.assert_rejected(self.source / source, "has no WAL", "--etcd-wal-dir")
        self.restore(shutil.copy(self.source / "crashed/member/snap/db", self.dir))
        self.assertIn("may lack acknowledged writes", self.stderr)

    def test_wal_in_another_directory_is_checked(self):
        self.unpack("3.5")
        for member in "crashed", "stopped":
            (self.source / member / "member/wal").rename(f"{self.dir}/{member}-wal")
        crashed = self.source / "crashed/member/snap/db"
        self.assert_rejected(crashed, "start etcd again", options=["--etcd-wal-dir=crashed-wal"])
        self.assert_rejected(crashed, "missing has no WAL", options=["--etcd-wal-dir=missing"])
        database = self.source / DATABASE
        for source in database, shutil.copy(database, self.dir):
            self.assertEqual(self.restore(source, "--etcd-wal-dir=stopped-wal")["revision"], self.revision)
            self.assertEqual(self.stderr, "")
        self.ctl("restore", "--data-dir=new", "--etcd-wal-dir=stopped-wal", database, crashed, status=USAGE)
        database.write_bytes(database.read_bytes().replace(b"8e9e05c52164694d", b"8e9e05c52164694e"))
        self.assert_rejected(database, "not in this cluster", options=["--etcd-wal-dir=stopped-wal"])

    @needs_etcd
    def test_running_member_is_rejected(self):
        self.start_etcd()
        self.assert_rejected("default.etcd", "etcd is still running")

    def test_data_that_is_not_converted_is_reported(self):
        self.unpack("3.4")
        self.assertEqual(self.restore(self.source / "unusual")["keys"], 1)
        self.assertIn("v2 API", self.stderr)
        self.assertIn("history before revision 4 is not converted", self.stderr)
        (self.source / "stopped/member/snap/01-02.snap").write_bytes(b" " * 65530 + b'{"Path":"/1/old"}')
        self.assertIn("v2 API", self.ctl("check", self.source / "stopped"))

    def test_unfinished_compaction_takes_effect(self):
        """etcdutl adds an empty change at the new revision, and only schedules the compaction."""
        self.unpack("3.5")
        self.serve("bumped", "--keep-revision")
        self.log_in("root")
        response = self.call("kv/range", **EVERYTHING)
        self.assertEqual(response["kvs"], self.recorded["calls"][0][2]["kvs"])
        self.assertEqual(int(response["header"]["revision"]), self.revision + 1000)
        self.assert_call_fails("compacted", "kv/range", revision=self.revision + 999, **EVERYTHING)

    def test_invalid_files_are_rejected(self):
        self.unpack("3.5")
        snapshot = Database((self.source / "snapshot.db").read_bytes())
        data = Database(snapshot[:-32])
        branch = data.bucket(b"key")
        leaf = data.number(branch + 24) * PAGE_BYTES
        first_change, second_change, *_ = data.items(leaf).values()
        path = pathlib.Path(self.dir, "invalid.db")
        for text, content in (
                ("truncated", snapshot[:-1]),
                ("truncated", snapshot[:-32 - PAGE_BYTES * 20]),
                ("truncated", snapshot[:PAGE_BYTES * 3 + 32]),
                ("truncated", snapshot[:100]),
                ("SHA-256 checksum mismatch", snapshot.patched(leaf + 2000, "<Q", 12345)),
                ("meta page at byte 0", data.patched(16, "<I", 0)),
                ("meta page at byte 4096", data.patched(PAGE_BYTES + 64, "<Q", 12345)),
                ("cycle", data.patched(branch + 24, "<Q", branch // PAGE_BYTES)),
                ("not a data page", data.patched(branch + 24, "<Q", 1 << 60)),
                ("beyond the end", data.patched(leaf + 12, "<I", 0xffffffff)),
                ("impossible number of elements", data.patched(leaf + 10, "<H", 0xffff)),
                ("impossible offset", data.patched(leaf + 20, "<I", 0xfffffff0)),
                ("impossible offset", data.patched(leaf + 28, "<I", 0xffffffff)),
                ("out of order", data.patched(second_change - 17, ">Q", 1)),
                ("is malformed", data.patched(first_change, "<B", 0xff))):
            path.write_bytes(content)
            self.assert_rejected(path, text, "save a new snapshot")

    def test_storage_version_is_checked(self):
        self.unpack("3.5")
        data = Database((self.source / "snapshot.db").read_bytes()[:-32])
        path = pathlib.Path(self.dir, "version.db")

        def write(version):
            """Replaces the last item of the bucket `meta`, and the item before it, with the storage version."""
            meta = data.bucket(b"meta")
            names = list(data.items(meta))
            element = meta + 16 * (len(names) - 1)
            content = data.patched(meta + 10, "<H", len(names) - 1).patched(element + 8, "<II", 14, len(version))
            content = content.patched(data.items(meta)[names[-2]] - len(names[-2]), "19s", b"storageVersion" + version)
            path.write_bytes(content + hashlib.sha256(content).digest())

        write(b"3.7.0")
        self.ctl("check", path)
        write(b"3.8.0")
        self.assert_rejected(path, "storage version 3.8 is newer than 3.7", "later release of metastore")
