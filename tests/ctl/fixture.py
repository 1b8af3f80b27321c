"""What the tests of metastorectl share: servers on free ports, and the program with its exit status checked."""
import contextlib
import json
import os
import pty
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest

CTL, NODE = os.environ["MS_CTL"], os.environ["MS_BINARY"]
PATIENCE_S = 60
FAILED, USAGE, NOT_FOUND, CONDITION, UNAVAILABLE, UNKNOWN, COMPACTED, LOST = range(1, 9)
NOBODY = "http://127.0.0.1:1"

needs_etcd = unittest.skipUnless(shutil.which("etcd") and shutil.which("etcdctl"), "etcd is not installed")


def until(holds):
    """For what sends no event."""
    deadline = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.01)


def free_ports(count):
    program = os.path.join(os.path.dirname(__file__), "..", "conformance", "free_ports.py")
    return [int(port) for port in subprocess.check_output([program, str(count)]).split()]


def as_export(pairs):
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in pairs)


class Process(subprocess.Popen):
    def line(self):
        """The next line that it prints; "" when all who could print have ended."""
        assert select.select([self.stdout], [], [], PATIENCE_S)[0], f"{self.args} says nothing"
        return self.stdout.readline().decode().strip()

    def status(self):
        return self.wait(PATIENCE_S)

    def stop(self):
        self.terminate()
        return self.status()


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("METASTORE_")}
        self.env.update(METASTORE_ENDPOINTS=NOBODY, METASTORE_TIMEOUT="30", TERM="xterm", NO_COLOR="")

    def spawn(self, *words, **env):
        log = self.enterContext(tempfile.TemporaryFile())
        process = self.enterContext(Process(words, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            stderr=log, env=self.env | env, cwd=self.dir))
        self.addCleanup(process.kill)
        return process

    def start_server(self, *words):
        """Returns when it tells the service manager that it is ready."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(tempfile.mkdtemp(dir=self.dir) + "/notify")
            manager.settimeout(PATIENCE_S)
            server = self.spawn(*words, NOTIFY_SOCKET=manager.getsockname())
            while b"READY=1" not in manager.recv(4096):
                pass
        self.addCleanup(self.kill, server)
        return server

    def kill(self, server):
        """Its workers share its output, so this returns when all are gone."""
        server.kill()
        server.stdout.read()

    def start_cluster(self, size, *options):
        """From now on the commands go there."""
        ports, folder = free_ports(2 * size), tempfile.mkdtemp(dir=self.dir)
        peers = ",".join(f"http://127.0.0.1:{port}" for port in ports[size:])
        nodes = []
        for number, port in enumerate(ports[:size], 1):
            node = self.start_server(NODE, f"--id={number}", f"--port={port}", f"--cluster={peers}",
                                     f"--data-dir={folder}", f"--memory-dir={folder}", "--memory-limit=512M",
                                     "--heartbeat-interval=20", "--election-timeout=200", *options)
            node.url, node.socket = f"127.0.0.1:{port}", f"{folder}/{number}/admin.sock"
            nodes.append(node)
        self.env["METASTORE_ENDPOINTS"] = ",".join(node.url for node in nodes)
        return nodes

    def start_etcd(self):
        url, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        self.start_server("etcd", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                          f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", "--bcrypt-cost=4",
                          f"--initial-cluster=default={peer}", "--heartbeat-interval=10", "--election-timeout=100")
        return url

    def freeze(self, node):
        """It accepts connections, and answers nothing."""
        workers = self.json("-S", node.socket, "status")[0]["workers"]
        node.send_signal(signal.SIGSTOP)
        os.kill(next(worker["pid"] for worker in workers if worker["name"] == "apid"), signal.SIGSTOP)

    def execute(self, *words, status=0, stdin="", **env):
        """What it prints, bytes that are no UTF-8 as in file names. self.said is its standard error."""
        done = subprocess.run(words, input=os.fsencode(stdin), capture_output=True, env=self.env | env,
                              cwd=self.dir, timeout=PATIENCE_S)
        self.said = os.fsdecode(done.stderr)
        self.assertEqual(done.returncode, status, f"{str(words)[:200]}: {self.said}")
        return os.fsdecode(done.stdout)

    def ctl(self, *words, **options):
        return self.execute(CTL, *words, **options)

    def raw(self, *words, **options):
        return self.ctl("-oraw", *words, **options).strip()

    def json(self, *words, **options):
        return [json.loads(line) for line in self.ctl("--json", *words, **options).split("\n")[:-1]]

    def content(self, *words):
        """The store without its revisions."""
        return [{name: value for name, value in key.items() if not name.endswith(("revision", "version"))}
                for key in self.json("export", *words)]

    def on_terminal(self, *words, **env):
        ours, theirs = pty.openpty()
        shown = b""
        with subprocess.Popen((CTL, *words), stdout=theirs, stderr=theirs, env=self.env | env):
            os.close(theirs)
            with open(ours, "rb", 0) as terminal, contextlib.suppress(OSError):  # that is how a terminal ends
                while piece := terminal.read(65536):
                    shown += piece
        return shown.decode()


class NodeCase(Case):
    def setUp(self):
        super().setUp()
        self.node, = self.start_cluster(1)

    def compact(self, revision):
        self.execute("curl", "-fsS", "--noproxy", "*", f"{self.node.url}/v3/kv/compaction",
                     "-d", json.dumps({"revision": revision}))
