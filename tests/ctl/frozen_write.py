"""Lets a program write a set of data for frozen_test.py. See tests/data/frozen/README.md.

Usage: MS_BINARY=metastore MS_CTL=metastorectl frozen_write.py DIRECTORY [NAME...]

The program may be of any release. What it has no option for is left out. NAME selects a method
write_NAME of Writer. Files that DIRECTORY already holds are never replaced.
"""
import base64
import ctypes
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.parse

from fixture import CTL, NODE, b64, isolate, suspend, until
from frozen_fixture import PASSWORDS, Client, FrozenCase, log_of, shorten

# The test's nodes also dial the recorded peer URLs, so these are addresses on which nothing else listens.
PEERS = [f"http://127.61.0.{number}:29021" for number in range(1, 6)]
MOVED_PEER = "http://127.61.0.99:29021"
LONG_TTL_S = 1_000_000
BACKENDS = {f"{storage}+{log}": {"storage": storage, "raft-log": log}
            for storage in ("memory", "rocksdb") for log in ("wal", "rocksdb")}
# For each feature, an option that was introduced together with it.
V3, USERS, ETCD_FLAGS, IMPORT = "watch-progress-notify-interval", "auth-token-ttl", "node-dir", "auth-token-ttl"
ENCRYPTION, ARCHIVE = "backup-key-file", "backup-archive-interval"
TENANTS_CLUSTER_VERSION = 4


def attempt(*command):
    """Runs a command that may fail."""
    return subprocess.run(command, capture_output=True, text=True, check=False)


@functools.cache
def options():
    helps = (attempt(NODE, flag).stdout for flag in ("--help", "--help-all"))
    return set(re.findall(r"^  --([a-z-]+)", "".join(helps), re.MULTILINE))


def supported(settings):
    return {name: value for name, value in settings.items() if name in options() | {"etcd"}}


def needs(option):
    return unittest.skipUnless(option in options(), f"the program has no --{option}")


def text(size):
    """Returns a value of `size` bytes that compresses well, and in which a shifted part would show."""
    return "".join(f"{number:0100d}" for number in range(size // 100))


def without_tenants(dump):
    """Returns what a file in etcd's format keeps of a dump."""
    def others(fields):
        return {name: value for name, value in fields.items() if not name.startswith("tenant")}

    return dump | {"auth": dump["auth"] and others(dump["auth"]),
                   "leases": {lease: others(fields) for lease, fields in dump["leases"].items()}}


class RestClient(Client):
    """For a program that has only the REST API, which cannot read the history. It lists the keys after each write."""

    def __init__(self, node):
        super().__init__(node)
        self.listings = {}

    def write(self, method, key, value=None, **headers):
        status, body = self.send(method, urllib.parse.quote(os.fsencode(key)), value, **headers)
        assert status == 204, body
        pairs = []
        for item in json.loads(self.send("GET", "/?prefix=true")[1]):
            pair = {name: str(item[name]) for name in ("create_revision", "mod_revision", "version", "value")}
            pair["key"] = item.get("key_base64") or b64(item["key"])
            pairs.append(shorten({name: value for name, value in pair.items() if value}))
        revision = str(max(map(int, self.listings), default=1) + 1)
        written = next((pair for pair in pairs if pair["key"] == b64(key)), None)
        assert written["mod_revision"] == revision if method == "PUT" else not written
        event = {"kv": written} if written else {"type": "DELETE", "kv": {"key": b64(key), "mod_revision": revision}}
        self.listings[revision] = event, pairs

    def compacted(self):
        return int(re.search(rb"\nmetastore_store_compact_revision (\d+)", self.send("GET", "/metrics")[1])[1])

    def data(self):
        compacted = self.compacted()
        kept = {at: listing for at, listing in self.listings.items() if int(at) >= compacted}
        return {"revision": max(map(int, kept)), "compact_revision": compacted,
                "events": [event for event, _ in kept.values()], "keys": {at: keys for at, (_, keys) in kept.items()},
                "leases": {}, "auth": None}


class Store:
    """One node with its client, and the workloads that fill it."""

    def __init__(self, case, settings, data="data", peers=PEERS[:1]):
        self.case, self.data, self.peers = case, data, peers
        self.settings = supported({"id": 1, "zone": "east", "leader-priority": 7} | settings)
        self.client, self.has_users = None, False

    def launch(self, **more):
        defaults = {"snapshot-catch-up-entries": 0, "max-learners": 2, "state-check-interval": "1s",
                    "password-hash": "bcrypt", "bcrypt-cost": 4}
        given = supported(defaults | {name.replace("_", "-"): value for name, value in more.items()})
        self.node = self.case.launch(given | self.settings, self.peers, self.data)
        return self

    def connect(self):
        earlier, self.client = self.client, self.case.connect(self.node, Client if V3 in options() else RestClient)
        if isinstance(earlier, RestClient):
            self.client.listings = earlier.listings
        if version := self.case.latest_cluster_version():
            self.case.wait_for_cluster_version(version, self.node)
        if self.has_users:
            self.client.log_in()
        return self

    def start(self, **more):
        return self.launch(**more).connect()

    def stop(self):
        self.client.close()
        self.case.assertEqual(self.node.stop(), 0)

    def kill(self):
        """Kills all processes of the node, and lets none of them react to the death of another."""
        workers = [worker["pid"] for worker in self.case.local_status(self.node)["workers"]]
        for pid in self.node.pid, *workers:
            suspend(pid)
        for pid in workers:
            os.kill(pid, signal.SIGKILL)
        self.case.kill(self.node)

    def admin(self, *args):
        return self.case.admin(self.node, *args)

    def dump(self):
        return self.client.data() | {"members": self.case.members(self.node)}

    def touch(self):
        """Writes one key, and returns the revision. A workload ends so, because a dump needs an event there."""
        if V3 in options():
            return self.client.put("/counter", f"after {self.client.revision()}")
        self.client.write("PUT", "/counter", f"after {len(self.client.listings)} writes")
        return len(self.client.listings) + 1

    def write_keys(self, prefix):
        """Writes through the REST API, whose commands are those of the first release."""
        def write(method, key, value=None, **headers):
            if V3 not in options():
                return self.client.write(method, key, value, **headers)
            status, body = self.client.send(method, urllib.parse.quote(os.fsencode(key)), value, **headers)
            return self.case.assertEqual(status, 204, body)

        write("PUT", f"{prefix}/again", "first life", **{"If-None-Match": "*"})
        write("PUT", f"{prefix}/large", text(1500))  # RocksDB separates values of 1 KiB or more
        write("PUT", f"{prefix}/empty", "")
        write("PUT", f"{prefix}/\udcff\0é", b"\0\xff\n")
        write("DELETE", f"{prefix}/again")
        write("PUT", f"{prefix}/large", text(40_000), **{"If-Match": "*"})
        write("PUT", f"{prefix}/again", "second life")
        self.touch()

    def write_transactions(self, prefix):
        call = self.client.call
        puts = [{"request_put": {"key": b64(f"{prefix}/txn/{name}"), "value": b64(name)}} for name in "cab"]
        absent = [{"key": b64(f"{prefix}/txn/a"), "target": "VERSION", "version": 0}]
        delete = {"request_delete_range": {"key": b64(f"{prefix}/txn/b"), "range_end": b64(f"{prefix}/txn0")}}
        for succeeds in True, False:
            response = call("kv/txn", compare=absent, success=puts, failure=[delete])
            self.case.assertEqual(response.get("succeeded", False), succeeds)

    def write_leases(self, prefix):
        call, put = self.client.call, self.client.put
        kept, unused, revoked = (call("lease/grant", TTL=LONG_TTL_S + extra_s)["ID"] for extra_s in range(3))
        for key, lease in ("one", kept), ("two", kept), ("moved", unused), ("revoked", revoked):
            put(f"{prefix}/lease/{key}", key, lease=lease)
        put(f"{prefix}/lease/moved", "", lease=kept, ignore_value=True)
        call("lease/keepalive", ID=kept)
        call("lease/revoke", ID=revoked)
        expired = call("lease/grant", TTL=2)["ID"]
        put(f"{prefix}/lease/expired", "expired", lease=expired)
        until(lambda: {"ID": expired} not in call("lease/leases")["leases"], "a lease to expire")

    def write_users(self, user):
        call, role = self.client.call, f"{user}-role"
        call("auth/user/add", name=user, password="replaced")
        call("auth/user/changepw", name=user, password=PASSWORDS[user])
        for name in role, "deleted":
            call("auth/role/add", name=name)
            call("auth/user/grant", user=user, role=name)
        call("auth/role/delete", role="deleted")
        call("auth/user/add", name="deleted", options={"no_password": True})
        call("auth/user/delete", name="deleted")
        for kind, key, end in ("READ", "/counter", ""), ("READWRITE", f"/{user}/", f"/{user}0"), ("WRITE", "/x", ""):
            call("auth/role/grant", name=role, perm={"permType": kind, "key": b64(key), "range_end": b64(end)})
        call("auth/role/revoke", role=role, key=b64("/x"))
        if user == "root":
            call("auth/role/add", name="root")
            call("auth/user/grant", user="root", role="root")
            call("auth/enable")
            self.has_users = True
            self.client.log_in()

    def tenant(self, *args):
        return self.case.ctl("-e", self.node.url, f"--user=root:{PASSWORDS['root']}", "tenant", *args)

    def write_tenants(self, user):
        """Adds a tenant that owns a lease, one that is suspended, and one that has moved in."""
        name, moved = f"{user}-tenant", f"{user}-moved"
        # A node with tenants would otherwise write this key after a compaction, at an unpredictable revision.
        self.client.put("compact_rev_key", str(1 << 62))
        self.tenant("defaults", "--auto", "--quota=3MiB", f"--keys={1000 + len(user)}")
        self.client.call("auth/user/add", name=name, password=PASSWORDS[name])
        self.tenant("add", name, f"--tenant-user={name}")
        self.tenant("set", name, "--quota=40KiB", "--leases=7")
        self.client.log_in(name)
        self.client.put(f"/{name}/leased", name, lease=self.client.call("lease/grant", TTL=LONG_TTL_S)["ID"])
        self.client.log_in()

        self.tenant("add", moved)
        self.client.put(f"/{moved}/key", text(1500))
        export = self.case.root / "tenant.export"
        export.write_text(self.tenant("export", moved, "--suspend"))
        self.tenant("remove", moved, "--delete-keys")
        self.tenant("import", export)

        self.tenant("add", f"{user}-suspended")
        self.tenant("suspend", f"{user}-suspended")

    def write_data(self, user):
        """Uses each kind of write once. The first call must be for root, and a second one for app."""
        if USERS in options():
            self.write_users(user)
        self.write_keys(f"/{user}")
        if V3 in options():
            self.write_transactions(f"/{user}")
            self.write_leases(f"/{user}")
            if (self.case.latest_cluster_version() or 0) >= TENANTS_CLUSTER_VERSION:
                self.write_tenants(user)
            self.touch()

    def compact(self, revision):
        if V3 in options():
            self.client.call("kv/compaction", revision=revision)

    def add_learner(self, number, **settings):
        self.admin("member", "add", number, PEERS[number - 1], "--learner")
        return Store(self.case, {"id": number, "zone": "west", "leader-priority": 0} | settings, "others",
                     PEERS[:number]).start(join=True)

    def promote(self, number):
        """Waits until the learner has caught up, which early releases leave to the operator."""
        command = [CTL, "-S", self.node.socket, "member", "promote", str(number)]
        until(lambda: attempt(*command).returncode == 0, "a promotion")

    def promote_and_remove(self, learner):
        self.promote(learner.settings["id"])
        self.admin("member", "remove", learner.settings["id"])
        self.case.assertEqual(learner.node.status(), 0)

    def fill(self, **more):
        """Starts the node. Writes data and changes the members, both before and after a snapshot.

        The history reaches back beyond the snapshot. Member 3 remains as a learner that is not running.
        """
        changes_members = "etcd" not in self.settings
        self.start(**({} if V3 in options() else {"history": 4}))
        self.write_data("root")
        if V3 not in options():
            until(self.client.compacted, "an automatic compaction")
        self.compact(3)
        if changes_members:
            self.promote_and_remove(self.add_learner(2))
            self.add_learner(3).stop()
            learner = self.add_learner(4)
        self.stop()

        self.start(history=0, password_hash="argon2id", **more)
        self.touch()
        self.admin("snapshot")
        self.compact(6)
        if changes_members:
            self.promote_and_remove(learner)
            self.admin("member", "add", 5, PEERS[4], "--learner")
            self.admin("member", "remove", 5)
            self.admin("member", "update", 3, MOVED_PEER)
        self.write_data("app")
        return self


class Writer(FrozenCase):
    """Each method named write_* writes some cases."""

    output = None

    def save(self, name, content, **description):
        """Packs the file or directory `content` as "data", and its description as case.json."""
        target = self.output / f"{name}.tar.xz"
        if target.exists():
            return
        packed = pathlib.Path(tempfile.mkdtemp(dir=self.dir))
        self.execute("cp", "-a", "--sparse=always", content, packed / "data")
        (packed / "case.json").write_text(json.dumps(description, indent=1) + "\n")
        self.execute("tar", "-C", packed, "-cJf", "case.tar.xz", "--format=gnu", "--sort=name", "--mtime=@0",
                     "--owner=0", "--group=0", "--numeric-owner", "--sparse", "--hole-detection=raw", "case.json",
                     "data", XZ_OPT="-6e -T1")
        shutil.move(self.root / "case.tar.xz", target)

    def kill_and_save(self, name, store):
        dump = store.dump()
        store.kill()
        self.save(name, store.data, nodes=[store.settings], killed=True, dump=dump)

    def save_backend(self, backend):
        store = Store(self, BACKENDS[backend]).fill()
        self.kill_and_save(f"{backend}-killed", store)
        store.start(history=0).touch()
        dump = store.dump()
        store.stop()
        self.save(f"{backend}-stopped", store.data, nodes=[store.settings], killed=False, dump=dump)

    def write_memory_wal(self):
        self.save_backend("memory+wal")

    def write_memory_rocksdb(self):
        self.save_backend("memory+rocksdb")

    def write_rocksdb_wal(self):
        self.save_backend("rocksdb+wal")

    def write_rocksdb_rocksdb(self):
        self.save_backend("rocksdb+rocksdb")

    @needs(ETCD_FLAGS)
    def write_etcd_layout(self):
        self.kill_and_save("etcd-layout", Store(self, {"etcd": True}).fill())

    def write_cluster(self):
        """Three voters. The third got its state from the leader, as a checkpoint if the program can send one."""
        first = Store(self, BACKENDS["rocksdb+wal"], peers=PEERS[:2]).launch(snapshot_count=10)
        second = Store(self, {"id": 2, "leader-priority": 1} | BACKENDS["memory+wal"], peers=PEERS[:2])
        second.start(snapshot_count=10)
        first.connect()
        first.admin("member", "add", 3, PEERS[2], "--learner")
        added_index = self.local_status(first.node)["node"]["last_index"]
        first.write_data("root")
        first.compact(6)
        until(lambda: first.touch() and self.local_status(first.node)["node"]["first_index"] > added_index,
              "a compaction of the log", pause_s=0.5)
        for store in second, first:  # a running leader also has the compacted entries in memory
            store.stop()
            store.start(snapshot_count=10)
        if self.local_status(first.node)["node"]["leader"] != 1:
            first.admin("leader", "transfer", 1)
        third = Store(self, {"id": 3, "zone": "west", "leader-priority": 0} | BACKENDS["rocksdb+rocksdb"],
                      peers=PEERS[:3]).start(join=True)
        first.promote(3)
        self.assertGreater(self.local_status(third.node)["node"]["first_index"], added_index)
        first.write_data("app")
        dump, stores = first.dump(), (third, second, first)
        for store in stores:
            store.kill()
        self.save("cluster", "data", nodes=[store.settings for store in reversed(stores)], killed=True, dump=dump)

    def write_backup(self):
        """Backups of the memory engine, and a directory that the program restores."""
        store = Store(self, BACKENDS["memory+wal"]).fill()
        store.admin("backup", self.root / "backup")
        self.save("backup", "backup", dump=store.client.data())
        if V3 in options():
            pieces = store.client.send("POST", "/v3/maintenance/snapshot", "{}")[1].splitlines()
            blobs = (base64.b64decode(json.loads(piece)["result"]["blob"]) for piece in pieces)
            (self.root / "saved").write_bytes(b"".join(blobs))
            self.save("snapshot-save", "saved", dump=without_tenants(store.client.data()))
        store.stop()

        self.ctl("restore", "backup", "--data-dir=restored", f"--cluster={PEERS[0]}")
        store.data = "restored"
        store.start(history=0).write_keys("/restored")
        self.kill_and_save("restored", store)

    def write_rocksdb_backup(self):
        store = Store(self, BACKENDS["rocksdb+wal"]).fill()
        key = [f"--backup-key-file={self.key_file}"] if ENCRYPTION in options() else []
        store.admin("backup", self.root / "backup", *key)
        self.save("backup-of-rocksdb", "backup", encrypted=bool(key), dump=store.client.data())

    def write_local_backup(self):
        """A backup without a quorum, whose last write is in the log but is not known to be committed."""
        stores = [Store(self, {"id": number, "leader-priority": 1}, peers=PEERS[:2]).launch(election_timeout=5000)
                  for number in (1, 2)]
        for store in stores:
            store.connect()
        follower, leader = sorted(stores, key=lambda store: self.local_status(store.node)["node"]["state"] == "leader")
        leader.write_data("root")
        leader.write_data("app")
        dump = leader.client.data()
        follower.kill()
        leader.client.connection.request("PUT", "/unconfirmed", "in the log", leader.client.headers)
        until(lambda: any(b"in the log" in path.read_bytes()
                          for path in self.root.glob(f"data/{leader.settings['id']}/wal/*.wal")), "the write")
        leader.admin("backup", self.root / "backup", "--local")
        leader.kill()

        # Early releases leave such a write out.
        self.ctl("restore", "backup", "--data-dir=restored", f"--cluster={PEERS[0]}")
        restored = Store(self, {}, "restored")
        restored.has_users = leader.has_users
        is_kept = restored.start().client.send("GET", "/unconfirmed") == (200, b"in the log")
        self.save("backup-local", "backup", points={}, dump=dump,
                  unconfirmed={b64("/unconfirmed"): b64("in the log")} if is_kept else {})

    def save_backup_directory(self, name, encrypted):
        key = {"backup_key_file": self.key_file} if encrypted else {}
        store = Store(self, BACKENDS["memory+wal"])
        directory = self.root / "backups"
        directory.mkdir()
        if ARCHIVE not in options():
            store.fill().stop()
            store.start(history=0, backup_dir=directory, **key)
            until(lambda: list(directory.glob("**/metastore-*")), "a scheduled backup")
            dump, points = store.client.data(), {}
        else:
            def archived():
                plan = attempt(CTL, "--json", "restore", directory, "--dry-run",
                               *(f"--backup-key-file={path}" for path in key.values()))
                return plan.returncode == 0 and json.loads(plan.stdout)["revision"]

            store.fill(backup_dir=directory, backup_archive_interval="1s", **key)
            until(archived, "a scheduled backup")
            middle, second = store.touch(), int(time.time()) + 2
            until(lambda: time.time() > second + 0.1)
            store.write_keys("/archived")
            dump = store.client.data()
            until(lambda: archived() == dump["revision"], "the archive")
            points = {time.strftime("--to-time=%Y-%m-%dT%H:%M:%SZ", time.gmtime(second)): middle,
                      f"--to-revision={middle + 3}": middle + 3}
        store.stop()
        self.save(name, directory, encrypted=encrypted, points=points, dump=dump)

    @needs("backup-dir")
    def write_backup_directory(self):
        self.save_backup_directory("backup-dir", encrypted=False)

    @needs(ENCRYPTION)
    def write_encrypted_backup_directory(self):
        self.save_backup_directory("backup-dir-encrypted", encrypted=True)

    @needs(IMPORT)
    def write_imported(self):
        """A node whose log holds a live migration from another cluster."""
        source = Store(self, {}, "source", PEERS[4:]).start()
        source.write_data("root")
        source.write_data("app")
        target = Store(self, BACKENDS["memory+wal"]).start()
        copy = self.spawn(CTL, "-e", target.node.url, f"--user=root:{PASSWORDS['root']}", "import",
                          f"--from={source.node.url}", f"--from-user=root:{PASSWORDS['root']}")

        def wait_for(revision):
            while f"revision {revision}" not in (line := copy.line()) or "copying" in line:
                self.assertTrue(line, log_of(copy))

        wait_for(source.client.revision())
        source.write_keys("/followed")
        wait_for(source.client.revision())
        copy.send_signal(signal.SIGINT)
        self.assertEqual(copy.status(), 0, log_of(copy))
        target.client.log_in()
        target.touch()
        self.kill_and_save("imported", target)


def hide_machine(boot_id):
    """Gives this process a network, a host name and a boot ID of its own, because the files record them."""
    new_host_names = 0x4000000
    isolate()
    if ctypes.CDLL(None, use_errno=True).unshare(new_host_names) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a namespace for the host name")
    socket.sethostname("localhost")
    boot_id.write("00000000-0000-4000-8000-000000000001\n")
    boot_id.flush()
    subprocess.run(["mount", "--bind", boot_id.name, "/proc/sys/kernel/random/boot_id"], check=True)


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    Writer.output = pathlib.Path(sys.argv[1]).resolve()
    tempfile.tempdir = "/tmp"
    with tempfile.NamedTemporaryFile("w") as boot_id:
        try:
            hide_machine(boot_id)
        except unittest.SkipTest as reason:
            sys.exit(f"cannot write a set: it {reason}")
        Writer.output.mkdir(exist_ok=True)
        names = [f"write_{name}" for name in sys.argv[2:]]
        names = names or [name for name in dir(Writer) if name.startswith("write_")]
        result = unittest.TextTestRunner(verbosity=2).run(unittest.TestSuite(map(Writer, names)))
    sys.exit(not result.wasSuccessful())


if __name__ == "__main__":
    main()
