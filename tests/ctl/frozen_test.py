"""The data that earlier releases wrote opens whole. See tests/data/frozen/README.md."""
import json
import os
import pathlib
import re
import time

from fixture import NODE, b64, free_ports
from frozen_fixture import ALL_KEYS, FrozenCase, log_of

REPOSITORY = pathlib.Path(__file__).resolve().parent.parent.parent
SETS = REPOSITORY / "tests/data/frozen"
WITH_ROCKSDB = os.environ.get("ROCKSDB") != "0"
# Any other warning may mean that a file was not understood, and that a copy or another member made up for it.
EXPECTED_WARNINGS = re.compile("peer URL in the membership differs|cannot connect to member"
                               "|failed to notify the service manager|the data is not in the subdirectory member")
# The members have new ports, so each looks for the others at every listed URL.
WRONG_URL = re.compile(r"this node has the id \d+ \(member \d+\), not \d+")
# On a busy machine, an election can take long enough for a warning.
SLOW_ELECTION = "no_leader"


def is_ahead_of_clock(option):
    """Returns true for a --to-time that `restore` rejects here, because the archive is dated in the future."""
    name, _, value = (option or "").partition("=")
    return name == "--to-time" and value > time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 60))


class Frozen(FrozenCase):
    maxDiff = 4000

    def open(self, archive):
        self.execute("tar", "--no-same-owner", "-xJpf", archive)
        case = json.loads((self.root / "case.json").read_text())
        self.peers = [f"http://127.0.0.1:{port}" for port in free_ports(len(case.get("nodes", [None])))]
        self.key_option = [f"--backup-key-file={self.key_file}"] if case.get("encrypted") else []
        if "nodes" in case:
            self.open_directory(case["nodes"], case["killed"], case["dump"])
        elif "points" in case:
            self.open_restore_points(case["points"], case.get("unconfirmed", {}), case["dump"])
        else:
            self.open_backup(case["dump"])

    def start(self, members, data, dump):
        """Starts the members, and returns a client of each, which is logged in if the dump has users."""
        nodes = [self.launch(settings, self.peers, data) for settings in members]
        clients = [self.connect(node) for node in nodes]
        for client in clients * bool(dump["auth"]):
            client.log_in()
        return clients

    def finish(self, clients, kill=True):
        """Ends the nodes, none of which may have logged a problem."""
        for client in clients:
            lines = map(json.loads, log_of(client.node).splitlines())
            self.assertEqual([line for line in lines if line["level"] in ("warn", "error")
                              and line.get("reason") != SLOW_ELECTION
                              and not EXPECTED_WARNINGS.search(line["msg"]) and not WRONG_URL.search(str(line))], [])
        for client in clients:
            client.close()
            if kill:
                self.kill(client.node)
            else:
                self.assertEqual(client.node.stop(), 0)

    def assert_equals_dump(self, client, dump):
        found = client.data()
        for name in found:
            self.assertEqual(found[name], dump[name], name)
        if dump["compact_revision"] > 1:
            _, error = client.attempt("kv/range", **ALL_KEYS, revision=dump["compact_revision"] - 1)
            self.assertIn("has been compacted", error["message"])

    def assert_members_equal(self, client, recorded):
        """An early release reports fewer fields."""
        members = self.members(client.node)
        self.assertEqual([member["id"] for member in members], [member["id"] for member in recorded])
        for member, fields in zip(members, recorded, strict=True):
            self.assertEqual({name: member.get(name) for name in fields}, fields)

    def assert_logins_are_checked(self, client):
        """The password of root has a bcrypt hash, and that of app has one of Argon2id, except in a cluster."""
        root = client.headers
        self.assertIn("authentication failed", client.attempt("auth/authenticate", name="root",
                                                              password="replaced")[1]["message"])
        client.log_in("app")
        self.assertEqual(client.call("kv/range", key=b64("/app/again"))["kvs"][0]["value"], b64("second life"))
        self.assertIn("permission denied", client.attempt("kv/put", key=b64("/counter"))[1]["message"])
        client.headers = root
        if client.tenants():
            client.log_in("app-tenant")
            self.assertEqual(len(client.call("lease/leases")["leases"]), 1)
            self.assertIn("database space exceeded", client.attempt("kv/put", key=b64("/app-tenant/large"),
                                                                    value=b64("x" * 50_000))[1]["message"])
            client.headers = root

    def write(self, client, dump):
        """Overwrites an old key and revokes an old lease. Returns the dump as it must be afterwards."""
        keys, revision = dump["keys"][str(dump["revision"])], dump["revision"] + 1
        self.assertEqual(client.put("/counter", "today"), revision)
        old, = (pair for pair in keys if pair["key"] == b64("/counter"))
        new = old | {"value": b64("today"), "mod_revision": str(revision), "version": str(int(old["version"]) + 1)}
        keys = [new if pair is old else pair for pair in keys]
        events, history, leases = [{"kv": new}], {str(revision): keys}, dict(dump["leases"])

        if lease := next((lease for lease in leases if leases[lease]["keys"] and "tenant" not in leases[lease]), None):
            client.call("lease/revoke", ID=lease)
            revision += 1
            events += [{"type": "DELETE", "kv": {"key": pair["key"], "mod_revision": str(revision)}}
                       for pair in keys if pair.get("lease") == lease]
            history[str(revision)] = [pair for pair in keys if pair.get("lease") != lease]
            del leases[lease]
        return dump | {"revision": revision, "events": dump["events"] + events, "keys": dump["keys"] | history,
                       "leases": leases}

    def serve(self, members, data, dump, kill):
        """Compares each member with the dump. Then writes, restarts at the latest cluster version, and compares."""
        clients = self.start(members, data, dump)
        for client in clients:
            self.assert_equals_dump(client, dump)
            if "members" in dump:
                self.assert_members_equal(client, dump["members"])
        if dump["auth"]:
            self.assert_logins_are_checked(clients[0])

        dump = self.write(clients[0], dump)
        # A member that is not running may hold back the cluster version.
        for member in dump.get("members", [])[len(members):]:
            self.admin(clients[0].node, "member", "remove", member["id"])
        self.wait_for_cluster_version(self.latest_cluster_version(), *(client.node for client in clients))
        self.finish(clients, kill)

        clients = self.start(members, data, dump)
        for client in clients:
            self.assert_equals_dump(client, dump)
            if "members" in dump:
                self.assert_members_equal(client, dump["members"][:len(members)])
        self.finish(clients)

    def open_directory(self, members, killed, dump):
        if not WITH_ROCKSDB and any("rocksdb" in settings.values() for settings in members):
            self.skipTest("built without RocksDB")
        for settings in members:
            self.ctl("check", "data" if "etcd" in settings else f"data/{settings['id']}")
        self.serve(members, "data", dump, killed)

    def restore(self, target, *options):
        self.ctl("restore", "data", f"--data-dir={target}", f"--cluster={self.peers[0]}", *self.key_option, *options)

    def open_backup(self, dump):
        self.restore("restored", "--keep-revision")
        self.serve([{"id": 1}], "restored", dump, kill=True)

    def open_restore_points(self, points, unconfirmed, dump):
        """Restores with each option in `points`, which gives its revision, and finally without an option.

        These restores compact the history, and give new revisions to the `unconfirmed` keys.
        """
        for option, revision in [*points.items(), (None, dump["revision"])]:
            if is_ahead_of_clock(option):
                with self.subTest(option):
                    self.skipTest("this machine's clock is behind the archive")
                continue
            target = f"restored-{revision}"
            self.restore(target, *filter(None, [option]))
            client, = self.start([{"id": 1}], target, dump)
            keys = client.keys()
            self.assertEqual({pair["key"]: pair["value"] for pair in keys if pair["key"] in unconfirmed}, unconfirmed)
            self.assertEqual([pair for pair in keys if pair["key"] not in unconfirmed], dump["keys"][str(revision)])
            self.assertEqual((client.leases(), client.auth()), (dump["leases"], dump["auth"]))
            self.assertGreater(client.put("/counter", "restored"), dump["revision"])
            written = client.data()
            self.finish([client])
        client, = self.start([{"id": 1}], target, dump)
        self.assert_equals_dump(client, written)
        if dump["auth"]:
            self.assert_logins_are_checked(client)
        self.finish([client])

    def test_each_earlier_release_has_a_set(self):
        current, = re.findall(r"^metastore (\S+)", self.execute(NODE, "--version"))
        releases = set(re.findall(r"^## (\d+\.\d+\.\d+)", (REPOSITORY / "CHANGELOG.md").read_text(), re.MULTILINE))
        self.assertTrue(releases)
        for release in releases - {current}:
            self.assertTrue(list((SETS / release).glob("*.tar.xz")), f"run `make freeze` on release {release}")


for path in sorted(SETS.glob("*/*.tar.xz")):
    test_name = re.sub(r"\W", "_", f"test_{path.parent.name}_{path.name.removesuffix('.tar.xz')}")
    setattr(Frozen, test_name, lambda self, archive=path: self.open(archive))
