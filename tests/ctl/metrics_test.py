"""Tests of the metrics that etcd's alerts and dashboard use."""
import os
import re
import shutil
import signal
import socket
import tempfile

from fixture import ApiCase, b64, until

TYPES = {
    "gauge": """etcd_server_has_leader etcd_server_is_leader etcd_server_proposals_committed_total
        etcd_server_proposals_applied_total etcd_server_proposals_pending etcd_server_quota_backend_bytes
        etcd_server_version etcd_cluster_version etcd_mvcc_db_total_size_in_bytes
        etcd_mvcc_db_total_size_in_use_in_bytes etcd_debugging_mvcc_watcher_total
        etcd_debugging_mvcc_slow_watcher_total process_resident_memory_bytes process_open_fds process_max_fds""",
    "counter": """etcd_server_leader_changes_seen_total etcd_server_proposals_failed_total
        etcd_network_peer_sent_failures_total etcd_network_peer_sent_bytes_total
        etcd_network_peer_received_bytes_total etcd_network_client_grpc_sent_bytes_total
        etcd_network_client_grpc_received_bytes_total grpc_server_started_total grpc_server_handled_total""",
    "histogram": """etcd_disk_wal_fsync_duration_seconds etcd_disk_backend_commit_duration_seconds
        etcd_network_peer_round_trip_time_seconds grpc_server_handling_seconds""",
}
PUT = dict(grpc_service="etcdserverpb.KV", grpc_method="Put", grpc_type="unary")
WATCH = dict(grpc_service="etcdserverpb.Watch", grpc_type="bidi_stream")


class Metrics(ApiCase):
    def series(self, name, **wanted):
        """Returns the labels and the value of each matching series."""
        lines = re.findall(rf"^{name}({{.*}})? (\S+)$", self.send("GET", "/metrics").decode(), re.M)
        found = [(dict(re.findall(r'(\w+)="(.*?)"', labels)), float(value)) for labels, value in lines]
        return [(labels, value) for labels, value in found if wanted.items() <= labels.items()]

    def sum(self, name, **wanted):
        found = self.series(name, **wanted)
        self.assertTrue(found, f"no series {name} {wanted}")
        return sum(value for _, value in found)

    def bounds(self, name, **wanted):
        return [float(labels["le"]) for labels, _ in self.series(name + "_bucket", **wanted)][:-1]

    def restart_workers(self, prefix):
        def workers():
            return {worker["pid"] for worker in self.status()["workers"] if worker["name"].startswith(prefix)}

        old = workers()
        for pid in old:
            os.kill(pid, signal.SIGKILL)
        until(lambda: not old & workers())

    def watch(self):
        stream = self.open("POST", "/v3/watch", '{"create_request": {"key": "aw=="}}')
        self.assertIn(b"created", stream.readline())
        return stream

    def test_calls_are_counted_across_workers_and_restarts(self):
        self.node, = self.start_cluster(1, "--api-workers=3", "--request-timeout=60s")
        for _ in range(20):
            self.call("kv/put", key=b64("/k"), value=b64("x" * 300))
        self.call("kv/put", status=404, key=b64("/k"), lease=1)
        self.call("kv/range", key=b64("/k"))
        text = self.send("GET", "/metrics").decode()
        for kind, names in TYPES.items():
            for name in names.split():
                self.assertIn(f"# TYPE {name} {kind}\n", text)
        self.assertEqual(self.bounds("etcd_disk_wal_fsync_duration_seconds"), [0.001 * 2**i for i in range(14)])
        self.assertEqual(self.bounds("grpc_server_handling_seconds", **PUT),
                         [.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10])
        self.assertIn(self.sum("etcd_network_client_grpc_received_bytes_total"), range(20 * 400, 20 * 500))
        self.assertGreater(self.sum("etcd_network_client_grpc_sent_bytes_total"), 400)
        self.assertLess(self.sum("process_open_fds"), self.sum("process_max_fds"))
        self.assertLess(self.sum("etcd_mvcc_db_total_size_in_bytes"), self.sum("etcd_server_quota_backend_bytes"))

        streams = [self.watch() for _ in range(5)]
        until(lambda: self.sum("etcd_debugging_mvcc_watcher_total") == 5)
        with socket.socket(fileno=os.dup(streams[0].fileno())) as first:
            first.shutdown(socket.SHUT_RDWR)
        until(lambda: self.sum("grpc_server_handled_total", grpc_code="Canceled", **WATCH) == 1)
        self.restart_workers("apid")
        until(lambda: self.sum("grpc_server_handled_total", grpc_code="Unavailable", **WATCH) == 4)
        until(lambda: self.sum("etcd_debugging_mvcc_watcher_total") == 0)
        self.assertEqual(self.sum("grpc_server_started_total", **WATCH), 5)
        self.assertEqual(self.sum("grpc_server_started_total", **PUT), 21)
        self.assertEqual(self.sum("grpc_server_handled_total", grpc_code="OK", **PUT), 20)
        self.assertEqual(self.sum("grpc_server_handled_total", grpc_code="NotFound", **PUT), 1)
        self.assertEqual(self.sum("grpc_server_handling_seconds_count", **PUT), 21)
        self.assertEqual(self.sum("etcd_server_proposals_failed_total"), 0)
        self.assertEqual(self.sum("etcd_server_proposals_pending"), 0)

    def test_build_disk_space_and_cpu_time(self):
        log_dir = self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm"))
        self.node, = self.start_cluster(1, f"--wal-dir={log_dir}")
        (build, _), = self.series("metastore_build_info")
        self.assertIn(f"{build['version']} (commit {build['commit']},", self.ctl("--version"))
        for name, path in (("data", self.dir), ("log", log_dir)):
            size = self.sum("metastore_disk_size_bytes", dir=name)
            self.assertEqual(size, shutil.disk_usage(path).total)
            self.assertTrue(0 < self.sum("metastore_disk_free_bytes", dir=name) < size)
        until(lambda: self.sum("process_cpu_seconds_total") > 0)
        before = self.sum("process_cpu_seconds_total")
        self.restart_workers("storaged")
        until(lambda: self.sum("process_cpu_seconds_total") > before)

    def test_each_peer_has_its_own_series(self):
        self.node, other = self.start_cluster(2, "--election-timeout=500")
        self.ctl("-e", self.node.url, "put", "/k", "x" * 100000)
        until(lambda: self.sum("etcd_network_peer_round_trip_time_seconds_count", To="2") > 0)
        self.assertEqual(self.bounds("etcd_network_peer_round_trip_time_seconds"), [0.0001 * 2**i for i in range(16)])
        until(lambda: self.sum("etcd_network_peer_sent_bytes_total", To="2") > 100000)
        until(lambda: self.sum("etcd_network_peer_received_bytes_total", From="2") > 0)
        self.restart_workers("raftd")
        self.assertGreater(self.sum("etcd_network_peer_sent_bytes_total", To="2"), 100000)
        self.assertGreater(self.sum("etcd_server_leader_changes_seen_total"), 0)

        self.kill(other)
        failures = self.sum("etcd_network_peer_sent_failures_total", To="2")
        until(lambda: self.sum("etcd_network_peer_sent_failures_total", To="2") > failures)
        until(lambda: self.sum("etcd_server_has_leader") == 0)
        failures = self.sum("etcd_server_proposals_failed_total")
        writer = self.connect()
        writer.request("PUT", "/k", "1")
        until(lambda: self.sum("etcd_server_proposals_pending") == 1 or
              self.sum("etcd_server_proposals_failed_total") > failures)
        writer.close()
        until(lambda: self.sum("etcd_server_proposals_failed_total") == failures + 1)
        until(lambda: self.sum("etcd_server_proposals_pending") == 0)
