"""Moves a running control plane from etcd to metastore and back, as the Kubernetes guide describes.

kube-apiserver and kube-controller-manager are never restarted. etcd is taken from the PATH.
"""
import os
import shutil
import signal

from harness import ENGINE, METASTORECTL, main, run, wait_for
from hosts import Host, create_network

NAMESPACE = "/api/v1/namespaces/default"
DEPLOYMENT = "/apis/apps/v1/namespaces/default/deployments/web"

host = Host(1)
DATA_DIR = f"{host.root}/var/lib/etcd"
PEER_URL = f"https://{host.address}:2380"
MEMBER = [f"--name={host}", f"--initial-cluster={host}={PEER_URL}", f"--initial-advertise-peer-urls={PEER_URL}",
          f"--data-dir={DATA_DIR}"]


def pods(api):
    """Returns the UID and the resource version of every pod."""
    return {(pod["metadata"]["uid"], pod["metadata"]["resourceVersion"])
            for pod in api.call("GET", f"{NAMESPACE}/pods")["items"]}


def check_controllers_continue(old_pods, old_version):
    """Checks that the objects survived a move, and that the controllers react to a change."""
    api = host.api_client()
    api.wait_until_ready()
    assert pods(api) == old_pods, "the pods changed during the move"
    replicas = len(old_pods) + 10
    changed = api.call("PATCH", DEPLOYMENT, {"spec": {"replicas": replicas}}, "application/merge-patch+json")
    version = int(changed["metadata"]["resourceVersion"])
    assert version > old_version, f"the resource version went back from {old_version} to {version}"
    wait_for(f"the deployment reports {replicas} pods",
             lambda: api.call("GET", DEPLOYMENT)["status"].get("replicas") == replicas, 180)
    assert len(pods(api)) == replicas
    assert host.process("kube-apiserver").poll() is None and host.process("kube-controller-manager").poll() is None
    return f"the resource version went from {old_version} to {version}, and the deployment grew to {replicas} pods"


def current_state():
    api = host.api_client()
    return pods(api), int(api.version(f"{NAMESPACE}/pods"))


def start_on_etcd():
    create_network()
    host.boot()
    # kubeadm chooses the flags by the version in the image tag.
    host.init(etcd={"imageTag": run("etcd", "--version").split()[2] + "-0"})
    host.start_pod("etcd", ["etcd"])
    host.start_pod("kube-apiserver")
    api = host.api_client()
    api.wait_until_ready()
    host.start_pod("kube-controller-manager")
    api.create_deployment("default", 10)
    wait_for("the deployment reports 10 pods", lambda: api.call("GET", DEPLOYMENT)["status"].get("replicas") == 10)
    return run("etcd", "--version").splitlines()[0]


def move_to_metastore(*options):
    state = current_state()
    host.stop_pod("etcd")
    old_dir = f"{DATA_DIR}.etcd"
    shutil.rmtree(old_dir, ignore_errors=True)
    os.rename(DATA_DIR, old_dir)
    run(METASTORECTL, "restore", f"{old_dir}/member/snap/db", f"--storage={ENGINE}", *MEMBER, *options)
    host.start_metastore()
    return check_controllers_continue(*state)


def move_to_etcd():
    state = current_state()
    snapshot = f"{host.root}/snapshot.db"
    # kube-apiserver renews its own leases. Suspend it, so that it writes nothing after the snapshot.
    host.process("kube-apiserver").send_signal(signal.SIGSTOP)
    host.etcdctl("snapshot", "save", snapshot)
    host.stop_pod("etcd")
    host.process("kube-apiserver").send_signal(signal.SIGCONT)
    shutil.rmtree(DATA_DIR)
    run(shutil.which("etcdutl") or "etcdctl", "snapshot", "restore", snapshot, *MEMBER)
    host.start_pod("etcd", ["etcd"])
    return check_controllers_continue(*state)


main(start_on_etcd, (move_to_metastore, "--keep-revision"), move_to_etcd, move_to_metastore, move_to_etcd)
