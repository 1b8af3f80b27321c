"""Failures and rare paths of --auto-membership. `make test-slow` runs these tests."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time
import unittest

from auto_fixture import AutoCase
from fixture import FAILED, requires_strace

can_mount = subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode == 0


class Cluster(AutoCase):
    def create(self, size):
        self.start(size)
        ids = self.settle(size)
        self.start_writer()
        return ids


class Bootstrap(Cluster):
    def test_different_lists_do_not_bootstrap(self):
        self.start(2, 0)
        self.start(3, 1, 2)
        self.assert_waits(0, "has a different --initial-cluster")
        self.stop(0)
        self.start(3)
        self.settle(3)

    def test_join_forbids_a_bootstrap(self):
        self.start(1, options=["--join"])
        self.assert_waits(0, "--join forbids a new cluster")
        self.stop(0)

    def test_an_outdated_list_does_not_bootstrap_a_second_cluster(self):
        self.create(1)
        self.start(3)
        old = self.settle(3)
        self.wipe(0)
        self.start(1)
        self.eventually(lambda: "bootstrapping" in self.log(0) or "an existing cluster connects" in self.log(0))
        self.assertNotIn("bootstrapping", self.log(0))
        self.stop(0)
        self.start(3)
        self.assertNotIn(self.settle(3)[0], old)
        self.assert_nothing_lost()

    def test_a_killed_node_leaves_no_process_behind(self):
        for delay_ms in range(0, 40, 2):
            self.start(2, 0)
            self.wait_for_log(0, "loaded the peer credentials")
            time.sleep(delay_ms / 4000)  # The kill must hit the lookup helper while it starts.
            self.nodes[0].kill()
            self.assertEqual(self.nodes[0].line(), "")
            self.crash(0)

    def test_an_interrupted_bootstrap_continues(self):
        for number, text in (0, "bootstrapping a new"), (0, "adding a node as a learner"), (1, "joined the cluster"):
            with self.subTest(text):
                self.start(3)
                self.wait_for_log(number, text)
                self.crash(0, 1, 2)
                self.start(3)
                self.settle(3)
                self.wipe(0, 1, 2)

    def test_the_first_node_loses_its_data_while_the_others_are_down(self):
        old = self.create(3)
        self.crash(1, 2)
        self.wipe(0)
        self.start(3, 0)
        self.assert_waits(0, "might have the data of an existing cluster")
        self.start(3, 1)
        self.assert_waits(0, "the cluster has no leader")
        self.start(3)
        self.assertNotIn(self.settle(3)[0], old)
        self.assert_nothing_lost()

    def test_a_majority_loses_its_data_and_is_restored(self):
        self.create(3)
        self.writer.stop()
        self.ctl("-S", "db-2/admin.sock", "backup", "backup")
        self.wipe(0, 1)
        self.start(3)
        for number in 0, 1:
            self.assert_waits(number, "metastorectl restore")
        # The nodes that have seen the cluster do not start an empty one when its last copy is gone.
        self.wipe(2)
        self.start(3)
        self.assert_waits(2, "a cluster has existed")
        self.wipe(0)
        self.ctl("restore", "backup", "--node-dir=db-0", "--name=db-0", self.listing(1))
        self.start(3)
        self.settle(3)
        self.start(4, 3)
        self.settle(4)
        self.assert_nothing_lost()

    def test_a_survivor_forces_a_new_cluster(self):
        self.create(3)
        self.writer.stop()
        self.assert_nothing_lost()
        self.wipe(0, 1)
        self.stop(2)
        self.start(3, 0, 1)
        self.start(3, 2, options=["--force-new-cluster"])
        self.settle(3)
        self.assert_nothing_lost()


class Replacement(Cluster):
    def test_the_old_directory_comes_back(self):
        old = self.create(3)
        self.stop(2)
        os.rename(f"{self.dir}/db-2", f"{self.dir}/old")
        self.start(3)
        old += self.settle(3)
        self.wipe(2)
        os.rename(f"{self.dir}/old", f"{self.dir}/db-2")
        self.start(3)
        self.wait_for_log(2, "joined the cluster")
        self.assertNotIn(self.settle(3)[2], old)
        self.assert_nothing_lost()

    def test_a_second_node_with_the_same_url_does_not_evict_a_running_member(self):
        ids = self.create(3)
        self.start(3, 3, options=["--name=db-2", f"--advertise-peer-urls={self.peer[2]}",
                                  f"--listen-peer-urls={self.peer[3]}"])
        self.assert_waits(3, "which does not lead to this node")
        self.assertEqual(self.settle(3), ids)

    def test_data_without_an_identity_is_rejected(self):
        self.create(1)
        self.stop(0)
        os.remove(f"{self.dir}/db-0/identity")
        os.remove(f"{self.dir}/db-0/identity.copy")
        self.start(1)
        self.assertEqual(self.nodes[0].status(), FAILED)
        self.assertIn("its identity file was lost", self.log(0))


class Scaling(Cluster):
    def test_one_to_three_to_five_and_back_with_authentication(self):
        self.start(1)
        self.settle(1)
        self.enable_authentication()
        self.start_writer()
        self.start(3)
        three = self.settle(3)
        self.start(5)
        self.eventually(lambda: self.assertLessEqual(
            sum(bool(member.get("isLearner")) for member in self.members().values()), 1) or len(self.members()) == 5)
        five = self.settle(5)
        self.ctl("-S", "db-0/admin.sock", "leader", "transfer", five[4])
        self.resize(3)
        self.assertEqual(self.settle(3), three)
        self.resize(1)
        self.crash(1, 2, 3, 4)
        self.assertEqual(self.settle(1), three[:1])
        self.assert_nothing_lost()

    def test_restarts_keep_the_membership(self):
        ids = self.create(3)
        for number in 2, 1, 0:
            self.stop(number)
            self.start(1, number)  # A member ignores the list.
            self.assertEqual(self.settle(3), ids)
        self.stop(2, 1)
        self.start(3)
        self.assertEqual(self.settle(3), ids)
        self.assert_nothing_lost()

    def check_removed_nodes(self):
        old = self.create(5)
        self.stop(4)
        self.resize(3)
        self.assert_waits(3, "member was removed")
        self.crash(3)
        self.start(5)
        for number in 3, 4:
            self.assert_waits(number, "run metastore --resize-cluster")
        self.assertEqual(self.settle(3), old[:3])
        self.resize(5)
        self.wait_for_log(3, "deleting the obsolete data")
        self.crash(3)
        self.start(5)
        self.assertFalse(set(self.settle(5)[3:]) & set(old))
        self.assert_nothing_lost()

    def test_removed_nodes_stay_out_until_they_are_listed_again(self):
        self.options = ["--wal-dir=wal"]
        self.check_removed_nodes()

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")
    def test_removed_nodes_on_rocksdb(self):
        self.options = ["--storage=rocksdb", "--raft-log=rocksdb"]
        self.check_removed_nodes()

    def test_a_removed_node_knows_only_members_that_were_replaced(self):
        self.create(4)
        self.stop(3)
        self.resize(3)
        for number in range(3):
            self.wipe(number)
            self.start(3)
            self.settle(3)
        self.resize(4)
        self.start(4)
        self.settle(4)
        self.assert_nothing_lost()

    def test_a_learner_that_was_removed_before_it_had_data(self):
        self.create(1)
        self.start(2, options=[f"--listen-peer-urls={self.peer[5]}"])  # The leader cannot reach this port.
        self.wait_for_log(1, "joined the cluster")
        self.crash(1)
        self.resize(1)
        self.start(2)
        self.assert_waits(1, "run metastore --resize-cluster")
        self.resize(2)
        self.settle(2)

    def test_a_learner_that_is_down_does_not_block_other_nodes(self):
        self.create(1)
        self.start(2, options=[f"--listen-peer-urls={self.peer[5]}"])
        self.wait_for_log(1, "joined the cluster")
        self.crash(1)
        self.start(3, 2)
        self.wait_for_log(2, "joined the cluster")
        self.start(3)
        self.settle(3)

    def test_a_node_that_waits_for_its_turn_gives_up_when_the_cluster_shrinks(self):
        self.create(1)
        self.resize(3)
        self.start(3, 1, options=[f"--listen-peer-urls={self.peer[5]}"])  # It is unreachable, so it stays a learner.
        self.wait_for_log(1, "joined the cluster")
        self.start(3)
        self.assert_waits(2, "as many learners as")
        self.resize(2)
        self.assert_waits(2, "member was removed")
        self.resize(1)
        self.settle(1)
        self.resize([0, 2])
        self.settle([0, 2])

    def test_a_read_replica_is_left_alone(self):
        self.create(1)
        self.ctl("-S", "db-0/admin.sock", "member", "add", "900", self.peer[3], "--learner")
        self.start([0, 3], 3, options=["--auto-membership=false", "--join", "--request-timeout=60s"])
        self.eventually(lambda: self.request(3, "GET", "/readyz")[0] == 200)
        self.start(2)  # The replica does not count toward --max-learners.
        self.eventually(lambda: self.request(1, "GET", "/readyz")[0] == 200)
        self.resize(1)
        self.wipe(3)
        self.start([0, 3], 3)
        self.assert_waits(3, "is a read replica")
        self.assertEqual({url: member.get("isLearner") for url, member in self.members().items()},
                         {self.peer[0]: None, self.peer[3]: True})

    def test_an_interrupted_deletion_is_completed(self):
        self.options = ["--wal-dir=wal"]
        self.create(2)
        self.resize(1)
        self.assert_waits(1, "member was removed")
        self.stop(1)
        os.rename(f"{self.dir}/db-1/removed", f"{self.dir}/db-1/discarding")
        self.start(2)
        self.settle(2)
        self.assertEqual(len([name for name in os.listdir(f"{self.dir}/wal") if "." not in name]), 2)
        self.assert_nothing_lost()

    def test_a_voter_that_forgot_the_removal_gets_its_vote(self):
        self.create(2)
        cluster_id = self.call(1, "cluster/member/list")["header"]["cluster_id"]
        self.stop(1, 0)
        # Node 1 knows of a removal that node 0 has forgotten in a power failure.
        with open(f"{self.dir}/db-1/removed", "w") as file:
            file.write(cluster_id)
        self.start(2)
        self.wait_for_log(1, "the cluster still lists it")
        self.settle(2)
        self.assert_nothing_lost()

    def test_the_data_of_another_cluster_is_kept(self):
        self.create(2)
        self.resize(1)
        self.assert_waits(1, "member was removed")
        self.wipe(0)
        self.start(2)
        self.assert_waits(0, "a cluster has existed")
        self.stop(0)
        self.start(1)
        self.resize(2)
        self.assert_waits(1, "a removed member of another cluster")
        self.assertTrue(os.listdir(f"{self.dir}/db-1/wal"))

    def test_an_unlisted_node_waits(self):
        self.create(1)
        self.start(1, 1)
        self.assert_waits(1, "does not list this node")
        self.resize(2)
        self.settle(2)


class Rejoining(Cluster):
    def path(self, name):
        return pathlib.Path(self.dir, name)

    def remove_second_node(self):
        self.resize(1)
        self.assert_waits(1, "member was removed")

    def add_second_node(self):
        self.resize(2)
        self.eventually(lambda: self.nodes[1].poll() is not None or self.log(1).count("joined the cluster") == 2)
        self.assertIsNone(self.nodes[1].poll(), self.log(1))
        return self.settle(2)[1]

    def test_reloaded_options_are_kept(self):
        self.path("backups").mkdir()
        self.path("backup.key").touch(0o600)
        self.path("backup.key").write_text(os.urandom(32).hex())
        self.path("node.ini").write_text("backup-dir = backups\nbackup-interval = 1s\n")
        self.start(2, 1, options=["--config=node.ini"])
        self.create(2)
        self.path("node.ini").write_text("backup-dir = backups\nbackup-interval = 1s\nbackup-key-file = backup.key\n")
        self.nodes[1].send_signal(signal.SIGHUP)
        self.wait_for_log(1, "configuration reloaded")
        self.remove_second_node()
        self.add_second_node()
        self.eventually(lambda: "wrote and verified" in self.log(1).rpartition("joined the cluster")[2])
        newest = re.findall(r'scheduled backup" file=(\S+)', self.log(1))[-1]
        self.assertEqual(self.path(newest).read_bytes()[:8], b"MSCRYPT\n")

    def check_directories_on_another_disk(self, attach):
        """`attach` puts the directory disk/NAME at db-1/NAME."""
        self.options = ["--snapshot-count=20"]
        names = ["wal", "snap"]
        if os.environ.get("ROCKSDB") != "0":
            self.options.append("--storage=rocksdb")
            names.append("state-rocksdb")
        self.path("db-1").mkdir()
        self.path("foreign").mkdir()
        self.path("foreign/file").touch()
        for name in names:
            self.path(f"disk/{name}/lost+found").mkdir(parents=True)
            attach(name)
        self.start(2, 1)
        self.wrapper = []
        self.eventually(lambda: self.nodes[1].poll() is not None or "waiting to become" in self.log(1))
        self.assertIsNone(self.nodes[1].poll(), self.log(1))
        old = self.create(2)
        self.remove_second_node()
        for name in names:
            self.path(f"disk/{name}/obsolete").touch()
            self.path(f"disk/{name}/epoch-1").symlink_to(self.path("foreign"))
        epochs = list(self.path("disk").glob("*/epoch-*"))
        self.assertNotIn(self.add_second_node(), old)
        self.assert_nothing_lost()
        self.assertEqual([path for path in [*epochs, *self.path("disk").glob("*/obsolete")] if path.exists()], [])
        self.assertEqual(len(list(self.path("disk").glob("*/lost+found"))), len(names))
        self.assertTrue(list(self.path("disk").glob("wal/*.wal")))
        self.assertTrue(self.path("foreign/file").exists())

    def test_links_are_emptied_and_kept(self):
        self.check_directories_on_another_disk(lambda name: self.path(f"db-1/{name}").symlink_to(f"../disk/{name}"))

    @unittest.skipUnless(can_mount and shutil.which("mount"), "a mount namespace needs root")
    def test_mount_points_are_emptied_and_kept(self):
        self.wrapper = ["unshare", "-m", "sh", "-ec",
                        'for name in $(ls disk); do mount --bind disk/$name db-1/$name; done; exec "$@"', "sh"]
        self.check_directories_on_another_disk(lambda name: self.path(f"db-1/{name}").mkdir())

    def test_a_link_that_storaged_redirected_is_not_followed(self):
        self.path("db-1/member/wal").mkdir(parents=True)
        self.path("db-1/wal").symlink_to("member/wal")
        self.path("foreign").mkdir()
        self.path("foreign/file").touch()
        self.create(2)
        self.remove_second_node()
        shutil.rmtree(self.path("db-1/member/wal"))
        self.path("db-1/member/wal").symlink_to(self.path("foreign"))
        self.add_second_node()
        self.assertEqual(os.listdir(self.path("foreign")), ["file"])

    @requires_strace
    def test_a_stop_signal_right_after_the_removal_is_not_lost(self):
        # The supervisor removes the directory "locks" after its event loop has ended.
        self.wrapper = ["strace", "-D", "-o", "trace", "-P", "locks", "-e", "inject=unlinkat:signal=TERM:when=1"]
        self.start(2, 1)
        self.wrapper = []
        self.create(2)
        self.resize(1)
        self.assertEqual(self.nodes[1].status(), 0)
        self.assertIn("this node was removed from the cluster", self.log(1))


class Network(Cluster):
    def issue(self, name, hosts):
        request = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
        if not os.path.exists(f"{self.dir}/ca.crt"):
            self.execute(*request, "-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.crt")
        self.execute(*request, "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt", "-CA", "ca.crt",
                     "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={hosts}")
        self.credentials = [f"--peer-tls-cert={name}.crt", f"--peer-tls-key={name}.key", "--peer-tls-ca=ca.crt"]

    def test_a_certificate_for_another_host_changes_nothing(self):
        self.issue("peer", "IP:127.0.0.1")
        ids = self.create(3)
        self.issue("other", "DNS:other.test")
        self.eventually(lambda: self.resize(1, status=FAILED, timeout="2s") or "host of any member" in self.stderr)
        self.wipe(2)
        self.start(3)
        self.assert_waits(2, "check DNS, firewalls and the peer certificate")
        self.start(4)
        self.assert_waits(3, "not valid for the host of this node's peer URL")
        self.crash(3)
        self.assertEqual(self.members()[self.peer[2]]["ID"], ids[2])
        # The waiting node loads the corrected certificate without a restart.
        self.issue("other", "IP:127.0.0.1")
        self.assertNotIn(self.settle(3)[2], ids)

    def resolve(self, addresses):
        with open(f"{self.dir}/hosts", "w") as file:
            file.writelines(f"127.0.0.{last} db-{number}.db.test\n" for number, last in addresses.items())

    @unittest.skipUnless(can_mount and shutil.which("mount"), "a mount namespace needs root")
    def test_names_that_resolve_late_or_change_their_address(self):
        port = self.peer[0].rsplit(":", 1)[1]
        self.peer = [f"https://db-{number}.db.test:{port}" for number in range(len(self.peer))]
        self.wrapper = ["unshare", "-m", "sh", "-c", 'mount --bind hosts /etc/hosts && exec "$@"', "sh"]
        self.env["RES_OPTIONS"] = "timeout:1 attempts:1"
        self.issue("peer", "DNS:*.db.test")

        def start(number, last):
            self.start(3, number, options=[f"--listen-peer-urls=https://127.0.0.{last}:{port}"])

        self.resolve({0: 10, 1: 11, 2: 11})
        start(0, 10)
        start(1, 11)
        self.assert_waits(0, "leads to a node with another peer URL")
        self.resolve({0: 10, 1: 11})
        start(2, 12)
        self.assert_waits(0, f"{self.peer[2]} does not respond")
        self.resolve({0: 10, 1: 11, 2: 12})
        ids = self.settle(3)
        self.start_writer()
        self.wipe(0)
        start(0, 20)
        self.assert_waits(0, "which does not lead to this node")
        self.resolve({0: 20, 1: 11, 2: 12})
        self.assertNotIn(self.settle(3)[0], ids)
        self.resize(1)
        self.settle(1)
        self.assert_nothing_lost()
