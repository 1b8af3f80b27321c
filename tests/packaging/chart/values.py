"""Checks the chart without running it: lint, bad values, warnings, and a server-side apply."""
import json
import re

from control_plane import CHART, CORE, api, attempt, define_third_party_kinds, helm, kubectl, start_api_server
from harness import BUILD, main, run, wait_for

TLS = "tls.client.enabled=true,tls.client.existingSecret=server"
RESTORE = "replicaCount=1,restore.file=s3://bucket/prod"

# Each pair is an argument of --set and a part of the error message.
BAD_VALUES = (
    ("replicaCount=0", "needs at least one member"),
    ("replicaCount=-3", "needs at least one member"),
    ("replicaCount=three", "replicaCount"),
    ("replicaCount=63", "lower replicaCount"),
    ("replicas=5", "replicas"),
    ("storage=lmdb", "storage"),
    ("image.repository=", "repository"),
    ("persistence.size=big", "size"),
    ("resources.limits.memory=127Mi", "at least 128Mi"),
    ("resources.limits.memory=512m", "at least 128Mi"),
    ("resources.limits.memory=1GB", "at least 128Mi"),
    ("resources.limits=null", "resources.limits.memory is not set"),
    ("fullnameOverride=1st", "not a valid name"),
    ("terminationGracePeriodSeconds=2", "cannot stop gracefully"),
    ("antiAffinity.node=hard", "antiAffinity"),
    ("extraArgs={--data-dir=/x}", "must not contain --data-dir"),
    ("extraHosts={https://db}", "extraHosts"),
    ("clusterKey.enabled=false", "cannot authenticate each other"),
    ("tls.client.enabled=true", "needs a certificate"),
    ("tls.peer.enabled=true", "needs a certificate"),
    ("tls.client.existingSecret=server", "also set tls.client.enabled"),
    ("tls.certManager.enabled=true", "has no effect"),
    ("tls.client.requireCertificate=true", "also set tls.client.enabled"),
    (f"{TLS},tls.client.requireCertificate=true,backup.enabled=true", "set backup.certificateSecret"),
    ("backup.keep=0", "keep"),
    ("backup.schedule=hourly", "schedule"),
    ("backup.user=root", "must be set together"),
    ("restore.file=a.backup", "needs replicaCount 1"),
    ("restore.file=s3://bucket/prod", "needs replicaCount 1"),
    ("backup.s3.url=bucket/prod", "url"),
    ("backup.s3.endpoint=minio:9000", "endpoint"),
    ("backup.s3.url=s3://bucket,extraArgs={--backup-dir=/x}", "must not contain --backup-dir"),
    ("restore.toRevision=5", "needs restore.file"),
    (f"{RESTORE},restore.toRevision=0", "toRevision"),
    (f"{RESTORE},restore.toTime=10m", "a relative time"),
    (f"{RESTORE},restore.toTime=2026-11-21T10:04:30Z,restore.toRevision=5", "set only one"),
)

# Each pair is an argument of --set and a part of the notes.
WARNINGS = (
    ("replicaCount=4", "an even number"),
    ("replicaCount=2", "an even number"),
    ("replicaCount=1", "unavailable whenever a pod is down"),
    ("podDisruptionBudget.maxUnavailable=2", "without a quorum"),
    ("persistence.enabled=false", "the data is lost"),
)

CERT_MANAGER = {"client": {"enabled": True, "requireCertificate": True}, "peer": {"enabled": True},
                "certManager": {"enabled": True}}
S3 = {"url": "s3://bucket/prod", "credentialsSecret": "s3", "region": "eu-west-1", "endpoint": "https://s3.test",
      "caSecret": "s3-ca"}
GOOD_VALUES = {
    "defaults": {},
    "minimal": {"replicaCount": 1, "persistence": {"enabled": False}, "podDisruptionBudget": {"enabled": False},
                "antiAffinity": {"node": "none", "zone": "none"},
                "shutdownDelaySeconds": 0, "resources": {"limits": {"memory": 134217728}},
                "affinity": None, "extraHosts": None, "commonLabels": None, "podLabels": None},
    "cert-manager": {"tls": CERT_MANAGER, "clusterKey": {"enabled": False}, "backup": {"enabled": True}},
    "restore": {"replicaCount": 1, "restore": {"file": "a.backup"}, "backup": {"enabled": True, "keySecret": "key"}},
    "s3": {"backup": {"s3": S3, "keySecret": "key"}},
    "s3-restore": {"replicaCount": 1, "backup": {"s3": S3, "keySecret": "key"},
                   "restore": {"file": S3["url"], "toRevision": 1234567890123, "series": "0a1b"},
                   "extraEnv": [{"name": "AWS_WEB_IDENTITY_TOKEN_FILE", "value": "/identity/token"}],
                   "extraVolumes": [{"name": "identity", "projected": {"sources": [
                       {"serviceAccountToken": {"path": "token"}}]}}],
                   "extraVolumeMounts": [{"name": "identity", "mountPath": "/identity"}]},
    "a-release-with-the-longest-name-that-helm-does-accept": {"replicaCount": 7, "backup": {"enabled": True}},
    "everything": {
        "replicaCount": 5, "storage": "rocksdb", "bootstrap": False, "clusterDomain": "example.test",
        "image": {"repository": "registry.test:5000/metastore", "digest": "sha256:" + "0" * 64},
        "imagePullSecrets": [{"name": "registry"}], "resources": {"limits": {"memory": "1.5Gi", "cpu": 2}},
        "persistence": {"storageClass": "-", "annotations": {"a": "b"}}, "extraArgs": ["--history-retention=1h"],
        "extraEnv": [{"name": "TZ", "value": "UTC"}], "extraVolumes": [{"name": "audit", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "audit", "mountPath": "/audit"}], "extraHosts": ["db.example.test"],
        "service": {"type": "LoadBalancer", "port": 2379, "annotations": {"a": "b"},
                    "loadBalancerSourceRanges": ["10.0.0.0/8"]},
        "clusterKey": {"existingSecret": "key"},
        "tls": {"client": {"enabled": True, "existingSecret": "server", "requireCertificate": True},
                "peer": {"enabled": True}, "certManager": {"enabled": True, "issuerRef": {"name": "internal"}}},
        "backup": {"enabled": True, "timeZone": "Etc/UTC", "keySecret": "key", "user": "root", "passwordSecret": "root",
                   "certificateSecret": "client", "persistence": {"storageClass": "slow"}},
        "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"},
                           "relabelings": [{"action": "labeldrop", "regex": "a"}],
                           "metricRelabelings": [{"action": "labeldrop", "regex": "b"}]},
        "antiAffinity": {"node": "required"}, "nodeSelector": {"disk": "ssd"},
        "priorityClassName": "system-node-critical",
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
            {"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}}},
        "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "ScheduleAnyway"}],
        "tolerations": [{"operator": "Exists"}], "serviceAccountName": "default", "commonLabels": {"team": "1"},
        "podLabels": {"a": "b"}, "podAnnotations": {"a": "b"},
        "jobPodLabels": {"c": "d"}, "jobPodAnnotations": {"c": "d"}},
}


def lint():
    for values in GOOD_VALUES.values():
        helm("lint", "--strict", CHART, values=values)
    version = re.search(r"\d+\.\d+\.\d+", run(f"{BUILD}/metastore", "--version"))[0]
    assert f"appVersion: {version}\n" in helm("show", "chart", CHART), f"the chart's appVersion is not {version}"
    return f"{len(GOOD_VALUES)} sets of values pass, and the chart is for version {version}"


def bad_values_fail():
    for setting, message in BAD_VALUES:
        result = attempt("helm", "template", "db", CHART, f"--set={setting}")
        assert result.returncode != 0 and message in result.stderr, f"{setting}: {result.stderr}"
    return f"{len(BAD_VALUES)} are rejected with an explanation"


def restore_from_s3():
    manifest = helm("template", "db", CHART, values=GOOD_VALUES["s3-restore"])
    container = manifest.partition("initContainers:")[2].partition("containers:")[0]
    for text in ("--to-revision=1234567890123\n", "--series=0a1b", "AWS_WEB_IDENTITY_TOKEN_FILE", "mountPath: /identity"):
        assert text in container, text
    assert "--backup-dir" not in manifest and "claimName" not in manifest
    return "gets its target and identity, needs no claim, and suspends backups"


def empty_pods_wait_only_for_former_pods():
    def waits_for(sizes, *settings):
        """Applies each size in turn without pruning. Returns the nodes on the second line of a new pod's list."""
        maps = {}
        for size in sizes:
            manifest = helm("template", "db", CHART, "--set=fullnameOverride=db", f"--set=replicaCount={size}", *settings)
            objects = json.loads("[" + kubectl("create", "--dry-run=client", "--validate=false", "--output=json",
                                               "--filename=-", stdin=manifest).replace("}\n{", "},{") + "]")
            maps |= {item["metadata"]["name"]: item["data"] for item in objects if item["kind"] == "ConfigMap"}
        pod = next(item for item in objects if item["kind"] == "StatefulSet")["spec"]["template"]["spec"]
        sources = [maps.get(source["configMapRef"]["name"]) for source in pod["containers"][0]["envFrom"]]
        path = list(filter(None, sources))[-1]["METASTORE_INITIAL_CLUSTER"]
        return re.findall(r"db-(\d)=", maps["db-members"][path.rpartition("/")[2]].partition("\n")[2])

    for sizes, former in (([1], ""), ([2], ""), ([3], ""), ([7], ""), ([1, 3], ""), ([1, 3, 1], "12"), ([2, 1], "1"),
                          ([7, 3], "34")):
        assert waits_for(sizes) == list(former), sizes
    assert not waits_for([3, 1], "--set=bootstrap=true")

    def helm_waits():
        return "db-2=" in helm("install", "db", CHART, "--dry-run=server", "--set=fullnameOverride=db,replicaCount=1")

    assert not helm_waits()
    api.call("POST", f"{CORE}/persistentvolumeclaims", {"metadata": {"name": "data-db-2"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}})
    assert helm_waits()
    return "with `helm template` and with Helm"


def openshift_assigns_the_ids():
    adapt = "--set=global.compatibility.openshift.adaptSecurityContext="
    on_openshift = "--api-versions=security.openshift.io/v1"
    for options, has_ids in (([], True), ([on_openshift], False), ([adapt + "force"], False),
                             ([on_openshift, adapt + "disabled"], True)):
        manifest = helm("template", "db", CHART, "--set=backup.enabled=true,securityContext.runAsUser=1001", *options)
        assert bool(re.search(r"runAsUser|runAsGroup|fsGroup:", manifest)) == has_ids, options
    return "unless that is disabled"


def startup():
    start_api_server()
    define_third_party_kinds()
    api.call("POST", f"{CORE}/serviceaccounts", {"metadata": {"name": "default"}})
    pod = {"metadata": {"name": "root"}, "spec": {"containers": [{"name": "root", "image": "none"}]}}
    wait_for("an unrestricted pod is rejected", lambda: "violates PodSecurity" in attempt(
        "kubectl", "create", "--dry-run=server", "--filename=-",
        stdin=json.dumps({"apiVersion": "v1", "kind": "Pod"} | pod)).stderr)
    return "the namespace enforces the restricted Pod Security level"


def risky_values_warn():
    def notes(setting):
        return helm("install", "db", CHART, "--dry-run=server", f"--set={setting}").partition("NOTES:")[2]

    usual = notes("replicaCount=3")
    for setting, message in WARNINGS:
        assert message in notes(setting) and message not in usual, setting
    return f"{len(WARNINGS)} get a warning"


def server_side_apply():
    for release, values in GOOD_VALUES.items():
        manifest = helm("template", release, CHART, values=values)
        assert manifest == helm("template", release, CHART, values=values) and "helm.sh/hook" not in manifest
        kubectl("apply", "--server-side", "--validate=strict", "--filename=-", stdin=manifest)
    # The Pod Security level is enforced only on pods.
    workloads = json.loads(kubectl("get", "statefulsets,jobs,cronjobs", "--output=json"))["items"]
    for workload in workloads:
        pod = workload["spec"].get("jobTemplate", workload)["spec"]["template"]["spec"]
        pod["volumes"] += [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
                           for _ in workload["spec"].get("volumeClaimTemplates", [])]
        api.call("POST", f"{CORE}/pods?dryRun=All", {"metadata": {"name": "pod"}, "spec": pod})
    return f"{len(GOOD_VALUES)} releases are accepted, and so are the pods of their {len(workloads)} workloads"


main(lint, bad_values_fail, restore_from_s3, openshift_assigns_the_ids, startup, risky_values_warn,
     empty_pods_wait_only_for_former_pods, server_side_apply)
