"""The times of changes, and the commands deleted, undo and revert."""
import datetime
import itertools
import os
import pty
import subprocess
import time

from fixture import COMPACTED, CONDITION, CTL, FAILED, NOT_FOUND, STORAGES, UNKNOWN, USAGE, Process, as_export, b64, until
from mirror_fixture import MirrorCase
from proxy import proxy


class HistoryCase(MirrorCase):
    login = None

    def start(self, *options):
        self.node, = self.start_cluster(1, *options)
        self.wait_for_cluster_version(3, self.node.socket)

    def write(self, changes):
        """Writes a dictionary in one transaction, and returns the revision. None deletes a key."""
        return self.call("kv/txn", success=[
            {"request_delete_range": {"key": b64(key)}} if value is None else
            {"request_put": {"key": b64(key), "value": b64(value)}} for key, value in changes.items()
        ])["header"]["revision"]

    def previewed(self, *args):
        """Makes a preview, and returns the arguments that apply it."""
        return *args, "--confirm", self.raw(*args, "--dry-run")

    def confirm(self, *args):
        return self.json(*self.previewed(*args))[0]

    def revision(self):
        return self.call("kv/range", self.login, key=b64("/"))["header"]["revision"]

    def assert_rejected(self, status, text, *args):
        before = self.revision()
        self.ctl(*args, status=status)
        self.assertIn(text, self.stderr)
        self.assertEqual(self.revision(), before)


class Times(HistoryCase):
    def test_members_agree_on_times_that_survive_a_restart_and_select_a_revision(self):
        nodes = self.start_cluster(2, each=[STORAGES[0], STORAGES[-1]])
        self.wait_for_cluster_version(3, *(node.socket for node in nodes))
        self.node, began = nodes[0], int(time.time())
        self.write({"/a": "1"})
        second = int(time.time()) + 1
        until(lambda: time.time() >= second)
        self.write({"/a": None})
        history = self.json("history", "/a")
        put, deletion = (datetime.datetime.fromisoformat(change["time"]).timestamp() for change in history)
        self.assertTrue(began <= put < second <= deletion <= time.time(), history)
        nodes = [self.restart(node) for node in nodes]
        for self.node in nodes:
            self.assertEqual(self.json("-e", self.node.url, "history", "/a"), history)
        self.assertEqual(self.ctl("deleted"), f"       3  {history[1]['time']}  delete  /a\n")
        for change in history:
            summary = self.json("revert", "/", "--dry-run", "--to-time", change["time"])[-1]
            self.assertEqual(summary["to_revision"], change["mod_revision"] - 1)
        self.call("kv/compaction", revision=3)
        self.assert_rejected(COMPACTED, "compacted", "revert", "/", "--to-time", history[1]["time"])

    def test_a_standby_has_no_times_for_copies_and_a_revision_jump_ends_the_history(self):
        self.start_pair()
        self.at_source("put", "/a", "1")
        self.once()
        revision = self.at_source("put", "/a", "2")
        self.once()
        self.assertEqual(self.call("admin/times").get("spans"), None)
        self.assert_rejected(FAILED, "standby", "undo", revision, "--dry-run")
        self.ctl("mirror", "promote")
        own = self.write({"/a": "3"})
        self.assertEqual(["time" in change for change in self.json("history", "/a")], [False, True])
        self.assert_rejected(COMPACTED, "compacted", "revert", "/", "--to-revision", revision)
        self.confirm("undo", own)
        self.assertEqual(self.raw("get", "/a"), "2")


class Undo(HistoryCase):
    def test_every_sequence_of_changes_is_listed_undone_and_reverted(self):
        self.start()
        cases = {f"/k/\0\udcff{number:02}": values
                 for number, values in enumerate(itertools.product([None, "", "\udcfe"], repeat=3))}
        states = [(self.write({key: values[i] for key, values in cases.items()}), self.content()) for i in range(3)]
        self.assertCountEqual([change["key_base64"] for change in self.json("deleted", "/k/")],
                              [b64(key) for key, values in cases.items() if values[2] is None and set(values) != {None}])
        self.assert_rejected(CONDITION, "changed again at revision 4", "undo", "3")
        for i in 2, 1:
            self.confirm("undo", states[i][0])
            self.assertEqual(self.content(), states[i - 1][1])
        self.write({"/other": "stays"})
        for revision, content in reversed([("1", [])] + states):
            self.confirm("revert", "/k/", "--to-revision", revision)
            self.assertEqual(self.content(), content + [{"key": "/other", "value": "stays"}])

    def test_bad_input_and_any_change_since_the_preview_change_nothing(self):
        self.start()
        for key, value in [("/planned", "x"), ("/planned", None), ("/kept", "x"), ("/kept", None), ("/new", "x")]:
            old = self.write({"/planned": "old", "/kept": "old"})
            preview = self.write({"/planned": "new"})
            revert, undo = self.previewed("revert", "/", "--to-revision", old), self.previewed("undo", preview)
            self.write({key: value})
            self.assert_rejected(CONDITION, f"{key} was", *revert)
        self.call("kv/compaction", revision=3)
        for status, text, line in [
            (COMPACTED, "return to revision 2, which has been compacted", "undo 3"),
            (COMPACTED, "compacted", "revert / --to-revision 2"),
            (FAILED, "future", "undo 99"), (FAILED, "future", "undo 4 --confirm 99-0"), (USAGE, "REVISION", "undo 1"),
            (FAILED, "future", "revert / --to-revision 99"), (USAGE, "future", "revert / --to-time 2200-01-01T00:00Z"),
            (USAGE, "--to-revision", "revert /"), (USAGE, "--to-time", "revert / --to-time 1m --confirm 4-0"),
            *((USAGE, "--confirm needs", f"undo 4 --confirm={name}") for name in ("4", "0-0", "x-0", "-0")),
            (USAGE, "--confirm 16-", f"undo {preview}"), (NOT_FOUND, "no matching key", "undo 4 /plan --exact"),
        ]:
            self.assert_rejected(status, text, *line.split())
        self.assertEqual(self.raw(*undo), "1", "other keys may change")

    def test_a_preview_applies_only_to_the_same_changes(self):
        self.start()
        for value in "123":
            self.write({"/a": value, "/b": value})
        commands = [("revert", prefix, f"--to-revision={revision}") for prefix in ("/", "/a", "/b") for revision in (1, 2, 3)]
        names = {command: self.raw(*command, "--dry-run") for command in commands}
        for previewed, confirmed in itertools.permutations(commands, 2):
            self.assert_rejected(CONDITION, "not the changes of the preview", *confirmed, "--confirm", names[previewed])

    def test_a_conflict_prints_no_control_characters(self):
        self.start()
        undo = self.previewed("undo", self.write({"/\x1b[2J\0z": "1"}))
        self.write({"/\x1b[2J\0z": "2"})
        self.assert_rejected(CONDITION, "/?[2J?z changed again", "undo", "2")
        self.assert_rejected(CONDITION, "/?[2J?z was written", *undo)

    def on_being_asked(self, typed, meanwhile, *args):
        """Runs a command on a terminal, and returns the first line of its preview and its exit status."""
        ours, theirs = (self.enterContext(open(fd, "wb", 0)) for fd in pty.openpty())
        command = self.enterContext(Process((CTL, *args), bufsize=0, env=self.env, stdin=theirs,
                                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.addCleanup(command.kill)
        first = command.line()
        meanwhile()
        ours.write(os.fsencode(typed + "\n"))
        return first, command.status()

    def test_a_terminal_is_asked(self):
        self.start()
        for typed, meanwhile, status, left in [("", {}, FAILED, "/a"), ("y", {"/a": "2"}, CONDITION, "/a"), ("y", {}, 0, "")]:
            self.write({"/a": "1"})
            self.assertEqual(self.on_being_asked(typed, lambda: self.write(meanwhile), "revert", "/", "--to-revision=1"),
                             ("delete  /a", status))
            self.assertEqual(self.raw("list"), left)
        self.assertEqual(self.on_being_asked("y", lambda: None, "-oraw", "undo", self.write({"/a": "1"}))[1], USAGE)

    def test_a_large_undo_continues_after_an_unknown_outcome_and_keeps_a_concurrent_write(self):
        self.start()
        self.ctl("import", stdin=as_export((f"/{number:03}", "v") for number in range(300)))
        content, trials = self.content(), 3

        def delete_all():
            return self.previewed("undo", str(self.json("del", "/", "--prefix")[0]["revision"]))

        for done, is_applied in itertools.product(range(3), (False, True)):
            undo = delete_all()
            with proxy(self.node, is_applied, None, skip=trials + done) as url:
                self.ctl("-e", url, *undo, status=UNKNOWN)
            self.assertEqual(int(self.raw(*undo)), max(0, 300 - 128 * (done + is_applied)))
            self.assertEqual(self.content(), content)
        calls = itertools.count()
        with proxy(self.node, True, None, skip=None,
                   on_call=lambda: next(calls) == trials and self.write({"/200": "theirs"})) as url:
            self.ctl("-e", url, *delete_all(), status=CONDITION)
        self.assertIn("wrote 128 keys", self.stderr)
        self.assertEqual(self.raw("get", "/200"), "theirs")

    def test_keys_keep_their_lease_or_are_skipped(self):
        self.start()
        leases = {key: self.raw("lease", "grant", "600") for key in ("/alive", "/gone")}
        for key, lease in leases.items():
            self.ctl("put", key, "v", "--lease", lease)
        self.ctl("del", "/", "--prefix")
        self.ctl("lease", "revoke", leases["/gone"])
        self.assertEqual(self.ctl("undo", "4", "--dry-run").splitlines(), [
            f"create  /alive  v  (lease {leases['/alive']})", "skip    /gone  v  (its lease has ended)",
            "revision 4, to_revision 3, create 1, update 0, delete 0, skip 1"])
        for previewed, confirmed in itertools.permutations(([], ["--force"])):
            *rows, summary = self.json("undo", "4", "--dry-run", *previewed)
            self.assertIn(" ".join(["pass", *previewed, "--confirm", summary["confirm"]]), self.stderr)
            self.assertEqual([row.get("lease_ended") for row in rows], [None, True])
            self.assert_rejected(CONDITION, "arguments differ", "undo", "4", "--confirm", summary["confirm"], *confirmed)
        self.assertEqual(self.confirm("undo", "4"), {"changed": 1, "skipped": 1, "revision": 5})
        self.confirm("undo", "4", "--force")
        self.assertEqual([key.get("lease") for key in self.json("list")], [leases["/alive"], None])

    def set_leases(self, wanted):
        """Grants and revokes leases until only those with the wanted ids exist."""
        existing = {int(lease["ID"]) for lease in self.call("lease/leases").get("leases", [])}
        for lease in wanted - existing:
            self.call("lease/grant", ID=lease, TTL=600)
        for lease in existing - wanted:
            self.call("lease/revoke", ID=lease)

    def test_a_preview_applies_only_while_the_same_leases_have_ended(self):
        self.start()
        subsets = [set(), {1}, {2}, {1, 2}]
        for previewed, confirmed, force in itertools.product(subsets, subsets, ([], ["--force"])):
            self.set_leases({1, 2})
            for lease in 1, 2:
                self.call("kv/put", key=b64(f"/{lease}"), lease=lease)
            deletion = self.json("del", "/", "--prefix")[0]["revision"]
            self.set_leases(previewed)
            commands = [self.previewed("undo", str(deletion), *force),
                        self.previewed("revert", "/", f"--to-revision={deletion - 1}", *force)]
            self.set_leases(confirmed)
            for command in commands:
                if previewed != confirmed:
                    self.assert_rejected(CONDITION, "lease has ended or was granted again", *command)
                    continue
                self.ctl(*command)
                self.assertEqual({key["key"]: int(key.get("lease", "0"), 16) for key in self.json("list")},
                                 {f"/{lease}": lease * (lease in previewed)
                                  for lease in (1, 2) if force or lease in previewed})

    def test_a_lease_ends_while_the_terminal_is_asked_or_between_two_transactions(self):
        self.start()
        self.set_leases({1})
        self.ctl("import", stdin=as_export((f"/{number:03}", "v") for number in range(128)))
        self.call("kv/put", key=b64("/in-the-second-transaction"), lease=1)
        deletion = self.json("del", "/", "--prefix")[0]["revision"]
        _, status = self.on_being_asked("y", lambda: self.set_leases(set()), "undo", str(deletion))
        self.assertEqual((status, self.raw("list")), (CONDITION, ""))

        self.set_leases({1})
        calls, trials = itertools.count(), 2
        with proxy(self.node, True, None, skip=None,
                   on_call=lambda: next(calls) == trials + 1 and self.set_leases(set())) as url:
            self.ctl("-e", url, *self.previewed("undo", str(deletion)), status=CONDITION)
        self.assertIn("lease has ended after the preview; this run wrote 128 keys; make a new preview", self.stderr)

    def test_all_permissions_are_checked_first_and_lower_limits_are_respected(self):
        self.start("--max-txn-ops=2", "--max-request-bytes=65536")
        for key in "/app/a1", "/app/a2", "/app/a3", "/app/z", "/secret":
            self.write({key: "v" * 40000})
        for line in ["del / --prefix", "user add u:p", "role add r", "user grant-role u r",
                     "role grant-permission r read /app/ --prefix", "role grant-permission r write /app/a --prefix"]:
            self.ctl(*line.split())
        self.enable()
        self.login = "root:root-secret"
        for line in "deleted", "deleted /", "history /secret", "undo 7", "undo 7 /app/ --dry-run":
            self.assert_rejected(FAILED, "permission denied", "--user=u:p", *line.split())
        self.assert_rejected(FAILED, "permission denied", "--user=u:p", "undo", "7", "/app/", "--confirm",
                             self.raw("--user=root:root-secret", "undo", "7", "/app/", "--dry-run"))
        self.assert_rejected(FAILED, "add a key or prefix that you may read", "--user=u:p", "undo", "7")
        self.assertEqual(["time" in change for change in self.json("--user=u:p", "deleted", "/app/")], [True] * 4)
        self.assertEqual(self.confirm("--user=u:p", "undo", "7", "/app/a")["changed"], 3)
