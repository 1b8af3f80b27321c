"""Starts and stops the servers under test: metastore, etcd and a bare libh2o handler."""
import base64
import contextlib
import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

START_DEADLINE_S = 60


def free_port():
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


def pss_mb_of(pid):
    """Returns the PSS. Only root can read that of a sandboxed process, so others get the RSS."""
    try:
        with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as f:
            text = f.read()
    except PermissionError:
        with open(f"/proc/{pid}/status", encoding="ascii") as f:
            text = f.read()
    return int(re.search(r"^(?:Pss|VmRSS):\s+(\d+) kB", text, re.M).group(1)) / 1024


@contextlib.contextmanager
def running(servers):
    """Starts the servers that are not None, yields them, and stops them on exit."""
    active = [server for server in servers if server is not None]
    try:
        for server in active:
            server.start()
        yield active
    finally:
        for server in active:
            server.stop()


class Server:
    """One process under test, listening on self.port, with its data in self.dir."""

    name = ""

    def __init__(self, directory):
        self.dir = directory
        self.data = "data"
        self.port = free_port()
        self.process = None

    def command(self):
        raise NotImplementedError

    def data_dir(self):
        """Returns the data directory. Each benchmark part has its own, so that parts are independent."""
        return os.path.join(self.dir, self.name + "-" + self.data)

    def launch(self):
        with open(self.log_path(), "ab") as log:
            self.process = subprocess.Popen(self.command(), stdout=subprocess.DEVNULL,
                                            stderr=log, start_new_session=True)

    def start(self):
        self.launch()
        self.wait_served()

    def serves(self):
        raise NotImplementedError

    def wait_served(self):
        """Polls until the server responds to a request. Polling works for every kind of server."""
        deadline = time.monotonic() + START_DEADLINE_S
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                status, self.process = self.process.returncode, None
                self.fail(f"exited with status {status}")
            try:
                if self.serves():
                    return
            except OSError:
                pass
            time.sleep(0.001)
        self.fail("did not respond in time")

    def stop(self):
        if self.process is not None:
            self.process.send_signal(signal.SIGTERM)
            self.process.wait()
            self.process = None

    def send_sigkill(self):
        """Sends SIGKILL to all of the server's processes, without waiting for them."""
        os.killpg(self.process.pid, signal.SIGKILL)

    def kill(self):
        """Kills all of the server's processes and waits for them, so that the port is free."""
        watched = [os.pidfd_open(pid) for pid in self.pids()]
        self.send_sigkill()
        self.process.wait()
        self.process = None
        for fd in watched:
            select.select([fd], [], [])
            os.close(fd)

    def clean(self):
        """Kills the server if it is running."""
        if self.process is not None:
            self.kill()

    def fail(self, what):
        """Aborts the benchmark, and prints the last lines of the server's log."""
        with open(self.log_path(), encoding="utf-8", errors="replace") as f:
            sys.exit(f"bench: {self.name} {what}; last lines of its log:\n" + "".join(f.readlines()[-20:]))

    def log_path(self):
        return os.path.join(self.dir, self.name + ".log")

    def pids(self):
        """Returns the pids of the server and its children."""
        found = [self.process.pid]
        for pid in filter(str.isdigit, os.listdir("/proc")):
            try:
                with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as f:
                    parent = int(f.read().rsplit(")", 1)[1].split()[1])
            except OSError:
                continue
            if parent == self.process.pid:
                found.append(int(pid))
        return found

    def pss_mb(self):
        return sum(map(pss_mb_of, self.pids()))

    def request(self, method, path, body=None, headers=None):
        url = f"http://127.0.0.1:{self.port}{path}"
        return urllib.request.urlopen(
            urllib.request.Request(url, body, headers or {}, method=method), timeout=30)


class Metastore(Server):
    name = "metastore"
    put, get = "put", "get"

    def __init__(self, directory, binary, options=()):
        super().__init__(directory)
        self.binary = binary
        self.options = list(options)
        self.memory_dir = tempfile.mkdtemp(prefix="ms-bench-", dir="/dev/shm")

    def command(self):
        return [self.binary, "--port", str(self.port), "--log-level", "warn",
                "--data-dir", self.data_dir(), "--memory-dir", self.memory_dir, *self.options]

    def serves(self):
        try:
            with self.request("PUT", "/bench/ready", b"x") as response:
                return response.status == 204
        except urllib.error.HTTPError:
            return False

    def metric(self, name):
        with self.request("GET", "/metrics") as response:
            text = response.read().decode()
        return float(re.search(rf"^{name} (\S+)$", text, re.M).group(1))

    def worker(self, name):
        for pid in self.pids():
            with open(f"/proc/{pid}/comm", encoding="ascii") as f:
                if f.read().strip() == name:
                    return pid
        sys.exit(f"bench: no worker {name}")

    def lose_memory(self):
        """Deletes the memory engine's files, as a power failure would."""
        shutil.rmtree(self.memory_dir)
        os.mkdir(self.memory_dir, 0o700)

    def clean(self):
        super().clean()
        shutil.rmtree(self.memory_dir, ignore_errors=True)


class Etcd(Server):
    name = "etcd"
    put, get = "etcd-put", "etcd-get"

    def command(self):
        peer = free_port()
        return ["etcd", "--name", "bench", "--data-dir", self.data_dir(),
                "--log-level", "error", "--enable-v2=false",
                "--listen-client-urls", f"http://127.0.0.1:{self.port}",
                "--advertise-client-urls", f"http://127.0.0.1:{self.port}",
                "--listen-peer-urls", f"http://127.0.0.1:{peer}",
                "--initial-advertise-peer-urls", f"http://127.0.0.1:{peer}",
                "--initial-cluster", f"bench=http://127.0.0.1:{peer}"]

    def serves(self):
        body = json.dumps({"key": base64.b64encode(b"ready").decode(),
                           "value": base64.b64encode(b"x").decode()}).encode()
        try:
            with self.request("POST", "/v3/kv/put", body) as response:
                return response.status == 200
        except urllib.error.HTTPError:
            return False


class BareH2o(Server):
    name = "bare h2o"
    get = "get"

    def __init__(self, directory, binary):
        super().__init__(directory)
        self.binary = binary

    def command(self):
        return [self.binary, str(self.port)]

    def serves(self):
        with self.request("GET", "/bench/000000001") as response:
            return response.status == 200
