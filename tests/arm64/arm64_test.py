"""Tests the arm64 build in GUEST_BUILD on emulated machines, alone and together with this machine's build.

Emulation keeps the memory ordering of the host, so tests/ordering/ covers that.
"""
import glob
import os
import re
import shlex
import sys

from fixture import LIVENESS_DEADLINE, STORAGES, Case, as_export, free_ports, until
from machine import Machine

BUILD = "/source/" + os.environ["GUEST_BUILD"]
PROGRAMS = f"MS_BINARY={BUILD}/metastore MS_CTL={BUILD}/metastorectl"
# A line for each test shows that the machine does not hang. The test that is left out restarts a member
# hundreds of times, which is too slow under emulation.
UNIT_OPTIONS = "--verbose --filter '*/!(*_after_any_two_rounds_of_faults)'"
# Values of many sizes, and bytes that differ between a signed and an unsigned char.
PAIRS = [(f"/{letter}/{size}", letter * size) for letter in "aä" for size in (0, 1, 1000, 5000, 20000, 70000)]


class OnMachine:
    """The tests that run with each kernel."""

    @classmethod
    def setUpClass(cls):
        cls.port, *cls.peer_ports = free_ports(4)
        cls.machine = cls.enterClassContext(Machine())
        cls.machine.boot(cls.flavor, guest_ports=[cls.port, cls.peer_ports[0]], host_ports=cls.peer_ports[1:])
        assert cls.machine.run("grep -m1 KernelPageSize /proc/self/smaps").split()[1] == str(cls.page_kib)

    def run_criterion(self, program, options):
        output = self.machine.run(f"{PROGRAMS} MS_OPERATIONS=4000 {BUILD}/{program} {options}")
        print(f"\n    {program}: {re.search('Passing: [0-9]+', output)[0]} ", end="", file=sys.stderr, flush=True)
        return output

    def run_unit_tests(self, component):
        for source in sorted(glob.glob(f"tests/unit/{component}/**/*_test.c", recursive=True)):
            if "rocks" not in source or len(STORAGES) > 1:
                with self.subTest(source):
                    self.run_criterion(source.removesuffix(".c"), UNIT_OPTIONS)

    def test_unit_common(self):
        self.run_unit_tests("common")

    def test_unit_raftd(self):
        self.run_unit_tests("raftd")

    def test_unit_storaged(self):
        self.run_unit_tests("storaged")

    def test_unit_apid(self):
        self.run_unit_tests("apid")

    def test_unit_supervisor(self):
        self.run_unit_tests("supervisor")

    def test_sandbox(self):
        # An emulated machine can be too slow to receive the request of 34 MB in time.
        output = self.run_criterion("tests/system/sandbox_test", "--verbose --filter 'sandbox/!(a_large_request_*)'")
        self.assertIn("[PASS] sandbox::no_worker_can_escape", output)

    def test_worker_kills(self):
        for options in STORAGES:
            with self.subTest(options):
                arguments = " ".join(options).replace("=", " ")
                output = self.machine.run(f"{PROGRAMS} {BUILD}/crash-test --no-time-limit --seconds 20 {arguments}")
                print("\n" + output, file=sys.stderr)

    def start_guest_node(self, *options):
        """Starts a node with the data directory /data, and returns the options with which metastorectl reaches it."""
        self.addCleanup(self.stop_guest_node)
        self.machine.run(f"{BUILD}/metastore --data-dir=/data --port={self.port} "
                         f"--liveness-deadline={LIVENESS_DEADLINE} {shlex.join(options)} >/node.log 2>&1 &")
        try:
            until(lambda: "is ready" in self.machine.run(
                f"pidof metastore; ! wget -qO- 127.0.0.1:{self.port}/readyz || echo is ready"),
                "the arm64 node", pause_s=0.5)
        except AssertionError as error:
            error.add_note(self.machine.run("cat /node.log"))
            raise
        return f"--endpoints=127.0.0.1:{self.port}"

    def stop_guest_node(self):
        self.machine.run("killall -q metastore || true")
        until(lambda: not self.machine.run("pidof metastore || true"), "the arm64 node to stop")
        self.assertNotRegex(self.machine.run("cat /node.log"), "blocked|not sandboxed|corrupt|diverge")

    def passed_state_checks(self):
        metrics = self.machine.run(f"wget -qO- 127.0.0.1:{self.port}/metrics | grep ^metastore_state_checks_passed")
        return int(metrics.split()[-1])

    def test_mixed_cluster(self):
        """The arm64 member catches up from a snapshot or a checkpoint, leads, and has the same state."""
        peers = ",".join(f"http://127.0.0.1:{port}" for port in self.peer_ports)
        for number, storage in enumerate(STORAGES):
            options = [f"--cluster={peers}", "--snapshot-count=5", "--snapshot-catch-up-entries=1",
                       "--heartbeat-interval=200", "--election-timeout=2000", "--state-check-interval=2s", *storage]
            data = f"{self.dir}/{number}"
            nodes = [self.start_node(port, f"{data}/{member}", f"--id={member}", f"--data-dir={data}", *options)
                     for member, port in enumerate(free_ports(2), 2)]
            self.env["METASTORE_ENDPOINTS"] = nodes[0].url
            self.machine.run("rm -rf /data")
            self.start_guest_node("--id=1", *options)
            self.wait_for_cluster_version(3, nodes[0].socket)
            self.stop_guest_node()
            behind = self.local_status(nodes[0])["node"]["last_index"]
            self.ctl("import", stdin=as_export(PAIRS))
            until(lambda: [self.ctl("put", "/filler", "x" * 50000)] and
                  all(self.local_status(node)["node"]["first_index"] > behind + 1 for node in nodes), "log compaction")
            nodes = [self.restart(node) for node in nodes]  # raftd forgets the entries in its cache

            guest = self.start_guest_node("--id=1", "--leader-priority=2", *options)
            until(lambda: self.local_status(nodes[0])["node"]["leader"] == 1, "the arm64 member to lead")
            self.ctl(guest, "del", "--prefix", "/a/")
            self.ctl(guest, "put", "/ö", "from arm64")
            self.assertEqual(self.json(guest, "export"), self.json("export"))
            self.assertIn("snapshot installed", self.machine.run("cat /node.log"))
            passed = self.passed_state_checks()
            until(lambda: self.passed_state_checks() >= passed + 2, "a whole state check", pause_s=0.5)
            self.stop_guest_node()
            for node in nodes:
                self.kill(node)

    def test_data_and_backups_move_in_both_directions(self):
        shared = self.machine.shared
        for storage in STORAGES:
            port, peer_port = free_ports(2)
            options = [f"--cluster=http://127.0.0.1:{peer_port}", *storage]
            self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{port}"

            def start(name):
                return self.start_node(port, f"{shared}/{name}/1", f"--data-dir={shared}/{name}", *options)

            self.machine.run("rm -rf /data /shared/*")
            node = start("first")
            self.ctl("import", stdin=as_export(PAIRS))
            self.ctl("-S", node.socket, "backup", f"{shared}/host.backup")
            first = self.json("export")
            self.assertEqual(node.stop(), 0)

            self.machine.run("cp -r /shared/first /data")
            guest = self.start_guest_node(*options)
            self.assertEqual(self.json(guest, "export"), first)
            self.ctl(guest, "put", "/ö", "from arm64")
            second = self.json(guest, "export")
            self.machine.run(f"{BUILD}/metastorectl -S /data/1/admin.sock backup /guest.backup")
            self.stop_guest_node()
            self.machine.run("cp -r /data /guest.backup /shared && rm -r /data /guest.backup")

            self.ctl("restore", "--keep-revision", f"--data-dir={shared}/restored", *options, f"{shared}/guest.backup")
            for name in "data", "restored":
                node = start(name)
                self.assertEqual(self.json("export"), second, name)
                self.assertEqual(node.stop(), 0)
            self.machine.run(f"cp /shared/host.backup / && {BUILD}/metastorectl restore --keep-revision "
                             f"--data-dir=/data {shlex.join(options)} /host.backup")
            self.assertEqual(self.json(self.start_guest_node(*options), "export"), first)
            self.stop_guest_node()


class Pages4k(OnMachine, Case):
    flavor, page_kib = "arm64", 4


class Pages16k(OnMachine, Case):
    flavor, page_kib = "arm64-16k", 16
