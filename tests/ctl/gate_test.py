"""Leads a member through every state, and checks every request and open stream against gate_table.py.

Each way of adding the member is tested with and without authentication. The states after the join are
divided among these runs, so that each occurs with and without authentication. With MS_LONG=1, every run has them all.
"""
import contextlib
import glob
import json
import os
import re
import signal
import struct
import time
import unittest

import gate_table
from fixture import LIVENESS_DEADLINE, NODE, STORAGES, TIMEOUT_S, Case, b64, free_ports, suspend, until
from gate_client import Connection, Relay
from gate_table import STATES, enumerators, grpc

REQUESTS = list(gate_table.requests())
PUBLIC = ("probe", "ready", "health", "login")
CLOSES_CONNECTIONS = ("superseded",)
BULK_BYTES = 200_000
ATTACH, WRITE, DEMOTE = 2, 3, 6  # See common/kv/import.h.
SUPERSEDED = 32  # See common/kv/standby.h.
checked = []


def tearDownModule():
    print(f"\n{len(checked)} cells: {len(REQUESTS)} requests and the open streams, in {len(set(checked))} states")


def outcome(response):
    """Returns a letter of the table, or D if the request was denied for lack of credentials."""
    status, text = response.headers.get(":status"), response.headers.get("grpc-message", "").encode() + response.body
    if not response.body and not response.has_ended:
        return "W"
    if status == "401" or b"user name is empty" in text:
        return "D"
    is_rejected = (status in ("503", "504") or response.headers.get("grpc-status") == "14"
                   or re.search(rb'"(grpc_)?code":(14|503)\b', text) or text == b"\0\0\0\0\2\x08\2")  # NOT_SERVING
    return "R" if is_rejected else "S"


class Rows(unittest.TestCase):
    def test_every_call_route_and_condition_has_a_row(self):
        self.assertEqual({name for _, names, _ in gate_table.RPCS for name in names.split()},
                         set(re.findall(r"^CALL\((\w+)", gate_table.source("common/v3/calls.def"), re.M)))
        self.assertEqual({name for _, name, _ in gate_table.ROUTES} - {"CONSOLE"},
                         enumerators("apid/rest/request.h", "api_kind", "API_") - {"UNKNOWN"})
        # LEFT_BEHIND only diverts clients, which divert_test.py checks. succession_test.py checks REPLACED.
        self.assertEqual({name for state in STATES.values() for name in state.conditions} | {"LEFT_BEHIND", "REPLACED"},
                         enumerators("apid/store/gate.h", "gate_condition", "GATE_"))

    def test_every_state_is_visited(self):
        self.assertEqual({name.partition(", ")[0] for name in STATES},
                         set(re.findall(r'self\.check\("(.+?)"', gate_table.source("tests/ctl/gate_test.py"))))


class Open(Case):
    """Members 0 and 1 are healthy. Member 2 is the subject, and gets its peer traffic through a relay."""
    has_auth = False

    def setUp(self):
        super().setUp()
        *ports, self.hidden = sorted(free_ports(7), key=str)
        self.ports, self.peers = ports[3:], [f"http://127.0.0.1:{port}" for port in ports[:3]]
        self.relay = self.enterContext(Relay(ports[2], self.hidden))
        self.token, self.is_learner, self.streams, self.environment = "", False, [], {}
        self.env.update(METASTORE_ENDPOINTS=f"127.0.0.1:{self.ports[0]}", METASTORE_MEMORY_DIR=self.dir,
                        METASTORE_MEMORY_LIMIT="512M", METASTORE_LIVENESS_DEADLINE=LIVENESS_DEADLINE,
                        METASTORE_REQUEST_TIMEOUT=f"{TIMEOUT_S // 2}s", METASTORE_RESTART_INTENSITY="100",
                        METASTORE_PASSWORD_HASH="bcrypt", METASTORE_API_WORKERS="1")

    # ---- nodes ----

    def common(self, number, size):
        return (f"--name=n{number}", "--heartbeat-interval=20", "--election-timeout=500", "--bcrypt-cost=4",
                "--initial-cluster=" + ",".join(f"n{each}={self.peers[each]}" for each in range(size)),
                *[f"--listen-peer-urls=http://127.0.0.1:{self.hidden}"] * (number == 2))

    def native(self, number, size, *options):
        return (NODE, *self.common(number, size), f"--node-dir=n{number}", f"--port={self.ports[number]}",
                f"--advertise-peer-urls={self.peers[number]}", *options)

    def like_etcd(self):
        url = f"http://127.0.0.1:{self.ports[2]}"
        return (NODE, "etcd", *self.common(2, 3), "--data-dir=n2", "--initial-cluster-state=existing",
                f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                f"--initial-advertise-peer-urls={self.peers[2]}")

    def request(self, number, *request):
        with Connection(self.ports[number], self.token) as connection:
            return connection.call(*request)

    def call(self, path, **fields):
        response = self.request(0, "POST", "/v3/" + path, json.dumps(fields).encode())
        self.assertEqual(response.headers[":status"], "200", response)
        return json.loads(response.body)

    def await_probe(self, text, path="/readyz", number=2):
        def matches():
            with contextlib.suppress(ConnectionError):
                return re.match(text, self.request(number, "GET", path).body.decode())
        until(matches, f"{path} to say {text}")

    def put_bulk(self, count=1):
        """Writes entries that the relay can hold back. Returns a part of the last value."""
        for _ in range(count):
            value = os.urandom(BULK_BYTES)
            self.ctl(*["--user=root:secret"] * bool(self.token), "put", "/bulk", stdin=value)
        return value[:32]

    def start_others(self, size, *options):
        for number in (0, 1):
            self.addCleanup(self.kill, self.spawn(*self.native(number, size, "--leader-priority=1", *options)))
        for number in (0, 1):
            self.await_probe("ok", "/readyz?exclude=none", number)
        self.wait_for_cluster_version(3, "n0")
        self.call("kv/put", key=b64("/secret"), value=b64("past"))
        for lease in (1, 2, 3):
            self.call("lease/grant", ID=lease, TTL=3600)
        self.call("election/campaign", name=b64("held"), lease=1)

    def start(self, *options, **environment):
        self.subject = self.spawn(*self.command, *options, METASTORE_SNAPSHOT_CATCH_UP_ENTRIES="0",
                                  **self.environment, **environment)
        self.addCleanup(self.kill, self.subject)
        self.await_probe("", "/version")
        self.worker("n2", "raftd")

    def crash(self):
        self.streams = []
        self.kill(self.subject)

    def kill_worker(self, name, number=signal.SIGKILL):
        pid = self.worker("n2", name)
        os.kill(pid, number)
        until(lambda: self.worker("n2", name) != pid)

    def files(self, pattern):
        return glob.glob(f"{self.dir}/n2/**/{pattern}", recursive=True)

    def status(self):
        return self.local_status("n2")["node"]

    # ---- the table ----

    def check_requests(self, state, token):
        is_anonymous = self.has_auth and not token

        def allowed(request):
            letter = STATES[state].outcomes[request.column]
            letters = {"W": "WR", "?": "SWR"}.get(letter, letter)
            if state in ("superseded", "seeding") and request.name == "REST MEMBER_REMOVE":
                letters = "R"  # It first reads the key of the same name.
            if state == "seeding" and request.name.endswith(" SNAPSHOT"):
                letters = "R"  # etcd would serve the file as a complete store.
            if is_anonymous and request.column not in PUBLIC and "AUTH_STATUS" not in request.name:
                # Before it denies a request, a member tries to update its users.
                return "D" if state == "serving" else "DWR"
            return letters

        with contextlib.ExitStack() as stack:
            # After a large response, the waiting requests of a connection would hold up the others.
            to = {column: stack.enter_context(Connection(self.ports[2], token)) for column in gate_table.COLUMNS}
            cells = [(request, allowed(request), to[request.column].send(*request.arguments)) for request in REQUESTS
                     if not (token and "AUTH_DISABLE" in request.name)]
            for request, letters, response in cells:
                to[request.column].wait(lambda: "W" in letters or outcome(response) != "W")
            # Give the requests that must wait some event loop iterations in which to be served.
            for connection in 2 * list(to.values()) if state not in CLOSES_CONNECTIONS else ():
                connection.call("GET", "/version")
        wrong = [f"{request.name} ({request.column}) is not {letters}: {response}"
                 for request, letters, response in cells if outcome(response) not in letters]
        if wrong:
            self.fail("\n".join([f"{state}, {'as root' if token else 'anonymous'}:", *wrong]))
        checked.extend([state] * len(cells))

    def check(self, state):
        for holds, variant in ((self.has_auth, "users"), (self.is_learner, "learner")):
            if holds and f"{state}, {variant}" in STATES:
                state += f", {variant}"
        for token in sorted({"", self.token}):
            self.check_requests(state, token)
        for column, response in self.streams:
            must_end = STATES[state].outcomes[column] == "R"
            if state not in CLOSES_CONNECTIONS:
                self.held.call("GET", "/version")
            self.held.wait(lambda: response.has_ended or not must_end)
            self.assertEqual((response.has_ended, outcome(response) == "R"), (must_end, must_end), (state, response))
            checked.append(state)
        self.streams = []

    def open_streams(self, can_write=True):
        """Lets the subject recover, and opens the streams that the next check() examines."""
        self.relay.allow()
        self.await_probe("ok")
        self.held = self.enterContext(Connection(self.ports[2], self.token))
        self.streams = [(each.column, self.held.send(*each.arguments)) for each in REQUESTS
                        if each.name.endswith((" WATCH", " OBSERVE"))]
        if can_write:
            self.streams.append(("session", self.held.send(*grpc("LEASE_KEEP_ALIVE", {"ID": (1, 1)}), False)))
        self.held.wait(lambda: all(outcome(response) != "W" for _, response in self.streams))
        for name, lease in [("LOCK", 2), ("CAMPAIGN", 3)] * can_write:
            self.streams.append(("session", self.held.send(*grpc(name, {"name": (1, b"held"), "lease": (2, lease)}))))
            until(lambda: b"kvs" in self.held.call(
                "POST", "/v3/kv/range", json.dumps({"key": b64(f"held/{lease}")}).encode()).body)

    @contextlib.contextmanager
    def watches_miss_the_past(self):
        """Opens anonymous watches, which must not get what the subject replays in the `with` block."""
        with Connection(self.ports[2]) as connection:
            watches = [connection.send(*each.arguments) for each in REQUESTS if each.name.endswith(" WATCH")]
            connection.call("GET", "/version")
            yield
            connection.wait(lambda: "W" not in map(outcome, watches))
            self.call("kv/put", key=b64("/secret"), value=b64("future"))
            for watch in watches:
                self.assertIn(outcome(watch), "DR" if self.token else "SR", watch)
                connection.wait(lambda: outcome(watch) != "S" or b"future" in watch.body
                                or b64("future").encode() in watch.body)
                self.assertNotRegex(watch.body, f"past|{b64('past')}".encode())

    def check_renewal_moves_on(self):
        """The client must be sent to another member long before the request timeout, or its lease expires."""
        with Connection(self.ports[2], self.token) as connection:
            started = time.monotonic()
            self.assertEqual(outcome(connection.call(*grpc("LEASE_KEEP_ALIVE", {"ID": (1, 1)}), False)), "R")
            self.assertLess(time.monotonic() - started, TIMEOUT_S // 4)

    # ---- states ----

    def protect(self):
        if self.has_auth and not self.token:
            self.call("auth/user/add", name="root", password="secret")
            self.call("auth/user/grant", user="root", role="root")
            self.call("auth/enable")
            self.token = self.call("auth/authenticate", name="root", password="secret")["token"]

    def join(self, command, *later):
        self.command = command
        self.put_bulk(12)
        self.call("kv/put", key=b64("/secret"), value=b64("past"))
        self.protect()
        self.relay.cut()
        self.start()
        self.check("joining")
        self.relay.allow(7 * BULK_BYTES)
        until(lambda: self.status()["revision"] > 1, "a part of the log")
        self.check("joining")
        self.check_renewal_moves_on()
        self.relay.cut()
        for name in ("raftd", "storaged", "apid"):
            self.kill_worker(name)
        self.check("joining")
        self.crash()
        self.start()
        self.check("joining")
        with self.watches_miss_the_past():
            self.relay.allow()
            self.await_probe("ok", "/readyz" if self.is_learner else "/readyz?exclude=none")
        self.request(2, "GET", "/secret")
        self.check("serving")
        everything = (self.partition, self.lag, self.hang, self.corrupt_log, self.corrupt_state, self.mirror, self.remove)
        for step in everything if os.environ.get("MS_LONG") == "1" else later:
            step()

    def partition(self):
        self.open_streams()
        self.relay.cut()
        until(lambda: self.status().get("outage") == "no_leader")
        self.check("no leader")
        self.crash()
        self.put_bulk()
        self.call("kv/put", key=b64("/secret"), value=b64("past"))
        self.start()
        until(lambda: self.status().get("outage") == "no_leader")
        self.await_probe(".*catching up" if self.has_auth else "ok", "/readyz/serializable_read")
        self.check("restarted alone")
        with self.watches_miss_the_past():
            self.relay.allow(0)
            self.await_probe("catching up")
            self.check("catching up")
            self.relay.allow()

    def lag(self):
        self.crash()
        self.start(METASTORE_REQUEST_TIMEOUT="3s")
        self.open_streams()
        self.relay.allow(0)
        self.put_bulk()
        self.await_probe(".*lagging")
        self.check("lagging")
        self.crash()
        self.start()

    def hang(self):
        self.open_streams()
        suspend(raftd := self.worker("n2", "raftd"))
        until(lambda: self.status().get("outage") == "hung")
        self.check("hung")
        os.kill(raftd, signal.SIGCONT)

    def lose_state(self, reason):
        """Makes storaged rebuild its state from the remaining files, and keeps the leader from repairing it."""
        self.relay.allow(0)
        self.kill_worker("storaged", signal.SIGABRT)
        self.await_probe(".*" + reason, "/readyz/serializable_read")

    def restart_without_users(self, reason):
        self.crash()
        self.start()
        self.await_probe(".*" + reason, "/readyz/serializable_read")
        self.check("users lost")
        self.relay.allow()
        self.await_probe("ok")
        self.await_probe(".*true", "/health")
        self.check("serving")

    def corrupt_log(self):
        self.open_streams()
        value = self.put_bulk()
        self.request(2, "PUT", "/scratch", b"later")
        for path in self.files("*.wal"):
            with open(path, "r+b") as file:
                if (offset := file.read().find(value)) >= 0:
                    os.pwrite(file.fileno(), bytes([value[0] ^ 1]), offset)
        self.lose_state("Raft log")
        self.check("repairing")
        self.restart_without_users("Raft log")

    def corrupt_state(self):
        self.open_streams()
        self.ctl("-S", "n2/admin.sock", "snapshot")
        until(lambda: self.status()["first_index"] > self.status()["snapshot_index"] > 0)
        for path in self.files("snap/*.snap") + self.files("state-rocksdb/*/*.sst"):
            with contextlib.suppress(FileNotFoundError):  # The node deletes obsolete files meanwhile.
                os.truncate(path, 100)
        self.lose_state("differs")
        self.check("quarantined")
        self.restart_without_users("differs")

    def migrate(self, method, action, flags=0, epoch=0):
        position = struct.pack("<5Q2I3Q", 1, 1, 0, 0, 0, flags, 0, 0, 0, 0)
        mirror = {"action": (1, action), "epoch": (2, epoch), "position": (4, position)}
        response = self.request(2, *grpc(method, {"mirror": (4, mirror)}))
        self.assertEqual(response.headers["grpc-status"], "0", response)

    def mirror(self):
        self.open_streams()
        self.migrate("DEMOTE_CLUSTER", DEMOTE, SUPERSEDED)
        self.check("superseded")
        self.migrate("MIRROR", ATTACH, epoch=1)
        self.migrate("MIRROR", WRITE, epoch=2)
        self.open_streams(can_write=False)
        self.check("standby")
        self.open_streams(can_write=False)
        self.migrate("MIRROR", WRITE, flags=1, epoch=2)
        self.check("seeding")
        self.ctl(*["--user=root:secret"] * self.has_auth, "mirror", "promote", "--force")
        self.request(2, "PUT", "/scratch", b"promoted")

    def remove(self):
        self.open_streams()
        member = json.loads(self.request(2, "POST", "/v3/maintenance/status").body)["header"]["member_id"]
        suspend(self.subject.pid)  # The supervisor would stop the workers.
        self.call("admin/member", operation="REMOVE", ID=member)
        self.await_probe("stopping")
        self.check("removed")
        self.crash()
        if "--id=3" in self.command:
            # Without its record of the join, the node waits to be added, unless another member tells it to exit.
            os.remove(os.path.join(self.dir, "n2", "joined"))
            for name in ("n0", "n1"):
                suspend(self.worker(name, "raftd"))
            self.start()
            self.check("restarted after removal")
        else:
            self.addCleanup(self.kill, node := self.spawn(*self.command, **self.environment))
            until(lambda: self.assert_serves_no_read() or node.poll() is not None
                  or b"removed" in os.pread(node.log.fileno(), 1 << 20, 0))
            self.assert_serves_no_read()

    def assert_serves_no_read(self):
        with contextlib.suppress(ConnectionError):
            self.assertEqual(outcome(self.request(2, "GET", "/secret?consistency=serializable")), "R")

    # ---- ways to add a member ----

    def add(self, is_learner):
        self.start_others(2)
        self.is_learner = is_learner
        self.call("admin/member", operation="ADD_LEARNER" if is_learner else "ADD_VOTER", ID=3, peer_url=self.peers[2])
        if len(STORAGES) > 1 and is_learner != self.has_auth:
            self.environment["METASTORE_STORAGE"] = "rocksdb"

    def test_voter_with_join(self):
        self.add(is_learner=False)
        command = [each for each in self.native(2, 3, "--join", "--id=3", "--cluster=" + ",".join(self.peers))
                   if not each.startswith(("--initial-cluster", "--advertise"))]
        self.join(command, self.mirror, self.remove)

    def test_learner_with_join(self):
        self.add(is_learner=True)
        self.join(self.native(2, 3, "--join"), self.partition)

    def test_voter_with_etcd_flags(self):
        self.add(is_learner=False)
        self.join(self.like_etcd(), self.partition)

    def test_learner_with_etcd_flags(self):
        self.add(is_learner=True)
        self.join(self.like_etcd(), self.lag, self.remove)

    def test_initial_member_that_starts_late(self):
        self.start_others(3)
        self.join(self.native(2, 3), self.corrupt_log, self.corrupt_state)

    def test_automatic_membership(self):
        self.start_others(2, "--auto-membership")
        self.join(self.native(2, 3, "--auto-membership"), self.hang, self.remove)


class Authenticated(Open):
    has_auth = True
