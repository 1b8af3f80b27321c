"""Starts and stops the servers under test: metastore, etcd, their clusters, and a bare libh2o handler."""
import base64
import contextlib
import ctypes
import json
import os
import re
import runpy
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

START_DEADLINE_S = 60
NODES = 3
TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
free_ports = runpy.run_path(os.path.join(TOP, "tests/conformance/free_ports.py"))["free_ports"]

# The etcd to compare with, or None. `make bench` downloads the default.
ETCD = shutil.which(os.environ.get("ETCD") or os.path.join(TOP, "build/etcd-reference/etcd"))


def etcd_version():
    """Returns the version of ETCD, or None if there is no etcd."""
    return subprocess.check_output([ETCD, "--version"], text=True).split()[2] if ETCD else None


def cpu_ns_of(pid):
    """Returns the processor time of all threads of a process, including those that have ended."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"cannot read the processor time of process {pid}: {os.strerror(error)}")
    return time.clock_gettime_ns(clock.value)


def free_port():
    return free_ports(1)[0]


def pss_mb_of(pid):
    """Returns the PSS. Only root can read that of a sandboxed process, so others get the RSS."""
    try:
        with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as f:
            text = f.read()
    except PermissionError:
        with open(f"/proc/{pid}/status", encoding="ascii") as f:
            text = f.read()
    return int(re.search(r"^(?:Pss|VmRSS):\s+(\d+) kB", text, re.M).group(1)) / 1024


def written_bytes_of(directory):
    """Returns the bytes that the disk of a directory has received, or 0 if it is not on a block device."""
    device = os.stat(directory).st_dev
    try:
        with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat", encoding="ascii") as f:
            return int(f.read().split()[6]) * 512
    except FileNotFoundError:
        return 0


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
        self.launcher = []  # a command that replaces itself with the server
        self.tls = None  # the ssl.SSLContext for requests, if clients and peers use TLS

    def url(self, port):
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{port}"

    def command(self):
        raise NotImplementedError

    def data_dir(self):
        """Returns the data directory. Each benchmark part has its own, so that parts are independent."""
        return os.path.join(self.dir, self.name + "-" + self.data)

    def launch(self):
        with open(self.log_path(), "ab") as log:
            self.process = subprocess.Popen(self.launcher + self.command(), stdout=subprocess.DEVNULL,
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
        """Returns the pids of the server and of all its descendants."""
        children = {}
        for pid in filter(str.isdigit, os.listdir("/proc")):
            try:
                with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as f:
                    parent = int(f.read().rsplit(")", 1)[1].split()[1])
            except OSError:
                continue
            children.setdefault(parent, []).append(int(pid))
        found = [self.process.pid]
        for pid in found:
            found += children.get(pid, [])
        return found

    def leader(self):
        """Returns the server itself, so that it can be used in place of a Cluster."""
        return self

    def metric(self, name):
        with self.request("GET", "/metrics") as response:
            text = response.read().decode()
        return float(re.search(rf"^{name} (\S+)$", text, re.M).group(1))

    def pss_mb(self):
        return sum(map(pss_mb_of, self.pids()))

    def request(self, method, path, body=None, headers=None):
        return urllib.request.urlopen(
            urllib.request.Request(self.url(self.port) + path, body, headers or {}, method=method),
            timeout=30, context=self.tls)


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
            with self.request("PUT", "/probe/ready", b"x") as response:
                return response.status == 204
        except urllib.error.HTTPError:
            return False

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

    def __init__(self, directory, options=()):
        super().__init__(directory)
        self.options = list(options)
        self.node_id, self.peer_ports = 1, [free_port()]

    def command(self):
        """Uses etcd's defaults, except that the quota is the largest that etcd recommends."""
        client = self.url(self.port)
        peers = [self.url(port) for port in self.peer_ports]
        peer = peers[self.node_id - 1]
        return [ETCD or "etcd", "--name", f"n{self.node_id}", "--data-dir", self.data_dir(),
                "--logger", "zap", "--log-level", "error", "--quota-backend-bytes", str(8 << 30),
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", ",".join(f"n{i + 1}={url}" for i, url in enumerate(peers)),
                *self.options]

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


class MetastoreNode(Metastore):
    """One member of a metastore cluster. All members share the list peer_ports."""

    def __init__(self, directory, binary, node_id, peer_ports, options=()):
        super().__init__(directory, binary, options)
        self.node_id, self.peer_ports = node_id, peer_ports

    def command(self):
        urls = ",".join(map(self.url, self.peer_ports))
        return super().command() + ["--id", str(self.node_id), "--cluster", urls]

    def log_path(self):
        return os.path.join(self.dir, f"{self.name}-{self.node_id}.log")

    def status(self):
        ctl = os.path.join(os.path.dirname(self.binary), "metastorectl")
        socket_path = os.path.join(self.data_dir(), str(self.node_id), "admin.sock")
        out = subprocess.run([ctl, "-S", socket_path, "--json", "status"], capture_output=True,
                             text=True, check=True).stdout
        return json.loads(out)["node"]

    def is_leader(self):
        return self.status()["state"] == "leader"


class EtcdNode(Etcd):
    """One member of an etcd cluster."""

    def __init__(self, directory, node_id, peer_ports):
        super().__init__(directory)
        self.node_id, self.peer_ports = node_id, peer_ports

    def data_dir(self):
        return super().data_dir() + f"-{self.node_id}"

    def log_path(self):
        return os.path.join(self.dir, f"{self.name}-{self.node_id}.log")

    def is_leader(self):
        with self.request("POST", "/v3/maintenance/status", b"{}") as response:
            status = json.load(response)
        return status["leader"] == status["header"]["member_id"]


class Cluster:
    """A cluster of metastore or etcd nodes that are started and stopped together."""

    def __init__(self, name, make_node):
        peer_ports = [free_port() for _ in range(NODES)]
        self.name = name
        self.nodes = [make_node(i + 1, peer_ports) for i in range(NODES)]
        self.peer_ports = peer_ports
        for node in self.nodes:
            node.name = name

    def pids(self):
        return [pid for node in self.nodes for pid in node.pids()]

    def start(self, data="data"):
        for node in self.nodes:
            node.data = data
            node.launch()
        for node in self.nodes:
            node.wait_served()

    def leader(self):
        """Returns the leader. Polls, because that works for both metastore and etcd."""
        deadline = time.monotonic() + START_DEADLINE_S
        while time.monotonic() < deadline:
            for node in self.nodes:
                try:
                    if node.process is not None and node.is_leader():
                        return node
                except (OSError, subprocess.CalledProcessError, urllib.error.URLError):
                    pass
            time.sleep(0.01)
        sys.exit(f"bench: no leader among the nodes of {self.name}")

    def stop(self):
        for node in self.nodes:
            node.stop()

    def clean(self):
        for node in self.nodes:
            node.clean()
