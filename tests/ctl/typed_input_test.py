"""Tests that options, files and standard input are read as people type and save them."""
from pathlib import Path

from fixture import FAILED, NODE, USAGE, NodeCase, free_ports

BOM = "\ufeff"


class TypedInput(NodeCase):
    def test_seconds_take_units(self):
        for text, seconds in ("90", 90), (" 1h30m", 5400), ("2 days", 172800):
            self.assertEqual(self.json("lease", "grant", text, "--timeout=1m")[0]["ttl"], seconds)
        self.ctl("put", "/a", "b", "--ttl=1500ms", status=USAGE)
        self.assertIn("whole seconds", self.stderr)

    def test_lists_switches_and_choices(self):
        self.ctl("put", "/a/b", "c", METASTORE_ENDPOINTS=f" {self.node.url} ,\n {self.node.url},\r")
        self.assertEqual(self.ctl("list", "/a", "--count=True", "--output=RAW"), "1\n")
        self.assertEqual(self.ctl("list", "/a", "--count=false", "--output=raw"), "/a/b\n")
        self.ctl("list", "/a", "--endpoints", " , ", status=USAGE)

    def test_transaction(self):
        self.ctl("txn", stdin=f'{BOM}if version /a = 0 # new\r\n \r\nthen put /a #1  # first\rthen put #b "c #d" \n')
        self.assertEqual((self.raw("get", "/a"), self.raw("get", "#b")), ("#1", "c #d"))
        self.ctl("txn", stdin="then del /a\n".encode("utf-16"), status=USAGE)
        self.assertIn("UTF-16", self.stderr)

    def test_the_node_warns_about_settings_that_it_does_not_use(self):
        Path(self.dir, "node.ini").write_text("history = 1\nhistory = 2\nport = none\n")
        self.execute(NODE, "--config=node.ini", status=USAGE)
        self.assertRegex(self.stderr, "warn .* option=history .* line=2")
        self.execute(NODE, "--id=2", status=USAGE, metastore_data_dir="x")
        self.assertRegex(self.stderr, "warn .* name=metastore_data_dir")

    def test_a_certificate_in_utf16_is_rejected_by_name(self):
        Path(self.dir, "a.pem").write_text("-----BEGIN CERTIFICATE-----\n", "utf-16")
        port, peer_port = free_ports(2)
        self.execute(*self.node_command(f"--port={port}", f"--cluster=http://127.0.0.1:{peer_port}", "--tls-cert=a.pem",
                                        "--tls-key=a.pem"), status=FAILED)
        self.assertIn("UTF-16", self.stderr)
