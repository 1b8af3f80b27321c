"""Tests of a node with several API workers."""
import json
import os
import signal
import unittest

from fixture import STORAGES, ApiCase, b64, suspend, until

WORKERS = ("apid", "apid-1", "apid-2", "apid-3")


class ApiWorkers(ApiCase):
    def setUp(self):
        super().setUp()
        self.node, = self.start_cluster(1, f"--api-workers={len(WORKERS)}", "--liveness-deadline=1h",
                                        *STORAGES[-1])
        self.pids = [self.worker(self.node, name) for name in WORKERS]

    def start_watches(self, count):
        """Opens all connections at once, and then starts a watch on each."""
        connections = [self.connect() for _ in range(count)]
        for connection in connections:
            connection.connect()
        for connection in connections:
            connection.request("POST", "/v3/watch", f'{{"create_request": {{"key": "{b64("/k")}"}}}}')
        streams = [connection.getresponse() for connection in connections]
        for stream in streams:
            self.assertIn(b"created", stream.readline())
        return streams

    def serve_with(self, number):
        """Suspends all API workers except one."""
        for pid in self.pids:
            suspend(pid)
        os.kill(self.pids[number], signal.SIGCONT)

    def watches(self):
        return [worker.get("watches", 0) for worker in self.status()["workers"] if worker["name"] in WORKERS]

    @unittest.skipUnless(os.environ.get("MS_LONG"), "a worker on a busy machine gets fewer connections; set MS_LONG=1")
    def test_connections_spread_evenly(self):
        for total in (8, 40, 400):
            self.start_watches(total - sum(self.watches()))
            until(lambda: sum(self.watches()) == total)
            self.assertLessEqual(max(self.watches()) - min(self.watches()), 2 + total // 40, self.watches())

    def test_a_hung_worker_does_not_hold_up_new_connections(self):
        suspend(self.pids[1])
        streams = self.start_watches(40)
        self.call("kv/put", key=b64("/k"), value=b64("v"))
        for stream in streams:
            self.assertIn(b64("v").encode(), stream.readline())
        os.kill(self.pids[1], signal.SIGCONT)

    def test_a_watch_starts_after_the_writes_that_another_worker_acknowledged(self):
        self.serve_with(1)
        self.start_watches(1)
        connection = self.connect()
        connection.request("GET", "/livez")
        connection.getresponse().read()
        self.serve_with(0)
        for _ in range(5):
            revision = self.call("kv/put", key=b64("/k"), value=b64("v"))["header"]["revision"]
        connection.request("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("/k")}}))
        self.serve_with(1)
        self.assertEqual(json.loads(connection.getresponse().readline())["result"]["header"]["revision"], revision)

    def test_every_worker_reports_an_outage_once_and_still_issues_tokens(self):
        self.enable()
        self.call("auth/authenticate", name="root", password="root-secret")
        for number in range(len(WORKERS)):
            self.serve_with(number)
            self.call("kv/range", "root:root-secret", key=b64("/k"))  # brings the worker up to date
        suspend(self.worker(self.node, "raftd"))
        for number in range(len(WORKERS)):
            self.serve_with(number)
            until(lambda: self.metric(r'metastore_outage\{reason="hung"\}') == 1)
            self.assertIn("token", self.call("auth/authenticate", name="root", password="root-secret"))

    def test_a_reload_does_not_mistake_the_derived_default_for_a_change(self):
        self.node = self.restart(self.node, "--api-workers=0")
        self.assertNotIn("api-workers", self.admin("reload") + self.stderr)
