"""Tests that metastorectl reads options and standard input as people type and save them."""
from fixture import USAGE, NodeCase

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
