"""Patroni and PostgreSQL, configured as the authentication guide says."""
import base64
import contextlib
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import urllib.request

from cluster import PASSWORD
from fixture import TIMEOUT_S, free_ports, until

# PostgreSQL does not run as root.
USER = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}
TTL_S = 20  # Patroni allows no shorter TTL
NOTICED = re.compile(r"demot|invalid auth token|user name is empty|permission denied|CERTIFICATE_|UNKNOWN_CA"
                     r"|lease disappeared|not owner of the lease", re.IGNORECASE)


class Database:
    """A Patroni process and the PostgreSQL server that it manages."""

    def __init__(self, group, name):
        self.group, self.name, self.path = group, name, os.path.join(group.home, name)
        self.log_path = os.path.join(group.cluster.directory, f"patroni-{name}.log")
        self.api, self.address = (f"127.0.0.1:{port}" for port in free_ports(2))
        with open(self.path + ".yml", "w", encoding="utf-8") as file:
            os.fchmod(file.fileno(), 0o644)
            json.dump({
                "scope": "test", "name": name,
                "restapi": {"listen": self.api, "connect_address": self.api},
                "etcd3": {"hosts": group.cluster.addresses, "use_proxies": True, "protocol": "https",
                          **group.login, "cacert": group.cluster.pki.root_file,
                          "cert": group.certificate, "key": group.certificate},
                "watchdog": {"mode": "off"},
                "bootstrap": {"dcs": {"ttl": TTL_S, "loop_wait": 1, "retry_timeout": 9,
                                      "postgresql": {"use_pg_rewind": True}},
                              "initdb": [{"auth": "trust"}, {"locale": "C"}, "no-sync"]},
                "postgresql": {"listen": self.address, "connect_address": self.address, "data_dir": self.path,
                               "bin_dir": group.programs, "pgpass": self.path + ".pgpass",
                               "basebackup": [{"checkpoint": "fast"}, "no-sync"],
                               "parameters": {"unix_socket_directories": group.home, "fsync": "off", "jit": "off"},
                               "authentication": {"superuser": {"username": "postgres"},
                                                  "replication": {"username": "replicator"}}},
            }, file)
        self.start()

    def start(self):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen([sys.executable, "-m", "patroni", self.path + ".yml"], stdout=log,
                                            stderr=log, cwd=self.group.home, env=self.group.env, **USER)

    def kill(self):
        self.process.kill()
        self.process.wait()
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), \
                open(os.path.join(self.path, "postmaster.pid"), encoding="ascii") as file:
            os.kill(int(file.readline()), signal.SIGQUIT)

    def call(self, method, path, body=None):
        """Sends a request to Patroni's REST API."""
        request = urllib.request.Request(f"http://{self.api}{path}", body and json.dumps(body).encode(), method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as response:
            return response.read()

    def psql(self, **options):
        return subprocess.Popen([self.group.programs + "/psql", "-XAtq", "-v", "ON_ERROR_STOP=1",
                                 f"postgresql://postgres@{self.address}"], stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, text=True, env=self.group.env, **options)

    def is_primary_of(self, replicas):
        query = "select count(*), pg_is_in_recovery() from pg_stat_replication where state = 'streaming'"
        return self.psql(stderr=subprocess.DEVNULL).communicate(query, TIMEOUT_S)[0] == f"{replicas}|f\n"


class Databases:
    """One Patroni cluster. `packages` holds the unpacked Debian packages that are not installed."""

    def __init__(self, cluster, packages, count, stack, password=PASSWORD):
        self.cluster, self.stack = cluster, stack
        self.login = {"username": "patroni", "password": password} if password else {}
        self.certificate = cluster.pki.enroll("patroni")
        self.home = os.path.join(cluster.directory, "patroni")
        os.mkdir(self.home)
        if USER:
            shutil.chown(self.home, USER["user"])
            # That user may be unable to enter the build directory.
            unused = shutil.ignore_patterns("libLLVM*", "libz3*", "bitcode", "doc", "locale", "man")
            packages = shutil.copytree(packages, self.home + "/packages", symlinks=True, ignore=unused)
        servers = [path for root in (packages, "") for path in glob.glob(root + "/usr/lib/postgresql/*/bin/initdb")]
        self.programs = os.path.dirname(servers[0])
        self.env = {"PATH": os.defpath, "HOME": self.home, "PYTHONPATH": packages + "/usr/lib/python3/dist-packages",
                    "PYTHONDONTWRITEBYTECODE": "1",
                    "LD_LIBRARY_PATH": ":".join(glob.glob(packages + "/usr/lib/*-linux-gnu*")
                                                + glob.glob(packages + "/lib/*-linux-gnu*"))}
        self.all = []
        for name in "abc"[:count]:
            self.all.append(Database(self, name))
            stack.callback(self.all[-1].kill)

    def leader_key(self):
        return self.cluster.members[0].get("/service/test/leader")

    def wait_for_primary(self, candidates, replicas, what):
        def find():
            name = base64.b64decode((self.leader_key() or {}).get("value", "")).decode()
            self.primary = next((database for database in candidates if database.name == name), None)
            return self.primary and self.primary.is_primary_of(replicas)

        until(find, f"Patroni's {what}", 0.3)

    def begin(self):
        """Waits for the bootstrap, and opens a session that any demotion, however short, would end."""
        self.wait_for_primary(self.all, len(self.all) - 1, "bootstrap")
        self.elected = self.leader_key()
        self.session = self.stack.enter_context(self.primary.psql())
        self.session.stdin.write("create table steps (number serial);\n")

    def write(self):
        print("insert into steps default values returning 'written';", file=self.session.stdin, flush=True)
        assert self.session.stdout.readline() == "written\n", "PostgreSQL ended the session on the primary"

    def check(self, expected=None):
        """`expected` is a pattern for the errors that Patroni may log."""
        self.write()
        assert self.leader_key() == self.elected, "Patroni lost its leader key"
        for database in self.all:
            assert database.process.poll() is None, f"Patroni {database.name} exited"
            with open(database.log_path, errors="replace") as log:
                for line in log:
                    assert not NOTICED.search(line) or (expected and re.search(expected, line)), \
                        f"Patroni {database.name}: {line}"

    def pause(self, is_paused):
        """Does what `patronictl pause --wait` or `patronictl resume --wait` does."""
        self.primary.call("PATCH", "/config", {"pause": is_paused})
        until(lambda: all(json.loads(database.call("GET", "/patroni")).get("pause", False) == is_paused
                          for database in self.all), "Patroni to pause or resume", 0.3)

    def switch_and_fail_over(self):
        first, second = self.primary, next(database for database in self.all if database is not self.primary)
        first.call("POST", "/switchover", {"leader": first.name, "candidate": second.name})
        self.wait_for_primary([second], len(self.all) - 1, "switchover")
        second.kill()
        self.wait_for_primary([database for database in self.all if database is not second], len(self.all) - 2,
                              "failover")
        second.start()
        self.wait_for_primary([self.primary], len(self.all) - 1, "old primary to follow")
