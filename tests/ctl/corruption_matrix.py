"""The corruption matrix: corrupts the files of stopped nodes, starts the nodes, and classifies what they do.

Usage: corruption_matrix.py [PATTERN [SAMPLE]]

Without a pattern, MS_SEED chooses the backend of each case. A pattern is a regular expression that selects from the
names of all cases, such as memory+wal/killed/leader/snapshot/flip-middle. A "+" in it stands for itself.
With SAMPLE, only that many of the selected cases run, which MS_SEED chooses.

A case that has an effect runs again with another member dead, and with a transient fault in place of the corruption.
"""
import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import socket
import sys
import time

import corruption
from fixture import CTL, NODE, TIMEOUT_S, Case, b64, free_ports, until

SEED = int(os.environ.get("MS_SEED") or random.SystemRandom().getrandbits(32))
PRELOAD = os.path.join(os.path.dirname(NODE), "tests/ctl/unreadable.so")
FAULTY_DISK = {"LD_PRELOAD": PRELOAD, "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
ELECTION_TIMEOUT_S = 0.2
HARMLESS, REPAIRED, REJECTED, WRONG, FAILED = "harmless", "repaired", "rejected", "silently wrong", "failed"
SERVED, OUTAGE, RECOVERED, RESTARTED = "one dead: served", "one dead: outage", "transient: served", "transient: exited"
OUTCOMES = HARMLESS, REPAIRED, REJECTED, SERVED, OUTAGE, RECOVERED, RESTARTED, WRONG, FAILED
CORRUPTION = re.compile("corrupt|diverge", re.I)
REMEDY = re.compile("restore|replace (this|the) member|remove the member|member replace", re.I)
EVERYTHING = {"key": b64("\0"), "range_end": b64("\0")}


class BadOutcome(Exception):
    """Ends a case with an outcome and its explanation."""


class Machine:
    """One member's directories and ports, and its process while it runs."""

    def __init__(self, root, name, port, peer_port):
        self.name, self.dir, self.port, self.peer = name, f"{root}/{name}", port, f"http://127.0.0.1:{peer_port}"
        self.process = None

    def request(self, path, body=None):
        """Returns the status and the text of the response. The status is 0 if there is no response."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)) as connection:
            try:
                connection.request("GET" if body is None else "POST", path, body and json.dumps(body))
                response = connection.getresponse()
                return response.status, response.read().decode()
            except (OSError, http.client.HTTPException) as error:
                return 0, str(error)

    def call(self, path, **fields):
        status, text = self.request("/v3/" + path, fields)
        return json.loads(text) if status == 200 else None

    def is_ready(self):
        return self.request("/readyz")[0] == 200

    def has_exited(self):
        return self.process.poll() is not None

    def warnings(self):
        log = os.pread(self.process.log.fileno(), 1 << 20, 0).decode(errors="replace")
        return "\n".join(line for line in log.splitlines() if not re.match(r"\S+ (info|debug) ", line))


class Cluster(Case):
    """Runs machines. Leaving the `with` block kills them."""

    def __init__(self, backend, machines):
        super().__init__()
        self.backend, self.machines = backend, machines

    def __enter__(self):
        self.setUp()
        return self

    def __exit__(self, *_):
        self.doCleanups()

    def start(self, machines, *options, **env):
        engine, log = self.backend.split("+")
        for machine in machines:
            os.makedirs(f"{machine.dir}/memory", exist_ok=True)
            machine.process = self.spawn(*self.node_command(
                f"--name={machine.name}", f"--port={machine.port}", f"--data-dir={machine.dir}/data",
                "--initial-cluster=" + ",".join(f"{each.name}={each.peer}" for each in self.machines),
                f"--memory-dir={machine.dir}/memory", "--memory-limit=64M", f"--storage={engine}", f"--raft-log={log}",
                "--max-request-bytes=64K", "--heartbeat-interval=40", f"--election-timeout={ELECTION_TIMEOUT_S * 1000:.0f}",
                "--request-timeout=1s", "--snapshot-catch-up-entries=0", *options), **env)
            self.addCleanup(self.kill, machine.process)

    def stop(self, machines, how):
        for machine in machines:
            machine.process.terminate() if how == "clean" else machine.process.kill()
        for machine in machines:
            self.assertEqual(machine.process.status(), 0 if how == "clean" else -9)
            self.kill(machine.process)

    def status(self, machine):
        return self.local_status(f"{machine.dir}/data/admin.sock")["node"]

    def copy(self, source, target):
        self.execute("sh", "-c", 'rm -rf "$1" && cp -a --sparse=always "$0" "$1"', source, target)


class Scenario(Cluster):
    """Builds the directories of a stopped cluster once, and runs each of its cases on a copy of them."""

    def __init__(self, backend, stop, layout):
        super().__init__(backend, [])
        self.how_stopped, self.layout = stop, layout
        self.keys, self.revision = {}, 0  # the acknowledged writes

    def put(self, machine, key, value):
        def is_acknowledged():
            response = machine.call("kv/put", key=b64(key), value=b64(value))
            self.revision = int(response["header"]["revision"]) if response else self.revision
            return response
        until(is_acknowledged)
        self.keys[b64(key)] = (b64(value), self.revision)

    def write(self, prefix, count):
        """Writes through the leader, which it returns. Every tenth value is one that RocksDB stores separately."""
        def find_leader():
            return next((each for each in self.machines if self.status(each)["state"] == "leader"), None)

        leader = until(lambda: all(each.is_ready() for each in self.machines) and find_leader())
        for number in range(count):
            self.put(leader, f"{prefix}/{number % 50}", f"{prefix}-{number}-" * (1 if number % 10 else 200))
        until(lambda: all(each.call("kv/range", key=b64("a")) for each in self.machines))
        return leader

    def fill_segment(self):
        """Writes 4 MiB to the log, in transactions that change nothing, so that the state stays small."""
        compare = [{"key": b64("absent"), "target": "VALUE", "value": b64("x" * 45000)}]
        for _ in range(95):
            until(lambda: self.machines[0].call("kv/txn", compare=compare, success=[{"request_put": {"key": b64("x")}}]))

    def build(self):
        """Leaves a compacted log, a state or snapshot for the compacted entries, and later entries in several files."""
        size = 1 if self.layout == "single" else 3
        self.live, ports = f"{self.dir}/live", free_ports(2 * size)
        for port in ports:  # keeps other tests from reserving the ports between two cases
            holder = self.enterContext(socket.socket())
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            holder.bind(("127.0.0.1", port))
        self.machines = [Machine(self.live, "abc"[i], ports[i], ports[size + i]) for i in range(size)]
        for run in ("first", "second"):
            self.start(self.machines, "--snapshot-count=20")
            self.write(run, 30)
            if run == "second":
                while any(self.status(each)["first_index"] <= passed for each in self.machines):
                    self.write(run, 20)
            until(lambda: all(self.status(each)["cluster_version"] >= 2 for each in self.machines))
            passed = self.revision + 40  # the log also has entries that are not writes
            self.stop(self.machines, "clean")
            if run == "first":
                self.copy(self.live, f"{self.dir}/run")
        self.start(self.machines)
        self.write("third", 30)
        if self.backend.endswith("wal"):
            self.fill_segment()
        self.leader = self.write("fourth", 30)
        self.follower, self.behind = [each for each in self.machines if each is not self.leader] or (None, None)
        self.copy(self.live, f"{self.dir}/write")
        running = list(self.machines)
        if self.layout == "holder":
            running.remove(self.behind)
            self.stop([self.behind], "killed")
        self.put(self.leader, "last", corruption.LAST_VALUE)
        until(lambda: all(each.call("kv/range", key=b64("a")) for each in running))
        self.stop(running, self.how_stopped)
        for machine in self.machines if self.how_stopped == corruption.POWER else ():
            corruption.lose_power(machine.dir)
        if self.layout == "repairing":
            self.interrupt_repair(self.follower)
        self.copy(self.live, f"{self.dir}/intact")
        self.files = {(age, each): corruption.discover(f"{self.dir}/{age}/{each.name}")
                      for age in ("run", "write", "intact") for each in self.machines}

    def interrupt_repair(self, machine):
        for name in ("snap", "state-rocksdb", "memory-checkpoint"):
            self.execute("rm", "-rf", f"{machine.dir}/data/{name}")
        self.start([machine])
        until(lambda: CORRUPTION.search(machine.request("/readyz")[1]))
        self.stop([machine], self.how_stopped)


class Trial(Cluster):
    """Runs one case."""
    variant = ""

    def __init__(self, scenario, cell):
        super().__init__(scenario.backend, scenario.machines)
        self.scenario, self.cell, self.rng = scenario, cell, random.Random(f"{SEED}/{cell}")
        self.victims = {"single": self.machines, "all": self.machines,
                        "leader": [scenario.leader]}.get(cell.placement, [scenario.follower])
        self.paths, self.notes = {}, []
        self.preload = FAULTY_DISK if cell.corruption == "eio" else {}
        self.may_give_up = cell.placement == "all"

    def corrupt(self, victim, path, older, position):
        return corruption.inflict(self.cell, f"{victim.dir}/{path}", older, position, self.rng)

    def inflict(self):
        scenario, cell = self.scenario, self.cell
        for position, victim in enumerate(self.victims):
            files = scenario.files["intact", victim]
            for kind in [part for part in cell.kind.parts if files[part]] or [cell.kind.name]:
                self.assertTrue(files[kind], "the scenario has no such file")
                path = self.paths[victim] = self.rng.choice(files[kind])
                older = None
                if cell.corruption == "older":  # A file of the same kind stands in for one that did not exist yet.
                    known = scenario.files[cell.region, victim][kind]
                    candidates = (f"{scenario.dir}/{cell.region}/{victim.name}/{each}" for each in [path, *known])
                    older = next(filter(os.path.exists, candidates), None)
                self.notes.append(self.corrupt(victim, path, older, position))

    def check_says_valid(self, victim):
        check = self.spawn(CTL, "check", f"{victim.dir}/data", **self.preload)
        check.stdout.read()
        self.assertIn(check.status(), (0, 1))
        return check.status() == 0

    def serves(self, machine):
        """Returns true if a linearizable read succeeds. It must then return exactly the acknowledged writes."""
        response = machine.is_ready() and machine.call("kv/range", **EVERYTHING)
        if not response:
            return False
        found = {kv["key"]: (kv.get("value"), int(kv["mod_revision"])) for kv in response.get("kvs", [])}
        found.pop(b64("new"), None)
        if found != self.scenario.keys:
            wrong = sorted({key for key, _ in found.items() ^ self.scenario.keys.items()})
            raise BadOutcome(WRONG, f"{machine.name} serves {len(wrong)} wrong or missing keys")
        return True

    def accepts_writes(self, machine):
        response = machine.call("kv/put", key=b64("new"))
        if response and int(response["header"]["revision"]) <= self.scenario.revision:
            raise BadOutcome(WRONG, f"{machine.name} reuses revision {response['header']['revision']}")
        return response

    def passed_state_check(self, machine):
        """A state check covers what a read does not return, such as the history."""
        return len(self.machines) == 1 or re.search(r"^metastore_state_checks_passed_total [1-9]",
                                                    machine.request("/metrics")[1], re.M)

    def reports_corruption(self, machine):
        """Also verifies what the member serves, because it may be the only one that does."""
        return not self.serves(machine) and CORRUPTION.search(machine.request("/readyz")[1])

    def waits_for_operator(self):
        """A member that has lost nothing itself only reports that there is no leader.

        A member that can still read its keys, but not its whole state, only has the alarm.
        """
        waiting = [each for each in self.machines if self.reports_corruption(each)]
        return waiting and all(each in waiting or "no leader" in each.request("/readyz")[1]
                               or "CORRUPT" in str(each.call("maintenance/alarm")) for each in self.machines)

    def recovers(self):
        """Returns true once all members work, or false once the corrupt ones have exited or given up."""
        steps = [(each, step) for step in (self.serves, self.accepts_writes, self.passed_state_check, self.serves)
                 for each in self.machines]
        deadline, hopeful_at = time.monotonic() + TIMEOUT_S, time.monotonic()
        while steps := list(itertools.dropwhile(lambda pair: pair[1](pair[0]), steps)):
            if any(each.has_exited() for each in self.machines):
                return False
            # Members that all wait for a repair do so until an operator acts, so there is no event to wait for.
            if not self.may_give_up or not self.waits_for_operator():
                hopeful_at = time.monotonic()
            if time.monotonic() > hopeful_at + 10 * ELECTION_TIMEOUT_S:
                return False
            if time.monotonic() > deadline:
                machine, step = steps[0]
                raise BadOutcome(FAILED, f"{machine.name} never {step.__name__}: {machine.request('/readyz')[1].strip()}")
            time.sleep(0.03)
        return True

    def start_without_the_intact_holder(self):
        """Gives the two other members time to elect a leader that lacks the last write."""
        others = [each for each in self.machines if each is not self.scenario.leader]
        self.start(others, **self.preload)
        until(lambda: all(each.has_exited() or each.request("/livez")[0] == 200 for each in others))
        deadline = time.monotonic() + 8 * ELECTION_TIMEOUT_S
        while time.monotonic() < deadline and not any(map(self.serves, others)):
            time.sleep(0.03)
        self.start([self.scenario.leader], **self.preload)

    def check_rejection(self):
        if self.cell.placement not in ("single", "all"):
            raise BadOutcome(FAILED, "corruption of a minority needs an operator")
        for victim in [each for each in self.victims if each.has_exited()]:
            warnings, (directory, name) = victim.warnings(), os.path.split(self.paths[victim])
            names_it = name in warnings or directory != "data" and directory.split("/")[1] in warnings
            # A running node first restarts storaged after a read error, until it reaches the restart limit.
            statuses = (1, 3) if self.cell.corruption == "eio" else (1,)
            if victim.process.status() not in statuses or not names_it or not REMEDY.search(warnings):
                raise BadOutcome(FAILED, f"{victim.name} exits with {victim.process.status()}; expected 1, the file and a remedy")
        if self.cell.placement == "single":  # The rejection must not have destroyed anything else.
            (victim, path), = self.paths.items()
            self.kill(victim.process)
            self.copy(f"{self.scenario.dir}/intact/{victim.name}/{path}", f"{victim.dir}/{path}")
            self.start([victim])
            if not self.recovers():
                raise BadOutcome(FAILED, "the node does not start after the corruption is undone")

    def classify(self):
        called_valid = [victim for victim in self.victims if self.check_says_valid(victim)]
        if self.cell.placement == "holder":
            self.start_without_the_intact_holder()
        else:
            self.start(self.machines, **self.preload)
        has_recovered = self.recovers()
        affected = [victim for victim in self.victims if victim.has_exited() or CORRUPTION.search(victim.warnings())]
        # In a cluster, only the other members can tell that a log is an older copy.
        is_detectable = not (self.cell.corruption == "older" and self.cell.kind.holds == "log" and len(self.machines) > 1)
        if self.cell.kind.holds and is_detectable and set(affected) & set(called_valid):
            raise BadOutcome(WRONG, "`check` calls the directory valid")
        if not has_recovered:
            self.check_rejection()
        return REJECTED if not has_recovered else REPAIRED if affected else HARMLESS

    def outcome(self):
        """Returns the outcome of the case, and prints the details of a bad one."""
        try:
            self.copy(f"{self.scenario.dir}/intact", self.scenario.live)
            self.inflict()
            return self.classify()
        except (BadOutcome, AssertionError) as error:
            outcome, reason = error.args if isinstance(error, BadOutcome) else (FAILED, error)
            logs = [f"{each.name}: {line[:400]}" for each in self.machines if each.process and not each.process.log.closed
                    for line in each.warnings().splitlines()[-12:]]
            print("\n    ".join([f"FAIL {self.cell}{self.variant}: {outcome}: {reason}", *self.notes, *logs]), flush=True)
            return outcome


class DeadMemberTrial(Trial):
    """Runs one case while another member is dead. That is the former leader if possible, whose log is the longest."""
    variant = " with a dead member"

    def setUp(self):
        super().setUp()
        self.may_give_up = False  # The same corruption was repaired with all members running.

    def has_lost_its_only_state(self, machine):
        return (os.path.exists(f"{machine.dir}/data/quarantine") and not os.listdir(f"{machine.dir}/data/snap")
                and self.status(machine)["first_index"] > 1)

    def find_excuse(self, survivors):
        """Returns the reason why no algorithm could let the survivors serve, or None."""
        if not any(map(self.reports_corruption, survivors)):
            return None
        if not all(each.request("/livez")[0] == 200 for each in survivors):
            return None
        for victim, other in itertools.permutations(survivors):
            own, others = self.status(victim), self.status(other)
            lost = max(map(int, re.findall(r"lost_index=(\d+)", victim.warnings())), default=0)
            if lost > max(own["last_index"], others["last_index"]):
                return "only the dead member has an intact copy of a log entry"
            if self.cell.stop == corruption.POWER and corruption.is_loss_unbounded(victim.dir):
                return "only the dead member knows where the log ended"
            if os.path.exists(f"{victim.dir}/data/quarantine") and others["last_index"] + 1 < own["first_index"]:
                return "only the dead member has an intact state that covers the compacted entries"
        # The same corruption can spare one member, for example in a file that its database no longer reads.
        if self.cell.placement == "all" and all(map(self.has_lost_its_only_state, survivors)):
            return "only the dead member has an intact state"
        return None

    def find_outage(self, survivors):
        """Returns None once the survivors work, or the reason for an outage that has lasted for several elections."""
        steps = [(each, step) for step in (self.serves, self.accepts_writes, self.serves) for each in survivors]
        deadline, hopeful_at = time.monotonic() + TIMEOUT_S, time.monotonic()
        while steps := list(itertools.dropwhile(lambda pair: pair[1](pair[0]), steps)):
            if time.monotonic() > deadline or any(each.has_exited() for each in survivors):
                raise BadOutcome(FAILED, f"avoidable outage: {[each.request('/readyz')[1] for each in survivors]}")
            if not (excuse := self.find_excuse(survivors)):
                hopeful_at = time.monotonic()
            elif time.monotonic() > hopeful_at + 5 * ELECTION_TIMEOUT_S:
                return excuse
            time.sleep(0.05)
        return None

    def classify(self):
        dead = self.scenario.follower if self.cell.placement == "leader" else self.scenario.leader
        survivors = [each for each in self.machines if each is not dead]
        self.start(survivors, **self.preload)
        if not (reason := self.find_outage(survivors)):
            return SERVED
        print(f"outage of {self.cell}{self.variant}: {reason}", flush=True)
        self.start([dead], **self.preload)
        if not self.recovers():
            raise BadOutcome(FAILED, "the outage does not end when the dead member returns")
        return OUTAGE


class TransientTrial(Trial):
    """Runs one case with a fault that changes no file, and ends once the members have reacted to it."""
    variant = " with a transient fault"

    def setUp(self):
        super().setUp()
        self.may_give_up = False
        self.faults = {each: corruption.TransientFault.create(f"{self.dir}/{each.name}") for each in self.machines}

    def start(self, machines, *options):
        for machine in machines:
            super().start([machine], *options, **FAULTY_DISK, MS_TRANSIENT_FAULT=f"{self.dir}/{machine.name}")

    def corrupt(self, victim, path, older, position):
        return self.faults[victim].imitate(self.cell, os.path.realpath(f"{victim.dir}/{path}"), position, self.rng)

    def has_reacted(self, victim):
        if victim.has_exited() or re.search("corrupt|worker died", victim.warnings()):
            return True
        if self.cell.placement == "all" and any(each.has_exited() or CORRUPTION.search(each.warnings()) for each in self.victims):
            return victim.request("/livez")[0] == 200  # It may have no quorum.
        return victim.is_ready()

    def classify(self):
        self.start(self.machines)
        for victim in self.victims:
            until(lambda: self.has_reacted(victim), "a reaction to the fault", 0.03)
        return self.end_faults()

    def end_faults(self):
        """Returns the outcome once the cluster has recovered."""
        for fault in self.faults.values():
            fault.stop()
        restarted = set()
        while not self.recovers():  # Like etcd, a node may exit after an I/O error. Its service manager restarts it.
            exited = {each for each in self.machines if each.has_exited()}
            if exited & restarted or exited - set(self.victims):
                raise BadOutcome(FAILED, "a node exits although its disk works")
            self.start(exited)
            restarted |= exited
        return RESTARTED if restarted else RECOVERED


def run_case(scenario, cell):
    """Returns the outcomes of a case and of its variants."""
    def run_trial(kind):
        with kind(scenario, cell) as trial:
            return trial.outcome()

    outcomes = [run_trial(Trial)]
    if outcomes[0] == REPAIRED and cell.placement != "single":
        outcomes.append(run_trial(DeadMemberTrial))
    if outcomes[0] in (REPAIRED, REJECTED):
        outcomes.append(run_trial(TransientTrial))
    return outcomes


def layout_of(cell):
    return cell.backend, cell.stop, "three" if cell.placement in ("follower", "leader", "all") else cell.placement


def run_scenario(cells, finished):
    """`finished` counts the cases of all scenarios."""
    outcomes = {}
    with Scenario(*layout_of(cells[0])) as scenario:
        scenario.build()
        for cell in cells:
            outcomes[cell] = run_case(scenario, cell)
            if (number := next(finished)) % 50 == 0:
                print(f"{number} cases so far", flush=True)
    print(f"finished {len(cells)} cases of {'/'.join(layout_of(cells[0]))}", flush=True)
    return outcomes


def print_table(outcomes, title, row_of):
    rows = collections.defaultdict(collections.Counter)
    for cell, found in outcomes.items():
        rows[row_of(cell)].update(["cases", *found])
    rows = sorted(rows.items()) + [("total", sum(rows.values(), collections.Counter()))]
    columns = ("cases", *OUTCOMES)
    print(f"\n{title:<20}", *(f"{column:>8}" for column in columns))
    for name, counts in rows:
        print(f"{name:<20}", *(f"{counts[column]:>{max(8, len(column))}}" for column in columns))


def run(cells):
    """Runs the cases and prints a summary. Returns the names of those with a bad outcome."""
    print(f"corruption matrix: {len(cells)} cases, MS_SEED={SEED}", flush=True)
    groups, outcomes = collections.defaultdict(list), {}
    for cell in cells:
        groups[layout_of(cell)].append(cell)
    # A case mostly waits for elections, so several scenarios run on each core.
    with concurrent.futures.ThreadPoolExecutor(4 * len(os.sched_getaffinity(0))) as pool:
        for done in pool.map(run_scenario, sorted(groups.values(), key=len, reverse=True),
                             itertools.repeat(itertools.count(1))):
            outcomes |= done
    print_table(outcomes, "kind of file", lambda cell: cell.kind.name)
    print_table(outcomes, "placement", lambda cell: cell.placement)
    return [str(cell) for cell, found in outcomes.items() if {WRONG, FAILED} & set(found)]


if __name__ == "__main__":
    pattern = "".join(sys.argv[1:2]).replace("+", r"\+")
    selected = [cell for cell in corruption.cells(None if pattern else SEED) if re.search(pattern, str(cell))]
    if sys.argv[2:]:
        selected = random.Random(SEED).sample(selected, min(int(sys.argv[2]), len(selected)))
    sys.exit(1 if run(selected) or not selected else 0)
