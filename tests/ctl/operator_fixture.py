"""The machines and clusters of the random operator, and the load that checks them."""
import base64
import contextlib
import http.client
import json
import os
import random
import shutil
import socket
import threading
import time

from fixture import NODE, TIMEOUT_S, b64, until
from operator_model import Key, keys_of, require

ETCD = os.path.join(os.path.dirname(NODE), "compat", "etcd")
WITH_ROCKSDB = os.environ.get("ROCKSDB") != "0"
ELECTION_TIMEOUT_MS = 300
POSITION_MAX = 64
WRITERS = 2
WRITE_PAUSE_S = 0.02
READ_PAUSE_S = 0.2


def quorum(voters):
    return len(voters) // 2 + 1


def hold_port(case):
    """Returns a port that a node can bind, and that no other test takes while the node is down."""
    holder = case.enterContext(socket.socket())
    holder.bind(("127.0.0.1", 0))
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return holder.getsockname()[1]


class Machine:
    """A data directory and the command that runs a node on it.

    `style` is "id" for --id and --cluster, "name" for --name and --initial-cluster, or "etcd" for etcd's flags.
    """

    def __init__(self, case, name, style, peer_url=None):
        self.case, self.name, self.style = case, name, style
        self.url = f"http://127.0.0.1:{hold_port(case)}"
        self.peer_url = peer_url or f"http://127.0.0.1:{hold_port(case)}"
        self.home = f"{case.dir}/{name}"
        self.dir = f"{self.home}/data"
        self.storage = case.random.choice(["memory", "rocksdb"][:1 + WITH_ROCKSDB])
        self.raft_log = case.random.choice(["wal", "rocksdb"][:1 + WITH_ROCKSDB])
        self.snapshot_count = case.random.choice([20, 200, 10000])
        self.backup_options = {"DIR": case.backup_dir, "INTERVAL": case.random.choice(["5s", "1m"]),
                               "ARCHIVE_INTERVAL": "1s"}
        self.environment = {"METASTORE_WAL_DIR": f"{self.home}/wal"} if case.chance(0.2) else {}
        self.id = self.process = None
        self.is_voter = self.is_forced = self.has_assigned_id = self.looks_up_id = False
        self.listing, self.is_joining, self.starts_alone = [], False, False
        self.served = 0  # the revision of the last write that a linearizable read has returned
        self.initial = set()  # writes that the data directory has had from the start
        self.command, self.logs = [], []
        os.mkdir(self.home)

    def __repr__(self):
        return self.name

    def configure(self, members, is_joining=False):
        """Sets the options that identify the member. `members` includes this machine."""
        self.is_joining, self.starts_alone = is_joining, len(members) == 1
        if self.style == "id":
            # A small ID is a position in the list. The members with assigned IDs fill the gaps, or come last.
            urls = {member.id: member.peer_url for member in members if member.id <= POSITION_MAX}
            others = [member.peer_url for member in members if member.id > POSITION_MAX]
            listed = [urls.get(number) or (others.pop() if others else f"http://127.0.0.1:{number}")
                      for number in range(1, max(urls) + 1)]
            self.listing = [f"--id={self.id}", f"--cluster={','.join(listed + others)}"]
            self.dir = f"{self.home}/data/{self.id}"
        else:
            listed = ",".join(f"{member.name}={member.peer_url}" for member in members)
            self.listing = [f"--name={self.name}", f"--initial-cluster={listed}"]
        self.listing.append(f"--data-dir={self.home}/data")

    def start(self):
        command = [NODE, f"--listen-client-urls={self.url}", *["--join"] * self.is_joining,
                   "--cluster-token=etcd-cluster"]  # the default of etcd's command line
        if self.style == "etcd":
            command = [ETCD, f"--listen-client-urls={self.url}", f"--advertise-client-urls={self.url}",
                       f"--listen-peer-urls={self.peer_url}", f"--initial-advertise-peer-urls={self.peer_url}",
                       f"--initial-cluster-state={'existing' if self.is_joining else 'new'}"]
        # A node exits if it cannot find its ID within the request timeout.
        self.looks_up_id = self.is_joining and self.style != "id" and not self.served
        os.makedirs(f"{self.home}/memory", exist_ok=True)
        self.command = [*command, *self.listing, *["--force-new-cluster"] * self.is_forced, "--heartbeat-interval=30",
                        f"--election-timeout={ELECTION_TIMEOUT_MS}", f"--snapshot-count={self.snapshot_count}"]
        self.process = self.case.spawn(
            *self.command, METASTORE_STORAGE=self.storage,
            METASTORE_RAFT_LOG=self.raft_log, METASTORE_MEMORY_DIR=f"{self.home}/memory",
            METASTORE_MEMORY_LIMIT="256M", METASTORE_SNAPSHOT_CATCH_UP_ENTRIES="10",
            METASTORE_LIVENESS_DEADLINE=f"{2 * TIMEOUT_S}s", METASTORE_MAX_LEARNERS="5",
            **{f"METASTORE_BACKUP_{name}": str(value) for name, value in self.backup_options.items()},
            METASTORE_REQUEST_TIMEOUT="20s" if self.looks_up_id else "2s", **self.environment)
        self.logs.append(self.process.log)

    def kill(self):
        if self.process:
            process, self.process = self.process, None
            self.case.kill(process)

    def stop(self):
        require(self.process.stop() == 0, "a node did not stop cleanly", self)
        self.kill()

    def lose_memory(self):
        shutil.rmtree(f"{self.home}/memory", ignore_errors=True)

    def require_running(self):
        require(self.process.poll() is None, "a node exited", f"{self} with status {self.process.returncode}")

    def log(self):
        return "".join(os.pread(log.fileno(), 1 << 24, 0).decode(errors="replace") for log in self.logs)

    def send(self, method, path, body=None):
        """Sends a request, and returns a function that waits for the body of a successful response, or None."""
        connection = http.client.HTTPConnection(self.url.removeprefix("http://"), timeout=TIMEOUT_S)
        with contextlib.suppress(OSError):
            connection.request(method, path, body)

        def receive():
            with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
                response = connection.getresponse() if connection.sock else None
                if response and response.status // 100 == 2:
                    return response.read() or b"{}"
            return None
        return receive

    def call(self, path, **request):
        body = self.send("POST", "/v3/" + path, json.dumps(request))()
        return body and json.loads(body)

    def has_leader(self):
        return (self.call("maintenance/status") or {}).get("leader")

    def read(self, serializable=False):
        """Returns the cluster ID and all keys, or None if the node does not serve the read."""
        response = self.call("kv/range", key=b64("/"), range_end=b64("0"), serializable=serializable)
        return response and (int(response["header"].get("cluster_id", 0)), {
            base64.b64decode(pair["key"]).decode():
                Key(int(base64.b64decode(pair["value"])), int(pair["create_revision"]), int(pair["mod_revision"]))
            for pair in response.get("kvs", [])})


class Cluster:
    """The machines that are members of a cluster, and the data that they must serve."""

    def __init__(self, members, contents):
        self.members, self.contents = members, contents
        self.id = None
        self.member_ids = set()  # of all past and present members
        self.acknowledged_at = {}  # write -> Unix time

    def voters(self):
        return [member for member in self.members if member.is_voter]

    def running(self, members=None):
        return [member for member in (self.members if members is None else members) if member.process]

    def spare_voters(self, voters=None):
        voters = self.voters() if voters is None else voters
        return len(self.running(voters)) - quorum(voters)

    def endpoints(self):
        return ",".join(member.url for member in self.members)

    def wait_for(self, what, attempt):
        """Returns the first result of attempt() that is true. No member may exit meanwhile."""
        def succeeds():
            for member in self.running():
                member.require_running()
            return attempt()
        return until(succeeds, what)

    def write(self, machine):
        """Tries one write, and returns whether it was acknowledged."""
        write = self.contents.begin_write()
        response = machine.call("kv/txn", success=[{"request_put": {"key": b64(key), "value": b64(str(write))}}
                                                   for key in keys_of(write)])
        if response:
            self.contents.acknowledge(write, int(response["header"]["revision"]))
            self.acknowledged_at[write] = time.time()
        return bool(response)

    def read(self, machine, serializable=False):
        """Tries to read and check all keys, and returns whether the node served them."""
        expected = machine.initial if serializable else self.contents.acknowledged()
        response = machine.read(serializable)
        if response:
            try:
                last = self.contents.check(response[1], expected)
            except AssertionError as error:
                raise AssertionError(f"{error} (read from {machine}, serializable={serializable})") from None
            if not serializable:
                require(response[0] == self.id, "a member is in another cluster", f"{machine} in {response[0]:x}")
                machine.served = max(machine.served, last)
        return bool(response)

    def verify(self, machine):
        """Waits until a node serves current data. Whatever it serves until then must be valid too."""
        self.wait_for(f"a read from {machine}",
                      lambda: self.read(machine, serializable=True) and self.read(machine))

    def commit(self):
        self.wait_for("a write", lambda: any(map(self.write, self.running(self.voters()))))

    def listed(self, machine):
        """Returns the current members by peer URL."""
        response = self.wait_for("the member list", lambda: machine.call("cluster/member/list", linearizable=True))
        return {member["peerURLs"][0]: member for member in response["members"]}


class Load:
    """Threads that write to and read from random members of a cluster."""

    def __init__(self, cluster, slowdown):
        self.stopping, self.errors, self.slowdown = threading.Event(), [], slowdown
        jobs = [(WRITE_PAUSE_S, cluster.write)] * WRITERS
        jobs.append((READ_PAUSE_S, lambda machine: cluster.read(machine, serializable=random.random() < 0.5)))
        self.threads = [threading.Thread(target=self.run, args=(cluster, *job), daemon=True) for job in jobs]
        for thread in self.threads:
            thread.start()

    def run(self, cluster, pause_s, request):
        try:
            while not self.stopping.wait(pause_s * self.slowdown):
                request(random.choice(cluster.running() or list(cluster.members)))
        except Exception as error:  # check() raises it in the main thread
            self.errors.append(error)

    def check(self):
        if self.errors:
            raise self.errors.pop()

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        self.check()
