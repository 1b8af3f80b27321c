#!/usr/bin/python3
"""Calls the server with Debian's Python etcd clients, over gRPC and JSON, and prints the results.

Usage: python_clients.py PORT

This is a client for compare_with_etcd.sh. It uses /usr/bin/python3, which finds Debian's packages.
"""
import itertools
import sys

try:
    import etcd3
    import etcd3gw
    import grpc
except ImportError as error:
    print(f"SKIP: needs python3-etcd3 and python3-etcd3gw ({error})")
    sys.exit(77)


def show(what, call):
    """Prints what a call returns or raises."""
    try:
        print(what, call())
    except grpc.RpcError as error:
        print(what, error.code(), error.details())
    except Exception as error:  # both servers must cause the same exception
        print(what, type(error).__name__, error)


def pairs(found):
    return [(meta.key, value, meta.version, meta.mod_revision) for value, meta in found]


def over_grpc(port):
    client = etcd3.client(port=port)
    txn = client.transactions
    show("put", lambda: client.put("/a", "1").header.revision)
    show("put", lambda: client.put("/a", "2", prev_kv=True).prev_kv.value)
    show("put", lambda: client.put("/b", b"\0\xff").header.revision)
    show("no key", lambda: client.put("", "1"))
    show("get", lambda: pairs([client.get("/a")]))
    show("get", lambda: client.get("/none"))
    show("prefix", lambda: pairs(client.get_prefix("/", sort_order="descend", sort_target="mod")))
    show("range", lambda: pairs(client.get_range("/a", "/b")))
    show("create", lambda: [client.put_if_not_exists("/c", "1") for _ in range(2)])
    show("replace", lambda: [client.replace("/c", "1", "2") for _ in range(2)])
    show("txn", lambda: client.transaction(
        compare=[txn.value("/a") == "2", txn.version("/a") > 0, txn.create("/none") == 0],
        success=[txn.put("/d", "1"), txn.get("/d"), txn.delete("/c")],
        failure=[])[0])
    show("txn", lambda: client.transaction(
        compare=[txn.mod("/a") < 1], success=[], failure=[txn.get("/a")])[0])
    show("key twice", lambda: client.transaction(
        compare=[], success=[txn.put("/d", "1")] * 2, failure=[]))
    lease = client.lease(600, lease_id=77)
    show("lease", lambda: (lease.id, lease.granted_ttl, client.put("/l", "1", lease).header.revision))
    show("same lease", lambda: client.lease(600, lease_id=77))
    show("refresh", lambda: [response.TTL for response in lease.refresh()])
    show("keys", lambda: lease.keys)
    show("revoke", lambda: (lease.revoke(), client.get("/l")))
    show("gone", lambda: client.get_lease_info(77).TTL)
    lock = client.lock("x")
    show("lock", lambda: (lock.acquire(), lock.is_acquired(), lock.release()))
    events, cancel = client.watch_prefix("/", start_revision=2, prev_kv=True)
    show("watch", lambda: [(type(e).__name__, e.key, e.value, e.prev_value) for e in itertools.islice(events, 8)])
    cancel()
    show("compact", lambda: client.compact(4))
    show("compact", lambda: client.compact(4))
    show("watch", lambda: next(client.watch("/a", start_revision=2)[0]))
    show("members", lambda: len(list(client.members)))
    show("status", lambda: client.status().leader.id == next(client.members).id)
    show("delete", lambda: (client.delete("/a"), client.delete("/a"), client.delete_prefix("/").deleted))


def over_json(port):
    client = etcd3gw.Etcd3Client(port=port, api_path="/v3/")
    events, cancel = client.watch_prefix("/")
    show("put", lambda: client.put("/a", "1"))
    show("watch", lambda: next(events))
    cancel()
    show("get", lambda: (client.get("/a"), client.get("/none")))
    show("prefix", lambda: client.get_prefix("/"))
    show("create", lambda: [client.create("/c", "1") for _ in range(2)])
    show("replace", lambda: [client.replace("/c", "1", "2") for _ in range(2)])
    lease = client.lease(600)
    show("lease", lambda: (client.put("/l", "1", lease), lease.refresh(), lease.keys()))
    show("revoke", lambda: (lease.revoke(), client.get("/l")))
    show("gone", lambda: (lease.ttl(), lease.refresh()))
    lock = client.lock("x")
    show("lock", lambda: (lock.acquire(), lock.is_acquired(), lock.release()))
    show("delete", lambda: (client.delete("/a"), client.delete("/a"), client.delete_prefix("/")))


over_grpc(int(sys.argv[1]))
over_json(int(sys.argv[1]))
