"""Starts nodes as root on other users' directories, and on systems that lack what a node needs."""
import os
import pathlib
import re
import signal
import socket
import sys
import unittest

from fixture import FAILED, LIVENESS_DEADLINE, NODE, STORAGES, Case, free_ports, until

OWNER, OTHER = 54321, 54322
DAC_OVERRIDE = 2
RESTART_LIMIT = 3

# Runs a program on a system where the given system call fails with ENOSYS.
WITHOUT_CALL = """
import ctypes, errno, os, sys
seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(0x7fff0000))
call = seccomp.seccomp_syscall_resolve_name(sys.argv[1].encode())
assert seccomp.seccomp_rule_add(rules, 0x50000 | errno.ENOSYS, call, 0) == 0 and seccomp.seccomp_load(rules) == 0
os.execv(sys.argv[2], sys.argv[2:])
"""


def is_listening(path):
    """The file of a Unix socket exists before the socket accepts connections."""
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(path) == 0


class StartupCase(Case):
    def setUp(self):
        super().setUp()
        port, peer_port = free_ports(2)
        self.peer = f"http://127.0.0.1:{peer_port}"
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{port}"
        self.command = [NODE, "--name=one", f"--initial-cluster=one={self.peer}", f"--port={port}", "--node-dir=data",
                        "--memory-dir=memory", f"--liveness-deadline={LIVENESS_DEADLINE}"]
        self.execute("mkdir", "-m1777", "memory")


class MissingFeatures(StartupCase):
    def test_the_error_names_the_cause_and_the_remedy(self):
        for call, status, message in [
                ("execveat", RESTART_LIMIT, r"cannot execute .* as storaged .*may execute the program.*not implemented"),
                ("close_range", RESTART_LIMIT, r"close_range\(\) needs Linux 5.11"),
                ("pidfd_open", RESTART_LIMIT, r"pidfd_open\(\) needs Linux 5.3"),
                ("seccomp", FAILED, r"cannot use seccomp .*METASTORE_SANDBOX=off.*not implemented")]:
            if call != "seccomp" or not os.environ.get("SAN"):  # a build with sanitizers has no filter
                with self.subTest(call):
                    self.execute(sys.executable, "-c", WITHOUT_CALL, call, *self.command, "--restart-intensity=0",
                                 status=status)
                    self.assertRegex(self.stderr, message)
        self.start_server(sys.executable, "-c", WITHOUT_CALL, "seccomp", *self.command, "--sandbox=off")
        self.ctl("put", "/k", "v")


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class Root(StartupCase):
    def setUp(self):
        super().setUp()
        os.chmod(self.dir, 0o755)

    def make_dir(self, name, owner):
        self.execute("install", "-d", "-m700", f"-o{owner}", f"-g{owner}", name)

    def owners(self, directory):
        return {path.lstat().st_uid for path in pathlib.Path(self.dir, directory).rglob("*")}

    def serve(self, *options, stop=signal.SIGTERM, prefix=()):
        """Runs a node, checks that it has kept the earlier writes, and returns each worker's user and capabilities."""
        node = self.start_server(*prefix, *self.command, *options)
        self.writes = getattr(self, "writes", 0) + 1
        self.ctl("put", f"/{self.writes}", "v")
        self.assertEqual(len(self.json("list")), self.writes)
        workers = {}
        for worker in self.local_status("data/admin.sock")["workers"]:
            status = pathlib.Path(f"/proc/{worker['pid']}/status").read_text()
            workers[worker["name"]] = (int(re.search(r"Uid:\s+(\d+)", status)[1]),
                                       int(re.search(r"CapPrm:\s+(\w+)", status)[1], 16))
        node.send_signal(stop)
        node.stdout.read()
        return workers

    def assert_workers(self, workers, user, capabilities):
        self.assertEqual(workers, {"raftd": (user, 0), "apid": (user, capabilities), "storaged": (user, capabilities)})

    def assert_serves_all_addresses(self, directory, *command):
        self.addCleanup(self.kill, self.spawn(*command, "--listen=0.0.0.0"))
        until(lambda: is_listening(f"{self.dir}/{directory}/admin.sock"), "the admin socket")
        self.wait_for_cluster_version(2, directory)
        self.ctl("put", "/k", "v")

    def test_the_node_runs_as_the_owner(self):
        for storage in STORAGES:
            with self.subTest(storage):
                self.execute("rm", "-rf", "data", "wal")
                self.writes = 0
                self.make_dir("data", OWNER)
                self.make_dir("data/lost+found", 0)
                for stop in signal.SIGKILL, signal.SIGTERM:
                    self.assert_workers(self.serve(*storage, "--wal-dir=wal", stop=stop), OWNER, 0)
                self.ctl("check", "data")
                self.execute("rmdir", "data/lost+found")
                self.assertEqual(self.owners("data") | self.owners("wal"), {OWNER})

    def test_a_new_log_file_belongs_to_the_owner_of_its_directory(self):
        self.make_dir("logs", OWNER)
        self.start_server(*self.command, "--log-file=logs/log")
        self.assertEqual(self.owners("logs"), {OWNER})

    def test_a_restore_and_a_forced_cluster_keep_the_owner(self):
        self.serve()
        self.execute("mv", "data", "old")
        self.make_dir("data", OWNER)
        self.ctl("restore", "old", "--node-dir=data", "--name=one", f"--initial-cluster=one={self.peer}")
        self.assert_workers(self.serve(), OWNER, 0)
        self.assert_workers(self.serve("--force-new-cluster"), OWNER, 0)
        self.assertEqual(self.owners("data"), {OWNER})

    def test_files_of_an_earlier_run_as_root(self):
        self.assert_workers(self.serve(stop=signal.SIGKILL), 0, 0)
        os.chown(f"{self.dir}/data", OWNER, OWNER)
        self.assert_workers(self.serve(), 0, DAC_OVERRIDE)
        self.execute("chown", "-R", f"{OWNER}:{OWNER}", "data")
        self.assert_workers(self.serve(), OWNER, 0)
        self.execute("chown", "-R", "0:0", "data/wal")
        self.assert_workers(self.serve(), OWNER, DAC_OVERRIDE)

    def test_a_wal_dir_of_a_third_user(self):
        self.make_dir("data", OWNER)
        self.make_dir("wal", OTHER)
        self.assert_workers(self.serve("--wal-dir=wal"), OWNER, DAC_OVERRIDE)

    def test_a_parent_that_the_owner_cannot_enter(self):
        self.make_dir("data", OWNER)
        os.chmod(self.dir, 0o700)
        self.assert_workers(self.serve(), OWNER, DAC_OVERRIDE)

    def test_a_container_that_forbids_changing_the_user(self):
        self.make_dir("data", OWNER)
        self.assert_workers(self.serve(prefix=("setpriv", "--bounding-set=-all,+dac_override")), 0, DAC_OVERRIDE)

    def test_the_password_file_of_another_user_gives_the_workers_no_capability(self):
        password = pathlib.Path(self.dir, "password")
        password.write_text("secret")
        password.chmod(0o600)
        os.chown(password, OTHER, OTHER)
        self.ctl("auth", "ensure", "--user=root", f"--password-file={password}", "--node-dir=data")
        self.assert_workers(self.serve(), 0, 0)

    def test_a_password_that_is_withdrawn_from_a_private_directory_keeps_no_client_waiting(self):
        self.make_dir("data", OWNER)
        self.make_dir("private", 0)
        os.symlink(f"{self.dir}/private/missing", f"{self.dir}/data/root-password")
        self.assert_serves_all_addresses("data", *self.command, f"--user={OWNER}")

    def test_another_user_cannot_keep_the_clients_waiting(self):
        os.symlink("/", f"{self.dir}/memory/root-password")
        os.lchown(f"{self.dir}/memory/root-password", OTHER, OTHER)
        self.assert_serves_all_addresses("memory/1", *self.command, "--node-dir=memory/1")

    def test_a_link_of_any_user_counts_in_the_directory_of_the_node(self):
        self.execute("mkdir", "-m1777", "data")
        os.symlink("/", f"{self.dir}/data/root-password")
        os.lchown(f"{self.dir}/data/root-password", OTHER, OTHER)
        node = self.start_server(*self.command)
        self.assertIn(b"serving only loopback", os.pread(node.log.fileno(), 1 << 20, 0))

    def test_a_new_directory_that_root_cannot_enter_keeps_no_client_waiting(self):
        self.assert_serves_all_addresses("data", "setpriv", "--bounding-set=-dac_override,-dac_read_search",
                                         *self.command, f"--user={OWNER}")

    def test_files_that_only_root_may_use(self):
        def issue(name):
            self.execute("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                         "-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost",
                         "-keyout", "private/key", "-out", "private/crt")

        self.make_dir("data", OWNER)
        self.make_dir("private", 0)
        self.make_dir("private/backups", 0)
        issue("first")
        self.start_server(*self.command, "--tls-cert=private/crt", "--tls-key=private/key", "--audit-log=private/audit",
                          "--backup-dir=private/backups", "--backup-interval=1s")
        issue("second")
        self.ctl("-S", "data/admin.sock", "reload")
        self.ctl("-ehttps://" + self.env["METASTORE_ENDPOINTS"], "--cacert=private/crt", "put", "/k", "v")
        until(lambda: [name for name in os.listdir(f"{self.dir}/private/backups") if name.endswith(".backup")], "a backup")
