"""Recovers a deleted namespace in four ways, and finds the resource that floods the store."""
import json
import os
import pty
import signal
import subprocess
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from control_plane import api, config_map, create_credentials, restart_api_server, start_controllers
from harness import DIR, ENGINE, METASTORE, METASTORECTL, STORE_ENVIRONMENT, main, run, start, stop, wait_for

BACKUPS, DATA = f"{DIR}/backups", f"{DIR}/data"
SHOP = "/api/v1/namespaces/shop"
DEPLOYMENTS = "/apis/apps/v1/namespaces/shop/deployments"
CARTS, BRANCHES = "/apis/example.com/v1/namespaces/shop/carts", "/apis/example.com/v1/shop"
COLLECTIONS = [DEPLOYMENTS, CARTS, f"{SHOP}/pods", f"{SHOP}/configmaps", f"{SHOP}/services"]
COMPACTED = 7
ENDPOINT = "--endpoints=127.0.0.1:2379"
PODS, FLOOD = 10, 1000


def ctl(*arguments):
    return json.loads(run(METASTORECTL, "--json", *arguments))


def start_store():
    start("metastore", METASTORE + [f"--data-dir={DATA}"],
          STORE_ENVIRONMENT | {"METASTORE_BACKUP_DIR": BACKUPS, "METASTORE_BACKUP_ARCHIVE_INTERVAL": "1s"})


def wait_until_archived():
    revision = int(api.version("/api/v1/namespaces"))
    wait_for(f"revision {revision} is archived",
             lambda: any(window["to_revision"] >= revision for window in ctl("backup", "list", BACKUPS)["restorable"]))
    return revision


def wait_for_pods(count):
    wait_for(f"the deployment reports {count} pods",
             lambda: api.call("GET", f"{DEPLOYMENTS}/web")["status"].get("replicas") == count, 180)


def objects():
    return [item for path in COLLECTIONS for item in api.call("GET", path)["items"]]


def cached(path):
    """Returns the objects in a watch cache, or None while it is being filled."""
    with api.send("GET", f"{path}?resourceVersion=0") as response:
        return json.load(response).get("items")


def startup():
    create_credentials()
    os.mkdir(BACKUPS)
    start_store()
    restart_api_server()
    start_controllers()
    return f"revision {wait_until_archived()} is archived"


def create_namespace():
    api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    api.create_deployment("shop", PODS)
    for plural, kind, scope in ("carts", "Cart", "Namespaced"), ("shop", "Branch", "Cluster"):
        api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
            "metadata": {"name": f"{plural}.example.com"},
            "spec": {"group": "example.com", "scope": scope, "names": {"plural": plural, "kind": kind}, "versions": [
                {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}]}})
    for path in CARTS, BRANCHES:
        wait_for(f"{path} is served", lambda: api.status("GET", path) == 200)
    api.call("POST", CARTS, {"apiVersion": "example.com/v1", "kind": "Cart", "metadata": {"name": "cart"}})
    api.call("POST", f"{SHOP}/configmaps", config_map("settings"))
    api.call("POST", f"{SHOP}/services", {"metadata": {"name": "web"}, "spec": {"clusterIP": "None"}})
    wait_for_pods(PODS)
    return f"{len(objects())} objects"


def delete_namespace():
    """Returns the objects that it had, and the time at which its deletion began."""
    before, second = objects(), int(time.time()) + 1
    wait_for("the next second begins", lambda: time.time() > second + 0.02)  # The server's clock is coarse.
    deleted_at = api.call("DELETE", SHOP)["metadata"]["deletionTimestamp"]
    wait_for("the namespace is deleted", lambda: api.status("GET", SHOP) == 404)
    assert objects() == []
    return before, deleted_at


def without_versions(items):
    return [item | {"metadata": item["metadata"] | {"resourceVersion": None}} for item in items]


def unowned(items):
    return [item["metadata"]["uid"] for item in items if "ownerReferences" not in item["metadata"]]


def undelete_namespace(source):
    # The key of this cluster-wide object is /registry/example.com/shop/NAME.
    api.call("POST", BRANCHES, {"apiVersion": "example.com/v1", "kind": "Branch", "metadata": {"name": source}})
    before, deleted_at = delete_namespace()
    api.call("DELETE", f"{BRANCHES}/{source}")
    command = [METASTORECTL, ENDPOINT, "undelete", "--namespace=shop", f"--to-time={deleted_at}"]
    if source == "archive":
        compaction = json.dumps({"revision": wait_until_archived()}).encode()
        urllib.request.urlopen("http://127.0.0.1:2379/v3/kv/compaction", compaction).close()
        assert subprocess.run(command, capture_output=True, check=False).returncode == COMPACTED
        command.append(f"--from-backup={BACKUPS}")
        stop("kube-controller-manager")
    ours, theirs = pty.openpty()
    os.write(ours, b"y\n")
    result = subprocess.run(command, stdin=theirs, capture_output=True, text=True, check=False, timeout=90)
    os.close(ours)
    os.close(theirs)
    assert result.returncode == 0, result.stderr

    namespace = api.call("GET", SHOP)
    assert namespace["status"]["phase"] == "Active" and "deletionTimestamp" not in namespace["metadata"], namespace
    assert api.names(BRANCHES) == [], "a cluster-wide object is back"
    if source == "archive":
        wait_for("the objects are as before", lambda: without_versions(objects()) == without_versions(before))
        start_controllers()
    else:
        # A running controller may see a ReplicaSet before its pods, and replace some of them.
        assert all(item["metadata"]["name"] in result.stdout for item in before), result.stdout
        wait_for("the objects other than pods are back", lambda: unowned(objects()) == unowned(before))
    for path in COLLECTIONS:
        wait_for(f"the watch cache of {path} has them", lambda: cached(path))
    for count in PODS + 1, PODS:
        api.call("PATCH", f"{DEPLOYMENTS}/web", {"spec": {"replicas": count}}, "application/merge-patch+json")
        wait_for_pods(count)
    return f"{len(before)} objects are back, and the controllers continue"


def undelete_terminating_namespace():
    """Finalizers keep a built-in and a custom object, and therefore the namespace, from vanishing."""
    paths = f"{SHOP}/configmaps/settings", f"{CARTS}/cart"

    def set_finalizers(*names):
        for path in paths:
            api.call("PATCH", path, {"metadata": {"finalizers": names}}, "application/merge-patch+json")

    def terminating():
        return ["deletionTimestamp" in api.call("GET", path)["metadata"] for path in paths]

    set_finalizers("example.com/hold")
    second = int(time.time()) + 1
    wait_for("the next second begins", lambda: time.time() > second + 0.02)
    deleted_at = api.call("DELETE", SHOP)["metadata"]["deletionTimestamp"]
    wait_for("only those objects are left", lambda: all(terminating()) and len(objects()) == len(paths))
    stop("kube-controller-manager")
    undelete = ENDPOINT, "undelete", "--namespace=shop"
    wait_for("the deletion is in the past", lambda: time.time() > second + 3)
    late = subprocess.run([METASTORECTL, *undelete, "--to-time=0s"], capture_output=True, text=True, check=False)
    assert f"--to-time {deleted_at}" in late.stderr, late.stderr
    preview = json.loads(run(METASTORECTL, "--json", *undelete, f"--to-time={deleted_at}", "--dry-run").splitlines()[-1])
    run(METASTORECTL, *undelete, f"--to-revision={preview['to_revision']}", f"--confirm={preview['confirm']}")
    assert not any(terminating()), "an object is still terminating"
    set_finalizers()
    start_controllers()
    wait_for_pods(PODS)
    return f"{len(objects())} objects are active"


def restore_deleted_namespace():
    before, deleted_at = delete_namespace()
    last_revision = wait_until_archived()

    # kube-apiserver and the controllers keep running, so they have to notice that their caches are wrong.
    stop("metastore", signal.SIGTERM)
    os.rename(DATA, f"{DATA}.old")
    restored = ctl("restore", BACKUPS, f"--to-time={deleted_at}", "--name=default", f"--data-dir={DATA}",
                   f"--storage={ENGINE}")
    start_store()
    api.wait_until_ready()
    for path in COLLECTIONS:
        wait_for(f"the watch cache of {path} is refilled", lambda: cached(path))
    assert api.call("GET", SHOP)["status"]["phase"] == "Active"
    assert objects() == before, "the restored objects differ"
    changed = api.call("PATCH", f"{DEPLOYMENTS}/web", {"spec": {"replicas": PODS + 1}}, "application/merge-patch+json")
    assert int(changed["metadata"]["resourceVersion"]) > last_revision, "a resource version was reused"
    wait_for_pods(PODS + 1)
    return f"{len(before)} objects are back from {restored['segments']} segments, and the controllers continue"


def find_flood():
    resource = "/registry/secrets/"
    reports = [["du"], *(["top", f"--by={by}"] for by in ("requests", "bytes", "events"))]
    # For 30 seconds after a namespace was deleted, kube-apiserver reads it with each write to it. So use another one.
    secrets = "/api/v1/namespaces/default/secrets"
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda i: api.call("POST", secrets, config_map(f"flood{i}", 4000)), range(FLOOD)))
    for report in reports:
        found = ctl(ENDPOINT, *report)["subprefixes"][0], ctl(ENDPOINT, *report, resource)["prefixes"][0]
        assert [row["name"] for row in found] == [resource, f"{resource}default/"], (report, found)
    assert ctl(ENDPOINT, "du", resource)["total"]["keys"] == FLOOD
    return f"du and top name {resource} first, and then the namespace"


main(startup, create_namespace, (undelete_namespace, "history"), (undelete_namespace, "archive"),
     undelete_terminating_namespace, restore_deleted_namespace, find_flood)
