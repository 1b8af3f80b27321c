"""Fixtures for the metastorectl tests: start servers, run commands and check their exit status."""
import base64
import contextlib
import ctypes
import fcntl
import http.client
import json
import os
import pty
import re
import runpy
import select
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
import unittest

CTL, NODE = os.environ["MS_CTL"], os.environ["MS_BINARY"]
TIMEOUT_S = 240 if os.environ.get("SAN") else 60  # a sanitizer slows every program down several times
LIVENESS_DEADLINE = "20s"  # a busy machine or a sanitizer slows the workers down
FAILED, USAGE, NOT_FOUND, CONDITION, UNAVAILABLE, UNKNOWN, COMPACTED, LOST = range(1, 9)
# Options that together cover both engines and both log stores.
STORAGES = [[]] + [["--storage=rocksdb", "--raft-log=rocksdb"]] * (os.environ.get("ROCKSDB") != "0")
DEAD_URL = "http://127.0.0.1:1"

# A shell's background job ignores SIGINT. Its children would inherit that, and miss a signal that arrives early.
signal.signal(signal.SIGINT, signal.default_int_handler)

free_ports = runpy.run_path(os.path.join(os.path.dirname(__file__), "../conformance/free_ports.py"))["free_ports"]
needs_etcd = unittest.skipUnless(shutil.which("etcd") and shutil.which("etcdctl"), "etcd is not installed")


def until(condition, what="a condition", pause_s=0.01):
    """Polls until the condition is true, and returns its value. Use it only when there is no event to wait for."""
    began = time.monotonic()
    while not (result := condition()):
        waited_s = time.monotonic() - began
        assert waited_s < TIMEOUT_S, f"timed out waiting for {what}"
        time.sleep(max(pause_s, min(waited_s / 4, 0.1)))  # back off, because many conditions start a process
    return result


def suspend(pid):
    """Sends SIGSTOP, and waits until every thread has stopped.

    The kernel stops the other threads only after one thread has been scheduled and has taken the signal.
    """
    def is_running(thread):
        try:
            with open(f"/proc/{pid}/task/{thread}/stat") as file:
                return file.read().rpartition(")")[2].split()[0] not in "TZX"
        except (FileNotFoundError, ProcessLookupError):
            return False

    os.kill(pid, signal.SIGSTOP)
    until(lambda: not any(map(is_running, os.listdir(f"/proc/{pid}/task"))))


def isolate():
    """Gives this process its own mounts and its own loopback network, or skips the tests."""
    new_mounts, new_network, set_interface_flags, up = 0x20000, 0x40000000, 0x8914, 1
    if ctypes.CDLL(None).unshare(new_mounts | new_network) != 0:
        raise unittest.SkipTest("needs root and namespaces")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, set_interface_flags, struct.pack("16sH22x", b"lo", up))


def b64(text):
    return base64.b64encode(os.fsencode(text)).decode()


def as_export(pairs):
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in pairs)


def requires_strace(test):
    can_trace = shutil.which("strace") and subprocess.run(["strace", "true"], capture_output=True).returncode == 0
    return unittest.skipUnless(can_trace, "strace is not installed, or may not trace")(test)


class Process(subprocess.Popen):
    children = ()  # a pidfd for each child that the process had when it was killed

    def send_signal(self, number):
        if number == signal.SIGKILL and self.poll() is None and not self.children:
            self.children = []
            with open(f"/proc/{self.pid}/task/{self.pid}/children") as file:
                for pid in file.read().split():
                    with contextlib.suppress(OSError):  # it has just exited
                        self.children.append(open(os.pidfd_open(int(pid)), "rb", 0))
        super().send_signal(number)

    def line(self):
        """Returns the next line of output, or "" when all processes have closed the output."""
        assert select.select([self.stdout], [], [], TIMEOUT_S)[0], f"{self.args} printed no output in time"
        return self.stdout.readline().decode().strip()

    def status(self):
        return self.wait(TIMEOUT_S)

    def stop(self):
        self.terminate()
        return self.status()


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("METASTORE_")}
        self.env.update(METASTORE_ENDPOINTS=DEAD_URL, METASTORE_TIMEOUT="30", TERM="xterm", NO_COLOR="")

    def spawn(self, *args, **env):
        log = self.enterContext(tempfile.TemporaryFile())
        process = self.enterContext(Process(args, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            stderr=log, env=self.env | env, cwd=self.dir))
        self.addCleanup(process.kill)
        process.log = log
        return process

    def start_server(self, *args):
        """Starts a server, and waits for its sd_notify readiness message. Fails with its log if none comes."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(tempfile.mkdtemp(dir=self.dir) + "/notify")
            server = self.spawn(*args, NOTIFY_SOCKET=manager.getsockname())
            with open(os.pidfd_open(server.pid), "rb", 0) as exited:
                while manager in select.select([manager, exited], [], [], TIMEOUT_S)[0]:
                    message = manager.recv(4096)  # Under etcd's command line, READY=1 would need a quorum.
                    if b"READY=1" in message or b"STATUS=waiting for the cluster" in message:
                        break
                else:
                    log = os.pread(server.log.fileno(), 1 << 24, 0).decode(errors="replace")
                    self.fail(f"{args} is not ready (exit status: {server.poll()}):\n{log[-8000:]}")
        self.addCleanup(self.kill, server)
        return server

    def kill(self, server):
        """Kills a server, and waits until it and its workers have exited and so released its ports and locks."""
        server.kill()
        server.status()
        if not server.stdout.closed:
            server.stdout.read()
        while server.children:
            with server.children.pop() as child:
                poller = select.poll()
                poller.register(child)
                assert poller.poll(TIMEOUT_S * 1000), "a worker outlived its supervisor"

    def node_command(self, *options):
        """Returns the command line of a node that is small, elects quickly, and tolerates a busy machine."""
        return (NODE, f"--memory-dir={self.dir}", "--memory-limit=512M", "--heartbeat-interval=20",
                "--election-timeout=500", f"--liveness-deadline={LIVENESS_DEADLINE}", "--api-workers=1", *options)

    def start_node(self, port, directory, *options):
        """Starts a node whose admin socket will be in `directory`."""
        node = self.start_server(*self.node_command(f"--port={port}", *options))
        node.url, node.socket = f"127.0.0.1:{port}", f"{directory}/admin.sock"
        return node

    def restart(self, node, *options):
        """Kills a node unless it has exited, and starts it again. Options override the earlier ones."""
        self.kill(node)
        again = self.start_server(*node.args, *options)
        again.url, again.socket = node.url, node.socket
        return again

    def start_cluster(self, size, *options, each=None):
        """Starts a cluster, and makes it the default endpoint of later commands.

        `each` is a list with additional options for each node.
        """
        ports, directory = free_ports(2 * size), tempfile.mkdtemp(dir=self.dir)
        peers = ",".join(f"http://127.0.0.1:{port}" for port in ports[size:])
        nodes = [self.start_node(port, f"{directory}/{number}", f"--id={number}", f"--cluster={peers}",
                                 f"--data-dir={directory}", f"--memory-dir={directory}", *options,
                                 *(each[number - 1] if each else [])) for number, port in enumerate(ports[:size], 1)]
        self.env["METASTORE_ENDPOINTS"] = ",".join(node.url for node in nodes)
        return nodes

    def local_status(self, node):
        """Returns the status of a node, which is a process, its directory or the path of its admin socket."""
        path = os.path.join(self.dir, getattr(node, "socket", node))
        with socket.socket(socket.AF_UNIX) as admin, admin.makefile("rb") as response:
            admin.settimeout(TIMEOUT_S)
            admin.connect(f"{path}/admin.sock" if os.path.isdir(path) else path)
            admin.sendall(b"status --json\n")
            return json.loads(response.readline())

    def worker(self, node, name):
        """Waits until a worker of the node is running, and returns its pid."""
        return until(lambda: next((worker["pid"] for worker in self.local_status(node)["workers"]
                                   if worker["name"] == name and worker["state"] == "running"), None), name)

    def wait_for_cluster_version(self, version, *admin_sockets):
        """Waits until the node at each admin socket reports a cluster version of at least `version`."""
        until(lambda: all(self.local_status(path)["node"]["cluster_version"] >= version for path in admin_sockets))

    def start_etcd(self, *options, scheme="http"):
        """Starts self.etcd, and returns its URL."""
        url, peer = (f"{scheme}://127.0.0.1:{port}" for scheme, port in zip([scheme, "http"], free_ports(2)))
        self.etcd = self.start_server(
            "etcd", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
            f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", "--bcrypt-cost=4",
            f"--initial-cluster=default={peer}", "--heartbeat-interval=10", "--election-timeout=100", *options)
        self.etcd.url, self.etcd.socket = url.partition("://")[2], None
        return url

    def freeze(self, node):
        """Suspends a node, so that it accepts connections but never responds."""
        apid = self.worker(node, "apid")
        suspend(node.pid)
        suspend(apid)

    def execute(self, *args, status=0, stdin="", **env):
        """Runs a command and returns its standard output. Stores its standard error in self.stderr.

        Bytes that are not valid UTF-8 are decoded as by os.fsdecode().
        """
        done = subprocess.run(args, input=os.fsencode(stdin), capture_output=True, env=self.env | env,
                              cwd=self.dir, timeout=TIMEOUT_S)
        self.stderr = os.fsdecode(done.stderr)
        self.assertEqual(done.returncode, status, f"{str(args)[:200]}: {self.stderr}")
        return os.fsdecode(done.stdout)

    def ctl(self, *args, **options):
        return self.execute(CTL, *args, **options)

    def raw(self, *args, **options):
        return self.ctl("-oraw", *args, **options).strip()

    def json(self, *args, **options):
        return [json.loads(line) for line in self.ctl("--json", *args, **options).split("\n")[:-1]]

    def content(self, *args):
        """Returns the exported keys without their revisions and versions, and without the size of the export."""
        return [{name: value for name, value in key.items() if not name.endswith(("revision", "version", "_keys"))}
                for key in self.json("export", *args) if key != {"export_keys": 0}]

    def on_terminal(self, *args, **env):
        ours, theirs = pty.openpty()
        shown = b""
        with subprocess.Popen((CTL, *args), stdout=theirs, stderr=theirs, env=self.env | env):
            os.close(theirs)
            # Reading a pseudoterminal fails with EIO after the other side is closed.
            with open(ours, "rb", 0) as terminal, contextlib.suppress(OSError):
                while chunk := terminal.read(65536):
                    shown += chunk
        return shown.decode()


class NodeCase(Case):
    def setUp(self):
        super().setUp()
        self.node, = self.start_cluster(1)

    def compact(self, revision):
        self.execute("curl", "-fsS", "--noproxy", "*", f"{self.node.url}/v3/kv/compaction",
                     "-d", json.dumps({"revision": revision}))


class ApiCase(Case):
    def connect(self):
        connection = http.client.HTTPConnection(self.node.url, timeout=TIMEOUT_S)
        self.addCleanup(connection.close)
        return connection

    def open(self, method, path, body=None, user=None, status=None, **headers):
        connection = self.connect()
        connection.request(method, path, body, headers | ({"Authorization": "Basic " + b64(user)} if user else {}))
        response = connection.getresponse()
        self.assertEqual(response.status if status else response.status // 100, status or 2, path)
        response.connection = connection
        return response

    def send(self, *args, **options):
        response = self.open(*args, **options)
        with contextlib.closing(response.connection):
            return response.read()

    def call(self, path, login=None, status=None, **fields):
        return json.loads(self.send("POST", "/v3/" + path, json.dumps(fields), login, status))

    def metric(self, name):
        return int(re.search(rf"^{name} (\d+)$", self.send("GET", "/metrics").decode(), re.M)[1])

    def admin(self, *args, **options):
        return self.ctl("-S", self.node.socket, *args, **options)

    def status(self):
        return self.local_status(self.node)

    def wait_until_users_are_supported(self):
        self.wait_for_cluster_version(2, self.node.socket)

    def enable(self):
        self.wait_until_users_are_supported()
        self.call("auth/user/add", name="root", password="root-secret")
        self.call("auth/user/grant", user="root", role="root")
        self.call("auth/enable")
