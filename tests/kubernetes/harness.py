"""Runs the processes and the checks of a Kubernetes scenario. Start scenarios through run.sh."""
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback

BUILD, ENGINE = sys.argv[1:3]
DIR = tempfile.mkdtemp(prefix="metastore-kubernetes-")
METASTORE = [f"{BUILD}/metastore", "etcd"]
METASTORECTL = f"{BUILD}/metastorectl"
STORE_ENVIRONMENT = {"METASTORE_STORAGE": ENGINE, "METASTORE_MEMORY_DIR": DIR}

processes = {}
cleanups = []  # functions that main() calls before it stops the processes


def kube(program):
    """Returns the path of a Kubernetes program."""
    return os.path.join(os.environ["KUBE_BIN"], program)


def run(*command):
    """Runs a command that must succeed, and returns its output."""
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=90)
    assert result.returncode == 0, f"{' '.join(command)}: {result.stdout[-1000:]}{result.stderr[-2000:]}"
    return result.stdout


def start(name, command, environment=None):
    """Starts a process in its own process group. Its output is appended to NAME.log."""
    assert name not in processes, f"{name} is already running"
    with open(f"{DIR}/{name}.log", "a") as output:
        processes[name] = subprocess.Popen(command, env=os.environ | (environment or {}), stdout=output,
                                           stderr=output, start_new_session=True)
    return processes[name]


def stop(name, number=signal.SIGKILL):
    """Sends a signal to a process group, unless it has exited, and returns the exit status."""
    process = processes.pop(name)
    if process.poll() is None:
        os.killpg(process.pid, number)
    return process.wait()


def log(name):
    """Returns everything that a process has printed."""
    with open(f"{DIR}/{name}.log", errors="replace") as file:
        return file.read()


def wait_for(what, condition, seconds=60):
    """Polls until the condition holds. A failed connection counts as false."""
    deadline, last_error = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except (OSError, http.client.HTTPException) as error:
            last_error = f" ({error})"
        time.sleep(0.1)
    raise AssertionError(f"not within {seconds} s: {what}{last_error}")


class ApiClient:
    """A client of kube-apiserver."""

    def __init__(self, host, tls, headers=None, port=6443):
        self.host, self.tls, self.headers, self.port = host, tls, headers or {}, port

    def send(self, method, path, body=None, content_type="application/json"):
        connection = http.client.HTTPSConnection(self.host, self.port, context=self.tls, timeout=30)
        connection.request(method, path, body and json.dumps(body), self.headers | {"Content-Type": content_type})
        return connection.getresponse()

    def status(self, *request):
        """Returns the HTTP status of a request."""
        with self.send(*request) as response:
            response.read()
            return response.status

    def call(self, *request):
        """Returns the body of a request that must succeed, decoded if it is JSON."""
        with self.send(*request) as response:
            text = response.read().decode()
        assert response.status < 300, f"{request[0]} {request[1]}: {response.status} {text[:300]}"
        return json.loads(text) if text.startswith("{") else text

    def watch(self, path, version, count):
        """Returns the type and the object name of the first events after a resource version."""
        with self.send("GET", f"{path}?watch=true&timeoutSeconds=10&resourceVersion={version}") as response:
            events = [json.loads(line) for _, line in zip(range(count), response)]
        assert all(event["type"] != "ERROR" for event in events), events[-1]["object"]["message"]
        return [(event["type"], event["object"]["metadata"]["name"]) for event in events]

    def metric(self, name, label=""):
        """Returns the sum of the samples of a metric that have a label."""
        lines = self.call("GET", "/metrics").splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name + "{") and label in line)

    def version(self, path):
        """Returns the current resource version of a collection."""
        return self.call("GET", path + "?limit=1")["metadata"]["resourceVersion"]

    def names(self, path):
        """Returns the names of the objects in a collection."""
        return [item["metadata"]["name"] for item in self.call("GET", path)["items"]]

    def create_deployment(self, namespace, replicas):
        """Creates the deployment "web". Its pods are never scheduled."""
        labels = {"app": "web"}
        self.call("POST", f"/apis/apps/v1/namespaces/{namespace}/deployments", {
            "metadata": {"name": "web"},
            "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {
                "metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "none"}]}}}})

    def wait_until_ready(self):
        wait_for("kube-apiserver is ready", lambda: self.status("GET", "/readyz") == 200, 120)


def main(*checks):
    """Runs the checks in order, and exits. Each check builds on the previous ones, so a failure ends the run.

    A check is a function, or a tuple of a function and its arguments. It returns a short result.
    The logs are kept if a check fails.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    run("ip", "link", "set", "lo", "up")
    passed = 0
    try:
        for check in checks:
            function, *arguments = check if isinstance(check, tuple) else (check,)
            name = " ".join([function.__name__.replace("_", " "), *map(str, arguments)])
            try:
                print(f"ok    {name}: {function(*arguments)}", flush=True)
            except Exception:
                print(f"FAIL  {name}; the logs are in {DIR}\n{traceback.format_exc()}", flush=True)
                break
            passed += 1
    finally:
        for cleanup in cleanups:
            cleanup()
        for name in list(processes):
            stop(name)
    print(f"{passed} of {len(checks)} checks passed")
    if passed < len(checks):
        sys.exit(1)
    shutil.rmtree(DIR)
