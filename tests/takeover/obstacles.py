"""The obstacles of generated takeovers. Each function plants one in a site, with a client of the first voter."""
import collections
import functools
import http.client
import pathlib

from fixture import TIMEOUT_S
from flood import varint
from state import KEY_BYTES_MAX, OPERATOR, PASSWORDS
from surroundings import alive

# `needs` overrides parts of the plan. Unless `must_block` is set, an identical copy is correct too.
Obstacle = collections.namedtuple("Obstacle", "plant needs must_block", defaults=({}, True))
MARK, OTHER_MARK, MARKED_ID = b"~divergence-a", b"~divergence-b", 7_654_321_012


def diverge(part, site, client, rng):
    """Edits the database of one member, whose pages have no checksums."""
    old, new = (varint(MARKED_ID), varint(MARKED_ID + 1)) if part == "lease" else (MARK, OTHER_MARK)
    if part == "lease":
        client.call("LeaseGrant", ID=MARKED_ID, TTL=3600)  # The TTL would not do: clients see only the leader's.
    elif part == "user":
        client.call("UserAdd", name=MARK.decode(), password=PASSWORDS[0])
    else:
        client.call("Put", key=b"/marked", value=MARK)
    client.call("Put", key=b"/marked" if part == "history" else b"/later")
    member = rng.choice(site.voters)
    site.wait_for([member])
    site.connect(member).call("Hash")  # commits the database
    member.process.destroy()
    database = pathlib.Path(member.path, "member/snap/db")
    database.write_bytes(database.read_bytes().replace(old, new))
    member.start()
    site.wait_for(site.voters)
    if part == "revision":
        site.connect(member).call("Txn", compare=[{"key": b"/marked", "target": "VALUE", "value": MARK}],
                                  success=[{"request_put": {"key": b"/majority"}}])
    assert new in database.read_bytes(), "the member has not diverged"


def diverge_in_large_database(site, client, rng):
    """A database of this size is compared page by page, and the diverged key follows these."""
    for number in range(110):
        client.call("Put", key=b"/large/%d" % number, value=bytes(1_000_000))
    diverge("value", site, client, rng)


def kill(side, site, _client, rng):
    members = getattr(site, side)
    rng.choice(members[1:]).process.destroy()  # --from may name only the first
    site.wait_for(alive(members))


def raise_alarm(alarm, _site, client, _rng):
    client.call("Alarm", action="ACTIVATE", alarm=alarm, memberID=client.call("Status").header.member_id)


def put_v2_key(site, _client, _rng):
    connection = http.client.HTTPConnection(site.voters[0].address, timeout=TIMEOUT_S)
    connection.request("PUT", "/v2/keys/old?value=v")
    assert connection.getresponse().status == 201
    connection.close()


def put_oversized(key_bytes, value_bytes, _site, client, rng):
    """Half of the time, the key remains only in the history."""
    client.call("Put", key=b"k" * key_bytes, value=rng.randbytes(value_bytes))
    if rng.random() < 0.5:
        client.call("DeleteRange", key=b"k" * key_bytes)


def exceed_quota(_site, client, rng):
    for number in range(6):
        client.call("Put", key=b"/large/%d" % number, value=rng.randbytes(1_000_000))


def change_key_twice(_site, client, _rng):
    """etcd's check for duplicate keys overlooks a range without an end."""
    client.call("Txn", success=[{"request_put": {"key": b"~twice"}},
                                {"request_delete_range": {"key": b"~", "range_end": b"\0"}}])
    client.call("Put", key=b"/later")


def change_login(site, client, _rng):
    client.call("UserChangePassword", name=OPERATOR, password=PASSWORDS[1])
    site.options |= {"user": f"{OPERATOR}:{PASSWORDS[0]}", "from-user": f"{OPERATOR}:{PASSWORDS[1]}"}


def filter_port(flag, site, _client, rng):
    site.reject(rng.choice(site.voters[1:]).flags[flag])


OBSTACLES = {
    **{f"diverged {part}": Obstacle(functools.partial(diverge, part), {"voters": 3})
       for part in ("revision", "value", "history", "lease", "user")},
    "diverged large etcd": Obstacle(diverge_in_large_database, {"voters": 3, "learners": 0, "mirror": "none"}),
    **{f"{alarm} alarm": Obstacle(functools.partial(raise_alarm, alarm)) for alarm in ("NOSPACE", "CORRUPT")},
    "dead source member": Obstacle(functools.partial(kill, "voters"), {"voters": 3}),
    "dead target member": Obstacle(functools.partial(kill, "targets"), {"targets": 3}),
    "v2 key": Obstacle(put_v2_key, {"flags": ["--enable-v2"], "login": "none"}),
    "long key": Obstacle(functools.partial(put_oversized, KEY_BYTES_MAX + 1, 1)),
    "large value": Obstacle(functools.partial(put_oversized, 1, 3_000_000), {"flags": ["--max-request-bytes=4000000"]}),
    "small request limit": Obstacle(functools.partial(put_oversized, 1, 1_400_000),
                                    {"target_flags": {"max-request-bytes": 300_000}}),
    "small quota": Obstacle(exceed_quota, {"target_flags": {"quota-backend-bytes": 4_000_000}}),
    "key changed twice": Obstacle(change_key_twice, must_block=False),
    "changed login": Obstacle(change_login, {"login": "password", "toggles": [True, False, False], "mirror": "once"}),
    "filtered client port": Obstacle(functools.partial(filter_port, "advertise-client-urls"),
                                     {"voters": 3, "addresses": "all"}),
    "filtered peer port": Obstacle(functools.partial(filter_port, "listen-peer-urls"), {"voters": 3, "stop": "slow"},
                                   must_block=False),
}
