"""Causes each disaster of deploy/docs/disaster-recovery.md, and runs the commands of the guide."""
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import types

from fixture import CTL, FAILED, LIVENESS_DEADLINE, NODE, Case, free_ports, until

GUIDE = (pathlib.Path(__file__).parents[2] / "deploy/docs/disaster-recovery.md").read_text(encoding="utf-8")
NATIVE, ETCD, CORRUPT_MEMBER, LOST_MEMBER, LOST_QUORUM, CORRUPT_NODE, BACKUP = (
    block.splitlines() for block in re.findall(r"```sh\n(.*?)```", GUIDE, re.S))
MARKER = "a value that is easy to find in the log"


class Runbook:
    def begin(self, size):
        """Starts a cluster with a few keys."""
        directory, ports = os.path.dirname(NODE), free_ports(2 * size)
        self.env = {name: value for name, value in self.env.items() if not name.startswith("ETCD")}
        self.env.update(PATH=os.pathsep.join([f"{directory}/compat", directory, os.defpath]),
                        METASTORE_MEMORY_DIR=self.dir, METASTORE_MEMORY_LIMIT="512M",
                        METASTORE_LIVENESS_DEADLINE=LIVENESS_DEADLINE, BACKUP="backup", TOKEN="second")
        self.machines = [types.SimpleNamespace(number=number + 1, url=f"http://127.0.0.1:{ports[number]}",
                                               peer=f"http://127.0.0.1:{ports[size + number]}")
                         for number in range(size)]
        self.live = self.machines[0]
        self.env["METASTORE_ENDPOINTS"] = ",".join(machine.url for machine in self.machines)
        for machine in self.machines:
            self.run_block(["$START"], machine)
        self.keys = []
        for _ in range(3):
            self.assert_recovered()

    def member_id(self, machine):
        members = self.json("-e", self.live.url, "member", "list")[0]
        return str(next(member["id"] for member in members if member["peer_url"] == machine.peer))

    def script(self, line, machine):
        """Returns the arguments that run a line of the guide on the machine."""
        variables = {"ID": self.member_id(machine) if line.endswith("$ID") else str(machine.number),
                     "NAME": f"db{machine.number}", "DIR": f"db{machine.number}", "PEER": machine.peer,
                     "CLUSTER": ",".join(map(self.cluster_entry, self.machines)), "LIVE": self.live.url,
                     "OPTIONS": self.options.format_map(vars(machine)) + " --heartbeat-interval=20 --election-timeout=500"}
        assignments = [f"{name}={shlex.quote(value)}" for name, value in variables.items()]
        return "sh", "-euc", "\n".join([*assignments, *self.definitions, line])

    def run_block(self, lines, machine):
        for line in lines:
            if line.startswith("$START"):
                machine.node = self.spawn(*self.script(f"exec {line}", machine))
                self.addCleanup(self.kill, machine.node)
            elif "member promote" in line:
                until(lambda: self.succeeds(*self.script(line, machine)))
            else:
                self.output = self.execute(*self.script(line.removesuffix("&&"), machine))

    def succeeds(self, *args):
        return subprocess.run(args, env=self.env, cwd=self.dir, capture_output=True, check=False).returncode == 0

    def data(self, machine):
        return pathlib.Path(self.dir, self.execute(*self.script("echo $DATA", machine)).strip())

    def assert_recovered(self, machines=None):
        """Checks that the machines are the voters, have all keys and accept a write."""
        machines = machines or self.machines
        for machine in machines:
            until(lambda: self.assertIsNone(machine.node.poll()) or self.succeeds(CTL, "-e", machine.url, "list"))
            self.assertEqual(self.raw("-e", machine.url, "list").split(), self.keys)
        self.keys.append(f"/{len(self.keys)}")
        self.ctl("-e", machines[-1].url, "put", self.keys[-1], MARKER)
        until(lambda: re.match(r".*\bhealthy", self.ctl("-e", self.live.url, "status")))
        members = self.json("-e", self.live.url, "member", "list")[0]
        self.assertCountEqual([(member["peer_url"], member["role"]) for member in members],
                              [(machine.peer, "voter") for machine in machines])

    def corrupt_log(self, machine, which):
        """Kills the node, and flips a bit in its first (0) or last (-1) write."""
        until(lambda: self.raw("-e", machine.url, "list").split() == self.keys)
        self.kill(machine.node)
        segment, = (path for path in (self.data(machine) / "wal").glob("*.wal") if MARKER.encode() in path.read_bytes())
        offset = [match.start() for match in re.finditer(MARKER.encode(), segment.read_bytes())][which]
        with segment.open("r+b") as file:
            file.seek(offset)
            file.write(bytes([ord(MARKER[0]) ^ 1]))

    def test_a_corrupt_member(self):
        self.begin(3)
        self.corrupt_log(self.machines[2], 0)
        self.run_block(CORRUPT_MEMBER, self.machines[2])
        self.assert_recovered()

    def test_a_lost_member_and_a_lost_quorum(self):
        self.begin(3)
        first, second, third = self.machines
        self.kill(third.node)
        shutil.rmtree(self.data(third).parent)
        self.run_block(LOST_MEMBER, third)
        self.assert_recovered()

        self.assertEqual(self.raw("-e", second.url, "list").split(), self.keys)
        for machine in self.machines:
            self.kill(machine.node)
        self.live = second
        self.run_block(LOST_QUORUM, second)
        self.assert_recovered([second])
        for machine in first, third:
            self.run_block([line for line in LOST_MEMBER if "member remove" not in line], machine)
        self.assert_recovered()

    def test_a_corrupt_single_node(self):
        self.begin(1)
        self.assert_recovered()
        self.ctl("put", "/later", "v")
        self.keys.append("/later")
        self.corrupt_log(self.live, -1)
        self.execute(*self.script("$START", self.live), status=FAILED)
        self.run_block(CORRUPT_NODE, self.live)
        self.assertIn("missing:", self.output)
        self.keys = self.keys[:-2]
        self.assert_recovered()

    def test_restoring_a_backup(self):
        self.begin(3)
        self.ctl("-S", next(pathlib.Path(self.dir, "db1").rglob("admin.sock")), "backup", "backup")
        self.ctl("del", "/", "--prefix")
        for machine in self.machines:
            self.kill(machine.node)
        shutil.rmtree(self.data(self.machines[2]).parent)
        keys = list(self.keys)
        for self.env["TOKEN"] in "second", "third":
            for machine in self.machines:
                self.kill(machine.node)
            for machine in self.machines:
                self.run_block(BACKUP, machine)
            self.keys = list(keys)
            self.assert_recovered()


class NativeOptions(Runbook, Case):
    definitions = NATIVE
    options = "--listen-client-urls={url}"

    @staticmethod
    def cluster_entry(machine):
        return machine.peer


class EtcdFlags(Runbook, Case):
    definitions = ETCD
    options = "--listen-client-urls={url} --advertise-client-urls={url} --listen-peer-urls={peer}"

    @staticmethod
    def cluster_entry(machine):
        return f"db{machine.number}={machine.peer}"
