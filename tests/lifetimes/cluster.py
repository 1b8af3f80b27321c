"""Three members with etcd's command line, mutual TLS and lifetimes of a few seconds."""
import contextlib
import http.client
import json
import math
import os
import re
import signal
import socket
import ssl
import subprocess
import time

from fixture import CTL, NODE, TIMEOUT_S, b64, free_ports, until

# The lifetimes, in seconds. Each leaves time for an election on a busy machine.
TOKEN_S, CERTIFICATE_S, HISTORY_S, LEASE_S, IDLE_S = 6, 10, 8, 8, 3
PASSWORD = os.urandom(16).hex()
# The source address of the test's own connections, which tells them from the clients' in the logs.
PROBE = "127.0.0.2"
BACKENDS = [("memory", "wal"), ("rocksdb", "rocksdb"), ("rocksdb", "wal")]


class Outage:
    """The time during which a member may break connections."""

    def __init__(self, member, is_graceful):
        self.address, self.is_graceful = member.address, is_graceful
        self.began, self.ended = time.time(), math.inf


class Member:
    def __init__(self, cluster, number):
        self.cluster, self.name = cluster, f"member{number}"
        self.port, self.peer_port = free_ports(2)
        self.address, self.peer_url = f"127.0.0.1:{self.port}", f"https://127.0.0.1:{self.peer_port}"
        self.path = os.path.join(cluster.directory, self.name)
        self.backend = BACKENDS[0 if os.environ.get("ROCKSDB") == "0" else number - 1]
        self.certificates = {"": cluster.pki.enroll(self.name), "peer-": cluster.pki.enroll(self.name + "-peer")}
        self.process = None

    def start(self):
        pki, url = self.cluster.pki, "https://" + self.address
        flags = {
            "name": self.name, "data-dir": self.path, "listen-client-urls": url, "advertise-client-urls": url,
            "listen-peer-urls": self.peer_url, "initial-advertise-peer-urls": self.peer_url,
            "initial-cluster": ",".join(f"{member.name}={member.peer_url}" for member in self.cluster.members),
            "client-crl-file": pki.crl_file, "peer-crl-file": pki.crl_file, "bcrypt-cost": 4,
            "auth-token-ttl": TOKEN_S, "auto-compaction-retention": f"{HISTORY_S}s",
            "watch-progress-notify-interval": "1s", "grpc-keepalive-interval": "1s",
            "grpc-keepalive-timeout": f"{LEASE_S}s",
        }
        for side, path in self.certificates.items():
            flags |= {side + "cert-file": path, side + "key-file": path, side + "trusted-ca-file": pki.ca_file,
                      side + "client-cert-auth": "true"}
        native = {"STORAGE": self.backend[0], "RAFT_LOG": self.backend[1], "MEMORY_DIR": self.cluster.directory,
                  "IDLE_TIMEOUT": f"{IDLE_S}s", "PASSWORD_HASH": "bcrypt", "LIVENESS_DEADLINE": "20s"}
        env = {name: value for name, value in os.environ.items() if not name.startswith(("ETCD_", "METASTORE_"))}
        program = os.path.join(os.path.dirname(NODE), "compat", "etcd")
        with open(self.path + ".log", "ab") as log:
            self.process = subprocess.Popen(
                [program, *(f"--{name}={value}" for name, value in flags.items())], stdout=subprocess.PIPE,
                stderr=log, env=env | {"METASTORE_" + name: value for name, value in native.items()})

    def stop(self, number=signal.SIGKILL):
        """Signals the supervisor, and waits until the workers have closed the output that they share."""
        self.process.send_signal(number)
        self.process.communicate(timeout=TIMEOUT_S)
        return self.process.returncode

    def admin(self, *args):
        done = subprocess.run([CTL, "-S", self.path + "/admin.sock", "--json", *args], capture_output=True,
                              text=True, timeout=TIMEOUT_S)
        assert done.stdout, f"{self.name}: {args}: {done.stderr}"
        return done.returncode, json.loads(done.stdout)

    def worker(self, name):
        return next(worker for worker in self.admin("status")[1]["workers"] if worker["name"] == name)

    def connect(self):
        context = self.cluster.context(self.cluster.root_certificate)
        return contextlib.closing(http.client.HTTPSConnection(self.address, timeout=TIMEOUT_S, context=context,
                                                              source_address=(PROBE, 0)))

    def request(self, path, body=None, token=None):
        """Returns the status and the body of the response. Without a token, the user is root."""
        with self.connect() as connection:
            connection.request("POST" if body else "GET", path, body, {"Authorization": token} if token else {})
            response = connection.getresponse()
            return response.status, response.read().decode()

    def call(self, path, **fields):
        status, text = self.request("/v3/" + path, json.dumps(fields))
        assert status == 200, f"{self.name}: {path}: {text}"
        return json.loads(text)

    def get(self, key):
        return self.call("kv/range", key=b64(key)).get("kvs", [None])[0]

    def is_ready(self):
        assert self.process.poll() is None, f"{self.name} exited with status {self.process.returncode}"
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
            return self.request("/readyz")[0] == 200
        return False

    def handshake(self, port, certificate):
        """Verifies the member's certificate. Returns the TLS alert with which it rejects ours, or None."""
        with socket.create_connection(("127.0.0.1", port), TIMEOUT_S, (PROBE, 0)) as plain, \
                self.cluster.context(certificate).wrap_socket(plain, server_hostname="127.0.0.1") as connection:
            try:
                with contextlib.suppress(OSError):  # the member may have closed the connection already
                    socket.socket.shutdown(connection, socket.SHUT_WR)
                connection.recv(1)
            except BrokenPipeError:  # the member closed without an alert, and OpenSSL could not send its own
                return None
            except ssl.SSLError as error:
                return (re.findall(r"ALERT_(\w*CERTIFICATE\w*|UNKNOWN_CA)", str(error)) or [None])[0]
        return None


class Cluster:
    def __init__(self, directory, pki, stack):
        self.directory, self.pki = directory, pki
        self.root_certificate = pki.issue("admin", pki.permanent, user="root")
        self.outages = []
        self.members = [Member(self, number) for number in (1, 2, 3)]
        self.addresses = [member.address for member in self.members]
        for member in self.members:
            member.start()
            stack.callback(lambda member=member: member.process.returncode is None and member.stop())
        self.wait_until_ready()
        until(lambda: all(member.admin("status")[1]["node"]["cluster_version"] >= 3 for member in self.members),
              "cluster version 3", 0.1)
        self.enable_authentication()

    def context(self, certificate):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.pki.root_file)
        context.load_cert_chain(certificate.path)
        return context

    def enable_authentication(self):
        call = self.members[0].call
        for name, prefix in ("root", None), ("app", "/app"), ("patroni", "/service"):
            call("auth/user/add", name=name, password=PASSWORD)
            if prefix:
                call("auth/role/add", name=name)
                call("auth/role/grant", name=name,
                     perm={"permType": "READWRITE", "key": b64(prefix + "/"), "range_end": b64(prefix + "0")})
            call("auth/user/grant", user=name, role=name)
        call("auth/enable")

    def wait_until_ready(self):
        until(lambda: all(member.is_ready() for member in self.members), "all members to be ready", 0.1)

    def reload(self):
        for member in self.members:
            status, result = member.admin("reload")
            assert status == 0, f"{member.name} did not reload: {result}"

    @contextlib.contextmanager
    def outage(self, member, is_graceful=False):
        self.outages.append(Outage(member, is_graceful))
        yield
        self.wait_until_ready()
        self.outages[-1].ended = time.time()

    def explains(self, began, address=None, is_pinned=False):
        """Returns whether a request that has just failed may have lost its connection.

        `address` is None if the client does not tell which member it used. A graceful restart explains
        a failure only for a client that is pinned to that member.
        """
        return any(began <= outage.ended and address in (None, outage.address)
                   and (is_pinned or not outage.is_graceful) for outage in self.outages)

    def check_logs(self):
        """Fails if a member rejected the certificate of a client or peer, which retry without an error."""
        for member in self.members:
            with open(member.path + ".log", errors="replace") as log:
                for line in log:
                    is_rejection = re.search(r"TLS handshake.*(certificate|unknown ca)|sandbox blocked", line)
                    assert not is_rejection or PROBE in line, f"{member.name}: {line}"
