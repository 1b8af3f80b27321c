"""A replacement for the kubelet, a volume provisioner and the cluster's DNS.

It implements the parts of a pod's specification that the chart uses, and fails on other volume
types, variable sources and probe types. There is no kube-proxy, so the name of a Service resolves
to the addresses of its ready endpoints. CPU limits are not applied.
"""
import base64
import http.client
import os
import re
import shutil
import subprocess
import threading
import time
import traceback

from control_plane import CORE, NAMESPACE, Cache, api
from harness import DIR, run
from runtime import Container, Sandbox, bind, write

DOMAIN = f"{NAMESPACE}.svc.cluster.local"
# A real kubelet updates mounted Secrets and ConfigMaps about once a minute.
VOLUME_REFRESH_SECONDS = 8
TICK_SECONDS = 0.1

caches = {}
pods = {}  # the newest Pod of each name
programs = {}  # by image: a program that replaces the image's metastore
failures = []  # exceptions, and containers that failed, were killed, or failed a liveness probe


def mounts_for(program):
    """Returns the mounts that replace the image's metastore. Another release may need other libraries."""
    libraries = re.findall(r"=> (/\S*-linux-gnu/\S+)", subprocess.check_output(["ldd", program], text=True))
    return [bind(program, "/usr/local/bin/metastore", True), *(bind(path, path, True) for path in libraries)]


def to_bytes(quantity):
    number, unit = re.fullmatch(r"(\d+)(\w*)", quantity).groups()
    return int(number) * {"": 1, "M": 10**6, "G": 10**9, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30}[unit]


def now():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def resolve(name):
    """Returns the addresses of SERVICE.DOMAIN or HOST.SERVICE.DOMAIN."""
    if not name.endswith("." + DOMAIN):
        return []
    host, _, service = name.removesuffix("." + DOMAIN).rpartition(".")
    return [endpoint["addresses"][0] for part in caches["endpointslices"].objects.values()
            if part["metadata"]["labels"]["kubernetes.io/service-name"] == service
            for endpoint in part.get("endpoints") or []
            if endpoint["conditions"]["ready"] and host in ("", endpoint.get("hostname"))]


def claim_path(name):
    """Returns the directory that holds the data of a PersistentVolumeClaim."""
    return f"{DIR}/volumes/{caches['persistentvolumeclaims'].objects[name]['metadata']['uid']}"


def provision(claim):
    """Creates a volume that looks like a new ext4 file system, once the scheduler has chosen a node for it."""
    metadata, spec = claim["metadata"], claim["spec"]
    path = f"{DIR}/volumes/{metadata['uid']}"
    if "volume.kubernetes.io/selected-node" in metadata.get("annotations", {}) and not os.path.exists(path):
        os.makedirs(f"{path}/lost+found", 0o700)
        api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": metadata["uid"]}, "spec": {
            "capacity": spec["resources"]["requests"], "accessModes": spec["accessModes"], "hostPath": {"path": path},
            "storageClassName": "test", "claimRef": {key: metadata[key] for key in ("name", "namespace", "uid")}}})


def start_kubelet():
    api.call("POST", "/apis/storage.k8s.io/v1/storageclasses", {
        "metadata": {"name": "test", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "example.test/directories", "volumeBindingMode": "WaitForFirstConsumer"})
    caches["configmaps"] = Cache(f"{CORE}/configmaps")
    caches["secrets"] = Cache(f"{CORE}/secrets")
    caches["endpointslices"] = Cache(f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices")
    caches["persistentvolumeclaims"] = Cache(f"{CORE}/persistentvolumeclaims", on_change=provision)
    caches["pods"] = Cache(f"{CORE}/pods", lambda pod: Pod(pod).start())


def read_secret(name):
    """Returns the entries of a Secret as bytes. Raises KeyError if it does not exist."""
    return {key: base64.b64decode(value) for key, value in caches["secrets"].objects[name]["data"].items()}


def read_source(source):
    """Returns the variables of an item of envFrom."""
    if "secretRef" in source:
        return {name: value.decode() for name, value in read_secret(source["secretRef"]["name"]).items()}
    reference = source["configMapRef"]
    assert reference["optional"]
    found = api.call("GET", f"{CORE}/configmaps?fieldSelector=metadata.name={reference['name']}")["items"]
    return found[0]["data"] if found else {}


class Pod(threading.Thread):
    def __init__(self, pod):
        super().__init__(daemon=True)
        self.name, self.metadata, self.spec = pod["metadata"]["name"], pod["metadata"], pod["spec"]
        self.security = self.spec["securityContext"]
        self.dir = f"/run/pods/{self.metadata['uid']}"
        self.sandbox = self.container = None
        self.volumes, self.projected, self.is_ready, self.restarts = {}, {}, False, 0
        pods[self.name] = self

    def current(self):
        """Returns the pod's object, or None if it no longer exists."""
        pod = caches["pods"].objects.get(self.name)
        return pod if pod and pod["metadata"]["uid"] == self.metadata["uid"] else None

    def grace_seconds(self):
        """Returns None unless the pod has been deleted."""
        pod = self.current()
        return pod["metadata"].get("deletionGracePeriodSeconds") if pod else 0

    def sleep(self, seconds):
        """Waits, and returns False as soon as the pod has been deleted."""
        deadline = time.monotonic() + seconds
        while self.grace_seconds() is None and time.monotonic() < deadline:
            time.sleep(TICK_SECONDS)
        return self.grace_seconds() is None

    def report(self, phase, is_ready=False):
        self.is_ready = is_ready
        status = {"phase": phase, "conditions": [{"type": kind, "status": str(is_ready), "lastTransitionTime": now()}
                                                 for kind in ("Ready", "ContainersReady")]}
        if self.sandbox:
            status |= {"podIP": self.sandbox.address, "podIPs": [{"ip": self.sandbox.address}]}
        code = api.status("PATCH", f"{CORE}/pods/{self.name}/status",
                          {"metadata": {"uid": self.metadata["uid"]}, "status": status},
                          "application/strategic-merge-patch+json")
        assert code == 200 or self.grace_seconds() is not None, f"status update of {self.name}: {code}"

    # ---- volumes ----

    def project(self, volume):
        """Updates a Secret or ConfigMap volume atomically, through the link ..data."""
        if source := volume.get("configMap"):
            files = {key: text.encode() for key, text in caches["configmaps"].objects[source["name"]]["data"].items()}
        else:
            source = volume["secret"]
            files = {item["path"]: read_secret(source["secretName"])[item["key"]] for item in source["items"]}
        path, version = f"{self.dir}/{volume['name']}", f"..{time.time_ns()}"
        if self.projected.get(path) != files:
            self.projected[path] = files
            os.makedirs(f"{path}/{version}")
            for name, content in files.items():
                with open(f"{path}/{version}/{name}", "wb") as file:
                    file.write(content)
                    os.fchown(file.fileno(), 0, self.security["fsGroup"])
                    os.fchmod(file.fileno(), source["defaultMode"] | 0o440)
                if not os.path.islink(f"{path}/{name}"):
                    os.symlink(f"..data/{name}", f"{path}/{name}")
            os.symlink(version, f"{path}/..new")
            os.rename(f"{path}/..new", f"{path}/..data")
        return path

    def mount(self, volume):
        """Prepares a volume and returns its path. Raises KeyError if its source does not exist yet."""
        if "secret" in volume or "configMap" in volume:
            return self.project(volume)
        if "persistentVolumeClaim" in volume:
            path = claim_path(volume["persistentVolumeClaim"]["claimName"])
        else:
            assert "emptyDir" in volume, f"unsupported volume {volume}"
            path = f"{self.dir}/{volume['name']}"
            os.makedirs(path)
            if volume["emptyDir"].get("medium") == "Memory":
                run("mount", "-t", "tmpfs", "-o", f"size={to_bytes(volume['emptyDir']['sizeLimit'])}", "tmpfs", path)
            os.chmod(path, 0o777)
        # Some CSI drivers ignore fsGroupChangePolicy, so the permissions are changed at every mount.
        run("chgrp", "-R", str(self.security["fsGroup"]), path)
        run("chmod", "-R", "ug+rwX", path)
        run("find", path, "-type", "d", "-exec", "chmod", "g+s", "{}", "+")
        return path

    def mount_all(self):
        """Returns False if the source of a volume does not exist yet."""
        try:
            for volume in self.spec.get("volumes", []):
                if volume["name"] not in self.volumes:
                    self.volumes[volume["name"]] = self.mount(volume)
        except KeyError:
            return False
        return True

    def refresh_volumes(self):
        for volume in self.spec.get("volumes", []):
            if "secret" in volume or "configMap" in volume:
                try:
                    self.project(volume)
                except KeyError:
                    pass  # The kubelet keeps the files of a deleted source.

    # ---- containers ----

    def variable(self, source):
        if "fieldRef" in source:
            return {"metadata.name": self.name, "metadata.namespace": NAMESPACE,
                    "status.podIP": self.sandbox.address}[source["fieldRef"]["fieldPath"]]
        reference = source["configMapKeyRef"]
        return api.call("GET", f"{CORE}/configmaps/{reference['name']}")["data"][reference["key"]]

    def launch(self, spec):
        variables = {name: value for source in spec.get("envFrom", []) for name, value in read_source(source).items()}

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda match: variables.get(match[1], match[0]), text)

        for entry in spec.get("env", []):
            variables[entry["name"]] = (self.variable(entry["valueFrom"]) if "valueFrom" in entry
                                        else expand(entry.get("value", "")))
        assert self.spec["enableServiceLinks"] is False
        security = self.security | spec["securityContext"]
        limit = spec["resources"].get("limits", {}).get("memory")
        program = mounts_for(programs[spec["image"]]) if spec["image"] in programs else []
        self.container = Container(
            self.name, self.sandbox, command=[expand(word) for word in spec.get("command", [])],
            arguments=[expand(word) for word in spec.get("args", [])], environment=variables,
            user={"uid": security["runAsUser"], "gid": security["runAsGroup"], "additionalGids": [security["fsGroup"]]},
            mounts=[bind(self.volumes[mount["name"]], mount["mountPath"], mount.get("readOnly", False))
                    for mount in spec.get("volumeMounts", [])] + program,
            is_read_only=security["readOnlyRootFilesystem"], memory_bytes=limit and to_bytes(limit))

    def probe(self, spec, probe):
        if "exec" in probe:
            return self.container.execute(*probe["exec"]["command"]).returncode == 0
        request = probe.get("tcpSocket") or probe["httpGet"]
        port = {port["name"]: port["containerPort"] for port in spec["ports"]}[request["port"]]
        assert request.get("scheme", "HTTP") == "HTTP"
        connection = http.client.HTTPConnection(self.sandbox.address, port, timeout=probe["timeoutSeconds"])
        try:
            connection.connect()
            if "tcpSocket" in probe:
                return True
            connection.request("GET", request["path"])
            return 200 <= connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def supervise(self, spec):
        """Runs the probes until the container exits, has to be restarted, or its pod is deleted."""
        is_started = "startupProbe" not in spec
        due, failed = {"volumes": time.monotonic() + VOLUME_REFRESH_SECONDS}, {}
        while self.container.is_running() and self.sleep(TICK_SECONDS):
            if time.monotonic() >= due["volumes"]:
                due["volumes"] += VOLUME_REFRESH_SECONDS
                self.refresh_volumes()
            for kind in ("livenessProbe", "readinessProbe") if is_started else ("startupProbe",):
                if kind not in spec or time.monotonic() < due.get(kind, 0):
                    continue
                due[kind] = time.monotonic() + spec[kind]["periodSeconds"]
                failed[kind] = 0 if self.probe(spec, spec[kind]) else failed.get(kind, 0) + 1
                has_failed = failed[kind] >= spec[kind]["failureThreshold"]
                is_started = is_started or failed[kind] == 0
                if kind != "readinessProbe" and has_failed:
                    failures.append(f"{self.name} failed its {kind}")
                    return
                if kind == "readinessProbe" and (has_failed if self.is_ready else failed[kind] == 0):
                    self.report("Running", not self.is_ready)

    def terminate(self, spec):
        """Runs the preStop hook and stops the container, within the grace period."""
        grace = self.grace_seconds()
        deadline = time.monotonic() + (self.spec["terminationGracePeriodSeconds"] if grace is None else grace)
        hook = spec.get("lifecycle", {}).get("preStop")
        if hook and grace != 0 and self.container.is_running():
            time.sleep(hook["sleep"]["seconds"])
        return self.container.stop(deadline - time.monotonic())

    def run_container(self, spec, is_init):
        """Runs a container according to the restart policy. Returns its last exit status."""
        while True:
            self.launch(spec)
            self.report("Pending" if is_init else "Running")
            self.supervise(spec)
            status = self.terminate(spec)
            if status != 0:
                failures.append(f"{self.name} exited with status {status}")
            if self.spec["restartPolicy"] == "Never" or (is_init and status == 0) or self.grace_seconds() is not None:
                return status
            self.report("Pending" if is_init else "Running")
            if not self.sleep(10 if self.restarts else 1):
                return status
            self.restarts += 1
            self.refresh_volumes()

    def run_pod(self):
        while not (self.current() or {}).get("spec", {}).get("nodeName") or not self.mount_all():
            if not self.sleep(TICK_SECONDS):
                return
        subdomain = self.spec.get("subdomain")
        self.sandbox = Sandbox(self.spec.get("hostname", self.name), subdomain and f"{subdomain}.{DOMAIN}",
                               (DOMAIN, "svc.cluster.local", "cluster.local"))
        self.report("Pending")
        (main,) = self.spec["containers"]
        succeeded = all(self.grace_seconds() is None and self.run_container(spec, spec is not main) == 0
                        for spec in (*self.spec.get("initContainers", []), main))
        self.report("Succeeded" if succeeded else "Failed")
        self.sandbox.remove()

    def run(self):
        try:
            self.run_pod()
            for path in filter(os.path.ismount, self.volumes.values()):
                run("umount", path)
            shutil.rmtree(self.dir, ignore_errors=True)
            self.sleep(float("inf"))
            api.status("DELETE", f"{CORE}/pods/{self.name}",
                       {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})
        except Exception:
            failures.append(traceback.format_exc())
