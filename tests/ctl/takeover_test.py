"""`metastorectl mirror takeover` and its failures. `make test-takeover` runs it under load."""
import os
import socket
import struct

from fixture import CONDITION, CTL, FAILED, STORAGES, UNAVAILABLE, USAGE, free_ports, needs_etcd
from flood import field, varint
from proxy import grpc_error, proxy
from takeover_fixture import TakeoverCase

PROMOTE_CALL, DEMOTE_CALL = "/metastorepb.Migration/Promote", "/metastorepb.Migration/Demote"
INJECTED = grpc_error(3, "injected")
STATE_BYTES, POSITION_BYTES = 48, 72  # without the peer URLs


class FromMetastore(TakeoverCase):
    def setUp(self):
        super().setUp()
        self.start_pair()
        self.wait_for_cluster_version(3, self.source.socket, self.node.socket)
        self.at_source("put", "/k", "v", "--ttl=600")

    def fail_before_the_promotion(self):
        with proxy(self.node, False, INJECTED, PROMOTE_CALL) as url:
            self.assert_fails("run the command again to finish", "-e", url, status=FAILED)
        self.assert_writable(None)

    def assert_superseded(self):
        self.assertIn("has taken over", self.execute("curl", "-sS", "--noproxy", "*", f"{self.source.url}/k"))

    def test_a_switchover_and_its_reverse_keep_revisions_and_leases(self):
        lease = self.at_source("lease", "grant", "600")
        for revision in 3, 5:
            self.assertEqual(self.at_source("put", "/last", "v"), str(revision))
            expected = self.keys(self.source.url)
            for _ in range(2):
                self.assertEqual(self.take_over(), "promoted")
            self.assertEqual(self.keys(self.node.url), expected)
            self.assertEqual(self.raw("list", "--revision=2"), "/k")
            self.ctl("lease", "keep-alive", lease, "--once")
            self.assert_fails("too late to abort", "--abort")
            self.assert_superseded()
            self.assert_writable(self.node)
            self.source, self.node = self.node, self.source
            self.env["METASTORE_ENDPOINTS"] = self.node.url

    def test_an_interrupted_takeover_is_aborted_or_finished_even_after_a_demotion(self):
        for options, state, writable in (["--abort"], "aborted", self.source), ([], "promoted", self.node):
            self.fail_before_the_promotion()
            self.at_source("mirror", "demote")
            self.assert_superseded()
            self.assertEqual(self.take_over(*options), state)
            self.assert_writable(writable)
        self.assertEqual(self.json("get", "/written")[0]["mod_revision"], 4)

    def test_an_interrupted_abort_must_be_repeated(self):
        self.fail_before_the_promotion()
        with proxy(self.source, False, INJECTED, PROMOTE_CALL) as url:
            self.assert_fails("repeat the abort", "--abort", source=url, status=FAILED)
        self.assert_fails("a takeover is in progress", "--dry-run")
        self.take_over("--abort")
        self.assert_writable(self.source)

    def test_an_abort_by_another_operator_prevents_the_promotion(self):
        self.assert_fails("another command has replaced", "--", CTL, "--json", "-e", self.node.url, "mirror",
                          "takeover", "--abort", "--from", self.source.url)
        self.assert_writable(self.source)

    def test_the_source_stays_fenced_if_another_operator_promotes_the_target(self):
        with proxy(self.source, True, None, DEMOTE_CALL, None, lambda: self.ctl("mirror", "promote")) as url:
            self.assert_fails("the target has been promoted", source=url)
        self.assert_writable(self.node)

    def test_no_other_command_makes_a_superseded_source_writable(self):
        other = self.start_two_clusters()
        self.once("-e", other.url)
        self.take_over()
        self.assert_fails("another cluster has taken over", "-e", other.url, "--abort")
        self.at_source("mirror", "promote", status=CONDITION)
        self.assert_writable(self.node)

    def test_a_target_whose_quota_is_too_small_does_not_take_over(self):
        for storage in STORAGES:
            self.node, = self.start_cluster(1, "--quota-backend-bytes=2000000", *storage)
            self.wait_for_cluster_version(3, self.node.socket)
            for number in range(4):
                self.at_source("put", f"/{number}", stdin=os.urandom(500_000).hex())
            for option in "--force", "--dry-run":
                self.assert_fails("raise its --quota-backend-bytes", option)
            self.assert_writable(self.source)

    def test_a_changed_password_of_the_login_is_not_lost(self):
        self.change_source("user add root:old", "user add other:o", "user grant-role other root", "auth enable")
        self.once("--from-user=root:old")
        self.at_source("--user=other:o", "user", "passwd", "root", "--new-user-password=new")
        self.assert_fails("blocker: .* keeps its password there", "--from-user=root:new", "--user=root:old")
        self.take_over("--from-user=other:o")
        self.assertEqual(self.raw("--user=root:new", "get", "/k"), "v")

    def test_a_failure_behind_the_fence_gives_the_source_back(self):
        with proxy(self.source, True, INJECTED, DEMOTE_CALL) as url:
            self.assert_fails("the takeover was aborted", source=url, status=FAILED)
        self.assert_writable(self.source)

    def test_an_election_in_the_source_is_waited_for(self):
        with proxy(self.source, False, grpc_error(14, "etcdserver: leader changed"), "/etcdserverpb.KV/Range") as url:
            self.assertEqual(self.take_over("--dry-run", source=url), "ready")

    def test_a_mistyped_stop_command_or_source_is_rejected(self):
        for program in "./missing", "missing", "/":
            self.assert_fails("not an executable file", "--", program, status=USAGE)
        self.assertIsNone(self.standby())
        self.take_over("--", "true")
        other, = self.start_cluster(1)
        self.assert_fails("but --from is cluster", "-e", self.node.url, source=other.url)

    def test_a_target_that_is_not_empty_is_rejected(self):
        self.ctl("put", "/own", "v")
        self.assert_fails("the target is not empty", "--force")
        self.assertEqual((self.raw("list"), self.standby()), ("/own", None))
        self.at_source("put", "/k", "v")


@needs_etcd
class FromEtcd(TakeoverCase):
    def backdate_last_copy(self, lag_ms):
        """Stores the standby's position again with a lag. See common/v3/import.def and common/kv/standby.h."""
        def call(mirror):
            request = field(4, mirror)
            self.execute("curl", "-fsS", "--noproxy", "*", "--http2-prior-knowledge", "-oresponse", "--data-binary", "@-",
                         "-Hcontent-type: application/grpc", f"{self.node.url}/metastorepb.Migration/Mirror",
                         stdin=struct.pack(">BI", 0, len(request)) + request)
            with open(f"{self.dir}/response", "rb") as response:
                return response.read()

        read, write, has_lag = b"\x08\x01", b"\x08\x03", b"\x30\x01"
        response = call(read + field(4, bytes(POSITION_BYTES)))
        state = response[response.index(b"http://") - STATE_BYTES - POSITION_BYTES:]
        epoch, = struct.unpack_from("<Q", state, 8)
        call(write + b"\x10" + varint(epoch) + field(4, state[STATE_BYTES:]) + has_lag + b"\x38" + varint(lag_ms))

    def test_a_killed_takeover_is_aborted_or_finished_and_a_restarted_etcd_stays_fenced(self):
        self.start_beside_etcd()
        lease = self.at_source("lease", "grant", "600")
        self.kill(self.drain())
        self.assert_writable(None)
        self.once(status=CONDITION)
        self.assertIn("a takeover is in progress", self.stderr)
        self.assertEqual(self.take_over("--abort"), "aborted")
        self.assert_writable(self.source)

        self.kill(self.drain())
        self.kill(self.source)
        self.source.status()
        self.assert_fails("an abort needs the source", "--abort", status=UNAVAILABLE)
        self.assertEqual(self.take_over("--", "touch", "switched"), "promoted")
        self.assertIn("switched", os.listdir(self.dir))
        self.assertEqual(self.raw("put", "/k", "v", "--lease", lease), "3")
        self.source = self.restart(self.source)
        self.assert_fails("the source is running at")
        self.assert_fails("too late to abort", "--abort")
        self.assert_writable(self.node)

    def test_the_preflight_check_lists_its_findings_and_changes_nothing(self):
        self.start_beside_etcd(source=["--enable-v2", "--max-txn-ops=999"])
        self.assertEqual(self.take_over("--dry-run"), "ready")
        self.assertRegex(self.stderr, "warning: .*--max-txn-ops=999")
        self.execute("curl", "-fsS", "--noproxy", "*", "-XPUT", f"{self.source.url}/v2/keys/old", "-dvalue=v")
        self.assert_fails("blocker: etcd has v2 keys")
        self.etcdctl("put", "k" * 70_000, "v")
        self.assert_fails("(?s)blocker: etcd has v2 keys.*blocker: .*has 70000 bytes", "--dry-run")
        self.assertIsNone(self.standby())
        self.assert_fails("has 70000 bytes", "--force")
        self.assert_writable(self.source)

    def test_an_alarm_blocks_the_takeover_and_is_not_disarmed(self):
        self.start_beside_etcd()
        for alarm in "NOSPACE", "CORRUPT":
            self.post(self.source, "maintenance/alarm", action="ACTIVATE", alarm=alarm, memberID=1)
            for option in "--force", "--abort":
                self.assert_fails(f"has a {alarm} alarm", option)
            self.assertIn(alarm, self.etcdctl("alarm", "disarm"))

    def test_a_fence_that_is_lifted_or_overridden_stops_the_takeover(self):
        self.start_beside_etcd()
        takeover = self.drain()
        self.post(self.source, "maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=1)
        self.expect(takeover, "has a NOSPACE alarm")
        self.etcdctl("alarm", "disarm")
        self.kill(self.drain())
        self.etcdctl("alarm", "disarm")
        self.assert_writable(self.source)
        self.assert_fails("fence has been lifted", *self.stop_command())
        self.take_over(*self.stop_command())
        self.assertEqual(self.raw("list"), "/written")

    def test_a_change_during_the_stop_command_stops_the_takeover(self):
        self.start_beside_etcd()
        for change, error in ("role add late", "changed behind the fence"), ("alarm disarm", "fence has been lifted"):
            # A child that survived would keep the command's output open.
            self.assert_fails(error, "--", "sh", "-c",
                              f"sleep 600 & etcdctl --endpoints {self.source.url} {change} >&2; wait")
        self.assert_writable(self.source)
        self.take_over(*self.stop_command())
        self.assertEqual((self.raw("list"), self.raw("role", "list")), ("/written", "late"))

    def test_no_snapshot_is_downloaded_behind_the_fence(self):
        self.start_beside_etcd()
        self.at_source("user", "add", "app:a")
        self.drain()
        metrics = self.execute("curl", "-fsS", "--noproxy", "*", f"{self.source.url}/metrics")
        # One is for the users, and one for the keys.
        self.assertRegex(metrics, r'grpc_server_started_total{grpc_method="Snapshot".*} 2\n')

    def test_a_source_that_is_down_is_not_trusted_to_have_kept_an_old_fence(self):
        self.start_beside_etcd()
        self.kill(self.drain())
        self.kill(self.source)
        self.source.status()
        self.backdate_last_copy(601_000)
        self.assert_fails("was fenced long ago")
        self.assertEqual(self.take_over("--force"), "promoted")

    def test_only_one_of_two_targets_takes_over(self):
        self.start_beside_etcd()
        other = self.start_two_clusters()
        self.once("-e", other.url)
        takeover = self.drain()
        for option in "--force", "--abort":
            self.assert_fails("another cluster is taking over", "-e", other.url, option)
        self.assert_writable(None)
        self.assertEqual(self.take_over(*self.stop_command()), "promoted")
        self.assertEqual(takeover.status(), 0)

    def test_a_source_that_was_restored_is_not_fenced(self):
        for is_compacted in False, True:
            self.start_beside_etcd()
            self.etcdctl("snapshot", "save", "snapshot")
            self.change_source(*["lease grant 600"] * 10, "put /k lost")  # Leases raise only the Raft index.
            self.once()
            data_dir = f"--data-dir=restored-{is_compacted}"
            self.etcdctl("snapshot", "restore", "snapshot", data_dir,
                         *(flag for flag in self.source.args if flag.startswith("--initial-")))
            self.source = self.restart(self.source, data_dir)
            self.at_source("put", "/k", "other")
            if is_compacted:
                self.compact_source()
            self.assert_fails("was restored")
            self.assert_writable(self.source)
            self.assertEqual(self.raw("get", "/k"), "lost")

    def test_the_user_of_the_source_needs_the_root_role(self):
        self.start_beside_etcd()
        self.change_source("user add root:r", "role add root", "user grant-role root root", "user add app:a",
                           "auth enable")
        self.assert_fails("--from-user", status=FAILED)
        self.assert_fails("needs the root role", "--from-user=app:a", status=FAILED)
        self.at_source("--user=root:r", "put", "/k", "v")
        self.take_over("--from-user=root:r", *self.stop_command())
        self.ctl("--user=app:a", "get", "/k", status=FAILED)
        self.assertEqual(self.raw("--user=root:r", "get", "/k"), "v")

    def test_a_source_without_a_member_or_without_a_quorum_is_not_fenced(self):
        _, second, third = self.start_three_members()
        self.once()
        self.kill(third)
        third.status()
        self.assert_fails(f"blocker: cannot read etcd's member .*{third.peer_url}")
        self.kill(second)
        self.assert_fails(self.source.url, "--force", "--timeout=2", status=UNAVAILABLE)
        self.restart(second)
        self.assertEqual(self.etcdctl("alarm", "list"), "")
        self.assertFalse(self.standby()["takeover"])

    def test_a_member_that_cannot_be_reached_does_not_count_as_stopped(self):
        self.start_beside_etcd()
        self.kill(self.drain())
        self.kill(self.source)
        self.source.status()
        port = next(int(flag.rpartition(":")[2]) for flag in self.source.args if flag.startswith("--listen-peer"))
        # The kernel ignores further connection attempts once the backlog is full.
        with socket.create_server(("127.0.0.1", port), backlog=0), socket.create_connection(("127.0.0.1", port)):
            self.assert_fails("cannot tell whether the member .* add --force", "--timeout=2", status=UNAVAILABLE)
            self.assertTrue(self.standby()["takeover"])
            self.assertEqual(self.take_over("--force"), "promoted")

    def test_a_closed_peer_port_does_not_hide_a_source_that_still_serves(self):
        self.start_beside_etcd(source=[f"--listen-peer-urls=http://127.0.0.1:{free_ports(1)[0]}"])
        self.kill(self.drain("--force"))
        self.kill(self.drain())
        self.assert_writable(None)
        self.kill(self.source)
        self.source.status()
        for program in [], ["--", "false"]:
            self.assert_fails("a firewall may be", "--timeout=2", *program, status=UNAVAILABLE)
        self.assertEqual(self.take_over("--", "true"), "promoted")
