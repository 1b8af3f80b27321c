"""A sample of the corruption matrix, which MS_SEED chooses, and the cases that need more steps than the matrix has."""
import contextlib
import glob
import itertools
import os
import random
import re
import signal
import subprocess
import tempfile
import unittest

import corruption
import corruption_matrix
from fixture import FAILED, STORAGES, TIMEOUT_S, UNAVAILABLE, Case, b64, free_ports, until

CASES_PER_SCENARIO = 6


class Sample(unittest.TestCase):
    def test_sample(self):
        """Building a scenario takes longer than a case, so the sample uses only one of each layout."""
        rng, cells, sample = random.Random(corruption_matrix.SEED), list(corruption.cells()), []
        for layout in ("single", "three", "holder"):
            scenario = rng.choice(sorted({each for each in map(corruption_matrix.layout_of, cells) if each[2] == layout}))
            for holds_data, count in ((True, CASES_PER_SCENARIO * 2 // 3), (False, CASES_PER_SCENARIO // 3)):
                found = [cell for cell in cells if corruption_matrix.layout_of(cell) == scenario
                         and bool(cell.kind.holds) == holds_data]
                sample += rng.sample(found, min(count, len(found)))  # After a power failure, only logs are corrupted.
        self.assertEqual(corruption_matrix.run(sample), [])


class Repairs(unittest.TestCase):
    def build(self, *layout):
        scenario = self.enterContext(corruption_matrix.Scenario(*layout))
        scenario.build()
        return scenario

    def test_a_snapshot_that_startup_did_not_read_is_replaced_before_it_is_needed(self):
        scenario = self.build("memory+wal", "clean", "single")
        cell = next(cell for cell in corruption.cells() if str(cell) == "memory+wal/clean/single/snapshot/flip-middle")
        trial, (node,) = self.enterContext(corruption_matrix.Trial(scenario, cell)), scenario.machines
        trial.inflict()
        trial.start([node])
        until(lambda: node.is_ready() and trial.status(node)["snapshot_index"] > scenario.revision)
        trial.stop([node], "killed")
        trial.start([node])
        self.assertTrue(trial.recovers())

    def test_a_member_that_has_lost_its_users_admits_nobody(self):
        scenario = self.build("memory+wal", "clean", "three")
        victim, others = scenario.follower, [scenario.leader, scenario.behind]
        scenario.start(scenario.machines, "--snapshot-count=20")
        scenario.write("more", 1)
        for path, fields in (("user/add", {"name": "root", "password": "secret"}),
                             ("user/grant", {"user": "root", "role": "root"}), ("enable", {})):
            until(lambda: victim.call("auth/" + path, **fields))
        scenario.ctl("-S", f"{victim.dir}/data/admin.sock", "snapshot")
        until(lambda: scenario.status(victim)["first_index"] > scenario.status(victim)["snapshot_index"] > scenario.revision)
        # The cluster denies this request, but a state without users executes it.
        self.assertIn("user name is empty", victim.request("/v3/auth/role/add", {"name": "role"})[1])
        scenario.stop(scenario.machines, "killed")
        scenario.interrupt_repair(victim)
        scenario.start([victim])
        until(lambda: corruption_matrix.CORRUPTION.search(victim.request("/readyz")[1]))
        self.assertIn("server stopped", victim.request("/v3/cluster/member/remove", {"ID": 1})[1])
        scenario.start(others)
        until(victim.is_ready)
        self.assertIn("user name is empty", victim.request("/v3/kv/range", corruption_matrix.EVERYTHING)[1])


class Availability(unittest.TestCase):
    """Failed reads must not cost the quorum."""
    STATE_FILES = {"memory+wal": "*.snap", "rocksdb+wal": "*/state-rocksdb/*.sst"}

    def build(self, backend):
        if "rocksdb" in backend and os.environ.get("ROCKSDB") == "0":
            self.skipTest("built without RocksDB")
        self.scenario = self.enterContext(corruption_matrix.Scenario(backend, "killed", "three"))
        self.scenario.build()

    @contextlib.contextmanager
    def trial(self, *name):
        """Yields a stopped cluster, which must recover without a restart once the block has ended."""
        cell = next(cell for cell in corruption.cells() if cell.placement == "all")
        with self.subTest(name), corruption_matrix.TransientTrial(self.scenario, cell) as trial:
            trial.copy(f"{self.scenario.dir}/intact", self.scenario.live)
            yield trial
            for fault in trial.faults.values():
                fault.stop()
            self.assertTrue(trial.recovers(), [each.warnings() for each in trial.machines])
            until(lambda: (listed := trial.machines[0].call("maintenance/alarm")) is not None and "alarms" not in listed)

    def fail_everywhere(self, trial, effect, *count):
        for fault in trial.faults.values():
            fault.begin(effect, self.STATE_FILES[trial.backend], *count)

    def assert_no_effect(self, trial):
        until(lambda: all(fault.has_struck() for fault in trial.faults.values()))
        self.assertTrue(trial.recovers())
        self.assertNotIn("stops serving", "".join(each.warnings() for each in trial.machines))

    def check_startup(self, backend):
        self.build(backend)
        for effect in corruption.TransientFault.EFFECTS:
            with self.trial("once", effect) as trial:
                self.fail_everywhere(trial, effect, 1)
                trial.start(trial.machines)
                self.assert_no_effect(trial)
        with self.trial("across a restart") as trial:
            self.fail_everywhere(trial, "eio")
            trial.start(trial.machines)
            until(lambda: all(map(trial.reports_corruption, trial.machines)))
            trial.stop(trial.machines, "killed")
            trial.start(trial.machines)
            until(lambda: all(trial.reports_corruption(each) and trial.status(each)["leader"] for each in trial.machines))

    def test_startup_with_unreadable_logs(self):
        for backend, pattern in (("memory+wal", "*.wal"), ("rocksdb+rocksdb", "*/raft-rocksdb*/*.log")):
            self.build(backend)
            with self.trial(backend) as trial:
                survivors = trial.machines[1:]
                for each in survivors:
                    corruption.change_boot_id(f"{each.dir}/data/log-mark")
                    trial.faults[each].begin("eio", pattern, start=corruption.BLOCK)
                trial.start(survivors)
                # The fault also hits the segments of a rebuilt WAL, so that the node gives up.
                until(lambda: all(each.has_exited() or trial.reports_corruption(each) for each in survivors))
                for each in survivors:
                    self.assertIn("will fetch the lost entries", each.warnings())
                    trial.faults[each].stop()
                trial.start([each for each in survivors if each.has_exited()])
                until(lambda: all(trial.serves(each) and trial.accepts_writes(each) for each in survivors))
                trial.start(trial.machines[:1])

    def outlast(self, trial, end_fault=lambda: None):
        """Ends the faults once all members have given up."""
        until(lambda: all(each.has_exited() or trial.reports_corruption(each) for each in trial.machines))
        end_fault()
        trial.end_faults()

    def misread(self, trial, effect, pattern, find_offset):
        for each, fault in trial.faults.items():
            path = os.path.realpath(max(filter(os.path.getsize, glob.glob(f"{each.dir}/data/{pattern}"))))
            fault.begin(effect, path, start=find_offset(corruption.used_bytes(path)))

    def test_rocksdb_files_are_not_truncated_because_of_wrong_bytes(self):
        self.build("rocksdb+rocksdb")
        for effect in ("flip", "zero"):
            with self.trial("state", effect) as trial:
                self.misread(trial, effect, "state-rocksdb/*/MANIFEST-*", lambda data: len(data) // 4)
                trial.start(trial.machines)
                self.outlast(trial)
            with self.trial("log, when only storaged restarts", effect) as trial:
                trial.start(trial.machines)
                self.assertTrue(trial.recovers())
                workers = [trial.worker(f"{each.dir}/data/admin.sock", "storaged") for each in trial.machines]
                self.misread(trial, effect, "raft-rocksdb/*.log", lambda data: len(data) - 5)
                for pid in workers:
                    os.kill(pid, signal.SIGKILL)
                until(lambda: all(each.has_exited() or "the Raft log" in each.warnings() for each in trial.machines))
                trial.end_faults()

    def test_startup_with_unreadable_logs_and_states(self):
        for backend, state in (("memory+wal", "snap/*.snap"), ("rocksdb+wal", "state-rocksdb/*/MANIFEST-*")):
            self.build(backend)
            with self.trial(backend) as trial, contextlib.ExitStack() as fault:
                for pattern in ("wal/*.wal", state):
                    fault.enter_context(corruption.overwritten(f"{self.scenario.live}/*/data/{pattern}"))
                trial.start(trial.machines)
                self.outlast(trial, fault.close)
            # A fault within the log leaves its first entries, from which the member builds another state.
            for offset in (0, 20 * corruption.BLOCK):
                with self.trial(backend, "in quarantine", offset) as trial, contextlib.ExitStack() as fault:
                    fault.enter_context(corruption.overwritten(f"{self.scenario.live}/*/data/{state}"))
                    trial.start(trial.machines)
                    until(lambda: all(map(trial.reports_corruption, trial.machines)))
                    trial.stop(trial.machines, "killed")
                    fault.enter_context(corruption.overwritten(f"{self.scenario.live}/*/data/wal/*.wal", offset=offset))
                    trial.start(trial.machines)
                    self.outlast(trial, fault.close)

    def test_startup_with_misread_logs_on_another_file_system(self):
        for backend, files, offset in (("memory+wal", "*.wal", 2 * corruption.BLOCK), ("rocksdb+rocksdb", "*.log", 0)):
            self.build(backend)
            for sector, moves in ((corruption.BAD_SECTOR, False), (b"wrong bytes", False), (b"wrong bytes", True)):
                with tempfile.TemporaryDirectory(dir="/dev/shm") as disk, self.trial(backend, sector, moves) as trial:
                    trial.start(trial.machines, f"--wal-dir={disk}")
                    self.assertTrue(trial.recovers())
                    trial.stop(trial.machines, "killed")
                    with corruption.overwritten(f"{disk}/*/{files}", sector, offset):
                        trial.start(trial.machines)
                        until(lambda: all(map(trial.reports_corruption, trial.machines)))
                        if moves:
                            trial.stop(trial.machines, "killed")
                    if moves:
                        trial.start(trial.machines, f"--wal-dir={disk}/moved")

    def test_a_member_does_not_start_without_knowing_of_its_loss(self):
        self.build("memory+wal")
        victim = self.scenario.follower
        for sector in (corruption.BAD_SECTOR, b"wrong bytes"):
            with self.trial(sector) as trial:
                corruption.remove(f"{victim.dir}/data/wal")
                trial.start([victim])
                until(lambda: trial.reports_corruption(victim))
                trial.stop([victim], "killed")
                with corruption.overwritten(f"{victim.dir}/data/log-*", sector), \
                        corruption.overwritten(f"{victim.dir}/data/log-mark", sector, corruption.BLOCK):
                    trial.start([victim])
                    until(victim.has_exited)
                    self.assertIn("log-mark or log-loss", victim.warnings())
                trial.start(trial.machines)

    def test_a_failed_stat_does_not_change_the_layout(self):
        self.build("memory+wal")
        victim = self.scenario.follower
        with self.trial() as trial:
            trial.execute("sh", "-ec", 'cd "$0"; mv data member; mkdir -m 700 data; mv member data', victim.dir)
            trial.faults[victim].begin("stat", "*/data/member/*", 5)  # once for each sign of use
            trial.start([victim])
            until(lambda: victim.has_exited() or victim.request("/livez")[0] == 200)
            self.assertEqual(os.listdir(f"{victim.dir}/data"), ["member"])
            trial.faults[victim].stop()
            trial.start(trial.machines)

    def test_startup_with_the_memory_engine(self):
        self.check_startup("memory+wal")

    def test_startup_with_rocksdb(self):
        self.check_startup("rocksdb+wal")

    def test_running_with_rocksdb(self):
        def start(trial, machines, *options):
            trial.start(machines, *options)
            until(lambda: all(each.is_ready() and trial.passed_state_check(each) for each in machines))

        self.build("rocksdb+wal")
        with self.trial("once in a read") as trial:
            start(trial, trial.machines)
            self.fail_everywhere(trial, "eio", 1)
            until(lambda: all(map(trial.serves, trial.machines)))
            self.assert_no_effect(trial)
        with self.trial("once in a state check") as trial:
            start(trial, trial.machines, "--state-check-interval=200ms")
            self.fail_everywhere(trial, "flip", 1)
            self.assert_no_effect(trial)
        with self.trial("in all state checks, with a dead member") as trial:
            survivors = trial.machines[1:]
            start(trial, survivors, "--state-check-interval=200ms")
            self.fail_everywhere(trial, "eio")
            until(lambda: all(corruption_matrix.CORRUPTION.search(each.request("/readyz")[1]) for each in survivors))
            for fault in trial.faults.values():
                fault.stop()
            until(lambda: all(trial.serves(each) and trial.accepts_writes(each) for each in survivors))
            trial.start(trial.machines[:1])


class Logs(unittest.TestCase):
    def build(self, backend, stop, layout, name):
        """Returns a scenario, and a trial for the case with the given name in it."""
        if "rocksdb" in backend and os.environ.get("ROCKSDB") == "0":
            self.skipTest("built without RocksDB")
        scenario = self.enterContext(corruption_matrix.Scenario(backend, stop, layout))
        scenario.build()
        cell = next(cell for cell in corruption.cells() if str(cell) == f"{backend}/{stop}/{name}")
        return scenario, self.enterContext(corruption_matrix.Trial(scenario, cell))

    def tear_last_write_of_all(self, backend, kind):
        scenario, trial = self.build(backend, corruption.POWER, "three", f"all/{kind}/flip-last")
        for machine in scenario.machines:
            corruption.add_torn_write(f"{machine.dir}/{scenario.files['intact', machine][kind][-1]}")
        return trial

    def test_a_majority_serves_after_all_logs_are_torn(self):
        for backend, kind in (("memory+wal", "wal-last"), ("rocksdb+rocksdb", "rocks-log-log")):
            with self.subTest(backend):
                trial = self.tear_last_write_of_all(backend, kind)
                survivors = [trial.scenario.follower, trial.scenario.behind]
                trial.start(survivors)
                until(lambda: all(trial.serves(each) and trial.accepts_writes(each) for each in survivors))
                until(lambda: all("torn_write" in str(each.call("admin/events", limit=100)) for each in survivors))

    def test_a_survivor_with_a_torn_log_can_force_a_new_cluster(self):
        trial = self.tear_last_write_of_all("memory+wal", "wal-last")
        survivor = trial.machines[:1]
        trial.start(survivor, "--force-new-cluster")
        until(lambda: survivor[0].is_ready())
        self.assertEqual(survivor[0].call("kv/range", key=b64("last"))["count"], "1")

    def test_a_leader_finds_corruption_when_a_follower_needs_the_entry(self):
        scenario, trial = self.build("memory+wal", "clean", "holder", "holder/wal-last/flip-last")
        holders = trial.victims = [scenario.leader, scenario.follower]
        trial.start(holders)
        until(lambda: all(map(trial.serves, holders)))
        trial.inflict()
        trial.start([scenario.behind])
        self.assertTrue(trial.recovers())
        self.assertIn("the Raft log is corrupt", "".join(each.warnings() for each in holders))

    def test_a_member_with_lost_entries_serves_nothing_until_it_is_repaired(self):
        scenario, trial = self.build("memory+wal", "killed", "three", "follower/wal-earlier/flip-middle")
        victim, others = scenario.follower, [scenario.leader, scenario.behind]
        read = {"key": b64("last"), "serializable": True}
        trial.inflict()
        trial.start([victim])
        until(lambda: trial.reports_corruption(victim))
        self.assertEqual(victim.request("/v3/kv/range", read)[0], 503)
        trial.ctl("-S", f"{victim.dir}/data/admin.sock", "backup", "--local", "backup", status=FAILED)
        self.assertIn("lost entries", trial.stderr)
        trial.start(others)
        until(lambda: victim.call("kv/range", **read))
        self.assertEqual(victim.call("kv/range", **read)["count"], "1")

    def test_no_write_is_acknowledged_into_files_that_were_replaced(self):
        scenario, trial = self.build("memory+wal", "killed", "single", "single/log-mark/delete-whole")
        node, = scenario.machines
        trial.start([node])
        until(node.is_ready)
        trial.execute("sh", "-ec", 'cd "$0"; for f in wal/*.wal log-mark; do cp $f copy; mv copy $f; done',
                      f"{node.dir}/data")
        scenario.put(node, "later", "value")
        trial.stop([node], "killed")
        trial.start([node])
        self.assertTrue(trial.recovers())


class PowerFailures(unittest.TestCase):
    """Members cannot read their logs for a while after a power failure, so they do not know where the logs end."""

    def build(self, layout):
        scenario = self.enterContext(corruption_matrix.Scenario("memory+wal", corruption.POWER, layout))
        scenario.build()
        return scenario, self.enterContext(corruption_matrix.Trial(scenario, next(corruption.cells())))

    def hide_last_write(self, machine):
        path = f"{machine.dir}/{corruption.discover(machine.dir)['wal-last'][0]}"
        offset = corruption.used_bytes(path).rindex(corruption.LAST_VALUE.encode())
        return corruption.overwritten(path, offset=offset - offset % corruption.SECTOR)

    def check_waits_for(self, trial, faults):
        """The cluster must serve nothing during the faults, and every write afterwards."""
        with contextlib.ExitStack() as stack:
            for fault in faults:
                stack.enter_context(fault)
            trial.start(trial.machines, **corruption_matrix.FAULTY_DISK)
            trial.may_give_up = True
            self.assertFalse(trial.recovers())
        trial.may_give_up = False
        self.assertTrue(trial.recovers())

    def test_no_member_can_read_the_last_write(self):
        scenario, trial = self.build("three")
        self.check_waits_for(trial, map(self.hide_last_write, scenario.machines))

    def test_the_only_intact_member_never_received_the_last_write(self):
        scenario, trial = self.build("holder")
        self.check_waits_for(trial, map(self.hide_last_write, (scenario.leader, scenario.follower)))

    def test_the_marks_and_the_readable_snapshots_are_older_than_the_logs(self):
        scenario, trial = self.build("three")
        old = {each: max(glob.glob(f"{each.dir}/data/snap/*.snap")) for each in scenario.machines}
        for each, path in old.items():
            corruption.copy(path, f"{each.dir}/old-snapshot")
        scenario.start(scenario.machines, "--snapshot-count=20")
        for _ in range(3):
            scenario.fill_segment()
            scenario.write("later", 40)
        scenario.stop(scenario.machines, "killed")
        for each in scenario.machines:
            corruption.lose_power(each.dir)
        faults = [corruption.overwritten(f"{scenario.live}/*/data/{files}") for files in ("wal/*.wal", "snap/*.snap")]
        for each, path in old.items():
            corruption.copy(f"{each.dir}/old-snapshot", path)
        self.check_waits_for(trial, faults)


class ReusedAddresses(Case):
    """An old machine comes back without its log and state, and another cluster uses the peer URLs."""

    def start_foreign(self, node):
        """Starts a member of the other cluster with the id and the peers of `node`."""
        directory, (port,) = tempfile.mkdtemp(dir=self.dir), free_ports(1)
        member = self.start_server(*node.args, "--cluster-token=other", f"--port={port}",
                                   f"--data-dir={directory}", f"--memory-dir={directory}")
        member.url = f"127.0.0.1:{port}"
        return member

    def once_ready(self, node, *args):
        """Waits until a node serves, and returns the output of a command that is sent to it."""
        until(lambda: subprocess.run(["curl", "-fs", "--noproxy", "*", f"{node.url}/readyz"],
                                     capture_output=True, timeout=TIMEOUT_S).returncode == 0)
        return self.raw(*args, METASTORE_ENDPOINTS=node.url)

    def check(self, storage, is_id_taken):
        *others, victim = nodes = self.start_cluster(3, *storage)
        self.once_ready(victim, "put", "key", "ours")
        for node in nodes:
            self.kill(node)
        for name in ("wal", "snap", "*-rocksdb"):
            for path in glob.glob(f"{os.path.dirname(victim.socket)}/{name}"):
                corruption.remove(path)

        foreign = [self.start_foreign(node) for node in (nodes if is_id_taken else others)]
        self.once_ready(foreign[-1], "put", "key", "theirs")
        if is_id_taken:
            self.kill(foreign.pop())
        for _ in range(2):  # The second start finds a valid, empty log.
            victim = self.restart(victim)
            until(lambda: re.search(b"another cluster|a cluster other than", os.pread(victim.log.fileno(), 1 << 20, 0)))
            # A node exits two election timeouts after a peer has rejected its data directory.
            self.assertRaises(subprocess.TimeoutExpired, victim.wait, 1.5)
            self.ctl("get", "key", status=UNAVAILABLE, METASTORE_ENDPOINTS=victim.url, METASTORE_TIMEOUT="1")
        if not is_id_taken:
            self.kill(victim)
            foreign.append(self.start_foreign(victim))
            self.assertEqual(self.once_ready(foreign[-1], "get", "key"), "theirs")

        for node in foreign:
            self.kill(node)
        nodes = [self.restart(node) for node in (*others, victim)]
        self.assertEqual(self.once_ready(nodes[-1], "get", "key"), "ours")
        for node in nodes:
            self.kill(node)

    def test_the_member_waits_for_its_own_cluster(self):
        for storage, is_id_taken in itertools.product(STORAGES, (False, True)):
            with self.subTest(storage=storage, is_id_taken=is_id_taken):
                self.check(storage, is_id_taken)
