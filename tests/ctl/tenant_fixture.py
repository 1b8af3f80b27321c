"""A cluster with authentication, and functions that create tenants and act as their users."""
import json
import re

from fixture import ApiCase, b64

ROOT = "root:root-secret"
FAST_PASSWORDS = ("--password-hash=bcrypt", "--bcrypt-cost=4")
KEY_OVERHEAD_BYTES = 56


def login(name):
    return f"{name}:secret"


def below(prefix):
    return {"key": b64(prefix), "range_end": b64(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


class TenantCase(ApiCase):
    def start(self, *options, size=1):
        nodes = self.start_cluster(size, *FAST_PASSWORDS, *options)
        self.node = nodes[0]
        self.wait_for_cluster_version(4, *(node.socket for node in nodes))
        self.enable()
        return nodes

    def root(self, *args, **options):
        return self.ctl("-e", self.node.url, "--user", ROOT, *args, **options)

    def rejection(self, *args, status=1, **options):
        self.root(*args, status=status, **options)
        return self.stderr

    def add(self, name, *options):
        self.call("auth/user/add", ROOT, name=name, password="secret")
        self.root("tenant", "add", name, "--tenant-user", name, *options)

    def tenants(self):
        return {row["name"]: row for row in map(json.loads, self.root("tenant", "list", "--json").splitlines())}

    def put(self, user, key, value="", status=None, **fields):
        return self.call("kv/put", user, status, key=b64(key), value=b64(value), **fields)

    def grant(self, user, status=None):
        return self.call("lease/grant", user, status, TTL=600).get("ID")

    def watch(self, user, **request):
        stream = self.open("POST", "/v3/watch", json.dumps({"create_request": request}), user)
        self.assertTrue(json.loads(stream.readline())["result"]["created"])
        return stream

    def tenant_metric(self, name, tenant):
        text = self.send("GET", "/metrics", user=ROOT).decode()
        return float(re.search(rf'\nmetastore_tenant_{name}{{tenant="{tenant}"}} (\S+)\n', text)[1])
