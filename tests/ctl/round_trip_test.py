"""Moves data from etcd to metastore and back through snapshots in etcd's format.

The tests use the etcd on the PATH. To use another release, set MS_TEST_ETCD_DIR to a directory that
contains its etcd and etcdctl, and its etcdutl if it has one.
"""
import base64
import contextlib
import hashlib
import http.client
import json
import os
import random
import signal
import socket
import tempfile
import unittest

from fixture import TIMEOUT_S, Case, free_ports, needs_etcd, until

ETCD_DIR = os.environ.get("MS_TEST_ETCD_DIR", "")
ETCD, ETCDCTL, ETCDUTL = (os.path.join(ETCD_DIR, name) for name in ("etcd", "etcdctl", "etcdutl"))
OFFLINE_TOOL = ETCDUTL if ETCD_DIR and os.path.exists(ETCDUTL) else ETCDCTL
PASSWORDS = {"root": "secret", "alice": "wonderland"}
ROOT_BCRYPT_HASH = "$2b$04$PKo3z9JY63NU7fRTKjjxVekmOMYkiQdxnm2Ax1P5qB07OgA/0WScu"
DOWNLOADS_MAX = 4


def b64(data):
    return base64.b64encode(os.fsencode(data)).decode()


EVERYTHING = {"key": b64("\0"), "range_end": b64("\0")}


class Client:
    """A client of the JSON API, which etcd and metastore both serve."""

    def __init__(self, address):
        self.address, self.headers = address, {}

    def connect(self):
        return contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_S))

    @contextlib.contextmanager
    def send(self, path, body, method="POST"):
        with self.connect() as connection:
            connection.request(method, path, json.dumps(body), self.headers)
            yield connection.getresponse()

    def attempt(self, path, **body):
        with self.send(f"/v3/{path}", body) as response:
            return json.load(response)

    def call(self, path, **body):
        result = self.attempt(path, **body)
        assert "header" in result, f"{path}: {result}"
        self.revision = int(result.pop("header").get("revision", 0))
        return result

    def put(self, key, value="", **options):
        self.call("kv/put", key=b64(key), value=b64(value), **options)
        return self.revision

    def accepts(self, name, password):
        return "token" in Client(self.address).attempt("auth/authenticate", name=name, password=password)

    def log_in(self, name="root"):
        self.headers = {}
        self.headers = {"Authorization": self.call("auth/authenticate", name=name, password=PASSWORDS[name])["token"]}
        return self

    def events(self, first, last):
        events = []
        with self.send("/v3/watch", {"create_request": EVERYTHING | {"start_revision": first}}) as stream:
            while not events or int(events[-1]["kv"]["mod_revision"]) < last:
                result = json.loads(stream.readline())["result"]
                assert not result.get("canceled"), result
                events += result.get("events", [])
        return events

    def dump(self, compacted):
        """Returns everything that a client can observe. `compacted` is the expected compact revision."""
        state = {"keys": self.call("kv/range", **EVERYTHING), "revision": self.revision}
        assert "compacted" in self.attempt("kv/range", **EVERYTHING, revision=compacted - 1)["message"]
        for revision in range(compacted, state["revision"]):
            state[f"keys at {revision}"] = self.call("kv/range", **EVERYTHING, revision=revision)
        state["events"] = self.events(compacted + 1, state["revision"])
        for lease in self.call("lease/leases")["leases"]:
            found = self.call("lease/timetolive", ID=lease["ID"], keys=True)
            assert 0 < int(found["TTL"]) <= int(found["grantedTTL"]) + 1, found
            state[f"lease {lease['ID']}"] = found["grantedTTL"], sorted(found.get("keys", []))
        for name in self.call("auth/user/list")["users"]:
            state[f"user {name}"] = self.call("auth/user/get", name=name)
        for name in set(self.call("auth/role/list")["roles"]) - {"root"}:
            state[f"role {name}"] = self.call("auth/role/get", role=name)
        return state


class SnapshotCase(Case):
    def start_metastore(self, snapshot=None, *restore_options, storage="memory"):
        (port, peer), directory = free_ports(2), tempfile.mkdtemp(dir=self.dir)
        options = (f"--data-dir={directory}", f"--storage={storage}", f"--cluster=http://127.0.0.1:{peer}")
        if snapshot:
            self.ctl("restore", snapshot, *options, *restore_options)
        self.start_node(port, f"{directory}/1", *options, "--history=0", f"--log-file={directory}/log")
        client = Client(f"127.0.0.1:{port}")
        client.directory = directory
        until(lambda: self.is_ready(client))
        return client

    def is_ready(self, client):
        with client.send("/readyz", {}, "GET") as response:
            return response.status == 200


@needs_etcd
class RoundTrip(SnapshotCase):
    def start_real_etcd(self, snapshot=None):
        port, peer = free_ports(2)
        options = (f"--data-dir={tempfile.mkdtemp(dir=self.dir)}/etcd", "--name=default",
                   f"--initial-cluster=default=http://127.0.0.1:{peer}",
                   f"--initial-advertise-peer-urls=http://127.0.0.1:{peer}")
        if snapshot:
            self.execute(OFFLINE_TOOL, "snapshot", "restore", snapshot, *options)
        self.start_server(ETCD, *options, f"--listen-peer-urls=http://127.0.0.1:{peer}", "--bcrypt-cost=4",
                          f"--listen-client-urls=http://127.0.0.1:{port}", "--heartbeat-interval=10",
                          f"--advertise-client-urls=http://127.0.0.1:{port}", "--election-timeout=100")
        return Client(f"127.0.0.1:{port}")

    def save(self, client):
        """Saves a snapshot, and has bbolt check its consistency and etcd report its revision."""
        path = f"{tempfile.mkdtemp(dir=self.dir)}/snapshot"
        user = [f"--user=root:{PASSWORDS['root']}"] if client.headers else []
        self.execute(ETCDCTL, "--endpoints", client.address, f"--dial-timeout={TIMEOUT_S}s", *user,
                     "snapshot", "save", path)
        status = json.loads(self.execute(OFFLINE_TOOL, "snapshot", "status", "-wjson", path))
        client.call("kv/range", key=b64("any"))
        self.assertEqual(max(status["revision"], 1), client.revision)
        return path

    def fill_keys(self, client):
        """Writes keys, leases and history. Returns the compact revision."""
        for lease, ttl in (1, 600), (2, 700), (2**63 - 2, 800):
            client.call("lease/grant", ID=lease, TTL=ttl)
        for value in "123":
            client.put("/old", value)
        client.put("/gone")
        client.call("kv/deleterange", key=b64("/gone"))
        compacted = client.put(b"\0\xff binary", b"\xff\0", lease=2**63 - 2)
        client.call("kv/txn", success=[{"request_put": {"key": b64(f"/many/{n}"), "value": b64(str(n) * 400)}}
                                       for n in range(100)])
        client.call("kv/deleterange", key=b64("/many/2"), range_end=b64("/many/9"))
        client.put("/many/3", "again", lease=1)
        client.put("/" + "long" * 1000, "v" * 70_000, lease=1)
        client.put("/old", "4")
        client.call("kv/compaction", revision=compacted, physical=True)
        return compacted

    def fill_users(self, client):
        for name, password in PASSWORDS.items():
            client.call("auth/user/add", name=name, password=password)
        client.call("auth/user/add", name="certificate", options={"no_password": True})
        for role in "root", "writer", "empty":
            client.call("auth/role/add", name=role)
        for kind, key, end in ("READWRITE", "/a/", "/a0"), ("READ", "/old", ""), ("WRITE", "/z", "\0"):
            client.call("auth/role/grant", name="writer",
                        perm={"permType": kind, "key": b64(key), "range_end": b64(end)})
        for user, role in ("root", "root"), ("alice", "writer"), ("alice", "empty"), ("certificate", "writer"):
            client.call("auth/user/grant", user=user, role=role)
        client.call("auth/enable")
        client.log_in()

    def check_logins(self, client):
        for name, password in ("alice", "wrong"), ("alice", ""), ("certificate", ""):
            self.assertFalse(client.accepts(name, password))
        self.assertNotIn("header", Client(client.address).attempt("kv/range", key=b64("/old")))
        alice = Client(client.address).log_in("alice")
        alice.call("kv/range", key=b64("/old"))
        self.assertIn("permission denied", alice.attempt("kv/put", key=b64("/old"))["message"])

    def round_trip(self, storage):
        etcd = self.start_real_etcd()
        compacted = self.fill_keys(etcd)
        self.fill_users(etcd)
        self.check_logins(etcd)

        metastore = self.start_metastore(self.save(etcd), "--keep-revision", storage=storage).log_in()
        self.assertEqual(metastore.dump(compacted), etcd.dump(compacted))
        self.check_logins(metastore)
        self.assertEqual(metastore.put("/old", "5"), etcd.put("/old", "5"))
        with metastore.send("/rest?ttl=900", "value", "PUT") as response:
            self.assertEqual(response.status, 204)

        etcd = self.start_real_etcd(self.save(metastore)).log_in()
        self.assertEqual(etcd.dump(compacted), metastore.dump(compacted))
        self.check_logins(etcd)

        # Both continue in the same way. The compaction makes bbolt rebalance the converted pages.
        for client in etcd, metastore:
            client.call("lease/revoke", ID=1)
            client.call("lease/revoke", ID=client.call("kv/range", key=b64("/rest"))["kvs"][0]["lease"])
            client.call("auth/role/revoke", role="writer", key=b64("/z"), range_end=b64("\0"))
            compacted = client.put("/old", "6")
            client.put("/many/3", "new")
            client.call("kv/compaction", revision=compacted, physical=True)
        self.assertEqual(etcd.dump(compacted), metastore.dump(compacted))
        self.save(etcd)

    def test_memory_engine(self):
        self.round_trip("memory")

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "built without RocksDB")
    def test_rocksdb_engine(self):
        self.round_trip("rocksdb")

    def check_revision_continues(self, metastore):
        """Checks that etcd and a restored metastore have the same keys and the same next revision."""
        snapshot = self.save(metastore)
        keys, revision = metastore.call("kv/range", **EVERYTHING), metastore.revision
        for client in self.start_real_etcd(snapshot), self.start_metastore(snapshot, "--keep-revision"):
            self.assertEqual(client.call("kv/range", **EVERYTHING), keys)
            self.assertEqual(client.put("/next"), revision + 1)
            events = client.events(revision, revision + 1)
            self.assertEqual({event["kv"].get("key") for event in events} - {b64("/deleted")}, {b64("/next")})
        return snapshot

    def test_revision_continues_without_a_change_at_that_revision(self):
        metastore = self.start_metastore()
        self.check_revision_continues(metastore)

        metastore.put("/kept")
        metastore.put("/deleted")
        metastore.call("kv/deleterange", key=b64("/deleted"))
        metastore.call("kv/compaction", revision=metastore.revision, physical=True)
        snapshot = self.check_revision_continues(metastore)

        bumped = self.start_metastore(snapshot)
        self.check_revision_continues(bumped)
        self.assertGreater(bumped.revision, 2**40)

    def test_argon2id_passwords_are_reported_and_stay_required(self):
        metastore = self.start_metastore()
        admin_socket = f"{metastore.directory}/1/admin.sock"
        self.wait_for_cluster_version(2, admin_socket)
        metastore.call("auth/user/add", name="alice", password=PASSWORDS["alice"])
        metastore.call("auth/user/add", name="root", hashedPassword=b64(ROOT_BCRYPT_HASH))
        metastore.call("auth/role/add", name="root")
        metastore.call("auth/user/grant", user="root", role="root")
        metastore.call("auth/enable")
        snapshot = self.save(metastore.log_in())
        with open(f"{metastore.directory}/log") as log:
            self.assertRegex(log.read(), "Argon2id.*count=1 users=alice\n")

        etcd = self.start_real_etcd(snapshot).log_in()
        for password in "", "wrong", PASSWORDS["alice"]:
            self.assertFalse(etcd.accepts("alice", password))
        etcd.call("auth/user/changepw", name="alice", password="new")
        self.assertTrue(etcd.accepts("alice", "new"))
        self.assertTrue(self.start_metastore(snapshot).accepts("alice", PASSWORDS["alice"]))


class Downloads(SnapshotCase):
    def setUp(self):
        super().setUp()
        self.client = self.start_metastore()
        # The snapshot must not fit in the node's buffers and the socket buffers.
        for number in range(12):
            with self.client.connect() as connection:
                connection.request("PUT", f"/{number}", random.randbytes(1 << 20))
                self.assertEqual(connection.getresponse().status, 204)

    def begin(self):
        """Starts a download. Returns its connection, its response and the response's first message."""
        connection = self.enterContext(self.client.connect())
        connection.connect()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
        connection.request("POST", "/v3/maintenance/snapshot", "{}")
        response = connection.getresponse()
        return connection, response, json.loads(response.readline())

    def finish(self, response, first):
        """Reads the rest of a download, verifies it, and returns the report of `metastorectl check`."""
        data = b"".join(base64.b64decode(message["result"]["blob"])
                        for message in [first, *map(json.loads, response)])
        self.assertEqual(hashlib.sha256(data[:-32]).digest(), data[-32:])
        with open(f"{self.dir}/snapshot", "wb") as file:
            file.write(data)
        return self.ctl("check", file.name)

    def test_slow_clients_delay_nothing_and_vanished_clients_free_their_slots(self):
        (_, slow, first), *others = (self.begin() for _ in range(DOWNLOADS_MAX))
        self.assertIn("too many requests", str(self.begin()[2]))
        self.client.call("kv/deleterange", **EVERYTHING)
        self.client.call("kv/compaction", revision=self.client.put("/later"), physical=True)
        for connection, _, _ in others:
            connection.close()
        until(lambda: "result" in self.begin()[2])
        self.assertRegex(self.finish(slow, first), r"revision 13\b.*12 keys")

    def test_a_crash_of_storaged_ends_the_download_with_an_error(self):
        _, response, _ = self.begin()
        os.kill(self.worker(f"{self.client.directory}/1", "storaged"), signal.SIGKILL)
        self.assertIn("error", json.loads(response.readlines()[-1]))
        self.assertRegex(self.finish(*self.begin()[1:]), "12 keys")
