"""Tests of the key and lease commands against a single node."""
import os
import re

from fixture import COMPACTED, CONDITION, CTL, FAILED, NOT_FOUND, USAGE, NodeCase, as_export, b64


class Keys(NodeCase):
    def test_put_get_del(self):
        self.assertEqual(self.ctl("put", "/a", "one", "--if-absent"), "revision 2\n")
        self.ctl("put", "/a", "no", "--if-absent", status=CONDITION)
        self.assertEqual(self.raw("put", "/a", "--if-revision=2", "--", "-2"), "3")
        self.ctl("del", "/a", "--if-revision=2", status=CONDITION)
        self.assertEqual(self.ctl("get", "/a", "--revision=2"), "one\n")
        self.assertEqual(self.json("get", "/a"),
                         [{"key": "/a", "value": "-2", "create_revision": 2, "mod_revision": 3, "version": 2}])
        self.execute("sh", "-c", '"$0" get /a >/dev/full', CTL, status=FAILED)
        self.assertEqual(self.ctl("del", "/a"), "deleted 1, revision 4\n")
        self.ctl("del", "/a", status=NOT_FOUND)
        self.ctl("get", "/a", status=NOT_FOUND)
        self.ctl("get", "/a", "--revision=99", status=FAILED)

    def test_binary_data_round_trips_and_is_escaped_on_a_terminal(self):
        key, value = os.fsdecode(b"\xff\xff\x1b[2J<script>"), os.fsdecode(bytes(range(256)) * 4096)
        self.ctl("put", key, stdin=value)
        self.assertTrue(self.ctl("get", key, METASTORE_OUTPUT="raw") == value)
        self.assertIn("key_base64", self.json("list", key[:2], "--keys-only")[0])
        self.assertRegex(self.ctl("list"), r'"\\xff\\xff\\x1b\[2J<script>" +2  "\\x00.* \(1048576 bytes\)')
        self.ctl("put", key, stdin=value * 2, status=FAILED)
        self.ctl("put", "k" * 8193, "", status=FAILED)
        self.ctl("put", key, "", "--if-absent", status=CONDITION)
        self.assertIn(r"\xff\x1b[2J<script> already exists", self.stderr)
        self.ctl("put", "k", key)
        self.assertNotIn("\x1b", self.on_terminal("get", "k") + self.on_terminal("list", NO_COLOR="1"))
        self.assertIn("\x1b[1mKEY", self.on_terminal("list"))

    def test_list(self):
        self.ctl("import", stdin=as_export([("/a/1", "x y"), ("/a/größer", ""), ("/a0", "z")]))
        self.assertEqual(self.ctl("list", "/a/"), 'KEY        REVISION  VALUE\n'
                                                  '/a/1              2  "x y"\n'
                                                  '/a/größer         2  ""\n')
        self.assertEqual(self.raw("list", "--limit=1"), "/a/1")
        self.assertEqual(self.raw("del", "/a/", "--prefix"), "2")
        self.assertEqual(self.ctl("list", "/a/"), "")
        self.assertEqual(self.raw("list", "--count", "--revision=2"), "3")

    def test_columns_allow_for_wide_and_combining_characters(self):
        self.ctl("import", stdin=as_export([("e\u0301", ""), ("日本語", "")]))
        self.assertEqual(self.ctl("list", "--keys-only").splitlines(),
                         ["KEY     REVISION", "e\u0301" + " " * 14 + "2", "日本語" + " " * 9 + "2"])

    def test_pagination_works_with_keys_of_maximum_length(self):
        keys = [f"{n:08192}" for n in range(70)]
        self.ctl("import", stdin=as_export((key, "") for key in keys))
        self.assertTrue(self.raw("list").split() == keys)

    def test_list_returns_more_data_than_fits_in_one_response(self):
        self.ctl("import", stdin=as_export((f"{n:02}", "v" * 2**20) for n in range(17)))
        self.assertEqual(self.ctl("list").count("(1048576 bytes)"), 17)

    def test_txn(self):
        script = '# once\nif version /a = 0\nif lease /a = 0\nthen put /a "1 \\x00"\nthen put /b 2\n\nelse get /a'
        self.assertEqual(self.ctl("txn", stdin=script), "branch then, revision 2\n")
        self.assertEqual(self.json("txn", stdin=script, status=CONDITION)[1]["value_base64"], "MSAA")
        script = "if value /b != 3\nif mod /b > 1\nif create /b < 3\nthen del /a\nthen list /\nthen del-prefix /b"
        self.assertEqual(self.raw("txn", stdin=script), "then\n/b")
        for invalid in ["put /a 1", "then put /a", 'then get "a', "if mod /a = x", 'then del-prefix ""', "then"]:
            self.ctl("txn", stdin="then put /c 1\n" + invalid, status=USAGE)
            self.assertIn("line 2", self.stderr)
        self.assertEqual(self.ctl("list"), "")

    def test_history_shows_deletions_and_starts_at_the_compaction_revision(self):
        def without_times():
            return re.sub(r"(\S{19}Z|- {19})  ", "", self.ctl("history", "/a")).splitlines()

        for line in ["put /a 1", "put /a 2", "put /ab x", "del /a", "put /a 3"]:
            self.ctl(*line.split())
        expected = ["       2  put     /a  1", "       3  put     /a  2", "       5  delete  /a", "       6  put     /a  3"]
        self.assertEqual(without_times(), expected)
        for revision in (3, 4):
            self.compact(revision)
            self.assertEqual(without_times(), expected[1:])
        self.ctl("history", "/never", status=NOT_FOUND)
        self.ctl("get", "/a", "--revision=2", status=COMPACTED)
        self.ctl("watch", "/a", "--since=2", status=COMPACTED)

    def test_watch(self):
        script = "echo $METASTORECTL_REVISION $METASTORECTL_EVENT $METASTORECTL_KEY $(cat)"
        watch = self.spawn(CTL, "watch", "/a", "--since=2", "--limit=3", "--", "sh", "-c", script)
        for line, expected in {"put /ab 1": "2 put /ab 1", "put /a 2": "3 put /a 2", "del /a": "4 delete /a"}.items():
            self.ctl(*line.split())
            self.assertEqual(watch.line(), expected)
        self.assertEqual(watch.status(), 0)
        self.assertEqual(self.json("watch", "/a", "--exact", "--since=1", "--limit=2")[1],
                         {"event": "delete", "key": "/a", "mod_revision": 4})
        self.ctl("watch", "/", "--since=1", "--", "sh", "-c", "exit 42", status=42)

    def test_watch_runs_its_command_for_every_key_and_value(self):
        pairs = [("/a\0b", "\0" * 1_000_000), ("/" + "\0" * 8191, "v"), ("/empty", "")]
        self.ctl("import", stdin=as_export(pairs))
        script = 'printf "%s %s %s\\n" "$METASTORECTL_KEY" "$METASTORECTL_KEY_BASE64" $(wc -c)'
        shown = self.ctl("watch", "/", "--since=1", "--limit=3", "--", "sh", "-c", script, stdin="not a value")
        self.assertCountEqual([line.split() for line in shown.splitlines()],
                              [[key.replace("\0", "\\x00"), b64(key), str(len(value))] for key, value in pairs])

    def test_the_children_of_a_command_die_with_the_watch(self):
        self.ctl("put", "/a", "1")
        watch = self.spawn(CTL, "watch", "/", "--since=1", "--", "sh", "-c", "sleep 600 & echo in; wait")
        watch.line()
        watch.stop()
        self.assertEqual(watch.line(), "")

    def test_leases(self):
        lease = self.raw("lease", "grant", "600")
        self.ctl("put", "/a", "", "--lease", lease)
        self.ctl("put", "/a", "", "--ttl=600", "--if-absent", status=CONDITION)
        self.assertEqual(self.raw("lease", "list"), lease)
        self.assertRegex(self.ctl("lease", "show", lease), rf"^lease {lease}, ttl 600, remaining \d+\n/a\n$")
        self.assertEqual(self.json("lease", "keep-alive", lease, "--once"), [{"lease": lease, "ttl": 600}])
        self.ctl("lease", "revoke", lease)
        for line in ["lease show", "lease revoke", "lease keep-alive", "put k v --lease"]:
            self.ctl(*line.split(), lease, status=NOT_FOUND)

    def test_only_leases_that_are_not_renewed_expire(self):
        self.spawn(CTL, "lease", "keep-alive", self.json("put", "/kept", "", "--ttl=2")[0]["lease"])
        holder = self.spawn(CTL, "lock", "/lock", "--ttl=2")
        holder.line()
        self.ctl("put", "/left", "", "--ttl=2")
        self.assertIn("waiting", self.on_terminal("lock", "/lock", "--wait=1"))
        self.assertEqual(self.json("watch", "/", "--since=5", "--limit=3")[-1]["event"], "delete")
        self.assertEqual(self.raw("list", "--count"), "2")
        self.ctl("get", "/left", status=NOT_FOUND)
        self.assertEqual(holder.stop(), 0)
