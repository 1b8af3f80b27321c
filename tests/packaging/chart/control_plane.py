"""A Kubernetes control plane with the controllers that the chart needs, and helm and kubectl for it."""
import http.client
import json
import os
import ssl
import subprocess
import threading

from harness import DIR, METASTORE, ApiClient, kube, run, start, wait_for
from runtime import write

CHART = os.path.normpath(os.path.join(os.path.dirname(__file__), "../../../deploy/helm/metastore"))
NAMESPACE = "store"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
CONTROLLERS = ("statefulset,job,cronjob,disruption,endpointslice,garbagecollector,serviceaccount,"
               "serviceaccount-token,persistentvolume-binder,pvc-protection")
NODE_COUNT, ZONE_COUNT = 6, 3

api = ApiClient("127.0.0.1", ssl._create_unverified_context(), {"Authorization": "Bearer token"})
os.environ |= {"KUBECONFIG": f"{DIR}/kubeconfig", "HOME": DIR, "NO_PROXY": "*", "no_proxy": "*"}


def attempt(program, *arguments, stdin=None):
    """Runs helm or kubectl in the namespace of the test, and returns its subprocess.CompletedProcess."""
    return subprocess.run([kube(program), f"--namespace={NAMESPACE}", *arguments], input=stdin, capture_output=True,
                          text=True, check=False, timeout=400)


def succeed(program, *arguments, stdin=None):
    result = attempt(program, *arguments, stdin=stdin)
    assert result.returncode == 0, f"{program} {' '.join(arguments)}: {result.stdout[-1000:]}{result.stderr[-2000:]}"
    assert "PodSecurity" not in result.stderr, result.stderr
    return result.stdout


def helm(*arguments, values=None):
    """Runs a helm command that must succeed, and returns its output."""
    return succeed("helm", *arguments, *(["--values=-"] if values else []), stdin=json.dumps(values))


def kubectl(*arguments, stdin=None):
    """Runs a kubectl command that must succeed, and returns its output."""
    return succeed("kubectl", *arguments, stdin=stdin)


def start_api_server():
    """Starts kube-apiserver, and creates a namespace that enforces the restricted Pod Security level."""
    run("openssl", "genrsa", "-out", f"{DIR}/key", "2048")
    write(f"{DIR}/tokens", "token,admin,1,system:masters\n")
    os.chmod(write(f"{DIR}/kubeconfig", json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443",
                                                  "insecure-skip-tls-verify": True}}],
        "users": [{"name": "test", "user": {"token": "token"}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]})), 0o600)
    start("control-plane-store", METASTORE + [f"--data-dir={DIR}/control-plane"], {"METASTORE_MEMORY_DIR": DIR})
    start("kube-apiserver", [
        kube("kube-apiserver"), "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
        "--advertise-address=192.0.2.1", f"--cert-dir={DIR}", "--authorization-mode=RBAC",
        f"--token-auth-file={DIR}/tokens", "--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=test",
        f"--service-account-key-file={DIR}/key", f"--service-account-signing-key-file={DIR}/key",
        "--disable-admission-plugins=TaintNodesByCondition"])
    api.wait_until_ready()
    api.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": {
        f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}}})


def start_controllers():
    """Starts the controllers and the scheduler, and registers nodes in several zones."""
    common = [f"--kubeconfig={DIR}/kubeconfig", "--leader-elect=false", "--secure-port=0"]
    start("kube-controller-manager", [kube("kube-controller-manager"), *common, f"--controllers={CONTROLLERS}",
                                      f"--service-account-private-key-file={DIR}/key"])
    start("kube-scheduler", [kube("kube-scheduler"), *common])
    capacity = {"cpu": "8", "memory": "16Gi", "pods": "20"}
    for number in range(NODE_COUNT):
        api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": f"node{number}", "labels": {
                "kubernetes.io/hostname": f"node{number}", "kubernetes.io/os": "linux",
                "topology.kubernetes.io/zone": f"zone{number % ZONE_COUNT}"}},
            "status": {"capacity": capacity, "allocatable": capacity,
                       "conditions": [{"type": "Ready", "status": "True"}]}})
    wait_for("the controllers run", lambda: "default" in api.names(f"{CORE}/serviceaccounts"), 120)


def define_kind(group, kind):
    plural = kind.lower() + "s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
                 "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
    wait_for(f"{kind} is served", lambda: api.status("GET", f"/apis/{group}/v1/{plural}") == 200)


def define_third_party_kinds():
    """Defines the kinds of cert-manager and the Prometheus operator, without their schemas."""
    define_kind("cert-manager.io", "Certificate")
    define_kind("cert-manager.io", "Issuer")
    define_kind("monitoring.coreos.com", "ServiceMonitor")


class Cache:
    """The current objects of a collection. The callbacks receive each new object, and each changed one."""

    def __init__(self, path, on_add=None, on_change=None):
        self.objects = {}  # by name; the dictionary is replaced, so that readers need no lock
        threading.Thread(target=self.follow, args=(path, {"ADDED": on_add, "MODIFIED": on_change}), daemon=True).start()

    def follow(self, path, callbacks):
        connection = http.client.HTTPSConnection(api.host, 6443, context=api.tls)
        connection.request("GET", f"{path}?watch=true&timeoutSeconds=7200", headers=api.headers)
        response = connection.getresponse()
        assert response.status == 200, f"cannot watch {path}: {response.status}"
        for line in response:
            event = json.loads(line)
            name = event["object"]["metadata"]["name"]
            others = {key: value for key, value in self.objects.items() if key != name}
            self.objects = others if event["type"] == "DELETED" else others | {name: event["object"]}
            if callbacks.get(event["type"]):
                callbacks[event["type"]](event["object"])
