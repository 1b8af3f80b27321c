"""Compares what metastorectl shows of the objects that kube-apiserver has stored with what kubectl shows."""
import base64
import json
import os
import re

from control_plane import api, config_map, create_credentials, restart_api_server, start_controllers
from harness import DIR, METASTORE, METASTORECTL, STORE_ENVIRONMENT, kube, main, run, start, wait_for

SHOP = "/api/v1/namespaces/shop"
KINDS = {"namespaces": "namespaces", "pods": "pods", "configmaps": "configmaps", "services": "services/specs",
         "serviceaccounts": "serviceaccounts", "deployments": "deployments", "replicasets": "replicasets",
         "clusterroles": "clusterroles", "leases": "leases", "endpoints": "services/endpoints",
         "priorityclasses": "priorityclasses", "flowschemas": "flowschemas"}


def ctl(*arguments):
    return run(METASTORECTL, "--endpoints=127.0.0.1:2379", *arguments)


def startup():
    create_credentials()
    key = {"name": "first", "secret": base64.b64encode(os.urandom(32)).decode()}
    with open(f"{DIR}/encryption", "w") as file:
        json.dump({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
                   "resources": [{"resources": ["secrets"], "providers": [{"aescbc": {"keys": [key]}}]}]}, file)
    start("metastore", METASTORE + [f"--data-dir={DIR}/data"], STORE_ENVIRONMENT)
    restart_api_server(f"--encryption-provider-config={DIR}/encryption")
    start_controllers()
    api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    api.create_deployment("shop", 2)
    api.call("POST", f"{SHOP}/secrets", config_map("password"))
    api.call("POST", f"{SHOP}/configmaps", {"metadata": {"name": "held", "finalizers": ["example.com/hold"]},
                                            "data": {"app.ini": "[main]\nname = café\n"}})
    api.call("DELETE", f"{SHOP}/configmaps/held")
    wait_for("the pods exist", lambda: len(api.call("GET", f"{SHOP}/pods")["items"]) == 2)
    return "the controllers have created the pods"


def expected_lines(item):
    meta = item["metadata"]
    yield from (f"{name}: {item[name]}" for name in ("apiVersion", "kind"))
    yield from (f"  {name}: {meta[name]}" for name in
                ("name", "namespace", "uid", "generation", "creationTimestamp", "deletionTimestamp") if name in meta)
    yield from (f"    {name}: {value if value.strip('-0123456789') else json.dumps(value)}"
                for name, value in meta.get("labels", {}).items())
    yield from (f"    - {owner['kind']}/{owner['name']} (controller, uid {owner['uid']})"
                for owner in meta.get("ownerReferences", []))
    yield from (f"    - {name}" for name in meta.get("finalizers", []))


def metadata_is_that_of_kubectl():
    listed = json.loads(run(kube("kubectl"), f"--kubeconfig={DIR}/kubeconfig", "get", "-A", "-ojson", ",".join(KINDS)))
    directories = {re.sub("e?s$", "", name).rstrip("e"): directory for name, directory in KINDS.items()}
    for item in listed["items"]:
        name = "/".join(item["metadata"][part] for part in ("namespace", "name") if part in item["metadata"])
        kind = item["kind"].lower()
        key = f"/registry/{directories['endpoint' if kind == 'endpoints' else kind.rstrip('e')]}/{name}"
        shown = ctl("get", "-otable", key).split("\n")
        assert set(expected_lines(item)) <= set(shown), (key, set(expected_lines(item)) - set(shown))
        assert "deletionTimestamp" in item["metadata"] or not any("  deletionTimestamp" in line for line in shown), key
        assert f"  {item['kind']} {name}" in ctl("history", key), key
    kinds = {item["kind"] for item in listed["items"]}
    assert len(kinds) == len(KINDS), kinds
    return f"{len(listed['items'])} objects of {len(kinds)} kinds"


def other_fields_and_formats():
    held = "/registry/configmaps/shop/held"
    assert "  1: app.ini\n  2: |\n    [main]\n    name = café\n" in ctl("get", "-otable", held)
    assert re.search(r"ConfigMap shop/held, deletion at \d{4}-", ctl("list", "/registry/configmaps/shop/"))
    assert "encrypted by Kubernetes with aescbc v1, key first" in ctl("get", "-otable", "/registry/secrets/shop/password")
    assert base64.b64decode(json.loads(ctl("get", "--json", held))["value_base64"]).startswith(b"k8s\0")
    revision = json.loads(ctl("del", "--json", "--prefix", "/registry/pods/"))["revision"]
    preview = ctl("undo", str(revision), "/registry/pods/", "--dry-run")
    assert re.search(r"create .* Pod shop/web-\S+, owned by ReplicaSet/web-", preview), preview
    return "a ConfigMap's file, an encrypted Secret, JSON output and a preview"


def empty_fields_show():
    web = {"matchLabels": {"app": "web"}}
    rules = [[], [{}], [{"from": [{"podSelector": web}]}], [{"from": [{"podSelector": web, "namespaceSelector": {}}]}]]
    texts = set()
    for number, ingress in enumerate(rules):
        api.call("POST", "/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies",
                 {"metadata": {"name": f"p{number}"}, "spec": {"podSelector": {}, "ingress": ingress}})
        shown = ctl("get", "-otable", f"/registry/networkpolicies/shop/p{number}")
        texts.add(shown[shown.index("\n2:\n"):shown.index("metadata.managedFields")])
    assert len(texts) == len(rules), texts
    return "policies that differ only in empty fields read differently"


main(startup, metadata_is_that_of_kubectl, other_fields_and_formats, empty_fields_show)
