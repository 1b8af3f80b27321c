"""The checks of a running release that the scenarios have in common."""
import os
import re

from control_plane import (CHART, CORE, NAMESPACE, NODE_COUNT, ZONE_COUNT, api, define_third_party_kinds, helm,
                           kubectl, start_api_server, start_controllers)
from harness import log, wait_for
from kubelet import DOMAIN, caches, claim_path, failures, pods, resolve, start_kubelet
from load import Client, Load
from runtime import prepare

NAME = "metastore"
WAIT = ("--wait", "--timeout=5m")

client = Client(f"{NAME}.{NAMESPACE}.svc", lambda: resolve(f"{NAME}.{DOMAIN}"))


class State:
    load = None
    size = 0
    backed_up = {}  # the writes that were acknowledged before the last backup
    backup_file = ""


def members():
    return [pods[f"{NAME}-{ordinal}"] for ordinal in range(State.size)]


def metastorectl(*arguments, stdin=""):
    """Does what `kubectl exec metastore-0 -- metastorectl` does."""
    return pods[f"{NAME}-0"].container.output("metastorectl", *arguments, stdin=stdin)


def create_secret(name, **entries):
    kubectl("create", "secret", "generic", name, *(f"--from-literal={key}={value}" for key, value in entries.items()))


def upgrade(*settings):
    helm("upgrade", NAME, CHART, "--reuse-values", *WAIT, *(f"--set={setting}" for setting in settings))


def delete_pods(name=None):
    """Deletes the pod of the named member, or those of all members, and waits until they are gone.

    It compares UIDs, because the StatefulSet reuses each name at once, which the wait of kubectl can miss.
    """
    def uids(objects):
        return {pod["metadata"]["uid"] for pod in objects}

    selector = "statefulset.kubernetes.io/pod-name" + (f"={name}" if name else "")
    deleted = uids(api.call("DELETE", f"{CORE}/pods?labelSelector={selector}")["items"])
    assert deleted, f"no pod has the label {selector}"
    wait_for("the pods are gone", lambda: not deleted & uids(caches["pods"].objects.values()), 180)


def expect_failure(text):
    """Waits for a failure that the check has caused, and forgets it."""
    wait_for(text, lambda: any(text in failure for failure in failures))
    failures[:] = [failure for failure in failures if text not in failure]


def verify():
    """Waits until exactly the pods are voters. Checks that no write is lost and that no container has failed."""
    names = [f"{NAME}-{ordinal}" for ordinal in range(State.size)]
    wait_for("the pods are ready", lambda: failures or (
        sorted(name for name in caches["pods"].objects if re.fullmatch(rf"{NAME}-\d+", name)) == names
        and all(name in pods and pods[name].is_ready and pods[name].grace_seconds() is None for name in names)
        and sorted(client.addresses()) == sorted(pod.sandbox.address for pod in members())), 180)
    assert not failures, failures
    wait_for(f"the voters are {names}", lambda: client.members() == names, 180)
    State.load = State.load or Load(client)
    summary = State.load.verify([pod.sandbox.address for pod in members()])
    assert not failures, failures
    for name in names:
        assert "sandbox blocked" not in log(name), name
    return summary


def startup():
    prepare(resolve)
    start_api_server()
    define_third_party_kinds()
    start_controllers()
    start_kubelet()
    return f"{NODE_COUNT} nodes in {ZONE_COUNT} zones"


def install(values):
    helm("install", NAME, CHART, *WAIT, values=values)
    State.size = values.get("replicaCount", 3)
    return verify()


def scale_to(size):
    staying = members()[:size]
    upgrade(f"replicaCount={size}")
    State.size = size
    summary = verify()
    assert members()[:len(staying)] == staying, "scaling has replaced a pod"
    return summary


def lose_the_volume_of_pod(ordinal):
    """Kills a pod without warning, and deletes its volume."""
    pod, claim = members()[ordinal], f"data-{NAME}-{ordinal}"
    volume = claim_path(claim)
    kubectl("delete", "persistentvolumeclaim", claim, "--wait=false")
    pod.container.stop(0)
    delete_pods(pod.name)
    expect_failure(f"{pod.name} exited with status 137")
    summary = verify()
    assert claim_path(claim) != volume
    return summary


def restart_one_by_one():
    before = members()
    upgrade("podAnnotations.restarted=yes")
    kubectl("rollout", "status", f"statefulset/{NAME}")
    summary = verify()
    assert not set(before) & set(members()), "a pod was not replaced"
    return summary


def back_up_three_times_and_keep_two():
    for number in range(3):
        State.backed_up = State.load.acknowledged.copy()
        kubectl("create", "job", f"backup{number}", f"--from=cronjob/{NAME}-backup")
        wait_for("the backup ends", lambda: failures or api.call(
            "GET", f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs/backup{number}")["status"].get("succeeded"), 120)
        assert not failures, failures
    pod = kubectl("get", "pods", "--selector=job-name=backup2", "--output=jsonpath={.items[0].metadata.name}")
    State.backup_file = re.search(r"[^/\s]+\.backup", log(pod))[0]
    files = set(os.listdir(claim_path(f"{NAME}-backup"))) - {"lost+found"}
    assert len(files) == 2 and State.backup_file in files, files
    kubectl("delete", "jobs", "backup0", "backup1", "backup2")
    return verify()


def uninstall():
    State.load.stop()
    helm("uninstall", NAME, "--wait")
    wait_for("the pods are gone", lambda: not caches["pods"].objects, 180)
    assert not failures, failures


def destroy():
    """Deletes the release and its volumes, without waiting for a graceful stop."""
    State.load.stop()
    State.load = None
    helm("uninstall", NAME)
    wait_for("the pods are deleted", lambda: all(pod.grace_seconds() is not None for pod in members()))
    for pod in members():
        pod.container.stop(0)
    kubectl("delete", "persistentvolumeclaims", "--all")
    wait_for("the pods are gone", lambda: not caches["pods"].objects)
    failures[:] = [failure for failure in failures if "status 137" not in failure]


def restore(values, **target):
    """Follows the guide: deletes the cluster, restores the last backup into one member, and adds two more."""
    uninstall()
    kubectl("delete", "persistentvolumeclaims",
            f"--selector=app.kubernetes.io/instance={NAME},app.kubernetes.io/component=member")
    assert api.names(f"{CORE}/persistentvolumeclaims") == [f"{NAME}-backup"] * values["backup"]["enabled"]
    State.load = None
    helm("install", NAME, CHART, *WAIT, f"--set=replicaCount=1,restore.file={State.backup_file}",
         values=values | {"restore": target})
    State.size = 1
    wait_for("the Service has an endpoint", client.addresses)
    State.load = Load(client, State.backed_up)
    verify()
    upgrade("restore.file=", "replicaCount=3", *(f"restore.{name}=" for name in target))
    kubectl("rollout", "status", f"statefulset/{NAME}")
    State.size = 3
    return verify()
