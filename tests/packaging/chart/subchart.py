"""Runs the chart in place of Bitnami's etcd chart, below parents that use it as APISIX and Milvus do."""
import contextlib
import http.client
import json
import shutil

from control_plane import CHART, CORE, api, attempt, helm, kubectl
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
    "extraEnvVars": [{"name": "ETCD_ELECTION_TIMEOUT", "value": "2500"}]}
CONFIG = """
{{- $name := print .Release.Name "-" .Values.etcd.name }}
{{- $suffix := print .Release.Namespace ".svc." .Values.etcd.clusterDomain ":" .Values.etcd.service.port }}
apiVersion: v1
kind: ConfigMap
metadata: {name: app}
data:
  secret: {{ include "common.names.fullname" .Subcharts.etcd }}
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
    ("disasterRecovery.enabled=false,disasterRecovery.pvc.size=2Gi", "kind: StatefulSet"),
)

# The error must name the value.
REJECTED = (
    "auth.rbac.create=true", "auth.rbac.enabled=true", "auth.rbac.allowNoneAuthentication=false",
    "auth.rbac.rootPassword=unused", "auth.rbac.rootPasword=typo", "auth.rbca.rootPassword=typo",
    "auth.token.ttl=1m", "auth.client.useAutoTLS=true", "auth.client.existingSecret=server",
    "auth.client.certFilename=cert.pem", "auth.client.caFilename=ca.crt", "auth.peer.existingSecret=peer",
    "networkPolicy.enabled=true", "networkPolicy.allowExternal=false", "disasterRecovery.enabled=true",
    "startFromSnapshot.enabled=true", "persistence.selector=disk", "persistence.accessMode=ReadWriteMany",
    "persistence.sise=1Gi", "readinessProbe.enabled=false", "pdb.maxUnavailable=30%", "autoCompactionMode=revision",
    "extraEnvVars[0].name=ETCD_CIPHER_SUITES", "fullnameOverride=" + "x" * 46,
    "resources.requests.memory=2Gi", "resources.limits.cpu=100m", "service.nodePorts.client=30000",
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
    addresses = config()["addresses"].split()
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
    return verify(read_secret(config()["secret"])["etcd-root-password"].decode(), "other")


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


main(create_the_parent, values_are_honored_or_rejected, a_sibling_keeps_its_library, startup,
     authentication_is_not_off_by_default, install_with_a_password, change_to_a_secret, etcd_is_not_overwritten)
