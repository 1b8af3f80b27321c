"""Runs three API servers as tenants. One fills its quota and floods, one is restored, and one moves."""
import base64
import json
import ssl
import subprocess
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from control_plane import config_map, create_credentials
from harness import BUILD, DIR, ENGINE, METASTORECTL, ApiClient, kube, log, main, processes, run, start, stop, wait_for

NAMES = ["greedy", "restored", "moved"]
MAPS = "/api/v1/namespaces/default/configmaps"
SOURCE, TARGET, BALANCER = 2379, 2479, 2579
apis = {name: ApiClient("127.0.0.1", ssl._create_unverified_context(), {"Authorization": "Bearer token"}, 6443 + number)
        for number, name in enumerate(NAMES)}


def sign(name):
    issuer = [] if name == "ca" else ["-CA", f"{DIR}/ca.crt", "-CAkey", f"{DIR}/ca.key", "-addext",
                                      "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1"]
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-subj",
        f"/CN={name}", "-out", f"{DIR}/{name}.crt", "-keyout", f"{DIR}/{name}.key", *issuer)


def command(port, *arguments):
    return [METASTORECTL, f"--endpoints=https://127.0.0.1:{port}", f"--cacert={DIR}/ca.crt", f"--cert={DIR}/root.crt",
            f"--key={DIR}/root.key", *arguments]


def call(port, path, **request):
    tls = ssl.create_default_context(cafile=f"{DIR}/ca.crt")
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
    tls.load_cert_chain(f"{DIR}/root.crt", f"{DIR}/root.key")
    with urllib.request.urlopen(f"https://127.0.0.1:{port}/v3/{path}", json.dumps(request).encode(),
                                context=tls) as response:
        return json.load(response)


def start_store(port):
    start(f"metastore-{port}", [
        f"{BUILD}/metastore", f"--port={port}", f"--cluster=http://127.0.0.1:{port + 1}", f"--data-dir={DIR}/{port}",
        f"--memory-dir={DIR}", f"--storage={ENGINE}", f"--tls-cert={DIR}/server.crt", f"--tls-key={DIR}/server.key",
        f"--tls-client-ca={DIR}/ca.crt"])
    wait_for("the store serves", lambda: call(port, "kv/range", key="YQ=="))
    for line in "user add root --no-password", "user grant-role root root", "auth enable", "tenant defaults --auto":
        run(*command(port, *line.split()))


def route_to(port):
    """The API server of the tenant that moves keeps its address, as behind a Service."""
    if "balancer" in processes:
        stop("balancer")
    start("balancer", ["socat", f"TCP-LISTEN:{BALANCER},reuseaddr,fork,backlog=128", f"TCP:127.0.0.1:{port}"])


def kubectl(name, *arguments):
    return run(kube("kubectl"), f"--server=https://127.0.0.1:{apis[name].port}", "--insecure-skip-tls-verify",
               "--token=token", f"--cache-dir={DIR}/cache", *arguments)


def startup():
    create_credentials()
    for name in "ca", "server", "root", *NAMES:
        sign(name)
    start_store(SOURCE)
    route_to(SOURCE)
    for name in NAMES:
        key, end = (base64.b64encode(f"/{name}{last}".encode()).decode() for last in "/0")
        call(SOURCE, "auth/user/add", name=name, options={"no_password": True})
        call(SOURCE, "auth/role/add", name=name)
        call(SOURCE, "auth/role/grant", name=name, perm={"permType": "READWRITE", "key": key, "range_end": end})
        call(SOURCE, "auth/user/grant", user=name, role=name)
        start(name, [
            kube("kube-apiserver"), f"--etcd-servers=https://127.0.0.1:{BALANCER if name == 'moved' else SOURCE}",
            f"--etcd-prefix=/{name}", "--etcd-compaction-interval=0", f"--etcd-cafile={DIR}/ca.crt",
            f"--etcd-certfile={DIR}/{name}.crt", f"--etcd-keyfile={DIR}/{name}.key", "--bind-address=127.0.0.1",
            f"--secure-port={apis[name].port}", "--advertise-address=192.0.2.1", f"--cert-dir={DIR}/{name}",
            f"--token-auth-file={DIR}/tokens", "--service-cluster-ip-range=10.96.0.0/24",
            "--service-account-issuer=test", f"--service-account-key-file={DIR}/key",
            f"--service-account-signing-key-file={DIR}/key"])
    for api in apis.values():
        api.wait_until_ready()
    keys = {row["name"]: int(row["keys"]) for row in call(SOURCE, "admin/tenants")["tenants"]}
    assert set(keys) == set(NAMES), keys
    return f"keys: {keys}"


def one_fills_its_quota_and_floods():
    run(*command(SOURCE, "tenant", "set", "greedy", "--quota=20MiB"))
    end, commands = time.monotonic() + 20, 0

    def flood(worker):
        statuses = []
        while time.monotonic() < end:
            statuses.append(apis["greedy"].status("POST", MAPS, config_map(f"m{worker}-{len(statuses)}", 500_000)))
        return statuses

    with ThreadPoolExecutor(8) as pool:
        floods = pool.map(flood, range(8))
        while time.monotonic() < end:
            for name in NAMES[1:]:
                kubectl(name, "create", "configmap", f"during-{commands}")
                assert f"during-{commands}" in kubectl(name, "get", "configmaps")
                commands += 2
        statuses = [status for each in floods for status in each]
    assert 30 < statuses.count(201) < 42 < statuses.count(500), statuses
    assert "alarms" not in call(SOURCE, "maintenance/alarm")
    kubectl("greedy", "delete", "configmap", "m0-0")
    kubectl("greedy", "create", "configmap", "after")
    return f"{statuses.count(500)} of its writes are rejected, and {commands} kubectl commands of the others succeed"


def one_is_restored():
    api = apis["restored"]
    before = api.names(MAPS)
    time.sleep(2)
    when = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    time.sleep(2)
    kubectl("restored", "delete", "configmaps", "--all")
    kubectl("moved", "create", "configmap", "kept")
    version = api.version(MAPS)
    restore = command(SOURCE, "tenant", "restore", "restored", "--skip-changed")
    revision = json.loads(run(*restore, f"--to-time={when}", "--dry-run", "--json").splitlines()[-1])["to_revision"]
    restore.append(f"--to-revision={revision}")
    run(*restore, "--confirm", run(*restore, "--dry-run", "--output=raw").strip())
    assert sorted(api.watch(MAPS, version, len(before))) == [("ADDED", name) for name in before]
    assert "kept" in apis["moved"].names(MAPS)
    return f"its watch sees {len(before)} objects return"


def follow(api, known, versions, is_done):
    """Lists and watches as an informer does."""
    while not is_done.is_set():
        with api.send("GET", MAPS) as response:
            listed = json.load(response)
        if response.status != 200:
            time.sleep(0.2)
            continue
        known.update(item["metadata"]["name"] for item in listed["items"])
        versions.append(int(listed["metadata"]["resourceVersion"]))
        is_expired = False
        while not is_done.is_set() and not is_expired:
            with api.send("GET", f"{MAPS}?watch=true&timeoutSeconds=2&resourceVersion={versions[-1]}") as response:
                for event in map(json.loads, response if response.status == 200 else []):
                    is_expired = event["type"] == "ERROR"
                    if not is_expired:
                        known.add(event["object"]["metadata"]["name"])
                        versions.append(int(event["object"]["metadata"]["resourceVersion"]))


def one_moves():
    api, known, versions, is_done = apis["moved"], set(), [], threading.Event()
    start_store(TARGET)
    with ThreadPoolExecutor(1) as pool:
        try:
            follower = pool.submit(follow, api, known, versions, is_done)
            wait_for("the first list", lambda: versions)
            kubectl("moved", "create", "configmap", "before-the-move")
            began = time.monotonic()
            export = run(*command(SOURCE, "tenant", "export", "moved", "--suspend"))
            subprocess.run(command(TARGET, "tenant", "import"), input=export.encode(), check=True, capture_output=True)
            route_to(TARGET)
            wait_for("a write", lambda: api.status("POST", MAPS, config_map("after-the-move")) in (201, 409))
            seconds = time.monotonic() - began
            wait_for("the watch has seen every object", lambda: {"before-the-move", "after-the-move"} <= known)
        finally:
            is_done.set()
    follower.result()
    assert versions == sorted(versions), versions
    run(*command(SOURCE, "tenant", "remove", "moved", "--delete-keys"))
    assert known == set(api.names(MAPS))
    return f"it writes again after {seconds:.1f} s, and its revision rises from {versions[0]} to {versions[-1]}"


def no_request_is_denied():
    for name in NAMES:
        assert "permission denied" not in log(name), name
    return "in the logs of three API servers"


main(startup, one_fills_its_quota_and_floods, one_is_restored, one_moves, no_request_is_denied)
