#!/usr/bin/env python3
"""Creates an archive of etcd's files (see README.md). Usage: generate.py ETCD_BIN_DIR ARCHIVE"""
import base64
import contextlib
import json
import os
import pathlib
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request

BIN, ARCHIVE = (pathlib.Path(argument).resolve() for argument in sys.argv[1:])
URL, PEER_URL = "http://127.0.0.1:23791", "http://127.0.0.1:23801"
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
EVERYTHING = {"key": "AA==", "range_end": "AA=="}
LEASES = (7, 8, -5, 9)


def encode(text):
    return base64.b64encode(text.encode()).decode()


def call(path, token=None, **body):
    headers = {"Authorization": token} if token else {}
    with OPENER.open(urllib.request.Request(f"{URL}/v3/{path}", json.dumps(body).encode(), headers)) as response:
        return json.load(response)


def put(key, value, **options):
    return call("kv/put", key=encode(key), value=encode(value), **options)


def delete(key):
    return int(call("kv/deleterange", key=encode(key))["header"]["revision"])


def log_in(name):
    return call("auth/authenticate", name=name, password=f"{name}-password")["token"]


@contextlib.contextmanager
def etcd(directory, *options):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, tempfile.TemporaryDirectory() as temporary:
        manager.bind(f"{temporary}/notify")
        with subprocess.Popen([BIN / "etcd", f"--data-dir={directory}", f"--listen-client-urls={URL}",
                               f"--advertise-client-urls={URL}", f"--listen-peer-urls={PEER_URL}", "--bcrypt-cost=4",
                               *options], env={"NOTIFY_SOCKET": manager.getsockname()},
                              stderr=subprocess.DEVNULL) as server:
            manager.recv(100)
            try:
                yield server
            finally:
                server.terminate()


def write_keys():
    """Returns the compact revision."""
    for number in range(300):
        put(f"/many/{number * 7 % 300:03}", f"value {number}")
    put("/replaced", "old")
    put("/replaced", "new")
    put("/gone", "1")
    delete("/gone")
    compact_revision = delete("/many/000")
    call("kv/compaction", revision=compact_revision, physical=True)
    for lease in LEASES[:3]:
        call("lease/grant", ID=lease, TTL=3600)
    put("/gone", "2", lease=8)
    put("/gone", "3")
    call("kv/txn", success=[{"request_put": {"key": encode(key), "lease": 7}} for key in ("/z", "/y", "\0binary\xff")])
    put("/negative", "lease", lease=-5)
    put("/replaced", "large " * 200000)
    put("/replaced", "newest")
    for number in range(1100):
        put("/counter", str(number))
    delete("/many/001")
    return compact_revision


def write_users():
    for role in "app", "unused":
        call("auth/role/add", name=role)
    call("auth/role/grant", name="app", perm={"permType": "READ", "key": encode("/many/"), "range_end": encode("/many0")})
    call("auth/role/grant", name="app", perm={"permType": "READWRITE", "key": encode("/y")})
    for user, role in ("root", "root"), ("alice", "app"):
        call("auth/user/add", name=user, password=f"{user}-password")
        call("auth/user/grant", user=user, role=role)
    call("auth/user/add", name="certificate", options={"no_password": True})
    call("auth/enable")


def write_without_changing_keys():
    """After these requests, the consistent index of etcd 3.4 is behind its WAL."""
    token = log_in("root")
    call("lease/grant", token, ID=LEASES[3], TTL=3600)
    call("kv/deleterange", token, key=encode("/missing"))
    with contextlib.suppress(urllib.error.HTTPError):
        put("/forbidden", "value", token=log_in("alice"))


def record_responses(compact_revision):
    token = log_in("root")
    requests = [("kv/range", EVERYTHING | {"revision": revision})
                for revision in (0, compact_revision, compact_revision + 1, compact_revision + 4)]
    requests += [("kv/range", {"key": encode(key), "revision": compact_revision + offset})
                 for key, offset in (("/replaced", 5), ("/counter", 1050))]
    requests += [("lease/timetolive", {"ID": lease, "keys": True}) for lease in LEASES]
    requests += [("auth/user/list", {}), ("auth/role/list", {}), ("auth/user/get", {"name": "alice"}),
                 ("auth/role/get", {"role": "app"})]
    pathlib.Path("responses.json").write_text(json.dumps({
        "compact_revision": compact_revision,
        "calls": [(path, body, call(path, token, **body)) for path, body in requests]}))


def main():
    with etcd("stopped"):
        compact_revision = write_keys()
    shutil.copy("stopped/member/snap/db", "earlier.db")
    with etcd("stopped"):
        put("/last", "value")
        write_users()
        write_without_changing_keys()
        record_responses(compact_revision)
        subprocess.run([BIN / "etcdctl", f"--endpoints={URL}", "--user=root:root-password", "snapshot", "save",
                        "snapshot.db"], check=True)
    with etcd("crashed"):
        put("/a", "1")
    with etcd("crashed", "--backend-batch-interval=1h") as server:
        call("kv/txn", success=[{"request_put": {"key": encode("/acknowledged")}}])
        server.kill()
    with etcd("unusual", "--enable-v2"):
        OPENER.open(urllib.request.Request(f"{URL}/v2/keys/old", b"value=1", method="PUT")).close()
        put("/a", "1")
        put("/b", "1")
        call("kv/txn", success=[{"request_delete_range": EVERYTHING}, {"request_put": {"key": encode("/a")}}])
    if (BIN / "etcdutl").exists():
        subprocess.run([BIN / "etcdutl", "snapshot", "restore", "snapshot.db", "--data-dir=bumped",
                        "--bump-revision=1000", "--mark-compacted"], check=True)
    for path in pathlib.Path().glob("*/member/wal/*"):
        used_bytes = len(path.read_bytes().rstrip(b"\0"))
        os.truncate(path, used_bytes + 512 - used_bytes % 512)
    for path in "earlier.db", *pathlib.Path().glob("*/member/snap/db"):
        pages = max(struct.unpack_from("<Q", pathlib.Path(path).read_bytes(), meta + 56)[0] for meta in (0, 4096))
        os.truncate(path, pages * 4096)
    subprocess.run(["tar", "--owner=0", "--group=0", "-cf", ARCHIVE, "-I", "xz -9e", *sorted(os.listdir())], check=True)


with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    main()
