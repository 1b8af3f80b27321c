"""What a member does with each request in each state. gate_test.py checks this table against real nodes."""
import collections
import json
import pathlib
import re

from fixture import b64
from flood import field, message

# S: served. R: rejected. W: not served, so it waits or is rejected. ?: depends on an outage that is about to begin.
COLUMNS = "probe ready health diagnosis login alarm snapshot local read quorum invalid watch session leader_watch".split()
State = collections.namedtuple("State", "outcomes conditions")
STATES = {name: State(dict(zip(COLUMNS, outcomes.split(), strict=True)), conditions.split()) for name, outcomes, conditions in [
    #                            pr rd he di lo al sn lc re qu in wa se lw   the conditions of apid/store/gate.h
    ("serving",                 "S  S  S  S  S  S  S  S  S  S  S  S  S  S", "OPEN"),
    ("joining",                 "S  R  R  W  W  W  W  W  W  W  W  W  W  W", "JOINING"),
    ("catching up",             "S  R  S  S  ?  W  W  W  W  W  S  W  W  W", "CATCHING_UP"),
    ("catching up, learner",    "S  R  S  S  ?  R  W  W  W  W  R  R  R  W", "NEW_LEARNER"),
    ("lagging",                 "S  R  S  S  S  W  S  S  W  W  S  R  R  R", "LAGGING"),
    ("no leader",               "S  R  S  S  S  W  S  S  W  W  S  S  W  R", "NO_LEADER"),
    ("restarted alone",         "S  R  S  S  S  W  S  S  W  W  S  W  W  W", "STARTED"),
    ("restarted alone, learner", "S R  S  S  S  R  S  S  W  W  R  R  R  W", "NEW_LEARNER"),
    ("restarted alone, users",  "S  R  S  S  S  W  S  W  W  W  S  W  W  W", "OLD_USERS"),
    ("restarted alone, users, learner", "S R S S S R  S  W  W  W  R  R  R  W", "OLD_USERS"),
    ("hung",                    "S  R  R  S  S  W  S  S  W  W  S  R  R  R", "STALLED"),
    ("quarantined",             "S  R  R  S  S  ?  R  R  R  R  R  R  R  R", "QUARANTINED"),
    ("repairing",               "S  R  R  S  S  R  R  R  R  R  R  R  R  R", "REPAIRING"),
    ("users lost",              "S  R  R  R  R  R  R  R  R  R  R  R  R  R", "USERS_LOST"),
    ("seeding",                 "S  S  S  S  S  S  S  R  R  S  S  R  R  R", "SEEDING"),
    ("standby",                 "S  S  S  S  S  S  S  S  S  S  S  S  S  S", "OPEN"),
    ("superseded",              "S  R  R  S  S  S  S  R  R  S  S  R  R  R", "SUPERSEDED"),
    ("removed",                 "S  R  R  S  S  R  R  R  R  R  R  R  R  R", "REMOVED"),
    ("restarted after removal", "S  R  R  W  W  W  W  W  W  W  W  W  W  W", "JOINING"),
]}

# The fields of a request, as name=(number, value). No request has an effect on another one.
KEY, SCRATCH, NOBODY = {"key": (1, b"/secret")}, {"key": (1, b"/scratch")}, {"name": (1, "nobody")}
NO_ROLE, NO_LEASE = {"role": (1, "none")}, {"ID": (1, 99)}
WATCH = {"create_request": (1, KEY)}
LOCK = {"name": (1, b"lock"), "lease": (2, 99)}
LEADER = {"leader": (1, {"name": (1, b"lock"), "key": (2, b"lock/1"), "rev": (3, 1)})}
RPCS = [
    ("probe", "REFLECT REFLECT_ALPHA", {"list_services": (7, "*")}),
    ("probe", "IDENTIFY", {}),
    ("health", "HEALTH_CHECK HEALTH_WATCH", {}),
    ("diagnosis", "STATUS MEMBER_LIST CLUSTER_STATUS EVENTS TOP CLIENTS DECIDE_REVERT DESCRIBE TIMELINE DEFRAGMENT", {}),
    ("login", "AUTHENTICATE", {}),
    ("alarm", "ALARM", {}),
    ("snapshot", "SNAPSHOT REVISION_TIMES HOLD_HISTORY", {}),
    ("snapshot", "BACKUP", {"local": (1, True)}),
    ("local", "HASH HASH_KV", {}),
    ("local", "RANGE RANGE_STREAM", KEY | {"serializable": (7, True)}),
    ("read", "RANGE RANGE_STREAM", KEY),
    ("read", "RANGE", KEY | {"keys_only": (8, True)}),
    ("read", "RANGE", KEY | {"count_only": (9, True)}),
    ("read", "LEASE_TIME_TO_LIVE", NO_LEASE),
    ("read", "LEASE_LEASES", {}),
    ("read", "TXN", {"success": (2, [{"request_range": (1, KEY)}])}),
    ("read", "LEADER", {"name": (1, b"lock")}),
    ("quorum", "PUT DELETE_RANGE UNLOCK", SCRATCH),
    ("quorum", "TXN", {"success": (2, [{"request_put": (2, SCRATCH)}])}),
    ("quorum", "COMPACT", {"revision": (1, 1)}),
    ("quorum", "LEASE_GRANT", {"TTL": (1, 120)}),
    ("quorum", "LEASE_REVOKE", NO_LEASE),
    ("quorum", "PROCLAIM RESIGN", LEADER),
    ("quorum", "MEMBER_LIST", {"linearizable": (1, True)}),
    ("quorum", "MEMBER_ADD MEMBER_REMOVE MEMBER_UPDATE MEMBER_PROMOTE CHANGE_MEMBER DISK_USAGE TENANTS "
               "AUTH_ENABLE AUTH_DISABLE AUTH_STATUS USER_LIST ROLE_LIST", {}),
    ("quorum", "USER_GET USER_DELETE", NOBODY),
    ("quorum", "USER_CHANGE_PASSWORD", NOBODY | {"password": (2, "secret")}),
    ("quorum", "USER_GRANT_ROLE", {"user": (1, "nobody"), "role": (2, "none")}),
    ("quorum", "USER_REVOKE_ROLE", NOBODY | {"role": (2, "none")}),
    ("quorum", "USER_ADD", {"name": (1, "user"), "password": (2, "secret")}),
    ("quorum", "ROLE_ADD", {"name": (1, "role")}),
    ("quorum", "ROLE_GET ROLE_DELETE", NO_ROLE),
    ("quorum", "ROLE_GRANT_PERMISSION", NOBODY | {"perm": (2, {"key": (2, b"k")})}),
    ("quorum", "ROLE_REVOKE_PERMISSION", NO_ROLE | {"key": (2, b"k")}),
    # A valid request would change the state under test. The handler's error shows that the gate was open.
    ("invalid", "MOVE_LEADER DOWNGRADE MIRROR PROMOTE_STANDBY DEMOTE_CLUSTER IMPORT_TENANT CHANGE_TENANT", {}),
    ("watch", "WATCH", WATCH),
    ("leader_watch", "WATCH", WATCH),
    ("session", "LEASE_KEEP_ALIVE", NO_LEASE),
    ("session", "LOCK CAMPAIGN", LOCK),
    ("session", "OBSERVE", {"name": (1, b"held")}),
]
ROUTES = [
    ("probe", "LIVEZ", "GET /livez"), ("probe", "METRICS", "GET /metrics"), ("probe", "VERSION", "GET /version"),
    ("probe", "CONSOLE", "GET /ui/"), ("ready", "READYZ", "GET /readyz"), ("ready", "HEALTH", "GET /health"),
    ("local", "GET", "GET /secret?consistency=serializable"),
    ("local", "LIST", "GET /secret?prefix=true&consistency=serializable"),
    ("read", "GET", "GET /secret"), ("read", "LIST", "GET /secret?prefix=true"),
    ("quorum", "PUT", "PUT /scratch value"), ("quorum", "DELETE", "DELETE /scratch"),
    ("quorum", "DELETE_PREFIX", "DELETE /scratch?prefix=true"), ("quorum", "PATCH", 'PATCH /scratch/ {"a":null}'),
    ("quorum", "MEMBER_ADD", "POST /1 http://127.0.0.1:1"), ("quorum", "MEMBER_REMOVE", "DELETE /9999"),
    ("leader_watch", "WATCH", "GET /secret?watch=true"),
]
Request = collections.namedtuple("Request", "column name arguments")


def source(path):
    return (pathlib.Path(__file__).parents[2] / path).read_text()


def enumerators(path, enum, prefix):
    return set(re.findall(rf"^ +{prefix}(\w+),", re.search(rf"enum {enum} {{(.*?)}};", source(path), re.S)[1], re.M))


METHODS = {name: (f"/{service}/{method}", path) for name, service, method, path in re.findall(
    r'^CALL\((\w+), "(.+?)", "(\w+)",(?:\s+\w+,){3}\s+(?:"(.+?)"|NULL)', source("common/v3/calls.def"), re.M)}


def as_proto(value):
    if isinstance(value, dict):
        return b"".join(bytes([number << 3, each]) if isinstance(each, int) else field(number, as_proto(each))
                        for number, each in value.values())
    return as_proto(*value) if isinstance(value, list) else value.encode() if isinstance(value, str) else value


def as_json(value):
    if isinstance(value, dict):
        return {name: as_json(each) for name, (_, each) in value.items()}
    return [as_json(*value)] if isinstance(value, list) else b64(value) if isinstance(value, bytes) else value


def grpc(name, fields, **headers):
    """Returns the arguments of Connection.send() for a gRPC call."""
    return "POST", METHODS[name][0], message(as_proto(fields)), {"content-type": "application/grpc"} | headers


def requests():
    for column, names, fields in RPCS:
        headers = {"hasleader": "true"} if column == "leader_watch" else {}
        for name in names.split():
            yield Request(column, f"gRPC {name}", grpc(name, fields, **headers))
            if path := METHODS[name][1]:
                yield Request(column, f"JSON {name}", ("POST", "/v3" + path, json.dumps(as_json(fields)).encode(), headers))
    for column, name, line in ROUTES:
        method, path, *body = line.split()
        yield Request(column, f"REST {name}", (method, path, "".join(body).encode()))
