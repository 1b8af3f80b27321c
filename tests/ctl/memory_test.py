"""Sends every RPC and route of gate_table.py many times at once to a node that has the smallest memory limit."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal

import gate_table
from fixture import NODE, STORAGES, ApiCase, b64, free_ports, suspend, until
from gate_client import Connection

LIMIT_BYTES, CONNECTIONS, CALLS = 128 << 20, 4, 20
LARGE_BYTES, LEASE, LEASE_KEYS = 1 << 20, 7, 800
LARGE, ALL_LEASED = {"key": (1, b"/large")}, {"key": (1, b"/leased/"), "range_end": (2, b"/leased0")}
KEYS_OF_LEASE = {"ID": (1, LEASE), "keys": (2, True)}
# Requests with large responses, besides those of the table. A write is never rejected for its response.
READS = [("LEASE_TIME_TO_LIVE", KEYS_OF_LEASE), ("RANGE", LARGE), ("RANGE", ALL_LEASED | {"sort_order": (5, 2), "limit": (3, 127)}),
         ("RANGE_STREAM", ALL_LEASED), ("LEADER", {"name": (1, b"elected")}), ("OBSERVE", {"name": (1, b"elected")}),
         ("WATCH", {"create_request": (1, LARGE | {"start_revision": (3, 1)})}), ("ROLE_GET", {"role": (1, "wide")})]
WRITES = [("PUT", {"key": (1, b"/secret"), "prev_kv": (4, True), "ignore_value": (5, True)}),
          ("TXN", {"success": (2, [{"request_range": (1, LARGE)}]), "failure": (3, [{"request_put": (2, LARGE)}])})]


def encodings(name, fields):
    yield f"gRPC {name}", gate_table.grpc(name, fields)
    if path := gate_table.METHODS[name][1]:
        yield f"JSON {name}", ("POST", "/v3" + path, json.dumps(gate_table.as_json(fields)).encode())


def outcome(response):
    """An error that an idle node would return too counts as served."""
    text = response.headers.get("grpc-message", "").encode() + response.body[:200]
    if b"too many requests" in text or b"in progress" in text:
        return "busy"
    has_failed = (response.headers.get(":status") in (None, "503", "504") or b"internal error" in text
                  or response.headers.get("grpc-status") in ("4", "8", "13", "14"))
    return repr(response) if has_failed else "served"


class Memory(ApiCase):
    def make_cgroup(self):
        """Returns a cgroup with the memory limit, below that of this process."""
        for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            group = pathlib.Path("/sys/fs/cgroup", controllers, path.lstrip("/"), f"test-{os.getpid()}")
            if controllers in ("memory", "") and os.access(group.parent, os.W_OK):
                group.mkdir()
                self.addCleanup(group.rmdir)
                self.addCleanup(until, lambda group=group: not any(file.read_text() for file in group.glob("*.procs")))
                if (limit := group / ("memory.limit_in_bytes" if controllers else "memory.max")).exists():
                    limit.write_text(str(LIMIT_BYTES))
                    return group
        return self.skipTest("needs root, and a memory controller for the cgroups below its own")

    def start(self, *options):
        if os.environ.get("SAN"):
            self.skipTest("a sanitizer needs more memory than the limit")
        group, (port, peer) = self.make_cgroup(), free_ports(2)
        self.node = self.start_server(
            "sh", "-c", 'echo $$ >"$0" && exec "$@"', group / "cgroup.procs", NODE, f"--port={port}",
            f"--cluster=http://127.0.0.1:{peer}", "--data-dir=.", f"--memory-dir={self.dir}", "--request-timeout=30s",
            "--liveness-deadline=60s", "--password-hash=bcrypt", "--bcrypt-cost=4", *options)
        self.port, self.node.url, self.node.socket = port, f"127.0.0.1:{port}", "1/admin.sock"
        self.wait_until_users_are_supported()
        self.workers = self.pids()
        self.call("lease/grant", ID=LEASE, TTL=3600)

    def pids(self):
        return {worker["name"]: worker["pid"] for worker in self.status()["workers"]}

    def attach_keys(self, count, key_bytes):
        for first in range(0, count, 100):
            self.call("kv/txn", success=[{"request_put": {"key": b64(f"/leased/{number:0{key_bytes}}"), "lease": LEASE}}
                                         for number in range(first, first + 100)])

    def at_once(self, name, arguments):
        """Returns the set of outcomes. apid is suspended meanwhile, so that the calls arrive together."""
        is_stream = any(word in name for word in ("WATCH", "OBSERVE"))
        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
            def finish(connection, responses):
                for response in responses:
                    connection.wait(lambda each=response: each.has_ended or is_stream and each.headers)
                return set(map(outcome, responses))

            connections = [stack.enter_context(Connection(self.port)) for _ in range(CONNECTIONS)]
            suspend(self.workers["apid"])
            try:
                responses = [[connection.send(*arguments) for _ in range(CALLS)] for connection in connections]
            finally:
                os.kill(self.workers["apid"], signal.SIGCONT)
            outcomes = set().union(*pool.map(finish, connections, responses))
        self.assertEqual(self.pids(), self.workers, name)
        return outcomes

    def check_every_request(self, *options):
        self.start(*options)
        self.send("PUT", "/large", b"v" * LARGE_BYTES)
        self.send("PUT", "/secret", b"v" * 10_000)
        for election, value in ("elected", "v" * LARGE_BYTES), ("held", "v"):
            self.call("election/campaign", name=b64(election), lease=LEASE, value=b64(value))
        self.attach_keys(LEASE_KEYS, 4000)
        self.call("auth/role/add", name="wide")
        for number in range(30):
            self.call("auth/role/grant", name="wide", perm={"key": b64(f"{number:08000}")})
        reads = [each for request in READS for each in encodings(*request)]
        reads += [("REST GET", ("GET", "/large")), ("REST LIST", ("GET", "/leased/?prefix=true&limit=100"))]
        for name, arguments in reads:
            self.assertIn(self.at_once(name, arguments), ({"served"}, {"served", "busy"}), name)
        for name, arguments in (each for request in WRITES for each in encodings(*request)):
            self.assertEqual(self.at_once(name, arguments), {"served"}, name)
        version = self.call("kv/range", key=b64("/secret"), keys_only=True)["kvs"][0]["version"]
        self.assertEqual(int(version), 1 + 2 * CONNECTIONS * CALLS)
        for _, name, arguments in gate_table.requests():
            self.assertLessEqual(self.at_once(name, arguments), {"served", "busy"}, name)

    def test_every_request_with_the_memory_engine(self):
        self.check_every_request()

    def test_every_request_with_rocksdb(self):
        self.check_every_request(*self.rocksdb())

    def test_small_puts_that_copy_a_large_value(self):
        self.start()
        self.send("PUT", "/large", b"v" * LARGE_BYTES)
        outcomes = self.at_once("PUT", gate_table.grpc("PUT", LARGE | {"ignore_value": (5, True)}))
        self.assertEqual(outcomes, {"served"})

    def rocksdb(self):
        return STORAGES[1] if STORAGES[1:] else self.skipTest("built without RocksDB")

    def test_a_lone_response_may_exceed_the_limit_for_all_responses(self):
        self.start(*self.rocksdb())
        self.attach_keys(3500, 4000)
        self.assertEqual(len(self.call("lease/timetolive", ID=LEASE, keys=True)["keys"]), 3500)
        for name, arguments in encodings("LEASE_TIME_TO_LIVE", KEYS_OF_LEASE):
            self.assertEqual(self.at_once(name, arguments), {"served", "busy"})
        deleted = self.call("kv/deleterange", key=b64("/leased/"), range_end=b64("/leased0"), prev_kv=True)
        self.assertEqual(len(deleted["prev_kvs"]), 3500)
        self.assertEqual(self.pids(), self.workers)
