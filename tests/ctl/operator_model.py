"""What the random operator expects of a cluster's data. This module performs no I/O.

Write N is one transaction, which creates the key /write/N and overwrites the key /slot/(N % SLOTS).
Both get the value N. The create revision of /write/N is therefore the revision of the write.
"""
import collections
import itertools
import math
import threading

SLOTS = 4

Key = collections.namedtuple("Key", "value create_revision mod_revision")


def require(condition, invariant, details):
    if not condition:
        raise AssertionError(f"{invariant}: {details}")


def keys_of(write):
    return f"/write/{write}", f"/slot/{write % SLOTS}"


class History:
    """Everything that must stay unique across all the clusters of a run."""

    def __init__(self):
        self.lock = threading.Lock()  # also protects all Contents
        self.numbers = itertools.count(1)
        self.writes = {}  # revision -> write
        self.values = {}  # (key, mod revision) -> value
        self.cluster_ids = set()

    def use_revision(self, revision, write):
        first = self.writes.setdefault(revision, write)
        require(first == write, "a revision was reused", f"{revision} for the writes {first} and {write}")

    def use_mod_revision(self, name, key):
        first = self.values.setdefault((name, key.mod_revision), key.value)
        require(first == key.value, "a revision was reused", f"{name} had the value {first}, and is now {key}")

    def use_cluster_id(self, cluster_id):
        require(cluster_id not in self.cluster_ids, "two clusters share an ID", f"{cluster_id:x}")
        self.cluster_ids.add(cluster_id)


class Contents:
    """The writes that a cluster or a backup must have, and those that it may have. It must have no others."""

    def __init__(self, history):
        self.history = history
        self.revisions = {}  # write -> the revision that it must have if it is present
        self.required = set()
        self.optional = set()  # writes whose outcome is unknown, or that a recovery may have lost
        self.unconfirmed = set()  # writes that a recovery may move above `floor`
        self.floor = 0  # the highest revision of all earlier clusters

    def begin_write(self):
        with self.history.lock:
            write = next(self.history.numbers)
            self.optional.add(write)
            return write

    def acknowledge(self, write, revision):
        with self.history.lock:
            require(revision > self.floor, "the revision went backward", f"{revision} after {self.floor}")
            self.confirm(write, revision)

    def confirm(self, write, revision):
        known = self.revisions.get(write, revision)
        require(revision == known or (write in self.unconfirmed and revision > self.floor),
                "a committed key changed its revision", f"write {write} moved from {known} to {revision}")
        self.history.use_revision(revision, write)
        self.revisions[write] = revision
        self.required.add(write)
        self.unconfirmed.discard(write)

    def acknowledged(self, through=math.inf):
        """Returns the required writes up to a revision."""
        with self.history.lock:
            return {write for write in self.required if self.revisions[write] <= through}

    def check(self, keys, expected):
        """Checks a read of all keys, which must include the writes in `expected`. Returns its last revision."""
        found = {key.value: key for name, key in keys.items() if name.startswith("/write/")}
        last = max((key.create_revision for key in found.values()), default=0)
        with self.history.lock:
            require(found or not expected, "a node served an empty store", f"it lacks {len(expected)} writes")
            self.require_none(expected - found.keys(), "acknowledged writes were lost")
            self.require_none(found.keys() - self.required - self.optional, "discarded writes came back")
            for write, key in found.items():
                self.confirm(write, key.create_revision)
                require(key.mod_revision == key.create_revision, "a committed key changed its revision", key)
            self.require_none({write for write in self.required - self.unconfirmed - found.keys()
                               if self.revisions[write] < last}, "a node served a partial store")
            for slot in range(SLOTS):
                self.check_slot(f"/slot/{slot}", keys, [key for key in found.values() if key.value % SLOTS == slot])
        return last

    def check_slot(self, name, keys, writes):
        slot = keys.get(name)
        require(bool(slot) == bool(writes), "a node served a partial store", f"{name} is {slot}")
        if slot:
            writes.sort(key=lambda key: key.create_revision)
            require(slot.value == writes[-1].value, "a node served a partial store", f"{slot} after {writes[-1]}")
            require(slot.create_revision == writes[0].create_revision, "a committed key changed its revision",
                    f"{name} is {slot}, but was created with {writes[0]}")
            self.history.use_mod_revision(name, slot)

    def require_none(self, writes, invariant):
        shown = {write: self.revisions.get(write) for write in sorted(writes)[:5]}
        require(not writes, invariant, f"{len(writes)} writes, starting with (write: revision) {shown}")

    def copy(self, through=math.inf, committed=math.inf, at_most=math.inf):
        """Returns the contents of a backup or of a recovered cluster. The arguments are revisions.

        The copy has all writes up to `through`, and none above `at_most`. It knows that those up to
        `committed` are committed.
        """
        copy = Contents(self.history)
        with self.history.lock:
            copy.revisions = dict(self.revisions)
            copy.required = {write for write in self.required if self.revisions[write] <= through}
            copy.optional = {write for write in self.required | self.optional
                             if self.revisions.get(write, 0) <= at_most}
            copy.unconfirmed = self.unconfirmed | {write for write, revision in self.revisions.items()
                                                   if revision > committed}
            copy.floor = max(self.history.writes, default=0)
        return copy
