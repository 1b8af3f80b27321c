"""Failures and rare paths of a standby. `make test-slow` runs these tests."""
import itertools
import json
import os
import pathlib
import re
import threading
import time
import unittest

from fixture import (COMPACTED, CONDITION, CTL, DEAD_URL, FAILED, NOT_FOUND, UNAVAILABLE, USAGE, as_export, b64,
                     needs_etcd, until)
from mirror_fixture import MirrorCase, revision_by_clock
from proxy import grpc_error, proxy

GUIDE = pathlib.Path(__file__).parents[2] / "deploy/docs/standby-switchover.md"
MIRROR_CALL = "/metastorepb.Migration/Mirror"
LEASES_CALL = "/etcdserverpb.Lease/LeaseLeases"
USERS_CALL = "/etcdserverpb.Auth/UserList"


class Interruptions(MirrorCase):
    def fill(self, count, value="v"):
        self.at_source("import", stdin=as_export((f"/many/{number:06}", value) for number in range(count)))

    def interrupt(self, calls):
        """Runs a mirror whose writes to the standby fail after the given number of calls."""
        with proxy(self.node, False, grpc_error(3, "injected"), MIRROR_CALL, skip=calls) as url:
            self.once("-e", url, status=FAILED)

    def test_outages_of_either_side_are_retried(self):
        self.start_pair()
        mirror = self.follow("--timeout=2", "--interval=1")
        self.kill(self.source)
        self.expect(mirror, r"^state retrying.*lag_seconds [3-9]")
        self.source = self.restart(self.source)
        self.wait_for(self.at_source("put", "/a", ""))

        self.kill(self.node)
        self.expect(mirror, f"trying again.*{self.node.url}")
        last = self.at_source("put", "/b", "")
        self.node = self.restart(self.node)
        self.wait_for(last)
        self.assert_mirrored()

        self.kill(self.source)
        self.expect(mirror, f"trying again.*{self.source.url}")
        mirror.terminate()
        self.expect(mirror, "^state stopped")
        self.assertEqual(mirror.status(), 0)

    def follow_after_error(self, method, error):
        """Runs a mirror until it follows the source, whose first call of the method fails."""
        mirror = self.follow(source=self.enterContext(proxy(self.source, False, error, method)))
        self.assertIn("trying again", mirror.startup)

    def test_an_invalid_token_does_not_stop_the_copying_of_users(self):
        self.start_pair()
        self.wait_for_cluster_version(2, self.source.socket)
        self.at_source("user", "add", "alice:a")
        self.follow_after_error(USERS_CALL, grpc_error(16, "etcdserver: invalid auth token"))
        self.assertEqual(self.raw("user", "list"), "alice")

    def test_an_old_auth_revision_does_not_stop_the_listing_of_leases(self):
        self.start_pair()
        # Only a listing finds a lease that has no keys.
        unused = self.at_source("lease", "grant", "600")
        self.follow_after_error(LEASES_CALL, grpc_error(3, "etcdserver: revision of auth store is old"))
        self.assertEqual([lease["lease"] for lease in self.json("lease", "list")], [unused])

    def test_a_single_synchronization_is_retried_after_an_invalid_token(self):
        self.start_pair()
        self.at_source("put", "/k", "v")
        with proxy(self.source, False, grpc_error(16, "etcdserver: invalid auth token"), LEASES_CALL) as url:
            self.once(source=url)
        self.assert_mirrored()

    def test_a_write_with_an_unknown_outcome_is_applied_once(self):
        self.start_pair()
        self.at_source("put", "/k", "1")
        self.once()
        for forward in (True, False):
            self.at_source("put", "/k", str(forward))
            # The calls are: read the state, attach, report the lag, and write the key.
            with proxy(self.node, forward, None, MIRROR_CALL, skip=3) as url:
                self.once("-e", url)
            self.assert_mirrored()

    def test_two_mirrors_and_kills_under_load_never_split_a_transaction(self):
        self.start_pair()
        done = threading.Event()

        def write():
            for number in range(1 << 30):
                if done.is_set():
                    return
                self.post(self.source, "kv/txn", success=[
                    {"request_put": {"key": b64(key), "value": b64(str(number))}} for key in ("/t/a", "/t/b")])

        writer = threading.Thread(target=write)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(done.set)
        older = self.follow()
        for round_number in range(4):
            if round_number % 2:
                older.kill()
            newer = self.follow()
            self.assertNotIn("copying", newer.startup)
            if round_number % 2 == 0:
                self.expect(older, "another mirror or a takeover")
                self.assertEqual(older.status(), CONDITION)
            for _ in range(5):
                self.assertLessEqual(len({(key["value"], key["mod_revision"]) for key in self.json("list", "/t/")}), 1)
            older = newer
        done.set()
        writer.join()
        self.wait_for(self.at_source("put", "/end", ""))
        self.assert_mirrored()

    def large_transactions_are_atomic(self, *options):
        self.start_pair("--max-request-bytes=64K", *options)
        self.fill(6000)
        self.once()
        before = self.status()["node"]["revision"]
        self.at_source("del", "/many/", "--prefix")
        self.interrupt(4)  # after the first part of the deletion
        self.node = self.restart(self.node)
        self.assertEqual(self.raw("list", "--count"), "6000")
        self.once()
        self.assertEqual((self.raw("list", "--count"), self.status()["node"]["revision"]), ("0", before + 1))

        self.post(self.source, "kv/txn", success=[
            {"request_put": {"key": b64(f"/big/{number}"), "value": b64("v" * 60_000)}} for number in range(20)])
        self.once()
        self.assertEqual({key["mod_revision"] for key in self.json("list")}, {before + 2})
        self.assert_mirrored()

    def test_large_transactions_are_atomic_in_memory(self):
        self.large_transactions_are_atomic()

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "built without RocksDB")
    def test_large_transactions_are_atomic_in_rocksdb(self):
        self.large_transactions_are_atomic("--storage=rocksdb")

    def test_the_largest_value_is_copied_and_a_larger_one_is_named(self):
        self.start_pair("--max-request-bytes=16K", source=["--max-request-bytes=64K"])
        self.at_source("put", "a", stdin="v" * (16 * 1024 - 16))
        self.once()
        self.at_source("put", "too/large", stdin="v" * 20_000)
        self.once(status=FAILED)
        self.assertRegex(self.stderr, "too/large.*--max-request-bytes")
        self.node = self.restart(self.node, "--max-request-bytes=64K")
        self.once()
        self.assert_mirrored()

    def interrupt_seed(self):
        """Lets the mirror make more and more calls, until it has written some keys of its seed."""
        before = self.status()["node"]["revision"]
        for calls in itertools.count(2):
            self.interrupt(calls)
            if self.status()["node"]["revision"] > before:
                return

    def test_an_interrupted_copy_is_inconsistent_and_resumes(self):
        self.start_pair()
        self.wait_for_cluster_version(3, self.node.socket)
        self.at_source("put", "/leased", "v", "--ttl=600")
        self.fill(3000, "v" * 1000)
        self.interrupt_seed()
        self.assertTrue(0 < self.count_copied("/", "\x7f") < 3000)
        # The standby has a key whose lease is still missing.
        self.ctl("backup", "file")
        self.ctl("check", "file")
        self.node.stop()
        self.node = self.restart(self.node)
        self.assertIn("inconsistent", self.ctl("status"))
        self.assertEqual(self.metric("metastore_standby_inconsistent"), 1)
        self.ctl("mirror", "promote", status=CONDITION)
        self.assertIn("--force", self.stderr)
        self.at_source("del", "/many/000000")
        self.at_source("put", "/many/002999", "changed")
        self.once()
        self.assert_mirrored()
        self.assertFalse(self.standby()["inconsistent"])

    def test_an_incomplete_resynchronization_is_promoted_only_by_force(self):
        self.start_pair()
        self.fill(1)
        self.once()
        self.fill(3000, "v" * 1000)
        self.compact_source()
        self.interrupt(3)  # before the first keys
        self.assertFalse(self.standby()["inconsistent"])
        self.interrupt_seed()
        self.ctl("mirror", "promote", status=CONDITION)
        self.ctl("mirror", "promote", "--force")
        self.assertIn("incomplete", self.stderr)
        self.ctl("put", "k", "v")


class Sources(MirrorCase):
    def test_another_source_or_a_target_with_keys_needs_a_demotion(self):
        self.start_pair()
        self.change_source("put /first v", "put /second v")
        self.ctl("put", "/first", "v")
        self.once(status=CONDITION)
        self.assertIn("is not empty", self.stderr)
        self.ctl("mirror", "demote", "--from", self.source.url)
        self.once()
        self.assert_mirrored()
        self.once("-e", self.source.url, source=self.node.url, status=CONDITION)
        self.assertIn("source is itself a standby", self.stderr)

        other, = self.start_cluster(1)
        self.env["METASTORE_ENDPOINTS"] = self.node.url
        self.once(source=other.url, status=CONDITION)
        self.assertRegex(self.stderr, "standby of cluster [0-9a-f]+, but the source is")
        self.assert_mirrored()

    def test_a_target_with_users_roles_or_leases_needs_a_demotion(self):
        self.start_pair()
        self.wait_for_cluster_version(3, self.node.socket)
        for kind, arguments, message in (("lease", "grant 600", "1 leases"), ("role", "add app", 'the role "app"'),
                                         ("user", "add root:r", 'the user "root"')):
            self.ctl(kind, *arguments.split())
            self.once(status=CONDITION)
            self.assertRegex(self.stderr, f"already has {message}.*mirror demote --from")
            self.assertEqual((len(self.raw(kind, "list").split()), self.standby()), (1, None))
        self.ctl("mirror", "demote", "--from", self.source.url)
        self.once()
        self.assertEqual([self.raw(kind, "list") for kind in ("lease", "role", "user")], ["", "", ""])

    def test_a_target_may_have_the_users_that_the_mirror_needs(self):
        self.start_pair()
        self.wait_for_cluster_version(3, self.node.socket)
        for line in ("user add root:r", "role add root", "user add mirror:m", "user grant-role mirror root",
                     "user add alice:a", "auth enable"):
            self.ctl(*line.split())
        self.once("--user=mirror:m", status=CONDITION)
        self.assertIn('already has the user "alice"', self.stderr)
        self.ctl("--user=root:r", "user", "delete", "alice")
        self.once("--user=mirror:m")
        self.assertEqual(self.raw("--user=root:r", "user", "list").split(), ["mirror", "root"])

    def test_a_demoted_cluster_with_writes_of_its_own_is_not_overwritten(self):
        self.start_pair()
        self.at_source("put", "/k", "same")
        self.once()
        self.ctl("mirror", "promote")
        self.ctl("put", "/k", "same")
        self.ctl("mirror", "demote", "--from", self.source.url)
        self.once(status=CONDITION)
        self.assertIn("replace it with an empty cluster", self.stderr)
        self.assertEqual(self.json("get", "/k")[0]["version"], 2)

    def test_a_demoted_cluster_accepts_only_the_source_that_was_named(self):
        wrong, = self.start_cluster(1)
        self.start_pair()
        self.change_source("put /own v", "put /own v", "put /source v")
        for source, status in ((DEAD_URL, UNAVAILABLE), (self.node.url, USAGE)):
            self.ctl("mirror", "demote", "--from", source, status=status)
            self.ctl("put", "/own", "v")

        self.ctl("mirror", "demote")
        self.once(status=CONDITION)
        self.assertIn("demoted without a source", self.stderr)

        source_id = self.json("mirror", "demote", "--from", self.source.url)[0]["source_cluster_id"]
        self.ctl("mirror", "demote", "--from", self.node.url, status=USAGE)
        self.node = self.restart(self.node)
        self.once(source=wrong.url, status=CONDITION)
        self.assertRegex(self.stderr, f"standby of cluster {source_id}, but the source is .*Either --from is wrong")
        self.assertEqual(self.raw("list"), "/own")
        self.assertIn(f"waiting for a mirror from cluster {source_id}", self.ctl("status"))

        mirror = self.follow()
        self.assert_mirrored()
        self.ctl("mirror", "demote", "--from", self.source.url)
        self.expect(mirror, "fenced: the target has been demoted")
        self.assertEqual(mirror.status(), CONDITION)

    def test_endpoints_of_two_clusters_are_rejected(self):
        other, = self.start_cluster(1)
        self.start_pair()
        for second in other, self.node:
            self.ctl("mirror", "demote", f"--from={DEAD_URL},{self.source.url},{second.url}", status=USAGE)
            self.assertIn("only one cluster", self.stderr)
        self.ctl("mirror", "demote", f"-e{self.node.url},{other.url}", status=USAGE)
        self.once(source=f"{self.source.url},{other.url}", status=USAGE)
        self.once(f"-e{self.node.url},{other.url}", status=USAGE)
        self.assertIsNone(self.standby())
        self.ctl("mirror", "demote", f"--from={DEAD_URL},{self.source.url},{self.source.url}")
        self.once(source=f"{DEAD_URL},{self.source.url}")

    def test_a_demoted_standby_is_no_source_until_it_is_promoted(self):
        self.start_pair()
        self.at_source("put", "/a", "1")
        self.once()
        self.at_source("put", "/b", "1")
        # A repeated demotion must not change what either cluster was before the first one.
        for _ in range(2):
            self.ctl("mirror", "demote", "--from", self.source.url)
            self.at_source("mirror", "demote", "--from", self.node.url)
            self.node = self.restart(self.node)
            self.once("-e", self.source.url, source=self.node.url, status=CONDITION)
            self.assertIn("source is itself a standby", self.stderr)
            self.assertEqual(self.at_source("list").split(), ["/a", "/b"])
        self.once()
        for line in ("mirror demote", "mirror promote", "put /c 1", "mirror demote"):
            self.ctl(*line.split())
        self.once("-e", self.source.url, source=self.node.url)
        self.assertEqual(self.at_source("list").split(), ["/a", "/b", "/c"])

    def test_a_source_that_has_lost_its_data_does_not_overwrite_the_standby(self):
        """The new source has the same cluster ID. It is first behind the standby, and later ahead of it."""
        for is_ahead in (False, True):
            self.start_pair()
            self.at_source("put", "/k", "original")
            mirror = self.follow("--timeout=2")
            if is_ahead:
                self.assertEqual(mirror.stop(), 0)
            self.kill(self.source)
            empty = f"{self.dir}/empty-{is_ahead}"
            pathlib.Path(empty).mkdir()
            self.source = self.restart(self.source, f"--data-dir={empty}", f"--memory-dir={empty}")
            if not is_ahead:
                self.expect(mirror, "differs from the source")
                self.assertEqual(mirror.status(), CONDITION)
            for value in "123":
                self.at_source("put", "/k", value)
            self.once(status=CONDITION)
            self.assertIn("differs from the source", self.stderr)
            self.assertEqual((self.raw("get", "/k"), self.standby()["diverged"]), ("original", True))
        self.ctl("mirror", "demote", "--from", self.source.url)
        self.once()
        self.assert_mirrored()
        self.ctl("get", "/k", "--revision=2", status=COMPACTED)

    def test_promotion_passes_a_source_that_was_restored_unseen(self):
        self.start_pair()
        self.at_source("put", "/k", "v")
        self.once()
        self.ctl("-S", self.source.socket, "backup", "backup")
        self.kill(self.source)
        peers = next(option for option in self.source.args if option.startswith("--cluster="))
        self.ctl("restore", "backup", "--data-dir=restored", "--id=1", peers)
        self.source = self.restart(self.source, "--data-dir=restored", f"--memory-dir={self.dir}")
        unseen = int(self.at_source("put", "/unseen", ""))
        self.once(status=CONDITION)
        self.assertIn("the source was restored", self.stderr)
        self.kill(self.source)
        self.assertGreater(self.json("mirror", "promote")[0]["revision"], unseen)
        self.ctl("watch", "/", f"--since={unseen + 1}", status=COMPACTED)

    @needs_etcd
    def test_etcd_with_tls_and_users_is_mirrored_to_a_standby_with_tls(self):
        self.execute("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                     "-subj", "/CN=root", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key", "-out", "cert")
        etcd = self.start_etcd("--cert-file=cert", "--key-file=key", "--trusted-ca-file=cert", "--client-cert-auth",
                               "--enable-grpc-gateway=false", scheme="https")
        self.node, = self.start_cluster(1, "--tls-cert=cert", "--tls-key=key")
        self.env["METASTORE_CACERT"] = "cert"
        etcdctl = ("etcdctl", "--endpoints", etcd, "--cacert=cert", "--cert=cert", "--key=key")
        for line in ("put /a 1", "put /gone 1", "user add root:pw", "auth enable"):
            self.execute(*etcdctl, *line.split())
        options = ("--from-cacert=cert", "--from-cert=cert", "--from-key=key", "--user=root:pw")
        self.once(*options[:-1], source=etcd, status=USAGE)
        self.assertIn("--user", self.stderr)
        self.assertEqual(self.raw("list", "--count"), "0")
        self.once(*options, source=etcd)
        self.execute(*etcdctl, "del", "/gone")
        mirror = self.follow(*options, source=etcd)
        self.assertNotIn("copying", mirror.startup)
        self.wait_for(json.loads(self.execute(*etcdctl, "put", "/b", "2", "-wjson"))["header"]["revision"])
        self.assertEqual(self.raw("--user=root:pw", "list").split(), ["/a", "/b"])
        self.ctl("list", status=FAILED)


class Behavior(MirrorCase):
    def test_an_idle_source_is_no_lag_but_a_dead_mirror_is(self):
        self.start_pair()
        mirror = self.follow("--interval=1")
        for _ in range(6):
            self.assertRegex(mirror.line(), "^state following, revision 1, lag_revisions 0, lag_seconds [0-2](,|$)")
        self.assertLessEqual(self.metric("metastore_standby_lag_seconds"), 2)
        mirror.kill()
        until(lambda: self.metric("metastore_standby_lag_seconds") > 3)
        self.assertGreater(self.standby()["lag_seconds"], 3)

    def test_a_watch_of_the_standby_receives_changes(self):
        self.start_pair()
        self.follow()
        watch = self.spawn(CTL, "watch", "/", "-oraw", f"--since={self.status()['node']['revision'] + 1}")
        self.at_source("put", "/k", "seen")
        self.assertEqual(watch.line(), "seen")

    def test_leases_wait_for_the_promotion(self):
        self.start_pair()
        short, ended = self.at_source("lease", "grant", "4"), self.at_source("lease", "grant", "600")
        holder = self.spawn(CTL, "-e", self.source.url, "lease", "keep-alive", short)
        self.at_source("put", "/short", "", "--lease", short)
        self.at_source("put", "/ended", "", "--lease", ended)
        self.once()
        self.at_source("lease", "revoke", ended)
        self.once()
        self.assertEqual([lease["lease"] for lease in self.json("lease", "list")], [short])
        holder.kill()
        self.kill(self.source)
        until(lambda: self.standby()["lag_seconds"] > 6)
        self.assertEqual(self.json("lease", "show", short)[0]["remaining"], 4)

        began = time.monotonic()
        self.ctl("mirror", "promote")
        until(lambda: self.raw("list", "--count") == "0")
        self.assertGreaterEqual(time.monotonic() - began, 4)
        self.ctl("lease", "show", short, status=NOT_FOUND)

    def test_a_lease_that_reuses_the_id_of_an_ended_lease_gets_its_own_ttl(self):
        self.start_pair()
        self.once()
        # The mirror finds this lease only through its key, when the source no longer knows the TTL.
        self.post(self.source, "lease/grant", ID=7, TTL=300)
        self.post(self.source, "kv/put", key=b64("/k"), lease=7)
        self.post(self.source, "lease/revoke", ID=7)
        reused = threading.Event()

        def ttl_in_standby():
            return int(self.post(self.node, "lease/timetolive", ID=7).get("grantedTTL", 0))

        def reuse_id():
            """Grants the ID again before a listing can show the mirror that the first lease has ended."""
            if not reused.is_set() and ttl_in_standby() != 0:
                self.post(self.source, "lease/grant", ID=7, TTL=600)
                reused.set()

        self.follow(source=self.enterContext(proxy(self.source, True, None, LEASES_CALL, skip=None, on_call=reuse_id)))
        until(reused.is_set)
        until(lambda: ttl_in_standby() == 600)

    def test_users_and_roles_follow_the_source(self):
        self.start_pair()
        self.wait_for_cluster_version(2, self.source.socket)
        for line in ("put /app/k v", "user add root:r", "user add mirror:m", "user grant-role mirror root",
                     "user add alice:a", "user add gone:g", "role add app", "user grant-role alice app",
                     "role grant-permission app read /app/ --prefix", "role grant-permission app read /old",
                     "auth enable"):
            self.at_source(*line.split())
        self.ctl("mirror", "demote", "--from", self.source.url, "--from-user=alice:a", status=FAILED)
        self.assertIn(f"the source http://{self.source.url} needs the root role", self.stderr)

        mirror = self.follow("--from-user=mirror:m", "--user=mirror:m")
        self.ctl("get", "/app/k", status=FAILED)
        self.once("--from-user=mirror:wrong", "--user=mirror:m", status=FAILED)
        self.assertIn(f"{self.source.url} rejected the login of --from-user: authentication failed", self.stderr)
        self.once("--from-user=mirror:m", "--user=mirror:wrong", status=FAILED)
        self.assertIn(f"{self.node.url} rejected the login of --user: authentication failed", self.stderr)
        self.ctl("--user=alice:a", "mirror", "promote", status=FAILED)
        self.assertIn("root role", self.stderr)
        token = self.call("auth/authenticate", name="alice", password="a")["token"]
        for line in ("user delete gone", "role revoke-permission app /old", "user passwd root --new-user-password=n"):
            self.at_source("--user=mirror:m", *line.split())
        until(lambda: "token" in json.loads(self.execute(
            "curl", "-s", "--noproxy", "*", f"{self.node.url}/v3/auth/authenticate", "-d", '{"name":"root","password":"n"}')))
        self.wait_for(self.at_source("--user=root:n", "put", "/app/k", "w"))
        for query in ("user list", "user get alice", "role get app"):
            self.assertEqual(self.raw("--user=root:n", *query.split()), self.at_source("--user=root:n", *query.split()))
        self.assertEqual(self.send("GET", "/app/k", Authorization=token), b"w")
        self.assertEqual(mirror.stop(), 0)

    def test_another_login_copies_the_password_that_was_kept(self):
        self.start_pair()
        self.wait_for_cluster_version(2, self.source.socket)
        for line in ("user add root:r", "user add mirror:old", "user grant-role mirror root", "auth enable"):
            self.at_source(*line.split())
        self.once("--from-user=root:r", "--user=mirror:old")
        self.at_source("--user=root:r", "user", "passwd", "mirror", "--new-user-password=new")
        self.once("--from-user=root:r", "--user=mirror:old")
        self.assertIn("not copied: user passwd -- mirror", self.stderr)
        self.once("--from-user=root:r", "--user=mirror:old")
        self.assertIn("keeps its password", self.standby()["difference"])
        self.once("--from-user=root:r", "--user=root:r")
        self.assertFalse(self.standby().get("difference"))
        self.ctl("--user=mirror:old", "list", status=FAILED)
        self.ctl("--user=mirror:new", "list")

    def test_the_standby_survives_the_loss_of_a_member(self):
        self.source, = self.start_cluster(1)
        nodes = self.start_cluster(3)
        self.follow("--timeout=5")
        self.kill(nodes[0])
        self.node = nodes[1]
        self.wait_for(self.at_source("put", "/k", "v"))
        self.ctl("mirror", "promote", f"--min-revision={1 << 50}")
        self.assertGreater(int(self.raw("put", "/k", "w")), 1 << 50)

    def test_switchover_and_failback_of_the_guide_lose_nothing(self):
        self.start_pair()
        commands = re.findall(r"^ *metastorectl (.*)$", GUIDE.read_text(), re.M)
        self.assertEqual(len(commands), 2)
        for key in ("/once", "/twice", "/twice"):
            self.at_source("put", key, "v", *(["--ttl=600"] if key == "/once" else []))
        self.once()
        for _ in range(2):
            last = int(self.at_source("put", "/last", "v"))
            expected = self.keys(self.source.url)
            take_over, reverse = (
                command.replace("$PRIMARY", self.source.url).replace("$STANDBY", self.node.url).split()
                for command in commands)
            self.assertIn("state promoted", self.ctl(*take_over))
            self.at_source("put", "/late", "", status=FAILED)
            self.assertEqual(self.keys(self.node.url), expected)
            self.ctl(*reverse, "--once")
            self.source, self.node = self.node, self.source
            self.assert_mirrored()
            self.assertGreater(int(self.at_source("put", "/after", "")), last)
        # A restore continues at the revision of its time, so the switchovers must not have passed that.
        in_ten_seconds = revision_by_clock(ahead_s=10)
        self.assertLess(int(self.at_source("put", "/last", "")), in_ten_seconds)
