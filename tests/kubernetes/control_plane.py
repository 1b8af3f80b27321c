"""A control plane on the loopback address, for the scenarios with one node."""
import base64
import json
import os
import ssl

from harness import DIR, ApiClient, kube, processes, run, start, stop

api = ApiClient("127.0.0.1", ssl._create_unverified_context(), {"Authorization": "Bearer token"})


def config_map(name, size=12):
    return {"metadata": {"name": name}, "data": {"v": base64.b64encode(os.urandom(size * 3 // 4)).decode()}}


def create_credentials():
    run("openssl", "genrsa", "-out", f"{DIR}/key", "2048")
    with open(f"{DIR}/tokens", "w") as file:
        file.write("token,admin,1,system:masters\n")


def restart_api_server(*options):
    if "kube-apiserver" in processes:
        stop("kube-apiserver")
    start("kube-apiserver", [
        kube("kube-apiserver"), "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
        "--advertise-address=192.0.2.1", f"--cert-dir={DIR}", "--authorization-mode=RBAC",
        f"--token-auth-file={DIR}/tokens", "--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=test",
        f"--service-account-key-file={DIR}/key", f"--service-account-signing-key-file={DIR}/key", *options])
    api.wait_until_ready()


def start_controllers():
    with open(f"{DIR}/kubeconfig", "w") as file:
        json.dump({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
                   "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:6443",
                                                          "insecure-skip-tls-verify": True}}],
                   "users": [{"name": "u", "user": {"token": "token"}}]}, file)
    start("kube-controller-manager", [
        kube("kube-controller-manager"), f"--kubeconfig={DIR}/kubeconfig", "--secure-port=0", "--kube-api-qps=500",
        "--controllers=deployment,replicaset,namespace,serviceaccount"])
