"""Runs the clients other than Patroni, and checks what they report.

A client prints one report on each line:

    done ACTIVITY                 It completed one more round of this activity.
    event WATCH VERSION           A watch delivered this version of its key.
    failed ADDRESS BEGAN ERROR    A request to this member, which began at this Unix time, failed.

A client that exits has failed.
"""
import collections
import json
import os
import re
import subprocess
import sys
import threading
import time

from cluster import LEASE_S, PASSWORD
from fixture import TIMEOUT_S

ETCDCTL = os.environ.get("ETCDCTL") or "etcdctl"
# How gRPC reports a connection that broke under a request.
BROKEN = re.compile(r"code = Unavailable desc = (transport is closing|error reading from server|connection closed)")
REJECTED = re.compile(r"etcdserver: (invalid auth token|permission denied|user name is empty|authentication failed)"
                      r"|x509:|remote error: tls")


class Clients:
    def __init__(self, cluster, stack, background):
        self.cluster, self.stack, self.background = cluster, stack, background
        self.rounds, self.events, self.versions = collections.Counter(), collections.Counter(), {}
        self.broken_requests = 0
        self.activities, self.watches = [], []
        # This certificate identifies no user, so it cannot make up for a token that was lost.
        self.certificate = cluster.pki.enroll("client")
        self.user_certificate = cluster.pki.enroll("app", user="app")

    def log_path(self, name):
        return os.path.join(self.cluster.directory, name.replace("/", "-") + ".log")

    def spawn(self, name, command, on_line):
        with open(self.log_path(name), "ab") as log:
            process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

        def read():
            for line in process.stdout:
                on_line(line.strip())
            raise AssertionError(f"{name} exited with status {process.wait()}")

        self.background.start(read)

    def on_report(self, client, line):
        kind, subject, *rest = line.split(" ", 3)
        if kind == "done":
            self.rounds[f"{client}/{subject}"] += 1
        elif kind == "event":
            self.on_event(f"{client}/{subject}", int(rest[0]))
        else:
            is_pinned = client == "python"
            assert (is_pinned or BROKEN.search(line)) and self.cluster.explains(float(rest[0]), subject, is_pinned), \
                f"{client}: {line}"
            self.broken_requests += 1

    def on_event(self, watch, version):
        expected = self.versions.get(watch, version - 1) + 1
        assert version == expected, f"{watch} delivered version {version} instead of {expected}"
        self.versions[watch] = version
        self.events[watch] += 1

    def start_python(self):
        self.activities.append("python/requests")
        self.watches.append("python/counter")
        self.spawn("python", [sys.executable, os.path.join(os.path.dirname(__file__), "python_client.py"),
                              self.cluster.pki.root_file, self.certificate, PASSWORD, str(LEASE_S),
                              *self.cluster.addresses], lambda line: self.on_report("python", line))

    def start_go(self, program, sleep_s):
        for login in "password", "certificate":
            self.activities += [f"go/{login}/requests", f"go/{login}/lock"]
            self.watches += [f"go/{login}/counter", f"go/{login}/quiet"]
        self.spawn("go", [program, self.cluster.pki.root_file, self.certificate, self.user_certificate, PASSWORD,
                          str(LEASE_S), str(sleep_s), *self.cluster.addresses],
                   lambda line: self.on_report("go", line))

    def etcdctl(self, login, *args):
        certificate = self.certificate if login == "password" else self.user_certificate
        return [ETCDCTL, "--endpoints=" + ",".join("https://" + address for address in self.cluster.addresses),
                f"--cacert={self.cluster.pki.root_file}", f"--cert={certificate}", f"--key={certificate}",
                "--dial-timeout=30s", *[f"--user=app:{PASSWORD}"] * (login == "password"), *args]

    def start_etcdctl(self):
        for login in "password", "certificate":
            watch, lock = f"etcdctl/{login}/counter", f"etcdctl/{login}/holder"

            def on_response(line, watch=watch):
                response = json.loads(line)
                assert not response["Canceled"], f"{watch} was canceled"
                for event in response["Events"]:
                    self.on_event(watch, event["kv"]["version"])

            self.watches.append(watch)
            self.spawn(watch, self.etcdctl(login, "watch", "-w", "json", "/app/counter"), on_response)
            # This lock is held for the whole run. etcdctl exits if it loses the lease.
            self.spawn(lock, self.etcdctl(login, "lock", f"--ttl={LEASE_S}", f"/app/held/{login}"),
                       lambda line, lock=lock: self.rounds.update([lock] * bool(line)))
        self.activities.append("etcdctl/lock")
        self.background.repeat(self.contend, 0.1)

    def contend(self):
        """Runs two commands under one lock. If both held it at once, the second mkdir would fail."""
        began = time.time()
        name = f"lock-{time.monotonic_ns()}"
        command = ["sh", "-c", 'mkdir "$0" && sleep 0.2 && rmdir "$0"', os.path.join(self.cluster.directory, name)]
        processes = [subprocess.Popen(self.etcdctl(login, "lock", f"--ttl={LEASE_S}", "/app/" + name, "--", *command),
                                      stderr=subprocess.PIPE, text=True) for login in ("password", "certificate")]
        try:
            # A contender that fails leaves its key behind, so the other one is not waited for.
            while None in (statuses := [process.poll() for process in processes]) and not any(statuses):
                assert time.time() < began + TIMEOUT_S, "etcdctl lock hangs"
                time.sleep(0.05)
        finally:
            for process in processes:
                process.kill()
            outputs = [process.communicate()[1] for process in processes]
        for status, output in zip(statuses, outputs):
            assert not REJECTED.search(output), f"etcdctl lock: {output}"
            if status:
                assert BROKEN.search(output.strip().rpartition("\n")[2]) and self.cluster.explains(began), \
                    f"etcdctl lock: {output}"
                self.broken_requests += 1
        self.rounds["etcdctl/lock"] += not any(statuses)

    def check_logs(self):
        """Fails if etcdctl recovered from a rejected token or certificate, which it only logs."""
        for name in [*self.watches, *self.rounds]:
            if name.startswith("etcdctl/") and name != "etcdctl/lock":
                with open(self.log_path(name), errors="replace") as log:
                    for line in log:
                        assert not REJECTED.search(line), f"{name}: {line}"
