"""Tests of etcd's command line with running nodes. tests/unit/supervisor/etcd tests the parsing."""
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import time
import unittest

from fixture import CTL, FAILED, LIVENESS_DEADLINE, NODE, TIMEOUT_S, UNAVAILABLE, USAGE, Case, free_ports, needs_etcd, until

ETCD = os.path.join(os.path.dirname(NODE), "compat", "etcd")
DEBIAN = pathlib.Path(shutil.which("etcd") or "/").parent  # see tests/support/fetch-etcd.sh


def contents(directory):
    return {path: path.is_file() and path.read_bytes() for path in pathlib.Path(directory).rglob("*")}


class Readiness(Case):
    def test_the_service_manager_waits_for_a_quorum(self):
        urls = [f"http://127.0.0.1:{port}" for port in free_ports(4)]

        def member(number):
            return (ETCD, f"--name=n{number}", f"--listen-client-urls={urls[number + 2]}",
                    f"--advertise-client-urls={urls[number + 2]}", f"--listen-peer-urls={urls[number]}",
                    f"--initial-advertise-peer-urls={urls[number]}", f"--initial-cluster=n0={urls[0]},n1={urls[1]}")

        def receive_until(text):
            messages = b""
            while text not in messages:
                messages += manager.recv(4096)
            return messages

        self.env["METASTORE_MEMORY_DIR"] = self.dir
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(f"{self.dir}/notify")
        manager.settimeout(TIMEOUT_S)
        self.addCleanup(self.kill, self.spawn(*member(0), NOTIFY_SOCKET=manager.getsockname()))
        self.assertNotIn(b"READY=1", receive_until(b"STATUS=waiting for the cluster"))
        self.start_server(*member(1))
        self.assertIn(b"READY=1", receive_until(b"STATUS=serving"))


class EtcdCommand(Case):
    def setUp(self):
        super().setUp()
        self.env = {name: value for name, value in self.env.items() if not name.startswith("ETCD")}
        self.port, self.peer_port, self.metrics_port = free_ports(3)
        url, peer = f"http://127.0.0.1:{self.port}", f"http://127.0.0.1:{self.peer_port}"
        self.settings = {"name": "one", "listen-client-urls": url, "advertise-client-urls": url,
                         "listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "initial-cluster": f"one={peer}"}
        self.flags = [f"--{name}={value}" for name, value in self.settings.items()]
        self.env.update(METASTORE_ENDPOINTS=url, METASTORE_MEMORY_DIR=self.dir,
                        METASTORE_LIVENESS_DEADLINE=LIVENESS_DEADLINE)

    def log(self, message):
        """Returns the lines of node.log whose message contains the text."""
        lines = pathlib.Path(self.dir, "node.log").read_text(encoding="utf-8").split("\n")[:-1]
        return [line for line in map(json.loads, lines) if message in line["msg"]]

    def test_version_and_help(self):
        self.assertRegex(self.execute(ETCD, "--version"),
                         r"^etcd Version: 3\.\d+\.\d+\nGit SHA: .+\nGo Version: .+\nGo OS/Arch: linux/\w+\nmetastore \d")
        self.assertEqual(self.execute(NODE, "etcd", "-h"), self.execute(ETCD, "--help"))
        self.execute(ETCD, "--port=1", status=USAGE)

    @needs_etcd
    def test_every_flag_of_the_real_etcd_is_known(self):
        def flags(program):
            shown = subprocess.run([program, "--help"], capture_output=True, text=True, check=True)
            return set(re.findall(r"^ +--([a-z0-9-]+)", shown.stdout + shown.stderr, re.M))
        self.assertIn("name", flags("etcd"))
        self.assertEqual(flags("etcd") - flags(ETCD), set())

    def make_certificates(self):
        request = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
        self.execute(*request, "-subj", "/CN=etcd-ca", "-keyout", "ca.key", "-out", "ca.crt")
        for name in "server", "peer", "root":
            self.execute(*request, "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt",
                         "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
                         "-addext", "subjectAltName=IP:127.0.0.1,IP:127.0.0.2",
                         "-addext", "extendedKeyUsage=serverAuth,clientAuth")

    def post(self, host, path, body):
        return self.execute("curl", "-sS", "--noproxy", "*", "--cacert", "ca.crt", "--cert", "root.crt", "--key",
                            "root.key", f"https://{host}:{self.port}/v3/{path}", "-d", json.dumps(body))

    def probe(self, path):
        return self.execute("curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}",
                            f"http://127.0.0.1:{self.metrics_port}/{path}") == "200"

    def test_the_options_of_kubeadm(self):
        self.make_certificates()
        url, peer = f"https://127.0.0.2:{self.port}", f"https://127.0.0.2:{self.peer_port}"
        command = [
            ETCD, f"--advertise-client-urls={url}", "--cert-file=server.crt", "--client-cert-auth=true",
            f"--data-dir={self.dir}/etcd", "--feature-gates=InitialCorruptCheck=true",
            f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=control-1={peer}", "--key-file=server.key",
            f"--listen-client-urls=https://127.0.0.1:{self.port},{url}",
            f"--listen-metrics-urls=http://127.0.0.1:{self.metrics_port}", f"--listen-peer-urls={peer}",
            "--name=control-1", "--peer-cert-file=peer.crt", "--peer-client-cert-auth=true",
            "--peer-key-file=peer.key", "--peer-trusted-ca-file=ca.crt", "--snapshot-count=10000",
            "--trusted-ca-file=ca.crt", "--watch-progress-notify-interval=5s"]
        self.env["METASTORE_LOG_FILE"] = "node.log"
        node = self.start_server(*command)
        until(lambda: self.probe("readyz"))
        self.assertTrue(self.probe("livez") and self.probe("health?exclude=NOSPACE&serializable=true"))
        self.assertEqual(self.log("these options"), [])
        self.assertIn("revision", self.post("127.0.0.1", "kv/put", {"key": "YQ=="}))
        until(lambda: url in self.post("127.0.0.2", "cluster/member/list", {}))
        member, = json.loads(self.post("127.0.0.2", "cluster/member/list", {}))["members"]
        self.assertEqual((member["name"], member["peerURLs"]), ("control-1", [peer]))
        workers = self.local_status("etcd/admin.sock")["workers"]
        self.assertEqual({pathlib.Path(f"/proc/{worker['pid']}/comm").read_text().strip() for worker in workers},
                         {"apid", "raftd", "storaged"})

        # A certificate identifies a user only with --client-cert-auth.
        until(lambda: "error" not in self.post("127.0.0.1", "auth/user/add",
                                               {"name": "root", "options": {"no_password": True}}))
        self.post("127.0.0.1", "auth/user/grant", {"user": "root", "role": "root"})
        self.post("127.0.0.1", "auth/enable", {})
        self.assertIn('"kvs"', self.post("127.0.0.1", "kv/range", {"key": "YQ=="}))
        node.stop()
        self.start_server(*command, "--client-cert-auth=false", "--experimental-initial-corrupt-check=true",
                          "--experimental-watch-progress-notify-interval=5s")
        until(lambda: self.probe("readyz"))
        self.assertIn("user name is empty", self.post("127.0.0.1", "kv/range", {"key": "YQ=="}))

    def test_a_member_is_announced_once_it_has_a_quorum(self):
        peer, any_port = f"http://127.0.0.1:{self.metrics_port}", "http://127.0.0.1:0"
        flags = *self.flags, f"--initial-cluster={self.settings['initial-cluster']},two={peer}"
        self.start_server(ETCD, *flags, "--log-outputs=node.log")
        self.ctl("--timeout=1", "get", "/key", status=UNAVAILABLE)
        self.assertEqual(self.log("ready to serve client requests"), [])
        self.start_server(ETCD, *flags, "--name=two", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                          f"--listen-client-urls={any_port}", f"--advertise-client-urls={any_port}")
        until(lambda: self.log("ready to serve client requests"))
        self.ctl("put", "/key", "value")
        self.assertEqual(len(self.log("ready to serve client requests")), 1)

    def code(self, url, *options):
        """Returns the HTTP status of a request, or 0 if the connection fails."""
        return int(self.spawn("curl", "-sk", "--noproxy", "*", "-o/dev/null", "-w%{http_code}", url, *options).stdout.read())

    def test_each_url_serves_only_its_apis(self):
        requests = {"grpc": ("/grpc.health.v1.Health/Check", "--http2-prior-knowledge", "-HContent-Type: application/grpc", "-d", ""),
                    "json": ("/v3/maintenance/status", "-d{}"), "rest": ("/key", "-XPUT", "-dv"), "console": ("/ui/",),
                    "metrics": ("/metrics",), "version": ("/version",)}
        main, other = self.settings["listen-client-urls"], f"http://127.0.0.1:{self.metrics_port}"
        off, split = "--enable-grpc-gateway=false", f"--listen-client-http-urls={other}"
        for flags, served in [([off], {main: {"grpc"}}), ([off, split], {main: {"grpc"}, other: set()}),
                              ([split], {main: {"grpc"}, other: {"json", "rest", "console"}})]:
            node = self.start_server(ETCD, *self.flags, *flags)
            self.ctl("put", "/key", "value")
            for url, apis in served.items():
                self.assertEqual({api for api, (path, *options) in requests.items() if self.code(url + path, *options) != 404},
                                 apis | {"metrics", "version"}, (flags, url))
            self.assertIn(flags[0].split("=")[0], self.execute("curl", "-s", "--noproxy", "*", main + "/key"))
            self.kill(node)

    def test_tls_restrictions(self):
        self.make_certificates()
        urls = [f"https://127.0.0.1:{port}" for port in (self.port, self.metrics_port)]
        self.start_server(ETCD, *self.flags, f"--listen-client-urls={urls[0]}", f"--listen-metrics-urls={urls[1]}", "--auto-tls",
                          "--trusted-ca-file=ca.crt", "--tls-max-version=TLS1.2", "--self-signed-cert-validity=1")
        login = "--cert", "root.crt", "--key", "root.key"
        for url in urls:
            self.assertEqual([self.code(url + "/metrics", *options) for options in (login, (), (*login, "--tlsv1.3"))], [200, 0, 0])
        for days, status in (364, 0), (366, 1):
            check = self.spawn("openssl", "x509", "-in", "one.etcd/fixtures/client/cert.pem", "-checkend", str(days * 86400))
            self.assertEqual(check.status(), status)

    def test_token_restrictions(self):
        url, login = self.settings["listen-client-urls"], '-d{"name":"root","password":"secret"}'
        node = self.start_server(ETCD, *self.flags, "--bcrypt-cost=4", "--auth-token=jwt,priv-key=key,ttl=2s")
        self.wait_for_cluster_version(3, "one.etcd")
        for path, body in ("user/add", login), ("user/grant", '-d{"user":"root","role":"root"}'), ("enable", "-d{}"):
            self.assertEqual(self.code(f"{url}/v3/auth/{path}", body), 200)
        began = time.time()
        token = json.loads(self.execute("curl", "-s", "--noproxy", "*", url + "/v3/auth/authenticate", login))["token"]
        until(lambda: self.code(url + "/key", f"-HAuthorization: {token}") == 401, "a token in use to expire")
        self.assertGreater(time.time() - began, 1.99)
        self.kill(node)

        self.start_server(ETCD, *self.flags, "--auth-token=", "--log-outputs=node.log")
        self.assertTrue(self.log("rejects every password"))
        until(lambda: self.code(url + "/readyz") == 200)
        self.assertEqual((self.code(url + "/v3/auth/authenticate", login), self.code(url + "/key", "-uroot:secret")), (400, 401))

    def test_sighup_reads_the_yaml_file_again(self):
        file = pathlib.Path(self.dir, "etcd.yml")
        file.write_text(json.dumps(self.settings | {"log-outputs": ["node.log"], "max-wals": 1, "max-snapshots": 1}))
        node = self.start_server(NODE, "etcd", "--config-file", file)
        warning, = self.log("no effect")
        self.assertRegex(warning["options"], r"^max-snapshots \(.*etcd.yml:1\), max-wals ")
        file.write_text(json.dumps(self.settings | {"log-outputs": ["node.log"], "max-txn-ops": 5}))
        node.send_signal(signal.SIGHUP)
        until(lambda: self.log("configuration reloaded"))
        self.assertEqual(self.log("after a restart")[0]["options"], "max-txn-ops")
        file.write_text("\nlog-level: loud\n")
        self.ctl("-S", "one.etcd/admin.sock", "reload", status=FAILED)
        self.assertIn("etcd.yml:2", self.stderr)

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")
    def test_a_data_directory_keeps_its_engine(self):
        self.start_server("env", "METASTORE_STORAGE=rocksdb", ETCD, *self.flags).stop()
        self.start_server(ETCD, *self.flags)
        self.assertIn('"rocksdb"', self.ctl("-S", "one.etcd/admin.sock", "--json", "status"))

    @unittest.skipIf(os.environ.get("ROCKSDB") == "0", "this build does not include RocksDB")
    def test_the_wrong_engine_is_reported_with_a_remedy(self):
        self.start_server(ETCD, *self.flags).stop()
        self.execute(ETCD, *self.flags, status=FAILED, METASTORE_STORAGE="rocksdb")
        self.assertIn("set METASTORE_STORAGE to memory, or switch with `metastorectl member replace`",
                      self.stderr)

    def test_etcd_files_are_never_served_or_modified(self):
        for file in "member/snap/db", "member/wal/0000000000000000-0000000000000000.wal":
            path = pathlib.Path(self.dir, "old", file)
            path.parent.mkdir(parents=True)
            path.write_text("data")
            before = contents(self.dir)
            for command in (ETCD, *self.flags, "--log-outputs=old/log"), (NODE,):
                self.execute(*command, "--data-dir=old", status=FAILED)
                self.assertIn("metastorectl restore ", self.stderr)
                self.assertEqual(contents(self.dir), before)
            shutil.rmtree(f"{self.dir}/old")

    def create_data(self, *flags, is_flat=False):
        """Leaves a stopped node with one key in one.etcd. The layout of 0.2.0 is flat."""
        if is_flat:  # A directory that has been used keeps its layout.
            self.shell("mkdir -m 700 one.etcd", "touch one.etcd/lock")
        node = self.start_server(ETCD, *self.flags, *flags)
        self.ctl("put", "/kept", "yes")
        self.assertEqual(node.stop(), 0)
        self.assertEqual(os.path.exists(f"{self.dir}/one.etcd/identity"), is_flat)

    def served_keys(self, *flags):
        node = self.start_server(ETCD, *self.flags, *flags)
        keys = [key["key"] for key in self.json("list")]
        self.assertEqual(node.stop(), 0)
        return keys

    def assert_rejected(self, text, *flags):
        before = contents(self.dir)
        self.execute(ETCD, *self.flags, *flags, status=FAILED)
        self.assertIn(text, self.stderr)
        self.assertEqual(contents(self.dir), before)

    @needs_etcd
    def test_etcd_does_not_start_on_the_data_of_metastore(self):
        for is_flat in False, True:
            for flags in (), ("--wal-dir=fast",), ("--wal-dir=one.etcd/member/wal",):
                with self.subTest(is_flat=is_flat, flags=flags):
                    self.shell("rm -rf one.etcd fast")
                    self.create_data(*flags, is_flat=is_flat)
                    self.assertNotEqual(self.spawn("etcd", *self.flags, *flags).status(), 0)
                    if is_flat and "member" in str(flags):
                        self.assert_rejected("move etcd's files out", *flags)
                        self.shell("rm -r one.etcd/member/snap")
                    self.assertNotIn("not a metastore file", self.ctl("check", "one.etcd"))
                    self.assertEqual(self.served_keys(*flags), ["/kept"])

    def test_the_directory_member_holds_the_data(self):
        self.create_data()
        self.shell("cp -r one.etcd/member copy", "mv one.etcd/member moved")
        self.assertEqual(self.served_keys(), [])
        self.shell("rm -r one.etcd/member", "mv moved one.etcd/member", "mkdir other", "cp -rL copy other/member")
        self.assertEqual(self.served_keys(), ["/kept"])
        self.assertEqual(self.served_keys("--data-dir=other"), ["/kept"])
        self.execute(NODE, "--data-dir=other", status=FAILED)
        self.assertIn("--node-dir", self.stderr)

        identity = ("--name=one", f"--initial-cluster={self.settings['initial-cluster']}")
        for source in "other", "other/member", "copy":
            self.shell("rm -rf one.etcd/member new")
            self.ctl("restore", source, *identity, "--data-dir=new")
            self.assertTrue(os.path.isdir(f"{self.dir}/new/member/snap/db"))
            self.shell("mv new/member one.etcd/")
            self.assertEqual(self.served_keys(), ["/kept"])

    def test_the_database_of_etcd_is_neither_copied_nor_replaced_in_silence(self):
        self.create_data()
        self.shell("cp one.etcd/member/snap/db backup", status=1)
        self.shell("cp -a one.etcd/member/snap/db backup", "echo data >snapshot.db")
        self.ctl("restore", "backup", "--data-dir=new", status=FAILED)
        self.shell("cp snapshot.db one.etcd/member/snap/db")
        self.assert_rejected("data in etcd's format")
        self.shell("rm -r one.etcd/member/snap/db", "cp snapshot.db one.etcd/member/snap/db")
        self.assert_rejected("data in etcd's format")

    def test_a_part_of_the_directory_member_is_not_served(self):
        self.create_data()
        for parts in "wal", "snap", "wal snap":
            with self.subTest(parts=parts):
                self.shell("rm -rf part", "mkdir -p part/member", "cd one.etcd/member", f"cp -r {parts} ../../part/member")
                self.execute(ETCD, *self.flags, "--data-dir=part", status=FAILED)
        self.shell("rm -r one.etcd/member/wal")
        self.assertEqual(self.served_keys("--log-outputs=node.log"), ["/kept"])
        self.assertEqual(self.log("rebuilt without loss")[0]["level"], "error")

    def test_a_flat_directory_keeps_its_layout_and_notices_changes_of_member(self):
        self.create_data(is_flat=True)
        self.assertEqual(self.served_keys("--log-outputs=node.log"), ["/kept"])
        self.assertTrue(self.log("not in the subdirectory member"))
        self.shell("test -f one.etcd/member", "mkdir other", "mv one.etcd/member other/")
        self.assert_rejected("holds no data", "--data-dir=other")
        self.assert_rejected("data is still there")
        self.assertEqual(self.served_keys("--data-dir=new"), [])
        self.shell("mv new/member one.etcd/")
        self.assert_rejected("both")
        self.shell("rm -r one.etcd/member", "touch one.etcd/member")
        self.assertEqual(self.served_keys(), ["/kept"])

        guide = (pathlib.Path(__file__).parents[2] / "deploy/docs/upgrading.md").read_text(encoding="utf-8")
        self.shell(re.search(r"^cd /var/lib/etcd\n[^`]*", guide, re.M)[0].replace("/var/lib/etcd", "one.etcd"))
        self.assertEqual(self.served_keys(), ["/kept"])
        self.shell("rm -r one.etcd/member")
        self.assertEqual(self.served_keys(), [])

    def test_metastorectl_finds_the_node(self):
        del self.env["METASTORE_ENDPOINTS"]
        self.start_server(ETCD, *self.flags, "--data-dir=some/where")
        self.assertIn(self.settings["listen-client-urls"], self.ctl("status"))
        with socket.socket() as default_node:
            if default_node.connect_ex(("127.0.0.1", 9121)) != 0:
                self.ctl("put", "/found", "yes")
                self.assertEqual(self.raw("-e", f"127.0.0.1:{self.port}", "get", "/found"), "yes")
        url, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        self.start_server(ETCD, "--name=two", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                          f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}")
        self.ctl("stop", status=FAILED)
        self.assertIn("several nodes are running", self.stderr)

    def printed_commands(self, *flags):
        """Returns the commands that metastore prints when it is started on etcd's files."""
        self.execute(ETCD, *flags, status=FAILED)
        return re.findall(r"^    (.*)", self.stderr, re.M)

    def shell(self, *commands, status=0):
        return self.execute("sh", "-ec", "\n".join(commands), status=status,
                            PATH=os.path.dirname(CTL) + ":" + os.defpath)

    @needs_etcd
    def test_the_printed_command_does_not_split_a_cluster(self):
        """The flags of the first member do not list a member that was added later."""
        self.flags += ["--heartbeat-interval=10", "--election-timeout=100"]
        etcd = self.start_server("etcd", *self.flags)
        etcdctl = ("etcdctl", f"--endpoints=127.0.0.1:{self.port}", "--command-timeout=30s")
        added_url = f"http://127.0.0.1:{self.metrics_port}"
        self.execute(*etcdctl, "member", "add", "two", "--learner", f"--peer-urls={added_url}")
        self.execute(*etcdctl, "snapshot", "save", "snapshot.db")
        etcd.stop()
        restore, _ = self.printed_commands(*self.flags)
        self.shell(restore, status=FAILED)
        self.assertIn("--shrink-cluster", self.stderr)
        self.assertFalse(os.path.exists(f"{self.dir}/one.etcd.metastore"))
        members, = re.findall(r"^    --initial-cluster (.*)", self.stderr, re.M)
        self.assertCountEqual([pair.split("=")[1] for pair in members.split(",")],
                              [self.settings["listen-peer-urls"], added_url])

        def restore_with(members, *options):
            shutil.rmtree(f"{self.dir}/new", ignore_errors=True)
            self.ctl("restore", "--name=one", f"--initial-cluster={members}", "--data-dir=new", *options)
            return self.stderr

        self.assertNotIn("--initial-cluster", restore_with(members, "one.etcd"))
        self.assertIn(members, restore_with(members.replace(added_url, "http://127.0.0.1:1"), "one.etcd"))
        self.assertIn(members, restore_with(self.settings["initial-cluster"], "snapshot.db"))
        self.shell(f"{restore} --shrink-cluster")

    @needs_etcd
    def test_the_printed_commands_convert_etcd_files(self):
        self.flags += ["--data-dir=etcd's data", "--wal-dir=fast", "--heartbeat-interval=10", "--election-timeout=100"]
        etcd = self.start_server("etcd", *self.flags)
        self.execute("etcdctl", f"--endpoints=127.0.0.1:{self.port}", "put", "key", "value")
        etcd.stop()
        commands = self.printed_commands(*self.flags)
        self.assertRegex(commands[0], "--etcd-wal-dir .*/fast.* --storage memory")
        self.shell(*commands)
        node = self.start_server(ETCD, *self.flags)
        self.assertEqual(self.raw("get", "key"), "value")

        # Back on etcd, the old log would be replayed over the newer data.
        etcdctl = ("etcdctl", f"--endpoints=127.0.0.1:{self.port}", "--command-timeout=30s")
        self.ctl("put", "key", "newer")
        self.execute(*etcdctl, "snapshot", "save", "back.db")
        node.stop()
        restore = (*etcdctl, "snapshot", "restore", "back.db", *(flag for flag in self.flags if "--name" in flag or "--initial" in flag))
        self.execute(*restore, "--data-dir=back")
        self.assertNotEqual(self.spawn("etcd", *self.flags, "--data-dir=back").status(), 0)
        self.execute(*restore, "--data-dir=again", "--wal-dir=fresh")
        etcd = self.start_server("etcd", *self.flags, "--data-dir=again", "--wal-dir=fresh")
        self.assertEqual(self.execute(*etcdctl, "get", "key"), "key\nnewer\n")
        etcd.stop()

        # The data from before the migration is still complete.
        self.ctl("check", "etcd's data.before-metastore", "--etcd-wal-dir=fast")
        self.shell("rmdir fast/*-is-stale-after-migration.wal")
        self.start_server("etcd", *self.flags, "--data-dir=etcd's data.before-metastore")
        self.assertEqual(self.execute(*etcdctl, "get", "key"), "key\nvalue\n")

    @unittest.skipUnless((DEBIAN / "etcd.service").exists(), "build/etcd does not contain Debian's unit")
    def test_the_unit_of_debian(self):
        """Does what systemd does, in a network namespace, because the unit uses the default ports."""
        if subprocess.run(["unshare", "-rn", "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("cannot create a network namespace")
        unit = (DEBIAN / "etcd.service").read_text().replace("%H", socket.gethostname())
        unit = unit.replace("/usr/bin/etcd", ETCD).replace("/var/lib/etcd", self.dir)
        self.assertIn("\nType=notify\n", unit)
        self.env.update(re.findall(r"^Environment=(\w+)=(.*)", unit, re.M))
        self.env.update(re.findall(r'^(\w+)="?([^"\n]*)', (DEBIAN / "etcd.default").read_text(), re.M))
        command, = re.findall(r"^ExecStart=(.*)", unit, re.M)
        node = self.start_server("unshare", "-rn", "sh", "-c", f"ip link set lo up && exec {command}")
        self.assertEqual(self.execute("nsenter", "-t", str(node.pid), "-U", "-n", "--preserve-credentials",
                                      "etcdctl", "--command-timeout=30s", "put", "key", "value"), "OK\n")
        self.assertEqual(node.stop(), 0)
        self.assertTrue(os.path.exists(f"{self.dir}/default/member/identity"))
