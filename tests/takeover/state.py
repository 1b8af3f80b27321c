"""Fills a cluster with random state, and dumps all of it, through etcd's gRPC API."""
import bisect
import hashlib
import itertools

import grpc
from etcd3.etcdrpc import rpc_pb2

from fixture import TIMEOUT_S

METHODS = {method.name: method for service in rpc_pb2.DESCRIPTOR.services_by_name.values()
           for method in service.methods}
ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
OPERATOR = "operator"  # the user of the test and of metastorectl
PASSWORDS = ["first", "second", "third"]
KEY_BYTES_MAX = 8192


class Client:
    """A connection to one member. `metadata` has a token if authentication is on."""

    def __init__(self, address, credentials):
        options = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)]
        self.channel = (grpc.secure_channel(address, credentials, options) if credentials
                        else grpc.insecure_channel(address, options))
        self.metadata = []

    def call(self, method, suffix=b"", **fields):
        """Returns the response or the stream of responses. `suffix` has encoded fields that etcd3 does not know."""
        about = METHODS[method]
        request = getattr(rpc_pb2, about.input_type.name)(**fields).SerializeToString() + suffix
        kind = self.channel.unary_stream if method == "Watch" else self.channel.unary_unary
        return kind(f"/{about.containing_service.full_name}/{method}", None,
                    getattr(rpc_pb2, about.output_type.name).FromString)(request, TIMEOUT_S, self.metadata)

    def attempt(self, errors, method, **fields):
        """Like call(), but returns None for an error that contains one of the given texts."""
        try:
            return self.call(method, **fields)
        except grpc.RpcError as error:
            if not any(text in error.details() for text in errors):
                raise
            return None

    def tokens(self, user):
        """Returns a token for each password that logs the user in."""
        return {password: response.token for password in PASSWORDS if (response := self.attempt(
            ["authentication failed", "not enabled"], "Authenticate", name=user, password=password))}

    def log_in(self):
        self.metadata = []
        self.metadata = [("token", token) for token in self.tokens(OPERATOR).values()]

    def revision(self):
        return self.call("Range", key=b"/").header.revision

    def first_revision(self):
        return bisect.bisect(range(self.revision()), False, lo=1, key=lambda revision: bool(
            self.attempt(["compacted"], "Range", key=b"/", revision=revision)))

    def is_writable(self):
        """Probes with a lease, which leaves no trace."""
        lease = self.attempt(["space exceeded", "corrupt", "standby"], "LeaseGrant", TTL=3600)
        return bool(lease and self.call("LeaseRevoke", ID=lease.ID))

    def events(self, first, last):
        if last == 1:
            return
        for response in self.call("Watch", create_request=ALL_KEYS | {"start_revision": first}):
            assert not response.canceled, response
            # Whether a compaction keeps the deletions of its own revision depends on etcd's release.
            yield from ((event.type, *describe(event.kv)) for event in response.events
                        if event.type == event.PUT or event.kv.mod_revision > first)
            if response.events and response.events[-1].kv.mod_revision >= last:
                return

    def dump(self):
        """Returns a list for each part of the state that clients can see."""
        call, first, last = self.call, self.first_revision(), self.revision()
        leases = [call("LeaseTimeToLive", ID=lease.ID, keys=True) for lease in call("LeaseLeases").leases]
        return {
            "revision": [last], "first revision": [first], "events": list(self.events(first, last)),
            "keys": [describe(key) for key in call("Range", **ALL_KEYS).kvs],
            "first keys": [describe(key) for key in call("Range", revision=first, **ALL_KEYS).kvs],
            "leases": sorted((lease.ID, lease.grantedTTL, sorted(map(shorten, lease.keys))) for lease in leases),
            "authentication": [bool(self.metadata)],
            "users": [(user, list(call("UserGet", name=user).roles), list(self.tokens(user)))
                      for user in call("UserList").users],
            # Only some releases of etcd report an implicit permission for the root role.
            "roles": [(role, role == "root" or sorted((each.key, each.range_end, each.permType)
                                                      for each in call("RoleGet", role=role).perm))
                      for role in call("RoleList").roles],
            "alarms": sorted((alarm.memberID, alarm.alarm) for alarm in call("Alarm").alarms),
            "writable": [self.is_writable()]}

    def close(self):
        self.channel.close()


def shorten(data):
    return data if len(data) < 24 else data[:8] + hashlib.sha256(data).hexdigest()[:16].encode()


def describe(key):
    return shorten(key.key), key.mod_revision, key.create_revision, key.version, key.lease, shorten(key.value)


def assert_same(what, expected, actual):
    """Compares two dumps, and names the first difference in each part."""
    differences = [next(f"{part}: {new} instead of {old}" for old, new in itertools.zip_longest(items, actual[part])
                        if old != new) for part, items in expected.items() if items != actual[part]]
    assert not differences, f"{what}: {'; '.join(differences)}"


class Changes:
    """Makes random changes, all of which a takeover must be able to copy."""

    def __init__(self, client, rng):
        self.client, self.call, self.rng = client, client.call, rng
        self.leases, self.passwords, self.roles = set(), {}, set()

    def add_administrators(self):
        self.call("RoleAdd", name="root")
        for user in "root", OPERATOR:
            self.call("UserAdd", name=user, password=PASSWORDS[0])
            self.call("UserGrantRole", user=user, role="root")
            self.passwords[user] = PASSWORDS[0]

    def toggle_authentication(self):
        self.call("AuthDisable" if self.client.metadata else "AuthEnable")
        self.client.log_in()

    def make(self, count):
        weights = {self.put: 20, self.transaction: 15, self.large_transaction: 1, self.delete: 8, self.compact: 2,
                   self.lease: 15, self.user: 12 * bool(self.passwords), self.role: 8 * bool(self.passwords)}
        for change in self.rng.choices(list(weights), weights.values(), k=count):
            change()

    def keys(self, count):
        """Returns distinct keys in random order. A few are binary, and as long as metastore allows."""
        return [(b"/%03d" % number).ljust(KEY_BYTES_MAX * (number % 97 == 0), b"\xff")
                for number in self.rng.sample(range(300), count)]

    def put_request(self, key, size=None):
        return {"key": key, "value": self.rng.randbytes(size or self.rng.choice([0, 8, 8, 1000])),
                "lease": self.rng.choice([0, self.rng.choice([0, *sorted(self.leases)[::2]])])}

    def fill(self, count):
        for start in range(0, count, 100):
            self.call("Txn", success=[{"request_put": self.put_request(b"/fill/%d" % (start + offset))}
                                      for offset in range(100)])

    def put(self):
        self.call("Put", **self.put_request(*self.keys(1)))

    def transaction(self):
        self.call("Txn", success=[{"request_put": self.put_request(key)} if self.rng.random() < 0.7
                                  else {"request_delete_range": {"key": key}}
                                  for key in self.keys(self.rng.choice([2, 5, 60]))])

    def large_transaction(self):
        self.call("Txn", success=[{"request_put": self.put_request(key, 100_000)} for key in self.keys(13)])

    def delete(self):
        start, end = sorted(self.keys(2))
        self.call("DeleteRange", key=start, range_end=self.rng.choice([b"", end]))

    def compact(self):
        if revisions := range(self.client.first_revision() + 1, self.client.revision()):
            self.call("Compact", revision=self.rng.choice(revisions), physical=True)

    def lease(self):
        """Grants or revokes a lease, or grants it again with another TTL."""
        lease = self.rng.choice([1, 2, 3, 1 << 40, (1 << 63) - 1])
        if lease in self.leases:
            self.call("LeaseRevoke", ID=lease)
            self.leases.remove(lease)
        if self.rng.random() < 0.8:
            self.call("LeaseGrant", ID=lease, TTL=self.rng.randrange(3600, 100_000))
            self.leases.add(lease)

    def user(self):
        user, password = self.rng.choice(["root", "alice", "bob"]), self.rng.choice(PASSWORDS)
        if user in self.passwords and user != "root" and self.rng.random() < 0.4:
            self.call("UserDelete", name=user)
            del self.passwords[user]
            return
        self.call("UserChangePassword" if user in self.passwords else "UserAdd", name=user, password=password)
        self.passwords[user] = password
        role = self.rng.choice(["root", *sorted(self.roles)])
        if role not in self.call("UserGet", name=user).roles:
            self.call("UserGrantRole", user=user, role=role)
        elif user != "root":
            self.call("UserRevokeRole", name=user, role=role)

    def role(self):
        role = self.rng.choice(["readers", "writers"])
        if role in self.roles and self.rng.random() < 0.3:
            self.call("RoleDelete", role=role)
            self.roles.remove(role)
            return
        if role not in self.roles:
            self.call("RoleAdd", name=role)
            self.roles.add(role)
        self.call("RoleGrantPermission", name=role, perm={
            "permType": self.rng.randrange(3), "key": b"/%d" % self.rng.randrange(1000),
            "range_end": self.rng.choice([b"", b"0", b"\0"])})
