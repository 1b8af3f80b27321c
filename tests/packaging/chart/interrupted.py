"""Kills Helm at every step of an installation, a resize and a rollback. The next upgrade must repair the release."""
import http.client
import http.server
import itertools
import os
import subprocess

from control_plane import CHART, NAMESPACE, api, helm, kubectl
from harness import ENGINE, kube, main
from release import NAME, State, destroy, startup, verify

SETTINGS = f"--set=storage={ENGINE},resources.limits.memory=384Mi,shutdownDelaySeconds=0"


class Proxy(http.server.BaseHTTPRequestHandler):
    """Forwards requests to kube-apiserver, and kills Helm as soon as it has made `changes_left` changes."""

    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        headers = {name: self.headers[name] for name in ("Accept", "Content-Type") if name in self.headers}
        connection = http.client.HTTPSConnection(api.host, 6443, context=api.tls)
        connection.request(self.command, self.path, body, headers | api.headers)
        response = connection.getresponse()
        content = response.read()
        self.server.changes_left -= self.command != "GET"
        if self.server.changes_left == 0:
            self.server.helm.kill()
            self.server.helm.wait()
            return
        self.send_response_only(response.status)
        self.send_header("Content-Type", response.getheader("Content-Type"))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = forward


def kill_helm(changes, *arguments):
    """Runs Helm until it has made a number of changes. Returns False if it has finished with fewer."""
    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as server:
        server.changes_left, server.timeout = changes, 0.1
        server.helm = subprocess.Popen([kube("helm"), f"--kube-apiserver=http://127.0.0.1:{server.server_port}",
                                        f"--namespace={NAMESPACE}", *arguments], stdout=subprocess.DEVNULL)
        while server.helm.poll() is None:
            server.handle_request()
    assert server.helm.returncode == (0 if server.changes_left else -9)
    # Helm's own lock survives it, whatever the chart. This is the command from the guide.
    kubectl("delete", "secrets",
            f"--selector=owner=helm,name={NAME},status in (pending-install,pending-upgrade,pending-rollback)")
    return server.changes_left == 0


def upgrade_to(size):
    return "upgrade", "--install", NAME, CHART, SETTINGS, f"--set=replicaCount={size}"


def repair(size):
    helm(*upgrade_to(size))
    State.size = size
    return verify()


def installation():
    for changes in itertools.count(1):
        was_killed = kill_helm(changes, *upgrade_to(3))
        summary = repair(3)
        if not was_killed:
            return f"{changes - 1} steps; {summary}"
        destroy()


def resize_that_is_completed():
    for changes in itertools.count(1):
        for size in 1, 3:
            was_killed = kill_helm(changes, *upgrade_to(size))
            summary = repair(size)
        if not was_killed:
            return f"{changes - 1} steps in each direction; {summary}"


def resize_that_is_undone(size, target):
    repair(size)
    for changes in itertools.count(1):
        was_killed = kill_helm(changes, *upgrade_to(target))
        summary = repair(size)
        if not was_killed:
            return f"{changes - 1} steps; {summary}"


def rollback_from_three_to_one():
    repair(1)
    revision = helm("get", "all", NAME, "--template={{.Release.Version}}").strip()
    repair(3)
    for changes in itertools.count(1):
        was_killed = kill_helm(changes, "rollback", NAME, revision)
        summary = repair(3)
        if not was_killed:
            return f"{changes - 1} steps; {summary}"


os.environ["HELM_MAX_HISTORY"] = "0"  # Keeps the target of the rollback, and the number of steps.
main(startup, installation, resize_that_is_completed, (resize_that_is_undone, 3, 1), (resize_that_is_undone, 1, 3),
     rollback_from_three_to_one)
