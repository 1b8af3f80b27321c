"""Grows a control plane to three members with `kubeadm join`, and shrinks it with `kubeadm reset`."""
import json
import os
import shutil
import signal

from harness import log, main, run, start, stop, wait_for
from hosts import PKI, Host, create_network, kubernetes_version

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
SHARED_FILES = ("ca.crt", "ca.key", "sa.pub", "sa.key", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt",
                "etcd/ca.key")

first, second, third = Host(1), Host(2), Host(3)
written = []


def register(host):
    """Creates the node and the mirror pods, as the kubelet would. kubeadm finds the members through them."""
    api = first.api_client()
    api.call("POST", "/api/v1/nodes", {"metadata": {"name": host.name, "annotations": {
        "kubeadm.alpha.kubernetes.io/cri-socket": "unix:///none"}}})
    for pod in ("etcd", "kube-apiserver"):
        manifest = host.manifest(pod)
        manifest["metadata"]["name"] += f"-{host.name}"
        manifest["metadata"]["annotations"]["kubernetes.io/config.mirror"] = "test"
        manifest["spec"]["nodeName"] = host.name
        api.call("POST", "/api/v1/namespaces/kube-system/pods", manifest)


def check_cluster(*hosts):
    """Checks that exactly these hosts are voters, and that each has every object that was written."""
    written.append(f"item{len(written)}")
    first.api_client().call("POST", CONFIG_MAPS, {"metadata": {"name": written[-1]}})
    expected = sorted((h.name, [f"https://{h.address}:2380"], [f"https://{h.address}:2379"], False) for h in hosts)
    for host in hosts:
        wait_for(f"the probes of {host} pass", host.probes_pass)
        keys = host.etcdctl("get", "--prefix", "--keys-only", "/registry/configmaps/default/").split()
        assert [os.path.basename(key) for key in keys] == written, keys
        members = json.loads(host.etcdctl("member", "list", "--write-out=json"))["members"]
        assert sorted((m.get("name"), m["peerURLs"], m.get("clientURLs"), m.get("isLearner", False))
                      for m in members) == expected, members
    return "the voters are " + ", ".join(host.name for host in hosts)


def init():
    create_network()
    first.boot()
    first.init()
    first.start_metastore()
    first.start_pod("kube-apiserver")
    first.api_client().wait_until_ready()
    register(first)
    for phase in ("upload-config all", "bootstrap-token"):
        run(*first.kubeadm(f"init phase {phase} --config=/kubeadm.yaml"))
    return check_cluster(first)


def join(host):
    host.boot()
    for name in SHARED_FILES:
        shutil.copy(f"{first.root}{PKI}/{name}", f"{host.root}{PKI}/{name}")
    shutil.copy(f"{first.root}/etc/kubernetes/admin.conf", f"{host.root}/discovery.conf")
    host.write_config({"kind": "JoinConfiguration", "discovery": {"file": {"kubeConfigPath": "/discovery.conf"}},
                       "controlPlane": {"localAPIEndpoint": {"advertiseAddress": host.address}},
                       "nodeRegistration": {"name": host.name, "criSocket": "unix:///none"}})
    for phase in ("certs", "kubeconfig", "control-plane"):
        run(*host.kubeadm(f"join phase control-plane-prepare {phase} --config=/kubeadm.yaml"))

    # kubeadm adds a learner, writes the manifest, waits for the member to start, and promotes it.
    name = f"{host}-kubeadm"
    kubeadm = start(name, host.kubeadm("join phase etcd-join --config=/kubeadm.yaml"))
    wait_for("kubeadm writes the manifest", lambda: "Creating static Pod manifest" in log(name)
             and os.path.exists(host.manifest_path("etcd")) or kubeadm.poll() is not None)
    assert kubeadm.poll() is None, log(name)
    host.start_metastore()
    kubeadm.wait(180)
    assert stop(name) == 0, log(name)
    register(host)
    return check_cluster(*[h for h in (first, second, third) if h.number <= host.number])


def restart(host):
    # The manifest still has the --initial-cluster of the time when the host joined.
    host.stop_pod("etcd", signal.SIGKILL)
    host.start_metastore()
    wait_for(f"the probes of {host} pass", host.probes_pass)
    first.api_client().wait_until_ready()
    return check_cluster(first, second, third)


def reset(host):
    # kubeadm reads the node's name from the kubelet's client certificate.
    host.write_config({"kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": first.address},
                       "nodeRegistration": {"name": host.name, "criSocket": "unix:///none"}},
                      {"kind": "ClusterConfiguration", "kubernetesVersion": kubernetes_version()})
    run(*host.kubeadm("init phase kubeconfig kubelet --config=/kubeadm.yaml"))
    run(*host.kubeadm("reset phase remove-etcd-member"))
    host.process("etcd").wait(60)
    host.stop_pod("etcd")
    first.api_client().call("DELETE", f"/api/v1/namespaces/kube-system/pods/etcd-{host}?gracePeriodSeconds=0")
    return check_cluster(*[h for h in (first, second, third) if h.number < host.number])


main(init, (join, second), (join, third), (restart, first), (restart, second), (reset, third), (reset, second))
