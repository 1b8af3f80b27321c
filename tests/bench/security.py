"""Benchmarks of authentication. Each measurement is paired with one on a node without it."""
import base64
import json
import os
import threading

from servers import Metastore, running
from single import create_keys, wrk

ROLES = 100
LOGINS_PER_MINUTE = 1000
BASELINE = "no auth"


def encode(text):
    return base64.b64encode(text.encode()).decode()


def call(server, method, **fields):
    with server.request("POST", "/v3/auth/" + method, json.dumps(fields).encode()) as response:
        return json.load(response)


def enable_authentication(server):
    """Adds the user "bench", who has ROLES roles. One of them permits the benchmark's keys."""
    for name in ("root", "bench"):
        call(server, "user/add", name=name, password=name + "-password")
    for number in range(ROLES):
        role, prefix = f"role{number}", "/bench" if number == 0 else f"/app{number}"
        call(server, "role/add", name=role)
        call(server, "role/grant", name=role,
             perm={"permType": "READWRITE", "key": encode(prefix + "/"), "range_end": encode(prefix + "0")})
        call(server, "user/grant", user="bench", role=role)
    call(server, "user/grant", user="root", role="root")
    call(server, "enable")


def log_in(server):
    return call(server, "authenticate", name="bench", password="bench-password")["token"]


def put_p99_during_logins(server, seconds, token):
    """As in production, the password of a repeated login is found in the node's cache."""
    done = threading.Event()

    def keep_logging_in():
        while not done.wait(60 / LOGINS_PER_MINUTE):
            log_in(server)

    thread = threading.Thread(target=keep_logging_in)
    thread.start()
    try:
        return wrk(server, "put", 64, seconds, token)[2]
    finally:
        done.set()
        thread.join()


def auth(results, directory, args):
    plain, secured = servers = [Metastore(directory, args.program) for _ in range(2)]
    plain.data, secured.data = "no-auth", "auth"
    try:
        with running(servers):
            for server in servers:
                create_keys(server, args)
            enable_authentication(secured)
            credentials = {"token": log_in(secured), "Basic": "Basic " + encode("bench:bench-password")}
            for _ in range(args.rounds):
                for kind in ("put", "get"):
                    for name, header in credentials.items():
                        metric = f"{kind.upper()}/s with {name}"
                        results.add(metric, BASELINE, wrk(plain, kind, 64, args.seconds)[0])
                        results.add(metric, "metastore", wrk(secured, kind, 64, args.seconds, header)[0])
                token = credentials["token"]
                results.add(LOGINS, "no logins", wrk(secured, "put", 64, args.seconds, token)[2])
                results.add(LOGINS, "metastore", put_p99_during_logins(secured, args.seconds, token))
    finally:
        for server in servers:
            server.clean()


LOGINS = f"PUT p99, {LOGINS_PER_MINUTE} logins/min"

# See report.rows_of() for the format.
GOALS = {
    **{f"{kind}/s with {name}": ("/s", BASELINE, ">= 0.95 x no auth", lambda m, e, y: m >= 0.95 * y)
       for kind in ("PUT", "GET") for name in ("token", "Basic")},
    LOGINS: ("us", "no logins", "<= 1.1 x no logins", lambda m, e, y: m <= 1.1 * y),
}

PARTS = {"auth": auth}
