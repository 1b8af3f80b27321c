"""Whatever one API has stored can be written again, and a command that writes in steps checks its limits first."""
import json
import pathlib
import random

from fixture import FAILED, ApiCase, as_export, b64

LIMIT_BYTES, LONGEST_KEY = 1536 << 10, "/" + "k" * 8191


class Limits(ApiCase):
    login = None

    def start(self, *options):
        self.node, = self.start_cluster(1, *options)

    def revision(self):
        return int(self.call("maintenance/status", self.login)["header"]["revision"])

    def assert_unchanged(self, message, *args, **options):
        before = self.revision()
        self.ctl(*args, status=FAILED, **options)
        self.assertRegex(self.stderr, message)
        self.assertEqual(self.revision(), before)

    def undo(self, revision):
        self.ctl("undo", revision, "--confirm", self.raw("undo", revision, "--dry-run"))

    def test_every_api_has_the_same_limit_on_a_value(self):
        self.start()
        for value, rest, gateway in ("v" * LIMIT_BYTES, None, None), ("v" * (LIMIT_BYTES + 1), 413, 400):
            put = {"key": b64(LONGEST_KEY), "value": b64(value)}
            self.send("PUT", LONGEST_KEY, value, status=rest)
            self.send("PUT", LONGEST_KEY + "?ttl=600", value, status=rest)
            self.send("PATCH", "/", json.dumps({LONGEST_KEY[1:]: value}), status=rest)
            self.call("kv/put", status=gateway, **put)
            self.call("kv/txn", status=gateway, compare=[{"key": put["key"]}], failure=[{"request_put": put}])
            self.call("election/campaign", status=gateway, name=b64(str(len(value))), value=put["value"])
            self.ctl("put", LONGEST_KEY, stdin=value, status=FAILED if rest else 0)
        half = b64("v" * (LIMIT_BYTES // 2 + 10_000))
        self.call("kv/txn", status=400, success=[{"request_put": {"key": b64(key), "value": half}} for key in "ab"])

    def test_the_largest_keys_and_values_are_undone_imported_and_mirrored(self):
        for limit_bytes in LIMIT_BYTES, 1000:
            options = f"--max-request-bytes={limit_bytes}", "--max-txn-ops=3"
            self.start(*options)
            source, lease = self.node.url, self.call("lease/grant", TTL=600)["ID"]
            for key in *"abcd", LONGEST_KEY[1:]:
                self.send("PUT", f"/{key}?lease={lease}", b"v" * (limit_bytes if len(key) > 1 else 1000))
            export, content = self.ctl("export"), self.content()
            self.undo(self.call("kv/deleterange", key=b64("/"), range_end=b64("0"))["header"]["revision"])
            self.assertEqual(self.content(), content)
            for command, text in (["import"], export), (["import", "--from", source, "--once"], ""):
                self.start(*options)
                self.ctl(*command, stdin=text)
                self.assertEqual(self.content(), content)

    def test_import_names_the_line_that_exceeds_a_limit(self):
        self.start("--max-request-bytes=64K", "--quota-backend-bytes=1M")
        generator = random.Random(5)
        for message, bad in [("longer than 8192", {"key": "/bad" + LONGEST_KEY, "value": ""}),
                             ("max-request-bytes", {"key": "/bad", "value": "v" * 65537}),
                             ("ttl", {"key": "/bad", "value": "", "lease": "ab", "ttl": 9_000_000_001})]:
            lines = [{"key": f"/{number % 200}", "value": "v" * generator.randrange(100)} for number in range(400)]
            lines[0] = {"key": LONGEST_KEY, "value": "v" * 65536, "lease": "cd", "ttl": 600}
            lines.insert(at := generator.randrange(150, 400), bad)
            self.assert_unchanged(f"line {at + 1}: .* /bad.*{message}.*nothing was imported", "import",
                                  stdin="".join(json.dumps(line) + "\n" for line in lines))
        self.assertEqual(self.json("lease", "list"), [])

    def test_an_edited_export_is_checked_against_the_limits_too(self):
        self.start()
        header, edited = '{"export_keys": 1, "key": "/first", "value": ""}\n', pathlib.Path(self.dir, "edited")
        pairs = [(f"/{number}", "v") for number in range(300)]
        edited.write_text(header + as_export(pairs + [("/bad" + LONGEST_KEY, "v")]))
        self.assert_unchanged("line 302: .*nothing was imported", "import", "--unchecked", "edited")
        edited.write_text(header + as_export(pairs))
        self.assertEqual(self.ctl("import", "--unchecked", "edited"), "imported 301\n")

    def test_import_and_undo_stay_within_the_quota(self):
        self.start("--quota-backend-bytes=1M")
        pairs = [(f"/{number}", "v" * 2000) for number in range(600)]
        self.assert_unchanged(r"line 49\d: .* /49\d: .*quota", "import", stdin=as_export(pairs))
        self.ctl("import", stdin=as_export(pairs[:400]))
        deletion = self.call("kv/deleterange", key=b64("/"), range_end=b64("0"))["header"]["revision"]
        self.undo(deletion)
        self.assertEqual(len(self.content()), 400)
        self.assertNotIn("alarms", self.call("maintenance/alarm"))

    def test_import_counts_on_compaction_only_for_what_it_can_free(self):
        self.start("--memory-limit=32M")
        capacity_bytes = int(self.call("maintenance/status")["dbSizeQuota"])
        exports = [as_export((f"/{prefix}/{number}", "v" * 100_000) for number in range(capacity_bytes // 180_000))
                   for prefix in "ab"]
        self.ctl("import", stdin=exports[0])
        self.assert_unchanged("capacity", "import", stdin=exports[1])
        self.ctl("import", stdin=exports[0])

    def test_import_needs_only_the_permission_to_write_every_key(self):
        self.start()
        self.wait_until_users_are_supported()
        for line in "user add u:p", "role add r", "user grant-role u r", "role grant-permission r write /a/ --prefix":
            self.ctl(*line.split())
        self.enable()
        self.login = "root:root-secret"
        pairs = [(f"/a/{number}", "v") for number in range(300)]
        self.assert_unchanged("line 301: .* /b: .*permission denied", "--user=u:p", "import",
                              stdin=as_export(pairs + [("/b", "v")]))
        self.assertEqual(self.ctl("--user=u:p", "import", stdin=as_export(pairs)), "imported 300\n")

    def test_import_reads_a_file_however_it_was_saved(self):
        self.start()
        self.ctl("import", stdin=as_export([("/a", "1"), ("/b", " 2\r\n")]))
        export, content = self.ctl("export"), self.content()
        for end in "\n", "\r\n", "\r", " \r\n\t\r\n":
            self.ctl("del", "/", "--prefix")
            self.assertEqual(self.ctl("import", stdin=2 * ("\ufeff" + export.replace("\n", end))), "imported 4\n")
            self.assertEqual(self.content(), content)
            self.assert_unchanged("line 5:" if "\t" in end else "line 3:", "import", stdin=end * 2 + "{" + end)
        self.assert_unchanged("UTF-16", "import", stdin=export.encode("utf-16"))
