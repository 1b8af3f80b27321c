"""Leads a member through the states of gate_test.py, and checks that it attracts no real gRPC client."""
import os
import time

import full_disk_test
import gate_test
import grpc
from fixture import TIMEOUT_S, Case, b64, free_ports, isolate, needs_etcd, until
from flood import field

DIVERTING = ("joining", "catching up", "restarted alone", "quarantined", "repairing", "users lost")
OPTIONS = [("grpc.enable_http_proxy", 0), ("grpc.lb_policy_name", "round_robin"), ("grpc.use_local_subchannel_pool", 1)]
PUT = field(1, b"/balanced") + field(2, b"value")
LARGE_PUT = field(1, b"/balanced") + field(2, b"v" * 400_000)  # gRPC's C core would not send it a second time.
HELD_S = 1


def is_held(port):
    """Returns true if a new gRPC client gets no handshake."""
    with grpc.insecure_channel(f"127.0.0.1:{port}", OPTIONS) as channel:
        try:
            grpc.channel_ready_future(channel).result(HELD_S)
        except grpc.FutureTimeoutError:
            return True
    return False


class Divert(gate_test.Open):
    def channel(self, *numbers):
        return grpc.insecure_channel("ipv4:" + ",".join(f"127.0.0.1:{self.ports[each]}" for each in numbers), OPTIONS)

    def put(self, channel, request=PUT):
        return channel.unary_unary("/etcdserverpb.KV/Put").future(request, TIMEOUT_S)

    def version(self):
        return int(self.call("kv/range", key=b64("/balanced"), keys_only=True).get("kvs", [{}])[0].get("version", 0))

    def open_streams(self, can_write=True):
        """Lets a client connect while the member still serves."""
        self.relay.allow()
        self.await_probe("ok")
        self.connected = self.enterContext(self.channel(0, 1, 2))
        grpc.channel_ready_future(self.connected).result(TIMEOUT_S)

    def check(self, state):
        if state not in DIVERTING:
            return
        self.assertTrue(is_held(self.ports[2]), state)
        version = self.version()
        with self.connected if state in ("quarantined", "repairing") else self.channel(2, 0, 1) as channel:
            for request in 3 * [PUT, LARGE_PUT]:
                self.put(channel, request).result()
        self.assertEqual(self.version() - version, 6, state)

    def test_a_client_with_all_endpoints_has_no_error(self):
        self.start_others(3)
        self.join(self.native(2, 3), self.partition, self.corrupt_log, self.corrupt_state)

    def start_behind(self):
        self.start_others(3)
        self.command = self.native(2, 3)
        self.put_bulk()
        self.relay.allow(0)
        self.start()

    def test_a_client_with_one_endpoint_waits(self):
        self.start_behind()
        with self.channel(2) as channel:
            write = self.put(channel)
            time.sleep(HELD_S)
            self.assertFalse(write.done())
            self.relay.allow()
            write.result()
        self.assertEqual(self.version(), 1)

    def test_a_client_that_picks_the_first_endpoint_moves_on(self):
        self.start_behind()
        target = "ipv4:" + ",".join(f"127.0.0.1:{self.ports[each]}" for each in (2, 0))
        # The second option shortens the time limit of an attempt to connect.
        with grpc.insecure_channel(target, [OPTIONS[0], ("grpc.min_reconnect_backoff_ms", 1000)]) as channel:
            self.put(channel).result()
        self.assertTrue(is_held(self.ports[2]))

    def test_http_clients_and_metastorectl_reach_a_member_that_diverts(self):
        self.start_others(3)
        self.command = self.native(2, 3)
        self.start()
        self.open_streams()
        self.crash()
        self.relay.cut()
        self.start()
        url = f"http://127.0.0.1:{self.ports[2]}"
        for protocol in "--http1.1", "--http2-prior-knowledge":
            self.assertEqual(self.execute("curl", "-sS", "--noproxy", "*", protocol, url + "/readyz"), "no leader\n")
        self.assertIn("past", self.raw("-e", url, "get", "/secret", "--local"))
        self.assertTrue(is_held(self.ports[2]))

    def test_a_client_waits_for_a_cluster_that_is_starting(self):
        """Two of four members can elect no leader, and each could send the call on to the other."""
        self.peers += [f"http://127.0.0.1:{port}" for port in free_ports(1)]
        self.ports += free_ports(1)
        for number in (0, 1):
            self.addCleanup(self.kill, self.spawn(*self.native(number, 4)))
        for number in (0, 1):
            self.await_probe("", "/version", number)
            until(lambda number=number: 2 == sum("no_leader" in each["problems"]
                                                 for each in self.local_status(f"n{number}")["members"]))
        with self.channel(0, 1) as channel:
            write = self.put(channel)
            time.sleep(HELD_S)
            self.addCleanup(self.kill, self.spawn(*self.native(3, 4)))
            write.result()
        self.assertEqual(self.version(), 1)

    @needs_etcd
    def test_etcds_client_waits_with_a_large_write(self):
        self.start_behind()
        client = self.spawn("etcdctl", f"--endpoints=127.0.0.1:{self.ports[2]}", f"--command-timeout={TIMEOUT_S}s",
                            f"--dial-timeout={TIMEOUT_S}s", "put", "/balanced")
        with client.stdin, open(client.stdin.fileno(), "wb", closefd=False) as buffered:
            buffered.write(b"v" * 500_000)
        self.assertTrue(is_held(self.ports[2]))
        self.relay.allow()
        self.assertEqual((client.status(), self.version()), (0, 1))

    def test_the_restart_of_a_worker_diverts_nobody(self):
        self.start_behind()
        self.open_streams()
        with self.channel(2) as channel:
            states = []
            grpc.channel_ready_future(channel).result(TIMEOUT_S)
            channel.subscribe(states.append)
            for name in ("raftd", "storaged"):
                self.kill_worker(name)
                self.put(channel).result()
            self.assertEqual(set(states), {grpc.ChannelConnectivity.READY})
            self.kill_worker("apid")
            until(lambda: self.put(channel).exception() is None, "a new connection")


class FullDisk(Case):
    setUpClass = staticmethod(isolate)

    def test_a_full_member_diverts_clients_only_while_the_others_can_serve(self):
        peers = free_ports(3)
        members = first, second, full = [full_disk_test.Member(self, number, peers, []) for number in (1, 2, 3)]
        full.put("/joined", "")
        full.fill()
        until(lambda: first.put("/load", os.urandom(400_000).hex()) or "no_space" in str(self.local_status(full.socket)),
              "a member that lags for lack of space")

        def put_to(*targets):
            target = "ipv4:" + ",".join(f"127.0.0.1:{member.port}" for member in targets)
            return self.enterContext(grpc.insecure_channel(target, OPTIONS)).unary_unary("/etcdserverpb.KV/Put")

        put = put_to(*members)
        until(lambda: is_held(full.port), "a member that diverts")
        for _ in range(9):
            put(PUT, TIMEOUT_S)
        self.assertEqual(full.send("PUT", "/rest", "x")[0], 507)

        second.fill()
        until(lambda: first.send("PUT", "/load", os.urandom(400_000).hex())[0] == 507, "a full majority")
        until(lambda: put_to(full).future(PUT, 2).code() == grpc.StatusCode.RESOURCE_EXHAUSTED, "the cluster's result")


for inherited in filter(lambda name: name.startswith("test_"), vars(gate_test.Open)):
    setattr(Divert, inherited, None)
