"""The members of the clusters that the scale benchmark measures: metastore and etcd."""
import base64
import json
import os
import re
import select
import shutil
import signal
import subprocess
import time
import urllib.request

from servers import free_port

PREFIX = b"/registry/configmaps/"


class Failure(Exception):
    """A measurement failed. The benchmark records the message and continues."""


def run(command, timeout_s):
    """Runs a command that must succeed, and returns its output."""
    result = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False,
                            timeout=timeout_s)
    if result.returncode != 0:
        raise Failure(f"{os.path.basename(command[0])}: {result.stderr.strip()[-300:]}")
    return result.stdout


def wait_for(what, condition, timeout_s, interval_s=0.1):
    """Polls until the condition holds. A failed connection or request counts as false."""
    deadline, last_error = time.monotonic() + timeout_s, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except OSError as error:
            last_error = f" ({error})"
        time.sleep(interval_s)
    raise Failure(f"not within {timeout_s} s: {what}{last_error}")


def read_text(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


class Process:
    """A program that runs in its own process group, with its files in self.dir."""

    def __init__(self, directory):
        self.dir, self.port, self.process = directory, free_port(), None
        os.makedirs(directory)

    def command(self):
        raise NotImplementedError

    def launch(self):
        with open(self.dir + ".log", "ab") as log:
            self.process = subprocess.Popen(self.command(), stdout=log, stderr=log, start_new_session=True)

    def require_running(self):
        if self.process is None or self.process.poll() is not None:
            raise Failure("the process has exited: " + read_text(self.dir + ".log")[-300:].strip())

    def stats(self):
        """Returns the fields of /proc/PID/stat after the name, for each process of the group."""
        found = {}
        for pid in filter(str.isdigit, os.listdir("/proc")):
            try:
                fields = read_text(f"/proc/{pid}/stat").rsplit(")", 1)[1].split()
            except (OSError, IndexError):
                continue
            if self.process.pid in (int(pid), int(fields[1])) and fields[0] != "Z":
                found[int(pid)] = fields
        return found

    def cpu_s(self):
        return sum(int(fields[11]) + int(fields[12]) for fields in self.stats().values()) / os.sysconf("SC_CLK_TCK")

    def memory_mb(self, field):
        """Returns the sum of a field of /proc/PID/status, such as VmRSS."""
        return sum(int(re.search(rf"^{field}:\s+(\d+)", read_text(f"/proc/{pid}/status"), re.M).group(1))
                   for pid in self.stats()) * 1024 / 1e6

    def disk_mb(self):
        total = 0
        for parent, _, names in os.walk(self.dir):
            for name in names:
                try:
                    total += os.stat(os.path.join(parent, name)).st_blocks * 512
                except FileNotFoundError:
                    pass  # a compaction has just deleted the file
        return total / 1e6

    def kill(self):
        """Kills all processes of the group and waits for them, so that their ports are free."""
        if self.process is not None and self.process.poll() is None:
            watched = []
            for pid in self.stats():
                try:
                    watched.append(os.pidfd_open(pid))
                except ProcessLookupError:
                    pass  # the process has just exited
            os.killpg(self.process.pid, signal.SIGKILL)
            for fd in watched:
                select.select([fd], [], [])
                os.close(fd)
            self.process.wait()
        self.process = None

    def destroy(self):
        self.kill()
        shutil.rmtree(self.dir, ignore_errors=True)


class Member(Process):
    """The first member of a cluster, or a member that joins `first`."""

    def __init__(self, directory, args, first=None):
        super().__init__(directory)
        self.args, self.first = args, first
        self.url, self.peer_url = f"http://127.0.0.1:{self.port}", f"http://127.0.0.1:{free_port()}"
        self.name = os.path.basename(directory)
        self.members = (first.members + "," if first else "") + f"{self.name}={self.peer_url}"

    def call(self, path, timeout_s=30, **request):
        """Calls the JSON gateway of the etcd API."""
        with urllib.request.urlopen(f"{self.url}/v3/{path}", json.dumps(request).encode(), timeout_s) as response:
            return json.load(response)

    def status(self, field):
        return int(self.call("maintenance/status").get(field, 0))

    def revision(self):
        """Returns the revision that this member has applied."""
        return int(self.call("kv/range", key="eA==", serializable=True)["header"]["revision"])

    def start(self):
        """Starts the member, and waits until it has served a write and a read."""
        def serves():
            self.require_running()
            return (self.call("kv/put", key="eA==") and
                    self.call("kv/range", key=base64.b64encode(PREFIX + b"team-000/").decode()))

        self.launch()
        wait_for("the server responds", serves, self.args.timeout, 0.005)


class Metastore(Member):
    def __init__(self, directory, args, first=None):
        super().__init__(directory, args, first)
        self.set_check_interval(0)

    def set_check_interval(self, interval_ms):
        with open(f"{self.dir}/metastore.ini", "w", encoding="ascii") as file:
            file.write(f"state-check-interval = {interval_ms}ms\n")
        if self.process is not None:
            self.process.send_signal(signal.SIGHUP)

    def command(self):
        return [self.args.program, "--storage", self.args.storage, "--name", self.name,
                "--initial-cluster", self.members, "--port", str(self.port), "--data-dir", f"{self.dir}/data",
                "--memory-dir", self.dir, "--config", f"{self.dir}/metastore.ini",
                *(["--join"] if self.first else []), *self.args.option]

    def metric(self, name):
        with urllib.request.urlopen(f"{self.url}/metrics", timeout=30) as response:
            return float(re.search(rf"^{name} (\S+)$", response.read().decode(), re.M).group(1))

    def backup(self, path):
        run([f"{self.args.program}ctl", "-S", f"{self.dir}/data", "backup", path], self.args.timeout)

    def check_hash(self, other):
        """Runs one state check, in which both members hash their state at the same log index."""
        name = "metastore_state_checks_passed_total"
        before = other.metric(name)
        self.set_check_interval(1000)
        try:
            wait_for("the state check passes", lambda: other.metric(name) > before, self.args.timeout)
        finally:
            self.set_check_interval(0)


class Etcd(Member):
    def command(self):
        return [f"{self.args.etcd}/etcd", "--name", self.name, "--data-dir", f"{self.dir}/data",
                "--log-level", "warn", "--quota-backend-bytes", str(8 << 30),
                "--listen-client-urls", self.url, "--advertise-client-urls", self.url,
                "--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url,
                "--initial-cluster", self.members, "--initial-cluster-state", "existing" if self.first else "new"]

    def backup(self, path):
        run([f"{self.args.etcd}/etcdctl", "--endpoints", self.url, "snapshot", "save", path], self.args.timeout)

    def check_hash(self, other):
        """Compares the hashes of both members at one revision, as etcd's corruption check does."""
        revision = other.revision()
        hashes = {member.call("maintenance/hashkv", self.args.timeout, revision=revision)["hash"]
                  for member in (self, other)}
        if len(hashes) != 1:
            raise Failure("the members have different hashes")


class ApiServer(Process):
    """kube-apiserver, with its data in `store`."""

    def __init__(self, directory, programs, store):
        super().__init__(directory)
        self.programs, self.store = programs, store
        run(["openssl", "genrsa", "-out", f"{directory}/key", "2048"], 60)
        with open(f"{directory}/tokens", "w", encoding="ascii") as file:
            file.write("token,admin,1,system:masters\n")

    def command(self):
        return [f"{self.programs}/kube-apiserver", f"--etcd-servers={self.store.url}", "--bind-address=127.0.0.1",
                f"--secure-port={self.port}", "--advertise-address=192.0.2.1", f"--cert-dir={self.dir}",
                f"--token-auth-file={self.dir}/tokens", "--service-cluster-ip-range=10.96.0.0/24",
                "--service-account-issuer=bench", f"--service-account-key-file={self.dir}/key",
                f"--service-account-signing-key-file={self.dir}/key", "--etcd-compaction-interval=0"]
