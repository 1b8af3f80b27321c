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


class Passwords(NodeCase):
    def setUp(self):
        super().setUp()
        self.ctl("user", "add", "root", stdin=f"{BOM}secret\r\n")
        self.ctl("auth", "enable")

    def log_in(self, saved, *command, status=0):
        self.ctl("--user=root", "--password-file=-", *command or ["user", "list"], stdin=saved, status=status)

    def test_a_file_logs_in_however_it_was_saved(self):
        self.ctl("--user=root:secret", "user", "list")
        for saved in "secret", f"{BOM}secret\r\n", " secret\t\n":
            self.log_in(saved)
        self.log_in(f"{BOM}wrong\n", status=FAILED)
        self.log_in("secret\n".encode("utf-16"), status=USAGE)
        self.assertIn("UTF-16", self.stderr)

    def test_a_stored_password_keeps_its_byte_order_mark_or_spaces(self):
        current = "secret"
        for stored in f"{BOM}old", " old ":
            self.ctl(f"--user=root:{current}", "user", "passwd", "root", f"--new-user-password={stored}")
            self.log_in(f"{stored}\n")
            self.log_in(f"{stored}\n", "auth", "ensure", "-S", self.node.socket)
            self.ctl(f"--user=root:{stored}", "user", "list")
            current = stored

    def test_a_new_password_with_spaces_around_it_is_ambiguous(self):
        self.ctl("--user=root:secret", "user", "add", "a", stdin="two words \n", status=USAGE)
        self.assertIn("white space", self.stderr)
        self.ctl("--user=root:secret", "user", "add", "a", stdin="two words\n")
        for enabled in "enable", "disable":
            self.ctl("--user=root:secret", "auth", enabled)
            self.ctl("auth", "ensure", "--user=root", "--password-file=-", "-S", self.node.socket, stdin="new \r\n",
                     status=USAGE)
            self.assertIn("white space", self.stderr)
