"""Tests of export, import, and live migration from another store."""
import os
import signal
import subprocess

from fixture import CTL, FAILED, TIMEOUT_S, NodeCase, as_export, needs_etcd, suspend


class Copies(NodeCase):
    def fill(self, url):
        self.ctl("-e", url, "import", stdin=as_export((f"/k/{n}", str(n)) for n in range(300)))
        self.ctl("-e", url, "put", os.fsdecode(b"/\xff"), "--ttl=600", stdin="\0\n")

    def test_an_export_can_be_imported(self):
        self.fill(self.node.url)
        self.execute("sh", "-c", '"$0" export >file', CTL)
        self.start_cluster(1)
        self.assertEqual(self.ctl("import", "file"), "imported 301\n")
        self.assertEqual(self.content(), self.content("-e", self.node.url))

    def test_an_export_that_was_cut_short_changes_nothing(self):
        self.assertEqual(self.ctl("import", stdin=self.ctl("export")), "imported 0\n")
        self.ctl("import", stdin=as_export([("a", "1"), ("b", "2"), ("c", "3")]))
        export = self.ctl("export")
        lines = export.splitlines(keepends=True)
        self.ctl("del", "--prefix", "a")
        before = self.ctl("export")
        for size in (0, 1, *(len("".join(lines[:count])) + extra for count in (1, 2) for extra in (-2, -1, 0, 1)),
                     len(export) - 1):
            with open(f"{self.dir}/file", "w") as file:
                file.write(export[:size])
            for source in ("file", "-"):
                self.ctl("import", source, stdin=export[:size], status=FAILED)
                self.assertIn("nothing was imported", self.stderr)
        self.ctl("import", stdin=lines[0] + export, status=FAILED)
        self.assertIn("it has 1 keys instead of 3", self.stderr)
        self.assertEqual(self.ctl("export"), before)
        self.assertEqual(self.ctl("import", "--unchecked", stdin=lines[0]), "imported 1\n")
        self.assertEqual(self.ctl("import", stdin=export + export), "imported 6\n")

    def test_import_keeps_the_last_value_of_a_key_and_reports_invalid_lines(self):
        self.ctl("import", stdin=as_export([("k", "1"), ("k", "2")]).strip())
        self.assertEqual(self.raw("get", "k"), "2")
        for invalid in ['{"key":"k","val', "[]", '{"key":"k"}', '{"key":"","value":""}', '{"key":"k","value":1}',
                      '{"key_base64":"!","value":""}', '{"key":"k","value":"","lease":"1f"}']:
            self.ctl("import", stdin="\n" + invalid, status=FAILED)
            self.assertIn("line 2", self.stderr)
        self.ctl("import", "nowhere", status=FAILED)

    def test_the_first_wrong_line_ends_an_import_from_an_endless_pipe(self):
        for command in ["import"], ["tenant", "import"]:
            for part in b"not JSON\n", b'{"key":"k"},', b"\0":
                with subprocess.Popen([CTL, *command], stdin=subprocess.PIPE, stderr=subprocess.PIPE, env=self.env,
                                      cwd=self.dir, bufsize=0) as process:
                    with self.assertRaises(BrokenPipeError):
                        for _ in range(100):
                            process.stdin.write(part * 10000)
                    self.assertIn(b"line 1", process.stderr.read())
                self.assertEqual(process.returncode, FAILED)

    def test_a_large_pipe_with_quotes_in_its_values_is_imported(self):
        value = '\\"{,' * 100000
        self.ctl("import", stdin=as_export([(f"k{number}", value) for number in range(30)]))
        self.assertEqual({row["value"] for row in self.json("list")}, {value})

    def test_large_listing_is_consistent_at_one_revision(self):
        keys = [f"/{n:06}" for n in range(100_000)]
        with open(f"{self.dir}/file", "w") as file:
            file.write(as_export((key, "") for key in keys))
        self.assertRegex(self.on_terminal("import", file.name), r"importing, \d+ keys")
        listing = self.spawn(CTL, "list", "-oraw")
        first = listing.line()
        self.ctl("del", keys[-1])
        self.assertTrue([first, *listing.communicate(timeout=TIMEOUT_S)[0].decode().split()] == keys)

    @needs_etcd
    def test_live_migration_from_etcd_with_authentication(self):
        etcd = self.start_etcd()
        self.fill(etcd)
        for line in ["user add root:secret", "auth enable"]:
            self.execute("etcdctl", "--endpoints", etcd, *line.split())
        self.ctl("import", "--from", etcd, "--from-user=root:invalid", status=FAILED)
        mirror = self.spawn(CTL, "import", "--from", etcd, METASTORE_FROM_USER="root:secret")
        self.assertTrue(any(line.startswith("state following, revision 5") for line in iter(mirror.line, "")))
        source = ("-e", etcd, "--user=root:secret")
        self.ctl(*source, "del", "/k/", "--prefix")
        self.ctl(*source, "txn", stdin="then put /a 1\nthen put /b 2")
        self.ctl(*source, "put", "/c", "c" * 9000, "--ttl=500")

        suspend(mirror.pid)
        self.ctl(*source, "put", "/last", "")
        mirror.terminate()
        mirror.send_signal(signal.SIGCONT)
        self.assertEqual(mirror.status(), 0)
        self.assertIn(b"state verified, revision 9", mirror.stdout.read())
        self.assertEqual(self.json("--user=root:secret", "list"), self.json(*source, "list"))
