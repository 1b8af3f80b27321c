"""Runs a release with the default security settings through its life, while clients write."""
import re
import urllib.request
from pathlib import Path

from control_plane import CHART, CORE, NAMESPACE, ZONE_COUNT, api, helm, kubectl
from harness import DIR, ENGINE, METASTORECTL, main, run, wait_for
from kubelet import DOMAIN, failures
from load import Client, Load
from release import (NAME, WAIT, State, back_up_three_times_and_keep_two, client, delete_pods, expect_failure,
                     install, lose_the_volume_of_pod, members, metastorectl, restart_one_by_one, restore, scale_to,
                     startup, uninstall, verify)

VALUES = {"storage": ENGINE, "resources": {"limits": {"memory": "384Mi"}}, "extraHosts": ["db.example.test"],
          "backup": {"enabled": True, "keep": 2, "schedule": "0 0 29 2 *"}}


def metric(pod, name):
    text = urllib.request.urlopen(f"http://{pod.sandbox.address}:9122/metrics", timeout=10).read().decode()
    return float(re.search(rf"^{name} (\S+)", text, re.MULTILINE)[1])


def bootstrap_three():
    return install(VALUES)


def placement_and_disruption_budget():
    zones = {int(pod.current()["spec"]["nodeName"].removeprefix("node")) % ZONE_COUNT for pod in members()}
    assert len(zones) == 3, zones
    budget = f"/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets/{NAME}"
    wait_for("an eviction is allowed", lambda: api.call("GET", budget)["status"]["disruptionsAllowed"] == 1)
    statuses = [api.status("POST", f"{CORE}/pods/{pod.name}/eviction",
                           {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}})
                for pod in members()[:2]]
    assert statuses == [201, 429], statuses
    wait_for("the evicted pod stops", lambda: not members()[0].is_ready)
    return "three zones, and one eviction at a time; " + verify()


def host_names():
    allowed = (NAME, f"{NAME}.{NAMESPACE}", f"{NAME}.{DOMAIN}", f"{NAME}-1.{NAME}-headless", "db.example.test")
    for name in (*allowed, "attacker.test"):
        status, _ = Client(name, client.addresses).request("GET", "/missing")
        assert status == (404 if name in allowed else 421), f"{name}: {status}"
    assert all(metric(pod, "metastore_peers_unprotected") == 0 for pod in members())
    metastorectl("put", "/greeting", "hello")
    assert metastorectl("get", "/greeting").strip() == "hello" and f"{NAME}-2" in metastorectl("status")
    return "the names of the Services are allowed, and metastorectl works in a pod"


def roll_back_to_three():
    helm("rollback", NAME, *WAIT)
    State.size = 3
    return verify()


def undo_kubectl_scale():
    kubectl("scale", f"statefulset/{NAME}", "--replicas=4")
    log = Path(DIR, f"{NAME}-3.log")
    wait_for("the additional pod waits", lambda: log.exists() and "does not list this node" in log.read_text(), 180)
    assert len(client.members()) == 3
    # Helm 4 applies on the server side, where kubectl now owns the number of replicas.
    force = ["--force-conflicts"] if "--force-conflicts" in helm("upgrade", "--help") else []
    helm("upgrade", NAME, CHART, "--reuse-values", *WAIT, *force)
    return verify()


def delete_all_pods():
    delete_pods()
    return verify()


def download_a_backup():
    for options in ([], ["--local"]):
        result = members()[0].container.execute("metastorectl", "backup", "-", *options)
        assert result.returncode == 0, result.stderr
        Path(f"{DIR}/download").write_bytes(result.stdout)
        run(METASTORECTL, "check", f"{DIR}/download")
    return f"{len(result.stdout)} bytes are valid"


def correct_a_bad_upgrade():
    """The first restarted pod fails. The others must keep running, and the next upgrade must replace it."""
    others = members()[:2]
    helm("upgrade", NAME, CHART, "--reuse-values", "--set=extraArgs={--no-such-option}")
    wait_for("the last pod fails", lambda: f"{NAME}-2 exited with status 2" in failures)
    helm("upgrade", NAME, CHART, "--reuse-values", *WAIT, "--set-json=extraArgs=[]")
    expect_failure(f"{NAME}-2 exited with status 2")
    assert members()[:2] == others
    return verify()


def upgrade_without_a_quorum():
    """A bad option stops the whole cluster. The repair must succeed, even after an attempt to scale down."""
    helm("upgrade", NAME, CHART, "--reuse-values", "--set=extraArgs={--no-such-option}")
    delete_pods()
    wait_for("all pods fail", lambda: all(f"{pod.name} exited with status 2" in failures for pod in members()))
    helm("upgrade", NAME, CHART, "--reuse-values", "--set=replicaCount=1")
    helm("upgrade", NAME, CHART, values=VALUES | {"replicaCount": 3})
    delete_pods()
    expect_failure("exited with status 2")
    return verify()


def reinstall_on_the_old_volumes():
    uninstall()
    State.load = Load(client, State.load.acknowledged)
    return install(VALUES)


def restore_the_backup():
    return restore(VALUES)


def fill_the_store():
    """The Service must keep its endpoints, and no container may exceed its memory limit."""
    limit = metric(members()[0], "metastore_store_limit_bytes")
    assert 64 << 20 < limit < 128 << 20, limit
    for count in range(1000):
        status, body = client.request("PUT", f"/big/{count}", bytes(1 << 20))
        if status != 204:
            break
    assert status == 507 and count > 64, f"write {count}: {status} {body}"
    for pod in members():
        container = pod.spec["containers"][0]
        assert pod.probe(container, container["readinessProbe"]), f"{pod.name} is not ready"
    assert client.request("DELETE", "/big/?prefix=true")[0] == 200
    return f"full after {count} MiB, and still ready; " + verify()


main(startup, bootstrap_three, placement_and_disruption_budget, host_names, undo_kubectl_scale,
     (scale_to, 5), (scale_to, 3), (lose_the_volume_of_pod, 0), restart_one_by_one, (scale_to, 5), roll_back_to_three,
     delete_all_pods, back_up_three_times_and_keep_two, download_a_backup, correct_a_bad_upgrade,
     upgrade_without_a_quorum, reinstall_on_the_old_volumes, restore_the_backup,
     *[fill_the_store] * (ENGINE == "memory"))
