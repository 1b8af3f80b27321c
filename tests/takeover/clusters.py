"""Three etcd members and three metastore members that wait for their client addresses, all with mutual TLS."""
import contextlib
import http.client
import json
import os
import select
import signal
import ssl
import subprocess

from fixture import CTL, LIVENESS_DEADLINE, NODE, TIMEOUT_S, Process, b64, free_ports, until
from rotation import Pki


class Program(Process):
    """A process group whose standard error is appended to NAME.log."""

    def __init__(self, clusters, name, *command, **env):
        self.log_path = os.path.join(clusters.directory, name + ".log")
        with open(self.log_path, "ab") as log:
            super().__init__(command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                             env=os.environ | env, start_new_session=True)
        clusters.stack.callback(self.destroy)

    def destroy(self):
        """Kills the group, and waits until the children have exited and so released their ports."""
        if self.poll() is None:
            self.kill()
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        self.wait()
        while self.children:
            with self.children.pop() as child:
                assert select.select([child], [], [], TIMEOUT_S)[0], f"a child outlived {self.args}"
        self.stdin.close()
        self.stdout.close()

    def log_tail(self):
        with open(self.log_path, errors="replace") as log:
            return f"{self.log_path} ends with:\n{log.read()[-2000:]}"


class Member:
    def __init__(self, clusters, name, *program):
        self.clusters, self.name, self.program = clusters, name, program
        self.address, peer = (f"127.0.0.1:{port}" for port in free_ports(2))
        self.url, self.peer_url = "https://" + self.address, "https://" + peer
        self.path = os.path.join(clusters.directory, name)
        self.flags, self.env = {}, {}

    def configure(self, peers, quota_bytes):
        self.flags = {
            "name": self.name, "data-dir": self.path, "listen-client-urls": self.url, "advertise-client-urls": self.url,
            "listen-peer-urls": self.peer_url, "initial-advertise-peer-urls": self.peer_url, "bcrypt-cost": 4,
            "initial-cluster": ",".join(f"{peer.name}={peer.peer_url}" for peer in peers),
            "quota-backend-bytes": quota_bytes}
        for side in "", "peer-":
            self.flags |= {side + "cert-file": self.clusters.certificate, side + "key-file": self.clusters.certificate,
                           side + "trusted-ca-file": self.clusters.pki.root_file, side + "client-cert-auth": "true"}

    def start(self):
        self.process = Program(self.clusters, self.name, *self.program,
                               *(f"--{name}={value}" for name, value in self.flags.items()), **self.env)

    def request(self, path, body=None, **headers):
        connection = http.client.HTTPSConnection(self.address, timeout=TIMEOUT_S, context=self.clusters.tls)
        with contextlib.closing(connection):
            connection.request("POST" if body else "GET", path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()

    def call(self, path, headers=None, **fields):
        status, text = self.request("/v3/" + path, json.dumps(fields), **headers or {})
        assert status == 200, f"{self.name}: {path}: {text}"
        return json.loads(text)

    def get(self, key):
        password = self.clusters.password
        login = password and {"Authorization": self.call("auth/authenticate", name="root", password=password)["token"]}
        return self.call("kv/range", login, key=b64(key)).get("kvs", [None])[0]

    def is_healthy(self):
        assert self.process.poll() is None, self.process.log_tail()
        return self.is_address_healthy()

    def is_address_healthy(self):
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            return self.request("/health")[0] == 200
        return False

    def worker_pid(self, name):
        status = subprocess.run([CTL, "-S", self.path + "/admin.sock", "--json", "status"], stdout=subprocess.PIPE,
                                timeout=TIMEOUT_S, check=False).stdout
        return next(worker["pid"] for worker in json.loads(status)["workers"] if worker["name"] == name)


class Clusters:
    """`members` are etcd's, and `targets` are metastore's. An empty password leaves authentication off."""

    def __init__(self, directory, stack, etcd, storage, data_mb=0, password=""):
        self.directory, self.stack, self.password = directory, stack, password
        self.pki = Pki(os.path.join(directory, "pki"), 86400)
        self.certificate = self.pki.enroll("shared")
        self.tls = ssl.create_default_context(cafile=self.pki.root_file)
        self.tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self.tls.load_cert_chain(self.certificate)
        self.members = [Member(self, f"etcd{number}", etcd) for number in (1, 2, 3)]
        self.targets = [Member(self, f"metastore{number}", NODE, "etcd") for number in (1, 2, 3)]
        self.addresses = [member.address for member in self.members]
        self.source_urls, self.target_urls = (",".join(each.url for each in side)
                                              for side in (self.members, self.targets))
        for member, target in zip(self.members, self.targets):
            native = {"TAKEOVER_CLIENT_URLS": member.url, "STORAGE": storage, "MEMORY_DIR": directory,
                      "LIVENESS_DEADLINE": LIVENESS_DEADLINE, "API_WORKERS": "1"}
            target.env = {"METASTORE_" + name: value for name, value in native.items()}
        for side in self.members, self.targets:
            for each in side:
                each.configure(side, (1024 + 3 * data_mb) << 20)
                each.start()
        for each in self.members + self.targets:
            until(lambda: each.is_healthy(), each.name, 0.1)
        if password:
            self.enable_authentication()

    def enable_authentication(self):
        call = self.members[0].call
        for name, prefix in ("root", "/"), ("app", "/app"), ("patroni", "/service"):
            call("auth/user/add", name=name, password=self.password)
            call("auth/role/add", name=name)
            call("auth/role/grant", name=name,
                 perm={"permType": "READWRITE", "key": b64(prefix + "/"), "range_end": b64(prefix + "0")})
            call("auth/user/grant", user=name, role=name)
        call("auth/enable")

    def mirror(self, *words, stop_interval_s=None):
        """Starts `metastorectl mirror`.

        With an interval, it gets a stop command that kills one etcd member per interval. Unless the interval
        is 0, that command returns before the members have stopped.
        """
        options = {"cacert": self.pki.root_file, "cert": self.certificate}
        if self.password:
            options |= {"user": "root", "password": self.password}
        # A killed member keeps its pid until destroy() waits for it, so the command can be repeated.
        pids = " ".join(str(member.process.pid) for member in self.members)
        slowly = f"for pid in {pids}; do sleep {stop_interval_s}; kill -KILL $pid; done &"
        script = slowly if stop_interval_s else f"kill -KILL {pids}"
        stop = [] if stop_interval_s is None else ["--", "sh", "-c", script]
        return Program(self, words[0] if words else "mirror", CTL, "--json", "-e", self.target_urls, "mirror", *words,
                       "--from", self.source_urls,
                       *(f"--{side}{name}={value}" for side in ("", "from-") for name, value in options.items()),
                       *stop)
