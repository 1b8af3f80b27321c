#!/usr/bin/python3
"""Runs Patroni with three PostgreSQL servers against three metastore nodes, started with etcd's flags.

Usage: patroni_cluster.py BUILD SECONDS

Patroni logs in with a password, as a user who may access only /service/. Bootstrap, a
switchover and a failover must succeed. Then metastore's workers are killed at random
for SECONDS, during which the primary must not change. MS_SEED reproduces the order of the kills.
PostgreSQL cannot run as root, so root runs it as the user `nobody`.
"""
import base64
import contextlib
import glob
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request

import psycopg2

HERE = os.path.dirname(os.path.abspath(__file__))
TIMEOUT_S = 120
PASSWORD = os.urandom(16).hex()
USER = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}


def encode(text):
    return base64.b64encode(text.encode()).decode()


def request(port, path, body=None):
    data = json.dumps(body).encode() if body is not None else None
    headers = {"Authorization": "Basic " + encode(f"patroni:{PASSWORD}")}
    with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, headers),
                                timeout=60) as response:
        return response.read().decode(), response.headers


def enable_authentication(port):
    permission = {"permType": "READWRITE", "key": encode("/service/"), "range_end": encode("/service0")}
    for path, body in (("user/add", {"name": "root", "password": os.urandom(16).hex()}),
                       ("user/grant", {"user": "root", "role": "root"}),
                       ("user/add", {"name": "patroni", "password": PASSWORD}),
                       ("role/add", {"name": "patroni"}),
                       ("role/grant", {"name": "patroni", "perm": permission}),
                       ("user/grant", {"user": "patroni", "role": "patroni"}),
                       ("enable", {})):
        request(port, "/v3/auth/" + path, body)


def until(what, condition):
    """Polls until the condition is true, and exits if that takes too long."""
    started = time.monotonic()
    while time.monotonic() - started < TIMEOUT_S:
        with contextlib.suppress(OSError, psycopg2.Error):
            if condition():
                print(f"{what}: after {time.monotonic() - started:.1f} s", flush=True)
                return
        time.sleep(0.2)
    sys.exit(f"FAIL: {what}: timed out after {TIMEOUT_S} s")


class Database:
    """A Patroni process and the PostgreSQL server that it manages."""

    def __init__(self, name, work, ports, store_ports):
        self.name, self.path = name, os.path.join(work, name)
        self.api, self.port = next(ports), next(ports)
        api, address = f"127.0.0.1:{self.api}", f"127.0.0.1:{self.port}"
        with open(self.path + ".yml", "w", encoding="utf-8") as file:
            json.dump({
                "scope": "test", "name": name,
                "restapi": {"listen": api, "connect_address": api},
                # Without use_proxies, this version of Patroni lists the members before it logs in.
                "etcd3": {"hosts": [f"127.0.0.1:{port}" for port in store_ports], "use_proxies": True,
                          "username": "patroni", "password": PASSWORD},
                "watchdog": {"mode": "off"},
                "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8,
                                      "postgresql": {"use_pg_rewind": True}},
                              "initdb": [{"auth": "trust"}, {"locale": "C"}]},
                "postgresql": {"listen": address, "connect_address": address, "data_dir": self.path,
                               "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin")),
                               "pgpass": self.path + ".pgpass",
                               "parameters": {"unix_socket_directories": work},
                               "authentication": {"superuser": {"username": "postgres"},
                                                  "replication": {"username": "replicator"}}},
            }, file)
        self.start()

    def start(self):
        work = os.path.dirname(self.path)
        with open(self.path + ".log", "ab") as log:
            self.process = subprocess.Popen(["patroni", self.path + ".yml"], stdout=log, stderr=log, cwd=work,
                                            env={"PATH": os.defpath, "HOME": work}, **USER)

    def kill(self):
        self.process.kill()
        self.process.wait()
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), \
                open(os.path.join(self.path, "postmaster.pid"), encoding="ascii") as file:
            os.kill(int(file.readline()), signal.SIGQUIT)

    def connect(self):
        connection = psycopg2.connect(host="127.0.0.1", port=self.port, user="postgres")
        connection.autocommit = True
        return contextlib.closing(connection)

    def replicas(self):
        with self.connect() as connection, connection.cursor() as cursor:
            cursor.execute("select count(*) from pg_stat_replication where state = 'streaming'"
                           " and not pg_is_in_recovery()")
            return cursor.fetchone()[0]


def kill_a_worker(build, work, rng):
    """Kills a random worker, unless it is being restarted. Returns the number of workers killed."""
    socket = os.path.join(work, "store", str(rng.randint(1, 3)), "admin.sock")
    status = subprocess.check_output([os.path.join(build, "metastorectl"), "-S", socket, "--json", "status"])
    worker = rng.choice(json.loads(status)["workers"])
    if worker["state"] != "running":
        return 0
    os.kill(worker["pid"], signal.SIGKILL)
    return 1


def run(build, seconds, work, stack):
    ports = map(int, subprocess.check_output([os.path.join(HERE, "free_ports.py"), "12"]).split())
    store = [next(ports) for _ in range(3)]
    peers = [f"http://127.0.0.1:{next(ports)}" for _ in store]
    cluster = ",".join(f"{number}={peer}" for number, peer in enumerate(peers, 1))
    log = stack.enter_context(open(os.path.join(work, "store.log"), "ab"))
    for number, (port, peer) in enumerate(zip(store, peers), 1):
        url = f"http://127.0.0.1:{port}"
        node = stack.enter_context(subprocess.Popen(
            [os.path.join(build, "compat", "etcd"), "--name", str(number),
             "--data-dir", os.path.join(work, "store", str(number)),
             "--listen-client-urls", url, "--advertise-client-urls", url,
             "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
             "--initial-cluster", cluster, "--initial-cluster-state", "new",
             "--initial-cluster-token", "patroni", "--auto-compaction-retention", "1"], stderr=log))
        stack.callback(node.terminate)
    until("the store is ready", lambda: all(request(port, "/readyz") for port in store))
    until("the cluster supports users", lambda: all(
        "\nmetastore_cluster_version 3\n" in request(port, "/metrics")[0] for port in store))
    enable_authentication(store[0])
    databases = {}
    for name in "abc":
        databases[name] = Database(name, work, ports, store)
        stack.callback(databases[name].kill)

    def primary():
        return databases[request(store[0], "/service/test/leader")[0]]

    until("bootstrap", lambda: primary().replicas() == 2)
    first = primary()
    second = next(database for database in databases.values() if database is not first)
    until("switchover accepted", lambda: request(first.api, "/switchover", {"leader": first.name, "candidate": second.name}))
    until("switchover", lambda: primary() is second and second.replicas() == 2)
    second.kill()
    until("failover", lambda: primary() is not second and primary().replicas() == 1)
    second.start()
    until("the old primary follows", lambda: primary().replicas() == 2)

    seed = int(os.environ.get("MS_SEED", random.getrandbits(63)))
    print(f"killing workers for {seconds} s, MS_SEED={seed}", flush=True)
    rng, kills, end = random.Random(seed), 0, time.monotonic() + seconds
    elected = request(store[0], "/service/test/leader")[1]["ETag"]
    # A demotion, however short, would end this connection.
    with primary().connect() as connection, connection.cursor() as cursor:
        cursor.execute("create table kills (number int)")
        while time.monotonic() < end:
            kills += kill_a_worker(build, work, rng)
            cursor.execute("insert into kills values (%s)", [kills])
            time.sleep(rng.uniform(0.1, 0.9))
    if request(store[0], "/service/test/leader")[1]["ETag"] != elected:
        sys.exit("FAIL: the primary lost its leader key while workers were being killed")
    print(f"{kills} workers were killed: the primary did not change, and accepted all writes")


def main():
    work = tempfile.mkdtemp()
    if USER:
        shutil.chown(work, USER["user"])
        os.chmod(work, 0o711)  # the workers have no capabilities, even as root
    try:
        with contextlib.ExitStack() as stack:
            run(os.path.abspath(sys.argv[1]), int(sys.argv[2]), work, stack)
    except BaseException:
        subprocess.run(["tail", "-n", "25", *glob.glob(os.path.join(work, "*.log"))], check=False)
        raise
    finally:
        shutil.rmtree(work, ignore_errors=True)  # PostgreSQL may still be deleting its own files


if __name__ == "__main__":
    main()
