"""Tests of --quota-backend-bytes, of etcd's compaction modes, and of --password-hash."""
import os
import signal
import unittest

from fixture import ApiCase, b64, until

QUOTA = 65536
EMPTY_BYTES, LEASE_BYTES = 4096, 64  # See storaged/space/quota.c.
VALUE = b64("x" * 8000)
EXCEEDED = "etcdserver: mvcc: database space exceeded"
UNLIMITED = 2**63 - 1
PATIENT = ("--request-timeout=60s", "--election-timeout=1000")


class Quota(ApiCase):
    def start(self, *options):
        self.node, = self.start_cluster(1, f"--quota-backend-bytes={QUOTA}", *PATIENT, *options)

    def size(self):
        return int(self.call("maintenance/status")["dbSize"])

    def alarms(self, login=None):
        return self.call("maintenance/alarm", login, action="GET").get("alarms", [])

    def rejected(self, path, login=None, **fields):
        self.assertEqual(self.call(path, login, status=429, **fields)["message"], EXCEEDED)

    def restart_storaged(self):
        old = self.worker(self.node, "storaged")
        os.kill(old, signal.SIGKILL)
        until(lambda: self.worker(self.node, "storaged") != old)

    def fill_and_recover(self, *options):
        self.start("--api-workers=2", *options)
        lease = self.call("lease/grant", TTL=3600)["ID"]
        empty = EMPTY_BYTES + LEASE_BYTES
        for _ in range(7):
            self.call("kv/put", key=b64("/k"), value=VALUE)
        until(lambda: self.size() == empty + 7 * (2 + 8000 + 56))
        self.assertEqual(self.alarms(), [])
        self.rejected("kv/put", key=b64("/k"), value=VALUE)
        status = self.call("maintenance/status")
        alarm = {"memberID": status["header"]["member_id"], "alarm": "NOSPACE"}
        self.assertEqual(self.alarms(), [alarm])
        self.assertEqual((status["dbSizeInUse"], status["dbSizeQuota"]), (status["dbSize"], str(QUOTA)))

        self.restart_storaged()
        self.rejected("kv/put", key=b64("/small"))
        self.rejected("kv/txn", failure=[{"request_put": {"key": b64("/small")}}])
        self.rejected("lease/grant", TTL=10)
        self.send("PUT", "/small", "1", status=507)
        self.assertEqual(self.size(), int(status["dbSize"]))
        self.send("GET", "/health", status=503)
        for path in "/health?exclude=NOSPACE", "/livez", "/readyz", "/k":
            self.send("GET", path)
        self.call("lease/keepalive", ID=lease)
        self.call("kv/txn", success=[{"request_delete_range": {"key": b64("/none")}}])

        self.call("maintenance/alarm", action="DEACTIVATE", **alarm)
        self.send("PUT", "/k", "x" * 8000, status=507)
        self.assertEqual(self.alarms(), [alarm])
        self.call("kv/compaction", revision=status["header"]["revision"])
        self.call("maintenance/defragment")
        self.rejected("kv/put", key=b64("/small"))
        self.assertEqual(self.size(), empty + 2 + 8000 + 56)
        self.call("maintenance/alarm", action="DEACTIVATE", **alarm)

        # Replaying the log passes through the state that was full, which must not raise the alarm.
        self.restart_storaged()
        self.call("kv/put", key=b64("/k"), value=VALUE)
        self.assertEqual(self.alarms(), [])

    def test_the_alarm_stays_until_it_is_disarmed(self):
        self.fill_and_recover()

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "built without RocksDB")
    def test_the_size_is_the_same_with_rocksdb(self):
        self.fill_and_recover("--storage=rocksdb")

    def test_a_member_raises_the_alarm_for_a_put_through_another_member(self):
        self.node, _ = self.start_cluster(2, *PATIENT, each=[[], [f"--quota-backend-bytes={QUOTA}"]])
        self.ctl("put", "/k", "x" * QUOTA, METASTORE_ENDPOINTS=self.node.url)
        until(self.alarms)
        self.assertEqual(self.alarms(), [{"memberID": "2", "alarm": "NOSPACE"}])
        self.rejected("kv/put", key=b64("/small"))

    def test_only_a_permitted_write_raises_the_alarm(self):
        self.start("--password-hash=bcrypt", "--bcrypt-cost=4")
        self.enable()
        root, alice, large = "root:root-secret", "alice:secret", b64("x" * QUOTA)
        self.call("auth/user/add", root, name="alice", password="secret")
        self.call("kv/put", alice, status=403, key=b64("/k"), value=large)
        self.assertEqual(self.alarms(root), [])
        self.call("auth/role/add", root, name="writer")
        self.call("auth/role/grant", root, name="writer", perm={"permType": "WRITE", "key": b64("/k")})
        self.call("auth/user/grant", root, user="alice", role="writer")
        self.rejected("kv/put", alice, key=b64("/k"), value=large)
        self.assertEqual(len(self.alarms(root)), 1)


class EtcdSettings(ApiCase):
    def test_periodic_compaction_reaches_the_current_revision(self):
        self.node, = self.start_cluster(1, "--history=1", "--history-retention=0", f"--history-max-bytes={UNLIMITED}")
        for _ in range(2):
            revision = self.call("kv/put", key=b64("/k"))["header"]["revision"]
        until(lambda: self.metric("etcd_debugging_mvcc_compact_revision") == int(revision))

    def test_new_passwords_use_bcrypt(self):
        self.node, = self.start_cluster(1, "--password-hash=bcrypt", "--bcrypt-cost=5")
        self.wait_until_users_are_supported()
        self.call("auth/user/add", name="long", password="x" * 72)
        self.assertIn("72 bytes", self.call("auth/user/add", status=400, name="longer", password="x" * 73)["message"])
        self.kill(self.node)  # grep fails if the node renames a temporary file during the search.
        hashes = self.execute("grep", "-rahoE", "-D", "skip", r"[$](2a[$]..|argon2id)[$]", os.path.dirname(self.node.socket))
        self.assertEqual(set(hashes.split()), {"$2a$05$"})
