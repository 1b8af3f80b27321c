"""A set of nodes with --auto-membership, which a test starts, kills and wipes as Kubernetes would."""
import contextlib
import http.client
import itertools
import json
import os
import shutil
import socket
import subprocess
import threading

from fixture import LIVENESS_DEADLINE, NODE, TIMEOUT_S, Case, Process, b64, free_ports, until

NODES_MAX = 6


class Writer(threading.Thread):
    """Writes new keys through all nodes in turn, and remembers the acknowledged ones."""

    def __init__(self, case):
        super().__init__(daemon=True)
        self.case, self.acknowledged, self.stopping = case, set(), threading.Event()

    def run(self):
        for number in itertools.count():
            if self.stopping.wait(0.005):
                return
            if self.case.request(number % NODES_MAX, "PUT", f"/load/{number}", "x", timeout=2)[0] // 100 == 2:
                self.acknowledged.add(f"/load/{number}")

    def stop(self):
        self.stopping.set()
        self.join()


class AutoCase(Case):
    def setUp(self):
        super().setUp()
        ports = sorted(free_ports(2 * NODES_MAX), key=str)  # Node 0 has the first URL, so it bootstraps.
        self.port = ports[NODES_MAX:]
        self.peer = [f"http://127.0.0.1:{port}" for port in ports[:NODES_MAX]]
        self.nodes, self.headers, self.options, self.wrapper = {}, {}, [], []
        self.credentials = ["--cluster-key-file=cluster.key"]
        with open(os.open(f"{self.dir}/cluster.key", os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write(os.urandom(32).hex())
        self.addCleanup(lambda: self.crash(*self.nodes))

    def listing(self, size):
        numbers = range(size) if isinstance(size, int) else size
        return "--initial-cluster=" + ",".join(f"db-{number}={self.peer[number]}" for number in numbers)

    def start(self, size, *numbers, options=()):
        """Starts nodes with a list of `size` nodes. Without numbers, starts all listed nodes that are not running."""
        for number in numbers or [number for number in range(size) if number not in self.nodes]:
            self.launch(number, *self.wrapper, NODE, "--auto-membership", f"--name=db-{number}",
                        f"--node-dir=db-{number}", f"--advertise-peer-urls={self.peer[number]}", self.listing(size),
                        f"--port={self.port[number]}", f"--memory-dir={self.dir}", "--memory-limit=256M",
                        "--heartbeat-interval=50", "--election-timeout=500", f"--liveness-deadline={LIVENESS_DEADLINE}",
                        *self.credentials, *self.options, *options)

    def launch(self, number, *command):
        with open(f"{self.dir}/db-{number}.log", "w") as log:
            self.nodes[number] = Process(command, stdout=subprocess.PIPE, stderr=log, env=self.env, cwd=self.dir)

    def crash(self, *numbers):
        for number in numbers:
            self.nodes[number].kill()
        for number in numbers:
            with self.nodes.pop(number) as node:
                self.kill(node)

    def stop(self, *numbers):
        for number in numbers:
            self.assertEqual(self.nodes[number].stop(), 0, self.log(number))
        self.crash(*numbers)

    def wipe(self, *numbers):
        self.crash(*(number for number in numbers if number in self.nodes))
        for number in numbers:
            shutil.rmtree(f"{self.dir}/db-{number}")

    def resize(self, size, status=0, timeout="30s"):
        self.execute(*self.wrapper, NODE, "--resize-cluster", self.listing(size), f"--request-timeout={timeout}",
                     "--heartbeat-interval=50", *self.credentials, status=status)

    def log(self, number):
        with open(f"{self.dir}/db-{number}.log") as log:
            return log.read()

    def eventually(self, condition):
        try:
            until(condition)
        except AssertionError as error:
            raise AssertionError("".join(f"\n--- db-{n}\n{self.log(n)[-3000:]}" for n in self.nodes)) from error

    def wait_for_log(self, number, text):
        self.eventually(lambda: text in self.log(number))

    def request(self, number, method, path, body=None, timeout=TIMEOUT_S):
        """Returns the status and the body of the response. The status is 0 if there is no response."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port[number], timeout=timeout)) as to:
            try:
                to.request(method, path, body, self.headers)
                response = to.getresponse()
                return response.status, response.read()
            except (OSError, http.client.HTTPException):
                return 0, b""

    def call(self, number, path, **request):
        status, body = self.request(number, "POST", "/v3/" + path, json.dumps(request))
        return json.loads(body) if status == 200 else None

    def members(self, number=0):
        """Returns the members by peer URL, as one node knows them."""
        response = self.call(number, "cluster/member/list") or {}
        return {member["peerURLs"][0]: member for member in response.get("members", [])}

    def settle(self, size):
        """Waits until exactly these nodes are voters and are ready. Returns their member ids."""
        numbers = range(size) if isinstance(size, int) else size
        expected = {self.peer[number]: f"db-{number}" for number in numbers}
        members = {}

        def is_settled(number):
            members[number] = self.members(number)
            return (self.request(number, "GET", "/readyz")[0] == 200
                    and {url: not m.get("isLearner") and m.get("name") for url, m in members[number].items()} == expected)

        self.eventually(lambda: all(map(is_settled, numbers)) and all(m == members[numbers[0]] for m in members.values()))
        return [members[numbers[0]][self.peer[number]]["ID"] for number in numbers]

    def assert_waits(self, number, reason):
        """Checks that a node explains its wait, keeps running, and turns clients away."""
        self.wait_for_log(number, reason)
        self.assertIsNone(self.nodes[number].poll())
        with socket.create_connection(("127.0.0.1", self.port[number]), TIMEOUT_S) as client:
            self.assertEqual(client.recv(1), b"")

    def enable_authentication(self):
        self.eventually(lambda: self.call(0, "auth/user/add", name="root", password="secret"))
        self.assertTrue(self.call(0, "auth/user/grant", user="root", role="root") and self.call(0, "auth/enable"))
        self.headers = {"Authorization": "Basic " + b64("root:secret")}

    def start_writer(self):
        self.writer = Writer(self)
        self.writer.start()
        self.addCleanup(self.writer.stop)
        self.eventually(lambda: self.writer.acknowledged)

    def assert_nothing_lost(self):
        """Checks that writes succeed again, and that each ready node has every acknowledged write."""
        count = len(self.writer.acknowledged)
        self.eventually(lambda: len(self.writer.acknowledged) > count or not self.writer.is_alive())
        self.writer.stop()
        for number in (number for number in self.nodes if self.peer[number] in self.members(number)):
            found = []
            self.eventually(lambda: found.append(
                self.call(number, "kv/range", key=b64("/load/"), range_end=b64("/load0"), keys_only=True)) or found[-1])
            self.assertLessEqual(set(map(b64, self.writer.acknowledged)), {pair["key"] for pair in found[-1]["kvs"]})


class DeclaredCase(AutoCase):
    """Each node reads --initial-cluster from its own file, which is written when the node starts."""

    def setUp(self):
        super().setUp()
        self.credentials = []  # With the short heartbeat interval, TLS handshakes time out on a busy machine.
        self.largest = 0  # As in the chart, the second line has the nodes of earlier, larger sizes.

    def declare(self, size, *numbers):
        """Replaces the files of some nodes."""
        self.largest = max(self.largest, size)
        lines = [self.listing(part).partition("=")[2] for part in (size, range(size, self.largest))]
        for number in numbers:
            with open(f"{self.dir}/list", "w") as file:
                file.write("\n".join(lines) + "\n")
            os.rename(f"{self.dir}/list", f"{self.dir}/db-{number}.list")

    def start(self, size, *numbers, options=()):
        for number in numbers or [number for number in range(size) if number not in self.nodes]:
            self.declare(size, number)
            super().start(size, number, options=[f"--initial-cluster={self.dir}/db-{number}.list", *options])

    def create(self, size):
        self.start(size)
        ids = self.settle(size)
        self.start_writer()
        return ids

    def terminate(self, *numbers):
        """Sends SIGTERM, without waiting for the nodes to exit."""
        for number in numbers:
            self.nodes[number].terminate()
        for number in numbers:
            self.wait_for_log(number, "waiting until the quorum does not need")

    def reap(self, *numbers):
        """Waits until the nodes have exited by themselves."""
        self.eventually(lambda: all(self.nodes[number].poll() == 0 for number in numbers))
        self.crash(*numbers)

    def wait_for_writes(self):
        count = len(self.writer.acknowledged)
        self.eventually(lambda: len(self.writer.acknowledged) > count + 100)
