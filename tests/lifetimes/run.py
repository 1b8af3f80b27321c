#!/usr/bin/python3 -B
"""Runs real clients against three members while every lifetime is a few seconds.

Usage: run.py SECONDS PATRONI_PACKAGES [GO_CLIENT]

Run it with `make test-lifetimes`. tests/README.md says what no client may notice.
"""
import collections
import contextlib
import glob
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "ctl"))

from clients import Clients
from cluster import CERTIFICATE_S, HISTORY_S, IDLE_S, LEASE_S, PASSWORD, TOKEN_S, Cluster
from databases import Databases
from fixture import TIMEOUT_S, b64, until
from rotation import Pki

RENEWAL_S = 2.5  # a member loads files once they have been unchanged for up to two seconds
# After this time, everything that was not used or renewed has expired.
EXPIRY_S = max(2 * TOKEN_S, CERTIFICATE_S + 1, HISTORY_S, LEASE_S, IDLE_S)
# A run of this length also has Patroni replicas, and ends with a switchover and a failover.
LONG_RUN_S = 60


class Background:
    """Threads whose first failure ends the test."""

    def __init__(self):
        self.stopping, self.failure, self.loops = threading.Event(), None, []

    def start(self, function):
        def run():
            try:
                function()
            except Exception as error:
                if not self.stopping.is_set():
                    self.failure = self.failure or error

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def repeat(self, function, pause_s):
        def loop():
            while not self.stopping.wait(pause_s):
                function()

        self.loops.append(self.start(loop))

    def check(self):
        if self.failure:
            raise self.failure

    def stop(self):
        self.stopping.set()
        for thread in self.loops:
            thread.join()


class Run:
    def __init__(self, directory, stack, seconds, packages, go_client=None):
        self.seconds, self.background = int(seconds), Background()
        self.pki = Pki(os.path.join(directory, "pki"), CERTIFICATE_S)
        self.background.repeat(self.pki.renew, RENEWAL_S)
        try:
            self.cluster = Cluster(directory, self.pki, stack)
            self.members = self.cluster.members
            self.databases = Databases(self.cluster, os.path.abspath(packages),
                                       3 if self.seconds >= LONG_RUN_S else 1, stack)
            self.databases.begin()
            self.put("/app/counter")
            self.put("/app/quiet")
            self.clients = Clients(self.cluster, stack, self.background)
            self.clients.start_python()
            self.clients.start_etcdctl()
            if go_client:
                self.clients.start_go(go_client, EXPIRY_S)
            else:
                print("SKIP: the Go client needs golang-go and golang-etcd-server-dev")
        finally:
            stack.callback(self.background.stop)  # the threads must stop before what they use

    def put(self, key, **fields):
        return self.members[0].call("kv/put", key=b64(key), **fields)["header"]["revision"]

    def wait(self, condition, what):
        until(lambda: self.background.check() or condition(), what, 0.05)

    def wait_for_watches(self, key):
        """Changes a key, and waits until each of its watches has delivered the change."""
        self.put("/app/" + key)
        version = int(self.members[0].get("/app/" + key)["version"])
        for watch in self.clients.watches:
            if watch.endswith(key):
                self.wait(lambda: self.clients.versions.get(watch, 0) >= version, f"an event of {watch}")

    def check_clients(self):
        """Waits until every client has made progress."""
        before = self.clients.rounds.copy()
        for name in self.clients.activities:
            self.wait(lambda: self.clients.rounds[name] > before[name], name)
        self.wait_for_watches("counter")
        self.databases.check()

    def expect_handshakes(self, certificate, alert):
        for member in self.members:
            for port in member.port, member.peer_port:
                got = member.handshake(port, certificate)
                assert got == alert, f"{member.name}, port {port}, {certificate.path}: alert {got} instead of {alert}"

    def expect_reads(self, text, token=None, **fields):
        for member in self.members:
            response = member.request("/v3/kv/range", json.dumps({"key": b64("/app/counter"), **fields}), token)[1]
            assert text in response, f'{member.name} did not respond with "{text}": {response}'

    # ---- the steps ----

    def restart(self, member, number):
        with self.cluster.outage(member, is_graceful=number == signal.SIGTERM):
            status = member.stop(number)
            assert status == (0 if number == signal.SIGTERM else -number), f"{member.name} exited with {status}"
            member.start()

    def kill_worker(self, member, name):
        """Only the death of apid may break connections."""
        pid = member.worker(name)["pid"]
        with self.cluster.outage(member) if name == "apid" else contextlib.nullcontext():
            os.kill(pid, signal.SIGKILL)
            self.wait(lambda: (worker := member.worker(name))["state"] == "running" and worker["pid"] != pid,
                      f"a new {name}")
        self.cluster.wait_until_ready()

    def rotate_ca(self, _):
        removed = self.pki.rotate()
        self.cluster.reload()
        self.expect_handshakes(self.pki.issue("newest", self.pki.trusted[-1]), None)
        if removed:
            self.expect_handshakes(self.pki.issue("outdated", removed), "UNKNOWN_CA")

    def revoke(self, _):
        certificate = self.pki.issue("victim", self.pki.issuer)
        self.expect_handshakes(certificate, None)
        self.pki.revoke(certificate)
        self.cluster.reload()
        self.expect_handshakes(certificate, "CERTIFICATE_REVOKED")

    def let_expire(self, member):
        """Leaves the cluster alone, and shows that each lifetime ends for what is not used or renewed.

        The members have to notice the renewals of their own certificates without a reload.
        """
        token = member.call("auth/authenticate", name="app", password=PASSWORD)["token"]
        self.expect_reads("kvs", token)
        certificate = self.pki.issue("expiring", self.pki.permanent, CERTIFICATE_S)
        self.expect_handshakes(certificate, None)
        revision = self.put("/app/abandoned", lease=member.call("lease/grant", TTL=LEASE_S)["ID"])
        self.expect_reads("kvs", revision=revision)
        with member.connect() as idle:
            idle.request("GET", "/version")
            assert not idle.getresponse().will_close
            expiry = time.monotonic() + EXPIRY_S
            self.wait(lambda: time.monotonic() > expiry, "the lifetimes to end")
            idle.sock.settimeout(TIMEOUT_S)
            while idle.sock.recv(4096):
                pass
        self.expect_reads("invalid auth token", token)
        self.expect_handshakes(certificate, "CERTIFICATE_EXPIRED")
        self.wait(lambda: not member.get("/app/abandoned"), "an abandoned lease to expire")
        old = json.dumps({"key": b64("/app/counter"), "revision": revision})
        self.wait(lambda: all("has been compacted" in each.request("/v3/kv/range", old)[1] for each in self.members),
                  "old history to be compacted")

    def take_steps(self, rng):
        """Takes every step once in each round. The first round is always completed."""
        steps = [("graceful restart", self.restart, signal.SIGTERM), ("SIGKILL", self.restart, signal.SIGKILL),
                 *((f"kill {name}", self.kill_worker, name) for name in ("apid", "raftd", "storaged")),
                 *[("CA rotation step", self.rotate_ca)] * 3, ("revocation", self.revoke), ("expiry", self.let_expire)]
        began, taken = time.monotonic(), collections.Counter()
        while True:
            for name, step, *args in rng.sample(steps, len(steps)):
                if taken.total() >= len(steps) and time.monotonic() >= began + self.seconds:
                    return taken
                member = rng.choice(self.members)
                print(f"{time.strftime('%T', time.gmtime())} {name}, {member.name} ({member.address})", flush=True)
                step(member, *args)
                self.check_clients()
                taken[name] += 1

    def run(self, rng):
        self.wait(lambda: len(self.clients.versions) == len(self.clients.watches) and all(
            self.clients.rounds[f"etcdctl/{login}/holder"] for login in ("password", "certificate")), "the clients")
        self.check_clients()
        taken = self.take_steps(rng)
        self.wait_for_watches("quiet")
        held = self.members[0].call("kv/range", key=b64("/app/held/"), range_end=b64("/app/held0"))
        assert held.get("count") == "2", f"etcdctl lost a lock: {held}"
        if "go/password/requests" in self.clients.activities:
            self.wait(lambda: self.clients.rounds["go/sleeper"] > 1, "the client that slept")
        self.clients.check_logs()
        self.cluster.check_logs()
        if self.seconds >= LONG_RUN_S:
            self.databases.switch_and_fail_over()
        self.background.check()
        print("steps:", dict(taken), "\nrounds:", dict(self.clients.rounds), "\nevents:", dict(self.clients.events))
        print(f"no client noticed {taken.total()} steps; {self.clients.broken_requests} requests lost their member")


def main():
    seed = int(os.environ.get("MS_SEED") or random.getrandbits(32))
    print(f"MS_SEED={seed}", flush=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    for name in [name for name in os.environ if name.startswith("ETCDCTL_") or name.lower().endswith("_proxy")]:
        del os.environ[name]
    directory = tempfile.mkdtemp(prefix="lifetimes-")
    os.chmod(directory, 0o711)  # Patroni may run as another user
    try:
        with contextlib.ExitStack() as stack:
            Run(directory, stack, *sys.argv[1:]).run(random.Random(seed))
    except BaseException:
        subprocess.run(["tail", "-n", "10", *sorted(glob.glob(directory + "/*.log"))], check=False)
        print(f"FAIL with MS_SEED={seed}; the logs are in {directory}", flush=True)
        raise
    finally:
        for path in glob.glob(directory + "/*/"):
            shutil.rmtree(path, ignore_errors=True)  # PostgreSQL may still be deleting its own files
    shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
