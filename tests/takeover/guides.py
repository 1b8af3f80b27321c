"""Runs every command of a takeover page on three hosts with real systemd and etcd. Start it through guides.sh.

kubeadm writes the certificates and manifests. The directory host/ has stand-ins for ssh, crictl and the kubelet.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

from harness import BUILD, DIR, kube, log, main, run, start, wait_for
from hosts import PKI, Host, create_network

PAGE = sys.argv[3]
HERE = pathlib.Path(__file__).parent
DEPLOY = HERE.parents[1] / "deploy"
ETCD, ETCDCTL = (f"{os.environ['ETCD_DIR']}/{name}" for name in ("etcd", "etcdctl"))
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
START, FOLLOW, CHECK, PREPARE, TAKE_OVER, FINISH, RESTART_ETCD, ABORT = re.findall(
    r"^```sh\n(.*?)^```", (DEPLOY / f"docs/takeover-{PAGE}.md").read_text(), re.M | re.S)
ETCD_UNIT = """[Service]
Type=notify
User=etcd
Environment=ETCD_NAME=%H
EnvironmentFile=/etc/default/etcd
ExecStart=etcd
Restart=always
"""


class Machine(Host):
    def __init__(self, number):
        super().__init__(number)
        if PAGE == "systemd":
            self.name, self.root = f"db{number}", f"{DIR}/db{number}"

    def write(self, path, text):
        """Writes a file that the machine will have when systemd starts."""
        os.makedirs(os.path.dirname(self.root + path), exist_ok=True)
        pathlib.Path(self.root + path).write_text(text)

    def start_systemd(self):
        group = f"{os.environ['CGROUP']}/{PAGE}-{self}"
        os.mkdir(group)
        self.write("/etc/hostname", self.name)
        self.parent = start(f"{self}-systemd", [
            "sh", "-c", 'echo 0 >"$0/cgroup.procs" && exec "$@"', group, *self.enter,
            *"unshare --mount --pid --ipc --uts --cgroup --kill-child".split(), HERE / "boot.sh", self.root,
            f"{BUILD}/metastore", f"{BUILD}/metastorectl", ETCD, kube("kubectl"), *(HERE / "host").iterdir()]).pid
        wait_for(f"{self} has booted", lambda: os.path.getsize(self.root + "-journal.log"))

    def command(self, script):
        pid = pathlib.Path(f"/proc/{self.parent}/task/{self.parent}/children").read_text().strip()
        return ["nsenter", "--all", "--target", pid, "env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
                "bash", "-eo", "pipefail", "-c", script]

    def shell(self, script):
        return run(*self.command(script))


machines = [Machine(number) for number in (1, 2, 3)]
first = machines[0]
written = []


def everywhere(script):
    for machine in machines:
        machine.shell(script)


def members(hosts):
    return ",".join(f"{host}=https://{host.address}:2380" for host in hosts)


def etcdctl(arguments, hosts=machines, port=2379):
    pki = f"{first.root}{PKI}/etcd"
    return [ETCDCTL, "--endpoints=" + ",".join(f"https://{host.address}:{port}" for host in hosts),
            f"--cacert={pki}/ca.crt", f"--cert={pki}/healthcheck-client.crt", f"--key={pki}/healthcheck-client.key",
            *arguments.split()]


def outcome(command):
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=90)


def wait_until_ready(metrics_port):
    for machine in machines:
        probe = [*machine.enter, "curl", "--fail", f"http://127.0.0.1:{metrics_port}/health"]
        wait_for(f"{machine} is healthy on port {metrics_port}", lambda: outcome(probe).returncode == 0)


def check_clients(program):
    """Writes through each of etcd's addresses. No revision may be skipped, and one watch must report them all."""
    for machine in machines:
        written.append(f"/key{len(written)}")
        header = json.loads(run(*etcdctl(f"put {written[-1]} value -w json", [machine])))["header"]
        assert header["revision"] == len(written) + 1, header
        for address in machine.address, "127.0.0.1":
            assert f'"{program}"' in machine.shell(f"ss -ltnp src {address}:2379"), f"{program} is not on {address}"
    wait_for("the watch reports each write once", lambda: re.findall(r"^/key\d+", log("watch"), re.M) == written)
    return f"{program} serves revision {header['revision']}"


def install_units(machine):
    """Gives etcd the flags of kubeadm's manifest, and starts metastore as its package does."""
    flags = dict(flag[2:].split("=", 1) for flag in machine.manifest("etcd")["spec"]["containers"][0]["command"][1:])
    machine.write("/etc/default/etcd", "".join(
        f'ETCD_{name.upper().replace("-", "_")}="{value.replace(PKI, "/etc")}"\n'
        for name, value in flags.items() if name != "name"))
    machine.write("/etc/metastore/metastore.ini", (DEPLOY / "metastore.ini").read_text())
    for name, text in (("etcd.service", ETCD_UNIT),
                       ("metastore.service", (DEPLOY / "metastore.service").read_text()),
                       ("metastore.service.d/10-user.conf", (DEPLOY / "debian/user.conf").read_text())):
        machine.write("/usr/lib/systemd/system/" + name, text.replace("@BINDIR@", "/usr/local/bin"))
    machine.start_systemd()
    machine.shell(f"""for user in etcd metastore; do id $user || useradd --system $user; done
        mv {PKI}/etcd /etc
        for kind in crt key; do mv /etc/etcd/healthcheck-client.$kind /etc/etcd/client.$kind; done
        mkdir -p /var/lib/etcd
        chown -R etcd /etc/etcd /var/lib/etcd
        systemctl start --no-block etcd
        systemctl start metastore""")


def install_pod(machine):
    machine.start_systemd()
    machine.shell("rm /etc/kubernetes/manifests/kube-*; systemd-run kubelet")


def start_etcd():
    create_network()
    for machine in machines:
        machine.boot()
        for name in ("ca.crt", "ca.key") * (machine is not first):
            shutil.copy(f"{first.root}{PKI}/etcd/{name}", f"{machine.root}{PKI}/etcd")
        machine.init(etcd={"imageTag": run(ETCD, "--version").split()[2] + "-0",
                           "extraArgs": [{"name": "initial-cluster", "value": members(machines)}]})
        (install_units if PAGE == "systemd" else install_pod)(machine)
    wait_until_ready(2381)
    # A member that has joined a cluster lists only the members before it.
    for machine in machines:
        cluster, state = members(machines[:machine.number]), "new" if machine is first else "existing"
        if PAGE == "systemd":
            machine.shell(f"sed -i 's|CLUSTER=.*|CLUSTER={cluster}\\nETCD_INITIAL_CLUSTER_STATE={state}|' "
                          "/etc/default/etcd")
        else:
            machine.shell(f"sed -i 's|cluster=.*|cluster={cluster}\\n    - --initial-cluster-state={state}|' "
                          + MANIFEST)
            wait_for("etcd restarts", lambda: "cluster-state" in machine.shell("systemctl show pod-etcd"))
            wait_until_ready(2381)
    start("watch", etcdctl("watch --prefix --rev 1 /key"))
    return check_clients("etcd")


def follow():
    everywhere(START)
    wait_until_ready(3381)
    first.shell(FOLLOW)
    wait_for("the standby is verified", lambda: "verified at revision" in first.shell(CHECK.splitlines()[0]))
    assert "state ready" in first.shell(CHECK)
    return check_clients("etcd")


def abort():
    """Kills the takeover at the last moment, when it has already stopped etcd."""
    everywhere(PREPARE)
    killed = outcome(first.command(TAKE_OVER.replace("; wait'", "; wait; kill -KILL $PPID'")))
    assert "state drained" in killed.stdout and "state promoted" not in killed.stdout, killed
    for machine in machines:
        wait_for("etcd is gone", lambda: not machine.shell("systemctl list-units -q --state=active,activating "
                                                           "etcd.service pod-etcd.service"))
    everywhere(RESTART_ETCD)
    wait_for("etcd runs, and is still fenced", lambda: "CORRUPT" in outcome(etcdctl("alarm list")).stdout)
    assert "state aborted" in first.shell(ABORT)
    wait_until_ready(2381)
    return check_clients("etcd")


def take_over():
    wait_for("the standby follows again", lambda: run(*etcdctl("get " + written[-1], port=3379)))
    everywhere(PREPARE)
    assert "state promoted" in first.shell(TAKE_OVER)
    if PAGE == "systemd":
        everywhere("systemctl start etcd; test $(systemctl show -P ConditionResult etcd) = no")
    return check_clients("metastore")


def finish():
    for machine in machines:
        machine.shell(FINISH)
        status = machine.command("metastorectl status" + " -S /var/lib/etcd/admin.sock" * (PAGE == "kubeadm"))
        wait_for("the cluster is healthy", lambda: re.match(r"cluster +healthy", outcome(status).stdout))
    wait_until_ready(2381)
    listed = json.loads(run(*etcdctl("member list -w json")))["members"]
    peer_port = 2380 if PAGE == "kubeadm" else 3380
    assert sorted((each["name"], *each["peerURLs"], *each["clientURLs"]) for each in listed) == [
        (each.name, f"https://{each.address}:{peer_port}", f"https://{each.address}:2379") for each in machines], listed
    return check_clients("metastore")


for variable in list(os.environ):
    if variable.lower().endswith("_proxy"):
        del os.environ[variable]
main(start_etcd, follow, abort, take_over, finish)
