"""Tests that a reload and a restart agree about a changed configuration file."""
import pathlib

from fixture import FAILED, STORAGES, Case, free_ports


class Reload(Case):
    def configure(self, *lines):
        pathlib.Path(self.dir, "node.ini").write_text("".join(f"{line}\n" for line in lines))

    def reload(self, node, **options):
        return self.ctl("reload", "-S", node.socket, **options)

    def test_a_reload_fails_with_the_error_of_the_start(self):
        self.configure()
        node, = self.start_cluster(1, "--config=node.ini")
        data = pathlib.Path(self.dir, node.socket).parent
        cases = {f"wal-dir = {data}/wal/below": "must not be below",
                 "wal-dir = node.ini/wal": "Not a directory",
                 "tls-cert = missing.pem\ntls-key = missing.key": "missing.pem",
                 "audit-log = missing/audit": "missing",
                 "log-file = stderr,missing/log": "missing",
                 "admin-socket = missing/socket": "missing",
                 "user = missing": "does not exist",
                 "cluster-key-file = missing.key": "missing.key"}
        if len(STORAGES) > 1:
            cases |= {"storage = rocksdb": "member replace", "raft-log = rocksdb": "member replace"}
        for lines, text in cases.items():
            self.configure(lines)
            self.reload(node, status=FAILED)
            self.assertRegex(self.stderr, f"a restart would fail: .*{text}")
        self.assertEqual(node.stop(), 0)
        for lines, text in cases.items():
            self.configure(lines)
            self.execute(*node.args, status=FAILED)
            self.assertIn(text, self.stderr)

    def test_a_restart_that_a_reload_accepts_succeeds(self):
        self.configure()
        node, = self.start_cluster(1, "--config=node.ini")
        self.configure("wal-dir = new/wal", "auto-tls = true")
        self.assertIn("only after a restart: wal-dir, auto-tls", self.reload(node))
        self.assertFalse(pathlib.Path(self.dir, "new").exists())
        self.reload(self.restart(node))

    def test_a_member_cannot_leave_its_data_behind(self):
        ports = free_ports(4)
        peers = "--cluster=" + ",".join(f"http://127.0.0.1:{port}" for port in ports[2:])
        self.configure("data-dir = old")
        self.start_node(ports[1], "other/2", "--id=2", peers, "--data-dir=other")
        node = self.start_node(ports[0], "old/1", peers, "--config=node.ini")
        self.ctl("put", "k", "v", "-e", node.url)
        self.configure("data-dir = new")
        self.reload(node, status=FAILED)
        self.assertRegex(self.stderr, "does not hold this member's data.*member replace")
        self.configure("node-dir = other/2")
        self.reload(node, status=FAILED)
        self.assertIn("belongs to --id 2", self.stderr)
