"""The steps of the random operator that change the members of a cluster, or make them fail."""
import contextlib
import itertools
import json
import os
import shutil
import signal

from fixture import suspend, until
from operator_base import OperatorCase
from operator_fixture import quorum
from operator_model import require

MEMBERS_MAX = 5


class MemberSteps(OperatorCase):
    def send_change(self, via, route, verb, machine, is_learner=False):
        """Starts a membership change. Returns the process, if any, and a function that waits for the result."""
        if route in ("socket", "remote"):
            arguments = [machine.peer_url, *["--learner"] * is_learner] if verb == "add" else []
            process = self.launch(*(("-S", via.dir) if route == "socket" else ("-e", via.url)),
                                  "member", verb, *[machine.id] * bool(machine.id), *arguments)
            return process, lambda: self.finish(process) is not None
        if route == "rest":
            request = ("POST", f"/{machine.id}", machine.peer_url) if verb == "add" else ("DELETE", f"/{machine.id}")
        else:
            added = {"peerURLs": [machine.peer_url], "isLearner": is_learner}
            body = added if verb == "add" else {"ID": str(machine.id)}
            request = ("POST", f"/v3/cluster/member/{verb}", json.dumps(body))
        self.note(f"{' '.join(request)} at {via}")
        return None, via.send(*request)

    def change(self, route, verb, machine, is_done, may_kill=True, **options):
        """Makes a membership change, perhaps with an interruption and a repetition. Returns the member's entry.

        is_done() gets the machine's entry in the member list, or None.
        """
        cluster = self.cluster
        via = self.random.choice([voter for voter in cluster.running(cluster.voters()) if voter is not machine])
        self.count(f"({verb} by {route})")

        def send():
            return self.send_change(via, route, verb, machine, **options)

        def entry():
            return cluster.listed(via).get(machine.peer_url)

        def attempt():
            succeeded = send()[1]()
            done = is_done(entry())
            require(done or not succeeded, "an acknowledged membership change was lost", f"{verb} {machine}")
            return done

        if self.chance(0.4):
            process, wait = send()
            if process and self.chance(0.5):
                self.interrupt(process, 0.05)
            elif may_kill:
                self.pause(0.05)
                victims = self.some([member for member in cluster.running() if member is not machine])
                self.count("(interrupted)")
                self.crash(victims)
                self.restart_during_change(victims, machine)
            wait()
        cluster.wait_for(f"{verb} {machine}", attempt)
        if self.chance(0.3):
            self.count("(repeated)")
            attempt()
        return entry()

    def restart_during_change(self, victims, machine):
        """Starts the victims. Those that neither the old nor the new quorum needs wait until the others serve."""
        cluster = self.cluster
        others = [voter for voter in cluster.voters() if voter is not machine]
        needed = quorum(others + [machine])
        for victim in victims:
            if len(cluster.running(others)) < needed:
                self.start(victim)
        if len(cluster.running(others)) >= needed:
            self.count("(liveness during a change)")
            self.check_liveness(cluster.running(others))
        self.start(*victims)

    def keep_quorum(self, voters):
        """Starts the members that are down, unless the cluster has a quorum now and with these voters."""
        if min(self.cluster.spare_voters(), self.cluster.spare_voters(voters)) < 0:
            self.step_heal()

    def add(self, is_learner, predecessor=None, routes=None):
        cluster = self.cluster
        route = self.random.choice(routes or ["socket", "remote", "etcd"] + ["rest"] * 2 * (not is_learner))
        has_assigned_id = route == "etcd" or (route != "rest" and self.chance(0.4))
        style = self.random.choice(["name", "etcd"] + ["id"] * 2 * (not has_assigned_id))
        machine = self.new_machine(style, predecessor.peer_url if predecessor and self.chance(0.7) else None)
        machine.has_assigned_id = has_assigned_id
        if not has_assigned_id:
            # The lowest free ID is often that of a removed member.
            taken = {member.id for member in cluster.members}
            machine.id = next(number for number in itertools.count(1) if number not in taken)
        if not is_learner and len(cluster.voters()) > 1:
            self.keep_quorum(cluster.voters() + [machine])
        if route == "etcd":
            self.step_heal()  # As in etcd, this call requires that all voters are connected.

        initial = cluster.contents.acknowledged()
        machine.id = int(self.change(route, "add", machine, bool, is_learner=is_learner)["ID"])
        require(not machine.has_assigned_id or machine.id not in cluster.member_ids,
                "an assigned member ID was reused", machine.id)
        cluster.member_ids.add(machine.id)
        machine.configure(cluster.members + [machine], is_joining=True)
        machine.initial = initial
        if predecessor and self.chance(0.5):
            self.boot(predecessor, cluster)

        cluster.members.append(machine)
        self.start(machine)
        if self.chance(0.3):
            self.interrupt_node(machine, 0.5)
            self.start(machine)
        cluster.verify(machine)
        if not is_learner:
            # The second voter of a cluster starts as a learner, and is promoted automatically.
            cluster.wait_for(f"the promotion of {machine}",
                             lambda: not cluster.listed(machine)[machine.peer_url].get("isLearner"))
            machine.is_voter = True
        return machine

    def promote(self, machine):
        self.start(machine)
        self.keep_quorum(self.cluster.voters() + [machine])
        self.change(self.random.choice(["socket", "remote", "etcd"]), "promote", machine,
                    lambda entry: not entry.get("isLearner"))
        machine.is_voter = True

    def remove(self, machine):
        cluster = self.cluster
        others = [voter for voter in cluster.voters() if voter is not machine]
        self.keep_quorum(others)
        if self.chance(0.5) and cluster.spare_voters() >= machine.is_voter:
            self.take_down(machine)
        route = self.random.choice(["socket", "remote", "etcd", "rest"])
        # A member that is killed may forget that the removal was committed, and then needs the old quorum.
        # See "Removing a member" in deploy/docs/members.md.
        may_kill = len(cluster.running(others)) >= quorum(cluster.voters())
        cluster.members.remove(machine)
        # Without its data, the only initial member of a cluster would bootstrap a new one.
        if may_kill and not machine.starts_alone and self.chance(0.2):
            self.boot_without_data(machine)
        self.change(route, "remove", machine, lambda entry: not entry, may_kill)
        cluster.commit()
        machine.kill()
        self.retired.append((machine, cluster))
        if machine.has_assigned_id:
            self.repeatable.append((cluster, lambda via: self.send_change(via, route, "remove", machine)[1]()))

    def removable(self):
        return [member for member in self.cluster.members if self.cluster.voters() != [member]]

    def boot(self, machine, origin):
        """Starts a machine that has left its cluster, or whose cluster has ended. It must not get in."""
        cluster = self.cluster
        displaced = [other for other in self.machines if other.process and other.peer_url == machine.peer_url]
        self.crash(displaced)

        def check():
            if machine.has_leader() and (response := machine.read()):
                require(origin is cluster or response[0] != cluster.id, "an old machine got back in", machine)
                if origin is cluster:  # The leader may send it the log up to its removal.
                    until(lambda: machine.process.poll() is not None, f"the removed member {machine} to exit")
        self.count("(boot of a removed member)" if origin is cluster else "(boot from an earlier cluster)")
        self.observe(machine, check)
        self.start(*displaced)

    def boot_without_data(self, machine):
        """Starts a member whose disk was not mounted. Its data is back afterwards."""
        self.crash([machine])
        self.note(f"unmount the disk of {machine}")
        self.count("(boot without data)")
        os.rename(machine.home, machine.home + ".unmounted")
        machine.initial = self.cluster.contents.acknowledged(machine.served)
        self.observe(machine, lambda: self.cluster.read(machine, serializable=True))
        shutil.rmtree(machine.home)
        os.rename(machine.home + ".unmounted", machine.home)

    def step_add(self):
        """Adds a learner or a voter, and further voters until there are three."""
        if len(self.cluster.members) == MEMBERS_MAX:
            self.remove(self.random.choice(self.removable()))
        self.add(is_learner=self.chance(0.5))
        while len(self.cluster.members) < 3:
            self.add(is_learner=False)

    def step_promote(self):
        learners = [member for member in self.cluster.members if not member.is_voter]
        if not learners and len(self.cluster.members) == MEMBERS_MAX:
            self.remove(self.random.choice(self.removable()))
        self.promote(self.random.choice(learners) if learners else self.add(is_learner=True))

    def step_replace(self):
        old = self.random.choice(self.removable() or [self.add(is_learner=False)])
        self.remove(old)
        new = self.add(is_learner=self.chance(0.5), predecessor=old)
        if not new.is_voter:
            self.promote(new)

    def step_boot_old_machine(self):
        if not self.retired:
            self.step_replace()
        self.boot(*self.random.choice(self.retired[-4:]))

    def step_repeat_old_commands(self):
        for cluster, command in self.repeatable:
            if cluster is self.cluster:
                self.count("(repeated)")
                command(self.random.choice(cluster.running()))

    def step_kill(self):
        """Takes down any members. Those that the quorum does not need stay down."""
        cluster = self.cluster
        for victim in self.some(cluster.members):
            self.take_down(victim)
        for victim in cluster.voters():
            if cluster.spare_voters() < 0 and not victim.process:
                self.start(victim)
                if self.chance(0.3):
                    self.interrupt_node(victim, 0.3)
                    self.start(victim)

    def pick_majority(self):
        """Returns a smallest majority of at least three voters. It may include voters that are down."""
        for _ in range(3 - len(self.cluster.voters())):
            self.step_promote()
        return self.random.sample(self.cluster.voters(), quorum(self.cluster.voters()))

    def step_miss_replacement(self):
        """Replaces a voter while another is down. The majority then needs both the latter and the new voter."""
        cluster = self.cluster
        self.step_heal()
        absent, old, *_ = self.pick_majority()
        self.audit()
        self.take_down(absent)
        new = self.add(is_learner=True, routes=["socket", "remote"])
        self.promote(new)
        self.remove(old)
        others = [voter for voter in cluster.voters() if voter not in (absent, new)]
        self.crash(others[quorum(cluster.voters()) - 2:])
        self.start(absent)

    def step_heal(self):
        self.start(*self.cluster.members)

    def step_test_tolerance(self):
        """Kills as many voters as a member's status says that the cluster can lose. The others must serve."""
        cluster = self.cluster
        for _ in range(self.random.choice([3, 3, 4, 5]) - len(cluster.voters())):
            self.step_promote()
        if self.chance(0.7):
            self.step_heal()
        witness = self.random.choice(cluster.running())
        cluster.verify(witness)
        voters = cluster.running(cluster.voters())
        self.random.shuffle(voters)
        spare = cluster.spare_voters()
        with contextlib.ExitStack() as stack:
            if spare and self.chance(0.5):
                hung, name, spare = voters.pop(), self.random.choice(["raftd", "storaged"]), spare - 1
                witness = voters[0] if witness is hung else witness
                pid, = (worker["pid"] for worker in self.status(hung)["workers"] if worker["name"] == name)
                self.note(f"suspend the {name} of {hung}")
                suspend(pid)
                stack.callback(os.kill, pid, signal.SIGCONT)
            failed = {voter.id for voter in cluster.voters() if voter not in voters}

            def current_status():
                """No member can know of a failure at once, so a claim counts once it has noticed the failures."""
                status = self.status(witness)
                serving = {int(member["id"]) for member in status["members"] if member["can_serve"]}
                return not failed & serving and status["health"]["failure_tolerance"] >= min(spare, 1) and status
            tolerance = cluster.wait_for(f"a claim by {witness}", current_status)["health"]["failure_tolerance"]
            victims = voters[:tolerance]
            self.note(f"{witness} reports a tolerance of {tolerance}")
            self.count(f"(tolerance of {tolerance})")
            require(tolerance <= spare, "status overstated the tolerance", f"{tolerance} instead of {spare}")
            self.crash(victims)
            self.check_liveness(voters[tolerance:])
        self.start(*victims)
