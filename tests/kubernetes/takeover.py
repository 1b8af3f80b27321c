"""Takes over from the etcd of a running control plane, which must not notice more than a pause.

kube-apiserver and kube-controller-manager are neither restarted nor reconfigured. ETCD names etcd's program.
"""
import json
import os
import re
import time

from harness import METASTORE, METASTORECTL, STORE_ENVIRONMENT, log, main, run, start, wait_for
from hosts import PKI, Host, create_network

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
DEPLOYMENT = "/apis/apps/v1/namespaces/default/deployments/web"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"
CACHE_FILLS = "apiserver_watch_cache_initializations_total"
STANDBY_URL = "https://127.0.0.1:3379"

host = Host(1)
before = {}  # what the control plane looked like on etcd


def metastorectl(*arguments):
    """Returns a command line with kubeadm's health check certificate for both stores."""
    files = {"cacert": "ca.crt", "cert": "healthcheck-client.crt", "key": "healthcheck-client.key"}
    return [*host.enter, METASTORECTL, "-e", STANDBY_URL, *arguments, "--from=https://127.0.0.1:2379",
            *(f"--{side}{name}={host.root}{PKI}/etcd/{file}" for side in ("", "from-") for name, file in files.items())]


def scale(api, replicas):
    api.call("PATCH", DEPLOYMENT, {"spec": {"replicas": replicas}}, "application/merge-patch+json")
    wait_for(f"the deployment reports {replicas} pods",
             lambda: api.call("GET", DEPLOYMENT)["status"].get("replicas") == replicas)


def start_on_etcd():
    version = run(os.environ["ETCD"], "--version").split()[2]
    create_network()
    host.boot()
    host.init(etcd={"imageTag": version + "-0"}, elects_leader=True)
    host.start_pod("etcd", [os.environ["ETCD"]])
    host.start_pod("kube-apiserver")
    api = host.api_client()
    api.wait_until_ready()
    host.start_pod("kube-controller-manager")
    api.create_deployment("default", 1)
    scale(api, 5)
    return f"etcd {version}"


def follow_etcd():
    """Starts metastore with etcd's flags, but with other ports and another directory."""
    flags = host.pod_command("etcd")[1:]
    urls = next(flag.partition("=")[2] for flag in flags if flag.startswith("--listen-client-urls="))
    flags = [re.sub(r":2(379|380|381)\b", r":3\1", flag).replace("/var/lib/etcd", "/var/lib/metastore")
             for flag in flags]
    start("metastore", host.enter + METASTORE + flags, STORE_ENVIRONMENT | {"METASTORE_TAKEOVER_CLIENT_URLS": urls})
    run(*host.enter, "curl", "--silent", "--fail", "--noproxy", "*", "--retry", "60", "--retry-delay", "1",
        "--retry-all-errors", "http://127.0.0.1:3381/readyz")
    start("mirror", metastorectl("mirror"))
    wait_for("the standby follows etcd", lambda: "state following" in log("mirror"))
    scale(host.api_client(), 10)
    return f"metastore waits for {urls}"


def take_over():
    """Creates objects throughout the takeover. A watch that stays open must report each of them once."""
    api, created = host.api_client(), []
    before.update(fills=api.metric(CACHE_FILLS), lease=api.call("GET", LEASE)["spec"])
    with api.send("GET", f"{CONFIG_MAPS}?watch=true&resourceVersion={api.version(CONFIG_MAPS)}") as watch:
        # etcd stops late, so that a renewal of the leader's lease meets the fence.
        command = start("takeover", [*metastorectl("mirror", "takeover"), "--", "sh", "-c",
                                     f"sleep 3; kill -KILL {host.process('etcd').pid}"])

        def create():
            name = str(time.time_ns())
            if api.status("POST", CONFIG_MAPS, {"metadata": {"name": name}}) == 201:
                created.append(name)

        wait_for("the takeover ends", lambda: create() or command.poll() is not None)
        assert command.returncode == 0, log("takeover")
        api.call("POST", CONFIG_MAPS, {"metadata": {"name": "last"}})
        seen = []
        while "last" not in seen:
            event = json.loads(watch.readline())
            assert event["type"] == "ADDED", event
            seen.append(event["object"]["metadata"]["name"])
    assert sorted(seen) == api.names(CONFIG_MAPS) and set(created) < set(seen), (created, seen)
    return f"one watch reported all {len(seen)} new objects"


def controllers_keep_their_leadership():
    api, old, renewals = host.api_client(), before["lease"], set()
    scale(api, 15)

    def has_outlasted_lease():
        assert host.process("kube-controller-manager").poll() is None, "kube-controller-manager exited"
        lease = api.call("GET", LEASE)["spec"]
        assert lease | {"renewTime": old["renewTime"]} == old, f"the lease changed from {old} to {lease}"
        renewals.add(lease["renewTime"])
        return 2 * len(renewals) > old["leaseDurationSeconds"]  # it is renewed every two seconds

    wait_for("the leader renews its lease", has_outlasted_lease)
    return f"the leader renewed its lease {len(renewals) - 1} times, and the deployment grew"


def watches_resume_without_a_list():
    api = host.api_client()
    api.wait_until_ready()
    assert host.process("kube-apiserver").poll() is None
    fills = api.metric(CACHE_FILLS)
    assert 0 < before["fills"] == fills, f"kube-apiserver refilled {fills - before['fills']:.0f} watch caches"
    return f"none of the {fills:.0f} watch caches was refilled"


main(start_on_etcd, follow_etcd, take_over, controllers_keep_their_leadership, watches_resume_without_a_list)
