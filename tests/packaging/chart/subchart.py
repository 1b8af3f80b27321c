"""Runs the chart in place of Bitnami's etcd chart, below parents that use it as APISIX and Milvus do."""
import contextlib
import http.client
import itertools
import json
import shutil

from control_plane import CHART, CORE, NAMESPACE, api, attempt, helm, kubectl
from harness import DIR, ENGINE, main, wait_for
from kubelet import DOMAIN, failures, pods, read_secret, resolve
from load import Client
from release import WAIT, create_secret, startup
from runtime import write

PARENT = f"{DIR}/parent"
DEFAULTS = {
    "enabled": True, "name": "etcd", "prefix": "/app", "service": {"port": 2379, "peerPort": 2380},
    "image": {"registry": "docker.io", "repository": "vendor/etcd", "tag": "3.5.0"},
    "auth": {"rbac": {"create": False}, "tls": {"verify": True}}, "livenessProbe": {"enabled": True},
    "persistence": {"storageClass": None, "accessMode": "ReadWriteOnce"}, "autoCompactionRetention": "1h",
    "networkPolicy": {"allowExternal": False},
    "disasterRecovery": {"cronjob": {"podLabels": {"app-etcd-client": "true"}}},
    "extraEnvVars": [{"name": "ETCD_ELECTION_TIMEOUT", "value": "2500"}]}
CONFIG = """
{{- $name := print .Release.Name "-" .Values.etcd.name }}
{{- $suffix := print .Release.Namespace ".svc." .Values.etcd.clusterDomain ":" .Values.etcd.service.port }}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }}}
data:
  label: {{ include "common.names.fullname" .Subcharts.etcd }}-client
  secret: {{ include "etcd.secretName" .Subcharts.etcd }}
  entry: {{ include "etcd.secretPasswordKey" .Subcharts.etcd }}
  {{- with .Subcharts.etcd.Values }}
  reads: policy {{ .networkPolicy.enabled }}, metrics {{ default false .metrics.enabled }}
  {{- end }}
  addresses: {{ $name }}.{{ $suffix }}
    {{- range until (int .Values.etcd.replicaCount) }} {{ $name }}-{{ . }}.{{ $name }}-headless.{{ $suffix }}{{ end }}
"""
TLS = ("auth.client.secureTransport=true,auth.client.existingSecret=server,auth.client.certFilename=tls.crt,"
       "auth.client.certKeyFilename=tls.key")

# Each pair is a list of settings and a part of the manifest.
HONORED = (
    ("timeout=30", 'image: "docker.io/metastore:0.'),
    ("image.repository=own.test/store,image.tag=a", 'image: "own.test/store:a"'),
    ("image.repository=own.test/store,image.tag=a,global.imageRegistry=all.test", 'image: "all.test/store:a"'),
    ("global.imagePullSecrets={a},image.pullSecrets={b}", "- name: a - name: b"),
    ("global.defaultStorageClass=all", 'storageClassName: "all"'),
    ("global.storageClass=all,persistence.storageClass=own", 'storageClassName: "own"'),
    ("service.port=9121", "port: 9121, targetPort: client} - {name: etcd, port: 2379, targetPort: client}"),
    ("containerPorts.client=12379", "0.0.0.0:9121,http://0.0.0.0:12379"),
    ("autoCompactionRetention=2", "METASTORE_HISTORY_RETENTION value: 2h"),
    ("autoCompactionRetention=1h30m", "METASTORE_HISTORY_RETENTION value: 1h30m"),
    ("autoCompactionMode=revision,autoCompactionRetention=5000000", 'METASTORE_HISTORY value: "5000000"'),
    (f"{TLS},auth.client.enableAuthentication=true", "--tls-client-ca"),
    ("auth.client.secureTransport=false,tls.client.enabled=true,tls.client.existingSecret=server", "--tls-cert"),
    ("containerSecurityContext.runAsUser=1001", "readOnlyRootFilesystem: true runAsUser: 1001"),
    ("podSecurityContext.enabled=false", "OnRootMismatch runAsNonRoot: true seccompProfile"),
    ("livenessProbe.periodSeconds=7", "periodSeconds: 7 terminationGracePeriodSeconds: 30"),
    ("resources.requests.memory=1024Mi", "memory: 1024Mi"),
    ("podAntiAffinityPreset=hard", "requiredDuringScheduling"),
    ("pdb.maxUnavailable=2", "maxUnavailable: 2"),
    ("pdb.maxUnavailable=0", "maxUnavailable: 0"),
    ("podAnnotations.owner=of-{{ .Release.Name }}", "owner: of-app"),
    ("service.clusterIP=,service.nodePorts.client=", "kind: StatefulSet"),
    ("metrics.enabled=true", 'prometheus.io/port: "9122"'),
    ("metrics.enabled=true,metrics.useSeparateEndpoint=true", "reads: policy true, metrics true"),
    ("networkPolicy.allowExternal=true", "reads: policy false, metrics false"),
    ("disasterRecovery.pvc.size=2Gi", "kind: StatefulSet"),
)

# The error must name the value.
REJECTED = (
    "auth.rbac.create=true", "auth.rbac.enabled=true", "auth.rbac.allowNoneAuthentication=false",
    "auth.rbac.rootPassword=unused", "auth.rbac.rootPasword=typo", "auth.rbca.rootPassword=typo",
    "auth.token.ttl=1m", "auth.client.useAutoTLS=true", "auth.client.existingSecret=server",
    "auth.client.certFilename=cert.pem", "auth.client.caFilename=ca.crt", "auth.peer.existingSecret=peer",
    "networkPolicy.allowExternal=no", "networkPolicy.allowExternalEgress=false", "networkPolicy.extraIngress=text",
    "networkPolicy.ingressNsMatchLabels.team=typo", "networkPolicy.extraIngress[0].ports[0].port=9121",
    "networkPolicy.extraIngress[0].ports[0].port=9000,networkPolicy.extraIngress[0].ports[0].endPort=9200",
    "disasterRecovery.enabled=true",
    "startFromSnapshot.enabled=true", "persistence.selector=disk", "persistence.accessMode=ReadWriteMany",
    "persistence.sise=1Gi", "readinessProbe.enabled=false", "pdb.maxUnavailable=30%", "autoCompactionMode=revision",
    "extraEnvVars[0].name=ETCD_CIPHER_SUITES", "fullnameOverride=" + "x" * 46,
    "resources.requests.memory=2Gi", "resources.limits.cpu=100m", "service.nodePorts.client=30000",
)

CLIENT_PORTS, METRICS_PORT, ALL_PORTS = {2379, 9121}, {9122}, {2379, 9021, 9121, 9122}
# Pods that connect to the members, by their namespace and labels. The test adds the chart's own pods.
CALLERS = {"client": (NAMESPACE, {"app-etcd-client": "true"}), "neighbor": (NAMESPACE, {"tool": "true"}),
           "remote client": ("remote", {"app-etcd-client": "true"}), "remote tool": ("remote", {"tool": "true"})}
REMOTE = "networkPolicy.ingressNSMatchLabels.name=remote"
LOCAL = "networkPolicy.extraIngress[0].from[0].podSelector.matchLabels=null"
PORT = "networkPolicy.extraIngress[0].ports[0]"
# Each pair is a list of settings and the ports that callers reach in addition to the default.
ADMITTED = (
    ("timeout=30", {}),
    ("networkPolicy.enabled=false", dict.fromkeys([*CALLERS, "backup"], ALL_PORTS)),
    ("networkPolicy.allowExternal=true", dict.fromkeys([*CALLERS, "backup"], ALL_PORTS)),
    ("networkPolicy.allowExternal=true,networkPolicy.enabled=true", dict.fromkeys(CALLERS, CLIENT_PORTS)),
    ("metrics.enabled=true", dict.fromkeys([*CALLERS, "backup"], METRICS_PORT)),
    ("serviceMonitor.enabled=true", dict.fromkeys([*CALLERS, "backup"], METRICS_PORT)),
    (REMOTE, {"remote client": CLIENT_PORTS, "remote tool": CLIENT_PORTS}),
    (f"{REMOTE},networkPolicy.ingressNSPodMatchLabels.tool=true", {"remote tool": CLIENT_PORTS}),
    ("networkPolicy.ingressNSPodMatchLabels.tool=true", {}),
    (f"{LOCAL},{PORT}.port=2379", {"neighbor": CLIENT_PORTS}),
    (f"{LOCAL},{PORT}.port=client", {"neighbor": CLIENT_PORTS}),
    (f"{LOCAL},{PORT}.port=2378,{PORT}.endPort=2380", {"neighbor": CLIENT_PORTS}),
    (f"{PORT}.port=9122,{PORT}.endPort=9200", dict.fromkeys([*CALLERS, "backup"], METRICS_PORT)),
    (f"{PORT}.port=2379,{PORT}.protocol=UDP", {}),
    (f"{PORT}.port=other", {}),
)


def create_chart(path, name, template, **fields):
    write(f"{path}/Chart.yaml", json.dumps({"apiVersion": "v2", "name": name, "version": "1.0.0"} | fields))
    write(f"{path}/templates/all.yaml", template)


def options(settings):
    return [f"--set={'' if setting.startswith('global.') else 'etcd.'}{setting}" for setting in settings.split(",")]


def create_the_parent():
    create_chart(PARENT, "parent", CONFIG, dependencies=[{"name": "metastore", "alias": "etcd", "version": "*"}])
    write(f"{PARENT}/values.yaml", json.dumps({"etcd": DEFAULTS}))
    shutil.copytree(CHART, f"{PARENT}/charts/metastore")
    assert "2379" not in helm("template", "db", CHART)
    return "without one, the chart does not use etcd's port"


def values_are_honored_or_rejected():
    for settings, text in HONORED:
        assert text in " ".join(helm("template", "app", PARENT, *options(settings)).split()), settings
    for setting in REJECTED:
        result = attempt("helm", "template", "app", PARENT, *options(setting))
        name = setting.partition("=")[0].partition("[")[0].rpartition(".")[2]
        assert result.returncode != 0 and name in result.stderr, f"{setting}: {result.stderr}"
    return f"{len(HONORED)} and {len(REJECTED)}"


def a_sibling_keeps_its_library():
    parent = shutil.copytree(PARENT, f"{DIR}/larger-parent")
    create_chart(f"{parent}/charts/queue", "queue", 'name: {{ include "common.names.fullname" . }}')
    create_chart(f"{parent}/charts/queue/charts/common", "common", '{{ define "common.names.fullname" }}its-own{{ end }}')
    assert "name: its-own" in helm("template", "app", parent)
    return "common.names.fullname is not replaced"


def authentication_is_not_off_by_default():
    parent = shutil.copytree(PARENT, f"{DIR}/silent-parent")
    write(f"{parent}/values.yaml", json.dumps({"etcd": DEFAULTS | {"auth": {}}}))
    assert helm("template", "app", parent).count("set-a-root-password") == 1
    for settings in "auth.rbac.enabled=false", f"{TLS},auth.client.enableAuthentication=true":
        assert "set-a-root-password" in helm("template", "app", parent, *options(settings)), settings
    assert "auth.rbac.rootPassword" in attempt("helm", "install", "app", parent).stderr
    return "Helm fails, and rendered pods wait"


def selects(selector, labels):
    return selector.get("matchLabels", {}).items() <= labels.items()


def admits(rule, namespace, labels, port):
    """Evaluates an ingress rule, because the test's network enforces no policies."""
    def is_caller(peer):
        in_namespace = selects(peer["namespaceSelector"], {"name": namespace}) if "namespaceSelector" in peer \
            else namespace == NAMESPACE
        return in_namespace and selects(peer.get("podSelector", {}), labels)

    def is_port(entry):
        first = {"client": 9121, "other": 0}.get(entry["port"], entry["port"])
        return entry["protocol"] == "TCP" and first <= port <= entry.get("endPort", first)

    return (("from" not in rule or any(map(is_caller, rule["from"])))
            and ("ports" not in rule or any(map(is_port, rule["ports"]))))


def the_policy_admits_only_the_named_pods():
    for settings, added in ADMITTED:
        manifest = helm("template", "app", PARENT, *options(f"backup.enabled=true,{settings}"))
        objects = json.loads(kubectl("create", "--dry-run=server", "--output=jsonpath-as-json={}", "--filename=-",
                                     stdin=manifest).replace("]\n[", ","))
        specs = {item["kind"]: item.get("spec") for item in objects}
        member = specs["StatefulSet"]["template"]["metadata"]["labels"]
        backup = specs["CronJob"]["jobTemplate"]["spec"]["template"]["metadata"]["labels"]
        unrestricted = {"podSelector": specs["StatefulSet"]["selector"], "policyTypes": ["Ingress", "Egress"],
                        "ingress": [{}], "egress": [{}]}
        policy = specs.get("NetworkPolicy", unrestricted)
        assert policy | {"ingress": [{}]} == unrestricted, policy
        callers = CALLERS | {"member": (NAMESPACE, member), "backup": (NAMESPACE, backup)}
        default = {"member": ALL_PORTS, "backup": CLIENT_PORTS, "client": CLIENT_PORTS}
        for (name, caller), port in itertools.product(callers.items(), ALL_PORTS):
            expected = port in default.get(name, ()) or port in added.get(name, ())
            assert any(admits(rule, *caller, port) for rule in policy["ingress"]) == expected, (settings, name, port)
    return f"{len(ADMITTED)} settings"


def config():
    return api.call("GET", f"{CORE}/configmaps/app")["data"]


def put(address, password=None):
    """Writes a key at HOST:PORT, and returns the HTTP status."""
    host, port = address.split(":")
    client = Client(host, lambda: resolve(host), port=int(port))
    if password:
        client.log_in("root", password)
    return client.request("PUT", "/app/key", b"value")[0]


def verify(password, wrong_password):
    parent = config()
    assert read_secret(parent["secret"])[parent["entry"]].decode().strip() == password
    assert parent["label"] in CALLERS["client"][1]
    addresses = parent["addresses"].split()
    for address in addresses:
        statuses = put(address, password), put(address, wrong_password), put(address)
        assert statuses == (204, 401, 401), (address, statuses)
    kubectl("create", "job", "backup", "--from=cronjob/app-etcd-backup")
    kubectl("wait", "--for=condition=Complete", "--timeout=2m", "job/backup")
    kubectl("delete", "job", "backup")
    assert not failures, failures
    return f"{len(addresses)} addresses accept only the password, and a backup succeeds"


def install_with_a_password():
    def is_complete():
        for address in set(resolve(f"app-etcd-headless.{DOMAIN}")):
            with contextlib.suppress(OSError, http.client.HTTPException):  # The pod is not a member yet.
                statuses.append(Client("app-etcd", None).request("PUT", "/open", b"", address)[0])
        return len(resolve(f"app-etcd.{DOMAIN}")) == 3

    statuses = []
    helm("install", "app", PARENT, *options(
        f"storage={ENGINE},auth.rbac.create=true,auth.rbac.rootPassword=first,backup.enabled=true,backup.suspend=true"))
    wait_for("all members are in the Service", is_complete, 180)
    assert 401 in statuses and 204 not in statuses, f"a pod was open: {statuses}"
    return verify("first", "other")


def change_to_a_secret():
    create_secret("root", word="second\n")
    helm("upgrade", "app", PARENT, "--reuse-values", *WAIT,
         *options("auth.rbac.existingSecret=root,auth.rbac.existingSecretPasswordKey=word"))
    kubectl("rollout", "status", "statefulset/app-etcd")
    assert "app-etcd-2" in pods["app-etcd-0"].container.output("metastorectl", "status")
    return verify("second", "first")


def etcd_is_not_overwritten():
    labels = {"app.kubernetes.io/name": "etcd"}
    create_chart(f"{DIR}/old-parent", "parent", json.dumps({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "old-etcd"},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels}, "spec": {"containers": [{"name": "etcd", "image": "etcd"}]}}}}))
    assert attempt("helm", "install", "old", f"{DIR}/old-parent").returncode == 0
    assert "belongs to another chart" in attempt("helm", "upgrade", "old", PARENT).stderr
    return "an upgrade in place is rejected"


def helm_adopts_the_members_beside_etcd():
    """Runs the first and the last step of the move in deploy/docs/helm-bitnami.md."""
    names = options("nameOverride=metastore,fullnameOverride=old-metastore,name=metastore")
    manifest = helm("template", "old", PARENT, *names, "--show-only=charts/etcd/templates/*")
    kubectl("apply", "--server-side", "--field-manager=helm", "--filename=-", stdin=manifest)
    kubectl("rollout", "status", "statefulset/old-metastore")
    before = pods["old-metastore-0"]
    helm("upgrade", "old", PARENT, *names, "--take-ownership", *WAIT)
    assert "old-etcd" not in kubectl("get", "statefulsets") and not failures, failures
    assert put(f"old-metastore.{DOMAIN}:2379") == 204 and pods["old-metastore-0"] is before
    return "no pod restarts"


main(create_the_parent, values_are_honored_or_rejected, a_sibling_keeps_its_library, startup,
     the_policy_admits_only_the_named_pods, authentication_is_not_off_by_default, install_with_a_password,
     change_to_a_secret, etcd_is_not_overwritten, helm_adopts_the_members_beside_etcd)
