"""Upgrades from the previous chart and back, and then resizes and restarts a release that Helm only renders."""
import os

from control_plane import CHART, NODE_COUNT, attempt, helm, kubectl
from harness import DIR, ENGINE, log, main, run, wait_for
from kubelet import caches, programs, read_secret
from release import NAME, State, delete_pods, destroy, members, startup, verify

HOLD_VERSION = "--set=extraArgs={--max-cluster-version=4}"  # keeps a rollback possible
SETTINGS = f"--set=storage={ENGINE},resources.limits.memory=384Mi"
NODES = [f"node{number}" for number in range(NODE_COUNT)]


def settle(size):
    kubectl("rollout", "status", f"statefulset/{NAME}")
    State.size = size
    return verify()


def upgrade_from_the_previous_release():
    programs["metastore:previous"] = os.environ["OLD"]
    run("git", "-C", CHART, "archive", f"--output={DIR}/chart.tgz", "--prefix=metastore/", "a43cc4cf")
    helm("install", NAME, f"{DIR}/chart.tgz", SETTINGS, "--set=image.tag=previous")
    settle(3)
    key = read_secret(f"{NAME}-cluster-key")
    assert "first upgrade" in attempt("helm", "upgrade", NAME, CHART, SETTINGS, "--set=replicaCount=1").stderr
    helm("upgrade", NAME, CHART, SETTINGS, HOLD_VERSION, "--set=replicaCount=4")
    summary = settle(4)
    assert read_secret(f"{NAME}-cluster-key") == key
    return summary


def a_rejected_upgrade_removes_nobody():
    before = members()
    assert "change only replicaCount" in attempt(
        "helm", "upgrade", NAME, CHART, SETTINGS, HOLD_VERSION, "--set=replicaCount=2,image.tag=other").stderr
    assert attempt("helm", "upgrade", NAME, CHART, SETTINGS, HOLD_VERSION,
                   "--set=replicaCount=1,persistence.size=9Gi").returncode
    # The log quotes every list with more than one URL.
    wait_for("the list arrives", lambda: all('members" urls=https' in log(pod.name) for pod in before))
    delete_pods(f"{NAME}-2")
    summary = verify()
    assert not any("removing a member" in log(pod.name) for pod in before)
    return summary


def roll_back_to_the_previous_release():
    helm("rollback", NAME, "1")
    return settle(3)


def apply(size, *settings):
    manifest = helm("template", NAME, CHART, SETTINGS, f"--set=replicaCount={size}", *settings)
    kubectl("apply", "--filename=-", stdin=manifest)


def lower_a_release_that_never_formed():
    destroy()
    kubectl("cordon", *NODES[1:])
    before = len(log(f"{NAME}-0"))
    apply(3, "--set=antiAffinity.node=required")
    wait_for("the first pod waits", lambda: "does not respond" in log(f"{NAME}-0")[before:])
    apply(1, "--set=antiAffinity.node=required")
    wait_for("it waits for the former pods", lambda: "is on the second line" in log(f"{NAME}-0")[before:])
    apply(1, "--set=antiAffinity.node=required,bootstrap=true")
    summary = settle(1)
    kubectl("uncordon", *NODES[1:])
    return summary


def resize_and_restart_at_once(size):
    key = read_secret(f"{NAME}-cluster-key")
    apply(size, f"--set-string=podAnnotations.size={size}")
    summary = settle(size)
    assert read_secret(f"{NAME}-cluster-key") == key
    return summary


def roll_out_while_a_member_is_down():
    last = members()[2]
    kubectl("cordon", *NODES)
    delete_pods(f"{NAME}-0")
    before = len(log(last.name))
    apply(3)
    wait_for("the last pod gets SIGTERM", lambda: "waiting until the quorum" in log(last.name)[before:])
    for _ in range(10):
        State.load.verify([last.sandbox.address])
    kubectl("uncordon", *NODES)
    return settle(3)


def scale_to_zero_and_back():
    kubectl("scale", f"statefulset/{NAME}", "--replicas=0")
    wait_for("the pods are gone", lambda: not caches["pods"].objects, 180)
    apply(3)
    return settle(3)


main(startup, upgrade_from_the_previous_release, a_rejected_upgrade_removes_nobody, roll_back_to_the_previous_release,
     lower_a_release_that_never_formed, *((resize_and_restart_at_once, size) for size in (5, 1, 3)),
     roll_out_while_a_member_is_down, scale_to_zero_and_back)
