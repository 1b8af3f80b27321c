"""Checks the storage features that kube-apiserver and kube-controller-manager rely on, with one node."""
import http.client
import json
import os
import signal
import threading

from control_plane import api, config_map, create_credentials, restart_api_server, start_controllers
from harness import DIR, METASTORE, METASTORECTL, STORE_ENVIRONMENT, log, main, run, start, stop, wait_for

CONFIG_MAPS, EVENTS, SECRETS = (f"/api/v1/namespaces/default/{kind}" for kind in ("configmaps", "events", "secrets"))
CACHE_FILLS = "apiserver_watch_cache_initializations_total"
CACHE_READS = "apiserver_watch_cache_consistent_read_total"


def event(name):
    return {"metadata": {"name": name}, "involvedObject": {"kind": "Pod", "namespace": "default", "name": "p"}}


def protobuf_field(number, data):
    """Encodes a length-delimited field of less than 2 MiB."""
    return bytes([number << 3 | 2, len(data) & 127 | 128, len(data) >> 7 & 127 | 128, len(data) >> 14]) + data


def startup():
    create_credentials()
    start("metastore", METASTORE + [f"--data-dir={DIR}/data", "--watch-progress-notify-interval=5s"], STORE_ENVIRONMENT)
    restart_api_server()
    assert api.call("GET", "/livez/etcd") == api.call("GET", "/readyz/etcd-readiness") == "ok"
    size = api.metric("apiserver_storage_size_bytes")
    assert size > 0, "kube-apiserver reports no storage size"
    return f"live and ready, with {size:.0f} bytes stored"


def custom_resources():
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
        "metadata": {"name": "cats.a.test"},
        "spec": {"group": "a.test", "scope": "Cluster", "names": {"plural": "cats", "kind": "Cat"},
                 "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
    cats, cat = "/apis/a.test/v1/cats", {"apiVersion": "a.test/v1", "kind": "Cat", "metadata": {"name": "tom"}}
    wait_for("the new kind is served", lambda: api.status("GET", cats) == 200)
    statuses = [api.status("PATCH", f"{cats}/tom?fieldManager={manager}", cat | {"age": age},
                           "application/apply-patch+yaml") for manager, age in (("a", 1), ("b", 2), ("b&force=true", 2))]
    statuses.append(api.status("PUT", f"{cats}/tom", cat | {"metadata": {"name": "tom", "resourceVersion": "2"}}))
    assert statuses == [201, 409, 200, 409], statuses
    return "server-side apply works, and conflicting or stale updates are rejected"


def pagination_and_watch(path):
    make, names = event if path == EVENTS else config_map, [f"item{i:02}" for i in range(30)]
    for name in names:
        api.call("POST", path, make(name))
    first = api.call("GET", f"{path}?limit=10")
    api.call("DELETE", f"{path}/item20")
    api.call("POST", path, make("item99"))
    rest = api.call("GET", f"{path}?limit=99&continue={first['metadata']['continue']}")
    assert [item["metadata"]["name"] for item in first["items"] + rest["items"]] == names
    seen = api.watch(path, first["metadata"]["resourceVersion"], 2)
    assert seen == [("DELETED", "item20"), ("ADDED", "item99")], seen
    return "all pages show one revision, and a watch delivers the later changes"


def consistent_list_from_cache():
    # No secret changes, so only a progress notification can bring the cache of secrets up to date.
    before = api.metric(CACHE_READS, 'resource="secrets",success="true"')
    for _ in range(10):
        written = api.call("PUT", f"{CONFIG_MAPS}/item00", config_map("item00"))["metadata"]["resourceVersion"]
        assert int(api.call("GET", SECRETS)["metadata"]["resourceVersion"]) >= int(written), "a list was stale"
    assert api.metric(CACHE_READS, 'resource="secrets",success="true"') - before >= 10
    assert api.metric(CACHE_READS, 'fallback="true"') == 0
    return "10 lists were current, and all were served from the watch cache"


def kill_worker(worker):
    since, cache_fills = api.version(CONFIG_MAPS), api.metric(CACHE_FILLS)
    names, statuses, writing = [f"{worker}{i}" for i in range(60)], [], threading.Event()

    def write():
        for name in names:
            statuses.append(api.status("POST", CONFIG_MAPS, config_map(name)))
            writing.set()

    workers = json.loads(run(METASTORECTL, "-S", f"{DIR}/data/admin.sock", "status", "--json"))["workers"]
    writer = threading.Thread(target=write)
    writer.start()
    assert writing.wait(60), "no write completed"
    os.kill(next(entry["pid"] for entry in workers if entry["name"] == worker), signal.SIGKILL)
    writer.join()

    stored = [name for name in api.names(CONFIG_MAPS) if name in names]
    failed = len(names) - statuses.count(201)
    assert failed <= (1 if worker == "apid" else 0), f"{failed} writes failed"  # apid's connections close
    assert all(name in stored for name, status in zip(names, statuses) if status == 201), "a write was lost"
    assert sorted(name for _, name in api.watch(CONFIG_MAPS, since, len(stored))) == stored
    assert api.metric(CACHE_FILLS) == cache_fills, "kube-apiserver had to refill a watch cache"
    return f"{failed} of {len(names)} writes failed, and a watch saw each stored object once"


def controllers():
    start_controllers()
    namespace = "/api/v1/namespaces/shop"
    api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    api.create_deployment("shop", 200)
    wait_for("200 pods exist", lambda: len(api.names(f"{namespace}/pods")) == 200)
    api.call("DELETE", namespace)
    wait_for("the namespace is deleted", lambda: api.status("GET", namespace) == 404)
    stop("kube-controller-manager")
    return "a deployment got 200 pods, and was deleted with its namespace"


def history_is_kept():
    # Events have no watch cache, so kube-apiserver cannot hide a loss of history.
    page = api.call("GET", f"{EVENTS}?limit=10")["metadata"]
    api.call("POST", CONFIG_MAPS, config_map("large", 500_000))
    for count in range(50):
        api.call("PATCH", f"{CONFIG_MAPS}/large", {"data": {"count": str(count)}}, "application/merge-patch+json")
    api.call("POST", EVENTS, event("late"))
    api.call("GET", f"{EVENTS}?limit=10&continue={page['continue']}")
    assert api.watch(EVENTS, page["resourceVersion"], 1) == [("ADDED", "late")]
    return "a continue token and a resource version still work after 25 MB of updates"


def events_expire():
    restart_api_server("--event-ttl=3s", "--etcd-compaction-interval=2s")
    api.call("POST", EVENTS, event("brief"))
    wait_for("the event is deleted", lambda: api.status("GET", f"{EVENTS}/brief") == 404)
    return "an event was deleted when its lease expired"


def compaction():
    old_list = f"{EVENTS}?resourceVersionMatch=Exact&resourceVersion={api.version(EVENTS)}"
    api.call("GET", old_list)
    wait_for("the old list gets status 410", lambda: api.status("GET", old_list) == 410)
    assert "compact failed" not in log("kube-apiserver")
    return "kube-apiserver compacted the history"


def large_collection():
    # kube-apiserver fills a watch cache in pages of 10,000 objects, whatever their size.
    stop("kube-apiserver")
    field = protobuf_field
    for i in range(280):  # Writing the encoded objects directly to the store is much faster.
        metadata = field(1, b"release%d" % i) + field(3, b"default")
        secret = field(1, metadata) + field(2, field(1, b"v") + field(2, bytes(10**6)))
        connection = http.client.HTTPConnection("127.0.0.1", 2379, timeout=30)
        connection.request("PUT", f"/registry/secrets/default/release{i}",
                           b"k8s\0" + field(1, field(1, b"v1") + field(2, b"Secret")) + field(2, secret))
        assert connection.getresponse().status == 204
    restart_api_server()
    cached_list = f"{SECRETS}?resourceVersion=0&labelSelector=none"
    wait_for("the secrets are cached", lambda: api.status("GET", cached_list) == 200)
    return "kube-apiserver became ready with 280 secrets of 1 MB"


main(startup, custom_resources, (pagination_and_watch, CONFIG_MAPS), (pagination_and_watch, EVENTS),
     consistent_list_from_cache, (kill_worker, "raftd"), (kill_worker, "storaged"), (kill_worker, "apid"),
     controllers, history_is_kept, events_expire, compaction, large_collection)
