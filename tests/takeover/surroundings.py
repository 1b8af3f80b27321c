"""The two clusters of a generated takeover, and the network between them and metastorectl."""
import contextlib
import os
import pathlib
import select
import socket
import subprocess
import threading
import time

import grpc

from clusters import Member, Program
from fixture import CTL, LIVENESS_DEADLINE, NODE, free_ports, until
from rotation import Pki
from state import OPERATOR, PASSWORDS, Client

FILTERED_GROUP = "4242"
FILTER = ["iptables", "-w", "-A", "OUTPUT", "-p", "tcp", "-m", "owner", "--gid-owner", FILTERED_GROUP, "-j", "REJECT"]
AS_FILTERED = ["setpriv", "--regid", FILTERED_GROUP, "--clear-groups"]
IS_LEARNER = b"\x10\x01"  # a field of MemberAddRequest
ETCD_FLAGS = ["--unsafe-no-fsync", "--pre-vote", "--strict-reconfig-check=false", "--logger=zap"]


def can_filter():
    return all(subprocess.run(["unshare", "--net", "--mount", *command], capture_output=True, check=False).returncode
               == 0 for command in (FILTER, [*AS_FILTERED, "true"]))


class Balancer:
    """A TCP proxy that gives each connection to the next live one of `members`. It runs until the process exits."""

    def __init__(self, scheme, members, delay_s):
        self.members, self.delay_s = members, delay_s
        port, = free_ports(1)
        self.listener, self.url = socket.create_server(("127.0.0.1", port)), f"{scheme}://127.0.0.1:{port}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        for number, (near, _) in enumerate(iter(self.listener.accept, None)):
            members = alive(self.members) or self.members
            threading.Thread(target=self.relay, args=(near, members[number % len(members)]), daemon=True).start()

    def relay(self, near, member):
        with near, contextlib.suppress(ConnectionError), socket.create_connection(member.address.split(":")) as far:
            for side in near, far:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                for side in select.select([near, far], [], [])[0]:
                    time.sleep(self.delay_s)
                    if not (data := side.recv(1 << 20)):
                        return
                    (far if side is near else near).sendall(data)


def alive(members):
    return [member for member in members if member.process.poll() is None]


class Site:
    """`voters` and `learners` are etcd's members, and `targets` are metastore's."""

    def __init__(self, plan, etcd, directory, stack):
        self.plan, self.directory, self.stack = plan, directory, stack
        self.pki = Pki(os.path.join(directory, "pki"), 86400)
        self.certificate = self.pki.enroll("shared")
        self.scheme, self.credentials, self.options, self.wrapper = "http", None, {}, []
        if plan.login == "certificate":
            login = {"cacert": self.pki.root_file, "cert": self.pki.enroll(OPERATOR, OPERATOR)}
            root, chain = (pathlib.Path(path).read_bytes() for path in login.values())
            self.scheme, self.credentials = "https", grpc.ssl_channel_credentials(root, chain, chain)
            self.options = {side + name: path for side in ("", "from-") for name, path in login.items()}
        elif plan.login == "password":
            self.options = {"from-user": f"{OPERATOR}:{PASSWORDS[0]}"}
        program = etcd, *ETCD_FLAGS, *plan.flags
        self.voters = self.define("etcd", plan.voters, program)
        self.learners = self.define("learner", plan.learners, (*program, "--initial-cluster-state=existing"),
                                    self.voters)
        self.targets = self.define("metastore", plan.targets, (NODE, "etcd"))
        for target in self.targets:
            target.flags |= plan.target_flags
            native = {"STORAGE": plan.engine, "MEMORY_DIR": directory, "LIVENESS_DEADLINE": LIVENESS_DEADLINE,
                      "API_WORKERS": "1"}
            target.env = {"METASTORE_" + name: value for name, value in native.items()}
        if plan.moves_addresses:
            for voter, target in zip(self.voters, self.targets):
                target.env["METASTORE_TAKEOVER_CLIENT_URLS"] = voter.url
        if plan.delay_s:
            for voter in self.voters:
                voter.flags["advertise-client-urls"] = Balancer(self.scheme, [voter], plan.delay_s).url
        self.balancer = Balancer(self.scheme, self.voters, plan.delay_s)
        urls = [voter.flags["advertise-client-urls"] for voter in self.voters]
        self.options["from"] = {"all": ",".join(urls), "one": urls[0]}.get(plan.addresses, self.balancer.url)
        self.options["endpoints"] = ",".join(target.url for target in self.targets)

    def define(self, name, count, program, peers=()):
        members = [Member(self, f"{name}{number}", *program) for number in range(count)]
        for member in members:
            member.url, member.peer_url = (url.replace("https", self.scheme) for url in (member.url, member.peer_url))
        for member in members:
            member.configure([*peers, *members], 256 << 20)
            member.flags = {flag: value for flag, value in member.flags.items()
                            if self.credentials or not flag.endswith(("-file", "-cert-auth"))}
            # A single voter cannot lose its leadership, however busy the machine is.
            member.flags |= {"heartbeat-interval": 50, "election-timeout": 500 if count == 1 else 1500}
        return members

    def start(self):
        for member in self.voters + self.targets:
            member.start()
        self.wait_for(self.voters + self.targets)
        for learner in self.learners:
            self.connect(self.voters[0]).call("MemberAdd", IS_LEARNER, peerURLs=[learner.peer_url])
            self.wait_for(self.voters)
            learner.start()
            self.wait_for([learner], serializable=True)

    def wait_for(self, members, serializable=False):
        """Waits until each member has a leader and has caught up with it."""
        def serves(member):
            assert member.process.poll() is None, member.process.log_tail()
            with contextlib.suppress(ConnectionError, grpc.RpcError):
                socket.create_connection(member.address.split(":")).close()
                with contextlib.closing(Client(member.address, self.credentials)) as client:
                    client.attempt(["user name is empty"], "Range", key=b"/", serializable=serializable)
                return True
            return False

        for each in members:
            until(lambda: serves(each), each.name, 0.05)

    def connect(self, member):
        client = self.stack.enter_context(contextlib.closing(Client(member.address, self.credentials)))
        client.log_in()
        return client

    def dump(self, member):
        with contextlib.closing(self.connect(member)) as client:
            return client.dump()

    def reject(self, url):
        """Makes a port reject the connections of later commands. Needs a private network namespace."""
        subprocess.run([*FILTER, "--dport", url.rpartition(":")[2]], check=True)
        self.wrapper = AS_FILTERED

    def mirror(self, log_name, *words):
        options = (f"--{name}={value}" for name, value in self.options.items())
        return Program(self, log_name, *self.wrapper, CTL, "--json", "mirror", *options, *words, TMPDIR=self.directory)
