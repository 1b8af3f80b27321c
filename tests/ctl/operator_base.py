"""What all steps of the random operator share: commands that get interrupted, and the checks between steps."""
import contextlib
import datetime
import glob
import itertools
import json
import math
import os
import signal
import time

from fixture import CTL, TIMEOUT_S, Case
from operator_fixture import Cluster, Load, Machine
from operator_model import Contents, History, require

SIGNALS = [signal.SIGKILL, signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP]
OBSERVE_S = 0.7  # how long a node that must not serve is given to do so

# Under nohup, the commands would inherit an ignored SIGHUP. They do not inherit a handler.
if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
    signal.signal(signal.SIGHUP, lambda *_: None)


def has_open(process, path):
    for link in glob.glob(f"/proc/{process.pid}/fd/*"):
        with contextlib.suppress(OSError):
            if (os.readlink(link) + "/").startswith(os.path.realpath(path) + "/"):
                return True
    return False


class OperatorCase(Case):
    """self.cluster is the cluster that clients use. All choices come from self.random.

    A step repeats an interrupted command until it has taken effect. The state after a step, and with
    it the choices of the next one, therefore depend on the seed and not on the timing.
    """
    load_slowdown = 1

    def setUp(self):
        super().setUp()
        del self.env["METASTORE_ENDPOINTS"]
        self.history, self.numbers = History(), itertools.count(1)
        self.machines, self.journal = [], []
        self.backup_dir = f"{self.dir}/scheduled"
        os.mkdir(self.backup_dir)
        self.cluster = self.load = None
        self.retired = []  # (machine, the cluster that it has left or that has ended)
        self.repeatable = []  # (cluster, function) for commands that must have no effect if they run again

    def tearDown(self):
        self.crash(self.machines)
        if self.load:
            self.load.stop()

    def note(self, text):
        now = datetime.datetime.now(datetime.timezone.utc).time().isoformat("milliseconds")  # as in the nodes' logs
        self.journal.append(f"{now} {text}".replace(self.dir + "/", ""))

    def count(self, kind):
        self.totals[kind] += 1

    def chance(self, probability):
        return self.random.random() < probability

    def some(self, items):
        return self.random.sample(items, self.random.randint(1, len(items)))

    def pick(self, items):
        """Chooses from a list whose length depends on the timing, without an effect on later choices."""
        return items[int(self.random.random() * len(items))]

    def pause(self, longest_s):
        """Lets a random time pass, so that the next action hits a random point of whatever is running."""
        time.sleep(math.exp(self.random.uniform(math.log(longest_s / 100), math.log(longest_s))))

    # ---- machines and clusters ----

    def new_machine(self, style, peer_url=None):
        machine = Machine(self, f"m{next(self.numbers)}", style, peer_url)
        self.machines.append(machine)
        self.note(f"{machine} has the style {style}, {machine.storage} storage, a {machine.raft_log} log, and "
                  f"the URLs {machine.url} and {machine.peer_url} {machine.environment or ''}")
        return machine

    def new_members(self, size, peer_urls=()):
        """Returns the initial members of a cluster, which have not been started."""
        styles = self.random.choice([["id"], ["name", "etcd"]])
        urls = [*peer_urls, *[None] * size][:size]
        members = [self.new_machine(self.random.choice(styles), url) for url in urls]
        for number, member in enumerate(members, 1):
            member.id, member.is_voter = number, True
        for member in members:
            member.configure(members)
        return members

    def start(self, *machines):
        for machine in machines:
            if not machine.process:
                self.note(f"start {machine}" + " with --force-new-cluster" * machine.is_forced)
                machine.start()

    def crash(self, machines):
        """Kills nodes at the same time."""
        running = [machine for machine in machines if machine.process]
        if running:
            self.note(f"kill {running}")
        for machine in running:
            machine.process.kill()
        for machine in running:
            machine.kill()

    def take_down(self, machine):
        """Stops a node, kills it, or kills it and deletes the memory engine's files as a reboot does."""
        # Without a quorum, a stop takes a whole request timeout, which is long for a node that looked up its ID.
        how = self.random.choice(["kill" if machine.looks_up_id else "stop", "kill", "reboot"])
        if machine.process:
            self.note(f"{how} {machine}")
            if how == "stop":
                self.status(machine)  # A node handles SIGTERM only once it has started.
                machine.stop()
            machine.kill()
            if how == "reboot":
                machine.lose_memory()

    def form(self, members, contents):
        """Starts the members of a new cluster, and returns the cluster."""
        cluster = Cluster(members, contents)
        self.start(*members)
        for member in members:
            cluster.wait_for(f"a read from {member}", lambda: cluster.read(member, serializable=True))
        cluster.id, _ = cluster.wait_for("a leader", members[0].read)
        self.history.use_cluster_id(cluster.id)
        listed = cluster.listed(members[0])
        for member in members:
            member.id = int(listed[member.peer_url]["ID"])
            cluster.member_ids.add(member.id)
            cluster.verify(member)
        return cluster

    def bootstrap(self, size):
        return self.form(self.new_members(size), Contents(self.history))

    def serve(self, cluster):
        """Points the clients at a cluster."""
        self.cluster, self.load = cluster, Load(cluster, self.load_slowdown)

    def end_cluster(self):
        """Kills what is left of the current cluster. Its machines may be booted again later."""
        self.crash(self.cluster.members)
        self.load.stop()
        self.retired += [(member, self.cluster) for member in self.cluster.members]

    def observe(self, machine, check):
        """Starts a node that may exit or never serve, calls check() for a while, and kills the node."""
        self.start(machine)
        deadline = time.monotonic() + OBSERVE_S
        while machine.process.poll() is None and time.monotonic() < deadline:
            check()
            time.sleep(0.01)
        status = machine.process.poll()
        require(status in (None, 0, 1), "a node crashed", f"{machine} with status {status}")
        self.note(f"kill {machine}" if status is None else f"{machine} exited with status {status}")
        machine.kill()

    # ---- commands ----

    def launch(self, *args):
        self.note("metastorectl " + " ".join(map(str, args)))
        return self.spawn(CTL, "--json", *map(str, args))

    def finish(self, process):
        """Waits for a command. Returns its last line of output if it succeeded, and otherwise None."""
        output, _ = process.communicate(timeout=TIMEOUT_S)
        self.stderr = os.pread(process.log.fileno(), 4000, 0).decode(errors="replace").strip()
        process.log.close()
        if process.returncode or self.stderr:
            self.note(f"  status {process.returncode}: {self.stderr}")
        require(process.returncode >= 0 or -process.returncode in SIGNALS, "a command crashed", process.args)
        return json.loads(output.splitlines()[-1] if output else "{}") if process.returncode == 0 else None

    def run_ctl(self, *args):
        return self.finish(self.launch(*args))

    def interrupt(self, process, longest_s):
        number = self.random.choice(SIGNALS)
        self.pause(longest_s)
        if process.poll() is None:
            self.note(f"  {number.name}")
            self.count("(interrupted)")
            process.send_signal(number)

    def interrupt_node(self, machine, longest_s):
        """Sends a signal to a node that is starting, and waits until it is gone."""
        number = self.random.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM, signal.SIGINT])
        self.pause(longest_s)
        self.note(f"{number.name} to {machine}")
        self.count("(interrupted)")
        machine.require_running()
        machine.process.send_signal(number)
        status = machine.process.status()
        require(status in (0, -number) or "interrupted" in machine.log().splitlines()[-1],
                "a node did not stop cleanly", f"{machine} with status {status}")
        machine.kill()

    def insist(self, cluster, *args):
        """Runs a command that needs a leader until it succeeds, and returns its result."""
        return cluster.wait_for(f"the success of {args}",
                                lambda: (result := self.run_ctl(*args)) is not None and [result])[0]

    def status(self, machine):
        def attempt():
            machine.require_running()
            process = self.spawn(CTL, "--json", "-S", machine.dir, "status")
            output, _ = process.communicate(timeout=TIMEOUT_S)
            process.log.close()
            return process.returncode == 0 and json.loads(output)
        return self.cluster.wait_for(f"the status of {machine}", attempt)

    # ---- checks ----

    def check_liveness(self, majority):
        """Checks that these voters serve every kind of request in time. Call this as soon as the faults stop."""
        self.note(f"expect {majority} to serve")
        self.liveness.check(self.cluster, majority, f"{self.step} with MS_SEED={self.seed}")

    def audit(self):
        """Checks that the running voters serve, and that every running member has the right data and members."""
        cluster = self.cluster
        self.check_liveness(cluster.running(cluster.voters()))
        for member in cluster.running():
            cluster.verify(member)
            workers = self.status(member)["workers"]
            require(not any(worker["restarts"] for worker in workers), "a worker crashed", f"{member}: {workers}")
        listed = {url: (int(member["ID"]), not member.get("isLearner"))
                  for url, member in cluster.listed(cluster.running(cluster.voters())[0]).items()}
        expected = {member.peer_url: (member.id, member.is_voter) for member in cluster.members}
        require(listed == expected, "the membership is wrong", f"{listed} instead of {expected}")
        self.load.check()
