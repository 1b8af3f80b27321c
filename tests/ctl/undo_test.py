"""The times of changes, and the commands deleted, undelete, undo and revert."""
import datetime
import itertools
import json
import os
import pty
import random
import re
import signal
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

    def values(self):
        return {key["key"]: key["value"] for key in self.json("list")}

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
        self.assert_rejected(CONDITION, "was written at revision 4, after that change", "undo", "3")
        for i in 2, 1:
            self.confirm("undo", states[i][0])
            self.assertEqual(self.content(), states[i - 1][1])
        self.write({"/other": "stays"})
        for revision, content in reversed([("1", [])] + states):
            self.confirm("revert", "/k/", "--to-revision", revision)
            self.assertEqual(self.content(), content + [{"key": "/other", "value": "stays"}])

    def test_a_newer_change_always_stays_and_stops_only_a_write_of_its_key(self):
        self.start()
        for key, value, is_undo in itertools.product(["/planned", "/kept", "/new"], ["x", None], [False, True]):
            old = {"/planned": "old", "/other": "old", "/kept": "old", "/new": None}
            target = self.write(old)
            preview = self.write({"/planned": "new", "/other": "new"})
            command = self.previewed(*("undo", preview) if is_undo else ("revert", "/", "--to-revision", target))
            self.write({key: value})
            if key == "/planned":
                self.assert_rejected(CONDITION, f"{key} was", *command)
                skipped, summary = self.json(*command, "--skip-changed")
                self.assertEqual((skipped["key"], skipped["has_newer_change"], summary["skipped"]), (key, True, 1))
            else:
                self.ctl(*command)
            self.assertEqual(self.values(), {key: value for key, value in (old | {key: value}).items() if value})

    def test_an_undo_can_skip_keys_that_changed_again_but_not_all_of_them(self):
        self.start()
        self.write({"/a": "old", "/b": "old"})
        deletion = self.write({"/a": None, "/b": None})
        undo = self.previewed("undo", deletion, "/a", "--skip-changed")
        self.write({"/a": "theirs"})
        self.assert_rejected(CONDITION, "every key is skipped", *undo)
        self.assert_rejected(CONDITION, "--skip-changed", "undo", deletion, "--dry-run")
        self.confirm("undo", deletion, "--skip-changed")
        self.assertEqual(self.values(), {"/a": "theirs", "/b": "old"})

    def test_a_prefix_with_a_heartbeat_is_reverted(self):
        self.start()
        self.set_leases({1})
        self.call("kv/put", key=b64("/heartbeat"), lease=1)
        target = self.write({"/config": "old"})
        self.write({"/config": None})
        self.set_leases({2})
        revert = self.previewed("revert", "/", "--to-revision", target)
        self.call("kv/put", key=b64("/heartbeat"), lease=2)
        self.ctl(*revert)
        self.assertEqual(self.values(), {"/config": "old", "/heartbeat": ""})

    def test_a_preview_holds_its_history(self):
        self.start("--history=1", "--history-retention=2s")
        self.write({"/a": "older"})
        target = self.write({"/a": "old"})
        self.write({"/a": "new"})
        revert = self.previewed("revert", "/a", "--to-revision", target)
        self.assertIn("fit; the history is held", self.stderr)
        # The compaction goes as far as it may, and would pass the target soon afterwards.
        aged = time.monotonic() + 3
        until(lambda: self.write({"/other": "v"}) and time.monotonic() > aged and self.ctl("deleted") == ""
              and f"before revision {target} " in self.stderr, pause_s=0.1)
        self.ctl(*revert)
        self.assertEqual(self.raw("get", "/a"), "old")

    def test_writes_that_would_compact_their_target_get_a_warning_and_work_from_a_backup(self):
        self.start("--history-max-bytes=6M")
        for value in "ab":
            target = self.revision()
            self.ctl("import", stdin=as_export((f"/{number:03}", value * 40000) for number in range(100)))
        revert = "revert", "/", "--to-revision", target
        self.ctl(*revert, "--dry-run")
        self.assertIn("warning: the writes do not fit", self.stderr)
        self.ctl("backup", "file")
        self.confirm(*revert, "--from-backup=file")
        self.assertEqual(set(self.values().values()), {"a" * 40000})

    def delete_most_of_the_space(self, *options):
        """Returns the arguments that bring the keys back for a user who may touch nothing else."""
        self.start(*options)
        for number in range(60):
            target = self.write({f"/app/{number:02}": os.urandom(50000).hex()})
        self.ctl("del", "/app/", "--prefix")
        for line in "user add u:p", "role add r", "user grant-role u r", "role grant-permission r readwrite /app/ --prefix":
            self.ctl(*line.split())
        self.enable()
        self.login = "root:root-secret"
        return "--user=u:p", "undelete", "/app/", "--to-revision", target

    def test_a_deletion_of_most_of_the_quota_is_undone_without_an_alarm(self):
        self.assertEqual(self.confirm(*self.delete_most_of_the_space("--quota-backend-bytes=7000000"))["changed"], 60)
        self.assertEqual(self.call("maintenance/alarm", self.login).get("alarms"), None)

    def test_a_run_that_cannot_be_repeated_outlasts_signals_and_a_lost_response(self):
        undelete = self.previewed(*self.delete_most_of_the_space("--quota-backend-bytes=7000000"))
        calls = itertools.count()

        def interrupt():
            if next(calls) == 9:
                for number in signal.SIGINT, signal.SIGHUP, signal.SIGTERM:
                    command.send_signal(number)

        with proxy(self.node, True, None, skip=9, on_call=interrupt) as url:
            command = self.enterContext(Process((CTL, "-e", url, *undelete), env=self.env, stdout=subprocess.DEVNULL,
                                                stderr=subprocess.DEVNULL))
            self.addCleanup(command.kill)
            self.assertEqual(command.wait(60), 0)
        self.assertGreater(next(calls), 10)
        self.assertEqual(len(self.json("--user=u:p", "list", "/app/")), 60)

    def test_a_deletion_of_most_of_the_memory_limit_is_undone(self):
        self.assertEqual(self.confirm(*self.delete_most_of_the_space("--memory-limit=10M"))["changed"], 60)

    def test_writes_that_exceed_a_quota_without_compaction_are_rejected(self):
        undelete = self.delete_most_of_the_space("--quota-backend-bytes=7000000", "--history=0")
        self.assert_rejected(FAILED, "take a backup, compact the history", *undelete, "--dry-run")

    def test_bad_input_changes_nothing(self):
        self.start()
        for _ in range(7):
            self.write({"/planned": "old"})
            preview = self.write({"/planned": "new"})
        self.call("kv/compaction", revision=3)
        for status, text, line in [
            (COMPACTED, "return to revision 2, which has been compacted", "undo 3"),
            (COMPACTED, "compacted", "revert / --to-revision 2"),
            (FAILED, "future", "undo 99"), (FAILED, "future", "undo 4 --confirm 99-0"), (USAGE, "REVISION", "undo 1"),
            (FAILED, "future", "revert / --to-revision 99"), (USAGE, "future", "revert / --to-time 2200-01-01T00:00Z"),
            (USAGE, "--to-revision", "revert /"), (USAGE, "--to-time", "revert / --to-time 1m --confirm 4-0"),
            *((USAGE, "--confirm needs", f"undo 4 --confirm={name}") for name in ("4", "0-0", "x-0", "-0")),
            (USAGE, "--confirm 15-", f"undo {preview}"), (NOT_FOUND, "no matching key", "undo 4 /plan --exact"),
            (USAGE, "PATTERN", "revert --to-revision 4"), (USAGE, "PATTERN", "undelete --to-revision 4"),
            (USAGE, "--to-time", "undelete /"), (NOT_FOUND, "is missing", "undelete / --to-revision 4"),
            (USAGE, "lowercase", "undelete -n a/b --to-revision 4"), (USAGE, "only operand", "undelete -n a /a /b"),
            (USAGE, "--from-backup", "undelete / --to-revision 4 --series x"),
            (USAGE, "only once", "undelete -n a -n b --to-revision 4"), (USAGE, "**", "undelete /**/a --to-revision 4"),
            (NOT_FOUND, "unless it ends with *", "revert /plan --to-revision 4"),
            (NOT_FOUND, "unless it ends with *", "undo 4 /plan"), (USAGE, "one key", "undo 4 /a /b --exact"),
            (NOT_FOUND, "no such namespace", "revert -n shpo --to-revision 4"),
            (NOT_FOUND, "only * has a special meaning", "undelete /[a-z] --to-revision 4"),
            (0, "no matching key exists", "revert planned --to-revision 4"), (USAGE, "**", "deleted /**/a"),
            (COMPACTED, "only from revision 3 at 20", "undelete / --to-time 1h"),
            (FAILED, "cannot open missing", "undelete / --to-time 1h --from-backup missing"),
            (COMPACTED, "--from-backup", "undelete / --to-revision 2"), (FAILED, "missing", "revert / --from-backup missing"),
        ]:
            self.assert_rejected(status, text, *line.split())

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
        self.assert_rejected(CONDITION, "/?[2J?z was written", "undo", "2")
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

        self.ctl("import", stdin=as_export((f"/{number:03}", "v") for number in range(300)))
        calls = itertools.count()
        with proxy(self.node, True, None, skip=None,
                   on_call=lambda: next(calls) == trials and self.write({"/200": "theirs"})) as url:
            self.assertEqual(self.raw("-e", url, *delete_all(), "--skip-changed"), "299")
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
        self.assert_rejected(CONDITION, "every key is skipped", "undo", "4", "--dry-run")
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
            self.write({"/0": ""})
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
                                  for lease in (0, 1, 2) if force or lease in previewed | {0}})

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
        self.assertIn("has ended after the preview; this run wrote 128 keys; make a new preview", self.stderr)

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
        self.assert_rejected(FAILED, 'keys that start with "/app"', "--user=u:p", "undelete", "/app", "--to-revision=6")
        self.assertEqual(["time" in change for change in self.json("--user=u:p", "deleted", "/app/")], [True] * 4)
        self.assertEqual(self.confirm("--user=u:p", "undo", "7", "/app/a*")["changed"], 3)


class Undelete(HistoryCase):
    ACTIVE, TERMINATING = "k8s\0\x1a\x08\n\x06Active", "k8s\0\x1a\r\n\x0bTerminating"

    def sources(self, target):
        """Returns the options that select a revision in the history, and in a backup."""
        self.ctl("backup", f"backup{self.revision()}")
        return [f"--to-revision={target}"], [f"--to-revision={target}", f"--from-backup=backup{self.revision()}"]

    def planned(self, *args):
        return [(row["action"], row["key"]) for row in self.json(*args, "--dry-run")[:-1]]

    def test_patterns_match_as_a_regular_expression_does(self):
        self.start()
        keys = sorted("".join(parts) for length in range(1, 5) for parts in itertools.product("ab/", repeat=length))
        target = self.write(dict.fromkeys(keys, "v"))
        deletion = self.write(dict.fromkeys(keys))
        seed = int(os.environ.get("MS_SEED", 1))
        generator = random.Random(seed)
        for _ in range(60):
            patterns = ["".join(generator.choices("ab/*", k=generator.randint(1, 4)))
                        for _ in range(generator.randint(1, 2))]
            patterns = [re.sub(r"\*+(?=[^*])", "*", each) for each in patterns]
            regex = "|".join(each.replace("*", "[^/]*") + ("" if each[-1] == "/" else "(/|$)") for each in patterns)
            matching = [key for key in keys if re.match(regex, key)]
            for command in ("undelete", "--to-revision", target), ("revert", "--to-revision", target), ("undo", deletion):
                self.assertEqual(self.planned(*command, *patterns), [("create", key) for key in matching], (seed, patterns))
            self.assertEqual([row["key"] for row in self.json("deleted", *patterns)], matching, (seed, patterns))

    def test_only_missing_keys_come_back_and_a_backup_gives_the_same_preview(self):
        self.start()
        cases = {f"/k/{number:02}": values for number, values in enumerate(itertools.product([None, "a", "b"], repeat=3))}
        target, *_ = [self.write({key: values[i] for key, values in cases.items()}) for i in range(3)]
        history, backup = self.sources(target)
        for command in "revert", "undelete":
            self.assertEqual(self.ctl(command, "/k/", *history, "--dry-run"), self.ctl(command, "/k/", *backup, "--dry-run"))
        undelete = self.previewed("undelete", "/k/", *backup)
        for _ in range(2):
            self.ctl(*undelete)
            self.assertEqual(self.values(), {key: last or first for key, (first, _, last) in cases.items() if last or first})
        self.assert_rejected(FAILED, "has only the revisions from 1 to 4", "undelete", "/", backup[1], "--to-revision=5")

    def test_a_namespace_is_told_from_cluster_wide_objects_of_that_name(self):
        self.start()
        inside = ["example.com/carts/shop/a", "namespaces/shop", "pods/shop/a", "services/endpoints/shop/a",
                  "services/specs/shop/a", "services/specs/shop/shop"]
        outside = ["clusterroles/shop", "example.com/shop/a", "example.com/carts/shop", "example.com/shop/other/a",
                   "namespaces/shop2", "pods/other/shop", "pods/shop2/a", "services/specs/other/shop", "shop", "pods"]
        keys = [f"{root}/{path}" for root in ("/registry", "/registry2", "/k.io") for path in inside + outside]
        target = self.write(dict.fromkeys(keys, self.ACTIVE))
        self.write(dict.fromkeys(keys))
        for source, (root, *operand) in itertools.product(self.sources(target), [
                ["/registry"], ["/k.io", "/k.io"], ["/k.io", "/k.io/"]]):
            self.assertEqual(self.planned("undelete", *operand, "-n", "shop", *source),
                             [("create", f"{root}/{path}") for path in inside])
        self.assert_rejected(NOT_FOUND, "no matching key", "undelete", "-n", "specs", "--to-revision", target)

    def test_a_namespace_never_comes_back_terminating(self):
        self.start()
        namespace, pod = "/registry/namespaces/shop", "/registry/pods/shop/a"
        for terminating in self.TERMINATING, '{"status":{"phase":"Terminating"}}':
            active = self.write({namespace: self.ACTIVE, pod: "v"})
            late = self.write({namespace: terminating})
            for action, deleted in ("update", pod), ("create", namespace):
                self.write({deleted: None})
                for source, names in itertools.product(self.sources(active), (["-nshop"], [namespace, "/registry/*/shop/"])):
                    self.assertEqual(self.planned("undelete", *names, *source), [(action, namespace), ("create", pod)])
                    self.assert_rejected(FAILED, "already terminating", "undelete", *names, *source, "--to-revision", late)
            undelete = self.previewed("undelete", "-nshop", "--to-revision", active)
            self.write({namespace: terminating})
            self.assert_rejected(CONDITION, f"{namespace} was written", *undelete)

    def test_objects_that_wait_for_a_finalizer_count_as_deleted(self):
        self.start()

        def field(number, content):
            return chr(number << 3 | 2) + chr(len(content)) + content

        def protobuf(name, time=""):
            return "k8s\0" + field(1, "") + field(2, field(1, field(1, name) + (time and field(9, "\x08" + time))))

        def custom(name, time=None):
            return json.dumps({"spec": {"deletionTimestamp": "x"}, "metadata": {"name": name, "deletionTimestamp": time}})

        for resource, encode, time_text in ("claims", protobuf, "\x05"), ("example.com/carts", custom, "1970-01-01T00:00:05Z"):
            deleted, edited, earlier, other = (f"/registry/{resource}/{path}" for path in ("shop/a", "shop/b", "shop/c", "x/a"))
            target = self.write(dict.fromkeys((deleted, edited, other), encode("old")) | {earlier: encode("old", time_text)})
            self.write(dict.fromkeys((deleted, earlier, other), encode("new", time_text)) | {edited: encode("new")})
            for source in self.sources(target):
                self.assertEqual(self.planned("undelete", "-nshop", *source), [("update", deleted)])
        late = self.write({"/registry/namespaces/shop": protobuf("shop", "\x05") + field(3, field(1, "Terminating"))})
        self.assert_rejected(FAILED, "as with --to-time 1970-01-01T00:00:05Z", "undelete", "-nshop", "--to-revision", late)

    def test_the_preview_says_what_stays_deleted_and_how_to_continue(self):
        self.start()
        self.ctl("import", stdin=as_export((f"/a/{number}", "v") for number in range(129)))
        second = int(time.time()) + 1
        until(lambda: time.time() > second + 0.02)
        self.write({"/a/young": "v"})
        self.ctl("del", "/", "--prefix")
        self.assert_rejected(USAGE, "is empty", "undelete", "", "--to-time", str(second))
        ours, theirs = (self.enterContext(open(fd, "wb", 0)) for fd in pty.openpty())
        ours.write(b"y\n")
        printed = subprocess.run((CTL, "undelete", "/a", "/typo", f"--to-time={second}"), env=self.env, stdin=theirs,
                                 capture_output=True, text=True, check=True, timeout=60).stderr
        self.assertEqual(re.findall('"(.*)" brings back no key', printed), ["/typo"])
        self.assertIn("need a later time: 1\n", printed)
        options, = re.findall("if this run is interrupted, pass (.*) in place of --to-time", printed)
        self.assertEqual(self.raw("undelete", "/a", "/typo", *options.split()), "0")

    def test_keys_come_back_in_the_order_of_their_creation(self):
        self.start("--max-txn-ops=2")
        keys = ["/owner", "/dependent", "/z", "/a", "/m"]
        target = [self.write({key: "v"}) for key in keys][-1]
        self.ctl("del", "/", "--prefix")
        self.confirm("undelete", "/", "--to-revision", target)
        revisions = {key["key"]: key["mod_revision"] for key in self.json("list")}
        self.assertEqual([revisions[key] for key in keys], sorted(revisions.values()))
