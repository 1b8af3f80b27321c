"""The steps of the random operator that copy a cluster's data, and that replace the cluster with a copy."""
import collections
import math
import os

from fixture import until
from operator_base import OperatorCase, has_open
from operator_fixture import Cluster, b64, quorum
from operator_model import require

DIVERGED = "the standby differs from the source"

Backup = collections.namedtuple("Backup", "sources contents")


class RecoverySteps(OperatorCase):
    def setUp(self):
        super().setUp()
        self.backups, self.restored = [], set()
        self.standby = self.standby_source = self.mirror = None

    # ---- backups and restores ----

    def back_up(self, via, *options):
        """Takes a backup, perhaps after an interrupted one. Returns its path and its revision."""
        def command():
            path = f"{self.dir}/backup{next(self.numbers)}"
            return path, (*target, "backup", path, *options)

        target = ("-S", via.dir) if options or self.chance(0.5) else ("-e", via.url)
        if self.chance(0.4):
            path, arguments = command()
            process = self.launch(*arguments)
            self.interrupt(process, 0.1)
            self.finish(process)
            require(not os.path.exists(path) or self.run_ctl("check", path), "a backup is partial", path)
        path, arguments = command()
        return path, self.insist(self.cluster, *arguments)["revision"]

    def step_backup(self, may_be_local=True):
        cluster = self.cluster
        via, is_local = self.random.choice(cluster.running()), may_be_local and self.chance(0.3)
        cluster.verify(via)
        promised = cluster.contents.acknowledged(via.served if is_local else math.inf)
        path, revision = self.back_up(via, *["--local"] * is_local)
        self.count("(local backup)" if is_local else "(normal backup)")
        cluster.verify(via)  # This reveals the revision of every write that the backup has.
        contents = cluster.contents.copy(revision, revision, math.inf if is_local else revision)
        contents.require_none(promised - contents.required, "a backup lacks acknowledged writes")
        if not is_local:
            contents.optional.clear()
        self.backups.append(Backup([path], contents))

    def restore_member(self, machine, sources, contents, options):
        arguments = ("restore", *sources, *machine.listing, f"--storage={machine.storage}",
                     f"--raft-log={machine.raft_log}", *options)
        if self.chance(0.3):
            os.makedirs(f"{machine.dir}/lost+found")
        is_complete = False
        if self.chance(0.5):
            process = self.launch(*arguments)
            # A restore that is killed before it has done anything cannot keep a node from starting.
            until(lambda: process.poll() is not None or any(has_open(process, source) for source in sources),
                  "the restore to begin", pause_s=0)
            self.interrupt(process, 0.2)
            is_complete = self.finish(process) is not None
            if not is_complete and sources == [self.backup_dir]:
                self.count("(interrupted restore of the archive)")
            if self.chance(0.6):
                early = Cluster([machine], contents.copy())
                self.observe(machine, lambda: early.read(machine, serializable=True))
        # If the signal came too late to stop the restore, the directory is complete, and is rejected.
        if not is_complete and self.run_ctl(*arguments) is None:
            require("not empty" in self.stderr, "a restore failed", self.stderr)
        return arguments

    def restore(self, backup, *options):
        """Replaces the cluster, which has ended, with one that is restored from backups or data directories."""
        sources, contents = backup.sources, backup.contents.copy()
        is_data_dir = os.path.isdir(sources[0]) and sources != [self.backup_dir]
        size = 1 if is_data_dir else self.random.choice([1, 3])
        members = self.new_members(size, [member.peer_url for member in self.cluster.members if self.chance(0.7)])
        # Several members derive the cluster ID from the source and the peer URLs, so only a token can change it.
        inputs = (*sources, *sorted(member.peer_url for member in members))
        token = [f"--token={next(self.numbers)}"] if size > 1 and inputs in self.restored else []
        self.restored.add(inputs)
        for member in members:
            member.initial = contents.acknowledged()
            arguments = self.restore_member(member, sources, contents, (*options, *token))
        self.serve(self.form(members, contents))
        self.repeatable.append((self.cluster, lambda _: self.run_ctl(*arguments)))

    def step_restore_backup(self):
        if not self.backups:
            self.step_backup()
        self.end_cluster()
        self.restore(self.random.choice(self.backups))

    def step_move(self):
        """A planned move, in which the clients stop first."""
        self.load.stop()
        self.step_backup(may_be_local=False)
        self.end_cluster()
        self.restore(self.backups[-1], "--keep-revision")

    # ---- the loss of a quorum ----

    def lose_all_but(self, survivors, back_up=False):
        """Ends the cluster. Returns the contents of the survivors, and the paths of their local backups."""
        cluster = self.cluster
        self.start(*survivors)
        for survivor in survivors:
            cluster.verify(survivor)
        # A member stores its commit index with the next entry.
        committed = max(survivor.served for survivor in survivors)
        cluster.commit()
        for survivor in survivors:
            cluster.verify(survivor)
        through = max(survivor.served for survivor in survivors)

        voters = cluster.voters()
        others = [member for member in cluster.running() if member not in survivors]
        lost_voters = [voter for voter in voters if voter not in survivors]
        self.crash(others)
        self.pause(0.3)  # The survivors may append entries that they cannot commit.
        is_complete = len(lost_voters) < quorum(voters)
        if back_up and is_complete:
            through = max(cluster.contents.revisions[write] for write in cluster.contents.acknowledged())
        paths = [self.back_up(survivor, "--local")[0] for survivor in survivors if back_up]
        for survivor in survivors:
            self.take_down(survivor)
        if is_complete and not back_up:
            through = math.inf
            committed = math.inf if len(voters) == 1 else committed
        if cluster.spare_voters(voters) + len(set(others) & set(voters)) >= 0 and self.chance(0.6):
            self.note("the other members go on for a while, and give the same revisions to other writes")
            self.count("(survivors left behind)")
            self.start(*others)
            for _ in range(3):
                cluster.commit()
        self.end_cluster()
        return cluster.contents.copy(through, committed), paths

    def step_restore_survivors(self):
        members = self.cluster.members
        survivors = self.random.sample(members, min(len(members), self.random.choice([1, 1, 2])))
        contents, paths = self.lose_all_but(survivors, back_up=self.chance(0.4))
        self.count("(restore of local backups)" if paths else "(restore of data directories)")
        self.backups.append(Backup(paths or [survivor.dir for survivor in survivors], contents))
        self.restore(self.backups[-1])

    def step_force_new_cluster(self):
        survivor = self.random.choice(self.cluster.members)
        if "--force-new-cluster" in survivor.command:  # The option works again only after a start without it.
            self.crash([survivor])
        survivor.is_forced = False
        contents, _ = self.lose_all_but([survivor])
        self.retired.remove((survivor, self.cluster))
        survivor.is_forced = survivor.is_voter = survivor.starts_alone = True
        survivor.has_assigned_id, survivor.served = False, 0
        while self.chance(0.5):
            self.start(survivor)
            self.interrupt_node(survivor, 0.3)
        survivor.initial = contents.acknowledged()
        self.serve(self.form([survivor], contents))
        survivor.is_forced = self.chance(0.5)  # An operator may forget to remove the option.

    # ---- standbys ----

    def at_standby(self, *args):
        return ("-e", self.standby.endpoints(), "mirror", *args)

    def stop_mirror(self):
        if self.mirror:
            self.interrupt(self.mirror, 0.3)
            self.finish(self.mirror)
            self.mirror = None

    def interrupt_and_insist(self, cluster, *args):
        if self.chance(0.4):
            process = self.launch(*args)
            self.interrupt(process, 0.1)
            self.finish(process)
        return self.insist(cluster, *args)

    def compact_source(self):
        """Tries to compact the source up to a new revision that the standby has copied."""
        machine = self.cluster.running(self.cluster.voters())[0]
        return (self.cluster.write(machine) and
                self.run_ctl(*self.at_standby("--from", self.cluster.endpoints(), "--once")) and
                (copied := self.standby.members[0].call("kv/range", key=b64("/"))) and
                machine.call("kv/compaction", revision=copied["header"]["revision"]))

    def step_mirror(self):
        """Brings the standby up to date, and leaves a mirror running."""
        self.stop_mirror()
        source = ("--from", self.cluster.endpoints())
        if self.standby and self.standby_source is not self.cluster:
            process = self.launch(*self.at_standby(*source, "--once"))
            require(self.finish(process) is None, "a standby followed another cluster", self.standby.members)
            self.interrupt_and_insist(self.standby, *self.at_standby("demote", *source))
            # The standby can only continue if the recovery of its source has not lost what it has copied.
            self.standby.wait_for("a mirror", lambda: self.run_ctl(*self.at_standby(*source, "--once"))
                                  or DIVERGED in self.stderr)
            if DIVERGED in self.stderr:
                self.crash(self.standby.members)
                self.standby = None
            else:
                # The standby has discarded its history, so the source's would block a takeover.
                self.cluster.wait_for("a compaction of the source", self.compact_source)
        if not self.standby:
            self.standby = self.bootstrap(self.random.choice([1, 1, 3]))
            for member in self.standby.members:
                self.standby.wait_for("cluster version 3", lambda: self.status(member)["node"]["cluster_version"] >= 3)
        self.standby_source = self.cluster
        self.interrupt_and_insist(self.standby, *self.at_standby(*source, "--once"))
        self.mirror = self.launch(*self.at_standby(*source))
        if self.chance(0.3):
            victim = self.random.choice(self.standby.members)
            self.take_down(victim)
            self.start(victim)

    def serve_standby(self, contents):
        new = self.standby
        self.stop_mirror()
        new.contents = contents
        for member in new.members:
            member.served, member.initial = 0, set()
            new.verify(member)
        self.serve(new)
        self.repeatable.append((new, lambda via: self.run_ctl("-e", via.url, "mirror", "promote")))

    def step_fail_over(self):
        self.step_mirror()
        self.pause(0.5)
        self.end_cluster()
        copied = self.interrupt_and_insist(self.standby, *self.at_standby("promote"))["source_revision"]
        self.note(f"  source_revision {copied}")
        self.serve_standby(self.cluster.contents.copy(copied, at_most=copied))
        self.standby = None

    def step_switch_over(self):
        """Follows deploy/docs/standby-switchover.md. The old primary becomes the standby."""
        self.step_mirror()
        old = self.cluster
        self.start(*old.members)
        self.interrupt_and_insist(self.standby, *self.at_standby("takeover", "--from", old.endpoints()))
        self.load.stop()
        self.repeatable.clear()
        self.serve_standby(old.contents.copy())
        self.standby, self.standby_source = old, self.cluster
