"""Tests of three nodes with default timeouts on slow or distant links. Run them with `make test-links`.

Each node is in a zone of its own, behind tests/zones/link_emulator.c. The client has no delay.
"""
import concurrent.futures
import glob
import http.client
import json
import os
import re
import time
import unittest

from fixture import NODE, TIMEOUT_S, Case, suspend, until

EMULATOR = os.path.join(os.path.dirname(NODE), "link-emulator")
PREVIOUS = os.environ.get("MS_PREVIOUS_BINARY")
NODES = (1, 2, 3)
LARGE_BYTES = 1400000
SLOW = "300 1000 4000"  # The queue is long, so that only the senders can keep the delay short.


class LinkCase(Case):
    def start(self, link, *options, tls=False, programs=(NODE,) * 3):
        self.emulator = self.spawn(EMULATOR, *map(str, NODES))
        if (line := self.emulator.line()) != "ok":
            self.skipTest(line)
        self.addCleanup(self.emulator.wait)
        self.addCleanup(self.emulator.stdin.close)
        self.set_links(link)
        with open(os.open(f"{self.dir}/key", os.O_WRONLY | os.O_CREAT, 0o600), "w") as key:
            key.write(os.urandom(32).hex())
        self.options = (*options, f"--cluster-key-file={self.dir}/key" if tls else "--peer-allow-plaintext")
        self.programs = programs
        self.nodes = {number: self.start_member(number) for number in NODES}
        until(lambda: all(self.request(number, "GET", "/readyz")[0] == 200 for number in NODES))
        status = self.status(1)
        self.leader, self.term = int(status["leader"]), status["raftTerm"]
        self.followers = [number for number in NODES if number != self.leader]

    def start_member(self, number):
        peers = ",".join(f"http://10.77.0.{other}:9021" for other in NODES)
        return self.start_server("nsenter", f"--net=/proc/{self.emulator.pid}/fd/{100 + number}",
                                 self.programs[number - 1], f"--id={number}", f"--listen=10.77.0.{number}",
                                 f"--cluster={peers}", f"--data-dir={self.dir}", f"--memory-dir={self.dir}",
                                 "--memory-limit=512M", *(option.format(number) for option in self.options))

    def emulate(self, command):
        self.emulator.stdin.write(f"{command}\n".encode())
        words = self.emulator.line().split()
        self.assertEqual(words[0], "ok")
        return [int(word) for word in words[1:]]

    def set_links(self, link):
        for pair in "1 2", "1 3", "2 3":
            self.emulate(f"link {pair} {link}")

    def sent_bytes(self, sender, receiver):
        return self.emulate(f"stats {sender} {receiver}")[0]

    def request(self, number, method, path, body=None):
        connection = http.client.HTTPConnection(f"10.77.0.{number}:9121", timeout=TIMEOUT_S)
        try:
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def status(self, number):
        return json.loads(self.request(number, "POST", "/v3/maintenance/status", "{}")[1])

    def metric(self, number, name):
        text = self.request(number, "GET", "/metrics")[1].decode()
        return float(re.search(rf"^{re.escape(name)} (\S+)$", text, re.M)[1])

    def in_background(self, function, *args):
        return self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(function, *args)

    def has(self, number, key, value):
        return self.request(number, "GET", f"/{key}?consistency=serializable") == (200, value)

    def await_undisturbed(self, condition):
        """Waits for the condition. Meanwhile the leader must stay, and must confirm reads promptly."""
        def read_and_check():
            started = time.monotonic()
            self.assertEqual(self.request(self.leader, "GET", "/absent")[0], 404)
            self.assertLess(time.monotonic() - started, 1.5)
            return condition()

        until(read_and_check)
        self.assertEqual([self.status(number)["raftTerm"] for number in NODES], [self.term] * 3)


class Plaintext(LinkCase):
    tls = False

    def write_large(self, number):
        """Writes a value whose transfer outlasts the request timeout, and checks that it is sent once."""
        value = os.urandom(LARGE_BYTES)
        self.in_background(self.request, number, "PUT", "/large", value)
        self.await_undisturbed(lambda: self.has(self.leader, "large", value) or
                               self.sent_bytes(self.leader, self.followers[0]) > LARGE_BYTES * 0.9)
        until(lambda: all(self.has(other, "large", value) for other in NODES))
        self.assertEqual(self.request(number, "PUT", "/small", "value")[0], 204)
        self.await_undisturbed(lambda: True)
        self.assertLess(self.sent_bytes(self.leader, self.followers[0]), LARGE_BYTES * 1.3)
        self.assertLess(self.sent_bytes(self.followers[0], self.leader), LARGE_BYTES * 1.3)

    def has_compacted_large(self):
        """Returns true if a snapshot with the large value has replaced the leader's log entries.

        That snapshot is the last one, because the next is due only after as many bytes have been written again.
        It need not include the entries that the members appended right after the value.
        """
        directory = f"{self.dir}/{self.leader}"
        first_index = self.local_status(directory)["node"]["first_index"]
        try:
            return any(os.path.getsize(path) > LARGE_BYTES
                       for path in glob.glob(f"{directory}/snap/{first_index - 1:020}-*.snap"))
        except FileNotFoundError:  # A newer snapshot has replaced it.
            return False

    def test_large_write_at_the_leader(self):
        self.start(SLOW, tls=self.tls)
        round_trip_s = self.metric(self.leader, f'metastore_peer_round_trip_seconds{{To="{self.followers[0]}"}}')
        self.assertTrue(0.3 <= round_trip_s < 0.6, round_trip_s)
        self.write_large(self.leader)

    def test_large_write_at_a_follower(self):
        self.start(SLOW, tls=self.tls)
        self.write_large(self.followers[0])

    def test_snapshot_to_a_member_that_the_quorum_needs(self):
        self.start("0 0 100", "--snapshot-count=10", "--snapshot-catch-up-entries=0", tls=self.tls)
        behind, other = self.followers
        self.kill(self.nodes[behind])
        value = os.urandom(LARGE_BYTES)
        self.assertEqual(self.request(self.leader, "PUT", "/large", value)[0], 204)
        until(lambda: self.request(self.leader, "PUT", "/small", "value")[0] == 204 and self.has_compacted_large())
        self.set_links(SLOW)
        self.nodes[behind] = self.start_member(behind)
        until(lambda: self.sent_bytes(self.leader, behind) > 100000)
        self.emulate(f"cut {other}")
        self.await_undisturbed(lambda: self.has(behind, "large", value))
        self.assertLess(self.sent_bytes(self.leader, behind), LARGE_BYTES * 1.3)


class Tls(Plaintext):
    tls = True


class WrongMtu(LinkCase):
    def drop_large(self, senders, receivers, mtu_bytes=1400):
        for sender in senders:
            for receiver in receivers:
                self.emulate(f"mtu {sender} {receiver} {mtu_bytes}")

    def put_large(self, number):
        self.in_background(self.request, number, "PUT", "/large", os.urandom(4000))

    def summary(self, number):
        return self.local_status(f"{self.dir}/{number}")["health"]["summary"]

    def assert_leader_makes_way(self):
        until(lambda: int(self.status(self.followers[0]).get("leader", 0)) in self.followers)
        until(lambda: self.request(self.followers[0], "PUT", "/small", "value")[0] == 204)
        self.assertIn("links_blocked", self.ctl("-S", f"{self.dir}/{self.leader}/admin.sock", "events", "--json"))

    def test_leader_that_cannot_send_entries_makes_way(self):
        self.start("2 0 100", tls=True)
        self.drop_large([self.leader], self.followers)
        self.put_large(self.leader)
        self.assert_leader_makes_way()

    def test_leader_that_cannot_receive_proposals_makes_way(self):
        self.start("2 0 100")
        self.drop_large(self.followers, [self.leader])
        for number in self.followers:
            self.put_large(number)
        self.assert_leader_makes_way()

    def test_leader_stays_if_the_others_have_no_quorum_and_all_name_the_link(self):
        self.start("2 0 100")
        blocked, other = self.followers
        self.drop_large([self.leader], [blocked])
        self.put_large(self.leader)
        until(lambda: "degraded" in (summary := self.summary(other)) and "check the MTU" in summary)
        self.kill(self.nodes[other])
        self.put_large(self.leader)
        for number in self.leader, blocked:
            until(lambda: self.summary(number).startswith("unavailable: a link of the leader"))
            until(lambda: self.request(number, "GET", "/readyz")[0] == 503)
        self.drop_large([self.leader], [blocked], 0)
        until(lambda: self.request(blocked, "PUT", "/small", "value")[0] == 204)
        until(lambda: self.request(blocked, "GET", "/readyz")[0] == 200)
        self.assertEqual(self.status(blocked)["raftTerm"], self.term)

    def test_very_slow_link_is_not_taken_for_blocked(self):
        self.start("2 0 100")
        self.set_links("2 300 4000")
        value = os.urandom(250000)
        self.in_background(self.request, self.leader, "PUT", "/large", value)
        until(lambda: self.has(self.leader, "large", value) or self.assertNotIn("MTU", self.summary(self.leader)))
        self.assertEqual(self.status(self.leader)["raftTerm"], self.term)


class Other(LinkCase):
    def test_hung_leader_is_replaced_during_a_transfer(self):
        self.start(SLOW)
        raftd = self.worker(f"{self.dir}/{self.leader}", "raftd")
        self.in_background(self.request, self.leader, "PUT", "/large", os.urandom(LARGE_BYTES))
        until(lambda: self.sent_bytes(self.leader, self.followers[0]) > 200000)
        suspend(raftd)  # It dies with its supervisor, unless that replaces it first.
        started = time.monotonic()
        until(lambda: self.status(self.followers[0])["raftTerm"] != self.term)
        self.assertLess(time.monotonic() - started, 5, "the rest of the value would take 10 s")

    def test_fast_distant_link_is_filled(self):
        self.start("80 50000 1000", "--request-timeout=30s")
        value = os.urandom(100000)

        def write(count):
            with concurrent.futures.ThreadPoolExecutor(32) as pool:
                statuses = pool.map(lambda _: self.request(self.leader, "PUT", "/key", value)[0], range(count))
                self.assertEqual(set(statuses), {204})

        write(100)
        started = time.monotonic()
        write(300)
        self.assertGreater(300 * len(value) * 8 / (time.monotonic() - started), 0.7 * 50e6)
        window_bytes = self.metric(self.leader, f'metastore_peer_window_bytes{{To="{self.followers[0]}"}}')
        self.assertLess(window_bytes, 4 * 500000, "the bandwidth-delay product is 500 kB")

    def test_slow_member_does_not_delay_the_others(self):
        self.start("2 0 100")
        slow = self.followers[0]
        self.emulate(f"link {self.leader} {slow} {SLOW}")
        for _ in range(100):
            self.assertEqual(self.request(self.leader, "PUT", "/key", os.urandom(500000))[0], 204)
        self.await_undisturbed(lambda: True)
        self.assertEqual(self.metric(self.leader, "metastore_peer_messages_dropped_total"), 0)

    def test_entries_for_another_zone_are_compressed(self):
        self.start(SLOW, "--zone=zone-{}")
        value = "".join(f'{{"name": "pod-{i}", "phase": "Running"}}' for i in range(30000)).encode()
        until(lambda: self.request(self.leader, "PUT", "/small", "value")[0] == 204 and
              self.metric(self.leader, "metastore_peer_compression_input_bytes_total") > 0)
        self.assertEqual(self.request(self.leader, "PUT", "/large", value)[0], 204)
        until(lambda: all(self.has(number, "large", value) for number in NODES))
        self.assertLess(self.sent_bytes(self.leader, self.followers[0]), len(value) / 4)

    @unittest.skipUnless(PREVIOUS, "MS_PREVIOUS_BINARY is not set")
    def test_previous_release_replicates_in_both_directions(self):
        self.start("30 0 100", programs=(NODE, PREVIOUS, NODE))
        for leader in NODES:
            self.ctl("-S", f"{self.dir}/{leader}/admin.sock", "leader", "transfer", str(leader))
            for number in NODES:
                value = os.urandom(LARGE_BYTES)
                self.assertEqual(self.request(number, "PUT", "/large", value)[0], 204)
                until(lambda: all(self.has(other, "large", value) for other in NODES))
