"""Control plane hosts that kubeadm configures.

A host is a network namespace and a directory that serves as kubeadm's root file system. There is no
kubelet. Instead, Host.start_pod() runs the command of a static pod manifest. It changes only the
paths of the pod's volumes, which it maps into the host's directory.
"""
import base64
import json
import os
import re
import signal
import ssl
import subprocess

from harness import DIR, METASTORE, STORE_ENVIRONMENT, ApiClient, kube, processes, run, start, stop, wait_for

PKI = "/etc/kubernetes/pki"


def kubernetes_version():
    """Returns kubeadm's version. Without it in the configuration, kubeadm would look one up online."""
    return re.match(r"v[\d.]+", run(kube("kubeadm"), "version", "--output=short"))[0]


def create_network():
    """Creates the bridge that connects the hosts to each other and to the test."""
    run("ip", "link", "add", "bridge", "type", "bridge")
    run("ip", "address", "add", "192.0.2.1/24", "dev", "bridge")
    run("ip", "link", "set", "bridge", "up")


class Host:
    def __init__(self, number):
        self.number, self.name, self.address = number, f"cp{number}", f"192.0.2.{10 + number}"
        self.root = f"{DIR}/{self.name}"
        self.enter = []  # the command prefix that enters the host's network namespace

    def __str__(self):
        return self.name

    def boot(self):
        """Creates the host's network namespace and its root directory."""
        pid = start(self.name, ["unshare", "--net", "sleep", "infinity"]).pid
        namespace = f"/proc/{pid}/ns/net"
        wait_for("the namespace exists", lambda: os.readlink(namespace) != os.readlink("/proc/self/ns/net"))
        self.enter = ["nsenter", f"--net={namespace}"]
        run("ip", "link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", str(pid))
        run("ip", "link", "set", self.name, "master", "bridge", "up")
        for command in ("link set lo up", f"address add {self.address}/24 dev eth0", "link set eth0 up",
                        "route add default via 192.0.2.1"):
            run(*self.enter, "ip", *command.split())
        os.makedirs(f"{self.root}{PKI}/etcd")

    def write_config(self, *documents):
        """Writes the configuration file that kubeadm() passes to kubeadm."""
        with open(f"{self.root}/kubeadm.yaml", "w") as file:
            file.write("\n---\n".join(json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4"} | d) for d in documents))

    def kubeadm(self, arguments):
        """Returns the command that runs kubeadm on this host."""
        return [*self.enter, kube("kubeadm"), f"--rootfs={self.root}", *arguments.split()]

    def init(self, etcd=None, elects_leader=False):
        """Writes the certificates, kubeconfig files and manifests of a new cluster."""
        arguments = {"controllers": "deployment,replicaset,serviceaccount", "leader-elect": str(elects_leader).lower()}
        self.write_config(
            {"kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": self.address},
             "nodeRegistration": {"name": self.name, "criSocket": "unix:///none"}},
            {"kind": "ClusterConfiguration", "kubernetesVersion": kubernetes_version(),
             "controlPlaneEndpoint": self.address, "etcd": {"local": etcd or {}},
             "controllerManager": {"extraArgs": [{"name": k, "value": v} for k, v in arguments.items()]}})
        for phase in ("certs all", "kubeconfig all", "etcd local", "control-plane all"):
            run(*self.kubeadm(f"init phase {phase} --config=/kubeadm.yaml"))

    def api_client(self):
        """Returns a client of this host's kube-apiserver, with the rights of the super administrator."""
        config = run(kube("kubectl"), "config", "view", "--raw", "--output=json",
                     f"--kubeconfig={self.root}/etc/kubernetes/super-admin.conf")
        user = json.loads(config)["users"][0]["user"]
        with open(f"{self.root}/admin.pem", "wb") as file:
            file.write(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
        tls = ssl.create_default_context(cafile=f"{self.root}{PKI}/ca.crt")
        tls.load_cert_chain(f"{self.root}/admin.pem")
        return ApiClient(self.address, tls)

    def manifest_path(self, pod):
        return f"{self.root}/etc/kubernetes/manifests/{pod}.yaml"

    def manifest(self, pod):
        """Returns a static pod's manifest. kubectl converts it from YAML."""
        return json.loads(run(kube("kubectl"), "patch", "--local", f"--filename={self.manifest_path(pod)}",
                              "--type=merge", "--patch={}", "--output=json"))

    def pod_command(self, pod):
        """Returns a static pod's command, with the paths of this host."""
        return [re.sub(r"=(/etc/kubernetes|/var/lib/etcd)", rf"={self.root}\1", word)
                for word in self.manifest(pod)["spec"]["containers"][0]["command"]]

    def start_pod(self, pod, program=None, environment=None):
        """Runs a static pod's command. `program` replaces its first word, as another image would."""
        first, *arguments = self.pod_command(pod)
        start(f"{self.name}-{pod}", self.enter + (program or [kube(first)]) + arguments, environment)

    def start_metastore(self):
        self.start_pod("etcd", METASTORE, STORE_ENVIRONMENT)

    def stop_pod(self, pod, number=signal.SIGTERM):
        return stop(f"{self.name}-{pod}", number)

    def process(self, pod):
        return processes[f"{self.name}-{pod}"]

    def probes_pass(self):
        """Returns true if all probes in the manifest of the etcd pod succeed."""
        container = self.manifest("etcd")["spec"]["containers"][0]
        ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        probes = [container[kind]["httpGet"] for kind in ("startupProbe", "livenessProbe", "readinessProbe")]
        urls = [f"http://{p['host']}:{ports.get(p['port'], p['port'])}{p['path']}" for p in probes]
        return all(subprocess.run([*self.enter, "curl", "--silent", "--fail", "--noproxy", "*", url],
                                  stdout=subprocess.DEVNULL, check=False).returncode == 0 for url in urls)

    def etcdctl(self, *arguments):
        """Runs etcdctl against this host's member, with kubeadm's health check certificate."""
        pki = f"{self.root}{PKI}/etcd"
        return run(*self.enter, "etcdctl", "--endpoints=https://127.0.0.1:2379", f"--cacert={pki}/ca.crt",
                   f"--cert={pki}/healthcheck-client.crt", f"--key={pki}/healthcheck-client.key", *arguments)
