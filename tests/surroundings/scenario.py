"""The scenario. Both stores get etcd's command line, and etcdctl is the client."""
import json
import os
import pathlib
import signal
import subprocess
import time

LIMIT_S = 90
LARGE_BYTES = 1_400_000
QUOTA_BYTES = 8 << 20
CLIENT_PORT, PEER_PORT = 2379, 2380


class Cluster:
    """One member on loopback, until a row changes these fields."""

    def __init__(self, stack, store, directory, program):
        self.stack, self.store, self.directory, self.program = stack, store, directory, program
        self.volume = directory / "volume"  # It holds the data.
        self.volume.mkdir()
        self.share = self.volume  # It holds the snapshot and the backups.
        self.addresses = ["127.0.0.1"]
        self.peer_hosts = None  # The names in the peer URLs, instead of the addresses.
        self.endpoint = self.http_endpoint = None  # A proxy in front of the first member.
        self.wrap_member, self.wrap_client = (lambda _: []), []
        self.use_up_volume = None  # A function that does so with files in a directory.
        self.members, self.expected = [], {}

    def spawn(self, *command, log, **options):
        with open(self.directory / f"{log}.log", "ab") as file:
            process = subprocess.Popen(command, **{"stdout": file, "stderr": file, "start_new_session": True} | options)
        self.stack.callback(self.kill, process)
        return process

    @staticmethod
    def kill(process):
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def start(self):
        peers = [f"http://{host}:{PEER_PORT}" for host in self.peer_hosts or self.addresses]
        program = ["etcd"] if self.store == "etcd" else [self.program, "etcd"]
        memory = self.directory / "memory"
        if not memory.exists():
            memory.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "memory", memory], check=True)
        self.members = [self.spawn(
            *self.wrap_member(number), *program, f"--name=m{number}", f"--data-dir={self.volume}/m{number}",
            f"--listen-client-urls=http://{address}:{CLIENT_PORT}",
            f"--advertise-client-urls=http://{address}:{CLIENT_PORT}",
            f"--listen-peer-urls=http://{address}:{PEER_PORT}", f"--initial-advertise-peer-urls={peers[number]}",
            "--initial-cluster=" + ",".join(f"m{other}={url}" for other, url in enumerate(peers)),
            f"--quota-backend-bytes={QUOTA_BYTES}", "--election-timeout=3000", "--heartbeat-interval=300",
            log=f"member{number}", env=os.environ | {"METASTORE_STORAGE": self.store, "METASTORE_MEMORY_DIR": str(memory)})
            for number, address in enumerate(self.addresses)]
        self.until("get", "/")

    def client(self, program, *arguments, every=False):
        direct = [f"{address}:{CLIENT_PORT}" for address in self.addresses]
        endpoints = ",".join(direct) if every else self.endpoint or direct[0]
        return [*self.wrap_client, program, f"--endpoints=http://{endpoints}", *map(str, arguments)]

    def attempt(self, *arguments, value=None, every=False, timeout_s=20):
        return subprocess.run(self.client("etcdctl", f"--command-timeout={timeout_s}s", "--dial-timeout=10s", *arguments,
                                          every=every),
                              input=value, capture_output=True, text=True, timeout=LIMIT_S, check=False)

    def ctl(self, *arguments, **options):
        return checked(self.attempt(*arguments, **options))

    def until(self, *arguments):
        """Repeats a command until it succeeds, for a step that must first recover."""
        deadline = time.monotonic() + LIMIT_S
        while (done := self.attempt(*arguments, timeout_s=4)).returncode != 0 and time.monotonic() < deadline:
            assert all(member.poll() is None for member in self.members), "a member has exited"
            time.sleep(0.3)
        return checked(done)

    def put(self, key, value):
        self.ctl("put", key, value=value)
        self.expected[key] = value

    def check_keys(self, *options):
        words = self.until("get", "--prefix", "/kept/", *options).split()
        assert dict(zip(words[::2], words[1::2], strict=True)) == self.expected, "the keys differ"


def checked(done):
    assert done.returncode == 0, f"{done.args[-3:]}: {done.stderr}"
    return done.stdout


def start(cluster):
    cluster.start()


def write(cluster):
    cluster.put("/kept/small", "value")
    cluster.put("/kept/large", os.urandom(LARGE_BYTES // 2).hex())
    cluster.check_keys()


def watch(cluster):
    watcher = cluster.spawn("timeout", str(LIMIT_S), *cluster.client("etcdctl", "watch", "--rev=1", "--prefix", "/kept/"),
                            log="watch", stdout=subprocess.PIPE, text=True)
    events = [watcher.stdout.readline().strip() for _ in range(3 * len(cluster.expected))]
    cluster.put("/kept/watched", "now")
    events += [watcher.stdout.readline().strip() for _ in range(3)]
    cluster.kill(watcher)
    assert events == [word for pair in cluster.expected.items() for word in ("PUT", *pair)], "the events differ"


def http(cluster):
    def curl(path, *options):
        url = f"http://{cluster.http_endpoint or f'{cluster.addresses[0]}:{CLIENT_PORT}'}{path}"
        return json.loads(checked(subprocess.run([*cluster.wrap_client, "curl", "-fsS", "--noproxy", "*", url, *options],
                                                 capture_output=True, text=True, timeout=LIMIT_S, check=False)))

    assert curl("/health")["health"] == "true"
    assert len(curl("/v3/kv/range", "--data", '{"key": "L2tlcHQvbGFyZ2U="}')["kvs"][0]["value"]) > LARGE_BYTES


def snapshot(cluster):
    cluster.ctl("snapshot", "save", cluster.share / "snapshot.db", timeout_s=LIMIT_S)
    assert (cluster.share / "snapshot.db").stat().st_size > LARGE_BYTES / 3


def back_up(cluster):
    if cluster.store != "etcd":  # Its snapshot is its backup.
        program = pathlib.Path(cluster.program).with_name("metastorectl")
        for command in (cluster.client(program, "backup", cluster.share / "backup"),
                        [program, "backup", "--local", f"--socket={cluster.volume}/m0", cluster.share / "local"],
                        [program, "check", cluster.share / "backup"]):
            report = checked(subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=False))
        assert f"{len(cluster.expected)} keys" in report, report


def fill(cluster):
    for number in range(2 * QUOTA_BYTES // LARGE_BYTES):
        done = cluster.attempt("put", f"/filler/{number}", value=os.urandom(LARGE_BYTES // 2).hex())
        if done.returncode != 0:
            break
    assert "database space exceeded" in done.stderr, f"the last put says: {done.stderr}"
    cluster.check_keys()


def delete(cluster):
    revision = json.loads(cluster.ctl("del", "--prefix", "/filler/", "-w", "json"))["header"]["revision"]
    cluster.ctl("compact", "--physical", revision)
    cluster.ctl("defrag", every=True)
    cluster.ctl("alarm", "disarm")
    cluster.put("/kept/after-delete", "value")


def kill(cluster):
    for member in cluster.members:
        cluster.kill(member)
    cluster.start()
    cluster.check_keys()


def full_volume(cluster):
    """Another program uses up the volume. Requests must get prompt responses, and the node must recover by itself."""
    if cluster.use_up_volume is None:
        return
    other = cluster.volume / "other"
    other.mkdir()
    cluster.use_up_volume(other)
    try:
        writes = [cluster.attempt(*command) for command in [("del", "/absent")] * 3 + [("put", "/maybe", "value")]]
        errors = [done.stderr for done in writes if done.returncode != 0 and "space exceeded" not in done.stderr]
        # The write that finds the volume full may already be in the log, and then times out.
        assert len(errors) <= 1, errors
        cluster.check_keys()
        kill(cluster)
    finally:
        subprocess.run(["rm", "-r", other], check=True)
    cluster.until("put", "/maybe", "value")


def restart(cluster):
    for member in cluster.members:
        member.terminate()
    for member in cluster.members:
        member.wait(LIMIT_S)
    cluster.start()
    cluster.put("/kept/last", "value")
    cluster.check_keys()


STEPS = start, write, watch, http, snapshot, back_up, fill, delete, kill, full_volume, restart
