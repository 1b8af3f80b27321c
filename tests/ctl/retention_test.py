"""Tests of early history compaction: when it happens, whom it spares, and how it is reported."""
import json
import os
import signal
import time

from fixture import STORAGES, ApiCase, b64, suspend, until

VALUE_BYTES = 200_000


class Retention(ApiCase):
    def start(self, *options):
        self.node, = self.start_cluster(1, "--request-timeout=60s", *options)
        self.wait_for_cluster_version(3, self.node.socket)

    def put(self, key, login=None):
        return int(self.call("kv/put", login, key=b64(key), value=b64("x" * VALUE_BYTES))["header"]["revision"])

    def history(self):
        return self.status()["node"]["history"]

    def test_a_large_delete_stays_in_the_history(self):
        for limit in "--memory-limit=8M", "--quota-backend-bytes=8M":
            self.start(limit)
            began = int(time.time())
            for number in range(28):
                revision = self.put(f"/app/{number}")
            self.call("kv/deleterange", key=b64("/app/"), range_end=b64("/app0"))
            self.put("/other")
            history = until(lambda: (h := self.history())["size_bytes"] and h["start_seconds"] and h)
            self.assertGreater(history["limit_bytes"], history["size_bytes"])
            self.assertTrue(began <= history["start_seconds"] <= time.time(), history)
            self.assertEqual(self.call("kv/range", key=b64("/app/0"), revision=revision)["count"], "1")
            self.assertRegex(self.ctl("status"), r"\nhistory +since revision 1, \S+ ago; 5.3MiB of \S+\n")

    def test_the_tombstones_of_small_keys_do_not_compact_their_delete(self):
        self.start("--quota-backend-bytes=1000000")
        for batch in range(55):
            self.call("kv/txn", success=[{"request_put": {"key": b64(f"/app/{batch}/{n}"), "value": b64("x" * 20)}}
                                         for n in range(100)])
        self.call("kv/deleterange", key=b64("/app/"), range_end=b64("/app0"))
        history = until(lambda: (h := self.history())["size_bytes"] and h)
        self.assertGreater(history["limit_bytes"], history["size_bytes"])
        self.assertEqual(self.call("kv/range", key=b64("/app/0/0"), revision=2)["count"], "1")

    def test_an_early_compaction_names_its_prefix_only_to_those_who_may_read_it(self):
        self.start("--memory-limit=16M", "--password-hash=bcrypt", "--bcrypt-cost=4")
        while not self.history()["early_compaction_seconds"]:
            self.put("/noisy/key")
        event, = until(lambda: self.call("admin/events", kinds=["history"]).get("events"))
        self.assertEqual((event["cause"], event["severity"]), ("engine", "warning"))
        log = os.pread(self.node.log.fileno(), 1 << 24, 0).decode()
        self.assertIn("compacting history early", log)
        self.assertNotIn("noisy", json.dumps(event) + log)
        self.assertGreater(self.metric("metastore_history_forced_compactions_total"), 0)
        self.assertRegex(self.ctl("status"), r"compacted early \S+ ago, after writes below /noisy/\n")
        self.assertGreater(self.history()["size_bytes"], 6 << 20)
        self.enable()
        self.call("auth/user/add", "root:root-secret", name="alice", password="secret")
        for login, prefix in ("root:root-secret", "/noisy/"), ("alice:secret", None):
            self.assertEqual(self.call("admin/status", login)["node"]["history"].get("early_compaction_prefix"), prefix)

    def compact_behind_a_paused_apid(self, storage):
        writer, watcher = self.start_cluster(2, "--liveness-deadline=60s", "--election-timeout=1000", *storage)
        self.node = watcher
        watch = self.open("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("/quiet")}}))
        self.assertTrue(json.loads(watch.readline())["result"]["created"])
        self.put("/noisy")
        suspend(apid := self.worker(watcher, "apid"))
        self.node = writer
        self.put("/noisy")
        self.put("/noisy")
        self.call("kv/compaction", revision=(revision := self.put("/noisy")))
        index = self.status()["node"]["applied"]
        until(lambda: self.local_status(watcher)["node"]["revision"] == revision)
        until(lambda: self.local_status(watcher)["node"]["commit"] >= index)
        os.kill(apid, signal.SIGCONT)
        self.call("kv/put", key=b64("/quiet"))
        self.assertEqual(len(json.loads(watch.readline())["result"].get("events", [])), 1)
        self.assertEqual(self.local_status(watcher)["node"]["history"]["first_revision"], revision)

    def test_a_compaction_waits_for_the_watches_of_a_paused_apid(self):
        for storage in STORAGES:
            self.compact_behind_a_paused_apid(storage)

    def test_a_hold_stops_expiry_and_tells_what_fits(self):
        self.start("--history=1", "--history-retention=0", "--memory-limit=16M")
        held = self.put("/key")
        hold = self.call("admin/hold", revision=held)
        self.assertEqual(hold["seconds"], "900")
        self.assertTrue(2 << 20 < int(hold["spare_bytes"]) <= 8 << 20, hold)
        for _ in range(int(hold["spare_bytes"]) // (VALUE_BYTES + 60) - 1):
            self.put("/key")
        until(lambda: self.history()["first_revision"] == held)
        self.assertIsNone(self.history()["early_compaction_seconds"])
        while self.history()["first_revision"] == held:
            self.put("/key")
        self.assertIn("compacted", self.call("admin/hold", status=400, revision=held)["message"])
