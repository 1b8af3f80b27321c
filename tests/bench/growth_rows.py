"""The table of the part growth, and the setups and the work that its rows name.

Each function takes a Store (growth_store.py), whose `n` is the row's size or ten times that.
"""
import dataclasses
import json
import os
import pathlib
import time
import urllib.parse
from collections.abc import Callable

from growth_store import b64, end_of, expect, span
from grpc_calls import message, parse
from servers import free_port

# The goals for the cost at ten times the size. FLAT is for data that the work does not touch.
# LINEAR allows for n log n, and for the processor's caches.
FLAT, LINEAR = 1.5, 20
PAGE_KEYS = 500
SCATTER = 7368787  # a prime, so that keys are written in a scattered order

# Fields of a range, a put and a watch.
LIMIT, REVISION, KEYS_ONLY, COUNT_ONLY, MIN_MOD_REVISION = 3, 4, (8, 1), (9, 1), 10
ASCEND, DESCEND, BY_CREATE, BY_MOD, BY_VALUE = (5, 1), (5, 2), (6, 2), (6, 3), (6, 4)
LEASE, START_REVISION, PREV_KV = 3, 3, (6, 1)


@dataclasses.dataclass
class Row:
    name: str
    setup: Callable
    size: int
    goal: float
    work: Callable  # returns a float if it measures its cost itself
    title: str  # N stands for the size
    once: bool = False  # the work uses up the setup, so it runs once, and the next row gets a new store
    etcd: bool = True


def times(count, work):
    return lambda s: [work(s) for _ in range(count)]


def empty(_):
    pass


# ---- the history ----

def other_changes(s, count=None):
    s.first = s.put("/app/config", "good")
    s.put("/app/config", "bad")
    s.fill((f"/other/{i:07}" for i in range(count or s.n)), os.urandom(1500))
    s.fill((f"/watched/{i}/config" for i in range(max(200, s.n if count else 0))), "new")
    s.last = s.put("/recent/config")


def fixed_changes(s):
    other_changes(s, 8000)


def resume(s, count):
    s.await_events(s.watch([f"/watched/{i % 200}/" for i in range(count)], (START_REVISION, s.first)), count)


def resume_behind_others(s):
    others = s.skip(s.watch([f"/quiet/{i}/" for i in range(s.n)], (START_REVISION, s.first)), s.n)
    cost = s.cost(lambda: s.await_events(s.watch(["/recent/"], (START_REVISION, s.last)), 1))
    s.cancel(others)
    return cost


def large_values(s):
    s.fill((f"/large/{i:05}" for i in range(s.n)), os.urandom(15000))


def delete_watched(s, prefix, events):
    """Includes the time until the watch has received the change that follows the deletions."""
    stream = s.skip(s.watch([prefix], PREV_KV), 1)
    s.delete("/large/", s.n)
    s.put(prefix + "end")
    s.await_events(stream, events + 1)


def compacted(setup):
    def run(s):
        setup(s)
        s.compact()
    return run


def deleted_keys(s, rounds=1):
    for _ in range(rounds):
        s.fill((f"/queue/{i:07}" for i in range(s.n)), "job")
        s.delete("/queue/", s.n)
    s.put("/queue/next", "job")


def versions(s, *fields):
    for _ in range(s.n):
        s.fill((f"/hearts/{i}" for i in range(100)), "alive", *fields)


def leased_versions(s):
    s.lease, = s.grant()
    versions(s, (LEASE, s.lease))


def past_holders(s):
    s.lease, = s.grant()
    s.fill((f"/lock/{i:x}" for i in range(s.n)), "", (LEASE, s.lease))
    s.delete("/lock/", s.n)


# ---- users and roles ----

def add_roles(s, count, in_flight):
    s.many("Auth/RoleAdd", (message((1, os.urandom(8).hex())) for _ in range(count)), in_flight)


def roles(s):
    add_roles(s, s.n, 200)


def add_tenants(s):
    for name in map(str, range(max(1, s.n // 4))):
        s.call("Auth/UserAdd", (1, name), (3, message((1, 1))))  # without a password, which takes long to hash
        s.call("Auth/RoleAdd", (1, name))
        s.call("Auth/RoleGrantPermission", (1, name), (2, message((1, 2), (2, f"/{name}/"), (3, f"/{name}0"))))
        s.call("Auth/UserGrantRole", (1, name), (2, name))


# ---- many keys ----

def keys(s, *fields):
    names = [f"/keys/{i * SCATTER % s.n:08}" for i in range(s.n)]
    for first in range(0, s.n, 1280):
        s.fill(names[first:first + 1280], os.urandom(8).hex(), *fields)


def leased_keys(s):
    s.lease, = s.grant()
    keys(s, (LEASE, s.lease))


def just_deleted(s):
    keys(s)
    s.last = s.delete("/keys/", s.n)


def exported(s):
    keys(s)
    s.export = s.ctl("export", "/keys/")
    s.delete("/keys/", s.n)
    s.compact()


def backed_up(s):
    keys(s)
    s.ctl("backup", s.path("keys.backup"))


def backup_files(s):
    os.mkdir(s.path("backups"))
    for i in range(s.n):
        name = f"metastore-5f3a9c0d41e2b876-m1.9d41c7e0-{i + 1:08}-20261226T091500Z-i{i + 1}-r{i + 1}.backup"
        pathlib.Path(s.path("backups"), name).touch()


def long_keys(s):
    s.fill((f"/long/{'k' * 8000}{i:05}" for i in range(s.n)), "v")


def list_in_pages(s):
    start, revision = b"/keys/", 0
    for left in range(s.n, 0, -PAGE_KEYS):
        page = parse(s.call("KV/Range", (1, start), (2, "/keys0"), (LIMIT, PAGE_KEYS), (REVISION, revision)))
        expect(sum(page[4]), left)
        start, revision = parse(page[2][-1])[1][0] + b"\0", parse(page[1][0])[3][0]


def list_over_rest(s):
    after = ""
    for left in range(s.n, 0, -PAGE_KEYS):
        page = json.loads(s.http("GET", f"/keys/?prefix=true&limit={PAGE_KEYS}{after}"))
        expect(len(page), min(left, PAGE_KEYS))
        after = "&after=" + urllib.parse.quote(page[-1]["key"])


def count_and_write(s):
    put, count = message((1, "/written")), message(*span("/keys/"), COUNT_ONLY)
    s.call("KV/Txn", (2, message((2, put))), (2, message((1, count))))


def compact_and_remove(s):
    s.compact()
    s.settle()


def snapshot(s):
    stream = s.start("Maintenance/Snapshot", b"")
    s.receive(stream)
    while not stream.has_ended:
        s.pump()


def undo(s):
    preview = s.ctl("undo", s.last, "--dry-run", "-o", "raw").decode().strip()
    cost = s.cost(lambda: s.ctl("undo", s.last, "--confirm", preview))
    expect(s.count("/keys/"), s.n)
    return cost


def json_put(s):
    s.post("kv/put", key=b64("/json"), value=b64("v" * s.n))


def patch(s):
    s.http("PATCH", "/patch/", {str(i): "v" for i in range(s.n)})


# ---- watches ----

def http_watches(s, *request):
    s.streams = []
    for _ in range(s.n):
        link = s.connect()
        link.request(*request)
        s.streams.append(link.getresponse())
        s.streams[-1].readline()


def json_watches(s):
    http_watches(s, "POST", "/v3/watch", json.dumps({"create_request": {"key": b64("/watched")}}))


def rest_watches(s):
    http_watches(s, "GET", "/watched?watch=true")


def send_events(s):
    for _ in range(19):
        s.put("/watched", "v")
    s.put("/watched", last := os.urandom(9).hex())
    for stream in s.streams:
        expect(any(last in line or b64(last) in line for line in map(bytes.decode, stream)), True)


def prefix_watches(s):
    s.stream = s.skip(s.watch([f"/watched/{i}/" for i in range(s.n)]), s.n)


def send_on_stream(s, requests):
    s.send(s.stream, requests)
    s.skip(s.stream, len(requests))


# ---- leases, locks and members ----

def expire_leases(s):
    s.grant(s.n, ttl_s=2)
    time.sleep(2)
    while parse(s.call("Lease/LeaseLeases"))[2]:
        time.sleep(0.5)


def leases(s):
    s.leases = s.grant(s.n)


def lock_and_unlock(s):
    s.call("v3lockpb.Lock/Unlock", (1, parse(s.call("v3lockpb.Lock/Lock", (1, "/lock"), (2, s.lease)))[2][0]))


def pass_lock(s):
    waiters = [s.start("v3lockpb.Lock/Lock", message((1, "/lock"), (2, lease))) for lease in s.leases]
    while waiters:
        if holder := next((call for call in waiters if call.responses or call.has_ended), None):
            waiters.remove(holder)
            s.call("v3lockpb.Lock/Unlock", (1, parse(s.receive(holder))[2][0]))
        else:
            s.pump()


def campaign(s):
    requests = [message((1, "/election"), (2, lease), (3, "me")) for lease in s.leases]
    s.receive(s.start("v3electionpb.Election/Campaign", requests[0]))  # etcd's observers can miss the first leader
    for request in requests[1:]:
        s.start("v3electionpb.Election/Campaign", request)
    observers = [s.start("v3electionpb.Election/Observe", message((1, "/election"))) for _ in s.leases]
    for observer in observers:
        s.receive(observer)
    while s.count("/election/") < s.n:
        time.sleep(0.02)


def cycle_learners(s, count):
    url = s.server.url(free_port())
    for _ in range(count):
        member = parse(parse(s.call("Cluster/MemberAdd", (1, url), (2, 1)))[2][0])
        s.call("Cluster/MemberRemove", (1, member[1][0]))


compacted_queue = compacted(lambda s: deleted_keys(s, rounds=2))

ROWS = [
    Row("resume-many", other_changes, 3000, LINEAR, lambda s: resume(s, max(1, s.n // 750)),
        "N/750 watches resume behind N changes of other keys"),
    Row("resume-one", other_changes, 3000, FLAT, lambda s: resume(s, 1), "1 watch resumes behind them"),
    Row("history", other_changes, 3000, FLAT, lambda s: s.ctl("history", "/app/config"),
        "`history KEY` beside them", etcd=False),
    Row("deleted", other_changes, 3000, FLAT, lambda s: s.ctl("deleted", "/app/"),
        "`deleted` of a small prefix", etcd=False),
    Row("du-small", other_changes, 3000, FLAT, lambda s: s.ctl("du", "/app/"), "`du` of it", etcd=False),
    Row("revert-dry", other_changes, 3000, FLAT, lambda s: s.ctl("revert", "/app/", "--to-revision", s.first,
        "--dry-run"),
        "`revert --dry-run` of it", etcd=False),
    Row("undo-dry", other_changes, 3000, FLAT, lambda s: s.ctl("undo", s.first + 1, "--dry-run"),
        "`undo --dry-run` of one put", etcd=False),
    Row("get-old", other_changes, 3000, FLAT, times(100,
        lambda s: s.call("KV/Range", (1, "/app/config"), (REVISION, s.first))),
        "100 gets at an old revision"),
    Row("resume-together", fixed_changes, 20, LINEAR, lambda s: resume(s, s.n),
        "N watches resume behind 8,000 changes"),
    Row("resume-recent", fixed_changes, 10, FLAT, resume_behind_others, "1 nearly current watch, while N resume"),
    Row("delete-beside-watch", large_values, 400, LINEAR, lambda s: delete_watched(s, "/unrelated/", 0),
        "delete N values of 15 kB, unrelated prev_kv watch", once=True),
    Row("delete-watched", large_values, 400, LINEAR, lambda s: delete_watched(s, "/large/", s.n),
        "the same, with the watch on those keys", once=True),
    Row("compacted-queue", compacted_queue, 5000, FLAT, lambda s: s.read("/queue/", 1),
        "the key left after N were twice deleted and compacted"),
    Row("compacted-versions", compacted(versions), 50, FLAT, lambda s: s.read("/hearts/", 100),
        "list 100 keys with N compacted versions each"),
    Row("compacted-lock", compacted(past_holders), 3000, FLAT, lock_and_unlock,
        "lock and unlock after N compacted holders"),
    Row("lease-versions-ttl", leased_versions, 50, FLAT,
        lambda s: s.call("Lease/LeaseTimeToLive", (1, s.lease), (2, 1)),
        "TimeToLive with 100 keys, each written N times"),
    Row("lease-versions-revoke", leased_versions, 50, FLAT, lambda s: s.call("Lease/LeaseRevoke", (1, s.lease)),
        "revoke that lease", once=True),
    Row("auth-role", roles, 1000, FLAT, lambda s: add_roles(s, 20, 1), "20 more roles beside N"),
    # etcd's time is quadratic here, and would be most of the part's.
    Row("auth-tenants", empty, 400, LINEAR, add_tenants,
        "N calls that add users, roles and grants", once=True, etcd=False),
    Row("range-deleted", deleted_keys, 5000, LINEAR, lambda s: s.read("/queue/", 1), "range over N deleted keys"),
    Row("long-keys-put", empty, 300, LINEAR, long_keys, "write N keys of 8 kB with a common prefix", once=True),
    Row("long-keys-delete", long_keys, 300, LINEAR, lambda s: s.delete("/long/", s.n), "delete them", once=True),
    Row("put", empty, 5000, LINEAR, keys, "write N keys in transactions", once=True),
    Row("range", keys, 5000, LINEAR, lambda s: s.read("/keys/", s.n), "read them"),
    Row("range-descending", keys, 5000, LINEAR, lambda s: s.read("/keys/", s.n, DESCEND), "in descending order"),
    Row("range-by-mod", keys, 5000, LINEAR, lambda s: s.read("/keys/", s.n, ASCEND, BY_MOD), "sorted by mod revision"),
    Row("range-by-value", keys, 5000, LINEAR, lambda s: s.read("/keys/", s.n, ASCEND, BY_VALUE), "sorted by value"),
    Row("range-keys-only", keys, 5000, LINEAR, lambda s: s.read("/keys/", s.n, KEYS_ONLY), "without their values"),
    Row("range-last", keys, 5000, LINEAR, lambda s: s.read("/keys/", 1, DESCEND, (LIMIT, 1)), "the last key"),
    Row("range-first-created", keys, 5000, LINEAR, lambda s: s.read("/keys/", 1, ASCEND, BY_CREATE, (LIMIT, 1)),
        "the first by create revision"),
    Row("range-filter", keys, 5000, LINEAR, lambda s: s.read("/keys/", 0, (MIN_MOD_REVISION, 1 << 40)),
        "with a revision filter"),
    Row("range-pages", keys, 5000, LINEAR, list_in_pages, f"in pages of {PAGE_KEYS}"),
    Row("count", keys, 5000, LINEAR, times(5, lambda s: expect(s.count("/keys/"), s.n)), "count them 5 times"),
    Row("count-in-txn", keys, 5000, LINEAR, count_and_write, "count them in a transaction that writes"),
    Row("json-list", keys, 5000, LINEAR,
        lambda s: expect(s.post("kv/range", key=b64("/keys/"), range_end=b64(end_of("/keys/"))).count(b'"key"'), s.n),
        "read them as JSON"),
    Row("rest-pages", keys, 5000, LINEAR, list_over_rest, "in pages, over REST", etcd=False),
    Row("rest-first", keys, 5000, FLAT, lambda s: s.http("GET", "/keys/?prefix=true&limit=1"),
        "the first, over REST", etcd=False),
    Row("watch-replay", keys, 5000, LINEAR, lambda s: s.await_events(s.watch(["/keys/"], (START_REVISION, 1)), s.n),
        "a watch replays them"),
    Row("hash", keys, 5000, LINEAR, lambda s: s.call("Maintenance/HashKV"), "HashKV of them"),
    Row("export", keys, 5000, LINEAR, lambda s: s.ctl("export", "/keys/"), "`export` them", etcd=False),
    Row("list", keys, 5000, LINEAR, lambda s: s.ctl("list", "/keys/"), "`list` them", etcd=False),
    Row("du", keys, 5000, LINEAR, lambda s: s.ctl("du"), "`du` of them", etcd=False),
    Row("top", keys, 5000, FLAT, lambda s: s.ctl("top"), "`top` beside them", etcd=False),
    Row("snapshot", keys, 5000, LINEAR, snapshot, "a snapshot of them", once=True),
    Row("delete", keys, 5000, LINEAR, lambda s: s.delete("/keys/", s.n), "delete them", once=True),
    Row("watch-delete", just_deleted, 5000, LINEAR,
        lambda s: s.await_events(s.watch(["/keys/"], (START_REVISION, s.last)), s.n),
        "a watch replays that delete"),
    Row("compact", just_deleted, 5000, LINEAR, compact_and_remove, "compact it", once=True),
    Row("undo", just_deleted, 5000, LINEAR, undo, "`undo` it", once=True, etcd=False),
    Row("import", exported, 5000, LINEAR, lambda s: s.ctl("import", stdin=s.export),
        "`import` N keys", once=True, etcd=False),
    Row("ctl-check", backed_up, 5000, LINEAR, lambda s: s.own_cost("check", s.path("keys.backup")),
        "`check` a backup of N keys, in metastorectl", etcd=False),
    Row("ctl-backup-list", backup_files, 3000, LINEAR, lambda s: s.own_cost("backup",
        "list", s.path("backups"), check=False),
        "`backup list` of N empty files, in metastorectl", etcd=False),
    Row("list-versions", versions, 50, FLAT, times(20, lambda s: s.read("/hearts/", 100)),
        "20 lists of 100 keys with N versions each"),
    Row("json-put", json_put, 100_000, LINEAR, times(5, json_put), "5 JSON puts of N bytes"),
    Row("json-get", json_put, 100_000, LINEAR, times(5, lambda s: s.post("kv/range", key=b64("/json"))),
        "5 gets of them"),
    Row("patch", empty, 100, LINEAR, times(5, patch), "5 PATCH of N names", etcd=False),
    Row("watch-json", json_watches, 30, LINEAR, send_events, "20 events to N JSON watches"),
    Row("watch-rest", rest_watches, 30, LINEAR, send_events, "20 events to N REST watches", etcd=False),
    Row("watch-create", empty, 1000, LINEAR, prefix_watches, "create N prefix watches", once=True),
    Row("watch-progress", prefix_watches, 1000, LINEAR, times(50, lambda s: send_on_stream(s, [message((3, b""))])),
        "50 progress requests on their stream"),
    Row("watch-cancel", prefix_watches, 1000, LINEAR,
        lambda s: send_on_stream(s, [message((2, message((1, i)))) for i in range(s.n)]), "cancel them", once=True),
    Row("lease-keys", leased_keys, 3000, LINEAR, lambda s: s.call("Lease/LeaseTimeToLive", (1, s.lease), (2, 1)),
        "TimeToLive with N keys"),
    Row("lease-revoke", leased_keys, 3000, LINEAR, lambda s: s.call("Lease/LeaseRevoke", (1, s.lease)),
        "revoke that lease", once=True),
    Row("lease-expire", empty, 500, LINEAR, expire_leases, "N leases are granted and expire", once=True),
    Row("lock-waiters", leases, 60, LINEAR, pass_lock, "N waiters pass one lock", once=True),
    Row("election", leases, 30, LINEAR, campaign, "N candidates with as many observers", once=True),
    Row("learners", lambda s: cycle_learners(s, s.n), 110, FLAT, lambda s: cycle_learners(s, 100),
        "add and remove 100 learners after N others", once=True, etcd=False),
]
