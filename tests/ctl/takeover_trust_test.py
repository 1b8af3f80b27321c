"""What a takeover believes, and what it does to its source. `make test-takeover T=generated` varies the data."""
import contextlib
import os
import re
import socket
import subprocess
import threading

from fixture import CONDITION, FAILED, UNAVAILABLE, b64, free_ports, needs_etcd
from proxy import proxy
from takeover_fixture import TakeoverCase

ALARM_CALL, ROOT = "/etcdserverpb.Maintenance/Alarm", "--from-user=root:r"


class Relay(contextlib.ExitStack):
    """Forwards each new connection to `target`. on_data() is called before a part of a response is passed on."""

    def __init__(self, port, target, on_data=lambda data: None):
        super().__init__()
        self.target, self.on_data = target, on_data
        self.listener = self.enter_context(socket.create_server(("127.0.0.1", port)))
        self.url = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.callback(self.reject)
        threading.Thread(target=self.serve, daemon=True).start()

    def reject(self):
        """Rejects new connections and keeps the others, as a firewall does."""
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)

    def serve(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.connect, args=self.listener.accept()[:1], daemon=True).start()

    def connect(self, client):
        with client, contextlib.suppress(ConnectionError), socket.create_connection(self.target.split(":")) as server:
            requests = threading.Thread(target=self.pump, args=(client, server, len), daemon=True)
            requests.start()
            self.pump(server, client, self.on_data)
            requests.join()

    def pump(self, sender, receiver, on_data):
        with contextlib.suppress(OSError):
            receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := sender.recv(65536):
                on_data(data)
                receiver.sendall(data)
        with contextlib.suppress(OSError):
            receiver.shutdown(socket.SHUT_RDWR)


@needs_etcd
class Trust(TakeoverCase):
    @contextlib.contextmanager
    def at_the_fence(self, action):
        """Yields an address of the source that runs `action` once, as soon as the fence is up."""
        pending = [action]
        with Relay(0, self.source.url, lambda _: pending and "alarms" in self.post(self.source, "maintenance/alarm")
                   and pending.pop()()) as relay:
            yield relay.url

    def start_behind_relays(self):
        """Starts an etcd that advertises the addresses of two relays, and returns these."""
        client, peer, real_peer = free_ports(3)
        self.start_beside_etcd(source=[
            f"--advertise-client-urls=http://127.0.0.1:{client}", f"--listen-peer-urls=http://127.0.0.1:{real_peer}",
            f"--initial-advertise-peer-urls=http://127.0.0.1:{peer}", f"--initial-cluster=default=http://127.0.0.1:{peer}"])
        return self.enterContext(Relay(client, self.source.url)), self.enterContext(Relay(peer, f"127.0.0.1:{real_peer}"))

    def source_metric(self, pattern):
        metrics = self.execute("curl", "-fsS", "--noproxy", "*", f"{self.source.url}/metrics")
        return float(re.search(pattern + r".* (\S+)\n", metrics)[1])

    def test_users_that_change_behind_the_fence_are_never_copied_and_can_be_restored(self):
        self.start_beside_etcd(source=["--bcrypt-cost=4"])
        self.change_source("user add root:r", "role add root", "user grant-role root root", "user add guest:g",
                           "role add app", "role grant-permission app read /app --prefix", "role add old",
                           "user grant-role guest old", "put /secret v", "auth enable")
        self.assertEqual(self.take_over(ROOT, "--dry-run"), "ready")
        self.assertIn("lets any client change users", self.stderr)
        takeover = self.drain(ROOT)
        self.post(self.source, "auth/user/grant", user="guest", role="root")
        self.expect(takeover, "etcdctl user revoke-role -- guest root")
        self.assertEqual(takeover.status(), CONDITION)
        for change in (["role", "delete", "old"], ["user", "add", "$(touch hacked):p"],
                       ["role", "grant-permission", "app", "readwrite", "/app", "--prefix"],
                       ["role", "grant-permission", "app", "read", "", "--prefix"], ["put", "/writable", "v"]):
            self.etcdctl("--user=root:r", *change)
        self.once(ROOT, status=CONDITION)
        for options in ["--force"], ["--abort"]:
            self.assert_fails("differ from those before the fence", ROOT, *options)
        undo = "\n".join(re.findall("^  etcdctl .*", self.stderr, re.M))
        self.execute("bash", "-ec", undo.replace("etcdctl", f"etcdctl --user=root:r --endpoints={self.source.url}"))
        self.assertNotIn("hacked", os.listdir(self.dir))
        self.assertEqual(self.take_over(ROOT, "--abort"), "aborted")
        self.assertIn("start the mirror again", self.stderr)

        with self.at_the_fence(lambda: self.post(self.source, "auth/user/changepw", name="guest", password="new")) as url:
            self.assert_fails("etcdctl user passwd -- guest", ROOT, *self.stop_command(), source=url)
        self.post(self.node, "auth/authenticate", name="guest", password="g")
        self.assertEqual(self.take_over(ROOT, "--abort", "--force"), "aborted")
        self.take_over(ROOT, *self.stop_command())
        self.ctl("--user=guest:new", "get", "/secret", status=FAILED)
        self.assertIn("permission denied", self.stderr)

    def test_rejected_connections_prove_nothing_even_to_a_later_run(self):
        client, peer = self.start_behind_relays()
        takeover = self.start_mirror("takeover", "--timeout=3", source=client.url)
        self.expect(takeover, "stop all members")
        peer.reject()
        self.expect(takeover, f"waiting for the member at http://{client.url}")
        client.reject()
        self.expect(takeover, "a firewall may be rejecting")
        self.assert_fails("a firewall may be rejecting", "--timeout=2", source=client.url, status=UNAVAILABLE)
        self.assert_writable(None)
        self.kill(self.source)
        self.assertEqual(self.take_over("--force", source=client.url), "promoted")

    def test_a_peer_url_must_lead_to_its_member_but_may_be_a_proxy(self):
        _, peer = self.start_behind_relays()
        real_peer, peer.target = peer.target, self.node.url
        self.assert_fails("blocker: .* belongs to another server", "--dry-run")
        peer.target = real_peer
        self.assertEqual(self.take_over(*self.stop_command()), "promoted")

    def test_an_abort_warns_only_of_a_request_that_may_still_arrive(self):
        self.start_beside_etcd()
        for lost_call in 1, None:
            with proxy(self.source, False, None, ALARM_CALL, lost_call) as url:
                takeover = self.start_mirror("takeover", source=url)
                self.expect(takeover, "stop all members")
                self.kill(takeover)
            self.assertEqual(self.take_over("--abort"), "aborted")
            self.assertEqual("may still arrive" in self.stderr, lost_call is not None)

    def test_an_abort_needs_the_right_source_and_the_target(self):
        self.start_beside_etcd()
        self.kill(self.drain())
        source = self.source
        self.start_etcd("--data-dir=other")
        self.assert_fails("belongs to cluster", "--abort", source=self.etcd.url, status=FAILED)
        self.kill(self.node)
        self.assert_fails("an abort needs the target", "--abort", status=UNAVAILABLE)
        self.assertIn("alarms", self.post(source, "maintenance/alarm"))

    def test_a_stop_command_that_hangs_is_named(self):
        self.start_beside_etcd()
        self.kill(self.drain())
        takeover = self.start_mirror("takeover", "--timeout=2", program=["--", "sleep", "infinity"])
        self.expect(takeover, "waiting for the stop command sleep")
        self.kill(takeover)

    def test_only_reusable_leases_are_read_again_behind_the_fence(self):
        def regrant():
            self.post(self.source, "lease/revoke", ID=7)
            self.post(self.source, "lease/grant", ID=7, TTL=900)
            counts.append(self.source_metric(TTL_CALLS))

        TTL_CALLS, counts = 'grpc_server_started_total{grpc_method="LeaseTimeToLive"', []
        self.start_beside_etcd(source=["--unsafe-no-fsync"])
        self.execute("curl", "-fsS", "--noproxy", "*", f"{self.source.url}/v3/lease/grant?[1-1500]", '-d{"TTL":600}')
        self.post(self.source, "lease/grant", ID=7, TTL=600)
        with proxy(self.source, True, None, ALARM_CALL, None, lambda: not counts and self.standby() and regrant()) as url:
            takeover = self.start_mirror("takeover", source=url)
            self.expect(takeover, "stop all members")
            self.kill(takeover)
        self.assertLess(self.source_metric(TTL_CALLS) - counts[0], 500)
        self.assertEqual(self.post(self.node, "lease/timetolive", ID=7)["grantedTTL"], "900")

    def test_history_that_the_standby_lacks_is_shown_and_blocks_until_it_is_compacted(self):
        self.start_beside_etcd("--max-request-bytes=1100000")
        self.post(self.source, "kv/txn", success=[{"request_put": {"key": b64(key), "value": b64("v" * 600_000)}}
                                                  for key in "ba"])
        self.at_source("put", "/last", "v")
        for _ in "empty", "seeded":
            self.assert_fails("blocker: .* history before revision 3", "--dry-run")
            self.once()
        self.assertIn("history before revision 3", self.standby()["difference"])
        self.post(self.source, "kv/compaction", revision=3)
        self.assertEqual(self.take_over(*self.stop_command()), "promoted")

    def test_a_download_ends_before_it_fills_the_quota(self):
        def write(data):
            """Makes the source write faster than it sends. Compactions would free the space."""
            # The mirror's limit is 48 MB. Further writes would race with its next check of the size.
            if len(data) > 16_000 and self.source_metric("\netcd_mvcc_db_total_size_in_bytes") < 50_000_000:
                self.post(self.source, "kv/compaction", revision=self.at_source("put", "/hot", stdin="v" * 200_000))

        self.start_beside_etcd(source=["--unsafe-no-fsync", "--quota-backend-bytes=64000000"])
        for number in range(40):
            self.at_source("put", f"/{number}", stdin="v" * 1_000_000)
        self.post(self.source, "maintenance/defragment")  # The free pages depend on how etcd batched the writes.
        with Relay(0, self.source.url, write) as relay:
            mirror = self.start_mirror(source=relay.url)
            self.expect(mirror, "could reach its quota")
            self.assertEqual(mirror.status(), CONDITION)
        self.assert_writable(self.source)

    def test_members_are_equal_after_a_full_compaction_and_a_restart(self):
        members = self.start_three_members()
        self.compact_source()
        self.kill(members[1])
        self.start_server(*members[1].args)
        self.assertEqual(self.take_over("--dry-run"), "ready")

    def test_large_members_are_compared_without_stopping_their_writes(self):
        self.start_three_members()
        for number in range(110):
            self.execute("sh", "-c", f"head -c 1000000 /dev/zero | etcdctl --endpoints={self.source.url} put /{number}")
        self.assertEqual(self.take_over("--dry-run"), "ready")
        self.assertEqual(self.source_metric('grpc_server_started_total{grpc_method="HashKV"'), 0)

    def test_a_mirror_waits_neither_for_an_isolated_member_nor_for_many_roles(self):
        def pass_only_status(data):
            if getattr(connection, "has_status", False) and len(data) > 40:
                done.wait()
            connection.has_status = getattr(connection, "has_status", False) or version in data

        members, connection, done = self.start_three_members(), threading.local(), threading.Event()
        self.addCleanup(done.set)
        version = self.post(self.source, "maintenance/status")["version"].encode()
        for number in range(17):
            self.post(self.source, "auth/role/add", name=str(number))
        with Relay(0, members[2].url.removeprefix("http://"), pass_only_status) as relay:
            self.once("--timeout=3600", source=f"{members[0].url},{members[1].url},{relay.url}")
        self.assertIn("cannot read etcd's member", self.stderr)
        self.assertEqual(self.source_metric('grpc_server_started_total{grpc_method="RoleGet"'), 0)

    def test_a_stolen_root_user_reaches_no_other_standby_and_can_be_taken_back(self):
        self.start_beside_etcd(source=["--bcrypt-cost=4"])
        self.change_source("user add root:r", "role add root", "user grant-role root root", "auth enable")
        self.kill(self.drain(ROOT))
        self.post(self.source, "auth/user/changepw", name="root", password="stolen")
        self.assert_fails("etcdctl user passwd", ROOT, "--abort", status=FAILED)
        self.execute("etcdctl", "--endpoints", self.source.url, "user", "passwd", "root", "--interactive=false", stdin="r\n")
        self.start_cluster(1)
        self.once(ROOT, status=CONDITION)
        self.assertIn("any client can change", self.stderr)
        self.assertEqual(self.take_over(ROOT, "-e", self.node.url, "--abort", "--force"), "aborted")

    def test_a_mirror_can_follow_through_a_proxy_that_balances_requests(self):
        members, url = self.start_three_members(), f"127.0.0.1:{free_ports(1)[0]}"
        self.at_source("put", "/large", stdin="v" * 1_000_000)
        balancer = self.enterContext(subprocess.Popen(
            ["etcd", "grpc-proxy", "start", f"--listen-addr={url}", f"--advertise-client-url={url}",
             "--endpoints=" + ",".join(member.url for member in members)], cwd=self.dir, stderr=subprocess.DEVNULL))
        self.addCleanup(balancer.kill)
        self.execute("etcdctl", "--endpoints", url, "--dial-timeout=50s", "--command-timeout=50s", "get", "/ready")
        self.once("--max-rate=1", source=url)
        self.assert_mirrored()
