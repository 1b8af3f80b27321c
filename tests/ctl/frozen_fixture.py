"""What frozen_write.py and frozen_test.py share: they start nodes, and dump their state, in the same way."""
import contextlib
import hashlib
import http.client
import json
import os
import pathlib
import re
import tempfile

from fixture import NODE, TIMEOUT_S, Case, b64, free_ports, until

PASSWORDS = {"root": "root-secret", "app": "app-secret", "root-tenant": "one-secret", "app-tenant": "two-secret"}
# The other fields of a tenant describe the load on one member.
TENANT_FIELDS = ("name", "prefix", "id", "state", "first_revision", "quota_bytes", "quota_keys", "quota_leases",
                 "size_bytes", "keys", "leases")
BACKUP_KEY = bytes(range(32)).hex()
ALL_KEYS = {"key": b64("\0"), "range_end": b64("\0")}
# Early releases accept no units, so these are bytes and milliseconds.
TEST_SETTINGS = {"memory-limit": 512 << 20, "heartbeat-interval": 20, "election-timeout": 500,
                 "liveness-deadline": 20000, "request-timeout": 30000, "api-workers": 1, "log-format": "json"}


def shorten(pair):
    """Returns a key-value pair of the JSON API, with a digest in the place of a long value."""
    value = pair.get("value", "")
    return pair | {"value": "sha256:" + hashlib.sha256(value.encode()).hexdigest()} if len(value) > 100 else pair


def log_of(process):
    return os.pread(process.log.fileno(), 1 << 24, 0).decode(errors="replace")


class Client:
    """A client of one node's JSON API, which logs in as root if authentication is enabled."""

    def __init__(self, node):
        self.node, self.headers = node, {}
        self.connection = http.client.HTTPConnection(node.url, timeout=TIMEOUT_S)

    def close(self):
        self.connection.close()

    def send(self, method, path, body=None, **headers):
        """Returns the status and the body of the response."""
        self.connection.request(method, path, body, self.headers | headers)
        response = self.connection.getresponse()
        return response.status, response.read()

    def attempt(self, path, **fields):
        status, body = self.send("POST", "/v3/" + path, json.dumps(fields))
        return status, json.loads(body)

    def call(self, path, **fields):
        status, response = self.attempt(path, **fields)
        assert status == 200, f"{path} {fields}: {response}"
        return response

    def log_in(self, user="root"):
        self.headers = {}
        self.headers = {"Authorization": self.call("auth/authenticate", name=user, password=PASSWORDS[user])["token"]}

    def put(self, key, value, **fields):
        """Returns the revision of the write."""
        return int(self.call("kv/put", key=b64(key), value=b64(value), **fields)["header"]["revision"])

    def keys(self, revision=0):
        return [shorten(pair) for pair in self.call("kv/range", **ALL_KEYS, revision=revision).get("kvs", [])]

    def revision(self):
        return int(self.call("kv/range", key=b64("/"))["header"]["revision"])

    def watch(self, first, last):
        """Returns the compaction revision if it is above `first`, and otherwise the events up to `last`."""
        with contextlib.closing(http.client.HTTPConnection(self.node.url, timeout=TIMEOUT_S)) as connection:
            request = {"create_request": ALL_KEYS | {"start_revision": first}}
            connection.request("POST", "/v3/watch", json.dumps(request), self.headers)
            events = []
            for line in connection.getresponse():
                result = json.loads(line)["result"]
                if "compact_revision" in result:
                    return int(result["compact_revision"])
                assert not result.get("canceled"), result
                events += [event | {"kv": shorten(event["kv"])} for event in result.get("events", [])]
                if events and int(events[-1]["kv"]["mod_revision"]) >= last:
                    return events
        raise AssertionError(f"the watch ended before revision {last}")

    def history(self):
        """Returns the revision, the compaction revision, the events since then, and the keys after each write."""
        revision, compacted = self.revision(), 0
        events = self.watch(1, revision)
        if isinstance(events, int):
            compacted, events = events, self.watch(events, revision)
        revisions = dict.fromkeys(event["kv"]["mod_revision"] for event in events)
        return {"revision": revision, "compact_revision": compacted, "events": events,
                "keys": {at: self.keys(at) for at in revisions}}

    def leases(self):
        leases = {}
        for lease in self.call("lease/leases").get("leases", []):
            found = self.call("lease/timetolive", ID=lease["ID"], keys=True)
            assert 0 < int(found["TTL"]) <= int(found["grantedTTL"]), found
            leases[lease["ID"]] = {"ttl_s": found["grantedTTL"], "keys": sorted(found.get("keys", []))}
            if "tenant" in found:
                leases[lease["ID"]]["tenant"] = found["tenant"]
        return leases

    def tenants(self):
        """Returns the tenants with their usage, and the settings for new ones. Without tenants, returns nothing."""
        status, body = self.send("POST", "/v3/admin/tenants", "{}")
        assert status in (200, 404), body  # releases before 0.5.0 lack the call
        if status == 404 or "tenants" not in (found := json.loads(body)):
            return {}
        return {"tenants": [{name: tenant.get(name) for name in TENANT_FIELDS} for tenant in found["tenants"]],
                "tenant_defaults": found["defaults"], "tenant_creation": found["creation"]}

    def auth(self):
        """Returns the users, the roles and the tenants, or None if authentication is disabled."""
        if not self.headers:
            assert not self.call("auth/status").get("enabled")
            return None
        return {"users": {name: self.call("auth/user/get", name=name).get("roles", [])
                          for name in self.call("auth/user/list")["users"]},
                "roles": {name: self.call("auth/role/get", role=name).get("perm", [])
                          for name in self.call("auth/role/list")["roles"]}} | self.tenants()

    def data(self):
        """Returns everything that a backup preserves."""
        return self.history() | {"leases": self.leases(), "auth": self.auth()}


class FrozenCase(Case):
    """A node is described by the settings that it must be started with again: its id, its backend and its zone.

    The setting `etcd` selects etcd's command line.
    """

    def setUp(self):
        super().setUp()
        self.env = {name: value for name, value in self.env.items() if not name.startswith("ETCD_")}
        self.root = pathlib.Path(self.dir)
        self.key_file = self.root / "backup.key"
        self.key_file.touch(0o600)
        self.key_file.write_text(BACKUP_KEY)

    def launch(self, settings, peers, data="data"):
        """Starts a node. `peers` lists the peer URLs by id. The memory engine starts empty, as after a reboot."""
        (port,), socket = free_ports(1), f"{tempfile.mkdtemp(dir=self.dir)}/admin.sock"
        given = TEST_SETTINGS | {"memory-dir": os.path.dirname(socket), "admin-socket": socket} | settings
        if given.pop("etcd", False):
            url, peer = f"http://127.0.0.1:{port}", peers[given.pop("id") - 1]
            variables = [f"METASTORE_{name.upper().replace('-', '_')}={value}" for name, value in given.items()]
            node = self.start_server("env", *variables, NODE, "etcd", f"--data-dir={data}", "--name=db1",
                                     f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                                     f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                                     f"--initial-cluster=db1={peer}")
        else:
            flags = [f"--{name}" if value is True else f"--{name}={value}" for name, value in given.items()]
            node = self.start_server(NODE, f"--data-dir={data}", f"--port={port}", f"--cluster={','.join(peers)}",
                                     *flags)
        node.url, node.socket = f"127.0.0.1:{port}", socket
        return node

    def connect(self, node, kind=Client):
        """Waits until the node serves, and returns a client."""
        client = self.enterContext(contextlib.closing(kind(node)))
        try:
            until(lambda: client.send("GET", "/readyz")[0] == 200, "the node to serve")
        except (AssertionError, OSError) as error:
            self.fail(f"{error}:\n{log_of(node)[-8000:]}")
        return client

    def admin(self, node, *args):
        return self.ctl("-S", node.socket, *map(str, args))

    def members(self, node):
        """Returns what the membership records about each member, as far as the program reports it."""
        fields = ("id", "name", "peer_url", "role", "zone", "leader_priority")
        return [{name: member[name] for name in fields if name in member}
                for member in sorted(self.local_status(node)["members"], key=lambda member: int(member["id"]))]

    def latest_cluster_version(self):
        """Returns the highest cluster version of the program, or None if it predates cluster versions."""
        found = re.search(r"cluster versions \d+ to (\d+)", self.execute(NODE, "--version"))
        return found and int(found[1])
